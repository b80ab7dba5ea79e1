//! The balances of credits and prepayments, for queries, alerts and automatic top-ups alike.

use std::collections::BTreeMap;

use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::Money;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::contract::{Clause, Mechanism};

use crate::body::bill::{BillBody, drawn};
use crate::input::FoldInput;
use crate::invoicing::cycle::post;

/// All postings as they would be after some bills of an open cycle.
pub struct Wallets(BTreeMap<BalanceKey, Money>);

impl Wallets {
    /// The balances after the `bills` that rating makes of an input.
    pub fn after(input: &FoldInput<'_>, bills: &[BillBody]) -> Wallets {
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
