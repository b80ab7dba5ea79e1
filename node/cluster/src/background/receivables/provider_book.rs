//! The one way in for what a provider has to tell later: returns, disputes, late answers, and payments that a restored
//! cluster has never heard of. Its book is read in order, and the place in it is kept by the meta group.

use std::sync::Arc;
use std::time::Duration;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{DAY, SECOND, Timestamp};
use reckoner_integrations::provider::{self, BookEntry, BookPage, Outcome, SavedCard};
use reckoner_ledger::action::PayerAction;
use reckoner_ledger::cash::instrument::Means;
use reckoner_ledger::cash::payment::{Direction, Notice, NoticeKind, Payment, Route, check_fee};
use reckoner_ledger::day::Day;
use reckoner_ledger::ledger::MEMORY_DAYS;
use reckoner_runtime::error::ApiError;
use reckoner_shard::machine::command::Done;

use super::errands;
use super::unread_objects::UnreadObjects;
use crate::background::moves::rebalancer;
use crate::metadata::command::Command;
use crate::metadata::commerce::CommerceChange;
use crate::routing::books::{self, BooksChange};
use crate::routing::context::Context;

/// What came of some entries of the book.
#[derive(Clone, Copy, Debug, Default)]
pub struct BookProgress {
    pub read: u64,
    pub taken_in: u64,
    /// The book may have further entries.
    pub has_more: bool,
}

/// Changes the cluster's tables of payments; answers whether they are different. This node has them so afterwards.
pub async fn change_tables(context: &Arc<Context>, change: &CommerceChange) -> Result<bool, ApiError> {
    let command = Command::Commerce(serde_json::to_vec(change).expect("its keys are text").into());
    let outcome = rebalancer::propose(context, command).await?;
    crate::peers::calls::latest_map(context).await?;
    Ok(!outcome.unchanged)
}

/// Reads a page, and pauses at the end of the book.
pub async fn follow(context: Arc<Context>, pause: Duration) -> Result<bool, String> {
    let after = context.meta.state().commerce().book_read;
    let progress = read_page(&context, after).await.map_err(|error| error.words().1);
    let interval = context.provider.as_ref().and_then(|provider| provider.poll_interval());
    match &progress {
        Ok(progress) if progress.has_more => (),
        Ok(_) => tokio::time::sleep(interval.unwrap_or(pause)).await,
        Err(_) => tokio::time::sleep(interval.unwrap_or_default() / 10).await,
    }
    Ok(progress?.has_more)
}

/// Brings a page of the book to the payers, and then notes that it is read.
pub async fn read_page(context: &Arc<Context>, after: u64) -> Result<BookProgress, ApiError> {
    let Some(provider) = &context.provider else { return Ok(BookProgress::default()) };
    let page = provider.book(after).await;
    context.counts.provider_calls.with_label_values(&["book", if page.is_ok() { "taken" } else { "none" }]).inc();
    let mut unread = UnreadObjects::of(context, provider.as_ref());
    let mut page = match page {
        Ok(page) => page,
        Err(why) => return Err(report_failure(context, unread, after, &why).await),
    };
    let obstacle = unread.update(provider.as_ref(), &mut page).await;

    let (until, mut progress) = (page.last.unwrap_or(after), BookProgress::default());
    if page.last.is_some() {
        let (has_more, problems);
        (has_more, (progress, problems)) = (!page.is_end, record(context, page).await?);
        if let Some(why) = obstacle {
            return Err(report_failure(context, unread, after, &why).await);
        }
        progress.has_more = has_more;
        change_tables(context, &unread.book_read(context, (after, until), problems)).await?;
    }
    if !progress.has_more && context.meta.state().commerce().book_awaited.is_some_and(|least| least <= until) {
        change_tables(context, &CommerceChange::BookEnded(until)).await?;
    }
    Ok(progress)
}

/// Lists a page that cannot be read as an exception. The position stays, so the page is read again.
async fn report_failure(context: &Arc<Context>, mut unread: UnreadObjects, after: u64, why: &str) -> ApiError {
    let problem = format!("the payment provider's transaction log (book) cannot be read: {why}");
    if unread.add_page(&problem) {
        // The next attempt lists it if this change fails.
        _ = change_tables(context, &unread.book_read(context, (after, after), Vec::new())).await;
    }
    ApiError::unavailable(problem)
}

/// Records a page's entries, and then its cards. Also returns a sentence for each one that no payer could take.
pub async fn record(context: &Arc<Context>, page: BookPage) -> Result<(BookProgress, Vec<String>), ApiError> {
    // A payer may have forgotten what is older, and would take it in a second time.
    let oldest = (context.clock.now().0 - i64::from(MEMORY_DAYS - 5) * DAY) / SECOND;
    let mut progress = BookProgress { read: (page.entries.len() + page.unreadable.len()) as u64, ..Default::default() };
    let (mut entries, mut problems) = (Vec::new(), page.unreadable);
    let mut problem = |BookEntry { order, .. }: &BookEntry, why: &str| {
        let (id, amount) = (&order.id, format!("{:.40} {:.3}", order.amount, order.currency));
        problems.push(format!("payment {id:.40} of {amount} by '{:.128}': {why:.300}", order.payer));
    };
    let is_restored = !context.meta.state().commerce().restores.is_empty();
    let all =
        page.entries.iter().map(|entry| (entry, true)).chain(page.unattributed.iter().map(|entry| (entry, false)));
    for (entry, is_ours) in all.filter(|(entry, _)| is_younger(entry, oldest)) {
        let may_take_in = is_ours && (is_restored || entry.order.is_hosted);
        match changes_of(entry, errands::notice_of(&entry.answer), may_take_in) {
            Ok(changes) => entries.push(((entry, is_ours), changes)),
            Err(error) if is_ours => problem(entry, &error.to_string()),
            Err(_) => (),
        }
    }

    // A notice counts only where the order that it speaks of is ours, as we gave it.
    let known = books::change_all(context, entries.iter().map(|(_, [take_in, _])| take_in.clone()).collect()).await?;
    let mut reports = Vec::new();
    for (((entry, is_ours), [_, report]), known) in entries.into_iter().zip(known) {
        progress.taken_in += u64::from(known == Ok(Done::Changed));
        match known {
            Ok(_) => {
                check_fee_of(entry)
                    .unwrap_or_else(|why| problem(entry, &format!("the payment was recorded without its fee: {why}")));
                reports.push((entry, report));
            }
            Err(refusal) if is_ours => problem(entry, &refusal.detail),
            Err(_) => (),
        }
    }
    let results = books::change_all(context, reports.iter().map(|(_, report)| report.clone()).collect()).await?;
    for ((entry, _), result) in reports.into_iter().zip(results) {
        result.err().into_iter().for_each(|refusal| problem(entry, &refusal.detail));
    }

    for SavedCard { customer, payer, name, token } in page.cards {
        let (Ok(root), Ok(account)) = (AccountId::new(&customer), AccountId::new(&payer)) else { continue };
        let save = books::of_payer(&root, &account, PayerAction::SaveCard { name: name.into(), token: token.into() });
        let refusal = books::change_all(context, vec![save]).await?.into_iter().find_map(Result::err);
        problems
            .extend(refusal.map(|own| format!("the card that '{payer}' has saved was not added: {:.300}", own.detail)));
    }
    Ok((progress, problems))
}

/// The books pass over a fee that cannot be one, and a person has to hear of that.
fn check_fee_of(BookEntry { order, answer, .. }: &BookEntry) -> anyhow::Result<()> {
    let Some(fee) = &answer.fee else { return Ok(()) };
    let (fee, is_dispute): (Money, _) =
        (fee.parse()?, matches!(errands::notice_of(answer).outcome, NoticeKind::Dispute(_)));
    let size = if is_dispute { Money(fee.0.saturating_abs()) } else { fee };
    check_fee(size, (order.amount.parse()?, order.currency.parse()?)).map_err(anyhow::Error::msg)
}

/// Whether the notice or its order is of a Unix second or later.
fn is_younger(entry: &BookEntry, second: i64) -> bool {
    entry.at.max(entry.order.deadline) >= second
}

/// The time of a notice and the day of its payment. An adapter may leave the time unset; the order then has the day.
fn entry_times(BookEntry { at, order, .. }: &BookEntry) -> anyhow::Result<(Timestamp, Day)> {
    let time = Timestamp(if *at > 0 { *at } else { order.deadline }.saturating_mul(SECOND)).check_range("time")?;
    Ok((if *at > 0 { time } else { Timestamp(0) }, Day::of(time)))
}

/// The payment, for books that may not know it, and what became of it.
fn changes_of(entry: &BookEntry, notice: Notice, may_take_in: bool) -> anyhow::Result<[BooksChange; 2]> {
    let BookEntry { order, answer, .. } = entry;
    let (root, payer) = (AccountId::new(&order.customer)?, AccountId::new(&order.payer)?);
    let (id, amount) = (order.id.parse()?, (order.amount.parse()?, order.currency.parse()?));
    let direction = if order.direction == provider::Direction::In { Direction::In } else { Direction::Out };
    let (at, day) = entry_times(entry)?;
    let payment = Payment {
        route: Route::Provider,
        is_taken_in: may_take_in,
        provider_id: order.provider_id.as_deref().map(Into::into),
        reference: order.reference.as_deref().map(Into::into),
        instrument: Some((order.instrument.as_str().into(), Means::Card { token: order.token.as_str().into() })),
        of: order.of.as_deref().map(str::parse).transpose()?,
        ..Payment::new(id, direction, amount, day)
    };
    let take_in = PayerAction::TakeIn { payment: Box::new(payment), covers: order.covers.clone() };
    let (notice, stated) = (Notice { at, ..notice }, answer.amount.as_deref());
    let report = match (answer.outcome, notice.outcome, stated) {
        (Outcome::Refunded | Outcome::RefundFailed, ..) => {
            // Without an id, only its time tells one refund from another.
            let refund = answer.refund.clone().unwrap_or_else(|| entry.at.to_string());
            anyhow::ensure!(refund.len() <= 255, "the refund's id is longer than 255 bytes");
            let amount = stated.map_or(Ok(amount.0), str::parse)?;
            PayerAction::ReportRefund { of: id, refund: refund.into(), amount, notice }
        }
        (_, NoticeKind::Dispute(_), Some(amount)) => PayerAction::ReportDispute { id, notice, amount: amount.parse()? },
        _ => PayerAction::Report { id, notice, by_hand: false },
    };
    Ok([take_in, report].map(|action| books::of_payer(&root, &payer, action)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_notice_without_a_time_has_the_day_of_its_order() {
        let entry = r#"{"number": 7, "at": 0, "answer": {"outcome": "received"}, "order": {
            "id": "p4e200001z48k10epweh7y7bsh4", "customer": "acme", "payer": "acme", "direction": "in", "amount": "1",
            "currency": "EUR", "instrument": "visa", "token": "tok", "of": null, "deadline": 1798310404}}"#;
        let entry: BookEntry = serde_json::from_str(entry).unwrap();
        let (at, day) = entry_times(&entry).unwrap();
        assert_eq!((at, day.to_string().as_str()), (Timestamp(0), "2026-12-26"));
        assert!(is_younger(&entry, 1798310404) && !is_younger(&entry, 1798310405));
    }
}
