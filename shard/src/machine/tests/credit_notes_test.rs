//! The lines of credit notes and the rounding of taxes, by hand arithmetic. Usage is service `s`, at 0.01 a byte.

use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::rules::{MACHINE_VERSION, Rules};
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::adjustments::refund::{LineError, check_line, refund_under};
use reckoner_rating::body::bill::{BillBody, Line, LineKind, Source};
use reckoner_rating::body::codec::{decode, encode};
use reckoner_rating::input::FoldError;
use reckoner_rating::invoicing::kind::{Cause, CreditedUsage, Refund};
use serde_json::{Value, json};

use super::support::test_bill_store::TestBillStore;
use super::support::test_shard::{TestShard, account, document};
use crate::machine::command::Command;

/// acme on plans of 3,650 and 4,015 for the 365 days from 1 September 2024, if it subscribes.
struct Customer {
    store: TestBillStore,
    /// Its documents so far.
    issued: Vec<BillBody>,
}

impl Customer {
    fn new(clauses: &[Value], subscription: &str) -> Customer {
        Customer::under((MACHINE_VERSION, json!({})), clauses, subscription)
    }

    fn under((version, rounding): (u32, Value), clauses: &[Value], subscription: &str) -> Customer {
        let plan = |(name, amount)| {
            let fee = json!({"id": "base", "amount": amount, "period": "year", "in": "advance"});
            json!({"kind": "Plan", "name": name, "catalogue": "c", "effective": "2024-09-01", "anchor": "start", "fees": [fee]})
        };
        let mut document = document("2024-09", "0.01", &[]);
        (document["plans"], document["rounding"]) = ([("up", "4015"), ("year", "3650")].map(plan).into(), rounding);
        let (mut shard, document) = (TestShard::under(version, 1 << 20), serde_json::from_value(document).unwrap());
        shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"}]"#).unwrap();
        shard.activate(Catalogue::compile(&document).unwrap_or_else(|problems| panic!("{problems:#?}")), 2).unwrap();

        let mut store = TestBillStore::of(shard);
        let main = format!(r#"{{"id":"main","plan":"year","from":"2024-09-01",{subscription}}}"#);
        let main = if subscription.is_empty() { "" } else { &main };
        store.contract(&format!(r#""clauses":{},"subscriptions":[{main}]"#, json!(clauses)));
        Customer { store, issued: Vec::new() }
    }

    /// The document that the latest step has issued, as "payable (tax)". Empty if there is none.
    fn latest(&mut self) -> String {
        let Some(body) = self.store.bodies.values().find(|body| !self.issued.contains(body)).cloned() else {
            return String::new();
        };
        assert_eq!(decode(&encode(&body)).unwrap(), body);
        let sum = |lines: &[Line]| Money(lines.iter().map(|line| line.amount.0).sum());
        assert_eq!(sum(body.credit_lines()), if body.refund.is_some() { body.payable } else { Money::ZERO });
        let shown = format!("{} ({})", body.payable, tax_of(&body));
        self.issued.push(body);
        shown
    }

    fn close(&mut self, cycle: &str, bytes: i128) -> String {
        (bytes != 0).then(|| self.store.push(cycle, bytes));
        self.store.close(cycle);
        self.latest()
    }

    fn correct(&mut self, cycle: &str, bytes: i128) -> String {
        self.store.push(cycle, bytes);
        let asks = Rules::of(self.store.shard.state.machine()).holds_credited_usage;
        self.store.run_for(cycle, if asks { Cause::Decided(CreditedUsage::Separate) } else { Cause::Asked });
        self.latest()
    }

    fn refund(&mut self, cycle: &str, amount: &str, line: Option<u32>) -> String {
        let (number, reference) = (self.store.listed(cycle)[0].0, self.issued.len().to_string() + amount);
        let (payer, amount, reason) = (account("acme"), amount.parse().unwrap(), "outage".to_owned());
        self.store.run_for(
            cycle,
            Cause::Refund(Refund {
                payer,
                number,
                amount,
                reason,
                reference,
                line,
                service: None,
                unspent: Vec::new(),
            }),
        );
        self.store.restart();
        self.latest()
    }

    /// The payable and the tax of all documents together.
    fn in_all(&self) -> String {
        let sum = |of: fn(&BillBody) -> Money| Money(self.issued.iter().map(|body| of(body).0).sum());
        format!("{} ({})", sum(|body| body.payable), sum(tax_of))
    }
}

/// In the currency of the payable.
fn tax_of(body: &BillBody) -> Money {
    let tax = Money(body.lines.iter().filter(|line| line.kind() == LineKind::Tax).map(|line| line.amount.0).sum());
    body.exchange.as_ref().map_or(tax, |own| own.payable(tax, Default::default()).unwrap())
}

/// Rates by service, and the rate of all others.
fn vat(by_service: &[(&str, &str)], other: &str) -> Value {
    let reduced = |(service, percent): &(&str, &str)| json!({"name": "Reduced", "scope": {"service": service}, "percent": percent});
    let rates: Vec<Value> = by_service.iter().map(reduced).chain([json!({"name": "VAT", "percent": other})]).collect();
    json!({"id": "vat", "mechanism": "tax", "rates": rates})
}

fn flat(service: &str, amount: &str) -> Value {
    json!({"id": service, "mechanism": "custom_line", "service": service, "amount": amount})
}

fn currency(to: &str, then: &str, now: &str) -> Value {
    let rates = json!([{"effective": "2024-09-01", "rate": then}, {"effective": "2024-11-01", "rate": now}]);
    json!({"id": "fx", "mechanism": "currency", "from": "USD", "to": to, "rates": rates})
}

const ENDS: &str = r#""to":"2024-11-01""#;

#[test]
fn a_line_is_credited_with_its_own_tax() {
    let mut acme = Customer::new(&[flat("books", "100"), vat(&[("books", "7")], "19")], "");
    assert_eq!(acme.close("2024-09", 10_000), "226 (26)");
    assert_eq!(acme.refund("2024-09", "59.5", Some(1)), "-59.5 (-9.5)");
    assert_eq!(acme.refund("2024-09", "1000", Some(1)), "-59.5 (-9.5)");
    assert_eq!(acme.refund("2024-09", "1000", Some(1)), "");
    assert_eq!(acme.refund("2024-09", "1000", None), "-107 (-7)");

    let bill = &acme.issued[0];
    assert_eq!(check_line(bill, 3), Err(LineError::NoCharge(3)));
    assert_eq!(check_line(bill, 5), Err(LineError::Missing { line: 5, count: 4 }));
}

#[test]
fn a_line_of_a_service_with_two_rates_is_rejected() {
    let mut tax = vat(&[("s", "7")], "19");
    tax["rates"][0]["scope"] = json!({"sku": "all"});
    let mut acme = Customer::new(&[flat("s", "100"), tax], "");
    assert_eq!(acme.close("2024-09", 10_000), "226 (26)");
    assert!(matches!(check_line(&acme.issued[0], 1), Err(LineError::MixedRates { .. })));
    assert_eq!(acme.refund("2024-09", "113", None), "-113 (-13)");
}

#[test]
fn the_last_credit_note_takes_the_remaining_cents() {
    // 10.01 x 0.19 = 1.9019. A third of 11.91 has 0.633 of tax, and half of the remaining 1.27 is 0.635.
    let mut acme = Customer::new(&[vat(&[], "19")], "");
    assert_eq!(acme.close("2024-09", 1_001), "11.91 (1.9)");
    let notes = [(); 3].map(|()| acme.refund("2024-09", "3.97", None));
    assert_eq!(notes, ["-3.97 (-0.63)", "-3.97 (-0.64)", "-3.97 (-0.63)"]);
}

#[test]
fn a_credit_note_goes_to_the_fee_first_and_lowers_its_proration_credit() {
    // 3,650 at 20 % and 3,650 of usage at 0 %. 304 unused days are worth 3,040 x 1.2 = 3,648.
    let mut acme = Customer::new(&[vat(&[("s", "0")], "20")], ENDS);
    assert_eq!(acme.close("2024-09", 365_000), "8030 (730)");
    assert_eq!(acme.refund("2024-09", "2400", None), "-2400 (-400)");
    acme.close("2024-10", 0);
    assert_eq!(acme.close("2024-11", 0), "-1248 (-208)");

    // 610 x 1.2 + 3,650.
    assert_eq!(acme.refund("2024-09", "9999", None), "-4382 (-122)");
    assert_eq!(acme.in_all(), "0 (0)");
}

#[test]
fn a_credit_note_for_usage_leaves_the_proration_credit_whole() {
    let mut acme = Customer::new(&[vat(&[], "20")], ENDS);
    assert_eq!(acme.close("2024-09", 10_000), "4500 (750)");
    let usage = acme.issued[0].lines.iter().find(|line| matches!(line.source, Source::Price { .. })).unwrap().id;
    assert_eq!(acme.refund("2024-09", "120", Some(usage)), "-120 (-20)");
    acme.close("2024-10", 0);
    assert_eq!(acme.close("2024-11", 0), "-3648 (-608)");
}

#[test]
fn everything_comes_back_after_a_proration_credit() {
    let included =
        json!({"id": "vat", "mechanism": "tax", "included": true, "rates": [{"name": "VAT", "percent": "20"}]});
    for (clauses, bill, credit, rest) in [
        // 3,650 / 6 = 608.33 and 3,040 / 6 = 506.67, which leave 101.66 and not 610 / 6 = 101.67.
        (vec![included], "3650 (608.33)", "-3040 (-506.67)", "-610 (-101.66)"),
        // 3,650 x 155 and 3,040 x 155, each with 10 %, although the rate is 162 by then.
        (vec![vat(&[], "10"), currency("JPY", "155", "162")], "622325 (56575)", "-518320 (-47120)", "-104005 (-9455)"),
    ] {
        let mut acme = Customer::new(&clauses, ENDS);
        assert_eq!([acme.close("2024-09", 0), acme.close("2024-10", 0), acme.close("2024-11", 0)], [bill, "", credit]);
        assert_eq!(acme.refund("2024-09", "999999", None), rest);
        assert_eq!(acme.in_all(), "0 (0)");
    }
}

#[test]
fn everything_comes_back_after_an_upgrade() {
    // The upgrade costs 304 x (11 - 10). 610 are open on the first bill and 3,344 on the second, each with 20 %.
    for (earlier, second) in [("", "-4012.8 (-668.8)"), ("600", "-3412.8 (-568.8)")] {
        let mut acme = Customer::new(&[vat(&[], "20")], r#""changes":[{"from":"2024-11-01","plan":"up"}]"#);
        acme.close("2024-09", 0);
        (!earlier.is_empty()).then(|| acme.refund("2024-09", earlier, None));
        acme.close("2024-10", 0);
        assert_eq!(acme.close("2024-11", 0), "364.8 (60.8)");
        assert_eq!(acme.refund("2024-09", "9999", None), "-732 (-122)");
        assert_eq!(acme.refund("2024-11", "9999", None), second);
        assert_eq!(acme.in_all(), "0 (0)");

        // Late usage does not ask for the credit note again.
        assert_eq!(acme.correct("2024-11", 1_000), "12 (2)");
    }
}

#[test]
fn a_correction_moves_a_credit_note_to_the_charges_that_are_left() {
    // Usage of 100 at 20 % is taken back. The credit note had a share of it, and then has no tax left.
    for (books, refunded, note, correction, in_all) in
        [("100", "110", "-110 (-10)", "-110 (-10)", "0 (0)"), ("1000", "112", "-112 (-2)", "-120 (-18)", "888 (0)")]
    {
        let mut acme = Customer::new(&[flat("books", books), vat(&[("books", "0")], "20")], "");
        acme.close("2024-09", 10_000);
        assert_eq!(acme.refund("2024-09", refunded, None), note);
        assert_eq!(acme.correct("2024-09", -10_000), correction);
        assert_eq!(acme.in_all(), in_all);

        // The usage returns, and everything that is left can be credited with its tax.
        acme.correct("2024-09", 10_000);
        let (open, tax) = (acme.in_all(), acme.issued.iter().map(|body| tax_of(body).0).sum::<i128>());
        assert!(open.starts_with(if books == "100" { "110 " } else { "1008 " }) && tax > 0, "{open}");
    }
}

#[test]
fn a_refund_of_version_1_counts_as_it_was_printed() {
    let mut acme = Customer::under((1, json!({})), &[flat("books", "100"), vat(&[("books", "0")], "20")], "");
    assert_eq!(acme.close("2024-09", 10_000), "220 (20)");

    // It has no tax line, and prints 55 / 220 of the tax.
    assert_eq!(acme.refund("2024-09", "55", None), "-55 (0)");
    acme.store.shard.ok(Command::UpgradeStateMachine { version: 2 });
    assert_eq!(acme.refund("2024-09", "999", None), "-165 (-15)");
}

#[test]
fn a_tax_is_rounded_for_each_service_or_once_for_its_rate() {
    // 1.995 + 3.895 + 5.795 = 11.685.
    for (rounding, bill) in [(json!({}), "73.2 (11.7)"), (json!({"tax": "per_rate"}), "73.19 (11.69)")] {
        let clauses = [flat("mail", "20.5"), flat("storage", "30.5"), vat(&[], "19")];
        assert_eq!(Customer::under((MACHINE_VERSION, rounding), &clauses, "").close("2024-09", 1_050), bill);
    }
}

#[test]
fn a_tax_is_rounded_in_the_currency_of_its_bill() {
    // 27 % of 10.02 x 400 = 4,008 is 1,082.16. Version 1 converted 2.71. Neither mode may lose a last digit.
    for (version, mode, bill) in
        [(2, "half_up", "5090.16 (1082.16)"), (2, "down", "5090.16 (1082.16)"), (1, "half_up", "5092 (1084)")]
    {
        let clauses = [vat(&[], "27"), currency("HUF", "400", "400")];
        assert_eq!(Customer::under((version, json!({"mode": mode})), &clauses, "").close("2024-09", 1_002), bill);
    }
}

#[test]
fn a_rate_of_zero_has_a_line_with_its_base() {
    let mut acme = Customer::new(&[vat(&[], "0")], "");
    assert_eq!([acme.close("2024-09", 10_000), acme.correct("2024-09", 500)], ["100 (0)", "5 (0)"]);
    acme.refund("2024-09", "40", None);
    let base = |body: &BillBody| match &body.lines.last().unwrap().source {
        Source::Clause { base, .. } => base.to_string(),
        other => panic!("{other:?}"),
    };
    assert_eq!(Vec::from_iter(acme.issued.iter().map(base)), ["100", "5", "-40"]);
}

#[test]
fn a_fee_that_is_billed_at_once_has_its_discount_and_its_tax() {
    let mut document = document("2024-09", "0.01", &[]);
    document["fees"] = json!([{"id": "setup", "amount": "1000", "period": "once"}]);
    let (mut shard, document) = (TestShard::acme(), serde_json::from_value(document).unwrap());
    shard.activate(Catalogue::compile(&document).unwrap(), 2).unwrap();
    let mut acme = Customer { store: TestBillStore::of(shard), issued: Vec::new() };
    let discount = json!({"id": "partner", "mechanism": "percent", "kind": "cross_service", "percent": "10"});
    let setup = r#"{"id":"start","fee":"setup","from":"2024-09-01","at_once":true}"#;
    acme.store.contract(&format!(r#""clauses":{},"subscriptions":[{setup}]"#, json!([discount, vat(&[], "20")])));

    acme.store.run_for("2024-09", Cause::Purchases);
    assert_eq!([acme.latest(), acme.refund("2024-09", "9999", None)], ["1080 (180)", "-1080 (-180)"]);
    assert_eq!(acme.close("2024-09", 0), "");
}

#[test]
fn a_tax_that_a_further_bill_has_reversed_is_not_credited_again() {
    // The rate falls from 20 % to 10 % after an interim bill. The cycle costs 300 + 30, of which 120 were billed.
    let mut acme = Customer::new(&[vat(&[], "20")], "");
    assert_eq!(acme.correct("2024-09", 10_000), "120 (20)");
    acme.store.contract(&format!(r#""clauses":[{}]"#, vat(&[], "10")));
    assert_eq!(acme.close("2024-09", 20_000), "210 (10)");
    assert_eq!(acme.refund("2024-09", "110", None), "-110 (-10)");
}

#[test]
fn a_line_too_large_to_allocate_is_rejected_and_only_version_3_limits_it_by_the_total() {
    let mut customer = Customer::new(&[], "");
    customer.close("2024-09", 100);
    let huge = Money(power_of_ten(18 + SCALE));
    let mut bill = BillBody { total: huge, payable: huge, ..customer.issued[0].clone() };
    bill.lines.truncate(1);
    bill.lines[0].amount = huge;

    let (payer, reason, reference) = (bill.payer.clone(), "goodwill".to_owned(), "first".to_owned());
    let asked = Refund {
        payer,
        number: 1,
        amount: Money::ONE,
        reason,
        reference,
        line: None,
        service: None,
        unspent: Vec::new(),
    };
    let payable = |machine| {
        refund_under(machine, &bill, &[], &Default::default(), &asked).map(|note| note.map(|note| note.payable))
    };
    assert_eq!(payable(3), Ok(Some(-Money::ONE)));
    assert_eq!(payable(MACHINE_VERSION), Err(FoldError::TooLargeToCredit { payer: bill.payer.clone() }));
}
