//! `simulate --against` without a customer: the effect of documents on the bills of all customers.

use std::collections::BTreeMap;
use std::path::PathBuf;

use reckoner_core::base::time::CycleId;
use reckoner_files::documents::{Document, expand, read_files};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CurrencyEffect, EffectRow, EffectSummary, TotalEffectRequest};
use serde_json::{Value, json};

use crate::output::{Out, count};
use crate::{Exit, Globals};

/// Exits with 1 if a customer's bill cannot be computed under the documents.
pub async fn run(files: &[PathBuf], cycle: CycleId, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let (documents, findings) = read_files(&expand(files)?)?;
    out.findings(&findings);
    if findings.iter().any(|finding| finding.is_error()) {
        return Err(Error::invalid("the files above have errors; nothing was simulated"));
    }

    // The texts go as they were written, so that the cluster sees which keys they omit.
    let sources = documents.iter().flat_map(|placed| std::iter::once(placed).chain(&placed.plans));
    let texts = BTreeMap::from_iter(sources.map(|placed| (&placed.source.name, placed.source.text.as_str())));
    let text = Vec::from_iter(texts.into_values()).join("\n---\n");
    let request = TotalEffectRequest { text: text.into(), cycle: cycle.to_string(), top: 0 };
    let client = globals.connect().await?;
    for placed in &documents {
        if let Document::Contract(contract) = &placed.document
            && contract.effective < cycle
        {
            out.warn(&format!(
                "the contract of '{}' starts before {cycle}, but is priced with the balances that the real bills have \
                 left; to price its earlier cycles too, pass --customer",
                contract.root
            ));
        }
    }
    let mut totals = client.total_effect(request).await?;
    while let Some(summary) = totals.message().await.map_err(|status| Error::from_status(&status))? {
        if summary.done {
            if out.is_json() {
                out.json(&as_json(&summary))
            } else {
                show(&summary, out)
            }
            return Ok(if summary.failed_customers == 0 { Exit::Ok } else { Exit::Failed });
        }
    }
    Err(Error::invalid("the node stopped before it had compared all customers; run the command again"))
}

fn show(summary: &EffectSummary, out: &Out) {
    out.line(&format!("{} compared", count(summary.customers as usize, "customer")));
    for CurrencyEffect { currency, before, after, paying_more, paying_less, changes } in &summary.currencies {
        out.line(&format!(
            "{currency}: {before} before, {after} after; {paying_more} pay more, {paying_less} pay less"
        ));
        let cells = |row: &EffectRow| [&row.payer, &row.before, &row.after, &row.difference].map(String::clone).into();
        if !changes.is_empty() {
            out.table(
                &["largest changes", "before", "after", "difference"],
                &[1, 2, 3],
                changes.iter().map(cells).collect(),
            );
        }
    }
    if summary.failed_customers > 0 {
        out.warn(&format!("{} could not be compared", count(summary.failed_customers as usize, "customer")));
        summary.failed.iter().for_each(|row| out.warn(&format!("{}: {}", row.customer, row.problem)));
    }
}

fn as_json(summary: &EffectSummary) -> Value {
    let change = |EffectRow { customer, payer, before, after, difference, .. }: &EffectRow| json!({ "customer": customer, "payer": payer, "before": before, "after": after, "difference": difference });
    let currencies = summary.currencies.iter().map(|own| {
        json!({
            "currency": own.currency, "before": own.before, "after": own.after, "paying_more": own.paying_more,
            "paying_less": own.paying_less, "changes": Value::from_iter(own.changes.iter().map(change)),
        })
    });
    let failed = summary.failed.iter().map(|row| json!({ "customer": row.customer, "problem": row.problem }));
    json!({
        "customers": summary.customers, "currencies": Value::from_iter(currencies),
        "failed_customers": summary.failed_customers, "failed": Value::from_iter(failed),
    })
}
