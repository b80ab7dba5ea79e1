//! Adds up the amounts that a customer's clauses and reservations have saved it (docs/bills/changes.md).

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::pricing::order::Stage;
use reckoner_rating::body::bill::{BillBody, Line, LineKind, Source};
use reckoner_rating::reservations::memos::CycleMemo;
use reckoner_terms::changes::invoiced::plan_subscription;

use super::variance::{converted, rounded};

/// The source of a saving, in the order of the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SavingKind {
    Reservation,
    Discount,
    Credit,
}

impl SavingKind {
    pub fn name(self) -> &'static str {
        match self {
            SavingKind::Reservation => "reservation",
            SavingKind::Discount => "discount",
            SavingKind::Credit => "credit",
        }
    }
}

/// The exact savings of some cycles, by currency, kind and the id of the clause or subscription.
#[derive(Debug, Default)]
pub struct Savings(BTreeMap<(Currency, SavingKind, String), i128>);

impl Savings {
    /// Adds the bills of one cycle that are in force.
    pub fn add_cycle(&mut self, bills: &[BillBody]) {
        let bills = bills.iter().filter(|bill| bill.refund.is_none());
        let mut reservations = BTreeSet::new();
        for bill in bills.clone() {
            for (id, memo) in CycleMemo::of(bill) {
                *self.0.entry((bill.currency, SavingKind::Reservation, id.clone())).or_default() -= memo.cost.0;
                reservations.insert(id);
            }
        }

        // A reservation's cost is net of discounts, so those on its fees must not count again.
        let reserved_fees = bills.clone().flat_map(|bill| &bill.lines).filter_map(|line| match &line.source {
            Source::Fee { fee, subscription, .. } => {
                reservations.contains(plan_subscription(subscription.as_str())).then_some(fee)
            }
            _ => None,
        });
        let reserved_fees = BTreeSet::from_iter(reserved_fees);
        for (bill, line) in bills.flat_map(|bill| bill.rated_lines().iter().map(move |line| (bill, line))) {
            let (Source::Clause { clause, .. }, Some(kind)) = (&line.source, kind_of(line)) else { continue };
            let is_reserved = bill.item(line).is_some_and(|item| reserved_fees.contains(&item.sku));
            let key = (bill.currency, kind, clause.to_string());
            if kind != SavingKind::Discount || !is_reserved {
                *self.0.entry(key).or_default() -= converted(bill, line.amount.0);
            }
        }
    }

    /// Each saving that is not zero at the minor unit of its currency.
    pub fn rows(&self) -> impl Iterator<Item = (Currency, SavingKind, &str, Money)> {
        let rows = self.0.iter().map(|((currency, kind, id), sum)| (*currency, *kind, &**id, rounded(*sum, *currency)));
        rows.filter(|(.., amount)| !amount.is_zero())
    }
}

/// A prepayment and a carried true-up return the customer's own money, so they save nothing.
fn kind_of(line: &Line) -> Option<SavingKind> {
    match (line.kind(), line.stage) {
        (LineKind::Covered, _) => Some(SavingKind::Reservation),
        (LineKind::Surcharge, Stage::UsageCommitment) | (LineKind::Credit, Stage::Limits) => None,
        (LineKind::Discount | LineKind::Surcharge, _) => Some(SavingKind::Discount),
        (LineKind::Credit, _) => Some(SavingKind::Credit),
        _ => None,
    }
}
