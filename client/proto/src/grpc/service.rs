//! The server's end: a service is a table from the paths of its calls to functions over encoded messages. The generated
//! code fills the table; who may call is the node's business.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt as _, stream};
use prost::Message;
use tonic::codegen::{BoxStream, http};
use tonic::server::Grpc;
use tonic::service::{AxumBody, Routes};
use tonic::{Request, Response, Status, Streaming};
use tower::service_fn;

use super::codec::{BytesCodec, decode};

/// The encoded replies of a call. On the wire, one reply is a stream of one.
pub type Replies = Result<Response<BoxStream<Bytes>>, Status>;

/// A function of `T` that answers one call.
pub enum Method<T> {
    OneRequest(for<'a> fn(&'a T, Request<Bytes>) -> BoxFuture<'a, Replies>),
    RequestStream(for<'a> fn(&'a T, Request<Streaming<Bytes>>) -> BoxFuture<'a, Replies>),
}

/// The sizes of the largest messages, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct MessageLimits {
    pub request_bytes: usize,
    pub reply_bytes: usize,
}

/// A service with all its calls.
pub struct Service {
    /// `package.Service`
    name: &'static str,
    handlers: Vec<(&'static str, Handler)>,
}

/// A [`Method`] that is bound to its `T`.
type Handler = Arc<dyn Fn(IncomingRequest) -> BoxFuture<'static, Replies> + Send + Sync>;

enum IncomingRequest {
    Network(Box<Request<Streaming<Bytes>>>),
    Local(Request<Bytes>),
}

/// Calls the services of this process without gRPC framing.
#[doc(hidden)]
pub struct LocalServices(BTreeMap<&'static str, Handler>);

impl LocalServices {
    pub fn new(services: &[Service]) -> LocalServices {
        LocalServices(services.iter().flat_map(|service| service.handlers.clone()).collect())
    }

    /// The request keeps its extensions.
    pub async fn call(&self, path: &str, request: Request<Bytes>) -> Replies {
        self.0.get(path).ok_or_else(|| unknown_method(path))?(IncomingRequest::Local(request)).await
    }
}

fn unknown_method(path: &str) -> Status {
    Status::unimplemented(format!("unknown gRPC method {path}"))
}

impl Service {
    /// The service `name`, in which `server` answers each path with its method.
    pub fn new<T: Send + Sync + 'static>(
        name: &'static str,
        server: T,
        methods: Vec<(&'static str, Method<T>)>,
    ) -> Service {
        let server = Arc::new(server);
        Service { name, handlers: methods.into_iter().map(|(path, method)| (path, bind(&server, method))).collect() }
    }

    /// `routes` with this service among them. A call that it does not know gets UNIMPLEMENTED.
    pub fn add_to(self, routes: Routes, limits: MessageLimits) -> Routes {
        let (paths, service) = (format!("/{}/{{*call}}", self.name), Arc::new(self));
        let answer = move |request| {
            let service = service.clone();
            async move { Ok::<_, Infallible>(service.answer(request, limits).await) }
        };
        routes.into_axum_router().route_service(&paths, service_fn(answer)).into()
    }

    async fn answer(
        &self,
        request: http::Request<AxumBody>,
        limits: MessageLimits,
    ) -> http::Response<tonic::body::Body> {
        let mut grpc = Grpc::new(BytesCodec)
            .max_decoding_message_size(limits.request_bytes)
            .max_encoding_message_size(limits.reply_bytes);
        match self.handlers.iter().find(|(path, _)| *path == request.uri().path()) {
            Some((_, handler)) => {
                grpc.streaming(service_fn(|request| handler(IncomingRequest::Network(Box::new(request)))), request)
                    .await
            }
            None => unknown_method(request.uri().path()).into_http(),
        }
    }
}

/// tonic would pass over further messages, and their sender would take the one reply for all.
async fn only_message(request: Request<Streaming<Bytes>>) -> Result<Request<Bytes>, Status> {
    let (metadata, extensions, mut messages) = request.into_parts();
    match (messages.message().await?, messages.message().await?) {
        (Some(message), None) => Ok(Request::from_parts(metadata, extensions, message)),
        _ => Err(Status::invalid_argument("this call accepts exactly one request message; nothing was changed")),
    }
}

fn bind<T: Send + Sync + 'static>(server: &Arc<T>, method: Method<T>) -> Handler {
    let bound = Arc::new((server.clone(), method));
    Arc::new(move |request| {
        let bound = bound.clone();
        Box::pin(async move {
            let (server, method) = &*bound;
            let answer = match (method, request) {
                (Method::OneRequest(method), IncomingRequest::Local(request)) => method(server, request),
                (Method::OneRequest(method), IncomingRequest::Network(request)) => {
                    method(server, only_message(*request).await?)
                }
                (Method::RequestStream(method), IncomingRequest::Network(request)) => method(server, *request),
                (Method::RequestStream(_), IncomingRequest::Local(_)) => {
                    return Err(Status::unimplemented("this call needs gRPC"));
                }
            };
            answer.await
        })
    })
}

/// The request with its message decoded.
pub fn one_request<M: Message + Default>(request: Request<Bytes>) -> Result<Request<M>, Status> {
    let (metadata, extensions, bytes) = request.into_parts();
    Ok(Request::from_parts(metadata, extensions, decode(bytes)?))
}

/// The request with each of its messages decoded as it comes.
pub fn request_stream<M: Message + Default + 'static>(
    request: Request<Streaming<Bytes>>,
) -> Result<Request<BoxStream<M>>, Status> {
    Ok(request.map(|messages| messages.map(|bytes| decode(bytes?)).boxed()))
}

/// The reply, encoded.
pub fn one_reply<R: Message>(reply: Response<R>) -> Response<BoxStream<Bytes>> {
    reply.map(|message| stream_of(message.encode_to_vec()))
}

/// The replies, each encoded as it goes.
pub fn reply_stream<R: Message + 'static>(replies: Response<BoxStream<R>>) -> Response<BoxStream<Bytes>> {
    replies.map(|messages| messages.map(|message| Ok(message?.encode_to_vec().into())).boxed())
}

fn stream_of(message: Vec<u8>) -> BoxStream<Bytes> {
    Box::pin(stream::iter([Ok(message.into())]))
}
