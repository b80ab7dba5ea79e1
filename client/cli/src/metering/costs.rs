//! `usage costs`: a billing cycle's usage charges by day and by dimension.

use clap::Args;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{Attribute, CostRow, QueryCostsRequest};
use serde_json::{Value, json};

use crate::output::Out;
use crate::{Exit, Globals};

/// Arguments of `usage costs`.
#[derive(Args, Clone, Debug)]
#[non_exhaustive]
pub struct CostsArguments {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: AccountId,
    /// Billing cycle, such as 2024-09. Defaults to the current cycle
    #[arg(long)]
    pub cycle: Option<CycleId>,
    /// Show a row for each day, or one for the whole cycle
    #[arg(long, value_parser = ["day", "cycle"], default_value = "cycle")]
    pub window: String,
    /// Dimensions to group by, separated by commas: meter, sku, service, account, payer, group, operation, region or
    /// attribute:NAME
    #[arg(long, value_name = "DIMENSIONS")]
    pub group_by: Vec<String>,
    /// Include only this meter
    #[arg(long)]
    pub meter: Option<String>,
}

/// The last columns hold amounts.
const AMOUNTS: [&str; 3] = ["subtotal", "discount", "cost"];

pub(super) async fn run(arguments: CostsArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let CostsArguments { customer, cycle, window, group_by, meter } = arguments;
    let (by_day, mut request) = (window == "day", QueryCostsRequest::default());
    (request.customer, request.window, request.group_by) = (customer.to_string(), window, group_by);
    request.cycle = cycle.map(|cycle| cycle.to_string()).unwrap_or_default();
    request.meter = meter.unwrap_or_default();
    let reply = globals.connect().await?.costs(request).await?;
    if out.is_json() {
        out.json(&json!({
            "cycle": reply.cycle, "first_day": reply.first_day, "last_day": reply.last_day, "currency": reply.currency,
            "cost": reply.cost, "rows": Vec::from_iter(reply.rows.iter().map(row_json)),
            "meters_without_days": reply.meters_without_days, "dimensions": reply.dimensions,
        }));
        return Ok(Exit::Ok);
    }

    if let Some(first) = reply.rows.first() {
        let headings = Vec::from_iter(cells(first).map(|(heading, _)| heading));
        let numbers = AMOUNTS.len() + usize::from(first.quantity.is_some());
        let rows = reply.rows.iter().map(|row| cells(row).map(|(_, text)| text.to_owned()).collect());
        out.table(&headings, &Vec::from_iter(headings.len() - numbers..headings.len()), rows.collect());
    }
    out.say(&format!("the usage of {customer} in {} costs {} {}", reply.cycle, reply.cost, reply.currency));
    if by_day && !reply.meters_without_days.is_empty() {
        out.warn(&format!(
            "an earlier release counted these meters without days in this cycle, so their rows have no day: {}",
            reply.meters_without_days.join(", ")
        ));
    }
    Ok(Exit::Ok)
}

/// A row as the HTTP API returns it.
fn row_json(row: &CostRow) -> Value {
    let mut plain = row.clone();
    let attribute = |Attribute { name, value }| json!({ "name": name, "value": value });
    let attributes: Value = plain.attributes.drain(..).map(attribute).collect();
    cells(&plain).map(|(name, text)| (name, Value::from(text))).chain([("attributes", attributes)]).collect()
}

/// The heading and the text of each cell that a row has.
fn cells(row: &CostRow) -> impl Iterator<Item = (&str, &str)> {
    let dimensions = [
        ("day", &row.day),
        ("meter", &row.meter),
        ("sku", &row.sku),
        ("service", &row.service),
        ("account", &row.account),
        ("payer", &row.payer),
        ("group", &row.group),
        ("operation", &row.operation),
        ("region", &row.region),
    ];
    let dimensions = dimensions.into_iter().filter_map(|(heading, text)| Some((heading, text.as_deref()?)));
    let attributes = row.attributes.iter().map(|attribute| (attribute.name.as_str(), attribute.value.as_str()));
    let quantity = row.quantity.as_deref().map(|quantity| ("quantity", quantity));
    let amounts = AMOUNTS.into_iter().zip([&row.subtotal, &row.discount, &row.cost].map(String::as_str));
    dimensions.chain(attributes).chain(quantity).chain(amounts)
}
