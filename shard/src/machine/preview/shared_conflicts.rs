//! Finds the customers whose own clauses conflict with a new version of a shared contract. It compiles contracts, which
//! takes too long for a log entry, so only a rehearsal runs it.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::Catalogue;

use crate::machine::record::customer::Customer;
use crate::machine::state::{Blobs, CatalogueVersion, State, governing};

/// Customers that a rejection names.
const LISTED_MAX: usize = 10;

/// A catalogue's versions before and after a job.
struct Comparison<'a> {
    before: &'a [CatalogueVersion],
    after: &'a [CatalogueVersion],
    /// The first cycles of the new versions of shared contracts.
    starts: BTreeSet<CycleId>,
    blobs: &'a dyn Blobs,
}

impl State {
    /// Rejects an activated `catalogue` if it gives a customer a contract with an error that the versions `before` did
    /// not give it.
    pub(super) fn check_shared_contracts(
        &self,
        catalogue: &Catalogue,
        before: &[CatalogueVersion],
        blobs: &dyn Blobs,
    ) -> Result<(), Refusal> {
        let base = before.iter().rfind(|version| version.effective <= catalogue.effective);
        let Some(base) = base.and_then(|version| blobs.catalogue(&version.hash)) else { return Ok(()) };
        let added = catalogue.shared.iter().filter(|terms| terms.name.is_some() && !base.shared.contains(terms));
        let starts = BTreeSet::from_iter(added.map(|terms| terms.effective.max(catalogue.effective)));
        let Some(after) = self.catalogues.get(&catalogue.name).filter(|_| !starts.is_empty()) else { return Ok(()) };
        let comparison = Comparison { before, after, starts, blobs };

        // Imported customers with the same terms and dates have the same contract.
        let (mut of_imported, mut conflicts) = (BTreeMap::new(), Vec::new());
        for data in self.slots.iter().flatten().map(|live| &live.data) {
            let number = data.catalogues.iter().position(|name| *name == catalogue.name);
            let is_affected = |root: &&Customer| {
                number == Some(root.catalogue().into()) && catalogue.not_for.binary_search(root.name()).is_err()
            };
            for root in data.roots.iter().filter(is_affected) {
                let conflict = match root.sole_template().filter(|_| root.is_quiet() && root.settings().is_single()) {
                    Some(template) => of_imported
                        .entry((template.hash, root.first(), root.open()))
                        .or_insert_with(|| comparison.conflict_of(root))
                        .clone(),
                    None => comparison.conflict_of(root),
                };
                conflicts.extend(conflict.map(|conflict| (root.name().as_str(), conflict)));
            }
        }

        let Some((first, (cycle, error))) = conflicts.first() else { return Ok(()) };
        let names = Vec::from_iter(conflicts.iter().take(LISTED_MAX).map(|(name, _)| *name)).join(", ");
        let more = conflicts.len().saturating_sub(LISTED_MAX);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        let detail = format!(
            "the new version of a shared contract conflicts with the contracts of these customers: {names}{more}. For \
             '{first}' in {cycle}: {error}; change the shared contract, or apply new contracts for these customers \
             together with it"
        );
        Err(Refusal::new(Reason::InvalidDocument, detail))
    }
}

impl Comparison<'_> {
    /// The first cycle in which a customer's contract has a new error, and that error.
    fn conflict_of(&self, root: &Customer) -> Option<(CycleId, String)> {
        if !root.may_have_terms() {
            return None;
        }
        let (row, first) = (root.row(), root.open().max(*self.starts.first()?));
        let changes = self.starts.iter().copied().chain(row.contracts.iter().map(|version| version.effective));
        let cycles = BTreeSet::from_iter(changes.map(|cycle| cycle.max(first)));
        cycles.into_iter().filter(|cycle| !root.is_after_end(*cycle)).find_map(|cycle| {
            let errors = |versions| {
                let catalogue = self.blobs.catalogue(&governing(versions, root.name(), cycle)?.hash)?;
                Some(row.merge_errors(cycle, &catalogue))
            };
            let found = errors(self.after).filter(|found| !found.is_empty())?;
            let known = errors(self.before).unwrap_or_default();
            Some((cycle, found.into_iter().find(|error| !known.contains(error))?))
        })
    }
}
