//! Reads the bills of a slot's entries from this node's disk, one cycle at a time. All of it blocks.

use std::collections::{BTreeMap, btree_map};
use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_ledger::fee_shares::{fee_shares, has_dated_discount};
use reckoner_rating::body::bill::bill_number;
use reckoner_render::books::entry::{BillDetail, Entry};
use reckoner_render::books::part::PartBuilder;
use reckoner_render::invoice::issued::{AmendedBills, Invoice, Seller};
use reckoner_sdk::error::Error;
use reckoner_sdk::wire::profiles::bill_profile_in;
use reckoner_shard::machine::pages::issued_month::{IssuedMonth, ListedBill, MonthPages, ReaderMemory};
use reckoner_shard::machine::record::customer::Customer;
use reckoner_shard::machine::state::SlotData;

use super::entries::bill_of;
use crate::api::invoicing::issued;
use crate::api::reports::slots::SlotScan;

/// Keeps the terms and the sellers that it has prepared for the next slot.
#[derive(Default)]
pub struct BillReader {
    memory: ReaderMemory,
    sellers: BTreeMap<Hash, Arc<Seller>>,
}

/// One customer's bills of one cycle.
struct CustomerBills<'a> {
    scan: &'a SlotScan,
    month: &'a IssuedMonth<'a>,
    root: &'a Customer,
    listed: Vec<ListedBill<'a>>,
}

impl BillReader {
    /// Passes the bills to the builder, and completes their entries. Returns the positions of the entries that have to
    /// be read by themselves.
    pub fn read(
        &mut self,
        (scan, data): (&SlotScan, &SlotData),
        entries: &mut [Entry],
        builder: &mut PartBuilder,
    ) -> Result<Vec<usize>, Error> {
        let with_numbers = builder.range().with_invoice_numbers && !data.numbers.used.is_empty();
        let (mut wanted, mut others) = (Vec::<(CycleId, Option<u32>, usize)>::new(), Vec::new());
        for (at, entry) in entries.iter().enumerate() {
            let bill = bill_of(entry).filter(|_| with_numbers || builder.needs_bill(entry));
            wanted.extend(bill.map(|(customer, cycle, _)| (cycle, data.roots.number_of(customer), at)));
        }
        wanted.sort_unstable();

        let contents = |id: &_| scan.content(id);
        for of_cycle in wanted.chunk_by(|one, next| one.0 == next.0) {
            let customers = Vec::from_iter(of_cycle.iter().filter_map(|bill| Some(data.roots[bill.1?].name())));
            let pages = MonthPages::read_for(data, of_cycle[0].0, Some(&customers), &contents);
            let month = pages.by_customer();
            for of_customer in of_cycle.chunk_by(|one, next| one.1 == next.1) {
                let root = of_customer[0].1.map(|number| &data.roots[number]);
                let bills =
                    root.and_then(|root| Some(CustomerBills { scan, month: &month, root, listed: month.bills(root)? }));
                for &(.., at) in of_customer {
                    let is_read =
                        bills.as_ref().and_then(|bills| self.add(bills, &mut entries[at], builder)).transpose()?;
                    others.extend(is_read.is_none().then_some(at));
                }
            }
        }
        Ok(others)
    }

    fn add(
        &mut self,
        bills: &CustomerBills<'_>,
        entry: &mut Entry,
        builder: &mut PartBuilder,
    ) -> Option<Result<(), Error>> {
        let bill = bills.find(entry.payer(), bill_of(entry)?.2)?;
        entry.invoice_number = bill.invoice_number.clone();
        if !builder.needs_bill(entry) {
            return Some(Ok(()));
        }
        let (mut invoice, needed) = match builder.add_bill(entry, self.invoice(bills, bill)?, BillDetail::Lines) {
            Ok(Some(incomplete)) => incomplete,
            result => return Some(result.map(drop)),
        };
        if needed > BillDetail::Terms {
            return None;
        }
        bills.add_terms(&mut invoice, bill.number)?;
        builder
            .add_bill(entry, invoice, BillDetail::Terms)
            .map(|incomplete| incomplete.is_none().then_some(()))
            .transpose()
    }

    fn invoice(&mut self, bills: &CustomerBills<'_>, bill: &ListedBill<'_>) -> Option<Invoice> {
        let context = &bills.scan.context;
        let body = bills.month.body(bill, context.catalogues.as_ref(), &mut self.memory)?;
        let refunds = match &body.refund {
            Some(credited) => Some(Box::new(self.invoice(bills, bills.find(bill.payer.as_str(), credited.number)?)?)),
            None => None,
        };
        let mut amends = AmendedBills::default();
        if has_dated_discount(&body) {
            let earlier = bills.listed.iter().filter(|other| other.payer == bill.payer && other.number < bill.number);
            let earlier = earlier.map(|other| bills.month.body(other, context.catalogues.as_ref(), &mut self.memory));
            amends.fee_shares = fee_shares(&body, &earlier.collect::<Option<Vec<_>>>()?);
        }
        let hash = body.catalogue.hash;
        if let btree_map::Entry::Vacant(place) = self.sellers.entry(hash) {
            let document = CatalogueDocument::from_json(&context.blobs.get(&hash).ok()??).ok()?;
            place.insert(Arc::new(Seller::of(document)));
        }
        Some(Invoice {
            number: bill_number(&bill.payer, bill.number),
            kind: bill.kind.name().to_owned(),
            issued_at: bill.issued_at,
            hash: String::new(),
            body,
            calendar: bills.root.calendar().clone(),
            seller: self.sellers[&hash].clone(),
            contract: None,
            refunds,
            amends,
            invoice_numbers: BTreeMap::new(),
            recipient: None,
            is_shadow: false,
        })
    }
}

impl<'a> CustomerBills<'a> {
    fn find(&self, payer: &str, number: u64) -> Option<&ListedBill<'a>> {
        self.listed.iter().find(|bill| bill.number == number && bill.payer.as_str() == payer)
    }

    /// Adds the contract and the recipient of the payer's bill at this position.
    fn add_terms(&self, invoice: &mut Invoice, number: u64) -> Option<()> {
        let body = &invoice.body;
        let own = match body.contract.as_ref().and_then(|version| version.own_hash()) {
            Some(hash) => {
                let version = self.month.contracts(self.root)?.into_iter().find(|version| version.hash == hash)?;
                version.document().ok()
            }
            None => None,
        };
        let number = self.scan.view().taxed_recipient(body, issued::recipient_number(body, number));
        let profile = issued::profile_of(self.scan.view(), &body.root, &body.payer, number);
        invoice.contract =
            body.merged_contract(own.as_ref(), invoice.seller.shared_terms()).ok()?.or(own).map(Arc::new);
        invoice.recipient = profile.map(|profile| bill_profile_in(profile).recipient(invoice.bill_to()));
        Some(())
    }
}
