//! Accounts on their way between hierarchies, which may be in different shards. The old hierarchy ends the membership,
//! the new one begins it, the directory learns, and only then does the old one stop asking usage to wait: so no record
//! counts in both, and none in neither. What the slots remember is in `transfer_table.rs`; who asks for the steps is
//! the node's matter.
//!
//! Every step may come twice, and late: each names the job that it belongs to, and a job whose begin was refused, or
//! that was given up, stays so.

use std::sync::Arc;

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::placement::slot_of;

use super::transfer_table::{Transfer, TransferState, too_many};
use crate::machine::command::{AccountTransfer, Done, TransferStep};
use crate::machine::customers::hierarchies::{
    add_members, check_member_room, free_from, is_done, job_key, known_by_itself_until, remember, set_checked,
};
use crate::machine::record::root_row::NO_DOCUMENT;
use crate::machine::state::{LiveSlot, RootRow, State};

impl State {
    /// One step of an account's way.
    pub(in crate::machine) fn transfer_account(
        &mut self,
        step: TransferStep,
        transfer: &AccountTransfer,
        generation: u32,
    ) -> Result<Done, Refusal> {
        if transfer.from == transfer.to || transfer.job.is_empty() {
            let detail = format!(
                "account '{}' cannot move from '{}' to '{}'; specify two different hierarchies",
                transfer.account, transfer.from, transfer.to
            );
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        transfer.at.check_range("time").map_err(|bad| Refusal::new(Reason::InvalidValue, bad.to_string()))?;
        match step {
            TransferStep::End => self.end_membership(transfer),
            TransferStep::Begin => self.begin_membership(transfer),
            TransferStep::Learn => {
                let live = self.slot_mut(slot_of(transfer.account.as_str()), generation)?;
                live.list_account(&transfer.account, &transfer.from)?;
                let changed =
                    live.data.directory.transfer(&transfer.account, &transfer.from, &transfer.to, transfer.at)?;
                Ok(if changed { Done::Changed } else { Done::Unchanged })
            }
            TransferStep::Settle => self.settle_membership(transfer),
            TransferStep::Cancel => self.cancel_move(transfer),
        }
    }

    fn end_membership(&mut self, transfer: &AccountTransfer) -> Result<Done, Refusal> {
        let (stamp, machine) = (self.stamp, self.machine);
        let (live, number) = self.root_mut(&transfer.from)?;
        let row = live.data.roots.row(number);
        if is_done(&row.jobs, &cancelled(transfer)) {
            let detail = format!("the move of account '{}' was cancelled; start a new move", transfer.account);
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        let known = live.data.transfers().get(transfer.account.as_str(), &transfer.from);
        if is_done(&row.jobs, &settled(transfer)) || known.is_some_and(|known| known.job == job_key(&transfer.job)) {
            return Ok(Done::Unchanged);
        }
        if let Some(known) = known.filter(|known| known.state == TransferState::Leaving) {
            let detail = format!(
                "account '{}' is already being moved to customer '{}'; wait for that move to finish",
                transfer.account, known.other
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        check_no_run(row)?;
        let free = free_from(live, number, &transfer.account, (stamp, machine));
        let mut hierarchy = live.data.roots.row(number).hierarchy.clone();
        Arc::make_mut(&mut hierarchy).let_go(&transfer.account, transfer.at, free)?;
        let transfers = live.data.transfers_mut();
        transfers.prune(stamp);
        transfers.put(Transfer {
            account: transfer.account.clone(),
            root: transfer.from.clone(),
            other: transfer.to.clone(),
            at: transfer.at,
            job: job_key(&transfer.job),
            state: TransferState::Leaving,
            owes_levels: true,
        })?;
        let row = live.row_mut(number);
        row.hierarchy = hierarchy;
        row.document = NO_DOCUMENT;
        check_times(live, number, transfer);
        Ok(Done::Changed)
    }

    fn begin_membership(&mut self, transfer: &AccountTransfer) -> Result<Done, Refusal> {
        let (stamp, machine) = (self.stamp, self.machine);
        let (live, number) = self.root_mut(&transfer.to)?;
        let row = live.data.roots.row(number);
        if is_done(&row.jobs, &begun(transfer)) {
            return Ok(Done::Unchanged);
        }
        if is_done(&row.jobs, &refused(transfer)) {
            let detail = format!(
                "customer '{}' already rejected this move of account '{}'; start a new move",
                transfer.to, transfer.account
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        check_no_run(row)?;
        let taken = take_in(live, number, transfer, machine);
        let row = live.row_mut(number);
        if let Err(refusal) = taken {
            remember(&mut row.jobs, &refused(transfer));
            return Err(refusal);
        }
        remember(&mut row.jobs, &begun(transfer));
        row.document = NO_DOCUMENT;
        let transfers = live.data.transfers_mut();
        transfers.prune(stamp);
        transfers.take_back(transfer.account.as_str(), &transfer.to);
        // Within a slot the marks know what was sent.
        if slot_of(transfer.from.as_str()) != slot_of(transfer.to.as_str()) {
            transfers.put(Transfer {
                account: transfer.account.clone(),
                root: transfer.to.clone(),
                other: transfer.from.clone(),
                at: transfer.at,
                job: job_key(&transfer.job),
                state: TransferState::Arrived { until: known_by_itself_until(transfer.at, stamp) },
                owes_levels: false,
            })?;
        }
        Ok(Done::Changed)
    }

    fn settle_membership(&mut self, transfer: &AccountTransfer) -> Result<Done, Refusal> {
        let (live, number) = self.root_mut(&transfer.from)?;
        if !is_leaving(live, transfer) {
            return Ok(Done::Unchanged);
        }
        let transfers = live.data.transfers_mut();
        if let Some(left) = transfers.remove(transfer.account.as_str(), &transfer.from) {
            transfers.put(Transfer { state: TransferState::Left, ..left })?;
        }
        remember(&mut live.row_mut(number).jobs, &settled(transfer));
        Ok(Done::Changed)
    }

    fn cancel_move(&mut self, transfer: &AccountTransfer) -> Result<Done, Refusal> {
        let (live, number) = self.root_mut(&transfer.from)?;
        if !is_leaving(live, transfer) {
            return Ok(Done::Unchanged);
        }
        live.data.transfers_mut().remove(transfer.account.as_str(), &transfer.from);
        let row = live.row_mut(number);
        Arc::make_mut(&mut row.hierarchy).take_back(&transfer.account, transfer.at);
        remember(&mut row.jobs, &cancelled(transfer));
        Ok(Done::Changed)
    }
}

fn take_in(live: &mut LiveSlot, number: u32, transfer: &AccountTransfer, machine: u32) -> Result<(), Refusal> {
    let customer = &live.data.roots[number];
    if supports(machine, Feature::DayLogs) && transfer.at < customer.since() {
        let detail = format!(
            "customer '{}' starts at {}, so account '{}' cannot join it earlier; move the account from that time on",
            transfer.to,
            customer.since(),
            transfer.account
        );
        return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
    }
    let row = live.data.roots.row(number);
    let mut hierarchy = row.hierarchy.clone();
    let open = row.cycles.open;
    Arc::make_mut(&mut hierarchy).take_in(
        &transfer.account,
        transfer.at,
        transfer.payer.as_ref(),
        transfer.group.as_ref(),
        open,
    )?;
    if supports(machine, Feature::RecordedAdditions) {
        Arc::make_mut(&mut hierarchy).mark_added(&transfer.account, &row.hierarchy);
    }
    if live.data.transfers().is_full() {
        return Err(too_many());
    }
    check_member_room(live, number, &hierarchy)?;
    live.row_mut(number).hierarchy = hierarchy.clone();
    add_members(live, number, &hierarchy);
    check_times(live, number, transfer);
    Ok(())
}

/// Times of the account are compared from now on.
fn check_times(live: &mut LiveSlot, number: u32, transfer: &AccountTransfer) {
    if let Some(member) = live.data.series.member_in(&live.series_index, transfer.account.as_str(), number) {
        set_checked(live, member, true);
    }
}

fn check_no_run(row: &RootRow) -> Result<(), Refusal> {
    let Some(run) = &row.cycles.run else { return Ok(()) };
    let detail = format!(
        "the bills of cycle {} are being computed; the account move continues after they are issued",
        run.cycle
    );
    Err(Refusal::new(Reason::CloseOldestFirst, detail))
}

fn is_leaving(live: &LiveSlot, transfer: &AccountTransfer) -> bool {
    let known = live.data.transfers().get(transfer.account.as_str(), &transfer.from);
    known.is_some_and(|known| known.state == TransferState::Leaving && known.job == job_key(&transfer.job))
}

fn begun(transfer: &AccountTransfer) -> String {
    format!("{}/begun", transfer.job)
}

fn refused(transfer: &AccountTransfer) -> String {
    format!("{}/refused", transfer.job)
}

fn settled(transfer: &AccountTransfer) -> String {
    format!("{}/settled", transfer.job)
}

fn cancelled(transfer: &AccountTransfer) -> String {
    format!("{}/cancelled", transfer.job)
}
