//! Reports over a page of customers: what their cycle comes to, and what other documents would make of it. The node
//! asks for each customer as a client would. One that cannot be read gets a row that says why, and holds no other up.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use reckoner_cluster::apply::job::{self, Content};
use reckoner_cluster::apply::merge;
use reckoner_cluster::apply::opening::job_document;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_files::effect::{Proposal, bundle_of};
use reckoner_render::wire::{SHADOW, body_of};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::JobDocument;
use reckoner_sdk::client::Client;
use reckoner_sdk::customers::CycleState;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{
    BillForm, EffectReply, EffectRequest, EffectRow, Hierarchy, ListAccountsReply, ListAccountsRequest, OverviewReply,
    OverviewRequest, OverviewRow,
};
use reckoner_sdk::task::Offload;

use super::papers::offload;
use crate::access::caller::Caller;
use crate::api::customers::accounts::AccountReader;
use crate::api::customers::texts;
use crate::api::wire;

/// Customers of a page, by default and at most: each costs a few folds.
const PAGE_CUSTOMERS: (u32, u32) = (100, 500);

const CUSTOMERS_AT_ONCE: usize = 16;

/// How long a customer is waited for, and a whole page: the call itself must be answered within a minute.
const CUSTOMER_PATIENCE: Duration = Duration::from_secs(10);
const PAGE_PATIENCE: Duration = Duration::from_secs(25);

/// What one payer's cycle comes to.
#[derive(Default)]
struct PayerSums {
    billed: Money,
    unbilled: Money,
    bill: String,
    unpriced_records: u64,
}

type CycleSums = BTreeMap<(String, Currency), PayerSums>;

/// What a cycle comes to for a page of customers.
pub async fn overview(
    context: &Arc<Context>,
    caller: &Caller,
    request: OverviewRequest,
) -> Result<OverviewReply, ApiError> {
    let cycle = wire::cycle_named(&request.cycle)?;
    let page = page_of(context, caller, request.page_size, request.page_token).await?;
    let (client, offload) = (&context.client.with_deadline(CUSTOMER_PATIENCE), &offload(context));
    let (rows, next_page_token) = for_each(page, |own| async move {
        let (customer, payer, state) =
            (own.customer.clone(), own.customer.clone(), CycleState::of(&own, cycle).name().to_owned());
        let [billed, unbilled, previous] = ["0"; 3].map(str::to_owned);
        let empty = OverviewRow {
            customer,
            payer,
            state,
            name: own.name.clone(),
            currency: own.currency.clone(),
            billed,
            unbilled,
            previous,
            ..Default::default()
        };
        let rows = rows_of(client, offload, &own, cycle, &empty).await;
        rows.unwrap_or_else(|error| vec![OverviewRow { problem: error.to_string(), ..empty }])
    })
    .await;
    Ok(OverviewReply { rows, next_page_token })
}

/// What documents would make of a cycle for a page of customers.
pub async fn effect(context: &Arc<Context>, caller: &Caller, request: EffectRequest) -> Result<EffectReply, ApiError> {
    let (cycle, _room) = (wire::cycle_named(&request.cycle)?, texts::room(context, &request.text)?);
    let proposal = &Arc::new(read_proposal(context, request.text).await?);
    let page = page_of(context, caller, request.page_size, request.page_token).await?;
    let (client, offload) = (&context.client.with_deadline(CUSTOMER_PATIENCE), &offload(context));
    let (rows, next_page_token) = for_each(page, |own| async move {
        if !proposal.concerns(&own.customer, &own.catalogue) || CycleState::of(&own, cycle) == CycleState::Absent {
            return Vec::new();
        }
        let rows = async { effect_on(client, offload, proposal.clone(), &id_of(&own)?, cycle).await }.await;
        rows.unwrap_or_else(|error| vec![failed_effect(own.customer, own.currency, &error)])
    })
    .await;
    Ok(EffectReply { rows, next_page_token })
}

async fn page_of(
    context: &Arc<Context>,
    caller: &Caller,
    size: u32,
    page_token: String,
) -> Result<ListAccountsReply, ApiError> {
    let page_size = if size == 0 { PAGE_CUSTOMERS.0 } else { size.min(PAGE_CUSTOMERS.1) };
    AccountReader(context).list(caller, ListAccountsRequest { page_size, page_token, ..Default::default() }).await
}

/// The rows of a page's customers, and the token of the next page. A page that takes too long ends early.
async fn for_each<T, F: Future<Output = Vec<T>>>(
    page: ListAccountsReply,
    rows_of: impl Fn(Hierarchy) -> F,
) -> (Vec<T>, String) {
    let (begun, mut rows) = (tokio::time::Instant::now(), Vec::new());
    let names: Vec<String> = page.customers.iter().map(|own| own.customer.clone()).collect();
    let mut answers = stream::iter(page.customers).map(rows_of).buffered(CUSTOMERS_AT_ONCE);
    for name in names {
        rows.extend(answers.next().await.into_iter().flatten());
        if begun.elapsed() > PAGE_PATIENCE {
            return (rows, name);
        }
    }
    (rows, page.next_page_token)
}

async fn rows_of(
    client: &Client,
    offload: &Offload,
    hierarchy: &Hierarchy,
    cycle: CycleId,
    empty: &OverviewRow,
) -> Result<Vec<OverviewRow>, Error> {
    let state = CycleState::of(hierarchy, cycle);
    if state == CycleState::Absent {
        return Ok(Vec::new());
    }
    let mut now = sums_of(client, offload, hierarchy, cycle).await?;
    let before = match cycle > CycleId::FIRST {
        true => sums_of(client, offload, hierarchy, cycle.previous()).await?,
        false => CycleSums::new(),
    };

    // Every customer has a row, and so has every payer of the cycle before.
    for key in before.keys() {
        now.entry(key.clone()).or_default();
    }
    if now.is_empty() {
        return Ok(vec![empty.clone()]);
    }
    let row = |(key, own): ((String, Currency), PayerSums)| {
        let previous = before.get(&key).map_or(Money::ZERO, |own| Money(own.billed.0 + own.unbilled.0));
        let [billed, unbilled, previous] = [own.billed, own.unbilled, previous].map(|own| own.digits(key.1));
        let (payer, currency, bill, unpriced_records) = (key.0, key.1.to_string(), own.bill, own.unpriced_records);
        OverviewRow { payer, currency, billed, unbilled, previous, bill, unpriced_records, ..empty.clone() }
    };
    Ok(now.into_iter().map(row).collect())
}

async fn sums_of(
    client: &Client,
    offload: &Offload,
    hierarchy: &Hierarchy,
    cycle: CycleId,
) -> Result<CycleSums, Error> {
    let (customer, state, mut sums) = (id_of(hierarchy)?, CycleState::of(hierarchy, cycle), CycleSums::new());
    if state == CycleState::Absent {
        return Ok(sums);
    }

    // The estimate leaves out what is billed. In this order a bill that is issued between the reads never counts twice.
    let listed = client.list_bills(&customer, None, Some(cycle)).await?;
    let estimates = client.estimate(&customer, None, Some(cycle), BillForm::Canonical).await?.bills;
    let mut has_close = Vec::new();
    for bill in listed {
        let lost =
            || Error::unavailable(format!("a bill for {cycle} is missing on every node; restore it from a backup"));
        let (currency, payable) =
            Currency::new(&bill.currency).ok().zip(bill.payable.parse::<Money>().ok()).ok_or_else(lost)?;
        let own = sums.entry((bill.payer.clone(), currency)).or_default();
        own.billed.0 += if bill.status == SHADOW { 0 } else { payable.0 };
        if bill.status == "voided" || matches!(&*bill.kind, "refund" | "void") {
            continue;
        }
        if !has_close.contains(&bill.payer) {
            own.bill = bill.number;
        }
        has_close.extend(matches!(&*bill.kind, "anniversary" | "reissue").then_some(bill.payer));
    }
    offload
        .run(move || {
            for estimate in &estimates {
                let body = body_of(estimate)?;
                let own = sums.entry((body.payer.to_string(), body.currency)).or_default();
                own.unbilled.0 += body.payable.0;
                own.unpriced_records += body.unpriced.iter().map(|own| own.counted.records).sum::<u64>();
            }
            Ok(sums)
        })
        .await
}

/// The effect of documents on one customer's payers.
pub async fn effect_on(
    client: &Client,
    offload: &Offload,
    proposal: Arc<Proposal>,
    customer: &AccountId,
    cycle: CycleId,
) -> Result<Vec<EffectRow>, Error> {
    let (documents, customer) = (client.documents(customer, Some(cycle)).await?, customer.clone());
    let catalogues = client.catalogues_of(&documents).await?;
    offload.run(move || proposal.effect(&bundle_of(&customer, cycle, documents, &catalogues, Vec::new())?)).await
}

/// The row of a customer that could not be priced.
pub fn failed_effect(customer: String, currency: String, error: &Error) -> EffectRow {
    let [before, after, difference] = ["0"; 3].map(str::to_owned);
    let (payer, problem) = (customer.clone(), error.to_string());
    EffectRow { customer, payer, currency, before, after, difference, because: Vec::new(), problem }
}

/// Reads proposed documents, if the node has room for their text.
pub async fn proposal_in(context: &Context, text: Bytes) -> Result<Proposal, ApiError> {
    let _room = texts::room(context, &text)?;
    read_proposal(context, text).await
}

async fn read_proposal(context: &Context, text: Bytes) -> Result<Proposal, ApiError> {
    let sent = texts::all(context, text).await?.completed;
    let mut documents = Vec::from_iter(sent.iter().enumerate().map(|(at, sent)| job_document(at, sent.clone())));
    merge::complete_customers(context, &sent, &mut documents).await?;
    texts::on_worker(context, move || proposal_of(&documents)).await
}

fn proposal_of(documents: &[JobDocument]) -> Result<Proposal, Refusal> {
    let mut proposal = Proposal::default();
    for document in documents {
        match job::content_of(&document.kind, &document.json)
            .map_err(|why| Refusal::new(Reason::InvalidDocument, why))?
        {
            Content::Catalogue(own) => proposal.catalogues.push(own),
            Content::Hierarchy(own) => proposal.hierarchies.push(own),
            Content::Contract(own) => proposal.contracts.push(own),
            Content::Transfer(_) => (),
        }
    }
    Ok(proposal)
}

fn id_of(hierarchy: &Hierarchy) -> Result<AccountId, Error> {
    AccountId::new(&hierarchy.customer).map_err(|error| Error::invalid(error.to_string()))
}
