//! A cluster in one process: the machine of each shard is the real one, everything around it is pretended, and faults
//! come from a seed.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;

use futures::StreamExt;
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, ProducerId, Slot};
use reckoner_core::base::refusal::{Reason, Refusal as DomainRefusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::placement::{SLOTS, ShardMap, SlotRange as Slots, slot_of};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::usage::segment::Batch;
use reckoner_core::usage::verdict::{BatchVerdict, SegmentVerdict};
use reckoner_sdk::error::{META_LEADER_ADDRESS, META_LEADER_NODE, META_MAP_EPOCH, META_SHARD, NO_CLUSTER};
use reckoner_sdk::grpc::service::MessageLimits;
use reckoner_sdk::proto::push_reply::Result as Pushed;
use reckoner_sdk::proto::rpc::cluster::{self, Cluster};
use reckoner_sdk::proto::rpc::documents::{self, Documents};
use reckoner_sdk::proto::rpc::migration::{self, Migration};
use reckoner_sdk::proto::rpc::usage::{self, Usage};
use reckoner_sdk::proto::*;
use reckoner_shard::machine::command::{Command, CommandOutcome, Done, FileProgress, Outcome};
use reckoner_shard::machine::encoding::codec;
use reckoner_shard::machine::state::{Blobs, State};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::codegen::BoxStream;
use tonic::service::Routes;
use tonic::{Code, Request, Response, Status};
use tonic_types::{ErrorDetails, StatusExt};

pub const CYCLE: &str = "2024-09";
const NOW: &str = "2024-09-20T00:00:00Z";
const NODES: u64 = 2;

/// What tonic allows by itself.
const LIMITS: MessageLimits = MessageLimits { request_bytes: 4 << 20, reply_bytes: usize::MAX };

/// How often what goes wrong, in percent of batches.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    /// Applied, and the stream breaks before the reply.
    pub lost_reply: u32,
    /// Not applied, and answered with a failure that may be retried.
    pub dropped: u32,
    /// Not applied: the other node leads from now on.
    pub new_leader: u32,
    /// Answered STALE_SERIES without being applied.
    pub stale_series: u32,
    /// Not applied: all slots of the shard now belong to a new one.
    pub moved: u32,
    /// Of two batches that wait together, the second enters the log first. The answers keep their order.
    pub overtaken: u32,
}

struct CompiledCatalogues(HashMap<Hash, Arc<Catalogue>>);

impl Blobs for CompiledCatalogues {
    fn catalogue(&self, hash: &Hash) -> Option<Arc<Catalogue>> {
        self.0.get(hash).cloned()
    }
}

struct Shard {
    state: State,
    leader: u64,
    slots: Vec<Slots>,
}

pub struct World {
    shards: BTreeMap<u32, Shard>,
    map_epoch: u64,
    next_shard: u32,
    blobs: CompiledCatalogues,
    documents: HashMap<Hash, Vec<u8>>,
    catalogue: Hash,
    directory: HashMap<String, String>,
    addresses: Vec<String>,
    random: SmallRng,
    pub faults: Faults,
    generation: u32,
    pub applied_batches: u64,
    pub dropped_batches: u64,
    /// Of each shard's last batch that was answered.
    pub positions: BTreeMap<u32, Position>,
    pub refused: BTreeMap<Reason, u64>,
    /// The nodes were never founded.
    pub waits_for_cluster: bool,
    /// What a shard says of its memory for ids.
    pub ids_bytes_max: u64,
    /// The reasons with which `Apply` is unavailable, one for each call. The last one repeats.
    pub apply_outages: Vec<&'static str>,
}

/// The cluster; its servers live as long as it does.
pub struct Fake {
    pub world: Arc<Mutex<World>>,
    pub endpoints: Vec<String>,
    tasks: Vec<tokio::task::JoinHandle<()>>,
}

impl Drop for Fake {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

pub const CATALOGUE: &str = r#"{"kind":"Catalogue","name":"demo","currency":"USD","effective":"2024-09",
    "meters":[{"id":"calls","service":"api","usage_type":"calls","scale":3,"attributes":["model"]}],
    "skus":[{"id":"calls","match":{"service":"api","usage_type":"calls"},"unit":"calls","rate":"0.01"}]}"#;

impl Fake {
    /// Two nodes, two shards, one hierarchy a root; each root is its own only account.
    pub async fn start(roots: &[&str], faults: Faults, seed: u64) -> Fake {
        let mut world = World::new(faults, seed);
        for root in roots {
            world.add_root(root);
        }
        let world = Arc::new(Mutex::new(world));
        let mut tasks = Vec::new();
        let mut listeners = Vec::new();
        for _ in 0..NODES {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address: SocketAddr = listener.local_addr().unwrap();
            world.lock().addresses.push(address.to_string());
            listeners.push(listener);
        }
        for (at, listener) in listeners.into_iter().enumerate() {
            let node = FakeNode { node: at as u64 + 1, world: world.clone() };
            let services = [
                usage::service(node.clone()),
                migration::service(node.clone()),
                documents::service(node.clone()),
                cluster::service(node),
            ];
            let routes = services.into_iter().fold(Routes::default(), |routes, own| own.add_to(routes, LIMITS));
            let server = tonic::transport::Server::builder().add_routes(routes);
            tasks.push(tokio::spawn(async move {
                server.serve_with_incoming(TcpListenerStream::new(listener)).await.unwrap();
            }));
        }
        let endpoints = world.lock().addresses.clone();
        Fake { world, endpoints, tasks }
    }

    /// Records and sum of quantities (at scale 3) counted for a root, late ones included.
    pub fn counted(&self, root: &str) -> (u64, i128) {
        let mut world = self.world.lock();
        let shard = world.shard_of(slot_of(root));
        let state = &mut world.shards.get_mut(&shard).unwrap().state;
        let root = AccountId::new(root).unwrap();
        let lines = state.view().usage(&root, CYCLE.parse::<CycleId>().unwrap()).unwrap();
        lines.iter().fold((0, 0), |(records, sum), line| {
            (records + line.records + line.late_records, sum + line.value + line.late_value)
        })
    }
}

impl World {
    fn new(faults: Faults, seed: u64) -> World {
        let document: CatalogueDocument = serde_json::from_str(CATALOGUE).unwrap();
        let catalogue = Catalogue::compile(&document).unwrap();
        let hash = catalogue.hash;
        let map = ShardMap::even(2);
        let mut world = World {
            shards: BTreeMap::new(),
            map_epoch: map.epoch,
            next_shard: 3,
            blobs: CompiledCatalogues(HashMap::from([(hash, Arc::new(catalogue))])),
            documents: HashMap::from([(hash, document.canonical())]),
            catalogue: hash,
            directory: HashMap::new(),
            addresses: Vec::new(),
            random: SmallRng::seed_from_u64(seed),
            faults,
            generation: 0,
            applied_batches: 0,
            dropped_batches: 0,
            positions: BTreeMap::new(),
            refused: BTreeMap::new(),
            waits_for_cluster: false,
            ids_bytes_max: 1 << 30,
            apply_outages: Vec::new(),
        };
        for shard in map.shards() {
            let slots = map.slots_of(shard);
            world.shards.insert(shard.0, Shard { state: State::new(shard), leader: 1, slots: slots.clone() });
            let genesis = Command::Genesis { shard, slots, epoch: map.epoch, ids_bytes_max: 1 << 30 };
            world.command(shard.0, genesis).unwrap();
            let activate = Command::ActivateCatalogue {
                name: document.name.clone(),
                version: 1,
                hash,
                effective: document.effective,
            };
            world.command(shard.0, activate).unwrap();
        }
        world
    }

    /// As many percent of batches are dropped from now on.
    pub fn set_dropped(&mut self, percent: u32) {
        self.faults.dropped = percent;
    }

    /// Leaders change, which the status tells.
    pub fn set_degraded(&mut self) {
        self.faults.new_leader = 1;
    }

    pub fn add_root(&mut self, root: &str) {
        let document = format!(
            r#"{{"kind":"Hierarchy","customer":"{root}","catalogue":"demo","cycles":{{"first":"2024-09","close":"manual"}}}}"#
        );
        let document: reckoner_core::account::document::HierarchyDocument = serde_json::from_str(&document).unwrap();
        let shard = self.shard_of(slot_of(root));
        let put = Command::PutHierarchy { document: document.canonical(), job: format!("job-{root}") };
        self.command(shard, put).unwrap();
        self.directory.insert(root.to_owned(), root.to_owned());
    }

    fn shard_of(&self, slot: Slot) -> u32 {
        let owner = self.shards.iter().find(|(_, shard)| shard.slots.iter().any(|range| range.contains(slot)));
        *owner.unwrap().0
    }

    fn next_generation(&mut self) -> u32 {
        self.generation += 1;
        self.generation
    }

    fn command(&mut self, shard: u32, command: Command) -> Result<Done, DomainRefusal> {
        let generation = self.next_generation();
        let entry = codec::encode_commands(NOW.parse().unwrap(), generation, &[command]);
        match self.apply(shard, &entry).1 {
            Outcome::Commands(outcomes) => match outcomes.into_iter().next().unwrap() {
                CommandOutcome::Done(done) => Ok(done),
                CommandOutcome::Refused(refusal) => Err(refusal),
            },
            Outcome::Usage(_) => unreachable!("commands were applied"),
        }
    }

    fn apply(&mut self, shard: u32, entry: &[u8]) -> (Vec<u8>, Outcome) {
        let shard = self.shards.get_mut(&shard).unwrap();
        let index = shard.state.index() + 1;
        let applied = shard.state.apply(index, entry, &self.blobs).unwrap();
        let outcome = codec::decode_outcome(&applied.outcome).unwrap();
        (applied.outcome, outcome)
    }

    fn redirect(&self, shard: u32) -> Redirect {
        let leader = self.shards.get(&shard).map_or(0, |shard| shard.leader);
        let leader_address = match leader {
            0 => String::new(),
            node => self.addresses[node as usize - 1].clone(),
        };
        Redirect { shard, leader_node: leader, leader_address, map_epoch: self.map_epoch }
    }

    fn hits(&mut self, percent: u32) -> bool {
        percent > 0 && self.random.random_range(0..100) < percent
    }

    /// A new shard takes over all slots of one, with its state.
    fn move_slots(&mut self, shard: u32) -> u32 {
        let to = self.next_shard;
        self.next_shard += 1;
        self.map_epoch += 1;
        let moved = self.shards.remove(&shard).unwrap();
        self.shards.insert(to, moved);
        to
    }

    /// What a batch comes to: a reply, or a broken stream.
    fn push(&mut self, node: u64, request: &PushRequest) -> Option<PushReply> {
        let failure =
            |failure| Some(PushReply { tag: request.tag, result: Some(Pushed::Failure(failure)), position: None });
        let redirected = |reason: &str, redirect| Failure {
            reason: reason.to_owned(),
            message: "elsewhere".to_owned(),
            retryable: true,
            retry_after_ms: 0,
            redirect: Some(redirect),
        };

        // Like a real node, the fake redirects a batch unless it leads the batch's shard.
        let Ok(batch) = Batch::read(&request.batch) else { panic!("the client packed a batch that cannot be read") };
        let owner = self.shard_of(batch.segments[0].slot);
        if owner != request.shard {
            return failure(redirected("WRONG_SHARD", self.redirect(owner)));
        }
        if self.shards[&owner].leader != node {
            return failure(redirected("NOT_LEADER", self.redirect(owner)));
        }

        // These faults strike before the batch is applied, so nothing is counted.
        if self.hits(self.faults.dropped) {
            self.dropped_batches += 1;
            return failure(Failure {
                reason: "UNAVAILABLE".to_owned(),
                message: "dropped".to_owned(),
                retryable: true,
                ..Failure::default()
            });
        }
        if self.hits(self.faults.new_leader) {
            let leader = &mut self.shards.get_mut(&owner).unwrap().leader;
            *leader = *leader % NODES + 1;
            return failure(redirected("NOT_LEADER", self.redirect(owner)));
        }
        if self.hits(self.faults.moved) {
            let to = self.move_slots(owner);
            return failure(redirected("WRONG_SHARD", self.redirect(to)));
        }
        if self.hits(self.faults.stale_series) {
            let segments = batch.segments.iter().enumerate().map(|(at, segment)| SegmentVerdict {
                at: at as u32,
                slot: segment.slot,
                slot_epoch: self.map_epoch,
                generation: 0,
                series: Vec::new(),
                whole: Some(DomainRefusal::new(Reason::StaleSeries, "define again")),
                ranges: Vec::new(),
            });
            let verdict = BatchVerdict { refused: None, slot_epoch: self.map_epoch, segments: segments.collect() };
            let outcome = codec::encode_outcome(&Outcome::Usage(verdict));
            return Some(PushReply { tag: request.tag, result: Some(Pushed::Outcome(outcome.into())), position: None });
        }

        // The real state machine applies the batch.
        let generation = self.next_generation();
        let entry = codec::encode_usage_entry(NOW.parse().unwrap(), generation, &request.batch);
        let (bytes, outcome) = self.apply(owner, &entry);
        if let Outcome::Usage(verdict) = &outcome {
            for refusal in verdict.segments.iter().filter_map(|segment| segment.whole.as_ref()) {
                *self.refused.entry(refusal.reason).or_default() += 1;
            }
        }
        self.applied_batches += 1;

        // A lost reply leaves the batch counted without the client knowing.
        if self.hits(self.faults.lost_reply) {
            return None;
        }
        let index = self.shards[&owner].state.index();
        let position = Position { shard: owner, term: 1, index, slot_epoch: self.map_epoch };
        self.positions.insert(owner, position);
        Some(PushReply { tag: request.tag, result: Some(Pushed::Outcome(bytes.into())), position: Some(position) })
    }
}

#[derive(Clone)]
struct FakeNode {
    node: u64,
    world: Arc<Mutex<World>>,
}

fn with_reason(code: Code, reason: &str, detail: &str) -> Status {
    let details = ErrorDetails::with_error_info(reason, ERROR_DOMAIN, HashMap::<String, String>::new());
    Status::with_error_details(code, detail, details)
}

fn refused(refusal: DomainRefusal) -> Status {
    with_reason(Code::FailedPrecondition, &refusal.reason.code(), &refusal.detail)
}

fn not_leader(redirect: Redirect) -> Status {
    let meta = HashMap::from([
        (META_SHARD.to_owned(), redirect.shard.to_string()),
        (META_LEADER_NODE.to_owned(), redirect.leader_node.to_string()),
        (META_LEADER_ADDRESS.to_owned(), redirect.leader_address),
        (META_MAP_EPOCH.to_owned(), redirect.map_epoch.to_string()),
    ]);
    let details = ErrorDetails::with_error_info("NOT_LEADER", ERROR_DOMAIN, meta);
    Status::with_error_details(Code::Unavailable, "another node leads", details)
}

/// The cluster was not converted from an older one.
impl Migration for FakeNode {
    async fn show_producer(&self, _: Request<ShowProducerRequest>) -> Result<Response<ShowProducerReply>, Status> {
        Ok(Response::new(Default::default()))
    }
}

impl Usage for FakeNode {
    /// Every customer has the default calendar.
    async fn calendars(&self, _: Request<CalendarsRequest>) -> Result<Response<CalendarsReply>, Status> {
        Ok(Response::new(Default::default()))
    }

    /// There is no usage archive.
    async fn settings(&self, _: Request<UsageSettingsRequest>) -> Result<Response<UsageSettingsReply>, Status> {
        Ok(Response::new(Default::default()))
    }

    async fn push(&self, request: Request<BoxStream<PushRequest>>) -> Result<Response<BoxStream<PushReply>>, Status> {
        let node = self.clone();
        let replies = request.into_inner().ready_chunks(2).flat_map(move |mut requests| {
            let mut world = node.world.lock();
            let percent = world.faults.overtaken;
            let turn = usize::from(world.hits(percent));
            requests.rotate_left(turn);
            let mut answer = |request: Result<PushRequest, Status>| {
                world.push(node.node, &request?).ok_or_else(|| Status::unavailable("the connection broke"))
            };
            let mut replies: Vec<_> = requests.into_iter().map(&mut answer).collect();
            replies.rotate_right(turn);
            futures::stream::iter(replies)
        });
        Ok(Response::new(Box::pin(replies)))
    }

    async fn push_batch(&self, request: Request<PushRequest>) -> Result<Response<PushReply>, Status> {
        let reply = self.world.lock().push(self.node, &request.into_inner());
        reply.map(Response::new).ok_or_else(|| Status::unavailable("the connection broke"))
    }

    async fn open_producer(
        &self,
        request: Request<OpenProducerRequest>,
    ) -> Result<Response<OpenProducerReply>, Status> {
        let request = request.into_inner();
        let producer = ProducerId::new(&request.producer).unwrap();
        let slot = slot_of(producer.as_str());
        let mut world = self.world.lock();
        let shard = world.shard_of(slot);
        if world.shards[&shard].leader != self.node {
            return Err(not_leader(world.redirect(shard)));
        }
        let file = request
            .file
            .map(|file| FileProgress { lines: file.lines, digest: file.digest.as_ref().try_into().unwrap() });
        match world
            .command(shard, Command::OpenProducer { slot, producer: producer.clone(), epoch: request.epoch, file })
        {
            Ok(Done::Producer { epoch, file }) => {
                let shards: Vec<u32> = world.shards.keys().copied().collect();
                for shard in shards {
                    world.command(shard, Command::FenceProducer { producer: producer.clone(), epoch }).unwrap();
                }
                Ok(Response::new(OpenProducerReply {
                    epoch,
                    file: file.map(|file| FileMark { lines: file.lines, digest: file.digest.to_vec().into() }),
                    position: None,
                }))
            }
            Ok(other) => panic!("{other:?}"),
            Err(refusal) => Err(refused(refusal)),
        }
    }

    async fn resolve(&self, request: Request<ResolveRequest>) -> Result<Response<ResolveReply>, Status> {
        let world = self.world.lock();
        let accounts = request.into_inner().accounts.into_iter().map(|account| {
            let memberships = world.directory.get(&account).map(|root| Membership {
                customer: root.clone(),
                slot: slot_of(root).0.into(),
                from_ns: "2024-09-01".parse::<Timestamp>().unwrap().0,
                until_ns: None,
                catalogue: Some(Version { name: "demo".into(), version: 1, hash: world.catalogue.to_vec().into() }),
            });
            Resolved { account, memberships: memberships.into_iter().collect() }
        });
        Ok(Response::new(ResolveReply { accounts: accounts.collect() }))
    }
}

impl Documents for FakeNode {
    async fn apply(&self, _: Request<ApplyRequest>) -> Result<Response<ApplyReply>, Status> {
        let outages = &mut self.world.lock().apply_outages;
        if let Some(&reason) = outages.first() {
            outages.drain(..usize::from(outages.len() > 1));
            return Err(with_reason(Code::Unavailable, reason, "not now"));
        }
        // The code alone would ask for another try.
        Err(with_reason(Code::ResourceExhausted, "LIMIT_REACHED", "no document fits any more"))
    }

    async fn list_accounts(&self, _: Request<ListAccountsRequest>) -> Result<Response<ListAccountsReply>, Status> {
        Ok(Response::new(ListAccountsReply::default()))
    }

    async fn show_account(&self, request: Request<ShowAccountRequest>) -> Result<Response<ShowAccountReply>, Status> {
        let account = request.into_inner().account;
        let detail = format!("account '{account}' is in no hierarchy; apply one that lists it");
        Err(refused(DomainRefusal::new(Reason::UnknownAccount, detail)))
    }

    async fn list_catalogues(
        &self,
        _: Request<ListCataloguesRequest>,
    ) -> Result<Response<ListCataloguesReply>, Status> {
        Ok(Response::new(ListCataloguesReply::default()))
    }

    async fn blob(&self, request: Request<BlobRequest>) -> Result<Response<BlobReply>, Status> {
        let hash: Hash = request.into_inner().hash.as_ref().try_into().unwrap();
        let json = self.world.lock().documents.get(&hash).cloned().unwrap();
        Ok(Response::new(BlobReply { json: json.into() }))
    }
}

impl Cluster for FakeNode {
    async fn status(&self, _: Request<StatusRequest>) -> Result<Response<StatusReply>, Status> {
        let world = self.world.lock();
        let health = if world.faults.new_leader > 0 { "degraded" } else { "healthy" };
        let reasons = if health == "degraded" { vec!["leaders change".to_owned()] } else { Vec::new() };
        let shard = |id: &u32| ShardStatus { id: *id, ids_bytes_max: world.ids_bytes_max, ..ShardStatus::default() };
        let shards = world.shards.keys().map(shard).collect();
        Ok(Response::new(StatusReply { health: health.to_owned(), reasons, shards, ..StatusReply::default() }))
    }

    async fn routes(&self, _: Request<RoutesRequest>) -> Result<Response<RoutesReply>, Status> {
        let world = self.world.lock();
        if world.waits_for_cluster {
            return Err(with_reason(Code::Unavailable, NO_CLUSTER, "run cluster init"));
        }
        let mut ranges: Vec<SlotRange> = world
            .shards
            .iter()
            .flat_map(|(id, shard)| {
                let range =
                    |range: &Slots| SlotRange { first: range.first.into(), last: range.last.into(), shard: *id };
                shard.slots.iter().map(range).collect::<Vec<_>>()
            })
            .collect();
        ranges.sort_by_key(|range| range.first);
        assert_eq!(ranges.last().unwrap().last, u32::from(SLOTS) - 1);
        let shards = world.shards.iter().map(|(id, shard)| ShardRoute {
            shard: *id,
            leader_node: shard.leader,
            term: 1,
            replicas: vec![1, 2],
        });
        let nodes = world.addresses.iter().enumerate();
        Ok(Response::new(RoutesReply {
            cluster: String::new(),
            map_epoch: world.map_epoch,
            ranges,
            shards: shards.collect(),
            nodes: nodes.map(|(at, address)| NodeRoute { node: at as u64 + 1, address: address.clone() }).collect(),
        }))
    }
}
