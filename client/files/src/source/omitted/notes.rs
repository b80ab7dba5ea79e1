//! The record of what was kept from earlier versions.

use std::collections::BTreeSet;

use reckoner_core::base::refusal::{Reason, Refusal};

/// What the author of some documents needs to be told.
#[derive(Debug, Default)]
pub struct Notes {
    /// The terms that were kept from earlier versions.
    pub kept: BTreeSet<String>,
    /// The omitted keys that have no safe default.
    pub(super) missing: BTreeSet<String>,
}

impl Notes {
    /// Rejects documents that leave something open.
    pub fn check(&self) -> Result<(), Refusal> {
        self.missing.first().map_or(Ok(()), |detail| Err(Refusal::new(Reason::InvalidDocument, detail.clone())))
    }

    pub(super) fn add_kept(&mut self, subject: &str, keys: &[String]) {
        if !keys.is_empty() {
            self.kept.insert(format!(
                "{subject} keeps {} from its previous version; to change or remove a key, state it, for example as \
                 `[]` or `null`",
                keys.join(", ")
            ));
        }
    }
}

/// Copies the omitted fields from `$previous`, and adds the names of those that change to `$kept`.
macro_rules! keep {
    ($kept:ident, $keys:ident, $prefix:literal, $document:expr, $previous:expr, [$($field:ident),*]) => {
        $(if $keys.omits(concat!($prefix, stringify!($field))) && $document.$field != $previous.$field {
            $document.$field.clone_from(&$previous.$field);
            $kept.push(concat!("`", $prefix, stringify!($field), "`").replace('/', "."));
        })*
    };
}
pub(super) use keep;
