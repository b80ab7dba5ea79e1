//! Reads the rows that `row_writer.rs` has written. A body is joined from its parts and checked against its hash.

use std::sync::Arc;

use prost::Message;
use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::packed::Unpacker;
use reckoner_core::base::time::Timestamp;
use reckoner_core::usage::counter::SideCell;
use reckoner_rating::body::codec::body_hash;
use reckoner_rating::invoicing::cycle::{Cycles, IssuedBill, Phase, bill_hash};

use super::parts::{Parts, skip_body};
use crate::machine::command::StoredCycle;
use crate::machine::encoding::snapshot_cycles::{cycles_from_wire, cycles_to_wire};
use crate::machine::encoding::snapshot_rows::cell_to_wire;
use crate::machine::encoding::wire;
use crate::machine::encoding::wire_pages::ClosedPage;
use crate::machine::encoding::wire_state::{self, ArchivedSeries, Metric, Observation};
use crate::machine::encoding::wire_values::{account, text};
use crate::machine::invoicing::archive::{archive, sort_series};

/// A page whose parts have been located.
pub(in crate::machine) struct ClosedRows<'a> {
    page: &'a ClosedPage,
    parts: Parts<'a>,
}

/// One customer's closed cycle.
pub(in crate::machine) struct ClosedRow<'a> {
    parts: &'a Parts<'a>,
    pub name: AccountId,
    pub is_announced: bool,
    record: &'a [u8],
    inputs: &'a [u8],
    contract_hash: &'a [u8],
    /// For `history::read_amendments`.
    pub amendments: &'a [u8],
    pub bills: Vec<ClosingBill<'a>>,
    counters: Unpacker<'a>,
}

/// A bill of a row.
#[derive(Clone)]
pub(in crate::machine) struct ClosingBill<'a> {
    /// Without its `hash`, which only a record needs.
    pub envelope: IssuedBill,
    pub payable: Money,
    pub body: BodyParts<'a>,
}

/// The parts of a body.
#[derive(Clone, Copy)]
pub(in crate::machine) struct BodyParts<'a>(&'a Parts<'a>, Unpacker<'a>);

impl BodyParts<'_> {
    pub fn join(mut self, hash: &Hash) -> Result<Vec<u8>, String> {
        let bytes = self.0.body(&mut self.1)?;
        if body_hash(&bytes) == *hash {
            Ok(bytes)
        } else {
            Err(format!("the bill {} does not have its hash", hex(hash)))
        }
    }
}

impl<'a> ClosedRows<'a> {
    pub fn of(page: &'a ClosedPage) -> Result<ClosedRows<'a>, String> {
        Ok(ClosedRows { page, parts: Parts::read(&page.parts)? })
    }

    /// The unread rows with their customers' names, up to the first that is damaged.
    pub fn by_name(&self) -> impl Iterator<Item = (&'a str, Unpacker<'a>)> + use<'a> {
        let mut rows = Unpacker(&self.page.rows);
        std::iter::from_fn(move || {
            let row = Unpacker(rows.bytes().ok()?);
            Some(({ row }.text().ok()?, row))
        })
    }

    pub fn all(&'a self) -> Result<Vec<ClosedRow<'a>>, String> {
        self.by_name().map(|(_, row)| self.row(row)).collect()
    }

    pub fn row(&'a self, mut row: Unpacker<'a>) -> Result<ClosedRow<'a>, String> {
        let (name, is_announced, parts) = (account(row.text()?)?, row.number::<u8>()? == 1, &self.parts);
        let (record, inputs) = (parts.next(&mut row)?, parts.next(&mut row)?);
        let (contract_hash, amendments) = (row.bytes()?, row.bytes()?);
        let bills = (0..row.number::<u32>()?).map(|_| self.bill(&mut row, &name)).collect::<Result<_, _>>()?;
        Ok(ClosedRow { parts, name, is_announced, record, inputs, contract_hash, amendments, bills, counters: row })
    }

    fn bill(&'a self, row: &mut Unpacker<'a>, customer: &AccountId) -> Result<ClosingBill<'a>, String> {
        let envelope = IssuedBill {
            payer: account_or(row.text()?, customer)?,
            currency: Currency::new(str::from_utf8(self.parts.next(row)?).map_err(text)?).map_err(text)?,
            number: row.number()?,
            issued_at: Timestamp(self.page.issued_at.saturating_add(row.signed()?.try_into().map_err(text)?)),
            previous: row.hash()?.unwrap_or_default(),
            body_hash: row.hash()?.ok_or("a bill has no hash")?,
            invoice_number: Some(row.text()?).filter(|number| !number.is_empty()).map(Arc::from),
            hash: Hash::default(),
        };
        Ok(ClosingBill { envelope, payable: Money(row.signed()?), body: BodyParts(&self.parts, skip_body(row)?) })
    }
}

impl ClosedRow<'_> {
    /// The record, in which `archive` names the counters.
    pub fn record(&self, archive: Hash) -> Result<Cycles, String> {
        let mut record = wire_state::Cycles::decode(self.record).map_err(text)?;
        let [cut] = &mut record.cut[..] else { return Err("a record does not have one cycle".to_owned()) };
        let inputs = wire::Inputs::decode(self.inputs).map_err(text)?;
        cut.inputs = Some(wire::Inputs { contract_hash: self.contract_hash.to_vec(), ..inputs });
        let mut record = cycles_from_wire(&record)?;
        let sealed = |bill: &ClosingBill<'_>| IssuedBill { hash: bill_hash(&bill.envelope), ..bill.envelope.clone() };
        record.cut[0].phase = Phase::Issued { bills: self.bills.iter().map(sealed).collect(), archive };
        Ok(record)
    }

    /// Its counters, in the order of an archive.
    pub fn series(&self) -> Result<Vec<ArchivedSeries>, String> {
        let (mut all, mut packed) = (Vec::new(), self.counters);
        let cell = |bucket: u32, packed: &mut Unpacker<'_>| -> Result<_, String> {
            let bucket = bucket.checked_sub(1).map(u16::try_from).transpose().map_err(text)?;
            let total = cell_to_wire(bucket, &SideCell { value: packed.signed()?, records: packed.number()? });
            let days = if bucket.is_none() { packed.bytes()?.to_vec() } else { Vec::new() };
            Ok(wire_state::CounterCell { days, ..total })
        };
        while !packed.is_empty() {
            let head: usize = packed.number()?;
            let Metric { meter, dimensions } = Metric::decode(self.parts.get(head >> 1)?).map_err(text)?;
            let (account, dimensions) = (self.name.to_string(), Some(dimensions));
            let series = all.push_mut(ArchivedSeries { account, dimensions, meter, ..Default::default() });
            if head & 1 == 0 {
                series.cells.push(cell(0, &mut packed)?);
                continue;
            }
            series.account = account_or(packed.text()?, &self.name)?.to_string();
            for _ in 0..packed.number::<u32>()? {
                series.cells.push(cell(packed.number()?, &mut packed)?);
            }
            for _ in 0..packed.number::<u32>()? {
                series.observations.push(Observation::decode(packed.bytes()?).map_err(text)?);
            }
        }
        sort_series(&mut all);
        all.sort_by_cached_key(|series| AccountId::new(&series.account).ok());
        Ok(all)
    }

    /// The record with its archive and its bodies.
    pub fn stored(&self) -> Result<StoredCycle, String> {
        let mut record = self.record(Hash::default())?;
        let mut contents = vec![archive(&self.name, record.cut[0].cycle, self.series()?).encode_to_vec()];
        if let Phase::Issued { archive, .. } = &mut record.cut[0].phase {
            *archive = blake3::hash(&contents[0]).into();
        }
        for bill in &self.bills {
            contents.push(bill.body.join(&bill.envelope.body_hash)?);
        }
        Ok(StoredCycle { record: [&cycles_to_wire(&record).encode_to_vec(), self.amendments].concat(), contents })
    }
}

fn account_or(name: &str, customer: &AccountId) -> Result<AccountId, String> {
    if name.is_empty() { Ok(customer.clone()) } else { account(name) }
}
