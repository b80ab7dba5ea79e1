//! The part of a plan's fees that one of the plan's percentages is taken off.

use std::collections::BTreeSet;

use reckoner_core::base::money::Money;
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_terms::contract::{Clause, Mechanism};

use crate::body::bill::Source;
use crate::draft::{Draft, Terms};

impl Terms<'_> {
    /// The rest of an item's fees for the days of a discount. `None` on overflow.
    pub(super) fn discounted_fees(&self, clause: &Clause, draft: &Draft<'_>, item: usize) -> Option<Money> {
        // Each earlier percentage has lowered only its own days, so the days no longer cost the same.
        let earlier = self.contract.clauses.iter().take_while(|other| !std::ptr::eq(*other, clause));
        let earlier = earlier.filter(|_| self.input.rules.shares_progress);

        let (mut whole, mut within) = (0_i128, 0_i128);
        for line in draft.charged(item) {
            let Source::Fee { subscription, part, .. } = &line.source else { continue };
            let spans = earlier.clone().filter_map(|other| other.plan_fees.as_ref()?.get(subscription)).flatten();
            let bounds = spans.flat_map(|span| [span.from, span.end()]).filter(|at| part.contains(*at));
            let starts = Vec::from_iter(BTreeSet::from_iter(bounds.chain([part.from])));
            let up_to = |at: Timestamp| match at == part.until {
                true => Some(line.amount.0),
                false => {
                    multiply_divide(line.amount.0, (at.0 - part.from.0).into(), part.length().into(), Rounding::HalfUp)
                }
            };

            let mut before = 0;
            for (from, until) in starts.iter().zip(starts[1..].iter().chain([&part.until])) {
                let (time, end) = (Period { from: *from, until: *until }, up_to(*until)?);
                let mut rest = Money(end - std::mem::replace(&mut before, end));
                for other in earlier.clone().filter(|other| other.covers(subscription, &time).0 > 0) {
                    let Mechanism::Percent(percent) = &other.mechanism else { continue };
                    rest = rest.checked_sub(rest.share(percent.share)?)?;
                }
                let (days, length) = clause.covers(subscription, &time);
                whole = whole.checked_add(rest.0)?;
                within = within.checked_add(multiply_divide(rest.0, days.into(), length.into(), Rounding::HalfUp)?)?;
            }
        }
        if whole <= 0 {
            return Some(Money::ZERO);
        }
        multiply_divide(draft.net[item].0, within.clamp(0, whole), whole, Rounding::HalfUp).map(Money)
    }
}
