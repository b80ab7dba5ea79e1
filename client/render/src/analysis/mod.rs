//! Answers a customer's questions from the lines of its bills: why a cycle costs more, and what its terms have saved.

pub mod savings;
pub mod variance;
