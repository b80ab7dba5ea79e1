//! Reads issued bills from the cluster, with the versions of catalogue and contract that they name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_ledger::fee_shares::{fee_shares, has_dated_discount};
use reckoner_rating::body::bill::{LineKind, Source};
use reckoner_rating::invoicing::kind::Kind;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{Bill, BillForm, ContractText, CustomerBills, ShowBillsRequest};
use reckoner_sdk::task::Offload;
use reckoner_sdk::wire::profiles::bill_profile_in;
use reckoner_terms::document::ContractDocument;
use reckoner_terms::holdings::split::has_hash;

use super::amendment::AmendmentSearch;
use super::issued::{AmendedBills, Invoice, Seller};
use super::{payment, remaining_credit};
use crate::wire::{SHADOW, body_of};

/// Reads invoices, and each catalogue once.
pub struct InvoiceReader {
    pub client: Client,
    pub offload: Offload,
    sellers: Mutex<BTreeMap<Hash, Arc<Seller>>>,
}

impl InvoiceReader {
    pub fn new(client: Client, offload: Offload) -> InvoiceReader {
        InvoiceReader { client, offload, sellers: Mutex::default() }
    }

    /// A customer's bill with this id or invoice number, ready to be printed.
    pub async fn one(&self, customer: &AccountId, number: &str) -> Result<Invoice, Error> {
        let mut invoice = self.with_amended(customer, number).await?;
        invoice.amends.remaining_credit = remaining_credit::read(&self.client, &self.offload, &invoice).await?;
        (invoice.amends.settlement, invoice.amends.creditor_id) = payment::read(&self.client, &invoice).await?;
        Ok(invoice)
    }

    /// The same without its balances and its payment, for the accounting reports.
    pub async fn with_amended(&self, customer: &AccountId, number: &str) -> Result<Invoice, Error> {
        let request = ShowBillsRequest { number: number.to_owned(), ..ShowBillsRequest::default() };
        let found = self.all(customer, request).await?.pop();
        let mut invoice = found.ok_or_else(|| {
            Error::invalid(format!("'{customer}' has no bill {number}; list the customer's bills to find the number"))
        })?;
        (invoice.amends, invoice.invoice_numbers) = self.amended_by(customer, &invoice, None).await?;
        // A void is printed from the document that it cancels.
        if let Some(voided) = invoice.refunds.as_mut().filter(|_| invoice.body.is_void()) {
            voided.amends = self.amended_by(customer, voided, None).await?.0;
            invoice.amends.zero_rates = voided.amends.zero_rates.clone();
        }
        Ok(invoice)
    }

    /// Finds the rates of the taxes that a bill takes back and that its own terms lack, in its payer's other bills.
    pub async fn find_earlier_rates(&self, invoice: &mut Invoice) -> Result<(), Error> {
        let taxes = invoice.body.lines.iter().filter(|line| line.kind() == LineKind::Tax);
        let mut missing = BTreeSet::from_iter(taxes.filter_map(|line| match &line.source {
            Source::Clause { text, .. } => Some(text.to_string()),
            _ => None,
        }));
        missing.retain(|text| invoice.tax_rates().all(|rate| rate.text() != *text));
        if missing.is_empty() {
            return Ok(());
        }
        let (customer, payer) = (&invoice.body.root, &invoice.body.payer);
        let listed = self.client.list_bills(customer, Some(payer), None).await?;
        let cycles = BTreeSet::<CycleId>::from_iter(listed.iter().filter_map(|bill| bill.cycle.parse().ok()));
        let (earlier, later) = (cycles.range(..=invoice.body.cycle).rev(), cycles.range(invoice.body.cycle.next()..));
        for cycle in earlier.chain(later) {
            let request = ShowBillsRequest { payer: payer.to_string(), cycle: cycle.to_string(), ..Default::default() };
            let bills = self.alone(customer, request).await?;
            let found = bills.iter().rev().flat_map(Invoice::tax_rates).filter(|rate| missing.remove(&rate.text()));
            invoice.amends.earlier_rates.extend(found.map(|rate| (rate.text(), rate.clone())));
            if missing.is_empty() {
                break;
            }
        }
        Ok(())
    }

    /// Tells a bill, and the one that it credits, which days of earlier fees their discounts cover.
    pub async fn find_fee_shares(&self, invoice: &mut Invoice) -> Result<(), Error> {
        let (customer, mut next) = (invoice.body.root.clone(), Some(invoice));
        while let Some(invoice) = next {
            if has_dated_discount(&invoice.body) {
                let (payer, cycle) = (invoice.body.payer.to_string(), invoice.body.cycle.to_string());
                let bills = self.alone(&customer, ShowBillsRequest { payer, cycle, ..Default::default() }).await?;
                invoice.amends.fee_shares =
                    fee_shares(&invoice.body, &Vec::from_iter(bills.into_iter().map(|bill| bill.body)));
            }
            next = invoice.refunds.as_deref_mut();
        }
        Ok(())
    }

    /// Tells each of a customer's bills of one cycle which earlier ones it changes. They have to be all of that cycle.
    pub async fn find_amended(&self, customer: &AccountId, invoices: &mut [Invoice]) -> Result<(), Error> {
        for at in 0..invoices.len() {
            (invoices[at].amends, invoices[at].invoice_numbers) =
                self.amended_by(customer, &invoices[at], Some(invoices)).await?;
        }
        Ok(())
    }

    /// Most bills change none, and cost no call. Also returns the invoice numbers of the bill and of those that it
    /// changes.
    async fn amended_by(
        &self,
        customer: &AccountId,
        invoice: &Invoice,
        of_its_cycle: Option<&[Invoice]>,
    ) -> Result<(AmendedBills, BTreeMap<String, String>), Error> {
        let (mut search, body) = (AmendmentSearch::of(invoice), &invoice.body);
        let read = |cycle: CycleId| {
            let (payer, cycle) = (body.payer.to_string(), cycle.to_string());
            self.alone(customer, ShowBillsRequest { payer, cycle, ..Default::default() })
        };
        if search.needs(body.cycle) {
            match of_its_cycle {
                Some(bills) => search.look_at(bills),
                None => search.look_at(&read(body.cycle).await?),
            }
        }

        // Days that it gives back may have been charged in earlier cycles, of which not each has a bill.
        if search.needs_other_cycles() {
            let listed = self.client.list_bills(customer, Some(&body.payer), None).await?;
            let cycles: BTreeSet<CycleId> = listed.iter().filter_map(|own| own.cycle.parse().ok()).collect();
            for cycle in cycles.iter().rev().filter(|cycle| **cycle != body.cycle) {
                if search.needs(*cycle) {
                    search.look_at(&read(*cycle).await?);
                }
            }
        }
        Ok(search.finish())
    }

    /// A customer's bills that a request finds, each refund with the bill that it pays back of.
    pub async fn all(&self, customer: &AccountId, request: ShowBillsRequest) -> Result<Vec<Invoice>, Error> {
        self.with_refunded(customer, self.alone(customer, request).await?).await
    }

    /// The same for the bills of a customer that came with its slot.
    pub async fn of_part(&self, customer: &AccountId, part: CustomerBills) -> Result<Vec<Invoice>, Error> {
        let contracts = part.contracts.into_iter().map(|json| (*blake3::hash(&json).as_bytes(), json)).collect();
        self.with_refunded(customer, self.read(part.bills, part.hierarchy, contracts).await?).await
    }

    async fn with_refunded(&self, customer: &AccountId, mut invoices: Vec<Invoice>) -> Result<Vec<Invoice>, Error> {
        for invoice in &mut invoices {
            // A void can cancel a credit note, which refers to a bill itself.
            let mut next = Some(invoice);
            while let Some((number, invoice)) = next.and_then(|invoice| Some((invoice.refunded()?, invoice))) {
                let request = ShowBillsRequest { number, cycle: invoice.body.cycle.to_string(), ..Default::default() };
                invoice.refunds = self.alone(customer, request).await?.pop().map(Box::new);
                invoice.invoice_numbers.extend(invoice.refunds.iter().flat_map(|bill| bill.invoice_numbers.clone()));
                next = invoice.refunds.as_deref_mut();
            }
        }
        Ok(invoices)
    }

    async fn alone(&self, customer: &AccountId, request: ShowBillsRequest) -> Result<Vec<Invoice>, Error> {
        let request = ShowBillsRequest { customer: customer.to_string(), form: BillForm::Canonical.into(), ..request };
        let bills = self.client.bills(request).await?.bills;
        if bills.is_empty() {
            return Ok(Vec::new());
        }

        let mut documents = self.client.recent_documents(customer).await?;
        let is_listed =
            |hash: Hash| documents.contracts.iter().flat_map(|text| &text.version).any(|known| known.hash[..] == hash);
        let of_runs = bills.iter().filter(|bill| bill.kind != Kind::Anniversary.name());
        if !of_runs.filter_map(|bill| body_of(bill).ok()?.contract?.own_hash()).all(is_listed) {
            documents = self.client.documents(customer, None).await?;
        }
        let text = |own: ContractText| Some((own.version?.hash[..].try_into().ok()?, own.json));
        self.read(bills, documents.hierarchy, documents.contracts.into_iter().filter_map(text).collect()).await
    }

    /// An empty `hierarchy` stands for the default calendar.
    async fn read(&self, bills: Vec<Bill>, hierarchy: Bytes, texts: Vec<(Hash, Bytes)>) -> Result<Vec<Invoice>, Error> {
        let read = move || {
            let calendar = match hierarchy.is_empty() {
                true => Calendar::default(),
                false => HierarchyDocument::from_json(&hierarchy)
                    .map_err(unreadable)?
                    .cycles
                    .calendar()
                    .map_err(unreadable)?,
            };
            let mut contracts = BTreeMap::new();
            let mut invoices = Vec::with_capacity(bills.len());
            for bill in bills {
                let body = body_of(&bill)?;
                let contract =
                    body.contract.as_ref().and_then(|own| Some(contract(&texts, own.own_hash()?, &mut contracts)));
                let numbered = (!bill.invoice_number.is_empty()).then(|| (bill.number.clone(), bill.invoice_number));
                let mut invoice = Invoice {
                    issued_at: Timestamp(bill.issued_at_ns.unwrap_or_default()),
                    hash: hex(&bill.body_hash),
                    number: bill.number,
                    kind: bill.kind,
                    contract: contract.transpose()?,
                    body,
                    calendar: calendar.clone(),
                    seller: Arc::default(),
                    refunds: None,
                    amends: AmendedBills::default(),
                    invoice_numbers: numbered.into_iter().collect(),
                    recipient: None,
                    is_shadow: bill.status == SHADOW,
                };
                invoice.recipient = bill.profile.map(|profile| bill_profile_in(profile).recipient(invoice.bill_to()));
                invoices.push(invoice);
            }
            Ok(invoices)
        };
        let mut invoices = self.offload.run(read).await?;
        for invoice in &mut invoices {
            invoice.seller = self.seller(invoice.body.catalogue.hash).await?;
            if let Some(merged) = invoice.body.merged_contract(invoice.contract.as_deref(), &invoice.seller.shared)? {
                invoice.contract = Some(Arc::new(merged));
            }
        }
        Ok(invoices)
    }

    /// What the catalogue of that hash says for people.
    pub async fn seller(&self, hash: Hash) -> Result<Arc<Seller>, Error> {
        if let Some(known) = self.sellers.lock().get(&hash) {
            return Ok(known.clone());
        }
        let json = self.client.blob(&hash).await?;
        let seller = self.offload.run(move || CatalogueDocument::from_json(&json).map(Seller::of).map_err(unreadable));
        let seller = Arc::new(seller.await?);
        self.sellers.lock().insert(hash, seller.clone());
        Ok(seller)
    }
}

fn contract(
    texts: &[(Hash, Bytes)],
    hash: Hash,
    known: &mut BTreeMap<Hash, Arc<ContractDocument>>,
) -> Result<Arc<ContractDocument>, Error> {
    if let Some(known) = known.get(&hash) {
        return Ok(known.clone());
    }
    let text = texts.iter().find(|(own, _)| *own == hash);
    let text = text.or_else(|| texts.iter().find(|(_, json)| has_hash(json, &hash)));
    let text = text.ok_or_else(|| unreadable(format!("the cluster has no contract {}", hex(&hash))))?;
    let document = Arc::new(ContractDocument::from_json(&text.1).map_err(unreadable)?);
    Ok(known.entry(hash).or_insert(document).clone())
}

fn unreadable(why: impl std::fmt::Display) -> Error {
    Error::invalid(format!("cannot read a document that the bill refers to: {why}; use a newer client"))
}
