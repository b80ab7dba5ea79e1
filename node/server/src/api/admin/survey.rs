//! What metrics learn only by looking through a shard: months that wait to be closed, and usage without a price.
//! Nothing is looked at unless somebody asks for the metrics, and then for a hundredth of the time at most. Plain
//! customers are counted by cohort, and counters are read only where their dimensions may lack a price.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::store::catalogues::Catalogues;
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::series::{Dimensions, MeteredDimensions};
use reckoner_runtime::workers;
use reckoner_sdk::task;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::SlotData;
use reckoner_shard::machine::totals::Totals;
use tokio::time::Instant;

use crate::access::caller;

/// Between two surveys, at least; and as a multiple of the time that the last one took.
const INTERVAL: Duration = Duration::from_secs(10);
const REST: u32 = 100;

/// A month is overdue so long after its grace has ended.
const OVERDUE_NS: i64 = 3 * DAY;

/// The states of a customer's oldest cycle that is not issued.
pub const STATES: [&str; 4] = ["open", "grace", "overdue", "closing"];

/// What was found in one shard.
#[derive(Clone, Default)]
pub struct Survey {
    pub totals: Totals,
    /// Customers, in the order of [`STATES`].
    pub cycles: [u64; STATES.len()],
    /// Series that count and that no SKU prices, once for each cycle.
    pub unpriced: u64,
}

/// The latest surveys of the shards that a node leads.
#[derive(Default)]
pub struct Surveys {
    latest: Mutex<BTreeMap<ShardId, Survey>>,
    /// When the next may begin; held while one is under way.
    due: Arc<tokio::sync::Mutex<Option<Instant>>>,
}

impl Surveys {
    /// What is known now. Begins the next survey where it is due; a later page shows it.
    pub fn read(self: &Arc<Self>, context: &Arc<Context>) -> BTreeMap<ShardId, Survey> {
        if let Some(mut due) = self.due.clone().try_lock_owned().ok().filter(|due| **due <= Some(Instant::now())) {
            let (surveys, context) = (self.clone(), context.clone());
            task::spawn(async move {
                let begun = Instant::now();
                let found = survey_all(&context).await;
                *surveys.latest.lock() = found;
                *due = Some(Instant::now() + INTERVAL.max(begun.elapsed() * REST));
            });
        }
        self.latest.lock().clone()
    }
}

async fn survey_all(context: &Arc<Context>) -> BTreeMap<ShardId, Survey> {
    let mut found = BTreeMap::new();
    for shard in context.shards.all().into_iter().filter(|shard| shard.leads()) {
        let (Ok(totals), Ok(read)) = (shard.totals().await, shard.view(None).await) else { continue };
        let (now, catalogues) = (caller::now(context), context.catalogues.clone());
        let survey = workers::run(context.workers.as_ref(), move || {
            let mut survey = Survey { totals, ..Survey::default() };
            read.view.slots.values().for_each(|data| survey.add(&read.view, data, now, &catalogues));
            survey
        });
        found.extend(survey.await.map(|survey| (shard.id(), survey)));
    }
    found
}

impl Survey {
    fn add(&mut self, view: &View, data: &SlotData, now: Timestamp, catalogues: &Catalogues) {
        let mut oldest = CycleId::LAST;
        for (standing, customers) in data.roots.standings().iter().filter(|(standing, _)| !standing.has_ended()) {
            let state = match now.0.saturating_sub(standing.ends_at.0) {
                _ if standing.is_cut => 3,
                ..0 => 0,
                since_end if since_end < standing.grace.nanoseconds() + OVERDUE_NS => 1,
                _ => 2,
            };
            self.cycles[state] += u64::from(customers);
            oldest = oldest.min(standing.unissued);
        }
        for root in maybe_unpriced(view, data, oldest, catalogues) {
            self.unpriced += unpriced_series(view, data.roots[root].name(), now, catalogues);
        }
    }
}

/// The numbers of customers with a series that some price list from `oldest` on leaves without a price.
fn maybe_unpriced(view: &View, data: &SlotData, oldest: CycleId, catalogues: &Catalogues) -> BTreeSet<u32> {
    let price_lists = |name| {
        let versions = view.catalogues.get(name).map_or(&[][..], Vec::as_slice);
        let first = versions.iter().rposition(|own| own.effective <= oldest && own.not_for.is_empty()).unwrap_or(0);
        versions[first..].iter().filter_map(|own| catalogues.load(&own.hash).ok()?).collect()
    };
    let price_lists: Vec<Vec<Arc<Catalogue>>> = data.catalogues.iter().map(price_lists).collect();
    let lacks_price = |own: &MeteredDimensions| {
        let meter = data.meters[usize::from(own.meter)].id.as_str();
        price_lists[usize::from(own.catalogue)].iter().any(|list| is_unpriced(list, meter, &own.dimensions))
    };
    let metrics: Vec<bool> = data.series.metrics.iter().map(lacks_price).collect();
    if !metrics.contains(&true) {
        return BTreeSet::new();
    }
    let series = data.series.rows.iter().filter(|row| metrics[row.metric as usize]);
    series.map(|row| data.series.members[row.member as usize].root).collect()
}

fn unpriced_series(view: &View, root: &AccountId, now: Timestamp, catalogues: &Catalogues) -> u64 {
    let of_cycle = |cycle| {
        let catalogue = catalogues.load(&view.versions_of(root, cycle).ok()?.0.hash).ok()??;
        let mut lines = view.usage(root, cycle).ok()?;
        lines.dedup_by(|one, other| one.series == other.series);
        Some(lines.iter().filter(|line| is_unpriced(&catalogue, line.meter.as_str(), &line.series)).count() as u64)
    };
    view.cycles(root).map_or(0, |cycles| cycles.counting(now).filter_map(of_cycle).sum())
}

fn is_unpriced(catalogue: &Catalogue, meter: &str, series: &Dimensions) -> bool {
    let meter = catalogue.meter_by_id(meter).filter(|own| !catalogue.meter(*own).chooses_tiers);
    meter.is_some_and(|own| {
        catalogue.skus_by_hours(own, &series.operation, &series.region, &series.attributes).is_empty()
    })
}
