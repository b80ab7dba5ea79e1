//! `bills export` and `bills verify`: a cycle's bills with all that they are made of in one file, and the proof that
//! they follow from it. What the file holds lives in `files/bundle.rs`.

use std::path::PathBuf;

use clap::Args;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_files::bundle::{Bundle, BundledBill, Verdict};
use reckoner_files::effect::bundle_of;
use reckoner_files::originals::Originals;
use reckoner_render::wire::body_of;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use serde::Serialize;

use crate::Exit;
use crate::output::{Out, count, shell_word};

/// How often an estimate is read until its counters and its bills are of one moment.
const READS_MAX: u32 = 5;
/// Fields of a bill that are shown to people where they differ; all of them are in the JSON.
const CHANGES_SHOWN: usize = 20;

/// Arguments of `bills export`.
#[derive(Args, Clone, Debug)]
pub struct ExportArguments {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: AccountId,
    /// Export only this payer's bill. The file still contains the usage totals of all the customer's accounts
    #[arg(long, value_name = "ACCOUNT")]
    pub payer: Option<AccountId>,
    /// Billing cycle to export, such as 2024-09. If the cycle has no issued bills, the estimate is exported
    #[arg(long)]
    pub cycle: CycleId,
    /// File to write the export to
    #[arg(long, value_name = "FILE")]
    pub out: PathBuf,
}

/// Arguments of `bills verify`.
#[derive(Args, Clone, Debug)]
pub struct VerifyArguments {
    /// File written by 'bills export', or a file of original bills written by 'convert'
    pub file: PathBuf,
}

/// What `bills export -o json` prints.
#[derive(Serialize)]
struct ExportReport {
    customer: AccountId,
    cycle: CycleId,
    out: String,
    bills: usize,
    counters: usize,
}

/// What `bills verify -o json` prints.
#[derive(Serialize)]
struct VerifyReport {
    file: String,
    customer: AccountId,
    cycle: CycleId,
    equal: bool,
    counters: usize,
    bills: Vec<Verdict>,
}

/// Runs `bills export`.
pub async fn export(arguments: &ExportArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    let bundle = fetch(client, &arguments.customer, arguments.payer.as_ref(), arguments.cycle, true).await?;
    if bundle.bills.is_empty() {
        let whose = arguments.payer.as_ref().unwrap_or(&arguments.customer);
        return Err(Error::invalid(format!(
            "{whose} has no bill for {} because no usage was recorded",
            arguments.cycle
        )));
    }
    let name = arguments.out.display().to_string();
    let failed = |error| Error::invalid(format!("cannot write {name}: {error}"));
    std::fs::write(&arguments.out, bundle.text() + "\n").map_err(failed)?;
    let (bills, counters) = (bundle.bills.len(), bundle.counters.len());
    if out.is_json() {
        out.json(&ExportReport { customer: bundle.customer, cycle: bundle.cycle, out: name, bills, counters });
    } else {
        out.line(&format!(
            "{name}: {bills} bills, {counters} counters, catalogue, contract and hierarchy of {}",
            bundle.cycle
        ));
        out.next(&format!("reckoner bills verify {}", shell_word(name)));
    }
    Ok(Exit::Ok)
}

/// Runs `bills verify`. Exit 2 where a bill does not follow from its inputs.
pub fn verify(arguments: &VerifyArguments, out: &Out) -> Result<Exit, Error> {
    if let Some(originals) = Originals::read(&arguments.file)? {
        return Ok(verify_originals(&originals, out));
    }
    let bundle = Bundle::read(&arguments.file)?;
    let bills = bundle.verify()?;
    let equal = bills.iter().all(|verdict| verdict.equal);
    let exit = if equal { Exit::Ok } else { Exit::Differences };
    let (file, counters) = (arguments.file.display().to_string(), bundle.counters.len());
    if out.is_json() {
        out.json(&VerifyReport { file, customer: bundle.customer, cycle: bundle.cycle, equal, counters, bills });
        return Ok(exit);
    }
    let rows = bills.iter().map(|verdict| {
        let result =
            if verdict.equal { "equal".to_owned() } else { format!("{} fields differ", verdict.changes.len()) };
        vec![verdict.number.clone(), verdict.payer.to_string(), result]
    });
    out.table(&["number", "payer", "recomputed"], &[], rows.collect());
    for verdict in bills.iter().filter(|verdict| !verdict.equal) {
        out.line(&format!("{}, from the file to what was computed:", verdict.payer));
        for change in verdict.changes.iter().take(CHANGES_SHOWN) {
            out.line(&format!("  {change}"));
        }
        if verdict.changes.len() > CHANGES_SHOWN {
            out.line(&format!("  and {} more; use -o json to list them all", verdict.changes.len() - CHANGES_SHOWN));
        }
    }
    out.say(&format!("recomputed {} bills for {} from {counters} usage counters", bills.len(), bundle.cycle));
    Ok(exit)
}

/// Bills of release `db8d293` cannot be computed again, so their hashes and their chain are checked.
fn verify_originals(originals: &Originals, out: &Out) -> Exit {
    let (problems, bills) = (originals.problems(), &originals.bills);
    if out.is_json() {
        let (customer, equal) = (&originals.customer, problems.is_empty());
        out.json(
            &serde_json::json!({ "customer": customer, "equal": equal, "bills": bills.len(), "problems": problems }),
        );
    } else {
        let rows = bills.iter().map(|own| {
            vec![
                own.number.clone(),
                own.cycle.to_string(),
                own.kind.clone(),
                own.payable.to_string(),
                own.currency.to_string(),
            ]
        });
        out.table(&["number", "cycle", "kind", "payable", "currency"], &[3], rows.collect());
        problems.iter().for_each(|problem| out.line(problem));
    }
    if !problems.is_empty() {
        return Exit::Differences;
    }
    out.say(&format!("the hashes and the chain of {} are intact", count(bills.len(), "original bill")));
    Exit::Ok
}

/// A cycle's bills, issued or as they stand, with all that they are made of.
pub(crate) async fn fetch(
    client: &Client,
    customer: &AccountId,
    payer: Option<&AccountId>,
    cycle: CycleId,
    as_billed: bool,
) -> Result<Bundle, Error> {
    for _ in 0..READS_MAX {
        let bundle = fetch_once(client, customer, payer, cycle, as_billed).await?;
        // An issued bill stands as it is. An estimate moves while usage comes in: bills and counters that are not of
        // one moment are read again.
        let moves = bundle.bills.iter().any(|bill| bill.issued_at_ns.is_none());
        if !moves || bundle.verify()?.iter().all(|verdict| verdict.equal) {
            return Ok(bundle);
        }
    }
    Err(Error::unavailable(format!(
        "cannot read a consistent estimate because usage for {cycle} keeps arriving; try again, or wait until {cycle} \
         is closed"
    )))
}

async fn fetch_once(
    client: &Client,
    customer: &AccountId,
    payer: Option<&AccountId>,
    cycle: CycleId,
    as_billed: bool,
) -> Result<Bundle, Error> {
    let documents = match as_billed {
        true => client.documents_as_billed(customer, cycle).await?,
        false => client.documents(customer, Some(cycle)).await?,
    };
    let (payer, bills) = (payer.cloned(), bills(client, customer, payer, cycle).await?);
    let catalogues = client.catalogues_of(&documents).await?;
    let mut bundle = Bundle { payer, ..bundle_of(customer, cycle, documents, &catalogues, bills)? };
    if as_billed && bundle.catalogue.shared.is_empty() {
        // No bill used it, and older releases cannot read a file that has it.
        bundle.basis = Default::default();
    }

    // The readable counters are derived from the archive, so the two agree.
    bundle.counters = bundle.readable()?;
    Ok(bundle)
}

async fn bills(
    client: &Client,
    customer: &AccountId,
    payer: Option<&AccountId>,
    cycle: CycleId,
) -> Result<Vec<BundledBill>, Error> {
    let form = proto::BillForm::Canonical;
    let issued = !client.list_bills(customer, payer, Some(cycle)).await?.is_empty();
    let reply = if issued {
        let request = proto::ShowBillsRequest {
            customer: customer.to_string(),
            payer: payer.map(ToString::to_string).unwrap_or_default(),
            cycle: cycle.to_string(),
            number: String::new(),
            form: form.into(),
            freshness: None,
        };
        client.bills(request).await?
    } else {
        client.estimate(customer, payer, Some(cycle), form).await?
    };
    let bundled = |bill: &proto::Bill| Ok(BundledBill::new(bill, &body_of(bill)?));
    reply.bills.iter().map(bundled).collect()
}
