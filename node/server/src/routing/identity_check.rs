//! Whether a node may go on under the identity in its data directory. A node that was removed, one that the cluster
//! went on without, a copy of a directory beside its original, an emptied directory under an old name: each could vote
//! against what it once acknowledged, or wait for ever. Others are asked before anything is opened, and again while
//! nobody is heard. What the answer is, is read off the meta group's state in `api::internal`.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Weak;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use reckoner_sdk::client::Client;
use reckoner_sdk::trust::credentials::Credentials;
use reckoner_sdk::trust::secret::Secret;
use tokio::time::{sleep, timeout};

use super::context::Context;
use crate::base::config::{Config, Member};
use crate::base::datadir::DataDir;
use crate::base::internal::rpc::internal;
use crate::base::internal::{CheckIdentityReply, CheckIdentityRequest, HelloRequest};

/// How long a node may take to say what it knows; one that does not answer knows nothing.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// Between two rounds of asking while nobody is heard.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// What a node is to the one that is asked, as its reply carries it.
pub const UNKNOWN: u32 = 0;
pub const MEMBER: u32 = 1;
pub const REMOVED: u32 = 2;
pub const RECOVERED: u32 = 3;
pub const RESTORED: u32 = 4;

/// Why a node must not serve from its directory.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Fenced(pub String);

/// What others say, the word that counts most.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum MembershipAnswer {
    Nothing,
    /// The cluster has gone on under another identity.
    Outlived(String),
    /// The node belongs to it, at this address.
    Member {
        address: String,
        seen: bool,
    },
    /// Never taken back.
    Removed(String),
}

/// Asks whether the node may start from `data`, at `address`; it listens where it is `bound`. `founding` is the
/// identity that a founder without one would take.
///
/// # Errors
/// Where another node says that it may not, or another process serves under its identity.
pub async fn at_start(
    config: &Config,
    secret: &Secret,
    data: &DataDir,
    address: &str,
    bound: SocketAddr,
    founding: Option<(u128, u64)>,
) -> Result<(), Fenced> {
    // What is wrong with the directory itself is told by whoever opens it.
    let Ok(known) = data.identity() else { return Ok(()) };
    let own = match &known {
        Some(identity) => identity.cluster_id().ok().map(|cluster| (cluster, identity.node_id)),
        None => founding,
    };
    let Some((cluster, node)) = own else { return Ok(()) };

    // The node may ask every address that it knows, including its own previous one.
    let met = data.others().unwrap_or_default().into_values();
    let members = config.members.iter().map(|member| member.address.clone());
    let mut others: BTreeSet<String> = met.chain(members).chain(config.join.iter().cloned()).collect();
    let before = data.last_address().filter(|before| before != address);
    others.extend(before.clone());
    others.remove(address);
    let others: Vec<String> = others.into_iter().collect();
    let Ok(client) = Client::lazy(&others, Credentials::Node(secret.clone()).into()) else { return Ok(()) };

    // Whoever answers there is not this process, which does not serve yet: its settings were copied with the directory.
    if bound.to_string() != address {
        refuse_duplicate(&client, address, cluster, node, None).await?;
    }
    // Left by a crash, or copied with the directory.
    if let Some(before) = before {
        refuse_duplicate(&client, &before, cluster, node, None).await?;
    }

    // The cluster's membership decides. If nobody answers, the node may start.
    match ask(&client, &others, cluster, node).await {
        MembershipAnswer::Removed(why) | MembershipAnswer::Outlived(why) => Err(Fenced(why)),
        MembershipAnswer::Member { seen: true, .. } if known.is_none() => Err(Fenced(format!(
            "node {node} of cluster {cluster:032x} has run before, but its --data-dir is empty; a node that has lost \
             its data cannot rejoin with the same id; remove the node (reckoner cluster nodes remove {node} --apply), \
             then start it with --join"
        ))),
        MembershipAnswer::Member { address: recorded, .. } if known.is_some() && recorded != address => {
            refuse_duplicate(&client, &recorded, cluster, node, None).await
        }
        MembershipAnswer::Member { .. } | MembershipAnswer::Nothing => Ok(()),
    }
}

/// Asks while the node has not been recognised, and whenever it knows no leader; ends the node where it is told that it
/// does not belong to the cluster any more. Keeps in `data` who the others are.
pub async fn watch(context: Weak<Context>, data: Weak<DataDir>) {
    let (mut is_known, mut written) = (false, Vec::new());
    loop {
        {
            let Some(context) = context.upgrade() else { return };
            if context.stopping.is_cancelled() || context.fatal_error.reason().is_some() {
                return;
            }
            if let Some(data) = data.upgrade() {
                remember(&context, &data, &mut written);
            }
            if !is_known || context.meta.leader().is_none() {
                match look(&context).await {
                    Ok(known) => is_known |= known,
                    Err(Fenced(why)) => return context.fatal_error.fence(&why),
                }
            }
        }
        sleep(WATCH_INTERVAL).await;
    }
}

fn remember(context: &Context, data: &DataDir, written: &mut Vec<Member>) {
    let state = context.meta.state();
    let others = state.nodes().filter(|node| node.id != context.node);
    let others: Vec<Member> = others.map(|node| Member { id: node.id, address: node.address.clone() }).collect();
    // A meta group that is only starting names nobody.
    if others.is_empty() || others == *written {
        return;
    }
    match data.write_others(&others) {
        Ok(()) => *written = others,
        Err(error) => tracing::warn!(%error, "could not save the list of other nodes to peers.json"),
    }
}

async fn look(context: &Context) -> Result<bool, Fenced> {
    let state = context.meta.state();
    let nodes = state.nodes().map(|node| node.address.clone());
    let members = context.members.iter().map(|member| member.address.clone());
    let mut others: BTreeSet<String> = nodes.chain(members).chain(context.config.join.iter().cloned()).collect();
    others.remove(&context.address);
    let others: Vec<String> = others.into_iter().collect();
    match ask(&context.client, &others, context.cluster, context.node).await {
        MembershipAnswer::Removed(why) | MembershipAnswer::Outlived(why) => Err(Fenced(why)),
        MembershipAnswer::Member { address, .. } => {
            if address != context.address {
                refuse_duplicate(&context.client, &address, context.cluster, context.node, Some(context.run)).await?;
            }
            Ok(true)
        }
        MembershipAnswer::Nothing => Ok(false),
    }
}

/// Refuses where another process answers at `address` under the same identity; `run` is this process's own, where it
/// answers there itself.
///
/// # Errors
/// That process.
pub async fn refuse_duplicate(
    client: &Client,
    address: &str,
    cluster: u128,
    node: u64,
    run: Option<u64>,
) -> Result<(), Fenced> {
    let Ok(stub) = client.routes().stub(address) else { return Ok(()) };
    let Ok(Ok(reply)) = timeout(ASK_TIMEOUT, stub.unary(internal::HELLO, HelloRequest {})).await else {
        return Ok(());
    };
    if reply.node != node || reply.cluster[..] != cluster.to_be_bytes() || Some(reply.run) == run {
        return Ok(());
    }
    Err(Fenced(format!(
        "another process is running as node {node} of cluster {cluster:032x} at {address}, so this --data-dir was \
         copied or moved; delete the copied directory, because two processes cannot run as the same node"
    )))
}

async fn ask(client: &Client, addresses: &[String], cluster: u128, node: u64) -> MembershipAnswer {
    let asked = addresses.iter().map(|address| ask_one(client, address, cluster, node));
    join_all(asked).await.into_iter().max().unwrap_or(MembershipAnswer::Nothing)
}

async fn ask_one(client: &Client, address: &str, cluster: u128, node: u64) -> MembershipAnswer {
    let Ok(stub) = client.routes().stub(address) else { return MembershipAnswer::Nothing };
    let request = CheckIdentityRequest { cluster: Bytes::copy_from_slice(&cluster.to_be_bytes()), node };
    match timeout(ASK_TIMEOUT, stub.unary(internal::CHECK_IDENTITY, request)).await {
        Ok(Ok(reply)) => word(reply, address, cluster, node),
        _ => MembershipAnswer::Nothing,
    }
}

fn word(reply: CheckIdentityReply, at: &str, cluster: u128, node: u64) -> MembershipAnswer {
    let anew = "delete this node's --data-dir, then start it with --join to join as a new node";
    match reply.standing {
        MEMBER => MembershipAnswer::Member { address: reply.address, seen: reply.seen },
        REMOVED => MembershipAnswer::Removed(format!(
            "the node at {at} reports that node {node} was removed from cluster {cluster:032x}; {anew}"
        )),
        RECOVERED => MembershipAnswer::Outlived(format!(
            "the node at {at} reports that cluster {cluster:032x} lost its majority and was recovered as the new \
             cluster {}, which does not include node {node}; {anew}",
            reply.cluster
        )),
        RESTORED => MembershipAnswer::Outlived(format!(
            "the node at {at} reports that cluster {cluster:032x} was restored from a backup as the new cluster {}, \
             which does not include node {node}; {anew}",
            reply.cluster
        )),
        _ => MembershipAnswer::Nothing,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_counts_most_and_a_member_before_an_outlived_cluster() {
        let words = |standings: &[u32]| {
            let reply = |standing: &u32| CheckIdentityReply { standing: *standing, ..CheckIdentityReply::default() };
            standings.iter().map(|standing| word(reply(standing), "a:1", 7, 2)).max()
        };
        assert!(matches!(words(&[UNKNOWN, MEMBER, REMOVED, RECOVERED]), Some(MembershipAnswer::Removed(_))));
        assert!(matches!(words(&[RESTORED, MEMBER, UNKNOWN]), Some(MembershipAnswer::Member { .. })));
        assert!(matches!(words(&[UNKNOWN, RECOVERED, 9]), Some(MembershipAnswer::Outlived(_))));
        assert_eq!(words(&[UNKNOWN, 9]), Some(MembershipAnswer::Nothing));
    }
}
