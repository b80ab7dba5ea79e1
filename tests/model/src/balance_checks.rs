//! What must hold after every bill, whatever it says: worked out from the lines and balances of all bills so far, from
//! the contract's amounts and from what the shard remembers. The reference model's bills have no part in it.

use std::collections::BTreeMap;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::pricing::order::Stage;
use reckoner_rating::body::bill::{BillBody, Line, Source};
use reckoner_rating::clauses::stage_amount::USED_SINCE;
use reckoner_rating::invoicing::cycle::{Cycles, Posting};
use reckoner_rating::invoicing::kind::Kind;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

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

        // A bill begins with what the cycles before its own left.
        let before = issued.clone().filter(|((_, own), _)| *own < cycle).flat_map(|(_, bodies)| bodies);
        let before = posted(before.chain(refunds().filter(|body| body.cycle < cycle_id(cycle))));
        for own in bodies.iter().flat_map(|body| &body.balances) {
            let known = before.get(&own.key).copied().unwrap_or_default();
            assert_eq!(own.before, known, "{} when {name} of {root} began", own.key);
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

            // What a payer was charged to refill the balance was put in, too.
            let lines = issued.clone().flat_map(|(_, bodies)| bodies).flat_map(|body| &body.lines);
            let is_refill = |line: &&Line| {
                matches!(&line.source, Source::Clause { clause, text, .. }
                    if clause.as_str() == &*key.of && text.as_ref() == USED_SINCE)
            };
            let least = -money(lines.filter(is_refill).map(|line| line.amount.0).sum());

            // Until the corrections that follow are made, a later month may have given back more than this one drew.
            let is_pending = cycles.late.values().any(|late| late.due);
            // Late usage may also have taken what a later shortfall had drawn.
            let of_shortfalls =
                |memo: &BalanceKey| *memo.of == format!("*/prepaid/shortfalls/{}", key.of) && is_pending;
            let most = most + money(all.iter().filter(|(memo, _)| of_shortfalls(memo)).map(|(_, paid)| paid.0).sum());
            let is_there = (now >= least || is_pending) && now <= most;
            assert!(is_there, "{} of {} is drawn of {key} by {root} for {name}", text(&now), text(&most));
        }
    }

    /// Every month billed once more comes to what its bills came to, so that nothing was lost between them and a year
    /// is the sum of its months. A correction leaves all other cycles as they were billed. So those are left out that
    /// came after one that was corrected, and those that could draw what a later one has given back since.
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
            let can_be_drawn = |own: &Posting| DRAWN.iter().any(|(kind, _)| *kind == own.balance.kind);
            let mut closed = cycles.cut.iter().filter(|cut| cut.cycle > cycle_id(cycle)).flat_map(|cut| &cut.postings);
            closed.any(|own| can_be_drawn(own) && is_below_zero(own))
                || later.any(|own_run| Some(own_run.run.index) > since && own_run.postings.iter().any(is_below_zero))
        };

        // All other closed cycles must match the model, unless they have late usage.
        let (mut again, mut newest) = (0, None);
        for cycle in known.first..known.open {
            let own = latest(cycle);
            if own > newest && !gave_back(cycle, own) && !cycles.late.contains_key(&cycle_id(cycle)) {
                self.compare_cycle(root, cycle, &known.whole_bills(cycle));
                again += 1;
            }
            newest = newest.max(own);
        }
        if again > 1 {
            self.meet("a month billed once more");
        }
    }
}
