//! Adds up what some bills of one payer and cycle ask in money for each charge. An automatic credit belongs to the
//! cycle that had its charge, so it is left out.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::money::{Money, Rate};
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use super::amounts::{Amounts, ByCharge, ChargeKey, MinorUnit, converted, divide, key_of};
use super::automatic_credit::AutomaticCredit;
use super::balances::{Balances, amount_of};
use super::fee_key::fee_key;
use crate::adjustments::already_refunded::ALREADY_REFUNDED;
use crate::adjustments::funders::GOES_BACK;
use crate::adjustments::paid_terms::{AT_RATE_OF_THEN, exchange_difference, taxes_of};
use crate::body::bill::{BillBody, Line, Source};
use crate::invoicing::cycle::post;
use crate::usage::attribute::prorata;

/// All amounts are in the currency of the payable, except for the postings.
#[derive(Default)]
pub(super) struct Charges {
    pub amounts: Amounts,
    /// The amount by which the payables exceed their lines.
    pub rounding: i128,
    pub postings: Balances,
    /// The credit notes of other cycles that were set off against automatic credits.
    pub set_off: i128,
    /// For each item of a fee, the list price of its charges.
    pub fees: BTreeMap<ChargeKey, ByCharge>,
    /// The part of each fee that credits, prepayments and fixed discounts have paid.
    pub funded: ByCharge,
    /// The charges that a subscription, a price or a commitment has, by the kind and the name of its balances.
    pub by_balance: BTreeMap<(BalanceKind, String), BTreeSet<ChargeKey>>,
    /// Charges that are a percentage of others.
    pub percentages: BTreeSet<ChargeKey>,
    /// The services with negative prices.
    pub payouts: BTreeSet<String>,
}

/// The lines of automatic credits.
#[derive(Default)]
struct ReturnLines {
    /// The item of each credit, by the kind and the name of its balance.
    items: BTreeMap<(BalanceKind, String), ChargeKey>,
    /// Credit notes and exchange differences that changed the credits.
    adjustments: Amounts,
}

impl Charges {
    /// `elsewhere` has the postings of other cycles.
    pub fn of(bills: &[&BillBody], elsewhere: &Balances) -> Option<Charges> {
        let (mut charges, mut returns) = (Charges::default(), ReturnLines::default());
        let Some(last) = bills.last() else { return Some(charges) };
        for bill in bills {
            charges.amounts.add_lines(bill, bill.rated_lines().iter(), 1)?;
            charges.rounding = charges.rounding.checked_add(bill.charged().0)?;
            for line in bill.rated_lines().iter().filter(|line| line.item.is_some() && line.stage != Stage::Tax) {
                charges.classify(bill, line, &mut returns)?;
            }
        }
        charges.rounding -= charges.amounts.gross();
        charges.postings = postings_of(bills);
        charges.leave_out_returns(last, &returns, elsewhere)?;

        for (item, funded) in std::mem::take(&mut charges.funded) {
            charges
                .funded
                .extend(charges.fees.get(&item).map(|fees| among_fees(&item, funded, fees)).unwrap_or_default());
        }
        for (item, fees) in &charges.fees {
            let nets = &mut charges.amounts.service(&item.0.service).charges;
            let adjustments = nets.remove(item).unwrap_or_default() - fees.values().sum::<i128>();
            nets.extend(fees.clone());
            among_fees(item, adjustments, fees)
                .into_iter()
                .for_each(|(key, part)| *nets.entry(key).or_default() += part);
        }
        Some(charges)
    }

    fn classify(&mut self, bill: &BillBody, line: &Line, returns: &mut ReturnLines) -> Option<()> {
        let (item, amount) = (key_of(bill.item(line)?), converted(bill, line.amount)?);
        let (name, charge, is_return) = match &line.source {
            Source::Fee { subscription, .. } => {
                let charge = fee_key(bill, line)?;
                if line.rate.is_some() {
                    *self.fees.entry(item.clone()).or_default().entry(charge.clone()).or_default() += amount;
                }
                ((BalanceKind::PaidAhead, subscription.to_string()), charge, line.rate.is_none())
            }
            Source::Price { price, .. } | Source::PricePart { price, .. } => {
                self.payouts.extend(line.rate.filter(|rate| *rate < Rate::ZERO).map(|_| item.0.service.clone()));
                let is_return = line.rate.is_none() && amount < 0 && item.0.account == bill.payer;
                ((BalanceKind::PoolPaid, price.to_string()), item.clone(), is_return)
            }
            Source::Clause { text, .. } if [ALREADY_REFUNDED, AT_RATE_OF_THEN].contains(&&**text) => {
                self.set_off += if **text == *ALREADY_REFUNDED { amount } else { 0 };
                returns.adjustments.add_net(&item, amount);
                return Some(());
            }
            Source::Clause { clause, .. } if line.stage == Stage::Shortfall => {
                ((BalanceKind::Shortfall, clause.to_string()), item.clone(), amount < 0)
            }
            Source::Clause { clause, .. } if line.stage == Stage::Fees => {
                self.percentages.extend(line.rate.map(|_| item.clone()));
                ((BalanceKind::Purchase, clause.to_string()), item.clone(), false)
            }
            Source::Clause { text, .. } if line.rate.is_none() && **text != *GOES_BACK => {
                *self.funded.entry(item).or_default() -= amount;
                return Some(());
            }
            _ => return Some(()),
        };
        if is_return {
            returns.items.entry(name.clone()).or_insert(item);
        }
        self.by_balance.entry(name).or_default().insert(charge);
        Some(())
    }

    /// A further bill merges the taxes of automatic credits with its own, so they are computed from the postings.
    fn leave_out_returns(&mut self, bill: &BillBody, returns: &ReturnLines, elsewhere: &Balances) -> Option<()> {
        let mut by_item: BTreeMap<&ChargeKey, Vec<(&BalanceKey, Money)>> = BTreeMap::new();
        for (key, change) in self.postings.iter().filter(|(_, change)| **change < Money::ZERO) {
            let item = returns.items.get(&(key.kind, key.of.to_string()));
            item.into_iter().for_each(|item| by_item.entry(item).or_default().push((key, -*change)));
        }
        let mut counted = Balances::new();
        for (item, payments) in by_item {
            let returned = payments.iter().map(|(_, amount)| converted(bill, *amount)).sum::<Option<i128>>()?;
            let in_money = |(key, amount): &(&BalanceKey, Money)| {
                let rest = after_set_off(key, amount.0, &self.postings, &mut counted);
                rest + exchange_difference(elsewhere, key, bill.exchange.as_ref(), Money(rest)).0
            };
            let weights = Vec::from_iter(payments.iter().map(in_money));
            let parts = prorata(returned - returns.adjustments.net_of(item), &weights);
            for (((key, _), part), weight) in payments.iter().zip(parts).zip(weights) {
                let (mut taxes, billed) = (taxes_of(elsewhere, key), &self.amounts.of(&item.0.service).taxes);
                taxes.retain(|tax| {
                    !tax.share.is_zero()
                        || billed
                            .iter()
                            .any(|(key, sum)| key.text == tax.text && key.rate == Some(tax.share) && sum.base < 0)
                });
                let exact = if !bill.rules().has_open_items() { part } else { converted(bill, Money(weight))? };
                // A correction of the charge's cycle can remove the exchange rate at which the credit was billed.
                let is_outdated = bill.rules().caps_returns && !MinorUnit::of(bill).is_rounding(exact - part);
                let exact = if is_outdated { part } else { exact };
                let credit = AutomaticCredit { bill, payment: key, exact, postings: &self.postings };
                self.amounts.add(&credit.with_taxes(&[(item.clone(), part)].into(), &taxes)?, 1);
                self.rounding += credit.net() - part;
            }
        }
        Some(())
    }

    /// The charges whose payment a balance records.
    pub fn of_balance(&self, key: &BalanceKey) -> impl Iterator<Item = &ChargeKey> + use<'_> {
        self.by_balance.get(&(key.kind, key.of.to_string())).into_iter().flatten()
    }

    /// The purchases of prepayments.
    pub fn purchases(&self) -> BTreeSet<&ChargeKey> {
        self.postings
            .keys()
            .filter(|key| key.kind == BalanceKind::Purchase)
            .flat_map(|key| self.of_balance(key))
            .collect()
    }
}

/// Divides an amount of an item among its `fees` by their list prices. It stays with the item if none is above zero.
pub(super) fn among_fees(item: &ChargeKey, amount: i128, fees: &ByCharge) -> ByCharge {
    let weights: ByCharge =
        fees.iter().filter(|(_, price)| **price > 0).map(|(key, price)| (key.clone(), *price)).collect();
    if weights.is_empty() { [(item.clone(), amount)].into() } else { divide(amount, &weights) }
}

/// The part of a payment's automatic credit that some `postings` have not set off against credit notes. Payments can
/// share a balance of credit notes, so `counted` has the amounts that others have taken.
pub(super) fn after_set_off(
    payment: &BalanceKey,
    mut amount: i128,
    postings: &Balances,
    counted: &mut Balances,
) -> i128 {
    for notes in [payment.credited(), payment.refunded()] {
        let (set_off, counted) = (-amount_of(postings, &notes).0, counted.entry(notes).or_default());
        let part = (set_off - counted.0).clamp(0, amount);
        (counted.0, amount) = (counted.0 + part, amount - part);
    }
    amount
}

pub(super) fn postings_of(documents: &[&BillBody]) -> Balances {
    let mut postings = Balances::new();
    documents
        .iter()
        .flat_map(|body| &body.balances)
        .for_each(|posting| post(&mut postings, &posting.key, posting.change));
    postings
}
