//! The way to another node of the cluster: a channel whose calls say for which cluster they are meant and which node
//! makes them. What the receiver does with it is in `api::guard`.

use reckoner_client::routes::{CLUSTER_KEY, Connector};
use reckoner_client::trust::credentials::Credentials;
use reckoner_client::trust::secret::Secret;
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Request, Status};

/// The header in which a node's calls name it.
pub const NODE_KEY: &str = "reckoner-node";

/// A channel to another node.
pub type PeerChannel = InterceptedService<Channel, CallerIdentity>;

/// TLS in which both sides show that they hold the secret.
pub fn connector(secret: &Secret) -> Connector {
    Connector::tls(Credentials::Node(secret.clone()).tls().ok().flatten().expect("a secret needs nothing else"))
}

/// What is added to each call.
#[derive(Clone, Debug)]
pub struct CallerIdentity {
    cluster: AsciiMetadataValue,
    node: AsciiMetadataValue,
}

impl CallerIdentity {
    pub fn new(cluster: u128, node: u64) -> CallerIdentity {
        let value = |text: String| text.parse().expect("digits are a header's value");
        CallerIdentity { cluster: value(format!("{cluster:032x}")), node: value(node.to_string()) }
    }
}

impl Interceptor for CallerIdentity {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        request.metadata_mut().insert(CLUSTER_KEY, self.cluster.clone());
        request.metadata_mut().insert(NODE_KEY, self.node.clone());
        Ok(request)
    }
}
