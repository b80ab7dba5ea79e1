//! Finds the pools whose price holds for only some days of the cycle, because a plan starts, ends or changes, and
//! those whose tiers restart because it renews.

use std::collections::BTreeSet;

use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::pricing::catalogue::PriceIndex;
use reckoner_core::pricing::document::pool::PoolPeriod;

use super::usage_stage::{Ladders, Members, PoolKeys, UsageStage};
use crate::plans::plan_months::PlanMonths;

/// The days on which one price holds for some series.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PriceTerm {
    pub time: Period,
    pub price: PriceIndex,
    /// The position of the price's pool, if it has one.
    pub pool: Option<usize>,
    is_of_plan: bool,
}

/// A pool that shares its cycle with other prices.
pub(super) struct SplitPool<'a> {
    /// Among all pools.
    pub position: usize,
    /// Its own terms and those that it shares limits with, in order of time and without overlap.
    pub terms: Vec<PriceTerm>,
    /// Its members, and the same accounts' usage of the same SKUs on the other days.
    pub series: Vec<usize>,
    /// The end of the last subscription that covers it.
    pub end: Timestamp,
    /// `None` if its tiers follow the cycle.
    pub months: Option<&'a PlanMonths>,
}

/// The members of a split pool in one unbroken stretch of its days.
pub(super) struct PoolPart<'p> {
    pub pool: &'p SplitPool<'p>,
    pub time: Period,
    /// The plan's month that it lies in, if its tiers follow that.
    pub month: Option<Period>,
    pub members: Members,
}

#[derive(Clone, Default)]
struct Timelines {
    /// A member has the price throughout the cycle.
    is_whole: bool,
    terms: BTreeSet<PriceTerm>,
    series: Vec<usize>,
    end: Option<Timestamp>,
}

impl<'a> UsageStage<'a> {
    /// In the order of `pools`.
    pub(super) fn split_pools(&self, pools: &Ladders<'a>) -> Vec<SplitPool<'a>> {
        if !self.context.plans.changes_prices || !self.context.rules.shares_progress {
            return Vec::new();
        }
        let timelines = self.timelines(pools);
        let own_terms = |(position, timelines): (usize, &Timelines)| {
            let terms = timelines.terms.iter().filter(|term| term.pool == Some(position) && !timelines.is_whole);
            joined(terms.copied().collect())
        };
        let own_terms: Vec<Vec<PriceTerm>> = timelines.iter().enumerate().map(own_terms).collect();

        let mut split = Vec::new();
        for (position, Timelines { terms, mut series, end, .. }) in timelines.into_iter().enumerate() {
            let (own, (_, _, members)) = (&own_terms[position], &pools[position]);
            let Some(end) = end.filter(|_| !own.is_empty()) else { continue };
            let is_apart = |term: &PriceTerm| own.iter().all(|known| !known.time.overlaps(&term.time));

            // A pool that is also in use on this one's days keeps its limits. A list price has none without usage.
            let shares_limits = |term: &PriceTerm| match term.pool {
                Some(other) => !own_terms[other].is_empty() && own_terms[other].iter().all(is_apart),
                None => {
                    term.is_of_plan && is_apart(term) && self.catalogue.price(term.price).period == PoolPeriod::Cycle
                }
            };
            let terms = joined(terms.into_iter().filter(shares_limits).chain(own.iter().copied()).collect());
            series.retain(|index| own.iter().all(|term| !term.time.contains(self.used[*index].at)));
            series.extend(members);
            split.push(SplitPool { position, terms, series, end, months: self.months_of(members[0]) });
        }
        split
    }

    fn months_of(&self, series: usize) -> Option<&'a PlanMonths> {
        let used = &self.used[series];
        self.context.plans.months(used.user(self.context.root), used.sku).filter(|_| !used.is_negative)
    }

    /// Tells each pool about the series that have its price on any day.
    fn timelines(&self, pools: &Ladders<'a>) -> Vec<Timelines> {
        let (plans, cycle, mut keys) = (self.context.plans, self.measure.cycle, PoolKeys::new());
        let mut timelines = vec![Timelines::default(); pools.len()];
        for (position, ((price, _), _, members)) in pools.iter().enumerate() {
            timelines[position].is_whole |= self.catalogue.price(*price).period != PoolPeriod::Cycle;
            for (index, used) in members.iter().map(|index| (*index, &self.used[*index])) {
                let (user, listed) = (used.user(self.context.root), self.catalogue.listed(used.sku));
                let forms = plans.forms(user, listed, &cycle);
                let is_steady = forms.len() == 1 && self.months_of(index).is_none();
                if is_steady || !forms.iter().any(|(time, form)| *form == used.sku && time.contains(used.at)) {
                    timelines[position].is_whole = true;
                    continue;
                }

                let terms = Vec::from_iter(forms.into_iter().map(|(time, form)| {
                    let price = self.catalogue.sku(form).price;
                    keys.clear();
                    self.keys(used, &self.catalogue.price(price).split_by, &mut keys);
                    let wanted = ((price, used.is_negative), &keys);
                    let pool = pools.binary_search_by(|(id, keys, _)| (*id, keys).cmp(&wanted)).ok();
                    PriceTerm { time, price, pool, is_of_plan: form != listed }
                }));
                let end = Timestamp(plans.last_moment(user, &cycle).0 + 1);
                for pool in BTreeSet::from_iter(terms.iter().filter_map(|term| term.pool)) {
                    let timelines = &mut timelines[pool];
                    timelines.terms.extend(&terms);
                    timelines.end = timelines.end.max(Some(end));
                    // A trial's free usage fills no tier.
                    timelines.series.extend((!plans.free_prices.contains(price)).then_some(index));
                }
            }
        }
        timelines
    }

    /// The parts with members, in order of time.
    pub(super) fn pool_parts<'p>(&self, split: &'p [SplitPool<'a>], pools: &Ladders<'a>) -> Vec<PoolPart<'p>> {
        let mut parts = Vec::new();
        for pool in split {
            for PriceTerm { time, .. } in pool.terms.iter().filter(|term| term.pool == Some(pool.position)) {
                let renewals = pool.months.into_iter().flat_map(PlanMonths::renewals);
                let renewals = renewals.filter(|day| time.from < *day && *day < time.until);
                let bounds = Vec::from_iter([time.from].into_iter().chain(renewals).chain([time.until]));
                for time in bounds.windows(2).map(|pair| Period { from: pair[0], until: pair[1] }) {
                    let members = pools[pool.position].2.iter().filter(|index| time.contains(self.used[**index].at));
                    let month = pool.months.and_then(|months| months.at(time.from));
                    parts.push(PoolPart { pool, time, month, members: members.copied().collect() });
                }
            }
        }
        parts.retain(|part| !part.members.is_empty());
        parts.sort_by_key(|part| part.time.from);
        parts
    }
}

/// Sorts terms by time, joins those of one price that meet, and gives a day that two prices have to the earlier one.
fn joined(mut terms: Vec<PriceTerm>) -> Vec<PriceTerm> {
    terms.sort_unstable();
    terms.dedup_by(|next, last| {
        if (next.price, next.pool) == (last.price, last.pool) && next.time.from <= last.time.until {
            last.time.until = last.time.until.max(next.time.until);
        }
        next.time.from = next.time.from.max(last.time.until);
        next.time.until <= next.time.from
    });
    terms
}
