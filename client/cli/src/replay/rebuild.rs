//! The steps that rebuild one customer. Each is safe to repeat, so an interrupted run can start again.

use std::collections::BTreeMap;
use std::time::Duration;

use prost::Message as _;
use reckoner_core::account::document::{AccountDocument, Close, HierarchyDocument, Interim};
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_files::documents::Document;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{BillCount, ContinueBillIdsRequest, LoadCountersRequest};
use reckoner_shard::machine::encoding::wire_state::{Archive, ArchivedSeries};
use reckoner_shard::machine::invoicing::archive::ARCHIVE_FORMAT;
use reckoner_terms::document::ContractDocument;

use super::state::CustomerState;

/// A request is filled up to this size, which is half of the limit.
const PART_BYTES: usize = 1 << 20;

/// Applies one document and waits until the cluster has it.
pub async fn apply(client: &Client, document: &Document) -> Result<(), Error> {
    let job = client.apply(&uuid::Uuid::now_v7().to_string(), vec![document.wire("")]).await?.job;
    let deadline = tokio::time::Instant::now() + client.config().deadline;
    let title = format!("{} {}", document.kind(), document.name());
    loop {
        let reply = client.job(&job, Duration::from_secs(1)).await?;
        match reply.state.as_str() {
            "done" => return Ok(()),
            "running" if tokio::time::Instant::now() < deadline => (),
            "running" => {
                return Err(Error::unavailable(format!("{title} is still being applied; run the command again")));
            }
            _ => {
                let why = reply.steps.iter().find_map(|step| step.refusal.as_ref()).map_or("", |own| &own.detail);
                return Err(Error::invalid(format!("{title} was rejected: {why}")));
            }
        }
    }
}

/// Keeps the cluster from billing by itself while cycles are loaded.
pub fn closed_by_hand(mut hierarchy: HierarchyDocument) -> HierarchyDocument {
    (hierarchy.cycles.close, hierarchy.cycles.interim) = (Close::Manual, Interim::default());
    hierarchy
}

/// A customer in the cluster that takes it over.
pub struct Rebuild<'a> {
    pub state: CustomerState<'a>,
    /// The oldest open cycle, once the cluster has the customer.
    pub open: Option<CycleId>,
    hierarchy: Option<HierarchyDocument>,
    /// The last version for each first cycle.
    contracts: BTreeMap<CycleId, Vec<u8>>,
}

impl<'a> Rebuild<'a> {
    pub async fn begin(client: &'a Client, customer: &'a AccountId) -> Result<Rebuild<'a>, Error> {
        let state = CustomerState { client, customer };
        let mut rebuild =
            Rebuild { state, open: state.open_cycle().await?, hierarchy: None, contracts: BTreeMap::new() };
        if rebuild.open.is_some() {
            let documents = client.recent_documents(customer).await?;
            rebuild.hierarchy = HierarchyDocument::from_json(&documents.hierarchy).ok();
            let versions =
                documents.contracts.iter().filter_map(|own| Some((own.effective.parse().ok()?, own.json.to_vec())));
            rebuild.contracts = versions.collect();
        }
        Ok(rebuild)
    }

    /// The hierarchy that the cluster has.
    pub fn hierarchy(&self) -> Option<&HierarchyDocument> {
        self.hierarchy.as_ref()
    }

    pub fn is_closed(&self, cycle: CycleId) -> bool {
        self.open.is_some_and(|open| cycle < open)
    }

    /// Gives the accounts their payers and groups from a cycle on.
    pub async fn put_hierarchy(&mut self, mut document: HierarchyDocument, since: CycleId) -> Result<(), Error> {
        let stored = Hierarchy::create(&document).document(None);
        if self.hierarchy.as_ref() == Some(&stored) {
            return Ok(());
        }

        // A payer without a row would change in the current month.
        for id in document.payers().into_iter().chain([document.root.clone()]) {
            if document.accounts.iter().all(|own| own.id != id) {
                document.accounts.push(AccountDocument::new(id));
            }
        }
        document.accounts.iter_mut().for_each(|own| own.since = Some(since));
        apply(self.state.client, &Document::Hierarchy(Box::new(document))).await?;
        self.open = self.open.or(Some(stored.cycles.first));
        self.hierarchy = Some(stored);
        Ok(())
    }

    /// Makes a version govern from a cycle on.
    pub async fn put_contract(&mut self, document: &ContractDocument, from: CycleId) -> Result<(), Error> {
        let canonical = document.canonical();
        if self.contracts.range(..=from).next_back().is_none_or(|(_, own)| *own != canonical) {
            apply(self.state.client, &Document::Contract(Box::new(document.clone()))).await?;
            self.contracts.insert(from, canonical);
        }
        Ok(())
    }

    /// Sets counters of an open cycle. `replace` first removes all usage of the cycle, which must be in shadow.
    pub async fn load(&self, cycle: CycleId, series: Vec<ArchivedSeries>, mut replace: bool) -> Result<(), Error> {
        let (customer, mut series) = (self.state.customer.to_string(), series.into_iter().peekable());
        while replace || series.peek().is_some() {
            let (mut part, mut bytes) = (Vec::new(), 0);
            while let Some(next) = series.next_if(|own| bytes == 0 || bytes + own.encoded_len() <= PART_BYTES) {
                bytes += next.encoded_len();
                part.push(next);
            }
            let archive =
                Archive { format: ARCHIVE_FORMAT, root: customer.clone(), cycle: cycle.ordinal(), series: part };
            let request =
                LoadCountersRequest { customer: customer.clone(), archive: archive.encode_to_vec().into(), replace };
            self.state.client.load_counters(request).await?;
            replace = false;
        }
        Ok(())
    }

    /// Bills the oldest open cycle in shadow, with exactly these counters.
    pub async fn close(&mut self, cycle: CycleId, series: Vec<ArchivedSeries>) -> Result<(), Error> {
        self.load(cycle, series, true).await?;
        if self.state.client.close(self.state.customer, cycle).await?.state != "issued" {
            return Err(Error::unavailable(format!("cycle {cycle} is still being billed; run the command again")));
        }
        self.open = Some(cycle.next());
        Ok(())
    }

    /// Makes each payer's next bill id follow the source's last one.
    pub async fn continue_bill_ids(&self, counts: &BTreeMap<String, u32>) -> Result<(), Error> {
        let counts = counts.iter().map(|(payer, count)| BillCount { payer: payer.clone(), count: *count }).collect();
        let request = ContinueBillIdsRequest { customer: self.state.customer.to_string(), counts };
        self.state.client.continue_bill_ids(request).await.map(drop)
    }
}
