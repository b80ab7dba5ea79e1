//! Hierarchies, their contracts, and the directory: what a document becomes in the slot of its root.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use reckoner_core::account::directory::ALWAYS;
use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::account::excerpt::nobody_to_change;
use reckoner_core::account::tree::{Account, CountedUsage, Hierarchy};
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, CatalogueName};
use reckoner_core::base::problem::Problem;
use reckoner_core::base::refusal::{Reason, Refusal, refusal_of};
use reckoner_core::base::rules::{Feature, Rules, supports};
use reckoner_core::base::time::{CycleId, DAY, Period, Timestamp};
use reckoner_core::base::work::{APPLY_STEPS_MAX, Work};
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::counter::{Meta, SideCell};
use reckoner_core::usage::series::MEMBERS_PER_SLOT_MAX;
use reckoner_terms::contract::Contract;
use reckoner_terms::document::ContractDocument;

use super::amendment::{NO_CONTRACT, check_newer_fields, check_plans, needs_upgrade};
use super::catalogues::check_not_pending;
use super::retroactive::CONFIRM_OR_VOID;
use super::reused_ids::check_prepayment_ids;
use super::unbilled_terms::check_unbilled_terms;
use super::versions::{check_balances, check_successor};
use crate::machine::command::{DOCUMENT_BYTES_MAX, Done};
use crate::machine::moves::transfer_table::{Transfer, TransferState};
use crate::machine::record::customer::Customer;
use crate::machine::record::root_row::starts_in_shadow;
use crate::machine::state::{
    CONTRACT_BYTES_MAX, CONTRACT_VERSIONS_MAX, ContractVersion, JOBS_MAX, LiveSlot, RootRow, State, governing, newest,
};

impl State {
    /// Creates or amends a hierarchy.
    pub(in crate::machine) fn put_hierarchy(
        &mut self,
        bytes: &[u8],
        job: &str,
        generation: u32,
    ) -> Result<Done, Refusal> {
        let document: HierarchyDocument = read_document(bytes, DOCUMENT_BYTES_MAX)?;
        refuse_problems(document.check())?;
        let records_additions = supports(self.machine, Feature::RecordedAdditions);
        if !records_additions && document.accounts.iter().any(|account| account.added_by_call) {
            return Err(needs_upgrade());
        }
        let slot = slot_of(document.root.as_str());
        self.check_owned(slot)?;
        let stamp = self.stamp;
        let live = self.slots[usize::from(slot.0)].as_ref();
        if live.is_none_or(|live| live.data.root_number(&document.root).is_err()) {
            if document.partial {
                return Err(nobody_to_change(&document));
            }
            self.check_catalogue(&document)?;
            return self.create_hierarchy(&document, bytes, job, generation);
        }

        // A repeated document changes nothing; a new one waits for the billing run.
        let is_unlisted = live.is_some_and(|live| live.data.unlisted(&document.root).is_some());
        let current = live.and_then(|live| live.data.roots[live.data.roots.number_of(&document.root)?].wave());
        self.check_wave(&document, current)?;
        let machine = self.machine;
        let (live, number) = self.root_mut(&document.root)?;
        let row = live.data.roots.row(number);
        let digest = *blake3::hash(bytes).as_bytes();
        let says_nothing_new = is_unlisted && row.hierarchy.is_bare() && Hierarchy::create(&document) == *row.hierarchy;
        if row.document == digest || says_nothing_new || is_done(&row.jobs, job) {
            return Ok(Done::Unchanged);
        }
        if let Some(run) = &row.cycles.run {
            let detail = format!(
                "the bills of cycle {} are being computed; apply the hierarchy again after they are issued",
                run.cycle
            );
            return Err(Refusal::new(Reason::CloseOldestFirst, detail));
        }

        // The amended tree must fit counted usage, transfers, advance payments and the limits. Of a partial document
        // all that is asked of its own accounts alone.
        let before = if document.partial { Arc::new(row.hierarchy.excerpt(&document)?) } else { row.hierarchy.clone() };
        let open = row.cycles.open;
        let running = open.max(before.calendar.cycle_at(stamp));
        let free_from = |account: &AccountId| free_from(live, number, account, (stamp, machine));
        let counting = row.cycles.counting(stamp).filter(|_| Rules::of(machine).fixes_tax_addresses);
        let invoiced = counting.filter(|cycle| row.invoiced_inputs(*cycle).is_some()).last();
        let counted = CountedUsage { open, running, invoiced, free_from: &free_from };
        let mut hierarchy = before.amend(&document, &counted)?;
        if document.partial && records_additions {
            document.accounts.iter().for_each(|account| hierarchy.mark_added(&account.id, &before));
        }
        live.data.transfers().check(&hierarchy)?;
        check_paid_ahead(row, &before, &hierarchy)?;
        check_billed_payers(row, &before, &hierarchy)?;
        if hierarchy.payers().len() > row.hierarchy.payers().len() {
            check_balances(row, hierarchy.payers(), None)?;
        }
        check_member_room(live, number, &hierarchy)?;
        note_arrivals(live, Some((number, &before)), &hierarchy, stamp)?;

        // Nothing is refused from here on.
        let row = live.row_mut(number);
        row.document = digest;
        let cycles = Arc::make_mut(&mut row.cycles);
        cycles.calendar = hierarchy.calendar.clone();
        cycles.retry_unbillable();
        remember(&mut row.jobs, job);
        // Closed cycles owe other fees now.
        if let Some(changed) =
            before.first_difference(&hierarchy).filter(|changed| *changed < before.calendar.instants(open).from)
        {
            cycles.note_late_from(changed);
        }

        // Records of removed accounts must pass the membership check from now on.
        add_members(live, number, &hierarchy);
        for gone in before.accounts().iter().filter(|account| hierarchy.account(&account.id).is_none()) {
            if let Some(member) = live.data.series.member_in(&live.series_index, gone.id.as_str(), number) {
                set_checked(live, member, true);
            }
        }
        match &mut live.row_mut(number).hierarchy {
            whole if document.partial => Arc::make_mut(whole).merge(hierarchy),
            whole => *whole = Arc::new(hierarchy),
        }
        Ok(Done::Changed)
    }

    /// The version of a catalogue that prices a customer's cycle.
    pub(in crate::machine) fn catalogue_of(
        &self,
        name: &CatalogueName,
        root: &AccountId,
        cycle: CycleId,
    ) -> Option<Arc<Catalogue>> {
        self.compiled.get(&governing(self.catalogues.get(name)?, root, cycle)?.hash).cloned()
    }

    /// A first document names a catalogue that is in use by then, and its currency.
    pub(in crate::machine) fn check_catalogue(&self, document: &HierarchyDocument) -> Result<(), Refusal> {
        let name = &document.catalogue;
        check_not_pending(&self.pending, name, CycleId::LAST, self.stamp)?;
        let Some(versions) = self.catalogues.get(name) else {
            let detail = format!("catalogue '{name}' has not been applied; apply the catalogue first");
            return Err(Refusal::new(Reason::UnknownCatalogue, detail));
        };
        let Some(version) = governing(versions, &document.root, document.cycles.first) else {
            let first = versions.first().map_or(document.cycles.first, |version| version.effective);
            let detail = format!(
                "catalogue '{name}' takes effect in {first}; the customer's first cycle cannot be earlier than that"
            );
            return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
        };
        self.check_wave(document, None)?;
        let currency = self.compiled.get(&version.hash).expect("every version in use was loaded").currency;
        refuse_problems(document.check_currency(currency).into_iter().collect())
    }

    pub(in crate::machine) fn create_hierarchy(
        &mut self,
        document: &HierarchyDocument,
        bytes: &[u8],
        job: &str,
        generation: u32,
    ) -> Result<Done, Refusal> {
        let stamp = self.stamp;
        let live = self.slot_mut(slot_of(document.root.as_str()), generation)?;
        check_root_room(live)?;
        live.check_reusable(&document.root, document.cycles.first)?;
        let number = live.data.roots.len() as u32;
        let mut row = RootRow::new(Hierarchy::create(document));
        let hierarchy = row.hierarchy.clone();
        check_member_room(live, number, &hierarchy)?;
        note_arrivals(live, None, &hierarchy, stamp)?;
        remember(&mut row.jobs, job);
        row.catalogue = catalogue_number(live, &document.catalogue);
        row.document = *blake3::hash(bytes).as_bytes();
        live.push_customer(Customer::new(row, false));
        add_members(live, number, &hierarchy);
        Ok(Done::Changed)
    }

    /// Sets the times of one account with one root in the account's own slot.
    pub(in crate::machine) fn put_directory(
        &mut self,
        account: &AccountId,
        root: &AccountId,
        periods: &[Period],
        generation: u32,
    ) -> Result<Done, Refusal> {
        for bound in periods.iter().flat_map(|period| [period.from, period.until]) {
            // The ends of a period without a bound.
            if !matches!(bound.0, i64::MIN | i64::MAX) {
                bound.check_range("time").map_err(|bad| Refusal::new(Reason::InvalidValue, bad.to_string()))?;
            }
        }
        let live = self.slot_mut(slot_of(account.as_str()), generation)?;
        if account == root && periods == [ALWAYS] && live.data.unlisted(account).is_some() {
            return Ok(Done::Unchanged);
        }
        live.list_account(account, root)?;
        let changed = live.data.directory.put(account, root, periods)?;
        Ok(if changed { Done::Changed } else { Done::Unchanged })
    }

    /// A new version of a root's contract, which `replaces` a certain one where that is stated.
    pub(in crate::machine) fn put_contract(
        &mut self,
        bytes: &[u8],
        job: &str,
        replaces: Option<&Hash>,
    ) -> Result<Done, Refusal> {
        let mut document: ContractDocument = read_document(bytes, CONTRACT_BYTES_MAX)?;
        check_newer_fields(&document, self.machine)?;
        let catalogue =
            self.newest_catalogue(&document.root).filter(|_| supports(self.machine, Feature::CustomerChanges));
        let catalogue = catalogue.and_then(|(_, version)| self.compiled.get(&version.hash)).cloned();
        let checks_clauses = supports(self.machine, Feature::RetroactiveAmendments);
        let (live, number) = self.root_mut(&document.root)?;
        let row = live.data.roots.row(number);
        // An amendment already has the grants of the version that it replaces.
        let replaced = row.contracts.last().filter(|_| replaces.is_none());
        let bytes = &*row.with_changes(&mut document, bytes, replaced, catalogue.as_deref())?;
        if row.contracts.last().is_some_and(|latest| latest.json() == bytes) || is_done(&row.jobs, job) {
            return Ok(Done::Unchanged);
        }

        if replaces.is_some_and(|own| *own != row.contracts.last().map_or(NO_CONTRACT, |latest| latest.hash)) {
            let detail = format!(
                "the contract of customer '{}' changed while this request was being processed; send the request again",
                document.root
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }

        // A version cannot take effect before the open cycle or the latest version. One that only goes on with its
        // plans keeps its date, and governs from there.
        let effective = document.effective.max(row.next_effective());
        row.hierarchy.check_before_end("the contract version", row.hierarchy.calendar.start(effective))?;
        let is_amendment = document.effective < effective;
        if is_amendment && !row.is_amendment(&document) {
            let mut detail = format!(
                "a new contract version for customer '{}' cannot take effect in {}; the earliest possible cycle is \
                 {effective}",
                document.root, document.effective
            );
            if (row.cycles.first..row.cycles.open).contains(&document.effective) {
                detail += &format!(". {CONFIRM_OR_VOID}");
            }
            return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
        }
        // Converted and migrated customers rebuild their history in shadow, with the contracts as these were stored.
        let closed = Some(row.cycles.open.previous()).filter(|_| row.cycles.open > row.cycles.first);
        let is_rebuilt = closed.is_some_and(|cycle| {
            row.cycles.is_shadow(cycle).unwrap_or_else(|| starts_in_shadow(&row.hierarchy, cycle, || catalogue))
        });
        if checks_clauses
            && !is_rebuilt
            && let Some((cycle, clause)) = row.backdated_clauses(&document).first()
        {
            let detail = format!(
                "clause {} of customer '{}' cannot start in {cycle}, because that cycle is closed; start it in \
                 {effective} or later. {CONFIRM_OR_VOID}",
                clause.id(),
                document.root
            );
            return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
        }
        if row.applied_versions() >= CONTRACT_VERSIONS_MAX {
            let detail = format!(
                "customer '{}' has reached the limit of {CONTRACT_VERSIONS_MAX} contract versions",
                document.root
            );
            return Err(Refusal::new(Reason::LimitReached, detail));
        }

        // The contract must fit the customer's newest catalogue and the earlier versions.
        let hierarchy = row.hierarchy.clone();
        check_not_pending(&self.pending, &hierarchy.catalogue, CycleId::LAST, self.stamp)?;
        let version = self.catalogues.get(&hierarchy.catalogue).and_then(|versions| newest(versions, &document.root));
        let compiled = version.and_then(|version| self.compiled.get(&version.hash)).cloned();
        // The leader checked it all before it proposed the document. Here the shard waits, so that only the first of it
        // is repeated: the price list may be another one since.
        let work = Work::trusting(APPLY_STEPS_MAX);
        let contract = Contract::compile_within(&document, compiled.as_deref(), Some(&hierarchy), &work);
        let contract = contract.map_err(|problems| refusal_of(&problems))?;
        self.check_clause_days(&document)?;
        let slot = self.slots[usize::from(slot_of(document.root.as_str()).0)].as_ref();
        let row = slot.expect("the customer was found in it").data.roots.row(number);
        if !is_amendment {
            check_successor(row, &contract, compiled.as_deref())?;
        }
        check_plans(row, &contract, effective, &|cycle| {
            self.catalogue_of(&hierarchy.catalogue, &document.root, cycle)
        })?;
        check_balances(row, row.hierarchy.payers(), Some(&contract))?;
        check_prepayment_ids(row, &contract, effective, self.machine)?;
        self.check_bill_to(row, &document, effective)?;

        if supports(self.machine, Feature::Grants) {
            let catalogue_of = |cycle| self.catalogue_of(&hierarchy.catalogue, &document.root, cycle);
            check_unbilled_terms(row, &contract, effective, &catalogue_of)?;
        }

        // Store the version. It may repair a cycle that could not be billed.
        let (live, number) = self.root_mut(&document.root)?;
        let row = live.row_mut(number);
        Arc::make_mut(&mut row.cycles).retry_unbillable();
        row.add_version(ContractVersion::new(effective, bytes, &contract));
        remember(&mut row.jobs, job);
        Ok(Done::Changed)
    }
}

pub(in crate::machine) fn read_document<D: serde::de::DeserializeOwned>(
    bytes: &[u8],
    max: usize,
) -> Result<D, Refusal> {
    let refuse = |detail| Err(Refusal::new(Reason::InvalidDocument, detail));
    if bytes.len() > max {
        return refuse(format!("the document has {} bytes, but the limit is {max}; split the document", bytes.len()));
    }
    match serde_json::from_slice(bytes) {
        Ok(document) => Ok(document),
        Err(error) => refuse(format!("the document cannot be read: {error}")),
    }
}

pub(in crate::machine) fn refuse_problems(problems: Vec<Problem>) -> Result<(), Refusal> {
    if problems.iter().any(Problem::is_error) { Err(refusal_of(&problems)) } else { Ok(()) }
}

pub(in crate::machine) fn job_key(job: &str) -> [u8; 16] {
    let mut key = [0; 16];
    key.copy_from_slice(&blake3::hash(job.as_bytes()).as_bytes()[..16]);
    key
}

/// An empty job is not remembered.
pub(in crate::machine) fn is_done(jobs: &VecDeque<[u8; 16]>, job: &str) -> bool {
    !job.is_empty() && jobs.contains(&job_key(job))
}

pub(in crate::machine) fn remember(jobs: &mut Arc<VecDeque<[u8; 16]>>, job: &str) {
    if job.is_empty() {
        return;
    }
    let jobs = Arc::make_mut(jobs);
    if jobs.len() == JOBS_MAX {
        jobs.pop_front();
    }
    jobs.push_back(job_key(job));
}

/// The slot's number of a catalogue, given now where it has none.
pub(super) fn catalogue_number(live: &mut LiveSlot, name: &CatalogueName) -> u16 {
    if let Some(known) = live.data.catalogues.iter().position(|known| known == name) {
        return known as u16;
    }
    // The shard keeps at most CATALOGUES_MAX catalogues, so that the number fits.
    let catalogues = Arc::make_mut(&mut live.data.catalogues);
    catalogues.push(name.clone());
    (catalogues.len() - 1) as u16
}

/// Whether the slot has room for another hierarchy.
pub(super) fn check_root_room(live: &LiveSlot) -> Result<(), Refusal> {
    if live.data.roots.len() >= Meta::ROOTS_MAX {
        let detail =
            format!("the customer's slot (data partition) has reached the limit of {} hierarchies", Meta::ROOTS_MAX);
        return Err(Refusal::new(Reason::LimitReached, detail));
    }
    Ok(())
}

impl LiveSlot {
    /// Prepares a change of the times that `root` has an account. An unlisted customer's name is its own for all time.
    pub(in crate::machine) fn list_account(&mut self, account: &AccountId, root: &AccountId) -> Result<(), Refusal> {
        let Some(number) = self.data.unlisted(account) else { return Ok(()) };
        if account != root || self.data.roots.is_in_cohort(number) {
            let detail = format!(
                "account '{account}' already exists as a separate customer; choose a different name for the new account"
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        self.data.list(number);
        Ok(())
    }
}

/// Makes every account of a root a member of the slot.
pub(in crate::machine) fn add_members(live: &mut LiveSlot, root: u32, hierarchy: &Hierarchy) {
    for account in hierarchy.accounts() {
        add_member(live, root, &account.id, account.periods().is_some() || hierarchy.ends_on.is_some());
    }
}

/// Makes an account of a root a member of the slot, and says whether it must be compared with its times.
pub(in crate::machine) fn add_member(live: &mut LiveSlot, root: u32, account: &AccountId, has_periods: bool) {
    let LiveSlot { data, series_index: index, .. } = &mut *live;
    let member = match data.series.member_in(index, account.as_str(), root) {
        Some(member) => member,
        None => data.series.add_member(index, account, root, data.roots.series_mut(root).1),
    };
    let newest = data.series.member_of(index, account.as_str());
    let namesakes: Vec<u32> = data.series.namesakes(newest).collect();
    set_checked(live, member, has_periods || namesakes.len() > 1);
    for namesake in namesakes.into_iter().filter(|namesake| *namesake != member) {
        set_checked(live, namesake, true);
    }
}

/// Accounts that a file gives time in their hierarchy that they did not have: from another one, or after an absence.
/// Usage of that time may have been sent already and refused elsewhere, while numbers of later records passed it by. So
/// for a month or two it is recognised record by record. (An account that never was anywhere before is known by its
/// number among the members.)
///
/// # Errors
/// LIMIT_REACHED where the slot remembers too many of them; nothing has changed then.
fn note_arrivals(
    live: &mut LiveSlot,
    before: Option<(u32, &Hierarchy)>,
    now: &Hierarchy,
    stamp: Timestamp,
) -> Result<(), Refusal> {
    // Nothing was passed by where nobody numbers anything.
    if live.data.deduplication.producers.is_empty() {
        return Ok(());
    }
    let mut arrivals = Vec::new();
    for account in now.accounts() {
        let known = before.and_then(|(_, before)| before.account(&account.id));
        let was_here = || {
            before.is_some_and(|(root, _)| {
                live.data.series.member_in(&live.series_index, account.id.as_str(), root).is_some()
            })
        };
        let times = |account: &Account| account.periods().map_or_else(|| vec![ALWAYS], <[Period]>::to_vec);
        for gained in without(times(account), &known.map_or_else(Vec::new, times)) {
            if gained.from == ALWAYS.from && known.is_none() && !was_here() {
                continue;
            }
            arrivals.push(Transfer {
                account: account.id.clone(),
                root: now.root.clone(),
                other: now.root.clone(),
                at: gained.from,
                job: [0; 16],
                state: TransferState::Arrived { until: gained.until.min(known_by_itself_until(gained.from, stamp)) },
                owes_levels: false,
            });
        }
    }
    live.data.transfers_mut().put_all(arrivals, stamp)
}

/// What of some times lies in none of the others.
fn without(times: Vec<Period>, others: &[Period]) -> Vec<Period> {
    others.iter().fold(times, |times, other| {
        let around = |own: Period| {
            let before = Period { from: own.from, until: own.until.min(other.from) };
            let after = Period { from: own.from.max(other.until), until: own.until };
            [before, after]
        };
        times.into_iter().flat_map(around).filter(|part| part.from < part.until).collect()
    })
}

/// Until when usage of an account that came at an instant is recognised record by record: till the end of the month
/// after, for who sends may not have heard of it for a while.
pub(in crate::machine) fn known_by_itself_until(at: Timestamp, stamp: Timestamp) -> Timestamp {
    at.max(stamp).cycle().next().end()
}

/// Whether the slot has room for the accounts that are new to a root.
pub(in crate::machine) fn check_member_room(live: &LiveSlot, root: u32, hierarchy: &Hierarchy) -> Result<(), Refusal> {
    let (series, index) = (&live.data.series, &live.series_index);
    let room = MEMBERS_PER_SLOT_MAX - series.members.len();
    let accounts = hierarchy.accounts();
    let is_new = |account: &&Account| series.member_in(index, account.id.as_str(), root).is_none();
    if accounts.len() > room && accounts.iter().filter(is_new).count() > room {
        let detail = format!(
            "the slot (data partition) of customer '{}' would exceed the limit of {MEMBERS_PER_SLOT_MAX} accounts; \
             split the hierarchy",
            hierarchy.root
        );
        return Err(Refusal::new(Reason::LimitReached, detail));
    }
    Ok(())
}

/// What comes back of a fee that was paid in advance follows from its account's row: without one it would be lost.
fn check_paid_ahead(row: &RootRow, before: &Hierarchy, next: &Hierarchy) -> Result<(), Refusal> {
    let paid: BTreeSet<String> = row.cycles.balances.keys().filter_map(|key| Some(key.ahead()?.0)).collect();
    let is_gone = |account: &&AccountId| before.account(account).is_some() && next.account(account).is_none();
    if paid.is_empty() || !before.accounts().iter().any(|account| is_gone(&&account.id)) {
        return Ok(());
    }
    let subscriptions = row.contracts.last().map(ContractVersion::subscriptions).unwrap_or_default();
    for own in subscriptions.iter().filter(|subscription| paid.contains(&subscription.id)) {
        if let Some(account) = own.account.as_ref().or(own.payer.as_ref()).filter(is_gone) {
            let detail = format!(
                "account '{account}' cannot be removed, because it has paid for subscription {} in advance; keep the \
                 account in the hierarchy and set its `until` date, so that the unused time is credited",
                own.id
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
    }
    Ok(())
}

/// A payer with bills keeps its row, so that no other customer takes its name and numbers bills alike.
fn check_billed_payers(row: &RootRow, before: &Hierarchy, next: &Hierarchy) -> Result<(), Refusal> {
    let is_gone = |payer: &&AccountId| before.account(payer).is_some() && next.account(payer).is_none();
    row.cycles.chains.keys().find(is_gone).map_or(Ok(()), |payer| {
        let detail = format!(
            "payer '{payer}' cannot be removed, because it has bills; keep the account in the hierarchy and set its \
             `until` date"
        );
        Err(Refusal::new(Reason::VersionConflict, detail))
    })
}

/// Tells a member and all its counters whether times must be compared.
pub(in crate::machine) fn set_checked(live: &mut LiveSlot, member: u32, checked: bool) {
    if live.data.series.members[member as usize].checked == checked {
        return;
    }
    live.data.series.members[member as usize].checked = checked;
    let numbers: Vec<u32> = live.data.series.series_of(member).collect();
    for number in numbers {
        let meta = live.data.series.meta_of(number);
        live.data.counters.set_meta(number, meta);
    }
}

/// First instant from which on nothing of the account has been counted or held, to the cycle. `None` if it has
/// neither series nor holds.
pub(in crate::machine) fn free_from(
    live: &LiveSlot,
    root: u32,
    account: &AccountId,
    (stamp, machine): (Timestamp, u32),
) -> Option<Timestamp> {
    let data = &live.data;
    let member = data.series.member_in(&live.series_index, account.as_str(), root);
    let holds = data.holds.as_ref().filter(|_| supports(machine, Feature::BindingHolds));
    let held = holds.and_then(|holds| holds.latest_time(root, Some(account), stamp));
    if member.is_none() && held.is_none() {
        return None;
    }
    let cycles = data.roots[root].cycles();
    let (calendar, has_days) = (&cycles.calendar, supports(machine, Feature::DayLogs));
    let end_of_day = |local: Timestamp| Timestamp((local.0.div_euclid(DAY) + 1) * DAY);
    let mut latest = held.map(|time| end_of_day(calendar.local(time)));
    for number in member.into_iter().flat_map(|member| data.series.series_of(member)) {
        // What is archived was counted before the open cycle.
        latest = latest.max(Some(calendar.start(cycles.open)));
        for cycle in cycles.counting(stamp) {
            // A sum that corrections have reduced to zero does not count.
            let is_used = |cell: &SideCell| !has_days || cell.value != 0 || data.meter_of(number).join().is_some();
            let times = data.usage_times(number, (cycle.ordinal(), &calendar.period(cycle))).into_iter();
            let ends = times.filter(|(_, cell)| is_used(cell)).map(|(time, _)| end_of_day(Timestamp(time.until.0 - 1)));
            latest = latest.max(ends.max());
        }
    }
    latest.map(|end| if has_days { calendar.instant(end) } else { cycles.end(calendar.cycle_of(Timestamp(end.0 - 1))) })
}
