//! Shared contracts and tax rates as people write them.

use std::sync::Arc;

use reckoner_core::base::id::{AccountId, CatalogueName};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::pricing::entitlements::document::{CapDocument, Features};
use reckoner_core::pricing::postal::document::PostalRatesDocument;
use reckoner_core::pricing::shared_terms::{SharedKind, SharedTerms};
use serde::{Deserialize, Serialize};

use crate::document::clause::TaxDocument;
use crate::document::tax::TaxRateDocument;
use crate::document::{ANY_CUSTOMER, ClauseDocument, ContractDocument, SubscriptionDocument};
use crate::subscriptions::sharing::SharingRules;

/// The id of the clause that a catalogue's tax rates add to a contract.
pub const TAX_RATES_CLAUSE: &str = "tax-rates";

/// One version of a contract that many customers share. Its clauses apply to every customer that signed up or was
/// imported with its name, and to every contract that `extends` it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SharedContractDocument {
    /// The document type, which is always `SharedContract`.
    pub kind: SharedKind,
    /// The name of the shared contract, unique within its catalogue. All versions have the same name.
    pub name: String,
    /// The catalogue of the customers that share this contract.
    pub catalogue: CatalogueName,
    /// The first billing cycle that this version applies to, such as `2026-11`.
    pub effective: CycleId,
    /// The clauses, as in a contract. They replace all clauses of the previous version. Write `$customer` for a payer
    /// or an account. Commitments, prepayments and clauses with contract years cannot be shared.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clauses: Vec<ClauseDocument>,
    /// The subscriptions that a new customer starts with. Existing customers keep their subscriptions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subscriptions: Vec<InitialSubscriptionDocument>,
    /// The invoice settings that a new customer starts with, such as `payment_days`. Existing customers keep theirs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bill_to: Vec<BillToDocument>,
    /// The features of every customer, by name. Each replaces the same feature of a plan.
    #[serde(default, skip_serializing_if = "Features::is_empty")]
    pub features: Features,
    /// The limits that authorizations enforce on each customer. Each replaces a plan's cap with the same id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub caps: Vec<CapDocument>,
    /// How each customer's accounts share their reservations, unless its own contract says so. Default: `open`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sharing: Option<SharingRules>,
}

/// A subscription that starts on a new customer's first day. Set exactly one of `plan`, `fee` and `sku`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct InitialSubscriptionDocument {
    /// The id of the subscription.
    pub id: String,
    /// The name of the plan to subscribe to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
    /// The id of the catalogue fee to subscribe to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fee: Option<String>,
    /// The id of the SKU to subscribe to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sku: Option<String>,
    /// The number of units of the fee. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quantity: Option<String>,
    /// The number of seats of the plan. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seats: Option<String>,
    /// If true, one-time fees and fees due in advance get a separate bill on the day they are due. Default: true for a
    /// new subscription to a plan or a fee.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub at_once: bool,
}

/// One version of a catalogue's tax rates. They apply to every customer of the catalogue that has no `tax` clause in
/// its own contract or its shared contract.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TaxRatesDocument {
    /// The document type, which is always `TaxRates`.
    pub kind: SharedKind,
    /// The catalogue whose customers are taxed.
    pub catalogue: CatalogueName,
    /// The first billing cycle that this version applies to, such as `2026-11`.
    pub effective: CycleId,
    /// The tax rates. A charge gets the first rate that matches both the customer and the charge, with the
    /// `additional` rates that follow it. The last rate that is not `additional` must match every customer.
    pub rates: Vec<TaxRateDocument>,
    /// If true, prices include the tax. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub included: bool,
    /// Tax rates by postal code. They take precedence over a rate for all charges of a whole country.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postal_rates: Option<Arc<PostalRatesDocument>>,
}

impl SharedContractDocument {
    /// Reads a catalogue's entry, with a customer in place of `$customer`.
    pub fn read(terms: &SharedTerms, customer: &str) -> Result<Self, String> {
        let [any, name] = [ANY_CUSTOMER, customer].map(|own| serde_json::Value::from(own).to_string());
        let json = String::from_utf8_lossy(&terms.canonical()).replace(&any, &name);
        serde_json::from_slice(json.as_bytes()).map_err(|error| format!("{terms} cannot be read: {error}"))
    }

    /// The entry for the catalogue.
    pub fn terms(&self) -> SharedTerms {
        entry(serde_json::to_vec(self))
    }

    /// The standard contract of a customer who signs up on this version.
    pub fn template(&self) -> ContractDocument {
        let anybody = AccountId::new(ANY_CUSTOMER).expect("it is a name");
        let subscription = |own: &InitialSubscriptionDocument| {
            let InitialSubscriptionDocument { id, plan, fee, sku, quantity, seats, at_once } = own.clone();
            let (account, from) = (Some(anybody.clone()), Timestamp::FIRST);
            SubscriptionDocument { id, account, plan, fee, sku, quantity, seats, from, at_once, ..Default::default() }
        };
        ContractDocument {
            extends: Some(self.name.clone()),
            subscriptions: self.subscriptions.iter().map(subscription).collect(),
            bill_to: self.bill_to.clone(),
            ..ContractDocument::empty(&anybody, CycleId::FIRST, CycleId::FIRST)
        }
    }
}

impl TaxRatesDocument {
    /// Reads a catalogue's entry.
    pub fn read(terms: &SharedTerms) -> Result<Self, String> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Fields {
            rates: Vec<TaxRateDocument>,
            #[serde(default)]
            included: bool,
        }
        let Fields { rates, included } =
            Fields::deserialize(&terms.fields).map_err(|error| format!("{terms} cannot be read: {error}"))?;
        if terms.name.is_some() {
            return Err(format!("{terms} cannot be read: unknown field `name`"));
        }
        let (catalogue, postal_rates) = (terms.catalogue.clone(), terms.postal_rates.clone());
        Ok(Self { kind: terms.kind, catalogue, effective: terms.effective, rates, included, postal_rates })
    }

    /// The entry for the catalogue.
    pub fn terms(&self) -> SharedTerms {
        entry(serde_json::to_vec(self))
    }

    /// An ordinary tax clause with these rates.
    pub(super) fn clause(&self, rates: impl Iterator<Item = TaxRateDocument>) -> ClauseDocument {
        ClauseDocument::Tax(TaxDocument {
            id: TAX_RATES_CLAUSE.to_owned(),
            text: Some("Tax".to_owned()),
            effective: None,
            until: None,
            rates: rates.map(TaxRateDocument::without_conditions).collect(),
            included: self.included,
        })
    }
}

fn entry(json: serde_json::Result<Vec<u8>>) -> SharedTerms {
    json.and_then(|json| serde_json::from_slice(&json)).expect("both documents have the fields of an entry")
}
