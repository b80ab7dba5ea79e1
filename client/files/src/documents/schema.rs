//! JSON Schema of the documents that people write, for editors and other programs. A test writes the files from the
//! domain's types; what a document means is still checked by `validate`.

use serde_json::Value;

/// A kind of document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Catalogue,
    Hierarchy,
    Contract,
    Plan,
    SharedContract,
    TaxRates,
}

/// The schema of a kind, JSON Schema 2020-12.
pub fn schema(kind: Kind) -> Value {
    let text = match kind {
        Kind::Catalogue => include_str!("../../schemas/catalogue.json"),
        Kind::Hierarchy => include_str!("../../schemas/hierarchy.json"),
        Kind::Contract => include_str!("../../schemas/contract.json"),
        Kind::Plan => include_str!("../../schemas/plan.json"),
        Kind::SharedContract => include_str!("../../schemas/shared-contract.json"),
        Kind::TaxRates => include_str!("../../schemas/tax-rates.json"),
    };
    serde_json::from_str(text).expect("the schemas are JSON")
}
