//! `Begin`, call, `Report`. A payment is sent only by whoever has just had its `Begin` committed, and only once. Every
//! other payment without an answer is voided at the provider, which either tells what became of it or makes sure that
//! nothing ever will. So none happens twice and none is forgotten, whoever dies in between.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use reckoner_raft::error::Error;
use reckoner_shard::base::time::{SECOND, Timestamp};
use reckoner_shard::books::action::PayerAction;
use reckoner_shard::books::instrument::Means;
use reckoner_shard::books::ledger::PaymentId;
use reckoner_shard::books::payment::{Direction, Dispute, Notice, NoticeKind, PaymentState, RefusalClass};
use reckoner_shard::machine::books_query::Errand;
use reckoner_shard::machine::command::{Command, CommandOutcome, Done};

use crate::outside::provider::{self, Answer, Order, Outcome, Provider};
use crate::replica::shard::Shard;
use crate::routing::books;
use crate::routing::context::Context;

/// The payments of a run that it has not reported yet.
pub type OpenErrands = Arc<Mutex<BTreeSet<PaymentId>>>;

/// Calls of one run at once. A shard begins another run while fewer are open, so it makes under twice as many.
pub const CALLS_MAX: usize = 64;

/// A payment is begun within so many seconds of its `Begin`, or not at all.
const BEGIN_SECONDS: i64 = 60;

/// Takes errands to their reports; answers whether anything has changed.
pub async fn run(context: Arc<Context>, shard: Shard, errands: Vec<Errand>, open: OpenErrands) -> Result<bool, Error> {
    let (Some(provider), Some(time)) = (&context.provider, shard.reading()) else { return Ok(false) };
    let command = |own: &Errand, action| books::command(&context, books::of_payer(&own.customer, &own.payer, action));
    let (planned, doubtful): (Vec<Errand>, Vec<Errand>) =
        errands.into_iter().partition(|own| own.payment.state == PaymentState::Planned);

    let begins: Vec<Command> =
        planned.iter().map(|own| command(own, PayerAction::Begin { id: own.payment.id })).collect();
    let outcomes = if begins.is_empty() { Vec::new() } else { shard.command(&begins).await?.0 };
    let begun =
        planned.into_iter().zip(outcomes).filter(|(_, outcome)| *outcome == CommandOutcome::Done(Done::Changed));
    let deadline = time.now.0 / SECOND + BEGIN_SECONDS;
    let calls: Vec<(Errand, Option<i64>)> =
        begun.map(|(own, _)| (own, Some(deadline))).chain(doubtful.into_iter().map(|own| (own, None))).collect();

    // Answers are reported as they come, so that one slow call keeps none of the others open.
    let call = |(errand, deadline): (Errand, Option<i64>)| {
        let (provider, calls) = (provider.clone(), context.counts.provider_calls.clone());
        async move {
            let notice = ask(provider.as_ref(), &errand, deadline).await;
            let answer = match notice.outcome {
                NoticeKind::Silent => "none",
                NoticeKind::Refused(class) => class.word(),
                _ => "taken",
            };
            calls.with_label_values(&[if deadline.is_some() { "send" } else { "void" }, answer]).inc();
            (notice, errand)
        }
    };
    let mut answers =
        stream::iter(calls).map(call).buffer_unordered(CALLS_MAX).ready_chunks(books::ENTRY_COMMANDS).boxed();
    let mut is_done = false;
    while let Some(answers) = answers.next().await {
        let ids: Vec<PaymentId> = answers.iter().map(|(_, own)| own.payment.id).collect();
        let report = |(notice, own): (Notice, Errand)| {
            command(&own, PayerAction::Report { id: own.payment.id, notice, by_hand: false })
        };
        let (outcomes, _) = shard.command(&answers.into_iter().map(report).collect::<Vec<_>>()).await?;
        is_done |= outcomes.contains(&CommandOutcome::Done(Done::Changed));
        let reported = ids.iter().zip(outcomes).filter(|(_, outcome)| matches!(outcome, CommandOutcome::Done(_)));
        reported.for_each(|(id, _)| _ = open.lock().remove(id));
    }
    Ok(is_done)
}

/// Sends a payment that has a deadline, and voids any other.
async fn ask(provider: &dyn Provider, errand: &Errand, deadline: Option<i64>) -> Notice {
    let id = errand.payment.id.to_string();
    let answer = match deadline {
        Some(deadline) => provider.send(&order_of(errand, deadline)).await,
        None => provider.void(&id).await,
    };

    // These calls end a payment's way or leave it pending. Whatever follows that comes by the book.
    let is_first = |own: &Answer| matches!(own.outcome, Outcome::Accepted | Outcome::Received | Outcome::Refused);
    let answer = answer.and_then(|own| {
        if is_first(&own) {
            Ok(own)
        } else {
            Err(format!("the provider returned the unexpected outcome {:?}", own.outcome))
        }
    });
    answer.map(|own| notice_of(&own)).unwrap_or_else(|why| {
        tracing::warn!(
            payment = id,
            why,
            "no valid response from the payment provider; the payment's outcome will be checked later"
        );
        Notice::of(NoticeKind::Silent)
    })
}

fn order_of(Errand { customer, payer, payment }: &Errand, deadline: i64) -> Order {
    let (instrument, token) = match &payment.instrument {
        Some((name, Means::Card { token })) => (name.to_string(), token.to_string()),
        _ => Default::default(),
    };
    Order {
        id: payment.id.to_string(),
        customer: customer.to_string(),
        payer: payer.to_string(),
        direction: if payment.direction == Direction::In { provider::Direction::In } else { provider::Direction::Out },
        amount: payment.amount.digits(payment.currency),
        currency: payment.currency.to_string(),
        instrument,
        token,
        of: payment.of.map(|id| id.to_string()),
        covers: payment.covers.iter().map(|item| item.name(payer)).collect(),
        reference: payment.reference.as_ref().map(ToString::to_string),
        deadline,
    }
}

/// A provider's answer as the books take it.
pub fn notice_of(answer: &Answer) -> Notice {
    let class = match answer.class {
        None | Some(provider::RefusalClass::Soft) => RefusalClass::Soft,
        Some(provider::RefusalClass::Hard) => RefusalClass::Hard,
        Some(provider::RefusalClass::Objected) => RefusalClass::Objected,
        Some(provider::RefusalClass::Limit) => RefusalClass::Limit,
        Some(provider::RefusalClass::Lost) => RefusalClass::Lost,
    };
    let outcome = match answer.outcome {
        Outcome::Accepted => NoticeKind::Accepted,
        Outcome::Received => NoticeKind::Received,
        Outcome::Refused => NoticeKind::Refused(class),
        Outcome::Returned => NoticeKind::Returned(class),
        Outcome::DisputeAsked => NoticeKind::Dispute(Dispute::Asked),
        Outcome::DisputeTaken => NoticeKind::Dispute(Dispute::Taken),
        Outcome::DisputeWon => NoticeKind::Dispute(Dispute::Won),
        Outcome::DisputeLost => NoticeKind::Dispute(Dispute::Lost),
    };
    let fee = answer.fee.as_ref().and_then(|fee| fee.parse().ok());
    let until = answer.until.map(|second| Timestamp(second.saturating_mul(SECOND)));
    Notice { code: answer.code.chars().take(35).collect(), fee, until, ..Notice::of(outcome) }
}
