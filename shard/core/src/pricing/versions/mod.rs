//! Compares the versions of a catalogue, and decides which changes a new version may make.

pub(super) mod additions;
pub(super) mod dated;
pub(super) mod fingerprint;
pub mod meters;
pub(super) mod price_change;
pub(super) mod successor;
pub mod waves;
