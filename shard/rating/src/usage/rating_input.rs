//! Before the first stage: counters sorted and joined to series, and what prices each, or why nothing does. What they
//! cost is up to `usage_stage.rs`.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Range;

use reckoner_core::base::id::{AccountId, GroupName};
use reckoner_core::base::text::{compare_texts, is_same_text};
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::pricing::catalogue::{Catalogue, MeterIndex, SkuIndex};
use reckoner_core::pricing::document::record::with_size;
use reckoner_core::pricing::document::{Aggregation, Bucket};
use reckoner_core::pricing::scope::Subject;
use reckoner_core::usage::series::SeriesKey;
use reckoner_terms::clauses::agreement::Agreements;
use reckoner_terms::contract::{Clause, Contract};

use super::attribute::netted;
use super::days::DaySet;
use super::measure::{ActivePeriod, Measure, MeasuredSeries};
use super::usage_stage::{ChargeReason, PricedSeries, TierSelector};
use crate::body::bill::{CounterValue, UnpricedReason, UnpricedUsage};
use crate::input::{Counter, FoldError, FoldInput};
use crate::plans::plan_terms::{PlanTerms, User};

pub(super) type UnpricedByPayer<'a> = BTreeMap<&'a AccountId, Vec<UnpricedUsage>>;

/// What a hierarchy's cycle counted.
pub(crate) struct RatingInput<'a> {
    /// Sorted by account, SKU id, then dimensions.
    pub used: Vec<PricedSeries<'a>>,
    /// See [`super::usage_stage::ChargeContext::unused_parts`].
    pub unused_parts: Vec<PricedSeries<'a>>,
    pub selectors: Vec<TierSelector<'a>>,
    pub unpriced: UnpricedByPayer<'a>,
}

/// The series of each counter whose meter has sizes, with its size as an attribute.
pub(crate) fn sized_series(catalogue: &Catalogue, counters: &[Counter<'_>]) -> Vec<SeriesKey> {
    let sized = |counter: &Counter<'_>| {
        let (size, _) = catalogue.meter(counter.meter).each_record.as_ref()?.size_of(counter.bucket)?;
        Some(with_size(counter.series, size))
    };
    counters.iter().filter_map(sized).collect()
}

/// The counters, those of meters with sizes under their `sized` series and with their time alone as the bucket.
/// They are added to `counters`, which is empty.
pub(crate) fn with_sizes<'a>(
    (catalogue, recorded): (&Catalogue, &[Counter<'a>]),
    sized: &'a [SeriesKey],
    mut counters: Vec<Counter<'a>>,
) -> Vec<Counter<'a>> {
    let mut sized = sized.iter().peekable();
    counters.extend_from_slice(recorded);
    for counter in &mut counters {
        let Some(series) = sized.peek().copied() else { break };
        let meter = catalogue.meter(counter.meter);
        if let Some((_, time)) = meter.each_record.as_ref().and_then(|own| own.size_of(counter.bucket)) {
            (counter.series, counter.bucket) =
                (series, Some(time).filter(|time| meter.bucket != Bucket::Month || *time > 0));
            sized.next();
        }
    }
    counters
}

/// Sorts the counters, joins those of a series and finds out what prices it. `used` is empty, and gets the series.
/// Monthly counters must have been divided at the `changes`.
pub(crate) fn gather<'a>(
    input: &FoldInput<'a>,
    (contract, plans, changes): (Option<&Contract>, &PlanTerms, DaySet),
    counters: &mut [Counter<'a>],
    mut used: Vec<PricedSeries<'a>>,
) -> Result<RatingInput<'a>, FoldError> {
    let period = input.period();
    let dated = contract.iter().flat_map(|own| &own.clauses).filter(|own| !own.days.is_empty());
    let dated: Vec<&Clause> = dated.filter(|own| own.is_active(input.cycle, &input.hierarchy.calendar)).collect();
    let FoldInput { hierarchy, cycle, catalogue, .. } = *input;
    let agreements = contract.map_or(Agreements::NONE, |own| &own.agreements);
    let has_one_each = counters.is_sorted_by(|one, next| one.series < next.series);
    if !has_one_each {
        // By value too, so that the order in which two counters of one bucket come cannot matter.
        counters.sort_by(|a, b| a.series.cmp(b.series).then_with(|| (a.bucket, a.value).cmp(&(b.bucket, b.value))));
    }

    let (mut selectors, mut unused_parts) = (Vec::new(), Vec::new());
    let mut unpriced = UnpricedByPayer::new();
    let mut known: Option<(&AccountId, &'a AccountId, Option<_>, Option<&[Period]>)> = None;
    let mut at = 0;
    while at < counters.len() {
        // Take the counters of one series. Series of one account share one lookup in the hierarchy.
        let first = counters[at];
        let is_same = |next: &&Counter<'_>| !has_one_each && next.series.cmp(first.series).is_eq();
        let end = at + 1 + counters[at + 1..].iter().take_while(is_same).count();
        let account = &first.series.account;
        let (payer, group, periods) = match known {
            Some((last, payer, group, periods)) if is_same_text(last.as_str(), account.as_str()) => {
                (payer, group, periods)
            }
            _ => {
                let entry = hierarchy.account(account).ok_or_else(|| FoldError::UnknownAccount(account.clone()))?;
                (hierarchy.payer_at(entry, cycle), hierarchy.group_at(entry, cycle), entry.periods())
            }
        };
        known = Some((account, payer, group, periods));

        // Measure the series over the whole cycle.
        let mut sum = (0i128, 0u64);
        for counter in &counters[at..end] {
            let value = sum.0.checked_add(counter.value);
            let what = || FoldError::Overflow { what: format!("the usage of account {account}") };
            sum = (value.ok_or_else(what)?, sum.1.saturating_add(counter.records));
        }
        let meter = catalogue.meter(first.meter);
        let is_negative = meter.is_signed && sum.0 < 0;
        if is_negative {
            counters[at..end].iter_mut().for_each(|counter| counter.value = -counter.value);
        }
        let (sum, records) = (if is_negative { -sum.0 } else { sum.0 }, sum.1);
        let active = if meter.aggregation == Aggregation::TimeWeighted { active(input, periods) } else { Vec::new() };
        let measured = MeasuredSeries::of(meter, (first.meter, &active), &period, &counters[at..end], (sum, at));
        let (measured, wrong) = match measured {
            Ok(measured) => (measured, None),
            Err((measured, reason)) => (measured, Some(reason)),
        };
        if meter.chooses_tiers && wrong.is_none() {
            selectors.push(TierSelector { account: account.as_str(), payer, group, measured: measured.clone() });
        }

        // Usage without an agreement, a SKU or a valid measure is reported as unpriced.
        let series = first.series;
        let user = User { account, group, payer, root: &hierarchy.root };
        let (splits, is_additive) = (meter.splits_by_day(input.rules), meter.aggregation.rules().is_additive);
        let mut settle = |sku: Option<SkuIndex>, measured: MeasuredSeries, records: u64, time: Period| {
            let at = if splits { time.from } else { plans.last_moment(user, &period) };
            let sku = sku.map(|sku| plans.sku_at(user, sku, at));
            let reason = match sku {
                _ if !agreements.allow(catalogue, first.meter) => Some(UnpricedReason::NoAgreement),
                None => Some(UnpricedReason::NoSku),
                Some(_) => wrong,
            };
            let is_charged =
                |sku| measured.is_used() || records > 0 && catalogue.price(catalogue.sku(sku).price).charges_zero();
            match (reason, sku) {
                (None, Some(sku)) if is_charged(sku) || measured.part.is_some() => {
                    let (list, reason) =
                        (if is_charged(sku) { &mut used } else { &mut unused_parts }, ChargeReason::Counted);
                    list.push(PricedSeries {
                        series,
                        sku,
                        payer,
                        group,
                        measured,
                        records,
                        reason,
                        home: 0,
                        time,
                        at,
                        is_negative,
                    });
                }
                (Some(reason), _) if measured.shown != 0 || wrong.is_some() => {
                    let counted = CounterValue { value: measured.shown, scale: meter.scale, records };
                    let line = UnpricedUsage { series: series.clone(), meter: meter.id.clone(), counted, reason };
                    unpriced.entry(payer).or_default().push(line);
                }
                // Nothing was used on balance.
                _ => {}
            }
        };

        // SKUs for certain hours split the series, and so does each day on which its terms change.
        let cuts = |sku: Option<SkuIndex>| {
            let has_changes = changes != 0 || !is_additive && !meter.price_days.is_empty();
            let Some(sku) = sku.filter(|_| splits && has_changes && wrong.is_none()) else { return Vec::new() };
            let (id, group) = (catalogue.sku(sku).id.as_str(), group.map_or("", GroupName::as_str));
            let (account, payer) = (account.as_str(), payer.as_str());
            let (dimensions, has_seller) = (&*series.dimensions, catalogue.has_seller(first.meter));
            let subject = Subject { sku: id, dimensions, account, group, payer, at: period.from, has_seller };
            let mut cuts = plans.cuts(user, (sku, &subject), &dated, &period);
            if !is_additive {
                cuts.extend(meter.price_days.iter().filter(|day| period.from < **day && **day < period.until));
                cuts.sort_unstable();
                cuts.dedup();
            }
            cuts
        };
        let parts = if meter.names_hours && wrong.is_none() {
            by_hours(input, &mut counters[at..end])
        } else {
            let sku = catalogue.sku_of(first.meter, &series.operation, &series.region, &series.attributes);
            if cuts(sku).is_empty() {
                settle(sku, measured, records, period);
                at = end;
                continue;
            }
            if is_additive {
                net_corrections(&mut counters[at..end]);
            }
            vec![(sku, 0..end - at)]
        };
        let measure = Measure { catalogue, cycle: period, counters };
        let measured_in = |part: &Range<usize>| {
            // Parts of a whole that was summed.
            let (own, sum) =
                (&counters[part.clone()], counters[part.clone()].iter().map(|counter| counter.value).sum());
            MeasuredSeries::of(meter, (first.meter, &active), &period, own, (sum, part.start))
                .unwrap_or_else(|(own, _)| own)
        };
        for (sku, whole) in parts {
            let (whole, cuts) = (at + whole.start..at + whole.end, cuts(sku));
            let running = (!is_additive && !cuts.is_empty()).then(|| measured_in(&whole));
            for (time, part) in by_days(counters, whole, meter.bucket, &cuts, &period) {
                let records =
                    counters[part.clone()].iter().fold(0, |sum: u64, counter| sum.saturating_add(counter.records));
                match &running {
                    Some(whole) => settle(sku, measure.part(whole, part, time), records, time),
                    None if part.is_empty() => {}
                    None => settle(sku, measured_in(&part), records, time),
                }
            }
        }
        at = end;
    }
    Ok(RatingInput { used, unused_parts, selectors, unpriced })
}

/// The parts of a cycle between its `cuts`, each with those of some counters, in order of time, that begin in it.
fn by_days(
    counters: &[Counter<'_>],
    some: Range<usize>,
    bucket: Bucket,
    cuts: &[Timestamp],
    cycle: &Period,
) -> Vec<(Period, Range<usize>)> {
    let before =
        |at: Timestamp| some.start + counters[some.clone()].partition_point(|own| bucket.start(cycle, own.bucket) < at);
    let bounds = Vec::from_iter([cycle.from].into_iter().chain(cuts.iter().copied()).chain([cycle.until]));
    bounds.windows(2).map(|pair| (Period { from: pair[0], until: pair[1] }, before(pair[0])..before(pair[1]))).collect()
}

/// Takes corrections off what they correct, so that no part of a series is below zero.
fn net_corrections(counters: &mut [Counter<'_>]) {
    let values = netted(&counters.iter().map(|counter| counter.value).collect::<Vec<_>>());
    counters.iter_mut().zip(values).for_each(|(counter, value)| counter.value = value);
}

/// When a level counts: while its account belongs to the hierarchy, and up to when the bill is made.
fn active(input: &FoldInput<'_>, periods: Option<&[Period]>) -> Vec<ActivePeriod> {
    let (cycle, calendar) = (input.period(), &input.hierarchy.calendar);
    let end = input.hierarchy.end_in(input.cycle).unwrap_or(cycle.until);
    let whole = Period { until: input.local_until().min(end), ..cycle };
    let inside = |own: &Period| {
        let (since, until) = (calendar.local(own.from), calendar.local(own.until));
        ActivePeriod { period: Period { from: since.max(whole.from), until: until.min(whole.until) }, since }
    };
    let always = || vec![ActivePeriod { period: whole, since: Timestamp(i64::MIN) }];
    let mut active = periods.map_or_else(always, |periods| periods.iter().map(inside).collect());
    active.retain(|own| own.period.from < own.period.until);
    active
}

/// Sorts the counters of a series by the SKUs that price their hours, and says which part is whose.
fn by_hours(input: &FoldInput<'_>, counters: &mut [Counter<'_>]) -> Vec<(Option<SkuIndex>, Range<usize>)> {
    let (Counter { series, meter, .. }, catalogue, cycle) = (counters[0], input.catalogue, input.period());
    let skus = catalogue.skus_by_hours(meter, &series.operation, &series.region, &series.attributes);
    let meter = catalogue.meter(meter);
    if meter.aggregation != Aggregation::Maximum {
        net_corrections(counters);
    }
    let sku_at = |counter: &Counter<'_>| {
        let at = input.hierarchy.calendar.instant(meter.bucket.start(&cycle, counter.bucket));
        skus.iter().copied().find(|sku| catalogue.sku(*sku).matches.hours.as_ref().is_none_or(|own| own.contains(at)))
    };
    // Stable: the hours of each stay in order.
    counters.sort_by_cached_key(sku_at);
    let mut parts: Vec<(Option<SkuIndex>, Range<usize>)> = Vec::new();
    for (position, counter) in counters.iter().enumerate() {
        let sku = sku_at(counter);
        match parts.last_mut().filter(|(own, _)| *own == sku) {
            Some((_, part)) => part.end = position + 1,
            None => parts.push((sku, position..position + 1)),
        }
    }
    parts
}

/// Where each series is: a payer and its billing groups, which stand on its account, are apart, and so is what comes
/// back.
fn indexes<'u>(used: &[PricedSeries<'u>]) -> BTreeMap<(SeriesKey, SkuIndex, Option<&'u GroupName>), usize> {
    let position = |(index, used): (usize, &PricedSeries<'u>)| ((used.series.clone(), used.sku, used.group), index);
    let is_here = |(_, used): &(usize, &PricedSeries<'u>)| used.reason != ChargeReason::Returned;
    used.iter().enumerate().filter(is_here).map(position).collect()
}

/// A series that nothing was counted in, but that something is due for.
pub(crate) struct IdleSeries<'a> {
    pub series: SeriesKey,
    pub sku: SkuIndex,
    pub meter: MeterIndex,
    pub payer: &'a AccountId,
    pub group: Option<&'a GroupName>,
    pub reason: ChargeReason,
    /// The local time that stands for it; `None`: the last of the cycle.
    pub at: Option<Timestamp>,
}

impl<'a> RatingInput<'a> {
    /// Series of the payers' own that take what is due for pools of zero, where there are none yet.
    pub fn homes(&self, input: &FoldInput<'a>) -> Vec<IdleSeries<'a>> {
        let FoldInput { hierarchy, cycle, catalogue, .. } = *input;
        let needs_home = |used: &&PricedSeries<'a>| used.can_be_zero(catalogue) && used.series.account != *used.payer;
        if !self.used.iter().any(|used| needs_home(&used)) {
            return Vec::new();
        }
        let mut homes: BTreeMap<(SeriesKey, SkuIndex), IdleSeries<'a>> = BTreeMap::new();
        for used in self.used.iter().filter(needs_home) {
            let series = SeriesKey { account: used.payer.clone(), dimensions: used.series.dimensions.clone() };
            let (sku, meter, payer) = (used.sku, used.measured.meter, used.payer);
            // What is the payer's is in the payer's group, not in that of whom it is due for.
            let group = hierarchy.account(payer).and_then(|entry| hierarchy.group_at(entry, cycle));
            homes.entry((series.clone(), sku)).or_insert(IdleSeries {
                series,
                sku,
                meter,
                payer,
                group,
                reason: ChargeReason::Home,
                at: Some(used.at),
            });
        }
        self.used.iter().for_each(|used| drop(homes.remove(&(used.series.clone(), used.sku))));
        homes.into_values().collect()
    }

    /// The same with those series added, sorted, each series of zero pointing to its payer's.
    pub fn with_idle<'b>(self, idle_series: &'b [IdleSeries<'a>], input: &FoldInput<'a>) -> RatingInput<'b>
    where
        'a: 'b,
    {
        let FoldInput { hierarchy, cycle, catalogue, .. } = *input;
        let RatingInput { used, unused_parts, selectors, unpriced } = self;
        let mut used: Vec<PricedSeries<'b>> = used;
        let subscribes = idle_series.iter().any(|extra| extra.reason == ChargeReason::Subscribed);
        let mut known = if subscribes { indexes(&used) } else { BTreeMap::new() };
        let time = input.period();
        for IdleSeries { series, sku, meter, payer, group, reason, at } in idle_series {
            let (sku, group, reason) = (*sku, *group, *reason);
            if subscribes && !matches!(reason, ChargeReason::Returned | ChargeReason::Fee) {
                let index = *known.entry((series.clone(), sku, group)).or_insert(used.len());
                if index < used.len() && used[index].payer == *payer {
                    used[index].reason = reason;
                    continue;
                }
            }
            let measured = MeasuredSeries::nothing(*meter);
            let at = at.unwrap_or(Timestamp(time.until.0 - 1));
            used.push(PricedSeries {
                series,
                sku,
                payer,
                group,
                measured,
                records: 0,
                reason,
                home: 0,
                time,
                at,
                is_negative: false,
            });
        }

        // Stable, and the counted series are in the order of their dimensions already.
        let has_accounts = hierarchy.accounts().len() > 1 || !idle_series.is_empty();
        used.sort_by(|a, b| {
            let by_account = match has_accounts {
                true => compare_texts(a.series.account.as_str(), b.series.account.as_str()),
                false => Ordering::Equal,
            };
            match by_account.then_with(|| catalogue.sku_rank(a.sku).cmp(&catalogue.sku_rank(b.sku))) {
                Ordering::Equal if !idle_series.is_empty() => {
                    a.series.dimensions.cmp(&b.series.dimensions).then_with(|| a.group.cmp(&b.group))
                }
                order => order,
            }
        });
        if used.iter().any(|used| used.can_be_zero(catalogue)) {
            let indexes = indexes(&used);
            for (index, own) in used.iter_mut().enumerate() {
                let series = SeriesKey { account: own.payer.clone(), dimensions: own.series.dimensions.clone() };
                let group = hierarchy.account(own.payer).and_then(|entry| hierarchy.group_at(entry, cycle));
                own.home = indexes.get(&(series, own.sku, group)).copied().unwrap_or(index);
            }
        }
        RatingInput { used, unused_parts, selectors, unpriced }
    }
}
