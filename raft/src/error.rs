//! What can go wrong when asking a group, and what the asker may do then.
//!
//! A machine's own refusals are outcomes, not errors: they travel inside [`crate::group::AppliedProposal`].

use std::io;

use crate::store::files;
use crate::types::NodeId;

/// A group could not do what was asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Another node leads. Nothing was appended: asking the leader is safe.
    #[error("this node is not the leader of the Raft group; {}", leader_words(.leader))]
    NotLeader {
        /// The leader and its address, where known.
        leader: Option<(NodeId, String)>,
    },
    /// No majority can be reached now, or the group is just starting. Nothing was appended: ask again later.
    #[error("the Raft group is unavailable: {reason}; try again")]
    Unavailable {
        /// What was missing.
        reason: String,
    },
    /// The proposal may or may not have happened, or still happen. Only a repeat that the machine recognises is safe.
    #[error("the outcome is unknown: {reason}; retry with the same id or sequence number")]
    Unknown {
        /// Why the outcome is not known.
        reason: String,
    },
    /// The group was stopped on this node, or its machine halted.
    #[error("the Raft group is stopped on this node: {reason}")]
    Stopped {
        /// Who stopped it, or why it halted.
        reason: String,
    },
    /// This node's disk failed or holds bytes that fail their checksum.
    #[error("storage failed: {reason}")]
    Storage {
        /// What failed, with the file where known.
        reason: String,
    },
    /// The log is sound, and no snapshot is left that it goes on from: the replica's state has to come from a peer, see
    /// [`crate::host::Host::fetch_state`].
    #[error("the replica's state is lost: {reason}")]
    StateLost {
        /// What is left.
        reason: String,
    },
    /// A part of this replica's log fails its checksum: see [`crate::host::Host::forget_log`].
    #[error("the log is damaged: {reason}")]
    LogDamaged {
        /// Which entries, and where.
        reason: String,
    },
    /// The proposal exceeds the limit. Nothing was appended.
    #[error("a log entry of {bytes} bytes exceeds the limit of {bytes_max}; split the request")]
    TooLarge {
        /// Size asked for.
        bytes: usize,
        /// Largest entry taken.
        bytes_max: usize,
    },
    /// A change of membership that cannot be made, such as an unknown node or a change under way.
    #[error("the membership of the Raft group was not changed: {reason}")]
    Membership {
        /// What stands against it.
        reason: String,
    },
}

impl Error {
    /// Whether the same request may simply be sent again, to the leader named or after a while, without any harm.
    /// `Unknown` is not: that one needs a machine that recognises repeats.
    pub fn retryable(&self) -> bool {
        match self {
            Error::NotLeader { .. } | Error::Unavailable { .. } => true,
            Error::Unknown { .. }
            | Error::Stopped { .. }
            | Error::Storage { .. }
            | Error::StateLost { .. }
            | Error::LogDamaged { .. }
            | Error::TooLarge { .. }
            | Error::Membership { .. } => false,
        }
    }

    pub(crate) fn unavailable(reason: impl Into<String>) -> Self {
        Error::Unavailable { reason: reason.into() }
    }

    pub(crate) fn storage(reason: impl ToString) -> Self {
        Error::Storage { reason: reason.to_string() }
    }

    /// What a disk did. One that is full took nothing, and may have room later; a file that may not be read is still
    /// there when it may.
    pub(crate) fn of_disk(error: io::Error) -> Self {
        match files::kind_of(&error) {
            io::ErrorKind::StorageFull => Error::unavailable(error.to_string()),
            io::ErrorKind::PermissionDenied | io::ErrorKind::ResourceBusy => {
                Error::unavailable(format!("{error}; no data is lost, and the node retries until the file can be read"))
            }
            _ => Error::storage(error),
        }
    }

    pub(crate) fn stopped(reason: impl Into<String>) -> Self {
        Error::Stopped { reason: reason.into() }
    }
}

fn leader_words(leader: &Option<(NodeId, String)>) -> String {
    match leader {
        Some((node, address)) => format!("send the request to node {node} at {address}"),
        None => "no leader is known yet, try again".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_may_have_room_later() {
        let full = Error::of_disk(io::Error::new(io::ErrorKind::StorageFull, "no room"));
        assert!(full.retryable(), "{full}");
        assert!(!Error::of_disk(io::Error::other("a bad sector")).retryable());
        // Who may not open it, and who has too many files open.
        for code in [13, 23, 24] {
            assert!(Error::of_disk(io::Error::from_raw_os_error(code)).retryable(), "{code}");
        }
    }
}
