//! A snapshot is due after a machine has worked for a while. Waiting for its turn is not work.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use reckoner_raft::machine::{ChunkSource, CommittedEntry, Frozen, Halt, Machine};
use reckoner_raft::store::memory::MemoryDisk;
use reckoner_raft::types::GroupId;

use crate::harness::{Book, Scribe, Wires, leader, members, memory_node, propose};

/// Each call takes 100 ms.
struct SlowMachine {
    inner: Scribe,
    work_time: Option<Duration>,
}

impl Machine for SlowMachine {
    fn apply(&mut self, entries: Vec<CommittedEntry>) -> BoxFuture<'_, Result<Vec<Bytes>, Halt>> {
        Box::pin(async move {
            tokio::time::sleep(Duration::from_millis(100)).await;
            self.inner.apply(entries).await
        })
    }

    fn work_time(&self) -> Option<Duration> {
        self.work_time
    }

    fn freeze(&mut self) -> BoxFuture<'_, Result<Box<dyn Frozen>, Halt>> {
        self.inner.freeze()
    }

    fn restore(&mut self, source: Box<dyn ChunkSource>) -> BoxFuture<'_, Result<(), Halt>> {
        self.inner.restore(source)
    }
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_follows_one_second_of_work() {
    for (milliseconds, is_due) in [(None, true), (Some(60), true), (Some(40), false)] {
        let node = memory_node(1, &Wires::default(), MemoryDisk::new());
        let machine =
            SlowMachine { inner: Scribe(Book::default()), work_time: milliseconds.map(Duration::from_millis) };
        let groups = [node.host.open(GroupId(1), Some(members(&[1])), Box::new(machine)).await.unwrap()];
        leader(&groups).await;
        for _ in 0..20 {
            propose(&groups, b"entry").await;
        }
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(groups[0].status().snapshot.is_some(), is_due, "{milliseconds:?}");
    }
}
