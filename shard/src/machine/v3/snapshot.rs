//! Writes and restores the customers of a slot with cohorts.
//!
//! A slot that packs its customers compresses each exception that it can, and lists each time zone once.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::CatalogueName;
use reckoner_core::base::packed::Pack;

use super::cohort_state::Cohorts;
use super::packed_row::{can_be_packed, compress, row_from_wire, row_to_wire, unpack};
use super::wire::RootPacker;
use crate::machine::encoding::snapshot_root::{hierarchy_from_wire, hierarchy_to_wire};
use crate::machine::encoding::snapshot_slot::{in_parts, packed};
use crate::machine::encoding::wire_plain_rows::PlainExtras;
use crate::machine::encoding::wire_state::{self, SlotPart};
use crate::machine::encoding::wire_values::text;
use crate::machine::record::customer::Customer;
use crate::machine::record::roots::Roots;
use crate::machine::state::RootRow;

pub(in crate::machine) fn packs(roots: &Roots) -> bool {
    roots.cohorts.as_ref().is_some_and(|cohorts| cohorts.packs)
}

pub(in crate::machine) fn write_customers(roots: &Roots, put: &mut dyn FnMut(SlotPart)) {
    // An exception may have a million accounts, so each one is a part of its own.
    let mut zones: BTreeMap<&[u8], u32> = BTreeMap::new();
    for customer in (0..roots.len() as u32).filter(|number| !roots.is_in_cohort(*number)).map(|number| &roots[number]) {
        let whole = customer.row();
        let mut row = match packs(roots) && can_be_packed(&whole) {
            true => wire_state::Root { packed: compress(&whole), ..Default::default() },
            false => row_to_wire(&whole),
        };
        let (mut parts, mut part) = (whole.hierarchy.parts(), SlotPart::default());
        if packs(roots) && !customer.calendar().is_default() {
            let (zone, count) = (customer.calendar().packed_zone(), zones.len() as u32);
            let position = *zones.entry(zone).or_insert(count);
            part.zones.extend((position == count).then(|| zone.to_vec()));
            (row.zone, row.billing_day) = (Some(position), std::mem::take(&mut parts.calendar).day().into());
        }
        row.hierarchy = Some(hierarchy_to_wire(parts));
        part.roots.push(row);
        put(part);
    }

    let mut writer = RootPacker::default();
    in_parts(roots.plain_customers(|_| true), put, |part, (number, plain)| {
        let part = part.plain.get_or_insert_default();
        packed(&mut part.roots).number(number);
        writer.pack(&mut part.terms, &plain, packed(&mut part.roots));
        part.extras.extend(plain.extras.as_ref().map(|extras| PlainExtras::of(number, extras)));
    });
}

pub(in crate::machine) fn read_customers(part: &mut SlotPart, catalogues: &[CatalogueName]) -> Result<Roots, String> {
    let plain = part.plain.as_ref().map(|plain| plain.read(catalogues)).transpose()?;
    let (mut plain, mut exceptions) =
        (plain.unwrap_or_default().into_iter().peekable(), std::mem::take(&mut part.roots).into_iter());
    let mut roots = Roots::new(Some(Cohorts::new(part.packs_customers)));
    while plain.len() + exceptions.len() > 0 {
        if let Some((number, plain)) = plain.next_if(|(number, _)| *number as usize == roots.len()) {
            roots.push(Customer::new(plain.row(), true));
            roots.join_cohort(number);
        } else {
            let row = exceptions.next().ok_or("the customer numbers have a gap")?;
            roots.push(Customer::new(read_exception(row, &part.zones)?, false));
        }
    }
    Ok(roots)
}

fn read_exception(mut row: wire_state::Root, zones: &[Vec<u8>]) -> Result<RootRow, String> {
    let mut hierarchy = hierarchy_from_wire(&row.hierarchy.take().ok_or("a customer's hierarchy is missing")?)?;
    if let Some(position) = row.zone {
        let zone = zones.get(position as usize).ok_or("a customer's time zone is missing")?;
        hierarchy.calendar = Calendar::from_packed_zone(row.billing_day.try_into().map_err(text)?, zone)?;
    }
    unpack(&mut row)?;
    row_from_wire(&row, Arc::new(hierarchy))
}
