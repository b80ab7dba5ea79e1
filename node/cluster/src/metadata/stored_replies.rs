//! The replies to recent requests that had an idempotency key, so that any node can answer a repetition.

use std::collections::VecDeque;
use std::sync::Arc;

use reckoner_core::base::time::DAY;

use super::access_rows::ReplyRow;

/// How long a key is remembered.
const LIFETIME: i64 = DAY;

/// Copies of the state share pages, so a new reply copies only the last one.
const PAGE_ROWS: usize = 128;

/// The oldest replies are dropped early beyond either limit.
const PAGES_MAX: usize = 256;
const BYTES_MAX: usize = 32 << 20;

/// Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredReplies {
    /// Oldest first. All but the last are full.
    pages: VecDeque<Arc<Vec<ReplyRow>>>,
    bytes: usize,
}

impl StoredReplies {
    pub fn of_rows(rows: &[ReplyRow]) -> StoredReplies {
        let pages = rows.chunks(PAGE_ROWS).map(|page| Arc::new(page.to_vec())).collect();
        StoredReplies { pages, bytes: bytes_of(rows) }
    }

    pub fn rows(&self) -> impl Iterator<Item = &ReplyRow> {
        self.pages.iter().flat_map(|page| page.iter())
    }

    pub fn get(&self, key: (u64, u64), now_ns: i64) -> Option<&ReplyRow> {
        self.rows().find(|row| (row.key_high, row.key_low) == key && !has_expired(row, now_ns))
    }

    /// Keeps the first reply for a key.
    pub fn add(&mut self, row: ReplyRow) {
        let now_ns = row.at_ns;
        if self.get((row.key_high, row.key_low), now_ns).is_some() {
            return;
        }
        self.bytes += row.sealed.len();
        match self.pages.back_mut().filter(|page| page.len() < PAGE_ROWS) {
            Some(page) => Arc::make_mut(page).push(row),
            None => self.pages.push_back(Arc::new(vec![row])),
        }
        while let Some(oldest) = self.pages.front() {
            let is_full = self.pages.len() > PAGES_MAX || self.bytes > BYTES_MAX;
            if !is_full && !oldest.iter().all(|row| has_expired(row, now_ns)) {
                break;
            }
            self.bytes -= bytes_of(oldest);
            self.pages.pop_front();
        }
    }
}

fn has_expired(row: &ReplyRow, now_ns: i64) -> bool {
    now_ns.saturating_sub(row.at_ns) >= LIFETIME
}

fn bytes_of(rows: &[ReplyRow]) -> usize {
    rows.iter().map(|row| row.sealed.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(key: u64, at_ns: i64, bytes: usize) -> ReplyRow {
        ReplyRow { key_high: 0, key_low: key, at_ns, sealed: vec![0; bytes].into() }
    }

    #[test]
    fn the_first_reply_is_kept_for_a_day() {
        let mut replies = StoredReplies::default();
        replies.add(row(1, 0, 10));
        replies.add(row(1, DAY - 1, 20));
        assert_eq!((replies.get((0, 1), DAY - 1), replies.get((0, 1), DAY)), (Some(&row(1, 0, 10)), None));
        replies.add(row(1, DAY, 30));
        assert_eq!(replies.get((0, 1), DAY), Some(&row(1, DAY, 30)));
    }

    #[test]
    fn memory_is_bounded_and_a_snapshot_gives_the_same_state() {
        let mut replies = StoredReplies::default();
        (0..300).for_each(|key| replies.add(row(key, 0, 1)));
        replies.add(row(300, DAY, 1));
        assert_eq!(replies.rows().count(), 301 - 2 * PAGE_ROWS);

        (301..3_000).for_each(|key| replies.add(row(key, DAY, 16 << 10)));
        assert!(replies.bytes <= BYTES_MAX && replies.get((0, 2_999), DAY).is_some());
        assert_eq!(StoredReplies::of_rows(&Vec::from_iter(replies.rows().cloned())), replies);
    }
}
