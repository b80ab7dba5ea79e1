//! Decides from when a customer's `unique` meters compare ids as written. Before machine version 3, senders reduce an
//! id such as `007` to its number. A cycle that may hold such numbers keeps that rule, or one id would count twice.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::document::Aggregation;

use crate::machine::query::View;
use crate::machine::state::{SlotData, State};

impl State {
    /// Called once, at the switch to machine version 3.
    pub(in crate::machine) fn schedule_exact_ids(&mut self) {
        // The day covers time zones, and senders that asked just before the switch.
        let running = Timestamp(self.stamp.0.saturating_add(DAY).clamp(0, Timestamp::END.0 - 1)).cycle().ordinal();
        for live in self.slots.iter_mut().flatten() {
            if live.data.meters.iter().any(|meter| meter.aggregation == Aggregation::Unique) {
                live.thaw();
                let counted = live.data.counters.observations.iter().map(|(key, _)| key.cycle);
                live.data.exact_ids_since = counted.fold(running, u32::max) + 1;
            }
        }
    }

    /// The usage time from which a customer's `unique` meters compare ids as written.
    ///
    /// # Errors
    /// WRONG_SHARD or SLOT_MOVING if the customer's slot is not served here.
    pub fn exact_ids_from(&self, customer: &AccountId) -> Result<Timestamp, Refusal> {
        let slot = slot_of(customer.as_str());
        self.check_owned(slot)?;
        Ok(exact_ids_from(self.machine, self.slots[usize::from(slot.0)].as_ref().map(|live| &live.data), customer))
    }
}

impl View {
    /// See [`State::exact_ids_from`].
    pub fn exact_ids_from(&self, customer: &AccountId) -> Timestamp {
        exact_ids_from(self.machine, self.slots.get(&slot_of(customer.as_str()).0).map(|data| &**data), customer)
    }
}

fn exact_ids_from(machine: u32, data: Option<&SlotData>, customer: &AccountId) -> Timestamp {
    if !supports(machine, Feature::ExactIds) {
        return Timestamp::END;
    }
    let Some(data) = data.filter(|data| data.exact_ids_since > 0) else { return Timestamp::FIRST };
    let start = |(root, cycle)| data.roots[root].calendar().instants(cycle).from;
    data.roots.number_of(customer).zip(CycleId::from_ordinal(data.exact_ids_since)).map_or(Timestamp::END, start)
}

#[cfg(test)]
mod tests {
    use reckoner_core::pricing::catalogue::Catalogue;
    use reckoner_core::usage::segment_writer::HeadMode;
    use serde_json::json;

    use super::*;
    use crate::machine::command::Command;
    use crate::machine::tests::support::test_shard::*;

    /// The answer for a customer that has sent a user at `used`, after a switch to version 3 on 10 September.
    fn after_upgrade(machine: u32, cycles: serde_json::Value, used: Option<&str>) -> Timestamp {
        let (mut shard, acme) = (TestShard::under(machine, 1 << 20), account("acme"));
        let mut prices = document("2024-09", "0.01", &[]);
        let meter =
            json!({"id": "users", "service": "s", "usage_type": "users", "aggregation": "unique", "of": "quantity"});
        prices["meters"].as_array_mut().unwrap().push(meter);
        shard.activate(Catalogue::compile(&serde_json::from_value(prices).unwrap()).unwrap(), 2).unwrap();
        let hierarchy = json!({"kind": "Hierarchy", "customer": "acme", "catalogue": "c", "cycles": cycles});
        let hierarchy: reckoner_core::account::document::HierarchyDocument = serde_json::from_value(hierarchy).unwrap();
        shard.ok(Command::PutHierarchy { document: hierarchy.canonical(), job: String::new() });
        if let Some(start) = used.map(time) {
            let row = Row { number: 1, key: key("acme", "users"), scale: 0, quantity: 7, start, corrects: false };
            assert_eq!(shard.send("acme", "p", HeadMode::Sequenced { epoch: 1, previous: None }, &[row]), "1 accepted");
        }
        assert_eq!(shard.state.exact_ids_from(&acme) == Ok(Timestamp::END), !supports(machine, Feature::ExactIds));
        shard.ok(Command::UpgradeStateMachine { version: Feature::ExactIds.since() });

        let mut parts = Vec::new();
        shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
        let from = shard.state.view().exact_ids_from(&acme);
        assert_eq!(State::restore(parts).unwrap().exact_ids_from(&acme), Ok(from), "a snapshot keeps it");
        from
    }

    #[test]
    fn exact_ids_begin_with_the_first_cycle_that_cannot_hold_older_values() {
        let monthly = || json!({"first": "2024-09", "close": "manual"});
        assert_eq!(after_upgrade(3, monthly(), Some("2024-09-05")), Timestamp::FIRST);
        assert_eq!(after_upgrade(2, monthly(), None), Timestamp::FIRST);
        assert_eq!(after_upgrade(2, monthly(), Some("2024-09-05")), time("2024-10-01"));
        assert_eq!(after_upgrade(1, monthly(), Some("2024-10-02")), time("2024-11-01"));
        let mid_month = json!({"first": "2024-09", "close": "manual", "day": 5, "zone": "+09:00"});
        assert_eq!(after_upgrade(2, mid_month, Some("2024-09-08")), time("2024-10-04T15:00:00Z"));
    }
}
