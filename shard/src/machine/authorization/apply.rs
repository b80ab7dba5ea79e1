//! Applies the commands that store and release holds. The entry that counts a record settles its hold.

use std::sync::Arc;

use reckoner_core::base::id::{AccountId, NAME_BYTES_MAX, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::slot_of;
use reckoner_core::usage::id_runs::IdFindings;
use reckoner_core::usage::ids::key_of;
use reckoner_core::usage::segment::Batch;
use reckoner_core::usage::verdict::{SegmentVerdict, Verdict};

use super::change::{HoldAction, HoldChange};
use super::holds::{HOLDS_PER_SLOT_MAX, Hold, HoldTable, UnheldRecords};
use super::screening::{BUCKET_LENGTH_MIN, is_member};
use crate::machine::command::{Done, Effect, UsageNotes};
use crate::machine::metering::ingest::check_leaving;
use crate::machine::state::{LiveSlot, State, unknown_root};

/// The expired holds that a command removes, in addition to one for each new hold.
const EXPIRED_PER_COMMAND: usize = 1_000;

impl State {
    pub(in crate::machine) fn change_holds(
        &mut self,
        change: &HoldChange,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        let (live, customer) = self.live_customer(&change.root)?;
        let (slot, table, now) = (live.data.slot, live.data.holds.as_deref(), self.stamp);
        match &change.action {
            HoldAction::Release { id, .. } if id.len() > NAME_BYTES_MAX => Ok(Done::Unchanged),
            HoldAction::Release { producer, id } => {
                let key = (customer, key_of(producer.as_str(), customer, id.as_bytes()));
                let Some(table) = table else { return Ok(Done::Unchanged) };
                let mut keys = vec![key];
                if supports(self.machine, Feature::BindingHolds) {
                    keys.extend(table.parts_of((customer, producer.as_str(), id.as_bytes()), &table.meters(customer)));
                }
                keys.retain(|key| table.get(key, now).is_some());
                keys.iter().for_each(|key| drop(self.holds_mut(slot).remove(key)));
                Ok(if keys.is_empty() { Done::Unchanged } else { Done::Changed })
            }
            HoldAction::Authorize { number, holds, usage, searched } => {
                if number.is_some_and(|seen| seen != table.map_or(0, |table| table.number(customer))) {
                    let detail = "another authorization of this customer was stored first; try again";
                    return Err(Refusal::new(Reason::OutOfOrder, detail));
                }
                let has_left = |Hold { counter, .. }: &Hold| {
                    let bucket = [counter.time, Timestamp(counter.time.0.saturating_add(BUCKET_LENGTH_MIN - 1))];
                    !bucket.into_iter().any(|time| is_member(&live.data.roots[customer], &counter.account, time))
                };
                if supports(self.machine, Feature::BindingHolds) && holds.iter().any(has_left) {
                    return Err(Refusal::new(Reason::OutOfOrder, "the account has just moved; try again"));
                }
                self.check_round(live, holds, (usage, *searched))?;

                // A record can overtake its hold, which nothing would settle then.
                let is_counted =
                    |key| live.data.deduplication.recent.find(&live.deduplication_index.recent, key).is_some();
                let keyed = holds.iter().map(|hold| (hold.key(customer), hold));
                let holds = Vec::from_iter(keyed.filter(|(key, _)| !is_counted(key.1)));
                let table = self.holds_mut(slot);
                table.raise_number(customer);
                table.remove_expired(now, EXPIRED_PER_COMMAND + holds.len());
                holds.into_iter().for_each(|(key, hold)| table.insert(key, Arc::new(hold.clone())));
                Ok(Done::Authorized(self.count_authorized(usage, *searched, effects)))
            }
        }
    }

    /// The records that were counted without enough of a hold since the previous call.
    pub fn take_unheld_records(&mut self) -> UnheldRecords {
        std::mem::take(&mut self.unheld)
    }

    pub(super) fn live_customer(&self, root: &AccountId) -> Result<(&LiveSlot, u32), Refusal> {
        let slot = slot_of(root.as_str());
        self.check_owned(slot)?;
        let live = self.slots[usize::from(slot.0)].as_deref().ok_or_else(|| unknown_root(root))?;
        let customer = live.data.root_number(root)?;
        live.data.roots[customer].check_not_halted()?;
        Ok((live, customer))
    }

    /// Finds everything that calls for a retry before anything changes, so that no call is counted in part.
    fn check_round(&self, live: &LiveSlot, holds: &[Hold], (usage, searched): (&[u8], u64)) -> Result<(), Refusal> {
        let segments = if usage.is_empty() { Vec::new() } else { Batch::read(usage)?.segments };
        if !holds.iter().all(Hold::is_valid) || segments.iter().any(|segment| segment.slot != live.data.slot) {
            return Err(Refusal::new(Reason::Malformed, "the authorization has an invalid hold or record"));
        }
        if live.data.holds.as_ref().is_some_and(|table| !table.has_room(holds.len(), self.stamp)) {
            let detail = format!(
                "the customer's slot (data partition) has reached the limit of {HOLDS_PER_SLOT_MAX} holds; settle or \
                 release holds, or use a shorter `ttl`"
            );
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        segments.iter().try_for_each(|segment| {
            check_leaving(&live.data, segment)?;
            self.check_searched(live, segment, searched)
        })
    }

    /// Returns the rejected records by position.
    fn count_authorized(&mut self, usage: &[u8], searched: u64, effects: &mut Vec<Effect>) -> Vec<(u32, Refusal)> {
        if usage.is_empty() {
            return Vec::new();
        }
        let findings = IdFindings { searched, ..IdFindings::default() };
        let unheld = self.unheld;
        let verdict = self.ingest(usage, &UsageNotes { findings, only: Vec::new(), is_brief: true }, effects);
        self.unheld = unheld;
        let rejection = |mut segment: SegmentVerdict| match segment.ranges.pop().map(|range| range.verdict) {
            Some(Verdict::Refused(refusal)) => Some((segment.at, refusal)),
            _ => Some((segment.at, segment.whole?)),
        };
        verdict.segments.into_iter().filter_map(rejection).collect()
    }

    fn holds_mut(&mut self, slot: Slot) -> &mut HoldTable {
        let live = self.slots[usize::from(slot.0)].as_mut().expect("the slot has the customer");
        live.thaw();
        Arc::make_mut(live.data.holds.get_or_insert_default())
    }
}
