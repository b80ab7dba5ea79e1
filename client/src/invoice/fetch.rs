//! Reads issued bills from the cluster, with the versions of catalogue and contract that they name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use reckoner_shard::account::document::HierarchyDocument;
use reckoner_shard::base::hash::{Hash, hex};
use reckoner_shard::base::id::AccountId;
use reckoner_shard::base::money::Money;
use reckoner_shard::base::time::{CycleId, Period, Timestamp};
use reckoner_shard::billing::bill::{Line, Source};
use reckoner_shard::contract::document::ContractDocument;
use reckoner_shard::pricing::document::CatalogueDocument;
use reckoner_shard::usage::series::SeriesKey;

use super::issued::{Invoice, Seller};
use crate::client::Client;
use crate::error::Error;
use crate::proto::{BillForm, DocumentsReply, ShowBillsRequest};
use crate::task::Offload;
use crate::wire::bills::body_of;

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

    /// A customer's bill of that number.
    pub async fn one(&self, customer: &AccountId, number: &str) -> Result<Invoice, Error> {
        let request = ShowBillsRequest { number: number.to_owned(), ..ShowBillsRequest::default() };
        let found = self.all(customer, request).await?.pop();
        let mut invoice =
            found.ok_or_else(|| Error::invalid(format!("'{customer}' has no bill {number}; list its bills")))?;

        let mut amends = self.bills_with_its_fees(customer, &invoice).await?;
        amends.extend(self.bills_with_its_usage(customer, &invoice).await?.into_iter().chain(invoice.corrected()));
        amends.sort_by(|one, other| place(one).cmp(&place(other)));
        amends.dedup();
        invoice.amends = amends;
        Ok(invoice)
    }

    /// The payer's bills of a cycle that were issued before `invoice`, newest first.
    async fn before(&self, customer: &AccountId, invoice: &Invoice, cycle: CycleId) -> Result<Vec<Invoice>, Error> {
        let (payer, cycle) = (invoice.body.payer.to_string(), cycle.to_string());
        let mut earlier = self.alone(customer, ShowBillsRequest { payer, cycle, ..Default::default() }).await?;
        earlier.retain(|own| place(&own.number) < place(&invoice.number));
        earlier.sort_by(|one, other| place(&other.number).cmp(&place(&one.number)));
        Ok(earlier)
    }

    /// Of a correction: the earlier bills of its cycle that have any of its series.
    async fn bills_with_its_usage(&self, customer: &AccountId, invoice: &Invoice) -> Result<Vec<String>, Error> {
        if invoice.kind != "correction" {
            return Ok(Vec::new());
        }
        let used = invoice.body.items.iter().filter(|item| item.meter.is_some());
        let used: BTreeSet<&SeriesKey> = used.map(|item| &item.series).collect();
        let has_any = |own: &Invoice| own.body.items.iter().any(|item| used.contains(&item.series));
        let earlier = self.before(customer, invoice, invoice.body.cycle).await?;
        Ok(earlier.into_iter().filter(has_any).map(|own| own.number).collect())
    }

    /// For each fee of which a bill gives days back, the payer's latest bill before it that charged those days.
    async fn bills_with_its_fees(&self, customer: &AccountId, invoice: &Invoice) -> Result<Vec<String>, Error> {
        let (body, mut found) = (&invoice.body, Vec::new());
        let is_open = |line: &&Line| !body.lines.iter().any(|own| charges(own, line));
        let mut returned: Vec<&Line> =
            body.lines.iter().filter(|line| returned_period(line).is_some()).filter(is_open).collect();
        let Some(since) = returned.iter().filter_map(|line| Some(returned_period(line)?.from)).min() else {
            return Ok(found);
        };

        // No fee is charged before the cycle in which its period begins.
        let (listed, first) =
            (self.client.list_bills(customer, Some(&body.payer), None).await?, invoice.calendar.cycle_of(since));
        let is_wanted = |cycle: &CycleId| (first..=body.cycle).contains(cycle);
        let cycles: BTreeSet<CycleId> =
            listed.iter().filter_map(|own| own.cycle.parse().ok()).filter(is_wanted).collect();
        for cycle in cycles.into_iter().rev() {
            for bill in self.before(customer, invoice, cycle).await? {
                let before = returned.len();
                returned.retain(|line| !bill.body.lines.iter().any(|own| charges(own, line)));
                found.extend((returned.len() < before).then_some(bill.number));
            }
            if returned.is_empty() {
                break;
            }
        }
        Ok(found)
    }

    /// A customer's bills that a request finds, each with what it says of the bill that it changes.
    pub async fn all(&self, customer: &AccountId, request: ShowBillsRequest) -> Result<Vec<Invoice>, Error> {
        let mut invoices = self.alone(customer, request).await?;
        for invoice in &mut invoices {
            if let Some(number) = invoice.refunded() {
                let request = ShowBillsRequest { number, cycle: invoice.body.cycle.to_string(), ..Default::default() };
                invoice.refunds = self.alone(customer, request).await?.pop().map(Box::new);
            } else if invoice.kind == "correction" {
                let listed =
                    self.client.list_bills(customer, Some(&invoice.body.payer), Some(invoice.body.cycle)).await?;
                let regular = listed.into_iter().filter(|own| !matches!(&*own.kind, "correction" | "refund"));
                invoice.follows =
                    regular.max_by_key(|own| (own.kind == "anniversary", own.issued_at_ns)).map(|own| own.number);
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

        let documents = self.client.documents(customer, None).await?;
        let read = move || {
            let hierarchy = HierarchyDocument::from_json(&documents.hierarchy).map_err(unreadable)?;
            let (calendar, mut contracts) = (hierarchy.cycles.calendar().map_err(unreadable)?, BTreeMap::new());
            let mut invoices = Vec::with_capacity(bills.len());
            for bill in bills {
                let body = body_of(&bill)?;
                let contract = body.contract.as_ref().map(|own| contract(&documents, own.hash, &mut contracts));
                invoices.push(Invoice {
                    issued_at: Timestamp(bill.issued_at_ns.unwrap_or_default()),
                    hash: hex(&bill.body_hash),
                    number: bill.number,
                    kind: bill.kind,
                    contract: contract.transpose()?,
                    body,
                    calendar: calendar.clone(),
                    seller: Arc::default(),
                    follows: None,
                    refunds: None,
                    amends: Vec::new(),
                });
            }
            Ok(invoices)
        };
        let mut invoices = self.offload.run(read).await?;
        for invoice in &mut invoices {
            invoice.seller = self.seller(invoice.body.catalogue.hash).await?;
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

/// The period of the fee that a line gives days of back.
fn returned_period(line: &Line) -> Option<&Period> {
    match &line.source {
        Source::Fee { of, .. } if line.amount < Money::ZERO => Some(of),
        _ => None,
    }
}

/// Whether a line charges days of the fee that `returned` gives back.
fn charges(line: &Line, returned: &Line) -> bool {
    match (&line.source, &returned.source) {
        (
            Source::Fee { fee, subscription, part, .. },
            Source::Fee { fee: its_fee, subscription: its, part: days, .. },
        ) => line.amount > Money::ZERO && (fee, subscription) == (its_fee, its) && part.overlaps(days),
        _ => false,
    }
}

/// Orders the numbers of one payer's bills, which get longer after 9999.
fn place(number: &str) -> (usize, &str) {
    (number.len(), number)
}

fn contract(
    documents: &DocumentsReply,
    hash: Hash,
    known: &mut BTreeMap<Hash, Arc<ContractDocument>>,
) -> Result<Arc<ContractDocument>, Error> {
    if let Some(known) = known.get(&hash) {
        return Ok(known.clone());
    }
    let text = documents.contracts.iter().find(|own| own.version.as_ref().is_some_and(|own| own.hash[..] == hash));
    let text = text.ok_or_else(|| unreadable(format!("the cluster has no contract {}", hex(&hash))))?;
    let document = Arc::new(ContractDocument::from_json(&text.json).map_err(unreadable)?);
    Ok(known.entry(hash).or_insert(document).clone())
}

fn unreadable(why: impl std::fmt::Display) -> Error {
    Error::invalid(format!("a document of the bill cannot be read: {why}; use a newer client"))
}
