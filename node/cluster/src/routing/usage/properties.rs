//! Decides whether the properties of records reach the log.

use bytes::Bytes;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::usage::segment::{Batch, PROPERTIES_FORMAT};
use reckoner_sdk::properties::check_batch;

use crate::routing::context::Context;

/// Whether a usage archive is recording, as far as this node knows.
pub fn are_kept(context: &Context) -> bool {
    context.meta.state().usage_archive().is_some_and(|setting| setting.is_recording)
}

/// Checks the properties in a client's batch. Returns the batch without them if no archive would keep them.
pub fn admit(context: &Context, batch: Bytes) -> Result<Bytes, Refusal> {
    if batch.first() != Some(&PROPERTIES_FORMAT) {
        return Ok(batch);
    }
    check_batch(&Batch::read(&batch)?)?;
    if are_kept(context) { Ok(batch) } else { Batch::without_properties(&batch).map(Bytes::from) }
}
