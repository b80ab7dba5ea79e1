//! A ladder of a contract: tiers of private rates, bands of percentages. It cuts a whole into parts; what a part costs
//! or saves is its owner's arithmetic.

use reckoner_core::base::ladder_span::LadderSpan;
use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::base::wide::split;
use reckoner_core::pricing::document::price::TierBound;

use crate::document::scope::TierModel;

/// Steps from zero up without gaps; the last has no end. Bounds are amounts or quantities, in steps of 10^-12.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Steps {
    pub model: TierModel,
    /// Which step holds a whole that is exactly at a bound.
    pub bound: TierBound,
    pub steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    pub begin: i128,
    pub end: Option<i128>,
    /// Per unit, or a share of one.
    pub rate: Rate,
}

/// A run of units, or of an amount, that lies in one public slice and one tier of the contract.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Run {
    /// Which public ladder, and which of its slices.
    pub ladder: usize,
    pub slice: usize,
    pub tier: usize,
    pub units: i128,
}

impl Steps {
    /// One step for everything.
    pub fn one(rate: Rate) -> Steps {
        Steps { model: TierModel::Volume, bound: TierBound::Upper, steps: vec![Step { begin: 0, end: None, rate }] }
    }

    /// The step that holds `whole`.
    pub fn reached(&self, whole: i128) -> usize {
        let holds = |step: &Step| match (self.bound, step.end) {
            (_, None) => true,
            (TierBound::Upper, Some(end)) => whole <= end,
            (TierBound::Lower, Some(end)) => whole < end,
        };
        self.steps.iter().position(holds).expect("the last step has no end")
    }

    /// `whole` by step: all in the reached one, or each step's part of it. Parts of nothing are left out; a whole that
    /// is not above zero has none.
    pub fn cut(&self, whole: i128) -> Vec<(usize, i128)> {
        self.cut_span(&LadderSpan::up_to(whole), whole)
    }

    /// The same of a ladder that goes on from cycle to cycle, where `whole` covers `span`.
    pub fn cut_span(&self, span: &LadderSpan, whole: i128) -> Vec<(usize, i128)> {
        if whole <= 0 {
            return Vec::new();
        }
        if self.model == TierModel::Volume {
            return vec![(self.reached(span.to), whole)];
        }
        let parts = self.steps.iter().map(|step| span.within(step.begin, step.end));
        parts.enumerate().filter(|(_, part)| *part > 0).collect()
    }

    /// What a cycle's bills come to at the steps' rates beyond `parts`, which are what it shows of them. None of those
    /// is below zero; but what is taken back comes off the top of a ladder that goes on from bill to bill, where other
    /// cycles were. `None` on overflow.
    pub fn unseen(&self, span: &LadderSpan, parts: &[(usize, i128)]) -> Option<Money> {
        let mut unseen = Money::ZERO;
        for (index, step) in self.steps.iter().enumerate() {
            let all = span.within(step.begin, step.end);
            let shown: i128 = parts.iter().filter(|(own, _)| *own == index).map(|(_, part)| *part).sum();
            unseen = unseen.checked_add(Money::of(Quantity(all.checked_sub(shown)?), step.rate)?)?;
        }
        Some(unseen)
    }

    /// Cuts public ladders, each a list of its slices' units (or amounts) in their order, at a contract's own tiers.
    /// Each tier's units are divided over the ladders pro rata to what earlier tiers left of them, and taken from each
    /// in its own order. `span`: what all of them together add to the contract's tiers.
    pub fn runs(&self, span: &LadderSpan, ladders: &[Vec<i128>]) -> Vec<Run> {
        let totals: Vec<i128> = ladders.iter().map(|slices| slices.iter().sum()).collect();
        let mut left = totals.clone();
        let mut slices: Vec<Vec<i128>> = ladders.to_vec();
        let parts = self.cut_span(span, totals.iter().sum());
        let mut runs = Vec::new();
        for (index, (tier, units)) in parts.iter().enumerate() {
            // The last takes what is left, so that every unit is in one run.
            let shares = Some(left.clone()).filter(|_| index + 1 == parts.len()).or_else(|| split(*units, &left));
            for (ladder, mut share) in shares.into_iter().flatten().enumerate() {
                left[ladder] -= share;
                for (slice, units) in slices[ladder].iter_mut().enumerate() {
                    let taken = share.min(*units);
                    if taken > 0 {
                        runs.push(Run { ladder, slice, tier: *tier, units: taken });
                    }
                    *units -= taken;
                    share -= taken;
                }
            }
        }
        runs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wholes_are_cut_at_bounds() {
        fn check(model: TierModel, bound: TierBound, whole: i128, expected: &[(usize, i128)]) {
            let step = |begin, end| Step { begin, end, rate: Rate::ONE };
            let steps = Steps { model, bound, steps: vec![step(0, Some(10)), step(10, Some(30)), step(30, None)] };
            assert_eq!(steps.cut(whole), expected, "{model:?} {bound:?} {whole}");
        }
        use TierBound::{Lower, Upper};
        check(TierModel::Graduated, Upper, 45, &[(0, 10), (1, 20), (2, 15)]);
        check(TierModel::Graduated, Lower, 10, &[(0, 10)]);
        check(TierModel::Graduated, Upper, 0, &[]);
        check(TierModel::Volume, Upper, 10, &[(0, 10)]);
        check(TierModel::Volume, Lower, 10, &[(1, 10)]);
        check(TierModel::Volume, Lower, 31, &[(2, 31)]);
    }

    #[test]
    fn a_ladder_goes_on_where_it_was_left() {
        fn check(model: TierModel, bound: TierBound, before: i128, whole: i128, expected: &[(usize, i128)]) {
            let step = |begin, end| Step { begin, end, rate: Rate::ONE };
            let steps = Steps { model, bound, steps: vec![step(0, Some(10)), step(10, Some(30)), step(30, None)] };
            assert_eq!(
                steps.cut_span(&LadderSpan { from: before, to: before + whole }, whole),
                expected,
                "{model:?} {bound:?} {before} {whole}"
            );
        }
        use TierBound::{Lower, Upper};
        check(TierModel::Graduated, Upper, 4, 3, &[(0, 3)]);
        check(TierModel::Graduated, Upper, 4, 30, &[(0, 6), (1, 20), (2, 4)]);
        check(TierModel::Graduated, Upper, 10, 5, &[(1, 5)]);
        check(TierModel::Graduated, Upper, 40, 5, &[(2, 5)]);
        check(TierModel::Graduated, Upper, 40, 0, &[]);
        check(TierModel::Volume, Upper, 4, 6, &[(0, 6)]);
        check(TierModel::Volume, Lower, 4, 6, &[(1, 6)]);
        check(TierModel::Volume, Upper, 40, 1, &[(2, 1)]);
    }

    #[test]
    fn units_meet_both_ladders_in_one_order() {
        fn check(model: TierModel, before: i128, ladders: &[&[i128]], expected: &[(usize, usize, usize, i128)]) {
            let step = |begin, end| Step { begin, end, rate: Rate::ONE };
            let tiers = Steps { model, bound: TierBound::Upper, steps: vec![step(0, Some(60)), step(60, None)] };
            let ladders: Vec<Vec<i128>> = ladders.iter().map(|slices| slices.to_vec()).collect();
            let to = before + ladders.iter().flatten().sum::<i128>();
            let runs = tiers.runs(&LadderSpan { from: before, to }, &ladders);
            let found: Vec<_> = runs.iter().map(|run| (run.ladder, run.slice, run.tier, run.units)).collect();
            assert_eq!(found, expected);
        }
        // One ladder of 50 and 50: cut at 60, so that the second slice is in both tiers.
        check(TierModel::Graduated, 0, &[&[50, 50]], &[(0, 0, 0, 50), (0, 1, 0, 10), (0, 1, 1, 40)]);
        // 100 and 50 share the first tier 40 to 20.
        check(
            TierModel::Graduated,
            0,
            &[&[30, 70], &[50]],
            &[(0, 0, 0, 30), (0, 1, 0, 10), (1, 0, 0, 20), (0, 1, 1, 60), (1, 0, 1, 30)],
        );
        check(TierModel::Volume, 0, &[&[50, 50]], &[(0, 0, 1, 50), (0, 1, 1, 50)]);
        check(TierModel::Graduated, 0, &[&[]], &[]);
        // 40 were used before: 20 are left of the first tier, and beyond 60 all are in the second.
        check(TierModel::Graduated, 40, &[&[50, 50]], &[(0, 0, 0, 20), (0, 0, 1, 30), (0, 1, 1, 50)]);
        check(TierModel::Graduated, 60, &[&[50]], &[(0, 0, 1, 50)]);
        check(TierModel::Volume, 50, &[&[10]], &[(0, 0, 0, 10)]);
        check(TierModel::Volume, 51, &[&[10]], &[(0, 0, 1, 10)]);
    }
}
