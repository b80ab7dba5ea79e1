//! Bills outside a close on both sides: interim bills by hand, by day and at a threshold, corrections, refunds. All of
//! a cycle but the refunds come to the model's one bill; the arithmetic of refunds is done here once more.

use std::collections::BTreeMap;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::order::Stage;
use reckoner_rating::adjustments::refund::refund_under;
use reckoner_rating::body::bill::{BalanceChange, BillBody, postings};
use reckoner_rating::body::codec::{body_hash, encode};
use reckoner_rating::invoicing::cycle::Posting;
use reckoner_rating::invoicing::kind::{Cause, Refund};
use reckoner_shard::machine::command::{BilledRoot, Command, CommandOutcome, Done};
use reckoner_shard::machine::invoicing::billing_runs::UsageSelection;
use reckoner_terms::balance::BalanceKind;

use crate::compare::ComparedBills;
use crate::credit_checks::check_credited_amount;
use crate::differential::{DifferentialTest, cycle_id, hash_of};
use crate::model::bill::Bills;
use crate::model::calendar::{Cycle, cycle_name};
use crate::model::exact::{Exact, Total as _, exact};
use crate::model::postings::{Charges, RefundedBill};
use crate::model::refunds::refunded;

impl DifferentialTest {
    /// Bills what of a cycle has no bill yet, while `meanwhile` happens. All bills of the cycle then come to the
    /// model's one bill over everything that was known at the billing run; at a threshold those of who came to it.
    pub fn issue(&mut self, root: &str, cycle: Cycle, cause: Cause, meanwhile: impl FnOnce(&mut DifferentialTest)) {
        let is_open = cycle == self.ledger.roots[root].open;
        let id = AccountId::new(root).expect("a root");
        let run = Command::StartBillingRun { root: id, cycle: cycle_id(cycle), cause: cause.clone() };
        let claimed = match self.machine.command(run.clone()) {
            CommandOutcome::Done(done) => done,
            CommandOutcome::Refused(refusal) => {
                let is_of_day = matches!(cause, Cause::Day(_)) && refusal.reason == Reason::CycleRunning;
                assert!(is_of_day || !is_open && refusal.reason == Reason::CycleClosed, "{refusal}");
                self.meet(if is_of_day { "no day" } else { "nothing late" });
                return;
            }
        };
        assert_eq!(self.machine.done(run.clone()), claimed, "a claim repeats itself");
        self.meet(match cause {
            Cause::Day(_) => "day",
            Cause::Spend(_) => "threshold",
            Cause::Purchases => "purchases",
            _ if is_open => "interim",
            _ => "late billed",
        });

        // The model bills first, because nothing after the start of the run may change the bill.
        let known = &self.ledger.roots[root];
        let expected = if is_open { known.early_bills(cycle, self.machine.stamp.0) } else { known.whole_bills(cycle) };
        meanwhile(self);
        let before = self.billed(root, cycle);
        let late = self.late_archives(root, cycle);
        let archive = self.archives.get(&(root.to_owned(), cycle)).map(|on_time| [&on_time[..], &late].concat());
        self.bill(root, cycle, UsageSelection::AtRun(archive.as_deref()));
        // Later bills go on from here; what a purchase or a threshold leaves out comes with the next bill of the cycle.
        if !matches!(cause, Cause::Purchases | Cause::Spend(_)) {
            self.ledger.roots.get_mut(root).expect("a known root").post(cycle, expected.postings.clone());
        }
        if let Cause::Day(_) = cause {
            let again = self.machine.command(run);
            assert!(matches!(again, CommandOutcome::Refused(refusal) if refusal.reason == Reason::CycleRunning));
        }

        // Purchases and thresholds bill only a part of the cycle, so they have checks of their own.
        let now = self.billed(root, cycle);
        let nothing = (Exact::ZERO, Exact::ZERO);
        if cause == Cause::Purchases {
            self.note_invoiced(root, cycle);
            // What it comes to is the fold's matter; all bills of the cycle come to one, whatever was bought before.
            let grows = now.iter().all(|(payer, now)| now.0 >= before.get(payer).unwrap_or(&nothing).0);
            assert!(grows, "a purchase takes nothing back: {before:?} {now:?}");
            self.meet(if now == before { "nothing bought" } else { "bought" });
            return;
        }
        if let Cause::Spend(least) = cause {
            let least = exact(&least.to_string());
            for (payer, whole) in &expected.payers {
                let (before, now) = (before.get(payer).unwrap_or(&nothing), now.get(payer).unwrap_or(&nothing));
                let reached = &whole.0 - &before.0 >= least;
                assert_eq!(now, if reached { whole } else { before }, "{payer} of {root} at {least}");
                self.meet(if reached { "reached" } else { "not reached" });
            }
            return;
        }

        self.compare_cycle(root, cycle, &expected);
    }

    /// Tells the model which amounts the cycle's invoices of prepayments have rounded by themselves.
    fn note_invoiced(&mut self, root: &str, cycle: Cycle) {
        let issued = self.issued.get(&(root.to_owned(), cycle)).map_or(&[][..], Vec::as_slice);
        let named = |posting: Posting| {
            let parts = Vec::from_iter(posting.balance.of.strip_prefix("*/rounding/")?.split('/'));
            let [field @ ("exact" | "rounded"), _, tax @ ..] = &parts[..] else { return None };
            let name = [&[*field, posting.balance.payer.as_ref()?.as_str()], &tax[..tax.len().min(3)]].concat();
            Some((name.join(" "), exact(&posting.amount.to_string())))
        };
        let invoiced = postings(issued).into_iter().filter_map(named).collect();
        self.ledger.roots.get_mut(root).expect("a known root").invoiced.insert(cycle, invoiced);
    }

    /// All bills of a cycle come to the model's one bill, line by line.
    pub(crate) fn compare_cycle(&self, root: &str, cycle: Cycle, expected: &Bills) {
        let (billed, name) = (self.billed(root, cycle), cycle_name(cycle));
        let issued = self.issued.get(&(root.to_owned(), cycle)).map_or(&[][..], Vec::as_slice);
        let difference = ComparedBills::of_cycle(issued).difference(&ComparedBills::of_model(expected).charges());
        assert!(difference.is_none(), "all bills of {root} for {name}: {}", difference.unwrap_or_default());
        assert_eq!(payables(billed), payables(expected.payers.clone()), "all bills of {root} for {name}");
    }

    /// Exact total and payable of all bills of a cycle, by payer.
    fn billed(&self, root: &str, cycle: Cycle) -> BTreeMap<String, (Exact, Exact)> {
        let mut sums: BTreeMap<String, (Exact, Exact)> = BTreeMap::new();
        for body in self.issued.get(&(root.to_owned(), cycle)).into_iter().flatten() {
            let sum = sums.entry(body.payer.to_string()).or_insert_with(|| (Exact::ZERO, Exact::ZERO));
            sum.0 += exact(&body.total.to_string());
            sum.1 += exact(&body.charged().to_string());
        }
        sums
    }

    /// The refunds of a cycle's bills.
    pub(crate) fn refunds_of(&self, root: &str, cycle: Cycle) -> impl Iterator<Item = &BillBody> {
        let mut notes = Vec::from_iter(
            self.refunds.values().filter(|body| body.root.as_str() == root && body.cycle == cycle_id(cycle)),
        );
        notes.sort_by_key(|body| body.refund.as_ref().map(|refund| (refund.reference.len(), refund.reference.clone())));
        notes.into_iter()
    }

    /// Pays back of one of the bills of a cycle, `pick` of those that there are, while `meanwhile` happens.
    pub fn pay_back(
        &mut self,
        root: &str,
        cycle: Cycle,
        pick: usize,
        cents: u32,
        meanwhile: impl FnOnce(&mut DifferentialTest),
    ) {
        let id = AccountId::new(root).expect("a root");
        let cycles = self.machine.state.view().cycles(&id).expect("a known root");
        let bills: Vec<_> = cycles.bills_of(cycle_id(cycle)).map(|(_, bill)| bill.clone()).collect();
        if bills.is_empty() {
            return;
        }
        let bill = &bills[pick % bills.len()];
        let amount = match bill.currency.minor_unit() {
            0 => cents.to_string(),
            _ => format!("{}.{:02}", cents / 100, cents % 100),
        };
        let bodies = self.issued[&(root.to_owned(), cycle)].clone();
        let own = |body: &&BillBody| body_hash(&encode(body)) == bill.body_hash;
        let billed = bodies.iter().find(own).expect("what was issued is kept").clone();
        let of = (bill.payer.to_string(), bill.number);

        // Starting the same refund twice starts one run.
        let asked = Refund {
            payer: bill.payer.clone(),
            number: bill.number,
            amount: amount.parse().expect("a drawn amount"),
            reason: "drawn".to_owned(),
            reference: format!("r-{}", self.refunds.len()),
            line: None,
            service: None,
            unspent: Vec::new(),
        };
        let run =
            Command::StartBillingRun { root: id.clone(), cycle: cycle_id(cycle), cause: Cause::Refund(asked.clone()) };
        let claimed = self.machine.done(run.clone());
        assert_eq!(self.machine.done(run.clone()), claimed, "a refund repeats itself");
        meanwhile(self);

        // The engine computes the refund from the bill and the earlier refunds.
        let cycles = self.machine.state.view().cycles(&id).expect("a known root");
        let (hash, earlier) = cycles.refund_of(cycle_id(cycle), &asked).expect("the bill is there");
        assert_eq!(hash, bill.body_hash);
        let known = |hash: &Hash| bodies.iter().find(|body| body_hash(&encode(body)) == *hash);
        let others = earlier.iter().map(|hash| known(hash).unwrap_or_else(|| &self.refunds[hash]).clone());
        let others: Vec<BillBody> = others.collect();
        let body = refund_under(billed.machine, &billed, &others, &cycles.posted(), &asked).unwrap();
        let facts = facts_of(&billed, cycle, &others);

        // The engine and the model must agree on the balances and the amount.
        let known = self.ledger.roots.get_mut(root).expect("a known root");
        let (given_back, mut nets) = (known.given_back(&facts), BTreeMap::<String, Exact>::new());
        let lines = || body.iter().flat_map(|body| &body.lines);
        for (line, item) in
            lines().filter(|line| line.stage != Stage::Tax).filter_map(|line| Some((line, body.as_ref()?.item(line)?)))
        {
            *nets.entry(item.sku.to_string()).or_default() -= exact(&line.amount.to_string());
        }
        let balances = body.iter().flat_map(|body| &body.balances).filter(|posting| !posting.key.is_valuation());
        let named = |posting: &BalanceChange| (posting.key.to_string(), exact(&posting.change.to_string()));
        let noted = known.refund(
            &facts,
            &nets,
            balances.clone().filter(|posting| posting.key.period.is_some()).map(named).collect(),
        );
        assert_eq!(balances.map(named).collect::<BTreeMap<String, Exact>>(), noted, "what a refund of {of:?} notes");
        let back = body.as_ref().map(|body| -exact(&body.payable.to_string()));
        check_credited_amount((&billed, &others), &exact(&amount), &given_back, &back.clone().unwrap_or_default());
        assert_eq!(-lines().map(|line| exact(&line.amount.to_string())).total(), back.clone().unwrap_or_default());

        self.meet(match &back {
            Some(back) if *back < exact(&amount) => "refund cut",
            Some(_) => "refund",
            None => "nothing to refund",
        });
        let Done::Cut { index, .. } = claimed else { panic!("a refund was answered with {claimed:?}") };
        let is_of_purchase = |name: &String| facts.bought.keys().any(|bought| refunded(bought) == *name);
        if noted.keys().any(is_of_purchase) {
            self.meet("refund of a prepayment");
        }
        if !noted.is_empty() {
            self.meet("refund of what may come back");
        }
        if !given_back.is_zero() {
            self.meet("refund of what came back");
        }

        // The state machine records the result, and the test keeps it for later refunds.
        let bodies = body.as_slice();
        let (bills, postings) = (bodies.iter().map(hash_of).collect(), postings(bodies));
        let billed = BilledRoot {
            root: id,
            cycle: cycle_id(cycle),
            bills,
            payables: bodies.iter().map(|body| body.payable).collect(),
            sales: Vec::new(),
            postings,
            run: Some(index),
            archive: None,
            unpriced: None,
            taxed_at_zero: Vec::new(),
            bodies: Vec::new(),
            failure: None,
        };
        self.machine.done(Command::Billed { slot: slot_of(root), roots: vec![billed] });
        self.journals.entry(root.to_owned()).or_default().book(bodies);
        if let Some(body) = body {
            assert_eq!(self.machine.done(run), claimed, "also once it is made");
            self.refunds.insert(body_hash(&encode(&body)), body);
            self.note_credited(root, cycle, &[]);
        }
    }
}

/// What the model has to know of a bill that is refunded. `others`: all other bills of its cycle, refunds too.
fn facts_of(billed: &BillBody, cycle: Cycle, others: &[BillBody]) -> RefundedBill {
    let money = |amount: Money| exact(&amount.to_string());
    let (refunds, bills): (Vec<&BillBody>, Vec<&BillBody>) =
        std::iter::once(billed).chain(others).partition(|own| own.refund.is_some());
    let mut before: BTreeMap<String, Exact> = BTreeMap::new();
    for own in refunds.iter().flat_map(|refund| &refund.balances).chain(bills.iter().flat_map(|bill| &bill.balances)) {
        *before.entry(own.key.to_string()).or_default() += money(own.change);
    }
    let bought = billed.balances.iter().filter(|own| own.key.kind == BalanceKind::Purchase);
    let bought = bought.map(|own| (own.key.to_string(), money(own.change))).collect();
    let (rate, decimals) = (rate_of(billed), billed.currency.minor_unit() as i32);
    RefundedBill { cycle, all: charges_of(&bills), before, bought, rate, decimals }
}

fn rate_of(bill: &BillBody) -> Exact {
    bill.exchange.as_ref().map_or_else(|| exact("1"), |exchange| exact(&exchange.rate.to_string()))
}

fn charges_of(bills: &[&BillBody]) -> Charges {
    let can_return = |kind| matches!(kind, BalanceKind::PaidAhead | BalanceKind::PoolPaid | BalanceKind::Shortfall);
    let mut sum = Charges::default();
    for own in bills.iter().flat_map(|bill| &bill.balances).filter(|own| can_return(own.key.kind)) {
        *sum.returnable.entry(own.key.to_string()).or_default() += exact(&own.change.to_string());
    }
    sum
}

/// What each payer has to pay; nothing to pay may be a bill or none.
fn payables(all: BTreeMap<String, (Exact, Exact)>) -> BTreeMap<String, Exact> {
    let payables = all.into_iter().map(|(payer, (_, payable))| (payer, payable));
    payables.filter(|(_, payable)| !payable.is_zero()).collect()
}
