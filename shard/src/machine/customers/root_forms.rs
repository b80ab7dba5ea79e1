//! One customer in any of its forms. Only `exception`, `row`, `cycles` and `own_hierarchy` keep parts of a packed
//! customer unpacked, so a scan of all customers must not call those.

use std::borrow::Cow;
use std::sync::Arc;

use super::contract_version::ContractVersion;
use super::packed_root::{PackedRoot, Summary};
use super::root_row::{RootRow, open_ordinal};
use crate::account::tree::Hierarchy;
use crate::base::calendar::{Calendar, UTC};
use crate::base::id::{AccountId, WaveName};
use crate::base::refusal::Refusal;
use crate::base::time::CycleId;
use crate::billing::invoicing::cycle::Cycles;
use crate::machine::plain::plain_root::PlainRoot;

/// One hierarchy.
#[derive(Clone, Debug)]
pub enum Root {
    Plain(PlainRoot),
    Exception(Arc<RootRow>),
    /// An exception that is idle.
    Packed(Arc<PackedRoot>),
}

impl Root {
    pub fn plain(&self) -> Option<&PlainRoot> {
        if let Root::Plain(plain) = self { Some(plain) } else { None }
    }

    pub fn exception(&self) -> Option<&RootRow> {
        self.by_form(|_| None, Some, |packed| Some(packed.row()))
    }

    /// The row of an exception that is not packed, which includes every busy, failing, halted or deleted one.
    pub(in crate::machine) fn unpacked(&self) -> Option<&RootRow> {
        self.by_form(|_| None, Some, |_| None)
    }

    /// The facts by which a scan can skip a packed customer.
    pub(in crate::machine) fn summary(&self) -> Option<&Summary> {
        self.by_form(|_| None, |_| None, |packed| Some(&packed.summary))
    }

    /// All of it. That of a plain customer is made for the caller, in some microseconds.
    pub fn row(&self) -> Cow<'_, RootRow> {
        self.exception().map_or_else(|| self.peek(), Cow::Borrowed)
    }

    /// The same for a scan: a packed customer stays packed.
    #[doc(hidden)]
    pub fn peek(&self) -> Cow<'_, RootRow> {
        self.by_form(|plain| Cow::Owned(plain.row()), Cow::Borrowed, PackedRoot::peek)
    }

    pub fn hierarchy(&self) -> Arc<Hierarchy> {
        let of_plain = |plain: &PlainRoot| plain.own_hierarchy().cloned().unwrap_or_else(|| plain.hierarchy().into());
        self.by_form(of_plain, |row| row.hierarchy.clone(), |packed| packed.hierarchy.peek())
    }

    /// `None` for a plain customer with one account.
    pub fn own_hierarchy(&self) -> Option<&Arc<Hierarchy>> {
        self.by_form(PlainRoot::own_hierarchy, |row| Some(&row.hierarchy), |packed| Some(packed.kept_hierarchy()))
    }

    /// The same for a reader of settings, such as the end date. The account names in it may be placeholders.
    #[doc(hidden)]
    pub fn settings(&self) -> Option<&Hierarchy> {
        self.by_settings(|plain| plain.own_hierarchy().map(Arc::as_ref), Some)
    }

    pub fn cycles(&self) -> Arc<Cycles> {
        self.plain().map_or_else(|| self.row().cycles.clone(), |plain| Arc::new(plain.cycles()))
    }

    pub fn name(&self) -> &AccountId {
        self.by_form(|plain| &plain.name, |row| &row.hierarchy.root, |packed| &packed.hierarchy.name)
    }

    /// Number of its catalogue in the slot.
    pub fn catalogue(&self) -> u16 {
        self.by_form(|plain| plain.catalogue, |row| row.catalogue, |packed| packed.summary.catalogue)
    }

    /// Its migration wave.
    pub fn wave(&self) -> Option<&WaveName> {
        self.by_settings(PlainRoot::wave, |hierarchy| hierarchy.wave.as_ref())
    }

    pub fn calendar(&self) -> &Calendar {
        self.by_settings(|_| &UTC, |hierarchy| &hierarchy.calendar)
    }

    pub fn first(&self) -> CycleId {
        self.by_form(|plain| plain.first, |row| row.cycles.first, |packed| packed.summary.first)
    }

    /// The oldest cycle that is not cut.
    pub fn open(&self) -> CycleId {
        self.by_form(PlainRoot::open, |row| row.cycles.open, |packed| packed.summary.open)
    }

    /// The cycle whose bills are being computed.
    #[doc(hidden)]
    pub fn closing(&self) -> Option<CycleId> {
        self.by_form(|plain| plain.cut.as_ref().map(|_| plain.until), |row| row.cycles.closing(), |_| None)
    }

    /// The oldest cycle that is not archived.
    pub(in crate::machine) fn oldest_in_memory(&self) -> CycleId {
        self.by_form(|plain| plain.until, |row| row.cycles.oldest_in_memory(), |packed| packed.summary.oldest_in_memory)
    }

    /// The number of bills that the close of a cycle has issued, or 0 once the cycle is archived.
    #[doc(hidden)]
    pub fn closing_bills(&self, cycle: CycleId) -> u64 {
        match self.summary().filter(|summary| summary.open == cycle.next()) {
            _ if cycle < self.oldest_in_memory() => 0,
            Some(summary) => summary.closing_bills.into(),
            None => self.peek().cycles.closing_bills(cycle) as u64,
        }
    }

    /// Whether the [`Root::closing_bills`] of a cycle are shadow bills.
    #[doc(hidden)]
    pub fn closed_in_shadow(&self, cycle: CycleId) -> bool {
        match self.summary().filter(|summary| summary.open == cycle.next()) {
            _ if cycle < self.oldest_in_memory() => false,
            Some(summary) => summary.closed_in_shadow,
            None => self.peek().cycles.is_shadow(cycle) == Some(true),
        }
    }

    /// The last cycle of a customer with an end date. Such a customer is never plain.
    pub fn last(&self) -> Option<CycleId> {
        self.by_form(|_| None, |row| row.cycles.last(), |packed| packed.summary.last)
    }

    /// Whether any of its contract versions may have an annual commitment. A packed customer stays packed.
    pub fn may_have_commitment(&self) -> bool {
        self.by_form(
            |plain| plain.profile.may_have_commitment,
            |row| row.contracts.iter().any(ContractVersion::may_have_commitment),
            |packed| packed.summary.may_have_commitment,
        )
    }

    /// Whether a cycle comes after the customer's last one.
    pub fn is_after_end(&self, cycle: CycleId) -> bool {
        self.last().is_some_and(|last| cycle > last)
    }

    /// Whether this is the tombstone of a deleted customer.
    pub fn is_deleted(&self) -> bool {
        self.unpacked().is_some_and(|row| row.hierarchy.is_tombstone())
    }

    /// Series of all its accounts.
    pub fn series(&self) -> u32 {
        self.by_form(|plain| plain.series, |row| row.series, |packed| packed.series)
    }

    /// The newest of its members in the table.
    pub fn newest(&self) -> u32 {
        self.by_form(|plain| plain.newest, |row| row.newest, |packed| packed.newest)
    }

    /// The late records of an exception that no bill has.
    pub(in crate::machine) fn late_records(&self) -> u64 {
        self.by_form(|_| 0, RootRow::late_records, |packed| packed.summary.late_records)
    }

    /// The oldest cycle with late usage that no bill has.
    #[doc(hidden)]
    pub fn oldest_late_cycle(&self) -> Option<CycleId> {
        let may_have = self.plain().map_or(self.late_records() > 0, |plain| plain.extras.is_some());
        may_have.then(|| self.peek().cycles.late.keys().next().copied()).flatten()
    }

    /// Whether a cycle was closed while it was a plain customer.
    pub fn was_plain(&self, cycle: CycleId) -> bool {
        cycle < self.by_form(|plain| plain.until, |row| row.plain_until, |packed| packed.summary.plain_until)
    }

    /// Whether bills of it are being computed, or are about to be.
    pub fn is_busy(&self) -> bool {
        self.closing().is_some() || self.unpacked().is_some_and(|row| row.cycles.run.is_some()) || self.owes_shortfall()
    }

    pub(in crate::machine) fn owes_shortfall(&self) -> bool {
        self.unpacked().is_some_and(|row| row.check_settled(row.cycles.open).is_err())
    }

    pub(in crate::machine) fn open_ordinal(&self) -> u32 {
        open_ordinal(self.open(), self.calendar(), self.unpacked().is_some_and(|row| row.halted.is_some()))
    }

    pub fn check_not_halted(&self) -> Result<(), Refusal> {
        self.unpacked().map_or(Ok(()), RootRow::check_not_halted)
    }

    #[inline]
    fn by_settings<'r, T>(
        &'r self,
        of_plain: impl FnOnce(&'r PlainRoot) -> T,
        of_other: impl Fn(&'r Hierarchy) -> T,
    ) -> T {
        self.by_form(of_plain, |row| of_other(&row.hierarchy), |packed| of_other(&packed.hierarchy.template))
    }

    #[inline]
    fn by_form<'r, T>(
        &'r self,
        of_plain: impl FnOnce(&'r PlainRoot) -> T,
        of_row: impl FnOnce(&'r RootRow) -> T,
        of_packed: impl FnOnce(&'r PackedRoot) -> T,
    ) -> T {
        match self {
            Root::Plain(plain) => of_plain(plain),
            Root::Exception(row) => of_row(row),
            Root::Packed(packed) => of_packed(packed),
        }
    }
}
