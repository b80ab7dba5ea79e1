//! What a correction is told of the cycles after its own: what they drew of each balance, and how large the balance was
//! by then, for they use a top-up before what the corrected cycle had left (BILLING.md decision 11).

use std::collections::BTreeMap;

use super::state::RootRow;
use crate::base::money::Money;
use crate::base::time::CycleId;
use crate::billing::cycle::{Cycles, post};
use crate::contract::balance::{BalanceKey, BalanceKind};
use crate::contract::terms::{Contract, Mechanism};

impl RootRow {
    /// `cycles`: the hierarchy's own, or as they were at an earlier bill.
    pub(super) fn drawn_later(&self, cycles: &Cycles, cycle: CycleId) -> BTreeMap<BalanceKey, Money> {
        use BalanceKind::{Credit, Discount, Prepayment};
        let mut drawn = cycles.drawn_later(cycle);
        let mut contracts = BTreeMap::new();
        for later in (cycle.ordinal() + 1..=cycles.open.ordinal() + 1).filter_map(CycleId::from_ordinal) {
            let version = self.contract_at(later).map(|own| own.version);
            let of_close = cycles.find(later).into_iter().flat_map(|cut| &cut.postings);
            let mut sums = BTreeMap::new();
            for own in of_close.chain(cycles.off_cycle_of(later).flat_map(|run| &run.postings)) {
                if matches!(own.balance.kind, Credit | Discount | Prepayment) {
                    post(&mut sums, &own.balance, own.amount);
                }
            }

            // A top-up stands in only for what was drawn after it.
            for (balance, sum) in sums {
                let read = || self.contract_at(later)?.compile().ok();
                let contract = contracts.entry(version).or_insert_with(read).as_ref().filter(|_| sum > Money::ZERO);
                let amount = contract.and_then(|contract| amount_of(contract, &balance));
                let key = balance.later_amount();
                let most = drawn.get(&key).and_then(|so_far| so_far.checked_add(sum));
                drawn.extend(amount.into_iter().chain(most).min().map(|amount| (key, amount)));
            }
        }
        drawn
    }
}

fn amount_of(contract: &Contract, balance: &BalanceKey) -> Option<Money> {
    let clause = contract.clauses.iter().find(|clause| *clause.id.as_str() == *balance.of)?;
    match (&clause.mechanism, balance.kind) {
        (Mechanism::Credit(own), BalanceKind::Credit) => Some(own.amount),
        (Mechanism::FixedDiscount(own), BalanceKind::Discount) => Some(own.amount),
        (Mechanism::Prepayment(own), BalanceKind::Prepayment) => Some(own.amount),
        _ => None,
    }
}
