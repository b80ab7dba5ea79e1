//! What a price gives back of earlier months of its contract year, by hand arithmetic: as much as was paid for them.

use reckoner_core::base::money::Money;
use reckoner_rating::invoicing::kind::{Cause, Refund};
use reckoner_terms::balance::BalanceKey;
use serde_json::{Value, json};

use super::support::test_bill_store::{TestBillStore, money};
use super::support::test_shard::{TestShard, account, yearly_list};

/// Bills by such a price from September on.
fn store(price: Value, contract: &str) -> TestBillStore {
    let mut shard = TestShard::acme();
    shard.activate(yearly_list("2024-09", &price), 2).unwrap();
    let mut store = TestBillStore::of(shard);
    if !contract.is_empty() {
        store.contract(contract);
    }
    store
}

/// 1.00 up to 100, all units of the year at 0.50 beyond: September's 90 cost 90, with October's 30 all cost 60.
fn volume() -> Value {
    json!({"model": "volume", "tiers": [{"up_to": "100", "rate": "1"}, {"rate": "0.5"}]})
}

fn refund(store: &mut TestBillStore, month: &str, amount: &str) -> Vec<Money> {
    let (number, ..) = store.listed(month)[0];
    let (payer, reference) = (account("acme"), format!("{month} {amount}"));
    let asked = Refund {
        payer,
        number,
        amount: amount.parse().unwrap(),
        reason: "asked for".to_owned(),
        reference,
        line: None,
        service: None,
        unspent: Vec::new(),
    };
    store.run_for(month, Cause::Refund(asked))
}

#[test]
fn earlier_months_come_back_as_they_were_paid() {
    /// The bills of September and October, and of what comes late of September: 10 more, which cost 5.
    fn check(clause: &str, expected: [&str; 3]) {
        let mut store = store(volume(), &format!(r#""clauses":[{clause}]"#));
        store.push("2024-09", 90);
        let mut bills = store.close("2024-09");
        store.push("2024-10", 30);
        bills.extend(store.close("2024-10"));
        store.restart();
        store.push("2024-09", 10);
        bills.extend(store.correct_in_all("2024-09"));
        assert_eq!(bills, money(&expected), "{clause}");
    }
    check("", ["90", "-30", "5"]);
    // 10 % off 15, and 40.5 of the 81 that were paid.
    check(r#"{"id":"off","mechanism":"percent","kind":"cross_service","percent":"10"}"#, ["81", "-27", "4.5"]);
    check(r#"{"id":"support","mechanism":"percent_fee","percent":"10"}"#, ["99", "-33", "5.5"]);
    check(r#"{"id":"vat","mechanism":"tax","rates":[{"name":"VAT","percent":"20"}]}"#, ["108", "-36", "6"]);
    // Who paid nothing gets no money back.
    check(r#"{"id":"promo","mechanism":"credit","amount":"500","stage":"after"}"#, ["0", "0", "0"]);
    check(r#"{"id":"bought","mechanism":"prepayment","amount":"500"}"#, ["0", "0", "0"]);
}

#[test]
fn a_credit_gets_back_what_it_paid_of_earlier_months() {
    let mut store = store(volume(), r#""clauses":[{"id":"promo","mechanism":"credit","amount":"60","stage":"after"}]"#);
    store.push("2024-09", 90);
    assert_eq!(store.close("2024-09"), money(&["30"]));
    // Of September's 45 the credit had paid 30, and 15 were money; October's 15 are due.
    store.push("2024-10", 30);
    assert_eq!(store.close("2024-10"), money(&["0"]));
    let used = |store: &mut TestBillStore| {
        let promo: BalanceKey = "credit/promo".parse().unwrap();
        store.shard.state.view().cycles(&account("acme")).unwrap().balances[&promo]
    };
    assert_eq!(used(&mut store), "30".parse().unwrap());
    store.push("2024-11", 100);
    assert_eq!(store.close("2024-11"), money(&["20"]));
    assert_eq!(used(&mut store), "60".parse().unwrap());
}

#[test]
fn months_with_other_terms_come_back_with_theirs() {
    let off = |percent: &str| {
        format!(r#""clauses":[{{"id":"off","mechanism":"percent","kind":"cross_service","percent":"{percent}"}}]"#)
    };
    let mut store = store(volume(), &format!(r#""starts":"2024-09",{}"#, off("10")));
    store.push("2024-09", 60);
    assert_eq!(store.close("2024-09"), money(&["54"]));
    store.contract_from("2024-10", &format!(r#""starts":"2024-09",{}"#, off("20")));
    store.push("2024-10", 30);
    assert_eq!(store.close("2024-10"), money(&["24"]));
    store.contract_from("2024-11", &format!(r#""starts":"2024-09",{}"#, off("0")));
    // Half of 54 and half of 24 come back; 15 are due.
    store.push("2024-11", 30);
    assert_eq!(store.close("2024-11"), money(&["-24"]));
}

#[test]
fn each_month_of_a_volume_price_keeps_its_own_list() {
    // 40 a month; both lists say 0.50 beyond 100, which November reaches.
    fn check(new: &str, expected: [&str; 3], late: &str) {
        let volume =
            |first: &str| json!({"model": "volume", "tiers": [{"up_to": "100", "rate": first}, {"rate": "0.5"}]});
        let mut store = store(volume("1"), "");
        for month in ["2024-09", "2024-10"] {
            store.push(month, 40);
        }
        let mut bills = [store.close("2024-09"), store.close("2024-10")].concat();
        store.shard.activate(yearly_list("2024-11", &volume(new)), 3).unwrap();
        store.push("2024-11", 40);
        bills.extend(store.close("2024-11"));
        assert_eq!(bills, money(&expected), "{new}");
        store.restart();
        // 30 of October are taken back: the year is at its first tier again, each month at its own list's.
        store.push("2024-10", -30);
        assert_eq!(store.correct_in_all("2024-10"), money(&[late]), "{new}");
    }
    // 120 at 0.50 are 60. Then 50 at 1.00 and 40 at the new list's rate are left.
    check("0.6", ["40", "40", "-20"], "14");
    check("2", ["40", "40", "-20"], "70");
}

#[test]
fn a_private_rate_holds_until_the_list_is_lower() {
    // 40 a month at 1.00, and all at 0.70 once the year has more than 100.
    fn check(rate: &str, expected: [&str; 4]) {
        let price = json!({"model": "volume", "tiers": [{"up_to": "100", "rate": "1"}, {"rate": "0.7"}]});
        let clause =
            format!(r#""clauses":[{{"id":"own","mechanism":"private_rate","scope":{{"sku":"all"}},"rate":"{rate}"}}]"#);
        let mut store = store(price, &clause);
        for (month, expected) in ["2024-09", "2024-10", "2024-11", "2024-12"].into_iter().zip(expected) {
            store.push(month, 40);
            assert_eq!(store.close(month), money(&[expected]), "{rate} {month}");
        }
    }
    // In November 28 are due, and 0.10 of each of the 80 before come back.
    check("0.8", ["32", "32", "20", "28"]);
    check("0.5", ["20", "20", "20", "20"]);
    check("1", ["40", "40", "4", "28"]);
}

#[test]
fn late_usage_leaves_alone_what_other_months_had_back() {
    // A prepayment of 50 at 50 % covers 100. October gives 15 of it back, which November uses; then one of October
    // comes late.
    let price = json!({"model": "volume", "tiers": [{"up_to": "100", "rate": "1"}, {"rate": "0.7"}]});
    let clause = r#""clauses":[{"id":"bought","mechanism":"prepayment","amount":"50","percent":"50"}]"#;
    let mut store = store(price, clause);
    for (month, bytes, expected) in [("2024-09", 100, "0"), ("2024-10", 80, "56"), ("2024-11", 80, "26")] {
        store.push(month, bytes);
        assert_eq!(store.close(month), money(&[expected]), "{month}");
    }
    for _ in 0..2 {
        store.push("2024-10", 1);
        assert_eq!(store.correct_in_all("2024-10"), money(&["0.7"]));
    }
}

#[test]
fn refunded_months_come_back_once() {
    fn check(before: Option<&str>, october: &str, after: Option<(&str, &[&str])>) {
        let mut store = store(volume(), "");
        store.push("2024-09", 90);
        assert_eq!(store.close("2024-09"), money(&["90"]));
        if let Some(amount) = before {
            assert_eq!(refund(&mut store, "2024-09", amount), money(&[&format!("-{amount}")]));
        }
        store.push("2024-10", 30);
        assert_eq!(store.close("2024-10"), money(&[october]));
        if let Some((asked, refunded)) = after {
            assert_eq!(refund(&mut store, "2024-09", asked), money(refunded));
        }
    }
    check(None, "-30", Some(("90", &["-45"])));
    check(Some("90"), "15", None);
    check(Some("10"), "-20", None);
}

#[test]
fn a_refunded_minimum_is_not_given_back_to_late_usage() {
    fn check(refunded: Option<&str>, late: &str) {
        let price = json!({"model": "per_unit", "rate": "1", "minimum": "100"});
        let mut store = store(price, r#""clauses":[],"until":"2024-11""#);
        store.push("2024-09", 30);
        assert_eq!(store.close("2024-09"), money(&["30"]));
        // Short of 40.
        store.push("2024-10", 30);
        assert_eq!(store.close("2024-10"), money(&["70"]));
        if let Some(amount) = refunded {
            assert_eq!(refund(&mut store, "2024-10", amount), money(&[&format!("-{amount}")]));
        }
        store.push("2024-09", 25);
        assert_eq!(store.correct_in_all("2024-09"), money(&[late]), "{refunded:?}");
    }
    check(None, "0");
    // October costs 25 less now, and gets back at most what its refund left of 70.
    check(Some("10"), "0");
    check(Some("60"), "15");
    check(Some("70"), "25");
}

#[test]
fn what_comes_back_leaves_the_ladders_of_clauses() {
    /// Three months of 90, 30 and 80 units at the volume price come to what 200 cost at once: 100 at the list.
    fn check(clause: &str, expected: [&str; 3]) {
        let mut store = store(volume(), &format!(r#""clauses":[{{"id":"year","period":"contract_year",{clause}}}]"#));
        let mut bills = Vec::new();
        for (month, units) in [("2024-09", 90), ("2024-10", 30), ("2024-11", 80)] {
            store.push(month, units);
            bills.extend(store.close(month));
        }
        assert_eq!(bills, money(&expected), "{clause}");
    }
    let half_beyond = |spend: u32| {
        format!(
            r#""mechanism":"volume","model":"graduated","bands":[{{"up_to":"{spend}","percent":"0"}},{{"percent":"50"}}]"#
        )
    };
    let double_beyond =
        |spend: u32| format!(r#""mechanism":"usage_commitment","amount":"{spend}","overage_factor":"2""#);

    // At the list the year stands at 90, 60 and 100: it never passes 100.
    check(&half_beyond(100), ["90", "-30", "40"]);
    check(&double_beyond(100), ["90", "-30", "40"]);
    // Half off beyond 50 makes that 70, 55 and 75; double beyond 50 makes it 130, 70 and 150.
    check(&half_beyond(50), ["70", "-15", "20"]);
    check(&double_beyond(50), ["130", "-60", "80"]);
}

#[test]
fn a_commitment_loses_what_it_had_counted_and_not_what_was_paid() {
    let clauses = r#""until":"2024-11","clauses":[{"id":"deal","mechanism":"commitment","years":["100"]},
        {"id":"support","mechanism":"percent_fee","percent":"10"}]"#;
    let mut store = store(volume(), clauses);
    store.push("2024-09", 90);
    assert_eq!(store.close("2024-09"), money(&["99"]));
    // The year's usage costs 60 and its support 6, so 33 come back; 40 of the commitment are missing.
    store.push("2024-10", 30);
    assert_eq!(store.close("2024-10"), money(&["7"]));
}

#[test]
fn stacked_clauses_come_to_what_the_year_costs_at_once() {
    const DOUBLE: &str = r#"{"id":"double","period":"contract_year","mechanism":"usage_commitment","amount":"50",
        "overage_factor":"2"}"#;
    const HALF: &str = r#"{"id":"half","period":"contract_year","mechanism":"volume","model":"graduated",
        "bands":[{"up_to":"60","percent":"0"},{"percent":"50"}]}"#;
    const TENTH: &str = r#"{"id":"off","mechanism":"percent","kind":"cross_service","percent":"10"}"#;
    const SUPPORT: &str = r#"{"id":"support","mechanism":"percent_fee","percent":"10"}"#;
    const OF_LIST: &str = r#"{"id":"care","mechanism":"percent_fee","percent":"10","base":"list"}"#;
    const AGREED: &str = r#"{"id":"agreed","mechanism":"custom_line","percent":"20"}"#;

    /// 140 units cost 70 at the list, however they are spread over three months and September's correction.
    fn check(clauses: &[&str], at_once: &str) {
        for [first, second, third, late] in [[90, 30, 20, 0], [20, 60, 60, 0], [20, 50, 90, -20], [40, 40, 10, 50]] {
            let mut store = store(volume(), &format!(r#""clauses":[{}]"#, clauses.join(",")));
            let mut bills = Vec::new();
            for (month, units) in [("2024-09", first), ("2024-10", second), ("2024-11", third)] {
                store.push(month, units);
                bills.extend(store.close(month));
            }
            if late != 0 {
                store.push("2024-09", late);
                bills.extend(store.correct("2024-09"));
            }

            // Each bill is rounded to a cent by itself.
            let wrong = bills.iter().map(|bill| bill.0).sum::<i128>() - money(&[at_once])[0].0;
            assert!(wrong.abs() <= Money::ONE.0 / 100, "{bills:?} under {clauses:?}");
        }
    }
    // Double beyond 50 makes 90 of it, and half off beyond 60 makes 75 of that.
    check(&[DOUBLE, HALF], "75");
    check(&[DOUBLE, TENTH], "81");
    check(&[HALF, TENTH], "58.5");
    check(&[DOUBLE, HALF, TENTH, SUPPORT], "74.25");
    check(&[DOUBLE, OF_LIST], "97");
    check(&[DOUBLE, SUPPORT, AGREED], "117");
}

#[test]
fn a_year_under_two_price_lists_costs_the_same_in_whatever_order_its_usage_comes() {
    /// September uses 90 units under one price and October 60 under another, on time, late, or after too many.
    fn check(september: Value, october: Value, year: &str) {
        for [first, second] in [[90, 60], [0, 60], [90, 0], [0, 0], [200, 60], [90, 200], [30, 150]] {
            let mut store = store(september.clone(), r#""clauses":[],"until":"2024-11""#);
            store.shard.activate(yearly_list("2024-10", &october), 3).unwrap();
            let mut bills = Vec::new();
            for (month, units) in [("2024-09", first), ("2024-10", second)] {
                store.push(month, units);
                bills.extend(store.close(month));
            }
            for (month, late) in [("2024-10", 60 - second), ("2024-09", 90 - first)] {
                store.push(month, late);
                bills.extend(store.correct(month));
            }
            let sum = Money(bills.iter().map(|bill| bill.0).sum());
            assert_eq!(vec![sum], money(&[year]), "{first} under {september}, {second} under {october}: {bills:?}");
        }
    }
    let with = |mut price: Value, field: &str, value: &str| {
        price[field] = json!(value);
        price
    };
    let (flat, graduated) = (|| json!({"model": "per_unit", "rate": "1"}), || with(volume(), "model", "graduated"));

    // Only a month under a volume price is at the rate that the year reaches: 90 + 30, and 45 + 10 + 25.
    check(flat(), volume(), "120");
    check(graduated(), volume(), "120");
    check(volume(), graduated(), "80");
    // September has 50 free units, and October what its list has more.
    check(with(flat(), "free_units", "50"), with(flat(), "free_units", "300"), "40");
    check(with(flat(), "free_units", "50"), with(flat(), "free_units", "20"), "100");
    // At 45 + 30 September is below its maximum after all.
    check(with(volume(), "maximum", "70"), with(volume(), "maximum", "140"), "75");
    check(with(volume(), "maximum", "70"), volume(), "75");
    check(with(flat(), "maximum", "70"), flat(), "130");
    // Bounds that come within the year count its earlier months.
    check(flat(), with(flat(), "maximum", "100"), "100");
    check(flat(), with(flat(), "minimum", "200"), "200");
}

#[test]
fn a_private_rate_above_the_list_gains_nothing_where_the_list_falls() {
    // The last tier only lowers the meter's ceiling, so that it allows the private rate.
    let tiers = json!([{"up_to": "100", "rate": "1"}, {"up_to": "1000", "rate": "0.5"}, {"rate": "2"}]);
    let clause = r#""clauses":[{"id":"own","mechanism":"private_rate","scope":{},"rate":"2","may_raise":true}]"#;
    let mut store = store(json!({"model": "volume", "tiers": tiers}), clause);
    for (month, units, due) in [("2024-09", 90, "180"), ("2024-10", 30, "60")] {
        store.push(month, units);
        assert_eq!(store.close(month), money(&[due]));
    }
}

#[test]
fn a_year_costs_what_its_months_do_on_time_and_nothing_once_all_is_taken_back() {
    const MONTHS: [&str; 3] = ["2024-09", "2024-10", "2024-11"];
    let bills = |price: &Value, clause: &str, on_time: [i128; 3], late: &[(usize, i128)]| {
        let mut store = store(price.clone(), &format!(r#""clauses":[{clause}]"#));
        let mut bills = Vec::new();
        for (month, units) in MONTHS.into_iter().zip(on_time) {
            store.push(month, units);
            bills.extend(store.close(month));
        }
        for (month, units) in late {
            store.push(MONTHS[*month], *units);
            bills.extend(store.correct(MONTHS[*month]));
        }
        Money(bills.iter().map(|bill| bill.0).sum())
    };

    let tiers = json!([{"up_to": "200", "rate": "1"}, {"rate": "0.5"}]);
    let prices = [
        json!({"model": "graduated", "tiers": tiers}),
        json!({"model": "graduated", "tiers": tiers, "maximum": "220", "free_units": "30"}),
        json!({"model": "volume", "tiers": tiers}),
    ];
    let clauses = [
        r#"{"id":"own","mechanism":"private_rate","scope":{},"rate":"0.4"}"#,
        r#"{"id":"off","mechanism":"percent","kind":"cross_service","percent":"50","until":"2024-10"}"#,
        r#"{"id":"vat","mechanism":"tax","rates":[{"name":"VAT","percent":"20"}],"effective":"2024-10"}"#,
        r#"{"id":"promo","mechanism":"credit","amount":"100"}"#,
        r#"{"id":"bought","mechanism":"prepayment","amount":"100"}"#,
    ];
    for (price, clause) in prices.iter().flat_map(|price| clauses.map(|clause| (price, clause))) {
        for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            let taken_back = bills(price, clause, [100; 3], &order.map(|month| (month, -100)));
            assert_eq!(taken_back, Money::ZERO, "{price} {clause} {order:?}");

            // Which month a balance pays for depends on who asks first; all else does not.
            if !clause.contains("amount") {
                let late = bills(price, clause, [40; 3], &order.map(|month| (month, 60)));
                assert_eq!(late, bills(price, clause, [100; 3], &[]), "{price} {clause} {order:?}");
            }
        }
    }

    // 500 and 500 at a private rate of 0.40, of which 300 are taken back: 700 cost 280.
    assert_eq!(vec![bills(&prices[0], clauses[0], [500, 500, 0], &[(0, -300)])], money(&["280"]));
}
