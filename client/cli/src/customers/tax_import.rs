//! `catalogue import-tax`: turns tables of rates by postal code into a version of a catalogue's tax rates.

use std::path::PathBuf;
use std::sync::Arc;

use clap::{ArgGroup, Args};
use reckoner_core::base::id::CatalogueName;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::postal::document::PostalRatesDocument;
use reckoner_core::pricing::postal::revision::{ImportedStates, revise};
use reckoner_core::pricing::shared_terms::{SharedKind, SharedTerms, postal_rates_at, tax_rates_at};
use reckoner_files::customer_rows::ImportOptions;
use reckoner_files::documents::{Folder, check, read_source};
use reckoner_files::source::completion;
use reckoner_files::source::finding::Source;
use reckoner_files::tax_table::{RateUnit, TaxTable};
use reckoner_sdk::error::Error;
use reckoner_terms::document::tax::{TaxRateDocument, TaxTreatment};
use reckoner_terms::shared::document::TaxRatesDocument;
use serde_json::json;

use super::documents::apply_documents;
use crate::output::{Out, count, shell_word};
use crate::{Exit, Globals};

/// Arguments of `catalogue import-tax`.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("target").required(true).multiple(true))]
pub struct ImportTaxArguments {
    /// Name of the catalogue
    name: CatalogueName,
    /// CSV files or workbooks with one row for each postal code. A state in them gets exactly these codes, and other
    /// states keep their rates
    #[arg(short = 'f', long = "file", required = true, num_args = 1.., value_name = "FILE")]
    files: Vec<PathBuf>,
    /// First billing cycle of the rates, such as 2026-10
    #[arg(long, value_name = "CYCLE")]
    effective: CycleId,
    /// The unit of a rate without a % sign. Required if the table has any
    #[arg(long, value_enum, value_name = "UNIT")]
    rates_as: Option<RateUnit>,
    /// Drop the tables of all states that the files do not have
    #[arg(long)]
    replace: bool,
    /// Write the TaxRates document to this file
    #[arg(long, group = "target", value_name = "FILE")]
    out: Option<PathBuf>,
    /// Apply the document to the cluster
    #[arg(long, group = "target")]
    apply: bool,
    #[command(flatten)]
    table: ImportOptions,
}

pub(super) async fn run(arguments: ImportTaxArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let mut table = TaxTable::default();
    for file in &arguments.files {
        table.add(&arguments.table.open(file)?, &arguments.table, arguments.rates_as)?;
    }
    table.notes.iter().for_each(|note| out.warn(note));

    let name = &arguments.name;
    let missing = || Error::invalid(format!("catalogue '{name}' does not exist; use a name from 'catalogue list'"));
    let catalogue = completion::newest_catalogue(&globals.connect().await?, name).await?.ok_or_else(missing)?;
    let document = version_of(&arguments, &catalogue.shared, &table.states).map_err(Error::invalid)?;
    warn_of_later_version(&catalogue.shared, arguments.effective, out);

    let text = serde_saphyr::to_string(&document).map_err(|error| Error::invalid(error.to_string()))?;
    let file = arguments.out.as_ref().map(|path| path.display().to_string());
    let source = Arc::new(Source { name: file.clone().unwrap_or_else(|| "the imported rates".to_owned()), text });
    let (documents, mut findings) = read_source(&source);
    findings.extend(check(&documents));
    if let Some(error) = findings.iter().find(|finding| finding.is_error()) {
        return Err(Error::invalid(error.to_string()));
    }
    out.findings(&findings);
    if let Some(path) = &arguments.out {
        let failed = |error| Error::invalid(format!("cannot write {}: {error}", path.display()));
        std::fs::write(path, &source.text).map_err(failed)?;
    }

    let (states, codes) = (table.states.len(), table.states.values().map(|areas| areas.len()).sum::<usize>());
    out.say(&format!("read {} in {}", count(codes, "postal code"), count(states, "state")));
    if arguments.apply {
        return apply_documents(Folder { documents, partition: None, findings }, false, globals, out).await;
    }
    if out.is_json() {
        out.json(&json!({ "postal_codes": codes, "states": states, "out": file }));
    }
    out.next(&format!("reckoner apply -f {}", shell_word(file.unwrap_or_default())));
    Ok(Exit::Ok)
}

/// The tax rates that are in force in the cycle, with the imported tables.
fn version_of(
    arguments: &ImportTaxArguments,
    shared: &[SharedTerms],
    imported: &ImportedStates,
) -> Result<TaxRatesDocument, String> {
    let (effective, current) = (arguments.effective, tax_rates_at(shared, arguments.effective));
    let postal_rates = if arguments.replace {
        revise(&[], None, imported)?
    } else {
        let mut earlier: Vec<&PostalRatesDocument> = postal_rates_at(shared, effective).collect();
        let is_replaced = !earlier.is_empty() && current.is_some_and(|terms| terms.effective == effective);
        let replaced = is_replaced.then(|| earlier.remove(0));
        revise(&earlier, replaced, imported)?
    };
    let untaxed =
        TaxRateDocument { treatment: Some(TaxTreatment::OutOfScope), ..TaxRateDocument::new("No tax", "0".to_owned()) };
    let current = current.map(TaxRatesDocument::read).transpose()?;
    let (rates, included) = current.map_or((vec![untaxed], false), |document| (document.rates, document.included));
    let (catalogue, postal_rates) = (arguments.name.clone(), Some(Arc::new(postal_rates)));
    Ok(TaxRatesDocument { kind: SharedKind::TaxRates, catalogue, effective, rates, included, postal_rates })
}

/// A later version was computed from the rates that this one replaces.
fn warn_of_later_version(shared: &[SharedTerms], effective: CycleId, out: &Out) {
    if let Some(later) = shared.iter().find(|terms| terms.kind == SharedKind::TaxRates && terms.effective > effective) {
        out.warn(&format!(
            "the tax rates of {} follow this version; import their tables again afterwards",
            later.effective
        ));
    }
}
