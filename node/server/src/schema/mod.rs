//! The public contract as data: its calls with their options, its messages as JSON, and the OpenAPI file of both.
//! All of it is read off the descriptors of `client/proto`.

pub mod calls;
pub mod fields;
pub mod json_in;
pub mod json_out;
pub(crate) mod json_writer;
pub(crate) mod lists;
pub mod openapi;
