//! `audit export`: the records of changes to customers, followed by the cluster's own audit log.

use std::io::Write as _;

use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::ReadCustomerAuditRequest;
use reckoner_sdk::trust::audit::{CustomerRecords, link};
use reckoner_shard::base::time::{MINUTE, Timestamp};

use crate::output::Out;
use crate::{Exit, Globals};

pub(super) async fn run(
    (mut after, since): (u64, Option<Timestamp>),
    globals: &Globals,
    out: &Out,
) -> Result<Exit, Error> {
    let (client, mut exit, mut entries) = (globals.connect().await?, Exit::Ok, Vec::new());
    let since = if since.is_none() && after > 0 { time_of(&client, after).await? } else { since };

    // The next export starts at the time of the last entry, so that entry must be read before the customers' records.
    loop {
        let page = client.audit(after).await?;
        if page.lines.is_empty() {
            break;
        }
        if after > 0 && page.first > after + 1 {
            out.warn(&format!(
                "audit log entries {} to {} are missing from this export because the cluster no longer retains them; \
                 export the audit log more often",
                after + 1,
                page.first - 1
            ));
            exit = Exit::Degraded;
        }
        after = page.first + page.lines.len() as u64 - 1;
        entries.extend(page.lines);
        if after >= page.newest {
            break;
        }
    }

    export_customers(&client, since).await?;
    print(&entries)?;
    if let Some(last) = entries.last() {
        out.say(&format!(
            "the head hash is {} (the hash of the last entry, number {after}); store it separately from the export so \
             that you can detect tampering",
            link(last)
        ));
    }
    Ok(exit)
}

/// The time of an entry that is still retained, less a margin for calls that were under way.
async fn time_of(client: &Client, number: u64) -> Result<Option<Timestamp>, Error> {
    let page = client.audit(number - 1).await?;
    let entry = page.lines.first().filter(|_| page.first == number);
    let entry = entry.and_then(|line| serde_json::from_str::<serde_json::Value>(line).ok());
    Ok(entry.and_then(|entry| entry["at"].as_str()?.parse().ok()).map(|at: Timestamp| Timestamp(at.0 - MINUTE)))
}

async fn export_customers(client: &Client, since: Option<Timestamp>) -> Result<(), Error> {
    let mut request = ReadCustomerAuditRequest { since_ns: since.map(|since| since.0), ..Default::default() };
    let mut records = CustomerRecords::default();
    loop {
        let page = match client.customer_audit(request.clone()).await {
            // A cluster keeps no such records while it has a node of an older release.
            Err(error) if error.is_unimplemented() => return Ok(()),
            page => page?,
        };
        page.lines.iter().for_each(|line| records.add(line));
        print(&page.lines)?;
        if page.next_page_token.is_empty() {
            return print(records.seal().as_slice());
        }
        request.page_token = page.next_page_token;
    }
}

fn print(lines: &[String]) -> Result<(), Error> {
    let text = String::from_iter(lines.iter().flat_map(|line| [line, "\n"]));
    std::io::stdout().write_all(text.as_bytes()).map_err(|error| Error::invalid(error.to_string()))
}
