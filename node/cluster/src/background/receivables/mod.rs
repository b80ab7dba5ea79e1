//! Loops that collect payments, evaluate alert rules, deliver webhooks and email, and add up revenue.

pub mod bookkeeper;
mod errands;
mod mail_content;
pub mod mail_delivery;
pub mod provider_book;
pub mod revenue;
mod seller_totals;
mod unread_objects;
mod watcher;
pub mod webhooks;
