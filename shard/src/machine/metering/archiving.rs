//! Turns counted records into rows of the usage archive, and applies the archive's commands.

use std::sync::Arc;

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::content::ContentId;
use reckoner_core::usage::archive_rows::{ArchiveRecord, ArchiveRow};
use reckoner_core::usage::segment::{Properties, Segment, signed};

use super::counting::Addition;
use super::record::{Record, RecordName};
use crate::machine::command::{Done, Effect};
use crate::machine::records::{ArchiveCommand, Block, Outbox};
use crate::machine::state::{SlotData, State};

/// Exists while the shard keeps records.
pub(super) struct Recorder<'a> {
    outbox: &'a mut Outbox,
    effects: &'a mut Vec<Effect>,
    /// The additions of the record that is being counted.
    pub additions: Vec<Addition>,
    /// The properties of the segment's records from position `next` on.
    properties: Option<Properties<'a>>,
    next: usize,
}

impl<'a> Recorder<'a> {
    pub fn new(outbox: &'a mut Outbox, effects: &'a mut Vec<Effect>, segment: &Segment<'a>) -> Recorder<'a> {
        Recorder { outbox, effects, additions: Vec::new(), properties: segment.properties.clone(), next: 0 }
    }

    /// Appends a row for each of `additions`. Records must come in the order of their segment.
    pub fn keep(
        &mut self,
        data: &mut SlotData,
        (segment, at): (&Segment<'_>, usize),
        record: &Record<'_>,
        (now, machine): (Timestamp, u32),
    ) {
        let properties = self.properties.as_mut().and_then(|rest| rest.nth(at - self.next)).unwrap_or_default();
        self.next = at + 1;
        let Some(first) = self.additions.first() else { return };
        let series = &data.series.rows[first.series as usize];
        let (member, metric) =
            (&data.series.members[series.member as usize], &data.series.metrics[series.metric as usize]);
        let (dimensions, meter) = (&metric.dimensions, &data.meters[usize::from(metric.meter)]);
        let customer_of = |addition: &Addition| data.series.meta_of(addition.series).root() as u32;

        // An erased customer has had its final bill, so all its usage is late.
        let is_erased = |addition: &Addition| addition.late && data.is_erased(customer_of(addition));
        let properties = if self.additions.iter().any(is_erased) { &[] } else { properties };

        // A restated total arrives here as its difference, so the values come from the segment.
        let is_restated = segment.totals_as_of.is_some();
        let (id, sequence) = match record.name {
            RecordName::Id(id) => (id, None),
            RecordName::Number(_, number) => (&[][..], Some(number)),
        };
        let kept = ArchiveRecord {
            slot: data.slot,
            received: now,
            producer: segment.producer,
            id,
            sequence,
            account: member.account.as_str(),
            service: &dimensions.service,
            usage_type: &dimensions.usage_type,
            operation: &dimensions.operation,
            region: &dimensions.region,
            attributes: dimensions.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect(),
            meter: meter.id.as_str(),
            scale: meter.scale,
            quantity: signed(segment.quantity.get(at)),
            start: record.start,
            end: record.end,
            amount: segment.amount.get(at).checked_sub(1).map(signed),
            corrects: record.reference(machine).id,
            properties,
            is_restated,
        };
        let rows = self.additions.iter().enumerate().map(|(offset, addition)| ArchiveRow {
            record: 0,
            customer: data.roots[customer_of(addition)].name().as_str(),
            position: data.archive_rows + offset as u64,
            cycle: CycleId::from_ordinal(addition.cycle).expect("usage is counted only in supported cycles"),
            late: addition.late,
            counted: addition.quantity,
        });
        self.outbox.append(&kept, rows, &mut |block, bytes| self.effects.push(sealed(block, bytes)));
        data.archive_rows += self.additions.len() as u64;
        self.additions.clear();
    }
}

impl State {
    /// The counted records that are not in the archive yet.
    pub fn outbox(&self) -> &Outbox {
        &self.outbox
    }

    pub(in crate::machine) fn change_archive(
        &mut self,
        command: &ArchiveCommand,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        if !supports(self.machine, Feature::UsageArchive) {
            let detail = "the usage archive needs every node to run this release; finish the upgrade and try again";
            return Err(Refusal::new(Reason::ResourceExhausted, detail));
        }
        let outbox = Arc::make_mut(&mut self.outbox);
        let is_changed = match command {
            ArchiveCommand::Configure { version, is_recording } => outbox.configure(*version, *is_recording),
            ArchiveCommand::Cut => outbox.cut(&mut |block, bytes| effects.push(sealed(block, bytes))),
            ArchiveCommand::Published { number, version } => outbox.published(*number, *version),
            ArchiveCommand::Erased { customers } => outbox.erased(customers),
        };
        Ok(if is_changed { Done::Changed } else { Done::Unchanged })
    }
}

/// Has every replica store a block that has left memory.
fn sealed(block: Block, bytes: Vec<u8>) -> Effect {
    let ContentId { cycle, slot, hash } = block.content();
    Effect::ContentMade { slot, cycle, hash, bytes }
}
