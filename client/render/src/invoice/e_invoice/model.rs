//! Maps an itemized invoice to the business terms of EN 16931, or says why the standard cannot express it.

use std::collections::BTreeMap;

use reckoner_core::base::money::{Money, Quantity, RATE_SCALE, Rate, SCALE};
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_core::parties::e_invoice::{self, DECIMALS_MAX, FieldGap};
use reckoner_core::parties::e_invoice_profile::{ProfileRules, payment_account};
use reckoner_core::parties::party::{BillToDocument, EInvoiceProfile};
use reckoner_ledger::cash::settlement::{DebitNotice, SettlementMethod};
use reckoner_rating::body::bill::Line;
use reckoner_sdk::error::Error;
use reckoner_terms::document::tax::TaxTreatment;

use super::party::Party;
use crate::invoice::issued::Invoice;
use crate::invoice::itemized::model::{InvoiceLine, ItemizedInvoice, TaxSubtotal};
use crate::invoice::{labels, payment};

/// PEPPOL-EN16931-R120, which XRechnung shares: a line's amount is its quantity times its price, within 0.02.
const LINE_TOLERANCE: i128 = 2 * power_of_ten(SCALE - 2);

/// An invoice or credit note that has everything that EN 16931 and its profile require.
pub struct EInvoice<'i> {
    pub invoice: &'i Invoice,
    pub totals: &'i ItemizedInvoice,
    pub profile: EInvoiceProfile,
    pub seller: Party,
    pub buyer: Party,
    pub lines: Vec<(&'i InvoiceLine, VatCategory)>,
    pub breakdown: BTreeMap<VatCategory, VatBreakdown>,
    pub notes: Vec<String>,
    pub buyer_reference: String,
    pub payment_terms: String,
    pub means: Option<PaymentMeans<'i>>,
    /// Whether the rules of XRechnung apply.
    is_german: bool,
}

/// The payment instructions (BG-16).
pub struct PaymentMeans<'i> {
    /// From UNTDID 4461.
    pub code: &'static str,
    /// The seller's account, for a credit transfer.
    pub iban: Option<String>,
    pub debit: Option<&'i DebitNotice>,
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
    pub fn of(
        invoice: &'i Invoice,
        totals: &'i ItemizedInvoice,
        profile: EInvoiceProfile,
    ) -> Result<EInvoice<'i>, Error> {
        let (number, title) = (&invoice.number, profile.title());
        let document = EInvoice::map(invoice, totals, profile).map_err(|reason| {
            let (article, setting) = match profile {
                EInvoiceProfile::Peppol => ("a", " and `e_invoice_profile: peppol` there or in `bill_to`"),
                EInvoiceProfile::XRechnung => ("an", " and `e_invoice_profile: xrechnung` there or in `bill_to`"),
                _ => ("an", ""),
            };
            Error::invalid(format!(
                "bill {number} cannot be {article} {title} e-invoice: {reason}. Set `e_invoice: true` in the \
                 catalogue's `issuer`{setting}, fix what 'reckoner validate' reports, and reissue the bill"
            ))
        })?;
        if document.is_german && payment::lacks_creditor_id(invoice) {
            return Err(Error::invalid(format!(
                "bill {number} is collected by direct debit, so its {title} e-invoice needs your creditor identifier \
                 (BT-90). Set `creditor_id` in the catalogue's `issuer` and reissue the bill, or create a bank file \
                 with --creditor-id"
            )));
        }
        Ok(document)
    }

    fn map(
        invoice: &'i Invoice,
        totals: &'i ItemizedInvoice,
        profile: EInvoiceProfile,
    ) -> Result<EInvoice<'i>, String> {
        let bill_to = invoice.bill_to().cloned().unwrap_or_default();
        let rules = ProfileRules::new(profile, Some(&invoice.seller.issuer), Some(&bill_to));
        let categories = totals.taxes.iter().map(|tax| VatCategory::of(invoice, tax)).collect::<Result<Vec<_>, _>>()?;
        let (seller, buyer) = parties(invoice, &bill_to, rules, &categories)?;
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
        if rules.is_peppol_from("NL") && invoice.is_credit_note() && invoice.amends.all.is_empty() {
            return Err("a credit note from the Netherlands must refer to an invoice (NL-R-001)".to_owned());
        }
        // PEPPOL-EN16931-R002 allows one note.
        if profile == EInvoiceProfile::Peppol {
            notes = vec![notes.join("\n")];
        }

        // BR-CO-25 requires a due date or payment terms, and a credit note has no due date.
        let payment_terms = match invoice.due_day() {
            Some(_) => payment::terms(invoice).join("\n"),
            None => format!("{}: {}", labels::payable_word(invoice), totals.payable.in_currency(invoice.body.currency)),
        };
        Ok(EInvoice {
            invoice,
            totals,
            profile,
            seller,
            buyer,
            lines,
            breakdown,
            notes,
            buyer_reference: rules.buyer_reference(&bill_to).unwrap_or_default(),
            payment_terms,
            means: payment_means(invoice, rules),
            is_german: rules.is_german(),
        })
    }

    /// BT-24.
    pub fn specification(&self) -> &'static str {
        match self.profile {
            EInvoiceProfile::Peppol => "urn:cen.eu:en16931:2017#compliant#urn:fdc:peppol.eu:2017:poacc:billing:3.0",
            EInvoiceProfile::XRechnung => "urn:cen.eu:en16931:2017#compliant#urn:xeinkauf.de:kosit:xrechnung_3.0",
            _ => "urn:cen.eu:en16931:2017",
        }
    }

    /// BT-23. Empty for the core standard.
    pub fn business_process(&self) -> &'static str {
        if self.profile == EInvoiceProfile::En16931 { "" } else { "urn:fdc:peppol.eu:2017:poacc:billing:01:1.0" }
    }

    /// BG-19.
    pub fn debit(&self) -> Option<&DebitNotice> {
        self.means.as_ref()?.debit
    }

    /// BT-90. Empty without a direct debit.
    pub fn creditor_id(&self) -> &str {
        self.debit().and(self.invoice.creditor_id()).unwrap_or_default()
    }

    /// BT-113.
    pub fn prepaid(&self) -> Money {
        Money(self.totals.settled.0 + paid_amount(self.invoice).0)
    }

    /// BT-115.
    pub fn payable(&self) -> Money {
        Money(self.totals.payable.0 - paid_amount(self.invoice).0)
    }

    /// BT-119. BR-DE-14 requires a rate even outside the scope of VAT.
    pub fn breakdown_percent(&self, category: VatCategory) -> String {
        if self.is_german { category.rate.percent() } else { category.percent() }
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
        let is_core = self.profile == EInvoiceProfile::En16931;
        match line.units.and_then(|units| if is_core { Some(units) } else { exact_units(units, line.amount) }) {
            Some((quantity, price)) => (quantity.to_string(), price.to_string()),
            None if line.amount < Money::ZERO => ("-1".to_owned(), self.digits(-line.amount)),
            None => ("1".to_owned(), self.digits(line.amount)),
        }
    }
}

/// Gives a price more decimals until it explains the amount. A currency without cents rounds by more than the profiles
/// tolerate.
fn exact_units((quantity, price): (Quantity, Rate), amount: Money) -> Option<(Quantity, Rate)> {
    let divide = |step: i128| {
        let exact = multiply_divide(amount.0, Rate::ONE.0, quantity.0, Rounding::HalfUp)?;
        Some(Rate(multiply_divide(exact, 1, step, Rounding::HalfUp)?.checked_mul(step)?))
    };
    let is_close = |cost: Money| (cost.0 - amount.0).abs() < LINE_TOLERANCE;
    let mut prices = [price].into_iter().chain((0..=RATE_SCALE).rev().map(power_of_ten).filter_map(divide));
    prices
        .find(|price| price.0 >= 0 && Money::of(quantity, *price).is_some_and(is_close))
        .map(|price| (quantity, price))
}

fn payment_means<'i>(invoice: &'i Invoice, rules: ProfileRules<'_>) -> Option<PaymentMeans<'i>> {
    let means = |code| PaymentMeans { code, iban: None, debit: None };
    match invoice.payment_method() {
        SettlementMethod::Transfer => {
            // DK-R-005 allows only the code of a SEPA transfer.
            let code = if rules.is_peppol_within("DK") { "58" } else { "30" };
            Some(PaymentMeans { iban: Some(payment_account(&invoice.seller.issuer)?), ..means(code) })
        }
        SettlementMethod::Debit(debit) => Some(PaymentMeans { debit: Some(debit), ..means("59") }),
        // With "bank card", BR-DE-24 requires digits of the card, which only the provider has. 68 is an online service.
        SettlementMethod::Card => Some(means(if rules.is_german() { "68" } else { "48" })),
        // BR-DE-1 requires the group on every document. 1 is "not defined".
        SettlementMethod::NothingDue | SettlementMethod::Paid | SettlementMethod::Credited => {
            rules.is_german().then(|| means("1"))
        }
    }
}

fn parties(
    invoice: &Invoice,
    bill_to: &BillToDocument,
    rules: ProfileRules<'_>,
    categories: &[VatCategory],
) -> Result<(Party, Party), String> {
    let (issuer, is_out_of_scope) = (&invoice.seller.issuer, categories.contains(&OUT_OF_SCOPE));
    let mut gaps = e_invoice::seller_gaps(issuer, is_out_of_scope);
    gaps.extend(rules.seller_gaps(issuer));
    gaps.extend(e_invoice::buyer_gaps(bill_to, categories.contains(&REVERSE_CHARGE)));
    gaps.extend(rules.buyer_gaps(bill_to));
    if !gaps.is_empty() {
        return Err(gaps.iter().map(FieldGap::to_string).collect::<Vec<_>>().join("; "));
    }

    let (mut seller, mut buyer) = (Party::seller(invoice, rules), Party::buyer(invoice, bill_to, rules));
    // BR-O-02 forbids VAT identifiers on an invoice outside the scope of VAT.
    if is_out_of_scope {
        (seller.vat_id, buyer.vat_id) = Default::default();
    }
    Ok((seller, buyer))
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

/// A bill that was paid in another way than announced has no payment means, so it must ask for nothing.
fn paid_amount(invoice: &Invoice) -> Money {
    let is_paid = *invoice.payment_method() == SettlementMethod::Paid;
    if is_paid { invoice.body.payable } else { invoice.amends.settlement.prepaid }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_price_explains_its_amount_within_two_cents() {
        let price = |quantity: &str, price: &str, amount: &str| {
            let units = (quantity.parse().unwrap(), price.parse().unwrap());
            exact_units(units, amount.parse().unwrap()).map(|(_, price)| price.to_string())
        };
        assert_eq!(price("1000", "0.0333", "33.31").as_deref(), Some("0.0333"));
        // 3 × 806 = 2418 and 3 × 805.7 = 2417.1, but 3 × 805.67 = 2417.01.
        assert_eq!(price("3", "805.7", "2417").as_deref(), Some("805.67"));
        assert_eq!(price("-3", "805.7", "-2417").as_deref(), Some("805.67"));
        assert_eq!(price("1", "0.2", "-1"), None);
    }
}
