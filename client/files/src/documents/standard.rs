//! Standard contracts from YAML files: contracts with a name that leave out whose they are and when they begin. What
//! they mean is in [`reckoner_terms::standard`].

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_shard::machine::customers::enrolment::ENROLLED_MAX;
use reckoner_terms::document::{ANY_CUSTOMER, ContractDocument};
use reckoner_terms::standard::StandardContract;
use serde_json::json;

use super::{Document, Draft, check, fill};
use crate::source::finding::{Finding, Source};
use crate::yaml::tree::{Kind, Node};

/// Customers of one call: all of them may be one shard's.
pub const IMPORT_ROWS_MAX: usize = ENROLLED_MAX;

/// The contracts of all texts by their names, with the marks of a [`StandardContract`] in their blanks.
///
/// # Errors
/// What is wrong with each of them.
pub fn read_all(sources: &[Arc<Source>]) -> Result<BTreeMap<String, ContractDocument>, Vec<Finding>> {
    let (mut contracts, mut findings) = (BTreeMap::new(), Vec::new());
    for source in sources {
        for draft in Draft::parse_all(source).map_err(|finding| vec![finding])? {
            let start = draft.node.start();
            match read(source, draft) {
                Ok((name, _)) if contracts.contains_key(&name) => {
                    let twice = Finding::error(source, Some(start), format!("two contracts are named '{name}'"));
                    findings.push(twice.with_help("give each contract a unique name"));
                }
                Ok((name, contract)) => drop(contracts.insert(name, contract)),
                Err(finding) => findings.push(finding),
            }
        }
    }
    if findings.is_empty() { Ok(contracts) } else { Err(findings) }
}

fn read(source: &Arc<Source>, mut draft: Draft) -> Result<(String, ContractDocument), Finding> {
    let start = draft.node.start();
    let error = |message: &str| Finding::error(source, Some(start.clone()), message);
    let no_contract =
        || error("expected a standard contract").with_help("start the document with 'kind: Contract' and a name");
    let is_contract = draft.text("kind").is_none_or(|kind| kind == "Contract");
    let name = draft.text("name").filter(|_| is_contract).ok_or_else(no_contract)?.to_owned();

    // What differs by customer comes from the rows.
    refuse_stated(source, &draft.node, &["customer", "effective", "starts"])?;
    if let Kind::Map(fields) = &mut draft.node.kind {
        for (_, list) in fields.iter_mut().filter(|(key, _)| key.text() == Some("subscriptions")) {
            let Kind::List(subscriptions) = &mut list.kind else { continue };
            for subscription in subscriptions {
                refuse_stated(source, subscription, &["account", "payer", "group", "from", "to"])?;
                fill(subscription, &json!({ "account": ANY_CUSTOMER, "from": Timestamp::FIRST }));
            }
        }
    }
    let read = [draft.complete(&json!({ "kind": "Contract", "customer": ANY_CUSTOMER, "effective": CycleId::FIRST }))?];
    if let Some(finding) = check(&read).into_iter().find(Finding::is_error) {
        return Err(finding);
    }
    let Document::Contract(contract) = &read[0].document else { return Err(no_contract()) };
    StandardContract::read(&contract.canonical()).map_err(|refusal| error(&refusal.detail))?;
    Ok((name, ContractDocument::clone(contract)))
}

fn refuse_stated(source: &Arc<Source>, node: &Node, fields: &[&str]) -> Result<(), Finding> {
    let Some((field, value)) = fields.iter().find_map(|field| Some((field, node.get(field)?))) else { return Ok(()) };
    let finding = Finding::error(
        source,
        Some(value.span.clone()),
        format!("a standard contract (a template for imported customers) cannot set '{field}'"),
    );
    Err(finding.with_help(
        "remove the field from the standard contract; each imported row supplies the customer and the start date",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_differs_by_customer_is_left_out() {
        let check = |text: &str, expected: Result<usize, &str>| {
            let source = Arc::new(Source { name: "deals.yaml".to_owned(), text: text.to_owned() });
            let read = read_all(&[source]).map(|all| all.len()).map_err(|findings| findings[0].message.clone());
            assert_eq!(read, expected.map_err(str::to_owned), "{text}");
        };
        check("name: a\nsubscriptions: [{id: s, fee: f}]\n---\nkind: Contract\nname: b\n", Ok(2));
        check("name: a\n---\nname: a\n", Err("two contracts are named 'a'"));
        check("clauses: []\n", Err("expected a standard contract"));
        check("kind: Catalogue\nname: a\n", Err("expected a standard contract"));
        check(
            "name: a\ncustomer: acme\n",
            Err("a standard contract (a template for imported customers) cannot set 'customer'"),
        );
        check(
            "name: a\nsubscriptions: [{id: s, fee: f, from: 2026-01-01}]\n",
            Err("a standard contract (a template for imported customers) cannot set 'from'"),
        );
    }
}
