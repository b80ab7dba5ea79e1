//! What must hold after every bill, whatever it says: worked out from the lines and balances of all bills so far, from
//! the contract's amounts and from what the shard remembers. The reference model's bills have no part in it.

use std::collections::BTreeMap;

use reckoner_shard::base::id::AccountId;
use reckoner_shard::base::money::Money;
use reckoner_shard::billing::bill::{BillBody, Source};
use reckoner_shard::billing::cycle::{Cycles, Posting};
use reckoner_shard::billing::kind::Kind;
use reckoner_shard::billing::stage_amount::USED_SINCE;
use reckoner_shard::billing::surplus::NEVER_PAID;
use reckoner_shard::contract::balance::{BalanceKey, BalanceKind};
use reckoner_shard::pricing::order::Stage;

use crate::differential::{DifferentialTest, cycle_id};
use crate::model::calendar::{Cycle, cycle_name};
use crate::model::exact::{exact, text, whole};
use crate::model::series::{list, number};

/// What can be used up, and the mechanism whose amount it is.
const DRAWN: [(BalanceKind, &str); 3] = [
    (BalanceKind::Credit, "credit"),
    (BalanceKind::Discount, "fixed_discount"),
    (BalanceKind::Prepayment, "prepayment"),
];

/// What some bills add to each balance.
fn posted<'a>(bodies: impl IntoIterator<Item = &'a BillBody>) -> BTreeMap<BalanceKey, Money> {
    let mut posted: BTreeMap<BalanceKey, Money> = BTreeMap::new();
    for own in bodies.into_iter().flat_map(|body| &body.balances) {
        posted.entry(own.key.clone()).or_default().0 += own.change.0;
    }
    posted
}

/// A fold finds the same whether the cycles before its own are stored or not.
fn check_storing(whole: &Cycles) {
    let terms = |cycles: &Cycles, cycle| -> Vec<_> {
        let terms = cycles.billed_terms(cycle).into_iter();
        terms.map(|own| (own.first, own.inputs.clone(), own.brought)).collect()
    };
    let mut stored = whole.clone();
    while !stored.cut.is_empty() {
        stored.store_oldest(|_| [0; 32]);
        let cycle = stored.oldest_in_memory();
        assert_eq!(stored.balances_before(cycle), whole.balances_before(cycle), "before {cycle}");
        assert_eq!(stored.drawn_later(cycle), whole.drawn_later(cycle), "after {cycle}");
        assert_eq!(terms(&stored, cycle), terms(whole, cycle), "around {cycle}");
    }
}

impl DifferentialTest {
    /// Balances say what bills did, and no more is drawn than there was. `bodies`: the latest bills, of a cycle.
    pub(crate) fn check_balances(&mut self, root: &str, cycle: Cycle, bodies: &[BillBody]) {
        let (id, name) = (AccountId::new(root).expect("a root"), cycle_name(cycle));
        let cycles = self.machine.state.view().cycles(&id).expect("a known root");
        let issued = self.issued.iter().filter(|((own, _), _)| own == root);
        let refunds = || self.refunds.values().filter(|body| body.root.as_str() == root);
        let all = posted(issued.clone().flat_map(|(_, bodies)| bodies).chain(refunds()));

        // The shard remembers all that was posted, as long as a cycle can look at it.
        let mut lasting = all.clone();
        lasting.retain(|key, amount| !amount.is_zero() && !key.is_over(cycles.open));
        assert_eq!(cycles.balances, lasting, "balances of {root} after a bill of {name}");

        // A bill begins with what the cycles before its own left; with a ladder of a year where the latest bill left
        // it.
        let before = issued.filter(|((_, own), _)| *own < cycle).flat_map(|(_, bodies)| bodies);
        let before = posted(before.chain(refunds().filter(|body| body.cycle < cycle_id(cycle))));
        let mut heights = all.clone();
        posted(bodies).iter().for_each(|(key, change)| heights.entry(key.clone()).or_default().0 -= change.0);
        for own in bodies.iter().flat_map(|body| &body.balances) {
            let height = heights.entry(own.key.clone()).or_default();
            let known = if own.key.is_ladder() { *height } else { before.get(&own.key).copied().unwrap_or_default() };
            assert_eq!(own.before, known, "{} when {name} of {root} began", own.key);
            height.0 += own.change.0;
        }

        // What lines take of a balance is what is posted to it.
        let (changes, mut drawn) = (posted(bodies), BTreeMap::new());
        for line in bodies.iter().flat_map(|body| &body.lines) {
            // What is missing in a balance is charged, and put back into it.
            let Source::Clause { clause, drawn: is_drawn, text, .. } = &line.source else { continue };
            if *is_drawn || text.as_ref() == USED_SINCE {
                let kind = match line.stage {
                    Stage::CreditsBefore | Stage::CreditsAfter => BalanceKind::Credit,
                    Stage::Prepayment => BalanceKind::Prepayment,
                    _ => BalanceKind::Discount,
                };
                *drawn.entry((kind, clause.to_string())).or_insert(0) -= line.amount.0;
            }
        }
        let can_be_drawn = |key: &BalanceKey| DRAWN.iter().find(|(kind, _)| *kind == key.kind);
        for (key, change) in changes.iter().filter(|(key, _)| can_be_drawn(key).is_some()) {
            *drawn.entry((key.kind, key.of.to_string())).or_default() -= change.0;
        }
        drawn.retain(|_, difference| *difference != 0);
        assert!(drawn.is_empty(), "lines and balances of {root} for {name} differ by {drawn:?}");

        // What was put in is what was drawn and what is left, which is never below zero. A contract may take back of an
        // amount what was drawn already: then nothing more is.
        // What a version without the clause still gives back or takes was put in by the last that had it.
        let versions = self.ledger.roots[root].contracts.iter().rev().filter(|(from, _)| *from <= cycle);
        let clauses: Vec<_> = versions.flat_map(|(_, contract)| list(contract, "clauses")).collect();
        for (key, change) in &changes {
            let Some((_, mechanism)) = can_be_drawn(key) else { continue };
            let mut own = clauses.iter().filter(|own| own["id"] == *key.of && own["mechanism"] == *mechanism);
            let put_in = own.next().map_or_else(|| whole(0), |clause| number(&clause["amount"], "0"));
            let money = |amount: i128| exact(&Money(amount).to_string());
            let (now, earlier) = (money(all[key].0), money(all[key].0 - change.0));

            // Later cycles may have drawn of a top-up.
            let later = self.ledger.roots[root]
                .contracts
                .iter()
                .filter(|(from, _)| *from > cycle && cycle_id(cycle) < cycles.open);
            let later = later.flat_map(|(_, contract)| list(contract, "clauses"));
            let later = later.filter(|own| own["id"] == *key.of && own["mechanism"] == *mechanism);
            let most = later.map(|own| number(&own["amount"], "0")).fold(put_in.max(earlier), Ord::max);
            let is_there = now >= whole(0) && now <= most;
            assert!(is_there, "{} of {} is drawn of {key} by {root} for {name}", text(&now), text(&most));
        }
    }

    /// Every month billed once more comes to what its bills came to, so that nothing was lost between them and a year
    /// is the sum of its months. A correction leaves all other cycles as they were billed. So those are left out that
    /// came after one that was corrected, those that could draw what a later one has given back since, and those that
    /// took back what later ones were charged: these are more by now.
    pub fn check_again(&mut self, root: &str) {
        let id = AccountId::new(root).expect("a root");
        let cycles = self.machine.state.view().cycles(&id).expect("a known root");
        check_storing(&cycles);

        // The log index of a cycle's latest run tells which corrections came after it.
        let known = &self.ledger.roots[root];
        let latest = |cycle: Cycle| {
            let off_cycle = cycles.off_cycle.iter().map(|own_run| &own_run.run);
            let off_cycle = off_cycle.filter(|run| run.cycle == cycle_id(cycle) && run.kind() != Kind::Refund);
            let cut = cycles.find(cycle_id(cycle)).map(|cut| cut.index);
            off_cycle.map(|run| run.index).chain(cut).max()
        };

        // Postings between a cycle and later ones change what a second billing would find.
        let gave_back = |cycle: Cycle, since: Option<u64>| {
            let mut later = cycles.off_cycle.iter().filter(|own_run| own_run.run.cycle > cycle_id(cycle));
            let is_below_zero = |own: &Posting| own.amount < Money::ZERO;
            let can_be_drawn =
                |own: &Posting| matches!(own.balance.kind, BalanceKind::Credit | BalanceKind::Prepayment);
            let mut closed = cycles.cut.iter().filter(|cut| cut.cycle > cycle_id(cycle)).flat_map(|cut| &cut.postings);
            closed.any(|own| can_be_drawn(own) && is_below_zero(own))
                || later.any(|own_run| Some(own_run.run.index) > since && own_run.postings.iter().any(is_below_zero))
        };
        let took_of_later = |cycle: Cycle| {
            let is_later = |own: &Posting| {
                let of = own.balance.period.filter(|_| own.balance.kind == BalanceKind::PoolBilled);
                of.is_some_and(|period| period.from > cycle_id(cycle).start())
            };
            let mut off_cycle = cycles.off_cycle_of(cycle_id(cycle)).flat_map(|own_run| &own_run.postings);
            off_cycle.any(is_later)
        };

        // A share of a payment is rounded anew once a later cycle has taken its own share of the same.
        let taken_by = |cycle: Cycle| {
            let off_cycle = cycles.off_cycle_of(cycle_id(cycle)).flat_map(|own_run| &own_run.postings);
            let all = cycles.find(cycle_id(cycle)).into_iter().flat_map(|cut| &cut.postings).chain(off_cycle);
            all.filter(|own| own.balance.kind == BalanceKind::PoolBilled && own.amount < Money::ZERO)
        };
        let shares_with_later = |cycle: Cycle| {
            let mut later = (cycle + 1..known.open).flat_map(taken_by);
            later.any(|later| taken_by(cycle).any(|own| own.balance == later.balance))
        };

        // All other closed cycles must match the model, unless they have late usage.
        let paid_out = |cycle: Cycle| {
            let mut lines =
                self.issued.get(&(root.to_owned(), cycle)).into_iter().flatten().flat_map(|body| &body.lines);
            lines.any(|line| matches!(&line.source, Source::Clause { text, .. } if text.as_ref() == NEVER_PAID))
        };
        let (mut again, mut newest) = (0, None);
        for cycle in known.first..known.open {
            let own = latest(cycle);
            if own > newest
                && !gave_back(cycle, own)
                && !took_of_later(cycle)
                && !shares_with_later(cycle)
                && !paid_out(cycle)
                && !cycles.late.contains_key(&cycle_id(cycle))
            {
                // What a month had to take off its own lines it would now take back from later ones.
                let bills = known.whole_bills(cycle);
                let is_later = |key: BalanceKey| key.period.is_some_and(|own| own.from > cycle_id(cycle).start());
                let mut billed = bills.postings.keys().filter(|name| name.starts_with("pool_billed/"));
                if !billed.any(|name| name.parse().is_ok_and(is_later)) {
                    self.compare_cycle(root, cycle, &bills);
                    again += 1;
                }
            }
            newest = newest.max(own);
        }
        if again > 1 {
            self.meet("a month billed once more");
        }
    }
}
