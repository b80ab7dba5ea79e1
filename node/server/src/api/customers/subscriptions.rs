//! Subscriptions to plans. A request is priced by the fold that will bill it, and is then one entry of the customer's
//! shard, which takes it only while the subscription is the one that was priced.

use std::sync::Arc;

use reckoner_cluster::peers::blobs::catalogues_of;
use reckoner_cluster::replica::billing::{self, FoldScope, Source};
use reckoner_cluster::routing::books;
use reckoner_cluster::routing::context::Context;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, DAY, HOUR, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_ledger::action::PayerAction;
use reckoner_ledger::day::Day;
use reckoner_ledger::payer::Purchase;
use reckoner_rating::input::{FoldError, FoldInput};
use reckoner_rating::invoicing::difference::after;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::{
    ListSubscriptionsReply, ListSubscriptionsRequest, SubscriptionPhase, SubscriptionReply,
    SubscriptionRequest as WireRequest, SubscriptionSummary,
};
use reckoner_shard::machine::authorization::quote::Quote;
use reckoner_shard::machine::authorization::rater::Rater;
use reckoner_shard::machine::changes::proposal::Proposal;
use reckoner_shard::machine::command::{Command, Done};
use reckoner_shard::machine::state::RootRow;
use reckoner_terms::changes::request::{ChangeRequest, SubscriptionRequest};
use reckoner_terms::contract::Contract;
use reckoner_terms::document::{ChangeDocument, Settle, SubscriptionDocument, SubscriptionStatus};
use reckoner_terms::subscriptions::history::SubscriptionHistory;
use reckoner_terms::subscriptions::timeline::timeline;

use super::amendment::{
    after_pending_bills, after_pending_payments, check_may_amend, check_may_charge, commit, newest_catalogue,
};
use crate::access::caller::{self, Caller};
use crate::api::wire;

/// Starts, changes or ends a subscription, or tells what that would cost.
pub async fn change(
    context: &Arc<Context>,
    caller: &Caller,
    wanted: WireRequest,
) -> Result<SubscriptionReply, ApiError> {
    let root = wire::account_in(&wanted.customer)?;
    check_may_amend(caller)?;
    if wanted.after_payment {
        check_may_charge(caller)?;
    }
    let expected: Option<Money> = field("expect", &wanted.expect, "an amount such as 40.00")?;
    let (reply, done) = commit(context, (caller, &root), || attempt(context, &root, &wanted, expected)).await?;
    Ok(if done == Done::Bought { SubscriptionReply { verdict: "changed".to_owned(), ..reply } } else { reply })
}

/// The reply to a request, and the command that carries it out if there is anything to do.
async fn attempt(
    context: &Arc<Context>,
    root: &AccountId,
    wanted: &WireRequest,
    expected: Option<Money>,
) -> Result<(SubscriptionReply, Option<Command>), ApiError> {
    let (mut proposal, reply, Quote { due, currency, payer, .. }) = prepare(context, root, wanted).await?;

    // A request that is repeated after its answer was lost costs nothing more, and must not look like a failure.
    if proposal.effective().is_none() {
        return Ok((SubscriptionReply { verdict: "same".to_owned(), ..reply }, None));
    }
    if expected.is_some_and(|expected| expected != due) {
        let detail = format!(
            "the change would cost {} {}, not the expected {}; nothing was changed",
            reply.due, reply.currency, wanted.expect
        );
        return Err(Refusal::new(Reason::VersionConflict, detail).into());
    }
    if wanted.dry_run {
        return Ok((reply, None));
    }

    proposal.set_quote(&wanted.action, due, currency);
    if expected.is_some() {
        proposal.require_same_contract();
    }
    let (command, verdict) = match payer.filter(|_| wanted.after_payment && due > Money::ZERO) {
        Some(payer) => {
            let buy = |purchase: Purchase| books::of_payer(root, &payer, PayerAction::Buy(purchase.into()));
            (proposal.purchase().map(|purchase| books::command(context, buy(purchase))), "waiting")
        }
        None => (proposal.command(), "changed"),
    };
    Ok((SubscriptionReply { verdict: verdict.to_owned(), ..reply }, command))
}

/// A customer's subscriptions as of today, and their phases.
pub async fn list(
    context: &Arc<Context>,
    request: ListSubscriptionsRequest,
) -> Result<ListSubscriptionsReply, ApiError> {
    let root = wire::account_in(&request.customer)?;
    let (_, read) = wire::read_of(context, &root, request.freshness).await?;
    let row = read.view.root(&root)?.row().into_owned();
    let (catalogue, today) =
        (newest_catalogue(context, &read.view, &row.hierarchy).await?, today(context, &row.hierarchy));
    let reply = workers::run(context.workers.as_ref(), move || {
        let contract = row.contracts.last().map(|version| version.compile()).transpose()?;
        Ok::<_, Refusal>(ListSubscriptionsReply {
            phases: contract.map_or_else(Vec::new, |contract| phases(&contract, &catalogue, &row.hierarchy, today)),
            subscriptions: summaries(&row, &catalogue, today),
        })
    });
    Ok(reply.await.map_err(|lost| ApiError::unavailable(lost.to_string()))??)
}

fn today(context: &Context, hierarchy: &Hierarchy) -> Timestamp {
    Day::of(hierarchy.calendar.local(caller::now(context))).start()
}

/// The checked change, the reply of a dry run, and what it costs.
async fn prepare(
    context: &Arc<Context>,
    root: &AccountId,
    wanted: &WireRequest,
) -> Result<(Proposal, SubscriptionReply, Quote), ApiError> {
    let comes_first = |other: &Purchase| {
        let buys = matches!(wanted.action.as_str(), "start" | "change") && !wanted.dry_run;
        buys && (*other.action == *Purchase::TOP_UP || wanted.after_payment && *other.id != *wanted.id)
    };
    let (mut view, name) = (after_pending_payments(context, root, comes_first).await?, wanted.id.clone());
    // A proration credit of the previous change may pay this one, but is in the books only with its bill.
    if wanted.after_payment && !wanted.dry_run {
        view = after_pending_bills(context, root, view).await?.0;
    }
    let (hierarchy, cycles) = (view.hierarchy(root)?, view.cycles(root)?);
    let today = today(context, &hierarchy);
    let catalogue = newest_catalogue(context, &view, &hierarchy).await?;
    let is_reservation = match wanted.action.as_str() {
        "start" => catalogue.is_reservation(&wanted.plan),
        "end" => {
            let known = view.root(root)?.row().subscriptions(&catalogue, today);
            known.iter().any(|summary| *summary.id == *wanted.id && catalogue.is_reservation(&summary.plan))
        }
        _ => false,
    };
    let calendar = &hierarchy.calendar;
    let this_hour = Timestamp(calendar.local(caller::now(context)).0.div_euclid(HOUR) * HOUR);
    let (from, now) = match is_reservation {
        true => (hour_in(&wanted.from, calendar)?.unwrap_or_else(|| calendar.to_written(this_hour)), this_hour),
        false => (day_in("from", &wanted.from)?.unwrap_or(today), today),
    };
    let day = calendar.written_hour(from);
    let (mut request, cycle) = (request_in(wanted, from)?, calendar.cycle_of(day));

    // A day far ahead is priced from the newest cycle that counts.
    let counting = cycles.counting(view.stamp).last().unwrap_or(cycles.open);
    let source = billing::source(context, &view, root, cycle.clamp(cycles.open, counting), FoldScope::Quote).await?;
    if let (SubscriptionRequest::Start(new), None) = (&mut request, wanted.at_once) {
        let plans = source.fold.contract.iter().flat_map(|rated| rated.contract.plans()).map(|(known, _)| known);
        let related = plans.filter(|known| known.name() == new.parent.as_ref().unwrap_or(&new.id));
        let inherited = related.max_by_key(|known| known.span.from).map(|known| known.at_once);
        new.at_once = inherited.or(catalogue.sign_up.at_once).unwrap_or(true);
    }
    let is_over = cycle < hierarchy.calendar.cycle_of(today);
    catalogues_of(context, &view).await;
    let (blobs, root, is_paid_first) = (context.catalogues.clone(), root.clone(), wanted.after_payment);
    let size = source.size() + view.change_size(&root);
    let priced = workers::run(workers::for_size(context.workers.as_ref(), size), move || {
        let proposal = view.propose(&root, (ChangeRequest::Subscription(request), &[]), cycle, blobs.as_ref())?;
        let (row, id) = (view.root(&root)?.row(), proposal.subject());
        let before = match (source.fold.cycle, source.fold.catalogue.hash) == (cycle, catalogue.hash) {
            true => source.fold.contract.as_ref().map(|rated| rated.contract.clone()),
            false => row.terms_in(cycle, &catalogue)?.map(Arc::new),
        };
        let after = proposal.terms(&row, &catalogue)?;
        let preview = preview(&source, &catalogue, (before.as_deref(), &after), (id, day, cycle), view.stamp);
        let preview = preview.map_err(|error| ApiError::invalid(error.to_string()))?;
        let Quote { due, estimates, currency, .. } = preview;
        let is_at_once = proposal.contract().plans().any(|(own, _)| own.id.as_str() == id && own.at_once);
        if is_paid_first && !(is_at_once && day == now) {
            return Err(ApiError::invalid(
                "`after_payment` can be used only if the subscription has `at_once` set (its fees are billed \
                 immediately) and the change takes effect now",
            ));
        }
        let late = (is_over && is_at_once)
            .then(|| format!("cycle {cycle} has ended, so this subscription change is billed when that cycle closes"));
        let usage = preview.usage_due.map(|amount| {
            format!(
                "this change makes usage that is already counted cost more, which adds {} to the bill for {cycle}",
                amount.in_currency(currency)
            )
        });
        let reply = SubscriptionReply {
            usage_due: preview.usage_due.map(|amount| amount.digits(currency)),
            verdict: "planned".to_owned(),
            effective: proposal.effective().map(|day| day_or_hour(day, &hierarchy.calendar)).unwrap_or_default(),
            due: due.digits(currency),
            currency: currency.to_string(),
            cycle: cycle.to_string(),
            estimate_before: estimates[0].digits(currency),
            estimate_after: estimates[1].digits(currency),
            phases: phases(proposal.contract(), &catalogue, &hierarchy, today)
                .into_iter()
                .filter(|phase| phase.id == name)
                .collect(),
            subscription: summaries(&proposal.applied_to(&row), &catalogue, today)
                .into_iter()
                .find(|summary| summary.id == name),
            warnings: proposal.warnings.iter().map(ToString::to_string).chain(late).chain(usage).collect(),
        };
        Ok::<_, ApiError>((proposal, reply, preview))
    });
    priced.await.map_err(|lost| ApiError::unavailable(lost.to_string()))?
}

/// Folds a cycle under the contract before a request and under that after it.
fn preview(
    source: &Source,
    newest: &Catalogue,
    (contract, changed): (Option<&Contract>, &Contract),
    (id, day, cycle): (&str, Timestamp, CycleId),
    now: Timestamp,
) -> Result<Quote, FoldError> {
    let earlier = if cycle == source.fold.cycle { &source.earlier[..] } else { &[] };
    let mut input = after(source.fold.input(), earlier);
    if cycle != source.fold.cycle {
        input = FoldInput { cycle, catalogue: newest, counters: Vec::new(), without_history: true, ..input };
    }
    Rater::new(FoldInput { contract, ..input }, now).quote(changed, earlier, (id, day))
}

fn summaries(row: &RootRow, catalogue: &Catalogue, today: Timestamp) -> Vec<SubscriptionSummary> {
    let date = |day: Option<Timestamp>| day.map(|day| day.date().to_string()).unwrap_or_default();
    let summaries = row.subscriptions(catalogue, today).into_iter().map(|summary| {
        let (renews_on, amount) = summary.renewal.unzip();
        let next = summary.next.map(|(day, plan, seats)| (date(Some(day)), plan.into(), seats.to_string()));
        let (changes_on, next_plan, next_seats) = next.unwrap_or_default();
        SubscriptionSummary {
            id: summary.id.into(),
            account: summary.account.to_string(),
            plan: summary.plan.into(),
            seats: summary.seats.to_string(),
            status: summary.status.to_owned(),
            started_on: date(Some(summary.started_on)),
            trial_until: date(summary.trial_until),
            period_start: date(summary.period_start),
            renews_on: date(renews_on),
            renewal_amount: amount.map(|amount| amount.digits(summary.currency)).unwrap_or_default(),
            currency: summary.currency.to_string(),
            ends_on: date(summary.ends_on),
            next_plan,
            next_seats,
            changes_on,
            parent: summary.parent.unwrap_or_default().into(),
        }
    });
    summaries.collect()
}

fn phases(
    contract: &Contract,
    catalogue: &Catalogue,
    hierarchy: &Hierarchy,
    today: Timestamp,
) -> Vec<SubscriptionPhase> {
    let rows = contract.plans().flat_map(|(subscription, plan)| {
        // A subscription also stops with its contract, its customer or its account's membership.
        let history = SubscriptionHistory::new(subscription, contract.until, hierarchy, catalogue);
        let end = history.and_then(|history| history.end());
        let phases = timeline(plan, &subscription.span, catalogue, &hierarchy.calendar).into_iter();
        phases.filter(move |phase| end.is_none_or(|end| phase.span.from < end)).map(move |phase| {
            let to = phase.span.to.into_iter().chain(end).min();
            let timing = match to {
                Some(to) if to <= today => "past",
                _ if today < Day::of(phase.span.from).start() => "future",
                _ => "current",
            };
            SubscriptionPhase {
                id: subscription.name().to_owned(),
                account: subscription.who.account().to_string(),
                plan: phase.plan.name.to_string(),
                version: phase.plan.effective.date().to_string(),
                seats: phase.seats.to_string(),
                status: phase.status.name().to_owned(),
                from: day_or_hour(phase.span.from, &hierarchy.calendar),
                to: to.map(|to| day_or_hour(to, &hierarchy.calendar)).unwrap_or_default(),
                timing: timing.to_owned(),
            }
        })
    });
    rows.collect()
}

/// Reads a request. A field that its action does not know is refused, for somebody means something by it.
fn request_in(wanted: &WireRequest, day: Timestamp) -> Result<SubscriptionRequest, ApiError> {
    let (id, action) = (wanted.id.clone(), wanted.action.as_str());
    let text = |own: &String| Some(own.clone()).filter(|own| !own.is_empty());
    let fields: [(&str, bool, &[&str]); 7] = [
        ("plan", !wanted.plan.is_empty(), &["start", "change"]),
        ("seats", !wanted.seats.is_empty(), &["start", "change"]),
        ("settle", !wanted.settle.is_empty(), &["change", "cancel"]),
        ("account", !wanted.account.is_empty(), &["start"]),
        ("trial_until", !wanted.trial_until.is_empty(), &["start", "change"]),
        ("parent", !wanted.parent.is_empty(), &["start"]),
        ("at_once", wanted.at_once == Some(true), &["start"]),
    ];
    if let Some((name, _, actions)) =
        fields.iter().find(|(_, is_given, actions)| *is_given && !actions.contains(&action))
    {
        return Err(ApiError::invalid(format!(
            "`{name}` can be used only with {}, not with the action '{action:.32}'",
            actions.join(" and ")
        )));
    }

    let settle = text(&wanted.settle).map(|own| serde_json::from_value::<Settle>(own.into())).transpose();
    let settle = settle.map_err(|_| ApiError::invalid("`settle` must be `time`, `difference`, `full` or `next`"))?;
    let (plan, seats) = (text(&wanted.plan), text(&wanted.seats));
    let trial_until = if wanted.trial_until == "now" { Some(day) } else { day_in("trial_until", &wanted.trial_until)? };
    let status = match action {
        "start" if plan.is_none() => return Err(ApiError::invalid("a plan is required to start a subscription")),
        "start" => {
            let account = text(&wanted.account).map(|own| wire::account_in(&own)).transpose()?;
            let (parent, at_once) = (text(&wanted.parent), wanted.at_once.unwrap_or_default());
            let own = SubscriptionDocument {
                id,
                account,
                plan,
                seats,
                from: day,
                parent,
                at_once,
                trial_until,
                ..Default::default()
            };
            return Ok(SubscriptionRequest::Start(own));
        }
        "end" => return Ok(SubscriptionRequest::End(id, day)),
        "change" => None,
        "pause" => Some(SubscriptionStatus::Paused),
        "resume" => Some(SubscriptionStatus::Active),
        "reinstate" => Some(SubscriptionStatus::Reinstated),
        "cancel" => Some(SubscriptionStatus::Cancelled),
        _ => {
            return Err(ApiError::invalid(
                "`action` must be `start`, `change`, `pause`, `resume`, `cancel`, `reinstate` or `end`",
            ));
        }
    };
    // Today's renewal has already happened, whereas a date stands for the start of that day.
    let may_wait = matches!((action, settle, trial_until), ("cancel" | "change", None | Some(Settle::Next), None));
    let at_period_end = may_wait && wanted.from.is_empty();
    Ok(SubscriptionRequest::Change(
        id,
        ChangeDocument { from: day, plan, seats, status, settle, trial_until, at_period_end },
    ))
}

fn day_in(name: &str, text: &str) -> Result<Option<Timestamp>, ApiError> {
    field(name, if text.len() > 10 { "a time" } else { text }, "a date such as 2026-09-11")
}

/// The start or the end of a reservation, as a document has it.
fn hour_in(text: &str, calendar: &Calendar) -> Result<Option<Timestamp>, ApiError> {
    let time = field("from", text, "a date, or the start of an hour such as 2026-09-11T18:00:00Z")?;
    Ok(time.map(|time| if text.len() > 10 { calendar.to_written(calendar.local(time)) } else { time }))
}

/// A local midnight as a date, and any other local time as its instant.
fn day_or_hour(time: Timestamp, calendar: &Calendar) -> String {
    if time.0 % DAY == 0 { time.date().to_string() } else { calendar.instant(time).to_string() }
}

/// What a field says; `None` where it is empty.
fn field<T: std::str::FromStr>(name: &str, text: &str, form: &str) -> Result<Option<T>, ApiError> {
    let read = |text: &str| {
        text.parse()
            .map_err(|_| ApiError::invalid(format!("'{text:.40}' is not a valid value for `{name}`; use {form}")))
    };
    Some(text).filter(|text| !text.is_empty()).map(read).transpose()
}
