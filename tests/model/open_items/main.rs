//! Credit notes, voids, grants and plan changes together, on one shard without Raft.

mod commission;
mod coupons;
mod customer;
mod documents;
mod face_value;
mod invoices;
mod paid_months;
mod previews;
mod receivables;
mod recurring;
mod rounding;
mod stories;
mod ties;
mod years;
