//! Customers through more than a year, on the machine and on the reference model side by side, and the bugs that they
//! have to find.

pub mod injected_bugs;
pub mod life;
