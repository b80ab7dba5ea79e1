//! The omitted keys of hierarchies and contracts.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::account::document::{AccountDocument, HierarchyDocument};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_sdk::proto::DocumentsRequest;
use reckoner_terms::document::{ContractDocument, SubscriptionDocument};

use super::clauses::{
    continue_clauses, continue_successions, end_replaced, prorate_limits, reset_clauses, restated_totals,
};
use super::floors::{check_stages, complete_floors};
use super::notes::{Notes, keep};
use crate::source::any_document::Document;
use crate::source::stated_keys::{Keys, StatedKeys};

/// The documents that a customer has so far.
#[derive(Debug, Default)]
pub struct CustomerVersions {
    pub hierarchy: Option<HierarchyDocument>,
    /// In the order in which they were applied.
    pub contracts: Vec<ContractDocument>,
}

impl CustomerVersions {
    /// Completes a hierarchy or a contract, which then counts as applied. Returns whether the document has changed.
    pub fn complete(&mut self, document: &mut Document, keys: &StatedKeys, notes: &mut Notes) -> bool {
        let (before, keys) = (document.clone(), keys.of_document());
        match document {
            Document::Hierarchy(hierarchy) => {
                if let Some((keys, stored)) = keys.zip(self.hierarchy.as_ref()) {
                    complete_hierarchy(hierarchy, &keys, stored, notes);
                }
                if !hierarchy.partial {
                    self.hierarchy = Some(HierarchyDocument::clone(hierarchy));
                }
            }
            Document::Contract(contract) => {
                if let Some(keys) = keys {
                    self.complete_contract(contract, &keys, notes);
                }
                self.contracts.push(ContractDocument::clone(contract));
            }
            Document::Catalogue(_) | Document::Plan(_) | Document::Shared(_) => (),
        }
        *document != before
    }

    fn complete_contract(&self, contract: &mut ContractDocument, keys: &Keys<'_>, notes: &mut Notes) {
        let effective = contract.effective;
        reset_clauses(contract, keys);
        let previous =
            self.contracts.iter().filter(|known| known.effective <= effective).max_by_key(|known| known.effective);
        let (subject, mut kept) = (format!("the contract of '{}'", contract.root), Vec::new());
        if !keys.omits("stages") {
            let stored =
                previous.filter(|known| known.effective == effective).and_then(|known| known.stages.as_deref());
            check_stages(&subject, contract.stages.as_deref(), stored, notes);
        }
        complete_floors(&mut contract.clauses, keys, previous.map_or(&[], |known| &known.clauses), &mut kept);
        notes.add_kept(&subject, &kept);
        self.complete_subscriptions(contract, keys);
        match previous {
            Some(ended) if ended.until.is_some_and(|until| until <= effective) => renew(contract, keys, ended, notes),
            Some(previous) => amend(contract, keys, previous, notes),
            None if keys.omits("starts") => {
                let first = self.hierarchy.as_ref().map(|hierarchy| hierarchy.cycles.first);
                contract.starts = first.filter(|first| *first < effective && self.contracts.is_empty());
            }
            None => (),
        }
        continue_successions(contract);
        end_replaced(contract);
        prorate_limits(contract, keys);
    }

    /// A known subscription is billed as before.
    fn complete_subscriptions(&self, contract: &mut ContractDocument, keys: &Keys<'_>) {
        let known = self.contracts.iter().flat_map(|known| &known.subscriptions);
        let known = BTreeMap::from_iter(known.map(|subscription| (&subscription.id, subscription)));
        for subscription in &mut contract.subscriptions {
            let known = known.get(&subscription.id);
            if keys.entry_omits("subscriptions", &subscription.id, "at_once") {
                subscription.at_once = subscription.sku.is_none() && known.is_none_or(|known| known.at_once);
            }
            if keys.entry_omits("subscriptions", &subscription.id, "by_plan_month") {
                subscription.by_plan_month =
                    subscription.plan.is_some() && known.is_none_or(|known| known.by_plan_month);
            }
        }
    }
}

/// Asks for as much of a customer as completing its `documents` needs. A hierarchy can have millions of accounts.
pub fn versions_request<'d>(
    root: &AccountId,
    documents: impl Iterator<Item = &'d Document> + Clone,
) -> DocumentsRequest {
    let is_whole = |document: &Document| matches!(document, Document::Hierarchy(hierarchy) if !hierarchy.partial);
    let contracts = documents.clone().filter(|document| matches!(document, Document::Contract(_))).count();
    let without_accounts = !documents.into_iter().any(is_whole);
    DocumentsRequest { customer: root.to_string(), recent: contracts <= 1, without_accounts, ..Default::default() }
}

/// Whether a contract only repeats a `stored` version that a later one has replaced.
pub fn repeats_replaced(contract: &ContractDocument, stored: &[ContractDocument]) -> bool {
    let same = stored.iter().rfind(|known| known.effective == contract.effective);
    let is_same = |known: &ContractDocument| {
        let is_known = |id: &str| known.subscriptions.iter().any(|subscription| subscription.id == id);
        contract.subscriptions.iter().all(|subscription| is_known(&subscription.id))
            && known.clone().without_amendments() == contract.clone().without_amendments()
    };
    stored.iter().any(|later| later.effective > contract.effective) && same.is_some_and(is_same)
}

fn amend(contract: &mut ContractDocument, keys: &Keys<'_>, previous: &ContractDocument, notes: &mut Notes) {
    let (subject, mut kept) = (format!("the contract of '{}'", contract.root), Vec::new());
    let lists_no_plan =
        !keys.omits("subscriptions") && contract.subscriptions.iter().all(|listed| listed.plan.is_none());
    for plan in running(previous, contract.effective).filter(|known| known.plan.is_some() && lists_no_plan) {
        notes.kept.insert(format!("{subject} keeps subscription {}; to end it, use 'subscriptions cancel'", plan.id));
    }

    // The shard adds grants and plan subscriptions itself.
    let previous = previous.clone().without_amendments();
    keep!(kept, keys, "", contract, previous, [name, extends, until, stages, credit_order, clauses]);
    keep!(kept, keys, "", contract, previous, [subscriptions, agreements, pro_forma, bill_to, features, caps, sharing]);
    notes.add_kept(&subject, &kept);
    if keys.omits("starts") {
        contract.starts = previous.starts.or(Some(previous.effective).filter(|first| *first < contract.effective));
    }
    continue_clauses(contract, previous);
}

/// The end of a contract has settled its year and its subscriptions, so a renewal begins both anew.
fn renew(contract: &mut ContractDocument, keys: &Keys<'_>, ended: &ContractDocument, notes: &mut Notes) {
    let (subject, first) = (format!("the contract of '{}'", contract.root), contract.effective);
    let (mut previous, mut kept) = (ended.clone().without_amendments(), Vec::new());
    for total in restated_totals(contract, &previous).filter(|_| !keys.omits("clauses")) {
        notes.missing.insert(format!(
            "{subject} is renewed with clause {}, whose id was already charged or granted; give the clause a new `id` to \
             charge or grant it again, or its first `effective` date to continue it",
            total.id()
        ));
    }

    keep!(kept, keys, "", contract, previous, [extends, bill_to]);
    if ended.until == Some(first) {
        previous.clauses.retain(|clause| clause.heading().until.is_none_or(|until| first < until.after()));
        keep!(kept, keys, "", contract, previous, [name, stages, credit_order, clauses, agreements, pro_forma]);
        keep!(kept, keys, "", contract, previous, [features, caps, sharing]);
        if let Some(subscription) = running(ended, first).find(|_| keys.omits("subscriptions")) {
            notes.missing.insert(format!(
                "{subject} is renewed without `subscriptions`, but subscription {} ends with the previous version; list \
                 it with `from: {}` to renew it, or set `subscriptions: []`",
                subscription.id,
                first.start().date()
            ));
        }
    }
    notes.add_kept(&subject, &kept);
    contract.starts.take_if(|_| keys.omits("starts"));
}

/// The subscriptions that neither end before a cycle nor are cancelled.
fn running(contract: &ContractDocument, cycle: CycleId) -> impl Iterator<Item = &SubscriptionDocument> {
    let subscriptions = contract.subscriptions.iter().filter(|subscription| subscription.cancellation().is_none());
    subscriptions.filter(move |subscription| subscription.to.is_none_or(|end| end > cycle.start()))
}

fn complete_hierarchy(
    hierarchy: &mut HierarchyDocument,
    keys: &Keys<'_>,
    stored: &HierarchyDocument,
    notes: &mut Notes,
) {
    let mut kept = Vec::new();
    keep!(kept, keys, "", hierarchy, stored, [currency, payers]);
    keep!(kept, keys, "cycles/", hierarchy.cycles, stored.cycles, [close, grace, interim, day]);
    if keys.omits("cycles/zone") {
        keep!(kept, keys, "cycles/", hierarchy.cycles, stored.cycles, [zone, offsets]);
    }
    if keys.omits("groups") {
        hierarchy.groups.clone_from(&stored.groups);
    }

    if hierarchy.partial {
        let added =
            BTreeSet::from_iter(stored.accounts.iter().filter(|known| known.added_by_call).map(|known| &known.id));
        hierarchy.accounts.iter_mut().for_each(|account| account.added_by_call |= added.contains(&account.id));
    }

    let listed = BTreeSet::from_iter(hierarchy.accounts.iter().map(|account| &account.id));
    let keeps_all = keys.omits("accounts");
    let is_kept = |account: &&AccountDocument| (keeps_all || account.added_by_call) && !listed.contains(&account.id);
    let mut accounts = Vec::from_iter(stored.accounts.iter().filter(|_| !hierarchy.partial).filter(is_kept).cloned());
    let (payers, default_payer) = (BTreeSet::from_iter(hierarchy.payers()), stored.default_payer());
    if default_payer != hierarchy.default_payer() && payers.contains(&default_payer) {
        for account in accounts.iter_mut().filter(|account| !payers.contains(&account.id)) {
            account.payer.get_or_insert_with(|| default_payer.clone());
        }
    }
    let mut groups = BTreeSet::from_iter(hierarchy.groups.iter().cloned());
    let used = accounts.iter().filter_map(|account| account.group.clone());
    hierarchy.groups.extend(used.filter(|group| groups.insert(group.clone())));
    kept.extend(
        (!accounts.is_empty())
            .then(|| format!("{} that it omits", reckoner_sdk::wording::count(accounts.len(), "account"))),
    );
    hierarchy.accounts.append(&mut accounts);
    notes.add_kept(&format!("the hierarchy of '{}'", hierarchy.root), &kept);
}
