//! `usage consume`: counts the records of a Kafka topic. Kafka delivers each record at least once, and the cluster
//! recognises a repeat by its id. `consumer` has the loop. Only the arguments exist without the feature `kafka`.

#[cfg(feature = "kafka")]
mod api;
pub mod arguments;
#[cfg(feature = "kafka")]
pub(super) mod command;
#[cfg(feature = "kafka")]
mod consumer;
#[cfg(feature = "kafka")]
mod dead_letters;
#[cfg(feature = "kafka")]
mod decode;
#[cfg(feature = "kafka")]
mod delivery;
#[cfg(feature = "kafka")]
mod group;
#[cfg(feature = "kafka")]
mod offsets;
#[cfg(feature = "kafka")]
mod record;
#[cfg(feature = "kafka")]
mod report;
#[cfg(feature = "kafka")]
mod settings;
