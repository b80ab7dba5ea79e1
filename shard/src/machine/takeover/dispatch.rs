//! Applies a takeover command. The counters themselves are written by `metering/load.rs`.

use std::sync::Arc;

use prost::Message as _;
use reckoner_core::base::formats;
use reckoner_core::base::id::{AccountId, ProducerId, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::CycleId;
use reckoner_core::placement::slot_of;
use reckoner_core::usage::deduplication::PRODUCERS_MAX;
use reckoner_core::usage::ids::producer_hash;

use super::request::{InheritedProducers, Takeover};
use crate::machine::command::Done;
use crate::machine::encoding::wire_state::Archive;
use crate::machine::metering::load::load;
use crate::machine::metering::marketplace::seller_limits::Catalogues;
use crate::machine::query::View;
use crate::machine::state::State;

impl State {
    pub(in crate::machine) fn take_over(&mut self, request: &Takeover, generation: u32) -> Result<Done, Refusal> {
        if !supports(self.machine, Feature::Migration) {
            let detail = "this request is available when the cluster has finished its upgrade; try again";
            return Err(Refusal::new(Reason::ResourceExhausted, detail));
        }
        request.check()?;
        match request {
            Takeover::Counters { root, archive, clears } => self.load_counters(root, archive, *clears),
            Takeover::BillCounts { root, counts } => self.continue_bills(root, counts),
            Takeover::Producers(own) => self.inherit_producers(own, generation),
        }
    }

    fn load_counters(&mut self, root: &AccountId, bytes: &[u8], clears: bool) -> Result<Done, Refusal> {
        let slot = slot_of(root.as_str());
        self.check_owned(slot)?;
        let archive = Archive::decode(bytes).ok().filter(|own| formats::ARCHIVE.reads(own.format));
        let archive = archive.filter(|own| own.root == root.as_str());
        let Some((cycle, archive)) = archive.and_then(|own| Some((CycleId::from_ordinal(own.cycle)?, own))) else {
            let detail =
                format!("the counters are not a usage archive of customer '{root}'; export the customer again");
            return Err(Refusal::new(Reason::InvalidDocument, detail));
        };
        let inputs = self.inputs_of(root, cycle)?;
        let live = self.slots[usize::from(slot.0)].as_mut().expect("the customer was just found");
        let number = live.data.root_number(root)?;
        live.data.roots[number].check_not_halted()?;

        let cycles = live.data.roots[number].cycles();
        if cycles.counting(self.stamp).all(|own| own != cycle) {
            let detail = format!(
                "counters can only be loaded into an open cycle, and {cycle} is not one for customer '{root}'; its \
                 oldest open cycle is {}",
                cycles.open
            );
            return Err(Refusal::new(Reason::CycleNotOpen, detail));
        }
        if clears && !inputs.is_shadow {
            let detail = format!(
                "cycle {cycle} of customer '{root}' is live, so its usage cannot be replaced; put the customer into a \
                 wave that is in shadow for that cycle"
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        let catalogues = Catalogues { versions: &self.catalogues, compiled: &self.compiled, machine: self.machine };
        let catalogue = self.compiled.get(&inputs.catalogue_hash).expect("every version in use was loaded");
        load(live, (&catalogues, catalogue), (number, cycle), &archive.series, clears).map(|()| Done::Changed)
    }

    fn continue_bills(&mut self, root: &AccountId, counts: &[(AccountId, u32)]) -> Result<Done, Refusal> {
        let (live, number) = self.root_mut(root)?;
        if live.data.roots[number].is_busy() {
            let detail = format!("bills of customer '{root}' are being computed; try again after they are issued");
            return Err(Refusal::new(Reason::CloseOldestFirst, detail));
        }
        let row = live.row_mut(number);
        if let Some((payer, _)) = counts.iter().find(|(payer, _)| row.hierarchy.account(payer).is_none()) {
            let detail = format!("customer '{root}' has no account '{payer}'; apply its hierarchy first");
            return Err(Refusal::new(Reason::UnknownAccount, detail));
        }
        let mut done = Done::Unchanged;
        for (payer, count) in counts {
            if row.cycles.chains.get(payer).map_or(0, |chain| chain.count) < u64::from(*count) {
                Arc::make_mut(&mut row.cycles).chains.entry(payer.clone()).or_default().count = u64::from(*count);
                done = Done::Changed;
            }
        }
        Ok(done)
    }

    fn inherit_producers(&mut self, own: &InheritedProducers, generation: u32) -> Result<Done, Refusal> {
        let cycle = self.stamp.cycle().ordinal();
        let live = self.slot_mut(Slot(own.slot), generation)?;
        let (members, known) = (live.data.series.members.len() as u32, &mut live.data.deduplication);
        if known.producers.len() + own.numbered.len() > PRODUCERS_MAX {
            let detail = format!("slot {} would exceed the limit of {PRODUCERS_MAX} producers", own.slot);
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        for numbered in &own.numbered {
            let at = known.producer_or_new(&mut live.deduplication_index, numbered.name.as_str());
            let producer = known.producers.get_mut(at as usize).expect("it was just added");
            producer.cycle = producer.cycle.max(cycle);
            numbered.ranges.iter().for_each(|(first, last)| producer.numbers.cover(*first, *last, members));
        }
        let inherited = &mut known.inherited;
        for name in &own.names {
            inherited.producers.insert(producer_hash(name.as_str()), own.known_from.unwrap_or(i64::MIN));
        }
        own.ids.iter().for_each(|[low, high, body]| inherited.ids.insert([*low, *high], *body));
        Ok(Done::Changed)
    }
}

impl View {
    /// Whether a producer had sent usage to the cluster of release `db8d293` that this one was converted from. The
    /// view must have the producer's home slot.
    pub fn is_inherited(&self, producer: &ProducerId) -> bool {
        let (home, hash) = (self.slot(slot_of(producer.as_str())), producer_hash(producer.as_str()));
        home.is_some_and(|data| data.deduplication.inherited.producers.get(&hash).is_some())
    }
}
