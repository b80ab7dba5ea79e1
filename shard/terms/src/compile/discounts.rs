//! The clauses that take something off: private rates, percentages, waivers and volume discounts.

use std::collections::BTreeMap;

use reckoner_core::base::money::{Quantity, Rate};
use reckoner_core::base::problem::DocumentPath;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::{Meter, Sku};
use reckoner_core::pricing::compile::ladder::{number, rate, units};
use reckoner_core::pricing::document::Bucket;
use reckoner_core::pricing::limits::{BOUND_MAX, TIERS_MAX};
use reckoner_core::pricing::scope::Scope;

use super::{AMOUNT_MAX, Compiler};
use crate::clauses::percent::{Percent, Threshold, Trigger};
use crate::clauses::private_rate::PrivateRate;
use crate::clauses::steps::{Step, Steps};
use crate::clauses::tiered_rate::TieredRate;
use crate::clauses::volume::Volume;
use crate::clauses::waiver::Waiver;
use crate::clauses::year::AnnualMeasure;
use crate::contract::Mechanism;
use crate::document::clause::{
    Measure, PercentDocument, PercentKind, PrivateRateDocument, VolumeDocument, WaiverDocument, WaiverPeriod,
};
use crate::document::scope::{BandDocument, TierModel, TriggerDocument};

impl Compiler<'_> {
    pub(crate) fn private_rate(
        &mut self,
        id: &str,
        own: &PrivateRateDocument,
        scope: &Scope,
        effective: CycleId,
        path: &DocumentPath,
    ) -> Mechanism {
        let may_raise = own.may_raise;
        match (&own.rate, own.tiers.is_empty()) {
            (Some(text), true) => {
                for (field, given) in [
                    ("model", own.model.is_some()),
                    ("bound", own.bound.is_some()),
                    ("per", own.per.is_some()),
                    ("period", own.period.is_some()),
                    ("starts", own.starts.is_some()),
                ] {
                    if given {
                        let message = format!("clause {id} has a single rate, but `{field}` applies only to tiers");
                        self.problems.error(
                            &path.key(field),
                            message,
                            format!("remove `{field}`, or replace `rate` with `tiers`"),
                        );
                    }
                }
                let path = path.key("rate");
                let rate = rate(text, &path, &mut self.problems);
                self.check_ceilings(id, rate, may_raise, scope, &path);
                Mechanism::PrivateRate(PrivateRate { rate, may_raise })
            }

            // Tiers add up quantities, so the whole scope must have one unit.
            (None, false) => {
                let (place_of_clause, path) = (path, path.key("tiers"));
                self.one_unit(id, scope, &path);
                let mut rows = Vec::with_capacity(own.tiers.len());
                for (index, tier) in own.tiers.iter().enumerate() {
                    let path = path.index(index);
                    let end = tier.up_to.as_ref();
                    let end = end.map(|text| units(text, "up_to", &path.key("up_to"), &mut self.problems).0);
                    rows.push((end, rate(&tier.rate, &path.key("rate"), &mut self.problems)));
                }
                let steps = self.steps(id, "tier", rows, &path);
                let highest = steps.iter().map(|step| step.rate).max().unwrap_or_default();
                self.check_ceilings(id, highest, may_raise, scope, &path);
                let (model, bound) = (own.model.unwrap_or(TierModel::Graduated), own.bound.unwrap_or_default());
                let (tiers, period) = (Steps { model, bound, steps }, own.period.unwrap_or_default());
                let yearly = self.yearly(id, period, own.starts, AnnualMeasure::Units, effective, place_of_clause);
                Mechanism::TieredRate(TieredRate { tiers, per: own.per.unwrap_or_default(), yearly, may_raise })
            }
            (rate, _) => {
                let what = if rate.is_some() { "both `rate` and `tiers`" } else { "neither `rate` nor `tiers`" };
                self.problems.error(path, format!("clause {id} has {what}"), "set exactly one of them");
                Mechanism::PrivateRate(PrivateRate { rate: Rate::ZERO, may_raise })
            }
        }
    }

    /// Tiers or bands from the ends and rates of their rows.
    pub(crate) fn steps(
        &mut self,
        id: &str,
        what: &str,
        rows: Vec<(Option<i128>, Rate)>,
        path: &DocumentPath,
    ) -> Vec<Step> {
        let count = rows.len();
        if count == 0 || count > TIERS_MAX {
            let help = format!("list 1 to {TIERS_MAX} {what}s in ascending order, and omit `up_to` on the last {what}");
            self.problems.error(path, format!("clause {id} has {count} {what}s"), help);
            return Steps::one(Rate::ZERO).steps;
        }

        // Each step begins where the one before ends, and only the last is open.
        let (mut begin, mut steps) = (0, Vec::with_capacity(count));
        for (index, (end, rate)) in rows.into_iter().enumerate() {
            let (last, path) = (index + 1 == count, path.index(index).key("up_to"));
            match end {
                Some(_) if last => self.problems.error(
                    &path,
                    format!("the last {what} of clause {id} has an upper bound, so no {what} covers values above it"),
                    format!("remove `up_to` from the last {what}"),
                ),
                None if !last => self.problems.error(
                    &path,
                    format!("{what} {} of clause {id} has no `up_to`, but is not the last {what}", index + 1),
                    format!("set `up_to` on every {what} except the last"),
                ),
                Some(end) if end <= begin => {
                    let (end, begin) = (Quantity(end), Quantity(begin));
                    self.problems.error(
                        &path,
                        format!(
                            "{what} {} of clause {id} ends at {end}, but its `up_to` must be above {begin}, where the \
                             {what} starts",
                            index + 1
                        ),
                        format!("list the {what}s in ascending order; each starts where the previous {what} ends"),
                    );
                }
                _ => {}
            }
            let end = if last { None } else { Some(end.unwrap_or(begin)) };
            steps.push(Step { begin, end, rate });
            begin = end.unwrap_or(begin);
        }
        steps
    }

    /// Bands of percentages over amounts or quantities.
    pub(crate) fn bands(
        &mut self,
        id: &str,
        what: &str,
        bands: &[BandDocument],
        max: i128,
        path: &DocumentPath,
    ) -> Vec<Step> {
        let mut rows = Vec::with_capacity(bands.len());
        for (index, band) in bands.iter().enumerate() {
            let path = path.index(index);
            let end = band.up_to.as_ref();
            let end = end.map(|text| number(text, "up_to", Quantity(max), &path.key("up_to"), &mut self.problems).0);
            rows.push((end, self.share(&band.percent, &path.key("percent"))));
        }
        self.steps(id, what, rows, path)
    }

    pub(crate) fn percent(&mut self, id: &str, own: &PercentDocument, scope: &Scope, path: &DocumentPath) -> Mechanism {
        self.check_kind(id, own.kind, scope, path);
        let trigger = own.trigger.as_ref().map(|trigger| self.trigger(id, trigger, &path.key("trigger")));
        let share = self.share(&own.percent, &path.key("percent"));
        Mechanism::Percent(Box::new(Percent { stage: own.kind.stage(), share, base: own.base, trigger }))
    }

    pub(crate) fn waiver(&mut self, id: &str, own: &WaiverDocument, target: &Scope, path: &DocumentPath) -> Mechanism {
        let source = self.scope(id, &own.source, &path.key("source"));
        self.one_unit(id, &source, &path.key("source"));
        self.one_unit(id, target, &path.key("target"));
        if let Some(catalogue) = self.catalogue
            && source.can_meet(target, catalogue, self.work)
        {
            self.problems.error(
                &path.key("target"),
                format!("the `source` and `target` of waiver clause {id} can match the same usage"),
                "narrow the clause's `source` or `target` so that no usage matches both",
            );
        }
        let mut positive = |text: &str, field: &'static str| {
            let path = path.key(field);
            let read = units(text, field, &path, &mut self.problems);
            if read.is_zero() && !self.problems.has_errors() {
                self.problems.error(&path, format!("clause {id} sets `{field}` to zero"), "use a value above zero");
            }
            read.max(Quantity(1))
        };
        let source_units = positive(&own.source_units, "source_units");
        let target_units = positive(&own.target_units, "target_units");
        let share = self.share(&own.percent, &path.key("percent"));
        let hourly = own.period == WaiverPeriod::Hour;
        if hourly {
            self.keeps_hours(id, &source, &path.key("source"));
            self.keeps_hours(id, target, &path.key("target"));
        }
        Mechanism::Waiver(Box::new(Waiver { source, source_units, target_units, share, per: own.per, hourly }))
    }

    pub(crate) fn volume(
        &mut self,
        id: &str,
        own: &VolumeDocument,
        scope: &Scope,
        effective: CycleId,
        path: &DocumentPath,
    ) -> Mechanism {
        let max = match own.measure {
            Measure::Spend => AMOUNT_MAX.0,
            Measure::Quantity => {
                self.one_unit(id, scope, &path.key("scope"));
                BOUND_MAX.0
            }
        };
        let steps = self.bands(id, "band", &own.bands, max, &path.key("bands"));
        let bands = Steps { model: own.model, bound: own.bound, steps };
        let of = match own.measure {
            Measure::Spend => AnnualMeasure::Spend,
            Measure::Quantity => AnnualMeasure::Units,
        };
        let yearly = self.yearly(id, own.period, own.starts, of, effective, path);
        Mechanism::Volume(Volume { measure: own.measure, bands, per: own.per, yearly })
    }

    pub(crate) fn check_kind(&mut self, id: &str, kind: PercentKind, scope: &Scope, path: &DocumentPath) {
        let (wrong, what, help) = match kind {
            PercentKind::Attribute => {
                let help = "add `sku`, `usage_type`, `operation`, `region` or `attributes` to `scope`, or set `kind` \
                            to `service` or `cross_service`";
                (!scope.names_attribute(), "attribute", help)
            }
            PercentKind::Service => {
                (!scope.names_service(), "service", "add `service` to `scope`, or set `kind: cross_service`")
            }
            PercentKind::CrossService => return,
        };
        if wrong {
            self.problems.error(
                &path.key("scope"),
                format!("clause {id} has `kind: {what}`, but its scope selects no {what}"),
                help,
            );
        }
    }

    fn trigger(&mut self, id: &str, document: &TriggerDocument, path: &DocumentPath) -> Trigger {
        let scope = self.scope(id, &document.scope, &path.key("scope"));
        let threshold = match (&document.spend, &document.quantity) {
            (Some(text), None) => Threshold::Spend(self.amount(text, "spend", path)),
            (None, Some(text)) => {
                self.one_unit(id, &scope, &path.key("quantity"));
                Threshold::Quantity(units(text, "quantity", &path.key("quantity"), &mut self.problems))
            }
            (spend, _) => {
                let what =
                    if spend.is_some() { "both `spend` and `quantity`" } else { "neither `spend` nor `quantity`" };
                self.problems.error(path, format!("the trigger of clause {id} has {what}"), "set exactly one of them");
                Threshold::Quantity(Quantity::ZERO)
            }
        };
        Trigger { scope, threshold, bound: document.bound, per: document.per }
    }

    /// What is used hour by hour must be counted so.
    fn keeps_hours(&mut self, id: &str, scope: &Scope, path: &DocumentPath) {
        let Some(catalogue) = self.catalogue else { return };
        let is_coarse = |meter: &Meter| {
            let sums = meter.aggregation.rules().is_additive;
            !sums || !matches!(meter.bucket, Bucket::Hour | Bucket::FiveMinutes)
        };
        if let Some((meter, _)) = scope.reach(catalogue, self.work).find(|(meter, _)| is_coarse(meter)) {
            self.problems.error(
                path,
                format!("clause {id} has `period: hour`, but meter {} does not store hourly sums", meter.id),
                "remove `period: hour` from the clause, or limit `source` and `target` to meters that store hourly \
                 sums (`aggregation: sum` with `bucket: hour`)",
            );
        }
    }

    /// A quantity over several units has no meaning.
    pub(crate) fn one_unit(&mut self, id: &str, scope: &Scope, path: &DocumentPath) {
        let Some(catalogue) = self.catalogue else { return };
        let reach = scope.reach(catalogue, self.work);
        let units: BTreeMap<&str, &str> = reach.map(|(_, sku)| (&*sku.unit, sku.id.as_str())).collect();
        if units.len() > 1 {
            let listed: Vec<String> = units.iter().map(|(unit, sku)| format!("{unit} ({sku})")).collect();
            self.problems.error(
                path,
                format!("clause {id} would add up quantities in different units: {}", listed.join(", ")),
                "narrow the scope to SKUs that have the same unit of measure",
            );
        }
    }

    /// A rate that may raise can cost more than any public one, so a full counter must still fit.
    fn check_ceilings(&mut self, id: &str, private: Rate, may_raise: bool, scope: &Scope, path: &DocumentPath) {
        let Some(catalogue) = self.catalogue.filter(|_| may_raise) else { return };
        let over = |(meter, sku): &(&Meter, &Sku)| meter.ceiling_at(&sku.convert, private) < meter.ceiling;
        if let Some((meter, sku)) = scope.reach(catalogue, self.work).find(over) {
            self.problems.error(
                path,
                format!(
                    "clause {id} sets too high a rate for SKU {}: at a price of {private} per unit, the charge for \
                     the maximum usage of meter {} would exceed the largest amount that a bill can hold",
                    sku.id, meter.id
                ),
                "lower the rate, or remove `may_raise`",
            );
        }
    }
}
