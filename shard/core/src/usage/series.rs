//! Series: an account on a meter with its actual operation, region and attribute values, and its dense number within a
//! slot. Every string is kept once; what a series counted lives in [`super::counter`].

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::ops::Deref;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use serde::{Deserialize, Serialize};

use super::chunks::Chunks;
use super::counter::Meta;
use super::segment::Definition;
use crate::base::id::AccountId;
use crate::base::text::{compare_texts, is_same_text};

/// Series of one slot: at 45 bytes each and a counter, 5 GiB; a slot with more is one hierarchy that no shard can
/// serve.
pub const SERIES_PER_SLOT_MAX: usize = 1 << 26;
/// Series of one hierarchy: it must be folded within memory.
pub const SERIES_PER_ROOT_MAX: u32 = 1 << 25;
/// Members (accounts of hierarchies) of one slot.
pub const MEMBERS_PER_SLOT_MAX: usize = 1 << 24;
/// Sets of dimensions of one slot, shared by its accounts.
pub const METRICS_PER_SLOT_MAX: usize = 1 << 22;

/// What a record names besides its account.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Dimensions {
    pub service: String,
    pub usage_type: String,
    /// May be empty.
    pub operation: String,
    /// May be empty.
    pub region: String,
    /// Strictly sorted by key.
    pub attributes: Vec<(String, String)>,
}

// This compares the fields in order, as a derived one would, but is faster: see `base::text`.
impl Ord for Dimensions {
    fn cmp(&self, other: &Dimensions) -> Ordering {
        compare_texts(&self.service, &other.service)
            .then_with(|| compare_texts(&self.usage_type, &other.usage_type))
            .then_with(|| compare_texts(&self.operation, &other.operation))
            .then_with(|| compare_texts(&self.region, &other.region))
            .then_with(|| self.attributes.cmp(&other.attributes))
    }
}

impl PartialOrd for Dimensions {
    fn partial_cmp(&self, other: &Dimensions) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The full name of a series. Its dimensions are read as its own fields: `key.service`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SeriesKey {
    pub account: AccountId,
    /// Shared by all accounts that use the same thing.
    pub dimensions: Arc<Dimensions>,
}

impl SeriesKey {
    /// A key from its names; attributes are sorted here.
    pub fn new(
        account: AccountId,
        service: impl Into<String>,
        usage_type: impl Into<String>,
        operation: impl Into<String>,
        region: impl Into<String>,
        mut attributes: Vec<(String, String)>,
    ) -> SeriesKey {
        attributes.sort();
        let (service, usage_type) = (service.into(), usage_type.into());
        let (operation, region) = (operation.into(), region.into());
        SeriesKey { account, dimensions: Arc::new(Dimensions { service, usage_type, operation, region, attributes }) }
    }

    /// A hash that is the same in every release.
    pub fn stable_hash(&self) -> u64 {
        series_hash(self.account.as_str(), dimensions_hash(&definition_of(self)))
    }
}

// As for `Dimensions`, which the series of one slot share.
impl Ord for SeriesKey {
    #[inline]
    fn cmp(&self, other: &SeriesKey) -> Ordering {
        match compare_texts(self.account.as_str(), other.account.as_str()) {
            Ordering::Equal if !Arc::ptr_eq(&self.dimensions, &other.dimensions) => {
                self.dimensions.cmp(&other.dimensions)
            }
            order => order,
        }
    }
}

impl PartialOrd for SeriesKey {
    fn partial_cmp(&self, other: &SeriesKey) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Deref for SeriesKey {
    type Target = Dimensions;
    fn deref(&self) -> &Dimensions {
        &self.dimensions
    }
}

/// Series of one account in one hierarchy: a hundred times what the largest have, and few enough that an attribute
/// whose values never repeat is found out before it costs others their room.
pub const SERIES_PER_ACCOUNT_MAX: u32 = 100_000;

/// An account with no more series has no look-ups of them: its chain is walked. That saves 8 bytes a series.
const CHAIN_MAX: u32 = 12;

/// In place of a number: the end of a chain.
pub const NONE: u32 = u32::MAX;

/// An account in one hierarchy of the slot. Members are never removed, so that numbers stay.
#[derive(Clone, Debug)]
pub struct Member {
    pub account: AccountId,
    pub root: u32,
    /// Newest series of the member, the start of a chain through [`Row::next`].
    pub newest: u32,
    /// The same account in another hierarchy of this slot.
    pub namesake: u32,
    /// The member of the same root before this one.
    pub sibling: u32,
    /// How many series it has.
    pub series: u32,
    /// Each record's time must be compared with the membership.
    pub checked: bool,
}

/// One series: 12 bytes.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    pub member: u32,
    pub metric: u32,
    /// The member's series before this one.
    pub next: u32,
}

/// One set of dimensions on one meter.
#[derive(Clone, Debug)]
pub struct MeteredDimensions {
    /// Catalogue and meter, numbers of the slot.
    pub catalogue: u16,
    pub meter: u16,
    /// Of the dimensions alone; the same in every slot.
    pub hash: u64,
    pub dimensions: Arc<Dimensions>,
}

/// The table of one slot: numbers to names.
#[derive(Clone, Debug, Default)]
pub struct SeriesTable {
    /// Drawn by the leader of the entry that made the table; 0 = no table yet.
    pub generation: u32,
    pub members: Chunks<Member>,
    pub rows: Chunks<Row>,
    pub metrics: Chunks<MeteredDimensions>,
}

/// Names to numbers. Only ever looked up, never iterated, and rebuilt from the table rather than stored.
#[derive(Debug, Default)]
pub struct SeriesIndex {
    accounts: HashTable<u32>,
    rows: HashTable<u32>,
    metrics: HashTable<u32>,
    /// The number of series by member and meter, for members that have [`SERIES_PER_ACCOUNT_MAX`] or more.
    full_members: BTreeMap<u32, BTreeMap<u16, u32>>,
}

impl SeriesIndex {
    /// Without entries, and with room for so many members.
    pub fn with_room(members: usize) -> SeriesIndex {
        SeriesIndex { accounts: HashTable::with_capacity(members), ..SeriesIndex::default() }
    }

    /// The number of series on each meter, if the member has [`SERIES_PER_ACCOUNT_MAX`] or more in all.
    pub fn series_by_meter(&self, member: u32) -> impl Iterator<Item = (&u16, &u32)> {
        self.full_members.get(&member).into_iter().flatten()
    }

    /// Accounts and sets of dimensions.
    pub fn entries(&self) -> usize {
        self.accounts.len() + self.metrics.len()
    }

    /// The probable member of a definition and its probable dimensions under the slot's first catalogue, found without
    /// reading the table.
    pub fn guess(&self, definition: &Definition<'_>) -> (Option<u32>, Option<u32>) {
        let member = self.accounts.find(account_hash(definition.account), |_| true);
        (member.copied(), self.metrics.find(lookup_hash(0, dimensions_hash(definition)), |_| true).copied())
    }
}

/// A fixed seed: the same hash on every replica, so that id tables agree.
fn hasher() -> FixedState {
    FixedState::with_seed(0x7265_636b_6f6e_6572)
}

fn account_hash(account: &str) -> u64 {
    hasher().hash_one(account)
}

fn row_hash(member: u32, metric: u32) -> u64 {
    hasher().hash_one(u64::from(member) << 32 | u64::from(metric))
}

fn lookup_hash(catalogue: u16, hash: u64) -> u64 {
    hash.wrapping_add(u64::from(catalogue).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

/// A stable hash of dimensions: it is kept in id tables, so it is xxh3 over length-prefixed names and never changes.
pub fn dimensions_hash(definition: &Definition<'_>) -> u64 {
    let names = [definition.service, definition.usage_type, definition.operation, definition.region];
    let texts = || names.into_iter().chain(definition.attributes.iter().flat_map(|(key, value)| [*key, *value]));

    // Nearly all dimensions fit on the stack.
    let length = texts().map(|text| 1 + text.len()).sum();
    let (mut small, mut large) = ([0; 128], Vec::new());
    let bytes = small.get_mut(..length).unwrap_or_else(|| {
        large.resize(length, 0);
        &mut large
    });
    let mut at = 0;
    for text in texts() {
        bytes[at] = text.len() as u8;
        bytes[at + 1..][..text.len()].copy_from_slice(text.as_bytes());
        at += 1 + text.len();
    }
    xxhash_rust::xxh3::xxh3_64(bytes)
}

/// A hash of an account with its dimensions, the same whatever their numbers.
pub fn series_hash(account: &str, dimensions: u64) -> u64 {
    xxhash_rust::xxh3::xxh3_64_with_seed(account.as_bytes(), dimensions)
}

/// Dimensions in the form that the series table looks up. It ignores the account and the scale.
pub fn definition_of(dimensions: &Dimensions) -> Definition<'_> {
    let Dimensions { service, usage_type, operation, region, attributes } = dimensions;
    let attributes = attributes.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    Definition { scale: 0, account: "", service, usage_type, operation, region, attributes }
}

fn is_same(dimensions: &Dimensions, definition: &Definition<'_>) -> bool {
    dimensions.service == definition.service
        && dimensions.usage_type == definition.usage_type
        && is_same_text(&dimensions.operation, definition.operation)
        && is_same_text(&dimensions.region, definition.region)
        && dimensions.attributes.len() == definition.attributes.len()
        && dimensions.attributes.iter().zip(&definition.attributes).all(|(own, other)| (&*own.0, &*own.1) == *other)
}

impl SeriesTable {
    /// The account's newest member; more are its namesakes.
    pub fn member_of(&self, index: &SeriesIndex, account: &str) -> Option<u32> {
        let found = index
            .accounts
            .find(account_hash(account), |number| self.members[*number as usize].account.as_str() == account);
        found.copied()
    }

    /// The account's member in one root.
    pub fn member_in(&self, index: &SeriesIndex, account: &str, root: u32) -> Option<u32> {
        let first = self.member_of(index, account);
        self.namesakes(first).find(|member| self.members[*member as usize].root == root)
    }

    /// A member and its namesakes.
    pub fn namesakes(&self, first: Option<u32>) -> impl Iterator<Item = u32> + '_ {
        let next = |member: &u32| Some(self.members[*member as usize].namesake).filter(|namesake| *namesake != NONE);
        std::iter::successors(first, next)
    }

    /// Adds an account of a root that is not a member of it yet; whoever adds has looked at [`MEMBERS_PER_SLOT_MAX`].
    /// `newest` is the root's newest member so far, or [`NONE`]; it becomes this one.
    pub fn add_member(&mut self, index: &mut SeriesIndex, account: &AccountId, root: u32, newest: &mut u32) -> u32 {
        let number = self.members.len() as u32;
        let namesake = self.member_of(index, account.as_str()).unwrap_or(NONE);
        self.members.push(Member {
            account: account.clone(),
            root,
            newest: NONE,
            namesake,
            sibling: std::mem::replace(newest, number),
            series: 0,
            checked: false,
        });
        self.index_member(index, number);
        number
    }

    fn index_member(&self, index: &mut SeriesIndex, number: u32) {
        let member = &self.members[number as usize];
        let name = |number: &u32| self.members[*number as usize].account.as_str();
        let hash = account_hash(member.account.as_str());
        match index.accounts.find_mut(hash, |other| name(other) == member.account.as_str()) {
            Some(newest) => *newest = number,
            None => {
                index.accounts.insert_unique(hash, number, |number| account_hash(name(number)));
            }
        }
    }

    /// The thing with those dimensions under a catalogue.
    pub fn metric_of(&self, index: &SeriesIndex, catalogue: u16, definition: &Definition<'_>) -> Option<u32> {
        let hash = lookup_hash(catalogue, dimensions_hash(definition));
        let is_equal = |number: &u32| {
            let metric = &self.metrics[*number as usize];
            metric.catalogue == catalogue && is_same(&metric.dimensions, definition)
        };
        index.metrics.find(hash, is_equal).copied()
    }

    /// Adds dimensions that are not there yet; whoever adds has looked at [`METRICS_PER_SLOT_MAX`].
    pub fn add_thing(
        &mut self,
        index: &mut SeriesIndex,
        catalogue: u16,
        meter: u16,
        definition: &Definition<'_>,
    ) -> u32 {
        let number = self.metrics.len() as u32;
        let dimensions = Arc::new(Dimensions {
            service: definition.service.to_owned(),
            usage_type: definition.usage_type.to_owned(),
            operation: definition.operation.to_owned(),
            region: definition.region.to_owned(),
            attributes: definition
                .attributes
                .iter()
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect(),
        });
        self.metrics.push(MeteredDimensions { catalogue, meter, hash: dimensions_hash(definition), dimensions });
        self.index_thing(index, number);
        number
    }

    fn index_thing(&self, index: &mut SeriesIndex, number: u32) {
        let hash = |number: &u32| {
            let metric = &self.metrics[*number as usize];
            lookup_hash(metric.catalogue, metric.hash)
        };
        index.metrics.insert_unique(hash(&number), number, hash);
    }

    /// The number of a member's series.
    pub fn row_of(&self, index: &SeriesIndex, member: u32, metric: u32) -> Option<u32> {
        let is_equal = |number: &u32| {
            let row = &self.rows[*number as usize];
            (row.member, row.metric) == (member, metric)
        };
        match self.members[member as usize].series {
            ..=CHAIN_MAX => self.series_of(member).find(is_equal),
            _ => index.rows.find(row_hash(member, metric), is_equal).copied(),
        }
    }

    /// Adds a series that is not there yet; whoever adds has looked at [`SERIES_PER_SLOT_MAX`].
    pub fn add_row(&mut self, index: &mut SeriesIndex, member: u32, metric: u32) -> u32 {
        let number = self.push_row(member, metric);
        match self.members[member as usize].series {
            ..=CHAIN_MAX => (),
            series if series == CHAIN_MAX + 1 => self.series_of(member).for_each(|own| self.index_row(index, own)),
            _ => self.index_row(index, number),
        }
        match self.members[member as usize].series {
            ..SERIES_PER_ACCOUNT_MAX => (),
            SERIES_PER_ACCOUNT_MAX => self.series_of(member).for_each(|series| self.count_by_meter(index, series)),
            _ => self.count_by_meter(index, number),
        }
        number
    }

    fn count_by_meter(&self, index: &mut SeriesIndex, series: u32) {
        let row = &self.rows[series as usize];
        let meter = self.metrics[row.metric as usize].meter;
        *index.full_members.entry(row.member).or_default().entry(meter).or_default() += 1;
    }

    /// The same without its look-up, for a table whose look-ups are built afterwards.
    pub fn push_row(&mut self, member: u32, metric: u32) -> u32 {
        let number = self.rows.len() as u32;
        let owner = &mut self.members[member as usize];
        owner.series += 1;
        self.rows.push(Row { member, metric, next: std::mem::replace(&mut owner.newest, number) });
        number
    }

    fn index_row(&self, index: &mut SeriesIndex, number: u32) {
        let hash = |number: &u32| {
            let row = &self.rows[*number as usize];
            row_hash(row.member, row.metric)
        };
        index.rows.insert_unique(hash(&number), number, hash);
    }

    /// The look-ups of a table that a snapshot gave back.
    pub fn build_index(&self) -> SeriesIndex {
        let mut index = SeriesIndex::with_room(self.members.len());
        for number in 0..self.members.len() as u32 {
            self.index_member(&mut index, number);
            if self.members[number as usize].series > CHAIN_MAX {
                self.series_of(number).for_each(|own| self.index_row(&mut index, own));
            }
            if self.members[number as usize].series >= SERIES_PER_ACCOUNT_MAX {
                self.series_of(number).for_each(|series| self.count_by_meter(&mut index, series));
            }
        }
        for number in 0..self.metrics.len() as u32 {
            self.index_thing(&mut index, number);
        }
        index
    }

    /// A root's members, newest first.
    pub fn members_from(&self, newest: u32) -> impl Iterator<Item = u32> + '_ {
        let next = |member: &u32| Some(self.members[*member as usize].sibling).filter(|next| *next != NONE);
        std::iter::successors(Some(newest).filter(|member| *member != NONE), next)
    }

    /// A member's series, newest first.
    pub fn series_of(&self, member: u32) -> impl Iterator<Item = u32> + '_ {
        let newest = Some(self.members[member as usize].newest).filter(|number| *number != NONE);
        std::iter::successors(newest, |number| Some(self.rows[*number as usize].next).filter(|next| *next != NONE))
    }

    /// What a counter of the series must know.
    pub fn meta_of(&self, number: u32) -> Meta {
        let row = &self.rows[number as usize];
        let member = &self.members[row.member as usize];
        Meta::new(member.root, self.metrics[row.metric as usize].meter, member.checked)
    }

    /// The full name of a series.
    pub fn key_of(&self, number: u32) -> SeriesKey {
        let row = &self.rows[number as usize];
        let account = self.members[row.member as usize].account.clone();
        SeriesKey { account, dimensions: self.metrics[row.metric as usize].dimensions.clone() }
    }

    /// A frozen copy that stays as it is now.
    pub fn freeze(&mut self) -> SeriesTable {
        SeriesTable {
            generation: self.generation,
            members: self.members.freeze(),
            rows: self.rows.freeze(),
            metrics: self.metrics.freeze(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn definition<'a>(service: &'a str, attributes: &[(&'a str, &'a str)]) -> Definition<'a> {
        let attributes = attributes.to_vec();
        Definition { scale: 0, account: "", service, usage_type: "u", operation: "", region: "", attributes }
    }

    #[test]
    fn names_have_one_number_each_and_namesakes_are_found() {
        let (mut table, mut index) = (SeriesTable::default(), SeriesIndex::default());
        let a = AccountId::new("a").unwrap();
        let in_first = table.add_member(&mut index, &a, 0, &mut { NONE });
        let in_second = table.add_member(&mut index, &a, 1, &mut { NONE });
        let plain = table.add_thing(&mut index, 0, 3, &definition("s", &[]));
        let tagged = table.add_thing(&mut index, 0, 4, &definition("s", &[("k", "v")]));
        let numbers = [(in_first, plain), (in_first, tagged), (in_second, plain)]
            .map(|(member, metric)| table.add_row(&mut index, member, metric));
        assert_eq!(numbers, [0, 1, 2]);
        for index in [&index, &table.build_index()] {
            assert_eq!(table.member_in(index, "a", 0), Some(in_first));
            assert_eq!(table.member_in(index, "a", 1), Some(in_second));
            assert_eq!(table.member_in(index, "a", 2), None);
            assert_eq!(table.member_of(index, "b"), None);
            assert_eq!(table.metric_of(index, 0, &definition("s", &[("k", "v")])), Some(tagged));
            assert_eq!(table.metric_of(index, 1, &definition("s", &[])), None);
            assert_eq!(table.row_of(index, in_second, plain), Some(2));
            assert_eq!(table.row_of(index, in_second, tagged), None);
        }
        assert_eq!(table.series_of(in_first).collect::<Vec<_>>(), [1, 0]);
        assert_eq!((table.meta_of(1).meter(), table.meta_of(2).root()), (4, 1));
        assert_eq!(table.key_of(1).attributes, [("k".to_owned(), "v".to_owned())]);
        let hash = |metric: u32| series_hash("a", table.metrics[metric as usize].hash);
        assert_ne!(hash(plain), hash(tagged));
    }

    #[test]
    fn series_are_found_in_short_chains_and_in_long_ones() {
        let (mut table, mut index) = (SeriesTable::default(), SeriesIndex::default());
        let member = table.add_member(&mut index, &AccountId::new("a").unwrap(), 0, &mut { NONE });
        for metric in 0..2 * CHAIN_MAX {
            assert_eq!(table.row_of(&index, member, metric), None);
            table.add_row(&mut index, member, metric);
            for index in [&index, &table.build_index()] {
                assert!((0..=metric).all(|own| table.row_of(index, member, own) == Some(own)), "{metric}");
            }
        }
    }
}
