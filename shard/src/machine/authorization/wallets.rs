//! The balances of credits and prepayments, for queries, alerts and automatic top-ups alike.

use std::collections::BTreeMap;

use super::rater::Rater;
use crate::base::id::ClauseId;
use crate::base::money::Money;
use crate::base::time::Timestamp;
use crate::billing::body::bill::{BillBody, drawn};
use crate::billing::input::FoldInput;
use crate::billing::invoicing::cycle::post;
use crate::contract::balance::{BalanceKey, BalanceKind};
use crate::contract::terms::{Clause, Mechanism};

/// All postings as they would be after some bills of an open cycle.
pub struct Wallets(BTreeMap<BalanceKey, Money>);

impl Wallets {
    /// The balances after the `bills` that rating makes of an input.
    pub(super) fn after(input: &FoldInput<'_>, bills: &[BillBody]) -> Wallets {
        let is_credit_note =
            |(key, _): &(&BalanceKey, _)| matches!(key.kind, BalanceKind::Refunded | BalanceKind::RefundedUse);
        let of_credit_notes = input.drawn.iter().chain(&input.drawn_later).filter(is_credit_note);
        let mut postings = drawn(bills, |_| true);
        input.balances.iter().chain(of_credit_notes).for_each(|(key, amount)| post(&mut postings, key, *amount));
        Wallets(postings)
    }

    /// The balances after some issued documents, which must start with the customer's first.
    pub fn of_documents(documents: &[BillBody]) -> Wallets {
        Wallets(drawn(documents, |_| true))
    }

    /// The balances after all `postings` of a customer.
    pub fn of_postings(postings: BTreeMap<BalanceKey, Money>) -> Wallets {
        Wallets(postings)
    }

    /// The unspent amount of a credit or a prepayment, whether or not it has expired.
    pub fn left(&self, clause: &Clause) -> Option<Money> {
        let (amount, used) = match &clause.mechanism {
            Mechanism::Credit(credit) => (credit.amount, self.total(BalanceKind::Credit, &clause.id)),
            Mechanism::Prepayment(prepayment) => (prepayment.amount, self.spent_or_refunded(&clause.id)),
            _ => return None,
        };
        Some(Money((amount.0 - used).max(0)))
    }

    /// The same for the invoiced amount of a prepayment.
    pub fn unspent(&self, prepayment: &ClauseId) -> Money {
        Money((self.total(BalanceKind::Purchase, prepayment) - self.spent_or_refunded(prepayment)).max(0))
    }

    fn spent_or_refunded(&self, prepayment: &ClauseId) -> i128 {
        use BalanceKind::{Forfeited, Prepayment, Refunded, RefundedUse};
        let total = |kind| self.total(kind, prepayment);
        total(Refunded) + (total(Prepayment) + total(Forfeited)).max(total(RefundedUse))
    }

    fn total(&self, kind: BalanceKind, clause: &ClauseId) -> i128 {
        self.0.get(&BalanceKey::new(kind, clause.as_str())).map_or(0, |amount| amount.0)
    }
}

/// A credit, or a prepayment with its lots.
#[derive(Debug)]
pub struct WalletBalance<'a> {
    pub id: &'a str,
    pub is_credit: bool,
    /// By expiry. Those that have expired in this cycle have nothing left.
    pub lots: Vec<LotBalance<'a>>,
}

/// One clause of a wallet.
#[derive(Debug)]
pub struct LotBalance<'a> {
    pub id: &'a str,
    /// The first local day on which it pays for nothing.
    pub expires: Option<Timestamp>,
    pub granted: Money,
    /// The amount that can be spent now.
    pub left: Money,
    pub left_at_close: Money,
}

impl WalletBalance<'_> {
    pub fn sum(&self, amount: impl Fn(&LotBalance<'_>) -> Money) -> Money {
        Money(self.lots.iter().map(|lot| amount(lot).0).sum())
    }
}

impl<'a> Rater<'a> {
    /// The wallets of the cycle, given the `unspent` amounts of each of [`Rater::funds`] now and at the close.
    pub fn wallets(&self, unspent: impl IntoIterator<Item = [Money; 2]>) -> Vec<WalletBalance<'a>> {
        let (calendar, period) = (&self.input.hierarchy.calendar, self.input.period());
        let now = calendar.local(self.now).clamp(period.from, Timestamp(period.until.0 - 1));
        let (mut wallets, mut positions) = (Vec::new(), BTreeMap::new());
        for ((clause, granted), [left, left_at_close]) in self.funds().zip(unspent) {
            let (id, is_credit) = (clause.wallet(), matches!(clause.mechanism, Mechanism::Credit(_)));
            let position = *positions.entry((id, is_credit)).or_insert_with(|| {
                wallets.push(WalletBalance { id, is_credit, lots: Vec::new() });
                wallets.len() - 1
            });
            let expires = clause.end(calendar);
            wallets[position].lots.push(LotBalance {
                id: clause.id.as_str(),
                expires,
                granted,
                left: if clause.days.iter().all(|days| days.contains(now)) { left } else { Money::ZERO },
                left_at_close: if expires.is_none_or(|end| end >= period.until) { left_at_close } else { Money::ZERO },
            });
        }
        wallets.iter_mut().for_each(|wallet| wallet.lots.sort_by_key(|lot| (lot.expires.is_none(), lot.expires)));
        wallets
    }

    /// The same from the postings now and at the close.
    pub fn wallets_of(&self, postings: [&Wallets; 2]) -> Vec<WalletBalance<'a>> {
        self.wallets(self.funds().map(|(clause, _)| postings.map(|wallets| wallets.left(clause).unwrap_or_default())))
    }
}
