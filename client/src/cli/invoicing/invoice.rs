//! `bills print`: a bill as one HTML file, or as the PDF that a browser on this machine makes of it.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use reckoner_shard::base::id::AccountId;
use serde_json::json;

use crate::cli::Exit;
use crate::cli::output::Out;
use crate::client::Client;
use crate::error::Error;
use crate::invoice::fetch::InvoiceReader;
use crate::invoice::html;
use crate::task::Offload;

/// Browsers that print without a window, as they are called on the path.
const BROWSERS: [&str; 5] = ["chromium", "chromium-browser", "google-chrome", "google-chrome-stable", "microsoft-edge"];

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
    /// File to write. The name must end in .html or .pdf
    #[arg(long, value_name = "FILE")]
    pub out: PathBuf,
    /// Chromium, Chrome or Edge executable that renders the PDF. Defaults to the first one found on PATH
    #[arg(long, env = "RECKONER_BROWSER", value_name = "PROGRAM")]
    pub browser: Option<PathBuf>,
}

/// Runs `bills print`.
pub async fn run(arguments: &PrintArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    let name = arguments.out.display().to_string();
    let browser = match arguments.out.extension().and_then(|own| own.to_str()).map(str::to_ascii_lowercase).as_deref() {
        Some("html" | "htm") => None,
        Some("pdf") => Some(arguments.browser.clone().map_or_else(find_browser, Ok)?),
        _ => {
            return Err(Error::invalid(format!(
                "{name} has an unsupported extension; use a file name that ends in .html or .pdf"
            )));
        }
    };
    let reader = InvoiceReader::new(client.clone(), Offload::in_place());
    let page = html::page(&reader.one(&arguments.customer, &arguments.bill).await?)?;
    let bytes = match browser {
        Some(browser) => pdf(&browser, &page).await.map_err(|error| {
            Error::invalid(format!(
                "{} did not produce a PDF: {error}; specify another browser with --browser",
                browser.display()
            ))
        })?,
        None => page.into_bytes(),
    };

    std::fs::write(&arguments.out, bytes).map_err(|error| Error::invalid(format!("cannot write {name}: {error}")))?;
    match out.is_json() {
        true => out.json(&json!({ "number": arguments.bill, "out": name })),
        false => out.line(&format!("{name}: bill {}", arguments.bill)),
    }
    Ok(Exit::Ok)
}

fn find_browser() -> Result<PathBuf, Error> {
    let folders: Vec<PathBuf> = std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).collect();
    let mut all = BROWSERS.iter().flat_map(|name| folders.iter().map(move |folder| folder.join(name)));
    let next = "install one of these browsers, specify its path with --browser, or write an .html file instead";
    all.find(|path| path.is_file())
        .ok_or_else(|| Error::invalid(format!("writing a PDF requires Chromium, Chrome or Edge; {next}")))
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
