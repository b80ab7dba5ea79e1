//! `catalogue import`: a provider's price list in, a catalogue out, and a report of what was read, closed and refused.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::{Args, ValueEnum};
use reckoner_core::base::id::{CatalogueName, Currency};
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_files::documents::{Document, expand, load, read_source};
use reckoner_files::import::build::{ImportOptions, ImportedCatalogue, build};
use reckoner_files::import::item::{Note, Origin, Pick, Treatment};
use reckoner_files::import::{aws, azure, bill, litellm, oci};
use reckoner_files::old_bill::layout::BillOptions;
use reckoner_files::source::finding::Source;
use reckoner_sdk::error::Error;
use serde::Serialize;

use super::documents::{ApplyReport, submit};
use crate::output::{Out, shell_word};
use crate::{Exit, Globals};

/// Notes that are shown to people; all of them are in the JSON.
const NOTES_SHOWN: usize = 50;

/// Whose price list it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Provider {
    /// AWS Price List offer files (JSON, format v1)
    AwsOffer,
    /// Pages from the Azure Retail Prices API (JSON)
    Azure,
    /// Oracle Cloud price list (JSON)
    Oci,
    /// LiteLLM's model price list, model_prices_and_context_window.json
    Litellm,
    /// A bill as an AWS Cost and Usage Report, version 1 or 2.0. Its rates become draft prices
    Cur,
    /// A bill in FOCUS. Its list prices become draft prices
    Focus,
}

/// Arguments of `catalogue import`.
#[derive(Args, Clone, Debug)]
pub struct ImportArguments {
    /// Format of the price list
    #[arg(long, value_enum, value_name = "FORM")]
    pub from: Provider,
    /// Price list files to import. Several files are combined into one catalogue
    #[arg(short = 'f', long = "file", required = true, num_args = 1.., value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Name of the catalogue to create
    #[arg(long)]
    pub name: CatalogueName,
    /// Billing cycle in which this catalogue version takes effect, such as 2026-09. The import uses the prices that are
    /// valid at the start of that cycle
    #[arg(long, value_name = "CYCLE")]
    pub effective: CycleId,
    /// Currency to import. Required if the price list has prices in several currencies
    #[arg(long, value_name = "CODE")]
    pub currency: Option<Currency>,
    /// File with the previous version of the catalogue. The imported version keeps the meters of the previous version.
    /// With --apply, defaults to the newest catalogue version in the cluster
    #[arg(long, value_name = "CATALOGUE.yaml")]
    pub after: Option<PathBuf>,
    /// Write the catalogue to this file
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
    /// Apply the catalogue to the cluster, unless an entry of the price list was rejected
    #[arg(long)]
    pub apply: bool,
    #[command(flatten, next_help_heading = "Options for --from cur and focus")]
    pub read: BillOptions,
}

/// What `catalogue import -o json` prints.
#[derive(Serialize)]
struct ImportReport<'a> {
    name: &'a CatalogueName,
    effective: CycleId,
    currency: Currency,
    origins: &'a [Origin],
    meters: usize,
    skus: usize,
    prices: usize,
    pools: usize,
    refused: usize,
    notes: &'a [Note],
    /// Where the catalogue was written to.
    #[serde(skip_serializing_if = "Option::is_none")]
    out: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    applied: Option<ApplyReport>,
}

/// Runs `catalogue import`. Exit 1 where a product was refused: its usage would have no price.
pub async fn run(arguments: &ImportArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let pick = Pick { currency: arguments.currency, effective: arguments.effective };
    if !matches!(arguments.from, Provider::Cur | Provider::Focus) && arguments.read.selects_or_maps() {
        return Err(Error::invalid("a price list in JSON is read whole and as it is; remove the options for tables"));
    }
    let list = match arguments.from {
        Provider::AwsOffer => aws::read_offers(&arguments.files, &pick)?,
        Provider::Azure => azure::read_lists(&arguments.files, &pick)?,
        Provider::Oci => oci::read_lists(&arguments.files, &pick)?,
        Provider::Litellm => litellm::read_lists(&arguments.files, &pick)?,
        Provider::Cur | Provider::Focus => bill::read_bills_with(&arguments.files, &pick, &arguments.read)?,
    };

    // The new catalogue builds on its previous version, from a file or from the cluster.
    let after = match &arguments.after {
        Some(path) => Some(catalogue_in(path, &arguments.name)?),
        None if arguments.apply => applied_before(&arguments.name, globals).await?,
        None => None,
    };
    let wanted = ImportOptions { name: arguments.name.clone(), effective: arguments.effective, after: after.as_ref() };
    let built = build(list, &wanted)?;
    let yaml = built.yaml()?;

    // A catalogue with refused products may be written to a file, but is never applied.
    let empty = built.document.skus.is_empty();
    if let Some(path) = arguments.out.as_ref().filter(|_| !empty) {
        let failed = |error| Error::invalid(format!("cannot write {}: {error}", path.display()));
        std::fs::write(path, &yaml).map_err(failed)?;
    }
    let refused = built.count(Treatment::Refused);
    let applied = match arguments.apply && refused == 0 && !empty {
        true => Some(submit(&read_source(&written(arguments, yaml)).0, false, globals).await?),
        false => None,
    };

    let document = &built.document;
    if out.is_json() {
        let exit = match &applied {
            Some(applied) => applied.ended(globals, out),
            None if refused == 0 && !empty => Exit::Ok,
            None => Exit::Failed,
        };
        out.json(&ImportReport {
            name: &document.name,
            effective: document.effective,
            currency: document.currency,
            origins: &built.origins,
            meters: document.meters.len(),
            skus: document.skus.len(),
            prices: document.prices.len(),
            pools: document.pools.len(),
            refused,
            notes: &built.notes,
            out: arguments.out.as_ref().filter(|_| !empty).map(|path| path.display().to_string()),
            applied,
        });
        return Ok(exit);
    }

    // The text output ends with the next step, or with the reason for the failure.
    show(&built, out);
    if empty {
        return Err(Error::invalid(
            "no catalogue was created because the price list has no usable prices; see the notes above",
        ));
    }
    match (&applied, &arguments.out) {
        (Some(applied), _) => {
            applied.table(out);
            return Ok(applied.ended(globals, out));
        }
        (None, Some(path)) => out.next(&format!("reckoner apply -f {}", shell_word(path.display()))),
        (None, None) => out.next("use --out FILE to write the catalogue to a file, or --apply to apply it"),
    }
    if refused > 0 {
        let not_applied = if arguments.apply { "nothing was applied: " } else { "" };
        out.say(&format!("{not_applied}the rejected products have no price in the catalogue; see the notes above"));
        return Ok(Exit::Failed);
    }
    Ok(Exit::Ok)
}

fn show(built: &ImportedCatalogue, out: &Out) {
    let origins = built.origins.iter().map(|origin| {
        vec![origin.file.clone(), origin.offer.clone(), origin.version.clone(), origin.products.to_string()]
    });
    out.table(&["file", "offer", "version", "products"], &[3], origins.collect());
    let word = |what: Treatment| match what {
        Treatment::Refused => "refused",
        Treatment::Closed => "closed",
        Treatment::Taken => "taken",
        Treatment::Repeated => "repeated",
        Treatment::LeftOut => "left out",
    };
    let notes = built.notes.iter().take(NOTES_SHOWN);
    let notes: Vec<Vec<String>> = notes
        .map(|note| vec![word(note.what).to_owned(), note.file.clone(), note.location.clone(), note.message.clone()])
        .collect();
    if !notes.is_empty() {
        out.table(&["outcome", "file", "location", "reason"], &[], notes);
    }
    if built.notes.len() > NOTES_SHOWN {
        out.say(&format!("and {} more; use -o json to list them all", built.notes.len() - NOTES_SHOWN));
    }
    let document = &built.document;
    let products: usize = built.origins.iter().map(|origin| origin.products).sum();
    out.say(&format!(
        "converted {products} products into {} SKUs, {} meters and {} free-tier pools, priced in {}; {} entries \
         rejected, {} gaps between tiers closed",
        document.skus.len(),
        document.meters.len(),
        document.pools.len(),
        document.currency,
        built.count(Treatment::Refused),
        built.count(Treatment::Closed)
    ));
}

fn written(arguments: &ImportArguments, yaml: String) -> Arc<Source> {
    let name = arguments.out.as_ref().map_or("the imported catalogue".to_owned(), |path| path.display().to_string());
    Arc::new(Source { name, text: yaml })
}

/// The newest version of the catalogue among the documents of a file.
fn catalogue_in(path: &Path, name: &CatalogueName) -> Result<CatalogueDocument, Error> {
    let mut newest: Option<CatalogueDocument> = None;
    for file in expand(&[path.to_owned()])? {
        let (placed, findings) = read_source(&load(&file)?);
        if let Some(finding) = findings.first() {
            return Err(Error::invalid(finding.to_string()));
        }
        for placed in placed {
            if let Document::Catalogue(document) = placed.document
                && document.name == *name
                && newest.as_ref().is_none_or(|known| known.effective <= document.effective)
            {
                newest = Some(*document);
            }
        }
    }
    newest.ok_or_else(|| Error::invalid(format!("{} does not contain catalogue '{name}'", path.display())))
}

/// The newest version that the cluster has; none where there is none yet.
async fn applied_before(name: &CatalogueName, globals: &Globals) -> Result<Option<CatalogueDocument>, Error> {
    let client = globals.connect().await?;
    if client.list_catalogues(Some(name.as_str())).await?.versions.is_empty() {
        return Ok(None);
    }
    let reply = client.show_catalogue(name.as_str(), None).await?;
    let document = CatalogueDocument::from_json(&reply.json);
    document
        .map(Some)
        .map_err(|error| Error::invalid(format!("cannot read the catalogue returned by the cluster: {error}")))
}
