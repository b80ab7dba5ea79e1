//! Runs the general fold for plain customers. Everything that depends only on the catalogue, the standard contract, the
//! start day and the cycle is prepared once. The close, its corrections and the reader of a page all come here.

use std::collections::BTreeMap;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::plain_root::PlainRoot;
use crate::base::hash::Hash;
use crate::base::id::AccountId;
use crate::base::money::Money;
use crate::base::refusal::{Reason, Refusal};
use crate::base::rules::{Feature, Rules, supports};
use crate::base::time::{CycleId, Timestamp};
use crate::billing::annual::year_terms::{BilledTerms, YearTerms};
use crate::billing::body::bill::BillBody;
use crate::billing::fold_memory::FoldMemory;
use crate::billing::input::FoldInput;
use crate::billing::invoicing::cycle::{CarryForward, Cycles};
use crate::billing::invoicing::difference::{after, further_with_hashes, is_issued};
use crate::billing::invoicing::kind::Kind;
use crate::billing::invoicing::undecided_tax::check_tax_addresses;
use crate::billing::prepared::{CounterOrder, PreparedTerms};
use crate::contract::balance::BalanceKey;
use crate::contract::document::ANY_CUSTOMER;
use crate::contract::shared::document::TAX_RATES_CLAUSE;
use crate::contract::shared::merge::NO_OWN_CONTRACT;
use crate::contract::shared::tax_selection::{CompiledTaxRates, TaxSwap};
use crate::contract::standard::StartDates;
use crate::contract::tax::Tax;
use crate::contract::terms::{Contract, Mechanism};
use crate::machine::invoicing::fold_source::{FoldCounter, NoSource};
use crate::machine::state::{Blobs, ContractVersion};
use crate::pricing::catalogue::Catalogue;

/// Prepared terms that are kept, about 3 kB each: ten years of start days on three contracts.
const PREPARED_MAX: usize = 11_000;

/// The catalogue version, the cycle, its machine version, the profile, and the start as far as the contract uses it.
type TermsKey = (Hash, CycleId, u32, Hash, CycleId, u8);

/// Its tables are only looked up, and no bill depends on what they hold.
#[derive(Default)]
pub(super) struct Rater {
    shared: TermsCache,
    pub memory: FoldMemory,
    /// The packed balances of the customer before, and what they say. Many are alike, such as a credit that is used up.
    latest_balances: Option<(Box<[u8]>, Balances)>,
}

type Balances = BTreeMap<BalanceKey, Money>;

#[derive(Default)]
struct TermsCache {
    /// `None`: the contract names the customer in a place that cannot be renamed, so each customer compiles its own.
    terms: HashMap<TermsKey, Option<Box<StandardTerms>>, FixedState>,
    taxes: TaxCache,
    dates: HashMap<Timestamp, StartDates, FixedState>,
    /// The current customer's contract; kept for its memory.
    contract: Vec<u8>,
}

/// The tax rates of each catalogue version and cycle.
type TaxCache = HashMap<(Hash, CycleId), Option<Arc<CompiledTaxRates>>, FixedState>;

/// The terms of all customers with one profile and start.
struct StandardTerms {
    prepared: PreparedTerms,
    /// The catalogue has tax rates, so bills record the residence.
    has_tax_rates: bool,
    /// Set if the contract takes those rates.
    tax: Option<TaxSwap>,
}

/// The inputs of a correction besides the counters.
pub(super) struct CorrectionBasis<'a> {
    /// The bill of the close with the hash of its body, unless the close issued none.
    pub earlier: Option<(&'a BillBody, Hash)>,
    /// The customer's cycles, with the corrected one and all later ones in memory. `None` if it has no balances.
    pub cycles: Option<&'a Cycles>,
    pub drawn_later: Balances,
}

impl Rater {
    /// The bills of the cut cycle of a customer without documents of its own: of the close, or of a correction.
    ///
    /// # Errors
    /// A catalogue is missing, or the fold fails.
    pub fn bills(
        &mut self,
        (plain, catalogue): (&PlainRoot, &Catalogue),
        (counters, order): (&[FoldCounter], CounterOrder),
        basis: Option<CorrectionBasis<'_>>,
        blobs: &dyn Blobs,
    ) -> Result<Vec<BillBody>, NoSource> {
        let (cycle, cut) = (plain.until, plain.cut.as_ref().expect("a fold takes customers that are cut"));
        let kind = if basis.is_some() { Kind::Correction } else { Kind::Anniversary };
        let mut packed = None;
        let (earlier, balances, drawn_later, year_terms) = match basis {
            Some(CorrectionBasis { earlier, cycles: Some(cycles), drawn_later }) => {
                (earlier, cycles.balances_before(cycle), drawn_later, year_terms(cycles, cycle, blobs)?)
            }
            Some(CorrectionBasis { earlier, cycles: None, drawn_later }) => {
                (earlier, Balances::new(), drawn_later, Vec::new())
            }
            None if plain.packed_carried().is_empty() => Default::default(),
            None => match self.latest_balances.take().filter(|(known, _)| **known == *plain.packed_carried()) {
                Some((known, balances)) => {
                    packed = Some(known);
                    (None, balances, Balances::new(), Vec::new())
                }
                None => {
                    let CarryForward { balances, ladder_postings, .. } = plain.carried();
                    packed = ladder_postings.is_empty().then(|| plain.packed_carried().into());
                    let terms = packed.is_none().then(|| year_terms(&plain.cycles(), cycle, blobs));
                    (None, balances, Balances::new(), terms.transpose()?.unwrap_or_default())
                }
            },
        };
        let (mut unshared, rules) = (None, Rules::of(cut.machine));
        let terms = match self.shared.of(plain, catalogue, rules)? {
            Some(terms) => terms,
            None => unshared.insert(PreparedTerms::new(
                plain.hierarchy(),
                compile(plain, catalogue, rules)?,
                catalogue,
                (cycle, rules),
            )),
        };

        let mut borrowed = self.memory.input.take(counters.len());
        borrowed.extend(counters.iter().map(FoldCounter::borrowed));
        let input = FoldInput {
            hierarchy: &terms.hierarchy,
            cycle,
            rules,
            catalogue,
            contract: terms.contract.as_ref(),
            counters: borrowed,
            balances,
            drawn_later,
            year_terms: &year_terms,
            drawn: BTreeMap::new(),
            credited: Default::default(),
            interim: false,
            until: Timestamp(i64::MAX),
            without_history: false,
            own_shortfalls: kind.has_shortfalls(),
            keeps_draws: false,
            overdrafts: Default::default(),
            settled: BTreeMap::new(),
        };
        let (earlier, hash) = earlier.map_or((&[][..], [0; 32]), |(body, hash)| (std::slice::from_ref(body), hash));
        let input = after(input, earlier);
        let bodies = terms
            .fold((&input, order), &mut self.memory)
            .and_then(|bodies| further_with_hashes(&input, bodies, (earlier, &|_| hash)))
            .and_then(|bodies| check_tax_addresses(input.contract, &bodies).map(|()| bodies));
        self.memory.input.put(input.counters);
        if let Some(packed) = packed {
            self.latest_balances = Some((packed, input.balances));
        }
        let mut bodies = bodies.map_err(|error| Refusal::new(Reason::InvalidDocument, error.to_string()))?;
        bodies.retain(is_issued);
        if supports(cut.machine, Feature::TaxedZeroBills) && bodies.iter().any(BillBody::is_taxed_at_zero) {
            return Err(Refusal::new(Reason::InvalidDocument, "a bulk close numbers no bill of zero").into());
        }
        Ok(bodies)
    }
}

impl TermsCache {
    /// The prepared terms, assigned to the customer.
    fn of(
        &mut self,
        plain: &PlainRoot,
        catalogue: &Catalogue,
        rules: Rules,
    ) -> Result<Option<&PreparedTerms>, Refusal> {
        let (standard, since) = (plain.profile.contract.as_ref(), plain.since());
        let day = if standard.is_some_and(|own| own.has_start_day()) { plain.day } else { 1 };
        let key = (catalogue.hash, plain.until, rules.machine, plain.profile.hash, plain.first, day);
        if self.terms.len() >= PREPARED_MAX {
            self.terms.clear();
            self.taxes.clear();
        }
        let terms = match self.terms.entry(key) {
            hashbrown::hash_map::Entry::Occupied(known) => known.into_mut(),
            hashbrown::hash_map::Entry::Vacant(new) => new.insert(prepare(plain, (catalogue, rules), &mut self.taxes)?),
        };
        let Some(terms) = terms else { return Ok(None) };
        terms.assign_tax(plain, rules);

        let hash = plain.lasting_standard(rules).map_or(NO_OWN_CONTRACT, |standard| {
            let dates = self.dates.entry(since).or_insert_with(|| StartDates::of(since));
            standard.fill(&plain.name, dates, &mut self.contract);
            *blake3::hash(&self.contract).as_bytes()
        });
        terms.prepared.assign(&plain.name, hash);
        Ok(Some(&terms.prepared))
    }
}

impl StandardTerms {
    /// Only the tax depends on the address. It is swapped, so that addresses do not multiply the prepared terms.
    fn assign_tax(&mut self, plain: &PlainRoot, rules: Rules) {
        let Some(contract) = self.prepared.contract.as_mut().filter(|_| self.has_tax_rates) else { return };
        let before = std::mem::replace(&mut contract.basis.residence, plain.residence.recorded());
        let is_same_residence = before == plain.residence && contract.address_gaps.customer.is_none();
        let Some(swap) = &mut self.tax else { return };
        if swap.uses_location() && contract.basis.location != *plain.location() {
            contract.basis.location = plain.location().clone();
        } else if is_same_residence {
            return;
        }
        if let Some(tax) = shared_tax(contract) {
            contract.address_gaps.customer = swap.assign(tax, plain.tax_address(rules));
        }
    }
}

fn shared_tax(contract: &mut Contract) -> Option<&mut Tax> {
    let clause = contract.clauses.iter_mut().rfind(|clause| clause.id.as_str() == TAX_RATES_CLAUSE)?;
    if let Mechanism::Tax(tax) = &mut clause.mechanism { Some(tax) } else { None }
}

/// Prepares the terms under the placeholder, which no clause can name by chance.
fn prepare(
    plain: &PlainRoot,
    (catalogue, rules): (&Catalogue, Rules),
    taxes: &mut TaxCache,
) -> Result<Option<Box<StandardTerms>>, Refusal> {
    let named = |name: &str| PlainRoot { name: AccountId::new(name).expect("it is a name"), ..plain.clone() };
    let anybody = named(ANY_CUSTOMER);
    let contract = compile(&anybody, catalogue, rules)?;
    if plain.profile.contract.as_ref().is_some_and(|own| own.names_payer || !catalogue.shared.is_empty())
        && let Some((mut renamed, other)) = contract.clone().zip(compile(&named("$other"), catalogue, rules)?)
    {
        let clauses = renamed.clauses_paid_by_root();
        renamed.assign(&other.root, other.hash, &clauses);
        if renamed != other {
            return Ok(None);
        }
    }

    let rates = match taxes.entry((catalogue.hash, plain.until)) {
        hashbrown::hash_map::Entry::Occupied(known) => known.into_mut(),
        hashbrown::hash_map::Entry::Vacant(new) => {
            new.insert(CompiledTaxRates::at(&catalogue.shared, plain.until)?.map(Arc::new))
        }
    };
    let mut tax = None;
    if let Some(rates) = rates {
        let row = anybody.row();
        let address = row.contract_address(plain.until, row.contracts.first(), (catalogue, rules))?;
        tax = address.map(|address| TaxSwap::new(rates.clone(), address));
    }
    let prepared = PreparedTerms::new(anybody.hierarchy(), contract, catalogue, (plain.until, rules));
    Ok(Some(Box::new(StandardTerms { prepared, has_tax_rates: rates.is_some(), tax })))
}

/// The standard contract with the catalogue's shared terms.
fn compile(plain: &PlainRoot, catalogue: &Catalogue, rules: Rules) -> Result<Option<Contract>, Refusal> {
    let row = plain.row();
    match row.merged_contract(plain.until, (row.contracts.first(), &row.present_address(rules)), catalogue)? {
        None => row.contracts.first().map(ContractVersion::compile).transpose(),
        merged => Ok(merged),
    }
}

fn year_terms(cycles: &Cycles, cycle: CycleId, blobs: &dyn Blobs) -> Result<Vec<YearTerms>, NoSource> {
    let terms = |BilledTerms { first, inputs, brought }: BilledTerms<'_>| {
        let catalogue = blobs.catalogue(&inputs.catalogue_hash).ok_or(NoSource::BlobMissing(inputs.catalogue_hash))?;
        Ok(YearTerms { first, catalogue, brought })
    };
    cycles.billed_terms(cycle).into_iter().map(terms).collect()
}
