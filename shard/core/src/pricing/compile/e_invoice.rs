//! Checks that a catalogue with `issuer.e_invoice` yields bills that EN 16931 can express.

use crate::base::id::Currency;
use crate::base::problem::{DocumentPath, Problems};
use crate::parties::e_invoice::{DECIMALS_MAX, seller_gaps};
use crate::parties::e_invoice_profile::ProfileRules;
use crate::pricing::document::{CatalogueDocument, TaxRounding};
use crate::pricing::order::Stage;

pub(super) fn check(document: &CatalogueDocument, problems: &mut Problems) {
    let Some(issuer) = document.issuer.as_deref().filter(|issuer| issuer.e_invoice) else { return };
    let top = DocumentPath::top();
    for gap in seller_gaps(issuer, false) {
        let help = format!("set `{}` in `issuer`, or remove `e_invoice`", gap.field);
        problems.error(&top.key("issuer").key(gap.field), format!("for e-invoices, {gap}"), help);
    }
    let profile = issuer.e_invoice_profile.unwrap_or_default();
    for gap in ProfileRules::new(profile, Some(issuer), None).seller_gaps(issuer) {
        let path = gap.field.split('.').fold(top.key("issuer"), |path, key| path.key(key));
        let help = format!("set `{}` in `issuer`, or remove `e_invoice_profile`", gap.field);
        problems.error(&path, format!("for {} e-invoices, {gap}", profile.title()), help);
    }
    if document.rounding.tax != Some(TaxRounding::PerRate) {
        let message = "for e-invoices, `rounding.tax` must be `per_rate`, because EN 16931 rounds each rate's tax once";
        problems.error(&top.key("issuer").key("e_invoice"), message, "add `rounding: { tax: per_rate }`");
    }
    check_decimals(document.currency, document.rounding.decimals.unwrap_or(0), &top.key("currency"), problems);
    check_stages(document.stages.as_deref(), problems);
}

pub fn check_decimals(currency: Currency, decimals: i32, path: &DocumentPath, problems: &mut Problems) {
    if currency.minor_unit() > DECIMALS_MAX || !(0..=DECIMALS_MAX as i32).contains(&decimals) {
        let message =
            format!("for e-invoices, amounts must have 0 to {DECIMALS_MAX} decimals, but those in {currency} do not");
        problems.error(path, message, "change the currency or `decimals`, or turn `e_invoice` off");
    }
}

pub fn check_stages(stages: Option<&[Stage]>, problems: &mut Problems) {
    let mut after_tax = stages.unwrap_or_default().iter().skip_while(|stage| **stage != Stage::Tax).skip(1);
    if after_tax.any(|stage| *stage != Stage::Rounding) {
        let message = "for e-invoices, every line needs a tax rate, but `stages` has a stage after `tax`";
        problems.error(&DocumentPath::top().key("stages"), message, "move `tax` directly before `rounding`");
    }
}
