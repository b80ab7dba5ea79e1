//! Finds payers by their names as banks write them. Banks change case, accents and punctuation, so the name cannot be
//! hashed to its slot, and every shard looks through its payers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::try_join_all;
use reckoner_shard::base::id::{AccountId, ShardId, Slot};
use reckoner_shard::books::sepa::transliterate;
use reckoner_shard::placement::SLOTS;

use super::context::Context;
use super::shard_client::{self, Freshness};
use crate::base::error::ApiError;
use crate::base::internal::rpc::internal;
use crate::base::internal::{FindPayersReply, FindPayersRequest, PayerName};
use crate::base::workers;

/// Keys of one request, which keeps it under a few megabytes.
const KEYS_MAX: usize = 20_000;

/// Customers and their payers, by the [`name_key`] of the payer.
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

pub async fn find(context: &Arc<Context>, keys: BTreeSet<String>) -> Result<PayersByKey, ApiError> {
    let mut found = PayersByKey::new();
    for keys in Vec::from_iter(keys).chunks(KEYS_MAX) {
        let ask = |shard: ShardId| {
            let request = FindPayersRequest { shard: shard.0, keys: keys.to_vec() };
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
        for PayerName { customer, payer } in replies.into_iter().flat_map(|own| own.payers) {
            found.entry(name_key(&payer)).or_default().extend(customer.parse().ok().zip(payer.parse().ok()));
        }
    }
    Ok(found)
}

/// Answers for a shard that has a replica on this node.
pub async fn here(context: &Arc<Context>, request: FindPayersRequest) -> Result<FindPayersReply, ApiError> {
    let view = shard_client::read(context, ShardId(request.shard), None, Freshness::Linearizable).await?.view;
    let search = move || {
        let (keys, mut reply) = (BTreeSet::from_iter(request.keys), FindPayersReply::default());
        for slot in (0..SLOTS).map(Slot).filter(|slot| view.check_owned(*slot).is_ok()) {
            reply.slots += 1;
            let Some(data) = view.slot(slot) else { continue };
            let roots = data.roots.iter().filter(|root| !root.is_deleted()).map(|root| (root.name(), root.name()));
            let others = data.books.payers(None).map(|((root, payer), _)| (data.roots[*root].name(), payer));
            let all = roots.chain(others.filter(|(root, payer)| root != payer));
            let found = all.filter(|(_, payer)| keys.contains(&name_key(payer.as_str())));
            reply
                .payers
                .extend(found.map(|(root, payer)| PayerName { customer: root.to_string(), payer: payer.to_string() }));
        }
        reply
    };
    workers::run(context.workers.as_ref(), search).await.map_err(|lost| ApiError::unavailable(lost.to_string()))
}
