//! The laws of BILLING.md, checked on twins of random deals. Twins differ in one way, so no model of the prices is
//! needed. [`sample`] chooses the seeds.

mod better;
mod deal;
mod draw;
mod fields;
mod floors;
mod past;
mod same;

use deal::{Deal, MONTHS};
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use reckoner_core::base::money::Money;
use reckoner_model::sample;
use serde_json::{Value, json};

/// The deals of each form of a law, in a whole run.
const DEALS: u64 = 1_000;

/// How the total of the second twin must compare with that of the first.
#[derive(Clone, Copy, Debug)]
enum Total {
    Equal,
    NoHigher,
}

/// Bills the `twins` of random deals. A form returns `None` for a deal that it does not apply to.
fn check(law: Total, twins: impl Fn(Deal, &mut SmallRng) -> Option<[Deal; 2]>) {
    let (mut checked, mut broken) = (0, Vec::new());
    for seed in sample::seeds(DEALS) {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let Some([first, second]) = twins(draw::deal(rng).without_shares(), rng) else { continue };
        let (before, after) = match (first.total(), second.total()) {
            (Ok(before), Ok(after)) => (before, after),
            (Err(why), _) | (_, Err(why)) => {
                broken.push((seed, why));
                continue;
            }
        };
        let excess = match law {
            Total::Equal => (after.0 - before.0).abs(),
            Total::NoHigher => after.0 - before.0,
        };
        // Prorated amounts are rounded in their twelfth decimal, and each service's tax to its currency.
        let has = |key: &str, value: Value| first.clauses.iter().any(|clause| clause[key] == value);
        let unit = if has("decimals", json!(0)) { 2 * Money::ONE.0 } else { Money::ONE.0 / 100 };
        if excess
            > if has("mechanism", json!("tax")) { 2 * unit * i128::from(MONTHS) } else { Money::ONE.0 / 1_000_000 }
        {
            broken.push((seed, format!("{before} became {after}\n{}", second.compared_with(&first))));
        }
        checked += 1;
    }
    let seeds = Vec::from_iter(broken.iter().map(|(seed, _)| seed).take(20));
    let shortest = broken.iter().min_by_key(|(_, report)| report.len());
    if let Some((seed, report)) = shortest {
        panic!("{} of {checked} deals break the law, such as {seeds:?}\nseed {seed}: {report}", broken.len());
    }
    assert!(checked > 0 || sample::seeds(DEALS).count() == 1, "the form applies to no deal");
    println!("{checked} deals");
}
