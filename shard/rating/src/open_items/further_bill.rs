//! Applies the limit to a new bill. Its credit lines are the difference between the credit notes as the limit places
//! them now and as they counted before. A void issues the notes of its bills again in the same step.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::money::{Money, Rate, checked_sum};
use reckoner_core::pricing::rounding::RoundingRule;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use super::amounts::{
    Amounts, ByCharge, ChargeKey, MinorUnit, ServiceAmounts, append_unallocated, converted, priced, scaled,
};
use super::balances::{Balances, amount_of};
use super::charges::postings_of;
use super::claims::credit_postings;
use super::credit_note::{empty_note, finish_note};
use super::credits::{Credits, Note, has_credits, notes_and_bills};
use super::fee_key::{FeeName, fee_key};
use super::ledger::OpenItems;
use super::limit::Limit;
use crate::adjustments::already_refunded::ALREADY_REFUNDED;
use crate::adjustments::paid_terms::exchange_difference;
use crate::body::bill::{BalanceChange, BillBody, Source};
use crate::input::FoldInput;
use crate::invoicing::cycle::post;
use crate::invoicing::kind::Refund;

/// The replacement of a voided credit note, before the new bill is final.
pub(crate) struct ReissuedNote<'v> {
    voided: &'v BillBody,
    amounts: Amounts,
    in_full: BTreeSet<ChargeKey>,
    postings: Balances,
}

impl ReissuedNote<'_> {
    /// The credit note for the new `bill` of that `number`, of which `open` is not credited yet.
    pub fn issue(self, (bill, number): (&BillBody, u64), open: Money, posted: &Balances) -> Option<BillBody> {
        let (old, amount, payer) = (self.voided.refund.as_ref()?, Money(self.amounts.gross()), bill.payer.clone());
        let (reason, reference) = (old.reason.to_string(), old.reference.to_string());
        let asked = Refund { payer, number, amount, reason, reference, line: None, service: None, unspent: Vec::new() };
        let note = empty_note(bill.machine, bill, &asked, (amount, open.max(amount)))?;
        finish_note(note, (self.amounts, &self.in_full), self.postings, posted)
    }
}

/// Adds the credit lines to a `bill`, which stays as it is on failure. `earlier` are its payer's valid documents of the
/// cycle, and `voided` those that it replaces.
pub(crate) fn limit_bill<'v>(
    input: &FoldInput<'_>,
    (bill, uncorrected): (&mut BillBody, Option<&BillBody>),
    earlier: &[&BillBody],
    voided: &[&'v BillBody],
) -> Option<Vec<ReissuedNote<'v>>> {
    if !has_credits(bill) && !earlier.iter().chain(voided).any(|body| has_credits(body)) {
        return Some(Vec::new());
    }
    let ((notes, bills), (voided_notes, voided_bills)) = (notes_and_bills(earlier), notes_and_bills(voided));
    let (old_bills, new_bills) = ([&bills[..], &voided_bills].concat(), [&bills[..], &[&*bill]].concat());
    let (elsewhere, unit) = (postings_elsewhere(input), MinorUnit::of(bill));
    let before = OpenItems::of(&old_bills, &elsewhere, None)?;
    let after = OpenItems::of(&new_bills, &elsewhere, Some(&before))?;

    let mut all_notes = [&notes[..], &voided_notes].concat();
    all_notes.sort_by_key(|note| note.rules().credits);
    let mut credits = Credits::of(&old_bills, &all_notes)?;
    old_bills.first().into_iter().for_each(|old| convert(&mut credits, old, bill));
    if bill.difference.as_ref().is_some_and(|difference| difference.absorbs_credits) {
        let mut changes = after.creditable.minus(&before.creditable);
        if let Some(uncorrected) = uncorrected {
            let uncorrected = OpenItems::of(&[&bills[..], &[uncorrected]].concat(), &elsewhere, Some(&before))?;
            for (charge, removed) in after.creditable.minus(&uncorrected.creditable).nets() {
                changes.add_net(charge, (removed - changes.net_of(charge)).min(0));
            }
        }
        credits.absorb(&changes, |_| true, unit);
    }
    inherit(&mut credits, input, (&new_bills, &after))?;
    let rule = input.catalogue.rounding;
    let rounding = (
        unit,
        RoundingRule { decimals: bill.exchange.as_ref().map_or(rule.decimals, |exchange| exchange.decimals), ..rule }
            .step(),
    );
    let placed =
        Limit::new((&before, &after), &credits.applied, rounding).place(&credits, &after, input.catalogue, unit);
    let has_new_credits = !unit.is_rounding(before.charges.set_off - after.charges.set_off);
    let mut target = match before.changes(&after, unit) {
        changes if changes.0.is_empty() && !has_new_credits => credits.applied.clone(),
        changes => with_taxes(&placed, &credits, (&after, &changes), rounding),
    };
    if bill.credit_rules().caps_returns && voided.is_empty() {
        withhold_rounding(&mut target, credits.gross - before.total().1, &after, rounding);
    }

    // The new credit notes take their part of the target, and the bill moves the rest. If another bill has already
    // moved them, they stay as they were, or the new bill would have to undo that move.
    let is_moved_elsewhere =
        bills.iter().any(|other| other.credit_rules().has_open_items() && !other.credit_lines().is_empty());
    let mut reissued = Vec::new();
    for voided in voided_notes {
        let position = all_notes.iter().position(|note| std::ptr::eq(*note, voided))?;
        let later = if bill.credit_rules().voids_keep_draws { &placed[position + 1..] } else { &[] };
        let amounts = match &credits.notes[position].amounts {
            issued if is_moved_elsewhere && issued.gross() == -voided.payable.0 => issued.clone(),
            issued => part_of(&target, (&placed[position], later), issued, unit),
        };
        if amounts.gross() > 0 {
            target.add(&amounts, -1);
            let postings = kept_postings(voided, &amounts, (&after, bill))?;
            reissued.push(ReissuedNote { voided, amounts, in_full: credits.in_full.clone(), postings });
        }
    }
    let applied = if voided.is_empty() { credits.applied } else { Credits::of(&bills, &notes)?.applied };
    let (mut limited, mut posted, mut of_notes) = (bill.clone(), postings_of(earlier), postings_of(&notes));
    // If a voided bill set off another cycle's credit note, a remaining correction of that is no credit of this cycle.
    let of_voided = postings_of(voided);
    posted.retain(|key, amount| amount.0 <= 0 || amount.0 + amount_of(&of_voided, key).0 >= 0);
    let number = notes.iter().filter_map(|note| Some(note.refund.as_ref()?.number)).max().unwrap_or_default();
    append_moves(&mut limited, &target.minus(&applied), number, unit.dividing(rounding.1))?;
    let changes = credit_postings(&after.claims, &target, bill, (&posted, of_notes.clone()))?;
    replace_postings(&mut limited, &changes, input);

    changes.iter().for_each(|(key, change)| post(&mut posted, key, *change));
    for note in &mut reissued {
        target.add(&note.amounts, 1);
        note.postings.iter().for_each(|(key, change)| post(&mut of_notes, key, *change));
        for (key, change) in credit_postings(&after.claims, &target, bill, (&posted, of_notes.clone()))? {
            post(&mut posted, &key, change);
            post(&mut note.postings, &key, change);
        }
    }
    *bill = limited;
    Some(reissued)
}

/// The postings of all other cycles.
pub(crate) fn postings_elsewhere(input: &FoldInput<'_>) -> Balances {
    let mut postings = input.balances.clone();
    input.drawn_later.iter().for_each(|(key, amount)| post(&mut postings, key, *amount));
    postings
}

/// A void can change the currency or the exchange rate. It then replaces all of the payer's documents.
fn convert(credits: &mut Credits, old: &BillBody, new: &BillBody) {
    let [from, to] = [old, new].map(|bill| bill.exchange.as_ref().map_or(Rate::ONE, |exchange| exchange.rate).0);
    if from != to {
        let convert = |amount| MinorUnit::of(new).round(scaled(amount, to, from));
        for note in &mut credits.notes {
            note.amounts = std::mem::take(&mut note.amounts).map(convert);
            note.billed.values_mut().for_each(|amount| *amount = convert(*amount));
        }
        credits.applied = Amounts::default();
    }
}

/// Adds the credit notes that the cycle has set off against proration credits, so that they can follow their fees.
fn inherit(credits: &mut Credits, input: &FoldInput<'_>, (bills, items): (&[&BillBody], &OpenItems)) -> Option<()> {
    let Some(bill) = bills.last().filter(|bill| bill.rules().has_open_items()) else { return Some(()) };
    let (mut fees, mut set_off) = (BTreeMap::new(), BTreeMap::<&str, i128>::new());
    for (body, line) in bills.iter().flat_map(|body| body.rated_lines().iter().map(move |line| (body, line))) {
        match &line.source {
            Source::Fee { subscription, .. } if line.rate.is_none() => {
                _ = fees.insert(subscription.as_str(), fee_key(body, line)?)
            }
            Source::Clause { clause, text, .. } if **text == *ALREADY_REFUNDED => {
                *set_off.entry(clause.as_str()).or_default() += line.amount.0
            }
            _ => {}
        }
    }

    let (mut note, mut in_full, unit) = (Note::default(), Vec::new(), MinorUnit::of(bill));
    for (paid, _) in
        items.charges.postings.iter().filter(|(key, change)| key.kind == BalanceKind::PaidAhead && change.0 < 0)
    {
        let Some((fee, amount)) = fees.get(&*paid.of).zip(set_off.remove(&*paid.of).map(Money)) else { continue };
        let worth = amount.checked_add(exchange_difference(&input.balances, paid, bill.exchange.as_ref(), amount))?;
        note.amounts.add_net(fee, unit.round(converted(bill, worth)?));

        let [left, credited, shared] =
            [paid, &paid.credited(), &paid.refunded()].map(|key| amount_of(&input.balances, key).0);
        let open = converted(bill, Money(left - credited - shared))?;
        in_full.extend(unit.is_rounding(open.max(0)).then_some(fee));
    }

    // A credit note that came after the plan change does not undo the move.
    let mut moved = credits.applied.minus(&credits.issued());
    note.amounts.nets().filter(|(fee, _)| !in_full.contains(fee)).for_each(|(fee, net)| moved.add_net(fee, -net));
    in_full.retain(|fee| FeeName::of(fee).is_none_or(|fee| !credits.has_left_plan(fee, &moved, unit)));
    credits.in_full.extend(in_full.into_iter().cloned());
    credits.notes.push(note);
    Some(())
}

/// The sum of the `placed` notes with their taxes. `step` is the amount that the catalogue rounds payables to.
fn with_taxes(
    placed: &[Amounts],
    credits: &Credits,
    (items, changes): (&OpenItems, &Amounts),
    (unit, step): (MinorUnit, i128),
) -> Amounts {
    let (mut target, issued) = (Amounts::default(), credits.issued());
    placed.iter().for_each(|amounts| target.add(amounts, 1));
    let (moves, mut moved_to) = (target.minus(&credits.applied), None);
    for (name, moves) in &moves.0 {
        let (applied, service) = (credits.applied.of(name), target.service(name));
        let is_same = unit.is_rounding(moves.net()) && moves.charges.values().all(|net| unit.is_rounding(*net));
        if is_same && !changes.0.contains_key(name) {
            *service = applied.clone();
            continue;
        }
        *service =
            items.creditable.of(name).taxed(std::mem::take(&mut service.charges), &[applied, issued.of(name)], unit);
        moved_to = moved_to.max(service.charges.iter().map(|(key, net)| (*net, key.clone())).max());
    }

    // Rounding must neither leave a cent of a cycle that is credited in full, nor change the value of a moved note.
    let (net, gross) = items.total();
    let gross = unit.dividing(step).round(gross);
    let is_full = target.nets().map(|(_, net)| net).sum::<i128>() >= unit.round(net) || target.gross() > gross;
    let (wanted, step) = if is_full { (gross, step) } else { (issued.gross(), 0) };
    let missing = wanted - target.gross();
    if let Some((net, key)) = moved_to.filter(|_| missing.abs() <= step + unit.0 * target.0.len() as i128) {
        target.add_net(&key, missing.max(-net));
    }
    target
}

/// Lowers the credits by the rounding that they have beyond their cycle's total. An amount that was `overpaid` before
/// is never billed back.
fn withhold_rounding(target: &mut Amounts, overpaid: i128, items: &OpenItems, (unit, step): (MinorUnit, i128)) {
    let excess = target.gross() - unit.dividing(step).round(items.total().1.max(0) + overpaid.max(0));
    let largest = target.nets().map(|(key, net)| (net, key.clone())).max();
    if let Some((net, key)) = largest.filter(|_| (1..=step + unit.0 * target.0.len() as i128).contains(&excess)) {
        target.add_net(&key, -excess.min(net.max(0)));
    }
}

/// The part of the `target` that a note has where it is `placed`. It also takes the last cent of a charge, unless one
/// of the `later` notes has that charge.
fn part_of(target: &Amounts, (placed, later): (&Amounts, &[Amounts]), issued: &Amounts, unit: MinorUnit) -> Amounts {
    let part = |(name, service): (&String, &ServiceAmounts)| {
        let net = |(key, net): (&ChargeKey, &i128)| match target.net_of(key).max(0) {
            all if all < *net => (key.clone(), all),
            all if unit.is_rounding(all - net) && later.iter().all(|note| note.net_of(key) == 0) => (key.clone(), all),
            _ => (key.clone(), *net),
        };
        let nets: ByCharge = service.charges.iter().map(net).collect();
        (name.clone(), target.of(name).taxed(nets, &[issued.of(name)], unit))
    };
    Amounts(placed.0.iter().map(part).collect())
}

/// The postings that a credit note keeps when it is issued again: those for prepayments, as far as it still credits
/// them, and those of older releases, which later cycles may have drawn on.
fn kept_postings(voided: &BillBody, amounts: &Amounts, (items, bill): (&OpenItems, &BillBody)) -> Option<Balances> {
    let mut kept = Balances::new();
    for BalanceChange { key, change, .. } in voided.balances.iter().filter(|posting| !posting.key.is_valuation()) {
        if key.period.is_none() {
            let purchase = BalanceKey::new(BalanceKind::Purchase, &key.of);
            let credited =
                priced(bill, items.charges.of_balance(&purchase).map(|charge| amounts.net_of(charge)).sum())?;
            let rest = credited.checked_sub(amount_of(&kept, &purchase.refunded()))?;
            kept.insert(key.clone(), rest.min(*change));
        } else if key.is_shared_refund() || key.kind == BalanceKind::RefundedBase {
            kept.insert(key.clone(), *change);
        }
    }
    Some(kept)
}

/// The lines add up to zero: the last one offsets the amount that the bill has as already refunded.
fn append_moves(bill: &mut BillBody, moves: &Amounts, number: u64, unit: MinorUnit) -> Option<()> {
    moves.append_as_credits(bill, number)?;
    let sum = checked_sum(bill.credit_lines().iter().map(|line| line.amount))?;
    if !sum.is_zero() {
        append_unallocated(bill, number, -sum);
    }
    bill.already_refunded = Money(-unit.round(moves.gross()));
    bill.payable = bill.payable.checked_add(bill.already_refunded)?;
    Some(())
}

/// Rating knows nothing of these postings, so the difference has reversed those of earlier bills.
fn replace_postings(bill: &mut BillBody, changes: &Balances, input: &FoldInput<'_>) {
    bill.balances.retain(|posting| !changes.contains_key(&posting.key));
    for (key, change) in changes.iter().filter(|(_, change)| !change.is_zero()) {
        bill.balances.push(BalanceChange {
            key: key.clone(),
            before: amount_of(&input.balances, key),
            change: *change,
        });
    }
    bill.balances.sort_by(|one, other| one.key.cmp(&other.key));
}
