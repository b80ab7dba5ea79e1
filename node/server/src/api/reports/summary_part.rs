//! The summary of a cycle for some slots. Closed cycles and simple estimates are read in bulk. Every other customer is
//! estimated by itself, as for a caller who asks about it.

use std::sync::Arc;

use futures::{StreamExt as _, stream};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::customers::CycleState;
use reckoner_sdk::proto::{CycleSummary, SummaryPartRequest};
use reckoner_shard::machine::invoicing::batch_rater::BatchRater;
use reckoner_shard::machine::invoicing::forecast::Forecaster;
use reckoner_shard::machine::pages::issued_month::{IssuedMonth, MonthPages, ReaderMemory};
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::record::customer::Customer;
use reckoner_shard::machine::state::Blobs;

use super::slots::{CUSTOMER_PATIENCE, CUSTOMERS_AT_ONCE, SlotScan, top_in};
use super::summary_totals::{CustomerTotals, IssuedAmount, SummaryTotals};
use crate::api::invoicing::issued;
use crate::api::wire;

/// Customers of one part: under a second of work.
const PART_CUSTOMERS: usize = 8_000;

pub async fn compute(context: &Arc<Context>, request: SummaryPartRequest) -> Result<CycleSummary, ApiError> {
    let asked = request.summary.unwrap_or_default();
    let (cycle, by_service, top) = (wire::cycle_named(&asked.cycle)?, asked.by_service, top_in(asked.top));
    if cycle == CycleId::FIRST {
        return Err(ApiError::invalid(format!("cycle {cycle} has no cycle before it; specify a later cycle")));
    }
    let scan = SlotScan::begin(context, request.slots, PART_CUSTOMERS).await?;
    let (mut totals, others) = scan.on_worker(move |scan| in_bulk(scan, cycle, by_service, top)).await?;

    let one = |mut own: CustomerTotals| async {
        let late = || ApiError::unavailable(format!("its bills were not computed within {CUSTOMER_PATIENCE:?}"));
        let added = tokio::time::timeout(CUSTOMER_PATIENCE, by_itself(&scan, &mut own)).await;
        (added.unwrap_or_else(|_| Err(late())), own)
    };
    let mut others = stream::iter(others).map(one).buffer_unordered(CUSTOMERS_AT_ONCE);
    while let Some((added, own)) = others.next().await {
        totals.add(&own, added.err().map(|error| error.words().1));
    }
    Ok(CycleSummary { slots: scan.slot_count(), ..with_names(totals.finish(), &scan) })
}

/// Only the listed customers' profiles are read.
fn with_names(mut summary: CycleSummary, scan: &SlotScan) -> CycleSummary {
    let top = summary.currencies.iter_mut().flat_map(|totals| totals.largest.iter_mut().chain(&mut totals.changes));
    for row in top.chain(&mut summary.unpriced).chain(&mut summary.failed) {
        let profile = row.customer.parse().ok().and_then(|root| scan.view().listed_profile(&root).ok());
        row.name = profile.unwrap_or_default().name;
    }
    summary
}

/// The totals of the customers that can be read in bulk, and the empty totals of all others.
fn in_bulk(scan: &SlotScan, cycle: CycleId, by_service: bool, top: usize) -> (SummaryTotals, Vec<CustomerTotals>) {
    let (mut totals, mut others) = (SummaryTotals::new(top), Vec::new());
    let (rater, memory) = (&mut BatchRater::default(), &mut ReaderMemory::default());
    let (contents, blobs) = (|id: &_| scan.content(id), scan.context.catalogues.as_ref());
    for data in scan.slots() {
        let pages = [cycle.previous(), cycle].map(|own| MonthPages::read(data, own, &contents));
        let months = pages.each_ref().map(MonthPages::by_customer);
        let mut forecaster = Forecaster { view: scan.view(), data, blobs, rater };
        for root in data.roots.iter() {
            let state = scan.state(root, cycle);
            if state == CycleState::Absent {
                continue;
            }
            let is_behind = root.open() < cycle;
            let empty = || CustomerTotals::new(root.name().clone(), (cycle, state), is_behind, by_service);
            let mut own = empty();
            match from_slot(&mut forecaster, (&months, memory), root, &mut own) {
                Some(()) => totals.add(&own, None),
                None => others.push(empty()),
            }
        }
    }
    (totals, others)
}

/// `months` are the cycle before and the cycle itself.
fn from_slot(
    forecaster: &mut Forecaster<'_>,
    (months, memory): (&[IssuedMonth<'_>; 2], &mut ReaderMemory),
    root: &Customer,
    totals: &mut CustomerTotals,
) -> Option<()> {
    let mut unbilled = forecaster.bills(root, totals.cycle)?;
    for month in months {
        for bill in month.bills(root)? {
            if bill.is_shadow {
                unbilled.retain(|body| body.cycle != month.cycle());
                continue;
            }
            let body = totals.by_service.then(|| month.body(&bill, forecaster.blobs, memory));
            let amount = IssuedAmount { cycle: month.cycle(), kind: bill.kind, number: bill.number };
            match body {
                Some(body) => totals.add_issued_body(amount, &body?),
                None => totals.add_issued(amount, (&bill.payer, bill.currency), month.payable(&bill)?),
            }
        }
    }
    unbilled.retain(|body| !is_shadow(forecaster.view, root, body.cycle, forecaster.blobs));
    unbilled.iter().for_each(|body| totals.add_unbilled(body, false));
    Some(())
}

/// Shadow bills charge nobody, so a summary leaves them out, like their estimates.
fn is_shadow(view: &View, root: &Customer, cycle: CycleId, blobs: &dyn Blobs) -> bool {
    (root.wave().is_some() || root.settings().live_from.is_some())
        && view.is_shadow(root.name(), cycle, blobs) == Ok(true)
}

async fn by_itself(scan: &SlotScan, totals: &mut CustomerTotals) -> Result<(), ApiError> {
    let (context, cycle, root): (_, _, AccountId) = (&scan.context, totals.cycle, totals.customer.clone());
    let cycles = scan.view().cycles(&root)?;
    if totals.state != CycleState::Issued {
        scan.view().root(&root)?.check_not_halted()?;
    }
    let both = [cycle.previous(), cycle].into_iter().filter(|own| *own >= cycles.first);
    for cycle in both.clone() {
        for bill in issued::of_cycle(context, scan.view(), &root, cycle).await?.into_iter().filter(|own| !own.is_shadow)
        {
            let amount = IssuedAmount { cycle, kind: bill.kind, number: bill.envelope.number };
            totals.add_issued_body(amount, &issued::body_of(context, &root, &bill).await?);
        }
    }

    // A close also corrects older cycles that have late usage.
    let older = cycles.late.keys().copied().filter(|own| *own < cycle.previous() && totals.state != CycleState::Issued);
    let (view, blobs) = (scan.view(), context.catalogues.as_ref());
    for own in older.chain(both).filter(|own| view.is_shadow(&root, *own, blobs) != Ok(true)).collect::<Vec<_>>() {
        // Small estimates run on this thread, and must not delay usage when there are many.
        tokio::task::yield_now().await;
        for (_, body) in super::dry_run::bills(scan, &root, own, cycle).await? {
            totals.add_unbilled(&body, own < cycles.closing().unwrap_or(cycles.open));
        }
    }
    Ok(())
}
