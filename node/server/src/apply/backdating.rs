//! Recognises a catalogue version that only adds prices. It may take effect in closed cycles, so a job does not compare
//! it with newer versions or hold up closes for it. Each shard checks the same rule when it activates the version.

use std::sync::Arc;

use reckoner_shard::base::formats::SECOND_MACHINE;
use reckoner_shard::machine::state::Blobs as _;
use reckoner_shard::pricing::catalogue::Catalogue;

use super::upgrade::cluster_supports;
use crate::base::error::ApiError;
use crate::peers::blobs;
use crate::routing::context::Context;
use crate::store::content::Hash;

pub async fn is_allowed(context: &Arc<Context>, catalogue: &Catalogue) -> Result<bool, ApiError> {
    let Some(base) = version_at(context, catalogue, catalogue.effective.ordinal()).await? else { return Ok(false) };
    let Some(newest) = version_at(context, catalogue, u32::MAX).await? else { return Ok(false) };
    Ok(catalogue.may_be_backdated(&base, &newest) && cluster_supports(context, SECOND_MACHINE).await)
}

/// The registered version of the same catalogue that applies to a cycle.
pub(super) async fn version_at(
    context: &Arc<Context>,
    of: &Catalogue,
    cycle: u32,
) -> Result<Option<Arc<Catalogue>>, ApiError> {
    let state = context.meta.state();
    let rows = state.catalogues().iter().filter(|row| row.name == of.name.as_str() && row.effective <= cycle);
    let Some(Ok(hash)) = rows.max_by_key(|row| row.effective).map(|row| Hash::try_from(&row.hash[..])) else {
        return Ok(None);
    };
    blobs::catalogue(context, &hash).await.map_err(ApiError::unavailable)?;
    Ok(context.catalogues.catalogue(&hash))
}
