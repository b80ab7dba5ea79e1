//! Whether commands may enter the log. What is in it every replica has to answer, at once and again after each start;
//! so the leader refuses before it proposes what the machine could only halt at, wait for without end, or answer after
//! a long time. What a command does to the state, and most reasons why it is refused, are known where it is applied.

use reckoner_core::account::document::GRACE_HOURS_MAX;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::placement::{SLOTS, SlotRange};
use reckoner_terms::contract::Contract;
use reckoner_terms::document::ContractDocument;

use super::command::{COMMANDS_MAX, CUTS_MAX, Command, DOCUMENT_BYTES_MAX};
use super::customers::enrolment::{ENROLLED_MAX, ENROLMENTS_MAX};
use super::query::View;
use super::records::ArchiveCommand;
use super::state::{Blobs, CONTRACT_BYTES_MAX, newest};

/// Longest name of a job: those of a hierarchy are remembered.
const JOB_BYTES_MAX: usize = 256;

/// Who wants commands to be proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proposer {
    /// The node that leads the shard, for what it does by itself.
    Leader,
    /// Whoever reaches the node: another node, or a caller who passes for one.
    Caller,
}

/// Refuses commands that must not be proposed, by themselves. `supports` is the newest version of the machine that the
/// leader's program knows.
pub fn check(commands: &[Command], proposer: Proposer, supports: u32) -> Result<(), Refusal> {
    if commands.len() > COMMANDS_MAX {
        let detail = format!(
            "the request has {} commands, but a log entry holds at most {COMMANDS_MAX}; split the commands into \
             several requests",
            commands.len()
        );
        return Err(Refusal::new(Reason::LimitReached, detail));
    }
    check_enrolments(commands)?;
    let cuts = commands.iter().map(|command| if let Command::CutDue { cuts, .. } = command { cuts.len() } else { 0 });
    if cuts.sum::<usize>() > CUTS_MAX {
        let detail = format!("a log entry closes at most {CUTS_MAX} customers; split them into several requests");
        return Err(Refusal::new(Reason::LimitReached, detail));
    }
    commands.iter().try_for_each(|command| {
        if proposer == Proposer::Caller && is_leaders_own(command) {
            let detail = "this command is internal to the shard leader and cannot be requested by a caller";
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        if let Command::Audited { command, .. } = command
            && !matches!(
                **command,
                Command::ChangeCustomer(_)
                    | Command::AmendContract { .. }
                    | Command::CreateCustomer { .. }
                    | Command::Enrol(_)
                    | Command::Books(_)
            )
        {
            return Err(Refusal::new(Reason::Malformed, "this command cannot have an audit record"));
        }
        check_one(command.unconditional(), supports)
    })
}

/// What follows from what a majority of replicas found, or from the decisions of the meta group: on another's word
/// alone it would stop the replicas that know better.
fn is_leaders_own(command: &Command) -> bool {
    matches!(
        command,
        Command::Genesis { .. }
            | Command::Billed { .. }
            | Command::BilledPlain { .. }
            | Command::GrantNumbers(_)
            | Command::Compact { .. }
            | Command::StoreCycle { .. }
            | Command::FreezeSlots { .. }
            | Command::FinishMigration { .. }
            | Command::HandOverLevels { .. }
            | Command::ForgetLevelRecords { .. }
            | Command::UpgradeStateMachine { .. }
            | Command::ExpireIds { .. }
            | Command::Archive(ArchiveCommand::Cut | ArchiveCommand::Published { .. })
            | Command::Tick
    )
}

fn check_enrolments(commands: &[Command]) -> Result<(), Refusal> {
    let all = commands
        .iter()
        .filter_map(|command| if let Command::Enrol(own) = command.unconditional() { Some(own) } else { None });
    let customers: usize = all.clone().map(|own| own.customers.len()).sum();
    if all.clone().count() > ENROLMENTS_MAX || customers > ENROLLED_MAX {
        let detail = format!(
            "the import is too large: one request can have at most {ENROLLED_MAX} customers and {ENROLMENTS_MAX} \
             different combinations of billing settings; split the import into several requests"
        );
        return Err(Refusal::new(Reason::LimitReached, detail));
    }
    if all.clone().any(|own| own.grace.hours > GRACE_HOURS_MAX) {
        return Err(Refusal::new(
            Reason::InvalidValue,
            format!("the grace period can be at most {GRACE_HOURS_MAX} hours"),
        ));
    }
    Ok(())
}

fn check_one(command: &Command, supports: u32) -> Result<(), Refusal> {
    match command {
        Command::UpgradeStateMachine { version } if *version > supports => {
            let detail = format!(
                "this binary does not support state machine version {version}; the newest supported version is \
                 {supports}"
            );
            Err(Refusal::new(Reason::InvalidValue, detail))
        }
        Command::CreateCustomer { document, job } | Command::PutHierarchy { document, job } => {
            check_document(document, job, DOCUMENT_BYTES_MAX)
        }
        Command::PutContract { document, job } | Command::BackdateContract { document, job } => {
            check_document(document, job, CONTRACT_BYTES_MAX)
        }
        Command::AmendContract { document, .. } => check_document(document, "", CONTRACT_BYTES_MAX),
        Command::TransferAccount { transfer, .. } => check_document(&[], &transfer.job, 0),
        Command::OpenProducer { slot, .. }
        | Command::Billed { slot, .. }
        | Command::CutPlain { slot, .. }
        | Command::BilledPlain { slot, .. }
        | Command::Compact { slot, .. }
        | Command::StoreCycle { slot, .. }
        | Command::ForgetLevelRecords { slot, .. } => check_slots(SlotRange { first: slot.0, last: slot.0 }),
        Command::Books(own) => check_slots(SlotRange { first: own.slot.0, last: own.slot.0 }),
        Command::TakeOver(own) => own.check(),
        Command::Genesis { slots, .. } => slots.iter().copied().try_for_each(check_slots),
        Command::FreezeSlots { slots, .. }
        | Command::ImportSlots { slots, .. }
        | Command::VerifySlots { slots, .. }
        | Command::FinishMigration { slots, .. } => check_slots(*slots),
        _ => Ok(()),
    }
}

fn check_document(document: &[u8], job: &str, max: usize) -> Result<(), Refusal> {
    if document.len() > max {
        let detail = format!("the document has {} bytes, but the limit is {max}; split the document", document.len());
        return Err(Refusal::new(Reason::InvalidDocument, detail));
    }
    if job.len() > JOB_BYTES_MAX {
        let detail = format!("the job name has {} bytes, but the limit is {JOB_BYTES_MAX}", job.len());
        return Err(Refusal::new(Reason::InvalidValue, detail));
    }
    Ok(())
}

fn check_slots(slots: SlotRange) -> Result<(), Refusal> {
    if slots.first > slots.last || slots.last >= SLOTS {
        let detail = format!(
            "slots {} to {} are not a valid range; use an ascending range within 0 to {}",
            slots.first,
            slots.last,
            SLOTS - 1
        );
        return Err(Refusal::new(Reason::InvalidValue, detail));
    }
    Ok(())
}

impl View {
    /// Checks the contracts among commands as a whole, which may take a second: on a worker, before they are proposed.
    /// Where they are applied only the beginning of it is repeated. What the machine refuses at once is left to it.
    pub fn check_contracts(&self, commands: &[Command], blobs: &dyn Blobs) -> Result<(), Refusal> {
        let documents = commands.iter().filter_map(|command| match command.unconditional() {
            Command::PutContract { document, .. }
            | Command::BackdateContract { document, .. }
            | Command::AmendContract { document, .. } => serde_json::from_slice::<ContractDocument>(document).ok(),
            _ => None,
        });
        for document in documents {
            let Ok(hierarchy) = self.hierarchy(&document.root) else { continue };
            let version =
                self.catalogues.get(&hierarchy.catalogue).and_then(|versions| newest(versions, &document.root));
            let catalogue = version.and_then(|version| blobs.catalogue(&version.hash));
            if let Err(problems) = Contract::compile(&document, catalogue.as_deref()) {
                return Err(reckoner_core::base::refusal::refusal_of(&problems));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use reckoner_core::base::id::{AccountId, ShardId, Slot};
    use reckoner_core::base::time::CycleId;

    use super::*;

    #[test]
    fn what_the_machine_could_only_halt_at_is_not_proposed() {
        fn check(command: Command, of_leader: Option<Reason>, of_caller: Option<Reason>) {
            let refused = |proposer| {
                let refusal = super::check(std::slice::from_ref(&command), proposer, 3).err()?;
                Some(refusal.reason)
            };
            assert_eq!((refused(Proposer::Leader), refused(Proposer::Caller)), (of_leader, of_caller), "{command:?}");
        }
        const BAD: Option<Reason> = Some(Reason::InvalidValue);
        let (root, cycle) = (AccountId::new("acme").unwrap(), "2025-09".parse::<CycleId>().unwrap());
        let range = |first, last| SlotRange { first, last };
        let contract = |bytes, job| Command::PutContract { document: vec![b' '; bytes], job: "j".repeat(job) };

        check(Command::UpgradeStateMachine { version: 3 }, None, BAD);
        check(Command::UpgradeStateMachine { version: 4 }, BAD, BAD);
        check(Command::Digest, None, None);
        check(Command::Cut { root, cycle, manual: true }, None, None);
        // These compare a hash with what each replica has itself: a wrong one would stop all of them.
        check(Command::Billed { slot: Slot(1), roots: Vec::new() }, None, BAD);
        check(Command::Billed { slot: Slot(SLOTS), roots: Vec::new() }, BAD, BAD);
        check(Command::FinishMigration { id: 1, slots: range(0, 1), epoch: Some(9) }, None, BAD);
        check(Command::FreezeSlots { id: 1, slots: range(2, 1) }, BAD, BAD);
        check(Command::ImportSlots { id: 1, slots: range(0, SLOTS), at: 0, chunk: Vec::new() }, BAD, BAD);
        let genesis =
            |last| Command::Genesis { shard: ShardId(1), slots: vec![range(0, last)], epoch: 1, ids_bytes_max: 1 };
        check(genesis(SLOTS - 1), None, BAD);
        check(genesis(SLOTS), BAD, BAD);
        check(contract(CONTRACT_BYTES_MAX, 9), None, None);
        check(contract(CONTRACT_BYTES_MAX + 1, 9), Some(Reason::InvalidDocument), Some(Reason::InvalidDocument));
        check(contract(9, JOB_BYTES_MAX + 1), BAD, BAD);

        let many = vec![Command::Digest; COMMANDS_MAX + 1];
        let refusal = super::check(&many, Proposer::Leader, 3).unwrap_err();
        assert_eq!(refusal.reason, Reason::LimitReached);
        assert_eq!(super::check(&many[1..], Proposer::Leader, 3), Ok(()));
    }
}
