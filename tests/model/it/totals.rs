//! The totals of merged accounts must equal those of the whole bill, whatever the terms.

use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::usage::series::SeriesKey;
use reckoner_model::fold::case::Case;
use reckoner_model::sample;
use reckoner_rating::fold::fold;
use reckoner_rating::input::{Counter, FoldInput};
use reckoner_shard::machine::authorization::rater::Rater;
use serde_json::json;

const CASES: u64 = 2_000;

#[test]
fn merging_accounts_changes_no_total_or_balance() {
    let cases = sample::seeds(CASES).count() as u64;
    let mut merged = 0;
    for seed in sample::seeds(CASES) {
        let (mut case, mut random) = (Case::draw(seed), SmallRng::seed_from_u64(seed));
        let Some(accounts) = case.hierarchy["accounts"].as_array_mut() else { continue };
        for (number, mut twin) in accounts.clone().into_iter().flat_map(|account| vec![account; 3]).enumerate() {
            twin["id"] = json!(format!("{}-{number}", twin["id"].as_str().unwrap()));
            accounts.push(twin);
        }
        case.amended = None;
        // A few contracts depend on the amendment.
        merged += u64::from(case.folded(|input| Ok(compare(input, &mut random, seed))).unwrap_or_default());
    }
    assert!(merged > cases / 10, "only {merged} of {cases} cases were merged");
}

/// Gives random accounts parts of each counter's usage. Returns whether the merged result was used.
fn compare(input: &FoldInput<'_>, random: &mut SmallRng, seed: u64) -> bool {
    let (accounts, mut copies) = (input.hierarchy.accounts(), Vec::new());
    let sums = input.counters.iter().filter(|counter| counter.value > 0 && counter.observations.is_empty());
    for counter in sums.flat_map(|counter| [counter; 4]) {
        let account = accounts[random.random_range(0..accounts.len())].id.clone();
        copies.push((
            SeriesKey { account, ..counter.series.clone() },
            *counter,
            random.random_range(1..=counter.value),
        ));
    }
    let mut input = FoldInput { own_shortfalls: true, ..input.clone() };
    input.counters.retain(|counter| counter.value >= 0 || seed.is_multiple_of(4));
    input.counters.extend(copies.iter().map(|(series, counter, value)| Counter { series, value: *value, ..*counter }));

    let rater = || Rater::new(input.clone(), Timestamp(input.cycle.start().0 + 12 * DAY));
    let (Ok(bills), Ok(whole)) = (fold(&input), rater().totals()) else { return false };
    let quick = rater().merging(0).totals().unwrap();
    let payables = Vec::from_iter(bills.into_iter().map(|bill| (bill.payer, bill.currency, bill.payable)));
    assert_eq!((quick.payables, quick.balances), (payables, whole.balances), "seed {seed}");
    quick.is_merged
}
