//! In a run with a usage archive: an operator keeps changing its setting, which makes the shards publish, and may move
//! it to another location. In the end, every counter equals its rows, and each slot has each position exactly once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::Rng as _;
use reckoner_core::base::money::{SCALE, parse_scaled};
use reckoner_core::placement::slot_of;
use reckoner_files::archive::{Archive, read_rows};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ArchiveStatus, GetUsageRequest, SetArchiveRequest, ShowArchiveRequest};
use tokio::time::sleep;

use super::imported_customers;
use crate::faults::archive_store::ArchiveStore;
use crate::world::{CYCLE, NEXT, ROOTS, World, root};

/// The name of the operator's machine.
pub const NAME: &str = "archivist";

/// The number of its client and random numbers.
const NUMBER: u64 = 110;

const FIRST_LOCATION: &str = "/first";
const SECOND_LOCATION: &str = "/second";

/// So many months that nothing expires. Each change adds one.
const KEEP_MONTHS: u32 = 100;

/// The sum at 12 decimals and the number of records, by account and meter.
type Totals = BTreeMap<(String, String), (i128, u64)>;

async fn set(client: &Client, is_moved: bool, keep_months: u32) -> Result<ArchiveStatus, Error> {
    let mut request = SetArchiveRequest::default();
    (request.location, request.keep_months) = (FIRST_LOCATION.to_owned(), Some(keep_months));
    if is_moved {
        request.copy_from = std::mem::replace(&mut request.location, SECOND_LOCATION.to_owned());
    }
    client.set_archive(request).await
}

/// Sets the archive before any usage is sent.
pub(crate) async fn set_up(world: &World, client: &Client) {
    while let Err(error) = set(client, false, KEEP_MONTHS).await {
        world.heard(&format!("no archive yet: {error}"));
        sleep(Duration::from_millis(50)).await;
    }
}

/// Half of the runs move the archive in the middle of the storm.
fn moves(world: &World) -> bool {
    world.random(NUMBER + 1).random_bool(0.5)
}

/// Changes the setting until the storm is over. A rejection is expected whenever the store fails.
pub async fn work(world: World) -> turmoil::Result {
    world.opened().await;
    let (client, mut random, mut keep_months) = (world.client(NUMBER), world.random(NUMBER), KEEP_MONTHS);
    while world.stormy() {
        sleep(Duration::from_millis(random.random_range(50..600))).await;
        let is_moved = moves(&world) && turmoil::sim_elapsed().is_some_and(|now| now > world.length / 2);
        keep_months += 1;
        let result = set(&client, is_moved, keep_months).await;
        world.heard(&format!("archive set: {:?}", result.map(|status| status.published_rows).map_err(|_| ())));
    }
    Ok(())
}

/// Compares the archive with the counters, once nobody sends usage any more.
pub(crate) async fn verify(world: &World, client: &Client, store: &ArchiveStore) {
    let is_complete = async || {
        let is_set = set(client, moves(world), KEEP_MONTHS - 1).await.is_ok();
        let status = client.show_archive(ShowArchiveRequest::default()).await;
        is_set
            && status
                .is_ok_and(|status| status.waiting_rows == 0 && status.copies.is_empty() && status.warnings.is_empty())
    };
    if !world.comes_to(is_complete).await {
        let status = client.show_archive(ShowArchiveRequest::default()).await;
        return world.violated(format!("the usage archive does not become complete: {status:?}"));
    }

    let archive = store.open(if moves(world) { SECOND_LOCATION } else { FIRST_LOCATION });
    let mut rows = match read(&archive).await {
        Ok(rows) => rows,
        Err(why) => return world.violated(why),
    };
    let imported = (0..imported_customers::CUSTOMERS).filter(|_| world.settings.bug.is_none());
    let imported = imported.map(|customer| imported_customers::name(customer).to_string());
    for customer in (1..=ROOTS).map(root).chain(imported) {
        for cycle in [CYCLE, NEXT] {
            rows.entry((customer.clone(), cycle.to_owned())).or_default();
        }
    }
    for ((customer, cycle), of_rows) in &rows {
        let Some(of_counters) = counters(world, client, customer, cycle).await else { return };
        if of_counters != *of_rows {
            world.violated(format!("{customer} has {of_counters:?} in {cycle}, but its rows add up to {of_rows:?}"));
        }
    }
    let count: u64 = rows.values().flat_map(Totals::values).map(|(_, records)| records).sum();
    world.heard(&format!("the usage archive has {count} rows"));
}

/// The totals of all rows, by customer and cycle. Fails if a slot's positions have a repeat or a gap.
async fn read(archive: &Archive) -> Result<BTreeMap<(String, String), Totals>, String> {
    let mut totals: BTreeMap<(String, String), Totals> = BTreeMap::new();
    let (mut positions, mut repeat) = (BTreeSet::new(), None);
    for cycle in archive.cycles().await.map_err(|error| error.to_string())? {
        for (name, _) in archive.list(cycle).await.map_err(|error| error.to_string())? {
            let file = archive.get(&name).await.map_err(|error| error.to_string())?.unwrap_or_default();
            let visited = read_rows(&file, cycle, |row| {
                let slot = slot_of(row.customer);
                if !positions.insert((slot.0, row.position)) || !name.slots.contains(slot) {
                    repeat = Some(format!("row {} of slot {slot} is repeated or misplaced in {name}", row.position));
                }
                let of_customer = totals.entry((row.customer.to_owned(), cycle.to_string())).or_default();
                let (sum, records) = of_customer.entry((row.account.to_owned(), row.meter.to_owned())).or_default();
                (*sum, *records) = (*sum + row.counted.unwrap_or(0), *records + 1);
            });
            visited.map_err(|error| error.to_string())?;
        }
    }
    let gap = positions.iter().find(|(slot, position)| *position > 0 && !positions.contains(&(*slot, position - 1)));
    let gap = gap.map(|(slot, position)| format!("the usage archive lacks row {} of slot {slot}", position - 1));
    repeat.or(gap).map_or(Ok(totals), Err)
}

async fn counters(world: &World, client: &Client, customer: &str, cycle: &str) -> Option<Totals> {
    let mut request = GetUsageRequest { customer: customer.to_owned(), cycle: cycle.to_owned(), ..Default::default() };
    let mut totals = Totals::new();
    loop {
        let reply = world.insist("usage", || client.usage(request.clone())).await?;
        for counter in reply.counters {
            let (sum, records) = totals.entry((counter.account, counter.meter)).or_default();
            (*sum, *records) =
                (*sum + parse_scaled(&counter.quantity, SCALE).expect("a decimal"), *records + counter.records);
        }
        if reply.next_page_token.is_empty() {
            return Some(totals);
        }
        request.page_token = reply.next_page_token;
    }
}
