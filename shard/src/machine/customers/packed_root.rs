//! The form of an idle customer: its contracts and cycles are compressed, and the facts that ingestion and scans need
//! are kept beside them. Each replica packs when it likes, so no outcome may depend on a customer's form.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use lz4_flex::block::{compress_prepend_size_with_dict, decompress_with_dict, uncompressed_size};
use prost::Message;

use super::contract_version::ContractVersion;
use super::root_row::RootRow;
use crate::account::packed_hierarchy::PackedHierarchy;
use crate::account::tree::Hierarchy;
use crate::base::block_bytes::BlockBytes;
use crate::base::time::CycleId;
use crate::machine::encoding::snapshot_root::{row_from_wire, row_to_wire};
use crate::machine::encoding::wire_values::text;
use crate::machine::encoding::{derived_hashes, wire_state};

/// A larger customer would take too long to pack after each change.
const ACCOUNTS_MAX: usize = 100;
const BYTES_MAX: usize = 256 << 10;

/// The encoded size of a bill, a posting or a balance, roughly.
const ITEM_BYTES: usize = 200;

/// LZ4 cannot compress more than this.
const RATIO_MAX: usize = 255;

/// Text that most customers have. It is part of the snapshot format.
const DICTIONARY: &[u8] = include_bytes!("packed_root.dictionary");

/// The numbers of the customers of a slot that were unpacked or changed. Views of the slot add to it too.
#[derive(Clone, Debug, Default)]
pub(super) struct UseLog(Arc<Mutex<BTreeSet<u32>>>);

impl UseLog {
    pub fn add(&self, number: u32) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(number);
    }

    pub fn take(&self) -> BTreeSet<u32> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// A packed customer. It is not halted or deleted, and none of its bills is being computed or has failed.
#[derive(Clone, Debug)]
pub struct PackedRoot {
    pub(in crate::machine) hierarchy: PackedHierarchy,
    pub(in crate::machine) bytes: BlockBytes,
    pub(in crate::machine) summary: Summary,
    pub(super) series: u32,
    pub(super) newest: u32,
    /// Filled by the first reader, until the customer is packed again.
    pub(super) row: OnceLock<Arc<RootRow>>,
    number: u32,
    uses: UseLog,
}

/// Facts from the compressed row.
#[derive(Clone, Debug)]
pub(in crate::machine) struct Summary {
    pub catalogue: u16,
    pub first: CycleId,
    pub oldest_in_memory: CycleId,
    pub open: CycleId,
    pub last: Option<CycleId>,
    pub plain_until: CycleId,
    pub late_records: u64,
    /// The stages that any of its contract versions needs.
    pub stages: u32,
    /// The number of bills of its newest close.
    pub closing_bills: u32,
    pub closed_in_shadow: bool,
    /// No later cycle has a bill.
    pub newest_billed: CycleId,
    pub has_bill_to: bool,
    /// Whether any of its contract versions [has terms](ContractVersion::has_terms).
    pub has_terms: bool,
    pub may_have_commitment: bool,
    pub is_storable: bool,
    pub may_become_plain: bool,
}

impl RootRow {
    pub(in crate::machine) fn can_be_packed(&self) -> bool {
        let cycles = &self.cycles;
        let postings =
            cycles.cut.iter().map(|cut| &cut.postings).chain(cycles.off_cycle.iter().map(|run| &run.postings));
        let items =
            postings.map(|postings| cycles.chains.len() + postings.len()).sum::<usize>() + cycles.balances.len();
        let documents: usize = self.contracts.iter().map(ContractVersion::bytes).sum();
        (1..=ACCOUNTS_MAX).contains(&self.hierarchy.accounts().len())
            && documents + self.past_grants.as_bytes().len() + items * ITEM_BYTES <= BYTES_MAX
            && self.halted.is_none()
            && cycles.unbillable.is_empty()
            && cycles.closing().is_none()
            && cycles.run.is_none()
            && self.check_settled(cycles.open).is_ok()
    }

    pub(super) fn late_records(&self) -> u64 {
        self.cycles.late.values().fold(0, |sum, late| sum.wrapping_add(late.records))
    }
}

impl PackedRoot {
    /// `bytes` are the compressed `row`.
    pub(super) fn new(row: &RootRow, bytes: &[u8], number: u32, uses: &UseLog) -> PackedRoot {
        let (cycles, closed) = (&row.cycles, row.cycles.open.previous());
        let summary = Summary {
            catalogue: row.catalogue,
            first: cycles.first,
            oldest_in_memory: cycles.oldest_in_memory(),
            open: cycles.open,
            last: cycles.last(),
            plain_until: row.plain_until,
            late_records: row.late_records(),
            stages: row.contracts.iter().fold(0, |stages, version| stages | version.stages),
            closing_bills: cycles.closing_bills(closed) as u32,
            closed_in_shadow: cycles.is_shadow(closed) == Some(true),
            newest_billed: cycles.off_cycle.iter().map(|bills| bills.run.cycle).fold(closed, Ord::max),
            has_bill_to: row.contracts.last().is_some_and(ContractVersion::may_have_bill_to),
            has_terms: row.contracts.iter().any(ContractVersion::has_terms),
            may_have_commitment: row.contracts.iter().any(ContractVersion::may_have_commitment),
            is_storable: cycles.storable().is_some(),
            may_become_plain: row.may_become_plain(),
        };
        let (hierarchy, RootRow { series, newest, .. }) = (PackedHierarchy::new(&row.hierarchy), row);
        let (series, newest, uses, bytes) = (*series, *newest, uses.clone(), BlockBytes::new(bytes));
        PackedRoot { hierarchy, bytes, summary, series, newest, row: OnceLock::new(), number, uses }
    }

    /// Unpacks the row, and keeps it for further readers.
    pub(super) fn row(&self) -> &Arc<RootRow> {
        self.row.get_or_init(|| {
            self.uses.add(self.number);
            Arc::new(self.unpack())
        })
    }

    /// The hierarchy, kept like the row.
    pub(super) fn kept_hierarchy(&self) -> &Arc<Hierarchy> {
        self.hierarchy.get(|| self.uses.add(self.number))
    }

    /// Frees what readers have unpacked.
    pub(super) fn release(&mut self) {
        self.row.take();
        self.hierarchy.release();
    }

    pub(super) fn peek(&self) -> Cow<'_, RootRow> {
        self.row.get().map_or_else(|| Cow::Owned(self.unpack()), |row| Cow::Borrowed(&**row))
    }

    fn unpack(&self) -> RootRow {
        let mut fields = wire_state::Root { packed: self.bytes.to_vec(), ..Default::default() };
        let row = fields.unpack().and_then(|_| row_from_wire(&fields, self.hierarchy.peek()));
        RootRow { series: self.series, newest: self.newest, ..row.expect("the bytes were made from a row") }
    }
}

impl wire_state::Root {
    /// Replaces `packed` with the fields that it holds, and returns it.
    #[doc(hidden)]
    pub fn unpack(&mut self) -> Result<Vec<u8>, String> {
        let packed = std::mem::take(&mut self.packed);
        if !packed.is_empty() {
            self.merge(&decompress(&packed)?[..]).map_err(text)?;
            derived_hashes::restore(self);
        }
        Ok(packed)
    }
}

pub(in crate::machine) fn compress(row: &RootRow) -> Vec<u8> {
    let mut fields = row_to_wire(row);
    derived_hashes::omit(&mut fields);
    compress_prepend_size_with_dict(&fields.encode_to_vec(), DICTIONARY)
}

fn decompress(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (size, block) = uncompressed_size(bytes).map_err(text)?;
    decompress_with_dict(block, size.min(block.len() * RATIO_MAX), DICTIONARY).map_err(text)
}
