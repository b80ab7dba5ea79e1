//! The invoice numbers of a bulk close.

use std::collections::BTreeMap;

use reckoner_core::base::id::Slot;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::CycleId;

use crate::machine::command::PlainBill;
use crate::machine::numbering::assignment::InvoiceNumber;
use crate::machine::numbering::demand::NumberDemand;
use crate::machine::numbering::register::NumberRegister;
use crate::machine::numbering::selection::{NumberNeed, NumberRules, SeriesPair};
use crate::machine::state::SlotData;

/// The numbers of a plain customer's bills.
#[derive(Clone, Default)]
pub(in crate::machine) struct PlainNumbers {
    pub close: Option<InvoiceNumber>,
    pub correction: Option<InvoiceNumber>,
}

impl NumberDemand<'_> {
    /// Counts the bills of a bulk close. Returns their slot if any needs a number.
    pub fn add_plain(&mut self, slot: Slot, cut: (CycleId, u64), bills: &[PlainBill]) -> Option<Slot> {
        let data = self.slot(slot).filter(|data| data.roots.plain_cut() == Some(cut))?;
        self.add(slot, &self.rules.needs_of_plain(data, bills))
    }
}

impl NumberRules<'_> {
    /// The needs of a bulk close. Corrections come last, so that each cycle takes one range of numbers.
    fn needs_of_plain(&self, data: &SlotData, bills: &[PlainBill]) -> Vec<NumberNeed> {
        let versions = || data.catalogues.iter().filter_map(|name| self.catalogues.get(name)).flatten();
        if versions().all(|version| self.settings(version).is_none()) {
            return Vec::new();
        }

        // All customers of a cut share its time, and plain customers have no time zone.
        let differs_by_customer = versions().any(|version| !version.not_for.is_empty());
        let mut by_catalogue: BTreeMap<(u16, Option<u64>), Option<SeriesPair>> = BTreeMap::new();
        let (mut closes, mut corrections) = (Vec::with_capacity(bills.len()), Vec::new());
        for (position, bill) in bills.iter().enumerate() {
            let Some(plain) = data.roots.plain(bill.number) else { continue };
            let root = &data.roots[bill.number];
            let Some(cut) = &plain.cut else { continue };
            let version = differs_by_customer.then(|| self.version(data, root, cut.at.cycle())).flatten();
            let series = by_catalogue.entry((root.catalogue(), version.map(|own| own.version)));
            let Some(series) = series.or_insert_with(|| self.series(data, root, cut.at)) else { continue };
            if bill.body.is_some() && !cut.is_shadow {
                closes.extend(series.need(position, plain.until, bill.payable));
            }
            let correction = bill.correction().filter(|own| own.body.is_some() && !own.inputs.is_shadow);
            if let Some(correction) = correction.filter(|_| plain.late_due() > 0) {
                corrections.extend(series.need(position, plain.until.previous(), correction.payable));
            }
        }
        closes.append(&mut corrections);
        closes
    }

    /// The numbers of a bulk close by the position of its bills, and the slot's register afterwards. `None` if no bill
    /// needs a number.
    pub fn number_plain(
        &self,
        data: &SlotData,
        cycle: CycleId,
        bills: &[PlainBill],
    ) -> Result<Option<(Vec<PlainNumbers>, NumberRegister)>, Refusal> {
        let needs = self.needs_of_plain(data, bills);
        if needs.is_empty() {
            return Ok(None);
        }
        let (mut all, mut register) =
            (vec![PlainNumbers::default(); bills.len()], NumberRegister::clone(&data.numbers));
        for need in needs {
            let numbers = &mut all[need.position];
            let number = if need.cycle == cycle { &mut numbers.close } else { &mut numbers.correction };
            *number = Some(InvoiceNumber::take(&mut register, need)?);
        }
        Ok(Some((all, register)))
    }
}
