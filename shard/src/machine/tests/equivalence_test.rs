//! An imported customer is the same as one that was applied as documents. Two shards live through the same random
//! months: one has its customers as rows, the other as documents that are written here without the machine's help.
//! Verdicts, counters, contracts and every bill with its number and its chain must be equal.

use proptest::prelude::*;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_ledger::action::{PayerAction, SlotAction};
use reckoner_ledger::cash::payment::Route;
use reckoner_rating::invoicing::kind::Cause;

use super::support::test_node::*;
use super::support::test_shard::*;
use crate::machine::command::{Command, Done};

const CUSTOMERS: usize = 8;

/// An event for one customer, or for all.
#[derive(Clone, Debug)]
enum Event {
    /// So many months before the running one.
    Usage {
        meter: &'static str,
        quantity: i128,
        months_ago: u32,
    },
    LinkAccount,
    /// To one of [`contracts`].
    NewContract(usize),
    /// Of the month before.
    Refund,
    InterimBill,
    Cash,
    NewPrices,
    Restart,
}

fn contracts() -> [Option<String>; CUSTOMERS] {
    let large_credit = CREDIT.replace('3', "70");
    [
        None,
        Some(standard(DISCOUNT, FEE)),
        Some(standard(MINIMUM, FEE)),
        Some(standard(CREDIT, "")),
        Some(standard(&format!("{TAX},{EUROS}"), "")),
        Some(standard(TAX, PLAN)),
        Some(standard(&format!("{large_credit},{TAX}"), "")),
        Some(standard(&format!("{large_credit},{EUROS}"), &PLAN.replace("basic", "pro"))),
    ]
}

fn event() -> impl Strategy<Value = (usize, Event)> {
    let meter = || prop_oneof![Just("bytes"), prop::sample::select(&METERS[..])];
    let usage = |months_ago| {
        (meter(), 1..300_i128).prop_map(move |(meter, quantity)| Event::Usage { meter, quantity, months_ago })
    };
    let any = prop_oneof![
        24 => usage(0), 10 => usage(1), 1 => usage(3), 3 => Just(Event::Restart),
        1 => Just(Event::LinkAccount), 1 => Just(Event::InterimBill), 1 => Just(Event::NewPrices),
        2 => Just(Event::Cash), 2 => Just(Event::Refund), 2 => (1..CUSTOMERS).prop_map(Event::NewContract),
    ];
    (0..CUSTOMERS, any)
}

/// The answer in words. `number` is another one for each event.
fn happen(node: &mut TestNode, name: &str, event: &Event, number: u64, is_closing: bool) -> String {
    let (root, running) = (account(name), node.shard.stamp.cycle());
    match event {
        Event::Usage { meter, quantity, months_ago } => {
            // Every customer has started by the last two days of a month.
            let end = CycleId::from_ordinal(running.ordinal() - months_ago).unwrap().end();
            node.push_at((name, meter), Timestamp(end.0 - (1 + number % 2) as i64 * DAY), *quantity, number)
        }
        Event::LinkAccount => format!("{:?}", node.shard.put(name, &format!(r#","accounts":[{{"id":"{name}-a"}}]"#))),
        Event::NewContract(at) => {
            format!("{:?}", node.change_contract(name, running, contracts()[*at].as_ref().unwrap()))
        }
        Event::Refund if !is_closing && running > cycle("2024-09") => {
            format!("{:?}", node.refund(name, running.previous(), &format!("0.{:02}", 1 + number % 99)))
        }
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
        Event::InterimBill | Event::Refund | Event::Restart => {
            node.restart();
            String::new()
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(crate::sample::seeds(120).count() as u32))]

    /// Each month has events before its cut, and others between the fold of a slot and its bills. Half
    /// of the shards begin under machine version 1 or 3, and are upgraded before or during one of their closes.
    #[test]
    fn rows_and_documents_give_the_same_bills(
        months in prop::collection::vec((prop::collection::vec(event(), 0..20), prop::collection::vec(event(), 0..3)), 1..7),
        upgrade in prop::option::of((0..4_usize, any::<bool>())),
        old in prop::sample::select(&[1, 3][..]),
    ) {
        let names = neighbours(CUSTOMERS);
        let mut both = [(); 2].map(|()| TestNode::under(upgrade.map_or(MACHINE_VERSION, |_| old)));
        for ((at, name), contract) in names.iter().enumerate().zip(contracts()) {
            let day = 1 + at as u8 % 3 * 14;
            let done = both[0].shard.ok(Command::Enrol(enrolment(&[(name, day)], contract.as_deref())));
            prop_assert_eq!(done, Done::Enrolled { same: Vec::new(), refused: Vec::new() });
            both[1].apply_documents(name, day, contract.as_deref());
        }

        let (mut month, mut number) = (cycle("2024-09"), 0);
        let mut live = |both: &mut [TestNode; 2], events: &[(usize, Event)], at, is_closing| {
            for node in both.iter_mut().filter(|_| upgrade == Some((at, is_closing))) {
                node.shard.ok(Command::UpgradeStateMachine { version: MACHINE_VERSION });
            }
            for (who, event) in events {
                number += 1;
                let [row, document] = both.each_mut().map(|node| happen(node, &names[*who], event, number, is_closing));
                assert_eq!(row, document, "{event:?}");
            }
        };
        for (at, (before, between)) in months.iter().enumerate() {
            live(&mut both, before, at, false);
            both.iter_mut().for_each(|node| node.shard.stamp = Timestamp(month.end().0 + DAY));
            let forecast = both[0].forecast(month);
            both.iter_mut().for_each(|node| node.cut_all(month));
            let billed = both[0].fold_slot();
            live(&mut both, between, at, true);
            // An upgrade leaves the cut customers to the close of the new version.
            let is_current = |billed: &Command| upgrade != Some((at, true)) || matches!(billed, Command::Billed { .. });
            billed.into_iter().filter(is_current).for_each(|billed| drop(both[0].shard.ok(billed)));
            both.iter_mut().for_each(TestNode::settle);
            both.iter_mut().for_each(TestNode::look);

            // A forecast has the very bills that are issued, unless something happened in between.
            for (root, bills) in forecast.iter().filter(|_| between.is_empty() && upgrade != Some((at, true))) {
                let issued = [month, month.previous()].map(|cycle| both[0].issued(root, cycle).0).concat();
                let new = issued.into_iter().filter(|(bill, _)| bill.issued_at >= both[0].shard.stamp);
                prop_assert_eq!(bills, &new.map(|(_, body)| body).collect::<Vec<_>>());
            }
            month = month.next();
        }

        for cycle in (cycle("2024-09").ordinal()..=month.ordinal()).filter_map(CycleId::from_ordinal) {
            for (root, read) in both[0].read_month(cycle) {
                let issued = both[1].issued(&root, cycle).0.into_iter();
                prop_assert_eq!(read, issued.map(|(bill, body)| (bill.number, bill.issued_at, body)).collect::<Vec<_>>());
            }
        }

        for root in names.iter().map(|name| account(name)) {
            let [row, document] = both.each_mut().map(|node| {
                let cycles = (cycle("2024-09").ordinal()..=month.ordinal()).filter_map(CycleId::from_ordinal);
                let bills: Vec<_> = cycles.map(|cycle| node.issued(&root, cycle)).collect();
                let view = node.shard.state.view();
                let memberships = view.slot(slot()).unwrap().memberships(&root);
                let books = view.payers(&root, None, (&node.shard.blobs, view.stamp)).unwrap().remove(0).payer;
                // Customers that are closed in bulk raise no events for the start and the renewals of their plans.
                let is_shared = |name: &str| !matches!(name, "subscription.started" | "subscription.renewed");
                let told: Vec<String> = node.feed().iter().filter(|own| own.customer.as_ref() == Some(&root) && is_shared(own.type_name())).map(|own| own.body()).collect();
                let (balances, terms) = (view.cycles(&root).unwrap().balances.clone(), (view.hierarchy(&root), Vec::from_iter(view.contracts(&root).unwrap().iter().map(|version| (version.version, version.effective, version.hash, version.json().into_owned())))));
                (bills, books, told, view.usage(&root, month), balances, terms, memberships)
            });
            let (row, document) = (format!("{row:#?}"), format!("{document:#?}"));
            let differs = row.lines().zip(document.lines()).position(|(one, other)| one != other);
            let around = |text: &str| text.lines().skip(differs.unwrap_or(0).saturating_sub(20)).take(30).collect::<Vec<_>>().join("\n");
            prop_assert!(row == document, "{root} as a row:\n{}\nas documents:\n{}", around(&row), around(&document));
        }
    }
}
