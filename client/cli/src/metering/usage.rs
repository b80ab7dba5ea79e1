//! The `usage` commands, and the output of `usage get`. Files are sent by `push`, and Kafka topics by `consume`.

use clap::{Args, Subcommand};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use serde::Serialize;
use serde_json::{Map, Value};

use super::consume::arguments::ConsumeArguments;
use super::costs::{self, CostsArguments};
use super::push;
use super::push_arguments::PushArguments;
use super::records::{self, RecordsArguments};
use super::repair::{self, BackfillArguments, RetractArguments};
use crate::output::{Out, shell_word};
use crate::{Exit, Globals};

/// Counters of one answer.
const PAGE: u32 = 5_000;

/// `usage ...`
#[derive(Subcommand, Clone, Debug)]
pub enum UsageCommand {
    /// Send usage records from a JSON Lines file or a table with a header. A record that the same producer
    /// (--producer) sends again is counted only once, even if it is in a different file
    Push(PushArguments),
    /// Show a customer's usage totals (counters) for a billing cycle
    Get(GetArguments),
    /// Read CloudEvents or JSON usage records from a Kafka topic, and count each once. Runs until it is stopped
    Consume(Box<ConsumeArguments>),
    /// Show what a customer's usage costs, by day and by dimensions such as a model or an API key
    Costs(CostsArguments),
    /// List or group a customer's records from the usage archive, such as those behind a line of a bill. Exits with
    /// code 2 if they do not add up to the bill or the counters
    Records(Box<RecordsArguments>),
    /// Take back records from the usage archive by sending their opposites. Shows a preview unless --apply is given.
    /// Repeating it changes nothing
    Retract(Box<RetractArguments>),
    /// Count one meter's records from the usage archive on a new meter. Shows a preview unless --apply is given.
    /// Repeating it changes nothing
    Backfill(Box<BackfillArguments>),
}

/// Arguments of `usage get`.
#[derive(Args, Clone, Debug)]
pub struct GetArguments {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: AccountId,
    /// Billing cycle, such as 2024-09. Defaults to the oldest cycle that is not closed
    #[arg(long)]
    pub cycle: Option<CycleId>,
    /// Show only this account's usage
    #[arg(long, value_name = "ACCOUNT")]
    pub account: Option<AccountId>,
}

/// Runs `usage ...`.
pub async fn run(command: UsageCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    match command {
        UsageCommand::Push(arguments) => push::push(&arguments, globals, out).await,
        UsageCommand::Get(arguments) => get(&arguments, globals, out).await,
        UsageCommand::Costs(arguments) => costs::run(arguments, globals, out).await,
        UsageCommand::Records(arguments) => records::run(*arguments, globals, out).await,
        UsageCommand::Retract(arguments) => Box::pin(repair::retract(*arguments, globals, out)).await,
        UsageCommand::Backfill(arguments) => Box::pin(repair::backfill(*arguments, globals, out)).await,
        #[cfg(feature = "kafka")]
        UsageCommand::Consume(arguments) => super::consume::command::run(*arguments, globals, out).await,
        #[cfg(not(feature = "kafka"))]
        UsageCommand::Consume(_) => Err(Error::invalid(
            "this binary was built without Kafka support; install a Reckoner package, or build with the feature: \
             cargo install --locked --path node --features kafka",
        )),
    }
}

#[derive(Serialize)]
struct Counters {
    customer: String,
    cycle: String,
    counters: Vec<CounterRow>,
}

#[derive(Serialize)]
struct CounterRow {
    account: String,
    service: String,
    usage_type: String,
    operation: String,
    region: String,
    #[serde(skip_serializing_if = "Map::is_empty")]
    attributes: Map<String, Value>,
    meter: String,
    bucket: String,
    quantity: String,
    records: u64,
    late: bool,
}

async fn get(arguments: &GetArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let mut request = proto::GetUsageRequest {
        customer: arguments.customer.to_string(),
        cycle: arguments.cycle.map(|cycle| cycle.to_string()).unwrap_or_default(),
        account: arguments.account.as_ref().map(ToString::to_string).unwrap_or_default(),
        page_size: PAGE,
        page_token: String::new(),
        freshness: None,
    };

    // All pages are fetched before anything is printed.
    let (mut rows, mut cycle) = (Vec::new(), String::new());
    loop {
        let reply = client.usage(request.clone()).await?;
        cycle.clone_from(&reply.cycle);
        // The pages after the first are of the same cycle, whatever closes meanwhile.
        request.cycle.clone_from(&reply.cycle);
        rows.extend(reply.counters.into_iter().map(row));
        if reply.next_page_token.is_empty() {
            break;
        }
        request.page_token = reply.next_page_token;
    }

    if out.is_json() {
        out.json(&Counters { customer: arguments.customer.to_string(), cycle, counters: rows });
        return Ok(Exit::Ok);
    }

    let count = rows.len();
    let rows = rows.into_iter().map(|row| {
        let attributes: Vec<String> = row
            .attributes
            .iter()
            .map(|(name, value)| format!("{name}={}", value.as_str().unwrap_or_default()))
            .collect();
        let late = if row.late { "late" } else { "" };
        vec![
            row.account,
            row.service,
            row.usage_type,
            row.operation,
            row.region,
            attributes.join(" "),
            row.bucket,
            row.quantity,
            row.records.to_string(),
            late.to_owned(),
        ]
    });
    let header =
        ["account", "service", "usage type", "operation", "region", "attributes", "bucket", "quantity", "records", ""];
    out.table(&header, &[7, 8], rows.collect());
    out.say(&format!("{} of {} in {cycle}", crate::output::count(count, "counter"), arguments.customer));
    out.next(&format!("reckoner bills estimate --customer {} --cycle {cycle}", shell_word(&arguments.customer)));
    Ok(Exit::Ok)
}

fn row(counter: proto::UsageCounter) -> CounterRow {
    CounterRow {
        account: counter.account,
        service: counter.service,
        usage_type: counter.usage_type,
        operation: counter.operation,
        region: counter.region,
        attributes: counter.attributes.into_iter().map(|a| (a.name, Value::String(a.value))).collect(),
        meter: counter.meter,
        bucket: Timestamp(counter.bucket_start_ns).to_string(),
        quantity: counter.quantity,
        records: counter.records,
        late: counter.late,
    }
}
