//! Prepares the change that returns charges to the prepayment that has paid them.

use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::invoicing::kind::Refund;
use reckoner_rating::open_items::wallet_refund::wallet_refund;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::changes::request::ChangeRequest;
use reckoner_terms::contract::Clause;

use crate::machine::command::Command;
use crate::machine::query::View;
use crate::machine::state::Blobs;

impl View {
    /// The amount of a request that goes back to a prepayment, if any does, and the command unless an earlier copy of
    /// the request has made the change. `documents` are all those of the payer's cycle.
    pub fn refund_to_wallet(
        &self,
        (billed, documents): (&BillBody, &[BillBody]),
        (asked, now): (&Refund, Timestamp),
        blobs: &dyn Blobs,
    ) -> Result<(Option<Money>, Option<Command>), Refusal> {
        let (root, row) = (&billed.root, self.root_row(&billed.root)?);
        let (calendar, now) = (&row.hierarchy.calendar, row.hierarchy.calendar.local(now.max(self.stamp)));
        let clauses = |cycle: CycleId| {
            let contract = row.contract_at(cycle).map(|version| version.compile()).transpose()?;
            Ok::<_, Refusal>(
                contract.filter(|terms| terms.is_in_force(cycle)).map(|terms| terms.clauses).unwrap_or_default(),
            )
        };
        let current = clauses(calendar.cycle_of(now))?;
        let is_valid = |id: &ClauseId| {
            let lasts = |clause: &Clause| clause.end(calendar).is_none_or(|end| now < end);
            current.iter().any(|clause| clause.id == *id && lasts(clause))
        };
        let (prefix, of_cycle) = (asked.credit_prefix(), clauses(billed.cycle)?);
        let granted = |start: &str| {
            let credits = of_cycle.iter().filter(|clause| clause.id.as_str().starts_with(start));
            let amounts = credits
                .filter_map(|clause| clause.amount_of(&BalanceKey::new(BalanceKind::Credit, clause.id.as_str())));
            amounts.reduce(|sum, amount| Money(sum.0 + amount.0))
        };
        let refund = wallet_refund((billed, documents), (asked, granted(&prefix).unwrap_or_default()), &is_valid);

        let Some(known) = granted(&asked.credit_id()) else {
            let Some(refund) = refund? else { return Ok((None, None)) };
            let (amount, request) = (refund.amount, ChangeRequest::WalletRefund(refund));
            let mut proposal = self.propose(root, (request, &[]), billed.cycle, blobs)?;
            proposal.require_same_contract();
            return Ok((Some(amount), proposal.command()));
        };
        // The first copy may have been lowered to what was left.
        let was_lowered = known < asked.priced(billed) && refund.ok().flatten().is_none_or(|rest| rest.amount == known);
        if known == asked.priced(billed) || was_lowered {
            return Ok((Some(known), None));
        }
        let detail = format!(
            "a refund with reference '{}' has already returned {known} of this bill to a prepayment; use a different \
             reference",
            asked.reference
        );
        Err(Refusal::new(Reason::VersionConflict, detail))
    }
}
