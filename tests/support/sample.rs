//! Chooses how much of a long random run a test makes. `cargo test` runs a fixed sample, and the soak runs all of it.
//!
//! `RECKONER_SEEDS=all` runs everything, `RECKONER_SEEDS=0..100000` chooses the seeds, and `RECKONER_SEED=17` repeats
//! one.

use std::ops::Range;

/// The sample is one part in so many.
const PARTS: u64 = 10;

/// The seeds to run, of a whole run of `count`.
pub fn seeds(count: u64) -> Range<u64> {
    let number = |text: &str| text.parse::<u64>().expect("RECKONER_SEED is a number, and RECKONER_SEEDS all or 0..99");
    match (std::env::var("RECKONER_SEED"), std::env::var("RECKONER_SEEDS").as_deref()) {
        (Ok(seed), _) => number(&seed)..number(&seed) + 1,
        (_, Ok("all")) => 0..count,
        (_, Ok(range)) => {
            range.split_once("..").map_or_else(|| 0..number(range), |(from, to)| number(from)..number(to))
        }
        _ => 0..count.div_ceil(PARTS),
    }
}

/// Whether at least the whole run is made, so that even its rare cases must occur.
pub fn is_whole(count: u64) -> bool {
    seeds(count).count() as u64 >= count
}

/// The step through a list of long runs, such as the injected bugs.
pub fn step() -> usize {
    if is_whole(PARTS) { 1 } else { PARTS as usize }
}
