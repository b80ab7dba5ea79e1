//! The bill body: its lines, its stored bytes, and the views that read it.

pub mod bill;
pub mod blend;
mod body_reader;
pub mod codec;
pub(super) mod encoder;
pub mod explain;
pub(super) mod field_numbers;
mod layout;
pub mod overview;
mod recognizer;
mod shape;
pub mod shortfall_line;
mod tables;
pub mod view;
pub(crate) mod wire;
pub(super) mod wire_values;
