//! Checks a contract version against the subscriptions and grants that it follows (docs/pricing/rules/plans.md).

use std::borrow::Cow;
use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::entitlements::document::CapPeriod;
use reckoner_core::pricing::limits::SUBSCRIPTION_CHANGES_MAX;
use reckoner_terms::changes::subscription_edits::SubscriptionEditor;
use reckoner_terms::contract::Contract;
use reckoner_terms::document::{ClauseDocument, ContractDocument, SubscriptionDocument};
use reckoner_terms::subscriptions::subscription::Subscriber;
use reckoner_terms::subscriptions::timeline::{Phase, first_difference, timeline};

use super::contract_version::ContractVersion;
use crate::machine::record::root_row::RootRow;
use crate::machine::state::CONTRACT_BYTES_MAX;

pub use reckoner_terms::changes::request::SubscriptionRequest;

/// In place of the hash of a contract, where a customer has none.
pub const NO_CONTRACT: Hash = [0; 32];

/// The catalogue version that prices a cycle of one customer.
pub(in crate::machine) type CatalogueOf<'c> = &'c dyn Fn(CycleId) -> Option<Arc<Catalogue>>;

impl RootRow {
    /// The first cycle that a new version of its contract can govern.
    pub(in crate::machine) fn next_effective(&self) -> CycleId {
        self.contracts.last().map_or(self.cycles.open, |latest| latest.effective.max(self.cycles.open))
    }

    /// Whether a document is its newest contract with other grants or subscriptions to plans, and nothing else.
    pub(super) fn is_amendment(&self, document: &ContractDocument) -> bool {
        let latest = self.contracts.last().and_then(document_of).filter(|latest| latest != document);
        latest.is_some_and(|latest| latest.without_amendments() == document.clone().without_amendments())
    }

    /// Gives a document the grants of the version that it replaces, and with a `catalogue` its subscriptions too.
    /// Returns the bytes to store in place of its `json`.
    pub(super) fn with_changes<'j>(
        &self,
        document: &mut ContractDocument,
        json: &'j [u8],
        replaced: Option<&ContractVersion>,
        catalogue: Option<&Catalogue>,
    ) -> Result<Cow<'j, [u8]>, Refusal> {
        let Some(replaced) = replaced.and_then(document_of) else { return Ok(Cow::Borrowed(json)) };
        let (effective, written) = (document.effective.max(self.next_effective()), document.clone());
        if let Some(catalogue) = catalogue.filter(|_| replaced.until.is_none_or(|until| effective < until)) {
            let (calendar, root, subscriptions) =
                (&self.hierarchy.calendar, &replaced.root, &mut replaced.subscriptions.clone());
            let editor = SubscriptionEditor { root, subscriptions, catalogue, calendar };
            document.inherit_subscriptions(&replaced, &|known| editor.end_of(known) >= calendar.start(effective));
        }
        if replaced.grants.is_empty() && *document == written {
            return Ok(Cow::Borrowed(json));
        }
        document.inherit_grants_with(&replaced, &|id| self.past_grants.has_top_up(id))?;
        let json = document.canonical();
        check_size(&json).map(|()| Cow::Owned(json))
    }
}

pub(in crate::machine) fn check_size(json: &[u8]) -> Result<(), Refusal> {
    if json.len() > CONTRACT_BYTES_MAX {
        let detail =
            format!("with its grants, the contract exceeds the limit of {CONTRACT_BYTES_MAX} bytes; shorten it");
        return Err(Refusal::new(Reason::LimitReached, detail));
    }
    Ok(())
}

/// Rejects a document that the release of an older machine version cannot read.
pub(in crate::machine) fn check_newer_fields(document: &ContractDocument, machine: u32) -> Result<(), Refusal> {
    if !document.grants.durations.is_empty() && !supports(machine, Feature::GrantDurations) {
        return Err(needs_upgrade());
    }
    if document.clauses.iter().any(ClauseDocument::has_floor_terms) && !supports(machine, Feature::FloorTerms) {
        return Err(needs_upgrade());
    }
    if document.subscriptions.iter().any(|new| new.by_plan_month) && !supports(machine, Feature::PlanMonths) {
        return Err(needs_upgrade());
    }
    let has_version = document.subscriptions.iter().any(|subscription| subscription.version.is_some());
    if (has_version || document.sharing.is_some()) && !supports(machine, Feature::Reservations) {
        return Err(needs_upgrade());
    }
    let has_daily_cap = document.caps.iter().any(|cap| cap.period == CapPeriod::Day);
    if (has_daily_cap || document.clauses.iter().any(ClauseDocument::has_wallet_terms))
        && !supports(machine, Feature::Wallets)
    {
        return Err(needs_upgrade());
    }
    if supports(machine, Feature::CustomerChanges) {
        return Ok(());
    }
    let mut rules = document.clauses.iter().filter_map(|clause| match clause {
        ClauseDocument::Prepayment(prepayment) => prepayment.auto_top_up.as_ref(),
        _ => None,
    });
    if !document.grants.is_empty() || rules.clone().next().is_some() {
        check_upgraded(machine)?;
    }
    let is_newer = |plan: &SubscriptionDocument| {
        plan.restarts.is_some()
            || plan.parent.is_some()
            || plan.changes.len() > SUBSCRIPTION_CHANGES_MAX
            || plan.changes.iter().any(|change| change.trial_until.is_some() || change.at_period_end)
    };
    if rules.any(|rule| rule.after_payment)
        || document.grants.top_ups.iter().any(|top_up| top_up.count.is_some())
        || document.subscriptions.iter().any(is_newer)
    {
        return Err(needs_upgrade());
    }
    Ok(())
}

pub(in crate::machine) fn needs_upgrade() -> Refusal {
    let detail = "this change needs every node to run this release; finish the upgrade and try again";
    Refusal::new(Reason::InvalidDocument, detail)
}

fn check_upgraded(machine: u32) -> Result<(), Refusal> {
    if supports(machine, Feature::Grants) {
        return Ok(());
    }
    let detail = "grants and top-ups need every node to run this release; finish the upgrade and try again";
    Err(Refusal::new(Reason::InvalidDocument, detail))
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
                 the customer's list of subscriptions, and then cancel it if it should end. To change only the \
                 customer's name, address or tax id, update its profile, which needs no contract"
            ));
        }
        let is_older = |own: &[_]| own.len() < plan.changes.len() && plan.changes.starts_with(own);
        if same.is_some_and(|(own, same)| is_older(&same.changes) || own.span.to.is_none() && known.span.to.is_some()) {
            return refuse(format!(
                "this contract omits the latest changes to subscription {id}; copy the current subscription into the \
                 contract from the customer's list of subscriptions"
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
        for (day, name) in changes.chain([(own.local_span(calendar).from, &plan.plan)]) {
            check_offered(name, calendar.cycle_of(day).max(effective), catalogue_of)?;
        }
    }
    Ok(())
}

/// A cycle charges only the plans that its own version of the catalogue has.
pub(in crate::machine) fn check_offered(
    plan: &str,
    cycle: CycleId,
    catalogue_of: CatalogueOf<'_>,
) -> Result<(), Refusal> {
    if catalogue_of(cycle).is_some_and(|own| own.plan(plan).is_empty()) {
        let detail = format!(
            "plan {plan} is not in the catalogue version that applies to cycle {cycle}; start the plan in a later cycle"
        );
        return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
    }
    Ok(())
}

/// Who has a subscription under a contract, and its phases.
pub(in crate::machine) fn course<'a, 'c>(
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

pub(in crate::machine) fn document_of(version: &ContractVersion) -> Option<ContractDocument> {
    version.document().ok()
}
