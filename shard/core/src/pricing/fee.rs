//! Fees: amounts for a part of the calendar, and how much of one is due (docs/pricing/rules/recurring-fees.md). Who
//! takes a fee, and from when to when, is a contract's business: `reckoner_terms::subscriptions`.

use std::collections::BTreeSet;

use ethnum::I256;

use super::active::Span;
use super::anchor::Anchor;
use super::catalogue::{Fee, PlanFee};
use super::document::fee::{FeeDue, FeePeriod, Prorate};
use crate::base::calendar::Calendar;
use crate::base::money::{Money, Quantity, Rate, SCALE};
use crate::base::time::{DAY, Period, Timestamp};
use crate::base::wide::{Rounding, divide, multiply_divide, power_of_ten};

/// A part of a fee that is due in some cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FeePart {
    /// The whole period.
    pub of: Period,
    /// What of it is charged, or taken back.
    pub part: Period,
    /// Of how many of the fee; above zero.
    pub quantity: Quantity,
    /// Below zero where a fee paid in advance is taken back.
    pub amount: Money,
    /// Where that was paid in an earlier cycle: this share comes back of what the parts before it left of the payment.
    pub returned: Option<UnusedShare>,
}

/// A share of what a period cost that was paid in advance, by quantities and lengths of time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnusedShare {
    unused: i128,
    whole: i128,
}

impl UnusedShare {
    /// What comes back of an amount that was paid, above zero. `None` on overflow, which an amount of that size
    /// excludes.
    pub fn of(&self, paid: Money) -> Option<Money> {
        multiply_divide(paid.0, self.unused, self.whole.max(1), Rounding::HalfUp).map(Money)
    }
}

/// The share of a payment that a coupon took off, all of it for the days before the `rest` of the period.
#[derive(Clone, Copy, Debug)]
pub struct CouponShare {
    pub rest: Period,
    pub share: Rate,
}

/// When a fee is taken, in local time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// The fee is charged and settled at these times.
    pub span: Span,
    /// It is charged for this time, which differs from the span only within the first period and the last.
    pub paid: Span,
    pub anchor: Anchor,
    /// The start of the fees that this one follows without a gap. They share the fixed `days` of a period with it.
    pub follows: Option<Timestamp>,
    /// What is given up of a fee in advance before the span ends, oldest first.
    pub reductions: Vec<Reduction>,
    /// The shares that are taken off the fee on some days. Less was paid for those, so less comes back of them.
    pub discounts: Vec<(Span, Rate)>,
    /// The end of the term that a one-time fee pays for. Only the upfront fee of a reservation has one.
    pub term_end: Option<Timestamp>,
}

/// A quantity of a fee that was paid in advance and is given up within its period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reduction {
    /// The day on which it is settled.
    pub day: Timestamp,
    /// Without an end, the rest of the period comes back at once. With one, each cycle gives back its own days.
    pub span: Span,
    pub quantity: Quantity,
}

impl Schedule {
    /// A fee that is paid for the time that it is taken, by a customer's calendar.
    pub fn of(span: Span, calendar: &Calendar) -> Schedule {
        Schedule::anchored(span, span, Anchor::of_calendar(calendar))
    }

    /// A fee that is taken whole and without discounts.
    pub fn anchored(span: Span, paid: Span, anchor: Anchor) -> Schedule {
        Schedule { span, paid, anchor, follows: None, reductions: Vec::new(), discounts: Vec::new(), term_end: None }
    }

    /// The same for a part of its span.
    pub fn within(&self, part: Span) -> Schedule {
        let from = if part.from == self.span.from { self.paid.from } else { part.from };
        let to = if part.to == self.span.to { self.paid.to } else { part.to };
        let follows = self.follows.filter(|_| part.from == self.span.from);
        Schedule { span: part, paid: Span { from, to }, follows, ..self.clone() }
    }
}

/// A period of a fee in advance, as one cycle sees it.
struct PrepaidPeriod<'c> {
    of: Period,
    /// The day from which its days count.
    origin: Timestamp,
    /// What of it was charged, and the day of that.
    charged: Period,
    begin: Timestamp,
    /// The day on which the fee ends within the period, and from when it is not paid for then.
    end: Option<(Timestamp, Timestamp)>,
    coupons: &'c [CouponShare],
}

impl Fee {
    /// What of `quantity` of the fee is due in a cycle, as far as it is known `by` a time; in order of time. The cycle
    /// that `is_last` of a contract also settles what ends with it. `None` on overflow, which the limits exclude.
    pub fn due_in(
        &self,
        cycle: &Period,
        quantity: Quantity,
        schedule: &Schedule,
        by: Timestamp,
        is_last: bool,
    ) -> Option<Vec<FeePart>> {
        self.due_after_coupons(cycle, quantity, (schedule, &[]), by, is_last)
    }

    /// The same for a fee whose earlier charges had `coupons`.
    pub fn due_after_coupons(
        &self,
        cycle: &Period,
        quantity: Quantity,
        (schedule, coupons): (&Schedule, &[CouponShare]),
        by: Timestamp,
        is_last: bool,
    ) -> Option<Vec<FeePart>> {
        let Schedule { span, paid, anchor, .. } = schedule;

        // A one-time fee is due in full when the subscription begins.
        if self.period == FeePeriod::Once {
            let whole = Period { from: span.from, until: schedule.term_end.unwrap_or(span.from) };
            let amount = self.share(quantity, &whole, (&whole, whole.from))?;
            let is_due = cycle.contains(span.from) && span.from <= by && !amount.is_zero();
            let due = is_due.then_some(FeePart { of: whole, part: whole, quantity, amount, returned: None });
            return Some(due.into_iter().collect());
        }

        // Only proration by time counts parts of a day.
        let at = |time: Timestamp| if self.prorate == Prorate::Time { time } else { day_of(time) };
        let (from, end, by) = (at(span.from), span.to.map_or(Timestamp(i64::MAX), at), at(by));
        let has_end = cycle.contains(end) || is_last && end == cycle.until;

        // Every fee period that overlaps the cycle may have a part due.
        let mut parts = Vec::new();
        let first = if self.period == FeePeriod::Day { *cycle } else { anchor.period(self.period, cycle.from) };
        let periods = std::iter::successors(Some(first), |of| {
            Some(anchor.period(self.period, of.until)).filter(|next| next.from < cycle.until)
        });
        for of in periods.filter(|of| from.max(of.from) < end.min(of.until)) {
            let (begin, ends_early) = (from.max(of.from), end < of.until);
            let first = if from > of.from { at(paid.from).max(of.from) } else { of.from };
            let last = paid.to.filter(|_| ends_early).map_or(of.until, |to| at(to).clamp(first, of.until));
            let origin = schedule.follows.map_or(first, |start| at(start).clamp(of.from, first));

            if self.due == FeeDue::Arrears {
                // An end within the period makes it due at once.
                let is_due = if ends_early { has_end } else { cycle.from < of.until && of.until <= cycle.until };
                let part = Period { from: first, until: if by < end { last.min(by) } else { last } };
                if is_due && begin < by {
                    parts.push(FeePart {
                        of,
                        part,
                        quantity,
                        amount: self.cost(quantity, &part, (&of, origin))?,
                        returned: None,
                    });
                }
                continue;
            }

            // The rest of the period is charged at once, and what is given up of it comes back.
            let charged = Period { from: first, until: of.until };
            if cycle.contains(begin) && begin <= by {
                let amount = self.cost(quantity, &charged, (&of, origin))?;
                parts.push(FeePart { of, part: charged, quantity, amount, returned: None });
            }
            let period = PrepaidPeriod { of, origin, charged, begin, end: ends_early.then_some((end, last)), coupons };
            let due_until = if has_end { Timestamp(cycle.until.0 + 1) } else { cycle.until };
            self.add_returns(&mut parts, &period, (quantity, schedule), cycle, |day| day < due_until && day <= by)?;
        }
        parts.retain(|part| !part.amount.is_zero() || part.returned.is_some_and(|own| own.unused != 0));
        Some(parts)
    }

    /// Adds what comes back of a period in a cycle, on the days that are due. `None` on overflow.
    fn add_returns(
        &self,
        parts: &mut Vec<FeePart>,
        period: &PrepaidPeriod<'_>,
        (quantity, schedule): (Quantity, &Schedule),
        cycle: &Period,
        is_due: impl Fn(Timestamp) -> bool,
    ) -> Option<()> {
        let PrepaidPeriod { of, origin, charged, begin, .. } = period;
        let returns = period.returns(quantity, &schedule.reductions, cycle);
        if returns.is_empty() {
            return Some(());
        }

        // A day of a seat weighs what was paid for it. At most 3.2 * 10^16 nanoseconds of 10^21.
        let weight =
            |part: &Period, quantity: Quantity| self.weight_of(part, period, schedule)?.checked_mul(quantity.0);
        let cost_until = |until: Timestamp, quantity| self.cost(quantity, &Period { until, ..*charged }, (of, *origin));
        let mut whole = weight(charged, quantity)?;
        for (day, part, quantity) in returns.into_iter().filter(|(day, ..)| is_due(*day)) {
            let unused = weight(&part, quantity)?.min(whole);
            if day >= cycle.from {
                let amount = cost_until(part.from, quantity)?.checked_sub(cost_until(part.until, quantity)?)?;
                let returned = (!cycle.contains(*begin)).then_some(UnusedShare { unused, whole });
                parts.push(FeePart { of: *of, part, quantity, amount, returned });
            }
            whole -= unused;
        }
        Some(())
    }

    /// The [`Fee::paid_length`] of a part, less each coupon's share as far as the part has that coupon's days.
    fn weight_of(&self, part: &Period, period: &PrepaidPeriod<'_>, schedule: &Schedule) -> Option<i128> {
        let charged = period.charged;
        let (mut weight, mut whole) =
            (self.paid_length(part, period, schedule)?, self.paid_length(&charged, period, schedule)?);
        let is_of_charge =
            |coupon: &&CouponShare| coupon.rest.until == charged.until && coupon.rest.from > charged.from;
        for CouponShare { rest, share } in period.coupons.iter().filter(is_of_charge) {
            let off = Money(whole).share(*share)?.0;
            let covered = (part.until.min(rest.from).0 - part.from.0).max(0);
            weight -= multiply_divide(off, covered.into(), (rest.from.0 - charged.from.0).into(), Rounding::HalfUp)?;
            whole -= off;
        }
        Some(weight.max(0))
    }

    /// How long a part of what was charged is, in nanoseconds, each counted by what discounts leave of it. Whether any
    /// of it comes back is known since it was paid, so a fee that is not prorated any more goes by days.
    fn paid_length(&self, part: &Period, period: &PrepaidPeriod<'_>, schedule: &Schedule) -> Option<i128> {
        let length_until =
            |until: Timestamp| self.lengths(&Period { until, ..period.charged }, (&period.of, period.origin)).0;
        let bounds = schedule.discounts.iter().flat_map(|(span, _)| [span.from, span.end()]);
        let bounds: BTreeSet<_> = bounds.filter(|at| part.contains(*at)).chain([part.from, part.until]).collect();
        let mut sum = 0;
        for (from, until) in bounds.iter().zip(bounds.iter().skip(1)) {
            let mut shares = schedule.discounts.iter().filter(|(span, _)| span.contains(*from));
            let length = Money((length_until(*until) - length_until(*from)).into());
            sum += shares.try_fold(length, |left, (_, share)| left.checked_sub(left.share(*share)?))?.0;
        }
        Some(sum)
    }

    /// What `part` of the period `of` costs, and nothing where it is empty.
    fn cost(&self, quantity: Quantity, part: &Period, of: (&Period, Timestamp)) -> Option<Money> {
        if part.from < part.until { self.share(quantity, part, of) } else { Some(Money::ZERO) }
    }

    /// How long a part of a period is, and the period, in nanoseconds. Days count from `origin`.
    fn lengths(&self, part: &Period, (of, origin): (&Period, Timestamp)) -> (i64, i64) {
        let whole = self.days.map_or(of.until.0 - of.from.0, |days| i64::from(days) * DAY);
        let elapsed =
            |until| if (Period { from: origin, until }) == *of { whole } else { whole.min(until.0 - origin.0) };
        (elapsed(part.until) - elapsed(part.from), whole)
    }

    /// Whether an instant lies within one of its periods, and not where it begins.
    pub fn goes_on_at(&self, at: Timestamp, calendar: &Calendar) -> bool {
        Anchor::of_calendar(calendar).period(self.period, at).from < at
    }

    /// What `part` of the period `of` costs.
    fn share(&self, quantity: Quantity, part: &Period, (of, origin): (&Period, Timestamp)) -> Option<Money> {
        let (active, whole) = match self.period {
            FeePeriod::Day => (part.until.0 - part.from.0, DAY),
            _ if part == of || self.prorate == Prorate::None => (1, 1),
            _ => self.lengths(part, (of, origin)),
        };
        // 10^21 * 10^21 * 3.2 * 10^16 stays far below 256 bits.
        let product = I256::from(self.amount.0) * I256::from(quantity.0) * I256::from(active);
        let amount = divide(product, I256::from(power_of_ten(SCALE)) * I256::from(whole), Rounding::HalfUp);
        i128::try_from(amount).ok().map(Money)
    }
}

impl PlanFee {
    /// How many of it a subscription takes.
    pub fn quantity(&self, seats: Quantity) -> Quantity {
        match (self.tier, self.free_seats) {
            (Some(tier), _) => tier.charged(seats),
            (None, Some(free)) => Quantity((seats.0 - free.0).max(0)),
            (None, None) => Quantity::ONE,
        }
    }
}

impl PrepaidPeriod<'_> {
    /// The day, the part and the quantity of all that comes back of it, oldest first. A pause is cut where the cycle
    /// begins and ends.
    fn returns(&self, mut left: Quantity, all: &[Reduction], cycle: &Period) -> Vec<(Timestamp, Period, Quantity)> {
        let (mut returns, end) = (Vec::new(), self.end.map_or(self.of.until, |(day, _)| day));
        for own in all.iter().filter(|own| self.of.from <= own.day && own.day < end) {
            if own.span.to.is_none() {
                returns
                    .extend(own.span.part_of(&self.charged).map(|part| (own.day.max(self.begin), part, own.quantity)));
                left.0 -= own.quantity.0;
                continue;
            }
            let (before, within) =
                (Period { from: self.begin, until: cycle.from }, Period { from: self.begin.max(cycle.from), ..*cycle });
            let parts = [before, within].map(|time| own.span.part_of(&Period { until: time.until.min(end), ..time }));
            returns.extend(parts.into_iter().flatten().map(|part| (part.from, part, own.quantity)));
        }
        let rest = self.end.filter(|(_, from)| left.0 > 0 && *from < self.of.until);
        returns.extend(rest.map(|(day, from)| (day, Period { from, ..self.of }, left)));
        returns
    }
}

fn day_of(at: Timestamp) -> Timestamp {
    Timestamp(at.0.div_euclid(DAY) * DAY)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::time::CycleId;
    use crate::pricing::catalogue::{MeterIndex, SkuIndex};

    fn fee(period: FeePeriod, due: FeeDue, prorate: Prorate, days: Option<u32>) -> Fee {
        Fee { sku: SkuIndex(0), meter: MeterIndex(0), amount: "30".parse().unwrap(), period, due, prorate, days }
    }

    /// Each part as `from..until amount`, days of the month.
    fn check(fee: &Fee, cycle: &str, from: &str, to: &str, expected: &[&str]) {
        let to = (!to.is_empty()).then(|| to.parse().unwrap());
        let (cycle, span): (CycleId, _) = (cycle.parse().unwrap(), Span { from: from.parse().unwrap(), to });
        let parts = fee
            .due_in(&cycle.period(), Quantity::ONE, &Schedule::of(span, &Calendar::default()), cycle.end(), false)
            .unwrap();
        let day = |at: Timestamp| at.date().strftime("%m-%d").to_string();
        let shown: Vec<String> = parts
            .iter()
            .map(|part| format!("{}..{} {}", day(part.part.from), day(part.part.until), part.amount))
            .collect();
        assert_eq!(shown, expected, "{fee:?} in {cycle} from {from} to {to:?}");
    }

    #[test]
    fn months_in_arrears() {
        let month = fee(FeePeriod::Month, FeeDue::Arrears, Prorate::Days, None);
        check(&month, "2026-09", "2026-01-15", "", &["09-01..10-01 30"]);
        // 15 of 30 days; the first day counts, the end day does not.
        check(&month, "2026-09", "2026-09-16", "", &["09-16..10-01 15"]);
        check(&month, "2026-09", "2026-09-16T23:00:00Z", "2026-09-18T22:00:00Z", &["09-16..09-18 2"]);
        check(&month, "2026-09", "2026-08-01", "2026-09-01", &[]);
        check(&month, "2026-09", "2026-10-01", "", &[]);
        let fixed = fee(FeePeriod::Month, FeeDue::Arrears, Prorate::Days, Some(60));
        check(&fixed, "2026-09", "2026-09-16", "", &["09-16..10-01 7.5"]);
        check(&fixed, "2026-09", "2026-09-01", "", &["09-01..10-01 30"]);
        let whole = fee(FeePeriod::Month, FeeDue::Arrears, Prorate::None, None);
        check(&whole, "2026-09", "2026-09-30", "", &["09-30..10-01 30"]);
        let time = fee(FeePeriod::Month, FeeDue::Arrears, Prorate::Time, None);
        check(&time, "2026-09", "2026-09-30T12:00:00Z", "", &["09-30..10-01 0.5"]);
    }

    #[test]
    fn longer_and_shorter_periods() {
        let week = fee(FeePeriod::Week, FeeDue::Arrears, Prorate::Days, None);
        // September 2026 begins on a Tuesday: the week of August 31 ends on the 7th, the last one that ends by October
        // 1 on September 28. From the 12th on: 2/7, 7/7, 7/7.
        check(
            &week,
            "2026-09",
            "2026-09-12",
            "",
            &["09-12..09-14 8.571428571429", "09-14..09-21 30", "09-21..09-28 30"],
        );
        let quarter = fee(FeePeriod::Quarter, FeeDue::Arrears, Prorate::Days, None);
        check(&quarter, "2026-08", "2026-07-01", "", &[]);
        // July to September have 92 days, 46 from August 16 on.
        check(&quarter, "2026-09", "2026-08-16", "", &["08-16..10-01 15"]);
        // An end within the period makes it due at once: 31 of 92 days.
        check(&quarter, "2026-07", "2026-07-01", "2026-08-01", &[]);
        check(&quarter, "2026-08", "2026-07-01", "2026-08-01", &["07-01..08-01 10.108695652174"]);
        check(&quarter, "2026-08", "2026-07-01", "2026-08-16", &["07-01..08-16 15"]);
        check(
            &fee(FeePeriod::Once, FeeDue::Arrears, Prorate::Days, None),
            "2026-09",
            "2026-09-30",
            "",
            &["09-30..09-30 30"],
        );
        check(&fee(FeePeriod::Once, FeeDue::Arrears, Prorate::Days, None), "2026-10", "2026-09-30", "", &[]);
    }

    #[test]
    fn what_was_paid_in_advance_and_not_used_comes_back() {
        let year = fee(FeePeriod::Year, FeeDue::Advance, Prorate::Days, None);
        check(&year, "2026-01", "2026-01-01", "2026-07-01", &["01-01..01-01 30"]);
        check(&year, "2026-02", "2026-01-01", "2026-07-01", &[]);
        // July to December: 184 of 365 days.
        check(&year, "2026-07", "2026-01-01", "2026-07-01", &["07-01..01-01 -15.123287671233"]);
        // Begun on July 1: 184 of 365 days.
        check(&year, "2026-07", "2026-07-01", "", &["07-01..01-01 15.123287671233"]);
        check(&year, "2027-01", "2026-07-01", "", &["01-01..01-01 30"]);
        let month = fee(FeePeriod::Month, FeeDue::Advance, Prorate::Days, None);
        check(&month, "2026-09", "2026-09-11", "2026-09-21", &["09-11..10-01 20", "09-21..10-01 -10"]);
        let whole = fee(FeePeriod::Month, FeeDue::Advance, Prorate::None, None);
        check(&whole, "2026-09", "2026-09-11", "2026-09-21", &["09-11..10-01 30"]);
    }

    #[test]
    fn before_the_close_nothing_of_the_days_to_come_is_due() {
        let check = |fee: &Fee, from: &str, by: &str, expected: &[&str]| {
            let (cycle, span): (CycleId, _) =
                ("2026-09".parse().unwrap(), Span { from: from.parse().unwrap(), to: None });
            let schedule = Schedule::of(span, &Calendar::default());
            let parts = fee.due_in(&cycle.period(), Quantity::ONE, &schedule, by.parse().unwrap(), false).unwrap();
            assert_eq!(parts.iter().map(|part| part.amount.to_string()).collect::<Vec<_>>(), expected, "{by}");
        };
        let month = fee(FeePeriod::Month, FeeDue::Arrears, Prorate::Days, None);
        check(&month, "2026-09-01", "2026-09-16T08:00:00Z", &["15"]);
        check(&month, "2026-09-20", "2026-09-16T08:00:00Z", &[]);
        let ahead = fee(FeePeriod::Month, FeeDue::Advance, Prorate::Days, None);
        check(&ahead, "2026-09-01", "2026-09-16T08:00:00Z", &["30"]);
        check(&ahead, "2026-09-20", "2026-09-16T08:00:00Z", &[]);
        let once = fee(FeePeriod::Once, FeeDue::Arrears, Prorate::Days, None);
        check(&once, "2026-09-16T09:00:00Z", "2026-09-16T08:00:00Z", &[]);
    }

    #[test]
    fn what_comes_back_is_a_share_of_what_was_paid() {
        let quarter = fee(FeePeriod::Quarter, FeeDue::Advance, Prorate::Days, None);
        let span = Span { from: "2025-01-01".parse().unwrap(), to: Some("2025-02-01".parse().unwrap()) };
        let february: CycleId = "2025-02".parse().unwrap();
        let parts = quarter
            .due_in(&february.period(), Quantity::ONE, &Schedule::of(span, &Calendar::default()), february.end(), false)
            .unwrap();
        // 59 of 90 days of the 15 that half the price was.
        let back = parts[0].returned.unwrap().of("15".parse().unwrap()).unwrap();
        assert_eq!(back.to_string(), "9.833333333333");
    }
}
