//! What everything else is made of: ids, exact numbers, time, refusals. Nothing here knows of billing.

pub mod bank_ids;
pub mod calendar;
pub mod e_invoice;
pub mod e_invoice_profile;
pub mod electronic_address;
pub mod formats;
pub mod hash;
pub mod id;
pub mod ladder_span;
pub mod location;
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
pub mod rules;
pub(crate) mod schema;
pub mod sorted_map;
pub mod spelling;
pub mod text;
pub mod time;
pub mod vat_id;
pub mod wide;
pub mod work;
#[doc(hidden)]
pub mod work_counts;
pub(crate) mod zigzag;
