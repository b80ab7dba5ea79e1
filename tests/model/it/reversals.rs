//! Reversals return each part of a charge to its funder, and the journal carries prepayments at their purchase value.
//! All expected amounts are worked out beside them.

use reckoner_core::base::money::Money;
use reckoner_model::journal::{Journal, PREPAYMENTS, RECEIVABLE, TAX, invoice, transaction};
use reckoner_rating::body::bill::BillBody;
use reckoner_render::export::dataset::Dataset;
use reckoner_render::export::run::{Piece, render};
use reckoner_render::export::table::{Cell, Row};
use reckoner_render::invoice::issued::Invoice;
use reckoner_shard::machine::simulate::{Simulation, simulate};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// A customer in 2025. A unit costs 1 USD, and the plans `pro` and `max` cost 1 and 2 USD a day.
struct Customer {
    catalogue: Value,
    contract: Value,
    journal: Journal,
}

impl Customer {
    fn new(clauses: &[Value]) -> Customer {
        let plan = |(name, amount)| {
            let fees = json!([{ "id": "base", "amount": amount, "period": "year", "in": "advance" }]);
            json!({ "kind": "Plan", "name": name, "catalogue": "shop", "effective": "2025-01-01", "fees": fees })
        };
        let plans = [("max", "730"), ("pro", "365")].map(plan);
        let catalogue = json!({
            "kind": "Catalogue", "name": "shop", "currency": "USD", "effective": "2025-01", "plans": plans,
            "meters": [{ "id": "api", "service": "api", "usage_type": "units" }],
            "skus": [{ "id": "api", "match": { "service": "api" }, "unit": "units", "price": "units" }],
            "prices": [{ "id": "units", "model": "per_unit", "rate": "1" }],
        });
        let contract = json!({ "kind": "Contract", "customer": "acme", "effective": "2025-01", "clauses": clauses });
        Customer { catalogue, contract, journal: Journal::default() }
    }

    /// All units of the year cost 0.50 once there are more than 100.
    fn with_annual_tiers(clauses: &[Value]) -> Customer {
        let (mut acme, tiers) = (Customer::new(clauses), json!([{ "up_to": "100", "rate": "1" }, { "rate": "0.5" }]));

        let pool = json!({ "split_by": ["payer"], "period": "contract_year" });
        acme.catalogue["prices"] = json!([{ "id": "units", "model": "volume", "pool": pool, "tiers": tiers }]);
        acme
    }

    /// Bills or corrects a month that has so many units in all, on its 21st day. Returns the payable.
    fn bill(&mut self, month: u32, units: u32) -> String {
        let cycles = json!({ "first": "2025-01", "close": "manual" });
        let record = json!({
            "id": "a", "account": "acme", "service": "api", "usage_type": "units", "quantity": units.to_string(),
            "start": format!("2025-{month:02}-21T00:00:00Z"),
        });
        let simulation = Simulation {
            catalogue: &read(&self.catalogue),
            contract: Some(&read(&self.contract)),
            hierarchy: &read(
                &json!({ "kind": "Hierarchy", "customer": "acme", "catalogue": "shop", "cycles": cycles }),
            ),
            records: &[read(&record)],
            cycle: format!("2025-{month:02}").parse().unwrap(),
            billed: &self.journal.documents,
            interim: false,
        };
        let bills = simulate(&simulation).unwrap().bodies;
        self.journal.book(&bills);
        bills.first().map_or("0".to_owned(), |bill| bill.payable.to_string())
    }

    fn credit(&mut self, position: usize, amount: &str) {
        self.journal.credit(position, amount.parse().unwrap());
    }

    fn balances<const N: usize>(&self, accounts: [&str; N]) -> [String; N] {
        accounts.map(|account| self.journal.balance(account))
    }
}

fn read<D: DeserializeOwned>(value: &Value) -> D {
    serde_json::from_str(&value.to_string()).unwrap()
}

fn coupon(amount: &str, per: &str) -> Value {
    json!({ "id": "welcome", "mechanism": "fixed_discount", "amount": amount, "lasting": true, "per": per })
}

fn promo(amount: &str, stage: &str) -> Value {
    json!({ "id": "promo", "mechanism": "credit", "amount": amount, "stage": stage })
}

fn wallet(amount: &str) -> Value {
    json!({ "id": "wallet", "mechanism": "prepayment", "amount": amount, "purchase": true })
}

fn vat(percent: &str, included: bool) -> Value {
    json!({ "id": "vat", "mechanism": "tax", "included": included, "rates": [{ "name": "VAT", "percent": percent }] })
}

/// 0.96 in January, and 0.85 afterwards.
fn euros() -> Value {
    let rates = json!([{ "effective": "2025-01-01", "rate": "0.96" }, { "effective": "2025-02-01", "rate": "0.85" }]);
    json!({ "id": "fx", "mechanism": "currency", "from": "USD", "to": "EUR", "rates": rates })
}

/// Spend above 50 a year costs double.
fn overage() -> Value {
    json!({ "id": "commit", "mechanism": "usage_commitment", "amount": "50", "overage_factor": "2", "period": "contract_year" })
}

fn upgrade_in_february() -> Value {
    json!([{ "id": "main", "plan": "pro", "from": "2025-01-01", "changes": [{ "from": "2025-02-01", "plan": "max" }] }])
}

#[test]
fn a_lasting_discount_moves_to_the_new_fee_at_an_upgrade() {
    // The charges are 31 + 668 + 200 = 899, so the bills come to 799 and to 499.
    for (amount, per, bills) in [("100", "customer", ["265", "334", "200"]), ("400", "payer", ["0", "299", "200"])] {
        let mut acme = Customer::new(&[coupon(amount, per)]);
        acme.contract["subscriptions"] = upgrade_in_february();
        assert_eq!([acme.bill(1, 0), acme.bill(2, 0), acme.bill(3, 200)], bills);
        assert_eq!(acme.bill(2, 10), "10");
    }
}

#[test]
fn a_rebate_refills_a_lasting_discount() {
    // Half of February's 30 in money and 60 of discount returns. The year costs 220 x 0.5 - 60 = 50.
    let mut acme = Customer::with_annual_tiers(&[coupon("60", "customer")]);
    assert_eq!([acme.bill(2, 90), acme.bill(3, 30), acme.bill(4, 100)], ["30", "-15", "35"]);
}

#[test]
fn a_lower_overage_returns_to_its_funder() {
    let prepaid = json!({ "id": "paid", "mechanism": "prepayment", "amount": "900", "percent": "10" });
    for funder in [promo("1000", "after"), promo("1000", "before"), coupon("1000", "payer"), prepaid] {
        // Each funder covers 1,000. The year's 1,120 units cost 560 + 510, which leaves 70, with 20 % of tax.
        let mut acme = Customer::with_annual_tiers(&[overage(), funder.clone(), vat("20", false)]);
        assert_eq!([acme.bill(2, 90), acme.bill(3, 30), acme.bill(4, 1_000)], ["0", "0", "84"], "{funder}");
        assert_eq!(acme.bill(3, 30), "0", "{funder}");
    }
}

#[test]
fn an_overage_that_was_paid_in_money_returns_in_money() {
    // The credit pays only February, which has no overage. April costs 15 + 10, less 45 of March and 20 of overage.
    let mut acme = Customer::with_annual_tiers(&[overage(), promo("40", "after")]);
    assert_eq!([acme.bill(2, 40), acme.bill(3, 50), acme.bill(4, 30)], ["0", "90", "-40"]);
}

#[test]
fn the_tax_in_the_price_of_a_prepayment_is_neither_a_liability_nor_income() {
    // 1,200 / 1.2 = 1,000 and 120 / 1.2 = 100. The unused 1,080 have 180 of tax.
    let mut acme = Customer::new(&[wallet("1200"), vat("20", true)]);
    acme.bill(1, 120);
    let accounts = [PREPAYMENTS, TAX, "Income", "Income:Sales:Api"];
    assert_eq!(acme.balances(accounts), ["-900 USD", "-200 USD", "-100 USD", "-100 USD"]);
    acme.credit(0, "1080");
    assert_eq!(acme.balances(accounts), ["", "-20 USD", "-100 USD", "-100 USD"]);
}

#[test]
fn draws_use_the_oldest_purchase_at_its_exchange_rate() {
    let mut acme = Customer::new(&[wallet("1000"), euros()]);
    assert_eq!(acme.bill(1, 0), "960");
    acme.contract["clauses"][0] = wallet("1200");

    // 600 x 0.96 + 200 x 0.85 = 746 remain, and then 100 x 0.85. A correction returns 300: 170 + 200 x 0.96.
    for (month, units, owed) in [(2, 400, "-746 EUR"), (3, 700, "-85 EUR"), (3, 400, "-362 EUR"), (4, 400, "")] {
        acme.bill(month, units);
        assert_eq!(acme.balances([PREPAYMENTS]), [owed]);
    }
    assert_eq!(acme.balances(["Income:Sales:Api"]), ["-1130 EUR"]);
}

#[test]
fn a_prepayment_keeps_the_currency_of_its_purchase() {
    let mut acme = Customer::new(&[wallet("1000"), euros()]);
    acme.bill(1, 0);
    acme.contract["clauses"] = json!([wallet("1000")]);
    acme.bill(2, 1_050);
    assert_eq!(acme.balances([PREPAYMENTS, "Income"]), ["", "-960 EUR, -50 USD"]);
}

#[test]
fn fractions_of_a_cent_leave_no_liability() {
    // 3.334 + 3.334 + 3.332 = 10, although each rounds to 3.33.
    let mut acme = Customer::new(&[wallet("10")]);
    acme.catalogue["prices"][0]["rate"] = json!("0.001");
    assert_eq!([acme.bill(1, 3_334), acme.bill(2, 3_334), acme.bill(3, 3_332)], ["10", "0", "0"]);
    assert_eq!(acme.balances([PREPAYMENTS, "Income"]), ["", "-10 USD"]);
}

#[test]
fn refunded_usage_can_leave_and_return_without_a_charge_or_a_liability() {
    let mut acme = Customer::new(&[wallet("90")]);
    acme.bill(1, 30);
    acme.credit(0, "90");
    for units in [0, 30, 10, 20, 0] {
        acme.bill(1, units);
        assert_eq!(acme.balances([RECEIVABLE, PREPAYMENTS, "Income"]), [""; 3], "{units}");
    }

    // Another month cannot spend the 30, and their return takes nothing from a top-up of 50.
    assert_eq!(acme.bill(2, 5), "5");
    acme.contract["clauses"][0] = wallet("140");
    assert_eq!([acme.bill(3, 20), acme.bill(1, 30), acme.bill(4, 31)], ["50", "0", "1"]);
}

#[test]
fn half_a_cent_of_tax_on_a_prorated_fee_is_rounded_up() {
    // 9.25 / 3 x 0.06 = 0.185 and 1 / 3 x 0.075 = 0.025.
    for (fee, percent, payable) in [("9.25", "6", "3.27"), ("1", "7.5", "0.36")] {
        let mut acme = Customer::new(&[vat(percent, false)]);
        acme.catalogue["plans"][1]["fees"] =
            json!([{ "id": "base", "amount": fee, "period": "month", "in": "advance" }]);
        acme.contract["subscriptions"] = json!([{ "id": "main", "plan": "pro", "from": "2025-04-21" }]);
        assert_eq!(acme.bill(4, 0), payable);
    }
}

#[test]
fn half_a_cent_of_a_prorated_tier_is_rounded_up() {
    // 9.975 / 3 = 3.325, and (10 x 9.975 + 4 x 5.00625) / 3 = 39.925.
    for (seats, payable) in [(1, "3.33"), (14, "39.93")] {
        let (mut acme, tiers) =
            (Customer::new(&[]), json!([{ "up_to": "10", "rate": "9.975" }, { "rate": "5.00625" }]));
        acme.catalogue["meters"][0]["aggregation"] = json!("time_weighted");
        acme.catalogue["meters"][0]["level"] = json!({ "records": "change" });
        acme.catalogue["prices"] =
            json!([{ "id": "units", "model": "graduated", "prorate": "ladder", "tiers": tiers }]);
        assert_eq!(acme.bill(4, seats), payable);
    }
}

#[test]
fn a_credit_note_that_a_switch_has_transferred_is_not_credited_again() {
    // In December the new fee ends within the cycle of the switch, and has another tax rate.
    for (month, percent) in [(2, "20"), (12, "10")] {
        let mut acme = Customer::new(&[vat("20", false)]);
        acme.contract["subscriptions"] = upgrade_in_february();
        acme.contract["subscriptions"][0]["changes"][0]["from"] = json!(format!("2025-{month:02}-01"));
        acme.bill(1, 0);
        acme.credit(0, "24");
        acme.contract["clauses"][0] = vat(percent, false);
        acme.bill(month, 0);
        acme.credit(0, "9999");
        acme.credit(2, "9999");
        assert_eq!([RECEIVABLE, TAX].map(|account| acme.journal.largest_balance(account)), [Money::ZERO; 2], "{month}");
    }
}

/// Some cells of each row that a document has in a dataset.
fn cells<const N: usize>(invoice: &Invoice, dataset: Dataset, columns: [&str; N]) -> Vec<[Cell; N]> {
    let (_, Piece::Rows(rows)) = render(std::slice::from_ref(invoice), &[dataset]).unwrap().pieces.remove(0) else {
        panic!("{dataset:?} is a table")
    };
    rows.iter().map(|row: &Row| columns.map(|column| row.get(column).unwrap().clone())).collect()
}

#[test]
fn a_void_exports_the_negation_of_its_bill() {
    let minimum = json!({ "id": "floor", "mechanism": "minimum", "amount": "80.005" });
    let mut acme = Customer::new(&[wallet("50"), minimum, vat("19", true), euros()]);
    acme.bill(1, 33);
    acme.credit(0, "1");
    let [bill, note] = &acme.journal.documents[..] else { panic!("a bill and a credit note were issued") };
    let (refund, difference) = (note.refund.clone(), Some(Default::default()));
    let mut void = BillBody { refund, difference, total: -bill.total, payable: -bill.payable, ..bill.clone() };
    void.lines.iter_mut().for_each(|line| line.amount = -line.amount);

    let (void, bill) = (invoice(&void, Some(bill)), invoice(bill, None));
    assert_eq!(transaction(&void), transaction(&bill).into_iter().map(|(account, sum)| (account, -sum)).collect());
    let columns = ["ChargeCategory", "BilledCost", "EffectiveCost", "ListCost", "PricingQuantity", "ConsumedQuantity"];
    let negated = |cell| if let Cell::Decimal(amount) = cell { Cell::Decimal(-amount) } else { cell };
    let expected = cells(&bill, Dataset::CostAndUsage, columns).into_iter().map(|row| row.map(negated));
    assert_eq!(cells(&void, Dataset::CostAndUsage, columns), Vec::from_iter(expected));
}

#[test]
fn exports_show_invoice_numbers() {
    let mut acme = Customer::new(&[]);
    acme.bill(1, 10);
    acme.credit(0, "1");
    let mut note = invoice(&acme.journal.documents[1], acme.journal.documents.first());
    note.invoice_numbers =
        [(note.number.clone(), "CN-1".to_owned()), ("acme-0001".to_owned(), "2025-7".to_owned())].into();
    assert_eq!(cells(&note, Dataset::Bills, ["number", "refund_of"]), [["CN-1", "2025-7"].map(Cell::from)]);
    assert_eq!(cells(&note, Dataset::Lines, ["bill"]), [[Cell::from("CN-1")]]);
    assert_eq!(cells(&note, Dataset::CostAndUsage, ["InvoiceId"]), [[Cell::from("CN-1")]]);
}
