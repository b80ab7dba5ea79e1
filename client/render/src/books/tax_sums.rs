//! Adds up the tax of bills by rate, or their reverse-charge sales by buyer.

use std::collections::BTreeMap;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, Rate};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::BooksSum;

use super::entry::BillDetail;
use super::exchange::converted_back;
use super::sums::Sums;
use super::tax::{REVERSE_CHARGE, TaxAmount, TaxBasis, TaxName, depends_on_earlier_bills, tax_amounts};
use crate::invoice::issued::Invoice;
use crate::invoice::summary::voided_bill;

pub(super) struct TaxSums {
    pub basis: TaxBasis,
    by_buyer: bool,
    /// Rates by catalogue, text and percentage. The treatment of a rate of 0 also depends on the contract and on the
    /// customer's residence.
    names: BTreeMap<(Hash, String, Rate, Option<String>), TaxName>,
    /// The base, the tax, the number of documents, and the base and the tax in the catalogue's currency.
    sums: Sums<(String, Currency, [String; 4], Currency), 5>,
}

impl TaxSums {
    pub fn new(basis: TaxBasis, by_buyer: bool) -> TaxSums {
        TaxSums { basis, by_buyer, names: BTreeMap::new(), sums: Sums::default() }
    }

    pub fn into_rows(self) -> Vec<BooksSum> {
        self.sums.into_rows(|(issuer, currency, key, priced_in)| {
            [issuer, currency.to_string()].into_iter().chain(key).chain([priced_in.to_string()]).collect()
        })
    }

    /// Adds a bill, or returns the detail that it lacks.
    pub fn add(&mut self, invoice: &Invoice, detail: BillDetail) -> Result<Option<BillDetail>, Error> {
        if detail < BillDetail::History && depends_on_earlier_bills(invoice) {
            return Ok(Some(BillDetail::History));
        }
        let mut rows = Vec::new();
        let mut amounts = tax_amounts(invoice)?;
        amounts.retain(|amount| amount.rate.is_zero() || !self.by_buyer);
        for amount in amounts {
            match self.name(&amount, invoice, detail) {
                Ok(name) if self.by_buyer && name.treatment != REVERSE_CHARGE => {}
                Ok(_) if self.by_buyer && detail < BillDetail::History && reversing(invoice, &amount).is_some() => {
                    return Ok(Some(BillDetail::History));
                }
                Ok(_) if self.by_buyer && detail == BillDetail::Lines => return Ok(Some(BillDetail::Terms)),
                Ok(name) => rows.push((name, amount)),
                Err(needed) => return Ok(Some(needed)),
            }
        }
        for (TaxName { jurisdiction, name, treatment }, amount) in rows {
            let key = if self.by_buyer {
                let earlier = reversing(invoice, &amount).and_then(|bill| bill.amends.buyer.as_ref());
                let buyer = earlier.or(invoice.bill_to()).cloned().unwrap_or_default();
                let tax_id = buyer.tax_id.unwrap_or_default().replace([' ', '.', '-'], "").to_uppercase();
                let name = buyer.name.unwrap_or_else(|| invoice.payer_name().to_owned());
                [tax_id, buyer.country.unwrap_or_default(), name, String::new()]
            } else {
                [jurisdiction, name, amount.rate.percent(), treatment.to_owned()]
            };
            let priced_in = invoice.exchange().map_or(invoice.body.currency, |exchange| exchange.from);
            let [base, tax] = [amount.base, amount.tax].map(|sum| converted_back(invoice, sum).unwrap_or_default().0);
            let key = (invoice.seller.issuer.name.clone(), invoice.body.currency, key, priced_in);
            self.sums.add(key, [amount.base.0, amount.tax.0, Money::ONE.0, base, tax]);
        }
        Ok(None)
    }

    /// The error is the detail that is needed to find the rate.
    fn name(&mut self, amount: &TaxAmount, invoice: &Invoice, detail: BillDetail) -> Result<TaxName, BillDetail> {
        let contract = invoice.body.contract.as_ref().filter(|_| amount.rate.is_zero());
        let key = (
            invoice.body.catalogue.hash,
            amount.text.clone(),
            amount.rate,
            contract.map(|version| format!("{version:?}")),
        );
        match (amount.known_name(invoice), self.names.get(&key), detail) {
            (Some(name), _, BillDetail::Terms) => Ok(self.names.entry(key).insert_entry(name).get().clone()),
            (Some(name), ..) => Ok(name),
            (_, Some(name), BillDetail::Lines) => Ok(name.clone()),
            _ if amount.text.is_empty() => Ok(amount.name(invoice)),
            (.., BillDetail::Lines) => Err(BillDetail::Terms),
            (.., BillDetail::Terms) => Err(BillDetail::History),
            _ => Ok(amount.name(invoice)),
        }
    }
}

/// The bill, or the one that it voids, if an amount takes back a sale of an earlier bill, as a proration credit does.
/// That counts for the buyer of the sale. A credit note has that buyer itself.
fn reversing<'i>(invoice: &'i Invoice, amount: &TaxAmount) -> Option<&'i Invoice> {
    let (bill, sign) = voided_bill(invoice).map_or((invoice, 1), |voided| (voided, -1));
    Some(bill).filter(|bill| bill.body.refund.is_none() && sign * amount.base.0 < 0)
}
