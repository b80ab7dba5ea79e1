//! A hierarchy's own terms, one mechanism a file: data and arithmetic over amounts that it is handed. Which lines it is
//! handed, and what lines it makes, is decided in `billing/clauses/stage.rs` and its kin.

mod accounts;
pub mod agreement;
pub mod balance;
mod caps;
pub mod commitment;
pub mod compile;
pub mod compile_charges;
mod compile_commitment;
pub mod compile_currency;
mod compile_days;
mod compile_discounts;
mod compile_grants;
mod compile_sellers;
pub mod conflicts;
pub mod coverage;
pub mod credit;
pub mod currency;
pub mod document;
pub mod document_clause;
pub mod document_commitment;
pub mod document_scope;
pub mod document_tax;
mod e_invoice;
pub mod fee;
pub mod floor;
pub mod grant_request;
pub mod grants;
pub mod hints;
#[doc(hidden)]
pub mod holdings;
mod ineffective;
mod inheritance;
pub mod invoiced;
mod known_names;
pub mod percent;
pub mod plan_months;
pub mod prepayment;
pub mod private_rate;
pub mod pro_forma;
#[doc(hidden)]
pub mod rising_tiers;
pub mod scope;
pub mod shared;
mod shares;
pub mod standard;
pub mod steps;
mod subscribe;
mod subscribe_plan;
pub mod subscription;
#[doc(hidden)]
pub mod subscription_history;
pub mod succession;
pub mod tax;
pub mod terms;
pub mod tiered_rate;
pub mod timeline;
mod unused_terms;
pub mod usage_commitment;
pub mod volume;
pub mod waiver;
pub mod year;

pub mod changes;
#[doc(hidden)]
pub mod past_grants;
