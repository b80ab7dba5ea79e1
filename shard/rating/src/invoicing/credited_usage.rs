//! Holds a bill that takes back usage which may already have come back by a credit note.
//!
//! New usage can outweigh a correction, so a further bill lists how much corrections have removed since the cycle's
//! first bill. The next one compares its own list with that.

use std::collections::BTreeMap;

use reckoner_core::base::id::AccountId;
use reckoner_core::pricing::document::Aggregation;
use reckoner_core::usage::observation::removed_usage;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::body::bill::{BillBody, RemovedUsage, Source};
use crate::input::{Counter, FoldError, FoldInput};

/// Only a person knows whether a credit note was goodwill or was meant for the usage that a correction removes. The
/// `bills` are held if they ask for less than the `absorbing` ones, which assume the latter.
pub fn check_credited_usage(
    bills: &[BillBody],
    earlier: &[BillBody],
    absorbing: impl FnOnce() -> Result<Vec<BillBody>, FoldError>,
) -> Result<(), FoldError> {
    let has_note = |bill: &BillBody| earlier.iter().any(|note| note.refund.is_some() && note.payer == bill.payer);
    let has_corrections = |bill: &BillBody| {
        let billed = billed_removals(earlier, &bill.payer);
        removals_of(bill).iter().any(|removed| removed.quantity > quantity_in(billed, removed.counter))
    };
    let doubtful = bills.iter().filter(|bill| has_note(bill) && (has_corrections(bill) || lowers_usage(bill)));
    let doubtful = Vec::from_iter(doubtful);
    if doubtful.is_empty() {
        return Ok(());
    }
    let absorbing = absorbing()?;
    for bill in doubtful {
        let same = absorbing.iter().find(|other| other.payer == bill.payer).map(|other| other.payable);
        if let Some(same) = same.filter(|same| *same > bill.payable) {
            let [same, separate] = [same, bill.payable].map(|amount| amount.digits(bill.currency));
            return Err(FoldError::CreditedUsage { same, separate });
        }
    }
    Ok(())
}

/// Gives each further bill the list of its payer's removed usage.
pub fn list_removed_usage(input: &FoldInput<'_>, bills: &mut [BillBody]) {
    if bills.iter().all(|bill| bill.difference.is_none()) {
        return;
    }
    let mut by_payer = BTreeMap::<_, Vec<RemovedUsage>>::new();
    removals(input).for_each(|(payer, removed, _)| by_payer.entry(payer).or_default().push(removed));
    for bill in bills {
        if let Some((difference, removed)) = bill.difference.as_mut().zip(by_payer.remove(&bill.payer)) {
            difference.removed_usage = removed;
            difference.removed_usage.sort_by_key(|removed| removed.counter);
        }
    }
}

/// The input as it would be without the corrections that the `earlier` bills lack. `None` if there are none.
pub fn without_new_corrections<'a>(input: &FoldInput<'a>, earlier: &[BillBody]) -> Option<FoldInput<'a>> {
    let mut billed = BTreeMap::new();
    let restored = Vec::from_iter(removals(input).filter_map(|(payer, removed, counter)| {
        let billed = *billed.entry(payer).or_insert_with(|| billed_removals(earlier, payer));
        let value = removed.quantity.saturating_sub(quantity_in(billed, removed.counter));
        (value > 0).then_some(Counter { value, ..counter })
    }));
    (!restored.is_empty()).then(|| FoldInput { counters: [&input.counters[..], &restored].concat(), ..input.clone() })
}

/// Each bucket that corrections have changed after a bill, with its payer and an empty counter in its place.
fn removals<'a>(input: &FoldInput<'a>) -> impl Iterator<Item = (&'a AccountId, RemovedUsage, Counter<'a>)> {
    let FoldInput { hierarchy, cycle, catalogue, .. } = *input;
    let has_corrections = move |counter: &&Counter<'a>| {
        !counter.observations.is_empty() && catalogue.meter(counter.meter).aggregation != Aggregation::TimeWeighted
    };
    input.counters.iter().filter(has_corrections).flat_map(move |counter| {
        removed_usage(counter.observations).filter_map(move |(bucket, quantity)| {
            let payer = hierarchy.payer_at(hierarchy.account(&counter.series.account)?, cycle);
            let hash = xxh3_64_with_seed(&bucket.to_le_bytes(), counter.series.stable_hash());
            let empty =
                Counter { bucket: Some(bucket), value: 0, records: 0, observations: &[], days: &[], ..*counter };
            Some((payer, RemovedUsage { counter: hash, quantity }, empty))
        })
    })
}

fn removals_of(bill: &BillBody) -> &[RemovedUsage] {
    bill.difference.as_ref().map_or(&[], |difference| &difference.removed_usage)
}

/// The list on a payer's latest bill that has one.
fn billed_removals<'b>(earlier: &'b [BillBody], payer: &AccountId) -> &'b [RemovedUsage] {
    let bills = earlier.iter().filter(|bill| bill.payer == *payer && !removals_of(bill).is_empty());
    bills
        .max_by_key(|bill| bill.difference.as_ref().map(|difference| difference.earlier.len()))
        .map_or(&[], removals_of)
}

fn quantity_in(list: &[RemovedUsage], counter: u64) -> i128 {
    list.binary_search_by_key(&counter, |removed| removed.counter).map_or(0, |at| list[at].quantity)
}

/// Finds restated totals and distinct values, which the list lacks. A new price also lowers amounts, but no quantity.
fn lowers_usage(bill: &BillBody) -> bool {
    let mut quantities = BTreeMap::<_, i128>::new();
    for line in &bill.lines {
        if let (Source::Price { .. } | Source::FreeUnits { .. } | Source::FreePool { .. }, Some(item), Some(quantity)) =
            (&line.source, bill.item(line), line.quantity)
        {
            let sum = quantities.entry(&item.series).or_default();
            *sum = sum.saturating_add(quantity.0);
        }
    }
    quantities.values().any(|quantity| *quantity < 0)
}
