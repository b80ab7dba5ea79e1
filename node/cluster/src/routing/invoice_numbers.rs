//! Looks up the invoice numbers of bills that are known by their IDs, as they are in the ledger and in the feed.
//!
//! An ID does not tell a bill's cycle, so a slot's numbered cycles are read newest first until its bills are found. One
//! lookup reads each of them at most once. A slot without invoice numbers reads nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::content::ContentId;
use reckoner_core::placement::slot_of;
use reckoner_ledger::ledger::ItemKey;
use reckoner_ledger::notify::event::{Event, EventKind};
use reckoner_rating::body::bill::bill_number;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_shard::machine::pages::issued_month::MonthPages;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::SlotData;
use serde_json::{Value, json};

use super::context::Context;
use crate::peers::history;

/// A bill can belong to the next cycle, and a customer's calendar can be ahead of UTC.
const CYCLES_AHEAD: u32 = 2;

/// A customer and the ID of one of its bills.
type BillKey = (String, String);

/// A bill whose invoice number is wanted.
pub struct BillMention {
    key: BillKey,
    /// The ordinal of the newest cycle that can have the bill.
    newest_cycle: u32,
}

/// The result of a lookup. The number is empty for a bill that has none.
#[derive(Default)]
pub struct InvoiceNumbers(BTreeMap<BillKey, String>);

impl BillMention {
    /// `None` unless the name has the form of the ID of one of the payer's bills.
    pub fn of(customer: &str, payer: &str, name: &str) -> Option<BillMention> {
        let is_bill = matches!(ItemKey::owed(name, &AccountId::new(payer).ok()?), ItemKey::Bill(_));
        is_bill.then(|| BillMention { key: (customer.to_owned(), name.to_owned()), newest_cycle: u32::MAX })
    }

    /// Skips the cycles after the bill's own.
    pub fn in_cycle(self, cycle: CycleId) -> BillMention {
        BillMention { newest_cycle: cycle.ordinal(), ..self }
    }

    /// Skips the cycles that could have no bill yet at that time.
    pub fn issued_by(self, time: Timestamp) -> BillMention {
        BillMention { newest_cycle: time.cycle().ordinal() + CYCLES_AHEAD, ..self }
    }

    /// The bills that an event is about.
    pub fn in_event(event: &Event) -> Vec<BillMention> {
        let mention = |key: BillKey| {
            let bill = BillMention { key, newest_cycle: u32::MAX };
            match event.kind {
                EventKind::BillIssued { cycle, .. } => bill.in_cycle(cycle),
                _ => bill.issued_by(event.at),
            }
        };
        items_of(event).into_iter().flatten().map(mention).collect()
    }
}

impl InvoiceNumbers {
    /// Looks up bills of the view's slots. A bill that was lost or deleted has no number.
    ///
    /// # Errors
    /// An archived cycle cannot be read at the moment.
    pub async fn read(context: &Context, view: &View, bills: Vec<BillMention>) -> Result<InvoiceNumbers, String> {
        let mut by_slot: BTreeMap<Slot, Vec<BillMention>> = BTreeMap::new();
        for bill in bills {
            by_slot.entry(slot_of(&bill.key.0)).or_default().push(bill);
        }

        let mut numbers = InvoiceNumbers::default();
        for (slot, mut wanted) in by_slot {
            let Some(data) = view.slot(slot) else { continue };
            for cycle in numbered_cycles(data).into_iter().rev() {
                let customers = customers_in(&wanted, cycle);
                if !customers.is_empty() {
                    let found = read_cycle(context, data.clone(), cycle, customers).await?;
                    wanted.retain(|bill| !found.contains_key(&bill.key));
                    numbers.0.extend(found);
                }
            }
        }
        Ok(numbers)
    }

    /// Looks up the bills of some events.
    ///
    /// # Errors
    /// As [`InvoiceNumbers::read`].
    pub async fn of_events(context: &Context, view: &View, events: &[(u64, Event)]) -> Result<InvoiceNumbers, String> {
        let bills: Vec<_> = events.iter().flat_map(|(_, event)| BillMention::in_event(event)).collect();
        InvoiceNumbers::read(context, view, bills).await
    }

    /// A bill's invoice number. Empty if it has none.
    pub fn get(&self, customer: &str, id: &str) -> String {
        self.0.get(&(customer.to_owned(), id.to_owned())).cloned().unwrap_or_default()
    }

    /// The invoice number, or else the name itself.
    pub fn printed(&self, customer: &str, name: &str) -> String {
        Some(self.get(customer, name)).filter(|number| !number.is_empty()).unwrap_or_else(|| name.to_owned())
    }

    /// One number for each name, or no list if none of them has a number.
    pub fn list(&self, customer: &str, names: &[String]) -> Vec<String> {
        unless_blank(names.iter().map(|name| self.get(customer, name)).collect())
    }

    /// One number for each ledger item of an event, or no list if none of them has a number.
    pub fn in_event(&self, event: &Event) -> Vec<String> {
        let number = |key: Option<BillKey>| key.and_then(|key| self.0.get(&key).cloned()).unwrap_or_default();
        unless_blank(items_of(event).into_iter().map(number).collect())
    }

    /// Adds the numbers to an event's `data`. An event without numbered bills keeps its bytes.
    pub fn add_to_data(&self, event: &Event, data: &mut Value) {
        let numbers = self.in_event(event);
        match (&event.kind, numbers.first()) {
            (_, None) => {}
            (EventKind::Payment(_) | EventKind::Dispute(..), _) => data["invoice_numbers"] = json!(numbers),
            (_, Some(number)) => data["invoice_number"] = json!(number),
        }
    }
}

/// Adds the invoice number to each ID of the payer's bills in a refusal. The shard's messages have only the IDs.
pub async fn add_to_refusal(
    context: &Context,
    view: &View,
    (customer, payer): (&AccountId, &AccountId),
    error: ApiError,
) -> ApiError {
    let ApiError::Refused(mut refusal) = error else { return error };
    let (customer, ids) = (customer.as_str(), ids_in(&refusal.detail, payer.as_str()));
    let bills: Vec<_> = ids.iter().filter_map(|(_, id)| BillMention::of(customer, payer.as_str(), id)).collect();

    // A failed lookup must not hide the refusal.
    let numbers = InvoiceNumbers::read(context, view, bills).await.unwrap_or_default();
    for (end, id) in ids.iter().rev() {
        let number = numbers.get(customer, id);
        if !number.is_empty() {
            refusal.detail.insert_str(*end, &format!(" (no. {number})"));
        }
    }
    ApiError::Refused(refusal)
}

/// The words of a text that may be IDs of a payer's bills, each with the position of its end.
fn ids_in(text: &str, payer: &str) -> Vec<(usize, String)> {
    let prefix = format!("{payer}-");
    let id = |(start, _): (usize, &str)| {
        let digits = start + prefix.len();
        let end = digits + text[digits..].bytes().take_while(u8::is_ascii_digit).count();
        (end, text[start..end].to_owned())
    };
    text.match_indices(prefix.as_str()).map(id).collect()
}

/// The ledger items of an event, with `None` for one that is not a bill.
fn items_of(event: &Event) -> Vec<Option<BillKey>> {
    let (Some(customer), Some(payer)) = (&event.customer, &event.payer) else { return Vec::new() };
    let bill = |position: u64| Some((customer.to_string(), bill_number(payer, position)));
    let of_item = |item: &ItemKey| match item {
        ItemKey::Bill(position) | ItemKey::Credit(position) => bill(*position),
        _ => None,
    };
    match &event.kind {
        EventKind::BillIssued { number, .. } => vec![bill(*number)],
        EventKind::Sale(sale) => vec![bill(sale.number)],
        EventKind::BillSettled { item, .. }
        | EventKind::BillOpened { item, .. }
        | EventKind::BillChanged { item, .. }
        | EventKind::WriteOff { item, .. } => {
            vec![of_item(item)]
        }
        EventKind::Payment(payment) | EventKind::Dispute(payment, _) => payment.covers.iter().map(of_item).collect(),
        _ => Vec::new(),
    }
}

fn unless_blank(numbers: Vec<String>) -> Vec<String> {
    if numbers.iter().all(String::is_empty) { Vec::new() } else { numbers }
}

fn numbered_cycles(data: &SlotData) -> BTreeSet<CycleId> {
    let ranges = data.numbers.used.iter().flat_map(|used| &used.ranges);
    ranges.filter_map(|range| CycleId::from_ordinal(range.cycle)).collect()
}

/// The customers of the bills that can be in a cycle.
fn customers_in(bills: &[BillMention], cycle: CycleId) -> BTreeSet<AccountId> {
    let possible = bills.iter().filter(|bill| cycle.ordinal() <= bill.newest_cycle);
    possible.filter_map(|bill| bill.key.0.parse().ok()).collect()
}

/// The numbers of some customers' bills in one cycle. No bill is computed or decoded for them.
async fn read_cycle(
    context: &Context,
    data: Arc<SlotData>,
    cycle: CycleId,
    customers: BTreeSet<AccountId>,
) -> Result<BTreeMap<BillKey, String>, String> {
    let pages = history::pages(context, &data, cycle, Some(&Vec::from_iter(&customers))).await?;
    let list = move || {
        let content = |id: &ContentId| pages.get(&id.hash).map(|bytes| bytes.to_vec());
        let stored = MonthPages::read_for(&data, cycle, Some(&Vec::from_iter(&customers)), &content);
        let (month, mut found) = (stored.by_customer(), BTreeMap::new());
        for customer in &customers {
            let bills = data.roots.number_of(customer).and_then(|root| month.bills(&data.roots[root]));
            for bill in bills.unwrap_or_default() {
                let key = (customer.to_string(), bill_number(&bill.payer, bill.number));
                found.insert(key, bill.invoice_number.as_deref().unwrap_or_default().to_owned());
            }
        }
        found
    };
    workers::run(context.workers.as_ref(), list).await.map_err(|lost| lost.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_ids_of_the_payers_bills_are_looked_up() {
        let found = ids_in("zoë-0001 was voided by zoë-12345, not by zoë-eu-0002 or zoë-7", "zoë");
        let bills = Vec::from_iter(found.into_iter().filter(|(_, id)| BillMention::of("group", "zoë", id).is_some()));
        assert_eq!(bills, [(9, "zoë-0001".to_owned()), (34, "zoë-12345".to_owned())]);
    }
}
