//! A pool climbs its ladder, and every slice is divided over its members; then what a price adds: a part per record,
//! its minimum and maximum, and a flat part at zero usage. The arithmetic of a ladder lives in `pricing/rate.rs`.

use std::collections::BTreeMap;

use ethnum::I256;
use reckoner_core::base::id::PriceId;
use reckoner_core::base::money::{Money, Quantity, RATE_SCALE, Rate, SCALE, checked_sum};
use reckoner_core::base::wide::{Rounding, power_of_ten};
use reckoner_core::pricing::catalogue::{Price, PriceIndex, ReachedBy};
use reckoner_core::pricing::document::RoundingAt;
use reckoner_core::pricing::document::pool::Attribution;
use reckoner_core::pricing::document::price::TierBound;
use reckoner_core::pricing::pool::{SplitBy, SplitKey};
use reckoner_core::pricing::rate::{Ladder, Slice};
use reckoner_terms::clauses::floor::Floor;
use smallvec::SmallVec;

use super::attribute::{in_steps, prorata, prorata_parts};
use super::measure::{MeasuredSeries, Window};
use super::precision::decimals_of_tier;
use super::progress::{Progress, keep_tier_cap};
use super::usage_stage::{ChargePart, ChargeReason, Members, PoolKeys, UsageStage, sum};
use crate::body::bill::{PoolSlice, PricePart, Source, Tier};
use crate::input::FoldError;

impl<'a> UsageStage<'a> {
    /// Charges one pool of a price. Returns its index among the shared pools.
    pub(crate) fn apply_tiers(
        &mut self,
        index: PriceIndex,
        keys: &[&str],
        members: &Members,
    ) -> Result<Option<u32>, FoldError> {
        let price = self.catalogue.price(index);
        let reached = self.reached(index, members)?;
        let pool = self.shared(&price.id, &price.split_by, keys, members)?;
        let first = self.charges.len();
        let year = self.year_pool(price, members);
        self.home = self.home_of(members);
        let charge = |stage: &mut Self, here: &Members, window: Option<&Window>| match (&price.records, &year) {
            (Some(rule), _) => stage.charge_records(price, rule, pool, here),
            (None, Some(year)) => stage.apply_annual_tiers(year, pool, here),
            (None, None) => stage.apply_tiers_within(price, reached, pool, here, window),
        };
        match self.windows(price, members) {
            None => charge(self, members, None)?,
            Some(windows) => {
                windows.iter().try_for_each(|(window, here)| charge(self, here, Some(window)))?;
                if windows.len() > 1 {
                    self.merge(first, pool, &price.id)?;
                }
            }
        }
        if pool.is_none() {
            self.share_with_home(first, price, keys, members)?;
        }
        if price.pays_out != self.used[members[0]].is_negative {
            self.pay_out(first);
        }
        if self.catalogue.rounding.at == RoundingAt::Line {
            self.round_charge(first, &price.id)?;
        }
        Ok(pool)
    }

    /// Turns the charges from `first` on, and the slices of their pool, into what the customer is paid.
    fn pay_out(&mut self, first: usize) {
        let charges = &mut self.charges[first..];
        for charge in charges.iter_mut() {
            (charge.amount, charge.rate) = (-charge.amount, charge.rate.map(|rate| Rate(-rate.0)));
        }
        let Some(pool) = charges.first().and_then(|charge| charge.pool) else { return };
        for slice in &mut self.pools[pool as usize].slices {
            (slice.amount, slice.rate) = (-slice.amount, Rate(-slice.rate.0));
        }
    }

    /// What is due of one series' pool without usage may stand on its payer's: then these two share the pool.
    fn share_with_home(
        &mut self,
        first: usize,
        price: &Price,
        keys: &[&str],
        members: &Members,
    ) -> Result<(), FoldError> {
        let is_own = |charge: &ChargePart| charge.item == members[0];
        if self.charges[first..].iter().all(is_own) || !self.charges[first..].iter().any(is_own) {
            return Ok(());
        }
        let pool = self.note_pool(&price.id, &price.split_by, keys, members)?;
        let mut slices = Vec::new();
        for charge in &mut self.charges[first..] {
            charge.pool = Some(pool);
            if let (Source::Price { tier, .. }, Some(quantity), Some(rate)) =
                (&charge.source, charge.quantity, charge.rate)
            {
                slices.push(PoolSlice {
                    tier: *tier,
                    quantity: Quantity(quantity),
                    rate,
                    amount: Money(charge.amount),
                });
            }
        }
        self.pools[pool as usize].slices = slices;
        self.merge(first, Some(pool), &price.id)
    }

    fn apply_tiers_within(
        &mut self,
        price: &Price,
        reached: Option<usize>,
        pool: Option<u32>,
        members: &Members,
        window: Option<&Window>,
    ) -> Result<(), FoldError> {
        let overflow = || FoldError::Overflow { what: format!("the amount under price {}", price.id) };
        let mut changed = (!price.changes.is_empty()).then(|| price.ladders(&self.measure.cycle));
        // A price changes at midnight, so the pool of a day or an hour has one ladder.
        if let Some((ladders, window)) = changed.as_mut().zip(window) {
            ladders.truncate(ladders.partition_point(|(hour, _)| *hour <= window.start));
            ladders.drain(..ladders.len() - 1);
        }
        if let Some(ladders) = changed.as_ref().filter(|ladders| ladders.len() > 1) {
            return self.apply_tiers_by_part(price, ladders, pool, members);
        }
        let ladder = changed.as_ref().map_or(&price.ladder, |ladders| ladders[0].1);
        let (start, &Progress { before, after, .. }) = (self.charges.len(), &self.progress);
        if !price.free_units.is_zero() {
            let free = Source::FreeUnits { price: price.id.clone() };
            self.give_free(self.free_units(price), price.attribution, free, pool, members, window)?;
        }
        let first = self.charges.len();
        let weights = self.amounts(members, window);
        let total = sum(&weights).ok_or_else(overflow)?;
        let mut slices = SmallVec::<[Slice; 4]>::new();
        let charged = match reached.filter(|_| total != 0) {
            Some(tier) => ladder.charge_at(Quantity(total), tier).map(|all| slices.extend(all)),
            None if price.prorates && total != 0 => {
                self.time_weighted_slices(price, members).map(|all| slices.extend(all))
            }
            None if total != 0 && !(before.is_zero() && after.is_zero()) => {
                let end = before.checked_add(Quantity(total));
                end.and_then(|end| ladder.charge_part(before, end, end.checked_add(after)?))
                    .map(|all| slices.extend(all))
            }
            None => ladder.for_each_slice(Quantity(total), |slice| {
                slices.push(slice);
                Some(())
            }),
        };
        charged.ok_or_else(overflow)?;
        if !price.prorates {
            keep_tier_cap(ladder, &mut slices, self.progress.tier_cost);
        }
        for slice in &slices {
            self.divide((price, ladder), slice, pool, members, &weights, window);
        }
        let first = if self.order_by_days(price, start, members) { start } else { first };
        self.add_rest((price, ladder), pool, first, members, &weights, window)
    }

    /// The free units of a price that earlier parts of the cycle have left.
    pub(super) fn free_units(&self, price: &Price) -> Quantity {
        Quantity((price.free_units.0 - self.progress.free_used.0).max(0))
    }

    /// Adds a flat part at zero, a part per record and limits to the ladder's charges. `weights` is the usage of each
    /// member that was not free.
    pub(super) fn add_rest(
        &mut self,
        (price, ladder): (&Price, &Ladder),
        pool: Option<u32>,
        first: usize,
        members: &Members,
        weights: &[i128],
        window: Option<&Window>,
    ) -> Result<(), FoldError> {
        if !price.flat_when_zero && price.per_record.is_zero() && price.minimum.is_zero() && price.maximum.is_none() {
            return Ok(());
        }
        let brought = &self.brought(members, window);
        let overflow = || FoldError::Overflow { what: format!("the amount under price {}", price.id) };
        let total = sum(weights).ok_or_else(overflow)?;
        let is_subscribed = self.is_subscribed(members);
        let is_used = brought.iter().any(|amount| *amount != 0);
        let Progress { before, after, has_later_flat_fee, .. } = self.progress;
        if price.flat_when_zero && total == 0 && before.is_zero() && after.is_zero() && !has_later_flat_fee {
            let slice = ladder.charge_zero().ok_or_else(overflow)?;
            let records = members.iter().map(|index| self.measure.records(&self.used[*index].measured, window));
            let is_due = is_subscribed || records.fold(0, u64::saturating_add) > 0;
            if is_used {
                self.divide((price, ladder), &slice, pool, members, brought, window);
            } else if is_due && !slice.amount.is_zero() {
                let (source, rate) = self.priced((price, ladder), &slice, pool);
                let (item, quantity) = (self.home, Some(0));
                self.charges.push(ChargePart {
                    item,
                    source,
                    quantity,
                    rate: Some(rate),
                    amount: slice.amount.0,
                    pool,
                });
            }
        }
        self.per_record(price, pool, members, window).ok_or_else(overflow)?;
        self.bound(price, pool, first, members, brought, weights)
    }

    /// The lines of a minimum that the charges from `first` on fall short of, or of a maximum that they pass; `brought`
    /// is what the members used, `weights` what of it was not free.
    pub(crate) fn bound(
        &mut self,
        price: &Price,
        pool: Option<u32>,
        first: usize,
        members: &Members,
        brought: &[i128],
        weights: &[i128],
    ) -> Result<(), FoldError> {
        let (least, most) = self.limits(price, members);
        if least.is_zero() && most.is_none() {
            return Ok(());
        }
        let overflow = || FoldError::Overflow { what: format!("the amount under price {}", price.id) };
        let charge = self.charge_of(first).ok_or_else(overflow)?;
        self.true_up(price, pool, (least, charge), members, (brought, weights));
        let used = self.progress.shared_maximum.map_or(0, |maximum| maximum.used.0);
        if let Some((most, left)) = most.map(|most| (most, Money((most.0 - used).max(0))))
            && charge > left
        {
            self.hold_at(price, most, (left, charge), pool, first);
        }
        Ok(())
    }

    /// The lines of a minimum `least` that a `charge` falls short of.
    pub(super) fn true_up(
        &mut self,
        price: &Price,
        pool: Option<u32>,
        (least, charge): (Money, Money),
        members: &Members,
        (brought, weights): (&[i128], &[i128]),
    ) {
        let is_used = brought.iter().any(|amount| *amount != 0);
        let missing = Floor::new(least, charge).true_up().0;
        if missing > 0 && (is_used || self.is_subscribed(members)) {
            let weights = if weights.iter().any(|weight| *weight != 0) { weights } else { brought };
            let part = PricePart::Minimum { least };
            if is_used {
                let parts = prorata(missing, weights);
                self.add_part(price, part, None, members.iter().copied().zip(parts), pool);
            } else {
                self.add_part(price, part, None, std::iter::once((self.home, missing)), pool);
            }
        }
    }

    /// A minimum needs usage or a subscription.
    pub(super) fn owes_minimum(&self, members: &Members) -> bool {
        self.is_subscribed(members) || self.brought(members, None).iter().any(|amount| *amount != 0)
    }

    /// What the charges from `first` on come to. `None` on overflow.
    pub(crate) fn charge_of(&self, first: usize) -> Option<Money> {
        checked_sum(self.charges[first..].iter().map(|charge| Money(charge.amount)))
    }

    /// The lines of a maximum `most` that take the charges from `first` on from their charge to what is left of it.
    pub(crate) fn hold_at(
        &mut self,
        price: &Price,
        most: Money,
        (left, charge): (Money, Money),
        pool: Option<u32>,
        first: usize,
    ) {
        let mut by_item: BTreeMap<usize, i128> = BTreeMap::new();
        for charge in &self.charges[first..] {
            *by_item.entry(charge.item).or_default() += charge.amount;
        }
        let amounts: Vec<i128> = by_item.values().copied().collect();
        let parts = by_item.into_keys().zip(prorata(left.0 - charge.0, &amounts)).collect::<Vec<_>>();
        self.add_part(price, PricePart::Maximum { most }, None, parts.into_iter(), pool);
    }

    fn is_subscribed(&self, members: &Members) -> bool {
        members.iter().any(|index| self.used[*index].reason == ChargeReason::Subscribed)
    }

    /// A slice's source and rate; noted down with its pool.
    pub(crate) fn priced(
        &mut self,
        (price, ladder): (&Price, &Ladder),
        slice: &Slice,
        pool: Option<u32>,
    ) -> (Source, Rate) {
        let (tier, package, rate) = self.note_slice(ladder, slice, pool);
        (Source::Price { price: price.id.clone(), tier, package }, rate)
    }

    /// Adds a slice to its pool, and answers its tier, the size of its packages and its rate.
    #[inline(always)]
    fn note_slice(&mut self, ladder: &Ladder, slice: &Slice, pool: Option<u32>) -> (Tier, Option<Quantity>, Rate) {
        let tier = &ladder.tiers[slice.tier];
        let package = tier.block.or(ladder.package.map(|package| package.size));
        let (rate, tier) = (tier.rate, Tier { index: slice.tier as u32 + 1, begin: tier.begin, end: tier.end });
        if let Some(pool) = pool {
            let slice = PoolSlice { tier, quantity: slice.quantity, rate, amount: slice.amount };
            self.pools[pool as usize].slices.extend(std::iter::once(slice));
        }
        (tier, package, rate)
    }

    /// Divides a slice over the members.
    pub(crate) fn divide(
        &mut self,
        (price, ladder): (&Price, &Ladder),
        slice: &Slice,
        pool: Option<u32>,
        members: &Members,
        weights: &[i128],
        window: Option<&Window>,
    ) {
        let (tier, package, rate) = self.note_slice(ladder, slice, pool);
        let quantities = match price.attribution {
            Attribution::Prorata => prorata_parts(slice.quantity.0, weights),
            Attribution::Sequence => self.take(slice.quantity.0, members, window),
        };
        // Flat parts go like the slice's quantity; where there is none in it, by what the members brought.
        let by_slice = price.attribution == Attribution::Sequence && !slice.quantity.is_zero();
        let amounts = prorata_parts(slice.amount.0, if by_slice { &quantities } else { weights });
        let (quantities, amounts) = (&quantities[..], &amounts[..]);
        assert!(quantities.iter().sum::<i128>() == slice.quantity.0, "parts of a slice sum to its quantity");
        assert!(amounts.iter().sum::<i128>() == slice.amount.0, "parts of a slice sum to its amount");
        for ((&item, &quantity), &amount) in members.iter().zip(quantities).zip(amounts) {
            if quantity != 0 || amount != 0 {
                let (quantity, rate) = (Some(quantity), Some(rate));
                let source = || Source::Price { price: price.id.clone(), tier, package };
                let part = || ChargePart { item, source: source(), quantity, rate, amount, pool };
                self.charges.extend(std::iter::once_with(part));
            }
        }
    }

    /// What each record costs; `None` on overflow.
    pub(crate) fn per_record(
        &mut self,
        price: &Price,
        pool: Option<u32>,
        members: &Members,
        window: Option<&Window>,
    ) -> Option<()> {
        if price.per_record.is_zero() {
            return Some(());
        }
        let each = Rate(price.per_record.0 * power_of_ten(RATE_SCALE - SCALE));
        let mut parts = Vec::with_capacity(members.len());
        for index in members {
            let records = self.measure.records(&self.used[*index].measured, window);
            parts.push((*index, price.per_record.0.checked_mul(i128::from(records))?));
        }
        self.add_part(price, PricePart::PerRecord, Some(each), parts.into_iter(), pool);
        Some(())
    }

    pub(crate) fn add_part(
        &mut self,
        price: &Price,
        part: PricePart,
        rate: Option<Rate>,
        parts: impl Iterator<Item = (usize, i128)>,
        pool: Option<u32>,
    ) {
        for (item, amount) in parts.filter(|(_, amount)| *amount != 0) {
            let source = Source::PricePart { price: price.id.clone(), part };
            self.charges.push(ChargePart { item, source, quantity: None, rate, amount, pool });
        }
    }

    /// Whom the charge of a pool without usage belongs to: the first subscriber, else the payer.
    pub(super) fn home_of(&self, members: &Members) -> usize {
        let subscriber = members.iter().find(|index| self.used[**index].reason == ChargeReason::Subscribed);
        subscriber.copied().unwrap_or_else(|| self.used[members[0]].home)
    }

    /// Adds up the charges of one item, source and rate, and the slices of one tier and rate, from several periods.
    pub(super) fn merge(&mut self, first: usize, pool: Option<u32>, price: &PriceId) -> Result<(), FoldError> {
        let overflow = || FoldError::Overflow { what: format!("the amount under price {price}") };
        self.charges[first..]
            .sort_by(|one, other| (one.item, &one.source, one.rate).cmp(&(other.item, &other.source, other.rate)));
        let mut end = first;
        for at in first..self.charges.len() {
            let (merged, rest) = self.charges.split_at_mut(at);
            let (charge, last) = (&rest[0], merged[first..end].last_mut());
            match last.filter(|last| (last.item, &last.source, last.rate) == (charge.item, &charge.source, charge.rate))
            {
                Some(sum) => {
                    sum.amount = sum.amount.checked_add(charge.amount).ok_or_else(overflow)?;
                    let (own, other) = (sum.quantity, charge.quantity.unwrap_or_default());
                    sum.quantity = own.map(|own| own.checked_add(other).ok_or_else(overflow)).transpose()?;
                }
                None => {
                    self.charges.swap(end, at);
                    end += 1;
                }
            }
        }
        self.charges.truncate(end);
        let is_nothing = |charge: &mut ChargePart| charge.amount == 0 && charge.quantity.unwrap_or_default() == 0;
        self.charges.extract_if(first.., is_nothing).for_each(drop);

        let Some(pool) = pool else { return Ok(()) };
        let slices = std::mem::take(&mut self.pools[pool as usize].slices);
        let mut tiers: BTreeMap<(Tier, Rate), PoolSlice> = BTreeMap::new();
        for slice in slices {
            match tiers.get_mut(&(slice.tier, slice.rate)) {
                None => {
                    tiers.insert((slice.tier, slice.rate), slice);
                }
                Some(sum) => {
                    sum.quantity = sum.quantity.checked_add(slice.quantity).ok_or_else(overflow)?;
                    sum.amount = sum.amount.checked_add(slice.amount).ok_or_else(overflow)?;
                }
            }
        }
        self.pools[pool as usize].slices = tiers.into_values().collect();
        Ok(())
    }

    /// Rounds a whole charge to what can be paid, then what each series pays of it, then the lines of that: so a part
    /// that a maximum takes back never takes more than its series pays.
    pub(super) fn round_charge(&mut self, first: usize, price: &PriceId) -> Result<(), FoldError> {
        let overflow = || FoldError::Overflow { what: format!("the amount under price {price}") };
        let rule = self.catalogue.rounding;
        let tiers = self.charges[first..].iter().filter(|charge| matches!(charge.source, Source::Price { .. }));
        let of_tier = |charge: &ChargePart| {
            let numbers = (Quantity(charge.quantity?), charge.rate?, Money(charge.amount));
            decimals_of_tier(self.catalogue, &self.used[charge.item], numbers)
        };
        let decimals = tiers.filter_map(of_tier).min().filter(|_| self.context.rules.rounds_ties_exactly);
        let charges = &mut self.charges[first..];
        // Ties go by account id, then SKU: the members' order before the tiers'.
        charges.sort_by_key(|charge| charge.item);
        let of_item = |charges: &[ChargePart]| charges.iter().map(|charge| charge.amount).collect::<Vec<_>>();
        let is_one = |a: &ChargePart, b: &ChargePart| a.item == b.item;
        let sums = charges.chunk_by(is_one).map(|own| sum(&of_item(own))).collect::<Option<Vec<i128>>>();
        let sums = sums.ok_or_else(overflow)?;
        let total = Money(sum(&sums).ok_or_else(overflow)?)
            .round(decimals.unwrap_or(SCALE as i32).max(rule.decimals), Rounding::HalfUp);
        let total = total.and_then(|total| rule.round(total)).ok_or_else(overflow)?;
        for (own, part) in charges.chunk_by_mut(is_one).zip(in_steps(total.0, rule.step(), &sums)) {
            let parts = in_steps(part, rule.step(), &of_item(own));
            own.iter_mut().zip(parts).for_each(|(charge, part)| charge.amount = part);
        }
        Ok(())
    }

    /// The tier that other meters choose for a pool; `None` where its own quantity does.
    fn reached(&mut self, index: PriceIndex, members: &Members) -> Result<Option<usize>, FoldError> {
        let price = self.catalogue.price(index);
        if price.reached_by.is_empty() {
            return Ok(None);
        }
        let owner =
            |key: &&SplitKey| matches!(key, SplitKey::Customer | SplitKey::Payer | SplitKey::Group | SplitKey::Account);
        let owner = SplitBy(price.split_by.0.iter().filter(owner).cloned().collect());
        if self.reaching.as_ref().is_none_or(|(own, _)| *own != index) {
            let mut by_owner: BTreeMap<PoolKeys<'a>, Vec<Vec<&MeasuredSeries>>> = BTreeMap::new();
            for selector in self.selectors {
                let mut keys = PoolKeys::new();
                self.owner_keys(selector.account, selector.payer, selector.group, &owner, &mut keys);
                for (position, _) in
                    price.reached_by.iter().enumerate().filter(|(_, by)| by.meter == selector.measured.meter)
                {
                    let of_owner =
                        by_owner.entry(keys.clone()).or_insert_with(|| vec![Vec::new(); price.reached_by.len()]);
                    of_owner[position].push(&selector.measured);
                }
            }
            let tier = |series: Vec<Vec<&MeasuredSeries>>| {
                let reached = price
                    .reached_by
                    .iter()
                    .zip(series)
                    .map(|(by, series)| self.tier_of(by, price.ladder.bound, &series));
                reached.max().unwrap_or(0)
            };
            let tiers = by_owner.into_iter().map(|(keys, series)| (keys, tier(series))).collect();
            self.reaching = Some((index, tiers));
        }
        let used = &self.used[members[0]];
        let mut keys = PoolKeys::new();
        self.owner_keys(used.series.account.as_str(), used.payer, used.group, &owner, &mut keys);
        let tiers = self.reaching.as_ref().map(|(_, tiers)| tiers);
        Ok(Some(tiers.and_then(|tiers| tiers.get(&keys)).copied().unwrap_or(0)))
    }

    /// The tier that some series of one meter reach together.
    fn tier_of(&self, by: &ReachedBy, bound: TierBound, series: &[&MeasuredSeries]) -> usize {
        let alone: Vec<i128> = series.iter().map(|series| series.value).collect();
        let meter = self.catalogue.meter(by.meter);
        let step = I256::from(power_of_ten(SCALE - meter.scale));
        // A measure has at most 10^38 and a hierarchy 2^25 of them: far below 256 bits.
        let total = self.measure.together(series, &alone, None) * step;
        let length = I256::from(self.measure.length(meter.aggregation));
        let is_beyond = |end: &&Quantity| match bound {
            TierBound::Upper => total > I256::from(end.0) * length,
            TierBound::Lower => total >= I256::from(end.0) * length,
        };
        by.bounds.iter().take_while(is_beyond).count()
    }
}
