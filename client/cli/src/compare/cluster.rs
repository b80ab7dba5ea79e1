//! Fetches our side from a cluster: a cycle's bills including shadow bills, and estimates where it is not closed.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::CycleId;
use reckoner_core::placement::{SLOTS, slot_of};
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_rating::body::bill::BillBody;
use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_render::invoice::issued::Invoice;
use reckoner_render::wire::body_of;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{BillForm, CustomerBills, ShowBillsRequest};
use reckoner_sdk::task::Offload;

use super::directory::{Directory, Membership};
use super::ours::OurBills;

const CUSTOMERS_AT_ONCE: usize = 16;

/// Accounts that one call looks up.
const RESOLVED_AT_ONCE: usize = 1_000;

/// Which customers are compared. Without either field, all are.
#[derive(Clone, Copy)]
pub struct CustomerChoice<'a> {
    pub customer: Option<&'a AccountId>,
    pub wave: Option<&'a str>,
}

struct CustomerCycle {
    customer: AccountId,
    hierarchy: Option<HierarchyDocument>,
    issued: Vec<Invoice>,
    estimates: Vec<BillBody>,
}

/// Also enters the customers and their catalogues into the directory.
pub async fn fetch(
    client: &Client,
    cycle: CycleId,
    choice: CustomerChoice<'_>,
    directory: &mut Directory,
) -> Result<OurBills, Error> {
    let slots = choice.customer.map(|own| slot_of(own.as_str()).0).map_or(0..SLOTS, |slot| slot..slot + 1);
    let is_chosen = |own: &CustomerBills| {
        choice.customer.is_none_or(|id| id.as_str() == own.customer) && choice.wave.is_none_or(|wave| wave == own.wave)
    };
    let reader = InvoiceReader::new(client.clone(), Offload::in_place());
    let (mut ours, mut catalogues, mut count) = (OurBills::default(), BTreeMap::<Hash, usize>::new(), 0);
    let mut parts = client.bills_parts_with_shadow(cycle, slots);
    while let Some(part) = parts.try_next().await? {
        let chosen = Vec::from_iter(part.customers.into_iter().filter(is_chosen));
        let mut customers = stream::iter(chosen).map(|own| read(&reader, cycle, own)).buffered(CUSTOMERS_AT_ONCE);
        while let Some(CustomerCycle { customer, hierarchy, issued, estimates }) = customers.try_next().await? {
            let hash = estimates.last().or(issued.last().map(|own| &own.body)).map(|body| body.catalogue.hash);
            if let Some(hash) = hash.filter(|hash| !catalogues.contains_key(hash)) {
                let document = CatalogueDocument::from_json(&client.blob(&hash).await?).map_err(unreadable)?;
                catalogues.insert(hash, directory.add_catalogue(&document)?);
            }
            let catalogue = hash.map_or(0, |hash| catalogues[&hash]);
            match &hierarchy {
                Some(document) => directory.add_hierarchy(document, cycle, catalogue),
                None => directory.add_account(
                    &customer,
                    Membership { customer: customer.clone(), payer: customer.clone(), catalogue },
                ),
            }
            issued.iter().try_for_each(|invoice| ours.add(invoice, directory))?;
            estimates.into_iter().try_for_each(|body| ours.add_body(body, directory))?;
            count += 1;
        }
    }
    directory.is_selection = choice.customer.is_some() || choice.wave.is_some();
    match count {
        0 => Err(Error::invalid(format!(
            "no chosen customer of the cluster has the cycle {cycle}; check --cycle, --customer and --wave"
        ))),
        _ => Ok(ours),
    }
}

async fn read(reader: &InvoiceReader, cycle: CycleId, part: CustomerBills) -> Result<CustomerCycle, Error> {
    let (client, customer) = (&reader.client, AccountId::new(&part.customer).map_err(unreadable)?);
    let estimates = match part.is_closed {
        true => Vec::new(),
        false => client.estimate(&customer, None, Some(cycle), BillForm::Canonical).await?.bills,
    };
    let (hierarchy, issued) = if part.is_omitted {
        let issued =
            match reader.all(&customer, ShowBillsRequest { cycle: cycle.to_string(), ..Default::default() }).await {
                Err(error) if error.reason() == Some(Reason::NotFound) => Vec::new(),
                read => read?,
            };
        (client.recent_documents(&customer).await?.hierarchy, issued)
    } else {
        (part.hierarchy.clone(), reader.of_part(&customer, part).await?)
    };
    let hierarchy =
        (!hierarchy.is_empty()).then(|| HierarchyDocument::from_json(&hierarchy)).transpose().map_err(unreadable)?;
    Ok(CustomerCycle {
        customer,
        hierarchy,
        issued,
        estimates: estimates.iter().map(body_of).collect::<Result<_, _>>()?,
    })
}

fn unreadable(why: impl std::fmt::Display) -> Error {
    Error::invalid(format!("cannot read what the cluster returned: {why}; use a newer client"))
}

/// The names that no customer of the cluster has as an account.
pub async fn unknown_accounts<'n>(client: &Client, names: &[&'n str]) -> Result<Vec<&'n str>, Error> {
    let mut unknown = BTreeSet::from_iter(names.iter().copied());
    for some in names.chunks(RESOLVED_AT_ONCE) {
        let valid = some.iter().filter(|name| AccountId::new(name).is_ok()).map(ToString::to_string);
        for own in
            client.resolve(valid.collect(), true).await?.accounts.iter().filter(|own| !own.memberships.is_empty())
        {
            unknown.remove(own.account.as_str());
        }
    }
    Ok(Vec::from_iter(unknown))
}
