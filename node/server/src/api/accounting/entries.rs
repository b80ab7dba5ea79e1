//! Reads the accounting entries of a slot from its event feed.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_cluster::peers::feed::{self, EventFilter};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_ledger::day::Day;
use reckoner_ledger::notify::event::{Event, EventKind};
use reckoner_render::books::entry::Entry;
use reckoner_render::books::part::EntryRange;
use reckoner_render::books::period::Locks;
use reckoner_runtime::error::ApiError;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::SlotData;

use crate::api::invoicing::issued;

/// The entries in their order, without invoice numbers. An empty `customer` stands for all.
pub async fn read(
    context: &Arc<Context>,
    data: &SlotData,
    (range, locks): (EntryRange, &Locks),
    customer: &str,
) -> Result<Vec<Entry>, ApiError> {
    let (feed, state, mut after, mut entries) = (&data.books.feed, context.meta.state(), 0, Vec::new());
    while after < feed.last {
        let filter = EventFilter { since: range.since, types: &[], customer };
        let run = feed::read(context, (data.slot, feed), after, filter).await.map_err(ApiError::unavailable)?;
        for (number, event) in run.events {
            if event.at < range.until && Entry::is_relevant(&event) {
                let value_date = run.value_dates.get(&number).copied();
                let date = date_of(data, &event, value_date);
                let (id, first_open_day) =
                    ((state.commerce().generation(event.at), number), locks.first_open_day(event.at));
                entries.push(Entry {
                    slot: data.slot,
                    id,
                    event,
                    date,
                    first_open_day,
                    invoice_number: None,
                    value_date,
                });
            }
        }
        after = if run.at.is_some_and(|at| at >= range.until) { feed.last } else { run.read_to };
    }
    Ok(entries)
}

fn date_of(data: &SlotData, event: &Event, value_date: Option<Day>) -> Day {
    let root = event.customer.as_ref().and_then(|customer| data.roots.number_of(customer));
    let recorded_on = Day::of(root.map_or(event.at, |root| data.roots[root].calendar().local(event.at)));
    match event.kind {
        // A backdated payment must not reverse a write-off before that was made.
        EventKind::Opening { .. } | EventKind::WriteOff { is_charge: false, .. } => recorded_on,
        EventKind::BankEntry { day, .. } => day,
        _ => value_date.unwrap_or(recorded_on),
    }
}

/// The customer, the cycle and the position of an entry's bill.
pub fn bill_of(entry: &Entry) -> Option<(&AccountId, CycleId, u64)> {
    let EventKind::BillIssued { number, cycle, .. } = entry.event.kind else { return None };
    Some((entry.event.customer.as_ref()?, cycle, number))
}

/// Fills in invoice numbers one customer at a time, with pages from other nodes if necessary.
pub async fn add_invoice_numbers<'e>(
    context: &Arc<Context>,
    view: &View,
    entries: impl Iterator<Item = &'e mut Entry>,
) -> Result<(), ApiError> {
    let mut by_cycle = BTreeMap::<(AccountId, CycleId), Vec<(u64, &mut Entry)>>::new();
    for entry in entries {
        if let Some((customer, cycle, number)) = bill_of(entry) {
            by_cycle.entry((customer.clone(), cycle)).or_default().push((number, entry));
        }
    }
    for ((customer, cycle), entries) in by_cycle {
        let bills = issued::of_cycle(context, view, &customer, cycle).await?;
        for (number, entry) in entries {
            let mut envelopes = bills.iter().map(|bill| &bill.envelope);
            let bill = envelopes.find(|bill| bill.number == number && bill.payer.as_str() == entry.payer());
            entry.invoice_number = bill.and_then(|bill| bill.invoice_number.clone());
        }
    }
    Ok(())
}
