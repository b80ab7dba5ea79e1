//! Amounts in a foreign currency that stay in the books at the rate at which they entered.

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_sdk::error::Error;

use super::exchange::{Conversion, RateSource};

/// The open part of an invoice, a payment or a purchase.
#[derive(Clone, Copy)]
pub(super) struct Lot {
    pub open: Money,
    pub source: RateSource,
}

/// Changes of lots. They are valued on demand, so a journal needs only the rates that its period depends on.
#[derive(Default)]
pub(super) struct LotChanges(Vec<(Lot, Money)>);

impl LotChanges {
    pub fn add(&mut self, lot: &mut Lot, change: Money) {
        self.0.push((*lot, change));
        lot.open.0 += change.0;
    }

    /// Moves an amount between two lots.
    pub fn transfer(&mut self, from: &mut Lot, to: &mut Lot, amount: Money) {
        self.add(from, -amount);
        self.add(to, amount);
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each lot is rounded before and after its change, so one that is used up leaves exactly zero.
    pub fn value(&self, currency: Currency, conversion: &Conversion) -> Result<Money, Error> {
        self.0.iter().try_fold(Money::ZERO, |sum, (lot, change)| {
            let value = |open: i128| conversion.convert((Money(open), currency), lot.source);
            Ok(Money(sum.0 + value(lot.open.0 + change.0)?.0 - value(lot.open.0)?.0))
        })
    }
}
