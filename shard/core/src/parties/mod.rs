//! The seller and the buyer of a bill: their legal details, tax ids, bank ids, invoice numbers and payment terms.

pub mod bank_ids;
pub mod e_invoice;
pub mod e_invoice_profile;
pub mod electronic_address;
pub mod location;
pub mod numbering;
pub mod party;
pub mod payment_terms;
pub mod profile;
pub mod residence;
pub mod vat_id;
