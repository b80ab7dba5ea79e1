//! Failover without waiting: a peer whose process has ended is replaced as leader at once, in every group that it led.
//!
//! Followers wait long before they call a silent leader dead, since on a busy machine everybody is silent at times. A
//! process that ended is not silent, though: its connections break, and its address refuses new ones. Where a peer
//! cannot be told from one that is slow (its machine or the network is gone), the election timeout decides.

use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::TransferLeaderRequest;

use crate::group::{Group, Role, Status};
use crate::host::Host;
use crate::types::NodeId;

/// Looks at a peer's address after its stream broke, and the pause between two: a process that is being ended may close
/// its connections before its listener.
const PROBES: usize = 5;
const PROBE_INTERVAL: Duration = Duration::from_millis(20);

/// Followers stand for election one after the other, so that they do not share the votes between them.
const TURN: Duration = Duration::from_millis(100);

/// How often each may stand before the election timeout takes over.
const ATTEMPTS: u32 = 3;

/// How long the first election of a group may take before it is repeated: votes are flushed, on a busy disk too.
const FIRST_ELECTION: Duration = Duration::from_millis(500);

impl Host {
    /// A stream from `peer` broke. Elects other leaders where that was because its process has ended.
    pub(crate) async fn suspect(&self, peer: NodeId) {
        if !self.inner.suspects.lock().insert(peer) {
            return;
        }
        let led: Vec<(Group, Status)> = self
            .groups()
            .into_iter()
            .map(|group| (group.clone(), group.status()))
            .filter(|(group, status)| is_led_by(status, peer) && !group.is_pledged() && !group.is_in_doubt())
            .collect();
        let address = led.iter().find_map(|(_, status)| status.addresses.get(&peer).cloned());
        if let Some(address) = address
            && self.has_ended(&address).await
        {
            let groups = led.len();
            tracing::info!(
                node = %peer, groups,
                "a node's process has exited; electing new leaders for its Raft groups"
            );
            let elections = led.iter().map(|(group, status)| group.succeed(peer, status));
            self.inner.seeds.scope(join_all(elections)).await;
        }
        self.inner.suspects.lock().remove(&peer);
    }

    async fn has_ended(&self, address: &str) -> bool {
        for _ in 0..PROBES {
            if self.inner.config.transport.is_refused(address).await {
                return true;
            }
            tokio::time::sleep(PROBE_INTERVAL).await;
        }
        false
    }
}

/// Whether this node votes in a group that `peer` leads.
fn is_led_by(status: &Status, peer: NodeId) -> bool {
    status.role == Role::Follower && status.leader.as_ref().is_some_and(|(leader, _)| *leader == peer)
}

impl Group {
    /// Whether somebody leads as far as this replica knows: it does itself, or was sent something by a leader within
    /// the longest wait before an election. Who led last is still named by [`Status::leader`] after it is gone.
    pub fn has_leader(&self, status: &Status) -> bool {
        let lately = Duration::from_millis(self.inner.raft.config().election_timeout_max);
        status.role == Role::Leader || self.inner.heard.lock().is_some_and(|at| at.elapsed() <= lately)
    }

    /// Repeats the first election of a new group. Members open the group one after the other, and a vote that was asked
    /// for too early is lost; without this the group would wait a whole election timeout for its first leader.
    pub(crate) async fn stand_until_led(&self) {
        let raft = &self.inner.raft;
        let mut pause = FIRST_ELECTION;
        while pause < Duration::from_millis(raft.config().election_timeout_min) {
            tokio::time::sleep(pause).await;
            if self.status().role != Role::Candidate || raft.trigger().elect(true).await.is_err() {
                return;
            }
            pause *= 2;
        }
    }

    /// Stops protecting a leader that is gone, and stands for election when it is this node's turn.
    async fn succeed(&self, gone: NodeId, status: &Status) {
        let raft = &self.inner.raft;
        let vote = raft.metrics().borrow_watched().vote;
        // A transfer to the leader itself makes nobody stand: it only ends the lease, in which followers refuse votes.
        if raft.handle_transfer_leader(TransferLeaderRequest::new(vote, gone, None)).await.is_err() {
            return;
        }

        // Groups begin with different nodes, so that the leaders spread.
        let others: Vec<NodeId> = status.voters.iter().copied().filter(|node| *node != gone).collect();
        let Some(own) = others.iter().position(|node| *node == *raft.node_id()) else { return };
        let first = self.id().0 as usize % others.len();
        let turn = (own + others.len() - first) % others.len();
        let mut pause = TURN * turn as u32 + PROBE_INTERVAL;
        for _ in 0..ATTEMPTS {
            tokio::time::sleep(pause).await;
            if !is_led_by(&self.status(), gone) || raft.trigger().elect(true).await.is_err() {
                return;
            }
            pause = TURN * others.len() as u32;
        }
    }
}
