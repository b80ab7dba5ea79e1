//! A machine with what a node keeps beside it: bodies and archives, for tests that bill something.

use std::collections::BTreeMap;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::rules::{Feature, MACHINE_VERSION, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_core::usage::segment_writer::HeadMode;
use reckoner_ledger::action::{BooksCommand, SlotAction};
use reckoner_ledger::notify::event::ExpiryEvent;
use reckoner_rating::adjustments::refund::refund_under;
use reckoner_rating::body::bill::{BillBody, postings};
use reckoner_rating::body::codec::{body_hash, decode, encode};
use reckoner_rating::floors::unposted::settled_years;
use reckoner_rating::invoicing::cycle::{BillHash, BillingRun, IssuedBill};
use reckoner_rating::invoicing::kind::Cause;
use reckoner_terms::changes::request::ChangeRequest;

use super::test_shard::{TestShard, account, cycle, rows, time};
use crate::machine::authorization::rater::Rater;
use crate::machine::command::{BilledRoot, Command, Done};
use crate::machine::invoicing::billing_runs::UsageSelection;
use crate::machine::invoicing::due::DueStep;
use crate::machine::state::State;

/// A machine with what a node keeps beside it.
pub struct TestBillStore {
    pub shard: TestShard,
    pub bodies: BTreeMap<Hash, BillBody>,
    pub archives: BTreeMap<Hash, Vec<u8>>,
    pushed: u64,
}

impl TestBillStore {
    pub fn new(contract: Option<&str>) -> TestBillStore {
        let mut store = TestBillStore::of(TestShard::acme());
        if let Some(clauses) = contract {
            store.contract(&format!(r#""clauses":[{clauses}]"#));
        }
        store
    }

    /// With a hierarchy `acme` that bills by the shard's catalogue.
    pub fn of(shard: TestShard) -> TestBillStore {
        TestBillStore { shard, bodies: BTreeMap::new(), archives: BTreeMap::new(), pushed: 0 }
    }

    /// Agrees on a contract from 2024-09 on; `rest` are its fields besides.
    pub fn contract(&mut self, rest: &str) {
        self.contract_from("2024-09", rest);
    }

    /// The same from another cycle on.
    pub fn contract_from(&mut self, effective: &str, rest: &str) {
        let document = format!(r#"{{"kind":"Contract","customer":"acme","effective":"{effective}",{rest}}}"#);
        self.shard.ok(Command::PutContract { document: document.into_bytes(), job: String::new() });
    }

    /// Account `a` uses bytes on the 10th, at a cent each.
    pub fn push(&mut self, month: &str, bytes: i128) -> String {
        self.push_of("a", month, bytes)
    }

    /// An account uses bytes on the 10th.
    pub fn push_of(&mut self, account: &str, month: &str, bytes: i128) -> String {
        self.push_at(account, time(&format!("{month}-10")), bytes)
    }

    pub fn push_at(&mut self, account: &str, start: Timestamp, bytes: i128) -> String {
        let previous = (self.pushed > 0).then_some(self.pushed);
        self.pushed += 1;
        let mut row = rows(account, self.pushed, &[bytes]);
        row[0].start = start;
        row[0].corrects = bytes < 0;
        self.shard.send("acme", "p", HeadMode::Sequenced { epoch: 1, previous }, &row)
    }

    /// Bills cut cycles and billing runs.
    pub fn bill(&mut self, name: &str) -> Vec<Money> {
        let (root, cycle) = (account("acme"), cycle(name));
        let view = self.shard.state.view();
        let bytes = |hash: &Hash| self.archives.get(hash).map_or_else(|| self.shard.content(hash), Vec::as_slice);
        let archive = view.archives_of(&root, cycle).map(|all| all.iter().map(bytes).collect::<Vec<_>>().concat());
        let archive = archive.as_deref();
        let what =
            if view.run_of(&root, cycle).is_some() { UsageSelection::AtRun(archive) } else { UsageSelection::OnTime };
        let run = view.run_of(&root, cycle);
        if let Some(Cause::Refund(asked)) = run.as_ref().map(|run| &run.cause) {
            let cycles = view.cycles(&root).unwrap();
            let (billed, earlier) = cycles.refund_of(cycle, asked).unwrap();
            let earlier: Vec<BillBody> = earlier.iter().map(|hash| self.bodies[hash].clone()).collect();
            let machine = run.as_ref().unwrap().inputs.machine;
            let body = refund_under(machine, &self.bodies[&billed], &earlier, &cycles.posted(), asked).unwrap();
            return self.agree(name, body.into_iter().collect(), run.map(|run| run.index), None, None);
        }
        let mut source = view.fold_source_for(&root, cycle, &self.shard.blobs, what).unwrap();
        for year in source.contract.iter().flat_map(|rated| settled_years(&rated.contract, cycle, false)) {
            let earlier = self.bodies.values().filter(|bill| (year.begins..cycle).contains(&bill.cycle));
            earlier
                .filter(|_| source.machine == MACHINE_VERSION)
                .for_each(|bill| year.count(bill, &source.catalogue, &mut source.balances));
        }
        let earlier: Vec<BillBody> = source.earlier.iter().map(|bill| self.bodies[&bill.body_hash].clone()).collect();
        let (cause, cycles) = (run.map(|run| run.cause), view.cycles(&root).unwrap());
        let voided: Vec<BillBody> = cycles.bills_being_voided().iter().map(|hash| self.bodies[hash].clone()).collect();
        let documents = source.documents(cause.as_ref(), &earlier, &voided).unwrap();
        let (run, archive) = match source.run {
            Some((index, archive)) => (Some(index), archive),
            None => (None, view.archive(&root, cycle).unwrap()),
        };
        let hash = *blake3::hash(&archive).as_bytes();
        self.archives.insert(hash, archive);
        let archive = cause.is_none_or(|cause| cause.rates_cycle()).then_some(hash);
        self.agree(name, documents.bodies, run, archive, documents.unpriced)
    }

    /// Agrees on bills, twice.
    fn agree(
        &mut self,
        name: &str,
        bodies: Vec<BillBody>,
        run: Option<u64>,
        archive: Option<Hash>,
        unpriced: Option<u32>,
    ) -> Vec<Money> {
        let (root, cycle) = (account("acme"), cycle(name));
        let mut bills = Vec::new();
        for body in &bodies {
            let hash = body_hash(&encode(body));
            bills.push(BillHash { payer: body.payer.clone(), currency: body.currency, body_hash: hash });
            self.bodies.insert(hash, body.clone());
        }
        let billed = BilledRoot {
            root: root.clone(),
            cycle,
            bills,
            payables: bodies.iter().map(|body| body.payable).collect(),
            sales: Vec::new(),
            postings: postings(&bodies),
            run,
            archive,
            unpriced,
            taxed_at_zero: Vec::new(),
            bodies: Vec::new(),
            failure: None,
        };
        let command = Command::Billed { slot: slot_of("acme"), roots: vec![billed] };
        assert_eq!((self.shard.ok(command.clone()), self.shard.ok(command)), (Done::Changed, Done::Unchanged));
        bodies.iter().map(|body| body.payable).collect()
    }

    /// The command for a change to `acme`, or `None` if it was already made.
    pub fn propose(&mut self, request: ChangeRequest) -> Result<Option<Command>, Reason> {
        let (view, root) = (self.shard.state.view_of(slot_of("acme")), account("acme"));
        let cycles = view.cycles(&root).unwrap();
        let open = cycles.counting(self.shard.stamp).flat_map(|cycle| cycles.balance_documents(cycle));
        let documents = Vec::from_iter(open.map(|(_, bill)| self.bodies[&bill.body_hash].clone()));
        let proposal = view.propose(&root, (request, &documents), self.shard.stamp.cycle(), &self.shard.blobs);
        proposal.map(|proposal| proposal.command()).map_err(|refusal| refusal.reason)
    }

    pub fn change(&mut self, request: ChangeRequest) -> Result<Done, Reason> {
        let Some(command) = self.propose(request)? else { return Ok(Done::Unchanged) };
        self.execute(command).map(|(done, _)| done)
    }

    /// Also returns the amount of the invoice, if the command has issued one.
    pub fn execute(&mut self, command: Command) -> Result<(Done, Option<Money>), Reason> {
        let done = self.shard.command(command)?;
        let cycles = self.shard.state.view_of(slot_of("acme")).cycles(&account("acme")).unwrap();
        let issued = cycles.off_cycle.last().filter(|issued| issued.run.index == self.shard.state.index());
        let invoice = issued.map(|issued| issued.bills[0].body_hash);
        self.bodies.extend(invoice.map(|hash| (hash, decode(self.shard.content(&hash)).unwrap())));
        Ok((done, invoice.map(|hash| self.bodies[&hash].payable)))
    }

    pub fn start_run(&mut self, name: &str) -> Vec<Money> {
        self.run_for(name, Cause::Asked)
    }

    /// Corrects a cycle, then those that follow from it.
    pub fn correct(&mut self, name: &str) -> Vec<Money> {
        let mut bills = self.start_run(name);
        while let Some((later, cause)) = self.due(&self.shard.stamp.to_string()) {
            bills.extend(self.run_for(&later, cause));
        }
        bills
    }

    /// What these corrections come to together.
    pub fn correct_in_all(&mut self, name: &str) -> Vec<Money> {
        vec![Money(self.correct(name).iter().map(|bill| bill.0).sum())]
    }

    pub fn run_for(&mut self, name: &str, cause: Cause) -> Vec<Money> {
        self.recall(name);
        self.shard.ok(Command::StartBillingRun { root: account("acme"), cycle: cycle(name), cause });
        self.bill(name)
    }

    /// What is to be billed automatically at a time.
    pub fn due(&mut self, at: &str) -> Option<(String, Cause)> {
        let mut due = self.shard.state.due(time(at), usize::MAX);
        while let Some(stored) = due.iter().find(|due| due.step == DueStep::Recall) {
            let recall = self.shard.recall_newest(&stored.root);
            self.shard.ok(recall);
            due = self.shard.state.due(time(at), usize::MAX);
        }
        due.into_iter().find_map(|due| match due.step {
            DueStep::BillingRun(cause) => Some((due.cycle.to_string(), cause)),
            _ => None,
        })
    }

    /// Reads an open cycle at the shard's time.
    pub fn rated<T>(&mut self, cycle: CycleId, read: impl FnOnce(&Rater<'_>) -> T) -> T {
        let (view, root) = (self.shard.state.view(), account("acme"));
        let source = view.fold_source_for(&root, cycle, &self.shard.blobs, UsageSelection::OnTime).unwrap();
        let earlier = Vec::from_iter(source.earlier.iter().map(|bill| self.bodies[&bill.body_hash].clone()));
        read(&Rater::of(&source, &earlier, self.shard.stamp))
    }

    /// Raises the events of `DueStep::Expiries`, twice, and returns them.
    pub fn raise_expiries(&mut self) -> Vec<ExpiryEvent> {
        let mut due = self.shard.state.view().due_expiries(&account("acme"), self.shard.stamp).unwrap();
        due.cycles().into_iter().for_each(|cycle| self.rated(cycle, |rater| due.add(rater).unwrap()));
        let action = due.into_action();
        let SlotAction::Expiries { events, .. } = action.clone() else { panic!("{action:?}") };
        let command = Command::Books(Box::new(BooksCommand { slot: slot_of("acme"), cluster: 1, action }));
        assert_eq!((self.shard.ok(command.clone()), self.shard.ok(command)), (Done::Changed, Done::Unchanged));
        events
    }

    /// Number, kind and payable of each bill of a cycle, refunds last.
    pub fn listed(&mut self, name: &str) -> Vec<(u64, &'static str, String)> {
        self.recall(name);
        let cycles = self.shard.state.view().cycles(&account("acme")).unwrap();
        let bills = cycles.bills_of(cycle(name)).chain(cycles.refunds_of(cycle(name)));
        let row = |(run, bill): (Option<&BillingRun>, &IssuedBill)| {
            (bill.number, bill.kind(run).name(), self.bodies[&bill.body_hash].payable.to_string())
        };
        bills.map(row).collect()
    }

    pub fn close(&mut self, name: &str) -> Vec<Money> {
        let (root, cycle) = (account("acme"), cycle(name));
        self.shard.stamp = cycle.end();
        self.shard.ok(Command::Cut { root, cycle, manual: true });
        self.bill(name)
    }

    /// Stores every cycle that may leave memory. From machine version 4 on, the close does that.
    pub fn store_old_cycles(&mut self) {
        let is_separate = !supports(self.shard.state.machine(), Feature::OneClose);
        while is_separate && let Some(cycle) = self.shard.state.view().cycles(&account("acme")).unwrap().storable() {
            assert_eq!(self.shard.ok(Command::StoreCycle { slot: slot_of("acme"), cycle }), Done::Changed);
        }
    }

    /// Brings a cycle back where it is stored.
    pub fn recall(&mut self, name: &str) {
        self.shard.recall(&account("acme"), cycle(name));
    }

    /// Through a snapshot: equal states go on equally.
    pub fn restart(&mut self) {
        let hash = self.shard.state.hash();
        let mut parts = Vec::new();
        self.shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
        self.shard.state = State::restore(parts).unwrap();
        assert_eq!(self.shard.state.hash(), hash);
    }
}

pub fn money(amounts: &[&str]) -> Vec<Money> {
    amounts.iter().map(|amount| amount.parse().unwrap()).collect()
}
