//! Lists and dismisses the unpriced usage of closed cycles.

use std::sync::Arc;

use reckoner_cluster::routing::books;
use reckoner_cluster::routing::context::Context;
use reckoner_core::placement::slot_of;
use reckoner_ledger::action::SlotAction;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{DismissUnpricedRequest, ListUnpricedReply, ListUnpricedRequest, UnpricedCycle};

use crate::api::receivables::books_wire::{PAGE_ROWS, first_slot, slots_from, token_after};
use crate::api::wire;

/// A page has slots of one shard.
pub async fn list(context: &Arc<Context>, request: ListUnpricedRequest) -> Result<ListUnpricedReply, ApiError> {
    let (only, mut reply) = (wire::cycle_in(&request.cycle)?, ListUnpricedReply::default());
    let (view, slots) = slots_from(context, first_slot(&request.page_token)?).await?;
    for slot in slots {
        reply.next_page_token = token_after(slot);
        for (customer, cycle, series) in view.slot(slot).into_iter().flat_map(|data| data.unpriced_cycles()) {
            if only.is_none_or(|only| only == cycle) {
                reply.cycles.push(UnpricedCycle { customer: customer.to_string(), cycle: cycle.to_string(), series });
            }
        }
        if reply.cycles.len() >= PAGE_ROWS {
            break;
        }
    }
    Ok(reply)
}

/// Returns the entry that was dismissed. It has no series if there was none.
pub async fn dismiss(context: &Arc<Context>, request: DismissUnpricedRequest) -> Result<UnpricedCycle, ApiError> {
    let root = wire::account_in(&request.customer)?;
    let cycle = wire::cycle_in(&request.cycle)?.ok_or_else(|| ApiError::invalid("specify the billing cycle"))?;
    let (_, read) = wire::read_of(context, &root, None).await?;
    read.view.root(&root)?;

    // A shard has entries only once every node knows this command.
    let series = read.view.unpriced_series(&root, cycle);
    if series > 0 {
        books::change(context, (slot_of(root.as_str()), SlotAction::DismissUnpriced { root, cycle })).await?;
    }
    Ok(UnpricedCycle { customer: request.customer, cycle: request.cycle, series })
}
