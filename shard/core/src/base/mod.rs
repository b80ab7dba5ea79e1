//! What everything else is made of: ids, exact numbers, time, refusals. Nothing here knows of billing.

pub mod calendar;
pub mod formats;
pub mod hash;
pub mod id;
pub mod ladder_span;
pub mod money;
pub mod next_step;
pub mod packed;
pub mod problem;
pub mod protobuf;
pub mod refusal;
pub mod rules;
pub(crate) mod schema;
pub mod sorted_map;
pub mod spelling;
pub mod text;
pub mod time;
pub mod wide;
pub mod work;
pub mod work_counts;
pub mod zigzag;
