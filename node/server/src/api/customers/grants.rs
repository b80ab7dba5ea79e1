//! The amendments service: credits, coupons, top-ups and new accounts.

use std::sync::Arc;

use reckoner_cluster::routing::books;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::{AccountId, ClauseId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::lifetime::Lifetime;
use reckoner_ledger::action::PayerAction;
use reckoner_ledger::payer::Purchase;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::amendments::Amendments;
use reckoner_sdk::proto::{
    AddAccountReply, AddAccountRequest, EndGrantRequest, GrantCouponRequest, GrantCreditRequest, GrantReply,
    SetAutoTopUpRequest, StopAutoTopUpRequest, TopUpRequest,
};
use reckoner_shard::machine::command::{Command, Done};
use reckoner_terms::changes::grant_request::{Benefit, ClauseGrant, GrantRequest};
use reckoner_terms::changes::grants::AutoTopUpDocument;
use reckoner_terms::changes::request::{ChangeRequest, GrantSummary};
use reckoner_terms::document::clause::CreditStage;
use tonic::{Request, Response, Status};

use super::{amendment, new_account, texts};
use crate::access::caller::{self, Caller};
use crate::api::wire;

/// Every later contract version repeats a grant's text.
const TEXT_CHARS_MAX: usize = 200;

/// The service of small changes to one customer.
pub struct AmendmentsService(pub Arc<Context>);

impl Amendments for AmendmentsService {
    async fn grant_credit(&self, request: Request<GrantCreditRequest>) -> Result<Response<GrantReply>, Status> {
        let (caller, own) = caller::split(request)?;
        let stage = match own.stage.as_str() {
            "" | "before" => CreditStage::Before,
            "after" => CreditStage::After,
            _ => return Err(ApiError::invalid("`stage` must be `before` or `after`").into()),
        };
        let benefit = Benefit::Credit(positive("amount", &own.amount)?, stage);
        let (id, text) = (id_in(own.id)?, text_in(own.text)?);
        let effective = self.first_cycle(&own.customer, &id, &own.effective).await?;
        let grant =
            ClauseGrant { id, text, benefit, effective, months: own.months, requested_at: Some(caller::now(&self.0)) };
        self.grant(&caller, &own.customer, GrantRequest::Clause(grant)).await
    }

    async fn grant_coupon(&self, request: Request<GrantCouponRequest>) -> Result<Response<GrantReply>, Status> {
        let (caller, own) = caller::split(request)?;
        let benefit = match (own.percent.is_empty(), own.amount.is_empty()) {
            (false, true) => Benefit::PercentOff(positive("percent", &own.percent)?.to_string()),
            (true, false) => Benefit::AmountOff(positive("amount", &own.amount)?),
            _ => return Err(ApiError::invalid("a coupon needs exactly one of `percent` and `amount`").into()),
        };
        if own.forever && own.months.is_some() {
            return Err(ApiError::invalid("`forever` cannot be combined with `months`; set one of them").into());
        }
        let months = (!own.forever).then_some(own.months.unwrap_or(1));
        let (id, text) = (id_in(own.id)?, text_in(own.text)?);
        let effective = self.first_cycle(&own.customer, &id, &own.effective).await?;
        let grant = ClauseGrant { id, text, benefit, effective, months, requested_at: None };
        self.grant(&caller, &own.customer, GrantRequest::Clause(grant)).await
    }

    async fn end_grant(&self, request: Request<EndGrantRequest>) -> Result<Response<GrantReply>, Status> {
        let (caller, EndGrantRequest { customer, id, until }) = caller::split(request)?;
        let request = ChangeRequest::EndGrant { id: id_in(id)?, until: wire::cycle_in(&until)? };
        self.change(&caller, &customer, (request, false)).await
    }

    async fn top_up(&self, request: Request<TopUpRequest>) -> Result<Response<GrantReply>, Status> {
        let (caller, own) = caller::split(request)?;
        let (id, prepayment, amount) = (id_in(own.id)?, optional(own.prepayment), positive("amount", &own.amount)?);
        let expires_after = lifetime_in(own.expires_after)?;
        let request = GrantRequest::TopUp { id, prepayment, amount, is_automatic: false, expires_after };
        if own.after_payment {
            amendment::check_may_charge(&caller)?;
        }
        self.change(&caller, &own.customer, (ChangeRequest::Grant(request), own.after_payment)).await
    }

    async fn set_auto_top_up(&self, request: Request<SetAutoTopUpRequest>) -> Result<Response<GrantReply>, Status> {
        let (caller, own) = caller::split(request)?;
        let (below, amount) = (positive("below", &own.below)?, positive("amount", &own.amount)?);
        let rule = Some(AutoTopUpDocument {
            below: below.to_string(),
            amount: amount.to_string(),
            limit: own.limit,
            after_payment: own.after_payment,
            expires_after: lifetime_in(own.expires_after)?,
        });
        if own.after_payment {
            amendment::check_may_charge(&caller)?;
        }
        self.grant(&caller, &own.customer, GrantRequest::AutoTopUp { prepayment: optional(own.prepayment), rule }).await
    }

    async fn stop_auto_top_up(&self, request: Request<StopAutoTopUpRequest>) -> Result<Response<GrantReply>, Status> {
        let (caller, own) = caller::split(request)?;
        let request = GrantRequest::AutoTopUp { prepayment: optional(own.prepayment), rule: None };
        self.grant(&caller, &own.customer, request).await
    }

    async fn add_account(&self, request: Request<AddAccountRequest>) -> Result<Response<AddAccountReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(new_account::add(&self.0, &caller, request).await?))
    }
}

impl AmendmentsService {
    async fn first_cycle(&self, root: &str, id: &str, effective: &str) -> Result<Option<CycleId>, ApiError> {
        if effective != "first_charge" {
            return wire::cycle_in(effective);
        }
        let (context, root, id) = (&self.0, wire::account_in(root)?, id.to_owned());
        let (view, blobs) = (wire::read_of(context, &root, None).await?.1.view, context.catalogues.clone());
        amendment::newest_catalogue(context, &view, &*view.hierarchy(&root)?).await?;
        texts::on_worker(context, move || view.first_charge(&root, &id, blobs.as_ref())).await.map(Some)
    }

    async fn grant(&self, caller: &Caller, root: &str, request: GrantRequest) -> Result<Response<GrantReply>, Status> {
        self.change(caller, root, (ChangeRequest::Grant(request), false)).await
    }

    pub(in crate::api) async fn change(
        &self,
        caller: &Caller,
        root: &str,
        (request, after_payment): (ChangeRequest, bool),
    ) -> Result<Response<GrantReply>, Status> {
        amendment::check_may_amend(caller)?;
        let (context, root) = (&self.0, &wire::account_in(root)?);
        let attempt = || prepare(context, root, request.clone(), after_payment);
        let ((mut reply, currency, is_purchase), done) = amendment::commit(context, (caller, root), attempt).await?;
        if let Done::ToppedUp(grant) = &done {
            // The total includes top-ups that were added since the preview.
            reply.amount = grant.amount.map(|amount| amount.digits(currency));
        }
        let verdict = match done {
            _ if is_purchase && done != Done::Bought && after_payment => "waiting",
            _ if is_purchase && done != Done::Bought => await_payment(context, root, &request).await?,
            Done::Unchanged => "same",
            _ => "changed",
        };
        Ok(Response::new(GrantReply { verdict: verdict.to_owned(), ..reply }))
    }
}

/// The verdict of a top-up whose caller has not asked for `after_payment`, and so expects to spend it at once.
async fn await_payment(
    context: &Arc<Context>,
    root: &AccountId,
    request: &ChangeRequest,
) -> Result<&'static str, ApiError> {
    let is_ours = |purchase: &Purchase| is_top_up(purchase, request);
    if amendment::after_pending_payments(context, root, is_ours).await?.waiting_purchases(root)?.iter().any(is_ours) {
        return Ok("waiting");
    }
    if prepare(context, root, request.clone(), false).await?.1.is_none() {
        return Ok("changed");
    }
    let detail =
        "the top-up was not added, because its card payment failed; see the customer's payments for the reason";
    Err(Refusal::new(Reason::InvalidValue, detail).into())
}

fn is_top_up(purchase: &Purchase, request: &ChangeRequest) -> bool {
    let ChangeRequest::Grant(GrantRequest::TopUp { id, .. }) = request else { return false };
    *purchase.action == *Purchase::TOP_UP && *purchase.id == **id
}

/// The reply without its verdict, its currency, whether a card is charged first, and the command if one is needed.
async fn prepare(
    context: &Arc<Context>,
    root: &AccountId,
    request: ChangeRequest,
    after_payment: bool,
) -> Result<((GrantReply, Currency, bool), Option<Command>), ApiError> {
    let adds_credit = matches!(request, ChangeRequest::Grant(GrantRequest::TopUp { .. }));
    let comes_first = |other: &Purchase| adds_credit && !is_top_up(other, &request);
    let view = amendment::after_pending_payments(context, root, comes_first).await?;
    let (mut view, documents) = match &request {
        ChangeRequest::Grant(grant) if grant.needs_invoices() => {
            amendment::after_pending_bills(context, root, view).await?
        }
        _ => (view, Vec::new()),
    };

    // A lifetime counts from today, and an idle shard has an old stamp.
    Arc::make_mut(&mut view).stamp = view.stamp.max(caller::now(context));
    let hierarchy = view.hierarchy(root)?;
    let catalogue = amendment::newest_catalogue(context, &view, &hierarchy).await?;
    let lines: usize = documents.iter().map(|document| document.lines.len()).sum();
    let (currency, size) = (catalogue.currency, catalogue.skus().len() + view.change_size(root) + lines);
    let (current, node) = (hierarchy.calendar.cycle_at(caller::now(context)), context.clone());
    texts::by_size(context, size, move || {
        let (root, blobs) = (&hierarchy.root, node.catalogues.as_ref());
        let mut proposal = view.propose(root, (request, &documents), current, blobs)?;
        let warnings = proposal.warnings.iter().map(ToString::to_string).collect();
        let reply = GrantReply { warnings, ..reply_of(proposal.grant(), currency) };
        let purchase = match adds_credit && proposal.effective().is_some() {
            true => view.top_up_purchase((&mut proposal, after_payment), &documents, blobs)?,
            false => None,
        };
        let Some((payer, purchase)) = purchase else { return Ok(((reply, currency, false), proposal.command())) };
        let buy = books::of_payer(root, &payer, PayerAction::Buy(purchase.into()));
        Ok(((reply, currency, true), Some(books::command(&node, buy))))
    })
    .await
}

fn reply_of(GrantSummary { clause, effective, until, amount, .. }: GrantSummary, currency: Currency) -> GrantReply {
    let effective = effective.map(|cycle| cycle.to_string()).unwrap_or_default();
    let until = until.map(|end| end.to_string()).unwrap_or_default();
    GrantReply {
        clause,
        effective,
        until,
        amount: amount.map(|amount| amount.digits(currency)),
        ..GrantReply::default()
    }
}

pub(in crate::api) fn id_in(id: String) -> Result<String, ApiError> {
    if id.is_empty() {
        return Err(ApiError::invalid("`id` is required, so that a repeated request is not carried out twice"));
    }
    ClauseId::new(&id).map_err(|error| ApiError::invalid(format!("`id` is not valid: {error}")))?;
    Ok(id)
}

fn text_in(text: String) -> Result<Option<String>, ApiError> {
    if text.chars().count() > TEXT_CHARS_MAX || text.contains(char::is_control) {
        return Err(ApiError::invalid(format!("`text` must be one line of at most {TEXT_CHARS_MAX} characters")));
    }
    Ok(optional(text))
}

fn positive(name: &str, text: &str) -> Result<Money, ApiError> {
    text.parse().ok().filter(|value| *value > Money::ZERO).ok_or_else(|| {
        ApiError::invalid(format!(
            "'{text:.40}' is not a valid value for `{name}`; use a number above 0, such as 12.50"
        ))
    })
}

fn lifetime_in(text: String) -> Result<Option<String>, ApiError> {
    match optional(text).map(|text| (text.parse::<Lifetime>(), text)) {
        Some((Err(why), _)) => Err(ApiError::invalid(format!("{why}; {}", Lifetime::HELP))),
        lifetime => Ok(lifetime.map(|(_, text)| text)),
    }
}

fn optional(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}
