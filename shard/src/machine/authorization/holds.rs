//! The holds and authorization numbers of one slot. Holds are also added up by counter, so that a round costs the same
//! however many a customer has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::base::id::{AccountId, MeterId, NAME_BYTES_MAX, ProducerId};
use reckoner_core::base::sorted_map::SortedMap;
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::limits::COUNTER_MAX;
use reckoner_core::usage::ids::key_of;
use reckoner_core::usage::series::Dimensions;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

pub(super) const HOLDS_PER_SLOT_MAX: usize = 100_000;

/// Keeps a snapshot part below about a megabyte.
const PART_ROWS: usize = 256;

/// The customer's number in its slot, and the key of the record's id.
pub(in crate::machine) type HoldKey = (u32, [u64; 2]);

/// A quantity that is reserved for a record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    pub producer: ProducerId,
    pub id: SmolStr,
    pub counter: HeldCounter,
    /// The value that the record would add to its counter.
    pub value: i128,
    /// The record's quantity and amount.
    pub(super) sizes: (i128, Option<i128>),
    /// The hashes of the record's series and content.
    pub(super) hashes: (u32, u32),
    pub expires: Timestamp,
}

/// Identifies a counter in terms that outlast a new catalogue version or calendar.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HeldCounter {
    pub account: AccountId,
    pub meter: MeterId,
    /// The start of the shortest bucket that has the record.
    pub(super) time: Timestamp,
    /// The bucket of the record's size, if its meter has sizes.
    pub(super) size: Option<u16>,
    pub(super) dimensions: Arc<Dimensions>,
}

/// A value and its number of records.
pub(super) type HeldTotal = (i128, u64);

/// The records that were counted without enough of a hold, for customers that use authorizations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UnheldRecords {
    pub above_hold: u64,
    pub without_hold: u64,
}

/// Expired holds stay until a later command removes them, so every reader passes the time.
#[derive(Clone, Debug, Default)]
pub(in crate::machine) struct HoldTable {
    numbers: SortedMap<u32, u64>,
    holds: SortedMap<HoldKey, Arc<Hold>>,
    /// The rest follows from `holds`.
    expiries: SortedMap<(Timestamp, HoldKey), ()>,
    totals: SortedMap<(u32, HeldCounter), HeldTotal>,
    count: usize,
}

#[derive(Serialize, Deserialize)]
enum StoredRow {
    Number(u32, u64),
    Hold(u32, Arc<Hold>),
}

impl Hold {
    pub(super) fn is_valid(&self) -> bool {
        self.id.len() <= NAME_BYTES_MAX && (0..=COUNTER_MAX).contains(&self.value)
    }

    pub(super) fn key(&self, customer: u32) -> HoldKey {
        (customer, key_of(self.producer.as_str(), customer, self.id.as_bytes()))
    }
}

impl HoldTable {
    /// Counts the rounds that were stored for a customer.
    pub fn number(&self, customer: u32) -> u64 {
        self.numbers.get(&customer).copied().unwrap_or_default()
    }

    pub fn raise_number(&mut self, customer: u32) {
        self.numbers.insert(customer, self.number(customer) + 1);
    }

    pub fn get(&self, key: &HoldKey, now: Timestamp) -> Option<&Hold> {
        self.holds.get(key).map(Arc::as_ref).filter(|hold| now < hold.expires)
    }

    pub fn of_customer(&self, customer: u32, now: Timestamp) -> impl Iterator<Item = &Hold> {
        let holds = self.holds.from(move |key| key.0 < customer).take_while(move |(key, _)| key.0 == customer);
        holds.map(|(_, hold)| &**hold).filter(move |hold| now < hold.expires)
    }

    /// The latest time for which a customer, or one of its accounts, has a hold.
    pub fn latest_time(&self, customer: u32, account: Option<&AccountId>, now: Timestamp) -> Option<Timestamp> {
        let holds = self.of_customer(customer, now).map(|hold| &hold.counter);
        holds
            .filter(|counter| account.is_none_or(|account| counter.account == *account))
            .map(|counter| counter.time)
            .max()
    }

    /// The meters on which a customer has holds.
    pub fn meters(&self, customer: u32) -> BTreeSet<MeterId> {
        let rows = self.totals.from(|key| key.0 < customer).take_while(|(key, _)| key.0 == customer);
        rows.map(|((_, counter), _)| counter.meter.clone()).collect()
    }

    /// The holds of an event on these meters, if it has several. Their ids are `<event>/<meter>`.
    pub fn parts_of(
        &self,
        (customer, producer, event): (u32, &str, &[u8]),
        meters: &BTreeSet<MeterId>,
    ) -> Vec<HoldKey> {
        let part = |meter: &MeterId| {
            let id = [event, b"/", meter.as_str().as_bytes()].concat();
            let key = (customer, (id.len() <= NAME_BYTES_MAX).then(|| key_of(producer, customer, &id))?);
            self.holds.get(&key).is_some_and(|hold| hold.counter.meter == *meter).then_some(key)
        };
        meters.iter().filter_map(part).collect()
    }

    /// Releases the holds that counted records leave of their events, because they lack some of the held meters.
    /// Each record comes with its customer and its meter.
    pub fn release_other_parts(&mut self, producer: &str, records: &[(u32, &[u8], MeterId)]) {
        let mut meters = BTreeMap::new();
        for (customer, id, meter) in records {
            let meters = meters.entry(*customer).or_insert_with(|| self.meters(*customer));
            let event = id.strip_suffix(meter.as_str().as_bytes()).and_then(|rest| rest.strip_suffix(b"/"));
            let whole = event.map(|event| (*customer, key_of(producer, *customer, event)));
            for key in self.parts_of((*customer, producer, event.unwrap_or(id)), meters).into_iter().chain(whole) {
                self.remove(&key);
            }
        }
    }

    /// A customer's holds by counter.
    pub fn totals(&self, customer: u32, now: Timestamp) -> BTreeMap<HeldCounter, HeldTotal> {
        if self.expiries.from(|(expires, _)| *expires <= now).next().is_none() {
            return BTreeMap::new();
        }
        let rows = self.totals.from(|key| key.0 < customer).take_while(|(key, _)| key.0 == customer);
        let mut totals = BTreeMap::from_iter(rows.map(|((_, counter), total)| (counter.clone(), *total)));
        for hold in self.expired(now).filter(|key| key.0 == customer).filter_map(|key| self.holds.get(&key)) {
            let total = totals.get_mut(&hold.counter).expect("each hold is part of a total");
            *total = (total.0 - hold.value, total.1 - 1);
        }
        totals.retain(|_, (_, records)| *records > 0);
        totals
    }

    /// Whether so many holds fit, once as many expired ones are removed.
    pub fn has_room(&self, holds: usize, now: Timestamp) -> bool {
        self.count + holds - self.expired(now).take(holds).count() <= HOLDS_PER_SLOT_MAX
    }

    pub fn insert(&mut self, key: HoldKey, hold: Arc<Hold>) {
        self.remove(&key);
        let counter = (key.0, hold.counter.clone());
        let (value, records) = self.totals.get(&counter).copied().unwrap_or_default();
        self.totals.insert(counter, (value + hold.value, records + 1));
        self.expiries.insert((hold.expires, key), ());
        self.holds.insert(key, hold);
        self.count += 1;
    }

    pub fn remove(&mut self, key: &HoldKey) -> Option<Arc<Hold>> {
        let hold = self.holds.get(key)?.clone();
        let counter = (key.0, hold.counter.clone());
        match *self.totals.get(&counter).expect("each hold is part of a total") {
            (_, 1) => self.totals.remove(&counter),
            (value, records) => self.totals.insert(counter, (value - hold.value, records - 1)),
        }
        self.expiries.remove(&(hold.expires, *key));
        self.holds.remove(key);
        self.count -= 1;
        Some(hold)
    }

    /// Removes the hold of a record that was counted with this quantity and amount.
    pub fn settle(&mut self, key: &HoldKey, sizes: (i128, Option<i128>), now: Timestamp, unheld: &mut UnheldRecords) {
        match self.remove(key).filter(|hold| now < hold.expires) {
            Some(hold) => unheld.above_hold += u64::from(sizes.0 > hold.sizes.0 || sizes.1 > hold.sizes.1),
            None => unheld.without_hold += u64::from(self.number(key.0) > 0),
        }
    }

    pub fn remove_expired(&mut self, now: Timestamp, max: usize) {
        for key in Vec::from_iter(self.expired(now).take(max)) {
            self.remove(&key);
        }
    }

    pub fn expired(&self, now: Timestamp) -> impl Iterator<Item = HoldKey> {
        self.expiries.iter().map_while(move |((expires, key), ())| (*expires <= now).then_some(*key))
    }

    pub fn write(&self, sink: &mut dyn FnMut(Vec<u8>)) {
        let numbers = self.numbers.iter().map(|(customer, number)| StoredRow::Number(*customer, *number));
        let holds = self.holds.iter().map(|(key, hold)| StoredRow::Hold(key.0, hold.clone()));
        for rows in Vec::from_iter(numbers.chain(holds)).chunks(PART_ROWS) {
            sink(postcard::to_allocvec(rows).expect("a vector takes any number of bytes"));
        }
    }

    pub fn read(parts: &[Vec<u8>]) -> Result<HoldTable, String> {
        let mut table = HoldTable::default();
        for part in parts {
            let rows = postcard::from_bytes::<Vec<StoredRow>>(part);
            for row in rows.map_err(|error| format!("the holds cannot be decoded: {error}"))? {
                match row {
                    StoredRow::Number(customer, number) => table.numbers.insert(customer, number),
                    StoredRow::Hold(customer, hold) if hold.is_valid() => table.insert(hold.key(customer), hold),
                    StoredRow::Hold(..) => return Err("a hold has an invalid id or quantity".to_owned()),
                }
            }
        }
        Ok(table)
    }
}
