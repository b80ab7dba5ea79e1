//! Remembers the grants that a contract no longer lists as they were made, so that a repeated request is recognised.

use std::sync::Arc;

use reckoner_core::base::money::Money;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::document::ClauseDocument;

const ID_BYTES: usize = 8;
const KEY_BYTES: usize = 12;

/// A hash of a grant's id, followed by a hash of its terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GrantKey([u8; KEY_BYTES]);

impl GrantKey {
    pub fn of_top_up(id: &str, prepayment: &str, amount: Money) -> GrantKey {
        GrantKey::new(xxh3_64_with_seed(id.as_bytes(), 1), format!("{amount} {prepayment}").as_bytes())
    }

    pub fn of_one_off(payer: &str, reference: &str) -> GrantKey {
        GrantKey::new(xxh3_64_with_seed(format!("{payer}\n{reference}").as_bytes(), 2), &[])
    }

    /// The dates are left out, because a repeated request may imply others.
    pub fn of_clause(clause: &ClauseDocument) -> GrantKey {
        let mut terms = clause.clone();
        if let Some([effective, until]) = terms.grant_dates_mut() {
            (*effective, *until) = (None, None);
        }
        GrantKey::new(xxh3_64(clause.id().as_bytes()), &serde_json::to_vec(&terms).expect("a clause serializes"))
    }

    fn new(id: u64, terms: &[u8]) -> GrantKey {
        let mut key = [0; KEY_BYTES];
        key[..ID_BYTES].copy_from_slice(&id.to_be_bytes());
        key[ID_BYTES..].copy_from_slice(&(xxh3_64(terms) as u32).to_be_bytes());
        GrantKey(key)
    }
}

/// The sorted keys of a customer's merged top-ups, ended grants and one-off invoices.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PastGrants(Arc<[[u8; KEY_BYTES]]>);

impl PastGrants {
    pub fn from_bytes(bytes: &[u8]) -> Result<PastGrants, String> {
        match bytes.as_chunks() {
            ([], []) => Ok(PastGrants::default()),
            (keys, []) if keys.is_sorted() => Ok(PastGrants(keys.into())),
            _ => Err("the keys of past grants are damaged".to_owned()),
        }
    }

    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_flattened()
    }

    /// `None` for a new id. Otherwise, whether the terms are the same too.
    pub fn compare(&self, GrantKey(key): GrantKey) -> Option<bool> {
        self.0.binary_search_by_key(&&key[..ID_BYTES], |known| &known[..ID_BYTES]).ok().map(|at| self.0[at] == key)
    }

    pub fn has_top_up(&self, id: &str) -> bool {
        self.compare(GrantKey::of_top_up(id, "", Money::ZERO)).is_some()
    }

    pub fn has_clause(&self, id: &str) -> bool {
        self.compare(GrantKey::new(xxh3_64(id.as_bytes()), &[])).is_some()
    }

    /// An id keeps its first terms.
    pub fn extend(&mut self, keys: &[GrantKey]) {
        if keys.is_empty() {
            return;
        }
        let mut all = self.0.to_vec();
        for GrantKey(key) in keys {
            if let Err(at) = all.binary_search_by_key(&&key[..ID_BYTES], |known| &known[..ID_BYTES]) {
                all.insert(at, *key);
            }
        }
        self.0 = all.into();
    }
}
