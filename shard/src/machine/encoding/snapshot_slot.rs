//! One slot <-> the parts of a snapshot. The shard around the slots is in [`super::snapshot`].

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::{AccountId, CatalogueName, ProducerId};
use reckoner_core::base::packed::{Pack, Unpacker};
use reckoner_core::base::time::Timestamp;
use reckoner_core::usage::counter::{LANES, Meta, SideCell, SideKey};
use reckoner_core::usage::deduplication::{Deduplication, DepartedProducers};
use reckoner_core::usage::ids::IdEntry;
use reckoner_core::usage::last_totals::LastTotals;
use reckoner_core::usage::observation::Join;
use reckoner_core::usage::segment::Definition;
use reckoner_core::usage::series::SeriesIndex;
use reckoner_ledger::storage::slot_books::SlotBooks;

use super::snapshot_rows::{
    cell_from_wire, cell_to_wire, dimensions_from_wire, dimensions_to_wire, meter_from_wire, meter_to_wire,
    observation_from_wire, observation_to_wire, producer_from_wire, producer_to_wire, with_checksum,
};
use super::wire_ids::{mark_from_wire, mark_to_wire, read_queues, run_from_wire, run_to_wire, write_queues};
use super::wire_values::{account, cycle, file_from_wire, file_to_wire, period_from_wire, period_to_wire, slot, text};
use super::{wire, wire_state};
use crate::machine::authorization::holds::HoldTable;
use crate::machine::customers::profiles::table::ProfileTable;
use crate::machine::moves::level_outbox::LevelOutbox;
use crate::machine::moves::transfer_table::Transfers;
use crate::machine::numbering::register::NumberRegister;
use crate::machine::pages::page_entry::PageEntry;
use crate::machine::record::snapshot::{read_records, write_records};
use crate::machine::state::{FrozenCounters, Home, LiveSlot, SlotData, UndatedUsage};
use crate::machine::v3;

/// Rows of one list in one part: parts stay below about a megabyte.
pub(in crate::machine) const PART_ROWS: usize = 8_192;

/// Writes a slot, part by part.
pub(in crate::machine) fn write_slot_with_checksums(data: &SlotData, sink: &mut dyn FnMut(&[u8])) {
    write_slot(data, &mut |part| sink(&with_checksum(part)));
}

fn write_slot(data: &SlotData, sink: &mut dyn FnMut(&wire_state::SlotPart)) {
    let mut parts = 1;
    let mut put = |part: wire_state::SlotPart| {
        parts += 1;
        sink(&part);
    };
    write_lists(data, &mut put);
    let head = wire_state::SlotPart {
        slot: data.slot.0.into(),
        generation: data.series.generation,
        catalogues: data.catalogues.iter().map(ToString::to_string).collect(),
        meters: data.meters.iter().map(meter_to_wire).collect(),
        parts,
        forgotten_until: data.deduplication.departed.everybody,
        looked_at: data.deduplication.departed.looked_at,
        expired_ids: data.deduplication.recent.expired.map(mark_to_wire),
        packs_customers: v3::snapshot::packs(&data.roots),
        exact_ids_since: data.exact_ids_since,
        undated_until: data.undated_usage.map_or(0, |undated| undated.until.0),
        undated_customers: data.undated_usage.map_or(0, |undated| undated.customers),
        archive_rows: data.archive_rows,
        level_records_made: data.level_records().made(),
        ..wire_state::SlotPart::default()
    };
    sink(&head);
}

/// The long lists, in parts of [`PART_ROWS`].
fn write_lists(data: &SlotData, put: &mut dyn FnMut(wire_state::SlotPart)) {
    match data.roots.cohorts {
        None => write_records(&data.roots, &mut |part| {
            put(wire_state::SlotPart { records: Some(part), ..Default::default() })
        }),
        Some(_) => v3::snapshot::write_customers(&data.roots, put),
    }
    write_bill_counts(data, put);
    data.customer_profiles
        .write(&mut |part| put(wire_state::SlotPart { customer_profiles: vec![part], ..Default::default() }));

    // Series precede their counters, because restoring checks each counter's series.
    in_parts(data.series.members.iter(), put, |part, member| {
        let (packed, is_root) = (packed(&mut part.members), member.account == *data.roots[member.root].name());
        packed.number(member.root);
        packed.number(member.checked);
        packed.bytes(if is_root { &[] } else { member.account.as_str().as_bytes() });
    });
    in_parts(data.series.metrics.iter(), put, |part, metric| {
        let dimensions = Some(dimensions_to_wire(&metric.dimensions));
        part.metrics.push(wire_state::MeteredDimensions {
            catalogue: metric.catalogue.into(),
            meter: metric.meter.into(),
            dimensions,
        });
    });
    in_parts(data.series.rows.iter(), put, |part, row| {
        let packed = packed(&mut part.rows);
        packed.number(row.member);
        packed.number(row.metric);
    });

    for (lane, cells) in data.counters.lanes.iter().enumerate() {
        let (mut before, mut log) = ([0; 2], Vec::new());
        in_parts(cells.counted(), put, |part, (number, value, records)| {
            cells.write_day_log(number, &mut log);
            let (list, before) = if log.is_empty() {
                (&mut part.cells, &mut before[0])
            } else {
                (&mut part.dated_cells, &mut before[1])
            };
            if list.is_empty() {
                packed(list).number(lane as u64);
                *before = 0;
            }
            let packed = packed(list);
            packed.number(number - std::mem::replace(before, number));
            packed.signed(value);
            packed.number(records);
            if !log.is_empty() {
                packed.bytes(&log);
            }
        });
    }
    let side = |(key, cell): (SideKey, SideCell)| wire_state::CounterCell {
        number: key.number,
        cycle: key.cycle,
        ..cell_to_wire(key.bucket, &cell)
    };
    in_parts(data.counters.buckets.iter(), put, |part, cell| part.buckets.push(side(cell)));
    in_parts(data.counters.late.iter(), put, |part, cell| part.late.push(side(cell)));
    in_parts(data.counters.observations.iter(), put, |part, (key, observation)| {
        part.observations.push(observation_to_wire(key, observation))
    });
    in_parts(data.counters.late_observations.iter(), put, |part, (key, observation)| {
        part.late_observations.push(observation_to_wire(key, observation))
    });
    for (number, frozen) in data.frozen.iter() {
        let run = data.roots.row(*number).cycles.run.as_ref().expect("what is frozen has its billing run");
        in_parts(frozen.series(*number, run).into_iter(), put, |part, series| {
            part.frozen.push(wire_state::FrozenSeries { root: *number, series: Some(series) });
        });
    }

    // The remaining lists describe producers, accounts and stored cycles.
    write_deduplication(&data.deduplication, put);
    in_parts(data.last_totals.iter(), put, |part, (key, last)| {
        LastTotals::pack(packed(&mut part.last_totals), key, last)
    });
    in_parts(data.homes.iter(), put, |part, (producer, home)| {
        let (producer, file) = (producer.to_string(), home.file.as_ref().map(file_to_wire));
        part.homes.push(wire_state::HomeOf { producer, epoch: home.epoch, file, day: home.day });
    });
    in_parts(data.directory.iter(), put, |part, (account, entries)| {
        // One message a root, in the order of the entries; restoring sorts them again.
        let mut roots: BTreeMap<&AccountId, Vec<wire::Period>> = BTreeMap::new();
        for entry in entries {
            roots.entry(&entry.root).or_default().push(period_to_wire(&entry.period));
        }
        part.directory.extend(roots.into_iter().map(|(root, periods)| wire::PutDirectory {
            account: account.to_string(),
            root: root.to_string(),
            periods,
        }));
    });
    in_parts(data.transfers().iter(), put, |part, transfer| part.transfers.push(transfer.to_wire()));
    in_parts(data.level_records().to_wire(), put, |part, record| part.level_records.push(record));
    in_parts(data.pages.iter(), put, |part, page| part.pages.push(page.to_wire()));
    if let Some(holds) = &data.holds {
        holds.write(&mut |part| put(wire_state::SlotPart { holds: vec![part], ..Default::default() }));
    }
    if *data.numbers != NumberRegister::default() {
        put(wire_state::SlotPart { numbers: Some(NumberRegister::clone(&data.numbers)), ..Default::default() });
    }
    data.books.write(&mut |part| put(wire_state::SlotPart { books: vec![part], ..wire_state::SlotPart::default() }));
}

fn write_bill_counts(data: &SlotData, put: &mut dyn FnMut(wire_state::SlotPart)) {
    in_parts(data.closing_bills.iter(), put, |part, (cycle, bills)| {
        part.plain.get_or_insert_default().bills.extend([cycle.ordinal().into(), *bills]);
    });
    in_parts(data.shadow_bills.iter(), put, |part, (cycle, bills)| {
        part.plain.get_or_insert_default().shadow_bills.extend([cycle.ordinal().into(), *bills]);
    });
}

/// What is remembered of records that were counted.
fn write_deduplication(known: &Deduplication, put: &mut dyn FnMut(wire_state::SlotPart)) {
    let (mut part, mut ranges) = (wire_state::SlotPart::default(), 0);
    for producer in known.producers.iter() {
        part.producers.push(producer_to_wire(producer));
        ranges += producer.numbers.len();
        if ranges >= PART_ROWS {
            put(std::mem::take(&mut part));
            ranges = 0;
        }
    }
    if ranges > 0 {
        put(part);
    }
    for ((producer, hour), entries) in &known.ids.hours {
        in_parts(entries.iter(), put, |part, entry| {
            if part.hours.is_empty() {
                part.hours.push(wire_state::IdHour { producer: *producer, hour: *hour, entries: Vec::new() });
            }
            let hashes = u64::from(entry.series) << 32 | u64::from(entry.content);
            part.hours[0].entries.extend([entry.key[0], entry.key[1], hashes]);
        });
    }
    write_queues(&known.recent, PART_ROWS, &mut |id_queues| {
        put(wire_state::SlotPart { id_queues, ..Default::default() })
    });
    in_parts(known.recent.carried.iter(), put, |part, run| part.carried_id_runs.push(run_to_wire(run)));
    in_parts(known.ids.known_from.iter(), put, |part, (producer, hour)| {
        part.known_from.push(wire_state::KnownFrom { producer: *producer, hour: *hour });
    });
    in_parts(known.inherited.producers.iter(), put, |part, (producer, hour)| {
        part.inherited_producers.push(wire_state::KnownFrom { producer: *producer, hour: *hour });
    });
    in_parts(known.inherited.ids.iter(), put, |part, (key, body)| part.inherited_ids.extend([key[0], key[1], *body]));
    in_parts(known.departed.producers.iter(), put, |part, (producer, cycle)| {
        part.departed.push(wire_state::DepartedProducer { producer: *producer, cycle: *cycle });
    });
}

/// The packed rows of a part. They are a list of one, so that merging parts keeps those of each.
pub(in crate::machine) fn packed(list: &mut Vec<Vec<u8>>) -> &mut Vec<u8> {
    if list.is_empty() {
        list.push(Vec::new());
    }
    &mut list[0]
}

pub(in crate::machine) fn in_parts<T>(
    rows: impl Iterator<Item = T>,
    put: &mut dyn FnMut(wire_state::SlotPart),
    mut add: impl FnMut(&mut wire_state::SlotPart, T),
) {
    let mut part = wire_state::SlotPart::default();
    let mut count = 0;
    for row in rows {
        add(&mut part, row);
        count += 1;
        if count % PART_ROWS == 0 {
            put(std::mem::take(&mut part));
        }
    }
    if count % PART_ROWS != 0 {
        put(part);
    }
}

pub(super) fn restore_slot(mut part: wire_state::SlotPart) -> Result<LiveSlot, String> {
    let mut data = SlotData::new(slot(part.slot)?, part.generation);
    let catalogues = part.catalogues.iter().map(|name| CatalogueName::new(name).map_err(text));
    data.catalogues = Arc::new(catalogues.collect::<Result<_, _>>()?);
    data.meters = Arc::new(part.meters.iter().map(meter_from_wire).collect::<Result<_, _>>()?);
    restore_roots(&mut data, &mut part)?;
    data.customer_profiles = ProfileTable::read(&part.customer_profiles, data.roots.len())?;
    restore_series(&mut data, &part)?;
    restore_counters(&mut data, &part)?;
    data.deduplication = restore_deduplication(&part)?;
    data.last_totals = LastTotals::unpack(&part.last_totals)?;
    data.frozen = Arc::new(restore_frozen(&data, part.frozen)?);
    for home in &part.homes {
        let file = home.file.as_ref().map(file_from_wire).transpose()?;
        let own = Home { epoch: home.epoch, file, day: home.day };
        data.homes.insert(ProducerId::new(&home.producer).map_err(text)?, own);
    }
    for entry in &part.directory {
        let periods: Vec<_> = entry.periods.iter().map(period_from_wire).collect();
        let name = account(&entry.account)?;
        if data.unlisted(&name).is_some() {
            return Err("the account directory has an unexpected entry for an unlisted customer".to_owned());
        }
        data.directory.put(&name, &account(&entry.root)?, &periods).map_err(text)?;
    }
    (data.exact_ids_since, data.archive_rows) = (part.exact_ids_since, part.archive_rows);
    let undated = UndatedUsage { until: Timestamp(part.undated_until), customers: part.undated_customers };
    data.undated_usage = (undated.customers > 0).then_some(undated);
    if !part.holds.is_empty() {
        data.holds = Some(Arc::new(HoldTable::read(&part.holds)?));
    }
    if !part.transfers.is_empty() {
        data.transfers = Some(Arc::new(Transfers::from_wire(&part.transfers)?));
    }
    if part.level_records_made > 0 {
        data.level_records = Some(Arc::new(LevelOutbox::from_wire(&part.level_records, part.level_records_made)?));
    }
    data.pages = Arc::new(part.pages.iter().map(PageEntry::from_wire).collect::<Result<_, _>>()?);
    data.books = Arc::new(SlotBooks::read(&part.books, data.roots.len())?);
    data.numbers = Arc::new(part.numbers.unwrap_or_default());
    Ok(LiveSlot::new(data))
}

fn restore_roots(data: &mut SlotData, part: &mut wire_state::SlotPart) -> Result<(), String> {
    data.roots = match part.records.take() {
        Some(records) => read_records(&records)?,
        None => v3::snapshot::read_customers(part, &data.catalogues)?,
    };
    let has_catalogue = |number: u32| {
        let customer = &data.roots[number];
        data.catalogues.get(usize::from(customer.catalogue())) == Some(&customer.settings().catalogue)
    };
    if data.roots.len() > Meta::ROOTS_MAX || !(0..data.roots.len() as u32).all(has_catalogue) {
        return Err("a customer refers to a missing catalogue, or the slot has too many customers".to_owned());
    }

    let bills = part.plain.iter().flat_map(|plain| plain.bills.chunks_exact(2));
    let shadow_bills = part.plain.iter().flat_map(|plain| plain.shadow_bills.chunks_exact(2));
    let count = |pair: &[u64]| Ok((cycle(u32::try_from(pair[0]).map_err(text)?)?, pair[1]));
    data.closing_bills = Arc::new(bills.map(count).collect::<Result<_, String>>()?);
    data.shadow_bills = Arc::new(shadow_bills.map(count).collect::<Result<_, String>>()?);
    Ok(())
}

/// Every root with a billing run has its series here, if there are any.
fn restore_frozen(
    data: &SlotData,
    series: Vec<wire_state::FrozenSeries>,
) -> Result<BTreeMap<u32, FrozenCounters>, String> {
    let with_run = data.roots.exceptional().filter(|(_, row)| row.cycles.run.is_some());
    let mut frozen: BTreeMap<u32, Vec<_>> = with_run.map(|(number, _)| (number, Vec::new())).collect();
    for own in series {
        let of_root = frozen.get_mut(&own.root).ok_or("frozen counters refer to a billing run that is missing")?;
        of_root.push(own.series.ok_or("a series that was frozen for a billing run has no data")?);
    }
    Ok(frozen.into_iter().map(|(number, series)| (number, FrozenCounters::Packed(Arc::new(series)))).collect())
}

fn restore_deduplication(part: &wire_state::SlotPart) -> Result<Deduplication, String> {
    let mut known = Deduplication { recent: read_queues(&part.id_queues), ..Deduplication::default() };
    known.recent.expired = part.expired_ids.map(mark_from_wire);
    known.recent.carried = part.carried_id_runs.iter().map(run_from_wire).collect::<Result<_, _>>()?;
    for producer in &part.producers {
        known.producers.push(producer_from_wire(producer));
    }
    for hour in &part.hours {
        let entries = known.ids.hours.entry((hour.producer, hour.hour)).or_default();
        for entry in hour.entries.chunks_exact(3) {
            let (series, content) = ((entry[2] >> 32) as u32, entry[2] as u32);
            entries.push(IdEntry { key: [entry[0], entry[1]], series, content });
        }
    }
    known.ids.known_from = Arc::new(part.known_from.iter().map(|own| (own.producer, own.hour)).collect());
    known.inherited.producers = part.inherited_producers.iter().map(|own| (own.producer, own.hour)).collect();
    known.inherited.ids = part.inherited_ids.chunks_exact(3).map(|own| ([own[0], own[1]], own[2])).collect();
    known.departed = Arc::new(DepartedProducers {
        producers: part.departed.iter().map(|own| (own.producer, own.cycle)).collect(),
        everybody: part.forgotten_until,
        looked_at: part.looked_at,
    });
    Ok(known)
}

fn restore_series(data: &mut SlotData, part: &wire_state::SlotPart) -> Result<(), String> {
    // Adding in the same order makes the same numbers and chains.
    let mut index = SeriesIndex::with_room(data.roots.len());
    for mut packed in part.members.iter().map(|bytes| Unpacker(bytes)) {
        while !packed.is_empty() {
            let (root, checked, name) = (packed.number()?, packed.number::<u8>()? == 1, packed.text()?);
            let own = data.roots.get(root).ok_or("an account refers to a missing customer")?.name();
            let name = if name.is_empty() { own.clone() } else { account(name)? };
            let number = data.series.add_member(&mut index, &name, root, data.roots.series_mut(root).1);
            data.series.members[number as usize].checked = checked;
        }
    }
    for metric in &part.metrics {
        let (catalogue, meter) = (metric.catalogue as u16, metric.meter as u16);
        if metric.meter as usize >= data.meters.len() {
            return Err("a series refers to a missing meter".to_owned());
        }
        let dimensions = dimensions_from_wire(metric.dimensions.as_ref().ok_or("a series has no dimensions")?);
        let definition = Definition {
            scale: 0,
            account: "",
            service: &dimensions.service,
            usage_type: &dimensions.usage_type,
            operation: &dimensions.operation,
            region: &dimensions.region,
            attributes: dimensions.attributes.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect(),
        };
        data.series.add_thing(&mut index, catalogue, meter, &definition);
    }
    for mut packed in part.rows.iter().map(|bytes| Unpacker(bytes)) {
        while !packed.is_empty() {
            let (member, metric): (u32, u32) = (packed.number()?, packed.number()?);
            if member as usize >= data.series.members.len() || metric as usize >= data.series.metrics.len() {
                return Err("a series refers to a missing account or missing dimensions".to_owned());
            }
            data.series.push_row(member, metric);
            let root = data.series.members[member as usize].root;
            *data.roots.series_mut(root).0 += 1;
        }
    }
    Ok(())
}

fn restore_counters(data: &mut SlotData, part: &wire_state::SlotPart) -> Result<(), String> {
    let series = data.series.rows.len();
    let known =
        |number: u32| if (number as usize) < series { Ok(number) } else { Err("a counter refers to a missing series") };
    let lists = [(&part.cells, false), (&part.dated_cells, true)];
    for (mut packed, has_logs) in
        lists.iter().flat_map(|(list, has_logs)| list.iter().map(|bytes| (Unpacker(bytes), *has_logs)))
    {
        let (lane, table, mut number) = (packed.number::<usize>()?, &data.series, 0_u32);
        let lane = data.counters.lanes.get_mut(lane).ok_or_else(|| {
            format!(
                "the snapshot refers to counter lane {lane} (one cycle's usage counters), but lane numbers must be \
                 below {LANES}"
            )
        })?;
        while !packed.is_empty() {
            number = known(number.saturating_add(packed.number()?))?;
            lane.cover(number, series, &|number| table.meta_of(number));
            lane.restore(number, packed.signed()?, packed.number()?);
            lane.restore_days(number, if has_logs { packed.bytes()? } else { &[] });
        }
    }

    // Buckets and late usage have side tables, keyed by the real cycle.
    let side = |cell: &wire_state::CounterCell| -> Result<(SideKey, SideCell), String> {
        known(cell.number)?;
        let (bucket, counted) = cell_from_wire(cell)?;
        Ok((SideKey { number: cell.number, cycle: cell.cycle, bucket }, counted))
    };
    for cell in &part.buckets {
        let (key, cell) = side(cell)?;
        data.counters.buckets.restore(key, cell);
    }
    for cell in &part.late {
        let (key, cell) = side(cell)?;
        data.counters.late.restore(key, cell);
    }

    let tables = [
        (&part.observations, &mut data.counters.observations),
        (&part.late_observations, &mut data.counters.late_observations),
    ];
    for (entries, table) in tables {
        for observation in entries {
            if observation.number as usize >= series {
                return Err("a meter observation refers to a missing series".to_owned());
            }
            let (key, observation) = observation_from_wire(observation);
            table.put(key, observation, Join::Latest);
        }
    }
    Ok(())
}
