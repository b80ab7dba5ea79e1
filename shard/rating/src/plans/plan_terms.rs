//! What subscriptions to plans come to in one cycle (docs/pricing/rules/plans.md). Their fees become subscriptions and
//! their discounts clauses, which the fold takes like any other. Beside them stand whose usage a plan prices when, and
//! the grants of its allowances.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::{AccountId, GroupName};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, Period, Timestamp};
use reckoner_core::base::work_counts::PLAN_EXPANSIONS;
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::catalogue::{Catalogue, Plan, PriceIndex, SkuIndex};
use reckoner_core::pricing::document::fee::Prorate;
use reckoner_core::pricing::document::pool::PoolPeriod;
use reckoner_core::pricing::scope::Subject;
use reckoner_terms::contract::{Clause, Contract};
use reckoner_terms::document::Settle;
use reckoner_terms::subscriptions::subscription::{SubscribedItem, Subscriber, Subscription};
use reckoner_terms::subscriptions::timeline::{Phase, PhaseStatus, timeline};

use super::grants::{Grant, grants};
use super::lineage::Lineages;
use super::plan_discounts::Discounts;
use super::plan_fees::{fees, lowers_fees};
use super::plan_months::PlanMonths;
use crate::reservations::reservation::Reservation;
use crate::v3;

/// What the plans of a contract say about usage in one cycle.
#[derive(Debug, Default)]
pub struct PlanTerms {
    /// By the account that subscribes, in the contract's order.
    coverages: BTreeMap<AccountId, Vec<Coverage>>,
    pub grants: Vec<Grant>,
    /// The places of those that other accounts may use.
    pub shared: Vec<usize>,
    /// The prices of free trial usage, which draws on no grant.
    pub free_prices: Vec<PriceIndex>,
    /// A plan's price starts, restarts or ends within the cycle.
    pub(crate) changes_prices: bool,
    pub(crate) reservations: Vec<Reservation>,
}

/// One subscription.
#[derive(Debug)]
struct Coverage {
    /// It is for this group of its payer alone.
    group: Option<GroupName>,
    /// Each plan's part of the cycle, with its forms of SKUs.
    plans: Vec<(Period, BTreeMap<SkuIndex, SkuIndex>)>,
    grants: Range<usize>,
    months: Option<PlanMonths>,
}

/// Whose usage something is.
#[derive(Clone, Copy)]
pub struct User<'u> {
    pub account: &'u AccountId,
    pub group: Option<&'u GroupName>,
    pub payer: &'u AccountId,
    pub root: &'u AccountId,
}

/// A contract with the fees and discounts of its plans in their place, and what else these say; `None` without plans.
pub fn expand(
    contract: &Contract,
    catalogue: &Catalogue,
    hierarchy: &Hierarchy,
    (cycle, rules): (CycleId, Rules),
) -> Option<(Contract, PlanTerms)> {
    contract.plans().next()?;
    PLAN_EXPANSIONS.add();
    let (calendar, mut expanded, mut terms) = (&hierarchy.calendar, contract.clone(), PlanTerms::default());
    let period = calendar.period(cycle);
    expanded.subscriptions.retain(|own| !matches!(own.what, SubscribedItem::Plan(_)));
    let mut discounts = Vec::new();

    for (own, plan) in contract.plans() {
        let Some(account) = own.holder(catalogue, hierarchy) else { continue };
        let mut phases = timeline(plan, &own.span, catalogue, calendar);
        // A change after the customer's end never happens, so it must not reprice the days before it.
        phases.retain(|phase| hierarchy.end_in(cycle).is_none_or(|end| phase.span.from < end));
        let (mut fees, mut own_discounts) =
            (fees(own, &phases, rules), Discounts::new(&phases, calendar, (cycle, rules)));
        own_discounts.add_fees(&phases, &mut fees);
        expanded.subscriptions.extend(fees);

        // Prices, allowances and discounts hold while the subscriber belongs to the customer.
        let (all_phases, active) = (phases, contract.spans_in(own, account, hierarchy, cycle));
        if let Some(phase) = all_phases.first().filter(|phase| phase.plan.reservation.is_some()) {
            terms.reservations.extend(Reservation::new(own, phase, &active, &period));
            continue;
        }
        let mut phases = in_force(&all_phases, &active, &period);
        own_discounts.add_days(&phases);
        for phase in phases.iter_mut().filter(|phase| phase.status == PhaseStatus::Trial) {
            phase.plan = phase.plan.trial.as_deref().unwrap_or(phase.plan);
        }
        let plans = plans_within(&phases, &period);
        terms.free_prices.extend(plans.iter().filter_map(|(_, plan)| plan.free_price));
        expanded.subscriptions.extend(plans.iter().flat_map(|(time, plan)| minima(own, plan, time, catalogue)));
        discounts.extend((!own_discounts.is_empty()).then_some((own, own_discounts)));
        let first = terms.grants.len();
        let lowers_fees = |change, of: &Period| lowers_fees(own, (&all_phases, &active), (change, of), rules);
        terms.grants.extend(match rules.shares_progress {
            true => grants(&own.id, (&phases, &Lineages::new(&all_phases)), &period, &lowers_fees),
            false => v3::grants::grants(&own.id, &phases, &period, &lowers_fees),
        });
        terms.changes_prices |= plans.iter().any(|(time, plan)| *time != period && !plan.skus.is_empty());
        let months = plan.by_plan_month.then(|| PlanMonths::of(&own.id, &phases, catalogue, &period)).flatten();
        terms.changes_prices |= months.is_some();
        terms.coverages.entry(account.id.clone()).or_default().push(Coverage {
            group: own.who.group().cloned(),
            plans: plans.into_iter().map(|(time, plan)| (time, plan.skus.clone())).collect(),
            grants: first..terms.grants.len(),
            months,
        });
    }

    // A plan's discounts come before the customer's own.
    let fees = expanded.subscriptions.iter().filter_map(|own| own.fee(catalogue, calendar));
    let fees: BTreeSet<String> =
        if discounts.is_empty() { BTreeSet::new() } else { fees.map(|own| own.id.to_string()).collect() };
    let stages = contract.stages.as_ref().unwrap_or(&catalogue.stages);
    let clauses = discounts.into_iter().flat_map(|(own, all)| all.clauses(&own.who, &fees, hierarchy, stages));
    expanded.clauses.splice(0..0, clauses);
    terms.shared = (0..terms.grants.len()).filter(|at| terms.grants[*at].is_shared).collect();
    Some((expanded, terms))
}

impl PlanTerms {
    /// Gives the subscriptions of a customer with one account to another such customer.
    pub fn rename_subscriber(&mut self, customer: &AccountId) {
        for reservation in &mut self.reservations {
            reservation.owner = Subscriber::Account(customer.clone());
        }
        if let Some((_, coverages)) = self.coverages.pop_first() {
            self.coverages.insert(customer.clone(), coverages);
        }
    }

    /// The subscriptions that cover somebody: the narrowest first, and of equal ones the last of the contract.
    fn coverages<'t>(&'t self, user: User<'t>) -> impl Iterator<Item = &'t Coverage> {
        let User { account, group, payer, root } = user;
        let own = (account != payer).then_some((account, None));
        let wider = [
            group.map(|_| (payer, group)),
            Some((payer, None)),
            (root != payer && root != account).then_some((root, None)),
        ];
        own.into_iter().chain(wider.into_iter().flatten()).flat_map(|(holder, group)| {
            self.coverages.get(holder).into_iter().flatten().rev().filter(move |own| own.group.as_ref() == group)
        })
    }

    /// The form of a SKU that prices somebody's usage at a time.
    pub fn sku_at(&self, user: User<'_>, sku: SkuIndex, at: Timestamp) -> SkuIndex {
        if self.coverages.is_empty() {
            return sku;
        }
        let mut plans = self.coverages(user).flat_map(|own| &own.plans).filter(|(time, _)| time.contains(at));
        plans.find_map(|(_, skus)| skus.get(&sku).copied()).unwrap_or(sku)
    }

    /// The forms of a SKU that price a user's usage in a cycle, one after the other.
    pub(crate) fn forms(&self, user: User<'_>, sku: SkuIndex, cycle: &Period) -> Vec<(Period, SkuIndex)> {
        let plans = self.coverages(user).flat_map(|coverage| &coverage.plans);
        let bounds = plans.flat_map(|(time, _)| [time.from, time.until]).filter(|at| *at < cycle.until);
        let starts = BTreeSet::from_iter(bounds.chain([cycle.from]));
        let mut forms =
            Vec::from_iter(starts.into_iter().map(|from| (Period { from, ..*cycle }, self.sku_at(user, sku, from))));
        forms.dedup_by(|next, last| {
            last.0.until = if last.1 == next.1 { next.0.until } else { next.0.from };
            last.1 == next.1
        });
        forms
    }

    /// The time that stands for usage without a day: a user's last moment with a plan within some `times` that begin
    /// with the cycle, or else their own last moment.
    pub fn last_moment(&self, user: User<'_>, times: &Period) -> Timestamp {
        if self.coverages.is_empty() {
            return Timestamp(times.until.0 - 1);
        }
        let plans = self.coverages(user).flat_map(|cover| &cover.plans).filter(|(time, _)| time.from < times.until);
        Timestamp(plans.map(|(time, _)| time.until).max().map_or(times.until, |end| end.min(times.until)).0 - 1)
    }

    /// All times at which a plan or an allowance starts, changes or ends.
    pub(crate) fn bounds(&self) -> impl Iterator<Item = Timestamp> {
        let plans = self.coverages.values().flatten().flat_map(|coverage| &coverage.plans).map(|(time, _)| time);
        let grants = self.grants.iter().flat_map(|grant| &grant.usable).map(|(time, _)| time);
        let parts = self.grants.iter().flat_map(|grant| &grant.parts).map(|part| part.until);
        let renewals =
            self.coverages.values().flatten().flat_map(|coverage| &coverage.months).flat_map(PlanMonths::renewals);
        plans.chain(grants).flat_map(|time| [time.from, time.until]).chain(parts).chain(renewals)
    }

    /// The months in which a user climbs the tiers of a SKU's form, unless those are the cycles.
    pub(crate) fn months<'t>(&'t self, user: User<'t>, form: SkuIndex) -> Option<&'t PlanMonths> {
        self.coverages(user).flat_map(|coverage| &coverage.months).find(|months| months.skus.contains(&form))
    }

    /// The SKUs that any plan prices.
    pub fn priced_skus(&self) -> impl Iterator<Item = SkuIndex> {
        self.coverages.values().flatten().flat_map(|own| &own.plans).flat_map(|(_, skus)| skus.keys().copied())
    }

    /// The places of the grants of somebody's own subscriptions.
    pub fn grants_of<'t>(&'t self, user: User<'t>) -> impl Iterator<Item = usize> {
        self.coverages(user).flat_map(|own| own.grants.clone())
    }

    /// The times within a cycle at which the terms of a series change, in order.
    pub fn cuts(
        &self,
        user: User<'_>,
        (sku, subject): (SkuIndex, &Subject<'_>),
        dated: &[&Clause],
        cycle: &Period,
    ) -> Vec<Timestamp> {
        let plans = self.coverages(user).flat_map(|own| &own.plans).filter(|(_, skus)| skus.contains_key(&sku));
        let grants =
            self.grants_of(user).chain(self.shared.iter().copied()).flat_map(|at| self.grants[at].times_of(sku));
        let days = dated.iter().filter(|clause| clause.is_about(subject)).flat_map(|clause| &clause.days);
        let bounds = plans.map(|(time, _)| *time).chain(grants).flat_map(|time| [time.from, time.until]);
        let bounds = bounds.chain(days.flat_map(|span| [span.from, span.end()]));
        let kept = self.grants_of(user).map(|at| &self.grants[at]).filter(|grant| grant.times_of(sku).next().is_some());
        let bounds = bounds.chain(kept.flat_map(|grant| &grant.parts).map(|part| part.until));
        let priced =
            self.coverages(user).filter(|coverage| coverage.plans.iter().any(|(_, skus)| skus.contains_key(&sku)));
        let bounds = bounds.chain(priced.flat_map(|coverage| &coverage.months).flat_map(PlanMonths::renewals));
        Vec::from_iter(bounds.filter(|at| cycle.from < *at && *at < cycle.until).collect::<BTreeSet<_>>())
    }
}

/// The phases that count up to a cycle's end, within the times at which the subscription is `active`. Who has paid the
/// difference has had the new phase since its period began.
fn in_force<'c>(phases: &[Phase<'c>], active: &[Span], cycle: &Period) -> Vec<Phase<'c>> {
    let mut all: Vec<Phase<'c>> = Vec::with_capacity(phases.len());
    for mut phase in phases.iter().copied() {
        if phase.settle == Settle::Difference && phase.span.from < cycle.until {
            phase.span.from = phase.since.max(phase.anchor.period(phase.plan.period, phase.span.from).from);
            let first = all.iter().find(|earlier| earlier.span.from == phase.span.from);
            phase.settle = first.map_or(phase.settle, |first| first.settle);
            all.retain(|earlier| earlier.span.from < phase.span.from);
            all.last_mut().into_iter().for_each(|last| last.span.to = Some(phase.span.from));
        }
        all.push(phase);
    }
    let counting = all.into_iter().filter(|phase| phase.status != PhaseStatus::Paused);
    counting
        .flat_map(|phase| active.iter().filter_map(move |own| Some(Phase { span: phase.span.and(own)?, ..phase })))
        .collect()
}

/// Each version's part of a cycle, whatever its seats.
fn plans_within<'c>(phases: &[Phase<'c>], cycle: &Period) -> Vec<(Period, &'c Plan)> {
    let mut plans: Vec<(Period, &'c Plan)> = Vec::new();
    for (time, plan) in phases.iter().filter_map(|phase| Some((phase.span.part_of(cycle)?, phase.plan))) {
        match plans.last_mut().filter(|(last, own)| last.until == time.from && own.hash == plan.hash) {
            Some((last, _)) => last.until = time.until,
            None => plans.push((time, plan)),
        }
    }
    plans
}

/// A subscription to each of a plan's prices that charges without usage.
fn minima<'m>(
    own: &'m Subscription,
    plan: &'m Plan,
    time: &'m Period,
    catalogue: &'m Catalogue,
) -> impl Iterator<Item = Subscription> {
    let charges_nothing_used = |sku: &&SkuIndex| {
        let price = catalogue.price(catalogue.sku(**sku).price);
        let has_limits = !price.minimum.is_zero() || price.flat_when_zero || price.prorate_limits != Prorate::None;
        has_limits && price.period == PoolPeriod::Cycle
    };
    plan.skus.values().filter(charges_nothing_used).map(|sku| Subscription {
        id: own.id.clone(),
        who: own.who.clone(),
        what: SubscribedItem::PlanPrice(*sku),
        span: Span { from: time.from, to: Some(time.until) },
        at_once: false,
    })
}
