//! Keeps a credit or a prepayment from being overdrawn where its clause is not in force
//! (docs/pricing/rules/charge-models.md). That would happen where a part of a charge has come back to it and was used,
//! and a correction then gives less back.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::{AccountId, ClauseId};
use reckoner_core::base::money::Money;
use reckoner_core::pricing::document::RoundingAt;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use super::stage_amount::USED_SINCE;
use crate::adjustments::funders::refill_stage;
use crate::body::bill::{BillBody, Line, Source};
use crate::draft::Draft;
use crate::input::{FoldError, FoldInput};

/// The overdrafts that the bills among some documents have charged, by clause.
pub(crate) fn invoiced_overdrafts<'b>(documents: impl Iterator<Item = &'b BillBody>) -> BTreeMap<ClauseId, Money> {
    let mut overdrafts = BTreeMap::<ClauseId, Money>::new();
    for line in documents.filter(|body| body.refund.is_none()).flat_map(BillBody::rated_lines) {
        if let Source::Clause { clause, text, .. } = &line.source
            && **text == *USED_SINCE
        {
            overdrafts.entry(clause.clone()).or_default().0 += line.amount.0;
        }
    }
    overdrafts
}

/// Charges what other bills drew of a return that this correction makes smaller, to the payer who got the return. A
/// credit or a prepayment that is in force does that at its own stage; this serves all other funders.
pub(crate) fn charge_deficit<'a>(input: &FoldInput<'a>, drafts: &mut Vec<Draft<'a>>) -> Result<(), FoldError> {
    if input.drawn.is_empty() {
        return Ok(());
    }
    let mut payers: BTreeMap<BalanceKey, BTreeSet<&'a AccountId>> = BTreeMap::new();
    for (payment, _) in input.drawn.iter().filter(|(_, amount)| **amount < Money::ZERO) {
        let payer = payment.payer.as_ref().and_then(|payer| input.hierarchy.account(payer));
        if let (Some((_, Some(balance))), Some(payer)) = (payment.paid(), payer) {
            payers.entry(balance).or_default().insert(&payer.id);
        }
    }

    let earlier = |key: &BalanceKey| input.drawn.get(key).map_or(0, |amount| amount.0);
    let others = |key: &BalanceKey| -> i128 {
        [&input.balances, &input.drawn_later].iter().filter_map(|own| Some(own.get(key)?.0)).sum()
    };
    let rounding = input.catalogue.rounding;
    let step = if rounding.at == RoundingAt::Line { rounding.step() } else { 1 };
    let is_unchecked = |key: &BalanceKey| key.kind == BalanceKind::Discount || !is_in_force(input, key);
    for (balance, payers) in payers.into_iter().filter(|(key, _)| earlier(key) < 0 && is_unchecked(key)) {
        let (Some(Money(amount)), Some(payer)) = (input.drawn_later.get(&balance.later_amount()), payers.first())
        else {
            continue;
        };
        let refund = BalanceKey::new(BalanceKind::Purchase, &balance.of).refunded();
        let refunded = if balance.kind == BalanceKind::Prepayment { others(&refund) + earlier(&refund) } else { 0 };
        let whole = (amount - refunded).max(0) / step * step;
        let own: i128 = drafts.iter().filter_map(|draft| Some(draft.balances.get(&balance)?.change.0)).sum();
        let deficit = rounding.of_line(Money((others(&balance) + own - whole).min(own - earlier(&balance))));
        if let Some(deficit) = deficit.filter(|deficit| *deficit > Money::ZERO) {
            refill(input, &balance, payer, deficit, drafts)?;
        }
    }
    Ok(())
}

fn is_in_force(input: &FoldInput<'_>, balance: &BalanceKey) -> bool {
    let contract = input.contract.filter(|contract| contract.is_in_force(input.cycle));
    let mut clauses = contract.into_iter().flat_map(|contract| &contract.clauses);
    clauses.any(|clause| clause.amount_of(balance).is_some() && clause.is_in_force(input.cycle))
}

/// Charges a payer an amount, and puts it into a balance.
fn refill<'a>(
    input: &FoldInput<'a>,
    balance: &BalanceKey,
    payer: &'a AccountId,
    amount: Money,
    drafts: &mut Vec<Draft<'a>>,
) -> Result<(), FoldError> {
    let Ok(clause) = ClauseId::new(&balance.of) else { return Ok(()) };
    let stage = refill_stage(balance);
    let source =
        Source::Clause { clause: clause.clone(), text: USED_SINCE.into(), base: amount, tier: None, drawn: false };
    let line = Line { id: 0, stage, item: None, source, quantity: None, rate: None, amount, pool: None, slice: None };
    let index = Draft::index_of(payer, drafts);
    drafts[index].charge(payer, clause.as_str(), &clause, line)?;
    let before = input.balances.get(balance).copied().unwrap_or_default();
    let posted = drafts[index].draw(balance, before, -amount);
    posted.ok_or_else(|| FoldError::Overflow { what: format!("balance {balance}") })
}
