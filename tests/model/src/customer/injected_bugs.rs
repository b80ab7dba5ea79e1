//! Bugs that live between bills, put in on purpose to see that customers find them: each remembers or looks up
//! something wrong when a cycle is billed. Bugs of a single bill are in `fold/injected*.rs`.

use std::fmt;
use std::sync::Arc;

use reckoner_bills::machine::Store;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::calendar::UTC;
use reckoner_core::base::money::checked_sum;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::fee::Schedule;
use reckoner_rating::body::bill::Source;
use reckoner_rating::invoicing::cycle::{Cycles, Posting, post};
use reckoner_rating::invoicing::kind::Kind;
use reckoner_shard::machine::invoicing::billing_runs::UsageSelection;
use reckoner_shard::machine::invoicing::fold_source::FoldCounter;
use reckoner_shard::machine::state::{Blobs, governing};
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::contract::Contract;
use reckoner_terms::subscriptions::subscription::SubscribedItem;

use super::life::live;
use crate::assertions::fails_an_assertion;
use crate::billing_run::{BillingRun, InjectedBug};

/// Customers within which every bug must be found.
pub const CUSTOMERS_MAX: u64 = 200;

/// Every bug that can be put in.
pub const BUGS: &[InjectedBug] = &[
    InjectedBug {
        name: "a month's first posting is lost",
        change: |run, _| {
            let lost = last_month(run).into_iter().take(1);
            lost.for_each(|own| post(&mut run.source.balances, &own.balance, -own.amount));
        },
    },
    InjectedBug {
        name: "a month is posted twice",
        change: |run, _| {
            let twice = last_month(run);
            twice.iter().for_each(|own| post(&mut run.source.balances, &own.balance, own.amount));
        },
    },
    InjectedBug {
        name: "balances are read with the cycle's own postings",
        change: |run, _| run.source.balances = cycles(run).balances.clone(),
    },
    InjectedBug { name: "postings of corrections are forgotten", change: |run, _| forget_postings(run, false) },
    InjectedBug { name: "postings of interim bills are forgotten", change: |run, _| forget_postings(run, true) },
    InjectedBug { name: "a correction draws what later months drew", change: |run, _| run.source.drawn_later.clear() },
    InjectedBug {
        name: "what comes back stays counted by its year",
        change: |run, _| run.source.balances.retain(|key, _| key.kind != BalanceKind::Tally),
    },
    InjectedBug {
        name: "what a commitment retired is forgotten",
        change: |run, _| run.source.balances.retain(|key, _| key.kind != BalanceKind::Retired),
    },
    InjectedBug {
        name: "a shortfall is charged again by a later contract version",
        change: |run, _| {
            let charged = cycles(run).posted().into_iter().filter(|(key, _)| key.kind == BalanceKind::Shortfall);
            for (key, amount) in charged {
                let mut retired = run.source.balances.iter_mut().filter(|(own, _)| own.kind == BalanceKind::Retired);
                if let Some((_, retired)) = retired.find(|(own, _)| own.of == key.of && own.period != key.period) {
                    retired.0 -= amount.0;
                }
            }
        },
    },
    InjectedBug {
        name: "ladders of contract years begin anew each month",
        change: |run, _| run.source.balances.retain(|key, _| !is_climbed(key)),
    },
    InjectedBug {
        name: "late usage climbs a price's ladder behind later months",
        change: |run, _| {
            let later = run.source.drawn_later.iter().filter(|(key, _)| key.kind == BalanceKind::PoolUnits);
            later.for_each(|(key, amount)| post(&mut run.source.balances, key, *amount));
        },
    },
    InjectedBug {
        name: "earlier months of a year count at this month's price list",
        change: |run, _| run.source.year_terms.clear(),
    },
    InjectedBug {
        name: "late usage climbs a clause's ladder behind later months",
        change: |run, _| {
            let later = run
                .source
                .drawn_later
                .iter()
                .filter(|(key, _)| matches!(key.kind, BalanceKind::Units | BalanceKind::Spend));
            later.for_each(|(key, amount)| post(&mut run.source.balances, key, *amount));
        },
    },
    InjectedBug {
        name: "each month has the year's free units once more",
        change: |run, _| run.source.balances.retain(|key, _| key.kind != BalanceKind::PoolFree),
    },
    InjectedBug {
        name: "a year's minimum and maximum forget what earlier months were charged",
        change: |run, _| run.source.balances.retain(|key, _| key.kind != BalanceKind::PoolHeld),
    },
    InjectedBug {
        name: "ladders of prices begin anew with a contract version",
        change: |run, _| change_contract(run, |contract| contract.starts = Some(contract.effective)),
    },
    InjectedBug {
        name: "the contract version of the next month",
        change: |run, _| set_contract(run, run.source.cycle.next()),
    },
    InjectedBug {
        name: "the contract version of the month before",
        change: |run, _| set_contract(run, run.source.cycle.previous()),
    },
    InjectedBug {
        name: "the newest contract version for what came late",
        change: |run, _| {
            if run.source.kind == Kind::Correction {
                set_contract(run, CycleId::LAST);
            }
        },
    },
    InjectedBug {
        name: "the price list of the month before",
        change: |run, store| set_catalogue(run, store, run.source.cycle.previous()),
    },
    InjectedBug {
        name: "the price list of the next month",
        change: |run, store| set_catalogue(run, store, run.source.cycle.next()),
    },
    InjectedBug {
        name: "payers and groups of the month before",
        change: |run, _| regroup(run, Some(run.source.cycle.previous())),
    },
    InjectedBug { name: "payers and groups of the newest document", change: |run, _| regroup(run, None) },
    InjectedBug {
        name: "who left is still a member",
        change: |run, _| {
            let mut parts = run.source.hierarchy.parts();
            parts.accounts.iter_mut().for_each(|account| account.periods = None);
            run.source.hierarchy = Arc::new(Hierarchy::from_parts(parts).expect("the same parts"));
        },
    },
    InjectedBug {
        name: "months of a year come back at their list prices",
        change: |run, _| {
            let billed = run.source.balances.iter().filter(|(key, _)| key.kind == BalanceKind::PoolBilled);
            let billed: Vec<_> = billed.map(|(key, amount)| (key.clone(), *amount)).collect();
            for (key, amount) in billed {
                let paid = BalanceKey { kind: BalanceKind::PoolPaid, ..key };
                run.source.balances.entry(paid).and_modify(|paid| *paid = amount);
            }
        },
    },
    InjectedBug {
        name: "what a credit paid of a year's month does not go back to it",
        change: |run, _| run.source.balances.retain(|key, _| key.kind != BalanceKind::PoolCredited),
    },
    InjectedBug { name: "a fee comes back at today's price", change: |run, _| price_returns(run) },
    InjectedBug {
        name: "a fee comes back without its taxes",
        change: |run, _| run.source.balances.retain(|key, _| key.kind != BalanceKind::TaxShare),
    },
    InjectedBug {
        name: "late usage is rated by itself",
        change: |run, store| {
            if run.source.run.is_some() {
                let (root, cycle) = (&run.source.hierarchy.root, run.source.cycle);
                let late = run.view.fold_source_for(root, cycle, store, UsageSelection::AtRun(None));
                run.source.counters = late.expect("it is claimed").counters;
            }
        },
    },
    InjectedBug { name: "late usage is billed in the month in which it came", change: bill_late_usage_now },
    InjectedBug {
        name: "the rounding of earlier bills is forgotten",
        change: |run, _| {
            for body in run.earlier.iter_mut().filter(|body| body.exchange.is_none() && body.refund.is_none()) {
                body.lines.retain(|line| line.source != Source::Rounding);
                body.payable = checked_sum(body.lines.iter().map(|line| line.amount)).expect("a sum of a few lines");
            }
        },
    },
    InjectedBug {
        name: "a cycle's later bills post everything again",
        change: |run, _| run.earlier.iter_mut().for_each(|body| body.balances.clear()),
    },
    InjectedBug {
        name: "a refund counts into the cycle's sum",
        change: |run, _| run.earlier.iter_mut().for_each(|body| body.refund = None),
    },
    InjectedBug {
        name: "what was refunded is paid back again",
        change: |run, _| run.earlier.retain(|body| body.refund.is_none()),
    },
    InjectedBug {
        name: "a cycle's later bills are converted anew",
        change: |run, _| {
            let (cycle, contract) = (run.source.cycle, run.source.contract.as_ref().map(|own| own.contract.clone()));
            for body in &mut run.earlier {
                body.exchange = contract.as_ref().and_then(|contract| contract.exchange(&body.payer, cycle, &UTC));
            }
        },
    },
];

fn cycles(run: &BillingRun) -> Arc<Cycles> {
    run.view.cycles(&run.source.hierarchy.root).expect("a known root")
}

/// What the close of the month before posted.
fn last_month(run: &BillingRun) -> Vec<Posting> {
    let cycles = cycles(run);
    cycles.find(run.source.cycle.previous()).map_or_else(Vec::new, |cut| cut.postings.clone())
}

/// Forgets what bills outside closes posted before the cycle.
fn forget_postings(run: &mut BillingRun, interim: bool) {
    let (cycles, cycle) = (cycles(run), run.source.cycle);
    let off_cycle =
        cycles.off_cycle.iter().filter(|own_run| own_run.run.interim == interim && own_run.run.cycle < cycle);
    off_cycle
        .flat_map(|own_run| &own_run.postings)
        .for_each(|own| post(&mut run.source.balances, &own.balance, -own.amount));
}

fn is_climbed(key: &BalanceKey) -> bool {
    use BalanceKind::{PoolUnits, Spend, Units};
    matches!(key.kind, PoolUnits | Units | Spend)
}

fn change_contract(run: &mut BillingRun, change: impl Fn(&mut Contract)) {
    if let Some(own) = &mut run.source.contract {
        change(Arc::make_mut(&mut own.contract));
    }
}

/// Bills by the contract version that governs another cycle.
fn set_contract(run: &mut BillingRun, cycle: CycleId) {
    let versions = run.view.contracts(&run.source.hierarchy.root).expect("a known root");
    let Some(version) = versions.iter().rev().find(|version| version.effective <= cycle) else { return };
    let document = serde_json::from_slice(&version.json()).expect("a stored document");
    change_contract(run, |contract| {
        let other = Contract::read(&document).expect("a stored document");
        // It would govern the cycle.
        *contract = Contract { effective: other.effective.min(contract.effective), ..other };
    });
}

/// Prices by the price list that governs another cycle.
fn set_catalogue(run: &mut BillingRun, store: &Store, cycle: CycleId) {
    let versions = &run.view.catalogues[&run.source.hierarchy.catalogue];
    if let Some(version) = governing(versions, &run.source.hierarchy.root, cycle) {
        run.source.catalogue = store.catalogue(&version.hash).expect("every version is kept");
        run.source.version = version.clone();
    }
}

/// Payers and groups of another cycle, or as they were last set.
fn regroup(run: &mut BillingRun, cycle: Option<CycleId>) {
    let document = run.source.hierarchy.document(cycle);
    run.source.hierarchy = Arc::new(Hierarchy::create(&document));
}

/// What was paid in advance is taken for what it would cost now.
fn price_returns(run: &mut BillingRun) {
    let Some(contract) = run.source.contract.as_ref().map(|own| own.contract.clone()) else { return };
    for (key, paid) in run.source.balances.iter_mut().filter(|(key, _)| key.kind == BalanceKind::PaidAhead) {
        let own = contract.subscriptions.iter().find(|own| own.id.as_str() == &*key.of);
        let (Some(SubscribedItem::Fee(fee, quantity)), Some(period)) = (own.map(|own| &own.what), key.period) else {
            continue;
        };
        let Some(fee) = run.source.catalogue.fee_by_id(fee.as_str()) else { continue };
        let span = own.expect("found just before").span;
        let (cycle, schedule) = (period.from.cycle().period(), Schedule::of(span, &UTC));
        let due = fee.due_in(&cycle, *quantity, &schedule, Timestamp::END, false).unwrap_or_default();
        if let Some(now) = due.iter().find(|due| due.part == period) {
            *paid = now.amount;
        }
    }
}

/// Adds to a close what came late for earlier cycles and has no bill yet.
fn bill_late_usage_now(run: &mut BillingRun, _: &Store) {
    if run.source.run.is_some() {
        return;
    }
    for cycle in cycles(run).late.keys() {
        for line in run.view.usage(&run.source.hierarchy.root, *cycle).expect("a known root") {
            let Some(meter) = run.source.catalogue.meter_by_id(line.meter.as_str()) else { continue };
            let (value, records, observations) = (line.late_value, line.late_records, Vec::new());
            run.source.counters.push(FoldCounter {
                series: line.series,
                meter,
                bucket: None,
                days: Vec::new(),
                value,
                records,
                observations,
            });
        }
    }
}

/// When a bug was found.
pub struct BugReport {
    pub name: &'static str,
    /// How many customers lived until one differed; `None`: none did.
    pub after: Option<u64>,
}

/// Puts in every `step`th bug in turn, and lets customers live until one finds it.
pub fn run(customers_max: u64, step: usize) -> Vec<BugReport> {
    let is_found = |bug, seed: &u64| fails_an_assertion(|| drop(live(*seed, Some(bug))));
    let caught = |bug: &'static InjectedBug| {
        let found = (0..customers_max).find(|seed| is_found(bug, seed));
        BugReport { name: bug.name, after: found.map(|seed| seed + 1) }
    };
    BUGS.iter().step_by(step).map(caught).collect()
}

impl fmt::Display for BugReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let after = self.after.map_or("never".to_owned(), |after| after.to_string());
        write!(f, "{:<55} | {after:>12}", self.name)
    }
}
