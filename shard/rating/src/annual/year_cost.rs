//! What a pool's contract year costs up to one of its months (docs/pricing/rules/annual-tiers.md). It follows from the
//! units that each price list has priced by then and from nothing else.

use reckoner_core::base::money::Money;
use reckoner_core::pricing::catalogue::Price;
use reckoner_core::pricing::document::price::Model;
use reckoner_core::pricing::rate::Ladder;
use reckoner_core::pricing::rounding::RoundingRule;

/// Units that were used under one ladder of a price.
#[derive(Clone, Copy)]
pub(super) struct PricedUnits<'a> {
    pub price: &'a Price,
    pub ladder: &'a Ladder,
    pub units: i128,
}

/// A year's units on its ladder. Amounts and units have 12 decimals.
pub(super) struct YearCost {
    /// Units that are free.
    pub free: i128,
    /// What the ladder charges for the others.
    pub cost: i128,
    /// The same by stretches of months that have one maximum, oldest first.
    by_maximum: Vec<(Option<Money>, i128)>,
}

impl YearCost {
    /// The `parts` of the year are in order of time. `None` on overflow.
    pub fn of(parts: &[PricedUnits<'_>]) -> Option<YearCost> {
        // Free units go to the earliest months.
        let (mut free, mut paid) = (0i128, Vec::new());
        for stretch in parts.chunk_by(is_alike) {
            let (price, used) = (stretch[0].price, total(stretch.iter().map(|part| part.units))?);
            if used > 0 {
                let own = used.min((price.free_units.0 - free).max(0));
                free += own;
                paid.push(PricedUnits { units: used - own, ..stretch[0] });
            }
        }

        // Each stretch pays for its part of the ladder; under `volume` at the tier that the whole year reaches.
        let whole = total(paid.iter().map(|part| part.units))?;
        let (mut height, mut by_maximum) = (0, Vec::<(Option<Money>, i128)>::new());
        for PricedUnits { price, ladder, units } in paid {
            let up_to = |height| match ladder.model {
                Model::Volume => ladder.cost_at(height, whole),
                _ => ladder.cost(height),
            };
            let cost = up_to(height + units)?.checked_sub(up_to(height)?)?;
            height += units;
            match by_maximum.last_mut() {
                Some((maximum, sum)) if *maximum == price.maximum => *sum = sum.checked_add(cost)?,
                _ => by_maximum.push((price.maximum, cost)),
            }
        }
        Some(YearCost { free, cost: total(by_maximum.iter().map(|(_, cost)| *cost))?, by_maximum })
    }

    /// What is charged of `charge`, which is the cost with parts per record and the rounding of lines. Each month is
    /// charged until the year has come to the maximum of its own price list; `fallback` holds for a year without units.
    /// `None` on overflow.
    pub fn held(&self, charge: i128, fallback: Option<Money>, rounding: &RoundingRule) -> Option<i128> {
        let add = |held: i128, amount, maximum: Option<Money>| {
            Some(held.checked_add(amount)?.min(maximum.map_or(i128::MAX, |most| most.0.max(held))))
        };
        let Some(((last, _), earlier)) = self.by_maximum.split_last() else { return add(0, charge, fallback) };
        let (mut held, mut rest) = (0, charge);
        for (maximum, cost) in earlier {
            let Money(cost) = rounding.of_line(Money(*cost))?;
            (held, rest) = (add(held, cost, *maximum)?, rest.checked_sub(cost)?);
        }
        add(held, rest, *last)
    }
}

fn is_alike(one: &PricedUnits<'_>, other: &PricedUnits<'_>) -> bool {
    (one.ladder, one.price.free_units, one.price.maximum) == (other.ladder, other.price.free_units, other.price.maximum)
}

fn total(mut values: impl Iterator<Item = i128>) -> Option<i128> {
    values.try_fold(0, i128::checked_add)
}
