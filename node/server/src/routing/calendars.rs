//! Looks up the calendars of customers in their shards.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_intake::calendars::calendar_out;
use reckoner_sdk::proto::CustomerCalendar;
use reckoner_shard::base::calendar::Calendar;
use reckoner_shard::base::id::{AccountId, ShardId};
use reckoner_shard::machine::state::State;
use reckoner_shard::placement::slot_of;

use super::context::Context;
use super::roster::{self, RosterQuery};
use super::shard_client::{self, Freshness};
use crate::base::error::ApiError;

/// Each distinct calendar with its customers. Customers with the default calendar are left out.
pub async fn look_up(context: &Arc<Context>, customers: Vec<AccountId>) -> Result<Vec<CustomerCalendar>, ApiError> {
    let map = shard_client::map(context)?;
    let mut by_shard: BTreeMap<ShardId, Vec<AccountId>> = BTreeMap::new();
    for customer in customers {
        by_shard.entry(map.shard_of(slot_of(customer.as_str()))).or_default().push(customer);
    }
    let mut groups: Vec<(Calendar, Vec<String>)> = Vec::new();
    for (shard, customers) in by_shard {
        for (customer, calendar) in in_shard(context, shard, customers).await? {
            match groups.iter_mut().find(|(known, _)| *known == calendar) {
                Some((_, customers)) => customers.push(customer.to_string()),
                None => groups.push((calendar, vec![customer.to_string()])),
            }
        }
    }
    Ok(groups.into_iter().map(|(calendar, customers)| calendar_out(&calendar, customers)).collect())
}

/// The read is linearizable: a replica that lacks a new customer would put its usage on the wrong day.
async fn in_shard(
    context: &Arc<Context>,
    id: ShardId,
    roots: Vec<AccountId>,
) -> Result<Vec<(AccountId, Calendar)>, ApiError> {
    let Some(shard) = context.shards.get(id) else {
        let query = RosterQuery { roots, details: true, ..RosterQuery::default() };
        let rows = roster::of(context, id, &query, Freshness::Linearizable).await?.rows.into_iter();
        return Ok(rows.filter(|row| !row.calendar.is_default()).map(|row| (row.root, row.calendar)).collect());
    };
    shard_client::read_index(context, &shard).await?;
    let mut all = Vec::new();
    for roots in roots.chunks(shard_client::INSPECTED_MAX).map(<[AccountId]>::to_vec) {
        let find = move |state: &State| {
            let mut found = Vec::new();
            for root in roots {
                found.extend(state.own_calendar(&root)?.map(|own| (root, own.clone())));
            }
            Ok::<_, ApiError>(found)
        };
        all.extend(shard.inspect(find).await.map_err(|error| ApiError::of_group(error, id.0, 0))??);
    }
    Ok(all)
}
