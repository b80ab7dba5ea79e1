//! The part of a contract that no call changes. Customers with equal terms share one copy of it.

use std::sync::Arc;

use reckoner_core::base::hash::Hash;

use super::memo::Memo;
use super::mentions::Mentions;
use crate::document::ContractDocument;

static BASES: Memo<BaseContract> = Memo::new();

/// A contract for any customer, without subscriptions, agreements and grants.
#[derive(Debug)]
pub struct BaseContract {
    pub json: Box<[u8]>,
    pub hash: Hash,
    pub document: ContractDocument,
    pub mentions: Mentions,
}

impl BaseContract {
    pub fn of(document: ContractDocument) -> Arc<BaseContract> {
        let json = document.canonical();
        let hash = blake3::hash(&json).into();
        BASES.get(&hash).unwrap_or_else(|| BaseContract::share(json.into(), hash, document))
    }

    /// Parses the JSON only if it was not in use recently.
    pub fn read(json: &[u8]) -> serde_json::Result<Arc<BaseContract>> {
        let hash = blake3::hash(json).into();
        let parse = || Ok(BaseContract::share(json.into(), hash, ContractDocument::from_json(json)?));
        BASES.get(&hash).map_or_else(parse, Ok)
    }

    /// Whether its compiled form depends on the customer's name.
    pub fn depends_on_customer(&self) -> bool {
        !self.document.pro_forma.is_empty() || self.document.bill_to.iter().any(|entry| entry.payer.is_some())
    }

    fn share(json: Box<[u8]>, hash: Hash, document: ContractDocument) -> Arc<BaseContract> {
        let (bytes, mentions) = (json.len(), Mentions::in_json(&json));
        BASES.insert(hash, Arc::new(BaseContract { json, hash, document, mentions }), bytes)
    }
}

impl PartialEq for BaseContract {
    fn eq(&self, other: &BaseContract) -> bool {
        self.hash == other.hash
    }
}

impl Eq for BaseContract {}
