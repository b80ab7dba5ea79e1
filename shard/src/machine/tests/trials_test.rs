//! Usage during a trial of 14 days, on a plan of 30.00 a month and 0.10 a call.

use reckoner_core::base::problem::Problem;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::segment_writer::HeadMode;
use serde_json::{Value, json};

use super::support::test_bill_store::{TestBillStore, money};
use super::support::test_shard::{Row, document, key, time};

fn catalogue(meter: &str, terms: &Value) -> Result<Catalogue, Vec<Problem>> {
    let mut plan = json!({"kind": "Plan", "name": "pro", "catalogue": "c", "effective": "2024-09-01", "trial_days": 14,
        "fees": [{"id": "base", "amount": "30", "period": "month"}]});
    plan.as_object_mut().unwrap().extend(terms.as_object().unwrap().clone());
    let pack = json!({"kind": "Plan", "name": "pack", "catalogue": "c", "effective": "2024-09-01",
        "allowances": [{"id": "all", "units": "150", "period": "once"}]});
    let mut own = document("2024-09", "0.10", &[]);
    (own["skus"][0]["match"]["usage_type"], own["plans"]) = (json!(meter), json!([pack, plan]));
    Catalogue::compile(&serde_json::from_value(own).unwrap())
}

/// `rest` continues the subscription.
fn subscribe(terms: &Value, rest: &str) -> TestBillStore {
    let mut store = TestBillStore::new(None);
    store.shard.activate(catalogue("days", terms).unwrap(), 2).unwrap();
    store.contract(&format!(r#""subscriptions":[{{"id":"main","plan":"pro",{rest}}}]"#));
    store
}

fn call(store: &mut TestBillStore, usage: &[(&str, i128)]) {
    for (day, calls) in usage {
        let (number, start) = (store.shard.index, time(&format!("2024-{day}")));
        let row = Row { number, key: key("a", "days"), scale: 2, quantity: calls * 100, start, corrects: false };
        store.shard.send("acme", "ids", HeadMode::ById, &[row]);
    }
}

#[test]
fn trial_usage_is_free_or_has_its_own_allowance() {
    let (free, included) = (json!({"free_skus": ["*"]}), json!([{"id": "all", "units": "300"}]));
    let limited = |units| json!({"allowances": [{"id": "all", "units": units, "per_seat": true}]});
    let tiers =
        json!([{"id": "all", "model": "graduated", "tiers": [{"up_to": "500", "rate": "0.2"}, {"rate": "0.01"}]}]);
    let minimum = json!([{"id": "all", "model": "per_unit", "rate": "0.1", "minimum": "50"}]);

    // The fee is 30.00 x 16 / 30 = 16.00. There are 900 calls in the trial and 200 after it.
    for (terms, rest, expected) in [
        (json!({}), "", "126"),                                                     // 16 + 1,100 x 0.10
        (json!({"trial": free}), "", "36"),                                         // 16 + 200 x 0.10
        (json!({"trial": free, "prices": tiers}), "", "56"),                        // 16 + 200 x 0.20
        (json!({"trial": free, "allowances": included}), "", "20"),                 // 16 + (200 - 300 x 16 / 30) x 0.10
        (json!({"trial": free}), r#","trial_until":"2024-09-21""#, "10"),           // 30 x 10 / 30
        (json!({"trial": free}), r#","trial_until":"2024-09-01""#, "140"),          // 30 + 1,100 x 0.10
        (json!({"trial": free, "prices": minimum}), r#","to":"2024-09-10""#, "20"), // 200 x 0.10
        (json!({"trial": free}), r#"},{"id":"p","plan":"pack","from":"2024-09-01""#, "21"), // 16 + 50 x 0.10
        (json!({"trial": limited("400")}), "", "86"),                               // 16 + (500 + 200) x 0.10
        (json!({"trial": limited("400")}), r#","seats":"2""#, "46"),                // 16 + (100 + 200) x 0.10
        (json!({"trial": limited("5000")}), "", "36"),                              // 16 + 200 x 0.10
        (json!({"trial": limited("400"), "allowances": included}), "", "70"),       // 16 + (500 + 40) x 0.10
    ] {
        let mut store = subscribe(&terms, &format!(r#""from":"2024-09-01"{rest}"#));
        call(&mut store, &[("09-05", 900), ("09-20", 200)]);
        assert_eq!(store.close("2024-09"), money(&[expected]), "{terms} {rest}");
    }
}

#[test]
fn a_trial_allowance_is_granted_once_across_cycles() {
    let terms = json!({"trial": {"allowances": [{"id": "all", "units": "500"}]}});
    let mut store = subscribe(&terms, r#""from":"2024-09-24","to":"2024-10-08""#);
    call(&mut store, &[("09-23", 10), ("09-25", 300), ("10-07", 250)]);
    assert_eq!(store.close("2024-09"), money(&["1"]), "10 calls before the trial");
    assert_eq!(store.close("2024-10"), money(&["5"]), "300 + 250 - 500 calls");
    call(&mut store, &[("09-26", 100)]);
    assert_eq!(store.correct_in_all("2024-09"), money(&["10"]), "October has 100 fewer free calls");
}

#[test]
fn trial_terms_that_cannot_apply_are_rejected() {
    for (meter, trial, expected) in [
        ("days", json!({"free_skus": ["base"]}), "matches no SKU"),
        ("days", json!({}), "has no terms"),
        ("days", json!({"allowances": [{"id": "all", "units": "1"}, {"id": "all", "units": "2"}]}), "two allowances"),
    ] {
        let problems = catalogue(meter, &json!({"trial": trial})).unwrap_err();
        assert!(problems.iter().any(|own| own.is_error() && own.to_string().contains(expected)), "{problems:?}");
    }
}
