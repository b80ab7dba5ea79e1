//! One version of a customer's contract: a file as it was applied, a filled-in standard contract, or a base with the
//! holdings that calls have left.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use serde::Deserialize;

pub use super::automatic_bills::AutomaticBills;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::base::work_counts::CONTRACT_PARSES;
use reckoner_core::parties::party::BillToDocument;
use reckoner_terms::clauses::agreement::Agreements;
use reckoner_terms::contract::Contract;
use reckoner_terms::document::{ContractDocument, SubscriptionDocument};
use reckoner_terms::holdings::base::BaseContract;
use reckoner_terms::holdings::entries::Holdings;
use reckoner_terms::holdings::mentions::Mentions;
use reckoner_terms::holdings::split::{SplitContract, split_hash};
use reckoner_terms::standard::StartDates;

use crate::machine::record::template::{Template, start_of};

/// The version number of a customer's standard contract.
pub(in crate::machine) const STANDARD_VERSION: u32 = 1;

/// One version of a hierarchy's contract.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContractVersion {
    /// Counts from 1.
    pub version: u32,
    pub hash: Hash,
    pub effective: CycleId,
    pub until: Option<CycleId>,
    pub(in crate::machine) content: Content,
    /// Stages that its clauses need of a catalogue, as [`reckoner_core::pricing::order::bits_of`] has them.
    pub stages: u32,
    pub automatic: AutomaticBills,
    /// A call made it, so it has the negotiated terms of the version before it. From machine version 3 on.
    pub is_amendment: bool,
    /// Set by a retroactive amendment: the closed cycles from `effective` until before this one are corrected under
    /// this version. From machine version 4 on.
    pub amends_until: Option<CycleId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::machine) enum Content {
    /// Canonical JSON.
    Whole(Arc<[u8]>),
    /// A customer's first version. Its record stores only the template.
    Standard(Arc<StandardContent>),
    /// The result of a call, from machine version 4 on.
    Split(Arc<SplitContent>),
}

#[derive(Debug)]
pub(in crate::machine) struct StandardContent {
    template: Arc<Template>,
    customer: AccountId,
    /// The first cycle, and the local time of the start.
    start: (CycleId, Timestamp),
    json: Vec<u8>,
    contract: OnceLock<Option<SplitContract>>,
}

#[derive(Debug)]
pub(in crate::machine) struct SplitContent {
    pub base: Arc<BaseContract>,
    /// The encoded holdings.
    pub holdings: Box<[u8]>,
    /// The ids of the base clauses that differ from the customer's first contract, if both have the same name.
    pub overrides: Option<Vec<String>>,
    /// Most versions of a row are only kept for their bills, so the holdings are decoded on demand.
    contract: OnceLock<Result<SplitContract, String>>,
}

impl SplitContent {
    pub fn new(contract: SplitContract, overrides: Option<Vec<String>>) -> SplitContent {
        let (base, holdings) = (contract.base.clone(), contract.holdings.encode().into());
        SplitContent { base, holdings, overrides, contract: Ok(contract).into() }
    }

    pub fn encoded(base: Arc<BaseContract>, holdings: &[u8], overrides: Option<Vec<String>>) -> SplitContent {
        SplitContent { base, holdings: holdings.into(), overrides, contract: OnceLock::new() }
    }

    pub fn hash(&self) -> Hash {
        split_hash(&self.base.hash, &self.holdings)
    }

    fn decoded(&self) -> &Result<SplitContract, String> {
        let decode = || Ok(SplitContract { base: self.base.clone(), holdings: Holdings::decode(&self.holdings)? });
        self.contract.get_or_init(decode)
    }
}

impl Template {
    /// The first contract version of a customer. `start_day` is as in `RootRow`.
    pub fn version(self: &Arc<Self>, customer: &AccountId, first: CycleId, start_day: u8) -> ContractVersion {
        ContractVersion::standard(self, customer, (first, start_of(first, start_day)))
    }
}

impl PartialEq for StandardContent {
    fn eq(&self, other: &StandardContent) -> bool {
        (&self.template, &self.json) == (&other.template, &other.json)
    }
}

impl PartialEq for SplitContent {
    fn eq(&self, other: &SplitContent) -> bool {
        (&self.base, &self.holdings, &self.overrides) == (&other.base, &other.holdings, &other.overrides)
    }
}

impl Eq for StandardContent {}
impl Eq for SplitContent {}

impl ContractVersion {
    /// A version that still needs its number. `document` is the canonical form of `contract`.
    pub(in crate::machine) fn new(effective: CycleId, document: &[u8], contract: &Contract) -> ContractVersion {
        ContractVersion::of(effective, (Content::Whole(document.into()), blake3::hash(document).into()), contract)
    }

    /// The same for the result of a call. `contract` is its compiled form, with its hash.
    pub(in crate::machine) fn amendment(
        effective: CycleId,
        split: SplitContent,
        contract: &Contract,
    ) -> ContractVersion {
        let content = Content::Split(Arc::new(split));
        ContractVersion { is_amendment: true, ..ContractVersion::of(effective, (content, contract.hash), contract) }
    }

    /// A template, filled in for a customer's first cycle and start.
    pub(in crate::machine) fn standard(
        template: &Arc<Template>,
        customer: &AccountId,
        start @ (first, since): (CycleId, Timestamp),
    ) -> ContractVersion {
        let mut json = Vec::with_capacity(template.contract.text().len() + 64);
        template.contract.fill(customer, &StartDates::new(first, since), &mut json);
        let (hash, customer, contract) = (blake3::hash(&json).into(), customer.clone(), OnceLock::new());
        let content = StandardContent { template: template.clone(), customer, start, json, contract };
        ContractVersion {
            version: STANDARD_VERSION,
            hash,
            effective: first,
            until: template.contract.until,
            content: Content::Standard(Arc::new(content)),
            stages: template.stages,
            automatic: template.automatic,
            is_amendment: false,
            amends_until: None,
        }
    }

    fn of(effective: CycleId, (content, hash): (Content, Hash), contract: &Contract) -> ContractVersion {
        ContractVersion {
            version: 0,
            hash,
            effective,
            until: contract.until,
            content,
            stages: contract.needed_stages(),
            automatic: AutomaticBills::of(contract),
            is_amendment: false,
            amends_until: None,
        }
    }

    pub(in crate::machine) fn has_ended(&self, cycle: CycleId) -> bool {
        self.until.is_some_and(|until| until <= cycle)
    }

    /// Whether any of its terms still apply in a cycle.
    pub(in crate::machine) fn lasts(&self, cycle: CycleId, rules: Rules) -> bool {
        rules.taxes_outlast_contracts || !self.has_ended(cycle)
    }

    /// A stored contract was checked against its catalogue when it came in, so it is only read here. A later catalogue
    /// version may have dropped what a clause names, and then the clause simply finds nothing.
    pub fn compile(&self) -> Result<Contract, Refusal> {
        if let Some((contract, _)) = self.split() {
            return contract.terms(self.hash, None);
        }
        let document = self.document()?;
        let contract = match self.is_amendment {
            true => Contract::read_terms(&document).map(|contract| Contract { hash: self.hash, ..contract }),
            false => Contract::read(&document),
        };
        contract.map_err(|problems| {
            self.unreadable(problems.first().map_or_else(|| "no reason was reported".to_owned(), ToString::to_string))
        })
    }

    /// The whole contract.
    pub fn document(&self) -> Result<ContractDocument, Refusal> {
        match self.split() {
            Some((contract, _)) => Ok(contract.view()),
            None => ContractDocument::from_json(self.base_json()).map_err(|why| self.unreadable(why.to_string())),
        }
    }

    /// The canonical JSON of the whole contract.
    pub fn json(&self) -> Cow<'_, [u8]> {
        let joined = || self.split().map(|(contract, _)| contract.view().canonical()).unwrap_or_default();
        self.whole().map_or_else(|| Cow::Owned(joined()), Cow::Borrowed)
    }

    /// Its JSON, if its hash is that of the JSON.
    pub(in crate::machine) fn whole(&self) -> Option<&[u8]> {
        self.split_content().is_none().then(|| self.base_json())
    }

    pub(in crate::machine) fn template(&self) -> Option<&Arc<Template>> {
        if let Content::Standard(standard) = &self.content { Some(&standard.template) } else { None }
    }

    pub(in crate::machine) fn split_content(&self) -> Option<&SplitContent> {
        if let Content::Split(split) = &self.content { Some(split) } else { None }
    }

    /// Its base and holdings with their [`SplitContent::overrides`], unless those would have to be parsed.
    pub(in crate::machine) fn split(&self) -> Option<(&SplitContract, Option<&[String]>)> {
        match &self.content {
            Content::Whole(_) => None,
            Content::Standard(standard) => {
                let split = || standard.template.contract.split(&standard.customer, standard.start);
                let contract = standard.contract.get_or_init(split).as_ref()?;
                Some((contract, contract.base.document.name.as_ref().map(|_| &[][..])))
            }
            Content::Split(split) => {
                let contract = split.decoded().as_ref().expect("holdings are checked when they are read");
                Some((contract, split.overrides.as_deref()))
            }
        }
    }

    /// The base of [`ContractVersion::split`].
    pub(in crate::machine) fn base(&self) -> Option<Arc<BaseContract>> {
        match &self.content {
            Content::Whole(_) => None,
            Content::Standard(standard) => standard.template.contract.base(standard.start.0),
            Content::Split(split) => Some(split.base.clone()),
        }
    }

    /// Must be called for a version that comes from a snapshot or a page.
    pub(in crate::machine) fn check_holdings(&self) -> Result<(), String> {
        self.split_content().and_then(|split| split.decoded().as_ref().err()).map_or(Ok(()), |why| Err(why.clone()))
    }

    /// The stored JSON, which has every clause but the granted ones.
    pub(in crate::machine) fn base_json(&self) -> &[u8] {
        match &self.content {
            Content::Whole(json) => json,
            Content::Standard(standard) => &standard.json,
            Content::Split(split) => &split.base.json,
        }
    }

    /// Its stored size.
    pub(in crate::machine) fn bytes(&self) -> usize {
        let overrides = self.split_content().into_iter().flat_map(|split| split.overrides.iter().flatten());
        let ids: usize = overrides.map(|id| id.len() + 3).sum();
        self.base_json().len() + self.split_content().map_or(0, |split| split.holdings.len()) + ids
    }

    pub(in crate::machine) fn bill_to(&self) -> Vec<BillToDocument> {
        match &self.content {
            Content::Split(split) => split.base.document.bill_to.clone(),
            Content::Standard(standard) if !standard.template.contract.names_payer => {
                standard.template.contract.document.bill_to.clone()
            }
            _ => BillToDocument::in_contract(self.base_json()),
        }
    }

    pub(in crate::machine) fn agreements(&self) -> Agreements {
        match (self.template(), self.split_content().and_then(|_| self.split())) {
            (Some(template), _) => template.contract.agreements.clone(),
            (None, Some((contract, _))) => Agreements::of(&contract.holdings.agreements),
            (None, None) => Agreements::in_contract(self.base_json()),
        }
    }

    pub(in crate::machine) fn subscriptions(&self) -> Cow<'_, [SubscriptionDocument]> {
        #[derive(Default, Deserialize)]
        struct Outline {
            #[serde(default)]
            subscriptions: Vec<SubscriptionDocument>,
        }
        if let Some((contract, _)) = self.split() {
            return Cow::Borrowed(&contract.holdings.subscriptions);
        }
        CONTRACT_PARSES.add();
        Cow::Owned(serde_json::from_slice::<Outline>(self.base_json()).unwrap_or_default().subscriptions)
    }

    /// It reads no holdings, so those may have plans and terms.
    pub(in crate::machine) fn mentions(&self) -> Mentions {
        match &self.content {
            Content::Whole(json) => Mentions::in_json(json),
            Content::Standard(standard) => standard.template.mentions,
            Content::Split(split) => Mentions { plans: true, terms: true, ..split.base.mentions },
        }
    }

    /// Whether it may have a plan subscription. It parses nothing.
    pub(in crate::machine) fn may_have_plans(&self) -> bool {
        match self.split_content() {
            Some(_) => self.subscriptions().iter().any(|subscription| subscription.plan.is_some()),
            None => self.mentions().plans,
        }
    }

    /// Whether it may have anything that a shared contract can conflict with.
    pub(in crate::machine) fn has_terms(&self) -> bool {
        match self.split_content().and_then(|_| self.split()) {
            Some((contract, _)) => contract.base.mentions.terms || !contract.holdings.clauses.is_empty(),
            None => self.mentions().terms,
        }
    }

    fn unreadable(&self, why: String) -> Refusal {
        Refusal::new(Reason::InvalidDocument, format!("contract version {} cannot be read: {why}", self.version))
    }
}
