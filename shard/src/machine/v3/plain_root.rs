//! A plain customer: one payer, on terms that it shares with many. Its hierarchy, its contract and its cycles follow
//! from a short row. All its issued cycles are in pages of history. Balances and documents of its own are in
//! [`super::plain_extras`].

use std::borrow::Cow;
use std::sync::Arc;

use reckoner_core::account::document::{Close, Grace};
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, CatalogueName, WaveName};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::parties::location::Location;
use reckoner_core::parties::residence::Residence;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::invoicing::cycle::{CarryForward, Chain, CutCycle, Cycles, Inputs, Late, Phase};
use reckoner_terms::clauses::agreement::Agreements;
use reckoner_terms::standard::StandardContract;

use super::plain_extras::{OwnDocuments, PlainExtras, pack_carried, unpack_carried};
use crate::machine::customers::contract_version::ContractVersion;
use crate::machine::record::root_row::{NO_DOCUMENT, RootRow, starts_in_shadow};
use crate::machine::record::template::Template;

/// The terms that plain customers share.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Profile {
    /// Of all other fields.
    pub hash: Hash,
    pub catalogue: CatalogueName,
    pub close: Close,
    pub grace: Grace,
    pub wave: Option<WaveName>,
    pub template: Option<Arc<Template>>,
}

impl Profile {
    pub fn new(
        catalogue: CatalogueName,
        (close, grace, wave): (Close, Grace, Option<WaveName>),
        template: Option<Arc<Template>>,
    ) -> Arc<Profile> {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&template.as_ref().map_or(Hash::default(), |template| template.hash));
        hasher.update(&[u8::from(close == Close::Manual)]).update(&grace.hours.to_le_bytes());
        hasher.update(catalogue.as_str().as_bytes()).update(b"\n");
        let hash = hasher.update(wave.as_ref().map_or("", WaveName::as_str).as_bytes()).finalize().into();
        Arc::new(Profile { hash, catalogue, close, grace, wave, template })
    }

    pub fn contract(&self) -> Option<&StandardContract> {
        self.template.as_ref().map(|template| &*template.contract)
    }

    pub fn stages(&self) -> u32 {
        self.template.as_ref().map_or(0, |template| template.stages)
    }
}

/// What one entry fixed for all plain customers that it cut on one catalogue version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PlainCut {
    pub index: u64,
    pub at: Timestamp,
    pub machine: u32,
    pub catalogue_version: u64,
    pub catalogue_hash: Hash,
    /// As [`Inputs::is_shadow`].
    pub is_shadow: bool,
}

impl PlainCut {
    /// The versions of a customer with that version and hash of a contract.
    pub(super) fn inputs(&self, contract: Option<(u32, Hash)>, plain: &PlainRoot) -> Inputs {
        let PlainCut { catalogue_version, catalogue_hash, machine, is_shadow, .. } = *self;
        let (residence, location) = (plain.residence, plain.location().clone());
        Inputs {
            catalogue_version,
            catalogue_hash,
            contract,
            residence,
            location,
            bill_to: Vec::new(),
            machine,
            is_shadow,
        }
    }
}

/// One plain customer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PlainRoot {
    pub name: AccountId,
    pub profile: Arc<Profile>,
    /// Number of its catalogue in the slot.
    pub catalogue: u16,
    /// Its first cycle, and the day in it on which it begins, from 1.
    pub first: CycleId,
    pub day: u8,
    /// As in [`RootRow`]. It does not change while a cycle is cut.
    pub residence: Residence,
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
    pub extras: Option<Arc<PlainExtras>>,
}

impl PlainRoot {
    /// The inverse of [`PlainRoot::row`].
    pub fn of(row: &RootRow) -> PlainRoot {
        let (Hierarchy { root, catalogue, first, close, grace, wave, .. }, cycles) = (&*row.hierarchy, &row.cycles);
        let template = row.contracts.first().and_then(ContractVersion::template);
        let cut = cycles.cut.last().map(|CutCycle { index, at, inputs, .. }| {
            let Inputs { machine, catalogue_version, catalogue_hash, is_shadow, .. } = **inputs;
            Arc::new(PlainCut { index: *index, at: *at, machine, catalogue_version, catalogue_hash, is_shadow })
        });
        let chain = cycles.chains.get(root).cloned().unwrap_or_default();
        let late = |is_due: bool| cycles.late.values().filter(|late| late.due == is_due).map(|late| late.records).sum();

        let hierarchy = Some(row.hierarchy.clone()).filter(|hierarchy| !hierarchy.is_bare());
        let (document, jobs, past_grants) = (row.document, row.jobs.clone(), row.past_grants.clone());
        let contracts = row.contracts[usize::from(template.is_some())..].to_vec();
        let has_documents = hierarchy.is_some()
            || document != NO_DOCUMENT
            || !jobs.is_empty()
            || !contracts.is_empty()
            || !past_grants.as_bytes().is_empty();
        let extras = PlainExtras {
            carried: cycles.carried.as_deref().map(pack_carried).unwrap_or_default(),
            late: late(false),
            late_due: late(true),
            documents: has_documents
                .then(|| Arc::new(OwnDocuments { hierarchy, document, jobs, contracts, past_grants })),
            location: row.location.clone(),
        };
        PlainRoot {
            name: root.clone(),
            profile: Profile::new(catalogue.clone(), (*close, *grace, wave.clone()), template.cloned()),
            catalogue: row.catalogue,
            first: *first,
            day: row.start_day,
            residence: row.residence,
            until: cycles.closing().unwrap_or(cycles.open),
            cut,
            bills: chain.count as u32,
            last_bill: chain.last,
            series: row.series,
            newest: row.newest,
            extras: (extras != PlainExtras::default()).then(|| Arc::new(extras)),
        }
    }

    /// The oldest cycle that is not cut.
    pub fn open(&self) -> CycleId {
        if self.cut.is_some() { self.until.next() } else { self.until }
    }

    pub fn since(&self) -> Timestamp {
        Timestamp(self.first.start().0 + i64::from(self.day - 1) * DAY)
    }

    pub fn hierarchy(&self) -> Hierarchy {
        let Profile { catalogue, close, grace, wave, .. } = &*self.profile;
        let single = || Hierarchy::single(&self.name, catalogue, self.first, *close, *grace).in_wave(wave.clone());
        self.own_hierarchy().map_or_else(single, |own| Hierarchy::clone(own))
    }

    pub fn wave(&self) -> Option<&WaveName> {
        self.own_hierarchy().map_or(&self.profile.wave, |own| &own.wave).as_ref()
    }

    /// Whether its next close gives a shadow bill under a catalogue version.
    pub(super) fn starts_in_shadow(&self, catalogue: impl FnOnce() -> Option<Arc<Catalogue>>) -> bool {
        match self.own_hierarchy() {
            Some(own) => starts_in_shadow(own, self.until, catalogue),
            None => self.profile.wave.is_some() && catalogue().is_none_or(|own| own.is_shadow(self.wave())),
        }
    }

    pub fn documents(&self) -> Option<&OwnDocuments> {
        self.extras.as_ref()?.documents.as_deref()
    }

    pub(in crate::machine) fn location(&self) -> &Location {
        self.extras.as_ref().map_or(Location::NONE, |extras| &extras.location)
    }

    pub(in crate::machine) fn set_location(&mut self, location: Location) {
        if *self.location() != location {
            self.change_extras(|extras| extras.location = location);
        }
    }

    /// Cuts its oldest open cycle. Late usage of the cycle before is then due for its correction.
    pub(super) fn set_cut(&mut self, cut: Arc<PlainCut>) {
        self.cut = Some(cut);
        if self.late() > 0 {
            self.change_extras(|extras| extras.late_due = std::mem::take(&mut extras.late));
        }
    }

    pub(super) fn late(&self) -> u64 {
        self.extras.as_ref().map_or(0, |extras| extras.late)
    }

    pub(in crate::machine) fn late_due(&self) -> u64 {
        self.extras.as_ref().map_or(0, |extras| extras.late_due)
    }

    pub(super) fn packed_carried(&self) -> &[u8] {
        self.extras.as_ref().map_or(&[], |extras| &extras.carried)
    }

    /// The balances before its oldest cycle that is not issued.
    pub(super) fn carried(&self) -> CarryForward {
        unpack_carried(self.packed_carried(), self.until).expect("it was checked when it was stored or read")
    }

    /// Changes its extras, and drops them if nothing is left.
    pub(in crate::machine) fn change_extras<T>(&mut self, change: impl FnOnce(&mut PlainExtras) -> T) -> T {
        let result = change(Arc::make_mut(self.extras.get_or_insert_default()));
        self.extras.take_if(|extras| **extras == PlainExtras::default());
        result
    }

    /// `None` where it has one account.
    pub fn own_hierarchy(&self) -> Option<&Arc<Hierarchy>> {
        self.documents()?.hierarchy.as_ref()
    }

    /// Whether its bills depend on more than its profile.
    pub(super) fn has_own_terms(&self) -> bool {
        self.documents().is_some_and(|own| own.hierarchy.is_some() || !own.contracts.is_empty())
    }

    /// The contract version of its own that has replaced the standard one by a cycle. It may have ended.
    pub(super) fn own_contract_at(&self, cycle: CycleId) -> Option<&ContractVersion> {
        self.documents()?.contracts.iter().rfind(|version| version.effective <= cycle)
    }

    /// The billing rules of its cut cycle.
    pub(super) fn cut_rules(&self) -> Rules {
        Rules::of(self.cut.as_ref().expect("only a customer that is cut has bills").machine)
    }

    /// The standard contract, if any of its terms apply to the cut cycle.
    pub(super) fn lasting_standard(&self, rules: Rules) -> Option<&StandardContract> {
        let lasts = |until: CycleId| self.until < until || rules.taxes_outlast_contracts;
        self.profile.contract().filter(|standard| standard.until.is_none_or(lasts))
    }

    /// The agreements of the contract that governs a cycle.
    pub(super) fn agreements(&self, cycle: CycleId) -> Cow<'_, Agreements> {
        match self.own_contract_at(cycle) {
            Some(own) if own.has_ended(cycle) => Cow::Borrowed(Agreements::NONE),
            Some(own) => Cow::Owned(own.agreements()),
            None => {
                let standard = self.profile.contract().filter(|own| own.until.is_none_or(|end| cycle < end));
                Cow::Borrowed(standard.map_or(Agreements::NONE, |own| &own.agreements))
            }
        }
    }

    /// Its standard contract, filled in.
    pub fn contract(&self) -> Option<ContractVersion> {
        Some(self.profile.template.as_ref()?.version(&self.name, self.first, self.day))
    }

    pub fn cycles(&self) -> Cycles {
        self.cycles_under(self.cut.as_ref().and_then(|_| self.contract()).as_ref())
    }

    /// The customer in full.
    pub fn row(&self) -> RootRow {
        let (contract, documents) = (self.contract(), self.documents());
        let later = documents.into_iter().flat_map(|own| own.contracts.iter().cloned());
        RootRow {
            hierarchy: self.own_hierarchy().cloned().unwrap_or_else(|| Arc::new(self.hierarchy())),
            document: documents.map_or(NO_DOCUMENT, |own| own.document),
            catalogue: self.catalogue,
            cycles: Arc::new(self.cycles_under(contract.as_ref())),
            contracts: Arc::new(contract.into_iter().chain(later).collect()),
            jobs: documents.map(|own| own.jobs.clone()).unwrap_or_default(),
            series: self.series,
            newest: self.newest,
            halted: None,
            plain_until: self.until,
            is_imported: documents.is_some(),
            start_day: self.day,
            past_grants: documents.map(|documents| documents.past_grants.clone()).unwrap_or_default(),
            residence: self.residence,
            location: self.location().clone(),
            earlier_addresses: Vec::new(),
        }
    }

    /// `contract` is the standard one.
    fn cycles_under(&self, contract: Option<&ContractVersion>) -> Cycles {
        let cycle = self.until;
        let mut cycles = Cycles { open: self.open(), ..Cycles::new(self.first) };
        if cycle > self.first {
            let carried = self.carried();
            cycles.balances = carried.balances.clone();
            cycles.balances.retain(|_, amount| !amount.is_zero());
            cycles.carried = Some(Arc::new(carried));
        }
        if let Some(extras) = &self.extras {
            let late = [(self.open().previous(), extras.late, false), (cycle.previous(), extras.late_due, true)];
            let late = late.into_iter().filter(|(_, records, _)| *records > 0);
            cycles.late.extend(late.map(|(cycle, records, due)| (cycle, Late { records, due })));
        }
        if self.bills > 0 {
            cycles.chains.insert(self.name.clone(), Chain { count: self.bills.into(), last: self.last_bill });
        }

        let Some(cut) = &self.cut else { return cycles };
        let contract =
            self.own_contract_at(cycle).or(contract).filter(|version| version.lasts(cycle, self.cut_rules()));
        cycles.cut = vec![CutCycle {
            cycle,
            index: cut.index,
            at: cut.at,
            ended_grace: cut.at.0 < cycle.end().0.saturating_add(self.profile.grace.nanoseconds()),
            inputs: Arc::new(cut.inputs(contract.map(|own| (own.version, own.hash)), self)),
            postings: Vec::new(),
            phase: Phase::Closing,
            late_archives: Vec::new(),
        }];
        cycles
    }
}
