//! The plain writer against the general fold, on the random catalogues and contracts that the reference model checks.
//! Whatever the writer takes must be the same bytes, so terms that it wrongly takes for plain are found too.
//!
//! [`sample`] chooses the seeds.

use std::collections::BTreeMap;
use std::sync::Arc;

use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use reckoner_core::account::document::{Close, Grace};
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::pricing::catalogue::{Catalogue, Meter};
use reckoner_core::usage::series::SeriesKey;
use reckoner_model::compare::key_of;
use reckoner_model::draw::words::{chance, decimal, one};
use reckoner_model::draw::{catalogue, contract, fees, refine, terms, usage};
use reckoner_model::model::series::list;
use reckoner_model::sample;
use reckoner_rating::body::bill::{BillBody, Source};
use reckoner_rating::body::codec::{body_hash, encode};
use reckoner_rating::fold::fold;
use reckoner_rating::input::{Counter, FoldInput};
use reckoner_rating::v1::plain_bill::{PlainCustomer, PlainWriter};
use reckoner_terms::contract::Contract;
use serde_json::{Value, json};

/// Catalogues of one run of the quick suite, each with a contract and [`NAMES`].
const CATALOGUES: u64 = 3_000;

const FIRST: &str = "2024-01";

/// Customers of one writer. Scopes name some, and some are called like other strings of their bills.
const NAMES: [&str; 8] = ["root", "root-0", "other", "USD", "random", "m0", "units", "clause0"];

/// What the written bills of one run must come across.
const MEETS: [&str; 15] = [
    "allowance",
    "plan",
    "nothing billed",
    "no contract",
    "free units",
    "later tier",
    "package",
    "converted",
    "attributes",
    "fee",
    "part of a fee",
    "discount",
    "tax",
    "rounding",
    "beyond 64 bits",
];

#[test]
fn the_plain_writer_writes_the_bytes_of_the_general_fold() {
    let seeds = sample::seeds(CATALOGUES);
    let mut met = BTreeMap::new();
    seeds.for_each(|seed| compare(seed, &mut met));
    println!("{met:#?}");
    let missed: Vec<_> = MEETS.iter().filter(|case| met.get(*case).is_none_or(|count| *count < 5)).collect();
    assert!(missed.is_empty() || !sample::is_whole(CATALOGUES), "hardly any written bill has {missed:?}");
}

fn compare(seed: u64, met: &mut BTreeMap<&'static str, u32>) {
    let rng = &mut SmallRng::seed_from_u64(seed);
    let (document, catalogue) = draw_catalogue(rng);
    let first: CycleId = FIRST.parse().unwrap();
    let cycle = CycleId::from_ordinal(first.ordinal() + one(rng, &[0, 0, 1, 2, 11])).unwrap();
    let standard = chance(rng, 85).then(|| draw_contract(rng, &document, first));
    let contract_of = |name: &str, since: Timestamp| {
        let text = standard.as_ref()?.replace("$customer", name).replace("$since", &since.to_string());
        Some(Contract::read(&serde_json::from_str(&text).unwrap()).unwrap_or_else(|why| panic!("seed {seed}: {why:?}")))
    };
    let (machine, later) = (1, *one(rng, &[2, 3, u32::MAX]));
    assert!(PlainWriter::new(catalogue.clone(), cycle, later).is_none(), "it knows the rules of version 1 alone");
    let Some(mut writer) = PlainWriter::new(catalogue.clone(), cycle, machine) else { return };
    let Some(mut terms) = writer.terms(contract_of("anybody", first.start())) else { return };

    let (mut since, mut series, mut counters) = (first.start(), Vec::<(SeriesKey, _, _)>::new(), Vec::new());
    for name in NAMES.into_iter().chain([&*"long".repeat(32)]) {
        // The writer remembers what bills share, so many a customer differs from the one before in a single thing.
        if chance(rng, 50) {
            since = Timestamp(first.start().0 + rng.random_range(0..31) * DAY);
        }
        let (contract, name) = (contract_of(name, since), AccountId::new(name).unwrap());
        let is_alike = !series.is_empty() && chance(rng, 50);
        series.retain(|_| is_alike);
        counters.retain(|_| is_alike);
        for ((key, meter, counted), (_, same)) in series.iter_mut().zip(&mut counters) {
            key.account = name.clone();
            if chance(rng, 20) {
                *counted = draw_counter(rng, catalogue.meter(*meter));
                *same = *counted;
            }
        }
        series.reverse();
        counters.reverse();

        // Only series that the writer takes are used.
        for _ in 0..if is_alike { 0 } else { rng.random_range(0..12) } {
            let meter = one(rng, list(&document, "meters"));
            let (key, id) = (key_of(&usage::series(rng, meter, name.to_string())), meter["id"].as_str().unwrap());
            let may_share = chance(rng, 10);
            let is_new = series.iter().all(|own| own.0 != key && (may_share || own.0.usage_type != key.usage_type));
            let Some(item) = writer.item(id, &key.dimensions).filter(|_| is_new) else {
                continue;
            };
            let index = catalogue.meter_by_id(id).unwrap();
            let counted = draw_counter(rng, catalogue.meter(index));
            series.push((key, index, counted));
            counters.push((item, counted));
        }
        let contract_hash = contract.as_ref().map(|own| own.hash).unwrap_or_default();
        let customer = PlainCustomer { name: &name, since, contract_hash, counters: &counters };
        let Some(written) = writer.write(&mut terms, &customer) else { continue };

        let hierarchy = Hierarchy::single(&name, &catalogue.name, first, Close::Manual, Grace::default());
        let counters = series.iter().map(|&(ref series, meter, (value, records))| Counter {
            series,
            meter,
            bucket: None,
            value,
            records,
            observations: &[],
            days: &[],
        });
        let input = input(&hierarchy, cycle, &catalogue, contract.as_ref(), counters.collect());
        let bodies = fold(&FoldInput { rules: Rules::of(machine), ..input }).unwrap();
        let hashed = |bytes: Vec<u8>| (body_hash(&bytes), bytes);
        let same = bodies.iter().map(encode).map(hashed).eq(written.bytes.map(|own| (own.hash(), own.to_vec())));
        assert!(same && bodies.iter().all(|body| body.payable == written.payable), "seed {seed}, {name}: {bodies:#?}");
        cases(bodies.first()).into_iter().for_each(|case| *met.entry(case).or_default() += 1);
    }
}

/// Any catalogue; most of its meters count by the month, where their prices allow that.
fn draw_catalogue(rng: &mut SmallRng) -> (Value, Arc<Catalogue>) {
    let compile = |document: &Value| Catalogue::compile(&serde_json::from_value(document.clone()).ok()?).ok();
    let mut document = catalogue::wide(rng, FIRST);
    document["fees"] = fees::fees(rng);
    refine::pool_years(rng, &mut document, 5);
    for at in 0..list(&document, "meters").len() {
        let mut monthly = document.clone();
        monthly["meters"][at]["bucket"] = json!("month");
        if document["meters"][at]["bucket"] != "month" && chance(rng, 90) && compile(&monthly).is_some() {
            document = monthly;
        }
    }

    // One thing that is not plain takes a whole price away, so most of them go. Each stays often enough to be met.
    for at in 0..list(&document, "prices").len() {
        for field in ["round_units", "attribution", "per_record", "minimum", "maximum", "flat_when_zero", "reached_by"]
        {
            let mut simpler = document.clone();
            let is_there = simpler["prices"][at].as_object_mut().unwrap().remove(field).is_some();
            if is_there && chance(rng, 70) && compile(&simpler).is_some() {
                document = simpler;
            }
        }
    }
    for (part, field) in [("meters", "signed"), ("prices", "payout")] {
        let mut below_zero = document.clone();
        below_zero[part].as_array_mut().into_iter().flatten().take(1).for_each(|own| own[field] = json!(true));
        if chance(rng, 15) && compile(&below_zero).is_some() {
            document = below_zero;
        }
    }
    for (field, parts) in draw_plan(rng, &document) {
        let mut with = document.clone();
        let empty = json!([{ "kind": "Plan", "name": "pro", "catalogue": with["name"], "effective": "2024-01-01" }]);
        with.as_object_mut().unwrap().entry("plans").or_insert(empty)[0][field] = parts;
        if chance(rng, 60) && compile(&with).is_some() {
            document = with;
        }
    }
    let compiled = compile(&document).expect("a drawn catalogue is valid");
    (document, Arc::new(compiled))
}

/// The fields of a plan, of which a catalogue takes those that fit it.
fn draw_plan(rng: &mut SmallRng, catalogue: &Value) -> Vec<(&'static str, Value)> {
    let Some(skus) = Some(list(catalogue, "skus")).filter(|skus| !skus.is_empty()) else { return Vec::new() };
    let (due, period) = (*one(rng, &["arrears", "arrears", "advance"]), *one(rng, &["month", "month", "year", "once"]));
    let allowance = json!({
        "id": "some", "units": decimal(rng, 60, 2), "skus": [one(rng, skus)["id"]], "per_seat": chance(rng, 50),
        "carry_over": one(rng, &[0, 0, 0, 1]), "prorate": one(rng, &["days", "none"]),
    });
    let discount = json!({
        "id": "off", "percent": decimal(rng, 100, 2), "of": one(rng, &["all", "fees", "usage"]),
        "months": one(rng, &[None, None, Some(1), Some(2)]),
    });
    vec![
        ("fees", json!([{ "id": "base", "amount": decimal(rng, 200, 2), "period": period, "in": due }])),
        ("allowances", json!([allowance])),
        ("prices", json!([{ "id": one(rng, skus)["id"], "model": "per_unit", "rate": decimal(rng, 3, 4) }])),
        ("discounts", json!([discount])),
        ("trial_days", json!(one(rng, &[0, 7, 40]))),
        ("anchor", json!(one(rng, &["calendar", "calendar", "start"]))),
    ]
}

/// A contract with blanks. Most keep only the clauses that may be plain.
fn draw_contract(rng: &mut SmallRng, catalogue: &Value, first: CycleId) -> String {
    let hierarchy = json!({ "customer": "root", "payers": ["root"], "accounts": [] });
    let effective = reckoner_model::model::calendar::cycle_of(first.start().0);
    let mut own = match chance(rng, 85) {
        true => contract::contract(rng, "root", effective, catalogue),
        false => contract::deal(rng, &hierarchy, effective, catalogue),
    };
    refine::of_stage(rng, &mut own);
    let takes_more = own["stages"].is_null() && catalogue["stages"].is_null() && !list(catalogue, "skus").is_empty();
    let clauses = own["clauses"].as_array_mut().unwrap();
    if chance(rng, 80) {
        clauses.retain(|own| own["mechanism"] == "percent" && own["trigger"].is_null() && own["base"] != "stage");
    }
    for at in 0..if takes_more { rng.random_range(0..4) } else { 0 } {
        let mut percent = json!({ "mechanism": "percent", "kind": "cross_service", "percent": decimal(rng, 100, 9) });
        match rng.random_range(0..6) {
            0 => percent["scope"] = json!({ "account": "root*" }),
            1 => percent["exclude"] = json!([{ "payer": "r*" }]),
            _ => (),
        }
        let tax = terms::clause(rng, ("tax", "tax"), (&hierarchy, effective), catalogue).filter(|_| chance(rng, 50));
        let included = |mut tax: Value| {
            tax["included"] = json!(chance(rng, 20));
            tax
        };
        clauses.push(tax.map_or(percent, included));
        clauses.last_mut().unwrap()["id"] = json!(format!("more{at}"));
    }

    let subscriptions = rng.random_range(0..3);
    let subscription = |at: u32| {
        let (fee, quantity) = (&one(rng, list(catalogue, "fees"))["id"], *one(rng, &["1", "1", "0", "2.5"]));
        json!({ "id": format!("s{at}"), "account": "$customer", "fee": fee, "quantity": quantity, "from": "$since" })
    };
    let mut all: Vec<Value> = (0..subscriptions).map(subscription).collect();
    if !list(catalogue, "plans").is_empty() && chance(rng, 40) {
        all.push(json!({ "id": "main", "account": "$customer", "plan": "pro", "seats": "3", "from": "$since" }));
    }
    own["subscriptions"] = json!(all);
    own["customer"] = json!("$customer");
    own.to_string()
}

/// A counter: often exactly at a tier's bound, at times nothing, below zero, or huge.
fn draw_counter(rng: &mut SmallRng, meter: &Meter) -> (i128, u64) {
    let unit = 10_i128.pow(meter.scale);
    let value = match rng.random_range(0..20) {
        0 => 0,
        1 => -unit,
        2 => rng.random_range(1..1_i128 << 80),
        3..9 => rng.random_range(1..20) * 5 * unit,
        _ => rng.random_range(1..=120 * unit),
    };
    (value.min(meter.ceiling), rng.random_range(1..300))
}

fn input<'a>(
    hierarchy: &'a Hierarchy,
    cycle: CycleId,
    catalogue: &'a Catalogue,
    contract: Option<&'a Contract>,
    counters: Vec<Counter<'a>>,
) -> FoldInput<'a> {
    let (balances, drawn_later, drawn, settled) = Default::default();
    let (interim, without_history, own_shortfalls, until) = (false, false, false, Timestamp(i64::MAX));
    FoldInput {
        hierarchy,
        cycle,
        rules: Rules::NEWEST,
        catalogue,
        contract,
        counters,
        balances,
        drawn_later,
        year_terms: &[],
        drawn,
        interim,
        until,
        without_history,
        own_shortfalls,
        keeps_draws: false,
        overdrafts: Default::default(),
        settled,
        credited: Default::default(),
    }
}

/// What of [`MEETS`] a bill has.
fn cases(body: Option<&BillBody>) -> Vec<&'static str> {
    let Some(body) = body else { return vec!["nothing billed"] };
    let mut cases = vec!["written"];
    cases.extend(body.contract.is_none().then_some("no contract"));
    cases.extend((body.total.0 >> 64 != 0).then_some("beyond 64 bits"));
    for item in &body.items {
        cases.extend((!item.series.attributes.is_empty()).then_some("attributes"));
        let unconverted = item.counted.value * 10_i128.pow(12 - item.counted.scale);
        cases.extend((item.quantity.0 != unconverted).then_some("converted"));
    }
    cases.extend(body.lines.iter().map(|line| match &line.source {
        Source::FreeUnits { .. } => "free units",
        Source::FreePool { .. } => "allowance",
        Source::Fee { subscription, .. } if subscription.as_str().starts_with("main/") => "plan",
        Source::Price { package: Some(_), .. } => "package",
        Source::Price { tier, .. } if tier.index > 1 => "later tier",
        Source::Fee { of, part, .. } if of != part => "part of a fee",
        _ => line.kind().name(),
    }));
    cases
}
