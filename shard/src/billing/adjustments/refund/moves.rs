//! Moves credit notes off the charges that a correction takes away. A credit note keeps its gross amount and takes the
//! tax of its new charges, so no tax is reversed twice.

use super::amounts::{Amounts, MinorUnit, ServiceAmounts, append_unallocated};
use super::open_amounts::{charged, credited};
use crate::base::money::checked_sum;
use crate::billing::body::bill::BillBody;

/// Adds the lines that move credit notes to a further `bill` of a cycle. They add up to zero: the last one offsets the
/// amount that the bill has as already refunded. `earlier` are the payer's bills and credit notes of the cycle. An
/// amount that is too large to be allocated leaves the bill as it is.
pub(in crate::billing) fn add_moves(bill: &mut BillBody, earlier: &[&BillBody]) {
    let (items, lines) = (bill.items.len(), bill.lines.len());
    if lines > 0 && try_add(bill, earlier).is_none() {
        bill.items.truncate(items);
        bill.lines.truncate(lines);
    }
}

fn try_add(bill: &mut BillBody, earlier: &[&BillBody]) -> Option<()> {
    let number = earlier.iter().filter_map(|own| Some(own.refund.as_ref()?.number)).max()?;
    let (mut charges, unit) = (charged(earlier)?, MinorUnit::of(bill));
    let mut credits = credited(earlier, &charges)?;
    charges.add(&charged(&[bill])?, 1);

    // Each service gives up the credits that exceed its charges.
    let mut moved = Amounts::default();
    for (name, credit) in credits.0.iter().filter(|(_, credit)| credit.gross() > 0) {
        moved.service(name).add(&excess(credit, charges.service(name), unit), -1);
    }
    credits.add(&moved, 1);
    charges.add(&credits, -1);

    // They go to the open charges, as far as the bill does not withhold them.
    let released: i128 = moved.0.values().map(|service| -service.gross()).sum();
    match released.checked_sub(bill.already_refunded.0)? {
        rest @ 1.. => moved.add(&charges.prorated(rest, unit), 1),
        0 => (),
        missing => moved.add(&credits.prorated(-missing, unit), -1),
    }

    moved.append_as_credits(bill, number)?;
    let sum = checked_sum(bill.credit_lines().iter().map(|line| line.amount))?;
    if !sum.is_zero() {
        append_unallocated(bill, number, -sum);
    }
    Some(())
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
