//! Tells how a shard's customers use a catalogue: their closed cycles, billing days and counted usage.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::calendar::day_of_month;
use reckoner_core::base::id::{AccountId, CatalogueName, MeterId, SkuId};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::catalogue::{Catalogue, SkuIndex};

use crate::machine::customers::catalogues::first_changeable;
use crate::machine::query::View;
use crate::machine::record::customer::Customer;
use crate::machine::state::SlotData;

/// The billing cycles of a catalogue's customers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CatalogueUse {
    /// The latest end of a closed cycle, in its customer's local time.
    pub closed_until: Timestamp,
    /// The latest day of the month on which a customer's cycles start.
    pub latest_billing_day: u8,
    /// The latest day of an upgrade before which usage was counted without days, in its customer's local time.
    pub undated_until: Timestamp,
}

impl CatalogueUse {
    /// A catalogue without customers.
    pub const NONE: CatalogueUse =
        CatalogueUse { closed_until: Timestamp::FIRST, latest_billing_day: 1, undated_until: Timestamp::FIRST };

    pub fn join(self, other: CatalogueUse) -> CatalogueUse {
        CatalogueUse {
            closed_until: self.closed_until.max(other.closed_until),
            latest_billing_day: self.latest_billing_day.max(other.latest_billing_day),
            undated_until: self.undated_until.max(other.undated_until),
        }
    }

    /// The earliest cycle that contains a day for any customer.
    pub fn first_cycle_with(&self, day: Timestamp) -> CycleId {
        let start = day_of_month(day.cycle().ordinal() as i32, self.latest_billing_day);
        if day < start { day.cycle().previous() } else { day.cycle() }
    }
}

impl View {
    pub fn catalogue_use(&self, name: &CatalogueName) -> CatalogueUse {
        let customers = self.slots.values().flat_map(|data| {
            let number = data.catalogues.iter().position(|known| known == name);
            let roots = data.roots.numbered().filter(move |(_, root)| number == Some(root.catalogue().into()));
            roots.map(|(number, root)| (root, data.upgrade_day(number)))
        });
        customers.fold(CatalogueUse::NONE, |all, (root, upgrade)| {
            let (calendar, open) = (root.calendar(), first_changeable(root));
            all.join(CatalogueUse {
                closed_until: if root.first() < open { calendar.start(open) } else { Timestamp::FIRST },
                latest_billing_day: if root.is_after_end(root.open()) { 1 } else { calendar.day() },
                undated_until: upgrade.unwrap_or(Timestamp::FIRST),
            })
        })
    }

    /// The customers whose wave a `next` version takes live, each with a cycle that stays in shadow because it already
    /// has a shadow bill.
    pub fn kept_in_shadow(&self, base: &Catalogue, next: &Catalogue) -> Vec<(AccountId, CycleId)> {
        let (going_live, mut kept) = (base.wave_change(next).going_live, Vec::new());
        for data in self.slots.values().filter(|_| !going_live.is_empty()) {
            let number = data.catalogues.iter().position(|known| *known == next.name);
            let goes_live = |root: &&Customer| {
                number == Some(root.catalogue().into())
                    && root.newest_billed() >= next.effective.max(root.oldest_in_memory())
                    && root.wave().is_some_and(|wave| going_live.contains(wave))
                    && next.not_for.binary_search(root.name()).is_err()
            };
            for root in data.roots.iter().filter(goes_live) {
                let cycles = root.cycles();
                let billed = BTreeSet::from_iter(cycles.off_cycle.iter().map(|bills| bills.run.cycle));
                let in_shadow = billed.range(next.effective..).filter(|cycle| cycles.is_shadow(**cycle) == Some(true));
                kept.extend(in_shadow.map(|cycle| (root.name().clone(), *cycle)));
            }
        }
        kept
    }

    /// The SKUs whose counted usage would get another price from a `next` version that replaces `base`, each with the
    /// first such cycle.
    pub fn repriced_usage(&self, base: &Catalogue, next: &Catalogue) -> BTreeMap<SkuId, CycleId> {
        let start = next.effective.start();
        let differs = |sku: &SkuIndex| next.first_price_difference(base, base.sku(*sku).id.as_str(), start).is_some();
        let changed: BTreeSet<SkuIndex> = (0..base.skus().len() as u32).map(SkuIndex).filter(differs).collect();
        let has_changed = |id: &&MeterId| {
            base.meter_by_id(id.as_str())
                .is_some_and(|meter| base.skus_of(meter).iter().any(|sku| changed.contains(sku)))
        };
        let meters = base.meters().iter().map(|meter| &meter.id).filter(has_changed).collect();
        let versions = self.catalogues.get(&next.name).into_iter().flatten();
        let until = versions.map(|version| version.effective).find(|cycle| *cycle > next.effective);

        let mut repriced: BTreeMap<SkuId, CycleId> = BTreeMap::new();
        for data in self.slots.values() {
            let mut skus_by_metric = BTreeMap::new();
            for (series, cycle) in data.usage_since(data.meter_numbers(&next.name, &meters), next.effective, self.stamp)
            {
                let cycle = CycleId::from_ordinal(cycle).filter(|cycle| until.is_none_or(|until| *cycle < until));
                let root = &data.roots[data.series.meta_of(series).root() as u32];
                let Some(cycle) = cycle.filter(|_| next.not_for.binary_search(root.name()).is_err()) else { continue };
                let metric = data.series.rows[series as usize].metric;
                let skus = skus_by_metric.entry(metric).or_insert_with(|| skus_of(data, metric, base));
                for sku in skus.iter().filter(|sku| changed.contains(sku)).map(|sku| &base.sku(*sku).id) {
                    let times = data.usage_times(series, (cycle.ordinal(), &root.calendar().period(cycle)));
                    if repriced.get(sku).is_none_or(|first| cycle < *first)
                        && times.iter().any(|(time, _)| !next.has_same_price(base, sku.as_str(), time.from))
                    {
                        repriced.insert(sku.clone(), cycle);
                    }
                }
            }
        }
        repriced
    }
}

fn skus_of(data: &SlotData, metric: u32, catalogue: &Catalogue) -> Vec<SkuIndex> {
    let (meter, series) = data.metric(metric);
    let Some(meter) = catalogue.meter_by_id(meter) else { return Vec::new() };
    // A series does not name the size classes of its records.
    match catalogue.meter(meter).sizes() {
        [] => catalogue.skus_by_hours(meter, &series.operation, &series.region, &series.attributes),
        _ => catalogue.skus_of(meter).to_vec(),
    }
}
