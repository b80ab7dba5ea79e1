//! The plans, features and caps that a customer has at one time.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::{CycleId, DAY, Period, Timestamp};
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::entitlements::cap::{Cap, Entitlements};
use reckoner_core::pricing::entitlements::document::FeatureValue;
use reckoner_core::pricing::pool::SplitKey;
use reckoner_terms::contract::Contract;
use reckoner_terms::subscriptions::subscription::{Subscriber, Subscription};
use reckoner_terms::subscriptions::timeline::{Phase, PhaseStatus, timeline};

use crate::plans::plan_terms::User;

pub struct CurrentEntitlements<'a> {
    /// The subscriptions that have started and not ended.
    pub plans: Vec<(&'a Subscription, Phase<'a>)>,
    pub caps: Vec<CurrentCap<'a>>,
    of_contract: Option<&'a Entitlements>,
    /// The local time of the next change to a plan, or the end of the day.
    pub until: Timestamp,
}

/// A cap of the contract, or of one subscription.
#[derive(Clone, Copy)]
pub struct CurrentCap<'a> {
    pub cap: &'a Cap,
    pub subscription: Option<&'a Subscription>,
    /// The local day of a daily cap.
    pub day: Option<Period>,
}

impl<'a> CurrentEntitlements<'a> {
    /// The entitlements at the moment of the cycle that is closest to `now`.
    pub fn at(
        (contract, catalogue, hierarchy): (Option<&'a Contract>, &'a Catalogue, &Hierarchy),
        cycle: CycleId,
        now: Timestamp,
    ) -> Self {
        let (calendar, period) = (&hierarchy.calendar, hierarchy.calendar.period(cycle));
        let time = calendar.local(now).clamp(period.from, Timestamp(period.until.0 - 1));
        let mut until = Timestamp((time.0.div_euclid(DAY) + 1) * DAY);
        let today = Period { from: Timestamp(until.0 - DAY), until };
        let current = |cap: &'a Cap, subscription| CurrentCap { cap, subscription, day: cap.is_daily.then_some(today) };
        let Some(contract) = contract.filter(|contract| contract.is_in_force(cycle)) else {
            return CurrentEntitlements { plans: Vec::new(), caps: Vec::new(), of_contract: None, until };
        };
        let mut is_current = |span: &Span| {
            until = [span.from, span.end()].into_iter().filter(|bound| *bound > time).fold(until, Timestamp::min);
            span.contains(time)
        };
        let plans = Vec::from_iter(contract.plans().filter_map(|(subscription, plan)| {
            let account = hierarchy.account(subscription.who.account())?;
            contract.spans_in(subscription, account, hierarchy, cycle).iter().find(|span| is_current(span))?;
            let phases = timeline(plan, &subscription.span, catalogue, calendar);
            Some((subscription, phases.into_iter().find(|phase| is_current(&phase.span))?))
        }));

        // A paused plan keeps its caps. Otherwise a pause would allow unlimited usage at list prices.
        let of_contract = contract.entitlements.as_deref();
        let negotiated = of_contract.map_or(&[][..], |entitlements| &entitlements.caps);
        let mut caps = Vec::from_iter(negotiated.iter().map(|cap| current(cap, None)));
        let idle = idle_plans((contract, catalogue, hierarchy), &plans, time);
        for (subscription, phase) in plans.iter().chain(&idle) {
            let of_plan = phase.plan.entitlements.iter().flat_map(|entitlements| &entitlements.caps);
            let kept = of_plan.filter(|cap| negotiated.iter().all(|other| other.id != cap.id));
            caps.extend(kept.map(|cap| current(cap, Some(*subscription))));
        }
        CurrentEntitlements { plans, caps, of_contract, until }
    }

    /// Adds the caps of another moment.
    pub fn add_caps(&mut self, other: CurrentEntitlements<'a>) {
        let key = |&CurrentCap { cap, subscription, day }: &CurrentCap<'a>| {
            (subscription.map(|plan| &plan.id), &cap.id, cap.limit, day)
        };
        let known = BTreeSet::from_iter(self.caps.iter().map(key));
        self.caps.extend(other.caps.into_iter().filter(|current| !known.contains(&key(current))));
    }

    pub fn has_unfunded_cap(&self) -> bool {
        self.caps.iter().any(|current| current.cap.is_unfunded)
    }

    /// The features of one account, or of all accounts together.
    pub fn features(&self, user: Option<User<'_>>) -> BTreeMap<&'a str, FeatureValue> {
        let running = self.plans.iter().filter(|(subscription, phase)| {
            phase.status != PhaseStatus::Paused && user.is_none_or(|user| user.is_covered_by(&subscription.who))
        });
        let mut features = BTreeMap::new();
        for (name, value) in running.flat_map(|(_, phase)| &phase.plan.entitlements).flat_map(|plan| &plan.features) {
            let highest = features.entry(name.as_str()).or_insert(*value);
            *highest = std::cmp::max_by_key(*highest, *value, |value| value.rank());
        }
        let negotiated = self.of_contract.into_iter().flat_map(|contract| &contract.features);
        features.extend(negotiated.map(|(name, value)| (name.as_str(), *value)));
        features
    }
}

/// The latest and the next plans of each subscriber that has no running one. Their caps apply, or the time without a
/// plan would allow unlimited usage at list prices.
fn idle_plans<'a>(
    (contract, catalogue, hierarchy): (&'a Contract, &'a Catalogue, &Hierarchy),
    running: &[(&'a Subscription, Phase<'a>)],
    time: Timestamp,
) -> Vec<(&'a Subscription, Phase<'a>)> {
    let served = BTreeSet::from_iter(running.iter().map(|(subscription, _)| subscription.who.account()));
    if served.contains(&hierarchy.root) {
        return Vec::new();
    }
    let mut idle = Vec::new();
    for (subscription, plan) in contract.plans() {
        let account = subscription.who.account();
        if served.contains(account) || *account == hierarchy.root && !served.is_empty() {
            continue;
        }
        let phases = timeline(plan, &subscription.span, catalogue, &hierarchy.calendar);
        let gap =
            |phase: &Phase<'_>| phase.span.from.0.saturating_sub(time.0).max(time.0.saturating_sub(phase.span.end().0));
        let nearest = phases.into_iter().min_by_key(gap);
        idle.extend(nearest.map(|phase| ((account, time < phase.span.from), gap(&phase), subscription, phase)));
    }
    let mut shortest = BTreeMap::new();
    for (side, gap, ..) in &idle {
        shortest.entry(*side).and_modify(|known: &mut i64| *known = (*known).min(*gap)).or_insert(*gap);
    }
    idle.retain(|(side, gap, ..)| shortest[side] == *gap);
    Vec::from_iter(idle.into_iter().map(|(.., subscription, phase)| (subscription, phase)))
}

impl CurrentCap<'_> {
    pub fn applies_to(&self, user: User<'_>) -> bool {
        let group = user.group.map_or("", |group| group.as_str());
        self.subscription.is_none_or(|subscription| user.is_covered_by(&subscription.who))
            && self.cap.matches_member(user.account.as_str(), group, user.payer.as_str())
    }

    /// The instant at which it starts again in a cycle. `None` if only a top-up can make room.
    pub fn resets(&self, hierarchy: &Hierarchy, cycle: CycleId) -> Option<Timestamp> {
        let (calendar, cap) = (&hierarchy.calendar, self.cap);
        let end = self.day.unwrap_or(calendar.period(cycle)).until;
        (!(cap.is_unfunded && cap.limit.is_zero())).then(|| calendar.instant(end))
    }

    /// The smallest part of the hierarchy that its scope or its subscriber selects by.
    pub fn level(&self, hierarchy: &Hierarchy) -> SplitKey {
        self.cap.level().max(self.subscriber_level(hierarchy))
    }

    pub fn subscriber_level(&self, hierarchy: &Hierarchy) -> SplitKey {
        match self.subscription.map(|subscription| &subscription.who) {
            Some(Subscriber::Group(..)) => SplitKey::Group,
            None => SplitKey::Customer,
            Some(Subscriber::Account(account)) if *account == hierarchy.root => SplitKey::Customer,
            Some(Subscriber::Account(account)) if hierarchy.payers().contains(account) => SplitKey::Payer,
            Some(Subscriber::Account(_)) => SplitKey::Account,
        }
    }
}

impl<'u> User<'u> {
    /// `None` if the hierarchy lacks the account.
    pub fn of(hierarchy: &'u Hierarchy, account: &AccountId, cycle: CycleId) -> Option<User<'u>> {
        let account = hierarchy.account(account)?;
        let (group, payer) = (hierarchy.group_at(account, cycle), hierarchy.payer_at(account, cycle));
        Some(User { account: &account.id, group, payer, root: &hierarchy.root })
    }

    pub fn is_covered_by(&self, subscriber: &Subscriber) -> bool {
        match subscriber {
            Subscriber::Group(payer, group) => payer == self.payer && Some(group) == self.group,
            Subscriber::Account(account) => [self.account, self.payer, self.root].contains(&account),
        }
    }
}
