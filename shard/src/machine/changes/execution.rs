//! Applies a change to a customer, with its event and its audit record.

use std::sync::Arc;

use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::CycleId;
use reckoner_core::base::work::{APPLY_STEPS_MAX, Work};
use reckoner_core::placement::slot_of;
use reckoner_ledger::notify::event::EventKind;
use reckoner_ledger::payer::Purchase;
use reckoner_terms::changes::grant_request::{Benefit, GrantRequest};
use reckoner_terms::changes::request::{ChangeRequest, CustomerChange, SubscriptionRequest};
use reckoner_terms::document::{ChangeDocument, SubscriptionDocument};

use super::revision::{Reviser, Revision, newest_catalogue};
use super::subscription_events::SubscriptionCall;
use crate::machine::command::{Done, Effect};
use crate::machine::customers::catalogues::check_not_pending;
use crate::machine::invoicing::contents::emit;
use crate::machine::state::{ContractVersion, State};

impl State {
    pub(in crate::machine) fn change_customer(
        &mut self,
        change: &CustomerChange,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        if let Some((name, _)) = self.newest_catalogue(&change.root) {
            check_not_pending(&self.pending, name, CycleId::LAST, self.stamp)?;
        }
        self.make_change(change, effects)
    }

    /// Makes a change whose payment has arrived. Only another change to the same subscription can overtake it.
    pub(in crate::machine) fn make_paid_change(
        &mut self,
        mut change: CustomerChange,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        (change.conditions.open_bills, change.conditions.contract) = (None, None);
        self.make_change(&change, effects)
    }

    fn make_change(&mut self, change: &CustomerChange, effects: &mut Vec<Effect>) -> Result<Done, Refusal> {
        let (root, stamp) = (&change.root, self.stamp);
        let (live, number) = self.root_mut(root)?;
        let (revision, currency) = {
            let row = &live.data.roots.row(number).clone();
            let catalogue_of = &|cycle| self.catalogue_of(&row.hierarchy.catalogue, root, cycle);
            let reviser = Reviser { row, change, catalogue_of, machine: self.machine, now: stamp };
            (reviser.revise(&Work::trusting(APPLY_STEPS_MAX))?, newest_catalogue(catalogue_of)?.currency)
        };
        let Some(effective) = revision.effective else { return Ok(Done::Unchanged) };
        if let ChangeRequest::Subscription(
            SubscriptionRequest::Start(SubscriptionDocument { plan: Some(_), .. })
            | SubscriptionRequest::Change(_, ChangeDocument { plan: Some(_), .. }),
        ) = &change.request
        {
            self.root_mut(root)?.0.data.check_plan_day(number, effective)?;
        }

        // Nothing is rejected from here on.
        grant_event(change, &revision, currency).into_iter().for_each(|event| self.tell(root, event));
        let request = if let ChangeRequest::Subscription(request) = &change.request { Some(request) } else { None };
        let before = request.and_then(|_| self.subscriber(root));
        let row = self.root_mut(root)?.0.row_mut(number);
        let (checked_on, today) = (row.purchases_checked_on(stamp), row.hierarchy.calendar.local(stamp));
        for (draft, (version, _)) in revision.drafts.iter().zip(&revision.versions) {
            if draft.after != draft.before {
                let closed = Some(version.effective).filter(|cycle| *cycle < row.cycles.open);
                row.add_version(ContractVersion { amends_until: closed.map(CycleId::next), ..version.clone() });
                closed.into_iter().for_each(|cycle| Arc::make_mut(&mut row.cycles).require_correction(cycle));
            }
        }
        row.past_grants.extend(&revision.past_grants);
        let had_failed = !row.cycles.unbillable.is_empty();
        Arc::make_mut(&mut row.cycles).retry_unbillable();
        if let Some(request) = request {
            if matches!(request, SubscriptionRequest::Start(_)) {
                self.report_renewals(root);
            }
            let call = SubscriptionCall { id: &revision.subject, effective, quote: change.quote.clone() };
            self.raise_subscription_events(root, before.as_ref(), Some(call));
        }

        // A new contract version makes a purchase run due, unless the change has left nothing for it.
        let needs_run = match (&change.request, change.top_up()) {
            (ChangeRequest::Subscription(_), _) => {
                let mut plans = revision.versions[0].1.plans();
                effective <= today && plans.any(|(plan, _)| plan.at_once && plan.ends_with(&revision.subject))
            }
            (_, Some((_, amount))) => self.invoice_top_up((change, &revision), amount, effects).is_none(),
            _ => false,
        };
        if let Some(day) = checked_on.filter(|_| !needs_run && !had_failed) {
            self.root_mut(root)?.0.row_mut(number).set_purchases_checked(day, stamp);
        }
        Ok(if change.top_up().is_some() { Done::ToppedUp(revision.grant().into()) } else { Done::Changed })
    }

    /// Adds a call to the audit log of the customer's slot, unless it has changed nothing.
    pub(in crate::machine) fn record_call(
        &mut self,
        root: &AccountId,
        record: &str,
        done: &Done,
        effects: &mut Vec<Effect>,
    ) {
        match done {
            Done::Enrolled { same, refused } if same.is_empty() && refused.is_empty() => {
                self.tell(root, EventKind::SignUp);
                self.report_renewals(root);
                self.raise_subscription_events(root, None, None);
            }
            Done::Enrolled { .. } | Done::Unchanged => return,
            _ => {}
        }
        let (slot, at) = (slot_of(root.as_str()), self.stamp);
        if let Some(live) = &mut self.slots[usize::from(slot.0)] {
            live.thaw();
            live.data.books_mut().audit.push(slot, at, record, |page| emit(slot, at.cycle(), page, effects));
        }
    }
}

fn grant_event(change: &CustomerChange, revision: &Revision, currency: Currency) -> Option<EventKind> {
    let (action, amount) = match &change.request {
        ChangeRequest::Subscription(_) => return None,
        ChangeRequest::Grant(GrantRequest::Clause(grant)) => match grant.benefit {
            Benefit::Credit(amount, _) => ("credit", Some(amount)),
            Benefit::AmountOff(amount) => ("coupon", Some(amount)),
            Benefit::PercentOff(_) => ("coupon", None),
        },
        ChangeRequest::Grant(GrantRequest::TopUp { amount, .. }) => (Purchase::TOP_UP, Some(*amount)),
        ChangeRequest::Grant(GrantRequest::AutoTopUp { rule: Some(_), .. }) => ("set_auto_top_up", None),
        ChangeRequest::Grant(GrantRequest::AutoTopUp { rule: None, .. }) => ("stop_auto_top_up", None),
        ChangeRequest::EndGrant { .. } => ("end", None),
        ChangeRequest::Agreement { .. } => ("agreement", None),
        ChangeRequest::WalletRefund(refund) => ("refund", Some(refund.amount)),
    };
    let id = change.top_up().map_or(revision.subject.as_str(), |(id, _)| id).into();
    Some(EventKind::Grant { id, action: action.into(), amount: amount.map(|amount| (amount, currency)) })
}
