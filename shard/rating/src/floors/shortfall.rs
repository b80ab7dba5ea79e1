//! Counts a cycle's spend towards an annual commitment, and bills the shortfall when the contract year ends.
//!
//! Late usage changes a settled year in one of two ways. A plain shortfall changes on the correction of the usage
//! itself. One that carries an amount or that a prepayment can pay needs the whole year, so its own cycle is corrected.

use std::collections::BTreeMap;

use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::base::time::Period;
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::clauses::commitment::{Commitment, Year, YearSpend};
use reckoner_terms::clauses::coverage::Coverage;
use reckoner_terms::clauses::floor::Floor;
use reckoner_terms::contract::Clause;

use super::counting::spend_stages;
use super::figures::ShortfallFigures;
use crate::adjustments::already_refunded::{ALREADY_REFUNDED, PostedBalances};
use crate::adjustments::paid_terms::{AT_RATE_OF_THEN, exchange_difference, exchange_of, taxes_of};
use crate::adjustments::returned::ReturnedCharge;
use crate::clauses::derived::{DerivedLine, derived, overflow};
use crate::draft::{Draft, Terms};
use crate::input::FoldError;
use crate::v3;

/// The spend that this cycle's bills count.
#[derive(Default)]
struct CycleSpend {
    direct: Money,
    marketplace: Money,
    /// The later years that other commitments have charged at their early end.
    later_years: Money,
}

impl<'a> Terms<'a> {
    pub(crate) fn shortfall(
        &self,
        clause: &'a Clause,
        commitment: &'a Commitment,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let Some(year) = commitment.year_of(self.cycle) else { return Ok(()) };
        let in_cycle = self.count_spend(clause, (commitment, &year), drafts).ok_or_else(overflow)?;
        let mut spend = YearSpend::posted(&clause.id, year.begins, self.balances);
        spend.carried_in.0 += self.take_over(commitment, (clause, &year), drafts).ok_or_else(overflow)?.0;
        spend.add(in_cycle.direct, in_cycle.marketplace);
        if self.interim || !self.own_shortfalls && commitment.own_bill {
            return Ok(());
        }

        let ends = self.input.is_last_cycle(Some(self.contract))
            || clause.until == Some(self.cycle.next()) && self.contract.renewal_of(&clause.id).is_none();
        if year.closes || ends {
            return self.settle_year(clause, (commitment, year), (spend, in_cycle.later_years), ends, drafts);
        }

        // This is a correction if a later cycle has settled the year.
        let committed = BalanceKey::new(BalanceKind::Committed, clause.id.as_str());
        let is_settled = |(key, amount): &(&BalanceKey, &Money)| {
            let from = key.period.map(|period| period.from);
            (key.kind, &key.of, from) == (committed.kind, &committed.of, Some(year.begins.start())) && amount.0 > 0
        };
        let Some((key, amount)) = self.drawn_later.iter().find(is_settled) else { return Ok(()) };
        let later = YearSpend::posted(&clause.id, year.begins, self.drawn_later);
        spend.add(later.direct, later.marketplace);
        let shortfall = BalanceKey { kind: BalanceKind::Shortfall, ..key.clone() };
        self.leave_out_own_shortfall(&shortfall, &year, &mut spend);
        let counted = commitment.counted(&Year { amount: *amount, ..year }, &spend).ok_or_else(overflow)?;
        self.charge_shortfall(clause, (commitment, &year), &shortfall, Floor::new(*amount, counted), drafts).map(drop)
    }

    /// Settles a year in its last cycle, or in the one with which the commitment `ends`.
    fn settle_year(
        &self,
        clause: &'a Clause,
        (commitment, whole): (&Commitment, Year),
        (mut spend, counted_years): (YearSpend, Money),
        ends: bool,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let year = if whole.closes { whole } else { commitment.cut_short(whole, self.cycle).ok_or_else(overflow)? };
        let period = Some(Period { from: year.begins.start(), until: self.cycle.end() });
        let key = |kind| BalanceKey { period, ..BalanceKey::new(kind, clause.id.as_str()) };
        let (shortfall, payer) = (key(BalanceKind::Shortfall), self.payer_of(commitment.payer.as_ref()));

        let index = Draft::any(payer, drafts);
        let unposted = self.unposted_true_ups(&clause.id, &mut drafts[index]).ok_or_else(overflow)?;
        spend.add(unposted, Money::ZERO);
        let is_plain =
            !commitment.carries() && spend.carried_in.is_zero() && unposted.is_zero() && !self.can_be_prepaid(clause);
        let posted = if is_plain {
            let later = YearSpend::posted(&clause.id, year.begins, self.drawn_later);
            spend.add(later.direct, later.marketplace);
            drafts[index].draw(&key(BalanceKind::Committed), Money::ZERO, year.amount)
        } else {
            self.follow_earlier_cycles(clause, &mut drafts[index])
        };
        posted.ok_or_else(overflow)?;

        self.leave_out_own_shortfall(&shortfall, &year, &mut spend);
        let mut floor = commitment.floor(&year, &spend).ok_or_else(overflow)?;
        if ends {
            floor.rollover = Money::ZERO;
        }
        let is_charged = self.charge_shortfall(clause, (commitment, &year), &shortfall, floor, drafts)?;
        let later_years = match ends {
            true => {
                self.charge_later_years(clause, (commitment, &year), counted_years.0 - floor.carried_out().0, drafts)?
            }
            false => self.carry_out(clause, floor.carried_out(), drafts).map(|()| Money::ZERO).ok_or_else(overflow)?,
        };
        if self.input.rules.settles_floors_together && (is_charged || !later_years.is_zero()) {
            let figures = ShortfallFigures::new(&floor, spend.direct, later_years);
            let index = Draft::index_of(payer, drafts);
            figures.post(&key(BalanceKind::Tally), &mut drafts[index]).ok_or_else(overflow)?;
        }
        Ok(())
    }

    /// The shortfall of a part of a year counts as spend, so that a version which resumes the year does not charge it
    /// again. It does not count towards that part itself.
    fn leave_out_own_shortfall(&self, shortfall: &BalanceKey, year: &Year, spend: &mut YearSpend) {
        if !is_of_whole_year(shortfall, year) {
            spend.add(-self.charged_elsewhere(shortfall), Money::ZERO);
        }
    }

    fn charged_elsewhere(&self, shortfall: &BalanceKey) -> Money {
        Money(self.used_of(shortfall).0.saturating_add(self.used_later(shortfall).0))
    }

    /// Charges the difference between a floor's true-up and the amount that other cycles have charged of it. Returns
    /// whether there is one.
    fn charge_shortfall(
        &self,
        clause: &'a Clause,
        (commitment, year): (&Commitment, &Year),
        shortfall: &BalanceKey,
        floor: Floor,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<bool, FoldError> {
        let (overflow, charged) = (|| overflow(clause), self.charged_elsewhere(shortfall));
        let amount = self.round(floor.true_up()).and_then(|due| due.checked_sub(charged)).ok_or_else(overflow)?;
        if amount.is_zero() {
            return Ok(false);
        }
        let (payer, stage) = (self.payer_of(commitment.payer.as_ref()), Some(Stage::Shortfall));
        let base = floor.counted.min(Money(floor.target.0 + floor.carried_in.0));
        let line = derived(clause, DerivedLine { base, amount, stage, ..DerivedLine::default() });
        let index = Draft::index_of(payer, drafts);
        let draft = &mut drafts[index];
        let item = draft.charge(payer, clause.id.as_str(), &clause.id, line)?;
        let true_up = draft.true_up(item, clause);
        true_up.shortfall = Some((amount, Money::ZERO));
        true_up.is_settled_here = shortfall.charged_in() == Some(self.cycle);
        draft.draw(shortfall, self.used_of(shortfall), amount).ok_or_else(overflow)?;

        // The cycle that charged it first notes its taxes and its rate; all others change it on those terms.
        let has_terms = |all: &&BTreeMap<BalanceKey, Money>| {
            all.iter().any(|(key, amount)| key.is_term_of(shortfall) && !amount.is_zero())
        };
        let elsewhere = [self.balances, self.drawn_later].into_iter().find(has_terms);
        if elsewhere.is_none() && (charged.is_zero() || has_terms(&self.drawn)) {
            self.note_terms(draft, &[item], shortfall).ok_or_else(overflow)?;
        }

        // Credit notes may have returned a part of the decrease already.
        let posted = PostedBalances { before: self.balances, later: self.drawn_later, own: self.drawn };
        let refunded = posted.already_refunded(shortfall, -amount).and_then(|refunded| self.round(refunded));
        let refunded = refunded.ok_or_else(overflow)?;
        if !refunded.is_zero() {
            let text = Some(ALREADY_REFUNDED.into());
            let line = DerivedLine { base: amount, amount: refunded, stage, text, ..DerivedLine::default() };
            draft.charge(payer, clause.id.as_str(), &clause.id, derived(clause, line))?;
            let key = shortfall.refunded();
            draft.draw(&key, self.used_of(&key), -refunded).ok_or_else(overflow)?;
        }
        let rest = -amount.checked_add(refunded).ok_or_else(overflow)?;
        if rest > Money::ZERO || rest < Money::ZERO && elsewhere.is_some() {
            draft.true_up(item, clause).is_settled_here = false;
            self.return_shortfall(clause, (shortfall, elsewhere.unwrap_or(self.drawn)), rest, draft)?;
        }
        if !is_of_whole_year(shortfall, year) {
            let retired = BalanceKey::new(BalanceKind::Retired, clause.id.as_str()).in_year(year.begins);
            draft.draw(&retired, self.used_of(&retired), amount).ok_or_else(overflow)?;
        }
        Ok(true)
    }

    /// Makes what comes back of a shortfall, without what refunds paid back of it, worth what was paid. Below zero it
    /// is what the shortfall grows by, on the same terms.
    fn return_shortfall(
        &self,
        clause: &Clause,
        (shortfall, balances): (&BalanceKey, &BTreeMap<BalanceKey, Money>),
        rest: Money,
        draft: &mut Draft<'_>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let (payer, service) = (draft.payer, clause.id.as_str());
        let exchange = exchange_of(self.input, payer);
        let more = exchange_difference(balances, shortfall, exchange.as_ref(), rest);
        let exact = rest.checked_add(more).ok_or_else(overflow)?;
        let more = self.round_off(more).ok_or_else(overflow)?;
        if !more.is_zero() {
            let (stage, text) = (Some(Stage::Shortfall), Some(AT_RATE_OF_THEN.into()));
            let line =
                derived(clause, DerivedLine { base: -rest, amount: -more, stage, text, ..DerivedLine::default() });
            draft.charge(payer, service, &clause.id, line)?;
        }
        let amount = rest.checked_add(more).ok_or_else(overflow)?;
        draft.returned.push(ReturnedCharge {
            payer,
            service: service.into(),
            amount,
            taxes: taxes_of(balances, shortfall),
            plan: None,
            payment: (rest > Money::ZERO).then(|| (shortfall.clone(), exact)),
        });
        Ok(())
    }

    /// Posts the cycle's spend to the balances of the year. `None` on overflow.
    fn count_spend(
        &self,
        clause: &'a Clause,
        (commitment, year): (&'a Commitment, &Year),
        drafts: &mut [Draft<'a>],
    ) -> Option<CycleSpend> {
        use BalanceKind::{Marketplace, Retired};
        let (stages, stages_of_fees) = match self.input.rules.settles_floors_together {
            true => [commitment.counts_fees, true].map(|fees| spend_stages(fees, commitment.credits_reduce)).into(),
            false => [v3::floors::stages_of_commitment(self.stages, commitment.credits_reduce); 2].into(),
        };
        let mut spend = CycleSpend::default();
        for draft in drafts.iter_mut() {
            // A charge that comes back leaves the year as it was counted, not as it was paid.
            let returned = |kind| checked_sum(draft.returned_of(&clause.id, kind).map(|tally| -tally.amount));
            let mut counted = vec![(Retired, returned(Retired)?), (Marketplace, returned(Marketplace)?)];

            let kind_of = |draft: &Draft<'_>, item| match self.is_market(commitment, draft, item) {
                true => Some(Marketplace),
                false => self.holds(clause, draft, item).then_some(Retired),
            };
            for item in 0..draft.items.len() {
                let is_charged_here = self.is_of_now(draft, item) || self.input.without_history;
                let Some(kind) = kind_of(draft, item).filter(|_| is_charged_here) else { continue };
                let amount = self.spend(draft, item, stages)?;
                self.tally(draft, item, (&clause.id, kind), amount)?;
                counted[usize::from(kind == Marketplace)].1.0 += amount.0;
            }
            for item in self.year_to_date_items(clause, draft) {
                counted.push((Retired, self.spend(draft, item, stages)?));
            }
            for fee in self.counted_fees(clause, commitment.counts_fees, draft) {
                let kind = kind_of(draft, fee)?;
                counted.push((kind, self.spend(draft, fee, stages_of_fees)?));
                for share in Vec::from_iter(draft.percentages.iter().filter(|share| share.charge == fee).copied()) {
                    self.tally(draft, share.item, (&clause.id, kind), share.amount)?;
                }
            }

            let direct = self.count_true_ups(clause, draft);
            let marketplace = commitment.marketplace.as_ref().map(Coverage::of_marketplace);
            let mut true_ups = BTreeMap::new();
            let of_marketplace = marketplace.map(|coverage| self.count_true_ups_in(clause, coverage, draft));
            true_ups.extend(of_marketplace.into_iter().flatten().map(|item| (item, Marketplace)));
            true_ups.extend(direct.into_iter().map(|item| (item, Retired)));
            for (item, kind) in true_ups {
                counted.push((kind, self.spend(draft, item, stages)?));
                spend.later_years.0 += draft.true_ups[&item].shortfall.map_or(0, |(_, later_years)| later_years.0);
            }

            for (kind, sum) in [(Retired, &mut spend.direct), (Marketplace, &mut spend.marketplace)] {
                let amount = checked_sum(counted.iter().filter(|(of, _)| *of == kind).map(|(_, amount)| *amount))?;
                let key = BalanceKey::new(kind, clause.id.as_str()).in_year(year.begins);
                draft.draw(&key, self.used_of(&key), amount)?;
                *sum = sum.checked_add(amount)?;
            }
        }
        Some(spend)
    }
}

fn is_of_whole_year(balance: &BalanceKey, year: &Year) -> bool {
    balance.period == balance.clone().in_year(year.begins).period
}
