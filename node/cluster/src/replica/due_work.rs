//! Finds the work that is due in a shard, in steps that are short enough not to delay usage.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::usage::id_runs::IdRun;
use reckoner_shard::machine::command::{CUTS_MAX, Command};
use reckoner_shard::machine::invoicing::due::{Due, SpendChecks, Threshold};
use reckoner_shard::machine::moves::level_outbox::LevelRecord;
use reckoner_shard::machine::state::State;
use reckoner_shard::machine::v3::plain_close::PlainDue;

use super::folds::Folds;

/// The customers that one check lists for an estimate of their spend.
const SPEND_CHECKS_MAX: usize = 1_024;

/// While so many customers of a shard wait for their bills, no further ones are cut. Each takes some kilobytes.
const CLOSING_MAX: usize = CUTS_MAX;

const _: () = assert!(
    cfg!(all(target_pointer_width = "64", target_endian = "little")),
    "replicas compare compressed customers, and other platforms compress differently"
);

/// The parameters of one check.
pub struct DueQuestion {
    pub now: Timestamp,
    /// Steps at most.
    pub max: usize,
    /// Bills that were listed before are listed again for these hierarchies, and in a sweep for all.
    pub again: Vec<AccountId>,
    pub is_sweep: bool,
    pub with_thresholds: bool,
    /// Customers whose automatic top-up or threshold bill has failed.
    pub failed: Vec<AccountId>,
}

/// The work that a leader has to start.
pub struct DueNow {
    pub due: Vec<Due>,
    pub plain: Vec<PlainDue>,
    pub thresholds: Vec<Threshold>,
    /// Customers whose prepayments may be low, each with its current cycle.
    pub top_ups: Vec<(AccountId, CycleId)>,
    /// Levels that end where their accounts were, and records that begin them where those are now.
    pub levels: (Vec<Command>, Vec<LevelRecord>),
    /// Version of the machine.
    pub machine: u32,
    /// When the retention period began for the run of record ids that expires first.
    pub ids_retained_from: Option<Timestamp>,
    pub may_need_numbers: bool,
}

pub(super) fn find_due(
    state: &mut State,
    DueQuestion { now, max, again, is_sweep, with_thresholds, failed }: DueQuestion,
    folds: &Folds,
) -> DueNow {
    again.iter().for_each(|root| state.look_again(root));
    failed.iter().for_each(|root| state.repeat_spend_check(root));
    let has_room = state.closing_customers() < CLOSING_MAX;
    state.limit_due_work(Some(if has_room { CUTS_MAX } else { 0 }));
    let due = if is_sweep { state.due(now, max) } else { state.newly_due(now, max) };
    if state.limit_due_work(Some(SPEND_CHECKS_MAX)) == Some(0) && has_room {
        folds.wake.notify_one();
    }
    let SpendChecks { thresholds, top_ups } =
        if with_thresholds { state.spend_checks(now) } else { SpendChecks::default() };
    let (plain, levels) = (state.plain_due(now), state.levels_due(now, max));
    let ids_retained_from = state.id_runs().runs.iter().map(IdRun::retained_from).min();
    let (machine, may_need_numbers) = (state.machine(), state.may_need_numbers());
    DueNow { due, plain, thresholds, top_ups, levels, machine, ids_retained_from, may_need_numbers }
}
