//! What time it is for the log: the median of the clocks of the nodes that vote in a group, and whether enough of them
//! agree that a cycle may be cut by it. Other nodes' clocks are learnt by asking, half the way taken off, and carried
//! on with this node's steady time, so that a clock that jumps moves nobody but itself. When one does, only answers
//! to later questions count: a clock that was wrong before and is right again by now would otherwise agree with the one
//! that jumped.
//!
//! This node's own clock is [`reckoner_runtime::clock`]. [`crate::peers::clock_sync`] asks the other nodes, and
//! [`crate::replica::shard`] stamps the entries.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_core::base::time::Timestamp;
use tokio::time::Instant;

/// Clocks further apart than this do not agree: far more than clocks that are kept right ever are, and little enough
/// that a close is never visibly early.
pub const APART_MAX: Duration = Duration::from_secs(5);

/// A clock that was not heard of for so long counts only where no majority was, and never for the trust that a cut
/// needs.
const FRESH: Duration = Duration::from_secs(5);

/// Between two times that others are asked at once.
const DOUBT_INTERVAL: Duration = Duration::from_millis(200);

/// What a clock said at an instant.
#[derive(Clone, Copy, Debug)]
pub struct ClockReading {
    /// Nanoseconds.
    pub now: i64,
    /// When it said so.
    pub at: Instant,
}

impl ClockReading {
    /// What it says now, if it goes on steadily.
    fn carried(&self, now: Instant) -> i64 {
        let since = now.saturating_duration_since(self.at);
        self.now.saturating_add(i64::try_from(since.as_nanos()).unwrap_or(i64::MAX))
    }

    /// Whether it jumped since `before`.
    fn jumped(&self, before: &ClockReading) -> bool {
        before.carried(self.at).abs_diff(self.now) > APART_MAX.as_nanos() as u64
    }
}

/// The clocks of nodes.
pub struct ClusterTime {
    clocks: Mutex<Clocks>,
    asked: Mutex<Option<Instant>>,
    /// Whether this node's own clock is believed whatever the others say: a fault for tests.
    trusts_itself: bool,
}

/// The number of clock jumps that a node had noticed when it asked the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct JumpCount(u64);

/// The latest reading of each clock.
#[derive(Default)]
struct Clocks {
    own: Option<ClockReading>,
    others: BTreeMap<u64, (ClockReading, JumpCount)>,
    jumps: JumpCount,
}

impl Clocks {
    fn note_own(&mut self, own: Timestamp) -> ClockReading {
        let own = ClockReading { now: own.0, at: Instant::now() };
        self.jumps.0 += u64::from(self.own.replace(own).is_some_and(|before| own.jumped(&before)));
        own
    }

    /// A clock that is heard for the first time is compared with this node's.
    fn note_others(&mut self, round: JumpCount, answers: &[(u64, ClockReading)]) {
        for (node, answer) in answers {
            let has_jumped = match self.others.get(node) {
                // A slow round can end after a later one.
                Some((before, _)) if before.at > answer.at => continue,
                Some((before, _)) => answer.jumped(before),
                None => self.own.is_some_and(|own| own.jumped(answer)),
            };
            self.jumps.0 += u64::from(has_jumped);
            self.others.insert(*node, (*answer, round));
        }
    }
}

/// The time by several clocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeReading {
    /// The median.
    pub now: Timestamp,
    /// Whether a majority is within [`APART_MAX`] of it.
    pub is_trusted: bool,
    /// Nodes whose clocks are further off, with nanoseconds ahead of the median.
    pub off: Vec<(u64, i64)>,
}

impl TimeReading {
    /// Why no cycle is cut, where none is.
    pub fn doubt(&self) -> Option<String> {
        if self.is_trusted {
            return None;
        }
        let apart = APART_MAX.as_secs();
        let off: Vec<String> = self.off.iter().map(|(node, ahead)| off_words(*node, *ahead)).collect();
        let off = if off.is_empty() { "too few nodes are responding".to_owned() } else { off.join(", ") };
        Some(format!(
            "billing cycles cannot close, because no majority of the nodes' clocks are within {apart} s of each other \
             ({off}); synchronise the clocks"
        ))
    }
}

/// A node whose clock is off.
fn off_words(node: u64, ahead: i64) -> String {
    let millis = ahead / 1_000_000;
    format!("node {node} is {} ms {}", millis.abs(), if millis < 0 { "behind" } else { "ahead" })
}

/// One clock, as far as it is known.
#[derive(Clone, Copy, Debug)]
struct PeerClock {
    node: u64,
    now: i64,
    is_fresh: bool,
}

/// The time by the clocks of `voters`; `None` while those of no majority are known.
fn read(mut known: Vec<PeerClock>, voters: usize) -> Option<TimeReading> {
    if known.iter().filter(|clock| clock.is_fresh).count() * 2 > voters {
        known.retain(|clock| clock.is_fresh);
    }
    if known.len() * 2 <= voters || known.is_empty() {
        return None;
    }
    known.sort_by_key(|clock| (clock.now, clock.node));
    // Of two in the middle the earlier: nothing is cut too early by it.
    let median = known[(known.len() - 1) / 2].now;
    let apart = APART_MAX.as_nanos() as u64;
    let is_near = |clock: &&PeerClock| clock.now.abs_diff(median) <= apart;
    let near = known.iter().filter(|clock| clock.is_fresh).filter(is_near).count();
    let mut off: Vec<(u64, i64)> = known
        .iter()
        .filter(|clock| !is_near(clock))
        .map(|clock| (clock.node, clock.now.saturating_sub(median)))
        .collect();
    off.sort_unstable();
    Some(TimeReading { now: Timestamp(median), is_trusted: near * 2 > voters, off })
}

impl ClusterTime {
    /// Nothing is known yet.
    pub fn new(trusts_itself: bool) -> Self {
        Self { clocks: Mutex::default(), asked: Mutex::new(None), trusts_itself }
    }

    /// The time by the clocks of `voters`, `node`'s own among them, which says `own`; `None` while those of no majority
    /// are known.
    pub fn read(&self, node: u64, own: Timestamp, voters: &BTreeSet<u64>) -> Option<TimeReading> {
        if self.trusts_itself {
            return Some(TimeReading { now: own, is_trusted: true, off: Vec::new() });
        }
        let mut known = vec![PeerClock { node, now: own.0, is_fresh: true }];
        if voters.len() > 1 {
            let mut clocks = self.clocks.lock();
            let now = clocks.note_own(own).at;
            let others = voters.iter().filter(|other| **other != node);
            known.extend(others.filter_map(|other| {
                let (heard, _) = clocks.others.get(other).filter(|(_, jumps)| *jumps == clocks.jumps)?;
                let is_fresh = now.saturating_duration_since(heard.at) <= FRESH;
                Some(PeerClock { node: *other, now: heard.carried(now), is_fresh })
            }));
        }
        read(known, voters.len())
    }

    /// Starts a round of questions. Pass the result to [`ClusterTime::end_round`].
    pub(crate) fn begin_round(&self, own: Timestamp) -> JumpCount {
        let mut clocks = self.clocks.lock();
        clocks.note_own(own);
        clocks.jumps
    }

    /// Records the answers of a round, and returns whether they count. The answers are from different moments, so they
    /// do not count if any clock has jumped.
    pub(crate) fn end_round(&self, round: JumpCount, own: Timestamp, answers: &[(u64, ClockReading)]) -> bool {
        let mut clocks = self.clocks.lock();
        clocks.note_own(own);
        clocks.note_others(round, answers);
        round == clocks.jumps
    }

    /// Records what other nodes' clocks say at this moment.
    pub fn hear(&self, said: &[(u64, ClockReading)]) {
        let mut clocks = self.clocks.lock();
        let round = clocks.jumps;
        clocks.note_others(round, said);
    }

    /// Whether a node has answered lately.
    pub fn has_heard(&self, node: u64) -> bool {
        self.clocks.lock().others.get(&node).is_some_and(|(heard, _)| heard.at.elapsed() <= FRESH)
    }

    /// Whether the others may be asked at once; then they are.
    pub fn may_ask(&self) -> bool {
        let (mut asked, now) = (self.asked.lock(), Instant::now());
        let is_time = asked.is_none_or(|asked| now.duration_since(asked) >= DOUBT_INTERVAL);
        if is_time {
            *asked = Some(now);
        }
        is_time
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_a_majority_is_the_time() {
        const S: i64 = 1_000_000_000;
        const DAY: i64 = 86_400 * S;
        // Clocks as (node, seconds), how many vote; the median, whether it is trusted, who is off.
        let check = |clocks: &[(u64, i64)], voters: usize, expected: Option<(i64, bool, &[u64])>| {
            let known = clocks.iter().map(|(node, now)| PeerClock { node: *node, now: *now, is_fresh: true });
            let found = read(known.collect(), voters);
            let told = found
                .as_ref()
                .map(|own| (own.now.0, own.is_trusted, own.off.iter().map(|off| off.0).collect::<Vec<_>>()));
            assert_eq!(
                told,
                expected.map(|(now, trusted, off)| (now, trusted, off.to_vec())),
                "{clocks:?} of {voters}"
            );
        };
        check(&[(1, 7)], 1, Some((7, true, &[])));
        check(&[(1, 7)], 2, None);
        check(&[(1, 7)], 3, None);
        check(&[(1, 10 * S), (2, 11 * S), (3, 12 * S)], 3, Some((11 * S, true, &[])));
        // One a day ahead moves nothing, whoever it is.
        check(&[(1, 10 * S + DAY), (2, 11 * S), (3, 12 * S)], 3, Some((12 * S, true, &[1])));
        check(&[(1, 10 * S - DAY), (2, 11 * S), (3, 12 * S)], 3, Some((11 * S, true, &[1])));
        // Two wrong in different directions: the middle one is no majority.
        check(&[(1, 10 * S + DAY), (2, 11 * S), (3, 12 * S - DAY)], 3, Some((11 * S, false, &[1, 3])));
        // One is away: two that agree are enough, two that do not are not.
        check(&[(1, 10 * S), (2, 11 * S)], 3, Some((10 * S, true, &[])));
        check(&[(1, 10 * S + DAY), (2, 11 * S)], 3, Some((11 * S, false, &[1])));
        check(&[(1, 10 * S), (2, 15 * S)], 2, Some((10 * S, true, &[])));
        check(&[(1, 10 * S), (2, 15 * S + 1)], 2, Some((10 * S, false, &[2])));
    }

    #[test]
    fn a_clock_that_was_not_heard_of_lately_gives_no_trust() {
        let clock = |node, now, is_fresh| PeerClock { node, now, is_fresh };
        let reading = read(vec![clock(1, 5, true), clock(2, 5, false), clock(3, 5, false)], 3).unwrap();
        assert!(!reading.is_trusted && reading.doubt().unwrap().contains("too few nodes are responding"));
        assert!(read(vec![clock(1, 5, true), clock(2, 5, true), clock(3, 5, false)], 3).unwrap().is_trusted);
        // One was wrong when it was last heard of, another is now: they are no majority.
        let day = 86_400_000_000_000;
        let reading = read(vec![clock(1, 5, true), clock(2, 5 + day, true), clock(3, 5 + day, false)], 3).unwrap();
        assert_eq!((reading.now, reading.is_trusted), (Timestamp(5), false));
    }

    #[tokio::test(start_paused = true)]
    async fn what_was_heard_before_a_jump_no_longer_counts() {
        const DAY: i64 = 86_400_000_000_000;
        let (clocks, voters, first) = (ClusterTime::new(false), BTreeSet::from([1, 2, 3]), Instant::now());
        let right = || DAY + first.elapsed().as_nanos() as i64;
        // Node 1 reads. Each clock is given by how far it is ahead.
        let read = |ahead: i64| clocks.read(1, Timestamp(right() + ahead), &voters);
        let round = |(before, after): (i64, i64), others: &[(u64, i64)]| {
            let say = |(node, ahead): &(u64, i64)| (*node, ClockReading { now: right() + ahead, at: Instant::now() });
            let round = clocks.begin_round(Timestamp(right() + before));
            clocks.end_round(round, Timestamp(right() + after), &others.iter().map(say).collect::<Vec<_>>())
        };
        let told = |reading: Option<TimeReading>| {
            let reading = reading.expect("a majority is known");
            ((reading.now.0.abs_diff(right()) + DAY as u64 / 2) / DAY as u64, reading.is_trusted)
        };

        // 2 answers just before it is set right, and 3 just after it has gone wrong.
        assert!(!round((0, 0), &[(2, DAY), (3, DAY)]));
        assert_eq!(read(0), None);
        assert!(!round((0, 0), &[(2, 0), (3, DAY)]));
        assert!(round((0, 0), &[(2, 0), (3, DAY)]));
        assert_eq!(told(read(0)), (0, true), "3 is wrong");

        // 3 answers and is set right, and this node's own clock jumps as far before the round ends.
        assert!(!round((0, DAY), &[(3, DAY)]));
        assert_eq!(read(DAY), None, "nobody has been asked since");
        assert!(round((DAY, DAY), &[(2, 0)]));
        assert_eq!(told(read(DAY)), (0, false), "3 does not answer");
        assert!(!round((DAY, DAY), &[(2, 0), (3, 0)]));
        assert!(round((DAY, DAY), &[(2, 0), (3, 0)]));
        assert_eq!(told(read(DAY)), (0, true));
        assert_eq!(read(DAY).unwrap().off.iter().map(|off| off.0).collect::<Vec<_>>(), [1]);
        assert_eq!(read(0), None, "back again is a jump as well");

        // 3 goes wrong. Then it is right again and does not answer, and 2 is as wrong as 3 was.
        for others in [&[(2, 0), (3, DAY)][..], &[(2, DAY)]] {
            assert!(!round((0, 0), others));
            assert!(round((0, 0), others));
        }
        assert_eq!(told(read(0)), (0, false), "of 3 nothing is known since 2 jumped");
    }
}
