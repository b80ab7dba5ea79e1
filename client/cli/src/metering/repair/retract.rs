//! `usage retract`: sends the opposite of selected records and of their corrections.

use std::collections::{BTreeSet, HashMap};

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use reckoner_core::base::money::Quantity;
use reckoner_core::pricing::catalogue::{Catalogue, Meter};
use reckoner_core::usage::segment::PROPERTIES_BYTES_MAX;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ArchivedRecord, Hierarchy, UsageRow};

use super::history::{History, describe, name_of, parsed};
use super::peaks::{Peaks, is_peak};
use super::plan::{self, Effect, Plan, Planner, Skip};
use super::selection::{Selection, catalogue, gap};
use super::sending::{Repair, record_like};
use crate::output::Out;
use crate::{Exit, Globals};

/// The property in which a retraction has the fingerprint of its command's filters.
const FINGERPRINT: &str = "_retraction";

/// Arguments of `usage retract`.
#[derive(Args, Clone, Debug)]
pub struct RetractArguments {
    /// Only this meter
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    meter: Option<String>,
    #[command(flatten)]
    selection: Selection,
    /// Confirm a selection of all usage of a customer, a meter or a cycle
    #[arg(long)]
    all: bool,
    /// Also retract the records that arrived after a command with the same filters first ran
    #[arg(long)]
    include_newer: bool,
    /// Send the retractions. Without this flag, the command only shows them
    #[arg(long)]
    apply: bool,
}

impl RetractArguments {
    /// Whether the filters choose records by their content, and not only by their time or sender.
    fn names_records(&self) -> bool {
        self.selection.id.is_some() || self.selection.conditions.iter().any(|condition| !condition.ends_with('='))
    }

    fn is_narrow(&self) -> bool {
        let Selection { customer, account, producer, cycle, from, to, .. } = &self.selection;
        let broad = [customer.is_some() || account.is_some(), self.meter.is_some(), cycle.is_some()];
        self.names_records()
            || [producer, from, to].iter().any(|filter| filter.is_some())
            || broad.iter().filter(|is_set| **is_set).count() > 1
    }
}

pub async fn run(arguments: RetractArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    if arguments.apply && !arguments.all && !arguments.is_narrow() {
        return Err(Error::invalid(
            "these filters select all usage of a customer, a meter or a cycle, and a retraction cannot be undone; \
             narrow them with --from, --to, --where, --id or --producer, or confirm them with --all",
        ));
    }
    let client = globals.connect().await?;
    let meter = arguments.meter.as_deref().unwrap_or_default();
    let customers = arguments.selection.customers(&client, meter).await?;
    let retraction = Retraction::load(&client, &arguments, &customers).await?;
    let exit = plan::run(&client, (Repair::Retract, &retraction), customers, arguments.apply, out).await?;
    if arguments.selection.has_default_cycles() {
        out.say("closed cycles were not searched; select them with --cycle, --from or --to");
    }
    Ok(exit)
}

/// One run, with what earlier runs of the same command have done. A script that retracts an hour and then sends the
/// true records must not retract those when it runs again.
struct Retraction<'a> {
    arguments: &'a RetractArguments,
    meter: &'a str,
    fingerprint: String,
    /// When the first retraction with this fingerprint was counted, for any customer.
    first_received_ns: Option<i64>,
    /// By customer: the cycles that the filters reach, and the position of its first such retraction.
    customers: HashMap<String, (Vec<String>, Option<u64>)>,
}

impl<'a> Retraction<'a> {
    async fn load(client: &Client, arguments: &'a RetractArguments, customers: &[Hierarchy]) -> Result<Self, Error> {
        let meter = arguments.meter.as_deref().unwrap_or_default();
        let fingerprint = arguments.selection.fingerprint(meter);
        let (mut times, mut found) = (BTreeSet::new(), HashMap::new());
        for customer in customers {
            let condition = format!("properties.{FINGERPRINT}={fingerprint}");
            let (cycles, first) = arguments.selection.first_row(client, (customer, meter), condition).await?;
            times.extend(first.as_ref().map(|row| row.received_ns));
            found.insert(customer.customer.clone(), (cycles, first.map(|row| row.position)));
        }
        Ok(Retraction { arguments, meter, fingerprint, first_received_ns: times.first().copied(), customers: found })
    }

    /// Whether a row arrived after the first run. Positions are exact, but do not compare across customers.
    fn is_newer(&self, row: &ArchivedRecord) -> bool {
        match self.customers[&row.customer] {
            (_, Some(position)) => row.position > position,
            (_, None) => self.first_received_ns.is_some_and(|first| row.received_ns >= first),
        }
    }

    /// A record that the archive lacks could be selected, or correct one that is.
    async fn gaps(&self, client: &Client, customer: &Hierarchy, rows: &[ArchivedRecord]) -> Result<Vec<String>, Error> {
        let places: BTreeSet<(&str, &str)> = match self.arguments.selection.id {
            Some(_) => rows.iter().map(|row| (&*row.meter, &*row.cycle)).collect(),
            None => self.customers[&customer.customer].0.iter().map(|cycle| (self.meter, &**cycle)).collect(),
        };
        let mut gaps = Vec::new();
        for (meter, cycle) in places {
            gaps.extend(gap(client, (customer, meter), cycle).await?);
        }
        Ok(gaps)
    }
}

impl Planner for Retraction<'_> {
    async fn plan(&self, client: &Client, customer: &Hierarchy) -> Result<Plan, Error> {
        let (selected, mut plan) =
            (self.arguments.selection.rows(client, customer, self.meter).await?, Plan::default());
        for gap in self.gaps(client, customer, &selected).await? {
            plan.warn(format!("{gap}; those are not retracted, even if they correct a selected record"));
        }
        if selected.is_empty() {
            return Ok(plan);
        }
        let catalogue = catalogue(client, customer, None).await?;
        selected.iter().try_for_each(|row| check_retractable(row, &catalogue))?;

        let history = History::load(client, customer, selected).await?;
        let (mut peaks, mut totals) =
            (Peaks::load(client, customer, &history).await?, record_totals(&history, &catalogue)?);
        // In reverse order, no counter passes through a value below zero.
        for row in history.with_corrections()?.iter().rev().map(|position| &history.rows[position]) {
            if history.retractions.contains_key(&row.position) {
                plan.skip(Skip::Retracted);
            } else if self.is_newer(row) && !self.arguments.include_newer {
                plan.skip(Skip::Newer);
            } else {
                let origin = history.origin(row.position);
                let (mut record, change) = opposite(row, origin, totals.get_mut(&origin.position))?;
                if is_peak(row) {
                    peaks.retract(row, &mut record);
                }
                let quantity = Some(change).filter(|_| !is_peak(row));
                let effect = Effect { cycle: parsed(row, &row.cycle)?, meter: row.meter.clone(), quantity };
                record.properties = with_fingerprint(&record.properties, &self.fingerprint);
                plan.add(record, effect);
            }
        }
        Ok(plan)
    }
}

/// Adds the fingerprint to a JSON object. It replaces properties that leave no room for it.
fn with_fingerprint(properties: &str, fingerprint: &str) -> String {
    let member = format!("\"{FINGERPRINT}\":\"{fingerprint}\"");
    let rest = properties.trim_ascii().strip_prefix('{').filter(|rest| rest.trim_ascii() != "}");
    let all = rest.map(|rest| format!("{{{member},{rest}")).filter(|all| all.len() <= PROPERTIES_BYTES_MAX);
    all.unwrap_or_else(|| format!("{{{member}}}"))
}

fn check_retractable(row: &ArchivedRecord, catalogue: &Catalogue) -> Result<(), Error> {
    const CREDIT: &str = "select other meters with --meter, and issue a credit note for this one";
    const CORRECT: &str = "select other meters with --meter, and send a correcting record for this one";
    let (name, meter) = (&row.meter, catalogue.meter_by_id(&row.meter).map(|index| catalogue.meter(index)));
    let why = if !["sum", "count", "maximum"].contains(&row.aggregation.as_str()) {
        format!("meter {name} is a `{}` meter, and not a `sum`, `count` or `maximum` meter; {CREDIT}", row.aggregation)
    } else if is_peak(row) && !row.corrects.is_empty() && Repair::Retract.source_of(row).is_none() {
        format!("it corrects a peak of meter {name}; {CORRECT}")
    } else if row.spreads {
        format!("meter {name} spreads its records over time; {CORRECT}")
    } else if row.restated {
        format!("it is a restated total of meter {name}; push the right total with --restate, or narrow the filters")
    } else if meter.is_some_and(|meter| meter.keeps_records) {
        format!("meter {name} has `keep_records`, so it accepts no corrections; {CREDIT}")
    } else if meter.is_some_and(|meter| !meter.is_archived) {
        format!("meter {name} has `archive: false`, so a later run would not see the retraction; {CORRECT}")
    } else {
        return Ok(());
    };
    Err(Error::invalid(format!("cannot retract {}: {why}", describe(row))))
}

/// A record with the corrections that still count.
struct RecordTotal<'c> {
    meter: &'c Meter,
    sent: Quantity,
    counted: Quantity,
}

impl RecordTotal<'_> {
    /// The quantity that the meter counts for the total.
    fn rounded(&self) -> Quantity {
        let unit = Quantity::ONE.0 / 10_i128.pow(self.meter.scale);
        self.meter
            .each_record
            .as_ref()
            .map_or(self.sent, |rules| Quantity(rules.counted(self.sent.0 / unit).saturating_mul(unit)))
    }
}

/// By the position of each record of a `sum` meter. Older releases rounded a correction apart from its record, and
/// such a record has no total.
fn record_totals<'c>(history: &History, catalogue: &'c Catalogue) -> Result<HashMap<u64, RecordTotal<'c>>, Error> {
    let mut totals = HashMap::new();
    for row in
        history.rows.values().filter(|row| row.aggregation == "sum" && !history.retractions.contains_key(&row.position))
    {
        let origin = history.origin(row.position);
        let Some(meter) = catalogue.meter_by_id(&row.meter).filter(|_| origin.corrects.is_empty()) else { continue };
        let new = RecordTotal { meter: catalogue.meter(meter), sent: Quantity::ZERO, counted: Quantity::ZERO };
        let total = totals.entry(origin.position).or_insert(new);
        total.sent.0 += sent_of(row)?.0;
        total.counted.0 += parsed::<Quantity>(row, &row.counted)?.0;
    }
    // A correction that is retracted alone leaves the rounding of the later ones in its retraction.
    let retracted = history.retractions.keys().filter(|position| history.rows.contains_key(position));
    let retracted = BTreeSet::from_iter(retracted.map(|position| history.origin(*position).position));
    totals.retain(|position, total| total.rounded() == total.counted || retracted.contains(position));
    Ok(totals)
}

/// The value that a row's meter counts, as it was sent.
fn sent_of(row: &ArchivedRecord) -> Result<Quantity, Error> {
    parsed(row, if row.amount.is_empty() { &row.quantity } else { &row.amount })
}

/// The correction that takes a row off its `origin`, and the change in the counter.
fn opposite(
    row: &ArchivedRecord,
    origin: &ArchivedRecord,
    total: Option<&mut RecordTotal<'_>>,
) -> Result<(UsageRow, Quantity), Error> {
    let (mut record, mut change) = (record_like(row, Repair::Retract.id(row, &row.meter)), negated(row, &row.counted)?);
    record.quantity = match negated(row, &row.quantity)? {
        // A `count` meter goes by the sign.
        quantity if row.aggregation == "count" => {
            Quantity(change.0.signum() * if quantity.is_zero() { Quantity::ONE.0 } else { quantity.0.abs() })
        }
        quantity => quantity,
    }
    .to_string();
    if !row.amount.is_empty() {
        record.amount = Some(negated(row, &row.amount)?.to_string());
    }

    let was = match total {
        Some(total) => {
            let (was, counted) = (total.sent, total.rounded());
            total.sent.0 -= sent_of(row)?.0;
            change = Quantity(total.rounded().0 - counted.0);
            was
        }
        None => sent_of(row)?.max(Quantity::ZERO),
    };
    record.was = Some(was.to_string());
    record.corrects = Some(name_of(origin))
        .filter(|name| !name.is_empty() && origin.corrects.is_empty())
        .or_else(|| Some(record.id.clone()));
    if !origin.id.is_empty() && origin.corrects.is_empty() {
        record.corrects_producer.clone_from(&origin.producer);
    }
    Ok((record, change))
}

fn negated(row: &ArchivedRecord, decimal: &str) -> Result<Quantity, Error> {
    parsed(row, decimal).map(|number: Quantity| Quantity(-number.0))
}
