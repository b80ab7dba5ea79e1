//! Invoice numbers stay gapless whatever happens between their reservation and the issue of the bills.

use std::collections::BTreeMap;

use reckoner_core::base::refusal::Reason;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::pricing::catalogue::Catalogue;
use serde_json::json;

use super::support::test_node::*;
use super::support::test_shard::*;
use crate::machine::command::{Command, Done};
use crate::machine::invoicing::due::DueStep;

/// A slot of three imported customers, with the counters of the metadata group.
struct Issuer {
    node: TestNode,
    names: Vec<String>,
    cluster: u128,
    next: BTreeMap<String, u64>,
}

impl Issuer {
    /// September is cut, with these quantities at 0.004 each, so that one unit rounds to a bill of zero.
    fn with_cut(machine: u32, quantities: [i128; 3]) -> Issuer {
        let (mut shard, mut prices) = (TestShard::under(machine, 1 << 20), document("2024-02", "0.004", &[]));
        let invoices = json!({ "pattern": "{year}-{n}", "first": 7, "first_year": 2024 });
        prices["issuer"] = json!({ "name": "A", "numbering": { "invoices": invoices } });
        shard.activate(Catalogue::compile(&serde_json::from_value(prices).unwrap()).unwrap(), 2).unwrap();
        let (mut node, names) = (TestNode::of(shard), neighbours(3));
        node.shard.ok(Command::Enrol(enrolment(&Vec::from_iter(names.iter().map(|name| (name.as_str(), 1))), None)));
        let mut issuer = Issuer { node, names, cluster: 1, next: BTreeMap::new() };
        issuer.cut("2024-09", quantities);
        issuer
    }

    fn cut(&mut self, month: &str, quantities: [i128; 3]) {
        self.node.shard.stamp = self.node.shard.stamp.max(cycle(month).end());
        for (id, (name, quantity)) in (u64::from(cycle(month).ordinal()) * 3..).zip(self.names.iter().zip(quantities)) {
            assert_eq!(self.node.push((name, "bytes"), cycle(month), quantity, id), "1 accepted");
        }
        self.node.cut_all(cycle(month));
    }

    /// Reserves and grants what a command lacks, and returns how many numbers that is.
    fn reserve(&mut self, command: &Command) -> u64 {
        let mut demand = self.node.shard.state.number_demand().unwrap();
        match command {
            Command::BilledPlain { slot, cycle, cut, bills } => demand.add_plain(*slot, (*cycle, *cut), bills),
            Command::Billed { roots, .. } => roots.iter().map(|root| demand.add_root(root)).last().flatten(),
            _ => None,
        };
        let (mut granted, mut count) = (demand.requests(self.cluster), 0);
        for range in granted.slots.iter_mut().flat_map(|own| &mut own.ranges) {
            let next = self.next.entry(range.pattern.clone()).or_insert(range.first);
            (range.first, *next, count) = (*next, *next + range.count, count + range.count);
        }
        self.node.shard.ok(Command::GrantNumbers(granted.clone()));
        self.node.restart();
        assert_eq!(self.node.shard.ok(Command::GrantNumbers(granted)), Done::Unchanged);
        count
    }

    /// Issues a bulk close and all bills that follow from it. Returns how many more numbers that reserves.
    fn issue(&mut self, bulk: Command) -> u64 {
        let mut count = self.reserve(&bulk);
        self.node.shard.ok(bulk);
        while let Some(due) = self.node.shard.state.due(self.node.shard.stamp, 1).pop() {
            let (slot, root, cycle) = (due.slot, due.root, due.cycle);
            let command = match due.step {
                DueStep::Bill { run } => Command::Billed { slot, roots: vec![self.node.fold(root, cycle, run)] },
                DueStep::BillingRun(cause) => Command::StartBillingRun { root, cycle, cause },
                DueStep::SubscriptionEvents => subscription_events(root),
                DueStep::Expiries => self.node.shard.skip_expiries(&root),
                DueStep::Recall => self.node.shard.recall_newest(&root),
                _ => Command::StoreCycle { slot, cycle },
            };
            count += self.reserve(&command);
            self.node.shard.ok(command.clone());
            assert_eq!(self.reserve(&command), 0, "issued bills need no more numbers");
        }
        count
    }

    fn numbers(&mut self, month: &str) -> String {
        let bills = self.names.iter().flat_map(|name| self.node.issued(&account(name), cycle(month)).0);
        bills.map(|(bill, _)| bill.invoice_number.unwrap_or("none".into())).collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn bills_wait_for_their_numbers_and_a_bill_of_zero_gets_none() {
    for machine in 1..=MACHINE_VERSION {
        let mut issuer = Issuer::with_cut(machine, [5, 1, 5]);
        let bulk = issuer.node.fold_slot().unwrap();
        assert_eq!(issuer.node.shard.command(bulk.clone()), Err(Reason::ResourceExhausted));
        assert_eq!((issuer.issue(bulk), issuer.numbers("2024-09").as_str()), (2, "2024-7 none 2024-8"));
    }
}

#[test]
fn a_customer_that_leaves_a_bulk_close_takes_the_number_left_over() {
    let mut issuer = Issuer::with_cut(3, [5; 3]);
    let bulk = issuer.node.fold_slot().unwrap();
    assert_eq!(issuer.reserve(&bulk), 3);
    issuer.node.change_contract(&issuer.names[0], cycle("2024-10"), &standard(DISCOUNT, "")).unwrap();
    assert_eq!((issuer.issue(bulk), issuer.numbers("2024-09").as_str()), (0, "2024-9 2024-7 2024-8"));
}

#[test]
fn a_correction_gets_its_number_whether_or_not_the_bulk_close_drops_it() {
    for is_dropped in [false, true] {
        let mut issuer = Issuer::with_cut(3, [5; 3]);
        let bulk = issuer.node.fold_slot().unwrap();
        issuer.issue(bulk);
        assert_eq!(issuer.node.push((&issuer.names[0], "bytes"), cycle("2024-09"), 5, 1), "1 late");
        issuer.cut("2024-10", [5; 3]);
        let mut bulk = issuer.node.fold_slot().unwrap();
        assert_eq!(issuer.reserve(&bulk), 4);
        if let (Command::BilledPlain { bills, .. }, true) = (&mut bulk, is_dropped) {
            bills[0] = bills[0].without_correction();
        }
        assert_eq!((issuer.issue(bulk), issuer.numbers("2024-10").as_str()), (0, "2024-10 2024-11 2024-12"));
        assert_eq!(issuer.numbers("2024-09"), "2024-7 2024-13 2024-8 2024-9");
        let register = issuer.node.shard.state.view().slot(slot()).unwrap().numbers.clone();
        let cycles = ["2024-6", "2024-12", "2024-13", "2024-14"].map(|number| register.cycle_of(number));
        assert_eq!(cycles, [None, Some(cycle("2024-10")), Some(cycle("2024-09")), None]);
    }
}

#[test]
fn a_new_year_starts_at_one_after_the_bills_under_way() {
    let mut issuer = Issuer::with_cut(MACHINE_VERSION, [5; 3]);
    let bulk = issuer.node.fold_slot().unwrap();
    issuer.reserve(&bulk);
    issuer.node.shard.stamp = time("2025-01-01");
    assert_eq!((issuer.issue(bulk), issuer.numbers("2024-09").as_str()), (0, "2024-7 2024-8 2024-9"));
    issuer.cut("2024-10", [5; 3]);
    let bulk = issuer.node.fold_slot().unwrap();
    assert_eq!((issuer.issue(bulk), issuer.numbers("2024-10").as_str()), (3, "2025-1 2025-2 2025-3"));
}

#[test]
fn numbers_reserved_before_a_restore_are_never_used() {
    let mut issuer = Issuer::with_cut(MACHINE_VERSION, [5; 3]);
    let bulk = issuer.node.fold_slot().unwrap();
    issuer.reserve(&bulk);
    issuer.cluster = 2;
    assert_eq!((issuer.issue(bulk), issuer.numbers("2024-09").as_str()), (3, "2024-10 2024-11 2024-12"));
}

#[test]
fn a_correction_is_numbered_after_the_close_that_makes_it_due() {
    let mut issuer = Issuer::with_cut(MACHINE_VERSION, [5; 3]);
    let bulk = issuer.node.fold_slot().unwrap();
    issuer.issue(bulk);
    assert_eq!(issuer.node.push((&issuer.names[0], "bytes"), cycle("2024-09"), 5, 1), "1 late");
    issuer.cut("2024-10", [5; 3]);
    let bulk = issuer.node.fold_slot().unwrap();
    assert_eq!((issuer.issue(bulk), issuer.numbers("2024-10").as_str()), (4, "2024-10 2024-11 2024-12"));
    assert_eq!(issuer.numbers("2024-09"), "2024-7 2024-13 2024-8 2024-9");
}
