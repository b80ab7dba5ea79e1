//! Lists over all customers: payments, bills that were taken over, and what needs a person. A page has slots of one
//! shard.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_cluster::metadata::commerce::{CommerceState, EndpointStatus};
use reckoner_cluster::metadata::numbering::PAUSED;
use reckoner_cluster::peers::{calls, payment_pages};
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::invoice_numbers::{BillMention, InvoiceNumbers};
use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::time::{CycleId, HOUR, Timestamp};
use reckoner_integrations::bank::span::{self, KnownSpan};
use reckoner_ledger::bank::bank_entry::EntryStage;
use reckoner_ledger::cash::payment::{Direction, PaymentState};
use reckoner_ledger::day::Day;
use reckoner_ledger::ledger::PaymentId;
use reckoner_ledger::notify::mail::MAIL_LANE;
use reckoner_ledger::payer::{PackedPayer, Payer, Queue};
use reckoner_ledger::storage::page::{PageId, RECENT_DAYS};
use reckoner_ledger::storage::payer_table::PayerKey;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::{
    ListOpeningsReply, ListPaymentsReply, ListPaymentsRequest, ListWorkReply, Opening, Payment, Role, Task,
};
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::SlotData;

use super::books_wire::{
    PAGE_ROWS, covered_bills, debit_out, first_slot, means_out, number_payments, optional, payment_out, slots_from,
    token_after,
};
use crate::access::caller::{self, Caller};
use crate::api::admin::warnings;
use crate::api::invoicing::numbers;

/// An endpoint that has failed for so long is no longer being restarted or deployed.
const LATE_AFTER: i64 = HOUR;

/// A page ends with the slot that takes it past so many payers, so that a rare row does not make a call long.
const PAGE_PAYERS: usize = 100_000;

/// Everybody in a queue stands in it by then.
const EVER: Timestamp = Timestamp(i64::MAX);

/// Which payers a list is of, and how much of their past.
#[derive(Clone, Default)]
struct PayerScope {
    /// Only those of the customer with this slot and number.
    home: Option<(Slot, u32)>,
    /// Only those that stand in this queue.
    queue: Option<Queue>,
    /// With the payments that have left memory since this day.
    pages_from: Option<Day>,
    /// With all payments of the payers that have a debit in this file, if their previous debits may have left memory.
    debits_of: Option<(String, Timestamp)>,
}

pub async fn payments(
    context: &Arc<Context>,
    caller: &Caller,
    request: ListPaymentsRequest,
) -> Result<ListPaymentsReply, ApiError> {
    let ListPaymentsRequest { state, file, page_token, id } = request;
    let id: Option<PaymentId> = optional("id", &id)?;
    if !state.is_empty() && !PaymentState::WORDS.contains(&state.as_str()) {
        return Err(ApiError::invalid(format!("`state` must be one of {}", PaymentState::WORDS.join(", "))));
    }
    let is_billing = caller.grant().roles.contains(&Role::Billing.into()) && caller.grant().documents.is_empty();
    let (shows_accounts, shows_debits) =
        (is_billing && !file.is_empty(), is_billing && (!file.is_empty() || state == "planned"));

    // Only payments that have ended leave memory, and those of a file no sooner than some weeks after it.
    if !file.is_empty() {
        calls::latest_map(context).await?;
    }
    let made_at = context.meta.state().commerce().files.get(&file).map(|row| row.made_at);
    let pages_from = match () {
        () if ["planned", "sending", "unknown", "unclear", "pending"].contains(&state.as_str()) => None,
        () if file.is_empty() => Some(Day(0)),
        () => made_at.map(|at| Day::of(at).plus(RECENT_DAYS - 2)),
    };
    let debits_of = made_at.filter(|_| shows_debits).map(|at| (file.clone(), at));
    let scope = PayerScope { home: id.map(PaymentId::home), queue: None, pages_from, debits_of };

    let rows_of = move |customer: &AccountId, name: &AccountId, payer: Payer| {
        let payments =
            payer.payments.iter().filter(|own| state.is_empty() || own.state.word_of(own.direction) == state);
        let payments = payments.filter(|own| file.is_empty() || own.file.as_deref() == Some(&file));
        let rows = payments.filter(|own| id.is_none_or(|id| own.id == id)).map(|own| {
            let account = own.instrument.as_ref().filter(|_| shows_accounts).map(|own| means_out(&own.1));
            let debit =
                shows_debits.then(|| debit_out(own, made_at.and_then(|at| payer.previous_debit(own, at)))).flatten();
            Payment { account, debit, ..payment_out(customer, name, own) }
        });
        rows.collect()
    };
    let (mut payments, next_page_token, view) = page_of_payers(context, &page_token, scope, rows_of).await?;
    let numbers = InvoiceNumbers::read(context, &view, covered_bills(&payments)).await;
    number_payments(&numbers.map_err(ApiError::unavailable)?, &mut payments);
    Ok(ListPaymentsReply { payments, next_page_token })
}

pub async fn openings(context: &Arc<Context>, token: &str) -> Result<ListOpeningsReply, ApiError> {
    let rows_of = |customer: &AccountId, name: &AccountId, payer: Payer| {
        let rows = payer.unpaid_openings().map(|item| Opening {
            customer: customer.to_string(),
            payer: name.to_string(),
            name: item.key.name(name),
            unpaid: item.unpaid().digits(item.currency),
            currency: item.currency.to_string(),
        });
        rows.collect()
    };
    let scope = PayerScope { queue: Some(Queue::Opening), ..PayerScope::default() };
    let (openings, next_page_token, _) = page_of_payers(context, token, scope, rows_of).await?;
    Ok(ListOpeningsReply { openings, next_page_token })
}

/// The rows that the payers of some slots give, the token of the next page, and the view that was read.
async fn page_of_payers<Row: Send + 'static>(
    context: &Arc<Context>,
    token: &str,
    PayerScope { home, queue, pages_from, debits_of }: PayerScope,
    rows_of: impl Fn(&AccountId, &AccountId, Payer) -> Vec<Row> + Send + Sync + 'static,
) -> Result<(Vec<Row>, String, Arc<View>), ApiError> {
    let (view, slots) = slots_from(context, home.map_or(first_slot(token), |(slot, _)| Ok(slot.0))?).await?;
    let (mut rows, mut token, mut count, rows_of) = (Vec::new(), String::new(), 0, Arc::new(rows_of));
    for slot in slots.into_iter().take(if home.is_some() { 1 } else { usize::MAX }) {
        token = if home.is_some() { token } else { token_after(slot) };
        let Some(data) = view.slot(slot).filter(|data| data.books.has_payers()) else { continue };
        if queue.is_some_and(|queue| data.books.queued(queue, EVER).next().is_none()) {
            continue;
        }
        let is_meant = move |key: &PayerKey| home.is_none_or(|(_, root)| key.0 == root);

        // Most lists need no page.
        let is_wanted = |page: &PageId| pages_from.is_some_and(|day| page.0 >= day);
        let mut stored = BTreeMap::new();
        if data.books.pages.iter().any(|(page, _)| debits_of.is_some() || is_wanted(page)) {
            let wanted_pages = |payer: PackedPayer<'_>| match (&debits_of, payer.pages()) {
                (Some(file), all) if all.iter().any(is_wanted) || lacks_previous_debit(payer, file) => all,
                (_, all) => all.into_iter().filter(is_wanted).collect(),
            };
            let payers = data.books.payers(None).filter(|(key, _)| is_meant(key));
            let pages: Vec<_> = payers.map(|(key, own)| (key.clone(), wanted_pages(own))).collect();
            stored = payment_pages::read(context, data, &pages).await?;
        }

        let (view, rows_of) = (view.clone(), rows_of.clone());
        let list = move || -> Vec<Vec<Row>> {
            let Some(data) = view.slot(slot) else { return Vec::new() };
            let of_payer = |(key, payer): (&PayerKey, PackedPayer<'_>)| {
                let mut payer = payer.unpack();
                payer.recall(stored.remove(key).unwrap_or_default());
                rows_of(data.roots[key.0].name(), &key.1, payer)
            };
            let with_books = |key| Some((key, data.books.payer(key)?));
            match (home, queue) {
                (Some((_, root)), _) => data.books.payers_of(root).map(of_payer).collect(),
                (None, Some(queue)) => data.books.queued(queue, EVER).filter_map(with_books).map(of_payer).collect(),
                (None, None) => data.books.payers(None).map(of_payer).collect(),
            }
        };
        let listed = workers::run(context.workers.as_ref(), list).await;
        let listed = listed.map_err(|lost| ApiError::unavailable(lost.to_string()))?;
        count += listed.len();
        rows.extend(listed.into_iter().flatten());
        if rows.len() >= PAGE_ROWS || count >= PAGE_PAYERS {
            break;
        }
    }
    Ok((rows, token, view))
}

fn lacks_previous_debit(payer: PackedPayer<'_>, (file, made_at): &(String, Timestamp)) -> bool {
    if payer.pages().is_empty() {
        return false;
    }
    let payer = payer.unpack();
    let mut debits =
        payer.payments.iter().filter(|own| own.direction == Direction::In && own.file.as_deref() == Some(file));
    debits.any(|own| payer.previous_debit(own, *made_at).is_none())
}

/// A page of work. What concerns many slots alike is told once, so the token lists what has been.
pub async fn tasks(context: &Arc<Context>, token: &str) -> Result<ListWorkReply, ApiError> {
    let (view, slots) = slots_from(context, first_slot(token.split(',').next().unwrap_or_default())?).await?;
    let mut reply = tasks_in(context, view.clone(), slots, token).await?;
    if token.is_empty() {
        let reports = warnings::collect_reports(context).await.into_values().flatten();
        let failures = reports.flat_map(|report| report.failing_actions);
        let failures =
            BTreeMap::from_iter(failures.map(|failure| ((failure.customer, failure.action), failure.reason)));
        reply.tasks.extend(failures.into_iter().map(|((customer, action), reason)| Task {
            customer,
            ..task("failing", action, format!("this automatic action keeps failing: {reason}"))
        }));
    }
    let bills: Vec<_> =
        reply.tasks.iter().filter_map(|task| BillMention::of(&task.customer, &task.payer, &task.subject)).collect();
    let numbers = InvoiceNumbers::read(context, &view, bills).await.map_err(ApiError::unavailable)?;
    for task in &mut reply.tasks {
        task.invoice_number = numbers.get(&task.customer, &task.subject);
    }
    Ok(reply)
}

async fn tasks_in(
    context: &Arc<Context>,
    view: Arc<View>,
    slots: Vec<Slot>,
    token: &str,
) -> Result<ListWorkReply, ApiError> {
    let mut told: Vec<String> = token.split(',').skip(1).take(256).map(str::to_owned).collect();
    if token.is_empty() {
        calls::latest_map(context).await?;
    }
    let (state, now, context, is_first) =
        (context.meta.state(), caller::now(context), context.clone(), token.is_empty());

    let workers = context.workers.clone();
    let list = move || {
        let mut reply = ListWorkReply::default();
        reply.tasks.extend(is_first.then(|| of_cluster(state.commerce())).into_iter().flatten());
        reply.tasks.extend(
            (is_first && numbers::is_blocking(&context))
                .then(|| with_steps(task("numbering", "", PAUSED), &[NextStep::ResumeNumbering])),
        );
        for slot in slots {
            reply.next_page_token = token_after(slot);
            let Some(data) = view.slot(slot) else { continue };
            reply.tasks.extend(of_payers(&context, &view, data, now)?);
            reply.tasks.extend(data.unpriced_cycles().map(of_unpriced));
            reply.tasks.extend(data.unbillable().map(of_unbillable));
            for (mark, task) in of_slot(state.commerce(), data, now) {
                if mark.as_ref().is_none_or(|mark| !told.contains(mark)) {
                    told.extend(mark);
                    reply.tasks.push(task);
                }
            }
            if reply.tasks.len() >= PAGE_ROWS {
                break;
            }
        }
        if !reply.next_page_token.is_empty() {
            told.insert(0, reply.next_page_token);
            reply.next_page_token = told.join(",");
        }
        Ok(reply)
    };
    workers::run(workers.as_ref(), list).await.map_err(|lost| ApiError::unavailable(lost.to_string()))?
}

fn task(kind: &str, subject: impl Into<String>, detail: impl Into<String>) -> Task {
    Task { kind: kind.to_owned(), subject: subject.into(), detail: detail.into(), ..Task::default() }
}

fn with_steps(task: Task, steps: &[NextStep]) -> Task {
    Task { next_steps: steps.iter().map(|step| step.name()).collect(), ..task }
}

fn of_unpriced((customer, cycle, series): (&AccountId, CycleId, u32)) -> Task {
    let detail = format!(
        "the cycle was closed with {series} unpriced usage series; add the missing SKUs to its catalogue version and \
         issue the corrections, or dismiss the usage to leave it uncharged. For a seller's service without an \
         agreement, void the bill with a contract that has the agreement"
    );
    Task {
        customer: customer.to_string(),
        ..with_steps(task("unpriced", cycle.to_string(), detail), &[NextStep::ListUnpriced, NextStep::VoidBill])
    }
}

fn of_unbillable((customer, cycle, reason): (&AccountId, CycleId, &str)) -> Task {
    let detail = format!("the cycle's bills are held, because {reason}. They are tried again after each change");
    Task {
        customer: customer.to_string(),
        ..with_steps(task("unbillable", cycle.to_string(), detail), &[NextStep::IssueBills])
    }
}

fn of_cluster(commerce: &CommerceState) -> Vec<Task> {
    let held = "payments, webhooks and emails are paused because the cluster was restored from a backup; reconcile the \
         payments";
    let problems = commerce.problems().map(|own| {
        format!(
            "{own}; fix the cause and reconcile again, or reconcile with `resume` and `despite` to resume payments \
             anyway"
        )
    });
    let gone = commerce.endpoints.iter().filter(|(_, own)| own.status == EndpointStatus::Gone);
    (commerce.is_held.then(|| held.to_owned()).into_iter().chain(problems))
        .map(|detail| with_steps(task("reconcile", "", detail), &[NextStep::Reconcile]))
        .chain(span::gaps(&commerce.statements).into_iter().map(|own| {
            let detail = format!(
                "a bank statement is missing before {}: its opening balance does not match the closing balance of any \
                 imported statement; import the missing earlier statement",
                own.name()
            );
            task("statement", &own.account, detail)
        }))
        .chain(commerce.statements.iter().filter(|own| !own.is_recorded).take(1).map(|KnownSpan { span, .. }| {
            let detail = format!(
                "the import of {} has not finished; if it was interrupted, import the bank statement again",
                span.name()
            );
            task("statement", &span.account, detail)
        }))
        .chain(commerce.files.iter().filter(|(_, own)| !own.is_complete && own.creditor.is_some()).map(
            |(name, own)| {
                let kind = if own.is_paybacks { "paybacks" } else { "debits" };
                let detail =
                    format!("the SEPA file of {kind} is incomplete; if its creation was interrupted, create it again");
                with_steps(task("bank_file", name, detail), &[NextStep::CreateBankFile])
            },
        ))
        .chain(gone.map(|(name, _)| {
            task(
                "endpoint",
                name,
                "the webhook endpoint is disabled because it returned 410 Gone; register it again, or remove it",
            )
        }))
        .collect()
}

fn of_payers(context: &Context, view: &View, data: &SlotData, now: Timestamp) -> Result<Vec<Task>, ApiError> {
    let mut tasks = Vec::new();
    for key in data.books.queued(Queue::Work, now) {
        let books = view.payer_books(data, key, (context.catalogues.as_ref(), now))?;
        let all = books.payer.tasks(books.payer.terms_of(&books.catalogue.terms), books.today);
        for (_, exception) in all.iter().filter(|(day, _)| *day <= books.today) {
            let (kind, subject, detail) = exception.words(&key.1);
            tasks.push(Task {
                customer: books.customer.to_string(),
                payer: key.1.to_string(),
                ..with_steps(task(kind, subject, detail), exception.next_steps())
            });
        }
    }
    Ok(tasks)
}

/// The tasks of a slot that concern no payer, some with a mark under which they are told once.
fn of_slot(commerce: &CommerceState, data: &SlotData, now: Timestamp) -> Vec<(Option<String>, Task)> {
    let mut tasks = Vec::new();
    let waiting = data.books.queued(Queue::BankFile, now).filter_map(|key| data.books.payer(key));
    let waiting = waiting.flat_map(|payer| payer.unpack().payments).filter(|own| own.waits_for_file());
    let waiting: Vec<_> = waiting.map(|own| own.direction).collect();
    for (direction, kind, flag) in [("in", "debits", ""), ("out", "paybacks", " with `paybacks`")] {
        if waiting.iter().any(|own| own.word() == direction) {
            let detail = format!("{kind} wait for a file; create one{flag}, and give it to the bank");
            tasks.push((
                Some(direction.to_owned()),
                with_steps(task("bank_file", kind, detail), &[NextStep::CreateBankFile]),
            ));
        }
    }

    for entry in data.books.unplaced() {
        let amount = entry.amount.in_currency(entry.currency);
        let next = match (&entry.placement, entry.stage) {
            (_, EntryStage::Importing) => {
                let detail = format!(
                    "a statement import has not finished; if it was interrupted, import the bank statement for {} \
                     again",
                    entry.day
                );
                tasks.push((Some("import".to_owned()), task("statement", &*entry.id, detail)));
                continue;
            }
            (_, EntryStage::Undoing) => {
                "a request to undo the match of this bank statement entry was interrupted; undo it again".to_owned()
            }
            (Some(own), _) => format!(
                "the matching of this bank statement entry was interrupted; import the statement again, or match the \
                 entry to {own}"
            ),
            (None, _) if entry.amount < Money::ZERO => "match it by hand, to a customer if it is a refund".to_owned(),
            (None, _) => "match it by hand".to_owned(),
        };
        let detail = format!("{amount} of {} ({}); {next}", entry.day, entry.text);
        let step = if entry.stage == EntryStage::Undoing { NextStep::UndoBankMatch } else { NextStep::MatchBankEntry };
        tasks.push((None, with_steps(task("unplaced", &*entry.id, detail), &[step])));
    }

    for (listing, _, obstacle) in data.books.sales.pending() {
        let (Some(why), seller) = (obstacle, &listing.seller) else { continue };
        let detail = format!(
            "collected sales cannot be credited to the seller: {why}. They are kept, and credited once this is fixed"
        );
        let mark = format!("{:.8}", blake3::hash(format!("{seller} {why}").as_bytes()).to_hex());
        tasks.push((Some(mark), task("seller", seller.as_str(), detail)));
    }
    if !data.books.failed_mail.all().is_empty() {
        let detail = "some emails to customers could not be sent; retry or dismiss each of them";
        tasks.push((Some("mail".to_owned()), with_steps(task("mail", "", detail), &[NextStep::ListFailedMail])));
    }
    if let Some(failure) = data.books.feed.lanes.get(&MAIL_LANE).and_then(|lane| lane.failure.as_ref()) {
        let detail = format!("the SMTP server accepts no email: {}; the emails are kept and retried", failure.why);
        tasks.push((Some("smtp".to_owned()), task("mail", "smtp_server", detail)));
    }
    for (name, endpoint) in &commerce.endpoints {
        let Some(lane) = data.books.feed.lanes.get(&endpoint.id) else { continue };
        let failure = lane.failure.as_ref().filter(|own| now.0 - own.since.0 >= LATE_AFTER);
        if let Some(failure) = failure.filter(|_| endpoint.status == EndpointStatus::On) {
            let since = Timestamp(failure.since.0 - failure.since.0 % 1_000_000_000);
            let detail = format!(
                "webhook deliveries have been failing since {since}: {}; the events are kept and retried",
                failure.why
            );
            tasks.push((Some(endpoint.id.to_string()), task("endpoint", name, detail)));
        }
        for (number, at) in &lane.aside {
            let id = format!("evt_{}_{}_{number}", data.slot, commerce.generation(*at));
            let detail = format!("endpoint {name} keeps rejecting this event; fix the receiver, then replay the event");
            tasks.push((None, with_steps(task("set_aside", id, detail), &[NextStep::ReplayEvents])));
        }
    }
    tasks
}

#[cfg(test)]
mod tests {
    use reckoner_cluster::metadata::commerce::BankFileRow;

    use super::*;

    #[test]
    fn a_file_that_broke_off_is_work_until_it_is_complete() {
        let mut commerce = CommerceState::default();
        for (name, is_complete) in [("monday", false), ("tuesday", true)] {
            let creditor = Some(Default::default());
            let row = BankFileRow {
                is_paybacks: true,
                made_at: Timestamp(0),
                creditor,
                is_complete,
                has_amendments: false,
                has_invoice_numbers: false,
            };
            commerce.files.insert(name.to_owned(), row);
        }
        let [task] = &of_cluster(&commerce)[..] else { panic!("one file is work") };
        assert!(task.detail.contains("file of paybacks") && task.subject == "monday", "{task:?}");
        assert_eq!(task.next_steps, ["create_bank_file"]);
    }
}
