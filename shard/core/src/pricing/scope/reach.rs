//! Compares a scope with the meters and SKUs of a catalogue.

use super::{Scope, any};
use crate::base::work::Work;
use crate::pricing::catalogue::{Catalogue, Meter, MeterIndex, Sku};
use crate::pricing::selector::{Pattern, can_match_together};

/// The steps of comparing a scope with a SKU, beside their patterns.
const MATCH_STEPS: usize = 4;

impl Scope {
    /// Whether the same usage, of the same account, can be in both, as far as a catalogue tells. False also where
    /// `work` is over, as all that follows.
    pub fn can_meet(&self, other: &Scope, catalogue: &Catalogue, work: &Work) -> bool {
        self.can_overlap(other, work)
            && self.reach(catalogue, work).any(|(meter, sku)| other.can_match(meter, sku, work))
    }

    /// Whether usage of `meter` that `sku` prices can be in this scope, whoever used it.
    pub fn can_match(&self, meter: &Meter, sku: &Sku, work: &Work) -> bool {
        let one_of = |patterns: &[Pattern], others: [&Pattern; 2]| {
            patterns.is_empty() || any(patterns, work, |pattern| can_match_together(&[others[0], others[1], pattern]))
        };
        let fixed = |patterns: &[Pattern], value: &str| {
            patterns.is_empty() || any(patterns, work, |pattern| pattern.matches(value))
        };
        fixed(&self.sku, sku.id.as_str())
            && fixed(&self.service, &meter.service)
            && fixed(&self.usage_type, &meter.usage_type)
            && one_of(&self.operation, [&meter.operation, &sku.matches.operation])
            && one_of(&self.region, [&meter.region, &sku.matches.region])
            && self.attributes.iter().all(|(name, patterns)| {
                let own = sku.matches.attributes.get(name).unwrap_or(&Pattern::Any);
                meter.attributes.contains(name) && one_of(patterns, [own, &Pattern::Any])
            })
    }

    /// The priced series kinds of a catalogue that can be in this scope.
    pub fn reach<'c>(&self, catalogue: &'c Catalogue, work: &Work) -> impl Iterator<Item = (&'c Meter, &'c Sku)> {
        let pairs = catalogue.meters_and_fees().iter().enumerate().flat_map(move |(index, meter)| {
            let index = MeterIndex(index as u32);
            catalogue.skus_of(index).iter().map(move |sku| (meter, catalogue.sku(*sku)))
        });
        self.among(pairs, work)
    }

    /// The pairs of a meter and its SKU whose usage can be in this scope.
    pub fn among<'c>(
        &self,
        pairs: impl Iterator<Item = (&'c Meter, &'c Sku)>,
        work: &Work,
    ) -> impl Iterator<Item = (&'c Meter, &'c Sku)> {
        pairs.take_while(|_| work.steps(MATCH_STEPS)).filter(|(meter, sku)| self.can_match(meter, sku, work))
    }
}
