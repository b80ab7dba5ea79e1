//! Gives reserved numbers to slots, and from there to bills. Numbers are taken from a copy of the slot's register, so
//! a command that finds too few changes nothing.

use std::rc::Rc;
use std::sync::Arc;

use reckoner_core::base::id::Slot;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::parties::numbering::NumberPattern;
use reckoner_rating::invoicing::cycle::{Cycles, Phase};

use super::register::{NumberRegister, Reservations};
use super::selection::{NumberNeed, NumberRules, NumberSeries};
use crate::machine::command::{BilledRoot, Done};
use crate::machine::state::{SlotData, State};

/// An invoice number that is not formatted yet. A bulk close stores only its counter.
#[derive(Clone)]
pub(in crate::machine) struct InvoiceNumber {
    series: Rc<NumberSeries>,
    pub counter: u64,
}

impl InvoiceNumber {
    pub fn take(register: &mut NumberRegister, NumberNeed { series, cycle, .. }: NumberNeed) -> Result<Self, Refusal> {
        Ok(InvoiceNumber { counter: register.take(&series.pattern, cycle)?, series })
    }

    pub fn pattern(&self) -> &str {
        &self.series.pattern
    }

    pub fn text(&self) -> Arc<str> {
        NumberPattern::of(self.pattern()).number(self.counter).into()
    }
}

impl State {
    /// Skips slots that are moving or have moved. Their next owner gets the same numbers under the same key.
    pub(in crate::machine) fn grant_numbers(&mut self, granted: &Reservations) -> Done {
        let mut is_changed = false;
        for reservation in &granted.slots {
            let slot = u16::try_from(reservation.slot).ok().filter(|slot| self.check_owned(Slot(*slot)).is_ok());
            let Some(live) = slot.and_then(|slot| self.slots[usize::from(slot)].as_mut()) else { continue };
            live.thaw();
            is_changed |= Arc::make_mut(&mut live.data.numbers).receive(&granted.cluster, reservation);
        }
        if is_changed { Done::Changed } else { Done::Unchanged }
    }
}

impl NumberRules<'_> {
    /// Numbers the bills that `billed` has just added to `cycles`. `data` still has the customer without them.
    pub fn number_root(
        &self,
        (data, root): (&SlotData, u32),
        billed: &BilledRoot,
        cycles: &mut Cycles,
        register: &mut Arc<NumberRegister>,
    ) -> Result<(), Refusal> {
        let bills = match (billed.run, cycles.off_cycle.last_mut(), cycles.cut.last_mut().map(|cut| &mut cut.phase)) {
            (Some(_), Some(of_run), _) => &mut of_run.bills,
            (None, _, Some(Phase::Issued { bills, .. })) => bills,
            _ => return Ok(()),
        };
        for need in self.needs_of_root(data, &data.roots[root], billed) {
            let bill = &mut bills[need.position];
            bill.invoice_number = Some(InvoiceNumber::take(Arc::make_mut(register), need)?.text());
        }
        Ok(())
    }
}
