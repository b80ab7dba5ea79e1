//! The versions of the stored and replicated encodings that this program reads.
//!
//! To change an encoding, raise its `newest`, leave `oldest` alone, and branch on the number in the reader. Bills are
//! hashed and replicas compare bytes, so a writer may use the new encoding only under a new machine version.

use std::fmt;

/// The versions of one encoding that released programs have written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FormatRange {
    pub oldest: u32,
    /// The version that this program writes.
    pub newest: u32,
}

/// Log entries and their outcomes.
pub const ENTRY: FormatRange = FormatRange { oldest: 1, newest: 1 };

/// Batches of usage records. Only a batch with properties is written in version 2.
pub const USAGE_BATCH: FormatRange = FormatRange { oldest: 1, newest: 2 };

/// Blocks of counted records that wait for the usage archive.
pub(crate) const ARCHIVE_BLOCK: FormatRange = FormatRange { oldest: 1, newest: 1 };

/// Runs of record ids on disk. Machine version 4 writes version 2.
pub const ID_RUN: FormatRange = FormatRange { oldest: 1, newest: 2 };

/// Parts of a snapshot.
pub const SNAPSHOT_PART: FormatRange = FormatRange { oldest: 2, newest: 2 };

/// Archived counters of a cycle.
pub const ARCHIVE: FormatRange = FormatRange { oldest: 2, newest: 2 };

/// Bill bodies.
pub const BILL_BODY: FormatRange = FormatRange { oldest: 2, newest: 2 };

impl FormatRange {
    /// Whether this program reads bytes of version `format`.
    pub fn reads(self, format: impl Into<u32>) -> bool {
        (self.oldest..=self.newest).contains(&format.into())
    }
}

impl fmt::Display for FormatRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.oldest == self.newest {
            true => write!(f, "{}", self.newest),
            false => write!(f, "{} to {}", self.oldest, self.newest),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn older_versions_are_read_and_newer_ones_are_not() {
        let range = FormatRange { oldest: 2, newest: 4 };
        assert_eq!([1_u8, 2, 3, 4, 5].map(|format| range.reads(format)), [false, true, true, true, false]);
        assert_eq!(range.to_string(), "2 to 4");
    }
}
