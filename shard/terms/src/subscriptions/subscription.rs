//! Subscriptions: who takes which fee, or which SKU's minimum, from when to when (docs/pricing/rules/charge-models.md).
//! How they are read lives in `compile.rs`, what a fee comes to in `pricing/fee.rs`; the lines are made in
//! `shard/rating/src/plans/fees.rs`.

use reckoner_core::account::tree::{Account, Hierarchy};
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::{AccountId, ClauseId, GroupName, SkuId};
use reckoner_core::base::money::Quantity;
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::catalogue::{Catalogue, Fee, SkuIndex};
use reckoner_core::pricing::document::fee::Prorate;
use reckoner_core::pricing::fee::Schedule;

use crate::document::Settle;

/// Someone takes something for a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    pub id: ClauseId,
    pub who: Subscriber,
    pub what: SubscribedItem,
    pub span: Span,
    /// What is due is a bill of its own as soon as it is bought.
    pub at_once: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subscriber {
    /// An account, a payer's own among them.
    Account(AccountId),
    /// A billing group; what it pays is on its payer's account.
    Group(AccountId, GroupName),
}

impl Subscriber {
    pub fn group(&self) -> Option<&GroupName> {
        if let Subscriber::Group(_, group) = self { Some(group) } else { None }
    }

    /// The account that the charges are on.
    pub fn account(&self) -> &AccountId {
        match self {
            Subscriber::Account(account) | Subscriber::Group(account, _) => account,
        }
    }
}

/// By id, since a contract outlives versions of its catalogue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SubscribedItem {
    Fee(SkuId, Quantity),
    Sku(SkuId),
    Plan(Box<PlanSubscription>),
    /// A fee, or a price that charges without usage, as a fold finds it in a plan. These are of that fold's catalogue.
    PlanFee(Box<ScheduledFee>),
    PlanPrice(SkuIndex),
}

/// So many of a fee, and when they are taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledFee {
    pub id: SkuId,
    pub fee: Fee,
    pub quantity: Quantity,
    pub schedule: Schedule,
}

/// How a subscription to a plan begins, and what is asked of it later. What comes of that is in `timeline.rs`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanSubscription {
    pub plan: Box<str>,
    /// The `effective` date of the version that was sold.
    pub version: Option<Timestamp>,
    pub seats: Quantity,
    pub trial_until: Option<Timestamp>,
    /// One a day at most, oldest first.
    pub changes: Vec<Change>,
    /// The id of the ended subscription that this one starts again.
    pub restarts: Option<Box<str>>,
    /// The subscription that an add-on ends with.
    pub parent: Option<Box<Subscription>>,
    /// Tiers restart with the plan's months instead of the cycles.
    pub by_plan_month: bool,
}

/// All that is asked of a subscription on one day.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub from: Timestamp,
    pub plan: Option<Box<str>>,
    pub seats: Option<Quantity>,
    /// False: a pause ends.
    pub pauses: Option<bool>,
    /// False: a cancellation is withdrawn.
    pub cancels: Option<bool>,
    pub settle: Option<Settle>,
    pub trial_until: Option<Timestamp>,
    /// It follows the renewal of this day, so a cancellation or a downgrade waits for the next one.
    pub at_period_end: bool,
}

impl Change {
    /// Adds a later change of the same day. A way of settling stays with what it was chosen for.
    pub(crate) fn add(&mut self, later: Change) {
        let replaces = later.plan.is_some() || self.plan.is_none() && later.seats.is_some();
        let is_withdrawn = self.plan.is_none() && self.seats.is_none() && (later.cancels.is_some() || replaces);
        self.settle = later.settle.or(self.settle.filter(|_| !replaces && !is_withdrawn));
        let switches = later.plan.is_some() || later.seats.is_some();
        self.plan = later.plan.or(self.plan.take());
        self.seats = later.seats.or(self.seats);
        self.trial_until = later.trial_until.or(self.trial_until);
        let decides = later.cancels == Some(true) || switches && self.cancels != Some(true);
        self.at_period_end = later.at_period_end || self.at_period_end && !decides;
        (self.pauses, self.cancels) = (later.pauses.or(self.pauses), later.cancels.or(self.cancels));
    }
}

impl Subscription {
    /// The id that calls and lists use.
    pub fn name(&self) -> &str {
        self.plan().and_then(|plan| plan.restarts.as_deref()).unwrap_or(self.id.as_str())
    }

    /// Whether it is a subscription to a plan with a reservation, or a fee of one.
    pub fn is_reservation(&self, catalogue: &Catalogue) -> bool {
        match &self.what {
            SubscribedItem::Plan(plan) => catalogue.is_reservation(&plan.plan),
            SubscribedItem::PlanFee(fee) => {
                fee.id.as_str().split_once('/').is_some_and(|(plan, _)| catalogue.is_reservation(plan))
            }
            SubscribedItem::Fee(..) | SubscribedItem::Sku(_) | SubscribedItem::PlanPrice(_) => false,
        }
    }

    /// The account that must belong to the customer while it runs. A reservation stays if its owner leaves.
    pub fn holder<'h>(&self, catalogue: &Catalogue, hierarchy: &'h Hierarchy) -> Option<&'h Account> {
        let subscriber = hierarchy.account(self.who.account())?;
        match subscriber.periods().is_some() && self.is_reservation(catalogue) {
            true => hierarchy.account(&hierarchy.root),
            false => Some(subscriber),
        }
    }

    /// Its span in the customer's local time.
    pub fn local_span(&self, calendar: &Calendar) -> Span {
        match self.what {
            SubscribedItem::Fee(..) | SubscribedItem::Sku(_) => self.span.written(calendar),
            SubscribedItem::Plan(_) => self.span.written_hours(calendar),
            SubscribedItem::PlanFee(_) | SubscribedItem::PlanPrice(_) => self.span,
        }
    }

    pub(crate) fn plan(&self) -> Option<&PlanSubscription> {
        if let SubscribedItem::Plan(plan) = &self.what { Some(plan) } else { None }
    }

    /// Whether it is the subscription with this id, or one of its add-ons.
    pub fn ends_with(&self, id: &str) -> bool {
        let parent = self.plan().and_then(|plan| plan.parent.as_deref());
        self.id.as_str() == id || parent.is_some_and(|parent| parent.id.as_str() == id)
    }

    /// The fee that it takes. A later catalogue may have dropped what an earlier one had; then there is none.
    pub fn fee(&self, catalogue: &Catalogue, calendar: &Calendar) -> Option<ScheduledFee> {
        match &self.what {
            SubscribedItem::Fee(id, quantity) => {
                let (fee, schedule) = (catalogue.fee_by_id(id.as_str())?.clone(), Schedule::of(self.span, calendar));
                Some(ScheduledFee { id: id.clone(), fee, quantity: *quantity, schedule })
            }
            SubscribedItem::PlanFee(own) => Some(ScheduledFee::clone(own)),
            SubscribedItem::Sku(_) | SubscribedItem::Plan(_) | SubscribedItem::PlanPrice(_) => None,
        }
    }

    /// The SKU whose price it takes.
    pub fn sku(&self, catalogue: &Catalogue) -> Option<SkuIndex> {
        match &self.what {
            SubscribedItem::Sku(id) => catalogue.sku_by_id(id.as_str()),
            SubscribedItem::PlanPrice(sku) => Some(*sku),
            SubscribedItem::Fee(..) | SubscribedItem::Plan(_) | SubscribedItem::PlanFee(_) => None,
        }
    }

    /// The schedule of its fee for a part of its time. Of a plan's fee that is not prorated nothing comes back, unless
    /// another takes its place.
    pub fn schedule(&self, own: &ScheduledFee, part: Span) -> Schedule {
        let mut schedule = own.schedule.within(part);
        let is_kept = matches!(self.what, SubscribedItem::PlanFee(_)) && own.fee.prorate == Prorate::None;
        schedule.paid.to.take_if(|to| is_kept && Some(*to) == part.to);
        schedule
    }
}
