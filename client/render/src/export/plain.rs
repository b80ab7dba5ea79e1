//! Counters, bills and lines in our own columns, which have the names that JSON has for them.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Quantity;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_rating::body::bill::Line;
use reckoner_rating::body::view::LineView;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::UsageCounter;
use serde_json::{Map, Value};

use super::table::ColumnType::{Count, Decimal, Price, Text, Time};
use super::table::{Column, Row};
use crate::invoice::issued::Invoice;

pub const USAGE: &[Column] = &[
    ("customer", Text),
    ("cycle", Text),
    ("account", Text),
    ("meter", Text),
    ("service", Text),
    ("usage_type", Text),
    ("operation", Text),
    ("region", Text),
    ("attributes", Text),
    ("bucket_start", Time),
    ("quantity", Decimal),
    ("records", Count),
    ("late", Text),
];

pub const BILLS: &[Column] = &[
    ("number", Text),
    ("customer", Text),
    ("payer", Text),
    ("payer_name", Text),
    ("cycle", Text),
    ("kind", Text),
    ("issued_at", Time),
    ("due", Text),
    ("currency", Text),
    ("payable", Decimal),
    ("priced_in", Text),
    ("total", Decimal),
    ("exchange_rate", Price),
    ("refund_of", Text),
    ("lines", Count),
    ("body_hash", Text),
];

pub const LINES: &[Column] = &[
    ("bill", Text),
    ("customer", Text),
    ("payer", Text),
    ("cycle", Text),
    ("line", Count),
    ("kind", Text),
    ("stage", Text),
    ("account", Text),
    ("service", Text),
    ("sku", Text),
    ("meter", Text),
    ("operation", Text),
    ("region", Text),
    ("attributes", Text),
    ("description", Text),
    ("made_by", Text),
    ("tier", Count),
    ("quantity", Decimal),
    ("unit", Text),
    ("rate", Price),
    ("percent", Text),
    ("amount", Decimal),
    ("currency", Text),
];

pub fn usage(customer: &AccountId, cycle: CycleId, counter: UsageCounter) -> Result<Row, Error> {
    let too_large = |_| {
        Error::invalid(format!(
            "'{customer}' has a usage quantity of {}, which is too large to export",
            counter.quantity
        ))
    };
    let mut row = Row::new(USAGE);
    row.set("quantity", counter.quantity.parse::<Quantity>().map_err(too_large)?).set("records", counter.records);
    row.set("customer", customer.as_str()).set("cycle", cycle.to_string()).set("account", counter.account);
    row.set("meter", counter.meter).set("service", counter.service).set("usage_type", counter.usage_type);
    row.set("operation", counter.operation).set("region", counter.region).set("late", counter.late.to_string());
    row.set("attributes", object(counter.attributes.into_iter().map(|own| (own.name, own.value))));
    row.set("bucket_start", Timestamp(counter.bucket_start_ns));
    Ok(row)
}

pub fn bill(invoice: &Invoice) -> Row {
    let (mut row, body) = (of_bill(invoice, BILLS), &invoice.body);
    row.set("number", invoice.printed_number(&invoice.number));
    row.set("payer_name", invoice.payer_name()).set("kind", &*invoice.kind);
    row.set("issued_at", invoice.issued_at).set("due", invoice.due_day().map(|day| day.date().to_string()));
    row.set("currency", body.currency.to_string()).set("payable", body.payable);
    row.set("priced_in", body.priced_in().to_string()).set("total", body.total);
    row.set("exchange_rate", body.exchange.as_ref().map(|own| own.rate));
    row.set("refund_of", invoice.refunded().as_deref().map(|id| invoice.printed_number(id)));
    row.set("lines", body.lines.len() as u64).set("body_hash", &*invoice.hash);
    row
}

pub fn lines(invoice: &Invoice) -> Vec<Row> {
    let mut shared = of_bill(invoice, LINES);
    shared.set("bill", invoice.printed_number(&invoice.number));
    shared.set("currency", invoice.body.priced_in().to_string());
    let row = |line: &Line| {
        let (mut row, view) = (shared.clone(), LineView::new(&invoice.body, line));
        let used = view.used.unwrap_or_default();
        row.set("line", u64::from(line.id)).set("kind", view.kind).set("stage", line.stage.name());
        row.set("account", view.account.map(|own| own.to_string())).set("sku", view.sku.map(|own| own.to_string()));
        row.set("meter", view.meter.map(|own| own.to_string())).set("service", used.service);
        row.set("operation", used.operation).set("region", used.region).set("attributes", object(used.attributes));
        row.set("description", invoice.describe(line)).set("made_by", view.made_by.name());
        row.set("tier", view.tier.map(|own| u64::from(own.index)))
            .set("quantity", view.quantity)
            .set("unit", view.unit);
        row.set("rate", view.rate).set("percent", view.percent).set("amount", view.amount);
        row
    };
    invoice.body.lines.iter().map(row).collect()
}

fn of_bill(invoice: &Invoice, columns: &'static [Column]) -> Row {
    let (mut row, body) = (Row::new(columns), &invoice.body);
    row.set("customer", body.root.as_str()).set("payer", body.payer.as_str()).set("cycle", body.cycle.to_string());
    row
}

/// Attributes as JSON; `None` where there are none.
fn object(attributes: impl IntoIterator<Item = (String, String)>) -> Option<String> {
    let all: Map<String, Value> = attributes.into_iter().map(|(name, value)| (name, value.into())).collect();
    (!all.is_empty()).then(|| Value::from(all).to_string())
}
