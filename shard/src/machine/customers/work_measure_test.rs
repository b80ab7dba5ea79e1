//! Documents made to be expensive, each in another way and as large as they may be: checking one ends, by its own
//! counting and by the clock, and what a shard repeats while others wait for it takes a moment.

use std::time::Duration;

use reckoner_core::account::document::{HierarchyDocument, PAYERS_PER_ROOT_MAX};
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::problem::Problem;
use reckoner_core::base::work::{APPLY_STEPS_MAX, CHECK_STEPS_MAX, Work};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_terms::contract::Contract;
use reckoner_terms::document::ContractDocument;
use serde_json::{Value, json};

use crate::machine::state::CONTRACT_BYTES_MAX;
use crate::machine::tests::processor_time::processor_time;

/// A tenth of what a document may take, so that the test takes a tenth of the time.
const STEPS: u64 = CHECK_STEPS_MAX / 10;

/// A tenth of a second is what they take in a release; tests are compiled with less care.
const PATIENCE: Duration = Duration::from_secs(10);

/// Allowed on top where two times are compared, since some are as short as a tick of the scheduler.
const CLOCK_NOISE: Duration = Duration::from_millis(200);

/// The most that a canonical document has in a cluster.
const CATALOGUE_BYTES: usize = 7 << 20;

/// As many accounts with a payer fit a document of that size.
const ACCOUNTS: usize = 100_000;

/// What became of a check: how long it took, what it counted, and its problems.
fn measured<T>(name: &str, max: u64, check: impl FnOnce(&Work) -> Result<T, Vec<Problem>>) -> (Option<T>, u64, String) {
    let (work, begin) = (Work::checking(max), processor_time());
    let result = check(&work);
    let (taken, done) = (processor_time() - begin, work.done());
    assert!(taken < PATIENCE, "{name}: {done} steps took {taken:?}");
    let (compiled, problems) = match result {
        Ok(compiled) => (Some(compiled), Vec::new()),
        Err(problems) => (None, problems),
    };
    (compiled, done, problems.iter().map(|problem| format!("{problem}\n")).collect())
}

fn list(count: usize, one: impl Fn(usize) -> Value) -> Value {
    (0..count).map(one).collect()
}

/// 200 meters of ten services with ten SKUs each.
fn prices() -> Catalogue {
    let service = |index: usize| format!("s{}", index % 10);
    let document = json!({
        "kind": "Catalogue", "name": "public", "currency": "USD", "effective": "2025-09",
        "meters": list(200, |i| json!({"id": format!("m{i}"), "service": service(i), "usage_type": format!("u{i}")})),
        "skus": list(2_000, |i| json!({
            "id": format!("k{i}"), "unit": "GB", "rate": "1",
            "match": {"service": service(i), "usage_type": format!("u{}", i % 200), "region": format!("r{}", i / 200)},
        })),
    });
    Catalogue::compile(&serde_json::from_value(document).unwrap()).unwrap()
}

#[test]
fn contracts_that_are_made_to_take_long_do_not() {
    let catalogue = prices();
    let check = |name: &str, is_good: bool, more: Value| {
        let mut document = json!({"kind": "Contract", "customer": "acme", "effective": "2025-09", "clauses": []});
        document.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let document: ContractDocument = serde_json::from_value(document).unwrap();
        let bytes = document.canonical().len();
        assert!(bytes < CONTRACT_BYTES_MAX, "{name} has {bytes} bytes, which no cluster takes");

        let full = |work: &Work| Contract::compile_within(&document, Some(&catalogue), None, work);
        let begin = processor_time();
        let (compiled, done, problems) = measured(name, STEPS, full);
        let checking = processor_time() - begin;
        assert_eq!(compiled.is_some(), is_good, "{name}: {done} steps\n{problems}");
        assert!(
            is_good || problems.contains("is too complex to validate within the limit"),
            "{name}: {done} steps\n{problems}"
        );
        assert!(done < STEPS + STEPS / 10, "{name}: {done} steps, {STEPS} were allowed");

        // What is applied is taken by its leader's word beyond the first of it, and what is stored is only read.
        let begin = processor_time();
        let trusting = Work::trusting(APPLY_STEPS_MAX);
        assert!(Contract::compile_within(&document, Some(&catalogue), None, &trusting).is_ok(), "{name}");
        assert!(Contract::read(&document).is_ok(), "{name}");
        let held = processor_time() - begin;
        assert!(trusting.done() < APPLY_STEPS_MAX + STEPS / 10, "{name}: {} steps when applied", trusting.done());

        // Work that no step counts shows against the check above, whatever the machine's speed: compiling twice with
        // half the steps takes at most twice as long.
        assert!(held < checking * 3 + CLOCK_NOISE, "{name} held its shard for {held:?}; its check took {checking:?}");
    };
    let percent = |id: usize, scope: Value| {
        json!({"id": format!("c{id}"), "mechanism": "percent", "kind": "cross_service", "percent": "1",
               "exclusive_group": "g", "scope": scope})
    };
    let stars = |end: &str| list(50, |i| json!(format!("*{}{i}{end}", "a*".repeat(60))));

    // Exponential once.
    let clauses = json!([percent(1, json!({"operation": stars("y")})), percent(2, json!({"operation": stars("z")}))]);
    check("many stars", true, json!({"clauses": clauses}));

    // Each clause with each, each pattern with each.
    let apart = |id: usize| percent(id, json!({"account": format!("a{id}"), "service": "s1"}));
    check("exclusive clauses", false, json!({"clauses": list(2_000, apart)}));
    let names = |of: usize, count: usize| list(count, |i| json!(format!("*_{of}x{i}")));
    let lists = |id: usize| percent(id, json!({"account": names(id, 1_000), "payer": names(id, 1_000)}));
    check("lists of patterns", false, json!({"clauses": list(40, lists)}));

    // What waives what, and what waits for what.
    let waiver = |id: usize| {
        let scope = |service: usize| json!({"usage_type": ["w*", "v*", "u*"], "service": format!("s{service}")});
        json!({"id": format!("w{id}"), "mechanism": "waiver", "source": scope(id % 5), "target": scope(id % 5 + 5)})
    };
    check("waivers", false, json!({"clauses": list(2_000, waiver)}));

    // What taxes and fees come to on one line.
    let tax = |id: usize| {
        json!({"id": format!("t{id}"), "mechanism": "tax",
               "rates": [{"name": "t", "percent": "100", "scope": {"account": names(id, 20)}}]})
    };
    check("taxes", false, json!({"clauses": list(900, tax)}));

    // Billing groups with rules of their own.
    let rule = |id: usize| json!({"id": format!("r{id}"), "discount": "1", "scope": {"account": names(id, 10)}});
    let group = json!({"group": "g", "account": "acme", "rules": list(2_000, rule)});
    check("rules", false, json!({"pro_forma": [group]}));
}

#[test]
fn hierarchies_that_are_made_to_take_long_do_not() {
    fn check(name: &str, is_good: bool, more: Value) {
        let mut document =
            json!({"kind": "Hierarchy", "customer": "acme", "catalogue": "c", "cycles": {"first": "2025-09"}});
        document.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let document: HierarchyDocument = serde_json::from_value(document).unwrap();
        let begin = processor_time();
        assert_eq!(document.check().is_empty(), is_good, "{name}");
        if is_good {
            let hierarchy = Hierarchy::create(&document);
            assert!(hierarchy.accounts().len() > ACCOUNTS, "{name}");
        }
        let taken = processor_time() - begin;
        assert!(taken < PATIENCE, "{name} took {taken:?}");
    }
    let payer = |i: usize| format!("p{i}");
    let account = |i: usize| json!({"id": format!("a{i}"), "payer": payer(PAYERS_PER_ROOT_MAX - 1 - i % 100)});
    let accounts = list(ACCOUNTS, account);
    check("payers", true, json!({"payers": list(PAYERS_PER_ROOT_MAX, |i| json!(payer(i))), "accounts": accounts}));
    let half = |i: usize| {
        let (day, hour) = (i / 2, i % 2 * 12);
        format!("{}-{:02}-{:02}T{hour:02}:00:00Z", 1970 + day / 336, day / 28 % 12 + 1, day % 28 + 1)
    };
    let row = |i: usize| json!({"id": "one", "from": half(i), "until": half(i + 1)});
    check("periods of one account", false, json!({"accounts": list(90_000, row)}));
}

#[test]
fn catalogues_that_are_made_to_take_long_do_not() {
    let check = |name: &str, words: &str, more: Value| {
        let mut document = json!({
            "kind": "Catalogue", "name": "public", "currency": "USD", "effective": "2025-09",
            "meters": [{"id": "m", "service": "s", "usage_type": "u", "attributes": ["a"], "bucket": "hour"}],
            "skus": [{"id": "k", "match": {"service": "s"}, "unit": "GB", "rate": "1"}],
        });
        document.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let document: CatalogueDocument = serde_json::from_value(document).unwrap();
        let bytes = document.canonical().len();
        assert!(bytes < CATALOGUE_BYTES, "{name} has {bytes} bytes, which no cluster takes");

        let (compiled, done, problems) = measured(name, STEPS, |work| Catalogue::compile_within(&document, work));
        let is_as_expected = if words.is_empty() { compiled.is_some() } else { problems.contains(words) };
        assert!(is_as_expected, "{name}: {done} steps\n{}", &problems[..problems.len().min(2_000)]);
        assert!(done < STEPS + STEPS / 10, "{name}: {done} steps, {STEPS} were allowed");
    };
    const LIMIT: &str = "is too complex to validate within the limit";
    let sku = |id: usize, matches: Value| json!({"id": format!("k{id}"), "match": matches, "unit": "GB", "rate": "1"});
    let attribute = |id: usize| sku(id, json!({"service": "s", "attributes": {"a": format!("v{id}")}}));

    // Each with each.
    let meter =
        |i: usize| json!({"id": format!("m{i}"), "service": "s", "usage_type": "u", "operation": format!("o{i}")});
    check("meters of one usage type", "", json!({"meters": list(60_000, meter)}));
    check("skus of one meter", "", json!({"skus": list(60_000, attribute)}));
    let patterns = |id: usize| sku(id, json!({"service": "s", "attributes": {"a": format!("*v{id}")}}));
    check("skus with patterns", LIMIT, json!({"skus": list(60_000, patterns)}));
    let of_type = |i: usize| json!({"id": format!("m{i}"), "service": "s", "usage_type": format!("u{i}")});
    let any = |i: usize| sku(i, json!({"service": "*", "region": format!("r{i}")}));
    check("skus of every meter", LIMIT, json!({"meters": list(30_000, of_type), "skus": list(30_000, any)}));
    let pool = |i: usize| json!({"id": format!("p{i}"), "units": "1", "skus": ["k*"]});
    check("pools of every sku", LIMIT, json!({"pools": list(30_000, pool), "skus": list(1_500, attribute)}));

    // Zones that change their clocks a thousand times, for every sku.
    let change = |i: usize| {
        let (day, month, year) = (i % 28 + 1, i / 28 % 12 + 1, 1990 + i / 336);
        json!({"from": format!("{year}-{month:02}-{day:02}"), "offset": if i.is_multiple_of(2) { "+01:00" } else { "+02:00" }})
    };
    let zone = json!({"id": "Z/Z", "offsets": list(1_000, change)});
    let timed = |i: usize| {
        let hours = json!({"zone": "Z/Z", "at": [{"from": i % 24, "to": i % 24 + 1}]});
        sku(i, json!({"service": "s", "attributes": {"a": format!("v{i}")}, "hours": hours}))
    };
    check("hours of a restless zone", LIMIT, json!({"zones": [zone], "skus": list(20_000, timed)}));

    // Lists that were compared with themselves, or copied for each of their rows.
    let day = |i: usize| json!({"from": format!("{}-{:02}-{:02}", 1970 + i / 336 % 230, i / 28 % 12 + 1, i % 28 + 1), "rate": "1"});
    let price = |more: Value| {
        let mut price = json!({"id": "p", "model": "per_unit", "rate": "1"});
        price.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        json!({"prices": [price], "skus": [{"id": "k", "match": {"service": "s"}, "unit": "GB", "price": "p"}]})
    };
    let too_many = "has 100000 entries in `changes`, but the limit is 1000";
    check("changes", too_many, price(json!({"changes": list(100_000, day)})));
    let key = |i: usize| json!(format!("attribute:a{i}"));
    check("keys of a pool", "`split_by` has 200000 keys", price(json!({"pool": {"split_by": list(200_000, key)}})));
    let names = list(400_000, |i| json!(format!("a{i}")));
    let many = json!({"id": "m", "service": "s", "usage_type": "u", "attributes": names});
    check("attributes", "has 400000 attributes, but the limit is 16", json!({"meters": [many]}));
    let stage = |i: usize| json!(if i == 0 { "usage" } else { "tax" });
    check("stages", "stage tax is listed twice", json!({"stages": list(500_000, stage)}));
    let fee = |i: usize| json!({"id": format!("f{i}"), "amount": "1", "period": "month"});
    check("fees", "", json!({"fees": list(40_000, fee), "skus": list(500, attribute)}));
}
