//! Sets, moves or withdraws a customer's end date. The final bill is the ordinary close of the last cycle, which
//! becomes due on that date.

use std::sync::Arc;

use reckoner_core::account::document::check_end_date;
use reckoner_core::account::end_date::last_cycle;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_ledger::day::Day;

use super::request::OffboardingAction;
use crate::machine::command::Done;
use crate::machine::customers::hierarchies::add_members;
use crate::machine::query::View;
use crate::machine::record::root_row::NO_DOCUMENT;
use crate::machine::state::{LiveSlot, RootRow, SlotData};

/// Sets the end date to tomorrow, so that today's usage can still arrive. The caller then closes the last cycle. An end
/// date that has come stays as it is.
pub(super) fn end_now(live: &mut LiveSlot, number: u32, (now, machine): (Timestamp, u32)) -> Result<Done, Refusal> {
    let day = day_of_end_now(&live.data, &live.data.roots[number].row(), (now, machine));
    day.map_or(Ok(Done::Unchanged), |day| set_end(live, number, Some(day), now))
}

fn day_of_end_now(data: &SlotData, row: &RootRow, (now, machine): (Timestamp, u32)) -> Option<Timestamp> {
    if row.cycles.has_ended() || row.hierarchy.end_reached(now).is_some() {
        return None;
    }
    let today = Day::of(row.hierarchy.calendar.local(now));
    Some(match supports(machine, Feature::CompleteOffboarding) {
        true => today.plus(1).start(),
        false => earliest_end(data, row, now).0.clamp(today.start(), today.plus(1).start()),
    })
}

impl View {
    /// The last cycle and the end date that an action would set. `None` if it would not give the customer a new last
    /// cycle.
    pub fn new_end(
        &self,
        root: &AccountId,
        action: OffboardingAction,
        now: Timestamp,
    ) -> Result<Option<(CycleId, Timestamp)>, Refusal> {
        let (data, row) = (self.slot_of_root(root)?, self.root_row(root)?);
        let day = match action {
            OffboardingAction::EndOn(day) => Some(day.start()),
            OffboardingAction::EndNow => day_of_end_now(data, &row, (now, self.machine)),
            _ => None,
        };
        let Some(day) = day.filter(|day| !row.cycles.has_ended() && row.cycles.ends_on != Some(*day)) else {
            return Ok(None);
        };
        check_day(data, &row, day, now)?;
        let last = last_cycle(&row.hierarchy.calendar, day);
        Ok((row.cycles.last() != Some(last)).then_some((last, day)))
    }
}

/// Sets the end date, or withdraws it.
pub(super) fn set_end(
    live: &mut LiveSlot,
    number: u32,
    ends_on: Option<Timestamp>,
    now: Timestamp,
) -> Result<Done, Refusal> {
    let row = live.data.roots[number].row();
    if row.hierarchy.ends_on == ends_on {
        return Ok(Done::Unchanged);
    }
    if let Some(day) = row.hierarchy.ends_on.filter(|_| row.cycles.has_ended()) {
        let detail = format!(
            "the end date of customer '{}' is {} and cannot change, because the last cycle is closed; issue a credit \
             note to charge less, or create a new customer to continue the service",
            row.hierarchy.root,
            day.date()
        );
        return Err(Refusal::new(Reason::CycleClosed, detail));
    }
    ends_on.map_or(Ok(()), |day| check_day(&live.data, &row, day, now))?;

    live.thaw();
    let is_unlisted = live.data.roots[number].is_unlisted();
    let row = live.row_mut(number);
    row.is_imported |= is_unlisted;
    row.document = NO_DOCUMENT;
    Arc::make_mut(&mut row.hierarchy).ends_on = ends_on;
    let cycles = Arc::make_mut(&mut row.cycles);
    cycles.ends_on = ends_on;
    cycles.retry_unbillable();

    // If the last cycle is already closed, a correction settles the fees and commitments that end with it.
    if cycles.has_ended() {
        cycles.note_late(cycles.open.previous());
        cycles.late.values_mut().for_each(|late| late.due = true);
    }
    let hierarchy = row.hierarchy.clone();
    add_members(live, number, &hierarchy);
    Ok(Done::Changed)
}

fn check_day(data: &SlotData, row: &RootRow, day: Timestamp, now: Timestamp) -> Result<(), Refusal> {
    let (earliest, why) = earliest_end(data, row, now);
    if day < earliest {
        let detail = format!(
            "customer '{}' cannot end that early, because {why}; the earliest possible end date is {}",
            row.hierarchy.root,
            earliest.date()
        );
        return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
    }
    check_end_date(&row.hierarchy.calendar, row.cycles.first, day)
        .map_err(|why| Refusal::new(Reason::InvalidValue, why))
}

/// The earliest end date that leaves no counted or held usage and no bill after the end, and the reason for it.
fn earliest_end(data: &SlotData, row: &RootRow, now: Timestamp) -> (Timestamp, String) {
    let (cycles, calendar) = (&row.cycles, &row.hierarchy.calendar);
    let second_day = |cycle| Timestamp(calendar.start(cycle).0 + DAY);
    let start = match cycles.open == cycles.first {
        true => (second_day(cycles.first), format!("its first cycle is {}", cycles.first)),
        false => (calendar.start(cycles.open), format!("cycle {} is closed", cycles.open.previous())),
    };
    let billed = cycles.off_cycle.iter().map(|own| own.run.cycle).max();
    let billed = billed.map(|cycle| (second_day(cycle), format!("it has a bill in cycle {cycle}")));
    let used = last_day_with_usage(data, row, now)
        .map(|day| (day.plus(1).start(), format!("it has usage dated {day} or later")));
    let customer = data.root_number(&row.hierarchy.root).ok();
    let held = data.holds.as_ref().zip(customer).and_then(|(holds, customer)| holds.latest_time(customer, None, now));
    let held = held.map(|time| Day::of(calendar.local(time)));
    let held = held.map(|day| (day.plus(1).start(), format!("it has authorized usage dated {day}")));
    billed.into_iter().chain(used).chain(held).fold(start, Ord::max)
}

/// The latest day of the open cycles that has usage. Usage without a day stands for the first of its cycle.
fn last_day_with_usage(data: &SlotData, row: &RootRow, now: Timestamp) -> Option<Day> {
    let mut latest = None;
    for cycle in row.cycles.counting(now) {
        let period = row.hierarchy.calendar.period(cycle);
        for series in data.series.members_from(row.newest).flat_map(|member| data.series.series_of(member)) {
            // A sum that corrections have reduced to zero does not count.
            let meter = data.meter_of(series);
            let times = data.usage_times(series, (cycle.ordinal(), &period)).into_iter();
            let used = times.filter(|(_, cell)| cell.value != 0 || meter.join().is_some());
            latest = latest.max(used.map(|(time, _)| time.from).max());
        }
    }
    latest.map(Day::of)
}
