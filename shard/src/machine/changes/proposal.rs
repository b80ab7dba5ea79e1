//! Checks a change against a view of the customer, and turns it into a command.

use std::borrow::Cow;
use std::sync::Arc;

use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::problem::Problem;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::base::work::{CHECK_STEPS_MAX, Work};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_ledger::day::Day;
use reckoner_ledger::payer::Purchase;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::open_items::invoiced::invoiced_amounts;
use reckoner_rating::plans::missed_fees::missed_fee;
use reckoner_terms::changes::grant_request::GrantRequest;
use reckoner_terms::changes::request::{ChangeRequest, Conditions, CustomerChange, GrantSummary, SubscriptionRequest};
use reckoner_terms::contract::{Clause, Contract, Mechanism};
use reckoner_terms::document::ChangeDocument;

use super::revision::{Draft, Reviser, Revision, newest_catalogue};
use crate::machine::command::Command;
use crate::machine::customers::amendment::{NO_CONTRACT, course};
use crate::machine::customers::timing_warnings::{first_paid_cycle, still_cancelled, warning};
use crate::machine::query::View;
use crate::machine::state::{Blobs, ContractVersion, RootRow, governing};

/// The size of a short clause, top-up or subscription change.
const CONTRACT_ITEM_BYTES: usize = 50;

/// A change that the shard will accept, unless the customer changes first.
pub struct Proposal {
    pub(super) change: CustomerChange,
    pub(super) revision: Revision,
    pub warnings: Vec<Problem>,
}

impl View {
    /// Prepares a change in the `current` cycle. A grant must not rewrite the `documents` of the open cycles.
    pub fn propose(
        &self,
        root: &AccountId,
        (request, documents): (ChangeRequest, &[BillBody]),
        current: CycleId,
        blobs: &dyn Blobs,
    ) -> Result<Proposal, Refusal> {
        let row = &*self.root_row(root)?;
        row.check_not_halted()?;
        let needs_invoices = matches!(&request, ChangeRequest::Grant(grant) if grant.needs_invoices());
        let mut change = CustomerChange {
            root: row.hierarchy.root.clone(),
            request,
            cycle: current.max(row.cycles.open),
            invoiced: if needs_invoices { invoiced_amounts(documents) } else { Vec::new() },
            quote: None,
            conditions: Conditions::default(),
        };
        let catalogue_of = &self.catalogue_lookup(row, blobs);
        let reviser = Reviser { row, change: &change, catalogue_of, machine: self.machine, now: self.stamp };
        let revision = reviser.revise(&Work::checking(CHECK_STEPS_MAX))?;
        change.conditions = Conditions { contract: None, ..revision.conditions };
        let mut proposal = Proposal { change, revision, warnings: Vec::new() };
        proposal.warnings = proposal.find_warnings(row, &*newest_catalogue(catalogue_of)?);
        Ok(proposal)
    }

    /// Roughly how many accounts, series and contract items a change of a customer has to read.
    pub fn change_size(&self, root: &AccountId) -> usize {
        self.root_row(root).map_or(0, |row| {
            let bytes: usize = row.versions_from(row.cycles.open).iter().map(|version| version.bytes()).sum();
            row.hierarchy.accounts().len() + row.series as usize + bytes / CONTRACT_ITEM_BYTES
        })
    }

    /// An upper bound on the time buckets and observations that a customer's series have in one cycle.
    pub fn stored_values(&self, root: &AccountId) -> usize {
        let (Ok(slot), Ok(root)) = (self.slot_of_root(root), self.root(root)) else { return 0 };
        let shortest = slot.meters.iter().filter_map(|meter| meter.bucket.length()).min();
        root.series() as usize * shortest.map_or(0, |length| 31 * DAY / length) as usize
            + slot.counters.observations.len()
    }

    /// The cycle in which the coupon with this id starts if it waits for the customer's first charge.
    pub fn first_charge(&self, root: &AccountId, id: &str, blobs: &dyn Blobs) -> Result<CycleId, Refusal> {
        let row = self.root_row(root)?;
        let newest = row.contracts.last();
        let split = newest.map(|version| row.split_version(version)).transpose()?;
        if let Some(first) = split.and_then(|(contract, _)| contract.holdings.granted(id)?.heading().effective) {
            return Ok(first.first());
        }
        let catalogue = newest_catalogue(&self.catalogue_lookup(&row, blobs))?;
        let (terms, contract) = ((&*catalogue, &row.hierarchy.calendar), newest.map(ContractVersion::compile));
        contract.transpose()?.and_then(|contract| first_paid_cycle(&contract, terms, row.cycles.open)).ok_or_else(
            || {
                let detail = format!(
                    "customer '{root}' has no paid plan, so the date of its first charge is not known; start the \
                 subscription first, or set `effective` to a billing cycle"
                );
                Refusal::new(Reason::InvalidValue, detail)
            },
        )
    }

    pub(in crate::machine) fn catalogue_lookup(
        &self,
        row: &RootRow,
        blobs: &dyn Blobs,
    ) -> impl Fn(CycleId) -> Option<Arc<Catalogue>> {
        let versions = self.catalogues.get(&row.hierarchy.catalogue).map_or(&[][..], Vec::as_slice);
        move |cycle| blobs.catalogue(&governing(versions, &row.hierarchy.root, cycle)?.hash)
    }
}

impl Proposal {
    /// The first day that differs. `None` if the change was already made.
    pub fn effective(&self) -> Option<Timestamp> {
        self.revision.effective
    }

    /// The id of the clause or the subscription concerned.
    pub fn subject(&self) -> &str {
        &self.revision.subject
    }

    /// The canonical contract of the change's cycle, after the change.
    pub fn document(&self) -> Cow<'_, [u8]> {
        self.revision.versions[0].0.json()
    }

    /// The newest contract version that has the subscription concerned, after the change.
    pub fn contract(&self) -> &Contract {
        let has_it = |contract: &Contract| contract.plans().any(|(plan, _)| plan.id.as_str() == self.subject());
        let versions = &self.revision.versions;
        &versions.iter().rfind(|(_, contract)| has_it(contract)).unwrap_or(&versions[0]).1
    }

    /// The customer's terms in the change's cycle, after the change.
    pub fn terms(&self, row: &RootRow, catalogue: &Catalogue) -> Result<Arc<Contract>, Refusal> {
        self.revision.terms(row, (self.change.cycle, Rules::NEWEST), catalogue)
    }

    /// The customer as it is in `row`, with the contract versions of the change.
    pub fn applied_to(&self, row: &RootRow) -> RootRow {
        let mut row = row.clone();
        self.revision.versions.iter().for_each(|(version, _)| row.add_version(version.clone()));
        row
    }

    pub fn grant(&self) -> GrantSummary {
        self.revision.grant()
    }

    /// Sets the name and the price that the change's event and its payment get.
    pub fn set_quote(&mut self, action: &str, due: Money, currency: Currency) {
        self.change.quote = Some((action.into(), due, currency));
    }

    /// Makes any other change of the contract a conflict, because it could change the price.
    pub fn require_same_contract(&mut self) {
        self.change.conditions = self.revision.conditions;
    }

    /// The command that makes the change. `None` if it was already made.
    pub fn command(&self) -> Option<Command> {
        self.effective().map(|_| Command::ChangeCustomer(self.change.clone().into()))
    }

    /// The change as a purchase that waits for its payment. It needs a quote.
    pub fn purchase(&self) -> Option<Purchase> {
        let ((action, due, currency), from) = (self.change.quote.clone()?, Day::of(self.effective()?));
        let id = match &self.change.request {
            ChangeRequest::Subscription(request) => request.target().0,
            _ => self.change.top_up()?.0,
        };
        Some(Purchase {
            id: id.into(),
            action,
            from,
            due,
            currency,
            contract: self.change.to_json(),
            replaces: NO_CONTRACT,
        })
    }

    /// Only the warnings that the change causes are reported.
    fn find_warnings(&self, row: &RootRow, catalogue: &Catalogue) -> Vec<Problem> {
        let (Draft { before, warnings, .. }, contract) = (&self.revision.drafts[0], &*self.revision.versions[0].1);
        let is_top_up = matches!(self.change.request, ChangeRequest::Grant(GrantRequest::TopUp { .. }));
        let mut warnings = if is_top_up { Vec::new() } else { warnings.clone() };
        if !warnings.is_empty() {
            let checked = before.check(contract.hash, (catalogue, &row.hierarchy), &Work::checking(CHECK_STEPS_MAX));
            let known = checked.map(|(_, problems)| Problem::without_paths(problems)).unwrap_or_default();
            warnings.retain(|problem| !known.contains(problem));
        }

        let id = self.subject();
        match &self.change.request {
            ChangeRequest::Subscription(request) => {
                let new = course(Some(contract), id, catalogue, row).1;
                match request {
                    SubscriptionRequest::Start(_)
                    | SubscriptionRequest::Change(_, ChangeDocument { status: None, .. }) => {
                        warnings.extend(still_cancelled(contract, id, &new))
                    }
                    _ => warnings.extend(self.dropped_change()),
                }
            }
            ChangeRequest::Grant(_) if self.effective().is_some() => {
                let is_coupon =
                    |clause: &&Clause| matches!(clause.mechanism, Mechanism::Percent(_) | Mechanism::FixedDiscount(_));
                let coupon = self.revision.clause().filter(is_coupon);
                warnings.extend(coupon.and_then(|coupon| missed_fee(coupon, contract, (catalogue, &row.hierarchy))));
            }
            _ => {}
        }
        warnings
    }

    fn dropped_change(&self) -> Option<Problem> {
        let (Draft { before, after, .. }, id) = (self.revision.drafts.last()?, self.subject());
        let [was, is] = [before, after].map(|split| {
            Some(split.holdings.subscriptions.iter().find(|subscription| subscription.id == id)?.changes.last()?.from)
        });
        let day = was.filter(|_| was > is)?.date();
        let message = format!("subscription {id} now ends before its change on {day}, so that change is dropped");
        Some(warning(message, "if you reinstate the subscription, schedule the change again"))
    }
}
