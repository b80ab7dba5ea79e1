//! Purchases out of a fold (docs/pricing/rules/bills.md): what was bought, alone, before the rest of the cycle is
//! billed.
//! Nothing but taxes touches a prepayment, so it has them at once. What discounts, credits and taxes make of a fee
//! comes with a later bill of the cycle, which is the difference to this one.

use std::collections::BTreeMap;

use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::scope::Subject;
use reckoner_core::usage::series::SeriesKey;
use reckoner_terms::balance::BalanceKind;
use reckoner_terms::contract::{Contract, Mechanism};

use super::purchase_rounding::post_rounding;
use crate::adjustments::liability::with_liabilities;
use crate::bill_builder::{item_of, round};
use crate::body::bill::{BalanceChange, BillBody, Item, Line, Source};
use crate::clauses::stage_tax::{TaxBases, add_tax_bases};
use crate::clauses::tax_lines::{TaxLines, converted_payable};
use crate::draft::Charge;
use crate::input::{FoldError, FoldInput};

/// Of each bill what was bought by then; a payer that bought nothing has none.
pub fn purchases(input: &FoldInput<'_>, bodies: Vec<BillBody>, until: Timestamp) -> Result<Vec<BillBody>, FoldError> {
    let Some(contract) = input.contract.filter(|contract| contract.is_in_force(input.cycle)) else {
        return Ok(Vec::new());
    };
    let mut bought = Vec::new();
    for body in bodies {
        let lines: Vec<&Line> = body.lines.iter().filter(|line| is_bought(line, contract, until)).collect();
        if !lines.is_empty() {
            let overflow = || FoldError::Overflow { what: format!("the purchase total of payer {}", body.payer) };
            let taxes = taxes_of_prepayments(input, contract, &body, &lines).ok_or_else(overflow)?;
            let mut invoice = only(input, &body, &lines, taxes).ok_or_else(overflow)?;
            post_rounding(input, &mut invoice).ok_or_else(overflow)?;
            bought.push(invoice);
        }
    }
    with_liabilities(input, bought, &[])
}

/// Whether a line is a fee that is billed at once and begins by then, or a prepayment.
fn is_bought(line: &Line, contract: &Contract, until: Timestamp) -> bool {
    if line.amount <= Money::ZERO {
        return false;
    }
    match &line.source {
        Source::Fee { subscription, part, .. } => {
            let mut subscriptions = contract.subscriptions.iter();
            part.from <= until && subscriptions.any(|own| own.at_once && own.id == *subscription)
        }
        Source::Clause { clause, .. } => line.stage == Stage::Fees && is_prepayment(contract, clause),
        _ => false,
    }
}

fn is_prepayment(contract: &Contract, id: &ClauseId) -> bool {
    let mut clauses = contract.clauses.iter().filter(|clause| clause.id == *id);
    clauses.any(|clause| matches!(clause.mechanism, Mechanism::Prepayment(_)))
}

/// The taxes of the prepayments among some lines of a bill, each with its item. `None` on overflow.
fn taxes_of_prepayments(
    input: &FoldInput<'_>,
    contract: &Contract,
    body: &BillBody,
    lines: &[&Line],
) -> Option<Vec<(Item, Line)>> {
    // A prepayment is bought in the stage of shortfalls.
    if !body.stages.iter().skip_while(|stage| **stage != Stage::Shortfall).any(|stage| *stage == Stage::Tax) {
        return Some(Vec::new());
    }
    let (payer, at) = (body.payer.as_str(), Timestamp(input.period().until.0 - 1));
    let charge = |line: &&Line| {
        let Item { sku, series, .. } = body.item(line).filter(|_| line.stage == Stage::Fees)?;
        let group = input.hierarchy.group_of(&series.account, input.cycle).map_or("", |group| group.as_str());
        let (sku, dimensions, account) = (sku.as_str(), &*series.dimensions, series.account.as_str());
        Some((Subject { sku, dimensions, account, group, payer, at, has_seller: false }, line.amount))
    };

    let (taxes, mut all) = (contract.clauses_of(Stage::Tax, input.cycle), Vec::new());
    for clause in &taxes {
        let Mechanism::Tax(tax) = &clause.mechanism else { continue };
        let mut bases = TaxBases::new();
        add_tax_bases((clause, tax), &taxes, lines.iter().filter_map(charge), &mut bases)?;
        let mut tax_lines = TaxLines::new(input, body.exchange.clone());
        for base in &bases {
            base.lines((clause, tax), &mut tax_lines, |line| {
                let series = SeriesKey::new(body.payer.clone(), &*base.service, clause.id.as_str(), "", "", Vec::new());
                all.push((item_of(Charge { series, clause: clause.id.clone(), stage: Stage::Tax }), line));
            })?;
        }
    }
    Some(all)
}

/// The clause or subscription of a line.
fn of_line(line: &Line) -> Option<&str> {
    match &line.source {
        Source::Fee { subscription, .. } => Some(subscription.as_str()),
        Source::Clause { clause, .. } => Some(clause.as_str()),
        _ => None,
    }
}

/// A bill of these lines of another, and of some taxes. `None` on overflow.
fn only(input: &FoldInput<'_>, body: &BillBody, lines: &[&Line], taxes: Vec<(Item, Line)>) -> Option<BillBody> {
    let mut items = Vec::new();
    let mut indexes: BTreeMap<u32, u32> = BTreeMap::new();
    let mut own = Vec::with_capacity(lines.len() + 1);
    for line in lines {
        let item = line.item.map(|item| {
            *indexes.entry(item).or_insert_with(|| {
                items.push(body.items[item as usize].clone());
                items.len() as u32 - 1
            })
        });
        own.push(Line { id: own.len() as u32 + 1, item, pool: None, slice: None, ..(*line).clone() });
    }
    for (item, line) in taxes {
        let at = items.iter().position(|own| *own == item).unwrap_or(items.len());
        items.extend((at == items.len()).then_some(item));
        own.push(Line { id: own.len() as u32 + 1, item: Some(at as u32), ..line });
    }

    let total = checked_sum(own.iter().map(|line| line.amount))?;
    let payable = match &body.exchange {
        Some(exchange) => converted_payable(input, exchange, (total, &own))?,
        None => round(total, &input.catalogue.rounding, &mut own)?,
    };

    // What it charges is bought from now on, for bills of other cycles too.
    let bought = |own: &&BalanceChange| {
        matches!(own.key.kind, BalanceKind::Purchase | BalanceKind::PaidAhead)
            && own.change > Money::ZERO
            && lines.iter().any(|line| of_line(line) == Some(&own.key.of))
    };
    let balances = body.balances.iter().filter(bought).cloned().collect();
    let (pools, unpriced) = Default::default();
    let already_refunded = Money::ZERO;
    Some(BillBody { items, lines: own, pools, unpriced, balances, total, already_refunded, payable, ..body.clone() })
}
