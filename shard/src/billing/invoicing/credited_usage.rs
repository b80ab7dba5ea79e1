//! Holds a correction that takes back usage which may already have come back by a credit note.

use std::collections::BTreeMap;

use crate::billing::body::bill::{BillBody, Source};
use crate::billing::input::FoldError;

/// Only a person knows whether a credit note was goodwill or was meant for the usage that a correction removes. The
/// `bills` are held if they differ from the `absorbing` ones, which assume the latter.
pub(crate) fn check_credited_usage(
    bills: &[BillBody],
    earlier: &[BillBody],
    absorbing: impl FnOnce() -> Result<Vec<BillBody>, FoldError>,
) -> Result<(), FoldError> {
    let has_note = |bill: &BillBody| earlier.iter().any(|note| note.refund.is_some() && note.payer == bill.payer);
    let doubtful = Vec::from_iter(bills.iter().filter(|bill| has_note(bill) && removes_usage(bill)));
    if doubtful.is_empty() {
        return Ok(());
    }
    let absorbing = absorbing()?;
    for bill in doubtful {
        let same = absorbing.iter().find(|other| other.payer == bill.payer).map(|other| other.payable);
        if let Some(same) = same.filter(|same| *same != bill.payable) {
            let [same, separate] = [same, bill.payable].map(|amount| amount.digits(bill.currency));
            return Err(FoldError::CreditedUsage { same, separate });
        }
    }
    Ok(())
}

/// A new price also lowers amounts, but no quantity.
fn removes_usage(correction: &BillBody) -> bool {
    let mut quantities = BTreeMap::<_, i128>::new();
    for line in &correction.lines {
        if let (Source::Price { .. } | Source::FreeUnits { .. } | Source::FreePool { .. }, Some(item), Some(quantity)) =
            (&line.source, correction.item(line), line.quantity)
        {
            let sum = quantities.entry(&item.series).or_default();
            *sum = sum.saturating_add(quantity.0);
        }
    }
    quantities.values().any(|quantity| *quantity < 0)
}
