//! Keeps documents with new fields out of a cluster that still has nodes of an older release. Those could not read
//! them.

use reckoner_shard::billing::bill::FIRST_MACHINE;

use crate::base::error::ApiError;
use crate::drive::admin::versions;
use crate::routing::context::Context;

/// The fields that came with machine version 2: as canonical JSON has them, and as people know them.
const FIELDS: &[(&str, &str)] = &[
    (r#""tax":"per_"#, "rounding.tax"),
    (r#""treatment":"#, "treatment"),
    (r#","reason":"#, "reason"),
    (r#""numbering":{"#, "issuer.numbering"),
    (r#""e_invoice":true"#, "e_invoice"),
    (r#""e_invoice":false"#, "e_invoice"),
    (r#""Tax":""#, "words.Tax"),
    (r#""Reason":""#, "words.Reason"),
];

/// Checks the canonical JSON of some documents.
///
/// # Errors
/// One has a field that a node may not know.
pub async fn check(context: &Context, documents: &[&[u8]]) -> Result<(), ApiError> {
    let is_used = |json: &str| documents.iter().any(|own| str::from_utf8(own).is_ok_and(|own| own.contains(json)));
    let Some((_, field)) = FIELDS.iter().find(|(json, _)| is_used(json)) else { return Ok(()) };

    // A shard switches only when every node can follow, so it can answer while a node is down.
    for shard in context.shards.all() {
        if shard.view(None).await.is_ok_and(|read| read.view.machine > FIRST_MACHINE) {
            return Ok(());
        }
    }
    if versions::supported_by_all(context).await > Some(FIRST_MACHINE) {
        return Ok(());
    }
    Err(ApiError::unavailable(format!(
        "the field `{field}` needs every node to run this release, but one is older or does not answer; finish the \
         upgrade and try again"
    )))
}
