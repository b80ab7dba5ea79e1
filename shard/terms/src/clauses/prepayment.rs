//! Charges settled from what was paid in advance, at a discount (docs/pricing/rules/credits.md).

use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, RATE_SCALE, Rate};
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};

/// An amount paid in advance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prepayment {
    pub amount: Money,
    /// Off the charges that it settles; below one.
    pub share: Rate,
    /// What was not bought yet of the amount is charged.
    pub purchase: Option<Purchase>,
    pub auto_top_up: Option<Box<AutoTopUp>>,
    pub is_usage_only: bool,
    /// The prepayment that it is a lot of.
    pub wallet: Option<Arc<str>>,
}

/// Buys `amount` whenever the balance is `below` a threshold, at most `limit` times in a cycle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AutoTopUp {
    pub below: Money,
    pub amount: Money,
    pub limit: u32,
    pub after_payment: bool,
    pub expires_after: Option<String>,
}

/// Who buys a prepayment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Purchase {
    /// The payer of the root account where it is not named.
    pub payer: Option<AccountId>,
    pub service: Box<str>,
}

impl Prepayment {
    /// Charges that are settled, at most `net`, and what of `left` is drawn for them. The charges are a whole number of
    /// `step`s where they are not all of `net`. `round`: as a line of the bill is, so that a bill that is made again
    /// settles with what it drew as much as before. `None` on overflow.
    pub fn settle(
        &self,
        net: Money,
        left: Money,
        step: i128,
        round: impl Fn(Money) -> Option<Money>,
    ) -> Option<(Money, Money)> {
        if net <= Money::ZERO || left <= Money::ZERO {
            return Some((Money::ZERO, Money::ZERO));
        }
        let pays = Rate::ONE.checked_sub(self.share)?;
        // Nothing is settled for free, however lines are rounded.
        let drawn = round(net.share(pays)?)?.max(Money(step));
        if drawn <= left {
            return Some((net, drawn));
        }
        let covered = multiply_divide(left.0, power_of_ten(RATE_SCALE), pays.0, Rounding::HalfUp)?.min(net.0);
        Some((Money(covered - covered % step), left))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_balance_settles_more_than_it_holds() {
        fn check(net: &str, left: &str, step: i128, expected: (&str, &str)) {
            let (share, (purchase, auto_top_up, is_usage_only, wallet)) = ("0.1".parse().unwrap(), Default::default());
            let prepayment = Prepayment { amount: Money::ONE, share, purchase, auto_top_up, is_usage_only, wallet };
            let round = |drawn: Money| Some(Money((drawn.0 + step / 2) / step * step));
            let (settled, drawn) = prepayment.settle(net.parse().unwrap(), left.parse().unwrap(), step, round).unwrap();
            assert_eq!((settled.to_string().as_str(), drawn.to_string().as_str()), expected, "{net} {left}");
        }
        // docs/pricing/rules/credits.md: 90,000 at 10% cover 100,000.
        check("100000", "90000", 1, ("100000", "90000"));
        check("100000.01", "90000", 1, ("100000", "90000"));
        check("60000", "90000", 1, ("60000", "54000"));
        check("60000", "36000", 1, ("40000", "36000"));
        check("60000", "0", 1, ("0", "0"));
        check("-1", "5", 1, ("0", "0"));
        // 1 / 0.9 = 1.111111111111, in cents 1.11; the balance is empty then.
        check("5", "1", 1, ("1.111111111111", "1"));
        check("5", "1", 10_000_000_000, ("1.11", "1"));
        // 1.06 x 0.9 = 0.954, in cents 0.95: as much as there is.
        check("1.06", "0.95", 10_000_000_000, ("1.06", "0.95"));
    }
}
