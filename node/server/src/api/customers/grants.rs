//! The amendments service: credits, coupons, top-ups and new accounts.

use std::sync::Arc;
use std::time::Duration;

use reckoner_sdk::proto::rpc::amendments::Amendments;
use reckoner_sdk::proto::{
    AddAccountReply, AddAccountRequest, GrantCouponRequest, GrantCreditRequest, GrantReply, SetAutoTopUpRequest,
    StopAutoTopUpRequest, TopUpRequest,
};
use reckoner_shard::base::id::{AccountId, ClauseId};
use reckoner_shard::base::money::Money;
use reckoner_shard::base::time::CycleId;
use reckoner_shard::billing::bill::BillBody;
use reckoner_shard::billing::kind::Cause;
use reckoner_shard::contract::document_clause::CreditStage;
use reckoner_shard::contract::grant_request::{Benefit, ClauseGrant, GrantRequest};
use reckoner_shard::contract::grants::AutoTopUpDocument;
use reckoner_shard::contract::terms::Mechanism;
use reckoner_shard::machine::command::{Command, Done};
use reckoner_shard::machine::query::View;
use reckoner_shard::placement::slot_of;
use tokio::time::{Instant, sleep};
use tonic::{Request, Response, Status};

use super::{amendment, new_account, texts};
use crate::api::wire;
use crate::base::error::ApiError;
use crate::gate::caller::{self, Caller};
use crate::replica::billing;
use crate::routing::context::Context;
use crate::routing::shard_client;

/// Every later contract version repeats a grant's text.
const TEXT_CHARS_MAX: usize = 200;
const BILL_PATIENCE: Duration = Duration::from_secs(10);
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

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
        let grant = ClauseGrant { id, text, benefit, effective, months: own.months };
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
        let grant = ClauseGrant { id, text, benefit, effective, months };
        self.grant(&caller, &own.customer, GrantRequest::Clause(grant)).await
    }

    async fn top_up(&self, request: Request<TopUpRequest>) -> Result<Response<GrantReply>, Status> {
        let (caller, own) = caller::split(request)?;
        let (id, prepayment, amount) = (id_in(own.id)?, optional(own.prepayment), positive("amount", &own.amount)?);
        self.grant(&caller, &own.customer, GrantRequest::TopUp { id, prepayment, amount, is_automatic: false }).await
    }

    async fn set_auto_top_up(&self, request: Request<SetAutoTopUpRequest>) -> Result<Response<GrantReply>, Status> {
        let (caller, own) = caller::split(request)?;
        let (below, amount) = (positive("below", &own.below)?, positive("amount", &own.amount)?);
        let rule = Some(AutoTopUpDocument { below: below.to_string(), amount: amount.to_string(), limit: own.limit });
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
        amendment::check_may_amend(caller)?;
        let (context, root) = (&self.0, wire::account_in(root)?);
        let (reply, done) =
            amendment::commit(context, &root, || prepare(context, root.clone(), request.clone())).await?;
        let verdict = if done == Done::Unchanged { "same" } else { "changed" };
        Ok(Response::new(GrantReply { verdict: verdict.to_owned(), ..reply }))
    }
}

/// The reply without its verdict, and the command unless the request was already carried out.
async fn prepare(
    context: &Arc<Context>,
    root: AccountId,
    request: GrantRequest,
) -> Result<(GrantReply, Option<Command>), ApiError> {
    let (view, documents) = match request.needs_invoices() {
        true => after_pending_bills(context, &root).await?,
        false => (wire::read_of(context, &root, None).await?.1.view, Vec::new()),
    };
    let hierarchy = view.hierarchy(&root)?;
    let currency = amendment::newest_catalogue(context, &view, &hierarchy).await?.currency;
    let (current, blobs) = (hierarchy.calendar.cycle_at(caller::now(context)), context.catalogues.clone());
    let read = view.clone();
    let (amendment, clause) =
        texts::on_worker(context, move || read.grant_after(&root, (&request, &documents), current, blobs.as_ref()))
            .await?;

    let amount = match &clause.mechanism {
        Mechanism::Credit(own) => Some(own.amount),
        Mechanism::FixedDiscount(own) => Some(own.amount),
        Mechanism::Prepayment(own) => Some(own.amount),
        _ => None,
    };
    let reply = GrantReply {
        verdict: String::new(),
        clause: clause.id.to_string(),
        effective: clause.effective.to_string(),
        until: clause.until.map(|until| until.to_string()).unwrap_or_default(),
        amount: amount.map(|amount| amount.digits(currency)),
        warnings: amendment.warnings.iter().map(ToString::to_string).collect(),
    };
    Ok((reply, amendment.effective.map(|_| view.grant_command(amendment)).transpose()?))
}

/// The customer and the documents of its open cycles. A purchase bill that is ready is issued first, so that the result
/// of a grant does not depend on how quickly it follows a subscription.
async fn after_pending_bills(context: &Arc<Context>, root: &AccountId) -> Result<(Arc<View>, Vec<BillBody>), ApiError> {
    let (deadline, mut has_asked) = (Instant::now() + BILL_PATIENCE, false);
    while Instant::now() < deadline {
        let view = wire::read_of(context, root, None).await?.1.view;
        let cycles = view.cycles(root)?;
        if !has_asked && cycles.run.is_none() && view.awaits_purchase_bill(root)? {
            let cycle = cycles.calendar.cycle_at(view.stamp);
            let run = Command::StartBillingRun { root: root.clone(), cycle, cause: Cause::Purchases };
            shard_client::execute_in(context, slot_of(root.as_str()), &[run]).await?;
            has_asked = true;
        } else if let Some(documents) = billing::open_documents(context, &view, root).await? {
            return Ok((view, documents));
        }
        sleep(LOOK_INTERVAL).await;
    }
    Err(ApiError::unavailable(format!("a bill of '{root}' is still being computed; try again")))
}

fn id_in(id: String) -> Result<String, ApiError> {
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

fn optional(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}
