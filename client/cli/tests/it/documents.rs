//! Documents as people write them: a number means the same with and without quotes, whatever stands beside it, and
//! large ones are read.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use reckoner_files::documents::{Document, check, read_source};
use reckoner_files::source::finding::Source;

fn read(text: String) -> Vec<Document> {
    let (placed, findings) = read_source(&Arc::new(Source { name: "d.yaml".to_owned(), text }));
    assert!(findings.is_empty(), "{}", findings[0].plain());
    placed.into_iter().map(|placed| placed.document).collect()
}

fn files(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files(&path, found);
        } else if path.extension().is_some_and(|own| own == "yaml") {
            found.push(path);
        }
    }
}

/// The texts of a JSON value that are numbers, without their quotes.
fn without_quotes(json: &str) -> (String, usize) {
    let (mut text, mut count, mut rest) = (String::new(), 0, json);
    while let Some((before, after)) = rest.split_once('"') {
        text.push_str(before);
        let end = after.match_indices('"').find(|(at, _)| !after[..*at].ends_with('\\')).unwrap().0;
        let (word, next) = (&after[..end], &after[end + 1..]);
        // A key stays as it is.
        let is_number = !next.starts_with(':') && serde_json::from_str::<serde_json::Number>(word).is_ok();
        text.push_str(&if is_number { word.to_owned() } else { format!("\"{word}\"") });
        count += usize::from(is_number);
        rest = next;
    }
    (text + rest, count)
}

/// Fields that the examples do not have.
const MORE: &str = r#"
kind: Hierarchy
customer: "123456789012"
catalogue: demo
cycles: {first: 2024-09, close: automatic, grace: 5d, interim: {days: [10], spend: "10000.50"}}
---
kind: Contract
customer: "123456789012"
effective: 2024-09
clauses:
  - {id: a, mechanism: credit, amount: "150", priority: 1, account: "123456789012"}
  - {id: b, mechanism: currency, from: USD, to: EUR, decimals: 2, rates: [{effective: 2024-09-01, rate: "0.92"}]}
  - {id: c, mechanism: percent_fee, minimum: "100.00", tiers: [{up_to: "10", percent: "3"}, {percent: "0.000000000001"}]}
  - {id: d, mechanism: commitment, years: ["10000", "20000.5"], marketplace_share: "0.25", prorate: true}
  - {id: e, mechanism: tax, rates: [{name: VAT, percent: "19"}]}
"#;

#[test]
fn numbers_mean_the_same_without_quotes() {
    let mut found = Vec::new();
    files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples"), &mut found);
    let texts = found.iter().map(|path| std::fs::read_to_string(path).unwrap()).chain([MORE.to_owned()]);
    let mut numbers = 0;
    for document in texts.flat_map(read) {
        let written = String::from_utf8(document.canonical()).unwrap();
        let (bare, count) = without_quotes(&written);
        assert_eq!(read(bare.clone()), [document], "{bare}");
        numbers += count;
    }
    assert!(numbers > 400, "only {numbers} numbers");
}

#[test]
fn a_hierarchy_may_be_as_large_as_is_said() {
    // Names of as many letters, so that few accounts make a large document.
    let hierarchy = |length: usize| {
        let accounts: Vec<String> = (0..90_000).map(|id| format!("{{ id: a{id:0length$} }}")).collect();
        format!(
            "kind: Hierarchy\ncustomer: acme\ncatalogue: api\naccounts: [{}]\ncycles: {{ first: 2025-09, close: manual }}\n",
            accounts.join(", ")
        )
    };
    let findings = |text: String| {
        let (placed, findings) = read_source(&Arc::new(Source { name: "h.yaml".to_owned(), text }));
        findings.into_iter().chain(check(&placed)).map(|finding| finding.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(findings(hierarchy(60)), Vec::<String>::new());
    let told = findings(hierarchy(80));
    assert!(told.len() == 1 && told[0].contains("the limit is 7340032 bytes"), "{told:?}");
}

#[test]
fn many_documents_are_read_from_one_file() {
    let hierarchy = |id: usize| {
        format!("kind: Hierarchy\ncustomer: c{id}\ncatalogue: api\ncycles: {{ first: 2025-09, close: manual }}\n")
    };
    let text: Vec<String> = (0..2_000).map(hierarchy).collect();
    assert_eq!(read(text.join("---\n")).len(), 2_000);
}
