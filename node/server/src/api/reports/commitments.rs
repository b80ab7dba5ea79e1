//! The commitments service. The list of all is joined from parts that the shards compute, and a page token is the
//! rank of the last commitment.

use std::cmp::Reverse;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::{StreamExt as _, stream};
use reckoner_cluster::replica::commitments;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::Timestamp;
use reckoner_core::base::wide::Rounding;
use reckoner_rating::standing::burn_down::BurnDown;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::commitments::Commitments;
use reckoner_sdk::proto::{
    CommitmentBurnDown, CommitmentFailure, CommitmentsPartReply, CommitmentsPartRequest, ListAllCommitmentsReply,
    ListAllCommitmentsRequest, ListCommitmentsReply, ListCommitmentsRequest,
};
use reckoner_shard::machine::query::View;
use tonic::{Request, Response, Status};

use super::slots::{CUSTOMERS_AT_ONCE, LEDGER_PART_CUSTOMERS, SlotScan, all_parts, keep_first};
use crate::access::caller;
use crate::api::wire;

/// Commitments of a page, by default and at most.
const PAGE_COMMITMENTS: (u32, u32) = (100, 10_000);

/// A part stops at the slot that brings it to so many customers with commitments, because each of them is rated.
const PART_CUSTOMERS: usize = 200;

const FAILURES_LISTED: usize = 100;

/// The forecast shortfall, the customer and the clause.
type Rank = (Reverse<Option<Money>>, String, String);

/// Serves the calls of `commitments.proto`.
pub struct CommitmentsService(pub Arc<Context>);

type Reply<T> = Result<Response<T>, Status>;

impl Commitments for CommitmentsService {
    async fn list(&self, request: Request<ListCommitmentsRequest>) -> Reply<ListCommitmentsReply> {
        let root = wire::account_in(&request.into_inner().customer)?;
        let view = wire::read_of(&self.0, &root, None).await?.1.view;
        let now = view.stamp.max(caller::now(&self.0));
        let mut commitments = rows_of(&self.0, (&view, &root), now).await.map_err(ApiError::from)?;
        commitments.sort_by_cached_key(rank_of);
        Ok(Response::new(ListCommitmentsReply { commitments }))
    }

    async fn list_all(&self, request: Request<ListAllCommitmentsRequest>) -> Reply<ListAllCommitmentsReply> {
        let request = request.into_inner();
        let (size, _) = page_in(&request)?;
        let mut reply = ListAllCommitmentsReply::default();
        for part in all_parts(&self.0, |client, slots| client.commitments_parts(request.clone(), slots)).await? {
            reply.total += part.total;
            keep_first(&mut reply.commitments, part.commitments, size + 1, rank_of);
            keep_first(&mut reply.failures, part.failures, FAILURES_LISTED, |failure| failure.customer.clone());
        }
        if reply.commitments.len() > size {
            reply.commitments.pop();
            let CommitmentBurnDown { forecast_shortfall, customer, clause, .. } = &reply.commitments[size - 1];
            let token = serde_json::json!([forecast_shortfall, customer, clause]).to_string();
            reply.next_page_token = URL_SAFE_NO_PAD.encode(token);
        }
        Ok(Response::new(reply))
    }

    async fn part(&self, request: Request<CommitmentsPartRequest>) -> Reply<CommitmentsPartReply> {
        Ok(Response::new(part(&self.0, request.into_inner()).await?))
    }
}

/// The size of a page, and the rank after which it starts.
fn page_in(request: &ListAllCommitmentsRequest) -> Result<(usize, Option<Rank>), ApiError> {
    let ListAllCommitmentsRequest { page_size, page_token } = request;
    let size = if *page_size == 0 { PAGE_COMMITMENTS.0 } else { PAGE_COMMITMENTS.1.min(*page_size) } as usize;
    if page_token.is_empty() {
        return Ok((size, None));
    }
    let texts = URL_SAFE_NO_PAD.decode(page_token).ok().and_then(|json| serde_json::from_slice(&json).ok());
    let [shortfall, customer, clause]: [String; 3] =
        texts.ok_or_else(|| wire::no_token(&format!("{page_token:.40}")))?;
    Ok((size, Some((Reverse(shortfall.parse().ok()), customer, clause))))
}

fn rank_of(row: &CommitmentBurnDown) -> Rank {
    (Reverse(row.forecast_shortfall.parse().ok()), row.customer.clone(), row.clause.clone())
}

async fn part(context: &Arc<Context>, request: CommitmentsPartRequest) -> Result<CommitmentsPartReply, ApiError> {
    let (size, after) = page_in(&request.list.unwrap_or_default())?;
    let first = request.slots.map_or(0, |slots| slots.first);
    let scan = SlotScan::begin(context, request.slots, LEDGER_PART_CUSTOMERS).await?;
    let (slots, customers) = scan.on_worker(move |scan| candidates(scan, first)).await?;

    let rate = |root: AccountId| {
        let scan = scan.clone();
        async move { (rows_of(&scan.context, (&scan.read.view, &root), scan.now).await, root) }
    };
    let results: Vec<_> = stream::iter(customers).map(rate).buffer_unordered(CUSTOMERS_AT_ONCE).collect().await;
    let (mut rows, mut failures) = (Vec::new(), Vec::new());
    for (result, root) in results {
        match result {
            Ok(of_customer) => rows.extend(of_customer),
            Err(refusal) => failures.push(CommitmentFailure { customer: root.to_string(), problem: refusal.detail }),
        }
    }

    let mut reply = CommitmentsPartReply { slots, total: rows.len() as u64, ..Default::default() };
    rows.retain(|row| after.as_ref().is_none_or(|after| rank_of(row) > *after));
    keep_first(&mut reply.commitments, rows, size + 1, rank_of);
    keep_first(&mut reply.failures, failures, FAILURES_LISTED, |failure| failure.customer.clone());
    Ok(reply)
}

/// The number of slots that a part covers from the `first`, and their customers that may have a commitment.
fn candidates(scan: &SlotScan, first: u32) -> (u32, Vec<AccountId>) {
    let mut customers = Vec::new();
    for data in scan.slots() {
        customers.extend(data.roots.iter().filter(|root| root.may_have_commitment()).map(|root| root.name().clone()));
        if customers.len() >= PART_CUSTOMERS {
            return (u32::from(data.slot.0) + 1 - first, customers);
        }
    }
    (scan.slot_count(), customers)
}

async fn rows_of(
    context: &Arc<Context>,
    (view, root): (&Arc<View>, &AccountId),
    now: Timestamp,
) -> Result<Vec<CommitmentBurnDown>, Refusal> {
    let Some((currency, all)) = commitments::burn_down(context, (view, root), now).await? else {
        return Ok(Vec::new());
    };
    Ok(all.iter().map(|burn_down| row(root, currency, burn_down)).collect())
}

fn row(root: &AccountId, currency: Currency, burn_down: &BurnDown) -> CommitmentBurnDown {
    let digits =
        |amount: Money| amount.round(currency.minor_unit() as i32, Rounding::HalfUp).unwrap_or(amount).digits(currency);
    let (floor, forecast) = (&burn_down.floor, burn_down.forecast);
    CommitmentBurnDown {
        customer: root.to_string(),
        clause: burn_down.clause.to_string(),
        currency: currency.to_string(),
        from: burn_down.period.from.date().to_string(),
        until: burn_down.period.until.date().to_string(),
        months_left: burn_down.cycles_left,
        committed: digits(floor.target),
        carried_in: digits(floor.carried_in),
        direct_spend: digits(burn_down.direct_spend),
        marketplace_spend: digits(burn_down.marketplace_spend),
        marketplace_cap: digits(burn_down.marketplace_cap),
        counted: digits(floor.counted),
        remaining: digits(floor.gap().max(Money::ZERO)),
        forecast: forecast.map(|year| digits(year.counted)).unwrap_or_default(),
        forecast_carried_out: forecast.map(|year| digits(year.carried_out())).unwrap_or_default(),
        forecast_shortfall: burn_down.shortfall().map(digits).unwrap_or_default(),
        monthly_needed: digits(burn_down.monthly_needed),
        remaining_years: digits(burn_down.remaining_years),
    }
}
