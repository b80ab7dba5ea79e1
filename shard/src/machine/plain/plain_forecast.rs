//! The bills that closing a cycle would issue to plain customers, and their bills under other prices. It runs the fold
//! of the close on copies of their rows, and changes nothing.
//!
//! As in [`super::issued_month`], `None` means that the caller has to compute that customer by itself.

use std::sync::Arc;

use super::fold_result::PLAIN_SERIES_MAX;
use super::issued_month::IssuedMonth;
use super::plain_issue::carry_forward;
use super::plain_root::{PlainCut, PlainRoot};
use super::plain_writers::{PlainWriters, unless_failed};
use crate::base::hash::Hash;
use crate::base::time::CycleId;
use crate::billing::body::bill::{BillBody, postings};
use crate::billing::body::codec::decode;
use crate::billing::prepared::CounterOrder;
use crate::machine::encoding::wire_state::ArchivedSeries;
use crate::machine::invoicing::archive::read_series;
use crate::machine::query::View;
use crate::machine::state::{Blobs, SlotData, governing};
use crate::pricing::catalogue::Catalogue;

/// Computes bills of one slot's plain customers without issuing them.
pub struct Forecaster<'a> {
    pub view: &'a View,
    pub data: &'a SlotData,
    pub blobs: &'a dyn Blobs,
    pub writers: &'a mut PlainWriters,
}

/// One cycle of a plain customer, which can be priced by any catalogue.
pub struct UnpricedMonth {
    plain: PlainRoot,
    series: Vec<ArchivedSeries>,
}

impl UnpricedMonth {
    /// Of the catalogue version that governs it.
    pub fn catalogue_hash(&self) -> Hash {
        self.plain.cut.as_ref().expect("a month is priced as if it were cut").catalogue_hash
    }
}

impl Forecaster<'_> {
    /// The bills that a customer still gets for all cycles up to the one after `previous`, in the order of issue.
    pub fn bills(&mut self, plain: &PlainRoot, previous: &IssuedMonth<'_>) -> Option<Vec<BillBody>> {
        let (cycle, mut bills) = (previous.cycle().next(), Vec::new());
        if plain.until > cycle {
            let is_late = |records: u64, of: CycleId| records > 0 && of.previous() == cycle;
            return (!is_late(plain.late(), plain.open()) && !is_late(plain.late_due(), plain.until)).then_some(bills);
        }

        let plain = self.cut_at(plain, cycle, &mut bills)?;
        let close = self.close(&plain)?;
        if plain.late_due() == 0 {
            bills.extend(close);
            return Some(bills);
        }
        let row = previous.row_of(&plain.name, self.writers).filter(|_| plain.can_be_corrected_in_bulk())?;
        let correct = || row.correct((self.data, self.blobs), (&plain, &postings(&close), &[]), self.writers);
        let (_, correction) = unless_failed(correct).ok()???;
        bills.extend(close.into_iter().chain(correction.map(|bytes| decode(&bytes)).transpose().ok()?));
        Some(bills)
    }

    /// A customer's counters and balances for the cycle of `issued`, whether that is closed or not.
    pub fn month(&mut self, plain: &PlainRoot, issued: &IssuedMonth<'_>) -> Option<UnpricedMonth> {
        let cycle = issued.cycle();
        if plain.until > cycle {
            let row = issued.row_of(&plain.name, self.writers)?;
            return Some(UnpricedMonth { plain: row.plain, series: row.series });
        }
        let plain = self.cut_at(plain, cycle, &mut Vec::new()).filter(|own| !own.has_own_terms())?;
        Some(UnpricedMonth { series: self.data.on_time(&plain.row(), cycle).collect(), plain })
    }

    /// The bills of the whole month under a catalogue.
    pub fn price(&mut self, month: &UnpricedMonth, catalogue: &Catalogue) -> Option<Vec<BillBody>> {
        let counters = read_series(month.series.iter(), catalogue).ok()?;
        unless_failed(|| {
            self.writers.rater.bills((&month.plain, catalogue), (&counters, CounterOrder::Sorted), None, self.blobs)
        })
        .ok()?
    }

    /// The customer as it will be when `cycle` is cut. The bills of its closes until then are added to `bills`.
    fn cut_at(&mut self, plain: &PlainRoot, cycle: CycleId, bills: &mut Vec<BillBody>) -> Option<PlainRoot> {
        let mut plain = Some(plain).filter(|own| own.series <= PLAIN_SERIES_MAX)?.clone();
        loop {
            if plain.cut.is_none() {
                let versions = self.view.catalogues.get(&plain.profile.catalogue)?;
                let version = governing(versions, &plain.name, plain.until)?;
                let (at, machine) = (self.view.stamp, self.view.machine);
                let (catalogue_version, catalogue_hash) = (version.version, version.hash);
                let is_shadow = plain.starts_in_shadow(|| self.blobs.catalogue(&catalogue_hash));
                plain.set_cut(Arc::new(PlainCut {
                    index: 0,
                    at,
                    machine,
                    catalogue_version,
                    catalogue_hash,
                    is_shadow,
                }));
            }

            // Only late usage that is corrected with the last of these closes is followed here.
            if plain.late() > 0 || plain.until < cycle && plain.late_due() > 0 {
                return None;
            }
            if plain.until == cycle {
                return Some(plain);
            }
            let close = self.close(&plain)?;
            let mut next = PlainRoot { until: plain.until.next(), cut: None, ..plain.clone() };
            carry_forward((&plain, &mut next), &postings(&close), None, self.view.stamp);
            bills.extend(close);
            plain = next;
        }
    }

    fn close(&mut self, plain: &PlainRoot) -> Option<Vec<BillBody>> {
        let catalogue = self.blobs.catalogue(&plain.cut.as_ref()?.catalogue_hash)?;
        let close = || self.writers.close((self.view, self.data, self.blobs), plain, &catalogue);
        unless_failed(close).ok()??.map(|(bodies, _)| bodies)
    }
}
