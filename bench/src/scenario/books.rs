//! What `ingest --books` has beside its usage: customers with books, terms that raise signals, and watches.

use anyhow::{Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckoner_files::documents::standard::IMPORT_ROWS_MAX;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{CustomerRow, ImportRequest, PutOpeningRequest, PutWatchRequest};

use super::subscribers::name;
use crate::workload::Shape;

/// Watches look at the running month, so the server's clock stands near the end of the one that is pushed.
pub const NOW: &str = "2024-09-30T23:20:00Z";

/// Each slot that is written to is searched for newcomers, and each new series for a first use.
pub const TERMS: &str = "terms: [{name: standard, first_use: 14d, newcomer: {within: 14d, may_owe: '1000'}}]\n";

/// Calls at once.
const CALLERS: usize = 512;

/// One customer in so many of those who push has a limit and a budget.
const WATCH_EVERY: usize = 10;

/// Adds so many customers who use nothing.
pub async fn add_customers(client: &Client, count: u32) -> Result<()> {
    for first in (0..count).step_by(IMPORT_ROWS_MAX) {
        let some = (first..count).take(IMPORT_ROWS_MAX);
        let row = |at: u32| CustomerRow { customer: name(at), since: "2024-09-01".into(), ..Default::default() };
        let (catalogue, close, rows) = ("bench".to_owned(), "manual".to_owned(), some.map(row).collect());
        ensure!(client.import(ImportRequest { catalogue, close, rows, ..Default::default() }).await?.refused == 0);
    }
    Ok(())
}

/// Adds so many customers with an open item each, and watches some of the shape's.
pub async fn add(client: &Client, shape: &Shape, payers: u32) -> Result<()> {
    add_customers(client, payers).await?;
    let open = |at: u32| {
        let (customer, name, amount) = (name(at), "old".to_owned(), "10".to_owned());
        client.put_opening(PutOpeningRequest { customer, name, amount, ..Default::default() })
    };
    stream::iter(0..payers).map(open).buffer_unordered(CALLERS).try_for_each(async |_| Ok(())).await?;

    // None is ever passed, so each is measured for as long as usage comes.
    for root in (0..shape.roots).step_by(WATCH_EVERY) {
        for (kind, meter) in [("limit", "m0"), ("budget", "")] {
            let [name, kind, meter, amount] = [kind, kind, meter, "1000000000000000"].map(String::from);
            client.put_watch(PutWatchRequest { customer: shape.root_name(root), name, kind, meter, amount }).await?;
        }
    }
    Ok(())
}
