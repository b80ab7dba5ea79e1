//! Levels that go along with an account. A level that a meter carries on from cycle to cycle stands until a record
//! changes it, and a move is none: when an account has left, a record begins each of its levels in the hierarchy that
//! has it now. What comes later of the time before goes after it in the same way. The records wait in
//! `level_outbox.rs` until the other hierarchy has them; who carries them there is the node's matter.

use std::sync::Arc;

use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::money::{Quantity, SCALE};
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::Timestamp;
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::usage::observation::Join;
use reckoner_core::usage::record::UsageRecord;

use super::level_outbox::LevelRecord;
use crate::machine::command::{Command, Done};
use crate::machine::state::{SlotData, State};

/// A level, or a change of one, that goes after its account.
pub(in crate::machine) struct Level {
    /// Of its series.
    pub number: u32,
    /// When the record said so that gave it, and its name: later ones win, wherever they were sent first.
    pub since: Timestamp,
    pub name: Box<[u8]>,
    /// In the meter's steps.
    pub value: i128,
}

impl SlotData {
    /// When the account of a member left the hierarchy that had it at an instant, where its levels have gone after it.
    pub(in crate::machine) fn levels_left_at(&self, member: u32, at: Timestamp) -> Option<Timestamp> {
        let member = &self.series.members[member as usize];
        let customer = &self.roots[member.root];
        let periods = customer.account(&member.account)?.periods()?;
        let until = periods.iter().find(|period| period.contains(at))?.until;
        let departure = self.transfers().departure_at(member.account.as_str(), customer.name(), until)?;
        (!departure.owes_levels).then_some(until)
    }

    /// Makes the record that begins a level where its account went at that instant.
    pub(in crate::machine) fn hand_over(&mut self, level: Level, at: Timestamp) {
        let Level { number, since, name, value } = level;
        let key = self.series.key_of(number);
        let scale = self.meter_of(number).scale;
        let record = UsageRecord {
            id: String::new(),
            account: key.account.clone(),
            service: key.service.clone(),
            usage_type: key.usage_type.clone(),
            operation: key.operation.clone(),
            region: key.region.clone(),
            quantity: Quantity(value.saturating_mul(power_of_ten(SCALE - scale))),
            start: at,
            end: None,
            attributes: key.attributes.iter().cloned().collect(),
            amount: None,
            corrects: None,
            excess: Default::default(),
        };
        Arc::make_mut(self.level_records.get_or_insert_default()).add(self.slot, record, since, &name);
    }

    /// Where the levels of a member stand at an instant.
    fn levels_at(&self, member: u32, at: Timestamp) -> Vec<Level> {
        let mut levels = Vec::new();
        let own = &self.series.members[member as usize];
        let entry = self.roots[own.root].account(&own.account);
        let ended = entry.and_then(|entry| entry.periods()?.iter().find(|period| period.until == at));
        let calendar = self.roots[own.root].calendar();
        let (since, at) = (calendar.local(ended.map_or(Timestamp(i64::MIN), |period| period.from)), calendar.local(at));
        for number in self.series.series_of(member) {
            let meter = self.meter_of(number);
            let Some(join) = meter.join().filter(|_| meter.is_carried()) else { continue };
            let mut entries = self.observations_of(number, calendar.cycle_of(at).ordinal());
            entries.retain(|own, _| (i128::from(since.0)..i128::from(at.0)).contains(own));
            let Some((since, last)) = entries.last_key_value() else { continue };
            let name = last.id.clone();
            let value = match join {
                Join::Add => entries.values().fold(0, |sum: i128, entry| sum.saturating_add(entry.value)),
                Join::Latest | Join::Collect => last.value,
            };
            if join == Join::Add && value == 0 {
                continue;
            }
            // Records keep their times within the years that are kept.
            levels.push(Level { number, since: calendar.instant(Timestamp(*since as i64)), name, value });
        }
        levels
    }
}

impl State {
    /// Ends the levels of an account where it left, and makes the records that begin them elsewhere.
    pub(in crate::machine) fn hand_over_levels(
        &mut self,
        account: &AccountId,
        root: &AccountId,
        at: Timestamp,
    ) -> Result<Done, Refusal> {
        let (live, number) = self.root_mut(root)?;
        let departure = live.data.transfers().departure_at(account.as_str(), root, at);
        if !departure.is_some_and(|departure| departure.owes_levels) {
            return Ok(Done::Unchanged);
        }
        if let Some(member) = live.data.series.member_in(&live.series_index, account.as_str(), number) {
            for level in live.data.levels_at(member, at) {
                live.data.hand_over(level, at);
            }
        }
        live.data.transfers_mut().settle_levels(account.as_str(), root, at);
        Ok(Done::Changed)
    }

    /// Forgets records that have come where they belong.
    pub(in crate::machine) fn forget_level_records(
        &mut self,
        slot: Slot,
        numbers: &[u64],
        generation: u32,
    ) -> Result<Done, Refusal> {
        let live = self.slot_mut(slot, generation)?;
        let is_changed = live.data.level_records.as_mut().is_some_and(|records| Arc::make_mut(records).forget(numbers));
        Ok(if is_changed { Done::Changed } else { Done::Unchanged })
    }

    /// What there is to do for levels of accounts that left before `now`: commands, and records to carry elsewhere;
    /// `max` of each at most. Slots that leave are left to their next owner.
    pub fn levels_due(&self, now: Timestamp, max: usize) -> (Vec<Command>, Vec<LevelRecord>) {
        let slots = || {
            let live = self.slots.iter().flatten().map(|live| &live.data);
            live.filter(|data| !self.migrations.leaving.contains_key(&data.slot.0))
        };
        let owing = slots().flat_map(|data| data.transfers().owing(now)).map(|own| Command::HandOverLevels {
            account: own.account.clone(),
            root: own.root.clone(),
            at: own.at,
        });
        let waiting = slots().flat_map(|data| {
            let records = data.level_records().iter();
            records.map(|(number, record)| LevelRecord { slot: data.slot, number, record: record.clone() })
        });
        (owing.take(max).collect(), waiting.take(max).collect())
    }
}
