//! What a payment is known by to whoever asked for it. Providers, readers and bank files have it as text.

use std::fmt;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// Each kind has names of its own, so a customer can neither take nor probe those of the staff.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reference {
    Staff(Box<str>),
    /// A customer has given it on its own page.
    Link(Box<str>),
    /// The payment is this entry of a statement.
    Entry(Box<str>),
    /// The payment is for a change of this subscription. `top-up/ID` stands for a top-up.
    Subscription(Box<str>),
    /// The payment was taken in from a bank file, which has room for [`Reference::hash`] alone.
    Hashed(u64),
}

impl Reference {
    /// Two references name the same request where this is equal.
    pub fn hash(&self) -> u64 {
        match self {
            Reference::Staff(name) => xxh3_64(name.as_bytes()),
            Reference::Hashed(hash) => *hash,
            other => xxh3_64(other.to_string().as_bytes()),
        }
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reference::Staff(name) => f.write_str(name),
            Reference::Link(name) => write!(f, "link:{name}"),
            Reference::Entry(id) => write!(f, "bank:{id}"),
            Reference::Subscription(id) => write!(f, "subscription:{id}"),
            Reference::Hashed(hash) => write!(f, "bank:#{hash:016x}"),
        }
    }
}

impl From<&str> for Reference {
    fn from(text: &str) -> Reference {
        let hash = |name: &str| u64::from_str_radix(name.strip_prefix('#')?, 16).ok();
        match text.split_once(':') {
            Some(("link", name)) => Reference::Link(name.into()),
            Some(("bank", name)) => hash(name).map_or_else(|| Reference::Entry(name.into()), Reference::Hashed),
            Some(("subscription", id)) => Reference::Subscription(id.into()),
            _ => Reference::Staff(text.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Reference::{self, *};

    #[test]
    fn each_kind_comes_back_from_its_text() {
        let name = || "a:link:b".into();
        for own in [Staff(name()), Link(name()), Entry(name()), Subscription(name()), Hashed(7)] {
            assert_eq!(Reference::from(own.to_string().as_str()), own);
        }
        assert_ne!(Staff(name()).hash(), Link(name()).hash());
    }
}
