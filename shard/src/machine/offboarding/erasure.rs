//! Erases the personal data of a customer that has ended, once nothing is left to bill, collect or refund.

use std::sync::Arc;

use reckoner_core::base::id::Slot;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_ledger::action::{BooksCommand, PayerAction, SlotAction};

use crate::machine::command::{Done, Effect};
use crate::machine::state::{SlotData, State};

const UNPAID: &str = "has unpaid bills; collect them, or write them off";

impl State {
    /// Answers the number of payment methods that were removed.
    pub(super) fn erase(&mut self, slot: Slot, number: u32, effects: &mut Vec<Effect>) -> Result<Done, Refusal> {
        let live = self.slots[usize::from(slot.0)].as_mut().expect("the customer was found in it");
        let (root, generation) = (live.data.roots[number].name().clone(), live.data.series.generation);
        let in_ledger = || Some((ledger_obstacle(&live.data, number)?, NextStep::ShowPayer));
        if let Some((obstacle, step)) = billing_obstacle(&live.data, number).or_else(in_ledger) {
            let detail = format!("customer '{root}' cannot be erased, because {obstacle}");
            return Err(Refusal::new(Reason::InUse, detail).with_next_step(step));
        }

        let mut removals = Vec::new();
        for ((_, payer), books) in live.data.books.payers_of(number) {
            removals.extend(books.without_history().instruments.into_iter().map(|instrument| SlotAction::Payer {
                root: root.clone(),
                payer: payer.clone(),
                action: PayerAction::RemoveInstrument { name: instrument.name },
            }));
        }
        let count = removals.len() as u32;
        for action in removals {
            self.change_books(&BooksCommand { slot, cluster: 0, action }, generation, effects)?;
        }
        Arc::make_mut(&mut self.outbox).erase(&root);
        let is_changed = self.erase_profile(slot, number) | self.mark_erased(slot, number);
        Ok(if is_changed || count > 0 { Done::Count(count) } else { Done::Unchanged })
    }
}

fn billing_obstacle(data: &SlotData, number: u32) -> Option<(String, NextStep)> {
    let cycles = data.roots[number].cycles();
    if !cycles.has_ended() {
        return Some(("it has not had its final bill; end it first".to_owned(), NextStep::EndCustomer));
    }
    let late = cycles.late.keys().find(|cycle| !cycles.unbillable.contains_key(cycle))?;
    Some((format!("cycle {late} awaits a correction; issue it first"), NextStep::IssueBills))
}

fn ledger_obstacle(data: &SlotData, number: u32) -> Option<String> {
    let root = data.roots[number].name();
    if data.books.payer(&(number, root.clone())).is_none() && data.books.plain_bills_of(number).next().is_some() {
        return Some(format!("payer '{root}' {UNPAID}"));
    }
    data.books.payers_of(number).find_map(|((_, name), payer)| {
        let payer = payer.unpack();
        if let Some(payment) = payer.payments.iter().find(|own| own.state.is_under_way()) {
            return Some(format!("payment {} of payer '{name}' is in progress; wait for its outcome", payment.id));
        }
        let item = payer.ledger.items().iter().find(|item| !item.rest.is_zero())?;
        Some(format!("payer '{name}' {}", if item.is_open() { UNPAID } else { "has a credit balance; refund it" }))
    })
}
