//! A subscription to a plan changes: its contract gets one more line, and goes on otherwise as it is (BILLING.md
//! decision 23). A call and a file make the same document, and the same checks hold for both.

use std::sync::Arc;

use super::root_row::{ContractVersion, RootRow, governing};
use crate::base::hash::Hash;
use crate::base::id::AccountId;
use crate::base::problem::Problem;
use crate::base::refusal::{Reason, Refusal, refusal_of};
use crate::base::time::{CycleId, Timestamp};
use crate::base::work::{CHECK_STEPS_MAX, Work};
use crate::contract::document::{ChangeDocument, ContractDocument, SubscriptionDocument};
use crate::contract::subscription::Subscriber;
use crate::contract::terms::Contract;
use crate::contract::timeline::{Phase, first_difference, timeline};
use crate::machine::query::View;
use crate::machine::state::Blobs;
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
        let versions = self.catalogues.get(&row.hierarchy.catalogue).map_or(&[][..], Vec::as_slice);
        let catalogue_of = |cycle| blobs.catalogue(&governing(versions, root, cycle)?.hash);
        let missing =
            || Refusal::new(Reason::CatalogueChanging, "this node has not received the catalogue yet; try again");
        let catalogue = catalogue_of(CycleId::LAST).ok_or_else(missing)?;

        let latest = row.contracts.last();
        let mut document = latest
            .and_then(document_of)
            .unwrap_or_else(|| ContractDocument::empty(root, row.cycles.open, row.cycles.first));
        let (id, day) = request.add_to(&mut document)?;
        let effective = row.next_effective();
        check_day(&row, id, day, effective, document.until)?;

        // Only what the request adds is told.
        let work = Work::checking(CHECK_STEPS_MAX);
        let contract = Contract::compile_within(&document, Some(&catalogue), Some(&row.hierarchy), &work);
        let contract = contract.map_err(|problems| refusal_of(&without_paths(problems)))?;
        check_plans(&row, &contract, effective, &catalogue_of)?;
        let told = latest
            .and_then(document_of)
            .map(|own| own.check(Some(&catalogue), Some(&row.hierarchy)))
            .unwrap_or_default();
        let warnings =
            document.check(Some(&catalogue), Some(&row.hierarchy)).into_iter().filter(|own| !told.contains(own));

        let before = latest.map(ContractVersion::compile).transpose()?;
        let [before, after] = [before.as_ref(), Some(&contract)].map(|own| course(own, id, &catalogue, &row).1);
        Ok(Amendment {
            effective: first_difference(&before, &after),
            warnings: without_paths(warnings.collect()),
            document: document.canonical(),
            replaces: latest.map_or(NO_CONTRACT, |own| own.hash),
            contract: Arc::new(contract),
        })
    }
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

    /// Whether a document is its newest contract with other subscriptions to plans, and nothing else.
    pub(super) fn is_amendment(&self, document: &ContractDocument) -> bool {
        let without_plans = |mut own: ContractDocument| {
            own.subscriptions.retain(|own| own.plan.is_none());
            own
        };
        let latest = self.contracts.last().and_then(document_of).filter(|latest| latest != document);
        latest.is_some_and(|latest| without_plans(latest) == without_plans(document.clone()))
    }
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
                 the output of 'subscriptions list --yaml', and then cancel it if it should end"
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

fn document_of(version: &ContractVersion) -> Option<ContractDocument> {
    ContractDocument::from_json(&version.document).ok()
}

/// Whoever sends a request has no document in which to look a place up.
fn without_paths(problems: Vec<Problem>) -> Vec<Problem> {
    problems.into_iter().map(|problem| Problem { path: Vec::new(), ..problem }).collect()
}
