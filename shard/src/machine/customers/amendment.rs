//! Amends a contract with a subscription change or a grant, and leaves the rest as it is (BILLING.md decision 23). A
//! call and a file make the same document, and the same checks hold for both.

use std::borrow::Cow;
use std::sync::Arc;

use super::root_row::{ContractVersion, RootRow, governing};
use super::timing_warnings::{early_coupon, first_paid_cycle, other_months, still_cancelled};
use crate::base::formats::THIRD_MACHINE;
use crate::base::hash::Hash;
use crate::base::id::AccountId;
use crate::base::problem::Problem;
use crate::base::refusal::{Reason, Refusal, refusal_of};
use crate::base::time::{CycleId, Timestamp};
use crate::base::work::{CHECK_STEPS_MAX, Work};
use crate::billing::body::bill::{BillBody, FIRST_MACHINE};
use crate::billing::open_items::invoiced::invoiced_amounts;
use crate::contract::document::{ChangeDocument, ClauseDocument, ContractDocument, SubscriptionDocument};
use crate::contract::grant_request::GrantRequest;
use crate::contract::subscription::Subscriber;
use crate::contract::terms::{Clause, Contract, Mechanism};
use crate::contract::timeline::{Phase, first_difference, timeline};
use crate::machine::query::View;
use crate::machine::state::{Blobs, CONTRACT_BYTES_MAX};
use crate::pricing::catalogue::Catalogue;

/// In place of the hash of a contract, where a customer has none.
pub const NO_CONTRACT: Hash = [0; 32];

/// What somebody asks of a subscription.
#[derive(Clone, Debug)]
pub enum SubscriptionRequest {
    /// It begins; where it has, plan and seats are a change.
    Start(SubscriptionDocument),
    Change(String, ChangeDocument),
    /// It ends on a day, whatever notice its plan asks for.
    End(String, Timestamp),
}

/// A contract with a request in it.
#[derive(Clone, Debug)]
pub struct Amendment {
    /// Canonical JSON.
    pub document: Vec<u8>,
    /// Of the version that it was made from.
    pub replaces: Hash,
    pub contract: Arc<Contract>,
    /// The first day that is different; `None`: the request changes nothing.
    pub effective: Option<Timestamp>,
    pub warnings: Vec<Problem>,
}

/// The catalogue version that prices a cycle of one customer.
pub(super) type CatalogueOf<'c> = &'c dyn Fn(CycleId) -> Option<Arc<Catalogue>>;

impl View {
    /// The newest contract of a customer with a request in it, checked as the shard will check it.
    ///
    /// # Errors
    /// NOT_FOUND for a subscription that there is not; whatever a document with the same line would be refused for.
    pub fn amend(
        &self,
        root: &AccountId,
        request: &SubscriptionRequest,
        blobs: &dyn Blobs,
    ) -> Result<Amendment, Refusal> {
        let row = self.root(root)?.row();
        let (catalogue_of, mut document) = (self.version_lookup(&row, blobs), row.newest_document());
        let catalogue = newest_catalogue(&catalogue_of)?;
        let (id, day) = request.add_to(&mut document)?;
        check_day(&row, id, day, row.next_effective(), document.until)?;
        let mut amendment = row.amendment(&document, &catalogue_of)?;

        let before = row.contracts.last().map(ContractVersion::compile).transpose()?;
        let [before, after] =
            [before.as_ref(), Some(&*amendment.contract)].map(|own| course(own, id, &catalogue, &row).1);
        amendment.warnings.extend(other_months(&before, &after, (&catalogue, &row.hierarchy.calendar)));
        if matches!(request, SubscriptionRequest::Change(_, ChangeDocument { status: None, .. })) {
            amendment.warnings.extend(still_cancelled(&amendment.contract, id, &after));
        }
        Ok(Amendment { effective: first_difference(&before, &after), ..amendment })
    }

    /// The newest contract of a customer with a grant in it, and the clause concerned. `current` is today's cycle.
    ///
    /// # Errors
    /// VERSION_CONFLICT for an id that has other terms; whatever a document with the same clause would be refused for.
    pub fn grant(
        &self,
        root: &AccountId,
        request: &GrantRequest,
        current: CycleId,
        blobs: &dyn Blobs,
    ) -> Result<(Amendment, Clause), Refusal> {
        self.grant_after(root, (request, &[]), current, blobs)
    }

    /// The same for a customer whose open cycles have some `documents`, which the grant must not rewrite.
    #[doc(hidden)]
    pub fn grant_after(
        &self,
        root: &AccountId,
        (request, documents): (&GrantRequest, &[BillBody]),
        current: CycleId,
        blobs: &dyn Blobs,
    ) -> Result<(Amendment, Clause), Refusal> {
        check_upgraded(self.machine)?;
        let row = self.root(root)?.row();
        let (catalogue_of, before) = (self.version_lookup(&row, blobs), row.newest_document());
        let current = current.max(row.cycles.open);
        let (first, can_wait) = match request {
            GrantRequest::Clause(own) => (own.effective.unwrap_or(current), true),
            _ => (current, false),
        };

        // A grant with the id of a shared clause would replace that clause.
        let (latest, catalogue) = (row.contracts.last(), newest_catalogue(&catalogue_of)?);
        let terms = match row.merged_contract(first.max(before.effective), (latest, row.residence), &catalogue)? {
            Some(merged) => Some(merged),
            None => latest.map(ContractVersion::compile).transpose()?,
        };
        let mut document = before.clone();
        let id = request.add_to(&mut document, &terms.map(|own| own.clauses).unwrap_or_default(), current)?;
        let is_new = document != before;
        if is_new {
            check_grant_cycle(&row, first, can_wait, document.until)?;
        }
        if is_new && self.machine >= THIRD_MACHINE && request.needs_invoices() {
            let top_up = if let GrantRequest::TopUp { id, .. } = request { Some(id.as_str()) } else { None };
            document.grants.record_invoiced((&id, top_up), &invoiced_amounts(documents), row.cycles.open);
        }
        if document.clauses.len() > before.clauses.len() && row.cycles.balances.keys().any(|key| *key.of == *id) {
            let detail = format!("an earlier clause with the id {id} has left a balance; use a different id");
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }

        let mut amendment = row.amendment(&document, &catalogue_of)?;
        let clause = amendment.contract.clauses.iter().find(|own| own.id.as_str() == id).cloned();
        let clause = clause.expect("a contract that compiles has the clause of every grant");
        if is_new && matches!(clause.mechanism, Mechanism::Percent(_) | Mechanism::FixedDiscount(_)) {
            amendment.warnings.extend(early_coupon(
                &clause,
                &amendment.contract,
                (&catalogue, &row.hierarchy.calendar),
            ));
        }
        Ok((Amendment { effective: is_new.then(|| row.hierarchy.calendar.start(first)), ..amendment }, clause))
    }

    /// The cycle in which the coupon with this id starts if it waits for the customer's first charge.
    #[doc(hidden)]
    pub fn first_charge(&self, root: &AccountId, id: &str, blobs: &dyn Blobs) -> Result<CycleId, Refusal> {
        let row = self.root(root)?.row();
        if let Some(first) = row.newest_document().granted(id).and_then(|clause| clause.heading().effective) {
            return Ok(first.first());
        }
        let (catalogue, contract) = (newest_catalogue(&self.version_lookup(&row, blobs))?, row.contracts.last());
        let terms = (&*catalogue, &row.hierarchy.calendar);
        let first = contract
            .map(ContractVersion::compile)
            .transpose()?
            .and_then(|contract| first_paid_cycle(&contract, terms, row.cycles.open));
        first.ok_or_else(|| {
            let detail = format!(
                "customer '{root}' has no paid plan, so the date of its first charge is not known; start the \
                 subscription first, or set `effective` to a billing cycle"
            );
            Refusal::new(Reason::InvalidValue, detail)
        })
    }

    fn version_lookup(&self, row: &RootRow, blobs: &dyn Blobs) -> impl Fn(CycleId) -> Option<Arc<Catalogue>> {
        let versions = self.catalogues.get(&row.hierarchy.catalogue).map_or(&[][..], Vec::as_slice);
        move |cycle| blobs.catalogue(&governing(versions, &row.hierarchy.root, cycle)?.hash)
    }
}

fn newest_catalogue(catalogue_of: CatalogueOf<'_>) -> Result<Arc<Catalogue>, Refusal> {
    catalogue_of(CycleId::LAST).ok_or_else(|| {
        Refusal::new(Reason::CatalogueChanging, "this node has not received the catalogue yet; try again")
    })
}

impl SubscriptionRequest {
    /// Writes the request into a contract, and answers its subscription and its day.
    fn add_to(&self, document: &mut ContractDocument) -> Result<(&str, Timestamp), Refusal> {
        let (id, day) = match self {
            SubscriptionRequest::Start(own) => (own.id.as_str(), own.from),
            SubscriptionRequest::Change(id, change) => (id.as_str(), change.from),
            SubscriptionRequest::End(id, day) => (id.as_str(), *day),
        };
        let known = document.subscriptions.iter_mut().find(|own| own.id == id && own.plan.is_some());
        match (self, known) {
            (SubscriptionRequest::Start(own), None) => document.subscriptions.push(own.clone()),
            (SubscriptionRequest::Start(own), Some(known)) => {
                if *own != (SubscriptionDocument { to: None, changes: Vec::new(), ..known.clone() }) {
                    let detail = format!(
                        "subscription {id} already exists and started on {}; change that subscription, or use a \
                         different id",
                        known.from.date()
                    );
                    return Err(Refusal::new(Reason::VersionConflict, detail));
                }
            }
            (_, Some(known)) if known.to.is_some_and(|to| to < day) => {
                let detail = format!("subscription {id} ended before {}; start a new subscription", day.date());
                return Err(Refusal::new(Reason::VersionConflict, detail));
            }
            (SubscriptionRequest::Change(_, change), Some(known)) => {
                known.changes.insert(known.changes.partition_point(|own| own.from <= day), change.clone());
            }
            (SubscriptionRequest::End(..), Some(known)) if day <= known.from => {
                let (began, next) = (
                    known.from.date(),
                    "set --from to a later day to end the subscription, then issue a credit note to cancel its charges",
                );
                let detail = format!("subscription {id} starts on {began} and must last at least one day; {next}");
                return Err(Refusal::new(Reason::InvalidValue, detail));
            }
            (SubscriptionRequest::End(..), Some(known)) => known.to = Some(day),
            (_, None) => {
                let detail = format!(
                    "customer '{}' has no plan subscription '{id:.128}'; check the id with 'subscriptions list', or \
                     start the subscription",
                    document.root
                );
                return Err(Refusal::new(Reason::NotFound, detail));
            }
        }
        Ok((id, day))
    }
}

impl RootRow {
    /// The first cycle that a new version of its contract can govern.
    pub(super) fn next_effective(&self) -> CycleId {
        self.contracts.last().map_or(self.cycles.open, |latest| latest.effective.max(self.cycles.open))
    }

    /// Whether a document is its newest contract with other grants or subscriptions to plans, and nothing else.
    pub(super) fn is_amendment(&self, document: &ContractDocument) -> bool {
        let latest = self.contracts.last().and_then(document_of).filter(|latest| latest != document);
        latest.is_some_and(|latest| latest.without_amendments() == document.clone().without_amendments())
    }

    /// The newest contract, or an empty one for a customer without any.
    fn newest_document(&self) -> ContractDocument {
        let empty = || ContractDocument::empty(&self.hierarchy.root, self.cycles.open, self.cycles.first);
        self.contracts.last().and_then(document_of).unwrap_or_else(empty)
    }

    /// Checks a changed copy of the newest contract. The caller sets the first day that differs.
    fn amendment(&self, document: &ContractDocument, catalogue_of: CatalogueOf<'_>) -> Result<Amendment, Refusal> {
        let (latest, catalogue) = (self.contracts.last(), newest_catalogue(catalogue_of)?);
        let work = Work::checking(CHECK_STEPS_MAX);
        let contract = Contract::compile_within(document, Some(&catalogue), Some(&self.hierarchy), &work);
        let contract = contract.map_err(|problems| refusal_of(&without_paths(problems)))?;
        check_plans(self, &contract, self.next_effective(), catalogue_of)?;

        // Only the warnings that the request causes are reported.
        let check = |own: &ContractDocument| own.check(Some(&catalogue), Some(&self.hierarchy));
        let known = latest.and_then(document_of).as_ref().map(check).unwrap_or_default();
        Ok(Amendment {
            effective: None,
            warnings: without_paths(check(document).into_iter().filter(|own| !known.contains(own)).collect()),
            document: document.canonical(),
            replaces: latest.map_or(NO_CONTRACT, |own| own.hash),
            contract: Arc::new(contract),
        })
    }
}

/// Gives a document the grants of the version that it replaces, and returns the bytes to store in place of its `json`.
pub(super) fn with_grants<'j>(
    document: &mut ContractDocument,
    json: &'j [u8],
    replaced: Option<&ContractVersion>,
) -> Result<Cow<'j, [u8]>, Refusal> {
    let Some(replaced) = replaced.and_then(document_of).filter(|own| !own.grants.is_empty()) else {
        return Ok(Cow::Borrowed(json));
    };
    document.inherit_grants(&replaced)?;
    let json = document.canonical();
    if json.len() > CONTRACT_BYTES_MAX {
        let detail =
            format!("with its grants, the contract exceeds the limit of {CONTRACT_BYTES_MAX} bytes; shorten it");
        return Err(Refusal::new(Reason::LimitReached, detail));
    }
    Ok(Cow::Owned(json))
}

/// Rejects the fields of grants under a machine version whose release cannot read them.
pub(super) fn check_grant_fields(document: &ContractDocument, machine: u32) -> Result<(), Refusal> {
    let has_rule = |own: &ClauseDocument| matches!(own, ClauseDocument::Prepayment(own) if own.auto_top_up.is_some());
    if document.grants.is_empty() && !document.clauses.iter().any(has_rule) { Ok(()) } else { check_upgraded(machine) }
}

fn check_upgraded(machine: u32) -> Result<(), Refusal> {
    if machine > FIRST_MACHINE {
        return Ok(());
    }
    let detail = "grants and top-ups need every node to run this release; finish the upgrade and try again";
    Err(Refusal::new(Reason::InvalidDocument, detail))
}

/// A grant starts in an open cycle that the newest contract governs. A credit or a coupon `can_wait` for such a cycle.
fn check_grant_cycle(row: &RootRow, first: CycleId, can_wait: bool, until: Option<CycleId>) -> Result<(), Refusal> {
    row.hierarchy.check_before_end("the grant", row.hierarchy.calendar.start(first))?;
    let (root, earliest) = (&row.hierarchy.root, row.next_effective());
    if let Some(until) = until.filter(|until| *until <= first.max(earliest)) {
        let detail = format!("the contract of customer '{root}' ends before cycle {until}; apply a new contract first");
        return Err(Refusal::new(Reason::VersionConflict, detail));
    }
    if first < earliest {
        let next = if can_wait { "set `effective` to" } else { "send the request again in" };
        let detail = format!(
            "cycle {first} of customer '{root}' is closed, or is before its latest contract version starts; {next} \
             {earliest} or later"
        );
        return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
    }
    Ok(())
}

/// Whether the subscriptions to plans of a version that governs from a cycle on can follow those of the others.
pub(super) fn check_plans(
    row: &RootRow,
    contract: &Contract,
    effective: CycleId,
    catalogue_of: CatalogueOf<'_>,
) -> Result<(), Refusal> {
    let refuse = |detail: String| Err(Refusal::new(Reason::InvalidDocument, detail));
    let read = |version: Option<&ContractVersion>| {
        let document =
            version.and_then(document_of).filter(|own| own.subscriptions.iter().any(|own| own.plan.is_some()))?;
        Contract::read(&document).ok().filter(|own| own.until.is_none_or(|until| effective < until))
    };
    let (calendar, Some(catalogue)) = (&row.hierarchy.calendar, catalogue_of(CycleId::LAST)) else { return Ok(()) };
    let start = calendar.start(effective);

    // No subscription gets lost, and no file from before a change undoes that.
    let latest = read(row.contracts.last());
    for (known, plan) in latest.iter().flat_map(Contract::plans) {
        let (id, same) = (&known.id, contract.plans().find(|(own, _)| own.id == known.id));
        let runs =
            || timeline(plan, &known.span, &catalogue, calendar).last().is_some_and(|last| last.span.end() >= start);
        if same.is_none() && runs() {
            return refuse(format!(
                "subscription {id} is still active but is missing from this contract; copy it into the contract from \
                 the output of 'subscriptions list --yaml', and then cancel it if it should end. To change only the \
                 customer's name, address or tax id, use 'customers update', which needs no contract"
            ));
        }
        let is_older = |own: &[_]| own.len() < plan.changes.len() && plan.changes.starts_with(own);
        if same.is_some_and(|(own, same)| is_older(&same.changes) || own.span.to.is_none() && known.span.to.is_some()) {
            return refuse(format!(
                "this contract omits the latest changes to subscription {id}; copy the current subscription into the \
                 contract from the output of 'subscriptions list --yaml'"
            ));
        }
    }

    // What earlier cycles were billed by stays as it is.
    let before = read(row.contract_at(effective.previous()));
    for (own, plan) in contract.plans() {
        let (id, (who, phases)) = (&own.id, course(before.as_ref(), own.id.as_str(), &catalogue, row));
        let now = timeline(plan, &own.span, &catalogue, calendar);
        let differs =
            if who.is_none_or(|who| *who == own.who) { first_difference(&phases, &now) } else { Some(own.span.from) };
        if let Some(day) = differs.filter(|day| *day < start && effective > row.cycles.first) {
            return refuse(format!(
                "subscription {id} cannot be changed as of {}, because cycles before {effective} are closed or use \
                 another contract version; date the change {} or later",
                day.date(),
                start.date()
            ));
        }
        let changes = plan.changes.iter().filter_map(|change| Some((change.from, change.plan.as_ref()?)));
        for (day, name) in changes.chain([(own.span.from, &plan.plan)]) {
            check_offered(name, calendar.cycle_of(day).max(effective), catalogue_of)?;
        }
    }
    Ok(())
}

/// A cycle charges only the plans that its own version of the catalogue has.
pub(super) fn check_offered(plan: &str, cycle: CycleId, catalogue_of: CatalogueOf<'_>) -> Result<(), Refusal> {
    if catalogue_of(cycle).is_some_and(|own| own.plan(plan).is_empty()) {
        let detail = format!(
            "plan {plan} is not in the catalogue version that applies to cycle {cycle}; start the plan in a later cycle"
        );
        return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
    }
    Ok(())
}

/// A request names a day that the newest contract governs, in a cycle that is not closed.
fn check_day(
    row: &RootRow,
    id: &str,
    day: Timestamp,
    effective: CycleId,
    until: Option<CycleId>,
) -> Result<(), Refusal> {
    row.hierarchy.check_before_end("the change", day)?;
    let calendar = &row.hierarchy.calendar;
    if calendar.cycle_of(day) < effective {
        let (day, earliest) = (day.date(), calendar.start(effective).date());
        let detail = format!(
            "subscription {id} cannot change on {day}, because that day is in a closed cycle or before the latest \
             contract version starts; the earliest possible day is {earliest}"
        );
        return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
    }
    if let Some(until) = until.filter(|until| *until <= calendar.cycle_of(day)) {
        let detail = format!(
            "the contract of customer '{}' ends before cycle {until}; apply a contract that covers the day of the \
             subscription change",
            row.hierarchy.root
        );
        return Err(Refusal::new(Reason::VersionConflict, detail));
    }
    Ok(())
}

/// Who has a subscription under a contract, and its phases.
fn course<'a, 'c>(
    contract: Option<&'a Contract>,
    id: &str,
    catalogue: &'c Catalogue,
    row: &RootRow,
) -> (Option<&'a Subscriber>, Vec<Phase<'c>>) {
    let found = contract.and_then(|contract| contract.plans().find(|(own, _)| own.id.as_str() == id));
    found.map_or((None, Vec::new()), |(own, plan)| {
        (Some(&own.who), timeline(plan, &own.span, catalogue, &row.hierarchy.calendar))
    })
}

pub(super) fn document_of(version: &ContractVersion) -> Option<ContractDocument> {
    ContractDocument::from_json(&version.document).ok()
}

/// Whoever sends a request has no document in which to look a place up.
fn without_paths(problems: Vec<Problem>) -> Vec<Problem> {
    problems.into_iter().map(|problem| Problem { path: Vec::new(), ..problem }).collect()
}
