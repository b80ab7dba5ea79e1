//! `bank`: SEPA files go to the bank, statements come from it. The cluster writes and reads their XML.

use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use reckoner_shard::base::id::AccountId;
use serde_json::json;
use tempfile::NamedTempFile;

use crate::cli::output::{Out, count};
use crate::cli::{Exit, Globals};
use crate::client::Client;
use crate::error::Error;
use crate::files::input::Input;
use crate::proto::{
    BankEntry, BankFile, ImportStatementReply, ImportStatementRequest, PlaceEntryRequest, PutBankFileRequest,
};

/// The verbs of `bank`.
#[derive(Subcommand, Clone, Debug)]
pub enum BankCommand {
    /// Put the planned direct debits, or the money that goes back, into a SEPA file
    File(BankFileArguments),
    /// Book bank statements; entries that were booked before are passed over
    Import {
        /// Statements as camt.053, oldest first
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        /// They are of an account of ours that no statement or bank file has named so far
        #[arg(long)]
        new_account: bool,
        /// They are further statements, though ones with their day and balances have been imported
        #[arg(long)]
        further: bool,
    },
    /// Say whose money an entry of a statement is
    Place {
        /// The id of the entry
        entry: String,
        /// The items that it settles first
        #[arg(value_name = "ITEM")]
        items: Vec<String>,
        /// The customer: the root account of its hierarchy
        #[arg(long, value_name = "ACCOUNT", required_unless_present_any = ["other", "provider", "payment", "file", "undo"])]
        customer: Option<AccountId>,
        /// The payer; by default the customer itself
        #[arg(long, value_name = "ACCOUNT")]
        payer: Option<AccountId>,
        /// It is no payer's, such as rent or interest
        #[arg(long, conflicts_with_all = ["customer", "payer", "items"])]
        other: bool,
        /// It is what the payment provider pays out
        #[arg(long, conflicts_with_all = ["customer", "payer", "items", "other"])]
        provider: bool,
        /// It is this payment or its return; give it again for each part of a sum
        #[arg(long, value_name = "ID", conflicts_with_all = ["customer", "payer", "items", "other", "provider"])]
        payment: Vec<String>,
        /// It is the sum of one day of this bank file
        #[arg(long, value_name = "NAME")]
        file: Option<String>,
        /// Its placement was a mistake: take back what it has booked, and leave it unplaced
        #[arg(long)]
        undo: bool,
    },
}

/// Arguments of `bank file`.
#[derive(Args, Clone, Debug)]
pub struct BankFileArguments {
    /// Such as 2026-10-16; the same name gives the same file
    name: String,
    /// Where to write it
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Money that goes back, in place of direct debits
    #[arg(long)]
    paybacks: bool,
    /// Our name at the bank; without it, name and account are those of the file before
    #[arg(long, value_name = "NAME", requires = "iban")]
    creditor: Option<String>,
    /// Our account
    #[arg(long, requires = "creditor")]
    iban: Option<String>,
    /// Our bank
    #[arg(long, requires = "creditor")]
    bic: Option<String>,
    /// Our creditor identifier, for direct debits
    #[arg(long, value_name = "ID", requires = "creditor")]
    creditor_id: Option<String>,
}

/// Runs a verb of `bank`.
pub async fn run(command: BankCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    match command {
        BankCommand::File(arguments) => file(&client, arguments, out).await?,
        BankCommand::Import { files, new_account, further } => {
            import(&client, &files, (new_account, further), out).await?
        }
        BankCommand::Place { entry, items, customer, payer, other, provider, payment, file, undo } => {
            let [customer, payer] = [customer, payer].map(|own| own.map(|id| id.to_string()).unwrap_or_default());
            let (payments, file) = (payment, file.unwrap_or_default());
            let request = PlaceEntryRequest { entry, customer, payer, items, other, provider, payments, file, undo };
            let entry = client.place_entry(request).await?;
            if out.is_json() {
                out.json(&entry);
            }
            table(&[entry], out);
        }
    }
    Ok(Exit::Ok)
}

/// The text of a statement or a SEPA file.
pub fn read_xml(file: &Path) -> Result<String, Error> {
    let (input, mut text) = (Input::open(file)?, String::new());
    input.text()?.read_to_string(&mut text).map_err(|error| input.failed(&error))?;
    Ok(text)
}

async fn file(client: &Client, arguments: BankFileArguments, out: &Out) -> Result<(), Error> {
    let BankFileArguments { name, out: path, paybacks, creditor, iban, bic, creditor_id } = arguments;
    let failed = |error: io::Error| format!("{} cannot be written: {error}", path.display());

    // The call sets payments under way, so a path that cannot be written is found before it.
    let target = Destination::prepare(&path).map_err(|error| Error::invalid(failed(error)))?;
    let kind = if paybacks { "paybacks" } else { "debits" }.to_owned();
    let [creditor, iban, bic, creditor_id] = [creditor, iban, bic, creditor_id].map(Option::unwrap_or_default);
    let file = client.put_bank_file(PutBankFileRequest { name, kind, creditor, iban, bic, creditor_id }).await?;

    if file.payments > 0 {
        let remedy = format!("bank file {} is made; ask for the same name with another --out", file.name);
        target.write(&path, &file.xml).map_err(|error| Error::invalid(format!("{}; {remedy}", failed(error))))?;
    }
    show_file(&file, &path, out);
    Ok(())
}

/// What is at the path of a bank file. A file that is there may be on its way to the bank, and is never replaced.
enum Destination {
    Occupied(Vec<u8>),
    /// With a file beside the path, which takes its name once it is whole.
    Free(NamedTempFile),
}

impl Destination {
    fn prepare(path: &Path) -> io::Result<Destination> {
        let folder = path.parent().filter(|own| !own.as_os_str().is_empty()).unwrap_or(Path::new("."));
        match std::fs::read(path) {
            Ok(bytes) if bytes.starts_with(b"<") => Ok(Destination::Occupied(bytes)),
            Ok(_) => Err(io::Error::other("it exists and is no bank file")),
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Err(_) if path.to_string_lossy().ends_with('/') => Err(io::Error::other("it names a folder")),
            Err(_) => NamedTempFile::new_in(folder).map(Destination::Free),
        }
    }

    fn write(self, path: &Path, xml: &str) -> io::Result<()> {
        match self {
            Destination::Occupied(bytes) if bytes == xml.as_bytes() => Ok(()),
            Destination::Occupied(_) => Err(io::Error::other("it exists with other content")),
            Destination::Free(mut scratch) => {
                scratch.write_all(xml.as_bytes())?;
                scratch.as_file().sync_all()?;
                scratch.persist_noclobber(path).map(drop).map_err(|error| error.error)
            }
        }
    }
}

fn show_file(file: &BankFile, path: &Path, out: &Out) {
    let BankFile { name, kind, payments, sum, again, more, xml: _ } = file;
    if out.is_json() {
        let path = (*payments > 0).then(|| path.display().to_string());
        out.json(&json!({
            "name": name, "kind": kind, "payments": payments, "sum": sum, "again": again, "more": more, "out": path,
        }));
    }
    if *payments == 0 {
        return out.say(&format!("no {kind} wait for the bank; nothing was written"));
    }

    out.line(&format!("{}: {}, {sum} EUR", path.display(), count(*payments as usize, "payment")));
    if *again {
        out.warn(&format!("{name} was made before; the bank may have it, and must not get it twice"));
    } else {
        out.next("hand it to the bank; later 'reckoner bank import' books its statement");
    }
    if *more {
        out.say("the file is full and more payments wait; make another under a new name");
    }
}

async fn import(
    client: &Client,
    files: &[PathBuf],
    (new_account, further): (bool, bool),
    out: &Out,
) -> Result<(), Error> {
    let texts = files.iter().map(|file| read_xml(file)).collect::<Result<Vec<_>, _>>()?;
    let (mut all, mut sent) = (ImportStatementReply::default(), Ok(()));
    for (file, xml) in files.iter().zip(texts) {
        match client.import_statement(ImportStatementRequest { xml, new_account, further }).await {
            Ok(reply) => {
                all.known += reply.known;
                all.entries.extend(reply.entries);
            }
            Err(error) => {
                out.say(&format!("the import stopped at {}", file.display()));
                sent = Err(error);
                break;
            }
        }
    }

    // What was booked is told also where the import broke off: the next one only counts it as known.
    if out.is_json() {
        out.json(&all);
    }
    out.line(&format!("{} new, {} known", all.entries.len(), all.known));
    if !all.entries.is_empty() {
        table(&all.entries, out);
    }
    if let Some(entry) = all.entries.iter().find(|entry| entry.state == "unplaced") {
        let owner = if entry.amount.starts_with('-') { "--payment ID" } else { "--customer ACCOUNT" };
        out.next(&format!("reckoner bank place {} {owner}, or --other", entry.id));
    }
    sent
}

fn table(entries: &[BankEntry], out: &Out) {
    let row = |entry: &BankEntry| {
        let BankEntry { id, day, amount, currency, text, state, placed } = entry.clone();
        vec![id, day, format!("{amount} {currency}"), if placed.is_empty() { state } else { placed }, text]
    };
    out.folded_table(&["entry", "day", "amount", "placed", "text"], &[2], entries.iter().map(row).collect());
}
