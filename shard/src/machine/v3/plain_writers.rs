//! The working memory of bulk folds, and the fold of one plain customer's cut cycle.

use std::panic::{AssertUnwindSafe, catch_unwind};

use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::body::bill::BillBody;

use super::plain_rating::Rater;
use super::plain_root::PlainRoot;
use super::v1;
use crate::machine::invoicing::fold_source::NoSource;
use crate::machine::query::View;
use crate::machine::state::{Blobs, SlotData};

/// A customer with more counters and observations gets a stored body and archive.
const ROW_COUNTERS_MAX: usize = 256;

/// Prepared terms and buffers, which serve slot after slot. No bill depends on them.
#[derive(Default)]
pub struct PlainWriters {
    pub(super) rater: Rater,
    pub(super) v1: v1::Writers,
}

impl PlainWriters {
    /// The bodies of a customer's cut cycle, and whether they have to be stored. `None` where the fold fails.
    pub(super) fn close(
        &mut self,
        (view, data, blobs): (&View, &SlotData, &dyn Blobs),
        plain: &PlainRoot,
        catalogue: &Catalogue,
    ) -> Result<Option<(Vec<BillBody>, bool)>, NoSource> {
        // A row cannot hold a customer's own documents, so it could not be folded again.
        let row = plain.row();
        if plain.has_own_terms() {
            let documents = view.fold_source_of(data, &row, plain.until, blobs)?.documents(None, &[], &[]);
            return Ok(documents.ok().map(|documents| (documents.bodies, true)));
        }
        let mut counters = Vec::new();
        data.add_counters(data.series_of(&row).into_iter(), (plain.until, catalogue), &mut counters);
        let size: usize = counters.iter().map(|counter| 1 + counter.observations.len()).sum();
        Ok(Some((self.rater.bills((plain, catalogue), &counters, None, blobs)?, size > ROW_COUNTERS_MAX)))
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
