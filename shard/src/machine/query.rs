//! Read-only answers from a view: who belongs where, what was counted, and where cycles stand.
//! A view is immutable and may be read on any thread while the shard goes on.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::account::tree::{Account, Hierarchy};
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, CatalogueName, MeterId, ProducerId, ShardId, Slot};
use reckoner_core::base::money::{Quantity, SCALE};
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::{Catalogue, MeterIndex};
use reckoner_core::pricing::document::record::EachRecord;
use reckoner_core::pricing::document::{Aggregation, Bucket};
use reckoner_core::usage::counter::{Counters, SideCell, SideKey, lane_of};
use reckoner_core::usage::deduplication::Producer;
use reckoner_core::usage::id_runs::{ID_RUN_SLOT, IdRuns};
use reckoner_core::usage::observation::{self, Entry, Join, Observation, entries_of, joined};
use reckoner_core::usage::series::{Dimensions, SeriesKey};
use reckoner_rating::invoicing::cycle::{Cycles, Status};

use super::invoicing::fold_source::FoldCounter;
use super::metering::producers::epochs::Epochs;
use super::moves::migration_table::SlotMigrations;
use super::record::customer::Customer;
use super::records::Outbox;
use super::state::{
    CatalogueVersion, ContractVersion, Home, Identity, MeterRow, PendingCatalogue, RootRow, SlotData, State,
    check_owned, unknown_root,
};

/// The shard at one index.
#[derive(Clone, Debug)]
pub struct View {
    pub shard: ShardId,
    pub identity: Option<Identity>,
    pub index: u64,
    pub stamp: Timestamp,
    /// Of the machine: what it does follows it.
    pub machine: u32,
    pub catalogues: Arc<BTreeMap<CatalogueName, Vec<CatalogueVersion>>>,
    pub(super) pending: Arc<BTreeMap<Hash, PendingCatalogue>>,
    /// Of the producers that may write here.
    pub(super) epochs: Epochs,
    pub(super) migrations: Arc<SlotMigrations>,
    pub(super) id_runs: Arc<IdRuns>,
    /// Empty in a view of some slots, so that the next record does not copy the open block.
    pub(super) outbox: Arc<Outbox>,
    /// By slot number; those that were ever written, or the one asked for.
    pub slots: BTreeMap<u16, Arc<SlotData>>,
    /// Stands in for a hierarchy's row where a reader has expanded it, or recalled stored cycles of it.
    pub(super) recalled: Option<Customer>,
    /// The bodies and archives of those cycles that nothing but their pages hold, by hash.
    pub recalled_contents: BTreeMap<Hash, Vec<u8>>,
}

/// One counter of a hierarchy's cycle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsageLine {
    pub series: SeriesKey,
    pub meter: MeterId,
    /// Decimals of the values.
    pub scale: u32,
    /// Ordinal of the hour or day in the cycle; `None` for a month.
    pub bucket: Option<u16>,
    /// Of a level where it stands, of the latest that, of unique values their number.
    pub value: i128,
    pub records: u64,
    /// Accepted after the cycle's cut; not in `value`.
    pub late_value: i128,
    pub late_records: u64,
}

/// How finely a list divides usage by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// By the buckets of each meter.
    Buckets,
    /// The same, with a month divided by its day numbers.
    Days,
}

impl Resolution {
    /// The bucket under which a counter of a meter is listed.
    pub fn listed(self, (kind, rules): (Bucket, Option<&EachRecord>), bucket: Option<u16>) -> Option<u16> {
        if (self, kind) == (Resolution::Buckets, Bucket::Month) {
            EachRecord::without_time(rules, bucket)
        } else {
            bucket
        }
    }
}

impl State {
    /// A cheap, immutable picture of the whole shard: what was not written since the last one is shared with it.
    pub fn view(&mut self) -> View {
        let slots = self.slots.iter_unedited().map(|live| (live.data.slot.0, live.freeze())).collect();
        View { outbox: self.outbox.clone(), ..self.view_with(slots) }
    }

    /// The same with one slot alone, for a question about one hierarchy.
    pub fn view_of(&mut self, slot: Slot) -> View {
        self.view_of_slots(&[slot])
    }

    /// The same with some slots alone.
    pub fn view_of_slots(&mut self, wanted: &[Slot]) -> View {
        let mut slots = BTreeMap::new();
        for slot in wanted {
            if let Some(Some(live)) = self.slots.get_mut(usize::from(slot.0)) {
                slots.entry(slot.0).or_insert_with(|| live.freeze());
            }
        }
        self.view_with(slots)
    }

    pub(super) fn view_with(&self, slots: BTreeMap<u16, Arc<SlotData>>) -> View {
        View {
            shard: self.shard,
            identity: self.identity.clone(),
            index: self.index,
            stamp: self.stamp,
            machine: self.machine,
            catalogues: self.catalogues.clone(),
            pending: self.pending.clone(),
            epochs: self.epochs.clone(),
            migrations: self.migrations.clone(),
            id_runs: self.id_runs.clone(),
            outbox: Arc::default(),
            slots,
            recalled: None,
            recalled_contents: BTreeMap::new(),
        }
    }
}

impl SlotData {
    /// Series numbers of a hierarchy, sorted by account, then dimensions.
    pub(super) fn series_of(&self, row: &RootRow) -> Vec<u32> {
        let mut members: Vec<u32> = self.series.members_from(row.newest).collect();
        members.sort_by(|one, other| {
            self.series.members[*one as usize].account.cmp(&self.series.members[*other as usize].account)
        });
        let mut all = Vec::new();
        for member in members {
            let from = all.len();
            all.extend(self.series.series_of(member));
            all[from..].sort_by(|one: &u32, other: &u32| self.dimensions(*one).cmp(self.dimensions(*other)));
        }
        all
    }

    fn dimensions(&self, number: u32) -> &Dimensions {
        &self.series.metrics[self.series.rows[number as usize].metric as usize].dimensions
    }

    /// The meter and the dimensions of a metric.
    pub(super) fn metric(&self, number: u32) -> (&str, &Arc<Dimensions>) {
        let metric = &self.series.metrics[number as usize];
        (self.meters[usize::from(metric.meter)].id.as_str(), &metric.dimensions)
    }

    pub(super) fn meter_of(&self, number: u32) -> &MeterRow {
        let metric = self.series.rows[number as usize].metric as usize;
        &self.meters[usize::from(self.series.metrics[metric].meter)]
    }

    /// What a series keeps beside a sum of a cycle that is in memory. A level that is carried on has the entries of the
    /// cycles before, which make the level that it begins with.
    fn observations(&self, number: u32, ordinal: u32) -> Vec<Entry> {
        entries_of(self.observations_of(number, ordinal), self.meter_of(number).join().unwrap_or(Join::Add))
    }

    /// The same with all that joins need. A meter that keeps nothing else still counts its corrections there.
    pub(super) fn observations_of(&self, number: u32, ordinal: u32) -> BTreeMap<i128, Observation> {
        if self.counters.observations.is_empty() {
            return BTreeMap::new();
        }
        let meter = self.meter_of(number);
        let first = if meter.is_carried() { 0 } else { ordinal };
        joined(self.counters.observations.of(number, first, ordinal), meter.join().unwrap_or(Join::Add))
    }

    /// Adds the counters of some series in a cycle that is in memory, as a fold under that catalogue takes them.
    pub(super) fn add_counters(
        &self,
        series: impl Iterator<Item = u32>,
        (cycle, catalogue): (CycleId, &Catalogue),
        counters: &mut Vec<FoldCounter>,
    ) {
        // Series of one meter often follow each other.
        let mut latest: Option<(u16, MeterIndex)> = None;
        let keeps = !self.counters.observations.is_empty();
        for number in series {
            let row = &self.series.rows[number as usize];
            let metric = &self.series.metrics[row.metric as usize];
            let known = latest.filter(|(own, ..)| *own == metric.meter);

            // A meter that keeps observations has one counter a cycle, which may be of nothing.
            let mut observations = if keeps { self.observations(number, cycle.ordinal()) } else { Vec::new() };
            let mut cells = self.cells(number, cycle.ordinal());
            let first = cells.next().or_else(|| (!observations.is_empty()).then(Default::default));
            let Some(first) = first else { continue };
            let listed = || catalogue.meter_by_id(self.meters[usize::from(metric.meter)].id.as_str());
            let meter = known.map_or_else(listed, |own| Some(own.1));
            let meter = meter.expect("usage is counted only in cycles whose catalogue version has its meter");
            latest = Some((metric.meter, meter));
            let account = &self.series.members[row.member as usize].account;
            let mut next = Some(first);
            while let Some((bucket, SideCell { value, records })) = next {
                let series = SeriesKey { account: account.clone(), dimensions: metric.dimensions.clone() };
                let (observations, days) =
                    (std::mem::take(&mut observations), self.day_log(number, cycle.ordinal(), bucket));
                counters.push(FoldCounter { series, meter, bucket, value, records, observations, days });
                next = cells.next();
            }
        }
    }
}

impl View {
    pub fn slot(&self, slot: Slot) -> Option<&Arc<SlotData>> {
        self.slots.get(&slot.0)
    }

    pub(super) fn slot_of_root(&self, root: &AccountId) -> Result<&Arc<SlotData>, Refusal> {
        self.slot(slot_of(root.as_str())).ok_or_else(|| unknown_root(root))
    }

    /// UNKNOWN_CUSTOMER where it is not here.
    pub fn root(&self, root: &AccountId) -> Result<&Customer, Refusal> {
        if let Some(recalled) = self.recalled.as_ref().filter(|recalled| recalled.name() == root) {
            return Ok(recalled);
        }
        let slot = self.slot_of_root(root)?;
        Ok(&slot.roots[slot.root_number(root)?])
    }

    pub(super) fn root_row(&self, root: &AccountId) -> Result<Cow<'_, RootRow>, Refusal> {
        Ok(self.root(root)?.row())
    }

    /// The same with some of its slots alone, so that it keeps no others in memory.
    pub fn only(&self, slots: &[Slot]) -> View {
        let of_shard = slots.contains(&ID_RUN_SLOT).then(|| (self.id_runs.clone(), self.outbox.clone()));
        let (id_runs, outbox) = of_shard.unwrap_or_default();
        let slots = slots.iter().filter_map(|slot| Some((slot.0, self.slot(*slot)?.clone()))).collect();
        View {
            id_runs,
            outbox,
            identity: self.identity.clone(),
            catalogues: self.catalogues.clone(),
            pending: self.pending.clone(),
            epochs: self.epochs.clone(),
            migrations: self.migrations.clone(),
            slots,
            recalled: None,
            recalled_contents: BTreeMap::new(),
            ..*self
        }
    }

    /// WRONG_SHARD where the slot is not owned here, SLOT_MOVING where it is leaving: another shard may know better.
    pub fn check_owned(&self, slot: Slot) -> Result<(), Refusal> {
        check_owned(self.shard, self.identity.as_ref(), &self.migrations, slot).map(|_| ())
    }

    /// The root that has the account at that instant, and its slot, as the directory here knows it.
    pub fn resolve(&self, account: &AccountId, at: Timestamp) -> Option<(AccountId, Slot)> {
        let slot = self.slot(slot_of(account.as_str()))?;
        let root = slot.memberships(account).into_iter().find(|own| own.period.contains(at))?.root;
        let slot = slot_of(root.as_str());
        Some((root, slot))
    }

    /// Decodes a customer once, instead of for each question about it.
    pub fn expand(&mut self, root: &AccountId) -> Result<(), Refusal> {
        self.recalled = Some(self.root(root)?.expanded());
        Ok(())
    }

    /// A hierarchy whose root's slot is here.
    pub fn hierarchy(&self, root: &AccountId) -> Result<Arc<Hierarchy>, Refusal> {
        Ok(self.root(root)?.hierarchy())
    }

    /// Every root here, with its slot, by slot and name.
    pub fn roots(&self) -> impl Iterator<Item = (Slot, &AccountId)> {
        self.slots.values().flat_map(|slot| slot.roots.by_name().iter().map(move |(root, _)| (slot.slot, root)))
    }

    /// The next roots after one, or the first, by name; `most` of them at most.
    pub fn roots_after(&self, after: Option<&AccountId>, most: usize) -> BTreeSet<&AccountId> {
        let mut next = BTreeSet::new();
        for roots in self.slots.values().map(|slot| slot.roots.by_name()) {
            let (all, later) = match after {
                None => (Some(roots.iter()), None),
                Some(after) => (None, Some(roots.after(after))),
            };
            for (root, _) in all.into_iter().flatten().chain(later.into_iter().flatten()) {
                if next.len() >= most && next.last().is_none_or(|last| root > *last) {
                    break;
                }
                next.insert(root);
                if next.len() > most {
                    next.pop_last();
                }
            }
        }
        next
    }

    /// The cycles of a hierarchy: what is open, what was cut, its bills, its balances.
    pub fn cycles(&self, root: &AccountId) -> Result<Arc<Cycles>, Refusal> {
        Ok(self.root(root)?.cycles())
    }

    /// Where a cycle stands at the shard's time.
    pub fn cycle_status(&self, root: &AccountId, cycle: CycleId) -> Result<Status, Refusal> {
        Ok(self.cycles(root)?.status(cycle, self.stamp))
    }

    /// The contract versions of a hierarchy, oldest first.
    pub fn contracts(&self, root: &AccountId) -> Result<Arc<Vec<ContractVersion>>, Refusal> {
        Ok(self.root_row(root)?.contracts.clone())
    }

    /// A producer at home.
    pub fn producer(&self, producer: &ProducerId) -> Option<Home> {
        self.slot(slot_of(producer.as_str()))?.homes.get(producer).copied()
    }

    /// The producers whose numbered records counted in a slot, in the order in which they came.
    pub fn producers(&self, slot: Slot) -> Vec<Producer> {
        self.slot(slot).map_or(Vec::new(), |slot| slot.deduplication.producers.iter().cloned().collect())
    }

    /// How much a fold of a hierarchy has to look at: its series, and its accounts. 0 where it is not here.
    pub fn fold_size(&self, root: &AccountId) -> usize {
        self.root(root).map_or(0, |customer| customer.series() as usize + customer.settings().accounts().len())
    }

    /// Whether bills of a hierarchy are being computed: others wait for a moment.
    pub fn is_busy(&self, root: &AccountId) -> Result<bool, Refusal> {
        Ok(self.root(root)?.is_busy())
    }

    /// Whether the latest close is still to be followed by the bills of what its contract years were short of.
    pub fn owes_shortfall(&self, root: &AccountId) -> Result<bool, Refusal> {
        Ok(self.root(root)?.owes_shortfall())
    }

    /// What a hierarchy counted in a cycle, sorted by account, dimensions and bucket. Counters of a closed cycle are
    /// in its archive; what came late is here until the cycle is stored.
    pub fn usage(&self, root: &AccountId, cycle: CycleId) -> Result<Vec<UsageLine>, Refusal> {
        self.usage_at(root, cycle, Resolution::Buckets)
    }

    /// The same at a resolution.
    pub fn usage_at(
        &self,
        root: &AccountId,
        cycle: CycleId,
        resolution: Resolution,
    ) -> Result<Vec<UsageLine>, Refusal> {
        let mut lines = Vec::new();
        self.visit_usage(root, (cycle, resolution), None, &mut |slot, series, bucket, (on_time, late)| {
            let meter = slot.meter_of(series);
            lines.push(UsageLine {
                series: slot.series.key_of(series),
                meter: meter.id.clone(),
                scale: meter.scale,
                bucket,
                value: on_time.value,
                records: on_time.records,
                late_value: late.value,
                late_records: late.records,
            });
        })?;
        Ok(lines)
    }

    /// The sum of those lines of one meter that came in time. No line is made for it.
    pub fn meter_total(&self, root: &AccountId, cycle: CycleId, meter: &MeterId) -> Result<Quantity, Refusal> {
        let mut total = 0_i128;
        self.visit_usage(root, (cycle, Resolution::Buckets), Some(meter), &mut |slot, series, _, (on_time, _)| {
            let unit = power_of_ten(SCALE.saturating_sub(slot.meter_of(series).scale));
            total = total.saturating_add(on_time.value.saturating_mul(unit));
        })?;
        Ok(Quantity(total))
    }

    /// The records of all those lines that came in time.
    pub fn record_count(&self, root: &AccountId, cycle: CycleId) -> Result<u64, Refusal> {
        let mut count = 0_u64;
        self.visit_usage(root, (cycle, Resolution::Buckets), None, &mut |_, _, _, (on_time, _)| {
            count = count.saturating_add(on_time.records)
        })?;
        Ok(count)
    }

    fn visit_usage(
        &self,
        root: &AccountId,
        (cycle, resolution): (CycleId, Resolution),
        only: Option<&MeterId>,
        visit: &mut impl FnMut(&SlotData, u32, Option<u16>, (SideCell, SideCell)),
    ) -> Result<(), Refusal> {
        let slot = self.slot_of_root(root)?;
        let row = &*self.root_row(root)?;
        let ordinal = cycle.ordinal();
        let in_memory = !matches!(row.cycles.status(cycle, self.stamp), Status::Never | Status::Ahead | Status::Issued);
        for series in slot.series_of(row) {
            let meter = slot.meter_of(series);
            if only.is_some_and(|id| *id != meter.id) {
                continue;
            }

            // Nearly every series is one sum, and a limit adds these up several times a second.
            let Counters { lanes, buckets, late, .. } = &slot.counters;
            let is_one_sum = buckets.of(series, ordinal).chain(late.of(series, ordinal)).next().is_none();
            let (kind, is_peak) = (meter.bucket_in(ordinal), meter.aggregation == Aggregation::Maximum);
            if is_one_sum && meter.join().is_none() && (kind, resolution) == (Bucket::Month, Resolution::Buckets) {
                let (value, records) = lanes[lane_of(ordinal)].read(series);
                if in_memory && records > 0 {
                    visit(slot, series, None, (SideCell { value, records }, SideCell::default()));
                }
                continue;
            }

            let mut buckets: BTreeMap<Option<u16>, (SideCell, SideCell)> = BTreeMap::new();
            let listed = |bucket| resolution.listed((kind, meter.each_record.as_deref()), bucket);
            for (bucket, cell) in slot.cells_by_day(series, ordinal).into_iter().filter(|_| in_memory) {
                let (on_time, _) = buckets.entry(listed(bucket)).or_default();
                *on_time = on_time.join(cell, is_peak);
            }
            for (SideKey { bucket, .. }, cell) in slot.counters.late.of(series, ordinal) {
                let (_, late) = buckets.entry(listed(bucket)).or_default();
                *late = late.join(cell, is_peak);
            }
            let mut observations = if in_memory { slot.observations(series, ordinal) } else { Vec::new() };
            if meter.is_carried() {
                let entry = row.hierarchy.account(&slot.series.key_of(series).account);
                let since = |entry: &Account| row.hierarchy.calendar.local(entry.latest_since(row.cycles.end(cycle))).0;
                let since = entry.map_or(i64::MIN, since);
                observations.retain(|entry| entry.at >= i128::from(since));
            }
            if let Some(value) = shown(meter, &observations) {
                buckets.entry(None).or_default().0.value = value;
            }
            buckets.into_iter().for_each(|(bucket, cells)| visit(slot, series, bucket, cells));
        }
        Ok(())
    }
}

/// What a meter that keeps something besides its sum has come to so far: of a level, where it stands.
fn shown(meter: &MeterRow, observations: &[Entry]) -> Option<i128> {
    let last = observations.last()?;
    match (meter.aggregation, meter.join()?) {
        (Aggregation::Unique, _) => Some(observation::values(observations).count() as i128),
        (Aggregation::TimeWeighted, Join::Add) => {
            Some(observations.iter().fold(0, |sum, entry| entry.value.saturating_add(sum)))
        }
        (Aggregation::Latest | Aggregation::TimeWeighted, _) => Some(last.value),
        _ => None,
    }
}
