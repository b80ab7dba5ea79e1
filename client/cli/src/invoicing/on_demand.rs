//! `bills void` and `bills create`: the commands that preview or issue documents on demand.

use std::path::{Path, PathBuf};

use clap::Args;
use reckoner_core::base::id::AccountId;
use reckoner_files::documents::{Document, read_files};
use reckoner_render::wire::body_of;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{self, BillForm};
use serde_json::json;

use super::bill_row::BillRow;
use super::bill_table::{By, Envelope, headline, show_bill};
use crate::Exit;
use crate::output::{Out, shell_word};

/// Arguments of `bills void`.
#[derive(Args, Clone, Debug)]
pub struct VoidArguments {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    customer: AccountId,
    /// ID or invoice number of the bill to void, such as acme-0001
    #[arg(long, value_name = "NUMBER")]
    bill: String,
    /// Reason to show on the credit note
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// YAML file with the customer's whole corrected contract. It applies from the bill's cycle until the next contract
    /// version starts
    #[arg(short = 'f', long, value_name = "PATH")]
    file: Option<PathBuf>,
    /// Rate the closed cycle with the newest version of its catalogue, to correct list prices or the issuer's details
    #[arg(long)]
    latest_catalogue: bool,
    /// Issue the credit note and the new bill
    #[arg(long)]
    confirm: bool,
}

/// Arguments of `bills create`.
#[derive(Args, Clone, Debug)]
pub struct CreateArguments {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    customer: AccountId,
    /// Payer to bill, if the customer has several
    #[arg(long, value_name = "ACCOUNT")]
    payer: Option<AccountId>,
    /// Idempotency key, such as an order number. Repeating the command with the same reference does not bill twice
    #[arg(long, value_name = "NAME")]
    reference: String,
    /// A charge, with its unit price in the catalogue's currency. Repeat it for each line
    #[arg(long, required = true, num_args = 3, value_names = ["TEXT", "QUANTITY", "PRICE"], allow_negative_numbers = true)]
    line: Vec<String>,
    /// Service that selects the revenue account and the contract's tax rate. Pass it once, or once for each line
    #[arg(long, value_name = "NAME")]
    service: Vec<String>,
    /// Tax rate to add instead of the contract's taxes. Pass it once, or once for each line
    #[arg(long, value_name = "DECIMAL")]
    tax_percent: Vec<String>,
    /// Show the invoice without issuing it
    #[arg(long)]
    preview: bool,
}

pub async fn void(arguments: &VoidArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    let VoidArguments { customer, bill: number, reason, file, latest_catalogue, confirm } = arguments.clone();
    let contract = file.map(|file| contract_in(&file, &customer, out)).transpose()?.unwrap_or_default().into();
    let (customer, form) = (customer.to_string(), BillForm::Canonical.into());
    let reply = client.void(proto::VoidRequest { customer, number, reason, contract, latest_catalogue, confirm, form });
    report(&reply.await?, "with --confirm", out)
}

/// The canonical form of the customer's contract in a file.
fn contract_in(file: &Path, customer: &AccountId, out: &Out) -> Result<Vec<u8>, Error> {
    let (documents, findings) = read_files(&[file.to_owned()])?;
    if findings.iter().any(|finding| finding.is_error()) {
        out.findings(&findings);
        return Err(Error::invalid("the file has errors; nothing was voided"));
    }
    let (contracts, others): (Vec<_>, Vec<_>) = documents
        .iter()
        .map(|own| &own.document)
        .partition(|own| matches!(own, Document::Contract(contract) if contract.root == *customer));
    let advice = "to correct a catalogue, apply a new version and pass --latest-catalogue";
    let [contract] = contracts[..] else {
        let (file, count) = (file.display(), contracts.len());
        return Err(Error::invalid(format!(
            "{file} must have one contract for '{customer}', but has {count}; {advice}"
        )));
    };
    if !others.is_empty() {
        out.warn(&format!("only the contract for '{customer}' is read from {}; {advice}", file.display()));
    }
    Ok(contract.canonical())
}

pub async fn create(arguments: &CreateArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    let (charges, _) = arguments.line.as_chunks::<3>();
    let value = |flag: &str, values: &[String], at: usize| match values.len() {
        0 | 1 => Ok(values.concat()),
        count if count == charges.len() => Ok(values[at].clone()),
        count => Err(Error::invalid(format!(
            "{flag} is given {count} times for {} lines; pass it once, or once for each line",
            charges.len()
        ))),
    };
    let mut lines = Vec::new();
    for (at, [description, quantity, unit_price]) in charges.iter().cloned().enumerate() {
        let (service, tax_percent) =
            (value("--service", &arguments.service, at)?, value("--tax-percent", &arguments.tax_percent, at)?);
        lines.push(proto::OneOffLine { description, quantity, unit_price, service, tax_percent });
    }
    let request = proto::CreateInvoiceRequest {
        customer: arguments.customer.to_string(),
        payer: arguments.payer.as_ref().map(ToString::to_string).unwrap_or_default(),
        reference: arguments.reference.clone(),
        lines,
        preview: arguments.preview,
        form: BillForm::Canonical.into(),
    };
    report(&client.create_invoice(request).await?, "without --preview", out)
}

/// `to_issue` says how the command must be run to issue a previewed document.
fn report(reply: &proto::IssuedReply, to_issue: &str, out: &Out) -> Result<Exit, Error> {
    let (mut rows, mut print) = (Vec::new(), None);
    for bill in &reply.bills {
        let (body, envelope) = (body_of(bill)?, Envelope::of(bill));
        print = Some(format!(
            "reckoner bills print --customer {} --bill {}",
            shell_word(&body.root),
            shell_word(&bill.number)
        ));
        if out.is_json() {
            rows.push(BillRow::new(&body, envelope));
        } else if body.is_void() {
            out.line(&headline(&body, &envelope));
        } else {
            show_bill(&body, &envelope, By::Line, out);
        }
    }
    if out.is_json() {
        out.json(&json!({ "state": reply.state, "bills": rows, "notes": reply.notes }));
    }
    reply.notes.iter().for_each(|note| out.say(note));
    match (reply.state.as_str(), print) {
        ("preview", _) => {
            out.say("this is a preview; nothing was issued");
            out.next(&format!("run the same command {to_issue}"));
        }
        (_, Some(print)) => out.next(&print),
        (_, None) => {
            out.say("the documents are still being issued");
            out.next("run the same command again to continue; nothing is issued twice");
            return Ok(Exit::Unavailable);
        }
    }
    Ok(Exit::Ok)
}
