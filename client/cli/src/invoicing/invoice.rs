//! `bills print`: a bill as an HTML file, a PDF or an e-invoice.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use reckoner_core::base::id::AccountId;
use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_render::invoice::html;
use reckoner_render::invoice::issued::Invoice;
use reckoner_render::invoice::print::{Format, print};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::task::Offload;
use serde_json::json;

use crate::Exit;
use crate::output::Out;

/// A browser needs about a second for each hundred pages.
const BROWSER_PATIENCE: Duration = Duration::from_secs(300);

/// Arguments of `bills print`.
#[derive(Args, Clone, Debug)]
pub struct PrintArguments {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: AccountId,
    /// Number of the bill to print, such as acme-0001
    #[arg(long, value_name = "NUMBER")]
    pub bill: String,
    /// File to write. Without --format, the name must end in .html, .pdf, .xml, .cii.xml or .factur-x.pdf
    #[arg(long, value_name = "FILE")]
    pub out: PathBuf,
    /// Format: html, pdf, factur-x, ubl, cii, peppol, xrechnung, xrechnung-cii, or xml for UBL in the payer's e-invoice
    /// profile. By default, the file name selects it
    #[arg(long, value_name = "FORMAT", value_parser = format_named)]
    pub format: Option<Format>,
    /// Chromium, Chrome or Edge executable that prints the HTML invoice as the PDF. By default, no browser is used
    #[arg(long, env = "RECKONER_BROWSER", value_name = "PROGRAM")]
    pub browser: Option<PathBuf>,
}

/// Runs `bills print`.
pub async fn run(arguments: &PrintArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    let name = arguments.out.display().to_string();
    let of_name = Format::of_file(&name).map(|format| if format == Format::Ubl { Format::Xml } else { format });
    let format = arguments.format.or(of_name).ok_or_else(|| {
        Error::invalid(format!("{name} has an unsupported extension; use a file name that ends in .html, .pdf or .xml"))
    })?;
    let reader = InvoiceReader::new(client.clone(), Offload::in_place());
    let invoice = reader.one(&arguments.customer, &arguments.bill).await?;
    let (bytes, warnings) = match &arguments.browser {
        Some(browser) if format == Format::Pdf => print_in_browser(browser, &invoice).await?,
        _ => print(&invoice, format).map(|printout| (printout.bytes, printout.warnings))?,
    };
    warnings.iter().for_each(|warning| out.warn(warning));

    std::fs::write(&arguments.out, bytes).map_err(|error| Error::invalid(format!("cannot write {name}: {error}")))?;
    match out.is_json() {
        true => out.json(&json!({ "number": arguments.bill, "out": name })),
        false => out.line(&format!("{name}: bill {}", arguments.bill)),
    }
    Ok(Exit::Ok)
}

fn format_named(name: &str) -> Result<Format, String> {
    Format::named(name).ok_or_else(|| format!("use one of {}", Format::names()))
}

/// Returns the PDF and any warnings.
async fn print_in_browser(browser: &Path, invoice: &Invoice) -> Result<(Vec<u8>, Vec<String>), Error> {
    let next = "omit --browser and RECKONER_BROWSER to use the built-in PDF writer";
    let bytes = pdf(browser, &html::page(invoice)?)
        .await
        .map_err(|error| Error::invalid(format!("{} did not produce a PDF: {error}; {next}", browser.display())))?;
    let warning = invoice.is_e_invoice().then(|| format!("a PDF from a browser has no Factur-X data; {next}"));
    Ok((bytes, Vec::from_iter(warning)))
}

async fn pdf(browser: &Path, page: &str) -> std::io::Result<Vec<u8>> {
    let folder = tempfile::tempdir()?;
    let [source, target, profile] = ["bill.html", "bill.pdf", "profile"].map(|name| folder.path().join(name));
    std::fs::write(&source, page)?;

    let mut command = tokio::process::Command::new(browser);
    command.args(["--headless", "--disable-gpu", "--no-first-run", "--disable-background-networking"]);
    command.args(["--disable-component-update", "--disable-sync", "--no-pdf-header-footer"]);
    // Its sandbox does not start for root.
    command.args((source.metadata()?.uid() == 0).then_some("--no-sandbox"));
    command.arg(format!("--user-data-dir={}", profile.display())).arg(format!("--print-to-pdf={}", target.display()));
    let output = tokio::time::timeout(BROWSER_PATIENCE, command.arg(&source).kill_on_drop(true).output()).await??;
    let said = String::from_utf8_lossy(&output.stderr);
    std::fs::read(target)
        .map_err(|_| std::io::Error::other(format!("{} {}", output.status, said.lines().last().unwrap_or_default())))
}
