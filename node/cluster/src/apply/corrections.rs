//! Computes the corrections that retroactive amendments would issue. Nothing is stored.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_rating::body::bill::{BillBody, Source};
use reckoner_rating::invoicing::kind::Cause;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{CheckReply, Correction};
use reckoner_shard::machine::command::Command;
use reckoner_shard::machine::preview::amendment::AmendmentPreview;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::Blobs;

use super::checking::on_worker;
use crate::peers::history;
use crate::replica::billing::{self, FoldScope};
use crate::routing::context::Context;

/// The commands of a job for one shard, and the state that they would meet.
#[derive(Clone)]
pub struct ShardScript {
    pub view: Arc<View>,
    pub commands: Arc<[Command]>,
    pub catalogues: Arc<dyn Blobs + Send + Sync>,
    pub now: Timestamp,
}

impl ShardScript {
    /// Adds the corrections and warnings of a customer's amendments to `preview`.
    pub async fn preview_amendments(
        &self,
        context: &Arc<Context>,
        root: &AccountId,
        preview: &mut CheckReply,
    ) -> Result<(), ApiError> {
        let Some(mut amended) = self.amend(context, root).await? else { return Ok(()) };
        let first = amended.first;
        if self.view.cycles(root)?.is_stored(first) {
            let view = history::recalled(context, &self.view, root, |carried| carried.until > first).await?;
            amended = ShardScript { view, ..self.clone() }.amend(context, root).await?.unwrap_or(amended);
        }
        preview.warnings.extend(amended.until.map(|until| {
            format!(
                "the amendment for customer '{root}' applies until the contract version that starts in {until}; amend \
                 that version separately"
            )
        }));

        // A correction can make later ones due, and changes the balances that they see.
        let mut view = amended.view;
        while let Some(cycle) = next_due(&view, root, first)? {
            let started = Arc::new(view.with_run(root, cycle, &Cause::Late, context.catalogues.as_ref())?);
            let source = billing::source(context, &started, root, cycle, FoldScope::Due).await?;
            let documents = on_worker(context, move || source.documents()).await?;
            let bills = documents.map_err(|why| unbillable(cycle, &why))?.bodies;
            preview.corrections.extend(bills.iter().map(correction_out));
            view = started.with_bills(root, &bills)?;
        }
        Ok(())
    }

    async fn amend(&self, context: &Context, root: &AccountId) -> Result<Option<AmendmentPreview>, ApiError> {
        let (ShardScript { view, commands, catalogues, now }, root) = (self.clone(), root.clone());
        Ok(on_worker(context, move || view.with_amendments(&root, &commands, now, catalogues.as_ref())).await??)
    }
}

fn next_due(view: &View, root: &AccountId, first: CycleId) -> Result<Option<CycleId>, Refusal> {
    let cycles = view.cycles(root)?;
    Ok(cycles.late.range(first..cycles.open).find(|(_, late)| late.due).map(|(cycle, _)| *cycle))
}

fn unbillable(cycle: CycleId, why: &str) -> Refusal {
    let detail = format!("cycle {cycle} cannot be billed under the amended contract: {why}; change the amendment");
    Refusal::new(Reason::InvalidDocument, detail)
}

fn correction_out(bill: &BillBody) -> Correction {
    let clauses = bill.lines.iter().filter_map(|line| match &line.source {
        Source::Clause { clause, .. } => Some(clause.to_string()),
        _ => None,
    });
    Correction {
        customer: bill.root.to_string(),
        payer: bill.payer.to_string(),
        cycle: bill.cycle.to_string(),
        currency: bill.currency.to_string(),
        payable: bill.payable.digits(bill.currency),
        clauses: BTreeSet::from_iter(clauses).into_iter().collect(),
    }
}
