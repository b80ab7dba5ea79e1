//! The event feed, and the alert rules that write to it.

pub mod audit;
pub mod burst;
pub mod event;
pub mod event_text;
pub mod feed;
pub mod mail;
pub mod watch;
