//! A plain customer is the same as one that was applied as documents. Two shards live through the same random months:
//! one has its customers as rows, the other as documents that are written here without the machine's help. Verdicts,
//! counters, contracts and every bill with its number and its chain must be equal.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use proptest::prelude::*;
use serde_json::json;

use super::plain_close::{PLAIN_CUT_MAX, PlainStanding};
use super::plain_fold::{DoubleFold, PlainFold, PlainWriters};
use crate::account::directory::ALWAYS;
use crate::account::document::Close;
use crate::base::hash::Hash;
use crate::base::id::{AccountId, Slot};
use crate::base::refusal::Reason;
use crate::base::time::{CycleId, DAY, Timestamp};
use crate::billing::body::bill::{BillBody, postings};
use crate::billing::body::codec::{body_hash, decode, encode};
use crate::billing::invoicing::cycle::{BillHash, IssuedBill, Phase};
use crate::billing::invoicing::kind::Cause;
use crate::billing::plain::plain_bill::injected_bug;
use crate::books::action::{BooksCommand, PayerAction, SlotAction};
use crate::books::cash::payment::Route;
use crate::books::notify::event;
use crate::books::notify::feed::FeedEntry;
use crate::contract::document::ContractDocument;
use crate::machine::command::*;
use crate::machine::customers::roots::Root;
use crate::machine::invoicing::billing_runs::UsageSelection;
use crate::machine::invoicing::due::DueStep;
use crate::machine::invoicing::history::{HistoryPage, read_record};
use crate::machine::query::View;
use crate::machine::state::State;
use crate::machine::tests::test_shard::*;
use crate::placement::slot_of;
use crate::pricing::catalogue::Catalogue;
use crate::usage::segment_writer::HeadMode;
use crate::usage::series::SeriesKey;

const DISCOUNT: &str = r#"{"id":"d","mechanism":"percent","kind":"cross_service","percent":"10"}"#;
const CREDIT: &str = r#"{"id":"c","mechanism":"credit","amount":"3"}"#;
const MINIMUM: &str = r#"{"id":"m","mechanism":"minimum","amount":"100","payer":"$customer"}"#;
const FEE: &str = r#","subscriptions":[{"id":"s","account":"$customer","fee":"plan","from":"1970-01-01"}]"#;

/// All of them lie in the slot of the first.
fn neighbours(count: usize) -> Vec<String> {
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

fn slot() -> Slot {
    slot_of("c0")
}

/// Bytes with free units and tiers, and a fee of 30 a month.
fn prices(effective: &str, rate: &str) -> Catalogue {
    let mut document = document(effective, rate, &[]);
    let sku = document["skus"][0].as_object_mut().unwrap();
    sku.remove("rate");
    sku.insert("price".to_owned(), json!("p"));
    let tiers = json!([{"up_to": "100", "rate": rate}, {"rate": "0.005"}]);
    document["prices"] = json!([{"id": "p", "model": "graduated", "free_units": "10", "tiers": tiers}]);
    document["terms"] = json!([{"name": "t", "steps": [{"id": "late", "after": "3d"}, {"id": "off", "after": "20d"}]}]);
    document["fees"] = json!([{"id": "plan", "amount": "30", "period": "month"}]);
    Catalogue::compile(&serde_json::from_value(document).unwrap()).unwrap()
}

/// A shard with what a node does and keeps beside it.
struct TestNode {
    shard: TestShard,
    contents: BTreeMap<Hash, Vec<u8>>,
}

impl TestNode {
    fn new() -> TestNode {
        let mut shard = TestShard::new();
        shard.activate(prices("2024-02", "0.02"), 2).unwrap();
        TestNode { shard, contents: BTreeMap::new() }
    }

    /// What a person would apply for such a row.
    fn apply_documents(&mut self, name: &str, day: u8, standard: Option<&str>) {
        self.shard.put(name, "").unwrap();
        self.shard.ok(Command::PutDirectory { account: account(name), root: account(name), periods: vec![ALWAYS] });
        let Some(text) = standard else { return };
        let text = text.replace("1970-01-01", &format!("2024-09-{day:02}")).replace("1970-01", "2024-09");
        let document = ContractDocument::from_json(text.replace("$customer", name).as_bytes()).unwrap().canonical();
        self.shard.ok(Command::PutContract { document, job: String::new() });
    }

    fn cut_all(&mut self, cycle: CycleId) {
        let exceptions: Vec<AccountId> = self.shard.state.view().exceptions().map(|root| root.name().clone()).collect();
        exceptions.into_iter().for_each(|root| drop(self.shard.ok(Command::Cut { root, cycle, manual: true })));
        self.shard.ok(Command::CutPlain { slot: slot(), cycle, manual: true });
    }

    /// The command that bills the plain customers of the slot, as they are now.
    fn fold_plain(&mut self) -> Option<Command> {
        let view = self.shard.state.view();
        let (cycle, cut) = view.slot(slot())?.roots.plain_cut()?;
        let fold = view.fold_plain(slot(), &self.shard.blobs, DoubleFold::Drawn, &mut Default::default()).unwrap();
        self.contents.extend(fold.contents);
        Some(Command::BilledPlain { slot: slot(), cycle, cut, bills: fold.bills })
    }

    /// Takes all steps that are due.
    fn settle(&mut self) {
        if let Some(billed) = self.fold_plain() {
            assert_eq!((self.shard.ok(billed.clone()), self.shard.ok(billed)), (Done::Changed, Done::Unchanged));
        }
        while let Some(due) = self.shard.state.due(self.shard.stamp, 1).pop() {
            let (root, cycle) = (due.root, due.cycle);
            let command = match due.step {
                DueStep::Cut => Command::Cut { root, cycle, manual: false },
                DueStep::BillingRun(cause) => Command::StartBillingRun { root, cycle, cause },
                DueStep::Store => Command::StoreCycle { slot: due.slot, cycle },
                DueStep::Recall => self.shard.recall_newest(&root),
                DueStep::Bill { run } => Command::Billed { slot: due.slot, roots: vec![self.fold(root, cycle, run)] },
            };
            self.shard.ok(command);
        }
    }

    fn fold(&mut self, root: AccountId, cycle: CycleId, run: Option<u64>) -> BilledRoot {
        let view = self.shard.state.view();
        let bytes = |hash: &Hash| self.contents.get(hash).map_or_else(|| self.shard.content(hash), Vec::as_slice);
        let archive = view.archives_of(&root, cycle).map(|all| all.iter().map(bytes).collect::<Vec<_>>().concat());
        let what = if run.is_some() { UsageSelection::AtRun(archive.as_deref()) } else { UsageSelection::OnTime };
        let source = view.fold_source_for(&root, cycle, &self.shard.blobs, what).unwrap();
        let earlier: Vec<_> = source.earlier.iter().map(|bill| decode(bytes(&bill.body_hash)).unwrap()).collect();
        let bodies = source.bills(&earlier).unwrap();
        let archive = source.run.map_or_else(|| view.archive(&root, cycle).unwrap(), |(_, archive)| archive);

        let mut keep = |hash: Hash, bytes| self.contents.insert(hash, bytes).map_or(hash, |_| hash);
        let archive = Some(keep(*blake3::hash(&archive).as_bytes(), archive));
        let bills = bodies.iter().map(|body| {
            let bytes = encode(body);
            BillHash { payer: body.payer.clone(), currency: body.currency, body_hash: keep(body_hash(&bytes), bytes) }
        });
        BilledRoot {
            bills: bills.collect(),
            payables: bodies.iter().map(|body| body.payable).collect(),
            postings: postings(&bodies),
            root,
            cycle,
            run,
            archive,
            failure: None,
        }
    }

    /// All bills of a cycle with their bodies, and the archive of its close, from memory or from its page.
    fn issued(&mut self, root: &AccountId, cycle: CycleId) -> (Vec<(IssuedBill, BillBody)>, Option<Vec<u8>>) {
        let (mut cycles, mut in_page) = (self.shard.state.view().cycles(root).unwrap(), BTreeMap::new());
        if cycles.is_stored(cycle) {
            let stored = self.shard.stored(root, cycle);
            (cycles, in_page) = (Arc::new(read_record(&stored.record).unwrap()), stored.contents_by_hash());
        }
        let known = |hash: &Hash| in_page.get(hash).or(self.contents.get(hash));
        let bytes = |hash: &Hash| known(hash).map_or_else(|| self.shard.content(hash), Vec::as_slice);
        let bills = cycles.bills_of(cycle).map(|(_, bill)| (bill.clone(), decode(bytes(&bill.body_hash)).unwrap()));
        let archive = match cycles.find(cycle).map(|cut| &cut.phase) {
            Some(Phase::Issued { archive, .. }) => Some(bytes(archive).to_vec()),
            _ => None,
        };
        (bills.collect(), archive)
    }

    fn books(&mut self, action: SlotAction) -> Result<Done, Reason> {
        self.shard.command(Command::Books(Box::new(BooksCommand { slot: slot(), cluster: 1, action })))
    }

    /// Does all that the time asks of the books.
    fn look(&mut self) {
        while self.books(SlotAction::Look) == Ok(Done::Changed) {}
    }

    /// All events of the slot, from its pages and from memory.
    fn feed(&mut self) -> Vec<event::Event> {
        let feed = self.shard.state.view().slot(slot()).unwrap().books.feed.clone();
        let page = |hash: &Hash| HistoryPage::read(self.shard.content(hash)).unwrap();
        let stored = feed.pages.iter().flat_map(|own| page(&own.hash).feed_entries().unwrap());
        let events = stored.chain(FeedEntry::read_all(feed.tail().1).unwrap()).flat_map(|entry| match entry {
            FeedEntry::Event(event) => vec![event],
            FeedEntry::Gap { .. } => Vec::new(),
            FeedEntry::PlainBills { cycle, page: hash, dues, .. } => page(&hash).bill_events(cycle, &dues).unwrap(),
        });
        let events: Vec<_> = events.collect();
        assert_eq!(events.len() as u64, feed.last);
        events
    }

    fn restart(&mut self) {
        let (hash, mut parts) = (self.shard.state.hash(), Vec::new());
        self.shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
        self.shard.state = State::restore(parts).unwrap();
        assert_eq!(self.shard.state.hash(), hash);
    }

    fn plain(&self) -> u64 {
        self.shard.state.totals().plain
    }
}

/// What happens to one customer, or to all.
#[derive(Clone, Debug)]
enum Event {
    /// Bytes, so many months before the running one.
    Usage {
        quantity: i128,
        months_ago: u32,
    },
    LinkAccount,
    InterimBill,
    Cash,
    NewPrices,
    Restart,
}

fn event() -> impl Strategy<Value = (usize, Event)> {
    let usage = |months_ago| (1..300_i128).prop_map(move |quantity| Event::Usage { quantity, months_ago });
    let any = prop_oneof![
        20 => usage(0), 2 => usage(1), 1 => usage(3), 3 => Just(Event::Restart),
        1 => Just(Event::LinkAccount), 1 => Just(Event::InterimBill), 1 => Just(Event::NewPrices),
        2 => Just(Event::Cash),
    ];
    (0..8_usize, any)
}

/// The answer in words. `number` is another one for each event.
fn happen(node: &mut TestNode, name: &str, event: &Event, number: u64, is_closing: bool) -> String {
    let (root, running) = (account(name), node.shard.stamp.cycle());
    match event {
        Event::Usage { quantity, months_ago } => {
            let mut row = rows(name, number, &[*quantity]);
            row[0].start = CycleId::from_ordinal(running.ordinal() - months_ago).unwrap().start();
            node.shard.send(name, "ids", HeadMode::ById, &row)
        }
        Event::LinkAccount => format!("{:?}", node.shard.put(name, &format!(r#","accounts":[{{"id":"{name}-a"}}]"#))),
        Event::InterimBill if !is_closing => {
            let started = node.shard.command(Command::StartBillingRun { root, cycle: running, cause: Cause::Asked });
            node.settle();
            format!("{:?}", started.map(drop))
        }
        Event::Cash => {
            let (reference, amount) = (number.to_string().as_str().into(), ("20".parse().unwrap(), None));
            let action = PayerAction::Receive { reference, route: Route::Hand, amount, items: Vec::new() };
            format!("{:?}", node.books(SlotAction::Payer { payer: root.clone(), root, action }))
        }
        Event::NewPrices => {
            format!("{:?}", node.shard.activate(prices(&running.to_string(), &format!("0.0{number}")), 2 + number))
        }
        Event::InterimBill | Event::Restart => {
            node.restart();
            String::new()
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Each month has events before its cut, and others between the fold of the plain customers and their bills.
    #[test]
    fn rows_and_documents_give_the_same_bills(
        months in prop::collection::vec((prop::collection::vec(event(), 0..12), prop::collection::vec(event(), 0..3)), 1..7),
    ) {
        let names = neighbours(8);
        let contracts = [None, Some(standard(DISCOUNT, FEE)), Some(standard(MINIMUM, FEE)), Some(standard(CREDIT, ""))];
        let mut both = [TestNode::new(), TestNode::new()];
        for (at, name) in names.iter().enumerate() {
            let (day, contract) = (1 + at as u8 % 3 * 14, contracts[[0, 1, 2, 1, 1, 2, 1, 3][at]].as_deref());
            let done = both[0].shard.ok(Command::Enrol(enrolment(&[(name, day)], contract)));
            prop_assert_eq!(done, Done::Enrolled { same: Vec::new(), refused: Vec::new() });
            both[1].apply_documents(name, day, contract);
        }

        let (mut month, mut number) = (cycle("2024-09"), 0);
        let mut live = |both: &mut [TestNode; 2], events: &[(usize, Event)], is_closing| {
            for (who, event) in events {
                number += 1;
                let [row, document] = both.each_mut().map(|node| happen(node, &names[*who], event, number, is_closing));
                assert_eq!(row, document, "{event:?}");
            }
        };
        for (before, between) in &months {
            live(&mut both, before, false);
            both.iter_mut().for_each(|node| node.shard.stamp = Timestamp(month.end().0 + DAY));
            both.iter_mut().for_each(|node| node.cut_all(month));
            let billed = both[0].fold_plain();
            live(&mut both, between, true);
            billed.into_iter().for_each(|billed| drop(both[0].shard.ok(billed)));
            both.iter_mut().for_each(TestNode::settle);
            both.iter_mut().for_each(TestNode::look);
            month = month.next();
        }

        for root in names.iter().map(|name| account(name)) {
            let [row, document] = both.each_mut().map(|node| {
                let cycles = (cycle("2024-09").ordinal()..=month.ordinal()).filter_map(CycleId::from_ordinal);
                let bills: Vec<_> = cycles.map(|cycle| node.issued(&root, cycle)).collect();
                let view = node.shard.state.view();
                let memberships = view.slot(slot()).unwrap().memberships(&root);
                let books = view.payers(&root, None, (&node.shard.blobs, view.stamp)).unwrap().remove(0).payer;
                let told: Vec<String> = node.feed().iter().filter(|own| own.customer.as_ref() == Some(&root)).map(|own| own.body()).collect();
                (bills, books, told, view.usage(&root, month), view.hierarchy(&root), view.contracts(&root), memberships)
            });
            prop_assert_eq!(row, document);
        }
    }
}

#[test]
fn plain_bills_are_booked_without_books_until_a_step_is_due() {
    let (mut node, names) = (TestNode::new(), neighbours(300));
    let customers: Vec<(&str, u8)> = names.iter().map(|name| (name.as_str(), 1)).collect();
    let rest = format!(r#"{FEE},"bill_to":[{{"payment_days":10}}]"#);
    node.shard.ok(Command::Enrol(enrolment(&customers, Some(&standard("", &rest)))));
    node.shard.stamp = time("2024-10-02");
    node.cut_all(cycle("2024-09"));
    node.settle();

    // The bills are due on the 12th, and three days later each customer has a step to remember.
    for (day, with_books) in [("2024-10-14", 0), ("2024-10-15", 300)] {
        node.shard.stamp = time(day);
        node.restart();
        node.look();
        let view = node.shard.state.view();
        assert_eq!(view.slot(slot()).unwrap().books.payers(None).count(), with_books);
        let books = view.payers(&account("c0"), None, (&node.shard.blobs, view.stamp)).unwrap().remove(0);
        let item = &books.payer.ledger.items()[0];
        assert_eq!((item.rest.to_string().as_str(), item.due.to_string().as_str()), ("30", "2024-10-12"));
    }
    assert_eq!((node.plain(), node.feed().len()), (300, 600));
    assert_eq!(node.shard.state.view().contents_of(cycle("2024-10")).len(), 1, "the page of the feed");
}

#[test]
fn a_plain_bill_is_what_the_terms_say() {
    let mut node = TestNode::new();
    node.shard.ok(Command::Enrol(enrolment(&[("c0", 16)], Some(&standard(DISCOUNT, FEE)))));
    assert_eq!(node.shard.send("c0", "ids", HeadMode::ById, &rows("c0", 1, &[60])), "1 accepted");
    let mut payables = Vec::new();
    for month in ["2024-09", "2024-10"].map(cycle) {
        node.shard.stamp = month.end();
        node.cut_all(month);
        node.settle();
        let (bill, body) = node.issued(&account("c0"), month).0.remove(0);
        payables.push((bill.number, body.payable.to_string()));
    }

    // (60 - 10) x 0.02 = 1, and 15 of 30 days of 30 are 15; a tenth off. October has the fee alone.
    assert_eq!(payables, [(1, "14.4".to_owned()), (2, "27".to_owned())]);
    assert_eq!(node.plain(), 1, "a fee, free units, tiers and a discount are plain");
    assert_eq!(size_of::<Root>(), 96);
    assert!(node.contents.is_empty(), "their pages are all that is stored");
}

/// A slot of so many customers with a fee and a discount, whose September is cut.
fn cut_slot(customers: usize) -> (TestNode, Vec<String>) {
    let (mut node, names) = (TestNode::new(), neighbours(customers));
    let customers: Vec<(&str, u8)> = names.iter().map(|name| (name.as_str(), 1)).collect();
    node.shard.ok(Command::Enrol(enrolment(&customers, Some(&standard(DISCOUNT, FEE)))));
    node.shard.stamp = cycle("2024-09").end();
    node.cut_all(cycle("2024-09"));
    (node, names)
}

#[test]
fn a_bug_in_either_way_is_found_by_the_drawn_bills() {
    let (mut node, _) = cut_slot(3_000);
    let view = node.shard.state.view();
    let fold =
        |view: &View| view.fold_plain(slot(), &node.shard.blobs, DoubleFold::Drawn, &mut Default::default()).unwrap();
    let bodies = |fold: &PlainFold| fold.bills.iter().map(|bill| bill.body).collect::<Vec<_>>();
    let sound = fold(&view);
    assert!((1..10).contains(&sound.compared) && sound.differences.is_empty() && sound.contents.is_empty());

    // One wrong bill makes all of the slot go both ways, and none of the writer's is issued.
    injected_bug::IS_ON.set(true);
    let wrong_writer = fold(&view);
    injected_bug::IS_ON.set(false);
    assert_eq!((wrong_writer.differences.len(), bodies(&wrong_writer)), (3_000, bodies(&sound)));
    assert!(wrong_writer.bills.iter().all(|bill| bill.archive.is_some()), "their bodies are stored");

    // Only the general fold looks for its catalogue version in the view.
    let without_versions = View { catalogues: Arc::default(), ..view.clone() };
    let wrong_fold = fold(&without_versions);
    assert_eq!((wrong_fold.differences.len(), wrong_fold.bills.len()), (3_000, 0));
}

#[test]
fn no_bill_depends_on_the_slots_that_were_written_before() {
    // Each slot gives the same number to other dimensions, and there are more of those than a writer takes along.
    let (mut node, names) = (TestNode::new(), Vec::from_iter((0..1_500).map(|number| format!("c{number}"))));
    let customers: Vec<(&str, u8)> = (0..).zip(&names).map(|(at, name)| (name.as_str(), (1 + at % 30) as u8)).collect();
    node.shard.ok(Command::Enrol(enrolment(&customers, Some(&standard(DISCOUNT, FEE)))));
    for name in &names {
        let mut rows = rows(name, 1, &[150]);
        rows[0].key = SeriesKey::new(account(name), "s", "bytes", "", "", vec![("class".to_owned(), name.clone())]);
        node.shard.send(name, "p", HeadMode::ById, &rows);
    }

    node.shard.stamp = cycle("2024-09").end();
    let (mut writers, mut compared) = (PlainWriters::default(), 0);
    for slot in BTreeSet::from_iter(names.iter().map(|name| slot_of(name))) {
        node.shard.ok(Command::CutPlain { slot, cycle: cycle("2024-09"), manual: true });
        let view = node.shard.state.view_of(slot);
        let fold = view.fold_plain(slot, &node.shard.blobs, DoubleFold::All, &mut writers).unwrap();
        assert_eq!(fold.differences, []);
        assert!(view.slot(slot).is_some_and(|data| data.counters.records() == fold.compared));
        compared += fold.compared;
    }
    assert_eq!(compared, 1_500);
}

#[test]
fn a_standard_contract_needs_an_exchange_rate_from_each_customers_first_cycle_on() {
    let contract = |since: &str| {
        let rates = format!(r#""rates":[{{"effective":"{since}","rate":"0.9"}}]"#);
        standard(&format!(r#"{{"id":"e","mechanism":"currency","from":"USD","to":"EUR",{rates}}}"#), "")
    };
    let problems = ContractDocument::from_json(contract("2024-10-01").as_bytes()).unwrap().check(None, None);
    assert!(problems.is_empty(), "by itself it has no first cycle: {problems:?}");

    let mut shard = TestShard::new();
    let mut enrol = |since| shard.command(Command::Enrol(enrolment(&[("acme", 1)], Some(&contract(since)))));
    assert_eq!(enrol("2024-10-01"), Err(Reason::InvalidDocument));
    assert_eq!(enrol("2024-09-30"), Ok(Done::Enrolled { same: Vec::new(), refused: Vec::new() }));
}

#[test]
fn a_page_gives_no_other_bill_than_was_issued() {
    let ((mut node, _), september) = (cut_slot(1), cycle("2024-09"));
    node.settle();
    let page = node.shard.state.view().pages_of(september)[0].hash;
    let page = HistoryPage::read(node.shard.content(&page)).unwrap();
    assert!(page.cycle_of(&account("c0"), &node.shard.blobs).is_ok_and(|found| found.is_some()));
    injected_bug::IS_ON.set(true);
    let refusal = page.cycle_of(&account("c0"), &node.shard.blobs).unwrap_err().to_string();
    injected_bug::IS_ON.set(false);
    assert!(refusal.contains("payable 27,"), "{refusal}");
}

#[test]
fn a_month_that_comes_back_is_the_newest_and_brings_its_contents() {
    let ((mut node, _), root, september) = (cut_slot(1), account("c0"), cycle("2024-09"));
    node.settle();
    let stale = node.shard.recall_newest(&root);
    node.shard.stamp = september.next().end();
    node.cut_all(september.next());
    node.settle();
    assert_eq!((node.shard.command(stale.clone()), node.plain()), (Err(Reason::VersionConflict), 1));

    let newest = node.shard.recall_newest(&root);
    assert_eq!((node.shard.ok(newest), node.shard.ok(stale)), (Done::Changed, Done::Changed));
    let named = node.shard.state.view().contents_of(september);
    assert_eq!(
        named.iter().filter(|id| !node.shard.content(&id.hash).is_empty()).count(),
        3,
        "a page, a body and an archive"
    );
}

#[test]
fn what_is_refused_or_changes_nothing_leaves_a_customer_plain() {
    let mut node = TestNode::new();
    node.shard.ok(Command::Enrol(enrolment(&[("c0", 1)], Some(&standard(DISCOUNT, "")))));
    let before = node.shard.state.view().digest().slots;
    let (root, september, job) = (account("c0"), cycle("2024-09"), String::new());
    let contract = node.shard.state.view().contracts(&root).unwrap()[0].document.to_vec();
    let directory = |root| Command::PutDirectory { account: account("c0"), root: account(root), periods: vec![ALWAYS] };
    for (command, expected) in [
        (Command::Cut { root: root.clone(), cycle: september, manual: true }, Err(Reason::CycleRunning)),
        (Command::CutPlain { slot: slot(), cycle: september, manual: true }, Err(Reason::CycleRunning)),
        (billed(&root, september, 1), Err(Reason::CycleNotOpen)),
        (
            Command::PutHierarchy { document: hierarchy("c0", "2024-10", ""), job: job.clone() },
            Err(Reason::VersionConflict),
        ),
        (
            Command::PutHierarchy { document: hierarchy("c0", "2024-09", ""), job: "new".to_owned() },
            Ok(Done::Unchanged),
        ),
        (Command::PutContract { document: contract, job }, Ok(Done::Unchanged)),
        (directory("c0"), Ok(Done::Unchanged)),
        (directory("other"), Err(Reason::VersionConflict)),
    ] {
        assert_eq!(node.shard.command(command.clone()), expected, "{command:?}");
        assert_eq!((node.plain(), &node.shard.state.view().digest().slots), (1, &before), "{command:?}");
    }
}

#[test]
fn each_row_has_its_verdict() {
    let mut node = TestNode::new();
    node.shard.ok(Command::PutDirectory { account: account("taken"), root: account("acme"), periods: vec![ALWAYS] });
    let mut verdicts = |customers: &[(&str, u8)], contract: Option<&str>| {
        let Done::Enrolled { same, refused } = node.shard.command(Command::Enrol(enrolment(customers, contract)))?
        else {
            panic!("an enrolment answers verdicts")
        };
        Ok((same, refused.into_iter().map(|(at, refusal)| (at, refusal.reason)).collect::<Vec<_>>()))
    };
    let (fee, conflict) = (standard("", FEE), Reason::VersionConflict);
    let rows = [("a", 1), ("a", 1), ("a", 2), ("taken", 1), ("b", 31), ("b", 30)];
    assert_eq!(
        verdicts(&rows, Some(&fee)),
        Ok((vec![1], vec![(2, conflict), (3, conflict), (4, Reason::InvalidValue)]))
    );
    assert_eq!(verdicts(&[("a", 1)], None), Ok((Vec::new(), vec![(0, conflict)])));
    assert_eq!(verdicts(&[("c", 1)], Some(&fee.replace("plan", "unknown"))), Err(Reason::InvalidDocument));
    assert_eq!(node.plain(), 2);

    // An exception is judged as strictly.
    node.shard.put("a", r#","accounts":[{"id":"linked"}]"#).unwrap();
    for (contract, same) in [(Some(fee.as_str()), 1), (None, 0)] {
        let done = node.shard.ok(Command::Enrol(enrolment(&[("a", 1)], contract)));
        assert!(matches!(&done, Done::Enrolled { same: own, .. } if own.len() == same), "{done:?}");
    }
}

#[test]
fn cohorts_are_due_by_their_own_grace() {
    let (mut node, names, september) = (TestNode::new(), neighbours(3), cycle("2024-09"));
    for (name, (close, grace)) in
        names.iter().zip([(Close::Automatic, "1d"), (Close::Automatic, "2d"), (Close::Manual, "0h")])
    {
        node.shard.ok(Command::Enrol(Enrolment {
            close,
            grace: grace.parse().unwrap(),
            ..enrolment(&[(name, 1)], None)
        }));
    }
    for (day, cuts, issued) in [("2024-10-01", 0, 0), ("2024-10-02", 1, 1), ("2024-10-03", 1, 2), ("2024-10-20", 0, 2)]
    {
        node.shard.stamp = time(day);
        let due = node.shard.state.plain_due(time(day));
        assert_eq!(due.iter().map(|due| due.customers).sum::<u32>(), cuts, "{day}");
        node.shard.ok(Command::CutPlain { slot: slot(), cycle: september, manual: false });
        assert_eq!(node.shard.state.plain_due(time(day)).iter().filter(|due| due.cut.is_some()).count(), cuts as usize);
        node.settle();
        let standing = node.shard.state.view().slot(slot()).unwrap().plain_standing(september);
        assert_eq!(standing, PlainStanding { open: 3 - issued, issued, ..PlainStanding::default() }, "{day}");
    }
}

#[test]
fn a_crowded_slot_is_closed_in_several_cuts() {
    let (mut node, september) = (TestNode::new(), cycle("2024-09"));
    let names = neighbours(PLAIN_CUT_MAX + 1);
    let customers: Vec<(&str, u8)> = names.iter().map(|name| (name.as_str(), 1)).collect();
    node.shard.ok(Command::Enrol(enrolment(&customers, Some(&standard("", FEE)))));
    node.shard.stamp = september.end();
    for bills in [PLAIN_CUT_MAX, PLAIN_CUT_MAX + 1] {
        node.cut_all(september);
        node.restart();
        node.settle();
        assert_eq!(node.shard.state.view().slot(slot()).unwrap().plain_standing(september).bills, bills as u64);
    }
    assert!(node.shard.state.view().pages_of(september).len() > 2, "records fill several pages");
    assert!(names.iter().step_by(1_000).all(|name| node.issued(&account(name), september).0.len() == 1));
}
