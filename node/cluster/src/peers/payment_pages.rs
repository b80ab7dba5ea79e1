//! Reads the payments that have left the memory of their payers. The rules are in the shard's
//! `shard/ledger/src/storage/stored_payments.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::content::ContentId;
use reckoner_ledger::storage::page::{PageId, StoredPayments};
use reckoner_ledger::storage::payer_table::PayerKey;
use reckoner_shard::machine::invoicing::history::HistoryPage;
use reckoner_shard::machine::state::SlotData;

use super::contents;
use super::resources::Resources;

/// What pages have of some payers of a slot, each named with its own pages. Each page is read once.
///
/// # Errors
/// No node that answers has a page, or this program cannot read it.
pub async fn read(
    resources: &Arc<Resources>,
    data: &SlotData,
    payers: &[(PayerKey, Vec<PageId>)],
) -> Result<BTreeMap<PayerKey, StoredPayments>, Refusal> {
    let mut by_page: BTreeMap<PageId, Vec<&PayerKey>> = BTreeMap::new();
    for (key, pages) in payers {
        pages.iter().for_each(|page| by_page.entry(*page).or_default().push(key));
    }

    let mut all: BTreeMap<PayerKey, StoredPayments> = BTreeMap::new();
    for (id, keys) in by_page {
        let Some(hash) = data.books.pages.get(&id) else { continue };
        let missing = |why| {
            let detail =
                format!("archived payments from before {} cannot be read: {why}; check the cluster's status", id.0);
            Refusal::new(Reason::ResourceExhausted, detail).with_next_step(NextStep::ShowCluster)
        };
        let content = ContentId { cycle: id.0.start().cycle(), slot: data.slot, hash: *hash };
        let page = HistoryPage::read(&contents::read(resources, content).await.map_err(missing)?)?;
        for key in keys {
            all.entry(key.clone()).or_default().append(page.payments_of(key)?);
        }
    }
    Ok(all)
}
