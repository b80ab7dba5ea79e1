//! Keeps a prepayment from paying with money that a credit note has returned (docs/pricing/rules/credit-notes.md).
//!
//! A credit note can refund usage that the prepayment has paid for. If a correction reverses that usage, its cost does
//! not become spendable. It pays only for usage that a further correction adds to the same cycle. A **refill**, the
//! amount that a proration credit or a rebate returns to the prepayment, reverses usage too.

use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::base::rules::CreditRules;
use reckoner_terms::balance::BalanceKey;

use crate::draft::{Draft, Terms};

impl Terms<'_> {
    /// The cycle's refill. Older machine versions count only that of its earlier bills. `None` on overflow.
    pub(super) fn refill_of(&self, balance: &BalanceKey, drafts: &[Draft<'_>]) -> Option<Money> {
        if !self.input.rules.has_open_items() {
            return self.restored(balance);
        }
        let is_funded = |key: &BalanceKey| key.paid().is_some_and(|(_, funder)| funder.as_ref() == Some(balance));
        let postings = drafts.iter().flat_map(|draft| &draft.balances);
        let refills = postings.filter(|(key, posting)| posting.change < Money::ZERO && is_funded(key));
        checked_sum(refills.map(|(_, posting)| -posting.change))
    }

    /// The part of a purchase that this cycle cannot draw because of credit notes. `whole` is the amount that it could
    /// draw without them. `None` on overflow.
    pub(super) fn refunded_of_purchase(
        &self,
        purchase: &BalanceKey,
        balance: &BalanceKey,
        whole: Money,
        refill: Money,
    ) -> Option<Money> {
        let elsewhere = self.used_of(balance).checked_add(self.used_later(balance))?;
        let lost = match self.input.rules.credits {
            CreditRules::AverageTax => self.lost(purchase, elsewhere, Money::ZERO)?,
            CreditRules::CycleTotal => self.lost(purchase, elsewhere.max(self.posted_to(balance)?), Money::ZERO)?,
            // A cycle cannot draw its own refill or a later one anyway, so their loss must not count a second time.
            _ => self
                .lost(purchase, self.posted_to(balance)?, self.restored(balance)?.checked_sub(refill)?)?
                .checked_sub(refill)?
                .checked_add(self.used_later(balance).min(Money::ZERO))?,
        };
        let lost = lost.checked_sub(self.posted_in_cycle(&purchase.reversed_use()))?;
        let refunded = self.posted_to(&purchase.refunded())?.checked_add(lost.max(Money::ZERO))?;

        // The refund of a later top-up comes off that top-up first, which this cycle could not draw of anyway.
        let later = self.used_later(&purchase.refunded()).checked_add(self.used_later(&purchase.refunded_use()))?;
        let beyond = self.posted_to(purchase)?.checked_sub(whole)?.max(Money::ZERO);
        refunded.checked_sub(later.min(beyond).min(refunded))
    }

    /// The part of a prepayment's `amount` that the cycle can draw. Refunded use that a correction has reversed was
    /// forfeited, so the cycle can draw it again even if nothing else is left. `None` on overflow.
    pub(super) fn left_of_purchase(
        &self,
        (purchase, balance): (&BalanceKey, &BalanceKey),
        amount: Money,
        drafts: &[Draft<'_>],
    ) -> Option<Money> {
        let (left, reversed) = (self.left_of(balance, amount, drafts)?, self.posted_in_cycle(&purchase.reversed_use()));
        // In a cycle with a refill, a smaller refill may have reversed the use, and that money is gone.
        let can_return = self.input.rules.undoes_corrections && reversed.0 > 0 && self.restored(balance)?.is_zero();
        Some(if can_return { left.max(self.posted_in_cycle(balance).checked_add(reversed)?) } else { left })
    }

    /// The forfeited and the reversed use that all bills of the cycle post if they have `drawn` so much. Without the
    /// forfeit, new draws would pass for the refunded usage that was reversed. `None` on overflow.
    pub(super) fn refunded_use_postings(
        &self,
        purchase: &BalanceKey,
        balance: &BalanceKey,
        drawn: Money,
        refill: Money,
    ) -> Option<[(BalanceKey, Money); 2]> {
        let (forfeited, reversed, used) = (purchase.forfeited(), purchase.reversed_use(), self.posted_to(balance)?);
        let revoked = self.restored(balance)?.checked_sub(refill)?;
        let lost = self.lost(purchase, used, revoked)?;
        let increase = drawn.checked_sub(self.posted_in_cycle(balance))?.checked_sub(self.restored(balance)?)?;
        let newly_reversed = match self.input.rules.credits {
            CreditRules::AverageTax => Money::ZERO,
            _ if increase < Money::ZERO => {
                self.lost(purchase, used.checked_add(increase)?, revoked)?.checked_sub(lost)?
            }
            _ => -increase.min(self.posted_in_cycle(&reversed)).min(lost),
        };
        // A void leaves the loss from another cycle's refill unposted, or it would make later cycles due.
        let unposted = lost.checked_sub(self.posted_to(&forfeited)?)?;
        let unposted = if self.input.keeps_draws { unposted.min(Money::ZERO) } else { unposted };
        let newly_forfeited = match self.input.rules.credits {
            _ if drawn.is_zero() => unposted.min(Money::ZERO),
            CreditRules::AverageTax | CreditRules::CycleTotal => {
                unposted.checked_add(newly_reversed.min(Money::ZERO))?
            }
            _ => unposted.checked_add(newly_reversed)?,
        };

        let posting = |key: BalanceKey, new| self.posted_in_cycle(&key).checked_add(new).map(|sum| (key, sum));
        Some([posting(forfeited, newly_forfeited)?, posting(reversed, newly_reversed)?])
    }

    /// The refunded use that no charge accounts for, if bills have `used` so much of the prepayment and this one has
    /// `revoked` some of their refill. That is negative if the refill grows.
    fn lost(&self, purchase: &BalanceKey, used: Money, revoked: Money) -> Option<Money> {
        let used = used.checked_add(revoked)?.max(Money::ZERO);
        let forfeited = self.posted_to(&purchase.forfeited())?;
        let forfeited = forfeited.checked_sub(revoked.min(forfeited).max(Money::ZERO))?;
        Some(self.posted_to(&purchase.refunded_use())?.checked_sub(used)?.max(forfeited))
    }

    fn posted_in_cycle(&self, balance: &BalanceKey) -> Money {
        self.drawn.get(balance).copied().unwrap_or_default()
    }
}
