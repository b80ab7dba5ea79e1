//! One customer. Ingestion and scans read its head. Everything else is in its row, which a command decodes, edits and
//! encodes again. No outcome may depend on whether the row is decoded.

use std::borrow::Cow;
use std::sync::Arc;

use reckoner_core::account::tree::{Account, Hierarchy};
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::{AccountId, WaveName};
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::usage::day_log::DAY_BITS;
use reckoner_rating::invoicing::cycle::Cycles;

use super::body::StoredRow;
use super::root_row::RootRow;
use super::shared_hierarchy::named;
use super::template::{Template, start_of};
use crate::machine::customers::contract_version::{AutomaticBills, ContractVersion};

/// A larger row would take too long to encode after each change.
const BODY_BYTES_MAX: usize = 64 << 10;

/// In place of the ordinal of the open cycle of a customer that is halted or has a calendar of its own: no record of it
/// is counted without all checks.
const NO_CYCLE: u32 = u32::MAX >> (DAY_BITS + 1);

/// The earliest time at which a customer's usage is on time: the ordinal of its open cycle, and a day number in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::machine) struct OpenSince(u32);

impl OpenSince {
    #[inline]
    pub fn ordinal(self) -> u32 {
        self.0 >> DAY_BITS
    }

    #[inline]
    pub fn first_day(self) -> u16 {
        (self.0 % (1 << DAY_BITS)) as u16
    }
}

#[cfg(test)]
thread_local! {
    pub(in crate::machine) static TEST_BODY_BYTES_MAX: std::cell::Cell<usize> = const { std::cell::Cell::new(BODY_BYTES_MAX) };
}

/// One hierarchy of accounts, with its contracts and cycles.
#[derive(Clone, Debug)]
pub struct Customer {
    name: AccountId,
    pub(super) traits: Traits,
    row: Row,
}

const _: () = assert!(size_of::<Customer>() <= 128);

#[derive(Clone, Debug)]
enum Row {
    Stored(StoredRow),
    /// While a command edits it, while it is exceptional, and if it is large. Has the hierarchy that it was stored
    /// with.
    Decoded(Arc<RootRow>, Option<Arc<Hierarchy>>),
}

/// The facts by which a scan can skip a customer without decoding it. They are renewed at the end of each command.
#[derive(Clone, Copy, Debug)]
pub(super) struct Traits {
    stages: u32,
    pub newest_billed: CycleId,
    flags: u8,
    /// Not derived from the row; see [`Customer::is_unlisted`].
    pub is_unlisted: bool,
}

const IS_QUIET: u8 = 1;
const HAS_LATE_USAGE: u8 = 2;
const HAS_BILL_TO: u8 = 4;
const HAS_TERMS: u8 = 8;
const HAS_COMMITMENT: u8 = 16;
const HAS_LATER_VERSIONS: u8 = 32;

impl Traits {
    fn of(row: &RootRow, is_unlisted: bool) -> Traits {
        let (cycles, versions) = (&row.cycles, &row.contracts);
        let flags = [
            (IS_QUIET, row.is_quiet()),
            (HAS_LATE_USAGE, !cycles.late.is_empty()),
            (HAS_BILL_TO, versions.last().is_some_and(|version| version.mentions().bill_to)),
            (HAS_TERMS, versions.iter().any(|version| version.mentions().terms)),
            (HAS_COMMITMENT, versions.iter().any(|version| version.mentions().commitment)),
            (HAS_LATER_VERSIONS, versions.iter().any(|version| version.template().is_none())),
        ];
        Traits {
            stages: versions.iter().fold(0, |stages, version| stages | version.stages),
            newest_billed: cycles.off_cycle.iter().map(|bills| bills.run.cycle).fold(cycles.open.previous(), Ord::max),
            flags: flags.iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag).sum(),
            is_unlisted,
        }
    }

    fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }
}

impl RootRow {
    /// Whether it is halted or deleted, or one of its bills is being computed, is owed or has failed.
    fn is_exceptional(&self) -> bool {
        let cycles = &self.cycles;
        self.halted.is_some()
            || self.hierarchy.is_tombstone()
            || !cycles.unbillable.is_empty()
            || cycles.closing().is_some()
            || cycles.run.is_some()
            || self.owes_shortfall()
    }

    fn is_quiet(&self) -> bool {
        !self.is_exceptional()
            && self.hierarchy.ends_on.is_none()
            && self.hierarchy.interim.is_none()
            && self.contracts.iter().all(|version| version.automatic == AutomaticBills::default())
            && self.cycles.late.values().all(|late| !late.due)
            && !self.may_have_subscription_events()
            && self.next_expiry_event().is_none()
    }

    fn is_large(&self) -> bool {
        #[cfg(not(test))]
        let limit = BODY_BYTES_MAX;
        #[cfg(test)]
        let limit = TEST_BODY_BYTES_MAX.get();
        self.estimated_bytes() >= limit
    }
}

impl Customer {
    pub(in crate::machine) fn new(row: RootRow, is_unlisted: bool) -> Customer {
        let mut customer = Customer::decoded(row, is_unlisted);
        customer.encode();
        customer
    }

    /// A customer for a reader that asks many questions.
    pub(in crate::machine) fn decoded(row: RootRow, is_unlisted: bool) -> Customer {
        let (name, traits) = (row.hierarchy.root.clone(), Traits::of(&row, is_unlisted));
        Customer { name, traits, row: Row::Decoded(Arc::new(row), None) }
    }

    /// The same for a copy of this customer.
    pub(in crate::machine) fn expanded(&self) -> Customer {
        let decode = |_| Customer { row: Row::Decoded(Arc::new(self.row().into_owned()), None), ..self.clone() };
        self.read(decode, |_| self.clone())
    }

    /// Checks a row from a snapshot.
    pub(super) fn restore(name: AccountId, stored: StoredRow, is_unlisted: bool) -> Result<Customer, String> {
        let row = stored.decode(&name)?;
        row.contracts.iter().try_for_each(ContractVersion::check_holdings)?;
        Ok(match row.is_exceptional() || row.is_large() {
            true => Customer::decoded(row, is_unlisted),
            false => Customer::with_traits(name, stored, Traits::of(&row, is_unlisted)),
        })
    }

    pub(super) fn with_traits(name: AccountId, stored: StoredRow, traits: Traits) -> Customer {
        Customer { name, traits, row: Row::Stored(stored) }
    }

    /// Begins a change, which [`Customer::finish_edit`] ends.
    pub(super) fn edit(&mut self) -> &mut RootRow {
        if let Row::Stored(stored) = &self.row {
            self.row = Row::Decoded(Arc::new(self.row().into_owned()), Some(stored.hierarchy.clone()));
        }
        let Row::Decoded(row, _) = &mut self.row else { unreachable!("the row was just decoded") };
        Arc::make_mut(row)
    }

    pub(super) fn finish_edit(&mut self) {
        self.traits = Traits::of(&self.row(), self.traits.is_unlisted);
        self.encode();
    }

    fn encode(&mut self) {
        if let Row::Decoded(row, previous) = &mut self.row
            && !row.is_exceptional()
            && !row.is_large()
        {
            self.row = Row::Stored(StoredRow::encode(row, previous.take()));
        }
    }

    pub(super) fn stored(&self) -> Cow<'_, StoredRow> {
        self.read(Cow::Borrowed, |row| Cow::Owned(StoredRow::encode(row, None)))
    }

    /// The row of a customer that is being edited or is [exceptional](super::roots::Roots::exceptional).
    pub(super) fn decoded_row(&self) -> Option<&RootRow> {
        self.read(|_| None, Some)
    }

    /// All of it. This takes some microseconds, so a scan of all customers looks at their heads first.
    pub fn row(&self) -> Cow<'_, RootRow> {
        self.read(|stored| Cow::Owned(stored.decode(&self.name).expect("the body was made from a row")), Cow::Borrowed)
    }

    pub fn cycles(&self) -> Arc<Cycles> {
        let decode = |stored: &StoredRow| Arc::new(stored.cycles(&self.name).expect("the body was made from a row"));
        self.read(decode, |row| row.cycles.clone())
    }

    /// Its cycles for questions about their dates. They may lack all bills and balances.
    pub(super) fn schedule(&self) -> Cow<'_, Cycles> {
        self.read(|stored| Cow::Owned(stored.schedule()), |row| Cow::Borrowed(&*row.cycles))
    }

    pub fn name(&self) -> &AccountId {
        &self.name
    }

    pub fn hierarchy(&self) -> Arc<Hierarchy> {
        self.read(|stored| named(&stored.hierarchy, &self.name), |row| row.hierarchy.clone())
    }

    /// The hierarchy for a reader of settings, such as the end date. The names in it may be placeholders.
    #[inline]
    pub fn settings(&self) -> &Hierarchy {
        self.read(|stored| &*stored.hierarchy, |row| &*row.hierarchy)
    }

    /// One of its accounts, for a reader of membership times. The name in it may be a placeholder.
    pub fn account(&self, id: &AccountId) -> Option<&Account> {
        let hierarchy = self.settings();
        if hierarchy.is_single() {
            hierarchy.accounts().first().filter(|_| *id == self.name)
        } else {
            hierarchy.account(id)
        }
    }

    pub fn has_payer(&self, id: &AccountId) -> bool {
        if self.settings().is_single() { *id == self.name } else { self.settings().payers().contains(id) }
    }

    /// The number of its catalogue in the slot.
    pub fn catalogue(&self) -> u16 {
        self.read(|stored| stored.catalogue, |row| row.catalogue)
    }

    /// Its migration wave.
    pub fn wave(&self) -> Option<&WaveName> {
        self.settings().wave.as_ref()
    }

    pub fn calendar(&self) -> &Calendar {
        &self.settings().calendar
    }

    pub fn first(&self) -> CycleId {
        self.read(|stored| stored.first, |row| row.cycles.first)
    }

    /// When the customer began, as far as its documents say.
    pub fn since(&self) -> Timestamp {
        let (calendar, first) = (self.calendar(), self.first());
        let day = start_of(first, self.start_day());
        calendar.instant(day.max(calendar.start(first)))
    }

    /// The oldest cycle that is not cut.
    pub fn open(&self) -> CycleId {
        self.read(|stored| stored.open, |row| row.cycles.open)
    }

    /// The cycle whose bills are being computed.
    pub fn closing(&self) -> Option<CycleId> {
        self.decoded_row()?.cycles.closing()
    }

    /// The oldest cycle that is not archived.
    pub fn oldest_in_memory(&self) -> CycleId {
        self.read(|stored| stored.oldest_in_memory, |row| row.cycles.oldest_in_memory())
    }

    /// No later cycle has a bill.
    pub(in crate::machine) fn newest_billed(&self) -> CycleId {
        self.traits.newest_billed
    }

    /// The last cycle of a customer with an end date.
    pub fn last(&self) -> Option<CycleId> {
        self.settings().ends_on.and_then(|_| self.schedule().last())
    }

    /// Whether a cycle comes after the customer's last one.
    pub fn is_after_end(&self, cycle: CycleId) -> bool {
        self.last().is_some_and(|last| cycle > last)
    }

    /// Whether this is the tombstone of a deleted customer.
    pub fn is_deleted(&self) -> bool {
        self.decoded_row().is_some_and(|row| row.hierarchy.is_tombstone())
    }

    /// Whether the customer's name is its own for all time, although the directory has no entry for it.
    pub(in crate::machine) fn is_unlisted(&self) -> bool {
        self.traits.is_unlisted
    }

    /// Whether nothing but its next cutoff can become due.
    pub fn is_quiet(&self) -> bool {
        self.traits.has(IS_QUIET)
    }

    /// The standard contract of a customer that has never had another.
    pub(in crate::machine) fn sole_template(&self) -> Option<&Arc<Template>> {
        let template = self.read(|stored| stored.template.as_ref(), |row| row.contracts.first()?.template());
        template.filter(|_| !self.traits.has(HAS_LATER_VERSIONS))
    }

    /// The stages that any of its contract versions needs.
    pub(in crate::machine) fn stages(&self) -> u32 {
        self.traits.stages
    }

    pub fn may_have_commitment(&self) -> bool {
        self.traits.has(HAS_COMMITMENT)
    }

    /// Whether its newest contract version may have `bill_to`.
    pub(in crate::machine) fn may_have_bill_to(&self) -> bool {
        self.traits.has(HAS_BILL_TO)
    }

    /// Whether a shared contract may conflict with any of its contract versions.
    pub(in crate::machine) fn may_have_terms(&self) -> bool {
        self.traits.has(HAS_TERMS)
    }

    /// The number of bills whose payer is its root account.
    pub(in crate::machine) fn bill_count(&self) -> u64 {
        self.read(|stored| stored.bills.into(), |row| row.cycles.chains.get(&self.name).map_or(0, |chain| chain.count))
    }

    /// Series of all its accounts.
    pub fn series(&self) -> u32 {
        self.read(|stored| stored.series, |row| row.series)
    }

    /// The newest of its members in the table.
    pub fn newest(&self) -> u32 {
        self.read(|stored| stored.newest, |row| row.newest)
    }

    /// Those two, to be changed with the table.
    pub(super) fn series_mut(&mut self) -> (&mut u32, &mut u32) {
        match &mut self.row {
            Row::Stored(StoredRow { series, newest, .. }) => (series, newest),
            Row::Decoded(row, _) => {
                let RootRow { series, newest, .. } = Arc::make_mut(row);
                (series, newest)
            }
        }
    }

    /// The late records that no bill has.
    pub(in crate::machine) fn late_records(&self) -> u64 {
        let sum = || self.cycles().late.values().fold(0, |sum: u64, late| sum.wrapping_add(late.records));
        if self.traits.has(HAS_LATE_USAGE) { sum() } else { 0 }
    }

    /// The oldest cycle with late usage that no bill has.
    pub fn oldest_late_cycle(&self) -> Option<CycleId> {
        self.traits.has(HAS_LATE_USAGE).then(|| self.cycles().late.keys().next().copied()).flatten()
    }

    /// Whether a bulk close of machine version 3 or earlier has closed a cycle, or has counted its bills.
    pub fn was_plain(&self, cycle: CycleId) -> bool {
        cycle < self.read(|stored| stored.plain_until, |row| row.plain_until)
    }

    /// Whether bills of it are being computed, or are about to be.
    pub fn is_busy(&self) -> bool {
        let is_billing = |row: &RootRow| row.cycles.closing().is_some() || row.cycles.run.is_some();
        self.decoded_row().is_some_and(is_billing) || self.owes_shortfall()
    }

    pub(in crate::machine) fn owes_shortfall(&self) -> bool {
        self.decoded_row().is_some_and(RootRow::owes_shortfall)
    }

    /// The time that each of its records is compared with.
    pub(in crate::machine) fn open_since(&self) -> OpenSince {
        let is_halted = self.decoded_row().is_some_and(|row| row.halted.is_some());
        let ordinal = if is_halted || !self.calendar().is_default() { NO_CYCLE } else { self.open().ordinal() };
        let day = if self.open() == self.first() && self.start_day() > 1 { self.start_day() } else { 0 };
        OpenSince((ordinal << DAY_BITS) | (u32::from(day) % (1 << DAY_BITS)))
    }

    /// As [`RootRow::start_day`].
    pub(in crate::machine) fn start_day(&self) -> u8 {
        self.read(|stored| stored.start_day, |row| row.start_day)
    }

    pub fn check_not_halted(&self) -> Result<(), Refusal> {
        self.decoded_row().map_or(Ok(()), RootRow::check_not_halted)
    }

    #[inline]
    fn read<'c, T>(&'c self, of_stored: impl FnOnce(&'c StoredRow) -> T, of_row: impl FnOnce(&'c RootRow) -> T) -> T {
        match &self.row {
            Row::Stored(stored) => of_stored(stored),
            Row::Decoded(row, _) => of_row(row),
        }
    }
}
