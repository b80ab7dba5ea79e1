//! Commitments through whole years, with late usage. A unit of usage costs 1.

use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::base::time::CycleId;
use reckoner_rating::floors::figures::ShortfallFigures;
use serde_json::{Value, json};

use super::support::test_bill_store::TestBillStore;
use super::support::test_shard::{TestShard, account, cycle};
use crate::machine::command::Command;

const FIRST: &str = "2024-09";

struct Deal {
    store: TestBillStore,
    closed: u32,
}

impl Deal {
    fn new(clauses: Value) -> Deal {
        let mut deal = Deal { store: TestBillStore::new(None), closed: 0 };
        deal.sign(json!({ "clauses": clauses })).unwrap();
        deal
    }

    /// A contract version from the open cycle on.
    fn sign(&mut self, mut fields: Value) -> Result<(), Reason> {
        (fields["kind"], fields["customer"]) = (json!("Contract"), json!("acme"));
        fields["effective"] = json!(month(self.closed));
        let command = Command::PutContract { document: fields.to_string().into_bytes(), job: String::new() };
        self.store.shard.command(command).map(drop)
    }

    /// Closes some months, the first of which has all `usage`, and returns the sum of their bills.
    fn live(&mut self, months: u32, usage: i128) -> i128 {
        self.store.push(&month(self.closed), usage * 100);
        let names = Vec::from_iter((self.closed..self.closed + months).map(month));
        self.closed += months;
        names.iter().flat_map(|name| self.store.close(name)).map(units).sum()
    }

    /// The corrections for late usage in a month, counted from 0.
    fn late(&mut self, number: u32, usage: i128) -> Vec<i128> {
        self.store.push(&month(number), usage * 100);
        self.store.correct(&month(number)).into_iter().map(units).collect()
    }

    fn used(&mut self, balance: &str) -> i128 {
        let cycles = self.store.shard.state.view().cycles(&account("acme")).unwrap();
        units(cycles.balances.get(&balance.parse().unwrap()).copied().unwrap_or_default())
    }
}

fn month(number: u32) -> String {
    CycleId::from_ordinal(cycle(FIRST).ordinal() + number).unwrap().to_string()
}

fn units(amount: Money) -> i128 {
    assert_eq!(amount.0 % Money::ONE.0, 0, "{amount}");
    amount.0 / Money::ONE.0
}

fn commitment(years: &[u32], mut terms: Value) -> Value {
    (terms["mechanism"], terms["years"]) = (json!("commitment"), years.iter().map(u32::to_string).collect());
    terms.as_object_mut().unwrap().entry("id").or_insert(json!("edp"));
    terms
}

fn prepayment(amount: u32) -> Value {
    json!({ "id": "advance", "mechanism": "prepayment", "amount": amount.to_string(), "purchase": true, "until": month(12) })
}

const RAMP: [u32; 3] = [1_000_000, 1_500_000, 2_000_000];

#[test]
fn the_spend_agreements_of_the_focus_specification_cost_1200() {
    let minimum = json!({ "id": "monthly", "mechanism": "minimum", "amount": "60", "per": "customer" });
    for (has_minimum, is_prepaid) in [(false, false), (true, false), (false, true), (true, true)] {
        let others = has_minimum.then(|| minimum.clone()).into_iter().chain(is_prepaid.then(|| prepayment(1_200)));
        let mut deal = Deal::new(others.chain([commitment(&[1_200], json!({}))]).collect());
        let bills = [deal.live(1, 48), deal.live(1, 120), deal.live(1, 60), deal.live(8, 0), deal.live(1, 0)];
        let expected = match (has_minimum, is_prepaid) {
            (false, false) => [48, 120, 60, 0, 972],
            (true, false) => [60, 120, 60, 480, 60 + 420],
            (_, true) => [1_200, 0, 0, 0, 0],
        };
        assert_eq!(bills, expected, "minimum {has_minimum}, prepaid {is_prepaid}");
    }
}

#[test]
fn rollover_and_surplus_move_between_years() {
    let mut deal = Deal::new(json!([commitment(&RAMP, json!({ "rollover": "0.10", "carry_surplus": true }))]));
    assert_eq!(deal.live(12, 850_000), 850_000 + 50_000);
    let figures = deal.store.bodies.values().find_map(|bill| ShortfallFigures::of(bill, "edp")).unwrap().0;
    assert_eq!(
        [figures.committed, figures.direct_spend, figures.carried_out].map(units),
        [1_000_000, 850_000, 100_000]
    );
    assert_eq!(deal.live(12, 1_700_000), 1_700_000);
    assert_eq!(deal.live(12, 0), 1_900_000, "the last year moves nothing");

    // 80,000 more in the first year: its shortfall of 50,000 comes back, and the last one is 30,000 lower.
    let corrections = deal.late(3, 80_000);
    assert_eq!(Vec::from_iter(corrections.into_iter().filter(|amount| *amount != 0)), [80_000, -50_000, -30_000]);
}

#[test]
fn each_year_has_its_own_percentage() {
    let mut deal = Deal::new(json!([commitment(&[0, 0], json!({ "percent_by_year": ["10", "25"] }))]));
    assert_eq!([deal.live(12, 1_000), deal.live(12, 1_000), deal.live(1, 1_000)], [900, 750, 1_000]);
}

#[test]
fn an_early_renewal_takes_over_the_rest_of_the_year() {
    let old = commitment(&RAMP, json!({ "on_end": "term", "effective": FIRST, "until": month(9) }));
    let new = commitment(&[3_000_000], json!({ "id": "renewal", "replaces": "edp", "effective": month(9) }));
    for is_signed_ahead in [false, true] {
        let mut deal =
            Deal::new(if is_signed_ahead { json!([old, new]) } else { json!([commitment(&RAMP, json!({}))]) });
        assert_eq!(deal.live(9, 700_000), 700_000);
        assert_eq!(deal.sign(json!({ "clauses": [new] })), Err(Reason::InvalidDocument));
        deal.sign(json!({ "clauses": [old, new] })).unwrap();
        assert_eq!(deal.live(12, 0), 3_300_000);
        assert_eq!(deal.late(2, 40_000).iter().sum::<i128>(), 0, "the late usage was committed");
    }
}

#[test]
fn an_early_end_bills_what_its_terms_say() {
    // 9/12 of 1,000,000 are 750,000.
    for (on_end, due) in [("term", 3_800_000), ("year", 300_000), ("elapsed", 50_000)] {
        let mut deal = Deal::new(json!([commitment(&RAMP, json!({ "on_end": on_end, "until": month(9) }))]));
        assert_eq!(deal.live(9, 700_000), 700_000 + due, "{on_end}");
        assert_eq!(deal.late(1, 20_000), [0], "{on_end}");
    }
}

#[test]
fn the_charge_of_an_early_end_counts_if_the_commitment_resumes() {
    let mut deal = Deal::new(json!([commitment(&RAMP, json!({ "on_end": "term", "until": month(9) }))]));
    assert_eq!(deal.live(10, 700_000), 4_500_000);
    deal.sign(json!({ "clauses": [commitment(&RAMP, json!({ "on_end": "term", "starts": FIRST }))] })).unwrap();
    assert_eq!(deal.live(26, 0), 0);
}

#[test]
fn committed_years_cannot_be_dropped_with_their_clause() {
    let mut deal = Deal::new(json!([commitment(&[100, 200], json!({ "on_end": "term" }))]));
    assert_eq!(deal.live(12, 100), 100);
    assert_eq!(deal.sign(json!({ "clauses": [] })), Err(Reason::InvalidDocument));
}

#[test]
fn two_commitments_that_end_early_cost_as_much_as_the_larger() {
    let terms = |id| json!({ "id": id, "on_end": "term", "until": month(3) });
    let mut deal =
        Deal::new(json!([commitment(&[1_000, 1_000], terms("inner")), commitment(&[1_400, 1_400], terms("outer"))]));
    assert_eq!(deal.live(3, 500), 2_800);
}

#[test]
fn late_usage_takes_the_prepayment_back_from_a_shortfall() {
    // The customer has prepaid less than its commitment, all of it, or more.
    for (prepaid, shortfall_in_money) in [(800, 400), (1_200, 0), (1_500, 0)] {
        let mut deal = Deal::new(json!([commitment(&[1_200], json!({})), prepayment(prepaid)]));
        assert_eq!(deal.live(12, 200), i128::from(prepaid) + shortfall_in_money);
        let drawn = i128::from(prepaid.min(1_200));
        for usage in [300, -100] {
            assert!(deal.late(0, usage).iter().all(|amount| *amount == 0), "{prepaid} {usage}");
            assert_eq!(deal.used("prepayment/advance"), drawn, "{prepaid} {usage}");
        }
        // 1,400 are used in all, which is 200 more than was committed.
        let more = (1_400 - i128::from(prepaid)).max(0) - shortfall_in_money;
        assert_eq!(deal.late(5, 1_000).iter().sum::<i128>(), more, "{prepaid}");
    }
}

#[test]
fn a_stored_order_that_changes_the_total_holds_the_close() {
    let support = json!({ "id": "support", "mechanism": "percent_fee", "percent": "10" });
    let mut deal = Deal::new(json!([]));
    let stages = ["usage", "prepayment", "fees", "shortfall", "rounding"];
    deal.sign(json!({ "clauses": [support, prepayment(600)], "stages": stages })).unwrap();
    deal.store.push(FIRST, 100_000);
    let source =
        deal.store.shard.state.view().fold_source(&account("acme"), cycle(FIRST), &deal.store.shard.blobs).unwrap();
    let why = source.documents(None, &[], &[]).unwrap_err();
    for part in ["1040.00 USD", "1100.00 USD", "[usage, fees, shortfall, prepayment, rounding]"] {
        assert!(why.contains(part), "{why}");
    }
    assert_eq!(source.bills(&[]).unwrap()[0].payable.to_string(), "1100", "an estimate does not wait");
}

#[test]
fn a_running_year_counts_the_true_ups_from_before_the_upgrade() {
    let mut shard = TestShard::under(MACHINE_VERSION - 1, 1 << 20);
    shard.put("acme", r#","accounts":[{"id":"a"}]"#).unwrap();
    let mut deal = Deal { store: TestBillStore::of(shard), closed: 0 };
    let minimum = json!({ "id": "monthly", "mechanism": "minimum", "amount": "60", "per": "customer" });
    let newer = commitment(&[1_200], json!({ "counts_fees": true }));
    assert_eq!(deal.sign(json!({ "clauses": [newer] })), Err(Reason::InvalidDocument));
    deal.sign(json!({ "clauses": [minimum, commitment(&[1_200], json!({}))] })).unwrap();
    let before = deal.live(6, 48);
    deal.store.shard.ok(Command::UpgradeStateMachine { version: MACHINE_VERSION });
    assert_eq!([before, deal.live(6, 0)], [360, 840]);
    assert_eq!(deal.late(1, 100).iter().sum::<i128>(), 0);
}

#[test]
fn waiving_the_later_years_keeps_the_amount_that_has_rolled_over() {
    let edp = |years: &[&str]| json!([{ "id": "edp", "mechanism": "commitment", "years": years, "rollover": "0.1", "starts": month(0) }]);
    let mut deal = Deal::new(edp(&["1200", "1200"]));
    assert_eq!(deal.live(12, 700), 700 + 380);
    assert!(deal.sign(json!({ "clauses": edp(&["1200"]) })).is_err());
    deal.sign(json!({ "clauses": edp(&["1200", "0"]) })).unwrap();
    assert_eq!(deal.live(12, 20), 120);
}
