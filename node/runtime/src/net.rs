//! Connections that are accepted, behind a listener, so that a simulation brings its own network. What is said over
//! them is in `api`; connections to other nodes are made by the client library and the peer transport.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::stream::{BoxStream, StreamExt as _};
use parking_lot::Mutex;
use reckoner_sdk::routes::Io;
use reckoner_sdk::task;
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Sleep, sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};
use tonic::transport::server::Connected;

use crate::tls::Proof;

/// Connections from one other machine on which nobody has said yet who he is.
const STRANGERS_MAX: usize = 64;

/// Such a connection ends after this, so that strangers cannot hold all there are.
const PROBATION: Duration = Duration::from_secs(10);

/// From a connection's beginning to the end of its TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The first byte of TLS; no request of HTTP begins with it.
const TLS_HANDSHAKE: u8 = 0x16;

/// What a caller without TLS is told.
const UPGRADE: &str = "HTTP/1.1 426 Upgrade Required\r\nupgrade: TLS/1.3\r\nconnection: close\r\ncontent-length: 34\r\n\r\n\
                       this port speaks TLS; use https.\r\n";

/// Connections at once; each costs buffers of some hundred KiB when busy. More wait in the system's queue.
pub const CONNECTIONS_MAX: usize = 4_096;

/// A silent connection is asked for a sign of life this often, and dropped when none comes in as long again.
pub const KEEPALIVE: Duration = Duration::from_secs(10);

/// Flow control of a stream and of a connection: a few batches of 4 MiB in flight.
pub const STREAM_WINDOW_BYTES: u32 = 8 << 20;
pub const CONNECTION_WINDOW_BYTES: u32 = 32 << 20;

/// Who is at the other end of a connection.
#[derive(Clone, Debug)]
pub struct Peer {
    pub address: IpAddr,
    /// It is this machine.
    pub is_local: bool,
    pub proof: Proof,
    probation: Arc<Probation>,
}

#[derive(Debug, Default)]
struct Probation {
    is_over: AtomicBool,
    /// Its place among the connections of strangers.
    permit: Mutex<Option<OwnedSemaphorePermit>>,
}

impl Peer {
    /// Somebody who may call has done so on this connection.
    pub fn end_probation(&self) {
        if !self.probation.is_over.swap(true, Ordering::Relaxed) {
            self.probation.permit.lock().take();
        }
    }
}

/// An accepted connection.
pub struct AcceptedConnection {
    io: Box<dyn Io>,
    peer: Peer,
    /// Its place among the connections; given back when it ends.
    _permit: Option<OwnedSemaphorePermit>,
    /// Ends the connection at once, whatever is under way on it.
    cut: Option<Pin<Box<WaitForCancellationFutureOwned>>>,
    /// Ends it unless its probation is over by then.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl AcceptedConnection {
    fn new(io: impl Io, peer: Peer) -> Self {
        Self { io: Box::new(io), peer, _permit: None, cut: None, deadline: None }
    }

    /// The same connection, ended when `cut` is cancelled.
    pub fn until(mut self, cut: CancellationToken) -> Self {
        self.cut = Some(Box::pin(cut.cancelled_owned()));
        self
    }

    fn is_cut(&mut self, cx: &mut Context<'_>) -> bool {
        let probation = &self.peer.probation;
        self.deadline.take_if(|_| probation.is_over.load(Ordering::Relaxed));
        self.cut.as_mut().is_some_and(|cut| cut.as_mut().poll(cx).is_ready())
            || self.deadline.as_mut().is_some_and(|deadline| deadline.as_mut().poll(cx).is_ready())
    }
}

fn cut_off() -> Poll<io::Result<()>> {
    Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()))
}

impl Connected for AcceptedConnection {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        self.peer.clone()
    }
}

impl AsyncRead for AcceptedConnection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.is_cut(cx) {
            return cut_off();
        }
        Pin::new(&mut self.io).poll_read(cx, buf)
    }
}

impl AsyncWrite for AcceptedConnection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}

/// Hears of handshakes that failed: from where, and why. It is set once the node has an audit log.
pub type HandshakeWatch = Arc<OnceLock<Box<dyn Fn(IpAddr, String) + Send + Sync>>>;

/// Connections on which nothing has been said yet, each with the caller's address.
pub type Sockets<S> = BoxStream<'static, io::Result<(S, SocketAddr)>>;

/// Where connections arrive.
pub struct Listener {
    /// The address that was bound.
    pub address: SocketAddr,
    pub incoming: BoxStream<'static, io::Result<AcceptedConnection>>,
    pub failures: HandshakeWatch,
}

/// What all connections of a listener share.
struct Acceptor {
    tls: TlsAcceptor,
    strangers: Mutex<BTreeMap<IpAddr, Arc<Semaphore>>>,
    failures: HandshakeWatch,
}

impl Listener {
    /// Takes TLS from anybody, and plain connections from this machine if they are allowed.
    pub fn new(listener: TcpListener, tls: ServerConfig, is_plain_allowed: bool) -> io::Result<Listener> {
        let address = listener.local_addr()?;
        let sockets = futures::stream::unfold(listener, |own| async move { Some((own.accept().await, own)) });
        let greet = move |acceptor: Arc<Acceptor>, socket, from| async move {
            acceptor.greet(socket, from, is_plain_allowed).await
        };
        Ok(Listener::greeting(address, sockets.boxed(), tls, greet))
    }

    /// Takes TLS on another network than the system's, where every caller has a machine of its own.
    pub fn on_network(address: SocketAddr, sockets: Sockets<Box<dyn Io>>, tls: ServerConfig) -> Listener {
        Listener::greeting(address, sockets, tls, |acceptor, socket, from| async move {
            acceptor.handshake(socket, acceptor.peer(from, false)?).await
        })
    }

    fn greeting<S: Send + 'static, F: Future<Output = Option<AcceptedConnection>> + Send + 'static>(
        address: SocketAddr,
        sockets: Sockets<S>,
        tls: ServerConfig,
        greet: impl Fn(Arc<Acceptor>, S, IpAddr) -> F + Send + 'static,
    ) -> Listener {
        let (tls, strangers, failures) = (Arc::new(tls).into(), Mutex::default(), HandshakeWatch::default());
        let acceptor = Arc::new(Acceptor { tls, strangers, failures: failures.clone() });
        let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        let sockets = futures::stream::unfold((sockets, permits), |(mut sockets, permits)| async move {
            // The semaphore is never closed.
            let permit = permits.clone().acquire_owned().await.ok();
            Some(((sockets.next().await?, permit), (sockets, permits)))
        });

        // Each handshake has a task of its own; one that fails is nobody else's matter.
        let handshakes = sockets.map(move |(accepted, permit)| {
            let greeting = accepted.map(|(socket, from)| greet(acceptor.clone(), socket, from.ip().to_canonical()));
            task::spawn(async move {
                let connection = match greeting {
                    Ok(greeting) => timeout(HANDSHAKE_TIMEOUT, greeting).await.ok()??,
                    Err(error) => return Some(Err(error)),
                };
                Some(Ok(AcceptedConnection { _permit: permit, ..connection }))
            })
        });
        let incoming = handshakes.buffer_unordered(CONNECTIONS_MAX).filter_map(|done| async { done.ok()? });
        Listener { address, incoming: incoming.boxed(), failures }
    }
}

impl Acceptor {
    async fn greet(&self, mut stream: TcpStream, from: IpAddr, is_plain_allowed: bool) -> Option<AcceptedConnection> {
        let is_local = from.is_loopback() || stream.local_addr().ok()?.ip().to_canonical() == from;
        let peer = self.peer(from, is_local)?;
        stream.set_nodelay(true).ok()?;
        let mut first = [0];
        stream.peek(&mut first).await.ok().filter(|read| *read > 0)?;
        if first == [TLS_HANDSHAKE] {
            return self.handshake(stream, peer).await;
        }
        if is_local && is_plain_allowed {
            return Some(AcceptedConnection::new(stream, peer));
        }

        // What was sent is read, or the system would reset the connection before the answer arrives.
        stream.write_all(UPGRADE.as_bytes()).await.ok()?;
        stream.shutdown().await.ok()?;
        tokio::io::copy(&mut stream.take(1 << 20), &mut tokio::io::sink()).await.ok()?;
        None
    }

    /// Somebody who has proved nothing yet; `None` where too many of those come from that address.
    fn peer(&self, address: IpAddr, is_local: bool) -> Option<Peer> {
        let permit = if is_local { None } else { Some(self.strangers_of(address).try_acquire_owned().ok()?) };
        let probation = Arc::new(Probation { permit: Mutex::new(permit), ..Probation::default() });
        Some(Peer { address, is_local, proof: Proof::None, probation })
    }

    async fn handshake(&self, stream: impl Io, mut peer: Peer) -> Option<AcceptedConnection> {
        let stream = self.tls.accept(stream).await.inspect_err(|error| {
            if let (Some(tell), io::ErrorKind::InvalidData) = (self.failures.get(), error.kind()) {
                tell(peer.address, error.to_string());
            }
        });
        let stream = stream.ok()?;
        peer.proof = Proof::of(stream.get_ref().1);
        if peer.is_local || peer.proof != Proof::None {
            peer.end_probation();
        }
        Some(AcceptedConnection { deadline: Some(Box::pin(sleep(PROBATION))), ..AcceptedConnection::new(stream, peer) })
    }

    fn strangers_of(&self, address: IpAddr) -> Arc<Semaphore> {
        let mut strangers = self.strangers.lock();
        if strangers.len() >= 2 * CONNECTIONS_MAX {
            strangers.retain(|_, permits| permits.available_permits() < STRANGERS_MAX);
        }
        strangers.entry(address).or_insert_with(|| Arc::new(Semaphore::new(STRANGERS_MAX))).clone()
    }
}
