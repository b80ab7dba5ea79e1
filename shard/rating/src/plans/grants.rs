//! The grants of a subscription's allowances. A grant is the free units of one period, which all of the period's plans
//! share. Its size follows from the timeline, so balances only count the used units.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::{ClauseId, PriceId};
use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::catalogue::{Allowance, SkuIndex};
use reckoner_core::pricing::document::fee::FeePeriod;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::document::Settle;
use reckoner_terms::subscriptions::timeline::Phase;

use super::lineage::Lineages;
use crate::portion::{Portion, final_size, running_size};

/// Units that can be used in a cycle.
#[derive(Clone, Debug)]
pub struct Grant {
    /// The name on bills and the size, after the last change in its period.
    pub name: PriceId,
    pub units: Quantity,
    /// The same before each change, in order of time.
    pub parts: Vec<GrantPart>,
    pub subscription: ClauseId,
    /// From the beginning of its period until it lapses.
    pub life: Period,
    /// Counts the used units, if it outlives a cycle.
    pub balance: Option<BalanceKey>,
    /// The balances under the names of other plans, to which earlier cycles may have posted.
    pub other_balances: Vec<BalanceKey>,
    /// When in the cycle it can be used, and for which SKUs.
    pub usable: Vec<(Period, BTreeSet<SkuIndex>)>,
    pub is_shared: bool,
}

/// A grant as it is for usage that ends by `until`.
#[derive(Clone, Debug)]
pub struct GrantPart {
    pub until: Timestamp,
    pub name: PriceId,
    /// Including the units that earlier usage took.
    pub units: Quantity,
}

impl Grant {
    /// When in the cycle it can be used for a SKU.
    pub fn times_of(&self, sku: SkuIndex) -> impl Iterator<Item = Period> {
        self.usable.iter().filter(move |(_, skus)| skus.contains(&sku)).map(|(time, _)| *time)
    }

    /// The times at which bills show it under a `name`.
    pub fn times_under(&self, name: &PriceId, sku: SkuIndex) -> impl Iterator<Item = Period> {
        let starts = [Span::ALWAYS.from].into_iter().chain(self.parts.iter().map(|part| part.until));
        let ends = self.parts.iter().map(|part| (Some(part.until), &part.name)).chain([(None, &self.name)]);
        let spans = starts.zip(ends).filter(move |(_, (_, known))| *known == name);
        spans.flat_map(move |(from, (to, _))| {
            self.times_of(sku).filter_map(move |time| Span { from, to }.part_of(&time))
        })
    }

    /// The units that earlier cycles have left. A later version of its plan may have let it last longer since.
    pub fn left(&self, balances: &BTreeMap<BalanceKey, Money>) -> Quantity {
        Quantity(self.units.0.saturating_sub(self.used_before(balances)).max(0))
    }

    /// The name and the units for usage that ends by a time.
    pub fn until(&self, end: Timestamp) -> (&PriceId, Quantity) {
        let part = self.parts.iter().find(|part| end <= part.until);
        part.map_or((&self.name, self.units), |part| (&part.name, part.units))
    }

    pub(crate) fn used_before(&self, balances: &BTreeMap<BalanceKey, Money>) -> i128 {
        let lapsing =
            |key: &BalanceKey, until| BalanceKey { period: Some(Period { until, ..self.life }), ..key.clone() };
        let keys = self.balance.iter().chain(&self.other_balances);
        let postings = keys.flat_map(|key| balances.range(lapsing(key, self.life.from)..=lapsing(key, Timestamp::END)));
        postings.fold(0, |sum: i128, (_, used)| sum.saturating_add(used.0))
    }
}

/// The contribution of one phase to a grant.
struct Contribution<'c> {
    allowance: &'c Allowance,
    portion: Portion,
    lapses: Timestamp,
    /// The subscription has no later phase.
    is_last: bool,
}

/// The grants of a subscription that can be used in a cycle. `lowers_fees` tells whether the changes from a time on
/// lower the fees of a period.
pub(super) fn grants<'c>(
    subscription: &ClauseId,
    (phases, lineages): (&[Phase<'c>], &Lineages<'c>),
    cycle: &Period,
    lowers_fees: &dyn Fn(Timestamp, &Period) -> bool,
) -> Vec<Grant> {
    let mut by_period: BTreeMap<(&PriceId, Timestamp), Vec<Contribution<'_>>> = BTreeMap::new();
    let mut first_days: BTreeMap<&PriceId, Timestamp> = BTreeMap::new();
    let carry_overs = phases.iter().flat_map(|phase| &phase.plan.allowances).map(|allowance| allowance.carry_over);
    let reach = carry_overs.max().unwrap_or(0);
    for (position, phase) in phases.iter().enumerate() {
        // Under `full` nothing of the period comes back, so all its units stay.
        let next = phases.get(position + 1);
        let is_paid_up = next.is_some_and(|next| next.settle == Settle::Full && Some(next.span.from) == phase.span.to);
        let span = if is_paid_up { Span { to: None, ..phase.span } } else { phase.span };

        for allowance in &phase.plan.allowances {
            let lineage = lineages.of(allowance);
            let first_day = *first_days.entry(lineage).or_insert(phase.span.from);
            let seats = if allowance.per_seat { phase.seats } else { Quantity::ONE };
            let size = multiply_divide(allowance.units.0, seats.0, Quantity::ONE.0, Rounding::HalfUp);
            for period in periods(phase, allowance.period, reach, first_day, cycle) {
                let Some(time) = span.part_of(&period) else { continue };
                let (size, is_prorated) = (size.unwrap_or(i128::MAX), allowance.is_prorated);
                let lapses = phase.anchor.boundary(allowance.period, period.until, allowance.carry_over as i32);
                by_period.entry((lineage, period.from)).or_default().push(Contribution {
                    allowance,
                    portion: Portion { size, time, period, is_prorated },
                    lapses: lapses.min(Timestamp::END),
                    is_last: next.is_none(),
                });
            }
        }
    }

    let grant = |((lineage, from), contributions): ((&PriceId, Timestamp), Vec<Contribution<'_>>)| {
        let (first, last) = contributions.first().zip(contributions.last())?;
        let life =
            Period { from: from.max(Timestamp::FIRST), until: contributions.iter().map(|one| one.lapses).max()? };
        let reach = Period { from: first.portion.time.from.max(cycle.from), until: life.until.min(cycle.until) };
        let usable = Some(usable(phases, &reach, |allowance| lineages.of(allowance) == lineage));
        let usable = usable.filter(|usable| !usable.is_empty())?;
        let (parts, units) = sizes(&contributions, lowers_fees);

        let outlives = life.from < cycle.from || cycle.until < life.until;
        let mut balances = lineages.names(lineage).filter(|_| outlives).map(|name| {
            let name = format!("{subscription}:{}", name.as_str().replacen('/', ":", 1));
            BalanceKey { period: Some(life), ..BalanceKey::new(BalanceKind::Allowance, &name) }
        });
        (!units.is_zero() || parts.iter().any(|part| !part.units.is_zero())).then(|| Grant {
            name: last.allowance.name.clone(),
            units,
            parts,
            subscription: subscription.clone(),
            life,
            balance: balances.next(),
            other_balances: balances.collect(),
            usable,
            is_shared: last.allowance.shared,
        })
    };
    by_period.into_iter().filter_map(grant).collect()
}

/// The parts of a grant and its final size. Usage keeps the units that it had when it happened. The exception is a
/// change that lowers the fees, or one paid day would buy a month's units.
fn sizes(
    contributions: &[Contribution<'_>],
    lowers_fees: &dyn Fn(Timestamp, &Period) -> bool,
) -> (Vec<GrantPart>, Quantity) {
    let portions = Vec::from_iter(contributions.iter().map(|contribution| contribution.portion));
    let final_units = Quantity(final_size(portions.iter().copied()));
    let mut parts = Vec::new();
    let mut following = (&contributions[contributions.len() - 1].allowance.name, final_units);
    for (position, Contribution { allowance, portion, is_last, .. }) in contributions.iter().enumerate().rev() {
        let mut units = Quantity(running_size(&portions[..=position], portion.period.until));
        let after_change = final_units.max(following.1);
        if units > after_change && lowers_fees(portion.time.until, &portion.period) {
            units = after_change;
        }
        if (&allowance.name, units) != following {
            // A monthly meter cannot split its usage at a change, but no usage follows an end.
            let until = if *is_last { Timestamp::END } else { portion.time.until };
            parts.push(GrantPart { until, name: allowance.name.clone(), units });
            following = (&allowance.name, units);
        }
    }
    parts.reverse();
    (parts, final_units)
}

/// The times within `reach` at which a phase has an allowance of the grant, with that allowance's SKUs.
fn usable<'c>(
    phases: &[Phase<'c>],
    reach: &Period,
    is_of_grant: impl Fn(&'c Allowance) -> bool,
) -> Vec<(Period, BTreeSet<SkuIndex>)> {
    let mut usable: Vec<(Period, BTreeSet<SkuIndex>)> = Vec::new();
    for phase in phases {
        let allowance = phase.plan.allowances.iter().find(|allowance| is_of_grant(allowance));
        let Some((time, allowance)) = phase.span.part_of(reach).zip(allowance) else { continue };
        match usable.last_mut().filter(|(last, skus)| last.until == time.from && *skus == allowance.skus) {
            Some((last, _)) => last.until = time.until,
            None => usable.push((time, allowance.skus.clone())),
        }
    }
    usable
}

/// The periods of an allowance that a phase may touch, and whose units may get to a cycle within `reach` more.
pub(crate) fn periods<'p>(
    phase: &'p Phase<'_>,
    kind: FeePeriod,
    reach: u32,
    first_day: Timestamp,
    cycle: &'p Period,
) -> impl Iterator<Item = Period> {
    let anchor = &phase.anchor;
    let first = match kind {
        FeePeriod::Once => Period { from: first_day, until: Timestamp::END },
        _ => anchor.period(kind, anchor.boundary(kind, cycle.from, -(reach as i32)).max(phase.span.from)),
    };
    let all =
        std::iter::successors(Some(first), move |of| (kind != FeePeriod::Once).then(|| anchor.period(kind, of.until)));
    all.take_while(|of| of.from < cycle.until.min(phase.span.end()))
}
