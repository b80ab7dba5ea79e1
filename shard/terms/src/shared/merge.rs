//! Merges a customer's contract with the shared terms of its catalogue. Rating, printing and verification all use the
//! merged contract, so its rules can never change for a released machine version.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal, refusal_of};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, CycleOrDay};
use reckoner_core::parties::location::TaxAddress;
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::pricing::shared_terms::{SharedTerms, contract_at, tax_rates_at};

use super::address_gaps::AddressGaps;
use super::basis::TermsBasis;
use super::document::{SharedContractDocument, TAX_RATES_CLAUSE};
use super::tax_selection::{ContractAddress, TaxSelector};
use crate::contract::Contract;
use crate::document::scope::LadderPeriod;
use crate::document::{ClauseDocument, ContractDocument};

/// A bill names this hash if the customer has shared terms but no contract of its own.
pub const NO_OWN_CONTRACT: Hash = [0; 32];

/// The inputs that give a customer's terms in one cycle.
#[derive(Clone, Copy)]
pub struct TermsSource<'a> {
    pub customer: &'a AccountId,
    /// The customer's first cycle.
    pub first: CycleId,
    pub cycle: CycleId,
    pub own: Option<&'a ContractDocument>,
    pub shared: &'a [SharedTerms],
    pub basis: &'a TermsBasis,
    pub rules: Rules,
}

impl TermsSource<'_> {
    /// The merged contract, ready for rating. It keeps the hash of the customer's own contract. `None` if the own
    /// contract applies as it is.
    pub fn compile(&self) -> Result<Option<Contract>, Refusal> {
        self.compile_with(None)
    }

    /// The same for a caller that may know the hash of the customer's own contract.
    pub fn compile_with(&self, hash: Option<Hash>) -> Result<Option<Contract>, Refusal> {
        let Some((document, basis, address_gaps)) = self.merge_with_gaps()? else { return Ok(None) };
        let contract = Contract::read_terms(&document).map_err(|problems| refusal_of(&problems))?;
        let hash_of = |own: &ContractDocument| hash.unwrap_or_else(|| *blake3::hash(&own.canonical()).as_bytes());
        let hash = self.applicable().map_or(NO_OWN_CONTRACT, hash_of);
        Ok(Some(Contract { hash, basis, address_gaps, ..contract }))
    }

    /// The merged document, and the part of the basis that it used. `None` if the own contract applies as it is.
    pub fn merge(&self) -> Result<Option<(ContractDocument, TermsBasis)>, Refusal> {
        Ok(self.merge_with_gaps()?.map(|(document, basis, _)| (document, basis)))
    }

    pub fn address_gaps(&self) -> Result<AddressGaps, Refusal> {
        Ok(self.merge_with_gaps()?.map(|(.., gaps)| gaps).unwrap_or_default())
    }

    fn merge_with_gaps(&self) -> Result<Option<(ContractDocument, TermsBasis, AddressGaps)>, Refusal> {
        let Some((mut document, mut used)) = self.merge_contract()? else { return Ok(None) };
        let mut gaps = AddressGaps::default();
        if let Some(rates) = TaxSelector::at(self.shared, self.cycle)? {
            let residence = self.basis.residence;
            used.residence = residence.recorded();
            if !self.has_tax(&document) {
                if rates.uses_location {
                    used.location = self.basis.location.clone();
                }
                used.bill_to.clone_from(&self.basis.bill_to);
                BillToDocument::fix_addresses(&mut document.bill_to, &used.bill_to);
                let profile = TaxAddress { residence, location: &used.location, rules: self.rules };
                let clause;
                (clause, gaps) = rates.clause(profile, &document, self.customer);
                document.clauses.push(clause);
            }
        }
        Ok(Some((document, used, gaps)))
    }

    /// The contract's address for the catalogue's tax rates. `None` if the contract does not take those rates.
    pub fn contract_address(&self) -> Result<Option<ContractAddress>, Refusal> {
        let merged = self.merge_contract()?.filter(|(document, _)| !self.has_tax(document));
        Ok(merged.map(|(document, _)| ContractAddress::of(&document, self.customer, self.rules)))
    }

    /// The merge without the tax rates.
    fn merge_contract(&self) -> Result<Option<(ContractDocument, TermsBasis)>, Refusal> {
        let own = self.applicable();
        let has_ended = own.and_then(|own| own.until).is_some_and(|until| until <= self.cycle);
        let contract = self.shared_contract();
        if !has_ended && contract.is_none() && tax_rates_at(self.shared, self.cycle).is_none() {
            return Ok(None);
        }

        let unreadable = |why: String| Refusal::new(Reason::InvalidDocument, why);
        let mut used = TermsBasis::default();
        let mut document =
            own.cloned().unwrap_or_else(|| ContractDocument::empty(self.customer, self.first, self.first));
        document.until = document.until.filter(|_| !has_ended);
        if let Some(terms) = contract {
            let mut shared = SharedContractDocument::read(terms, self.customer.as_str()).map_err(unreadable)?;
            used.overrides = self.basis.overrides.clone().filter(|_| document.extends.is_none());
            add_entitlements(&mut document, &mut shared);
            document.sharing = document.sharing.or(shared.sharing.take());
            self.add_clauses(&mut document, shared, used.overrides.as_deref());
        }
        Ok(Some((if has_ended { self.taxes_of(document) } else { document }, used)))
    }

    /// The version of the shared contract that the customer's own follows.
    fn shared_contract(&self) -> Option<&SharedTerms> {
        let own = self.applicable()?;
        let name = own.extends.as_ref().or(self.basis.overrides.as_ref().and(own.name.as_ref()))?;
        contract_at(self.shared, name, self.cycle)
    }

    pub(crate) fn shared_clause_ids(&self) -> Result<BTreeSet<String>, Refusal> {
        let read = |terms| SharedContractDocument::read(terms, self.customer.as_str());
        let shared = self.shared_contract().map(read).transpose();
        let shared = shared.map_err(|why| Refusal::new(Reason::InvalidDocument, why))?;
        Ok(shared.iter().flat_map(|shared| &shared.clauses).map(|clause| clause.id().to_owned()).collect())
    }

    /// Whether the customer's own contract has started and not ended.
    pub(crate) fn is_in_force(&self) -> bool {
        self.applicable().is_some_and(|contract| contract.until.is_none_or(|until| self.cycle < until))
    }

    /// The customer's own contract, if any of its terms apply to the cycle.
    fn applicable(&self) -> Option<&ContractDocument> {
        let lasts = |until: CycleId| self.cycle < until || self.rules.taxes_outlast_contracts;
        self.own.filter(|own| own.effective <= self.cycle && own.until.is_none_or(lasts))
    }

    /// The terms that outlast a contract. Its end changes the prices, but not who buys and which tax is due.
    fn taxes_of(&self, ended: ContractDocument) -> ContractDocument {
        let ContractDocument { root, effective, mut clauses, stages, bill_to, .. } = ended;
        clauses.retain(|clause| matches!(clause, ClauseDocument::Tax(_)) && self.covers_cycle(clause));
        let stages = stages.filter(|_| !clauses.is_empty());
        ContractDocument { clauses, stages, bill_to, ..ContractDocument::empty(&root, effective, self.first) }
    }

    /// Shared clauses come first. A customer's clause with the same id takes the place of the shared one.
    fn add_clauses(
        &self,
        document: &mut ContractDocument,
        shared: SharedContractDocument,
        overrides: Option<&[String]>,
    ) {
        let is_overridden = |id: &str| overrides.is_some_and(|ids| ids.iter().any(|own| own == id));
        let mut own = std::mem::take(&mut document.clauses);
        own.retain(|clause| overrides.is_none() || is_overridden(clause.id()) || !is_shareable(clause));

        // Two taxes would add up, and a bill has one currency. The customer's own therefore win under any id.
        let is_sole = |clause: &&ClauseDocument| {
            matches!(clause, ClauseDocument::Tax(_) | ClauseDocument::Currency(_))
                && self.covers_cycle(clause)
                && shared.clauses.iter().all(|other| other.id() != clause.id())
        };
        let replaced: Vec<_> = own.iter().filter(is_sole).map(discriminant).collect();

        for mut clause in shared.clauses {
            if let Some(position) = own.iter().position(|other| other.id() == clause.id()) {
                document.clauses.push(own.remove(position));
                continue;
            }
            // A version needs no exchange rates for the cycles before it.
            if let ClauseDocument::Currency(currency) = &mut clause {
                currency.effective.get_or_insert(CycleOrDay::Cycle(shared.effective));
            }
            if !is_overridden(clause.id())
                && !replaced.contains(&discriminant(&clause))
                && has_cycles(&clause, document)
            {
                document.clauses.push(clause);
            }
        }
        document.clauses.append(&mut own);
    }

    fn has_tax(&self, document: &ContractDocument) -> bool {
        let is_tax = |clause: &ClauseDocument| matches!(clause, ClauseDocument::Tax(_)) && self.covers_cycle(clause);
        document.clauses.iter().any(|clause| is_tax(clause) || clause.id() == TAX_RATES_CLAUSE)
    }

    fn covers_cycle(&self, clause: &ClauseDocument) -> bool {
        let start = |bound: CycleOrDay| bound.day().unwrap_or_else(|| bound.first().start());
        let heading = clause.heading();
        heading.effective.is_none_or(|from| start(from) < self.cycle.end())
            && heading.until.is_none_or(|until| self.cycle.start() < start(until))
    }
}

/// The customer's own features and caps replace the shared ones with the same names.
fn add_entitlements(document: &mut ContractDocument, shared: &mut SharedContractDocument) {
    shared.features.retain(|name, _| !document.features.contains_key(name));
    shared.caps.retain(|cap| document.caps.iter().all(|negotiated| negotiated.id != cap.id));
    document.features.append(&mut shared.features);
    document.caps.append(&mut shared.caps);
}

/// False for a clause that ends before the contract starts, or starts after it ends.
fn has_cycles(clause: &ClauseDocument, contract: &ContractDocument) -> bool {
    let heading = clause.heading();
    let first = heading.effective.map_or(contract.effective, CycleOrDay::first);
    heading.until.map(CycleOrDay::after).or(contract.until).is_none_or(|until| first < until)
}

/// Whether a clause can change for many customers without a look at each one's balances and dates.
pub(super) fn is_shareable(clause: &ClauseDocument) -> bool {
    match clause {
        ClauseDocument::Commitment(_) | ClauseDocument::UsageCommitment(_) | ClauseDocument::Prepayment(_) => false,
        ClauseDocument::PrivateRate(own) => own.period != Some(LadderPeriod::ContractYear),
        ClauseDocument::Volume(own) => own.period != LadderPeriod::ContractYear,
        ClauseDocument::PercentFee(own) => own.from.or(own.to).is_none(),
        ClauseDocument::Minimum(own) => own.from.or(own.to).is_none(),
        ClauseDocument::Maximum(own) => own.from.or(own.to).is_none(),
        _ => true,
    }
}

/// [`TermsBasis::overrides`] for the `current` contract of a customer who was imported with the `original` one.
pub fn overrides(original: &ContractDocument, current: &ContractDocument) -> Option<Vec<String>> {
    original.name.as_ref().filter(|_| original.name == current.name)?;
    let [before, after] =
        [original, current].map(|own| BTreeMap::from_iter(own.clauses.iter().map(|clause| (clause.id(), clause))));
    let ids: BTreeSet<&str> = before.keys().chain(after.keys()).copied().collect();
    Some(ids.into_iter().filter(|id| before.get(id) != after.get(id)).map(str::to_owned).collect())
}
