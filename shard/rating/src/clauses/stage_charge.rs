//! Fees, custom lines, maximums and purchases of prepayments: their bases, and the bills that they go on.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, RATE_SCALE, Rate, SCALE, checked_sum};
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::clauses::fee::{Custom, CustomLine, Fee, Limit, PercentFee};
use reckoner_terms::clauses::prepayment::Prepayment;
use reckoner_terms::contract::Clause;
use reckoner_terms::document::clause::{FeeBase, FeePer};
use reckoner_terms::document::scope::PercentBase;

use super::derived::{DerivedLine, derived, overflow, tier_of};
use super::shared_cycle::OtherDays;
use crate::body::bill::Line;
use crate::draft::{Draft, Terms};
use crate::input::FoldError;
use crate::invoicing::purchase_rounding::take_invoiced;

/// What a percentage is taken of.
#[derive(Default)]
struct BaseAmounts {
    sum: Money,
    /// What each item brings to it.
    items: Vec<(usize, Money)>,
    other_days: OtherDays,
    /// The fees of the clauses that share the cycle and its minimum with this one.
    charged: Money,
}

impl BaseAmounts {
    /// `None` on overflow.
    fn add(&mut self, item: usize, amount: Money) -> Option<()> {
        self.sum = self.sum.checked_add(amount)?;
        self.items.push((item, amount));
        Some(())
    }
}

impl<'a> Terms<'a> {
    pub(super) fn percent_fee(
        &self,
        clause: &Clause,
        fee: &PercentFee,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let (overflow, minimum) = (|| overflow(clause), self.limit_of(clause).unwrap_or_default());
        let is_always_due = fee.per == FeePer::Payer
            && !fee.only_if_used
            && !minimum.is_zero()
            && clause.is_active(self.cycle, &self.hierarchy.calendar);
        let owing = if is_always_due { self.payers_in_scope(clause) } else { BTreeSet::new() };
        owing.iter().for_each(|payer| _ = Draft::index_of(payer, drafts));
        for draft in drafts.iter_mut() {
            if fee.base == FeeBase::Net && !fee.tiered {
                self.share_of_year_to_date(clause, (fee.tiers.steps[0].rate, PercentBase::Stage), draft)?;
            }

            let bases = self.fee_bases((clause, fee), draft, owing.contains(draft.payer)).ok_or_else(overflow)?;
            if fee.per == FeePer::Account && !fee.tiered && fee.minimum.is_zero() && minimum.is_zero() {
                self.share_of_accounts(clause, fee, bases, draft)?;
                continue;
            }

            // Each tier and the minimum get a line. An interim bill does not charge the minimum.
            for (bearer, base) in bases {
                let (span, minimum) = (base.other_days.span(&fee.tiers, base.sum.0), Money(minimum.0 - base.charged.0));
                let mut parts = fee.parts(base.sum, &span, minimum).ok_or_else(overflow)?;
                parts.retain(|part| part.tier.is_some() || !self.interim);
                let exact: Vec<Money> = parts.iter().map(|part| part.amount).collect();
                let mut charge = None;
                for (part, amount) in parts.iter().zip(self.rounded(&exact).ok_or_else(overflow)?) {
                    if amount.is_zero() {
                        continue;
                    }
                    let tier = part.tier.filter(|_| fee.tiered).map(|tier| tier_of(&fee.tiers, tier));
                    let rate = part.tier.map(|tier| fee.tiers.steps[tier].rate);
                    let line =
                        derived(clause, DerivedLine { base: part.base, rate, tier, amount, ..DerivedLine::default() });
                    charge = Some(draft.charge(&bearer, &fee.service, &clause.id, line)?);
                }

                // What a minimum adds is no percentage of anything.
                let of_tiers = parts.iter().filter(|part| part.tier.is_some()).map(|part| part.amount);
                if let Some(charge) = charge {
                    let amount = checked_sum(of_tiers).ok_or_else(overflow)?;
                    let noted = self.note_percentage(draft, charge, amount, (base.sum, &base.items));
                    noted.ok_or_else(overflow)?;
                }
            }
        }
        Ok(())
    }

    /// Sums the spend under the account that bears its fee. `None` on overflow.
    fn fee_bases(
        &self,
        (clause, fee): (&Clause, &PercentFee),
        draft: &Draft<'_>,
        owes_minimum: bool,
    ) -> Option<BTreeMap<AccountId, BaseAmounts>> {
        let bearer = |item| match fee.per {
            FeePer::Account => self.account(draft, item).clone(),
            FeePer::Payer => self.bearer(fee.account.as_ref(), draft),
        };
        let spend = |item: usize| match fee.base {
            FeeBase::Net => Some(draft.net[item]),
            FeeBase::List => self.sum(draft, item, |stage| matches!(stage, Stage::Usage | Stage::Reservations)),
        };
        let mut bases: BTreeMap<AccountId, BaseAmounts> = BTreeMap::new();
        bases.extend(owes_minimum.then(|| (self.bearer(fee.account.as_ref(), draft), BaseAmounts::default())));
        for item in self.items_of_now(clause, draft) {
            bases.entry(bearer(item)).or_default().add(item, spend(item)?)?;
        }

        // Spend on any day of a succession makes its minimum due.
        for item in self.succession(clause).iter().flat_map(|term| self.items_of_now(term.clause, draft)) {
            bases.entry(bearer(item)).or_default();
        }
        for (item, is_before) in self.items_of_other_days(clause, draft) {
            let spend = spend(item)?;
            bases.entry(bearer(item)).and_modify(|base| base.other_days.add(is_before, spend.0));
        }
        for (item, line) in self.lines_of_succession(clause, draft) {
            bases.entry(self.account(draft, item).clone()).and_modify(|base| base.charged.0 += line.amount.0);
        }
        Some(bases)
    }

    /// Charges each account its part of one percentage of what all of a payer's accounts came to.
    fn share_of_accounts(
        &self,
        clause: &Clause,
        fee: &PercentFee,
        bases: BTreeMap<AccountId, BaseAmounts>,
        draft: &mut Draft<'_>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let bases: Vec<(AccountId, BaseAmounts)> =
            bases.into_iter().filter(|(_, base)| base.sum > Money::ZERO).collect();
        let (rate, whole) = (fee.tiers.steps[0].rate, checked_sum(bases.iter().map(|(_, base)| base.sum)));
        let amount = whole.and_then(|whole| whole.share(rate)).and_then(|amount| self.round(amount));
        let weights: Vec<i128> = bases.iter().map(|(_, base)| base.sum.0).collect();
        let parts = self.divided(amount.ok_or_else(overflow)?, &weights);
        for ((account, own), part) in bases.into_iter().zip(parts).filter(|(_, part)| *part != 0) {
            let (base, rate, amount) = (own.sum, Some(rate), Money(part));
            let line = derived(clause, DerivedLine { base, rate, amount, ..DerivedLine::default() });
            let charge = draft.charge(&account, &fee.service, &clause.id, line)?;
            self.note_percentage(draft, charge, amount, (base, &own.items)).ok_or_else(overflow)?;
        }
        Ok(())
    }

    /// Who bears a charge of a payer's bill: the account that is named, where that payer pays for it, else the payer.
    fn bearer(&self, named: Option<&AccountId>, draft: &Draft<'_>) -> AccountId {
        named.filter(|account| self.payer_of(Some(account)) == draft.payer).unwrap_or(draft.payer).clone()
    }

    /// The lines of an item in some stages, summed. `None` on overflow.
    pub(crate) fn sum(&self, draft: &Draft<'_>, item: usize, of: impl Fn(Stage) -> bool) -> Option<Money> {
        draft.sum(item, |own| of(own.stage))
    }

    pub(crate) fn fee(&self, clause: &Clause, fee: &Fee, drafts: &mut Vec<Draft<'a>>) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        // Once for good, however many versions of the contract have it.
        let balance = BalanceKey::new(BalanceKind::OneTimeFee, clause.id.as_str());
        let is_charged = !self.used_of(&balance).is_zero() || !self.used_later(&balance).is_zero();
        if fee.once && (self.cycle != clause.effective || is_charged) {
            return Ok(());
        }
        // A rate has more decimals than money; the limit of an amount keeps it in range.
        let rate = Rate(fee.amount.0 * power_of_ten(RATE_SCALE - SCALE));
        let exact = Money::of(fee.quantity, rate).ok_or_else(overflow)?;
        let amount = self.round(exact).ok_or_else(overflow)?;
        if !amount.is_zero() {
            let (quantity, rate) = (Some(fee.quantity), Some(rate));
            let line = derived(clause, DerivedLine { base: exact, quantity, rate, amount, ..DerivedLine::default() });
            self.charge_one(clause, fee.account.as_ref(), &fee.service, line, drafts)?;
            if fee.once {
                let index = Draft::index_of(self.payer_of(fee.account.as_ref()), drafts);
                drafts[index].draw(&balance, Money::ZERO, amount).ok_or_else(overflow)?;
            }
        }
        Ok(())
    }

    /// A line on the bill of whoever pays for an account, or for the root.
    pub(super) fn charge_one(
        &self,
        clause: &Clause,
        account: Option<&AccountId>,
        service: &str,
        line: Line,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let index = Draft::index_of(self.payer_of(account), drafts);
        let bearer = self.bearer(account, &drafts[index]);
        drafts[index].charge(&bearer, service, &clause.id, line)?;
        Ok(())
    }

    pub(super) fn custom_line(
        &self,
        clause: &Clause,
        own: &CustomLine,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);

        // A flat amount is charged once; a percentage applies to every bill.
        let (share, itemised) = match own.how {
            Custom::Share { share, itemised } => (share, itemised),
            Custom::Flat(flat) => {
                let amount = self.round(flat).ok_or_else(overflow)?;
                if !amount.is_zero() {
                    let line = derived(clause, DerivedLine { base: flat, amount, ..DerivedLine::default() });
                    self.charge_one(clause, own.account.as_ref(), &own.service, line, drafts)?;
                }
                return Ok(());
            }
        };

        for draft in drafts.iter_mut() {
            self.share_of_year_to_date(clause, (share, PercentBase::Stage), draft)?;
            let items = self.items_of_now(clause, draft);
            let parts: Vec<(usize, Money)> = items.iter().map(|item| (*item, draft.net[*item])).collect();
            let rate = Some(share);
            if itemised {
                // What is below zero is apart, so that each item's part has its own sign.
                let (below, above): (Vec<_>, Vec<_>) = parts.into_iter().partition(|(_, net)| *net < Money::ZERO);
                for parts in [above, below] {
                    let base = checked_sum(parts.iter().map(|(_, net)| *net)).ok_or_else(overflow)?;
                    let amount = base.share(share).and_then(|amount| self.round(amount)).ok_or_else(overflow)?;
                    let weights: Vec<i128> = parts.iter().map(|(_, net)| net.0.abs()).collect();
                    for ((item, base), part) in parts.into_iter().zip(self.divided(amount, &weights)) {
                        if part != 0 {
                            let line = DerivedLine { base, rate, amount: Money(part), ..DerivedLine::default() };
                            draft.add(item, derived(clause, line))?;
                        }
                    }
                }
                continue;
            }

            // Without itemising, one account bears the percentage of the whole sum.
            let base = checked_sum(parts.iter().map(|(_, net)| *net)).ok_or_else(overflow)?;
            let exact = base.share(share).ok_or_else(overflow)?;
            let amount = self.round(exact).ok_or_else(overflow)?;
            if !amount.is_zero() {
                let bearer = self.bearer(own.account.as_ref(), draft);
                let line = derived(clause, DerivedLine { base, rate, amount, ..DerivedLine::default() });
                let charge = draft.charge(&bearer, &own.service, &clause.id, line)?;
                self.note_percentage(draft, charge, exact, (base, &parts)).ok_or_else(overflow)?;
            }
        }
        Ok(())
    }

    /// What a scope came to, credits that come before added back. `None` on overflow.
    fn before_credits(&self, clause: &Clause, group: &[usize], drafts: &[Draft<'_>]) -> Option<Money> {
        let mut base = Money::ZERO;
        for draft in group.iter().map(|index| &drafts[*index]) {
            let is_of_now = |item: &usize| *item >= draft.items.len() || self.is_of_now(draft, *item);
            for item in self.discounted_items(clause, draft).into_iter().filter(is_of_now) {
                base = base.checked_add(self.sum(draft, item, |stage| stage != Stage::CreditsBefore)?)?;
            }
        }
        Some(base)
    }

    pub(crate) fn maximum(&self, clause: &Clause, limit: &Limit, drafts: &mut [Draft<'_>]) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let Some(amount) = self.limit_of(clause) else { return Ok(()) };
        for group in self.together(limit.per, drafts) {
            let base = self.before_credits(clause, &group, drafts).ok_or_else(overflow)?;
            let indexes = self.owing(drafts, &group, |draft| self.discounted_items(clause, draft));
            let nets = indexes.iter().map(|(draft, item)| drafts[*draft].net[*item]);
            let owed = checked_sum(nets).ok_or_else(overflow)?;
            let beyond = base.checked_sub(amount).and_then(|beyond| self.round_off(beyond)).ok_or_else(overflow)?;
            let beyond = beyond.min(owed);
            if beyond > Money::ZERO {
                self.take_off(clause, false, beyond, &indexes, drafts)?;
            }
        }
        Ok(())
    }

    /// Charges what of a prepayment's amount was not bought yet.
    pub(crate) fn bought(
        &self,
        clause: &Clause,
        prepayment: &Prepayment,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let Some(purchase) = &prepayment.purchase else { return Ok(()) };
        let name = BalanceKey::new(BalanceKind::Purchase, clause.id.as_str());
        let before = self.used_of(&name);
        let new = self.left_of(&name, prepayment.amount, drafts).ok_or_else(overflow)?;
        if new > Money::ZERO {
            let payer = self.payer_of(purchase.payer.as_ref());
            let (stage, base) = (Some(Stage::Fees), prepayment.amount);
            let line = derived(clause, DerivedLine { base, stage, ..DerivedLine::default() });
            let index = Draft::index_of(payer, drafts);
            let amount = take_invoiced(self.input, (&mut drafts[index], None), Some((&purchase.service, &line)), new)
                .and_then(|invoiced| self.round(new.checked_sub(invoiced.exact)?)?.checked_add(invoiced.rounded));
            let line = Line { amount: amount.ok_or_else(overflow)?, ..line };
            drafts[index].charge(payer, &purchase.service, &clause.id, line)?;
            drafts[index].draw(&name, before, new).ok_or_else(overflow)?;
        }
        Ok(())
    }
}
