//! The audit log of the calls that have changed one slot's customers. Each line names the SHA-256 hash of the line
//! before it. The newest lines are in memory, and older ones are in pages beside the bills.

use std::sync::Arc;

use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::base::id::Slot;
use reckoner_core::base::time::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::feed::FeedPage;

/// The lines in memory become a page at this size, so 4,096 slots hold at most 32 MB.
const TAIL_BYTES: usize = 8 << 10;

/// One slot's chain of audit records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditChain {
    /// The number of the newest record. They count from 1.
    pub last: u64,
    head: Hash,
    /// Oldest first. A page is plain text with one record on each line.
    pub pages: Arc<Vec<FeedPage>>,
    /// The records after the last page, in the same form.
    pub tail: Arc<str>,
}

impl AuditChain {
    /// Appends a successful call. `members` are those of a JSON object. `store` keeps a full page and returns its hash.
    pub fn push(&mut self, slot: Slot, at: Timestamp, members: &str, store: impl FnOnce(Vec<u8>) -> Hash) {
        self.last += 1;
        let (n, previous) = (self.last, hex(&self.head));
        let line = format!(r#"{{"slot":{slot},"n":{n},"at":"{at}",{members},"result":"ok","prev":"{previous}"}}"#);
        self.head = Sha256::digest(&line).into();
        let mut tail = [&self.tail, line.as_str(), "\n"].concat();
        if tail.len() >= TAIL_BYTES {
            let hash = store(std::mem::take(&mut tail).into());
            Arc::make_mut(&mut self.pages).push(FeedPage { last: self.last, at, hash });
        }
        self.tail = tail.into();
    }
}
