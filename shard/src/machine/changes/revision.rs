//! Computes the holdings that a change gives a customer. A change applies to the version that governs its
//! cycle and to every scheduled version. The node's preview and the state machine both use this one function.

use std::sync::Arc;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::problem::Problem;
use reckoner_core::base::refusal::{Reason, Refusal, refusal_of};
use reckoner_core::base::rules::{Feature, Rules, supports};
use reckoner_core::base::time::{CycleId, CycleOrDay, Timestamp};
use reckoner_core::base::work::Work;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::invoicing::cycle::Cycles;
use reckoner_rating::invoicing::kind::Cause;
use reckoner_terms::changes::grant_request::GrantRequest;
use reckoner_terms::changes::past_grants::GrantKey;
use reckoner_terms::changes::request::{
    ChangeRequest, Conditions, CustomerChange, GrantSummary, SubscriptionRequest, WalletRefund,
};
use reckoner_terms::changes::subscription_edits::SubscriptionEditor;
use reckoner_terms::clauses::agreement::accept_offer;
use reckoner_terms::contract::{Clause, Contract, Mechanism};
use reckoner_terms::document::{ContractDocument, SubscriptionDocument, SubscriptionStatus};
use reckoner_terms::holdings::lots::WalletRules;
use reckoner_terms::holdings::split::SplitContract;
use reckoner_terms::subscriptions::history::day_of;
use reckoner_terms::subscriptions::plan_months::needs_plan_months;
use reckoner_terms::subscriptions::timeline::first_difference;
use xxhash_rust::xxh3::xxh3_64;

use super::grant_dates::{GrantDates, set_dates};
use crate::machine::customers::amendment::{CatalogueOf, check_offered, check_size, needs_upgrade};
use crate::machine::customers::contract_version::SplitContent;
use crate::machine::customers::etags::mismatch;
use crate::machine::customers::versions::check_balances;
use crate::machine::state::{CONTRACT_BYTES_MAX, ContractVersion, RootRow};
use crate::machine::v3::whole_contract::whole_version;

/// A customer with fewer balances and clauses is far from the limit on balances.
const BALANCES_UNCHECKED: usize = 100;

/// The JSON of holdings is at most this many times as long as their stored form.
const JSON_FACTOR: usize = 8;

/// One contract version before and after a change.
pub(super) struct Draft {
    /// The first cycle that the changed version governs.
    effective: CycleId,
    pub before: SplitContract,
    pub after: SplitContract,
    /// As [`SplitContent::overrides`].
    overrides: Option<Vec<String>>,
    /// From checking `after`.
    pub warnings: Vec<Problem>,
}

impl Draft {
    /// The version after the change, and its compiled form. It is checked only `against` a catalogue and a hierarchy.
    fn version(
        &mut self,
        against: Option<(&Catalogue, &Hierarchy)>,
        work: &Work,
    ) -> Result<(ContractVersion, Contract), Refusal> {
        let (after, split) = (&self.after, SplitContent::new(self.after.clone(), self.overrides.clone()));
        let hash = split.hash();
        let contract = match against {
            None => after.terms(hash, None)?,
            Some(against) => {
                // Users must be able to apply the whole contract again.
                if after.base.json.len() + JSON_FACTOR * split.holdings.len() > CONTRACT_BYTES_MAX {
                    check_size(&after.view().canonical())?;
                }
                let (contract, problems) = after.check(hash, against, work)?;
                self.warnings = Problem::without_paths(problems);
                contract.ok_or_else(|| refusal_of(&self.warnings))?
            }
        };
        Ok((ContractVersion::amendment(self.effective, split, &contract), contract))
    }
}

/// The result of a change.
#[derive(Default)]
pub(super) struct Revision {
    /// The version that governs the change's cycle, followed by the scheduled ones.
    pub drafts: Vec<Draft>,
    /// The stored and the compiled form of each draft after the change.
    pub versions: Vec<(ContractVersion, Arc<Contract>)>,
    /// The id of the clause or the subscription concerned.
    pub subject: String,
    /// The first day that differs. `None` if the change was already made.
    pub effective: Option<Timestamp>,
    pub past_grants: Vec<GrantKey>,
    /// The conditions that hold before the change.
    pub conditions: Conditions,
}

impl Revision {
    /// The customer's terms in the change's cycle, after the change.
    pub fn terms(
        &self,
        row: &RootRow,
        (cycle, rules): (CycleId, Rules),
        catalogue: &Catalogue,
    ) -> Result<Arc<Contract>, Refusal> {
        let ((version, unmerged), address) = (&self.versions[0], row.address_in(cycle, rules, &catalogue.shared));
        Ok(row.merged_contract(cycle, (Some(version), &address), catalogue)?.map_or_else(|| unmerged.clone(), Arc::new))
    }

    /// The clause of a grant after the change, unless it was removed.
    pub fn clause(&self) -> Option<&Clause> {
        let mut clauses = self.versions.iter().flat_map(|(_, contract)| &contract.clauses);
        clauses.find(|clause| clause.id.as_str() == self.subject)
    }

    pub fn grant(&self) -> GrantSummary {
        let clause = self.clause();
        let end_day = clause.and_then(|clause| clause.days.first()?.to).map(CycleOrDay::Day);
        GrantSummary {
            clause: self.subject.clone(),
            effective: clause.map(|clause| clause.effective),
            until: end_day.or(clause.and_then(|clause| clause.until).map(CycleOrDay::Cycle)),
            amount: clause.and_then(|clause| match &clause.mechanism {
                Mechanism::Credit(credit) => Some(credit.amount),
                Mechanism::FixedDiscount(discount) => Some(discount.amount),
                Mechanism::Prepayment(prepayment) => Some(prepayment.amount),
                _ => None,
            }),
        }
    }
}

/// The inputs of a change.
pub(super) struct Reviser<'a> {
    pub row: &'a RootRow,
    pub change: &'a CustomerChange,
    pub catalogue_of: CatalogueOf<'a>,
    pub machine: u32,
    pub now: Timestamp,
}

impl Reviser<'_> {
    pub fn revise(&self, work: &Work) -> Result<Revision, Refusal> {
        let (row, catalogue) = (self.row, newest_catalogue(self.catalogue_of)?);
        let mut revision = Revision { drafts: self.drafts()?, ..Revision::default() };
        revision.conditions = self.check_conditions(&revision.drafts[0].before.holdings.subscriptions)?;
        match &self.change.request {
            ChangeRequest::Subscription(request) => self.change_subscription(request, &catalogue, &mut revision)?,
            ChangeRequest::Grant(request) => self.grant(request, &catalogue, &mut revision)?,
            ChangeRequest::EndGrant { id, until } => {
                self.end_grant(id, until.unwrap_or(self.change.cycle.next()), &mut revision)?
            }
            ChangeRequest::Agreement { service } => self.accept_offer(service, &mut revision)?,
            ChangeRequest::WalletRefund(refund) => self.refund_to_wallet(refund, &mut revision)?,
        }

        // No limit and no newer catalogue may keep a customer from leaving.
        let is_leaving = self.only_ends() && revision.effective.is_some();
        let is_refund = matches!(self.change.request, ChangeRequest::WalletRefund(_));
        let against = (!is_leaving && !is_refund).then_some((&*catalogue, &*row.hierarchy));
        for draft in &mut revision.drafts {
            let has_new_clause = draft.after.holdings.clauses.len() > draft.before.holdings.clauses.len();
            if draft.after != draft.before && supports(self.machine, Feature::CustomerChanges) && !is_refund {
                let (holdings, Cycles { open, calendar, balances, .. }) = (&mut draft.after.holdings, &*row.cycles);
                revision.past_grants.extend(holdings.drop_expired_lots((*open, calendar), balances));
                revision.past_grants.extend(holdings.shorten_grants(*open));
            }
            let (version, contract) = match supports(self.machine, Feature::Holdings) {
                true => draft.version(against, work)?,
                false => whole_version((&draft.after, draft.effective), against, work)?,
            };
            let balances = row.cycles.balances.len() + contract.clauses.len() * row.hierarchy.payers().len();
            if has_new_clause && balances > BALANCES_UNCHECKED {
                check_balances(row, row.hierarchy.payers(), Some(&contract))?;
            }
            revision.versions.push((version, Arc::new(contract)));
        }
        Ok(revision)
    }

    /// The first cycle that the change applies to.
    pub fn first_cycle(&self) -> CycleId {
        match &self.change.request {
            ChangeRequest::Subscription(request) => {
                let calendar = &self.row.hierarchy.calendar;
                calendar.cycle_of(calendar.written(request.target().1))
            }
            ChangeRequest::Grant(GrantRequest::Clause(grant)) => grant.effective.unwrap_or(self.change.cycle),
            ChangeRequest::Grant(_) | ChangeRequest::Agreement { .. } => self.change.cycle,
            ChangeRequest::EndGrant { .. } => self.row.cycles.open,
            ChangeRequest::WalletRefund(refund) => refund.cycle,
        }
    }

    fn only_ends(&self) -> bool {
        match &self.change.request {
            ChangeRequest::Subscription(SubscriptionRequest::Change(_, change)) => {
                change.status == Some(SubscriptionStatus::Cancelled) && change.plan.is_none() && change.seats.is_none()
            }
            ChangeRequest::Subscription(SubscriptionRequest::End(..)) | ChangeRequest::EndGrant { .. } => true,
            _ => false,
        }
    }

    fn drafts(&self) -> Result<Vec<Draft>, Refusal> {
        let (row, is_refund) = (self.row, matches!(self.change.request, ChangeRequest::WalletRefund(_)));
        // Only a refund changes a closed cycle, and it reaches no later version.
        let open = if is_refund { self.first_cycle().min(row.cycles.open) } else { row.cycles.open };
        let first = self.first_cycle().max(open);
        let draft = |effective: CycleId, (before, overrides): (SplitContract, _)| Draft {
            effective: effective.max(open),
            after: before.clone(),
            warnings: Vec::new(),
            before,
            overrides,
        };
        let mut drafts = Vec::new();
        if row.contracts.first().is_none_or(|oldest| oldest.effective > first) {
            let empty = ContractDocument::empty(&row.hierarchy.root, open, row.cycles.first);
            drafts.push(draft(open, (SplitContract::of(empty), None)));
        }
        for version in row.versions_from(first).into_iter().filter(|version| !is_refund || version.effective <= first) {
            drafts.push(draft(version.effective, row.split_version(version)?));
        }
        Ok(drafts)
    }

    /// Returns the conditions that a change of this kind would get now.
    fn check_conditions(&self, subscriptions: &[SubscriptionDocument]) -> Result<Conditions, Refusal> {
        let (row, expected) = (self.row, self.change.conditions);
        let contract = Some(row.contracts.last().map_or(0, |newest| xxh3_64(&newest.hash)));
        let current = if let ChangeRequest::Subscription(request) = &self.change.request {
            let named = subscriptions.iter().filter(|known| known.is_called(request.target().0));
            let json = serde_json::to_vec(&Vec::from_iter(named)).expect("a subscription serializes");
            Conditions { open_bills: None, subscription: Some(xxh3_64(&json)), contract }
        } else {
            Conditions { open_bills: Some(open_bills(&row.cycles)), subscription: None, contract }
        };
        let fields = |conditions: Conditions| [conditions.open_bills, conditions.subscription, conditions.contract];
        let mut pairs = fields(expected).into_iter().zip(fields(current));
        match pairs.all(|(expected, current)| expected.is_none() || expected == current) {
            true => Ok(current),
            false => Err(mismatch(&format!("customer '{}'", row.hierarchy.root))),
        }
    }

    fn change_subscription(
        &self,
        request: &SubscriptionRequest,
        catalogue: &Catalogue,
        revision: &mut Revision,
    ) -> Result<(), Refusal> {
        let (calendar, (name, written)) = (&self.row.hierarchy.calendar, request.target());
        let day = calendar.written(written);
        let (mut named, mut contract_end) = (Vec::<SubscriptionDocument>::new(), None);
        for (position, Draft { effective, before, after, .. }) in revision.drafts.iter_mut().enumerate() {
            // A subscription ends with its contract, unless the next one lists it.
            let is_listed = |earlier: &SubscriptionDocument| {
                before
                    .holdings
                    .subscriptions
                    .iter()
                    .any(|listed| (&listed.id, listed.from) == (&earlier.id, earlier.from))
            };
            if contract_end.is_some_and(|end| end <= *effective) && !named.iter().any(is_listed) {
                break;
            }
            contract_end = before.base.document.until;

            // A scheduled version may omit a subscription that would have ended by then.
            named.retain(|earlier| before.holdings.subscriptions.iter().all(|listed| listed.id != earlier.id));
            let (root, subscriptions) = (&after.holdings.root, &mut after.holdings.subscriptions);
            subscriptions.append(&mut named);
            named = request.related(subscriptions);

            let mut editor = SubscriptionEditor { root, subscriptions, catalogue, calendar };
            let at = editor.apply(request)?;
            let changed = &editor.subscriptions[at];
            let phases = named.iter().find(|known| known.id == changed.id).map(|known| editor.phases(known));
            let (old, new) = (phases.unwrap_or_default(), editor.phases(changed));
            revision.effective = revision.effective.into_iter().chain(first_difference(&old, &new)).min();

            // A subscription whose tiers already restart with the cycles keeps them.
            let may_follow = |was_needed: bool| changed.by_plan_month || !was_needed;
            if supports(self.machine, Feature::PlanMonths)
                && needs_plan_months(&old, catalogue, calendar).is_ok_and(may_follow)
            {
                subscriptions[at].by_plan_month |= needs_plan_months(&new, catalogue, calendar)?;
            }
            if position == 0 {
                revision.subject = subscriptions[at].id.clone();
                self.check_date(before, &format!("subscription {name} cannot change on {}", day.date()), day)?;
            }
        }

        let Draft { effective, before, after, .. } = &revision.drafts[0];
        for (id, dates) in self.grant_dates(catalogue).moved_coupons([before, after], *effective) {
            let all = revision.drafts.iter_mut().map(|draft| &mut draft.after.holdings);
            all.filter(|holdings| holdings.grants.duration(&id).is_some())
                .for_each(|dated| set_dates(dated, &id, dates));
        }

        let plan = match request {
            SubscriptionRequest::Start(new) => new.plan.as_ref(),
            SubscriptionRequest::Change(_, change) => change.plan.as_ref(),
            SubscriptionRequest::End(..) => None,
        };
        let known_plan = plan.filter(|plan| !catalogue.plan(plan).is_empty());
        known_plan.map_or(Ok(()), |plan| check_offered(plan, self.first_cycle(), self.catalogue_of))
    }

    fn grant(&self, request: &GrantRequest, catalogue: &Catalogue, revision: &mut Revision) -> Result<(), Refusal> {
        let (row, cycles, first) = (self.row, &self.row.cycles, self.first_cycle());
        let (draft, scheduled) = revision.drafts.split_first_mut().expect("there is always a draft");

        // A grant with the id of a shared clause would replace that clause.
        let before = (&draft.before, draft.overrides.as_deref());
        let shared = &row.shared_clause_ids(before, first.max(draft.effective), catalogue)?;
        let today = supports(self.machine, Feature::Wallets).then(|| day_of(row.hierarchy.calendar.local(self.now)));
        if today.is_none() && request.has_lifetime() {
            return Err(needs_upgrade());
        }
        let rules = WalletRules { defaults: &catalogue.sign_up, shared, cycle: self.change.cycle, today };
        revision.subject = request.add_to(&mut draft.after, &row.past_grants, rules)?;
        let id = revision.subject.as_str();
        if draft.after == draft.before {
            return Ok(());
        }
        let start = *revision.effective.insert(row.hierarchy.calendar.start(first));
        self.check_date(&draft.before, &format!("the grant cannot start in {first}"), start)?;
        let is_new = draft.after.holdings.clauses.len() > draft.before.holdings.clauses.len();
        if is_new && cycles.balances.keys().any(|key| *key.of == *id) {
            let detail = format!("an earlier clause with the id {id} has left a balance; use a different id");
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }

        if let GrantRequest::Clause(grant) = request
            && supports(self.machine, Feature::GrantDurations)
        {
            self.grant_dates(catalogue).place(grant, first, &mut draft.after)?;
        }

        let (grant, invoiced) = ((id, self.change.top_up().map(|(id, _)| id)), &self.change.invoiced);
        draft.after.holdings.grants.record_invoiced(grant, invoiced, cycles.open);
        for later in scheduled {
            if request.carry_to(&mut later.after, (&draft.after.holdings, id))? {
                later.after.holdings.grants.record_invoiced(grant, invoiced, cycles.open);
            }
        }
        Ok(())
    }

    fn refund_to_wallet(&self, refund: &WalletRefund, revision: &mut Revision) -> Result<(), Refusal> {
        let (cycles, draft) = (&self.row.cycles, &mut revision.drafts[0]);
        if !supports(self.machine, Feature::Wallets) {
            return Err(needs_upgrade());
        }
        revision.subject.clone_from(&refund.id);
        if draft.before.clauses().any(|clause| clause.id() == refund.id) {
            return Ok(());
        }
        // Bills in progress have fixed their contract.
        cycles.check_in_memory(refund.cycle)?;
        if let Some(cycle) = cycles.closing().or(cycles.run.as_ref().map(|run| run.cycle)) {
            let detail = format!("the bills of cycle {cycle} are being computed; try again after they are issued");
            return Err(Refusal::new(Reason::CloseOldestFirst, detail));
        }
        draft.after.holdings.grant(refund.clause());
        revision.effective = Some(cycles.calendar.start(refund.cycle));
        Ok(())
    }

    fn grant_dates<'d>(&'d self, catalogue: &'d Catalogue) -> GrantDates<'d> {
        GrantDates { hierarchy: &self.row.hierarchy, catalogue, rules: Rules::of(self.machine) }
    }

    fn end_grant(&self, id: &str, until: CycleId, revision: &mut Revision) -> Result<(), Refusal> {
        let row = self.row;
        revision.subject = id.to_owned();
        for draft in &mut revision.drafts {
            let cycles = (draft.after.base.document.effective, until);
            revision.past_grants.extend(draft.after.holdings.end_grant(id, cycles, &row.hierarchy.calendar)?);
        }
        if revision.past_grants.is_empty() && !row.past_grants.has_clause(id) {
            let detail = format!(
                "customer '{}' has no credit or coupon '{id:.128}' that a call has granted; check the id, or end the \
                 clause in its contract file",
                row.hierarchy.root
            );
            return Err(Refusal::new(Reason::NotFound, detail));
        }
        if revision.drafts.iter().all(|draft| draft.after == draft.before) {
            return Ok(());
        }

        // Each further bill rates its cycle again, and would take back what an invoice has granted.
        let runs = row.cycles.off_cycle.iter().map(|bills| &bills.run).chain(&row.cycles.run);
        let mut rated = runs.filter(|run| run.cycle >= until && run.cause.rates_cycle() && run.cause != Cause::TopUp);
        let billed = rated.rfind(|run| {
            let version = row.contracts.iter().rfind(|known| run.inputs.contract == Some((known.version, known.hash)));
            let clauses = version.and_then(|version| version.compile().ok()).map(|contract| contract.clauses);
            clauses.iter().flatten().any(|clause| clause.id.as_str() == id && clause.is_in_force(run.cycle))
        });
        let earliest = billed.map_or(CycleId::FIRST, |run| run.cycle.next()).max(row.cycles.open);
        if until < earliest {
            let detail = format!(
                "grant {id} cannot end before {until}, because {} is closed or has a bill with the grant; set `until` \
                 to {earliest} or later",
                earliest.previous()
            );
            return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
        }
        revision.effective = Some(row.hierarchy.calendar.start(until));
        Ok(())
    }

    fn accept_offer(&self, service: &str, revision: &mut Revision) -> Result<(), Refusal> {
        revision.subject = service.to_owned();
        for holdings in revision.drafts.iter_mut().map(|draft| &mut draft.after.holdings) {
            accept_offer(&mut holdings.agreements, &mut holdings.grants.agreements, service);
        }
        if revision.drafts.iter().all(|draft| draft.after == draft.before) {
            return Ok(());
        }
        let start = *revision.effective.insert(self.row.hierarchy.calendar.start(self.change.cycle));
        self.check_date(&revision.drafts[0].before, "the offer cannot be accepted", start)
    }

    /// A change starts in an open cycle, before the customer and its contract end.
    fn check_date(&self, contract: &SplitContract, problem: &str, day: Timestamp) -> Result<(), Refusal> {
        let (hierarchy, open, cycle) = (&self.row.hierarchy, self.row.cycles.open, self.first_cycle());
        let is_grant = matches!(self.change.request, ChangeRequest::Grant(_));
        hierarchy.check_before_end(if is_grant { "the grant" } else { "the change" }, day)?;
        if cycle < open {
            let next = match is_grant {
                true => format!("set `effective` to {open} or later"),
                false => format!("the earliest possible day is {}", hierarchy.calendar.start(open).date()),
            };
            return Err(Refusal::new(
                Reason::EffectiveTooEarly,
                format!("{problem}, because {cycle} is not open; {next}"),
            ));
        }
        contract.base.document.until.filter(|until| *until <= cycle).map_or(Ok(()), |until| {
            let root = &hierarchy.root;
            let detail =
                format!("the contract of customer '{root}' ends before cycle {until}; apply a new contract first");
            Err(Refusal::new(Reason::VersionConflict, detail))
        })
    }
}

pub(super) fn newest_catalogue(catalogue_of: CatalogueOf<'_>) -> Result<Arc<Catalogue>, Refusal> {
    catalogue_of(CycleId::LAST).ok_or_else(|| {
        Refusal::new(Reason::CatalogueChanging, "this node has not received the catalogue yet; try again")
    })
}

/// A hash of the open cycles and their bills. A grant might miss all bills, or rewrite a new one. No grant pays for a
/// top-up.
fn open_bills(cycles: &Cycles) -> u64 {
    let runs = cycles.off_cycle.iter().map(|bills| &bills.run).filter(|run| run.cause != Cause::TopUp);
    let runs = runs.chain(&cycles.run).filter(|run| run.cycle >= cycles.open).count();
    xxh3_64(format!("{}/{}/{runs}", cycles.open, cycles.ends_on.map_or(0, |day| day.0)).as_bytes())
}
