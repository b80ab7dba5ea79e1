//! The arithmetic behind a shortfall, which its bill records for the invoice and for explanations.

use reckoner_core::base::money::Money;
use reckoner_core::base::time::Period;
use reckoner_terms::balance::{BalanceKey, SHORTFALL_FIGURES};
use reckoner_terms::clauses::floor::Floor;

use crate::body::bill::{BillBody, Line, Source};
use crate::draft::Draft;

const FIELDS: [&str; 6] =
    ["committed", "carried_in", "direct_spend", "marketplace_spend", "carried_out", "later_years"];

/// Follows the clause's text on the line for the years that an early end cuts off.
const REMAINING_YEARS: &str = ", remaining years";

/// The shortfall is `committed + carried_in - direct_spend - marketplace_spend - carried_out`, at least zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShortfallFigures {
    pub committed: Money,
    pub carried_in: Money,
    pub direct_spend: Money,
    /// As far as it counts.
    pub marketplace_spend: Money,
    pub carried_out: Money,
    /// The charge for the years that an early end cuts off. It has a line of its own.
    pub later_years: Money,
}

impl ShortfallFigures {
    pub(super) fn new(floor: &Floor, direct_spend: Money, later_years: Money) -> ShortfallFigures {
        let (committed, carried_in, carried_out) = (floor.target, floor.carried_in, floor.carried_out());
        let marketplace_spend = Money(floor.counted.0 - direct_spend.0);
        ShortfallFigures { committed, carried_in, direct_spend, marketplace_spend, carried_out, later_years }
    }

    /// `year` has the clause and the period. `None` on overflow.
    pub(super) fn post(&self, year: &BalanceKey, draft: &mut Draft<'_>) -> Option<()> {
        let ShortfallFigures { committed, carried_in, direct_spend, marketplace_spend, carried_out, later_years } =
            *self;
        let amounts = [committed, carried_in, direct_spend, marketplace_spend, carried_out, later_years];
        FIELDS.iter().zip(amounts).try_for_each(|(field, amount)| {
            let key = BalanceKey { period: year.period, ..BalanceKey::memo((SHORTFALL_FIGURES, field), &[&year.of]) };
            draft.draw(&key, Money::ZERO, amount)
        })
    }

    /// The figures of a commitment on a bill, with the settled months as calendar months. On a correction of that bill
    /// they are changes.
    pub fn of(body: &BillBody, clause: &str) -> Option<(ShortfallFigures, Period)> {
        let postings = FIELDS.map(|field| {
            let name = BalanceKey::memo((SHORTFALL_FIGURES, field), &[clause]);
            body.balances.iter().find(|posting| (posting.key.kind, &posting.key.of) == (name.kind, &name.of))
        });
        let period = postings.iter().flatten().next()?.key.period?;
        let [committed, carried_in, direct_spend, marketplace_spend, carried_out, later_years] =
            postings.map(|posting| posting.map_or(Money::ZERO, |posting| posting.change));
        Some((
            ShortfallFigures { committed, carried_in, direct_spend, marketplace_spend, carried_out, later_years },
            period,
        ))
    }
}

/// Whether a line of a commitment charges the years that an early end cuts off.
pub fn is_for_remaining_years(body: &BillBody, line: &Line) -> bool {
    let Source::Clause { clause, text, .. } = &line.source else { return false };
    let has_later_years = |(figures, _): (ShortfallFigures, _)| !figures.later_years.is_zero();
    text.ends_with(REMAINING_YEARS) && ShortfallFigures::of(body, clause.as_str()).is_some_and(has_later_years)
}
