//! Gives back what comes back of earlier charges: a fee that was paid in advance, or what a pool of a contract year
//! costs less by now. It comes back as it was paid: to a credit or a prepayment what these had paid, the rest in money,
//! without what refunds paid back before. What was paid is noted in `payments.rs`.

use std::collections::BTreeMap;

use reckoner_core::base::id::{AccountId, ClauseId};
use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::rounding::RoundingRule;
use reckoner_terms::balance::BalanceKey;

use super::already_refunded::{ALREADY_REFUNDED, PostedBalances};
use super::funders::refill_stage;
use super::paid_terms::{AT_RATE_OF_THEN, exchange_difference, exchange_of, taxes_of};
use super::returned::{EarlierPayment, ReturnedCharge, ReturnedPart, Successor};
use super::set_off::set_off_shared;
use crate::body::bill::{Line, Source};
use crate::input::FoldInput;
use crate::usage::usage_stage::{ChargePart, Draw, PricedSeries};

pub use super::funders::GOES_BACK;

/// Amounts of lines by the series that stand for them and what made them.
pub(super) type ReturnedLines = BTreeMap<(usize, Source), i128>;

/// What a cycle gives back.
#[derive(Default)]
pub(crate) struct Returns<'a> {
    /// Lines of what comes back.
    pub charges: Vec<ChargePart>,
    pub draws: Vec<Draw<'a>>,
    /// What comes back in money.
    pub in_money: Vec<ReturnedCharge<'a>>,
    /// Lines that say to whom the rest goes, for the same series. No clause looks at them: whatever had paid a charge,
    /// all that comes back was charged.
    pub settled: Vec<(usize, Line)>,
}

/// Gives back parts of earlier payments; `charges`: lines that say of what, to which they are added. `None` on
/// overflow.
pub(crate) fn give_back<'a>(
    input: &FoldInput<'a>,
    used: &[PricedSeries<'_>],
    parts: Vec<ReturnedPart<'a>>,
    charges: ReturnedLines,
) -> Option<Returns<'a>> {
    let refunded = already_refunded(input, &parts)?;
    let (settled, returns) = Default::default();
    let mut stage = ReturnStage { input, used, refunded, charges, settled, returns };
    for part in parts {
        stage.add(part)?;
    }
    let ReturnStage { charges, settled, mut returns, .. } = stage;
    let charge = |((item, source), amount): ((usize, Source), i128)| {
        (amount != 0).then_some(ChargePart { item, source, quantity: None, rate: None, amount, pool: None })
    };
    returns.charges = charges.into_iter().filter_map(charge).collect();
    returns.settled = settled.into_iter().map(|((item, end), amounts)| (item, end.line(amounts))).collect();
    Some(returns)
}

/// Adds to the line of a series that says the same: what was paid in several ways comes back on one. `None` on
/// overflow.
pub(crate) fn add(charges: &mut ReturnedLines, item: usize, source: Source, amount: i128) -> Option<()> {
    let sum = charges.entry((item, source)).or_default();
    *sum = sum.checked_add(amount)?;
    Some(())
}

/// What refunds had paid back of all that comes back in the cycle, by their balances. `None` on overflow.
fn already_refunded(input: &FoldInput<'_>, parts: &[ReturnedPart<'_>]) -> Option<BTreeMap<BalanceKey, Money>> {
    let posted = PostedBalances { before: &input.balances, later: &input.drawn_later, own: &input.drawn };
    let mut payments: BTreeMap<&BalanceKey, (Money, Money)> = BTreeMap::new();
    for ReturnedPart { payment, amount, successor, .. } in parts.iter().filter(|part| part.payment.by.is_none()) {
        // A fee for the same whole period has the same balance, which then does not show what earlier bills met.
        let is_shown = successor.as_ref().is_none_or(|next| next.refunded != payment.balance.refunded());
        let given = if is_shown { posted.given_back(&payment.balance) } else { Money::ZERO };
        let (back, _) = payments.entry(&payment.balance).or_insert((Money::ZERO, given));
        *back = back.checked_add(*amount)?;
    }

    // A payment's own credit notes come first. Older releases posted them for several payments together.
    let (mut credited, mut returned) = (Vec::new(), BTreeMap::<BalanceKey, (Money, Money)>::new());
    for (payment, (back, given)) in payments {
        let key = payment.credited();
        let all = checked_sum([posted.before, posted.later].iter().filter_map(|balances| balances.get(&key).copied()))?;
        let met =
            input.catalogue.rounding.of_line(posted.refunded_of(&key, (back, given))?.min(all.max(Money::ZERO)))?;
        let excess = excess_return(input, payment, back.checked_sub(met)?.checked_add(all)?)?;
        let met = met.checked_add(excess.min(back.min(all).checked_sub(met)?).max(Money::ZERO))?;
        let shared = returned.entry(payment.refunded()).or_default();
        shared.0 = shared.0.checked_add(back.checked_sub(met)?)?;
        shared.1 = shared.1.checked_add(given.checked_sub(posted.given_back(&key))?)?;
        credited.push(Some((key, met)));
    }
    let refunded = |(key, sums): (BalanceKey, (Money, Money))| {
        let refunded = input.catalogue.rounding.of_line(posted.refunded_of(&key, sums)?)?;
        Some((key, refunded))
    };
    returned.into_iter().map(refunded).chain(credited).collect()
}

/// The amount by which credit notes and automatic credits have `returned` more than a payment, unless that is rounding.
/// A correction of the payment has to estimate its new automatic credits, which a coupon can make larger. `None` on
/// overflow.
fn excess_return(input: &FoldInput<'_>, payment: &BalanceKey, returned: Money) -> Option<Money> {
    let paid = checked_sum([&input.balances, &input.drawn_later].iter().filter_map(|all| all.get(payment).copied()))?;
    let (excess, rule) = (returned.checked_sub(paid)?, input.catalogue.rounding);
    if excess <= Money::ZERO || !input.rules.caps_returns {
        return Some(Money::ZERO);
    }
    let (payable, currency, decimals) = match payment.payer.as_ref().and_then(|payer| exchange_of(input, payer)) {
        Some(exchange) => (exchange.converted(excess)?, exchange.to, exchange.decimals),
        None => (excess, input.catalogue.currency, rule.decimals),
    };
    let step = RoundingRule { decimals: decimals.min(currency.minor_unit() as i32), ..rule }.step();
    if payable.0 < 2 * step { Some(Money::ZERO) } else { rule.of_line(excess) }
}

/// Makes lines and postings of what comes back. Every step is `None` on overflow.
struct ReturnStage<'s, 'a> {
    input: &'s FoldInput<'a>,
    used: &'s [PricedSeries<'s>],
    /// What refunds had paid back of what comes back now, by their balances, as far as no line has it yet.
    refunded: BTreeMap<BalanceKey, Money>,
    charges: ReturnedLines,
    /// Base and amount of lines that say where it goes.
    settled: BTreeMap<(usize, ReturnsTo), (Money, Money)>,
    returns: Returns<'a>,
}

/// Where a part of what comes back goes: to a clause's balance, to who refunded it, or to what the rate of then makes.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ReturnsTo {
    stage: Stage,
    clause: ClauseId,
    text: &'static str,
}

impl ReturnsTo {
    fn line(self, (base, amount): (Money, Money)) -> Line {
        let ReturnsTo { stage, clause, text } = self;
        let source = Source::Clause { clause, text: text.into(), base, tier: None, drawn: stage != Stage::Usage };
        Line { id: 0, stage, item: None, source, quantity: None, rate: None, amount, pool: None, slice: None }
    }
}

impl<'a> ReturnStage<'_, 'a> {
    fn add(&mut self, part: ReturnedPart<'a>) -> Option<()> {
        let ReturnedPart { item, source, of, plan, payment, amount: back, successor } = part;
        if let Some(item) = item {
            add(&mut self.charges, item, source, -back.0)?;
        }
        match &payment.by {
            Some(by) => self.put_back(item, &payment, by, back),
            None => self.pay_back(item, &payment, (of, plan), (back, successor)),
        }
    }

    /// The amount that a funder paid can be used again.
    fn put_back(
        &mut self,
        item: Option<usize>,
        payment: &EarlierPayment<'a>,
        by: &BalanceKey,
        back: Money,
    ) -> Option<()> {
        let stage = refill_stage(by);
        if let Ok(clause) = ClauseId::new(&by.of) {
            self.settle(item, ReturnsTo { stage, clause, text: GOES_BACK }, -back, back)?;
        }
        self.take_off(payment.payer, by.clone(), back);
        self.take_off(payment.payer, payment.balance.clone(), back);
        Some(())
    }

    /// What was paid in money comes back in money, without what refunds paid back before.
    fn pay_back(
        &mut self,
        item: Option<usize>,
        payment: &EarlierPayment<'a>,
        (of, plan): (ClauseId, Option<&'a str>),
        (back, successor): (Money, Option<Successor>),
    ) -> Option<()> {
        let EarlierPayment { payer, balance, .. } = payment;
        let (input, used) = (self.input, self.used);
        let credited = self.set_off(payer, balance.credited(), back)?;
        let met = self.set_off(payer, balance.refunded(), back.checked_sub(credited)?)?;
        self.take_off(payer, balance.clone(), back);

        let service = item.map_or("", |item| &used[item].series.dimensions.service);
        let shared = set_off_shared(input, payment, service, met, successor)?;
        shared.decreases.into_iter().for_each(|(key, amount)| self.take_off(payer, key, amount));
        self.returns.in_money.extend(shared.tax_bases);
        let refunded = shared.kept.checked_add(credited)?;
        self.settle(item, ReturnsTo { stage: Stage::Usage, clause: of, text: ALREADY_REFUNDED }, -back, refunded)?;

        // The rest is worth what was paid, and its taxes come with it.
        let terms = &input.balances;
        let mut rest = back.checked_sub(refunded)?;
        let mut exact = rest;
        if let Some(exchange) = exchange_of(input, payer) {
            let more = exchange_difference(terms, balance, Some(&exchange), rest);
            exact = exact.checked_add(more)?;
            let more = -input.catalogue.rounding.of_line(-more)?;
            let end = ReturnsTo { stage: Stage::Usage, clause: exchange.clause, text: AT_RATE_OF_THEN };
            self.settle(item, end, -rest, -more)?;
            rest = rest.checked_add(more)?;
        }
        let (taxes, payment) = (taxes_of(terms, balance), Some((balance.clone(), exact)));
        self.returns.in_money.push(ReturnedCharge {
            payer,
            service: service.into(),
            amount: rest,
            taxes,
            plan,
            payment,
        });
        Some(())
    }

    /// Uses up the credit notes of one balance, to at most `back`. Returns the amount used.
    fn set_off(&mut self, payer: &'a AccountId, notes: BalanceKey, back: Money) -> Option<Money> {
        let left = self.refunded.entry(notes.clone()).or_default();
        let met = back.min(*left);
        *left = left.checked_sub(met)?;
        self.take_off(payer, notes, met);
        Some(met)
    }

    /// Adds to the line that says where a part of what comes back goes.
    fn settle(&mut self, item: Option<usize>, end: ReturnsTo, base: Money, amount: Money) -> Option<()> {
        if let Some(item) = item.filter(|_| !amount.is_zero()) {
            let sum = self.settled.entry((item, end)).or_default();
            *sum = (sum.0.checked_add(base)?, sum.1.checked_add(amount)?);
        }
        Some(())
    }

    fn take_off(&mut self, payer: &'a AccountId, balance: BalanceKey, amount: Money) {
        let before = self.input.balances.get(&balance).copied().unwrap_or_default();
        let draw = Draw { payer, balance, before, amount: -amount };
        self.returns.draws.extend(Some(draw).filter(|_| !amount.is_zero()));
    }
}
