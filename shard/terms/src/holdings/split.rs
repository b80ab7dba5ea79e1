//! Splits a contract into its base and its holdings, and joins them again without loss.

use std::collections::BTreeSet;
use std::mem::take;
use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;

use super::base::BaseContract;
use super::entries::Holdings;
use crate::document::{ANY_CUSTOMER, ClauseDocument, ContractDocument};

/// A contract in the form that calls change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SplitContract {
    pub base: Arc<BaseContract>,
    pub holdings: Holdings,
}

impl SplitContract {
    pub fn of(mut document: ContractDocument) -> SplitContract {
        let granted = BTreeSet::from_iter(document.grants.clauses.iter().map(String::as_str));
        let (mut clauses, mut positions) = (Vec::new(), Vec::new());
        for clause in take(&mut document.clauses) {
            if granted.contains(clause.id()) {
                positions.push(document.clauses.len() as u32);
                clauses.push(clause);
            } else {
                document.clauses.push(clause);
            }
        }
        positions.retain(|position| (*position as usize) < document.clauses.len());

        let holdings = Holdings {
            root: std::mem::replace(&mut document.root, AccountId::new(ANY_CUSTOMER).expect("it is a name")),
            subscriptions: take(&mut document.subscriptions),
            clauses,
            positions,
            grants: take(&mut document.grants),
            agreements: take(&mut document.agreements),
        };
        SplitContract { base: BaseContract::of(document), holdings }
    }

    /// The whole contract, as users see it.
    pub fn view(&self) -> ContractDocument {
        let Holdings { root, subscriptions, clauses, grants, agreements, .. } = self.holdings.clone();
        let mut document = ContractDocument { root, subscriptions, grants, agreements, ..self.base.document.clone() };
        let positions = self.holdings.positions_among(document.clauses.len());
        for (inserted, (clause, position)) in clauses.into_iter().zip(positions).enumerate() {
            document.clauses.insert(position + inserted, clause);
        }
        document
    }

    /// The hash by which bills name it.
    pub fn hash(&self) -> Hash {
        split_hash(&self.base.hash, &self.holdings.encode())
    }

    /// The clauses of the base, followed by the granted ones.
    pub fn clauses(&self) -> impl Iterator<Item = &ClauseDocument> {
        self.base.document.clauses.iter().chain(&self.holdings.clauses)
    }
}

/// No JSON starts with the prefix, so the result differs from the hash of every whole contract.
pub fn split_hash(base: &Hash, holdings: &[u8]) -> Hash {
    blake3::Hasher::new().update(b"holdings").update(base).update(holdings).finalize().into()
}

/// Whether a bill can name a contract by this hash: that of its JSON, or that of its base and its holdings.
pub fn has_hash(json: &[u8], hash: &Hash) -> bool {
    blake3::hash(json) == *hash
        || ContractDocument::from_json(json).is_ok_and(|document| SplitContract::of(document).hash() == *hash)
}
