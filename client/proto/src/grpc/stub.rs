//! The caller's end: one try of a call on one channel. `Client` chooses the node and the number of tries.

use bytes::Bytes;
use futures::Stream;
use futures::future::BoxFuture;
use prost::Message;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::Channel;
use tonic::{IntoRequest, Request, Response, Status, Streaming};
use tonic_prost::ProstCodec;

use super::call::Call;
use super::codec::{BytesCodec, decode};

/// Largest message in either direction: a bill of two million lines fits in its canonical form.
pub const MESSAGE_BYTES_MAX: usize = 256 << 20;

/// The answer to a call. It is boxed, so that no caller compiles the call's steps again.
pub type PendingReply<T> = BoxFuture<'static, Result<Response<T>, Status>>;

/// A channel, with what all calls on it have in common.
#[derive(Clone, Debug)]
pub struct Stub {
    channel: Channel,
    headers: Vec<(&'static str, AsciiMetadataValue)>,
    message_bytes_max: usize,
}

impl Stub {
    /// Calls on `channel`, with messages of up to [`MESSAGE_BYTES_MAX`].
    pub fn new(channel: Channel) -> Stub {
        Stub { channel, headers: Vec::new(), message_bytes_max: MESSAGE_BYTES_MAX }
    }

    /// The connection itself, on which a node also answers its HTTP API.
    #[doc(hidden)]
    pub fn into_channel(self) -> Channel {
        self.channel
    }

    /// Adds a header to each call.
    pub fn with_header(mut self, key: &'static str, value: AsciiMetadataValue) -> Stub {
        self.headers.push((key, value));
        self
    }

    /// Sets the size of the largest message in either direction, in bytes.
    pub fn with_message_bytes_max(self, message_bytes_max: usize) -> Stub {
        Stub { message_bytes_max, ..self }
    }

    /// One request and one reply.
    pub async fn unary<M: Message, R: Message + Default>(
        &self,
        call: Call<M, R>,
        request: impl IntoRequest<M>,
    ) -> Result<R, Status> {
        let request = request.into_request().map(|message| message.encode_to_vec().into());
        decode(self.unary_encoded(call.path, request).await?.into_inner())
    }

    /// The same for encoded messages.
    pub fn unary_encoded(&self, path: &'static str, mut request: Request<Bytes>) -> PendingReply<Bytes> {
        let ready = self.ready(&mut request);
        Box::pin(async move { ready.await?.unary(request, PathAndQuery::from_static(path), BytesCodec).await })
    }

    /// One request and a stream of replies.
    pub fn server_streaming<M: Message + 'static, R: Message + Default + 'static>(
        &self,
        call: Call<M, Streaming<R>>,
        request: impl IntoRequest<M>,
    ) -> PendingReply<Streaming<R>> {
        let mut request = request.into_request();
        let (ready, path) = (self.ready(&mut request), PathAndQuery::from_static(call.path));
        Box::pin(async move { ready.await?.server_streaming(request, path, ProstCodec::default()).await })
    }

    /// The same for encoded messages.
    pub fn server_streaming_encoded(
        &self,
        path: &'static str,
        mut request: Request<Bytes>,
    ) -> PendingReply<Streaming<Bytes>> {
        let (ready, path) = (self.ready(&mut request), PathAndQuery::from_static(path));
        Box::pin(async move { ready.await?.server_streaming(request, path, BytesCodec).await })
    }

    /// Streams in both directions.
    pub fn duplex<M: Message + 'static, R: Message + Default + 'static>(
        &self,
        call: Call<Streaming<M>, Streaming<R>>,
        mut requests: Request<impl Stream<Item = M> + Send + 'static>,
    ) -> PendingReply<Streaming<R>> {
        let (ready, path) = (self.ready(&mut requests), PathAndQuery::from_static(call.path));
        Box::pin(async move { ready.await?.streaming(requests, path, ProstCodec::default()).await })
    }

    /// Adds the headers to `request`; the future ends once the channel takes a call.
    fn ready<T>(&self, request: &mut Request<T>) -> BoxFuture<'static, Result<Grpc<Channel>, Status>> {
        for (key, value) in &self.headers {
            request.metadata_mut().insert(*key, value.clone());
        }
        Box::pin(connect(self.channel.clone(), self.message_bytes_max))
    }
}

async fn connect(channel: Channel, bytes_max: usize) -> Result<Grpc<Channel>, Status> {
    let mut grpc = Grpc::new(channel).max_decoding_message_size(bytes_max).max_encoding_message_size(bytes_max);
    grpc.ready().await.map_err(|error| Status::unknown(format!("Service was not ready: {error}")))?;
    Ok(grpc)
}
