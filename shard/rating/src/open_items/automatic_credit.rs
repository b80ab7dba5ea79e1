//! The amounts of an automatic credit, as the bills that show it have rounded them. The cycle that had the charge and
//! the cycle that shows the credit both count these, so their open amounts add up to what was billed.

use reckoner_terms::balance::BalanceKey;

use super::amounts::{Amounts, ByCharge, MinorUnit, TaxKey, with_taxes};
use super::balances::{Balances, amount_of};
use crate::adjustments::return_rounding::{exact_tax, included_rate, rounding_key};
use crate::adjustments::returned::PaidTax;
use crate::body::bill::BillBody;

pub(super) struct AutomaticCredit<'a> {
    /// A bill of the cycle that counts the credit.
    pub bill: &'a BillBody,
    pub payment: &'a BalanceKey,
    /// The unrounded net amount, in the currency of the payable.
    pub exact: i128,
    /// Of the bills that show the credit. Those of older releases have not posted their rounding.
    pub postings: &'a Balances,
}

impl AutomaticCredit<'_> {
    pub fn net(&self) -> i128 {
        self.exact + self.rounding(None)
    }

    /// The credit's `nets` with its taxes. The largest service takes the cents that the others leave.
    pub fn with_taxes(&self, nets: &ByCharge, taxes: &[PaidTax]) -> Option<Amounts> {
        let mut amounts = with_taxes(self.bill, nets, taxes)?;
        for tax in taxes {
            let exact = exact_tax(self.exact, tax, included_rate(taxes))? + self.rounding(Some(tax));
            let (unit, key) = (MinorUnit::of(self.bill), TaxKey::of(tax));
            let counted: i128 = amounts.0.values().filter_map(|service| Some(service.taxes.get(&key)?.amount)).sum();
            let Some(largest) = amounts.0.values_mut().max_by_key(|service| service.net()) else { break };
            let missing = unit.round(unit.clean(exact)) - counted;
            if tax.share.0 < 0 {
                largest.taxes.entry(key.in_prices()).or_default().amount -= missing;
            }
            largest.taxes.entry(key).or_default().amount += missing;
        }
        Some(amounts)
    }

    fn rounding(&self, tax: Option<&PaidTax>) -> i128 {
        amount_of(self.postings, &rounding_key(self.payment, self.bill.currency, tax)).0
    }
}
