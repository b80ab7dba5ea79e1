//! The arithmetic that all minimums and commitments share.

use reckoner_core::base::money::Money;

/// A promise to pay at least a `target` for one period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Floor {
    pub target: Money,
    /// The unspent part of the previous period's target. Its surplus is below zero.
    pub carried_in: Money,
    pub counted: Money,
    /// The most that can move into the next period instead of being billed.
    pub rollover: Money,
    /// Whether spend above the target counts towards the next period.
    pub carries_surplus: bool,
}

impl Floor {
    /// A floor that stands alone.
    pub fn new(target: Money, counted: Money) -> Floor {
        Floor { target, counted, ..Floor::default() }
    }

    /// The amount that is still to be spent. It is below zero if the floor is exceeded.
    pub fn gap(&self) -> Money {
        Money(self.target.0.saturating_add(self.carried_in.0).saturating_sub(self.counted.0))
    }

    pub fn carried_out(&self) -> Money {
        let carried = self.gap().min(self.rollover);
        if self.carries_surplus { carried } else { carried.max(Money::ZERO) }
    }

    /// The amount to bill at the end of the period.
    pub fn true_up(&self) -> Money {
        Money(self.gap().0 - self.carried_out().0).max(Money::ZERO)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_moves_on_as_far_as_the_terms_allow() {
        let money = |units: i128| Money(units * Money::ONE.0);
        for ([target, carried_in, counted, rollover], carries_surplus, [carried_out, true_up]) in [
            ([1000, 0, 850, 0], false, [0, 150]),
            ([1000, 0, 850, 100], false, [100, 50]),
            ([1000, 0, 950, 100], true, [50, 0]),
            ([1500, 100, 1700, 150], true, [-100, 0]),
            ([1500, 100, 1700, 150], false, [0, 0]),
            ([2000, -100, 1000, 0], false, [0, 900]),
        ] {
            let [target, carried_in, counted, rollover] = [target, carried_in, counted, rollover].map(money);
            let floor = Floor { target, carried_in, counted, rollover, carries_surplus };
            assert_eq!([floor.carried_out(), floor.true_up()], [carried_out, true_up].map(money), "{floor:?}");
        }
    }
}
