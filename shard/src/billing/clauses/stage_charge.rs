//! What clauses charge beside usage: fees, lines by agreement, minima and maxima, what is missing of a commitment;
//! which lines are their base, and on whose bill they are.

use std::collections::BTreeMap;

use super::derived::{DerivedLine, derived, overflow, tier_of};
use super::shared_cycle::OtherDays;
use crate::base::id::AccountId;
use crate::base::money::{Money, RATE_SCALE, Rate, SCALE, checked_sum};
use crate::base::time::Period;
use crate::base::wide::power_of_ten;
use crate::billing::adjustments::already_refunded::{ALREADY_REFUNDED, PostedBalances};
use crate::billing::adjustments::paid_terms::{AT_RATE_OF_THEN, exchange_difference, exchange_of, taxes_of};
use crate::billing::adjustments::returned::ReturnedCharge;
use crate::billing::body::bill::Line;
use crate::billing::draft::{Charge, Draft, Terms};
use crate::billing::input::FoldError;
use crate::billing::invoicing::purchase_rounding::take_invoiced;
use crate::contract::balance::{BalanceKey, BalanceKind};
use crate::contract::commitment::{Commitment, Year};
use crate::contract::document_clause::{FeeBase, FeePer};
use crate::contract::document_scope::{Per, PercentBase};
use crate::contract::fee::{Custom, CustomLine, Fee, Limit, PercentFee};
use crate::contract::prepayment::Prepayment;
use crate::contract::terms::Clause;
use crate::pricing::order::Stage;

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
        drafts: &mut [Draft<'_>],
    ) -> Result<(), FoldError> {
        let (overflow, minimum) = (|| overflow(clause), self.limit_of(clause).unwrap_or_default());
        for draft in drafts.iter_mut() {
            if fee.base == FeeBase::Net && !fee.tiered {
                self.share_of_year_to_date(clause, (fee.tiers.steps[0].rate, PercentBase::Stage), draft)?;
            }

            let bases = self.fee_bases(clause, fee, draft).ok_or_else(overflow)?;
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
        clause: &Clause,
        fee: &PercentFee,
        draft: &Draft<'_>,
    ) -> Option<BTreeMap<AccountId, BaseAmounts>> {
        let bearer = |item| match fee.per {
            FeePer::Account => self.account(draft, item).clone(),
            FeePer::Payer => self.bearer(fee.account.as_ref(), draft),
        };
        let spend = |item: usize| match fee.base {
            FeeBase::Net => Some(draft.net[item]),
            FeeBase::List => self.sum(draft, item, |stage| stage == Stage::Usage),
        };
        let mut bases: BTreeMap<AccountId, BaseAmounts> = BTreeMap::new();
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
    pub(in crate::billing) fn sum(&self, draft: &Draft<'_>, item: usize, of: impl Fn(Stage) -> bool) -> Option<Money> {
        draft.sum(item, |own| of(own.stage))
    }

    pub(in crate::billing) fn fee(
        &self,
        clause: &Clause,
        fee: &Fee,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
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
            for item in self.usage_items(clause, draft).into_iter().filter(|item| self.is_of_now(draft, *item)) {
                base = base.checked_add(self.sum(draft, item, |stage| stage != Stage::CreditsBefore)?)?;
            }
        }
        Some(base)
    }

    pub(in crate::billing) fn minimum(
        &self,
        clause: &Clause,
        limit: &Limit,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let Some(amount) = self.limit_of(clause).filter(|_| !self.interim) else { return Ok(()) };
        // Of a payer that is named also where it has no bill yet: then its group is empty.
        let groups: Vec<(&AccountId, Vec<usize>)> = match (limit.per, &limit.payer) {
            (Per::Customer, named) => vec![(self.payer_of(named.as_ref()), (0..drafts.len()).collect())],
            (Per::Payer, Some(named)) => {
                let payer = self.payer_of(Some(named));
                let own = (0..drafts.len()).filter(|index| drafts[*index].payer == payer);
                vec![(payer, own.collect())]
            }
            (Per::Payer, None) => {
                let drafts = drafts.iter().enumerate();
                let has_own = |draft: &Draft<'_>| {
                    self.usage_items(clause, draft).into_iter().any(|item| self.is_of_now(draft, item))
                };
                let own = drafts.filter(|(_, draft)| has_own(draft));
                own.map(|(index, draft)| (draft.payer, vec![index])).collect()
            }
        };
        for (payer, group) in groups {
            let base = self.before_credits(clause, &group, drafts).ok_or_else(overflow)?;
            let missing = amount.checked_sub(base).and_then(|missing| self.round(missing)).ok_or_else(overflow)?;
            if missing > Money::ZERO {
                let line = derived(clause, DerivedLine { base, amount: missing, ..DerivedLine::default() });
                let index = Draft::index_of(payer, drafts);
                drafts[index].charge(payer, &limit.service, &clause.id, line)?;
            }
            self.note_minimum((clause, limit), -missing, &group, drafts).ok_or_else(overflow)?;
            if limit.carries_over {
                self.carry_over(clause, payer, missing, drafts)?;
            }
        }
        Ok(())
    }

    /// Keeps what a minimum fills up for later, or takes what was kept off what lies above it.
    fn carry_over(
        &self,
        clause: &Clause,
        payer: &'a AccountId,
        missing: Money,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let balance = BalanceKey::new(BalanceKind::CarriedOver, clause.id.as_str()).of_payer(Some(payer));
        let (before, index) = (self.used_of(&balance), Draft::index_of(payer, drafts));
        let owing = self.owing(drafts, &[index], |draft| self.usage_items(clause, draft));
        let owed = checked_sum(owing.iter().map(|(draft, item)| drafts[*draft].net[*item]));
        let change = missing.max(-self.round_down(before.min(owed.ok_or_else(|| overflow(clause))?).max(Money::ZERO)));
        if change < Money::ZERO {
            self.take_off(clause, true, -change, &owing, drafts)?;
        }
        drafts[index].draw(&balance, before, change).ok_or_else(|| overflow(clause))
    }

    pub(in crate::billing) fn maximum(
        &self,
        clause: &Clause,
        limit: &Limit,
        drafts: &mut [Draft<'_>],
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let Some(amount) = self.limit_of(clause) else { return Ok(()) };
        for group in self.together(limit.per, drafts) {
            let base = self.before_credits(clause, &group, drafts).ok_or_else(overflow)?;
            let indexes = self.owing(drafts, &group, |draft| self.usage_items(clause, draft));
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
    pub(in crate::billing) fn bought(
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

    /// Counts what a cycle retires of a contract year's commitment, and charges what is missing when the year closes.
    pub(in crate::billing) fn shortfall(
        &self,
        clause: &Clause,
        commitment: &Commitment,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let Some(mut year) = commitment.year_of(self.cycle) else { return Ok(()) };
        let key = |kind| BalanceKey::new(kind, clause.id.as_str()).in_year(year.begins);
        let (own, market) = (key(BalanceKind::Retired), key(BalanceKind::Marketplace));
        let (mut retired, marketplace) =
            self.retire(clause, commitment, (&own, &market), drafts).ok_or_else(overflow)?;

        // What settles the year, or a part of it that ends before its time: this bill, or a later one that did so
        // before this correction came.
        let ends = clause.until == Some(self.cycle.next()) || self.input.is_last_cycle(Some(self.contract));
        let is_cut_short = ends && !year.closes;
        if is_cut_short {
            year = commitment.cut_short(year, self.cycle).ok_or_else(overflow)?;
        }
        let whole = own.period;
        let settles_here = year.closes.then(|| match is_cut_short {
            true => Some(Period { from: year.begins.start(), until: self.cycle.end() }),
            false => whole,
        });
        let is_later = |key: &BalanceKey| {
            let from = key.period.map(|period| period.from);
            key.kind == BalanceKind::Committed && key.of == own.of && from == Some(year.begins.start())
        };
        let later = || self.drawn_later.iter().find(|(key, amount)| is_later(key) && **amount > Money::ZERO);
        let (period, committed) = match settles_here {
            Some(period) => (period, year.amount),
            None => match later() {
                Some((key, committed)) => (key.period, *committed),
                None => return Ok(()),
            },
        };
        if self.interim || !self.own_shortfalls && commitment.own_bill {
            return Ok(());
        }

        let of_part = |kind| BalanceKey { period, ..BalanceKey::new(kind, clause.id.as_str()) };
        let shortfall = of_part(BalanceKind::Shortfall);
        let charged = self.used_of(&shortfall).checked_add(self.used_later(&shortfall)).ok_or_else(overflow)?;
        // What a part of a year was charged counts as retired, so that a later version that goes on with the year does
        // not charge it again.
        let counts = period != whole;
        if counts {
            retired = retired.checked_sub(charged).ok_or_else(overflow)?;
        }
        let year = Year { amount: committed, ..year };
        let missing = commitment.shortfall(&year, retired, marketplace).ok_or_else(overflow)?;
        let amount = self.round(missing).and_then(|due| due.checked_sub(charged)).ok_or_else(overflow)?;
        let payer = self.payer_of(commitment.payer.as_ref());
        if settles_here.is_some() {
            let index = Draft::any(payer, drafts);
            drafts[index].draw(&of_part(BalanceKind::Committed), Money::ZERO, committed).ok_or_else(overflow)?;
        }
        if !amount.is_zero() {
            let base = committed.checked_sub(missing).ok_or_else(overflow)?;
            let stage = Some(Stage::Shortfall);
            let line = derived(clause, DerivedLine { base, amount, stage, ..DerivedLine::default() });
            let index = Draft::index_of(payer, drafts);
            drafts[index].charge(payer, clause.id.as_str(), &clause.id, line)?;
            drafts[index].draw(&shortfall, self.used_of(&shortfall), amount).ok_or_else(overflow)?;

            // The cycle that charged it first notes its taxes and its rate; all others change it on those terms.
            let has_terms = |all: &&BTreeMap<BalanceKey, Money>| {
                all.iter().any(|(key, own)| key.is_term_of(&shortfall) && !own.is_zero())
            };
            let elsewhere = [self.balances, self.drawn_later].into_iter().find(has_terms);
            if elsewhere.is_none() && (charged.is_zero() || has_terms(&self.drawn)) {
                let draft = &mut drafts[index];
                let is_own = |charge: &Charge| charge.clause == clause.id && charge.stage == Stage::Shortfall;
                let item = draft.items.len() + draft.charges.iter().position(is_own).unwrap_or_default();
                self.note_terms(draft, &[item], &shortfall).ok_or_else(overflow)?;
            }

            // Refunds may have paid back before what comes back of it.
            let posted = PostedBalances { before: self.balances, later: self.drawn_later, own: self.drawn };
            let refunded = posted.already_refunded(&shortfall, -amount).and_then(|refunded| self.round(refunded));
            let refunded = refunded.ok_or_else(overflow)?;
            if !refunded.is_zero() {
                let text = Some(ALREADY_REFUNDED.into());
                let line = derived(
                    clause,
                    DerivedLine { base: amount, amount: refunded, stage, text, ..DerivedLine::default() },
                );
                drafts[index].charge(payer, clause.id.as_str(), &clause.id, line)?;
                let key = shortfall.refunded();
                drafts[index].draw(&key, self.used_of(&key), -refunded).ok_or_else(overflow)?;
            }
            let rest = -amount.checked_add(refunded).ok_or_else(overflow)?;
            if rest > Money::ZERO || rest < Money::ZERO && elsewhere.is_some() {
                self.return_shortfall(clause, (&shortfall, elsewhere.unwrap_or(self.drawn)), rest, &mut drafts[index])?;
            }
            if counts {
                drafts[index].draw(&own, self.used_of(&own), amount).ok_or_else(overflow)?;
            }
        }
        Ok(())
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

    /// Posts what the cycle retires, and what of it is the marketplace's; answers what all bills of the year did, of a
    /// correction also those of later cycles. `None` on overflow.
    fn retire(
        &self,
        clause: &Clause,
        commitment: &Commitment,
        (own, market): (&BalanceKey, &BalanceKey),
        drafts: &mut [Draft<'_>],
    ) -> Option<(Money, Money)> {
        let index_of = |stage: Stage| self.stages.iter().position(|own| *own == stage);
        let last = index_of(Stage::CrossServicePercent);
        let counts =
            |stage: Stage| index_of(stage) <= last && (stage != Stage::CreditsBefore || commitment.credits_reduce);
        let before = (self.used_of(own), self.used_of(market));
        let mut retired = before.0.checked_add(self.used_later(own))?;
        let mut marketplace = before.1.checked_add(self.used_later(market))?;
        for draft in drafts.iter_mut() {
            // What comes back leaves as it was counted, not as it was paid.
            let returned = |kind| checked_sum(draft.returned_of(&clause.id, kind).map(|own| -own.amount));
            let (mut of_draft, mut of_market) = (returned(own.kind)?, returned(market.kind)?);
            for item in 0..draft.items.len() {
                let (sum, kind) = if !self.is_of_now(draft, item) && !self.input.without_history {
                    continue;
                } else if self.is_market(commitment, draft, item) {
                    (&mut of_market, market.kind)
                } else if self.holds(clause, draft, item) {
                    (&mut of_draft, own.kind)
                } else {
                    continue;
                };
                let amount = self.sum(draft, item, counts)?;
                *sum = sum.checked_add(amount)?;
                self.tally(draft, item, (&clause.id, kind), amount)?;
            }

            // What usage of the year costs more or less by now is on lines of clauses.
            for item in self.year_to_date_items(clause, draft) {
                of_draft = of_draft.checked_add(self.sum(draft, item, counts)?)?;
            }
            retired = retired.checked_add(of_draft)?;
            marketplace = marketplace.checked_add(of_market)?;
            draft.draw(own, before.0, of_draft)?;
            draft.draw(market, before.1, of_market)?;
        }
        Some((retired, marketplace))
    }
}
