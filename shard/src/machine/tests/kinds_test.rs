//! The kinds of bills through the whole machine, by hand arithmetic: interim bills by date and threshold, purchases,
//! prepayments, shortfalls and refunds; what is due when, what comes once, and what all bills of a cycle come to.

use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::invoicing::kind::{Cause, CreditedUsage, Refund};
use serde_json::json;

use super::support::test_bill_store::{TestBillStore, money};
use super::support::test_shard::{TestShard, account, cycle, document, time};
use crate::machine::command::{BilledRoot, Command, Done};

/// A hierarchy `acme` with interim bills; `a` and `b` pay for themselves.
fn interim(interim: &str) -> TestBillStore {
    let mut shard = TestShard::new();
    let document = format!(
        r#"{{"kind":"Hierarchy","customer":"acme","catalogue":"c","payers":["acme","a","b"],
        "cycles":{{"first":"2024-09","close":"manual","interim":{interim}}}}}"#
    );
    shard.ok(Command::PutHierarchy { document: document.into_bytes(), job: String::new() });
    TestBillStore::of(shard)
}

/// With fees, bytes at a cent.
fn with_fees() -> TestBillStore {
    let mut shard = TestShard::acme();
    let mut document = document("2024-09", "0.01", &[]);
    document["fees"] = json!([
        {"id": "setup", "amount": "100", "period": "once"},
        {"id": "plan", "amount": "30", "period": "month", "in": "advance"},
    ]);
    let document = serde_json::from_value(document).unwrap();
    shard.activate(Catalogue::compile(&document).unwrap_or_else(|problems| panic!("{problems:#?}")), 2).unwrap();
    TestBillStore::of(shard)
}

fn refund_of(number: u64, amount: &str, reference: &str) -> Cause {
    Cause::Refund(Refund {
        payer: account("acme"),
        number,
        amount: amount.parse().unwrap(),
        reason: "a broken promise".to_owned(),
        reference: reference.to_owned(),
        line: None,
        service: None,
        unspent: Vec::new(),
    })
}

fn start_run(name: &str, cause: Cause) -> Command {
    Command::StartBillingRun { root: account("acme"), cycle: cycle(name), cause }
}

fn due(name: &str, cause: Cause) -> Option<(String, Cause)> {
    Some((name.to_owned(), cause))
}

#[test]
fn a_day_has_its_interim_bill_once() {
    let mut store = interim(r#"{"days":[11,20]}"#);
    assert_eq!(store.due("2024-09-10T23:59:59Z"), None);
    assert_eq!(
        store.shard.command(start_run("2024-09", Cause::Day(11))),
        Err(Reason::CycleRunning),
        "it has not begun"
    );
    store.push("2024-09", 150);
    store.shard.stamp = time("2024-09-11");
    assert_eq!(store.due("2024-09-11"), due("2024-09", Cause::Day(11)));
    let claimed = store.shard.ok(start_run("2024-09", Cause::Day(11)));
    store.restart();
    // Another leader proposes it once more; meanwhile more is used, and bills by hand wait.
    assert_eq!(store.shard.ok(start_run("2024-09", Cause::Day(11))), claimed);
    assert_eq!(store.shard.command(start_run("2024-09", Cause::Asked)), Err(Reason::CloseOldestFirst));
    store.push("2024-09", 30);
    assert_eq!(store.bill("2024-09"), money(&["1.5"]));
    assert_eq!(store.shard.command(start_run("2024-09", Cause::Day(11))), Err(Reason::CycleRunning));
    store.restart();
    assert_eq!(store.due("2024-09-19"), None);
    // A day that passed unseen is billed as soon as somebody looks.
    assert_eq!(store.due("2024-09-27"), due("2024-09", Cause::Day(20)));
    store.shard.stamp = time("2024-09-27");
    assert_eq!(store.run_for("2024-09", Cause::Day(20)), money(&["0.3"]));
    assert_eq!(store.due("2024-09-30"), None);
    store.push("2024-09", 7);
    assert_eq!(store.close("2024-09"), money(&["0.07"]));
    // The next cycle has its own days. Both passed unseen: one bill. After its end the close bills everything.
    store.push("2024-10", 4);
    assert_eq!(store.due("2024-10-25"), due("2024-10", Cause::Day(20)));
    store.shard.stamp = time("2024-10-25");
    assert_eq!(store.run_for("2024-10", Cause::Day(20)), money(&["0.04"]));
    assert_eq!((store.due("2024-10-25"), store.due("2024-11-01")), (None, None));
    let expected = [(1, "interim", "1.5"), (2, "interim", "0.3"), (3, "anniversary", "0.07")];
    assert_eq!(store.listed("2024-09"), expected.map(|(number, kind, payable)| (number, kind, payable.to_owned())));
}

#[test]
fn nothing_to_bill_on_a_day_is_no_bill_and_the_day_is_done() {
    let mut store = interim(r#"{"days":[5,11]}"#);
    store.shard.stamp = time("2024-09-11");
    assert_eq!(store.due("2024-09-11"), due("2024-09", Cause::Day(11)));
    assert_eq!(store.run_for("2024-09", Cause::Day(11)), money(&[]));
    assert_eq!(store.due("2024-09-12"), None);
    assert_eq!(
        store.shard.command(start_run("2024-09", Cause::Day(5))),
        Err(Reason::CycleRunning),
        "it went with the 11th"
    );
}

#[test]
fn at_a_threshold_only_who_came_to_it_has_a_bill() {
    let mut store = interim(r#"{"spend":"5"}"#);
    let spend: Money = "5".parse().unwrap();
    let watched = |store: &mut TestBillStore, at: &str| {
        // They are handed out once a minute, to those who looked at what is due before.
        store.shard.state.forget_due_times();
        store.shard.state.due(time(at), usize::MAX);
        let thresholds = store.shard.state.thresholds(time(at));
        assert_eq!(store.shard.state.thresholds(time(at)), []);
        thresholds.iter().map(|own| (own.cycle.to_string(), own.spend)).collect::<Vec<_>>()
    };
    store.push_of("a", "2024-09", 499);
    store.push_of("b", "2024-09", 300);
    assert_eq!(watched(&mut store, "2024-09-30"), [("2024-09".to_owned(), spend)]);
    // Who proposed it was wrong: nobody came to 5.
    assert_eq!(store.run_for("2024-09", Cause::Spend(spend)), money(&[]));
    store.push_of("a", "2024-09", 1);
    store.shard.ok(start_run("2024-09", Cause::Spend(spend)));
    assert_eq!(watched(&mut store, "2024-09-30"), [], "not while bills are being made");
    store.restart();
    assert_eq!(store.bill("2024-09"), money(&["5"]));
    // It begins anew for `a`, and goes on for `b`.
    store.push_of("a", "2024-09", 499);
    store.push_of("b", "2024-09", 201);
    assert_eq!(store.run_for("2024-09", Cause::Spend(spend)), money(&["5.01"]));
    assert_eq!(watched(&mut store, "2024-10-01"), [], "the close bills the rest");
    assert_eq!(store.close("2024-09"), money(&["4.99"]));
}

#[test]
fn purchases_are_bills_of_their_own_and_the_close_has_the_rest() {
    let mut store = with_fees();
    let clauses = r#"{"id":"loyal","mechanism":"percent","kind":"service","percent":"10","scope":{"service":"fees"}}"#;
    let bought = r#"{"id":"start","account":"a","fee":"setup","from":"2024-09-10","at_once":true},
        {"id":"monthly","account":"a","fee":"plan","from":"2024-09-01","at_once":true}"#;
    let later = r#"{"id":"more","account":"b","fee":"setup","from":"2024-09-20","at_once":true},
        {"id":"quiet","account":"b","fee":"setup","from":"2024-09-20"}"#;
    assert_eq!(store.due("2024-09-10"), None);
    store.push("2024-09", 200);
    store.contract(&format!(r#""clauses":[{clauses}],"subscriptions":[{bought}]"#));
    assert_eq!(store.due("2024-09-10"), due("2024-09", Cause::Purchases));
    // 100 + 30, less the discount.
    assert_eq!(store.run_for("2024-09", Cause::Purchases), money(&["117"]));
    assert_eq!(store.due("2024-09-10T23:00:00Z"), None, "looked at once a day");
    store.contract(&format!(r#""clauses":[{clauses}],"subscriptions":[{bought},{later}]"#));
    assert_eq!(store.due("2024-09-10T23:00:00Z"), due("2024-09", Cause::Purchases), "or when the contract is new");
    assert_eq!(store.run_for("2024-09", Cause::Purchases), money(&[]), "the 20th is not there yet");
    store.restart();
    assert_eq!(store.due("2024-09-10T23:00:00Z"), None);
    assert_eq!(store.due("2024-09-20"), due("2024-09", Cause::Purchases));
    store.shard.stamp = time("2024-09-20");
    assert_eq!(store.run_for("2024-09", Cause::Purchases), money(&["90"]));
    // What is bought in October does not wait until September is closed.
    store.shard.stamp = time("2024-10-01");
    assert_eq!(store.due("2024-10-01"), due("2024-10", Cause::Purchases));
    assert_eq!(store.run_for("2024-10", Cause::Purchases), money(&["27"]));
    // Usage 2, fees 100 + 30 + 100 + 100 = 330 less 10 percent = 297; billed are 207: 2 + 297 - 207.
    assert_eq!(store.close("2024-09"), money(&["92"]));
    store.restart();
    assert_eq!(store.close("2024-10"), money(&[]), "October's fee is billed already");
    let expected = [(1, "purchase", "117"), (2, "purchase", "90"), (4, "anniversary", "92")];
    assert_eq!(store.listed("2024-09"), expected.map(|(number, kind, payable)| (number, kind, payable.to_owned())));
}

#[test]
fn a_prepayment_is_bought_once_and_a_larger_one_for_the_rest() {
    let clause = |amount: &str| {
        format!(
            r#""clauses":[{{"id":"advance","mechanism":"prepayment","amount":"{amount}","percent":"10","purchase":true}}]"#
        )
    };
    let mut store = TestBillStore::new(None);
    store.contract(&clause("90"));
    assert_eq!(store.run_for("2024-09", Cause::Purchases), money(&["90"]));
    // Usage of 50: 5 are the discount, 45 are drawn.
    store.push("2024-09", 5_000);
    assert_eq!(store.start_run("2024-09"), money(&["0"]), "nothing is left to be paid");
    assert_eq!(store.close("2024-09"), money(&[]));
    let balances = |store: &mut TestBillStore| {
        let cycles = store.shard.state.view().cycles(&account("acme")).unwrap();
        ["prepayment/advance", "purchase/advance"]
            .map(|name| cycles.balances.get(&name.parse().unwrap()).map(Money::to_string).unwrap_or_default())
    };
    assert_eq!(balances(&mut store), ["45", "90"]);
    // October of another version: 30 more are bought.
    let document = format!(r#"{{"kind":"Contract","customer":"acme","effective":"2024-10",{}}}"#, clause("120"));
    store.shard.ok(Command::PutContract { document: document.into_bytes(), job: String::new() });
    assert_eq!(store.run_for("2024-10", Cause::Purchases), money(&["30"]));
    store.push("2024-10", 10_000);
    // Of 100 the 75 that are left settle 75 / 0.9 = 83.333333333333.
    assert_eq!(store.close("2024-10"), money(&["16.67"]));
    assert_eq!(balances(&mut store), ["120", "120"]);
}

#[test]
fn what_a_year_is_short_of_is_a_bill_of_its_own() {
    let commitment = r#"{"id":"edp","mechanism":"commitment","years":["100"],"until":"2024-10","own_bill":true}"#;
    let mut store = TestBillStore::new(Some(commitment));
    store.push("2024-09", 4_000);
    assert_eq!(store.close("2024-09"), money(&["40"]));
    // Whatever else there is waits for it.
    assert_eq!(store.push("2024-09", 100), "1 late");
    assert_eq!(store.shard.command(start_run("2024-09", Cause::Asked)), Err(Reason::CloseOldestFirst));
    store.restart();
    store.shard.stamp = time("2024-11-01");
    let cut = Command::Cut { root: account("acme"), cycle: cycle("2024-10"), manual: true };
    assert_eq!(store.shard.command(cut), Err(Reason::CloseOldestFirst));
    assert_eq!(store.due("2024-10-01"), due("2024-09", Cause::Shortfall));
    // 100 less 40; what came late is not in it.
    assert_eq!(store.run_for("2024-09", Cause::Shortfall), money(&["60"]));
    assert_eq!(store.due("2024-10-01"), None);
    assert_eq!(store.shard.command(start_run("2024-09", Cause::Shortfall)), Err(Reason::CycleClosed));
    // The correction adds 1 of usage, so that 1 less is missing.
    assert_eq!(store.start_run("2024-09"), money(&["0"]), "more usage, less shortfall");
    // Nothing is committed any more: the next close is searched, and nothing is found.
    store.close("2024-10");
    store.restart();
    assert_eq!(store.due("2024-11-01"), due("2024-10", Cause::Shortfall));
    assert_eq!(store.run_for("2024-10", Cause::Shortfall), money(&[]));
    assert_eq!(store.due("2024-11-01"), None);
}

#[test]
fn a_part_of_a_year_is_settled_by_what_was_used_until_its_end() {
    let commitment = r#"{"id":"edp","mechanism":"commitment","years":["100"],"starts":"2024-09""#;
    let mut store = TestBillStore::new(Some(&format!(r#"{commitment},"until":"2024-10"}}"#)));
    let next = format!(r#"{{"kind":"Contract","customer":"acme","effective":"2024-10","clauses":[{commitment}}}]}}"#);
    store.shard.ok(Command::PutContract { document: next.into_bytes(), job: String::new() });
    store.push("2024-09", 4_000);
    // 40 used, and 60 that the part is short of.
    assert_eq!(store.close("2024-09"), money(&["100"]));
    store.push("2024-10", 3_000);
    assert_eq!(store.close("2024-10"), money(&["30"]));
    // 1 more was used in September, so that 1 less is missing; what October used changes nothing.
    store.push("2024-09", 100);
    assert_eq!(store.start_run("2024-09"), money(&["0"]));
}

#[test]
fn a_correction_says_what_balances_were_before_its_cycle() {
    let mut store = TestBillStore::new(Some(r#"{"id":"promo","mechanism":"credit","amount":"100"}"#));
    store.push("2024-09", 1_000);
    store.close("2024-09");
    store.push("2024-10", 2_000);
    store.close("2024-10");
    // September uses 5 more of the credit, October nothing at all.
    store.push("2024-09", 500);
    store.start_run("2024-09");
    store.push("2024-10", -2_000);
    store.start_run("2024-10");
    let mut changes: Vec<(String, String)> = Vec::new();
    for own in store.bodies.values().filter(|body| body.cycle == cycle("2024-10")).flat_map(|body| &body.balances) {
        changes.push((own.before.to_string(), own.change.to_string()));
    }
    changes.sort();
    assert_eq!(changes, [("10".to_owned(), "20".to_owned()), ("15".to_owned(), "-20".to_owned())]);
}

#[test]
fn a_refund_and_a_correction_pay_back_no_more_than_was_billed() {
    let mut store = TestBillStore::new(None);
    store.push("2024-09", 150);
    store.close("2024-09");
    store.push("2024-09", -50);
    assert_eq!(store.run_for("2024-09", Cause::Asked), money(&["-0.5"]));
    assert_eq!(store.run_for("2024-09", refund_of(1, "1.5", "r1")), money(&["-1"]));
}

#[test]
fn what_was_refunded_is_not_paid_back_again_by_a_correction() {
    let mut store = TestBillStore::new(None);
    store.push("2024-09", 150);
    store.close("2024-09");
    assert_eq!(store.run_for("2024-09", refund_of(1, "1", "r1")), money(&["-1"]));
    // 0.5 were left to pay. A correction of 0.3 takes that much, one of the rest only the last 0.2.
    store.push("2024-09", -30);
    assert_eq!(store.run_for("2024-09", Cause::Decided(CreditedUsage::Separate)), money(&["-0.3"]));
    store.push("2024-09", -120);
    assert_eq!(store.run_for("2024-09", Cause::Asked), money(&["-0.2"]));
    // The refund of 1 still covers what is used from then on, as if it had been corrected at once.
    store.push("2024-09", 40);
    assert_eq!(store.run_for("2024-09", Cause::Asked), money(&["0"]));
    store.push("2024-09", 80);
    assert_eq!(store.run_for("2024-09", Cause::Asked), money(&["0.2"]));
    store.push("2024-09", -120);
    assert_eq!(store.run_for("2024-09", Cause::Asked), money(&["-0.2"]));
    assert_eq!(store.run_for("2024-09", refund_of(1, "1", "r2")), money(&[]), "nothing is left of the bill");
}

/// A majority agrees that there can be no bills.
fn fail(store: &mut TestBillStore, name: &str, run: Option<u64>) -> Done {
    let (bills, postings, failure) = (Vec::new(), Vec::new(), Some("too large".to_owned()));
    let billed = BilledRoot {
        unpriced: None,
        root: account("acme"),
        cycle: cycle(name),
        bills,
        payables: Vec::new(),
        taxed_at_zero: Vec::new(),
        bodies: Vec::new(),
        sales: Vec::new(),
        postings,
        run,
        archive: None,
        failure,
    };
    store.shard.ok(Command::Billed { slot: slot_of("acme"), roots: vec![billed] })
}

#[test]
fn a_cycle_whose_bills_cannot_be_made_counts_again_until_documents_mend_it() {
    let mut store = TestBillStore::new(None);
    store.push("2024-09", 100);
    store.shard.stamp = cycle("2024-09").end();
    let cut = || Command::Cut { root: account("acme"), cycle: cycle("2024-09"), manual: true };
    store.shard.ok(cut());
    assert_eq!(store.push("2024-09", 7), "1 late");
    assert_eq!(
        (fail(&mut store, "2024-09", None), fail(&mut store, "2024-09", None)),
        (Done::Changed, Done::Unchanged)
    );
    assert_eq!(store.push("2024-09", 30), "1 accepted");
    assert_eq!(store.shard.command(cut()), Err(Reason::Unbillable));
    store.restart();
    assert_eq!(store.shard.command(cut()), Err(Reason::Unbillable));
    assert_eq!(store.shard.state.view().unbillable().len(), 1);

    store.contract(r#""clauses":[]"#);
    assert_eq!(store.close("2024-09"), money(&["1.3"]));
    assert_eq!(store.shard.state.view().unbillable().len(), 0);
    // What came between is billed right after.
    assert_eq!(store.due("2024-10-01"), Some(("2024-09".to_owned(), Cause::Late)));
    assert_eq!(store.run_for("2024-09", Cause::Late), money(&["0.07"]));
}

#[test]
fn a_correction_that_cannot_be_made_holds_up_no_close_and_is_tried_again() {
    let mut store = TestBillStore::new(None);
    store.push("2024-09", 100);
    store.close("2024-09");
    store.push("2024-09", 7);
    store.recall("2024-09");
    let run = store.shard.ok(start_run("2024-09", Cause::Asked));
    let Done::Cut { index, .. } = run else { panic!("{run:?}") };
    assert_eq!(fail(&mut store, "2024-09", Some(index)), Done::Changed);
    assert_eq!(store.due("2024-10-01"), None);
    store.push("2024-10", 50);
    assert_eq!(store.close("2024-10"), money(&["0.5"]));
    assert_eq!(store.due("2024-11-01"), Some(("2024-09".to_owned(), Cause::Late)));
    assert_eq!(store.run_for("2024-09", Cause::Late), money(&["0.07"]));
}

#[test]
fn a_refund_is_cut_to_what_the_bill_leaves() {
    let mut store = TestBillStore::new(None);
    store.push("2024-09", 150);
    assert_eq!(store.start_run("2024-09"), money(&["1.5"]));
    store.push("2024-09", 50);
    let first = store.shard.ok(start_run("2024-09", refund_of(1, "1", "r1")));
    store.restart();
    assert_eq!(store.bill("2024-09"), money(&["-1"]));
    // The same again is the same; another under its name is none.
    assert_eq!(store.shard.ok(start_run("2024-09", refund_of(1, "1", "r1"))), first);
    assert!(matches!(first, Done::Cut { .. }));
    assert_eq!(store.shard.command(start_run("2024-09", refund_of(1, "0.2", "r1"))), Err(Reason::VersionConflict));
    assert_eq!(store.close("2024-09"), money(&["0.5"]), "refunds are no part of what the cycle's bills sum to");
    // 1.50 - 1 leaves 0.50, also after the close.
    assert_eq!(store.run_for("2024-09", refund_of(1, "5", "r2")), money(&["-0.5"]));
    assert_eq!(store.run_for("2024-09", refund_of(1, "5", "r3")), money(&[]));
    assert_eq!(store.run_for("2024-09", refund_of(3, "0.5", "r1")), money(&["-0.5"]), "each bill has its own names");
    store.restart();
    let refused = |store: &mut TestBillStore, cause| store.shard.command(start_run("2024-09", cause)).unwrap_err();
    assert_eq!(refused(&mut store, refund_of(2, "1", "r9")), Reason::NotFound, "a refund is not refunded");
    assert_eq!(refused(&mut store, refund_of(9, "1", "r9")), Reason::NotFound);
    for amount in ["0", "-1", "0.001"] {
        assert_eq!(refused(&mut store, refund_of(1, amount, "r9")), Reason::InvalidValue, "{amount}");
    }
    assert_eq!(refused(&mut store, refund_of(1, "1", "")), Reason::InvalidValue);
    let expected = [
        (1, "interim", "1.5"),
        (3, "anniversary", "0.5"),
        (2, "refund", "-1"),
        (4, "refund", "-0.5"),
        (5, "refund", "-0.5"),
    ];
    assert_eq!(store.listed("2024-09"), expected.map(|(number, kind, payable)| (number, kind, payable.to_owned())));
}
