//! Estimates one customer's bills in the order in which a close issues them.

use reckoner_cluster::replica::billing::{self, FoldScope};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::invoicing::kind::Kind;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;

use super::slots::SlotScan;
use crate::api::invoicing::issued;

/// The bills that `cycle` gets when the cycle `closed` is closed. The estimate of a correction assumes that it is
/// issued now, but a close issues it after its own bills, which may use up a credit.
pub(super) async fn bills(
    scan: &SlotScan,
    root: &AccountId,
    cycle: CycleId,
    closed: CycleId,
) -> Result<Vec<(Kind, BillBody)>, ApiError> {
    let (context, view, cycles) = (&scan.context, &scan.read.view, scan.view().cycles(root)?);
    let next_close = cycles.closing().unwrap_or(cycles.open);
    if cycle >= next_close || closed < next_close || billing::is_final(view, root, cycle)? {
        return issued::estimate(context, &scan.read, root, "", Some(cycle)).await;
    }

    let mut source = billing::source_alone(context, view, root, cycle, FoldScope::Now).await?;
    if source.fold.looks_at_balances() {
        let expected = billing::expected(context, view, root, next_close.next()).await?;
        let before = expected.iter().take_while(|postings| postings.terms.first != cycle).count();
        source.fold.expect(&expected[..before]);
    }
    let bills = workers::run(workers::for_size(context.workers.as_ref(), source.size()), move || source.estimates());
    let bills = bills.await.map_err(|lost| ApiError::unavailable(lost.to_string()))?;
    bills.map_err(|message| ApiError::Broken { message })
}
