//! Resolves the time zone, start date, billing day and trial of a sign-up, with the defaults of its catalogue.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::money::Quantity;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::plan::PlanAnchor;
use reckoner_core::pricing::sign_up::BillingDay;
use reckoner_files::documents::zones::calendar_in;
use reckoner_sdk::proto::CreateCustomerRequest;
use reckoner_shard::machine::command::SignUpDates;
use reckoner_terms::subscriptions::plan_months::needs_plan_months;
use reckoner_terms::subscriptions::subscription::PlanSubscription;
use reckoner_terms::subscriptions::timeline::timeline;

/// How far ahead a customer may begin: its first cycle never changes, so a mistyped year would take its name for good.
const AHEAD_MAX_NS: i64 = 366 * DAY;

const CACHED_ZONES_MAX: usize = 4_096;

/// When the customer of one row starts.
pub(super) struct RowDates {
    pub zone: Calendar,
    pub first: CycleId,
    /// The day within that cycle, from 1.
    pub day: u8,
    pub dates: SignUpDates,
    pub needs_plan_months: bool,
}

/// Reads the dates of one call's rows.
pub(super) struct DateReader {
    now: Timestamp,
    /// A single sign-up starts today by default.
    is_single: bool,
}

impl DateReader {
    pub fn new(now: Timestamp, is_single: bool) -> DateReader {
        DateReader { now, is_single }
    }

    /// `since` is the start date of the row, or else that of its import.
    pub fn read(&self, row: &CreateCustomerRequest, since: &str, catalogue: &Catalogue) -> Result<RowDates, Refusal> {
        let zone = given(&row.zone).or(catalogue.sign_up.zone.as_deref()).unwrap_or_default();
        let (is_dated, since) = (!since.is_empty(), self.start_date(since, zone)?);
        let trial_until =
            given(&row.trial_until).map(|text| date("trial_until", text, "the first paid day")).transpose()?;
        if row.plan.is_empty() && (trial_until.is_some() || row.at_once == Some(true)) {
            return Err(invalid("`trial_until` and `at_once` need a `plan`; name the plan, or omit them"));
        }
        let phases = |calendar: &Calendar| {
            let plan = PlanSubscription {
                version: None,
                plan: row.plan.as_str().into(),
                seats: Quantity::ZERO,
                trial_until,
                changes: Vec::new(),
                restarts: None,
                parent: None,
                by_plan_month: false,
            };
            timeline(&plan, &Span { from: since, to: None }, catalogue, calendar)
        };

        // Data frames write a column of numbers with gaps as decimals.
        let rule =
            given(&row.day).map(|day| day.strip_suffix(".0").unwrap_or(day)).or(catalogue.sign_up.day.as_deref());
        let rule = rule.map(str::parse).transpose().map_err(|why| invalid(format!("{why}; {}", BillingDay::HELP)))?;
        let versions = catalogue.plan(&row.plan);
        let first_phase = if versions.is_empty() { None } else { phases(&Calendar::default()).first().copied() };
        let [start_day, paid_day] =
            [since, first_phase.map_or(since, |phase| phase.joined)].map(|day| day.date().day() as u8);
        let billing_day = match rule {
            Some(BillingDay::Fixed(day)) => day,
            Some(BillingDay::Start) => start_day,
            Some(BillingDay::FirstCharge) => paid_day,
            None if first_phase.is_none_or(|phase| phase.plan.anchor != PlanAnchor::Start) => 1,
            // The trial would lie in a cycle from before the plan.
            None if start_day < paid_day && versions[0].effective.cycle() == since.cycle() => start_day,
            None => paid_day,
        };
        let calendar = Calendar::default().with_day(billing_day).map_err(invalid)?;
        let first = calendar.cycle_of(since);
        let dates = SignUpDates {
            billing_day: (billing_day > 1).then_some(billing_day.into()),
            trial_until: trial_until.map(|day| (day.0 / DAY) as u32),
            names_zone: !row.zone.is_empty(),
            // A day that follows from today differs when the request is repeated tomorrow.
            names_day: !row.day.is_empty() && (is_dated || matches!(rule, Some(BillingDay::Fixed(_)))),
            names_at_once: row.at_once.is_some(),
        };
        Ok(RowDates {
            zone: zone_from(zone, first)?,
            first,
            day: ((since.0 - calendar.start(first).0) / DAY + 1) as u8,
            dates,
            needs_plan_months: first_phase.is_some_and(|phase| phase.plan.anchor == PlanAnchor::Start)
                && needs_plan_months(&phases(&calendar), catalogue, &calendar)?,
        })
    }

    fn start_date(&self, text: &str, zone: &str) -> Result<Timestamp, Refusal> {
        let since = match text {
            "" if self.is_single => Timestamp(zone_from(zone, self.now.cycle())?.local(self.now).0 / DAY * DAY),
            "" => return Err(invalid("the row has no start date; set `since` in the row or for the whole import")),
            text => date("since", text, "the customer's start date")?,
        };
        if since.0 > self.now.0.saturating_add(AHEAD_MAX_NS) {
            return Err(invalid(format!(
                "the start date {text} (`since`) is more than a year in the future; check the year"
            )));
        }
        Ok(since)
    }
}

/// A time zone with its offsets from a cycle on. Listing those is slow, so they are cached.
fn zone_from(name: &str, first: CycleId) -> Result<Calendar, Refusal> {
    static ZONES: Mutex<BTreeMap<(String, CycleId), Calendar>> = Mutex::new(BTreeMap::new());
    let key = (name.to_owned(), first);
    if let Some(known) = ZONES.lock().get(&key) {
        return Ok(known.clone());
    }
    let zone = calendar_in(name, first)
        .map_err(|why| invalid(format!("{why}; set `zone` to a name such as Europe/Berlin, or to +05:30")))?;
    let mut zones = ZONES.lock();
    if zones.len() >= CACHED_ZONES_MAX {
        zones.clear();
    }
    Ok(zones.entry(key).or_insert(zone).clone())
}

fn date(field: &str, text: &str, meaning: &str) -> Result<Timestamp, Refusal> {
    text.parse().ok().filter(|day: &Timestamp| day.0 % DAY == 0 && day.check_range("day").is_ok()).ok_or_else(|| {
        invalid(format!("'{text:.40}' is not a valid value for `{field}`; use {meaning}, such as 2026-09-18"))
    })
}

fn given(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

fn invalid(detail: impl Into<String>) -> Refusal {
    Refusal::new(Reason::InvalidValue, detail.into())
}
