//! Checks what a meter makes of single records, and what prices may pay out (docs/pricing/rules/meters.md).

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Compiler;
use super::ladder::units;
use crate::base::id::check_name;
use crate::base::money::SCALE;
use crate::base::problem::{DocumentPath, Problems};
use crate::base::wide::power_of_ten;
use crate::pricing::catalogue::{Meter, Price, Sku, meter_scale};
use crate::pricing::document::pool::PoolPeriod;
use crate::pricing::document::price::Model;
use crate::pricing::document::record::{EachRecord, SIZE, SIZES_MAX};
use crate::pricing::document::{Aggregation, Bucket, MeterDocument, Spread};

impl Compiler<'_> {
    /// The rules of `each_record`, and whether `signed` fits the meter.
    pub(in crate::pricing) fn each_record(
        &mut self,
        meter: &MeterDocument,
        path: &DocumentPath,
    ) -> Option<Arc<EachRecord>> {
        let (id, is_whole) = (&meter.id, !meter.keep_records && meter.spread == Spread::None);
        let is_sum = meter.aggregation == Aggregation::Sum;
        if meter.signed && !(is_sum && is_whole && meter.bucket == Bucket::Month && meter.each_record.is_none()) {
            let message = format!(
                "meter {id} accepts negative quantities (`signed: true`), so it must be a simple `sum` meter with \
                 monthly buckets"
            );
            let help = "remove `bucket`, `aggregation`, `spread`, `keep_records` and `each_record` from the meter";
            self.problems.error(&path.key("signed"), message, help);
        }

        let (document, path) = (meter.each_record.as_ref()?, path.key("each_record"));
        let only_sorts = document.minimum.is_none() && document.step.is_none();
        if !is_whole || !(is_sum || meter.aggregation == Aggregation::Count && only_sorts) {
            let message = format!(
                "meter {id} has `each_record` rules that conflict with its `aggregation`, `spread` or `keep_records` \
                 setting"
            );
            self.problems.error(&path, message, "use `aggregation: sum`, and remove `spread` and `keep_records`");
        }
        if meter.bucket == Bucket::FiveMinutes && !document.sizes.is_empty() {
            self.problems.error(
                &path,
                format!("meter {id} cannot combine `each_record.sizes` with `bucket: five_minutes`"),
                "use `bucket: hour`",
            );
        }
        let rules = each_record_of(meter, &path, &mut self.problems)?;
        self.check_sizes(meter, &rules.sizes, &path.key("sizes"));
        Some(rules)
    }

    fn check_sizes(&mut self, meter: &MeterDocument, sizes: &[(Arc<str>, i128)], path: &DocumentPath) {
        let (id, Some((_, last))) = (&meter.id, sizes.last()) else { return };
        let names: BTreeSet<&str> = sizes.iter().map(|(name, _)| &**name).collect();
        let rise = sizes.is_sorted_by(|one, next| one.1 < next.1) && *last == i128::MAX;
        if !rise || names.len() < sizes.len() || sizes.len() > SIZES_MAX {
            let help = format!(
                "list up to {SIZES_MAX} size classes, smallest first; give each a unique `id`, and set `up_to` on all \
                 but the last"
            );
            self.problems.error(
                path,
                format!("the `sizes` of meter {id} must put every record into exactly one size class"),
                help,
            );
        }
        for name in names {
            self.read(check_name("size", name), path);
        }
        if meter.attributes.iter().any(|name| name == SIZE) {
            let message = format!(
                "the attribute name `{SIZE}` is reserved in meter '{id}', because the meter stores each record's size \
                 class (from `each_record.sizes`) under that name"
            );
            self.problems.error(
                path,
                message,
                "remove `size` from `attributes`; if your records have their own `size` attribute, rename it",
            );
        }
    }

    /// A SKU names only sizes that there are, and a signed meter has a price that is the same on both sides of zero.
    pub(in crate::pricing) fn sizes_and_signs(&mut self, meters: &[Meter], skus: &[Sku], prices: &mut [Price]) {
        for (meter, index) in meters.iter().flat_map(|meter| meter.skus.iter().map(move |sku| (meter, sku.0 as usize)))
        {
            let (sku, sizes) = (&skus[index], meter.sizes());
            let wanted = sku.matches.attributes.get(SIZE).filter(|_| !sizes.is_empty());
            if let Some(wanted) = wanted.filter(|wanted| !sizes.iter().any(|(name, _)| wanted.matches(name))) {
                let message =
                    format!("SKU {} matches size '{wanted}', which meter {} does not define", sku.id, meter.id);
                let help = self.spelling.help(
                    wanted.as_str(),
                    sizes.iter().map(|(name, _)| &**name),
                    "use one of the meter's sizes",
                );
                self.problems.error(&self.sku_path(index).key("match").key("attributes").key(SIZE), message, help);
            }
            if !meter.is_signed {
                continue;
            }

            let price = &mut prices[sku.price.0 as usize];
            price.is_signed = true;
            let is_linear = matches!(price.ladder.model, Model::PerUnit | Model::Percentage | Model::Dynamic)
                && (price.free_units.is_zero() && price.per_record.is_zero() && price.minimum.is_zero())
                && (price.maximum.is_none() && price.round_units.is_none() && price.period == PoolPeriod::Cycle);
            if !is_linear || !sku.pools.is_empty() {
                let message = format!(
                    "meter {} accepts negative quantities (`signed: true`), so price {} must apply a single rate with \
                     no other options",
                    meter.id, price.id
                );
                let help = "set `model` to `per_unit`, `percentage` or `dynamic`; remove `free_units`, `minimum`, \
                            `maximum`, `per_record`, `round_units` and `pool.period`, and keep the SKU out of free \
                            pools";
                self.problems.error(&self.price_path(sku.price.0 as usize), message, help);
            }
        }
    }
}

/// Reads the numbers of a meter's `each_record`, which stands at `path`.
pub(in crate::pricing) fn each_record_of(
    meter: &MeterDocument,
    path: &DocumentPath,
    problems: &mut Problems,
) -> Option<Arc<EachRecord>> {
    let (id, document) = (&meter.id, meter.each_record.as_ref()?);
    let mut read = |text: &Option<String>, field: &str, path: &DocumentPath| {
        let (step, path) = (power_of_ten(SCALE.saturating_sub(meter_scale(meter))), path.key(field));
        let value = units(text.as_ref()?, field, &path, problems);
        if value.0 % step != 0 {
            let message =
                format!("the `{field}` value {value} has more decimals than the `scale` of meter {id} allows");
            problems.error(&path, message, "round the value, or raise the meter's `scale`");
        }
        Some(value.0 / step)
    };
    let minimum = read(&document.minimum, "minimum", path).unwrap_or(0);
    let step = read(&document.step, "step", path).unwrap_or(0);
    let path = path.key("sizes");
    let sizes = document.sizes.iter().enumerate().map(|(index, size)| {
        (Arc::from(size.id.as_str()), read(&size.up_to, "up_to", &path.index(index)).unwrap_or(i128::MAX))
    });

    Some(Arc::new(EachRecord { minimum, step, sizes: sizes.collect() }))
}
