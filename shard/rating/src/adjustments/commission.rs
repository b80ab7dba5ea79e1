//! Returns a seller's commission as it was charged, from machine version 3 on.
//!
//! Each cycle records its sales and their commission in lots, one for each service, offer and rate. A cycle with a
//! negative total reverses the newest lots first, and within a cycle the cheapest. Functions return `None` on overflow.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::base::time::{CycleId, Period, Timestamp};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::document::RoundingAt;
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::sellers::{COMMISSION, MARKETPLACE, OFFER};
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::contract::{Contract, Mechanism};

use crate::body::bill::{Line, Source};
use crate::clauses::subjects::subject_of;
use crate::draft::Draft;
use crate::input::FoldInput;
use crate::open_items::balances::amount_of;
use crate::usage::attribute::prorata_steps;
use crate::usage::usage_stage::{ChargePart, Draw, PricedSeries, UsageCharges};

/// A lot is kept for this many cycles, including its own.
const LOT_CYCLES: u32 = 24;

/// The two balances of a lot.
const SALES: &str = "sales";
const CHARGED: &str = "charged";

/// Whether a cycle's bills can have commission at all.
pub(crate) fn has_commission(input: &FoldInput<'_>, used: &[PricedSeries<'_>]) -> bool {
    input.rules.returns_charged_commission
        && used.iter().any(is_commission)
        && input.catalogue.proceeds_skus().next().is_some()
}

fn is_commission(used: &PricedSeries<'_>) -> bool {
    used.series.usage_type == COMMISSION && used.series.service == MARKETPLACE
}

/// A lot's balance, without its period. With an empty `position`, its name is the prefix of all lots of the series.
fn lot_key(used: &PricedSeries<'_>, field: &str, position: &str) -> BalanceKey {
    let offer = used.series.attributes.iter().find(|(name, _)| name == OFFER).map_or("", |(_, offer)| offer);
    BalanceKey::memo((COMMISSION, field), &[&used.series.operation, offer, position])
}

/// The position, the period and the value of each lot of a series among some balances.
fn lots<'b, T>(
    balances: &'b BTreeMap<BalanceKey, T>,
    used: &PricedSeries<'_>,
) -> impl Iterator<Item = (&'b str, Period, &'b T)> + use<'b, T> {
    let first = lot_key(used, SALES, "");
    balances.range(first.clone()..).map_while(move |(key, value)| {
        Some((key.of.strip_prefix(&*first.of).filter(|_| key.kind == first.kind)?, key.period?, value))
    })
}

/// Replaces the list price of each negative commission by the commission of the lots that it reverses.
pub(crate) fn return_commission<'a>(
    input: &FoldInput<'_>,
    contract: Option<&Contract>,
    used: &[PricedSeries<'a>],
    charged: &mut UsageCharges<'a>,
) -> Option<()> {
    for listed in std::mem::take(&mut charged.charges) {
        let series = &used[listed.item];
        let (Some(mut rest), Some(list_rate), true) =
            (listed.quantity, listed.rate, series.is_negative && is_commission(series))
        else {
            charged.charges.push(listed);
            continue;
        };

        let mut open = Vec::from_iter(lots(&input.balances, series));
        open.retain(|(_, period, sales)| sales.0 > 0 && period.until > input.cycle.start());
        open.sort_by_key(|(position, period, _)| (Reverse(period.from), position.len(), *position));
        let mut by_rate = BTreeMap::<Rate, (i128, i128)>::new();
        for (position, period, sales) in open {
            let keys =
                [SALES, CHARGED].map(|field| BalanceKey { period: Some(period), ..lot_key(series, field, position) });
            let (units, commission) = (rest.min(sales.0), amount_of(&input.balances, &keys[1]));
            let share = Money(multiply_divide(commission.0, units, sales.0, Rounding::HalfUp)?);
            let amount = input.catalogue.rounding.of_line(share)?.min(commission);
            for (balance, change) in keys.into_iter().zip([Money(units), amount]).filter(|(_, change)| change.0 != 0) {
                let before = amount_of(&input.balances, &balance);
                charged.draws.push(Draw { payer: series.payer, balance, before, amount: -change });
            }
            let sum = by_rate.entry(rate_of(commission, sales.0)?).or_default();
            (*sum, rest) = ((sum.0 + units, sum.1 + amount.0), rest - units);
        }
        if rest > 0 {
            let rate = lowest_rate(input, contract, series, Rate(-list_rate.0));
            let amount = input.catalogue.rounding.of_line(Money::of(Quantity(rest), rate)?)?;
            let sum = by_rate.entry(rate).or_default();
            *sum = (sum.0 + rest, sum.1 + amount.0);
        }

        // A line of zero would count as a sale towards the tiers of a private rate.
        for (rate, (units, amount)) in by_rate.into_iter().filter(|(_, (_, amount))| *amount > 0) {
            let (item, source, rate) = (listed.item, listed.source.clone(), Some(Rate(-rate.0)));
            charged.charges.push(ChargePart { item, source, quantity: Some(units), rate, amount: -amount, pool: None });
        }
    }
    Some(())
}

fn rate_of(commission: Money, sales: i128) -> Option<Rate> {
    multiply_divide(commission.0, Rate::ONE.0, sales, Rounding::HalfUp).map(Rate)
}

/// The rate for sales that no lot records: the lowest that the seller can be charged in this cycle.
fn lowest_rate(input: &FoldInput<'_>, contract: Option<&Contract>, used: &PricedSeries<'_>, list_rate: Rate) -> Rate {
    let subject = subject_of(input.catalogue, used);
    let clauses = contract.into_iter().flat_map(|contract| contract.clauses_of(Stage::PrivateRates, input.cycle));
    clauses.filter(|clause| clause.holds(&subject)).fold(list_rate, |lowest, clause| {
        let (rate, may_raise) = match &clause.mechanism {
            Mechanism::PrivateRate(private) => (Some(private.rate), private.may_raise),
            Mechanism::TieredRate(tiered) => (tiered.tiers.steps.iter().map(|step| step.rate).min(), tiered.may_raise),
            _ => (None, false),
        };
        rate.filter(|rate| may_raise || *rate < lowest).unwrap_or(lowest)
    })
}

/// The sales of cycles in a `year` that an item reverses. They leave that year's tiers.
pub(crate) fn reversed_sales(draft: &Draft<'_>, used: &PricedSeries<'_>, year: Period) -> i128 {
    if !used.is_negative || !is_commission(used) {
        return 0;
    }
    let of_year = lots(&draft.balances, used).filter(|(_, period, _)| year.contains(period.from));
    of_year.map(|(.., posting)| -posting.change.0).sum()
}

/// Records the lots of a draft that has passed all stages.
pub(crate) fn note_commission(
    input: &FoldInput<'_>,
    (used, quantities): (&[PricedSeries<'_>], &[i128]),
    draft: &mut Draft<'_>,
) -> Option<()> {
    let until = CycleId::from_ordinal(input.cycle.ordinal() + LOT_CYCLES).map_or(Timestamp::END, CycleId::start);
    let (period, rule) = (Some(Period { from: input.cycle.start(), until }), input.catalogue.rounding);
    let mut tiered = BTreeMap::<_, Vec<Line>>::new();
    for line in draft.lines.iter().filter(|line| line.stage == Stage::PrivateRates && line.slice.is_some()) {
        tiered.entry(line.item? as usize).or_default().push(line.clone());
    }

    for (item, index) in draft.items.clone().into_iter().enumerate() {
        let series = &used[index];
        if !is_commission(series) || series.is_negative || quantities[index] <= 0 {
            continue;
        }
        // The seller has paid for a prepayment, unlike for a discount or a credit.
        let prepaid = draft.sum(item, |sum| sum.stage == Stage::Prepayment && sum.drawn)?;
        let commission = draft.net[item].checked_sub(prepaid)?.0.max(0);
        let parts = parts_by_rate(quantities[index], tiered.get(&item).map_or(&[], Vec::as_slice))?;
        let step = Some(rule.step()).filter(|step| rule.at == RoundingAt::Line && commission % step == 0).unwrap_or(1);
        let amounts = prorata_steps(commission, step, &Vec::from_iter(parts.iter().map(|(.., cost)| *cost)));
        for (position, ((_, sales, _), amount)) in parts.into_iter().zip(amounts).enumerate() {
            for (field, change) in [(SALES, sales), (CHARGED, amount)] {
                let key = BalanceKey { period, ..lot_key(series, field, &position.to_string()) };
                draft.draw(&key, Money::ZERO, Money(change))?;
            }
        }
    }
    Some(())
}

/// The rate, the sales and the cost of each tier of the last private rate among an item's `lines`, cheapest first.
fn parts_by_rate(sales: i128, lines: &[Line]) -> Option<Vec<(Rate, i128, i128)>> {
    let (mut parts, mut rest, mut last) = (Vec::new(), sales, None);
    for line in lines.iter().rev() {
        let (Source::Clause { clause, base, tier: Some(_), .. }, Some(units)) = (&line.source, line.quantity) else {
            continue;
        };
        if units.0 > 0 && last.get_or_insert((clause, rate_of(*base, units.0)?)).0 == clause {
            parts.push((line.rate?, units.0, base.checked_add(line.amount)?.0));
            rest -= units.0;
        }
    }
    // A tier that keeps the earlier rate has no line.
    if rest > 0 {
        let rate = last.map_or(Rate::ONE, |(_, rate)| rate);
        parts.push((rate, rest, Money::of(Quantity(rest), rate)?.0));
    }
    parts.sort_unstable();
    Some(parts)
}
