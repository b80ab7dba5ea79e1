//! Moves credit notes off the charges that a correction takes away. A credit note keeps its gross amount and takes the
//! tax of its new charges, so no tax is reversed twice.

use std::collections::BTreeSet;

use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::pricing::catalogue::Catalogue;

use super::open_amounts::{charged, credited};
use crate::body::bill::BillBody;
use crate::open_items::amounts::{Amounts, MinorUnit, ServiceAmounts, append_unallocated};

/// Adds the lines that move credit notes to a further `bill` of a cycle. They add up to zero: the last one offsets the
/// amount that the bill has as already refunded. `earlier` are the payer's bills and credit notes of the cycle. An
/// amount that is too large to be allocated leaves the bill as it is.
pub(super) fn add_moves(bill: &mut BillBody, earlier: &[&BillBody]) {
    append_or_leave(bill, earlier, |bill| {
        let (charges, credits) = open_after(bill, earlier)?;
        moves(charges, credits, bill.already_refunded.0, MinorUnit::of(bill))
    });
}

/// The same for a cycle with charges of marketplace sellers, where it also decides what the bill withholds. Each
/// seller and the operator has its own limit, and no credit note moves from one to another.
pub(super) fn add_moves_by_seller(bill: &mut BillBody, earlier: &[&BillBody], catalogue: &Catalogue) {
    let mut withheld = 0;
    let is_moved = append_or_leave(bill, earlier, |bill| {
        let ((charges, credits), unit) = (open_after(bill, earlier)?, MinorUnit::of(bill));
        let notes = Vec::from_iter(earlier.iter().copied().filter(|own| own.refund.is_some()));
        let (charged_before, refunded) = (charged(earlier)?, credited(&notes, &charges).unwrap_or_default());

        let mut moved = Amounts::default();
        for owner in BTreeSet::from_iter(refunded.0.keys().map(|name| catalogue.seller_of(name))) {
            let own = |all: &Amounts| {
                let services = all.0.iter().filter(|(name, _)| catalogue.seller_of(name) == owner);
                Amounts(services.map(|(name, service)| (name.clone(), service.clone())).collect())
            };
            let gross = |all: &Amounts| unit.round(own(all).0.values().map(ServiceAmounts::gross).sum());
            let excess = |charges: &Amounts| (gross(&refunded) - gross(charges).max(0)).max(0);
            let more = excess(&charges) - excess(&charged_before);
            moved.add(&moves(own(&charges), own(&credits), more, unit)?, 1);
            withheld += more;
        }
        Some(moved)
    });
    if is_moved {
        (bill.payable, bill.already_refunded) = (Money(bill.charged().0 + withheld), Money(withheld));
    }
}

/// Returns whether the moves could be computed.
fn append_or_leave(
    bill: &mut BillBody,
    earlier: &[&BillBody],
    moves: impl FnOnce(&BillBody) -> Option<Amounts>,
) -> bool {
    let (items, lines) = (bill.items.len(), bill.lines.len());
    let append = |bill: &mut BillBody| {
        let number = earlier.iter().filter_map(|own| Some(own.refund.as_ref()?.number)).max()?;
        let moved = moves(bill)?;
        moved.append_as_credits(bill, number)?;
        let sum = checked_sum(bill.credit_lines().iter().map(|line| line.amount))?;
        if !sum.is_zero() {
            append_unallocated(bill, number, -sum);
        }
        Some(())
    };
    let is_done = lines == 0 || append(bill).is_some();
    if !is_done {
        bill.items.truncate(items);
        bill.lines.truncate(lines);
    }
    is_done
}

/// The cycle's charges with those of a further bill, and its credits without.
fn open_after(bill: &BillBody, earlier: &[&BillBody]) -> Option<(Amounts, Amounts)> {
    let mut charges = charged(earlier)?;
    let credits = credited(earlier, &charges)?;
    charges.add(&charged(&[bill])?, 1);
    Some((charges, credits))
}

fn moves(mut charges: Amounts, mut credits: Amounts, withheld: i128, unit: MinorUnit) -> Option<Amounts> {
    // Each service gives up the credits that exceed its charges.
    let mut moved = Amounts::default();
    for (name, credit) in credits.0.iter().filter(|(_, credit)| credit.gross() > 0) {
        moved.service(name).add(&excess(credit, charges.service(name), unit), -1);
    }
    credits.add(&moved, 1);
    charges.add(&credits, -1);

    // They go to the open charges, as far as the bill does not withhold them.
    let released: i128 = moved.0.values().map(|service| -service.gross()).sum();
    match released.checked_sub(withheld)? {
        rest @ 1.. => moved.add(&charges.prorated(rest, unit), 1),
        0 => (),
        missing => moved.add(&credits.prorated(-missing, unit), -1),
    }

    Some(moved)
}

/// The part of a service's `credit` that exceeds its `charges`. If only one of its taxes does, all of it is allocated
/// again.
fn excess(credit: &ServiceAmounts, charges: &ServiceAmounts, unit: MinorUnit) -> ServiceAmounts {
    if !unit.is_reached_by(charges.gross()) {
        return credit.clone();
    }
    let mut excess = credit.clone();
    excess.add(charges, -1);
    let weights = excess.gross_by_charge();
    if !weights.is_empty() && unit.is_reached_by(excess.gross()) {
        return excess.part((unit.round(excess.gross()), true), &weights, unit);
    }
    let mut reversed = credit.taxes.iter().filter(|(key, tax)| !key.is_in_prices && tax.amount > 0);
    if reversed.any(|(key, _)| excess.taxes[key].amount > 0) { credit.clone() } else { ServiceAmounts::default() }
}
