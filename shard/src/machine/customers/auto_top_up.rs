//! Decides whether a prepayment is due for an automatic top-up. The top-up itself is an ordinary amendment.

use super::amendment::{Amendment, document_of};
use crate::base::refusal::{Reason, Refusal};
use crate::billing::body::bill::BillBody;
use crate::contract::grant_request::GrantRequest;
use crate::contract::terms::Mechanism;
use crate::machine::invoicing::fold_source::FoldSource;
use crate::machine::invoicing::wallets::Wallets;
use crate::machine::query::View;
use crate::machine::state::{Blobs, CONTRACT_VERSIONS_MAX};

/// Contract versions that automatic top-ups leave for other changes, such as a cancellation.
const RESERVED_VERSIONS: usize = 200;

impl View {
    /// The next automatic top-up of a customer, if one is due. `source` is its current cycle, taken from this view.
    ///
    /// # Errors
    /// The cycle cannot be rated, or the contract cannot be amended.
    pub fn due_top_up(&self, source: &FoldSource, blobs: &dyn Blobs) -> Result<Option<Amendment>, Refusal> {
        self.due_top_up_after(source, &[], blobs)
    }

    /// The same for a customer whose open cycles have some `documents`.
    #[doc(hidden)]
    pub fn due_top_up_after(
        &self,
        source: &FoldSource,
        documents: &[BillBody],
        blobs: &dyn Blobs,
    ) -> Result<Option<Amendment>, Refusal> {
        let (root, cycle) = (&source.hierarchy.root, source.cycle);
        let row = self.root(root)?.row();
        let top_ups = row.contracts.last().and_then(document_of).map(|own| own.grants.top_ups).unwrap_or_default();
        let wallets = Wallets::at(source, documents, self.stamp)
            .map_err(|error| Refusal::new(Reason::InvalidDocument, error.to_string()))?;
        let now = source.hierarchy.calendar.local(self.stamp);

        for clause in source.contract.iter().flat_map(|own| &own.contract.clauses) {
            let Mechanism::Prepayment(prepayment) = &clause.mechanism else { continue };
            let applies = clause.is_in_force(cycle) && clause.days.iter().all(|days| now < days.end());
            let Some(rule) = prepayment.auto_top_up.as_ref().filter(|_| applies) else { continue };
            let id = clause.id.as_str();
            let made = top_ups.iter().filter(|own| own.prepayment == id && own.automatic == Some(cycle)).count();

            if made >= rule.limit as usize || wallets.left(clause) >= Some(rule.below) {
                continue;
            }

            if row.contracts.len() + RESERVED_VERSIONS >= CONTRACT_VERSIONS_MAX {
                let detail = format!("customer '{root}' has too many contract versions; top up {id} manually");
                return Err(Refusal::new(Reason::LimitReached, detail));
            }
            let mut names = (made + 1..).map(|number| format!("auto-{cycle}-{number}"));
            let name = names.find(|name| top_ups.iter().all(|own| own.id != *name)).expect("the numbers do not end");
            let (prepayment, amount) = (Some(id.to_owned()), rule.amount);
            let request = GrantRequest::TopUp { id: name, prepayment, amount, is_automatic: true };
            return self.grant_after(root, (&request, documents), cycle, blobs).map(|(amendment, _)| Some(amendment));
        }
        Ok(None)
    }
}
