//! Reads who belongs to whom, hierarchies and their cycles.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_cluster::peers::history;
use reckoner_cluster::replica::billing;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::directory;
use reckoner_cluster::routing::roster::{self, Page, RosterQuery};
use reckoner_cluster::routing::shard_client::Freshness;
use reckoner_core::account::directory::Membership as DirectoryEntry;
use reckoner_core::account::tree::{self, Hierarchy as Tree};
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::shared_terms::SharedTerms;
use reckoner_raft::machine::Position;
use reckoner_rating::annual::year_terms::BilledTerms;
use reckoner_rating::invoicing::cycle::{CarryForward, Cycles, Inputs, post};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::{
    Account, AccountMembership, BalanceBefore, ContractText, DocumentsReply, DocumentsRequest, ListAccountsReply,
    ListAccountsRequest, Membership, PostedBefore, ResolveReply, ResolveRequest, Resolved, ShowAccountReply,
    ShowAccountRequest, Version, YearTerms,
};
use reckoner_shard::machine::customers::profiles::cycle_address::CycleAddress;
use reckoner_shard::machine::invoicing::fold_source::ExpectedPostings;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::{Blobs, CatalogueVersion, ContractVersion};
use reckoner_terms::balance::BalanceKey;

use crate::access::caller::Caller;
use crate::api::metering::counters;
use crate::api::wire;

/// Accounts of one question.
const RESOLVE_ACCOUNTS_MAX: usize = 1_000;

/// Answers the calls about accounts.
pub struct AccountReader<'a>(pub &'a Arc<Context>);

impl AccountReader<'_> {
    pub async fn resolve(&self, caller: &Caller, request: ResolveRequest) -> Result<ResolveReply, ApiError> {
        if request.accounts.len() > RESOLVE_ACCOUNTS_MAX {
            let asked = request.accounts.len();
            return Err(ApiError::invalid(format!(
                "the request asks for {asked} accounts, but the limit is {RESOLVE_ACCOUNTS_MAX}"
            )));
        }
        let ids: Vec<AccountId> =
            request.accounts.iter().map(|account| wire::account_in(account)).collect::<Result<_, _>>()?;
        let mut known = directory::memberships(self.0, &ids, request.fresh).await?;
        known.iter_mut().for_each(|all| all.retain(|own| caller.may_see(own.root.as_str())));
        let roots: BTreeSet<AccountId> = known.iter().flatten().map(|own| own.root.clone()).collect();
        let catalogues = roster::newest_catalogues(self.0, roots, request.fresh).await?;
        let mut accounts = Vec::with_capacity(ids.len());
        for (id, known) in ids.iter().zip(known) {
            let mut memberships = Vec::new();
            for DirectoryEntry { root, period } in known {
                memberships.push(Membership {
                    slot: u32::from(slot_of(root.as_str()).0),
                    from_ns: period.from.0,
                    until_ns: wire::until_out(period.until),
                    catalogue: catalogues.get(&root).cloned(),
                    customer: root.to_string(),
                });
            }
            accounts.push(Resolved { account: id.to_string(), memberships });
        }
        Ok(ResolveReply { accounts })
    }

    pub async fn list(&self, caller: &Caller, request: ListAccountsRequest) -> Result<ListAccountsReply, ApiError> {
        if !request.customer.is_empty() {
            caller.check_customer(&request.customer)?;
            return self.list_of(request).await;
        }
        self.search(caller, request, "").await
    }

    /// A page of the customers that match a query. All match an empty one.
    pub async fn search(
        &self,
        caller: &Caller,
        page: ListAccountsRequest,
        query: &str,
    ) -> Result<ListAccountsReply, ApiError> {
        if caller.is_confined() {
            self.list_own_roots(caller, page, query).await
        } else {
            self.list_roots(page, query).await
        }
    }

    pub async fn show(&self, caller: &Caller, request: ShowAccountRequest) -> Result<ShowAccountReply, ApiError> {
        let id = wire::account_in(&request.account)?;
        let known = directory::memberships(self.0, std::slice::from_ref(&id), true).await?;
        let mut roots: Vec<AccountId> = known.into_iter().flatten().map(|own| own.root).collect();
        roots.retain(|root| caller.may_see(root.as_str()));
        roots.dedup();
        if roots.is_empty() {
            let detail =
                format!("account '{id}' does not belong to any customer; apply a hierarchy that lists the account");
            return Err(ApiError::Refused(Refusal::new(Reason::UnknownAccount, detail)));
        }
        let epoch = self.0.meta.state().epoch();
        let (mut memberships, mut positions) = (Vec::new(), Vec::new());
        for root in roots {
            let (shard, read) = wire::read_of(self.0, &root, request.freshness).await?;
            positions.push(wire::position_out(shard, read.position, epoch));
            let Ok(tree) = read.view.hierarchy(&root) else { continue };
            let Some(account) = tree.account(&id) else { continue };
            let hierarchy = roster::hierarchy(self.0, &read.view, &root, shard)?;
            let at = running(&read.view, &root, self.0.clock.now())?;
            memberships.extend(
                account_out(&tree, account, at)
                    .into_iter()
                    .map(|account| AccountMembership { hierarchy: Some(hierarchy.clone()), account: Some(account) }),
            );
        }
        Ok(ShowAccountReply { memberships, positions })
    }

    /// Goes through the pages of all customers: neither a row nor a page token may name another's.
    async fn list_own_roots(
        &self,
        caller: &Caller,
        mut request: ListAccountsRequest,
        query: &str,
    ) -> Result<ListAccountsReply, ApiError> {
        let (rows, mut own) = (wire::page_rows(request.page_size), ListAccountsReply::default());
        request.page_size = u32::MAX;
        loop {
            let page = self.list_roots(request.clone(), query).await?;
            own.customers.extend(page.customers.into_iter().filter(|row| caller.may_see(&row.customer)));
            (own.positions, request.page_token) = (page.positions, page.next_page_token);
            if own.customers.len() > rows {
                own.customers.truncate(rows);
                own.next_page_token = own.customers[rows - 1].customer.clone();
            }
            if request.page_token.is_empty() || !own.next_page_token.is_empty() {
                return Ok(own);
            }
        }
    }

    async fn list_roots(&self, request: ListAccountsRequest, query: &str) -> Result<ListAccountsReply, ApiError> {
        let rows = wire::page_rows(request.page_size);
        let after = Some(&request.page_token).filter(|token| !token.is_empty());
        let after = after.map(|token| AccountId::new(token).map_err(|_| wire::no_token(token))).transpose()?;
        let epoch = self.0.meta.state().epoch();
        let fresh = |shard| wire::freshness_in(request.freshness, shard);
        let asked = RosterQuery {
            page: Some(Page { after, most: rows + 1, search: query.to_owned() }),
            ..RosterQuery::default()
        };
        let parts = roster::all(self.0, &asked, fresh).await?;
        let positions = parts.iter().map(|part| wire::position_out(part.shard, part.position, epoch)).collect();
        // Beyond the end of a shard's full page others may come between.
        let until = parts.iter().filter_map(|part| part.until.as_ref()).min();
        let found = parts.iter().flat_map(|part| part.rows.iter().map(move |row| (&row.root, part)));
        let mut found: Vec<(&AccountId, &roster::Part)> =
            found.filter(|(root, _)| until.is_none_or(|until| *root <= until)).collect();
        found.sort_by_key(|(root, _)| *root);
        let last = if found.len() > rows { Some(found[rows - 1].0) } else { until };
        let next_page_token = last.map_or_else(String::new, ToString::to_string);
        let mut wanted: BTreeMap<ShardId, (Vec<AccountId>, Position)> = BTreeMap::new();
        for (root, part) in found.into_iter().take(rows) {
            wanted.entry(part.shard).or_insert_with(|| (Vec::new(), part.position)).0.push(root.clone());
        }
        let mut hierarchies = Vec::new();
        for (shard, (roots, position)) in wanted {
            let asked = RosterQuery { roots, details: true, ..RosterQuery::default() };
            let part = roster::of(self.0, shard, &asked, Freshness::AtLeast(position.index)).await?;
            hierarchies.extend(part.rows.into_iter().filter_map(|row| Some(*row.hierarchy?)));
        }
        hierarchies.sort_by(|one, other| one.customer.cmp(&other.customer));
        Ok(ListAccountsReply { customers: hierarchies, accounts: Vec::new(), next_page_token, positions, etag: None })
    }

    pub(crate) async fn documents(&self, request: DocumentsRequest) -> Result<DocumentsReply, ApiError> {
        let root = wire::account_in(&request.customer)?;
        let cycle = wire::cycle_in(&request.cycle)?;
        let (shard, mut read) = wire::read_of(self.0, &root, request.freshness).await?;
        if let Some(cycle) = cycle {
            // Balances are told as they were then, so earlier cycles matter where they posted since.
            let needs_more = |carried: &CarryForward| carried.until > cycle || carried.posted_at >= Some(cycle.start());
            read.view = history::recalled(self.0, &read.view, &root, needs_more).await?;
        } else if let Some(first) = read.view.root(&root)?.row().first_archived_amendment().filter(|_| !request.recent)
        {
            read.view = history::recalled(self.0, &read.view, &root, |carried| carried.until > first).await?;
        }

        let tree = read.view.hierarchy(&root)?;
        let (catalogue, contracts): (_, Vec<_>) = match cycle {
            Some(cycle) => {
                let (catalogue, contract) = match billed_by(&read.view, &root, cycle)?.filter(|_| request.as_billed) {
                    Some(versions) => versions,
                    None => read.view.versions_of(&root, cycle)?,
                };
                (Some(catalogue), contract.into_iter().collect())
            }
            None => {
                let open = read.view.cycles(&root)?.open;
                let catalogue = read.view.versions_of(&root, open).ok().map(|(catalogue, _)| catalogue);
                (catalogue, read.view.contracts(&root)?.to_vec())
            }
        };
        let compiled = cycle.and(catalogue.as_ref()).and_then(|version| self.0.catalogues.catalogue(&version.hash));
        let terms = (contracts.first(), compiled.as_ref().map_or(&[][..], |catalogue| &catalogue.shared));
        let basis = cycle.map(|own| basis_of(&read.view, &root, (own, request.as_billed), terms));
        let contract_out = |contract: &ContractVersion| ContractText {
            version: Some(Version {
                name: root.to_string(),
                version: contract.version,
                hash: contract.hash.to_vec().into(),
            }),
            effective: contract.effective.to_string(),
            until: contract.until.map_or_else(String::new, |until| until.to_string()),
            json: contract.json().into_owned().into(),
        };

        // An open cycle is told as it stands now, unless it is asked for as its latest bill knew it.
        let cycles = read.view.cycles(&root)?;
        let is_live = cycle.is_some_and(|own| {
            own >= cycles.open && !(request.as_billed && cycles.rated_documents(own).next().is_some())
        });
        let archived = match cycle.filter(|_| !is_live) {
            Some(cycle) => counters::billed_counters(self.0, &read.view, &root, cycle).await?,
            None => None,
        };
        let then = cycle.map(|cycle| (cycle, if is_live { (*cycles).clone() } else { cycles.as_billed(cycle) }));
        let mut balances = then.as_ref().map(|(cycle, then)| then.balances_before(*cycle)).unwrap_or_default();
        let drawn_later = then.as_ref().map(|(cycle, then)| read.view.drawn_later(&root, then, *cycle));
        let drawn_later = drawn_later.transpose()?.unwrap_or_default();
        let balances_out = |balances: &BTreeMap<BalanceKey, Money>| {
            balances
                .iter()
                .map(|(name, used)| BalanceBefore { name: name.to_string(), used: used.to_string() })
                .collect()
        };
        let catalogue_out = |version: u64, hash: Hash| Version {
            name: tree.catalogue.to_string(),
            version: u32::try_from(version).unwrap_or(u32::MAX),
            hash: hash.to_vec().into(),
        };
        let mut year_terms = Vec::new();
        if let Some((cycle, then)) = &then {
            for BilledTerms { first, inputs, brought } in then.billed_terms(*cycle) {
                year_terms.push(YearTerms {
                    catalogue: Some(catalogue_out(inputs.catalogue_version, inputs.catalogue_hash)),
                    brought: balances_out(&brought),
                    first: first.to_string(),
                });
            }
        }

        // An estimate counts on the bills that come before it.
        if let Some(cycle) = cycle.filter(|_| is_live) {
            for ExpectedPostings { version, terms } in billing::expected(self.0, &read.view, &root, cycle).await? {
                terms.brought.iter().for_each(|(balance, amount)| post(&mut balances, balance, *amount));
                year_terms.push(YearTerms {
                    catalogue: Some(catalogue_out(version, terms.catalogue.hash)),
                    brought: balances_out(&terms.brought),
                    first: terms.first.to_string(),
                });
            }
        }
        let refunds = cycle.into_iter().flat_map(|cycle| cycles.refunds_of(cycle)).filter_map(|(run, refund)| {
            let posted = balances_out(&cycles.posted_before(run?));
            Some(PostedBefore { body_hash: refund.body_hash.to_vec().into(), posted })
        });
        let refunds = refunds.collect();
        let (view, own, name) = (read.view.clone(), tree.clone(), root.clone());
        let (hierarchy, counters) = workers::run(self.0.workers.as_ref(), move || {
            let counters = match (archived, cycle) {
                (Some(bytes), _) => bytes,
                (None, Some(cycle)) => view.packed(&name, cycle)?.into(),
                (None, None) => bytes::Bytes::new(),
            };
            let mut hierarchy = own.document(cycle);
            hierarchy.accounts.retain(|_| !request.without_accounts);
            Ok::<_, ApiError>((hierarchy.canonical(), counters))
        })
        .await
        .map_err(|lost| ApiError::unavailable(lost.to_string()))??;
        Ok(DocumentsReply {
            etag: cycle.is_none().then(|| read.view.etag(&root)).transpose()?,
            hierarchy: hierarchy.into(),
            counters,
            contracts: contracts.iter().map(contract_out).collect(),
            catalogue: catalogue.map(|version| catalogue_out(version.version, version.hash)),
            position: Some(wire::position_out(shard, read.position, self.0.meta.state().epoch())),
            balances: balances_out(&balances),
            drawn_later: balances_out(&drawn_later),
            year_terms,
            refunds,
            basis: basis.transpose()?.unwrap_or_default().into(),
        })
    }

    async fn list_of(&self, request: ListAccountsRequest) -> Result<ListAccountsReply, ApiError> {
        let root = wire::account_in(&request.customer)?;
        let (rows, after) = (wire::page_rows(request.page_size), request.page_token.as_str());
        let (shard, read) = wire::read_of(self.0, &root, request.freshness).await?;
        let tree = read.view.hierarchy(&root)?;
        let at = running(&read.view, &root, self.0.clock.now())?;

        // The token is the last id of the page before, so accounts that are added meanwhile move no page.
        let rest = &tree.accounts()[tree.accounts().partition_point(|account| account.id.as_str() <= after)..];
        let page = rest.iter().take(rows);
        Ok(ListAccountsReply {
            etag: request.page_token.is_empty().then(|| read.view.etag(&root)).transpose()?,
            customers: vec![roster::hierarchy(self.0, &read.view, &root, shard)?],
            accounts: page.flat_map(|account| account_out(&tree, account, at)).collect(),
            next_page_token: if rest.len() > rows { rest[rows - 1].id.to_string() } else { String::new() },
            positions: vec![wire::position_out(shard, read.position, self.0.meta.state().epoch())],
        })
    }
}

/// The cycle whose payers and groups are shown: the calendar's, unless the hierarchy begins later.
fn running(view: &View, root: &AccountId, now: Timestamp) -> Result<CycleId, ApiError> {
    let cycles = view.cycles(root)?;
    Ok(cycles.calendar.cycle_at(now).max(cycles.open))
}

/// What the latest interim bills of a cycle were made by; `None` where it has none.
fn billed_by(
    view: &View,
    root: &AccountId,
    cycle: CycleId,
) -> Result<Option<(CatalogueVersion, Option<ContractVersion>)>, ApiError> {
    let (tree, cycles) = (view.hierarchy(root)?, view.cycles(root)?);
    let Some(inputs) = interim_inputs(&cycles, cycle) else { return Ok(None) };
    let versions = view.catalogues.get(&tree.catalogue).map_or(&[][..], Vec::as_slice);
    let catalogue = versions.iter().find(|version| version.hash == inputs.catalogue_hash).cloned();
    let number = inputs.contract.as_ref().map(|(version, _)| *version);
    let contract = view.contracts(root)?.iter().find(|contract| Some(contract.version) == number).cloned();
    Ok(catalogue.map(|catalogue| (catalogue, contract)))
}

/// The inputs of a cycle's latest bills, if those are interim ones. Its close may have had nothing to add.
fn interim_inputs(cycles: &Cycles, cycle: CycleId) -> Option<&Inputs> {
    let runs = cycles.bills_of(cycle).map(|(run, _)| run).filter(|run| run.is_none_or(|run| run.cause.rates_cycle()));
    runs.last()?.filter(|run| run.interim).map(|run| &run.inputs)
}

/// The JSON of the facts that select a cycle's shared terms.
fn basis_of(
    view: &View,
    root: &AccountId,
    (cycle, as_billed): (CycleId, bool),
    (contract, shared): (Option<&ContractVersion>, &[SharedTerms]),
) -> Result<Vec<u8>, ApiError> {
    let row = view.root(root)?.row();
    let cut = row.cycles.find(cycle).map(|cut| &*cut.inputs);
    let fixed = interim_inputs(&row.cycles, cycle).filter(|_| as_billed).or(cut);
    let own = contract.and_then(|version| version.document().ok());
    let current = || row.address_in(cycle, Rules::of(view.machine), shared);
    let basis = row.terms_basis(own.as_ref(), &fixed.map_or_else(current, CycleAddress::of_inputs));
    Ok(serde_json::to_vec(&basis).expect("a basis is always JSON"))
}

/// One row a period of membership.
fn account_out(tree: &Tree, account: &tree::Account, at: CycleId) -> Vec<Account> {
    let row = |from_ns, until_ns| Account {
        id: account.id.to_string(),
        payer: tree.payer_at(account, at).to_string(),
        group: tree.group_at(account, at).map_or_else(String::new, |group| group.to_string()),
        from_ns,
        until_ns,
    };
    match account.periods() {
        None => vec![row(None, None)],
        Some(periods) => {
            periods.iter().map(|period| row(wire::from_out(period.from), wire::until_out(period.until))).collect()
        }
    }
}
