//! The worked bills and the examples, each checked against amounts that were computed without the engine.

mod bills;
mod examples;
