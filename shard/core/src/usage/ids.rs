//! The keys and owners of record ids, and the table by hour of usage time in which machine version 1 keeps them.
//! Later versions use [`super::recent_ids`] and [`super::id_runs`].

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use hashbrown::HashTable;

use super::chunks::Chunks;
use super::day_log::POWERS;
use crate::base::time::{HOUR, Timestamp};

/// What one remembered id costs: 36 bytes of entry, and 13 in the look-up at half to seven eighths of its load.
pub const ID_BYTES: u64 = 56;

/// Ids that leave the look-up at once, after their hour was forgotten: some 100 µs.
const SWEPT_AT_ONCE: usize = 2_048;

/// A producer by the hash of its name: it only groups what it sent, whose keys have the whole name.
pub type ProducerHash = u64;

/// Whose ids are remembered and forgotten together, within a slot: those of one producer and one customer. The hash of
/// the producer, with the number of the hierarchy in its lowest bits.
pub type IdOwner = u64;

/// Room for the number of a hierarchy.
const CUSTOMER_BITS: u64 = (1 << 19) - 1;

/// A remembered record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdEntry {
    /// 128-bit hash of producer, customer and id, in halves: 24 bytes an entry rather than 32.
    pub key: [u64; 2],
    /// Hash of the account and what it used.
    pub series: u32,
    /// Hash of everything else, time included.
    pub content: u32,
}

/// A counted record. Packing saves 4 of 40 bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C, packed(4))]
pub struct RecentId {
    pub entry: IdEntry,
    /// 0 in a run from before machine version 4.
    pub second: u32,
    /// A packed [`RecordState`].
    pub state: u64,
}

/// What has become of a record, as far as its id remembers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordState {
    /// Its quantity after all corrections, at its meter's scale. That of a meter of amounts is its amount.
    Counted(i128),
    /// Its quantity is negative, or has more than 18 significant digits.
    Wide,
    /// Corrections have taken all of it back.
    Retracted,
    /// It corrects another record.
    Correction,
    /// Its id is from before machine version 4, or is not remembered.
    Unknown,
}

/// The states without a quantity, each with a word that [`pack_quantity`] never returns.
const STATE_WORDS: [(RecordState, u64); 4] =
    [(RecordState::Unknown, 7), (RecordState::Wide, 15), (RecordState::Retracted, 23), (RecordState::Correction, 31)];

impl RecordState {
    #[inline]
    pub fn pack(self) -> u64 {
        match self {
            RecordState::Counted(quantity) => pack_quantity(quantity).unwrap_or_else(|| RecordState::Wide.pack()),
            _ => STATE_WORDS.iter().find(|(state, _)| *state == self).map_or(STATE_WORDS[0].1, |(_, word)| *word),
        }
    }

    pub fn unpack(word: u64) -> RecordState {
        let named = || STATE_WORDS.iter().find(|(_, known)| *known == word).map(|(state, _)| *state);
        unpack_quantity(word).map(RecordState::Counted).or_else(named).unwrap_or(RecordState::Unknown)
    }
}

const EXPONENT_BITS: u32 = 3;
const WIDE: u64 = (1 << EXPONENT_BITS) - 1;

/// A quantity in one word, as `mantissa << 3 | n` for the mantissa times 1000^n.
/// `None` if it is negative, or has more than 18 significant digits.
#[inline]
fn pack_quantity(value: i128) -> Option<u64> {
    let (mut wide, mut exponent) = (u128::try_from(value).ok()?, 0);
    while wide > u128::from(u64::MAX) && exponent < WIDE - 1 && wide.is_multiple_of(1_000) {
        (wide, exponent) = (wide / 1_000, exponent + 1);
    }
    let mut mantissa = u64::try_from(wide).ok()?;
    while mantissa != 0 && exponent < WIDE - 1 && mantissa.is_multiple_of(1_000) {
        (mantissa, exponent) = (mantissa / 1_000, exponent + 1);
    }
    (mantissa.leading_zeros() >= EXPONENT_BITS).then_some(mantissa << EXPONENT_BITS | exponent)
}

/// The inverse of [`pack_quantity`]. `None` for a word that it never returns.
#[inline]
fn unpack_quantity(word: u64) -> Option<i128> {
    Some(i128::from(word >> EXPONENT_BITS) * i128::from(*POWERS.get((word & WIDE) as usize)?))
}

/// The ids of one slot.
#[derive(Debug, Default)]
pub struct Ids {
    /// Entries in order of arrival, the same on every replica, by producer and hour.
    pub hours: BTreeMap<(IdOwner, i64), Chunks<IdEntry>>,
    /// The first hour from which on nothing of a producer was forgotten. It never falls. Absent: nothing ever was.
    pub known_from: Arc<BTreeMap<IdOwner, i64>>,
}

/// Where an id lies. Only ever looked up, never iterated, and rebuilt rather than stored.
#[derive(Debug, Default)]
pub struct IdIndex {
    addresses: HashTable<EntryAddress>,
    /// Forgotten hours whose places are still to go.
    leaving: VecDeque<(i64, Chunks<IdEntry>, usize)>,
}

/// Hour and position of an entry; hours of any time fit 32 bits. Half of the key is here too, so that neither looking
/// for a new id nor growing the table reads any entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct EntryAddress {
    key: u64,
    hour: i32,
    at: u32,
}

/// The hour of usage time, counted from 1970.
pub fn hour_of(start: Timestamp) -> i64 {
    start.0.div_euclid(HOUR)
}

/// The hash by which a producer's ids are grouped.
pub fn producer_hash(producer: &str) -> ProducerHash {
    xxhash_rust::xxh3::xxh3_64(producer.as_bytes())
}

/// Who owns the ids of a producer for a customer (the number of a hierarchy in its slot).
pub fn id_owner(producer: ProducerHash, customer: u32) -> IdOwner {
    producer & !CUSTOMER_BITS | u64::from(customer) & CUSTOMER_BITS
}

/// The key of an id, which is unique within its producer and customer (the number of a hierarchy in its slot).
pub fn key_of(producer: &str, customer: u32, id: &[u8]) -> [u64; 2] {
    // Producers and ids have at most 128 bytes each.
    let mut bytes = [0; 261];
    let (name, length) = (producer.as_bytes(), producer.len());
    bytes[0] = length as u8;
    bytes[1..5].copy_from_slice(&customer.to_le_bytes());
    bytes[5..5 + length].copy_from_slice(name);
    bytes[5 + length..5 + length + id.len()].copy_from_slice(id);
    let hash = xxhash_rust::xxh3::xxh3_128(&bytes[..5 + length + id.len()]);
    [hash as u64, (hash >> 64) as u64]
}

impl Ids {
    /// The record under a key, in any hour that is remembered.
    pub fn find(&self, index: &IdIndex, owner: IdOwner, key: [u64; 2]) -> Option<&IdEntry> {
        // A place of a forgotten hour leads nowhere.
        let entry =
            |address: &EntryAddress| self.hours.get(&(owner, i64::from(address.hour)))?.get(address.at as usize);
        let is_equal =
            |address: &EntryAddress| address.key == key[0] && entry(address).is_some_and(|entry| entry.key == key);
        index.addresses.find(key[0], is_equal).and_then(entry)
    }

    /// The first hour from which on nothing of a producer was forgotten.
    pub fn known_from(&self, owner: IdOwner) -> i64 {
        self.known_from.get(&owner).copied().unwrap_or(i64::MIN)
    }

    /// Whether ids of a producer are remembered, or were.
    pub fn has_sent(&self, producer: ProducerHash) -> bool {
        let (first, last) = (producer & !CUSTOMER_BITS, producer | CUSTOMER_BITS);
        self.hours.range((first, i64::MIN)..=(last, i64::MAX)).next().is_some()
            || self.known_from.range(first..=last).next().is_some()
    }

    /// How many ids a producer has by hour, oldest first.
    pub fn hours_of(&self, owner: IdOwner) -> impl Iterator<Item = (i64, u64)> {
        let hours = self.hours.range((owner, i64::MIN)..=(owner, i64::MAX));
        hours.map(|((_, hour), entries)| (*hour, entries.len() as u64))
    }

    /// Remembers an id that is new.
    pub fn insert(&mut self, index: &mut IdIndex, owner: IdOwner, hour: i64, entry: IdEntry) {
        let entries = self.hours.entry((owner, hour)).or_default();
        let address = EntryAddress { key: entry.key[0], hour: hour as i32, at: entries.len() as u32 };
        entries.push(entry);
        index.addresses.insert_unique(address.key, address, |address| address.key);
    }

    /// Forgets a producer's usage before `hour`; answers how many ids it had. Usage before that is refused from now on.
    pub fn forget_before(&mut self, index: &mut IdIndex, owner: IdOwner, hour: i64) -> u64 {
        let gone: Vec<i64> = self.hours_of(owner).map(|(hour, _)| hour).take_while(|own| *own < hour).collect();
        let mut count = 0;
        for own in gone {
            let entries = self.hours.remove(&(owner, own)).unwrap_or_default();
            count += entries.len() as u64;
            index.leaving.push_back((own, entries, 0));
        }
        if self.known_from(owner) < hour {
            Arc::make_mut(&mut self.known_from).insert(owner, hour);
        }
        count
    }

    /// A frozen copy that stays as it is now.
    pub fn freeze(&mut self) -> Ids {
        let hours = self.hours.iter_mut().map(|(key, entries)| (*key, entries.freeze())).collect();
        Ids { hours, known_from: self.known_from.clone() }
    }
}

impl IdIndex {
    /// The look-ups of ids that a snapshot gave back.
    pub fn build(ids: &Ids) -> IdIndex {
        let mut index = IdIndex::default();
        for ((_, hour), entries) in &ids.hours {
            for at in 0..entries.len() as u32 {
                let address = EntryAddress { key: entries[at as usize].key[0], hour: *hour as i32, at };
                index.addresses.insert_unique(address.key, address, |address| address.key);
            }
        }
        index
    }

    /// Reads where an id would lie, so that its memory is on its way before it is looked for.
    pub fn touch(&self, key: [u64; 2]) {
        std::hint::black_box(self.addresses.find(key[0], |address| address.key == key[0]).is_some());
    }

    /// Lets some places of forgotten hours go; true while there are more.
    pub fn sweep(&mut self) -> bool {
        let mut left = SWEPT_AT_ONCE;
        while let Some((hour, entries, next)) = self.leaving.front_mut() {
            let until = entries.len().min(*next + left);
            for at in *next..until {
                let address = EntryAddress { key: entries[at].key[0], hour: *hour as i32, at: at as u32 };
                if let Ok(found) = self.addresses.find_entry(address.key, |other| *other == address) {
                    found.remove();
                }
            }
            left -= until - *next;
            *next = until;
            if until < entries.len() {
                return true;
            }
            self.leaving.pop_front();
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_known_by_producer_customer_and_content_until_they_are_forgotten() {
        let (mut ids, mut index) = (Ids::default(), IdIndex::default());
        let p = producer_hash("p");
        let entry = |customer, content| IdEntry { key: key_of("p", customer, b"r-1"), series: 7, content };
        ids.insert(&mut index, p, 7, entry(0, 1));
        ids.insert(&mut index, p, 9, entry(1, 2));
        for index in [&index, &IdIndex::build(&ids)] {
            assert_eq!(ids.find(index, p, key_of("p", 0, b"r-1")), Some(&entry(0, 1)));
            assert_eq!(ids.find(index, p, key_of("p", 1, b"r-1")), Some(&entry(1, 2)));
            assert_eq!(ids.find(index, p, key_of("p", 2, b"r-1")), None);
            assert_eq!(ids.find(index, p, key_of("q", 0, b"r-1")), None);
        }
        assert_eq!(ids.forget_before(&mut index, p, 8), 1);
        assert_eq!((ids.known_from(p), ids.known_from(producer_hash("q"))), (8, i64::MIN));
        assert_eq!(ids.find(&index, p, key_of("p", 0, b"r-1")), None);
        assert!(!index.sweep());
        assert_eq!(index.addresses.len(), 1);
        // What was forgotten once stays so.
        assert_eq!((ids.forget_before(&mut index, p, 5), ids.known_from(p)), (0, 8));
        assert!(ids.has_sent(p) && !ids.has_sent(producer_hash("q")));
    }
}
