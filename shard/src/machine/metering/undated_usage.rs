//! Handles the usage that machine version 3 counted without days. The upgrade records the day up to which it happened,
//! and no later change may divide the days before that one.

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::base::work::{APPLY_STEPS_MAX, Work};
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::document::Bucket;
use reckoner_core::pricing::document::record::EachRecord;
use reckoner_core::usage::counter::{CYCLES_AHEAD_MAX, SideKey, lane_of};
use reckoner_core::usage::day_log::{DAYS, day_number};
use reckoner_terms::contract::Contract;
use reckoner_terms::document::ContractDocument;
use reckoner_terms::subscriptions::subscription::Subscription;

use crate::machine::customers::amendment::{CatalogueOf, needs_upgrade};
use crate::machine::state::{LiveSlot, SlotData, State, UndatedUsage};

impl LiveSlot {
    /// Brings a slot to the form of a machine version.
    pub(in crate::machine) fn upgrade(&mut self, machine: u32, now: Timestamp) {
        if self.data.roots.cohorts.is_some() && supports(machine, Feature::DayLogs) && !self.data.series.rows.is_empty()
        {
            self.thaw();
            self.data.undated_usage = Some(UndatedUsage { until: now, customers: self.data.roots.len() as u32 });
            (0..self.data.roots.len() as u32).for_each(|customer| self.data.mark_undated(customer, now));
        }
        self.upgrade_customers(machine);
    }
}

impl SlotData {
    /// Notes the last day of a customer's usage in the running cycle. That of other cycles can be of any day.
    ///
    /// It is yesterday, so that a change from today leaves the usage alone, unless a plan has begun today.
    fn mark_undated(&mut self, number: u32, now: Timestamp) {
        let Some(customer) = Some(&self.roots[number]).filter(|customer| customer.series() > 0) else { return };
        let local = customer.calendar().local(now).clamp(Timestamp::FIRST, Timestamp(Timestamp::END.0 - 1));
        let cycle = customer.calendar().cycle_of(local);
        let contract = customer.row().contract_at(cycle).and_then(|version| version.compile().ok());
        let starts_today = |plan: &Subscription| plan.span.from.0.div_euclid(DAY) == local.0.div_euclid(DAY);
        let has_new_plan = contract.is_some_and(|contract| contract.plans().any(|(plan, _)| starts_today(plan)));
        let last = if has_new_plan { local } else { Timestamp(local.0 - DAY) };
        let day = DAYS + day_number(&customer.calendar().period(cycle), last);

        let counting = customer.open().ordinal()..=customer.open().ordinal() + CYCLES_AHEAD_MAX;
        let members = self.series.members_from(customer.newest()).filter(|_| counting.contains(&cycle.ordinal()));
        for series in Vec::from_iter(members.flat_map(|member| self.series.series_of(member))) {
            self.mark_series(series, cycle.ordinal(), day);
        }
    }

    fn mark_series(&mut self, number: u32, ordinal: u32, day: u16) {
        if self.meter_of(number).bucket_in(ordinal) != Bucket::Month {
            return;
        }
        let counters = &mut self.counters;
        if counters.lanes[lane_of(ordinal)].read(number).1 > 0 {
            counters.lanes[lane_of(ordinal)].date(number, day);
        }
        let sizes = Vec::from_iter(counters.buckets.of(number, ordinal));
        counters.buckets.forget(number, ordinal);
        for (key, cell) in sizes {
            let bucket = key.bucket.map(|size| EachRecord::with_time(size, day));
            counters.buckets.restore(SideKey { bucket, ..key }, cell);
        }
    }

    /// The local day of the upgrade, if a customer may have usage from before it.
    pub(in crate::machine) fn upgrade_day(&self, customer: u32) -> Option<Timestamp> {
        let undated = self.undated_usage.filter(|undated| customer < undated.customers)?;
        let root = Some(&self.roots[customer]).filter(|root| root.series() > 0)?;
        Some(Timestamp(root.calendar().local(undated.until).0.div_euclid(DAY) * DAY))
    }

    /// Rejects a change of plans from a local `day` that would divide usage without days.
    pub(in crate::machine) fn check_plan_day(&self, customer: u32, day: Timestamp) -> Result<(), Refusal> {
        let Some(upgrade) = self.upgrade_day(customer).filter(|upgrade| day < *upgrade) else { return Ok(()) };
        let (root, cycle) = (&self.roots[customer], self.roots[customer].calendar().cycle_of(day));
        let (period, members) = (root.calendar().period(cycle), self.series.members_from(root.newest()));
        let is_divided = |series: &u32| {
            let times = self.usage_times(*series, (cycle.ordinal(), &period));
            times.iter().any(|(time, _)| time.length() > DAY && time.from < day && day < time.until)
        };
        let Some(series) = members.flat_map(|member| self.series.series_of(member)).find(is_divided) else {
            return Ok(());
        };
        Err(no_days("the plan cannot change", (day, upgrade), self.meter_of(series).id.as_str()))
    }
}

impl State {
    /// Rejects a customer's contract if a clause starts or ends within usage that has no days.
    pub(in crate::machine) fn check_clause_days(&self, document: &ContractDocument) -> Result<(), Refusal> {
        let data = self.slots[usize::from(slot_of(document.root.as_str()).0)].as_ref().map(|live| &live.data);
        let Some((data, number)) = data.and_then(|data| Some((data, data.roots.number_of(&document.root)?))) else {
            return Ok(());
        };
        let (customer, upgrade) = (&data.roots[number], data.upgrade_day(number));
        let catalogue_of = |cycle| self.catalogue_of(&customer.settings().catalogue, &document.root, cycle);
        check_days(document, (&catalogue_of, customer.calendar()), (self.machine, upgrade))
    }
}

/// The same for a customer whose usage has days from the `upgrade` on, or has always had them.
pub(in crate::machine) fn check_days(
    document: &ContractDocument,
    (catalogue_of, calendar): (CatalogueOf<'_>, &Calendar),
    (machine, upgrade): (u32, Option<Timestamp>),
) -> Result<(), Refusal> {
    let Some(upgrade) = upgrade.or((!supports(machine, Feature::DayLogs)).then_some(Timestamp::END)) else {
        return Ok(());
    };
    let divides =
        |day: &Timestamp| (Timestamp::FIRST..upgrade).contains(day) && calendar.start(calendar.cycle_of(*day)) != *day;
    let mut dates = document.clauses.iter().flat_map(|clause| [clause.heading().effective, clause.heading().until]);
    if !dates.any(|date| date.and_then(|date| date.day()).as_ref().is_some_and(divides)) {
        return Ok(());
    }

    // A contract that cannot be read is rejected for that.
    let (Ok(contract), work) = (Contract::read(document), Work::trusting(APPLY_STEPS_MAX)) else { return Ok(()) };
    for clause in contract.clauses.iter().filter(|clause| document.grants.duration(clause.id.as_str()).is_none()) {
        let days = clause.days.iter().flat_map(|span| [span.from, span.end()]);
        let Some((day, cycle)) = days.filter(divides).map(|day| (day, calendar.cycle_of(day))).min() else { continue };

        // The meters of the day's own cycle can be coarser than the newest ones.
        let catalogues = [cycle.max(document.effective), CycleId::LAST].map(catalogue_of);
        let mut skus = catalogues.iter().flatten().flat_map(|catalogue| {
            clause.scope.reach(catalogue, &work).filter(|(_, sku)| catalogue.sku_by_id(sku.id.as_str()).is_some())
        });
        let undated = skus.find(|(meter, sku)| {
            let is_left_out = || clause.exclude.iter().any(|scope| scope.can_match(meter, sku, &work));
            !meter.has_daily_sums() && !is_left_out()
        });
        match undated {
            Some(_) if !supports(machine, Feature::DayLogs) => return Err(needs_upgrade()),
            Some((meter, _)) => {
                return Err(no_days(
                    &format!("clause {} cannot start or end", clause.id),
                    (day, upgrade),
                    meter.id.as_str(),
                ));
            }
            None => {}
        }
    }
    Ok(())
}

fn no_days(problem: &str, (day, upgrade): (Timestamp, Timestamp), meter: &str) -> Refusal {
    let (day, upgrade) = (day.date(), upgrade.date());
    let detail = format!(
        "{problem} on {day}, because the usage of meter {meter} was counted without days until the upgrade on \
         {upgrade}; use {upgrade} or a later day, or the first day of a cycle"
    );
    Refusal::new(Reason::EffectiveTooEarly, detail)
}
