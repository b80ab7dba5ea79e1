//! Prints an invoice in a chosen format. The command line and the API both call this.

use reckoner_core::parties::party::EInvoiceProfile;
use reckoner_sdk::error::Error;

use super::e_invoice::model::EInvoice;
use super::e_invoice::{cii, ubl};
use super::issued::Invoice;
use super::itemized::model::ItemizedInvoice;
use super::{html, payment, pdf};

/// A file format for invoices and credit notes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Html,
    /// PDF/A-3, with Factur-X data if the payer gets e-invoices.
    Pdf,
    /// A PDF that must have Factur-X data.
    FacturX,
    Ubl,
    /// The XML of Factur-X by itself.
    Cii,
    /// UBL in the payer's profile.
    Xml,
    /// UBL by Peppol BIS Billing 3.
    Peppol,
    /// UBL by XRechnung 3.
    XRechnung,
    /// CII by XRechnung 3.
    XRechnungCii,
}

/// The names of the formats in the API.
const NAMES: [(&str, Format); 9] = [
    ("html", Format::Html),
    ("pdf", Format::Pdf),
    ("factur-x", Format::FacturX),
    ("ubl", Format::Ubl),
    ("cii", Format::Cii),
    ("xml", Format::Xml),
    ("peppol", Format::Peppol),
    ("xrechnung", Format::XRechnung),
    ("xrechnung-cii", Format::XRechnungCii),
];

/// A printed invoice.
#[derive(Debug)]
pub struct Printout {
    pub bytes: Vec<u8>,
    /// Describes content that the file lacks, such as characters without a font.
    pub warnings: Vec<String>,
}

impl Format {
    /// The format with this name in the API.
    pub fn named(name: &str) -> Option<Format> {
        NAMES.iter().find(|(known, _)| *known == name).map(|(_, format)| *format)
    }

    /// All names, separated by commas.
    pub fn names() -> String {
        NAMES.map(|(name, _)| name).join(", ")
    }

    /// The format that the extension of a file name selects.
    pub fn of_file(name: &str) -> Option<Format> {
        let name = name.to_ascii_lowercase();
        let longest_first = [Format::FacturX, Format::Cii, Format::Html, Format::Pdf, Format::Ubl];
        let format = longest_first.into_iter().find(|format| name.ends_with(&format!(".{}", format.extension())));
        format.or(name.ends_with(".htm").then_some(Format::Html))
    }

    pub fn extension(self) -> &'static str {
        match self {
            Format::Html => "html",
            Format::Pdf => "pdf",
            Format::FacturX => "factur-x.pdf",
            Format::Ubl | Format::Xml | Format::Peppol | Format::XRechnung => "xml",
            Format::Cii | Format::XRechnungCii => "cii.xml",
        }
    }

    pub fn content_type(self) -> &'static str {
        match self {
            Format::Html => "text/html; charset=utf-8",
            Format::Pdf | Format::FacturX => "application/pdf",
            Format::Ubl | Format::Cii | Format::Xml | Format::Peppol | Format::XRechnung | Format::XRechnungCii => {
                "application/xml"
            }
        }
    }
}

/// Prints an invoice or a credit note.
///
/// # Errors
/// The format is an e-invoice, and the bill does not meet EN 16931 or the profile.
pub fn print(invoice: &Invoice, format: Format) -> Result<Printout, Error> {
    if invoice.is_shadow && !matches!(format, Format::Html | Format::Pdf) {
        let number = &invoice.number;
        return Err(Error::invalid(format!(
            "{number} is a shadow bill, which has no e-invoice; print it as HTML or PDF"
        )));
    }
    let xml = |write: fn(&EInvoice<'_>) -> Vec<u8>, profile| {
        Ok::<_, Error>((write(&EInvoice::of(invoice, &ItemizedInvoice::of(invoice)?, profile)?), Vec::new()))
    };
    let (bytes, mut warnings) = match format {
        Format::Html => (html::page(invoice)?.into_bytes(), Vec::new()),
        Format::Pdf | Format::FacturX => print_pdf(invoice, format == Format::FacturX)?,
        Format::Ubl => xml(ubl::write, EInvoiceProfile::En16931)?,
        Format::Cii => xml(cii::write, EInvoiceProfile::En16931)?,
        Format::Xml => xml(ubl::write, invoice.e_invoice_profile())?,
        Format::Peppol => xml(ubl::write, EInvoiceProfile::Peppol)?,
        Format::XRechnung => xml(ubl::write, EInvoiceProfile::XRechnung)?,
        Format::XRechnungCii => xml(cii::write, EInvoiceProfile::XRechnung)?,
    };
    if payment::lacks_creditor_id(invoice) {
        let warning = "the invoice announces a direct debit without your creditor identifier; set `creditor_id` in the \
                       catalogue's `issuer`, or create a bank file with --creditor-id";
        warnings.push(warning.to_owned());
    }
    Ok(Printout { bytes, warnings })
}

/// Returns the PDF and any warnings.
fn print_pdf(invoice: &Invoice, needs_xml: bool) -> Result<(Vec<u8>, Vec<String>), Error> {
    let itemized = ItemizedInvoice::of(invoice)?;
    let document = || EInvoice::of(invoice, &itemized, EInvoiceProfile::En16931);
    let (xml, warning) = match (needs_xml || invoice.is_e_invoice()).then(document) {
        None => (None, None),
        Some(Ok(document)) => (Some(cii::write(&document)), None),
        Some(Err(error)) if needs_xml => return Err(error),
        Some(Err(error)) => (None, Some(format!("the PDF has no Factur-X data, because {error}"))),
    };
    let (canvas, mut warnings) = pdf::layout::pages(invoice, &itemized);
    warnings.extend(warning);
    Ok((pdf::file::write(invoice, canvas, xml.as_deref())?, warnings))
}
