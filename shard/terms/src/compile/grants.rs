//! Checks the grants of a contract, and compiles the top-ups of a prepayment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::base::money::Money;
use reckoner_core::base::problem::DocumentPath;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::lifetime::Lifetime;

use super::{AMOUNT_MAX, Compiler};
use crate::changes::grants::DurationDocument;
use crate::changes::invoiced::GrantHistory;
use crate::clauses::prepayment::AutoTopUp;
use crate::document::ClauseDocument::{self, Credit, FixedDiscount, Percent, Prepayment};
use crate::document::clause::PrepaymentDocument;

/// Automatic top-ups in one cycle, by default and at most.
const LIMIT_DEFAULT: u32 = 5;
const LIMIT_MAX: u32 = 31;

impl Compiler<'_> {
    pub(crate) fn check_grants<'c>(&mut self, clauses: impl Iterator<Item = &'c ClauseDocument>) {
        let grants = self.entries.grants;
        if grants.is_empty() {
            return;
        }
        let path = DocumentPath::top().key("grants");
        let clauses: BTreeMap<&str, &ClauseDocument> = clauses.map(|clause| (clause.id(), clause)).collect();
        for (index, id) in grants.clauses.iter().enumerate() {
            if !matches!(clauses.get(id.as_str()), Some(Credit(_) | Percent(_) | FixedDiscount(_) | Prepayment(_))) {
                self.problems.error(
                    &path.key("clauses").index(index),
                    format!("grant {id} is not a credit, percent, fixed_discount or prepayment clause of the contract"),
                    "add the clause to `clauses`, or remove its id from `grants`",
                );
            }
        }

        for (index, DurationDocument { clause, from, months }) in grants.durations.iter().enumerate() {
            if *months == 0 || *months > CycleId::LAST.ordinal() - from.ordinal() {
                let (path, help) = (path.key("durations").index(index).key("months"), "use a number such as 3");
                self.problems.error(&path, format!("grant {clause} cannot last {months} months"), help);
            }
        }

        let mut seen = BTreeSet::new();
        for (index, own) in grants.top_ups.iter().enumerate() {
            let (id, path) = (&own.id, path.key("top_ups").index(index));
            if !seen.insert(id) {
                self.problems.error(&path.key("id"), format!("top-up {id} is listed twice"), "remove the duplicate");
            }
            if !matches!(clauses.get(own.prepayment.as_str()), Some(Prepayment(_))) {
                return self.problems.error(
                    &path.key("prepayment"),
                    format!("prepayment {} has top-up {id}, but is missing from the contract", own.prepayment),
                    "keep the prepayment clause, and set its `effective` and `until` if it should end",
                );
            }
        }
    }

    pub(crate) fn grant_history(&mut self) -> GrantHistory {
        let path = |position| DocumentPath::top().key("grants").key("invoiced").index(position);
        GrantHistory::compile(self.entries.grants, |position, field, text| self.amount(text, field, &path(position)))
    }

    /// The amount of a prepayment together with its top-ups.
    pub(crate) fn prepaid_amount(&mut self, clause: &PrepaymentDocument, path: &DocumentPath) -> Money {
        let amount = self.amount(&clause.amount, "amount", path);
        self.with_top_ups(&clause.id, amount)
    }

    pub(crate) fn with_top_ups(&mut self, id: &str, mut sum: Money) -> Money {
        let top_ups = self.entries.grants.top_ups.iter().enumerate();
        for (index, top_up) in top_ups.filter(|(_, top_up)| top_up.prepayment == id) {
            let path = DocumentPath::top().key("grants").key("top_ups").index(index);
            sum = Money(sum.0 + self.amount(&top_up.amount, "amount", &path).0);
            if sum > AMOUNT_MAX {
                let message = format!("prepayment {id} and its top-ups add up to more than {AMOUNT_MAX}");
                self.problems.error(&path, message, "use a smaller amount, or another prepayment");
                break;
            }
        }
        sum
    }

    pub(crate) fn auto_top_up(&mut self, clause: &PrepaymentDocument, path: &DocumentPath) -> Option<Box<AutoTopUp>> {
        let (rule, path) = (clause.auto_top_up.as_ref()?, path.key("auto_top_up"));
        if !clause.purchase {
            let message = format!("prepayment {} would be topped up without a bill", clause.id);
            self.problems.error(&path, message, "add `purchase: true`, or remove `auto_top_up`");
        }
        let [below, amount] = [("below", &rule.below), ("amount", &rule.amount)].map(|(field, text)| {
            let value = self.amount(text, field, &path);
            if value.is_zero() && !self.problems.has_errors() {
                let message = format!("`{field}` of an automatic top-up is zero");
                self.problems.error(&path.key(field), message, "use an amount above zero");
            }
            value
        });
        let limit = rule.limit.unwrap_or(LIMIT_DEFAULT);
        if !(1..=LIMIT_MAX).contains(&limit) {
            let message = format!("a `limit` of {limit} automatic top-ups in a cycle is out of range");
            self.problems.error(&path.key("limit"), message, format!("use a number from 1 to {LIMIT_MAX}"));
        }
        if let Some(Err(why)) = rule.expires_after.as_deref().map(str::parse::<Lifetime>) {
            self.problems.error(&path.key("expires_after"), why, Lifetime::HELP);
        }
        let (after_payment, expires_after) = (rule.after_payment, rule.expires_after.clone());
        Some(Box::new(AutoTopUp { below, amount, limit, after_payment, expires_after }))
    }

    /// The wallet of a lot. Its balances are deleted after its expiry, so only a top-up can make one.
    pub(crate) fn wallet(&mut self, clause: &PrepaymentDocument, path: &DocumentPath) -> Option<Arc<str>> {
        let wallet = clause.wallet.as_deref()?;
        let is_granted = || self.entries.grants.top_ups.iter().any(|top_up| top_up.prepayment == clause.id);
        if !self.work.trusts() && (!clause.purchase || clause.auto_top_up.is_some() || !is_granted()) {
            let message = format!("prepayment {} sets `wallet`, but is not the lot of a top-up", clause.id);
            self.problems.error(&path.key("wallet"), message, "remove `wallet`, or add the amount with a top-up");
        }
        Some(wallet.into())
    }
}
