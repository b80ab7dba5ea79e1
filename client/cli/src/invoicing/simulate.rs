//! `simulate`: bills from files alone, by the function that computes them in the cluster. No server is asked, unless
//! the usage is what a cycle really counted, which `against` fetches.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::usage::record::UsageRecord;
use reckoner_files::documents::{Document, SourceDocument, expand, read_files, stray_contracts};
use reckoner_files::input::{OpenInput, STANDARD_INPUT};
use reckoner_files::rows::options::ReadOptions;
use reckoner_files::usage::Format;
use reckoner_rating::body::bill::BillBody;
use reckoner_sdk::error::Error;
use reckoner_shard::machine::simulate::{SimulateError, Simulation, simulate};
use reckoner_terms::balance::BalanceKind;
use reckoner_terms::document::ContractDocument;
use serde::Serialize;

use super::against::{self, CycleRange};
use super::bill_table::{By, Envelope, show_bill};
use super::bills::BillRow;
use super::printed::read_billed;
use crate::metering::problems::{Problem, Problems};
use crate::metering::usage_file::UsageFile;
use crate::output::Out;
use crate::{Exit, Globals};

/// Arguments of `simulate`.
#[derive(Args, Clone, Debug)]
pub struct Simulate {
    /// YAML files with one catalogue, one hierarchy and at most one contract. If a document has several versions, the
    /// one in effect is used. With --against, pass only the documents that you want to change
    #[arg(short = 'f', long = "file", required = true, num_args = 1.., value_name = "PATH")]
    pub files: Vec<PathBuf>,
    /// Usage file in JSON Lines, CSV, .xlsx or Parquet, or - for standard input. Defaults to no usage
    #[arg(long, value_name = "FILE", conflicts_with = "against")]
    pub usage: Option<PathBuf>,
    /// Billing cycle, such as 2024-09
    #[arg(long, required_unless_present = "against", conflicts_with = "against")]
    pub cycle: Option<CycleId>,
    /// Fetch this billing cycle's actual usage from the cluster, price it with the local files, and compare the result
    /// with the cycle's bills. With --customer, this can be a range such as 2026-01..2026-12
    #[arg(long, value_name = "CYCLE")]
    pub against: Option<CycleRange>,
    /// Customer whose actual usage is priced in the simulation. Requires --against. Defaults to all customers
    #[arg(long, value_name = "ACCOUNT", requires = "against")]
    pub customer: Option<AccountId>,
    /// Previously issued bills, oldest first, as printed by 'bills show -o json' or 'simulate -o json'. Amounts already
    /// billed in the same cycle are deducted from the result. Bills from earlier cycles show how much of each credit or
    /// other balance is already used
    #[arg(long, value_name = "BILL.json", conflicts_with = "against")]
    pub billed: Vec<PathBuf>,
    /// Simulate an interim bill, which is issued before the billing cycle ends. It omits minimum charges and commitment
    /// shortfalls, which appear on the cycle's final bill
    #[arg(long, conflicts_with = "against")]
    pub interim: bool,
    /// How to group the charges in the table
    #[arg(long, value_enum, default_value_t = By::Line, conflicts_with = "against")]
    pub by: By,
    /// Format of the usage file. By default, it is detected from the file extension or the first character
    #[arg(long, value_enum, requires = "usage")]
    pub format: Option<Format>,
    #[command(flatten)]
    pub read: ReadOptions,
}

/// What `simulate -o json` prints.
#[derive(Serialize)]
struct SimulateReport {
    customer: AccountId,
    cycle: CycleId,
    /// Records that were counted.
    counted: usize,
    /// Rows that repeat an earlier one.
    duplicates: usize,
    /// Rows of other cycles.
    other_cycles: usize,
    refused: Vec<Problem>,
    bills: Vec<BillRow>,
    /// Of billing groups; nobody owes them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pro_forma: Vec<BillRow>,
}

/// Runs `simulate`. Exit 1 where a line of usage was refused; the bills of the rest are printed all the same.
pub async fn run(arguments: &Simulate, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    match (arguments.against, &arguments.customer, arguments.cycle, &arguments.usage) {
        (Some(cycles), Some(customer), ..) => against::run(&arguments.files, customer, cycles, globals, out).await,
        (Some(CycleRange { first, last }), None, ..) if first == last => {
            super::total_effect::run(&arguments.files, first, globals, out).await
        }
        (Some(_), None, ..) => Err(Error::invalid(
            "a range of billing cycles needs --customer; to compare all customers, pass one cycle to --against",
        )),
        (_, _, Some(cycle), usage) => of_files(arguments, cycle, usage.as_deref(), out),
        _ => Err(Error::invalid("'simulate' requires either --cycle or --against")),
    }
}

fn of_files(arguments: &Simulate, cycle: CycleId, usage: Option<&Path>, out: &Out) -> Result<Exit, Error> {
    if usage.is_some_and(|usage| usage == Path::new(STANDARD_INPUT) && arguments.files.iter().any(|file| file == usage))
    {
        return Err(Error::invalid(
            "documents and usage cannot both be read from standard input; pass one of them as a file",
        ));
    }
    let (documents, findings) = read_files(&expand(&arguments.files)?)?;
    out.findings(&findings);
    if findings.iter().any(|finding| finding.is_error()) {
        return Err(Error::invalid("the files above have errors; nothing was simulated"));
    }
    let chosen = choose(&documents, cycle)?;
    out.findings(&stray_contracts(&documents));
    let mut billed: Vec<BillBody> = Vec::new();
    for file in &arguments.billed {
        billed.extend(read_billed(file)?);
        if let Some(other) = billed.iter().find(|body| body.root != chosen.hierarchy.root) {
            let (file, other, own) = (file.display(), &other.root, &chosen.hierarchy.root);
            return Err(Error::invalid(format!(
                "{file} contains a bill of customer '{other}'; pass only bills of '{own}'"
            )));
        }
    }

    // Each record keeps its line number, so that a refusal can point into the file.
    let mut refused = Problems::new(usize::MAX);
    let usage = usage.map(|path| read_usage(path, arguments, &chosen, &mut refused, out)).transpose()?;
    let (lines, records) = usage.unwrap_or_default();

    let simulation = Simulation {
        catalogue: chosen.catalogue,
        contract: chosen.contract,
        hierarchy: chosen.hierarchy,
        records: &records,
        cycle,
        billed: &billed,
        interim: arguments.interim,
    };
    let simulated = simulate(&simulation).map_err(said)?;

    // Refused and unreadable records fail the command, but the bills are still shown.
    for (index, refusal) in &simulated.rows.refused {
        let line = lines.get(*index).copied().unwrap_or_default();
        refused.add(line, &refusal.reason.code(), &refusal.detail);
    }
    refused.tell(out);
    let refused = refused.into_list();
    let exit = if refused.is_empty() { Exit::Ok } else { Exit::Failed };

    let follows_others = cycle > chosen.contract.map_or(chosen.hierarchy.cycles.first, |own| own.effective);
    if follows_others && billed.iter().all(|body| body.cycle >= cycle) {
        warn_of_history(&simulated.bodies, out);
    }

    if out.is_json() {
        out.json(&SimulateReport {
            customer: chosen.hierarchy.root.clone(),
            cycle,
            counted: simulated.rows.counted,
            duplicates: simulated.rows.duplicates,
            other_cycles: simulated.rows.elsewhere,
            refused,
            bills: simulated.bodies.iter().map(BillRow::simulated).collect(),
            pro_forma: simulated.pro_forma.iter().map(BillRow::simulated).collect(),
        });
        return Ok(exit);
    }

    for body in simulated.bodies.iter().chain(&simulated.pro_forma) {
        show_bill(body, &Envelope::simulated(), arguments.by, out);
    }
    if simulated.bodies.is_empty() {
        out.say(&format!("nothing is due for {cycle}, so there is no bill"));
    }
    out.say(&format!(
        "{} records counted, {} duplicate, {} in other cycles, {} rejected",
        simulated.rows.counted,
        simulated.rows.duplicates,
        simulated.rows.elsewhere,
        refused.len()
    ));
    Ok(exit)
}

fn read_usage(
    path: &Path,
    arguments: &Simulate,
    chosen: &ChosenDocuments<'_>,
    refused: &mut Problems,
    out: &Out,
) -> Result<(Vec<u64>, Vec<UsageRecord>), Error> {
    let input = OpenInput::new(path)?.read_table(&arguments.read.table)?;
    let cycles = &chosen.hierarchy.cycles;
    let calendar = Calendar::new(cycles.day, cycles.zone.as_deref(), &cycles.offsets).map_err(Error::invalid)?;
    let file = UsageFile { input: &input, format: arguments.format, options: &arguments.read, next_step: None };
    file.read(&[chosen.catalogue], &|_| &calendar, refused, out)
}

/// Names what these bills take as untouched, though earlier cycles may have used it.
fn warn_of_history(bodies: &[BillBody], out: &Out) {
    use BalanceKind::{Credit, Discount, PoolUnits, Prepayment, Purchase, Retired, Spend, Units};
    let keys = bodies.iter().flat_map(|body| &body.balances).map(|balance| &balance.key);
    let lasting = keys
        .filter(|key| [Credit, Discount, Prepayment, Purchase, Retired, Units, Spend, PoolUnits].contains(&key.kind));
    let names: BTreeSet<&str> = lasting.map(|key| &*key.of).collect();
    if !names.is_empty() {
        let names = Vec::from_iter(names).join(", ");
        out.warn(&format!(
            "the simulation assumes that these balances were unused before this billing cycle: {names}; to account for \
             earlier use, pass the earlier bills with --billed"
        ));
    }
}

struct ChosenDocuments<'d> {
    catalogue: &'d CatalogueDocument,
    hierarchy: &'d reckoner_core::account::document::HierarchyDocument,
    contract: Option<&'d ContractDocument>,
}

/// The hierarchy, the newest version of its catalogue that the cycle is under, and its contract in force.
fn choose(documents: &[SourceDocument], cycle: CycleId) -> Result<ChosenDocuments<'_>, Error> {
    let mut hierarchies = documents.iter().filter_map(|placed| match &placed.document {
        Document::Hierarchy(document) => Some(document),
        Document::Catalogue(_) | Document::Contract(_) | Document::Plan(_) | Document::Shared(_) => None,
    });
    let (Some(hierarchy), None) = (hierarchies.next(), hierarchies.next()) else {
        return Err(Error::invalid(
            "'simulate' requires exactly one Hierarchy document; pass one hierarchy file with -f",
        ));
    };
    let catalogue = documents.iter().filter_map(|placed| match &placed.document {
        Document::Catalogue(document) if document.name == hierarchy.catalogue && document.effective <= cycle => {
            Some(document)
        }
        _ => None,
    });
    let Some(catalogue) = catalogue.max_by_key(|document| document.effective) else {
        return Err(Error::invalid(format!(
            "the files contain no version of catalogue '{}' that is effective in billing cycle {cycle}; pass that \
             version's file with -f",
            hierarchy.catalogue
        )));
    };
    let contract = documents.iter().filter_map(|placed| match &placed.document {
        Document::Contract(document)
            if document.root == hierarchy.root
                && document.effective <= cycle
                && document.until.is_none_or(|until| cycle < until) =>
        {
            Some(&**document)
        }
        _ => None,
    });
    let contract = contract.max_by_key(|document| document.effective);
    Ok(ChosenDocuments { catalogue, hierarchy, contract })
}

fn said(error: SimulateError) -> Error {
    let problems = match &error {
        SimulateError::Catalogue(problems) | SimulateError::Contract(problems) | SimulateError::Hierarchy(problems) => {
            problems.iter().map(ToString::to_string).collect()
        }
        _ => Vec::new(),
    };
    if problems.is_empty() {
        Error::invalid(error.to_string())
    } else {
        Error::invalid(format!("{error}: {}", problems.join("; ")))
    }
}
