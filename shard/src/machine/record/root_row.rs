//! A decoded customer, with its contracts and cycles, and the versions that govern a cycle of it.

use std::collections::VecDeque;
use std::sync::Arc;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::parties::location::Location;
use reckoner_core::parties::residence::Residence;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::series::NONE;
use reckoner_rating::invoicing::billing_run::Plan;
use reckoner_rating::invoicing::cycle::Cycles;
use reckoner_terms::changes::past_grants::PastGrants;

use crate::machine::command::CatalogueVersion;
use crate::machine::customers::contract_version::ContractVersion;

/// In place of the hash of a hierarchy's document, where no document says what it is now.
pub(in crate::machine) const NO_DOCUMENT: Hash = [0; 32];

/// The encoded size of a bill, a posting or a balance, roughly.
const ITEM_BYTES: usize = 200;

/// Looks a compiled catalogue up by its hash.
pub(in crate::machine) type CompiledCatalogue<'a> = &'a dyn Fn(&Hash) -> Option<Arc<Catalogue>>;

/// One hierarchy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RootRow {
    pub hierarchy: Arc<Hierarchy>,
    /// Hash of the latest document.
    pub document: Hash,
    /// Number of its catalogue in the slot.
    pub catalogue: u16,
    pub contracts: Arc<Vec<ContractVersion>>,
    pub cycles: Arc<Cycles>,
    /// Jobs done, oldest first, by the first half of their hash.
    pub jobs: Arc<VecDeque<[u8; 16]>>,
    /// Series of all its accounts. Counted from the table, not stored.
    pub series: u32,
    /// The newest of its members in the table, the start of a chain. Found from the table, not stored.
    pub newest: u32,
    /// The entry at which an error of the program halted it ([`crate::machine::halted`]).
    pub halted: Option<u64>,
    /// Cycles before this one were closed in bulk by machine version 3 or earlier.
    pub plain_until: CycleId,
    /// It was imported or has signed up. See [`RootRow::was_imported`].
    pub is_imported: bool,
    /// The day on which it starts, counted from 1 in the month that names its first cycle.
    pub start_day: u8,
    /// Copied from the customer's profile.
    pub residence: Residence,
    pub location: Location,
    /// Oldest first. Those that no open cycle has any more may still be listed.
    pub earlier_addresses: Vec<EarlierAddress>,
    pub past_grants: PastGrants,
}

/// The tax address of the cycles that ended before the customer's profile changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierAddress {
    pub until: CycleId,
    pub residence: Residence,
    pub location: Location,
}

impl RootRow {
    /// The row of a customer that is created, by a document, an import or a sign-up.
    pub(in crate::machine) fn new(hierarchy: Hierarchy) -> RootRow {
        let (first, calendar, ends_on) = (hierarchy.first, hierarchy.calendar.clone(), hierarchy.ends_on);
        RootRow {
            hierarchy: Arc::new(hierarchy),
            document: NO_DOCUMENT,
            catalogue: 0,
            contracts: Arc::default(),
            cycles: Arc::new(Cycles { calendar, ends_on, ..Cycles::new(first) }),
            jobs: Arc::default(),
            series: 0,
            newest: NONE,
            halted: None,
            plain_until: first,
            is_imported: false,
            start_day: 1,
            residence: Residence::default(),
            location: Location::default(),
            earlier_addresses: Vec::new(),
            past_grants: PastGrants::default(),
        }
    }

    /// What may be due outside closes at a stamp.
    pub(in crate::machine) fn plan(&self, stamp: Timestamp) -> Plan<'_> {
        let cycles = &self.cycles;
        let running = if stamp < cycles.end(cycles.open) { cycles.open } else { cycles.open.next() };
        let bought = self.contract_at(running).filter(|contract| contract.automatic.purchases);
        let last = cycles.cut.last().and_then(|cut| Some((cut.cycle, cut.inputs.contract?.0)));
        let settles = |(cycle, number): (CycleId, u32)| {
            let version = self.contracts.iter().find(|version| version.version == number);
            version.is_some_and(|version| version.automatic.shortfalls && !version.has_ended(cycle))
        };
        Plan {
            days: &self.hierarchy.interim.days,
            purchases: bought.map(|contract| contract.version),
            shortfalls: last.is_some_and(settles),
        }
    }

    /// The flag is missing until a command changes the customer, and where machine version 1 did that.
    pub(in crate::machine) fn was_imported(&self) -> bool {
        self.is_imported
            || self.plain_until > self.hierarchy.first
            || self.document == NO_DOCUMENT && self.jobs.is_empty()
    }

    /// Whether its latest close is still to be followed by the bill of a commitment's shortfall.
    pub(in crate::machine) fn owes_shortfall(&self) -> bool {
        self.check_settled(self.cycles.open).is_err()
    }

    /// Roughly the size of its contracts and cycles when they are encoded.
    pub(in crate::machine) fn estimated_bytes(&self) -> usize {
        let cycles = &self.cycles;
        let postings =
            cycles.cut.iter().map(|cut| &cut.postings).chain(cycles.off_cycle.iter().map(|run| &run.postings));
        let items =
            postings.map(|postings| cycles.chains.len() + postings.len()).sum::<usize>() + cycles.balances.len();
        let documents: usize = self.contracts.iter().map(ContractVersion::bytes).sum();
        documents + self.past_grants.as_bytes().len() + items * ITEM_BYTES
    }

    /// The contract version that governs a cycle.
    pub fn contract_at(&self, cycle: CycleId) -> Option<&ContractVersion> {
        self.contracts.iter().rfind(|version| version.effective <= cycle).filter(|latest| !latest.has_ended(cycle))
    }

    /// The contract version that a cycle's bills name. Only its taxes apply if it has ended.
    pub fn billed_contract(&self, cycle: CycleId, rules: Rules) -> Option<&ContractVersion> {
        self.contracts.iter().rfind(|version| version.effective <= cycle).filter(|latest| latest.lasts(cycle, rules))
    }
}

/// Whether a cycle that has no bill yet gets shadow bills under a catalogue version.
pub(in crate::machine) fn starts_in_shadow(
    hierarchy: &Hierarchy,
    cycle: CycleId,
    catalogue: impl FnOnce() -> Option<Arc<Catalogue>>,
) -> bool {
    hierarchy.live_from.is_some_and(|live| cycle < live)
        || hierarchy.wave.is_some() && catalogue().is_none_or(|own| own.is_shadow(hierarchy.wave.as_ref()))
}

/// The version that governs a customer's cycle: the latest activated one that is theirs and effective by then.
pub fn governing<'v>(
    versions: &'v [CatalogueVersion],
    root: &AccountId,
    cycle: CycleId,
) -> Option<&'v CatalogueVersion> {
    versions.iter().rev().find(|version| version.effective <= cycle && version.is_for(root))
}

/// The newest version that is a customer's.
pub fn newest<'v>(versions: &'v [CatalogueVersion], root: &AccountId) -> Option<&'v CatalogueVersion> {
    versions.iter().rfind(|version| version.is_for(root))
}

impl RootRow {
    /// Refuses whatever would change a halted hierarchy.
    pub(in crate::machine) fn check_not_halted(&self) -> Result<(), Refusal> {
        let Some(index) = self.halted else { return Ok(()) };
        Err(Refusal::new(Reason::HierarchyHalted, halted_since(&self.hierarchy.root, index)))
    }
}

/// What is said of a halted hierarchy.
pub(in crate::machine) fn halted_since(root: &AccountId, index: u64) -> String {
    format!(
        "an internal error halted hierarchy '{root}' at log entry {index}; usage that was already counted is kept, but \
         new usage and changes are rejected until all nodes run a newer version of Reckoner"
    )
}
