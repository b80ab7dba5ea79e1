//! Whether a node may go on under the identity in its data directory. A node that was removed, one that the cluster
//! went on without, a copy of a directory beside its original, an emptied directory under an old name: each could vote
//! against what it once acknowledged, or wait for ever. Others are asked before anything is opened, and again while
//! nobody is heard. What the answer is, is read off the meta group's state in `api::internal`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use reckoner_runtime::config::{Config, Member};
use reckoner_runtime::datadir::DataDir;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{CheckIdentityReply, CheckIdentityRequest, HelloRequest};
use reckoner_runtime::workers;
use reckoner_sdk::client::Client;
use reckoner_sdk::trust::credentials::Credentials;
use reckoner_sdk::trust::secret::Secret;
use tokio::time::timeout;

use super::context::Context;

/// How long a node may take to say what it knows; one that does not answer knows nothing.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// Between two rounds of asking while nobody is heard.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// A node reports a new generation of its data directory after so many rounds.
const GENERATION_ROUNDS: u64 = 5;

pub const ROLLED_BACK: &str = "the other nodes remember a later state of this data directory, so it was rolled back";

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
/// identity that a founder without one would take. Returns the generation that the others remember, if it is later.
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
) -> Result<Option<u64>, Fenced> {
    // What is wrong with the directory itself is told by whoever opens it.
    let Ok(known) = data.identity() else { return Ok(None) };
    let own = match &known {
        Some(identity) => identity.cluster_id().ok().map(|cluster| (cluster, identity.node_id)),
        None => founding,
    };
    let Some((cluster, node)) = own else { return Ok(None) };

    // The node may ask every address that it knows, including its own previous one.
    let met = data.others().unwrap_or_default().into_values();
    let members = config.members.iter().map(|member| member.address.clone());
    let mut others: BTreeSet<String> = met.chain(members).chain(config.join.iter().cloned()).collect();
    let before = data.last_address().filter(|before| before != address);
    others.extend(before.clone());
    others.remove(address);
    let others: Vec<String> = others.into_iter().collect();
    let Ok(client) = Client::lazy(&others, Credentials::Node(secret.clone()).into()) else { return Ok(None) };

    // Whoever answers there is not this process, which does not serve yet: its settings were copied with the directory.
    if bound.to_string() != address {
        refuse_duplicate(&client, address, cluster, node, None).await?;
    }
    // Left by a crash, or copied with the directory.
    if let Some(before) = before {
        refuse_duplicate(&client, &before, cluster, node, None).await?;
    }

    // The cluster's membership decides. If nobody answers, the node may start.
    let stored = data.generations();
    let (answer, generation) = ask(&client, &others, (cluster, node), &stored).await;
    let later = (generation > stored.get(&node).copied().unwrap_or_default()).then_some(generation);
    match answer {
        MembershipAnswer::Removed(why) | MembershipAnswer::Outlived(why) => Err(Fenced(why)),
        MembershipAnswer::Member { seen: true, .. } if known.is_none() => Err(Fenced(format!(
            "node {node} of cluster {cluster:032x} has run before, but its --data-dir is empty; a node that has lost \
             its data cannot rejoin with the same id; remove the node (reckoner cluster nodes remove {node} --apply), \
             then start it with --join"
        ))),
        MembershipAnswer::Member { address: recorded, .. } => {
            if known.is_some() && recorded != address {
                refuse_duplicate(&client, &recorded, cluster, node, None).await?;
            }
            Ok(later)
        }
        MembershipAnswer::Nothing => Ok(later),
    }
}

/// Asks while the node has not been recognised, whenever it knows no leader, and with each new generation. Ends the
/// node if it no longer belongs to the cluster. Keeps in `data` who the others are, and their generations.
pub async fn watch(context: Weak<Context>, data: Weak<DataDir>) {
    let (mut is_known, mut is_reported, mut written, mut next_generation) = (false, false, Vec::new(), 0);
    let mut stored = data.upgrade().map(|data| data.generations()).unwrap_or_default();
    for round in 0.. {
        let rollback = {
            let Some(context) = context.upgrade() else { return };
            if context.stopping.is_cancelled() || context.fatal_error.reason().is_some() {
                return;
            }
            // A node that runs alone must not overtake the generation that the stopped ones remember.
            let is_new_generation = is_reported && round >= next_generation;
            if is_new_generation {
                next_generation = round + GENERATION_ROUNDS;
            }
            if let Some(data) = data.upgrade() {
                remember(&context, &data, &mut written);
                if let Err(why) = store_generations(&context, data, &mut stored, is_new_generation).await {
                    return context.fatal_error.raise(&why);
                }
            }
            let own = context.generations.of(context.node).max(stored.get(&context.node).copied().unwrap_or_default());
            if !is_known || !is_reported || is_new_generation || context.meta.leader().is_none() {
                let answer = tokio::select! {
                    biased;
                    answer = look(&context, &stored) => answer,
                    () = context.generations.exceeds(context.node, own) => Ok(true),
                };
                match answer {
                    Ok(known) => (is_known, is_reported) = (is_known || known, known),
                    Err(Fenced(why)) => return context.fatal_error.fence(&why),
                }
            }
            context.generations.exceeds(context.node, own)
        };
        let _ = timeout(WATCH_INTERVAL, rollback).await;
    }
}

/// Brings the `stored` generations up to date. A node without peers has nobody to report to.
///
/// # Errors
/// The directory turns out to be rolled back. The node must stop, because only a start puts its logs in doubt.
async fn store_generations(
    context: &Context,
    data: Arc<DataDir>,
    stored: &mut BTreeMap<u64, u64>,
    raises_own: bool,
) -> Result<(), String> {
    if context.generations.of(context.node) > stored.get(&context.node).copied().unwrap_or_default()
        && !data.may_be_old()
    {
        data.doubt().map_err(|error| error.to_string())?;
        return Err(format!("{ROLLED_BACK}; start the node again, and it will catch up before it votes"));
    }
    context.generations.learn(stored.clone());
    let mut all = context.generations.all();
    *all.entry(context.node).or_default() += u64::from(raises_own);
    if all != *stored && context.meta.state().nodes().count() != 1 {
        match workers::run(context.workers.as_ref(), move || data.write_generations(&all).map(|()| all)).await {
            Ok(Ok(all)) => *stored = all,
            _ => tracing::debug!("could not store the generation of the data directory"),
        }
    }
    Ok(())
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

async fn look(context: &Context, stored: &BTreeMap<u64, u64>) -> Result<bool, Fenced> {
    let state = context.meta.state();
    let nodes = state.nodes().map(|node| node.address.clone());
    let members = context.members.iter().map(|member| member.address.clone());
    let mut others: BTreeSet<String> = nodes.chain(members).chain(context.config.join.iter().cloned()).collect();
    others.remove(&context.address);
    let others: Vec<String> = others.into_iter().collect();
    let (answer, generation) = ask(&context.client, &others, (context.cluster, context.node), stored).await;
    context.generations.learn([(context.node, generation)]);
    match answer {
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

/// The answer that counts most, and the highest generation that is remembered of the node.
async fn ask(
    client: &Client,
    addresses: &[String],
    (cluster, node): (u128, u64),
    stored: &BTreeMap<u64, u64>,
) -> (MembershipAnswer, u64) {
    let generations = stored.clone().into_iter().collect();
    let request = CheckIdentityRequest { cluster: Bytes::copy_from_slice(&cluster.to_be_bytes()), node, generations };
    let ask_one = async |address: &String| {
        let stub = client.routes().stub(address).ok()?;
        let reply = timeout(ASK_TIMEOUT, stub.unary(internal::CHECK_IDENTITY, request.clone())).await.ok()?.ok()?;
        Some((reply.generation, word(reply, address, cluster, node)))
    };
    let (generations, answers): (Vec<_>, Vec<_>) =
        join_all(addresses.iter().map(ask_one)).await.into_iter().flatten().unzip();
    (answers.into_iter().max().unwrap_or(MembershipAnswer::Nothing), generations.into_iter().max().unwrap_or_default())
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
