//! What usage costs in public: meters, SKUs, prices and pools of a catalogue, and the arithmetic of a price ladder.
//! A hierarchy's own terms live in `contract`; who pays which part of a shared ladder in `billing`.

pub mod active;
pub mod aggregation;
pub mod anchor;
mod bill_index;
pub mod catalogue;
pub mod compile;
pub mod document;
pub mod entitlements;
pub mod fee;
pub mod hours;
pub mod lifetime;
pub mod limits;
pub mod order;
pub mod pool;
pub mod postal;
pub mod rate;
pub mod reservation;
pub mod rounding;
pub mod scope;
mod seat_tiers;
pub mod selector;
pub mod self_service;
pub mod sellers;
pub mod shared_terms;
pub mod sign_up;
pub mod spread;
pub mod versions;
pub mod zones;
