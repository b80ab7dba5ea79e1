//! What usage costs in public: meters, SKUs, prices and pools of a catalogue, and the arithmetic of a price ladder.
//! A hierarchy's own terms live in `contract`; who pays which part of a shared ladder in `billing`.

pub mod active;
mod additions;
pub mod aggregation;
pub mod anchor;
mod bill_index;
pub mod catalogue;
pub mod compile;
mod compile_fee;
pub mod compile_ladder;
mod compile_meter;
mod compile_plan;
mod compile_price;
mod compile_record;
mod compile_trial;
mod cross;
pub mod document;
pub mod document_fee;
pub mod document_hours;
pub mod document_plan;
pub mod document_pool;
pub mod document_price;
pub mod document_record;
pub mod fee;
mod fingerprint;
pub mod hours;
pub mod limits;
pub mod meter_versions;
pub mod order;
mod overlap;
pub mod pool;
pub mod rate;
pub mod rounding;
pub mod selector;
pub mod spread;
mod successor;
pub mod zones;
