//! Which series a record counts in. A series gets its number with its first counted record: until then nothing of it is
//! kept, so that a refused record leaves nothing behind.

use std::sync::Arc;

use reckoner_core::account::directory::belongs_to;
use reckoner_core::base::id::Slot;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::catalogue::{Catalogue, MeterError};
use reckoner_core::usage::counter::Meta;
use reckoner_core::usage::record::check_dimensions;
use reckoner_core::usage::segment::{Definition, Reference, Segment};
use reckoner_core::usage::series::{
    METRICS_PER_SLOT_MAX, SERIES_PER_ACCOUNT_MAX, SERIES_PER_ROOT_MAX, SERIES_PER_SLOT_MAX, dimensions_hash,
    series_hash,
};

use super::marketplace::seller_limits::Catalogues;
use crate::machine::state::{CatalogueVersion, LiveSlot, MeterRow, SlotData};

/// What a record counts in: one account's usage of one thing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Target {
    /// The account in a hierarchy.
    pub member: u32,
    pub meter: u16,
    /// Its dimensions, where they are in the table.
    pub metric: Option<u32>,
    /// Its number, where something of it was counted.
    pub number: Option<u32>,
    /// Of the dimensions; the same in every slot.
    pub hash: u64,
}

impl Target {
    /// The series of a number; `None` where the table has none.
    pub fn of_number(data: &SlotData, number: u32) -> Option<Target> {
        let row = data.series.rows.get(number as usize)?;
        let metric = &data.series.metrics[row.metric as usize];
        let (metric_number, number) = (Some(row.metric), Some(number));
        Some(Target { member: row.member, meter: metric.meter, metric: metric_number, number, hash: metric.hash })
    }

    /// The series that a writer names by its strings.
    pub fn of_definition(
        live: &mut LiveSlot,
        catalogues: &Catalogues<'_>,
        definition: &Definition<'_>,
    ) -> Result<Target, Refusal> {
        let member = live.data.series.member_of(&live.series_index, definition.account);
        let member = member.ok_or_else(|| unknown_account(definition.account, live.data.slot))?;
        Target::of_member(live, catalogues, member, definition)
    }

    /// The same for an account that has been looked up.
    #[inline]
    pub fn of_member(
        live: &mut LiveSlot,
        catalogues: &Catalogues<'_>,
        member: u32,
        definition: &Definition<'_>,
    ) -> Result<Target, Refusal> {
        let LiveSlot { data, series_index: index, .. } = live;
        let root = data.series.members[member as usize].root;
        let catalogue = data.roots[root].catalogue();

        let metric = data.series.metric_of(index, catalogue, definition);
        let (meter, hash) = match metric {
            Some(metric) => {
                let metric = &data.series.metrics[metric as usize];
                (metric.meter, metric.hash)
            }
            None => {
                let attributes = &definition.attributes;
                let (service, usage_type) = (definition.service, definition.usage_type);
                check_dimensions(service, usage_type, definition.operation, definition.region, attributes)?;
                (meter_number(data, catalogues, catalogue, definition)?, dimensions_hash(definition))
            }
        };
        check_scale(&data.meters[usize::from(meter)], definition.scale)?;
        let number = metric.and_then(|metric| data.series.row_of(index, member, metric));
        Ok(Target { member, meter, metric, number, hash })
    }

    /// The same as it is now, with whichever hierarchy has the account at an instant. A record before it may have given
    /// the series its number.
    pub fn at(self, live: &LiveSlot, definition: Option<&Definition<'_>>, at: Timestamp) -> Result<Target, Refusal> {
        let (data, index) = (&live.data, &live.series_index);
        let member = &data.series.members[self.member as usize];
        let catalogue = data.roots[member.root].catalogue();
        let metric = self.metric.or_else(|| data.series.metric_of(index, catalogue, definition?));
        let of = |member: u32| metric.and_then(|metric| data.series.row_of(index, member, metric));
        if !member.checked {
            return Ok(Target { metric, number: self.number.or_else(|| of(self.member)), ..self });
        }

        let newest = data.series.member_of(index, member.account.as_str());
        let is_member = |number: &u32| {
            let account = data.roots[data.series.members[*number as usize].root].account(&member.account);
            account.is_some_and(|account| account.is_member_at(at))
        };
        let Some(owner) = data.series.namesakes(newest).find(is_member) else {
            let detail = format!("account '{}' is not in any hierarchy of this slot at {at}", member.account);
            return Err(Refusal::new(
                Reason::UnknownAccount,
                format!("{detail}; look up the account's customer for that time"),
            ));
        };
        // The same account under another root of this slot: the same dimensions there, if its catalogue is the same.
        let root = &data.roots[data.series.members[owner as usize].root];
        if root.catalogue() != catalogue {
            let detail = format!(
                "account '{}' {} at the usage time {at}, but the record uses a meter from another customer's \
                 catalogue; send the record again with a meter from this customer's catalogue",
                member.account,
                belongs_to(root.name())
            );
            return Err(Refusal::new(Reason::UnknownMeter, detail));
        }
        Ok(Target { member: owner, metric, number: of(owner), ..self })
    }

    /// The hierarchy's number in the slot.
    pub fn root(&self, data: &SlotData) -> u32 {
        data.series.members[self.member as usize].root
    }

    /// A hash of account and dimensions, the same whatever their numbers.
    pub fn series_hash(&self, data: &SlotData) -> u64 {
        series_hash(data.series.members[self.member as usize].account.as_str(), self.hash)
    }

    /// Whether the slot has room for the series, so that [`Target::number_in`] cannot fail.
    pub fn check_room(&self, live: &LiveSlot, catalogues: &Catalogues<'_>) -> Result<(), Refusal> {
        if self.number.is_some() {
            return Ok(());
        }
        let data = &live.data;
        let member = &data.series.members[self.member as usize];
        if member.series >= SERIES_PER_ACCOUNT_MAX
            && catalogues.series_of_same_seller(live, self.member, self.meter) >= SERIES_PER_ACCOUNT_MAX
        {
            let detail = format!(
                "account '{}' has reached the limit of {SERIES_PER_ACCOUNT_MAX} series (distinct combinations of usage \
                 dimensions); remove attributes that have a unique value in every record",
                member.account
            );
            return Err(Refusal::new(Reason::SeriesLimit, detail));
        }
        let of_root = data.roots[member.root].series() as usize;
        let metrics = if self.metric.is_none() { data.series.metrics.len() } else { 0 };
        for (what, count, max) in [
            ("series per hierarchy", of_root, SERIES_PER_ROOT_MAX as usize),
            ("dimension combinations", metrics, METRICS_PER_SLOT_MAX),
            ("series", data.series.rows.len(), SERIES_PER_SLOT_MAX),
        ] {
            catalogues.check_share(data, self.meter, what, (count + 1, max))?;
            if count >= max {
                let detail = format!(
                    "the customer's slot (data partition) has reached the limit of {max} {what}; split the hierarchy"
                );
                return Err(Refusal::new(Reason::SeriesLimit, detail));
            }
        }
        Ok(())
    }

    /// The series' number, given to it now where it is new.
    pub fn number_in(&self, live: &mut LiveSlot, definition: Option<&Definition<'_>>) -> u32 {
        if let Some(number) = self.number {
            return number;
        }
        let LiveSlot { data, series_index: index, .. } = live;
        let root = self.root(data);
        let metric = self.metric.unwrap_or_else(|| {
            let definition = definition.expect("a series without dimensions in the table was just defined");
            let catalogue = data.roots[root].catalogue();
            // Another part of the same record may have brought them.
            let known = data.series.metric_of(index, catalogue, definition);
            known.unwrap_or_else(|| data.series.add_thing(index, catalogue, self.meter, definition))
        });
        if let Some(known) = data.series.row_of(index, self.member, metric) {
            return known;
        }
        *data.roots.series_mut(root).0 += 1;
        data.series.add_row(index, self.member, metric)
    }
}

/// Whose usage a record is; `None` where its series is in no table.
pub(in crate::machine) fn account_of<'a>(
    data: &'a SlotData,
    segment: &'a Segment<'_>,
    reference: Reference,
) -> Option<&'a str> {
    match reference {
        Reference::Definition(index) => Some(segment.definitions[index as usize].account),
        Reference::Number(number) => {
            let row = data.series.rows.get(number as usize)?;
            Some(data.series.members[row.member as usize].account.as_str())
        }
    }
}

pub(in crate::machine) fn unknown_account(account: &str, slot: Slot) -> Refusal {
    let detail = format!(
        "account '{account}' is not in any hierarchy of slot {slot}; add the account to a hierarchy, or look up its \
         customer again"
    );
    Refusal::new(Reason::UnknownAccount, detail)
}

fn check_scale(meter: &MeterRow, scale: u8) -> Result<(), Refusal> {
    if u32::from(scale) == meter.scale {
        return Ok(());
    }
    let detail = format!(
        "the quantities are scaled to {scale} decimal places, but meter {} uses {}; scale the quantities to match the \
         meter",
        meter.id, meter.scale
    );
    Err(Refusal::new(Reason::InvalidValue, detail))
}

/// The slot's number of the one meter that measures such records under the newest version of a catalogue.
fn meter_number(
    data: &mut SlotData,
    catalogues: &Catalogues<'_>,
    catalogue: u16,
    definition: &Definition<'_>,
) -> Result<u16, Refusal> {
    let name = &data.catalogues[usize::from(catalogue)];
    let versions = catalogues.versions.get(name).expect("a hierarchy's catalogue is in use");
    let newest = versions.last().expect("a catalogue in use has a version");
    let compiled = |version: &CatalogueVersion| -> &Catalogue {
        catalogues.compiled.get(&version.hash).expect("every version in use was loaded before the entry")
    };

    let Definition { service, usage_type, operation, region, attributes, .. } = definition;
    let found = compiled(newest).meter_of(service, usage_type, operation, region, attributes);
    let meter = compiled(newest).meter(found.map_err(|error| {
        let reason = match &error {
            MeterError::UnknownMeter => Reason::UnknownMeter,
            MeterError::UnknownAttribute(_) => Reason::UnknownAttribute,
        };
        let what =
            format!("service '{service}', usage type '{usage_type}', operation '{operation}', region '{region}'");
        Refusal::new(reason, format!("{what}: {error}"))
    })?);
    let is_known = |row: &MeterRow| row.catalogue == catalogue && row.id == meter.id;
    if let Some(known) = data.meters.iter().position(is_known) {
        return Ok(known as u16);
    }
    if data.meters.len() >= Meta::METERS_MAX {
        let detail = format!(
            "the customer's slot (data partition) has reached the limit of {} meters; split the hierarchy",
            Meta::METERS_MAX
        );
        return Err(Refusal::new(Reason::SeriesLimit, detail));
    }

    // A meter is never removed from a catalogue, so the first version that has it begins its time.
    let has = |version: &&CatalogueVersion| compiled(version).meter_by_id(meter.id.as_str()).is_some();
    let since = versions.iter().find(has).map_or(0, |version| version.effective.ordinal());
    let ceilings = versions.iter().filter_map(|version| {
        let compiled = compiled(version);
        compiled.meter_by_id(meter.id.as_str()).map(|index| compiled.meter(index).ceiling)
    });
    let change = |pair: &[CatalogueVersion]| compiled(&pair[0]).meter_change(compiled(&pair[1]), &meter.id);
    let row = MeterRow {
        catalogue,
        id: meter.id.clone(),
        scale: meter.scale,
        bucket: meter.bucket,
        changes: versions.windows(2).filter_map(change).collect(),
        aggregation: meter.aggregation,
        level: meter.level,
        of_amount: meter.of_amount,
        keeps_records: meter.keeps_records,
        spreads: meter.spreads,
        each_record: meter.each_record.clone(),
        is_signed: meter.is_signed,
        is_archived: meter.is_archived,
        since,
        ceiling: ceilings.min().unwrap_or(meter.ceiling),
    };
    let meters = Arc::make_mut(&mut data.meters);
    meters.push(row);
    Ok((meters.len() - 1) as u16)
}
