//! `usage backfill`: counts the archived records of one meter on another meter.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::PathBuf;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use reckoner_core::base::money::{Excess, Quantity};
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::{Catalogue, Meter};
use reckoner_core::pricing::document::Aggregation;
use reckoner_core::pricing::selector::Pattern;
use reckoner_intake::cloud_events::Data;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ArchivedRecord, Attribute, Hierarchy, UsageRow};
use reckoner_sdk::record_text::Value;
use reckoner_sdk::wire::usage::record_with_text;
use serde_json::value::RawValue;

use super::history::{History, describe, parsed};
use super::plan::{self, Effect, Plan, Planner, Skip};
use super::selection::{Selection, catalogue, gap, is_closed, scan_meter};
use super::sending::{Repair, record_like};
use super::simulation_file;
use crate::output::Out;
use crate::{Exit, Globals};

/// The name of the column that `--quantity` can name.
const QUANTITY: &str = "quantity";
/// The hash that a `unique` meter counts for a text is at least 2^86.
const HASH_DIGITS_MIN: usize = 26;

/// Arguments of `usage backfill`.
#[derive(Args, Clone, Debug)]
pub struct BackfillArguments {
    /// The new meter, which counts the records
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    meter: String,
    /// The meter whose archived records are read
    #[arg(long, value_name = "METER", value_parser = NonEmptyStringValueParser::new())]
    from_meter: String,
    /// The property that holds the quantity, such as images or usage.images, or 'quantity' for the record's own.
    /// Records without it are skipped. Optional if the new meter counts records
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    quantity: Option<String>,
    #[command(flatten)]
    selection: Selection,
    /// Write the records to a CSV or JSON Lines file for 'reckoner simulate'. This also reaches closed cycles
    #[arg(long, value_name = "FILE", conflicts_with = "apply")]
    out: Option<PathBuf>,
    /// Send the records. Without this flag, the command only shows them
    #[arg(long)]
    apply: bool,
}

pub async fn run(arguments: BackfillArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    if arguments.meter == arguments.from_meter {
        return Err(Error::invalid("--meter equals --from-meter, which would count its usage twice; name a new meter"));
    }
    let client = globals.connect().await?;
    let customers = arguments.selection.customers(&client, &arguments.from_meter).await?;
    match &arguments.out {
        Some(path) => simulation_file::write(&client, &arguments, &customers, path, out).await,
        None => plan::run(&client, (Repair::Backfill, &arguments), customers, arguments.apply, out).await,
    }
}

/// What the new meter has counted already.
#[derive(Default)]
struct NewMeterUsage {
    /// The positions of the rows that were backfilled.
    backfilled: HashSet<u64>,
    /// For each account, the earliest start among the records that its senders sent themselves. Their ids differ from
    /// those on the old meter, so only the time tells which usage they cover.
    sent_from: HashMap<String, i64>,
}

impl NewMeterUsage {
    async fn load(client: &Client, customer: &Hierarchy, meter: &str) -> Result<NewMeterUsage, Error> {
        let mut retracted = HashSet::new();
        // A retraction follows its record, so the rows are read again if there are any.
        loop {
            let (mut counted, known) = (NewMeterUsage::default(), retracted.len());
            let visit = |row: ArchivedRecord| {
                if let Some(position) = Repair::Retract.source_of(&row) {
                    retracted.insert(position);
                } else if let Some(position) = Repair::Backfill.source_of(&row) {
                    counted.backfilled.insert(position);
                } else if row.corrects.is_empty() && !retracted.contains(&row.position) {
                    let first = counted.sent_from.entry(row.account).or_insert(row.start_ns);
                    *first = row.start_ns.min(*first);
                }
                Ok(())
            };
            scan_meter(client, (customer, meter), visit).await?;
            if known > 0 || retracted.is_empty() {
                return Ok(counted);
            }
        }
    }
}

impl Planner for BackfillArguments {
    async fn plan(&self, client: &Client, customer: &Hierarchy) -> Result<Plan, Error> {
        let (selected, mut plan) = (self.selection.rows(client, customer, &self.from_meter).await?, Plan::default());
        if selected.is_empty() {
            return Ok(plan);
        }
        selected.iter().try_for_each(check_whole)?;
        let newest = catalogue(client, customer, None).await?;
        let meter = self.meter_in(&newest, customer)?;
        let history = History::load(client, customer, selected).await?;
        let rows = Vec::from_iter(history.with_corrections()?.iter().map(|position| &history.rows[position]));

        // A file for a simulation has all records, whatever the cluster has counted.
        let (mut obstacles, mut counted) = (BTreeMap::new(), NewMeterUsage::default());
        for cycle in rows.iter().map(|row| parsed(row, &row.cycle)).collect::<Result<BTreeSet<CycleId>, _>>()? {
            obstacles.insert(cycle, self.check_cycle(client, customer, cycle, &mut plan).await?);
        }
        if self.out.is_none() {
            counted = NewMeterUsage::load(client, customer, &self.meter).await?;
        }

        let corrected = history.corrected_quantities()?;
        for row in rows {
            let (cycle, origin) = (parsed(row, &row.cycle)?, history.origin(row.position));
            let is_sent = counted.sent_from.get(&origin.account).is_some_and(|first| *first <= origin.start_ns);
            let corrected = corrected.get(&origin.position).filter(|_| !counted.backfilled.contains(&origin.position));
            let skip = match obstacles[&cycle] {
                _ if [row, origin].iter().any(|row| history.retractions.contains_key(&row.position)) => {
                    Some(Skip::Retracted)
                }
                _ if counted.backfilled.contains(&row.position) => Some(Skip::Backfilled),
                Some(obstacle) => Some(obstacle),
                None if is_sent && !counted.backfilled.contains(&origin.position) => Some(Skip::AlreadySent),
                None if corrected == Some(&Quantity::ZERO) => Some(Skip::Cancelled),
                None if row.corrects.is_empty() => None,
                // A correction of usage that the new meter never gets would subtract from other usage.
                None => {
                    let has_origin = origin.corrects.is_empty()
                        && (counted.backfilled.contains(&origin.position)
                            || history.selected.contains(&origin.position)
                                && obstacles[&parsed(origin, &origin.cycle)?].is_none());
                    (!has_origin || !self.takes_corrections(row, meter)).then_some(Skip::Correction)
                }
            };
            if skip.is_none() && corrected.is_some() && self.copies_quantity() && meter.each_record.is_some() {
                plan.fail(row, "it has corrections, which `each_record` would round apart; send its true quantity");
                continue;
            }
            match skip.map_or_else(|| self.record(row, origin, (&newest, meter)), |why| Ok(Err(why))) {
                Ok(Ok((record, quantity))) => plan.add(record, Effect { cycle, meter: self.meter.clone(), quantity }),
                Ok(Err(why)) => plan.skip(why),
                Err(why) => plan.fail(row, &why),
            }
        }
        Ok(plan)
    }
}

impl BackfillArguments {
    fn meter_in<'c>(&self, catalogue: &'c Catalogue, customer: &Hierarchy) -> Result<&'c Meter, Error> {
        let name = &self.meter;
        let Some(meter) = catalogue.meters().iter().find(|meter| meter.id.as_str() == name) else {
            return Err(Error::invalid(format!(
                "catalogue {} of customer '{}' has no meter '{name}'; apply a version that has it, which needs no SKU \
                 yet, or select other customers",
                customer.catalogue, customer.customer
            )));
        };
        if self.quantity.is_none() && meter.aggregation != Aggregation::Count {
            return Err(Error::invalid(format!(
                "meter {name} needs a quantity; name a property with --quantity, or use --quantity quantity"
            )));
        }
        if !meter.is_archived && self.out.is_none() {
            return Err(Error::invalid(format!(
                "meter {name} has `archive: false`, so a backfill cannot tell what it has counted; remove that setting"
            )));
        }
        Ok(meter)
    }

    /// Why a cycle cannot be backfilled, if that is so.
    async fn check_cycle(
        &self,
        client: &Client,
        customer: &Hierarchy,
        cycle: CycleId,
        plan: &mut Plan,
    ) -> Result<Option<Skip>, Error> {
        if self.out.is_none() {
            if is_closed(customer, cycle) {
                return Ok(Some(Skip::ClosedCycle));
            }
            if catalogue(client, customer, Some(cycle)).await?.meter_by_id(&self.meter).is_none() {
                return Ok(Some(Skip::BeforeMeter));
            }
            if self.selection.to.is_none()
                && let Some(gap) = gap(client, (customer, &self.meter), &cycle.to_string()).await?
            {
                return Err(Error::invalid(format!(
                    "{gap}, so a backfill could count them twice; set --to to the time of that meter's first record"
                )));
            }
        }
        if let Some(gap) = gap(client, (customer, &self.from_meter), &cycle.to_string()).await? {
            plan.warn(format!("{gap}, so those are not backfilled"));
        }
        Ok(None)
    }

    /// A correction says how its own meter's quantity changes, and nothing about a property.
    fn takes_corrections(&self, row: &ArchivedRecord, meter: &Meter) -> bool {
        let is_alike = meter.aggregation.rules().name == row.aggregation && meter.aggregation.rules().is_additive;
        self.copies_quantity() && is_alike && !meter.keeps_records && meter.each_record.is_none()
    }

    fn copies_quantity(&self) -> bool {
        self.quantity.as_deref().is_none_or(|name| name == QUANTITY)
    }

    /// The record for a row and what it adds, the reason why there is none, or what is wrong with the row.
    fn record(
        &self,
        row: &ArchivedRecord,
        origin: &ArchivedRecord,
        (catalogue, meter): (&Catalogue, &Meter),
    ) -> Result<Result<(UsageRow, Option<Quantity>), Skip>, String> {
        let mut record = record_like(row, Repair::Backfill.id(row, &self.meter));
        record.corrects = (!row.corrects.is_empty()).then(|| Repair::Backfill.id(origin, &self.meter));
        let name = self.quantity.as_deref().unwrap_or(QUANTITY);
        let value = match &self.quantity {
            None => Some(if row.counted.starts_with('-') && record.corrects.is_some() { "-1" } else { "1" }.to_owned()),
            Some(name) => value_of(row, name)?,
        };
        let Some(value) = value else { return Ok(Err(Skip::NoValue)) };
        if meter.aggregation != Aggregation::Unique {
            Excess::parse(&value).map_err(|bad| format!("{name}: {bad}"))?;
        }
        (record.quantity, record.amount) = if meter.of_amount { ("1".to_owned(), Some(value)) } else { (value, None) };
        set_dimensions(&mut record, origin, catalogue, meter)?;

        let mut values = record_with_text(&record).map_err(|why| why.detail)?.record.values();
        let (scaled, _) = values.fit(meter.scale, meter.round).map_err(|why| why.detail)?;
        let number = values.amount.map_or(values.quantity, |amount| Quantity(amount.0));
        let is_gauge = meter.aggregation == Aggregation::TimeWeighted;
        if number < Quantity::ZERO && record.corrects.is_none() && !meter.is_signed && !is_gauge {
            return Err(format!("{name} is {number}, but meter {} takes no usage below zero", meter.id));
        }
        let unit = Quantity::ONE.0 / 10_i128.pow(meter.scale);
        let added = match (meter.aggregation, &meter.each_record) {
            (Aggregation::Count, _) => Some(Quantity(if scaled < 0 { -Quantity::ONE.0 } else { Quantity::ONE.0 })),
            (Aggregation::Sum, Some(rules)) => rules.counted(number.0 / unit).checked_mul(unit).map(Quantity),
            (Aggregation::Sum, None) => Some(number),
            _ => None,
        };
        Ok(Ok((record, added)))
    }
}

/// Rejects a row that does not stand for one whole record.
fn check_whole(row: &ArchivedRecord) -> Result<(), Error> {
    let why = match row.end_ns {
        _ if row.restated => "it is a restated total",
        Some(end) if row.spreads && end > row.start_ns => "it is spread over time",
        _ => return Ok(()),
    };
    Err(Error::invalid(format!(
        "cannot backfill from {} on meter {}: {why}; narrow the filters, and send such usage again for the new meter",
        describe(row),
        row.meter
    )))
}

/// Moves a record to a series of the meter. A correction gets the series of its origin.
fn set_dimensions(
    record: &mut UsageRow,
    origin: &ArchivedRecord,
    catalogue: &Catalogue,
    meter: &Meter,
) -> Result<(), String> {
    let fitting = |pattern: &Pattern, old: &str| pattern.exact().map_or(old, |exact| exact).to_owned();
    (record.service, record.usage_type) = (meter.service.to_string(), meter.usage_type.to_string());
    record.operation = fitting(&meter.operation, &origin.operation);
    record.region = fitting(&meter.region, &origin.region);
    let UsageRow { service, usage_type, operation, region, .. } = &*record;
    let found = catalogue.meter_of::<&str, &str>(service, usage_type, operation, region, &[]);
    if !found.is_ok_and(|index| catalogue.meter(index).id == meter.id) {
        return Err(format!("meter {} does not count operation '{operation}' in region '{region}'", meter.id));
    }

    record.attributes.clear();
    for name in meter.attributes.iter().filter(|name| meter.takes(name)) {
        let value = attribute(origin, name).map_or_else(|| property(origin, name), |value| Ok(Some(value)))?;
        record.attributes.extend(value.map(|value| Attribute { name: name.to_string(), value }));
    }
    Ok(())
}

/// As in `--where`, a name means the column, else an attribute, else a property.
fn value_of(row: &ArchivedRecord, name: &str) -> Result<Option<String>, String> {
    let column = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    if let Some(path) = name.strip_prefix("properties.") {
        return property(row, path);
    }
    match name {
        // The column can have the hash of a text, which is no quantity. The text is among the properties.
        QUANTITY if row.aggregation == "unique" => {
            Ok(property(row, name)?.or_else(|| column(&row.quantity).filter(|number| number.len() < HASH_DIGITS_MIN)))
        }
        QUANTITY => Ok(column(&row.quantity)),
        "amount" if !row.amount.is_empty() => Ok(column(&row.amount)),
        _ => match name.strip_prefix("attributes.") {
            Some(name) => Ok(attribute(row, name)),
            None => attribute(row, name).map_or_else(|| property(row, name), |value| Ok(Some(value))),
        },
    }
}

fn attribute(row: &ArchivedRecord, name: &str) -> Option<String> {
    row.attributes.iter().find(|pair| pair.name == name && !pair.value.is_empty()).map(|pair| pair.value.clone())
}

/// A property's text, or the digits of its number as they were written.
fn property(row: &ArchivedRecord, path: &str) -> Result<Option<String>, String> {
    let Some(raw) = row.properties.as_deref().and_then(|json| member(json, path)) else { return Ok(None) };
    let text = match raw.get() {
        flag @ ("true" | "false") => flag.into(),
        _ => Value::of_raw(raw).map_err(|why| format!("{path}: {why}"))?.0,
    };
    Ok(Some(text.into_owned()).filter(|text| !text.is_empty()))
}

/// The value at a dotted path of a JSON object or array. A member's name can itself contain dots.
fn member<'a>(json: &'a str, path: &str) -> Option<&'a RawValue> {
    let members: BTreeMap<String, &RawValue> = match serde_json::from_str::<Vec<&RawValue>>(json) {
        Ok(items) => items.into_iter().enumerate().map(|(index, item)| (index.to_string(), item)).collect(),
        Err(_) => {
            // The first of two members with one name counts, as in `--where`.
            let Data(members) = serde_json::from_str(json).ok()?;
            members.into_iter().rev().map(|(name, value)| (name.0.into_owned(), value)).collect()
        }
    };
    let nested = |(dot, _): (usize, &str)| member(members.get(&path[..dot])?.get(), &path[dot + 1..]);
    members.get(path).copied().or_else(|| path.match_indices('.').find_map(nested))
}
