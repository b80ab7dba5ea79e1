//! `cycles summary` and `cycles close --all --dry-run`: a billing cycle over all customers.

use clap::Args;
use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_core::placement::SLOTS;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CurrencySummary, CycleSummary, OverviewRow, SummaryRequest};
use serde_json::{Value, json};

use crate::Exit;
use crate::output::{Out, count};

/// Payers in each list of a dry run.
const DRY_RUN_TOP: u32 = 20;

/// Arguments of `cycles summary`.
#[derive(Args, Clone, Debug)]
pub struct SummaryArguments {
    /// Billing cycle, such as 2024-09
    #[arg(long)]
    pub cycle: CycleId,
    /// Break the totals down by service. This takes longer, because issued bills are read in full
    #[arg(long)]
    pub by_service: bool,
    /// Number of payers in each list
    #[arg(long, value_name = "COUNT", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub top: u32,
}

pub(super) async fn summary(arguments: &SummaryArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    let SummaryArguments { cycle, by_service, top } = *arguments;
    let summary = read(SummaryRequest { cycle: cycle.to_string(), by_service, top }, client, out).await?;
    if out.is_json() {
        out.json(&to_json(cycle, &summary));
    } else {
        out.line(&format!("{cycle}: {}, {} closed", customers(summary.customers), summary.closed_customers));
        let row = |own: &CurrencySummary| {
            let [previous, total, change] = compared(&own.currency, &own.previous, [&own.billed, &own.unbilled]);
            vec![own.currency.clone(), own.billed.clone(), own.unbilled.clone(), total, previous, change]
        };
        let header = ["currency", "billed", "unbilled", &cycle.to_string(), &cycle.previous().to_string(), "change"];
        table(out, "Totals", (&header, 1), summary.currencies.iter().map(row));
        show_services(cycle, &summary, out);
        show_payers(cycle, "Largest payers", summary.currencies.iter().flat_map(|own| &own.largest), out);
        show_findings(cycle, &summary, out);
    }
    Ok(if summary.failed_customers == 0 { Exit::Ok } else { Exit::Failed })
}

/// Fails where the close would leave customers out.
pub(super) async fn dry_run(cycle: CycleId, client: &Client, out: &Out) -> Result<Exit, Error> {
    let request = SummaryRequest { cycle: cycle.to_string(), by_service: true, top: DRY_RUN_TOP };
    let summary = read(request, client, out).await?;
    if summary.customers == 0 {
        return Err(Error::invalid(format!("no customer has billing cycle {cycle}; see 'reckoner customers list'")));
    }
    if out.is_json() {
        out.json(&to_json(cycle, &summary));
    } else {
        let (open, closed) = (summary.customers - summary.closed_customers, summary.closed_customers);
        out.line(&format!("{cycle}: {} to close, {closed} already closed", customers(open)));
        let row = |own: &CurrencySummary| {
            let amounts = [&own.due_at_close, &own.corrections_at_close, &own.billed].map(String::clone);
            let [previous, total, change] = compared(&own.currency, &own.previous, [&own.billed, &own.unbilled]);
            [&[own.currency.clone(), own.bills_at_close.to_string()][..], &amounts, &[total, previous, change]].concat()
        };
        let (this, previous) = (cycle.to_string(), cycle.previous().to_string());
        let header = ["currency", "bills", "to bill", "corrections", "billed", &this, &previous, "change"];
        table(out, "The close would issue", (&header, 1), summary.currencies.iter().map(row));
        show_services(cycle, &summary, out);
        show_findings(cycle, &summary, out);
    }

    let CycleSummary { running_customers: running, behind_customers: behind, failed_customers: failed, .. } = summary;
    if running > 0 {
        out.warn(&format!("{cycle} has not ended for {}; the amounts cover the usage so far", customers(running)));
    }
    if behind > 0 {
        out.warn(&format!("{} must close an earlier cycle first", customers(behind)));
    }
    out.say("this was a dry run; nothing was closed");
    if running + behind + failed > 0 {
        return Ok(Exit::Failed);
    }
    out.next(&format!("reckoner cycles close --all --cycle {cycle}"));
    Ok(Exit::Ok)
}

async fn read(request: SummaryRequest, client: &Client, out: &Out) -> Result<CycleSummary, Error> {
    let (mut messages, bar) = (client.summary(request).await?, out.progress(SLOTS.into(), "slots"));
    while let Some(summary) = messages.message().await.map_err(|status| Error::from_status(&status))? {
        bar.set_position(summary.slots.into());
        if summary.done {
            bar.finish_and_clear();
            return Ok(summary);
        }
    }
    Err(Error::unavailable("the node stopped before it had read all customers; run the command again"))
}

fn show_services(cycle: CycleId, summary: &CycleSummary, out: &Out) {
    let rows = summary.currencies.iter().flat_map(|totals| {
        totals.services.iter().map(|own| {
            let name = if own.service.is_empty() { "(other)" } else { &own.service };
            let [previous, amount, change] = compared(&totals.currency, &own.previous, [&own.amount, "0"]);
            vec![name.to_owned(), totals.currency.clone(), amount, previous, change]
        })
    });
    let header = ["service", "currency", &cycle.to_string(), &cycle.previous().to_string(), "change"];
    table(out, "By service", (&header, 2), rows);
}

fn show_payers<'r>(cycle: CycleId, title: &str, rows: impl Iterator<Item = &'r OverviewRow>, out: &Out) {
    let rows = Vec::from_iter(rows);
    let row = |payer: &&OverviewRow| {
        let [previous, total, change] = compared(&payer.currency, &payer.previous, [&payer.billed, &payer.unbilled]);
        let usage = payer.usage.as_ref().zip(payer.previous_usage.as_ref()).map(|(usage, previous)| {
            let [_, usage, change] = compared(&payer.currency, previous, [usage, "0"]);
            [usage, change]
        });
        let cells = [payer.customer.clone(), payer.payer.clone(), payer.currency.clone(), total, previous, change];
        cells.into_iter().chain(usage.into_iter().flatten()).collect()
    };
    let (this, previous) = (cycle.to_string(), cycle.previous().to_string());
    let header = ["customer", "payer", "currency", &this, &previous, "change", "usage", "change"];
    let columns = if rows.iter().any(|payer| payer.usage.is_some()) { 8 } else { 6 };
    table(out, title, (&header[..columns], 3), rows.iter().map(row));
}

/// The largest changes, unpriced usage and failures.
fn show_findings(cycle: CycleId, summary: &CycleSummary, out: &Out) {
    show_payers(cycle, "Largest changes", summary.currencies.iter().flat_map(|own| &own.changes), out);
    let unpriced = |own: &OverviewRow| vec![own.customer.clone(), own.payer.clone(), own.unpriced_records.to_string()];
    let title = format!("Unpriced usage: {}", customers(summary.unpriced_customers));
    table(out, &title, (&["customer", "payer", "records"], 2), summary.unpriced.iter().map(unpriced));
    let title = format!("Bills that cannot be made or read: {}", customers(summary.failed_customers));
    let failed = summary.failed.iter().map(|own| vec![own.customer.clone(), own.problem.clone()]);
    table(out, &title, (&["customer", "problem"], 2), failed);
}

/// A table under its title, unless it is empty. The columns from `numbers` on are aligned right.
fn table(out: &Out, title: &str, (header, numbers): (&[&str], usize), rows: impl Iterator<Item = Vec<String>>) {
    let rows: Vec<Vec<String>> = rows.collect();
    if !rows.is_empty() {
        out.line("");
        out.line(title);
        out.table(header, &Vec::from_iter(numbers..header.len()), rows);
    }
}

/// The previous amount, the sum of `parts`, and the change in percent. Amounts are rounded to the currency's unit.
fn compared(currency: &str, previous: &str, parts: [&str; 2]) -> [String; 3] {
    let read = |text: &str| text.parse::<Money>().unwrap_or_default().0;
    let (previous, total) = (read(previous), read(parts[0]) + read(parts[1]));
    let shown = |amount: i128| match Currency::new(currency) {
        Ok(currency) => {
            let unit = Money::ONE.0 / power_of_ten(currency.minor_unit());
            Money(multiply_divide(amount, 1, unit, Rounding::HalfUp).unwrap_or(0) * unit).digits(currency)
        }
        Err(_) => Money(amount).to_string(),
    };
    let tenths = (previous > 0).then(|| multiply_divide(total - previous, 1_000, previous, Rounding::HalfUp)).flatten();
    let sign = if total < previous { "-" } else { "+" };
    let change = tenths.map(|own| format!("{sign}{}.{}%", own.abs() / 10, own.abs() % 10));
    [shown(previous), shown(total), change.unwrap_or_default()]
}

fn customers(number: u64) -> String {
    count(number as usize, "customer")
}

/// With the keys that the HTTP API has.
fn to_json(cycle: CycleId, summary: &CycleSummary) -> Value {
    let row = |own: &OverviewRow| {
        let mut row = json!({
            "customer": own.customer, "payer": own.payer, "currency": own.currency, "state": own.state,
            "billed": own.billed, "unbilled": own.unbilled, "previous": own.previous, "bill": own.bill,
            "unpriced_records": own.unpriced_records, "problem": own.problem,
        });
        if let Some((usage, previous)) = own.usage.as_ref().zip(own.previous_usage.as_ref()) {
            (row["usage"], row["previous_usage"]) = (json!(usage), json!(previous));
        }
        row
    };
    let rows = |rows: &[OverviewRow]| Value::from_iter(rows.iter().map(row));
    let currency = |own: &CurrencySummary| {
        let services = own.services.iter();
        let services =
            services.map(|own| json!({"service": own.service, "amount": own.amount, "previous": own.previous}));
        json!({
            "currency": own.currency, "billed": own.billed, "unbilled": own.unbilled, "previous": own.previous,
            "due_at_close": own.due_at_close, "corrections_at_close": own.corrections_at_close,
            "bills_at_close": own.bills_at_close, "services": Value::from_iter(services),
            "largest": rows(&own.largest), "changes": rows(&own.changes),
        })
    };
    json!({
        "cycle": cycle, "customers": summary.customers, "closed_customers": summary.closed_customers,
        "running_customers": summary.running_customers, "behind_customers": summary.behind_customers,
        "unpriced_customers": summary.unpriced_customers, "failed_customers": summary.failed_customers,
        "currencies": Value::from_iter(summary.currencies.iter().map(currency)),
        "unpriced": rows(&summary.unpriced), "failed": rows(&summary.failed),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_rounded_and_compared() {
        assert_eq!(compared("USD", "80", ["70.004", "30.001"]), ["80.00", "100.01", "+25.0%"]);
        assert_eq!(compared("JPY", "300", ["199.5", "0"]), ["300", "200", "-33.5%"]);
        assert_eq!(compared("USD", "0", ["5", "0"]), ["0.00", "5.00", ""]);
    }
}
