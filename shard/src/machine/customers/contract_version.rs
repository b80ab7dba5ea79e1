//! One version of a customer's contract: a file as it was applied, or a base with the holdings that calls have left.

use std::borrow::Cow;
use std::sync::Arc;

use serde::Deserialize;

use crate::base::hash::Hash;
use crate::base::party::BillToDocument;
use crate::base::refusal::{Reason, Refusal};
use crate::base::rules::Rules;
use crate::base::time::CycleId;
use crate::base::work_counts::CONTRACT_PARSES;
use crate::contract::agreement::Agreements;
use crate::contract::document::{ContractDocument, SubscriptionDocument};
use crate::contract::holdings::split::SplitContract;
use crate::contract::terms::Contract;

/// One version of a hierarchy's contract.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContractVersion {
    /// Counts from 1.
    pub version: u32,
    pub hash: Hash,
    pub effective: CycleId,
    pub until: Option<CycleId>,
    pub(in crate::machine) content: Content,
    /// Stages that its clauses need of a catalogue, as [`crate::pricing::order::bits_of`] has them.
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
    /// The result of a call, from machine version 4 on.
    Split(Arc<SplitContent>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::machine) struct SplitContent {
    pub contract: SplitContract,
    /// The encoded holdings.
    pub holdings: Box<[u8]>,
    /// The ids of the base clauses that differ from the customer's first contract, if both have the same name.
    pub overrides: Option<Vec<String>>,
}

/// The kinds of bill that a contract causes outside a close. They are stored, so that no check has to read it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AutomaticBills {
    /// It has subscriptions that are billed at once, or prepayments that are bought.
    pub purchases: bool,
    /// It bills shortfalls by themselves.
    pub shortfalls: bool,
    /// It has a prepayment that tops itself up.
    pub top_ups: bool,
}

impl AutomaticBills {
    pub(in crate::machine) fn of(contract: &Contract) -> AutomaticBills {
        AutomaticBills {
            purchases: contract.has_purchases(),
            shortfalls: contract.bills_shortfalls(),
            top_ups: contract.has_auto_top_ups(),
        }
    }
}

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
        if let Some(split) = self.split() {
            return split.contract.terms(self.hash, None);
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
        match &self.content {
            Content::Whole(json) => ContractDocument::from_json(json).map_err(|why| self.unreadable(why.to_string())),
            Content::Split(split) => Ok(split.contract.view()),
        }
    }

    /// The canonical JSON of the whole contract.
    pub fn json(&self) -> Cow<'_, [u8]> {
        match &self.content {
            Content::Whole(json) => Cow::Borrowed(json),
            Content::Split(split) => Cow::Owned(split.contract.view().canonical()),
        }
    }

    /// Its JSON, if it is stored as a whole.
    pub(in crate::machine) fn whole(&self) -> Option<&[u8]> {
        if let Content::Whole(json) = &self.content { Some(json) } else { None }
    }

    pub(in crate::machine) fn split(&self) -> Option<&SplitContent> {
        if let Content::Split(split) = &self.content { Some(split) } else { None }
    }

    /// The stored JSON, which has every clause but the granted ones.
    pub(in crate::machine) fn base_json(&self) -> &[u8] {
        match &self.content {
            Content::Whole(json) => json,
            Content::Split(split) => &split.contract.base.json,
        }
    }

    /// Its stored size.
    pub(in crate::machine) fn bytes(&self) -> usize {
        let overrides = self.split().into_iter().flat_map(|split| split.overrides.iter().flatten());
        let ids: usize = overrides.map(|id| id.len() + 3).sum();
        self.base_json().len() + self.split().map_or(0, |split| split.holdings.len()) + ids
    }

    pub(in crate::machine) fn bill_to(&self) -> Vec<BillToDocument> {
        match &self.content {
            Content::Whole(json) => BillToDocument::in_contract(json),
            Content::Split(split) => split.contract.base.document.bill_to.clone(),
        }
    }

    pub(in crate::machine) fn agreements(&self) -> Agreements {
        match &self.content {
            Content::Whole(json) => Agreements::in_contract(json),
            Content::Split(split) => Agreements::of(&split.contract.holdings.agreements),
        }
    }

    pub(in crate::machine) fn subscriptions(&self) -> Cow<'_, [SubscriptionDocument]> {
        #[derive(Default, Deserialize)]
        struct Outline {
            #[serde(default)]
            subscriptions: Vec<SubscriptionDocument>,
        }
        match &self.content {
            Content::Whole(json) => {
                CONTRACT_PARSES.add();
                Cow::Owned(serde_json::from_slice::<Outline>(json).unwrap_or_default().subscriptions)
            }
            Content::Split(split) => Cow::Borrowed(&split.contract.holdings.subscriptions),
        }
    }

    /// Whether it may have a plan subscription. Like the following tests, it parses nothing, so that scans can use it.
    pub(in crate::machine) fn may_have_plans(&self) -> bool {
        match self.split() {
            Some(split) => split.contract.holdings.subscriptions.iter().any(|subscription| subscription.plan.is_some()),
            None => self.mentions(r#""plan":""#),
        }
    }

    pub(in crate::machine) fn may_have_commitment(&self) -> bool {
        str::from_utf8(self.base_json()).is_ok_and(names_commitment)
    }

    pub(in crate::machine) fn may_have_bill_to(&self) -> bool {
        self.mentions("\"bill_to\"")
    }

    /// Whether it may have anything that a shared contract can conflict with.
    pub(in crate::machine) fn has_terms(&self) -> bool {
        ["\"mechanism\"", "\"stages\"", "\"caps\""].iter().any(|key| self.mentions(key))
            || self.split().is_some_and(|split| !split.contract.holdings.clauses.is_empty())
    }

    fn mentions(&self, text: &str) -> bool {
        str::from_utf8(self.base_json()).is_ok_and(|json| json.contains(text))
    }

    fn unreadable(&self, why: String) -> Refusal {
        Refusal::new(Reason::InvalidDocument, format!("contract version {} cannot be read: {why}", self.version))
    }
}

/// Whether a canonical contract may have an annual commitment. Scans of all customers cannot afford to parse it.
pub(in crate::machine) fn names_commitment(json: &str) -> bool {
    json.contains(r#""mechanism":"commitment""#)
}
