//! Grants of allowances, one for each plan and period.

use std::collections::{BTreeMap, BTreeSet};

use ethnum::I256;
use reckoner_core::base::id::{ClauseId, PriceId};
use reckoner_core::base::money::Quantity;
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::base::wide::{Rounding, divide};
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::catalogue::{Allowance, SkuIndex};
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::document::Settle;
use reckoner_terms::subscriptions::timeline::{Phase, PhaseStatus};

use crate::plans::grants::{Grant, GrantPart, periods};

/// A grant while the phases of its period are added up.
struct Share<'c> {
    /// As the latest of those phases has it.
    allowance: &'c Allowance,
    /// As late as any of them lets it.
    lapses: Timestamp,
    /// It cannot be used before.
    first_day: Timestamp,
    /// Units times seats times nanoseconds.
    sum: I256,
    /// The length of its period.
    length: i64,
    /// The sum that it would have had without the change at each time.
    before_changes: Vec<(Timestamp, I256)>,
}

/// The grants of a subscription that can be used in a cycle. `lowers_fees` tells whether the changes from a time on
/// lower the fees of a period.
pub(crate) fn grants(
    subscription: &ClauseId,
    phases: &[Phase<'_>],
    cycle: &Period,
    lowers_fees: &dyn Fn(Timestamp, &Period) -> bool,
) -> Vec<Grant> {
    let mut shares: BTreeMap<(&PriceId, Timestamp), Share<'_>> = BTreeMap::new();
    let mut first_days: BTreeMap<&PriceId, Timestamp> = BTreeMap::new();
    let reach = phases.iter().flat_map(|phase| &phase.plan.allowances).map(|own| own.carry_over).max().unwrap_or(0);
    for (phase, allowance) in phases.iter().flat_map(|phase| phase.plan.allowances.iter().map(move |own| (phase, own)))
    {
        let first_day = *first_days.entry(&allowance.name).or_insert(phase.span.from);
        let seats = if allowance.per_seat { phase.seats } else { Quantity::ONE };
        let whole = I256::from(allowance.units.0) * I256::from(seats.0);

        // Under `full` nothing of the period comes back, so all its units stay.
        let next = phases.get(phases.partition_point(|own| own.span.from <= phase.span.from));
        let is_paid_up = next.is_some_and(|own| own.settle == Settle::Full && Some(own.span.from) == phase.span.to);
        let span = if is_paid_up { Span { to: None, ..phase.span } } else { phase.span };
        for of in periods(phase, allowance.period, reach, first_day, cycle) {
            let Some(time) = span.part_of(&of) else { continue };
            let (length, lapses) = (
                of.until.0 - of.from.0,
                phase.anchor.boundary(allowance.period, of.until, allowance.carry_over as i32),
            );
            let new =
                Share { allowance, lapses, first_day: time.from, sum: I256::ZERO, length, before_changes: Vec::new() };
            let share = shares.entry((&allowance.name, of.from)).or_insert(new);
            (share.allowance, share.lapses) = (allowance, share.lapses.max(lapses).min(Timestamp::END));
            share.sum = match allowance.is_prorated {
                true => {
                    share.sum
                        + whole * I256::from(share.length) * I256::from(time.until.0 - time.from.0) / I256::from(length)
                }
                false => share.sum.max(whole * I256::from(share.length)),
            };

            let is_cut_short = allowance.is_prorated && time.until < of.until && phase.status == PhaseStatus::Active;
            if allowance.keep_included && is_cut_short && !lowers_fees(time.until, &of) {
                let rest =
                    whole * I256::from(share.length) * I256::from(of.until.0 - time.until.0) / I256::from(length);
                // A monthly meter cannot split its usage at a change, but no usage follows an end.
                share.before_changes.push((next.map_or(Timestamp::END, |_| time.until), share.sum + rest));
            }
        }
    }
    let all = shares.into_iter().map(|((_, from), share)| grant(subscription, from, &share, phases, cycle));
    all.filter(|grant| !grant.usable.is_empty() && !grant.units.is_zero()).collect()
}

fn grant(subscription: &ClauseId, from: Timestamp, share: &Share<'_>, phases: &[Phase<'_>], cycle: &Period) -> Grant {
    let (allowance, life) = (share.allowance, Period { from: from.max(Timestamp::FIRST), until: share.lapses });
    let units = |sum| {
        let units = divide(sum, I256::from(Quantity::ONE.0) * I256::from(share.length), Rounding::HalfUp);
        Quantity(i128::try_from(units).unwrap_or(i128::MAX))
    };

    // Any plan with an allowance of the same id goes on with the units.
    let reach = Period { from: share.first_day.max(cycle.from), until: life.until.min(cycle.until) };
    let mut usable: Vec<(Period, BTreeSet<SkuIndex>)> = Vec::new();
    for phase in phases {
        let same = phase.plan.allowances.iter().find(|own| own.id == allowance.id);
        let Some((time, same)) = phase.span.part_of(&reach).zip(same) else { continue };
        match usable.last_mut().filter(|(last, skus)| last.until == time.from && *skus == same.skus) {
            Some((last, _)) => last.until = time.until,
            None => usable.push((time, same.skus.clone())),
        }
    }

    let outlives = life.from < cycle.from || cycle.until < life.until;
    let balance = outlives.then(|| BalanceKey {
        period: Some(life),
        ..BalanceKey::new(
            BalanceKind::Allowance,
            &format!("{subscription}:{}", allowance.name.as_str().replacen('/', ":", 1)),
        )
    });

    // Usage has the most units that any later change would have left it.
    let changes = || share.before_changes.iter().filter(|(_, sum)| *sum > share.sum);
    let part = |(until, _): &(Timestamp, I256)| {
        let most = changes().filter(|(change, _)| until <= change).map(|(_, sum)| *sum).max();
        GrantPart { until: *until, name: allowance.name.clone(), units: units(most.unwrap_or(share.sum)) }
    };
    let parts = changes().map(part).collect();
    Grant {
        name: allowance.name.clone(),
        subscription: subscription.clone(),
        units: units(share.sum),
        parts,
        other_balances: Vec::new(),
        life,
        balance,
        usable,
        is_shared: allowance.shared,
    }
}
