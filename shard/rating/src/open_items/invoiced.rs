//! Tells rating and new grants which amounts of a cycle are already invoiced or credited.

use std::collections::BTreeMap;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::CycleId;
use reckoner_terms::changes::grants::{InvoicedDocument, InvoicedFee};
use reckoner_terms::changes::invoiced::{SettledAmounts, SettledCharge};

use super::amounts::{ByCharge, ChargeKey, MinorUnit, priced};
use super::balances::Balances;
use super::charges::Charges;
use super::credits::{Credits, has_credits, notes_and_bills};
use super::fee_key::{FeeName, item_key};
use crate::body::bill::BillBody;

/// The credited amount of each charge among the documents of one cycle, including any that is withheld.
pub(crate) fn credited_amounts<'b>(
    documents: impl Iterator<Item = &'b BillBody> + Clone,
    rules: Rules,
) -> SettledAmounts {
    let mut all = SettledAmounts::default();
    if !documents.clone().any(has_credits) {
        return all;
    }
    for ((_, payer), documents) in by_cycle_and_payer(documents) {
        let (mut notes, bills) = notes_and_bills(&documents);
        notes.sort_by_key(|note| note.rules().credits);
        let credits = Credits::of(&bills, &notes).unwrap_or_default();
        let (issued, mut gains) = (credits.issued(), ByCharge::new());
        let moves = credits.applied.minus(&issued);
        moves.nets().for_each(|(key, net)| *gains.entry(item_key(key)).or_default() += net.max(0));
        for (key, moved) in moves.nets() {
            // An amount that has moved to another subscription to the same fee counts only there.
            let gain = gains.entry(item_key(key)).or_default();
            let change = moved.max(-*gain);
            *gain += change.min(0);
            let (charge, change) = match (fee_of(key), credits.withheld_gains.get(key)) {
                (Some(fee), _) => (SettledCharge::Fee(fee), change),
                (None, gain) => {
                    let gain = gain.filter(|_| rules.undoes_corrections).map_or(change, |gain| change.max(*gain));
                    (SettledCharge::Item(key.0.clone(), key.1.clone()), gain)
                }
            };
            all.insert(payer, charge, priced(bills[0], issued.net_of(key) + change).unwrap_or_default());
        }
    }
    all
}

/// The amounts that the documents of some cycles have invoiced, sorted by cycle. They name no grant yet.
pub fn invoiced_amounts(documents: &[BillBody]) -> Vec<InvoicedDocument> {
    by_cycle_and_payer(documents.iter())
        .values()
        .filter_map(|documents| invoiced_to_payer(documents))
        .flatten()
        .collect()
}

fn invoiced_to_payer(documents: &[&BillBody]) -> Option<Vec<InvoicedDocument>> {
    let (notes, bills) = notes_and_bills(documents);
    let (bill, charges, credits) =
        (bills.first()?, Charges::of(&bills, &Balances::new())?, Credits::of(&bills, &notes)?);
    let (purchases, mut sums) = (charges.purchases(), BTreeMap::<_, (i128, i128)>::new());
    for (key, net) in charges.amounts.nets().filter(|(key, _)| !purchases.contains(key)) {
        let sum = sums.entry((&key.0.service, fee_of(key))).or_default();
        *sum = (sum.0 + net.max(0), sum.1 + credits.applied.net_of(key).clamp(0, net.max(0)));
    }

    // A fee that a prepayment has paid is invoiced too.
    sums.retain(|(_, fee), (amount, _)| fee.is_some() || MinorUnit::of(bill).clean(*amount) > 0);
    let entry = |((service, fee), (amount, credited)): ((&String, _), _)| {
        Some(InvoicedDocument {
            clause: String::new(),
            top_up: None,
            cycle: bill.cycle,
            payer: bill.payer.clone(),
            service: service.clone(),
            fee,
            amount: priced(bill, amount)?.to_string(),
            credited: priced(bill, credited).filter(|amount| *amount > Money::ZERO).map(|amount| amount.to_string()),
        })
    };
    sums.into_iter().map(entry).collect()
}

fn by_cycle_and_payer<'b>(
    documents: impl Iterator<Item = &'b BillBody>,
) -> BTreeMap<(CycleId, &'b AccountId), Vec<&'b BillBody>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    documents.for_each(|body| groups.entry((body.cycle, &body.payer)).or_default().push(body));
    groups
}

fn fee_of(key: &ChargeKey) -> Option<InvoicedFee> {
    let FeeName { sku, subscription, from, .. } = FeeName::of(key)?;
    Some(InvoicedFee { id: sku.to_owned(), subscription: subscription.to_owned(), from: from.to_owned() })
}
