//! Which SKUs can price a meter's series, and what could be claimed twice: two meters for one record, two SKUs for one
//! series. Overlap is computed from the patterns, not guessed from examples.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Compiler, PAIR_STEPS};
use crate::base::work::Work;
use crate::pricing::catalogue::{Lookup, Meter, MeterIndex, SeriesPattern, Sku, SkuIndex};
use crate::pricing::hours::WeekHours;
use crate::pricing::selector::{Pattern, can_match_together};

/// What it costs to compare one or two patterns of a pair.
const COMPARE_STEPS: usize = 5;

impl Compiler<'_> {
    /// Two meters that can count one record are refused.
    pub(in crate::pricing) fn meter_overlaps(&mut self, meters: &[Meter], lookup: &Lookup<Lookup<Vec<MeterIndex>>>) {
        let region = |meter: usize| meters[meter].region.exact().map(|name| &**name);
        let operation = |meter: usize| meters[meter].operation.exact().map(|name| &**name);
        for alike in lookup.values().flat_map(Lookup::values) {
            let alike: Vec<usize> = alike.iter().map(|meter| meter.0 as usize).collect();
            each_pair((&alike, &alike), &[&region, &operation], self.work, &mut |first, second| {
                let (one, other) = (&meters[second], &meters[first]);
                if !self.problems.is_full()
                    && self.work.steps(COMPARE_STEPS)
                    && can_match_together(&[&one.operation, &other.operation])
                    && can_match_together(&[&one.region, &other.region])
                {
                    self.problems.error(
                        &self.top.key("meters").index(second),
                        format!("meters {} and {} (meters[{first}]) can match the same record", one.id, other.id),
                        "narrow the `operation` or `region` of one meter, so that each record matches only one meter. If \
                         one is already in use, give the other another `usage_type`, or remove the other and add its \
                         attributes to the one in use",
                    );
                }
            });
        }
    }

    /// Lists for each meter the SKUs that can match its series; a SKU with none is a mistake.
    pub(in crate::pricing) fn candidates(&mut self, meters: &mut [Meter], skus: &[Sku]) {
        let names: Vec<(Arc<str>, Arc<str>)> =
            meters.iter().map(|meter| (meter.service.clone(), meter.usage_type.clone())).collect();
        // By what a SKU spells out: both names, one of them, or none.
        let mut by_name: BTreeMap<(Option<&str>, Option<&str>), Vec<usize>> = BTreeMap::new();
        for (index, (service, usage_type)) in names.iter().enumerate() {
            let (service, usage_type) = (Some(&**service), Some(&**usage_type));
            for key in [(service, usage_type), (service, None), (None, usage_type), (None, None)] {
                by_name.entry(key).or_default().push(index);
            }
        }

        for (index, sku) in skus.iter().enumerate() {
            let pattern = &sku.matches;
            let spelled = |pattern: &'_ Pattern| pattern.exact().cloned();
            let (service, usage_type) = (spelled(&pattern.service), spelled(&pattern.usage_type));
            let of_name = by_name.get(&(service.as_deref(), usage_type.as_deref())).map_or(&[][..], Vec::as_slice);

            // A meter must overlap the SKU's patterns and keep all its attributes.
            let mut missing: BTreeSet<&str> = BTreeSet::new();
            let mut found = false;
            for meter in of_name.iter().take_while(|_| self.work.step()) {
                let meter = &mut meters[*meter];
                let fits = pattern.service.matches(&meter.service)
                    && pattern.usage_type.matches(&meter.usage_type)
                    && can_match_together(&[&pattern.operation, &meter.operation])
                    && can_match_together(&[&pattern.region, &meter.region]);
                if !fits {
                    continue;
                }
                match pattern.attributes.keys().find(|name| !meter.attributes.contains(*name)) {
                    Some(name) => {
                        missing.insert(name);
                    }
                    None => {
                        self.work.steps(PAIR_STEPS);
                        let own = SkuIndex(index as u32);
                        meter.skus.push(own);
                        match pattern.region.exact() {
                            Some(region) => meter.skus_by_region.entry(region.clone()).or_default().push(own),
                            None => meter.skus_of_any_region.push(own),
                        }
                        found = true;
                    }
                }
            }

            // Only a finished search proves that the SKU matches nothing.
            if found || self.work.is_over() {
                continue;
            }
            let why = match missing.first() {
                Some(name) => format!("SKU {} matches on attribute {name}, which its meters do not declare", sku.id),
                None => format!("SKU {} does not match the usage of any meter", sku.id),
            };
            let help = "correct the SKU's `match` field, or declare a meter for this usage";
            self.problems.error(&self.top.key("skus").index(index).key("match"), why, help);
        }

        // A meter without a SKU still counts usage, so it only gets a warning.
        for (index, meter) in meters.iter().enumerate().filter(|(_, meter)| meter.skus.is_empty()) {
            self.problems.warning(
                &self.top.key("meters").index(index),
                format!(
                    "meter {} has no SKU, so its usage is counted and shown as unpriced, but not charged",
                    meter.id
                ),
                "add a SKU for the meter, with a `rate` of 0 if the usage is free",
            );
        }
    }

    /// Two SKUs that can match one series are refused.
    pub(in crate::pricing) fn sku_overlaps(&mut self, meters: &[Meter], skus: &[Sku]) {
        let region = |sku: usize| skus[sku].matches.region.exact().map(|name| &**name);
        let operation = |sku: usize| skus[sku].matches.operation.exact().map(|name| &**name);
        let mut told = BTreeSet::new();
        for meter in meters {
            let attribute = |name| move |sku: usize| skus[sku].matches.attributes.get(name)?.exact().map(|own| &**own);
            let attributes: Vec<_> = meter.attributes.iter().map(attribute).collect();
            let mut spelled: Vec<Spelling<'_, '_>> = vec![&region, &operation];
            spelled.extend(attributes.iter().map(|attribute| attribute as Spelling<'_, '_>));

            let own: Vec<usize> = meter.skus.iter().map(|index| index.0 as usize).collect();
            each_pair((&own, &own), &spelled, self.work, &mut |first, second| {
                let (a, b) = (&skus[first], &skus[second]);
                if !self.problems.is_full()
                    && overlap(meter, &a.matches, &b.matches, self.work)
                    && told.insert((first, second))
                {
                    self.problems.error(
                        &self.top.key("skus").index(second).key("match"),
                        format!(
                            "SKUs {} (skus[{first}]) and {} can match the same usage of meter {}",
                            a.id, b.id, meter.id
                        ),
                        "narrow the `match` field of one SKU, because the same usage cannot be priced by two SKUs",
                    );
                }
            });
        }
    }
}

/// What something spells out in one dimension; nothing where it leaves that open or has a pattern for it.
type Spelling<'s, 'a> = &'s dyn Fn(usize) -> Option<&'a str>;

/// Calls `compare` for the pairs of two lists, each in the order of the file. Those that spell out different names in a
/// dimension can match nothing together and are left out, so that a price list with a line for each of many names stays
/// quick to check.
fn each_pair(
    (ones, others): (&[usize], &[usize]),
    spelled: &[Spelling<'_, '_>],
    work: &Work,
    compare: &mut dyn FnMut(usize, usize),
) {
    if ones.is_empty() || others.is_empty() || !work.steps(ones.len() + others.len()) {
        return;
    }
    let Some((name_of, rest)) = spelled.split_first() else {
        for other in others {
            let before = ones.iter().filter(|one| *one < other).take_while(|_| !work.is_over());
            before.for_each(|one| compare(*one, *other));
        }
        return;
    };

    let by_name = |own: &[usize]| {
        let mut by_name: BTreeMap<Option<&str>, Vec<usize>> = BTreeMap::new();
        own.iter().for_each(|index| by_name.entry(name_of(*index)).or_default().push(*index));
        by_name
    };
    let (ones, mut others) = (by_name(ones), by_name(others));
    let open = others.remove(&None).unwrap_or_default();
    for (name, ones) in &ones {
        each_pair((ones, &open), rest, work, compare);
        match name {
            Some(_) => each_pair((ones, others.get(name).map_or(&[], Vec::as_slice)), rest, work, compare),
            None => others.values().for_each(|others| each_pair((ones, others), rest, work, compare)),
        }
    }
}

/// Whether one series of `meter` can match both.
fn overlap(meter: &Meter, a: &SeriesPattern, b: &SeriesPattern, work: &Work) -> bool {
    let weeks = |own: &SeriesPattern| own.hours.as_ref().map_or(0, WeekHours::weeks);
    work.steps(COMPARE_STEPS * (2 + a.attributes.len()) + weeks(a) + weeks(b));
    let at_one_hour = match (&a.hours, &b.hours) {
        (Some(one), Some(other)) => one.meets(other),
        _ => true,
    };
    at_one_hour
        && can_match_together(&[&meter.operation, &a.operation, &b.operation])
        && can_match_together(&[&meter.region, &a.region, &b.region])
        && a.attributes
            .iter()
            .all(|(name, own)| b.attributes.get(name).is_none_or(|other| can_match_together(&[own, other])))
}
