//! In which form a node writes: its log, its snapshots, its stores and its messages to other nodes go by one number.
//!
//! A program reads every format up to its newest and writes the one that all nodes of its cluster read, so that nodes
//! can be replaced by newer ones in turn, and back again until the last has been. Whoever changes a form raises
//! [`NEWEST`], writes the new form where [`Formats::written`] allows it, and keeps reading the old one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// The first format.
pub const FIRST: u32 = 1;

/// The oldest format under which a node serves, and so the format of a new directory. A directory of an older format
/// opens, and is raised first.
pub const OLDEST_SERVED: u32 = 3;

/// The newest format that this program knows. Each may hold state of the machine version with its number, which an
/// older program cannot apply. Format 4 also compresses the contents of bill files.
pub const NEWEST: u32 = 4;

/// A message that cannot be read: what was wrong with it.
#[derive(Debug, Clone, thiserror::Error)]
#[error("malformed: {0}")]
pub struct Malformed(pub String);

impl From<Malformed> for std::io::Error {
    fn from(malformed: Malformed) -> Self {
        std::io::Error::new(std::io::ErrorKind::InvalidData, malformed.to_string())
    }
}

/// What one node reads and writes. Clones are the same.
#[derive(Clone, Debug)]
pub struct Formats {
    newest: u32,
    written: Arc<AtomicU32>,
}

impl Default for Formats {
    /// What this program writes where no other has to read it.
    fn default() -> Self {
        Self::new(NEWEST, NEWEST)
    }
}

impl Formats {
    /// Formats up to `newest` are read, and `written` is written.
    pub fn new(newest: u32, written: u32) -> Self {
        Self { newest, written: Arc::new(AtomicU32::new(written)) }
    }

    /// The newest format that is read.
    pub fn newest(&self) -> u32 {
        self.newest
    }

    /// The format that is written now.
    pub fn written(&self) -> u32 {
        self.written.load(Ordering::Relaxed)
    }

    /// The same as the byte before a record.
    pub fn byte(&self) -> u8 {
        u8::try_from(self.written()).expect("formats are few")
    }

    /// From now on `format` is written, which every node of the cluster reads. It never falls.
    pub fn raise(&self, format: u32) {
        self.written.fetch_max(format, Ordering::Relaxed);
    }

    /// Whether `what`, written in `format`, can be read.
    ///
    /// # Errors
    /// A format that this program does not know.
    pub fn check(&self, format: u32, what: &str) -> Result<(), Malformed> {
        let newest = self.newest;
        match (FIRST..=newest).contains(&format) {
            true => Ok(()),
            false => {
                Err(Malformed(format!("{what} has format {format}, but this version reads formats up to {newest}")))
            }
        }
    }
}
