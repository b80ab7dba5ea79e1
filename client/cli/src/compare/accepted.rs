//! The `--accept` file: known findings, each with its amount and a reason.

use reckoner_core::base::money::Money;
use reckoner_files::old_bill::layout::ChargeKind;
use serde::Deserialize;

use super::causes::Cause;
use super::report::Finding;

/// Accepts the findings that have all the stated fields, as long as they add up to `amount`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AcceptEntry {
    cause: Cause,
    kind: Option<ChargeKind>,
    customer: Option<String>,
    payer: Option<String>,
    account: Option<String>,
    item: Option<String>,
    row: Option<u64>,
    amount: Money,
    reason: String,
}

impl AcceptEntry {
    fn matches(&self, finding: &Finding) -> bool {
        let names = [
            (&self.customer, &finding.customer),
            (&self.payer, &finding.payer),
            (&self.account, &finding.account),
            (&self.item, &finding.item),
        ];
        finding.accepted.is_none()
            && self.cause == finding.cause
            && self.kind.is_none_or(|kind| kind == finding.kind)
            && self.row.is_none_or(|row| Some(row) == finding.row)
            && names.iter().all(|(wanted, own)| wanted.as_ref().is_none_or(|wanted| wanted == *own))
    }
}

/// Marks the accepted findings. Returns a warning for each entry that accepts nothing.
pub fn accept(known: &[AcceptEntry], findings: &mut [Finding]) -> Vec<String> {
    let mut warnings = Vec::new();
    for (number, entry) in (1..).zip(known) {
        let matching: Vec<&mut Finding> = findings.iter_mut().filter(|own| entry.matches(own)).collect();
        let sum = Money(matching.iter().map(|own| own.difference.0).sum());
        let why = match () {
            () if entry.reason.trim().is_empty() => "it gives no reason".to_owned(),
            () if matching.is_empty() => "no finding matches it".to_owned(),
            () if sum != entry.amount => format!("its findings add up to {sum}, not to {}", entry.amount),
            () => {
                matching.into_iter().for_each(|own| own.accepted = Some(entry.reason.clone()));
                continue;
            }
        };
        warnings.push(format!("entry {number} of the --accept file accepts nothing, because {why}"));
    }
    warnings
}
