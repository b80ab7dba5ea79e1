//! The sales on a bill: what it charges for the services of marketplace sellers. The ledger and the accounting journal
//! both take their amounts from here, so that they agree to the cent.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_terms::clauses::agreement::{Agreements, PUBLIC_OFFER};
use reckoner_terms::clauses::currency::Exchange;
use serde::{Deserialize, Serialize};

use crate::body::bill::{BillBody, Item, Line, LineKind};
pub use reckoner_core::pricing::sellers::{COMMISSION, MARKETPLACE, OFFER, PROCEEDS};

/// A seller's service under one offer. Sales are added up by it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ListingKey {
    pub seller: AccountId,
    pub service: Arc<str>,
    pub offer: Arc<str>,
    /// Of the buyer's catalogue.
    pub currency: Currency,
}

/// What one document charges for a listing, without tax. Below zero it credits that amount.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sale {
    pub listing: ListingKey,
    pub amount: Money,
    /// With its tax, in the currency of the payable.
    pub gross: Money,
}

/// The sales of a document, by service. `credited` is the exchange rate of the bill that a credit note refunds.
pub fn sales_of<A: Borrow<Agreements>>(
    body: &BillBody,
    catalogue: &Catalogue,
    credited: Option<&Exchange>,
    agreements: impl FnOnce() -> A,
) -> Vec<Sale> {
    if !catalogue.has_sellers() {
        return Vec::new();
    }
    let amounts = net_amounts(body, &|service| catalogue.seller_of(service).is_some(), credited);
    if amounts.is_empty() {
        return Vec::new();
    }
    let agreements = agreements();
    let sale = |(service, amount): (&str, Money)| {
        let offer = agreements.borrow().offer(service).cloned().unwrap_or_else(|| PUBLIC_OFFER.into());
        let (seller, service, currency) =
            (catalogue.seller_of(service)?.clone(), Arc::<str>::from(service), catalogue.currency);
        let lines =
            body.lines.iter().filter(|line| body.item(line).is_some_and(|item| *item.series.service == *service));
        let gross = Money(lines.fold(0, |sum: i128, line| sum.saturating_add(line.amount.0)));
        let gross = body.exchange.as_ref().and_then(|own| own.converted(gross)).unwrap_or(gross);
        Some(Sale { listing: ListingKey { seller, service, offer, currency }, amount, gross })
    };
    amounts.into_iter().filter_map(sale).collect()
}

/// The amounts of those sales, rounded to the minor unit of the catalogue's currency. None is zero.
pub fn net_amounts<'b>(
    body: &'b BillBody,
    has_seller: &dyn Fn(&str) -> bool,
    credited: Option<&Exchange>,
) -> BTreeMap<&'b str, Money> {
    let mut sums = BTreeMap::<&str, Money>::new();
    for lines in body.lines.chunk_by(|one, next| one.item == next.item) {
        let Some(item) = body.item(&lines[0]).filter(|item| has_seller(&item.series.service)) else { continue };
        let (sum, net) =
            (sums.entry(&item.series.service).or_default(), lines.iter().filter(|own| own.kind() != LineKind::Tax));
        sum.0 = net.fold(sum.0, |sum, line| sum.saturating_add(line.amount.0));
    }

    if sums.is_empty() {
        return sums;
    }

    // The lines of a credit note are in the currency of its payable.
    let credited = credited.filter(|_| body.exchange.is_none());
    let decimals = credited.map_or(body.priced_in(), |own| own.from).minor_unit() as i32;
    sums.retain(|_, sum| {
        let priced =
            credited.map_or(Some(sum.0), |own| multiply_divide(sum.0, Rate::ONE.0, own.rate.0, Rounding::HalfUp));
        *sum = priced.and_then(|own| Money(own).round(decimals, Rounding::HalfUp)).unwrap_or_default();
        !sum.is_zero()
    });
    sums
}

/// Whether a line of a seller's statement passes on collected sales.
pub fn is_proceeds(body: &BillBody, line: &Line) -> bool {
    let is_counted = |item: &Item| item.series.service == MARKETPLACE && item.series.usage_type == PROCEEDS;
    body.rules().has_sellers && line.kind() == LineKind::Usage && body.item(line).is_some_and(is_counted)
}
