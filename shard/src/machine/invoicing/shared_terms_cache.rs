//! Prepares terms once for all single accounts with the same template, settings and start, and then assigns them to one
//! customer after another. No bill depends on what the cache holds.

use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::CycleId;
use reckoner_core::parties::location::TaxAddress;
use reckoner_rating::prepared::PreparedTerms;
use reckoner_terms::clauses::tax::Tax;
use reckoner_terms::contract::{Contract, Mechanism};
use reckoner_terms::document::ANY_CUSTOMER;
use reckoner_terms::shared::document::TAX_RATES_CLAUSE;
use reckoner_terms::shared::tax_selection::{CompiledTaxRates, TaxSwap};
use xxhash_rust::xxh3::xxh3_64;

use super::cycle_terms::CycleTerms;
use crate::machine::customers::contract_version::ContractVersion;
use crate::machine::customers::profiles::cycle_address::CycleAddress;
use crate::machine::state::RootRow;

/// Prepared terms that are kept, about 5 kB each: ten years of start days on three contracts.
const PREPARED_MAX: usize = 11_000;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct TermsKey {
    catalogue: Hash,
    template: Option<Hash>,
    /// The rated cycle and the customer's first.
    cycles: [CycleId; 2],
    machine: u32,
    /// 1 unless the template depends on it.
    start_day: u8,
    was_imported: bool,
    /// A hash of the settings in which hierarchies often differ. All settings are compared after the lookup.
    settings: u64,
}

enum CacheEntry {
    /// Preparing costs more than compiling, so it waits for a second customer.
    SeenOnce,
    /// The contract names the customer in a place that cannot be renamed.
    Impossible,
    Prepared(Box<SharedTerms>),
}

struct SharedTerms {
    prepared: PreparedTerms,
    /// The catalogue has tax rates, so bills record the residence.
    has_tax_rates: bool,
    /// One for each form of the contract, if it takes those rates.
    taxes: Vec<TaxSwap>,
}

/// The tax rates of each catalogue version and cycle.
type TaxCache = HashMap<(Hash, CycleId), Option<Arc<CompiledTaxRates>>, FixedState>;

/// Its tables are only looked up.
#[derive(Default)]
pub(super) struct TermsCache {
    terms: HashMap<TermsKey, CacheEntry, FixedState>,
    taxes: TaxCache,
    latest: Option<TermsKey>,
}

impl TermsCache {
    /// The shared terms, assigned to the customer. `None` if it has to compile its own.
    pub fn assign(&mut self, terms: &CycleTerms<'_>) -> Result<Option<&PreparedTerms>, Refusal> {
        self.latest = None;
        let Some(key) = key_of(terms) else { return Ok(None) };
        if self.terms.len() >= PREPARED_MAX {
            self.terms.clear();
            self.taxes.clear();
        }
        let sharing = match self.terms.entry(key) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => {
                place.insert(CacheEntry::SeenOnce);
                return Ok(None);
            }
        };
        if let CacheEntry::SeenOnce = sharing {
            *sharing = prepare(terms, &mut self.taxes)?.map_or(CacheEntry::Impossible, CacheEntry::Prepared);
        }
        let CacheEntry::Prepared(shared) = sharing else { return Ok(None) };
        shared.prepared.assign(&terms.row.hierarchy.root, terms.version.map(|version| version.hash));
        if shared.prepared.hierarchy != *terms.row.hierarchy {
            return Ok(None);
        }
        shared.assign_tax(terms.address);
        self.latest = Some(key);
        Ok(Some(&shared.prepared))
    }

    /// The result of the latest [`TermsCache::assign`].
    pub fn latest(&self) -> Option<&PreparedTerms> {
        if let CacheEntry::Prepared(shared) = self.terms.get(&self.latest?)? { Some(&shared.prepared) } else { None }
    }
}

fn key_of(CycleTerms { row, cycle, version, address, catalogue }: &CycleTerms<'_>) -> Option<TermsKey> {
    let hierarchy = Some(&*row.hierarchy).filter(|hierarchy| hierarchy.is_single() && address.bill_to.is_empty())?;
    let template = version.map(|version| version.template().ok_or(())).transpose().ok()?;
    let wave = hierarchy.wave.as_ref().map_or("", |wave| wave.as_str());
    let names = xxh3_64(hierarchy.calendar.zone().unwrap_or_default().as_bytes()) ^ xxh3_64(wave.as_bytes()) << 1;
    let numbers = u64::from(hierarchy.calendar.day()) | u64::from(hierarchy.grace.hours) << 8;
    Some(TermsKey {
        catalogue: catalogue.hash,
        template: template.map(|template| template.hash),
        cycles: [*cycle, hierarchy.first],
        machine: address.rules.machine,
        start_day: if template.is_some_and(|template| template.contract.has_start_day()) { row.start_day } else { 1 },
        was_imported: row.was_imported(),
        settings: names ^ numbers ^ (hierarchy.close as u64) << 48,
    })
}

impl SharedTerms {
    /// Only the tax depends on the address. It is swapped, so that addresses do not multiply the prepared terms.
    fn assign_tax(&mut self, CycleAddress { residence, location, rules, .. }: &CycleAddress) {
        let mut swaps = self.taxes.iter_mut();
        for contract in self.prepared.contracts_mut().filter(|_| self.has_tax_rates) {
            let before = std::mem::replace(&mut contract.basis.residence, residence.recorded());
            let is_same_residence = before == *residence && contract.address_gaps.customer.is_none();
            let Some(swap) = swaps.next() else { continue };
            if swap.uses_location() && contract.basis.location != *location {
                contract.basis.location = location.clone();
            } else if is_same_residence {
                continue;
            }
            if let Some(tax) = shared_tax(contract) {
                let address = TaxAddress { residence: *residence, location, rules: *rules };
                contract.address_gaps.customer = swap.assign(tax, address);
            }
        }
    }
}

fn shared_tax(contract: &mut Contract) -> Option<&mut Tax> {
    let clause = contract.clauses.iter_mut().rfind(|clause| clause.id.as_str() == TAX_RATES_CLAUSE)?;
    if let Mechanism::Tax(tax) = &mut clause.mechanism { Some(tax) } else { None }
}

/// Prepares the terms under the placeholder, which no clause can name by chance.
fn prepare(terms: &CycleTerms<'_>, taxes: &mut TaxCache) -> Result<Option<Box<SharedTerms>>, Refusal> {
    let CycleTerms { cycle, version, address, catalogue, .. } = *terms;
    let compile = |row: &RootRow| {
        let terms = CycleTerms { row, version: row.contracts.first(), ..*terms };
        terms.compile(|version| version.compile().map(Arc::new)).map(|contract| contract.map(Arc::unwrap_or_clone))
    };
    let anybody = renamed(terms, ANY_CUSTOMER);
    let contract = compile(&anybody)?;
    let template = version.and_then(ContractVersion::template);
    if template.is_some_and(|template| template.contract.names_payer || !catalogue.shared.is_empty())
        && let Some((mut assigned, other)) = contract.clone().zip(compile(&renamed(terms, "$other"))?)
    {
        let clauses = assigned.clauses_paid_by_root();
        assigned.assign(&other.root, other.hash, &clauses);
        if assigned != other {
            return Ok(None);
        }
    }

    let rates = match taxes.entry((catalogue.hash, cycle)) {
        Entry::Occupied(known) => known.into_mut(),
        Entry::Vacant(place) => place.insert(CompiledTaxRates::at(&catalogue.shared, cycle)?.map(Arc::new)),
    };
    let mut swaps = Vec::new();
    if let Some(rates) = rates {
        let of_contract = anybody.contract_address(cycle, anybody.contracts.first(), (catalogue, address.rules))?;
        swaps.extend(
            [of_contract.clone(), of_contract]
                .into_iter()
                .flatten()
                .map(|address| TaxSwap::new(rates.clone(), address)),
        );
    }
    let prepared =
        PreparedTerms::new(Arc::unwrap_or_clone(anybody.hierarchy), contract, catalogue, (cycle, address.rules));
    Ok(Some(Box::new(SharedTerms { prepared, has_tax_rates: rates.is_some(), taxes: swaps })))
}

/// The customer under another name, with only the contract version of `terms`.
fn renamed(CycleTerms { row, version, .. }: &CycleTerms<'_>, name: &str) -> RootRow {
    let (name, mut row) = (AccountId::new(name).expect("it is a name"), RootRow::clone(row));
    Arc::make_mut(&mut row.hierarchy).rename_single(&name);
    let template = version.and_then(ContractVersion::template);
    let version = template.map(|template| template.version(&name, row.hierarchy.first, row.start_day));
    RootRow { contracts: Arc::new(Vec::from_iter(version)), ..row }
}
