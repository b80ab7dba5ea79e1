//! Carries grants from one contract version to the next, so that a file written before a grant does not drop it.

use std::collections::BTreeSet;

use super::document::{ClauseDocument, ContractDocument};
use super::grants::InvoicedDocument;
use crate::base::refusal::{Reason, Refusal};

impl ContractDocument {
    /// The clause with an id, if it is a grant.
    pub(crate) fn granted(&self, id: &str) -> Option<&ClauseDocument> {
        self.grants.clauses.iter().find(|own| *own == id).and_then(|_| self.clauses.iter().find(|own| own.id() == id))
    }

    /// Adds the grants of the `previous` version that this one does not list.
    ///
    /// # Errors
    /// INVALID_DOCUMENT if a different clause of this version has the id of such a grant.
    pub fn inherit_grants(&mut self, previous: &ContractDocument) -> Result<(), Refusal> {
        let listed: BTreeSet<String> = self.grants.clauses.iter().cloned().collect();
        let unlisted: BTreeSet<&str> =
            previous.grants.clauses.iter().map(String::as_str).filter(|id| !listed.contains(*id)).collect();
        for clause in previous.clauses.iter().filter(|own| unlisted.contains(own.id())) {
            let id = clause.id();
            match self.clauses.iter().find(|own| own.id() == id) {
                None => self.clauses.push(clause.clone()),
                Some(own) if own == clause => {}
                Some(_) => {
                    let detail = format!(
                        "clause {id} has the id of a credit, coupon or prepayment that was granted by a call; give the \
                         clause another id, or add `grants: {{ clauses: [{id}] }}` to the contract to replace the grant"
                    );
                    return Err(Refusal::new(Reason::InvalidDocument, detail));
                }
            }
            self.grants.clauses.push(id.to_owned());
        }

        let listed: BTreeSet<String> = self.grants.top_ups.iter().map(|own| own.id.clone()).collect();
        self.grants.top_ups.extend(previous.grants.top_ups.iter().filter(|own| !listed.contains(&own.id)).cloned());

        let grant = |entry: &InvoicedDocument| (entry.clause.clone(), entry.top_up.clone());
        let listed = BTreeSet::from_iter(self.grants.invoiced.iter().map(grant));
        self.grants
            .invoiced
            .extend(previous.grants.invoiced.iter().filter(|entry| !listed.contains(&grant(entry))).cloned());
        Ok(())
    }

    /// The contract without the parts that calls can change: plan subscriptions and grants.
    pub(crate) fn without_amendments(mut self) -> ContractDocument {
        let granted: BTreeSet<String> = std::mem::take(&mut self.grants).clauses.into_iter().collect();
        self.clauses.retain(|own| !granted.contains(own.id()));
        self.subscriptions.retain(|own| own.plan.is_none());
        self
    }
}
