//! A catalogue compiled for use: which meter a record belongs to, which SKU a series, what a SKU costs. Immutable; one
//! value is shared by all shards of a node. How a document becomes one lives in `compile.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

pub use super::aggregation::{check_correction, counted_of};
use super::compile::ladder;
use super::document::fee::{FeeDue, FeePeriod, Prorate};
use super::document::plan::{Audience, DiscountBase, PlanAnchor};
use super::document::pool::{Attribution, PoolPeriod};
use super::document::record::{EachRecord, SIZE};
use super::document::{Aggregation, Bucket, LevelDocument, MeterDocument, TaxRounding};
use super::entitlements::cap::Entitlements;
use super::hours::WeekHours;
use super::limits::{COUNTER_MAX, CYCLE_HOURS_MIN, LOT_COST_MAX, LOT_UNITS_MAX};
use super::order::Stage;
use super::pool::{FreePool, SplitBy};
use super::rate::Ladder;
use super::reservation::terms::ReservationTerms;
use super::rounding::RoundingRule;
use super::seat_tiers::SeatTier;
use super::selector::Pattern;
use super::versions::fingerprint::Fingerprint;
use crate::base::id::{AccountId, CatalogueName, ClauseId, Currency, MeterId, PriceId, SkuId};
use crate::base::money::{Money, Quantity, Rate, SCALE};
use crate::base::rules::Rules;
use crate::base::time::{CycleId, HOUR, Period, Timestamp};
use crate::base::wide::Rounding;
use crate::parties::numbering::NumberingDocument;
use crate::parties::party::IssuerDocument;
use crate::parties::payment_terms::PaymentTerms;

/// Index of a meter in one version of a catalogue. Another version may number its meters differently: what outlives a
/// version names the meter by its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MeterIndex(pub u32);

/// Index of a SKU in one version of a catalogue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SkuIndex(pub u32);

/// Index of a price in one version of a catalogue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PriceIndex(pub u32);

/// Index of a free pool in one version of a catalogue; pools are consumed in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PoolIndex(pub u32);

/// What is measured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Meter {
    pub id: MeterId,
    pub service: Arc<str>,
    pub usage_type: Arc<str>,
    pub operation: Pattern,
    pub region: Pattern,
    pub aggregation: Aggregation,
    /// Decimals of its counters, 0 to 12.
    pub scale: u32,
    pub bucket: Bucket,
    /// Of a level alone.
    pub level: LevelDocument,
    /// The records' amounts are counted in place of their quantities.
    pub of_amount: bool,
    /// Each record's amount is kept.
    pub keeps_records: bool,
    /// A record that lasts some time counts in parts.
    pub spreads: bool,
    /// What a record counts by itself.
    pub each_record: Option<Arc<EachRecord>>,
    /// Records may be below zero.
    pub is_signed: bool,
    /// How digits beyond its scale are rounded; `None`: they are refused.
    pub round: Option<Rounding>,
    /// Whether its records are kept if the cluster has a usage archive.
    pub is_archived: bool,
    /// Names of the attributes that a series may have, sorted; its size among them.
    pub attributes: Vec<Arc<str>>,
    /// Largest magnitude of a counter, as an integer at `scale`. Derived from the rates that can charge this meter so
    /// that no fold can overflow; usage that would pass it is refused.
    pub ceiling: i128,
    /// Whether it chooses the tier of some price.
    pub chooses_tiers: bool,
    /// Whether a SKU of it holds only at some hours of the week.
    pub names_hours: bool,
    /// The days on which one of its prices changes, in order.
    pub price_days: Vec<Timestamp>,
    /// Whether a price or a free pool needs the usage of each day.
    pub is_rated_by_day: bool,
    /// The SKUs that can match a series of this meter, by file order.
    pub(super) skus: Vec<SkuIndex>,
    /// Those of one literal region, so that a price list with a SKU a region is not searched from end to end.
    pub(super) skus_by_region: Lookup<Vec<SkuIndex>>,
    /// The others.
    pub(super) skus_of_any_region: Vec<SkuIndex>,
}

impl Meter {
    /// The sizes that it sorts records by.
    pub fn sizes(&self) -> &[(Arc<str>, i128)] {
        self.each_record.as_ref().map_or(&[], |own| &own.sizes)
    }

    /// Whether a record may bring an attribute.
    pub fn takes(&self, attribute: &str) -> bool {
        self.attributes.iter().any(|own| **own == *attribute) && (attribute != SIZE || self.sizes().is_empty())
    }

    /// Whether its usage can be divided at the beginning of a day.
    pub fn splits_by_day(&self, rules: Rules) -> bool {
        rules.splits_all_usage || self.has_daily_sums()
    }

    /// Whether even machine version 3 divides its usage by day.
    pub fn has_daily_sums(&self) -> bool {
        self.bucket != Bucket::Month && self.aggregation.rules().is_additive
    }

    /// The largest counter that neither costs nor measures more than a lot may, at `rate` a unit after `convert`.
    pub fn ceiling_at(&self, convert: &Convert, rate: Rate) -> i128 {
        let hours = if convert.by_hours_of_cycle { CYCLE_HOURS_MIN } else { 1 };
        let by_units = ladder::ceiling(self.scale, convert.divide, hours, Rate::ONE, LOT_UNITS_MAX, COUNTER_MAX);
        ladder::ceiling(self.scale, convert.divide, hours, rate, LOT_COST_MAX, by_units)
    }
}

/// Why a record has no meter.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MeterError {
    #[error(
        "no meter in the catalogue matches this service, usage type, operation and region; declare a meter or correct \
         the record"
    )]
    UnknownMeter,
    #[error(
        "the meter does not declare attribute '{0}'; remove the attribute from the usage record, or add it to \
         the meter's `attributes` in a new catalogue version"
    )]
    UnknownAttribute(String),
}

/// A fee of a catalogue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fee {
    /// Under which it stands on bills.
    pub sku: SkuIndex,
    pub meter: MeterIndex,
    /// For one, for one whole period.
    pub amount: Money,
    pub period: FeePeriod,
    pub due: FeeDue,
    pub prorate: Prorate,
    /// What a broken period's days are divided by, where that is stated.
    pub days: Option<u32>,
}

/// One version of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub name: PriceId,
    pub effective: Timestamp,
    pub audience: Audience,
    pub anchor: PlanAnchor,
    /// The longest period of its fees; a month where none recurs.
    pub period: FeePeriod,
    pub trial_days: u32,
    pub notice_days: u32,
    /// After so many it ends.
    pub months: Option<u32>,
    pub fees: Vec<PlanFee>,
    pub allowances: Vec<Allowance>,
    /// From a SKU that the catalogue declares to its form with the plan's price.
    pub skus: BTreeMap<SkuIndex, SkuIndex>,
    pub discounts: Vec<Discount>,
    pub entitlements: Option<Arc<Entitlements>>,
    pub reservation: Option<Arc<ReservationTerms>>,
    /// The services of a seller's plan. Empty for a plan of the operator.
    pub services: Vec<Arc<str>>,
    /// The plan with the prices and allowances of its trial, if those differ.
    pub trial: Option<Box<Plan>>,
    /// The zero price of free usage. Only the plan in `trial` can have one.
    pub free_price: Option<PriceIndex>,
    /// Of its document.
    pub hash: [u8; 32],
}

/// A fee of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanFee {
    /// Within the plan, and on bills.
    pub id: Arc<str>,
    pub sku: SkuId,
    pub fee: Fee,
    /// Where it is due for each seat: the seats that owe nothing.
    pub free_seats: Option<Quantity>,
    /// Set if it is one tier of a fee.
    pub(crate) tier: Option<SeatTier>,
}

/// Free units that come with a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Allowance {
    /// Within the plan, and on bills.
    pub id: Arc<str>,
    pub name: PriceId,
    /// For a whole period, and for each seat where it says so.
    pub units: Quantity,
    /// As the catalogue declares them; at least one.
    pub skus: BTreeSet<SkuIndex>,
    pub period: FeePeriod,
    pub per_seat: bool,
    pub is_prorated: bool,
    pub keep_included: bool,
    /// Further periods in which the units can be used.
    pub carry_over: u32,
    pub shared: bool,
}

/// What a plan takes off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Discount {
    /// On bills.
    pub id: ClauseId,
    pub size: DiscountSize,
    pub of: DiscountBase,
    pub months: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiscountSize {
    /// 0 to 1.
    Share(Rate),
    /// In each cycle.
    Amount(Money),
}

/// What is priced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sku {
    pub id: SkuId,
    pub name: Option<Arc<str>>,
    pub matches: SeriesPattern,
    /// The priced unit.
    pub unit: Arc<str>,
    pub convert: Convert,
    pub price: PriceIndex,
    /// Free pools that this SKU draws from, in the order of consumption.
    pub pools: Vec<PoolIndex>,
}

/// Which series something applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeriesPattern {
    pub service: Pattern,
    pub usage_type: Pattern,
    pub operation: Pattern,
    pub region: Pattern,
    /// Each named attribute must be there and match.
    pub attributes: BTreeMap<Arc<str>, Pattern>,
    /// When in the week; `None` for always.
    pub hours: Option<WeekHours>,
}

impl SeriesPattern {
    /// Whether a series of a meter that is known to match service and usage type belongs here.
    #[inline]
    fn matches_rest<N: AsRef<str>, V: AsRef<str>>(&self, operation: &str, region: &str, attributes: &[(N, V)]) -> bool {
        self.operation.matches(operation)
            && self.region.matches(region)
            && self.attributes.iter().all(|(name, pattern)| {
                attributes.iter().any(|(own, value)| own.as_ref() == &**name && pattern.matches(value.as_ref()))
            })
    }
}

/// From a meter's unit to the priced unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Convert {
    pub divide: Quantity,
    pub by_hours_of_cycle: bool,
}

/// How a pool's quantity is charged and shared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Price {
    pub id: PriceId,
    pub name: Option<Arc<str>>,
    pub ladder: Ladder,
    /// Units of each pool that are free before the ladder begins.
    pub free_units: Quantity,
    /// Decimals and mode to which the pool's total is rounded first.
    pub round_units: Option<(i32, Rounding)>,
    pub split_by: SplitBy,
    /// How long a pool lasts.
    pub period: PoolPeriod,
    pub attribution: Attribution,
    /// Added for each record of a pool.
    pub per_record: Money,
    /// The least that a pool with usage or a subscription is charged; zero for none.
    pub minimum: Money,
    /// The most that a pool is charged.
    pub maximum: Option<Money>,
    /// What of minimum and maximum holds where a pool is subscribed to for a part of its period.
    pub prorate_limits: Prorate,
    /// Whether a pool of nothing pays the first tier's flat part.
    pub flat_when_zero: bool,
    /// The ladders that follow each other, oldest first, with the first instant of each.
    pub changes: Vec<(Timestamp, Ladder)>,
    /// Whether a level climbs the ladder at every instant.
    pub prorates: bool,
    /// What chooses the tier in place of the pool's quantity; empty for that.
    pub reached_by: Vec<ReachedBy>,
    /// Where each record is charged by itself.
    pub records: Option<RecordRule>,
    /// The customer is paid what it comes to.
    pub pays_out: bool,
    /// It prices a meter whose sums may be below zero.
    pub is_signed: bool,
}

/// What holds for each record of a percentage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecordRule {
    /// Records that are free.
    pub free: Option<u64>,
    /// What of their quantities is free.
    pub free_amount: Option<Quantity>,
    pub minimum: Money,
    pub maximum: Option<Money>,
}

impl Price {
    /// A price per unit with nothing else about it.
    pub fn per_unit(id: PriceId, rate: Rate) -> Price {
        Price {
            id,
            name: None,
            ladder: Ladder::per_unit(rate),
            free_units: Quantity::ZERO,
            round_units: None,
            split_by: SplitBy::payer_and_sku(),
            period: PoolPeriod::Cycle,
            attribution: Attribution::Prorata,
            per_record: Money::ZERO,
            minimum: Money::ZERO,
            maximum: None,
            prorate_limits: Prorate::None,
            flat_when_zero: false,
            prorates: false,
            changes: Vec::new(),
            reached_by: Vec::new(),
            records: None,
            pays_out: false,
            is_signed: false,
        }
    }

    /// The ladders that hold in a cycle, with the hour of the cycle from which on each does; the first from its
    /// beginning.
    pub fn ladders(&self, cycle: &Period) -> Vec<(u32, &Ladder)> {
        let (start, end) = (cycle.from, cycle.until);
        let mut ladders = vec![(0, &self.ladder)];
        for (from, ladder) in self.changes.iter().take_while(|(from, _)| *from < end) {
            // At most 744 hours.
            let hour = (from.0.saturating_sub(start.0).max(0) / HOUR) as u32;
            if hour == 0 {
                ladders.clear();
            }
            ladders.push((hour, ladder));
        }
        ladders
    }

    /// Whether a series of quantity zero can cost something.
    pub fn charges_zero(&self) -> bool {
        self.flat_when_zero || !self.per_record.is_zero() || self.records.is_some()
    }
}

/// A meter that chooses a tier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReachedBy {
    pub meter: MeterIndex,
    /// Where each tier but the last ends, in the meter's unit, lowest first.
    pub bounds: Vec<Quantity>,
}

/// Names to indexes: looked up, never iterated, so its order cannot reach a result.
pub(super) type Lookup<V> = HashMap<Arc<str>, V, FixedState>;

/// One version of a catalogue.
#[derive(Clone, Debug)]
pub struct Catalogue {
    pub name: CatalogueName,
    pub currency: Currency,
    /// First cycle of this version.
    pub effective: CycleId,
    /// blake3 of the document's canonical form.
    pub hash: [u8; 32],
    /// Customers that stay on the version before, in order.
    pub not_for: Arc<[AccountId]>,
    pub rounding: RoundingRule,
    pub tax_rounding: TaxRounding,
    pub stages: Vec<Stage>,
    /// Its bills are due so many days after their date, unless a contract says otherwise.
    pub payment_days: u32,
    /// The issuer's series of invoice numbers.
    pub numbering: Option<NumberingDocument>,
    /// The issuer, if it issues e-invoices. Contracts are checked against it.
    pub e_invoice_issuer: Option<Box<IssuerDocument>>,
    /// The first hold for a payer that names none. Without any, no bill is booked.
    pub terms: Vec<PaymentTerms>,
    pub shared: Vec<super::shared_terms::SharedTerms>,
    pub waves: BTreeMap<crate::base::id::WaveName, super::document::WaveState>,
    pub sign_up: super::sign_up::SignUpDocument,
    pub self_service: super::self_service::SelfService,
    /// Those declared, then one for each fee.
    pub(super) meters: Vec<Meter>,
    /// As the meters.
    pub(super) skus: Vec<Sku>,
    pub(super) prices: Vec<Price>,
    pub(super) pools: Vec<FreePool>,
    pub(super) fees: Vec<Fee>,
    pub(super) fee_ids: BTreeMap<Arc<str>, u32>,
    /// By name, each with its versions in order of time.
    pub(super) plans: BTreeMap<Box<str>, Vec<Plan>>,
    /// How many meters and SKUs the document declares. Those of fees and plans follow them.
    pub(super) declared: (usize, usize),
    /// Service, then usage type, to the meters of both.
    pub(super) meter_lookup: Lookup<Lookup<Vec<MeterIndex>>>,
    pub(super) meter_ids: Lookup<MeterIndex>,
    pub(super) sku_ids: Lookup<SkuIndex>,
    /// The first meter that each SKU prices. This and the next two spare a bill a pass over the whole catalogue.
    pub(super) first_meters: Vec<Option<MeterIndex>>,
    pub(super) yearly_prices: Vec<PriceIndex>,
    pub(super) sku_ranks: Vec<u32>,
    pub(super) fingerprint: Fingerprint,
    pub(super) sellers: Sellers,
}

/// The sellers of one catalogue version. Everything is empty if it has none.
#[derive(Clone, Debug, Default)]
pub(super) struct Sellers {
    /// Only looked up, for each item of each bill.
    pub by_service: HashMap<Arc<str>, AccountId, FixedState>,
    /// The same services, in order.
    pub services: BTreeSet<Arc<str>>,
    /// By meter, so that rating looks up no name.
    pub has_seller: Vec<bool>,
    /// The services that each declared SKU can price.
    pub sku_services: BTreeMap<SkuIndex, BTreeSet<Arc<str>>>,
}

impl Catalogue {
    /// The one meter that measures such a record.
    pub fn meter_of<N: AsRef<str>, V: AsRef<str>>(
        &self,
        service: &str,
        usage_type: &str,
        operation: &str,
        region: &str,
        attributes: &[(N, V)],
    ) -> Result<MeterIndex, MeterError> {
        let index = self
            .meter_lookup
            .get(service)
            .and_then(|of_service| of_service.get(usage_type))
            .into_iter()
            .flatten()
            .copied()
            .find(|index| {
                let meter = self.meter(*index);
                meter.operation.matches(operation) && meter.region.matches(region)
            })
            .ok_or(MeterError::UnknownMeter)?;
        let unknown = attributes.iter().find(|(name, _)| !self.meter(index).takes(name.as_ref()));
        match unknown {
            Some((name, _)) => Err(MeterError::UnknownAttribute(name.as_ref().to_owned())),
            None => Ok(index),
        }
    }

    pub fn meter(&self, index: MeterIndex) -> &Meter {
        &self.meters[index.0 as usize]
    }

    pub fn meter_by_id(&self, id: &str) -> Option<MeterIndex> {
        self.meter_ids.get(id).copied()
    }

    /// Those that are declared.
    pub fn meters(&self) -> &[Meter] {
        &self.meters[..self.declared.0]
    }

    /// Those that are declared, then one for each fee.
    pub fn meters_and_fees(&self) -> &[Meter] {
        &self.meters
    }

    /// The one SKU that prices a series of `meter`; `None` is unpriced. Where the meter names hours,
    /// [`Catalogue::skus_by_hours`] has to be asked.
    pub fn sku_of<N: AsRef<str>, V: AsRef<str>>(
        &self,
        meter: MeterIndex,
        operation: &str,
        region: &str,
        attributes: &[(N, V)],
    ) -> Option<SkuIndex> {
        let meter = self.meter(meter);
        // At most one matches, so the order in which they are tried does not matter.
        let of_region = meter.skus_by_region.get(region).into_iter().flatten();
        let mut candidates = of_region.chain(&meter.skus_of_any_region).copied();
        candidates.find(|index| self.sku(*index).matches.matches_rest(operation, region, attributes))
    }

    /// The SKUs that price a series of `meter`, each in hours of the week that no other has.
    pub fn skus_by_hours<N: AsRef<str>, V: AsRef<str>>(
        &self,
        meter: MeterIndex,
        operation: &str,
        region: &str,
        attributes: &[(N, V)],
    ) -> Vec<SkuIndex> {
        let matches = |index: &SkuIndex| self.sku(*index).matches.matches_rest(operation, region, attributes);
        self.meter(meter).skus.iter().copied().filter(matches).collect()
    }

    /// The SKUs that can price a series of `meter`.
    pub fn skus_of(&self, meter: MeterIndex) -> &[SkuIndex] {
        &self.meter(meter).skus
    }

    pub fn sku(&self, index: SkuIndex) -> &Sku {
        &self.skus[index.0 as usize]
    }

    /// The SKU as the catalogue declares it, of which a plan has this form; any other is itself.
    pub fn listed(&self, index: SkuIndex) -> SkuIndex {
        self.sku_by_id(self.sku(index).id.as_str()).unwrap_or(index)
    }

    pub fn sku_by_id(&self, id: &str) -> Option<SkuIndex> {
        self.sku_ids.get(id).copied()
    }

    /// Those that are declared.
    pub fn skus(&self) -> &[Sku] {
        &self.skus[..self.declared.1]
    }

    pub fn fee_ids(&self) -> impl Iterator<Item = &str> {
        self.fee_ids.keys().map(|id| &**id)
    }

    /// Whether a fee of this version is due for the same time in another one.
    pub fn is_same_fee(&self, other: &Catalogue, id: &str) -> bool {
        let due = |own: &Catalogue| own.fee_by_id(id).map(|fee| (fee.period, fee.due));
        due(self) == due(other)
    }

    pub fn fee_by_id(&self, id: &str) -> Option<&Fee> {
        self.fee_ids.get(id).map(|index| &self.fees[*index as usize])
    }

    pub fn prices(&self) -> &[Price] {
        &self.prices
    }

    pub fn price(&self, index: PriceIndex) -> &Price {
        &self.prices[index.0 as usize]
    }

    pub fn pool(&self, index: PoolIndex) -> &FreePool {
        &self.pools[index.0 as usize]
    }

    /// The versions of a plan, oldest first; none where there is no such plan.
    pub fn plan(&self, name: &str) -> &[Plan] {
        self.plans.get(name).map_or(&[], Vec::as_slice)
    }

    /// All versions of all plans, by name and time.
    pub fn plans(&self) -> impl Iterator<Item = &Plan> {
        self.plans.values().flatten()
    }
}

/// The scale that a meter's document means: a number of things has no decimals.
pub fn meter_scale(meter: &MeterDocument) -> u32 {
    let is_number = meter.aggregation.rules().is_count;
    meter.scale.unwrap_or(if is_number { 0 } else { SCALE })
}
