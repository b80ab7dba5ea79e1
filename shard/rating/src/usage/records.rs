//! A percentage that looks at records one by one: free ones first, in order of time, then the share of each with its
//! fixed part, minimum and maximum (docs/pricing/rules/charge-models.md). A series' records are summed exactly and
//! rounded once.

use ethnum::I256;
use reckoner_core::base::money::{Money, Quantity, RATE_SCALE, Rate};
use reckoner_core::base::wide::{Rounding, divide, power_of_ten};
use reckoner_core::pricing::catalogue::{Price, RecordRule};
use reckoner_core::pricing::rate::Slice;

use super::usage_stage::{ChargePart, Members, PricedSeries, UsageStage, sum};
use crate::body::bill::Source;
use crate::input::FoldError;

/// What is still free.
struct Allowance {
    records: Option<u64>,
    amount: Option<i128>,
}

impl Allowance {
    /// What of a record is free; `None` where nothing is left.
    fn take(&mut self, size: i128) -> Option<i128> {
        let is_over = self.records == Some(0) || self.amount == Some(0) || (self.records, self.amount) == (None, None);
        if is_over {
            return None;
        }
        let part = self.amount.map_or(size, |amount| amount.min(size));
        self.records = self.records.map(|records| records - 1);
        self.amount = self.amount.map(|amount| amount - part);
        Some(part)
    }
}

/// What one series comes to.
#[derive(Clone, Copy, Default)]
struct Sum {
    free: i128,
    charged: i128,
    /// In steps of 10^-30.
    exact: I256,
}

impl UsageStage<'_> {
    /// Charges a pool's records.
    pub(super) fn charge_records(
        &mut self,
        price: &Price,
        rule: &RecordRule,
        pool: Option<u32>,
        members: &Members,
    ) -> Result<(), FoldError> {
        let overflow = || FoldError::Overflow { what: format!("the amount under price {}", price.id) };
        let rate = price.ladder.tiers[0].rate;
        let series: Vec<_> = members.iter().map(|index| &self.used[*index].measured).collect();
        let steps: Vec<i128> = series
            .iter()
            .map(|series| power_of_ten(reckoner_core::base::money::SCALE - self.catalogue.meter(series.meter).scale))
            .collect();

        // Each record first uses up the free allowance; its rest is priced within the limits per record.
        let mut left = Allowance { records: rule.free, amount: rule.free_amount.map(|amount| amount.0) };
        self.take_earlier_records(&mut left);
        let mut sums = vec![Sum::default(); members.len()];
        // An amount in steps of 10^-12, in those of a product with a rate.
        let exact = |amount: Money| I256::from(amount.0) * I256::from(power_of_ten(RATE_SCALE));
        for (_, _, position, value) in self.measure.observed_records(&series) {
            let size = value.checked_mul(steps[position]).ok_or_else(overflow)?;
            let free = left.take(size);
            let own = &mut sums[position];
            own.free += free.unwrap_or(0);
            if free == Some(size) {
                continue;
            }
            let charged = size - free.unwrap_or(0);
            let cost = I256::from(charged) * I256::from(rate.0) + exact(price.per_record);
            let cost = cost.max(exact(rule.minimum));
            own.charged += charged;
            own.exact += rule.maximum.map_or(cost, |most| cost.min(exact(most)));
        }

        // Rounding happens once a member, not once a record.
        let first = self.charges.len();
        let mut slice = Slice { tier: 0, quantity: Quantity::ZERO, amount: Money::ZERO };
        let mut amounts = Vec::with_capacity(sums.len());
        for own in &sums {
            let amount = divide(own.exact, I256::from(power_of_ten(RATE_SCALE)), Rounding::HalfUp);
            let amount = Money(i128::try_from(amount).map_err(|_| overflow())?);
            slice.quantity = slice.quantity.checked_add(Quantity(own.charged)).ok_or_else(overflow)?;
            slice.amount = slice.amount.checked_add(amount).ok_or_else(overflow)?;
            amounts.push(amount);
        }

        // Free and charged units get separate lines.
        let (source, rate) = self.priced((price, &price.ladder), &slice, pool);
        for ((item, own), amount) in members.iter().copied().zip(&sums).zip(amounts) {
            if own.free != 0 {
                let (source, quantity) = (Source::FreeUnits { price: price.id.clone() }, Some(own.free));
                self.charges.push(ChargePart { item, source, quantity, rate: Some(Rate::ZERO), amount: 0, pool });
            }
            if own.charged != 0 || !amount.is_zero() {
                let (source, quantity, rate) = (source.clone(), Some(own.charged), Some(rate));
                self.charges.push(ChargePart { item, source, quantity, rate, amount: amount.0, pool });
            }
        }

        // The price's own minimum and maximum apply to the whole pool.
        let brought = self.amounts(members, None);
        sum(&brought).ok_or_else(overflow)?;
        let charged: Vec<i128> = sums.iter().map(|own| own.charged).collect();
        self.bound(price, pool, first, members, &brought, &charged)
    }

    /// Uses up the allowance that the records of earlier parts of the cycle have had under their own prices.
    fn take_earlier_records(&self, left: &mut Allowance) {
        let has_allowance = |used: &&PricedSeries<'_>| {
            let rule = self.catalogue.price(self.catalogue.sku(used.sku).price).records.as_ref();
            rule.is_some_and(|rule| rule.free.is_some() || rule.free_amount.is_some())
        };
        let earlier = self.progress.earlier.iter().map(|index| &self.used[*index]).filter(has_allowance);
        let series = Vec::from_iter(earlier.map(|used| &used.measured));
        for (_, _, position, value) in self.measure.observed_records(&series) {
            let scale = self.catalogue.meter(series[position].meter).scale;
            left.take(value.saturating_mul(power_of_ten(reckoner_core::base::money::SCALE - scale)));
        }
    }
}
