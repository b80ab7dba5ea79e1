//! The sales on one payer's bills, and how much of each is collected. That follows from the ledger alone, so partial
//! payments, returns, disputes and write-offs need no rules here.
//!
//! A credit is no payment. Where credits leave a bill's payable below its sales, they have taken the place of money
//! for other bills, so that part of the sales is collected only as far as the payer's other bills are paid.

use std::collections::BTreeMap;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::time::CycleId;
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_rating::sales::{ListingKey, Sale};
use serde::{Deserialize, Serialize};

use crate::day::Day;
use crate::ledger::{Item, ItemKey, Ledger, MEMORY_DAYS, Reversal, total};
use crate::notify::event::SaleChange;
use crate::payer::Payer;
use crate::session::{AMOUNT_LIMIT, BookedBill};

/// A settled bill's sales are kept so long after their last change. Its payment can come back for [`MEMORY_DAYS`]
/// after the payment's own last change, which may be the end of a dispute.
const KEPT_DAYS: i32 = MEMORY_DAYS + 180;

/// The bills of a payer that have sales, in order of their numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayerSales(Vec<BillSales>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct BillSales {
    number: u64,
    cycle: CycleId,
    /// Less the credit documents for the bill.
    payable: (Money, Currency),
    /// The cycle of the newest document that is about it. Bills of later cycles cannot hold back its sales.
    last_cycle: CycleId,
    changed_on: Day,
    sales: Vec<SaleState>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct SaleState {
    listing: ListingKey,
    amount: Money,
    /// With its tax, in the currency of the payable.
    gross: Money,
    collected: Money,
    /// The amount has changed since [`PayerSales::collect`], which ends every change.
    #[serde(skip)]
    is_changed: bool,
}

impl PayerSales {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a document. `payer` is the ledger before the document is booked.
    pub fn add(&mut self, document: &BookedBill, sales: &[Sale], payer: &Payer) {
        let earlier = match &document.reverses {
            Some(Reversal::Cycles(cycles)) => payer.cycles_behind(cycles),
            _ => Vec::new(),
        };
        let is_about = |number: u64, cycle: CycleId| match document.reverses {
            Some(Reversal::Bill(credited)) => number == credited,
            _ => cycle == document.cycle || earlier.contains(&cycle),
        };
        let bills = payer.ledger.items().iter().filter_map(|item| match item.key {
            ItemKey::Bill(number) if is_about(number, item.cycle?) => Some((number, item)),
            _ => None,
        });
        let bills: BTreeMap<u64, &Item> = bills.filter(|(_, item)| item.currency == document.currency).collect();

        for Sale { listing, amount, gross } in sales {
            // A credit lowers the sales that it is about, newest first. The rest of it counts at once.
            let mut rest = *amount;
            let about = self.0.iter_mut().rev().filter(|own| is_about(own.number, own.cycle));
            for sale in about.flat_map(|own| &mut own.sales).filter(|own| own.is_of(listing) && own.amount.0 > 0) {
                let part = Money(sale.amount.0.min(-rest.0).max(0));
                sale.add(-part, -share(sale.gross, part, sale.amount));
                rest.0 += part.0;
            }

            if !rest.is_zero() {
                let BookedBill { number, cycle, day: changed_on, .. } = *document;
                let payable = (document.payable.max(Money::ZERO), document.currency);
                let new = BillSales { number, cycle, payable, last_cycle: cycle, changed_on, sales: Vec::new() };
                self.bill_or(new).add(listing, rest, share(*gross, rest, *amount));
            }
        }

        if document.payable >= Money::ZERO {
            return;
        }
        let about = self.0.iter_mut().filter(|own| is_about(own.number, own.cycle));
        about.for_each(|own| own.last_cycle = own.last_cycle.max(document.cycle));

        // A credit document closes its bills in the ledger's order. That is no payment, so it lowers their payables.
        let mut rest = -document.payable.0;
        for (number, item) in &bills {
            let part = item.unpaid().0.min(rest);
            self.lower_payable(*number, (part, document.currency));
            rest -= part;
        }
        let known = self.0.iter().filter(|own| own.number != document.number && is_about(own.number, own.cycle));
        if let Some(newest) = known.map(|own| own.number).chain(bills.into_keys()).max() {
            self.lower_payable(newest, (rest, document.currency));
        }
    }

    /// Computes the collected parts anew, and returns what has changed. Without a ledger, nothing is paid.
    pub fn collect(&mut self, ledger: Option<&Ledger>, today: Day) -> Vec<SaleChange> {
        let mut changes = Vec::new();
        self.0.retain_mut(|bill| {
            // A bill leaves the ledger only once it is settled.
            let item = ledger.map(|ledger| ledger.get(&ItemKey::Bill(bill.number)));
            let unpaid = item.map_or(bill.payable.0, |item| item.map_or(Money::ZERO, Item::unpaid));
            let credited = bill.paid_by_credits();
            let held =
                ledger.filter(|_| !credited.is_zero()).map_or(credited, |own| bill.unpaid_beside(own).min(credited));
            let (unpaid, payable) = (Money(unpaid.0 + held.0), Money(bill.payable.0.0.max(0) + credited.0));
            for sale in &mut bill.sales {
                let collected = sale.collected_with(unpaid, payable);
                let change = Money(collected.0.saturating_sub(std::mem::replace(&mut sale.collected, collected).0));
                if std::mem::take(&mut sale.is_changed) || !change.is_zero() {
                    let (number, listing, sale) = (bill.number, sale.listing.clone(), sale.amount);
                    changes.push(SaleChange { number, listing, sale, collected, change });
                    bill.changed_on = today;
                }
            }
            !matches!(item, Some(None)) || !unpaid.is_zero() || today <= bill.changed_on.plus(KEPT_DAYS)
        });
        changes
    }

    fn bill_or(&mut self, new: BillSales) -> &mut BillSales {
        let at = self.0.partition_point(|own| own.number < new.number);
        if self.0.get(at).is_none_or(|own| own.number != new.number) {
            self.0.insert(at, new);
        }
        &mut self.0[at]
    }

    fn lower_payable(&mut self, number: u64, (amount, currency): (i128, Currency)) {
        if let Some(bill) = self.0.iter_mut().find(|own| (own.number, own.payable.1) == (number, currency)) {
            bill.payable.0.0 -= amount;
        }
    }
}

impl BillSales {
    /// By how much its sales exceed its payable. Rounding explains a minor unit for each.
    fn paid_by_credits(&self) -> Money {
        let gross = self.sales.iter().fold(0, |sum: i128, own| sum.saturating_add(own.gross.0.max(0)));
        let excess = gross.min(AMOUNT_LIMIT.0) - self.payable.0.0.max(0);
        let rounding = || self.sales.len() as i128 * power_of_ten(SCALE - self.payable.1.minor_unit());
        Money(if excess > 0 && excess > rounding() { excess } else { 0 })
    }

    /// The unpaid amount of the other bills that its credits may be about.
    fn unpaid_beside(&self, ledger: &Ledger) -> Money {
        let is_other = |item: &&Item| matches!(item.key, ItemKey::Bill(number) if number != self.number);
        let bills = ledger.items().iter().filter(is_other);
        total(
            bills
                .filter(|item| item.currency == self.payable.1 && item.cycle <= Some(self.last_cycle))
                .map(Item::unpaid),
        )
    }

    fn add(&mut self, listing: &ListingKey, amount: Money, gross: Money) {
        match self.sales.iter_mut().find(|own| own.listing == *listing) {
            Some(sale) => sale.add(amount, gross),
            None => self.sales.push(SaleState {
                listing: listing.clone(),
                amount,
                gross,
                collected: Money::ZERO,
                is_changed: true,
            }),
        }
    }
}

impl SaleState {
    /// The offer is ignored: a credit takes back a sale under the offer that the sale had.
    fn is_of(&self, listing: &ListingKey) -> bool {
        (&self.listing.seller, &self.listing.service) == (&listing.seller, &listing.service)
    }

    fn add(&mut self, amount: Money, gross: Money) {
        self.gross.0 = self.gross.0.saturating_add(gross.0);
        self.amount.0 = self.amount.0.saturating_add(amount.0);
        self.is_changed |= !amount.is_zero();
    }

    fn collected_with(&self, unpaid: Money, payable: Money) -> Money {
        if unpaid.is_zero() || self.amount < Money::ZERO {
            return self.amount;
        }
        if unpaid >= payable {
            return Money::ZERO;
        }
        let exact = multiply_divide(self.amount.0, payable.0 - unpaid.0, payable.0, Rounding::Down);
        let decimals = self.listing.currency.minor_unit() as i32;
        exact.and_then(|own| Money(own).round(decimals, Rounding::HalfUp)).unwrap_or_default()
    }
}

/// `amount * part / whole`, where `part` and `whole` have the same sign.
fn share(amount: Money, part: Money, whole: Money) -> Money {
    multiply_divide(amount.0, part.0.saturating_abs(), whole.0.saturating_abs().max(1), Rounding::HalfUp)
        .map_or(amount, Money)
}
