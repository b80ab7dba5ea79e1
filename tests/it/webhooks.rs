//! Everybody is told: webhooks come in order and at least once, an event that is always rejected is set aside, and what
//! is watched in live usage is in the feed in time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::time::{DAY, HOUR};
use reckoner_sdk::proto::{PayerPartRequest, PutEndpointRequest, PutHoldRequest, ReplayRequest};
use reckoner_tests::shop::{Shop, eventually};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

/// What a receiver has taken, by id and body, and the status that it answers to a body.
struct Inbox {
    taken: Vec<(String, String)>,
    status: fn(&str) -> u16,
    calls: usize,
}

async fn receiver(shop: &Shop, status: fn(&str) -> u16) -> anyhow::Result<Arc<Mutex<Inbox>>> {
    let (inbox, url) = listen(status).await?;
    let endpoint =
        shop.client.put_endpoint(PutEndpointRequest { name: "erp".into(), url, ..Default::default() }).await?;
    assert!(endpoint.secret.starts_with("whsec_"));
    Ok(inbox)
}

async fn listen(status: fn(&str) -> u16) -> anyhow::Result<(Arc<Mutex<Inbox>>, String)> {
    let (listener, inbox) =
        (TcpListener::bind("127.0.0.1:0").await?, Arc::new(Mutex::new(Inbox { taken: Vec::new(), status, calls: 0 })));
    let url = format!("http://{}/hook", listener.local_addr()?);
    let shared = inbox.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (mut stream, mut headers, mut line) = (BufReader::new(stream), BTreeMap::new(), String::new());
            while stream.read_line(&mut line).await.is_ok_and(|bytes| bytes > 2) {
                headers.extend(line.trim().split_once(": ").map(|(name, value)| (name.to_owned(), value.to_owned())));
                line.clear();
            }
            let mut body = vec![0; headers.get("content-length").map_or(0, |bytes| bytes.parse().unwrap())];
            if body.is_empty() || stream.read_exact(&mut body).await.is_err() {
                continue;
            }
            let body = String::from_utf8(body).unwrap();
            shared.lock().calls += 1;
            let status = (shared.lock().status)(&body);
            if status == 200 && headers["webhook-id"].starts_with("evt_") {
                shared.lock().taken.push((headers["webhook-id"].clone(), body));
            }
            let answer = format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
            let _ = stream.write_all(answer.as_bytes()).await;
        }
    });
    Ok((inbox, url))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_endpoint_hears_of_a_restore_whatever_it_has_chosen() -> anyhow::Result<()> {
    let (mut shop, (inbox, url)) = (Shop::open(1, 2, json!({})).await?, listen(|_| 200).await?);
    let (name, customer, types) = ("erp".into(), "c0".into(), vec!["payment.*".to_owned()]);
    shop.client.put_endpoint(PutEndpointRequest { name, url, customer, types, ..Default::default() }).await?;
    shop.add_cards(0..2, "tok").await?;
    shop.back_up().await?;
    shop.restore().await?;

    shop.run("payments reconcile --resume").await?;
    let (_, body) = eventually("a webhook", async || Ok(inbox.lock().taken.first().cloned())).await?;
    assert!(body.contains("feed.restored"), "{body}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receiver_that_was_down_for_days_gets_everything_in_order() -> anyhow::Result<()> {
    let mut shop = Shop::open(3, 20, json!({})).await?;
    let inbox = receiver(&shop, |_| 503).await?;
    shop.bill(20).await?;
    shop.add_cards(0..20, "tok").await?;
    shop.clock.go("2026-10-17");
    eventually("payments", async || Ok((shop.events("bill.settled").await?.len() == 20).then_some(()))).await?;

    // So many events of one customer that its feed leaves memory.
    for turn in 0..120 {
        let (customer, name) = ("c0".to_owned(), format!("{turn:0>120}"));
        let (reason, until) = ("a talk".into(), "2026-10-30".into());
        let hold =
            PutHoldRequest { customer: customer.clone(), name: name.clone(), reason, until, ..Default::default() };
        shop.client.put_hold(hold).await?;
        shop.client.remove_hold(PayerPartRequest { customer, name, ..Default::default() }).await?;
    }
    shop.clock.pass(2 * DAY);
    assert_eq!(shop.work().await?, ["endpoint"]);

    inbox.lock().status = |_| 200;
    shop.clock.pass(2 * DAY);
    eventually("a first webhook", async || Ok((!inbox.lock().taken.is_empty()).then_some(()))).await?;
    let leader = shop.cluster.wait_leader(ShardId(1), Duration::from_secs(30)).await.expect("a leader");
    shop.cluster.kill(leader).await;
    let feed = shop.events("*").await?;
    assert_eq!(feed.len(), 20 * 6 + 2 * 120, "issued, card, planned, received, good, settled");
    let by_id = || inbox.lock().taken.iter().cloned().collect::<BTreeMap<String, String>>();
    eventually("all webhooks", async || Ok((by_id().len() == feed.len()).then_some(()))).await?;

    let taken = inbox.lock().taken.clone();
    let bodies = by_id();
    assert!(taken.iter().all(|(id, body)| bodies[id] == *body), "an event came again with other bytes");
    let first = |id: &str| taken.iter().position(|own| own.0 == id);
    for two in feed.windows(2).filter(|two| two[0].customer == two[1].customer) {
        assert!(two[0].number < two[1].number && first(&two[0].id) < first(&two[1].id), "{two:?}");
    }
    for event in &feed {
        let body: Value = serde_json::from_str(&bodies[&event.id])?;
        assert_eq!((body["type"].as_str(), body["data"].to_string()), (Some(&*event.r#type), event.data.clone()));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_that_is_always_rejected_is_set_aside() -> anyhow::Result<()> {
    let shop = Shop::open(1, 1, json!({ "steps": [] })).await?;
    for url in ["https://169.254.169.254/", "https://10.0.0.1/", "https://[::1]/", "http://93.184.216.34/"] {
        let request = PutEndpointRequest { name: "bad".into(), url: url.into(), ..Default::default() };
        assert!(shop.client.put_endpoint(request.clone()).await.is_err(), "{url}");
        assert!(shop.client.put_endpoint(PutEndpointRequest { off: true, ..request }).await.is_err(), "{url}");
    }
    let [name, url, customer] = ["typo", "http://127.0.0.1:9/", "c00"].map(String::from);
    let refused = shop.client.put_endpoint(PutEndpointRequest { name, url, customer, ..Default::default() }).await;
    assert!(refused.expect_err("there is no such customer").to_string().contains("c00"));

    let inbox = receiver(&shop, |body| if body.contains("bill.issued") { 400 } else { 200 }).await?;
    shop.bill(1).await?;
    shop.run("payments receive --customer c0 --amount 10 --reference cash").await?;
    eventually("the events behind it", async || {
        shop.clock.pass(6 * HOUR);
        Ok((inbox.lock().taken.len() == 2).then_some(()))
    })
    .await?;
    let task = shop.client.all_work().await?.remove(0);
    assert_eq!((task.kind.as_str(), &task.subject), ("set_aside", &shop.events("bill.issued").await?[0].id));

    inbox.lock().status = |_| 200;
    shop.client.replay(ReplayRequest { name: "erp".into(), from: task.subject }).await?;
    eventually("the replay", async || Ok((inbox.lock().taken.len() == 5).then_some(()))).await?;
    assert!(shop.work().await?.is_empty());

    inbox.lock().status = |_| 410;
    shop.run("payments receive --customer c0 --amount 1 --reference more").await?;
    eventually("its end", async || Ok((shop.work().await? == ["endpoint"]).then_some(()))).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replay_adds_to_what_an_endpoint_gets_and_passes_nothing_over() -> anyhow::Result<()> {
    let shop = Shop::open(1, 1, json!({ "steps": [] })).await?;
    let receive = async |name: &str| {
        shop.clock.pass(HOUR);
        shop.run(&format!("payments receive --customer c0 --amount 1 --reference {name}")).await
    };
    receive("a").await?;
    receive("b").await?;
    shop.clock.pass(HOUR);
    let (inbox, url) = listen(|_| 200).await?;
    let endpoint = PutEndpointRequest { name: "erp".into(), url, ..Default::default() };
    shop.client.put_endpoint(PutEndpointRequest { off: true, ..endpoint.clone() }).await?;
    receive("c").await?;
    receive("d").await?;

    // Each event is a receipt. The first replay is of what still waits, the second of what is older than the endpoint.
    let ids: Vec<String> = shop.events("*").await?.into_iter().map(|own| own.id).collect();
    let unknown = ReplayRequest { name: "erp".into(), from: ids[0].replace("_1_", "_2_") };
    assert!(shop.client.replay(unknown).await.is_err());
    for (from, expected) in [(3, &[2, 3][..]), (1, &[2, 3, 1, 2, 3])] {
        shop.client.replay(ReplayRequest { name: "erp".into(), from: ids[from].clone() }).await?;
        shop.client.put_endpoint(endpoint.clone()).await?;
        eventually("webhooks", async || Ok((inbox.lock().taken.len() >= expected.len()).then_some(()))).await?;
        assert!(inbox.lock().taken.iter().map(|own| &own.0).eq(expected.iter().map(|at| &ids[*at])));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn signals_are_told_once_and_refuse_nothing() -> anyhow::Result<()> {
    let terms = json!({ "first_use": "21d", "newcomer": { "within": "30d", "may_owe": "500" } });
    let shop = Shop::open(1, 2, terms).await?;
    let signals =
        async || anyhow::Ok(shop.events("signal.*").await?.into_iter().map(|own| own.text).collect::<Vec<_>>());
    shop.run("signals watch cap --customer c0 --limit 100 --meter calls").await?;
    shop.count([("c0".to_owned(), "eu", 99), ("c1".to_owned(), "eu", 400)]).await?;

    // At 21 days of age, the entry that counts a record in another region raises the signal.
    shop.clock.go("2026-09-22");
    assert!(signals().await?.is_empty());
    shop.count([("c1".to_owned(), "ap", 101)]).await?;
    assert!(signals().await?.contains(&"c1 uses region ap for the first time".to_owned()));

    shop.count([("c0".to_owned(), "eu", 1)]).await?;
    let (counted, limit) = (Instant::now(), "c0 has used 100 of calls in 2026-09; its limit cap is 100".to_owned());
    eventually("the limit", async || Ok(signals().await?.contains(&limit).then_some(()))).await?;
    eprintln!("the limit was in the feed {:?} after its record", counted.elapsed());

    shop.run("signals watch month --customer c0 --budget 120").await?;
    shop.count([("c0".to_owned(), "eu", 1)]).await?;
    let mut all = eventually("budget and newcomer", async || {
        shop.clock.pass(HOUR / 60);
        Ok(Some(signals().await?).filter(|all| all.len() >= 4))
    })
    .await?;
    all.sort();
    assert!(
        all[0].starts_with("2026-09 costs c0 10") && all[0].ends_with("past 80 % of its budget month of 120.00"),
        "{all:?}"
    );
    assert_eq!(
        all[1..],
        [
            "2026-09 costs the newcomer c1 501.00 EUR so far; it may owe 500.00",
            &limit,
            "c1 uses region ap for the first time"
        ]
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn endpoints_that_hang_keep_nothing_from_one_that_answers() -> anyhow::Result<()> {
    let shop = Shop::open(1, 15, json!({})).await?;
    let silent = TcpListener::bind("127.0.0.1:0").await?;
    for at in 0..20 {
        let (name, url) = (format!("a{at}"), format!("http://{}/", silent.local_addr()?));
        shop.client.put_endpoint(PutEndpointRequest { name, url, ..Default::default() }).await?;
    }
    let inbox = receiver(&shop, |_| 200).await?;
    shop.add_cards(0..15, "tok").await?;
    eventually("all webhooks", async || Ok((inbox.lock().taken.len() == 15).then_some(()))).await?;
    let node = shop.cluster.node(1).expect("it runs");
    let timed_out = node.context().counts.webhooks.with_label_values(&["failed"]).get();
    assert_eq!(timed_out, 0, "all webhooks arrive before the first hanging call times out");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_endpoint_that_is_down_gets_no_flood() -> anyhow::Result<()> {
    let shop = Shop::open(1, 200, json!({})).await?;
    let (inbox, begun) = (receiver(&shop, |_| 503).await?, Instant::now());
    shop.bill(200).await?;
    eventually("failures", async || Ok((inbox.lock().calls >= 16).then_some(()))).await?;
    tokio::time::sleep(Duration::from_secs(2)).await;

    // Each shard may have 8 calls open at its 16th failure, and then makes one a second.
    let shards = shop.client.status().await?.shards.len();
    let calls = inbox.lock().calls;
    assert!(calls <= shards * (24 + begun.elapsed().as_secs() as usize), "{calls} calls of {shards} shards");

    inbox.lock().status = |_| 200;
    shop.clock.pass(HOUR);
    eventually("all webhooks", async || Ok((inbox.lock().taken.len() >= 200).then_some(()))).await
}
