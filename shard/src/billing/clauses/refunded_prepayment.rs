//! Keeps a prepayment from paying with money that a credit note has returned (BILLING.md decision 16).
//!
//! A credit note can refund usage that the prepayment has paid for. If a correction reverses that usage, its cost does
//! not become spendable. It pays only for usage that a further correction adds to the same cycle.

use crate::base::money::Money;
use crate::billing::body::bill::FIRST_MACHINE;
use crate::billing::draft::Terms;
use crate::contract::balance::BalanceKey;

impl Terms<'_> {
    /// The part of a purchase that this cycle cannot draw because of credit notes. `whole` is the amount that it could
    /// draw without them. `None` on overflow.
    pub(super) fn refunded_of_purchase(
        &self,
        purchase: &BalanceKey,
        balance: &BalanceKey,
        whole: Money,
    ) -> Option<Money> {
        let mut used = self.used_of(balance).checked_add(self.used_later(balance))?;
        if self.input.machine > FIRST_MACHINE {
            used = used.checked_add(self.posted_in_cycle(balance).max(Money::ZERO))?;
        }
        let lost = self.lost(purchase, used)?.checked_sub(self.posted_in_cycle(&purchase.reversed_use()))?;
        let refunded = self.posted_to(&purchase.refunded())?.checked_add(lost.max(Money::ZERO))?;

        // The refund of a later top-up comes off that top-up first, which this cycle could not draw of anyway.
        let later = self.used_later(&purchase.refunded()).checked_add(self.used_later(&purchase.refunded_use()))?;
        let beyond = self.posted_to(purchase)?.checked_sub(whole)?.max(Money::ZERO);
        refunded.checked_sub(later.min(beyond).min(refunded))
    }

    /// The forfeited and the reversed use that all bills of the cycle post if they have `drawn` so much. Without the
    /// forfeit, new draws would pass for the refunded usage that was reversed. `None` on overflow.
    pub(super) fn refunded_use_postings(
        &self,
        purchase: &BalanceKey,
        balance: &BalanceKey,
        drawn: Money,
    ) -> Option<[(BalanceKey, Money); 2]> {
        let (forfeited, reversed, used) = (purchase.forfeited(), purchase.reversed_use(), self.posted_to(balance)?);
        let lost = self.lost(purchase, used)?;
        let increase = drawn.checked_sub(self.posted_in_cycle(balance))?.checked_sub(self.restored(balance)?)?;
        let newly_reversed = match self.input.machine {
            FIRST_MACHINE => Money::ZERO,
            _ if increase < Money::ZERO => self.lost(purchase, used.checked_add(increase)?)?.checked_sub(lost)?,
            _ => -increase.min(self.posted_in_cycle(&reversed)).min(lost),
        };
        let newly_forfeited = match drawn.is_zero() {
            true => Money::ZERO,
            false => lost.checked_add(newly_reversed.min(Money::ZERO))?.checked_sub(self.posted_to(&forfeited)?)?,
        };

        let posting = |key: BalanceKey, new| self.posted_in_cycle(&key).checked_add(new).map(|sum| (key, sum));
        Some([posting(forfeited, newly_forfeited)?, posting(reversed, newly_reversed)?])
    }

    /// The refunded use that no charge accounts for, if bills have `used` so much of the prepayment.
    fn lost(&self, purchase: &BalanceKey, used: Money) -> Option<Money> {
        let reversed = self.posted_to(&purchase.refunded_use())?.checked_sub(used.max(Money::ZERO))?;
        Some(reversed.max(self.posted_to(&purchase.forfeited())?))
    }

    fn posted_in_cycle(&self, balance: &BalanceKey) -> Money {
        self.drawn.get(balance).copied().unwrap_or_default()
    }
}
