//! Finds payers by their names as banks write them, or by their mandate ids. Neither can be hashed to a slot, because
//! banks change case, accents and punctuation, so every shard looks through its payers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::try_join_all;
use reckoner_core::base::id::{AccountId, ShardId, Slot};
use reckoner_core::placement::SLOTS;
use reckoner_ledger::bank::sepa::{respelling, transliterate};
use reckoner_ledger::cash::instrument::{Instrument, InstrumentState, Means};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{FindPayersReply, FindPayersRequest, PayerMandate, PayerName};
use reckoner_runtime::workers;

use super::context::Context;
use super::shard_client::{self, Freshness};

/// Keys of one request, which keeps it under a few megabytes.
const KEYS_MAX: usize = 20_000;

/// Customers and their payers, by each key of the payer.
pub type PayersByKey = BTreeMap<String, BTreeSet<(AccountId, AccountId)>>;

/// A name in lower case, with the letters that SEPA has, and with one hyphen between its words.
pub fn name_key(name: &str) -> String {
    let mut key = String::with_capacity(name.len());
    for character in name.chars() {
        match character {
            _ if character.is_ascii_alphanumeric() => key.push(character.to_ascii_lowercase()),
            _ if character.is_alphanumeric() => match transliterate(&character.to_string()).trim() {
                "" => key.extend(character.to_lowercase()),
                latin => key += &latin.to_ascii_lowercase(),
            },
            _ if key.is_empty() || key.ends_with('-') => (),
            _ => key.push('-'),
        }
    }
    key.truncate(key.trim_end_matches('-').len());
    key
}

/// The key of a name that stands before a slash and a bill's position, as in our own SEPA files.
pub fn respelled_key(name: &str) -> String {
    name_key(name) + "/"
}

/// The keys under which a payer is found. The second exists only if SEPA files cannot write its name as it is.
pub fn keys_of(payer: &str) -> impl Iterator<Item = String> {
    let respelled = std::iter::once(payer).filter_map(respelling).map(|name| respelled_key(&name));
    std::iter::once(name_key(payer)).chain(respelled)
}

pub async fn find(context: &Arc<Context>, keys: BTreeSet<String>) -> Result<PayersByKey, ApiError> {
    let mut found = PayersByKey::new();
    for keys in Vec::from_iter(keys).chunks(KEYS_MAX) {
        let replies = ask_all(context, FindPayersRequest { keys: keys.to_vec(), ..Default::default() }).await?;
        for PayerName { customer, payer } in replies.into_iter().flat_map(|own| own.payers) {
            for key in keys_of(&payer).filter(|key| keys.binary_search(key).is_ok()) {
                found.entry(key).or_default().extend(customer.parse().ok().zip(payer.parse().ok()));
            }
        }
    }
    Ok(found)
}

/// All mandates that have one of some ids, which are in upper case.
pub async fn find_mandates(context: &Arc<Context>, ids: BTreeSet<String>) -> Result<Vec<PayerMandate>, ApiError> {
    let mut found = Vec::new();
    for ids in Vec::from_iter(ids).chunks(KEYS_MAX) {
        let replies = ask_all(context, FindPayersRequest { mandates: ids.to_vec(), ..Default::default() }).await?;
        found.extend(replies.into_iter().flat_map(|reply| reply.mandates));
    }
    Ok(found)
}

async fn ask_all(context: &Arc<Context>, request: FindPayersRequest) -> Result<Vec<FindPayersReply>, ApiError> {
    let ask = |shard: ShardId| {
        let request = FindPayersRequest { shard: shard.0, ..request.clone() };
        async move {
            match context.shards.get(shard) {
                Some(_) => here(context, request).await,
                None => shard_client::ask_holder(context, shard, internal::FIND_PAYERS, request).await,
            }
        }
    };
    let replies = try_join_all(shard_client::map(context)?.shards().into_iter().map(ask)).await?;
    if replies.iter().map(|own| own.slots).sum::<u32>() != u32::from(SLOTS) {
        return Err(ApiError::unavailable("payers cannot be searched while slots are moving; try again"));
    }
    Ok(replies)
}

fn mandate_of([customer, payer]: [&AccountId; 2], instrument: &Instrument) -> Option<PayerMandate> {
    let Means::Account(account) = &instrument.means else { return None };
    let (id, signed) = account.mandate.as_ref()?;
    let fingerprint = blake3::hash(format!("{} {signed} {}", account.iban, account.holder).as_bytes());
    Some(PayerMandate {
        customer: customer.to_string(),
        payer: payer.to_string(),
        id: id.to_ascii_uppercase(),
        fingerprint: fingerprint.as_bytes()[..16].to_vec().into(),
        is_new: instrument.state == InstrumentState::New,
    })
}

/// Answers for a shard that has a replica on this node.
pub async fn here(context: &Arc<Context>, request: FindPayersRequest) -> Result<FindPayersReply, ApiError> {
    let view = shard_client::read(context, ShardId(request.shard), None, Freshness::Linearizable).await?.view;
    let search = move || {
        let (keys, mut reply) = (BTreeSet::from_iter(request.keys), FindPayersReply::default());
        let ids = BTreeSet::from_iter(request.mandates);

        // Respelling every name is slow, and few statements need it.
        let forms = if keys.iter().any(|key| key.ends_with('/')) { 2 } else { usize::from(!keys.is_empty()) };
        for slot in (0..SLOTS).map(Slot).filter(|slot| view.check_owned(*slot).is_ok()) {
            reply.slots += 1;
            let Some(data) = view.slot(slot) else { continue };
            let roots = data.roots.iter().filter(|root| !root.is_deleted()).map(|root| (root.name(), root.name()));
            let others = data.books.payers(None).map(|((root, payer), _)| (data.roots[*root].name(), payer));
            let all = roots.chain(others.filter(|(root, payer)| root != payer));
            let found = all.filter(|(_, payer)| keys_of(payer.as_str()).take(forms).any(|key| keys.contains(&key)));
            reply
                .payers
                .extend(found.map(|(root, payer)| PayerName { customer: root.to_string(), payer: payer.to_string() }));
            for ((root, payer), books) in data.books.payers(None).take_while(|_| !ids.is_empty()) {
                let instruments = books.without_history().instruments;
                let mandates = instruments
                    .iter()
                    .filter_map(|instrument| mandate_of([data.roots[*root].name(), payer], instrument));
                reply.mandates.extend(mandates.filter(|mandate| ids.contains(&mandate.id)));
            }
        }
        reply
    };
    workers::run(context.workers.as_ref(), search).await.map_err(|lost| ApiError::unavailable(lost.to_string()))
}
