//! Writes archived counters into an open cycle. All series are checked before the first is written.

use std::sync::Arc;

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::Aggregation;
use reckoner_core::usage::counter::{BUCKET_CELLS_MAX, SideCell, SideKey, add};
use reckoner_core::usage::day_log::{self, DAYS, is_log_of};
use reckoner_core::usage::observation::{AT_ONCE_MAX, Join, Observation, ObservationKey, correction_key};
use reckoner_core::usage::segment::Definition;
use reckoner_core::usage::series::{Dimensions, definition_of};

use super::counting::check_since;
use super::marketplace::seller_limits::Catalogues;
use super::target::Target;
use crate::machine::encoding::snapshot_rows::{cell_from_wire, dimensions_from_wire, observation_from_wire};
use crate::machine::encoding::wire_state::ArchivedSeries;
use crate::machine::state::{LiveSlot, MeterRow};

type Cells = Vec<(Option<u16>, SideCell)>;

/// A series that may be written.
struct CheckedSeries {
    target: Target,
    dimensions: Dimensions,
    cells: Cells,
    /// The day log of a monthly total.
    days: Vec<u8>,
    observations: Vec<(ObservationKey, Observation)>,
}

/// Sets series of a customer's cycle. `catalogue` is the version that governs the cycle.
pub(in crate::machine) fn load(
    live: &mut LiveSlot,
    catalogues: (&Catalogues<'_>, &Catalogue),
    (root, cycle): (u32, CycleId),
    series: &[ArchivedSeries],
    clears: bool,
) -> Result<(), Refusal> {
    live.thaw();
    let meters = live.data.meters.len();
    let cells = series.iter().flat_map(|own| &own.cells).filter(|cell| cell.bucket > 0).count();
    live.data.counters.buckets.check_room(cells, BUCKET_CELLS_MAX)?;
    let checked = series.iter().map(|own| check(live, catalogues, (root, cycle), own, clears));
    let checked = checked.collect::<Result<Vec<_>, _>>();
    let checked = checked.inspect_err(|_| Arc::make_mut(&mut live.data.meters).truncate(meters))?;

    // Nothing is refused from here on.
    let (data, ordinal) = (&mut live.data, cycle.ordinal());
    for member in data.series.members_from(data.roots[root].newest()).filter(|_| clears) {
        data.series.series_of(member).for_each(|number| data.counters.forget(number, ordinal));
    }
    checked.into_iter().for_each(|own| write(live, ordinal, own));
    Ok(())
}

fn check(
    live: &mut LiveSlot,
    (catalogues, catalogue): (&Catalogues<'_>, &Catalogue),
    (root, cycle): (u32, CycleId),
    series: &ArchivedSeries,
    clears: bool,
) -> Result<CheckedSeries, Refusal> {
    let (account, id) = (series.account.as_str(), series.meter.as_str());
    let refusal = |reason, why: &str| {
        Refusal::new(reason, format!("the counters of account '{account:.128}' for meter {id:.128} in {cycle} {why}"))
    };
    let other_meter =
        || refusal(Reason::UnknownMeter, "do not fit the catalogue; apply the source's catalogue versions");

    let is_listed = |name| live.data.roots[root].account(name).is_some();
    let member = live.data.series.member_in(&live.series_index, account, root);
    let member = member.filter(|member| is_listed(&live.data.series.members[*member as usize].account));
    let member =
        member.ok_or_else(|| refusal(Reason::UnknownAccount, "need that account; apply the hierarchy first"))?;
    let scale = catalogue.meter(catalogue.meter_by_id(id).ok_or_else(other_meter)?).scale as u8;
    let dimensions = dimensions_from_wire(series.dimensions.as_ref().ok_or_else(other_meter)?);
    let target = Target::of_member(live, catalogues, member, &Definition { scale, ..definition_of(&dimensions) })?;
    target.check_room(live, catalogues)?;

    let (data, ordinal) = (&live.data, cycle.ordinal());
    let meter = &data.meters[usize::from(target.meter)];
    check_since(meter, ordinal)?;
    let cells: Cells = series.cells.iter().map(cell_from_wire).collect::<Result<_, _>>().map_err(|_| other_meter())?;
    let observations: Vec<_> = series.observations.iter().map(observation_from_wire).collect();
    let period = data.roots[root].calendar().period(cycle);
    let days = series.cells.first().map_or(Vec::new(), |cell| cell.days.clone());
    let limits = (meter.aggregation == Aggregation::Maximum, meter.ceiling);
    let fits = meter.id.as_str() == id
        && cells.first().is_none_or(|(_, total)| is_log_of(&days, *total, limits))
        && cells.is_sorted_by(|one, next| one.0 < next.0)
        && cells.iter().all(|own| is_cell_of(meter, own, ordinal, period.until.0 - period.from.0))
        && observations.iter().all(|(key, own)| is_observation_of(meter, key.at, own));
    if !fits {
        return Err(other_meter());
    }
    if let Some(((key, _), join)) = observations.first().zip(meter.join()) {
        data.counters.observations.check_room(&ObservationKey { number: u32::MAX, ..*key }, join)?;
    }

    let counted: Cells = target.number.into_iter().flat_map(|number| data.cells(number, ordinal)).collect();
    if !clears && !counted.is_empty() && counted != cells {
        let why = "would replace usage that this cluster has counted; stop the producers and load an empty cluster";
        return Err(refusal(Reason::VersionConflict, why));
    }
    Ok(CheckedSeries { target, dimensions, cells, days, observations })
}

/// Whether the meter could have counted such a cell in a cycle of this length.
fn is_cell_of(meter: &MeterRow, (bucket, cell): &(Option<u16>, SideCell), ordinal: u32, length: i64) -> bool {
    let step = meter.bucket_in(ordinal).length();
    let is_in_cycle = |time: u16| step.map_or(time <= 2 * DAYS, |step| i64::from(time) * step < length);
    let has_bucket = match meter.each_record.as_ref().filter(|rules| !rules.sizes.is_empty()) {
        Some(rules) => rules.size_of(*bucket).is_some_and(|(_, time)| is_in_cycle(time)),
        None => bucket.map_or(step.is_none(), |time| step.is_some() && is_in_cycle(time)),
    };
    has_bucket && (1..u64::MAX / 2).contains(&cell.records) && add(0, cell.value, meter.ceiling).is_ok()
}

fn is_observation_of(meter: &MeterRow, at: i128, own: &Observation) -> bool {
    let is_keyed_by_time = meter.aggregation != Aggregation::Unique && !meter.level.takes_shares();
    let values = own.more.iter().map(|(_, value)| *value).chain([own.value]);
    let is_correction = meter.aggregation != Aggregation::TimeWeighted && at <= correction_key(None);
    let has_log = meter.aggregation == Aggregation::Unique && !own.id.is_empty();
    if is_correction {
        return own.value <= 0 && own.more.is_empty() && !meter.keeps_records;
    }
    meter.join().is_some()
        && (!has_log || day_log::entries(&own.id).all(|(_, total)| add(0, total.value, meter.ceiling).is_ok()))
        && own.more.len() < AT_ONCE_MAX
        && (!is_keyed_by_time || (0..i128::from(Timestamp::END.0)).contains(&at))
        && values.into_iter().all(|value| add(0, value, meter.ceiling).is_ok())
}

/// A carried level is replaced too, since an archive includes the level that its cycle began with.
fn write(live: &mut LiveSlot, cycle: u32, series: CheckedSeries) {
    let CheckedSeries { target, dimensions, cells, days, observations } = series;
    let number = target.number_in(live, Some(&definition_of(&dimensions)));
    let data = &mut live.data;
    data.counters.forget(number, cycle);
    for (bucket, cell) in cells {
        if bucket.is_some() {
            data.counters.buckets.restore(SideKey { number, cycle, bucket }, cell);
        } else {
            let lane = data.lane_with(number, cycle);
            lane.restore(number, cell.value, cell.records);
            lane.restore_days(number, &days);
        }
    }
    let join = data.meters[usize::from(target.meter)].join().unwrap_or(Join::Add);
    for (key, own) in observations {
        data.counters.observations.put(ObservationKey { number, cycle, at: key.at }, own, join);
    }
}
