//! Allocates the usage charges of a cycle's bills to days. Every amount comes from a line of a bill, so the days add up
//! to the bills exactly.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::{MeterId, SkuId};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{DAY, HOUR, Period, Timestamp};
use reckoner_core::pricing::document::pool::PoolPeriod;
use reckoner_core::usage::series::SeriesKey;

use crate::body::bill::{BillBody, Item, Line, LineKind, PricePart, Source};
use crate::fold::ExpandedTerms;
use crate::fold_memory::FoldMemory;
use crate::input::{Counter, FoldError, FoldInput};
use crate::reservations::report::covered_by_day;
use crate::usage::attribute::{netted, prorata};
use crate::usage::buckets::hours_at_rate;
use crate::usage::days::{EVERY_DAY, divide_by_days, without_corrections};
use crate::usage::measure::Measure;
use crate::usage::rating_input::{gather, sized_series, with_sizes};
use crate::usage::usage_stage::PricedSeries;

/// One series under one SKU on one day.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CostKey {
    pub series: SeriesKey,
    pub meter: MeterId,
    /// `None` for usage without a price.
    pub sku: Option<SkuId>,
    /// Local midnight. `None` if the charge belongs to the cycle as a whole, or an old cycle's meter has no days.
    pub day: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    /// At the meter's scale. Zero for a meter whose values do not add up.
    pub quantity: i128,
    /// The share of the usage lines.
    pub subtotal: Money,
    /// The share of the covered lines, discounts and surcharges on those lines.
    pub discount: Money,
}

pub type DailyCosts = BTreeMap<CostKey, Cost>;

/// The costs of a whole cycle, whether its charges are billed yet or not. A cycle that gets no further bill passes its
/// `final_bills`, whose amounts then take precedence.
pub fn daily_costs(input: &FoldInput<'_>, final_bills: Option<&[BillBody]>) -> Result<DailyCosts, FoldError> {
    // A further bill merges the periods before and after a plan change, so the days come from the undivided bills.
    let terms = ExpandedTerms::of(input);
    let (bills, details) = terms.fold(input, &mut FoldMemory::default())?;

    // Bills do not record which counters an item has. The first step of rating knows.
    let corrected = without_corrections(input);
    let sized = sized_series(input.catalogue, &corrected);
    let mut recorded = with_sizes((input.catalogue, &corrected), &sized, Vec::new());
    divide_by_days(input, (&terms.plans, EVERY_DAY), &mut recorded);
    let mut counters = recorded.clone();
    let contract = terms.expanded.as_ref().or(input.contract.filter(|contract| contract.is_in_force(input.cycle)));
    let gathered = gather(input, (contract, &terms.plans, EVERY_DAY), &mut counters, Vec::new())?;
    let priced = gathered.with_idle(&[], input).used;

    let covered = covered_by_day(&details.reserved);
    let mut allocation = Allocation { input, counters: &counters, covered, costs: DailyCosts::new() };
    allocation.add_quantities(&recorded, &priced);
    allocation.add_bills(&bills, &priced);
    if let Some(issued) = final_bills {
        allocation.reconcile(&bills, issued);
    }
    allocation.costs.retain(|_, cost| *cost != Cost::default());
    Ok(allocation.costs)
}

struct Allocation<'a> {
    input: &'a FoldInput<'a>,
    /// In the order that the priced series refer to.
    counters: &'a [Counter<'a>],
    covered: BTreeMap<(&'a SeriesKey, &'a SkuId), [i128; 31]>,
    costs: DailyCosts,
}

impl<'a> Allocation<'a> {
    fn day_of(&self, counter: &Counter<'_>) -> Option<Timestamp> {
        let meter = self.input.catalogue.meter(counter.meter);
        let start = meter.bucket.start(&self.input.period(), counter.bucket);
        meter.splits_by_day(self.input.rules).then(|| Timestamp(start.0.div_euclid(DAY) * DAY))
    }

    fn add_quantities(&mut self, recorded: &[Counter<'_>], priced: &[PricedSeries<'_>]) {
        let (catalogue, mut skus) = (self.input.catalogue, BTreeMap::new());
        for part in priced {
            for counter in &self.counters[part.measured.counters.clone()] {
                skus.insert((counter.series, counter.bucket), &catalogue.sku(part.sku).id);
            }
        }
        for counter in recorded {
            let meter = catalogue.meter(counter.meter);
            if meter.aggregation.rules().is_additive {
                let (series, day) = (counter.series.clone(), self.day_of(counter));
                let sku = skus.get(&(counter.series, counter.bucket)).copied().cloned();
                self.costs.entry(CostKey { series, meter: meter.id.clone(), sku, day }).or_default().quantity +=
                    counter.value;
            }
        }
    }

    fn add_bills(&mut self, bills: &[BillBody], priced: &[PricedSeries<'_>]) {
        // A series has one part for each period with its own terms. Its items come in the same order.
        let mut parts: BTreeMap<(&SeriesKey, &SkuId), Vec<&PricedSeries<'_>>> = BTreeMap::new();
        for part in priced {
            parts.entry((part.series, &self.input.catalogue.sku(part.sku).id)).or_default().push(part);
        }
        for bill in bills {
            for (item, lines) in bill.items.iter().zip(lines_by_item(bill)) {
                let counted = (item.counted.value, item.counted.records);
                let part = parts.get_mut(&(&item.series, &item.sku)).and_then(|parts| {
                    let position = parts.iter().position(|part| (part.measured.shown, part.records) == counted)?;
                    Some(parts.remove(position))
                });
                if lines.iter().any(|line| line.kind() == LineKind::Usage) {
                    self.add_item(item, &lines, part);
                }
            }
        }
    }

    /// Divides the usage lines by the counters' totals, and then the discounts by the resulting charges.
    fn add_item(&mut self, item: &Item, lines: &[&Line], part: Option<&PricedSeries<'_>>) {
        let part = part.filter(|part| self.input.catalogue.meter(part.measured.meter).splits_by_day(self.input.rules));
        let counters = &part.map_or(Vec::new(), |part| self.usage_of(part));
        let usage = Vec::from_iter(counters.iter().map(|counter| counter.value));

        // The last position stands for the cycle as a whole.
        let mut subtotals = vec![0; counters.len() + 1];
        for line in lines.iter().filter(|line| line.kind() == LineKind::Usage) {
            let has_weight = |weights: &Vec<i128>| line.amount.is_zero() || weights.iter().any(|weight| *weight != 0);
            let records = || Some(counters.iter().map(|counter| counter.records.into()).collect()).filter(has_weight);
            let weights = part.and_then(|part| self.weights(line, part, counters));
            match weights.and_then(|weights| Some(weights).filter(has_weight).or_else(records)) {
                Some(weights) => {
                    let shares = prorata(line.amount.0, &weights);
                    subtotals.iter_mut().zip(shares).for_each(|(subtotal, share)| *subtotal += share);
                }
                None => subtotals[counters.len()] += line.amount.0,
            }
        }
        let days = counters.iter().map(|counter| self.day_of(counter)).chain([None]);
        let is_unused = i128::from(usage.iter().all(|value| *value == 0));
        let mut by_day = BTreeMap::<Option<Timestamp>, (i128, i128)>::new();
        for ((day, subtotal), usage) in days.zip(subtotals).zip(usage.into_iter().chain([is_unused])) {
            let sums = by_day.entry(day).or_default();
            *sums = (sums.0 + subtotal, sums.1 + usage);
        }

        // A covered line belongs to the days of its hours. Every other discount follows what the earlier ones left.
        let start = self.input.period().from;
        let covered = self.covered.get(&(&item.series, &item.sku));
        let covered_on = |day: &Option<Timestamp>| Some(covered?[((*day)?.0 - start.0) as usize / DAY as usize]);
        let mut left = Vec::from_iter(by_day.values().map(|(subtotal, _)| *subtotal));
        let discounts = Vec::from_iter(lines.iter().filter(|line| is_discount(line)));
        for run in
            discounts.chunk_by(|one, next| (one.kind() == LineKind::Covered) == (next.kind() == LineKind::Covered))
        {
            let mut weights = match run[0].kind() {
                LineKind::Covered => Vec::from_iter(by_day.keys().map(|day| covered_on(day).unwrap_or_default())),
                _ => Vec::from_iter(left.iter().map(|amount| amount.abs())),
            };
            if weights.iter().all(|weight| *weight == 0) {
                weights = by_day.values().map(|(_, usage)| *usage).collect();
            }
            let shares = prorata(run.iter().map(|line| line.amount.0).sum(), &weights);
            left.iter_mut().zip(shares).for_each(|(amount, share)| *amount += share);
        }
        for ((day, (subtotal, _)), left) in by_day.into_iter().zip(left) {
            self.add(item, day, subtotal, left - subtotal);
        }
    }

    /// The counters of a part, none below zero. If its quantities do not add up, each day has what it adds to them.
    fn usage_of(&self, part: &PricedSeries<'_>) -> Vec<Counter<'a>> {
        let (catalogue, cycle) = (self.input.catalogue, self.input.period());
        let (meter, counters) = (catalogue.meter(part.measured.meter), &self.counters[part.measured.counters.clone()]);
        let is_whole_cycle = catalogue.price(catalogue.sku(part.sku).price).period == PoolPeriod::Cycle;
        if meter.aggregation.rules().is_additive || !is_whole_cycle {
            let usage = netted(&Vec::from_iter(counters.iter().map(|counter| counter.value)));
            return counters.iter().zip(usage).map(|(counter, value)| Counter { value, ..*counter }).collect();
        }

        let measure = Measure { catalogue, cycle, counters: self.counters };
        let Some(series) = measure.whole(&part.measured).first() else { return Vec::new() };
        let days = (part.time.from.0..part.time.until.0).step_by(DAY as usize).map(|from| {
            let day = Period { from: Timestamp(from), until: Timestamp(from + DAY) };
            let is_of_day = |counter: &&Counter<'_>| day.contains(meter.bucket.start(&cycle, counter.bucket));
            let records = counters.iter().filter(is_of_day).map(|counter| counter.records).sum();
            let bucket = Some(meter.bucket.number(&cycle, day.from));
            Counter { bucket, value: measure.growth(&part.measured, &day), records, ..*series }
        });
        days.collect()
    }

    /// The weight of each counter in a usage line. `None` if the line belongs to no day.
    fn weights(&self, line: &Line, part: &PricedSeries<'_>, counters: &[Counter<'_>]) -> Option<Vec<i128>> {
        let usage = &Vec::from_iter(counters.iter().map(|counter| counter.value));
        match &line.source {
            Source::Price { .. } => (),
            Source::PricePart { part: PricePart::PerRecord, .. } => {
                return Some(counters.iter().map(|counter| counter.records.into()).collect());
            }
            Source::PricePart {
                part: PricePart::Minimum { .. } | PricePart::YearToDate | PricePart::AsPaid, ..
            } => {
                return None;
            }
            _ => return Some(usage.to_vec()),
        }

        // If the price changes within the cycle, a line belongs to the days on which its rate applied.
        let (catalogue, period) = (self.input.catalogue, self.input.period());
        let has_rate = hours_at_rate(catalogue, part, line, &period);
        let weight = |(counter, quantity): (&Counter<'_>, &i128)| {
            let hour = (catalogue.meter(counter.meter).bucket.start(&period, counter.bucket).0 - period.from.0) / HOUR;
            if has_rate(hour as u32) { *quantity } else { 0 }
        };
        let weights = Vec::from_iter(counters.iter().zip(usage).map(weight));
        Some(if weights.iter().any(|weight| *weight != 0) { weights } else { usage.to_vec() })
    }

    /// Adds the difference between the issued bills and the `rated` ones, which belongs to no day. There is one if a
    /// lasting discount has changed its balance since the close.
    fn reconcile(&mut self, rated: &[BillBody], issued: &[BillBody]) {
        let issued = issued.iter().filter(|bill| bill.refund.is_none());
        let bills = issued.map(|bill| (bill, 1)).chain(rated.iter().map(|bill| (bill, -1)));
        let lines = bills.flat_map(|(bill, sign)| {
            bill.rated_lines().iter().filter_map(move |line| Some((bill.item(line)?, line, sign * line.amount.0)))
        });
        let usage_lines = lines.clone().filter(|(_, line, _)| line.kind() == LineKind::Usage);
        let metered = BTreeSet::from_iter(usage_lines.map(|(item, ..)| (&item.series, &item.sku)));
        for (item, line, amount) in lines.filter(|(item, ..)| metered.contains(&(&item.series, &item.sku))) {
            match line.kind() {
                LineKind::Usage => self.add(item, None, amount, 0),
                _ if is_discount(line) => self.add(item, None, 0, amount),
                _ => {}
            }
        }
    }

    /// Bills were summed without overflow, so their parts can be.
    fn add(&mut self, item: &Item, day: Option<Timestamp>, subtotal: i128, discount: i128) {
        let Some(meter) = item.meter.clone() else { return };
        let key = CostKey { series: item.series.clone(), meter, sku: Some(item.sku.clone()), day };
        let cost = self.costs.entry(key).or_default();
        cost.subtotal.0 += subtotal;
        cost.discount.0 += discount;
    }
}

fn is_discount(line: &Line) -> bool {
    matches!(line.kind(), LineKind::Covered | LineKind::Discount | LineKind::Surcharge)
}

fn lines_by_item(bill: &BillBody) -> Vec<Vec<&Line>> {
    let mut lines = vec![Vec::new(); bill.items.len()];
    for (item, line) in bill.lines.iter().filter_map(|line| Some((line.item?, line))) {
        lines[item as usize].push(line);
    }
    lines
}
