//! Writes the pages and invoices that state machines have queued. The log can make them again, so they may wait for a
//! moment and share one flush.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use reckoner_runtime::workers;
use reckoner_sdk::task;

use crate::peers::resources::Resources;

const DELAY: Duration = Duration::from_millis(50);

/// If the write fails, the next one or the next snapshot tries again.
pub(super) fn write_soon(resources: &Arc<Resources>) {
    if resources.bills.is_write_planned.swap(true, Ordering::SeqCst) {
        return;
    }
    let resources = Arc::downgrade(resources);
    task::spawn(async move {
        tokio::time::sleep(DELAY).await;
        let Some(resources) = resources.upgrade() else { return };
        let bills = resources.bills.clone();
        bills.is_write_planned.store(false, Ordering::SeqCst);
        if let Ok(Err(error)) = workers::run(resources.workers.as_ref(), move || bills.write_queue()).await {
            tracing::warn!(%error, "could not write archive pages; they stay in memory until a retry succeeds");
        }
    });
}
