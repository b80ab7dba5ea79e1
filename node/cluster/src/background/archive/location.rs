//! Opens the location of the usage archive, and checks that this node sees the one that its cluster has claimed.

use std::time::Duration;

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_files::archive::Archive;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::wording::count;
use tokio::time::timeout;

use crate::metadata::usage_archive::ArchiveSetting;
use crate::routing::context::Context;

/// How long the store may take to return the owner marker.
const MARKER_TIMEOUT: Duration = Duration::from_secs(10);

/// The setting, if this cluster may use its location.
pub(super) fn own_setting(context: &Context) -> Result<ArchiveSetting, ApiError> {
    let state = context.meta.state();
    let Some(setting) = state.usage_archive() else { return Err(no_archive()) };
    if !setting.belongs_to(context.cluster) {
        return Err(Refusal::new(Reason::PreconditionFailed, inherited(setting)).into());
    }
    Ok(setting.clone())
}

pub(super) fn no_archive() -> ApiError {
    let detail = "the cluster has no usage archive, so it keeps only totals; start one with 'archive set LOCATION'";
    Refusal::new(Reason::NotFound, detail).into()
}

/// Tells the operator of a restored or recovered cluster what to do.
pub fn inherited(setting: &ArchiveSetting) -> String {
    let old = &setting.location;
    format!(
        "the usage archive at {old} belongs to the cluster that this one was restored or recovered from, so records \
         wait on disk and no shard is removed; run 'archive set NEW --copy-from {old}' with a new location"
    )
}

/// The archive, for reading.
///
/// # Errors
/// The cluster has no archive of its own, or this node cannot connect to it.
pub fn open(context: &Context) -> Result<Archive, ApiError> {
    let setting = own_setting(context)?;
    context.usage_archive.connection(&setting.location).map_err(|why| ApiError::unavailable(unusable(context, &why)))
}

/// The archive, once its marker shows that it is this cluster's. A folder that the nodes do not share has none.
pub(super) async fn open_checked(context: &Context, setting: &ArchiveSetting) -> Result<Archive, String> {
    let result = check(context, &setting.location, context.usage_archive.connection(&setting.location)).await;
    *context.usage_archive.unusable.lock() = result.as_ref().err().cloned();
    result
}

/// Checks a location that is not the setting's yet.
pub async fn check_candidate(context: &Context, location: &str) -> Result<(), String> {
    check(context, location, context.usage_archive.connect(location)).await.map(drop)
}

/// Checks the setting's location again, and keeps the result for the status.
pub async fn probe(context: &Context) {
    match own_setting(context) {
        Ok(setting) => drop(open_checked(context, &setting).await),
        Err(_) => *context.usage_archive.unusable.lock() = None,
    }
}

async fn check(context: &Context, location: &str, archive: Result<Archive, String>) -> Result<Archive, String> {
    let archive = archive.map_err(|why| unusable(context, &why))?;
    let why = match owner(&archive, location).await {
        Ok(Some(owner)) if owner == context.cluster => return Ok(archive),
        Ok(Some(owner)) => format!("{location} belongs to cluster {owner:032x}"),
        Ok(None) => {
            format!("{location} lacks this cluster's file _owner; all nodes must see the same folder or bucket")
        }
        Err(why) => why,
    };
    Err(unusable(context, &why))
}

/// The cluster that has claimed a location.
pub(super) async fn owner(archive: &Archive, location: &str) -> Result<Option<u128>, String> {
    let patience = count(MARKER_TIMEOUT.as_secs() as usize, "second");
    let answer = timeout(MARKER_TIMEOUT, archive.owner()).await;
    answer.map_err(|_| format!("{location} did not respond within {patience}"))?.map_err(|error| error.to_string())
}

fn unusable(context: &Context, why: &str) -> String {
    format!("node {} cannot use the usage archive: {why}", context.node)
}
