//! All bills of a contract year come to what its usage costs at once (docs/pricing/rules/annual-tiers.md), whatever
//! months it was of and in whatever order it came. Only the lines of the bills are looked at, and the ladder is climbed
//! once, from the ground up.

use std::collections::BTreeMap;

use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::pricing::catalogue::{Catalogue, Price};
use reckoner_core::pricing::document::pool::PoolPeriod;
use reckoner_core::pricing::document::{CatalogueDocument, RoundingAt};
use reckoner_core::pricing::pool::SplitKey;
use reckoner_rating::body::bill::{BillBody, PricePart, Source};
use reckoner_terms::balance::BalanceKind;
use serde_json::Value;

use crate::differential::DifferentialTest;
use crate::model::calendar::{Cycle, cycle_name, months};
use crate::model::ledger::Root;

/// What the bills of a year say of one pool.
#[derive(Default)]
struct YearTotals {
    units: i128,
    records: i128,
    amount: i128,
    /// The minimum that the year was settled by, once it was.
    least: i128,
    /// How often a bill took back a part of what a payer was charged in another cycle.
    returns: i128,
}

impl DifferentialTest {
    /// Adds up the years of all prices whose pools last one, and that have one price list from their first cycle on.
    pub fn check_years(&mut self, root: &str) {
        let known = &self.ledger.roots[root];
        let mut years: BTreeMap<Cycle, Vec<Cycle>> = BTreeMap::new();
        (known.first..=known.open).for_each(|cycle| years.entry(begins(known, cycle)).or_default().push(cycle));
        let mut met = Vec::new();
        for (begins, cycles) in years {
            let lists = cycles.iter().filter_map(|cycle| Root::governing(&known.catalogues, *cycle));
            let lists: Vec<&Value> = lists.collect();
            if lists.iter().any(|own| own["prices"] != lists[0]["prices"]) {
                continue;
            }
            let document: CatalogueDocument = serde_json::from_value(lists[0].clone()).expect("a catalogue document");
            let catalogue = Catalogue::read(&document).expect("it was activated");
            let bills = cycles.iter().filter_map(|cycle| self.issued.get(&(root.to_owned(), *cycle))).flatten();
            for ((_, payer), (price, billed)) in add_up(&catalogue, bills) {
                let due = due(price, &billed);
                // With `round: line` each cycle's charge is rounded by itself, and so is each return of another
                // cycle's.
                let rounding = catalogue.rounding;
                let steps = if rounding.at == RoundingAt::Line {
                    (cycles.len() as i128 + billed.returns) * rounding.step()
                } else {
                    0
                };
                assert!(
                    (billed.amount - due).abs() <= steps,
                    "the bills of {root}'s year from {} come to {} for {} units of price {} \
                     of {payer:?}, at once it is {}",
                    cycle_name(begins),
                    Money(billed.amount),
                    Quantity(billed.units),
                    price.id,
                    Money(due)
                );
                met.push("a year added up");
            }
        }
        met.into_iter().for_each(|what| self.meet(what));
    }
}

/// The first cycle of the year that a cycle is in.
fn begins(known: &Root, cycle: Cycle) -> Cycle {
    let contract = Root::governing(&known.contracts, cycle);
    let contract = contract.filter(|own| own["until"].as_str().is_none_or(|until| cycle < months(until)));
    let stated = |own: &Value| own["starts"].as_str().or(own["effective"].as_str()).map(months);
    cycle - (cycle - contract.and_then(stated).unwrap_or(known.first)) % 12
}

/// What bills say of each pool of a year: of one payer, or of all together.
fn add_up<'a>(
    catalogue: &'a Catalogue,
    bills: impl Iterator<Item = &'a BillBody>,
) -> BTreeMap<(&'a str, Option<&'a str>), (&'a Price, YearTotals)> {
    let prices = catalogue.skus().iter().map(|sku| catalogue.price(sku.price));
    let yearly = prices.filter(|price| price.period == PoolPeriod::ContractYear);
    let yearly: BTreeMap<&str, &Price> = yearly.map(|price| (price.id.as_str(), price)).collect();
    let mut pools: BTreeMap<(&str, Option<&str>), (&Price, YearTotals)> = BTreeMap::new();
    let bills: Vec<&BillBody> = bills.collect();
    for (body, line) in bills.iter().flat_map(|body| body.lines.iter().map(move |line| (*body, line))) {
        let (Source::FreeUnits { price } | Source::Price { price, .. } | Source::PricePart { price, .. }) =
            &line.source
        else {
            continue;
        };
        let Some(price) = yearly.get(price.as_str()).copied() else { continue };
        // Discounts of other months are not the price's.
        if matches!(line.source, Source::PricePart { part: PricePart::AsPaid, .. }) {
            continue;
        }
        let owner = price.split_by.0.contains(&SplitKey::Payer).then_some(body.payer.as_str());
        let (_, billed) = pools.entry((price.id.as_str(), owner)).or_insert((price, YearTotals::default()));
        billed.units += line.quantity.unwrap_or_default().0;
        billed.amount += line.amount.0;
        if matches!(line.source, Source::PricePart { part: PricePart::PerRecord, .. }) {
            billed.records += line.amount.0;
        }
    }

    // Balances tell the minimum that settled the year, and how often something came back.
    for own in bills.iter().flat_map(|body| &body.balances).filter(|own| own.key.kind == BalanceKind::PoolMinimum) {
        let owner = own.key.payer.as_ref().map(|payer| payer.as_str());
        if let Some((_, billed)) = pools.get_mut(&(&*own.key.of, owner)) {
            billed.least += own.change.0;
        }
    }
    for (body, own) in bills.iter().flat_map(|body| body.balances.iter().map(move |own| (body, own))) {
        let is_of_other = own.key.period.is_some_and(|period| period.from != body.cycle.start());
        if own.key.kind == BalanceKind::PoolBilled && is_of_other && own.change < Money::ZERO {
            for owner in [None, Some(body.payer.as_str())] {
                pools.entry((&own.key.of, owner)).and_modify(|(_, billed)| billed.returns += 1);
            }
        }
    }
    pools
}

/// What a year's usage costs at once.
fn due(price: &Price, billed: &YearTotals) -> i128 {
    let paid = (billed.units - price.free_units.0).max(0);
    let slices = price.ladder.charge(Quantity(paid)).expect("drawn prices are low");
    let charge = slices.iter().map(|slice| slice.amount.0).sum::<i128>() + billed.records;
    let held = price.maximum.map_or(charge, |most| charge.min(most.0));
    let least = if billed.units > 0 { billed.least } else { 0 };
    held.max(least)
}
