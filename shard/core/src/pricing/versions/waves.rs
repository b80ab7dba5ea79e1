//! Migration waves: which of them a catalogue version bills for real, and what a new version changes about that.

use std::collections::BTreeSet;

use crate::base::id::WaveName;
use crate::pricing::catalogue::Catalogue;
use crate::pricing::document::WaveState;

/// What a catalogue version does to the waves of the version before it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WaveChange {
    /// The waves that it no longer lists.
    pub dropped: BTreeSet<WaveName>,
    /// The waves that it takes live.
    pub going_live: BTreeSet<WaveName>,
    /// The live waves that it returns to shadow.
    pub going_shadow: BTreeSet<WaveName>,
    /// It changes nothing but waves, so it cannot change the amount of any bill.
    pub keeps_prices: bool,
}

impl Catalogue {
    /// A wave is in shadow under every version that does not call it live. A customer without a wave is live.
    pub fn is_shadow(&self, wave: Option<&WaveName>) -> bool {
        wave.is_some_and(|wave| self.waves.get(wave) != Some(&WaveState::Live))
    }

    pub fn wave_change(&self, next: &Catalogue) -> WaveChange {
        let goes_live = |wave: &&WaveName| self.is_shadow(Some(wave)) && !next.is_shadow(Some(wave));
        let goes_shadow = |wave: &&WaveName| !self.is_shadow(Some(wave)) && next.is_shadow(Some(wave));
        WaveChange {
            dropped: self.waves.keys().filter(|wave| !next.waves.contains_key(wave)).cloned().collect(),
            going_live: next.waves.keys().filter(goes_live).cloned().collect(),
            going_shadow: next.waves.keys().filter(goes_shadow).cloned().collect(),
            keeps_prices: self.waves != next.waves && self.fingerprint == next.fingerprint,
        }
    }
}
