//! Email to customers: templates, and delivery by SMTP.

pub mod smtp;
pub mod templates;
