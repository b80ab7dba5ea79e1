//! Records that begin levels where their accounts went, while they wait in the slot that made them. What they are made
//! of is in `level_transfer.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::{NAME_BYTES_MAX, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::usage::record::UsageRecord;

use crate::machine::encoding::wire_moves;

/// Records of one slot that may wait for other hierarchies: some seconds of them, at about 500 bytes each.
pub const LEVEL_RECORDS_MAX: usize = 1 << 17;

/// Begins the id of such a record: at the instant of the move it stands before those that callers send, so that theirs
/// win.
const MARK: char = '!';

/// Digits of an instant in such an id.
const DIGITS: usize = 16;

/// The records of one slot that begin levels elsewhere, by number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::machine) struct LevelOutbox {
    waiting: BTreeMap<u64, Arc<UsageRecord>>,
    /// How many there ever were.
    made: u64,
}

/// One of them.
#[derive(Clone, Debug)]
pub struct LevelRecord {
    pub slot: Slot,
    pub number: u64,
    pub record: Arc<UsageRecord>,
}

impl LevelOutbox {
    pub const NONE: &'static LevelOutbox = &LevelOutbox { waiting: BTreeMap::new(), made: 0 };

    /// How many wait.
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    /// In order of making, with their numbers.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &Arc<UsageRecord>)> {
        self.waiting.iter().map(|(number, record)| (*number, record))
    }

    /// Whether another record fits beside those that wait; RESOURCE_EXHAUSTED where none does.
    pub fn check_room(&self) -> Result<(), Refusal> {
        if self.len() < LEVEL_RECORDS_MAX {
            return Ok(());
        }
        let detail = format!(
            "the queue that forwards gauge readings of moved accounts to their new customers is full \
             ({LEVEL_RECORDS_MAX} records); try again in a moment"
        );
        Err(Refusal::new(Reason::ResourceExhausted, detail))
    }

    /// Takes a record of a slot, which gets its id here. `since` and `name` are those of the record that gave the
    /// level.
    pub fn add(&mut self, slot: Slot, record: UsageRecord, since: Timestamp, name: &[u8]) {
        self.made += 1;
        let id = id_of(record.start, since, name, &format!("{slot}.{}", self.made));
        self.waiting.insert(self.made, Arc::new(UsageRecord { id, ..record }));
    }

    /// Forgets records; whether any was there.
    pub fn forget(&mut self, numbers: &[u64]) -> bool {
        let before = self.len();
        for number in numbers {
            self.waiting.remove(number);
        }
        self.len() < before
    }

    pub fn made(&self) -> u64 {
        self.made
    }

    /// As a snapshot keeps them.
    pub fn to_wire(&self) -> impl Iterator<Item = wire_moves::LevelRecord> {
        self.waiting.iter().map(|(number, record)| {
            let record = serde_json::to_vec(record.as_ref()).expect("a record has only strings and numbers");
            wire_moves::LevelRecord { number: *number, record }
        })
    }

    pub fn from_wire(rows: &[wire_moves::LevelRecord], made: u64) -> Result<LevelOutbox, String> {
        let read = |row: &wire_moves::LevelRecord| {
            let record =
                serde_json::from_slice(&row.record).map_err(|bad| format!("a gauge record cannot be read: {bad}"))?;
            Ok::<_, String>((row.number, Arc::new(record)))
        };
        Ok(LevelOutbox { waiting: rows.iter().map(read).collect::<Result<_, _>>()?, made })
    }
}

/// `!<instant of the move> <instant of the record that gave the level> <its name> <what makes it unique>`. Of several
/// at one instant the last by id counts: that is the one whose first record was the last.
fn id_of(at: Timestamp, since: Timestamp, name: &[u8], unique: &str) -> String {
    let name = String::from_utf8_lossy(name);
    // One that came with its account before keeps what it says of its first record.
    let before = name.strip_prefix(MARK).and_then(|rest| rest.get(DIGITS + 1..)).filter(|rest| rest.len() > DIGITS);
    let first = before.map_or_else(|| format!("{:0DIGITS$x} {name}", since.0), str::to_owned);
    let head = format!("{MARK}{:0DIGITS$x} ", at.0);
    let room = NAME_BYTES_MAX - head.len() - unique.len() - 1;
    format!("{head}{} {unique}", &first[..first.floor_char_boundary(room)])
}
