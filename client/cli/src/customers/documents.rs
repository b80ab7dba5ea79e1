//! `validate` and `apply`: documents in files, checked here and applied as a job of the cluster.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use reckoner_core::base::refusal::Reason;
use reckoner_files::documents::{
    Document, Folder, JOB_DOCUMENTS_MAX, SourceDocument, expand, hints, partition, read_folder, stray_contracts,
};
use reckoner_files::source::finding::{Finding, FindingRow};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use serde::Serialize;
use tokio::time::Instant;

use super::counterparts;
use crate::output::{Out, count, shell_word};
use crate::{Exit, Globals};

/// How long one question for a job's progress may wait at the server.
const JOB_WAIT: Duration = Duration::from_secs(1);

/// The documents of a request that has catalogues.
pub(super) const MERGED_DOCUMENTS_MAX: usize = JOB_DOCUMENTS_MAX - 100;

/// Files of documents.
#[derive(Args, Clone, Debug)]
pub struct Files {
    /// YAML files to read. Pass a directory to read all its *.yaml and *.yml files, or `-` to read standard input
    #[arg(short = 'f', long = "file", required = true, num_args = 1.., value_name = "PATH")]
    pub files: Vec<PathBuf>,
}

/// What `validate -o json` prints.
#[derive(Serialize)]
struct ValidateReport {
    valid: bool,
    documents: Vec<DocumentRow>,
    findings: Vec<FindingRow>,
}

#[derive(Serialize)]
struct DocumentRow {
    kind: &'static str,
    name: String,
    file: String,
}

impl DocumentRow {
    fn of(placed: &SourceDocument) -> DocumentRow {
        let (kind, name) = (placed.document.kind(), placed.document.name().to_owned());
        DocumentRow { kind, name, file: placed.source.name.clone() }
    }
}

/// `validate`: exit 1 where something would be refused.
pub fn validate(files: &Files, out: &Out) -> Result<Exit, Error> {
    let folder = read_folder(&expand(&files.files)?)?;
    for alone in folder.documents.iter().filter(|placed| placed.document.part_of().is_some()) {
        out.warn(&format!(
            "{} was only partly validated; include its catalogue in the files to validate it fully",
            alone.document.title()
        ));
    }
    Ok(report_validation(files, folder, out))
}

pub(super) fn report_validation(
    files: &Files,
    Folder { documents, partition, mut findings }: Folder,
    out: &Out,
) -> Exit {
    let errors = findings.iter().filter(|finding| finding.is_error()).count();
    if errors == 0 {
        findings.extend(stray_contracts(&documents));
        findings.extend(hints(&documents));
    }
    let documents = documents.iter().flat_map(|placed| std::iter::once(placed).chain(&placed.plans));
    let partition = partition.map(|own| DocumentRow { kind: partition::KIND, name: own.name, file: own.file });
    let documents: Vec<DocumentRow> = documents.map(DocumentRow::of).chain(partition).collect();
    if out.is_json() {
        out.json(&ValidateReport {
            valid: errors == 0,
            documents,
            findings: findings.iter().map(Finding::row).collect(),
        });
    } else {
        out.findings(&findings);
        let rows = documents.iter().map(|row| vec![row.kind.to_owned(), row.name.clone(), row.file.clone()]);
        if !documents.is_empty() {
            out.table(&["kind", "name", "file"], &[], rows.collect());
        }
    }
    if errors > 0 {
        out.say(&format!("{} found; these files cannot be applied", count(errors, "error")));
        return Exit::Failed;
    }
    out.next(&format!("reckoner apply -f {}", words(&files.files)));
    Exit::Ok
}

/// What `apply -o json` prints.
#[derive(Serialize)]
pub(super) struct ApplyReport {
    job: String,
    state: String,
    steps: Vec<StepRow>,
    warnings: Vec<String>,
    /// Of retroactive amendments: those that are issued, or that `--retroactive` would issue.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    corrections: Vec<CorrectionRow>,
}

#[derive(Serialize)]
struct CorrectionRow {
    customer: String,
    payer: String,
    cycle: String,
    payable: String,
    currency: String,
    clauses: Vec<String>,
}

#[derive(Serialize)]
struct StepRow {
    step: String,
    state: String,
    detail: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    shard: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<String>,
}

/// Reads the files that are to be applied, and shows their findings.
pub(super) fn read_valid(files: &Files, out: &Out) -> Result<Folder, Error> {
    let folder = read_folder(&expand(&files.files)?)?;
    out.findings(&folder.findings);
    match folder.findings.iter().filter(|finding| finding.is_error()).count() {
        0 => Ok(folder),
        errors => Err(Error::invalid(format!("{} in the files above; nothing was applied", count(errors, "error")))),
    }
}

/// A document may refer to those of a lower rank.
pub(super) fn rank_of(document: &Document) -> u8 {
    match document {
        Document::Catalogue(_) | Document::Plan(_) | Document::Shared(_) => 0,
        Document::Hierarchy(_) => 1,
        Document::Contract(_) => 2,
    }
}

/// Applies catalogues, hierarchies and contracts in this order, and waits for the job.
pub(super) async fn apply_documents(
    folder: Folder,
    retroactive: bool,
    globals: &Globals,
    out: &Out,
) -> Result<Exit, Error> {
    let Folder { mut documents, findings, .. } = folder;
    counterparts::complete(&mut documents.clone(), &findings, &globals.connect().await?, out).await?;
    documents.sort_by_key(|placed| rank_of(&placed.document));
    let applied = submit(&documents, retroactive, globals).await?;
    applied.show(out);
    Ok(applied.ended(globals, out))
}

/// Applies checked documents and waits until they are: as one job, or where they are many as one after the other, until
/// one is not done.
pub(super) async fn submit(
    documents: &[SourceDocument],
    retroactive: bool,
    globals: &Globals,
) -> Result<ApplyReport, Error> {
    let client = globals.connect().await?;
    let (mut all, mut sent): (Option<ApplyReport>, _) = (None, 0);
    for some in jobs_of(documents) {
        let mut report = submit_job(some, retroactive, &client, globals).await.inspect_err(|_| {
            if sent > 0 {
                Out::new(globals.output).warn(&format!("earlier jobs have applied {}", count(sent, "document")));
            }
        })?;
        sent += some.len();
        if let Some(earlier) = all {
            report.steps.splice(..0, earlier.steps);
            report.warnings.splice(..0, earlier.warnings);
            report.corrections.splice(..0, earlier.corrections);
        }
        let is_done = report.is_done();
        if !is_done && sent < documents.len() {
            let unsent = count(documents.len() - sent, "further document");
            report.warnings.push(format!("{unsent} could not be sent yet; apply the files again"));
        }
        all = Some(report);
        if !is_done {
            break;
        }
    }
    all.ok_or_else(|| Error::invalid("the files contain no documents; nothing was applied"))
}

/// Catalogues get jobs of their own if the others nearly fill one, because merging can add versions.
fn jobs_of(documents: &[SourceDocument]) -> impl Iterator<Item = &[SourceDocument]> {
    let catalogues = documents.iter().take_while(|placed| rank_of(&placed.document) == 0).count();
    let (first, rest) = documents.split_at(if documents.len() > MERGED_DOCUMENTS_MAX { catalogues } else { 0 });
    first.chunks(MERGED_DOCUMENTS_MAX).chain(rest.chunks(JOB_DOCUMENTS_MAX))
}

pub(super) fn wire<'d>(documents: impl IntoIterator<Item = &'d SourceDocument>) -> Vec<proto::Document> {
    documents.into_iter().map(SourceDocument::wire).collect()
}

async fn submit_job(
    documents: &[SourceDocument],
    retroactive: bool,
    client: &Client,
    globals: &Globals,
) -> Result<ApplyReport, Error> {
    let (job, wait_ms) = (uuid::Uuid::now_v7().to_string(), JOB_WAIT.as_millis() as u32);
    let request = proto::SubmitRequest { job: job.clone(), documents: wire(documents), wait_ms, retroactive };
    let first = client.submit(request.clone()).await?;
    let reply = wait(client, &job, Duration::from_secs(globals.timeout)).await?;

    // Only the reply to the request also says what the documents keep, and previews a rejected amendment.
    let mut reply = match reply.state.as_str() {
        "refused" if first.state == "running" => client.submit(request).await?,
        "refused" => first,
        _ => proto::JobReply { warnings: first.warnings, corrections: first.corrections, ..reply },
    };
    if reply.state == "done"
        && let Err(error) = await_corrections(&reply.corrections, client).await
    {
        reply.warnings.push(format!("the remaining corrections are issued in the background: {error}"));
    }
    Ok(ApplyReport::new(job, &reply, documents))
}

/// The cluster issues corrections by itself. Asking for a cycle's bills waits for them, and issues nothing twice.
async fn await_corrections(corrections: &[proto::Correction], client: &Client) -> Result<(), Error> {
    for correction in corrections {
        if let (Ok(customer), Ok(cycle)) = (correction.customer.parse(), correction.cycle.parse()) {
            client.issue(&customer, cycle).await?;
        }
    }
    Ok(())
}

/// Waits for a job's end, or as long as is said: how far it is by then.
pub(crate) async fn wait(client: &Client, job: &str, patience: Duration) -> Result<proto::JobReply, Error> {
    let deadline = Instant::now() + patience;
    loop {
        let reply = client.job(job, JOB_WAIT).await.map_err(|error| Error::Unavailable {
            message: format!("job {job} has started, but its result is unknown: {error}"),
            unknown: true,
            retry_after: None,
            redirect: None,
        })?;
        if reply.state != "running" || Instant::now() >= deadline {
            return Ok(reply);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

impl ApplyReport {
    pub(super) fn new(job: String, reply: &proto::JobReply, documents: &[SourceDocument]) -> ApplyReport {
        let steps = reply.steps.iter().map(|step| StepRow {
            step: step.name.clone(),
            state: step.state.clone(),
            detail: step.refusal.as_ref().map_or_else(|| step.detail.clone(), |refusal| refusal.detail.clone()),
            reason: step.refusal.as_ref().map(|refusal| refusal.reason.clone()),
            shard: step.shard,
            file: step.document.and_then(|at| documents.get(at as usize)).map(|placed| placed.source.name.clone()),
        });
        let corrections = reply.corrections.iter().cloned().map(|correction| {
            let proto::Correction { customer, payer, cycle, currency, payable, clauses } = correction;
            CorrectionRow { customer, payer, cycle, payable, currency, clauses }
        });
        let (state, warnings) = (reply.state.clone(), reply.warnings.clone());
        ApplyReport { job, state, steps: steps.collect(), warnings, corrections: corrections.collect() }
    }

    pub(super) fn show(&self, out: &Out) {
        if out.is_json() {
            return out.json(self);
        }
        self.table(out);
    }

    /// The steps for people.
    pub(crate) fn table(&self, out: &Out) {
        let is_skipped = |row: &StepRow| self.state == "refused" && row.state == "waiting";
        let rows = self.steps.iter().filter(|row| !is_skipped(row)).map(|row| {
            let why = match &row.reason {
                Some(reason) => format!("{reason}: {}", row.detail),
                None => row.detail.clone(),
            };
            vec![row.step.clone(), row.state.clone(), why]
        });
        // Each shard has a step of its own, and they usually say the same.
        let mut rows: Vec<Vec<String>> = rows.collect();
        rows.dedup();
        out.table(&["step", "state", "detail"], &[], rows);
        self.list_corrections(out);
    }

    pub(super) fn list_corrections(&self, out: &Out) {
        let rows = self.corrections.iter().map(|CorrectionRow { payer, cycle, payable, currency, clauses, .. }| {
            vec![payer.clone(), cycle.clone(), payable.clone(), currency.clone(), clauses.join(", ")]
        });
        if !self.corrections.is_empty() {
            out.table(&["payer", "cycle", "correction", "", "clauses"], &[2], rows.collect());
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.state == "done"
    }

    /// Whether a contract was rejected only because `--retroactive` is missing.
    fn is_preview(&self) -> bool {
        let is_too_early = |step: &StepRow| step.reason == Some(Reason::EffectiveTooEarly.code());
        !self.corrections.is_empty() && self.steps.iter().any(is_too_early)
    }

    pub(super) fn warn(&self, out: &Out) {
        self.warnings.iter().for_each(|warning| out.warn(warning));
    }

    /// How it ended, and what to do next.
    pub(crate) fn ended(&self, globals: &Globals, out: &Out) -> Exit {
        self.warn(out);
        match self.state.as_str() {
            "done" if !self.corrections.is_empty() => {
                out.next(&format!("reckoner bills list --customer {}", shell_word(&self.corrections[0].customer)));
                Exit::Ok
            }
            "done" => {
                out.next("reckoner usage push -f usage.jsonl\n      or, to list the customers: reckoner accounts list");
                Exit::Ok
            }
            "running" => {
                out.say(&format!(
                    "the job did not finish within {} s; its remaining steps continue in the background",
                    globals.timeout
                ));
                Exit::Unavailable
            }
            _ if self.is_preview() => {
                out.next("this is a preview; to issue these corrections, apply the files again with --retroactive");
                Exit::Failed
            }
            _ if self.steps.iter().all(|step| step.state != "done" || step.shard.is_none()) => {
                out.next("nothing was applied; fix the rejected documents and apply the files again");
                Exit::Failed
            }
            _ => {
                out.next(
                    "fix the rejected documents and apply the files again; the documents that were already applied are \
                     not affected",
                );
                Exit::Failed
            }
        }
    }
}

/// Paths as they were given, for a hint.
fn words(paths: &[PathBuf]) -> String {
    paths.iter().map(|path| shell_word(path.display())).collect::<Vec<_>>().join(" ")
}
