//! `Begin`, call, `Report`. A payment is sent only by whoever has just had its `Begin` committed, and only once. Every
//! other payment without an answer is voided at the provider, which either tells what became of it or makes sure that
//! nothing ever will. So none happens twice and none is forgotten, whoever dies in between.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use prometheus::IntCounterVec;
use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_integrations::provider::{self, Answer, Order, Outcome, Preparation, Provider};
use reckoner_ledger::action::PayerAction;
use reckoner_ledger::cash::instrument::Means;
use reckoner_ledger::cash::payment::{Direction, Dispute, Notice, NoticeKind, PaymentState, RefusalClass};
use reckoner_ledger::ledger::PaymentId;
use reckoner_raft::error::Error;
use reckoner_shard::machine::command::{CommandOutcome, Done};
use reckoner_shard::machine::receivables::books_query::Errand;
use tokio::time::sleep;

use crate::replica::shard::Shard;
use crate::routing::books;
use crate::routing::context::Context;

/// The payments of a run that it has not reported yet.
pub type OpenErrands = Arc<Mutex<BTreeSet<PaymentId>>>;

/// Calls of one run at once. A shard begins another run while fewer are open, so it makes under twice as many.
pub const CALLS_MAX: usize = 64;

/// The provider starts a payment within so many seconds of its request, or not at all.
const BEGIN_SECONDS: i64 = 60;

/// A payment that could not be prepared keeps its place in the run for so long, which slows the next attempts.
const PREPARE_PAUSE: Duration = Duration::from_secs(5);

/// How far a call has brought its payment.
enum Progress {
    Prepared(Preparation),
    /// It is still planned, and a later run takes it.
    Unprepared,
    Answered(Notice),
}

type Call = BoxFuture<'static, (Errand, Progress)>;

/// Takes errands to their reports; answers whether anything has changed. A payment is begun only when a call is free
/// for it, and answers are reported as they come, so that one slow call keeps none of the others open.
pub async fn run(context: Arc<Context>, shard: Shard, errands: Vec<Errand>, open: OpenErrands) -> Result<bool, Error> {
    let Some(provider) = context.provider.clone() else { return Ok(false) };
    let caller = ProviderCalls { provider, shard: shard.clone(), counts: context.counts.provider_calls.clone() };
    let (mut waiting, mut calls, mut is_done) = (errands.into_iter(), FuturesUnordered::<Call>::new(), false);
    loop {
        calls.extend(waiting.by_ref().take(CALLS_MAX - calls.len()).map(|errand| caller.first_call(errand)));
        let Some(mut steps) = calls.by_ref().ready_chunks(CALLS_MAX).next().await else { return Ok(is_done) };
        let mut commands = Vec::new();
        steps.retain(|(errand, progress)| {
            let action = action_of(errand.payment.id, progress);
            let command = |action| books::command(&context, books::of_payer(&errand.customer, &errand.payer, action));
            action.map(|action| commands.push(command(action))).is_some()
        });
        if commands.is_empty() {
            continue;
        }

        for ((errand, progress), outcome) in steps.into_iter().zip(shard.command(&commands).await?.0) {
            let is_changed = outcome == CommandOutcome::Done(Done::Changed);
            is_done |= is_changed;
            match progress {
                Progress::Prepared(preparation) if is_changed => calls.push(caller.send(errand, preparation)),
                Progress::Answered(_) if matches!(outcome, CommandOutcome::Done(_)) => {
                    _ = open.lock().remove(&errand.payment.id)
                }
                _ => (),
            }
        }
    }
}

fn action_of(id: PaymentId, progress: &Progress) -> Option<PayerAction> {
    Some(match progress {
        Progress::Prepared(Preparation::Ready(Some(own))) => {
            PayerAction::BeginPrepared { id, provider_id: own.as_str().into() }
        }
        Progress::Prepared(_) => PayerAction::Begin { id },
        Progress::Answered(notice) => PayerAction::Report { id, notice: notice.clone(), by_hand: false },
        Progress::Unprepared => return None,
    })
}

/// The calls to the provider for one shard.
#[derive(Clone)]
struct ProviderCalls {
    provider: Arc<dyn Provider>,
    shard: Shard,
    counts: IntCounterVec,
}

impl ProviderCalls {
    /// Prepares a planned payment, and voids any other.
    fn first_call(&self, errand: Errand) -> Call {
        let own = self.clone();
        Box::pin(async move {
            let order = order_of(&errand, 0);
            if errand.payment.state != PaymentState::Planned {
                return (errand, own.answered("void", &order, own.provider.resolve(&order).await));
            }
            match own.provider.prepare(&order).await {
                Ok(preparation) => (errand, Progress::Prepared(preparation)),
                Err(why) => {
                    tracing::warn!(
                        payment = order.id,
                        why,
                        "the payment provider could not prepare a payment; retrying"
                    );
                    own.counts.with_label_values(&["prepare", "none"]).inc();
                    sleep(PREPARE_PAUSE).await;
                    (errand, Progress::Unprepared)
                }
            }
        })
    }

    /// Sends a payment that this leader has just begun.
    fn send(&self, errand: Errand, preparation: Preparation) -> Call {
        let own = self.clone();
        Box::pin(async move {
            let now = own.shard.reading().map(|time| time.now.0 / SECOND);
            let mut order = order_of(&errand, now.unwrap_or_default() + BEGIN_SECONDS);
            let answer = match preparation {
                Preparation::Refusal(answer) => Ok(answer),
                Preparation::Ready(_) if now.is_none() => Err("the cluster's time is not known".to_owned()),
                Preparation::Ready(id) => {
                    order.provider_id = id;
                    own.provider.send(&order).await
                }
            };
            (errand, own.answered("send", &order, answer))
        })
    }

    fn answered(&self, call: &str, order: &Order, answer: Result<Answer, String>) -> Progress {
        // These calls return a final or a pending outcome. Later outcomes come from the transaction log.
        let answer = answer.and_then(|own| match own.outcome {
            Outcome::Accepted | Outcome::Received | Outcome::Refused => Ok(own),
            other => Err(format!("the provider returned the unexpected outcome {other:?}")),
        });
        let notice = answer.map(|own| notice_of(&own)).unwrap_or_else(|why| {
            tracing::warn!(
                payment = order.id,
                why,
                "no valid response from the payment provider; the payment's outcome will be checked later"
            );
            Notice::of(NoticeKind::Silent)
        });
        let answer = match notice.outcome {
            NoticeKind::Silent => "none",
            NoticeKind::Refused(class) => class.word(),
            _ => "taken",
        };
        self.counts.with_label_values(&[call, answer]).inc();
        Progress::Answered(notice)
    }
}

fn order_of(Errand { customer, payer, payment, source_provider_id }: &Errand, deadline: i64) -> Order {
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
        provider_id: payment.provider_id.as_deref().map(str::to_owned),
        source_provider_id: source_provider_id.as_deref().map(str::to_owned),
        is_hosted: false,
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
        Some(provider::RefusalClass::Minimum) => RefusalClass::Minimum,
        Some(provider::RefusalClass::Merchant) => RefusalClass::Merchant,
    };
    let outcome = match answer.outcome {
        Outcome::Accepted => NoticeKind::Accepted,
        Outcome::Received | Outcome::Refunded => NoticeKind::Received,
        Outcome::Refused => NoticeKind::Refused(class),
        Outcome::Returned | Outcome::RefundFailed => NoticeKind::Returned(class),
        Outcome::DisputeAsked => NoticeKind::Dispute(Dispute::Asked),
        Outcome::DisputeTaken => NoticeKind::Dispute(Dispute::Taken),
        Outcome::DisputeWon => NoticeKind::Dispute(Dispute::Won),
        Outcome::DisputeLost => NoticeKind::Dispute(Dispute::Lost),
    };
    let fee = answer.fee.as_ref().and_then(|fee| fee.parse().ok());
    let until = answer.until.map(|second| Timestamp(second.saturating_mul(SECOND)));
    Notice { code: answer.code.chars().take(35).collect(), fee, until, ..Notice::of(outcome) }
}
