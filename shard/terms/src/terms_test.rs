//! Contracts that are good, and the problems of those that are not.

use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::pricing::order::Stage;
use serde_json::{Value, json};

use super::*;

fn catalogue() -> Catalogue {
    let document: CatalogueDocument = serde_json::from_value(json!({
        "kind": "Catalogue", "name": "public", "currency": "USD", "effective": "2024-09",
        "meters": [
            {"id": "storage", "service": "AmazonS3", "usage_type": "Storage", "attributes": ["class"]},
            {"id": "box", "service": "AmazonEC2", "usage_type": "Box", "region": "us-*"},
        ],
        "skus": [
            {"id": "storage", "match": {"service": "AmazonS3"}, "unit": "GB-Mo", "rate": "0.023"},
            {"id": "box", "match": {"service": "AmazonEC2"}, "unit": "Hrs", "rate": "0.096"},
        ],
    }))
    .unwrap();
    Catalogue::compile(&document).unwrap()
}

fn document(clauses: Value) -> ContractDocument {
    serde_json::from_value(json!({"kind": "Contract", "customer": "acme", "effective": "2024-09", "clauses": clauses}))
        .unwrap()
}

fn check(clauses: Value, expected: &[&str]) {
    let found: Vec<String> = document(clauses).check(Some(&catalogue()), None).iter().map(Problem::to_string).collect();
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for (found, expected) in found.iter().zip(expected) {
        assert!(found.starts_with(expected), "{found}\ndoes not start with\n{expected}");
    }
}

#[test]
fn limits_with_days_of_their_own_are_prorated_within_their_cycles() {
    fn limit(more: Value) -> Value {
        let mut clause = json!({"id": "l", "mechanism": "minimum", "amount": "10"});
        clause.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        json!([clause])
    }
    check(limit(json!({"prorate": "days", "from": "2024-10-05"})), &[]);
    check(limit(json!({"prorate": "time", "to": "2024-10-05T06:00:00Z"})), &[]);
    // A later version goes on with what began before.
    check(limit(json!({"prorate": "days", "from": "2020-01-05"})), &[]);
    check(
        limit(json!({"from": "2024-10-05"})),
        &["clauses[0].prorate: clause l sets `from` or `to`, which apply only"],
    );
    check(limit(json!({"prorate": "days"})), &["clauses[0].prorate: clause l sets `prorate` without `from` or `to`"]);
    let last = "clauses[0]: clause l would never apply, because its end";
    check(limit(json!({"prorate": "days", "from": "2024-10-05", "to": "2024-10-05"})), &[last]);
    check(limit(json!({"prorate": "days", "from": "2024-10-05", "until": "2024-10"})), &[last]);
    check(limit(json!({"prorate": "days", "to": "2024-08-05"})), &[last]);
    let fee = json!([{"id": "f", "mechanism": "percent_fee", "percent": "3", "prorate": "days", "from": "2024-10-05"}]);
    check(fee, &["clauses[0].prorate: clause f sets `prorate`, but has no minimum fee (`minimum`) to prorate"]);
}

#[test]
fn percentages_leave_a_bill_room() {
    let too_much = "clauses: the contract's surcharges are too high: together, its overage charges, percentage fees, \
                    custom lines and taxes could raise a bill above the limit of 15 times its usage charges";
    let tax = |id: usize, more: Value| {
        let mut rate = json!({"name": "t", "percent": "100"});
        rate["scope"] = more;
        json!({"id": format!("t{id}"), "mechanism": "tax", "rates": [rate]})
    };
    let fee = |id: usize| json!({"id": format!("f{id}"), "mechanism": "percent_fee", "percent": "100"});
    let taxes = |count: usize| (0..count).map(|id| tax(id, json!({}))).collect::<Vec<Value>>();
    // 1 + 14, then 1 + 15.
    check(json!(taxes(14)), &[]);
    check(json!(taxes(15)), &[too_much]);
    check(json!(taxes(200)), &[too_much]);
    // (1 + 2) x (1 + 4), then (1 + 3) x (1 + 3).
    check(json!([vec![fee(0), fee(1)], taxes(4)].concat()), &[]);
    check(json!([vec![fee(0), fee(1), fee(2)], taxes(3)].concat()), &[too_much]);
    // Each payer has one of them.
    check(json!((0..500).map(|id| tax(id, json!({"payer": format!("p{id}")}))).collect::<Vec<Value>>()), &[]);
    // Of one clause the first that matches counts.
    let rates: Vec<Value> = (0..50).map(|id| json!({"name": format!("r{id}"), "percent": "100"})).collect();
    let unused = "clauses[0].rates[1]: tax rate r1 of clause t never applies, because the earlier rate r0 matches \
                  every charge";
    check(json!([{"id": "t", "mechanism": "tax", "rates": rates}]), &[unused]);
    // One after the other.
    let mut first = taxes(14);
    first.iter_mut().for_each(|own| own["until"] = json!("2025-09"));
    let mut then: Vec<Value> = (20..34).map(|id| tax(id, json!({}))).collect();
    then.iter_mut().for_each(|own| own["effective"] = json!("2025-09"));
    check(json!([first, then].concat()), &[]);
}

#[test]
fn commitments_on_usage_say_what_is_due() {
    let own = |more: Value| {
        let mut clause = json!({"id": "u", "mechanism": "usage_commitment", "scope": {"sku": "storage"}});
        clause.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        json!([clause])
    };
    check(own(json!({"amount": "100", "overage_factor": "1.5"})), &[]);
    check(own(json!({"amount": "100", "overage_factor": "1.5", "period": "contract_year", "starts": "2024-01"})), &[]);
    check(own(json!({"quantity": "100", "true_up": true, "true_up_rate": "0.02", "payer": "a"})), &[]);
    check(own(json!({"overage_factor": "2"})), &["clauses[0]: clause u has neither `amount` nor `quantity`"]);
    check(
        own(json!({"amount": "1", "quantity": "1", "true_up": true})),
        &["clauses[0]: clause u has both `amount` and `quantity`"],
    );
    check(own(json!({"amount": "100"})), &["clauses[0]: clause u has no effect"]);
    check(
        own(json!({"amount": "100", "overage_factor": "0.9"})),
        &["clauses[0].overage_factor: clause u would make overage cheaper than committed usage: `overage_factor` 0.9 \
           is below 1"],
    );
    check(
        own(json!({"amount": "100", "overage_factor": "11"})),
        &["clauses[0].overage_factor: overage_factor 11 is above 10"],
    );
    check(
        own(json!({"amount": "100", "true_up": true, "period": "contract_year"})),
        &["clauses[0].true_up: clause u cannot combine `true_up` with `period: contract_year`"],
    );
    check(
        own(json!({"quantity": "100", "true_up": true})),
        &["clauses[0].true_up_rate: clause u charges for unused committed units (`true_up: true`), but has no rate"],
    );
    check(
        own(json!({"amount": "100", "true_up": true, "true_up_rate": "1"})),
        &["clauses[0].true_up_rate: clause u sets `true_up_rate`, which applies only together with `quantity`"],
    );
    check(
        own(json!({"amount": "100", "overage_factor": "2", "payer": "a"})),
        &["clauses[0].payer: clause u sets `payer`, but has no true-up"],
    );
    check(
        own(json!({"quantity": "10000000000000000", "true_up": true, "true_up_rate": "1000000000"})),
        &["clauses[0].true_up_rate: the true-up of clause u is too large: 10000000000000000 units at a price of \
           1000000000 each would cost more"],
    );
    let both = json!([{"id": "u", "mechanism": "usage_commitment", "quantity": "100", "overage_factor": "2"}]);
    check(
        both,
        &["clauses[0].quantity: clause u would add up quantities in different units: GB-Mo (storage), Hrs (box)"],
    );

    // 1 + 9 + 9 are more than 15, unless nothing is beyond both.
    let two = |scope: &str| {
        let own = |id: &str, sku: &str| {
            let scope = json!({"sku": sku});
            json!({"id": id, "mechanism": "usage_commitment", "amount": "1", "overage_factor": "10", "scope": scope})
        };
        json!([own("one", "box"), own("other", scope)])
    };
    check(two("storage"), &[]);
    check(
        two("box"),
        &["clauses: the contract's surcharges are too high: together, its overage charges, percentage fees, custom \
           lines and taxes could raise a bill above the limit of 15 times"],
    );
}

#[test]
fn years_begin_where_the_contract_says() {
    let mut own = document(json!([]));
    own.starts = Some("2030-01".parse().unwrap());
    let found: Vec<String> = own.check(Some(&catalogue()), None).iter().map(Problem::to_string).collect();
    assert!(found.len() == 1 && found[0].starts_with("starts: the first contract year starts in 2030-01"), "{found:?}");
    let mut own = document(json!([]));
    let starts = |own: &ContractDocument| Contract::compile(own, None).unwrap().starts.unwrap();
    assert_eq!(starts(&own), own.effective);
    own.starts = Some("2023-05".parse().unwrap());
    assert_eq!(starts(&own).to_string(), "2023-05");
}

#[test]
fn a_good_contract_compiles_and_reads_back() {
    let good = document(json!([
        {"id": "s3-flat", "mechanism": "private_rate", "scope": {"sku": "storage"}, "rate": "0.02"},
        {"id": "us", "mechanism": "percent", "kind": "attribute", "scope": {"region": ["us-east-1", "us-west-*"]},
         "percent": "5", "until": "2025-01"},
        {"id": "edp", "mechanism": "percent", "kind": "cross_service", "percent": "10", "text": "Enterprise discount",
         "exclude": [{"service": "AmazonEC2"}], "trigger": {"scope": {"service": "AmazonEC2"}, "spend": "1000"}},
    ]));
    let contract = Contract::compile(&good, Some(&catalogue())).unwrap();
    let stages: Vec<Stage> = contract.clauses.iter().map(|clause| clause.stages()[0]).collect();
    assert_eq!(stages, [Stage::PrivateRates, Stage::AttributePercent, Stage::CrossServicePercent]);
    assert_eq!(&*contract.clauses[2].text, "Enterprise discount");
    let in_force = |cycle: &str| contract.clauses_of(Stage::AttributePercent, cycle.parse().unwrap()).len();
    assert_eq!((in_force("2024-08"), in_force("2024-12"), in_force("2025-01")), (0, 1, 0));
    assert_eq!(serde_json::from_slice::<ContractDocument>(&good.canonical()).unwrap(), good);
}

#[test]
fn what_can_never_match_is_refused() {
    let rate = |scope: Value| json!([{"id": "c", "mechanism": "private_rate", "scope": scope, "rate": "1"}]);
    let never = "clauses[0].scope: clause c can never match: catalogue public has no priced usage in this scope";
    let service =
        "clauses[0].scope.service: clause c can never match: catalogue public has no priced usage in this scope";
    check(rate(json!({"service": "AmazonSQS"})), &[service]);
    check(rate(json!({"service": "AmazonEC2", "region": "eu-*"})), &[never]);
    check(rate(json!({"service": "AmazonEC2", "attributes": {"class": "*"}})), &[never]);
    check(rate(json!({"service": "AmazonS3", "usage_type": "Box"})), &[never]);
    check(rate(json!({"service": "Amazon*", "region": "us-east-1"})), &[]);
    check(rate(json!({"account": "nobody-yet"})), &[]);
}

#[test]
fn percentages_and_triggers_are_checked() {
    let percent = |percent: &str, kind: &str, scope: Value| json!([{"id": "c", "mechanism": "percent", "kind": kind, "percent": percent, "scope": scope}]);
    check(
        percent("100.1", "cross_service", json!({})),
        &["clauses[0].percent: percent 100.1 is above 100; use a value from 0 to 100"],
    );
    check(percent("-1", "cross_service", json!({})), &["clauses[0].percent: percent -1 is below zero"]);
    check(percent("5%", "cross_service", json!({})), &["clauses[0].percent: '5%' is not a decimal number"]);
    check(
        percent("5", "service", json!({})),
        &["clauses[0].scope: clause c has `kind: service`, but its scope selects no service"],
    );
    check(
        percent("5", "attribute", json!({"service": "AmazonS3"})),
        &["clauses[0].scope: clause c has `kind: attribute`, but its scope selects no attribute; add `sku`"],
    );
    let trigger = |trigger: Value| json!([{"id": "c", "mechanism": "percent", "kind": "cross_service", "percent": "5", "trigger": trigger}]);
    check(
        trigger(json!({"scope": {}, "quantity": "5"})),
        &["clauses[0].trigger.quantity: clause c would add up quantities in different units: GB-Mo (storage), Hrs \
           (box); narrow"],
    );
    check(
        trigger(json!({"scope": {}})),
        &["clauses[0].trigger: the trigger of clause c has neither `spend` nor `quantity`; set exactly one"],
    );
}

#[test]
fn spans_ids_stages_and_rates_are_checked() {
    let clause = json!({"id": "c", "mechanism": "private_rate", "scope": {}, "rate": "1000000000", "may_raise": true,
        "effective": "2025-01", "until": "2025-01"});
    check(
        json!([clause, {"id": "c", "mechanism": "private_rate", "scope": {}, "rate": "2"}]),
        &[
            "clauses[0].until: clause c covers no billing cycle, because `until` (2025-01) is not after `effective` \
             (2025-01)",
            "clauses[0].rate: clause c sets too high a rate for SKU storage: at a price of 1000000000 per unit, the \
             charge for the maximum usage of meter storage",
            "clauses[1].id: clause c is declared twice, first at clauses[0]; give",
        ],
    );
    let mut off = document(json!([{"id": "c", "mechanism": "private_rate", "scope": {}, "rate": "1"}]));
    off.stages = Some(vec![Stage::Usage, Stage::Rounding]);
    let found = off.check(None, None);
    assert_eq!(found.len(), 1);
    assert!(found[0].to_string().starts_with("clauses[0]: clause c requires stage `private_rates`, which is missing"));
    off.stages = None;
    let mut catalogue = catalogue();
    catalogue.stages = vec![Stage::Usage, Stage::Rounding];
    let found = off.check(Some(&catalogue), None);
    assert!(found[0].to_string().contains("which is missing from the catalogue's `stages`"), "{found:?}");
    let unknown = json!({"id": "c", "mechanism": "barter"});
    assert!(serde_json::from_value::<ClauseDocument>(unknown).is_err());
    let unknown = json!({"id": "c", "mechanism": "private_rate", "scope": {}, "rate": "1", "cap": "2"});
    assert!(serde_json::from_value::<ClauseDocument>(unknown).is_err());
}

#[test]
fn what_no_clause_can_mean_is_refused() {
    // Clauses' own fields, beside an id.
    fn one(mut clause: Value, expected: &[&str]) {
        clause["id"] = json!("c");
        check(json!([clause]), expected);
    }

    // A private rate has one rate, or rising tiers of one unit.
    let tiers = json!([{"up_to": "10", "rate": "1"}, {"rate": "2"}]);
    let rate = |tiers: &Value, scope: Value| json!({"mechanism": "private_rate", "scope": scope, "tiers": tiers});
    one(rate(&tiers, json!({"sku": "box"})), &[]);
    one(
        rate(&tiers, json!({})),
        &["clauses[0].tiers: clause c would add up quantities in different units: GB-Mo (storage), Hrs"],
    );
    let gap = json!([{"up_to": "10", "rate": "1"}, {"up_to": "10", "rate": "1"}, {"up_to": "20", "rate": "1"}]);
    one(
        rate(&gap, json!({"sku": "box"})),
        &[
            "clauses[0].tiers[1].up_to: tier 2 of clause c ends at 10, but its `up_to` must be above 10, where the \
             tier starts; list the tiers",
            "clauses[0].tiers[2].up_to: the last tier of clause c has an upper bound, so no tier covers values above \
             it; remove `up_to`",
        ],
    );
    let mut both = rate(&tiers, json!({"sku": "box"}));
    both["rate"] = json!("1");
    one(both, &["clauses[0]: clause c has both `rate` and `tiers`; set exactly one"]);
    one(
        json!({"mechanism": "private_rate", "scope": {}, "rate": "1", "per": "customer"}),
        &["clauses[0].per: clause c has a single rate, but `per` applies only to tiers; remove `per`, or replace"],
    );

    // Volume discounts need valid bands; waivers need a source apart from their target.
    let bands = json!([{"percent": "1"}, {"percent": "101"}]);
    one(
        json!({"mechanism": "volume", "bands": bands}),
        &[
            "clauses[0].bands[1].percent: percent 101 is above 100",
            "clauses[0].bands[0].up_to: band 1 of clause c has no `up_to`, but is not the last band",
        ],
    );
    one(json!({"mechanism": "volume", "bands": []}), &["clauses[0].bands: clause c has 0 bands"]);
    one(
        json!({"mechanism": "waiver", "source": {"sku": "box"}, "target": {"usage_type": "Box", "region": "us-1"}}),
        &["clauses[0].target: the `source` and `target` of waiver clause c can match the same usage; narrow"],
    );
    one(
        json!({"mechanism": "waiver", "source": {"sku": "box"}, "target": {"sku": "storage"}, "source_units": "0"}),
        &["clauses[0].source_units: clause c sets `source_units` to zero; use a value above zero"],
    );

    // Credits, commitments and prepayments need usable dates and amounts.
    one(
        json!({"mechanism": "credit", "amount": "5", "effective": "2025-03", "until": "2025-01"}),
        &["clauses[0].until: clause c covers no billing cycle, because `until` (2025-01) is not after `effective` \
           (2025-03)"],
    );
    one(
        json!({"mechanism": "credit", "amount": "-5", "sharing": false}),
        &[
            "clauses[0].sharing: no account can use the credit in clause c, because `sharing: false` limits the credit \
             to its owner and no owner is set; set `account`",
            "clauses[0].amount: amount -5 is below zero",
        ],
    );
    one(
        json!({"mechanism": "credit", "amount": "1000000000000000.01"}),
        &["clauses[0].amount: amount 1000000000000000.01 is above 1000000000000000; use a value of at most"],
    );
    one(
        json!({"mechanism": "commitment", "years": [], "starts": "2024-10", "marketplace_share": "1.5"}),
        &[
            "clauses[0].starts: the first contract year of clause c starts in 2024-10, after the clause takes effect \
             in 2024-09; set",
            "clauses[0].years: clause c has 0 years; list the committed amount for each of 1 to 20 contract years",
            "clauses[0].marketplace_share: marketplace_share 1.5 is above 1",
        ],
    );
    one(
        json!({"mechanism": "prepayment", "amount": "5", "percent": "100"}),
        &["clauses[0].percent: a prepayment with a 100 percent discount would cover all charges without ever \
           reducing its balance; use a percentage below 100"],
    );

    // Fees, custom lines and taxes must say clearly what they charge.
    one(
        json!({"mechanism": "percent_fee"}),
        &["clauses[0]: clause c has neither `percent` nor `tiers`; set exactly one"],
    );
    one(
        json!({"mechanism": "percent_fee", "percent": "1", "per": "account", "account": "acme"}),
        &["clauses[0].account: clause c sets both `per: account`, which charges every account, and `account`, which \
           charges only one; remove either"],
    );
    one(
        json!({"mechanism": "fee", "amount": "1000000000000", "quantity": "1001"}),
        &["clauses[0].quantity: the fee in clause c is too large: 1001 units at a price of 1000000000000 each would \
           cost more than the limit of 1000000000000000"],
    );
    one(
        json!({"mechanism": "custom_line", "amount": "5", "itemised": true}),
        &["clauses[0].amount: clause c charges a flat `amount`, but `itemised` applies only with `percent`; remove \
           `itemised`"],
    );
    one(
        json!({"mechanism": "custom_line", "percent": "-101"}),
        &["clauses[0].percent: percent -101 is below -100; use a value from -100 to 100"],
    );
    one(json!({"mechanism": "tax", "rates": []}), &["clauses[0].rates: clause c has 0 rates; list 1 to 1000"]);
    one(
        json!({"mechanism": "tax", "rates": [{"name": "VAT", "scope": {"service": "nowhere"}, "percent": "19"}]}),
        &["clauses[0].rates[0].scope.service: clause c can never match: catalogue public has no priced usage"],
    );
}

#[test]
fn clauses_that_hinder_each_other_are_refused() {
    let rate = |id: &str, scope: Value| json!({"id": id, "mechanism": "private_rate", "scope": scope, "rate": "1", "exclusive_group": "g"});
    let narrow = json!({"service": "AmazonEC2", "region": "us-1"});
    check(json!([rate("wide", json!({"service": "AmazonEC2"})), rate("narrow", narrow.clone())]), &[]);
    check(json!([rate("here", narrow.clone()), rate("there", json!({"service": "AmazonEC2", "region": "us-2"}))]), &[]);
    check(
        json!([rate("one", narrow), rate("two", json!({"service": "Amazon*", "region": "us-*"}))]),
        &["clauses[1].exclusive_group: clauses one and two conflict in exclusive group g: both can match"],
    );
    let waiver = |id: &str, source: &str, target: &str| json!({"id": id, "mechanism": "waiver", "source": {"sku": source}, "target": {"sku": target}});
    check(
        json!([waiver("w1", "storage", "box"), waiver("w2", "box", "storage")]),
        &["clauses[0]: waiver clauses w1, w2 have a circular dependency: each clause discounts usage (`target`) that \
           earns the discount of another clause (`source`); remove"],
    );
    check(json!([waiver("w1", "storage", "box"), waiver("w3", "storage", "box")]), &[]);
    let percent = |id: &str, scope: &str, trigger: &str| {
        json!({"id": id, "mechanism": "percent", "kind": "service",
        "scope": {"service": scope}, "percent": "5", "trigger": {"scope": {"service": trigger}, "spend": "1"}})
    };
    check(
        json!([percent("p1", "AmazonEC2", "AmazonS3"), percent("p2", "AmazonS3", "AmazonEC2")]),
        &["clauses[0]: clauses p1, p2 have spend triggers that depend on each other; the first discount lowers the \
           spend"],
    );
    // Only a warning.
    let waiting = document(json!([percent("p1", "AmazonEC2", "AmazonS3"), percent("p2", "AmazonS3", "AmazonEC2")]));
    assert!(Contract::compile(&waiting, Some(&catalogue())).is_ok());
}

#[test]
fn a_currency_has_a_rate_from_the_first_cycle_on() {
    let currency = |from: &str, to: &str, rates: Value| json!({"id": "c", "mechanism": "currency", "from": from, "to": to, "rates": rates});
    let good = json!([{"effective": "2024-09-30", "rate": "0.9"}, {"effective": "2024-10-01", "rate": "0.91"}]);
    let one = |clause: Value, expected: &[&str]| check(json!([clause]), expected);
    one(currency("USD", "EUR", good.clone()), &[]);

    // The clause converts from the catalogue's currency into another.
    one(
        currency("EUR", "USD", good.clone()),
        &["clauses[0].from: clause c converts from EUR, but catalogue public is in USD; set `from: USD`"],
    );
    one(
        currency("USD", "USD", good.clone()),
        &["clauses[0].to: clause c converts USD to itself; remove the currency clause"],
    );

    // Rates cover the first cycle, are positive and follow each other by date.
    one(
        currency("USD", "EUR", json!([])),
        &["clauses[0].rates: clause c has 0 rates; list 1 to 1000 exchange rates, such as {effective: 2024-09-01, \
           rate: \"0.92\"}"],
    );
    one(
        currency("USD", "EUR", json!([{"effective": "2024-10-01", "rate": "0.9"}])),
        &["clauses[0].rates[0].effective: clause c has no exchange rate from USD to EUR for cycle 2024-09, because \
           its earliest rate"],
    );
    one(
        currency(
            "USD",
            "EUR",
            json!([{"effective": "2024-09-02", "rate": "0"}, {"effective": "2024-09-02", "rate": "1"}]),
        ),
        &[
            "clauses[0].rates[0].rate: clause c has an invalid exchange rate of 0; set `rate` to the value of one USD \
             in EUR",
            "clauses[0].rates[1].effective: the exchange rate dated 2024-09-02T00:00:00Z is out of order: its date \
             must be later than the date of the previous rate",
        ],
    );

    let mut coarse = currency("USD", "EUR", good.clone());
    coarse["decimals"] = json!(-7);
    one(coarse, &["clauses[0].decimals: cannot round to -7 decimals, because the allowed range is -6 to 12"]);

    // A second currency must name its payer.
    let mut other = currency("USD", "GBP", good.clone());
    other["id"] = json!("d");
    check(
        json!([currency("USD", "EUR", good.clone()), other]),
        &["clauses[1]: clauses c and d both set the billing currency of every payer for the same cycle; remove one \
           of the two currency clauses"],
    );
    other["payer"] = json!("acme");
    check(json!([currency("USD", "EUR", good.clone()), other]), &[]);
}

#[test]
fn billing_groups_are_priced_by_rules_that_do_not_overlap() {
    let check = |pro_forma: Value, expected: &[&str]| {
        let document = json!({"kind": "Contract", "customer": "acme", "effective": "2024-09", "pro_forma": pro_forma});
        let document: ContractDocument = serde_json::from_value(document).unwrap();
        let found: Vec<String> = document.check(Some(&catalogue()), None).iter().map(Problem::to_string).collect();
        assert_eq!(found.len(), expected.len(), "{found:#?}");
        for (found, expected) in found.iter().zip(expected) {
            assert!(found.starts_with(expected), "{found}\ndoes not start with\n{expected}");
        }
    };
    let rules = |rules: Value| json!([{"group": "red", "account": "a", "rules": rules}]);
    let s3 = json!({"service": "AmazonS3"});
    check(rules(json!([{"id": "all", "markup": "10"}, {"id": "s3", "scope": s3, "discount": "5"}])), &[]);

    // A rule has its own id and either a markup or a discount, within bounds.
    check(
        rules(json!([{"id": "x", "markup": "10", "discount": "5"}, {"id": "y", "scope": s3}])),
        &[
            "pro_forma[0].rules[0]: rule x has both `markup` and `discount`; set exactly one of them",
            "pro_forma[0].rules[1]: rule y has neither `markup` nor `discount`; set exactly one of them",
        ],
    );
    check(
        rules(json!([{"id": "x", "markup": "-1"}, {"id": "x", "scope": s3, "discount": "101"}])),
        &[
            "pro_forma[0].rules[0].markup: markup -1 is outside the range 0 to 1000; `markup` is a percentage, so write 10",
            "pro_forma[0].rules[1].id: id x is used twice in billing group red; give each rule and line a unique id",
            "pro_forma[0].rules[1].discount: percent 101 is above 100",
        ],
    );

    // Neither two rules nor two entries of a group may compete for a line.
    check(
        rules(
            json!([{"id": "x", "markup": "1", "scope": s3}, {"id": "y", "discount": "1", "scope": {"service": "Amazon*"}}]),
        ),
        &["pro_forma[0].rules[1].scope: rules x and y of billing group red overlap: both can match the same bill \
             line, and neither `scope` is more specific"],
    );
    check(
        json!([{"group": "red", "account": "a"}, {"group": "red", "account": "b"}]),
        &["pro_forma[1].group: billing group red is listed twice, first at pro_forma[0]; put all of the billing \
           group's `rules`"],
    );

    check(
        json!([{"group": "red", "account": "a", "lines": [{"id": "l"}]}]),
        &["pro_forma[0].lines[0]: clause l has neither `amount` nor `percent`; set exactly one of them"],
    );
}

#[test]
fn what_is_waived_by_the_hour_is_counted_by_the_hour() {
    let waiver = json!({"id": "w", "mechanism": "waiver", "source": {"sku": "storage"}, "target": {"sku": "box"}, "period": "hour"});
    check(
        json!([waiver]),
        &[
            "clauses[0].source: clause w has `period: hour`, but meter storage does not store hourly sums; remove \
             `period: hour` from the clause",
            "clauses[0].target: clause w has `period: hour`, but meter box does not store hourly sums",
        ],
    );
}

#[test]
fn a_fee_can_be_in_a_scope() {
    let fee = json!({"id": "support", "mechanism": "fee", "amount": "5", "service": "Support"});
    let credit =
        |scope: Value| json!({"id": "c", "mechanism": "credit", "stage": "after", "amount": "5", "scope": scope});
    check(json!([fee, credit(json!({"service": "Support"}))]), &[]);
    check(json!([fee, credit(json!({"sku": "support"}))]), &[]);
    check(json!([credit(json!({"service": "Support"}))]), &["clauses[0].scope.service: clause c can never match"]);
}

#[test]
fn credits_are_used_in_the_order_that_is_set() {
    fn check(order: Option<Value>, expected: &[&str]) {
        let credit = |id: &str, more: Value| {
            let mut clause = json!({"id": id, "mechanism": "credit", "amount": "1"});
            clause.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            clause
        };
        let mut own = document(json!([
            credit("old", json!({"scope": {"service": ["AmazonEC2", "AmazonS3"]}})),
            credit("soon", json!({"until": "2025-01", "effective": "2024-11"})),
            credit("narrow", json!({"scope": {"service": "AmazonS3"}, "effective": "2024-10"})),
            credit("first", json!({"priority": 0, "effective": "2024-12"})),
            credit("last", json!({"priority": 1, "until": "2025-01"})),
        ]));
        own.credit_order = order.map(|order| serde_json::from_value(order).unwrap());
        let contract = Contract::compile(&own, Some(&catalogue())).unwrap();
        let clauses = contract.clauses_of(Stage::CreditsBefore, "2024-12".parse().unwrap());
        let found: Vec<&str> = clauses.iter().map(|clause| clause.id.as_str()).collect();
        assert_eq!(found, expected);
    }
    check(None, &["soon", "narrow", "old", "first", "last"]);
    check(Some(json!(["age"])), &["old", "last", "narrow", "soon", "first"]);
    check(Some(json!([])), &["old", "soon", "narrow", "first", "last"]);
    check(Some(json!(["expiry", "priority"])), &["soon", "last", "old", "narrow", "first"]);
}

#[test]
fn ladders_of_a_contract_year_are_checked() {
    fn one(more: Value, expected: &[&str]) {
        let mut clause = json!({"id": "c", "mechanism": "private_rate", "scope": {"sku": "box"}});
        clause.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        check(json!([clause]), expected);
    }
    let tiers = json!([{"rate": "1"}]);
    one(json!({"tiers": tiers, "period": "contract_year"}), &[]);
    one(json!({"tiers": tiers, "period": "contract_year", "starts": "2024-01", "until": "2044-01"}), &[]);
    one(
        json!({"tiers": tiers, "period": "contract_year", "starts": "2024-10"}),
        &["clauses[0].starts: the first contract year of clause c starts in 2024-10, after the clause takes effect \
             in 2024-09; set `starts`"],
    );
    one(
        json!({"tiers": tiers, "starts": "2024-01"}),
        &["clauses[0].starts: clause c sets `starts`, which applies only with `period: contract_year`; set `period: \
           contract_year`"],
    );
    one(
        json!({"tiers": tiers, "period": "contract_year", "until": "2045-01"}),
        &["clauses[0].until: clause c exceeds the limit of 20 contract years: `until` is 2045-01, but must be \
             2044-09 or earlier; set an earlier `until`"],
    );
    one(
        json!({"rate": "1", "period": "contract_year"}),
        &["clauses[0].period: clause c has a single rate, but `period` applies only to tiers; remove `period`, or \
           replace"],
    );
    let bands = json!([{"id": "c", "mechanism": "volume", "bands": [{"percent": "1"}], "starts": "2024-01"}]);
    check(bands, &["clauses[0].starts: clause c sets `starts`, which applies only with `period: contract_year`"]);
    // After the last year it is over, whatever the document says.
    let open =
        document(json!([{"id": "c", "mechanism": "volume", "bands": [{"percent": "1"}], "period": "contract_year"}]));
    let until = Contract::compile(&open, Some(&catalogue())).unwrap().clauses[0].until;
    assert_eq!(until, Some("2044-09".parse().unwrap()));
}

#[test]
fn a_contract_names_its_balances() {
    let own = document(json!([
        {"id": "edp", "mechanism": "commitment", "years": ["1", "2"], "marketplace": {"service": "AmazonEC2"}},
        {"id": "off", "mechanism": "fixed_discount", "amount": "1"},
        {"id": "each", "mechanism": "fixed_discount", "amount": "1", "lasting": true, "per": "payer"},
        {"id": "promo", "mechanism": "credit", "amount": "1"},
        {"id": "units", "mechanism": "private_rate", "scope": {"sku": "box"}, "tiers": [{"rate": "1"}], "per": "customer",
         "period": "contract_year", "starts": "2024-03", "until": "2026-01"},
        {"id": "spend", "mechanism": "volume", "bands": [{"percent": "1"}], "period": "contract_year",
         "until": "2025-09"},
    ]));
    let payers = ["a", "b"].map(|id| reckoner_core::base::id::AccountId::new(id).unwrap());
    let names = Contract::compile(&own, None).unwrap().balances(&payers, usize::MAX);
    let names: Vec<String> = names.iter().map(ToString::to_string).collect();
    let year = |name: &str, year: u32| format!("{name}/{year}-09-01..{}-09-01", year + 1);
    let edp = |kind: &str| [2024, 2025].map(|begins| year(&format!("{kind}/edp"), begins));
    let plain = ["credit/promo", "discount/each/-/a", "discount/each/-/b"].map(str::to_owned);
    let units = ["units/units/2024-03-01..2025-03-01", "units/units/2025-03-01..2026-03-01"].map(str::to_owned);
    let spend = ["a", "b"].map(|payer| format!("{}/{payer}", year("spend/spend", 2024)));
    let edp = ["retired", "marketplace", "shortfall", "committed"].map(edp).concat();
    assert_eq!(names, [&plain[..], &edp, &units, &spend].concat());
}
