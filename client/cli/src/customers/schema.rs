//! `schema`: the JSON Schema of a kind of document, for editors.

use clap::{Args, ValueEnum};
use reckoner_files::documents::schema::{Kind, schema};
use reckoner_sdk::error::Error;

use crate::Exit;
use crate::output::Out;

/// Arguments of `schema`.
#[derive(Args, Clone, Debug)]
pub struct SchemaArguments {
    /// Kind of document whose schema to print
    #[arg(value_enum, ignore_case = true)]
    pub kind: Name,
}

/// The kinds, spelt as documents spell them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub enum Name {
    Catalogue,
    Hierarchy,
    Contract,
    Plan,
    SharedContract,
    TaxRates,
}

/// Runs `schema`; a schema is JSON in whatever form.
pub fn run(arguments: &SchemaArguments, out: &Out) -> Result<Exit, Error> {
    let kind = match arguments.kind {
        Name::Catalogue => Kind::Catalogue,
        Name::Hierarchy => Kind::Hierarchy,
        Name::Contract => Kind::Contract,
        Name::Plan => Kind::Plan,
        Name::SharedContract => Kind::SharedContract,
        Name::TaxRates => Kind::TaxRates,
    };
    out.json(&schema(kind));
    Ok(Exit::Ok)
}
