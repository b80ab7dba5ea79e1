//! The invoice of a top-up: its amount, the tax and the currency. It needs no usage and no body of an earlier bill.

use std::collections::BTreeMap;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::contract::Mechanism;

use super::choose::purchases;
use super::cycle::post;
use super::undecided_tax::check_tax_addresses;
use crate::body::bill::{BillBody, Difference, Source};
use crate::fold::fold;
use crate::input::{FoldError, FoldInput};

/// An invoice names this many earlier bills, which name the ones before them.
const EARLIER_BILLS_NAMED: usize = 16;

/// Invoices the part of each purchased prepayment that no bill has charged. `earlier` has the payer and the body hash
/// of the cycle's bills, oldest first.
pub fn top_up_invoices(input: &FoldInput<'_>, earlier: &[(&AccountId, Hash)]) -> Result<Vec<BillBody>, FoldError> {
    let Some(mut contract) = input.contract.cloned() else { return Ok(Vec::new()) };
    contract.subscriptions.clear();
    contract.clauses.retain(|clause| matches!(clause.mechanism, Mechanism::Prepayment(_) | Mechanism::Currency(_)));
    let mut balances = BTreeMap::new();
    let posted = [&input.balances, &input.drawn, &input.drawn_later].into_iter().flatten();
    posted.filter(|(key, _)| key.kind == BalanceKind::Purchase).for_each(|(key, sum)| post(&mut balances, key, *sum));
    let (counters, drawn, drawn_later, credited) = Default::default();
    let (contract, settled) = (Some(&contract), input.settled.clone());
    let mut bills = fold(&FoldInput {
        contract,
        counters,
        balances,
        drawn,
        drawn_later,
        credited,
        settled,
        year_terms: &[],
        overdrafts: Default::default(),
        ..*input
    })?;

    // The result has the form of any further bill of its cycle.
    for bill in &mut bills {
        let named = earlier.iter().rev().filter(|(payer, _)| **payer == bill.payer).take(EARLIER_BILLS_NAMED);
        let mut earlier = Vec::from_iter(named.map(|(_, hash)| *hash));
        earlier.reverse();
        bill.difference =
            (!earlier.is_empty()).then_some(Difference { interim: true, earlier, ..Difference::default() });
        for posting in &mut bill.balances {
            posting.before = input.balances.get(&posting.key).copied().unwrap_or_default();
        }
        for line in &mut bill.lines {
            if let Source::Clause { clause, base, .. } = &mut line.source
                && input.drawn.contains_key(&BalanceKey::new(BalanceKind::Purchase, clause.as_str()))
            {
                *base = line.amount;
            }
        }
    }
    check_tax_addresses(input.contract, &bills)?;
    purchases(input, bills, input.local_until())
}
