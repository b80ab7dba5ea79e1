//! Months that an annual volume price reprices keep their minimum and their private rate.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::model::balance::{of_payer, of_year};
use crate::model::draft::Draft;
use crate::model::exact::{Exact, Total as _, rounded, whole};
use crate::model::pool::is_yearly;
use crate::model::pool_year::is_of_payer;
use crate::model::rounding::SCALE;
use crate::model::series::{list, text};

pub fn annual_volume_price<'a>(draft: &Draft<'a>, item: usize) -> Option<&'a Value> {
    let item = Some(&draft.items[item]).filter(|item| item.is_usage && !item.is_returned)?;
    let sku = list(draft.catalogue, "skus").iter().find(|sku| sku["id"] == *item.sku)?;
    list(draft.catalogue, "prices")
        .iter()
        .find(|price| price["id"] == sku["price"] && is_yearly(price) && price["model"] == "volume")
}

/// A rebate first uses up the excess of its month. The rest of it is charged again.
pub fn restore_minimums(draft: &mut Draft<'_>, clause: &Value) {
    let (id, mut rebates) = (text(&clause["id"], ""), BTreeMap::<_, Exact>::new());
    for (name, amount) in draft.tallies.returned.iter().filter(|(name, _)| name.contains(&format!("%2F{id}%2Fspend"))) {
        let [_, _, period, payer] = name.split('/').collect::<Vec<_>>()[..] else { panic!("{name}") };
        let payer = (text(&clause["per"], "payer") == "payer").then_some(payer);
        let bearer = payer.map_or_else(|| draft.bearer(clause), str::to_owned);
        *rebates.entry((of_payer(&format!("tally/{id}/{period}"), payer), bearer)).or_default() += amount;
    }
    for ((name, bearer), rebate) in rebates {
        let covered = draft.used_before(&name).clamp(whole(0), rebate.clone());
        if !draft.charge(clause, &bearer, rebate - &covered).is_zero() {
            super::true_ups::note(draft, clause, &bearer);
        }
        draft.post(&name, -covered);
    }
}

/// Earlier units cost no more than the private rate that their series has now.
pub fn limit_surcharges(draft: &mut Draft<'_>) {
    let mut surcharges = Vec::new();
    for item in 0..draft.items.len() {
        let Some(price) = annual_volume_price(draft, item) else { continue };
        let payer = is_of_payer(price).then_some(draft.items[item].member.payer.as_str());
        let pool = ["pool_units", "pool_cost"]
            .map(|kind| of_payer(&of_year(kind, text(&price["id"], ""), draft.year_begins), payer));
        let lines = draft.lines_of(item).filter(|line| line.origin == "year_to_date" && line.amount > whole(0));
        surcharges.extend(lines.map(|line| (item, pool.clone(), line.amount.clone())));
    }
    for (item, pool, amount) in &surcharges {
        let Some((clause, rate)) = draft.private_rates.get(item).cloned() else { continue };
        let increase: Exact = surcharges.iter().filter(|other| other.1 == *pool).map(|other| &other.2).total();
        let room = rounded(&(draft.used_before(&pool[0]) * rate), SCALE) - draft.used_before(&pool[1]);
        let allowed = if clause["may_raise"] == true { whole(0) } else { room.clamp(whole(0), increase.clone()) };
        let off = draft.line_of(rounded(&(amount * (&increase - allowed) / increase), SCALE));
        draft.add(&clause, *item, None, -off.min(draft.net(*item).max(whole(0))));
    }
}
