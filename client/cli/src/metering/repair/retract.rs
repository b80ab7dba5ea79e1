//! `usage retract`: sends the opposite of selected records and of their corrections.

use std::collections::{BTreeSet, HashMap};

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ArchivedRecord, Hierarchy, UsageRow};
use reckoner_shard::base::money::Quantity;
use reckoner_shard::pricing::catalogue::Catalogue;
use reckoner_shard::usage::segment::PROPERTIES_BYTES_MAX;

use super::history::{History, describe, name_of, parsed};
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
        // In reverse order, no counter passes through a value below zero.
        for row in history.with_corrections()?.iter().rev().map(|position| &history.rows[position]) {
            if history.retractions.contains_key(&row.position) {
                plan.skip(Skip::Retracted);
            } else if self.is_newer(row) && !self.arguments.include_newer {
                plan.skip(Skip::Newer);
            } else {
                let quantity = Some(negated(row, &row.counted)?);
                let effect = Effect { cycle: parsed(row, &row.cycle)?, meter: row.meter.clone(), quantity };
                let mut record = opposite(row)?;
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
    let why = if !["sum", "count"].contains(&row.aggregation.as_str()) {
        format!("meter {name} is a `{}` meter, and not a `sum` or `count` meter; {CREDIT}", row.aggregation)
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

/// The meter's rules for each record are symmetric, so the opposite of what was sent counts the opposite.
fn opposite(row: &ArchivedRecord) -> Result<UsageRow, Error> {
    let mut record = record_like(row, Repair::Retract.id(row, &row.meter));
    record.quantity = match negated(row, &row.quantity)? {
        // A `count` meter subtracts only a record below zero.
        Quantity::ZERO if row.aggregation == "count" => "-1".to_owned(),
        quantity => quantity.to_string(),
    };
    if !row.amount.is_empty() {
        record.amount = Some(negated(row, &row.amount)?.to_string());
    }
    record.corrects = Some(name_of(row)).filter(|name| !name.is_empty()).or_else(|| Some(record.id.clone()));
    Ok(record)
}

fn negated(row: &ArchivedRecord, decimal: &str) -> Result<Quantity, Error> {
    parsed(row, decimal).map(|number: Quantity| Quantity(-number.0))
}
