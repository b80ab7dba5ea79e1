//! Finds the days on which a usage line's rate applied, if its price changes within the cycle.

use std::collections::BTreeMap;

use reckoner_core::base::money::Rate;
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::pricing::document::price::{PriceDocument, TierDocument};
use reckoner_rating::body::bill::{Line, Source};

/// The rates of a price's tiers from a local day on.
type DatedRates = (Timestamp, Vec<Rate>);

/// The prices that have `changes`, by id. Their rates are sorted by day.
#[derive(Debug, Default)]
pub(super) struct PricePeriods(BTreeMap<String, Vec<DatedRates>>);

impl PricePeriods {
    pub fn of(prices: &[PriceDocument]) -> PricePeriods {
        let dated = |price: &PriceDocument| {
            let changes = price.changes.iter().map(|change| (change.from, rates(&change.rate, &change.tiers)));
            (
                price.id.clone(),
                [(Timestamp::FIRST, rates(&price.rate, &price.tiers))].into_iter().chain(changes).collect(),
            )
        };
        PricePeriods(prices.iter().filter(|price| !price.changes.is_empty()).map(dated).collect())
    }

    /// The days of the `cycle` on which the line's tier had its rate, from first to last. `None` for the whole cycle.
    pub fn of_line(&self, line: &Line, cycle: Period) -> Option<Period> {
        let Source::Price { price, tier, .. } = &line.source else { return None };
        let versions = self.0.get(price.as_str())?;
        let ends = versions.iter().skip(1).map(|(from, _)| *from).chain([cycle.until]);
        let periods = versions.iter().zip(ends).filter_map(|((from, rates), until)| {
            let period = Period { from: cycle.from.max(*from), until: cycle.until.min(until) };
            (period.from < period.until && rates.get(tier.index as usize - 1) == line.rate.as_ref()).then_some(period)
        });
        periods.reduce(|first, last| Period { until: last.until, ..first }).filter(|period| *period != cycle)
    }
}

fn rates(rate: &Option<String>, tiers: &[TierDocument]) -> Vec<Rate> {
    let read = |text: &Option<String>| text.as_ref().and_then(|text| text.parse().ok()).unwrap_or_default();
    if tiers.is_empty() { vec![read(rate)] } else { tiers.iter().map(|tier| read(&tier.rate)).collect() }
}
