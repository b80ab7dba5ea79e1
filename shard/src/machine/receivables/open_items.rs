//! Walks the ledgers of a slot for reports over all customers, without unpacking payments or payment methods.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::Timestamp;
use reckoner_ledger::day::Day;
use reckoner_ledger::ledger::{Item, ItemKey};

use crate::machine::state::SlotData;

/// A payer's items that are unpaid or unapplied.
pub struct OpenLedger<'a> {
    /// The number of its customer in the slot.
    pub root: u32,
    pub customer: &'a AccountId,
    pub payer: &'a AccountId,
    /// In the customer's calendar.
    pub today: Day,
    /// In the order of their keys.
    pub items: &'a [&'a Item],
}

impl SlotData {
    /// Visits each payer that has such items.
    pub fn visit_open_ledgers(&self, now: Timestamp, visit: &mut dyn FnMut(OpenLedger<'_>)) {
        let mut visit_items = |root: u32, payer: Option<&AccountId>, items: &[Item]| {
            let items: Vec<&Item> = items.iter().filter(|item| !item.rest.is_zero()).collect();
            if !items.is_empty() {
                let (customer, today) = (self.roots[root].name(), Day::of(self.roots[root].calendar().local(now)));
                visit(OpenLedger { root, customer, payer: payer.unwrap_or(customer), today, items: &items });
            }
        };
        let mut has_ledger = vec![false; self.roots.len()];
        for ((root, payer), packed) in self.books.payers(None) {
            has_ledger[*root as usize] |= payer == self.roots[*root].name();
            visit_items(*root, Some(payer), packed.ledger().items());
        }

        // The bills of a plain customer count only until it has a ledger of its own.
        let mut bills = Vec::new();
        for group in self.books.plain.iter() {
            let (unit, open) = (group.minor_unit().0, group.bills.iter().filter(|bill| !has_ledger[bill.0 as usize]));
            bills.extend(open.map(|&(root, number, minor)| (root, number, Money(i128::from(minor) * unit), group)));
        }
        bills.sort_by_key(|bill| (bill.0, bill.1));
        let mut items = Vec::new();
        for of_customer in bills.chunk_by(|one, next| one.0 == next.0) {
            items.clear();
            items.extend(of_customer.iter().map(|&(_, number, amount, group)| Item {
                cycle: Some(group.cycle),
                ..Item::new(ItemKey::Bill(number.into()), (amount, group.currency), group.day, group.due)
            }));
            visit_items(of_customer[0].0, None, &items);
        }
    }
}
