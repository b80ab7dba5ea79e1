//! Reads bills and archived counters from this node's disk, for a fold.

use std::sync::Arc;

use bytes::Bytes;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::base::work_counts::BILL_READS;
use reckoner_core::content::ContentId;
use reckoner_core::placement::slot_of;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::body::codec;
use reckoner_shard::machine::invoicing::fold_source::NoSource;
use reckoner_shard::machine::query::View;

use crate::peers::resources::Resources;
use crate::store::bills::BillStore as _;

/// Rating a customer with larger bills takes much longer than reading them.
const CACHED_BILL_BYTES_MAX: usize = 16 << 10;

/// Why there is no source.
#[derive(Clone, Debug)]
pub enum FoldUnavailable {
    /// There will be none.
    Refused(Refusal),
    Catalogue(Hash),
    Content(ContentId),
}

impl From<NoSource> for FoldUnavailable {
    fn from(why: NoSource) -> Self {
        match why {
            NoSource::Refused(refusal) => FoldUnavailable::Refused(refusal),
            NoSource::BlobMissing(hash) => FoldUnavailable::Catalogue(hash),
        }
    }
}

/// A bill's body from this node's disk.
pub(super) fn body(
    resources: &Resources,
    view: &View,
    root: &AccountId,
    cycle: CycleId,
    hash: Hash,
) -> Result<BillBody, FoldUnavailable> {
    BILL_READS.add();
    decode(&content(resources, view, root, cycle, hash)?)
}

/// The same from memory, if it was read recently.
pub(super) fn cached_body(
    resources: &Resources,
    view: &View,
    root: &AccountId,
    cycle: CycleId,
    hash: Hash,
) -> Result<BillBody, FoldUnavailable> {
    BILL_READS.add();
    if let Some(cached) = resources.parsed_bills.get(&hash) {
        return Ok(BillBody::clone(&cached));
    }
    let bytes = content(resources, view, root, cycle, hash)?;
    let body = decode(&bytes)?;
    if bytes.len() <= CACHED_BILL_BYTES_MAX {
        resources.parsed_bills.offer(hash, || (Arc::new(body.clone()), bytes.len()));
    }
    Ok(body)
}

pub(super) fn decode(bytes: &[u8]) -> Result<BillBody, FoldUnavailable> {
    // Its hash is right, so it was written by a program that knows more.
    codec::decode(bytes)
        .map_err(|error| FoldUnavailable::Refused(Refusal::new(Reason::InvalidDocument, error.to_string())))
}

pub(super) fn content(
    resources: &Resources,
    view: &View,
    root: &AccountId,
    cycle: CycleId,
    hash: Hash,
) -> Result<Bytes, FoldUnavailable> {
    if let Some(bytes) = view.recalled_contents.get(&hash) {
        return Ok(bytes.clone().into());
    }
    let id = ContentId { cycle, slot: slot_of(root.as_str()), hash };
    // What is damaged is fetched anew.
    resources.bills.get(&id).ok().flatten().ok_or(FoldUnavailable::Content(id))
}
