//! Voids, one-off invoices and added prices, by hand arithmetic. Usage is service `s`, at 0.01 a byte.

use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::refusal::Reason;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::segment_writer::HeadMode;
use reckoner_rating::body::codec::{decode, encode};
use reckoner_rating::invoicing::kind::{Cause, OneOff, OneOffLine, Refund, Void};
use reckoner_rating::invoicing::one_off::adds_up;
use serde_json::{Value, json};

use super::support::test_bill_store::{TestBillStore, money};
use super::support::test_shard::{Row, TestShard, account, catalogue, cycle, document, key, rows, time};
use crate::machine::command::Command;

const VAT: &str = r#"{"id":"vat","mechanism":"tax","rates":[{"name":"VAT","percent":"19"}]}"#;
const REVERSE_CHARGE: &str =
    r#"{"id":"vat","mechanism":"tax","rates":[{"name":"VAT","percent":"0","treatment":"reverse_charge"}]}"#;
const DISCOUNT: &str = r#"{"id":"off","mechanism":"percent","kind":"cross_service","percent":"10"}"#;
const CREDIT: &str = r#"{"id":"promo","mechanism":"credit","stage":"after","amount":"150"}"#;

fn void(number: u64, clauses: &[&str]) -> Cause {
    void_under(number, &format!(r#""clauses":[{}]"#, clauses.join(",")))
}

fn void_under(number: u64, fields: &str) -> Cause {
    let contract = format!(r#"{{"kind":"Contract","customer":"acme","effective":"2024-09",{fields}}}"#);
    Cause::Void(Void { contract: Some(contract.into_bytes()), ..Void::new(account("acme"), number, "wrong".into()) })
}

fn void_only(number: u64) -> Cause {
    Cause::Void(Void::new(account("acme"), number, "wrong".into()))
}

fn refund(number: u64, amount: &str) -> Cause {
    let (payer, amount, reason) = (account("acme"), amount.parse().unwrap(), "outage".to_owned());
    Cause::Refund(Refund {
        payer,
        number,
        amount,
        reference: reason.clone(),
        reason,
        line: None,
        service: None,
        unspent: Vec::new(),
    })
}

/// Lines of quantity, unit price and tax percentage.
fn one_off(reference: &str, lines: &[(&str, &str, Option<i128>)]) -> Cause {
    let line = |(quantity, price, tax): &(&str, &str, Option<i128>)| OneOffLine {
        description: "Workshop".into(),
        quantity: quantity.parse().unwrap(),
        unit_price: price.parse().unwrap(),
        service: String::new(),
        tax: tax.map(|percent| Rate(Rate::ONE.0 / 100 * percent)),
    };
    Cause::OneOff(OneOff::new(account("acme"), reference.into(), lines.iter().map(line).collect()))
}

fn close(store: &mut TestBillStore, month: &str, bytes: i128) -> Vec<Money> {
    store.push(month, bytes);
    store.close(month)
}

/// Sends a request for September that must change nothing.
fn without_effect(store: &mut TestBillStore, cause: Cause) -> Result<(), Reason> {
    let state = |store: &mut TestBillStore| {
        let view = store.shard.state.view();
        (view.cycles(&account("acme")).unwrap(), view.contracts(&account("acme")).unwrap())
    };
    store.recall("2024-09");
    let before = state(store);
    let result =
        store.shard.command(Command::StartBillingRun { root: account("acme"), cycle: cycle("2024-09"), cause });
    assert_eq!(state(store), before);
    result.map(drop)
}

#[test]
fn a_bill_is_reissued_under_each_corrected_contract() {
    let mut store = TestBillStore::new(Some(VAT));
    assert_eq!(close(&mut store, "2024-09", 100_000), money(&["1190"]));
    let named = format!(r#""clauses":[{VAT}],"bill_to":[{{"name":"Acme GmbH"}}]"#);
    assert_eq!(store.run_for("2024-09", void_under(1, &named)), money(&["-1190", "1190"]));
    assert_eq!(store.run_for("2024-09", void(3, &[DISCOUNT, VAT])), money(&["-1190", "1071"]));
    store.restart();
    assert_eq!(store.run_for("2024-09", void(5, &[DISCOUNT, REVERSE_CHARGE])), money(&["-1071", "900"]));
    let kinds: Vec<&str> = store.listed("2024-09").iter().map(|row| row.1).collect();
    assert_eq!(kinds, ["anniversary", "void", "reissue", "void", "reissue", "void", "reissue"]);
    store.bodies.values().for_each(|body| assert_eq!(decode(&encode(body)).as_ref(), Ok(body)));

    // Late usage, the next month and a credit note all follow the last contract.
    store.push("2024-09", 10_000);
    assert_eq!(store.start_run("2024-09"), money(&["90"]));
    assert_eq!(close(&mut store, "2024-10", 20_000), money(&["180"]));
    assert_eq!(store.run_for("2024-09", refund(7, "5000")), money(&["-900"]));
}

#[test]
fn a_repeated_or_rejected_void_changes_nothing() {
    let mut store = TestBillStore::new(Some(VAT));
    close(&mut store, "2024-09", 100_000);
    store.run_for("2024-09", void(1, &[DISCOUNT]));
    assert_eq!(without_effect(&mut store, void(1, &[DISCOUNT])), Ok(()));
    assert_eq!(without_effect(&mut store, void(1, &[CREDIT])), Err(Reason::VersionConflict));
    assert_eq!(without_effect(&mut store, void(9, &[CREDIT])), Err(Reason::NotFound));
    assert_eq!(without_effect(&mut store, void(3, &[CREDIT, CREDIT])), Err(Reason::InvalidDocument));
    for cause in [void(2, &[CREDIT]), refund(1, "1"), refund(2, "1")] {
        assert_eq!(without_effect(&mut store, cause), Err(Reason::InvalidValue));
    }

    store.shard.stamp = cycle("2024-10").end();
    store.shard.ok(Command::Cut { root: account("acme"), cycle: cycle("2024-10"), manual: true });
    assert_eq!(without_effect(&mut store, void(3, &[CREDIT])), Err(Reason::CloseOldestFirst));
    store.bill("2024-10");
    store.run_for("2024-09", refund(3, "1"));
    let (credit_note, ..) = *store.listed("2024-09").last().unwrap();
    assert_eq!(without_effect(&mut store, void(credit_note, &[CREDIT])), Err(Reason::NotFound));
}

#[test]
fn a_reissue_draws_only_what_later_bills_left() {
    // September draws 90 of the 150, and October the other 60. Without its discount, September costs 100.
    let mut store = TestBillStore::new(Some(&format!("{DISCOUNT},{CREDIT}")));
    assert_eq!(["2024-09", "2024-10"].map(|month| close(&mut store, month, 10_000)).concat(), money(&["0", "30"]));
    assert_eq!(store.run_for("2024-09", void(1, &[CREDIT])), money(&["0", "10"]));

    // Half of September is taken back, which frees 40 of the credit for November.
    store.push("2024-09", -5_000);
    assert_eq!(store.run_for("2024-09", void_only(4)), money(&["-10", "0"]));
    assert_eq!(close(&mut store, "2024-11", 10_000), money(&["60"]));
}

#[test]
fn a_reissue_corrects_the_cycles_that_depend_on_it() {
    // Spend beyond 100 a year is half off. At a private rate September spends 60, so October pays 40 + 60 / 2.
    let band = r#"{"id":"band","mechanism":"volume","period":"contract_year","model":"graduated",
        "bands":[{"up_to":"100","percent":"0"},{"percent":"50"}]}"#;
    let rate = r#"{"id":"rate","mechanism":"private_rate","scope":{"service":"s"},"rate":"0.006"}"#;
    let mut store = TestBillStore::new(Some(band));
    assert_eq!(["2024-09", "2024-10"].map(|month| close(&mut store, month, 10_000)).concat(), money(&["100", "50"]));
    assert_eq!(store.run_for("2024-09", void(1, &[rate, band])), money(&["-100", "60"]));
    assert_eq!(store.due("2024-11-02"), Some(("2024-10".into(), Cause::Late)));
    assert_eq!(store.run_for("2024-10", Cause::Late), money(&["20"]));
}

#[test]
fn an_archived_bill_of_machine_version_1_is_reissued_and_later_contracts_stay() {
    let mut store = TestBillStore::of(TestShard::under(1, 1 << 20));
    store.shard.put("acme", r#","accounts":[{"id":"a"}]"#).unwrap();
    store.contract_from("2024-11", &format!(r#""clauses":[{VAT}]"#));
    let bills = ["2024-09", "2024-10", "2024-11", "2024-12"].map(|month| close(&mut store, month, 10_000));
    assert_eq!(bills.concat(), money(&["100", "100", "119", "119"]));
    assert_eq!(without_effect(&mut store, void_only(1)), Err(Reason::InvalidValue));

    store.shard.ok(Command::UpgradeStateMachine { version: 2 });
    store.store_old_cycles();
    assert_eq!(store.run_for("2024-09", void(1, &[DISCOUNT])), money(&["-100", "90"]));
    assert_eq!(
        store.bodies.values().filter(|body| body.machine == 2).map(|body| body.payable).collect::<Vec<_>>(),
        money(&["90"])
    );
    assert_eq!(store.run_for("2024-10", void_only(2)), money(&["-100", "90"]));
    assert_eq!(close(&mut store, "2025-01", 10_000), money(&["119"]));
    store.store_old_cycles();
    store.restart();
    store.push("2024-09", 1_000);
    assert_eq!(store.start_run("2024-09"), money(&["9"]));
}

#[test]
fn one_of_several_bills_of_a_cycle_is_voided() {
    let mut store = TestBillStore::new(None);
    store.push("2024-09", 10_000);
    assert_eq!(store.start_run("2024-09"), money(&["100"]));
    assert_eq!(store.run_for("2024-09", void(1, &[VAT])), money(&["-100", "119"]));
    assert_eq!(close(&mut store, "2024-09", 20_000), money(&["238"]));

    // The cycle now costs 300 * 0.9 * 1.19 = 321.30, of which the interim bill has 119.
    assert_eq!(store.run_for("2024-09", void(4, &[DISCOUNT, VAT])), money(&["-238", "202.3"]));
}

#[test]
fn a_change_of_tax_or_currency_voids_all_bills_of_the_cycle() {
    let francs = r#"{"id":"fx","mechanism":"currency","from":"USD","to":"CHF","rates":[{"effective":"2024-01-01","rate":"0.9"}]}"#;
    for (number, clauses, new) in [(1, &[REVERSE_CHARGE][..], "140"), (2, &[VAT, francs], "149.94")] {
        let mut store = TestBillStore::new(Some(VAT));
        close(&mut store, "2024-09", 10_000);
        for bytes in [5_000, -1_000] {
            store.push("2024-09", bytes);
            store.start_run("2024-09");
        }
        assert_eq!(store.run_for("2024-09", void(number, clauses)), money(&["-119", "-59.5", "11.9", new]));
        store.restart();
        assert_eq!(without_effect(&mut store, void(3, clauses)), Ok(()));
        assert_eq!(store.run_for("2024-09", refund(7, "500")), money(&[&format!("-{new}")]));
    }
}

#[test]
fn a_change_of_tax_corrects_the_proration_credit_of_a_later_cycle() {
    let (mut store, mut prices) = (TestBillStore::new(None), document("2024-09", "0.01", &[]));
    let fee = json!({"id": "base", "amount": "365", "period": "year", "in": "advance"});
    prices["plans"] = json!([{"kind": "Plan", "name": "year", "catalogue": "c", "effective": "2024-09-01", "anchor": "start", "fees": [fee]}]);
    store.shard.activate(Catalogue::compile(&serde_json::from_value(prices).unwrap()).unwrap(), 2).unwrap();
    let terms = |tax: &str, end: &str| {
        format!(r#""clauses":[{tax}],"subscriptions":[{{"id":"main","plan":"year","from":"2024-09-01"{end}}}]"#)
    };
    store.contract(&terms(VAT, ""));
    assert_eq!(store.close("2024-09"), money(&["434.35"]));

    // 304 days come back with 57.76 of VAT, which must be charged again once the fee has none.
    store.close("2024-10");
    store.contract_from("2024-11", &terms(VAT, r#","to":"2024-11-01""#));
    assert_eq!(store.close("2024-11"), money(&["-361.76"]));
    assert_eq!(store.run_for("2024-09", void_under(1, &terms(REVERSE_CHARGE, ""))), money(&["-434.35", "365"]));
    assert_eq!(store.run_for("2024-11", Cause::Late), money(&["57.76"]));
}

#[test]
fn a_prepayment_cannot_shrink_below_what_later_cycles_drew() {
    let prepayment =
        |amount: u32| format!(r#"{{"id":"p","mechanism":"prepayment","amount":"{amount}","purchase":true}}"#);
    let mut store = TestBillStore::new(Some(&prepayment(250)));
    assert_eq!([store.close("2024-09"), close(&mut store, "2024-10", 20_000)].concat(), money(&["250", "0"]));
    assert_eq!(without_effect(&mut store, void(1, &[&prepayment(150)])), Err(Reason::InvalidDocument));
    assert_eq!(without_effect(&mut store, void(1, &[])), Err(Reason::InvalidDocument));
    assert_eq!(store.run_for("2024-09", void(1, &[&prepayment(200)])), money(&["-250", "200"]));
}

#[test]
fn a_one_off_invoice_has_tax_and_leaves_its_cycle_alone() {
    let mut store = TestBillStore::new(Some(&format!("{DISCOUNT},{CREDIT},{VAT}")));
    // (900 - 100) * 1.19 + 59.70 + 4.18
    let first = one_off("a", &[("2", "450", None), ("3", "19.9", Some(7)), ("1", "-100", None)]);
    assert_eq!(store.run_for("2024-09", first.clone()), money(&["1015.88"]));
    let (mut body, rule) = (store.bodies.values().next().unwrap().clone(), catalogue("2024-09", "1", &[]).rounding);
    assert!(adds_up(&body, rule));
    body.lines[0].rate = Some(Rate::ONE);
    assert!(!adds_up(&body, rule));

    store.restart();
    assert_eq!(without_effect(&mut store, first), Ok(()));
    assert_eq!(without_effect(&mut store, one_off("a", &[("1", "1", None)])), Err(Reason::VersionConflict));
    for lines in [&[][..], &[("0", "1", None)], &[("1", "1", Some(101))], &[("1000000000", "1000000", None)]] {
        assert_eq!(without_effect(&mut store, one_off("b", lines)), Err(Reason::InvalidValue), "{lines:?}");
    }
    assert_eq!(store.run_for("2024-09", one_off("b", &[("1", "10", None)])), money(&["11.9"]));
    assert_eq!(store.run_for("2024-09", refund(1, "5000")), money(&["-1015.88"]));

    // (1,000 * 0.9 - 150) * 1.19
    assert_eq!(close(&mut store, "2024-09", 100_000), money(&["892.5"]));
    assert_eq!(store.run_for("2024-09", void_only(2)), money(&["-11.9"]));
    assert_eq!(store.run_for("2024-09", void_only(4)), money(&["-892.5", "892.5"]));
}

/// Activates a version that also prices the meter `fine`, at 2.
fn add_price(store: &mut TestBillStore, effective: &str, rate: &str, version: u64) -> Result<(), Reason> {
    let mut document: Value = document(effective, rate, &[]);
    let sku = json!({"id": "fine", "match": {"usage_type": "fine"}, "unit": "x", "rate": "2"});
    document["skus"].as_array_mut().unwrap().push(sku);
    store.shard.activate(Catalogue::compile(&serde_json::from_value(document).unwrap()).unwrap(), version).map(drop)
}

#[test]
fn a_price_that_is_added_later_bills_only_the_usage_that_had_none() {
    let unpriced =
        |store: &mut TestBillStore| store.shard.state.view().unpriced_series(&account("acme"), cycle("2024-09"));
    let mut store = TestBillStore::new(Some(DISCOUNT));
    let quantity = 30 * Money::ONE.0;
    let row =
        Row { key: key("a", "fine"), scale: 12, start: time("2024-09-10"), ..rows("a", 1, &[quantity]).remove(0) };
    store.shard.send("acme", "other", HeadMode::Sequenced { epoch: 1, previous: None }, &[row]);
    assert_eq!(close(&mut store, "2024-09", 10_000), money(&["90"]));
    store.restart();
    assert_eq!(unpriced(&mut store), 1);

    // The past takes no changed price, and no SKU that a newer version would drop again.
    assert_eq!(add_price(&mut store, "2024-09", "0.02", 2).unwrap_err(), Reason::EffectiveTooEarly);
    store.shard.activate(catalogue("2024-10", "0.02", &[]), 2).unwrap();
    assert_eq!(add_price(&mut store, "2024-09", "0.01", 3).unwrap_err(), Reason::EffectiveTooEarly);
    add_price(&mut store, "2024-10", "0.02", 3).unwrap();
    assert_eq!(without_effect(&mut store, Cause::Asked), Err(Reason::CycleClosed));
    add_price(&mut store, "2024-09", "0.01", 4).unwrap();
    store.restart();

    // 30 * 2 * 0.9, and October keeps its own price.
    assert_eq!((store.start_run("2024-09"), unpriced(&mut store)), (money(&["54"]), 0));
    assert_eq!(without_effect(&mut store, Cause::Asked), Err(Reason::CycleClosed));
    assert_eq!(close(&mut store, "2024-10", 10_000), money(&["180"]));
}
