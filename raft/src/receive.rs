//! What a peer's call does here: finds the group and asks openraft; takes in snapshots that are shipped to this node.
//!
//! The identity of cluster and node is checked first, so that a reused address cannot join by accident.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use openraft::raft::AppendEntriesResponse;
use tokio::time::Instant;

use crate::applier::snapshot_of;
use crate::doubt::stored_end;
use crate::formats::Malformed;
use crate::group::Group;
use crate::host::Host;
use crate::incoming_snapshots::Transfer;
use crate::machine::on_worker;
use crate::refused_call::RefusedCall;
use crate::store::pages::Tally;
use crate::store::snapshot::StoredSnapshot;
use crate::types::{GroupId, NodeId, Vote};
use crate::wire;
use crate::wire::proto::peer_reply::Answer;
use crate::wire::proto::peer_request::Call;
use crate::wire::proto::{self, PeerReply, PeerRequest, RefusalCode};

/// Terms that a call may be ahead. Elections without end reach them in thousands of years; a damaged call that took a
/// group to the last term there is would leave none for the next leader.
const TERMS_AHEAD_MAX: u64 = 1 << 40;

impl Host {
    /// Carries out a peer's call. Never fails: what is wrong travels back as a refusal.
    pub async fn handle(&self, request: PeerRequest) -> PeerReply {
        let (group, from) = (request.group, request.from);
        let answer = match self.inner.seeds.scope(self.answer(request)).await {
            Ok(answer) => answer,
            Err(RefusedCall(code, message)) => {
                match code {
                    RefusalCode::Storage => {
                        tracing::warn!(group, from, %message, "could not store data sent by a peer")
                    }
                    _ => tracing::debug!(group, from, ?code, %message, "rejected a peer's request"),
                }
                Answer::Refusal(proto::Refusal { code: code.into(), message })
            }
        };
        PeerReply { format: self.inner.caller.formats.written(), answer: Some(answer) }
    }

    async fn answer(&self, request: PeerRequest) -> Result<Answer, RefusedCall> {
        // The call must have a known format and be meant for this cluster and this node.
        let config = &self.inner.config;
        self.inner.caller.formats.check(request.format, "the request")?;
        if request.cluster[..] != config.cluster.0.to_be_bytes() {
            return Err(RefusedCall(
                RefusalCode::WrongPeer,
                format!("node {} belongs to another cluster", request.from),
            ));
        }
        if request.to != config.node.0 {
            return Err(RefusedCall(
                RefusalCode::WrongPeer,
                format!("this is node {}, but the request was for node {}", config.node, request.to),
            ));
        }

        // A group that is not open can still report the end of its log, or receive a pending snapshot.
        let id = GroupId(request.group);
        let call = request.call.ok_or_else(|| Malformed("the request is empty".to_owned()))?;
        let group = self.find(id);
        if let (None, Call::LogEndWanted(_)) = (&group, &call) {
            let journal = self.inner.config.journal.clone();
            let end = on_worker(self.inner.config.workers.as_ref(), move || stored_end(id, journal.as_ref())).await?;
            let none = || RefusedCall(RefusalCode::NoGroup, format!("group {id} has no log on this node"));
            return end.map(Answer::LogEnd).ok_or_else(none);
        }
        if group.is_none() && self.inner.pending_snapshots.heard(id) {
            return match call {
                Call::SnapshotBegin(begin) => self.begin_snapshot(id, begin).await,
                Call::SnapshotPages(pages) => self.take_pages(id, pages).await,
                Call::SnapshotEnd(end) => self.end_awaited(id, end.transfer).await,
                _ => Err(RefusedCall(
                    RefusalCode::NoGroup,
                    format!("the replica of group {id} on this node is waiting for a snapshot"),
                )),
            };
        }

        // An open group refuses an implausible term. While it is in doubt, it only reports the end of its log.
        let group =
            group.ok_or_else(|| RefusedCall(RefusalCode::NoGroup, format!("group {id} is not open on this node")))?;
        let (known, asked) = (group.term(), term_of(&call));
        if asked.is_some_and(|asked| asked > known.saturating_add(TERMS_AHEAD_MAX)) {
            let message = format!(
                "the request has Raft term {}, which is too far ahead of the current term {known} of group {id}",
                asked.unwrap_or_default()
            );
            return Err(RefusedCall(RefusalCode::Malformed, message));
        }
        if let Call::LogEndWanted(_) = call {
            return Ok(self.tell_end(&group, NodeId(request.from)).await);
        }
        if group.is_in_doubt() {
            let message = format!(
                "this node's log for Raft group {id} may be incomplete, and the node is still checking it against the \
                 other voting replicas"
            );
            return Err(RefusedCall(RefusalCode::NoGroup, message));
        }

        let raft = &group.inner.raft;
        Ok(match call {
            Call::StateWanted(wanted) => self.send_state(&group, NodeId(request.from), wanted.address),
            Call::Append(call) => {
                let answer = raft.append_entries(wire::append_in(call)?).await?;
                if !matches!(answer, AppendEntriesResponse::HigherVote(_)) {
                    *group.inner.heard.lock() = Some(Instant::now());
                }
                Answer::Append(wire::append_answer_out(answer))
            }

            // The replica may withhold its vote before Raft sees the request.
            Call::Vote(call) => {
                let call = wire::vote_call_in(call)?;
                let answer = match group.withheld(&call) {
                    Some(no) => no,
                    None => raft.vote(call).await?,
                };
                Answer::Vote(wire::vote_answer_out(&answer))
            }
            Call::PreVote(call) => {
                let call = wire::vote_call_in(call)?;
                let answer = match group.withheld(&call) {
                    Some(no) => no,
                    None => raft.pre_vote(call).await?,
                };
                Answer::Vote(wire::vote_answer_out(&answer))
            }

            Call::Transfer(_) if group.is_pledged() => {
                return Err(RefusedCall(
                    RefusalCode::NoGroup,
                    format!(
                        "this node's replica of Raft group {id} is still fetching log entries that it acknowledged \
                         earlier and then lost"
                    ),
                ));
            }
            Call::Transfer(call) => {
                let answer = raft.handle_transfer_leader(wire::transfer_in(call)?).await?;
                Answer::Transfer(wire::transfer_answer_out(answer))
            }

            Call::SnapshotBegin(begin) => self.begin_snapshot(id, begin).await?,
            Call::SnapshotPages(pages) => self.take_pages(id, pages).await?,
            Call::SnapshotEnd(end) => self.end_snapshot(&group, end.transfer).await?,
            Call::LogEndWanted(_) => unreachable!("answered above"),
        })
    }

    async fn begin_snapshot(&self, group: GroupId, begin: proto::SnapshotBegin) -> Result<Answer, RefusedCall> {
        let config = &self.inner.config;
        let missing = |what: &str| Malformed(format!("the {what} of the snapshot is missing"));
        let vote = wire::vote_in(&begin.vote.ok_or_else(|| missing("vote"))?);
        let manifest = begin.manifest.ok_or_else(|| missing("manifest"))?;
        let (snapshots, bytes) = (config.snapshots.clone(), manifest.byte_count);
        let writer = on_worker(config.workers.as_ref(), move || snapshots.begin(group, bytes)).await?;
        let number = self.inner.transfers.numbers.fetch_add(1, Ordering::Relaxed);
        let transfer = Transfer { number, vote, manifest, writer, tally: Tally::default() };
        let replaced = self.inner.transfers.open.lock().insert(group, Some(transfer));
        drop(replaced);
        Ok(Answer::SnapshotReady(proto::SnapshotReady { transfer: number }))
    }

    async fn take_pages(&self, group: GroupId, part: proto::SnapshotPages) -> Result<Answer, RefusedCall> {
        let mut transfer = self.inner.transfers.take(group, part.transfer)?;
        if part.first != transfer.tally.pages() || part.pages.len() != part.checksums.len() {
            return Err(RefusedCall(
                RefusalCode::Malformed,
                format!(
                    "part of a snapshot is malformed: received {} pages starting at page {} with {} checksums, but \
                     expected a start at page {} and one checksum per page",
                    part.pages.len(),
                    part.first,
                    part.checksums.len(),
                    transfer.tally.pages()
                ),
            ));
        }
        let transfer = on_worker(self.inner.config.workers.as_ref(), move || {
            for (page, checksum) in part.pages.iter().zip(&part.checksums) {
                if crc32c::crc32c(page) != *checksum {
                    return Err(io::Error::new(
                        io::ErrorKind::InvalidData,
                        format!("page {} fails its checksum", transfer.tally.pages()),
                    ));
                }
                transfer.writer.page(page)?;
                transfer.tally.add(page);
            }
            Ok(transfer)
        })
        .await?;
        self.inner.transfers.put_back(group, transfer);
        Ok(Answer::SnapshotTaken(proto::SnapshotTaken {}))
    }

    async fn end_snapshot(&self, group: &Group, number: u64) -> Result<Answer, RefusedCall> {
        let (vote, stored) = self.finish_transfer(group.id(), number).await?;
        let snapshot = snapshot_of(stored)?;
        let answer = group.inner.raft.install_full_snapshot(vote, snapshot).await?;
        Ok(Answer::SnapshotInstalled(proto::SnapshotInstalled { vote: Some(wire::vote_out(&answer.vote)) }))
    }

    /// The same for a group that is closed until its state is here: whoever opens it next goes on from the snapshot.
    async fn end_awaited(&self, group: GroupId, number: u64) -> Result<Answer, RefusedCall> {
        let (vote, stored) = self.finish_transfer(group, number).await?;
        let snapshots = self.inner.config.snapshots.clone();
        on_worker(self.inner.config.workers.as_ref(), move || snapshots.adopt(group, &stored)).await?;
        self.inner.pending_snapshots.came(group);
        Ok(Answer::SnapshotInstalled(proto::SnapshotInstalled { vote: Some(wire::vote_out(&vote)) }))
    }

    /// Makes a transfer a complete snapshot.
    async fn finish_transfer(
        &self,
        group: GroupId,
        number: u64,
    ) -> Result<(Vote, Arc<dyn StoredSnapshot>), RefusedCall> {
        let transfer = self.inner.transfers.take(group, number)?;
        self.inner.transfers.end(group);
        let config = &self.inner.config;
        let Transfer { vote, manifest, writer, tally, .. } = transfer;
        let finish = move || tally.check(&manifest).and_then(|()| writer.finish(manifest));
        Ok((vote, on_worker(config.workers.as_ref(), finish).await?))
    }
}

/// The term in which the caller leads or wants to.
fn term_of(call: &Call) -> Option<u64> {
    let vote = match call {
        Call::Append(call) => call.vote,
        Call::Vote(call) | Call::PreVote(call) => call.vote,
        Call::Transfer(call) => call.from_leader,
        Call::SnapshotBegin(begin) => begin.vote,
        _ => None,
    };
    vote.map(|vote| vote.term)
}
