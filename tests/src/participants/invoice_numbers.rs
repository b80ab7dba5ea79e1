//! Invoice numbers in a run with whole nodes. In the end, the bills of all customers have each number of their series
//! exactly once, and no number is reserved without a bill.

use std::collections::BTreeMap;
use std::time::Duration;

use reckoner_core::base::id::AccountId;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::ListNumberSeriesRequest;
use serde_json::{Value, json};

use super::imported_customers;
use crate::business;
use crate::world::{ROOTS, World, root};

/// A bill may be issued while the customers are read, so the check is repeated. A real fault never goes away.
const ATTEMPTS: u32 = 20;

/// The catalogue's `issuer.numbering`, in three of five seeds.
pub fn settings(world: &World) -> Option<Value> {
    (world.settings.bug.is_none() && world.seed % 5 >= 2).then(|| json!({ "invoices": { "pattern": "{year}-{n}" } }))
}

/// Checks the numbers of a run that has any.
pub async fn verify(world: &World, client: &Client) {
    if settings(world).is_none() {
        return;
    }
    let mut verdict = Ok(());
    for _ in 0..ATTEMPTS {
        verdict = check(world, client).await;
        if verdict.is_ok() {
            break;
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    world.check(verdict.map_err(|error| format!("invoice numbers: {error}")));
}

async fn check(world: &World, client: &Client) -> anyhow::Result<()> {
    let roots = (1..=ROOTS).map(|number| AccountId::new(&root(number)).expect("a name"));
    let mut by_year: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    for customer in roots.chain((0..imported_customers::CUSTOMERS).map(imported_customers::name)) {
        let bills = match client.list_bills(&customer, None, None).await {
            // Some runs import nobody.
            Err(Error::Refused { code, .. }) if code == "UNKNOWN_CUSTOMER" => continue,
            bills => bills?,
        };
        for bill in bills {
            anyhow::ensure!(bill.invoice_number.is_empty() == (bill.payable == "0.00"), "wrongly numbered: {bill:?}");
            if let Some((year, counter)) = bill.invoice_number.split_once('-') {
                by_year.entry(year.to_owned()).or_default().push(counter.parse()?);
            }
        }
    }

    let mut expected = Vec::new();
    for (year, counters) in &mut by_year {
        counters.sort_unstable();
        anyhow::ensure!(counters.iter().copied().eq(1..=counters.len() as u64), "{year} has {counters:?}");
        expected.push((format!("{year}-{}", counters.len() + 1), 0));
    }
    let mut series = client.list_number_series(ListNumberSeriesRequest {}).await?.series;
    series.retain(|series| !series.next.starts_with(business::terms::NUMBER_PREFIX));
    let mut listed: Vec<_> = series.iter().map(|own| (own.next.clone(), own.gaps.len())).collect();
    listed.sort();
    anyhow::ensure!(listed == expected, "the bills have {by_year:?}, but the series are {series:?}");
    world.heard(&format!("invoice numbers {expected:?}"));
    Ok(())
}
