//! Where and how a catalogue rounds money (docs/pricing/rules/rounding.md).

use ethnum::I256;

use super::document::RoundingAt;
use crate::base::money::{Money, Rate, SCALE};
use crate::base::wide::{Rounding, divide, multiply_divide, power_of_ten, product};

/// When and to what amounts are rounded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoundingRule {
    pub at: RoundingAt,
    pub mode: Rounding,
    /// Decimals of the payable.
    pub decimals: i32,
}

impl RoundingRule {
    /// `amount` at the rule's decimals; `None` on overflow.
    pub fn round(&self, amount: Money) -> Option<Money> {
        amount.round(self.decimals, self.mode)
    }

    /// An amount as a line of a bill has it: rounded where every line is. `None` on overflow.
    pub fn of_line(&self, amount: Money) -> Option<Money> {
        if self.at == RoundingAt::Line { self.round(amount) } else { Some(amount) }
    }

    /// A share of an amount at the rule's decimals: the exact product, rounded once; `None` on overflow.
    pub fn share(&self, amount: Money, share: Rate) -> Option<Money> {
        self.share_within(amount, share, Rate::ZERO)
    }

    /// The tax at a `share` that an amount has in it, where all its taxes come to `included`; rounded once.
    pub fn share_within(&self, amount: Money, share: Rate, included: Rate) -> Option<Money> {
        let (whole, step) = (Rate::ONE.0 + included.0, self.step());
        let steps = match product(whole, step) {
            Some(divisor) => multiply_divide(amount.0, share.0, divisor, self.mode)?,
            None => {
                let (exact, divisor) = (I256::from(amount.0) * I256::from(share.0), I256::from(whole) * step);
                i128::try_from(divide(exact, divisor, self.mode)).ok()?
            }
        };
        product(steps, step).map(Money)
    }

    /// The smallest payable difference, as an integer at the scale of money.
    pub fn step(&self) -> i128 {
        power_of_ten(SCALE.saturating_add_signed(-self.decimals))
    }
}
