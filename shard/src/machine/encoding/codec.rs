//! Entries and outcomes to bytes and back. An entry has a small fixed header; behind it lie a batch's bytes as they
//! came from the client, or commands as a protobuf message. Bytes that this code did not write are refused, never
//! guessed at.
//!
//! ```text
//! entry   = 1 (u8, format), kind (u8), stamp (i64), generation (u32), body; little endian
//! body    = kind 1: a batch; kind 2: commands; kind 3: the leader's notes (length, protobuf), then a batch
//! outcome = 1 (u8, format), Outcome (protobuf)
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use prost::Message;

pub use super::codec_outcome::{decode_outcome, encode_outcome};
use reckoner_core::base::formats;
use reckoner_core::base::id::{AccountId, CatalogueName, GroupName, ProducerId, ShardId, WaveName};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::SlotRange;
use reckoner_core::pricing::versions::waves::WaveChange;
use reckoner_ledger::action::BooksCommand;
use reckoner_rating::invoicing::kind::Cause;
use reckoner_terms::changes::request::CustomerChange;

use super::wire::{self, command::Kind};
use super::wire_ids::{decode_notes, encode_notes};
use super::wire_moves;
use super::wire_values::{
    account, cause_from_wire, cause_to_wire, cycle, file_from_wire, file_to_wire, hash, period_from_wire,
    period_to_wire, slot, text,
};
use crate::machine::authorization::change::HoldChange;
use crate::machine::command::{
    AccountTransfer, CatalogueVersion, Command, MigrationManifest, StoredCycle, TransferStep, UsageNotes,
};
use crate::machine::offboarding::request::OffboardingRequest;
use crate::machine::records::ArchiveCommand;
use crate::machine::takeover::request::Takeover;

/// First byte of an entry and of an outcome.
pub const FORMAT: u8 = formats::ENTRY.newest as u8;
const USAGE: u8 = 1;
const COMMANDS: u8 = 2;
const NOTED_USAGE: u8 = 3;
const HEADER_BYTES: usize = 14;

/// An entry, read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry<'a> {
    /// `batch` is read when it is applied.
    Usage {
        stamp: Timestamp,
        generation: u32,
        batch: &'a [u8],
    },
    Commands {
        stamp: Timestamp,
        generation: u32,
        commands: Vec<Command>,
    },
    /// Since machine version 2.
    NotedUsage {
        stamp: Timestamp,
        generation: u32,
        notes: UsageNotes,
        batch: &'a [u8],
    },
}

impl Entry<'_> {
    /// The leader's time.
    pub fn stamp(&self) -> Timestamp {
        match self {
            Entry::Usage { stamp, .. } | Entry::NotedUsage { stamp, .. } | Entry::Commands { stamp, .. } => *stamp,
        }
    }
}

/// An entry of usage. `generation` is drawn by the leader, not 0, and used where the entry makes a slot's table.
pub fn encode_usage_entry(stamp: Timestamp, generation: u32, batch: &[u8]) -> Vec<u8> {
    let mut bytes = header(USAGE, stamp, generation, batch.len());
    bytes.extend_from_slice(batch);
    bytes
}

/// An entry of usage with the leader's notes, which only machine version 2 and later can read.
pub fn encode_noted_usage_entry(stamp: Timestamp, generation: u32, notes: &UsageNotes, batch: &[u8]) -> Vec<u8> {
    let mut bytes = header(NOTED_USAGE, stamp, generation, batch.len() + HEADER_BYTES);
    encode_notes(notes, &mut bytes);
    bytes.extend_from_slice(batch);
    bytes
}

/// An entry of commands. `generation` as for usage.
pub fn encode_commands(stamp: Timestamp, generation: u32, commands: &[Command]) -> Vec<u8> {
    let message = wire::Commands { commands: commands.iter().map(to_wire).collect() };
    let mut bytes = header(COMMANDS, stamp, generation, message.encoded_len());
    message.encode(&mut bytes).expect("a vector takes any number of bytes");
    bytes
}

fn header(kind: u8, stamp: Timestamp, generation: u32, body: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER_BYTES + body);
    bytes.extend_from_slice(&[FORMAT, kind]);
    bytes.extend_from_slice(&stamp.0.to_le_bytes());
    bytes.extend_from_slice(&generation.to_le_bytes());
    bytes
}

/// Reads an entry; the error says what is wrong with its bytes.
pub fn decode_entry(bytes: &[u8]) -> Result<Entry<'_>, String> {
    let Some((head, mut body)) = bytes.split_at_checked(HEADER_BYTES) else {
        return Err(format!("the entry has {} bytes, which is too short for its header", bytes.len()));
    };
    if !formats::ENTRY.reads(head[0]) {
        return Err(format!("the entry has format {}, but this binary reads format {}", head[0], formats::ENTRY));
    }
    let stamp =
        Timestamp(i64::from_le_bytes(head[2..10].try_into().map_err(|_| "the entry's timestamp is truncated")?));
    let generation =
        u32::from_le_bytes(head[10..14].try_into().map_err(|_| "the entry's generation number is truncated")?);
    match head[1] {
        USAGE => Ok(Entry::Usage { stamp, generation, batch: body }),
        NOTED_USAGE => Ok(Entry::NotedUsage { stamp, generation, notes: decode_notes(&mut body)?, batch: body }),
        COMMANDS => {
            let message = wire::Commands::decode(body).map_err(|error| error.to_string())?;
            let commands = message.commands.into_iter().map(from_wire).collect::<Result<_, _>>()?;
            Ok(Entry::Commands { stamp, generation, commands })
        }
        kind => Err(format!("the entry has the unknown kind {kind}")),
    }
}

/// The steps of an account's way by their number on the wire.
const STEPS: [TransferStep; 5] =
    [TransferStep::End, TransferStep::Begin, TransferStep::Learn, TransferStep::Settle, TransferStep::Cancel];

/// One command as bytes, for calls between nodes.
pub fn encode_command(command: &Command) -> Vec<u8> {
    to_wire(command).encode_to_vec()
}

fn to_wire(command: &Command) -> wire::Command {
    let document =
        |document: &Vec<u8>, job: &String| wire::PutDocument { document: document.clone(), job: job.clone() };
    let kind = match command {
        Command::Genesis { shard, slots, epoch, ids_bytes_max } => Kind::Genesis(wire::Genesis {
            shard: shard.0,
            slots: slots.iter().map(range_to_wire).collect(),
            epoch: *epoch,
            ids_bytes_max: *ids_bytes_max,
        }),

        // These commands register producers and documents.
        Command::OpenProducer { slot, producer, epoch, file } => Kind::OpenProducer(wire::OpenProducer {
            slot: slot.0.into(),
            producer: producer.to_string(),
            epoch: *epoch,
            file: file.as_ref().map(file_to_wire),
        }),
        Command::FenceProducer { producer, epoch } => {
            Kind::FenceProducer(wire::FenceProducer { producer: producer.to_string(), epoch: *epoch })
        }
        Command::CreateCustomer { document: bytes, job } => Kind::CreateCustomer(document(bytes, job)),
        Command::PutHierarchy { document: bytes, job } => Kind::PutHierarchy(document(bytes, job)),
        Command::PutDirectory { account, root, periods } => Kind::PutDirectory(wire::PutDirectory {
            account: account.to_string(),
            root: root.to_string(),
            periods: periods.iter().map(period_to_wire).collect(),
        }),
        Command::PutContract { document: bytes, job } => Kind::PutContract(document(bytes, job)),
        Command::BackdateContract { document: bytes, job } => Kind::BackdateContract(document(bytes, job)),
        Command::AmendContract { document, replaces, event } => {
            let event = event.as_ref().and_then(|own| postcard::to_allocvec(own).ok()).unwrap_or_default();
            Kind::AmendContract(wire::AmendContract { document: document.clone(), replaces: replaces.to_vec(), event })
        }
        Command::ActivateCatalogue { name, version, hash, effective } => {
            let (version, not_for) = (*version, Arc::default());
            let version = CatalogueVersion { version, hash: *hash, effective: *effective, not_for };
            Kind::ActivateCatalogue(version_to_wire(name, &version))
        }
        Command::IfMatch { root, etags, command } => Kind::IfMatch(wrapped(root, etags, command)),
        Command::Audited { root, record, command } => Kind::Audited(wrapped(root, record, command)),
        Command::ChangeCustomer(change) => Kind::ChangeCustomer(change.to_json()),
        Command::HoldCatalogue {
            name,
            hash,
            effective,
            stages,
            not_for,
            changed_meters,
            waves,
            changes_from,
            holds,
        } => Kind::HoldCatalogue(wire::HoldCatalogue {
            not_for: not_for.iter().map(ToString::to_string).collect(),
            name: name.to_string(),
            hash: hash.to_vec(),
            effective: effective.ordinal(),
            stages: *stages,
            changed_meters: changed_meters.iter().map(ToString::to_string).collect(),
            dropped_waves: waves.dropped.iter().map(ToString::to_string).collect(),
            waves_going_live: waves.going_live.iter().map(ToString::to_string).collect(),
            waves_going_shadow: waves.going_shadow.iter().map(ToString::to_string).collect(),
            keeps_prices: waves.keeps_prices,
            changes_from: changes_from.map(|day| day.0),
            holds: *holds,
        }),

        // Plain customers come and are billed many at a time.
        Command::Enrol(enrolment) => Kind::Enrol(wire::Enrol::of(enrolment)),
        Command::UpdateProfile { root, change } => {
            Kind::UpdateProfile(wire::UpdateProfile { root: root.to_string(), change: change.clone() })
        }
        Command::CutPlain { slot, cycle, manual } => Kind::CutPlain(wire::CutPlain::of(*slot, *cycle, *manual)),
        Command::Compact { slot, cycle } => Kind::Compact(wire::StoreCycle::of(*slot, *cycle)),
        Command::BilledPlain { slot, cycle, cut, bills } => {
            Kind::BilledPlain(wire::BilledPlain::of(slot.0, cycle.ordinal(), *cut, bills))
        }

        // These commands close and bill cycles.
        Command::Cut { root, cycle, manual } => {
            Kind::Cut(wire::Cut { root: root.to_string(), cycle: cycle.ordinal(), manual: *manual })
        }
        Command::StartBillingRun { root, cycle, cause } => Kind::StartBillingRun(wire::StartBillingRun {
            root: root.to_string(),
            cycle: cycle.ordinal(),
            manual: false,
            cause: Some(cause_to_wire(cause)),
        }),
        Command::CutDue { cuts, manual } => Kind::CutDue(wire::CutDue::of(cuts, *manual)),
        Command::Billed { slot, roots } => Kind::Billed(wire::BilledRoots::of(*slot, roots)),

        // These commands migrate slots and transfer accounts.
        Command::FreezeSlots { id, slots } => {
            Kind::FreezeSlots(wire_moves::Freeze { id: *id, slots: Some(range_to_wire(slots)) })
        }
        Command::ImportSlots { id, slots, at, chunk } => Kind::ImportSlots(wire_moves::Import {
            id: *id,
            slots: Some(range_to_wire(slots)),
            at: *at,
            chunk: chunk.clone(),
        }),
        Command::VerifySlots { id, slots, manifest } => Kind::VerifySlots(wire_moves::VerifySlots {
            id: *id,
            slots: Some(range_to_wire(slots)),
            manifest: Some(manifest_to_wire(manifest)),
        }),
        Command::FinishMigration { id, slots, epoch } => Kind::FinishMigration(wire_moves::FinishMigration {
            id: *id,
            slots: Some(range_to_wire(slots)),
            epoch: epoch.unwrap_or(0),
        }),
        Command::TransferAccount { step, transfer } => Kind::TransferAccount(transfer_to_wire(*step, transfer)),
        Command::HandOverLevels { account, root, at } => Kind::HandOverLevels(wire_moves::HandOverLevels {
            account: account.to_string(),
            root: root.to_string(),
            at: at.0,
        }),

        // The rest manage stored data and the state machine itself.
        Command::StoreCycle { slot, cycle } => Kind::StoreCycle(wire::StoreCycle::of(*slot, *cycle)),
        Command::RecallCycle { root, cycle, stored } => Kind::RecallCycle(wire::RecallCycle {
            root: root.to_string(),
            cycle: cycle.ordinal(),
            record: stored.record.clone(),
            contents: stored.contents.clone(),
        }),
        Command::ForgetLevelRecords { slot, numbers } => {
            Kind::ForgetLevelRecords(wire_moves::ForgetLevelRecords { slot: slot.0.into(), numbers: numbers.clone() })
        }
        Command::GrantNumbers(own) => Kind::GrantNumbers(own.clone()),
        Command::Books(own) => Kind::Books(own.encode()),
        Command::ChangeHolds(change) => Kind::ChangeHolds(change.encode()),
        Command::Archive(command) => Kind::Archive(command.encode()),
        Command::Offboard(own) => Kind::Offboard(own.encode()),
        Command::TakeOver(own) => Kind::TakeOver(own.encode()),
        Command::ExpireIds { before } => Kind::ExpireIds(before.0),
        Command::Tick => Kind::Tick(wire::Empty {}),
        Command::Digest => Kind::Digest(wire::Empty {}),
        Command::UpgradeStateMachine { version } => Kind::UpgradeStateMachine(*version),
    };
    wire::Command { kind: Some(kind) }
}

fn wrapped(root: &AccountId, text: &str, command: &Command) -> wire::WrappedCommand {
    wire::WrappedCommand { root: root.to_string(), text: text.to_owned(), command: to_wire(command).into() }
}

fn from_wire(command: wire::Command) -> Result<Command, String> {
    Ok(match command.kind.ok_or("a command has an unknown kind")? {
        Kind::Genesis(genesis) => Command::Genesis {
            shard: ShardId(genesis.shard),
            slots: genesis.slots.iter().map(|range| range_from_wire(Some(range))).collect::<Result<_, _>>()?,
            epoch: genesis.epoch,
            ids_bytes_max: genesis.ids_bytes_max,
        },

        // These commands register producers and documents.
        Kind::FenceProducer(fence) => {
            Command::FenceProducer { producer: ProducerId::new(&fence.producer).map_err(text)?, epoch: fence.epoch }
        }
        Kind::OpenProducer(open) => Command::OpenProducer {
            slot: slot(open.slot)?,
            producer: ProducerId::new(&open.producer).map_err(text)?,
            epoch: open.epoch,
            file: open.file.as_ref().map(file_from_wire).transpose()?,
        },
        Kind::CreateCustomer(put) => Command::CreateCustomer { document: put.document, job: put.job },
        Kind::PutHierarchy(put) => Command::PutHierarchy { document: put.document, job: put.job },
        Kind::PutDirectory(put) => Command::PutDirectory {
            account: account(&put.account)?,
            root: account(&put.root)?,
            periods: put.periods.iter().map(period_from_wire).collect(),
        },
        Kind::PutContract(put) => Command::PutContract { document: put.document, job: put.job },
        Kind::BackdateContract(put) => Command::BackdateContract { document: put.document, job: put.job },
        Kind::AmendContract(own) => {
            let event = (!own.event.is_empty()).then(|| postcard::from_bytes(&own.event)).transpose().map_err(text)?;
            Command::AmendContract { replaces: hash(&own.replaces)?, document: own.document, event }
        }
        Kind::ActivateCatalogue(activate) => {
            let (name, CatalogueVersion { version, hash, effective, .. }) = version_from_wire(&activate)?;
            Command::ActivateCatalogue { name, version, hash, effective }
        }
        Kind::HoldCatalogue(hold) => Command::HoldCatalogue {
            name: CatalogueName::new(&hold.name).map_err(text)?,
            hash: hash(&hold.hash)?,
            effective: cycle(hold.effective)?,
            stages: hold.stages,
            not_for: hold.not_for.iter().map(|name| account(name)).collect::<Result<_, _>>()?,
            changed_meters: hold.changed_meters.iter().map(|id| id.parse().map_err(text)).collect::<Result<_, _>>()?,
            waves: Box::new(WaveChange {
                dropped: waves(&hold.dropped_waves)?,
                going_live: waves(&hold.waves_going_live)?,
                going_shadow: waves(&hold.waves_going_shadow)?,
                keeps_prices: hold.keeps_prices,
            }),
            changes_from: hold.changes_from.map(|day| Timestamp(day).check_range("day")).transpose().map_err(text)?,
            holds: hold.holds,
        },
        Kind::ChangeCustomer(json) => {
            Command::ChangeCustomer(CustomerChange::from_json(&json).map_err(|error| error.to_string())?.into())
        }
        Kind::Audited(wire::WrappedCommand { root, text: record, command }) => {
            Command::Audited { root: account(&root)?, record, command: Box::new(from_wire(*command)?) }
        }
        Kind::IfMatch(wire::WrappedCommand { root, text: etags, command }) => {
            Command::IfMatch { root: account(&root)?, etags, command: Box::new(from_wire(*command)?) }
        }

        // Plain customers come and are billed many at a time.
        Kind::Enrol(enrol) => enrol.command()?,
        Kind::UpdateProfile(update) => Command::UpdateProfile { root: account(&update.root)?, change: update.change },
        Kind::CutPlain(cut) => {
            Command::CutPlain { slot: slot(cut.slot)?, cycle: cycle(cut.cycle)?, manual: cut.manual }
        }
        Kind::BilledPlain(billed) => billed.command()?,
        Kind::Compact(own) => Command::Compact { slot: slot(own.slot)?, cycle: cycle(own.cycle)? },

        // These commands close and bill cycles.
        Kind::Cut(cut) => Command::Cut { root: account(&cut.root)?, cycle: cycle(cut.cycle)?, manual: cut.manual },
        Kind::StartBillingRun(run) => {
            let before = if run.manual { Cause::Asked } else { Cause::Late };
            let cause = run.cause.as_ref().map_or(Ok(before), cause_from_wire)?;
            Command::StartBillingRun { root: account(&run.root)?, cycle: cycle(run.cycle)?, cause }
        }
        Kind::CutDue(cuts) => cuts.command()?,
        Kind::Billed(billed) => billed.command()?,

        // These commands migrate slots and transfer accounts.
        Kind::FreezeSlots(freeze) => {
            Command::FreezeSlots { id: freeze.id, slots: range_from_wire(freeze.slots.as_ref())? }
        }
        Kind::ImportSlots(stage) => Command::ImportSlots {
            id: stage.id,
            slots: range_from_wire(stage.slots.as_ref())?,
            at: stage.at,
            chunk: stage.chunk,
        },
        Kind::VerifySlots(manifest) => Command::VerifySlots {
            id: manifest.id,
            slots: range_from_wire(manifest.slots.as_ref())?,
            manifest: manifest_from_wire(manifest.manifest.as_ref().ok_or("a slot move has no manifest")?)?,
        },
        Kind::FinishMigration(finish) => Command::FinishMigration {
            id: finish.id,
            slots: range_from_wire(finish.slots.as_ref())?,
            epoch: Some(finish.epoch).filter(|epoch| *epoch > 0),
        },
        Kind::TransferAccount(own) => {
            let (step, transfer) = transfer_from_wire(own)?;
            Command::TransferAccount { step, transfer }
        }
        Kind::HandOverLevels(own) => Command::HandOverLevels {
            account: account(&own.account)?,
            root: account(&own.root)?,
            at: Timestamp(own.at),
        },

        // The rest manage stored data and the state machine itself.
        Kind::StoreCycle(own) => Command::StoreCycle { slot: slot(own.slot)?, cycle: cycle(own.cycle)? },
        Kind::RecallCycle(own) => {
            let stored = StoredCycle { record: own.record, contents: own.contents };
            Command::RecallCycle { root: account(&own.root)?, cycle: cycle(own.cycle)?, stored }
        }
        Kind::ForgetLevelRecords(own) => Command::ForgetLevelRecords { slot: slot(own.slot)?, numbers: own.numbers },
        Kind::GrantNumbers(own) => Command::GrantNumbers(own),
        Kind::Books(own) => Command::Books(Box::new(BooksCommand::decode(&own)?)),
        Kind::ChangeHolds(bytes) => Command::ChangeHolds(HoldChange::decode(&bytes)?.into()),
        Kind::Archive(bytes) => Command::Archive(ArchiveCommand::decode(&bytes)?),
        Kind::Offboard(own) => Command::Offboard(OffboardingRequest::decode(&own)?),
        Kind::TakeOver(own) => Command::TakeOver(Box::new(Takeover::decode(&own)?)),
        Kind::ExpireIds(before) => Command::ExpireIds { before: Timestamp(before) },
        Kind::Tick(_) => Command::Tick,
        Kind::Digest(_) => Command::Digest,
        Kind::UpgradeStateMachine(version) => Command::UpgradeStateMachine { version },
    })
}

fn waves(names: &[String]) -> Result<BTreeSet<WaveName>, String> {
    names.iter().map(|name| WaveName::new(name).map_err(text)).collect()
}

fn transfer_to_wire(step: TransferStep, transfer: &AccountTransfer) -> wire_moves::TransferAccount {
    wire_moves::TransferAccount {
        step: STEPS.iter().position(|known| *known == step).unwrap_or_default() as u32,
        account: transfer.account.to_string(),
        from: transfer.from.to_string(),
        to: transfer.to.to_string(),
        at: transfer.at.0,
        payer: transfer.payer.as_ref().map(ToString::to_string),
        group: transfer.group.as_ref().map(ToString::to_string),
        job: transfer.job.clone(),
    }
}

fn transfer_from_wire(own: wire_moves::TransferAccount) -> Result<(TransferStep, AccountTransfer), String> {
    let step =
        STEPS.get(own.step as usize).ok_or_else(|| format!("an account move has the unknown step {}", own.step))?;
    let transfer = AccountTransfer {
        account: account(&own.account)?,
        from: account(&own.from)?,
        to: account(&own.to)?,
        at: Timestamp(own.at),
        payer: own.payer.as_deref().map(account).transpose()?,
        group: own.group.as_deref().map(GroupName::new).transpose().map_err(text)?,
        job: own.job,
    };
    Ok((*step, transfer))
}

pub(super) fn range_to_wire(range: &SlotRange) -> wire::SlotRange {
    wire::SlotRange { first: range.first.into(), last: range.last.into() }
}

pub(super) fn range_from_wire(range: Option<&wire::SlotRange>) -> Result<SlotRange, String> {
    let range = range.ok_or("a slot range is missing")?;
    Ok(SlotRange { first: slot(range.first)?.0, last: slot(range.last)?.0 })
}

pub(super) fn version_to_wire(name: &CatalogueName, version: &CatalogueVersion) -> wire::ActivateCatalogue {
    wire::ActivateCatalogue {
        name: name.to_string(),
        version: version.version,
        hash: version.hash.to_vec(),
        effective: version.effective.ordinal(),
        not_for: version.not_for.iter().map(ToString::to_string).collect(),
    }
}

pub(super) fn version_from_wire(
    version: &wire::ActivateCatalogue,
) -> Result<(CatalogueName, CatalogueVersion), String> {
    let (number, hash, effective) = (version.version, hash(&version.hash)?, cycle(version.effective)?);
    let name = CatalogueName::new(&version.name).map_err(text)?;
    let not_for = version.not_for.iter().map(|name| account(name)).collect::<Result<_, _>>()?;
    Ok((name, CatalogueVersion { version: number, hash, effective, not_for }))
}

pub(super) fn manifest_to_wire(manifest: &MigrationManifest) -> wire_moves::MigrationManifest {
    let versions = manifest
        .catalogues
        .iter()
        .flat_map(|(name, versions)| versions.iter().map(move |version| version_to_wire(name, version)));
    wire_moves::MigrationManifest {
        hash: manifest.hash.to_vec(),
        stamp: manifest.stamp.0,
        catalogues: versions.collect(),
    }
}

pub(super) fn manifest_from_wire(manifest: &wire_moves::MigrationManifest) -> Result<MigrationManifest, String> {
    let mut catalogues: Vec<(CatalogueName, Vec<CatalogueVersion>)> = Vec::new();
    for version in &manifest.catalogues {
        let (name, version) = version_from_wire(version)?;
        match catalogues.last_mut() {
            Some((last, versions)) if *last == name => versions.push(version),
            _ => catalogues.push((name, vec![version])),
        }
    }
    Ok(MigrationManifest { hash: hash(&manifest.hash)?, stamp: Timestamp(manifest.stamp), catalogues })
}
