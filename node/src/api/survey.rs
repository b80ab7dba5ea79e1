//! What metrics learn only by looking at every customer of a shard: months that wait to be closed, and usage without a
//! price. Nothing is looked at unless somebody asks for the metrics, and then for a hundredth of the time at most.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_client::task;
use reckoner_shard::base::id::{AccountId, ShardId};
use reckoner_shard::base::time::{DAY, Timestamp};
use reckoner_shard::machine::query::{UsageLine, View};
use reckoner_shard::machine::totals::Totals;
use tokio::time::Instant;

use crate::base::workers;
use crate::gate::caller;
use crate::routing::context::Context;
use crate::store::catalogues::Catalogues;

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
            for (_, root) in read.view.roots() {
                survey.add(&read.view, root, now, &catalogues);
            }
            survey
        });
        found.extend(survey.await.map(|survey| (shard.id(), survey)));
    }
    found
}

impl Survey {
    fn add(&mut self, view: &View, root: &AccountId, now: Timestamp, catalogues: &Catalogues) {
        let (Ok(cycles), Ok(hierarchy)) = (view.cycles(root), view.hierarchy(root)) else { return };
        let since_end = now.0.saturating_sub(cycles.open.end().0);
        let state = match since_end {
            _ if cycles.closing().is_some() => 3,
            ..0 => 0,
            _ if since_end < hierarchy.grace.nanoseconds() + OVERDUE_NS => 1,
            _ => 2,
        };
        self.cycles[state] += 1;

        for cycle in cycles.counting(now) {
            let version = view.versions_of(root, cycle).ok();
            let Some(catalogue) = version.and_then(|(version, _)| catalogues.load(&version.hash).ok()?) else {
                continue;
            };
            let is_unpriced = |UsageLine { series, meter, .. }: &UsageLine| {
                let meter = catalogue.meter_by_id(meter.as_str()).filter(|own| !catalogue.meter(*own).chooses_tiers);
                meter.is_some_and(|own| {
                    catalogue.skus_by_hours(own, &series.operation, &series.region, &series.attributes).is_empty()
                })
            };
            let lines = view.usage(root, cycle).unwrap_or_default();
            let series = lines.chunk_by(|one, other| one.series == other.series);
            self.unpriced += series.filter(|buckets| is_unpriced(&buckets[0])).count() as u64;
        }
    }
}
