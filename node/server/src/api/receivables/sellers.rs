//! The sellers service. A seller's sales are read from the feeds of its buyers' slots, a shard at a time.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_cluster::peers::blobs;
use reckoner_cluster::peers::feed::{self, EventFilter};
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::invoice_numbers::{BillMention, InvoiceNumbers};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_ledger::day::Day;
use reckoner_ledger::notify::event::{Event, EventKind, SaleChange};
use reckoner_rating::body::bill::bill_number;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::sellers::Sellers;
use reckoner_sdk::proto::{
    Agreement, ListAgreementsReply, ListAgreementsRequest, ListSalesReply, ListSalesRequest, Sale,
};
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::{Blobs as _, SlotData};
use tonic::{Request, Response, Status};

use super::books_wire::{PAGE_ROWS, first_slot, optional, slots_from, token_after};
use crate::access::caller;
use crate::api::wire;

/// A page ends with the slot that takes it past so many reads of a feed.
const READS_MAX: usize = 256;

/// The service of marketplace sellers.
pub struct SellersService(pub Arc<Context>);

impl Sellers for SellersService {
    async fn list_sales(&self, request: Request<ListSalesRequest>) -> Result<Response<ListSalesReply>, Status> {
        Ok(Response::new(list_sales(&self.0, request.into_inner()).await?))
    }

    async fn list_agreements(
        &self,
        request: Request<ListAgreementsRequest>,
    ) -> Result<Response<ListAgreementsReply>, Status> {
        let ListAgreementsRequest { customer, at_ns } = request.into_inner();
        let (root, at) = (wire::account_in(&customer)?, at_ns.map_or_else(|| caller::now(&self.0), Timestamp));
        at.check_range("time").map_err(|why| ApiError::invalid(why.to_string()))?;
        let agreements =
            wire::read_of(&self.0, &root, None).await?.1.view.agreements_at(&root, at).map_err(ApiError::from)?;
        let agreement =
            |(service, offer): (&str, &str)| Agreement { service: service.to_owned(), offer: offer.to_owned() };
        Ok(Response::new(ListAgreementsReply { agreements: agreements.iter().map(agreement).collect() }))
    }
}

async fn list_sales(context: &Arc<Context>, request: ListSalesRequest) -> Result<ListSalesReply, ApiError> {
    let seller = wire::account_in(&request.customer)?;
    let from = optional("from", &request.from)?.map_or(Timestamp::FIRST, Day::start);
    let until = optional("until", &request.until)?.map_or(Timestamp::END, Day::start);
    if until <= from {
        return Err(ApiError::invalid(
            "`until` must be a later day than `from`, because the `until` day is not included",
        ));
    }
    if request.page_token.is_empty() {
        check_known(context, &seller).await?;
    }
    let (view, slots) = slots_from(context, first_slot(&request.page_token)?).await?;
    let (mut reply, mut reads) = (ListSalesReply::default(), 0);
    for slot in slots {
        reply.next_page_token = token_after(slot);
        if let Some(data) = view.slot(slot).filter(|data| data.books.sales.has_seller(&seller)) {
            reply.sales.extend(of_slot(context, &view, data, (&seller, Period { from, until }), &mut reads).await?);
        }
        if reply.sales.len() >= PAGE_ROWS || reads >= READS_MAX {
            break;
        }
    }
    Ok(reply)
}

/// A seller has sales as soon as a catalogue names it, even before it is a customer.
async fn check_known(context: &Arc<Context>, seller: &AccountId) -> Result<(), ApiError> {
    let view = wire::read_of(context, seller, None).await?.1.view;
    let Some(unknown) = view.root(seller).err() else { return Ok(()) };
    blobs::catalogues_of(context, &view).await;
    let versions = view.catalogues.values().flatten();
    let is_named = versions
        .filter_map(|version| context.catalogues.catalogue(&version.hash))
        .any(|catalogue| catalogue.sellers_services().any(|service| catalogue.seller_of(service) == Some(seller)));
    if is_named { Ok(()) } else { Err(unknown.into()) }
}

/// One row for each sale, from all its events in a period.
async fn of_slot(
    context: &Arc<Context>,
    view: &View,
    data: &SlotData,
    (seller, period): (&AccountId, Period),
    reads: &mut usize,
) -> Result<Vec<Sale>, ApiError> {
    let (feed, types, mut after) = (&data.books.feed, ["sale.*".to_owned()], 0);
    let (mut sales, mut bills) = (BTreeMap::<_, (SaleChange, Timestamp)>::new(), Vec::new());
    while after < feed.last {
        *reads += usize::from(after < feed.tail().0);
        let filter = EventFilter { since: period.from, types: &types, customer: "" };
        let run = feed::read(context, (data.slot, feed), after, filter).await.map_err(ApiError::unavailable)?;
        after = if run.at.is_none_or(|at| at >= period.until) { feed.last } else { run.read_to };
        for (_, event) in run.events {
            let Event { at, customer: Some(buyer), payer: Some(payer), kind: EventKind::Sale(mut own) } = event else {
                continue;
            };
            if own.listing.seller == *seller && at < period.until {
                let key = (buyer, bill_number(&payer, own.number), own.listing.clone());
                bills.extend(BillMention::of(key.0.as_str(), payer.as_str(), &key.1).map(|bill| bill.issued_by(at)));
                own.change.0 += sales.get(&key).map_or(0, |(known, _)| known.change.0);
                sales.insert(key, (own, at));
            }
        }
    }

    let numbers = InvoiceNumbers::read(context, view, bills).await.map_err(ApiError::unavailable)?;
    let mut rows = Vec::with_capacity(sales.len());
    for ((buyer, bill, listing), (own, at)) in sales {
        let [sale, collected, change] = [own.sale, own.collected, own.change].map(|own| own.digits(listing.currency));
        let (service, offer, currency) =
            (listing.service.to_string(), listing.offer.to_string(), listing.currency.to_string());
        rows.push(Sale {
            invoice_number: numbers.get(buyer.as_str(), &bill),
            buyer: buyer.to_string(),
            bill,
            service,
            offer,
            sale,
            collected,
            change,
            currency,
            changed_at_ns: at.0,
        });
    }
    Ok(rows)
}
