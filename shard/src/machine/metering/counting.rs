//! One record into its counter, with every check first: a refused record changes nothing. Which records come here, and
//! whether they were counted before, is `ingest.rs`'s matter; a record that lasts some time, of a meter that spreads,
//! has a part in several counters: all parts count, or none. To those who send it, it is one record with one verdict.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::money::print_scaled;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, Period, Timestamp};
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::pricing::catalogue::counted_of;
use reckoner_core::pricing::document::{Aggregation, Bucket, LevelRecords};
use reckoner_core::pricing::spread::{Part, by_days, parts_by_bucket};
use reckoner_core::usage::counter::{CYCLES_AHEAD_MAX, SideCell, add, raise};
use reckoner_core::usage::observation::{Join, OBSERVATIONS_MAX, ObservationKey};
use reckoner_core::usage::record::check_times;
use reckoner_core::usage::series::{Dimensions, definition_of, dimensions_hash};
use reckoner_rating::invoicing::cycle::newest_counting;

use super::corrections::corrected_peak;
use super::counter_address::{CounterAddress, CounterChange, bucket_at};
use super::early_attributes::dimensions_in_cycle;
use super::marketplace::seller_limits::Catalogues;
use super::record::{Record, check_kind, note};
use super::target::Target;
use super::window::Window;
use crate::machine::moves::level_transfer::Level;
use crate::machine::record::customer::Customer;
use crate::machine::state::{LiveSlot, MeterRow};

/// What became of a counted record.
#[derive(Clone, Copy, Debug)]
pub(super) struct CountResult {
    /// It is for a cycle that was cut before.
    pub late: bool,
    /// Number of the series that it was sent for.
    pub series: u32,
    /// Ordinal of its cycle or of its month in UTC, whichever is later: so long its producer is remembered.
    pub cycle: u32,
}

/// What a record added to one counter.
#[derive(Clone, Copy, Debug)]
pub(super) struct Addition {
    pub series: u32,
    /// Ordinal.
    pub cycle: u32,
    pub late: bool,
    pub quantity: i128,
}

/// Counts a record, and appends its additions to `additions` if that is given.
pub(super) fn count(
    live: &mut LiveSlot,
    record: &Record<'_>,
    window: &Window,
    catalogues: &Catalogues<'_>,
    additions: Option<&mut Vec<Addition>>,
) -> Result<CountResult, Refusal> {
    check_times(record.start, record.end)?;
    let target = record.owner(live)?;
    if let Some(dimensions) = dimensions_in_cycle(&live.data, record, &target) {
        return count_under(live, record, &dimensions, window, catalogues, additions);
    }
    let own = &live.data.meters[usize::from(record.target.meter)];
    if let Some(end) = record.end.filter(|end| own.spreads && *end > record.start) {
        return count_spread(live, record, end, window, catalogues, additions);
    }
    let data = &live.data;
    let root = target.root(data);
    let calendar = data.roots[root].calendar();
    let local = record.local(calendar)?;
    let ordinal = local.cycle;
    let meter = &data.meters[usize::from(target.meter)];
    let late = is_late(&data.roots[root], ordinal, record.start, window.running)?;
    check_started(&data.roots[root], record, window.machine)?;
    check_since(meter, ordinal)?;
    if late {
        catalogues.check_billable(&data.roots[root], ordinal, meter)?;
    }

    // What the record adds, and what it leaves beside a sum.
    let amount = record.amount.filter(|_| !meter.level.takes_shares());
    let counted = counted_of(meter.of_amount, meter.id.as_str(), record.quantity, amount)?;
    let correction = record.correction(meter, window.machine)?;
    correction.map_or_else(|| check_kind(meter, counted, record.may_subtract()), |_| Ok(()))?;
    let period = calendar.period(calendar.cycle_of(local.start));
    let noted = note(meter, &local, counted, supports(window.machine, Feature::DayLogs).then_some(&period))?;
    let quantity = match meter.aggregation {
        Aggregation::Sum | Aggregation::Percentile95 | Aggregation::Maximum => counted,
        Aggregation::Count if record.quantity < 0 => -power_of_ten(meter.scale),
        Aggregation::Count => power_of_ten(meter.scale),
        Aggregation::TimeWeighted if meter.level.records != LevelRecords::Level => record.quantity,
        Aggregation::Latest | Aggregation::Unique | Aggregation::TimeWeighted => 0,
    };
    let bucket = bucket_at(meter.bucket_in(ordinal), (&period, local.start), window.machine);
    let (rules, size) = (meter.each_record.as_deref(), correction.map_or(counted, |correction| correction.size));
    let bucket = rules.map_or(bucket, |rules| rules.bucket(size, bucket));
    let quantity = match correction.filter(|_| meter.aggregation != Aggregation::Unique) {
        Some(correction) => correction.difference,
        None => rules.map_or(quantity, |rules| rules.counted(quantity)),
    };
    let address = CounterAddress::of(data, (meter, target.number), (ordinal, bucket, late), window.machine);
    let (old, of_bucket) = (address.total(data, target.number), || address.of_bucket(data, target.number));
    let change = match meter.aggregation {
        Aggregation::Maximum if let Some(correction) = &correction => {
            let peak = corrected_peak(meter, correction, (of_bucket().0.value, of_bucket().0.records), late)?;
            CounterChange::Peak(add(0, peak, meter.ceiling)?)
        }
        Aggregation::Maximum => CounterChange::Peak(raise(of_bucket().0.value, quantity, meter.ceiling)?),
        _ => CounterChange::Total(add(old.unwrap_or_default(), quantity, meter.ceiling)?, true),
    };
    if meter.is_signed {
        add(of_bucket().0.value, quantity, meter.ceiling)?;
    }
    if record.may_subtract() && !late {
        // An export can have a credit on another day than its charge.
        let is_monthly_total = record.is_difference && meter.bucket_in(ordinal) == Bucket::Month;
        check_taken(
            meter,
            if is_monthly_total { old.unwrap_or_default() } else { takeable(old, of_bucket()) },
            quantity,
        )?;
    }

    // Room for all of it.
    target.check_room(live, catalogues)?;
    address.check_room(data, usize::from(old.is_none()), (target.meter, catalogues))?;
    let open = data.roots[root].open().ordinal();
    // A late change of a level that is carried on changes it in all cycles since: those that are closed have a
    // correction too, the open one begins with it. It is kept once, under the cycle that was open when it came.
    let carried = noted.is_some() && late && meter.level.carry;
    let noted_under = if carried { open } else { ordinal };
    let key = |number, cycle, at| ObservationKey { number, cycle, at };
    if let Some((at, observation, join)) = &noted {
        let number = target.number.unwrap_or(u32::MAX);
        let table = if late { &data.counters.late_observations } else { &data.counters.observations };
        let stored = table.len().max(if carried { data.counters.observations.len() } else { 0 });
        catalogues.check_share(data, target.meter, "individually stored values", (stored + 1, OBSERVATIONS_MAX))?;
        table.check_room(&key(number, noted_under, *at), *join)?;
        if carried {
            data.counters.observations.check_room(&key(number, open, *at), *join)?;
        }
        if record.corrects() && !late && *join == Join::Add {
            let known = table.get(&key(number, ordinal, *at)).map_or(0, |observation| observation.value);
            check_taken(meter, known, observation.value)?;
        }
    }

    let tally = correction.map(|correction| address.tally((&data.roots[root], meter), correction.uncharged, quantity));
    if tally.is_some() {
        address.check_room_for_tally(data, target.number)?;
    }

    // A level of an account that has gone since goes after it.
    let is_moved = noted.is_some() && meter.is_carried() && data.series.members[target.member as usize].checked;
    let left_at = if is_moved { data.levels_left_at(target.member, record.start) } else { None };
    if left_at.is_some() {
        data.level_records().check_room()?;
    }

    // From here on nothing is refused.
    let number = target.number_in(live, record.definition);
    let data = &mut live.data;
    address.count(data, number, change);
    if let Some(tally) = tally {
        address.add_tally(data, number, tally);
    }
    if let Some(additions) = additions {
        additions.push(Addition { series: number, cycle: ordinal, late, quantity });
    }
    if let (Some(at), Some((_, observation, _))) = (left_at, &noted) {
        let name = record.name.to_bytes();
        data.hand_over(Level { number, since: record.start, name, value: observation.value }, at);
    }
    if let Some((at, observation, join)) = noted {
        if carried {
            data.counters.observations.put(key(number, open, at), observation.clone(), join);
        }
        let table = if late { &mut data.counters.late_observations } else { &mut data.counters.observations };
        table.put(key(number, noted_under, at), observation, join);
    }
    if carried {
        Arc::make_mut(&mut live.row_mut(root).cycles).note_late_from(record.start);
    } else if late {
        live.note_late(root, live.data.roots[root].calendar().cycle_of(local.start), window.machine);
    }
    let series = if target.member == record.target.member { number } else { record.target.number.unwrap_or(u32::MAX) };
    Ok(CountResult { late, series, cycle: ordinal.max(record.cycle) })
}

/// Counts a record under other dimensions than it was sent with. The sender does not learn that series' number,
/// because it would use the number for later cycles too.
#[cold]
fn count_under(
    live: &mut LiveSlot,
    record: &Record<'_>,
    dimensions: &Dimensions,
    window: &Window,
    catalogues: &Catalogues<'_>,
    additions: Option<&mut Vec<Addition>>,
) -> Result<CountResult, Refusal> {
    let definition = definition_of(dimensions);
    let target = Target { metric: None, number: None, hash: dimensions_hash(&definition), ..record.target };
    let reduced = Record { target, definition: Some(&definition), ..*record };
    let counted = count(live, &reduced, window, catalogues, additions)?;
    Ok(CountResult { series: record.target.number.unwrap_or(u32::MAX), ..counted })
}

/// The usage that a correction can take from a bucket, given the `total` of its counter.
fn takeable(total: Option<i128>, (of_bucket, undated): (SideCell, i128)) -> i128 {
    total.unwrap_or_default().min(of_bucket.value.saturating_add(undated))
}

/// Rejects new usage from before the customer's first day.
fn check_started(customer: &Customer, record: &Record<'_>, machine: u32) -> Result<(), Refusal> {
    if record.may_subtract() || !supports(machine, Feature::DayLogs) {
        return Ok(());
    }
    check_start(customer, record.start)
}

/// Rejects a usage time before the customer's first day.
pub(in crate::machine) fn check_start(customer: &Customer, start: Timestamp) -> Result<(), Refusal> {
    if customer.start_day() <= 1 || start >= customer.since() {
        return Ok(());
    }
    let detail = format!(
        "the usage time {start} is before the start of customer '{}' on {}; check the time, or charge the earlier usage \
         with a one-off invoice",
        customer.name(),
        customer.calendar().local(customer.since()).date()
    );
    Err(Refusal::new(Reason::TooEarly, detail))
}

/// A correction takes back at most what was counted. Of a closed cycle that is seen when the correction is billed.
pub(super) fn check_taken(meter: &MeterRow, counted: i128, quantity: i128) -> Result<(), Refusal> {
    if quantity >= 0 || meter.is_signed || counted.saturating_add(quantity) >= 0 {
        return Ok(());
    }
    let scale = if matches!(meter.aggregation, Aggregation::Unique) { 0 } else { meter.scale };
    let [has, takes] = [counted, quantity.saturating_neg()].map(|value| print_scaled(value, scale));
    let detail = format!(
        "the correction subtracts {takes}, but the usage counted by meter {} is only {has}; subtract at most that \
         amount",
        meter.id
    );
    Err(Refusal::new(Reason::CorrectionTooLarge, detail))
}

/// A meter counts from the first cycle whose catalogue has it.
pub(super) fn check_since(meter: &MeterRow, ordinal: u32) -> Result<(), Refusal> {
    if ordinal >= meter.since {
        return Ok(());
    }
    let first = CycleId::from_ordinal(meter.since).map_or(String::new(), |cycle| cycle.to_string());
    let detail = format!("meter {} is defined only from cycle {first}, so it cannot count earlier usage", meter.id);
    Err(Refusal::new(Reason::UnknownMeter, detail))
}

/// Whether usage of that cycle is late; refused where the cycle does not count.
pub(in crate::machine) fn is_late(
    row: &Customer,
    ordinal: u32,
    start: Timestamp,
    running: u32,
) -> Result<bool, Refusal> {
    row.check_not_halted()?;
    let (root, open) = (row.name(), row.open().ordinal());
    if let Some(day) = row.settings().end_reached(start) {
        let detail = format!(
            "customer '{root}' accepts no usage from its end date, {}, but the usage time is {start}; stop sending \
             usage for this customer",
            day.date()
        );
        return Err(Refusal::new(Reason::TooFarAhead, detail));
    }
    if ordinal < row.first().ordinal() {
        let detail = format!(
            "the usage time {start} is before the first billing cycle of customer '{root}', which is {}",
            row.first()
        );
        return Err(Refusal::new(Reason::TooEarly, detail));
    }
    if ordinal > open + CYCLES_AHEAD_MAX {
        let detail = format!(
            "the usage time {start} is more than {CYCLES_AHEAD_MAX} cycles after the oldest open cycle of customer \
             '{root}'; close cycle {} first",
            row.open()
        );
        return Err(Refusal::new(Reason::TooFarAhead, detail));
    }
    let newest = newest_counting(row.open(), running);
    if ordinal > newest {
        let last = CycleId::from_ordinal(newest).map_or(String::new(), |cycle| cycle.to_string());
        let detail = format!(
            "the usage time {start} is too far in the future, because usage is accepted only up to cycle {last}; check \
             the sender's clock"
        );
        return Err(Refusal::new(Reason::TooFarAhead, detail));
    }
    Ok(ordinal < open)
}

/// What is added to one counter.
struct Share {
    target: Target,
    cycle: CycleId,
    quantity: i128,
    /// A monthly counter has one record for all days of a spread record.
    is_record: bool,
}

/// Counts a record from its start to `end`.
fn count_spread(
    live: &mut LiveSlot,
    record: &Record<'_>,
    end: Timestamp,
    window: &Window,
    catalogues: &Catalogues<'_>,
    mut additions: Option<&mut Vec<Addition>>,
) -> Result<CountResult, Refusal> {
    let meter = live.data.meters[usize::from(record.target.meter)].clone();
    let counted = counted_of(meter.of_amount, meter.id.as_str(), record.quantity, record.amount)?;
    check_kind(&meter, counted, record.may_subtract())?;
    let uncharged = record.correction(&meter, window.machine)?.map(|correction| correction.uncharged);

    // Which counters, in whose hierarchy: a record may last while its account moves.
    let time = Period { from: record.start, until: end };
    let mut shares: BTreeMap<(u32, CounterAddress), Share> = BTreeMap::new();
    let calendar = live.data.roots[record.owner(live)?.root(&live.data)].calendar();
    let (kind_at, moves) = (|local| meter.bucket_at(local, calendar), moves(live, &record.target));
    let mut parts = parts_by_bucket(counted, &time, (&kind_at, calendar), &moves)?;
    if supports(window.machine, Feature::DayLogs) {
        let divide = |part: Part| {
            let local = calendar.local(part.at).min(Timestamp(Timestamp::END.0 - 1));
            let ends = moves.iter().copied().chain([calendar.instants(calendar.cycle_of(local)).until]);
            let until = ends.filter(|at| *at > part.at).fold(end, Ord::min);
            if kind_at(local) == Bucket::Month { by_days(part, until, calendar) } else { vec![part] }
        };
        parts = parts.into_iter().flat_map(divide).collect();
    }
    for part in parts {
        let target = record.target.at(live, record.definition, part.at);
        let target = target.map_err(|refusal| match refusal.reason {
            Reason::UnknownAccount if part.at > record.start => {
                let next = "split the record in two at that time";
                let detail = format!(
                    "the record covers the time from {} to {end}, but its account leaves the hierarchy at {}",
                    record.start, part.at
                );
                Refusal::new(Reason::UnknownAccount, format!("{detail}; {next}"))
            }
            _ => refusal,
        })?;
        let root = &live.data.roots[target.root(&live.data)];
        let local = root.calendar().local(part.at).min(Timestamp(Timestamp::END.0 - 1));
        let cycle = root.calendar().cycle_of(local);
        let late = is_late(root, cycle.ordinal(), part.at, window.running)?;
        check_started(root, &Record { start: part.at, ..*record }, window.machine)?;
        check_since(&meter, cycle.ordinal())?;
        if late {
            catalogues.check_billable(root, cycle.ordinal(), &meter)?;
        }
        let kind = meter.bucket_in(cycle.ordinal());
        let place = (cycle.ordinal(), bucket_at(kind, (&root.calendar().period(cycle), local), window.machine), late);
        let address = CounterAddress::of(&live.data, (&meter, target.number), place, window.machine);
        let has_cycle =
            |(member, known): &(u32, CounterAddress)| (*member, known.cycle) == (target.member, address.cycle);
        let is_record = kind != Bucket::Month || !shares.keys().any(has_cycle);
        let share = shares.entry((target.member, address)).or_insert(Share { target, cycle, quantity: 0, is_record });
        // Parts of one record, which fits.
        share.quantity += part.quantity;
    }

    // Whether each can take its share, so that nothing counts where not all does.
    let mut sums = Vec::with_capacity(shares.len());
    let (mut late, mut buckets, mut lane) = (0, 0, None);
    for ((member, address), share) in &shares {
        let old = address.total(&live.data, share.target.number);
        let earlier = lane.filter(|(cell, _)| address.is_in_lane() && *cell == (*member, address.cycle));
        let before = earlier.map(|(_, sum)| sum).or(old);
        let sum = add(before.unwrap_or_default(), share.quantity, meter.ceiling)?;
        lane = Some(((*member, address.cycle), sum));
        sums.push(sum);
        if record.may_subtract() && !address.late {
            check_taken(&meter, takeable(before, address.of_bucket(&live.data, share.target.number)), share.quantity)?;
        }
        late += usize::from(old.is_none() && address.late);
        buckets += usize::from(old.is_none() && !address.late);
        address.check_room(&live.data, if address.late { late } else { buckets }, (share.target.meter, catalogues))?;
        if uncharged.is_some() {
            address.check_room_for_tally(&live.data, share.target.number)?;
        }
        share.target.check_room(live, catalogues)?;
    }

    // From here on nothing is refused.
    let mut series = record.target.number.unwrap_or(u32::MAX);
    for (((member, address), share), sum) in shares.iter().zip(sums) {
        let number = share.target.number_in(live, record.definition);
        if *member == record.target.member {
            series = number;
        }
        address.count(&mut live.data, number, CounterChange::Total(sum, share.is_record));
        if let Some(uncharged) = uncharged {
            let customer = &live.data.roots[share.target.root(&live.data)];
            let tally = address.tally((customer, &meter), if share.is_record { uncharged } else { 0 }, share.quantity);
            address.add_tally(&mut live.data, number, tally);
        }
        let CounterAddress { cycle, late, .. } = *address;
        match (additions.as_mut(), share.is_record) {
            (Some(additions), true) => {
                additions.push(Addition { series: number, cycle, late, quantity: share.quantity })
            }
            (Some(additions), false) => {
                additions.last_mut().into_iter().for_each(|last| last.quantity += share.quantity)
            }
            (None, _) => {}
        }
        if late && share.is_record {
            live.note_late(share.target.root(&live.data), share.cycle, window.machine);
        }
    }
    let cycle = shares.keys().map(|(_, address)| address.cycle).fold(record.cycle, u32::max);
    Ok(CountResult { late: shares.keys().any(|(_, address)| address.late), series, cycle })
}

/// Where the account of a series may go from one hierarchy to another.
fn moves(live: &LiveSlot, target: &Target) -> Vec<Timestamp> {
    let data = &live.data;
    let member = &data.series.members[target.member as usize];
    if !member.checked {
        return Vec::new();
    }
    let newest = data.series.member_of(&live.series_index, member.account.as_str());
    let mut moves = Vec::new();
    for namesake in data.series.namesakes(newest) {
        let root = data.series.members[namesake as usize].root;
        let account = data.roots[root].account(&member.account);
        let periods = account.and_then(|account| account.periods()).unwrap_or(&[]);
        moves.extend(periods.iter().flat_map(|period| [period.from, period.until]));
    }
    moves
}
