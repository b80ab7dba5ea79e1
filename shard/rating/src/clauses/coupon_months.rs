//! Limits a coupon to its months of a fee. It belongs to the fee's first months, so a proration credit returns the
//! later days at their full price.

use std::collections::BTreeMap;

use reckoner_core::base::id::{AccountId, ClauseId};
use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::time::{DAY, Period, Timestamp};
use reckoner_core::pricing::anchor::months_after;
use reckoner_core::pricing::fee::CouponShare;
use reckoner_terms::balance::{BalanceKey, BalanceKind, escaped, unescaped};
use reckoner_terms::changes::invoiced::{SettledAmounts, plan_subscription};
use reckoner_terms::contract::{Clause, Mechanism};

use crate::body::bill::{Line, Source};
use crate::draft::{Draft, Terms};
use crate::open_items::amounts::scaled;
use crate::plans::paid_months::{MonthsEnd, PaidFees};

/// Ends the name of a balance that holds a [`CouponShare`]. Its period is the rest of the fee after the coupon.
const SUFFIX: &str = "/coupon";

/// The months of fees that a coupon covers in one cycle.
pub(super) struct CouponMonths<'e> {
    months: u32,
    fees: LimitedFees<'e>,
}

/// The fees of which a coupon covers only its months.
enum LimitedFees<'e> {
    /// All recurring fees, by subscription.
    Paid(BTreeMap<&'e ClauseId, MonthsEnd>),
    /// Without a recorded duration, only the fees of plans that were invoiced before the grant. The limit also holds
    /// for the fee that replaces an invoiced one, or an upgrade would get a whole year free.
    Invoiced(&'e SettledAmounts),
}

impl CouponMonths<'_> {
    /// The list price of an item's covered days, and of all its days.
    pub fn list_prices(&self, draft: &Draft<'_>, item: usize) -> (i128, i128) {
        let price: i128 = draft.charged(item).map(|line| line.amount.0).sum();
        let covered: i128 = draft.charged(item).map(|line| self.covered(draft, item, line)).sum();
        (covered.min(price), price)
    }

    /// The covered part of a `charge` with its credits in the same cycle, and the price of the whole charge for the
    /// average number of seats up to `end`.
    fn weights(&self, draft: &Draft<'_>, item: usize, charge: &Line, end: Timestamp) -> (i128, i128) {
        let Source::Fee { subscription, of, part: charged, .. } = &charge.source else { return (0, 0) };
        let (mut covered, mut whole) = (0, 0);
        for line in draft.charged(item) {
            let Source::Fee { subscription: id, of: period, part, .. } = &line.source else { continue };
            if (id, period) == (subscription, of) && charged.contains(part.from) {
                let days = length(&Period { until: part.until.min(end), ..*part }).max(0);
                let price = scaled(line.amount.0, length(charged), length(part));
                covered += self.covered(draft, item, line);
                whole += scaled(price, days, length(&Period { until: end, ..*charged }));
            }
        }
        (covered, whole)
    }

    /// The first day of a charge, which runs `from` a day, that the coupon no longer covers.
    fn end(&self, subscription: &ClauseId, from: Timestamp) -> Timestamp {
        let LimitedFees::Paid(ends) = &self.fees else { return months_after(from, self.months) };
        let Some(MonthsEnd { anchor, day }) = ends.get(subscription) else { return Timestamp::END };
        anchor.months_after(from, self.months).min(day.unwrap_or(Timestamp::END)).max(from)
    }

    /// The covered length of a charge that runs `from` a day of the period `of`. `None` if there is no limit.
    fn covered_length(
        &self,
        payer: &AccountId,
        subscription: &ClauseId,
        (of, from): (&Period, Timestamp),
    ) -> Option<i128> {
        let anchor = match &self.fees {
            LimitedFees::Paid(ends) => ends.get(subscription)?.anchor,
            LimitedFees::Invoiced(invoiced) => {
                let mut plans = invoiced.plan_fees(payer);
                let is_invoiced = plans.any(|(plan, _)| plan == plan_subscription(subscription.as_str()));
                return is_invoiced.then(|| months_of(of, self.months));
            }
        };
        let until = Some(self.end(subscription, from)).filter(|end| *end < of.until)?;
        let months = anchor.whole_months(&Period { from, until });
        Some(months_of(of, months) + length(&Period { from: anchor.months_after(from, months).max(from), until }))
    }

    /// The part of a line for covered days. A credit of the same cycle has the covered days of its charge.
    fn covered(&self, draft: &Draft<'_>, item: usize, line: &Line) -> i128 {
        let Source::Fee { subscription, of, part, .. } = &line.source else { return line.amount.0 };
        let start = |charge: &Line| match &charge.source {
            Source::Fee { subscription: id, of: period, part: days, .. } if (id, period) == (subscription, of) => {
                (charge.amount > Money::ZERO && days.from <= part.from).then_some(days.from)
            }
            _ => None,
        };
        let from = draft.charged(item).filter_map(start).max().unwrap_or(part.from);
        let Some(covered) = self.covered_length(draft.payer, subscription, (of, from)) else { return line.amount.0 };
        let passed = length(&Period { from, until: part.from });
        scaled(line.amount.0, (covered - passed).clamp(0, length(part)), length(part))
    }
}

impl<'a> Terms<'a> {
    /// `None` for a clause that covers all of each fee.
    pub(super) fn coupon_months(&self, clause: &Clause) -> Option<CouponMonths<'a>> {
        let (id, grants) = (clause.id.as_str(), &self.contract.invoiced);
        let Some(months) = grants.months(id) else {
            let fees = LimitedFees::Invoiced(&grants.of(id, self.cycle).first()?.invoiced);
            let months = match clause.mechanism {
                // Each cycle has its own amount.
                Mechanism::FixedDiscount(_) => 1,
                _ => clause.until?.ordinal().saturating_sub(clause.effective.ordinal()),
            };
            return Some(CouponMonths { months, fees });
        };
        let mut ends = self.paid_fees().ends(clause.effective, months);
        let Mechanism::FixedDiscount(fixed) = &clause.mechanism else {
            return Some(CouponMonths { months, fees: LimitedFees::Paid(ends) });
        };
        ends.values_mut().for_each(|end| end.day = None);
        Some(CouponMonths { months: self.months_of_discount(clause, fixed.amount), fees: LimitedFees::Paid(ends) })
    }

    /// How many times this cycle gets the monthly `amount` of a fixed discount.
    pub(super) fn months_of_discount(&self, clause: &Clause, amount: Money) -> u32 {
        let months = self.contract.invoiced.months(clause.id.as_str());
        months.map_or(1, |months| self.paid_fees().months_in(self.cycle, (clause.effective, months), amount))
    }

    fn paid_fees(&self) -> PaidFees<'a> {
        PaidFees::of(self.contract, self.catalogue, &self.hierarchy.calendar)
    }

    /// Records the shares of long fees that a coupon has just taken off. Any more than the price of its months is a
    /// discount on the whole fee. `None` on overflow.
    pub(super) fn note_coupon(&self, clause: &Clause, drafts: &mut [Draft<'_>]) -> Option<()> {
        let Some(coupon) = self.coupon_months(clause) else { return Some(()) };
        for draft in drafts {
            let mut shares = Vec::new();
            let is_of_coupon =
                |line: &&Line| matches!(&line.source, Source::Clause { clause: id, .. } if *id == clause.id);
            for discount in draft.lines.iter().filter(is_of_coupon) {
                let (item, taken) = (discount.item? as usize, -discount.amount.0);
                let (covered, price) = coupon.list_prices(draft, item);
                let at_list_price = scaled(taken, price, draft.net[item].0 + taken).min(covered);
                for charge in draft.charged(item).filter(|line| line.amount > Money::ZERO) {
                    let Source::Fee { subscription, part, .. } = &charge.source else { continue };
                    let rest = Period { from: coupon.end(subscription, part.from), until: part.until };
                    if rest.from < rest.until && coupon.covered(draft, item, charge) < charge.amount.0 {
                        let (of_fee, whole) = coupon.weights(draft, item, charge, rest.from);
                        let share = scaled(Rate::ONE.0, scaled(at_list_price, of_fee, covered), whole);
                        let share = if whole > 0 { share.clamp(0, Rate::ONE.0) } else { 0 };
                        let key = share_key(subscription, &clause.id, rest).of_payer(Some(draft.payer));
                        shares.extend((part.from < rest.from).then_some((key, Money(share))));
                    }
                }
            }
            shares.iter().try_for_each(|(key, share)| draft.draw(key, Money::ZERO, *share))?;
        }
        Some(())
    }
}

fn share_key(subscription: &ClauseId, coupon: &ClauseId, rest: Period) -> BalanceKey {
    let name = format!("{}/{}{SUFFIX}", escaped(subscription.as_str()), escaped(coupon.as_str()));
    BalanceKey { period: Some(rest), ..BalanceKey::new(BalanceKind::Tally, &name) }
}

/// The subscription and the coupon of a balance that holds a share.
pub fn coupon_of(key: &BalanceKey) -> Option<(String, String)> {
    let (subscription, coupon) =
        key.of.strip_suffix(SUFFIX).filter(|_| key.kind == BalanceKind::Tally)?.split_once('/')?;
    Some((unescaped(subscription), unescaped(coupon)))
}

/// The shares that earlier cycles have recorded for a subscription's fee.
pub(crate) fn coupon_shares(balances: &BTreeMap<BalanceKey, Money>, subscription: &ClauseId) -> Vec<CouponShare> {
    let first = BalanceKey::new(BalanceKind::Tally, &format!("{}/", escaped(subscription.as_str())));
    balances
        .range(&first..)
        .take_while(|(key, _)| key.kind == first.kind && key.of.starts_with(&*first.of))
        .filter(|(key, _)| key.of.ends_with(SUFFIX))
        .filter_map(|(key, share)| Some(CouponShare { rest: key.period?, share: Rate(share.0) }))
        .collect()
}

fn length(period: &Period) -> i128 {
    let [from, until] = [period.from, period.until].map(|Timestamp(at)| i128::from(at));
    until - from
}

/// The length of some months of a fee's period, where all months count alike.
fn months_of(period: &Period, months: u32) -> i128 {
    let count = (length(period) / i128::from(DAY) + 15) * 12 / 365;
    length(period) * i128::from(months) / count.max(1)
}
