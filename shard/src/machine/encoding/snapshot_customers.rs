//! Writes and restores the customers of a slot that are not plain.
//!
//! A slot that packs its customers writes each one packed if it can be, whichever form it has in memory. Replicas
//! therefore write equal bytes. Such a slot lists each time zone once.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::snapshot_root::{hierarchy_from_wire, hierarchy_to_wire, row_from_wire, row_to_wire};
use super::wire_state::{self, SlotPart};
use super::wire_values::text;
use crate::base::calendar::Calendar;
use crate::machine::customers::packed_root::compress;
use crate::machine::customers::roots::{Root, Roots};
use crate::machine::state::{FrozenCounters, SlotData};

/// A customer may have a million accounts, so each one is a part of its own.
pub(super) fn write_customers(roots: &Roots, put: &mut dyn FnMut(SlotPart)) {
    let mut zones: BTreeMap<&[u8], u32> = BTreeMap::new();
    for root in (0..roots.len() as u32).map(|number| &roots[number]) {
        let of_bytes = |packed| wire_state::Root { packed, ..Default::default() };
        let mut row = match root {
            Root::Plain(_) => continue,
            Root::Packed(packed) => of_bytes(packed.bytes.to_vec()),
            Root::Exception(row) if roots.packs() && row.can_be_packed() => of_bytes(compress(row)),
            Root::Exception(row) => row_to_wire(row),
        };
        let (mut parts, mut part) = (root.hierarchy().parts(), SlotPart::default());
        if roots.packs() && !root.calendar().is_default() {
            let (zone, count) = (root.calendar().packed_zone(), zones.len() as u32);
            let position = *zones.entry(zone).or_insert(count);
            part.zones.extend((position == count).then(|| zone.to_vec()));
            (row.zone, row.billing_day) = (Some(position), std::mem::take(&mut parts.calendar).day().into());
        }
        row.hierarchy = Some(hierarchy_to_wire(parts));
        part.roots.push(row);
        put(part);
    }
}

pub(super) fn restore_customer(roots: &mut Roots, mut row: wire_state::Root, zones: &[Vec<u8>]) -> Result<u32, String> {
    let mut hierarchy = hierarchy_from_wire(&row.hierarchy.take().ok_or("a customer's hierarchy is missing")?)?;
    if let Some(position) = row.zone {
        let zone = zones.get(position as usize).ok_or("a customer's time zone is missing")?;
        hierarchy.calendar = Calendar::from_packed_zone(row.billing_day.try_into().map_err(text)?, zone)?;
    }
    let bytes = row.unpack()?;
    let row = row_from_wire(&row, Arc::new(hierarchy))?;
    Ok(match !bytes.is_empty() && row.can_be_packed() {
        true => roots.push_packed(&row, &bytes),
        false => roots.push(Root::Exception(Arc::new(row))),
    })
}

/// Every root with a billing run has its series here, if there are any.
pub(super) fn restore_frozen(
    data: &SlotData,
    series: Vec<wire_state::FrozenSeries>,
) -> Result<BTreeMap<u32, FrozenCounters>, String> {
    let with_run = data.roots.unpacked().filter(|(_, row)| row.cycles.run.is_some());
    let mut frozen: BTreeMap<u32, Vec<_>> = with_run.map(|(number, _)| (number, Vec::new())).collect();
    for own in series {
        let of_root = frozen.get_mut(&own.root).ok_or("frozen counters refer to a billing run that is missing")?;
        of_root.push(own.series.ok_or("a series that was frozen for a billing run has no data")?);
    }
    Ok(frozen.into_iter().map(|(number, series)| (number, FrozenCounters::Packed(Arc::new(series)))).collect())
}
