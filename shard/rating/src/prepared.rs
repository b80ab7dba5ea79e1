//! The terms of a standard contract in one cycle, prepared once and then used for one customer after another. Preparing
//! them costs more than the fold of a small customer.

use std::sync::Arc;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_terms::contract::Contract;
use reckoner_terms::shared::merge::NO_OWN_CONTRACT;

use crate::body::bill::BillBody;
use crate::fold::fold_under;
use crate::fold_memory::FoldMemory;
use crate::input::{FoldError, FoldInput};
use crate::plans::plan_terms::{PlanTerms, expand};

/// The hierarchy, contract and plans of a customer with one account.
pub struct PreparedTerms {
    pub hierarchy: Hierarchy,
    pub contract: Option<Arc<Contract>>,
    /// The same with its plans expanded, if it is in force and has any.
    expanded: Option<Contract>,
    plans: PlanTerms,
    /// In each of the two, the positions of the clauses that name the customer as their payer.
    payer_clauses: [Vec<usize>; 2],
    prepared_for: (Hash, CycleId, Rules),
}

impl PreparedTerms {
    pub fn new(
        hierarchy: Hierarchy,
        mut contract: Option<Contract>,
        catalogue: &Catalogue,
        (cycle, rules): (CycleId, Rules),
    ) -> Self {
        let in_force = contract.as_ref().filter(|contract| contract.is_in_force(cycle));
        let (mut expanded, plans) =
            in_force.and_then(|terms| expand(terms, catalogue, &hierarchy, (cycle, rules))).unzip();
        let payer_clauses = [&mut contract, &mut expanded]
            .map(|form| form.as_mut().map(Contract::clauses_paid_by_root).unwrap_or_default());
        let (contract, plans, prepared_for) =
            (contract.map(Arc::new), plans.unwrap_or_default(), (catalogue.hash, cycle, rules));
        PreparedTerms { hierarchy, contract, expanded, plans, payer_clauses, prepared_for }
    }

    /// Makes them the terms of another customer who started on the same day.
    pub fn assign(&mut self, customer: &AccountId, contract_hash: Option<Hash>) {
        self.hierarchy.rename_single(customer);
        self.plans.rename_subscriber(customer);
        let forms = self.contract.iter_mut().map(Arc::make_mut).chain(&mut self.expanded);
        for (contract, paid) in forms.zip(&self.payer_clauses) {
            let hash = contract_hash.filter(|_| contract.hash != NO_OWN_CONTRACT);
            contract.assign(customer, hash.unwrap_or(NO_OWN_CONTRACT), paid);
        }
    }

    /// The contract, and then its expanded form.
    pub fn contracts_mut(&mut self) -> impl Iterator<Item = &mut Contract> {
        self.contract.iter_mut().map(Arc::make_mut).chain(&mut self.expanded)
    }

    /// Whether an input has this very contract, and the catalogue and the cycle that it was expanded for.
    pub fn fits(&self, input: &FoldInput<'_>) -> bool {
        let contracts = self.contract.as_deref().zip(input.contract);
        contracts.is_some_and(|(prepared, given)| std::ptr::eq(prepared, given))
            && self.prepared_for == (input.catalogue.hash, input.cycle, input.rules)
    }

    /// The same as [`crate::fold::fold`], for an input that [fits](PreparedTerms::fits).
    pub fn fold(&self, input: &FoldInput<'_>, memory: &mut FoldMemory) -> Result<Vec<BillBody>, FoldError> {
        let contract = self.expanded.as_ref().or(input.contract.filter(|contract| contract.is_in_force(input.cycle)));
        fold_under(input, (contract, &self.plans), memory).map(|(bodies, _)| bodies)
    }
}
