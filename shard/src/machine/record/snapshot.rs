//! Copies the records of a slot into the parts of a snapshot, and back. Hierarchies, time zones and templates are
//! listed once, in the part of the first record that has them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use prost::Message;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::packed::{Pack, Unpacker, hash_bytes};
use reckoner_core::parties::residence::Residence;
use reckoner_core::usage::series::NONE;

use super::body::StoredRow;
use super::customer::{Customer, Traits};
use super::roots::Roots;
use super::shared_hierarchy::share;
use super::template::Template;
use crate::machine::customers::contract_version::AutomaticBills;
use crate::machine::encoding::snapshot_root::{hierarchy_from_wire, hierarchy_to_wire};
use crate::machine::encoding::wire_records::{ListedHierarchy, ListedTemplate, Records};
use crate::machine::encoding::wire_values::{account, cycle, text};

/// A part ends with the record that takes it past this size.
const PART_BYTES: usize = 512 << 10;

const IS_UNLISTED: u8 = 1;
const IS_IMPORTED: u8 = 2;
const HAS_CARRIED: u8 = 4;

pub(in crate::machine) fn write_records(roots: &Roots, put: &mut dyn FnMut(Records)) {
    let mut writer = RecordWriter::default();
    for number in 0..roots.len() as u32 {
        writer.add(&roots[number]);
        if writer.rows.len() + writer.listed_bytes >= PART_BYTES {
            put(writer.take_part());
        }
    }
    // A slot without customers has this part too, which tells its format.
    put(writer.take_part());
}

/// Its tables are only looked up.
#[derive(Default)]
struct RecordWriter {
    part: Records,
    rows: Vec<u8>,
    listed_bytes: usize,
    /// Equal hierarchies may lie at several addresses. Keeping each one alive keeps its address unique.
    by_address: hashbrown::HashMap<usize, (u32, Arc<Hierarchy>), foldhash::fast::FixedState>,
    hierarchies: BTreeMap<Hash, u32>,
    zones: BTreeMap<Vec<u8>, u32>,
    templates: BTreeMap<Hash, u32>,
}

impl RecordWriter {
    fn add(&mut self, customer: &Customer) {
        let stored = customer.stored();
        let hierarchy = self.hierarchy(&stored.hierarchy);
        let template = stored.template.as_ref().map_or(0, |template| self.template(template) + 1);
        let flags = [
            (IS_UNLISTED, customer.is_unlisted()),
            (IS_IMPORTED, stored.is_imported),
            (HAS_CARRIED, stored.has_carried),
        ];
        let flags: u8 = flags.iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag).sum();
        let cycles = [stored.first, stored.oldest_in_memory, stored.open, stored.plain_until].map(|id| id.ordinal());

        let rows = &mut self.rows;
        rows.bytes(customer.name().as_str().as_bytes());
        [hierarchy, template, flags.into()].into_iter().chain(cycles).for_each(|number| rows.number(number));
        for number in [stored.catalogue.into(), stored.residence.code(), stored.start_day.into(), stored.bills] {
            rows.number(number);
        }
        rows.bytes(hash_bytes(&(stored.bills > 0).then_some(stored.last_bill)));
        rows.bytes(stored.body.as_deref().unwrap_or_default());
    }

    fn hierarchy(&mut self, hierarchy: &Arc<Hierarchy>) -> u32 {
        let address = Arc::as_ptr(hierarchy).addr();
        if let Some((position, _)) = self.by_address.get(&address) {
            return *position;
        }
        let mut parts = hierarchy.parts();
        let calendar = std::mem::take(&mut parts.calendar);
        let zone = (!calendar.is_default()).then(|| self.zone(calendar.packed_zone()));
        let listed = ListedHierarchy {
            hierarchy: hierarchy_to_wire(parts).encode_to_vec(),
            zone,
            billing_day: calendar.day().into(),
        };
        let (bytes, next) = (listed.encode_to_vec(), self.hierarchies.len() as u32);
        let position = *self.hierarchies.entry(blake3::hash(&bytes).into()).or_insert(next);
        if position == next {
            self.listed_bytes += bytes.len();
            self.part.hierarchies.push(listed);
        }
        self.by_address.insert(address, (position, hierarchy.clone()));
        position
    }

    fn zone(&mut self, zone: &[u8]) -> u32 {
        self.zones.get(zone).copied().unwrap_or_else(|| {
            let position = self.zones.len() as u32;
            self.zones.insert(zone.to_vec(), position);
            self.part.zones.push(zone.to_vec());
            position
        })
    }

    fn template(&mut self, template: &Template) -> u32 {
        let next = self.templates.len() as u32;
        *self.templates.entry(template.hash).or_insert_with(|| {
            let contract = Vec::from(template.contract.text());
            self.listed_bytes += contract.len();
            let (stages, automatic) = (template.stages, template.automatic.to_wire());
            self.part.templates.push(ListedTemplate { contract, stages, automatic });
            next
        })
    }

    fn take_part(&mut self) -> Records {
        self.listed_bytes = 0;
        Records { rows: vec![std::mem::take(&mut self.rows)], ..std::mem::take(&mut self.part) }
    }
}

/// `records` are all parts of a slot, merged.
pub(in crate::machine) fn read_records(records: &Records) -> Result<Roots, String> {
    let hierarchies = records.hierarchies.iter().map(|listed| read_hierarchy(listed, &records.zones));
    let templates = records.templates.iter().map(|ListedTemplate { contract, stages, automatic }| {
        Template::read(contract, *stages, AutomaticBills::from_wire(*automatic)).map_err(text)
    });
    let mut reader = RecordReader {
        hierarchies: hierarchies.collect::<Result<_, _>>()?,
        templates: templates.collect::<Result<_, _>>()?,
        traits: BTreeMap::new(),
    };
    let mut roots = Roots::new(None);
    for mut rows in records.rows.iter().map(|bytes| Unpacker(bytes)) {
        while !rows.is_empty() {
            roots.push(reader.read(&mut rows)?);
        }
    }
    Ok(roots)
}

fn read_hierarchy(listed: &ListedHierarchy, zones: &[Vec<u8>]) -> Result<Arc<Hierarchy>, String> {
    let mut hierarchy = hierarchy_from_wire(&Message::decode(&listed.hierarchy[..]).map_err(text)?)?;
    if let Some(position) = listed.zone {
        let zone = zones.get(position as usize).ok_or("a customer's time zone is missing")?;
        hierarchy.calendar = Calendar::from_packed_zone(listed.billing_day.try_into().map_err(text)?, zone)?;
    }
    Ok(share(&Arc::new(hierarchy), None))
}

struct RecordReader {
    hierarchies: Vec<Arc<Hierarchy>>,
    templates: Vec<Arc<Template>>,
    /// Records without a body have the same traits if these fields are equal, so only the first is decoded.
    traits: BTreeMap<(usize, usize, u8, [u32; 4]), Traits>,
}

impl RecordReader {
    fn read(&mut self, rows: &mut Unpacker<'_>) -> Result<Customer, String> {
        let name = account(rows.text()?)?;
        let (hierarchy, template, flags): (usize, usize, u8) = (rows.number()?, rows.number()?, rows.number()?);
        let cycles = [rows.number()?, rows.number()?, rows.number()?, rows.number()?];
        let template_at = |position| self.templates.get::<usize>(position).cloned().ok_or("a template is missing");
        let stored = StoredRow {
            hierarchy: self.hierarchies.get(hierarchy).ok_or("a customer's hierarchy is missing")?.clone(),
            template: template.checked_sub(1).map(template_at).transpose()?,
            first: cycle(cycles[0])?,
            oldest_in_memory: cycle(cycles[1])?,
            open: cycle(cycles[2])?,
            plain_until: cycle(cycles[3])?,
            catalogue: rows.number()?,
            residence: Residence::from_code(rows.number()?)?,
            start_day: rows.number()?,
            bills: rows.number()?,
            last_bill: rows.hash()?.unwrap_or_default(),
            body: Some(rows.bytes()?).filter(|body| !body.is_empty()).map(Arc::from),
            series: 0,
            newest: NONE,
            is_imported: flags & IS_IMPORTED != 0,
            has_carried: flags & HAS_CARRIED != 0,
        };
        let is_single = stored.hierarchy.is_single();
        if !is_single && stored.hierarchy.root != name {
            return Err("a customer has the hierarchy of another".to_owned());
        }
        if stored.body.is_some() || !is_single {
            return Customer::restore(name, stored, flags & IS_UNLISTED != 0);
        }
        Ok(match self.traits.entry((hierarchy, template, flags, cycles)) {
            Entry::Occupied(known) => Customer::with_traits(name, stored, *known.get()),
            Entry::Vacant(place) => {
                let customer = Customer::restore(name, stored, flags & IS_UNLISTED != 0)?;
                place.insert(customer.traits);
                customer
            }
        })
    }
}
