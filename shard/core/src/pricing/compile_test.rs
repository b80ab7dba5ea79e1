//! Catalogues that are good, and the problems of those that are not.

use serde_json::{Value, json};

use super::*;
use crate::base::wide::power_of_ten;
use crate::pricing::catalogue::MeterError;

/// A small catalogue; `change` edits its JSON first.
fn document(change: impl FnOnce(&mut Value)) -> CatalogueDocument {
    let mut value = json!({
        "kind": "Catalogue", "name": "aws-public", "currency": "USD", "effective": "2024-09",
        "meters": [
            {"id": "s3-storage", "service": "AmazonS3", "usage_type": "TimedStorage-ByteHrs", "scale": 0,
             "attributes": ["class"]},
            {"id": "ec2-box", "service": "AmazonEC2", "usage_type": "BoxUsage:m5.large", "bucket": "day"},
        ],
        "skus": [
            {"id": "s3-standard", "match": {"service": "AmazonS3", "attributes": {"class": "STANDARD"}},
             "unit": "GB-Mo", "convert": {"divide": "1073741824", "by_hours_of_cycle": true}, "price": "s3"},
            {"id": "m5-large", "match": {"service": "AmazonEC2", "usage_type": "BoxUsage:*"},
             "unit": "Hrs", "rate": "0.096"},
        ],
        "prices": [{"id": "s3", "model": "graduated", "tiers": [
            {"up_to": "51200", "rate": "0.023"}, {"up_to": "512000", "rate": "0.022"}, {"rate": "0.021"}]}],
        "pools": [{"id": "free-hours", "units": "750", "skus": ["m5-*"]}],
    });
    change(&mut value);
    serde_json::from_value(value).unwrap()
}

/// Each expected text is the start of one problem, in order.
fn check(change: impl FnOnce(&mut Value), expected: &[&str]) {
    let found: Vec<String> = document(change).check().iter().map(Problem::to_string).collect();
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for (found, expected) in found.iter().zip(expected) {
        assert!(found.starts_with(expected), "{found}\ndoes not start with\n{expected}");
    }
}

#[test]
fn a_good_catalogue_finds_meters_and_skus() {
    let document = document(|_| {});
    let none: [(&str, &str); 0] = [];
    let catalogue = Catalogue::compile(&document).unwrap();
    let standard = [("class", "STANDARD")];
    let meter = catalogue.meter_of("AmazonS3", "TimedStorage-ByteHrs", "Put", "us-east-1", &standard).unwrap();
    assert_eq!(catalogue.meter(meter).id.as_str(), "s3-storage");
    let sku = catalogue.sku_of(meter, "Put", "us-east-1", &standard).unwrap();
    assert_eq!(catalogue.sku(sku).id.as_str(), "s3-standard");
    assert_eq!(catalogue.sku_of(meter, "Put", "us-east-1", &[("class", "GLACIER")]), None);
    assert_eq!(catalogue.sku_of(meter, "Put", "us-east-1", &none), None);
    let unknown = catalogue.meter_of("AmazonS3", "Requests", "Put", "us-east-1", &none);
    assert_eq!(unknown, Err(MeterError::UnknownMeter));
    let unknown = catalogue.meter_of("AmazonEC2", "BoxUsage:m5.large", "Run", "us-east-1", &[("os", "linux")]);
    assert_eq!(unknown, Err(MeterError::UnknownAttribute("os".to_owned())));
    let text = serde_json::to_vec(&document).unwrap();
    assert_eq!(serde_json::from_slice::<CatalogueDocument>(&text).unwrap(), document);
    assert_eq!(catalogue.hash, *blake3::hash(&text).as_bytes());
}

#[test]
fn ceilings_follow_from_rates() {
    let catalogue = Catalogue::compile(&document(|_| {})).unwrap();
    let ceiling = |id| catalogue.meter(catalogue.meter_by_id(id).unwrap()).ceiling;
    // 10^15 GB-Mo of 2^30 * 672 byte-hours: the highest rate is below 1, so the units decide.
    assert_eq!(ceiling("s3-storage"), 1_073_741_824 * 672 * power_of_ten(15));
    assert_eq!(ceiling("ec2-box"), power_of_ten(15 + 12));
    // 10^15 currency units at 4000 each: 2.5 * 10^11 hours.
    let dear = document(|value| value["skus"][1]["rate"] = json!("4000"));
    let catalogue = Catalogue::compile(&dear).unwrap();
    assert_eq!(catalogue.meter(catalogue.meter_by_id("ec2-box").unwrap()).ceiling, 25 * power_of_ten(10 + 12));
}

#[test]
fn sources_are_names() {
    let sources = |sources: Value| move |value: &mut Value| value["source"] = sources;
    check(sources(json!(["AmazonS3 20260801000000", "oci-price-list 70af"])), &[]);
    check(sources(json!(["a", ""])), &["source[1]: source is empty"]);
    check(sources(json!(vec!["a"; 1_001])), &["source: the catalogue has 1001 sources, but the limit is 1000"]);
    let before = Catalogue::compile(&document(|_| {})).unwrap();
    let after = Catalogue::compile(&document(sources(json!(["list 2"])))).unwrap();
    assert_eq!(before.check_successor(&document(sources(json!(["list 2"])))), []);
    assert_ne!(before.hash, after.hash, "another source is another version");
}

#[test]
fn ladders_are_checked() {
    let tiers = |tiers: Value| move |value: &mut Value| value["prices"][0]["tiers"] = tiers;
    check(
        tiers(json!([{"up_to": "10", "rate": "1"}, {"up_to": "10", "rate": "2"}, {"rate": "3"}])),
        &["prices[0].tiers[1].up_to: tier 2 of price s3 ends at 10, which is not above its start at 10; sort"],
    );
    check(
        tiers(json!([{"up_to": "10", "rate": "1"}, {"up_to": "20", "rate": "2"}])),
        &["prices[0].tiers[1].up_to: the last tier of price s3 ends at 20, so further units would have no \
             rate; remove"],
    );
    check(
        tiers(json!([{"rate": "1"}, {"rate": "2"}])),
        &["prices[0].tiers[0]: tier 1 of price s3 has no `up_to`, but it is not the last tier (1 more after it); set \
           `up_to`"],
    );
    check(tiers(json!([])), &["prices[0].tiers: price s3 has no tiers; list"]);
    check(tiers(json!([{}])), &["prices[0].tiers[0]: tier 1 of price s3 has neither `rate` nor `flat`; set"]);
    check(
        tiers(json!([{"rate": "-1", "flat": "1x3"}])),
        &[
            "prices[0].tiers[0].rate: rate -1 is below zero; use",
            "prices[0].tiers[0].flat: '1x3' is not a decimal number; write",
        ],
    );
    check(
        tiers(json!([{"rate": "1000000000.1"}])),
        &["prices[0].tiers[0].rate: rate 1000000000.1 is above 1000000000; use a value of at most 1000000000"],
    );
    check(
        |value| value["prices"][0]["rate"] = json!("1"),
        &["prices[0].rate: price s3 has `model: graduated`, which does not accept a `rate`"],
    );
    check(
        |value| value["prices"][0]["model"] = json!("package"),
        &[
            "prices[0].tiers: price s3 has `model: package`, which does not support `tiers`",
            "prices[0].package: price s3 has `model: package`, which requires the `package` field",
            "prices[0]: price s3 has `model: package`, but no `rate`",
        ],
    );
}

#[test]
fn all_problems_are_told_at_once() {
    check(
        |value| {
            value["skus"][0]["price"] = json!("s4");
            value["skus"][1]["id"] = json!("s3-standard");
            value["meters"][1]["service"] = json!("Amazon*");
            value["meters"][0]["scale"] = json!(13);
            value["rounding"] = json!({"decimals": 13});
            value["stages"] = json!(["usage"]);
        },
        &[
            "rounding.decimals: amounts cannot be rounded to 13 decimals; use a value from -12 to 12",
            "stages: the list of billing stages [usage] must start with `usage` and end with `rounding`",
            "meters[0].scale: meter s3-storage has `scale: 13`, but at most 12",
            "meters[1].service: a meter's `service` must be an exact name, but 'Amazon*' contains `*`",
        ],
    );
    check(
        |value| {
            value["skus"][0]["price"] = json!("s4");
            value["skus"][1]["id"] = json!("s3-standard");
        },
        &[
            "skus[0].price: SKU s3-standard refers to price 's4', which is not declared",
            "skus[1].id: SKU s3-standard is declared twice, first at skus[0]",
            "prices[0]: price s3 is not used by any SKU",
        ],
    );
}

#[test]
fn what_can_match_twice_is_refused() {
    check(
        |value| {
            let skus = value["skus"].as_array_mut().unwrap();
            skus.push(json!({"id": "s3-us", "match": {"service": "AmazonS3", "region": "us-*"}, "unit": "GB-Mo",
                "rate": "1"}));
        },
        &["skus[2].match: SKUs s3-standard (skus[0]) and s3-us can match the same usage of meter s3-storage; narrow"],
    );
    check(
        |value| {
            let skus = value["skus"].as_array_mut().unwrap();
            let cold = json!({"service": "AmazonS3", "attributes": {"class": "GLACIER*"}});
            skus.push(json!({"id": "s3-cold", "match": cold, "unit": "GB-Mo", "rate": "1"}));
        },
        &[],
    );
    check(
        |value| {
            let meters = value["meters"].as_array_mut().unwrap();
            meters.push(json!({"id": "box-us", "service": "AmazonEC2", "usage_type": "BoxUsage:m5.large",
                "region": "us-*"}));
        },
        &["meters[2]: meters box-us and ec2-box (meters[1]) can match the same record; narrow"],
    );
}

#[test]
fn what_can_never_match_is_refused() {
    check(
        |value| value["skus"][0]["match"]["attributes"] = json!({"tier": "x"}),
        &[
            "skus[0].match: SKU s3-standard matches on attribute tier, which its meters do not declare",
            "meters[0]: meter s3-storage has no SKU",
        ],
    );
    check(
        |value| value["skus"][1]["match"]["usage_type"] = json!("Box"),
        &[
            "skus[1].match: SKU m5-large does not match the usage of any meter; correct",
            "meters[1]: meter ec2-box has no SKU, so its usage is counted and shown as unpriced, but not charged",
        ],
    );
    check(
        |value| value["pools"][0]["skus"] = json!(["c5-*"]),
        &["pools[0].skus[0]: 'c5-*' adds no SKU to free pool free-hours, because it matches no SKU"],
    );
}

#[test]
fn pools_add_up_one_unit_and_split_by_known_attributes() {
    check(
        |value| value["pools"][0]["skus"] = json!(["*"]),
        &["pools[0].skus: free pool free-hours combines SKUs with different units: GB-Mo (s3-standard), \
             Hrs (m5-large)"],
    );
    check(
        |value| {
            value["prices"][0]["pool"] = json!({"split_by": ["attribute:colour"]});
        },
        &["prices[0].pool.split_by: price s3 lists attribute colour in `pool.split_by`, but none of the price's \
             meters declares"],
    );
}

#[test]
fn rates_that_leave_no_room_are_refused() {
    check(
        |value| {
            value["skus"][1]["rate"] = json!("1000000000");
            value["skus"][1]["convert"] = json!({"divide": "0.5"});
        },
        &["skus[1]: the rate of SKU m5-large is too high (1000000000 per unit, with a `convert.divide` of 0.5): \
           charges for meter ec2-box would overflow after 500000 units, but at least 1000000 units must be billable; \
           lower"],
    );
    check(
        |value| value["skus"][1]["convert"] = json!({"divide": "0"}),
        &["skus[1].convert.divide: SKU m5-large has a `convert.divide` of 0, which is too small; set `divide`"],
    );
}

#[test]
fn a_service_with_a_fee_in_advance_keeps_its_seller() {
    let version = |effective: &str, due: &str, seller: Option<&str>| {
        document(|value| {
            value["effective"] = json!(effective);
            value["services"] = json!([{"id": "db", "seller": seller}]);
            value["fees"] = json!([{"id": "base", "service": "db", "amount": "10", "period": "year", "in": due}]);
            value["terms"] = json!([{"name": "standard"}]);
        })
    };
    for (due, before, effective, after, is_allowed) in [
        ("advance", Some("a"), "2024-10", Some("a"), true),
        ("advance", Some("a"), "2024-09", Some("b"), true),
        ("arrears", Some("a"), "2024-10", Some("b"), true),
        ("advance", Some("a"), "2024-10", Some("b"), false),
        ("advance", Some("a"), "2024-10", None, false),
        ("advance", None, "2024-10", Some("b"), false),
    ] {
        let earlier = Catalogue::compile(&version("2024-09", due, before)).unwrap();
        let problems = earlier.check_successor(&version(effective, due, after));
        assert_eq!(problems.is_empty(), is_allowed, "{due} {before:?} {after:?}: {problems:?}");
    }
}

#[test]
fn a_meter_keeps_its_scale_and_its_attributes() {
    let before = Catalogue::compile(&document(|_| {})).unwrap();
    let after = document(|value| {
        value["meters"][0]["scale"] = json!(2);
        value["meters"][0]["attributes"] = json!(["owner"]);
        value["currency"] = json!("EUR");
        value["meters"].as_array_mut().unwrap().remove(1);
    });
    let found: Vec<String> = before.check_successor(&after).iter().map(Problem::to_string).collect();
    let expected = [
        "currency: the catalogue's currency is USD and cannot be changed to EUR",
        "meters[0].scale: meter s3-storage has `scale` set to '0', but this version changes it to '2'",
        "meters[0].attributes: meter s3-storage has `attributes` set to 'class', but this version changes it to \
         'owner'",
        "meters: meter ec2-box is missing from this version",
    ];
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for (found, expected) in found.iter().zip(expected) {
        assert!(found.starts_with(expected), "{found}");
    }
    assert_eq!(before.check_successor(&document(|value| value["effective"] = json!("2024-10"))), []);
}

#[test]
fn named_hours_divide_a_series_and_need_hours() {
    let split = |bucket: &'static str, cheap: Value| {
        move |value: &mut Value| {
            value["meters"][1]["bucket"] = json!(bucket);
            value["skus"][1]["match"]["hours"] = json!({"zone": "+01:00", "at": [{"from": 8, "to": 20}]});
            let matches = json!({"service": "AmazonEC2", "hours": cheap});
            let skus = value["skus"].as_array_mut().unwrap();
            skus.push(json!({"id": "m5-cheap", "match": matches, "unit": "Hrs", "rate": "0.05"}));
        }
    };
    let rest = json!({"zone": "+01:00", "except": [{"from": 8, "to": 20}]});
    check(split("hour", rest.clone()), &[]);
    // The same hours in another zone.
    check(split("hour", json!({"at": [{"from": 19}, {"to": 7}]})), &[]);
    check(
        split("hour", json!({"at": [{"from": 18, "to": 20}]})),
        &["skus[2].match: SKUs m5-large (skus[1]) and m5-cheap can match the same usage of meter ec2-box; narrow"],
    );
    check(
        split("day", rest),
        &[
            "skus[1].match.hours: SKU m5-large applies only at certain hours, but meter ec2-box cannot split usage",
            "skus[2].match.hours: SKU m5-cheap applies only at certain hours, but meter ec2-box cannot split usage",
        ],
    );
}

#[test]
fn prorated_ladders_need_levels_of_one_kind() {
    let walk = |change: fn(&mut Value)| {
        move |value: &mut Value| {
            value["meters"][0] = json!({"id": "s3-storage", "service": "AmazonS3", "usage_type": "TimedStorage-ByteHrs",
                "scale": 0, "attributes": ["class"], "aggregation": "time_weighted"});
            value["prices"][0]["prorate"] = json!("ladder");
            change(value);
        }
    };
    check(walk(|_| {}), &[]);

    // Proration needs a level meter and graduated tiers without blocks or free units.
    check(
        walk(|value| value["meters"][0]["aggregation"] = json!("latest")),
        &["prices[0].prorate: price s3 sets `prorate: ladder`, but meter s3-storage is not a gauge (a value that is \
           measured over time); use"],
    );
    check(
        walk(|value| value["prices"][0]["model"] = json!("volume")),
        &["prices[0].prorate: price s3 sets `prorate: ladder`, which requires graduated tiers; use `model: graduated`"],
    );
    check(
        walk(|value| {
            value["prices"][0]["tiers"][0]["block"] = json!("10");
            value["prices"][0]["free_units"] = json!("1");
        }),
        &[
            "prices[0].prorate: price s3 cannot combine `prorate: ladder` with `block`; remove `block`",
            "prices[0].prorate: price s3 cannot combine `prorate: ladder` with `free_units`; remove `free_units`; to \
             offer",
        ],
    );
    check(
        walk(|value| value["pools"][0] = json!({"id": "free", "units": "750", "skus": ["s3-*"]})),
        &["skus[0]: SKU s3-standard cannot be in a free pool, because price s3 sets `prorate: ladder`; remove"],
    );

    // Each SKU has ladders of its own, until they share one.
    let cold: fn(&mut Value) = |value| {
        let matches = json!({"service": "AmazonS3", "attributes": {"class": "GLACIER"}});
        let skus = value["skus"].as_array_mut().unwrap();
        skus.push(json!({"id": "s3-cold", "match": matches, "unit": "GB-Mo", "price": "s3"}));
    };
    check(walk(cold), &[]);
    check(
        move |value: &mut Value| {
            walk(cold)(value);
            value["prices"][0]["pool"] = json!({"split_by": ["payer"]});
        },
        &["prices[0].prorate: price s3 sets `prorate: ladder`, so SKUs that share its tiers must be measured the \
             same way, but SKU s3-cold (meter s3-storage) has a different"],
    );
}

#[test]
fn changes_of_a_price_are_on_days() {
    let changing = |changes: Value| {
        move |value: &mut Value| {
            value["skus"][1].as_object_mut().unwrap().remove("rate");
            value["skus"][1]["price"] = json!("box");
            let price = json!({"id": "box", "model": "per_unit", "rate": "1", "changes": changes});
            value["prices"].as_array_mut().unwrap().push(price);
        }
    };
    check(changing(json!([{"from": "2024-09-16", "rate": "2"}, {"from": "2024-10-01", "rate": "3"}])), &[]);

    // Changes fall on whole days, in order, and fit the model of their price.
    check(
        changing(json!([{"from": "2024-09-16T12:00:00Z", "rate": "2"}, {"from": "2024-09-16", "rate": "3"}])),
        &[
            "prices[1].changes[0].from: price box changes at 2024-09-16T12:00:00Z, which is not the start of a day",
            "prices[1].changes[1].from: the `changes` of price box are out of order: the change on 2024-09-16 must be \
             later than the previous change on 2024-09-16; sort the changes",
        ],
    );
    check(
        changing(json!([{"from": "2024-09-16"}])),
        &["prices[1].changes[0]: price box has `model: per_unit`, but no `rate`; set `rate`"],
    );
    check(
        changing(json!([{"from": "2024-09-16", "tiers": [{"rate": "1"}], "rate": "1"}])),
        &["prices[1].changes[0].tiers: price box has `model: per_unit`, which does not support `tiers`; set `model`"],
    );

    // Percentages allow no changes.
    check(
        |value| {
            value["prices"][0] = json!({"id": "s3", "model": "percentage", "percent": "1",
                "changes": [{"from": "2024-09-16", "rate": "1"}]});
        },
        &["prices[0].changes: price s3 has a percentage or dynamic `model`, which does not support scheduled price \
           changes"],
    );

    // A dearer ladder to come leaves less room in the counters now.
    let dear = document(changing(json!([{"from": "2030-01-01", "rate": "4000"}])));
    let catalogue = Catalogue::compile(&dear).unwrap();
    assert_eq!(catalogue.meter(catalogue.meter_by_id("ec2-box").unwrap()).ceiling, 25 * power_of_ten(10 + 12));
}
