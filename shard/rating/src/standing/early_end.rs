//! Finds the charges of the commitments that a customer's end would cut short.

use std::collections::BTreeMap;

use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::Money;

use crate::body::bill::{BillBody, LineKind, Source};
use crate::floors::figures::is_for_remaining_years;

/// The amounts that one commitment charges in the last cycle, before prepayments and taxes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EndCharge {
    /// Of the running contract year.
    pub shortfall: Money,
    pub remaining_years: Money,
}

impl EndCharge {
    pub fn total(&self) -> Money {
        Money(self.shortfall.0.saturating_add(self.remaining_years.0))
    }
}

/// The commitments that charge more on the bills of a cycle if the customer ends with it than if it continues.
pub fn end_charges(ending: &[BillBody], continuing: &[BillBody]) -> BTreeMap<ClauseId, EndCharge> {
    let (mut charges, usual) = (charges_on(ending), charges_on(continuing));
    charges.retain(|clause, charge| charge.total() > usual.get(clause).map_or(Money::ZERO, EndCharge::total));
    charges
}

fn charges_on(bills: &[BillBody]) -> BTreeMap<ClauseId, EndCharge> {
    let mut charges = BTreeMap::<ClauseId, EndCharge>::new();
    for bill in bills {
        for line in bill.lines.iter().filter(|line| line.kind() == LineKind::Shortfall) {
            let Source::Clause { clause, .. } = &line.source else { continue };
            let EndCharge { shortfall, remaining_years } = charges.entry(clause.clone()).or_default();
            let sum = if is_for_remaining_years(bill, line) { remaining_years } else { shortfall };
            sum.0 = sum.0.saturating_add(line.amount.0);
        }
    }
    charges
}
