//! After the end of a run with whole nodes: what every node says, against what clients were told. Everything is healed
//! by then, so everything has to answer.

use std::collections::BTreeMap;
use std::time::Duration;

use reckoner_core::base::id::ShardId;
use reckoner_core::content::ContentId;
use reckoner_core::placement::slot_of;
use reckoner_raft::group::Status;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use reckoner_shard::machine::pages::issued_month::{MonthPages, ReaderMemory};
use tokio::time::timeout;

use crate::oracle::{RecordTarget, thousandths};
use crate::participants::{invoice_numbers, usage_archive};
use crate::world::{CYCLE, NEXT, ROOTS, World, root};

/// Price of a request, and of a unit of transfer, in thousandths of a dollar.
const RATE_REQUESTS: i128 = 10;
const RATE_TRANSFER: i128 = 50;

/// A hierarchy that closes by itself may have been on its way to another shard a moment ago: how often its bill is
/// looked for, and how long between two looks.
const CLOSING_LOOKS: u32 = 50;
const CLOSING_LOOK: Duration = Duration::from_millis(200);

/// How often replicas are looked at until they have applied the same: closely at first, then for as long as a replica
/// that was sent a snapshot has to take it in.
const LOOKS_SOON: u32 = 200;
const LOOKS: u32 = LOOKS_SOON + 350;

/// A snapshot is due after five seconds; those of a node are taken one after the other, and one may wait for a peer's.
const SNAPSHOTS_MAX: Duration = Duration::from_secs(30);

/// Quantities on the bills of a cycle, in thousandths.
type BilledQuantities = BTreeMap<RecordTarget, i128>;

/// After the end: what every node says against what clients were told.
pub async fn verify(world: World) -> turmoil::Result {
    let client = world.client(3);
    let mut bodies = Vec::new();
    for number in 1..=ROOTS {
        let name = root(number);
        let (hashes, billed) = verify_bills(&world, &client, &name).await;
        bodies.extend(hashes);
        verify_usage(&world, &client, &name, CYCLE, Some(&billed)).await;
        verify_usage(&world, &client, &name, NEXT, None).await;
    }
    invoice_numbers::verify(&world, &client).await;
    if let Some(store) = &world.settings.archive {
        usage_archive::verify(&world, &client, store).await;
    }
    verify_replicas(&world).await;
    verify_snapshots(&world).await;
    verify_backup_series(&world);
    verify_id_runs(&world).await;
    for machine in &world.machines {
        let Some(context) = machine.context() else { continue };
        let Some(map) = context.meta.map() else { continue };
        for (root, hash) in &bodies {
            let slot = slot_of(root);
            let Some(shard) = context.shards.get(map.shard_of(slot)) else { continue };
            // A replica serves before it has every old bill.
            let is_complete = async || shard.completeness().missing() == Some(0);
            if !world.comes_to(is_complete).await {
                world.violated(format!("{} does not get all bills of shard {}", machine.victim.name, shard.id()));
            }
            let cycle = CYCLE.parse().expect("a cycle");
            let Ok(read) = shard.view(Some(slot)).await else { continue };
            let Some(data) = read.view.slot(slot) else { continue };
            let stored = |id: &ContentId| machine.bill(id).map(Vec::from);
            let has_bill = async || {
                // Its node mends a damaged bill or page once somebody reads it.
                if machine.has_spoilt_bills() {
                    return read.view.contents_of(cycle).iter().all(|id| stored(id).is_some());
                }
                let pages = MonthPages::read(data, cycle, &stored);
                let (month, mut memory) = (pages.by_customer(), ReaderMemory::default());
                let customer = root.parse().ok().and_then(|name| read.view.root(&name).ok());
                let bills = customer.and_then(|customer| month.bills(customer)).unwrap_or_default();
                let mut bodies =
                    bills.iter().filter_map(|bill| month.bytes(bill, context.catalogues.as_ref(), &mut memory));
                bodies.any(|body| blake3::hash(&body).as_bytes() == hash)
            };
            if !world.comes_to(has_bill).await {
                world.violated(format!("{} lacks the bill of {root}", machine.victim.name));
            }
        }
    }
    Ok(())
}

/// Every replica gets every run of record ids that its shard names.
async fn verify_id_runs(world: &World) {
    for machine in &world.machines {
        for shard in machine.context().map(|context| context.shards.all()).unwrap_or_default() {
            let Ok(read) = shard.view(None).await else { continue };
            let runs: Vec<ContentId> = read.view.id_run_contents().collect();
            if !world.comes_to(async || runs.iter().all(|id| machine.bill(id).is_some())).await {
                world.violated(format!("{} lacks record ids of shard {}", machine.victim.name, shard.id()));
            }
            world.shared.lock().id_runs += if shard.leads() { runs.len() as u64 } else { 0 };
        }
    }
}

/// What a cycle holds. Of a closed one the node keeps in its archive what came in time, and shows it as `billed`.
async fn verify_usage(world: &World, client: &Client, root: &str, cycle: &str, billed: Option<&BilledQuantities>) {
    // Small pages exercise paging; late usage is summed separately.
    let mut found: BTreeMap<RecordTarget, (i128, i128)> = BTreeMap::new();
    let mut page_token = String::new();
    loop {
        let request = proto::GetUsageRequest {
            customer: root.to_owned(),
            cycle: cycle.to_owned(),
            page_token: page_token.clone(),
            page_size: 3,
            ..Default::default()
        };
        let Some(reply) = world.insist("usage", || client.usage(request.clone())).await else { return };
        for counter in reply.counters {
            let target = RecordTarget {
                root: root.to_owned(),
                cycle: cycle.to_owned(),
                account: counter.account,
                usage_type: counter.usage_type,
            };
            let amount = match thousandths(&counter.quantity) {
                Ok(amount) => amount,
                Err(words) => return world.violated(words),
            };
            let sums = found.entry(target).or_default();
            if counter.late { sums.1 += amount } else { sums.0 += amount }
        }
        page_token = reply.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }

    // The billed quantities stand in for archived counters, and must match any that remain.
    for (target, quantity) in billed.into_iter().flatten() {
        let in_time = &mut found.entry(target.clone()).or_default().0;
        if *in_time != 0 && in_time != quantity {
            world.violated(format!("{target:?} holds {in_time} after its bill charged {quantity}"));
        }
        *in_time = *quantity;
    }

    // The oracle compares the sums with what producers sent.
    let mut shared = world.shared.lock();
    let checked = shared.oracle.check_usage(root, cycle, &found);
    if let Err(words) = checked {
        shared.run.violated(words);
    }
    let word = format!("{root} {cycle} {found:?}");
    shared.run.heard(Duration::ZERO, &word);
}

/// The bills of the closed cycle: their lines are what counted in time, at the stated prices.
async fn verify_bills(world: &World, client: &Client, root: &str) -> (Vec<(String, [u8; 32])>, BilledQuantities) {
    let request = proto::ShowBillsRequest { customer: root.to_owned(), cycle: CYCLE.to_owned(), ..Default::default() };
    let mut bodies = Vec::new();
    let mut billed = BilledQuantities::new();

    // The close may still be running, so the check waits for bills that the oracle expects.
    let mut reply = proto::BillsReply::default();
    for _ in 0..CLOSING_LOOKS {
        let asked = world.insist("bills", || async {
            match client.bills(request.clone()).await {
                // Nothing was used in time, so there is nothing to bill; the oracle knows better if that is not so.
                Err(Error::Refused { code, .. }) if code == "NOT_FOUND" => Ok(Default::default()),
                other => other,
            }
        });
        let Some(answer) = asked.await else { return (bodies, billed) };
        reply = answer;
        let is_owed = world.shared.lock().oracle.check_billed(root, CYCLE, &billed).is_err();
        if !reply.bills.is_empty() || !is_owed {
            break;
        }
        tokio::time::sleep(CLOSING_LOOK).await;
    }

    // A bill must have the same hash whenever it is read.
    let mut total = 0;
    for bill in &reply.bills {
        let Some(detail) = &bill.detail else {
            world.violated(format!("a bill of {root} has no detail"));
            continue;
        };
        let mut shared = world.shared.lock();
        let seen = shared.oracle.bill(root, &detail.cycle, &detail.payer, &bill.body_hash);
        if let Err(words) = seen {
            shared.run.violated(words);
        }
        drop(shared);
        if let Ok(hash) = bill.body_hash[..].try_into() {
            bodies.push((root.to_owned(), hash));
        }

        // Its total must equal its quantities at the known rates.
        for line in detail.lines.iter().filter(|line| line.kind == "usage") {
            let target = RecordTarget {
                root: root.to_owned(),
                cycle: CYCLE.to_owned(),
                account: line.account.clone(),
                usage_type: line.usage_type.clone(),
            };
            match thousandths(line.quantity.as_deref().unwrap_or("0")) {
                Ok(quantity) => *billed.entry(target).or_default() += quantity,
                Err(words) => world.violated(words),
            }
        }
        let expected: i128 = billed
            .iter()
            .map(|(target, quantity)| {
                quantity * if target.usage_type == "requests" { RATE_REQUESTS } else { RATE_TRANSFER }
            })
            .sum();
        total += expected;
        // The total has up to six decimals: thousandths of a unit at thousandths of a dollar.
        let stated = millionths(&detail.total);
        if stated != Some(total) {
            world.violated(format!("the bill of {root} totals {}, its usage costs {total} millionths", detail.total));
        }
    }

    // The billed quantities must match the usage that counted in time.
    let shared = world.shared.lock();
    let checked = shared.oracle.check_billed(root, CYCLE, &billed);
    drop(shared);
    world.check(checked);
    (bodies, billed)
}

/// A decimal with up to six places in millionths.
pub(crate) fn millionths(decimal: &str) -> Option<i128> {
    let (whole, fraction) = decimal.split_once('.').unwrap_or((decimal, ""));
    let kept = fraction.trim_end_matches('0');
    let fraction: i128 = format!("{kept:0<6}").parse().ok()?;
    (kept.len() <= 6).then_some(whole.parse::<i128>().ok()? * 1_000_000 + fraction)
}

/// A forgotten number would make the cluster take its own backup for that of a copy.
fn verify_backup_series(world: &World) {
    let acknowledged = world.machines.iter().map(|machine| *machine.last_backup.lock()).max();
    let numbers =
        world.machines.iter().filter_map(|machine| Some(machine.context()?.meta.state().backup_series()?.number));
    let stored = numbers.max().unwrap_or_default();
    if Some(stored) < acknowledged {
        world.violated(format!("the backup series is at {stored}, but {acknowledged:?} was acknowledged"));
    }
}

/// Every group takes a snapshot of what it has applied before long, so that its log can be purged.
async fn verify_snapshots(world: &World) {
    for machine in &world.machines {
        let Some(context) = machine.context() else { continue };
        for group in context.host.groups() {
            let (id, applied) = (group.id(), group.status().applied.map(|at| at.index));
            // The node may end in that very snapshot: whichever process runs is asked.
            let status = || Some(machine.context()?.host.find(id)?.status());
            let is_kept = |status: Status| status.snapshot.map(|at| at.index) >= applied;
            let waiting = async {
                while !status().is_some_and(is_kept) {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            };
            if timeout(SNAPSHOTS_MAX, waiting).await.is_err() {
                let (node, status) = (&machine.victim.name, status());
                world.violated(format!("{node} took no snapshot of group {id} in {SNAPSHOTS_MAX:?}: {status:?}"));
            }
        }
    }
}

/// All replicas of a shard, once they have applied the same, have the same state.
pub(crate) async fn verify_replicas(world: &World) {
    let maps = world.machines.iter().filter_map(|machine| machine.context()?.meta.map());
    let newest = maps.max_by_key(|map| map.epoch);
    for ShardId(shard) in newest.map(|map| map.shards()).unwrap_or_default() {
        let mut same = false;
        let mut seen = String::new();
        for look in 0..LOOKS {
            let applied = |shards: &[reckoner_cluster::replica::shard::Shard]| -> Vec<Option<u64>> {
                shards.iter().map(|shard| shard.group().status().applied.map(|at| at.index)).collect()
            };
            let shards: Vec<_> =
                world.machines.iter().filter_map(|machine| machine.context()?.shards.get(ShardId(shard))).collect();
            let before = applied(&shards);
            let mut hashes = Vec::new();
            for shard in &shards {
                hashes.push(shard.hash().await.map(|(_, hash)| hash).ok());
            }

            // Hashes are comparable only while all replicas rest at one entry and have all acknowledged ones.
            let (floor, replicas) = {
                let shared = world.shared.lock();
                (shared.oracle.floor(shard), shared.replicas)
            };
            seen = format!("{before:?} of {replicas} replicas, {floor} acknowledged");
            let equal = before.windows(2).all(|pair| pair[0] == pair[1]) && before == applied(&shards);
            if equal && shards.len() as u64 == replicas && before[0] >= Some(floor) {
                let differ = hashes.iter().any(|hash| hash.is_none() || *hash != hashes[0]);
                if differ {
                    world.violated(format!("replicas of shard {shard} differ at entry {:?}: {hashes:?}", before[0]));
                }
                world.heard(&format!("shard {shard} at {:?} {:?}", before[0], hashes[0]));
                same = true;
                break;
            }

            // Lagging replicas get time to catch up.
            let is_soon = look < LOOKS_SOON;
            tokio::time::sleep(if is_soon { Duration::from_millis(50) } else { Duration::from_secs(1) }).await;
        }

        if !same {
            world.violated(format!("replicas of shard {shard} do not come to the same entry: {seen}"));
        }
    }
}
