//! The log commands of the usage archive.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::outbox::Outbox;
use crate::base::formats::THIRD_MACHINE;
use crate::base::id::AccountId;
use crate::base::refusal::{Reason, Refusal};
use crate::machine::command::{Done, Effect};
use crate::machine::state::State;

/// Each is safe to repeat. The log stores variants by position, so new ones are appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchiveCommand {
    /// Adopts a version of the cluster's archive setting, unless the shard has a newer one. Versions start at 1.
    Configure { version: u64, is_recording: bool },
    /// Fixes the number and the blocks of the next file, unless a file is waiting or no rows are.
    Cut,
    /// The file of this number is at the location of this version of the setting, so its blocks are dropped.
    Published { number: u64, version: u64 },
    /// The files no longer have properties of these customers.
    Erased { customers: Vec<AccountId> },
}

impl ArchiveCommand {
    pub(in crate::machine) fn encode(&self) -> Vec<u8> {
        postcard::to_allocvec(self).expect("a vector takes any number of bytes")
    }

    pub(in crate::machine) fn decode(bytes: &[u8]) -> Result<ArchiveCommand, String> {
        postcard::from_bytes(bytes).map_err(|error| format!("an archive command cannot be decoded: {error}"))
    }
}

impl State {
    /// The counted records that are not in the archive yet.
    #[doc(hidden)]
    pub fn outbox(&self) -> &Outbox {
        &self.outbox
    }

    pub(in crate::machine) fn change_archive(
        &mut self,
        command: &ArchiveCommand,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        if self.machine < THIRD_MACHINE {
            let detail = "the usage archive needs every node to run this release; finish the upgrade and try again";
            return Err(Refusal::new(Reason::ResourceExhausted, detail));
        }
        let outbox = Arc::make_mut(&mut self.outbox);
        let is_changed = match command {
            ArchiveCommand::Configure { version, is_recording } => outbox.configure(*version, *is_recording),
            ArchiveCommand::Cut => outbox.cut(effects),
            ArchiveCommand::Published { number, version } => outbox.published(*number, *version),
            ArchiveCommand::Erased { customers } => outbox.erased(customers),
        };
        Ok(if is_changed { Done::Changed } else { Done::Unchanged })
    }
}
