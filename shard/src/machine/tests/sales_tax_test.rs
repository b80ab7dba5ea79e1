//! Tax rates by state, postal code and city, for plain and individually stored customers. The fee is 30 a month.

use std::collections::BTreeMap;

use reckoner_core::base::money::Rate;
use reckoner_core::base::refusal::Reason;
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::parties::profile::{CustomerProfile, ProfileChange};
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::postal::area::TaxArea;
use reckoner_core::pricing::postal::revision::{ImportedStates, revise};
use reckoner_rating::body::bill::{BillBody, Source};
use reckoner_terms::document::ClauseDocument;
use reckoner_terms::shared::check::check_catalogue;
use serde_json::{Value, json};

use super::support::test_node::*;
use super::support::test_shard::*;
use crate::machine::command::{Command, Done};

fn september() -> Value {
    json!({"kind": "TaxRates", "catalogue": "c", "effective": "2024-09",
        "rates": [
            {"name": "Exempt", "states": ["WA"], "countries": ["US"], "scope": {"sku": "daily"}, "percent": "0",
             "treatment": "exempt"},
            {"name": "State", "jurisdiction": "US-CO", "countries": ["US"], "states": ["CO"], "percent": "3"},
            {"name": "City", "cities": ["Denver"], "percent": "5", "additional": true},
            {"name": "Transit", "postal_codes": ["802*", "80301..80305"], "percent": "1", "additional": true},
            {"name": "No tax", "countries": ["US"], "percent": "0"},
            {"name": "VAT", "percent": "20"},
        ],
        "postal_rates": {"states": [{"country": "US", "state": "WA", "percent": "6.5", "areas": [
            "SEATTLE | state 6.5, city 2.5, district 1 | 98101..98109 98111",
            "YAKIMA | state 6.5, county 1.5 | 98901",
        ]}]},
    })
}

/// From `US,WA,98101,Seattle`.
fn address(text: &str) -> ProfileChange {
    let mut parts = text.split(',').map(|part| Some(part.to_owned()));
    let [country, state, postal_code, city] = [(); 4].map(|()| parts.next().unwrap_or(Some(String::new())));
    ProfileChange { country, state, postal_code, city, ..ProfileChange::default() }
}

fn move_to(node: &mut TestNode, name: &str, place: &str) -> Result<Done, Reason> {
    node.shard.command(Command::UpdateProfile { root: account(name), change: address(place).into() })
}

/// Customers at these places, as rows or with documents.
fn shop(shared: Value, places: &[&str], contract: &str, is_row: bool) -> (TestNode, Vec<String>) {
    let (mut node, names) = (TestNode::new(), neighbours(places.len()));
    node.share("2024-09", 3, shared).unwrap();
    for (name, place) in names.iter().zip(places) {
        match is_row {
            true => drop(node.shard.ok(Command::Enrol(enrolment(&[(name, 1)], Some(contract))))),
            false => node.apply_documents(name, 1, Some(contract)),
        }
        move_to(&mut node, name, place).unwrap();
    }
    (node, names)
}

fn last_bill(node: &mut TestNode, name: &str, month: &str) -> BillBody {
    node.issued(&account(name), cycle(month)).0.pop().unwrap().1
}

/// The sum of each tax.
fn taxes(body: &BillBody) -> String {
    let mut sums: BTreeMap<&str, i128> = BTreeMap::new();
    for line in body.lines.iter().filter(|line| line.stage == Stage::Tax) {
        if let Source::Clause { text, drawn: false, .. } = &line.source {
            *sums.entry(text).or_default() += line.amount.0;
        }
    }
    let rows = sums.into_iter().map(|(text, sum)| format!("{text} {}", reckoner_core::base::money::Money(sum)));
    rows.collect::<Vec<_>>().join("; ")
}

#[test]
fn rows_and_documents_get_the_taxes_of_their_location() {
    // Washington exempts the usage of 10, so its rates apply to 30. All others apply to 40.
    let seattle = "City tax (US-WA SEATTLE) 0.75; District tax (US-WA SEATTLE) 0.3; Exempt 0; State tax (US-WA) 1.95";
    let fallback = "Exempt 0; State tax, postal code not listed (US-WA) 1.95";
    let cases = [
        ("US,WA,98105", seattle),
        ("US,CO,80202-1234,denver", "City 2; State (US-CO) 1.2; Transit 0.4"),
        ("US,Washington,98111-0001", seattle),
        ("US,WA,98110", fallback),
        ("US,WA,98901", "County tax (US-WA YAKIMA) 0.45; Exempt 0; State tax (US-WA) 1.95"),
        ("US,CO,80305-9999,Boulder", "State (US-CO) 1.2; Transit 0.4"),
        ("US,CO,81001,Pueblo", "State (US-CO) 1.2"),
        ("US,NC,28037,Denver", "No tax 0"),
        ("AU,WA,98105", "VAT 8"),
        ("", "VAT 8"),
    ];
    let [rows, documents] = [true, false].map(|is_row| {
        let (mut node, names) = shop(json!([september()]), &cases.map(|case| case.0), &standard("", FEE), is_row);
        names.iter().for_each(|name| drop(node.push((name, "daily"), cycle("2024-09"), 100, 0)));
        node.restart();
        node.close("2024-09");
        for (name, (place, expected)) in names.iter().zip(cases) {
            assert_eq!(taxes(&last_bill(&mut node, name, "2024-09")), expected, "{place}");
        }
        node.read_month(cycle("2024-09"))
    });
    assert_eq!(rows, documents);
}

#[test]
fn an_address_that_cannot_decide_the_rate_is_rejected() {
    // Without its state, a customer in Yakima would lose Washington's exemption.
    let (mut node, names) = shop(json!([september()]), &["FR"], &standard("", FEE), true);
    for place in ["US", "US,WA", "US,,98901", "US,CO", "US,CO,80202", ",,75002,Paris"] {
        assert_eq!(move_to(&mut node, &names[0], place), Err(Reason::InvalidValue), "{place}");
    }
}

#[test]
fn a_cycle_keeps_the_location_of_its_cutoff() {
    let (mut node, names) = shop(json!([september()]), &["US,CO,80202,Denver"; 3], &standard("", FEE), true);
    node.shard.stamp = cycle("2024-09").end();
    node.cut_all(cycle("2024-09"));
    move_to(&mut node, &names[0], "US,WA,98901").unwrap();
    node.restart();
    node.settle();
    move_to(&mut node, &names[1], "US,OR,97201").unwrap();
    node.push((&names[1], "daily"), cycle("2024-09"), 100, 0);
    node.refund(&names[2], cycle("2024-09"), "10.9").unwrap();
    assert_eq!(taxes(&last_bill(&mut node, &names[2], "2024-09")), "City -0.5; State (US-CO) -0.3; Transit -0.1");
    node.close("2024-10");
    node.restart();

    // Denver has 9%, Yakima 8% and Oregon none. The late usage of 10 is taxed in Denver.
    assert_eq!(node.owed(&names, "2024-09"), ["32.7", "32.7 + 10.9", "32.7 + -10.9"]);
    assert_eq!(node.owed(&names, "2024-10"), ["32.4", "30", "32.7"]);
    assert_eq!(node.plain(), 3);

    let shared = serde_json::from_value::<Vec<_>>(json!([september()])).unwrap();
    let merged = last_bill(&mut node, &names[0], "2024-10").merged_contract(None, &shared).unwrap().unwrap();
    let [ClauseDocument::Tax(tax)] = &merged.clauses[..] else { panic!("{merged:?}") };
    let texts: Vec<String> = tax.rates.iter().map(|rate| rate.text()).collect();
    assert_eq!(texts, ["Exempt", "State tax (US-WA)", "County tax (US-WA YAKIMA)"]);
}

#[test]
fn included_taxes_share_the_price() {
    let mut rates = september();
    rates["included"] = true.into();
    let (mut node, names) = shop(json!([rates]), &["US,WA,98101"], &standard("", FEE), true);
    node.close("2024-09");

    // 30 / 1.1 = 27.2727, of which 2.5%, 1% and 6.5%.
    let bill = last_bill(&mut node, &names[0], "2024-09");
    let expected = "City tax (US-WA SEATTLE) 0.68; District tax (US-WA SEATTLE) 0.27; State tax (US-WA) 1.77";
    assert_eq!((taxes(&bill).as_str(), bill.payable.to_string().as_str()), (expected, "30"));
}

#[test]
fn the_contract_supplies_a_whole_location_or_none() {
    let bill_to = r#","bill_to":[{"address":["1 Pike St"],"country":"US","state":"WA","postal_code":"98101"}]"#;
    let places = ["", "US,CO,81001,Pueblo", "US", "FR"];
    for is_row in [true, false] {
        let (mut node, names) = shop(json!([september()]), &places, &standard("", &format!("{FEE}{bill_to}")), is_row);
        node.close("2024-09");
        assert_eq!(node.owed(&names, "2024-09"), ["33", "30.9", "33", "36"]);
    }

    let entry =
        BillToDocument { address: vec!["1 Pike St".into()], city: Some("Seattle".into()), ..Default::default() };
    let moved = CustomerProfile { address: vec!["2 Elm St".into()], ..Default::default() };
    assert_eq!(moved.recipient(Some(&entry)), BillToDocument { address: moved.address.clone(), ..Default::default() });
    assert_eq!(CustomerProfile::default().recipient(Some(&entry)), entry);
}

#[test]
fn a_monthly_update_holds_only_its_changes() {
    let area = |name: &str, city: &str| {
        let shares = ["0.065", "0", city, "0", "0"].map(|share| share.parse::<Rate>().unwrap());
        TaxArea { name: name.to_owned(), shares }
    };
    let of_state = |areas| ImportedStates::from([(("US".to_owned(), "WA".to_owned()), areas)]);
    let mut areas: BTreeMap<_, _> = (0..40_000).map(|code| (format!("{code:05}"), area("A", "0.035"))).collect();
    let first = revise(&[], None, &of_state(areas.clone())).unwrap();
    assert_eq!(json!(first)["states"][0]["areas"], json!(["A | state 6.5, city 3.5 | 00000..39999"]));
    assert_eq!(json!(revise(&[&first], None, &of_state(areas.clone())).unwrap()), json!({"changes_only": true}));

    areas.remove("00007");
    areas.insert("00008".to_owned(), area("B", "0.015"));
    let second = revise(&[&first], None, &of_state(areas)).unwrap();
    assert_eq!(json!(second)["states"][0]["areas"], json!(["| removed | 00007", "B | state 6.5, city 1.5 | 00008"]));

    let months = [("2024-09", json!(first)), ("2024-10", json!(second)), ("2024-11", json!({"changes_only": true}))];
    let versions = months.map(|(month, rates)| {
        let mut version = september();
        (version["effective"], version["postal_rates"]) = (month.into(), rates);
        version
    });
    let places = ["US,WA,00006", "US,WA,00007", "US,WA,00008"];
    let (mut node, names) = shop(json!(versions), &places, &standard("", FEE), true);
    for (month, expected) in
        [("2024-09", ["33"; 3]), ("2024-10", ["33", "31.95", "32.4"]), ("2024-11", ["33", "31.95", "32.4"])]
    {
        node.close(month);
        assert_eq!(node.owed(&names, month), expected, "{month}");
    }
}

#[test]
fn erasure_drops_a_location_that_no_bill_shows() {
    let (mut node, names) = shop(json!([september()]), &["US,WA,98101"], &standard("", FEE), true);
    node.close("2024-09");
    move_to(&mut node, &names[0], "US,CO,80202,Denver").unwrap();
    assert!(node.shard.state.erase_profile(slot(), 0));
    assert_eq!(node.shard.state.view().root(&account(&names[0])).unwrap().row().location.code(), "WA|98101|");
}

#[test]
fn locations_that_would_match_nothing_are_rejected() {
    let (mut node, names) = shop(json!([]), &["US"], &standard("", FEE), true);
    for place in ["US,Calif.", "US,MA,2134", ",WA", "CA,WA"] {
        assert_eq!(move_to(&mut node, &names[0], place), Err(Reason::InvalidValue), "{place}");
    }
    let mut old = TestNode::under(2);
    old.shard.ok(Command::Enrol(enrolment(&[("c0", 1)], None)));
    assert_eq!(move_to(&mut old, "c0", "US,WA"), Err(Reason::ResourceExhausted));

    for (old, new, part) in [
        (r#""countries":["US"],"states":["CO"]"#, r#""states":["CO"]"#, "set `countries`"),
        (r#"["CO"]"#, r#"["Colo"]"#, "not a state"),
        ("802*", "802", "not a ZIP code"),
        ("80301..80305", "80305..80301", "not a range"),
        (r#""treatment":"exempt""#, r#""additional":true"#, "does not follow"),
        ("| 98901", "| 98105", "list each code once"),
        ("county 1.5", "parish 1.5", "is not a rate"),
        ("county 1.5", "county 95", "more than 100"),
        ("YAKIMA |", "YAKIMA", "three parts"),
        (r#""postal_rates":{"#, r#""postal_rates":{"changes_only":true,"#, "only changes"),
    ] {
        let rates: Value = september().to_string().replace(old, new).parse().unwrap();
        let problems = check_catalogue(&prices_with("2024-09", "0.02", json!([rates])));
        let is_found = problems.iter().any(|problem| problem.is_error() && problem.to_string().contains(part));
        assert!(is_found, "{part}: {problems:?}");
    }
}
