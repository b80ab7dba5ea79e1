//! Interim bills and corrections through the whole machine: what is billed, numbered, and what all bills of a
//! cycle come to.

use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::invoicing::kind::Cause;
use reckoner_terms::balance::BalanceKey;
use serde_json::{Value, json};

use super::billing_runs::UsageSelection;
use crate::machine::command::Command;
use crate::machine::tests::support::test_bill_store::{TestBillStore, money};
use crate::machine::tests::support::test_shard::{TestShard, account, cycle, document, time, yearly_list};

#[test]
fn a_cycle_billed_in_parts_comes_to_the_same_as_at_once() {
    let mut store = TestBillStore::new(None);
    store.push("2024-09", 150);
    assert_eq!(store.start_run("2024-09"), money(&["1.5"]));
    // Nothing new: no bill, no number.
    assert_eq!(store.start_run("2024-09"), money(&[]));
    store.push("2024-09", 50);
    // What comes after the billing run is not in it, also when the billing run has gone through a snapshot.
    store.shard.ok(Command::StartBillingRun { root: account("acme"), cycle: cycle("2024-09"), cause: Cause::Asked });
    store.push("2024-09", 1_000);
    store.restart();
    assert_eq!(store.bill("2024-09"), money(&["0.5"]));
    assert_eq!(store.close("2024-09"), money(&["10"]));
    store.recall("2024-09");
    let cycles = store.shard.state.view().cycles(&account("acme")).unwrap();
    let numbers: Vec<u64> = cycles.bills_of(cycle("2024-09")).map(|(_, bill)| bill.number).collect();
    assert_eq!((numbers, cycles.off_cycle.len(), cycles.run.is_none()), (vec![1, 2, 3], 2, true));
    store.restart();
}

#[test]
fn late_usage_is_billed_by_the_next_close_or_by_hand() {
    let mut store = TestBillStore::new(None);
    let start_run = |cause| Command::StartBillingRun { root: account("acme"), cycle: cycle("2024-09"), cause };
    store.push("2024-09", 100);
    assert_eq!(store.close("2024-09"), money(&["1"]));
    store.recall("2024-09");
    assert_eq!(store.shard.command(start_run(Cause::Asked)), Err(Reason::CycleClosed));

    // Before the next close, only a request by hand bills late usage.
    assert_eq!(store.push("2024-09", 7), "1 late");
    let due = |store: &mut TestBillStore| store.shard.state.due(time("2024-10-20"), usize::MAX).len();
    assert_eq!((due(&mut store), store.shard.command(start_run(Cause::Late))), (0, Err(Reason::CycleClosed)));
    assert_eq!(store.start_run("2024-09"), money(&["0.07"]));

    // The next close makes the correction due, also across restarts.
    assert_eq!(store.push("2024-09", 3), "1 late");
    store.push("2024-10", 20);
    store.restart();
    assert_eq!(store.close("2024-10"), money(&["0.2"]));
    assert_eq!(due(&mut store), 1);
    store.shard.ok(start_run(Cause::Late));
    store.restart();

    // Meanwhile more comes late, for the next correction.
    assert_eq!(store.push("2024-09", 1), "1 late");
    assert_eq!((store.bill("2024-09"), due(&mut store)), (money(&["0.03"]), 0));
    assert_eq!(store.start_run("2024-09"), money(&["0.01"]));
    let cycles = store.shard.state.view().cycles(&account("acme")).unwrap();
    let numbers: Vec<u64> = cycles.bills_of(cycle("2024-09")).map(|(_, bill)| bill.number).collect();
    assert_eq!(numbers, [1, 2, 4, 5]);

    // The archive of the last correction holds everything: 111 bytes.
    let view = store.shard.state.view();
    let archive = &store.archives[&cycles.archive_of(cycle("2024-09")).unwrap()];
    let catalogue = store.shard.blobs.0.values().next().unwrap();
    let counters = super::archive::read_archive(archive, catalogue).unwrap();
    assert_eq!(Vec::from_iter(counters.iter().map(|counter| (counter.value, counter.records))), [(111, 4)]);

    // An estimate of an archived cycle says what a correction would come to.
    assert_eq!(store.push("2024-09", 9), "1 late");
    let own = &store.archives[&view.archives_of(&account("acme"), cycle("2024-09")).unwrap()[0]];
    let source = store.shard.state.view().fold_source_for(
        &account("acme"),
        cycle("2024-09"),
        &store.shard.blobs,
        UsageSelection::WithLate(own),
    );
    let source = source.unwrap();
    let earlier: Vec<BillBody> = source.earlier.iter().map(|bill| store.bodies[&bill.body_hash].clone()).collect();
    let bodies = source.bills(&earlier).unwrap();
    assert_eq!(bodies.iter().map(|body| body.payable).collect::<Vec<_>>(), money(&["0.09"]));
}

#[test]
fn a_correction_draws_only_what_later_bills_left() {
    // A credit of 1.50: September draws 1 of it, October the other half.
    let mut store = TestBillStore::new(Some(r#"{"id":"promo","mechanism":"credit","amount":"1.50"}"#));
    store.push("2024-09", 100);
    assert_eq!(store.close("2024-09"), money(&["0"]));
    store.push("2024-10", 80);
    assert_eq!(store.close("2024-10"), money(&["0.3"]));
    assert_eq!(store.push("2024-09", 40), "1 late");
    assert_eq!(store.start_run("2024-09"), money(&["0.4"]));
    let cycles = store.shard.state.view().cycles(&account("acme")).unwrap();
    assert_eq!(cycles.balances[&"credit/promo".parse().unwrap()], "1.5".parse().unwrap());
}

#[test]
fn a_pool_of_a_year_goes_on_through_interim_bills_corrections_and_restores() {
    // 1,000 bytes a year at 0.10, the rest at 0.05; the years begin with the hierarchy's first cycle, 2024-09.
    let price = json!({"model": "graduated", "tiers": [{"up_to": "1000", "rate": "0.10"}, {"rate": "0.05"}]});
    let mut store = TestBillStore::new(None);
    store.shard.activate(yearly_list("2024-09", &price), 2).unwrap();
    store.push("2024-09", 600);
    assert_eq!(store.start_run("2024-09"), money(&["60"]));
    store.push("2024-09", 200);
    store.restart();
    assert_eq!(store.close("2024-09"), money(&["20"]));
    store.restart();
    // 200 are left of the first tier.
    store.push("2024-10", 300);
    assert_eq!(store.start_run("2024-10"), money(&["25"]));
    assert_eq!(store.push("2024-09", 100), "1 late");
    // They lie in September's tier, and move 100 of October into the cheaper one.
    assert_eq!(store.start_run("2024-09"), money(&["10"]));
    store.restart();
    assert_eq!(store.close("2024-10"), money(&["-5"]));
    let units = |store: &mut TestBillStore| store.shard.state.view().cycles(&account("acme")).unwrap().balances.clone();
    let name: BalanceKey = "pool_units/year/2024-09-01..2025-09-01/acme".parse().unwrap();
    let cost: BalanceKey = "pool_cost/year/2024-09-01..2025-09-01/acme".parse().unwrap();
    assert_eq!([&name, &cost].map(|key| units(&mut store)[key]), money(&["1200", "110"])[..]);
    assert_eq!(store.push("2024-09", 40), "1 late");
    assert_eq!(store.correct("2024-09"), money(&["4", "-2"]));
    store.push("2024-11", 10);
    assert_eq!(store.close("2024-11"), money(&["0.5"]));
    assert_eq!(units(&mut store)[&name], "1250".parse().unwrap());
}

#[test]
fn a_year_costs_the_same_in_whatever_order_it_is_billed() {
    // September has 8 and October 10; then 5 of September come late, and 9 of it are taken back. The year ends with
    // October.
    fn check(price: Value, expected: [&str; 4]) {
        let mut store = TestBillStore::new(None);
        store.shard.activate(yearly_list("2024-09", &price), 2).unwrap();
        store.contract(r#""clauses":[],"until":"2024-11""#);

        store.push("2024-09", 8);
        let mut bills = store.close("2024-09");
        store.push("2024-10", 10);
        bills.extend(store.close("2024-10"));
        for late in [5, -9] {
            assert_eq!(store.push("2024-09", late), "1 late");
            bills.extend(store.correct_in_all("2024-09"));
            store.restart();
        }
        assert_eq!(bills, money(&expected), "{price}");
    }
    check(
        json!({"model": "graduated", "tiers": [{"up_to": "10", "rate": "1"}, {"rate": "0.5"}]}),
        ["8", "6", "2.5", "-4.5"],
    );
    // All units at the rate that the year has reached: 18 at 0.80 are 14.40.
    check(
        json!({"model": "volume", "tiers": [{"up_to": "10", "rate": "1"}, {"rate": "0.8"}]}),
        ["8", "6.4", "4", "-7.2"],
    );
    let stairs = json!([{"up_to": "10", "flat": "5"}, {"up_to": "20", "flat": "8"}, {"flat": "10"}]);
    check(json!({"model": "stairstep", "tiers": stairs}), ["5", "3", "2", "-2"]);
    check(json!({"model": "package", "package": {"size": "10"}, "rate": "1"}), ["1", "1", "1", "-1"]);
    check(json!({"model": "per_unit", "rate": "1", "free_units": "10"}), ["0", "8", "5", "-9"]);
    check(json!({"model": "per_unit", "rate": "1", "maximum": "12"}), ["8", "4", "0", "0"]);
    check(json!({"model": "per_unit", "rate": "1", "minimum": "20"}), ["8", "12", "3", "-3"]);
}

#[test]
fn a_new_price_list_leaves_a_year_what_earlier_ones_charged() {
    // September has 1,000 under the first list, November 10 under the second. Then 500 of September are taken back, all
    // of November, and the rest.
    fn check(model: &str, [old, new]: [[&str; 2]; 2], expected: [&str; 5]) {
        let list = |effective: &str, [first, beyond]: [&str; 2]| {
            let tiers = json!([{"up_to": "1000", "rate": first}, {"rate": beyond}]);
            yearly_list(effective, &json!({"model": model, "tiers": tiers}))
        };
        let mut store = TestBillStore::new(None);
        store.shard.activate(list("2024-09", old), 2).unwrap();
        store.push("2024-09", 1_000);
        let mut bills = store.close("2024-09");
        store.close("2024-10");
        store.shard.activate(list("2024-11", new), 3).unwrap();
        store.push("2024-11", 10);
        bills.extend(store.close("2024-11"));
        for (month, bytes) in [("2024-09", -500), ("2024-11", -10), ("2024-09", -500)] {
            store.push(month, bytes);
            bills.extend(store.correct_in_all(month));
        }
        assert_eq!(bills, money(&expected), "{model}");
    }
    // 10 at 0.80, and 1,000 at 0.08 in place of 0.10; then 500 at 0.10 and 10 at 1.00 are left.
    check("volume", [["0.1", "0.08"], ["1", "0.8"]], ["100", "-12", "-28", "-10", "-50"]);
    check("volume", [["1", "0.8"], ["0.1", "0.08"]], ["1000", "-199.2", "-299.8", "-1", "-500"]);
    // 10 at 0.50; with 500 less before them they are at 1.00, so that 510 are left.
    check("graduated", [["1", "0.8"], ["1", "0.5"]], ["1000", "5", "-495", "-10", "-500"]);
}

/// What a year is billed with 1,000 bytes in November and as many in September, of which the first part comes in time
/// and the others late. `agree`: puts the documents from September on, then those from November on.
fn billed_in_parts(parts: [i128; 3], agree: impl Fn(&mut TestBillStore, bool)) -> Money {
    let mut store = TestBillStore::new(None);
    agree(&mut store, false);
    store.push("2024-09", parts[0]);
    let mut bills = store.close("2024-09");
    store.close("2024-10");
    agree(&mut store, true);
    store.push("2024-11", 1_000);
    bills.extend(store.close("2024-11"));
    for late in parts.into_iter().skip(1).filter(|late| *late != 0) {
        store.push("2024-09", late);
        bills.extend(store.correct("2024-09"));
        store.restart();
    }
    Money(bills.iter().map(|bill| bill.0).sum())
}

#[test]
fn a_year_with_two_price_lists_costs_the_same_however_late_its_usage_comes() {
    // September uses 1,000 and November as much, under another list; what September is billed comes late or in time.
    fn check(old: Value, new: Value, expected: &str) {
        for parts in [[1_000, 0, 0], [0, 1_000, 0], [600, 0, 400], [300, 300, 400]] {
            let sum = billed_in_parts(parts, |store, is_new| {
                let (effective, price, version) = if is_new { ("2024-11", &new, 3) } else { ("2024-09", &old, 2) };
                store.shard.activate(yearly_list(effective, price), version).unwrap();
            });
            assert_eq!([sum], money(&[expected])[..], "{old} {new} {parts:?}");
        }
    }
    let tiers = |first: &str| {
        let tiers = json!([{"up_to": "1000", "rate": first}, {"rate": "0.05"}]);
        json!({"model": "graduated", "tiers": tiers})
    };
    // 1,000 at 0.10 and 1,000 at 0.05, whatever the first 1,000 cost later.
    check(tiers("0.1"), tiers("0.2"), "150");
    check(tiers("0.2"), tiers("0.1"), "250");
    // The most that a year is charged may rise within it: 100, and 50 of the 100 more until it has come to 150.
    let most = |most: &str| json!({"model": "per_unit", "rate": "0.2", "maximum": most});
    check(most("100"), most("150"), "150");
    // September has the free units.
    let free = |rate: &str, free: &str| json!({"model": "per_unit", "rate": rate, "free_units": free});
    check(free("1", "1000"), free("2", "1000"), "2000");
    check(free("1", "500"), free("2", "1000"), "1500");
}

#[test]
fn who_uses_something_only_after_the_year_owes_its_minimum_too() {
    // A year of two months with a minimum of 20: late usage of 5 costs 20, 3 more nothing, 15 more what is above 20.
    let mut document = document("2024-09", "0", &[]);
    let sku = document["skus"][0].as_object_mut().unwrap();
    sku.remove("rate");
    sku.insert("price".to_owned(), json!("year"));
    let pool = json!({"period": "contract_year"});
    document["prices"] = json!([{"id": "year", "model": "per_unit", "pool": pool, "rate": "1", "minimum": "20"}]);
    for late in ["2024-09", "2024-10"] {
        let mut store = TestBillStore::new(None);
        let catalogue = Catalogue::compile(&serde_json::from_value(document.clone()).unwrap()).unwrap();
        store.shard.activate(catalogue, 2).unwrap();
        store.contract(r#""clauses":[],"until":"2024-11""#);
        assert_eq!((store.close("2024-09"), store.close("2024-10")), (money(&[]), money(&["0"])));
        for (bytes, expected) in [(5, "20"), (3, "0"), (15, "3"), (-23, "-23")] {
            store.push(late, bytes);
            assert_eq!(store.correct_in_all(late), money(&[expected]), "{late} {bytes}");
            store.restart();
        }
    }
}

#[test]
fn ladders_of_clauses_are_climbed_by_the_calendar() {
    // September has 800 bytes at a cent and October 300; then 100 of September come late. They are billed
    // where September stands, and a correction moves October up by as much.
    fn check(clause: &str, expected: [&str; 4]) {
        let mut store =
            TestBillStore::new(Some(&format!(r#"{{"id":"year","scope":{{}},"period":"contract_year",{clause}}}"#)));
        store.push("2024-09", 800);
        let mut bills = store.close("2024-09");
        store.push("2024-10", 300);
        bills.extend(store.close("2024-10"));
        assert_eq!(store.push("2024-09", 100), "1 late");
        bills.extend(store.correct("2024-09"));
        assert_eq!(bills, money(&expected), "{clause}");
    }
    // 1,000 at 0.009 and 200 at 0.005 are 10.00 in all.
    let tiers = r#""tiers":[{"up_to":"1000","rate":"0.009"},{"rate":"0.005"}]"#;
    check(&format!(r#""mechanism":"private_rate",{tiers}"#), ["7.2", "2.3", "0.9", "-0.4"]);
    // Half of what lies above 10.00.
    let bands = r#""bands":[{"up_to":"10","percent":"0"},{"percent":"50"}]"#;
    check(&format!(r#""mechanism":"volume","model":"graduated",{bands}"#), ["8", "2.5", "1", "-0.5"]);
    check(r#""mechanism":"usage_commitment","amount":"10","overage_factor":"2""#, ["8", "4", "1", "1"]);
}

#[test]
fn a_year_with_two_contract_versions_costs_the_same_however_late_its_usage_comes() {
    // 1,000 bytes at a cent each in September and as many in November, when the clause has other steps.
    fn check(old: &str, new: &str, expected: &str) {
        let clause = |rest: &str| {
            format!(r#""clauses":[{{"id":"year","scope":{{}},"period":"contract_year","starts":"2024-09",{rest}}}]"#)
        };
        for parts in [[1_000, 0, 0], [0, 1_000, 0], [600, 0, 400], [300, 300, 400], [1_000, 500, -500]] {
            let sum = billed_in_parts(parts, |store, is_new| match is_new {
                false => store.contract(&clause(old)),
                true => store.contract_from("2024-11", &clause(new)),
            });
            assert_eq!([sum], money(&[expected])[..], "{old} {new} {parts:?}");
        }
    }
    let rates = |first: &str| {
        let tiers = format!(r#""tiers":[{{"up_to":"1000","rate":"{first}"}},{{"rate":"0.005"}}]"#);
        format!(r#""mechanism":"private_rate",{tiers}"#)
    };
    check(&rates("0.008"), &rates("0.006"), "13");
    let bands = |first: &str| {
        let bands = format!(r#""bands":[{{"up_to":"10","percent":"{first}"}},{{"percent":"50"}}]"#);
        format!(r#""mechanism":"volume","model":"graduated",{bands}"#)
    };
    check(&bands("10"), &bands("20"), "14");
    let beyond = |factor: &str| format!(r#""mechanism":"usage_commitment","amount":"10","overage_factor":"{factor}""#);
    check(&beyond("2"), &beyond("3"), "40");
}

#[test]
fn a_contract_goes_on_with_a_year_that_has_a_minimum() {
    let mut document = document("2024-09", "0", &[]);
    let sku = document["skus"][0].as_object_mut().unwrap();
    sku.remove("rate");
    sku.insert("price".to_owned(), json!("year"));
    document["prices"] = json!([{"id": "year", "model": "per_unit", "rate": "0.1", "pool": {"period": "contract_year"}, "minimum": "50"}]);
    let mut store = TestBillStore::new(None);
    store.shard.activate(Catalogue::compile(&serde_json::from_value(document).unwrap()).unwrap(), 2).unwrap();
    let mut check = |terms: &str, expected: Result<(), Reason>| {
        let document = format!(r#"{{"kind":"Contract","customer":"acme","clauses":[],{terms}}}"#);
        let put = Command::PutContract { document: document.into_bytes(), job: String::new() };
        assert_eq!(store.shard.command(put).map(drop), expected, "{terms}");
    };
    // Without a contract the year began with 2024-09.
    check(r#""effective":"2024-11""#, Err(Reason::InvalidDocument));
    check(r#""effective":"2024-11","starts":"2024-10""#, Err(Reason::InvalidDocument));
    check(r#""effective":"2024-11","starts":"2024-09","until":"2025-02""#, Ok(()));
    // The contract before ends where this one begins; so does its year, and with it what is due of it.
    check(r#""effective":"2025-02""#, Ok(()));
    check(r#""effective":"2025-04""#, Err(Reason::InvalidDocument));
    check(r#""effective":"2026-02""#, Ok(()));
}

#[test]
fn a_cycle_is_billed_at_the_rate_of_its_first_bill() {
    let yen = |rate: &str| {
        let rates = format!(r#"[{{"effective":"2024-09-01","rate":"{rate}"}}]"#);
        format!(r#"{{"id":"yen","mechanism":"currency","from":"USD","to":"JPY","rates":{rates}}}"#)
    };
    let mut store = TestBillStore::new(Some(&yen("150")));
    store.push("2024-09", 150);
    assert_eq!(store.start_run("2024-09"), money(&["225"]));
    let clauses = yen("160");
    let document = format!(r#"{{"kind":"Contract","customer":"acme","effective":"2024-09","clauses":[{clauses}]}}"#);
    store.shard.ok(Command::PutContract { document: document.into_bytes(), job: String::new() });
    store.restart();
    // 2.01 x 150 = 301.5, so 302 in all.
    store.push("2024-09", 51);
    assert_eq!(store.start_run("2024-09"), money(&["77"]));
    store.push("2024-09", 3);
    assert_eq!(store.close("2024-09"), money(&["4"]));
    // 2.11 x 150 = 316.5, so 317.
    store.push("2024-09", 7);
    assert_eq!(store.start_run("2024-09"), money(&["11"]));
    // The next cycle has the new rate.
    store.push("2024-10", 100);
    assert_eq!(store.close("2024-10"), money(&["160"]));
}

/// A contract of `acme` from a cycle on.
fn agreed(effective: &str, clauses: &str) -> Command {
    let document =
        format!(r#"{{"kind":"Contract","customer":"acme","effective":"{effective}","clauses":[{clauses}]}}"#);
    Command::PutContract { document: document.into_bytes(), job: String::new() }
}

#[test]
fn a_correction_takes_nothing_back_that_was_drawn() {
    for of in [r#""mechanism":"credit""#, r#""mechanism":"fixed_discount","lasting":true"#] {
        let with = |amount: &str| format!(r#"{{"id":"welcome",{of},"amount":"{amount}"}}"#);
        let mut store = TestBillStore::new(Some(&with("1")));
        store.push("2024-09", 80);
        assert_eq!(store.close("2024-09"), money(&["0"]));
        // More is granted from October on, and October uses it.
        store.shard.ok(agreed("2024-10", &with("2")));
        store.push("2024-10", 100);
        assert_eq!(store.close("2024-10"), money(&["0"]));
        // September still finds the 0.20 that it had left.
        store.push("2024-09", 21);
        assert_eq!(store.start_run("2024-09"), money(&["0.01"]), "{of}");
    }
}

#[test]
fn late_usage_counts_against_a_shortfall_whatever_ends_with_it() {
    // A year that ends by itself, with its clause, and a clause that ends before its year.
    for (until, months) in [("2026-09", 12), ("2025-09", 12), ("2024-12", 3)] {
        let clause = format!(r#"{{"id":"edp","mechanism":"commitment","years":["12","0"],"until":"{until}"}}"#);
        let mut store = TestBillStore::new(Some(&clause));
        let names = std::iter::successors(Some(cycle("2024-09")), |cycle| Some(cycle.next()));
        let bills: Vec<_> = names.take(months).map(|name| store.close(&name.to_string())).collect();
        assert_eq!(bills.last(), Some(&money(&["12"])), "{until}");
        store.push("2024-10", 500);
        assert_eq!(store.start_run("2024-10"), money(&["0"]), "{until}");
        store.push("2024-10", 800);
        assert_eq!(store.start_run("2024-10"), money(&["1"]), "5 + 8 are 1 more than was committed until {until}");
    }
}

#[test]
fn a_commitment_counts_what_a_years_usage_costs_by_now() {
    // 80 at 1.00, then 40 of which 20 are at half price; 20 of the first are taken back: 100 for 100 units, of 200.
    let clauses = r#"{"id":"half","mechanism":"volume","model":"graduated","period":"contract_year","bands":[
        {"up_to":"100","percent":"0"},{"percent":"50"}]},
        {"id":"edp","mechanism":"commitment","years":["200"],"until":"2024-12"}"#;
    let mut store = TestBillStore::new(Some(clauses));
    store.push("2024-09", 8_000);
    assert_eq!(store.close("2024-09"), money(&["80"]));
    store.push("2024-10", 4_000);
    assert_eq!(store.close("2024-10"), money(&["30"]));
    store.push("2024-09", -2_000);
    assert_eq!(store.correct("2024-09"), money(&["-20", "10"]));
    assert_eq!(store.close("2024-11"), money(&["100"]), "what is missing of 200");
}

#[test]
fn a_clause_goes_on_with_its_year() {
    let edp = |starts: &str| format!(r#"{{"id":"edp","mechanism":"commitment","years":["12"]{starts}}}"#);
    let mut store = TestBillStore::new(Some(&edp("")));
    assert_eq!(store.shard.command(agreed("2024-11", &edp(""))), Err(Reason::InvalidDocument));
    assert!(store.shard.command(agreed("2024-11", &edp(r#","starts":"2024-09""#))).is_ok());
}

#[test]
fn many_subscriptions_of_long_ago_are_not_compared_for_ever() {
    let mut shard = TestShard::new();
    let mut priced = document("2024-01", "0.01", &[]);
    priced["fees"] = json!([{ "id": "seat", "amount": "1", "period": "week" }]);
    priced["effective"] = json!("2024-02");
    shard.activate(Catalogue::compile(&serde_json::from_value(priced).unwrap()).unwrap(), 2).unwrap();
    shard.put("acme", "").unwrap();
    // A seat of nothing changes no bill; 2,000 of them are compared over 150 years.
    let seat =
        |at| json!({ "id": format!("s{at}"), "account": "acme", "fee": "seat", "quantity": "0", "from": "2024-09-01" });
    let mut put = |count: usize| {
        let subscriptions: Vec<_> = (0..count).map(seat).collect();
        let contract = json!({
            "kind": "Contract", "customer": "acme", "effective": "2174-09", "clauses": [], "subscriptions": subscriptions,
        });
        shard.command(Command::PutContract { document: contract.to_string().into_bytes(), job: String::new() })
    };
    assert_eq!(put(2_000), Err(Reason::InvalidDocument));
    assert!(put(50).is_ok());
}
