//! What the parts of one node share: its settings, its stores, its groups, and the way to other nodes.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::time::Timestamp;
use reckoner_integrations::https::Outbound;
use reckoner_integrations::mail::smtp::Mailer;
use reckoner_integrations::provider::Provider;
use reckoner_raft::host::Host;
use reckoner_raft::machine::Workers;
use reckoner_rating::body::bill::BillBody;
use reckoner_runtime::admission::Admission;
use reckoner_runtime::clock::{Clock, SystemClock};
use reckoner_runtime::config::{Config, Member};
use reckoner_runtime::counts::Counts;
use reckoner_runtime::draws::Draws;
use reckoner_runtime::failing_actions::FailingActions;
use reckoner_runtime::fatal_error::FatalError;
use reckoner_runtime::generations::Generations;
use reckoner_runtime::host::disk::Disks;
use reckoner_runtime::injected_bug::InjectedBug;
use reckoner_runtime::refused_records::RefusalHistory;
use reckoner_runtime::test_clock::TestClock;
use reckoner_runtime::workers::{EntryTurns, FoldTurns};
use reckoner_sdk::client::Client;
use reckoner_sdk::task::Offload;
use reckoner_sdk::trust::secret::Secret;
use reckoner_shard::machine::v3::plain_fold::PlainWriters;
use tokio::sync::{Notify, Semaphore, watch};
use tokio_util::sync::CancellationToken;

use super::check_results::AllChecks;
use super::cluster_time::ClusterTime;
use super::rebuild_queue::RebuildQueue;
use crate::metadata::group::Meta;
use crate::metadata::waits::{Turns, Waits};
use crate::store::backups::Backups;
use crate::store::blobs::BlobStore;
use crate::store::catalogues::Catalogues;
use crate::store::headrooms::Headrooms;
use crate::store::parsed_cache::ParsedCache;
use crate::store::probe::Probes;
use crate::store::run_filters::RunFilters;
use crate::store::run_index::RunIndexes;
use crate::store::usage_archive::UsageArchive;
use crate::store::write_behind::WriteBehind;

/// One document of the largest size, and small ones beside it.
pub const TEXT_ROOM_BYTES: usize = 6 << 20;

/// What all parts of a node share, but its shards: a shard holds this, so this must hold no shard.
pub struct Resources {
    pub node: u64,
    pub cluster: u128,
    /// Shards at the cluster's founding.
    pub shards_founded: u32,
    /// The founding members.
    pub members: Vec<Member>,
    pub config: Config,
    pub secret: Secret,
    /// The address that others are told.
    pub address: String,
    pub host: Host,
    pub meta: Meta,
    /// The client library of this node: routes rows of simple callers, and holds the channels to other nodes.
    pub client: Client,
    pub admission: Admission,
    /// The same for calls with rows, whose records then need room as packed ones: they must not wait for themselves.
    pub admission_of_rows: Admission,
    pub counts: Counts,
    pub refusals: RefusalHistory,
    /// Whether the stores answer.
    pub stores: Arc<Probes>,
    pub blobs: Arc<dyn BlobStore>,
    pub bills: Arc<WriteBehind>,
    /// Small bills that estimates and balance queries have read.
    pub parsed_bills: ParsedCache<BillBody>,
    pub headrooms: Headrooms,
    pub run_indexes: RunIndexes,
    pub run_filters: RunFilters,
    pub catalogues: Arc<Catalogues>,
    /// Whether there is room on the disks of this node and of others.
    pub disks: Disks,
    pub clock: Arc<dyn Clock>,
    /// The same clock, if this is a test node.
    pub test_clock: Option<Arc<TestClock>>,
    /// The clocks of other nodes.
    pub cluster_time: ClusterTime,
    pub workers: Arc<dyn Workers>,
    /// Who may fold bills now.
    pub fold_turns: FoldTurns,
    pub raters: reckoner_runtime::raters::Raters,
    /// Who may propose a long entry of a bill run now.
    pub entry_turns: EntryTurns,
    /// The prepared terms that no job uses at the moment. They live while any slot of the node waits for its bills.
    pub plain_writers: Mutex<Weak<Mutex<Vec<PlainWriters>>>>,
    /// Who may go through a month of bills now. Shards take turns, so that they stay in the same few files.
    pub backfill_turns: Semaphore,
    /// Bytes of written documents that calls may hold now, of [`TEXT_ROOM_BYTES`].
    pub text_room: Semaphore,
    /// Shards of which a bill was found damaged or missing since their last search began.
    pub damaged_shards: watch::Sender<BTreeSet<ShardId>>,
    /// The newest version of the shards' machine that this node supports.
    pub machine: u32,
    pub injected_bug: Option<InjectedBug>,
    pub draws: Draws,
    pub fatal_error: FatalError,
    /// Tells this process from another one under the same identity.
    pub run: u64,
    /// What is known of whether replicas are equal.
    pub checks: AllChecks,
    /// Replicas whose state is wrong or lost.
    pub rebuild_queue: RebuildQueue,
    /// Price lists whose documents no node that answers has.
    pub lost_documents: Mutex<Vec<String>>,
    pub failing_actions: FailingActions,
    pub generations: Generations,
    /// Why the bills on this node's disk cannot be read, if they cannot.
    pub unreadable_bills: Mutex<Option<String>>,
    /// Nodes whose program cannot read the format that this node writes, as of their last answer.
    pub outdated_nodes: Mutex<BTreeSet<u64>>,
    /// What the steps of jobs wait for.
    pub waits: Waits,
    /// Jobs that wait for their turn between slot moves.
    pub turns: Turns,
    pub backups: Backups,
    pub usage_archive: UsageArchive,
    /// Who charges cards, if anybody does.
    pub provider: Option<Arc<dyn Provider>>,
    /// Sends emails to customers, if the settings name an SMTP server.
    pub mailer: Option<Mailer>,
    /// The way to receivers of webhooks.
    pub webhooks: Outbound,
    /// Told when a payment or a webhook may be due at once.
    pub books_wake: Arc<Notify>,
    /// Only in the demo: a node of the same process, and whether it should run.
    pub demo_node: OnceLock<(u64, watch::Sender<bool>)>,
    /// Cancelled when the node begins to stop: no new usage is taken.
    pub stopping: CancellationToken,
}

impl Resources {
    /// The real time, given the cluster's. They differ only on a test node, whose tokens and webhook signatures must
    /// agree with the clocks of its callers.
    pub fn real_time(&self, now: Timestamp) -> Timestamp {
        if self.test_clock.is_some() { SystemClock.now() } else { now }
    }

    /// The node's workers, for the client library.
    pub fn offload(&self) -> Offload {
        let workers = self.workers.clone();
        Offload::to(move |job| workers.run(job))
    }
}
