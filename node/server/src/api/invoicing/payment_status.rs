//! The due date of an issued bill and whether it is paid, from its payer's receivables ledger.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_cluster::peers::payment_pages;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::placement::slot_of;
use reckoner_ledger::day::Day;
use reckoner_ledger::ledger::{ItemKey, MEMORY_DAYS};
use reckoner_rating::body::bill::BillBody;
use reckoner_sdk::proto::{Bill, BillSummary, Role};
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::receivables::books_query::PayerBooks;

use super::issued::{IssuedBillRow, body_of};
use crate::access::caller::{self, Caller};

/// A list does not decode a longer bill only for its due date.
const LISTED_LINES_MAX: u32 = 2_000;

/// Reads each ledger of one customer once. A ledger that cannot be read leaves the fields empty, and hides no bill.
pub struct PaymentStatuses<'a> {
    context: &'a Arc<Context>,
    view: &'a View,
    root: &'a AccountId,
    /// A customer is not shown write-offs.
    is_customer: bool,
    ledgers: BTreeMap<AccountId, Option<PayerBooks>>,
}

impl<'a> PaymentStatuses<'a> {
    pub fn new(context: &'a Arc<Context>, caller: &Caller, view: &'a View, root: &'a AccountId) -> PaymentStatuses<'a> {
        let is_customer = caller.grant().roles.contains(&Role::Customer.into());
        PaymentStatuses { context, view, root, is_customer, ledgers: BTreeMap::new() }
    }

    pub async fn add_to_bill(&mut self, out: &mut Bill, bill: &IssuedBillRow, body: &BillBody) {
        if body.payable > Money::ZERO && !bill.is_voided && !bill.is_shadow {
            let due;
            (due, out.payment_status, out.unpaid) = self.of_ledger(bill).await.unwrap_or_default();
            out.due = self.due_text(due, bill, Some(body));
        }
    }

    pub async fn add_to_summary(&mut self, out: &mut BillSummary, bill: &IssuedBillRow) {
        if out.payable.parse().is_ok_and(|payable: Money| payable > Money::ZERO) && !bill.is_voided && !bill.is_shadow {
            let due;
            (due, out.payment_status, out.unpaid) = self.of_ledger(bill).await.unwrap_or_default();
            let needs_body = due.is_none() && out.lines <= LISTED_LINES_MAX;
            let body = if needs_body { body_of(self.context, self.root, bill).await.ok() } else { None };
            out.due = self.due_text(due, bill, body.as_ref());
        }
    }

    fn due_text(&self, of_ledger: Option<Day>, bill: &IssuedBillRow, body: Option<&BillBody>) -> String {
        let printed = || self.view.due_day(body?, bill.envelope.issued_at, self.context.catalogues.as_ref());
        of_ledger.or_else(printed).map(|day| day.to_string()).unwrap_or_default()
    }

    /// The due date, the status and the unpaid amount.
    async fn of_ledger(&mut self, bill: &IssuedBillRow) -> Option<(Option<Day>, String, String)> {
        let (context, view, root, name) = (self.context, self.view, self.root, &bill.envelope.payer);
        let read = || {
            let books =
                view.payers(root, Some(name), (context.catalogues.as_ref(), caller::now(context))).ok()?.pop()?;
            Some(if self.is_customer { PayerBooks { payer: books.payer.without_write_offs(), ..books } } else { books })
        };
        let PayerBooks { payer, today, .. } = self.ledgers.entry(name.clone()).or_insert_with(read).as_mut()?;
        let key = ItemKey::Bill(bill.envelope.number);
        if payer.ledger.get(&key).is_none() && !payer.pages.is_empty() {
            let data = view.slot(slot_of(root.as_str()))?;
            let wanted = [((data.roots.number_of(root)?, name.clone()), payer.pages.clone())];
            payer.recall(
                payment_pages::read(context, data, &wanted).await.ok()?.remove(&wanted[0].0).unwrap_or_default(),
            );
        }

        let number = bill.envelope.number;
        let settled = if payer.extension.credited_bills.contains(&number) { "credited" } else { "paid" };
        let Some(item) = payer.ledger.get(&key) else {
            // The ledger forgets only bills that are settled.
            let is_forgotten =
                Day::of(bill.envelope.issued_at).plus(MEMORY_DAYS) <= *today && !payer.predates_ledger(number);
            return Some((None, if is_forgotten { settled } else { "untracked" }.to_owned(), String::new()));
        };
        let status = match payer.item_states(*today)(item) {
            "settled" => settled,
            "contested" => "disputed",
            "under_way" => "pending",
            other => other,
        };
        Some((Some(item.due), status.to_owned(), item.unpaid().digits(item.currency)))
    }
}
