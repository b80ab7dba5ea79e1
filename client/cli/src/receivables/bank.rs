//! `bank`: SEPA files go to the bank, statements come from it. The cluster writes and reads their XML.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use reckoner_core::base::id::AccountId;
use reckoner_files::input::Input;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{
    BankEntry, BankFile, ImportStatementReply, ImportStatementRequest, PlaceEntryRequest, PutBankFileRequest,
};
use serde_json::json;
use tempfile::NamedTempFile;

use crate::output::{Out, count, shell_word};
use crate::{Exit, Globals};

/// The verbs of `bank`.
#[derive(Subcommand, Clone, Debug)]
pub enum BankCommand {
    /// Create a SEPA file with the direct debits or cash refunds that are waiting to be sent to the bank
    File(BankFileArguments),
    /// Import bank statements. Entries that were already imported are skipped
    Import {
        /// Bank statements in camt.053 format, oldest first
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        /// Confirm that the statements are for an additional bank account of yours. Required if the account appears in
        /// no earlier statement or bank file
        #[arg(long)]
        new_account: bool,
        /// Confirm that the statements contain new entries, even though their dates and balances match statements that
        /// were already imported
        #[arg(long)]
        further: bool,
    },
    /// Match a bank statement entry to a payer, a payment or a bank file
    Place {
        /// ID of the bank statement entry
        entry: String,
        /// Bills or other ledger items to apply the money to first
        #[arg(value_name = "ITEM")]
        items: Vec<String>,
        /// Match the entry to this customer, identified by the ID of its root account. An outgoing entry is a cash
        /// refund
        #[arg(long, value_name = "ACCOUNT", required_unless_present_any = ["other", "provider", "payment", "file", "undo"])]
        customer: Option<AccountId>,
        /// ID of the payer account. Defaults to the customer's root account
        #[arg(long, value_name = "ACCOUNT")]
        payer: Option<AccountId>,
        /// Mark the statement entry as unrelated to any payer, for example if it is rent or interest
        #[arg(long, conflicts_with_all = ["customer", "payer", "items"])]
        other: bool,
        /// Mark the entry as a payout from the payment provider
        #[arg(long, conflicts_with_all = ["customer", "payer", "items", "other"])]
        provider: bool,
        /// Match the statement entry to this payment, or to the bank's reversal (return) of this payment. If the entry
        /// covers several payments, repeat the option for each payment
        #[arg(long, value_name = "ID", conflicts_with_all = ["customer", "payer", "items", "other", "provider"])]
        payment: Vec<String>,
        /// Match the statement entry to the SEPA file with this name. Use this option when the bank books all of the
        /// file's payments for one day as a single total
        #[arg(long, value_name = "NAME")]
        file: Option<String>,
        /// Undo an incorrect match. The ledger postings are reversed, and the statement entry becomes unmatched again
        #[arg(long)]
        undo: bool,
    },
}

/// Arguments of `bank file`.
#[derive(Args, Clone, Debug)]
pub struct BankFileArguments {
    /// Name of the bank file, such as 2026-10-16. Using the same name again returns the same file
    name: String,
    /// Path to write the SEPA file to
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Create a file of cash refunds instead of direct debits
    #[arg(long)]
    paybacks: bool,
    /// Your name as the account holder. If omitted, the name and account details are copied from the previous bank file
    #[arg(long, value_name = "NAME", requires = "iban")]
    creditor: Option<String>,
    /// IBAN of your bank account
    #[arg(long, requires = "creditor")]
    iban: Option<String>,
    /// BIC of your bank
    #[arg(long, requires = "creditor")]
    bic: Option<String>,
    /// Your SEPA creditor identifier, used for direct debits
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
    Input::open(file)?.to_xml_text()
}

async fn file(client: &Client, arguments: BankFileArguments, out: &Out) -> Result<(), Error> {
    let BankFileArguments { name, out: path, paybacks, creditor, iban, bic, creditor_id } = arguments;
    let failed = |error: io::Error| format!("cannot write {}: {error}", path.display());

    // The call sets payments under way, so a path that cannot be written is found before it.
    let target = Destination::prepare(&path).map_err(|error| Error::invalid(failed(error)))?;
    let kind = if paybacks { "paybacks" } else { "debits" }.to_owned();
    let [creditor, iban, bic, creditor_id] = [creditor, iban, bic, creditor_id].map(Option::unwrap_or_default);
    let file = client.put_bank_file(PutBankFileRequest { name, kind, creditor, iban, bic, creditor_id }).await?;

    if file.payments > 0 {
        let remedy = format!(
            "bank file {} was still created in the cluster; to save it, run the command again with the same name and a \
             different --out path",
            file.name
        );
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
            Ok(_) => Err(io::Error::other("the file already exists and is not a bank file")),
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Err(_) if path.to_string_lossy().ends_with('/') => Err(io::Error::other("the path is a directory")),
            Err(_) => NamedTempFile::new_in(folder).map(Destination::Free),
        }
    }

    fn write(self, path: &Path, xml: &str) -> io::Result<()> {
        match self {
            Destination::Occupied(bytes) if bytes == xml.as_bytes() => Ok(()),
            Destination::Occupied(_) => Err(io::Error::other("the file already exists with different content")),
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
        return out.say(&format!("no {kind} are waiting to be sent to the bank; no file was written"));
    }

    out.line(&format!("{}: {}, {sum} EUR", path.display(), count(*payments as usize, "payment")));
    if *again {
        out.warn(&format!(
            "bank file {name} was created earlier and may already have been submitted; do not submit it twice"
        ));
    } else {
        out.next("submit the file to your bank; when the statement arrives, import it with 'reckoner bank import'");
    }
    if *more {
        out.say("the file is full and more payments are waiting; create another file with a new name");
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
        let returned =
            if entry.amount.starts_with('-') { "\n      or, for a returned debit: --payment ID" } else { "" };
        let owner = format!("--customer ACCOUNT{returned}");
        out.next(&format!("reckoner bank place {} {owner}\n      or, for other money: --other", shell_word(&entry.id)));
    }
    sent
}

fn table(entries: &[BankEntry], out: &Out) {
    let row = |entry: &BankEntry| {
        let BankEntry { id, day, amount, currency, text, state, placed } = entry.clone();
        vec![id, day, format!("{amount} {currency}"), if placed.is_empty() { state } else { placed }, text]
    };
    out.folded_table(&["entry", "day", "amount", "matched to", "text"], &[2], entries.iter().map(row).collect());
}
