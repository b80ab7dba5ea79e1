//! Writes an e-invoice as a UN/CEFACT Cross Industry Invoice, for Factur-X or XRechnung. The schema fixes the order
//! of the elements.

use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::parties::party::EInvoiceProfile;

use super::model::{EInvoice, VatCategory, unit_of};
use super::party::Party;
use crate::invoice::issued::last_instant;
use crate::invoice::itemized::model::InvoiceLine;
use crate::invoice::labels::corrected_numbers;
use crate::invoice::xml::Xml;

const NAMESPACES: [(&str, &str); 3] = [
    ("xmlns:rsm", "urn:un:unece:uncefact:data:standard:CrossIndustryInvoice:100"),
    ("xmlns:ram", "urn:un:unece:uncefact:data:standard:ReusableAggregateBusinessInformationEntity:100"),
    ("xmlns:udt", "urn:un:unece:uncefact:data:standard:UnqualifiedDataType:100"),
];

pub fn write(document: &EInvoice<'_>) -> Vec<u8> {
    let mut xml = Xml::document();
    xml.group_with("rsm:CrossIndustryInvoice", &NAMESPACES, |xml| {
        xml.group("rsm:ExchangedDocumentContext", |xml| {
            xml.text("ram:BusinessProcessSpecifiedDocumentContextParameter/ram:ID", document.business_process());
            xml.text("ram:GuidelineSpecifiedDocumentContextParameter/ram:ID", document.specification());
        });
        xml.group("rsm:ExchangedDocument", |xml| {
            xml.text("ram:ID", document.number());
            xml.text("ram:TypeCode", document.type_code());
            date(xml, "ram:IssueDateTime", document.invoice.day());
            document.notes.iter().for_each(|note| xml.text("ram:IncludedNote/ram:Content", note));
            let numbers = corrected_numbers(document.invoice);
            if numbers.len() > references_max(document) {
                let note = format!("{}: {}", document.invoice.word("Corrects"), numbers.join(", "));
                xml.text("ram:IncludedNote/ram:Content", &note);
            }
        });
        xml.group("rsm:SupplyChainTradeTransaction", |xml| transaction(xml, document));
    });
    xml.finish()
}

/// XRechnung uses release D16B of the schema, which has room for one preceding invoice.
fn references_max(document: &EInvoice<'_>) -> usize {
    if document.profile == EInvoiceProfile::XRechnung { 1 } else { usize::MAX }
}

fn transaction(xml: &mut Xml, document: &EInvoice<'_>) {
    for (index, (item, category)) in document.lines.iter().enumerate() {
        xml.group("ram:IncludedSupplyChainTradeLineItem", |xml| line(xml, document, index + 1, item, *category));
    }
    xml.group("ram:ApplicableHeaderTradeAgreement", |xml| {
        xml.text("ram:BuyerReference", &document.buyer_reference);
        xml.group("ram:SellerTradeParty", |xml| party(xml, &document.seller));
        xml.group("ram:BuyerTradeParty", |xml| party(xml, &document.buyer));
    });
    // The schema requires this group, and validators report it if it is empty.
    xml.text("ram:ApplicableHeaderTradeDelivery/ram:ShipToTradeParty/ram:Name", &document.buyer.name);
    xml.group("ram:ApplicableHeaderTradeSettlement", |xml| settlement(xml, document));
}

fn line(xml: &mut Xml, document: &EInvoice<'_>, id: usize, line: &InvoiceLine, category: VatCategory) {
    let ((quantity, price), (unit_code, unit_name)) = (document.quantity_and_price(line), unit_of(line));
    xml.group("ram:AssociatedDocumentLineDocument", |xml| {
        xml.text("ram:LineID", &id.to_string());
        xml.text("ram:IncludedNote/ram:Content", unit_name);
    });
    xml.group("ram:SpecifiedTradeProduct", |xml| {
        xml.text("ram:Name", &line.name);
        xml.text("ram:Description", &line.details);
    });
    xml.text("ram:SpecifiedLineTradeAgreement/ram:NetPriceProductTradePrice/ram:ChargeAmount", &price);
    xml.text_with("ram:SpecifiedLineTradeDelivery/ram:BilledQuantity", &[("unitCode", unit_code)], &quantity);
    xml.group("ram:SpecifiedLineTradeSettlement", |xml| {
        xml.group("ram:ApplicableTradeTax", |xml| {
            xml.text("ram:TypeCode", "VAT");
            xml.text("ram:CategoryCode", category.code);
            xml.text("ram:RateApplicablePercent", &category.percent());
        });
        if let Some(days) = &line.period {
            period(xml, days);
        }
        let amount = document.digits(line.amount);
        xml.text("ram:SpecifiedTradeSettlementLineMonetarySummation/ram:LineTotalAmount", &amount);
    });
}

fn party(xml: &mut Xml, party: &Party) {
    xml.text("ram:ID", &party.id);
    xml.text("ram:Name", &party.name);
    xml.text("ram:SpecifiedLegalOrganization/ram:ID", &party.register);
    if party.has_contact() {
        xml.group("ram:DefinedTradeContact", |xml| {
            let [name, phone, email] = &party.contact;
            xml.text("ram:PersonName", name);
            xml.text("ram:TelephoneUniversalCommunication/ram:CompleteNumber", phone);
            xml.text("ram:EmailURIUniversalCommunication/ram:URIID", email);
        });
    }
    xml.group("ram:PostalTradeAddress", |xml| {
        xml.text("ram:PostcodeCode", &party.postal_code);
        let paths = ["ram:LineOne", "ram:LineTwo", "ram:LineThree"];
        paths.iter().zip(&party.address).for_each(|(path, line)| xml.text(path, line));
        xml.text("ram:CityName", &party.city);
        xml.text("ram:CountryID", &party.country);
        xml.text("ram:CountrySubDivisionName", &party.state);
    });
    if let Some(address) = &party.electronic_address {
        xml.text_with("ram:URIUniversalCommunication/ram:URIID", &[("schemeID", &address.scheme)], &address.id);
    }
    xml.text_with("ram:SpecifiedTaxRegistration/ram:ID", &[("schemeID", "VA")], &party.vat_id);
    xml.text_with("ram:SpecifiedTaxRegistration/ram:ID", &[("schemeID", "FC")], &party.tax_number);
}

fn settlement(xml: &mut Xml, document: &EInvoice<'_>) {
    let invoice = document.invoice;
    xml.text("ram:CreditorReferenceID", document.creditor_id());
    if document.means.as_ref().is_some_and(|means| means.iban.is_some()) {
        xml.text("ram:PaymentReference", document.number());
    }
    if let Some((currency, _)) = document.totals.domestic_tax {
        xml.text("ram:TaxCurrencyCode", &currency.to_string());
    }
    xml.text("ram:InvoiceCurrencyCode", &invoice.body.currency.to_string());
    if let Some(means) = &document.means {
        xml.group("ram:SpecifiedTradeSettlementPaymentMeans", |xml| {
            xml.text("ram:TypeCode", means.code);
            if let Some(debit) = means.debit {
                xml.text("ram:PayerPartyDebtorFinancialAccount/ram:IBANID", &debit.masked_iban);
            }
            if let Some(iban) = &means.iban {
                xml.text("ram:PayeePartyCreditorFinancialAccount/ram:IBANID", iban);
            }
        });
    }

    for (category, row) in &document.breakdown {
        xml.group("ram:ApplicableTradeTax", |xml| {
            xml.text("ram:CalculatedAmount", &document.digits(row.amount));
            xml.text("ram:TypeCode", "VAT");
            xml.text("ram:ExemptionReason", &row.reasons.join("; "));
            xml.text("ram:BasisAmount", &document.digits(row.base));
            xml.text("ram:CategoryCode", category.code);
            xml.text("ram:ExemptionReasonCode", category.reason_code());
            xml.text("ram:RateApplicablePercent", &document.breakdown_percent(*category));
        });
    }

    period(xml, &document.totals.period);
    xml.group("ram:SpecifiedTradePaymentTerms", |xml| {
        xml.text("ram:Description", &document.payment_terms);
        if let Some(day) = invoice.due_day() {
            date(xml, "ram:DueDateDateTime", day);
        }
        if let Some(debit) = document.debit() {
            xml.text("ram:DirectDebitMandateID", &debit.mandate);
        }
    });
    xml.group("ram:SpecifiedTradeSettlementHeaderMonetarySummation", |xml| totals(xml, document));
    for number in corrected_numbers(invoice).into_iter().take(references_max(document)) {
        xml.text("ram:InvoiceReferencedDocument/ram:IssuerAssignedID", number);
    }
}

fn totals(xml: &mut Xml, document: &EInvoice<'_>) {
    let (totals, currency) = (document.totals, document.invoice.body.currency.to_string());
    xml.text("ram:LineTotalAmount", &document.digits(totals.net));
    xml.text("ram:TaxBasisTotalAmount", &document.digits(totals.net));
    xml.text_with("ram:TaxTotalAmount", &[("currencyID", &currency)], &document.digits(totals.tax));
    if let Some((currency, tax)) = totals.domestic_tax {
        xml.text_with("ram:TaxTotalAmount", &[("currencyID", &currency.to_string())], &tax.to_string());
    }
    if !totals.rounding.is_zero() {
        xml.text("ram:RoundingAmount", &document.digits(totals.rounding));
    }
    xml.text("ram:GrandTotalAmount", &document.digits(totals.gross()));
    if !document.prepaid().is_zero() {
        xml.text("ram:TotalPrepaidAmount", &document.digits(document.prepaid()));
    }
    xml.text("ram:DuePayableAmount", &document.digits(document.payable()));
}

fn period(xml: &mut Xml, period: &Period) {
    xml.group("ram:BillingSpecifiedPeriod", |xml| {
        date(xml, "ram:StartDateTime", period.from);
        date(xml, "ram:EndDateTime", last_instant(period));
    });
}

fn date(xml: &mut Xml, path: &str, day: Timestamp) {
    let digits = day.date().to_string().replace('-', "");
    xml.text_with(&format!("{path}/udt:DateTimeString"), &[("format", "102")], &digits);
}
