//! Price lists of providers into catalogue documents. `aws`, `azure`, `litellm` and `oci` read a list's own form into
//! items; `ladder` makes tiers of ranges; `apart` tells products apart that share a usage type; `build` makes the
//! catalogue.

mod apart;
pub mod aws;
pub mod azure;
pub mod bill;
pub mod build;
pub mod item;
mod json;
mod ladder;
pub mod litellm;
mod litellm_keys;
pub mod oci;
