//! Prints a bill line as one row, for the tests of rating and of the state machine.

use super::{BillBody, Line, Source};

pub fn show(body: &BillBody, line: &Line) -> String {
    let item = body.item(line);
    let who = item.map_or(body.payer.as_str(), |item| item.series.account.as_str());
    let tier = match &line.source {
        Source::FreeUnits { .. } | Source::FreePool { .. } => "free".to_owned(),
        Source::Price { tier, .. } => tier.index.to_string(),
        Source::PricePart { part, .. } => part.name().to_owned(),
        Source::Fee { subscription, .. } => subscription.to_string(),
        Source::Clause { clause, .. } => clause.to_string(),
        Source::Rounding => "-".to_owned(),
        Source::Refund { number } => format!("refund of {number}"),
    };
    let (quantity, rate) = (line.quantity.map(|q| q.to_string()), line.rate.map(|r| r.to_string()));
    format!(
        "{} {who} {} {tier} {} {} {}",
        line.kind().name(),
        item.map_or("-", |item| item.sku.as_str()),
        quantity.as_deref().unwrap_or("-"),
        rate.as_deref().unwrap_or("-"),
        line.amount
    )
}
