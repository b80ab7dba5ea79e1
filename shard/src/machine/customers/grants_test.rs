//! Credits, coupons and top-ups that calls add to a contract. Bytes cost a cent.

use crate::base::money::Money;
use crate::base::refusal::Reason;
use crate::billing::invoicing::kind::Cause;
use crate::contract::balance::BalanceKind;
use crate::contract::document_clause::CreditStage;
use crate::contract::grant_request::{Benefit, ClauseGrant, GrantRequest};
use crate::contract::grants::AutoTopUpDocument;
use crate::machine::amendment::Amendment;
use crate::machine::command::{Command, Done};
use crate::machine::invoicing::billing_runs::UsageSelection;
use crate::machine::tests::test_bill_store::{TestBillStore, money};
use crate::machine::tests::test_shard::{TestShard, account, cycle, enrolment, time};

const VAT: &str = r#"{"id":"vat","mechanism":"tax","rates":[{"name":"VAT","percent":"20"}]}"#;
const PREPAID: &str = r#"{"id":"paid","mechanism":"prepayment","amount":"100","purchase":true}"#;

fn amount(text: &str) -> Money {
    text.parse().unwrap()
}

fn clause(id: &str, benefit: Benefit, months: Option<u32>) -> GrantRequest {
    GrantRequest::Clause(ClauseGrant { id: id.to_owned(), text: None, benefit, effective: None, months })
}

fn credit(id: &str, value: &str) -> GrantRequest {
    clause(id, Benefit::Credit(amount(value), CreditStage::Before), None)
}

fn top_up(id: &str, value: &str) -> GrantRequest {
    GrantRequest::TopUp { id: id.to_owned(), prepayment: None, amount: amount(value), is_automatic: false }
}

/// Buys 50 whenever less than 20 is left.
fn rule(limit: u32) -> GrantRequest {
    let rule = AutoTopUpDocument { below: "20".to_owned(), amount: "50".to_owned(), limit: Some(limit) };
    GrantRequest::AutoTopUp { prepayment: None, rule: Some(rule) }
}

fn command(Amendment { document, replaces, .. }: Amendment) -> Command {
    Command::AmendContract { document, replaces, event: None }
}

fn prepare(shard: &mut TestShard, request: &GrantRequest) -> Result<Command, Reason> {
    let view = shard.state.view();
    let granted = view.grant(&account("acme"), request, shard.stamp.cycle(), &shard.blobs);
    granted.and_then(|(amendment, _)| view.grant_command(amendment)).map_err(|refusal| refusal.reason)
}

fn grant(store: &mut TestBillStore, request: &GrantRequest) -> Result<Done, Reason> {
    let command = prepare(&mut store.shard, request)?;
    store.shard.command(command)
}

fn apply(store: &mut TestBillStore, effective: &str, rest: &str) -> Result<Done, Reason> {
    let document = format!(r#"{{"kind":"Contract","customer":"acme","effective":"{effective}",{rest}}}"#);
    store.shard.command(Command::PutContract { document: document.into_bytes(), job: String::new() })
}

fn bill_100(store: &mut TestBillStore, month: &str) -> Vec<Money> {
    store.push(month, 10_000);
    store.close(month)
}

/// Proposes each automatic top-up twice, as two leaders might, and returns the purchase bills.
fn buy_due(store: &mut TestBillStore, month: &str) -> Vec<Money> {
    loop {
        let (view, blobs) = (store.shard.state.view(), &store.shard.blobs);
        let source = view.fold_source_for(&account("acme"), cycle(month), blobs, UsageSelection::OnTime).unwrap();
        let Some(due) = view.due_top_up(&source, blobs).unwrap().map(command) else { break };
        assert_eq!((store.shard.ok(due.clone()), store.shard.ok(due)), (Done::Changed, Done::Unchanged));
    }
    store.run_for(month, Cause::Purchases)
}

fn liability(store: &mut TestBillStore) -> Money {
    let posted = store.shard.state.view().cycles(&account("acme")).unwrap().posted();
    Money(posted.iter().filter(|(key, _)| key.kind == BalanceKind::Liability).map(|(_, own)| own.0).sum())
}

#[test]
fn a_grant_lasts_for_its_months_however_often_it_is_repeated() {
    let percent = || Benefit::PercentOff("25".to_owned());
    for (benefit, months, expected) in [
        (Benefit::Credit(amount("130"), CreditStage::Before), None, ["0", "70", "100"]),
        (Benefit::Credit(amount("130"), CreditStage::After), Some(1), ["0", "100", "100"]),
        (percent(), Some(1), ["75", "100", "100"]),
        (percent(), None, ["75", "75", "75"]),
        (Benefit::AmountOff(amount("30")), Some(2), ["70", "70", "100"]),
        (Benefit::AmountOff(amount("130")), Some(1), ["0", "100", "100"]),
    ] {
        let (mut store, request) = (TestBillStore::new(None), clause("promo", benefit, months));
        assert_eq!(grant(&mut store, &request), Ok(Done::Changed));
        let bills = ["2024-09", "2024-10", "2024-11"].map(|month| {
            assert_eq!(grant(&mut store, &request), Ok(Done::Unchanged));
            bill_100(&mut store, month)
        });
        assert_eq!(bills.concat(), money(&expected), "{request:?}");
    }
}

#[test]
fn a_grant_that_a_close_overtakes_is_prepared_again_for_the_next_cycle() {
    let (mut store, request) = (TestBillStore::new(None), clause("promo", Benefit::AmountOff(amount("30")), Some(1)));
    let overtaken = prepare(&mut store.shard, &request).unwrap();
    assert_eq!(bill_100(&mut store, "2024-09"), money(&["100"]));
    assert_eq!(store.shard.command(overtaken), Err(Reason::PreconditionFailed));
    assert_eq!(grant(&mut store, &request), Ok(Done::Changed));
    assert_eq!(bill_100(&mut store, "2024-10"), money(&["70"]));
}

#[test]
fn the_second_of_two_simultaneous_grants_is_prepared_again() {
    let mut store = TestBillStore::new(None);
    let stale = prepare(&mut store.shard, &credit("second", "20")).unwrap();
    grant(&mut store, &credit("first", "10")).unwrap();
    assert_eq!(store.shard.command(stale), Err(Reason::VersionConflict));
    grant(&mut store, &credit("second", "20")).unwrap();
    assert_eq!(bill_100(&mut store, "2024-09"), money(&["70"]));
}

#[test]
fn a_plain_customer_gets_a_grant() {
    let mut store = TestBillStore::of(TestShard::new());
    store.shard.ok(Command::Enrol(enrolment(&[("acme", 1)], None)));
    store.push_of("acme", "2024-09", 10_000);
    grant(&mut store, &credit("sorry", "10")).unwrap();
    store.restart();
    assert_eq!(store.close("2024-09"), money(&["90"]));
}

#[test]
fn a_file_keeps_the_grants_that_it_does_not_list() {
    let mut store = TestBillStore::new(Some(PREPAID));
    grant(&mut store, &clause("half", Benefit::PercentOff("50".to_owned()), None)).unwrap();
    grant(&mut store, &top_up("order", "30")).unwrap();
    assert_eq!(apply(&mut store, "2024-09", &format!(r#""clauses":[{PREPAID}]"#)), Ok(Done::Unchanged));
    assert_eq!(bill_100(&mut store, "2024-09"), money(&["130"]));

    // The prepayment of a top-up has to stay, and a grant is replaced only on request.
    let tenth = r#"{"id":"half","mechanism":"percent","kind":"cross_service","percent":"10"}"#;
    let replacing = format!(r#""clauses":[{PREPAID},{tenth}]"#);
    assert_eq!(apply(&mut store, "2024-10", r#""clauses":[]"#), Err(Reason::InvalidDocument));
    assert_eq!(apply(&mut store, "2024-10", &replacing), Err(Reason::InvalidDocument));
    apply(&mut store, "2024-10", &format!(r#""clauses":[{PREPAID},{VAT}]"#)).unwrap();
    assert_eq!(bill_100(&mut store, "2024-10"), money(&["0"]));
    apply(&mut store, "2024-11", &format!(r#"{replacing},"grants":{{"clauses":["half"]}}"#)).unwrap();
    // 90 less the remaining 130 - 50 - 50.
    assert_eq!(bill_100(&mut store, "2024-11"), money(&["60"]));
}

#[test]
fn a_request_that_cannot_take_effect_as_asked_is_rejected() {
    let mut store = TestBillStore::new(Some(r#"{"id":"spent","mechanism":"credit","amount":"5"}"#));
    bill_100(&mut store, "2024-09");
    store.contract_from("2024-10", &format!(r#""clauses":[{PREPAID},{VAT}]"#));
    grant(&mut store, &credit("sorry", "10")).unwrap();
    grant(&mut store, &top_up("order", "10")).unwrap();
    let (id, prepayment) = ("new".to_owned(), Some("payd".to_owned()));
    for (request, reason) in [
        (credit("sorry", "11"), Reason::VersionConflict),
        (credit("vat", "10"), Reason::VersionConflict),
        (credit("tax-rates", "10"), Reason::VersionConflict),
        (credit("spent", "10"), Reason::VersionConflict),
        (top_up("order", "11"), Reason::VersionConflict),
        (top_up("new", "1000000000000000"), Reason::InvalidDocument),
        (GrantRequest::TopUp { id, prepayment, amount: Money::ONE, is_automatic: false }, Reason::InvalidValue),
        (clause("new", Benefit::PercentOff("101".to_owned()), None), Reason::InvalidDocument),
        (clause("new", Benefit::AmountOff(Money::ONE), Some(0)), Reason::InvalidValue),
        (clause("new", Benefit::AmountOff(Money::ONE), Some(u32::MAX)), Reason::InvalidValue),
        (rule(3), Reason::InvalidValue),
    ] {
        assert_eq!(grant(&mut store, &request), Err(reason), "{request:?}");
    }
    store.contract_from("2024-12", &format!(r#""clauses":[{PREPAID}]"#));
    assert_eq!(grant(&mut store, &credit("new", "10")), Err(Reason::EffectiveTooEarly));
}

#[test]
fn grants_wait_for_the_upgrade() {
    let mut old = TestShard::under(1, 1 << 20);
    old.put("acme", "").unwrap();
    assert_eq!(prepare(&mut old, &credit("sorry", "10")).err(), Some(Reason::InvalidDocument));
    let command = prepare(&mut TestShard::acme(), &credit("sorry", "10")).unwrap();
    assert_eq!(old.command(command), Err(Reason::InvalidDocument));
}

#[test]
fn a_top_up_in_the_grace_period_is_billed_once() {
    let mut store = TestBillStore::new(Some(VAT));
    grant(&mut store, &top_up("first", "80")).unwrap();
    assert_eq!(store.run_for("2024-09", Cause::Purchases), money(&["96"]));
    store.shard.stamp = time("2024-10-01");
    grant(&mut store, &top_up("second", "50")).unwrap();
    assert_eq!(store.run_for("2024-10", Cause::Purchases), money(&["60"]));
    assert_eq!(grant(&mut store, &top_up("second", "50.00")), Ok(Done::Unchanged));
    assert_eq!((bill_100(&mut store, "2024-09"), liability(&mut store)), (money(&["0"]), amount("30")));
    // (100 - 30) x 1.2
    assert_eq!((bill_100(&mut store, "2024-10"), liability(&mut store)), (money(&["84"]), Money::ZERO));
}

#[test]
fn a_prepayment_tops_itself_up_to_its_limit() {
    let mut store = TestBillStore::new(Some(VAT));
    assert_eq!(grant(&mut store, &rule(32)), Err(Reason::InvalidDocument));
    grant(&mut store, &rule(4)).unwrap();
    store.restart();
    let now = store.shard.stamp;
    store.shard.state.due(now, usize::MAX);
    assert_eq!(store.shard.state.spend_checks(now).top_ups, [(account("acme"), cycle("2024-09"))]);

    // A top-up costs 50 x 1.2. The balance is 0, then exactly 20, then 19.99, and then far below zero.
    assert_eq!(buy_due(&mut store, "2024-09"), money(&["60"]));
    for (cents, bills) in [(3_000, &[][..]), (1, &["60"]), (46_999, &["120"])] {
        store.push("2024-09", cents);
        assert_eq!(buy_due(&mut store, "2024-09"), money(bills), "{cents}");
    }
    assert_eq!(liability(&mut store), amount("200"));
    // (500 - 200) x 1.2
    assert_eq!((store.close("2024-09"), liability(&mut store)), (money(&["360"]), Money::ZERO));

    assert_eq!(buy_due(&mut store, "2024-10"), money(&["60"]));
    grant(&mut store, &GrantRequest::AutoTopUp { prepayment: None, rule: None }).unwrap();
    store.push("2024-10", 4_000);
    assert_eq!(buy_due(&mut store, "2024-10"), []);
    assert_eq!((store.close("2024-10"), liability(&mut store)), (money(&["0"]), amount("10")));
}
