//! A credit or a prepayment never gets back more than it has paid (BILLING.md decision 4). It would where a part of a
//! month's charge has come back to it, and a correction then finds that it paid less of that month.

use std::collections::{BTreeMap, BTreeSet};

use super::bill::{Line, Source};
use super::draft::Draft;
use super::input::{FoldError, FoldInput};
use crate::base::id::{AccountId, ClauseId};
use crate::base::money::Money;
use crate::contract::balance::{BalanceKey, BalanceKind};
use crate::pricing::order::Stage;

/// The text of a line that pays out what a balance cannot take back.
pub const NEVER_PAID: &str = "more than it had paid";

/// Pays out what would take a balance above its whole amount, to the payer whose payment was given back too often.
pub(super) fn pay_out_surplus<'a>(input: &FoldInput<'a>, drafts: &mut Vec<Draft<'a>>) -> Result<(), FoldError> {
    let mut posted: BTreeMap<&BalanceKey, i128> = BTreeMap::new();
    let own = drafts.iter().flat_map(|draft| &draft.balances).map(|(key, own)| (key, &own.change));
    for (key, amount) in input.balances.iter().chain(&input.drawn_later).chain(own.clone()) {
        let sum = posted.entry(key).or_default();
        *sum = sum.saturating_add(amount.0);
    }

    // Each payment that is overdrawn, or comes back now, names its balance and its payer.
    let payments = posted.iter().map(|(key, sum)| (*key, *sum)).chain(own.map(|(key, change)| (key, change.0)));
    let mut surpluses: BTreeMap<BalanceKey, (Money, BTreeSet<&'a AccountId>)> = BTreeMap::new();
    for (payment, _) in payments.filter(|(key, sum)| *sum < 0 && !key.is_over(input.cycle)) {
        let Some((_, Some(balance))) = payment.paid() else { continue };
        let payer = payment.payer.as_ref().and_then(|payer| input.hierarchy.account(payer));
        if let Some((used, payer)) = posted.get(&balance).filter(|used| **used < 0).zip(payer) {
            surpluses.entry(balance).or_insert((-Money(*used), BTreeSet::new())).1.insert(&payer.id);
        }
    }

    for (balance, (base, payers)) in surpluses {
        let (Some(payer), Ok(clause)) = (payers.first(), ClauseId::new(&balance.of)) else { continue };
        let stage = if balance.kind == BalanceKind::Credit { Stage::CreditsAfter } else { Stage::Prepayment };
        let source = Source::Clause { clause: clause.clone(), text: NEVER_PAID.into(), base, tier: None, drawn: true };
        let line = Line {
            id: 0,
            stage,
            item: None,
            source,
            quantity: None,
            rate: None,
            amount: -base,
            pool: None,
            slice: None,
        };
        let place = Draft::place_of(payer, drafts);
        drafts[place].charge(payer, clause.as_str(), &clause, line)?;
        let before = input.balances.get(&balance).copied().unwrap_or_default();
        let drawn = drafts[place].draw(&balance, before, base);
        drawn.ok_or_else(|| FoldError::Overflow { what: format!("balance {balance}") })?;
    }
    Ok(())
}
