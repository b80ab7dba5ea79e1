//! Prints an invoice in a chosen format. The command line and the API both call this.

use reckoner_sdk::error::Error;

use super::e_invoice::model::EInvoice;
use super::e_invoice::{cii, ubl};
use super::issued::Invoice;
use super::itemized::model::ItemizedInvoice;
use super::{html, pdf};

/// A file format for invoices and credit notes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Format {
    Html,
    /// PDF/A-3, with Factur-X data if the payer gets e-invoices.
    Pdf,
    /// A PDF that must have Factur-X data.
    FacturX,
    Ubl,
    /// The XML of Factur-X by itself.
    Cii,
}

/// A printed invoice.
#[derive(Debug)]
#[non_exhaustive]
pub struct Printout {
    pub bytes: Vec<u8>,
    /// Describes content that the file lacks, such as characters without a font.
    pub warnings: Vec<String>,
}

impl Format {
    /// The format with this name in the API.
    pub fn named(name: &str) -> Option<Format> {
        match name {
            "html" => Some(Format::Html),
            "pdf" => Some(Format::Pdf),
            "factur-x" => Some(Format::FacturX),
            "ubl" => Some(Format::Ubl),
            "cii" => Some(Format::Cii),
            _ => None,
        }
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
            Format::Ubl => "xml",
            Format::Cii => "cii.xml",
        }
    }

    pub fn content_type(self) -> &'static str {
        match self {
            Format::Html => "text/html; charset=utf-8",
            Format::Pdf | Format::FacturX => "application/pdf",
            Format::Ubl | Format::Cii => "application/xml",
        }
    }
}

/// Prints an invoice or a credit note.
///
/// # Errors
/// The format is an e-invoice, and the bill does not meet EN 16931.
pub fn print(invoice: &Invoice, format: Format) -> Result<Printout, Error> {
    if invoice.is_shadow && !matches!(format, Format::Html | Format::Pdf) {
        let number = &invoice.number;
        return Err(Error::invalid(format!(
            "{number} is a shadow bill, which has no e-invoice; print it as HTML or PDF"
        )));
    }
    let bytes = match format {
        Format::Html => html::page(invoice)?.into_bytes(),
        Format::Ubl => ubl::write(&EInvoice::of(invoice, &ItemizedInvoice::of(invoice)?)?),
        Format::Cii => cii::write(&EInvoice::of(invoice, &ItemizedInvoice::of(invoice)?)?),
        Format::Pdf | Format::FacturX => return print_pdf(invoice, format == Format::FacturX),
    };
    Ok(Printout { bytes, warnings: Vec::new() })
}

fn print_pdf(invoice: &Invoice, needs_xml: bool) -> Result<Printout, Error> {
    let itemized = ItemizedInvoice::of(invoice)?;
    let (xml, warning) = match (needs_xml || invoice.is_e_invoice()).then(|| EInvoice::of(invoice, &itemized)) {
        None => (None, None),
        Some(Ok(document)) => (Some(cii::write(&document)), None),
        Some(Err(error)) if needs_xml => return Err(error),
        Some(Err(error)) => (None, Some(format!("the PDF has no Factur-X data, because {error}"))),
    };
    let (canvas, mut warnings) = pdf::layout::pages(invoice, &itemized);
    warnings.extend(warning);
    Ok(Printout { bytes: pdf::file::write(invoice, canvas, xml.as_deref())?, warnings })
}
