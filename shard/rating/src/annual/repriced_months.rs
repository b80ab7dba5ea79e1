//! An annual volume price reprices earlier months when the year reaches another tier. Those months keep their minimum
//! and their private rate, from machine version 3 on.

use std::collections::BTreeMap;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::time::Period;
use reckoner_core::pricing::catalogue::Price;
use reckoner_core::pricing::document::pool::PoolPeriod;
use reckoner_core::pricing::document::price::Model;
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::{BalanceKey, BalanceKind, escaped};
use reckoner_terms::clauses::fee::Limit;
use reckoner_terms::clauses::year::pool_balance;
use reckoner_terms::contract::{Clause, Mechanism};
use reckoner_terms::document::scope::Per;

use super::annual_tiers::owner;
use super::year_ladders::year_of_fold;
use crate::body::bill::{Line, PricePart, Source};
use crate::clauses::derived::{DerivedLine, derived, overflow};
use crate::draft::{Draft, Terms};
use crate::input::FoldError;
use crate::open_items::amounts::scaled;

impl<'a> Terms<'a> {
    fn has_annual_prices(&self) -> bool {
        self.input.rules.reprices_months_with_terms && self.catalogue.yearly_prices().next().is_some()
    }

    fn annual_volume_price(&self, draft: &Draft<'_>, item: usize) -> Option<&'a Price> {
        let price = self.catalogue.price(self.catalogue.sku(self.used[draft.items[item]].sku).price);
        (price.period == PoolPeriod::ContractYear && price.ladder.model == Model::Volume && self.is_of_now(draft, item))
            .then_some(price)
    }

    /// Records what a minimum has counted of annual volume prices in a `group` of bills, and by how much the cycle
    /// exceeds it. `None` on overflow.
    pub(crate) fn note_minimum(
        &self,
        (clause, limit): (&Clause, &Limit),
        excess: Money,
        group: &[usize],
        drafts: &mut [Draft<'_>],
    ) -> Option<()> {
        let mut excess = Some(excess.max(Money::ZERO));
        for index in group.iter().filter(|_| self.has_annual_prices()) {
            let draft = &mut drafts[*index];
            for item in self.usage_items(clause, draft) {
                let amount = self.sum(draft, item, |stage| stage != Stage::CreditsBefore)?;
                if self.annual_volume_price(draft, item).is_some() && amount > Money::ZERO {
                    self.tally(draft, item, (&clause.id, BalanceKind::Spend), amount)?;
                    let period = Period { from: self.cycle.start(), until: year_of_fold(self.input).ends() };
                    draft.draw(
                        &excess_balance((clause, limit), Some(period), draft.payer),
                        Money::ZERO,
                        excess.take().unwrap_or_default(),
                    )?;
                }
            }
        }
        Some(())
    }

    /// Charges the amount by which this cycle's rebates take earlier months below a minimum, even if that has ended.
    pub(crate) fn restore_minimums(&self, drafts: &mut Vec<Draft<'a>>) -> Result<(), FoldError> {
        self.contract.clauses.iter().try_for_each(|clause| self.restore_minimum(clause, drafts))
    }

    fn restore_minimum(&self, clause: &'a Clause, drafts: &mut Vec<Draft<'a>>) -> Result<(), FoldError> {
        let Mechanism::Minimum(limit) = &clause.mechanism else { return Ok(()) };
        let mut rebates = BTreeMap::<(&AccountId, BalanceKey), i128>::new();
        for rebate in drafts
            .iter()
            .filter(|_| self.has_annual_prices())
            .flat_map(|draft| draft.returned_of(&clause.id, BalanceKind::Spend))
        {
            let payer = if limit.per == Per::Payer { rebate.payer } else { self.payer_of(limit.payer.as_ref()) };
            *rebates.entry((payer, excess_balance((clause, limit), rebate.balance.period, payer))).or_default() +=
                rebate.amount.0;
        }
        for ((payer, balance), rebate) in rebates {
            let (excess, index) = (self.used_of(&balance), Draft::index_of(payer, drafts));
            let (draft, covered) = (&mut drafts[index], excess.0.clamp(0, rebate));
            let amount = self.round(Money(rebate - covered)).ok_or_else(|| overflow(clause))?;
            draft.draw(&balance, excess, Money(-covered)).ok_or_else(|| overflow(clause))?;
            if let Some(period) = balance.period.filter(|_| amount > Money::ZERO) {
                let text = Some(format!("{}, {}", clause.text, period.from.cycle()).into());
                let line = derived(clause, DerivedLine { base: Money(rebate), amount, text, ..DerivedLine::default() });
                let item = draft.charge(payer, &limit.service, &clause.id, line)?;
                draft.true_up(item, clause);
            }
            if limit.carries_over {
                let carried = BalanceKey::new(BalanceKind::CarriedOver, clause.id.as_str()).of_payer(Some(payer));
                draft.draw(&carried, self.used_of(&carried), amount).ok_or_else(|| overflow(clause))?;
            }
        }
        Ok(())
    }

    /// Takes off the part of a surcharge for earlier months that lies above the private rate of its item.
    pub(crate) fn limit_surcharges(&self, drafts: &mut [Draft<'_>]) -> Result<(), FoldError> {
        let (mut surcharges, mut of_pools) = (Vec::new(), BTreeMap::<BalanceKey, i128>::new());
        for (index, draft) in drafts.iter().enumerate().filter(|_| self.has_annual_prices()) {
            let private: BTreeMap<_, &Line> = draft
                .lines
                .iter()
                .filter(|line| line.stage == Stage::PrivateRates)
                .map(|line| (line.item, line))
                .collect();
            let is_surcharge = |line: &&Line| {
                matches!(line.source, Source::PricePart { part: PricePart::YearToDate, .. }) && line.amount.0 > 0
            };
            for (line, item) in
                draft.lines.iter().filter(is_surcharge).filter_map(|line| Some((line, line.item? as usize)))
            {
                let Some(price) = self.annual_volume_price(draft, item) else { continue };
                let pool = pool_balance(
                    &price.id,
                    year_of_fold(self.input).begins,
                    BalanceKind::PoolUnits,
                    owner(price, draft.payer),
                );
                *of_pools.entry(pool.clone()).or_default() += line.amount.0;
                if let Some(Line { source: Source::Clause { clause, .. }, rate: Some(rate), .. }) =
                    private.get(&line.item)
                {
                    let clause = self.contract.clauses.iter().find(|known| known.id == *clause);
                    surcharges.extend(clause.map(|clause| ((index, item), pool, line.amount, (clause, *rate))));
                }
            }
        }
        for ((index, item), pool, base, (clause, rate)) in surcharges {
            let (increase, units) = (of_pools[&pool], Quantity(self.used_of(&pool).0));
            let list = self.used_of(&BalanceKey { kind: BalanceKind::PoolCost, ..pool }).0;
            let allowed = match &clause.mechanism {
                Mechanism::PrivateRate(private) if private.may_raise => 0,
                Mechanism::TieredRate(private) if private.may_raise => 0,
                _ => (Money::of(units, rate).ok_or_else(|| overflow(clause))?.0 - list).clamp(0, increase),
            };
            let exact = Money(-scaled(base.0, increase - allowed, increase));
            let amount =
                self.line_of(exact, drafts[index].net[item].max(Money::ZERO)).ok_or_else(|| overflow(clause))?;
            if !amount.is_zero() {
                drafts[index].add(item, derived(clause, DerivedLine { base, amount, ..DerivedLine::default() }))?;
            }
        }
        Ok(())
    }
}

/// The amount by which one cycle exceeds a minimum. The period runs from that cycle to the end of its year.
fn excess_balance((clause, limit): (&Clause, &Limit), period: Option<Period>, payer: &AccountId) -> BalanceKey {
    BalanceKey { period, ..BalanceKey::new(BalanceKind::Tally, &escaped(clause.id.as_str())) }
        .of_payer((limit.per == Per::Payer).then_some(payer))
}
