//! `apply` for files with a `Partition` document: founds the cluster and adds whatever it lacks. It removes nothing.

use std::fs::{DirBuilder, File};
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use clap::Args;
use reckoner_core::account::document::Close;
use reckoner_files::documents::partition::{EndpointDocument, PartitionDocument};
use reckoner_files::documents::{Folder, SourceDocument};
use reckoner_files::source::finding::Finding;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CreateTokenRequest, PutEndpointRequest};
use serde::Serialize;

use super::accounts_import::{self, CustomerImportArguments, ImportReport};
use super::diff::missing;
use super::documents::{ApplyReport, Files, apply_documents, rank_of, read_valid, submit};
use super::partition_drift::{Drift, drop_superseded};
use crate::advice::IMPORT_WITH_OPTIONS;
use crate::output::{Out, count, shell_word};
use crate::{Exit, Globals, connect};

/// Arguments of `apply`.
#[derive(Args, Clone, Debug)]
pub struct ApplyArguments {
    #[command(flatten)]
    files: Files,
    /// Directory for the secrets of the tokens and webhook endpoints that a Partition document creates. Each secret is
    /// written once, to a file that only you can read
    #[arg(long, value_name = "DIR")]
    secrets_to: Option<PathBuf>,
    /// Let contracts change closed billing cycles. Issued bills stay valid, and each cycle gets a correction for the
    /// difference. Without this flag, the corrections are only shown, and nothing is applied
    #[arg(long)]
    retroactive: bool,
}

/// What `apply -o json` prints for a partition.
#[derive(Default, Serialize)]
struct PartitionReport {
    partition: String,
    /// What was done, apart from the documents and imports.
    changes: Vec<String>,
    /// Absent if the cluster had all documents.
    #[serde(skip_serializing_if = "Option::is_none")]
    documents: Option<ApplyReport>,
    imports: Vec<ImportReport>,
    /// Differences that `apply` does not resolve.
    drift: Vec<String>,
}

/// One run for a partition.
struct Build<'a> {
    partition: &'a PartitionDocument,
    secrets: Option<&'a Path>,
    retroactive: bool,
    globals: &'a Globals,
    out: &'a Out,
    report: PartitionReport,
}

/// Runs `apply`. Exits with 2 if a partition still differs from its document.
pub async fn apply(arguments: &ApplyArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let mut folder = read_valid(&arguments.files, out)?;
    let retroactive = arguments.retroactive;
    let Some(partition) = &folder.partition.take() else {
        return apply_documents(folder, retroactive, globals, out).await;
    };
    let report = PartitionReport { partition: partition.name.clone(), ..PartitionReport::default() };
    let mut build = Build { partition, secrets: arguments.secrets_to.as_deref(), retroactive, globals, out, report };
    let exit = build.run(folder).await;

    let report = &build.report;
    report.drift.iter().for_each(|own| out.warn(own));
    let is_unchanged =
        report.changes.is_empty() && report.documents.is_none() && report.imports.iter().all(|own| own.created == 0);
    if out.is_json() {
        out.json(report);
    } else if is_unchanged && exit.is_ok() {
        out.line(&format!("partition {}: nothing was changed", partition.name));
    }
    exit
}

impl Build<'_> {
    async fn run(&mut self, Folder { documents, findings, .. }: Folder) -> Result<Exit, Error> {
        let (partition, client) = (self.partition, self.globals.client()?);
        if connect::awaits_founding(&client).await {
            self.check_secrets(None)?;
            let founded = connect::found(&client, partition.shards.unwrap_or(0)).await?;
            self.note(format!("initialized cluster {}", founded.cluster));
        }
        let client = self.globals.connect().await?;
        let drift = Drift::of(partition, &client).await?;
        self.check_secrets(Some(&drift))?;

        let exit = self.apply_documents(documents, &findings, &client).await?;
        if exit != Exit::Ok {
            return Ok(exit);
        }
        self.create_tokens(&drift, &client).await?;
        self.put_endpoints(&drift, &client).await?;
        if let Some(shards) = drift.shards.as_ref().filter(|own| own.differs()) {
            let (current, wanted) = (shards.current.clone().unwrap_or_default(), &shards.wanted);
            let message =
                format!("the cluster has {current} shards, not {wanted}; see 'reckoner cluster shards --help'");
            self.report.drift.push(message);
        }
        let exit = self.import().await?;
        Ok(if exit == Exit::Ok && !self.report.drift.is_empty() { Exit::Differences } else { exit })
    }

    fn note(&mut self, change: String) {
        self.out.line(&change);
        self.report.changes.push(change);
    }

    fn secret_path(&self, kind: &str, name: &str) -> PathBuf {
        self.secrets.unwrap_or(Path::new("")).join(format!("{kind}-{name}.secret"))
    }

    /// Every new secret needs a file that does not exist yet. Without `drift`, all secrets are new.
    fn check_secrets(&self, drift: Option<&Drift>) -> Result<(), Error> {
        let tokens = self.partition.tokens.iter().enumerate();
        let tokens = tokens.filter(|(at, _)| drift.is_none_or(|own| own.tokens[*at].current.is_none()));
        let endpoints = self.partition.endpoints.iter().enumerate();
        let endpoints = endpoints.filter(|(at, _)| drift.is_none_or(|own| own.endpoints[*at].0.current.is_none()));
        let new = tokens.map(|(_, own)| ("token", &own.name)).chain(endpoints.map(|(_, own)| ("endpoint", &own.name)));
        for (kind, name) in new {
            let Some(folder) = self.secrets else {
                return Err(Error::invalid(format!(
                    "{kind} '{name}' gets a new secret; name a directory for it with --secrets-to"
                )));
            };
            let path = self.secret_path(kind, name);
            if path.symlink_metadata().is_ok() {
                let path = path.display();
                return Err(Error::invalid(format!(
                    "{kind} '{name}' gets a new secret, but {path} exists; move that file away, or name another directory"
                )));
            }
            DirBuilder::new().recursive(true).mode(0o700).create(folder).map_err(|error| unwritable(folder, &error))?;
        }
        Ok(())
    }

    /// Applies only what the cluster lacks, because it would reject a version that a later one has followed.
    async fn apply_documents(
        &mut self,
        mut documents: Vec<SourceDocument>,
        findings: &[Finding],
        client: &Client,
    ) -> Result<Exit, Error> {
        drop_superseded(&mut documents);
        documents.sort_by_key(|own| rank_of(&own.document));
        let missing = missing(&documents, findings, client, self.out).await?;
        if missing.is_empty() {
            return Ok(Exit::Ok);
        }
        let applied = self.report.documents.insert(submit(&missing, self.retroactive, self.globals).await?);
        if applied.is_done() {
            applied.warn(self.out);
            if !self.out.is_json() {
                applied.list_corrections(self.out);
            }
            self.out.line(&format!("applied {}", count(missing.len(), "document")));
            return Ok(Exit::Ok);
        }
        if !self.out.is_json() {
            applied.table(self.out);
        }
        Ok(applied.ended(self.globals, self.out))
    }

    async fn create_tokens(&mut self, drift: &Drift, client: &Client) -> Result<(), Error> {
        for (token, entry) in self.partition.tokens.iter().zip(&drift.tokens) {
            let name = token.name.clone();
            if entry.differs() {
                self.report.drift.push(format!(
                    "token '{name}' has other permissions than in the document; to replace it, run 'reckoner token \
                     revoke {}' and apply again",
                    shell_word(&name)
                ));
            } else if entry.current.is_none() {
                let (grant, lifetime) = (Some(token.grant()), token.lifetime.clone());
                let request = CreateTokenRequest { name, grant, lifetime, seed: String::new() };
                self.keep_secret(("token", &token.name), async { Ok(client.create_token(request).await?.text) })
                    .await?;
            }
        }
        Ok(())
    }

    async fn put_endpoints(&mut self, drift: &Drift, client: &Client) -> Result<(), Error> {
        for (endpoint, (entry, off)) in self.partition.endpoints.iter().zip(&drift.endpoints) {
            let EndpointDocument { name, url, types, customer } = endpoint;
            // The document states the whole endpoint, so a filter that it lacks is removed.
            let no_filter = (entry.current.is_some() && entry.differs()).then(|| "*".to_owned());
            let types = if types.is_empty() { Vec::from_iter(no_filter.clone()) } else { types.clone() };
            let (url, customer) =
                (url.clone(), no_filter.filter(|_| customer.is_empty()).unwrap_or_else(|| customer.clone()));
            let request = PutEndpointRequest { name: name.clone(), url, types, customer, round: 0, off: *off };
            if entry.differs() {
                client.put_endpoint(request).await?;
                self.note(format!("updated endpoint {name}"));
            } else if entry.current.is_none() {
                self.keep_secret(("endpoint", name), async { Ok(client.put_endpoint(request).await?.secret) }).await?;
            } else if endpoint.url.contains('?') {
                self.out.warn(&format!(
                    "the query in the URL of endpoint {name} was not compared; if it has changed, run \
                     'reckoner endpoints put'"
                ));
            }
        }
        Ok(())
    }

    /// The file is created first, so that no secret exists that cannot be stored.
    async fn keep_secret(
        &mut self,
        (kind, name): (&str, &str),
        create: impl Future<Output = Result<String, Error>>,
    ) -> Result<(), Error> {
        let path = self.secret_path(kind, name);
        let file = File::options().write(true).create_new(true).mode(0o600).open(&path);
        let mut file = file.map_err(|error| unwritable(&path, &error))?;
        let secret = create.await.inspect_err(|_| {
            let _ = std::fs::remove_file(&path);
            self.out.say(&format!("{kind} '{name}' was not created; correct the cause, and apply the files again"));
        })?;
        writeln!(file, "{secret}").and_then(|()| file.sync_all()).map_err(|error| unwritable(&path, &error))?;
        self.note(format!("created {kind} {name}; its secret is in {}", path.display()));
        Ok(())
    }

    async fn import(&mut self) -> Result<Exit, Error> {
        for import in &self.partition.imports {
            let arguments = CustomerImportArguments {
                file: import.file.clone(),
                catalogue: import.catalogue.clone(),
                since: import.since.clone(),
                contracts: Vec::from_iter(import.contracts.clone()),
                close: if import.close == Close::Manual { "manual" } else { "automatic" }.to_owned(),
                grace: import.grace,
                read: Default::default(),
            };
            let show = |report: ImportReport, file: &str| {
                if report.created > 0 || !report.refused.is_empty() {
                    report.show(file, self.out);
                }
                self.report.imports.push(report);
            };
            if accounts_import::import(&arguments, Some(IMPORT_WITH_OPTIONS), self.globals, self.out, show).await?
                != Exit::Ok
            {
                return Ok(Exit::Failed);
            }
        }
        Ok(Exit::Ok)
    }
}

fn unwritable(path: &Path, error: &std::io::Error) -> Error {
    Error::invalid(format!("cannot write {}: {error}; name another directory with --secrets-to", path.display()))
}
