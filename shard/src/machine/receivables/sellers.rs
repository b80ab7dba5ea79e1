//! Marketplace sales in the machine: booking them, carrying their totals to sellers, and what readers ask.

use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_ledger::sales::totals::{Total, TotalAction};
use reckoner_ledger::session::Session;
use reckoner_ledger::storage::payer_table::PayerKey;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::sales::{ListingKey, Sale, sales_of};
use reckoner_terms::clauses::agreement::Agreements;
use reckoner_terms::clauses::currency::Exchange;

use super::bookkeeping::{BillWithSales, Bookkeeper};
use crate::machine::command::Done;
use crate::machine::metering::marketplace::proceeds::count_proceeds;
use crate::machine::metering::marketplace::seller_limits::Catalogues;
use crate::machine::query::View;
use crate::machine::state::{SlotData, State};

/// Totals that a leader is told of at once.
const TOTALS_MAX: usize = 2_048;

/// What a leader has to carry between slots.
#[derive(Debug, Default)]
pub struct TotalsDue {
    /// Each with the buyers' slot, and the reason why it was last rejected.
    pub pending: Vec<(Slot, ListingKey, Total, Option<Box<str>>)>,
    /// After a restore: the buyers' slots that have to send a total again.
    pub unconfirmed: Vec<(Slot, ListingKey)>,
}

impl TotalsDue {
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty() && self.unconfirmed.is_empty()
    }

    /// Adds the totals of a slot. Those that were rejected before are added only `with_rejected`.
    pub(super) fn add(&mut self, data: &SlotData, with_rejected: bool) {
        let sales = &data.books.sales;
        let pending = sales.pending().filter(|(.., obstacle)| with_rejected || obstacle.is_none());
        let pending =
            pending.map(|(listing, total, obstacle)| (data.slot, listing.clone(), total, obstacle.map(Box::from)));
        self.pending.extend(pending.take(TOTALS_MAX - self.pending.len()));
        self.unconfirmed.extend(sales.unconfirmed().take(TOTALS_MAX - self.unconfirmed.len()).cloned());
    }
}

impl Bookkeeper<'_> {
    /// Books some documents of a payer, whose sales are listed beside them.
    fn book_with_sales(
        &self,
        data: &mut SlotData,
        key: &PayerKey,
        documents: &[BillWithSales],
        work: impl FnOnce(&mut Session<'_>),
    ) {
        let (catalogue, mut sales) = (self.own_catalogue(data, key.0), data.books.sales.of_payer(key));
        let mut session = self.session(data, key, &catalogue);
        for (bill, own) in documents {
            if !own.is_empty() || !sales.is_empty() {
                sales.add(bill, own, session.payer());
            }
        }
        work(&mut session);
        self.commit_with(data, key, session.finish(), sales, None);
    }

    pub(super) fn book_one(&self, data: &mut SlotData, key: &PayerKey, document: BillWithSales) {
        self.book_with_sales(data, key, std::slice::from_ref(&document), |own| own.book(document.0.clone()));
    }

    pub(super) fn book_void(
        &self,
        data: &mut SlotData,
        key: &PayerKey,
        notes: Vec<BillWithSales>,
        new: Option<BillWithSales>,
    ) {
        let (bills, replacement) =
            (notes.iter().map(|own| own.0.clone()).collect(), new.as_ref().map(|own| own.0.clone()));
        self.book_with_sales(data, key, &Vec::from_iter(notes.into_iter().chain(new)), |own| {
            own.book_void(bills, replacement)
        });
    }
}

impl State {
    pub(super) fn change_total(
        &mut self,
        slot: Slot,
        (listing, action): (&ListingKey, &TotalAction),
        generation: u32,
    ) -> Result<Done, Refusal> {
        let now = self.stamp;
        match action {
            TotalAction::Count { from, total } => {
                let key = (*from, listing.clone());
                let known =
                    self.slots[usize::from(slot.0)].as_ref().map(|live| live.data.books.clone()).unwrap_or_default();
                let Some(difference) = known.sales.difference(&key, *total) else { return Ok(Done::Unchanged) };
                drop(known);
                if !difference.is_zero() {
                    self.credit_seller(slot, listing, difference)?;
                }
                self.slot_mut(slot, generation)?.data.books_mut().sales.receive(key, *total);
            }
            TotalAction::Acknowledge { number, obstacle } => {
                let sales = &mut self.slot_mut(slot, generation)?.data.books_mut().sales;
                if !sales.acknowledge(listing, *number, obstacle.as_deref()) {
                    return Ok(Done::Unchanged);
                }
            }
            TotalAction::Resend { restored_at } => {
                let books = self.slot_mut(slot, generation)?.data.books_mut();
                books.note_restore(*restored_at, now);
                books.sales.resend(listing, books.feed.last);
            }
            TotalAction::Confirm { from } => {
                self.slot_mut(slot, generation)?.data.books_mut().sales.confirm(&(*from, listing.clone()));
            }
        }
        Ok(Done::Changed)
    }

    /// Counts collected sales as the seller's usage of this moment. After its end they are late usage of its last
    /// moment.
    fn credit_seller(&mut self, slot: Slot, listing: &ListingKey, amount: Money) -> Result<(), Refusal> {
        let (seller, reject) = (&listing.seller, |detail: String| Refusal::new(Reason::InvalidValue, detail));
        let data = self.slots[usize::from(slot.0)]
            .as_ref()
            .map(|live| &live.data)
            .filter(|_| slot_of(seller.as_str()) == slot);
        let Some(root) = data.and_then(|data| Some(&data.roots[data.roots.number_of(seller)?])) else {
            let detail = format!("there is no customer '{seller}'; add it with the sellers' catalogue");
            return Err(Refusal::new(Reason::UnknownCustomer, detail));
        };
        let end = root.settings().end_reached(self.stamp);
        let at = end.map_or(self.stamp, |day| Timestamp(root.calendar().instant(day).0 - 1));
        let inputs = self.inputs_of(seller, root.calendar().cycle_at(at).max(root.first()))?;
        let catalogue = self.compiled.get(&inputs.catalogue_hash).expect("every version in use was loaded");
        if catalogue.currency != listing.currency {
            return Err(reject(format!(
                "its catalogue {} is in {}, but the sales are in {}; a seller needs a catalogue in its buyers' currency",
                catalogue.name, catalogue.currency, listing.currency
            )));
        }
        if inputs.is_shadow {
            return Err(reject("it is in shadow, so its statements would not be paid; take its wave live".to_owned()));
        }
        let live = self.slots[usize::from(slot.0)].as_mut().expect("the seller was just found");
        let catalogues = Catalogues { versions: &self.catalogues, compiled: &self.compiled, machine: self.machine };
        count_proceeds(live, (&catalogues, catalogue), (listing, amount), (at, self.stamp, self.machine))
    }
}

impl View {
    /// The sales of a bill or a credit note. `credited` is the exchange rate of the bill that a credit note refunds.
    pub fn sales_of(&self, body: &BillBody, catalogue: &Catalogue, credited: Option<&Exchange>) -> Vec<Sale> {
        let agreements = || {
            let (contracts, hash) = (self.contracts(&body.root).ok()?, body.contract.as_ref()?.hash);
            contracts.iter().find(|version| version.hash == hash).map(|version| version.agreements())
        };
        sales_of(body, catalogue, credited, || agreements().unwrap_or_default())
    }

    /// A customer's agreements at an instant. It has none before its start and after its end.
    ///
    /// # Errors
    /// The customer is not here.
    pub fn agreements_at(&self, root: &AccountId, at: Timestamp) -> Result<Agreements, Refusal> {
        let row = self.root_row(root)?;
        let cycle = row.hierarchy.calendar.cycle_at(at);
        let is_active = cycle >= row.cycles.first && row.hierarchy.end_reached(at).is_none();
        let contract = row.contract_at(cycle).filter(|_| is_active);
        Ok(contract.map(|version| version.agreements()).unwrap_or_default())
    }
}
