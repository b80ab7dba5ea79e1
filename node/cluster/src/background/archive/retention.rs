//! Deletes the folders of cycles that are older than `keep_months` and closed for all customers.

use std::sync::Arc;

use reckoner_core::base::time::CycleId;
use reckoner_runtime::internal::OutboxRequest;

use super::{location, outboxes};
use crate::metadata::usage_archive::ArchiveSetting;
use crate::routing::context::Context;

/// The ordinal of the oldest cycle that has not expired. `None` if all are kept.
pub fn first_kept(current: CycleId, keep_months: u32) -> Option<u32> {
    (keep_months > 0).then(|| current.ordinal().saturating_sub(keep_months))
}

/// Fails with the reason why an expired cycle is still there.
pub async fn run(context: &Arc<Context>, setting: &ArchiveSetting, first_kept: u32) -> Result<(), String> {
    let archive = location::open_checked(context, setting).await?;
    let mut expired = archive.cycles().await.map_err(|error| error.to_string())?;
    expired.retain(|cycle| cycle.ordinal() < first_kept);
    if expired.is_empty() {
        return Ok(());
    }

    let request = OutboxRequest { with_open_cycle: true, ..OutboxRequest::default() };
    let outboxes = outboxes::ask_about_customers(context, request).await?;
    let open = outboxes.into_iter().filter_map(|outbox| outbox.open_cycle).min_by_key(|open| open.cycle);

    for (position, cycle) in expired.into_iter().enumerate() {
        if let Some(open) = open.as_ref().filter(|open| open.cycle <= cycle.ordinal()) {
            return Err(format!(
                "cycle {cycle} is not closed for customer '{}'; close it, or end the customer",
                open.customer
            ));
        }
        if position == 0 {
            // Waiting rows would bring the folder back.
            outboxes::publish_all(context).await?;
        }
        archive.delete_cycle(cycle).await.map_err(|error| error.to_string())?;
        tracing::info!(%cycle, "deleted the cycle's expired records from the usage archive");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cycle_is_kept_for_whole_months_after_its_end() {
        let ordinal = |cycle: &str| cycle.parse::<CycleId>().unwrap().ordinal();
        let first = |current: &str, months| first_kept(current.parse().unwrap(), months);
        assert_eq!(first("2026-10", 1), Some(ordinal("2026-09")));
        assert_eq!(first("2027-10", 13), Some(ordinal("2026-09")));
        assert_eq!(first("2027-11", 13), Some(ordinal("2026-10")));
        assert_eq!(first("2027-11", 0), None);
    }
}
