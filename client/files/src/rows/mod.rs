//! Turns the rows of a table or of JSON Lines into the fields of usage records, under the user's mapping.

pub mod json;
pub mod mapper;
pub mod options;
