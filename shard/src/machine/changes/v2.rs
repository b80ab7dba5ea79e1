//! Machine version 2 replaces the newest contract version as a whole. A cluster does that until its upgrade ends.

use super::proposal::Proposal;
use super::revision::{Reviser, Revision};
use crate::base::formats::SECOND_MACHINE;
use crate::base::id::AccountId;
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::CycleId;
use crate::contract::changes::request::{ChangeRequest, SubscriptionRequest};
use crate::contract::grant_request::GrantRequest;
use crate::contract::terms::Clause;
use crate::machine::customers::amendment::{Amendment, check_newer_fields, needs_upgrade};
use crate::machine::query::View;
use crate::machine::state::{Blobs, CONTRACT_VERSIONS_MAX};

/// Contract versions that automatic top-ups leave for other changes, such as a cancellation.
const RESERVED_VERSIONS: usize = 200;

impl Reviser<'_> {
    /// Rejects a change that `Command::AmendContract` cannot express.
    pub(super) fn check_whole_contract(&self, revision: &Revision) -> Result<(), Refusal> {
        let (root, earliest) = (&self.change.root, self.row.next_effective());
        match self.change.request {
            _ if revision.effective.is_none() => Ok(()),
            ChangeRequest::EndGrant { .. } | ChangeRequest::Agreement { .. } => Err(needs_upgrade()),
            _ if self.first_cycle() < earliest => {
                let detail = format!(
                    "customer '{root}' has a contract version that starts in {earliest}; make the change from that \
                     cycle on, or finish the upgrade first"
                );
                Err(Refusal::new(Reason::EffectiveTooEarly, detail))
            }
            ChangeRequest::Grant(GrantRequest::TopUp { is_automatic: true, .. })
                if self.row.contracts.len() + RESERVED_VERSIONS >= CONTRACT_VERSIONS_MAX =>
            {
                let detail = format!("customer '{root}' has too many contract versions; top up manually");
                Err(Refusal::new(Reason::LimitReached, detail))
            }
            _ => check_newer_fields(&revision.drafts[0].after, self.machine),
        }
    }
}

impl View {
    /// The newest contract of a customer with a subscription request in it.
    ///
    /// # Errors
    /// NOT_FOUND for an unknown subscription, or the rejection that a document with the same change would get.
    pub fn amend(
        &self,
        root: &AccountId,
        request: &SubscriptionRequest,
        blobs: &dyn Blobs,
    ) -> Result<Amendment, Refusal> {
        let request = ChangeRequest::Subscription(request.clone());
        self.before_upgrade().propose(root, (request, &[]), CycleId::FIRST, blobs).map(amendment_of)
    }

    /// The newest contract of a customer with a grant in it, and the clause concerned. `current` is today's cycle.
    ///
    /// # Errors
    /// VERSION_CONFLICT for an id that has other terms, or the rejection of a document with the same clause.
    pub fn grant(
        &self,
        root: &AccountId,
        request: &GrantRequest,
        current: CycleId,
        blobs: &dyn Blobs,
    ) -> Result<(Amendment, Clause), Refusal> {
        let proposal =
            self.before_upgrade().propose(root, (ChangeRequest::Grant(request.clone()), &[]), current, blobs)?;
        let ended = || Refusal::new(Reason::VersionConflict, "a grant with this id has ended; use a different id");
        let clause = proposal.revision.clause().cloned().ok_or_else(ended)?;
        Ok((amendment_of(proposal), clause))
    }

    fn before_upgrade(&self) -> View {
        View { machine: self.machine.min(SECOND_MACHINE), ..self.clone() }
    }
}

fn amendment_of(proposal: Proposal) -> Amendment {
    Amendment {
        document: proposal.document().to_vec(),
        replaces: proposal.replaces.unwrap_or_default(),
        contract: proposal.revision.versions[0].1.clone(),
        effective: proposal.effective(),
        warnings: proposal.warnings,
    }
}
