//! The discounts of a subscription to a plan as clauses of one cycle (docs/pricing/rules/plans.md).

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::{ClauseId, PriceId};
use reckoner_core::base::money::Money;
use reckoner_core::base::problem::{DocumentPath, Problems};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, Period, Timestamp};
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::anchor::months_after;
use reckoner_core::pricing::catalogue::{Discount, DiscountSize, Plan};
use reckoner_core::pricing::document::plan::DiscountBase;
use reckoner_core::pricing::document::scope::ScopeDocument;
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::scope::Scope;
use reckoner_core::pricing::selector::PatternTexts;
use reckoner_terms::clauses::credit::FixedDiscount;
use reckoner_terms::clauses::percent::Percent;
use reckoner_terms::contract::{Clause, Mechanism};
use reckoner_terms::document::scope::{Per, PercentBase};
use reckoner_terms::subscriptions::subscription::{SubscribedItem, Subscriber, Subscription};
use reckoner_terms::subscriptions::timeline::Phase;

use crate::portion::{Portion, final_size};

/// A plan's discounts stand in the first of these that a bill has.
const STAGES: [Stage; 3] = [Stage::AttributePercent, Stage::ServicePercent, Stage::CrossServicePercent];

/// Those that can matter in a cycle.
pub(crate) struct Discounts<'c> {
    calendar: &'c Calendar,
    cycle: CycleId,
    rules: Rules,
    /// The first paid day on each plan. Who leaves it and comes back has its months only once.
    joined: BTreeMap<&'c PriceId, Timestamp>,
    all: BTreeMap<DiscountKey<'c>, Reach<'c>>,
}

/// Discounts with the same key are one clause.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum DiscountKey<'c> {
    /// The position in the plan and the id. Each version has its percentage, but an amount is granted once a cycle.
    OfPlan(usize, &'c ClauseId, Option<Timestamp>),
    /// All plans share an amount without an end. It has a base, and a position among the plan's others of that base.
    Monthly(u8, usize),
}

/// A discount, and the charges that it is taken off.
struct Reach<'c> {
    /// The first id, which a purchase bill may already show.
    id: &'c ClauseId,
    /// As its latest version has it.
    discount: &'c Discount,
    plans: Vec<&'c Plan>,
    /// Of an amount that plans share.
    portions: Vec<Portion>,
    days: Vec<Span>,
    /// Of a percentage, by subscription.
    fees: BTreeMap<ClauseId, Vec<Span>>,
}

impl<'c> Discounts<'c> {
    pub fn new(phases: &[Phase<'c>], calendar: &'c Calendar, (cycle, rules): (CycleId, Rules)) -> Discounts<'c> {
        let joined = phases.iter().rev().map(|phase| (&phase.plan.name, phase.joined)).collect();
        Discounts { calendar, cycle, rules, joined, all: BTreeMap::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// A percentage comes off a fee for the days that both have, in whichever cycle the fee is charged.
    pub fn add_fees(&mut self, phases: &[Phase<'c>], fees: &mut [Subscription]) {
        let cycle = self.calendar.period(self.cycle);
        for own in fees.iter_mut().filter(|own| own.span.from < cycle.until && cycle.from <= own.span.end()) {
            let SubscribedItem::PlanFee(fee) = &mut own.what else { continue };
            for phase in phases.iter().filter(|phase| phase.span.and(&own.span).is_some()) {
                // A fee may be charged for days before its first phase and after its last.
                let from = if phase.span.from <= own.span.from { Span::ALWAYS.from } else { phase.span.from };
                let time = Span { from, to: phase.span.to.filter(|to| *to < own.span.end()) };
                for (place, discount) in phase.plan.discounts.iter().enumerate() {
                    let DiscountSize::Share(share) = discount.size else { continue };
                    let is_of_fees = discount.of != DiscountBase::Usage;

                    if let Some(span) = time.and(&self.lasts(discount, phase)).filter(|_| is_of_fees) {
                        self.reach(place, phase).fees.entry(own.id.clone()).or_default().push(span);
                        fee.schedule.discounts.push((span, share));
                    }
                }
            }
        }
    }

    /// The days of the cycle on which usage, and for an amount fees too, are discounted.
    pub fn add_days(&mut self, phases: &[Phase<'c>]) {
        let cycle = self.calendar.period(self.cycle);
        // A subscription has its whole amount in its first and last cycle too, so only its own days are weighted.
        let times = phases.iter().filter_map(|phase| phase.span.part_of(&cycle));
        let period = Period { until: Timestamp(cycle.from.0 + times.map(|time| time.length()).sum::<i64>()), ..cycle };
        for phase in phases {
            for (place, discount) in phase.plan.discounts.iter().enumerate() {
                let span = phase.span.and(&self.lasts(discount, phase)).filter(|span| span.is_active(&cycle));
                let Some(span) = span.filter(|_| discount.of != DiscountBase::Fees || !is_share(discount)) else {
                    continue;
                };
                let amount = self.monthly_amount(discount).zip(span.part_of(&cycle));
                let Reach { days, portions, .. } = self.reach(place, phase);
                portions.extend(amount.map(|(amount, time)| Portion {
                    size: amount.0,
                    time,
                    period,
                    is_prorated: true,
                }));
                match days.last_mut().filter(|last| last.to == Some(span.from)) {
                    Some(last) => last.to = span.to,
                    None => days.push(span),
                }
            }
        }
    }

    /// A percentage lasts its months to the day, and an amount for so many cycles.
    fn lasts(&self, discount: &Discount, phase: &Phase<'_>) -> Span {
        let Some(months) = discount.months else { return Span::ALWAYS };
        let joined = self.joined[&phase.plan.name];
        let cycles = || (0..months).fold(self.calendar.cycle_of(joined), |cycle, _| cycle.next());
        let end = if is_share(discount) { months_after(joined, months) } else { self.calendar.start(cycles()) };
        Span { from: joined, to: Some(end) }
    }

    /// The amount of a discount that runs on from plan to plan.
    fn monthly_amount(&self, discount: &Discount) -> Option<Money> {
        let DiscountSize::Amount(amount) = discount.size else { return None };
        (self.rules.shares_progress && discount.months.is_none()).then_some(amount)
    }

    fn reach(&mut self, place: usize, phase: &Phase<'c>) -> &mut Reach<'c> {
        let (plan, discount) = (phase.plan, &phase.plan.discounts[place]);
        let is_alike = |other: &&Discount| other.of == discount.of && self.monthly_amount(other).is_some();
        let key = match self.monthly_amount(discount) {
            Some(_) => DiscountKey::Monthly(discount.of as u8, plan.discounts[..place].iter().filter(is_alike).count()),
            None => DiscountKey::OfPlan(place, &discount.id, is_share(discount).then_some(plan.effective)),
        };
        let (id, plans, portions, days, fees) = (&discount.id, Vec::new(), Vec::new(), Vec::new(), BTreeMap::new());
        let known = self.all.entry(key).or_insert(Reach { id, discount, plans, portions, days, fees });
        known.discount = discount;
        if known.plans.is_empty() || self.rules.shares_progress {
            known.plans.push(plan);
        }
        known
    }

    /// Clauses over the subscriber's lines. `fees` are all that the contract has.
    pub fn clauses(
        self,
        who: &Subscriber,
        fees: &BTreeSet<String>,
        hierarchy: &Hierarchy,
        stages: &[Stage],
    ) -> Vec<Clause> {
        let (account, mut held) = (who.account(), ScopeDocument::default());
        let named = PatternTexts(vec![account.to_string()]);
        match who.group() {
            Some(group) => (held.payer, held.group) = (named, PatternTexts(vec![group.to_string()])),
            None if *account == hierarchy.root => (),
            None if hierarchy.payer_of(account, self.cycle) == Some(account) => held.payer = named,
            None => held.account = named,
        }
        let stage = stages.iter().copied().find(|own| STAGES.contains(own)).unwrap_or(STAGES[0]);
        self.all.into_values().map(|own| own.clause(held.clone(), fees, stage, self.cycle)).collect()
    }
}

impl Reach<'_> {
    fn clause(self, mut held: ScopeDocument, fees: &BTreeSet<String>, stage: Stage, cycle: CycleId) -> Clause {
        let Reach { id, discount, plans, portions, days, fees: plan_fees } = self;
        let scope = |document: ScopeDocument| Scope::compile(&document, &DocumentPath::top(), &mut Problems::default());

        // Fees that come from elsewhere are never discounted, and a percentage reaches its own by their days.
        let takes_fees = discount.of != DiscountBase::Usage && !is_share(discount);
        let is_own =
            |fee: &String| takes_fees && plans.iter().flat_map(|plan| &plan.fees).any(|part| part.sku.as_str() == *fee);
        let (own, others): (Vec<String>, Vec<String>) = fees.iter().cloned().partition(is_own);
        let exclude = (!others.is_empty()).then(|| ScopeDocument { sku: PatternTexts(others), ..Default::default() });
        if discount.of == DiscountBase::Fees || days.is_empty() {
            held.sku = PatternTexts(if own.is_empty() { vec![id.to_string()] } else { own });
        }

        held.service = PatternTexts(plans[0].services.iter().map(|service| service.to_string()).collect());
        let mechanism = match discount.size {
            DiscountSize::Share(share) => {
                Mechanism::Percent(Box::new(Percent { stage, share, base: PercentBase::Remaining, trigger: None }))
            }
            DiscountSize::Amount(amount) => {
                let amount = if portions.is_empty() { amount } else { Money(final_size(portions)) };
                Mechanism::FixedDiscount(FixedDiscount { stage, amount, lasting: false, per: Per::Customer })
            }
        };
        Clause {
            id: id.clone(),
            text: id.as_str().into(),
            effective: cycle,
            until: None,
            days,
            scope: scope(held),
            exclude: exclude.into_iter().map(scope).collect(),
            exclusive_group: None,
            plan_fees: Some(plan_fees),
            mechanism,
        }
    }
}

fn is_share(discount: &Discount) -> bool {
    matches!(discount.size, DiscountSize::Share(_))
}
