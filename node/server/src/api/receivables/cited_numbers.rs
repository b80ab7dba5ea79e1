//! Finds invoice numbers in the texts of bank transfers. Banks change case and punctuation, so a number is compared by
//! its runs of letters and of digits.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::numbers;
use reckoner_core::base::money::Money;
use reckoner_core::parties::numbering::NumberPattern;
use reckoner_integrations::bank::camt::StatementEntry;
use reckoner_ledger::ledger::total;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::NumberedBill;

/// The bills whose invoice numbers appear in a statement.
pub struct CitedNumbers {
    patterns: Vec<String>,
    bills: BTreeMap<String, NumberedBill>,
}

/// A part of a text that has the form of an invoice number.
struct Mention {
    number: String,
    span: Range<usize>,
    /// It cannot be a date, an amount or a customer number by chance.
    is_distinctive: bool,
}

impl CitedNumbers {
    pub async fn find(context: &Arc<Context>, entries: &[StatementEntry]) -> Result<CitedNumbers, ApiError> {
        let patterns: Vec<String> =
            context.meta.state().numbering().series().iter().map(|row| row.pattern.clone()).collect();
        let wanted: BTreeSet<String> =
            entries.iter().flat_map(|own| mentions(&own.text, &patterns)).map(|own| own.number).collect();
        let bills = numbers::find(context, wanted.into_iter().collect()).await?;
        Ok(CitedNumbers { patterns, bills: bills.into_iter().map(|own| (own.invoice_number.clone(), own)).collect() })
    }

    /// The bills that an entry cites, and its text without their numbers. A number that any text may contain counts
    /// only if the entry's amount is exactly that of its payer's cited bills.
    pub fn in_entry(&self, entry: &StatementEntry) -> (Vec<&NumberedBill>, String) {
        let mentions = mentions(&entry.text, &self.patterns);
        let found: BTreeMap<_, _> = mentions.iter().filter_map(|own| self.bills.get_key_value(&own.number)).collect();
        let is_paid_exactly = |payer: &str| {
            let bills = found.values().filter(|own| own.payer == payer && own.currency == entry.currency);
            total(bills.filter_map(|own| own.payable.parse().ok())) == Money((entry.amount + entry.fee).abs())
        };

        let (mut bills, mut rest) = (Vec::new(), entry.text.clone());
        for Mention { number, span, is_distinctive } in mentions {
            let Some(bill) = self.bills.get(&number).filter(|own| is_distinctive || is_paid_exactly(&own.payer)) else {
                continue;
            };
            bills.extend((!bills.contains(&bill)).then_some(bill));
            rest.replace_range(span.clone(), &" ".repeat(span.len()));
        }
        (bills, rest)
    }
}

/// Replaces the invoice numbers among a customer's ledger items by the ids of their bills.
pub async fn with_bill_ids(
    context: &Arc<Context>,
    customer: &str,
    items: Vec<String>,
) -> Result<Vec<String>, ApiError> {
    let state = context.meta.state();
    let is_number = |item: &&String| {
        state.numbering().series().iter().any(|row| NumberPattern::of(&row.pattern).counter(item).is_some())
    };
    let bills = numbers::find(context, items.iter().filter(is_number).cloned().collect()).await?;
    let id = |item: String| {
        let bill = bills.iter().find(|own| own.invoice_number == item && own.customer == customer);
        bill.map_or(item, |own| own.id.clone())
    };
    Ok(items.into_iter().map(id).collect())
}

/// In the order of the text. A mention inside a longer one is left out, as `2026-0001` is in `CN-2026-0001`.
fn mentions(text: &str, patterns: &[String]) -> Vec<Mention> {
    let mut all: Vec<Mention> = patterns.iter().flat_map(|own| mentions_of(text, NumberPattern::of(own))).collect();
    all.sort_by_key(|own| (own.span.start, std::cmp::Reverse(own.span.end)));
    all.dedup_by(|inner, outer| inner.span.end <= outer.span.end && inner.span != outer.span);
    all
}

fn mentions_of(text: &str, pattern: NumberPattern<'_>) -> Vec<Mention> {
    let bare = |text: &str| text.replace(|own: char| !own.is_alphanumeric(), "").to_ascii_lowercase();
    let (prefix, suffix, sample) = (bare(pattern.prefix), bare(pattern.suffix), pattern.number(1));
    let (runs, has_letters) = (runs_of(text), sample.contains(char::is_alphabetic));
    let mention = |window: &[Range<usize>]| {
        let span = window[0].start..window[window.len() - 1].end;
        let joined = bare(&text[span.clone()]);
        let digits = joined.strip_prefix(&prefix)?.strip_suffix(&suffix).filter(|own| own.parse::<u64>().is_ok())?;
        let number = format!("{}{digits}{}", pattern.prefix, pattern.suffix);

        // Punctuation may be missing, but the text must not split a run: 2026-04-13 is a date.
        let ends = |runs: &[Range<usize>]| -> BTreeSet<usize> {
            (1..=runs.len()).map(|count| runs[..count].iter().map(Range::len).sum()).collect()
        };
        let is_distinctive = if has_letters { joined.len() >= 5 } else { window.len() > 1 && digits.len() >= 4 };
        ends(window).is_subset(&ends(&runs_of(&number))).then_some(Mention { number, span, is_distinctive })
    };
    (1..=runs_of(&sample).len()).flat_map(|size| runs.windows(size)).filter_map(mention).collect()
}

/// The runs of letters and the runs of digits in a text.
fn runs_of(text: &str) -> Vec<Range<usize>> {
    let (mut runs, mut was_digit) = (Vec::<Range<usize>>::new(), false);
    for (at, own) in text.char_indices().filter(|(_, own)| own.is_alphanumeric()) {
        match runs.last_mut().filter(|run| run.end == at && was_digit == own.is_ascii_digit()) {
            Some(run) => run.end += own.len_utf8(),
            None => runs.push(at..at + own.len_utf8()),
        }
        was_digit = own.is_ascii_digit();
    }
    runs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_found_however_a_bank_writes_them() {
        let patterns = ["2026-{n:04}", "CN-2026-{n:04}", "Q{n}"].map(String::from);
        // A question mark stands behind a number that also needs the exact amount.
        for (text, expected) in [
            ("Rechnung Nr.2026-0413, für 2026/0414.", "2026-0413 2026-0414"),
            ("RG2026 0413", "2026-0413"),
            ("cn 2026 0001 CN20260002", "CN-2026-0001 CN-2026-0002"),
            ("20260413", "2026-0413?"),
            ("paid on 2026-04-13 for Q3", "2026-04? Q3?"),
            ("12026-0413 2026 FAQ3", ""),
        ] {
            let found =
                mentions(text, &patterns).into_iter().map(|own| own.number + if own.is_distinctive { "" } else { "?" });
            assert_eq!(found.collect::<Vec<_>>().join(" "), expected, "{text}");
        }
    }
}
