//! `usage records`: a customer's counted records from the usage archive, as a list or in groups.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_render::export::table::defused;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ArchivedRecord, ListRecordsReply, ListRecordsRequest, RecordGroup, RecordTotal};
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::output::{Out, printable};
use crate::receivables::reports::print_csv;
use crate::{Exit, Globals};

/// The records that are listed unless `--limit` or `--csv` is given.
const LIMIT_DEFAULT: u64 = 100;
/// The records of one call.
const PAGE_RECORDS: u64 = 10_000;

/// Arguments of `usage records`.
#[derive(Args, Clone, Debug)]
#[non_exhaustive]
pub struct RecordsArguments {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: AccountId,
    /// Billing cycle, such as 2024-09. Defaults to the cycles that are not closed, unless --bill, --from, --to or --id
    /// selects others
    #[arg(long)]
    pub cycle: Option<CycleId>,
    /// Show only the records behind this bill, given by its ID or invoice number
    #[arg(long)]
    pub bill: Option<String>,
    /// Show only the records behind this line of the bill, as 'bills show' numbers them
    #[arg(long, requires = "bill")]
    pub line: Option<u32>,
    /// Show only the records with this ID or sequence number
    #[arg(long)]
    pub id: Option<String>,
    /// Show only this meter
    #[arg(long)]
    pub meter: Option<String>,
    /// Show only this account
    #[arg(long, value_name = "ACCOUNT")]
    pub account: Option<AccountId>,
    /// Show only this producer
    #[arg(long)]
    pub producer: Option<String>,
    /// Show only records that start at or after this time. A date means midnight in the customer's time zone
    #[arg(long, value_name = "TIME")]
    pub from: Option<String>,
    /// Show only records that start before this time
    #[arg(long, value_name = "TIME")]
    pub to: Option<String>,
    /// Show only records with this value of a property, attribute or column, such as user=ann or request.build=41.
    /// Several values for one name are alternatives
    #[arg(long = "where", value_name = "NAME=VALUE")]
    pub conditions: Vec<String>,
    /// Properties, attributes or columns to group by, separated by commas
    #[arg(long, value_name = "NAMES")]
    pub by: Vec<String>,
    /// Number of records to list. Defaults to 100, or to all with --csv. Totals cover all matching records
    #[arg(long, conflicts_with = "by", value_parser = clap::value_parser!(u64).range(1..))]
    pub limit: Option<u64>,
    /// Print CSV
    #[arg(long)]
    pub csv: bool,
}

impl RecordsArguments {
    fn request(&self) -> ListRecordsRequest {
        let mut request = ListRecordsRequest::default();
        (request.customer, request.line) = (self.customer.to_string(), self.line);
        request.cycle = self.cycle.map(|cycle| cycle.to_string()).unwrap_or_default();
        request.account = self.account.as_ref().map(AccountId::to_string).unwrap_or_default();
        [request.bill, request.id, request.meter, request.producer, request.from, request.to] =
            [&self.bill, &self.id, &self.meter, &self.producer, &self.from, &self.to]
                .map(|text| text.clone().unwrap_or_default());
        (request.r#where, request.by) = (self.conditions.clone(), self.by.clone());
        request
    }
}

pub(super) async fn run(arguments: RecordsArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let limit = arguments.limit.unwrap_or(if arguments.csv { u64::MAX } else { LIMIT_DEFAULT });
    let mut reply = read(&globals.connect().await?, &arguments, limit).await?;
    reply.summary.iter_mut().chain(&mut reply.warnings).for_each(|text| *text = printable(text));

    if arguments.csv {
        reply.summary.iter().for_each(|sentence| out.say(sentence));
    } else if out.is_json() {
        out.json(&ReplyJson::of(&arguments.customer, &reply));
    } else {
        print_table(&reply, out);
        reply.summary.iter().for_each(|sentence| out.line(sentence));
    }

    if arguments.cycle.is_none() && arguments.bill.is_none() {
        out.say(&match &reply.cycles[..] {
            [] => "the archive has no cycle to search".to_owned(),
            [only] => format!("searched cycle {only}; choose another with --cycle"),
            [first, .., last] => format!("searched cycles {first} to {last}; choose one with --cycle"),
        });
    }
    if !reply.next_page_token.is_empty() {
        out.say(&format!("only the first {limit} records are listed; raise --limit, or use --csv or --by"));
    }
    reply.warnings.iter().for_each(|warning| out.warn(warning));
    Ok(if reply.differs { Exit::Differences } else { Exit::Ok })
}

/// The first reply, with up to `limit` records and the last page's token. CSV is printed page by page instead.
async fn read(client: &Client, arguments: &RecordsArguments, limit: u64) -> Result<ListRecordsReply, Error> {
    let (mut request, mut left) = (arguments.request(), limit);
    request.page_size = left.min(PAGE_RECORDS) as u32;
    let mut reply = client.records(request.clone()).await?;
    if arguments.csv && !reply.by.is_empty() {
        let (header, rows) = group_cells(&reply, true);
        write_csv(std::iter::once(header).chain(rows))?;
    } else if arguments.csv {
        write_csv([COLUMNS.map(str::to_owned).to_vec()].into_iter())?;
    }

    let mut page = std::mem::take(&mut reply.records);
    loop {
        left = left.saturating_sub(page.len() as u64);
        match arguments.csv {
            true => write_csv(page.iter().map(|record| COLUMNS.iter().map(|name| cell(record, name)).collect()))?,
            false => reply.records.append(&mut page),
        }
        if left == 0 || reply.next_page_token.is_empty() {
            return Ok(reply);
        }
        (request.page_size, request.page_token) = (left.min(PAGE_RECORDS) as u32, reply.next_page_token);
        let next = client.records(request.clone()).await?;
        (page, reply.next_page_token) = (next.records, next.next_page_token);
    }
}

fn write_csv(rows: impl Iterator<Item = Vec<String>>) -> Result<(), Error> {
    print_csv(rows.map(|row| row.iter().map(|cell| defused(&printable(cell))).collect()))
}

/// The columns of the archive's files, and the cycle.
const COLUMNS: [&str; 23] = [
    "id",
    "account",
    "service",
    "usage_type",
    "operation",
    "region",
    "quantity",
    "start",
    "end",
    "attributes",
    "amount",
    "corrects",
    "customer",
    "producer",
    "sequence",
    "meter",
    "received",
    "late",
    "position",
    "counted",
    "restated",
    "properties",
    "cycle",
];

fn cell(record: &ArchivedRecord, column: &str) -> String {
    let time = |nanoseconds: i64| Timestamp(nanoseconds).to_string();
    match column {
        "id" => record.id.clone(),
        "account" => record.account.clone(),
        "service" => record.service.clone(),
        "usage_type" => record.usage_type.clone(),
        "operation" => record.operation.clone(),
        "region" => record.region.clone(),
        "quantity" => record.quantity.clone(),
        "start" => time(record.start_ns),
        "end" => record.end_ns.map(time).unwrap_or_default(),
        "attributes" if record.attributes.is_empty() => String::new(),
        "attributes" => Value::from_iter(record.attributes.iter().map(|pair| (&pair.name, &*pair.value))).to_string(),
        "amount" => record.amount.clone(),
        "corrects" => record.corrects.clone(),
        "customer" => record.customer.clone(),
        "producer" => record.producer.clone(),
        "sequence" => record.sequence.map(|number| number.to_string()).unwrap_or_default(),
        "meter" => record.meter.clone(),
        "received" => time(record.received_ns),
        "late" => record.late.to_string(),
        "position" => record.position.to_string(),
        "counted" => record.counted.clone(),
        "restated" => record.restated.to_string(),
        "properties" => record.properties.clone().unwrap_or_default(),
        "cycle" => record.cycle.clone(),
        _ => unreachable!("there is no column {column}"),
    }
}

fn print_table(reply: &ListRecordsReply, out: &Out) {
    let (header, rows) = if reply.by.is_empty() { record_cells(&reply.records) } else { group_cells(reply, false) };
    if rows.is_empty() {
        return;
    }
    let header = Vec::from_iter(header.iter().map(|name| printable(name)));
    let is_number = |index: &usize| match reply.by.is_empty() {
        true => ["quantity", "amount", "counted"].contains(&header[*index].as_str()),
        false => *index + 2 >= header.len(),
    };
    let rows = rows.iter().map(|row| row.iter().map(|cell| printable(cell)).collect()).collect();
    let numbers = Vec::from_iter((0..header.len()).filter(is_number));
    out.table(&Vec::from_iter(header.iter().map(String::as_str)), &numbers, rows);
}

/// The main columns, without those that no record has a value in.
fn record_cells(records: &[ArchivedRecord]) -> (Vec<String>, Vec<Vec<String>>) {
    let columns = [
        "id",
        "sequence",
        "start",
        "account",
        "meter",
        "attributes",
        "quantity",
        "amount",
        "counted",
        "corrects",
        "late",
        "properties",
    ];
    let is_shown = |column: &&str| match *column {
        "late" => records.iter().any(|record| record.late),
        "account" => records.iter().any(|record| record.account != record.customer),
        _ => records.iter().any(|record| !cell(record, column).is_empty()),
    };
    let columns = Vec::from_iter(columns.into_iter().filter(is_shown));
    let rows = records.iter().map(|record| columns.iter().map(|column| cell(record, column)).collect()).collect();
    (columns.into_iter().map(str::to_owned).collect(), rows)
}

/// A table names the meter only if there are several.
fn group_cells(reply: &ListRecordsReply, is_csv: bool) -> (Vec<String>, Vec<Vec<String>>) {
    let meters = BTreeSet::from_iter(reply.groups.iter().map(|group| &group.meter));
    let has_meter = (is_csv || meters.len() > 1) && !reply.by.iter().any(|name| name == "meter");
    let cells = |values: &[String], meter: &str, numbers: [String; 2]| {
        values.iter().cloned().chain(has_meter.then(|| meter.to_owned())).chain(numbers).collect()
    };
    let row =
        |group: &RecordGroup| cells(&group.values, &group.meter, [group.records.to_string(), group.counted.clone()]);
    (cells(&reply.by, "meter", ["records", "counted"].map(str::to_owned)), reply.groups.iter().map(row).collect())
}

/// The reply as the HTTP API returns it, with `has_more` in place of a page token.
#[derive(Serialize)]
struct ReplyJson<'a> {
    records: Vec<RecordJson<'a>>,
    #[serde(flatten)]
    rest: Value,
}

#[derive(Serialize)]
struct RecordJson<'a> {
    #[serde(flatten)]
    columns: BTreeMap<&'static str, Value>,
    /// It is not parsed, so its numbers keep all digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    properties: Option<&'a RawValue>,
}

impl<'a> ReplyJson<'a> {
    fn of(customer: &AccountId, reply: &'a ListRecordsReply) -> ReplyJson<'a> {
        let group = |group: &RecordGroup| json!({ "values": group.values, "meter": group.meter, "records": group.records, "counted": group.counted });
        let total = |total: &RecordTotal| {
            json!({
                "meter": total.meter, "aggregation": total.aggregation, "records": total.records,
                "counted": total.counted, "expected_records": total.expected_records,
                "expected_counted": total.expected_counted, "differs": total.differs,
            })
        };
        let rest = json!({
            "customer": customer, "cycles": reply.cycles, "has_more": !reply.next_page_token.is_empty(),
            "by": reply.by, "groups": Vec::from_iter(reply.groups.iter().map(group)),
            "totals": Vec::from_iter(reply.totals.iter().map(total)), "compared_with": reply.compared_with,
            "differs": reply.differs, "summary": reply.summary, "warnings": reply.warnings,
            "bytes_read": reply.bytes_read, "bytes_stored": reply.bytes_stored,
        });
        ReplyJson { records: reply.records.iter().map(RecordJson::of).collect(), rest }
    }
}

impl<'a> RecordJson<'a> {
    fn of(record: &'a ArchivedRecord) -> RecordJson<'a> {
        let attributes = record.attributes.iter().map(|pair| json!({ "name": pair.name, "value": pair.value }));
        let value = |column: &'static str| match column {
            "attributes" => Some(attributes.clone().collect()),
            "sequence" => record.sequence.map(Value::from),
            "position" => Some(record.position.into()),
            "late" => Some(record.late.into()),
            "restated" => Some(record.restated.into()),
            "end" if record.end_ns.is_none() => None,
            "properties" => None,
            _ => Some(cell(record, column).into()),
        };
        let of_meter = [("aggregation", record.aggregation.as_str().into()), ("spreads", record.spreads.into())];
        RecordJson {
            columns: COLUMNS.into_iter().filter_map(|column| Some((column, value(column)?))).chain(of_meter).collect(),
            properties: record.properties.as_deref().and_then(|json| serde_json::from_str(json).ok()),
        }
    }
}
