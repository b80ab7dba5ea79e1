//! Calls with one request and one reply. They travel as bytes, so tonic's way of a call is compiled once: a generated
//! stub compiles it again for its pair of messages, in every crate that awaits it. Streams use `stubs.rs`.

use std::marker::PhantomData;

use bytes::{Buf as _, BufMut as _, Bytes};
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::stubs::MESSAGE_BYTES_MAX;

/// A call of the contract, with the types of its request and its reply.
pub(crate) struct Call<Request, Reply> {
    pub path: &'static str,
    messages: PhantomData<fn(Request) -> Reply>,
}

impl<Request, Reply> Call<Request, Reply> {
    const fn at(path: &'static str) -> Self {
        Call { path, messages: PhantomData }
    }
}

/// All of them by service, as `build.rs` reads them from `proto/`.
#[allow(dead_code, reason = "the library has no method for calls that only browsers make")]
pub(crate) mod rpc {
    use super::Call;

    include!(concat!(env!("OUT_DIR"), "/calls.rs"));
}

/// Sends an encoded request once, and answers the encoded reply.
pub(crate) async fn send(
    channel: Channel,
    path: &'static str,
    request: Request<Bytes>,
) -> Result<Response<Bytes>, Status> {
    let mut grpc =
        Grpc::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX);
    grpc.ready().await.map_err(|error| Status::unknown(format!("Service was not ready: {error}")))?;
    grpc.unary(request, PathAndQuery::from_static(path), BytesCodec).await
}

/// Leaves a message as it is.
pub struct BytesCodec;

impl Codec for BytesCodec {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for BytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.put(message);
        Ok(())
    }
}

impl Decoder for BytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, frame: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(frame.copy_to_bytes(frame.remaining())))
    }
}
