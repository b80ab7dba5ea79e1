//! What a correction is told of the cycles after its own: what they drew of each balance, and how large the balance was
//! by then, for they use a top-up before what the corrected cycle had left (docs/pricing/rules/corrections.md).

use std::collections::BTreeMap;

use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_rating::invoicing::cycle::{Cycles, post};
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::contract::Contract;

use crate::machine::state::RootRow;

impl RootRow {
    /// `cycles`: the hierarchy's own, or as they were at an earlier bill.
    pub(in crate::machine) fn drawn_later(&self, cycles: &Cycles, cycle: CycleId) -> BTreeMap<BalanceKey, Money> {
        let mut drawn = cycles.drawn_later(cycle);
        let mut contracts = BTreeMap::new();
        for later in (cycle.ordinal() + 1..=cycles.open.ordinal() + 1).filter_map(CycleId::from_ordinal) {
            let version = self.contract_at(later).map(|own| own.version);

            // A top-up stands in only for what was drawn after it.
            for (balance, sum) in drawn_in(cycles, later) {
                let read = || self.contract_at(later)?.compile().ok();
                let contract = contracts.entry(version).or_insert_with(read).as_ref().filter(|_| sum > Money::ZERO);
                let amount = contract.and_then(|contract| amount_of(contract, &balance));
                let key = balance.later_amount();
                let most = drawn.get(&key).and_then(|so_far| so_far.checked_add(sum));
                drawn.extend(amount.into_iter().chain(most).min().map(|amount| (key, amount)));
            }
        }

        // What the cycle gave back may have gone to a balance whose clause only an earlier version has.
        for (balance, _) in drawn_in(cycles, cycle).into_iter().filter(|(_, sum)| *sum < Money::ZERO) {
            let mut versions = self.contracts.iter().rev().filter(|version| version.effective <= cycle);
            if let Some(amount) = versions.find_map(|version| amount_of(&version.compile().ok()?, &balance)) {
                let most = drawn.entry(balance.later_amount()).or_default();
                *most = amount.max(*most);
            }
        }
        drawn
    }
}

/// What all bills of a cycle drew of credits, discounts and prepayments.
fn drawn_in(cycles: &Cycles, cycle: CycleId) -> BTreeMap<BalanceKey, Money> {
    let of_close = cycles.find(cycle).into_iter().flat_map(|cut| &cut.postings);
    let mut sums = BTreeMap::new();
    for own in of_close.chain(cycles.off_cycle_of(cycle).flat_map(|run| &run.postings)) {
        if matches!(own.balance.kind, BalanceKind::Credit | BalanceKind::Discount | BalanceKind::Prepayment) {
            post(&mut sums, &own.balance, own.amount);
        }
    }
    sums
}

fn amount_of(contract: &Contract, balance: &BalanceKey) -> Option<Money> {
    contract.clauses.iter().find_map(|clause| clause.amount_of(balance))
}
