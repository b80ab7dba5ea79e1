//! One record into its counter, with every check first: a refused record changes nothing. Which records come here, and
//! whether they were counted before, is `ingest.rs`'s matter; a record that lasts some time, of a meter that spreads,
//! has a part in several counters: all parts count, or none. To those who send it, it is one record with one verdict.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::early_attributes::{definition_of, dimensions_in_cycle};
use super::record::{Record, check_kind, note};
use super::seller_limits::Catalogues;
use super::target::Target;
use super::window::Window;
use crate::base::calendar::Calendar;
use crate::base::money::print_scaled;
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::{CycleId, Period, Timestamp};
use crate::base::wide::power_of_ten;
use crate::billing::invoicing::cycle::newest_counting;
use crate::machine::moves::level_transfer::Level;
use crate::machine::record::customer::Customer;
use crate::machine::state::{LiveSlot, MeterRow, SlotData};
use crate::pricing::catalogue::counted_of;
use crate::pricing::document::{Aggregation, Bucket, LevelRecords};
use crate::pricing::spread::parts_by_bucket;
use crate::usage::counter::{BUCKET_CELLS_MAX, CYCLES_AHEAD_MAX, LATE_CELLS_MAX, SideKey, add, lane_of, raise};
use crate::usage::observation::{Join, OBSERVATIONS_MAX, ObservationKey};
use crate::usage::record::check_times;
use crate::usage::series::{Dimensions, dimensions_hash};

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
    check_since(meter, ordinal)?;
    if late {
        catalogues.check_billable(&data.roots[root], ordinal, meter)?;
    }

    // What the record adds, and what it leaves beside a sum.
    let amount = record.amount.filter(|_| !meter.level.takes_shares());
    let counted = counted_of(meter.of_amount, meter.id.as_str(), record.quantity, amount)?;
    check_kind(meter, counted, record.corrects())?;
    let noted = note(meter, &local, counted)?;
    let quantity = match meter.aggregation {
        Aggregation::Sum | Aggregation::Percentile95 | Aggregation::Maximum => counted,
        Aggregation::Count if record.quantity < 0 => -power_of_ten(meter.scale),
        Aggregation::Count => power_of_ten(meter.scale),
        Aggregation::TimeWeighted if meter.level.records != LevelRecords::Level => record.quantity,
        Aggregation::Latest | Aggregation::Unique | Aggregation::TimeWeighted => 0,
    };
    let bucket = bucket_of(meter.bucket_in(ordinal), local.start, calendar);
    let (quantity, bucket) = match &meter.each_record {
        Some(rules) => (rules.counted(quantity), rules.bucket(counted, bucket)),
        None => (quantity, bucket),
    };
    let address = CounterAddress { cycle: ordinal, bucket, late };
    let old = address.read(data, target.number);
    let sum = match meter.aggregation {
        Aggregation::Maximum => raise(old.unwrap_or_default(), quantity, meter.ceiling)?,
        _ => add(old.unwrap_or_default(), quantity, meter.ceiling)?,
    };
    if record.corrects() && !late {
        check_taken(meter, old.unwrap_or_default(), quantity)?;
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

    // A level of an account that has gone since goes after it.
    let is_moved = noted.is_some() && meter.is_carried() && data.series.members[target.member as usize].checked;
    let left_at = if is_moved { data.levels_left_at(target.member, record.start) } else { None };
    if left_at.is_some() {
        data.level_records().check_room()?;
    }

    // From here on nothing is refused.
    let number = target.number_in(live, record.definition);
    let data = &mut live.data;
    address.count(data, number, sum);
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

/// Which counter of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CounterAddress {
    /// Ordinal.
    pub cycle: u32,
    pub bucket: Option<u16>,
    pub late: bool,
}

impl CounterAddress {
    fn key(&self, number: u32) -> SideKey {
        SideKey { number, cycle: self.cycle, bucket: self.bucket }
    }

    /// What is counted there; `None` where no counter is.
    pub fn read(&self, data: &SlotData, number: Option<u32>) -> Option<i128> {
        let (number, counters) = (number?, &data.counters);
        match (self.late, self.bucket) {
            (true, _) => counters.late.get(&self.key(number)).map(|cell| cell.value),
            (false, Some(_)) => counters.buckets.get(&self.key(number)).map(|cell| cell.value),
            (false, None) => Some(counters.lanes[lane_of(self.cycle)].read(number).0),
        }
    }

    /// Whether there is room for new counters like this one.
    pub fn check_room(
        &self,
        data: &SlotData,
        more: usize,
        (meter, catalogues): (u16, &Catalogues<'_>),
    ) -> Result<(), Refusal> {
        let (table, max) = match (self.late, self.bucket) {
            (true, _) if more > 0 => (&data.counters.late, LATE_CELLS_MAX),
            (false, Some(_)) if more > 0 => (&data.counters.buckets, BUCKET_CELLS_MAX),
            _ => return Ok(()),
        };
        catalogues.check_share(data, meter, "stored usage totals", (table.len() + more, max))?;
        table.check_room(more, max)
    }

    /// Makes `sum` its value and counts one record more.
    pub fn count(&self, data: &mut SlotData, number: u32, sum: i128) {
        match (self.late, self.bucket) {
            (true, _) => data.counters.late.count(self.key(number), sum),
            (false, Some(_)) => data.counters.buckets.count(self.key(number), sum),
            (false, None) => add_to_lane(data, number, self.cycle, sum),
        }
    }
}

/// Sets the sum of a month's cell that took in one more record.
fn add_to_lane(data: &mut SlotData, series: u32, ordinal: u32, sum: i128) {
    let lane = &mut data.counters.lanes[lane_of(ordinal)];
    if lane.cell_mut(series).is_none() {
        let (series_table, count) = (&data.series, data.series.rows.len());
        lane.cover(series, count, &|number| series_table.meta_of(number));
    }
    let cell = lane.cell_mut(series).expect("the cell's chunk was covered just before");
    let is_first_or_carry = cell.count(sum);
    lane.note_record(series, is_first_or_carry);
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

/// Ordinal of the day or hour within the cycle, of a local time.
pub(in crate::machine) fn bucket_of(bucket: Bucket, start: Timestamp, calendar: &Calendar) -> Option<u16> {
    let length = bucket.length()?;
    Some(((start.0 - calendar.start(calendar.cycle_of(start)).0) / length) as u16)
}

/// What is added to one counter.
struct Share {
    target: Target,
    cycle: CycleId,
    quantity: i128,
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
    check_kind(&meter, counted, record.corrects())?;

    // Which counters, in whose hierarchy: a record may last while its account moves.
    let time = Period { from: record.start, until: end };
    let mut shares: BTreeMap<(u32, CounterAddress), Share> = BTreeMap::new();
    let calendar = live.data.roots[record.owner(live)?.root(&live.data)].calendar();
    let bucket_at = |local| meter.bucket_at(local, calendar);
    for part in parts_by_bucket(counted, &time, (&bucket_at, calendar), &moves(live, &record.target))? {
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
        check_since(&meter, cycle.ordinal())?;
        if late {
            catalogues.check_billable(root, cycle.ordinal(), &meter)?;
        }
        let bucket = bucket_of(meter.bucket_in(cycle.ordinal()), local, root.calendar());
        let address = CounterAddress { cycle: cycle.ordinal(), bucket, late };
        let share = shares.entry((target.member, address)).or_insert(Share { target, cycle, quantity: 0 });
        // Parts of one record, which fits.
        share.quantity += part.quantity;
    }

    // Whether each can take its share, so that nothing counts where not all does.
    let mut sums = Vec::with_capacity(shares.len());
    let (mut late, mut buckets) = (0, 0);
    for ((_, address), share) in &shares {
        let old = address.read(&live.data, share.target.number);
        sums.push(add(old.unwrap_or_default(), share.quantity, meter.ceiling)?);
        if record.corrects() && !address.late {
            check_taken(&meter, old.unwrap_or_default(), share.quantity)?;
        }
        late += usize::from(old.is_none() && address.late);
        buckets += usize::from(old.is_none() && !address.late);
        address.check_room(&live.data, if address.late { late } else { buckets }, (share.target.meter, catalogues))?;
        share.target.check_room(live, catalogues)?;
    }

    // From here on nothing is refused.
    let mut series = record.target.number.unwrap_or(u32::MAX);
    for (((member, address), share), sum) in shares.iter().zip(sums) {
        let number = share.target.number_in(live, record.definition);
        if *member == record.target.member {
            series = number;
        }
        address.count(&mut live.data, number, sum);
        if let Some(additions) = &mut additions {
            additions.push(Addition {
                series: number,
                cycle: address.cycle,
                late: address.late,
                quantity: share.quantity,
            });
        }
        if address.late {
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
