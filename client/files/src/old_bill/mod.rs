//! Reads the bill of another system: an AWS Cost and Usage Report, FOCUS, or any table with mapped columns.

pub mod layout;
pub mod reader;
