//! The bills that closing a cycle would issue, and a cycle's bills under other prices, for reports on all customers.
//!
//! `None` means that the caller has to compute the customer by itself, because that needs more than its record.

use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::invoicing::cycle::{Cycles, Phase};

use super::archive::read_archive;
use super::batch_rater::BatchRater;
use super::cycle_terms::CycleTerms;
use super::fold_source::{ExpectedPostings, FoldSource};
use super::history::read_record;
use crate::machine::pages::issued_month::IssuedMonth;
use crate::machine::query::View;
use crate::machine::record::customer::Customer;
use crate::machine::state::{Blobs, RootRow, SlotData};

/// A customer with more series would hold up the report.
const SERIES_MAX: u32 = 1_024;

/// Computes bills of one slot's customers without issuing them.
pub struct Forecaster<'a> {
    pub view: &'a View,
    pub data: &'a SlotData,
    pub blobs: &'a dyn Blobs,
    pub rater: &'a mut BatchRater,
}

/// One cycle of a customer, which can be priced by any catalogue.
pub struct UnpricedMonth {
    row: RootRow,
    cycle: CycleId,
    archive: Vec<u8>,
    expected: Vec<ExpectedPostings>,
    /// Of the catalogue version that governs it.
    pub catalogue_hash: Hash,
}

impl Forecaster<'_> {
    /// The bills that a customer still gets for all cycles up to `cycle`, in the order of issue.
    pub fn bills(&mut self, customer: &Customer, cycle: CycleId) -> Option<Vec<BillBody>> {
        if customer.oldest_late_cycle().is_some() {
            return None;
        }
        if cycle < customer.closing().unwrap_or(customer.open()) {
            return Some(Vec::new());
        }
        self.closes(&simple_row(customer)?, cycle.next()).map(|(bills, _)| bills)
    }

    /// The cycle of `issued`, whether it is closed or not, for a customer without a contract of its own.
    pub fn month(&mut self, customer: &Customer, issued: &IssuedMonth<'_>) -> Option<UnpricedMonth> {
        let (cycle, mut row) = (issued.cycle(), simple_row(customer)?);
        if row.contracts.iter().any(|version| version.template().is_none()) || !row.hierarchy.is_single() {
            return None;
        }
        let (archive, expected) = if row.cycles.is_stored(cycle) {
            let mut stored = issued.stored(customer.name(), self.blobs)?;
            let record = read_record(&stored.record).ok().filter(|record| record.off_cycle.is_empty())?;
            let Phase::Issued { archive, .. } = record.cut.first()?.phase else { return None };
            row.cycles = Arc::new(Cycles { calendar: row.hierarchy.calendar.clone(), ..record });
            stored.contents.retain(|bytes| blake3::hash(bytes) == archive);
            (stored.contents.pop()?, Vec::new())
        } else if cycle >= row.cycles.closing().unwrap_or(row.cycles.open) {
            (self.data.archive_of(&row, cycle), self.closes(&row, cycle)?.1)
        } else {
            return None;
        };
        let catalogue_hash = self.view.inputs(&row, cycle, row.cycles.find(cycle).map(|cut| &*cut.inputs)).ok()?.0.hash;
        Some(UnpricedMonth { row, cycle, archive, expected, catalogue_hash })
    }

    /// The bills of the whole month under a catalogue.
    pub fn price(&mut self, month: &UnpricedMonth, catalogue: &Arc<Catalogue>) -> Option<Vec<BillBody>> {
        let UnpricedMonth { row, cycle, archive, expected, .. } = month;
        let source = self.view.source_with(row, (*cycle, None), self.blobs, &|version, address, _| {
            self.rater.sharing(self.blobs).terms(&CycleTerms { row, cycle: *cycle, version, address, catalogue })
        });
        let (counters, catalogue) = (read_archive(archive, catalogue).ok()?, catalogue.clone());
        self.rate(&mut FoldSource { counters, catalogue, earlier: Vec::new(), ..source.ok()? }, expected)
    }

    /// The bills and the postings of the closes before `until`.
    fn closes(&mut self, row: &RootRow, until: CycleId) -> Option<(Vec<BillBody>, Vec<ExpectedPostings>)> {
        let (mut bills, mut expected, first) =
            (Vec::new(), Vec::new(), row.cycles.closing().unwrap_or(row.cycles.open));
        for cycle in (first.ordinal()..until.ordinal()).filter_map(CycleId::from_ordinal) {
            let mut source = self.view.fold_source_of(self.data, row, cycle, &self.rater.sharing(self.blobs)).ok()?;
            let close = self.rate(&mut source, &expected)?;
            expected.push(source.expected_postings(&close));
            bills.extend(close);
        }
        Some((bills, expected))
    }

    fn rate(&mut self, source: &mut FoldSource, expected: &[ExpectedPostings]) -> Option<Vec<BillBody>> {
        if !expected.is_empty() && source.looks_at_balances() {
            source.expect(expected);
        }
        self.rater.documents(source, None, (&[], &[])).ok().map(|documents| documents.bodies)
    }
}

/// The row of a customer whose closes need no earlier bill.
fn simple_row(customer: &Customer) -> Option<RootRow> {
    let is_small = customer.series() <= SERIES_MAX && !customer.may_have_commitment() && customer.last().is_none();
    let row = is_small.then(|| customer.row().into_owned())?;
    let (cycles, unissued) = (&row.cycles, customer.closing().unwrap_or(customer.open()));
    let is_idle =
        row.halted.is_none() && cycles.run.is_none() && cycles.unbillable.is_empty() && cycles.late.is_empty();
    (is_idle && cycles.off_cycle.iter().all(|bills| bills.run.cycle < unissued)).then_some(row)
}
