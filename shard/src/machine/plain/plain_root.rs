//! A plain customer: one account, on terms that it shares with many. It is a row of 96 bytes, from which its
//! hierarchy, its contract and its cycles follow. All its issued cycles are in pages of history.
//!
//! Its first special fact makes it an exception with a [`RootRow`], for good. Readers cannot tell the two apart.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::account::document::{Close, Grace};
use crate::account::tree::Hierarchy;
use crate::base::hash::Hash;
use crate::base::id::{AccountId, CatalogueName};
use crate::base::time::{CycleId, DAY, Timestamp};
use crate::billing::invoicing::cycle::{CarryForward, Chain, CutCycle, Cycles, Inputs, Phase};
use crate::contract::standard::StandardContract;
use crate::machine::customers::root_row::{AutomaticBills, ContractVersion, NO_DOCUMENT, RootRow};

/// In place of the hash of a record that a close by slot stored. A cycle has one such record, so its month names it.
pub(in crate::machine) const PLAIN_RECORD: Hash = [0; 32];

/// The terms that plain customers share.
#[derive(Debug, PartialEq, Eq)]
pub struct Profile {
    /// Of all other fields.
    pub hash: Hash,
    pub catalogue: CatalogueName,
    pub close: Close,
    pub grace: Grace,
    pub contract: Option<StandardContract>,
    /// As [`ContractVersion::stages`]; 0 without a contract.
    pub stages: u32,
}

/// The profiles in use, so that each is in memory once.
#[derive(Debug, Default)]
pub(in crate::machine) struct Profiles(BTreeMap<Hash, Arc<Profile>>);

impl Profiles {
    pub fn share(
        &mut self,
        catalogue: CatalogueName,
        (close, grace): (Close, Grace),
        contract: Option<StandardContract>,
        stages: u32,
    ) -> Arc<Profile> {
        let text = contract.as_ref().map_or("", StandardContract::text);
        let hash = profile_hash(&catalogue, (close, grace), text.as_bytes(), stages);
        if !self.0.contains_key(&hash) && self.0.len().is_power_of_two() {
            self.0.retain(|_, known| Arc::strong_count(known) > 1);
        }
        let new = || Arc::new(Profile { hash, catalogue, close, grace, contract, stages });
        self.0.entry(hash).or_insert_with(new).clone()
    }

    pub fn get(&self, hash: &Hash) -> Option<Arc<Profile>> {
        self.0.get(hash).cloned()
    }
}

/// `contract` is the canonical form, and empty for none.
pub(in crate::machine) fn profile_hash(
    catalogue: &CatalogueName,
    terms: (Close, Grace),
    contract: &[u8],
    stages: u32,
) -> Hash {
    let head = format!("{catalogue}\n{}\n{}\n{stages}\n", terms.0 == Close::Manual, terms.1.hours);
    *blake3::Hasher::new().update(head.as_bytes()).update(contract).finalize().as_bytes()
}

/// What one entry fixed for all plain customers that it cut on one catalogue version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PlainCut {
    pub index: u64,
    pub at: Timestamp,
    pub machine: u32,
    pub catalogue_version: u64,
    pub catalogue_hash: Hash,
}

/// One plain customer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlainRoot {
    pub name: AccountId,
    pub profile: Arc<Profile>,
    /// Number of its catalogue in the slot.
    pub catalogue: u16,
    /// Its first cycle, and the day in it on which it begins, from 1.
    pub first: CycleId,
    pub day: u8,
    /// The oldest cycle that is not issued.
    pub until: CycleId,
    /// Of that cycle, while its bill is being made.
    pub cut: Option<Arc<PlainCut>>,
    /// Its bills so far, and the hash of the last one.
    pub bills: u32,
    pub last_bill: Hash,
    /// As in [`RootRow`].
    pub series: u32,
    pub newest: u32,
}

impl PlainRoot {
    /// The oldest cycle that is not cut.
    pub fn open(&self) -> CycleId {
        if self.cut.is_some() { self.until.next() } else { self.until }
    }

    pub fn since(&self) -> Timestamp {
        Timestamp(self.first.start().0 + i64::from(self.day - 1) * DAY)
    }

    pub fn hierarchy(&self) -> Hierarchy {
        let Profile { catalogue, close, grace, .. } = &*self.profile;
        Hierarchy::single(&self.name, catalogue, self.first, *close, *grace)
    }

    pub fn contract(&self) -> Option<ContractVersion> {
        let standard = self.profile.contract.as_ref()?;
        let document = standard.filled(&self.name, self.since());
        Some(ContractVersion {
            version: 1,
            hash: *blake3::hash(&document).as_bytes(),
            effective: self.first,
            until: standard.until,
            document: document.into(),
            stages: self.profile.stages,
            automatic: AutomaticBills::default(),
        })
    }

    pub fn cycles(&self) -> Cycles {
        self.cycles_under(self.cut.as_ref().and_then(|_| self.contract()).as_ref())
    }

    /// The customer in full.
    pub fn row(&self) -> RootRow {
        let contract = self.contract();
        RootRow {
            hierarchy: Arc::new(self.hierarchy()),
            document: NO_DOCUMENT,
            catalogue: self.catalogue,
            cycles: Arc::new(self.cycles_under(contract.as_ref())),
            contracts: Arc::new(contract.into_iter().collect()),
            jobs: Arc::default(),
            series: self.series,
            newest: self.newest,
            halted: None,
            plain_until: self.until,
        }
    }

    fn cycles_under(&self, contract: Option<&ContractVersion>) -> Cycles {
        let (cycle, latest) = (self.until, PLAIN_RECORD);
        let mut cycles = Cycles { open: self.open(), ..Cycles::new(self.first) };
        if cycle > self.first {
            let (balances, ladder_postings) = Default::default();
            let carried = CarryForward { until: cycle, latest, balances, ladder_postings, posted_at: None };
            cycles.carried = Some(Arc::new(carried));
        }
        if self.bills > 0 {
            cycles.chains.insert(self.name.clone(), Chain { count: self.bills.into(), last: self.last_bill });
        }

        let Some(cut) = &self.cut else { return cycles };
        let contract = contract.filter(|own| own.until.is_none_or(|until| cycle < until));
        cycles.cut = vec![CutCycle {
            cycle,
            index: cut.index,
            at: cut.at,
            ended_grace: cut.at.0 < cycle.end().0.saturating_add(self.profile.grace.nanoseconds()),
            inputs: Arc::new(Inputs {
                catalogue_version: cut.catalogue_version,
                catalogue_hash: cut.catalogue_hash,
                contract: contract.map(|own| (own.version, own.hash)),
                machine: cut.machine,
            }),
            postings: Vec::new(),
            phase: Phase::Closing,
            late_archives: Vec::new(),
        }];
        cycles
    }
}
