//! Plans that renew on another day than their customer's cycles. Their tiers follow the plan's own months.

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::pricing::catalogue::{Catalogue, Price, SkuIndex};
use reckoner_core::pricing::document::fee::FeePeriod;
use reckoner_core::pricing::document::pool::PoolPeriod;
use reckoner_core::pricing::document::price::Model;

use super::timeline::{Phase, PhaseStatus};

impl<'c> Phase<'c> {
    /// Its forms of the SKUs whose units add up over a month and climb tiers.
    pub fn tiered_skus(&self, catalogue: &'c Catalogue) -> impl Iterator<Item = (SkuIndex, &'c Price)> + use<'c> {
        self.plan.skus.iter().filter_map(|(listed, form)| {
            let price = catalogue.price(catalogue.sku(*form).price);
            let has_tiers = price.ladder.tiers.len() > 1 || !price.free_units.is_zero();
            let climbs = price.period == PoolPeriod::Cycle && price.records.is_none() && price.reached_by.is_empty();
            (has_tiers && climbs && catalogue.is_summed(*listed)).then_some((*form, price))
        })
    }

    fn crosses_cycles(&self, calendar: &Calendar) -> bool {
        let renewal = self.anchor.period(FeePeriod::Month, self.span.from).until;
        let next = self.anchor.period(FeePeriod::Month, renewal).until;
        [renewal, next].into_iter().any(|day| calendar.start(calendar.cycle_of(day)) != day)
    }
}

/// Whether a part of a month can be charged before the month's total is known.
pub fn can_span_cycles(price: &Price) -> bool {
    let ladder = &price.ladder;
    let depends_on_total = matches!(ladder.model, Model::Volume | Model::Stairstep) && ladder.tiers.len() > 1;
    !depends_on_total && ladder.tiers.iter().all(|tier| tier.cap.is_none())
}

/// Whether tiers would restart within a paid month of these `phases`.
///
/// # Errors
/// A price cannot follow the plan's months.
pub fn needs_plan_months(phases: &[Phase<'_>], catalogue: &Catalogue, calendar: &Calendar) -> Result<bool, Refusal> {
    let mut is_needed = false;
    for phase in phases.iter().filter(|phase| phase.status == PhaseStatus::Active && phase.crosses_cycles(calendar)) {
        for (_, price) in phase.tiered_skus(catalogue) {
            if !can_span_cycles(price) {
                let detail = format!(
                    "plan {} would renew on another day than the customer's cycles, but price {} depends on the total of \
                     a whole month; start the plan on day {} of a month, or use a plan with `anchor: calendar`",
                    phase.plan.name,
                    price.id,
                    calendar.day()
                );
                return Err(Refusal::new(Reason::InvalidValue, detail));
            }
            is_needed = true;
        }
    }
    Ok(is_needed)
}
