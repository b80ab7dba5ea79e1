//! What comes back of an earlier bill comes back as it was paid: with the taxes of then, and at the exchange rate of
//! then (docs/pricing/rules/proration-credits.md). Balances beside that of the charge remember them, since neither the
//! contract nor the price list of then is there any more.

use std::collections::BTreeMap;

use reckoner_core::base::id::{AccountId, ClauseId};
use reckoner_core::base::money::{Money, Rate, checked_sum};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::clauses::currency::Exchange;
use reckoner_terms::contract::Mechanism;

use super::return_rounding::{ReturnRounding, included_rate};
use super::returned::{PaidTax, ReturnedCharge};
use crate::body::bill::{Line, Source};
use crate::clauses::tax_lines::TaxLines;
use crate::draft::{Draft, Terms};
use crate::input::{FoldError, FoldInput};
use crate::usage::precision::RELIABLE_DECIMALS;

/// The text of a line by which an amount that comes back is worth as much as was paid.
pub const AT_RATE_OF_THEN: &str = "at the exchange rate of then";

/// A rate that is so many times another one is a mistake in a document, which nothing follows from.
const RATES_APART_MAX: i128 = 1_000;

/// A rate as a balance counts it: what it makes of a million, so that it keeps all its decimals.
fn of_a_million(rate: Rate) -> Money {
    Money(rate.0)
}

fn rate_of(of_a_million: Money) -> Rate {
    Rate(of_a_million.0)
}

/// The taxes that a charge was paid with, by its balance.
pub fn taxes_of(balances: &BTreeMap<BalanceKey, Money>, charge: &BalanceKey) -> Vec<PaidTax> {
    let first = charge.first_tax();
    let of_name = |key: &BalanceKey| key.kind == first.kind && key.of.starts_with(&*first.of);

    // Each tax has a balance for every payer and period, so this goes from name to name.
    let name_from = |from: BalanceKey| balances.range(from..).next().map(|(key, _)| key).filter(|key| of_name(key));
    let next = |key: &&BalanceKey| name_from(BalanceKey::new(key.kind, &format!("{}\0", key.of)));
    let own = std::iter::successors(name_from(first.clone()), next).filter_map(|name| {
        let key = BalanceKey { period: charge.period, payer: charge.payer.clone(), ..name.clone() };
        let (share, (clause, text)) = (balances.get(&key)?, key.tax_of(charge)?);
        Some(PaidTax { clause: ClauseId::new(&clause).ok()?, text: text.into(), share: rate_of(*share) })
    });
    own.collect()
}

/// What is missing of an amount that comes back, above zero, so that it is worth in the bill's currency what was paid
/// then; below zero what is too much. Nothing where the charge was paid in another currency.
pub fn exchange_difference(
    balances: &BTreeMap<BalanceKey, Money>,
    charge: &BalanceKey,
    exchange: Option<&Exchange>,
    back: Money,
) -> Money {
    let worth = exchange.and_then(|exchange| {
        let (then, now) = (rate_of(*balances.get(&charge.exchanged(exchange.to))?).0, exchange.rate.0);
        let is_mistake = then.max(now) / RATES_APART_MAX >= then.min(now);
        multiply_divide(back.0, then, now, Rounding::HalfUp).filter(|_| !is_mistake)
    });
    worth.and_then(|worth| Money(worth).checked_sub(back)).unwrap_or_default()
}

/// How a payer's bill is converted: as the cycle's first bill settled it, else by the contract.
pub fn exchange_of(input: &FoldInput<'_>, payer: &AccountId) -> Option<Exchange> {
    if let Some(settled) = input.settled.get(payer) {
        return settled.clone();
    }
    input.contract.filter(|contract| contract.is_in_force(input.cycle))?.exchange(
        payer,
        input.cycle,
        &input.hierarchy.calendar,
    )
}

impl Terms<'_> {
    /// Notes on what terms items were charged together, of which something may come back: a tax that some of them have
    /// counts by what these come to. `None` on overflow.
    pub(crate) fn note_terms(&self, draft: &mut Draft<'_>, items: &[usize], charge: &BalanceKey) -> Option<()> {
        let mut noted: Vec<(BalanceKey, Rate)> = Vec::new();
        let taxes = self.contract.clauses_of(Stage::Tax, self.cycle);
        for clause in taxes.into_iter().filter(|_| self.stages.contains(&Stage::Tax)) {
            let Mechanism::Tax(tax) = &clause.mechanism else { continue };
            // By its rate: what is taxed at it.
            let (mut bases, mut whole) = (BTreeMap::<usize, i128>::new(), 0i128);
            for item in items {
                let net = if items.len() == 1 { 1 } else { draft.net[*item].0.max(0) };
                whole = whole.checked_add(net)?;
                let subject = self.subject(draft, *item);
                for rate in tax.rates_of(&subject).filter(|_| net > 0 && clause.holds(&subject)) {
                    let base = bases.entry(rate).or_default();
                    *base = base.checked_add(net)?;
                }
            }
            for (rate, base) in bases {
                let rate = &tax.rates[rate];
                let share = Rate(multiply_divide(rate.share.0, base, whole, Rounding::HalfUp)?);
                // A tax that is in the price is noted below zero.
                let share = if tax.is_included { Rate(-share.0) } else { share };
                noted.push((charge.taxed(clause.id.as_str(), &rate.text), share));
            }
        }
        let exchange = exchange_of(self.input, draft.payer);
        noted.extend(exchange.map(|exchange| (charge.exchanged(exchange.to), exchange.rate)));
        for (key, rate) in noted {
            draft.draw(&key, Money::ZERO, of_a_million(rate))?;
        }
        Some(())
    }
}

/// Gives back the taxes of what comes back.
pub(crate) fn return_taxes(draft: &mut Draft<'_>, input: &FoldInput<'_>) -> Result<(), FoldError> {
    if draft.returned.is_empty() {
        return Ok(());
    }
    let mut bases: BTreeMap<(PaidTax, &str, Rate), Vec<&ReturnedCharge<'_>>> = BTreeMap::new();
    let overflow = || FoldError::Overflow { what: "the tax on proration credits and rebates".to_owned() };
    let (returned, exchange) = (draft.returned.clone(), exchange_of(input, draft.payer));
    for credit @ ReturnedCharge { service, taxes, .. } in &returned {
        // A share of zero is left by a rate that a further bill has replaced. Machine version 2 printed it.
        for tax in taxes.iter().filter(|tax| !tax.share.is_zero() || !input.rules.has_open_items()) {
            bases.entry((tax.clone(), service, included_rate(taxes))).or_default().push(credit);
        }
    }
    let mut tax_lines = TaxLines::new(input, exchange.clone());
    tax_lines.decimals = Some(RELIABLE_DECIMALS);
    for ((tax, service, included), credits) in bases {
        let PaidTax { clause, text, share } = tax.clone();
        let base = -checked_sum(credits.iter().map(|credit| credit.amount)).ok_or_else(overflow)?;
        let source = Source::Clause { clause: clause.clone(), text, base, tier: None, drawn: false };
        let (rate, stage, amount) = (Some(Rate(share.0.abs())), Stage::Tax, Money::ZERO);
        let line = Line { id: 0, stage, item: None, source, quantity: None, rate, amount, pool: None, slice: None };
        let (payer, included, mut lines) = (draft.payer, Some(included).filter(|_| share < Rate::ZERO), Vec::new());
        tax_lines.add(line, included, |line| lines.push(line)).ok_or_else(overflow)?;
        if let Some((rounding, line)) = ReturnRounding::new(input, exchange.as_ref()).zip(lines.first()) {
            rounding.post_tax(draft, &credits, (&tax, line.amount)).ok_or_else(overflow)?;
        }
        for line in lines {
            draft.charge(payer, service, &clause, line)?;
        }
    }
    Ok(())
}
