//! The part of an automatic credit that credit notes have already returned.

use std::collections::BTreeMap;

use reckoner_core::base::money::Money;
use reckoner_terms::balance::BalanceKey;

/// The text of a line that keeps what refunds have paid back before.
pub const ALREADY_REFUNDED: &str = "already refunded";

type Balances = BTreeMap<BalanceKey, Money>;

/// What bills have posted, as a fold of one cycle knows it.
#[derive(Clone, Copy)]
pub(crate) struct PostedBalances<'a> {
    /// Those of earlier cycles.
    pub before: &'a Balances,
    /// Those of later ones.
    pub later: &'a Balances,
    /// Earlier ones of the cycle itself.
    pub own: &'a Balances,
}

impl PostedBalances<'_> {
    /// How much of what a cycle gives back of a balance refunds have paid back before. `None` on overflow.
    pub fn already_refunded(&self, key: &BalanceKey, back: Money) -> Option<Money> {
        self.refunded_of(&key.refunded(), (back, self.given_back(key)))
    }

    /// What earlier bills of the cycle gave back of a balance.
    pub fn given_back(&self, key: &BalanceKey) -> Money {
        -self.own.get(key).copied().unwrap_or_default()
    }

    /// How much of what a cycle gives `back` in all refunds had paid, by their balance. What its earlier bills had
    /// `given` stays as it was. `None` on overflow.
    pub fn refunded_of(&self, refunded: &BalanceKey, (back, given): (Money, Money)) -> Option<Money> {
        let of = |balances: &Balances| balances.get(refunded).copied().unwrap_or_default();
        let met = -of(self.own);
        let unmet = of(self.before).checked_add(of(self.later))?.checked_sub(met)?;
        let new = back.checked_sub(given)?;
        let now = new.min(unmet).max(Money::ZERO);
        Some(met.checked_add(now)?.clamp(Money::ZERO, back.max(Money::ZERO)))
    }
}
