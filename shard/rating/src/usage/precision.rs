//! Keeps the error of a division from deciding a tie. Prorated amounts and converted quantities are cut off after 12
//! decimals, so a sum of them is rounded to its reliable decimals before it is rounded to the minor unit.

use reckoner_core::base::money::{Money, Quantity, RATE_SCALE, Rate};
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::Aggregation;

use super::usage_stage::PricedSeries;
use crate::body::bill::Source;
use crate::draft::Draft;
use crate::input::FoldInput;

/// The reliable decimals of a sum of fractions.
pub(crate) const RELIABLE_DECIMALS: i32 = 9;

/// A high rate multiplies the error of its quantity, but never leaves fewer reliable decimals than these.
const RELIABLE_DECIMALS_MIN: i32 = 5;

/// Whether an amount has more than 10 decimals, as the rounded result of a division does.
pub(crate) fn is_fraction(amount: Money) -> bool {
    amount.0 % 100 != 0
}

/// The reliable decimals of a draft's sums. `None` if its fees, prorated tiers and converted units are all exact.
#[inline]
pub(crate) fn reliable_decimals(input: &FoldInput<'_>, used: &[PricedSeries<'_>], draft: &Draft<'_>) -> Option<i32> {
    let catalogue = input.catalogue;
    let lines = draft.lines.iter().filter(|_| input.rules.rounds_ties_exactly);
    let decimals = lines.filter_map(|line| match line.source {
        Source::Fee { .. } => is_fraction(line.amount).then_some(RELIABLE_DECIMALS),
        Source::Price { .. } => {
            let series = &used[*draft.items.get(line.item? as usize)?];
            decimals_of_tier(catalogue, series, (line.quantity?, line.rate?, line.amount))
        }
        _ => None,
    });
    decimals.min()
}

/// The same for the line of one tier.
#[inline]
pub(super) fn decimals_of_tier(
    catalogue: &Catalogue,
    used: &PricedSeries<'_>,
    (quantity, rate, amount): (Quantity, Rate, Money),
) -> Option<i32> {
    let sku = catalogue.sku(used.sku);
    if catalogue.price(sku.price).prorates {
        // It is priced from its exact quantity.
        return is_fraction(amount).then_some(RELIABLE_DECIMALS);
    }
    let is_converted = sku.convert.divide != Quantity::ONE
        || sku.convert.by_hours_of_cycle
        || catalogue.meter(used.measured.meter).aggregation == Aggregation::TimeWeighted;
    (is_converted && (is_fraction(amount) || is_fraction(Money(quantity.0)))).then(|| {
        let lost = (2..=RATE_SCALE).take_while(|digits| rate.0.abs() > power_of_ten(RATE_SCALE + digits)).count();
        (RELIABLE_DECIMALS - lost as i32).max(RELIABLE_DECIMALS_MIN)
    })
}
