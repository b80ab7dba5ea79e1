//! The callers of a prepaid service race for its customer's last credit.

use anyhow::Result;
use futures::future::try_join_all;
use reckoner_core::base::time::Timestamp;
use reckoner_core::usage::record::UsageRecord;
use reckoner_sdk::client::{Authorization, AuthorizationError, Client};
use reckoner_sdk::proto::CycleTotalsRequest;
use serde_json::json;
use tokio::sync::Notify;

use super::screen::Screen;

pub const CUSTOMER: &str = "studio";
pub const CALLERS: usize = 200;

/// 18.00 buys 100 free images, 100 at 0.09 and 200 at 0.045. Each caller asks for 10.
const AFFORDABLE: usize = 40;

/// The other callers start when the first of these has its hold.
const EARLY_CALLERS: usize = 20;

pub fn documents(now: Timestamp) -> String {
    let cycle = now.cycle();
    format!(
        r#"kind: Catalogue
name: images
currency: USD
effective: {cycle}
meters: [{{ id: images, service: ai, usage_type: images }}]
skus: [{{ id: images, match: {{ service: ai }}, unit: image, price: images }}]
prices: [{{ id: images, model: graduated, free_units: "100", tiers: [{{ up_to: "100", rate: "0.10" }}, {{ rate: "0.05" }}] }}]
---
kind: Hierarchy
customer: {CUSTOMER}
catalogue: images
cycles: {{ first: {cycle}, close: manual }}
---
kind: Contract
customer: {CUSTOMER}
effective: {cycle}
clauses:
  - {{ id: ten, mechanism: percent, kind: cross_service, percent: "10" }}
  - {{ id: prepaid, mechanism: prepayment, amount: "18" }}
caps: [{{ id: prepaid-only, unfunded: "0" }}]
"#
    )
}

/// Returns the number of callers that were served. `first_served` wakes its waiters when one has its hold.
pub async fn run(client: &Client, now: Timestamp, first_served: &Notify) -> Result<usize> {
    let caller = async |number: usize| {
        if number >= EARLY_CALLERS {
            first_served.notified().await;
        }
        let record: UsageRecord = serde_json::from_value(json!({
            "id": format!("job-{number}"), "account": CUSTOMER, "service": "ai", "usage_type": "images",
            "quantity": "10", "start": now,
        }))?;
        let mut authorization = Authorization::new("demo/gateway", vec![record]);
        authorization.timeout *= 6;
        let work = async |_: &mut [UsageRecord]| {
            first_served.notify_waiters();
            anyhow::Ok(1)
        };
        match client.with_authorization(authorization, work).await {
            // An early caller can lose the race too, if the failover delays it.
            Err(AuthorizationError::Denied(_)) => Ok(0),
            served => anyhow::Ok(served?),
        }
    };
    Ok(try_join_all((0..CALLERS).rev().map(caller)).await?.into_iter().sum())
}

pub async fn check(screen: &mut Screen, client: &Client, now: Timestamp, served: usize) -> Result<()> {
    let denied = CALLERS - served;
    screen.check(
        served == AFFORDABLE,
        &format!("{served} callers were served and {denied} denied; the money pays for {AFFORDABLE}"),
    );
    let mut request = CycleTotalsRequest::default();
    (request.customer, request.cycle) = (CUSTOMER.to_owned(), now.cycle().to_string());
    let reply = client.cycle_totals(request).await?;
    let (left, total) = (reply.balances.first().map(|row| row.left()), reply.totals.first().map(|row| &*row.total));
    let [left, total] = [left, total].map(Option::unwrap_or_default);
    screen.check(
        [left, total] == ["0.00"; 2],
        &format!("{left} USD of the prepayment is left, and {total} USD is payable"),
    );
    Ok(())
}
