//! The analysis service. It reads a customer's issued bills and estimates, and `reckoner_render::analysis` sums them.

use std::sync::Arc;

use reckoner_cluster::replica::actor::Read;
use reckoner_cluster::replica::billing;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_rating::invoicing::cycle::Status as CycleStatus;
use reckoner_rating::invoicing::kind::Kind;
use reckoner_render::analysis::savings::Savings;
use reckoner_render::analysis::variance::{self, CycleBills, Variance};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::rpc::analysis::Analysis;
use reckoner_sdk::proto::{
    CurrencyVariance, Saving, SavingsReply, SavingsRequest, VariancePart, VarianceReply, VarianceRequest,
};
use tonic::{Request, Response, Status};

use crate::access::caller;
use crate::api::invoicing::issued;
use crate::api::wire;

/// The cycles of one savings report.
const CYCLES_MAX: u32 = 120;

/// Serves the calls of `analysis.proto`.
pub struct AnalysisService(pub Arc<Context>);

impl Analysis for AnalysisService {
    async fn variance(&self, request: Request<VarianceRequest>) -> Result<Response<VarianceReply>, Status> {
        Ok(Response::new(variance(&self.0, request.into_inner()).await?))
    }

    async fn savings(&self, request: Request<SavingsRequest>) -> Result<Response<SavingsReply>, Status> {
        Ok(Response::new(savings(&self.0, request.into_inner()).await?))
    }
}

async fn variance(context: &Arc<Context>, request: VarianceRequest) -> Result<VarianceReply, ApiError> {
    let reader = BillReader::new(context, &request.customer, &request.payer).await?;
    let cycle = reader.cycle_in(&request.cycle)?;
    let against = wire::cycle_in(&request.against)?.unwrap_or(cycle.max(CycleId::FIRST.next()).previous());
    let (before, after) = (reader.bills(against).await?, reader.bills(cycle).await?);

    let variances = workers::run(context.workers.as_ref(), move || variance::variances(&before, &after)).await;
    let currencies = variances.map_err(|lost| ApiError::unavailable(lost.to_string()))?.into_iter().map(variance_out);
    Ok(VarianceReply { cycle: cycle.to_string(), against: against.to_string(), currencies: currencies.collect() })
}

fn variance_out(Variance { currency, before, after, parts }: Variance) -> CurrencyVariance {
    let part = |part: variance::VariancePart| VariancePart {
        cause: part.cause.name().to_owned(),
        subject: part.subject,
        amount: part.amount.digits(currency),
    };
    let [before, after, difference] = [before, after, Money(after.0 - before.0)].map(|sum| sum.digits(currency));
    let parts = parts.into_iter().map(part).collect();
    CurrencyVariance { currency: currency.to_string(), before, after, difference, parts }
}

async fn savings(context: &Arc<Context>, request: SavingsRequest) -> Result<SavingsReply, ApiError> {
    let reader = BillReader::new(context, &request.customer, &request.payer).await?;
    let (first, until) = (reader.read.view.cycles(&reader.root)?.first, reader.cycle_in(&request.until)?);
    let from = wire::cycle_in(&request.from)?.unwrap_or(first.min(until));
    if from > until || until.ordinal() - from.ordinal() >= CYCLES_MAX {
        return Err(ApiError::invalid(format!(
            "the cycles from {from} to {until} are not a valid period; choose 1 to {CYCLES_MAX} cycles"
        )));
    }

    let mut sums = Savings::default();
    for cycle in (from.ordinal()..=until.ordinal()).filter_map(CycleId::from_ordinal) {
        let bills = reader.bills(cycle).await?.valid;
        let added = workers::run(context.workers.as_ref(), move || {
            sums.add_cycle(&bills);
            sums
        });
        sums = added.await.map_err(|lost| ApiError::unavailable(lost.to_string()))?;
    }
    let savings = sums.rows().map(|(currency, kind, id, amount)| Saving {
        kind: kind.name().to_owned(),
        id: id.to_owned(),
        amount: amount.digits(currency),
        currency: currency.to_string(),
    });
    Ok(SavingsReply { from: from.to_string(), until: until.to_string(), savings: savings.collect() })
}

/// Reads all cycles from one view, so that a bill that is issued meanwhile counts once.
struct BillReader<'a> {
    context: &'a Arc<Context>,
    read: Read,
    root: AccountId,
    /// Empty for all payers.
    payer: &'a str,
}

impl<'a> BillReader<'a> {
    async fn new(context: &'a Arc<Context>, customer: &str, payer: &'a str) -> Result<BillReader<'a>, ApiError> {
        let root = wire::account_in(customer)?;
        let read = wire::read_of(context, &root, None).await?.1;
        if !payer.is_empty() && read.view.hierarchy(&root)?.payers().iter().all(|known| known.as_str() != payer) {
            let detail = format!("customer '{root}' has no payer '{payer:.128}'; name one of its payers, or none");
            return Err(Refusal::new(Reason::NotFound, detail).into());
        }
        Ok(BillReader { context, read, root, payer })
    }

    /// The current cycle if the text is empty.
    fn cycle_in(&self, text: &str) -> Result<CycleId, ApiError> {
        let current = || billing::current_cycle(&self.read.view, &self.root, caller::now(self.context));
        Ok(wire::cycle_in(text)?.map_or_else(current, Ok)?)
    }

    /// A cycle before the customer's start or after its end has no bills.
    async fn bills(&self, cycle: CycleId) -> Result<CycleBills, ApiError> {
        let (BillReader { context, read, root, payer }, mut bills) = (self, CycleBills::default());
        if read.view.cycle_status(root, cycle)? == CycleStatus::Never {
            return Ok(bills);
        }
        let rows = issued::of_cycle(context, &read.view, root, cycle).await?;
        for row in rows.iter().filter(|row| payer.is_empty() || row.envelope.payer.as_str() == *payer) {
            let list = if row.is_voided || row.kind == Kind::Void { &mut bills.cancelled } else { &mut bills.valid };
            list.push(issued::body_of(context, root, row).await?);
        }
        let estimates = issued::estimate(context, read, root, payer, Some(cycle)).await?;
        bills.valid.extend(estimates.into_iter().map(|(_, body)| body));
        Ok(bills)
    }
}
