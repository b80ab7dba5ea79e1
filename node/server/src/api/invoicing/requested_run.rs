//! Previews and issues the documents of a void or a one-off invoice. Every request is previewed first, so one whose
//! documents cannot be computed is rejected before it changes anything.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_cluster::peers::{blobs, history};
use reckoner_cluster::replica::billing::{self, FoldScope};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::invoicing::kind::{Cause, Kind};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{Bill, BillForm, Freshness, IssuedReply};
use reckoner_shard::machine::command::Command;
use reckoner_shard::machine::query::View;
use tokio::time::{Instant, sleep};

use super::close::{self, LOOK_INTERVAL};
use super::issued;
use crate::api::customers::texts::on_worker;
use crate::api::wire;

/// A bill run that a caller asks for.
pub struct RequestedRun<'a> {
    pub context: &'a Arc<Context>,
    pub root: &'a AccountId,
    pub cycle: CycleId,
    pub cause: Cause,
    pub form: BillForm,
    pub deadline: Instant,
}

/// The result that a run would have.
pub struct Preview {
    /// The customer with the run started.
    pub view: Arc<View>,
    pub bodies: Vec<BillBody>,
}

impl RequestedRun<'_> {
    /// `None` if an earlier copy of the request has started the run. [`Self::issue`] then returns its documents.
    pub async fn preview(&mut self) -> Result<Option<Preview>, ApiError> {
        let RequestedRun { context, root, cycle, deadline, .. } = *self;
        let view = loop {
            let read = close::read_upgraded(context, root, deadline).await?;
            let view = history::recalled(context, &read.view, root, |carried| carried.until > cycle).await?;
            if let Some(known) = view.cycles(root)?.repeated(cycle, &self.cause)? {
                self.cycle = known.cycle;
                return Ok(None);
            }
            blobs::catalogues_of(context, &view).await;
            let (root, cause, catalogues) = (root.clone(), self.cause.clone(), context.catalogues.clone());
            let start = move || Ok(view.with_run(&root, cycle, &cause, catalogues.as_ref()));
            match on_worker(context, start).await? {
                // Other bills of the customer are being issued.
                Err(busy) if busy.reason == Reason::CloseOldestFirst && Instant::now() < deadline => {
                    sleep(LOOK_INTERVAL).await
                }
                started => break Arc::new(started?),
            }
        };

        let source = billing::source(context, &view, root, cycle, FoldScope::Due).await?;
        let documents = on_worker(context, move || Ok(source.documents())).await?;
        let bodies = documents.map_err(|why| Refusal::new(Reason::InvalidValue, why))?.bodies;
        Ok(Some(Preview { view, bodies }))
    }

    /// The response to a request that changes nothing.
    pub fn show(&self, preview: &Preview, notes: Vec<String>) -> IssuedReply {
        let run = preview.view.run_of(self.root, self.cycle).map_or(Kind::Correction, |run| run.kind());
        let bill = |body: &BillBody| {
            let kind = match body.payer == preview.bodies[0].payer {
                true if body.is_void() => Kind::Void,
                true if body.refund.is_some() => Kind::Refund,
                true => run,
                false => Kind::Correction,
            };
            Bill { kind: kind.name().to_owned(), ..issued::estimate_out(kind, body, self.form) }
        };
        IssuedReply {
            state: "preview".to_owned(),
            bills: preview.bodies.iter().map(bill).collect(),
            notes,
            position: None,
        }
    }

    /// Starts the run, and waits for its documents until the deadline.
    pub async fn issue(self) -> Result<IssuedReply, ApiError> {
        let RequestedRun { context, root, cycle, cause, form, deadline } = self;
        let command = Command::StartBillingRun { root: root.clone(), cycle, cause };
        let made = close::made(context, root, cycle, &command, deadline).await?;
        if made.state == "issued" && made.bills.is_empty() {
            return Err(ApiError::unavailable("the customer's documents changed, so nothing was issued; try again"));
        }

        let (_, read) = wire::read_of(context, root, Some(Freshness { at_least: made.position })).await?;
        let mut bills = Vec::new();
        for of_cycle in made.bills.chunk_by(|one, next| one.cycle == next.cycle) {
            let cycle = wire::cycle_in(&of_cycle[0].cycle)?.unwrap_or(cycle);
            let numbers: BTreeSet<&String> = of_cycle.iter().map(|bill| &bill.number).collect();
            for bill in issued::of_cycle(context, &read.view, root, cycle).await? {
                if numbers.contains(&issued::number_of(&bill.envelope)) {
                    let body = issued::body_of(context, root, &bill).await?;
                    let credited_invoice_number = issued::credited_number(context, &read.view, &body).await?;
                    bills.push(Bill {
                        credited_invoice_number,
                        ..issued::issued_with_profile(&read.view, &body, &bill, form)
                    });
                }
            }
        }
        Ok(IssuedReply { state: made.state, bills, notes: Vec::new(), position: made.position })
    }
}
