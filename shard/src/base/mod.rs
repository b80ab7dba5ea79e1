//! What everything else is made of: ids, exact numbers, time, refusals. Nothing here knows of billing.

pub(crate) mod block_bytes;
pub mod calendar;
pub mod e_invoice;
pub mod formats;
pub mod hash;
pub mod id;
pub mod ladder_span;
pub mod money;
pub mod numbering;
pub mod packed;
pub mod party;
pub mod payment_terms;
pub mod problem;
pub mod profile;
pub(crate) mod protobuf;
pub mod refusal;
pub mod residence;
pub(crate) mod schema;
pub mod sorted_map;
pub mod spelling;
pub mod text;
pub mod time;
pub mod wide;
pub mod work;
pub(crate) mod zigzag;
