//! Takes the inputs of a commitment's burn-down and of its early end out of a view.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::CycleId;
use reckoner_terms::contract::{Contract, Mechanism};

use super::fold_source::{FoldSource, NoSource};
use crate::machine::query::View;
use crate::machine::state::{Blobs, ContractVersion};

impl View {
    /// The contract versions that take effect after a cycle, oldest first.
    pub fn later_contracts(&self, root: &AccountId, cycle: CycleId) -> Result<Vec<Contract>, Refusal> {
        let versions = self.contracts(root)?;
        let first = versions.iter().rposition(|version| version.effective <= cycle).map_or(0, |running| running + 1);
        versions[first..].iter().map(ContractVersion::compile).collect()
    }

    /// Whether a commitment of the customer has a contract year in a cycle. Shared terms have no commitments.
    pub fn is_committed_in(&self, root: &AccountId, cycle: CycleId) -> Result<bool, Refusal> {
        if !self.root(root)?.may_have_commitment() {
            return Ok(false);
        }
        let contract = self.root_row(root)?.contract_at(cycle).map(ContractVersion::compile).transpose()?;
        Ok(contract.iter().flat_map(|contract| &contract.clauses).any(|clause| match &clause.mechanism {
            Mechanism::Commitment(commitment) => clause.is_in_force(cycle) && commitment.year_of(cycle).is_some(),
            _ => false,
        }))
    }

    /// The source of a cycle that does not accept usage yet.
    pub fn future_source(&self, root: &AccountId, cycle: CycleId, blobs: &dyn Blobs) -> Result<FoldSource, NoSource> {
        self.source_of(&*self.root_row(root)?, cycle, None, blobs)
    }
}
