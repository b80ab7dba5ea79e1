//! Validates the shared contracts and tax rates of a catalogue.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::account::document::{Close, Grace};
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::{AccountId, check_name};
use reckoner_core::base::money::Rate;
use reckoner_core::base::problem::{DocumentPath, PathPart, Problem, Problems};
use reckoner_core::base::work::{CHECK_STEPS_MAX, Work};
use reckoner_core::parties::location::{check_state, is_zip_code, normalised};
use reckoner_core::parties::vat_id::is_country;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::shared_terms::{SharedKind, SharedTerms};

use super::document::{SharedContractDocument, TaxRatesDocument};
use super::merge::is_shareable;
use super::tax_selection::PostalPattern;
use crate::compile::compile;
use crate::document::tax::TaxRateDocument;
use crate::document::{ANY_CUSTOMER, ContractDocument};
use crate::standard::STANDARD_BYTES_MAX;

/// Versions of all shared contracts and tax rates of one catalogue.
pub const SHARED_VERSIONS_MAX: usize = 1_000;

/// The problems of a catalogue's shared terms.
pub fn check_catalogue(catalogue: &Catalogue) -> Vec<Problem> {
    let (all, path, mut problems) = (&catalogue.shared, DocumentPath::top().key("shared"), Problems::default());
    if all.len() > SHARED_VERSIONS_MAX {
        let message = format!("the catalogue has more than {SHARED_VERSIONS_MAX} versions of shared terms");
        problems.error(&path, message, "put terms that few customers share into their own contracts");
        return problems.into_vec();
    }
    if !all.is_empty() && !catalogue.not_for.is_empty() {
        let message = "the customers in `not_for` keep the shared contracts and tax rates of their catalogue version";
        problems.warning(&path, message, "change their terms in their own contracts");
    }

    let (work, mut found) = (Work::checking(CHECK_STEPS_MAX), Vec::new());
    for (index, terms) in all.iter().enumerate() {
        let (previous, path) = (all[..index].last(), path.index(index));
        if previous.is_some_and(|previous| previous.key() >= terms.key()) {
            let message = format!("the version of {terms} for {} is listed twice or out of order", terms.effective);
            problems.error(&path.key("effective"), message, "keep one version for each cycle, oldest first");
        }
        if terms.catalogue != catalogue.name {
            let message = format!("this entry is for catalogue '{}'", terms.catalogue);
            problems.error(&path.key("catalogue"), message, format!("set `catalogue: {}`", catalogue.name));
        }

        // A replaced version may name SKUs that are gone.
        if all.get(index + 1).is_some_and(|next| next.name == terms.name && next.effective <= catalogue.effective) {
            continue;
        }
        if let Some(previous) = previous.filter(|own| own.name == terms.name && terms.effective >= catalogue.effective)
        {
            warn_of_initial_terms(previous, terms, &path, &mut problems);
        }
        check_postal_history(previous.filter(|other| other.name.is_none()), terms, catalogue, (&path, &mut problems));
        let prefix = [PathPart::Key("shared".into()), PathPart::Index(index)];
        let in_list = |problem: Problem| Problem { path: [&prefix[..], &problem.path].concat(), ..problem };
        found.extend(check_within(terms, Some(catalogue), &work).into_iter().map(in_list));
    }
    [problems.into_vec(), found].concat()
}

/// The problems of one version, as far as they can be found without its catalogue.
pub fn check_alone(terms: &SharedTerms) -> Vec<Problem> {
    check_within(terms, None, &Work::checking(CHECK_STEPS_MAX))
}

fn warn_of_initial_terms(previous: &SharedTerms, terms: &SharedTerms, path: &DocumentPath, problems: &mut Problems) {
    for field in ["subscriptions", "bill_to"] {
        if previous.fields.get(field) != terms.fields.get(field) {
            let message = format!("the changed `{field}` of {terms} will apply only to new customers");
            let help = "to change a price for existing subscribers, apply a new version of the plan or the catalogue";
            problems.warning(&path.key(field), message, help);
        }
    }
}

/// A version that lists changes needs one before it, and one without postal rates ends them.
fn check_postal_history(
    previous: Option<&SharedTerms>,
    terms: &SharedTerms,
    catalogue: &Catalogue,
    (path, problems): (&DocumentPath, &mut Problems),
) {
    let had_rates = previous.is_some_and(|previous| previous.postal_rates.is_some());
    match &terms.postal_rates {
        Some(rates) if rates.changes_only && !had_rates => {
            let message =
                format!("the postal rates of {} list only changes, but the version before has none", terms.effective);
            let help = "apply the earlier version together with this one, or import the complete table again";
            problems.error(&path.key("postal_rates"), message, help);
        }
        None if had_rates && terms.name.is_none() && terms.effective >= catalogue.effective => {
            let message = format!("the rates by postal code end in {}, because this version has none", terms.effective);
            problems.warning(path, message, "to keep them, add `postal_rates: { changes_only: true }`");
        }
        _ => (),
    }
}

/// Checks a version as the contract of a customer who starts with it.
fn check_within(terms: &SharedTerms, catalogue: Option<&Catalogue>, work: &Work) -> Vec<Problem> {
    let (anybody, mut problems) = (AccountId::new(ANY_CUSTOMER).expect("it is a name"), Problems::default());
    let contract = match terms.kind {
        _ if SharedTerms { postal_rates: None, ..terms.clone() }.canonical().len() > STANDARD_BYTES_MAX => {
            Err(format!("a version of {terms} can have at most {STANDARD_BYTES_MAX} bytes; shorten it"))
        }
        SharedKind::SharedContract => {
            SharedContractDocument::read(terms, ANY_CUSTOMER).map(|own| as_contract(own, &mut problems))
        }
        SharedKind::TaxRates => TaxRatesDocument::read(terms).map(|own| {
            check_conditions(&own, &mut problems);
            check_locations(&own, &mut problems);
            let clauses = vec![own.clause(own.rates.iter().cloned())];
            ContractDocument { clauses, ..ContractDocument::empty(&anybody, own.effective, own.effective) }
        }),
    };
    let Ok(contract) = contract.map_err(|why| problems.refuse(&DocumentPath::top(), why)) else {
        return problems.into_vec();
    };

    let hierarchy = Hierarchy::single(&anybody, &terms.catalogue, terms.effective, Close::Manual, Grace::default());
    let (compiled, mut found) = compile(&contract, catalogue, Some(&hierarchy), work);
    if let Some(own) = &compiled {
        found.extend(crate::checks::ineffective::check(&contract, own, catalogue, &found));
    }
    if terms.kind == SharedKind::TaxRates {
        // The rates are at the top of their document, not in `clauses[0]`.
        found.iter_mut().for_each(|problem| drop(problem.path.drain(..problem.path.len().min(2))));
        // The clause lacks the conditions, so its warnings about unreachable rates do not hold.
        found.retain(|problem| problem.is_error() || !matches!(problem.path[..], [_, PathPart::Index(_)]));
    }
    [problems.into_vec(), found].concat()
}

fn as_contract(shared: SharedContractDocument, problems: &mut Problems) -> ContractDocument {
    let top = DocumentPath::top();
    if let Err(error) = check_name("shared contract", &shared.name) {
        problems.refuse(&top.key("name"), error);
    }
    for (index, clause) in shared.clauses.iter().enumerate().filter(|(_, clause)| !is_shareable(clause)) {
        let message = format!(
            "clause {} cannot be shared, because it has a commitment, a prepayment, contract years, or `from` or `to`",
            clause.id()
        );
        let help = "remove the clause here; a customer's own contract can have it, and imported customers keep theirs";
        problems.error(&top.key("clauses").index(index), message, help);
    }
    if shared.sharing.as_ref().is_some_and(|sharing| !sharing.off.is_empty()) {
        let help = "set `sharing` in the contract of the customer that has these accounts";
        problems.error(&top.key("sharing").key("off"), "a shared contract cannot name accounts", help);
    }
    let mut contract = shared.template();
    contract.subscriptions.iter_mut().for_each(|own| own.from = shared.effective.start());
    let SharedContractDocument { effective, clauses, features, caps, .. } = shared;
    ContractDocument { extends: None, effective, clauses, features, caps, ..contract }
}

fn check_conditions(document: &TaxRatesDocument, problems: &mut Problems) {
    let (rates, path) = (&document.rates, DocumentPath::top().key("rates"));
    let (mut covered, last) = (BTreeSet::new(), rates.iter().rposition(|rate| !rate.additional));
    for (index, rate) in rates.iter().enumerate() {
        let path = path.index(index);
        if let Some(country) = rate.countries.iter().find(|country| !is_country(country)) {
            let message = format!("'{country:.40}' is not a country code");
            problems.error(&path.key("countries"), message, "use ISO 3166 codes in capitals, such as DE, GB and GR");
        }
        if rate.additional {
            continue;
        }
        if Some(index) == last && rate.has_conditions() {
            let help = "add a last rate without `countries` and `has_tax_id`; its `percent` can be 0";
            problems.error(&path, "customers in other countries, or without a country, would have no tax rate", help);
        }

        // `None` stands for every country.
        let countries = rate.countries.iter().map(Some).chain(rate.countries.is_empty().then_some(None));
        let customers = countries.flat_map(|country| [(country, false), (country, true)]);
        let customers: Vec<_> = customers.filter(|(_, has)| rate.has_tax_id.is_none_or(|own| own == *has)).collect();
        let is_hidden = customers.iter().all(|own| covered.contains(own) || covered.contains(&(None, own.1)));
        if is_hidden {
            let message = format!("tax rate '{:.40}' never applies, because earlier rates match first", rate.name);
            problems.error(&path, message, "list the specific rates first, and end with one rate for all others");
        }
        if rate.scope == Default::default() && !rate.has_location() {
            covered.extend(customers);
        }
    }
}

fn check_locations(document: &TaxRatesDocument, problems: &mut Problems) {
    let top = DocumentPath::top();
    document.postal_rates.iter().for_each(|rates| rates.check(&top.key("postal_rates"), problems));

    let (mut base, mut states_of) = (None, BTreeMap::new());
    for (index, rate) in document.rates.iter().enumerate() {
        let path = top.key("rates").index(index);
        base = base.filter(|_| rate.additional).or(Some(rate));
        let inherited = |list: fn(&TaxRateDocument) -> &Vec<String>| {
            list(base.filter(|_| list(rate).is_empty()).unwrap_or(rate)).as_slice()
        };
        let (countries, states) = (inherited(|rate| &rate.countries), inherited(|rate| &rate.states));
        if let Err(why) = check_location(rate, countries) {
            problems.refuse(&path, why);
        }
        let is_charged = rate.percent.parse::<Rate>().is_ok_and(|percent| !percent.is_zero());
        if is_charged && !states.is_empty() && *states_of.entry(rate.text()).or_insert(states) != states {
            let message = format!("'{:.80}' names taxes of different states, which reports add up", rate.text());
            problems.warning(&path, message, "put the state into `jurisdiction`, as in `US-CO Denver`");
        }
    }
}

fn check_location(rate: &TaxRateDocument, countries: &[String]) -> Result<(), String> {
    if rate.has_location() && countries.is_empty() {
        return Err("states, postal codes and cities repeat across countries; set `countries` too".to_owned());
    }
    if rate.states.iter().chain(&rate.cities).any(|name| normalised(name).is_empty()) {
        return Err("a state or city is blank; remove it".to_owned());
    }
    if let [country] = countries {
        rate.states.iter().try_for_each(|state| check_state(country, state))?;
    }
    for code in &rate.postal_codes {
        if let PostalPattern::Range([first, _]) = PostalPattern::read(code)?
            && countries == ["US"]
            && !is_zip_code(&first)
        {
            return Err(format!("'{code:.40}' is not a ZIP code; keep its leading zeros, or end a prefix with *"));
        }
    }
    Ok(())
}
