//! From the documents of a catalogue's meters to meters. What they make of single records is in `compile/record.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Compiler;
use crate::base::id::{MeterId, check_name};
use crate::base::money::SCALE;
use crate::base::problem::DocumentPath;
use crate::pricing::aggregation::AggregationRules;
use crate::pricing::catalogue::{Lookup, Meter, meter_scale};
use crate::pricing::document::record::SIZE;
use crate::pricing::document::{Aggregation, Bucket, CountedOf, LevelDocument, MeterDocument, Spread};
use crate::pricing::limits::{ATTRIBUTES_MAX, COUNTER_MAX, LEVEL_MAX};
use crate::pricing::selector::Pattern;

impl Compiler<'_> {
    pub(in crate::pricing) fn meters(&mut self) -> Option<Vec<Meter>> {
        let mut meters = Vec::with_capacity(self.document.meters.len());
        let mut seen = BTreeMap::new();
        for (index, meter) in self.document.meters.iter().enumerate() {
            let path = self.top.key("meters").index(index);
            self.unique("meter", "meters", &meter.id, index, &mut seen);
            let id = self.read(MeterId::new(&meter.id), &path.key("id"));
            let service = self.exact("service", &meter.service, &path);
            let usage_type = self.exact("usage_type", &meter.usage_type, &path);
            let operation = self.read(Pattern::new("operation", &meter.operation), &path.key("operation"));
            let region = self.read(Pattern::new("region", &meter.region), &path.key("region"));

            // The scale and the other options must fit the aggregation.
            let scale = meter_scale(meter);
            if scale > SCALE {
                self.problems.error(
                    &path.key("scale"),
                    format!("meter {} has `scale: {scale}`, but at most {SCALE} decimals are supported", meter.id),
                    "use a value from 0 to 12",
                );
            }
            let is_number = meter.aggregation.rules().is_count;
            if is_number && scale != 0 {
                self.problems.error(
                    &path.key("scale"),
                    format!(
                        "meter {} has `scale: {scale}`, but its `aggregation` produces a count, which has no decimals",
                        meter.id
                    ),
                    "remove `scale`",
                );
            }
            self.aggregation(meter, &path);

            // Attributes are sorted, so that their order in the document does not matter.
            if meter.attributes.len() > ATTRIBUTES_MAX {
                self.problems.error(
                    &path.key("attributes"),
                    format!(
                        "meter {} has {} attributes, but the limit is {ATTRIBUTES_MAX}",
                        meter.id,
                        meter.attributes.len()
                    ),
                    "in the meter's `attributes`, keep only the attributes that a price or a clause uses",
                );
            }
            let mut attributes: Vec<Arc<str>> = Vec::with_capacity(meter.attributes.len());
            for (number, name) in meter.attributes.iter().enumerate().take(ATTRIBUTES_MAX) {
                let path = path.key("attributes").index(number);
                self.read(check_name("attribute", name), &path);
                if attributes.iter().any(|own| **own == **name) {
                    self.problems.error(&path, format!("attribute {name} is listed twice"), "list it once");
                }
                attributes.push(name.as_str().into());
            }
            let each_record = self.each_record(meter, &path);
            attributes.extend(each_record.iter().filter(|own| !own.sizes.is_empty()).map(|_| SIZE.into()));
            attributes.sort();

            meters.push((|| {
                Some(Meter {
                    id: id?,
                    service: service?,
                    usage_type: usage_type?,
                    operation: operation?,
                    region: region?,
                    aggregation: meter.aggregation,
                    scale: scale.min(SCALE),
                    bucket: meter.bucket,
                    level: meter.level,
                    of_amount: meter.of == Some(CountedOf::Amount),
                    keeps_records: meter.keep_records,
                    spreads: meter.spread == Spread::Time,
                    each_record,
                    is_signed: meter.signed,
                    round: meter.round,
                    is_archived: meter.archive.unwrap_or(true),
                    attributes,
                    ceiling: if meter.aggregation == Aggregation::TimeWeighted { LEVEL_MAX } else { COUNTER_MAX },
                    chooses_tiers: false,
                    names_hours: false,
                    price_days: Vec::new(),
                    is_rated_by_day: false,
                    skus: Vec::new(),
                    skus_by_region: Lookup::default(),
                    skus_of_any_region: Vec::new(),
                })
            })());
        }
        meters.into_iter().collect()
    }

    /// What an aggregation asks of its meter.
    fn aggregation(&mut self, meter: &MeterDocument, path: &DocumentPath) {
        let id = &meter.id;
        let AggregationRules { name: word, buckets: (allowed, buckets), .. } = meter.aggregation.rules();

        // Each aggregation supports only some buckets.
        if !allowed.contains(&meter.bucket) {
            self.problems.error(
                &path.key("bucket"),
                format!("meter {id} has `aggregation: {word}`, so its `bucket` must be {buckets}"),
                format!("use `bucket: {}`", buckets.rsplit(' ').next().unwrap_or("month")),
            );
        }

        // The other options each need a certain aggregation.
        let wrong = match (meter.aggregation, meter.of) {
            (Aggregation::Unique, Some(CountedOf::Quantity)) | (Aggregation::Sum, _) => None,
            (Aggregation::Unique, _) => Some(("must specify which values to count", "add `of: quantity`")),
            (_, Some(_)) => Some((
                "does not support the field `of`",
                "remove `of` from the meter, or set `aggregation` to `sum` or `unique`",
            )),
            (_, None) => None,
        };
        if let Some((message, help)) = wrong {
            self.problems.error(
                &path.key("of"),
                format!("meter {id} has `aggregation: {word}`, so it {message}"),
                help,
            );
        }
        if meter.of == Some(CountedOf::Amount) && meter_scale(meter) != SCALE {
            let message = format!(
                "meter {id} counts amounts of money, which always have {SCALE} decimals, so it cannot set a \
                 different `scale`"
            );
            self.problems.error(&path.key("scale"), message, "remove `scale`");
        }
        if meter.keep_records && (meter.aggregation != Aggregation::Sum || meter.bucket != Bucket::Month) {
            let message = format!("meter {id} sets `keep_records`, which requires a `sum` meter with monthly buckets");
            self.problems.error(
                &path.key("keep_records"),
                message,
                "use `aggregation: sum` and `bucket: month`, or remove `keep_records`",
            );
        }
        if meter.spread == Spread::Time && (meter.aggregation != Aggregation::Sum || meter.keep_records) {
            let message = format!(
                "meter {id} cannot combine `spread: time` with `keep_records` or with an `aggregation` other than \
                 `sum`"
            );
            let help = "use `aggregation: sum` without `keep_records`, or remove `spread`";
            self.problems.error(&path.key("spread"), message, help);
        }
        if meter.aggregation != Aggregation::TimeWeighted && meter.level != LevelDocument::default() {
            let message =
                format!("meter {id} has `aggregation: {word}`, so it does not support gauge settings (`level`)");
            self.problems.error(&path.key("level"), message, "remove `level`, or use `aggregation: time_weighted`");
        }
        if meter.level.takes_shares() && meter.level.carry {
            let message = format!(
                "meter {id} has `level.records: share` (each record covers a fraction of one billing cycle), \
                 so its value cannot carry over to the next billing cycle"
            );
            self.problems.error(
                &path.key("level").key("carry"),
                message,
                "remove `level.carry`, or use `level.records: change`",
            );
        }
    }

    fn exact(&mut self, kind: &'static str, text: &str, path: &DocumentPath) -> Option<Arc<str>> {
        self.read(check_name(kind, text), &path.key(kind))?;
        if text.contains('*') {
            self.problems.error(
                &path.key(kind),
                format!("a meter's `{kind}` must be an exact name, but '{text}' contains `*`"),
                "declare one meter for each service and usage type; only `operation` and `region` accept the wildcard \
                 `*`",
            );
            return None;
        }
        Some(text.into())
    }
}
