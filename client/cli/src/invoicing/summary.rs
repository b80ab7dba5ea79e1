//! Bills in a row each.

use reckoner_core::base::hash::hex;
use reckoner_core::base::time::Timestamp;
use reckoner_sdk::proto;
use serde::Serialize;

use crate::output::{Out, kind_label};

#[derive(Serialize)]
pub(crate) struct SummaryRow {
    number: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    invoice_number: String,
    customer: String,
    payer: String,
    currency: String,
    cycle: String,
    /// anniversary, interim, correction, purchase, shortfall or refund.
    kind: String,
    status: String,
    payable: String,
    lines: u32,
    body_hash: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    issued_at: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    due: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    payment_status: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    unpaid: String,
}

pub(crate) fn summary(bill: &proto::BillSummary) -> SummaryRow {
    SummaryRow {
        number: bill.number.clone(),
        invoice_number: bill.invoice_number.clone(),
        customer: bill.customer.clone(),
        payer: bill.payer.clone(),
        currency: bill.currency.clone(),
        cycle: bill.cycle.clone(),
        kind: bill.kind.clone(),
        status: bill.status.clone(),
        payable: bill.payable.clone(),
        lines: bill.lines,
        body_hash: hex(&bill.body_hash),
        issued_at: bill.issued_at_ns.map(|ns| Timestamp(ns).to_string()),
        due: bill.due.clone(),
        payment_status: bill.payment_status.clone(),
        unpaid: bill.unpaid.clone(),
    }
}

pub(crate) fn show_summaries(bills: &[proto::BillSummary], out: &Out) {
    let has_invoice_numbers = bills.iter().any(|bill| !bill.invoice_number.is_empty());
    let has_due_dates = bills.iter().any(|bill| !bill.due.is_empty());
    let rows = bills.iter().map(|bill| {
        let row = summary(bill);
        let mut cells = vec![
            row.number,
            row.payer,
            row.cycle,
            kind_label(&row.kind).to_owned(),
            row.status,
            row.payable,
            row.currency,
            row.lines.to_string(),
            bill.issued_at_ns.map(|ns| Timestamp(ns).date().to_string()).unwrap_or_default(),
        ];
        cells.extend(has_invoice_numbers.then_some(row.invoice_number));
        cells.extend([row.due, row.payment_status].into_iter().filter(|_| has_due_dates));
        cells
    });
    let mut header = vec!["number", "payer", "cycle", "kind", "status", "payable", "", "lines", "issued"];
    header.extend(has_invoice_numbers.then_some("invoice"));
    header.extend(["due", "payment"].into_iter().filter(|_| has_due_dates));
    out.table(&header, &[5, 7], rows.collect());
}
