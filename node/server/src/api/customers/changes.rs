//! The changes service: documents and prices that are merged into the current versions, and previews of them.

use std::sync::Arc;

use parking_lot::Mutex;
use prost::Message as _;
use reckoner_cluster::apply::{merge, opening, price_change, upgrade};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::CatalogueName;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::rules::Feature;
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::pricing::document::price::{ChangeDocument, PriceChange, Rates, TierDocument};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::JobDocument;
use reckoner_sdk::proto::rpc::changes::Changes;
use reckoner_sdk::proto::{
    CheckReply, CheckRequest, CheckTextRequest, CheckUsageReply, CheckUsageRequest, JobReply, PriceTier,
    SetPriceRequest, SubmitRequest,
};
use tonic::{Request, Response, Status};

use super::jobs::{self, Change};
use super::{account_names, import, retroactive, texts};
use crate::access::caller::{self, Caller};
use crate::api::metering::dry_run;

pub struct ChangesService(pub Arc<Context>);

impl Changes for ChangesService {
    async fn submit(&self, request: Request<SubmitRequest>) -> Result<Response<JobReply>, Status> {
        let (caller, request) = caller::split_conditional(request)?;
        Ok(Response::new(submit(&self.0, &caller, request).await?))
    }

    async fn check(&self, request: Request<CheckRequest>) -> Result<Response<CheckReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(check(&self.0, &caller, request).await?))
    }

    async fn check_text(&self, request: Request<CheckTextRequest>) -> Result<Response<CheckReply>, Status> {
        let (caller, CheckTextRequest { text, retroactive }) = caller::split(request)?;
        let _room = texts::room(&self.0, &text)?;
        let documents = texts::all(&self.0, text).await?.stated;
        documents.iter().try_for_each(|document| jobs::check_grant(&caller, document))?;
        Ok(Response::new(check(&self.0, &caller, CheckRequest { documents, retroactive }).await?))
    }

    async fn check_usage(&self, request: Request<CheckUsageRequest>) -> Result<Response<CheckUsageReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(dry_run::check(&self.0, &caller, request).await?))
    }

    async fn set_price(&self, request: Request<SetPriceRequest>) -> Result<Response<JobReply>, Status> {
        let (caller, request) = caller::split_conditional(request)?;
        Ok(Response::new(set_price(&self.0, &caller, request).await?))
    }
}

/// Applies documents of any kind, and waits for their job.
pub(super) async fn submit(
    context: &Arc<Context>,
    caller: &Caller,
    request: SubmitRequest,
) -> Result<JobReply, ApiError> {
    let documents = &request.documents;
    documents.iter().try_for_each(|document| jobs::check_grant(caller, document))?;

    // An amendment whose corrections cannot be computed is rejected before it changes anything.
    let is_repeated = || context.meta.state().job(&caller.job_id(request.job.clone())).is_some();
    let mut preview = match request.retroactive && !is_repeated() {
        true => retroactive::preview(context, caller, documents).await?,
        false => CheckReply::default(),
    };
    let mut reply = commit(context, caller, &request).await?;
    match reply.steps.iter_mut().find_map(|step| step.refusal.as_mut()) {
        Some(refusal) if refusal.reason == Reason::EffectiveTooEarly.code() && !request.retroactive => {
            preview = retroactive::preview_rejected(context, caller, documents, &mut refusal.detail).await;
        }
        Some(_) => return Ok(reply),
        None => (),
    }
    preview.warnings.retain(|warning| !reply.warnings.contains(warning));
    reply.warnings.append(&mut preview.warnings);
    Ok(JobReply { corrections: preview.corrections, ..reply })
}

async fn commit(context: &Arc<Context>, caller: &Caller, request: &SubmitRequest) -> Result<JobReply, ApiError> {
    let documents = &request.documents;
    let content = documents.iter().map(|document| &document.json[..]);
    let confirmation = request.retroactive.then_some(&b"retroactive"[..]);
    let change = Change::new(request.job.clone(), request.wait_ms, content.chain(confirmation));
    let changes_catalogue = documents.iter().any(|document| merge::changes_catalogue(&document.kind));
    let _turn = if changes_catalogue { Some(context.job_queue.catalogue_merges.lock().await) } else { None };
    let kept = &Mutex::new(Vec::new());
    let prepare = || async move {
        let (mut merged, notes) = merge::documents(context, documents, caller::now(context).cycle()).await?;
        if request.retroactive {
            retroactive::confirm(context, &mut merged).await?;
        }
        *kept.lock() = notes;
        Ok(merged)
    };
    let mut reply = jobs::commit(context, caller, change, prepare).await?;
    if reply.state != "refused" {
        reply.warnings.append(&mut kept.lock());
    }
    Ok(reply)
}

/// A token that may only read can run this, because `diff` does.
async fn check(context: &Arc<Context>, caller: &Caller, request: CheckRequest) -> Result<CheckReply, ApiError> {
    let documents = &request.documents;
    documents.iter().try_for_each(|document| jobs::check_reach(caller, document))?;
    let (mut merged, kept) = merge::documents(context, documents, caller::now(context).cycle()).await?;
    if request.retroactive {
        retroactive::confirm(context, &mut merged).await?;
    }
    let catalogues =
        merged.iter().filter(|document| document.kind == "Catalogue").map(|document| document.json.clone());
    let catalogues = catalogues.collect();
    match preview(context, caller, merged).await {
        Ok(reply) => Ok(CheckReply { catalogues, warnings: [reply.warnings, kept].concat(), ..reply }),
        Err(ApiError::Refused(mut refusal)) if refusal.reason == Reason::EffectiveTooEarly && !request.retroactive => {
            let preview = retroactive::preview_rejected(context, caller, documents, &mut refusal.detail).await;
            jobs::list_corrections(&preview.corrections, &mut refusal.detail);
            Err(refusal.with_next_step(preview.corrections.first().map(|_| NextStep::AmendRetroactively)).into())
        }
        Err(error) => Err(error),
    }
}

async fn preview(
    context: &Arc<Context>,
    caller: &Caller,
    mut documents: Vec<JobDocument>,
) -> Result<CheckReply, ApiError> {
    // A real job would be merged again, so only the caller's own condition counts.
    documents.iter_mut().for_each(|document| document.etags.clear());
    jobs::pin_version(caller, &mut documents)?;
    account_names::check(context, caller, &documents).await?;
    opening::preview(context, &documents).await.map_err(|error| jobs::hide_others(caller, error))
}

async fn set_price(context: &Arc<Context>, caller: &Caller, request: SetPriceRequest) -> Result<JobReply, ApiError> {
    import::check_kind(caller, "Catalogue")?;
    let name = &CatalogueName::new(&request.name).map_err(|error| ApiError::invalid(error.to_string()))?;
    let price = &price_change_in(&request)?;
    let prepare = || async move {
        let (cycles, price) = ((price.change.from.cycle(), caller::now(context).cycle()), price.clone());
        let is_recorded = upgrade::is_supported(context, Feature::RecordedAdditions).await;
        let edit = merge::edit(context, name, cycles, move |history| price_change::apply(&price, history, is_recorded));
        Ok(Vec::from_iter(edit.await?.into_values()))
    };
    if request.dry_run {
        let warnings = preview(context, caller, prepare().await?).await?.warnings;
        return Ok(JobReply { state: "planned".to_owned(), warnings, ..JobReply::default() });
    }
    let content = SetPriceRequest { wait_ms: 0, ..request.clone() }.encode_to_vec();
    let change = Change::new(request.job, request.wait_ms, [&content[..]]);
    let _turn = context.job_queue.catalogue_merges.lock().await;
    jobs::unless_refused(jobs::commit(context, caller, change, prepare).await?)
}

fn price_change_in(SetPriceRequest { sku, from, rate, tiers, .. }: &SetPriceRequest) -> Result<PriceChange, ApiError> {
    if rate.is_empty() == tiers.is_empty() {
        return Err(ApiError::invalid("set exactly one of `rate` and `tiers`"));
    }
    let cycle = from.parse::<CycleId>().ok();
    let Some(from) = cycle.map(CycleId::start).or_else(|| from.parse::<Timestamp>().ok()).filter(|at| at.0 % DAY == 0)
    else {
        let forms = "a day such as 2026-09-16, or a billing cycle such as 2026-10";
        return Err(ApiError::invalid(format!("`from` is '{from:.64}', but it must be {forms}")));
    };
    let given = |text: &String| (!text.is_empty()).then(|| text.clone());
    let tier = |PriceTier { up_to, rate, flat }: &PriceTier| TierDocument {
        up_to: given(up_to),
        rate: given(rate),
        flat: given(flat),
        percent: None,
        block: None,
        cap: None,
    };
    let change = ChangeDocument { from, rate: given(rate), tiers: tiers.iter().map(tier).collect() };
    Ok(PriceChange { id: sku.clone(), change, is_by_cycle: cycle.is_some(), replaced: Rates::default() })
}
