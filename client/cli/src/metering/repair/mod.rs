//! `usage retract` and `usage backfill`, which read rows of the usage archive and send ordinary records.
//!
//! Two things make a run count once. The archive shows what earlier runs have sent, however long ago. A record's id
//! comes from the slot and position of its row, so runs at the same time send duplicates.

mod backfill;
mod history;
mod peaks;
mod plan;
mod retract;
mod selection;
mod sending;
mod simulation_file;

pub use backfill::BackfillArguments;
pub(super) use backfill::run as backfill;
pub use retract::RetractArguments;
pub(super) use retract::run as retract;
