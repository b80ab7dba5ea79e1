//! Compiles the reservation of a plan, and checks that the plan and the usage that it covers can have one.

use std::sync::Arc;

use super::ladder::number;
use super::{Compiler, Lists};
use crate::base::money::{Quantity, Rate};
use crate::base::problem::DocumentPath;
use crate::pricing::catalogue::{Catalogue, Meter, Price};
use crate::pricing::document::Bucket;
use crate::pricing::document::fee::FeePeriod;
use crate::pricing::document::plan::{Audience, PlanDocument};
use crate::pricing::document::pool::PoolPeriod;
use crate::pricing::document::price::Model;
use crate::pricing::limits::{COVERS_MAX, FEE_QUANTITY_MAX, RATE_MAX};
use crate::pricing::reservation::terms::ReservationTerms;
use crate::pricing::scope::Scope;

impl Catalogue {
    /// Whether a plan has a reservation. Its versions agree on that.
    pub fn is_reservation(&self, plan: &str) -> bool {
        self.plan(plan).first().is_some_and(|plan| plan.reservation.is_some())
    }
}

impl Compiler<'_> {
    pub(in crate::pricing) fn reservation(
        &mut self,
        plan: &PlanDocument,
        plan_path: &DocumentPath,
        lists: &Lists<'_>,
    ) -> Option<Arc<ReservationTerms>> {
        let (document, path) = (plan.reservation.as_ref()?, plan_path.key("reservation"));
        self.check_reserved_plan(plan, plan_path);
        let per_hour: Quantity =
            number(&document.per_hour, "per_hour", FEE_QUANTITY_MAX, &path.key("per_hour"), &mut self.problems);
        if document.per_hour.parse() == Ok(Quantity::ZERO) {
            let message = format!("plan {} reserves nothing", plan.name);
            self.problems.error(&path.key("per_hour"), message, "set `per_hour` to the budget of one seat");
        }
        if !(1..=COVERS_MAX).contains(&document.covers.len()) {
            let message = format!("the reservation of plan {} has {} `covers`", plan.name, document.covers.len());
            self.problems.error(&path.key("covers"), message, format!("list from 1 to {COVERS_MAX} entries"));
        }

        let mut covers = Vec::new();
        for (index, cover) in document.covers.iter().enumerate().take(COVERS_MAX) {
            let path = path.key("covers").index(index);
            let rate: Rate = number(&cover.rate, "rate", RATE_MAX, &path.key("rate"), &mut self.problems);
            if cover.rate.parse() == Ok(Rate::ZERO) {
                let help = "use a rate above 0; to make usage free, use an allowance or a private rate";
                self.problems.error(&path.key("rate"), "a rate of 0 would cover any amount of usage", help);
            }
            let scope = Scope::compile(&cover.scope(), &path, &mut self.problems);
            if !self.work.trusts() {
                self.check_cover(plan, &scope, &path, lists);
            }
            covers.push((scope, rate));
        }
        Some(Arc::new(ReservationTerms { category: document.category, per_hour, priority: document.priority, covers }))
    }

    /// Rejects everything but fees for each seat, since all other terms of a plan follow whole days.
    fn check_reserved_plan(&mut self, plan: &PlanDocument, path: &DocumentPath) {
        let name = &plan.name;
        let others = [
            ("allowances", !plan.allowances.is_empty()),
            ("prices", !plan.prices.is_empty()),
            ("discounts", !plan.discounts.is_empty()),
            ("features", !plan.features.is_empty()),
            ("caps", !plan.caps.is_empty()),
            ("trial", plan.trial.is_some()),
            ("trial_days", plan.trial_days > 0),
            ("notice_days", plan.notice_days > 0),
        ];
        for (field, _) in others.into_iter().filter(|(_, is_set)| *is_set) {
            let message = format!("plan {name} has a `reservation`, so it cannot have `{field}`");
            self.problems.error(&path.key(field), message, "remove the field, or move it to another plan");
        }
        if plan.audience != Audience::New {
            let message = format!("plan {name} has a `reservation`, whose subscribers keep the terms that they bought");
            self.problems.error(&path.key("for"), message, "set `for: new`");
        }
        if self.document.self_service.plans.contains(name) {
            let message = format!("plan {name} has a `reservation`, so customers cannot switch to it");
            self.problems.error(path, message, "remove the plan from `self_service`");
        }

        for (index, fee) in plan.fees.iter().enumerate() {
            let path = path.key("fees").index(index);
            if !fee.per_seat || !matches!(fee.period, FeePeriod::Once | FeePeriod::Day) {
                let message = format!("plan {name} has a `reservation`, so fee {} must follow its hours", fee.id);
                let help = "set `per_seat: true`, and `period: once` for an upfront fee or `period: day` for 24 hours \
                            of a recurring one";
                self.problems.error(&path, message, help);
            } else if fee.period == FeePeriod::Once && plan.months.is_none() {
                let message = format!("the upfront fee {} of plan {name} pays for a term without an end", fee.id);
                self.problems.error(&path, message, "set `months` on the plan");
            }
            if self.sellers.by_service.contains_key(&*fee.service) {
                let message = format!("fee {} belongs to a seller, and sellers cannot offer reservations", fee.id);
                self.problems.error(&path.key("service"), message, "use one of your own services");
            }
        }
    }

    /// A scope without a SKU is only a warning, because a plan outlives the SKUs that it covers.
    fn check_cover(&mut self, plan: &PlanDocument, scope: &Scope, path: &DocumentPath, lists: &Lists<'_>) {
        let (work, sellers) = (self.work, &self.sellers.by_service);
        let meters = lists.meters[..self.document.meters.len()].iter();
        let meters = meters.filter(|meter| !sellers.contains_key(&meter.service));
        let pairs = meters.flat_map(|meter| meter.skus.iter().map(move |sku| (meter, &lists.skus[sku.0 as usize])));
        let mut covered = scope.among(pairs, work).peekable();
        if covered.peek().is_none() && !work.is_over() {
            let message = format!("this entry of plan {} covers no SKU of the catalogue", plan.name);
            self.problems.warning(path, message, "correct its names; the SKUs of sellers cannot be covered");
        }
        if let Some((sku, (why, help))) =
            covered.find_map(|(meter, sku)| Some((sku, obstacle(meter, &lists.prices[sku.price.0 as usize])?)))
        {
            let message = format!("plan {} cannot cover SKU {}, because {why}", plan.name, sku.id);
            self.problems.error(path, message, format!("{help}, or leave the SKU out of `covers`"));
        }
    }
}

/// The reason why usage cannot be covered hour by hour, and its remedy.
fn obstacle(meter: &Meter, price: &Price) -> Option<(String, &'static str)> {
    if !meter.aggregation.rules().is_additive {
        Some((format!("meter {} is not a sum", meter.id), "count the usage with `aggregation: sum`"))
    } else if meter.bucket < Bucket::Hour {
        Some((format!("meter {} does not keep hours", meter.id), "set `bucket: hour` on the meter"))
    } else if price.period == PoolPeriod::ContractYear && price.ladder.model == Model::Volume {
        Some((format!("price {} reprices earlier months", price.id), "use `model: graduated`"))
    } else {
        None
    }
}
