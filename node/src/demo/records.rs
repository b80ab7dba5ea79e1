//! The demo's usage archive, and the way from a bill to its records.

use std::path::Path;

use anyhow::Result;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{ListRecordsRequest, SetArchiveRequest};
use reckoner_sdk::wording::count;

use super::example::Example;
use super::screen::Screen;

/// Starts a usage archive in the demo's folder.
pub async fn keep_in(client: &Client, folder: &Path) -> Result<()> {
    let location = std::path::absolute(folder.join("archive"))?;
    std::fs::create_dir_all(&location)?;
    let request = SetArchiveRequest { location: location.display().to_string(), ..Default::default() };
    client.set_archive(request).await?;
    Ok(())
}

pub async fn check_bill(screen: &mut Screen, client: &Client, example: &Example, bill: &str) -> Result<()> {
    screen.step(&format!("Find the records behind line 1 of bill {bill}, by their made-up property `user`"));
    let mut request = ListRecordsRequest {
        customer: example.root.to_owned(),
        bill: bill.to_owned(),
        by: vec!["user".to_owned()],
        line: Some(1),
        ..Default::default()
    };
    let line = client.records(request.clone()).await?;
    for group in &line.groups {
        let records = count(group.records as usize, "record");
        screen.say(&format!("{:<6} {records}, {} counted", group.values.concat(), group.counted));
    }
    screen.check(line.compared_with == "bill" && !line.differs, &line.summary.join("; "));

    (request.bill, request.line, request.cycle) = (String::new(), None, example.cycle.to_owned());
    let whole = client.records(request).await?;
    let rows: u64 = whole.totals.iter().map(|total| total.records).sum();
    let text = format!("the archive has {rows} records of the cycle, and they add up to the counters");
    screen.check(rows == example.records && !whole.differs, &text);
    Ok(())
}
