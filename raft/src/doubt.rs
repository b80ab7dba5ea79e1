//! Replicas that may lack a part of what they acknowledged: a log that was damaged, a directory that is an older copy.
//!
//! Such a replica could vote for a leader without entries that are committed because it had them. So it takes part in
//! nothing until all other voters have said where their logs end and whom they follow. What was committed is in one of
//! these logs; from then on the replica gives its vote to nobody who has less, as one that was let go does.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::raft::VoteRequest;

use crate::error::Error;
use crate::group::{Group, Role, Status};
use crate::host::Host;
use crate::machine::on_worker;
use crate::net::transport::Lane;
use crate::offline;
use crate::store::journal::{self, Change, Journal};
use crate::store::log::LOST_END;
use crate::types::{GroupId, LogId, NodeId, Vote};
use crate::wire::proto::peer_reply::Answer;
use crate::wire::proto::peer_request::Call;
use crate::wire::{self, proto};

/// Between two rounds of asking.
const ASK_INTERVAL: Duration = Duration::from_millis(500);
/// Time for a peer to say where its log ends.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

type LogEnds = BTreeMap<NodeId, proto::LogEnd>;

impl Host {
    /// Marks every group of this node as one that may lack a part of its log, or all of it. Before any is opened.
    /// Groups of which nothing is left are in doubt as well, until [`Host::knows_its_groups`].
    ///
    /// # Errors
    /// [`Error::Storage`] when the disk refuses.
    pub async fn doubt_all(&self) -> Result<(), Error> {
        let snapshots = self.inner.config.snapshots.clone();
        let known = on_worker(self.inner.config.workers.as_ref(), move || snapshots.groups()).await;
        let groups: BTreeSet<GroupId> =
            known.map_err(Error::storage)?.into_iter().chain(self.stored_groups()).collect();
        for group in groups {
            self.doubt(group, Vec::new()).await?;
        }
        self.inner.lost_groups.send_replace(true);
        Ok(())
    }

    /// Every group that was here was opened again: the next ones that begin here are new.
    pub fn knows_its_groups(&self) {
        self.inner.lost_groups.send_replace(false);
    }

    /// Returns after [`Host::knows_its_groups`], and at once where no group was in doubt.
    pub async fn until_groups_known(&self) {
        // The sender lives as long as this host.
        let _ = self.inner.lost_groups.subscribe().wait_for(|lost| !*lost).await;
    }

    /// Whether a group of which nothing is left here may have been here. One alone has nobody to ask.
    pub(crate) fn may_have_lost_groups(&self) -> bool {
        *self.inner.lost_groups.borrow() && !self.inner.caller.met.lock().is_empty()
    }

    /// Closes `group` and removes its log, of which a part is damaged. Its vote stays where it can be read.
    ///
    /// # Errors
    /// [`Error::Storage`] when the disk refuses.
    pub async fn forget_log(&self, group: GroupId) -> Result<(), Error> {
        self.close(group).await?;
        let busy = self.reserve(group, false)?;
        let journal = &self.inner.config.journal;
        // Behind whatever was submitted before the group was closed.
        journal::write(journal.as_ref(), group, Vec::new()).await.map_err(Error::storage)?;
        let vote = journal.load(group).ok().and_then(|stored| stored.vote);
        let changes = std::iter::once(Change::Forget).chain(vote.map(Change::Vote));
        self.doubt(group, changes.collect()).await?;
        drop(busy);
        Ok(())
    }

    async fn doubt(&self, group: GroupId, mut changes: Vec<Change>) -> Result<(), Error> {
        let journal = &self.inner.config.journal;
        changes.push(Change::Pledged(wire::record_out(journal.formats(), &wire::position_out(&LOST_END))));
        journal::write(journal.as_ref(), group, changes).await.map_err(Error::storage)
    }

    /// Asks the other voters until all have answered, beside everything else. Where none of the `founders` of a new
    /// group has begun either, it is founded then.
    pub(crate) fn end_doubt(&self, group: &Group, founders: Option<BTreeMap<NodeId, String>>) {
        let (host, own) = (Arc::downgrade(&self.inner), Arc::downgrade(&group.inner));
        let asking = async move {
            while let (Some(inner), Some(own)) = (host.upgrade(), own.upgrade()) {
                let (host, group) = (Host { inner }, Group { inner: own });
                if group.status().role == Role::Stopped {
                    return;
                }
                if host.ask_all(&group, founders.as_ref()).await {
                    return if let Some(members) = founders {
                        host.found(&group, members)
                    };
                }
                drop((host, group));
                tokio::time::sleep(ASK_INTERVAL).await;
            }
        };
        tokio::spawn(self.inner.seeds.scope(asking));
    }

    /// One round; true once the doubt is over.
    async fn ask_all(&self, group: &Group, founders: Option<&BTreeMap<NodeId, String>>) -> bool {
        let status = group.status();
        let mut voters = voters_of(&status);
        if voters.is_empty() {
            // Nothing is left, not even who the voters are.
            let met = self.inner.caller.met.lock().clone();
            let told = self.ask_ends(group.id(), &met).await;
            let known = told.into_values().flat_map(|end| end.voters);
            voters = known.map(|member| (NodeId(member.node), member.address)).collect();
        }
        if let Some(founders) = founders.filter(|_| voters.is_empty()) {
            voters = founders.clone();
        }
        let is_alone = voters.keys().eq([&self.node()]);
        voters.remove(&self.node());
        if voters.is_empty() && !is_alone {
            return false;
        }
        let mut ends = self.ask_ends(group.id(), &voters).await;
        if ends.len() < voters.len() {
            return false;
        }

        // The membership may have changed in the part of the log that was lost.
        let mut added = newest_voters(&ends);
        added.retain(|node, _| *node != self.node() && !ends.contains_key(node));
        ends.extend(self.ask_ends(group.id(), &added).await);

        // Whoever asked for its vote before it was lost must not be betrayed: it follows whoever is newest.
        let votes = ends.values().filter_map(|end| end.vote.as_ref()).map(wire::vote_in);
        let newest = votes.max_by_key(|vote| (vote.leader_id.term, vote.committed));
        if let Some(vote) = newest {
            let mut call = VoteRequest::new(Vote { committed: false, ..vote }, Some(LOST_END));
            call.leadership_transfer = true;
            if let Err(error) = group.inner.raft.vote(call).await {
                tracing::debug!(group = %group.id(), %error, "could not adopt the latest vote");
                return false;
            }
        }
        let end = committed_bound(self.node(), &ends);
        match group.end_doubt(end).await {
            Ok(()) => {
                tracing::info!(group = %group.id(), ?end, "the replica has rejoined its Raft group");
                true
            }
            Err(error) => {
                tracing::warn!(group = %group.id(), %error, "could not record where this replica's log ends; retrying");
                false
            }
        }
    }

    /// Nothing for a node that does not answer.
    async fn ask_ends(&self, group: GroupId, nodes: &BTreeMap<NodeId, String>) -> LogEnds {
        let ends = join_all(nodes.iter().map(|(node, address)| self.ask_end(group, *node, address))).await;
        nodes.keys().zip(ends).filter_map(|(node, end)| Some((*node, end?))).collect()
    }

    async fn ask_end(&self, group: GroupId, node: NodeId, address: &str) -> Option<proto::LogEnd> {
        let call = Call::LogEndWanted(proto::LogEndWanted {});
        let answer = self.inner.caller.call(node, address, group, Lane::Liveness, call, ASK_TIMEOUT).await;
        match answer {
            Ok(Answer::LogEnd(end)) => Some(end),
            Ok(_) => None,
            Err(error) => {
                tracing::debug!(%group, %node, %error, "could not find out from another node where its log ends");
                None
            }
        }
    }

    /// Tells a replica in doubt where the log ends here. A leader sends it again what it lacks, though it had it
    /// before.
    pub(crate) async fn tell_end(&self, group: &Group, to: NodeId) -> Answer {
        let raft = &group.inner.raft;
        // Only the leader can, and only for a member.
        let _ = self.inner.seeds.scope(raft.trigger().allow_next_revert(&to, true)).await;
        let (vote, last) = (group.inner.log.vote(), group.inner.log.last());
        let (vote, last) = (vote.as_ref().map(wire::vote_out), last.as_ref().map(wire::position_out));
        let voters = voters_of(&group.status()).into_iter();
        let voters = voters.map(|(node, address)| proto::Member { node: node.0, address }).collect();
        Answer::LogEnd(proto::LogEnd { vote, last, voters })
    }
}

/// Where the log of a group ends that is closed, since its state is lost or being rebuilt: what it acknowledged is in
/// its log all the same, and others may wait for it. `None` where there is no log of it.
pub(crate) fn stored_end(group: GroupId, journal: &dyn Journal) -> io::Result<Option<proto::LogEnd>> {
    let stored = journal.load(group)?;
    if stored.vote.is_none() {
        return Ok(None);
    }
    let formats = journal.formats();
    let vote = stored.vote.map(|bytes| wire::record_in::<proto::Vote>(formats, &bytes, "vote")).transpose()?;
    let purged = stored.purged.map(|bytes| wire::record_in::<proto::LogPosition>(formats, &bytes, "purge mark"));
    let last = offline::last_entry(group, journal, &stored.entries)?.map(offline::position_out);
    Ok(Some(proto::LogEnd { vote, last: last.or(purged.transpose()?), voters: Vec::new() }))
}

/// A position that no committed entry follows, given the logs of the other replicas.
///
/// A majority of the newest membership holds every committed entry, so its voters suffice once all have answered.
/// A learner may have more. It cannot be elected, so waiting for its entries could leave the group without a leader.
fn committed_bound(own: NodeId, ends: &LogEnds) -> Option<LogId> {
    let voters = newest_voters(ends);
    let of_voters: Option<Vec<_>> = voters.keys().filter(|node| **node != own).map(|node| ends.get(node)).collect();
    let relevant = of_voters.filter(|ends| !ends.is_empty()).unwrap_or_else(|| ends.values().collect());
    relevant.into_iter().filter_map(last_of).max()
}

/// The voters according to the most advanced log.
fn newest_voters(ends: &LogEnds) -> BTreeMap<NodeId, String> {
    let voters = ends.values().max_by_key(|end| last_of(end)).into_iter().flat_map(|end| &end.voters);
    voters.map(|member| (NodeId(member.node), member.address.clone())).collect()
}

fn last_of(end: &proto::LogEnd) -> Option<LogId> {
    end.last.as_ref().map(wire::position_in)
}

fn voters_of(status: &Status) -> BTreeMap<NodeId, String> {
    let known = status.addresses.iter().filter(|(node, _)| status.voters.contains(node));
    known.map(|(node, address)| (*node, address.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LeaderTerm;

    /// The bound for node 1, from each other node's number, last index and voters.
    fn bound(logs: &[(u64, u64, &[u64])]) -> Option<u64> {
        let ends = logs.iter().map(|(node, index, voters)| {
            let last = Some(wire::position_out(&LogId { leader_id: LeaderTerm { term: 1 }, index: *index }));
            let voters = voters.iter().map(|node| proto::Member { node: *node, address: String::new() }).collect();
            (NodeId(*node), proto::LogEnd { vote: None, last, voters })
        });
        committed_bound(NodeId(1), &ends.collect()).map(|end| end.index)
    }

    #[test]
    fn entries_that_only_a_learner_has_are_not_awaited() {
        assert_eq!(bound(&[(2, 7, &[1, 2]), (3, 9, &[1, 2])]), Some(7));
        assert_eq!(bound(&[(2, 7, &[1, 2, 3]), (3, 9, &[1, 2])]), Some(7));
    }

    #[test]
    fn entries_that_may_be_committed_are_awaited() {
        assert_eq!(bound(&[(2, 7, &[1, 2]), (3, 9, &[1, 2, 3])]), Some(9), "node 3 became a voter");
        assert_eq!(bound(&[(2, 7, &[1, 2, 4]), (3, 9, &[1, 2, 4])]), Some(9), "node 4 has not answered");
        assert_eq!(bound(&[(2, 7, &[1]), (3, 9, &[1])]), Some(9), "node 1 committed alone");
        assert_eq!(bound(&[(2, 7, &[1, 2]), (3, 9, &[])]), Some(9), "a closed replica names no voters");
    }
}
