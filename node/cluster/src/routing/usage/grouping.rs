//! Groups small requests that arrive together, so that they share log entries and flushes.
//!
//! A group is complete when it has as many requests as were recently in flight at once. A caller who is alone therefore
//! never waits, and callers on 64 connections wait for each other.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_core::base::id::ShardId;
use reckoner_core::usage::verdict::Verdict;
use reckoner_intake::packing::Share;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::Position;
use tokio::sync::oneshot;

/// A group with this many records is complete.
const GROUP_RECORDS: usize = 8_000;

/// A request waits for others at most this many times.
const WAITS_MAX: usize = 4;

/// What a shard said about a share: the records that were not accepted on time, by position in their request.
pub(super) type Reply = Result<(Vec<(u32, Verdict)>, Position), ApiError>;

/// The shares for each shard, and where their replies go.
pub(super) type Group<S = Share, R = Reply> = BTreeMap<ShardId, (Vec<S>, Vec<oneshot::Sender<R>>)>;

/// The group that this node is collecting.
pub struct RequestGroups<S = Share, R = Reply>(Mutex<GroupState<S, R>>);

impl<S, R> Default for RequestGroups<S, R> {
    fn default() -> Self {
        Self(Mutex::new(GroupState {
            open: Group::new(),
            requests: 0,
            records: 0,
            number: 0,
            in_flight: 0,
            peaks: [0; 2],
        }))
    }
}

struct GroupState<S, R> {
    open: Group<S, R>,
    requests: usize,
    records: usize,
    /// Counts the groups that were closed.
    number: u64,
    /// Requests that are waiting or have no reply yet.
    in_flight: usize,
    /// The most that were in flight while this group was open, and while the group before it was.
    peaks: [usize; 2],
}

/// What the request that has just joined must do.
pub(super) enum Duty<S, R> {
    Nothing,
    /// It has opened the group with this number, and must close it if no other request does in time.
    Watch(u64),
    /// It has completed the group.
    Send(Group<S, R>),
}

/// A request in a group. It counts as in flight until this is dropped.
pub(super) struct Ticket<'g, S, R> {
    grouping: &'g RequestGroups<S, R>,
    /// One for each share, in order.
    pub replies: Vec<oneshot::Receiver<R>>,
}

impl<S, R> Drop for Ticket<'_, S, R> {
    fn drop(&mut self) {
        self.grouping.0.lock().in_flight -= 1;
    }
}

impl<S, R> RequestGroups<S, R> {
    /// Adds the shares of a request with so many records to the open group.
    pub(super) fn join(
        &self,
        records: usize,
        shares: impl IntoIterator<Item = (ShardId, S)>,
    ) -> (Ticket<'_, S, R>, Duty<S, R>) {
        let (mut state, mut replies) = (self.0.lock(), Vec::new());
        state.records += records;
        for (shard, share) in shares {
            let ((sender, reply), (shares, senders)) = (oneshot::channel(), state.open.entry(shard).or_default());
            shares.push(share);
            senders.push(sender);
            replies.push(reply);
        }
        state.requests += 1;
        state.in_flight += 1;
        state.peaks[0] = state.peaks[0].max(state.in_flight);

        let is_complete = state.peaks.iter().all(|peak| state.requests >= *peak) || state.records >= GROUP_RECORDS;
        let duty = match (is_complete, state.requests) {
            (true, _) => Duty::Send(state.close()),
            (false, 1) => Duty::Watch(state.number),
            (false, _) => Duty::Nothing,
        };
        (Ticket { grouping: self, replies }, duty)
    }

    /// Closes the group with this number when no request has joined it for a while, unless a request completes it.
    pub(super) async fn close_when_quiet(&self, number: u64, wait: Duration) -> Option<Group<S, R>> {
        let mut requests = 1;
        for _ in 0..WAITS_MAX {
            tokio::time::sleep(wait).await;
            match self.requests(number) {
                Some(now) if now > requests => requests = now,
                _ => break,
            }
        }
        self.close(number)
    }

    /// How many requests the group with this number has, if it is still open.
    fn requests(&self, number: u64) -> Option<usize> {
        let state = self.0.lock();
        (state.number == number).then_some(state.requests)
    }

    /// Closes the group with this number, if it is still open.
    fn close(&self, number: u64) -> Option<Group<S, R>> {
        let mut state = self.0.lock();
        (state.number == number).then(|| state.close())
    }
}

impl<S, R> GroupState<S, R> {
    fn close(&mut self) -> Group<S, R> {
        (self.number, self.requests, self.records) = (self.number + 1, 0, 0);
        self.peaks = [0, self.peaks[0]];
        std::mem::take(&mut self.open)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn join(grouping: &RequestGroups) -> (Ticket<'_, Share, Reply>, String) {
        let (ticket, duty) =
            grouping.join(0, [(ShardId(1), Share { buffer: Default::default(), records: Vec::new() })]);
        let duty = match duty {
            Duty::Nothing => "wait".to_owned(),
            Duty::Watch(number) => format!("watch {number}"),
            Duty::Send(group) => format!("send {}", group[&ShardId(1)].0.len()),
        };
        (ticket, duty)
    }

    #[test]
    fn a_group_waits_for_as_many_requests_as_were_in_flight() {
        let grouping = RequestGroups::default();
        assert_eq!([(); 2].map(|()| join(&grouping).1), ["send 1", "send 1"]);

        // Three callers overlap. The first time they are not expected.
        let (tickets, duties): (Vec<_>, Vec<_>) = (0..3).map(|_| join(&grouping)).unzip();
        assert_eq!(duties, ["send 1", "watch 3", "wait"]);
        assert_eq!([2, 3].map(|number| grouping.requests(number)), [None, Some(2)]);
        assert_eq!([3, 3].map(|number| grouping.close(number).is_some()), [true, false]);
        drop(tickets);
        let (tickets, duties): (Vec<_>, Vec<_>) = (0..3).map(|_| join(&grouping)).unzip();
        assert_eq!(duties, ["watch 4", "wait", "send 3"]);
        drop(tickets);

        // One caller is left, who waits once.
        assert_eq!(join(&grouping).1, "watch 5");
        assert!(grouping.close(5).is_some());
        assert_eq!(join(&grouping).1, "send 1");
    }
}
