//! Keeps a fee from earning anything after its service has ended.
//!
//! A proration credit cancels the fee's price in the later months, but not the shares that credit notes and credits
//! have there, nor those of a discount for some of its months. Those move to the month in which the service ended.

use std::collections::BTreeMap;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, Period, SECOND, Timestamp};
use reckoner_core::base::wide::Rounding;
use reckoner_ledger::revenue::FeeTime;
use reckoner_rating::body::bill::Source;
use reckoner_sdk::error::Error;

use super::pieces::{FeePeriod, fee_times, pieces, spread};
use super::revenue::{RevenueShare, is_income, monthly_prices};
use crate::invoice::issued::Invoice;
use crate::invoice::summary::{SumKind, voided_bill};

/// A month's price counts as cancelled if less than one part in so many is left.
const CANCELLED_PARTS: i128 = 200;

/// The fee periods of some payers' bills, by customer, payer, currency, subscription, fee and start.
#[derive(Default)]
pub(super) struct EndedFees(BTreeMap<([String; 4], Currency, Timestamp), FeeAccount>);

#[derive(Default)]
struct FeeAccount {
    /// The net price of each month, and the largest amount that was charged or credited for it.
    prices: BTreeMap<CycleId, (i128, i128)>,
    /// The months in which reductions of the price start.
    ends: Vec<CycleId>,
    /// The shares of all bills so far.
    shares: BTreeMap<(SumKind, CycleId), i128>,
    /// The corrections that earlier bills have made.
    corrections: BTreeMap<(SumKind, CycleId), i128>,
    lines: Vec<FeeLine>,
    /// The recurring revenue of all bills so far, and the part of it that corrections have removed.
    recurring: BTreeMap<CycleId, (i128, i128)>,
}

/// A charge or a proration credit. A credit for all seats has no quantity.
struct FeeLine {
    time: FeeTime,
    quantity: Option<i128>,
    amount: i128,
}

/// The amounts that a bill adds to its own.
#[derive(Default)]
pub(super) struct Corrections<'i> {
    /// They add up to zero.
    pub shares: Vec<RevenueShare<'i>>,
    pub recurring: Vec<(&'i str, CycleId, Money)>,
}

/// Whether a bill, or the bill that it credits, has a fee for more than one month.
pub(super) fn has_long_fee(invoice: &Invoice) -> bool {
    fee_times(invoice).any(|time| time.whole.until > time.whole.from.cycle().end())
        || invoice.refunds.as_deref().is_some_and(has_long_fee)
}

impl EndedFees {
    /// Takes in a payer's bills in the order of their issue.
    pub fn corrections<'i>(&mut self, invoice: &'i Invoice) -> Result<Corrections<'i>, Error> {
        let (bill, sign) = voided_bill(invoice).map_or((invoice, 1), |voided| (voided, -1));
        let (currency, mut by_period) = (bill.body.currency, BTreeMap::<(FeePeriod<'i>, &str), FeeAccount>::new());
        for piece in pieces(bill).into_iter().filter(|piece| is_income(&piece.kind)) {
            let Some((period, time)) = piece.fee else { continue };
            let account = by_period.entry((period, piece.service)).or_default();
            for (month, amount) in spread(bill.converted(Money(piece.amount))?.0, time) {
                *account.shares.entry((piece.kind.clone(), month)).or_default() += amount;
                account.prices.entry(month).or_default().0 += if piece.is_price { amount } else { 0 };
            }
            account.ends.extend((piece.is_price && piece.amount < 0).then(|| time.part.from.cycle()));
            for (month, price) in monthly_prices(bill, &piece)? {
                account.recurring.entry(month).or_default().0 += price.0;
            }
        }
        for line in
            bill.body.lines.iter().filter(|line| line.quantity.is_some() || bill.body.rules().dates_fee_discounts)
        {
            let (Source::Fee { fee, subscription, of, .. }, Some(item)) = (&line.source, bill.body.item(line)) else {
                continue;
            };
            let key = ((subscription.as_str(), fee.as_str(), of.from), item.series.service.as_str());
            if let Some((account, time)) = by_period.get_mut(&key).zip(FeeTime::of_line(line)) {
                let quantity = line.quantity.map(|quantity| sign * quantity.0);
                account.lines.push(FeeLine { time, quantity, amount: sign * line.amount.0 });
            }
        }

        let mut all = Corrections::default();
        for (((subscription, fee, start), service), change) in by_period {
            let names = [bill.body.root.as_str(), bill.body.payer.as_str(), subscription, fee].map(str::to_owned);
            let account = self.0.entry((names, currency, start)).or_default();
            account.add(change, sign, currency);
            let share =
                |((kind, month), amount)| RevenueShare { kind, service, month, amount: Money(amount), currency };
            all.shares.extend(account.correct().into_iter().filter(|(_, amount)| *amount != 0).map(share));
            all.recurring.extend(account.correct_recurring().into_iter().map(|(month, sum)| (service, month, sum)));
        }
        Ok(all)
    }
}

impl FeeAccount {
    fn add(&mut self, change: FeeAccount, sign: i128, currency: Currency) {
        for (month, (amount, _)) in change.prices {
            let (net, largest) = self.prices.entry(month).or_default();
            (*net, *largest) = (*net + sign * amount, amount.abs().max(*largest));
        }
        for (key, amount) in change.shares {
            let rounded = Money(amount).round(currency.minor_unit() as i32, Rounding::HalfUp).unwrap_or_default();
            *self.shares.entry(key).or_default() += sign * rounded.0;
        }
        for (month, (amount, _)) in change.recurring {
            self.recurring.entry(month).or_default().0 += sign * amount;
        }
        self.ends.extend(change.ends);
        self.lines.extend(change.lines);
    }

    /// Whether every seat was credited for all of the fee's time within a period.
    fn has_no_seats(&self, period: Period) -> bool {
        let overlap =
            |other: Period| i128::from((period.until.min(other.until).0 - period.from.max(other.from).0).max(0));
        let lines = || self.lines.iter().filter(|line| line.time.part.overlaps(&period));
        let of_all_seats =
            lines().filter(|line| line.quantity.is_none() && overlap(line.time.part) == overlap(line.time.whole));
        // Whole seconds keep the products in range.
        let seconds = |line: &FeeLine| (overlap(line.time.part) as u128).div_ceil(SECOND as u128) as i128;
        let seat_time: i128 = lines().filter_map(|line| Some(line.quantity? * seconds(line))).sum();
        of_all_seats.map(|line| line.amount).sum::<i128>() < 0 || seat_time == 0 && lines().next().is_some()
    }

    /// Removes the recurring revenue of months that end without seats. Returns the change.
    fn correct_recurring(&mut self) -> Vec<(CycleId, Money)> {
        let mut recurring = std::mem::take(&mut self.recurring);
        let changes = recurring.iter_mut().filter_map(|(month, (amount, removed))| {
            let last_second = Period { from: Timestamp(month.end().0 - SECOND), until: month.end() };
            let before = std::mem::replace(removed, if self.has_no_seats(last_second) { *amount } else { 0 });
            (before != *removed).then_some((*month, Money(before - *removed)))
        });
        let changes = changes.collect();
        self.recurring = recurring;
        changes
    }

    /// Returns the change of the corrections.
    fn correct(&mut self) -> BTreeMap<(SumKind, CycleId), i128> {
        let mut corrections = BTreeMap::<_, i128>::new();
        for ((kind, month), amount) in &self.shares {
            let is_cancelled =
                self.prices.get(month).is_some_and(|(net, largest)| net.abs() < largest / CANCELLED_PARTS)
                    || self.has_no_seats(month.period());
            if let Some(end) = self.ends.iter().filter(|end| is_cancelled && *end < month).max() {
                *corrections.entry((kind.clone(), *month)).or_default() -= amount;
                *corrections.entry((kind.clone(), *end)).or_default() += amount;
            }
        }
        let mut change = corrections.clone();
        for (key, amount) in std::mem::replace(&mut self.corrections, corrections) {
            *change.entry(key).or_default() -= amount;
        }
        change
    }
}
