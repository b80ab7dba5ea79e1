//! The open items of one payer and cycle.

use super::amounts::{Amounts, MinorUnit};
use super::balances::Balances;
use super::charges::Charges;
use super::claims::{Claim, claims_of, returned};
use crate::body::bill::BillBody;

/// The charges of a cycle before its credit notes.
#[derive(Default)]
pub(super) struct OpenItems {
    pub charges: Charges,
    pub claims: Vec<Claim>,
    /// The charges less their automatic credits.
    pub creditable: Amounts,
}

impl OpenItems {
    /// `elsewhere` has the postings of other cycles. They were made when this cycle was as it was `before`, or else as
    /// it is now.
    pub fn of(bills: &[&BillBody], elsewhere: &Balances, before: Option<&OpenItems>) -> Option<OpenItems> {
        let Some(bill) = bills.last() else { return Some(OpenItems::default()) };
        let charges = Charges::of(bills, elsewhere)?;
        let (claims, before) = (claims_of(&charges, bill)?, &before.map_or(&charges, |items| &items.charges).postings);
        let creditable = charges.amounts.minus(&returned((&charges, &claims), bill, (elsewhere, before))?);
        Some(OpenItems { charges, claims, creditable })
    }

    /// The most that all credit notes together can return, net and gross. Payouts do not lower it.
    pub fn total(&self) -> (i128, i128) {
        let services = self
            .creditable
            .0
            .iter()
            .filter(|(name, service)| service.net() > 0 || !self.charges.payouts.contains(*name));
        services.fold((0, self.charges.rounding), |(net, gross), (_, service)| {
            (net + service.net(), gross + service.gross())
        })
    }

    /// The services whose charges or taxes are different in `other`.
    pub fn changes(&self, other: &OpenItems, unit: MinorUnit) -> Amounts {
        other.charges.amounts.minus(&self.charges.amounts).map(|amount| unit.clean(amount))
    }
}
