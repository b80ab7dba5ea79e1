//! A shard with the work that a node does around it, and the prices and contracts of these tests.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use reckoner_core::account::directory::ALWAYS;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::rules::{Feature, MACHINE_VERSION, supports};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::content::ContentId;
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::segment_writer::HeadMode;
use reckoner_ledger::action::{BooksCommand, SlotAction};
use reckoner_ledger::notify::event;
use reckoner_ledger::notify::feed::FeedEntry;
use reckoner_rating::adjustments::refund::refund_under;
use reckoner_rating::body::bill::{BillBody, postings};
use reckoner_rating::body::codec::{body_hash, decode, encode};
use reckoner_rating::invoicing::cycle::{BillHash, IssuedBill, Phase};
use reckoner_rating::invoicing::kind::{Cause, Refund};
use reckoner_terms::document::ContractDocument;
use serde_json::json;

use super::test_shard::*;
use crate::machine::command::*;
use crate::machine::invoicing::batch_rater::BatchRater;
use crate::machine::invoicing::billing_runs::UsageSelection;
use crate::machine::invoicing::due::DueStep;
use crate::machine::invoicing::forecast::Forecaster;
use crate::machine::invoicing::history::{HistoryPage, read_record};
use crate::machine::pages::issued_month::{ListedBill, MonthPages, ReaderMemory};
use crate::machine::record::customer::Customer;
use crate::machine::state::State;
use crate::machine::v3::plain_fold::DoubleFold;

pub const DISCOUNT: &str = r#"{"id":"d","mechanism":"percent","kind":"cross_service","percent":"10"}"#;
pub const CREDIT: &str = r#"{"id":"c","mechanism":"credit","amount":"3"}"#;
pub const MINIMUM: &str = r#"{"id":"m","mechanism":"minimum","amount":"100","payer":"$customer"}"#;
pub const TAX: &str = r#"{"id":"vat","mechanism":"tax","rates":[{"name":"VAT","percent":"20"}]}"#;
pub const EUROS: &str =
    r#"{"id":"e","mechanism":"currency","from":"USD","to":"EUR","rates":[{"effective":"2024-01-01","rate":"0.9"}]}"#;
pub const PLAN: &str = r#","subscriptions":[{"id":"s","account":"$customer","plan":"basic","from":"1970-01-01"}]"#;
pub const FEE: &str = r#","subscriptions":[{"id":"s","account":"$customer","fee":"plan","from":"1970-01-01"}]"#;

/// All of them lie in the slot of the first.
pub fn neighbours(count: usize) -> Vec<String> {
    let (mut name, mut found, slot) = (String::new(), Vec::new(), slot());
    for number in 0.. {
        name.clear();
        write!(name, "c{number}").unwrap();
        found.extend((slot_of(&name) == slot).then(|| name.clone()));
        if found.len() == count {
            break;
        }
    }
    found
}

pub fn slot() -> Slot {
    slot_of("c0")
}

/// The meters of [`prices`] besides `bytes`.
pub const METERS: [&str; 6] = ["daily", "peak", "users", "level", "each", "yearly"];

/// Bytes with free units and tiers, a meter of each other kind, a fee of 30 a month, and two plans with allowances.
pub fn prices(effective: &str, rate: &str) -> Catalogue {
    prices_with(effective, rate, json!([]))
}

/// The same with shared contracts and tax rates.
pub fn prices_with(effective: &str, rate: &str, shared: serde_json::Value) -> Catalogue {
    prices_changed(effective, rate, |document| document["shared"] = shared)
}

/// The same with any change to its document.
pub fn prices_changed(effective: &str, rate: &str, change: impl FnOnce(&mut serde_json::Value)) -> Catalogue {
    let mut meters = [
        json!({"bucket": "day", "scale": 0}),
        json!({"aggregation": "maximum", "bucket": "hour", "scale": 0}),
        json!({"aggregation": "unique", "of": "quantity"}),
        json!({"aggregation": "time_weighted", "level": {"carry": true}, "scale": 0}),
        json!({"keep_records": true, "scale": 0}),
        json!({"scale": 0}),
    ];
    let mut skus = vec![json!({"id": "all", "match": {"usage_type": "bytes"}, "unit": "B", "price": "p"})];
    for (meter, name) in meters.iter_mut().zip(METERS) {
        (meter["id"], meter["service"], meter["usage_type"]) = (json!(name), json!("s"), json!(name));
        let (key, value) = if name == "yearly" { ("price", "year") } else { ("rate", "0.1") };
        skus.push(json!({"id": name, "match": {"usage_type": name}, "unit": "units", key: value}));
    }
    let plan = |(name, amount, units)| {
        json!({
            "kind": "Plan", "name": name, "catalogue": "c", "effective": "2024-02-01",
            "fees": [{"id": "base", "amount": amount, "period": "month", "in": "advance"}],
            "allowances": [{"id": "daily", "units": units}],
        })
    };
    let tiers = json!([{"up_to": "100", "rate": rate}, {"rate": "0.005"}]);
    let yearly = json!([{"up_to": "200", "rate": "1"}, {"rate": "0.5"}]);

    let mut document = document(effective, rate, &[]);
    document["meters"].as_array_mut().unwrap().extend(meters);
    document["skus"] = skus.into();
    document["prices"] = json!([
        {"id": "p", "model": "graduated", "free_units": "10", "tiers": tiers},
        {"id": "year", "model": "volume", "pool": {"period": "contract_year"}, "tiers": yearly},
    ]);
    document["plans"] = [("basic", "100", "60"), ("pro", "160", "150")].map(plan).into();
    document["terms"] = json!([{"name": "t", "steps": [{"id": "late", "after": "3d"}, {"id": "off", "after": "20d"}]}]);
    document["fees"] = json!([{"id": "plan", "amount": "30", "period": "month"}]);
    change(&mut document);
    Catalogue::compile(&serde_json::from_value(document).unwrap()).unwrap_or_else(|problems| panic!("{problems:#?}"))
}

/// A shard with what a node does and keeps beside it.
pub struct TestNode {
    pub shard: TestShard,
    pub contents: BTreeMap<Hash, Vec<u8>>,
    rater: BatchRater,
}

impl TestNode {
    pub fn new() -> TestNode {
        TestNode::under(MACHINE_VERSION)
    }

    pub fn under(machine: u32) -> TestNode {
        let mut shard = TestShard::under(machine, 1 << 20);
        shard.activate(prices("2024-02", "0.02"), 2).unwrap();
        TestNode::of(shard)
    }

    pub fn of(shard: TestShard) -> TestNode {
        TestNode { shard, contents: BTreeMap::new(), rater: BatchRater::default() }
    }

    fn has_one_close(&self) -> bool {
        supports(self.shard.state.machine(), Feature::OneClose)
    }

    /// What a person would apply for such a row.
    pub fn apply_documents(&mut self, name: &str, day: u8, standard: Option<&str>) {
        self.shard.put(name, "").unwrap();
        self.shard.ok(Command::PutDirectory { account: account(name), root: account(name), periods: vec![ALWAYS] });
        let Some(text) = standard else { return };
        let text = text.replace("1970-01-01", &format!("2024-09-{day:02}")).replace("1970-01", "2024-09");
        let document = ContractDocument::from_json(text.replace("$customer", name).as_bytes()).unwrap().canonical();
        self.shard.ok(Command::PutContract { document, job: String::new() });
    }

    pub fn cut_all(&mut self, cycle: CycleId) {
        if self.has_one_close() {
            let view = self.shard.state.view();
            let customers = view.slots.values().flat_map(|data| data.roots.iter());
            let open = customers.filter(|customer| customer.open() == cycle);
            let cuts = open.map(|customer| (customer.name().clone(), cycle)).collect();
            let done = self.shard.ok(Command::CutDue { cuts, manual: true });
            return assert!(!matches!(&done, Done::Cuts(rejected) if !rejected.is_empty()), "{done:?}");
        }
        self.shard.ok(Command::Compact { slot: slot(), cycle });
        for data in self.shard.state.view().slots.values() {
            for (_, customer) in data.roots.numbered().filter(|(number, _)| !data.roots.is_in_cohort(*number)) {
                self.shard.ok(Command::Cut { root: customer.name().clone(), cycle, manual: true });
            }
        }
        self.shard.ok(Command::CutPlain { slot: slot(), cycle, manual: true });
    }

    /// The command that bills the customers of the slot that were cut together, as they are now.
    pub fn fold_slot(&mut self) -> Option<Command> {
        let view = self.shard.state.view();
        if self.has_one_close() {
            let due = self.shard.state.due(self.shard.stamp, usize::MAX).into_iter();
            let closes = due.filter(|due| due.slot == slot() && due.step == DueStep::Bill { run: None });
            let roots = Vec::from_iter(closes.map(|due| self.fold(due.root, due.cycle, None)));
            return (!roots.is_empty()).then_some(Command::Billed { slot: slot(), roots });
        }
        let (cycle, cut) = view.slot(slot())?.roots.plain_cut()?;
        let pages = |id: &ContentId| Some(self.shard.content(&id.hash).to_vec());
        let sources = (&self.shard.blobs as _, &pages as _);
        let fold =
            view.fold_plain_with_corrections(slot(), sources, DoubleFold::Drawn, &mut Default::default()).unwrap();
        self.contents.extend(fold.contents.into_iter().chain(fold.corrections));
        Some(Command::BilledPlain { slot: slot(), cycle, cut, bills: fold.bills })
    }

    /// Takes all steps that are due.
    pub fn settle(&mut self) {
        if let Some(billed) = self.fold_slot() {
            assert_eq!((self.shard.ok(billed.clone()), self.shard.ok(billed)), (Done::Changed, Done::Unchanged));
        }
        while let Some(due) = self.shard.state.due(self.shard.stamp, 1).pop() {
            let (root, cycle) = (due.root, due.cycle);
            let command = match due.step {
                DueStep::Cut => Command::Cut { root, cycle, manual: false },
                DueStep::BillingRun(cause) => Command::StartBillingRun { root, cycle, cause },
                DueStep::Compact => Command::Compact { slot: due.slot, cycle },
                DueStep::Store => Command::StoreCycle { slot: due.slot, cycle },
                DueStep::SubscriptionEvents => subscription_events(root),
                DueStep::Expiries => self.shard.skip_expiries(&root),
                DueStep::Recall => self.shard.recall_newest(&root),
                DueStep::Bill { run } => Command::Billed { slot: due.slot, roots: vec![self.fold(root, cycle, run)] },
            };
            self.shard.ok(command);
        }
    }

    pub fn fold(&mut self, root: AccountId, cycle: CycleId, run: Option<u64>) -> BilledRoot {
        let (view, mut rater) = (self.shard.state.view(), std::mem::take(&mut self.rater));
        let bytes = |hash: &Hash| self.content(hash);
        let body = |hash: &Hash| decode(bytes(hash)).unwrap();
        let (started, mut unpriced) = (view.run_of(&root, cycle), None);
        let (bodies, archive) = match started.as_ref().map(|own| (&own.cause, own.inputs.machine)) {
            Some((Cause::Refund(asked), machine)) => {
                let cycles = view.cycles(&root).unwrap();
                let (billed, earlier) = cycles.refund_of(cycle, asked).unwrap();
                let earlier: Vec<BillBody> = earlier.iter().map(body).collect();
                (
                    Vec::from_iter(refund_under(machine, &body(&billed), &earlier, &cycles.posted(), asked).unwrap()),
                    None,
                )
            }
            _ => {
                let archives = view.archives_of(&root, cycle);
                let archive = archives.map(|all| all.iter().map(bytes).collect::<Vec<_>>().concat());
                let what = run.map_or(UsageSelection::OnTime, |_| UsageSelection::AtRun(archive.as_deref()));
                let source = view.fold_source_for(&root, cycle, &self.shard.blobs, what).unwrap();
                let earlier: Vec<BillBody> = source.earlier.iter().map(|bill| body(&bill.body_hash)).collect();
                let documents = source.documents(None, &earlier, &[]).unwrap();
                let shared = view.fold_source_for(&root, cycle, &rater.sharing(&self.shard.blobs), what).unwrap();
                assert_eq!(rater.documents(&shared, None, (&earlier, &[])).unwrap().bodies, documents.bodies);
                unpriced = documents.unpriced;
                (documents.bodies, source.run.map(|(_, archive)| archive).or_else(|| view.archive(&root, cycle).ok()))
            }
        };

        self.rater = rater;
        let mut encoded = Vec::from_iter(bodies.iter().map(encode));
        let hashed = |(body, bytes): (&BillBody, &Vec<u8>)| BillHash {
            payer: body.payer.clone(),
            currency: body.currency,
            body_hash: body_hash(bytes),
        };
        let bills = bodies.iter().zip(&encoded).map(hashed).collect();
        let is_in_page = run.is_none() && self.has_one_close();
        let mut keep = |bytes: Vec<u8>, hash: Hash| self.contents.insert(hash, bytes).map_or(hash, |_| hash);
        let archive = archive.filter(|_| !is_in_page).map(|bytes| keep(bytes.clone(), blake3::hash(&bytes).into()));
        if !is_in_page {
            encoded.drain(..).for_each(|bytes| _ = keep(bytes.clone(), body_hash(&bytes)));
        }
        BilledRoot {
            bills,
            payables: bodies.iter().map(|body| body.payable).collect(),
            sales: Vec::new(),
            postings: postings(&bodies),
            root,
            cycle,
            run,
            archive,
            unpriced,
            taxed_at_zero: Vec::new(),
            bodies: encoded,
            failure: None,
        }
    }

    /// All bills of a cycle with their bodies, and the archive of its close, from memory or from its page.
    pub fn issued(&mut self, root: &AccountId, cycle: CycleId) -> (Vec<(IssuedBill, BillBody)>, Option<Vec<u8>>) {
        let (mut cycles, mut in_page) = (self.shard.state.view().cycles(root).unwrap(), BTreeMap::new());
        if cycles.is_stored(cycle) {
            let stored = self.shard.stored(root, cycle);
            (cycles, in_page) = (Arc::new(read_record(&stored.record).unwrap()), stored.contents_by_hash());
        }
        let known = |hash: &Hash| in_page.get(hash).or(self.contents.get(hash));
        let bytes = |hash: &Hash| known(hash).map_or_else(|| self.shard.content(hash), Vec::as_slice);
        let bills = cycles.bills_of(cycle).chain(cycles.refunds_of(cycle));
        let bills = bills.map(|(_, bill)| (bill.clone(), decode(bytes(&bill.body_hash)).unwrap()));
        let archive = match cycles.find(cycle).map(|cut| &cut.phase) {
            Some(Phase::Issued { archive, .. }) => Some(bytes(archive).to_vec()),
            _ => None,
        };
        (bills.collect(), archive)
    }

    /// A cycle's issued bills by customer, as the slot's reader gives them.
    pub fn read_month(&mut self, cycle: CycleId) -> BTreeMap<AccountId, Vec<(u64, Timestamp, BillBody)>> {
        let (view, mut writers) = (self.shard.state.view(), ReaderMemory::default());
        let (data, contents) = (view.slot(slot()).unwrap(), |id: &ContentId| Some(self.content(&id.hash).to_vec()));
        let pages = MonthPages::read(data, cycle, &contents);
        let month = pages.by_customer();
        let mut read = |bill: ListedBill<'_>| {
            let body = month.body(&bill, &self.shard.blobs, &mut writers).unwrap();
            assert_eq!(month.bytes(&bill, &self.shard.blobs, &mut writers), Some(encode(&body)));
            assert_eq!((month.payable(&bill), bill.currency), (Some(body.payable), body.currency));
            (bill.number, bill.issued_at, body)
        };
        let bills =
            |root: &Customer| (root.name().clone(), month.bills(root).unwrap().into_iter().map(&mut read).collect());
        data.roots.iter().map(bills).collect()
    }

    /// The bills that closing up to a cycle would issue, for the customers that have a forecast.
    pub fn forecast(&mut self, cycle: CycleId) -> BTreeMap<AccountId, Vec<BillBody>> {
        let view = &self.shard.state.view();
        let data = view.slot(slot()).unwrap();
        let mut forecaster = Forecaster { view, data, blobs: &self.shard.blobs, rater: &mut self.rater };
        let forecast = |customer: &Customer| Some((customer.name().clone(), forecaster.bills(customer, cycle)?));
        data.roots.iter().filter_map(forecast).collect()
    }

    fn content(&self, hash: &Hash) -> &[u8] {
        self.contents.get(hash).map_or_else(|| self.shard.content(hash), Vec::as_slice)
    }

    /// The amounts payable of a customer's bills for a cycle.
    pub fn payables(&mut self, name: &str, month: &str) -> Vec<String> {
        self.issued(&account(name), cycle(month)).0.iter().map(|(_, body)| body.payable.to_string()).collect()
    }

    /// Closes a cycle a day after its end.
    pub fn close(&mut self, month: &str) {
        self.shard.stamp = Timestamp(cycle(month).end().0 + DAY);
        self.cut_all(cycle(month));
        self.settle();
    }

    /// Sends one record at the start of a cycle. `number` is its id, and picks its day.
    pub fn push(&mut self, (name, meter): (&str, &str), cycle: CycleId, quantity: i128, number: u64) -> String {
        self.push_at((name, meter), Timestamp(cycle.start().0 + (number % 2) as i64 * DAY), quantity, number)
    }

    pub fn push_at(&mut self, (name, meter): (&str, &str), start: Timestamp, quantity: i128, number: u64) -> String {
        let row = Row { key: key(name, meter), start, ..rows(name, number, &[quantity]).remove(0) };
        self.shard.send(name, "ids", HeadMode::ById, &[row])
    }

    /// Refunds part of the first bill of a customer's cycle.
    pub fn refund(&mut self, name: &str, cycle: CycleId, amount: &str) -> Result<(), Reason> {
        let root = account(name);
        let number = self.issued(&root, cycle).0.first().ok_or(Reason::CycleNotOpen)?.0.number;
        self.shard.recall(&root, cycle);
        let (amount, reason, reference) = (amount.parse().unwrap(), "outage".to_owned(), amount.to_owned());
        let cause = Cause::Refund(Refund {
            payer: root.clone(),
            number,
            amount,
            reason,
            reference,
            line: None,
            service: None,
            unspent: Vec::new(),
        });
        let started = self.shard.command(Command::StartBillingRun { root, cycle, cause });
        self.settle();
        started.map(drop)
    }

    /// Gives a customer a new version of its contract from a cycle on.
    pub fn change_contract(&mut self, name: &str, from: CycleId, text: &str) -> Result<(), Reason> {
        let text = text.replace("1970-01", &from.to_string()).replace("$customer", name);
        let document = ContractDocument::from_json(text.as_bytes()).unwrap().canonical();
        self.shard.command(Command::PutContract { document, job: String::new() }).map(drop)
    }

    pub fn books(&mut self, action: SlotAction) -> Result<Done, Reason> {
        self.shard.command(Command::Books(Box::new(BooksCommand { slot: slot(), cluster: 1, action })))
    }

    /// Does all that the time asks of the books.
    pub fn look(&mut self) {
        while self.books(SlotAction::Look) == Ok(Done::Changed) {}
    }

    /// All events of the slot, from its pages and from memory.
    pub fn feed(&mut self) -> Vec<event::Event> {
        let feed = self.shard.state.view().slot(slot()).unwrap().books.feed.clone();
        let page = |hash: &Hash| HistoryPage::read(self.shard.content(hash)).unwrap();
        let stored = feed.pages.iter().flat_map(|own| page(&own.hash).feed_entries().unwrap());
        let events = stored.chain(FeedEntry::read_all(feed.tail().1).unwrap()).flat_map(|entry| match entry {
            FeedEntry::Event(event) | FeedEntry::DatedEvent(event, _) => vec![event],
            FeedEntry::Gap { .. } => Vec::new(),
            FeedEntry::PlainBills { cycle, page: hash, dues, .. } => page(&hash).bill_events(cycle, &dues).unwrap(),
        });
        let events: Vec<_> = events.collect();
        assert_eq!(events.len() as u64, feed.last);
        events
    }

    pub fn restart(&mut self) {
        let (hash, mut parts) = (self.shard.state.hash(), Vec::new());
        self.shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
        self.shard.state = State::restore(parts).unwrap();
        assert_eq!(self.shard.state.hash(), hash);
    }

    pub fn plain(&self) -> u64 {
        self.shard.state.totals().plain
    }
}

/// A slot of so many customers with a fee and a discount, whose September is cut.
pub fn cut_slot(machine: u32, customers: usize) -> (TestNode, Vec<String>) {
    let (mut node, names) = (TestNode::under(machine), neighbours(customers));
    let customers: Vec<(&str, u8)> = names.iter().map(|name| (name.as_str(), 1)).collect();
    node.shard.ok(Command::Enrol(enrolment(&customers, Some(&standard(DISCOUNT, FEE)))));
    node.shard.stamp = cycle("2024-09").end();
    node.cut_all(cycle("2024-09"));
    (node, names)
}
