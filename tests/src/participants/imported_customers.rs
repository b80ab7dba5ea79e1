//! In a run with whole nodes: customers that come as rows while the storm goes on, use something, and are closed by
//! slot, some by their grace and some by a bill run. Usage that comes late makes exceptions of some. In the end the
//! bills of each have charged every request once, at its standard contract's price, and are numbered without a gap.

use std::time::Duration;

use rand::Rng as _;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_core::usage::record::UsageRecord;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CustomerRow, ImportRequest, PushRowsRequest, ShowBillsRequest, VerdictKind};
use reckoner_sdk::wire::usage::row;
use tokio::time::sleep;

use super::producers::draw_row;
use crate::oracle::thousandths;
use crate::world::{CYCLE, World};

/// The name of its machine, and of its producer.
pub const NAME: &str = "importer";

/// The number of its client and random numbers.
const NUMBER: u64 = 79;

/// Even ones close by themselves, odd ones when told. Only the first four get usage once the cycle has ended.
pub(crate) const CUSTOMERS: usize = 6;

/// A request costs a cent, and half of that is taken off.
const CONTRACT: &str = "name: half\nclauses: [{id: half, mechanism: percent, kind: cross_service, percent: '50'}]";
const THOUSANDTHS_A_REQUEST: i128 = 5;

/// Imports, pushes until the storm is over, and checks the bills.
pub async fn work(world: World) -> turmoil::Result {
    world.opened().await;
    let (client, mut random) = (world.client(NUMBER), world.random(NUMBER));
    let cycle: CycleId = CYCLE.parse()?;
    for (first, close) in [(0, "automatic"), (1, "manual")] {
        let request = import_of((first..CUSTOMERS).step_by(2), close);
        let reply = insist(async || client.import(request.clone()).await).await?;
        world.check((reply.refused == 0).then_some(()).ok_or_else(|| format!("an import is refused: {reply:?}")));
    }

    let (mut requests, mut is_closed) = ([0; CUSTOMERS], false);
    for id in 0.. {
        let is_over = world.now() >= cycle.end();
        let (customer, quantity) =
            (random.random_range(0..if is_over { 4 } else { CUSTOMERS }), random.random_range(1..100));
        let mut record = UsageRecord { id: id.to_string(), start: cycle.start(), end: None, ..draw_row(&mut random).0 };
        (record.account, record.usage_type) = (name(customer), "requests".into());
        record.quantity = (2 * quantity).to_string().parse()?;
        push(&client, &record).await?;
        requests[customer] += 2 * quantity;

        if is_over && !is_closed {
            is_closed = close_all(&client, cycle).await == Ok(true);
        }
        if !world.stormy() && is_closed {
            break;
        }
        sleep(Duration::from_millis(random.random_range(0..1_000))).await;
    }

    for (customer, requests) in requests.into_iter().enumerate() {
        world.check(check_bills(&world, &client, &name(customer), requests).await);
    }
    Ok(())
}

pub(crate) fn name(customer: usize) -> AccountId {
    AccountId::new(&format!("row{customer}")).expect("a name")
}

fn import_of(customers: impl Iterator<Item = usize>, close: &str) -> ImportRequest {
    let row = |own| CustomerRow { customer: name(own).to_string(), contract: "half".into(), ..CustomerRow::default() };
    ImportRequest {
        catalogue: "simulated".into(),
        since: format!("{CYCLE}-01"),
        close: close.into(),
        grace: "0h".into(),
        contracts: vec![CONTRACT.into()],
        rows: customers.map(row).collect(),
    }
}

/// Sends a record until it counts.
pub(crate) async fn push(client: &Client, record: &UsageRecord) -> turmoil::Result {
    let request = PushRowsRequest { producer: NAME.to_owned(), epoch: None, rows: vec![row(record, 0)] };
    loop {
        let verdict = insist(async || client.push_rows(request.clone()).await).await?.verdicts.remove(0);
        match verdict.kind() {
            VerdictKind::Accepted | VerdictKind::Late | VerdictKind::Duplicate => return Ok(()),
            VerdictKind::Retry | VerdictKind::Unspecified => sleep(Duration::from_millis(100)).await,
            VerdictKind::Refused => return Err(format!("usage of {} is refused: {verdict:?}", record.account).into()),
        }
    }
}

/// Whether a bill run has left nobody behind. One that takes long is given up, and the next goes on.
pub(crate) async fn close_all(client: &Client, cycle: CycleId) -> Result<bool, ()> {
    let run = async {
        let mut progress = client.close_all(cycle).await.map_err(drop)?;
        while let Some(told) = progress.message().await.map_err(drop)? {
            if told.done {
                return Ok(told.issued == told.customers);
            }
        }
        Ok(false)
    };
    tokio::time::timeout(Duration::from_secs(2), run).await.map_err(drop)?
}

async fn check_bills(world: &World, client: &Client, customer: &AccountId, requests: i128) -> Result<(), String> {
    let cycle = CYCLE.parse().expect("a cycle");
    let failed = |error: Error| format!("the bills of {customer}: {error}");
    while insist(async || client.issue(customer, cycle).await).await.map_err(failed)?.state != "issued" {}
    let request = ShowBillsRequest { customer: customer.to_string(), cycle: CYCLE.to_owned(), ..Default::default() };
    let bills = match insist(async || client.bills(request.clone()).await).await {
        Err(Error::Refused { code, .. }) if code == "NOT_FOUND" => Vec::new(),
        answer => answer.map_err(failed)?.bills,
    };

    let mut charged = 0;
    for (number, bill) in (1..).zip(&bills) {
        world.heard(&format!("{} {:?}", bill.number, bill.body_hash));
        if bill.number != format!("{customer}-{number:04}") {
            return Err(format!("bill {number} of {customer} is {}", bill.number));
        }
        charged += thousandths(&bill.detail.as_ref().ok_or("a bill has no detail")?.payable)?;
    }
    world.shared.lock().run.checked += 1;
    let expected = requests * THOUSANDTHS_A_REQUEST;
    (charged == expected).then_some(()).ok_or_else(|| format!("{customer} is charged {charged}, not {expected}"))
}

/// Repeats a call until it is answered for good.
pub(crate) async fn insist<T>(call: impl AsyncFn() -> Result<T, Error>) -> Result<T, Error> {
    loop {
        match call().await {
            Err(error) if error.retryable() => sleep(Duration::from_millis(100)).await,
            answer => return answer,
        }
    }
}
