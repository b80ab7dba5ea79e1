//! The open invoices of all payers, earliest due date first. A page token is the position of the last invoice, so
//! payments that arrive between two pages move no other invoice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::{AccountId, Currency, Slot};
use reckoner_core::base::time::CycleId;
use reckoner_ledger::day::Day;
use reckoner_ledger::ledger::{Item, ItemKey};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{
    ListOpenInvoicesReply, ListOpenInvoicesRequest, OpenInvoice, OpenInvoicesPartReply, OpenInvoicesPartRequest,
};
use reckoner_shard::machine::pages::issued_month::MonthPages;

use super::slots::{LEDGER_PART_CUSTOMERS, SlotScan, keep_first};
use crate::api::receivables::books_wire::optional;
use crate::api::wire;

/// Invoices of a page, by default and at most.
const PAGE_INVOICES: (u32, u32) = (100, 10_000);

/// The due date, the customer, the payer and the item.
type Position = (Day, AccountId, AccountId, ItemKey);

/// An invoice of a page, with its slot and its customer's date.
type Row = (Item, Slot, Day);

/// A checked request.
pub struct Query {
    state: Option<&'static str>,
    min_days: Option<i64>,
    currency: Option<Currency>,
    size: usize,
    after: Option<Position>,
}

impl Query {
    pub fn of(request: &ListOpenInvoicesRequest) -> Result<Query, ApiError> {
        let state = ["overdue", "disputed"].into_iter().find(|own| *own == request.state);
        if state.is_none() && !request.state.is_empty() {
            return Err(ApiError::invalid("`state` must be `overdue` or `disputed`; omit it for all open invoices"));
        }
        let after = || position_of(serde_json::from_slice(&URL_SAFE_NO_PAD.decode(&request.page_token).ok()?).ok()?);
        let wrong_token = || wire::no_token(&format!("{:.40}", request.page_token));
        Ok(Query {
            state,
            min_days: Some(request.min_days_overdue.into()).filter(|days| *days > 0),
            currency: optional("currency", &request.currency.to_ascii_uppercase())?,
            size: (if request.page_size == 0 { PAGE_INVOICES.0 } else { request.page_size.min(PAGE_INVOICES.1) })
                as usize,
            after: (!request.page_token.is_empty()).then(|| after().ok_or_else(wrong_token)).transpose()?,
        })
    }

    pub fn join(&self, parts: Vec<OpenInvoicesPartReply>) -> ListOpenInvoicesReply {
        let mut reply = ListOpenInvoicesReply { total: parts.iter().map(|own| own.total).sum(), ..Default::default() };
        let all = parts.into_iter().flat_map(|own| own.invoices).collect();
        keep_first(&mut reply.invoices, all, self.size + 1, |own| position_of(texts_of(own)));
        if reply.invoices.len() > self.size {
            reply.invoices.pop();
            reply.next_page_token =
                URL_SAFE_NO_PAD.encode(serde_json::json!(texts_of(&reply.invoices[self.size - 1])).to_string());
        }
        reply
    }

    fn matches(&self, item: &Item, today: Day) -> bool {
        item.is_open()
            && self.state.is_none_or(|state| state == state_of(item, today))
            && self.min_days.is_none_or(|days| i64::from(today.0 - item.due.0) >= days)
            && self.currency.is_none_or(|currency| currency == item.currency)
    }

    /// The first invoices after the token, one more than a page, and the number of all that match.
    fn first_rows(&self, scan: &SlotScan) -> (BTreeMap<Position, Row>, u64) {
        let (mut rows, mut total) = (BTreeMap::<Position, Row>::new(), 0);
        for data in scan.slots() {
            data.visit_open_ledgers(scan.now, &mut |ledger| {
                for item in ledger.items.iter().filter(|item| self.matches(item, ledger.today)) {
                    total += 1;
                    let order = |own: &Position| {
                        (item.due, ledger.customer, ledger.payer, &item.key).cmp(&(own.0, &own.1, &own.2, &own.3))
                    };
                    let fits =
                        rows.len() <= self.size || rows.last_key_value().is_some_and(|(last, _)| order(last).is_lt());
                    if fits && self.after.as_ref().is_none_or(|after| order(after).is_gt()) {
                        let position = (item.due, ledger.customer.clone(), ledger.payer.clone(), item.key.clone());
                        rows.insert(position, ((*item).clone(), data.slot, ledger.today));
                        (rows.len() > self.size + 1).then(|| rows.pop_last());
                    }
                }
            });
        }
        (rows, total)
    }
}

pub async fn part(context: &Arc<Context>, request: OpenInvoicesPartRequest) -> Result<OpenInvoicesPartReply, ApiError> {
    let query = Query::of(&request.list.unwrap_or_default())?;
    let scan = SlotScan::begin(context, request.slots, LEDGER_PART_CUSTOMERS).await?;
    scan.on_worker(move |scan| {
        let (rows, total) = query.first_rows(scan);
        let mut numbers = invoice_numbers(scan, &rows);
        let invoices = rows.iter().map(|(position @ (_, customer, payer, key), (item, _, today))| OpenInvoice {
            customer: customer.to_string(),
            payer: payer.to_string(),
            name: scan.view().listed_name(customer, payer.as_str()),
            number: key.name(payer),
            invoice_number: numbers.remove(position).unwrap_or_default(),
            kind: key.kind().to_owned(),
            currency: item.currency.to_string(),
            amount: item.amount.digits(item.currency),
            open: item.rest.digits(item.currency),
            issued: item.booked.to_string(),
            due: item.due.to_string(),
            days_overdue: (today.0 - item.due.0).max(0) as u32,
            state: state_of(item, *today).to_owned(),
        });
        OpenInvoicesPartReply { slots: scan.slot_count(), invoices: invoices.collect(), total }
    })
    .await
}

/// The ledger knows a bill only by its position, so the issuer's numbers come from the listed customers' pages.
fn invoice_numbers<'r>(scan: &SlotScan, rows: &'r BTreeMap<Position, Row>) -> BTreeMap<&'r Position, String> {
    let mut by_month: BTreeMap<(Slot, CycleId), BTreeSet<&Position>> = BTreeMap::new();
    for (position, (item, slot, _)) in rows {
        item.cycle.map(|cycle| by_month.entry((*slot, cycle)).or_default().insert(position));
    }
    let (mut numbers, contents) = (BTreeMap::new(), |id: &_| scan.content(id));
    for ((slot, cycle), positions) in by_month {
        let Some(data) = scan.view().slot(slot).filter(|data| !data.numbers.used.is_empty()) else { continue };
        let customers = Vec::from_iter(positions.iter().map(|(_, customer, ..)| customer));
        let pages = MonthPages::read_for(data, cycle, Some(&customers), &contents);
        let month = pages.by_customer();
        numbers.extend(positions.into_iter().filter_map(|position @ (_, customer, payer, key)| {
            let bills = month.bills(scan.view().root(customer).ok()?)?;
            let bill = bills.into_iter().find(|own| own.payer == *payer && ItemKey::Bill(own.number) == *key)?;
            Some((position, bill.invoice_number?.to_string()))
        }));
    }
    numbers
}

fn state_of(item: &Item, today: Day) -> &'static str {
    match () {
        () if item.is_contested => "disputed",
        () if item.is_overdue(today) => "overdue",
        () => "open",
    }
}

fn texts_of(invoice: &OpenInvoice) -> [String; 4] {
    [&invoice.due, &invoice.customer, &invoice.payer, &invoice.number].map(String::clone)
}

fn position_of([due, customer, payer, number]: [String; 4]) -> Option<Position> {
    let payer = payer.parse().ok()?;
    let key = ItemKey::owed(&number, &payer);
    Some((due.parse().ok()?, customer.parse().ok()?, payer, key))
}
