//! Drops the attributes that a record brings before its meter has them. Producers can then be updated ahead of a meter
//! version, and earlier cycles keep their series: a gauge or a maximum that was split in two would be billed twice.

use reckoner_core::usage::series::{Dimensions, definition_of, dimensions_hash, series_hash};

use super::record::Record;
use super::target::Target;
use crate::machine::state::SlotData;

/// The dimensions under which a record counts in its cycle, or `None` if those are the ones that it was sent with.
#[inline]
pub(super) fn dimensions_in_cycle(data: &SlotData, record: &Record<'_>, owner: &Target) -> Option<Dimensions> {
    if data.meters[usize::from(owner.meter)].changes.is_empty() { None } else { reduced(data, record, owner) }
}

/// The hash of the series that a record counts in. A resent record is a duplicate with or without early attributes.
#[inline]
pub(super) fn series_hash_in_cycle(data: &SlotData, record: &Record<'_>, owner: &Target) -> u64 {
    let Some(dimensions) = dimensions_in_cycle(data, record, owner) else { return owner.series_hash(data) };
    let account = &data.series.members[owner.member as usize].account;
    series_hash(account.as_str(), dimensions_hash(&definition_of(&dimensions)))
}

fn reduced(data: &SlotData, record: &Record<'_>, owner: &Target) -> Option<Dimensions> {
    let meter = &data.meters[usize::from(owner.meter)];

    // A record that is spread into the new version's cycle needs its attributes there. Splitting a sum is harmless.
    let cycle = meter.last_cycle(record.start, record.end, data.roots[owner.root(data)].calendar());
    meter.changes_after(cycle).next()?;

    let sent = match record.definition {
        Some(definition) => definition,
        None => &definition_of(&data.series.metrics[owner.metric? as usize].dimensions),
    };
    let kept = || sent.attributes.iter().filter(|(name, _)| !meter.gains_after(cycle, name));
    (kept().count() < sent.attributes.len()).then(|| Dimensions {
        service: sent.service.to_owned(),
        usage_type: sent.usage_type.to_owned(),
        operation: sent.operation.to_owned(),
        region: sent.region.to_owned(),
        attributes: kept().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
    })
}
