//! Rejects a restated export that would count usage in a new place while it stays counted in its old one.
//!
//! A missing total is never set to zero, because an export that has only some days or customers would then erase usage.

use std::collections::BTreeSet;

use hashbrown::{HashMap, HashSet};
use reckoner_core::base::id::ProducerId;
use reckoner_core::base::money::{SCALE, parse_scaled};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::usage::record::UsageRecord;
use reckoner_core::usage::segment::Definition;
use reckoner_core::usage::series::{dimensions_hash, series_hash};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{RestatedSeries, RestatedTotal, UsageRow};

use crate::totals::counted;

/// Totals that a rejection names; more are counted.
const TOTALS_NAMED: usize = 5;

/// A total of an earlier export. Its numbers have [`SCALE`] decimals.
struct EarlierTotal<'s> {
    series: &'s RestatedSeries,
    stated: &'s RestatedTotal,
    value: i128,
    /// The meter's smallest unit. A smaller difference comes from its rounding.
    step: i128,
}

/// How an export differs from the earlier totals.
#[derive(Default)]
struct Changes<'s> {
    /// The starts of the totals that are new or have grown, and the amounts that they add.
    additions: BTreeSet<(i64, i128)>,
    /// The starts and the accounts of the new totals.
    new_totals: HashSet<(i64, &'s str)>,
    /// Totals that the export lowers, but is not new enough to replace.
    kept: Vec<EarlierTotal<'s>>,
    missing: Vec<EarlierTotal<'s>>,
}

/// Compares an export with those earlier totals of its producer for which `may_see` is true.
pub async fn check(
    client: &Client,
    (producer, as_of): (&ProducerId, Timestamp),
    totals: &[UsageRecord],
    may_see: &(dyn Fn(&RestatedSeries) -> bool + Sync),
) -> Result<(), Error> {
    let starts = totals.iter().map(|total| total.start);
    let Some((first, last)) = starts.clone().min().zip(starts.max()) else { return Ok(()) };
    if !client.has_producer_history().await? {
        return Ok(());
    }
    let mut earlier = client.restated_series(producer, (first, last)).await?;
    earlier.retain(may_see);
    let Changes { additions, new_totals, kept, mut missing } = Changes::of(totals, as_of, &earlier);
    if additions.is_empty() {
        return Ok(());
    }

    let covered: HashSet<_> =
        totals.iter().map(|total| (total.account.as_str(), &*total.service, &*total.usage_type)).collect();
    missing.retain(|EarlierTotal { series, stated, value, step }| {
        let has_account = |row: &UsageRow| covered.contains(&(&*row.account, &*row.service, &*row.usage_type));
        let is_covered = (first.0..=last.0).contains(&stated.start_ns) && series.row.as_ref().is_none_or(has_account);
        // It may have moved to another meter or another account. Exports of the same age can be parts of one download.
        let start = stated.start_ns;
        let has_successor = series.row.as_ref().is_some_and(|row| new_totals.contains(&(start, &*row.account)));
        let amounts = (start, value.saturating_sub(step - 1))..=(start, value.saturating_add(step - 1));
        is_covered || stated.as_of_ns < as_of.0 && (has_successor || additions.range(amounts).next().is_some())
    });
    if !missing.is_empty() {
        let detail = format!(
            "this export adds usage and lacks totals that producer '{producer}' stated earlier, so usage that has \
             moved would count twice; nothing was restated. It lacks {}. Add a row for each, with 0 if its usage has \
             moved and with its total if not. If the export is only a part and nothing has moved, mark it as \
             `partial`",
            listed(missing)
        );
        return Err(Refusal::new(Reason::ProducerMismatch, detail).into());
    }
    if !kept.is_empty() {
        let detail = format!(
            "this export (as of {as_of}) adds usage, but is not new enough to lower {}, so usage that has moved would \
             count twice; nothing was restated. Push the newest export, or give this one a later `as_of` time",
            listed(kept)
        );
        return Err(Refusal::new(Reason::VersionConflict, detail).into());
    }
    Ok(())
}

impl<'s> Changes<'s> {
    fn of(totals: &'s [UsageRecord], as_of: Timestamp, earlier: &'s [RestatedSeries]) -> Changes<'s> {
        let mut unmatched = HashMap::new();
        for series in earlier {
            for stated in &series.totals {
                let value = parse_scaled(&stated.total, SCALE).unwrap_or(i128::MAX);
                let step = 10_i128.pow(SCALE.saturating_sub(series.scale));
                unmatched.insert((series.hash, stated.start_ns), EarlierTotal { series, stated, value, step });
            }
        }

        let mut changes = Changes::default();
        for total in totals {
            let value = counted(total);
            let Some(before) = unmatched.remove(&(hash_of(total), total.start.0)) else {
                if value != 0 {
                    changes.additions.insert((total.start.0, value));
                    changes.new_totals.insert((total.start.0, total.account.as_str()));
                }
                continue;
            };
            // Without its counter, the scale of a total is unknown.
            let difference = value.saturating_sub(before.value);
            if before.series.row.is_none() || difference.saturating_abs() < before.step {
                continue;
            }
            if value.unsigned_abs() > before.value.unsigned_abs() {
                changes.additions.insert((total.start.0, difference));
            }
            if difference < 0 && as_of.0 <= before.stated.as_of_ns {
                changes.kept.push(before);
            }
        }
        changes.missing = unmatched.into_values().filter(|total| total.value != 0).collect();
        changes
    }
}

fn hash_of(total: &UsageRecord) -> u64 {
    let UsageRecord { account, service, usage_type, operation, region, attributes, .. } = total;
    let attributes = attributes.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let definition = Definition { scale: 0, account: "", service, usage_type, operation, region, attributes };
    series_hash(account.as_str(), dimensions_hash(&definition))
}

fn listed(mut totals: Vec<EarlierTotal<'_>>) -> String {
    totals.sort_unstable_by_key(|total| (total.stated.start_ns, total.series.hash));
    let mut texts: Vec<String> = totals.iter().take(TOTALS_NAMED).map(EarlierTotal::describe).collect();
    if totals.len() > TOTALS_NAMED {
        texts.push(format!("and {} more", totals.len() - TOTALS_NAMED));
    }
    texts.join("; ")
}

impl EarlierTotal<'_> {
    fn describe(&self) -> String {
        let start = Timestamp(self.stated.start_ns);
        let Some(row) = &self.series.row else {
            return format!("a total of customer '{}' at {start}", self.series.customer);
        };
        let fields = [("operation", &row.operation), ("region", &row.region)].into_iter();
        let attributes = row.attributes.iter().map(|attribute| (attribute.name.as_str(), &attribute.value));
        let dimensions = fields.chain(attributes).filter(|(_, value)| !value.is_empty());
        let dimensions: String = dimensions.map(|(name, value)| format!(", {name}={value}")).collect();
        let UsageRow { account, service, usage_type, .. } = row;
        format!(
            "the total {} of account '{account}' at {start} ({service}, {usage_type}{dimensions})",
            self.stated.total
        )
    }
}
