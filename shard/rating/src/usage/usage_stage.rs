//! The first stage: counters become quantities, quantities climb the ladders of their pools behind free units, and
//! every slice is divided over the series that used it. This file says who shares what and gives away free units;
//! `measure.rs` and `convert.rs` make quantities of counters, `apply_tiers.rs` amounts of quantities. Contract clauses
//! come after, in `stage.rs`.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, Hash};

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use smallvec::SmallVec;

use super::attribute::{Parts, prorata, prorata_parts, take_in_sequence};
pub use super::charge_part::ChargePart;
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::{AccountId, GroupName, PriceId};
use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::text::is_same_text;
use reckoner_core::base::time::{CycleId, HOUR, Period, Timestamp};
use reckoner_core::pricing::active::{Span, prorated};
use reckoner_core::pricing::catalogue::{Catalogue, Price, PriceIndex, SkuIndex};
use reckoner_core::pricing::document::pool::{Attribution, PoolPeriod};
use reckoner_core::pricing::pool::{SplitBy, SplitKey};
use reckoner_core::usage::series::SeriesKey;
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::clauses::year::PoolYear;

use super::measure::{Measure, MeasuredSeries, Window, within};
use super::progress::Progress;
use crate::adjustments::returned::{ReturnedCharge, TakenBack};
use crate::annual::year_ladders::YearLadders;
use crate::body::bill::{SharedPool, Source, UnpricedReason};
use crate::input::{Counter, FoldError};
use crate::plans::plan_terms::{PlanTerms, User};
use crate::spare::Spare;

/// With fewer pools than this, searching all of them is faster than hashing.
const POOLS_SEARCHED_MAX: usize = 12;

/// One priced series of the cycle.
#[derive(Clone, Debug)]
pub struct PricedSeries<'a> {
    pub series: &'a SeriesKey,
    pub sku: SkuIndex,
    pub payer: &'a AccountId,
    pub group: Option<&'a GroupName>,
    pub measured: MeasuredSeries,
    pub records: u64,
    pub reason: ChargeReason,
    /// Index of the series that has what is due for its pool without usage: the payer's own.
    pub home: usize,
    /// The part of the cycle in which it was used, in local time.
    pub time: Period,
    /// The time at which it meets plans, and clauses that go by days.
    pub at: Timestamp,
    /// Its meter is signed and it sums to less than zero. It is measured by its size.
    pub is_negative: bool,
}

/// Why a series is on a bill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChargeReason {
    /// It was counted.
    Counted,
    /// A contract subscribes to it; it used nothing.
    Subscribed,
    /// It only takes what is due for another series' pool; it is in none.
    Home,
    /// It stands for a fee, and is in no pool.
    Fee,
    /// It stands for what comes back of an earlier charge, and is in no pool.
    Returned,
}

impl ChargeReason {
    fn is_in_pools(self) -> bool {
        matches!(self, ChargeReason::Counted | ChargeReason::Subscribed)
    }
}

impl<'a> PricedSeries<'a> {
    pub(crate) fn user(&self, root: &'a AccountId) -> User<'a> {
        User { account: &self.series.account, group: self.group, payer: self.payer, root }
    }

    /// Its price, where the pools of that last a contract year.
    pub fn yearly_price<'c>(&self, catalogue: &'c Catalogue) -> Option<&'c PriceId> {
        let price = catalogue.price(catalogue.sku(self.sku).price);
        (price.period == PoolPeriod::ContractYear).then_some(&price.id)
    }

    /// Whether its pool can come to zero and cost something: nothing was used in all or in one of the pool's hours or
    /// days, or what was used is rounded to nothing.
    pub fn can_be_zero(&self, catalogue: &Catalogue) -> bool {
        !self.measured.is_used() || catalogue.price(catalogue.sku(self.sku).price).flat_when_zero
    }
}

/// A series of a meter that chooses tiers.
#[derive(Clone, Debug)]
pub struct TierSelector<'a> {
    pub account: &'a str,
    pub payer: &'a AccountId,
    pub group: Option<&'a GroupName>,
    pub measured: MeasuredSeries,
}

/// What the first stage makes.
pub struct UsageCharges<'a> {
    /// In the order in which they were made: for each series free units first, then tiers.
    pub charges: Vec<ChargePart>,
    pub pools: Vec<SharedPool>,
    /// Priced quantity of each series.
    pub quantities: Vec<i128>,
    /// Series that have no charge after all, and why.
    pub dropped: BTreeMap<usize, UnpricedReason>,
    /// What outlives the cycle.
    pub draws: Vec<Draw<'a>>,
    /// What pools of the contract year give back of what other cycles were charged.
    pub taken_back: Vec<TakenBack<'a>>,
    /// What comes back in money.
    pub returned: Vec<ReturnedCharge<'a>>,
    /// What is left of each grant of an allowance.
    pub grants_left: Vec<Quantity>,
}

impl UsageCharges<'_> {
    /// Adds what is due beside usage.
    pub fn add(&mut self, charges: Vec<ChargePart>) {
        self.charges.extend(charges);
    }
}

/// Whose cycle is charged, and what its contract has to say about it.
#[derive(Clone, Copy)]
pub struct ChargeContext<'a> {
    pub root: &'a AccountId,
    pub cycle: CycleId,
    pub calendar: &'a Calendar,
    pub plans: &'a PlanTerms,
    /// The machine version whose rules apply.
    pub rules: Rules,
    /// As they were before the cycle.
    pub balances: &'a BTreeMap<BalanceKey, Money>,
    /// Of a cycle that goes on: then no minimum is due yet (docs/pricing/rules/bills.md).
    pub interim: bool,
    /// When series of prices whose limits are prorated are subscribed to, by their places.
    pub spans: &'a BTreeMap<usize, Vec<Span>>,
    /// Parts of series that add nothing and are on no bill. Their earlier usage still counts towards a pool's peak or
    /// its distinct values.
    pub unused_parts: &'a [PricedSeries<'a>],
    /// For prices whose pools last one.
    pub year: PoolYear,
    pub ladders: YearLadders<'a>,
}

/// What a payer's bill adds to the balance of a pool that outlives the cycle.
#[derive(Clone, Debug)]
pub struct Draw<'a> {
    pub payer: &'a AccountId,
    pub balance: BalanceKey,
    pub before: Money,
    pub amount: Money,
}

/// The lists of the stage, kept between folds.
#[derive(Default)]
pub(crate) struct StageMemory {
    groups: Spare<Group<'static, (PriceIndex, bool)>>,
    left: Spare<i128>,
    pub quantities: Spare<i128>,
    pub charges: Spare<ChargePart>,
    pub pools: Spare<SharedPool>,
    /// Of earlier bills, with room for their keys and slices.
    pub old_pools: Vec<SharedPool>,
}

/// Charges all series of a hierarchy's cycle. They are sorted by account, SKU id, then dimensions.
pub(crate) fn charge_in<'a>(
    memory: &mut StageMemory,
    (catalogue, context): (&'a Catalogue, &ChargeContext<'a>),
    (used, selectors, counters): (&'a [PricedSeries<'a>], &'a [TierSelector<'a>], &'a [Counter<'a>]),
) -> Result<UsageCharges<'a>, FoldError> {
    let (cycle, instants) = (context.calendar.period(context.cycle), context.calendar.instants(context.cycle));
    let mut stage = UsageStage {
        catalogue,
        context: *context,
        hours: i128::from((instants.until.0 - instants.from.0 + HOUR / 2) / HOUR),
        used,
        selectors,
        measure: Measure { catalogue, cycle, counters },
        home: 0,
        progress: Progress::default(),
        reaching: None,
        left: memory.left.take(used.len()),
        lots: BTreeMap::new(),
        quantities: memory.quantities.take(used.len()),
        bought: BTreeMap::new(),
        dropped: BTreeMap::new(),
        charges: memory.charges.take(used.len() + used.len().min(32) + 2),
        pools: memory.pools.take(0),
        old_pools: std::mem::take(&mut memory.old_pools),
        draws: Vec::new(),
        taken_back: Vec::new(),
        grants_left: context.plans.grants.iter().map(|grant| grant.left(context.balances)).collect(),
    };
    stage.left.resize(used.len(), 0);
    let groups = stage.run(memory.groups.take(used.len().min(POOLS_SEARCHED_MAX)))?;
    let UsageStage { charges, pools, quantities, dropped, draws, taken_back, grants_left, left, old_pools, .. } = stage;
    memory.groups.put(groups);
    memory.left.put(left);
    memory.old_pools = old_pools;
    Ok(UsageCharges { charges, pools, quantities, dropped, draws, taken_back, returned: Vec::new(), grants_left })
}

/// What chooses the tiers of one price: by the owner's keys, the tier that each owner reaches.
pub(super) type ReachedTiers<'a> = BTreeMap<PoolKeys<'a>, usize>;

/// Series that share a ladder or a free pool, by their index, ascending.
pub(crate) type Members = SmallVec<[usize; 4]>;

/// The values that tell the pools of one price apart.
pub(crate) type PoolKeys<'a> = SmallVec<[&'a str; 2]>;

/// One pool of a price or of free units.
type Group<'a, I> = (I, PoolKeys<'a>, Members);

/// The pools of all prices. Usage below zero has pools of its own.
pub(super) type Ladders<'a> = Vec<Group<'a, (PriceIndex, bool)>>;

pub(crate) struct UsageStage<'a> {
    pub(crate) catalogue: &'a Catalogue,
    pub(crate) context: ChargeContext<'a>,
    /// Of the cycle, as they really pass.
    pub(crate) hours: i128,
    pub(crate) used: &'a [PricedSeries<'a>],
    pub(crate) selectors: &'a [TierSelector<'a>],
    pub(crate) measure: Measure<'a>,
    /// Of the pool that climbs: whom a charge without usage belongs to.
    pub(crate) home: usize,
    /// Of the pool that climbs.
    pub(super) progress: Progress,
    /// The tiers that the owners of the latest price that asked reach.
    pub(super) reaching: Option<(PriceIndex, ReachedTiers<'a>)>,
    /// What of each series no free units have taken.
    pub(crate) left: Vec<i128>,
    /// The same as (hour of the cycle, quantity), in order of time, of series that are attributed by sequence or whose
    /// price changes or begins anew within the cycle.
    pub(crate) lots: BTreeMap<usize, Vec<(u32, i128)>>,
    quantities: Vec<i128>,
    /// The lots before free pools took from them, of series whose price begins anew within the cycle.
    bought: BTreeMap<usize, Vec<(u32, i128)>>,
    pub(crate) dropped: BTreeMap<usize, UnpricedReason>,
    pub(crate) charges: Vec<ChargePart>,
    pub(crate) pools: Vec<SharedPool>,
    old_pools: Vec<SharedPool>,
    pub(crate) draws: Vec<Draw<'a>>,
    pub(crate) taken_back: Vec<TakenBack<'a>>,
    pub(crate) grants_left: Vec<Quantity>,
}

impl<'a> UsageStage<'a> {
    /// Fills `room` with the pools of all prices.
    fn run(&mut self, room: Ladders<'a>) -> Result<Ladders<'a>, FoldError> {
        let catalogue = self.catalogue;
        let price_of = |used: &PricedSeries<'a>| [(catalogue.sku(used.sku).price, used.is_negative)];
        let mut ladders = self.group(room, price_of, |(price, _)| &catalogue.price(price).split_by);
        for ((price, _), _, members) in &mut ladders {
            self.drop_too_many(catalogue.price(*price), members);
        }
        ladders.retain(|(_, _, members)| !members.is_empty());
        let split = self.split_pools(&ladders);
        let is_split = |position: usize| split.binary_search_by_key(&position, |pool| pool.position).is_ok();
        let parts = self.pool_parts(&split, &ladders);
        let unused = self.unused_parts_by_pool(&ladders);
        for (position, ((price, _), _, members)) in ladders.iter().enumerate() {
            let (price, unused) = (catalogue.price(*price), unused.get(&position).map_or(&[][..], Vec::as_slice));
            self.convert((price, price.round_units.filter(|_| !is_split(position))), (members, unused))?;
        }
        if !parts.is_empty() {
            self.round_parts(&parts)?;
        }
        self.quantities.extend_from_slice(&self.left);
        if !self.lots.is_empty() {
            self.bought = self.lots.clone();
        }
        self.cut_lots();
        if catalogue.has_free_pools() {
            self.free_pools()?;
        }
        self.allowances()?;

        let brought = (!parts.is_empty()).then(|| self.left.clone());
        for (_, ((price, _), keys, members)) in ladders.iter().enumerate().filter(|(position, _)| !is_split(*position))
        {
            self.apply_tiers(*price, keys, members)?;
        }
        if let Some(brought) = brought {
            self.charge_parts(&parts, &ladders, &brought)?;
        }
        Ok(ladders)
    }

    /// The series that `of` puts under one id, split into pools. Sorted by id, then by the keys' values.
    fn group<I: Ord + Copy + Hash, Ids: IntoIterator<Item = I>>(
        &self,
        mut groups: Vec<Group<'a, I>>,
        of: impl Fn(&PricedSeries<'a>) -> Ids,
        split_by: impl Fn(I) -> &'a SplitBy,
    ) -> Vec<Group<'a, I>> {
        // Looked up, never iterated: the groups are sorted at the end.
        let (mut positions, hasher) = (HashTable::<usize>::new(), FixedState::default());
        let mut keys = PoolKeys::new();
        for (index, used) in self.used.iter().enumerate().filter(|(_, used)| used.reason.is_in_pools()) {
            for id in of(used) {
                keys.clear();
                self.keys(used, split_by(id), &mut keys);
                let is_it = |at: &usize| {
                    let (own_id, own, _) = &groups[*at];
                    *own_id == id && own.iter().zip(&keys).all(|(own, key)| is_same_text(own, key))
                };
                let found = if groups.len() < POOLS_SEARCHED_MAX {
                    (0..groups.len()).rfind(is_it)
                } else {
                    let hash_of = |at: &usize| hasher.hash_one((groups[*at].0, &groups[*at].1));
                    for at in positions.len()..groups.len() {
                        positions.insert_unique(hash_of(&at), at, hash_of);
                    }
                    positions.find(hasher.hash_one((id, &keys)), is_it).copied()
                };
                match found {
                    Some(at) => groups[at].2.push(index),
                    None => groups.push((id, PoolKeys::from_slice(&keys), Members::from_buf_and_len([index; _], 1))),
                }
            }
        }
        groups.sort_unstable_by(|one, other| one.0.cmp(&other.0).then_with(|| one.1.cmp(&other.1)));
        groups
    }

    /// The values of a pool's keys for one series. A group lies within a payer, so its payer comes along.
    #[inline(always)]
    pub(super) fn keys(&self, used: &PricedSeries<'a>, split_by: &SplitBy, keys: &mut PoolKeys<'a>) {
        for key in &split_by.0 {
            match key {
                SplitKey::Customer | SplitKey::Payer | SplitKey::Group | SplitKey::Account => {
                    self.owner_key(used.series.account.as_str(), used.payer, used.group, key, keys);
                }
                SplitKey::Region => keys.push(&used.series.region),
                SplitKey::Service => keys.push(&used.series.service),
                SplitKey::Sku => keys.push(self.catalogue.sku(used.sku).id.as_str()),
                SplitKey::Attribute(name) => {
                    let own = used.series.attributes.iter().find(|(own, _)| **own == **name);
                    keys.push(own.map_or("", |(_, value)| value));
                }
            }
        }
    }

    /// The values of those keys that say whose usage it is; the others are passed over.
    pub(super) fn owner_keys(
        &self,
        account: &'a str,
        payer: &'a AccountId,
        group: Option<&'a GroupName>,
        split_by: &SplitBy,
        keys: &mut PoolKeys<'a>,
    ) {
        for key in &split_by.0 {
            self.owner_key(account, payer, group, key, keys);
        }
    }

    #[inline(always)]
    fn owner_key(
        &self,
        account: &'a str,
        payer: &'a AccountId,
        group: Option<&'a GroupName>,
        key: &SplitKey,
        keys: &mut PoolKeys<'a>,
    ) {
        match key {
            SplitKey::Customer => keys.push(self.context.root.as_str()),
            SplitKey::Payer => keys.push(payer.as_str()),
            SplitKey::Group => {
                keys.push(payer.as_str());
                keys.push(group.map_or("", GroupName::as_str));
            }
            SplitKey::Account => keys.push(account),
            SplitKey::Region | SplitKey::Service | SplitKey::Sku | SplitKey::Attribute(_) => (),
        }
    }

    fn free_pools(&mut self) -> Result<(), FoldError> {
        let catalogue = self.catalogue;
        // In the order of the catalogue's pools; a series may draw from several, one after the other.
        let draws = |used: &PricedSeries<'a>| catalogue.sku(used.sku).pools.iter().copied();
        for (id, keys, mut members) in self.group(Vec::new(), draws, |id| &catalogue.pool(id).split_by) {
            let free = catalogue.pool(id);
            members.retain(|index| !self.dropped.contains_key(index));
            let source = Source::FreePool { pool: free.id.clone() };
            let pool = self.shared(&free.id, &free.split_by, &keys, &members)?;
            self.give_free(free.units, free.share, source, pool, &members, None)?;
        }
        Ok(())
    }

    /// What is left of the members, in the cycle or within some hours.
    pub(crate) fn amounts(&self, members: &Members, window: Option<&Window>) -> Parts {
        match window {
            None => parts_of(members, |index| self.left[index]),
            Some(_) => parts_of(members, |index| sum_within(self.lots.get(&index), window)),
        }
    }

    /// What the members used, whatever made it free, in the cycle or within some hours.
    pub(crate) fn brought(&self, members: &Members, window: Option<&Window>) -> Parts {
        match window {
            None => parts_of(members, |index| self.quantities[index]),
            Some(_) => parts_of(members, |index| sum_within(self.bought.get(&index), window)),
        }
    }

    /// The least and the most that a pool of these members is charged.
    pub(crate) fn limits(&self, price: &Price, members: &Members) -> (Money, Option<Money>) {
        if price.minimum.is_zero() && price.maximum.is_none() {
            return (Money::ZERO, None);
        }
        if let Some(maximum) = self.progress.shared_maximum {
            return (Money::ZERO, maximum.size);
        }
        let spans: Vec<Span> =
            members.iter().filter_map(|index| self.context.spans.get(index)).flatten().copied().collect();
        let period = self.measure.cycle;
        let of = |amount: Money| match spans.is_empty() {
            true => Some(amount),
            false => prorated(amount, price.prorate_limits, &spans, &period),
        };
        let least = if self.context.interim { None } else { of(price.minimum) };
        (least.unwrap_or_default(), price.maximum.and_then(of))
    }

    /// Makes up to `units` of the members' quantities free.
    pub(crate) fn give_free(
        &mut self,
        units: Quantity,
        share: Attribution,
        source: Source,
        pool: Option<u32>,
        members: &Members,
        window: Option<&Window>,
    ) -> Result<(), FoldError> {
        let weights = self.amounts(members, window);
        let total = sum(&weights);
        let total = total.ok_or_else(|| FoldError::Overflow { what: "the quantity of a pool".to_owned() })?;
        let free = units.0.min(total);
        if free <= 0 {
            return Ok(());
        }
        let parts = match share {
            Attribution::Prorata => {
                let parts = prorata_parts(free, &weights);
                self.shrink_lots(members, &parts, window);
                parts
            }
            Attribution::Sequence => self.take(free, members, window),
        };
        assert!(parts.iter().sum::<i128>() == free, "free parts sum to the free units");
        for (index, part) in members.iter().zip(parts) {
            self.left[*index] -= part;
            if part != 0 {
                let (source, quantity, rate) = (source.clone(), Some(part), Some(Rate::ZERO));
                self.charges.push(ChargePart { item: *index, source, quantity, rate, amount: 0, pool });
            }
        }
        Ok(())
    }

    /// Takes each member's part off its lots, in proportion.
    fn shrink_lots(&mut self, members: &Members, parts: &[i128], window: Option<&Window>) {
        for (index, part) in members.iter().zip(parts) {
            let Some(lots) = self.lots.get_mut(index).filter(|_| *part != 0) else { continue };
            let inside = within(lots, |lot| lot.0, window);
            let lots = &mut lots[inside];
            let sizes: Vec<i128> = lots.iter().map(|(_, size)| *size).collect();
            for (lot, off) in lots.iter_mut().zip(prorata(*part, &sizes)) {
                lot.1 -= off;
            }
        }
    }

    /// Takes `amount` of the members' lots, in the cycle or within some hours, by time, then account, usage type,
    /// operation and region. Parts are by member.
    pub(crate) fn take(&mut self, amount: i128, members: &Members, window: Option<&Window>) -> Parts {
        let mut order = Vec::new();
        for (position, index) in members.iter().enumerate() {
            let series = self.used[*index].series;
            let who = (&series.account, &series.usage_type, &series.operation, &series.region);
            let Some(lots) = self.lots.get(index) else { continue };
            let inside = within(lots, |lot| lot.0, window);
            order.extend(inside.map(|lot| (lots[lot].0, who, position, lot, lots[lot].1)));
        }
        order.sort();
        let mut sizes: Vec<i128> = order.iter().map(|(.., size)| *size).collect();
        let taken = take_in_sequence(&mut sizes, amount);
        let mut parts = Parts::from_elem(0, members.len());
        for ((_, _, position, lot, _), part) in order.into_iter().zip(taken) {
            parts[position] += part;
            let lots = self.lots.get_mut(&members[position]).expect("a member by sequence has lots");
            lots[lot].1 -= part;
        }
        parts
    }

    /// Writes down a pool of more than one series.
    pub(crate) fn shared(
        &mut self,
        id: &PriceId,
        split_by: &SplitBy,
        keys: &[&str],
        members: &Members,
    ) -> Result<Option<u32>, FoldError> {
        if members.len() < 2 {
            return Ok(None);
        }
        self.note_pool(id, split_by, keys, members).map(Some)
    }

    /// Writes down a pool; answers its place.
    pub(crate) fn note_pool(
        &mut self,
        id: &PriceId,
        split_by: &SplitBy,
        keys: &[&str],
        members: &Members,
    ) -> Result<u32, FoldError> {
        let quantity = Quantity(self.sum_left(members)?);
        let (mut named, mut slices) = self.old_pools.pop().map(|own| (own.keys, own.slices)).unwrap_or_default();
        slices.clear();
        named.truncate(keys.len());
        named.reserve_exact(keys.len() - named.len());
        let mut values = keys.iter().copied().enumerate();
        let mut put = |key: &SplitKey| {
            let (at, value) = values.next().expect("each key of a pool has a value");
            match named.get_mut(at) {
                Some(own) => {
                    own.0.clone_from(key);
                    if !is_same_text(&own.1, value) {
                        value.clone_into(&mut own.1);
                    }
                }
                None => named.push((key.clone(), value.to_owned())),
            }
        };
        for key in &split_by.0 {
            if *key == SplitKey::Group {
                put(&SplitKey::Payer);
            }
            put(key);
        }
        self.pools.push(SharedPool { id: id.clone(), keys: named, quantity, slices });
        Ok(self.pools.len() as u32 - 1)
    }

    fn sum_left(&self, members: &Members) -> Result<i128, FoldError> {
        let total = members.iter().try_fold(0i128, |sum, index| sum.checked_add(self.left[*index]));
        total.ok_or_else(|| FoldError::Overflow { what: "the quantity of a pool".to_owned() })
    }
}

/// A number for each member.
#[inline]
pub(super) fn parts_of(members: &[usize], number: impl Fn(usize) -> i128) -> Parts {
    let mut few = [0; 4];
    if members.len() > few.len() {
        return members.iter().map(|index| number(*index)).collect();
    }
    few.iter_mut().zip(members).for_each(|(part, index)| *part = number(*index));
    Parts::from_buf_and_len(few, members.len())
}

fn sum_within(lots: Option<&Vec<(u32, i128)>>, window: Option<&Window>) -> i128 {
    lots.map_or(0, |lots| lots[within(lots, |lot| lot.0, window)].iter().map(|(_, size)| *size).sum())
}

pub(crate) fn sum(values: &[i128]) -> Option<i128> {
    values.iter().try_fold(0i128, |sum, value| sum.checked_add(*value))
}
