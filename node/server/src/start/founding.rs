//! Gives the nodes of the `members` setting the id of their new cluster.
//!
//! The id is random, so that a cluster that is founded again at the same addresses is another cluster to backups, usage
//! archives and payment providers. The member with the lowest id draws it, and the others ask for it.

use std::time::Duration;

use futures::future::join_all;
use reckoner_cluster::routing::identity_check::Fenced;
use reckoner_runtime::config::{Config, Member};
use reckoner_runtime::internal::HelloRequest;
use reckoner_runtime::internal::rpc::internal;
use reckoner_sdk::client::Client;
use reckoner_sdk::trust::credentials::Credentials;
use reckoner_sdk::trust::secret::Secret;
use tokio::time::{sleep, timeout};

const ASK_INTERVAL: Duration = Duration::from_millis(200);
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// Waits until another member knows the cluster's id. `None` if this node has to draw it.
///
/// # Errors
/// Another member's address belongs to a cluster with other founders.
pub async fn ask_members(config: &Config, secret: &Secret) -> Result<Option<u128>, Fenced> {
    let others = config.members.iter().filter(|member| member.id != config.own_id());
    let addresses = Vec::from_iter(others.clone().map(|member| member.address.clone()));
    let Ok(client) = Client::lazy(&addresses, Credentials::Node(secret.clone()).into()) else { return Ok(None) };
    let first = others.map(|member| member.id).min().filter(|id| *id < config.own_id());
    if let Some(first) = first {
        tracing::info!("waiting for member {first} to create the cluster");
    }

    let founders = Member::fingerprint(&config.members);
    let hello = async |address: &String| {
        let stub = client.routes().stub(address).ok()?;
        let reply = timeout(ASK_TIMEOUT, stub.unary(internal::HELLO, HelloRequest {})).await.ok()?.ok()?;
        let is_ours = reply.founders[..] == founders || reply.cluster[..] == founders;
        Some((is_ours, u128::from_be_bytes(reply.cluster[..].try_into().ok()?), address.clone()))
    };
    loop {
        match join_all(addresses.iter().map(hello)).await.into_iter().flatten().max() {
            Some((true, cluster, _)) => return Ok(Some(cluster)),
            Some((false, cluster, address)) => {
                return Err(Fenced(format!(
                    "the node at {address} belongs to cluster {cluster:032x}, which these `members` did not create; \
                     to join it, remove the settings `members` and `node_id`, and start this node with --join"
                )));
            }
            None if first.is_none() => return Ok(None),
            None => sleep(ASK_INTERVAL).await,
        }
    }
}
