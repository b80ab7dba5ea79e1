//! Turns a retroactive amendment into contract versions for closed cycles (docs/pricing/rules/corrections.md).

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, CycleOrDay, Timestamp};
use reckoner_rating::invoicing::cycle::Inputs;
use reckoner_terms::document::{ClauseDocument, ContractDocument, SubscriptionDocument};

use super::amendment::{CatalogueOf, document_of};
use super::contract_version::ContractVersion;
use super::versions::check_successor;
use crate::machine::record::root_row::RootRow;

/// Closed cycles of one amendment. Each is checked while the shard waits, and rated again for the preview.
const AMENDED_CYCLES_MAX: u32 = 36;

/// The next steps for a contract that would change closed cycles.
pub(super) const CONFIRM_OR_VOID: &str = "To keep the issued bills and bill only the difference, apply it with \
     `retroactive`. To cancel a bill and issue it again, void the bill with this contract";

impl ContractVersion {
    /// The closed cycles that the version was added for as a retroactive amendment.
    pub(in crate::machine) fn amended_cycles(&self) -> Range<CycleId> {
        self.effective..self.amends_until.unwrap_or(self.effective)
    }
}

impl RootRow {
    /// Whether a document changes the negotiated terms of closed cycles.
    pub(in crate::machine) fn is_retroactive(&self, document: &ContractDocument) -> bool {
        let terms = |document: ContractDocument| document.without_amendments();
        let has_newest_terms =
            || self.contracts.last().and_then(document_of).map(terms) == Some(terms(document.clone()));
        self.cycles.first < self.cycles.open
            && (document.effective < self.cycles.open && !has_newest_terms()
                || !self.backdated_clauses(document).is_empty())
    }

    /// The clauses that start in a closed cycle before their version, each with that cycle. A clause that only repeats
    /// the start that it already has is a continuing one.
    pub(super) fn backdated_clauses<'d>(&self, document: &'d ContractDocument) -> Vec<(CycleId, &'d ClauseDocument)> {
        let (calendar, end) = (&self.hierarchy.calendar, document.effective.min(self.cycles.open));
        let start_of = |clause: &ClauseDocument, version: &ContractDocument| -> Timestamp {
            let start = match clause.heading().effective.unwrap_or(CycleOrDay::Cycle(version.effective)) {
                CycleOrDay::Cycle(cycle) => calendar.start(cycle),
                CycleOrDay::Day(day) => day,
            };
            start.max(calendar.start(self.cycles.first))
        };
        let is_early = |clause: &&ClauseDocument| start_of(clause, document) < calendar.start(end);
        let mut early = Vec::from_iter(document.clauses.iter().filter(is_early));
        for cycle in [document.effective, document.effective.previous()] {
            let version = self.contracts.iter().rfind(|version| version.effective <= cycle);
            let Some(known) = version.filter(|_| !early.is_empty()).and_then(document_of) else { continue };
            early.retain(|clause| {
                let same = known.clauses.iter().find(|other| other.id() == clause.id());
                same.is_none_or(|same| start_of(clause, document) < start_of(same, &known))
            });
        }
        early.into_iter().map(|clause| (calendar.cycle_of(start_of(clause, document)), clause)).collect()
    }

    /// Adds the versions that an amendment needs before the open cycle, or before its own first cycle. Returns the
    /// closed cycles that they govern. A rejection may leave the row half changed, so the caller passes a copy.
    pub(in crate::machine) fn amend_closed_cycles(
        &mut self,
        document: &ContractDocument,
        catalogue_of: CatalogueOf<'_>,
    ) -> Result<Vec<CycleId>, Refusal> {
        let (clauses, known) = (self.backdated_clauses(document), self.newest_version());
        let first = clauses.iter().map(|(cycle, _)| *cycle).fold(document.effective, Ord::min);
        self.check_reach(first)?;

        self.add_clauses(&clauses, first..document.effective, catalogue_of)?;
        if document.effective < self.cycles.open {
            let (cycle, before) = (document.effective, self.clone());
            self.correct_contract(cycle, &before.with_subscriptions(document).canonical(), catalogue_of)?;
            self.correct_amendments(cycle, &before)?;
            self.check_next_version(cycle, &before, catalogue_of)?;
        }

        let (mut end, mut amended) = (self.cycles.open, Vec::new());
        for version in Arc::make_mut(&mut self.contracts).iter_mut().rev() {
            if version.version > known && version.effective < end {
                version.amends_until = Some(end);
                amended.extend((version.effective.ordinal()..end.ordinal()).filter_map(CycleId::from_ordinal));
            }
            end = end.min(version.effective);
        }
        amended.sort();
        Ok(amended)
    }

    /// Gives a closed cycle's `inputs` the contract of the latest amendment that came after them. The cycle takes
    /// that contract only with its next bill, so that its issued bills still verify.
    pub(in crate::machine) fn follow_amendment(&self, cycle: CycleId, inputs: &mut Inputs) {
        let billed = inputs.contract.map_or(0, |(version, _)| version);
        let amends = |version: &&ContractVersion| version.version > billed && version.amended_cycles().contains(&cycle);
        if let Some(version) = self.contracts.iter().filter(amends).max_by_key(|version| version.version) {
            inputs.contract =
                version.lasts(cycle, Rules::of(inputs.machine)).then_some((version.version, version.hash));
        }
    }

    /// The first version with other terms that ends the versions numbered above `known`.
    pub(in crate::machine) fn version_after_amendment(&self, known: u32) -> Option<&ContractVersion> {
        let last = self.contracts.iter().rposition(|version| version.version > known)?;
        self.contracts.get(last + 1)
    }

    fn check_reach(&self, first: CycleId) -> Result<(), Refusal> {
        let limit = CycleId::from_ordinal(self.cycles.open.ordinal().saturating_sub(AMENDED_CYCLES_MAX));
        let earliest = limit.map_or(self.cycles.first, |limit| limit.max(self.cycles.first));
        if first < earliest {
            let why = match earliest == self.cycles.first {
                true => "that is before the customer's first cycle".to_owned(),
                false => format!("it can change only the last {AMENDED_CYCLES_MAX} closed cycles"),
            };
            let detail = format!(
                "an amendment for customer '{}' cannot start in {first}, because {why}; start it in {earliest} or \
                 later",
                self.hierarchy.root
            );
            return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
        }
        Ok(())
    }

    /// Adds backdated clauses to the terms that each of some `cycles` has.
    fn add_clauses(
        &mut self,
        clauses: &[(CycleId, &ClauseDocument)],
        cycles: Range<CycleId>,
        catalogue_of: CatalogueOf<'_>,
    ) -> Result<(), Refusal> {
        let before = self.clone();
        let changes = before.contracts.iter().flat_map(|version| version.until.into_iter().chain([version.effective]));
        for cycle in BTreeSet::from_iter(changes.chain([cycles.start]).filter(|cycle| cycles.contains(cycle))) {
            let none = || ContractDocument::empty(&before.hierarchy.root, cycle, before.cycles.first);
            let mut terms = before.contract_at(cycle).and_then(document_of).unwrap_or_else(none);
            for (_, clause) in clauses.iter().filter(|(first, _)| terms.until.is_none_or(|until| *first < until)) {
                terms.clauses.retain(|known| known.id() != clause.id());
                terms.clauses.push(ClauseDocument::clone(clause));
            }
            self.correct_contract(cycle, &terms.canonical(), catalogue_of)?;
        }
        Ok(())
    }

    /// A document that omits its plans, or repeats them as they were or as they are now, gets those of its first cycle.
    fn with_subscriptions(&self, document: &ContractDocument) -> ContractDocument {
        let mut amended = document.clone();
        let Some(replaced) = self.contract_at(document.effective).and_then(document_of) else { return amended };
        let repeats = |known: &ContractDocument| {
            let mut inherited = document.clone();
            inherited.inherit_subscriptions(known, &|_| true);
            inherited.subscriptions.iter().filter(is_plan).all(|plan| known.subscriptions.contains(plan))
        };
        if repeats(&replaced) || self.contracts.last().and_then(document_of).as_ref().is_some_and(repeats) {
            amended.subscriptions.retain(|subscription| !is_plan(&subscription));
            amended.subscriptions.extend(replaced.subscriptions.iter().filter(is_plan).cloned());
        }
        let (listed, known) = (&mut amended.subscriptions, replaced.subscriptions);
        if listed.len() == known.len() && known.iter().all(|subscription| listed.contains(subscription)) {
            *listed = known;
        }
        amended
    }

    /// A later version with terms of its own stays, so it must be able to follow the amendment from `cycle`.
    fn check_next_version(
        &self,
        cycle: CycleId,
        before: &RootRow,
        catalogue_of: CatalogueOf<'_>,
    ) -> Result<(), Refusal> {
        let next = self.version_after_amendment(before.newest_version());
        let Some(next) = next.and_then(|next| self.contract_at(next.effective)) else { return Ok(()) };
        let mut contract = next.compile()?;
        contract.effective = next.effective;
        let follows = |row: &RootRow| check_successor(row, &contract, catalogue_of(CycleId::LAST).as_deref());
        match follows(self) {
            Err(Refusal { reason, detail, .. }) if follows(before).is_ok() => {
                let detail = format!(
                    "the amendment from {cycle} ends in {}, and the contract version that starts then cannot follow \
                     it, so amend that version first: {detail}",
                    next.effective
                );
                Err(Refusal::new(reason, detail))
            }
            _ => Ok(()),
        }
    }
}

fn is_plan(subscription: &&SubscriptionDocument) -> bool {
    subscription.plan.is_some()
}
