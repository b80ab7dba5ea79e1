//! Divides the units of a usage line among the buckets of its series, since tiers do not say when a unit was used.

use reckoner_core::base::time::{MINUTE, Period};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::rate::Ladder;

use super::attribute::{netted, prorata};
use super::usage_stage::PricedSeries;
use crate::body::bill::{Line, Source};
use crate::input::Counter;

/// Some units of a series by the minute of the cycle in which their bucket begins, in proportion to the usage of the
/// hours that are `wanted`. If those have none, all hours count.
pub(crate) fn by_bucket(
    (catalogue, counters): (&Catalogue, &[Counter<'_>]),
    series: &PricedSeries<'_>,
    units: i128,
    wanted: impl Fn(u32) -> bool,
) -> Vec<(u32, i128)> {
    let minutes = catalogue.meter(series.measured.meter).bucket.length().map_or(0, |length| (length / MINUTE) as u32);
    let counters = &counters[series.measured.counters.clone()];
    let begins = |counter: &Counter<'_>| u32::from(counter.bucket.unwrap_or(0)) * minutes;
    let values = Vec::from_iter(counters.iter().map(|counter| counter.value));
    let sum = values.iter().try_fold(0i128, |sum, value| sum.checked_add(*value));
    if values.len() < 2 || sum.is_none_or(|sum| sum <= 0) {
        return vec![(counters.first().map_or(0, begins), units)];
    }
    let mut weights = netted(&values);
    if counters.iter().zip(&weights).any(|(counter, weight)| *weight > 0 && wanted(begins(counter) / 60)) {
        let unwanted = counters.iter().zip(&mut weights).filter(|(counter, _)| !wanted(begins(counter) / 60));
        unwanted.for_each(|(_, weight)| *weight = 0);
    }
    counters.iter().map(begins).zip(prorata(units, &weights)).collect()
}

/// Tells the hours of the cycle in which a usage line's rate applied. They differ only if its price changes.
pub(crate) fn hours_at_rate(
    catalogue: &Catalogue,
    series: &PricedSeries<'_>,
    line: &Line,
    cycle: &Period,
) -> impl Fn(u32) -> bool + use<> {
    let has_rate = |ladder: &Ladder| match &line.source {
        Source::Price { tier, .. } => {
            ladder.tiers.get(tier.index as usize - 1).map(|tier| tier.rate.0.abs())
                == line.rate.map(|rate| rate.0.abs())
        }
        _ => true,
    };
    let ladders = catalogue.price(catalogue.sku(series.sku).price).ladders(cycle);
    let changes = Vec::from_iter(ladders.into_iter().map(|(first_hour, ladder)| (first_hour, has_rate(ladder))));
    move |hour| changes.iter().rfind(|(first_hour, _)| *first_hour <= hour).is_some_and(|(_, has_rate)| *has_rate)
}
