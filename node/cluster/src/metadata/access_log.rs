//! The audit log in the metadata group's state: its newest lines, and a list of the sealed pages that hold the older
//! ones. The pages themselves are in the bill store of every node.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::content::ContentId;
use reckoner_sdk::trust::audit::link;

use super::access_rows::{AccessTables, AuditPageRow, ExpireAudit};
use crate::store::bills::AUDIT_SLOT;

/// Copies of the state share the open lines in chunks, so an entry copies only one chunk.
const CHUNK_LINES: usize = 256;

/// Before machine version 3, the oldest chunk is dropped beyond this number.
const CHUNKS_MAX: usize = 256;

/// A page ends after this many lines, about 1 MB, or with its day.
const PAGE_LINES_MAX: usize = 4_096;

/// Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditLog {
    /// Oldest first.
    pages: Arc<Vec<AuditPageRow>>,
    /// The lines that are in no page. All chunks but the last are full. The newest line is always among them, because
    /// the next line names its hash.
    open: VecDeque<Arc<Vec<Arc<str>>>>,
    entries: u64,
    is_retained: bool,
}

impl AuditLog {
    pub(super) fn of_tables(tables: &AccessTables) -> AuditLog {
        let lines: Vec<Arc<str>> = tables.audit.iter().map(|line| Arc::from(line.as_str())).collect();
        AuditLog {
            pages: Arc::new(tables.audit_pages.clone()),
            open: chunks(&lines),
            entries: tables.entries,
            is_retained: tables.is_audit_retained,
        }
    }

    /// The number of the newest entry. Entries count from 1.
    pub fn entries(&self) -> u64 {
        self.entries
    }

    /// The number of the oldest entry that has not expired.
    pub fn oldest(&self) -> u64 {
        self.pages.first().map_or_else(|| self.first_open(), |page| page.first)
    }

    /// Whether entries are kept whatever their number.
    pub fn is_retained(&self) -> bool {
        self.is_retained
    }

    /// The sealed pages that have an entry after that number.
    pub fn pages_after(&self, after: u64) -> &[AuditPageRow] {
        &self.pages[self.pages.partition_point(|page| page.last <= after)..]
    }

    /// The open lines after that number, and the number of the first of them.
    pub fn open_after(&self, after: u64) -> (u64, impl Iterator<Item = &str>) {
        let before = self.first_open() - 1;
        let after = after.clamp(before, self.entries);
        (after + 1, self.open_lines().map(|line| &**line).skip((after - before) as usize))
    }

    /// The number of lines of the next page, once a later line exists. It depends on the lines alone, so every node
    /// builds the same page.
    pub fn next_page_length(&self) -> Option<usize> {
        let mut first_day = None;
        self.open_lines().enumerate().position(|(index, line)| {
            let day = time_text(line).and_then(|time| time.get(..10));
            first_day = first_day.or(day);
            index == PAGE_LINES_MAX || day > first_day
        })
    }

    /// The next page to seal, and its bytes.
    pub fn next_page(&self) -> Option<(AuditPageRow, Bytes)> {
        let length = self.next_page_length()?;
        let (mut text, mut newest) = (String::new(), Timestamp::FIRST);
        for line in self.open_lines().take(length) {
            text.push_str(line);
            text.push('\n');
            newest = newest.max(time_text(line).and_then(|time| Timestamp::parse(time).ok()).unwrap_or_default());
        }
        let (first, hash) = (self.first_open(), Bytes::copy_from_slice(blake3::hash(text.as_bytes()).as_bytes()));
        Some((AuditPageRow { first, last: first + length as u64 - 1, newest_ns: newest.0, hash }, text.into()))
    }

    /// The last entry of the oldest pages that hold only entries from before `cutoff`.
    pub fn last_entry_before(&self, cutoff: Timestamp) -> Option<u64> {
        self.pages.iter().take_while(|page| page.newest_ns < cutoff.0).last().map(|page| page.last)
    }

    pub(super) fn append(&mut self, members: &str) {
        let previous = self.open.back().and_then(|chunk| chunk.last());
        let previous = previous.map_or_else(|| "0".repeat(64), |line| link(line));
        self.entries += 1;
        let line = format!("{{\"n\":{},{members},\"prev\":\"{previous}\"}}", self.entries);
        match self.open.back_mut().filter(|chunk| chunk.len() < CHUNK_LINES) {
            Some(chunk) => Arc::make_mut(chunk).push(line.into()),
            None => self.open.push_back(Arc::new(vec![line.into()])),
        }
        if !self.is_retained && self.open.len() > CHUNKS_MAX {
            self.open.pop_front();
        }
    }

    pub(super) fn retain(&mut self) {
        self.is_retained = true;
    }

    /// Replaces the oldest open lines with their page.
    pub(super) fn seal(&mut self, page: AuditPageRow) -> Result<(), Refusal> {
        let is_next = page.first == self.first_open() && (page.first..self.entries).contains(&page.last);
        if !self.is_retained || !is_next {
            let detail = format!("entries {} to {} are not the next page of the audit log", page.first, page.last);
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        let rest: Vec<Arc<str>> = self.open_lines().skip((page.last + 1 - page.first) as usize).cloned().collect();
        self.open = chunks(&rest);
        Arc::make_mut(&mut self.pages).push(page);
        Ok(())
    }

    /// Drops pages, and records that in the chain, so that an export shows why it starts where it does.
    pub(super) fn expire(&mut self, ExpireAudit { through, at_ns, retention_days }: ExpireAudit) {
        let count = self.pages.partition_point(|page| page.last <= through);
        let Some(last) = self.pages[..count].last().map(|page| page.last) else { return };
        let about = format!(r#"{{"first":{},"last":{last},"retention_days":{retention_days}}}"#, self.oldest());
        self.pages = Arc::new(self.pages[count..].to_vec());
        self.append(&format!(r#""at":"{}","call":"expire","about":{about}"#, Timestamp(at_ns)));
    }

    fn open_lines(&self) -> impl Iterator<Item = &Arc<str>> {
        self.open.iter().flat_map(|chunk| chunk.iter())
    }

    fn first_open(&self) -> u64 {
        self.entries.saturating_sub(self.open.iter().map(|chunk| chunk.len() as u64).sum()) + 1
    }
}

impl AuditPageRow {
    /// The page's id in the bill store.
    pub fn content(&self) -> ContentId {
        let hash = self.hash[..].try_into().unwrap_or_default();
        ContentId { cycle: Timestamp(self.newest_ns).cycle(), slot: AUDIT_SLOT, hash }
    }
}

fn chunks(lines: &[Arc<str>]) -> VecDeque<Arc<Vec<Arc<str>>>> {
    lines.chunks(CHUNK_LINES).map(|chunk| Arc::new(chunk.to_vec())).collect()
}

/// The member `at`, which follows the number. The entry of a restore may have none.
fn time_text(line: &str) -> Option<&str> {
    line.split_once(',')?.1.strip_prefix("\"at\":\"")?.split('"').next()
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use reckoner_core::base::time::DAY;
    use reckoner_sdk::trust::audit::verify;

    use super::super::access::AccessState;
    use super::super::access_rows::Change;
    use super::*;

    fn write(state: &mut AccessState, day: i64, count: usize) {
        let members = format!(r#""at":"{}","call":"x""#, Timestamp(day * DAY));
        for _ in 0..count {
            state.apply(Change::Audit(members.clone())).unwrap();
        }
    }

    /// Seals every complete page, and returns their text.
    fn seal_all(state: &mut AccessState) -> String {
        let mut text = String::new();
        while let Some((page, bytes)) = state.log().next_page() {
            assert_eq!(&page.content().hash, blake3::hash(&bytes).as_bytes());
            state.apply(Change::SealAudit(page)).unwrap();
            text.push_str(std::str::from_utf8(&bytes).unwrap());
        }
        text
    }

    fn retained() -> AccessState {
        let mut state = AccessState::default();
        state.apply(Change::RetainAudit(())).unwrap();
        state
    }

    fn ranges(state: &AccessState) -> Vec<(u64, u64)> {
        state.log().pages_after(0).iter().map(|page| (page.first, page.last)).collect()
    }

    fn open_text(state: &AccessState) -> String {
        state.audit(0).1.collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn older_versions_drop_entries_by_count() {
        let mut state = AccessState::default();
        write(&mut state, 1, 65_539);
        assert_eq!(AccessState::of_tables(state.tables(0)), state);
        assert_eq!((state.log().oldest(), state.audit(0).0, state.audit(65_537).0), (257, 257, 65_538));
        assert_eq!((state.audit(65_537).1.count(), state.audit(u64::MAX).1.count()), (2, 0));

        // After the upgrade, everything that is left is sealed.
        state.apply(Change::RetainAudit(())).unwrap();
        let text = seal_all(&mut state) + &open_text(&state);
        assert_eq!((state.log().oldest(), text.lines().count()), (257, 65_283));
    }

    #[test]
    fn the_chain_is_whole_beyond_65536_entries_and_after_a_restore() {
        let mut state = retained();
        write(&mut state, 1, 70_000);
        let mut text = seal_all(&mut state);
        assert_eq!((state.contents().len(), state.audit(0).1.count()), (17, 70_000 - 17 * 4_096));

        let backup = state.tables(0).encode_to_vec();
        assert!(backup.len() < 64 << 10, "{} bytes", backup.len());
        let mut restored = AccessState::of_tables(AccessTables::decode(&backup[..]).unwrap());
        assert_eq!(restored, state);
        write(&mut restored, 2, 1);
        text += &seal_all(&mut restored);
        text += &open_text(&restored);
        assert_eq!(text.lines().count(), 70_001);
        verify(&text, Some(&"0".repeat(64))).unwrap();
    }

    #[test]
    fn a_page_ends_with_its_day_and_is_sealed_once() {
        let mut state = retained();
        state.apply(Change::Audit(r#""call":"restore""#.to_owned())).unwrap();
        write(&mut state, 2, 2);
        // Another node's clock is still before midnight.
        write(&mut state, 1, 1);
        assert_eq!(state.log().next_page_length(), None);

        write(&mut state, 3, 1);
        let page = state.log().next_page().unwrap().0;
        assert_eq!((page.first, page.last, page.newest_ns), (1, 4, 2 * DAY));
        assert!(state.apply(Change::SealAudit(AuditPageRow { last: 5, ..page.clone() })).is_err());
        state.apply(Change::SealAudit(page.clone())).unwrap();
        assert!(state.apply(Change::SealAudit(page)).is_err());
        assert_eq!((ranges(&state), state.audit(0).0), (vec![(1, 4)], 5));
    }

    #[test]
    fn expiry_drops_whole_pages_and_is_recorded_once() {
        let mut state = retained();
        for day in 1..=4 {
            write(&mut state, day, 2);
        }
        seal_all(&mut state);
        let before = |day: i64| state.log().last_entry_before(Timestamp(day * DAY));
        assert_eq!([1, 2, 3, 9].map(before), [None, Some(2), Some(4), Some(6)]);

        for _ in 0..2 {
            let expiry = ExpireAudit { through: 4, at_ns: 33 * DAY, retention_days: 30 };
            state.apply(Change::ExpireAudit(expiry)).unwrap();
        }
        assert_eq!((ranges(&state), state.log().oldest(), state.entries()), (vec![(5, 6)], 5, 9));
        let text = open_text(&state);
        assert!(text.contains(r#""call":"expire","about":{"first":1,"last":4,"retention_days":30}"#), "{text}");
        verify(&text, None).unwrap();
    }
}
