//! `reckoner demo --stay`: three nodes in one process live through some months of a town of customers. Then they go on
//! in the present, for people to look at in the console. Nothing is kept afterwards.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use reckoner_core::base::time::{CycleId, DAY, HOUR, SECOND, Timestamp};
use reckoner_core::usage::segment::BATCH_RECORDS_MAX;
use reckoner_files::documents::{JOB_DOCUMENTS_MAX, SourceDocument, join_plans, read_source};
use reckoner_files::source::finding::Source;
use reckoner_integrations::sandbox::{self, SandboxArguments};
use reckoner_runtime::clock::{Clock, SystemClock};
use reckoner_runtime::config::Config;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CreateSessionRequest, CreateTokenRequest, PushRowsRequest, UsageRow, VerdictKind};
use reckoner_server::local::{LocalCluster, LocalConfig};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::screen::Screen;
use super::town::{self, Customer};
use super::{payments, records};

const NODES: u64 = 3;
const SHARDS: u32 = 4;

/// Months that are closed. The one after them is left for the visitor to close, and the next one runs.
const CLOSED_MONTHS: usize = 3;

const PRODUCER: &str = "town";

/// How long one step of the town's history may take. On a busy machine calls time out and leaders change, so each step
/// is idempotent and is repeated until then.
const STEP_TIMEOUT: Duration = Duration::from_secs(600);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// How long one call waits for a job; less than the client allows an attempt.
const JOB_WAIT: Duration = Duration::from_secs(5);

/// Every second a tenth of the customers use a part of what they use a day, and now and then a record has a mistake.
const LIVE_INTERVAL: Duration = Duration::from_secs(1);
const LIVE_PARTS: u64 = 2_000;
const MISTAKE_ROUNDS: u64 = 30;

/// The system's clock less so many nanoseconds, so that old bills have the dates of then.
struct EarlierClock(AtomicI64);

impl Clock for EarlierClock {
    fn now(&self) -> Timestamp {
        Timestamp(SystemClock.now().0 - self.0.load(Ordering::SeqCst))
    }
}

impl EarlierClock {
    fn set(&self, now: Timestamp) {
        self.0.store((SystemClock.now().0 - now.0).max(0), Ordering::SeqCst);
    }
}

/// Runs the town of so many customers until `end`. The console is at `listen`, or at a free port on loopback.
pub async fn stay(listen: Option<SocketAddr>, customers: u32, end: impl Future<Output = ()>) -> Result<()> {
    let (screen, today) = (Screen::new(), SystemClock.now());
    let first = (0..=CLOSED_MONTHS).fold(today.cycle(), |cycle, _| cycle.previous());
    let clock = Arc::new(EarlierClock(AtomicI64::new(today.0 - first.start().0)));
    let town: Vec<Customer> = (0..customers).map(|number| Customer::new(number, first)).collect();

    screen.step(&format!("Start {NODES} nodes in this process"));
    let (folder, seconds) = (tempfile::tempdir()?, clock.clone());
    let (loopback, book) = (SocketAddr::from(([127, 0, 0, 1], 0)), folder.path().join("payments.jsonl"));
    let arguments = SandboxArguments { listen: loopback, book, faults: Default::default() };
    let provider =
        sandbox::start(arguments, Arc::new(move || seconds.now().0 / SECOND)).await.map_err(anyhow::Error::msg)?;
    let payment_provider = Some(format!("http://{}", provider.address()));
    // Visitors on other machines cannot reach the sandbox's card page.
    let payment_provider_pages = listen.is_none_or(|address| address.ip().is_loopback());
    let settings =
        Config { console_name: "demo".to_owned(), payment_provider, payment_provider_pages, ..Config::default() };
    let config = LocalConfig {
        nodes: NODES,
        shards: SHARDS,
        clock: Some(clock.clone()),
        listen,
        ready_timeout: STEP_TIMEOUT,
        settings,
        ..LocalConfig::default()
    };
    let mut cluster = LocalCluster::start(config).await?;
    let (client, (switch, runs)) = (cluster.client(), watch::channel(true));
    for node in cluster.running() {
        node.context().demo_node.get_or_init(|| (NODES, switch.clone()));
    }

    let address = cluster.endpoints().remove(0);
    let life = async {
        repeat(|| async { records::keep_in(&client, folder.path()).await.map(Some) }).await?;
        screen.step(&format!("Sign up {customers} sample customers and a marketplace seller"));
        sign_up(&client, &town, first).await?;
        repeat(|| payments::add_profiles_and_cards(&client, &town)).await?;
        history(&screen, &client, &clock, &town, (first, today)).await?;
        let token = repeat(|| visitor(&client)).await?;
        let page = repeat(|| customer_page(&client, &town)).await?;
        anstream::println!(
            "\nThe demo runs until you press Ctrl-C. Open the console:\n\n  http://{address}/#token={token}\n"
        );
        anstream::println!("Open a customer's own page:\n\n  http://{address}{page}\n");
        anstream::println!("To use the command line:\n\n  export RECKONER_ENDPOINT={address} RECKONER_TOKEN={token}\n");
        if listen.is_some_and(|address| !address.ip().is_loopback()) {
            anstream::println!("From other machines, use https and accept the demo's self-signed certificate.\n");
        }
        live(&client, &town).await
    };
    let outcome = tokio::select! {
        outcome = life => outcome,
        outcome = switch_node(&screen, &mut cluster, runs) => outcome,
        () = end => Ok(()),
    };
    cluster.stop().await;
    outcome
}

/// Repeats a step until it gives a value. `None` and errors that a retry can cure mean that it is not done yet.
async fn repeat<T, F: Future<Output = Result<Option<T>>>>(step: impl Fn() -> F) -> Result<T> {
    let deadline = Instant::now() + STEP_TIMEOUT;
    loop {
        match step().await {
            Ok(Some(value)) => return Ok(value),
            Ok(None) => ensure!(Instant::now() < deadline, "a setup step did not finish within {STEP_TIMEOUT:?}"),
            Err(error) if Instant::now() < deadline && error.downcast_ref().is_some_and(Error::retryable) => (),
            Err(error) => return Err(error),
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn sign_up(client: &Client, town: &[Customer], first: CycleId) -> Result<()> {
    let text = |customers: &[Customer]| {
        customers.iter().flat_map(Customer::documents).map(|own| format!("---\n{own}\n")).collect()
    };
    let texts = std::iter::once(town::prices(first)).chain(town.chunks(JOB_DOCUMENTS_MAX / 2).map(text));
    for (index, text) in texts.enumerate() {
        let job = if index == 0 { "prices".to_owned() } else { format!("customers-{index}") };
        let (mut documents, findings) = read_source(&Arc::new(Source { name: job.clone(), text }));
        ensure!(findings.is_empty(), "the documents of job {job} are invalid: {findings:?}");
        join_plans(&mut documents);
        repeat(|| apply(client, &job, &documents)).await?;
    }
    Ok(())
}

/// Lives through the months up to today. Each is closed early on the sixth of the next, but the last two.
async fn history(
    screen: &Screen,
    client: &Client,
    clock: &EarlierClock,
    town: &[Customer],
    (first, today): (CycleId, Timestamp),
) -> Result<()> {
    let months =
        std::iter::successors(Some(first), |cycle| Some(cycle.next())).take_while(|cycle| *cycle <= today.cycle());
    for (index, cycle) in months.enumerate() {
        clock.set(Timestamp(cycle.end().0 + 5 * DAY + 6 * HOUR));
        let days = (cycle.start().0..cycle.end().0.min(today.0)).step_by(DAY as usize).map(Timestamp);
        let rows: Vec<UsageRow> =
            days.flat_map(|day| town.iter().flat_map(move |own| own.usage(day, 1, today))).collect();
        screen.step(&format!(
            "{cycle}: push {} usage records{}",
            rows.len(),
            if index < CLOSED_MONTHS { ", then close the billing cycle" } else { "" }
        ));
        for rows in rows.chunks(BATCH_RECORDS_MAX) {
            repeat(|| push(client, rows.to_vec())).await?;
        }
        repeat(|| payments::collect(client, town)).await?;
        if index < CLOSED_MONTHS {
            repeat(|| close(client, cycle)).await?;
        }
    }
    clock.set(SystemClock.now());
    Ok(())
}

/// Applies documents as a job; `None` while it runs.
async fn apply(client: &Client, job: &str, documents: &[SourceDocument]) -> Result<Option<()>> {
    client.apply(job, documents.iter().map(|own| own.document.wire(job)).collect()).await?;
    let reply = client.job(job, JOB_WAIT).await?;
    match reply.state.as_str() {
        "done" => Ok(Some(())),
        "refused" => bail!("job {job} was rejected: {:?}", reply.steps.iter().find(|own| own.state != "done")),
        _ => Ok(None),
    }
}

/// Closes a cycle for all customers; `None` if some are left.
async fn close(client: &Client, cycle: CycleId) -> Result<Option<()>> {
    let (mut progress, mut is_closed) = (client.close_all(cycle).await?, false);
    while let Some(step) = progress.message().await.map_err(|status| Error::from_status(&status))? {
        is_closed = step.done && step.left.is_empty();
    }
    Ok(is_closed.then_some(()))
}

/// A token that may do everything.
async fn visitor(client: &Client) -> Result<Option<String>> {
    // An attempt whose answer was lost has left a token of this name, and its text cannot be read again.
    let taken = client.list_tokens().await?.len();
    let name = if taken == 0 { "visitor".to_owned() } else { format!("visitor-{taken}") };
    let grant = client.who_am_i().await?.token.and_then(|token| token.grant);
    Ok(Some(client.create_token(CreateTokenRequest { name, grant, ..Default::default() }).await?.text))
}

/// The path of a link that allows every change for a day.
async fn customer_page(client: &Client, town: &[Customer]) -> Result<Option<String>> {
    let customer =
        town.iter().find(|customer| customer.is_self_serve()).or(town.first()).context("the town is empty")?;
    let mut request = CreateSessionRequest::default();
    (request.customer, request.minutes) = (customer.id().to_owned(), 24 * 60);
    request.allow = ["credits", "plans", "cancel", "offers", "address"].map(str::to_owned).into();
    Ok(Some(client.create_session(request).await?.path))
}

/// Never ends. What a visitor does to the cluster may cost a round, and the next one goes on.
async fn live(client: &Client, town: &[Customer]) -> Result<()> {
    for round in 0_u64.. {
        let now = SystemClock.now();
        let awake = (0..).zip(town).filter(|(number, _)| *number == 0 || number % 10 == round % 10);
        let mut rows: Vec<UsageRow> = awake.flat_map(|(_, own)| own.usage(now, LIVE_PARTS, now)).collect();
        if let Some(row) = rows.last().filter(|_| round % MISTAKE_ROUNDS == 0) {
            let mut wrong = row.clone();
            wrong.id = format!("mistake-{round}");
            match round / MISTAKE_ROUNDS % 2 {
                0 => wrong.usage_type = "reqests".to_owned(),
                _ => wrong.quantity = "0.5".to_owned(),
            }
            rows.push(wrong);
        }
        let _ = push(client, rows).await;
        sleep(LIVE_INTERVAL).await;
    }
    Ok(())
}

/// Sends records; `None` if some have to be sent again, and an error if one is rejected.
async fn push(client: &Client, rows: Vec<UsageRow>) -> Result<Option<()>> {
    let request = PushRowsRequest { producer: PRODUCER.to_owned(), rows, ..Default::default() };
    let reply = client.push_rows(request).await?;
    if let Some(verdict) = reply.verdicts.iter().find(|own| own.kind() == VerdictKind::Refused) {
        bail!("a record was rejected: {:?}", verdict.refusal);
    }
    Ok(reply.verdicts.iter().all(|own| own.kind() != VerdictKind::Retry).then_some(()))
}

/// Kills the last node and starts it again, as the console asks.
async fn switch_node(screen: &Screen, cluster: &mut LocalCluster, mut runs: watch::Receiver<bool>) -> Result<()> {
    loop {
        runs.changed().await.context("the nodes have stopped")?;
        if *runs.borrow_and_update() {
            cluster.restart(NODES).await?;
            screen.event(&format!("restarted node {NODES}"));
        } else {
            cluster.kill(NODES).await;
            screen.event(&format!("killed node {NODES}"));
        }
    }
}
