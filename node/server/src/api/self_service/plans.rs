//! Turns a customer's choice of a plan into a subscription request. The customer names only the plan and the seats, so
//! the date, the proration and the trial are never its choice.

use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{ChoosePlanRequest, SubscriptionReply, SubscriptionRequest, SubscriptionSummary};

use super::choices::Storefront;
use super::permission::Permission;
use crate::access::caller::Caller;
use crate::api::customers::{subscriptions, texts};

/// The id that a sign-up also gives to a subscription.
const MAIN_SUBSCRIPTION: &str = "main";

pub(super) async fn preview(
    context: &Arc<Context>,
    caller: &Caller,
    choice: &ChoosePlanRequest,
) -> Result<SubscriptionReply, ApiError> {
    Ok(prepare(context, caller, choice).await?.1)
}

pub(super) async fn change(
    context: &Arc<Context>,
    caller: &Caller,
    choice: &ChoosePlanRequest,
) -> Result<SubscriptionReply, ApiError> {
    let (request, preview) = prepare(context, caller, choice).await?;
    if preview.verdict == "same" {
        return Ok(preview);
    }
    send(context, caller, request).await
}

/// The request that makes the change, and its preview.
async fn prepare(
    context: &Arc<Context>,
    caller: &Caller,
    choice: &ChoosePlanRequest,
) -> Result<(SubscriptionRequest, SubscriptionReply), ApiError> {
    let permission = match choice.action.as_str() {
        "" | "subscribe" => Permission::Plans,
        "cancel" | "reinstate" => Permission::Cancel,
        _ => return Err(ApiError::invalid("`action` must be `subscribe`, `cancel` or `reinstate`")),
    };
    permission.check(caller)?;
    let store = Storefront::read(context, &choice.customer).await?;
    let current = store.subscriptions(context).await?;
    let request = match permission {
        Permission::Plans => subscribe(&store, &current, choice)?,
        _ => cancel_or_reinstate(&store, &current, choice)?,
    };

    let request = SubscriptionRequest { customer: choice.customer.clone(), expect: choice.expect.clone(), ..request };
    let preview = send(context, caller, SubscriptionRequest { dry_run: true, ..request.clone() }).await?;
    let after_payment = preview.due.parse::<Money>().is_ok_and(|due| due > Money::ZERO);
    if after_payment && request.at_once.is_none() && !is_billed_at_once(context, &store, &request.id).await? {
        return Err(ApiError::forbidden(
            "this change must be paid first, but the subscription is billed after each cycle (it lacks `at_once`); \
             ask the sender of your bills to make the change",
        ));
    }

    // With `expect`, a change that had nothing to pay cannot become an unpaid upgrade meanwhile.
    Ok((SubscriptionRequest { expect: preview.due.clone(), after_payment, ..request }, preview))
}

/// Warnings are written for the operator, and can name its contract terms.
async fn send(
    context: &Arc<Context>,
    caller: &Caller,
    request: SubscriptionRequest,
) -> Result<SubscriptionReply, ApiError> {
    Ok(SubscriptionReply { warnings: Vec::new(), ..subscriptions::change(context, caller, request).await? })
}

fn subscribe(
    store: &Storefront,
    current: &[SubscriptionSummary],
    choice: &ChoosePlanRequest,
) -> Result<SubscriptionRequest, ApiError> {
    if choice.plan.is_empty() {
        return Err(ApiError::invalid("`plan` is required to subscribe"));
    }
    // A hidden plan gets the same answer as one that does not exist.
    let unavailable = || Permission::Plans.not_offered(&format!("plan '{:.128}' is not available", choice.plan));
    let plan = store.offered_plan(&choice.plan).ok_or_else(unavailable)?;
    let seats = match (choice.seats, store.catalogue.self_service.max_seats) {
        (None, _) => String::new(),
        (Some(seats), most) if (1..=most).contains(&seats) => seats.to_string(),
        (Some(_), 0) => return Err(ApiError::forbidden("customers cannot choose their seats; omit `seats`")),
        (Some(_), most) => return Err(ApiError::invalid(format!("`seats` must be from 1 to {most}"))),
    };
    let request = SubscriptionRequest { plan: choice.plan.clone(), seats, ..Default::default() };

    let alternatives = store.alternatives(plan, current);
    if !alternatives.is_empty() || !choice.subscription.is_empty() {
        let subscription = select(store, alternatives, &choice.subscription)?;
        if subscription.status == "paused" {
            return Err(ApiError::forbidden("the subscription is paused; ask the sender of your bills to resume it"));
        }
        return Ok(SubscriptionRequest { id: subscription.id.clone(), action: "change".to_owned(), ..request });
    }

    let id = plan.services.first().map_or(MAIN_SUBSCRIPTION, |service| service).to_owned();
    if current.iter().any(|subscription| subscription.id == id) {
        let detail = format!("subscription {id} is for another product; ask the sender of your bills to add the plan");
        return Err(Refusal::new(Reason::VersionConflict, detail).into());
    }
    let today = store.today.date().to_string();
    let (from, trial_until) = (today.clone(), today);
    Ok(SubscriptionRequest { id, action: "start".to_owned(), at_once: Some(true), from, trial_until, ..request })
}

fn cancel_or_reinstate(
    store: &Storefront,
    current: &[SubscriptionSummary],
    choice: &ChoosePlanRequest,
) -> Result<SubscriptionRequest, ApiError> {
    if !store.catalogue.self_service.cancel {
        return Err(Permission::Cancel.not_offered("customers cannot cancel or reinstate a subscription"));
    }
    if !choice.plan.is_empty() || choice.seats.is_some() {
        return Err(ApiError::invalid("`plan` and `seats` can be used only with the action `subscribe`"));
    }
    let id = select(store, current.iter().collect(), &choice.subscription)?.id.clone();
    Ok(SubscriptionRequest { id, action: choice.action.clone(), ..Default::default() })
}

/// The one subscription that the request means. Its plan must be one that customers manage.
fn select<'s>(
    store: &Storefront,
    mut candidates: Vec<&'s SubscriptionSummary>,
    id: &str,
) -> Result<&'s SubscriptionSummary, ApiError> {
    candidates.retain(|subscription| id.is_empty() || subscription.id == id);
    let Some(first) = candidates.first().copied() else {
        let detail = "the customer has no current subscription that fits this request; check `subscription`";
        return Err(Refusal::new(Reason::NotFound, detail).into());
    };
    candidates.retain(|subscription| store.is_listed(&subscription.plan));
    match candidates[..] {
        [only] => Ok(only),
        [] => Err(Permission::Plans.not_offered(&format!("a subscription to plan '{}' cannot be changed", first.plan))),
        _ => {
            let ids: Vec<&str> = candidates.iter().map(|subscription| subscription.id.as_str()).collect();
            Err(ApiError::invalid(format!("set `subscription` to one of {:.400}", ids.join(", "))))
        }
    }
}

async fn is_billed_at_once(context: &Context, store: &Storefront, id: &str) -> Result<bool, ApiError> {
    let (contracts, id) = (store.view.contracts(&store.root)?, id.to_owned());
    texts::on_worker(context, move || {
        let Some(contract) = contracts.last().map(|version| version.compile()).transpose()? else { return Ok(false) };
        let named = contract.plans().map(|(subscription, _)| subscription).filter(|known| known.name() == id);
        Ok(named.max_by_key(|known| known.span.from).is_some_and(|newest| newest.at_once))
    })
    .await
}
