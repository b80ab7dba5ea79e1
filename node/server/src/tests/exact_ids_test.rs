//! Ids of a `unique` meter over gRPC, across the upgrade from machine version 2.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::base::time::Timestamp;
use reckoner_runtime::clock::ManualClock;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{Document, GetUsageRequest, PushRowsRequest, UsageRow, VerdictKind};
use serde_json::json;

use crate::local::{LocalCluster, LocalConfig};

const PATIENCE: Duration = Duration::from_secs(120);

/// Sends users on a day, under ids that begin with `batch`. Returns the number of users in that month.
async fn send(client: &Client, (batch, day): (&str, &str), users: &[&str], expected: VerdictKind) -> String {
    let row = |user: &&str| UsageRow {
        id: format!("{batch}-{user}"),
        account: "acme".to_owned(),
        service: "app".to_owned(),
        usage_type: "users".to_owned(),
        quantity: (*user).to_owned(),
        start_ns: day.parse::<Timestamp>().unwrap().0,
        ..UsageRow::default()
    };
    let request = PushRowsRequest { producer: "p".to_owned(), epoch: None, rows: users.iter().map(row).collect() };
    let verdicts = client.push_rows(request).await.unwrap().verdicts;
    assert!(verdicts.iter().all(|verdict| verdict.kind() == expected), "{verdicts:?}");
    let request = GetUsageRequest { customer: "acme".to_owned(), cycle: day[..7].to_owned(), ..Default::default() };
    client.usage(request).await.unwrap().counters[0].quantity.clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_user_counts_twice_in_the_month_of_the_upgrade() {
    let machine = Arc::new(AtomicU32::new(2));
    let supported = machine.clone();
    let config = LocalConfig {
        nodes: 1,
        shards: 1,
        clock: Some(Arc::new(ManualClock::at("2026-09-20".parse().unwrap()))),
        environment: Some(Arc::new(move |_, mut environment| {
            environment.machine = supported.load(Ordering::Relaxed);
            environment
        })),
        ..LocalConfig::default()
    };
    let mut cluster = LocalCluster::start(config).await.unwrap();
    let catalogue = json!({
        "kind": "Catalogue", "name": "c", "currency": "USD", "effective": "2026-09",
        "meters": [{"id": "users", "service": "app", "usage_type": "users", "aggregation": "unique", "of": "quantity"}],
        "skus": [{"id": "users", "match": {}, "unit": "users", "rate": "1"}],
    });
    let hierarchy = json!({"kind": "Hierarchy", "customer": "acme", "catalogue": "c", "cycles": {"first": "2026-09"}});
    let documents = [catalogue, hierarchy].map(|json| Document {
        kind: json["kind"].as_str().unwrap().to_owned(),
        json: json.to_string().into(),
        ..Default::default()
    });
    let client = cluster.client();
    client.apply("set-up", documents.to_vec()).await.unwrap();
    assert_eq!(client.job("set-up", Duration::from_secs(30)).await.unwrap().state, "done");
    let users = ["007", "5e000001", "usr_1"];
    assert_eq!(send(&client, ("before", "2026-09-05"), &users, VerdictKind::Accepted).await, "3");

    cluster.stop_node(1).await;
    machine.store(MACHINE_VERSION, Ordering::Relaxed);
    cluster.restart(1).await.unwrap();
    cluster.ready(PATIENCE).await.unwrap();

    let client = cluster.client();
    assert_eq!(send(&client, ("before", "2026-09-05"), &users, VerdictKind::Duplicate).await, "3");
    assert_eq!(send(&client, ("after", "2026-09-30"), &users, VerdictKind::Accepted).await, "3");
    assert_eq!(
        send(&client, ("next", "2026-10-01"), &["007", "7", "5e000001", "50"], VerdictKind::Accepted).await,
        "4"
    );
    cluster.stop().await;
}
