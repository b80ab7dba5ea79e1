//! Reserves invoice numbers for agreed bills, with one entry in the metadata group for all of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_core::base::id::Slot;
use reckoner_core::placement::slot_of;
use reckoner_raft::error::Error;
use reckoner_shard::machine::command::Command;
use reckoner_shard::machine::numbering::register::Reservations;
use reckoner_shard::machine::state::State;

use super::agreement::PlainOutcome;
use crate::background::moves::rebalancer;
use crate::metadata::command::Command as MetaCommand;
use crate::metadata::numbering::{PAUSED, UNRESERVED};
use crate::replica::folds::FoldOutcome;
use crate::replica::shard::Shard;
use crate::routing::context::Context;

/// Agreed bills on their way into the log.
#[derive(Default)]
pub struct BillBatch {
    pub roots: Vec<Arc<FoldOutcome>>,
    pub plain: Vec<PlainOutcome>,
    /// Must be proposed before the bills, even if there are none.
    pub preparation: Option<Command>,
    /// Why some bills were left out.
    pub obstacle: Option<String>,
}

impl BillBatch {
    /// Reserves the numbers that the bills need, and leaves out the bills that must wait for theirs.
    pub async fn with_numbers(mut self, context: &Arc<Context>, shard: &Shard) -> Result<BillBatch, Error> {
        if self.roots.is_empty() && self.plain.is_empty() {
            return Ok(self);
        }
        // Numbers are reserved in the order of the slots, so bills are issued in that order too.
        self.roots.sort_by_cached_key(|own| slot_of(own.billed.root.as_str()));
        let cluster = context.cluster;
        let (demand, mut batch) = shard.inspect(move |state| (self.demand(state, cluster), self)).await?;
        let Some((slots, requests)) = demand else {
            // Any entry makes the state machine load its catalogues.
            return Ok(BillBatch { preparation: Some(Command::Tick), ..BillBatch::default() });
        };
        if requests.slots.is_empty() {
            return Ok(batch);
        }

        let granted = reserve(context, requests.clone()).await.unwrap_or_else(|why| {
            batch.obstacle = Some(why);
            Reservations::default()
        });
        let short = requests.slots.iter().filter(|request| {
            let found = granted.slots.binary_search_by_key(&request.slot, |own| own.slot);
            !found.is_ok_and(|at| granted.slots[at].covers(request))
        });
        let short: BTreeSet<u32> = short.map(|request| request.slot).collect();
        let mut is_ready = slots.into_iter().map(|slot| slot.is_none_or(|slot| !short.contains(&slot.0.into())));
        batch.roots.retain(|_| is_ready.next() == Some(true));
        batch.plain.retain(|_| is_ready.next() == Some(true));
        batch.preparation = (!granted.slots.is_empty()).then_some(Command::GrantNumbers(granted));
        Ok(batch)
    }

    /// The slot of each of `roots` and then of `plain` if it needs numbers, and the requests of those slots.
    fn demand(&self, state: &State, cluster: u128) -> Option<(Vec<Option<Slot>>, Reservations)> {
        let mut demand = state.number_demand()?;
        let mut slots: Vec<Option<Slot>> = self.roots.iter().map(|own| demand.add_root(&own.billed)).collect();
        slots.extend(self.plain.iter().map(|own| demand.add_plain(own.slot, (own.cycle, own.cut), &own.bills)));
        Some((slots, demand.requests(cluster)))
    }
}

async fn reserve(context: &Arc<Context>, requests: Reservations) -> Result<Reservations, String> {
    // The metadata group decides. This check only keeps rejected requests out of its log.
    if context.meta.state().is_numbering_paused() {
        return Err(PAUSED.to_owned());
    }
    match rebalancer::propose(context, MetaCommand::ReserveNumbers(requests)).await {
        Ok(outcome) => Ok(outcome.numbers.unwrap_or_default()),
        Err(error) => Err(format!("{UNRESERVED}: {}", error.status().message())),
    }
}
