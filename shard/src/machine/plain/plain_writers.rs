//! The working memory of bulk folds, and the fold of one plain customer's cut cycle.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use super::plain_rating::Rater;
use super::plain_root::{PlainRoot, Profile, Profiles};
use super::v1;
use crate::billing::body::bill::BillBody;
use crate::billing::body::codec::Encoder;
use crate::billing::prepared::CounterOrder;
use crate::machine::invoicing::fold_source::{FoldCounter, NoSource};
use crate::machine::invoicing::known_dimensions::KnownDimensions;
use crate::machine::query::View;
use crate::machine::state::{Blobs, SlotData};
use crate::pricing::catalogue::Catalogue;
use crate::usage::series::Dimensions;

/// A customer with more counters and observations gets a stored body and archive. A row is written while its shard
/// waits, and is on disk twice.
const ROW_COUNTERS_MAX: usize = 256;

/// A slot with more metrics is not sorted ahead: most of them belong to large customers, who are closed by themselves.
const RANKED_METRICS_MAX: usize = 4_096;

/// Prepared terms and buffers, which serve slot after slot. No bill depends on them.
#[derive(Default)]
pub struct PlainWriters {
    pub(super) rater: Rater,
    pub(super) encoder: Encoder,
    /// Of the current customer; kept for their memory.
    series: Vec<(u32, u32)>,
    counters: Vec<FoldCounter>,
    /// Of the customer before. Most have the same, and counting a reference is slow.
    dimensions: Vec<Arc<Dimensions>>,
    /// The position of each of the slot's metrics in the order of a bill. Comparing these costs less than comparing
    /// names.
    ranks: Vec<u32>,
    /// Of the rows that were corrected.
    pub(super) known_dimensions: KnownDimensions,
    pub(super) profiles: Profiles,
    /// The profiles of rows that were read lately. `profiles` would drop them, since no customer holds them.
    pub(super) recent: Vec<Arc<Profile>>,
    pub(super) v1: v1::Writers,
}

impl PlainWriters {
    /// Prepares for the customers of a slot.
    pub(super) fn begin_slot(&mut self, data: &SlotData) {
        let metrics = &data.series.metrics;
        let count = Some(metrics.len()).filter(|count| *count <= RANKED_METRICS_MAX).unwrap_or(0);
        let mut order = Vec::from_iter(0..count);
        order.sort_unstable_by_key(|metric| &metrics[*metric].dimensions);
        self.ranks.resize(count, 0);
        let alike = order.chunk_by(|one, next| metrics[*one].dimensions == metrics[*next].dimensions);
        alike.zip(0..).for_each(|(same, rank)| same.iter().for_each(|metric| self.ranks[*metric] = rank));
    }

    /// The bodies of a customer's cut cycle, and whether they have to be stored. `None` where the fold fails.
    pub(super) fn close(
        &mut self,
        (view, data, blobs): (&View, &SlotData, &dyn Blobs),
        plain: &PlainRoot,
        catalogue: &Catalogue,
    ) -> Result<Option<(Vec<BillBody>, bool)>, NoSource> {
        // A row cannot hold a customer's own documents, so it could not be folded again.
        if plain.has_own_terms() {
            let documents = view.fold_source_of(data, &plain.row(), plain.until, blobs)?.documents(None, &[], &[]);
            return Ok(documents.ok().map(|documents| (documents.bodies, true)));
        }
        let rank = |series: u32| self.ranks.get(data.series.rows[series as usize].metric as usize).copied();
        self.series.clear();
        self.series.extend(data.series_of_plain(plain).map(|series| (rank(series).unwrap_or(0), series)));
        self.series.sort_unstable_by_key(|(rank, _)| *rank);
        let is_sorted = self.series.is_sorted_by(|one, next| one.0 < next.0);
        let order = if is_sorted { CounterOrder::Sorted } else { CounterOrder::Any };

        self.dimensions.clear();
        self.dimensions.extend(self.counters.drain(..).rev().map(|counter| counter.series.dimensions));
        let series = self.series.iter().map(|(_, series)| *series);
        data.add_counters(series, (plain.until, catalogue), (&mut self.counters, &mut self.dimensions));
        let size: usize = self.counters.iter().map(|own| 1 + own.observations.len()).sum();
        let bodies = self.rater.bills((plain, catalogue), (&self.counters, order), None, blobs)?;
        Ok(Some((bodies, size > ROW_COUNTERS_MAX)))
    }
}

/// `None` after a refusal or a panic. The reason is reported when the customer is billed by itself.
pub(super) fn unless_failed<T>(work: impl FnOnce() -> Result<T, NoSource>) -> Result<Option<T>, NoSource> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(Ok(result)) => Ok(Some(result)),
        Ok(Err(missing @ NoSource::BlobMissing(_))) => Err(missing),
        Ok(Err(NoSource::Refused(_))) | Err(_) => Ok(None),
    }
}
