//! Counts the true-ups on bills up to machine version 3 towards a commitment whose year was still running.
//!
//! Those bills did not post their true-ups as spend. The node therefore reads them when the year is settled, and passes
//! their sum as a balance. The settling bill posts that balance, so it can be verified without the earlier bills.

use std::collections::BTreeMap;

use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::clauses::coverage::Coverage;
use reckoner_terms::contract::{Clause, Contract, Mechanism};

use crate::annual::year_to_date::YEAR_TO_DATE;
use crate::body::bill::{BillBody, Line, Source};
use crate::draft::{Draft, Terms};
use crate::invoicing::cycle::post;

const SUBJECT: &str = "unposted";

/// A contract year that a cycle settles or hands to a renewal.
pub struct SettledYear<'c> {
    contract: &'c Contract,
    commitment: &'c Clause,
    pub begins: CycleId,
    cycle: CycleId,
}

/// The years that a `cycle` ends, if the contract has floors with true-ups. `is_last` if the customer ends with it.
pub fn settled_years<'c>(contract: &'c Contract, cycle: CycleId, is_last: bool) -> Vec<SettledYear<'c>> {
    let settled = |clause: &'c Clause| {
        let Clause { mechanism: Mechanism::Commitment(commitment), until, .. } = clause else { return None };
        let year = commitment.year_of(cycle)?;
        let ends = year.closes || is_last || [*until, contract.until].contains(&Some(cycle.next()));
        let is_renewed = *until == Some(cycle) && contract.renewal_of(&clause.id).is_some();
        let year = SettledYear { contract, commitment: clause, begins: year.begins, cycle };
        (clause.is_in_force(cycle) && ends || is_renewed).then_some(year)
    };
    let has_true_ups = |clause: &Clause| clause.is_floor() && !matches!(clause.mechanism, Mechanism::Commitment(_));
    if contract.clauses.iter().any(has_true_ups) {
        contract.clauses.iter().filter_map(settled).collect()
    } else {
        Vec::new()
    }
}

impl SettledYear<'_> {
    /// Adds the true-ups of a bill from one of the year's earlier cycles to the `balances` of the settling cycle.
    pub fn count(&self, bill: &BillBody, catalogue: &Catalogue, balances: &mut BTreeMap<BalanceKey, Money>) {
        let coverage = Coverage::of(self.commitment);
        let counts = |id: &ClauseId| match self.contract.clauses.iter().find(|floor| floor.id == *id) {
            Some(floor) => coverage.can_meet(&[Coverage::of(floor)], catalogue),
            None => coverage.is_everything(),
        };
        let lines =
            bill.rated_lines().iter().filter(|_| bill.refund.is_none() && !bill.rules().settles_floors_together);
        for line in lines.filter(|line| floor_of(bill, line).is_some_and(counts)) {
            post(balances, &key(&self.commitment.id, self.cycle), line.amount);
        }
    }
}

/// The floor whose true-up a line charges or gives back.
fn floor_of<'l>(bill: &BillBody, line: &'l Line) -> Option<&'l ClauseId> {
    let Source::Clause { clause, text, drawn, .. } = &line.source else { return None };
    let is_charge = bill.item(line)?.sku.as_str() == clause.as_str() && **text != *YEAR_TO_DATE;
    (matches!(line.stage, Stage::Limits | Stage::UsageCommitment) && (is_charge || *drawn)).then_some(clause)
}

fn key(commitment: &ClauseId, cycle: CycleId) -> BalanceKey {
    BalanceKey { period: Some(cycle.period()), ..BalanceKey::memo((SUBJECT, "true_ups"), &[commitment.as_str()]) }
}

/// The true-ups from older bills that the `balances` of a cycle have for a commitment.
pub fn older_true_ups(commitment: &ClauseId, cycle: CycleId, balances: &BTreeMap<BalanceKey, Money>) -> Money {
    balances.get(&key(commitment, cycle)).copied().unwrap_or_default()
}

/// Adds the true-ups that a cycle's `bills` have counted to the `balances` with which these are verified.
pub fn recall_true_ups(bills: &[BillBody], balances: &mut BTreeMap<BalanceKey, Money>) {
    let postings = bills.iter().flat_map(|bill| &bill.balances).filter(|posting| posting.key.is_memo(SUBJECT));
    postings.for_each(|posting| post(balances, &posting.key, posting.change));
}

impl Terms<'_> {
    /// Posts a commitment's true-ups from older bills, and returns them. `None` on overflow.
    pub(super) fn unposted_true_ups(&self, commitment: &ClauseId, draft: &mut Draft<'_>) -> Option<Money> {
        let key = key(commitment, self.cycle);
        draft.draw(&key, Money::ZERO, self.used_of(&key)).map(|()| self.used_of(&key))
    }
}
