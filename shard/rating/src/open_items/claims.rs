//! Claims: the payments that other cycles can credit automatically. They are fees in advance, charges under annual
//! tiers, and commitment shortfalls. Balances connect them with those cycles in both directions.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::time::Period;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use super::amounts::{Amounts, ByCharge, ChargeKey, MinorUnit, converted, divide, priced, scaled};
use super::automatic_credit::AutomaticCredit;
use super::balances::{Balances, amount_of};
use super::charges::{Charges, after_set_off};
use super::fee_key::{FeeName, item_key};
use crate::adjustments::paid_terms::taxes_of;
use crate::body::bill::BillBody;

pub(super) struct Claim {
    pub key: BalanceKey,
    /// The payment's part of its own charges, and then of the percentage fees that come back with it.
    pub parts: [ByCharge; 2],
}

impl Claim {
    fn all_parts(&self) -> impl Iterator<Item = (&ChargeKey, &i128)> {
        self.parts.iter().flatten()
    }
}

/// The claims among some charges, in the order in which a credit note takes them.
pub(super) fn claims_of(charges: &Charges, bill: &BillBody) -> Option<Vec<Claim>> {
    let mut unclaimed: ByCharge = charges.amounts.nets().map(|(key, net)| (key.clone(), net)).collect();
    let mut take = |rest: &mut i128, keys: &mut dyn Iterator<Item = &ChargeKey>| {
        let weights: ByCharge =
            keys.filter_map(|key| Some((key.clone(), *unclaimed.get(key).filter(|net| **net > 0)?))).collect();
        let parts = divide((*rest).min(weights.values().sum()), &weights);
        parts.iter().for_each(|(key, part)| *unclaimed.entry(key.clone()).or_default() -= part);
        *rest -= parts.values().sum::<i128>();
        parts
    };

    let (mut claims, mut rests) = (Vec::new(), Vec::new());
    for (key, paid) in charges.postings.iter().filter(|(key, paid)| key.charged_in().is_some() && paid.0 > 0) {
        let mut rest = converted(bill, *paid)?;
        let direct = take(&mut rest, &mut charges.of_balance(key).filter(|charge| is_paid_until(charge, key)));
        claims.push(Claim { key: key.clone(), parts: [direct, ByCharge::new()] });
        rests.push(rest);
    }
    for (claim, mut rest) in claims.iter_mut().zip(rests).filter(|(_, rest)| MinorUnit::of(bill).clean(*rest) > 0) {
        claim.parts[1] = take(&mut rest, &mut charges.percentages.iter());
        // A discount for some days can favour one subscription to a fee, which the sums of its item do not show.
        let same_fee = claim.parts[0].keys().filter_map(|charge| charges.fees.get(&item_key(charge)));
        let shared = take(&mut rest, &mut same_fee.flat_map(ByCharge::keys));
        claim.parts[1].extend(shared);
    }
    Some(claims)
}

fn is_paid_until(charge: &ChargeKey, key: &BalanceKey) -> bool {
    FeeName::of(charge).zip(key.period).is_none_or(|(fee, period)| fee.until == period.until.date().to_string())
}

/// The amounts that other cycles have paid back in money. If a payment is lower than `before`, they will be corrected
/// to the same share of it. That share counts all funders, because an open cycle may have seen another split.
pub(super) fn returned(
    (charges, claims): (&Charges, &[Claim]),
    bill: &BillBody,
    (elsewhere, before): (&Balances, &Balances),
) -> Option<Amounts> {
    let (mut all, mut counted) = (transferred(charges, bill)?, Balances::new());
    let totals = LazyCell::new(|| [elsewhere, before].map(with_all_funders));
    for claim @ Claim { key, .. } in claims {
        let (paid, paid_before) = (amount_of(&charges.postings, key).0, amount_of(before, key).0);
        let mut amount = (-amount_of(elsewhere, key).0).clamp(0, paid);
        if amount > 0 && paid < paid_before {
            let total = |sums: &BTreeMap<_, i128>| sums.get(&paid_charge(key)?).copied();
            let (returned, whole) =
                total(&totals[0]).zip(total(&totals[1])).unwrap_or((amount_of(elsewhere, key).0, paid_before));
            amount = scaled(-returned, paid, whole).clamp(0, amount);
        }
        // Credits that will be corrected will also be rounded again.
        let postings = if amount == -amount_of(elsewhere, key).0 { elsewhere } else { &Balances::new() };
        let amount = after_set_off(key, amount, elsewhere, &mut counted);
        if amount > 0 {
            let weights = claim.all_parts().map(|(charge, part)| (charge.clone(), *part)).collect();
            let credit = AutomaticCredit { bill, payment: key, exact: converted(bill, Money(amount))?, postings };
            let (nets, mut taxes) = (divide(credit.net(), &weights), taxes_of(&charges.postings, key));
            taxes.retain(|tax| !tax.share.is_zero());
            all.add(&with_zero_rates(credit.with_taxes(&nets, &taxes)?, &charges.amounts), 1);
        }
    }
    Some(all)
}

/// The subscription or the price, the period and the payer of a payment.
type PaidCharge<'k> = (String, Period, &'k AccountId);

fn paid_charge(key: &BalanceKey) -> Option<PaidCharge<'_>> {
    Some((key.paid()?.0, key.period?, key.payer.as_ref()?))
}

/// Adds up the payments for each charge, in money and by its funders.
fn with_all_funders(postings: &Balances) -> BTreeMap<PaidCharge<'_>, i128> {
    let mut sums = BTreeMap::new();
    for (charge, amount) in postings.iter().filter_map(|(key, amount)| Some((paid_charge(key)?, amount))) {
        *sums.entry(charge).or_default() += amount.0;
    }
    sums
}

/// Balances do not record a tax rate of 0, but its taxable amount falls too.
fn with_zero_rates(mut returned: Amounts, charged: &Amounts) -> Amounts {
    for (name, service) in returned.0.iter_mut().filter(|(_, service)| service.taxes.is_empty()) {
        for (key, tax) in charged.of(name).taxes.iter().filter(|(key, _)| key.rate == Some(Rate::ZERO)) {
            service.taxes.entry(key.clone()).or_default().base = service.net().min(tax.base);
        }
    }
    returned
}

/// The credit notes that machine version 2 has transferred to the cycle's fees. No line shows them.
fn transferred(charges: &Charges, bill: &BillBody) -> Option<Amounts> {
    let mut all = Amounts::default();
    for (key, amount) in charges.postings.iter().filter(|(key, amount)| key.is_shared_refund() && amount.0 > 0) {
        let is_successor = |(charge, net): &(&ChargeKey, i128)| {
            *net > 0 && FeeName::of(charge).is_some() && is_paid_until(charge, key)
        };
        let weights = charges.amounts.nets().filter(is_successor).map(|(charge, net)| (charge.clone(), net)).collect();
        divide(converted(bill, *amount)?, &weights).iter().for_each(|(charge, part)| all.add_net(charge, *part));
    }
    for (name, service) in &mut all.0 {
        *service = charges.amounts.of(name).taxed(service.charges.clone(), &[], MinorUnit::of(bill));
    }
    Some(all)
}

/// The postings that tell other cycles how much of each claim is `credited`, given those that are already `posted`.
/// `of_notes` are the postings of the cycle's credit notes alone. Balances that need no change have a zero.
pub(super) fn credit_postings(
    claims: &[Claim],
    credited: &Amounts,
    bill: &BillBody,
    (posted, mut of_notes): (&Balances, Balances),
) -> Option<Balances> {
    let is_of_claim = |(key, amount): &(&BalanceKey, &Money)| {
        key.kind == BalanceKind::Refunded
            && key.payer.is_some()
            && !key.is_shared_refund()
            && (amount.0 > 0 || of_notes.contains_key(key))
    };
    let mut changes: Balances = posted
        .iter()
        .chain(&of_notes)
        .filter(is_of_claim)
        .map(|(key, _)| (key.clone(), -amount_of(posted, key)))
        .collect();
    let mut unassigned = credited.clone();
    for claim in claims {
        let mut sum = 0;
        for (charge, part) in claim.all_parts() {
            let part = unassigned.net_of(charge).clamp(0, *part);
            unassigned.add_net(charge, -part);
            sum += part;
        }
        let (key, mut wanted) = (claim.key.credited(), priced(bill, sum)?.0);
        // Credit notes of older releases were posted for several claims together.
        if let Some(shared) = of_notes.get_mut(&claim.key.refunded()).filter(|_| key != claim.key.refunded()) {
            let part = shared.0.clamp(0, wanted);
            (shared.0, wanted) = (shared.0 - part, wanted - part);
        }
        let change = Money(wanted - amount_of(posted, &key).0);
        let is_visible = MinorUnit::of(bill).is_reached_by(converted(bill, change)?.abs());
        changes.insert(key, if is_visible { change } else { Money::ZERO });
    }
    Some(changes)
}
