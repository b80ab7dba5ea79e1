//! Computes the part of an accounting report for some slots.

use std::sync::Arc;
use std::time::Duration;

use reckoner_cluster::routing::context::Context;
use reckoner_core::base::money::Money;
use reckoner_render::books::entry::{BillDetail, Entry};
use reckoner_render::books::part::PartBuilder;
use reckoner_render::export::face_value::RemainderReader;
use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{BooksPartReply, BooksPartRequest};
use reckoner_shard::machine::state::SlotData;
use tokio::time::Instant;

use super::entries::{self, add_invoice_numbers, bill_of};
use super::slot_bills::BillReader;
use crate::api::reports::slots::{LEDGER_PART_CUSTOMERS, SlotScan};

/// A part ends with the slots that take it past one of these.
const PART_TIME: Duration = Duration::from_secs(2);
const PART_ROWS: usize = 20_000;

/// Slots go to a worker together until they have so many entries.
const BATCH_ENTRIES: usize = 1_000;

/// A slot with its entries, and the positions of those whose bills are still to be read.
type SlotEntries = (Arc<SlotData>, Vec<Entry>, Vec<usize>);

pub async fn compute(context: &Arc<Context>, request: BooksPartRequest) -> Result<BooksPartReply, ApiError> {
    let mut builder = PartBuilder::new(&request).map_err(ApiError::of_client)?;
    let (scan, begun) = (SlotScan::begin(context, request.slots, LEDGER_PART_CUSTOMERS).await?, Instant::now());
    let (mut reader, mut slots, mut covered) = (BillReader::default(), scan.slots().peekable(), scan.slot_count());
    let by_itself = InvoiceReader::new(context.client.clone(), context.offload());
    let mut remainders = RemainderReader::default();
    while let Some(next) = slots.peek() {
        let done = u32::from(next.slot.0) - request.slots.unwrap_or_default().first;
        if done > 0 && (begun.elapsed() > PART_TIME || builder.rows() > PART_ROWS) {
            covered = done;
            break;
        }
        let (mut batch, mut count) = (Vec::<SlotEntries>::new(), 0);
        while let Some(data) = slots.next_if(|_| count < BATCH_ENTRIES) {
            let entries = entries::read(context, data, (builder.range(), &builder.locks), "").await?;
            count += entries.len();
            batch.push((data.clone(), entries, Vec::new()));
        }

        // Most slots are done on the worker. The others come back for the bills that are not on this node.
        let in_bulk = move |scan: &SlotScan| {
            let mut waiting = Vec::new();
            for (data, mut entries, _) in batch {
                let others = reader.read((scan, &data), &mut entries, &mut builder)?;
                match others.is_empty() {
                    true => add_slot(scan, &data, &entries, &mut builder)?,
                    false => waiting.push((data, entries, others)),
                }
            }
            Ok((reader, builder, waiting))
        };
        let waiting: Vec<SlotEntries>;
        (reader, builder, waiting) = scan.on_worker(in_bulk).await?.map_err(ApiError::of_client)?;
        for (data, mut entries, others) in waiting {
            for at in others {
                read_by_itself(&scan, (&by_itself, &mut remainders), &mut entries[at], &mut builder).await?;
            }
            let finish = move |scan: &SlotScan| add_slot(scan, &data, &entries, &mut builder).map(|()| builder);
            builder = scan.on_worker(finish).await?.map_err(ApiError::of_client)?;
        }
    }
    drop(slots);
    scan.on_worker(move |scan| BooksPartReply { slots: covered, ..with_names(scan, builder.finish()) }).await
}

fn add_slot(scan: &SlotScan, data: &SlotData, entries: &[Entry], builder: &mut PartBuilder) -> Result<(), Error> {
    if builder.needs_ledgers() {
        data.visit_open_ledgers(scan.now, &mut |ledger| {
            for item in ledger.items {
                builder.add_ledger_balance(if item.is_open() { item.rest } else { Money(-item.rest.0) }, item.currency);
            }
        });
    }
    builder.add_entries(entries)
}

/// A report never omits a bill: one that cannot be read makes it fail.
async fn read_by_itself(
    scan: &SlotScan,
    (reader, remainders): (&InvoiceReader, &mut RemainderReader),
    entry: &mut Entry,
    builder: &mut PartBuilder,
) -> Result<(), ApiError> {
    add_invoice_numbers(&scan.context, scan.view(), std::iter::once(&mut *entry)).await?;
    let Some(((customer, ..), id)) = bill_of(entry).zip(entry.bill_id()).filter(|_| builder.needs_bill(entry)) else {
        return Ok(());
    };
    let mut invoice = reader.with_amended(customer, &id).await.map_err(ApiError::of_client)?;
    if !builder.has_postings() {
        reader.find_earlier_rates(&mut invoice).await.map_err(ApiError::of_client)?;
    } else {
        reader.find_fee_shares(&mut invoice).await.map_err(ApiError::of_client)?;
        remainders.complete(reader, &mut invoice).await.map_err(ApiError::of_client)?;
    }
    builder.add_bill(entry, invoice, BillDetail::History).map(drop).map_err(ApiError::of_client)
}

fn with_names(scan: &SlotScan, mut reply: BooksPartReply) -> BooksPartReply {
    let of_items = reply.open_items.iter_mut().map(|row| (&row.customer, &row.payer, &mut row.name));
    let of_invoices = reply.invoices.iter_mut().map(|row| (&row.customer, &row.payer, &mut row.name));
    for (customer, payer, name) in of_items.chain(of_invoices) {
        *name = customer.parse().map(|root| scan.view().listed_name(&root, payer)).unwrap_or_default();
    }
    reply
}
