//! What the plain writer knows of a catalogue and a contract, prepared once for all customers who share them. This is
//! the one place that says which terms are plain: whatever is answered `None` here is left to the general fold.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::bill::{Source, Tier};
use super::plain_codec::{ItemNames, PartId, PlainCodec};
use crate::base::id::{AccountId, ClauseId, SkuId};
use crate::base::money::{Money, Quantity, RATE_SCALE, Rate, SCALE};
use crate::base::time::{CycleId, Timestamp};
use crate::base::wide::power_of_ten;
use crate::contract::document_scope::PercentBase;
use crate::contract::subscription::SubscribedItem;
use crate::contract::terms::{Clause, Contract, Mechanism};
use crate::pricing::active::Span;
use crate::pricing::catalogue::{Catalogue, MeterIndex, Price, PriceIndex, SkuIndex};
use crate::pricing::document::{Aggregation, Bucket, RoundingAt};
use crate::pricing::document_fee::Prorate;
use crate::pricing::document_pool::{Attribution, PoolPeriod};
use crate::pricing::order::Stage;
use crate::pricing::pool::SplitKey;
use crate::usage::series::{Dimensions, SeriesKey};

/// Names dimensions with their SKU among those that a writer has prepared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ItemId(usize);

/// Dimensions with their SKU: an item of any customer's bill.
pub(super) struct PricedItem {
    pub dimensions: Arc<Dimensions>,
    pub sku: SkuIndex,
    /// The first bytes of the SKU's id, which put nearly all items in order without a look at their names.
    pub order: u128,
    pub names: ItemNames,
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
}

impl std::ops::Index<ItemId> for PriceList {
    type Output = PricedItem;
    fn index(&self, id: ItemId) -> &PricedItem {
        &self.items[id.0]
    }
}

impl PriceList {
    /// `None` where every line is rounded, or a yearly minimum may be due without usage.
    pub fn new(catalogue: Arc<Catalogue>, cycle: CycleId) -> Option<PriceList> {
        let has_minimum = |price: &Price| price.period == PoolPeriod::ContractYear && !price.minimum.is_zero();
        let is_plain = catalogue.rounding.at != RoundingAt::Line && !catalogue.prices().iter().any(has_minimum);
        let (codec, pools, fees) = (PlainCodec::new(&catalogue), BTreeMap::new(), BTreeMap::new());
        is_plain.then_some(PriceList { catalogue, cycle, codec, items: Vec::new(), pools, fees })
    }

    /// The item of what a meter counts. `None` unless it is a month's sum on nothing but a ladder with free units.
    pub fn usage(&mut self, meter: &str, dimensions: &Arc<Dimensions>) -> Option<ItemId> {
        let catalogue = self.catalogue.clone();
        let index = catalogue.meter_by_id(meter)?;
        let meter = catalogue.meter(index);
        let is_sum = matches!(meter.aggregation, Aggregation::Sum | Aggregation::Count);
        if !is_sum || meter.bucket != Bucket::Month || meter.keeps_records || meter.names_hours {
            return None;
        }
        let sku_index = catalogue.sku_of(index, &dimensions.operation, &dimensions.region, &dimensions.attributes)?;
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
        let (meter, own) = (self.catalogue.meter(meter), self.catalogue.sku(sku));
        let names = ItemNames {
            dimensions: self.codec.dimensions(&dimensions),
            meter: Some(self.codec.string(meter.id.as_str())),
            sku: self.codec.string(own.id.as_str()),
            unit: self.codec.string(&own.unit),
            scale: meter.scale,
        };
        let order = u128::from_be_bytes(std::array::from_fn(|at| *own.id.as_str().as_bytes().get(at).unwrap_or(&0)));
        self.items.push(PricedItem { dimensions, sku, order, names, pool, free, tiers });
        ItemId(self.items.len() - 1)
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
    /// The clauses in the order in which they apply.
    pub(super) steps: Vec<Step>,
    /// By the instant from which a customer subscribes; `None` where the fees are not plain.
    fees: BTreeMap<Timestamp, Option<Vec<FeeLine>>>,
}

/// A clause with the sources of its lines.
pub(super) enum Step {
    Percent { clause: Clause, share: Rate, source: PartId },
    Tax { clause: Clause, sources: Vec<PartId>, items: TaxItems },
}

/// The items on which a clause charges taxes, by service.
#[derive(Default)]
pub(super) struct TaxItems(BTreeMap<String, ItemNames>);

/// What a subscription is charged.
#[derive(Clone, Copy)]
pub(super) struct FeeLine {
    pub item: ItemId,
    pub source: PartId,
    pub quantity: Quantity,
    pub amount: Money,
}

impl PlainTerms {
    /// `None` where the contract has anything but fees, taxes and percentages of what remains.
    pub(super) fn new(prices: &mut PriceList, contract: Option<Contract>) -> Option<PlainTerms> {
        let contract = contract.filter(|own| own.is_in_force(prices.cycle));
        let stages = contract.as_ref().and_then(|own| own.stages.as_ref()).unwrap_or(&prices.catalogue.stages).clone();
        let mut steps = Vec::new();
        if let Some(contract) = &contract {
            let is_known = |own: &Clause| matches!(own.mechanism, Mechanism::Percent(_) | Mechanism::Tax(_));
            if !contract.clauses.iter().all(|own| is_known(own) && own.exclusive_group.is_none()) {
                return None;
            }
            for clause in stages.iter().flat_map(|stage| contract.clauses_of(*stage, prices.cycle)) {
                steps.push(Step::of(clause, &mut prices.codec)?);
            }
        }
        Some(PlainTerms { contract, stages, steps, fees: BTreeMap::new() })
    }

    /// The lines of a customer's subscriptions. `None` where something of them may come back, or does.
    pub(super) fn fees(&mut self, prices: &mut PriceList, since: Timestamp) -> Option<&[FeeLine]> {
        let Some(contract) = &self.contract else { return Some(&[]) };
        self.fees.entry(since).or_insert_with(|| fee_lines(prices, contract, since)).as_deref()
    }
}

fn fee_lines(prices: &mut PriceList, contract: &Contract, since: Timestamp) -> Option<Vec<FeeLine>> {
    let (catalogue, cycle) = (prices.catalogue.clone(), prices.cycle);
    let span = Span { from: since, to: contract.until.map(CycleId::start) };
    let mut lines = Vec::new();
    for subscription in &contract.subscriptions {
        let SubscribedItem::Fee(id, quantity) = &subscription.what else { return None };
        let fee = catalogue.fee_by_id(id.as_str())?;
        let item = prices.fee(fee.sku, &contract.root)?;
        let rate = Rate(fee.amount.0 * power_of_ten(RATE_SCALE - SCALE));
        for part in fee.due_in(cycle, *quantity, &span, Timestamp(i64::MAX), contract.until == Some(cycle.next()))? {
            let may_come_back = part.of.until > cycle.end() && fee.prorate != Prorate::None;
            if may_come_back || part.returned.is_some() || part.amount < Money::ZERO {
                return None;
            }
            let (fee, subscription): (SkuId, ClauseId) = (id.clone(), subscription.id.clone());
            let source = Source::Fee { fee, subscription, of: part.of, part: part.part };
            let source = prices.codec.source(&source, Some(rate));
            lines.push(FeeLine { item, source, quantity: *quantity, amount: part.amount });
        }
    }
    lines.retain(|line| !line.amount.is_zero());
    Some(lines)
}

impl Step {
    fn of(clause: &Clause, codec: &mut PlainCodec) -> Option<Step> {
        let mut source = |text: &Arc<str>, share| {
            let (clause, text) = (clause.id.clone(), text.clone());
            codec.source(&Source::Clause { clause, text, base: Money::ZERO, tier: None, drawn: false }, Some(share))
        };
        match &clause.mechanism {
            Mechanism::Percent(own) if own.trigger.is_none() && own.base == PercentBase::Remaining => {
                let source = source(&clause.text, own.share);
                Some(Step::Percent { clause: clause.clone(), share: own.share, source })
            }
            Mechanism::Tax(tax) => {
                let sources = tax.rates.iter().map(|rate| source(&rate.text, rate.share)).collect();
                Some(Step::Tax { clause: clause.clone(), sources, items: TaxItems::default() })
            }
            _ => None,
        }
    }
}

impl TaxItems {
    pub fn of(&mut self, service: &str, clause: &ClauseId, payer: &AccountId, codec: &mut PlainCodec) -> ItemNames {
        if let Some(known) = self.0.get(service) {
            return *known;
        }
        let series = SeriesKey::new(payer.clone(), service, clause.as_str(), "", "", Vec::new());
        let (dimensions, sku, unit) = (codec.dimensions(&series), codec.string(clause.as_str()), codec.string(""));
        *self.0.entry(service.to_owned()).or_insert(ItemNames { dimensions, meter: None, sku, unit, scale: 0 })
    }
}
