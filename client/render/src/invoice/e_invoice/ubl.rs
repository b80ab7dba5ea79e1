//! Writes an e-invoice as a UBL 2.1 `Invoice` or `CreditNote`. The schemas fix the order of the elements.

use reckoner_core::base::money::Money;
use reckoner_core::base::time::Period;

use super::model::{EInvoice, VatCategory, unit_of};
use super::party::Party;
use crate::invoice::issued::last_instant;
use crate::invoice::itemized::model::InvoiceLine;
use crate::invoice::labels::corrected_numbers;
use crate::invoice::xml::Xml;

pub fn write(document: &EInvoice<'_>) -> Vec<u8> {
    let root = if document.invoice.is_credit_note() { "CreditNote" } else { "Invoice" };
    let [main, cac, cbc] = [root, "CommonAggregateComponents", "CommonBasicComponents"]
        .map(|name| format!("urn:oasis:names:specification:ubl:schema:xsd:{name}-2"));
    let mut xml = Xml::document();
    xml.group_with(root, &[("xmlns", &main), ("xmlns:cac", &cac), ("xmlns:cbc", &cbc)], |xml| {
        header(xml, document, root);
        xml.group("cac:AccountingSupplierParty/cac:Party", |xml| party(xml, &document.seller, document.creditor_id()));
        xml.group("cac:AccountingCustomerParty/cac:Party", |xml| party(xml, &document.buyer, ""));
        payment(xml, document);
        taxes(xml, document);
        xml.group("cac:LegalMonetaryTotal", |xml| totals(xml, document));
        for (index, (item, category)) in document.lines.iter().enumerate() {
            xml.group(&format!("cac:{root}Line"), |xml| line(xml, document, index + 1, item, *category));
        }
    });
    xml.finish()
}

fn header(xml: &mut Xml, document: &EInvoice<'_>, root: &str) {
    let invoice = document.invoice;
    xml.text("cbc:CustomizationID", document.specification());
    xml.text("cbc:ProfileID", document.business_process());
    xml.text("cbc:ID", document.number());
    xml.text("cbc:IssueDate", &invoice.day().date().to_string());
    if let Some(day) = invoice.due_day() {
        xml.text("cbc:DueDate", &day.date().to_string());
    }
    xml.text(&format!("cbc:{root}TypeCode"), document.type_code());
    for note in &document.notes {
        // Text between two number signs is read as a subject code, so such a note gets the general code first.
        let subject = if note.matches('#').count() > 1 { "#AAI#" } else { "" };
        xml.text("cbc:Note", &format!("{subject}{note}"));
    }
    xml.text("cbc:DocumentCurrencyCode", &invoice.body.currency.to_string());
    if let Some((currency, _)) = document.totals.domestic_tax {
        xml.text("cbc:TaxCurrencyCode", &currency.to_string());
    }
    xml.text("cbc:BuyerReference", &document.buyer_reference);
    period(xml, &document.totals.period);
    for number in corrected_numbers(invoice) {
        xml.text("cac:BillingReference/cac:InvoiceDocumentReference/cbc:ID", number);
    }
}

fn party(xml: &mut Xml, party: &Party, creditor_id: &str) {
    if let Some(address) = &party.electronic_address {
        xml.text_with("cbc:EndpointID", &[("schemeID", &address.scheme)], &address.id);
    }
    xml.text("cac:PartyIdentification/cbc:ID", &party.id);
    xml.text_with("cac:PartyIdentification/cbc:ID", &[("schemeID", "SEPA")], creditor_id);
    xml.group("cac:PostalAddress", |xml| {
        let [first, second, third] = &party.address;
        xml.text("cbc:StreetName", first);
        xml.text("cbc:AdditionalStreetName", second);
        xml.text("cbc:CityName", &party.city);
        xml.text("cbc:PostalZone", &party.postal_code);
        xml.text("cbc:CountrySubentity", &party.state);
        xml.text("cac:AddressLine/cbc:Line", third);
        xml.text("cac:Country/cbc:IdentificationCode", &party.country);
    });
    for (scheme, id) in [("VAT", &party.vat_id), ("FC", &party.tax_number)] {
        if !id.is_empty() {
            xml.group("cac:PartyTaxScheme", |xml| {
                xml.text("cbc:CompanyID", id);
                xml.text("cac:TaxScheme/cbc:ID", scheme);
            });
        }
    }
    xml.group("cac:PartyLegalEntity", |xml| {
        xml.text("cbc:RegistrationName", &party.name);
        let scheme = party.register_scheme.map(|scheme| ("schemeID", scheme));
        xml.text_with("cbc:CompanyID", scheme.as_slice(), &party.register);
    });
    if party.has_contact() {
        xml.group("cac:Contact", |xml| {
            let paths = ["cbc:Name", "cbc:Telephone", "cbc:ElectronicMail"];
            paths.iter().zip(&party.contact).for_each(|(path, text)| xml.text(path, text));
        });
    }
}

fn payment(xml: &mut Xml, document: &EInvoice<'_>) {
    if let Some(means) = &document.means {
        xml.group("cac:PaymentMeans", |xml| {
            xml.text("cbc:PaymentMeansCode", means.code);
            if let Some(iban) = &means.iban {
                xml.text("cbc:PaymentID", document.number());
                xml.text("cac:PayeeFinancialAccount/cbc:ID", iban);
            }
            if let Some(debit) = means.debit {
                xml.group("cac:PaymentMandate", |xml| {
                    xml.text("cbc:ID", &debit.mandate);
                    xml.text("cac:PayerFinancialAccount/cbc:ID", &debit.masked_iban);
                });
            }
        });
    }
    xml.text("cac:PaymentTerms/cbc:Note", &document.payment_terms);
}

fn taxes(xml: &mut Xml, document: &EInvoice<'_>) {
    xml.group("cac:TaxTotal", |xml| {
        amount(xml, document, "cbc:TaxAmount", document.totals.tax);
        for (category, row) in &document.breakdown {
            xml.group("cac:TaxSubtotal", |xml| {
                amount(xml, document, "cbc:TaxableAmount", row.base);
                amount(xml, document, "cbc:TaxAmount", row.amount);
                xml.group("cac:TaxCategory", |xml| {
                    xml.text("cbc:ID", category.code);
                    xml.text("cbc:Percent", &document.breakdown_percent(*category));
                    xml.text("cbc:TaxExemptionReasonCode", category.reason_code());
                    xml.text("cbc:TaxExemptionReason", &row.reasons.join("; "));
                    xml.text("cac:TaxScheme/cbc:ID", "VAT");
                });
            });
        }
    });
    if let Some((currency, tax)) = document.totals.domestic_tax {
        xml.text_with("cac:TaxTotal/cbc:TaxAmount", &[("currencyID", &currency.to_string())], &tax.to_string());
    }
}

fn totals(xml: &mut Xml, document: &EInvoice<'_>) {
    let totals = document.totals;
    amount(xml, document, "cbc:LineExtensionAmount", totals.net);
    amount(xml, document, "cbc:TaxExclusiveAmount", totals.net);
    amount(xml, document, "cbc:TaxInclusiveAmount", totals.gross());
    for (path, value) in [("cbc:PrepaidAmount", document.prepaid()), ("cbc:PayableRoundingAmount", totals.rounding)] {
        if !value.is_zero() {
            amount(xml, document, path, value);
        }
    }
    amount(xml, document, "cbc:PayableAmount", document.payable());
}

fn line(xml: &mut Xml, document: &EInvoice<'_>, id: usize, line: &InvoiceLine, category: VatCategory) {
    let ((quantity, price), (unit_code, unit_name)) = (document.quantity_and_price(line), unit_of(line));
    let quantity_path = if document.invoice.is_credit_note() { "cbc:CreditedQuantity" } else { "cbc:InvoicedQuantity" };
    xml.text("cbc:ID", &id.to_string());
    xml.text("cbc:Note", unit_name);
    xml.text_with(quantity_path, &[("unitCode", unit_code)], &quantity);
    amount(xml, document, "cbc:LineExtensionAmount", line.amount);
    if let Some(days) = &line.period {
        period(xml, days);
    }
    xml.group("cac:Item", |xml| {
        xml.text("cbc:Description", &line.details);
        xml.text("cbc:Name", &line.name);
        xml.group("cac:ClassifiedTaxCategory", |xml| {
            xml.text("cbc:ID", category.code);
            xml.text("cbc:Percent", &category.percent());
            xml.text("cac:TaxScheme/cbc:ID", "VAT");
        });
    });
    xml.text_with("cac:Price/cbc:PriceAmount", &[("currencyID", &document.invoice.body.currency.to_string())], &price);
}

fn period(xml: &mut Xml, period: &Period) {
    xml.group("cac:InvoicePeriod", |xml| {
        xml.text("cbc:StartDate", &period.from.date().to_string());
        xml.text("cbc:EndDate", &last_instant(period).date().to_string());
    });
}

fn amount(xml: &mut Xml, document: &EInvoice<'_>, path: &str, amount: Money) {
    xml.text_with(path, &[("currencyID", &document.invoice.body.currency.to_string())], &document.digits(amount));
}
