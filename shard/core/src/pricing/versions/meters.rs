//! The changes that a catalogue version may make to a meter: more attributes and a finer bucket.

use std::sync::Arc;

use crate::base::id::MeterId;
use crate::pricing::catalogue::{Catalogue, Meter};
use crate::pricing::document::Bucket;

/// The advice for any other change. A second meter with the same usage type would match the same records.
pub const DECLARE_ANOTHER: &str = "a meter can only gain attributes or a finer `bucket`; for any other change, \
                                          keep this meter and add one with another `id` and `usage_type`";

/// The difference between two consecutive versions of a meter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeterChange {
    /// The ordinal of the later version's first cycle.
    pub since: u32,
    pub bucket_before: Bucket,
    pub added_attributes: Vec<Arc<str>>,
}

impl Meter {
    /// Whether a later version may have these attributes. A carried gauge would keep its level in the old series
    /// for ever, and be billed beside the new ones.
    pub fn may_have_attributes(&self, next: &[impl AsRef<str>]) -> bool {
        let keeps_all = self.attributes.iter().all(|own| next.iter().any(|name| name.as_ref() == &**own));
        keeps_all && (next.len() == self.attributes.len() || !self.level.carry)
    }

    /// Whether a later version may have this bucket.
    pub fn may_have_bucket(&self, next: Bucket) -> bool {
        self.bucket <= next
    }
}

impl Catalogue {
    /// This catalogue version's definition of a meter.
    pub fn version_of(&self, meter: &MeterId) -> Option<&Meter> {
        self.meter_by_id(meter.as_str()).map(|index| self.meter(index))
    }

    /// The change that the `next` catalogue version makes to a meter, if any.
    pub fn meter_change(&self, next: &Catalogue, meter: &MeterId) -> Option<MeterChange> {
        let (before, after) = (self.version_of(meter)?, next.version_of(meter)?);
        let added = after.attributes.iter().filter(|name| !before.attributes.contains(name));
        let (since, added_attributes) = (next.effective.ordinal(), Vec::from_iter(added.cloned()));
        let is_changed = before.bucket < after.bucket || !added_attributes.is_empty();
        is_changed.then_some(MeterChange { since, bucket_before: before.bucket, added_attributes })
    }

    /// The meters that gain an attribute or a finer bucket in the `next` catalogue version.
    pub fn changed_meters(&self, next: &Catalogue) -> Vec<MeterId> {
        let ids = self.meters().iter().map(|meter| &meter.id);
        ids.filter(|id| self.meter_change(next, id).is_some()).cloned().collect()
    }

    /// A meter whose counters the `other` catalogue version would assign to the wrong times.
    pub fn meter_with_other_bucket(&self, other: &Catalogue) -> Option<&MeterId> {
        let differs = |meter: &&Meter| other.version_of(&meter.id).is_some_and(|own| own.bucket != meter.bucket);
        self.meters().iter().find(differs).map(|meter| &meter.id)
    }
}
