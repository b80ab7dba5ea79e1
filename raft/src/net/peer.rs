//! The gRPC [`Transport`]: two long-lived streams to each peer, shared by all groups; one for bulk, one for liveness.
//!
//! A stream is opened by the first call, and again by the first one after it broke. How bytes reach an address is
//! up to who makes the transport: plain TCP in a node, a simulated network in tests.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};

use crate::net::transport::{Lane, PeerReply, PeerRequest, Transport, TransportError};
use crate::service::MESSAGE_BYTES_MAX;
use crate::types::NodeId;
use crate::wire::proto::CallFrame;
use crate::wire::proto::peers_client::PeersClient;

/// Calls that wait for a stream, beyond those under way.
const WAITING_MAX: usize = 256;

/// Frames handed to HTTP/2 and not yet taken.
const FRAMES_MAX: usize = 8;

/// Time to reach a peer. Elections go on meanwhile, calls wait.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection on which a call timed out is dropped when it was silent for this long. Shorter, and a busy machine
/// would lose its connections when it can least afford new ones.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// Receive windows: several messages may be under way before the receiver has read one.
const STREAM_WINDOW: u32 = 8 << 20;
const CONNECTION_WINDOW: u32 = 16 << 20;

/// Opens a channel to an endpoint.
type Dial = dyn Fn(Endpoint) -> BoxFuture<'static, Result<Channel, tonic::transport::Error>> + Send + Sync;

/// Calls to peers over gRPC.
pub struct GrpcTransport {
    dial: Arc<Dial>,
    streams: Mutex<BTreeMap<(NodeId, Lane), Arc<Stream>>>,
}

/// One lane to one peer, as its callers see it. Dropped, it ends its task.
struct Stream {
    address: String,
    calls: mpsc::Sender<PendingCalls>,
    health: Arc<Health>,
}

struct Health {
    /// When the connection last gave a sign of life: was opened, or carried a reply.
    alive: Mutex<Instant>,
    /// A call timed out on a silent connection, which is to be dropped.
    stuck: Notify,
}

impl Health {
    fn new() -> Self {
        Self { alive: Mutex::new(Instant::now()), stuck: Notify::new() }
    }

    fn sign_of_life(&self) {
        *self.alive.lock() = Instant::now();
    }

    /// A call of `after` was not answered in time. Slow calls are no reason to drop a connection, silence is.
    fn timed_out(&self, after: Duration) {
        if self.alive.lock().elapsed() >= after.max(SILENCE_MAX) {
            self.stuck.notify_one();
        }
    }
}

struct PendingCalls {
    request: PeerRequest,
    answer: oneshot::Sender<Result<PeerReply, String>>,
}

impl GrpcTransport {
    /// Reaches peers over plain TCP.
    pub fn tcp() -> Self {
        Self::new(|endpoint| async move { endpoint.connect().await })
    }

    /// Reaches peers by the channels that `dial` opens.
    pub fn new<F>(dial: impl Fn(Endpoint) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<Channel, tonic::transport::Error>> + Send + 'static,
    {
        Self { dial: Arc::new(move |endpoint| Box::pin(dial(endpoint))), streams: Mutex::default() }
    }

    fn stream(&self, to: NodeId, address: &str, lane: Lane) -> Arc<Stream> {
        let mut streams = self.streams.lock();
        if let Some(stream) = streams.get(&(to, lane))
            && stream.address == address
            && !stream.calls.is_closed()
        {
            return stream.clone();
        }
        let (calls, waiting) = mpsc::channel(WAITING_MAX);
        let health = Arc::new(Health::new());
        tokio::spawn(run(address.to_owned(), self.dial.clone(), waiting, health.clone()));
        let stream = Arc::new(Stream { address: address.to_owned(), calls, health });
        streams.insert((to, lane), stream.clone());
        stream
    }
}

impl Transport for GrpcTransport {
    fn call(
        &self,
        to: NodeId,
        address: &str,
        lane: Lane,
        request: PeerRequest,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<PeerReply, TransportError>> {
        let stream = self.stream(to, address, lane);
        Box::pin(async move {
            let (answer, answered) = oneshot::channel();
            let asked = async {
                let waiting = PendingCalls { request, answer };
                if stream.calls.send(waiting).await.is_err() {
                    return Err("the stream to the node ended".to_owned());
                }
                answered.await.unwrap_or_else(|_| Err("the connection was dropped".to_owned()))
            };
            match tokio::time::timeout(timeout, asked).await {
                Ok(Ok(reply)) => Ok(reply),
                Ok(Err(reason)) => Err(TransportError::Unreachable { to, reason }),
                Err(_) => {
                    stream.health.timed_out(timeout);
                    Err(TransportError::TimedOut { to, after: timeout })
                }
            }
        })
    }

    fn is_refused(&self, address: &str) -> BoxFuture<'static, bool> {
        let connecting = endpoint(address).map(&*self.dial);
        Box::pin(async move {
            let Ok(connecting) = connecting else { return false };
            let Ok(Err(error)) = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await else { return false };
            io_cause(&error).is_some_and(|cause| cause.kind() == io::ErrorKind::ConnectionRefused)
        })
    }
}

/// Serves one lane until nobody can call any more.
async fn run(address: String, dial: Arc<Dial>, mut waiting: mpsc::Receiver<PendingCalls>, health: Arc<Health>) {
    while let Some(first) = waiting.recv().await {
        let reason = match exchange(&address, &dial, first, &mut waiting, &health).await {
            Ok(()) => return,
            Err(reason) => reason,
        };
        tracing::debug!(%address, %reason, "stream to a peer ended");
        // Whoever queued up behind it waited for this same connection.
        while let Ok(call) = waiting.try_recv() {
            let _ = call.answer.send(Err(reason.clone()));
        }
    }
}

/// Connects, sends `first` and what follows, and hands answers out until the stream breaks. `Ok` when no caller is
/// left.
async fn exchange(
    address: &str,
    dial: &Arc<Dial>,
    first: PendingCalls,
    waiting: &mut mpsc::Receiver<PendingCalls>,
    health: &Health,
) -> Result<(), String> {
    // If the stream does not open in time, the first caller learns why.
    let (frames, outgoing) = mpsc::channel(FRAMES_MAX);
    let opened = async {
        let channel = connect(address, dial).await?;
        let mut client = PeersClient::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        client.exchange(ReceiverStream::new(outgoing)).await.map_err(|status| status.to_string())
    };
    let opened = match tokio::time::timeout(CONNECT_TIMEOUT, opened).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(reason)) => Err(reason),
        Err(_) => Err(format!("could not connect within {CONNECT_TIMEOUT:?}")),
    };
    let mut replies = match opened {
        Ok(replies) => replies,
        Err(reason) => {
            let _ = first.answer.send(Err(reason.clone()));
            return Err(reason);
        }
    };

    // Under way, by number. Dropped with the stream, which tells their callers.
    // In order, so that a simulation repeats itself.
    let mut under_way = BTreeMap::new();
    let mut number = 0_u64;
    let mut next = Some(first);
    health.sign_of_life();

    // Replies go first. The loop holds one unsent call at most, so a full stream slows the callers down.
    loop {
        tokio::select! {
            biased;
            reply = replies.message() => match reply {
                Ok(Some(frame)) => {
                    health.sign_of_life();
                    let asker: Option<oneshot::Sender<_>> = under_way.remove(&frame.number);
                    if let (Some(asker), Some(reply)) = (asker, frame.reply) {
                        // It may have given up.
                        let _ = asker.send(Ok(reply));
                    }
                }
                Ok(None) => return Err("the peer closed the stream".to_owned()),
                Err(status) => return Err(status.to_string()),
            },
            () = health.stuck.notified() => {
                return Err("a request timed out, and the connection has stopped responding".to_owned());
            }
            room = frames.reserve(), if next.is_some() => {
                let Ok(room) = room else {
                    return Err("the stream no longer accepts requests".to_owned());
                };
                if let Some(call) = next.take() {
                    number += 1;
                    under_way.insert(number, call.answer);
                    room.send(CallFrame { number, request: Some(call.request) });
                }
            }
            call = waiting.recv(), if next.is_none() => match call {
                Some(call) if call.answer.is_closed() => {}
                Some(call) => next = Some(call),
                None => return Ok(()),
            },
        }
    }
}

/// Where a peer is reached, for `host:port`.
fn endpoint(address: &str) -> Result<Endpoint, String> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"));
    let endpoint = endpoint.map_err(|error| format!("{address} is not a valid address: {error}"))?;
    Ok(endpoint.initial_stream_window_size(STREAM_WINDOW).initial_connection_window_size(CONNECTION_WINDOW))
}

async fn connect(address: &str, dial: &Arc<Dial>) -> Result<Channel, String> {
    dial(endpoint(address)?).await.map_err(|error| match io_cause(&error) {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    })
}

/// What the operating system said of a connection that failed.
fn io_cause(error: &tonic::transport::Error) -> Option<&io::Error> {
    std::iter::successors(std::error::Error::source(error), |cause| cause.source()).find_map(|own| own.downcast_ref())
}
