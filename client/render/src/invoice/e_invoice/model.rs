//! Maps an itemized invoice to the business terms of EN 16931, or says why the standard cannot express it.

use std::collections::BTreeMap;

use reckoner_sdk::error::Error;
use reckoner_shard::base::e_invoice::{self, DECIMALS_MAX, FieldGap, vat_id};
use reckoner_shard::base::money::{Money, Rate, SCALE};
use reckoner_shard::base::party::BillToDocument;
use reckoner_shard::base::wide::{Rounding, power_of_ten};
use reckoner_shard::billing::bill::Line;
use reckoner_shard::books::instrument::check_iban;
use reckoner_shard::contract::document_tax::TaxTreatment;

use crate::invoice::issued::Invoice;
use crate::invoice::itemized::model::{InvoiceLine, ItemizedInvoice, TaxSubtotal};
use crate::invoice::labels;

/// BT-24: the core standard, without a national extension.
pub const SPECIFICATION: &str = "urn:cen.eu:en16931:2017";

/// The UNTDID 4461 code of a credit transfer.
pub const CREDIT_TRANSFER: &str = "30";

/// An invoice or credit note that has everything that EN 16931 requires.
pub struct EInvoice<'i> {
    pub invoice: &'i Invoice,
    pub totals: &'i ItemizedInvoice,
    pub seller: Party,
    pub buyer: Party,
    pub lines: Vec<(&'i InvoiceLine, VatCategory)>,
    pub breakdown: BTreeMap<VatCategory, VatBreakdown>,
    pub notes: Vec<String>,
    pub buyer_reference: String,
    pub payment_terms: String,
    pub iban: Option<String>,
}

/// The seller or the buyer. Absent values are empty.
#[derive(Default)]
pub struct Party {
    pub id: String,
    pub name: String,
    pub address: [String; 3],
    pub country: String,
    pub vat_id: String,
    /// A tax number that is not a VAT identifier.
    pub tax_number: String,
    pub register: String,
}

/// A VAT category with its rate.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct VatCategory {
    /// From UNTDID 5305.
    pub code: &'static str,
    rate: Rate,
}

const ZERO_RATED: VatCategory = VatCategory { code: "Z", rate: Rate::ZERO };
const EXEMPT: VatCategory = VatCategory { code: "E", rate: Rate::ZERO };
const REVERSE_CHARGE: VatCategory = VatCategory { code: "AE", rate: Rate::ZERO };
const OUT_OF_SCOPE: VatCategory = VatCategory { code: "O", rate: Rate::ZERO };

/// The amounts of one VAT category.
#[derive(Default)]
pub struct VatBreakdown {
    pub base: Money,
    pub amount: Money,
    pub reasons: Vec<String>,
}

impl VatCategory {
    /// Empty for supplies outside the scope of VAT, which must not state a rate.
    pub fn percent(self) -> String {
        if self == OUT_OF_SCOPE { String::new() } else { self.rate.percent() }
    }

    /// The VATEX code, if the category implies one.
    pub fn reason_code(self) -> &'static str {
        match self {
            REVERSE_CHARGE => "VATEX-EU-AE",
            OUT_OF_SCOPE => "VATEX-EU-O",
            _ => "",
        }
    }

    fn of(invoice: &Invoice, tax: &TaxSubtotal) -> Result<VatCategory, String> {
        if !tax.rate.is_zero() {
            return Ok(VatCategory { code: "S", rate: tax.rate });
        }

        // A one-off invoice can have its own rates. Any other unknown rate comes from an earlier contract.
        let rate = invoice.zero_rate(&tax.name).or(invoice.amends.zero_rates.values().next());
        if rate.is_none() && !invoice.refunds.as_deref().unwrap_or(invoice).body.lines.iter().any(Line::is_one_off) {
            return Err(format!("its contract has no rate '{}' whose `treatment` says why no tax is due", tax.name));
        }
        Ok(match rate.and_then(|rate| rate.treatment) {
            None | Some(TaxTreatment::ZeroRated) => ZERO_RATED,
            Some(TaxTreatment::Exempt) => EXEMPT,
            Some(TaxTreatment::ReverseCharge) => REVERSE_CHARGE,
            Some(TaxTreatment::OutOfScope) => OUT_OF_SCOPE,
        })
    }
}

impl<'i> EInvoice<'i> {
    /// # Errors
    /// A mandatory field is missing, or the bill's taxes or decimals do not fit the standard.
    pub fn of(invoice: &'i Invoice, totals: &'i ItemizedInvoice) -> Result<EInvoice<'i>, Error> {
        EInvoice::map(invoice, totals).map_err(|reason| {
            Error::invalid(format!(
                "bill {} cannot be an EN 16931 e-invoice: {reason}. Set `e_invoice: true` in the catalogue's `issuer`, \
                 fix what 'reckoner validate' reports, and reissue the bill",
                invoice.number
            ))
        })
    }

    fn map(invoice: &'i Invoice, totals: &'i ItemizedInvoice) -> Result<EInvoice<'i>, String> {
        let (issuer, bill_to) = (&invoice.seller.issuer, invoice.bill_to().cloned().unwrap_or_default());
        let categories = totals.taxes.iter().map(|tax| VatCategory::of(invoice, tax)).collect::<Result<Vec<_>, _>>()?;
        let (seller, buyer) = parties(invoice, &bill_to, &categories)?;
        let lines = totals.lines.iter().map(|line| match line.taxes[..] {
            [tax] => Ok((line, categories[tax])),
            [] => Err(format!("the line '{}' has no tax rate", line.name)),
            _ => Err(format!("the line '{}' has more than one tax", line.name)),
        });
        let lines = lines.collect::<Result<Vec<_>, _>>()?;

        let mut notes = labels::notes(invoice);
        let mut breakdown: BTreeMap<VatCategory, VatBreakdown> = BTreeMap::new();
        for (line, category) in &lines {
            breakdown.entry(*category).or_default().base.0 += line.amount.0;
        }
        for (tax, category) in totals.taxes.iter().zip(categories) {
            let row = breakdown.get_mut(&category).ok_or_else(|| format!("the tax '{}' has no line", tax.name))?;
            row.amount.0 += tax.amount.0;
            // BR-Z-10 forbids an exemption reason for zero-rated supplies.
            let texts = if category == ZERO_RATED { &mut notes } else { &mut row.reasons };
            texts.extend(invoice.exemption_reason(&tax.name).filter(|_| tax.rate.is_zero()).map(str::to_owned));
        }
        check_amounts(invoice, totals, &breakdown)?;

        // BR-CO-25 requires a due date or payment terms, and a credit note has no due date.
        let (payment_terms, iban) = match invoice.due_day() {
            Some(_) => (issuer.payment.join("\n"), issuer.payment.iter().find_map(|line| find_iban(line))),
            None => {
                let amount = totals.payable.in_currency(invoice.body.currency);
                (format!("{}: {amount}", labels::payable_word(invoice)), None)
            }
        };
        let buyer_reference = bill_to.reference.unwrap_or_default();
        Ok(EInvoice { invoice, totals, seller, buyer, lines, breakdown, notes, buyer_reference, payment_terms, iban })
    }

    pub fn number(&self) -> &str {
        self.invoice.printed_number(&self.invoice.number)
    }

    /// The document type in UNTDID 1001.
    pub fn type_code(&self) -> &'static str {
        if self.invoice.is_credit_note() { "381" } else { "380" }
    }

    pub fn digits(&self, amount: Money) -> String {
        amount.digits(self.invoice.body.currency)
    }

    /// A lump sum counts as one unit. The quantity has the sign, because BR-27 forbids negative prices.
    pub fn quantity_and_price(&self, line: &InvoiceLine) -> (String, String) {
        match line.units {
            Some((quantity, price)) => (quantity.to_string(), price.to_string()),
            None if line.amount < Money::ZERO => ("-1".to_owned(), self.digits(-line.amount)),
            None => ("1".to_owned(), self.digits(line.amount)),
        }
    }
}

fn parties(invoice: &Invoice, bill_to: &BillToDocument, categories: &[VatCategory]) -> Result<(Party, Party), String> {
    let (issuer, is_out_of_scope) = (&invoice.seller.issuer, categories.contains(&OUT_OF_SCOPE));
    let mut gaps = e_invoice::seller_gaps(issuer, is_out_of_scope);
    gaps.extend(e_invoice::buyer_gaps(bill_to, categories.contains(&REVERSE_CHARGE)));
    if !gaps.is_empty() {
        return Err(gaps.iter().map(FieldGap::to_string).collect::<Vec<_>>().join("; "));
    }

    let party = |name: &str, address: &[String], country: &Option<String>, tax_id: &Option<String>| Party {
        name: name.to_owned(),
        address: [address.get(..1), address.get(1..2), address.get(2..)].map(|own| own.unwrap_or_default().join(", ")),
        country: country.clone().unwrap_or_default(),
        // BR-O-02 forbids VAT identifiers on an invoice outside the scope of VAT.
        vat_id: tax_id.as_deref().and_then(vat_id).filter(|_| !is_out_of_scope).unwrap_or_default(),
        ..Party::default()
    };
    let seller = Party {
        tax_number: issuer.tax_id.clone().filter(|id| vat_id(id).is_none()).unwrap_or_default(),
        register: issuer.register.clone().unwrap_or_default(),
        ..party(&issuer.name, &issuer.address, &issuer.country, &issuer.tax_id)
    };
    let buyer = party(invoice.payer_name(), &bill_to.address, &bill_to.country, &bill_to.tax_id);
    Ok((seller, Party { id: invoice.body.payer.to_string(), ..buyer }))
}

fn check_amounts(
    invoice: &Invoice,
    totals: &ItemizedInvoice,
    breakdown: &BTreeMap<VatCategory, VatBreakdown>,
) -> Result<(), String> {
    let is_too_fine = |amount: Money| amount.0 % power_of_ten(SCALE - DECIMALS_MAX) != 0;
    if totals.lines.is_empty() {
        return Err("it has no lines".to_owned());
    }
    if invoice.body.currency.minor_unit() > DECIMALS_MAX || is_too_fine(totals.payable) {
        return Err(format!("its amounts have more than {DECIMALS_MAX} decimals"));
    }
    if breakdown.len() > 1 && breakdown.contains_key(&OUT_OF_SCOPE) {
        return Err("it combines `out_of_scope` with other tax rates".to_owned());
    }
    for (category, row) in breakdown {
        // BR-CO-17 tolerates less than one unit of the currency.
        let expected = row.base.share(category.rate).and_then(|tax| tax.round(DECIMALS_MAX as i32, Rounding::HalfUp));
        if expected.is_none_or(|tax| (tax.0 - row.amount.0).abs() >= power_of_ten(SCALE)) {
            return Err(format!("its tax of {} is not {} % of {}", row.amount, category.percent(), row.base));
        }
    }
    Ok(())
}

/// The first IBAN with correct check digits in a line of text. It may be written in groups.
fn find_iban(text: &str) -> Option<String> {
    let words: Vec<&str> = text.split(|letter: char| !letter.is_ascii_alphanumeric()).collect();
    // The longest run comes first, because the start of an IBAN can have correct check digits by chance.
    let runs = (0..words.len()).flat_map(|first| (first..words.len()).rev().map(move |last| first..=last));
    let is_grouped = |run: &&[&str]| {
        let (last, groups) = (run[run.len() - 1], &run[..run.len() - 1]);
        let is_last_group = last.len() <= 4 && last.contains(|letter: char| letter.is_ascii_digit());
        groups.is_empty() || (is_last_group && groups.iter().all(|group| group.len() == 4))
    };
    runs.map(|run| &words[run]).filter(is_grouped).map(<[&str]>::concat).find(|iban| check_iban(iban).is_ok())
}

/// The code of a line's unit in UN/ECE Recommendation 20, and the name of a unit that has no code there.
pub fn unit_of(line: &InvoiceLine) -> (&'static str, &str) {
    let unit = if line.units.is_some() { line.unit.as_str() } else { "" };
    let code = match (unit, unit.to_lowercase().trim_end_matches('s')) {
        (_, "second") => "SEC",
        (_, "minute") => "MIN",
        (_, "hour") => "HUR",
        (_, "day") => "DAY",
        (_, "month") => "MON",
        (_, "kwh") => "KWH",
        ("MB", _) => "4L",
        ("GB", _) => "E34",
        ("TB", _) => "E35",
        _ => return ("C62", unit),
    };
    (code, "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_iban_is_found_among_other_words() {
        for (text, expected) in [
            ("By transfer to IE29 AIBK 9311 5212 3456 78 BIC AIBKIE2D", Some("IE29AIBK93115212345678")),
            ("IBAN:DE89370400440532013000.", Some("DE89370400440532013000")),
            ("DE89 3704 0044 0532 0130 01", None),
            ("Überweisung", None),
        ] {
            assert_eq!(find_iban(text).as_deref(), expected);
        }
    }
}
