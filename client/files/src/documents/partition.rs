//! The `Partition` document: what a cluster needs beside catalogues, hierarchies and contracts. Only the command line
//! reads it, and no node stores it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use reckoner_core::account::document::{Close, Grace};
use reckoner_core::base::id::CatalogueName;
use reckoner_sdk::proto::{Grant, Role};
use serde::{Deserialize, Serialize};

use crate::source::finding::{Finding, Source};
use crate::yaml::tree::{Node, parse};
use crate::yaml::typed::read;

pub const KIND: &str = "Partition";

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PartitionDocument {
    pub name: String,
    pub shards: Option<u32>,
    #[serde(default)]
    pub tokens: Vec<TokenDocument>,
    #[serde(default)]
    pub endpoints: Vec<EndpointDocument>,
    #[serde(default)]
    pub imports: Vec<ImportDocument>,
    #[serde(skip)]
    pub file: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenDocument {
    pub name: String,
    roles: Vec<RoleName>,
    #[serde(default)]
    customers: Vec<String>,
    #[serde(default)]
    producers: Vec<String>,
    #[serde(default)]
    services: Vec<String>,
    #[serde(default)]
    documents: Vec<String>,
    #[serde(default)]
    networks: Vec<String>,
    #[serde(default)]
    calls_per_second: u32,
    #[serde(default)]
    records_per_second: u32,
    #[serde(default)]
    pub lifetime: String,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum RoleName {
    Producer = Role::Producer as isize,
    Reader = Role::Reader as isize,
    Billing = Role::Billing as isize,
    Operator = Role::Operator as isize,
    Auditor = Role::Auditor as isize,
    Grant = Role::Grant as isize,
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct EndpointDocument {
    pub name: String,
    pub url: String,
    #[serde(default)]
    pub types: Vec<String>,
    #[serde(default)]
    pub customer: String,
}

/// The options of `accounts import`. Paths are relative to the document's file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImportDocument {
    pub file: PathBuf,
    pub catalogue: Option<CatalogueName>,
    pub contracts: Option<PathBuf>,
    pub since: Option<String>,
    #[serde(default)]
    pub close: Close,
    #[serde(default)]
    pub grace: Grace,
}

impl TokenDocument {
    pub fn grant(&self) -> Grant {
        Grant {
            roles: self.roles.iter().map(|role| *role as i32).collect(),
            customers: self.customers.clone(),
            producers: self.producers.clone(),
            services: self.services.clone(),
            documents: self.documents.clone(),
            networks: self.networks.clone(),
            calls_per_second: self.calls_per_second,
            records_per_second: self.records_per_second,
        }
    }
}

pub fn is_partition(node: &Node) -> bool {
    node.get("kind").and_then(Node::text) == Some(KIND)
}

/// The partition among some files. Syntax errors are left to the reader of the other documents.
pub fn find(sources: &[Arc<Source>]) -> Result<Option<PartitionDocument>, Finding> {
    let mut found: Option<PartitionDocument> = None;
    for source in sources.iter().filter(|own| own.text.contains(KIND)) {
        for node in parse(source).into_iter().flatten().filter(is_partition) {
            let error = |message: String| Finding::error(source, Some(node.start()), message);
            if let Some(first) = &found {
                let message = format!("{} already has a Partition document", first.file);
                return Err(error(message).with_help("apply the files of one partition at a time"));
            }
            let mut document: PartitionDocument = read(source, &node.without("kind"))?;
            document.locate(&source.name);
            document.check().map_err(error)?;
            found = Some(document);
        }
    }
    Ok(found)
}

impl PartitionDocument {
    fn locate(&mut self, file: &str) {
        let folder = Path::new(file).parent().unwrap_or(Path::new(""));
        let paths = self.imports.iter_mut().flat_map(|own| own.contracts.iter_mut().chain([&mut own.file]));
        paths.for_each(|path| *path = folder.join(&*path));
        self.file = file.to_owned();
    }

    fn check(&self) -> Result<(), String> {
        if self.shards.is_some_and(|shards| !(1..=256).contains(&shards)) {
            return Err("`shards` must be from 1 to 256".to_owned());
        }
        if let Some(token) = self.tokens.iter().find(|own| own.roles.is_empty()) {
            return Err(format!("token '{}' has no role; list at least one in `roles`", token.name));
        }

        // A name becomes the name of the file with its secret.
        let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
        let tokens = self.tokens.iter().map(|own| ("token", &own.name));
        let mut names = BTreeSet::new();
        for (kind, name) in tokens.chain(self.endpoints.iter().map(|own| ("endpoint", &own.name))) {
            if name.is_empty() || !name.chars().all(is_allowed) {
                return Err(format!("the {kind} name '{name}' is not valid; use letters, digits, '.', '_' and '-'"));
            }
            if !names.insert((kind, name)) {
                return Err(format!("{kind} '{name}' is listed twice; remove one of the entries"));
            }
        }
        let mut paths = self.imports.iter().flat_map(|own| own.contracts.iter().chain([&own.file]));
        paths.find(|path| !path.exists()).map_or(Ok(()), |path| {
            Err(format!("{} does not exist; a path in `imports` is relative to this file", path.display()))
        })
    }

    /// Whether a file holds an import's contract templates, which are not documents to apply.
    pub fn has_templates_in(&self, file: &Path) -> bool {
        let Ok(file) = file.canonicalize() else { return false };
        let mut templates = self.imports.iter().filter_map(|own| own.contracts.as_ref()?.canonicalize().ok());
        templates.any(|path| path == file || Some(&*path) == file.parent())
    }
}
