//! Gives a customer's terms by adding its holdings to a base that is compiled once for all who share it.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::problem::{DocumentPath, Problem};
use reckoner_core::base::refusal::{Refusal, refusal_of};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::CycleId;
use reckoner_core::base::work::Work;
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::pricing::catalogue::Catalogue;

use super::memo::Memo;
use super::split::SplitContract;
use crate::compile::{Compiler, Entries};
use crate::contract::{Contract, Mechanism};
use crate::document::ContractDocument;
use crate::shared::basis::TermsBasis;
use crate::shared::merge::{NO_OWN_CONTRACT, TermsSource};

static COMPILED: Memo<CompiledBase> = Memo::new();

/// The size of a compiled clause, as the JSON that it stands for.
const CLAUSE_BYTES: usize = 200;

/// The inputs that select the shared terms of a customer's cycle.
#[derive(Clone, Copy)]
pub struct SharedInputs<'a> {
    /// The customer's first cycle.
    pub first: CycleId,
    pub cycle: CycleId,
    pub catalogue: &'a Catalogue,
    pub basis: &'a TermsBasis,
    pub rules: Rules,
}

/// A base with its shared terms, if it has any.
pub struct CompiledBase {
    contract: Result<Contract, Refusal>,
    pub clause_ids: BTreeSet<String>,
    /// For each number of base clauses before a granted clause, its position in `contract`.
    places: Vec<usize>,
    /// False in a cycle before the contract, and after its end.
    has_holdings: bool,
}

impl SplitContract {
    /// The terms that rate a cycle, or without `shared` the customer's own terms. Bills will name them by `hash`.
    pub fn terms(&self, hash: Hash, shared: Option<SharedInputs<'_>>) -> Result<Contract, Refusal> {
        let work = Work::trusting(0);
        let (contract, problems) = self.add_holdings(&*self.compiled_base(shared)?, hash, None, &work)?;
        let mut contract = contract.ok_or_else(|| refusal_of(&problems))?;
        if let Some(shared) = shared.filter(|_| contract.basis.overrides.is_some()) {
            contract.basis.overrides.clone_from(&shared.basis.overrides);
        }
        Ok(contract)
    }

    /// Checks the holdings against a catalogue and a hierarchy. Returns the customer's own terms unless one of the
    /// problems is an error. The base was checked when it came in.
    pub fn check(
        &self,
        hash: Hash,
        against: (&Catalogue, &Hierarchy),
        work: &Work,
    ) -> Result<(Option<Contract>, Vec<Problem>), Refusal> {
        self.add_holdings(&*self.compiled_base(None)?, hash, Some(against), work)
    }

    fn add_holdings(
        &self,
        base: &CompiledBase,
        hash: Hash,
        against: Option<(&Catalogue, &Hierarchy)>,
        work: &Work,
    ) -> Result<(Option<Contract>, Vec<Problem>), Refusal> {
        let (holdings, mut contract) = (&self.holdings, base.contract.clone()?);
        contract.root = holdings.root.clone();
        if !base.has_holdings {
            contract.hash = if contract.hash == NO_OWN_CONTRACT { NO_OWN_CONTRACT } else { hash };
            return Ok((Some(contract), Vec::new()));
        }

        let (catalogue, hierarchy) = against.unzip();
        let mut compiler = Compiler::new(&self.base.document, catalogue, hierarchy, work);
        compiler.entries = Entries {
            root: &holdings.root,
            subscriptions: &holdings.subscriptions,
            grants: &holdings.grants,
            agreements: &holdings.agreements,
        };
        let contract = self.compile_entries(&mut compiler, Contract { hash, ..contract }, &base.places);
        Ok(compiler.finish(contract, self.clauses().count()))
    }

    fn compile_entries(
        &self,
        compiler: &mut Compiler<'_>,
        mut contract: Contract,
        places: &[usize],
    ) -> Option<Contract> {
        compiler.check_clause_count(self.clauses().count());
        compiler.check_grants(self.clauses());
        compiler.check_subscribers();
        compiler.warn_of_late_starts(&self.holdings.clauses);
        contract.invoiced = compiler.grant_history();
        for clause in &mut contract.clauses {
            if let Mechanism::Prepayment(prepayment) = &mut clause.mechanism {
                prepayment.amount = compiler.with_top_ups(clause.id.as_str(), prepayment.amount);
            }
        }

        let path = DocumentPath::top().key("clauses");
        let granted: Option<Vec<_>> =
            self.holdings.clauses.iter().map(|clause| compiler.clause(clause, &path)).collect();
        let granted = granted?;
        contract.agreements = compiler.agreements(&granted);
        contract.subscriptions = compiler.subscriptions().into_iter().collect::<Option<_>>()?;
        for group in &mut contract.pro_forma {
            (group.terms.agreements, group.terms.hash) = (contract.agreements.clone(), contract.hash);
        }

        // A grant takes the place of a shared clause with its id.
        let mut inserted = 0;
        for (clause, position) in granted.into_iter().zip(self.holdings.positions_among(places.len() - 1)) {
            match contract.clauses.iter_mut().find(|shared| shared.id == clause.id) {
                Some(shared) => *shared = clause,
                None => {
                    contract.clauses.insert(places[position] + inserted, clause);
                    inserted += 1;
                }
            }
        }
        Some(contract)
    }

    pub fn compiled_base(&self, shared: Option<SharedInputs<'_>>) -> Result<Arc<CompiledBase>, Refusal> {
        // The base is the same whichever grants a customer has.
        let mut basis = shared.map(|shared| shared.basis.clone()).unwrap_or_default();
        basis.overrides.iter_mut().for_each(|ids| ids.retain(|id| self.holdings.granted(id).is_none()));
        let shared = shared.map(|shared| SharedInputs { basis: &basis, ..shared });
        let is_personal = self.base.depends_on_customer() || !basis.bill_to.is_empty();

        // Most tax rates ignore the location, and then customers in all places share one result.
        let [anywhere, here] = [None, Some(basis.location.code())].map(|place| self.key(shared, is_personal, place));
        if let Some(known) = COMPILED.get(&anywhere).or_else(|| COMPILED.get(&here)) {
            return Ok(known);
        }
        let compiled = self.compile_base(shared, is_personal)?;
        let used = compiled.contract.as_ref().ok().map(|contract| &contract.basis.location);
        let key = if !basis.location.is_empty() && used.is_some_and(|used| used.is_empty()) { anywhere } else { here };
        let bytes = self.base.json.len() + CLAUSE_BYTES * compiled.clause_ids.len();
        Ok(COMPILED.insert(key, Arc::new(compiled), bytes))
    }

    /// A hash of everything that [`SplitContract::compile_base`] reads.
    fn key(&self, shared: Option<SharedInputs<'_>>, is_personal: bool, location: Option<&str>) -> Hash {
        let mut hasher = blake3::Hasher::new();
        let mut add = |part: &[u8]| _ = hasher.update(&(part.len() as u32).to_le_bytes()).update(part);
        add(&self.base.hash);
        add(if is_personal { self.holdings.root.as_str().as_bytes() } else { &[] });
        if let Some(SharedInputs { first, cycle, catalogue, basis, rules }) = shared {
            let TermsBasis { residence, location: _, overrides, bill_to } = basis;
            let flags = u32::from(location.is_some()) | u32::from(overrides.is_some()) << 1;
            let numbers = [first.ordinal(), cycle.ordinal(), rules.machine, residence.code(), flags];
            add(numbers.map(u32::to_le_bytes).as_flattened());
            add(&catalogue.hash);
            add(location.unwrap_or_default().as_bytes());
            add(&BillToDocument::list_to_wire(bill_to));
            overrides.iter().flatten().for_each(|id| add(id.as_bytes()));
        }
        hasher.finalize().into()
    }

    fn compile_base(&self, shared: Option<SharedInputs<'_>>, is_personal: bool) -> Result<CompiledBase, Refusal> {
        let mut document = Cow::Borrowed(&self.base.document);
        if is_personal {
            document.to_mut().root = self.holdings.root.clone();
        }
        let source = shared.map(|SharedInputs { first, cycle, catalogue, basis, rules }| TermsSource {
            customer: &document.root,
            first,
            cycle,
            own: Some(&document),
            shared: &catalogue.shared,
            basis,
            rules,
        });
        let merged = source.map(|source| source.merge()).transpose()?.flatten().map(|(merged, _)| merged);
        let source = source.filter(|_| merged.is_some());
        let contract = match source {
            Some(source) => source.compile_with(Some(self.base.hash)).map(|terms| terms.expect("it has merged")),
            None => Contract::read_terms(&document).map_err(|problems| refusal_of(&problems)),
        };

        let whole: &ContractDocument = merged.as_ref().unwrap_or(&document);
        let shared_ids = source.map(|source| source.shared_clause_ids()).transpose()?.unwrap_or_default();
        let leading = whole.clauses.iter().take_while(|clause| shared_ids.contains(clause.id())).count();
        let following = BTreeSet::from_iter(whole.clauses[leading..].iter().map(|clause| clause.id()));
        let mut places = vec![leading];
        for clause in &document.clauses {
            places.push(places[places.len() - 1] + usize::from(following.contains(clause.id())));
        }
        Ok(CompiledBase {
            contract,
            clause_ids: whole.clauses.iter().map(|clause| clause.id().to_owned()).collect(),
            places,
            has_holdings: source.is_none_or(|source| source.is_in_force()),
        })
    }
}
