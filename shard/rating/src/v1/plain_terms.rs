//! What the plain writer knows of a catalogue and a contract, prepared once for all customers who share them. This is
//! the one place that says which terms are plain: whatever is answered `None` here is left to the general fold.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::account::document::{Close, Grace};
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::{AccountId, ClauseId};
use reckoner_core::base::money::{Money, Quantity, RATE_SCALE, Rate, SCALE};
use reckoner_core::base::rules::{FIRST_MACHINE, Rules};
use reckoner_core::base::time::{CycleId, Period, Timestamp};
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::pricing::catalogue::{Catalogue, MeterIndex, Price, PriceIndex, SkuIndex};
use reckoner_core::pricing::document::fee::Prorate;
use reckoner_core::pricing::document::pool::{Attribution, PoolPeriod};
use reckoner_core::pricing::document::{Aggregation, Bucket, RoundingAt};
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::pool::SplitKey;
use reckoner_core::pricing::scope::Scope;
use reckoner_core::usage::series::{Dimensions, SeriesKey};
use reckoner_terms::contract::{Clause, Contract, Mechanism};
use reckoner_terms::document::scope::PercentBase;
use reckoner_terms::subscriptions::subscription::SubscribedItem;

use super::plain_codec::{ItemNames, PartId, PlainCodec};
use crate::body::bill::{Source, Tier};
use crate::plans::plan_terms::{PlanTerms, User, expand};

/// Names dimensions with their SKU among those that a writer has prepared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ItemId(pub(super) u32);

/// Dimensions with their SKU: an item of any customer's bill.
pub(super) struct PricedItem {
    pub dimensions: Arc<Dimensions>,
    dimensions_id: PartId,
    meter: MeterIndex,
    pub sku: SkuIndex,
    /// The first bytes of the SKU's id, which put nearly all items in order without a look at their names.
    pub order: u128,
    pub names: PartId,
    /// Decimals of its counter.
    pub scale: u32,
    /// Equal for items that would climb one ladder together on one bill; `None` of a fee.
    pub pool: Option<usize>,
    /// The sources of its lines: of free units, and of each tier.
    pub free: PartId,
    pub tiers: Vec<PartId>,
}

/// A catalogue version in one cycle, with the items that were asked for so far.
pub(super) struct PriceList {
    pub catalogue: Arc<Catalogue>,
    pub cycle: CycleId,
    pub codec: PlainCodec,
    items: Vec<PricedItem>,
    /// The number of each pool, by its price and the values of its keys.
    pools: BTreeMap<(PriceIndex, Vec<String>), usize>,
    fees: BTreeMap<SkuIndex, Option<ItemId>>,
    /// By dimensions as the codec knows them, meter and SKU.
    usage: BTreeMap<(PartId, MeterIndex, SkuIndex), Option<ItemId>>,
    /// How many terms of a day were made.
    days: u32,
}

impl std::ops::Index<ItemId> for PriceList {
    type Output = PricedItem;
    fn index(&self, id: ItemId) -> &PricedItem {
        &self.items[id.0 as usize]
    }
}

impl PriceList {
    /// `None` where every line is rounded, or a yearly minimum may be due without usage.
    pub fn new(catalogue: Arc<Catalogue>, cycle: CycleId, machine: u32) -> Option<PriceList> {
        let has_minimum = |price: &Price| price.period == PoolPeriod::ContractYear && !price.minimum.is_zero();
        let is_plain = catalogue.rounding.at != RoundingAt::Line && !catalogue.prices().iter().any(has_minimum);
        let (codec, (items, pools, fees, usage)) =
            (PlainCodec::new(catalogue.clone(), cycle, machine), Default::default());
        is_plain.then_some(PriceList { catalogue, cycle, codec, items, pools, fees, usage, days: 0 })
    }

    /// How many items of usage were asked for.
    pub fn prepared(&self) -> usize {
        self.usage.len()
    }

    /// The item of what a meter counts. `None` unless it is a month's sum on nothing but a ladder with free units.
    pub fn usage(&mut self, meter: &str, dimensions: &Arc<Dimensions>) -> Option<ItemId> {
        let catalogue = self.catalogue.clone();
        let index = catalogue.meter_by_id(meter)?;
        let meter = catalogue.meter(index);
        let is_sum = matches!(meter.aggregation, Aggregation::Sum | Aggregation::Count);
        if !is_sum
            || meter.bucket != Bucket::Month
            || meter.keeps_records
            || meter.names_hours
            || !meter.sizes().is_empty()
        {
            return None;
        }
        let sku_index = catalogue.sku_of(index, &dimensions.operation, &dimensions.region, &dimensions.attributes)?;
        let key = (self.codec.dimensions(dimensions), index, sku_index);
        self.usage.get(&key).copied().unwrap_or_else(|| self.prepare(key, dimensions))
    }

    /// The same item under the form that its SKU has in a plan.
    pub fn in_plan(&mut self, item: ItemId, form: SkuIndex) -> Option<ItemId> {
        let key = (self[item].dimensions_id, self[item].meter, form);
        self.usage.get(&key).copied().unwrap_or_else(|| self.prepare(key, &self[item].dimensions.clone()))
    }

    fn prepare(&mut self, key: (PartId, MeterIndex, SkuIndex), dimensions: &Arc<Dimensions>) -> Option<ItemId> {
        let item = self.priced(key.1, key.2, dimensions);
        self.usage.insert(key, item);
        item
    }

    fn priced(&mut self, index: MeterIndex, sku_index: SkuIndex, dimensions: &Arc<Dimensions>) -> Option<ItemId> {
        let catalogue = self.catalogue.clone();
        let sku = catalogue.sku(sku_index);
        let price = Some(catalogue.price(sku.price)).filter(|price| is_plain(price) && sku.pools.is_empty())?;

        // Whose usage it is makes no difference among the series of one account.
        let value = |key: &SplitKey| match key {
            SplitKey::Customer | SplitKey::Payer | SplitKey::Group | SplitKey::Account => String::new(),
            SplitKey::Region => dimensions.region.clone(),
            SplitKey::Service => dimensions.service.clone(),
            SplitKey::Sku => sku.id.to_string(),
            SplitKey::Attribute(name) => {
                let own = dimensions.attributes.iter().find(|(own, _)| **own == **name);
                own.map_or_else(String::new, |(_, value)| value.clone())
            }
        };
        let next = self.pools.len();
        let pool = *self.pools.entry((sku.price, price.split_by.0.iter().map(value).collect())).or_insert(next);

        let free = self.codec.source(&Source::FreeUnits { price: price.id.clone() }, Some(Rate::ZERO));
        let tiers = (1..).zip(&price.ladder.tiers).map(|(index, own)| {
            let package = own.block.or(price.ladder.package.map(|package| package.size));
            let tier = Tier { index, begin: own.begin, end: own.end };
            self.codec.source(&Source::Price { price: price.id.clone(), tier, package }, Some(own.rate))
        });
        let tiers = tiers.collect();
        Some(self.add(index, sku_index, dimensions.clone(), (Some(pool), free, tiers)))
    }

    /// The item that a fee stands on.
    fn fee(&mut self, sku: SkuIndex, anybody: &AccountId) -> Option<ItemId> {
        if let Some(known) = self.fees.get(&sku) {
            return *known;
        }
        let series = self.catalogue.series_of(sku, anybody);
        let item = series.map(|(meter, key)| self.add(meter, sku, key.dimensions, (None, 0, Vec::new())));
        *self.fees.entry(sku).or_insert(item)
    }

    fn add(
        &mut self,
        meter: MeterIndex,
        sku: SkuIndex,
        dimensions: Arc<Dimensions>,
        (pool, free, tiers): (Option<usize>, PartId, Vec<PartId>),
    ) -> ItemId {
        let (index, meter, own) = (meter, self.catalogue.meter(meter), self.catalogue.sku(sku));
        let names = ItemNames {
            dimensions: self.codec.dimensions(&dimensions),
            meter: Some(self.codec.string(meter.id.as_str())),
            sku: self.codec.string(own.id.as_str()),
            unit: self.codec.string(&own.unit),
            scale: meter.scale,
        };
        let order = u128::from_be_bytes(std::array::from_fn(|at| *own.id.as_str().as_bytes().get(at).unwrap_or(&0)));
        let (dimensions_id, scale, names) = (names.dimensions, names.scale, self.codec.item(names));
        let meter = index;
        self.items.push(PricedItem { dimensions, dimensions_id, meter, sku, order, names, scale, pool, free, tiers });
        ItemId(self.items.len() as u32 - 1)
    }
}

/// Every field is named, so that a new one does not compile before somebody has decided about it.
fn is_plain(price: &Price) -> bool {
    let Price {
        id: _,
        name: _,
        ladder: _,
        free_units: _,
        split_by: _,
        prorate_limits: _,
        round_units: None,
        period: PoolPeriod::Cycle,
        attribution: Attribution::Prorata,
        per_record: Money::ZERO,
        minimum: Money::ZERO,
        maximum: None,
        flat_when_zero: false,
        prorates: false,
        records: None,
        pays_out: false,
        is_signed: _,
        changes,
        reached_by,
    } = price
    else {
        return false;
    };
    changes.is_empty() && reached_by.is_empty()
}

/// The terms of customers who have the same standard contract from the same cycle on, or none.
pub struct PlainTerms {
    /// `None` also where it is not in force.
    pub(super) contract: Option<Contract>,
    pub(super) stages: Vec<Stage>,
    /// By the day from which a customer subscribes; `None` where its terms are not plain.
    days: BTreeMap<Timestamp, Option<DayTerms>>,
}

/// What those of them have in common who began on the same day.
#[derive(Default)]
pub(super) struct DayTerms {
    /// Tells it from all others of its writer; 0 without a contract.
    pub number: u32,
    /// The scopes of percentages that depend on a customer's name.
    pub member_scopes: Vec<Scope>,
    pub fees: Vec<FeeLine>,
    /// The clauses in the order in which they apply.
    pub steps: Vec<Step>,
    /// The SKUs that a plan prices, each with its form there.
    pub forms: BTreeMap<SkuIndex, SkuIndex>,
    /// By the SKU as it is priced: the units of its allowance, and the source of their line.
    pub allowances: BTreeMap<SkuIndex, (Quantity, PartId)>,
    /// The time that stands for usage.
    pub at: Timestamp,
}

/// A clause with the sources of its lines.
pub(super) enum Step {
    /// `fees` are those that it is taken off as a plan's.
    Percent {
        clause: Clause,
        stage: Stage,
        share: Rate,
        source: PartId,
        fees: Vec<ItemId>,
    },
    Tax {
        clause: Clause,
        sources: Vec<PartId>,
        items: TaxItems,
    },
}

/// The items on which a clause charges taxes, by service.
#[derive(Default)]
pub(super) struct TaxItems(BTreeMap<String, PartId>);

/// What a subscription is charged.
pub(super) struct FeeLine {
    pub item: ItemId,
    pub source: PartId,
    pub quantity: Quantity,
    pub amount: Money,
    pub subscription: ClauseId,
    pub part: Period,
}

impl PlainTerms {
    /// `None` where the contract has anything but fees, plans, taxes and percentages of what remains.
    pub(super) fn new(prices: &PriceList, contract: Option<Contract>) -> Option<PlainTerms> {
        let contract = contract.filter(|own| own.is_in_force(prices.cycle));
        let stages = contract.as_ref().and_then(|own| own.stages.as_ref()).unwrap_or(&prices.catalogue.stages).clone();
        let is_known = |own: &Clause| matches!(own.mechanism, Mechanism::Percent(_) | Mechanism::Tax(_));
        let is_plain =
            contract.iter().flat_map(|own| &own.clauses).all(|own| is_known(own) && own.exclusive_group.is_none());
        is_plain.then(|| PlainTerms { contract, stages, days: BTreeMap::new() })
    }

    /// The terms of a customer's first day. `None` where something of its fees may come back or does, or where an
    /// allowance outlives the cycle or is for several SKUs.
    pub(super) fn of_day(&mut self, prices: &mut PriceList, since: Timestamp) -> Option<&mut DayTerms> {
        let since = if self.contract.as_ref().is_some_and(|own| !own.subscriptions.is_empty()) {
            since
        } else {
            Timestamp::FIRST
        };
        let new = || {
            self.contract
                .as_ref()
                .map_or(Some(DayTerms::default()), |own| DayTerms::new(prices, own, &self.stages, since))
        };
        self.days.entry(since).or_insert_with(new).as_mut()
    }
}

impl DayTerms {
    fn new(prices: &mut PriceList, contract: &Contract, stages: &[Stage], since: Timestamp) -> Option<DayTerms> {
        let (catalogue, cycle, mut contract) = (prices.catalogue.clone(), prices.cycle, contract.clone());
        contract.subscriptions.iter_mut().for_each(|own| own.span.from = since);
        let root = contract.root.clone();
        let hierarchy = Hierarchy::single(&root, &catalogue.name, cycle, Close::default(), Grace::default());
        let (contract, plans) = expand(&contract, &catalogue, &hierarchy, (cycle, Rules::of(FIRST_MACHINE)))
            .unwrap_or((contract, PlanTerms::default()));

        let clauses = stages.iter().flat_map(|stage| contract.clauses_of(*stage, cycle));
        let fees = fee_lines(prices, &contract, &hierarchy)?;
        let steps: Vec<Step> =
            clauses.map(|clause| Step::of(clause, &fees, &mut prices.codec)).collect::<Option<_>>()?;
        let user = User { account: &root, group: None, payer: &root, root: &root };
        let at = plans.last_moment(user, &cycle.period());
        let forms = plans
            .priced_skus()
            .map(|sku| (sku, plans.sku_at(user, sku, at)))
            .filter(|(sku, form)| sku != form)
            .collect();

        let mut allowances = BTreeMap::new();
        for grant in &plans.grants {
            let [(_, skus)] = &grant.usable[..] else { return None };
            let sku = plans.sku_at(user, *skus.first().filter(|_| skus.len() == 1 && grant.balance.is_none())?, at);
            let source = prices.codec.source(&Source::FreePool { pool: grant.name.clone() }, Some(Rate::ZERO));
            allowances.insert(sku, (grant.units, source)).is_none().then_some(())?;
        }

        let member_scopes = steps.iter().flat_map(Step::scopes).filter(|own| own.names_members()).cloned().collect();
        prices.days += 1;
        Some(DayTerms { number: prices.days, member_scopes, fees, steps, forms, allowances, at })
    }
}

fn fee_lines(prices: &mut PriceList, contract: &Contract, hierarchy: &Hierarchy) -> Option<Vec<FeeLine>> {
    let (catalogue, cycle, calendar) = (prices.catalogue.clone(), prices.cycle.period(), &hierarchy.calendar);
    let is_last = contract.until == Some(prices.cycle.next());
    let mut lines = Vec::new();
    for subscription in &contract.subscriptions {
        let own = subscription.fee(&catalogue, calendar)?;
        let Some(span) = contract.spans_of(subscription, hierarchy.account(&contract.root)?, calendar).pop() else {
            continue;
        };
        let item = prices.fee(own.fee.sku, &contract.root)?;
        let rate = Rate(own.fee.amount.0 * power_of_ten(RATE_SCALE - SCALE));
        let is_kept = own.fee.prorate == Prorate::None && matches!(subscription.what, SubscribedItem::Fee(..));
        for part in
            own.fee.due_in(&cycle, own.quantity, &subscription.schedule(&own, span), Timestamp(i64::MAX), is_last)?
        {
            if part.of.until > cycle.until && !is_kept || part.returned.is_some() || part.amount < Money::ZERO {
                return None;
            }
            let source = Source::Fee {
                fee: own.id.clone(),
                subscription: subscription.id.clone(),
                of: part.of,
                part: part.part,
            };
            let (source, subscription) = (prices.codec.source(&source, Some(rate)), subscription.id.clone());
            lines.push(FeeLine {
                item,
                source,
                quantity: own.quantity,
                amount: part.amount,
                subscription,
                part: part.part,
            });
        }
    }
    Some(lines)
}

impl Step {
    /// All that a percentage asks of an item.
    fn scopes(&self) -> impl Iterator<Item = &Scope> {
        let clause = if let Step::Percent { clause, .. } = self { Some(clause) } else { None };
        clause.into_iter().flat_map(|own| own.exclude.iter().chain([&own.scope]))
    }

    /// `None` also where the lines of one fee do not fare alike.
    fn of(clause: &Clause, lines: &[FeeLine], codec: &mut PlainCodec) -> Option<Step> {
        let mut source = |text: &Arc<str>, share| {
            let (clause, text) = (clause.id.clone(), text.clone());
            codec.source(&Source::Clause { clause, text, base: Money::ZERO, tier: None, drawn: false }, Some(share))
        };
        match &clause.mechanism {
            Mechanism::Percent(own) if own.trigger.is_none() && own.base == PercentBase::Remaining => {
                let source = source(&clause.text, own.share);
                let covers = |line: &FeeLine| clause.covers(&line.subscription, &line.part);
                let fees: Vec<ItemId> = lines.iter().filter(|line| covers(line).0 > 0).map(|line| line.item).collect();
                let is_whole = |line: &FeeLine| !fees.contains(&line.item) || covers(line).0 == covers(line).1;
                let is_alone = |line: &FeeLine| lines.iter().filter(|other| other.item == line.item).count() == 1;
                let is_plain =
                    lines.iter().all(|line| is_whole(line) && (!clause.meets_fees_on_a_day() || is_alone(line)));
                let (stage, share) = (clause.stages()[0], own.share);
                is_plain.then(|| Step::Percent { clause: clause.clone(), stage, share, source, fees })
            }
            Mechanism::Tax(tax) if !tax.is_included && clause.days.is_empty() => {
                let sources = tax.rates.iter().map(|rate| source(&rate.text, rate.share)).collect();
                Some(Step::Tax { clause: clause.clone(), sources, items: TaxItems::default() })
            }
            _ => None,
        }
    }
}

impl TaxItems {
    pub fn of(&mut self, service: &str, clause: &ClauseId, payer: &AccountId, codec: &mut PlainCodec) -> PartId {
        if let Some(known) = self.0.get(service) {
            return *known;
        }
        let series = SeriesKey::new(payer.clone(), service, clause.as_str(), "", "", Vec::new());
        let (dimensions, sku, unit) = (codec.dimensions(&series), codec.string(clause.as_str()), codec.string(""));
        let names = codec.item(ItemNames { dimensions, meter: None, sku, unit, scale: 0 });
        *self.0.entry(service.to_owned()).or_insert(names)
    }
}
