//! The lines and the sums of printed invoices.

use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_render::invoice::html;
use reckoner_render::invoice::issued::{Invoice, days};
use reckoner_render::invoice::itemized::model::{InvoiceLine, ItemizedInvoice};
use reckoner_terms::changes::grant_request::Benefit;
use serde_json::{Value, json};

use crate::customer::Customer;
use crate::documents::{catalogue, read, vat};
use crate::stories::customer;

fn included(percent: &str) -> Value {
    let mut tax = vat(percent);
    tax["included"] = json!(true);
    tax
}

fn lines(invoice: &Invoice, text: impl Fn(&InvoiceLine) -> String) -> Vec<String> {
    ItemizedInvoice::of(invoice).unwrap().lines.iter().map(text).collect()
}

/// The amounts of the summary on the first page, down to the subtotal.
fn summary_rows(invoice: &Invoice) -> Vec<String> {
    let page = html::page(invoice).unwrap();
    let table = page.split("class=\"subtotal\"").next().unwrap().split("class=\"total\"").next().unwrap();
    table.split("<td class=\"number\">").skip(1).map(|cell| cell.split('<').next().unwrap().to_owned()).collect()
}

#[test]
fn every_line_is_net_if_prices_include_tax() {
    // With 25 % included, calls for 100 are 80 net. A balance of 50 is 40 net, and one of 100 leaves no tax.
    for (balance, net) in [("50", "40"), ("100", "80")] {
        for is_credit in [false, true] {
            let mut acme = customer(&[included("25")]);
            if is_credit {
                acme.grant(Benefit::Credit(balance.parse().unwrap(), Default::default()), None);
            } else {
                acme.top_up(balance);
                let purchase = acme.printed(1, &catalogue());
                assert_eq!(lines(&purchase, |line| line.amount.to_string()), [net]);
                assert_eq!(summary_rows(&purchase), [format!("{net}.00")]);
            }
            acme.uses("api", 1_000).close();
            let bill = acme.printed(acme.documents.len(), &catalogue());
            assert_eq!(lines(&bill, |line| line.amount.to_string()), ["80".to_owned(), format!("-{net}")]);
            assert_eq!(summary_rows(&bill), ["80.00".to_owned(), format!("-{net}.00")]);
        }
    }
}

#[test]
fn a_new_tax_rate_has_its_own_lines_for_the_earlier_charges() {
    // Calls for 120 are billed at 20 %. Further calls for 60 and the earlier ones then get 25 %.
    for (old, new, expected) in
        [(vat("20"), vat("25"), ["60", "-120", "120"]), (included("20"), included("25"), ["48", "-100", "96"])]
    {
        let mut acme = customer(&[old]);
        acme.uses("api", 1_200).interim();
        let contract = acme.contract_with(new);
        acme.machine.put_contract(&read(&contract), "");
        acme.uses("api", 600).close();
        let bill = acme.printed(2, &catalogue());
        assert_eq!(lines(&bill, |line| line.amount.to_string()), expected);
        assert_eq!(lines(&bill, |line| line.details.clone()), ["", "Corrects", "Corrects"]);
    }
}

#[test]
fn a_line_has_the_days_of_its_rate_and_explains_its_amount() {
    let mut prices = catalogue();
    prices["prices"][0]["changes"] =
        json!([{ "from": "2025-01-11", "rate": "0.2" }, { "from": "2025-01-21", "rate": "0.3" }]);
    prices["prices"][1] = json!({ "id": "books", "model": "package", "rate": "10", "package": { "size": "50" } });
    prices["prices"][2]["tiers"] = json!([{ "up_to": "100", "rate": "1", "flat": "5" }, { "rate": "2", "cap": "30" }]);
    let mut acme = Customer::under(Catalogue::compile(&read(&prices)).unwrap().into(), MACHINE_VERSION, &[]);
    for day in [10, 11, 31] {
        acme.on(day).uses("api", 100);
    }
    acme.uses("books", 60).uses("tiered", 120).close();

    let (bill, month) = (acme.printed(1, &prices), "2025-01-01 – 2025-01-31");
    let expected =
        ["2025-01-01 – 2025-01-10", "2025-01-11 – 2025-01-20", "2025-01-21 – 2025-01-31", month, month, month];
    assert_eq!(lines(&bill, |line| days(&line.period.unwrap())), expected);
    let page = html::page(&bill).unwrap();
    for note in [expected[1], "10 / 50 units", "100 × 1 + 5.00", "20 × 2 − 10.00"] {
        assert!(page.contains(note), "{note}: {page}");
    }
}

#[test]
fn the_tax_of_top_ups_is_not_rounded_again_on_a_line_of_its_own() {
    // Included, the taxes are 1.60 + 1.12, but 2.71 together. On top of 10.50 they are 2.00 each, but 3.99 together.
    for (tax, top_ups, calls) in [(included("19"), ["10", "7"], 1_360), (vat("19"), ["10.5", "10.5"], 1_210)] {
        let mut acme = customer(std::slice::from_ref(&tax));
        top_ups.into_iter().for_each(|amount| _ = acme.top_up(amount));
        acme.close();
        assert_eq!(acme.documents.len(), 2, "{tax}");

        // Late calls cost 100 without tax, after the prepayment.
        acme.used("2025-01-01".parse().unwrap(), "api", calls);
        let bill = acme.printed(3, &catalogue());
        assert_eq!(lines(&bill, |line| line.name.clone()), ["api", "prepaid"]);
        assert_eq!(summary_rows(&bill).len(), 2);
    }
}

#[test]
fn a_new_rate_still_reaches_a_top_up() {
    for (old, new) in [(vat("20"), vat("25")), (included("20"), included("25"))] {
        let mut acme = customer(&[old]);
        acme.top_up("120");
        let contract = acme.contract_with(new);
        acme.machine.put_contract(&read(&contract), "");
        acme.close();
        assert_eq!(acme.accounts["Liabilities:Tax:VAT-20"], 0);
    }
}

/// `basic` and `plus` price `api`, and a later version of `basic` changes that price from 21 January.
fn catalogue_with_plan_prices(bucket: &str) -> Value {
    let plan = |name, effective, rate| {
        json!({
            "kind": "Plan", "name": name, "catalogue": "app", "effective": effective,
            "prices": [{ "id": "api", "model": "per_unit", "rate": rate }],
        })
    };
    let (mut catalogue, mut newer) = (catalogue(), plan("basic", "2025-01-21", "0.09"));
    newer["for"] = json!("all");
    catalogue["plans"] = json!([plan("basic", "2025-01-01", "0.08"), newer, plan("plus", "2025-01-01", "0.05")]);
    catalogue["meters"][0]["bucket"] = json!(bucket);
    catalogue
}

#[test]
fn usage_lines_show_the_days_that_their_plan_priced() {
    let (start, switch) = (json!({ "plan": "basic", "at_once": false }), json!({ "plan": "plus" }));
    for ((version, bucket), changes, expected) in [
        ((MACHINE_VERSION, "day"), vec![(1, &start), (11, &switch)], &["0.05 11..31", "0.08 01..10"][..]),
        ((MACHINE_VERSION, "day"), vec![(6, &start), (16, &switch)], &["0.05 16..31", "0.08 06..15", "0.1 01..05"]),
        ((MACHINE_VERSION, "day"), vec![(1, &start), (11, &Value::Null)], &["0.08 01..10", "0.1 11..31"]),
        ((MACHINE_VERSION, "day"), vec![(1, &start)], &["0.08 01..20", "0.09 21..31"]),
        ((MACHINE_VERSION, "month"), vec![(1, &start), (11, &switch)], &["0.05 11..31", "0.08 01..10"]),
        // Older bills are reprinted as they were.
        ((3, "month"), vec![(1, &start), (11, &switch)], &["0.05 01..31"]),
        ((2, "day"), vec![(1, &start), (11, &switch)], &["0.05 01..31", "0.08 01..31"]),
    ] {
        let catalogue = catalogue_with_plan_prices(bucket);
        let mut acme = Customer::under(Catalogue::compile(&read(&catalogue)).unwrap().into(), version, &[]);
        for day in 1..=31 {
            for (_, change) in changes.iter().filter(|(from, _)| *from == day) {
                assert!(acme.on(day).subscribe("main", (*change).clone()));
            }
            acme.on(day).uses("api", 100);
        }
        acme.uses("books", 10).close();

        let bill = acme.printed(acme.documents.len(), &catalogue);
        let period = |line: &InvoiceLine| days(&line.period.unwrap()).replace("2025-01-", "").replace(" – ", "..");
        let mut found = lines(&bill, |line| format!("{} {} {}", line.name, line.units.unwrap().1, period(line)));
        found.sort();
        let expected = expected.iter().map(|line| format!("api {line}")).chain(["books 0.1 01..31".to_owned()]);
        assert_eq!(found, Vec::from_iter(expected));
    }
}
