//! The part of a clause's ladder that one cycle covers (docs/pricing/rules/tiers-and-pools.md). What a height of it
//! costs, and whose ladder it is, is up to others.

/// Two heights, in steps of 10^-12 of a unit or an amount. `to` lies below `from` where more comes back of earlier
/// cycles than the cycle brings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LadderSpan {
    pub from: i128,
    pub to: i128,
}

impl LadderSpan {
    /// From the ground up.
    pub fn up_to(height: i128) -> LadderSpan {
        LadderSpan { from: 0, to: height }
    }

    /// How much of it lies in a step; below zero where it leads down.
    pub fn within(&self, begin: i128, end: Option<i128>) -> i128 {
        let inside = |height: i128| end.map_or(height, |end| end.min(height)).saturating_sub(begin).max(0);
        inside(self.to) - inside(self.from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_is_cut_at_steps() {
        fn check(from: i128, to: i128, expected: [i128; 3]) {
            let steps = [(0, Some(10)), (10, Some(30)), (30, None)];
            assert_eq!(steps.map(|(begin, end)| LadderSpan { from, to }.within(begin, end)), expected, "{from} {to}");
        }
        check(0, 45, [10, 20, 15]);
        check(5, 25, [5, 15, 0]);
        check(40, 28, [0, -2, -10]);
        check(5, -3, [-5, 0, 0]);
    }
}
