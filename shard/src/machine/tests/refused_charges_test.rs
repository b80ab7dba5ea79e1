//! Prices, fees and subscriptions that make no sense are refused, each with its place and a reason.

use serde_json::{Value, json};

use super::charges_test::{Shop, merge};

#[test]
fn charges_that_make_no_sense_are_refused() {
    fn check(meter: Value, price: Value, expected: &[&str]) {
        let shop = Shop::new(meter, price);
        let document: reckoner_core::pricing::document::CatalogueDocument =
            serde_json::from_value(shop.catalogue).unwrap();
        let found: Vec<String> = document.check().iter().map(ToString::to_string).collect();
        assert_eq!(found.len(), expected.len(), "{found:#?}");
        for (found, expected) in found.iter().zip(expected) {
            assert!(found.starts_with(expected), "{found}\ndoes not start with\n{expected}");
        }
    }
    let flat = || json!({"model": "per_unit", "rate": "1"});
    let with = |more: Value| {
        let mut price = flat();
        merge(&mut price, more);
        price
    };

    // The fields of a price must fit each other and its meter.
    check(
        json!({}),
        with(json!({"minimum": "5", "maximum": "4"})),
        &["prices[0].maximum: price p has a maximum of 4, which is below"],
    );
    check(json!({}), with(json!({"per_record": "1000001"})), &["prices[0].per_record: per_record 1000001 is above"]);
    check(
        json!({}),
        with(json!({"flat_when_zero": true})),
        &["prices[0].flat_when_zero: price p sets `flat_when_zero`, but has no flat fee"],
    );
    check(
        json!({}),
        with(json!({"percent": "3"})),
        &["prices[0].percent: price p has `model: per_unit`, which does not support `percent`"],
    );
    check(
        json!({"aggregation": "maximum"}),
        with(json!({"pool": {"period": "day"}})),
        &["prices[0].pool.period: price p resets its tiers each day (`pool.period`), but the `bucket`"],
    );
    check(
        json!({}),
        with(json!({"prorate_limits": "days", "pool": {"period": "cycle"}})),
        &["prices[0].prorate_limits: price p sets `prorate_limits`, but has no `minimum` or `maximum`"],
    );

    // A pool of a contract year supports only some prices and meters.
    let year = |own: Value| {
        let mut price = json!({"pool": {"period": "contract_year"}, "model": "graduated", "tiers": [{"rate": "1"}]});
        merge(&mut price, own);
        price
    };
    check(json!({}), year(json!({"free_units": "5", "minimum": "1", "maximum": "2"})), &[]);
    check(
        json!({}),
        year(json!({"pool": {"period": "contract_year", "split_by": ["region"]}})),
        &["prices[0].pool.period: price p has `period: contract_year`, so its `pool.split_by` cannot include \
             `region`"],
    );
    check(
        json!({}),
        year(json!({"flat_when_zero": true, "tiers": [{"flat": "1"}]})),
        &["prices[0].pool.period: price p cannot combine `period: contract_year` with `flat_when_zero`"],
    );
    check(
        json!({}),
        year(json!({"model": "volume", "tiers": [{"rate": "1", "flat": "1"}]})),
        &["prices[0].pool.period: price p has `model: volume` and `period: contract_year`, so its tiers cannot set"],
    );
    check(
        json!({}),
        year(json!({"model": "stairstep", "tiers": [{"up_to": "5", "flat": "9"}, {"flat": "5"}]})),
        &["prices[0].pool.period: price p has `model: stairstep` and `period: contract_year`, so its flat fees cannot"],
    );
    check(
        json!({"aggregation": "maximum", "bucket": "hour"}),
        year(json!({})),
        &["prices[0].pool.period: price p resets its tiers each contract year (`pool.period`), but the `aggregation`"],
    );

    // Each model has its own rules for tiers and records.
    let stairs = json!({"model": "stairstep", "tiers": [{"flat": "1", "rate": "2"}]});
    check(json!({}), stairs, &["prices[0].tiers[0]: tier 1 of price p must set `flat` and cannot set `rate`"]);
    let blocks = json!({"model": "volume", "tiers": [{"rate": "1", "block": "0"}]});
    check(json!({}), blocks, &["prices[0].tiers[0].block: tier 1 of price p has a block size of zero"]);
    let reached = json!({"model": "volume", "reached_by": [{"meter": "n", "up_to": ["5", "5"]}],
        "tiers": [{"up_to": "3", "rate": "1"}, {"rate": "1"}]});
    check(
        json!({}),
        reached,
        &[
            "prices[0].tiers[0].up_to: tier 1 of price p cannot have `up_to`, because this price takes its tier",
            "prices[0].reached_by[0].meter: price p lists meter 'n' in `reached_by`, but",
            "prices[0].reached_by[0].up_to: `up_to` lists 2 bounds for the 2 tiers",
            "prices[0].reached_by[0].up_to[1]: tier 2 of price p ends at 5",
        ],
    );
    let looks = json!({"model": "percentage", "percent": "3", "records": {}});
    check(json!({}), looks, &["prices[0].records: price p has per-record rules (`records`), but meter m does not"]);

    // A meter's options must fit its aggregation and its price.
    check(
        json!({"aggregation": "unique"}),
        flat(),
        &["meters[0].of: meter m has `aggregation: unique`, so it must specify"],
    );
    check(
        json!({"aggregation": "latest", "bucket": "day"}),
        flat(),
        &["meters[0].bucket: meter m has `aggregation: latest`"],
    );
    check(
        json!({"aggregation": "percentile_95"}),
        flat(),
        &["meters[0].bucket: meter m has `aggregation: percentile_95`"],
    );
    check(json!({"bucket": "five_minutes"}), flat(), &[]);
    check(
        json!({"aggregation": "count", "spread": "time"}),
        flat(),
        &["meters[0].spread: meter m cannot combine `spread: time` with `keep_records` or with an `aggregation`"],
    );
    check(
        json!({"keep_records": true, "spread": "time"}),
        flat(),
        &["meters[0].spread: meter m cannot combine `spread: time` with `keep_records`"],
    );
    let mut each = flat();
    each["per_record"] = json!("0.30");
    check(json!({"spread": "time"}), each, &["prices[0].per_record: price p charges a fee per record, but meter m"]);
    check(
        json!({"level": {"carry": true}}),
        flat(),
        &["meters[0].level: meter m has `aggregation: sum`, so it does not support gauge"],
    );
    check(
        json!({"keep_records": true, "bucket": "day"}),
        flat(),
        &["meters[0].keep_records: meter m sets `keep_records`"],
    );
    check(json!({"of": "amount", "scale": 2}), flat(), &["meters[0].scale: meter m counts amounts"]);
    let mut peaks = flat();
    peaks["attribution"] = json!("sequence");
    check(
        json!({"aggregation": "maximum", "bucket": "day"}),
        peaks,
        &["prices[0].attribution: price p fills its tiers in time order (`attribution: sequence`)"],
    );

    // A fee needs its own id, and its proration must fit its period.
    let shop = Shop::new(json!({}), flat());
    let mut with_fees = shop.catalogue.clone();
    with_fees["fees"] = json!([{"id": "m", "amount": "1", "period": "once", "in": "advance"},
        {"id": "f", "amount": "1", "period": "month", "prorate": "time", "days": 30}]);
    let document: reckoner_core::pricing::document::CatalogueDocument = serde_json::from_value(with_fees).unwrap();
    let found: Vec<String> = document.check().iter().map(ToString::to_string).collect();
    let expected = [
        "fees[0].id: fee m has the same id as a SKU",
        "fees[0]: fee m is a one-time fee",
        "fees[1].days: fee f cannot be prorated over a fixed period of 30",
    ];
    assert!(found.len() == 3 && found.iter().zip(expected).all(|(own, start)| own.starts_with(start)), "{found:#?}");
}

#[test]
fn subscriptions_that_make_no_sense_are_refused() {
    fn check(subscription: Value, expected: &[&str]) {
        let mut shop = Shop::new(json!({}), json!({"model": "per_unit", "rate": "1"}));
        shop.catalogue["fees"] = json!([{"id": "fee", "amount": "1", "period": "month"}]);
        let catalogue = serde_json::from_value(shop.catalogue).unwrap();
        let catalogue = reckoner_core::pricing::catalogue::Catalogue::compile(&catalogue).unwrap();
        let mut own = json!({"id": "s", "from": "2026-09-10"});
        merge(&mut own, subscription);
        let document = json!({"kind": "Contract", "customer": "root", "effective": "2026-09", "subscriptions": [own]});
        let document: reckoner_terms::document::ContractDocument = serde_json::from_value(document).unwrap();
        let found: Vec<String> = document.check(Some(&catalogue), None).iter().map(ToString::to_string).collect();
        assert_eq!(found.len(), expected.len(), "{found:#?}");
        for (found, expected) in found.iter().zip(expected) {
            assert!(found.starts_with(expected), "{found}\ndoes not start with\n{expected}");
        }
    }
    check(json!({"account": "a", "fee": "fee"}), &[]);
    check(json!({"payer": "a", "group": "g", "fee": "fee", "quantity": "2.5"}), &[]);
    check(json!({"fee": "fee"}), &[]);
    check(json!({"group": "g", "fee": "fee"}), &["subscriptions[0]: subscription s does not identify"]);
    check(json!({"account": "a"}), &["subscriptions[0]: subscription s must name exactly one plan"]);
    check(json!({"account": "a", "fee": "x"}), &["subscriptions[0].fee: subscription s refers to fee 'x'"]);
    check(
        json!({"account": "a", "sku": "m"}),
        &["subscriptions[0].sku: subscription s to SKU m has no effect, because price p sets none of"],
    );
    check(
        json!({"account": "a", "fee": "fee", "to": "2026-09-10"}),
        &["subscriptions[0].to: subscription s would never be active"],
    );
}
