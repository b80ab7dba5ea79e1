//! Reads the rows of plain customers for reports and events. Their bodies are not stored, so they are rated again.

use super::plain_corrections::numbered;
use super::plain_page::ClosedRow;
pub use super::plain_writers::PlainWriters;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::packed::Unpacker;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::Timestamp;
use reckoner_rating::body::codec::body_hash;
use reckoner_rating::invoicing::cycle::{BillHash, IssuedBill};

use super::plain_writers::unless_failed;
use crate::machine::command::StoredCycle;
use crate::machine::encoding::wire_pages::{CorrectionRow, PlainPage};
use crate::machine::encoding::wire_state::ArchivedSeries;
use crate::machine::invoicing::archive::read_series;
use crate::machine::invoicing::contents::unreadable;
use crate::machine::state::Blobs;

impl PlainPage {
    /// Each customer with the number of its bills, and whether they are shadow bills.
    pub(in crate::machine) fn closes(&self) -> Result<Vec<(String, u64, bool)>, Refusal> {
        let rows = self.all_rows()?.into_iter();
        Ok(rows.map(|row| (row.root.name.to_owned(), row.body.is_some().into(), self.is_shadow(&row))).collect())
    }

    /// The bills and archives that lie beside it.
    pub(in crate::machine) fn contents(&self) -> Result<Vec<Hash>, Refusal> {
        let stored = self.all_rows()?.into_iter().filter(|row| row.archive.is_some());
        Ok(stored.flat_map(|row| row.body.into_iter().chain(row.archive)).collect())
    }

    /// Its bills that are not in shadow, each with its amount payable.
    pub(in crate::machine) fn booked_bills(&self) -> Result<Vec<(IssuedBill, Money)>, Refusal> {
        let mut bills = Vec::new();
        for (_, row) in self.rows_by_name() {
            let OldClose { bill, is_shadow, .. } = row.close()?;
            bills.extend(bill.filter(|_| !is_shadow));
        }
        Ok(bills)
    }

    pub(in crate::machine) fn rows_by_name(&self) -> impl Iterator<Item = (&str, OldRow<'_>)> {
        self.named_rows().map(|(name, row)| (name, OldRow { page: self, row, correction: None }))
    }
}

/// A plain customer's row, with the correction in a newer page.
#[derive(Clone, Copy)]
pub(in crate::machine) struct OldRow<'a> {
    page: &'a PlainPage,
    row: Unpacker<'a>,
    pub correction: Option<&'a CorrectionRow>,
}

/// The close of a row.
pub(in crate::machine) struct OldClose {
    /// With its amount payable. It lacks the hashes of the payer's chain.
    pub bill: Option<(IssuedBill, Money)>,
    pub is_shadow: bool,
    /// Whether the body lies beside the page.
    pub is_stored: bool,
}

impl OldRow<'_> {
    pub fn close(&self) -> Result<OldClose, Refusal> {
        let (page, row) = (self.page, self.page.row(self.row).map_err(unreadable)?);
        let (payer, currency) = (AccountId::new(row.root.name).map_err(unreadable)?, page.currency_of(&row)?);
        let bill = row.body.map(|body_hash| {
            let position = (u64::from(row.root.bills) + 1, Hash::default());
            let bill = numbered(BillHash { payer, currency, body_hash }, position, Timestamp(page.issued_at));
            (IssuedBill { invoice_number: page.invoice_number_of(&row), ..bill }, row.payable)
        });
        Ok(OldClose { bill, is_shadow: page.is_shadow(&row), is_stored: row.archive.is_some() })
    }

    /// The bill of its correction, with its amount payable.
    pub fn corrected(&self, payer: &AccountId) -> Result<Option<(IssuedBill, Money)>, Refusal> {
        let Some(correction) = self.correction.filter(|correction| !correction.body.is_empty()) else {
            return Ok(None);
        };
        let payable = Unpacker(&correction.payable).signed().map_err(unreadable)?;
        Ok(Some((correction.bill(payer.clone())?, Money(payable))))
    }

    /// The body of its closing bill, if it still has the bill's hash.
    pub fn body(&self, blobs: &dyn Blobs, writers: &mut PlainWriters) -> Option<Vec<u8>> {
        let row = self.read()?;
        if !row.is_folded_again() {
            return row.stored(blobs).ok()?.contents.pop();
        }
        let catalogue = blobs.catalogue(&row.cut().catalogue_hash)?;
        let counters = read_series(row.series.iter(), &catalogue).ok()?;
        let body =
            unless_failed(|| writers.rater.bills((&row.plain, &catalogue), &counters, None, blobs)).ok()??.pop()?;
        Some(writers.rater.0.encoder.encode(&body).to_vec()).filter(|bytes| Some(body_hash(bytes)) == row.body)
    }

    /// The hash of its catalogue, and the counters of its close and of its correction.
    pub fn counters(&self) -> Option<(Hash, Vec<ArchivedSeries>, &[ArchivedSeries])> {
        let row = self.read().filter(ClosedRow::has_counters)?;
        Some((row.cut().catalogue_hash, row.series, self.correction.map_or(&[], |correction| &correction.late)))
    }

    /// `None` if it has a correction.
    pub fn stored(&self, blobs: &dyn Blobs) -> Option<StoredCycle> {
        self.read().filter(|_| self.correction.is_none())?.stored(blobs).ok()
    }

    fn read(&self) -> Option<ClosedRow> {
        self.page.closed_row(self.row, None).ok()
    }
}
