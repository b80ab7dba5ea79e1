//! Decides which agreed bills get an invoice number, and from which series. The leader reserves numbers by this rule,
//! and the state machine assigns them by it.
//!
//! The series depends on the time of the cutoff or of the bill run's start. That time is in the replicated state, so
//! the series cannot change with the year between reservation and issue.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::CatalogueName;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::parties::numbering::{NumberPattern, NumberingDocument};
use reckoner_core::pricing::catalogue::Catalogue;

use crate::machine::command::{BilledRoot, CatalogueVersion};
use crate::machine::record::customer::Customer;
use crate::machine::state::{SlotData, governing};

/// A series in one year.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::machine) struct NumberSeries {
    pub pattern: String,
    year: i16,
}

/// A bill that needs a number.
pub(in crate::machine) struct NumberNeed {
    /// In the list of agreed bills.
    pub position: usize,
    pub cycle: CycleId,
    pub series: Rc<NumberSeries>,
}

/// The series for invoices and for credit notes.
pub(in crate::machine) struct SeriesPair([Rc<NumberSeries>; 2]);

impl SeriesPair {
    pub(in crate::machine) fn need(&self, position: usize, cycle: CycleId, payable: Money) -> Option<NumberNeed> {
        (!payable.is_zero()).then(|| self.number(position, cycle, payable))
    }

    fn number(&self, position: usize, cycle: CycleId, payable: Money) -> NumberNeed {
        NumberNeed { position, cycle, series: self.0[usize::from(payable < Money::ZERO)].clone() }
    }
}

/// The number settings of a shard's catalogues.
#[derive(Clone, Copy)]
pub(in crate::machine) struct NumberRules<'a> {
    pub catalogues: &'a BTreeMap<CatalogueName, Vec<CatalogueVersion>>,
    pub compiled: &'a BTreeMap<Hash, Arc<Catalogue>>,
}

impl<'a> NumberRules<'a> {
    /// The needs of one customer's close or bill run. There are none if it is no longer in progress, and shadow
    /// bills have none.
    pub(in crate::machine) fn needs_of_root(
        &self,
        data: &SlotData,
        root: &Customer,
        billed: &BilledRoot,
    ) -> Vec<NumberNeed> {
        let cycles = root.cycles();
        let started = match billed.run {
            Some(index) => cycles.run.as_ref().filter(|run| run.index == index).map(|run| (run.at, &run.inputs)),
            None => cycles
                .find(billed.cycle)
                .filter(|cut| cycles.closing() == Some(cut.cycle))
                .map(|cut| (cut.at, &*cut.inputs)),
        };
        let started = started.filter(|(_, inputs)| !inputs.is_shadow).map(|(at, _)| at);
        let Some(series) = started.and_then(|at| self.series(data, root, at)) else { return Vec::new() };
        let is_invoice = |(at, payable): &(usize, &Money)| {
            !payable.is_zero() || billed.taxed_at_zero.binary_search(&(*at as u32)).is_ok()
        };
        let invoices = billed.payables.iter().enumerate().filter(is_invoice);
        invoices.map(|(at, payable)| series.number(at, billed.cycle, *payable)).collect()
    }

    /// Where a new series starts: at the highest `first` of the catalogues that share it, whichever bills first.
    pub(super) fn first_of(&self, NumberSeries { pattern, year }: &NumberSeries) -> u64 {
        let wanted = NumberPattern::of(pattern).series();
        let stated = |versions: &Vec<CatalogueVersion>| {
            let mut all = versions.iter().rev().filter_map(|own| self.settings(own)).flat_map(|own| own.series());
            all.find(|own| NumberPattern::of(&own.pattern_in(*year)).series() == wanted).map(|own| own.first_in(*year))
        };
        self.catalogues.values().filter_map(stated).max().unwrap_or(1)
    }

    pub(in crate::machine) fn series(&self, data: &SlotData, root: &Customer, at: Timestamp) -> Option<SeriesPair> {
        let month = root.calendar().local(at).cycle();
        let NumberingDocument { invoices, credit_notes } = self.settings(self.version(data, root, month)?)?;
        let (both, year) = ([invoices, credit_notes.as_ref().unwrap_or(invoices)], month.year());
        Some(SeriesPair(both.map(|own| Rc::new(NumberSeries { pattern: own.pattern_in(year), year }))))
    }

    pub(in crate::machine) fn version(
        &self,
        data: &SlotData,
        root: &Customer,
        month: CycleId,
    ) -> Option<&'a CatalogueVersion> {
        let versions = self.catalogues.get(&data.catalogues[usize::from(root.catalogue())])?;
        governing(versions, root.name(), month).or(versions.first())
    }

    pub(in crate::machine) fn settings(&self, version: &CatalogueVersion) -> Option<&'a NumberingDocument> {
        self.compiled.get(&version.hash)?.numbering.as_ref()
    }
}
