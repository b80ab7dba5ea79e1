//! Commitments on usage over several prices: which charges count, where they are cut, and the lines of what lies beyond
//! and of what is missing.

use reckoner_core::base::money::{Money, Quantity, checked_sum};
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::BalanceKind;
use reckoner_terms::clauses::floor::Floor;
use reckoner_terms::clauses::steps::Run;
use reckoner_terms::clauses::usage_commitment::{OVERAGE, TrueUp, UsageCommitment};
use reckoner_terms::contract::Clause;
use reckoner_terms::document::clause::Measure;
use reckoner_terms::document::scope::Per;

use super::derived::{DerivedLine, derived, overflow, tier_of};
use super::shared_cycle::OtherDays;
use super::stage_rate::{Cuts, Ladder, PaidSlice, cut};
use crate::body::bill::Source;
use crate::draft::{Draft, ItemIndex, Terms};
use crate::input::FoldError;
use crate::usage::attribute::prorata;

impl<'a> Terms<'a> {
    pub(super) fn usage_commitment(
        &self,
        clause: &'a Clause,
        own: &UsageCommitment,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let group: Vec<usize> = (0..drafts.len()).collect();
        let (mut paid, mut ladders) = self.paid(clause, &group, drafts)?;
        self.count_whole_charges(clause, drafts, &mut paid, &mut ladders).ok_or_else(overflow)?;
        if own.measure == Measure::Spend {
            paid.iter_mut().for_each(|paid| paid.left = paid.current.0);
        }
        let used = paid.iter().try_fold(0i128, |sum, paid| sum.checked_add(paid.left)).ok_or_else(overflow)?;

        // What lies beyond costs more.
        let progress = self.progress(clause, own.yearly.as_ref(), Per::Customer, &group, drafts);
        let cuts = cut(&own.steps, (progress, OtherDays::default()), &mut paid, &ladders, drafts);
        let Cuts { runs, unseen } = cuts.ok_or_else(overflow)?;
        self.tally_ladder(clause, BalanceKind::Spend, paid.iter().map(|paid| (paid.position, paid.current)), drafts)?;
        self.charge_overage(clause, own, &runs, &paid, drafts)?;
        self.year_to_date(clause, Per::Customer, &group, unseen, drafts)?;

        match own.true_up.as_ref().filter(|_| !self.interim) {
            Some(true_up) => self.charge_unused(clause, (own, true_up), used, drafts),
            None => Ok(()),
        }
    }

    /// Charges the part of a commitment that neither the `used` amount or units nor other true-ups have met.
    fn charge_unused(
        &self,
        clause: &'a Clause,
        (commitment, terms): (&UsageCommitment, &TrueUp),
        mut used: i128,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let is_of_spend = commitment.measure == Measure::Spend;
        for draft in drafts.iter_mut() {
            for item in self.count_true_ups(clause, draft) {
                used = used.saturating_add(if is_of_spend { draft.net[item].0 } else { draft.true_ups[&item].units.0 });
            }
        }
        let missing = Quantity(Floor::new(commitment.committed(), Money(used)).true_up().0);
        let amount = Money::of(missing, terms.rate).and_then(|amount| self.round(amount));
        let amount = amount.ok_or_else(|| overflow(clause))?;
        if amount.is_zero() {
            return Ok(());
        }

        let line = match is_of_spend {
            true => DerivedLine { base: Money(used), amount, ..DerivedLine::default() },
            false => DerivedLine { quantity: Some(missing), rate: Some(terms.rate), amount, ..DerivedLine::default() },
        };
        let payer = self.payer_of(terms.payer.as_ref());
        let position = Draft::index_of(payer, drafts);
        let item = drafts[position].charge(payer, clause.id.as_str(), &clause.id, derived(clause, line))?;
        let true_up = drafts[position].true_up(item, clause);
        true_up.units = if is_of_spend { Quantity::ZERO } else { missing };
        true_up.usage = terms.is_discounted.then(|| self.missing_usage(clause, payer)).flatten();
        Ok(())
    }

    /// Lets the slices of each series stand for all that its prices charge, parts per record, minima and maxima too: by
    /// what they cost, or by their units where they cost nothing. What is charged without units is a ladder of its own.
    /// `None` on overflow.
    fn count_whole_charges(
        &self,
        clause: &Clause,
        drafts: &[Draft<'_>],
        paid: &mut Vec<PaidSlice>,
        ladders: &mut Vec<Ladder>,
    ) -> Option<()> {
        let charge = |(draft, item): ItemIndex| {
            let charge = self.sum(&drafts[draft], item, |stage| stage != Stage::UsageCommitment)?;
            Some(charge.max(Money::ZERO))
        };
        // Several commitments add up: none looks at what another one added.
        for own in paid.iter_mut() {
            let draft = &drafts[own.position.0];
            own.current = draft.priced(&draft.lines[own.line as usize - 1])?.checked_sub(draft.covered(own.line).1)?;
        }
        for own in paid.chunk_by_mut(|one, other| one.position == other.position) {
            let costs: Vec<i128> = own.iter().map(|paid| paid.current.0).collect();
            let units: Vec<i128> = own.iter().map(|paid| paid.quantity.0).collect();
            let weights = if costs.iter().any(|cost| *cost != 0) { costs } else { units };
            let parts = prorata(charge(own[0].position)?.0, &weights);
            own.iter_mut().zip(parts).for_each(|(paid, part)| paid.current = Money(part));
        }

        for (position, draft) in drafts.iter().enumerate() {
            for item in self.usage_items(clause, draft) {
                let part = draft.charged(item).find(|line| matches!(line.source, Source::PricePart { .. }));
                if let Some(part) = part.filter(|_| draft.paid_slices(item).next().is_none()) {
                    let (position, quantity) = ((position, item), Quantity::ZERO);
                    let current = charge(position)?;
                    ladders.push(Ladder::from([(0, vec![paid.len()])]));
                    paid.push(PaidSlice {
                        position,
                        line: part.id,
                        rate: None,
                        quantity,
                        current,
                        left: 0,
                        parts: Vec::new(),
                    });
                }
            }
        }
        Some(())
    }

    /// Adds to every slice what its units beyond the commitment cost more: the whole is rounded once and then divided.
    fn charge_overage(
        &self,
        clause: &Clause,
        own: &UsageCommitment,
        runs: &[Run],
        paid: &[PaidSlice],
        drafts: &mut [Draft<'_>],
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let (rate, tier) = (Some(own.added()), Some(tier_of(&own.steps, OVERAGE)));
        let mut lines: Vec<(ItemIndex, DerivedLine)> = Vec::new();
        for paid in paid {
            let weights: Vec<i128> = paid.parts.iter().map(|(_, part)| *part).collect();
            let parts = prorata(paid.current.0, &weights).into_iter().zip(prorata(paid.quantity.0, &weights));
            for ((run, _), (base, units)) in paid.parts.iter().zip(parts) {
                if runs[*run].tier == OVERAGE {
                    let (base, slice) = (Money(base), Some(paid.line));
                    let quantity = Some(Quantity(units)).filter(|units| !units.is_zero());
                    lines.push((
                        paid.position,
                        DerivedLine { base, quantity, rate, tier, slice, ..DerivedLine::default() },
                    ));
                }
            }
        }

        let whole = checked_sum(lines.iter().map(|(_, line)| line.base)).ok_or_else(overflow)?;
        let added = whole.share(own.added()).and_then(|added| self.round(added)).ok_or_else(overflow)?;
        let bases: Vec<i128> = lines.iter().map(|(_, line)| line.base.0).collect();
        for (((draft, item), line), part) in lines.into_iter().zip(self.divided(added, &bases)) {
            if part != 0 {
                self.tally_ladder(clause, BalanceKind::YearToDate, [((draft, item), Money(part))], drafts)?;
                drafts[draft].add(item, derived(clause, DerivedLine { amount: Money(part), ..line }))?;
            }
        }
        Ok(())
    }
}
