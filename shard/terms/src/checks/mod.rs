//! Checks a contract as a whole, against its catalogue and its hierarchy.

pub(crate) mod accounts;
pub(crate) mod caps;
pub mod conflicts;
pub(crate) mod e_invoice;
pub mod hints;
pub(crate) mod ineffective;
pub(crate) mod known_names;
pub mod rising_tiers;
pub(crate) mod shares;
pub(crate) mod unused_terms;
