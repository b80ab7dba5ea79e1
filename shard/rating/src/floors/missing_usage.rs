//! Gives the true-up of a usage commitment the discounts that the missing usage would have had.
//!
//! The customer could have used up the commitment with any usage in its scope. The true-up stands for the usage with
//! the best discounts, or using more of that would lower the bill.

use std::collections::BTreeSet;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::scope::Subject;
use reckoner_terms::clauses::coverage::Coverage;
use reckoner_terms::contract::{Clause, Mechanism};

use super::true_up::MissingUsage;
use crate::clauses::subjects::subject_of;
use crate::draft::{Draft, Terms};
use crate::usage::usage_stage::ChargeReason;

impl<'a> Terms<'a> {
    /// The usage with the best discounts in a commitment's scope. `None` if the contract has no discount.
    pub(crate) fn missing_usage(&self, commitment: &Clause, payer: &'a AccountId) -> Option<MissingUsage<'a>> {
        let is_discount = |clause: &&Clause| clause.is_in_force(self.cycle) && best_share(clause).is_some();
        let discounts = Vec::from_iter(self.contract.clauses.iter().filter(is_discount));
        discounts.first()?;

        let (catalogue, period, coverage) = (self.catalogue, self.input.period(), Coverage::of(commitment));
        let used =
            self.used.iter().filter(|used| matches!(used.reason, ChargeReason::Counted | ChargeReason::Subscribed));
        let used = used.filter(|used| commitment.is_about(&subject_of(catalogue, used)));
        let used = used.map(|used| (used.series.clone(), used.sku, used.payer));
        let unused = catalogue.skus().iter().filter_map(|sku| {
            let index = catalogue.sku_by_id(sku.id.as_str())?;
            let (meter, series) = catalogue.series_of(index, payer)?;
            coverage.has_sku((catalogue.meter(meter), sku), catalogue).then_some((series, index, payer))
        });
        let starts =
            discounts.iter().flat_map(|clause| &clause.days).filter_map(|days| Some(days.part_of(&period)?.from));
        let times = BTreeSet::from_iter(starts.chain([Timestamp(period.until.0 - 1)]));

        // Without scopes, all usage has the same discounts.
        let is_uniform = discounts.iter().all(|clause| clause.scope.is_everything() && clause.exclude.is_empty());
        let has_one_kind = is_uniform && Coverage::of(commitment).is_everything();
        let candidates = unused.chain(used).take(if has_one_kind { 1 } else { usize::MAX });
        let dated = candidates.flat_map(|(series, sku, payer)| {
            times.iter().map(move |at| MissingUsage { series: series.clone(), sku, payer, at: *at })
        });
        dated.max_by_key(|usage| self.value_of_discounts(usage, &discounts))
    }

    /// Ranks usage by the share that certain discounts take off it, then by the share that all could take.
    fn value_of_discounts(&self, usage: &MissingUsage<'_>, discounts: &[&Clause]) -> [(Money, usize); 2] {
        let subject = self.subject_of_missing(usage);
        [false, true].map(|with_triggers| {
            let is_met = |clause: &Clause| with_triggers || clause.trigger().is_none();
            let applies = |clause: &&&Clause| is_met(clause) && self.applies_to_missing(clause, &subject, is_met);
            let shares = discounts.iter().filter(applies).filter_map(|clause| best_share(clause));
            shares.fold((Money::ZERO, 0), |(off, count), share| {
                (Money(off.0 + Money(Money::ONE.0 - off.0).share(share).unwrap_or_default().0), count + 1)
            })
        })
    }

    fn applies_to_missing(&self, clause: &Clause, subject: &Subject<'_>, is_met: impl Fn(&Clause) -> bool) -> bool {
        let is_marketplace = matches!(&clause.mechanism, Mechanism::Commitment(commitment)
            if commitment.marketplace.as_ref().is_some_and(|scope| scope.matches(subject)));
        let wins =
            |group: &str| self.contract.narrowest(group, self.cycle, subject, is_met) <= clause.scope.granularity();
        clause.holds(subject) && !is_marketplace && clause.exclusive_group.as_deref().is_none_or(wins)
    }

    fn subject_of_missing<'u>(&'u self, usage: &'u MissingUsage<'_>) -> Subject<'u> {
        let MissingUsage { series, sku, payer, at } = usage;
        Subject {
            sku: self.catalogue.sku(*sku).id.as_str(),
            dimensions: &series.dimensions,
            account: series.account.as_str(),
            group: self.hierarchy.group_of(&series.account, self.cycle).map_or("", |group| group.as_str()),
            payer: payer.as_str(),
            at: *at,
            has_seller: self.catalogue.seller_of(&series.service).is_some(),
        }
    }

    /// The true-ups of a draft that stand for usage, each with that usage.
    pub(crate) fn missing_subjects<'d>(&'d self, draft: &'d Draft<'_>) -> impl Iterator<Item = (usize, Subject<'d>)> {
        draft
            .true_ups
            .iter()
            .filter_map(|(item, true_up)| Some((*item, self.subject_of_missing(true_up.usage.as_ref()?))))
    }

    /// The items that a discount or a maximum applies to.
    pub(crate) fn discounted_items(&self, clause: &Clause, draft: &Draft<'_>) -> Vec<usize> {
        let is_met = |clause: &Clause| draft.triggers.get(&clause.id) != Some(&false);
        let true_ups =
            self.missing_subjects(draft).filter(|(_, subject)| self.applies_to_missing(clause, subject, is_met));
        let mut items = self.usage_items(clause, draft);
        items.extend(true_ups.map(|(item, _)| item));
        items
    }
}

/// The largest share that a clause takes off usage. It is zero for fixed amounts, and `None` for other clauses.
fn best_share(clause: &Clause) -> Option<Rate> {
    match &clause.mechanism {
        Mechanism::Percent(percent) => Some(percent.share),
        Mechanism::Commitment(commitment) => commitment.shares.iter().copied().max(),
        Mechanism::Volume(volume) => volume.bands.steps.iter().map(|step| step.rate).max(),
        Mechanism::FixedDiscount(_) | Mechanism::Maximum(_) => Some(Rate::ZERO),
        _ => None,
    }
}
