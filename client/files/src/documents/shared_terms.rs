//! Reads shared contracts and tax rates into the form in which their catalogue stores them.

use std::sync::Arc;

use reckoner_core::pricing::shared_terms::SharedTerms;
use reckoner_terms::shared::document::{SharedContractDocument, TaxRatesDocument};

use super::clauses::{read_clause, read_with_list};
use crate::source::finding::{Finding, Source};
use crate::yaml::tree::Node;
use crate::yaml::typed::read;

pub(crate) fn read_shared(source: &Arc<Source>, node: &Node) -> Result<SharedTerms, Finding> {
    if node.get("kind").and_then(Node::text) == Some("TaxRates") {
        return read(source, node).map(|document: TaxRatesDocument| document.terms());
    }
    let (document, clauses) = read_with_list(source, node, "clauses", read_clause)?;
    Ok(SharedContractDocument { clauses, ..document }.terms())
}
