//! Amounts over many lines: volume discounts, fixed discounts, credits and prepayments, which lines they meet and the
//! lines that come of them.

use std::collections::BTreeMap;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::ladder_span::LadderSpan;
use reckoner_core::base::money::{Money, Quantity, checked_sum};
use reckoner_core::base::time::Period;
use reckoner_core::pricing::scope::Subject;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::clauses::commitment::Commitment;
use reckoner_terms::clauses::credit::{Credit, Eligible, FixedDiscount};
use reckoner_terms::clauses::prepayment::Prepayment;
use reckoner_terms::clauses::succession::Term;
use reckoner_terms::clauses::volume::{BandDiscount, Volume};
use reckoner_terms::contract::{Clause, Mechanism};
use reckoner_terms::document::clause::Measure;
use reckoner_terms::document::scope::Per;

use super::derived::{DerivedLine, derived, overflow, tier_of};
use super::settled_amounts::Ceilings;
use super::shared_cycle::OtherDays;
use crate::draft::{Draft, ItemIndex, Terms, change_of, take_parts};
use crate::input::FoldError;
use crate::portion::{Portion, running_size};
use crate::usage::attribute::prorata;

/// The text of a line that charges what later bills drew of what had come back to a balance.
pub const USED_SINCE: &str = "used since it came back";

impl<'a> Terms<'a> {
    pub(crate) fn volume(
        &self,
        clause: &Clause,
        volume: &Volume,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        for group in self.together(volume.per, drafts) {
            let quantities: Vec<(usize, i128)> = self.quantities(clause, &group, drafts).collect();
            let quantity = quantities.iter().try_fold(Quantity::ZERO, |sum, (_, own)| sum.checked_add(Quantity(*own)));
            let quantity = quantity.ok_or_else(overflow)?;
            let indexes = self.owing(drafts, &group, |draft| self.discounted_items(clause, draft));
            let nets: Vec<i128> = indexes.iter().map(|(draft, item)| drafts[*draft].net[*item].0).collect();
            let total = checked_sum(nets.iter().map(|net| Money(*net))).ok_or_else(overflow)?;
            let progress = self.progress(clause, volume.yearly.as_ref(), volume.per, &group, drafts);
            let whole = if volume.measure == Measure::Spend { total.0 } else { quantity.0 };
            let in_cycle = || self.volume_of_other_days(clause, volume, &group, drafts).span(&volume.bands, whole);
            let span = progress.as_ref().map_or_else(in_cycle, |year| year.span(whole));
            // Days with charges but without units are in the band of the cycle's other days.
            let (span, whole) = match progress.is_none() && whole == 0 && span.to > 0 {
                true => (LadderSpan { from: span.to - 1, ..span }, 1),
                false => (span, whole),
            };
            if let Some(progress) = &progress {
                let brought: Vec<(usize, i128)> = match volume.measure {
                    Measure::Spend => indexes.iter().zip(&nets).map(|((draft, _), net)| (*draft, *net)).collect(),
                    Measure::Quantity => quantities,
                };
                progress.post(brought, drafts).ok_or_else(overflow)?;
            }
            let spend = indexes.iter().zip(&nets).map(|(index, net)| (*index, Money(*net)));
            self.tally_ladder(clause, BalanceKind::Spend, spend, drafts)?;

            // Each band takes its part of every item.
            let mut left = nets;
            // What of each is left to be paid: rounding in the bands before may have taken more than their bases.
            let mut owed = left.clone();
            let mut lines: Vec<(ItemIndex, DerivedLine)> = Vec::new();
            for BandDiscount { band, share, base, off } in volume.off(&span, whole, total).ok_or_else(overflow)? {
                let bases = prorata(base.0, &left);
                let off = self.round_off(off).ok_or_else(overflow)?.min(self.round_down(base));
                let parts = self.divided(off, &bases);
                let rests = left.iter_mut().zip(&mut owed);
                for (((index, base), part), (left, owed)) in indexes.iter().zip(bases).zip(parts).zip(rests) {
                    *left -= base;
                    let part = part.min(*owed);
                    *owed -= part;
                    if part != 0 {
                        let line = DerivedLine {
                            base: Money(base),
                            rate: Some(share),
                            tier: Some(tier_of(&volume.bands, band)),
                            amount: Money(-part),
                            ..DerivedLine::default()
                        };
                        lines.push((*index, line));
                    }
                }
            }
            let off = lines.iter().map(|(index, line)| (*index, -line.amount));
            self.tally_ladder(clause, BalanceKind::YearToDate, off, drafts)?;
            add_in_order(clause, lines, drafts)?;

            let Some(progress) = progress else { continue };
            let shown = volume.bands.cut_span(&span, whole);
            let unseen = progress.unseen(&volume.bands, whole, &shown).ok_or_else(overflow)?;
            self.year_to_date(clause, volume.per, &group, -unseen, drafts)?;
        }
        Ok(())
    }

    /// The quantity of a dated clause's scope on its other days, or the spend before the bands of those days.
    fn volume_of_other_days(
        &self,
        clause: &Clause,
        volume: &Volume,
        group: &[usize],
        drafts: &[Draft<'_>],
    ) -> OtherDays {
        let mut other_days = OtherDays::default();
        for draft in group.iter().map(|position| &drafts[*position]).filter(|_| !clause.days.is_empty()) {
            let mut spend = draft.net.clone();
            self.lines_of_succession(clause, draft).into_iter().for_each(|(item, line)| spend[item].0 -= line.amount.0);
            for (item, is_before) in self.items_of_other_days(clause, draft) {
                let is_spend = volume.measure == Measure::Spend;
                other_days
                    .add(is_before, if is_spend { spend[item].0.max(0) } else { self.quantities[draft.items[item]] });
            }
            let is_of_other_day = |subject: &Subject<'_>| clause.is_about(subject) && !clause.holds(subject);
            for (item, subject) in self.missing_subjects(draft).filter(|(_, subject)| is_of_other_day(subject)) {
                let amount =
                    if volume.measure == Measure::Spend { spend[item].0 } else { draft.true_ups[&item].units.0 };
                other_days.add(subject.at < clause.days[0].from, amount);
            }
        }
        other_days
    }

    /// Quantities of a clause's scope in some drafts, by their places.
    fn quantities(
        &self,
        clause: &Clause,
        group: &[usize],
        drafts: &[Draft<'_>],
    ) -> impl Iterator<Item = (usize, i128)> {
        group.iter().flat_map(move |index| {
            let draft = &drafts[*index];
            let units = move |item| {
                draft.items.get(item).map_or_else(|| draft.true_ups[&item].units.0, |series| self.quantities[*series])
            };
            self.discounted_items(clause, draft).into_iter().map(move |item| (*index, units(item)))
        })
    }

    pub(super) fn fixed_discount(
        &self,
        clause: &Clause,
        fixed: &FixedDiscount,
        drafts: &mut [Draft<'_>],
    ) -> Result<(), FoldError> {
        let (overflow, succession) = (|| overflow(clause), self.succession(clause));
        if let Some(first) = succession.iter().min_by_key(|term| term.position) {
            let groups = if std::ptr::eq(first.clause, clause) { self.together(fixed.per, drafts) } else { Vec::new() };
            return groups.iter().try_for_each(|group| self.shared_discount(&succession, group, drafts));
        }
        for group in self.together(fixed.per, drafts) {
            let payer = group.first().map(|index| drafts[*index].payer).filter(|_| fixed.per == Per::Payer);
            let balance = BalanceKey::new(BalanceKind::Discount, clause.id.as_str()).of_payer(payer);
            let before = if fixed.lasting { self.used_of(&balance) } else { Money::ZERO };
            let indexes = self.owing(drafts, &group, |draft| self.discounted_items(clause, draft));
            let nets = indexes.iter().map(|(draft, item)| drafts[*draft].net[*item]);
            let total = checked_sum(nets).ok_or_else(overflow)?;
            let whole = self.topped_up(&balance, fixed.amount);
            let left = match fixed.lasting {
                true => self.left_of_discount(&balance, whole, drafts),
                false => fixed.amount.0.checked_mul(self.months_of_discount(clause, fixed.amount).into()).map(Money),
            };
            let left = left.ok_or_else(overflow)?;
            let off = if fixed.lasting { self.round_down(left) } else { self.round_off(left).ok_or_else(overflow)? };
            let off = off.min(total);
            if off <= Money::ZERO {
                continue;
            }
            let nets = Vec::from_iter(indexes.iter().map(|(draft, item)| drafts[*draft].net[*item].0));
            let parts = self.divided_within(off, (&indexes, &nets), &self.ceilings(clause, (&indexes, drafts), None));
            let parts = take_parts(clause, fixed.lasting, parts, &indexes, drafts)?;
            for ((draft, _), part) in indexes.iter().zip(parts).filter(|_| fixed.lasting) {
                drafts[*draft].draw(&balance, before, part).ok_or_else(overflow)?;
            }
        }
        self.note_coupon(clause, drafts).ok_or_else(overflow)
    }

    /// Takes off the one amount that fixed discounts share if they succeed each other within the cycle.
    fn shared_discount(&self, terms: &[Term<'_>], group: &[usize], drafts: &mut [Draft<'_>]) -> Result<(), FoldError> {
        let (first, last) = (terms[0], terms[terms.len() - 1]);
        let (period, overflow) = (Period { until: last.time.until, ..first.time }, || overflow(first.clause));
        let owing = |term: &Term<'_>| self.owing(drafts, group, |draft| self.discounted_items(term.clause, draft));
        let by_term = Vec::from_iter(terms.iter().map(owing));
        let net = |(draft, item): &ItemIndex| drafts[*draft].net[*item];

        let (mut portions, mut off, mut total) = (Vec::new(), 0, Money::ZERO);
        for (Term { clause, time, .. }, indexes) in terms.iter().zip(&by_term) {
            let Mechanism::FixedDiscount(fixed) = &clause.mechanism else { continue };
            portions.push(Portion { size: fixed.amount.0, time: *time, period, is_prorated: true });
            let owed = checked_sum(indexes.iter().map(net)).ok_or_else(overflow)?;
            off += (running_size(&portions, period.until) - off).clamp(0, owed.0);
            total = total.checked_add(owed).ok_or_else(overflow)?;
        }
        let (off, indexes) = (self.round_off(Money(off)).ok_or_else(overflow)?.min(total), by_term.concat());
        if off <= Money::ZERO {
            return Ok(());
        }
        let nets = Vec::from_iter(indexes.iter().map(|index| net(index).0));
        let ceilings = self.ceilings(first.clause, (&indexes, drafts), None);
        let mut parts = self.divided_within(off, (&indexes, &nets), &ceilings).into_iter();
        for (term, indexes) in terms.iter().zip(&by_term) {
            take_parts(term.clause, false, parts.by_ref().take(indexes.len()).collect(), indexes, drafts)?;
        }
        Ok(())
    }

    /// The amount that a lasting discount can take off. A part that returns in this cycle is available at once, so that
    /// the discount moves to the new fee at a plan switch. `None` on overflow.
    fn left_of_discount(&self, balance: &BalanceKey, whole: Money, drafts: &[Draft<'_>]) -> Option<Money> {
        let left = self.unused_of(balance, whole)?;
        left.max(self.drawn.get(balance).copied().unwrap_or_default()).checked_sub(change_of(balance, drafts)?)
    }

    /// A balance's amount, with what later cycles drew of a top-up: that takes nothing from what this cycle had left.
    fn topped_up(&self, balance: &BalanceKey, amount: Money) -> Money {
        if self.drawn_later.is_empty() {
            return amount;
        }
        let top_up = self.used_later(&balance.later_amount()).0.saturating_sub(amount.0);
        Money(amount.0 + top_up.min(self.used_later(balance).0).max(0))
    }

    /// Uses a credit up charge by charge.
    pub(crate) fn credit(
        &self,
        clause: &Clause,
        credit: &Credit,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let balance = BalanceKey::new(BalanceKind::Credit, clause.id.as_str());
        let before = self.used_of(&balance);
        let whole = self.topped_up(&balance, credit.amount);
        let left = self.left_of(&balance, whole, drafts).ok_or_else(overflow)?;
        let mut left = self.round_down(left);
        if left <= Money::ZERO {
            return self.charge_missing(clause, (&balance, whole), credit.owner.as_ref(), drafts);
        }

        // The credit pays only its owner's bill and, unless it is shared, only its owner's charges.
        let payer = credit.owner.as_ref().map(|owner| self.payer_of(Some(owner)));
        let may_use = |account: &AccountId| credit.sharing || credit.owner.as_ref() == Some(account);
        let mut indexes: Vec<ItemIndex> = Vec::new();
        for (position, draft) in
            drafts.iter().enumerate().filter(|(_, draft)| payer.is_none_or(|own| own == draft.payer))
        {
            let items = self.all_items(clause, draft).into_iter();
            let items = items.filter(|item| draft.net[*item] > Money::ZERO && may_use(self.account(draft, *item)));
            indexes.extend(items.map(|item| (position, item)));
        }
        let eligible: Vec<Eligible<'_>> = indexes
            .iter()
            .map(|(position, item)| {
                let draft = &drafts[*position];
                let service = self.subject(draft, *item).dimensions.service.as_str();
                Eligible { account: self.account(draft, *item), service, net: draft.net[*item] }
            })
            .collect();

        // Pay the charges in the credit's order until it runs out.
        let order = credit.order(&eligible).ok_or_else(overflow)?;
        let mut lines: Vec<(ItemIndex, DerivedLine)> = Vec::new();
        let ceilings = self.ceilings(clause, (&indexes, drafts), None);
        for index in order {
            let (position, net) = (indexes[index], eligible[index].net);
            if left.is_zero() {
                break;
            }
            let part = Money(ceilings.limit(&position, net.min(left).0));
            if part.is_zero() {
                continue;
            }
            left = left.checked_sub(part).ok_or_else(overflow)?;
            lines.push((position, DerivedLine { base: net, drawn: true, amount: -part, ..DerivedLine::default() }));
        }

        // Post the draws to the balance; the lines follow the order of the bill.
        for ((draft, _), line) in &lines {
            drafts[*draft].draw(&balance, before, -line.amount).ok_or_else(overflow)?;
        }
        lines.sort_by_key(|(position, _)| *position);
        add_in_order(clause, lines, drafts)?;
        self.charge_missing(clause, (&balance, whole), credit.owner.as_ref(), drafts)
    }

    /// Charges its owner what is missing in a balance of a whole amount: a fee that ended gave back to it what it had
    /// paid, later bills drew that, and then it turned out to have paid less of the fee.
    fn charge_missing(
        &self,
        clause: &Clause,
        (balance, whole): (&BalanceKey, Money),
        owner: Option<&AccountId>,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let Some(earlier) = self.drawn.get(balance) else { return Ok(()) };
        let own = change_of(balance, drafts).ok_or_else(overflow)?;
        let others = self.used_of(balance).checked_add(self.used_later(balance));
        let used = others.and_then(|others| others.checked_add(own)).ok_or_else(overflow)?;
        let missing = used.checked_sub(self.round_down(whole)).ok_or_else(overflow)?;

        // No more than the cycle's earlier bills left in the balance beyond what this one does.
        let less = own.checked_sub(*earlier).ok_or_else(overflow)?;
        let kept = self.overdraft_before_top_up(clause);
        let (amount, missing) = (self.round(missing.min(less)).ok_or_else(overflow)?.max(kept), missing.max(kept));
        if amount <= Money::ZERO {
            return Ok(());
        }
        let line = DerivedLine { base: missing, amount, text: Some(USED_SINCE.into()), ..DerivedLine::default() };
        self.charge_one(clause, owner, clause.id.as_str(), derived(clause, line), drafts)?;
        let index = Draft::index_of(self.payer_of(owner), drafts);
        drafts[index].draw(balance, self.used_of(balance), -amount).ok_or_else(overflow)
    }

    /// The overdraft of a clause's balance that the cycle has invoiced, if it has had a top-up since an invoice.
    fn overdraft_before_top_up(&self, clause: &Clause) -> Money {
        let has_top_up = || !self.contract.invoiced.of(clause.id.as_str(), self.cycle).is_empty();
        let overdraft = self.input.overdrafts.get(&clause.id);
        overdraft.filter(|_| self.input.rules.keeps_invoiced_overdrafts && has_top_up()).copied().unwrap_or_default()
    }

    /// Settles charges from what was paid in advance: a line of the discount and a line of what was drawn for each
    /// item.
    pub(crate) fn prepayment(
        &self,
        clause: &Clause,
        prepayment: &Prepayment,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let balance = BalanceKey::new(BalanceKind::Prepayment, clause.id.as_str());
        let purchase = BalanceKey::new(BalanceKind::Purchase, clause.id.as_str());
        let whole = self.topped_up(&balance, prepayment.amount);
        let refill = self.refill_of(&balance, drafts).ok_or_else(overflow)?;
        let refunded = self.refunded_of_purchase(&purchase, &balance, whole, refill);
        let bought = refunded.and_then(|refunded| whole.checked_sub(refunded)).ok_or_else(overflow)?;
        let buyer = prepayment.purchase.as_ref().and_then(|purchase| purchase.payer.as_ref());
        let available =
            bought.checked_add(self.lent_to_shortfalls(clause, &balance, Money(whole.0 - prepayment.amount.0)));
        let available = available.ok_or_else(overflow)?;

        // A correction takes back nothing that the cycle's earlier bills drew, except for a shortfall.
        let of_shortfalls = BalanceKey::prepaid_shortfalls(&clause.id);
        let refilled = Money(available.0 + self.overdraft_before_top_up(clause).0);
        let left = self.left_of_purchase((&purchase, &balance), refilled, drafts).ok_or_else(overflow)?;
        let most = if self.input.keeps_draws { left } else { Money(i128::MAX) };
        let unused = Money(available.0 - self.used_of(&balance).0 - self.used_later(&balance).0.max(0));
        let left = unused.max(Money(left.0 - self.drawn.get(&of_shortfalls).map_or(0, |drawn| drawn.0)));

        let group: Vec<usize> = (0..drafts.len()).collect();
        let indexes = self.owing(drafts, &group, |draft| self.prepaid_items(clause, draft, false));
        let mut drawn = self.draw_oldest_first((clause, prepayment), [left, most], &indexes, drafts)?;
        let shortfalls = self.owing(drafts, &group, |draft| self.prepaid_items(clause, draft, true));
        if let Some((first, _)) = shortfalls.first() {
            let rest = [unused, most].map(|limit| Money(limit.0 - drawn.0));
            let paid = self.draw_oldest_first((clause, prepayment), rest, &shortfalls, drafts)?;
            drafts[*first].draw(&of_shortfalls, self.used_of(&of_shortfalls), paid).ok_or_else(overflow)?;
            drawn.0 += paid.0;
        }

        let postings = self.refunded_use_postings(&purchase, &balance, drawn, refill).ok_or_else(overflow)?;
        for (key, amount) in postings.into_iter().filter(|(_, amount)| !amount.is_zero()) {
            let index = indexes.first().map_or_else(|| Draft::any(self.payer_of(buyer), drafts), |index| index.0);
            drafts[index].draw(&key, self.used_of(&key), amount).ok_or_else(overflow)?;
        }
        self.charge_missing(clause, (&balance, available), buyer, drafts)
    }

    /// The oldest money pays first, and a top-up skips the amounts that were invoiced before it. Returns the amount
    /// drawn of `left`. A lower limit, `most`, leaves the newest money unused.
    fn draw_oldest_first(
        &self,
        (clause, prepayment): (&Clause, &Prepayment),
        [left, most]: [Money; 2],
        indexes: &[ItemIndex],
        drafts: &mut [Draft<'_>],
    ) -> Result<Money, FoldError> {
        let (mut drawn, mut rest, mut invoiced) = (Money::ZERO, self.round_down(left).max(Money::ZERO), None);
        for next in self.contract.invoiced.of(clause.id.as_str(), self.cycle).iter().map(Some).chain([None]) {
            let newer = next.map_or(Money::ZERO, |next| self.round_down(next.topped_up_since).min(rest));
            let ceilings = self.ceilings(clause, (indexes, drafts), invoiced);
            let usable = Money((rest.0 - newer.0).min(most.0 - drawn.0).max(0));
            drawn.0 += self.draw_prepayment((clause, prepayment), usable, (indexes, &ceilings), drafts)?.0;
            (rest, invoiced) = (newer, next.map(|next| &next.invoiced));
        }
        Ok(drawn)
    }

    /// Settles some items of all bills together, in proportion to their charges. Returns the amount drawn of `left`.
    fn draw_prepayment(
        &self,
        (clause, prepayment): (&Clause, &Prepayment),
        left: Money,
        (indexes, ceilings): (&[ItemIndex], &Ceilings),
        drafts: &mut [Draft<'_>],
    ) -> Result<Money, FoldError> {
        let overflow = || overflow(clause);
        let settle =
            |net| prepayment.settle(net, left, self.step(), |drawn| self.round_off(drawn)).ok_or_else(overflow);
        let nets: Vec<i128> = indexes.iter().map(|(draft, item)| drafts[*draft].net[*item].0).collect();
        let (most, drawn) = settle(checked_sum(nets.iter().map(|net| Money(*net))).ok_or_else(overflow)?)?;
        if most.is_zero() {
            return Ok(most);
        }
        let charges = self.divided_within(most, (indexes, &nets), ceilings);
        let settled = Money(charges.iter().sum());
        let drawn = if settled < most { settle(settled)?.1 } else { drawn }.min(settled);

        let (balance, paid) =
            (BalanceKey::new(BalanceKind::Prepayment, clause.id.as_str()), self.divided(drawn, &charges));
        let before = self.used_of(&balance);
        for ((index, charge), paid) in indexes.iter().zip(charges).zip(paid) {
            let draft = &mut drafts[index.0];
            let base = Money(charge);
            for (amount, rate, drawn) in [(charge - paid, Some(prepayment.share), false), (paid, None, true)] {
                if amount != 0 {
                    let amount = Money(-amount);
                    let line = derived(clause, DerivedLine { base, rate, drawn, amount, ..DerivedLine::default() });
                    draft.add(index.1, line)?;
                }
            }
            draft.draw(&balance, before, Money(paid)).ok_or_else(overflow)?;
        }
        Ok(drawn)
    }

    /// The discount that comes with a commitment, as long as something is committed.
    pub(crate) fn commitment(
        &self,
        clause: &Clause,
        commitment: &Commitment,
        drafts: &mut [Draft<'_>],
    ) -> Result<(), FoldError> {
        let Some(year) = commitment.year_of(self.cycle) else { return Ok(()) };
        for index in 0..drafts.len() {
            let draft = &drafts[index];
            let is_market = |item: &usize| self.is_market(commitment, draft, *item);
            let items = self.discounted_items(clause, draft).into_iter().filter(|item| !is_market(item)).collect();
            self.share_off(clause, (year.share, commitment.base), items, index, drafts)?;
        }
        Ok(())
    }

    /// Whether an item is of the marketplace of a commitment.
    pub(crate) fn is_market(&self, commitment: &Commitment, draft: &Draft<'_>, item: usize) -> bool {
        commitment.marketplace.as_ref().is_some_and(|scope| self.is_in(scope, draft, item))
    }
}

/// Adds lines to their items: by draft and item, then in the order given.
pub(super) fn add_in_order(
    clause: &Clause,
    lines: Vec<(ItemIndex, DerivedLine)>,
    drafts: &mut [Draft<'_>],
) -> Result<(), FoldError> {
    let mut by_place: BTreeMap<ItemIndex, Vec<DerivedLine>> = BTreeMap::new();
    for (index, line) in lines {
        by_place.entry(index).or_default().push(line);
    }
    for ((draft, item), lines) in by_place {
        for line in lines {
            drafts[draft].add(item, derived(clause, line))?;
        }
    }
    Ok(())
}
