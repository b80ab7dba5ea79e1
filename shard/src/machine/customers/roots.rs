//! The hierarchies of a slot, by number and by name. Plain customers are counted in cohorts and exceptions are listed,
//! so that no question about all of them has to visit the plain ones. Only this file keeps those counts right.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::packed_root::{PackedRoot, UseLog, compress};
pub use super::root_forms::Root;
use super::root_row::RootRow;
use crate::account::document::{Close, Grace};
use crate::base::id::AccountId;
use crate::base::sorted_map::SortedMap;
use crate::base::time::{CycleId, Timestamp};
use crate::billing::invoicing::cycle::Cycles;
use crate::machine::plain::plain_root::PlainRoot;
use crate::usage::chunks::Chunks;

/// Plain customers whose cycles stand alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cohort {
    /// The oldest cycle that is not issued, and the entry that has cut it, if one has.
    pub until: CycleId,
    pub cut: Option<u64>,
    pub close: Close,
    pub grace: Grace,
    pub first: CycleId,
}

impl Cohort {
    pub fn of(plain: &PlainRoot) -> Cohort {
        let (cut, profile) = (plain.cut.as_ref().map(|cut| cut.index), &plain.profile);
        Cohort { until: plain.until, cut, close: profile.close, grace: profile.grace, first: plain.first }
    }

    /// When its cycle is cut without being asked for.
    pub fn due_at(&self) -> Option<Timestamp> {
        let cycles = Cycles::new(self.until);
        cycles.due_at(self.close, self.grace).filter(|_| self.cut.is_none())
    }
}

/// The hierarchies of one slot. Numbers never change.
#[derive(Clone, Debug, Default)]
pub struct Roots {
    all: Chunks<Root>,
    numbers: SortedMap<AccountId, u32>,
    exceptions: SortedMap<u32, ()>,
    /// Their sizes, of which none is 0.
    cohorts: Arc<BTreeMap<Cohort, u32>>,
    /// From when on a step is due for a cohort; `None`: never by itself.
    plain_due_at: Option<Timestamp>,
    /// `None` before machine version 3, which packs no customer.
    uses: Option<UseLog>,
}

impl Roots {
    pub(in crate::machine) fn new(packs: bool) -> Roots {
        Roots { uses: packs.then(UseLog::default), ..Roots::default() }
    }

    pub fn len(&self) -> usize {
        self.all.len()
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub fn get(&self, number: u32) -> Option<&Root> {
        self.all.get(number as usize)
    }

    /// All customers in the order of their numbers. Deleted ones are skipped, so a position is not a number.
    pub fn iter(&self) -> impl Iterator<Item = &Root> {
        self.all.iter().filter(|root| !root.is_deleted())
    }

    /// The rows of deleted customers.
    pub(in crate::machine) fn tombstones(&self) -> impl Iterator<Item = &RootRow> {
        self.all.iter().filter_map(Root::unpacked).filter(|row| row.hierarchy.is_tombstone())
    }

    /// Removes a deleted customer from the lists. Its tombstone keeps the number.
    pub(in crate::machine) fn unlist(&mut self, number: u32) {
        self.numbers.remove(self.all[number as usize].name());
        self.exceptions.remove(&number);
    }

    /// The numbers of all, by name.
    pub fn by_name(&self) -> &SortedMap<AccountId, u32> {
        &self.numbers
    }

    pub fn number_of(&self, name: &AccountId) -> Option<u32> {
        self.numbers.get(name).copied()
    }

    /// Those that are not plain, with their numbers and in that order.
    #[doc(hidden)]
    pub fn not_plain(&self) -> impl Iterator<Item = (u32, &Root)> {
        self.exceptions.iter().map(|(number, ())| (*number, &self[*number]))
    }

    /// The same without the packed ones; see [`Root::unpacked`].
    pub(in crate::machine) fn unpacked(&self) -> impl Iterator<Item = (u32, &RootRow)> {
        self.not_plain().filter_map(|(number, root)| Some((number, root.unpacked()?)))
    }

    /// The rows of all that are not plain. This unpacks them.
    pub fn exceptions(&self) -> impl Iterator<Item = (u32, &RootRow)> {
        self.exceptions.iter().map(|(number, ())| (*number, self.row(*number)))
    }

    /// The plain ones, with their numbers and in that order.
    pub fn plain(&self) -> impl Iterator<Item = (u32, &PlainRoot)> {
        (0..).zip(self.all.iter()).filter_map(|(number, root)| Some((number, root.plain()?)))
    }

    /// Reads a byte of every name. Long ones lie all over the heap, and so their memory is on its way all at once
    /// before a pass over the slot needs them one by one.
    pub(in crate::machine) fn touch_names(&self) {
        std::hint::black_box(self.iter().fold(0, |seen, root| seen ^ root.name().as_str().as_bytes()[0]));
    }

    /// Each cohort with its size.
    pub fn cohorts(&self) -> impl Iterator<Item = (&Cohort, u32)> {
        self.cohorts.iter().map(|(cohort, size)| (cohort, *size))
    }

    /// The cycle that is cut for plain customers, with the entry that did so. There is one at a time.
    pub fn plain_cut(&self) -> Option<(CycleId, u64)> {
        self.cohorts.keys().find_map(|cohort| Some((cohort.until, cohort.cut?)))
    }

    /// Whether any cohort has to be cut or billed.
    pub(in crate::machine) fn is_plain_due(&self, now: Timestamp) -> bool {
        self.plain_due_at.is_some_and(|at| at <= now)
    }

    /// The row of an exception, such as one that `State::root_mut` has answered.
    pub(in crate::machine) fn row(&self, number: u32) -> &RootRow {
        self[number].exception().expect("the hierarchy has a row of its own")
    }

    /// Adds a hierarchy whose name is new, and answers its number.
    pub(in crate::machine) fn push(&mut self, root: Root) -> u32 {
        let number = self.len() as u32;
        if !root.is_deleted() {
            self.numbers.insert(root.name().clone(), number);
            match &root {
                Root::Plain(plain) => self.join(Cohort::of(plain)),
                _ => self.exceptions.insert(number, ()),
            }
            if root.unpacked().is_some() {
                self.note_use(number);
            }
        }
        self.all.push(root);
        number
    }

    /// Only for `LiveSlot::row_mut`, which also sees to the directory.
    pub(in crate::machine) fn row_mut(&mut self, number: u32) -> &mut RootRow {
        if let Root::Plain(plain) = &self[number] {
            let (cohort, row) = (Cohort::of(plain), plain.row());
            self.leave(cohort);
            self.exceptions.insert(number, ());
            self.all[number as usize] = Root::Exception(Arc::new(row));
        } else if let Root::Packed(packed) = &self[number] {
            self.all[number as usize] = Root::Exception(packed.row().clone());
        }
        self.note_use(number);
        let Root::Exception(row) = &mut self.all[number as usize] else { unreachable!("it became one just before") };
        Arc::make_mut(row)
    }

    /// Puts a plain customer in the place of what it was before.
    pub(in crate::machine) fn put_plain(&mut self, number: u32, plain: PlainRoot) {
        self.join(Cohort::of(&plain));
        match std::mem::replace(&mut self.all[number as usize], Root::Plain(plain)) {
            Root::Plain(before) => self.leave(Cohort::of(&before)),
            _ => self.exceptions.remove(&number),
        }
    }

    /// Changes where a plain customer's cycles stand.
    pub(in crate::machine) fn change_plain(&mut self, number: u32, change: impl FnOnce(&mut PlainRoot)) {
        let Root::Plain(plain) = &mut self.all[number as usize] else { panic!("customer {number} is not plain") };
        let before = Cohort::of(plain);
        change(plain);
        let after = Cohort::of(plain);
        if after != before {
            self.join(after);
            self.leave(before);
        }
    }

    /// How many series a hierarchy has, and its newest member, to be changed with the table.
    pub(in crate::machine) fn series_mut(&mut self, number: u32) -> (&mut u32, &mut u32) {
        match &mut self.all[number as usize] {
            Root::Plain(plain) => (&mut plain.series, &mut plain.newest),
            Root::Exception(row) => {
                let RootRow { series, newest, .. } = Arc::make_mut(row);
                (series, newest)
            }
            Root::Packed(packed) => {
                let PackedRoot { series, newest, row, .. } = Arc::make_mut(packed);
                row.take();
                (series, newest)
            }
        }
    }

    /// A frozen copy that stays as it is now.
    pub(in crate::machine) fn freeze(&mut self) -> Roots {
        let (numbers, exceptions, cohorts) = (self.numbers.clone(), self.exceptions.clone(), self.cohorts.clone());
        Roots {
            all: self.all.freeze(),
            numbers,
            exceptions,
            cohorts,
            plain_due_at: self.plain_due_at,
            uses: self.uses.clone(),
        }
    }

    pub(in crate::machine) fn packs(&self) -> bool {
        self.uses.is_some()
    }

    pub(super) fn start_packing(&mut self) {
        self.uses.get_or_insert_default();
        self.unpacked().for_each(|(number, _)| self.note_use(number));
    }

    /// The customers that were unpacked or changed since the previous call.
    pub(super) fn take_used(&self) -> BTreeSet<u32> {
        self.uses.as_ref().map(UseLog::take).unwrap_or_default()
    }

    fn note_use(&self, number: u32) {
        self.uses.iter().for_each(|uses| uses.add(number));
    }

    /// Packs a customer if it can be. One that was only read keeps its bytes.
    pub(in crate::machine) fn pack(&mut self, number: u32) {
        let (Some(uses), Some(root)) = (&self.uses, self.all.get_mut(number as usize)) else { return };
        match root {
            Root::Packed(packed) => Arc::make_mut(packed).release(),
            Root::Exception(row) if row.can_be_packed() => {
                *root = Root::Packed(Arc::new(PackedRoot::new(row, &compress(row), number, uses)));
            }
            _ => {}
        }
    }

    /// Adds a customer from a snapshot. `bytes` are the compressed `row`.
    pub(in crate::machine) fn push_packed(&mut self, row: &RootRow, bytes: &[u8]) -> u32 {
        let packed = PackedRoot::new(row, bytes, self.len() as u32, self.uses.get_or_insert_default());
        self.push(Root::Packed(Arc::new(packed)))
    }

    fn join(&mut self, cohort: Cohort) {
        let size = Arc::make_mut(&mut self.cohorts).entry(cohort).or_default();
        *size += 1;
        if *size == 1 {
            self.find_due();
        }
    }

    fn leave(&mut self, cohort: Cohort) {
        let Entry::Occupied(mut size) = Arc::make_mut(&mut self.cohorts).entry(cohort) else {
            unreachable!("a plain customer is counted in its cohort")
        };
        *size.get_mut() -= 1;
        if *size.get() == 0 {
            size.remove();
            self.find_due();
        }
    }

    fn find_due(&mut self) {
        let due_at = |cohort: &Cohort| cohort.cut.map(|_| Timestamp(i64::MIN)).or_else(|| cohort.due_at());
        self.plain_due_at = self.cohorts.keys().filter_map(due_at).min();
    }
}

impl std::ops::Index<u32> for Roots {
    type Output = Root;
    #[inline]
    fn index(&self, number: u32) -> &Root {
        &self.all[number as usize]
    }
}
