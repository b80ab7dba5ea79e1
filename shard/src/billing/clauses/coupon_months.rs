//! Coupons that are granted after a long fee was invoiced. Such a coupon belongs to the first months of the fee, so a
//! proration credit returns the later days at their full price.

use std::collections::BTreeMap;

use crate::base::id::ClauseId;
use crate::base::money::{Money, Rate};
use crate::base::time::{DAY, Period, Timestamp};
use crate::billing::body::bill::{Line, Source};
use crate::billing::draft::{Draft, Terms};
use crate::billing::open_items::amounts::scaled;
use crate::contract::balance::{BalanceKey, BalanceKind, escaped, unescaped};
use crate::contract::invoiced::{EarlierInvoices, plan_subscription};
use crate::contract::terms::{Clause, Mechanism};
use crate::pricing::anchor::months_after;
use crate::pricing::fee::CouponShare;

/// Ends the name of a balance that holds a [`CouponShare`]. Its period is the rest of the fee after the coupon.
const SUFFIX: &str = "/coupon";

/// The months of invoiced fees that a coupon covers on one bill.
pub(super) struct CouponMonths<'e> {
    /// `None` for a percentage without an end.
    months: Option<u32>,
    /// The limit also holds for the fee that replaces an invoiced one, or an upgrade would get a whole year free.
    subscriptions: Vec<&'e str>,
}

impl<'e> CouponMonths<'e> {
    pub fn of(clause: &Clause, earlier: &'e EarlierInvoices, draft: &Draft<'_>) -> CouponMonths<'e> {
        let months = match clause.mechanism {
            // Each cycle has its own amount.
            Mechanism::FixedDiscount(_) => Some(1),
            _ => clause.until.map(|until| until.ordinal().saturating_sub(clause.effective.ordinal())),
        };
        CouponMonths { months, subscriptions: earlier.invoiced.plan_fees(draft.payer).map(|(plan, _)| plan).collect() }
    }

    /// The list price of an item's covered days, and of all its days.
    pub fn list_prices(&self, draft: &Draft<'_>, item: usize) -> (i128, i128) {
        let price: i128 = draft.charged(item).map(|line| line.amount.0).sum();
        let covered: i128 = draft.charged(item).map(|line| self.covered(line, draft.charged(item))).sum();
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
                covered += self.covered(line, draft.charged(item));
                whole += scaled(price, days, length(&Period { until: end, ..*charged }));
            }
        }
        (covered, whole)
    }

    /// The part of a line for covered days. A credit of the same cycle has the covered days of its charge.
    fn covered<'l>(&self, line: &Line, of_item: impl Iterator<Item = &'l Line>) -> i128 {
        let (Source::Fee { subscription, of, part, .. }, Some(months)) = (&line.source, self.months) else {
            return line.amount.0;
        };
        if !self.subscriptions.contains(&plan_subscription(subscription.as_str())) {
            return line.amount.0;
        }
        let start = |charge: &Line| match &charge.source {
            Source::Fee { subscription: id, of: period, part: days, .. } if (id, period) == (subscription, of) => {
                (charge.amount > Money::ZERO && days.from <= part.from).then_some(days.from)
            }
            _ => None,
        };
        let passed = length(&Period { from: of_item.filter_map(start).max().unwrap_or(part.from), until: part.from });
        scaled(line.amount.0, (months_of(of, months) - passed).clamp(0, length(part)), length(part))
    }
}

impl Terms<'_> {
    /// Records the shares of long fees that a coupon has just taken off. Any more than the price of its months is a
    /// discount on the whole fee. `None` on overflow.
    pub(super) fn note_coupon(&self, clause: &Clause, drafts: &mut [Draft<'_>]) -> Option<()> {
        let Some(earlier) = self.contract.invoiced.of(clause.id.as_str(), self.cycle).first() else { return Some(()) };
        for draft in drafts {
            let (coupon, mut shares) = (CouponMonths::of(clause, earlier, draft), Vec::new());
            let Some(months) = coupon.months else { break };
            let is_of_coupon =
                |line: &&Line| matches!(&line.source, Source::Clause { clause: id, .. } if *id == clause.id);
            for discount in draft.lines.iter().filter(is_of_coupon) {
                let (item, taken) = (discount.item? as usize, -discount.amount.0);
                let (covered, price) = coupon.list_prices(draft, item);
                let at_list_price = scaled(taken, price, draft.net[item].0 + taken).min(covered);
                for charge in draft.charged(item).filter(|line| line.amount > Money::ZERO) {
                    let Source::Fee { subscription, part, .. } = &charge.source else { continue };
                    let rest = Period { from: months_after(part.from, months), until: part.until };
                    if rest.from < rest.until && coupon.covered(charge, draft.charged(item)) < charge.amount.0 {
                        let (of_fee, whole) = coupon.weights(draft, item, charge, rest.from);
                        let share = scaled(Rate::ONE.0, scaled(at_list_price, of_fee, covered), whole);
                        let share = if whole > 0 { share.clamp(0, Rate::ONE.0) } else { 0 };
                        shares.push((
                            share_key(subscription, &clause.id, rest).of_payer(Some(draft.payer)),
                            Money(share),
                        ));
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
pub(crate) fn coupon_of(key: &BalanceKey) -> Option<(String, String)> {
    let (subscription, coupon) =
        key.of.strip_suffix(SUFFIX).filter(|_| key.kind == BalanceKind::Tally)?.split_once('/')?;
    Some((unescaped(subscription), unescaped(coupon)))
}

/// The shares that earlier cycles have recorded for a subscription's fee.
pub(in crate::billing) fn coupon_shares(
    balances: &BTreeMap<BalanceKey, Money>,
    subscription: &ClauseId,
) -> Vec<CouponShare> {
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
