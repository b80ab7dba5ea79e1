//! Searches runs of record ids for the records of a batch. A run that is missing or damaged here is fetched from
//! another node first.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::ShardId;
use reckoner_core::content::ContentId;
use reckoner_core::usage::id_runs::{IdFindings, IdRuns, decode_ids, run_entries};
use reckoner_runtime::workers;
use reckoner_shard::machine::metering::deduplication::sealing::IdSearch;
use tokio::sync::OwnedRwLockReadGuard;

use super::contents;
use super::resources::Resources;
use crate::store::run_filters::ShardFilters;
use crate::store::run_index::RunIndex;

/// Carries out a search.
///
/// # Errors
/// A run cannot be read now. Trying again can help.
pub async fn search(resources: &Arc<Resources>, search: &IdSearch) -> Result<IdFindings, String> {
    // Newer runs come first. Each has the keys of its usage times, and then those that a filter has matched.
    let mut wanted = BTreeMap::<Reverse<u64>, (Vec<[u64; 2]>, Vec<[u64; 2]>)>::new();
    for (run, probes) in search.candidates() {
        wanted.entry(Reverse(run.number)).or_default().0.extend(probes.map(|probe| probe.key));
    }
    if let Some(shard) = search.at_any_time.filter(|_| !search.probes.is_empty()) {
        for (number, probe) in update_filters(resources, shard, &search.runs).await?.matches(&search.probes) {
            wanted.entry(Reverse(number)).or_default().1.push(probe.key);
        }
    }

    let (mut reads, mut unreadable) = (Vec::new(), Vec::new());
    for (Reverse(number), (mut keys, matched)) in wanted {
        let Ok(position) = search.runs.runs.binary_search_by_key(&number, |run| run.number) else { continue };
        let id = ContentId::of_id_run(&search.runs.runs[position]);
        let Some(index) = index_of(resources, id).await? else {
            unreadable.append(&mut keys);
            continue;
        };
        keys.extend(matched);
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

/// Adds a shard's new runs to its filters.
pub async fn update_filters(
    resources: &Arc<Resources>,
    shard: ShardId,
    runs: &IdRuns,
) -> Result<OwnedRwLockReadGuard<ShardFilters>, String> {
    let (filters, ids_max) = resources.run_filters.of(shard);
    let current = filters.clone().read_owned().await;
    if current.newest >= runs.newest {
        return Ok(current);
    }
    drop(current);

    let mut filters = filters.write_owned().await;
    for run in filters.missing(&runs.runs, ids_max).to_vec() {
        let Some(bytes) = contents::read_unless_lost(resources, ContentId::of_id_run(&run)).await? else { continue };
        let own = resources.clone();
        let add = move || {
            own.run_indexes.insert(run.hash, Arc::new(RunIndex::build(&bytes)?));
            filters.add(run, decode_ids(run_entries(&bytes)?).map(|id| { id.entry }.key));
            filters.newest = run.number;
            Ok::<_, String>(filters)
        };
        filters = workers::run(resources.workers.as_ref(), add).await.map_err(|lost| lost.to_string())??;
    }
    if filters.newest <= runs.newest {
        filters.newest = runs.newest;
        filters.trim(&runs.runs, ids_max).iter().for_each(|hash| resources.run_indexes.remove(hash));
    }
    Ok(filters.downgrade())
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
