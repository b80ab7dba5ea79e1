//! A plan that was paid for a year ends or changes, by hand arithmetic: what comes back belongs to the bill that has
//! charged it, for refunds and in the books.

use reckoner_core::base::money::Money;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_ledger::action::{BooksCommand, PayerAction, SlotAction};
use reckoner_rating::invoicing::kind::{Cause, Refund};
use serde_json::{Value, json};

use super::support::test_bill_store::{TestBillStore, money};
use super::support::test_shard::{TestShard, account, document, home, time};
use crate::machine::command::Command;

/// acme pays 3,650 for the 365 days from 1 September 2024; 304 are left on 1 November, and 273 on 2 December. The
/// plans `up` and `down` cost 11 and 9 a day. `rest` are further fields of the subscription.
fn yearly(prorate: &str, rest: &str) -> TestBillStore {
    yearly_under(MACHINE_VERSION, prorate, rest)
}

/// The same in a shard of a machine version.
fn yearly_under(version: u32, prorate: &str, rest: &str) -> TestBillStore {
    let plan = |(name, amount)| {
        let fee = json!({"id": "base", "amount": amount, "period": "year", "in": "advance", "prorate": prorate});
        json!({"kind": "Plan", "name": name, "catalogue": "c", "effective": "2024-09-01", "anchor": "start", "fees": [fee]})
    };
    let mut document = document("2024-09", "0.01", &[]);
    document["plans"] = [("down", "3285"), ("up", "4015"), ("year", "3650")].map(plan).into();
    document["terms"] = json!([{"name": "standard"}]);
    let (mut shard, document) = (TestShard::under(version, 1 << 20), serde_json::from_value(document).unwrap());
    shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"}]"#).unwrap();
    shard.activate(Catalogue::compile(&document).unwrap_or_else(|problems| panic!("{problems:#?}")), 2).unwrap();

    let mut store = TestBillStore::of(shard);
    store.contract(&format!(r#""subscriptions":[{{"id":"main","plan":"year","from":"2024-09-01",{rest}}}]"#));
    store
}

/// Pays back of the first bill.
fn refund(store: &mut TestBillStore, amount: &str) -> Vec<Money> {
    refund_of(store, "2024-09", amount)
}

/// Pays back of the first bill of a cycle.
fn refund_of(store: &mut TestBillStore, cycle: &str, amount: &str) -> Vec<Money> {
    let (amount, reason, reference) = (amount.parse().unwrap(), "outage".to_owned(), amount.to_owned());
    let number = store.listed(cycle)[0].0;
    store.run_for(
        cycle,
        Cause::Refund(Refund {
            payer: account("acme"),
            number,
            amount,
            reason,
            reference,
            line: None,
            service: None,
            unspent: Vec::new(),
        }),
    )
}

/// The year ends on 1 November under these clauses, after 100.00 of usage in September. Returns September's and
/// November's payables.
fn ended_early(store: &mut TestBillStore, clauses: &[&Value]) -> Vec<Money> {
    let main = r#"{"id":"main","plan":"year","from":"2024-09-01","to":"2024-11-01"}"#;
    store.contract(&format!(r#""clauses":{},"subscriptions":[{main}]"#, json!(clauses)));
    store.push("2024-09", 10_000);
    let september = store.close("2024-09");
    store.close("2024-10");
    [september, store.close("2024-11")].concat()
}

fn included_vat() -> Value {
    json!({"id": "vat", "mechanism": "tax", "included": true, "rates": [{"name": "VAT", "percent": "20"}]})
}

#[test]
fn proration_credits_and_refunds_add_up_to_the_payment() {
    let (usage, included) = (json!({"service": "s"}), included_vat());
    let tax = |rates: Value| json!({"id": "tax", "mechanism": "tax", "rates": rates});
    let on_fee = tax(json!([{"name": "Zero", "scope": usage, "percent": "0"}, {"name": "Tax", "percent": "10"}]));
    let on_usage = tax(json!([{"name": "Tax", "scope": usage, "percent": "10"}]));
    let currency = |to: &str, then: &str, now: &str| {
        let rates = json!([{"effective": "2024-09-01", "rate": then}, {"effective": "2024-11-01", "rate": now}]);
        json!({"id": "fx", "mechanism": "currency", "from": "USD", "to": to, "rates": rates})
    };
    let (euros, rising, yen) =
        (currency("EUR", "0.9", "0.9"), currency("EUR", "0.5", "1"), currency("JPY", "150", "150"));

    // The bill has 3,650 + 100, and 3,040 of the fee are credited.
    for (clauses, paid, credited, refunded) in [
        (vec![&included], "3750", "-3040", "-710"),
        // 3,650 x 1.1 + 100 and 3,040 x 1.1.
        (vec![&on_fee], "4115", "-3344", "-771"),
        (vec![&included, &on_fee], "4115", "-3344", "-771"),
        (vec![&included, &euros], "3375", "-2736", "-639"),
        (vec![&on_fee, &euros], "3703.5", "-3009.6", "-693.9"),
        // The credit keeps the rate of its charge.
        (vec![&on_fee, &rising], "2057.5", "-1672", "-385.5"),
        (vec![&on_fee, &yen], "617250", "-501600", "-115650"),
        // (3,650 + 110) x 0.9; the fee has less tax than the bill's average.
        (vec![&on_usage, &euros], "3384", "-2736", "-648"),
    ] {
        let mut store = yearly("days", r#""to":"2024-11-01""#);
        assert_eq!(ended_early(&mut store, &clauses), money(&[paid, credited]), "{clauses:?}");
        assert_eq!(refund(&mut store, "1000000"), money(&[refunded]), "{clauses:?}");
        assert_eq!(refund(&mut store, "1"), [], "{clauses:?}");
    }
}

#[test]
fn a_refund_follows_the_current_version_and_a_correction_that_of_its_cycle() {
    let billed = || {
        let mut store = yearly_under(1, "days", r#""to":"2024-11-01""#);
        assert_eq!(ended_early(&mut store, &[&included_vat()]), money(&["3750", "-3040"]));
        store
    };
    // Version 1 takes the included tax off the credit: 3,750 - 3,040 x 0.8.
    assert_eq!(refund(&mut billed(), "3750"), money(&["-1318"]));

    let mut store = billed();
    store.shard.ok(Command::UpgradeStateMachine { version: 2 });
    assert_eq!(refund(&mut store, "3750"), money(&["-710"]));
    store.restart();
    store.push("2024-09", 500);
    assert_eq!(store.start_run("2024-09"), money(&["5"]));
    let of_september = store.bodies.values().filter(|body| body.cycle.to_string() == "2024-09");
    let mut versions: Vec<(Money, u32)> = of_september.map(|body| (body.payable, body.machine)).collect();
    versions.sort();
    assert_eq!(versions, money(&["-710", "5", "3750"]).into_iter().zip([2, 1, 1]).collect::<Vec<_>>());
}

#[test]
fn a_refund_is_kept_with_the_taxes_that_it_had() {
    // The tax changes with the switch. 3,003 come back in December with the new tax, less exactly what was refunded.
    // Since version 3, the net 500 of a credit note follow the fee to the new rate: 25 more, one month earlier.
    for (versions, taxes, first, november, second, december) in [
        (2..=3, ["20", "25"], "", "532", "532", "-3221.75"),
        (2..=3, ["20", "25"], "", "532", "133", "-3620.75"),
        (2..=2, ["20", "25"], "600", "532", "", "-3153.75"),
        (3..=3, ["20", "25"], "600", "507", "", "-3128.75"),
        (2..=2, ["20", "25"], "600", "532", "532", "-2621.75"),
        (3..=3, ["20", "25"], "600", "507", "507", "-2621.75"),
        (2..=3, ["0", "25"], "", "1140", "1140", "-2613.75"),
        (2..=3, ["20", "20"], "600", "364.8", "364.8", "-2638.8"),
    ] {
        for version in versions {
            let rest = r#""changes":[{"from":"2024-11-01","plan":"up"}],"to":"2024-12-02""#;
            let mut store = yearly_under(version, "days", rest);
            for (effective, percent) in ["2024-09", "2024-11"].into_iter().zip(taxes) {
                let tax = json!({"id": "vat", "mechanism": "tax", "rates": [{"name": "VAT", "percent": percent}]});
                let main = format!(r#"{{"id":"main","plan":"year","from":"2024-09-01",{rest}}}"#);
                store.contract_from(effective, &format!(r#""clauses":[{tax}],"subscriptions":[{main}]"#));
            }
            store.close("2024-09");
            (!first.is_empty()).then(|| refund(&mut store, first));
            store.close("2024-10");
            assert_eq!(store.close("2024-11"), money(&[november]));
            (!second.is_empty()).then(|| refund_of(&mut store, "2024-11", second));
            store.restart();
            assert_eq!(store.close("2024-12"), money(&[december]), "{version} {taxes:?} {first} {second}");
        }
    }
}

#[test]
fn a_refund_keeps_its_worth_in_another_currency() {
    // The switch charges 3,344 at the new rate, less 3,040 at the old one. 3,003 come back at the new one, less 550.
    for (rate, november, december) in [("1.25", "836", "-3203.75"), ("0.9", "-334.4", "-2152.7")] {
        let rest = r#""changes":[{"from":"2024-11-01","plan":"up"}],"to":"2024-12-02""#;
        let mut store = yearly("days", rest);
        let rates = json!([{"effective": "2024-09-01", "rate": "1.1"}, {"effective": "2024-11-01", "rate": rate}]);
        let euros = json!({"id": "euros", "mechanism": "currency", "from": "USD", "to": "EUR", "rates": rates});
        let main = format!(r#"{{"id":"main","plan":"year","from":"2024-09-01",{rest}}}"#);
        store.contract_from("2024-09", &format!(r#""clauses":[{euros}],"subscriptions":[{main}]"#));
        store.close("2024-09");
        refund(&mut store, "550");
        store.close("2024-10");
        assert_eq!([store.close("2024-11"), store.close("2024-12")].concat(), money(&[november, december]));
    }
}

#[test]
fn a_refund_stays_when_another_fee_takes_the_place() {
    // The switch costs what it costs without a refund. The refund counts when the new fee ends.
    for (version, prorate, plan, refunded, november, december) in [
        (3, "days", "up", "500", "304", "-2503"),
        (3, "days", "down", "500", "-304", "-1957"),
        (3, "none", "up", "500", "365", "0"),
        // A fee credited in full passes nothing to another plan, which costs 304 days and returns 273.
        (3, "days", "down", "3650", "2736", "-2457"),
        (3, "days", "up", "3650", "3344", "-3003"),
        (2, "days", "down", "3650", "0", "0"),
        (2, "days", "up", "3650", "304", "0"),
    ] {
        let change = format!(r#"{{"from":"2024-11-01","plan":"{plan}","settle":"time"}}"#);
        let end = if prorate == "days" { r#","to":"2024-12-02""# } else { "" };
        let mut store = yearly_under(version, prorate, &format!(r#""changes":[{change}]{end}"#));
        store.close("2024-09");
        refund(&mut store, refunded);
        store.close("2024-10");
        assert_eq!(store.close("2024-11"), money(&[november]), "{plan} {refunded}");

        // Late usage changes nothing else.
        store.push("2024-11", 200);
        assert_eq!(store.start_run("2024-11"), money(&["2"]), "{plan} {refunded}");
        store.restart();
        let december = [december].into_iter().filter(|_| prorate == "days").collect::<Vec<_>>();
        let closed: Vec<Money> = store.close("2024-12").into_iter().filter(|_| prorate == "days").collect();
        assert_eq!(closed, money(&december), "{plan} {refunded}");
    }
}

#[test]
fn a_refund_meets_each_of_several_parts_that_come_back() {
    // The pause has a bill of its own before the end comes.
    let mut store = yearly("days", r#""changes":[{"from":"2024-11-01","status":"paused"}],"to":"2024-11-29""#);
    store.close("2024-09");
    refund(&mut store, "3650");
    store.close("2024-10");
    store.shard.stamp = time("2024-11-02T00:00:00Z");
    assert_eq!(store.start_run("2024-11"), money(&["0"]));
    assert_eq!(store.close("2024-11"), money(&["0"]));
}

#[test]
fn another_bill_of_the_cycle_does_not_lift_the_limit_of_a_refund() {
    let mut store = yearly("days", r#""to":"2024-11-01""#);
    assert_eq!(store.close("2024-09"), money(&["3650"]));
    store.push("2024-09", 500_000);
    assert_eq!(store.start_run("2024-09"), money(&["5000"]));
    store.close("2024-10");
    assert_eq!(store.close("2024-11"), money(&["-3040"]));
    assert_eq!(refund(&mut store, "3650"), money(&["-610"]));
}

#[test]
fn unused_time_closes_the_bill_that_has_charged_it() {
    let mut store = yearly("days", r#""to":"2024-11-01""#);
    store.close("2024-09");
    store.push("2024-10", 50_000);
    store.close("2024-10");
    let (root, action) = (account("acme"), PayerAction::WriteOff { items: vec!["acme-0001".into()] });
    let action = SlotAction::Payer { root: root.clone(), payer: root.clone(), action };
    store.shard.ok(Command::Books(Box::new(BooksCommand { slot: home("acme"), cluster: 1, action })));
    store.close("2024-11");

    // The credit of 3,040 undoes the write-off, and October's 500 stay open.
    let shard = &mut store.shard;
    let books = shard.state.view().payers(&root, None, (&shard.blobs, shard.stamp)).unwrap();
    let unpaid: Vec<Money> = books[0].payer.ledger.items().iter().map(|item| item.unpaid()).collect();
    assert_eq!(unpaid, money(&["610", "500", "0"]));
}
