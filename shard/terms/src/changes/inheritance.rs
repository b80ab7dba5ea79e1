//! Carries the changes of calls from one contract version to the next, so that an older file does not undo them.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::refusal::{Reason, Refusal};

use super::grants::InvoicedDocument;
use crate::clauses::agreement::{AgreementDocument, accept_offer};
use crate::document::{ContractDocument, SubscriptionDocument};

impl ContractDocument {
    /// Adds the offers that the customer accepted under the `previous` version, unless this one lists them as grants.
    fn inherit_agreements(&mut self, previous: &ContractDocument) {
        for AgreementDocument { service, .. } in &previous.agreements {
            if previous.grants.agreements.contains(service) && !self.grants.agreements.contains(service) {
                accept_offer(&mut self.agreements, &mut self.grants.agreements, service);
            }
        }
    }

    /// Adds the grants of the `previous` version that this one does not list.
    ///
    /// # Errors
    /// INVALID_DOCUMENT if a different clause of this version has the id of such a grant.
    pub fn inherit_grants(&mut self, previous: &ContractDocument) -> Result<(), Refusal> {
        self.inherit_grants_with(previous, &|_| true)
    }

    /// The same for a caller who knows whether a top-up that `previous` does not list `is_merged` into another.
    pub fn inherit_grants_with(
        &mut self,
        previous: &ContractDocument,
        is_merged: &dyn Fn(&str) -> bool,
    ) -> Result<(), Refusal> {
        let known = &previous.grants.top_ups;
        if known.iter().any(|top_up| top_up.count.is_some()) {
            for top_up in std::mem::replace(&mut self.grants.top_ups, known.clone()) {
                match known.iter().position(|other| other.id == top_up.id) {
                    Some(at) if known[at].count == top_up.count => self.grants.top_ups[at] = top_up,
                    None if !is_merged(&top_up.id) => self.grants.top_ups.push(top_up),
                    _ => {}
                }
            }
        }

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
            self.grants.durations.retain(|duration| duration.clause != id);
            self.grants.durations.extend(previous.grants.duration(id).cloned());
        }

        let listed: BTreeSet<String> = self.grants.top_ups.iter().map(|own| own.id.clone()).collect();
        self.grants.top_ups.extend(previous.grants.top_ups.iter().filter(|own| !listed.contains(&own.id)).cloned());

        self.inherit_agreements(previous);

        let grant = |entry: &InvoicedDocument| (entry.clause.clone(), entry.top_up.clone());
        let listed = BTreeSet::from_iter(self.grants.invoiced.iter().map(grant));
        self.grants
            .invoiced
            .extend(previous.grants.invoiced.iter().filter(|entry| !listed.contains(&grant(entry))).cloned());
        Ok(())
    }

    /// Adds the subscription changes of the `previous` version that this one omits, and the plan subscriptions of which
    /// `is_running` holds. A version with a new plan subscription inherits no other, because it may be a replacement.
    pub fn inherit_subscriptions(
        &mut self,
        previous: &ContractDocument,
        is_running: &dyn Fn(&SubscriptionDocument) -> bool,
    ) {
        let plans = || previous.subscriptions.iter().filter(|subscription| subscription.plan.is_some());
        let (mut omitted, mut has_new) = (BTreeMap::from_iter(plans().map(|known| (&known.id, known))), false);
        for listed in &mut self.subscriptions {
            match omitted.remove(&listed.id) {
                Some(known) if listed.plan.is_some() => listed.inherit_changes(known),
                _ => has_new |= listed.plan.is_some(),
            }
        }
        let inherited = plans().filter(|known| !has_new && omitted.contains_key(&known.id) && is_running(known));
        self.subscriptions.extend(inherited.cloned());
    }

    /// The contract without the parts that calls can change: plan subscriptions and grants.
    pub fn without_amendments(mut self) -> ContractDocument {
        let accepted = &self.grants.agreements;
        self.agreements.retain(|agreement| agreement.offer.is_some() || !accepted.contains(&agreement.service));
        let granted: BTreeSet<String> = std::mem::take(&mut self.grants).clauses.into_iter().collect();
        self.clauses.retain(|own| !granted.contains(own.id()));
        self.subscriptions.retain(|own| own.plan.is_none());
        self
    }
}

impl SubscriptionDocument {
    /// A list with changes of its own replaces the known one, but never loses a cancellation without naming a status.
    fn inherit_changes(&mut self, known: &SubscriptionDocument) {
        self.to = self.to.or(known.to);
        self.version = self.version.or(known.version.filter(|_| self.plan == known.plan));
        self.parent = self.parent.take().or_else(|| known.parent.clone());
        let mut rest = known.changes.iter();
        if self.changes.iter().all(|listed| rest.any(|change| change == listed)) {
            self.changes.clone_from(&known.changes);
        } else if let Some(cancellation) = known.cancellation()
            && self.changes.iter().all(|change| change.status.is_none())
        {
            let position = self.changes.partition_point(|change| change.from <= cancellation.from);
            self.changes.insert(position, cancellation.clone());
        }
    }
}
