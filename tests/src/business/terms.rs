//! The prices and terms of one cycle, in whole euros, and the arithmetic of its bills.

use rand::Rng as _;
use rand::rngs::SmallRng;
use reckoner_core::base::time::{CycleId, DAY, Timestamp};

pub const CATALOGUE: &str = "business";
pub const NUMBER_PREFIX: &str = "B-";

/// The customer that has a hierarchy and a contract of its own.
pub const ENTERPRISE: &str = "enterprise";

/// The day of each month on which the price of a call changes.
pub const PRICE_DAY: i64 = 16;

/// The rate of both SKUs in the first catalogue version.
pub const FIRST_RATE: i128 = 1;

#[derive(Clone, Debug)]
pub struct Terms {
    pub cycle: CycleId,
    /// Before and from [`PRICE_DAY`].
    pub call_rates: [i128; 2],
    pub storage_rate: i128,
    pub tax_percent: i128,
    /// Of the plan that is new in this cycle.
    pub fee: i128,
    /// The enterprise's credit, which its usage always exceeds.
    pub credit: i128,
    pub grace_hours: u32,
}

impl Terms {
    pub fn draw(cycle: CycleId, before: Option<&Terms>, random: &mut SmallRng) -> Terms {
        Terms {
            cycle,
            call_rates: [before.map_or(FIRST_RATE, |before| before.call_rates[1]), random.random_range(2..50)],
            storage_rate: before.map_or(FIRST_RATE, |before| before.storage_rate) + random.random_range(1..20),
            tax_percent: random.random_range(1..30),
            fee: random.random_range(1..100),
            credit: random.random_range(1..10),
            grace_hours: random.random_range(1..24),
        }
    }

    /// The name of something that is new in this cycle.
    pub fn name(&self, kind: &str) -> String {
        format!("{kind}-{}", self.cycle)
    }

    pub fn day(&self, day: i64) -> Timestamp {
        Timestamp(self.cycle.start().0 + (day - 1) * DAY)
    }

    pub fn call_rate(&self, day: i64) -> i128 {
        self.call_rates[usize::from(day >= PRICE_DAY)]
    }

    /// A net amount with tax, in thousandths.
    pub fn gross(&self, net: i128) -> i128 {
        net * (100 + self.tax_percent) * 10
    }
}
