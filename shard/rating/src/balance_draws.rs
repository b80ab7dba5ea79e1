//! The use of a balance before, in and after a cycle, and the part of it that the cycle can draw.

use reckoner_core::base::money::{Money, checked_sum};
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use crate::draft::{Draft, Terms};

impl Terms<'_> {
    /// What was used of a balance when the cycle began.
    pub fn used_of(&self, balance: &BalanceKey) -> Money {
        self.balances.get(balance).copied().unwrap_or_default()
    }

    /// What bills of later cycles added to a balance, where this is a correction.
    pub fn used_later(&self, balance: &BalanceKey) -> Money {
        self.drawn_later.get(balance).copied().unwrap_or_default()
    }

    /// What all bills and refunds so far did to a balance. `None` on overflow.
    pub fn posted_to(&self, balance: &BalanceKey) -> Option<Money> {
        let own = self.drawn.get(balance).copied().unwrap_or_default();
        self.used_of(balance).checked_add(self.used_later(balance))?.checked_add(own)
    }

    /// The part of an `amount` that other cycles have left for this one. `None` on overflow.
    pub fn unused_of(&self, balance: &BalanceKey, amount: Money) -> Option<Money> {
        let left = amount.checked_sub(self.used_of(balance))?.checked_sub(self.used_later(balance).max(Money::ZERO))?;
        let is_kept = self.input.keeps_draws && balance.kind != BalanceKind::Purchase;
        Some(if is_kept { left.min(self.drawn.get(balance).copied().unwrap_or_default()) } else { left })
    }

    /// What is left of an amount that is drawn from: bills of later cycles may have drawn of it before a correction,
    /// which still takes back nothing that the cycle's earlier bills drew. What came back later was not there yet.
    /// `drafts` have what comes back to it in the cycle itself. `None` on overflow.
    pub fn left_of(&self, balance: &BalanceKey, amount: Money, drafts: &[Draft<'_>]) -> Option<Money> {
        let (left, drawn) = (self.unused_of(balance, amount)?, self.drawn.get(balance).copied().unwrap_or_default());
        let restored = self.restored(balance)?;
        if restored.is_zero() {
            return Some(left.max(drawn));
        }

        // Where less comes back to it than the earlier bills gave, others may have used that: so much less is left.
        let comes_back = drafts.iter().filter_map(|draft| Some(-draft.balances.get(balance)?.change));
        let comes_back = checked_sum(comes_back)?.max(Money::ZERO).min(restored);
        Some(left.max(drawn.checked_add(comes_back)?))
    }

    /// What earlier bills of the cycle gave back to a balance that had paid for something. `None` on overflow.
    pub(crate) fn restored(&self, balance: &BalanceKey) -> Option<Money> {
        let is_it = |key: &BalanceKey| key.paid().and_then(|(_, by)| by).is_some_and(|by| by == *balance);
        let ahead = self.drawn.iter().filter(|(key, amount)| **amount < Money::ZERO && is_it(key));
        checked_sum(ahead.map(|(_, amount)| -*amount))
    }
}
