//! Puts customers into migration waves, and tells which cycles are in shadow.

use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::id::{AccountId, WaveName};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::CycleId;
use reckoner_core::placement::slot_of;
use reckoner_rating::invoicing::cycle::Inputs;

use super::catalogues::check_not_pending;
use crate::machine::query::View;
use crate::machine::state::{Blobs, State, newest, unknown_root};

impl State {
    /// A customer can only join a wave that its catalogue lists, since a typing error would keep it in shadow.
    pub(super) fn check_wave(&self, document: &HierarchyDocument, current: Option<&WaveName>) -> Result<(), Refusal> {
        let joined = document.wave_after(current).filter(|wave| Some(wave) != current);
        if !supports(self.machine, Feature::Migration) && (joined.is_some() || document.cycles.live_from.is_some()) {
            let detail = "shadow billing is available when the cluster has finished its upgrade; try again";
            return Err(Refusal::new(Reason::ResourceExhausted, detail));
        }
        let (Some(wave), name) = (joined, &document.catalogue) else { return Ok(()) };
        check_not_pending(&self.pending, name, CycleId::LAST, self.stamp)?;
        let version = self.catalogues.get(name).and_then(|versions| newest(versions, &document.root));
        let Some(waves) = version.and_then(|own| Some(&self.compiled.get(&own.hash)?.waves)) else { return Ok(()) };
        if waves.contains_key(&wave) {
            return Ok(());
        }
        let known: Vec<&str> = waves.keys().take(20).map(WaveName::as_str).collect();
        let detail = format!(
            "catalogue '{name}' has no wave '{wave}' (its waves: {}); correct the name, or first apply a catalogue \
             version that lists the wave in `waves`",
            if known.is_empty() { "none".to_owned() } else { known.join(", ") }
        );
        Err(Refusal::new(Reason::InvalidDocument, detail))
    }

    /// What the next bill of a customer's cycle would be made with.
    pub(in crate::machine) fn inputs_of(&self, root: &AccountId, cycle: CycleId) -> Result<Inputs, Refusal> {
        let data = &self.slots[usize::from(slot_of(root.as_str()).0)].as_ref().ok_or_else(|| unknown_root(root))?.data;
        let row = data.roots[data.root_number(root)?].row();
        Ok(row.inputs_at(cycle, (&self.catalogues, &|hash| self.compiled.get(hash).cloned()), self.machine))
    }
}

impl View {
    /// Whether a cycle in memory has shadow bills, or would get them now.
    pub fn is_shadow(&self, root: &AccountId, cycle: CycleId, blobs: &dyn Blobs) -> Result<bool, Refusal> {
        let row = self.root_row(root)?;
        Ok(row.inputs_at(cycle, (&self.catalogues, &|hash| blobs.catalogue(hash)), self.machine).is_shadow)
    }
}
