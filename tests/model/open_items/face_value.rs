//! The journal of prepayments whose purchase value no bill records. A euro is 1.08 USD, and 1.17 USD from March.

use std::collections::BTreeMap;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use reckoner_core::base::money::Money;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_model::journal::{PREPAYMENTS, transaction};
use reckoner_render::export::face_value::remainders;
use reckoner_render::invoice::issued::Invoice;
use serde_json::{Value, json};

use crate::customer::Customer;
use crate::documents::{dollars, read, vat, wallet};
use crate::stories::{ALL, check, customer};

/// The credit balances of the liability and of all income.
fn balances(acme: &Customer) -> [Money; 2] {
    let numbered = |(body, number): (_, u64)| {
        let mut invoice = Invoice { number: number.to_string(), ..acme.invoice(body) };
        if let Some((credited, refund)) = invoice.refunds.as_mut().zip(invoice.body.refund.as_ref()) {
            credited.number = refund.number.to_string();
        }
        invoice
    };
    let invoices = Vec::from_iter(acme.documents.iter().zip(1..).map(numbered));
    let (mut cleared, mut credits) = (remainders(&invoices).unwrap(), BTreeMap::<String, i128>::new());
    for mut invoice in invoices {
        invoice.amends.remainders = cleared.remove(&invoice.number).unwrap();
        transaction(&invoice)
            .into_iter()
            .for_each(|((account, _), debit)| *credits.entry(account).or_default() -= debit);
    }
    let sum = |prefix| credits.iter().filter(|(account, _)| account.starts_with(prefix)).map(|(_, sum)| sum).sum();
    [PREPAYMENTS, "Income"].map(|prefix| Money(sum(prefix)))
}

fn tax_in_prices() -> Value {
    let mut tax = vat("20");
    tax["included"] = json!(true);
    tax
}

/// Machine version 1 sells the prepayments on bill 1. It is March afterwards.
fn upgraded_buyer(clauses: &[Value]) -> Customer {
    let mut acme = Customer::new(1, clauses);
    acme.close();
    acme.upgrade(MACHINE_VERSION);
    acme.close();
    acme
}

fn paid_outside(amount: &str) -> Value {
    json!({ "id": "prepaid", "mechanism": "prepayment", "amount": amount })
}

fn change_contract(acme: &mut Customer, clauses: &[Value]) {
    let contract = json!({ "kind": "Contract", "customer": "acme", "effective": acme.cycle(), "clauses": clauses });
    acme.machine.put_contract(&read(&contract), "");
}

#[test]
fn a_prepayment_of_the_first_release_earns_its_price() {
    // 100 x 1.08 = 108 are owed, and a draw of 40 takes 46.80.
    let mut acme = upgraded_buyer(&[wallet("100"), dollars()]);
    acme.uses("api", 400).close();
    check(balances(&acme), ["61.2", "46.8"]);
    acme.uses("api", 600).close();
    check(balances(&acme), ["0", "108"]);

    // A void and a correction undo the last draw, and further usage repeats it.
    acme.void(acme.documents.len(), None);
    check(balances(&acme), ["0", "108"]);
    let april = "2025-04-05".parse().unwrap();
    check(balances(acme.used(april, "api", -100)), ["11.7", "96.3"]);
    check(balances(acme.used(april, "api", 100)), ["0", "108"]);
}

#[test]
fn a_tax_in_its_price_is_not_earned() {
    // 120 / 1.2 x 1.08 = 108.
    let mut acme = upgraded_buyer(&[wallet("120"), tax_in_prices(), dollars()]);
    acme.uses("api", 1_200).close();
    check(balances(&acme), ["0", "108"]);
}

#[test]
fn a_credit_note_for_the_rest_leaves_the_price_of_the_used_part() {
    // 60 x 1.08 are returned, and 40 x 1.08 are earned.
    let mut acme = upgraded_buyer(&[wallet("100"), dollars()]);
    acme.uses("api", 400).close();
    acme.credit(1, "64.80", None);
    check(balances(&acme), ["0", "43.2"]);
}

#[test]
fn a_prepayment_that_is_used_before_its_sale_earns_its_price() {
    // March sells 100 x 1.17, whether January has left some of it or not.
    for (early, late) in [(400, 600), (1_000, 0)] {
        let mut acme = customer(&[paid_outside("100"), dollars()]);
        acme.uses("api", early).close();
        acme.close();
        change_contract(&mut acme, &[wallet("100"), dollars()]);
        acme.uses("api", late).close();
        check(balances(&acme), ["0", "117"]);
    }
}

#[test]
fn a_payment_outside_the_journal_keeps_its_debits() {
    let mut acme = customer(&[paid_outside("100"), dollars()]);
    acme.uses("api", 1_000).close();
    check(balances(&acme), ["-108", "108"]);
}

#[test]
fn random_histories_leave_no_liability() {
    for seed in 0..40 {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut second = wallet("33.33");
        second["id"] = json!("second");
        let mut clauses = vec![wallet("100.01")];
        clauses.extend([second, tax_in_prices(), dollars()].into_iter().filter(|_| random.random_bool(0.7)));
        let mut acme = upgraded_buyer(&clauses);
        for _ in 0..4 {
            acme.uses("tiered", random.random_range(1..700)).close();
            match random.random_range(0..4) {
                0 => _ = acme.credit(1, &random.random_range(1..90).to_string(), None),
                1 => _ = acme.void(*acme.bills().last().unwrap(), None),
                _ => {}
            }
        }
        match random.random_bool(0.5) {
            true => _ = acme.uses("api", 2_000).close(),
            false => _ = acme.credit(1, ALL, None),
        }
        assert_eq!(balances(&acme)[0], Money::ZERO, "seed {seed}");
    }
}
