//! Single attempts to call the cluster: the HTTP API for usage, over the client's connections, and the cluster's id.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{RoutesRequest, rpc};
use tonic::body::Body;
use tonic::codegen::http::{self, HeaderValue, header};
use tower::ServiceExt as _;

use super::decode::Kind;

/// A node that takes longer to name its cluster is not waited for.
const ID_TIMEOUT: Duration = Duration::from_secs(5);

/// An HTTP response.
#[derive(Clone, Debug)]
pub struct Reply {
    pub status: u16,
    pub retry_after: Option<Duration>,
    pub body: Bytes,
}

/// Where usage is sent. Tests script the replies.
pub trait UsageApi {
    /// Sends JSON objects, separated by commas, in one request.
    async fn post(&self, kind: Kind, items: &str) -> Result<Reply, Error>;
}

/// The cluster that the consumer started with.
pub struct Cluster {
    pub client: Client,
    pub id: String,
    pub producer: String,
    pub is_strict: bool,
}

impl Cluster {
    /// Fails for good if another cluster has taken this one's place. The HTTP API does not check that itself.
    pub async fn check_id(&self) -> Result<(), Error> {
        let routes = self.client.routes();
        let address = routes.any();
        let mut request = tonic::Request::new(RoutesRequest {});
        routes.mark(&mut request);
        // Without the expected id, a restored cluster answers with its own instead of an error.
        request.metadata_mut().remove(reckoner_sdk::routes::CLUSTER_KEY);
        let stub = routes.stub(&address)?;
        let call = async { stub.unary(rpc::cluster::ROUTES, request).await.map_err(|own| Error::from_status(&own)) };
        let reply = self.attempt(&address, ID_TIMEOUT, call).await?;
        if reply.cluster != self.id {
            return Err(restore_error(&self.id, &reply.cluster));
        }
        routes.learn(&reply)
    }

    /// Bounds a call in time, and steers later calls away from a node that did not answer.
    async fn attempt<T>(
        &self,
        address: &str,
        timeout: Duration,
        call: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let silence = |_| Err(Error::unavailable(format!("{address} did not respond within {} s", timeout.as_secs())));
        let result = tokio::time::timeout(timeout, call).await.unwrap_or_else(silence);
        self.client.routes().heard(address, !result.as_ref().is_err_and(Error::retryable));
        result
    }
}

impl UsageApi for Cluster {
    async fn post(&self, kind: Kind, items: &str) -> Result<Reply, Error> {
        let (path, media_type, body) = match kind {
            Kind::Event => (
                format!("/v1/events?verdicts=problems&status=200&strict={}", self.is_strict),
                "application/cloudevents-batch+json",
                format!("[{items}]"),
            ),
            Kind::Row => (
                "/v1/usage?verdicts=problems&status=200".to_owned(),
                "application/json",
                format!(r#"{{"producer":{},"rows":[{items}]}}"#, serde_json::Value::from(&*self.producer)),
            ),
        };
        let routes = self.client.routes();
        let mut credentials = tonic::Request::new(());
        routes.mark(&mut credentials);
        let mut request = http::Request::post(path).body(Body::new(Full::from(body))).expect("the paths are valid");
        *request.headers_mut() = credentials.into_parts().0.into_headers();
        request.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));

        let address = routes.any();
        let channel = routes.stub(&address)?.into_channel();
        let call = async {
            let response = channel.oneshot(request).await.map_err(|error| unreachable_node(&address, &error))?;
            let (parts, body) = response.into_parts();
            let body = body.collect().await.map_err(|error| unreachable_node(&address, &error))?.to_bytes();
            let seconds = parts.headers.get(header::RETRY_AFTER).and_then(|own| own.to_str().ok()?.parse::<u16>().ok());
            let retry_after = seconds.map(|seconds| Duration::from_secs(seconds.into()));
            Ok(Reply { status: parts.status.as_u16(), retry_after, body })
        };
        self.attempt(&address, self.client.config().deadline, call).await
    }
}

/// The offsets were committed for the cluster `before`, but the cluster is `now`.
pub fn restore_error(before: &str, now: &str) -> Error {
    Error::invalid(format!(
        "the cluster was restored or replaced: the group's offsets are for cluster {before}, but this is cluster {now}, \
         which may lack usage from before those offsets; check --endpoint, then run the command with --rewind-to \
         earliest, or with a time before the backup (records that the cluster has are not counted again)"
    ))
}

fn unreachable_node(address: &str, mut cause: &dyn std::error::Error) -> Error {
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    Error::unavailable(format!("cannot reach the node at {address}: {cause}"))
}
