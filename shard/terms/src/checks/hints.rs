//! What is valid and may not be meant, told with what a bill would say. Only `validate` shows hints: whoever means it
//! so is not told again by every other command.

use reckoner_core::base::id::{ClauseId, Currency};
use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::base::problem::{DocumentPath, Problem, Problems, Severity};
use reckoner_core::base::time::CycleId;
use reckoner_core::base::work::{CHECK_STEPS_MAX, Work};
use reckoner_core::pricing::catalogue::{Catalogue, DiscountSize, Plan, Price, Sku};
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::pricing::document::fee::FeePeriod;
use reckoner_core::pricing::document::price::{Model, TierBound};
use reckoner_core::pricing::rate::Ladder;

use crate::clauses::coverage::Coverage;
use crate::clauses::steps::Steps;
use crate::clauses::tax::TaxRate;
use crate::contract::{Clause, Contract, Mechanism};
use crate::document::ContractDocument;
use crate::document::scope::TierModel;
use crate::subscriptions::subscription::{PlanSubscription, SubscribedItem};

/// The amount that examples are told by.
const EXAMPLE: Money = Money(1_000 * Money::ONE.0);

/// The hints of a catalogue and its plans.
pub fn of_catalogue(document: &CatalogueDocument, catalogue: &Catalogue) -> Vec<Problem> {
    let (mut hints, top) = (Hints::new(catalogue), DocumentPath::top());
    for (index, price) in catalogue.prices().iter().take(document.prices.len()).enumerate() {
        hints.price(price, &top.key("prices").index(index));
    }
    for (index, own) in document.plans.iter().enumerate() {
        let path = top.key("plans").index(index);
        let Some(plan) = catalogue.plan(&own.name).iter().find(|plan| plan.effective == own.effective) else {
            continue;
        };
        for (index, price) in own.prices.iter().enumerate() {
            let form = catalogue.sku_by_id(&price.id).and_then(|sku| plan.skus.get(&sku));
            form.into_iter().for_each(|form| {
                hints.price(catalogue.price(catalogue.sku(*form).price), &path.key("prices").index(index))
            });
        }
        hints.plan(plan, &path);
    }
    hints.problems.into_vec()
}

/// The hints of a contract that is valid.
pub fn of_contract(document: &ContractDocument, catalogue: &Catalogue) -> Vec<Problem> {
    let Ok(contract) = Contract::read(document) else { return Vec::new() };
    let mut hints = Hints::new(catalogue);
    for (index, clause) in contract.clauses.iter().enumerate() {
        let path = DocumentPath::top().key("clauses").index(index);
        hints.clause(clause, contract.plans().next().is_some(), &path);
        hints.early_end(clause, &contract, &path);
        let pays_all = matches!(clause.mechanism, Mechanism::Prepayment(_)) && Coverage::of(clause).is_everything();
        if pays_all && contract.plans().next().is_some() {
            hints.prepayment_beside_plans(&clause.id, &path);
        }
    }
    for (index, own) in contract.subscriptions.iter().enumerate() {
        if let SubscribedItem::Plan(subscription) = &own.what {
            hints.seats(subscription, &DocumentPath::top().key("subscriptions").index(index));
        }
    }
    let rejected = super::rising_tiers::check(document, catalogue).into_iter().map(|problem| Problem {
        message: format!("a cluster rejects this contract: {}", problem.message),
        severity: Severity::Hint,
        ..problem
    });
    hints.problems.into_vec().into_iter().chain(rejected).collect()
}

struct Hints<'c> {
    catalogue: &'c Catalogue,
    currency: Currency,
    work: Work,
    problems: Problems,
}

impl<'c> Hints<'c> {
    fn new(catalogue: &'c Catalogue) -> Hints<'c> {
        Hints {
            catalogue,
            currency: catalogue.currency,
            work: Work::checking(CHECK_STEPS_MAX),
            problems: Problems::default(),
        }
    }

    /// Under a volume price one unit more can lower the bill, or raise it at a stroke.
    fn price(&mut self, price: &Price, path: &DocumentPath) {
        let ladder = &price.ladder;
        let graduated = Ladder { model: Model::Graduated, ..ladder.clone() };
        let ends = ladder.tiers.iter().filter_map(|tier| tier.end).filter(|_| ladder.model == Model::Volume);
        let mut jumps = ends.filter_map(|end| {
            let below = if ladder.bound == TierBound::Upper { end.0 } else { (end.0 - Quantity::ONE.0).max(0) };
            let above = below + Quantity::ONE.0;
            let costs = [ladder.cost(below)?, ladder.cost(above)?, graduated.cost(above)?].map(Money);
            (costs[1] != costs[2]).then_some((
                Quantity(below + price.free_units.0),
                Quantity(above + price.free_units.0),
                costs,
            ))
        });
        if let Some((below, above, costs)) = jumps.next() {
            let [before, after, by_tiers] = costs.map(|cost| cost.in_currency(self.currency));
            let message = format!(
                "price {} reprices all units at a tier boundary: {below} units cost {before}, but {above} units cost \
                 {after}",
                price.id
            );
            let help = format!(
                "`model: volume` charges all units at the rate of the highest tier reached; with `model: graduated`, \
                 {above} units would cost {by_tiers}"
            );
            self.problems.hint(&path.key("model"), message, help);
        }
    }

    fn plan(&mut self, plan: &Plan, path: &DocumentPath) {
        for (index, discount) in plan.discounts.iter().enumerate() {
            if let DiscountSize::Share(share) = discount.size {
                self.share(&format!("discount {}", discount.id), share, &path.key("discounts").index(index));
            }
        }
        let is_pack = !plan.fees.is_empty() && plan.fees.iter().all(|own| own.fee.period == FeePeriod::Once);
        for (index, own) in plan.allowances.iter().enumerate() {
            if is_pack && own.period != FeePeriod::Once && plan.months.is_none() {
                let message = format!(
                    "plan {} has only a one-time fee, but its allowance of {} free units renews in every period",
                    plan.name, own.units
                );
                self.problems.hint(
                    &path.key("allowances").index(index),
                    message,
                    "to grant the free units only once, set `period: once` on the allowance",
                );
            }
            let mut skus = own.skus.iter().map(|sku| self.catalogue.sku(*plan.skus.get(sku).unwrap_or(sku)));
            if skus.all(|sku| self.is_free(sku)) {
                let message = format!(
                    "allowance {} has no effect, because its SKUs are already free: {} units cost {} with or without \
                     it",
                    own.name,
                    own.units,
                    self.nothing()
                );
                self.problems.hint(&path.key("allowances").index(index), message, "give the allowance's SKUs a price");
            }
        }
    }

    fn clause(&mut self, clause: &Clause, has_plans: bool, path: &DocumentPath) {
        let (id, catalogue) = (&clause.id, self.catalogue);
        let skus: Vec<&Sku> = clause.scope.reach(catalogue, &self.work).map(|(_, sku)| sku).collect();
        let is_listed =
            !has_plans && !skus.is_empty() && skus.iter().all(|sku| catalogue.sku_by_id(sku.id.as_str()).is_some());
        if clause.exclude.iter().any(|scope| *scope == clause.scope || *scope == Default::default()) {
            let message = format!(
                "clause {id} has no effect, because `exclude` removes everything in its `scope`: a bill of {} would \
                 not change",
                self.example()
            );
            self.problems.hint(&path.key("exclude"), message, "narrow `exclude`, or remove the clause");
        }
        match &clause.mechanism {
            Mechanism::Percent(_) if is_listed && skus.iter().all(|sku| self.is_free(sku)) => {
                let message = format!(
                    "clause {id} has no effect, because everything in its scope already costs {}",
                    self.nothing()
                );
                self.problems.hint(
                    &path.key("scope"),
                    message,
                    "change the clause's `scope` to select SKUs that are not free",
                );
            }
            Mechanism::Percent(own) => self.share(&format!("clause {id}"), own.share, &path.key("percent")),
            Mechanism::PrivateRate(own) if is_listed && !own.may_raise => {
                self.private_rate(clause, own.rate, &skus, path)
            }
            Mechanism::Volume(own) => self.bands(clause, &own.bands, path),
            Mechanism::Tax(own) => own.rates.iter().for_each(|rate| self.tax(rate, &path.key("rates"))),
            _ => (),
        }
    }

    /// A prepayment for all kinds of charges also pays the fees of plans.
    fn prepayment_beside_plans(&mut self, id: &ClauseId, path: &DocumentPath) {
        let message = format!(
            "prepayment {id} also pays plan fees; at a plan switch, the unused part of the old fee returns to the \
             prepayment, and only the next cycle can spend it"
        );
        self.problems.hint(
            path,
            message,
            "to set the old fee off against the new one, limit the prepayment's `scope` to usage",
        );
    }

    /// A commitment that ends before its last year makes the later years due.
    fn early_end(&mut self, clause: &Clause, contract: &Contract, path: &DocumentPath) {
        let Mechanism::Commitment(commitment) = &clause.mechanism else { return };
        let Some(last) = clause.until.into_iter().chain(contract.until).min().map(CycleId::previous) else { return };
        let Some(year) = commitment.year_of(last).filter(|_| contract.renewal_of(&clause.id).is_none()) else { return };
        let due = Money(commitment.years_due_at_end(&year).map(|year| year.amount.0).sum());
        if !due.is_zero() {
            let (id, due) = (&clause.id, due.in_currency(self.currency));
            let message = format!("commitment {id} ends early, so {last} bills up to {due} for its remaining years");
            self.problems.hint(path, message, "to waive those years, set `on_end: year`");
        }
    }

    /// Several seats of plans on which nothing goes by the seat.
    fn seats(&mut self, own: &PlanSubscription, path: &DocumentPath) {
        let seats = own.changes.iter().filter_map(|change| change.seats).fold(own.seats, Quantity::max);
        let names = own.changes.iter().filter_map(|change| change.plan.as_deref()).chain([&*own.plan]);
        let mut plans = names.flat_map(|name| self.catalogue.plan(name)).peekable();
        let counts_seats = |plan: &Plan| {
            plan.fees.iter().any(|fee| fee.free_seats.is_some()) || plan.allowances.iter().any(|own| own.per_seat)
        };
        if seats > Quantity::ONE && plans.peek().is_some() && !plans.any(counts_seats) {
            let message = format!(
                "plan {} does not charge per seat: {seats} seats have the same price and allowances as 1 seat",
                own.plan
            );
            self.problems.hint(
                path,
                message,
                "set `per_seat: true` on each fee or allowance that should scale with seats",
            );
        }
    }

    /// A rate that looks like a share of one.
    fn tax(&mut self, rate: &TaxRate, path: &DocumentPath) {
        if (1..Rate::ONE.0 / 100).contains(&rate.share.0) {
            let (tax, percent) = (EXAMPLE.share(rate.share).unwrap_or_default(), rate.share.percent());
            let (tax, bill) = (tax.in_currency(self.currency), self.example());
            let message = format!("tax {} is only {percent} percent, which adds {tax} to a bill of {bill}", rate.text);
            self.problems.hint(
                path,
                message,
                "`percent` is a percentage, not a fraction: write 10 for 10 percent, not 0.1",
            );
        }
    }

    /// A percentage of nothing, or one that looks like a share of one.
    fn share(&mut self, whose: &str, share: Rate, path: &DocumentPath) {
        if share.0 < Rate::ONE.0 / 100 {
            let off = EXAMPLE.share(share).unwrap_or_default().in_currency(self.currency);
            let message = format!(
                "{whose} is only {} percent, which takes {off} off a bill of {}",
                share.percent(),
                self.example()
            );
            self.problems.hint(
                path,
                message,
                "`percent` is a percentage, not a fraction: write 10 for 10 percent, not 0.1",
            );
        }
    }

    fn private_rate(&mut self, clause: &Clause, rate: Rate, skus: &[&Sku], path: &DocumentPath) {
        let is_no_dearer = |sku: &&Sku| {
            let price = self.catalogue.price(sku.price);
            let is_simple = price.changes.is_empty() && price.ladder.package.is_none();
            is_simple
                && price
                    .ladder
                    .tiers
                    .iter()
                    .all(|tier| tier.rate <= rate && tier.flat.is_zero() && tier.block.is_none())
        };
        let (units, first) = (Quantity(EXAMPLE.0), skus[0]);
        if let Some(cost) =
            self.catalogue.price(first.price).ladder.cost(units.0).filter(|_| skus.iter().all(is_no_dearer))
        {
            let cost = Money(cost).in_currency(self.currency);
            let message = format!(
                "clause {} has no effect, because its `rate` is not below the list price: {units} {} of SKU {} cost \
                 {cost} with or without the clause",
                clause.id, first.unit, first.id
            );
            self.problems.hint(
                &path.key("rate"),
                message,
                "lower the clause's `rate`, or set `may_raise: true` to charge the negotiated rate even when it is \
                 above the list price",
            );
        }
    }

    /// The reached band holds for everything, so the discount jumps at a bound.
    fn bands(&mut self, clause: &Clause, bands: &Steps, path: &DocumentPath) {
        let Some([below, above]) = bands.steps.first_chunk().filter(|_| bands.model == TierModel::Volume) else {
            return;
        };
        let (bound, [before, after]) = (Money(above.begin), [below.rate, above.rate].map(Rate::percent));
        let [less, more] =
            [below, above].map(|band| EXAMPLE.share(band.rate).unwrap_or_default().in_currency(self.currency));
        let message = format!(
            "the discount of clause {} jumps from {before} to {after} percent when the total reaches {bound}, and the \
             new percentage applies to the whole amount; for each {} of charges, the discount changes from {less} to \
             {more}",
            clause.id,
            self.example()
        );
        self.problems.hint(
            &path.key("bands"),
            message,
            format!(
                "set `model: graduated` to apply the {after} percent discount only to the part of the total above \
                 {bound}"
            ),
        );
    }

    fn is_free(&self, sku: &Sku) -> bool {
        let price = self.catalogue.price(sku.price);
        let is_bare = price.per_record.is_zero()
            && price.minimum.is_zero()
            && price.changes.is_empty()
            && price.records.is_none();
        is_bare && price.ladder.tiers.iter().all(|tier| tier.rate.is_zero() && tier.flat.is_zero())
    }

    fn example(&self) -> String {
        EXAMPLE.in_currency(self.currency)
    }

    fn nothing(&self) -> String {
        Money::ZERO.in_currency(self.currency)
    }
}

#[cfg(test)]
#[path = "hints_test.rs"]
mod tests;
