//! From the ranges of a price list to the tiers of a ladder: sorted, first at zero, without gap or overlap. A gap of
//! one unit is a habit of some lists (a range ends at 20000, the next begins at 20001) and is closed at its lower end;
//! any other is refused, since nobody can say what its units cost.

use reckoner_core::base::money::{Quantity, Rate};
use reckoner_core::pricing::limits::{BOUND_MAX, RATE_MAX, TIERS_MAX};

use super::item::Tier;

/// Units above `begin`, up to and including `end`, at one rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    pub begin: Quantity,
    /// `None`: without end.
    pub end: Option<Quantity>,
    pub rate: Rate,
}

/// The tiers of a ladder, and a sentence for each gap that was closed; or why there is none.
pub fn tiers(mut ranges: Vec<Range>) -> Result<(Vec<Tier>, Vec<String>), String> {
    if ranges.len() > TIERS_MAX {
        return Err(format!("the price has {} tiers, but the limit is {TIERS_MAX}", ranges.len()));
    }

    // The ladder must begin at zero.
    ranges.sort_by_key(|range| (range.begin, range.end.is_none(), range.end));
    let first = ranges.first().ok_or("the product has no price tiers")?;
    if !first.begin.is_zero() {
        return Err(format!(
            "the first price tier begins at quantity {}, so lower quantities have no price",
            first.begin
        ));
    }

    let (mut tiers, mut closed) = (Vec::with_capacity(ranges.len()), Vec::new());
    let mut reached = Some(Quantity::ZERO);
    for range in &ranges {
        // Each range must begin where the previous one ended; a gap of exactly one unit is closed.
        let Some(end) = reached else {
            return Err(format!(
                "a price tier with no upper bound is followed by another tier, which begins at quantity {}",
                range.begin
            ));
        };
        if range.begin < end {
            return Err(format!(
                "two price tiers overlap: one ends at quantity {end}, but the next begins at {}",
                range.begin
            ));
        }
        if range.begin > end {
            if end.checked_add(Quantity::ONE) != Some(range.begin) {
                return Err(format!("units between {end} and {} have no price", range.begin));
            }
            closed.push(format!(
                "a price tier ends at quantity {end} and the next begins at {}; the gap was closed by starting the \
                 next tier at {end}",
                range.begin
            ));
        }

        // The range must not be empty, and its numbers must fit a price.
        if range.end.is_some_and(|own| own <= end) {
            return Err(format!(
                "the price tier from quantity {} to {} is empty",
                range.begin,
                range.end.unwrap_or_default()
            ));
        }
        if range.rate < Rate::ZERO || range.rate > RATE_MAX || range.end.is_some_and(|end| end > BOUND_MAX) {
            let end = range.end.map_or("with no upper bound".to_owned(), |end| format!("up to {end}"));
            return Err(format!(
                "the price tier with the rate {} ({end}) is outside the limits; a rate must be from 0 to {RATE_MAX}, \
                 and a tier can end at no more than {BOUND_MAX} units",
                range.rate
            ));
        }

        tiers.push(Tier { up_to: range.end, rate: range.rate });
        reached = range.end;
    }

    // The last range must be open-ended, so that every quantity has a price.
    match reached {
        Some(end) => Err(format!("the last price tier ends at quantity {end}, so higher quantities have no price")),
        None => Ok((tiers, closed)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ranges as `begin-end@rate`, tiers as `end@rate`; `Inf` is no end.
    fn check(ranges: &str, expected: Result<(&str, usize), &str>) {
        let range = |text: &str| {
            let (range, rate) = text.split_once('@').unwrap();
            let (begin, end) = range.split_once('-').unwrap();
            let end = (end != "Inf").then(|| end.parse().unwrap());
            Range { begin: begin.parse().unwrap(), end, rate: rate.parse().unwrap() }
        };
        match (tiers(ranges.split_whitespace().map(range).collect()), expected) {
            (Ok((tiers, closed)), Ok((expected, gaps))) => {
                let tier = |tier: &Tier| {
                    format!("{}@{}", tier.up_to.map_or("Inf".to_owned(), |end| end.to_string()), tier.rate)
                };
                assert_eq!(tiers.iter().map(tier).collect::<Vec<_>>().join(" "), expected, "{ranges}");
                assert_eq!(closed.len(), gaps, "{ranges}");
            }
            (Err(why), Err(part)) => assert!(why.contains(part), "{ranges}: {why}"),
            (found, expected) => panic!("{ranges}: {found:?}, expected {expected:?}"),
        }
    }

    #[test]
    fn ranges_become_tiers_or_a_reason() {
        check("0-Inf@0.5", Ok(("Inf@0.5", 0)));
        check("51200-Inf@0.022 0-51200@0.023", Ok(("51200@0.023 Inf@0.022", 0)));
        check("0-20000@2 20001-Inf@1", Ok(("20000@2 Inf@1", 1)));
        check("0-10@3 11-20@2 21-Inf@1", Ok(("10@3 20@2 Inf@1", 2)));
        check("0-0.5@3 1.5-Inf@1", Ok(("0.5@3 Inf@1", 1)));
        check("0-20000@2 20002-Inf@1", Err("units between 20000 and 20002"));
        check("0-20000@2 20000.5-Inf@1", Err("units between"));
        check("0-20000@2 19999-Inf@1", Err("overlap: one ends at quantity 20000, but the next begins at 19999"));
        check("0-Inf@2 0-Inf@1", Err("no upper bound is followed"));
        check("0-Inf@2 5-Inf@1", Err("no upper bound is followed"));
        check("0-5@2 0-Inf@1", Err("overlap"));
        check("1-Inf@2", Err("begins at quantity 1"));
        check("0-5@2", Err("ends at quantity 5, so higher quantities"));
        check("0-0@2 0-Inf@1", Err("from quantity 0 to 0 is empty"));
        // A range of one unit that begins one after the last would vanish when its gap is closed; it keeps its unit.
        check("0-5@2 6-6@1 6-Inf@3", Ok(("5@2 6@1 Inf@3", 1)));
        check("", Err("no price tiers"));
    }

    #[test]
    fn rates_and_bounds_stay_within_the_limits_of_a_price() {
        check("0-Inf@1000000000", Ok(("Inf@1000000000", 0)));
        check("0-Inf@1000000001", Err("outside"));
        check("0-Inf@-1", Err("outside"));
        check("0-100000000000000000@1 100000000000000000-Inf@2", Err("outside"));
    }
}
