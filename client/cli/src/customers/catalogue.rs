//! `catalogue list` and `catalogue show`; the other verbs have files of their own.

use clap::{Args, Subcommand};
use reckoner_core::base::hash::hex;
use reckoner_core::base::id::CatalogueName;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_files::source::omitted::catalogue::spell_out_catalogue;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use serde::Serialize;

use super::{import, set_price, tax_import};
use crate::output::{Out, shell_word};
use crate::{Exit, Globals};

/// `catalogue ...`
#[derive(Subcommand, Clone, Debug)]
pub enum CatalogueCommand {
    /// List catalogues and their versions
    List(ListArguments),
    /// Print a catalogue version in the format that 'apply' accepts
    #[command(disable_version_flag = true)]
    Show(ShowArguments),
    /// Create a catalogue from a cloud provider's price list, and report the entries that cannot be imported
    Import(import::ImportArguments),
    /// Import tax rates by postal code from tables, such as the ZIP code tables of US states
    ImportTax(Box<tax_import::ImportTaxArguments>),
    /// Change one price from a day or from a billing cycle
    SetPrice(set_price::SetPriceArguments),
}

/// Arguments of `catalogue list`.
#[derive(Args, Clone, Debug)]
pub struct ListArguments {
    /// List only the versions of this catalogue
    pub name: Option<CatalogueName>,
}

/// Arguments of `catalogue show`.
#[derive(Args, Clone, Debug)]
pub struct ShowArguments {
    /// Name of the catalogue
    pub name: CatalogueName,
    /// Version number to show. Defaults to the newest version
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    pub version: Option<u32>,
}

/// Runs `catalogue ...`.
pub async fn run(command: CatalogueCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    match command {
        CatalogueCommand::List(arguments) => list(&arguments, globals, out).await,
        CatalogueCommand::Show(arguments) => show(&arguments, globals, out).await,
        CatalogueCommand::SetPrice(arguments) => set_price::run(arguments, globals, out).await,
        CatalogueCommand::ImportTax(arguments) => tax_import::run(*arguments, globals, out).await,
        CatalogueCommand::Import(arguments) => import::run(&arguments, globals, out).await,
    }
}

#[derive(Serialize)]
struct VersionRow {
    name: String,
    version: u32,
    hash: String,
    effective: String,
    currency: String,
    meters: u32,
    skus: u32,
    prices: u32,
    shards: Vec<u32>,
}

#[derive(Serialize)]
struct CatalogueReport {
    versions: Vec<VersionRow>,
}

fn row(version: &proto::CatalogueVersion) -> VersionRow {
    let (name, number, hash) = match &version.version {
        Some(named) => (named.name.clone(), named.version, hex(&named.hash)),
        None => Default::default(),
    };
    VersionRow {
        name,
        version: number,
        hash,
        effective: version.effective.clone(),
        currency: version.currency.clone(),
        meters: version.meters,
        skus: version.skus,
        prices: version.prices,
        shards: version.shards.clone(),
    }
}

async fn list(arguments: &ListArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let reply = client.list_catalogues(arguments.name.as_ref().map(CatalogueName::as_str)).await?;
    let rows: Vec<VersionRow> = reply.versions.iter().map(row).collect();
    if out.is_json() {
        out.json(&CatalogueReport { versions: rows });
        return Ok(Exit::Ok);
    }
    if rows.is_empty() {
        out.say("there are no catalogues yet");
        out.next("reckoner apply -f catalogue.yaml");
        return Ok(Exit::Ok);
    }
    let first = rows[0].name.clone();
    let rows = rows.into_iter().map(|row| {
        vec![
            row.name,
            row.version.to_string(),
            row.effective,
            row.currency,
            row.meters.to_string(),
            row.skus.to_string(),
            row.prices.to_string(),
            row.shards.len().to_string(),
            row.hash[..row.hash.len().min(12)].to_owned(),
        ]
    });
    let header = ["name", "version", "effective", "currency", "meters", "skus", "prices", "shards", "hash"];
    out.table(&header, &[1, 4, 5, 6, 7], rows.collect());
    out.next(&format!("reckoner catalogue show {}", shell_word(first)));
    Ok(Exit::Ok)
}

async fn show(arguments: &ShowArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let reply = client.show_catalogue(arguments.name.as_str(), arguments.version).await?;
    let version = reply.version.as_ref().map(row);
    let unreadable = |why: String| Error::invalid(format!("cannot read the catalogue: {why}; use a newer client"));
    if out.is_json() {
        let document: serde_json::Value =
            serde_json::from_slice(&reply.json).map_err(|error| unreadable(error.to_string()))?;
        out.json(&serde_json::json!({ "version": version, "document": document }));
        return Ok(Exit::Ok);
    }
    let document = CatalogueDocument::from_json(&reply.json).map_err(|error| unreadable(error.to_string()))?;
    let yaml =
        serde_saphyr::to_string(&spell_out_catalogue(&document)).map_err(|error| unreadable(error.to_string()))?;
    if let Some(version) = version {
        out.say(&format!(
            "{} version {}, effective {}, hash {}",
            version.name, version.version, version.effective, version.hash
        ));
    }
    out.line(yaml.trim_end());
    Ok(Exit::Ok)
}
