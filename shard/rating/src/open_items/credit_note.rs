//! Issues a credit note for the open charges of one bill.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::base::money::Money;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use super::amounts::{Amounts, ByCharge, ChargeKey, MinorUnit, divide, priced, scaled};
use super::balances::{Balances, amount_of};
use super::charges::postings_of;
use super::claims::credit_postings;
use super::credits::{Credits, notes_and_bills};
use super::fee_key::{FeeName, fee_key, item_key, marked_in_full};
use super::ledger::OpenItems;
use super::purchases::{limit_of, limit_purchases, noted, purchases};
use super::selection::chosen_charges;
use crate::adjustments::liability::post_liabilities;
use crate::body::bill::{BalanceChange, BillBody, RefundedBill};
use crate::body::codec::{body_hash, encode};
use crate::invoicing::cycle::post;
use crate::invoicing::kind::Refund;

/// The credit note, or `Some(None)` if nothing is open. The arguments are those of `refund_under`.
pub(crate) fn issue(
    machine: u32,
    billed: &BillBody,
    others: &[BillBody],
    posted: &Balances,
    asked: &Refund,
) -> Option<Option<BillBody>> {
    let (notes, mut bills) = notes_and_bills(&Vec::from_iter(others));
    let earlier = BTreeSet::from_iter(billed.difference.iter().flat_map(|difference| &difference.earlier));
    let position = bills.iter().rposition(|bill| earlier.contains(&body_hash(&encode(bill)))).map_or(0, |at| at + 1);
    bills.insert(position, billed);
    let (of_cycle, mut elsewhere) = (postings_of(&[&bills[..], &notes].concat()), posted.clone());
    of_cycle.iter().for_each(|(key, amount)| post(&mut elsewhere, key, -*amount));
    let (items, credits) = (OpenItems::of(&bills, &elsewhere, None)?, Credits::of(&bills, &notes)?);
    let (open_in_cycle, unit) = (items.creditable.minus(&credits.applied), MinorUnit::of(billed));

    // The bill has charged what it added to the bills before it.
    let up_to = |end: usize| OpenItems::of(&bills[..end], &elsewhere, None);
    let (with, without) = (up_to(position + 1)?, up_to(position)?);
    let mut of_notes = Amounts::default();
    let is_for_bill = |note: &BillBody| note.refund.as_ref().is_some_and(|refund| refund.number == asked.number);
    notes
        .iter()
        .zip(&credits.notes)
        .filter(|(body, _)| is_for_bill(body))
        .for_each(|(_, note)| of_notes.add(&note.amounts, 1));
    let uncredited = with.charges.amounts.minus(&without.charges.amounts).minus(&of_notes);
    let unreturned = with.creditable.minus(&without.creditable).minus(&of_notes);
    let open = within((&uncredited, &unreturned), &open_in_cycle, &items.charges.amounts, unit);

    // The credit note that ends a cycle also takes the cents that the rounding of its bills has left.
    let rounding = with.charges.rounding - without.charges.rounding;
    let (of_bill, in_all) = (open.gross() + rounding, items.total().1 - credits.gross);
    let is_last = open_in_cycle.minus(&open).0.values().all(|service| unit.is_rounding(service.net()))
        && items.charges.payouts.is_empty();
    let left = unit.dividing(billed.payable.0).round(if is_last { in_all } else { of_bill.min(in_all) });

    let Ok(chosen) = chosen_charges(billed, asked) else { return Some(None) };
    let fee = asked.line.and_then(|id| fee_key(billed, billed.line(id)?));
    let mut gross = open.gross_by_charge();
    gross.retain(|key, _| {
        chosen.as_ref().is_none_or(|items| items.contains(&item_key(key))) && fee.as_ref().is_none_or(|fee| fee == key)
    });
    let bought = purchases(billed, posted)?;
    let spent = limit_purchases(&mut gross, (billed, &open), (&bought, &items.charges), (asked, unit))?;
    let is_limited = chosen.is_some() || gross.is_empty() || spent > 0;
    let most = if is_limited { left.min(unit.round(gross.values().sum())) } else { left };
    let amount = asked.amount.0.min(most);
    let Some(note) = empty_note(machine, billed, asked, (Money(amount), Money(left))) else { return Some(None) };
    let shares = if chosen.is_some() { divide(amount, &gross) } else { allocate(amount, gross, &open, &items) };
    let has_only_charges = open
        .0
        .values()
        .chain(open_in_cycle.0.values())
        .all(|service| service.gross() > 0 || unit.is_rounding(service.gross()));
    let taken = open.part(&shares, chosen.is_none() && amount == left && has_only_charges, unit);

    let is_in_full = |(key, net): &(&ChargeKey, i128)| unit.is_rounding((open_in_cycle.net_of(key) - net).max(0));
    let in_full = taken.nets().filter(is_in_full).map(|(key, _)| key.clone()).collect();
    let mut credited = credits.applied;
    credited.add(&taken, 1);
    let mut postings = credit_postings(&items.claims, &credited, billed, (&of_cycle, postings_of(&notes)))?;
    for parts in bought.chunks(2) {
        // Rounding must not return any spent part.
        let parts = if limit_of(asked, &parts[0].0).is_some() { &parts[..1] } else { parts };
        let charges = items.charges.of_balance(&BalanceKey::new(BalanceKind::Purchase, &parts[0].0.of));
        let net = priced(billed, charges.map(|key| taken.net_of(key)).sum())?;
        postings
            .extend(noted(net, parts.iter().cloned(), posted).into_iter().map(|posting| (posting.key, posting.change)));
    }
    finish_note(note, (taken, &in_full), postings, posted).map(Some)
}

/// The amounts of one bill as far as they are `open` in its cycle. A charge that the bill lowers belongs to an earlier
/// bill, so it counts only if it is negative in all that was `charged`. `unreturned` has the bill less its
/// automatic credits, with the taxes that those have left.
fn within((bill, unreturned): (&Amounts, &Amounts), open: &Amounts, charged: &Amounts, unit: MinorUnit) -> Amounts {
    let mut all = Amounts::default();
    for (name, service) in &bill.0 {
        let net = |(key, net): (&ChargeKey, &i128)| match (charged.net_of(key), open.net_of(key).min(*net)) {
            (whole @ ..0, _) => (key.clone(), (*net).clamp(whole, 0)),
            (_, rest) => (key.clone(), if rest > -unit.0 && *net != 0 { rest } else { 0 }),
        };
        let (mut nets, open): (ByCharge, _) = (service.charges.iter().map(net).collect(), open.of(name));
        if nets.values().sum::<i128>() > open.net().max(0) {
            nets.retain(|_, net| *net > 0);
            nets = divide(open.net().max(0), &nets);
        }
        all.0.insert(name.clone(), open.taxed(nets, &[service, unreturned.of(name)], unit));
    }
    all
}

/// Divides an amount among open charges with these `gross` amounts: first the claims, then purchases, then all alike.
fn allocate(mut rest: i128, gross: ByCharge, open: &Amounts, items: &OpenItems) -> ByCharge {
    let mut groups = BTreeMap::<_, ByCharge>::new();
    for claim in &items.claims {
        for (rank, parts) in claim.parts.iter().enumerate() {
            let group = groups.entry((claim.key.kind, claim.key.period.map(|period| period.until), rank)).or_default();
            parts.iter().for_each(|(key, part)| *group.entry(key.clone()).or_default() += part);
        }
    }
    let purchases = items.charges.purchases().into_iter().map(|key| ByCharge::from([(key.clone(), i128::MAX)]));

    let (mut left, mut shares) = (gross.clone(), ByCharge::new());
    for nets in groups.into_values().chain(purchases) {
        let weight = |(key, net): (ChargeKey, i128)| {
            let most = scaled(*gross.get(&key)?, net.min(open.net_of(&key)), open.net_of(&key)).min(left[&key]);
            Some((key, most))
        };
        let weights: ByCharge = nets.into_iter().filter_map(weight).collect();
        for (key, share) in divide(rest.min(weights.values().sum()), &weights) {
            *left.entry(key.clone()).or_default() -= share;
            *shares.entry(key).or_default() += share;
            rest -= share;
        }
    }
    // A payable that was rounded up is a little more than its charges.
    let weights = if left.values().any(|amount| *amount > 0) { &left } else { &gross };
    divide(rest, weights).into_iter().for_each(|(key, share)| *shares.entry(key).or_default() += share);
    shares
}

/// Adds the lines and the postings to an empty note.
pub(super) fn finish_note(
    mut note: BillBody,
    (mut amounts, in_full): (Amounts, &BTreeSet<ChargeKey>),
    postings: Balances,
    posted: &Balances,
) -> Option<BillBody> {
    let changes = postings.into_iter().filter(|(_, change)| !change.is_zero());
    note.balances =
        changes.map(|(key, change)| BalanceChange { before: amount_of(posted, &key), key, change }).collect();
    post_liabilities(std::slice::from_mut(&mut note), posted, &[], &[])?;

    for key in in_full.iter().filter(|key| FeeName::of(key).is_some()) {
        let charges = &mut amounts.service(&key.0.service).charges;
        if let Some(net) = charges.remove(key) {
            charges.insert(marked_in_full(key), net);
        }
    }
    let number = note.refund.as_ref()?.number;
    amounts.append_as_credits(&mut note, number)?;
    Some(note)
}

/// A credit note without lines, under the header of its bill. `None` unless the amount is above zero.
pub(crate) fn empty_note(
    machine: u32,
    billed: &BillBody,
    asked: &Refund,
    (amount, left): (Money, Money),
) -> Option<BillBody> {
    let refund = RefundedBill {
        number: asked.number,
        body: body_hash(&encode(billed)),
        asked: asked.amount,
        left: left.checked_sub(amount).filter(|_| amount > Money::ZERO)?,
        reason: Arc::from(asked.reason.as_str()),
        reference: Arc::from(asked.reference.as_str()),
        unspent: asked.unspent.clone(),
    };
    let (items, pools, lines, unpriced, balances) = Default::default();
    Some(BillBody {
        machine,
        difference: None,
        exchange: None,
        refund: Some(refund),
        items,
        pools,
        lines,
        unpriced,
        balances,
        total: -amount,
        already_refunded: Money::ZERO,
        payable: -amount,
        ..billed.clone()
    })
}
