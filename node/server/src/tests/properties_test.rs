//! Properties on every way into a cluster, read back from the files of its usage archive.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use http_body_util::{BodyExt as _, Full};
use reckoner_core::base::id::ProducerId;
use reckoner_core::usage::record::UsageRecord;
use reckoner_files::archive::read_rows;
use reckoner_runtime::clock::ManualClock;
use reckoner_sdk::batch::batcher::Batcher;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::batch::records::AnsweredRecords;
use reckoner_sdk::client::{Authorization, Client};
use reckoner_sdk::proto::{Document, PushRowsRequest, SetArchiveRequest, VerdictKind};
use reckoner_sdk::wire::usage::row_with_properties;
use serde_json::{Value, json};
use tonic::codegen::{Service as _, http};

use crate::local::{LocalCluster, LocalConfig};

const NOW: &str = "2026-09-20T00:00:00Z";
const PATIENCE: Duration = Duration::from_secs(120);
const OBJECT: &str = r#"{"user":"ann","timing":{"steps":[1.50,1e3]}}"#;

async fn start(nodes: u64) -> LocalCluster {
    let clock = Some(Arc::new(ManualClock::at(NOW.parse().unwrap())) as _);
    let cluster = LocalCluster::start(LocalConfig { nodes, shards: 1, clock, ..LocalConfig::default() }).await.unwrap();
    let catalogue = json!({
        "kind": "Catalogue", "name": "c", "currency": "USD", "effective": "2026-09",
        "meters": [
            {"id": "tokens", "service": "app", "usage_type": "tokens"},
            {"id": "users", "service": "app", "usage_type": "users", "aggregation": "unique", "of": "quantity"},
        ],
        "skus": [{"id": "tokens", "match": {"usage_type": "tokens"}, "unit": "tokens", "rate": "1"}],
    });
    let hierarchy = json!({"kind": "Hierarchy", "customer": "acme", "catalogue": "c", "cycles": {"first": "2026-09"}});
    let documents = [catalogue, hierarchy].map(|json| Document {
        kind: json["kind"].as_str().unwrap().to_owned(),
        json: json.to_string().into(),
        ..Default::default()
    });
    cluster.client().apply("set-up", documents.to_vec()).await.unwrap();
    assert_eq!(cluster.client().job("set-up", PATIENCE).await.unwrap().state, "done");
    cluster
}

async fn set_archive(client: &Client, folder: &Path) {
    let request = SetArchiveRequest { location: folder.display().to_string(), ..Default::default() };
    client.set_archive(request).await.unwrap();
}

/// The properties of each row in the archive, by its producer and its id or number.
async fn archived(client: &Client, folder: &Path) -> BTreeMap<String, String> {
    client.stop_archive(Default::default()).await.unwrap();
    let published = async {
        while client.show_archive(Default::default()).await.unwrap().waiting_rows > 0 {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(PATIENCE, published).await.unwrap();
    let mut rows = BTreeMap::new();
    for file in std::fs::read_dir(folder.join("cycle=2026-09")).unwrap() {
        read_rows(&std::fs::read(file.unwrap().path()).unwrap().into(), "2026-09".parse().unwrap(), |row| {
            let name = row.sequence.map_or_else(|| row.id.unwrap_or_default().to_owned(), |number| number.to_string());
            let properties = row.properties.unwrap_or_default().to_owned();
            assert_eq!(rows.insert(format!("{}/{name}", row.producer), properties), None);
        })
        .unwrap();
    }
    rows
}

async fn post(client: &Client, address: &str, (path, content_type): (&str, &str), body: String) -> Value {
    let mut credentials = tonic::Request::new(());
    client.routes().mark(&mut credentials);
    let mut request = http::Request::post(path).body(tonic::body::Body::new(Full::from(body))).unwrap();
    *request.headers_mut() = credentials.into_parts().0.into_headers();
    request.headers_mut().insert("content-type", content_type.parse().unwrap());
    let mut channel = client.routes().stub(address).unwrap().into_channel();
    std::future::poll_fn(|context| channel.poll_ready(context)).await.unwrap();
    let body = channel.call(request).await.unwrap().into_body().collect().await.unwrap();
    serde_json::from_slice(&body.to_bytes()).unwrap()
}

fn event(id: &str, properties: &str) -> String {
    let head = r#""specversion":"1.0","source":"web","type":"tokens","subject":"acme""#;
    format!(r#"{{{head},"id":"{id}","time":"{NOW}","data":{{"quantity":1,{}}}"#, &properties[1..])
}

fn row(id: &str, properties: &str) -> String {
    let head = r#""account":"acme","service":"app","usage_type":"tokens","quantity":"1""#;
    format!(r#"{{{head},"id":"{id}","start":"{NOW}","properties":{properties}}}"#)
}

fn record(id: &str) -> UsageRecord {
    reckoner_files::usage::json_record(&row(id, "null")).unwrap()
}

fn of_size(bytes: usize) -> String {
    format!(r#"{{"a":"{}"}}"#, "x".repeat(bytes - r#"{"a":""}"#.len()))
}

async fn push_rows(client: &Client, rows: impl IntoIterator<Item = (UsageRecord, &str)>) -> Vec<VerdictKind> {
    let request = PushRowsRequest {
        producer: "grpc".to_owned(),
        rows: rows.into_iter().map(|(record, properties)| row_with_properties(&record, 0, properties)).collect(),
        ..Default::default()
    };
    client.push_rows(request).await.unwrap().verdicts.iter().map(|verdict| verdict.kind()).collect()
}

/// Packs records in the client. Returns how many were accepted and rejected.
async fn push_packed(client: &Client, prefix: &str, properties: &[&str]) -> (u64, u64) {
    let (producer, sink) = (ProducerId::new("packed").unwrap(), |_: AnsweredRecords<'_>| ());
    let batcher = Batcher::by_id(client.clone(), producer, BatchSettings::default(), sink).await.unwrap();
    for (at, properties) in properties.iter().enumerate() {
        batcher.push_record_with_properties(None, &record(&format!("{prefix}{at}")), properties).await.unwrap();
    }
    batcher.flush().await.map(|totals| (totals.accepted, totals.refused)).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_way_in_brings_properties_to_the_archive() {
    let (cluster, folder) = (start(3).await, tempfile::tempdir().unwrap());
    let (client, large) = (cluster.client(), of_size(4_097));
    let [events, rows] = ["/v1/events", "/v1/usage?producer=web"].map(|path| (path, "application/json"));

    // Without an archive, only a field `properties` is checked.
    let address = &cluster.endpoints()[0];
    let reply = post(&client, address, events, event("before", &large)).await;
    assert_eq!((&reply["counts"], &reply["events"][0]["ignored"]), (&json!({"accepted": 1}), &json!(["a"])));
    let reply =
        post(&client, address, rows, format!(r#"{{"rows":[{},{}]}}"#, row("x", &large), row("y", OBJECT))).await;
    assert_eq!(reply["counts"], json!({"accepted": 1, "refused": 1}));
    assert_eq!(push_packed(&client, "before", &[OBJECT, "[]"]).await, (1, 1));
    assert!(!client.keeps_properties().await.unwrap());

    set_archive(&client, folder.path()).await;
    let mut expected = Vec::new();
    for (node, address) in cluster.endpoints().iter().enumerate() {
        let [json, csv, single, held] = ["json", "csv", "event", "held"].map(|kind| format!("{kind}-{node}"));
        let quoted = OBJECT.replace('"', "\"\"");
        let table = format!(
            "id,account,service,usage_type,quantity,start,properties\n\
             {csv},acme,app,tokens,1,{NOW},\"{quoted}\"\nbad,acme,app,tokens,1,{NOW},red\n"
        );
        for (door, body) in [
            (rows, format!(r#"{{"rows":[{},{}]}}"#, row(&json, OBJECT), row("bad", &large))),
            ((rows.0, "text/csv"), table),
            (events, format!("[{},{}]", event(&single, OBJECT), event("bad", &large))),
        ] {
            let reply = post(&client, address, door, body).await;
            assert_eq!(reply["counts"], json!({"accepted": 1, "refused": 1}), "{reply}");
            assert!(reply["events"][0]["ignored"].is_null());
        }
        let reply = post(&client, address, ("/v1/authorizations?count=true", events.1), event(&held, OBJECT)).await;
        assert_eq!(reply["allowed"], true, "{reply}");
        expected.extend([json, csv, single, held].map(|id| (format!("web/{id}"), OBJECT.to_owned())));
    }

    // The first copy of a record wins.
    let reply = post(&client, address, events, event("event-0", r#"{"user":"bob"}"#)).await;
    assert_eq!(reply["counts"], json!({"duplicate": 1}));

    let epoch = client.open_producer(&ProducerId::new("numbers").unwrap(), None, None).await.unwrap().epoch;
    let body = format!(r#"{{"producer":"numbers","epoch":{epoch},"sequence":7,"rows":[{}]}}"#, row("", OBJECT));
    assert_eq!(post(&client, address, rows, body).await["counts"], json!({"accepted": 1}));
    let body = format!(r#"{{"producer":"totals","rows":[{}]}}"#, row("", OBJECT));
    assert_eq!(
        post(&client, address, ("/v1/usage?restate=true", rows.1), body).await["counts"],
        json!({"accepted": 1})
    );
    let user = row("user", "null").replace("tokens", "users").replace("\"1\"", "\"usr_1\"");
    assert_eq!(post(&client, address, rows, format!(r#"{{"rows":[{user}]}}"#)).await["counts"], json!({"accepted": 1}));
    let verdicts = push_rows(&client, [(record("a"), OBJECT), (record("b"), "7")]).await;
    assert_eq!(verdicts, [VerdictKind::Accepted, VerdictKind::Refused]);
    assert_eq!(push_packed(&client, "p", &[OBJECT, &large]).await, (1, 1));
    expected.extend(["numbers/7", "grpc/a", "packed/p0"].map(|name| (name.to_owned(), OBJECT.to_owned())));
    expected.push(("web/user".to_owned(), r#"{"quantity":"usr_1"}"#.to_owned()));

    let mut found = archived(&client, folder.path()).await;
    let totals = Vec::from_iter(found.extract_if(.., |name, _| name.starts_with("totals/")).map(|(_, json)| json));
    assert_eq!((found, totals), (BTreeMap::from_iter(expected), vec![OBJECT.to_owned()]));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_with_the_largest_properties_are_split_into_batches() {
    let (cluster, folder) = (start(1).await, tempfile::tempdir().unwrap());
    let (client, largest) = (cluster.client(), of_size(4_096));
    set_archive(&client, folder.path()).await;
    let records = |prefix: &str, count| Vec::from_iter((0..count).map(|at| record(&format!("{prefix}-{at}"))));

    assert_eq!(push_packed(&client, "p", &vec![&*largest; 10_000]).await, (10_000, 0));
    let rows = records("r", 2_500).into_iter().map(|record| (record, &*largest));
    assert_eq!(push_rows(&client, rows).await, [VerdictKind::Accepted]);

    // Together, these calls have 8 MB of properties for one customer.
    let calls = (0..100).map(|call| {
        let mut authorization = Authorization::new("held", records(&format!("h{call}"), 20));
        authorization.properties = largest.clone();
        let mut request = authorization.request();
        request.count = true;
        client.authorize(request)
    });
    assert!(join_all(calls).await.into_iter().all(|reply| reply.unwrap().allowed));

    let request = PushRowsRequest {
        rows: records("large", 10_000).iter().map(|record| row_with_properties(record, 0, &largest)).collect(),
        ..Default::default()
    };
    let error = client.push_rows(request).await.unwrap_err();
    assert!(!error.retryable() && error.to_string().contains("limit"), "{error}");

    let found = archived(&client, folder.path()).await;
    assert!(found.len() == 10_000 + 2_500 + 100 * 20 && found.values().all(|json| *json == largest));
    cluster.stop().await;
}
