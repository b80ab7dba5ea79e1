//! The clauses of a contract: its `mechanism` tells the type of a clause, and the type how each of its fields is read.
//! So what a field means never depends on what stands beside it.

use std::sync::Arc;

use reckoner_terms::document::{ClauseDocument, ContractDocument};

use crate::source::finding::{Finding, Source};
use crate::yaml::tree::{Kind, Node};
use crate::yaml::typed::read;

/// The field that tells the type of a clause.
const MECHANISM: &str = "mechanism";

/// Reads a contract.
pub fn read_contract(source: &Arc<Source>, node: &Node) -> Result<ContractDocument, Finding> {
    if node.get("customer").is_none() && node.get("name").is_some() {
        let help = "name the customer; or, to change all customers on this contract, write `kind: SharedContract` and \
                    add `catalogue` and `effective`";
        return Err(Finding::error(source, Some(node.start()), "missing field 'customer'").with_help(help));
    }
    let (document, clauses) = read_with_list(source, node, "clauses", read_clause)?;
    Ok(ContractDocument { clauses, ..document })
}

/// Reads a document without one of its lists, and then that list with its own reader.
pub(crate) fn read_with_list<D: serde::de::DeserializeOwned, I>(
    source: &Arc<Source>,
    node: &Node,
    field: &str,
    read_item: fn(&Arc<Source>, &Node) -> Result<I, Finding>,
) -> Result<(D, Vec<I>), Finding> {
    let Some(Kind::List(items)) = node.get(field).map(|list| &list.kind) else {
        return Ok((read(source, node)?, Vec::new()));
    };
    let document = read(source, &node.without(field))?;
    Ok((document, items.iter().map(|item| read_item(source, item)).collect::<Result<_, _>>()?))
}

pub(crate) fn read_clause(source: &Arc<Source>, node: &Node) -> Result<ClauseDocument, Finding> {
    let reader = node.get(MECHANISM).and_then(Node::text).and_then(reader_of);
    match reader {
        Some(read) => read(source, &node.without(MECHANISM)),
        // Says that there is none, or which ones there are.
        None => read(source, node),
    }
}

type ReadClause = fn(&Arc<Source>, &Node) -> Result<ClauseDocument, Finding>;

/// What reads the clauses of a mechanism.
fn reader_of(mechanism: &str) -> Option<ReadClause> {
    macro_rules! readers {
        ($($name:literal => $variant:ident,)*) => {
            match mechanism {
                $($name => |source, node| read(source, node).map(ClauseDocument::$variant),)*
                _ => return None,
            }
        };
    }
    Some(readers! {
        "private_rate" => PrivateRate,
        "usage_commitment" => UsageCommitment,
        "percent" => Percent,
        "waiver" => Waiver,
        "volume" => Volume,
        "fixed_discount" => FixedDiscount,
        "credit" => Credit,
        "commitment" => Commitment,
        "prepayment" => Prepayment,
        "percent_fee" => PercentFee,
        "fee" => Fee,
        "custom_line" => CustomLine,
        "minimum" => Minimum,
        "maximum" => Maximum,
        "tax" => Tax,
        "currency" => Currency,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::documents::schema::{Kind as DocumentKind, schema};
    use crate::yaml::tree::parse;

    fn contract(clause: &str) -> Result<ContractDocument, Finding> {
        let text = format!("kind: Contract\ncustomer: acme\neffective: 2024-09\nclauses:\n  - {clause}\n");
        let source = Arc::new(Source { name: "c.yaml".to_owned(), text });
        read_contract(&source, &parse(&source).unwrap()[0])
    }

    #[test]
    fn every_mechanism_has_its_reader() {
        let schema = schema(DocumentKind::Contract);
        let clauses = schema["$defs"]["ClauseDocument"]["oneOf"].as_array().unwrap();
        assert!(clauses.len() >= 15, "{}", clauses.len());
        for clause in clauses {
            let mechanism = clause["properties"][MECHANISM]["const"].as_str().unwrap();
            assert!(reader_of(mechanism).is_some(), "{mechanism}");
        }
    }

    #[test]
    fn a_field_means_the_same_whatever_stands_beside_it() {
        let amount = |rest: &str| match contract(&format!("{{id: c, mechanism: credit, amount: {rest}}}"))
            .unwrap()
            .clauses
            .remove(0)
        {
            ClauseDocument::Credit(credit) => (credit.amount, credit.priority),
            other => panic!("{other:?}"),
        };
        assert_eq!(amount("150"), ("150".to_owned(), 0));
        assert_eq!(amount("150, priority: 1"), ("150".to_owned(), 1));
        assert_eq!(amount("'150', priority: 1, account: 123456789012"), ("150".to_owned(), 1));
        assert_eq!(amount("0.10, sharing: false, scope: {attributes: {spot: true}}"), ("0.10".to_owned(), 0));
    }

    #[test]
    fn a_mistake_is_shown_where_it_is() {
        fn check(clause: &str, location: &str, part: &str) {
            let finding = contract(clause).unwrap_err().to_string();
            assert!(finding.starts_with(&format!("c.yaml:5:{location}: ")) && finding.contains(part), "{finding}");
        }
        check("{id: c, mechanism: percent, shade: 1}", "33", "unknown field 'shade'");
        check("{id: c, mechanism: credits, amount: 1}", "24", "did you mean 'credit'?");
        check("{id: c, amount: 1}", "6", "missing field 'mechanism'");
        check("{id: c, mechanism: credit, amount: 1, priority: high}", "53", "'high' is not a whole number");
    }
}
