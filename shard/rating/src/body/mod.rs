//! The bill body: its lines, its stored bytes, and the views that read it.

pub mod bill;
pub mod blend;
mod body_reader;
pub mod codec;
pub(crate) mod encoder;
pub mod explain;
pub(crate) mod field_numbers;
mod layout;
pub mod overview;
mod recognizer;
mod shape;
pub mod shortfall_line;
mod tables;
pub mod view;
pub mod wire;
pub(crate) mod wire_values;
