//! `usage retract`: sends the opposite of selected records and of their corrections.

use std::collections::BTreeSet;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ArchivedRecord, Hierarchy, UsageRowV2};
use reckoner_shard::base::money::Quantity;
use reckoner_shard::pricing::catalogue::Catalogue;

use super::history::{History, describe, name_of};
use super::plan::{self, Effect, Plan, Planner, Skip, parsed};
use super::selection::{Selection, catalogue};
use super::sending::{Repair, record_like};
use crate::output::Out;
use crate::{Exit, Globals};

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
    /// Also retract the records that arrived after this selection was first retracted. Implied by --id and --where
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
    let customers = arguments.selection.customers(&client, arguments.meter.as_deref().unwrap_or_default()).await?;
    plan::run(&client, (Repair::Retract, &arguments), customers, arguments.apply, out).await
}

impl Planner for RetractArguments {
    async fn plan(&self, client: &Client, customer: &Hierarchy) -> Result<Plan, Error> {
        let selected = self.selection.rows(client, customer, self.meter.as_deref().unwrap_or_default()).await?;
        let mut plan = Plan::default();
        if selected.is_empty() {
            return Ok(plan);
        }
        let catalogue = catalogue(client, customer, None).await?;
        selected.iter().try_for_each(|row| check_retractable(row, &catalogue))?;

        let history = History::load(client, customer, selected).await?;
        let positions = history.with_corrections()?;
        let newer_from =
            first_retraction(&history, &positions).filter(|_| !self.include_newer && !self.names_records());
        // In reverse order, no counter passes through a value below zero.
        for row in positions.iter().rev().map(|position| &history.rows[position]) {
            if history.retractions.contains_key(&row.position) {
                plan.skip(Skip::Retracted);
            } else if newer_from.is_some_and(|first| row.position > first) {
                plan.skip(Skip::Newer);
            } else {
                let quantity = Some(negated(row, &row.counted)?);
                let effect = Effect { cycle: parsed(row, &row.cycle)?, meter: row.meter.clone(), quantity };
                plan.add(opposite(row)?, effect);
            }
        }
        Ok(plan)
    }
}

/// Where the retractions of these rows begin, if all rows before that are retracted. A script that retracts an hour
/// and then sends the true records must not retract those when it runs again.
fn first_retraction(history: &History, positions: &BTreeSet<u64>) -> Option<u64> {
    let first = *positions.iter().filter_map(|position| history.retractions.get(position)).min()?;
    positions.range(..first).all(|position| history.retractions.contains_key(position)).then_some(first)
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
fn opposite(row: &ArchivedRecord) -> Result<UsageRowV2, Error> {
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
