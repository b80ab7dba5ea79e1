//! Series that nothing is counted in any more leave their slot's table, so that an attribute whose values come and go
//! (ids of resources, of sessions) costs nothing after its months are closed. The table gets another generation:
//! clients define again what they still use.

use reckoner_core::usage::counter::{Counters, SideKey, SideTable};
use reckoner_core::usage::observation::{Join, ObservationKey, ObservationTable};
use reckoner_core::usage::series::{NONE, SERIES_PER_ACCOUNT_MAX, SeriesTable};

use crate::machine::state::{LiveSlot, SlotData};

/// Fewer idle series are not worth the definitions that all clients of the slot send again.
const IDLE_MIN: usize = 1_024;

/// Compacts the slot of a hierarchy whose cycle just left memory, where most of its series are idle, or where an
/// account of the hierarchy has come half way to its limit. Answers whether it did, which gives series new numbers.
pub(in crate::machine) fn compact_if_idle(live: &mut LiveSlot, root: u32, generation: u32) -> bool {
    let data = &live.data;
    if (data.roots[root].series() as usize) < IDLE_MIN {
        return false;
    }
    if (data.roots[root].series() as usize) < IDLE_MIN {
        return false;
    }
    let members = || data.series.members_from(data.roots[root].newest());
    let idle =
        members().flat_map(|member| data.series.series_of(member)).filter(|number| may_leave(data, *number)).count();
    let is_close = || members().any(|member| data.series.members[member as usize].series > SERIES_PER_ACCOUNT_MAX / 2);
    let is_due = idle >= IDLE_MIN && (idle * 2 >= data.series.rows.len() || is_close());
    if is_due {
        compact(live, generation);
    }
    is_due
}

/// Whether no counter of a series is in memory, and its account has another: that anything was ever counted of an
/// account has to stay known, for it may not go to another hierarchy with that time.
fn may_leave(data: &SlotData, number: u32) -> bool {
    let member = data.series.rows[number as usize].member;
    data.series.members[member as usize].newest != number && is_idle(data, number)
}

fn is_idle(data: &SlotData, number: u32) -> bool {
    let counters = &data.counters;
    let has_observations = |table: &ObservationTable| !table.is_empty() && !table.of(number, 0, u32::MAX).is_empty();
    counters.lanes.iter().all(|lane| lane.read(number).1 == 0)
        && counters.buckets.has(number).is_none()
        && counters.late.has(number).is_none()
        && !has_observations(&counters.observations)
        && !has_observations(&counters.late_observations)
}

fn compact(live: &mut LiveSlot, generation: u32) {
    let data = &mut live.data;
    let old = std::mem::take(&mut data.series);
    let mut counters = std::mem::take(&mut data.counters);

    // Accounts keep their numbers: those say who joined when.
    let mut table = SeriesTable { generation: generation.max(1), ..SeriesTable::default() };
    for member in old.members.iter() {
        let mut member = member.clone();
        (member.newest, member.series) = (NONE, 0);
        table.members.push(member);
    }
    for root in 0..data.roots.len() as u32 {
        *data.roots.series_mut(root).0 = 0;
    }

    // New numbers for what is used, in the order of the old ones.
    let used = SlotData { series: old, counters: counters.freeze(), ..SlotData::new(data.slot, 1) };
    let (mut numbers, mut metrics) = (vec![NONE; used.series.rows.len()], vec![NONE; used.series.metrics.len()]);
    for number in (0..used.series.rows.len() as u32).filter(|number| !may_leave(&used, *number)) {
        let row = used.series.rows[number as usize];
        if metrics[row.metric as usize] == NONE {
            metrics[row.metric as usize] = table.metrics.len() as u32;
            table.metrics.push(used.series.metrics[row.metric as usize].clone());
        }
        numbers[number as usize] = table.push_row(row.member, metrics[row.metric as usize]);
        *data.roots.series_mut(table.members[row.member as usize].root).0 += 1;
    }

    data.counters = renumbered(&counters, &table, &numbers);
    data.series = table;
    live.series_index = live.data.series.build_index();
}

fn renumbered(counters: &Counters, table: &SeriesTable, numbers: &[u32]) -> Counters {
    let mut new = Counters::default();
    for (lane, old) in new.lanes.iter_mut().zip(&counters.lanes) {
        for (number, value, records) in old.counted() {
            let (log, number) = (old.day_log(number), numbers[number as usize]);
            lane.cover(number, table.rows.len(), &|number| table.meta_of(number));
            lane.restore(number, value, records);
            lane.restore_days(number, &log);
        }
    }
    let side = |old: &SideTable| {
        let mut new = SideTable::default();
        old.iter().for_each(|(key, lot)| new.restore(SideKey { number: numbers[key.number as usize], ..key }, lot));
        new
    };
    let observations = |old: &ObservationTable| {
        let mut new = ObservationTable::default();
        let number = |key: &ObservationKey| ObservationKey { number: numbers[key.number as usize], ..*key };
        old.iter().for_each(|(key, observation)| new.put(number(key), observation.clone(), Join::Latest));
        new
    };
    (new.buckets, new.late) = (side(&counters.buckets), side(&counters.late));
    (new.observations, new.late_observations) =
        (observations(&counters.observations), observations(&counters.late_observations));
    new
}
