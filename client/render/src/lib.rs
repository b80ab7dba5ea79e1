//! Renders issued bills for people and their programs: invoices as HTML, PDF and e-invoices, and exports as FOCUS,
//! tables and journals.

pub mod analysis;
pub mod books;
pub mod export;
pub mod invoice;
pub mod wire;
