//! What a pool of a contract year gives back of what earlier cycles were charged: their units cost less once the year
//! has come to another tier, and its minimum once the year goes on (docs/pricing/rules/annual-tiers.md). It is a share
//! of what was paid for them, so that discounts, taxes and refunds of then count; `return_stage.rs` gives it back.

use std::collections::BTreeMap;

use reckoner_core::account::tree::Account;
use reckoner_core::base::id::{AccountId, ClauseId, PriceId};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::Period;
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::catalogue::Price;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use super::return_stage::{ReturnedLines, add};
use super::returned::{EarlierPayment, ReturnedPart, TakenBack};
use super::tallies::Tallies;
use crate::annual::year_ladders::{YearLadders, year_of_fold};
use crate::body::bill::{PricePart, Source};
use crate::input::FoldInput;
use crate::usage::attribute::prorata;
use crate::usage::rating_input::IdleSeries;
use crate::usage::usage_stage::{ChargeReason, Draw, PricedSeries};

/// What earlier cycles were charged for a pool, by the balances that say so, without what was taken back.
pub(crate) struct EarlierCharges(pub Vec<(BalanceKey, i128)>);

impl EarlierCharges {
    /// Takes up to an amount back, of each by what it was charged.
    pub fn take<'a>(&mut self, amount: i128, (price, part): (&'a Price, PricePart)) -> Vec<TakenBack<'a>> {
        let weights: Vec<i128> = self.0.iter().map(|(_, left)| *left).collect();
        let whole = amount.min(weights.iter().fold(0i128, |sum, own| sum.saturating_add(*own)));
        let mut taken = Vec::new();
        for ((billed, left), amount) in self.0.iter_mut().zip(prorata(whole, &weights)).filter(|(_, part)| *part > 0) {
            taken.push(TakenBack { price, part, billed: billed.clone(), charged: *left, amount });
            *left -= amount;
        }
        taken
    }
}

/// Whose account stands for what somebody paid; the root's where a document has dropped him.
fn bearer<'a>(input: &FoldInput<'a>, billed: &BalanceKey) -> Option<&'a Account> {
    let own = billed.payer.as_ref().and_then(|payer| input.hierarchy.account(payer));
    own.or_else(|| input.hierarchy.account(&input.hierarchy.root))
}

/// A series for each price and payer that something may come back of.
pub(crate) fn idle_series<'a>(input: &FoldInput<'a>) -> Vec<IdleSeries<'a>> {
    let (catalogue, hierarchy, cycle) = (input.catalogue, input.hierarchy, input.cycle);
    let (ladders, year) = (YearLadders::new(input), year_of_fold(input));
    let mut idle_series: Vec<IdleSeries<'a>> = Vec::new();
    for price in catalogue.yearly_prices() {
        let billed = ladders.billed_before(&price.id, &year, None);
        let mut payers: Vec<&Account> = billed.iter().filter_map(|(key, _)| bearer(input, key)).collect();
        payers.sort_by(|one, other| one.id.cmp(&other.id));
        payers.dedup_by(|one, other| one.id == other.id);
        if payers.is_empty() {
            continue;
        }
        // The first SKU of the price stands for it.
        let skus = catalogue.skus().iter().filter(|sku| catalogue.price(sku.price).id == price.id);
        let mut skus = skus.filter_map(|sku| catalogue.sku_by_id(sku.id.as_str()));
        let Some(sku) = skus.find(|sku| catalogue.series_of(*sku, &hierarchy.root).is_some()) else { continue };
        for entry in payers {
            let Some((meter, series)) = catalogue.series_of(sku, &entry.id) else { continue };
            let (payer, group, reason) = (&entry.id, hierarchy.group_at(entry, cycle), ChargeReason::Returned);
            idle_series.push(IdleSeries { at: None, series, sku, meter, payer, group, reason });
        }
    }
    idle_series
}

/// What is taken back, as lines of what it was charged and shares of what was paid for it.
#[derive(Default)]
pub(crate) struct YearReturns<'a> {
    pub charges: ReturnedLines,
    pub parts: Vec<ReturnedPart<'a>>,
    /// What earlier cycles are left with of their charges.
    pub draws: Vec<Draw<'a>>,
}

/// Gives back what pools of the year take back. `None` on overflow.
pub(crate) fn year_returns<'a>(
    input: &FoldInput<'a>,
    used: &[PricedSeries<'_>],
    taken_back: Vec<TakenBack<'_>>,
    tallies: &mut Tallies<'a>,
) -> Option<YearReturns<'a>> {
    let mut returns = YearReturns::default();
    if taken_back.is_empty() {
        return Some(returns);
    }
    let stands = |(item, used): (usize, &PricedSeries<'_>)| {
        let price = used.yearly_price(input.catalogue).filter(|_| used.reason == ChargeReason::Returned)?;
        Some(((price.clone(), used.payer.clone()), item))
    };
    let items: BTreeMap<(PriceId, AccountId), usize> = used.iter().enumerate().filter_map(stands).collect();
    let (mut paid, rounding) = (payments(input), &input.catalogue.rounding);
    let (ladders, mut off) = (YearLadders::new(input), BTreeMap::<BalanceKey, Money>::new());
    for TakenBack { price, part, billed, charged, amount } in taken_back {
        let payer = &bearer(input, &billed)?.id;
        let item = items.get(&(price.id.clone(), payer.clone())).copied();
        let as_paid = Source::PricePart { price: price.id.clone(), part: PricePart::AsPaid };
        if let Some(item) = item {
            // The line has what was charged; how it was paid is on another one.
            let listed = -rounding.of_line(Money(-amount))?.0;
            let own = Source::PricePart { price: price.id.clone(), part };
            for (source, amount) in [(own, -listed), (as_paid.clone(), listed)] {
                add(&mut returns.charges, item, source, amount)?;
            }
        }
        // What private rates took off is no more than the list now does itself.
        let repriced = BalanceKey { kind: BalanceKind::PoolRepriced, ..billed.clone() };
        let off = off.entry(repriced.clone()).or_insert_with_key(|key| Money(ladders.before(key)));
        let of_list = Money(amount).min(*off);
        let (charged, amount_paid) = (charged.checked_sub(off.0)?, amount - of_list.0);
        *off = off.checked_sub(of_list)?;

        // The same share comes back of every payment and of every tally.
        let share = |of: Money| match charged > 0 {
            true => multiply_divide(of.0, amount_paid, charged, Rounding::HalfUp).map(Money),
            false => Some(Money::ZERO),
        };
        tallies.take_back(&BalanceKey { kind: BalanceKind::PoolPaid, ..billed.clone() }, payer, share)?;
        let of = (price.id.as_str().to_owned(), billed.period?, billed.payer.clone()?);
        for (balance, by, left) in paid.get_mut(&of).into_iter().flatten() {
            let amount = -rounding.of_line(-share(*left)?)?;
            *left = left.checked_sub(amount)?;
            let payment = EarlierPayment { payer, balance: balance.clone(), by: by.clone() };
            let of = ClauseId::new(price.id.as_str()).ok()?;
            let source = as_paid.clone();
            returns.parts.push(ReturnedPart { item, source, of, plan: None, payment, amount, successor: None });
        }
        for (balance, amount) in [(billed, amount), (repriced, of_list.0)].into_iter().filter(|(_, own)| *own != 0) {
            let before = input.balances.get(&balance).copied().unwrap_or_default();
            returns.draws.push(Draw { payer, balance, before, amount: Money(-amount) });
        }
    }
    Some(returns)
}

/// Balances of what was paid, each with what had paid it, by price, time and payer.
type Payments = BTreeMap<(String, Period, AccountId), Vec<(BalanceKey, Option<BalanceKey>, Money)>>;

/// What was paid in earlier cycles for pools of the year, and did not come back.
fn payments(input: &FoldInput<'_>) -> Payments {
    let mut payments = Payments::new();
    for (key, paid) in input.balances.iter().filter(|(key, paid)| **paid > Money::ZERO && key.ahead().is_none()) {
        if let (Some((price, by)), Some(period), Some(payer)) = (key.paid(), key.period, &key.payer) {
            payments.entry((price, period, payer.clone())).or_default().push((key.clone(), by, *paid));
        }
    }
    payments
}
