//! Marketplace sales in the journal. They are owed to their sellers from the buyer's bill until the seller's statement.

use std::collections::BTreeMap;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::wide::Rounding;
use reckoner_rating::body::bill::LineKind;
use reckoner_rating::sales::{MARKETPLACE, is_proceeds, net_amounts};
use reckoner_sdk::error::Error;

use crate::invoice::issued::Invoice;
use crate::invoice::summary::{SumKind, sum_of};

const LIABILITY: &str = "Liabilities:Sellers";
/// Balances a sale that the buyer pays in another currency than the seller gets.
const CONVERSION: &str = "Equity:Conversion";

/// Takes sales and proceeds out of a bill's `sums`, and returns the postings that replace them. The liability gets
/// exactly the amounts that the ledger passes on to sellers, so it is zero when all is paid.
pub fn take_sales(
    invoice: &Invoice,
    sums: &mut BTreeMap<SumKind, Money>,
) -> Result<Vec<(&'static str, Money, Currency)>, Error> {
    let (body, has_seller) = (&invoice.body, |service: &str| invoice.seller.seller_of(service).is_some());
    let (mut parts, rated) = (BTreeMap::<SumKind, Money>::new(), body.rated_lines().len());
    for line in body.lines.iter().filter(|line| line.kind() != LineKind::Tax) {
        if body.item(line).is_some_and(|item| has_seller(&item.series.service)) || is_proceeds(body, line) {
            parts.entry(sum_of(invoice, line, line.id as usize > rated)).or_default().0 += line.amount.0;
        }
    }
    if parts.is_empty() {
        return Ok(Vec::new());
    }

    let mut taken = 0;
    for (kind, exact) in parts {
        let is_whole = matches!(&kind, SumKind::Service(id) if id != MARKETPLACE);
        let (sum, exact) = (sums.entry(kind).or_default(), invoice.converted(exact)?);
        let part = if is_whole { *sum } else { rounded(exact, body.currency) };
        (sum.0, taken) = (sum.0 - part.0, taken + part.0);
    }
    let currency = invoice.exchange().map_or(body.currency, |own| own.from);
    let proceeds = body.lines.iter().filter(|line| is_proceeds(body, line)).map(|line| line.amount.0).sum();
    let sales: i128 = net_amounts(body, &has_seller, invoice.exchange()).values().map(|own| own.0).sum();
    let owed = Money(sales + rounded(Money(proceeds), currency).0);

    let mut postings = vec![(LIABILITY, -owed, currency)];
    if currency == body.currency {
        sums.entry(SumKind::Rounding).or_default().0 += taken - owed.0;
    } else {
        postings.extend([(CONVERSION, owed, currency), (CONVERSION, Money(-taken), body.currency)]);
    }
    postings.retain(|(_, amount, _)| !amount.is_zero());
    Ok(postings)
}

fn rounded(amount: Money, currency: Currency) -> Money {
    amount.round(currency.minor_unit() as i32, Rounding::HalfUp).unwrap_or(amount)
}
