//! Looks up the calendars of customers in their shards.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::slot_of;
use reckoner_intake::calendars::calendar_out;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{CalendarsReply, CustomerCalendar};
use reckoner_shard::machine::state::State;

use super::context::Context;
use super::roster::{self, RosterQuery};
use super::shard_client::{self, Freshness};

/// Each distinct calendar with its customers. Customers with the default calendar are left out.
pub async fn look_up(context: &Arc<Context>, customers: Vec<AccountId>) -> Result<Vec<CustomerCalendar>, ApiError> {
    Ok(reply(context, customers.into_iter().map(Some).collect()).await?.calendars)
}

/// The same, with the time from which each customer's ids are exact. `None` is a customer that the caller may not see.
pub async fn reply(context: &Arc<Context>, asked: Vec<Option<AccountId>>) -> Result<CalendarsReply, ApiError> {
    let map = shard_client::map(context)?;
    let mut by_shard: BTreeMap<ShardId, Vec<usize>> = BTreeMap::new();
    for (position, customer) in asked.iter().enumerate() {
        let Some(customer) = customer else { continue };
        by_shard.entry(map.shard_of(slot_of(customer.as_str()))).or_default().push(position);
    }
    let mut groups: Vec<(Calendar, Vec<String>)> = Vec::new();
    let mut exact_ids_from_ns = vec![Timestamp::END.0; asked.len()];
    for (shard, positions) in by_shard {
        let customers = Vec::from_iter(positions.iter().filter_map(|position| asked[*position].clone()));
        let found = in_shard(context, shard, &customers).await?;
        for ((position, customer), (calendar, exact_ids_from)) in positions.into_iter().zip(customers).zip(found) {
            exact_ids_from_ns[position] = exact_ids_from.0;
            let Some(calendar) = calendar else { continue };
            match groups.iter_mut().find(|(known, _)| *known == calendar) {
                Some((_, customers)) => customers.push(customer.to_string()),
                None => groups.push((calendar, vec![customer.to_string()])),
            }
        }
    }
    let calendars = groups.into_iter().map(|(calendar, customers)| calendar_out(&calendar, customers)).collect();
    Ok(CalendarsReply { calendars, exact_ids_from_ns })
}

/// The read is linearizable: a replica that lacks a new customer would put its usage on the wrong day.
async fn in_shard(
    context: &Arc<Context>,
    id: ShardId,
    roots: &[AccountId],
) -> Result<Vec<(Option<Calendar>, Timestamp)>, ApiError> {
    let Some(shard) = context.shards.get(id) else {
        let query = RosterQuery { roots: roots.to_vec(), details: true, ..RosterQuery::default() };
        let rows = roster::of(context, id, &query, Freshness::Linearizable).await?.rows;
        let rows = BTreeMap::from_iter(rows.iter().map(|row| (&row.root, row)));
        let find = |root| {
            let row = rows.get(root);
            let calendar = row.map(|row| &row.calendar).filter(|calendar| !calendar.is_default());
            (calendar.cloned(), row.and_then(|row| row.exact_ids_from).unwrap_or(Timestamp::END))
        };
        return Ok(roots.iter().map(find).collect());
    };
    shard_client::read_index(context, &shard).await?;
    let mut all = Vec::new();
    for roots in roots.chunks(shard_client::INSPECTED_MAX).map(<[AccountId]>::to_vec) {
        let find = move |state: &State| {
            let of_root = |root| Ok((state.own_calendar(root)?.cloned(), state.exact_ids_from(root)?));
            roots.iter().map(of_root).collect::<Result<Vec<_>, ApiError>>()
        };
        all.extend(shard.inspect(find).await.map_err(|error| ApiError::of_group(error, id.0, 0))??);
    }
    Ok(all)
}
