//! What SKUs, prices and pools must agree on with each other and with the meters: units, attributes, buckets, and room
//! in the counters.

use std::collections::{BTreeMap, BTreeSet};

use super::Compiler;
use super::ladder::{highest_rate, units};
use crate::base::money::{Quantity, Rate, print_scaled};
use crate::base::problem::DocumentPath;
use crate::base::wide::power_of_ten;
use crate::pricing::catalogue::{Catalogue, Convert, Lookup, Meter, MeterIndex, Price, PriceIndex, ReachedBy, Sku};
use crate::pricing::document::pool::{Attribution, PoolPeriod};
use crate::pricing::document::price::Model;
use crate::pricing::document::{Aggregation, Bucket};
use crate::pricing::limits::{CEILING_UNITS_MIN, REACHED_BY_MAX};
use crate::pricing::pool::SplitKey;

impl Compiler<'_> {
    /// Quantities can only be added in one unit.
    pub(in crate::pricing) fn one_unit<'s>(
        &mut self,
        whom: &str,
        members: impl Iterator<Item = &'s Sku>,
        path: &DocumentPath,
    ) {
        let units: BTreeMap<&str, &str> = members.map(|sku| (&*sku.unit, sku.id.as_str())).collect();
        if units.len() > 1 {
            let listed: Vec<String> = units.iter().map(|(unit, sku)| format!("{unit} ({sku})")).collect();
            self.problems.error(
                path,
                format!("{whom} combines SKUs with different units: {}", listed.join(", ")),
                "give the SKUs the same `unit`, or count them separately, for example by adding `sku` to the \
                 `split_by` list",
            );
        }
    }

    pub(in crate::pricing) fn shared_ladders(&mut self, meters: &[Meter], skus: &[Sku], prices: &[Price]) {
        let mut members: BTreeMap<PriceIndex, Vec<usize>> = BTreeMap::new();
        for (index, sku) in skus.iter().enumerate() {
            members.entry(sku.price).or_default().push(index);
        }
        let mut kept: BTreeMap<usize, BTreeSet<&str>> = BTreeMap::new();
        for meter in meters {
            for index in &meter.skus {
                kept.entry(index.0 as usize).or_default().extend(meter.attributes.iter().map(|name| &**name));
            }
        }
        for (price, members) in &members {
            let index = price.0 as usize;
            let price = &prices[index];
            let path = self.price_path(index).key("pool").key("split_by");
            if !price.split_by.by_sku() {
                let whom = format!("the pool of price {}", price.id);
                self.one_unit(&whom, members.iter().map(|member| &skus[*member]), &path);
            }
            for key in &price.split_by.0 {
                let SplitKey::Attribute(name) = key else { continue };
                let keeps = |sku: &usize| kept.get(sku).is_some_and(|names| names.contains(&**name));
                if !members.iter().any(keeps) {
                    self.problems.error(
                        &path,
                        format!(
                            "price {} lists attribute {name} in `pool.split_by`, but none of the price's meters \
                             declares that attribute",
                            price.id
                        ),
                        "add the attribute to the meter's `attributes`, or remove the attribute from \
                         `split_by`",
                    );
                }
            }
        }
    }

    /// Attribution by sequence orders usage by time, so it needs quantities that add up.
    pub(in crate::pricing) fn sequences(&mut self, meters: &[Meter], skus: &[Sku], catalogue: &Catalogue) {
        let mut told = BTreeSet::new();
        for meter in meters.iter().filter(|meter| !meter.aggregation.rules().is_additive) {
            for index in &meter.skus {
                let sku = &skus[index.0 as usize];
                let price = &catalogue.prices[sku.price.0 as usize];
                if price.attribution == Attribution::Sequence && told.insert((price.id.clone(), meter.id.clone())) {
                    let path = self.price_path(sku.price.0 as usize).key("attribution");
                    self.problems.error(
                        &path,
                        format!(
                            "price {} fills its tiers in time order (`attribution: sequence`), but the usage of meter \
                             {} is not a sum over time",
                            price.id, meter.id
                        ),
                        "set `attribution: prorata` on the price, or use a `sum` or `count` meter",
                    );
                }
                for pool in sku.pools.iter().take_while(|_| self.work.step()) {
                    let free = &catalogue.pools[pool.0 as usize];
                    if free.share == Attribution::Sequence && told.insert((free.id.clone(), meter.id.clone())) {
                        let path = self.top.key("pools").index(pool.0 as usize).key("share");
                        self.problems.error(
                            &path,
                            format!(
                                "free pool {} grants its units in time order (`share: sequence`), but the usage of \
                                 meter {} is not a sum over time",
                                free.id, meter.id
                            ),
                            "set `share: prorata` on the free pool, or use a `sum` or `count` meter",
                        );
                    }
                }
            }
        }
    }

    /// Hours of the week need meters that tell hours apart.
    pub(in crate::pricing) fn named_hours(&mut self, meters: &mut [Meter], skus: &[Sku]) {
        let mut told = BTreeSet::new();
        for meter in meters {
            for index in &meter.skus {
                let sku = &skus[index.0 as usize];
                let Some(hours) = &sku.matches.hours else { continue };
                meter.names_hours = true;
                let adds_up = matches!(meter.aggregation, Aggregation::Sum | Aggregation::Count | Aggregation::Maximum);
                let tells =
                    meter.bucket == Bucket::FiveMinutes || meter.bucket == Bucket::Hour && hours.are_whole_hours();
                let bucket = if hours.are_whole_hours() { "hour" } else { "five_minutes" };
                if !(tells && adds_up) && told.insert(*index) {
                    self.problems.error(
                        &self.sku_path(index.0 as usize).key("match").key("hours"),
                        format!(
                            "SKU {} applies only at certain hours, but meter {} cannot split usage at those times of \
                             day",
                            sku.id, meter.id
                        ),
                        format!(
                            "remove `match.hours`, or use a `sum`, `count` or `maximum` meter with `bucket: {bucket}`"
                        ),
                    );
                }
            }
        }
    }

    /// Pools of a day or an hour need meters that tell days or hours apart.
    pub(in crate::pricing) fn periods(&mut self, meters: &[Meter], skus: &[Sku], prices: &[Price]) {
        let mut told = BTreeSet::new();
        for meter in meters {
            for index in &meter.skus {
                let number = skus[index.0 as usize].price.0 as usize;
                let price = &prices[number];

                // The meter's buckets must fit into the period, and its aggregation must give a value for it.
                let (fits, period) = match price.period {
                    PoolPeriod::Cycle => continue,
                    PoolPeriod::Day => (meter.bucket != Bucket::Month || meter.aggregation.rules().is_additive, "day"),
                    PoolPeriod::Hour => (meter.bucket == Bucket::Hour, "hour"),
                    PoolPeriod::ContractYear => (true, "contract year"),
                };
                let is_year = price.period == PoolPeriod::ContractYear;
                let adds_up = match meter.aggregation {
                    Aggregation::Sum | Aggregation::Count => true,
                    Aggregation::Maximum => !is_year,
                    _ => false,
                };

                // Many SKUs may link one price to one meter; the pair is reported once.
                let path = self.price_path(number).key("pool").key("period");
                if !fits && told.insert((number, meter.id.clone())) {
                    self.problems.error(
                        &path,
                        format!(
                            "price {} resets its tiers each {period} (`pool.period`), but the `bucket` of meter {} \
                             does not match that period",
                            price.id, meter.id
                        ),
                        "set a longer `pool.period` on the price, or use a meter with `bucket: hour`",
                    );
                }
                if !adds_up && told.insert((number, meter.id.clone())) {
                    self.problems.error(
                        &path,
                        format!(
                            "price {} resets its tiers each {period} (`pool.period`), but the `aggregation` of meter \
                             {} gives only one value per billing cycle",
                            price.id, meter.id
                        ),
                        match is_year {
                            true => "set the price's `pool.period` to `cycle`, or use a `sum` or `count` meter",
                            false => {
                                "set the price's `pool.period` to `cycle`, or use a `sum`, `count` or `maximum` meter"
                            }
                        },
                    );
                }
            }
        }
    }

    /// Prices that look at records need meters that keep them, in the priced unit.
    pub(in crate::pricing) fn looked_at(&mut self, meters: &[Meter], skus: &[Sku], prices: &[Price]) {
        let mut told = BTreeSet::new();
        for meter in meters {
            for index in &meter.skus {
                let sku = &skus[index.0 as usize];
                let number = sku.price.0 as usize;
                let price = &prices[number];
                if price.records.is_none() {
                    continue;
                }
                if !meter.keeps_records && told.insert((number, meter.id.clone())) {
                    self.problems.error(
                        &self.price_path(number).key("records"),
                        format!(
                            "price {} has per-record rules (`records`), but meter {} does not store individual records",
                            price.id, meter.id
                        ),
                        "use a meter with `keep_records: true`, or remove `records` from the price",
                    );
                }
                let is_plain =
                    sku.convert.divide == Quantity::ONE && !sku.convert.by_hours_of_cycle && sku.pools.is_empty();
                if !is_plain && told.insert((usize::MAX, meter.id.clone())) {
                    self.problems.error(
                        &self.sku_path(index.0 as usize),
                        format!(
                            "SKU {} cannot set `convert` or be in a free pool, because price {} has per-record rules \
                             (`records`)",
                            sku.id, price.id
                        ),
                        "remove `convert` from the SKU and take the SKU out of its free pools, because per-record \
                         rules use each record's original quantity",
                    );
                }
            }
        }
    }

    /// A record that is spread is counted several times.
    pub(in crate::pricing) fn spread(&mut self, meters: &[Meter], skus: &[Sku], prices: &[Price]) {
        let mut told = BTreeSet::new();
        for meter in meters.iter().filter(|meter| meter.spreads) {
            for index in &meter.skus {
                let number = skus[index.0 as usize].price.0 as usize;
                if !prices[number].per_record.is_zero() && told.insert((number, meter.id.clone())) {
                    self.problems.error(
                        &self.price_path(number).key("per_record"),
                        format!(
                            "price {} charges a fee per record, but meter {} splits records over time (`spread: \
                             time`), so one record could be charged several times",
                            prices[number].id, meter.id
                        ),
                        "remove `per_record` from the price, or count the records with a separate meter",
                    );
                }
            }
        }
    }

    /// Tells each meter on which days its prices need its usage divided.
    pub(in crate::pricing) fn days(&mut self, meters: &mut [Meter], skus: &[Sku], catalogue: &Catalogue) {
        let mut told = BTreeSet::new();
        for meter in meters {
            let of_meter = || meter.skus.iter().map(|index| &skus[index.0 as usize]);
            let mut pools = of_meter().flat_map(|sku| &sku.pools).take_while(|_| self.work.step());
            meter.is_rated_by_day = pools.any(|pool| catalogue.pool(*pool).share == Attribution::Sequence);

            let mut days = BTreeSet::new();
            for number in BTreeSet::from_iter(of_meter().map(|sku| sku.price.0 as usize)) {
                let price = &catalogue.prices[number];
                meter.is_rated_by_day |= price.attribution == Attribution::Sequence || price.period == PoolPeriod::Day;
                days.extend(price.changes.iter().map(|(day, _)| *day));
                if price.prorates && !price.changes.is_empty() && told.insert(number) {
                    self.problems.error(
                        &self.price_path(number).key("changes"),
                        format!("price {} cannot combine `changes` with `prorate: ladder`", price.id),
                        "remove `prorate`, or change the price in a new catalogue version",
                    );
                }
            }
            meter.price_days = Vec::from_iter(days);
        }
    }

    /// Ladders that are walked need levels, and members of a pool that can be added before they are converted.
    pub(in crate::pricing) fn prorated(&mut self, meters: &[Meter], skus: &[Sku], prices: &[Price]) {
        let mut told = BTreeSet::new();
        let mut kinds: BTreeMap<(usize, Option<usize>), (Convert, u32, bool)> = BTreeMap::new();
        for meter in meters {
            for index in &meter.skus {
                let index = index.0 as usize;
                let sku = &skus[index];
                let number = sku.price.0 as usize;
                let price = &prices[number];
                if !price.prorates {
                    continue;
                }

                // Proration needs a level, and no free pool may take from it.
                let path = self.price_path(number).key("prorate");
                if meter.aggregation != Aggregation::TimeWeighted && told.insert((number, meter.id.clone())) {
                    self.problems.error(
                        &path,
                        format!(
                            "price {} sets `prorate: ladder`, but meter {} is not a gauge (a value that is measured \
                             over time)",
                            price.id, meter.id
                        ),
                        "use a meter with `aggregation: time_weighted`, or remove `prorate` from the price",
                    );
                }
                if !sku.pools.is_empty() && told.insert((usize::MAX, meter.id.clone())) {
                    self.problems.error(
                        &self.sku_path(index),
                        format!(
                            "SKU {} cannot be in a free pool, because price {} sets `prorate: ladder`",
                            sku.id, price.id
                        ),
                        "remove the SKU from its free pools; to offer free units, use a tier with a rate of 0",
                    );
                }

                // Every member of a pool must be measured like the first.
                let key = (number, Some(index).filter(|_| price.split_by.by_sku()));
                let own = (sku.convert, meter.scale, meter.level.takes_shares());
                if *kinds.entry(key).or_insert(own) != own && told.insert((number, meter.id.clone())) {
                    self.problems.error(
                        &path,
                        format!(
                            "price {} sets `prorate: ladder`, so SKUs that share its tiers must be measured the same \
                             way, but SKU {} (meter {}) has a different `scale`, `level.records` or `convert`",
                            price.id, sku.id, meter.id
                        ),
                        "make `scale`, `level.records` and `convert` the same for all of the price's meters and SKUs, \
                         or add `sku` to `pool.split_by`",
                    );
                }
            }
        }
    }

    /// Finds the meters that choose tiers.
    pub(in crate::pricing) fn reached_by(
        &mut self,
        prices: &mut [Price],
        meters: &mut [Meter],
        ids: &Lookup<MeterIndex>,
    ) {
        let document = self.document;
        for (index, price) in document.prices.iter().enumerate().filter(|(_, price)| !price.reached_by.is_empty()) {
            let path = self.top.key("prices").index(index).key("reached_by");
            if !matches!(price.model, Model::Volume | Model::Stairstep) {
                self.problems.error(
                    &path,
                    format!(
                        "price {} sets `reached_by` (meters that select the tier), which its `model` does not support",
                        price.id
                    ),
                    "set `model` to `volume` or `stairstep`, or remove `reached_by`",
                );
            }
            if price.reached_by.len() > REACHED_BY_MAX {
                let message = format!(
                    "price {} lists {} meters in `reached_by`, but the limit is {REACHED_BY_MAX}",
                    price.id,
                    price.reached_by.len()
                );
                self.problems.error(&path, message, "remove some meters from the list");
            }

            let mut seen = BTreeSet::new();
            for (number, reached) in price.reached_by.iter().enumerate() {
                let path = path.index(number);

                // Each entry names another declared meter.
                if !seen.insert(&reached.meter) {
                    self.problems.error(
                        &path.key("meter"),
                        format!("meter {} is listed twice", reached.meter),
                        "list it once",
                    );
                }
                let meter = ids.get(reached.meter.as_str()).copied();
                if meter.is_none() {
                    let known = document.meters.iter().map(|meter| meter.id.as_str());
                    self.problems.error(
                        &path.key("meter"),
                        format!(
                            "price {} lists meter '{}' in `reached_by`, but that meter is not declared",
                            price.id, reached.meter
                        ),
                        self.spelling.help(&reached.meter, known, "declare the meter under `meters`"),
                    );
                }

                // Every tier but the last needs a bound above the one before.
                let tiers = price.tiers.len();
                if reached.up_to.len() + 1 != tiers {
                    self.problems.error(
                        &path.key("up_to"),
                        format!(
                            "`up_to` lists {} bounds for the {tiers} tiers of price {}, but needs one bound fewer \
                             than there are tiers",
                            reached.up_to.len(),
                            price.id
                        ),
                        "in `up_to`, list one upper bound for every tier except the last",
                    );
                }
                let mut bounds: Vec<Quantity> = Vec::with_capacity(reached.up_to.len());
                for (number, text) in reached.up_to.iter().enumerate() {
                    let path = path.key("up_to").index(number);
                    let bound = units(text, "up_to", &path, &mut self.problems);
                    if bound <= bounds.last().copied().unwrap_or_default() {
                        self.problems.error(
                            &path,
                            format!(
                                "tier {} of price {} ends at {bound}, which is not above its start (the previous \
                                 tier's `up_to`, or 0 for the first tier)",
                                number + 1,
                                price.id
                            ),
                            "sort the bounds in ascending order",
                        );
                    }
                    bounds.push(bound);
                }

                if let Some(meter) = meter {
                    meters[meter.0 as usize].chooses_tiers = true;
                    prices[index].reached_by.push(ReachedBy { meter, bounds });
                }
            }
        }
    }

    pub(in crate::pricing) fn ceilings(&mut self, meters: &mut [Meter], skus: &[Sku], prices: &[Price]) {
        let mut told = BTreeSet::new();
        let highest = |price: &Price| {
            let changed = price.changes.iter().map(|(_, ladder)| highest_rate(ladder));
            changed.fold(highest_rate(&price.ladder), Rate::max)
        };
        let rates: Vec<Rate> = prices.iter().map(highest).collect();
        for meter in meters {
            for index in &meter.skus {
                let sku = &skus[index.0 as usize];
                let rate = rates[sku.price.0 as usize];
                let ceiling = meter.ceiling_at(&sku.convert, rate);
                if ceiling < power_of_ten(CEILING_UNITS_MIN + meter.scale) && told.insert(*index) {
                    self.problems.error(
                        &self.sku_path(index.0 as usize),
                        format!(
                            "the rate of SKU {} is too high ({rate} per unit, with a `convert.divide` of {}): charges \
                             for meter {} would overflow after {} units, but at least 1000000 units must be billable",
                            sku.id,
                            sku.convert.divide,
                            meter.id,
                            print_scaled(ceiling, meter.scale)
                        ),
                        "lower the rate, or raise `convert.divide` so that the rate applies to a larger unit",
                    );
                }
                meter.ceiling = meter.ceiling.min(ceiling);
            }
        }
    }
}
