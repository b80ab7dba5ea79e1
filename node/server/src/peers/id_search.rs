//! Searches runs of record ids for the records of a batch. A run that is missing or damaged here is fetched from
//! another node first.

use std::sync::Arc;

use reckoner_shard::machine::invoicing::contents::ContentId;
use reckoner_shard::machine::metering::sealing::IdSearch;
use reckoner_shard::usage::id_runs::IdFindings;

use super::contents;
use super::resources::Resources;
use crate::base::workers;
use crate::store::run_index::RunIndex;

/// Carries out a search.
///
/// # Errors
/// A run cannot be read now. Trying again can help.
pub async fn search(resources: &Arc<Resources>, search: &IdSearch) -> Result<IdFindings, String> {
    let candidates = search.candidates().map(|(run, probes)| {
        let keys: Vec<[u64; 2]> = probes.map(|probe| probe.key).collect();
        (ContentId::of_id_run(run), keys)
    });
    let (mut reads, mut unreadable) = (Vec::new(), Vec::new());
    for (id, mut keys) in candidates.collect::<Vec<_>>() {
        let Some(index) = index_of(resources, id).await? else {
            unreadable.append(&mut keys);
            continue;
        };
        keys.retain(|key| index.may_have(*key));
        reads.extend((!keys.is_empty()).then_some((id, index, keys)));
    }
    if reads.is_empty() {
        return Ok(search.findings(Vec::new(), unreadable));
    }

    let own = resources.clone();
    let read = move || {
        let mut found = Vec::new();
        for (id, index, keys) in reads {
            let entries = index.find(own.bills.as_ref(), &id, &keys).map_err(|error| {
                // The next search reads the whole file, which repairs it or finds that it is lost.
                own.run_indexes.remove(&id.hash);
                format!("a file of record ids cannot be read: {error}")
            });
            found.extend(entries?);
        }
        Ok::<_, String>(found)
    };
    let found = workers::run(resources.workers.as_ref(), read).await.map_err(|lost| lost.to_string())??;
    Ok(search.findings(found, unreadable))
}

/// `None` if the run is lost on every node.
async fn index_of(resources: &Arc<Resources>, id: ContentId) -> Result<Option<Arc<RunIndex>>, String> {
    if let Some(index) = resources.run_indexes.get(&id.hash) {
        return Ok(Some(index));
    }
    let Some(run) = contents::read_unless_lost(resources, id).await? else { return Ok(None) };
    let built = workers::run(resources.workers.as_ref(), move || RunIndex::build(&run)).await;
    let index = Arc::new(built.map_err(|lost| lost.to_string())??);
    resources.run_indexes.insert(id.hash, index.clone());
    Ok(Some(index))
}
