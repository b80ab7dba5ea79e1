//! Decides what a restored cluster may bill before the operator resumes it: only what a caller asks for.

use reckoner_core::base::time::Timestamp;
use reckoner_raft::error::Error;
use reckoner_rating::invoicing::kind::Cause;
use reckoner_shard::machine::invoicing::due::{Due, DueStep};

use crate::replica::shard::Shard;
use crate::routing::context::Context;

/// A node cannot tell until it has read its metadata, which names a new cluster id after a restore or a recovery.
pub(super) fn is_waiting(context: &Context) -> bool {
    let state = context.meta.state();
    state.cluster() != Some(context.cluster) || state.commerce().wait.is_some()
}

/// Removes the purchase runs that only the date has made due. Those of a repeated change go ahead, so that its bill
/// gets its original number.
pub(super) async fn drop_renewals(shard: &Shard, due: &mut Vec<Due>, now: Timestamp) -> Result<(), Error> {
    let is_purchase = |due: &Due| due.step == DueStep::BillingRun(Cause::Purchases);
    let slots: Vec<_> = due.iter().filter(|due| is_purchase(due)).map(|due| due.slot).collect();
    if slots.is_empty() {
        return Ok(());
    }
    let view = shard.view_of_slots(slots).await?.view;
    due.retain(|due| !is_purchase(due) || view.has_changed_since_purchases(&due.root, now));
    Ok(())
}
