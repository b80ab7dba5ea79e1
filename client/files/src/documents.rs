//! Catalogues, hierarchies and contracts from YAML files: which files, which kind, and all that is wrong with them.
//! What a document means is the domain's matter.

pub mod clauses;
pub mod partition;
pub mod schema;
pub(crate) mod shared_terms;
pub mod standard;
pub mod unrated;
pub mod zones;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::{AccountId, CatalogueName};
use reckoner_core::base::problem::{DocumentPath, Problem, Problems};
use reckoner_core::base::spelling::SpellChecker;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_sdk::error::Error;
use reckoner_terms::checks::hints;
use reckoner_terms::shared::check::{check_alone, check_catalogue};

use self::clauses::{read_contract, read_with_list};
use self::partition::{PartitionDocument, is_partition};
use self::shared_terms::read_shared;
use self::zones::{list_offsets, list_zones};
use super::input::{Input, STANDARD_INPUT};
pub use crate::source::document::{Document, SourceDocument, join_plans};
use crate::source::finding::{Finding, Source};
use crate::yaml::tree::{Kind, Node, parse};
use crate::yaml::typed::read;

/// A larger file is not read: its documents would not fit the one message that carries them.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// Documents of one job: each is a few steps in the meta group's state.
pub const JOB_DOCUMENTS_MAX: usize = 1_000;

/// Bytes of one document in its canonical form: it travels in one entry of a log.
pub const DOCUMENT_BYTES_MAX: usize = 7 << 20;

/// The files that paths name: a directory stands for all `*.yaml` and `*.yml` directly in it, by name.
pub fn expand(paths: &[PathBuf]) -> Result<Vec<PathBuf>, Error> {
    let unreadable = |path: &Path, error: std::io::Error| {
        Error::invalid(format!("cannot read {}: {error}; check the path", path.display()))
    };
    let mut files = Vec::new();
    for path in paths {
        if path.as_os_str() == STANDARD_INPUT {
            files.push(path.clone());
            continue;
        }
        if !fs::metadata(path).map_err(|error| unreadable(path, error))?.is_dir() {
            files.push(path.clone());
            continue;
        }
        let mut found = Vec::new();
        for entry in fs::read_dir(path).map_err(|error| unreadable(path, error))? {
            let file = entry.map_err(|error| unreadable(path, error))?.path();
            if file.extension().is_some_and(|ext| ext == "yaml" || ext == "yml") && file.is_file() {
                found.push(file);
            }
        }
        if found.is_empty() {
            return Err(Error::invalid(format!(
                "{} contains no *.yaml files; specify files or another directory",
                path.display()
            )));
        }
        found.sort();
        files.extend(found);
    }
    Ok(files)
}

/// Reads a file; `-` is standard input.
pub fn load(path: &Path) -> Result<Arc<Source>, Error> {
    let input = Input::open(path)?;
    let size = input.length()?;
    if size > FILE_BYTES_MAX {
        return Err(input.failed(&format!(
            "the file has {size} bytes, but the limit is {FILE_BYTES_MAX}; split it into smaller files"
        )));
    }
    let text = input.to_text()?;
    Ok(Arc::new(Source { name: input.name, text }))
}

/// Reads all documents of a file; what cannot be read is among the findings.
pub fn read_source(source: &Arc<Source>) -> (Vec<SourceDocument>, Vec<Finding>) {
    read_documents(source, |_| true)
}

fn read_documents(source: &Arc<Source>, is_wanted: fn(&Node) -> bool) -> (Vec<SourceDocument>, Vec<Finding>) {
    let nodes = match parse(source) {
        Ok(nodes) => nodes,
        Err(finding) => return (Vec::new(), vec![finding]),
    };
    if nodes.is_empty() {
        let finding = Finding::error(source, None, "the file contains no documents");
        return (
            Vec::new(),
            vec![finding.with_help("start a document with 'kind: Catalogue', 'kind: Hierarchy' or 'kind: Contract'")],
        );
    }
    let (mut placed, mut findings) = (Vec::new(), Vec::new());
    for node in nodes.into_iter().filter(is_wanted) {
        match read_node(source, &node) {
            Ok(document) => placed.push(SourceDocument::new(document, source.clone(), node)),
            Err(finding) => findings.push(finding),
        }
    }
    (placed, findings)
}

/// One document that may leave out what its reader knows already, such as its kind.
#[derive(Clone)]
pub struct Draft {
    source: Arc<Source>,
    pub(super) node: Node,
}

impl Draft {
    /// Reads a text that holds one document.
    pub fn parse(source: Arc<Source>) -> Result<Draft, Finding> {
        match <[Node; 1]>::try_from(parse(&source)?) {
            Ok([node]) if matches!(node.kind, Kind::Map(_)) => Ok(Draft { source, node }),
            _ => Err(Finding::error(&source, None, "expected exactly one document, written as an object with fields")),
        }
    }

    /// Reads all documents of a text.
    pub(super) fn parse_all(source: &Arc<Source>) -> Result<Vec<Draft>, Finding> {
        Ok(parse(source)?.into_iter().map(|node| Draft { source: source.clone(), node }).collect())
    }

    /// What a field at the top says.
    pub fn text(&self, field: &str) -> Option<&str> {
        self.node.get(field).and_then(Node::text)
    }

    /// The document with `defaults` for the fields that it leaves out.
    pub fn complete(mut self, defaults: &serde_json::Value) -> Result<SourceDocument, Finding> {
        fill(&mut self.node, defaults);
        let document = read_node(&self.source, &self.node)?;
        Ok(SourceDocument::new(document, self.source, self.node))
    }
}

pub(super) fn fill(node: &mut Node, defaults: &serde_json::Value) {
    let (Kind::Map(entries), Some(defaults)) = (&mut node.kind, defaults.as_object()) else { return };
    for (name, default) in defaults {
        match entries.iter_mut().find(|(key, _)| key.text() == Some(name)) {
            Some((_, value)) => fill(value, default),
            None => entries.push((node_of(&name.as_str().into()), node_of(default))),
        }
    }
}

/// A value that stands nowhere in the text.
fn node_of(value: &serde_json::Value) -> Node {
    use serde_json::Value;
    let kind = match value {
        Value::Null => Kind::Null,
        Value::String(text) => Kind::Quoted(text.as_str().into()),
        Value::Array(items) => Kind::List(items.iter().map(node_of).collect()),
        Value::Object(fields) => {
            Kind::Map(fields.iter().map(|(name, value)| (node_of(&name.as_str().into()), node_of(value))).collect())
        }
        Value::Bool(_) | Value::Number(_) => Kind::Plain(value.to_string()),
    };
    Node { span: 0..0, kind }
}

fn read_node(source: &Arc<Source>, node: &Node) -> Result<Document, Finding> {
    match node.get("kind").and_then(Node::text) {
        Some("Catalogue") => read_with_list(source, node, "shared", read_shared).map(|(mut document, shared)| {
            list_zones(&mut document);
            Document::Catalogue(Box::new(CatalogueDocument { shared, ..document }))
        }),
        Some("Hierarchy") => read(source, node).map(|mut document| {
            list_offsets(&mut document);
            Document::Hierarchy(Box::new(document))
        }),
        Some("Plan") => read(source, node).map(|document| Document::Plan(Box::new(document))),
        Some("SharedContract" | "TaxRates") => read_shared(source, node).map(|own| Document::Shared(Box::new(own))),
        Some("Contract") => read_contract(source, node).map(|document| Document::Contract(Box::new(document))),
        Some(partition::KIND) => {
            Err(Finding::error(source, Some(node.start()), "a Partition cannot be sent to a node")
                .with_help("apply it with 'reckoner apply'"))
        }
        Some(other) => {
            let span = node.get("kind").map(|kind| kind.span.clone());
            Err(Finding::error(source, span, format!("unknown document kind '{other}'"))
                .with_help("use Catalogue, Hierarchy, Contract, Plan, SharedContract, TaxRates or Partition"))
        }
        None => Err(Finding::error(source, Some(node.start()), "the document has no 'kind' field")
            .with_help("add 'kind: Catalogue', 'kind: Hierarchy' or 'kind: Contract'")),
    }
}

/// Reads files and checks what was read: each document by itself, and a contract against the catalogue of its hierarchy
/// where both are among the files.
pub fn read_files(files: &[PathBuf]) -> Result<(Vec<SourceDocument>, Vec<Finding>), Error> {
    read_folder(files).map(|folder| (folder.documents, folder.findings))
}

/// The content of some files.
pub struct Folder {
    pub documents: Vec<SourceDocument>,
    pub partition: Option<PartitionDocument>,
    pub findings: Vec<Finding>,
}

/// [`read_files`], which also returns the partition.
pub fn read_folder(files: &[PathBuf]) -> Result<Folder, Error> {
    let sources = files.iter().map(|file| load(file)).collect::<Result<Vec<_>, _>>()?;
    let partition = match partition::find(&sources) {
        Ok(partition) => partition,
        Err(finding) => return Ok(Folder { documents: Vec::new(), partition: None, findings: vec![finding] }),
    };
    let (mut placed, mut findings) = (Vec::new(), Vec::new());
    for (file, source) in files.iter().zip(&sources) {
        if partition.as_ref().is_some_and(|own| own.has_templates_in(file)) {
            continue;
        }
        let (documents, wrong) = read_documents(source, |node| !is_partition(node));
        placed.extend(documents);
        findings.extend(wrong);
    }
    join_plans(&mut placed);

    // What could not be read may be a plan, which no contract should be told to lack.
    let takes_plans = |own: &SourceDocument| matches!(&own.document, Document::Contract(own) if own.subscriptions.iter().any(|own| own.plan.is_some()));
    if !findings.is_empty() {
        placed.retain(|own| !takes_plans(own));
    }
    findings.extend(check(&placed));
    Ok(Folder { documents: placed, partition, findings })
}

/// Reads a YAML file that holds one list. A file without content is an empty list.
pub fn read_list<T: serde::de::DeserializeOwned>(path: &Path) -> Result<Vec<T>, Error> {
    let source = load(path)?;
    let lists = parse(&source)
        .and_then(|nodes| nodes.iter().map(|node| read::<Vec<T>>(&source, node)).collect::<Result<Vec<_>, _>>());
    let lists = lists
        .map_err(|finding| Error::invalid(format!("cannot read {}\n{}", source.name, finding.plain().trim_end())))?;
    Ok(lists.into_iter().flatten().collect())
}

/// What is valid in documents and may not be meant.
pub fn hints(documents: &[SourceDocument]) -> Vec<Finding> {
    let (mut findings, mut catalogues, mut names) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
    for placed in documents {
        match &placed.document {
            Document::Catalogue(document) => {
                let Ok(catalogue) = Catalogue::read(document) else { continue };
                findings.extend(hints::of_catalogue(document, &catalogue).iter().map(|hint| placed.finding(hint)));
                catalogues.insert(&document.name, catalogue);
            }
            Document::Hierarchy(document) => drop(names.insert(&document.root, &document.catalogue)),
            Document::Contract(_) | Document::Plan(_) | Document::Shared(_) => (),
        }
    }
    for placed in documents {
        let Document::Contract(document) = &placed.document else { continue };
        let only = catalogues.values().next().filter(|_| catalogues.len() == 1);
        let catalogue = names.get(&document.root).map_or(only, |name| catalogues.get(name));
        let hints = catalogue.map(|catalogue| hints::of_contract(document, catalogue)).unwrap_or_default();
        findings.extend(hints.iter().map(|hint| placed.finding(hint)));
    }
    findings
}

/// Warns of contracts whose customer none of the hierarchies beside them has: it may be mistyped. Files without any
/// hierarchy are meant for customers that exist.
pub fn stray_contracts(documents: &[SourceDocument]) -> Vec<Finding> {
    let is_hierarchy = |own: &&Document| matches!(own, Document::Hierarchy(_));
    let customers: BTreeSet<&str> =
        documents.iter().map(|own| &own.document).filter(is_hierarchy).map(Document::name).collect();
    let (spelling, mut findings) = (SpellChecker::default(), Vec::new());
    for placed in documents.iter().filter(|own| matches!(own.document, Document::Contract(_))) {
        let customer = placed.document.name();
        if customers.is_empty() || customers.contains(customer) {
            continue;
        }
        let otherwise = "add its hierarchy, unless the customer already exists in the cluster";
        let mut problems = Problems::default();
        problems.warning(
            &DocumentPath::top().key("customer"),
            format!("no hierarchy in these files defines customer '{customer}'"),
            spelling.help(customer, customers.iter().copied(), otherwise),
        );
        findings.extend(problems.into_vec().iter().map(|problem| placed.finding(problem)));
    }
    findings
}

/// All that is wrong or doubtful with documents that were read.
pub fn check(documents: &[SourceDocument]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut catalogues: BTreeMap<&CatalogueName, Catalogue> = BTreeMap::new();
    let mut hierarchies: BTreeMap<&AccountId, Hierarchy> = BTreeMap::new();

    // The first pass checks documents on their own, and collects the hierarchies and the newest catalogues.
    for placed in documents {
        findings.extend(check_size(placed));
        match &placed.document {
            Document::Catalogue(document) => {
                findings.extend(document.check().iter().map(|problem| placed.finding(problem)));
                if let Ok(catalogue) = Catalogue::compile(document) {
                    findings.extend(check_catalogue(&catalogue).iter().map(|problem| placed.finding(problem)));
                    let newer =
                        catalogues.get(&document.name).is_none_or(|known| known.effective <= catalogue.effective);
                    if newer {
                        catalogues.insert(&document.name, catalogue);
                    }
                }
            }
            Document::Hierarchy(document) => {
                let problems = document.check();
                findings.extend(problems.iter().map(|problem| placed.finding(problem)));
                if !problems.iter().any(Problem::is_error) && !document.partial {
                    hierarchies.insert(&document.root, Hierarchy::create(document));
                }
            }
            Document::Shared(terms) => findings.extend(check_alone(terms).iter().map(|own| placed.finding(own))),
            Document::Contract(_) | Document::Plan(_) => {}
        }
    }

    let contracts = documents.iter().filter(|placed| matches!(placed.document, Document::Contract(_)));
    let with_contract: BTreeSet<&str> = contracts.map(|placed| placed.document.name()).collect();

    // The second pass checks documents against each other, so a reference may point to a later file.
    for placed in documents {
        if let Document::Hierarchy(document) = &placed.document {
            let catalogue = catalogues.get(&document.catalogue);
            let problem = catalogue.and_then(|catalogue| document.check_currency(catalogue.currency));
            findings.extend(problem.iter().map(|problem| placed.finding(problem)));
            if catalogue.is_some_and(|own| own.e_invoice_issuer.is_some())
                && !with_contract.contains(document.root.as_str())
            {
                findings.extend(missing_buyer(&document.root).iter().map(|problem| placed.finding(problem)));
            }
        }
        if let Document::Contract(document) = &placed.document {
            let hierarchy = hierarchies.get(&document.root);
            let catalogue = hierarchy.and_then(|hierarchy| catalogues.get(&hierarchy.catalogue));
            let problems = document.check(catalogue, hierarchy);
            findings.extend(problems.iter().map(|problem| placed.finding(problem)));
        }
    }
    findings
}

fn check_size(placed: &SourceDocument) -> Option<Finding> {
    // A canonical document leaves out what is default and adds quotes: at most about twice what was written.
    if placed.source.text.len() < DOCUMENT_BYTES_MAX / 4 {
        return None;
    }
    let size = placed.document.canonical().len();
    let what = format!("{} {} is {size} bytes when stored", placed.document.kind(), placed.document.name());
    (size > DOCUMENT_BYTES_MAX).then(|| {
        Finding::error(
            &placed.source,
            Some(placed.start()),
            format!("{what}, but the limit is {DOCUMENT_BYTES_MAX} bytes"),
        )
        .with_help("split the document into smaller ones")
    })
}

/// This is only a warning, because the cluster may have the customer's contract.
fn missing_buyer(customer: &AccountId) -> Vec<Problem> {
    let mut problems = Problems::default();
    problems.warning(
        &DocumentPath::top().key("customer"),
        format!("for e-invoices, customer '{customer}' needs a contract, but these files have none"),
        "add a contract with a tax clause and with `name`, `address` and `country` in `bill_to`",
    );
    problems.into_vec()
}

#[cfg(test)]
#[path = "documents_test.rs"]
mod tests;
