//! Random bills: one drawn case folded by the engine and by the reference model, many of them on all cores, and faults
//! injected on purpose to see that the comparison finds them.

pub mod case;
mod counting;
pub mod fault;
mod grown;
pub mod injected_bugs;
pub mod injected_charge_bugs;
pub mod injected_measure_bugs;
pub mod properties;
pub mod soak;
