//! A cluster that sells one thing in euros on terms of payment, with a sandbox as its provider and a clock that tests
//! turn. A call costs 1.00, and September 2026 is the first cycle.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_files::backup::take::{BackupEvent, take};
use reckoner_integrations::sandbox::{self, Faults, Sandbox, SandboxArguments};
use reckoner_runtime::clock::{Clock, SystemClock};
use reckoner_runtime::config::Config;
use reckoner_runtime::datadir::DataDir;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{Event, ListEventsRequest, ListPayersRequest, Payer, PutInstrumentRequest};
use reckoner_server::local::{self, LocalCluster, LocalConfig};
use reckoner_server::node::{Node, listen};
use reckoner_server::offline::restore::restore;
use reckoner_server::start::environment::Environment;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cli::reckoner;
use crate::push::document;

const PATIENCE: Duration = Duration::from_secs(90);

/// Runs like the system's, from wherever it was set.
#[derive(Default)]
pub struct TurnedClock(AtomicI64);

pub struct Shop {
    pub cluster: LocalCluster,
    pub client: Client,
    pub sandbox: Sandbox,
    pub clock: Arc<TurnedClock>,
    pub settings: Config,
    pub folder: TempDir,
    /// The one node of the cluster that has taken the first one's place.
    restored: Option<Node>,
}

impl Clock for TurnedClock {
    fn now(&self) -> Timestamp {
        Timestamp(SystemClock.now().0 + self.0.load(Ordering::SeqCst))
    }
}

impl TurnedClock {
    /// Sets it to noon of a day.
    pub fn go(&self, day: &str) {
        let noon: Timestamp = format!("{day}T12:00:00Z").parse().expect("a day");
        self.0.store(noon.0 - SystemClock.now().0, Ordering::SeqCst);
    }

    pub fn pass(&self, nanoseconds: i64) {
        self.0.fetch_add(nanoseconds, Ordering::SeqCst);
    }
}

/// Asks until there is an answer.
pub async fn eventually<T>(what: &str, ask: impl AsyncFn() -> anyhow::Result<Option<T>>) -> anyhow::Result<T> {
    let begun = Instant::now();
    loop {
        let answer = ask().await;
        match answer {
            Ok(Some(found)) => return Ok(found),
            _ if begun.elapsed() < PATIENCE => tokio::time::sleep(Duration::from_millis(20)).await,
            _ => return answer?.with_context(|| format!("{what} did not come to be")),
        }
    }
}

impl Shop {
    /// Opens on 20 September with customers `c0`, `c1` and so on, which come as rows. `terms` add to the standard ones.
    pub async fn open(nodes: u64, customers: usize, terms: Value) -> anyhow::Result<Shop> {
        let (folder, clock) = (tempfile::tempdir()?, Arc::new(TurnedClock::default()));
        clock.go("2026-09-20");
        let (book, seconds) = (folder.path().join("book.jsonl"), clock.clone());
        let arguments = SandboxArguments { listen: "127.0.0.1:0".parse()?, book, faults: Faults::default() };
        let sandbox =
            sandbox::start(arguments, Arc::new(move || seconds.now().0 / SECOND)).await.map_err(anyhow::Error::msg)?;
        let settings = Config {
            payment_provider: Some(format!("http://{}", sandbox.address())),
            webhook_networks: vec!["127.0.0.0/8".to_owned()],
            cycle_interval_ms: 50,
            ..Config::default()
        };
        let config =
            LocalConfig { nodes, clock: Some(clock.clone()), settings: settings.clone(), ..LocalConfig::default() };
        let cluster = LocalCluster::start(config).await?;
        let shop = Shop { client: cluster.client(), cluster, sandbox, clock, settings, folder, restored: None };

        let mut standard = json!({
            "name": "standard", "retry": ["3d", "15d"],
            "steps": [{ "id": "reminded", "after": "4d" }, { "id": "suspended", "after": "16d", "least": "7d" }],
        });
        standard.as_object_mut().context("an object")?.extend(terms.as_object().cloned().unwrap_or_default());
        let catalogue = json!({
            "kind": "Catalogue", "name": "shop", "currency": "EUR", "effective": "2026-09", "terms": [standard],
            "plans": [{
                "kind": "Plan", "name": "pro", "catalogue": "shop", "effective": "2026-09-01",
                "fees": [{ "id": "base", "amount": "30", "period": "month", "in": "advance" }],
            }],
            "issuer": { "name": "Shop", "payment_days": 14 },
            "meters": [{ "id": "calls", "service": "api", "usage_type": "calls" }],
            "skus": [{ "id": "calls", "match": { "service": "api" }, "unit": "calls", "rate": "1" }],
        });
        shop.client.apply("shop", vec![document("Catalogue", catalogue)]).await?;
        ensure!(shop.client.job("shop", PATIENCE).await?.state == "done");
        let rows: String = (0..customers).map(|at| format!("c{at},2026-09-01\n")).collect();
        shop.run(&format!(
            "accounts import {} --catalogue shop --close manual",
            shop.file("customers.csv", &format!("customer,since\n{rows}"))?
        ))
        .await?;
        Ok(shop)
    }

    pub async fn back_up(&self) -> anyhow::Result<()> {
        take(&self.client, &self.folder.path().join("backup"), PATIENCE, &mut |_: BackupEvent| ()).await?;
        Ok(())
    }

    /// Kills a cluster of one node, and goes on with its backup.
    pub async fn restore(&mut self) -> anyhow::Result<()> {
        self.cluster.kill(1).await;
        let listener = listen(&Config { listen: "127.0.0.1:0".into(), ..Config::default() }, &local::secret()).await?;
        let (data_dir, listen) = (self.folder.path().join("restored"), listener.address.to_string());
        restore(&self.folder.path().join("backup"), &data_dir, &listen, &mut |_| ())?;

        let (data, clock) = (DataDir::open(&data_dir)?, self.clock.clone());
        let config = Config { data_dir, listen, ..self.settings.clone() };
        let node = Node::open_in(config, local::secret(), data, listener, |own| Environment { clock, ..own }).await?;
        node.ready(PATIENCE).await?;
        self.client = Client::connect(&[node.address().to_owned()], local::administrator()).await?;
        self.restored = Some(node);
        Ok(())
    }

    /// Writes a file, and answers its path.
    pub fn file(&self, name: &str, text: &str) -> anyhow::Result<String> {
        let path = self.folder.path().join(name);
        std::fs::write(&path, text)?;
        Ok(path.display().to_string())
    }

    /// Runs a command line that has to succeed.
    pub async fn run(&self, line: &str) -> anyhow::Result<()> {
        let restored = self.restored.as_ref().map(|node| node.address().to_owned());
        let exit = reckoner(&restored.unwrap_or_else(|| self.cluster.endpoints().join(",")), line).await;
        ensure!(exit as u8 == 0, "{line}: {exit:?}");
        Ok(())
    }

    /// Counts calls of now: customer, region and how many.
    pub async fn count(&self, calls: impl IntoIterator<Item = (String, &str, usize)>) -> anyhow::Result<()> {
        let now = self.clock.now();
        let line = |(account, region, quantity): (String, &str, usize)| {
            let id = format!("{account}-{}", now.0);
            let record = json!({ "id": id, "account": account, "service": "api", "usage_type": "calls", "region": region,
                "quantity": quantity.to_string(), "start": now });
            format!("{record}\n")
        };
        let lines: String = calls.into_iter().map(line).collect();
        self.run(&format!("usage push -f {}", self.file(&format!("{}.jsonl", now.0), &lines)?)).await
    }

    /// Bills September on 3 October, due on the 17th: 10.00 for `c0`, 11.00 for `c1`, and so on.
    pub async fn bill(&self, customers: usize) -> anyhow::Result<()> {
        self.count((0..customers).map(|at| (format!("c{at}"), "eu", 10 + at))).await?;
        self.clock.go("2026-10-03");
        self.run("cycles close --all --cycle 2026-09").await
    }

    /// Gives these customers a card each.
    pub async fn add_cards(&self, customers: impl Iterator<Item = usize>, token: &str) -> anyhow::Result<()> {
        let put = |at: usize| {
            let (customer, name, kind) = (format!("c{at}"), token.to_owned(), "card".to_owned());
            self.client.put_instrument(PutInstrumentRequest {
                customer,
                name,
                kind,
                token: token.into(),
                ..Default::default()
            })
        };
        stream::iter(customers).map(put).buffer_unordered(64).try_collect::<Vec<_>>().await?;
        Ok(())
    }

    pub async fn payer(&self, customer: &str) -> anyhow::Result<Payer> {
        let request = ListPayersRequest { customer: customer.to_owned(), ..ListPayersRequest::default() };
        self.client.list_payers(request).await?.payers.pop().context("a payer")
    }

    /// How many payments of a customer some running node has in memory.
    pub async fn payments_in_memory(&self, customer: &str) -> anyhow::Result<usize> {
        let (root, context) = (customer.parse()?, self.cluster.running().next().context("a node")?.context());
        let shard = context.meta.map().and_then(|map| context.shards.get(map.shard_of(slot_of(customer))));
        let view = shard.context("a replica")?.view(None).await?.view;
        let payers = view.payers(&root, None, (context.catalogues.as_ref(), self.clock.now()))?;
        Ok(payers.iter().map(|own| own.payer.payments.len()).sum())
    }

    /// The kinds of all that needs a person.
    pub async fn work(&self) -> anyhow::Result<Vec<String>> {
        Ok(self.client.all_work().await?.into_iter().map(|task| task.kind).collect())
    }

    pub async fn events(&self, pattern: &str) -> anyhow::Result<Vec<Event>> {
        Ok(self.client.all_events(ListEventsRequest { types: vec![pattern.to_owned()], ..Default::default() }).await?)
    }

    /// The balance of an account of the journal.
    pub async fn account(&self, name: &str) -> anyhow::Result<String> {
        let postings = self.events("*").await?.into_iter().flat_map(|event| event.postings);
        let amounts = postings.filter(|own| own.account == name).map(|own| own.amount.parse::<Money>());
        Ok(Money(amounts.collect::<Result<Vec<_>, _>>()?.iter().map(|own| own.0).sum()).to_string())
    }
}
