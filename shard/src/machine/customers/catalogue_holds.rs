//! Derives the hold for a catalogue version, which lets every shard agree to the version before any activates it.

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::CatalogueName;
use reckoner_core::base::rules::{Feature, OLDEST_SERVED_MACHINE, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::order::bits_of;
use reckoner_core::pricing::versions::waves::WaveChange;

use crate::machine::command::Command;

/// The demands of a catalogue version on a shard's customers. A hold and an activation check the same ones.
pub(in crate::machine) struct Requirements {
    /// The first cycle that the version can change.
    pub effective: CycleId,
    /// The stages that it offers to contracts.
    pub stages: u32,
    pub waves: WaveChange,
    /// Cycles that end by this day may be closed.
    pub changes_from: Option<Timestamp>,
}

impl Requirements {
    /// `base` is the version that applies to the catalogue's first cycle.
    pub fn of(
        catalogue: &Catalogue,
        base: Option<&Catalogue>,
        newest: Option<&Catalogue>,
        machine: u32,
    ) -> Requirements {
        if only_adds_prices(catalogue, base, newest, machine) {
            let waves = WaveChange::default();
            return Requirements { effective: CycleId::LAST, stages: u32::MAX, waves, changes_from: None };
        }
        let changes_from =
            base.filter(|_| supports(machine, Feature::DatedPrices)).and_then(|base| catalogue.changes_from(base));
        Requirements {
            effective: catalogue.effective,
            stages: if changes_from.is_some() { u32::MAX } else { bits_of(&catalogue.stages) },
            waves: base.map(|base| base.wave_change(catalogue)).unwrap_or_default(),
            changes_from,
        }
    }
}

fn only_adds_prices(catalogue: &Catalogue, base: Option<&Catalogue>, newest: Option<&Catalogue>, machine: u32) -> bool {
    supports(machine, Feature::CatalogueRevisions)
        && base.zip(newest).is_some_and(|(base, newest)| catalogue.may_be_backdated(base, newest))
}

impl Command {
    /// The hold for a catalogue version. `base` is the version that applies to its first cycle.
    pub fn hold(catalogue: &Catalogue, base: Option<&Catalogue>, newest: Option<&Catalogue>) -> Command {
        let Requirements { effective, stages, waves, changes_from } =
            Requirements::of(catalogue, base, newest, OLDEST_SERVED_MACHINE);
        Command::HoldCatalogue {
            name: catalogue.name.clone(),
            hash: catalogue.hash,
            effective,
            stages,
            not_for: catalogue.not_for.clone(),
            changed_meters: newest.map(|newest| newest.changed_meters(catalogue)).unwrap_or_default(),
            waves: Box::new(waves),
            changes_from,
            holds: true,
        }
    }

    /// Releases the hold for a catalogue version.
    pub fn release(name: CatalogueName, hash: Hash) -> Command {
        let (not_for, changed_meters, waves, changes_from) = Default::default();
        let (effective, stages) = (CycleId::LAST, 0);
        Command::HoldCatalogue {
            name,
            hash,
            effective,
            stages,
            not_for,
            changed_meters,
            waves,
            changes_from,
            holds: false,
        }
    }
}
