//! The balances of credits and prepayments, for queries, alerts and automatic top-ups alike.

use std::collections::BTreeMap;

use crate::base::money::Money;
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

    /// The amount that is left of a clause, if it is a credit or a prepayment.
    pub fn left(&self, clause: &Clause) -> Option<Money> {
        use BalanceKind::{Credit, Forfeited, Prepayment, Refunded, RefundedUse};
        let total = |kind| self.0.get(&BalanceKey::new(kind, clause.id.as_str())).map_or(0, |amount| amount.0);
        let left = match &clause.mechanism {
            Mechanism::Credit(credit) => credit.amount.0 - total(Credit),
            Mechanism::Prepayment(prepayment) => {
                prepayment.amount.0 - total(Refunded) - (total(Prepayment) + total(Forfeited)).max(total(RefundedUse))
            }
            _ => return None,
        };
        Some(Money(left.max(0)))
    }
}
