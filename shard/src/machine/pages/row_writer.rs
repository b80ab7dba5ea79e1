//! Writes the rows of closed cycles. A row is a customer's record of the cycle, the bodies of its closing bills and its
//! counters, so that a reader computes nothing. `closed_rows.rs` reads them.

use std::ops::Range;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use prost::Message;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::packed::{Pack, hash_bytes};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::usage::counter::{SideCell, lane_of};
use reckoner_core::usage::observation::ObservationKey;
use reckoner_rating::invoicing::cycle::{Cycles, Phase};

use super::parts::PartWriter;
use crate::machine::encoding::snapshot_cycles::cycles_to_wire;
use crate::machine::encoding::snapshot_rows::{dimensions_to_wire, observation_to_wire};
use crate::machine::encoding::wire_pages::ClosedPage;
use crate::machine::encoding::wire_state::Metric;
use crate::machine::state::SlotData;

/// One customer's closed cycle.
pub(in crate::machine) struct NewRow<'a> {
    pub number: u32,
    /// As `Cycles::store_oldest` makes it.
    pub record: Cycles,
    /// The encoded contract versions that leave memory with it.
    pub amendments: &'a [u8],
    /// One of each for each closing bill.
    pub bodies: &'a [Vec<u8>],
    pub payables: &'a [Money],
    /// Whether the page's entry in the feed stands for the events of its bills.
    pub is_announced: bool,
}

/// A page that is being filled.
pub(in crate::machine) struct RowWriter {
    issued_at: Timestamp,
    parts: PartWriter,
    rows: Vec<u8>,
    customers: Option<Range<u32>>,
    /// The part of each metric, by its number in the slot. Looked up, never iterated.
    metrics: HashMap<u32, u32, FixedState>,
    /// Of the current row; kept for their memory.
    row: Vec<u8>,
    cells: Vec<(Option<u16>, SideCell)>,
    days: Vec<u8>,
}

impl RowWriter {
    pub fn new(issued_at: Timestamp) -> RowWriter {
        let (parts, rows, customers, metrics, row, cells, days) = Default::default();
        RowWriter { issued_at, parts, rows, customers, metrics, row, cells, days }
    }

    /// The cycle's counters must still be in `data`.
    pub fn add(&mut self, data: &SlotData, new: NewRow<'_>) {
        let NewRow { number, mut record, amendments, bodies, payables, is_announced } = new;
        let (name, cycle) = (data.roots[number].name(), record.cut[0].cycle);
        let Phase::Issued { bills, .. } = std::mem::replace(&mut record.cut[0].phase, Phase::Closing) else {
            unreachable!("only an issued cycle is stored")
        };

        // Without the hashes that are its own, a record is the same for many customers.
        let mut shared = cycles_to_wire(&record);
        let mut inputs = shared.cut[0].inputs.take().expect("a cutoff has its inputs");
        let contract_hash = std::mem::take(&mut inputs.contract_hash);
        let (row, parts) = (&mut self.row, &mut self.parts);
        row.clear();
        row.bytes(name.as_str().as_bytes());
        row.number(is_announced);
        row.number(parts.add(&shared.encode_to_vec()));
        row.number(parts.add(&inputs.encode_to_vec()));
        row.bytes(&contract_hash);
        row.bytes(amendments);

        row.number(bills.len() as u64);
        for ((bill, body), payable) in bills.iter().zip(bodies).zip(payables) {
            row.bytes(other_name(&bill.payer, name));
            row.number(parts.add(bill.currency.as_str().as_bytes()));
            row.number(bill.number);
            row.signed((bill.issued_at.0 - self.issued_at.0).into());
            row.bytes(hash_bytes(&(bill.previous != [0; 32]).then_some(bill.previous)));
            row.bytes(&bill.body_hash);
            row.bytes(bill.invoice_number.as_deref().unwrap_or_default().as_bytes());
            row.signed(payable.0);
            parts.add_body(body, row);
        }
        for member in data.series.members_from(data.roots[number].newest()) {
            let account = other_name(&data.series.members[member as usize].account, name);
            data.series.series_of(member).for_each(|series| self.add_series(data, (series, account), cycle));
        }
        self.rows.bytes(&self.row);
        let known = self.customers.take().unwrap_or(number..number);
        self.customers = Some(known.start.min(number)..known.end.max(number + 1));
    }

    /// The lowest bit of the first number is 0 for a month's sum of the root account, which is the usual case.
    fn add_series(&mut self, data: &SlotData, (series, account): (u32, &[u8]), cycle: CycleId) {
        let (row, ordinal) = (&mut self.row, cycle.ordinal());
        self.cells.clear();
        data.cells(series, ordinal).for_each(|cell| self.cells.push(cell));
        let observations = data.observations_of(series, ordinal);
        if self.cells.is_empty() && observations.is_empty() {
            return;
        }

        let metric = data.series.rows[series as usize].metric;
        let metric = *self.metrics.entry(metric).or_insert_with(|| {
            let (meter, dimensions) = data.metric(metric);
            self.parts
                .add(&Metric { meter: meter.to_owned(), dimensions: dimensions_to_wire(dimensions) }.encode_to_vec())
        });
        data.counters.lanes[lane_of(ordinal)].write_day_log(series, &mut self.days);
        if let ([(None, sum)], [], true) = (&self.cells[..], account, observations.is_empty()) {
            row.number(metric << 1);
            row.signed(sum.value);
            row.number(sum.records);
            return row.bytes(&self.days);
        }
        row.number(metric << 1 | 1);
        row.bytes(account);
        row.number(self.cells.len() as u64);
        for (bucket, cell) in &self.cells {
            row.number(bucket.map_or(0, |bucket| u32::from(bucket) + 1));
            row.signed(cell.value);
            row.number(cell.records);
            if bucket.is_none() {
                row.bytes(&self.days);
            }
        }
        row.number(observations.len() as u64);
        for (at, observation) in &observations {
            let key = ObservationKey { number: 0, cycle: 0, at: *at };
            row.bytes(&observation_to_wire(&key, observation).encode_to_vec());
        }
    }

    pub fn len(&self) -> usize {
        self.rows.len() + self.parts.len()
    }

    /// The page with the range of its customers' numbers. `None` if it has no row.
    pub fn finish(self) -> Option<(ClosedPage, Range<u32>)> {
        Some((ClosedPage { issued_at: self.issued_at.0, parts: self.parts.finish(), rows: self.rows }, self.customers?))
    }
}

/// Empty for the customer's own name.
fn other_name<'n>(account: &'n AccountId, customer: &AccountId) -> &'n [u8] {
    if account == customer { &[] } else { account.as_str().as_bytes() }
}
