//! Removes the properties of erased customers from the files of the usage archive. Their rows stay, so sums still hold.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::placement::slot_of;
use reckoner_files::archive::{Archive, FileName, without_properties};
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{OutboxRequest, RequestErasureRequest};
use reckoner_sdk::error::Error;
use reckoner_shard::machine::records::ArchiveCommand;
use tokio::time::{sleep, timeout};

use super::{location, outboxes};
use crate::metadata::usage_archive::ArchiveSetting;
use crate::peers::calls::{self, CALL_TIMEOUT, READ_PATIENCE};
use crate::routing::context::Context;
use crate::routing::shard_client;

/// The customers of one `Erased` command.
const CUSTOMERS_PER_COMMAND: usize = 1_024;

/// How long `customers erase` waits for the files. A small archive is done by then.
const CALLER_PATIENCE: Duration = Duration::from_secs(2);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Customers by slot.
pub struct ErasedCustomers(BTreeMap<u16, Vec<AccountId>>);

impl ErasedCustomers {
    pub fn new<'a>(names: impl Iterator<Item = &'a String>) -> ErasedCustomers {
        let mut by_slot: BTreeMap<u16, Vec<AccountId>> = BTreeMap::new();
        for customer in accounts(names) {
            by_slot.entry(slot_of(customer.as_str()).0).or_default().push(customer);
        }
        ErasedCustomers(by_slot)
    }

    fn of_file(&self, name: &FileName) -> Vec<AccountId> {
        let of_slots = self.0.iter().filter(|(slot, _)| (name.slots.first..=name.slots.last).contains(slot));
        of_slots.flat_map(|(_, customers)| customers).cloned().collect()
    }

    /// The file without their properties, or `None` if it has none.
    pub async fn strip(&self, context: &Context, name: &FileName, file: Bytes) -> Result<Option<Bytes>, Error> {
        let customers = self.of_file(name);
        if customers.is_empty() {
            return Ok(None);
        }
        let stripped = context.offload().run(move || without_properties(&file, &customers)).await;
        stripped.map_err(|error| Error::invalid(format!("{name}: {error}")))
    }

    /// Rewrites a file of the archive if it has their properties.
    pub async fn erase_in(&self, context: &Context, archive: &Archive, name: &FileName) -> Result<(), Error> {
        let customers = self.of_file(name);
        if customers.is_empty() || !archive.may_hold(name, &customers).await? {
            return Ok(());
        }
        let Some(file) = archive.get(name).await? else { return Ok(()) };
        let Some(stripped) = self.strip(context, name, file).await? else { return Ok(()) };
        // A deposed leader must not overwrite a version from which its successor has erased more.
        let leads = context.meta.group().read_barrier(READ_PATIENCE).await;
        leads.map_err(|error| Error::unavailable(error.to_string()))?;
        archive.replace(name, stripped).await
    }
}

fn accounts<'a>(names: impl Iterator<Item = &'a String>) -> impl Iterator<Item = AccountId> {
    names.filter_map(|name| AccountId::new(name).ok())
}

/// Wakes the leader of the metadata group, so that it need not poll the shards. The shard's leader repeats a failed
/// call.
pub async fn request(context: &Context) {
    if context.meta.leads() {
        return context.usage_archive.erasure_requests.notify_one();
    }
    if let Some(channel) = context.meta.leader().and_then(|(_, address)| calls::channel(context, &address).ok()) {
        let _ = timeout(CALL_TIMEOUT, channel.unary(internal::REQUEST_ERASURE, RequestErasureRequest {})).await;
    }
}

/// Starts the erasure of a customer that was just erased in its shard, and waits a moment for it.
pub async fn expedite(context: &Arc<Context>, customer: &AccountId) {
    let shard = shard_client::shard_of(context, slot_of(customer.as_str()));
    let (Ok(shard), Ok(_)) = (shard, location::own_setting(context)) else { return };
    let completion = async {
        request(context).await;
        while let Ok(outbox) = outboxes::ask(context, shard, OutboxRequest::default()).await
            && outbox.erasures.iter().any(|pending| pending == customer.as_str())
        {
            sleep(POLL_INTERVAL).await;
        }
    };
    let _ = timeout(CALLER_PATIENCE, completion).await;
}

/// Completes the erasures that are pending in any shard.
pub async fn run(context: &Arc<Context>, setting: &ArchiveSetting) -> Result<(), String> {
    let mut pending = outboxes::ask_all(context, OutboxRequest::default()).await?;
    pending.retain(|outbox| !outbox.erasures.is_empty());
    if pending.is_empty() {
        return Ok(());
    }
    // Any shard that once had a customer's slot may hold its rows. Later rows have no properties.
    outboxes::publish_all(context).await?;

    let archive = location::open_checked(context, setting).await?;
    let customers = ErasedCustomers::new(pending.iter().flat_map(|outbox| &outbox.erasures));
    erase_everywhere(context, &archive, &customers).await.map_err(|error| error.to_string())?;

    for outbox in &pending {
        for some in outbox.erasures.chunks(CUSTOMERS_PER_COMMAND) {
            let command = ArchiveCommand::Erased { customers: accounts(some.iter()).collect() };
            outboxes::execute(context, ShardId(outbox.shard), command).await.map_err(|error| error.words().1)?;
        }
    }
    Ok(())
}

/// One damaged file does not keep the properties in the others.
async fn erase_everywhere(context: &Context, archive: &Archive, customers: &ErasedCustomers) -> Result<(), Error> {
    let mut result = Ok(());
    for cycle in archive.cycles().await? {
        for (name, _) in archive.list(cycle).await? {
            match customers.erase_in(context, archive, &name).await {
                Err(error) if error.retryable() => return Err(error),
                of_file => result = result.and(of_file),
            }
        }
    }
    result
}
