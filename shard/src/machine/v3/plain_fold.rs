//! The fold of a slot's plain customers. Most bills are not stored here: the page of history that issues them holds
//! their counters (`plain_page.rs`), and a reader folds those again. The bills are issued in
//! [`super::plain_close`].

use std::sync::Arc;

pub use super::fold_result::{DoubleFold, PlainFold};
use super::fold_result::{PLAIN_SERIES_MAX, POSTING_BYTES_MAX, posting_bytes, sale_bytes};
use super::plain_close::is_cut;
use super::plain_corrections::ClosedRows;
use super::plain_root::PlainRoot;
pub use super::plain_writers::PlainWriters;
use reckoner_core::base::id::Slot;
use reckoner_core::base::money::Money;
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::body::bill::postings;
use reckoner_rating::body::codec::body_hash;
use reckoner_rating::sales::sales_of;

use super::plain_writers::unless_failed;
use super::v1;
use crate::machine::command::{BillDetails, PlainBill};
use crate::machine::invoicing::contents::PageReader;
use crate::machine::invoicing::fold_source::NoSource;
use crate::machine::query::View;
use crate::machine::state::{Blobs, SlotData};

/// Bytes of the balances in one row.
const CARRIED_BYTES_MAX: usize = 32 << 10;

impl SlotData {
    /// The series of a plain customer, in no useful order.
    pub(super) fn series_of_plain(&self, plain: &PlainRoot) -> impl Iterator<Item = u32> {
        self.series.members_from(plain.newest).flat_map(|member| self.series.series_of(member))
    }
}

impl View {
    /// Folds the plain customers of a slot whose cycle is cut, without corrections.
    ///
    /// # Errors
    /// A catalogue is not here.
    pub fn fold_plain(
        &self,
        slot: Slot,
        blobs: &dyn Blobs,
        double: DoubleFold,
        writers: &mut PlainWriters,
    ) -> Result<PlainFold, NoSource> {
        self.fold_plain_with_corrections(slot, (blobs, &|_| None), double, writers)
    }

    /// The same, and corrects the cycle before for its late usage. A customer whose page cannot be read is left to be
    /// corrected by itself.
    ///
    /// # Errors
    /// A catalogue is not here.
    pub fn fold_plain_with_corrections(
        &self,
        slot: Slot,
        (blobs, pages): (&dyn Blobs, PageReader<'_>),
        double: DoubleFold,
        writers: &mut PlainWriters,
    ) -> Result<PlainFold, NoSource> {
        Ok(self.fold_plain_slots(&[slot], (blobs, pages), double, writers)?.swap_remove(0))
    }

    /// The same for several slots. Each step is done for all of them before the next: few customers of a slot have a
    /// correction, and code that runs so seldom is no longer in the processor's cache.
    ///
    /// # Errors
    /// A catalogue is not here.
    pub fn fold_plain_slots(
        &self,
        slots: &[Slot],
        (blobs, pages): (&dyn Blobs, PageReader<'_>),
        double: DoubleFold,
        writers: &mut PlainWriters,
    ) -> Result<Vec<PlainFold>, NoSource> {
        let (mut folds, mut late) = (Vec::with_capacity(slots.len()), Vec::new());
        for slot in slots {
            let cut = self.slot(*slot).and_then(|data| Some((&**data, data.roots.plain_cut()?.0)));
            let Some((data, cycle)) = cut else {
                folds.push(PlainFold::default());
                continue;
            };
            let fold = self.close_slot(data, (blobs, double), writers)?;
            let customers = fold.bills.iter().filter_map(|bill| data.roots.plain(bill.number)).zip(0..);
            let customers: Vec<_> = customers.filter(|(plain, _)| plain.can_be_corrected_in_bulk()).collect();
            late.extend((!customers.is_empty()).then_some((folds.len(), data, cycle.previous(), customers)));
            folds.push(fold);
        }

        let rows = late
            .iter()
            .map(|(_, data, cycle, all)| ClosedRows::read(data, *cycle, all.iter().map(|(plain, _)| plain), pages));
        for (rows, (at, data, _, customers)) in Vec::from_iter(rows).into_iter().zip(late) {
            let PlainFold { bills, corrections, .. } = &mut folds[at];
            for &(ref plain, position) in &customers {
                let (Some(row), bill): (_, &mut PlainBill) = (rows.of(plain), &mut bills[position]) else { continue };
                let correct = || row.correct((data, blobs), (plain, bill.postings(), bill.sales()), writers);
                if let Some(Some((correction, body))) = unless_failed(correct)? {
                    corrections.extend(correction.body.zip(body));
                    Arc::make_mut(bill.details.get_or_insert_default()).correction = Some(correction);
                }
            }
        }
        Ok(folds)
    }

    fn close_slot(
        &self,
        data: &SlotData,
        (blobs, double): (&dyn Blobs, DoubleFold),
        writers: &mut PlainWriters,
    ) -> Result<PlainFold, NoSource> {
        let cut = data.roots.plain_customers(|customer| is_cut(customer) && customer.series() <= PLAIN_SERIES_MAX);
        let cut = Vec::from_iter(cut);
        let customers = Vec::from_iter(cut.iter().map(|(number, plain)| (*number, plain)));
        if customers
            .first()
            .and_then(|(_, plain)| plain.cut.as_ref())
            .is_some_and(|cut| !supports(cut.machine, Feature::GeneralClose))
        {
            return v1::fold(self, data, &customers, (blobs, double), &mut writers.v1);
        }

        let mut fold = SlotFold { view: self, data, blobs, writers, catalogue: None, result: PlainFold::default() };
        fold.result.bills.reserve_exact(customers.len());
        for (number, plain) in customers {
            // Each bill begins anew, so a panic leaves nothing behind for the next one.
            let bill = unless_failed(|| fold.close(number, plain))?;
            fold.result.bills.extend(bill.flatten());
        }
        Ok(fold.result)
    }
}

/// The close of one slot under way.
struct SlotFold<'a> {
    view: &'a View,
    data: &'a SlotData,
    blobs: &'a dyn Blobs,
    writers: &'a mut PlainWriters,
    /// Of the customer before.
    catalogue: Option<Arc<Catalogue>>,
    result: PlainFold,
}

impl SlotFold<'_> {
    /// `None` where the customer has to be closed by itself.
    fn close(&mut self, number: u32, plain: &PlainRoot) -> Result<Option<PlainBill>, NoSource> {
        let (cycle, hash) =
            (plain.until, plain.cut.as_ref().expect("a fold takes customers that are cut").catalogue_hash);
        if self.catalogue.as_ref().is_none_or(|known| known.hash != hash) {
            self.catalogue = self.blobs.catalogue(&hash);
        }
        let catalogue = self.catalogue.as_deref().ok_or(NoSource::BlobMissing(hash))?;

        let folded = self.writers.close((self.view, self.data, self.blobs), plain, catalogue)?;
        let Some((bodies, is_stored)) = folded else { return Ok(None) };
        let encoder = &mut self.writers.rater.0.encoder;
        let (body, postings) = (bodies.first(), postings(&bodies));
        let sales = body.map(|body| sales_of(body, catalogue, None, || plain.agreements(cycle))).unwrap_or_default();
        let fits = posting_bytes(&postings) + sale_bytes(&sales) <= POSTING_BYTES_MAX
            && plain.packed_carried().len() <= CARRIED_BYTES_MAX;
        if !fits || bodies.len() > 1 || body.is_some_and(|body| body.payer != plain.name) {
            return Ok(None);
        }
        let currency = body.map(|body| body.currency).filter(|currency| *currency != catalogue.currency);
        let unpriced = body.map_or(0, |body| body.unpriced.len() as u32);
        let has_details = currency.is_some() || !postings.is_empty() || unpriced > 0 || !sales.is_empty();
        let details =
            has_details.then(|| Arc::new(BillDetails { currency, postings, correction: None, unpriced, sales }));
        let (payable, bytes) = (body.map_or(Money::ZERO, |body| body.payable), body.map(|body| encoder.encode(body)));
        let mut bill = PlainBill { number, body: bytes.map(body_hash), payable, archive: None, details };
        if is_stored {
            let archive = self.data.archive_of(&plain.row(), cycle);
            let hash = *bill.archive.insert(*blake3::hash(&archive).as_bytes());
            self.result.contents.extend(bill.body.zip(bytes.map(<[u8]>::to_vec)).into_iter().chain([(hash, archive)]));
        }
        Ok(Some(bill))
    }
}
