//! `audit export`: the records of changes to customers, followed by the cluster's own audit log.

use std::io::Write as _;

use reckoner_core::base::time::{MINUTE, Timestamp};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::ReadCustomerAuditRequest;
use reckoner_sdk::trust::audit::{CustomerRecords, link};

use crate::output::Out;
use crate::{Exit, Globals};

pub(super) async fn run(
    (mut after, since): (u64, Option<Timestamp>),
    globals: &Globals,
    out: &Out,
) -> Result<Exit, Error> {
    let (client, mut exit, mut head) = (globals.connect().await?, Exit::Ok, None);
    let since = if since.is_none() && after > 0 { time_of(&client, after).await? } else { since };

    // The next export starts at the time of the last entry, so that entry must be older than the customers' records.
    let newest = client.audit(u64::MAX).await?.newest;
    export_customers(&client, since).await?;
    while after < newest {
        let mut page = client.audit(after).await?;
        let oldest = page.oldest;
        if after == 0 && oldest > 1 {
            out.say(&format!("the export starts at entry {oldest}, because earlier entries have expired"));
        } else if oldest > after + 1 {
            out.warn(&format!(
                "audit log entries {} to {} are missing from this export because they have expired; export the audit \
                 log more often, or raise the setting audit_retention_days",
                after + 1,
                oldest - 1
            ));
            exit = Exit::Degraded;
        }
        let expected = oldest.max(after + 1);
        if page.first > expected {
            out.warn(&format!(
                "audit log entries {expected} to {} are missing from this export because no node has an intact copy; \
                 look for them in an earlier export or a backup",
                page.first - 1
            ));
            exit = Exit::Degraded;
        }
        page.lines.truncate((newest + 1).saturating_sub(page.first) as usize);
        let Some(last) = page.lines.last() else { break };
        (after, head) = (page.first + page.lines.len() as u64 - 1, Some(link(last)));
        print(&page.lines)?;
    }

    if let Some(head) = head {
        out.say(&format!(
            "the head hash is {head} (the hash of the last entry, number {after}); store it separately from the export \
             so that you can detect tampering"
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
        let page = client.customer_audit(request.clone()).await?;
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
