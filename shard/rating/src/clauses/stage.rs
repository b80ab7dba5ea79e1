//! The stages that a contract adds to: which clauses apply in which order, and what private rates and percentages make
//! of lines. Other mechanisms live in the files beside this one; a clause's own arithmetic in `contract`; the first
//! stage in `usage_stage.rs`, the last in `bill_builder.rs`.

use std::collections::BTreeMap;

use reckoner_core::base::id::PriceId;
use reckoner_core::base::money::{Money, Quantity, Rate, checked_sum};
use reckoner_core::pricing::order::Stage;
use reckoner_terms::clauses::coverage::narrowest_first;
use reckoner_terms::clauses::percent::Percent;
use reckoner_terms::clauses::private_rate::PrivateRate;
use reckoner_terms::contract::{Clause, Mechanism};
use reckoner_terms::document::scope::PercentBase;

use super::charge_names::ChargeNames;
use super::derived::{DerivedLine, derived, overflow};
use crate::body::bill::{Line, Source};
use crate::draft::{Draft, Terms};
use crate::floors::missing_units::is_price_true_up;
use crate::input::FoldError;

/// A slice of a ladder that several accounts may share: price, tier, rate, and the pool or else the item that is alone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SliceKey(Option<PriceId>, u32, Option<Rate>, Result<u32, usize>);

impl SliceKey {
    /// Of a line that a price charged.
    pub(crate) fn new(line: &Line, item: usize) -> SliceKey {
        let (price, tier) = match &line.source {
            Source::Price { price, tier, .. } => (Some(price.clone()), tier.index),
            _ => (None, 0),
        };
        SliceKey(price, tier, line.rate, line.pool.ok_or(item))
    }
}

/// What one item has of a slice.
struct SlicePart {
    item: usize,
    line: u32,
    quantity: Quantity,
    /// What earlier clauses left of its amount.
    current: Money,
}

impl<'a> Terms<'a> {
    /// Applies one stage's clauses, in their order, to all bills of the hierarchy.
    pub(crate) fn apply_with(
        &self,
        stage: Stage,
        drafts: &mut Vec<Draft<'a>>,
        names: &mut ChargeNames,
    ) -> Result<(), FoldError> {
        if stage == Stage::Reservations {
            return self.apply_reservations(drafts);
        }
        let mut clauses = self.contract.clauses_of(stage, self.cycle);
        if stage == Stage::UsageCommitment && self.input.rules.settles_floors_together {
            narrowest_first(&mut clauses);
        }
        clauses.into_iter().try_for_each(|clause| self.apply_clause(stage, clause, drafts, names))?;
        if stage == Stage::PrivateRates { self.limit_surcharges(drafts) } else { Ok(()) }
    }

    pub(crate) fn apply_clause(
        &self,
        stage: Stage,
        clause: &'a Clause,
        drafts: &mut Vec<Draft<'a>>,
        names: &mut ChargeNames,
    ) -> Result<(), FoldError> {
        self.refill_funders(Some(clause), drafts)?;
        self.evaluate_triggers(clause, drafts)?;
        match &clause.mechanism {
            Mechanism::PrivateRate(rate) => {
                drafts.iter_mut().try_for_each(|draft| self.private_rate(clause, rate, draft))
            }
            Mechanism::TieredRate(rate) => self.tiered_rate(clause, rate, drafts),
            Mechanism::UsageCommitment(commitment) => self.usage_commitment(clause, commitment, drafts),
            Mechanism::Percent(percent) => self.percent(clause, percent, drafts),
            Mechanism::Waiver(waiver) => self.waiver(clause, waiver, drafts),
            Mechanism::Volume(volume) => self.volume(clause, volume, drafts),
            Mechanism::FixedDiscount(fixed) => self.fixed_discount(clause, fixed, drafts),
            Mechanism::Credit(credit) => self.credit(clause, credit, drafts),
            Mechanism::Commitment(commitment) if stage == Stage::Shortfall => {
                self.shortfall(clause, commitment, drafts)
            }
            Mechanism::Commitment(commitment) => self.commitment(clause, commitment, drafts),
            Mechanism::Prepayment(prepayment) if stage == Stage::Shortfall => self.bought(clause, prepayment, drafts),
            Mechanism::Prepayment(prepayment) => self.prepayment(clause, prepayment, drafts),
            Mechanism::PercentFee(fee) => self.percent_fee(clause, fee, drafts),
            Mechanism::Fee(fee) => self.fee(clause, fee, drafts),
            Mechanism::CustomLine(line) => self.custom_line(clause, line, drafts),
            Mechanism::Minimum(limit) => self.minimum(clause, limit, drafts),
            Mechanism::Maximum(limit) => self.maximum(clause, limit, drafts),
            Mechanism::Tax(tax) => self.tax((clause, tax), drafts, names),
            // The last stage converts a bill's total.
            Mechanism::Currency(_) => Ok(()),
        }
    }

    /// Replaces the amounts of paid slices by the private rate's. What a payer's accounts have of one slice is compared
    /// and rounded together, and then divided over them.
    fn private_rate(&self, clause: &Clause, rate: &PrivateRate, draft: &mut Draft<'_>) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let mut slices: BTreeMap<SliceKey, Vec<SlicePart>> = BTreeMap::new();
        for item in self.usage_items(clause, draft) {
            for (line, quantity) in self.slices_with_missing_units(draft, item) {
                let current = draft.current(line).ok_or_else(overflow)?;
                let part = SlicePart { item, line: line.id, quantity, current };
                slices.entry(SliceKey::new(line, item)).or_default().push(part);
            }
        }

        let mut changes: Vec<(SlicePart, Money)> = Vec::new();
        for parts in slices.into_values() {
            let quantity = parts.iter().try_fold(Quantity::ZERO, |sum, part| sum.checked_add(part.quantity));
            let base = checked_sum(parts.iter().map(|part| part.current));
            let change = quantity.zip(base).and_then(|(quantity, base)| rate.difference(quantity, base));
            let change = change.and_then(|change| self.round(change)).ok_or_else(overflow)?;
            let weight = |part: &SlicePart| if change < Money::ZERO { part.current.0 } else { part.quantity.0 };
            let weights: Vec<i128> = parts.iter().map(weight).collect();
            changes.extend(parts.into_iter().zip(self.divided(change, &weights).into_iter().map(Money)));
        }
        changes.sort_by_key(|(part, _)| (part.item, part.line));
        for (SlicePart { item, line, quantity, current: base }, change) in changes {
            // Where percentages came first, no more than what they left is taken off.
            let amount = change.max(-draft.net[item].max(Money::ZERO));
            if amount < Money::ZERO || !amount.is_zero() && !is_price_true_up(&draft.lines[line as usize - 1]) {
                let (quantity, rate, slice) = (Some(quantity), Some(rate.rate), Some(line));
                draft.add(
                    item,
                    derived(clause, DerivedLine { base, quantity, rate, amount, slice, ..DerivedLine::default() }),
                )?;
            }
        }
        Ok(())
    }

    fn percent(&self, clause: &Clause, percent: &Percent, drafts: &mut [Draft<'_>]) -> Result<(), FoldError> {
        for draft in drafts.iter_mut() {
            if percent.trigger.is_some() && draft.triggers.get(&clause.id) != Some(&true) {
                continue;
            }
            let items = self.discounted_items(clause, draft);
            let mut bases = self.bases(clause, percent.base, items, draft)?;
            if clause.plan_fees.as_ref().is_some_and(|fees| !fees.is_empty()) {
                let fees = (0..draft.items.len()).map(|item| Some((item, self.discounted_fees(clause, draft, item)?)));
                bases.extend(fees.collect::<Option<Vec<_>>>().ok_or_else(|| overflow(clause))?);
                bases.sort_unstable();
            }
            self.limit_coupon(clause, draft, &mut bases);
            self.take_share(clause, (percent.share, percent.base), bases, draft)?;
        }
        self.note_coupon(clause, drafts).ok_or_else(|| overflow(clause))
    }

    /// Takes a share off what earlier stages left of some items, or off what the stage began with: of all of them
    /// together, so that it does not matter over how many accounts they are spread.
    pub(super) fn share_off(
        &self,
        clause: &Clause,
        (share, of): (Rate, PercentBase),
        items: Vec<usize>,
        index: usize,
        drafts: &mut [Draft<'_>],
    ) -> Result<(), FoldError> {
        let bases = self.bases(clause, of, items, &drafts[index])?;
        self.take_share(clause, (share, of), bases, &mut drafts[index])
    }

    fn bases(
        &self,
        clause: &Clause,
        of: PercentBase,
        items: Vec<usize>,
        draft: &Draft<'_>,
    ) -> Result<Vec<(usize, Money)>, FoldError> {
        let base = |item: usize| match of {
            PercentBase::Remaining => Some(draft.net[item]),
            // Also of what those before took whole.
            PercentBase::Stage => draft.net[item].checked_add(self.taken(clause, draft, item)),
        };
        items.into_iter().map(|item| Ok((item, base(item).ok_or_else(|| overflow(clause))?))).collect()
    }

    fn take_share(
        &self,
        clause: &Clause,
        (share, of): (Rate, PercentBase),
        mut bases: Vec<(usize, Money)>,
        draft: &mut Draft<'_>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        bases.retain(|(_, base)| *base > Money::ZERO);

        let whole = checked_sum(bases.iter().map(|(_, base)| *base)).ok_or_else(overflow)?;
        let off = whole.share(share).and_then(|off| self.round_off(off)).ok_or_else(overflow)?;
        // Rounding away from zero takes off no more than there is.
        let off = off.min(self.round_down(whole));
        let weights: Vec<i128> = bases.iter().map(|(_, base)| base.0).collect();
        let mut parts = self.divided(off, &weights);
        if of == PercentBase::Stage {
            self.keep_to_what_is_left(draft, &bases, &mut parts);
        }
        for ((item, base), part) in bases.into_iter().zip(parts) {
            let part = Money(part).min(draft.net[item].max(Money::ZERO));
            if !part.is_zero() {
                let (rate, amount) = (Some(share), -part);
                draft.add(item, derived(clause, DerivedLine { base, rate, amount, ..DerivedLine::default() }))?;
            }
        }
        self.share_of_year_to_date(clause, (Rate(-share.0), of), draft)
    }

    /// Percentages that add up take off no more than there is: what is too much for one series comes off the others of
    /// its account and SKU.
    fn keep_to_what_is_left(&self, draft: &Draft<'_>, bases: &[(usize, Money)], parts: &mut [i128]) {
        let key = |(item, _): &(usize, Money)| (self.account(draft, *item), self.subject(draft, *item).sku);
        let mut parts = parts;
        for group in bases.chunk_by(|one, other| key(one) == key(other)) {
            let (own, others) = parts.split_at_mut(group.len());
            let left: Vec<i128> = group.iter().map(|(item, _)| draft.net[*item].0.max(0)).collect();
            if own.iter().zip(&left).any(|(part, left)| part > left) {
                let off = own.iter().sum::<i128>().min(left.iter().sum());
                own.copy_from_slice(&self.divided(Money(off), &left));
            }
            parts = others;
        }
    }
}
