//! Fees: amounts for a part of the calendar, and how much of one is due (BILLING.md decision 2). Who takes a fee, and
//! from when to when, is a contract's business: `contract/subscription.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ethnum::I256;

use super::active::Span;
use super::anchor::Anchor;
use super::catalogue::{Convert, Fee, Lookup, Meter, MeterIndex, Price, PriceIndex, SeriesPattern, Sku, SkuIndex};
use super::compile::Compiler;
use super::compile_ladder::number;
use super::document::{Aggregation, Bucket, LevelDocument};
use super::document_fee::{FeeDocument, FeeDue, FeePeriod, Prorate};
use super::limits::FEE_MAX;
use super::selector::Pattern;
use crate::base::calendar::Calendar;
use crate::base::id::{MeterId, PriceId, SkuId, check_name};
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
    /// Below zero where a fee paid in advance is taken back.
    pub amount: Money,
    /// Where that was paid in an earlier cycle: what of it comes back is this share of what was paid.
    pub returned: Option<UnusedShare>,
}

/// A share of what a period cost that was paid in advance, by lengths of time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnusedShare {
    unused: i64,
    whole: i64,
}

impl UnusedShare {
    /// What comes back of an amount that was paid, above zero. `None` on overflow, which an amount of that size
    /// excludes.
    pub fn of(&self, paid: Money) -> Option<Money> {
        multiply_divide(paid.0, self.unused.into(), self.whole.into(), Rounding::HalfUp).map(Money)
    }
}

/// When a fee is taken, in local time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// The fee is charged and settled at these times.
    pub span: Span,
    /// It is charged for this time, which differs from the span only within the first period and the last.
    pub paid: Span,
    pub anchor: Anchor,
}

impl Schedule {
    /// A fee that is paid for the time that it is taken, by a customer's calendar.
    pub fn of(span: Span, calendar: &Calendar) -> Schedule {
        Schedule { span, paid: span, anchor: Anchor::of_calendar(calendar) }
    }

    /// The same for a part of its span.
    pub fn within(&self, part: Span) -> Schedule {
        let from = if part.from == self.span.from { self.paid.from } else { part.from };
        let to = if part.to == self.span.to { self.paid.to } else { part.to };
        Schedule { span: part, paid: Span { from, to }, anchor: self.anchor }
    }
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
        let Schedule { span, paid, anchor } = schedule;

        // A one-time fee is due in full when the subscription begins.
        if self.period == FeePeriod::Once {
            let whole = Period { from: span.from, until: span.from };
            let amount = self.share(quantity, &whole, &whole)?;
            let is_due = cycle.contains(span.from) && span.from <= by && !amount.is_zero();
            let due = is_due.then_some(FeePart { of: whole, part: whole, amount, returned: None });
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
            let (charged, used) = (Period { from: first, until: of.until }, Period { from: first, until: last });
            let cost = |part: &Period| match part.from < part.until {
                true => self.share(quantity, part, &of),
                false => Some(Money::ZERO),
            };

            if self.due == FeeDue::Arrears {
                // An end within the period makes it due at once.
                let is_due = if ends_early { has_end } else { cycle.from < of.until && of.until <= cycle.until };
                let part = if by < end { Period { until: last.min(by), ..used } } else { used };
                if is_due && begin < by {
                    parts.push(FeePart { of, part, amount: cost(&part)?, returned: None });
                }
                continue;
            }

            // The rest of the period is charged at once; an early end returns the unused part.
            let (whole, is_new) = (cost(&charged)?, cycle.contains(begin));
            if is_new && begin <= by {
                parts.push(FeePart { of, part: charged, amount: whole, returned: None });
            }
            if has_end && ends_early && end <= by {
                let (amount, part) = (cost(&used)?.checked_sub(whole)?, Period { from: last, until: of.until });
                let returned = if is_new { None } else { Some(self.unused(&used, &charged, &of)) };
                parts.push(FeePart { of, part, amount, returned });
            }
        }
        parts.retain(|part| !part.amount.is_zero() || part.returned.is_some_and(|own| own.unused != 0));
        Some(parts)
    }

    /// What of a paid part was not used, whatever the fee has come to cost since. Whether any of it comes back is known
    /// since it was paid; a fee that is not prorated any more goes by days.
    fn unused(&self, used: &Period, paid: &Period, of: &Period) -> UnusedShare {
        let (used, paid) = (self.lengths(used, of).0, self.lengths(paid, of).0);
        UnusedShare { unused: paid - used, whole: paid }
    }

    /// How long a part of a period is, and the period, in nanoseconds.
    fn lengths(&self, part: &Period, of: &Period) -> (i64, i64) {
        let whole = self.days.map_or(of.until.0 - of.from.0, |days| i64::from(days) * DAY);
        (if part == of { whole } else { whole.min(part.until.0 - part.from.0) }, whole)
    }

    /// Whether an instant lies within one of its periods, and not where it begins.
    pub fn goes_on_at(&self, at: Timestamp, calendar: &Calendar) -> bool {
        Anchor::of_calendar(calendar).period(self.period, at).from < at
    }

    /// What `part` of the period `of` costs.
    fn share(&self, quantity: Quantity, part: &Period, of: &Period) -> Option<Money> {
        let (active, whole) = match self.period {
            FeePeriod::Day => (part.until.0 - part.from.0, DAY),
            _ if part == of || self.prorate == Prorate::None => (1, 1),
            _ => self.lengths(part, of),
        };
        // 10^21 * 10^21 * 3.2 * 10^16 stays far below 256 bits.
        let product = I256::from(self.amount.0) * I256::from(quantity.0) * I256::from(active);
        let amount = divide(product, I256::from(power_of_ten(SCALE)) * I256::from(whole), Rounding::HalfUp);
        i128::try_from(amount).ok().map(Money)
    }
}

fn day_of(at: Timestamp) -> Timestamp {
    Timestamp(at.0.div_euclid(DAY) * DAY)
}

impl Compiler<'_> {
    /// Reads the fees. Each stands among the meters, SKUs and prices behind all that the document declares, so that
    /// what is said of SKUs can be said of it; no record reaches it.
    pub(super) fn fees(
        &mut self,
        meters: &mut Vec<Meter>,
        skus: &mut Vec<Sku>,
        prices: &mut Vec<Price>,
        declared: &Lookup<SkuIndex>,
    ) -> (Vec<Fee>, BTreeMap<Arc<str>, u32>) {
        let (mut fees, mut ids, mut seen) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
        for (index, fee) in self.document.fees.iter().enumerate() {
            let path = self.top.key("fees").index(index);
            self.unique("fee", "fees", &fee.id, index, &mut seen);
            if let Some(SkuIndex(sku)) = declared.get(fee.id.as_str()) {
                let message = format!("fee {} has the id of a sku (skus[{sku}])", fee.id);
                self.problems.error(&path.key("id"), message, "give it another; bills show both in one column");
            }
            if fee.per_seat || fee.free_seats.is_some() {
                let message = format!("fee {} counts seats, which only subscriptions to plans have", fee.id);
                self.problems.error(&path, message, "put it in a plan, or subscribe to it with a quantity");
            }
            let Some(own) = self.add_fee(fee, &path, meters, skus, prices) else { continue };
            ids.entry(fee.id.as_str().into()).or_insert(fees.len() as u32);
            fees.push(own);
        }
        (fees, ids)
    }

    /// Reads a fee, and adds its meter, its SKU and a price of nothing.
    pub(super) fn add_fee(
        &mut self,
        fee: &FeeDocument,
        path: &crate::base::problem::DocumentPath,
        meters: &mut Vec<Meter>,
        skus: &mut Vec<Sku>,
        prices: &mut Vec<Price>,
    ) -> Option<Fee> {
        let (fee, meter, sku) = self.fee(fee, path, meters.len(), skus.len())?;
        let id = PriceId::new(sku.id.as_str()).unwrap_or_else(|_| super::compile::unnamed());
        skus.push(Sku { price: PriceIndex(prices.len() as u32), ..sku });
        prices.push(Price::per_unit(id, Rate::ZERO));
        meters.push(meter);
        Some(fee)
    }

    fn fee(
        &mut self,
        fee: &FeeDocument,
        path: &crate::base::problem::DocumentPath,
        meter: usize,
        sku: usize,
    ) -> Option<(Fee, Meter, Sku)> {
        let id = self.read(SkuId::new(&fee.id), &path.key("id"))?;
        self.read(check_name("service", &fee.service), &path.key("service"))?;
        self.read(check_name("unit", &fee.unit), &path.key("unit"))?;
        let amount = number(&fee.amount, "amount", FEE_MAX, &path.key("amount"), &mut self.problems);

        // The options for proration must fit the period.
        if fee.period == FeePeriod::Once && (fee.due != FeeDue::Arrears || fee.prorate != Prorate::Days) {
            let message = format!("fee {} is due once, so it is neither in advance nor prorated", fee.id);
            self.problems.error(path, message, "drop in and prorate, or give it a period");
        }
        if fee.period == FeePeriod::Day
            && (fee.due != FeeDue::Arrears || fee.prorate == Prorate::None || fee.days.is_some())
        {
            let message = format!("fee {} is due by the day, so it is in arrears and for the days that it has", fee.id);
            self.problems.error(path, message, "drop in, prorate and days");
        }
        if let Some(days) = fee.days
            && (!(1..=366).contains(&days) || fee.prorate != Prorate::Days || fee.period == FeePeriod::Once)
        {
            let message = format!("fee {} divides by {days} days", fee.id);
            self.problems.error(&path.key("days"), message, "state 1 to 366, with a period and prorate: days");
        }

        // The fee gets a meter and a SKU of its own, so that bills and scopes treat it like usage.
        let (service, usage_type): (Arc<str>, Arc<str>) = (fee.service.as_str().into(), fee.id.as_str().into());
        let own = Fee {
            sku: SkuIndex(sku as u32),
            meter: MeterIndex(meter as u32),
            amount,
            period: fee.period,
            due: fee.due,
            prorate: fee.prorate,
            days: fee.days,
        };
        let meter = Meter {
            id: self.read(MeterId::new(&fee.id), &path.key("id"))?,
            service: service.clone(),
            usage_type: usage_type.clone(),
            operation: Pattern::Any,
            region: Pattern::Any,
            aggregation: Aggregation::Sum,
            scale: 0,
            bucket: Bucket::Month,
            level: LevelDocument::default(),
            of_amount: false,
            keeps_records: false,
            spreads: false,
            each_record: None,
            is_signed: false,
            round: None,
            attributes: Vec::new(),
            // Nothing is ever counted.
            ceiling: 0,
            chooses_tiers: false,
            names_hours: false,
            skus: vec![own.sku],
            skus_by_region: Lookup::default(),
            skus_of_any_region: Vec::new(),
        };
        let sku = Sku {
            id,
            name: fee.name.as_deref().map(Arc::from),
            matches: SeriesPattern {
                hours: None,
                service: Pattern::Exact(service),
                usage_type: Pattern::Exact(usage_type),
                operation: Pattern::Any,
                region: Pattern::Any,
                attributes: BTreeMap::new(),
            },
            unit: fee.unit.as_str().into(),
            convert: Convert { divide: Quantity::ONE, by_hours_of_cycle: false },
            price: PriceIndex(0),
            pools: Vec::new(),
        };
        Some((own, meter, sku))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::time::CycleId;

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
