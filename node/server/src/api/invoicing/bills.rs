//! The bills service: estimates, closing, issued bills and why they are what they are.

use std::sync::Arc;
use std::time::Duration;

use reckoner_cluster::replica::actor::Read;
use reckoner_cluster::replica::billing;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_rating::invoicing::cycle;
use reckoner_rating::invoicing::kind::Kind;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::bills::Bills;
use reckoner_sdk::proto::{
    AllowanceReply, AllowanceRequest, Bill, BillsReply, CloseAllRequest, CloseProgress, CloseReply, CloseRequest,
    EstimateRequest, ExplainReply, ExplainRequest, ExportRequest, FilePart, GetUsageReply, GetUsageRequest,
    IssueRequest, ListBillsReply, ListBillsRequest, ListSubscriptionsReply, ListSubscriptionsRequest, OverviewReply,
    OverviewRequest, PartiesReply, PartiesRequest, PrintRequest, QueryUsageReply, QueryUsageRequest, RefundRequest,
    ShowBillsRequest, SubscriptionReply, SubscriptionRequest,
};
use reckoner_shard::machine::query::View;
use tokio::time::Instant;
use tokio_stream::StreamExt as _;
use tonic::codegen::BoxStream;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status};

use super::issued::{
    IssuedBillRow, body_of, by_number, credited_number, cycles_of, estimate, estimate_out, id_of, is_shadow,
    issued_with_profile, lost_cycle, number_of, of_cycle, page, pro_forma, summary,
};
use super::payment_status::PaymentStatuses;
use super::{allowance, bill_run, close, explain, overview, papers};
use crate::access::caller;
use crate::api::customers::subscriptions;
use crate::api::metering::usage_query;
use crate::api::wire;

/// The longest that a close waits for its bills in one call.
const CLOSE_WAIT: Duration = Duration::from_secs(50);

/// What is left of a caller's deadline for the way back.
const ANSWER_TIME: Duration = Duration::from_millis(300);

/// The service of bills.
pub struct BillsService(pub Arc<Context>);

impl BillsService {
    fn reply(&self, shard: ShardId, read: &Read, bills: Vec<Bill>) -> BillsReply {
        let position = wire::position_out(shard, read.position, self.0.meta.state().epoch());
        BillsReply { bills, position: Some(position) }
    }
}

/// When a call must be answered: the caller's own deadline less the way back, or the longest wait.
pub(in crate::api) fn deadline_of(metadata: &MetadataMap) -> Instant {
    let stated = metadata.get("grpc-timeout").and_then(|value| value.to_str().ok()).and_then(timeout_in);
    let wait = stated.map_or(CLOSE_WAIT, |stated| stated.saturating_sub(ANSWER_TIME).min(CLOSE_WAIT));
    Instant::now() + wait
}

/// Reads gRPC's own form of a timeout: digits and a unit.
fn timeout_in(value: &str) -> Option<Duration> {
    let (digits, unit) = value.split_at_checked(value.len().checked_sub(1)?)?;
    let count: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(count.checked_mul(3_600)?),
        "M" => Duration::from_secs(count.checked_mul(60)?),
        "S" => Duration::from_secs(count),
        "m" => Duration::from_millis(count),
        "u" => Duration::from_micros(count),
        "n" => Duration::from_nanos(count),
        _ => return None,
    })
}

impl Bills for BillsService {
    async fn estimate(&self, request: Request<EstimateRequest>) -> Result<Response<BillsReply>, Status> {
        let request = request.into_inner();
        let form = request.form();
        let root = wire::account_in(&request.customer)?;
        let is_current = request.cycle == "current";
        let named = if is_current { None } else { wire::cycle_in(&request.cycle)? };
        let (shard, read) = wire::read_of(&self.0, &root, request.freshness).await?;
        let cycle = if is_current {
            Some(billing::current_cycle(&read.view, &root, caller::now(&self.0)).map_err(ApiError::from)?)
        } else {
            named
        };
        let bodies = if request.pro_forma.is_empty() {
            estimate(&self.0, &read, &root, &request.payer, cycle).await?
        } else {
            let bodies = pro_forma(&self.0, &read, &root, &wire::group_in(&request.pro_forma)?, cycle).await?;
            bodies.into_iter().map(|body| (Kind::Anniversary, body)).collect()
        };
        let mut bills = Vec::with_capacity(bodies.len());
        for (kind, body) in &bodies {
            let shadow = is_shadow(&self.0, &read.view, &root, body.cycle).await.map_err(ApiError::from)?;
            bills.push(Bill { shadow, ..estimate_out(*kind, body, form) });
        }
        Ok(Response::new(self.reply(shard, &read, bills)))
    }

    async fn close(&self, request: Request<CloseRequest>) -> Result<Response<CloseReply>, Status> {
        let deadline = deadline_of(request.metadata());
        let request = request.into_inner();
        let root = wire::account_in(&request.customer)?;
        let cycle = wire::cycle_named(&request.cycle)?;
        Ok(Response::new(close::one(&self.0, &root, cycle, deadline).await?))
    }

    async fn issue(&self, request: Request<IssueRequest>) -> Result<Response<CloseReply>, Status> {
        let deadline = deadline_of(request.metadata());
        let request = request.into_inner();
        let root = wire::account_in(&request.customer)?;
        let cycle = wire::cycle_named(&request.cycle)?;
        Ok(Response::new(close::extra(&self.0, &root, (cycle, &request.credit_notes), deadline).await?))
    }

    async fn refund(&self, request: Request<RefundRequest>) -> Result<Response<CloseReply>, Status> {
        let deadline = deadline_of(request.metadata());
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(super::refund::refund(&self.0, &caller, (request, None, None), deadline).await?))
    }

    async fn close_all(&self, request: Request<CloseAllRequest>) -> Result<Response<BoxStream<CloseProgress>>, Status> {
        let (caller, request) = caller::split(request)?;
        let cycle = wire::cycle_named(&request.cycle)?;
        let progress = bill_run::start(self.0.clone(), cycle);
        let stream = progress.map(|step| step.map_err(Status::from));
        Ok(Response::new(caller.while_valid(&self.0, Box::pin(stream))))
    }

    async fn show(&self, request: Request<ShowBillsRequest>) -> Result<Response<BillsReply>, Status> {
        let (caller, request) = caller::split(request)?;
        let form = request.form();
        let root = wire::account_in(&request.customer)?;
        let cycle = wire::cycle_in(&request.cycle)?;
        if cycle.is_none() && request.number.is_empty() {
            return Err(ApiError::invalid("specify a cycle or a bill number").into());
        }
        let (shard, read) = wire::read_of(&self.0, &root, request.freshness).await?;
        let id = id_of(&self.0, &read.view, &root, request.number.clone()).await.map_err(ApiError::from)?;
        let wanted = |bill: &IssuedBillRow| {
            (request.payer.is_empty() || bill.envelope.payer.as_str() == request.payer)
                && (id.is_empty() || number_of(&bill.envelope) == id)
        };
        let found = match cycle {
            Some(cycle) => of_cycle(&self.0, &read.view, &root, cycle).await,
            None => by_number(&self.0, &read.view, &root, &request.number).await.map(|bill| vec![bill]),
        };
        let found: Vec<IssuedBillRow> = found.map_err(ApiError::from)?.into_iter().filter(wanted).collect();

        // A cycle that was closed without usage in time has no bill, and that is an answer.
        let issued_without = cycle.is_some_and(|asked| {
            let status = read.view.cycle_status(&root, asked);
            status == Ok(cycle::Status::Issued) && request.number.is_empty()
        });
        if found.is_empty() && !issued_without {
            return Err(ApiError::Refused(nothing_issued(&read.view, &root, cycle, &request.number)).into());
        }
        let mut bills = Vec::with_capacity(found.len());
        let mut statuses = PaymentStatuses::new(&self.0, &caller, &read.view, &root);
        for bill in &found {
            let body = body_of(&self.0, &root, bill).await?;
            let mut out = issued_with_profile(&read.view, &body, bill, form);
            out.credited_invoice_number = credited_number(&self.0, &read.view, &body).await?;
            statuses.add_to_bill(&mut out, bill, &body).await;
            bills.push(out);
        }
        Ok(Response::new(self.reply(shard, &read, bills)))
    }

    async fn list(&self, request: Request<ListBillsRequest>) -> Result<Response<ListBillsReply>, Status> {
        let (caller, request) = caller::split(request)?;
        let root = wire::account_in(&request.customer)?;
        let cycle = wire::cycle_in(&request.cycle)?;
        let (shard, read) = wire::read_of(&self.0, &root, request.freshness).await?;
        let (token, rows) = (&request.page_token, wire::page_rows(request.page_size));

        // Older months are read only until the page is full.
        let (mut found, mut lost) = (Vec::new(), Vec::new());
        for cycle in cycle.map_or_else(|| cycles_of(&read.view, &root), |one| Ok(vec![one])).map_err(ApiError::from)? {
            let bills = match of_cycle(&self.0, &read.view, &root, cycle).await {
                Ok(bills) => bills.into_iter(),
                Err(unreadable) => {
                    let row = lost_cycle(&self.0, &read.view, &root, cycle).await;
                    lost.push(row.ok_or_else(|| ApiError::from(unreadable))?);
                    continue;
                }
            };
            found
                .extend(bills.filter(|bill| request.payer.is_empty() || bill.envelope.payer.as_str() == request.payer));
            if page(&found, token, rows).is_some_and(|(_, next)| !next.is_empty()) {
                break;
            }
        }

        let (page, next_page_token) = page(&found, token, rows).ok_or_else(|| wire::no_token(token))?;
        let mut bills = Vec::with_capacity(page.len());
        let mut statuses = PaymentStatuses::new(&self.0, &caller, &read.view, &root);
        for bill in page {
            let mut out = summary(&self.0, &root, bill).await?;
            statuses.add_to_summary(&mut out, bill).await;
            bills.push(out);
        }

        // The last page has been through all months.
        if next_page_token.is_empty() {
            bills.append(&mut lost);
        }
        let position = wire::position_out(shard, read.position, self.0.meta.state().epoch());
        Ok(Response::new(ListBillsReply { bills, position: Some(position), next_page_token }))
    }

    async fn explain(&self, request: Request<ExplainRequest>) -> Result<Response<ExplainReply>, Status> {
        Ok(Response::new(explain::explain(&self.0, request.into_inner()).await?))
    }

    async fn get_usage(&self, request: Request<GetUsageRequest>) -> Result<Response<GetUsageReply>, Status> {
        Ok(Response::new(crate::api::metering::counters::get(&self.0, request.into_inner()).await?))
    }

    async fn query_usage(&self, request: Request<QueryUsageRequest>) -> Result<Response<QueryUsageReply>, Status> {
        Ok(Response::new(usage_query::query(&self.0, request.into_inner()).await?))
    }

    async fn change_subscription(
        &self,
        request: Request<SubscriptionRequest>,
    ) -> Result<Response<SubscriptionReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(subscriptions::change(&self.0, &caller, request).await?))
    }

    async fn list_subscriptions(
        &self,
        request: Request<ListSubscriptionsRequest>,
    ) -> Result<Response<ListSubscriptionsReply>, Status> {
        Ok(Response::new(subscriptions::list(&self.0, request.into_inner()).await?))
    }

    async fn print(&self, request: Request<PrintRequest>) -> Result<Response<BoxStream<FilePart>>, Status> {
        Ok(Response::new(papers::print(&self.0, request.into_inner()).await?))
    }

    async fn parties(&self, request: Request<PartiesRequest>) -> Result<Response<PartiesReply>, Status> {
        Ok(Response::new(papers::parties(&self.0, &request.into_inner().customer).await?))
    }

    async fn overview(&self, request: Request<OverviewRequest>) -> Result<Response<OverviewReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(overview::overview(&self.0, &caller, request).await?))
    }

    async fn export(&self, request: Request<ExportRequest>) -> Result<Response<BoxStream<FilePart>>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(papers::export(&self.0, caller, request).await?))
    }

    async fn allowance(&self, request: Request<AllowanceRequest>) -> Result<Response<AllowanceReply>, Status> {
        Ok(Response::new(allowance::allowance(&self.0, request.into_inner()).await?))
    }
}

/// Why no bill was found, and what to do.
fn nothing_issued(view: &View, root: &AccountId, cycle: Option<CycleId>, number: &str) -> Refusal {
    let Some(cycle) = cycle else {
        return Refusal::new(
            Reason::NotFound,
            format!("customer '{root}' has no bill {number}; list the customer's bills to find the number"),
        );
    };
    let why = match view.cycle_status(root, cycle) {
        Err(refusal) => return refusal,
        Ok(cycle::Status::Never) => "the customer started after this cycle, or ended before it",
        Ok(cycle::Status::Closing) => "the cycle's bills are still being computed; try again",
        Ok(cycle::Status::Issued) => "list the customer's bills to see which exist",
        Ok(_) => "the cycle is not closed; request an estimate, or close the cycle first",
    };
    Refusal::new(Reason::NotFound, format!("customer '{root}' has no matching bill for {cycle}: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_read_as_grpc_writes_them() {
        fn check(value: &str, expected: Option<Duration>) {
            assert_eq!(timeout_in(value), expected, "{value}");
        }
        check("10S", Some(Duration::from_secs(10)));
        check("1500m", Some(Duration::from_millis(1500)));
        check("2M", Some(Duration::from_secs(120)));
        check("7u", Some(Duration::from_micros(7)));
        check("S", None);
        check("", None);
        check("10x", None);
    }
}
