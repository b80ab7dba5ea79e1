//! Credits, coupons and top-ups that calls add to a contract. Bytes cost a cent.

use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::{MINUTE, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_terms::balance::BalanceKind;
use reckoner_terms::changes::grant_request::{Benefit, ClauseGrant, GrantRequest};
use reckoner_terms::changes::grants::AutoTopUpDocument;
use reckoner_terms::changes::request::ChangeRequest;
use reckoner_terms::document::clause::CreditStage;

use crate::machine::command::{Command, Done};
use crate::machine::customers::amendment::NO_CONTRACT;
use crate::machine::invoicing::billing_runs::UsageSelection;
use crate::machine::tests::support::test_bill_store::{TestBillStore, money};
use crate::machine::tests::support::test_shard::{TestShard, account, cycle, enrolment, time};

pub(super) const VAT: &str = r#"{"id":"vat","mechanism":"tax","rates":[{"name":"VAT","percent":"20"}]}"#;
const PREPAID: &str = r#"{"id":"paid","mechanism":"prepayment","amount":"100","purchase":true}"#;

fn amount(text: &str) -> Money {
    text.parse().unwrap()
}

pub(super) fn clause(id: &str, benefit: Benefit, months: Option<u32>) -> GrantRequest {
    GrantRequest::Clause(ClauseGrant {
        id: id.to_owned(),
        text: None,
        benefit,
        effective: None,
        months,
        requested_at: None,
    })
}

pub(in crate::machine) fn credit(id: &str, value: &str) -> GrantRequest {
    clause(id, Benefit::Credit(amount(value), CreditStage::Before), None)
}

pub(in crate::machine) fn top_up(id: &str, value: &str) -> GrantRequest {
    GrantRequest::TopUp {
        id: id.to_owned(),
        prepayment: None,
        amount: amount(value),
        is_automatic: false,
        expires_after: None,
    }
}

/// Buys 50 whenever less than 20 is left.
fn rule(limit: u32) -> GrantRequest {
    let rule = AutoTopUpDocument {
        below: "20".to_owned(),
        amount: "50".to_owned(),
        limit: Some(limit),
        after_payment: false,
        expires_after: None,
    };
    GrantRequest::AutoTopUp { prepayment: None, rule: Some(rule) }
}

fn prepare(store: &mut TestBillStore, request: &GrantRequest) -> Command {
    store.propose(ChangeRequest::Grant(request.clone())).unwrap().unwrap()
}

pub(in crate::machine) fn grant(store: &mut TestBillStore, request: &GrantRequest) -> Result<Done, Reason> {
    store.change(ChangeRequest::Grant(request.clone()))
}

/// Returns the invoice that the top-up's own log entry issues.
fn buy(store: &mut TestBillStore, id: &str, value: &str) -> Vec<Money> {
    let command = prepare(store, &top_up(id, value));
    Vec::from_iter(store.execute(command).unwrap().1)
}

fn end(store: &mut TestBillStore, id: &str, until: Option<&str>) -> Result<Done, Reason> {
    store.change(ChangeRequest::EndGrant { id: id.to_owned(), until: until.map(cycle) })
}

pub(super) fn apply(store: &mut TestBillStore, effective: &str, rest: &str) -> Result<Done, Reason> {
    let document = format!(r#"{{"kind":"Contract","customer":"acme","effective":"{effective}",{rest}}}"#);
    store.shard.command(Command::PutContract { document: document.into_bytes(), job: String::new() })
}

fn bill_100(store: &mut TestBillStore, month: &str) -> Vec<Money> {
    store.push(month, 10_000);
    store.close(month)
}

/// Proposes each automatic top-up twice, as two leaders might, and returns the purchase bills.
fn buy_due(store: &mut TestBillStore, month: &str) -> Vec<Money> {
    let mut invoices = Vec::new();
    loop {
        let (view, blobs) = (store.shard.state.view(), &store.shard.blobs);
        let source = view.fold_source_for(&account("acme"), cycle(month), blobs, UsageSelection::OnTime).unwrap();
        let Some(due) = view.top_up_command((&source, &[]), 0, blobs).unwrap() else { return invoices };
        invoices.extend(store.execute(due.clone()).unwrap().1);
        assert_eq!(store.shard.command(due), Err(Reason::PreconditionFailed));
    }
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
    let overtaken = prepare(&mut store, &request);
    assert_eq!(bill_100(&mut store, "2024-09"), money(&["100"]));
    assert_eq!(store.shard.command(overtaken), Err(Reason::PreconditionFailed));
    assert_eq!(grant(&mut store, &request), Ok(Done::Changed));
    assert_eq!(bill_100(&mut store, "2024-10"), money(&["70"]));
}

#[test]
fn simultaneous_top_ups_report_the_new_total() {
    let mut store = TestBillStore::new(None);
    let commands = [top_up("a", "5"), top_up("b", "7"), top_up("a", "6")].map(|grant| prepare(&mut store, &grant));
    let totals = commands.map(|command| match store.execute(command)?.0 {
        Done::ToppedUp(grant) => Ok(grant.amount.unwrap()),
        other => panic!("{other:?}"),
    });
    assert_eq!(totals, [Ok(amount("5")), Ok(amount("12")), Err(Reason::VersionConflict)]);
}

#[test]
fn simultaneous_grants_do_not_conflict() {
    let mut store = TestBillStore::new(None);
    let requests = [credit("a", "10"), top_up("b", "5"), credit("c", "20"), top_up("d", "7")];
    for command in requests.map(|request| prepare(&mut store, &request)) {
        assert_ne!(store.execute(command.clone()).unwrap().0, Done::Unchanged);
        assert_eq!(store.execute(command), Ok((Done::Unchanged, None)));
    }
    assert_eq!(store.due("2024-09-29"), None);
    assert_eq!(bill_100(&mut store, "2024-09"), money(&["58"]));
}

#[test]
fn grants_reach_a_scheduled_contract() {
    let mut store = TestBillStore::new(None);
    store.contract_from("2024-11", &format!(r#""clauses":[{VAT}]"#));
    grant(&mut store, &credit("sorry", "10")).unwrap();
    grant(&mut store, &clause("promo", Benefit::AmountOff(amount("30")), None)).unwrap();
    assert_eq!(buy(&mut store, "order", "150"), money(&["150"]));
    end(&mut store, "promo", Some("2024-12")).unwrap();
    // The wallet pays 60, 70 and 20. November is (70 - 20) x 1.2.
    let bills = ["2024-09", "2024-10", "2024-11", "2024-12"].map(|month| bill_100(&mut store, month));
    assert_eq!(bills.concat(), money(&["0", "0", "60", "120"]));
}

#[test]
fn a_grant_ends_without_changing_an_invoice() {
    let mut store = TestBillStore::new(Some(VAT));
    let (half, mistake) = (clause("half", Benefit::PercentOff("50".to_owned()), None), credit("mistake", "500"));
    grant(&mut store, &half).unwrap();
    store.push("2024-09", 10_000);
    assert_eq!(store.start_run("2024-09"), money(&["60"]));
    grant(&mut store, &mistake).unwrap();
    assert_eq!(end(&mut store, "mistake", Some("2024-09")), Ok(Done::Changed));
    assert_eq!(end(&mut store, "half", Some("2024-09")), Err(Reason::EffectiveTooEarly));
    assert_eq!(end(&mut store, "half", None), Ok(Done::Changed));
    assert_eq!(bill_100(&mut store, "2024-09"), money(&["60"]));

    store.restart();
    for (id, request) in [("half", &half), ("mistake", &mistake)] {
        assert_eq!([end(&mut store, id, None), grant(&mut store, request)], [Ok(Done::Unchanged), Ok(Done::Unchanged)]);
    }
    assert_eq!(grant(&mut store, &credit("mistake", "5")), Err(Reason::VersionConflict));
    assert_eq!(bill_100(&mut store, "2024-10"), money(&["120"]));
    buy(&mut store, "order", "10");
    assert_eq!(end(&mut store, "vat", None), Err(Reason::NotFound));
    assert_eq!(end(&mut store, "prepaid", None), Err(Reason::InvalidValue));
}

#[test]
fn an_old_export_of_the_contract_does_not_repeat_merged_top_ups() {
    let (mut store, mut exports) = (TestBillStore::new(None), Vec::new());
    for number in 0..40 {
        buy(&mut store, &format!("order-{number}"), "2");
        exports.push(store.shard.state.view().contracts(&account("acme")).unwrap().last().unwrap().json().into_owned());
    }
    for document in exports {
        assert_eq!(store.shard.ok(Command::PutContract { document, job: String::new() }), Done::Unchanged);
    }
    assert_eq!(bill_100(&mut store, "2024-09"), money(&["20"]));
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
        (
            GrantRequest::TopUp { id, prepayment, amount: Money::ONE, is_automatic: false, expires_after: None },
            Reason::InvalidValue,
        ),
        (clause("new", Benefit::PercentOff("101".to_owned()), None), Reason::InvalidDocument),
        (clause("new", Benefit::AmountOff(Money::ONE), Some(0)), Reason::InvalidValue),
        (clause("new", Benefit::AmountOff(Money::ONE), Some(u32::MAX)), Reason::InvalidValue),
        (rule(3), Reason::InvalidValue),
    ] {
        assert_eq!(grant(&mut store, &request), Err(reason), "{request:?}");
    }
}

#[test]
fn the_first_machine_version_rejects_a_contract_with_grants() {
    let [mut first, mut second] = [1, 2].map(|version| {
        let mut shard = TestShard::under(version, 1 << 20);
        shard.put("acme", "").unwrap();
        shard
    });
    let (request, cycle) = (ChangeRequest::Grant(credit("sorry", "10")), second.stamp.cycle());
    let proposal = second.state.view().propose(&account("acme"), (request, &[]), cycle, &second.blobs).unwrap();
    let command = Command::AmendContract { document: proposal.document().to_vec(), replaces: NO_CONTRACT, event: None };
    assert_eq!(first.command(command.clone()), Err(Reason::InvalidDocument));
    assert_eq!(second.command(command), Ok(Done::Changed));
}

#[test]
fn a_top_up_in_the_grace_period_is_billed_once() {
    let mut store = TestBillStore::new(Some(VAT));
    assert_eq!(buy(&mut store, "first", "80"), money(&["96"]));
    store.shard.stamp = time("2024-10-01");
    assert_eq!(buy(&mut store, "second", "50"), money(&["60"]));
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
    for (cents, bills) in [(3_000, &[][..]), (1, &["60"]), (46_999, &["60", "60"])] {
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

#[test]
fn a_neighbours_usage_does_not_make_a_wallet_due_for_a_check() {
    let mut store = TestBillStore::new(None);
    grant(&mut store, &rule(1)).unwrap();
    let now = store.shard.stamp;
    store.shard.state.due(now, usize::MAX);
    let checks = |store: &mut TestBillStore, minutes| {
        store.shard.state.slot_mut(slot_of("acme"), 1).unwrap();
        store.shard.state.spend_checks(Timestamp(now.0 + minutes * MINUTE)).top_ups.len()
    };
    assert_eq!([checks(&mut store, 0), checks(&mut store, 2)], [1, 0]);
    store.push("2024-09", 1);
    assert_eq!([checks(&mut store, 4), checks(&mut store, 6)], [1, 0]);
}
