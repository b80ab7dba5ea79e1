//! The part of a contract that belongs to one customer, and that calls change.

use reckoner_core::base::id::AccountId;

use crate::changes::grants::GrantsDocument;
use crate::clauses::agreement::AgreementDocument;
use crate::document::{ClauseDocument, SubscriptionDocument};

/// A customer's subscriptions, credits, coupons, top-ups and agreements.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holdings {
    pub root: AccountId,
    pub subscriptions: Vec<SubscriptionDocument>,
    /// The clauses that `grants` lists.
    pub clauses: Vec<ClauseDocument>,
    /// A file can put grants before its own clauses, which decides their order on a bill. For each such grant, this
    /// has the number of base clauses before it. The remaining grants follow the base.
    pub positions: Vec<u32>,
    pub grants: GrantsDocument,
    pub agreements: Vec<AgreementDocument>,
}

impl Holdings {
    pub fn granted(&self, id: &str) -> Option<&ClauseDocument> {
        self.clauses.iter().find(|clause| clause.id() == id)
    }

    pub fn granted_mut(&mut self, id: &str) -> Option<&mut ClauseDocument> {
        self.clauses.iter_mut().find(|clause| clause.id() == id)
    }

    pub fn grant(&mut self, clause: ClauseDocument) {
        self.grants.clauses.push(clause.id().to_owned());
        self.clauses.push(clause);
    }

    pub fn remove_grant(&mut self, id: &str) {
        if let Some(index) = self.clauses.iter().position(|clause| clause.id() == id) {
            self.clauses.remove(index);
            if index < self.positions.len() {
                self.positions.remove(index);
            }
        }
        self.grants.clauses.retain(|granted| granted != id);
        self.grants.durations.retain(|duration| duration.clause != id);
        self.grants.invoiced.retain(|entry| entry.clause != id);
    }

    /// The number of base clauses before each granted clause, if the base has `count` clauses.
    pub fn positions_among(&self, count: usize) -> impl Iterator<Item = usize> {
        let early = self.positions.iter().map(move |position| count.min(*position as usize));
        early.chain(std::iter::repeat(count)).take(self.clauses.len())
    }
}
