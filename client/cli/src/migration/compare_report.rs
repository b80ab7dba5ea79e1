//! Prints the result of `compare` as tables or as JSON.

use std::collections::BTreeMap;

use reckoner_core::base::id::Currency;
use reckoner_core::base::time::CycleId;
use serde::Serialize;

use crate::compare::causes::Cause;
use crate::compare::report::{CauseTotal, Comparison, Finding, Totals};
use crate::compare::theirs::LeftOutRows;
use crate::output::{Out, count};

/// Findings that are shown to people. The JSON has all.
const SHOWN_MAX: usize = 20;

#[derive(Serialize)]
pub struct Report<'a> {
    cycle: CycleId,
    /// There is no finding, or all are accepted.
    pub equal: bool,
    currencies: Vec<CurrencyRow>,
    customers: Vec<CustomerRow<'a>>,
    findings: &'a [Finding],
    left_out: LeftOutRows,
}

#[derive(Serialize)]
struct CurrencyRow {
    currency: Currency,
    #[serde(flatten)]
    totals: Totals,
    causes: Vec<CauseRow>,
}

#[derive(Serialize)]
struct CauseRow {
    cause: Cause,
    #[serde(flatten)]
    total: CauseTotal,
}

#[derive(Serialize)]
struct CustomerRow<'a> {
    customer: &'a str,
    currency: Currency,
    #[serde(flatten)]
    totals: Totals,
    /// `equal`, `accepted` or `differs`.
    verdict: &'static str,
    /// Those that are not accepted.
    findings: usize,
}

impl<'a> Report<'a> {
    pub fn new(cycle: CycleId, comparison: &'a Comparison, left_out: LeftOutRows) -> Report<'a> {
        let mut open: BTreeMap<(&str, Currency), usize> = BTreeMap::new();
        for own in &comparison.findings {
            *open.entry((&own.customer, own.currency)).or_default() += usize::from(own.accepted.is_none());
        }
        let customers = comparison.customers.iter().map(|((customer, currency), totals)| {
            let (verdict, findings) = match open.get(&(customer.as_str(), *currency)) {
                None => ("equal", 0),
                Some(0) => ("accepted", 0),
                Some(findings) => ("differs", *findings),
            };
            CustomerRow { customer, currency: *currency, totals: *totals, verdict, findings }
        });
        let currencies = comparison.totals.iter().map(|(currency, (totals, causes))| {
            let causes = causes.iter().map(|(cause, total)| CauseRow { cause: *cause, total: *total }).collect();
            CurrencyRow { currency: *currency, totals: *totals, causes }
        });
        let (equal, findings) = (open.values().all(|own| *own == 0), &comparison.findings);
        Report { cycle, equal, currencies: currencies.collect(), customers: customers.collect(), findings, left_out }
    }

    pub fn show(&self, by_customer: bool, out: &Out) {
        if out.is_json() {
            return out.json(self);
        }
        if by_customer {
            self.show_customers(out)
        } else {
            self.show_causes(out)
        }

        let open: Vec<&Finding> = self.findings.iter().filter(|own| own.accepted.is_none()).collect();
        let has_files =
            open.iter().filter_map(|own| own.file.as_ref()).collect::<std::collections::BTreeSet<_>>().len() > 1;
        for Finding { cause, file, row, rows, message, .. } in open.iter().take(SHOWN_MAX) {
            let file = file.as_ref().filter(|_| has_files).map_or_else(String::new, |file| format!("{file}: "));
            let more = if *rows > 1 { format!(" and {} more", rows - 1) } else { String::new() };
            let row = row.map_or_else(String::new, |row| format!("{file}row {row}{more}: "));
            out.line(&format!("{row}{} ({})", message.replace(char::is_control, " "), cause.name()));
        }
        if open.len() > SHOWN_MAX {
            out.line(&format!("and {} smaller findings; use --out or -o json to see all", open.len() - SHOWN_MAX));
        }
        for CurrencyRow { currency, totals: Totals { theirs, ours, difference }, .. } in &self.currencies {
            out.line(&format!("theirs {theirs}, ours {ours}, difference {difference} {currency}"));
        }

        let LeftOutRows { filtered, other_cycles, other_customers } = self.left_out;
        let left_out = [
            (filtered, "do not match --where"),
            (other_cycles, "belong to other cycles"),
            (other_customers, "belong to other customers"),
        ];
        for (rows, why) in left_out.into_iter().filter(|(rows, _)| *rows > 0) {
            out.say(&format!("rows left out because they {why}: {rows}"));
        }
        let accepted = self.findings.len() - open.len();
        let accepted = if accepted > 0 { format!(", and {accepted} accepted") } else { String::new() };
        out.say(&format!("{}{accepted}", count(open.len(), "finding")));
    }

    fn show_causes(&self, out: &Out) {
        for CurrencyRow { currency, causes, .. } in &self.currencies {
            if self.currencies.len() > 1 {
                out.line(currency.as_str());
            }
            let row = |own: &CauseRow| {
                vec![own.cause.name().to_owned(), own.total.rows.to_string(), own.total.difference.to_string()]
            };
            out.table(&["cause", "rows", "difference"], &[1, 2], causes.iter().map(row).collect());
        }
    }

    fn show_customers(&self, out: &Out) {
        let rows = self.customers.iter().map(|CustomerRow { customer, currency, totals, verdict, findings }| {
            let amounts = [totals.theirs, totals.ours, totals.difference].map(|own| own.to_string());
            let names = [
                customer.replace(char::is_control, " "),
                (*verdict).to_owned(),
                findings.to_string(),
                currency.to_string(),
            ];
            names.into_iter().chain(amounts).collect()
        });
        let header = ["customer", "verdict", "findings", "currency", "legacy", "reckoner", "difference"];
        out.table(&header, &[2, 4, 5, 6], rows.collect());
    }
}
