//! A node without a cluster: it serves one call and waits until it is told to found one (`cluster init`), and asks the
//! nodes that it was told of until one gives it an id. What comes of either is its identity, kept before anything else
//! is.

use std::time::Duration;

use bytes::Bytes;
use futures::channel::mpsc as connections;
use futures::future::join_all;
use futures::{SinkExt as _, StreamExt as _};
use reckoner_cluster::peers::calls::MESSAGE_LIMITS;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_runtime::config::{Config, Member, SHARDS, SHARDS_MAX};
use reckoner_runtime::datadir::{DataDir, DataDirError, Identity};
use reckoner_runtime::error::{ApiError, UNAVAILABLE_RETRY};
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{HelloRequest, JoinRequest};
use reckoner_runtime::net::{Listener, Peer};
use reckoner_runtime::tls::Proof;
use reckoner_sdk::client::{Client, ClientConfig};
use reckoner_sdk::error::{Error, NO_CLUSTER};
use reckoner_sdk::proto::rpc::founding::{self, Founding};
use reckoner_sdk::proto::{InitReply, InitRequest};
use reckoner_sdk::routes::Connector;
use reckoner_sdk::task;
use reckoner_sdk::trust::credentials::OTHER_AUTHORITY;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

use crate::api::guard::{self, Guard, Hosts};

/// Between two rounds of asking.
const ASK_INTERVAL: Duration = Duration::from_millis(300);

/// How long a node may take to give an id: an election of the meta group.
const ASK_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a node may take to say whether it has a cluster.
const HELLO_TIMEOUT: Duration = Duration::from_secs(1);

/// How long open calls may go on once the node has its identity.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(300);

/// Answers that asking again does not change: the node was removed, its address is another's, there are too many.
const REFUSED: [tonic::Code; 4] =
    [tonic::Code::NotFound, tonic::Code::AlreadyExists, tonic::Code::ResourceExhausted, tonic::Code::InvalidArgument];

/// Somebody who founds, and where the answer goes.
type InitCall = (InitRequest, oneshot::Sender<Result<InitReply, ApiError>>);

/// Why a node got no identity.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error("--join: {0}")]
    Refused(String),
    /// Another node has its address, or it was removed: starting it again would not help.
    #[error("--join: {0}")]
    Fenced(String),
}

/// The identity that a new node gets, from an operator or from a cluster; kept in the data directory. `connector` is
/// the way to the nodes that are asked.
///
/// # Errors
/// When the cluster refuses the node for good, or the directory cannot be written.
pub async fn identity(
    config: &Config,
    data: &DataDir,
    address: &str,
    listener: &mut Listener,
    connector: Connector,
) -> Result<Identity, JoinError> {
    let ticket = Bytes::copy_from_slice(&data.ticket()?);
    let seeds: Vec<String> = config.join.iter().filter(|seed| *seed != address).cloned().collect();
    tracing::info!(
        %address, ?seeds,
        "waiting for `cluster init` on this node, or for a seed node to accept the join request"
    );

    // A temporary server answers `cluster init`. It gets connections by a channel, so the listener outlives it.
    let (mut arrive, incoming) = connections::channel(16);
    let (found, mut founding) = mpsc::channel::<InitCall>(1);
    let close = CancellationToken::new();
    let service = founding::service(JoiningService { found, address: address.to_owned() });
    // Clients that were told of this node ask it for everything; they are to try another one.
    let not_yet = waiting(address);
    let everything_else = move |request: axum::extract::Request| guard::fail(request, not_yet.clone());
    let routes =
        guard::services(service.add_to(Routes::default(), MESSAGE_LIMITS).into_axum_router()).fallback(everything_else);
    let routes = routes.route("/healthz", axum::routing::get(async || "alive\n"));
    let guard = Guard { hosts: Hosts::new(config, address), context: None };
    let routes = Routes::from(guard::everything(routes, guard));
    let closed = close.clone().cancelled_owned();
    let server = tonic::transport::Server::builder().accept_http1(true).add_routes(routes);
    let mut server = task::spawn(server.serve_with_incoming_shutdown(incoming, closed));

    // The identity comes from whichever succeeds first: `cluster init` here, or joining through a seed.
    let request = JoinRequest { address: address.to_owned(), ticket, format: data.formats()?.newest() };
    let asked = ask(&seeds, request, connector.clone());
    tokio::pin!(asked);
    let identity = loop {
        tokio::select! {
            Some(accepted) = listener.incoming.next() => {
                // The server ends only after this loop.
                let _ = arrive.send(accepted).await;
            }
            Some((request, answer)) = founding.recv() => match founded(config, address, &request, &seeds, &connector).await {
                Err(error) => {
                    let _ = answer.send(Err(error));
                }
                Ok(identity) => {
                    data.write_identity(&identity)?;
                    let reply = InitReply { cluster: identity.cluster.clone(), node: identity.node_id, already: false };
                    // Whoever asked may be gone; the cluster is founded all the same.
                    let _ = answer.send(Ok(reply));
                    break identity;
                }
            },
            joined = &mut asked => {
                let identity = joined?;
                data.write_identity(&identity)?;
                break identity;
            }
        }
    };

    // The server gets a moment to deliver its last answers.
    close.cancel();
    if timeout(DRAIN_TIMEOUT, &mut server).await.is_err() {
        server.abort();
    }
    Ok(identity)
}

async fn founded(
    config: &Config,
    address: &str,
    request: &InitRequest,
    seeds: &[String],
    connector: &Connector,
) -> Result<Identity, ApiError> {
    let shards = match request.shards {
        0 => config.shards.unwrap_or(SHARDS),
        asked if asked <= SHARDS_MAX => asked,
        asked => {
            return Err(ApiError::invalid(format!("the number of shards, {asked}, is not between 1 and {SHARDS_MAX}")));
        }
    };
    if let Some(member) = member_of_a_cluster(seeds, connector).await {
        let message = format!(
            "cannot create a cluster, because {member} already belongs to a cluster, which this node will join \
             automatically; if that cluster has lost the majority of its nodes, stop {member} and run `reckoner node \
             recover` on its data directory"
        );
        return Err(Refusal::new(Reason::VersionConflict, message).into());
    }
    let founder = Member { id: 1, address: address.to_owned() };
    Ok(Identity::new(rand::random(), 1, shards, vec![founder]))
}

/// The first of the seeds that serves in a cluster, with a majority of it or without.
async fn member_of_a_cluster(seeds: &[String], connector: &Connector) -> Option<String> {
    let config = ClientConfig { connector: Some(connector.clone()), ..ClientConfig::default() };
    let client = Client::lazy(seeds, config).ok()?;
    let hello = async |seed: &String| {
        let stub = client.routes().stub(seed).ok()?;
        let reply = timeout(HELLO_TIMEOUT, stub.unary(internal::HELLO, HelloRequest {})).await.ok()?.ok()?;
        (!reply.cluster.is_empty()).then(|| seed.clone())
    };
    join_all(seeds.iter().map(hello)).await.into_iter().flatten().next()
}

/// Asks the seeds in turn until one gives an id.
async fn ask(seeds: &[String], request: JoinRequest, connector: Connector) -> Result<Identity, JoinError> {
    if seeds.is_empty() {
        // Only an operator can help.
        return std::future::pending().await;
    }
    let config = ClientConfig { connector: Some(connector), ..ClientConfig::default() };
    let client = Client::lazy(seeds, config).map_err(|error| JoinError::Refused(error.to_string()))?;
    let mut is_told = false;
    loop {
        for seed in seeds {
            let Ok(stub) = client.routes().stub(seed) else { continue };
            match timeout(ASK_TIMEOUT, stub.unary(internal::JOIN, request.clone())).await {
                Ok(Ok(reply)) => {
                    let cluster: Result<[u8; 16], _> = reply.cluster.as_ref().try_into();
                    let cluster =
                        cluster.map_err(|_| JoinError::Refused(format!("{seed} did not return a valid cluster id")))?;
                    return Ok(Identity::new(u128::from_be_bytes(cluster), reply.node, reply.shards, Vec::new()));
                }
                Ok(Err(status)) if REFUSED.contains(&status.code()) => {
                    let why = format!("{seed} rejected the join request: {}", status.message());
                    let is_full = status.code() == tonic::Code::ResourceExhausted;
                    return Err(if is_full { JoinError::Refused(why) } else { JoinError::Fenced(why) });
                }
                // It is asked on: the other side may be the one that is started again with the right secret.
                Ok(Err(status)) if !is_told && Error::from_status(&status).to_string().contains(OTHER_AUTHORITY) => {
                    tracing::error!("cannot join {seed}: {OTHER_AUTHORITY}; start all nodes with the same --secret");
                    is_told = true;
                }
                Ok(Err(status)) => {
                    tracing::debug!(
                        seed,
                        message = status.message(),
                        "the seed node (listed in --join) has not assigned a node id yet"
                    )
                }
                Err(_) => tracing::debug!(seed, "the seed node has not responded yet"),
            }
        }
        sleep(ASK_INTERVAL).await;
    }
}

/// The service of a node without a cluster.
struct JoiningService {
    found: mpsc::Sender<InitCall>,
    address: String,
}

fn waiting(address: &str) -> Status {
    let message = format!(
        "{address} is not part of a cluster yet; to create the cluster, run `reckoner cluster init --endpoint \
         {address}`, and do not run that command for the other nodes"
    );
    ApiError::Unavailable { reason: NO_CLUSTER, message, retry_after: UNAVAILABLE_RETRY }.into()
}

impl Founding for JoiningService {
    async fn init(&self, request: Request<InitRequest>) -> Result<Response<InitReply>, Status> {
        if request.extensions().get::<Peer>().is_none_or(|peer| peer.proof == Proof::None) {
            return Err(ApiError::unauthenticated(
                "initialising a cluster requires the cluster secret; pass it with --secret",
            )
            .into());
        }
        let (answer, answered) = oneshot::channel();
        if self.found.send((request.into_inner(), answer)).await.is_err() {
            return Err(waiting(&self.address));
        }
        match answered.await {
            Ok(reply) => Ok(Response::new(reply?)),
            // It got its identity in this moment.
            Err(_) => Err(waiting(&self.address)),
        }
    }
}
