//! Counts a coupon's months on the recurring fees that they belong to. Contracts here have their plans expanded.

use std::collections::BTreeMap;
use std::iter::successors;

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, Period, Timestamp, YEAR};
use reckoner_core::pricing::anchor::Anchor;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::fee::{FeeDue, FeePeriod};
use reckoner_core::pricing::fee::FeePart;
use reckoner_terms::changes::invoiced::plan_subscription;
use reckoner_terms::contract::Contract;
use reckoner_terms::subscriptions::subscription::{ScheduledFee, Subscription};

/// The recurring fees of a contract that cost something. The upfront fee of a reservation is one for its whole term.
pub struct PaidFees<'a> {
    fees: Vec<(&'a Subscription, ScheduledFee)>,
    calendar: &'a Calendar,
}

/// Where a coupon's months end for one fee.
#[derive(Clone, Copy)]
pub(crate) struct MonthsEnd {
    pub anchor: Anchor,
    /// `None` if the fee's plan does not renew any more.
    pub day: Option<Timestamp>,
}

impl<'a> PaidFees<'a> {
    pub fn of(contract: &'a Contract, catalogue: &Catalogue, calendar: &'a Calendar) -> PaidFees<'a> {
        let fees = contract.subscriptions.iter();
        let fees = fees.filter_map(|subscription| Some((subscription, subscription.fee(catalogue, calendar)?)));
        let is_paid = |scheduled: &ScheduledFee| {
            let has_months = scheduled.fee.period != FeePeriod::Once || scheduled.schedule.term_end.is_some();
            has_months && !scheduled.fee.amount.is_zero() && !scheduled.quantity.is_zero()
        };
        PaidFees { fees: fees.filter(|(_, scheduled)| is_paid(scheduled)).collect(), calendar }
    }

    /// The first day from the start of a cycle on which a fee runs.
    pub fn first_paid_day(&self, cycle: CycleId) -> Option<Timestamp> {
        let start = self.calendar.start(cycle);
        let spans = self.fees.iter().map(|(_, scheduled)| scheduled.schedule.span);
        spans.filter(|span| span.end() > start).map(|span| span.from.max(start)).min()
    }

    /// Whether a fee runs across the start of a cycle.
    pub fn runs_into(&self, cycle: CycleId) -> bool {
        let start = self.calendar.start(cycle);
        self.fees.iter().any(|(_, fee)| fee.schedule.span.from < start && start < fee.schedule.span.end())
    }

    /// The first cycle from `first` on that charges a fee. No period is longer than a year.
    pub fn next_charge(&self, first: CycleId) -> Option<CycleId> {
        let mut cycles = successors(Some(first), |cycle| Some(cycle.next())).take(YEAR as usize + 1);
        cycles.find(|cycle| self.charges(*cycle).next().is_some())
    }

    /// Whether a cycle charges only parts of periods, and less than `amount` for them.
    pub fn is_short_of(&self, cycle: CycleId, amount: Money) -> bool {
        let mut sum = 0_i128;
        for (_, charge) in self.charges(cycle) {
            sum = if charge.part == charge.of { i128::MAX } else { sum.saturating_add(charge.amount.0) };
        }
        sum < amount.0
    }

    /// The end of a coupon's months for each fee. They start with the first period that its plan charges from the cycle
    /// `first` on. Seats and upgrades within a period start none, or they would shorten the coupon for the renewal.
    pub(crate) fn ends(&self, first: CycleId, months: u32) -> BTreeMap<&'a ClauseId, MonthsEnd> {
        let group = |subscription: &'a Subscription, scheduled: &ScheduledFee| {
            (plan_subscription(subscription.id.as_str()), scheduled.fee.due == FeeDue::Advance)
        };
        let (start, mut paid_until, mut ends) = (self.calendar.start(first), BTreeMap::new(), BTreeMap::new());
        for (subscription, scheduled) in &self.fees {
            let (key, period) = (group(subscription, scheduled), scheduled.fee.period);
            let (span, anchor) = (scheduled.schedule.span, scheduled.schedule.anchor);

            // The fees of a plan are in the order in which they begin.
            let paid_until = paid_until.entry(key).or_insert(Timestamp(i64::MIN));
            let is_new = start <= span.from && *paid_until < span.from;
            *paid_until = span.end().max(*paid_until);
            let from = match scheduled.fee.due {
                _ if period == FeePeriod::Once && span.from < start => continue,
                _ if period == FeePeriod::Once => span.from,
                FeeDue::Advance if is_new => span.from,
                FeeDue::Advance => anchor.next(period, span.from.max(start)),
                FeeDue::Arrears => span.from.max(anchor.period(period, start).from),
            };
            if from.max(start) < span.end() {
                let end = anchor.months_after(from, months);
                ends.entry(key).and_modify(|known| *known = end.min(*known)).or_insert(end);
            }
        }
        let end = |(subscription, scheduled): &(&'a Subscription, ScheduledFee)| {
            let day = ends.get(&group(subscription, scheduled)).copied();
            (&subscription.id, MonthsEnd { anchor: scheduled.schedule.anchor, day })
        };
        self.fees.iter().map(end).collect()
    }

    /// How many months of a coupon for an `amount` fall in a cycle. A fee for several months brings them all forward,
    /// if each of them costs at least that amount.
    pub(crate) fn months_in(&self, cycle: CycleId, (first, months): (CycleId, u32), amount: Money) -> u32 {
        let passed = cycle.ordinal().saturating_sub(first.ordinal());
        let (mut before, mut through) = (passed, passed + 1);
        for position in passed.saturating_sub(YEAR)..=passed {
            let charges = CycleId::from_ordinal(first.ordinal() + position).into_iter().flat_map(|of| self.charges(of));
            for (scheduled, FeePart { part, amount: price, .. }) in charges {
                let (anchor, end) = (scheduled.schedule.anchor, scheduled.schedule.span.end());
                if price.0 >= amount.0.saturating_mul(anchor.whole_months(&part).into()) {
                    let paid = position + anchor.whole_months(&Period { until: part.until.min(end), ..part });
                    through = through.max(paid);
                    before = if position < passed { before.max(paid) } else { before };
                }
            }
        }
        through.min(months) - before.min(months)
    }

    fn charges(&self, cycle: CycleId) -> impl Iterator<Item = (&ScheduledFee, FeePart)> {
        let period = self.calendar.period(cycle);
        self.fees.iter().flat_map(move |(_, scheduled)| {
            let parts = scheduled.fee.due_in(&period, scheduled.quantity, &scheduled.schedule, Timestamp::END, false);
            parts.into_iter().flatten().filter(|part| part.amount > Money::ZERO).map(move |part| (scheduled, part))
        })
    }
}
