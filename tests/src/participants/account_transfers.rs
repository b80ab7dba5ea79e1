//! An account that goes from one hierarchy to another in a run with whole nodes, while a producer of its own sends
//! usage of it, dies, and sends again. Whose the usage from the date on is, the move's job says in the end; till then
//! either may be. In runs for crash points its new hierarchy does not take it in at first, so that it stays till it is
//! asked for again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rand::Rng as _;
use rand::rngs::SmallRng;
use reckoner_core::account::transfer::AccountTransferDocument;
use reckoner_core::base::id::{AccountId, GroupName};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use serde_json::json;

use crate::push::document;
use crate::world::{NEXT, World, hierarchy, root};

/// The move's job.
const JOB: &str = "transfer";

/// The job of the move that comes to nothing.
const IN_VAIN: &str = "in-vain";

/// The account, and where it goes from the next cycle's first instant on.
pub fn account() -> String {
    format!("{}-n", root(1))
}

/// Where it goes.
pub fn target() -> String {
    root(2)
}

/// Whether usage of the next cycle may come, and how the account goes.
#[derive(Debug, Clone)]
pub struct TransferProgress {
    may_come: Arc<AtomicBool>,
    /// By files: between them nobody has the account, and what is refused then counts later.
    pub by_files: bool,
}

impl TransferProgress {
    pub fn new(by_files: bool) -> TransferProgress {
        TransferProgress { may_come: Arc::default(), by_files }
    }

    /// The cycle of a record.
    pub fn cycle<'c>(&self, random: &mut SmallRng, now: &'c str, next: &'c str) -> &'c str {
        if random.random_bool(0.5) && self.may_come.load(Ordering::SeqCst) { next } else { now }
    }
}

/// Moves the account, however often it has to be asked for. `quiet`: it surely moves, and not at the first attempt.
pub async fn work(world: World, going: TransferProgress, quiet: bool) -> turmoil::Result {
    world.opened().await;
    let (client, mut random) = (world.client(6), world.random(6));
    tokio::time::sleep(Duration::from_millis(random.random_range(100..3_000))).await;
    let transfer = AccountTransferDocument {
        account: AccountId::new(&account()).expect("a name"),
        from: AccountId::new(&root(1)).expect("a name"),
        to: AccountId::new(&target()).expect("a name"),
        at: format!("{NEXT}-01T00:00:00Z").parse().expect("an instant"),
        payer: None,
        group: None,
    };

    // Usage that comes first keeps the account where it is.
    let is_rash = !quiet && random.random_bool(0.3);
    if quiet {
        go_in_vain(&world, &client, &transfer).await;
    }

    // The client submits the transfer until the cluster has it, and then polls its job.
    let mut is_known = false;
    loop {
        tokio::time::sleep(Duration::from_millis(random.random_range(10..150))).await;
        if is_rash || has_ended(&client).await {
            going.may_come.store(true, Ordering::SeqCst);
        }
        if !is_known {
            let asked = client.apply(JOB, vec![document("AccountMove", json!(transfer))]).await;
            is_known = heard(&world, asked);
            continue;
        }

        // The job may fail only if usage was allowed to overtake it.
        let Ok(job) = client.job(JOB, Duration::from_millis(100)).await else { continue };
        let refusal = job.steps.iter().find_map(|step| step.refusal.as_ref());
        match (job.state.as_str(), refusal) {
            ("running", _) => continue,
            ("done", _) => {
                world.heard("the account has moved");
                world.shared.lock().oracle.reroute(&account(), NEXT, &target());
            }
            (_, Some(refusal)) if refusal.reason == "EFFECTIVE_TOO_EARLY" && is_rash => {
                world.heard("the account stays");
            }
            // The node that took the job was removed before it had copied the document.
            (_, Some(refusal)) if refusal.reason == "PRECONDITION_FAILED" => {
                is_known = false;
                continue;
            }
            _ => world.violated(format!("the account does not move: {job:?}")),
        }
        going.may_come.store(true, Ordering::SeqCst);
        return Ok(());
    }
}

/// Lets the account change hands by two files, one after the other, while its producer sends.
pub async fn by_files(world: World, going: TransferProgress) -> turmoil::Result {
    world.opened().await;
    let (client, mut random) = (world.client(6), world.random(6));
    let at = format!("{NEXT}-01");
    let leaves = hierarchy(1, Some(json!({ "id": account(), "until": at })));
    let comes = hierarchy(2, Some(json!({ "id": account(), "from": at })));
    for (job, file) in [("leaves", leaves), ("comes", comes)] {
        tokio::time::sleep(Duration::from_millis(random.random_range(100..2_000))).await;
        loop {
            tokio::time::sleep(Duration::from_millis(random.random_range(10..150))).await;
            if !heard(&world, client.apply(job, vec![document("Hierarchy", file.clone())]).await) {
                continue;
            }
            match client.job(job, Duration::from_millis(100)).await {
                Ok(job) if job.state == "done" => break,
                Ok(job) if job.state == "refused" => {
                    world.violated(format!("a file that moves an account is refused: {:?}", job.steps));
                    return Ok(());
                }
                _ => (),
            }
        }
        world.heard(job);
        going.may_come.store(true, Ordering::SeqCst);
    }
    world.shared.lock().oracle.reroute(&account(), NEXT, &target());
    Ok(())
}

/// Moves it to a group that its new hierarchy does not have: it has left by then, and has to be back.
async fn go_in_vain(world: &World, client: &Client, transfer: &AccountTransferDocument) {
    let nowhere =
        AccountTransferDocument { group: Some(GroupName::new("nowhere").expect("a name")), ..transfer.clone() };
    loop {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let asked = client.apply(IN_VAIN, vec![document("AccountMove", json!(nowhere))]).await;
        if !heard(world, asked) {
            continue;
        }
        let Ok(job) = client.job(IN_VAIN, Duration::from_millis(100)).await else { continue };
        let refusal = job.steps.iter().find_map(|step| step.refusal.as_ref());
        match (job.state.as_str(), refusal) {
            ("running", _) => continue,
            // Whoever goes on with it after a crash may only hear that it was refused.
            ("refused", Some(refusal)) if ["INVALID_DOCUMENT", "VERSION_CONFLICT"].contains(&&*refusal.reason) => break,
            _ => world.violated(format!("the account moves to a group that is not there: {job:?}")),
        }
    }
    world.heard("the account is not taken in");
    if has_ended(client).await {
        world.violated("the account was not taken in and has left");
    }
}

/// Whether somebody knows that the account leaves.
async fn has_ended(client: &Client) -> bool {
    let name = AccountId::new(&account()).expect("a name");
    let Ok(shown) = client.show_account(&name).await else { return false };
    let ends = |own: &proto::AccountMembership| own.account.as_ref().is_some_and(|account| account.until_ns.is_some());
    shown.memberships.iter().any(ends)
}

/// Whether the move was asked for: an answer that was lost is asked for again, under the same job.
fn heard(world: &World, asked: Result<proto::ApplyReply, Error>) -> bool {
    match asked {
        Ok(_) => true,
        Err(error) => {
            world.heard(&format!("the move is not asked for yet: {error}"));
            if !error.retryable() {
                world.violated(format!("the move cannot be asked for: {error}"));
            }
            false
        }
    }
}
