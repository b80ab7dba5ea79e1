//! A node: start-up and shutdown as lists of steps, each one call. What the parts do is in their own files.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use ractor::{Actor, ActorRef};
use reckoner_cluster::apply::job::DOCUMENT_BYTES_MAX;
use reckoner_cluster::background::admin::{
    audit_archive, clock_watch, disk_watch, document_sweep, id_filters, replica_manager, upgrade,
};
use reckoner_cluster::background::supervisor::{self, Supervisor};
use reckoner_cluster::metadata::group as meta_group;
use reckoner_cluster::metadata::group::Meta;
use reckoner_cluster::metadata::waits::{Turns, Waits};
use reckoner_cluster::peers::channel::connector;
use reckoner_cluster::peers::check_results::AllChecks;
use reckoner_cluster::peers::cluster_time::ClusterTime;
use reckoner_cluster::peers::rebuild_queue::RebuildQueue;
use reckoner_cluster::peers::resources::Resources;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::identity_check::{self, Fenced};
use reckoner_cluster::store::bills::BillStore as _;
use reckoner_cluster::store::catalogues::Catalogues;
use reckoner_cluster::store::probe::Probes;
use reckoner_cluster::store::timed_journal::TimedJournal;
use reckoner_cluster::store::write_behind::WriteBehind;
use reckoner_integrations::https::Outbound;
use reckoner_integrations::mail::smtp::Mailer;
use reckoner_integrations::provider::{HttpProvider, Provider};
use reckoner_integrations::sandbox::Sandbox;
use reckoner_integrations::stripe::payments::{API_URL, Stripe};
use reckoner_raft::error::Error;
use reckoner_raft::host::{Host, HostConfig};
use reckoner_raft::store::disk::{Room, Space};
use reckoner_raft::timings::{Limits, Timings};
use reckoner_raft::types::{ClusterId, NodeId};
use reckoner_runtime::admission::Admission;
use reckoner_runtime::clock::SystemClock;
use reckoner_runtime::config::{BadSetting, Config};
use reckoner_runtime::counts::Counts;
use reckoner_runtime::datadir::{DataDir, DataDirError, Identity};
use reckoner_runtime::draws::Draws;
use reckoner_runtime::host::disk::Disks;
use reckoner_runtime::net::Listener;
use reckoner_runtime::test_clock::TestClock;
use reckoner_runtime::tls;
use reckoner_sdk::client::{Client, ClientConfig};
use reckoner_sdk::task;
use reckoner_sdk::trust::secret::{Secret, read_private};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use crate::api::admin::health;
use crate::api::server::{self, Server};
use crate::start::environment::Environment;
use crate::start::joining::{self, JoinError};
use crate::start::{founding, test_node};

/// Largest entry: a document and what surrounds it. Two of them fit a message between peers.
const ENTRY_BYTES_MAX: usize = DOCUMENT_BYTES_MAX + (64 << 10);

/// How often a start looks whether everything is there.
const READY_INTERVAL: Duration = Duration::from_millis(10);

/// How long a node that has transferred its leadership goes on as a follower before it closes its groups: at least, and
/// at most where proposals are still to be answered.
const PARTING: Duration = Duration::from_millis(50);
const PARTING_MAX: Duration = Duration::from_millis(250);

/// Why a node does not start: one line that names what to change.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Setting(#[from] BadSetting),
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error("--listen: cannot listen on {address}: {source}; choose another address, or stop the process that uses it")]
    Listen { address: String, source: std::io::Error },
    #[error("--data-dir: {0}")]
    Storage(#[from] Error),
    #[error("cannot start the node's background tasks: {0}")]
    Actors(String),
    #[error(transparent)]
    Join(#[from] JoinError),
    #[error(transparent)]
    Fenced(#[from] Fenced),
    #[error("the node is not ready after {after:?}: {what}")]
    NotReady { after: Duration, what: String },
}

/// A running node.
pub struct Node {
    context: Arc<Context>,
    supervisor: ActorRef<supervisor::Message>,
    server: Server,
    data: Option<Arc<DataDir>>,
    /// The payment provider of a test node.
    sandbox: Option<Sandbox>,
}

impl Node {
    /// Starts a node on its data directory, listening where the settings say.
    pub async fn open(mut config: Config, secret: Secret) -> Result<Node, StartError> {
        config.check()?;
        config.oidc_client_secret()?;
        let data = DataDir::open(&config.data_dir)?;
        let test_clock = TestClock::open(&config, data.identity()?.is_none())?.map(Arc::new);
        let sandbox = match &test_clock {
            Some(clock) => test_node::start_sandbox(&mut config, clock.clone()).await?,
            None => None,
        };
        let listener = listen(&config, &secret).await?;
        let own = config.advertised(listener.address);
        let is_founding = config.members.len() > 1 && data.identity()?.is_none();
        let cluster = if is_founding { founding::ask_members(&config, &secret).await? } else { None };
        let founding = cluster.map(|cluster| (cluster, config.own_id()));
        let later = identity_check::at_start(&config, &secret, &data, &own, listener.address, founding).await?;
        if let Some((generation, identity)) = later.zip(data.identity()?) {
            data.doubt()?;
            data.write_generations(&data.generations().into_iter().chain([(identity.node_id, generation)]).collect())?;
            // An operator may restart the node on this message, so the doubt is on disk first.
            tracing::warn!("{}", identity_check::ROLLED_BACK);
        }
        if let Some(cluster) = cluster {
            data.write_identity(&Identity::of_founder(cluster, &config, &own))?;
        }
        let with_clock = |environment| match test_clock {
            Some(clock) => Environment { clock: clock.clone(), test_clock: Some(clock), ..environment },
            None => environment,
        };
        let mut node = Node::open_in(config, secret, data, listener, with_clock).await?;
        node.sandbox = sandbox;
        let data = node.data.as_ref().map_or_else(Weak::new, Arc::downgrade);
        task::spawn(identity_check::watch(Arc::downgrade(&node.context), data));
        Ok(node)
    }

    /// Starts a node on a data directory that is held already, with a listener that is bound already. `change` may put
    /// other parts in place of those that serve.
    pub async fn open_in(
        config: Config,
        secret: Secret,
        data: DataDir,
        listener: Listener,
        change: impl FnOnce(Environment) -> Environment,
    ) -> Result<Node, StartError> {
        let address = config.advertised(listener.address);
        let mut listener = listener;
        let identity = match data.identity()? {
            None if !config.join.is_empty() => {
                joining::identity(&config, &data, &address, &mut listener, connector(&secret)).await?
            }
            known => identity(known, &config, &data, &address)?,
        };
        check_disk(&config, &data)?;
        let environment = Environment::on_disk(&data, config.disk_free_min_bytes, listener, secret)?;
        let mut node = Node::start(config, identity, change(environment)).await?;
        data.write_address(&address)?;
        let data = Arc::new(data);
        match data.may_be_old() {
            true => drop(task::spawn(become_original(node.context.clone(), Arc::downgrade(&data)))),
            false => data.write_fingerprint()?,
        }
        task::spawn(upgrade::watch(Arc::downgrade(&node.context), Arc::downgrade(&data)));
        node.data = Some(data);
        Ok(node)
    }

    /// Starts a node from its parts, in this order: groups, what all share, actors, server.
    pub async fn start(config: Config, identity: Identity, environment: Environment) -> Result<Node, StartError> {
        Node::boxed_start(config, identity, environment).await
    }

    /// The body of an async function is compiled in each crate that polls it, and with it every task that it spawns. A
    /// box keeps the node's actors and loops in this crate.
    #[inline(never)]
    fn boxed_start(
        config: Config,
        identity: Identity,
        environment: Environment,
    ) -> BoxFuture<'static, Result<Node, StartError>> {
        Box::pin(Node::start_parts(config, identity, environment))
    }

    async fn start_parts(config: Config, identity: Identity, mut environment: Environment) -> Result<Node, StartError> {
        let counts = Counts::default();
        environment.journal = Arc::new(TimedJournal { inner: environment.journal, flushes: counts.flushes.clone() });
        let address = config.advertised(environment.listener.address);
        let cluster = identity.cluster_id()?;
        let host = host(&config, &identity, cluster, &environment);
        host.meet(environment.others.iter().map(|(node, address)| (NodeId(*node), address.clone())).collect());
        let is_in_doubt = environment.may_be_old || environment.journal.lost_end().is_some();
        if is_in_doubt {
            host.doubt_all().await?;
        }
        let meta = open_meta(&host, &identity, &address, !environment.others.is_empty()).await?;
        let disk_workers = environment.replication_workers.clone();
        let (context, listener) = share(config, identity, address, host, meta, counts, environment)?;
        context.stores.watch(&disk_workers, &context.stopping);
        let (supervisor, _) = Actor::spawn(None, Supervisor, context.clone())
            .await
            .map_err(|error| StartError::Actors(error.to_string()))?;
        let server = server::serve(&context, listener);
        task::spawn(clock_watch::keep_asking(Arc::downgrade(&context)));
        task::spawn(disk_watch::watch(Arc::downgrade(&context)));
        task::spawn(document_sweep::keep_tidy(Arc::downgrade(&context)));
        task::spawn(id_filters::keep_current(Arc::downgrade(&context)));
        reckoner_cluster::background::admin::backup_schedule::start(&context).map_err(StartError::Actors)?;
        task::spawn(audit_archive::run(Arc::downgrade(&context)));
        reckoner_cluster::background::archive::publisher::start(&context);
        if is_in_doubt {
            task::spawn(replica_manager::find_lost_groups(Arc::downgrade(&context)));
        }
        Ok(Node { context, supervisor, server, data: None, sandbox: None })
    }

    /// The address that others are told.
    pub fn address(&self) -> &str {
        &self.context.address
    }

    pub fn id(&self) -> u64 {
        self.context.node
    }

    /// What the parts of this node share; for tests and the local cluster.
    pub fn context(&self) -> &Arc<Context> {
        &self.context
    }

    /// Returns once the cluster is founded, every shard of this node is open, and each has a leader.
    pub async fn ready(&self, patience: Duration) -> Result<(), StartError> {
        let deadline = Instant::now() + patience;
        loop {
            let findings = health::findings(&self.context);
            if health::is_ready(&findings) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(StartError::NotReady { after: patience, what: health::in_words(&findings) });
            }
            tokio::time::sleep(READY_INTERVAL).await;
        }
    }

    /// Returns when the node has to stop by itself, with the reason.
    pub async fn failed(&self) -> String {
        self.context.fatal_error.wait().await
    }

    /// Whether that is because it must not be started from its directory again.
    pub fn is_fenced(&self) -> bool {
        self.context.fatal_error.is_fenced()
    }

    /// Stops gracefully: no new usage, leadership transferred, groups closed, server stopped, stores flushed. Bounded
    /// by the settings' stop timeout.
    pub async fn stop(self) {
        let patience = Duration::from_millis(self.context.config.stop_timeout_ms);
        let steps = async {
            // Whoever pushes is sent to the next leader by this one; only then there is nothing left to take.
            replica_manager::transfer_leadership(&self.context).await;
            self.server.refuse_new_work();
            self.part().await;
            let (done, stopped) = oneshot::channel();
            if self.supervisor.send_message(supervisor::Message::Stop { done }).is_ok() {
                // Dropped when the supervisor is gone already.
                let _ = stopped.await;
            }
            self.server.shut_down().await;
            self.context.host.stop().await;
            if let Err(error) = self.context.bills.flush() {
                tracing::error!(%error, "could not flush bills to disk; they will be recomputed at the next start");
            }
        };
        if timeout(patience, steps).await.is_err() {
            tracing::warn!(?patience, "graceful shutdown timed out; the remaining steps were skipped");
        }
        self.let_go();
    }

    /// Goes on as a follower for a moment: what was proposed here is answered once it is applied, and whoever comes is
    /// told who leads now. A group that is closed can do neither.
    async fn part(&self) {
        let begin = Instant::now();
        while begin.elapsed() < PARTING || (!self.context.admission.is_idle() && begin.elapsed() < PARTING_MAX) {
            tokio::time::sleep(READY_INTERVAL).await;
        }
    }

    /// Drops everything at once, as a crash would: connections break, no leadership is transferred.
    pub async fn kill(self) {
        self.server.cut();
        self.supervisor.stop_children(None);
        self.supervisor.kill();
        // Files must be closed before the directory can be opened again.
        self.context.host.stop().await;
        self.let_go();
    }

    /// Drops the shards, so that files close although a task may hold the context for a moment more.
    fn let_go(&self) {
        self.context.stopping.cancel();
        for shard in self.context.shards.all() {
            self.context.shards.remove(shard.id());
        }
        self.server.cut();
        if let Some(data) = &self.data {
            data.clear_address();
        }
    }
}

/// Calls a directory that was an older copy an original, once all that was in it is looked for: a start before that
/// doubts everything again.
async fn become_original(context: Arc<Context>, data: Weak<DataDir>) {
    tokio::select! {
        () = context.stopping.cancelled() => return,
        () = context.host.until_groups_known() => (),
    }
    if let Some(Err(error)) = data.upgrade().map(|data| data.write_fingerprint()) {
        tracing::warn!(
            %error,
            "could not mark the data directory as up to date; at its next start, the node will again treat the \
             directory as a possibly outdated copy"
        );
    }
}

/// What is to stay free must be less than there is: nothing would ever be taken.
fn check_disk(config: &Config, data: &DataDir) -> Result<(), BadSetting> {
    let free_min = config.disk_free_min_bytes;
    match Room::of(data.path(), free_min).space() {
        Ok(Space { total, .. }) if free_min >= total => {
            let message = format!(
                "the minimum free space of {free_min} bytes is too large, because the disk of --data-dir has only \
                 {total} bytes in total; lower it, or set it to 0 for the default"
            );
            Err(BadSetting { setting: "disk_free_min_bytes", message })
        }
        // A disk that does not say what it has hinders nobody.
        _ => Ok(()),
    }
}

/// Listens where the settings say; the error names the setting.
pub async fn listen(config: &Config, secret: &Secret) -> Result<Listener, StartError> {
    let address = config.listen_address()?;
    let failed = |source| StartError::Listen { address: address.to_string(), source };
    let socket = tokio::net::TcpListener::bind(address).await.map_err(failed)?;
    let advertised = config.advertised(socket.local_addr().map_err(failed)?);
    let tls = tls::server(config, &advertised, secret, Arc::new(SystemClock))?;
    Listener::new(socket, tls, !config.tls_always).map_err(failed)
}

/// The identity in the directory, or a new one at the first start. What is fixed for good must not be asked otherwise.
fn identity(known: Option<Identity>, config: &Config, data: &DataDir, address: &str) -> Result<Identity, StartError> {
    let bad = |setting, message: String| StartError::Setting(BadSetting { setting, message });
    let Some(known) = known else {
        let identity = Identity::of_founder(rand::random(), config, address);
        data.write_identity(&identity)?;
        return Ok(identity);
    };
    if let Some(shards) = config.shards.filter(|shards| *shards != known.shards) {
        let message = format!(
            "{shards} shards were requested, but this cluster was created with {} shards; omit --shards, or start a \
             new cluster in an empty --data-dir",
            known.shards
        );
        return Err(bad("--shards", message));
    }
    if let Some(id) = config.node_id.filter(|id| *id != known.node_id) {
        let message =
            format!("the configured node id is {id}, but the data directory belongs to node {}", known.node_id);
        return Err(bad("node_id", message));
    }
    if !config.members.is_empty() {
        let mut asked = config.members.clone();
        asked.sort_by_key(|member| member.id);
        if asked != known.members {
            let message = "the configured list of nodes differs from the list that the cluster was created with; \
                restore the original list"
                .to_owned();
            return Err(bad("members", message));
        }
    }
    Ok(known)
}

fn host(config: &Config, identity: &Identity, cluster: u128, environment: &Environment) -> Host {
    let election = config.election_timeout_ms.map(Duration::from_millis);
    Host::new(HostConfig {
        node: NodeId(identity.node_id),
        cluster: ClusterId(cluster),
        timings: election.map_or_else(Timings::default, Timings::with_election),
        limits: Limits { entry_bytes_max: ENTRY_BYTES_MAX, ..environment.limits },
        journal: environment.journal.clone(),
        snapshots: environment.snapshots.clone(),
        transport: environment.transport.clone(),
        workers: environment.replication_workers.clone(),
        seed: environment.seed,
    })
}

/// Opens the meta group. What is damaged of it here comes again from the other nodes, where there are any.
async fn open_meta(host: &Host, identity: &Identity, address: &str, has_others: bool) -> Result<Meta, StartError> {
    let damage = match try_meta(host, identity, address).await {
        Err(damage @ (Error::LogDamaged { .. } | Error::StateLost { .. })) if has_others => damage,
        opened => return Ok(opened?),
    };
    tracing::error!(%damage, "the cluster metadata is damaged on this node; fetching it again from the other nodes");
    if let Error::StateLost { .. } = damage {
        host.forget_state(meta_group::GROUP).await?;
    }
    host.forget_log(meta_group::GROUP).await?;
    Ok(try_meta(host, identity, address).await?)
}

async fn try_meta(host: &Host, identity: &Identity, address: &str) -> Result<Meta, Error> {
    let (machine, seen) = meta_group::machine();
    let mut members: BTreeMap<NodeId, String> =
        identity.members.iter().map(|member| (NodeId(member.id), member.address.clone())).collect();
    // Who joined later is added by the group's leader.
    let founders = (!members.is_empty()).then(|| {
        members.insert(NodeId(identity.node_id), address.to_owned());
        members
    });
    let group = host.open(meta_group::GROUP, founders, machine).await?;
    Ok(Meta::new(group, seen))
}

/// The provider that the settings name.
fn provider_of(config: &Config, meta: Meta) -> Result<Option<Arc<dyn Provider>>, BadSetting> {
    if let Some(file) = &config.stripe_key_file {
        let bad = |message| BadSetting { setting: "stripe_key_file", message };
        let key = read_private(file).map_err(|error| bad(error.to_string()))?;
        let (url, poll) = (config.stripe_url.as_deref().unwrap_or(API_URL), config.stripe_poll_seconds.into());
        let stripe = Stripe::new(url, &key, Duration::from_secs(poll)).map_err(bad)?;
        return Ok(Some(Arc::new(stripe.with_cluster(move || {
            let state = meta.state();
            state.commerce().name_at_provider(state.cluster().unwrap_or_default())
        }))));
    }
    let Some(address) = &config.payment_provider else { return Ok(None) };
    let key = config.payment_provider_key_file.as_deref().map(read_private).transpose();
    let key = key.map_err(|error| BadSetting { setting: "payment_provider_key_file", message: error.to_string() })?;
    let provider = HttpProvider::new(address, key.map(|key| key.trim().to_owned()));
    let provider = provider.map_err(|message| BadSetting { setting: "payment_provider", message })?;
    Ok(Some(Arc::new(provider.with_hosted_pages(config.payment_provider_pages))))
}

fn share(
    config: Config,
    identity: Identity,
    address: String,
    host: Host,
    meta: Meta,
    counts: Counts,
    environment: Environment,
) -> Result<(Arc<Context>, Listener), StartError> {
    // The client connects lazily, because its endpoint is this node, which does not serve yet.
    let settings =
        ClientConfig { connector: Some(environment.connector), seed: environment.seed, ..ClientConfig::default() };
    let client = Client::lazy(std::slice::from_ref(&address), settings)
        .map_err(|error| StartError::Setting(BadSetting { setting: "advertise", message: error.to_string() }))?;

    let stopping = CancellationToken::new();
    let run = environment.seed.unwrap_or_else(rand::random);
    let resources = Resources {
        run,
        provider: provider_of(&config, meta.clone()).map_err(StartError::Setting)?,
        mailer: Mailer::of(&config).map_err(StartError::Setting)?,
        webhooks: Outbound::public(config.networks_of_webhooks().map_err(StartError::Setting)?),
        backups: reckoner_cluster::store::backups::Backups::of(&config, environment.may_be_old)
            .map_err(StartError::Setting)?,
        usage_archive: reckoner_cluster::store::usage_archive::UsageArchive::new(environment.archive_connector),
        books_wake: Arc::default(),
        node: identity.node_id,
        cluster: identity.cluster_id()?,
        shards_founded: identity.shards,
        members: identity.members,
        counts,
        admission: Admission::new(config.records_in_flight_max, config.bytes_in_flight_max),
        admission_of_rows: Admission::new(config.records_in_flight_max, config.bytes_in_flight_max),
        config,
        secret: environment.secret,
        address,
        host,
        meta,
        client,
        catalogues: Arc::new(Catalogues::new(environment.blobs.clone())),
        stores: Probes::new(environment.small_reads),
        blobs: environment.blobs,
        bills: Arc::new(WriteBehind::new(environment.bills)),
        parsed_bills: Default::default(),
        headrooms: Default::default(),
        run_indexes: Default::default(),
        run_filters: Default::default(),
        clock: environment.clock,
        test_clock: environment.test_clock,
        cluster_time: ClusterTime::new(environment.trusts_own_clock),
        workers: environment.workers,
        fold_turns: reckoner_runtime::workers::FoldTurns::default(),
        entry_turns: Default::default(),
        plain_writers: Default::default(),
        raters: Default::default(),
        text_room: tokio::sync::Semaphore::new(reckoner_cluster::peers::resources::TEXT_ROOM_BYTES),
        backfill_turns: tokio::sync::Semaphore::new(reckoner_cluster::background::admin::backfill::TURNS),
        machine: environment.machine,
        injected_bug: environment.injected_bug,
        draws: Draws::new(environment.seed),
        fatal_error: environment.fatal_error,
        checks: AllChecks::default(),
        rebuild_queue: RebuildQueue::default(),
        lost_documents: Mutex::default(),
        failing_actions: Default::default(),
        generations: Default::default(),
        damaged_shards: Default::default(),
        unreadable_bills: Mutex::default(),
        outdated_nodes: Mutex::default(),
        waits: Waits::default(),
        refusals: Default::default(),
        demo_node: Default::default(),
        turns: Turns::default(),
        disks: Disks::new(environment.room, stopping.clone()),
        stopping,
    };
    let (shards, routes, grouping, authorizations, rounds, customer_locks, job_queue) = Default::default();
    Ok((
        Arc::new(Context {
            resources: Arc::new(resources),
            shards,
            routes,
            grouping,
            authorizations,
            rounds,
            customer_locks,
            job_queue,
            services: Default::default(),
        }),
        environment.listener,
    ))
}
