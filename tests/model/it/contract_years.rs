//! Customers through more than a year: what lasts from bill to bill agrees with the reference model, and no bug that
//! lives between bills passes. How a customer lives is in `customer/life.rs`.
//!
//! [`sample`] chooses the seeds.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use reckoner_model::customer::injected_bugs;
use reckoner_model::customer::life::live;
use reckoner_model::sample;

/// How many in the quick suite, which has eight minutes for everything. They still meet each case below.
const YEARS: u64 = 700;

/// What the customers of one run must come across.
const MEETS: &[&str] = &[
    "close",
    "interim",
    "late billed",
    "refund",
    "refund cut",
    "nothing to refund",
    "refunded before",
    "a year cut short",
    "a year broken",
    "a subscription changed in the past",
    "a month billed once more",
    "joins",
    "leaves",
    "comes back",
    "changes payer",
    "changes group",
    "another currency",
    "credit",
    "discount",
    "prepayment",
    "purchase",
    "one_time_fee",
    "retired",
    "marketplace",
    "shortfall",
    "committed",
    "units",
    "spend",
    "a later month corrected",
    "pool_units",
    "pool_free",
    "pool_charge",
    "pool_shortfall",
    "pool_minimum",
    "pool_paid",
    "pool_credited",
    "pool_prepaid",
    "a year added up",
    "paid_ahead",
    "tally",
    "discount_ahead",
    "pool_discounted",
    "liability",
];

#[test]
fn what_lasts_agrees_month_after_month() {
    let seeds = sample::seeds(YEARS);
    let mut met: BTreeMap<String, u64> = BTreeMap::new();
    for seed in seeds {
        match catch_unwind(AssertUnwindSafe(|| live(seed, None))) {
            Ok(own) => own.into_iter().for_each(|(what, count)| *met.entry(what).or_default() += count),
            Err(_) => panic!("customer {seed} failed as said above; run it again with RECKONER_SEED={seed}"),
        }
    }
    println!("{met:#?}");
    let never: Vec<&&str> = MEETS.iter().filter(|what| !met.contains_key(**what)).collect();
    assert!(!sample::is_whole(YEARS) || never.is_empty(), "no customer met {never:?}; met {met:#?}");
}

#[test]
fn a_bug_between_bills_is_found() {
    let caught = injected_bugs::run(injected_bugs::CUSTOMERS_MAX, sample::step());
    let never: Vec<&str> = caught.iter().filter(|caught| caught.after.is_none()).map(|caught| caught.name).collect();
    assert!(never.is_empty(), "not found by {} customers: {never:?}", injected_bugs::CUSTOMERS_MAX);
}

#[test]
fn customers_who_once_differed_agree() {
    for seed in [762, 1_470, 26_442, 35_006, 51_080, 60_749, 75_853, 77_316, 81_103, 95_611, 96_311] {
        live(1_000_000 + seed, None);
    }
    for seed in [4_880, 6_195, 20_218, 43_009, 51_247, 59_074, 90_822] {
        live(2_000_000 + seed, None);
    }
    for seed in [856, 858, 1_467, 1_510, 1_868, 3_054_393] {
        live(seed, None);
    }
}
