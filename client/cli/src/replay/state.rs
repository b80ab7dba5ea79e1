//! Reads where a customer stands in a cluster, and compares that between two clusters.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::id::{AccountId, CatalogueName};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::document::{CatalogueDocument, WaveState};
use reckoner_rating::body::bill::BillBody;
use reckoner_render::wire::{SHADOW, body_of};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{BillForm, ListAccountsRequest, ShowBillsRequest};
use reckoner_terms::balance::BalanceKey;
use serde::Serialize;

/// Amounts by the name of what they measure.
pub type Amounts = BTreeMap<String, Money>;

/// An amount that is not the same in both clusters.
#[derive(Clone, Debug, Serialize)]
pub struct Mismatch {
    pub name: String,
    pub source: Money,
    pub target: Money,
}

pub fn mismatches(source: &Amounts, target: &Amounts) -> Vec<Mismatch> {
    let amount = |side: &Amounts, name| side.get(name).copied().unwrap_or_default();
    let names: BTreeSet<&String> = source.keys().chain(target.keys()).collect();
    let all = names.into_iter().map(|name| Mismatch {
        name: name.clone(),
        source: amount(source, name),
        target: amount(target, name),
    });
    all.filter(|own| own.source != own.target).collect()
}

/// Adds bills to the totals by payer and currency. Refunds are not rated, so a replay does not have them.
pub fn add_totals<'b>(totals: &mut Amounts, bodies: impl IntoIterator<Item = &'b BillBody>) {
    for body in bodies.into_iter().filter(|own| own.refund.is_none()) {
        totals.entry(total_name(body.payer.as_str(), body.currency.as_str())).or_default().0 += body.total.0;
    }
}

pub fn total_name(payer: &str, currency: &str) -> String {
    format!("total of {payer} in {currency}")
}

pub fn unreadable(why: impl std::fmt::Display) -> Error {
    Error::invalid(format!("cannot read what the cluster returned: {why}; use a newer client"))
}

/// One customer in one cluster.
#[derive(Clone, Copy)]
pub struct CustomerState<'a> {
    pub client: &'a Client,
    pub customer: &'a AccountId,
}

impl CustomerState<'_> {
    /// The oldest cycle that is not closed. `None` if the cluster does not have the customer.
    pub async fn open_cycle(self) -> Result<Option<CycleId>, Error> {
        let request = ListAccountsRequest { customer: self.customer.to_string(), page_size: 1, ..Default::default() };
        let listed = match self.client.list_accounts(request).await {
            Err(error) if matches!(error.reason(), Some(Reason::UnknownCustomer | Reason::NotFound)) => {
                return Ok(None);
            }
            listed => listed?.customers,
        };
        let open = listed.iter().flat_map(|own| &own.cycles).find(|own| own.state != "issued");
        let open = open.ok_or_else(|| Error::invalid(format!("customer '{}' has no open cycle", self.customer)))?;
        open.cycle.parse().map(Some).map_err(unreadable)
    }

    /// The hierarchy as of a cycle, or as it was last set.
    pub async fn hierarchy(self, cycle: Option<CycleId>) -> Result<HierarchyDocument, Error> {
        HierarchyDocument::from_json(&self.client.documents(self.customer, cycle).await?.hierarchy).map_err(unreadable)
    }

    /// The balances that a cycle starts with.
    pub async fn balances(self, cycle: CycleId) -> Result<BTreeMap<BalanceKey, Money>, Error> {
        let listed = self.client.documents(self.customer, Some(cycle)).await?.balances;
        listed
            .iter()
            .map(|own| Ok((own.name.parse().map_err(unreadable)?, own.used.parse().map_err(unreadable)?)))
            .collect()
    }

    pub async fn bills(self, cycle: CycleId) -> Result<Vec<BillBody>, Error> {
        let (customer, form) = (self.customer.to_string(), BillForm::Canonical.into());
        match self
            .client
            .bills(ShowBillsRequest { customer, cycle: cycle.to_string(), form, ..Default::default() })
            .await
        {
            Err(error) if error.reason() == Some(Reason::NotFound) => Ok(Vec::new()),
            reply => reply?.bills.iter().map(body_of).collect(),
        }
    }

    /// A cycle's first bill settles whether it is in shadow. Until then, the catalogue and the hierarchy decide.
    pub async fn is_shadow(self, hierarchy: &HierarchyDocument, cycle: CycleId) -> Result<bool, Error> {
        if let Some(bill) = self.client.list_bills(self.customer, None, Some(cycle)).await?.first() {
            return Ok(bill.status == SHADOW);
        }
        let catalogue = catalogue_at(self.client, &hierarchy.catalogue, cycle).await?;
        let is_wave_shadow = hierarchy.wave.as_deref().is_some_and(|wave| !is_live(&catalogue, wave));
        Ok(is_wave_shadow || hierarchy.cycles.live_from.is_some_and(|first| cycle < first))
    }
}

pub fn is_live(catalogue: &CatalogueDocument, wave: &str) -> bool {
    catalogue.waves.iter().any(|(name, state)| name.as_str() == wave && *state == WaveState::Live)
}

/// The version of a catalogue that prices a cycle.
pub async fn catalogue_at(client: &Client, name: &CatalogueName, cycle: CycleId) -> Result<CatalogueDocument, Error> {
    let listed = match client.list_catalogues(Some(name.as_str())).await {
        Err(error) if error.reason() == Some(Reason::UnknownCatalogue) => Vec::new(),
        listed => listed?.versions,
    };
    let versions =
        listed.iter().filter_map(|row| Some((row.effective.parse::<CycleId>().ok()?, row.version.as_ref()?.version)));
    let (_, version) = versions.filter(|(effective, _)| *effective <= cycle).max().ok_or_else(|| {
        Error::invalid(format!(
            "the cluster has no version of catalogue '{name}' for {cycle}; apply the source's versions first"
        ))
    })?;
    CatalogueDocument::from_json(&client.show_catalogue(name.as_str(), Some(version)).await?.json).map_err(unreadable)
}
