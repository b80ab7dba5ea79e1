//! Finds the charges of a bill that prepayments have paid, and that a refund can return to them.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::Money;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::pricing::document::scope::ScopeDocument;
use reckoner_core::pricing::limits::PATTERNS_MAX;
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::selector::PatternTexts;
use reckoner_terms::changes::request::WalletRefund;
use xxhash_rust::xxh3::xxh3_64;

use super::amounts::{key_of, priced};
use super::selection::chosen_charges;
use crate::body::bill::{BillBody, Item, Line, Source};
use crate::invoicing::kind::Refund;

impl Refund {
    /// The id of the credit that returns it to a prepayment. A repeated request has the same one.
    pub fn credit_id(&self) -> String {
        format!("{}{:08x}", self.credit_prefix(), xxh3_64(self.reference.as_bytes()) as u32)
    }

    /// The start of the ids of all such credits for its bill.
    pub fn credit_prefix(&self) -> String {
        format!("refund-{}-{:08x}", self.number, xxh3_64(self.payer.as_str().as_bytes()) as u32)
    }

    /// Its amount in the catalogue's currency.
    pub fn priced(&self, billed: &BillBody) -> Money {
        priced(billed, self.amount.0).unwrap_or(self.amount)
    }
}

/// The credit for the part of a request that a prepayment has paid, or `None` if there is none. `documents` are all
/// those of the payer's cycle, and earlier requests have `returned` an amount of the bill. `is_valid` says whether a
/// prepayment can still be spent.
///
/// # Errors
/// The amount has no prepayment to go back to.
pub fn wallet_refund(
    (billed, documents): (&BillBody, &[BillBody]),
    (asked, returned): (&Refund, Money),
    is_valid: &dyn Fn(&ClauseId) -> bool,
) -> Result<Option<WalletRefund>, Refusal> {
    let Ok(chosen) = chosen_charges(billed, asked) else { return Ok(None) };
    let is_chosen = |item: &Item| chosen.as_ref().is_none_or(|charges| charges.contains(&key_of(item)));
    let mut paid = BTreeMap::<_, [i128; 2]>::new();
    for (clause, item, amount) in payments(billed).filter(|(_, item, _)| is_chosen(item)) {
        paid.entry((clause, key_of(item))).or_default()[0] += amount;
    }
    for (clause, item, amount) in documents.iter().flat_map(payments) {
        paid.get_mut(&(clause, key_of(item))).into_iter().for_each(|sums| sums[1] += amount);
    }

    // Earlier refunds and corrections have lowered the cycle's sums.
    // A returned amount can raise them again, by paying charges that another bill has asked in money.
    let most = Money(payments(billed).map(|(.., amount)| amount).sum::<i128>() - returned.0);
    paid.retain(|_, sums| sums[0].min(sums[1]).min(most.0) > 0);
    let Some(((first, _), _)) = paid.first_key_value() else { return Ok(None) };
    let (first, rejected) = (*first, |why: String| {
        let detail = format!("{why}; grant the amount as a credit instead");
        Err(Refusal::new(Reason::InvalidValue, detail).with_next_step(NextStep::GrantCredit))
    });
    paid.retain(|(clause, _), _| is_valid(clause));
    if paid.is_empty() {
        return rejected(format!("prepayment {first} has paid these charges, and has expired since"));
    }
    if !billed.rules().has_open_items() || !billed.stages.contains(&Stage::CreditsAfter) {
        return rejected(format!(
            "prepayment {first} has paid these charges, and their bill's rules cannot return them"
        ));
    }

    let open = Money(paid.values().map(|sums| sums[0].min(sums[1])).sum());
    let patterns = |names: BTreeSet<String>| {
        PatternTexts(if names.len() > PATTERNS_MAX { Vec::new() } else { Vec::from_iter(names) })
    };
    let scope = ScopeDocument {
        sku: patterns(paid.keys().map(|(_, (_, sku))| sku.to_string()).collect()),
        account: patterns(paid.keys().map(|(_, (series, _))| series.account.to_string()).collect()),
        payer: PatternTexts(vec![billed.payer.to_string()]),
        ..ScopeDocument::default()
    };
    let amount = asked.priced(billed).min(open).min(most);
    Ok(Some(WalletRefund { id: asked.credit_id(), text: asked.reason.clone(), cycle: billed.cycle, scope, amount }))
}

/// The parts of a document's charges that each prepayment settles, with its discount.
fn payments(body: &BillBody) -> impl Iterator<Item = (&ClauseId, &Item, i128)> {
    body.rated_lines().iter().filter(|line| line.stage == Stage::Prepayment).filter_map(|line: &Line| {
        let Source::Clause { clause, drawn, .. } = &line.source else { return None };
        (*drawn || line.rate.is_some()).then_some((clause, body.item(line)?, -line.amount.0))
    })
}
