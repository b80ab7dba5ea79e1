//! Selects the rates of a `TaxRates` version that apply to a customer. The merge of one contract and the bulk close
//! share this selection.

use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal, refusal_of};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::CycleId;
use reckoner_core::parties::location::{AddressGap, Location, TaxAddress, normalised, postal_forms, state_code};
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::parties::residence::Residence;
use reckoner_core::parties::vat_id::is_registration;
use reckoner_core::pricing::document::scope::ScopeDocument;
use reckoner_core::pricing::postal::area::read_range;
use reckoner_core::pricing::postal::document::PostalLookup;
use reckoner_core::pricing::postal::index::PostalTax;
use reckoner_core::pricing::scope::Scope;
use reckoner_core::pricing::selector::PatternTexts;
use reckoner_core::pricing::shared_terms::{SharedTerms, postal_rates_at, tax_rates_at};

use super::address_gaps::AddressGaps;
use super::document::TaxRatesDocument;
use crate::clauses::tax::{Tax, TaxRate};
use crate::contract::{Contract, Mechanism};
use crate::document::tax::TaxRateDocument;
use crate::document::{ANY_CUSTOMER, ClauseDocument, ContractDocument};

/// The address in a contract's `bill_to`. As on the invoice, it supplies what the profile leaves unset.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ContractAddress {
    residence: Residence,
    location: Location,
}

impl ContractAddress {
    pub fn of(document: &ContractDocument, customer: &AccountId, rules: Rules) -> ContractAddress {
        BillToDocument::of(&document.bill_to, customer).map(|entry| Self::of_entry(entry, rules)).unwrap_or_default()
    }

    pub fn of_entry(entry: &BillToDocument, rules: Rules) -> ContractAddress {
        let [state, postal_code, city, country] = [&entry.state, &entry.postal_code, &entry.city, &entry.country]
            .map(|text| text.as_deref().unwrap_or_default());
        let has_tax_id = entry.tax_id.as_ref().is_some_and(|id| !rules.checks_vat_ids || is_registration(country, id));
        let location = Location::new(state, postal_code, city);
        let has_address = !(entry.address.is_empty() && location.is_empty());
        let residence = Residence::new(Some(country), has_tax_id).with_address(has_address, rules);
        ContractAddress { residence, location }
    }

    /// A location comes whole from one source, and never from an address in another country.
    pub fn complete<'a>(&'a self, profile: TaxAddress<'a>) -> TaxAddress<'a> {
        let residence = profile.residence.or(self.residence);
        let takes_location = profile.location.is_empty() && self.residence.or(residence).has_country_of(residence);
        TaxAddress { residence, location: if takes_location { &self.location } else { profile.location }, ..profile }
    }
}

/// An entry of a rate's `postal_codes`.
pub(super) enum PostalPattern {
    Prefix(String),
    /// The first and the last code, which have the same length.
    Range([String; 2]),
}

impl PostalPattern {
    pub fn read(text: &str) -> Result<PostalPattern, String> {
        match text.trim().strip_suffix('*').filter(|prefix| !prefix.contains("..")) {
            Some(prefix) => read_range(prefix).map(|[prefix, _]| PostalPattern::Prefix(prefix)),
            None => read_range(text).map(PostalPattern::Range),
        }
    }

    fn matches(&self, code: &str) -> bool {
        match self {
            PostalPattern::Prefix(prefix) => code.starts_with(prefix),
            PostalPattern::Range([first, last]) => code.len() == first.len() && **first <= *code && *code <= **last,
        }
    }
}

/// The conditions of one rate, normalised.
struct Conditions {
    countries: Vec<Residence>,
    has_tax_id: Option<bool>,
    states: Vec<String>,
    postal_codes: Vec<PostalPattern>,
    cities: Vec<String>,
    is_additional: bool,
    /// It is for every charge of a whole country, so a postal table takes precedence.
    is_general: bool,
    has_scope: bool,
}

impl Conditions {
    fn of(rate: &TaxRateDocument) -> Result<Conditions, String> {
        Ok(Conditions {
            countries: rate.countries.iter().map(|country| Residence::new(Some(country), false)).collect(),
            has_tax_id: rate.has_tax_id,
            states: rate.states.iter().map(|state| state_code(state)).collect(),
            postal_codes: rate.postal_codes.iter().map(|code| PostalPattern::read(code)).collect::<Result<_, _>>()?,
            cities: rate.cities.iter().map(|city| normalised(city)).collect(),
            is_additional: rate.additional,
            is_general: !rate.has_location() && rate.has_tax_id.is_none() && rate.scope == ScopeDocument::default(),
            has_scope: rate.scope != ScopeDocument::default(),
        })
    }

    /// Whether an address meets them. The error is a part that it lacks and that would decide.
    fn hold(&self, residence: Residence, [state, code, city]: [&str; 3]) -> Result<bool, AddressGap> {
        if !(self.countries.is_empty() || self.countries.iter().any(|country| country.has_country_of(residence)))
            || self.has_tax_id.is_some_and(|wanted| wanted != residence.has_tax_id())
        {
            return Ok(false);
        }
        let lists = |names: &[String], name: &str| names.is_empty() || names.iter().any(|listed| listed == name);
        let is_listed = |code: &str| self.postal_codes.iter().any(|pattern| pattern.matches(code));
        let has_code = self.postal_codes.is_empty() || postal_forms(residence, code).any(is_listed);
        let mut verdict = Ok(true);
        for (is_met, part, gap) in [
            (lists(&self.cities, city), city, AddressGap::City),
            (has_code, code, AddressGap::PostalCode),
            (lists(&self.states, state), state, AddressGap::State),
        ] {
            match (is_met, part.is_empty()) {
                (true, _) => (),
                (false, true) => verdict = Err(gap),
                (false, false) => return Ok(false),
            }
        }
        verdict
    }
}

/// The tax rates of one cycle.
pub struct TaxSelector {
    document: TaxRatesDocument,
    conditions: Vec<Conditions>,
    postal: PostalLookup,
    /// Whether bills must record the customer's location.
    pub uses_location: bool,
}

impl TaxSelector {
    /// `None` if the cycle has no tax rates.
    pub fn at(shared: &[SharedTerms], cycle: CycleId) -> Result<Option<TaxSelector>, Refusal> {
        let read = |terms| -> Result<TaxSelector, String> {
            let (document, postal) =
                (TaxRatesDocument::read(terms)?, PostalLookup::new(postal_rates_at(shared, cycle))?);
            let conditions = document.rates.iter().map(Conditions::of).collect::<Result<_, _>>()?;
            let uses_location = !postal.is_empty() || document.rates.iter().any(TaxRateDocument::has_location);
            Ok(TaxSelector { document, conditions, postal, uses_location })
        };
        tax_rates_at(shared, cycle).map(read).transpose().map_err(|why| Refusal::new(Reason::InvalidDocument, why))
    }

    /// Whether any rate depends on a country or on a place in it.
    pub fn uses_address(&self) -> bool {
        self.uses_location || self.conditions.iter().any(|conditions| !conditions.countries.is_empty())
    }

    /// The tax clause of a customer. A payer with its own country in `bill_to` has its own rates, which come first.
    pub fn clause(
        &self,
        profile: TaxAddress<'_>,
        contract: &ContractDocument,
        customer: &AccountId,
    ) -> (ClauseDocument, AddressGaps) {
        let (rules, mut rates, mut gaps) = (profile.rules, Vec::new(), AddressGaps::default());
        for entry in contract.bill_to.iter().filter(|_| rules.fixes_tax_addresses) {
            let Some(payer) = entry.payer.as_ref().filter(|payer| *payer != customer) else { continue };
            let ContractAddress { residence, location } = ContractAddress::of_entry(entry, rules);
            let address = TaxAddress { residence, location: &location, rules };
            let gap = self.gap(address);
            if entry.country.is_none() && gap.is_none() {
                continue;
            }
            gaps.payers.push((payer.clone(), gap));
            rates.extend(self.rates(address).into_iter().map(|mut rate| {
                rate.scope.payer = PatternTexts(vec![payer.to_string()]);
                rate
            }));
        }
        let of_contract = ContractAddress::of(contract, customer, rules);
        let address = of_contract.complete(profile);
        gaps.customer = self.gap(address);
        rates.extend(self.rates(address));
        (self.document.clause(rates.into_iter()), gaps)
    }

    /// The part that an address lacks to decide its rates. A customer without any address has the last rate.
    pub fn gap(&self, address: TaxAddress<'_>) -> Option<AddressGap> {
        if !address.residence.has_country() {
            return (address.residence.lacks_country() && self.uses_address()).then_some(AddressGap::Country);
        }
        if !self.uses_location || !address.rules.holds_undecided_taxes {
            return None;
        }
        let (state, [_, code, city]) = (address.known_state(), address.location.parts());
        let excludes = |conditions: &Conditions| {
            let found = self.postal.state_of(address);
            found.is_some_and(|found| !conditions.states.iter().any(|listed| listed == found))
        };

        // This follows `select`, and stops where no later rate can apply to any charge.
        let (mut has_base_rate, mut covers_all_charges) = (false, false);
        for conditions in &self.conditions {
            match conditions.is_additional {
                true if !has_base_rate => continue,
                false if covers_all_charges => break,
                _ => (),
            }
            let applies = match conditions.hold(address.residence, [state, code, city]) {
                Ok(applies) => applies,
                Err(AddressGap::State) if excludes(conditions) => false,
                Err(gap) => return Some(gap),
            };
            if conditions.is_additional {
                continue;
            }
            (has_base_rate, covers_all_charges) = (applies, applies && !conditions.has_scope);
            if applies && conditions.is_general {
                let gap = self.postal.gap(address);
                if gap.is_some() || !self.postal.taxes(address).is_empty() {
                    return gap;
                }
            }
        }
        if covers_all_charges { None } else { self.postal.gap(address) }
    }

    fn rates(&self, address: TaxAddress<'_>) -> Vec<TaxRateDocument> {
        let mut positions = Vec::new();
        let postal = self.select(address, &mut positions);
        let postal = postal.iter().enumerate().map(|(at, tax)| TaxRateDocument {
            jurisdiction: Some(tax.jurisdiction.to_string()),
            additional: at > 0,
            ..TaxRateDocument::new(tax.name, tax.share.percent())
        });
        positions.iter().map(|at| self.document.rates[*at].clone()).chain(postal).collect()
    }

    /// Lists the positions of the customer's rates, and returns the taxes from a postal table that follow them.
    fn select(&self, address: TaxAddress<'_>, positions: &mut Vec<usize>) -> &[PostalTax] {
        let (parts, mut has_base_rate) = (address.location.parts(), false);
        let postal = if self.postal.is_empty() { &[][..] } else { self.postal.taxes(address) };
        positions.clear();
        for (at, conditions) in self.conditions.iter().enumerate() {
            let applies =
                (has_base_rate || !conditions.is_additional) && conditions.hold(address.residence, parts) == Ok(true);
            if !conditions.is_additional {
                has_base_rate = applies;
                if applies && conditions.is_general && !postal.is_empty() {
                    break;
                }
            }
            positions.extend(applies.then_some(at));
        }
        postal
    }
}

/// The tax rates of one cycle, compiled once for all customers of a bulk close.
pub struct CompiledTaxRates {
    selector: TaxSelector,
    rates: Vec<TaxRate>,
}

impl CompiledTaxRates {
    pub fn at(shared: &[SharedTerms], cycle: CycleId) -> Result<Option<CompiledTaxRates>, Refusal> {
        let Some(selector) = TaxSelector::at(shared, cycle)? else { return Ok(None) };
        let anybody = AccountId::new(ANY_CUSTOMER).expect("it is a name");
        let clauses = vec![selector.document.clause(selector.document.rates.iter().cloned())];
        let document = ContractDocument { clauses, ..ContractDocument::empty(&anybody, cycle, cycle) };
        let mut contract = Contract::read_terms(&document).map_err(|problems| refusal_of(&problems))?;
        let Some(Mechanism::Tax(Tax { rates, .. })) = contract.clauses.pop().map(|clause| clause.mechanism) else {
            unreachable!("the contract has one clause, which is a tax")
        };
        Ok(Some(CompiledTaxRates { selector, rates }))
    }
}

/// Gives the tax clause of a prepared contract the rates of one customer after another.
pub struct TaxSwap {
    all: Arc<CompiledTaxRates>,
    contract: ContractAddress,
    /// The positions of the rates that the clause starts with, and a spare list.
    positions: [Vec<usize>; 2],
}

impl TaxSwap {
    pub fn new(all: Arc<CompiledTaxRates>, contract: ContractAddress) -> TaxSwap {
        TaxSwap { all, contract, positions: Default::default() }
    }

    pub fn uses_location(&self) -> bool {
        self.all.selector.uses_location
    }

    /// `tax` must be the same clause in each call. Rates that the customer before had too are not copied again.
    pub fn assign(&mut self, tax: &mut Tax, profile: TaxAddress<'_>) -> Option<AddressGap> {
        self.positions.swap(0, 1);
        let ([positions, before], address) = (&mut self.positions, self.contract.complete(profile));
        let postal = self.all.selector.select(address, positions);
        let same = positions.iter().zip(before.iter()).take_while(|(now, then)| now == then).count();
        tax.rates.truncate(same);
        tax.rates.extend(positions[same..].iter().map(|at| self.all.rates[*at].clone()));
        tax.rates.extend(postal.iter().enumerate().map(|(at, tax)| TaxRate {
            text: tax.text.clone(),
            scope: Scope::default(),
            share: tax.share,
            is_additional: at > 0,
        }));
        self.all.selector.gap(address)
    }
}
