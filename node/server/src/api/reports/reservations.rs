//! The reservations service. It rates a cycle as an estimate does, and reports the figures that the bill does not show.

use std::sync::Arc;

use reckoner_cluster::replica::billing::{self, FoldScope, Source};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{HOUR, Timestamp};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_rating::fold::reservation_report;
use reckoner_rating::invoicing::difference::after;
use reckoner_rating::reservations::report::{ReservationReport, ReservationRow};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::rpc::reservations::Reservations;
use reckoner_sdk::proto::{ListReservationsReply, ListReservationsRequest, ReservationSummary};
use tonic::{Request, Response, Status};

use crate::access::caller;
use crate::api::wire;

/// Serves the call of `reservations.proto`.
pub struct ReservationsService(pub Arc<Context>);

impl Reservations for ReservationsService {
    async fn list(&self, request: Request<ListReservationsRequest>) -> Result<Response<ListReservationsReply>, Status> {
        Ok(Response::new(list(&self.0, request.into_inner()).await?))
    }
}

async fn list(context: &Arc<Context>, request: ListReservationsRequest) -> Result<ListReservationsReply, ApiError> {
    let (root, named) = (wire::account_in(&request.customer)?, wire::cycle_in(&request.cycle)?);
    let view = wire::read_of(context, &root, None).await?.1.view;
    let now = view.stamp.max(caller::now(context));
    let cycle = named.map_or_else(|| billing::current_cycle(&view, &root, now), Ok)?;
    let source = billing::source(context, &view, &root, cycle, FoldScope::Now).await?;
    let is_open = cycle >= view.cycles(&root)?.open;
    drop(view);

    let pool = workers::for_size(context.workers.as_ref(), source.size());
    workers::run(pool, move || report(&source, now, is_open))
        .await
        .map_err(|lost| ApiError::unavailable(lost.to_string()))?
}

fn report(source: &Source, now: Timestamp, is_open: bool) -> Result<ListReservationsReply, ApiError> {
    let mut input = after(source.fold.input(), &source.earlier);
    let (calendar, currency) = (&input.hierarchy.calendar, input.catalogue.currency);
    // Usage can take all of an hour's budget before the hour is over.
    let until = calendar.instant(Timestamp((calendar.local(now).0.div_euclid(HOUR) + 1) * HOUR));
    if until < calendar.instants(input.cycle).until && is_open {
        (input.interim, input.until) = (true, until);
    }
    let report = reservation_report(&input).map_err(|error| ApiError::Broken { message: error.to_string() });
    let ReservationReport { reservations, total } = report?;

    let digits =
        |amount: Money| amount.round(currency.minor_unit() as i32, Rounding::HalfUp).unwrap_or(amount).digits(currency);
    let summary = |row: ReservationRow| ReservationSummary {
        id: row.id.to_string(),
        plan: row.plan.to_string(),
        account: row.owner.to_string(),
        category: row.category.name().to_owned(),
        seats: row.seats.to_string(),
        from: calendar.instant(row.term.from).to_string(),
        to: row.term.to.map(|to| calendar.instant(to).to_string()).unwrap_or_default(),
        budget: row.budget.to_string(),
        used: row.used.to_string(),
        utilisation: percentage(row.used.0, row.budget.0),
        covered: digits(row.savings.covered),
        coverage: percentage(row.savings.covered.0, row.savings.eligible.0),
        amortised_cost: digits(row.savings.amortised),
        saving: digits(row.savings.saving()),
    };
    Ok(ListReservationsReply {
        cycle: input.cycle.to_string(),
        currency: currency.to_string(),
        reservations: reservations.into_iter().map(summary).collect(),
        covered: digits(total.covered),
        coverage: percentage(total.covered.0, total.eligible.0),
        amortised_cost: digits(total.amortised),
        saving: digits(total.saving()),
    })
}

/// Empty if there is no `whole`.
fn percentage(part: i128, whole: i128) -> String {
    let hundredths = (whole > 0).then(|| multiply_divide(part, 10_000, whole, Rounding::HalfUp)).flatten();
    hundredths.map(|hundredths| format!("{}.{:02}", hundredths / 100, hundredths % 100)).unwrap_or_default()
}
