//! The data and arithmetic of each kind of clause. Rating decides which lines a clause is given.

pub mod agreement;
pub mod commitment;
pub mod coverage;
pub mod credit;
pub mod currency;
pub mod fee;
pub mod floor;
pub mod percent;
pub mod prepayment;
pub mod private_rate;
pub mod pro_forma;
pub mod steps;
pub mod succession;
pub mod tax;
pub mod tiered_rate;
pub mod usage_commitment;
pub mod volume;
pub mod waiver;
pub mod year;
