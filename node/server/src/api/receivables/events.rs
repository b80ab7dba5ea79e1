//! The events service: the feed, its endpoints, and watches.

use std::sync::Arc;

use reckoner_cluster::apply::upgrade;
use reckoner_cluster::background::receivables::provider_book::change_tables;
use reckoner_cluster::background::receivables::webhooks;
use reckoner_cluster::metadata::commerce::{CommerceChange, EndpointRow, EndpointStatus};
use reckoner_cluster::peers::calls;
use reckoner_cluster::peers::feed::{self, EventFilter, names_type};
use reckoner_cluster::routing::books;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::invoice_numbers::InvoiceNumbers;
use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Feature;
use reckoner_core::base::time::Timestamp;
use reckoner_core::parties::payment_terms::is_word;
use reckoner_core::placement::{SLOTS, slot_of};
use reckoner_integrations::webhook::secret_text;
use reckoner_ledger::action::SlotAction;
use reckoner_ledger::day::Day;
use reckoner_ledger::notify::event;
use reckoner_ledger::notify::event_text::event_types;
use reckoner_ledger::notify::watch::{SHORTFALL_NEEDS_UPGRADE, Watch, WatchRule};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::events::Events;
use reckoner_sdk::proto::*;
use reckoner_sdk::trust::secret::Secret;
use reckoner_shard::machine::state::unknown_root;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::books_wire::{PAGE_ROWS, needed, optional, slots_from, token_after};
use crate::access::caller;
use crate::api::invoicing::papers;
use crate::api::wire;

/// Pages of the feed that one call reads from disk, so that a rare type does not make it long.
const READS_MAX: usize = 256;

/// The least rise of an hour that is a burst, unless its watch says otherwise.
const BURST_FLOOR: Money = Money(10 * Money::ONE.0);

/// Removes a filter of an endpoint.
const NO_FILTER: &str = "*";

/// The service of events.
pub struct EventsService(pub Arc<Context>);

type Reply<T> = Result<Response<T>, Status>;

impl EventsService {
    async fn endpoint(&self, name: &str) -> Result<EndpointRow, ApiError> {
        calls::latest_map(&self.0).await?;
        let missing = || {
            Refusal::new(
                Reason::NotFound,
                format!("there is no webhook endpoint '{name:.64}'; list the endpoints to find the name"),
            )
        };
        Ok(self.0.meta.state().commerce().endpoints.get(name).cloned().ok_or_else(missing)?)
    }

    async fn endpoints(&self) -> Reply<EndpointsReply> {
        calls::latest_map(&self.0).await?;
        let state = self.0.meta.state();
        let endpoints = state.commerce().endpoints.iter().map(|(name, own)| endpoint_out(name, own)).collect();
        Ok(Response::new(EndpointsReply { endpoints }))
    }

    /// A customer's watches, after a change of one if there is any.
    async fn watches(&self, customer: &str, change: Option<(&str, Option<WatchRule>)>) -> Reply<WatchesReply> {
        let root = wire::account_in(customer)?;
        if let Some((name, rule)) = change {
            let watch = SlotAction::Watch { root: root.clone(), name: needed::<String>("name", name)?.into(), rule };
            books::change(&self.0, (slot_of(customer), watch)).await?;
        }
        let watches = wire::read_of(&self.0, &root, None).await?.1.view.watches(&root).map_err(ApiError::from)?;
        Ok(Response::new(WatchesReply { watches: watches.iter().filter_map(watch_out).collect() }))
    }
}

impl Events for EventsService {
    async fn list_events(&self, request: Request<ListEventsRequest>) -> Reply<ListEventsReply> {
        wire::account_in(&request.get_ref().customer)?;
        self.list_all_events(request).await
    }

    async fn list_all_events(&self, request: Request<ListEventsRequest>) -> Reply<ListEventsReply> {
        Ok(Response::new(list(&self.0, request.into_inner()).await?))
    }

    async fn export_journal(&self, request: Request<ExportJournalRequest>) -> Reply<BoxStream<FilePart>> {
        Ok(Response::new(papers::journal(&self.0, request.into_inner()).await?))
    }

    async fn put_endpoint(&self, request: Request<PutEndpointRequest>) -> Reply<Endpoint> {
        let PutEndpointRequest { name, url, types, customer, round, off } = request.into_inner();
        if !is_word(&name) || url.len() > 2_048 {
            let rule = "the webhook endpoint's name or URL is not valid; the name must have 1 to 64 letters, digits, \
                hyphens and underscores, and the URL at most 2,048 bytes";
            return Err(ApiError::invalid(rule).into());
        }
        check_types(&types)?;

        // An omitted filter must not send a receiver more than it got before.
        calls::latest_map(&self.0).await?;
        let known = self.0.meta.state().commerce().endpoints.get(&name).cloned();
        let types = match &known {
            _ if types == [NO_FILTER] => Vec::new(),
            Some(known) if types.is_empty() => known.types.clone(),
            _ => types,
        };
        let customer = match &known {
            _ if customer == NO_FILTER => String::new(),
            Some(known) if customer.is_empty() => known.customer.clone(),
            _ => customer,
        };

        // A mistyped customer would get an endpoint that is never called.
        if let Some(root) = optional::<AccountId>("customer", &customer)? {
            let found = self.0.client.resolve(vec![customer.clone()], true).await.map_err(ApiError::of_client)?;
            if !found.accounts.iter().flat_map(|own| &own.memberships).any(|own| own.customer == customer) {
                return Err(ApiError::from(unknown_root(&root)).into());
            }
        }

        // An endpoint can be paused even where its name no longer leads anywhere.
        let is_known = known.is_some_and(|known| known.url == url);
        if !(off && is_known) {
            self.0.webhooks.check(&url).await.map_err(ApiError::invalid)?;
        }

        let (now, status) = (caller::now(&self.0), if off { EndpointStatus::Off } else { EndpointStatus::On });
        let (id, seed, former, since, changed_at) = (0, Secret::draw(), None, now, now);
        let row = EndpointRow { id, url, types, customer, seed, round, former, status, since, changed_at };
        change_tables(&self.0, &CommerceChange::PutEndpoint(name.clone(), row)).await?;
        let row = self.endpoint(&name).await?;
        let secret = secret_text(&webhooks::key_of(&self.0.secret, &row, row.round));
        Ok(Response::new(Endpoint { secret, ..endpoint_out(&name, &row) }))
    }

    async fn remove_endpoint(&self, request: Request<EndpointRequest>) -> Reply<EndpointsReply> {
        change_tables(&self.0, &CommerceChange::RemoveEndpoint(needed("name", &request.into_inner().name)?)).await?;
        self.endpoints().await
    }

    async fn replay(&self, request: Request<ReplayRequest>) -> Reply<Endpoint> {
        let ReplayRequest { name, from } = request.into_inner();
        let row = self.endpoint(&name).await?;
        let (slot, from) = position_of(&self.0, &from).ok_or_else(|| {
            ApiError::invalid("`from` must be the ID of an event in this cluster, such as evt_17_1_5")
        })?;
        books::change(&self.0, (slot, SlotAction::Replay { endpoint: row.id, from })).await?;
        Ok(Response::new(endpoint_out(&name, &row)))
    }

    async fn list_endpoints(&self, _: Request<ListEndpointsRequest>) -> Reply<EndpointsReply> {
        self.endpoints().await
    }

    async fn put_watch(&self, request: Request<PutWatchRequest>) -> Reply<WatchesReply> {
        let own = request.into_inner();
        let amount: Option<Money> = optional("amount", &own.amount)?;
        let rule = match (own.kind.as_str(), optional("meter", &own.meter)?, amount) {
            ("shortfall", None, Some(above)) if above >= Money::ZERO => {
                // An older node could not decode the command.
                if !upgrade::is_supported(&self.0, Feature::FloorTerms).await {
                    return Err(ApiError::invalid(SHORTFALL_NEEDS_UPGRADE).into());
                }
                WatchRule::Shortfall { above }
            }
            (_, _, Some(amount)) if amount <= Money::ZERO => {
                return Err(ApiError::invalid("`amount` must be greater than zero").into());
            }
            ("limit", Some(meter), Some(amount)) => WatchRule::Limit { meter, quantity: Quantity(amount.0) },
            ("budget", None, Some(amount)) => WatchRule::Budget { amount },
            ("low_balance", None, Some(below)) => WatchRule::LowBalance { below },
            ("burst", None, floor) => WatchRule::Burst { floor: floor.unwrap_or(BURST_FLOOR) },
            _ => {
                return Err(ApiError::invalid(
                    "an alert rule's `kind` must be `limit` (requires `meter` and `amount`), `budget`, \
                     `low_balance` or `shortfall` (all require `amount`), or `burst`",
                )
                .into());
            }
        };
        self.watches(&own.customer, Some((&own.name, Some(rule)))).await
    }

    async fn remove_watch(&self, request: Request<WatchRequest>) -> Reply<WatchesReply> {
        let own = request.into_inner();
        self.watches(&own.customer, Some((&own.name, None))).await
    }

    async fn list_watches(&self, request: Request<ListWatchesRequest>) -> Reply<WatchesReply> {
        self.watches(&request.into_inner().customer, None).await
    }
}

/// The slot and the number in an event's id.
pub(super) fn position_of(context: &Context, id: &str) -> Option<(Slot, u64)> {
    let state = context.meta.state();
    let is_generation = |text: &str| text.parse().is_ok_and(|own| state.commerce().has_generation(own));
    match id.split('_').collect::<Vec<_>>()[..] {
        ["evt", slot, generation, number] if is_generation(generation) => {
            slot.parse().ok().filter(|slot| *slot < SLOTS).map(Slot).zip(number.parse().ok())
        }
        _ => None,
    }
}

/// A page of the feed. Its token is a slot and the number up to which that is read.
async fn list(context: &Arc<Context>, request: ListEventsRequest) -> Result<ListEventsReply, ApiError> {
    let ListEventsRequest { customer, after, types, from, until, page_token } = &request;
    check_types(types)?;
    let mut since = optional("from", from)?.map_or(Timestamp::FIRST, Day::start);
    let until = optional("until", until)?.map_or(Timestamp::END, Day::start);
    let (first, read_to) = page_token.split_once('-').unwrap_or((page_token, "0"));
    let place = if first.is_empty() { Some((0, *after)) } else { first.parse().ok().zip(read_to.parse().ok()) };
    let (first, mut after) = place.ok_or_else(|| wire::no_token(&format!("{page_token:.40}")))?;

    let (view, slots) = match optional::<AccountId>("customer", customer)? {
        Some(root) => {
            let view = wire::read_of(context, &root, None).await?.1.view;
            view.hierarchy(&root)?;
            since = since.max(view.name_free_since(&root));
            (view, vec![slot_of(customer)])
        }
        None if request.after > 0 => {
            return Err(ApiError::invalid(
                "`after` can be used only together with `customer`, because events are not numbered in one sequence \
                 across all customers",
            ));
        }
        None => slots_from(context, first).await?,
    };

    let (mut reply, mut reads) = (ListEventsReply::default(), 0);
    for slot in slots {
        let feed = view.slot(slot).map(|data| data.books.feed.clone()).unwrap_or_default();
        while after < feed.last {
            if reply.events.len() >= PAGE_ROWS || reads >= READS_MAX {
                return Ok(ListEventsReply { next_page_token: format!("{slot}-{after}"), ..reply });
            }
            reads += usize::from(after < feed.tail().0);
            let run = feed::read(context, (slot, &feed), after, EventFilter { since, types, customer }).await;
            let mut run = run.map_err(ApiError::unavailable)?;
            run.events.retain(|(_, event)| event.at < until);
            let numbers =
                InvoiceNumbers::of_events(context, &view, &run.events).await.map_err(ApiError::unavailable)?;
            let events = run.events.iter().map(|(number, event)| event_out(context, (slot, *number), event, &numbers));
            reply.events.extend(events);
            after = if run.at.is_none_or(|at| at >= until) { feed.last } else { run.read_to };
        }
        (after, reply.next_page_token) = (0, if customer.is_empty() { token_after(slot) } else { String::new() });
    }
    Ok(reply)
}

fn check_types(types: &[String]) -> Result<(), ApiError> {
    let known = event_types();
    if types.len() > known.len() {
        return Err(ApiError::invalid(format!("too many event types ({}); list each type only once", types.len())));
    }
    let unknown = types.iter().find(|pattern| !known.iter().any(|name| names_type(pattern, name)));
    unknown.map_or(Ok(()), |pattern| {
        Err(ApiError::invalid(format!("'{pattern:.40}' is not an event type; the types are {}", known.join(", "))))
    })
}

fn event_out(context: &Context, (slot, number): (Slot, u64), event: &event::Event, numbers: &InvoiceNumbers) -> Event {
    let mut data = event.data();
    numbers.add_to_data(event, &mut data);

    // A bill of nothing may still have income and taxes, which a prepayment or a credit has paid.
    let is_bill = matches!(event.kind, event::EventKind::BillIssued { .. });
    let postings = event.journal_entry().filter(|own| is_bill || !own.amount.is_zero()).into_iter().flat_map(|own| {
        [(own.debit, own.amount), (own.credit, -own.amount)].map(|(account, amount)| JournalPosting {
            account: account.to_owned(),
            amount: amount.digits(own.currency),
            currency: own.currency.to_string(),
        })
    });
    Event {
        id: feed::event_id(context, slot, number, event),
        number,
        r#type: event.type_name().to_owned(),
        at_ns: event.at.0,
        customer: event.customer.as_ref().map(ToString::to_string).unwrap_or_default(),
        text: event.text(),
        data: data.to_string(),
        postings: postings.collect(),
    }
}

fn endpoint_out(name: &str, row: &EndpointRow) -> Endpoint {
    let EndpointRow { url, types, customer, round, status, since, .. } = row.clone();
    let url = url.split(['?', '#']).next().unwrap_or_default().to_owned();
    let state = if status == EndpointStatus::On { "on" } else { "off" }.to_owned();
    Endpoint { name: name.to_owned(), url, types, customer, state, round, secret: String::new(), since_ns: since.0 }
}

fn watch_out(watch: &Watch) -> Option<UsageWatch> {
    let (kind, meter, amount) = match &watch.rule {
        WatchRule::Limit { meter, quantity } => ("limit", meter.to_string(), quantity.to_string()),
        WatchRule::Budget { amount } => ("budget", String::new(), amount.to_string()),
        WatchRule::Burst { floor } => ("burst", String::new(), floor.to_string()),
        WatchRule::LowBalance { below } => ("low_balance", String::new(), below.to_string()),
        WatchRule::Shortfall { above } => ("shortfall", String::new(), above.to_string()),
        WatchRule::Newcomer => return None,
    };
    let (cycle, percent) =
        watch.told.last().map(|(cycle, told)| (cycle.to_string(), (*told).into())).unwrap_or_default();
    Some(UsageWatch { name: watch.name.to_string(), kind: kind.to_owned(), meter, amount, cycle, percent })
}
