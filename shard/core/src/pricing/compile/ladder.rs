//! From a price document to a checked ladder: tiers in order, no gap, bounds and rates within the limits.

use crate::base::money::{Money, Quantity, RATE_SCALE, Rate, SCALE, parse_scaled};
use crate::base::problem::{DocumentPath, Problems};
use crate::base::wide::{Rounding, multiply_divide, power_of_ten};
use crate::pricing::document::price::{Model, PriceDocument, TierBound};
use crate::pricing::limits::{BOUND_MAX, CAP_MAX, FLAT_MAX, MULTIPLIER_MAX, RATE_MAX, TIERS_MAX};
use crate::pricing::rate::{Ladder, Package, Tier};

/// Reads a rate: zero to 10^9 a unit.
pub fn rate(text: &str, path: &DocumentPath, problems: &mut Problems) -> Rate {
    number(text, "rate", Rate(RATE_MAX.0), path, problems)
}

/// Reads a share in percent, 0 to 10,000, of at most 16 decimals.
pub fn share(text: &str, path: &DocumentPath, problems: &mut Problems) -> Rate {
    share_up_to(text, MULTIPLIER_MAX, path, problems)
}

/// The same from 0 to `max`, which is a whole number of percent.
pub fn share_up_to(text: &str, max: Rate, path: &DocumentPath, problems: &mut Problems) -> Rate {
    match parse_scaled(text, RATE_SCALE - 2) {
        Err(error) => problems.refuse(path, error),
        Ok(share) if !(0..=max.0).contains(&share) => {
            let message = format!("percent {text} is outside the range 0 to {}", max.0 * 100 / Rate::ONE.0);
            problems.error(path, message, "write 2.9 for 2.9 percent");
        }
        Ok(share) => return Rate(share),
    }
    Rate::ZERO
}

/// Reads a quantity that bounds something: zero to 10^16 units.
pub fn units(text: &str, field: &str, path: &DocumentPath, problems: &mut Problems) -> Quantity {
    number(text, field, BOUND_MAX, path, problems)
}

/// Reads a number from zero to `max`; a problem reads as zero, so that checking can go on.
pub fn number<N>(text: &str, field: &str, max: N, path: &DocumentPath, problems: &mut Problems) -> N
where
    N: std::str::FromStr + Ord + Default + std::fmt::Display,
    N::Err: std::fmt::Display,
{
    match text.parse::<N>() {
        Err(error) => problems.refuse(path, error),
        Ok(value) if value < N::default() => {
            let payout = if field == "rate" { "; to pay the customer, set `payout: true` on the price" } else { "" };
            problems.error(
                path,
                format!("{field} {value} is below zero"),
                format!("use a value of zero or more{payout}"),
            );
        }
        Ok(value) if value > max => {
            let help = format!("use a value of at most {max}, so that bills can be computed exactly");
            problems.error(path, format!("{field} {value} is above {max}"), help);
        }
        Ok(value) => return value,
    }
    N::default()
}

/// Reads the ladder of a price; problems are reported under `path`.
pub fn compile(price: &PriceDocument, path: &DocumentPath, problems: &mut Problems) -> Ladder {
    let id = &price.id;
    let tiered =
        matches!(price.model, Model::Graduated | Model::Volume | Model::Stairstep | Model::GraduatedPercentage);
    let model = match price.model {
        Model::PerUnit => "per_unit",
        Model::Graduated => "graduated",
        Model::Volume => "volume",
        Model::Stairstep => "stairstep",
        Model::Package => "package",
        Model::Percentage => "percentage",
        Model::GraduatedPercentage => "graduated_percentage",
        Model::Dynamic => "dynamic",
    };

    // Report every field that does not fit the model.
    if tiered && price.rate.is_some() {
        problems.error(
            &path.key("rate"),
            format!("price {id} has `model: {model}`, which does not accept a `rate` outside its tiers"),
            "remove `rate` from the price, and give each tier its own `rate`",
        );
    }
    if !tiered && !price.tiers.is_empty() {
        problems.error(
            &path.key("tiers"),
            format!("price {id} has `model: {model}`, which does not support `tiers`"),
            "set `model` to `graduated`, `volume` or `stairstep`, or replace `tiers` with a single `rate`",
        );
    }
    if (price.model == Model::Package) != price.package.is_some() {
        let (message, help) = match price.package {
            None => ("requires the `package` field", "add `package: {size: ...}`"),
            Some(_) => ("does not support the `package` field", "use `model: package`, or remove `package`"),
        };
        problems.error(&path.key("package"), format!("price {id} has `model: {model}`, which {message}"), help);
    }
    if !tiered && price.bound != TierBound::Upper {
        problems.error(
            &path.key("bound"),
            format!("price {id} has `model: {model}`, which has no tier boundaries"),
            "remove `bound`, which applies only to prices with tiers",
        );
    }
    let own = [
        ("percent", price.percent.is_some(), Model::Percentage),
        ("multiplier", price.multiplier.is_some(), Model::Dynamic),
        ("records", price.records.is_some() && price.model != Model::PerUnit, Model::Percentage),
    ];
    for (field, _, of) in own.into_iter().filter(|(_, is_given, of)| *is_given && price.model != *of) {
        let word = if of == Model::Dynamic { "dynamic" } else { "percentage" };
        let message = format!("price {id} has `model: {model}`, which does not support `{field}`");
        problems.error(&path.key(field), message, format!("use `model: {word}`, or remove `{field}`"));
    }

    if tiered {
        let tiers = tiers(price, path, problems);
        return Ladder { model: price.model, bound: price.bound, tiers, package: None };
    }

    // The other models have one rate, given as rate, percent or multiplier.
    let one = match (&price.rate, price.model) {
        (Some(_), Model::Percentage | Model::Dynamic) => {
            let help = "replace `rate` with `percent` (for `model: percentage`) or `multiplier` (for `model: dynamic`)";
            problems.error(
                &path.key("rate"),
                format!("price {id} has `model: {model}`, which does not support `rate`"),
                help,
            );
            Rate::ZERO
        }
        (None, Model::Dynamic) => match &price.multiplier {
            Some(text) => number(text, "multiplier", MULTIPLIER_MAX, &path.key("multiplier"), problems),
            None => Rate::ONE,
        },
        (None, Model::Percentage) => match &price.percent {
            Some(text) => share(text, &path.key("percent"), problems),
            None => {
                problems.error(path, format!("price {id} has `model: percentage`, but no `percent`"), "set `percent`");
                Rate::ZERO
            }
        },
        (Some(text), _) => rate(text, &path.key("rate"), problems),
        (None, _) => {
            problems.error(path, format!("price {id} has `model: {model}`, but no `rate`"), "set `rate`");
            Rate::ZERO
        }
    };

    let package = price.package.as_ref().map(|package| {
        let path = path.key("package").key("size");
        let size = units(&package.size, "package size", &path, problems);
        if size.is_zero() {
            problems.error(&path, format!("price {id} has a package size of zero"), "use a size greater than zero");
        }
        Package { size: size.max(Quantity(1)), round: package.round }
    });
    Ladder { model: price.model, package, ..Ladder::per_unit(one) }
}

fn tiers(price: &PriceDocument, path: &DocumentPath, problems: &mut Problems) -> Vec<Tier> {
    let id = &price.id;
    let path = path.key("tiers");
    if price.tiers.is_empty() {
        problems.error(
            &path,
            format!("price {id} has no tiers"),
            "list the tiers in ascending order, and omit `up_to` from the last tier",
        );
    }
    if price.tiers.len() > TIERS_MAX {
        problems.error(
            &path,
            format!("price {id} has {} tiers, but the limit is {TIERS_MAX}", price.tiers.len()),
            "merge some tiers",
        );
    }

    let mut begin = Quantity::ZERO;
    let mut tiers = Vec::with_capacity(price.tiers.len());
    for (index, tier) in price.tiers.iter().enumerate() {
        let path = path.index(index);
        let last = index + 1 == price.tiers.len();

        // The model decides which fields a tier may have.
        let stairstep = price.model == Model::Stairstep;
        if stairstep && (tier.flat.is_none() || tier.rate.is_some() || tier.block.is_some() || tier.cap.is_some()) {
            problems.error(
                &path,
                format!(
                    "tier {} of price {id} must set `flat` and cannot set `rate`, `block` or `cap`, because the price \
                     has `model: stairstep`",
                    index + 1
                ),
                "give the tier only a flat fee (`flat`), or use `model: volume` to charge a rate per unit",
            );
        } else if tier.rate.is_none() && tier.flat.is_none() && tier.percent.is_none() {
            problems.error(
                &path,
                format!("tier {} of price {id} has neither `rate` nor `flat`", index + 1),
                "set at least one of the two",
            );
        }
        let is_share = price.model == Model::GraduatedPercentage;
        if is_share && tier.rate.is_some() || !is_share && tier.percent.is_some() {
            let (field, other) = if is_share { ("rate", "percent") } else { ("percent", "rate") };
            let message =
                format!("tier {} of price {id} sets `{field}`, which the price's `model` does not support", index + 1);
            problems.error(&path.key(field), message, format!("set `{other}` instead, or use another `model`"));
        }

        let rate = match (&tier.rate, &tier.percent) {
            (_, Some(text)) if is_share => share(text, &path.key("percent"), problems),
            (Some(text), _) => rate(text, &path.key("rate"), problems),
            (None, _) => Rate::ZERO,
        };
        let flat =
            tier.flat.as_ref().map_or(Money::ZERO, |text| number(text, "flat", FLAT_MAX, &path.key("flat"), problems));
        let block = tier.block.as_ref().and_then(|text| {
            let path = path.key("block");
            let size = units(text, "block", &path, problems);
            if size.is_zero() {
                problems.error(
                    &path,
                    format!("tier {} of price {id} has a block size of zero", index + 1),
                    "use a block size greater than zero",
                );
            }
            Some(size).filter(|size| !size.is_zero())
        });
        let cap = tier.cap.as_ref().map(|text| number(text, "cap", CAP_MAX, &path.key("cap"), problems));
        let end = tier.up_to.as_ref().map(|text| units(text, "up_to", &path.key("up_to"), problems));

        // Where other meters choose the tier, the bounds stand under `reached_by`.
        if !price.reached_by.is_empty() {
            if end.is_some() {
                problems.error(
                    &path.key("up_to"),
                    format!(
                        "tier {} of price {id} cannot have `up_to`, because this price takes its tier boundaries from \
                         `reached_by`",
                        index + 1
                    ),
                    "move the tier's upper bound to the `up_to` list under `reached_by`, or remove `reached_by`",
                );
            }
            tiers.push(Tier { begin, end: None, rate, flat, block, cap });
            continue;
        }

        // Each tier begins where the one before ends, and only the last is open.
        match end {
            Some(end) if last => problems.error(
                &path.key("up_to"),
                format!("the last tier of price {id} ends at {end}, so further units would have no rate"),
                "remove `up_to` from the last tier; to offer a limited number of free units, add a free pool under \
                 `pools`",
            ),
            None if !last => problems.error(
                &path,
                format!(
                    "tier {} of price {id} has no `up_to`, but it is not the last tier ({} more after it)",
                    index + 1,
                    price.tiers.len() - index - 1
                ),
                "set `up_to` on every tier except the last",
            ),
            Some(end) if end <= begin => problems.error(
                &path.key("up_to"),
                format!("tier {} of price {id} ends at {end}, which is not above its start at {begin}", index + 1),
                "sort the tiers in ascending order, because each tier starts where the previous tier ends",
            ),
            _ => {}
        }
        tiers.push(Tier { begin, end: if last { None } else { Some(end.unwrap_or(begin)) }, rate, flat, block, cap });
        begin = end.unwrap_or(begin);
    }

    // An empty list was reported above; a placeholder lets the other checks go on.
    if tiers.is_empty() {
        tiers = Ladder::per_unit(Rate::ZERO).tiers;
    }
    tiers
}

/// The highest that one more unit can cost under a ladder, flat parts aside, rounded up.
pub fn highest_rate(ladder: &Ladder) -> Rate {
    let package = ladder.package.map(|package| package.size);
    let each = ladder.tiers.iter().map(|tier| match tier.block.or(package) {
        None => tier.rate,
        // A rate is at most 10^27 in its steps and a size at least 1, so the quotient fits.
        Some(size) => {
            Rate(multiply_divide(tier.rate.0, power_of_ten(SCALE), size.0, Rounding::Ceil).unwrap_or(i128::MAX))
        }
    });
    each.max().unwrap_or_default()
}

/// The largest counter, as an integer at `scale`, that costs at most 10^`cost` at `rate` after conversion by `divide`
/// and, where it applies, the fewest hours; capped at `max`.
pub fn ceiling(scale: u32, divide: Quantity, hours: i128, rate: Rate, cost: u32, max: i128) -> i128 {
    use ethnum::I256;
    if rate.0 <= 0 {
        return max;
    }
    // units = 10^cost * divide * hours / rate; every factor's bound keeps the product below 10^66.
    let numerator = I256::from(power_of_ten(cost + scale))
        * I256::from(divide.0)
        * I256::from(hours)
        * I256::from(power_of_ten(RATE_SCALE - SCALE));
    i128::try_from(numerator / I256::from(rate.0)).map_or(max, |value| value.min(max))
}
