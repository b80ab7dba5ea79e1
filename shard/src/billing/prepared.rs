//! The terms of a standard contract in one cycle, prepared once and then used for one customer after another. Preparing
//! them costs more than the fold of a small customer.

use super::body::bill::BillBody;
use super::fold::fold_under;
use super::fold_memory::FoldMemory;
use super::input::{FoldError, FoldInput};
use super::plans::plan_terms::{PlanTerms, expand};
pub(crate) use super::rating::rating_input::CounterOrder;
use crate::account::tree::Hierarchy;
use crate::base::hash::Hash;
use crate::base::id::AccountId;
use crate::base::rules::Rules;
use crate::base::time::CycleId;
use crate::contract::terms::Contract;
use crate::pricing::catalogue::Catalogue;

/// The hierarchy, contract and plans of a customer with one account.
pub(crate) struct PreparedTerms {
    pub hierarchy: Hierarchy,
    /// In force, and with its plans expanded.
    pub contract: Option<Contract>,
    plans: PlanTerms,
    /// The positions of the clauses that name the customer as their payer.
    payer_clauses: Vec<usize>,
}

impl PreparedTerms {
    pub fn new(
        hierarchy: Hierarchy,
        contract: Option<Contract>,
        catalogue: &Catalogue,
        (cycle, rules): (CycleId, Rules),
    ) -> Self {
        let contract = contract.filter(|contract| contract.is_in_force(cycle));
        let (expanded, plans) =
            contract.as_ref().and_then(|terms| expand(terms, catalogue, &hierarchy, (cycle, rules))).unzip();
        let mut contract = expanded.or(contract);
        let payer_clauses = contract.as_mut().map(Contract::clauses_paid_by_root).unwrap_or_default();
        PreparedTerms { hierarchy, contract, plans: plans.unwrap_or_default(), payer_clauses }
    }

    /// Makes them the terms of another customer who started on the same day.
    pub fn assign(&mut self, customer: &AccountId, contract_hash: Hash) {
        self.hierarchy.rename_single(customer);
        self.plans.rename_subscriber(customer);
        self.contract.iter_mut().for_each(|own| own.assign(customer, contract_hash, &self.payer_clauses));
    }

    /// The same as [`super::fold::fold`], for an input with this hierarchy and contract.
    pub fn fold<'a>(
        &'a self,
        input: (&FoldInput<'a>, CounterOrder),
        memory: &mut FoldMemory,
    ) -> Result<Vec<BillBody>, FoldError> {
        fold_under(input, (self.contract.as_ref(), &self.plans), memory).map(|(bodies, _)| bodies)
    }
}
