//! The way to another node of the cluster: a channel whose calls say for which cluster they are meant and which node
//! makes them. What the receiver does with it is in `api::guard`.

use reckoner_sdk::grpc::stub::Stub;
use reckoner_sdk::routes::{CLUSTER_KEY, Connector};
use reckoner_sdk::trust::credentials::Credentials;
use reckoner_sdk::trust::secret::Secret;

/// The header in which a node's calls name it.
pub const NODE_KEY: &str = "reckoner-node";

/// TLS in which both sides show that they hold the secret.
pub fn connector(secret: &Secret) -> Connector {
    Connector::tls(Credentials::Node(secret.clone()).tls().ok().flatten().expect("a secret needs nothing else"))
}

/// `stub`, whose calls now come from `node` of `cluster`.
pub fn as_member(stub: Stub, cluster: u128, node: u64) -> Stub {
    let value = |text: String| text.parse().expect("digits are a header's value");
    stub.with_header(CLUSTER_KEY, value(format!("{cluster:032x}"))).with_header(NODE_KEY, value(node.to_string()))
}
