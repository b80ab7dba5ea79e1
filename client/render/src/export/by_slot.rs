//! Exports all customers of some slots. The shards send their bills and usage in bulk, so most customers cost no call
//! of their own.

use std::ops::Range;
use std::sync::Arc;

use futures::stream;
use futures::{StreamExt as _, TryStreamExt as _};
use prost::Message as _;
use reckoner_sdk::client::ReportParts;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::BillsPartReply;
use reckoner_sdk::task;
use tokio::sync::mpsc;

use super::dataset::Dataset;
use super::run::{CUSTOMERS_AT_ONCE, CustomerExports, Selection, read_part};
use crate::invoice::fetch::InvoiceReader;

/// An export is sorted by customer if its bills fit in so many bytes: about 20,000 small customers.
const SORTED_BYTES_MAX: usize = 64 << 20;

/// [`export_slots`] without the rendering.
pub async fn read_slots(
    reader: Arc<InvoiceReader>,
    selection: Selection,
    slots: Range<u16>,
    progress: impl Fn(u32) + Send + 'static,
) -> Result<CustomerExports, Error> {
    let with_usage = selection.datasets.contains(&Dataset::Usage);
    let parts = read_ahead(reader.client.bills_parts(selection.cycle, slots, with_usage));
    let mut parts = parts.inspect_ok(move |part| progress(part.slots)).fuse();
    let (mut first, mut bytes) = (Vec::new(), 0);
    while bytes <= SORTED_BYTES_MAX
        && let Some(part) = parts.try_next().await?
    {
        bytes += part.customers.iter().map(|own| own.encoded_len()).sum::<usize>();
        first.extend(part.customers);
    }
    if bytes <= SORTED_BYTES_MAX {
        first.sort_unstable_by(|one, other| one.customer.cmp(&other.customer));
    }

    let (rest, selection) = (parts.map_ok(|part| stream::iter(part.customers).map(Ok)), Arc::new(selection));
    let customers = stream::iter(first).map(Ok).chain(rest.try_flatten());
    let exports = customers.map_ok(move |part| read_part(reader.clone(), selection.clone(), part));
    Ok(exports.try_buffered(CUSTOMERS_AT_ONCE).boxed())
}

/// Lets the cluster prepare the next part while this one is written.
fn read_ahead(mut parts: ReportParts<BillsPartReply>) -> ReportParts<BillsPartReply> {
    let (sender, mut receiver) = mpsc::channel(1);
    task::spawn(async move {
        while let Some(part) = parts.next().await
            && sender.send(part).await.is_ok()
        {}
    });
    stream::poll_fn(move |context| receiver.poll_recv(context)).boxed()
}
