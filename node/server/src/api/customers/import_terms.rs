//! Turns the catalogue, contract and plan that a sign-up names into a validated enrolment. Rows with equal terms share
//! the result.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_cluster::apply::{job, recipient};
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::context::Context;
use reckoner_core::account::document::{Close, Grace};
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::{AccountId, WaveName};
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::problem::Problem;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::parties::electronic_address::ElectronicAddress;
use reckoner_core::parties::profile::CustomerProfile;
use reckoner_core::parties::vat_id::vat_id;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::shared_terms::contract_at;
use reckoner_files::documents::standard;
use reckoner_files::source::finding::Source;
use reckoner_runtime::error::ApiError;
use reckoner_shard::machine::command::Enrolment;
use reckoner_shard::machine::customers::enrolment::MAIN_SUBSCRIPTION;
use reckoner_terms::document::{ANY_CUSTOMER, ContractDocument, SubscriptionDocument};
use reckoner_terms::holdings::memo::Memo;
use reckoner_terms::shared::document::SharedContractDocument;

use super::texts;

/// Different terms in one call. Each is validated by itself.
const TERMS_MAX: usize = 2_000;

/// Validated terms that came from a catalogue alone, by that catalogue and their [`TermsKey`]. Each sign-up is a call
/// of its own, and most have the terms of an earlier one.
static VALIDATED: Memo<Enrolment> = Memo::new();

/// The billing terms of a row. An empty text is not set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Terms<'r> {
    pub catalogue: &'r str,
    pub contract: &'r str,
    pub plan: &'r str,
    pub seats: &'r str,
    pub at_once: Option<bool>,
    /// A plan may have tiers, and renew on another day than the customer's cycles.
    pub by_plan_month: bool,
    pub wave: &'r str,
    pub cycles: (Close, Grace),
}

/// The facts about a profile that e-invoice validation depends on.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BuyerClass {
    country: String,
    missing: [bool; 5],
    missing_location: [bool; 3],
}

impl BuyerClass {
    fn of(
        CustomerProfile { name, address, country, tax_id, city, postal_code, state, .. }: &CustomerProfile,
    ) -> BuyerClass {
        let vat_id = vat_id(tax_id);
        let endpoint = vat_id.as_deref().and_then(ElectronicAddress::of_vat_id);
        let missing = [name.is_empty(), address.is_empty(), tax_id.is_empty(), vat_id.is_none(), endpoint.is_none()];
        BuyerClass {
            country: country.clone(),
            missing,
            missing_location: [city, postal_code, state].map(String::is_empty),
        }
    }
}

/// Terms, the start of their shared contract's version, and the class of the buyer if it gets e-invoices.
type TermsKey<'r> = (Terms<'r>, Option<CycleId>, Option<BuyerClass>);

/// The terms of one call.
pub struct TermsTable<'r> {
    context: &'r Arc<Context>,
    contracts: BTreeMap<String, ContractDocument>,
    /// By the catalogue and the plan that a row names.
    catalogues: BTreeMap<(&'r str, &'r str), Result<Arc<Catalogue>, Refusal>>,
    positions: BTreeMap<TermsKey<'r>, Result<usize, Refusal>>,
    /// These have no customers yet.
    pub enrolments: Vec<Enrolment>,
}

impl<'r> TermsTable<'r> {
    /// `contracts` are the texts of the request's standard contracts.
    pub async fn new(context: &'r Arc<Context>, contracts: &[String]) -> Result<TermsTable<'r>, ApiError> {
        let _room = texts::room(context, contracts.concat().as_bytes())?;
        let source = |(at, text)| Arc::new(Source { name: format!("contracts[{at}]"), text });
        let sources: Vec<Arc<Source>> = contracts.iter().cloned().enumerate().map(source).collect();
        let read = move || standard::read_all(&sources).map_err(|findings| texts::refusal(&findings));
        let contracts = if contracts.is_empty() { BTreeMap::new() } else { texts::on_worker(context, read).await? };
        let (catalogues, positions, enrolments) = Default::default();
        Ok(TermsTable { context, contracts, catalogues, positions, enrolments })
    }

    /// The newest version of a row's catalogue.
    pub async fn catalogue(&mut self, terms: Terms<'r>) -> Result<Arc<Catalogue>, ApiError> {
        let names = (terms.catalogue, terms.plan);
        if !self.catalogues.contains_key(&names) && self.catalogues.len() < TERMS_MAX {
            self.catalogues.insert(names, catalogue_of(self.context, terms).await?);
        }
        Ok(self.catalogues.get(&names).ok_or_else(too_many)?.clone()?)
    }

    /// The position of a row's terms in `enrolments`. A refusal concerns only this row.
    pub async fn position_of(
        &mut self,
        terms: Terms<'r>,
        catalogue: Arc<Catalogue>,
        first: CycleId,
        profile: CustomerProfile,
    ) -> Result<usize, ApiError> {
        let version = contract_at(&catalogue.shared, terms.contract, first).map(|version| version.effective);
        let key = (terms, version, catalogue.e_invoice_issuer.is_some().then(|| BuyerClass::of(&profile)));
        if let Some(known) = self.positions.get(&key) {
            return Ok(known.clone()?);
        }
        if self.positions.len() >= TERMS_MAX {
            return Err(too_many().into());
        }
        let wave = Some(terms.wave).filter(|name| !name.is_empty()).map(WaveName::new).transpose();
        let wave = wave.map_err(|error| Refusal::new(Reason::InvalidValue, error.to_string()))?;
        let shared_key =
            blake3::Hasher::new().update(&catalogue.hash).update(format!("{key:?}").as_bytes()).finalize().into();
        let is_shared = !self.contracts.contains_key(terms.contract);
        let enrolment = match VALIDATED.get(&shared_key).filter(|_| is_shared) {
            Some(known) => Ok(Enrolment::clone(&known)),
            None => {
                let (contract, cycles) = (self.contract_of(terms, &catalogue, first)?, terms.cycles);
                let items =
                    contract.as_ref().map_or(0, |contract| contract.clauses.len() + contract.subscriptions.len());
                let size = catalogue.skus().len() + items;
                let check = move || Ok(enrolment_of(&catalogue, contract, &profile, cycles));
                let checked = texts::by_size(self.context, size, check).await?;
                if let Some(valid) = checked.as_ref().ok().filter(|_| is_shared) {
                    VALIDATED.insert(shared_key, Arc::new(valid.clone()), valid.contract.as_ref().map_or(0, Vec::len));
                }
                checked
            }
        };
        let position = enrolment.map(|enrolment| {
            self.enrolments.push(Enrolment { wave, ..enrolment });
            self.enrolments.len() - 1
        });
        Ok(self.positions.entry(key).or_insert(position).clone()?)
    }

    /// The named contract, with a subscription to the plan added.
    fn contract_of(
        &self,
        terms: Terms<'_>,
        catalogue: &Catalogue,
        first: CycleId,
    ) -> Result<Option<ContractDocument>, Refusal> {
        let named = (!terms.contract.is_empty()).then(|| self.contract_named(terms, catalogue, first)).transpose()?;
        if terms.plan.is_empty() {
            let no_plan =
                || Refusal::new(Reason::InvalidValue, "`seats` needs a `plan`; name the plan, or omit `seats`");
            return if terms.seats.is_empty() { Ok(named) } else { Err(no_plan()) };
        }

        let anybody = AccountId::new(ANY_CUSTOMER).expect("it is a name");
        let empty = ContractDocument::empty(&anybody, CycleId::FIRST, CycleId::FIRST);
        let mut contract = named.unwrap_or(empty);
        if contract.subscriptions.iter().any(|subscription| subscription.id == MAIN_SUBSCRIPTION) {
            let detail = format!(
                "contract '{}' already has the subscription '{MAIN_SUBSCRIPTION}'; omit `plan`",
                terms.contract
            );
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        contract.subscriptions.push(SubscriptionDocument {
            id: MAIN_SUBSCRIPTION.to_owned(),
            account: Some(anybody),
            plan: Some(terms.plan.to_owned()),
            seats: (!terms.seats.is_empty()).then(|| terms.seats.to_owned()),
            from: Timestamp::FIRST,
            at_once: terms.at_once.or(catalogue.sign_up.at_once).unwrap_or(true),
            by_plan_month: terms.by_plan_month,
            ..SubscriptionDocument::default()
        });
        Ok(Some(contract))
    }

    /// A contract of the request, or else a shared contract of the catalogue.
    fn contract_named(
        &self,
        terms: Terms<'_>,
        catalogue: &Catalogue,
        first: CycleId,
    ) -> Result<ContractDocument, Refusal> {
        let name = terms.contract;
        if let Some(contract) = self.contracts.get(name) {
            return Ok(contract.clone());
        }
        if let Some(version) = contract_at(&catalogue.shared, name, first) {
            let shared = SharedContractDocument::read(version, ANY_CUSTOMER);
            let mut template = shared.map_err(|why| Refusal::new(Reason::InvalidDocument, why))?.template();
            for subscription in template.subscriptions.iter_mut().filter(|subscription| subscription.plan.is_some()) {
                subscription.by_plan_month = terms.by_plan_month;
            }
            return Ok(template);
        }

        let known: Vec<&str> = self.contracts.keys().map(String::as_str).collect();
        let detail = match catalogue.shared.iter().find(|version| version.name.as_deref() == Some(name)) {
            Some(oldest) => format!("{oldest} starts in {}; set `since` to that month or later", oldest.effective),
            None if known.is_empty() => format!(
                "catalogue '{}' has no shared contract '{name:.128}'; check the name, or apply the contract first",
                catalogue.name
            ),
            None => format!(
                "the row refers to contract '{name:.128}', which the import request does not include; the request \
                 includes the contracts [{:.200}]",
                known.join(", ")
            ),
        };
        Err(Refusal::new(Reason::NotFound, detail))
    }
}

/// The named catalogue, or else the only one, or else the only one that has the plan.
async fn catalogue_of(context: &Arc<Context>, terms: Terms<'_>) -> Result<Result<Arc<Catalogue>, Refusal>, ApiError> {
    let (Terms { catalogue, plan, .. }, unknown) =
        (terms, |detail| Refusal::new(Reason::UnknownCatalogue, detail).with_next_step(NextStep::ListCatalogues));
    if !catalogue.is_empty() {
        let detail = format!("catalogue '{catalogue:.128}' does not exist; use the name of one that does");
        return Ok(job::newest_catalogue(context, catalogue).await?.ok_or_else(|| unknown(detail)));
    }

    calls::latest_map(context).await?;
    let names: BTreeSet<String> = context.meta.state().catalogues().iter().map(|row| row.name.clone()).collect();
    let mut candidates = Vec::new();
    for name in names.iter().filter(|_| names.len() == 1 || !plan.is_empty()) {
        let newest = job::newest_catalogue(context, name).await?;
        candidates.extend(newest.filter(|catalogue| names.len() == 1 || !catalogue.plan(plan).is_empty()));
    }
    Ok(Err(unknown(match &candidates[..] {
        [only] => return Ok(Ok(only.clone())),
        [] if names.is_empty() => "there is no catalogue yet; apply one first".to_owned(),
        [] if !plan.is_empty() => format!("no catalogue has the plan '{plan:.128}'; check its name, or apply it first"),
        _ => "several catalogues could apply; set `catalogue` to the name of one".to_owned(),
    })))
}

fn enrolment_of(
    catalogue: &Catalogue,
    contract: Option<ContractDocument>,
    profile: &CustomerProfile,
    (close, grace): (Close, Grace),
) -> Result<Enrolment, Refusal> {
    if let Some(document) = &contract {
        let hierarchy = Hierarchy::single(&document.root, &catalogue.name, CycleId::FIRST, close, grace);
        let problems = recipient::check_contract(document.clone(), profile, Some(catalogue), Some(&hierarchy));
        if let Some(problem) = problems.into_iter().find(Problem::is_error) {
            // In a generated contract, only the last part of a path is a field that the caller knows.
            let detail = match &document.name {
                Some(name) => format!("contract '{name}': {problem}"),
                None => Problem { path: problem.path.iter().skip(2).cloned().collect(), ..problem }.to_string(),
            };
            return Err(Refusal::new(Reason::InvalidDocument, detail));
        }
    }
    Ok(Enrolment {
        catalogue: catalogue.name.clone(),
        close,
        grace,
        contract: contract.as_ref().map(ContractDocument::canonical),
        first: CycleId::FIRST,
        customers: Vec::new(),
        profiles: Vec::new(),
        is_start_implied: false,
        wave: None,
        zone: Default::default(),
        dates: Vec::new(),
    })
}

fn too_many() -> Refusal {
    let detail = format!(
        "the request uses more than {TERMS_MAX} combinations of catalogue, contract, plan, seats and wave; \
         split it into smaller requests"
    );
    Refusal::new(Reason::InvalidValue, detail)
}
