//! The hierarchies of a slot, by number and by name. Plain customers are counted in cohorts and exceptions are listed,
//! so that no question about all of them has to visit the plain ones. Only this file keeps those counts right.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use super::root_row::RootRow;
use crate::account::document::{Close, Grace};
use crate::account::tree::Hierarchy;
use crate::base::calendar::{Calendar, UTC};
use crate::base::id::AccountId;
use crate::base::refusal::Refusal;
use crate::base::sorted_map::SortedMap;
use crate::base::time::{CycleId, Timestamp};
use crate::billing::invoicing::cycle::Cycles;
use crate::machine::plain::plain_root::PlainRoot;
use crate::usage::chunks::Chunks;

/// One hierarchy, in either form.
#[derive(Clone, Debug)]
pub enum Root {
    Plain(PlainRoot),
    Exception(Arc<RootRow>),
}

impl Root {
    pub fn plain(&self) -> Option<&PlainRoot> {
        if let Root::Plain(plain) = self { Some(plain) } else { None }
    }

    pub fn exception(&self) -> Option<&RootRow> {
        if let Root::Exception(row) = self { Some(row) } else { None }
    }

    /// All of it. That of a plain customer is made for the caller, in some microseconds.
    pub fn row(&self) -> Cow<'_, RootRow> {
        self.either(|plain| Cow::Owned(plain.row()), Cow::Borrowed)
    }

    pub fn hierarchy(&self) -> Arc<Hierarchy> {
        self.own_hierarchy()
            .cloned()
            .unwrap_or_else(|| self.either(|own| own.hierarchy().into(), |row| row.hierarchy.clone()))
    }

    /// `None` for a plain customer with one account.
    pub fn own_hierarchy(&self) -> Option<&Arc<Hierarchy>> {
        self.either(PlainRoot::own_hierarchy, |row| Some(&row.hierarchy))
    }

    pub fn cycles(&self) -> Arc<Cycles> {
        self.either(|plain| Arc::new(plain.cycles()), |row| row.cycles.clone())
    }

    pub fn name(&self) -> &AccountId {
        self.either(|plain| &plain.name, |row| &row.hierarchy.root)
    }

    /// Number of its catalogue in the slot.
    pub fn catalogue(&self) -> u16 {
        self.either(|plain| plain.catalogue, |row| row.catalogue)
    }

    /// Its migration wave.
    pub fn wave(&self) -> Option<&crate::base::id::WaveName> {
        self.either(PlainRoot::wave, |row| row.hierarchy.wave.as_ref())
    }

    pub fn calendar(&self) -> &Calendar {
        self.either(|_| &UTC, |row| &row.hierarchy.calendar)
    }

    pub fn first(&self) -> CycleId {
        self.either(|plain| plain.first, |row| row.cycles.first)
    }

    /// The oldest cycle that is not cut.
    pub fn open(&self) -> CycleId {
        self.either(PlainRoot::open, |row| row.cycles.open)
    }

    /// The last cycle of a customer with an end date. Such a customer is never plain.
    pub fn last(&self) -> Option<CycleId> {
        self.exception()?.cycles.last()
    }

    /// Whether a cycle comes after the customer's last one.
    pub fn is_after_end(&self, cycle: CycleId) -> bool {
        self.exception().is_some_and(|row| row.cycles.is_after_end(cycle))
    }

    /// Whether this is the tombstone of a deleted customer.
    pub fn is_deleted(&self) -> bool {
        self.exception().is_some_and(|row| row.hierarchy.is_tombstone())
    }

    /// Series of all its accounts.
    pub fn series(&self) -> u32 {
        self.either(|plain| plain.series, |row| row.series)
    }

    /// The newest of its members in the table.
    pub fn newest(&self) -> u32 {
        self.either(|plain| plain.newest, |row| row.newest)
    }

    /// Whether a cycle was closed while it was a plain customer.
    pub fn was_plain(&self, cycle: CycleId) -> bool {
        cycle < self.either(|plain| plain.until, |row| row.plain_until)
    }

    /// Whether bills of it are being computed, or are about to be.
    pub fn is_busy(&self) -> bool {
        let is_billing = |row: &RootRow| row.cycles.closing().is_some() || row.cycles.run.is_some();
        self.either(|plain| plain.cut.is_some(), is_billing) || self.owes_shortfall()
    }

    pub(in crate::machine) fn owes_shortfall(&self) -> bool {
        self.exception().is_some_and(|row| row.check_settled(row.cycles.open).is_err())
    }

    pub(in crate::machine) fn open_ordinal(&self) -> u32 {
        self.either(|plain| plain.open().ordinal(), RootRow::open_ordinal)
    }

    pub fn check_not_halted(&self) -> Result<(), Refusal> {
        self.either(|_| Ok(()), RootRow::check_not_halted)
    }

    #[inline]
    fn either<'r, T>(&'r self, plain: impl FnOnce(&'r PlainRoot) -> T, exception: impl FnOnce(&'r RootRow) -> T) -> T {
        match self {
            Root::Plain(own) => plain(own),
            Root::Exception(own) => exception(own),
        }
    }
}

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
}

impl Roots {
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

    /// The rows of exceptions and the tombstones of deleted customers, by number.
    pub(in crate::machine) fn stored_rows(&self) -> impl Iterator<Item = &RootRow> {
        self.all.iter().filter_map(Root::exception)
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
                Root::Exception(_) => self.exceptions.insert(number, ()),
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
        }
        let Root::Exception(row) = &mut self.all[number as usize] else { unreachable!("it became one just before") };
        Arc::make_mut(row)
    }

    /// Puts a plain customer in the place of what it was before.
    pub(in crate::machine) fn put_plain(&mut self, number: u32, plain: PlainRoot) {
        self.join(Cohort::of(&plain));
        match std::mem::replace(&mut self.all[number as usize], Root::Plain(plain)) {
            Root::Plain(before) => self.leave(Cohort::of(&before)),
            Root::Exception(_) => self.exceptions.remove(&number),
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
        }
    }

    /// A frozen copy that stays as it is now.
    pub(in crate::machine) fn freeze(&mut self) -> Roots {
        let (numbers, exceptions, cohorts) = (self.numbers.clone(), self.exceptions.clone(), self.cohorts.clone());
        Roots { all: self.all.freeze(), numbers, exceptions, cohorts, plain_due_at: self.plain_due_at }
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
