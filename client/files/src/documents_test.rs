//! Tests of reading documents from files.

use super::*;

fn source(text: &str) -> Arc<Source> {
    Arc::new(Source { name: "d.yaml".to_owned(), text: text.to_owned() })
}

const CATALOGUE: &str = "\
kind: Catalogue
name: demo
currency: USD
effective: 2024-09
meters:
  - id: storage
    service: s3
    usage_type: storage
skus:
  - id: s3-storage
    match: {service: s3, usage_type: storage}
    unit: GB
    rate: 0.10
";

#[test]
fn several_kinds_are_read_from_one_file() {
    let text = format!(
        "{CATALOGUE}---\nkind: Hierarchy\ncustomer: acme\ncatalogue: demo\ncycles: {{first: 2024-09, close: manual}}\n---\n\
             kind: Contract\ncustomer: acme\neffective: 2024-09\nclauses: []\n"
    );
    let (documents, findings) = read_source(&source(&text));
    let named: Vec<(&str, &str)> = documents.iter().map(|d| (d.document.kind(), d.document.name())).collect();
    assert_eq!(named, [("Catalogue", "demo"), ("Hierarchy", "acme"), ("Contract", "acme")], "{findings:?}");
    let errors: Vec<String> = check(&documents).iter().filter(|f| f.is_error()).map(ToString::to_string).collect();
    assert_eq!(errors, Vec::<String>::new());
    let Document::Catalogue(catalogue) = &documents[0].document else { panic!("no catalogue") };
    assert_eq!(catalogue.skus[0].rate.as_deref(), Some("0.10"), "the digits as they were written");
}

#[test]
fn a_problem_of_the_domain_stands_at_its_place() {
    let text = CATALOGUE.replace("usage_type: storage}", "usage_type: storage, region: [x]}");
    let (_, findings) = read_source(&source(&text));
    assert_eq!(findings[0].line_and_column(), Some((11, 55)), "{}", findings[0]);
    let text = CATALOGUE.replace("rate: 0.10", "rate: 0.1O");
    let (documents, _) = read_source(&source(&text));
    let findings = check(&documents);
    assert_eq!(findings[0].line_and_column(), Some((13, 11)), "{}", findings[0].plain());
}

#[test]
fn a_contract_beside_the_hierarchies_of_others_is_told() {
    fn told(customers: &[&str], of_contract: &str) -> Vec<String> {
        let hierarchy =
            |name| format!("{{kind: Hierarchy, customer: {name}, catalogue: demo, cycles: {{first: 2024-09}}}}\n---\n");
        let contract = format!("{{kind: Contract, customer: {of_contract}, effective: 2024-09}}");
        let (documents, findings) =
            read_source(&source(&(customers.iter().map(hierarchy).collect::<String>() + &contract)));
        assert!(findings.is_empty(), "{findings:?}");
        stray_contracts(&documents).into_iter().filter_map(|own| own.help).collect()
    }
    assert_eq!(told(&["birch", "acme"], "acem"), ["did you mean 'acme'?"]);
    assert!(told(&["acme"], "birch")[0].starts_with("add its hierarchy"));
    assert!(told(&["birch", "acme"], "acme").is_empty() && told(&[], "acme").is_empty());
}

#[test]
fn a_file_without_a_kind_says_what_to_write() {
    fn check(text: &str, part: &str) {
        let (_, findings) = read_source(&source(text));
        assert!(findings[0].to_string().contains(part), "{text:?}: {}", findings[0]);
    }
    check("", "no document");
    check("name: x", "has no 'kind' field");
    check("kind: Catalog", "unknown document kind 'Catalog'");
    check("- 1", "has no 'kind' field");
}

#[test]
fn a_directory_stands_for_its_yaml_files() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["b.yaml", "a.yml", "c.txt"] {
        fs::write(folder.path().join(name), "kind: Catalogue\n").unwrap();
    }
    let files = expand(&[folder.path().to_owned()]).unwrap();
    let names: Vec<_> = files.iter().map(|file| file.file_name().unwrap().to_str().unwrap()).collect();
    assert_eq!(names, ["a.yml", "b.yaml"]);
    assert!(expand(&[folder.path().join("absent.yaml")]).is_err());
    let empty = tempfile::tempdir().unwrap();
    assert!(expand(&[empty.path().to_owned()]).unwrap_err().to_string().contains("no *.yaml"));
}
