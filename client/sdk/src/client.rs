//! The calls of the contract, typed, each inside a deadline: find the right node, follow redirects, try again. Usage at
//! speed goes through [`crate::batch`], which shares the routes kept here.

mod access;
mod accounting;
mod amendments;
mod archive;
mod ask;
mod authorizations;
mod backups;
mod calls;
mod catalogues;
mod changes;
mod commitments;
mod costs;
mod events;
mod invoices;
mod migration;
mod numbers;
mod offboarding;
mod payments;
mod producer_history;
mod profiles;
mod receivables;
mod reports;
mod self_service;
mod sellers;
mod test_clock;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use reckoner_core::base::id::{AccountId, GroupName, ProducerId, ShardId, Slot};
use reckoner_core::base::time::CycleId;
use reckoner_core::content::ContentId;
use reckoner_core::placement::slot_of;
use tokio::time::Instant;
use tonic::{Request, Streaming};

pub use self::authorizations::{Authorization, AuthorizationError, OnUnavailable};
pub use self::catalogues::CatalogueTexts;
pub use self::reports::ReportParts;
use crate::directory::Directory;
use crate::error::Error;
use crate::grpc::stub;
use crate::proto;
use crate::proto::rpc;
use crate::routes::{Connector, Routes};
use crate::trust::credentials::Credentials;

/// Largest message in either direction, both sides: a bill of a large hierarchy is far above gRPC's usual 4 MiB.
pub const MESSAGE_BYTES_MAX: usize = stub::MESSAGE_BYTES_MAX;
/// Default of [`ClientConfig::deadline`].
pub const DEADLINE_DEFAULT: Duration = Duration::from_secs(30);
/// Default of [`ClientConfig::attempt`].
pub const ATTEMPT_DEFAULT: Duration = Duration::from_secs(10);

/// What a client may be told.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// Who the client is.
    pub credentials: Credentials,
    /// A call that has not succeeded by then fails with the last reason; tries in between are the client's matter.
    pub deadline: Duration,
    /// One try is given up after this, and another node is asked.
    pub attempt: Duration,
    /// Another way to reach nodes than TCP; for simulations.
    pub connector: Option<Connector>,
    /// Makes all jitter the same every time; for simulations.
    pub seed: Option<u64>,
}

impl Default for ClientConfig {
    fn default() -> Self {
        ClientConfig {
            credentials: Credentials::None,
            deadline: DEADLINE_DEFAULT,
            attempt: ATTEMPT_DEFAULT,
            connector: None,
            seed: None,
        }
    }
}

impl From<Credentials> for ClientConfig {
    fn from(credentials: Credentials) -> Self {
        ClientConfig { credentials, ..ClientConfig::default() }
    }
}

/// Who can answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Target {
    Any,
    Slot(Slot),
    Shard(ShardId),
}

/// Between two tries to found a cluster on a node that does not answer yet.
const INIT_INTERVAL: Duration = Duration::from_millis(200);

/// A connection to a cluster. Cheap to clone; clones share routes, connections and caches.
#[derive(Clone, Debug)]
pub struct Client {
    inner: Arc<Inner>,
    deadline: Duration,
}

#[derive(Debug)]
struct Inner {
    routes: Routes,
    directory: Directory,
    config: ClientConfig,
    /// One question for the map at a time; the others wait for its answer.
    asking: tokio::sync::Mutex<()>,
    /// The endpoints were asked which of them answer.
    greeted: tokio::sync::OnceCell<()>,
}

impl Client {
    /// Connects to the first of `endpoints` (`host:port`) that answers and learns the shard map and leaders from it.
    pub async fn connect(endpoints: &[String], config: ClientConfig) -> Result<Client, Error> {
        let client = Client::lazy(endpoints, config)?;
        client.refresh_routes().await?;
        Ok(client)
    }

    /// A client that asks nobody before its first call.
    pub fn lazy(endpoints: &[String], config: ClientConfig) -> Result<Client, Error> {
        let routes = Routes::new(endpoints, &config.credentials, config.connector.clone())?;
        let deadline = config.deadline;
        let (asking, greeted) = Default::default();
        let inner = Inner { routes, directory: Directory::default(), config, asking, greeted };
        Ok(Client { inner: Arc::new(inner), deadline })
    }

    /// The same client with another deadline for each call.
    pub fn with_deadline(&self, deadline: Duration) -> Client {
        Client { inner: self.inner.clone(), deadline }
    }

    /// The routes as last learnt.
    pub fn routes(&self) -> &Routes {
        &self.inner.routes
    }

    /// The accounts and catalogues as last learnt.
    pub fn directory(&self) -> &Directory {
        &self.inner.directory
    }

    /// What the client was told.
    pub fn config(&self) -> &ClientConfig {
        &self.inner.config
    }

    /// Asks for the shard map and leaders, and keeps them.
    pub async fn refresh_routes(&self) -> Result<proto::RoutesReply, Error> {
        let reply = self.ask(Target::Any, rpc::cluster::ROUTES, proto::RoutesRequest {}).await?;
        self.inner.routes.learn(&reply)?;
        Ok(reply)
    }

    /// The shard that owns a slot; asks for the map when none is known.
    pub async fn shard_of(&self, slot: Slot) -> Result<ShardId, Error> {
        if self.inner.routes.shard_of(slot).is_none() {
            let _one = self.inner.asking.lock().await;
            if self.inner.routes.shard_of(slot).is_none() {
                self.refresh_routes().await?;
            }
        }
        self.inner.routes.shard_of(slot).ok_or_else(|| Error::invalid(format!("the shard map has no slot {slot}")))
    }

    // ---- usage ----

    /// Pushes one batch of packed segments to the shard that owns its slots. The reply has the outcome or the failure.
    pub async fn push_batch(&self, shard: ShardId, batch: Bytes) -> Result<proto::PushReply, Error> {
        let map_epoch = self.inner.routes.epoch();
        let request = proto::PushRequest { tag: 0, shard: shard.0, map_epoch, batch };
        self.ask(Target::Shard(shard), rpc::usage::PUSH_BATCH, request).await
    }

    /// Pushes rows of strings; any node takes them. Verdicts of kind RETRY ask for the same row again.
    pub async fn push_rows(&self, request: proto::PushRowsRequest) -> Result<proto::PushRowsReply, Error> {
        self.ask(Target::Any, rpc::usage::PUSH_ROWS, request).await
    }

    /// Opens the next epoch of a sequenced producer (or exactly `epoch`), in the producer's home slot.
    pub async fn open_producer(
        &self,
        producer: &ProducerId,
        epoch: Option<u64>,
        file: Option<proto::FileMark>,
    ) -> Result<proto::OpenProducerReply, Error> {
        let target = Target::Slot(slot_of(producer.as_str()));
        let request = proto::OpenProducerRequest { producer: producer.to_string(), epoch, file };
        self.ask(target, rpc::usage::OPEN_PRODUCER, request).await
    }

    /// A page of the counters of a hierarchy; without a cycle, of the oldest that still counts.
    pub async fn usage(&self, request: proto::GetUsageRequest) -> Result<proto::GetUsageReply, Error> {
        let target = Target::Slot(slot_of(&request.customer));
        self.ask(target, rpc::bills::GET_USAGE, request).await
    }

    // ---- accounts ----

    /// Memberships of accounts over time; `fresh` asks their own slots rather than a node's cache.
    pub async fn resolve(&self, accounts: Vec<String>, fresh: bool) -> Result<proto::ResolveReply, Error> {
        let request = proto::ResolveRequest { accounts, fresh };
        self.ask(Target::Any, rpc::usage::RESOLVE, request).await
    }

    /// The calendars of those customers, among up to 10,000, whose cycles are not the months of UTC.
    pub async fn calendars(&self, request: proto::CalendarsRequest) -> Result<proto::CalendarsReply, Error> {
        self.ask(Target::Any, rpc::usage::CALENDARS, request).await
    }

    /// A page of the hierarchies, or of the accounts of one.
    pub async fn list_accounts(&self, request: proto::ListAccountsRequest) -> Result<proto::ListAccountsReply, Error> {
        let target = if request.customer.is_empty() { Target::Any } else { Target::Slot(slot_of(&request.customer)) };
        self.ask(target, rpc::documents::LIST_ACCOUNTS, request).await
    }

    /// One account with its memberships.
    pub async fn show_account(&self, account: &AccountId) -> Result<proto::ShowAccountReply, Error> {
        let request = proto::ShowAccountRequest { account: account.to_string(), freshness: None };
        self.ask(Target::Any, rpc::documents::SHOW_ACCOUNT, request).await
    }

    /// A hierarchy and its contracts as documents: what a cycle's bills are made of, or everything as it stands.
    pub async fn documents(&self, root: &AccountId, cycle: Option<CycleId>) -> Result<proto::DocumentsReply, Error> {
        self.documents_of(root, cycle, false).await
    }

    /// The same with the price list and contract of the cycle's latest bill.
    pub async fn documents_as_billed(&self, root: &AccountId, cycle: CycleId) -> Result<proto::DocumentsReply, Error> {
        self.documents_of(root, Some(cycle), true).await
    }

    async fn documents_of(
        &self,
        root: &AccountId,
        cycle: Option<CycleId>,
        as_billed: bool,
    ) -> Result<proto::DocumentsReply, Error> {
        let request =
            proto::DocumentsRequest { customer: root.to_string(), cycle: text(cycle), as_billed, ..Default::default() };
        self.ask(at(root), rpc::documents::SHOW_DOCUMENTS, request).await
    }

    // ---- bills ----

    /// The bills that will be issued if no more usage arrives; all payers unless one is named.
    pub async fn estimate(
        &self,
        root: &AccountId,
        payer: Option<&AccountId>,
        cycle: Option<CycleId>,
        form: proto::BillForm,
    ) -> Result<proto::BillsReply, Error> {
        let request = proto::EstimateRequest {
            customer: root.to_string(),
            payer: text(payer),
            cycle: text(cycle),
            form: form.into(),
            freshness: None,
            pro_forma: String::new(),
        };
        self.ask(at(root), rpc::bills::ESTIMATE, request).await
    }

    /// The pro forma bill of a billing group as of now; none where nothing is on it.
    pub async fn pro_forma(
        &self,
        root: &AccountId,
        group: &GroupName,
        cycle: Option<CycleId>,
        form: proto::BillForm,
    ) -> Result<proto::BillsReply, Error> {
        let request = proto::EstimateRequest {
            customer: root.to_string(),
            payer: String::new(),
            cycle: text(cycle),
            form: form.into(),
            freshness: None,
            pro_forma: group.to_string(),
        };
        self.ask(at(root), rpc::bills::ESTIMATE, request).await
    }

    /// Closes a cycle of a hierarchy and waits for its bills, up to the deadline. Safe to repeat.
    pub async fn close(&self, root: &AccountId, cycle: CycleId) -> Result<proto::CloseReply, Error> {
        let request = proto::CloseRequest { customer: root.to_string(), cycle: cycle.to_string() };
        self.ask(at(root), rpc::bills::CLOSE, request).await
    }

    /// Bills what is known of a cycle and has no bill yet: an interim bill while the cycle counts, a correction where
    /// usage came late. Waits for it up to the deadline. Safe to repeat.
    pub async fn issue(&self, root: &AccountId, cycle: CycleId) -> Result<proto::CloseReply, Error> {
        self.issue_with(root, cycle, "").await
    }

    /// The same with the answer that a held correction waits for: `same` or `separate`.
    pub async fn issue_with(
        &self,
        root: &AccountId,
        cycle: CycleId,
        credit_notes: &str,
    ) -> Result<proto::CloseReply, Error> {
        let request = proto::IssueRequest {
            customer: root.to_string(),
            cycle: cycle.to_string(),
            credit_notes: credit_notes.to_owned(),
        };
        self.ask(at(root), rpc::bills::ISSUE, request).await
    }

    /// Pays back of a bill, cut to what it leaves, and waits for the document up to the deadline; without one in the
    /// answer nothing is left. Safe to repeat by the reference.
    pub async fn refund(&self, root: &AccountId, request: proto::RefundRequest) -> Result<proto::CloseReply, Error> {
        self.ask(at(root), rpc::bills::REFUND, request).await
    }

    /// Issues a credit note for the charge of one line of a bill.
    pub async fn refund_line(
        &self,
        root: &AccountId,
        request: proto::RefundLineRequest,
    ) -> Result<proto::CloseReply, Error> {
        self.ask(at(root), rpc::invoices::REFUND_LINE, request).await
    }

    /// Which plans a customer has when.
    pub async fn subscriptions(&self, root: &AccountId) -> Result<Vec<proto::SubscriptionPhase>, Error> {
        Ok(self.list_subscriptions(root).await?.phases)
    }

    /// May this customer still? What is left of its allowances, free units, credits and prepayments.
    pub async fn allowance(
        &self,
        root: &AccountId,
        request: proto::AllowanceRequest,
    ) -> Result<proto::AllowanceReply, Error> {
        self.ask(at(root), rpc::bills::ALLOWANCE, request).await
    }

    /// Closes a cycle of all hierarchies; progress arrives until a message says `done`. Safe to repeat.
    pub async fn close_all(&self, cycle: CycleId) -> Result<Streaming<proto::CloseProgress>, Error> {
        let request = proto::CloseAllRequest { cycle: cycle.to_string() };
        self.ask_for_stream(Target::Any, rpc::bills::CLOSE_ALL, request).await
    }

    /// Issued bills of a cycle, or the one with a number.
    pub async fn bills(&self, request: proto::ShowBillsRequest) -> Result<proto::BillsReply, Error> {
        let target = Target::Slot(slot_of(&request.customer));
        self.ask(target, rpc::bills::SHOW, request).await
    }

    /// All bills in short, newest cycle first, of one payer and cycle or of all.
    pub async fn list_bills(
        &self,
        root: &AccountId,
        payer: Option<&AccountId>,
        cycle: Option<CycleId>,
    ) -> Result<Vec<proto::BillSummary>, Error> {
        let (mut listed, mut page_token) = (Vec::new(), String::new());
        loop {
            let request = proto::ListBillsRequest {
                customer: root.to_string(),
                payer: text(payer),
                cycle: text(cycle),
                page_token,
                ..proto::ListBillsRequest::default()
            };
            let reply: proto::ListBillsReply = self.ask(at(root), rpc::bills::LIST, request).await?;
            listed.extend(reply.bills);
            page_token = reply.next_page_token;
            if page_token.is_empty() {
                return Ok(listed);
            }
        }
    }

    /// A bill with the entries and counters behind it, or behind one line.
    pub async fn explain(&self, request: proto::ExplainRequest) -> Result<proto::ExplainReply, Error> {
        let target = Target::Slot(slot_of(&request.customer));
        self.ask(target, rpc::bills::EXPLAIN, request).await
    }

    // ---- catalogue ----

    /// All versions of all catalogues, or of one.
    pub async fn list_catalogues(&self, name: Option<&str>) -> Result<proto::ListCataloguesReply, Error> {
        let request = proto::ListCataloguesRequest { name: name.unwrap_or_default().to_owned() };
        self.ask(Target::Any, rpc::documents::LIST_CATALOGUES, request).await
    }

    /// One version of a catalogue as it was written; the newest unless a version is named.
    pub async fn show_catalogue(&self, name: &str, version: Option<u32>) -> Result<proto::ShowCatalogueReply, Error> {
        let request = proto::ShowCatalogueRequest { name: name.to_owned(), version: version.unwrap_or(0) };
        self.ask(Target::Any, rpc::documents::SHOW_CATALOGUE, request).await
    }

    /// The canonical JSON of a catalogue version by hash; bytes that have another hash are an error.
    pub async fn blob(&self, hash: &[u8; 32]) -> Result<Bytes, Error> {
        let request = proto::BlobRequest { hash: Bytes::copy_from_slice(hash) };
        let reply = self.ask(Target::Any, rpc::documents::BLOB, request).await?;
        let found = blake3::hash(&reply.json);
        if found.as_bytes() != hash {
            let asked = blake3::Hash::from_bytes(*hash);
            return Err(Error::invalid(format!(
                "a node returned a document with the hash {found} instead of the requested hash {asked}; try another \
                 node"
            )));
        }
        Ok(reply.json)
    }

    // ---- cluster ----

    /// Health of nodes and shards.
    pub async fn status(&self) -> Result<proto::StatusReply, Error> {
        self.ask(Target::Any, rpc::cluster::STATUS, proto::StatusRequest {}).await
    }

    /// Stops the warning about a retired producer. A trailing `*` in its name matches any text.
    pub async fn forget_producer(&self, producer: &str) -> Result<proto::ForgetProducerReply, Error> {
        let request = proto::ForgetProducerRequest { producer: producer.to_owned() };
        self.ask(Target::Any, rpc::cluster::FORGET_PRODUCER, request).await
    }

    /// What a backup keeps of the cluster itself, as of now. `completed` says that one has just been written.
    pub async fn backup(&self, completed: bool) -> Result<proto::BackupReply, Error> {
        self.ask(Target::Any, rpc::cluster::BACKUP, proto::BackupRequest { completed }).await
    }

    /// The state of a shard as of now, in parts.
    pub async fn image(&self, shard: ShardId) -> Result<Streaming<proto::ImagePart>, Error> {
        let request = proto::ImageRequest { shard: shard.0 };
        self.ask_for_stream(Target::Shard(shard), rpc::cluster::IMAGE, request).await
    }

    /// Bills and archives by id, in parts, from a node with a replica of the shard that names them.
    pub async fn contents(&self, shard: ShardId, ids: &[ContentId]) -> Result<Streaming<proto::ContentsPart>, Error> {
        let ids = ids.iter().map(|id| Bytes::copy_from_slice(&id.to_bytes())).collect();
        let request = proto::ContentsRequest { ids };
        self.ask_for_stream(Target::Shard(shard), rpc::cluster::CONTENTS, request).await
    }

    /// Founds a cluster on the first endpoint, and on no other: a second node that was asked too would found a second
    /// one. 0 shards leave the number to the node.
    pub async fn init(&self, shards: u32) -> Result<proto::InitReply, Error> {
        let address = self.inner.routes.first();
        let deadline = Instant::now() + self.deadline;
        loop {
            let mut request = Request::new(proto::InitRequest { shards });
            self.inner.routes.mark(&mut request);
            request.set_timeout(deadline.saturating_duration_since(Instant::now()));
            let error = match self.inner.routes.stub(address)?.unary(rpc::founding::INIT, request).await {
                Ok(reply) => return Ok(reply),
                Err(status) => Error::from_status(&status),
            };
            let is_over = Instant::now() + INIT_INTERVAL >= deadline;
            if is_over || !matches!(error, Error::Unavailable { .. }) {
                return Err(error);
            }
            tokio::time::sleep(INIT_INTERVAL).await;
        }
    }

    /// Says what is wanted of a node, or asks what would come of it.
    pub async fn set_node(&self, request: proto::SetNodeRequest) -> Result<proto::PlanReply, Error> {
        self.ask(Target::Any, rpc::cluster::SET_NODE, request).await
    }

    /// Gives every shard to the node that should lead it, or asks which.
    pub async fn balance_leaders(&self, plan: bool) -> Result<proto::PlanReply, Error> {
        let request = proto::BalanceLeadersRequest { plan };
        self.ask(Target::Any, rpc::cluster::BALANCE_LEADERS, request).await
    }

    /// Says which shards should have which slots, or asks what would come of it.
    pub async fn set_layout(&self, mut request: proto::SetLayoutRequest) -> Result<proto::LayoutReply, Error> {
        // Its answer may be lost and the request sent again: a shard is split once.
        if request.id.is_empty() && !request.plan {
            request.id = format!("{:032x}", rand::random::<u128>());
        }
        self.ask(Target::Any, rpc::cluster::SET_LAYOUT, request).await
    }

    /// Begins to compare the replicas of these shards, or of all.
    pub async fn check_shards(&self, shards: &[u32]) -> Result<proto::CheckShardsReply, Error> {
        let request = proto::CheckShardsRequest { shards: shards.to_vec() };
        self.ask(Target::Any, rpc::cluster::CHECK_SHARDS, request).await
    }

    /// Starts a job that applies complete documents; the same id again is the same job. Use [`Client::submit`] for
    /// plans, shared contracts and tax rates.
    pub async fn apply(&self, job: &str, documents: Vec<proto::Document>) -> Result<proto::ApplyReply, Error> {
        let request = proto::ApplyRequest { job: job.to_owned(), documents };
        self.ask(Target::Any, rpc::documents::APPLY, request).await
    }

    /// Creates customers of one account each; the same rows again change nothing. After a retry, a row that this very
    /// call has created may be answered `same`.
    pub async fn import(&self, request: proto::ImportRequest) -> Result<proto::SignUpReply, Error> {
        self.ask(Target::Any, rpc::documents::IMPORT, request).await
    }

    /// How far a job is; waits up to `wait` for it to end.
    pub async fn job(&self, job: &str, wait: Duration) -> Result<proto::JobReply, Error> {
        let wait_ms = u32::try_from(wait.as_millis()).unwrap_or(u32::MAX);
        let request = proto::JobRequest { job: job.to_owned(), wait_ms };
        self.ask(Target::Any, rpc::documents::JOB, request).await
    }
}

fn at(root: &AccountId) -> Target {
    Target::Slot(slot_of(root.as_str()))
}

fn text<T: ToString>(value: Option<T>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}
