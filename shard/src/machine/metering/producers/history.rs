//! Reads what a producer has sent, so that a file can be compared with it before anything is counted.

use std::collections::BTreeMap;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_core::usage::id_runs::{IdProbe, run_key, second_of};
use reckoner_core::usage::ids::{id_owner, key_of, producer_hash};
use reckoner_core::usage::series::{SeriesKey, series_hash};

use crate::machine::metering::deduplication::sealing::IdSearch;
use crate::machine::metering::restating::CLOSED_CYCLES_RESTATED;
use crate::machine::state::{SlotData, State};

/// The restated totals of one series.
#[derive(Clone, Debug)]
pub struct RestatedSeries {
    pub customer: AccountId,
    pub hash: u64,
    /// The series and its meter's scale. `None` if it was counted without an attribute that was sent early.
    pub counter: Option<(SeriesKey, u32)>,
    /// The start, the total at the meter's scale, and the time of the export.
    pub totals: Vec<(Timestamp, i128, Timestamp)>,
}

/// Where a record's id is.
#[derive(Clone, Copy, Debug)]
pub enum IdPlace {
    Nowhere,
    InMemory,
    /// The id is counted if the search finds this run key.
    Searched([u64; 2]),
}

impl SlotData {
    /// The totals of a producer in the cycles that overlap a period and can still be restated.
    pub fn restated_series(&self, producer: &str, first: Timestamp, last: Timestamp) -> Vec<RestatedSeries> {
        let (producer, mut customers) = (producer_hash(producer), BTreeMap::<u32, BTreeMap<u64, Vec<_>>>::new());
        for (key, stated) in self.last_totals.iter().filter(|(key, _)| key.producer == producer) {
            let Some((root, cycle)) = self.roots.get(key.customer).zip(CycleId::from_ordinal(key.cycle)) else {
                continue;
            };
            let period = root.calendar().instants(cycle);
            let can_change = key.cycle + CLOSED_CYCLES_RESTATED >= root.open().ordinal();
            if can_change && period.from <= last && first < period.until {
                let totals = customers.entry(key.customer).or_default().entry(key.series).or_default();
                totals.push((key.start, stated.total, stated.as_of));
            }
        }

        let (table, mut all) = (&self.series, Vec::new());
        for (customer, series) in customers {
            // A deleted customer's totals cannot be restated, and its name may have a new owner.
            let root = &self.roots[customer];
            if self.roots.number_of(root.name()) != Some(customer) {
                continue;
            }
            let mut counters = BTreeMap::new();
            for number in table.members_from(root.newest()).flat_map(|member| table.series_of(member)) {
                let (key, metric) = (table.key_of(number), &table.metrics[table.rows[number as usize].metric as usize]);
                let scale = self.meters[usize::from(metric.meter)].scale;
                counters.insert(series_hash(key.account.as_str(), metric.hash), (key, scale));
            }
            for (hash, totals) in series {
                all.push(RestatedSeries {
                    customer: root.name().clone(),
                    hash,
                    counter: counters.remove(&hash),
                    totals,
                });
            }
        }
        all
    }
}

impl State {
    /// Looks up ids by customer and usage time. Also returns the search for those that may be on disk.
    pub fn find_ids(
        &self,
        producer: &str,
        records: &[(AccountId, String, Timestamp)],
    ) -> Result<(Vec<IdPlace>, IdSearch), Refusal> {
        let (mut places, mut search) = (Vec::new(), self.empty_search());
        for (customer, id, start) in records {
            let slot = slot_of(customer.as_str());
            self.check_owned(slot)?;
            let live = self.slots[usize::from(slot.0)].as_deref();
            let Some((live, customer)) = live.and_then(|live| Some((live, live.data.roots.number_of(customer)?)))
            else {
                places.push(IdPlace::Nowhere);
                continue;
            };
            let (recent, index) = (&live.data.deduplication.recent, &live.deduplication_index.recent);
            let (key, second) = (key_of(producer, customer, id.as_bytes()), second_of(*start));
            let sealed = recent.sealed(index, id_owner(producer_hash(producer), customer));
            places.push(if recent.find(index, key).is_some() {
                IdPlace::InMemory
            } else if sealed.is_some_and(|sealed| search.at_any_time.is_some() || second <= sealed.until) {
                search.probes.push(IdProbe { slot, second, key: run_key(slot, key) });
                IdPlace::Searched(run_key(slot, key))
            } else {
                IdPlace::Nowhere
            });
        }
        search.probes.sort_unstable();
        search.probes.dedup();
        Ok((places, search))
    }
}
