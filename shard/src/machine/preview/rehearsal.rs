//! Applies commands to a throwaway copy of a shard, so that a preview runs the same checks as the real step.

use std::collections::BTreeSet;

use reckoner_core::base::id::Slot;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::slot_of;
use reckoner_core::usage::deduplication::Deduplication;
use reckoner_core::usage::series::SeriesIndex;

use crate::machine::apply::roots_of_command;
use crate::machine::command::{Command, CommandOutcome, Outcome};
use crate::machine::customers::catalogues::needed_blob;
use crate::machine::encoding::codec::{Entry, decode_outcome};
use crate::machine::query::View;
use crate::machine::state::{Blobs, LiveSlot, State};

impl Command {
    /// The slots of the customers that the command changes.
    pub fn customer_slots(&self) -> Vec<Slot> {
        roots_of_command(self).iter().map(|root| slot_of(root.as_str())).collect()
    }
}

impl View {
    /// The first of some document commands that the shard would reject, with its position. The view must have the
    /// customers' slots, and all slots for a catalogue version.
    pub fn rehearse(&self, commands: &[Command], now: Timestamp, blobs: &dyn Blobs) -> Option<(usize, Refusal)> {
        let mut state = self.scratch_copy(&commands.iter().flat_map(Command::customer_slots).collect());
        let rejection = state.rehearse(commands.iter(), now, blobs);

        // This comes last, because the same job may bring the contracts that resolve a conflict.
        rejection.or_else(|| {
            commands.iter().enumerate().find_map(|(position, command)| {
                let catalogue = blobs.catalogue(&needed_blob(command)?)?;
                let before = self.catalogues.get(&catalogue.name)?;
                Some((position, state.check_shared_contracts(&catalogue, before, blobs).err()?))
            })
        })
    }

    /// The copy shares the view's memory until it is written to. It has no record ids, and only the `indexed` slots
    /// can look up accounts.
    pub(in crate::machine) fn scratch_copy(&self, indexed: &BTreeSet<Slot>) -> State {
        let mut state = State {
            identity: self.identity.clone(),
            index: self.index,
            stamp: self.stamp,
            machine: self.machine,
            catalogues: self.catalogues.clone(),
            migrations: self.migrations.clone(),
            ..State::new(self.shard)
        };
        for data in self.slots.values() {
            let deduplication = Deduplication { producers: data.deduplication.producers.clone(), ..Default::default() };
            let copy = data.copy_with((data.series.clone(), data.roots.clone(), data.counters.clone(), deduplication));
            let index = if indexed.contains(&data.slot) { data.series.build_index() } else { SeriesIndex::default() };
            state.slots[usize::from(data.slot.0)] = Some(Box::new(LiveSlot::with_index(index, copy)));
        }
        state
    }
}

impl State {
    /// Applies commands to a scratch copy until one is rejected.
    pub(super) fn rehearse<'c>(
        &mut self,
        commands: impl Iterator<Item = &'c Command>,
        now: Timestamp,
        blobs: &dyn Blobs,
    ) -> Option<(usize, Refusal)> {
        commands.enumerate().find_map(|(position, command)| {
            // Holds only delay other changes.
            self.pending = Default::default();
            let entry = Entry::Commands { stamp: now, generation: 1, commands: vec![command.clone()] };
            let refusal = match self.apply_decoded(self.index + 1, &entry, blobs) {
                Ok(result) => first_refusal(&result.outcome)?,
                Err(halt) => Refusal::new(Reason::CatalogueChanging, halt.to_string()),
            };
            Some((position, refusal))
        })
    }
}

fn first_refusal(outcome: &[u8]) -> Option<Refusal> {
    let Ok(Outcome::Commands(outcomes)) = decode_outcome(outcome) else { unreachable!("commands have outcomes") };
    outcomes.into_iter().find_map(|outcome| match outcome {
        CommandOutcome::Refused(refusal) => Some(refusal),
        CommandOutcome::Done(_) => None,
    })
}
