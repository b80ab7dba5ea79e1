//! Who belongs to whom, asked of the directory's own slots wherever they are: from this node's replica of their shard,
//! or from a node that has one. All of it is a hint to a client; the roots' slots decide.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::account::directory::Membership;
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{AccountMembers, Member, MembersRequest};

use super::context::Context;
use super::shard_client;

/// Accounts of one question to another node.
const ASKED_MAX: usize = 10_000;

/// Memberships of each account, in order; `fresh`: as of now rather than as far as a replica is.
pub async fn memberships(
    context: &Arc<Context>,
    accounts: &[AccountId],
    fresh: bool,
) -> Result<Vec<Vec<Membership>>, ApiError> {
    let map = shard_client::map(context)?;
    let mut by_shard: BTreeMap<ShardId, Vec<usize>> = BTreeMap::new();
    for (at, account) in accounts.iter().enumerate() {
        by_shard.entry(map.shard_of(slot_of(account.as_str()))).or_default().push(at);
    }
    let mut all = vec![Vec::new(); accounts.len()];
    for (shard, indexes) in by_shard {
        for indexes in indexes.chunks(ASKED_MAX) {
            let own: Vec<AccountId> = indexes.iter().map(|at| accounts[*at].clone()).collect();
            let found = match context.shards.get(shard) {
                Some(_) => here(context, shard, &own, fresh).await?,
                None => elsewhere(context, shard, &own, fresh).await?,
            };
            indexes.iter().zip(found).for_each(|(at, memberships)| all[*at] = memberships);
        }
    }
    Ok(all)
}

/// The same for accounts whose slots are in a shard that has a replica here.
pub async fn here(
    context: &Arc<Context>,
    id: ShardId,
    accounts: &[AccountId],
    fresh: bool,
) -> Result<Vec<Vec<Membership>>, ApiError> {
    let shard = shard_client::replica(context, id)?;
    if fresh {
        shard_client::read_index(context, &shard).await?;
    }
    let mut all = Vec::with_capacity(accounts.len());
    for accounts in accounts.chunks(shard_client::INSPECTED_MAX).map(<[AccountId]>::to_vec) {
        let found = shard.inspect(move |state| accounts.iter().map(|own| state.memberships(own)).collect());
        let found: Result<Vec<_>, Refusal> = found.await.map_err(|error| ApiError::of_group(error, id.0, 0))?;
        all.extend(found?);
    }
    Ok(all)
}

async fn elsewhere(
    context: &Arc<Context>,
    shard: ShardId,
    accounts: &[AccountId],
    fresh: bool,
) -> Result<Vec<Vec<Membership>>, ApiError> {
    let accounts: Vec<String> = accounts.iter().map(ToString::to_string).collect();
    let request = MembersRequest { shard: shard.0, fresh, accounts };
    let reply = shard_client::ask_holder(context, shard, internal::MEMBERS, request);
    reply.await?.accounts.iter().map(|account| account.members.iter().map(member_in).collect()).collect()
}

fn member_in(member: &Member) -> Result<Membership, ApiError> {
    let root = AccountId::new(&member.root).map_err(|error| ApiError::invalid(error.to_string()))?;
    Ok(Membership { root, period: Period { from: Timestamp(member.from_ns), until: Timestamp(member.until_ns) } })
}

/// Memberships as they travel between nodes.
pub fn members_out(memberships: Vec<Membership>) -> AccountMembers {
    let member = |own: Membership| Member {
        root: own.root.to_string(),
        from_ns: own.period.from.0,
        until_ns: own.period.until.0,
    };
    AccountMembers { members: memberships.into_iter().map(member).collect() }
}
