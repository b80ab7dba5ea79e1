//! Finds the days of a fee that a line changes, if the line does not show them.
//!
//! A discount that is granted after a fee was invoiced stands on a further bill, without the fee's line. A coupon
//! belongs to the fee's first months, and a proration credit returns those at their discounted price.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::{ClauseId, SkuId};
use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::time::{CycleId, DAY, Period, Timestamp};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_rating::body::bill::{BillBody, Line, LineKind, Source, drawn};
use reckoner_rating::body::codec::{body_hash, encode};
use reckoner_rating::coupon_of;

use crate::fee_time::FeeTime;

/// A part of a line's amount, with the days of a fee that it belongs to.
#[derive(Clone, Debug)]
pub struct FeeShare {
    pub subscription: ClauseId,
    pub fee: SkuId,
    /// The start of the fee's billing period.
    pub start: Timestamp,
    pub time: FeeTime,
    pub amount: i128,
}

/// The shares that stand for some lines of a bill, by line id.
pub type FeeShares = BTreeMap<u32, Vec<FeeShare>>;

/// A coupon on the first days of one charge.
struct Coupon {
    id: String,
    subscription: String,
    charged: Period,
    covered: Period,
    /// Its share of the whole charge.
    share: Rate,
}

/// Whether a bill has a discount that may belong to some days of a fee, or to a fee on an earlier bill of its cycle.
pub fn has_dated_discount(body: &BillBody) -> bool {
    let has_coupon = || {
        body.rules().dates_coupons_on_any_bill && body.balances.iter().any(|posting| coupon_of(&posting.key).is_some())
    };
    (body.difference.is_some() || has_coupon()) && body.rules().dates_fee_discounts && !discounts(body).is_empty()
}

/// The earlier cycles that may have charged a fee of several months which a bill credits.
pub fn credited_cycles(body: &BillBody) -> BTreeSet<CycleId> {
    let postings = body.balances.iter().filter(|posting| body.rules().dates_fee_discounts && !posting.before.is_zero());
    let paid = postings.filter_map(|posting| posting.key.ahead().and(posting.key.period));
    // A cycle that starts within a month has days of the next one.
    let months = paid.filter(|period| length(*period) > i128::from(31 * DAY)).map(|period| period.from.cycle());
    months.flat_map(|month| [month.previous(), month]).filter(|cycle| *cycle < body.cycle).collect()
}

/// `documents` are those of the bill's payer: of its own cycle if it [`has_dated_discount`], and of its
/// [`credited_cycles`].
pub fn fee_shares(body: &BillBody, documents: &[BillBody]) -> FeeShares {
    let hashes = body.difference.as_ref().map_or(&[][..], |difference| &difference.earlier);
    let of_cycle = documents.iter().filter(|other| other.cycle == body.cycle);
    let earlier = Vec::from_iter(of_cycle.filter(|other| hashes.contains(&body_hash(&encode(other)))).cloned());
    if body.is_void() {
        let mut shares = earlier.first().map(|voided| fee_shares(voided, documents)).unwrap_or_default();
        shares.values_mut().flatten().for_each(|share| share.amount = -share.amount);
        return shares;
    }
    let older = Vec::from_iter(documents.iter().filter(|other| other.cycle < body.cycle).cloned());
    let mut shares = credit_shares(body, &coupons(&older));
    if has_dated_discount(body) {
        shares.extend(discount_shares(body, &earlier));
    }
    shares
}

/// A further bill has the difference between two states of a discount, so its shares are the difference of theirs.
fn discount_shares(body: &BillBody, earlier: &[BillBody]) -> FeeShares {
    let all = [earlier, std::slice::from_ref(body)].concat();
    let (coupons_before, coupons_now) = (coupons(earlier), coupons(&all));
    let mut shares = FeeShares::new();
    for ((item, clause), lines) in discounts(body) {
        let item = &body.items[item as usize];
        let of_item = |bills: &[BillBody]| {
            let lines =
                bills.iter().flat_map(|bill| bill.rated_lines().iter().map(move |line| (bill.item(line), line)));
            let lines = lines
                .filter(|(other, _)| other.is_some_and(|other| other.sku == item.sku && other.series == item.series));
            Vec::from_iter(lines.map(|(_, line)| line.clone()))
        };
        let has_fee = |bills| of_item(bills).iter().any(|line| FeeTime::of_line(line).is_some());
        let is_coupon = coupons_before.iter().chain(&coupons_now).any(|coupon| coupon.id == clause.as_str());
        if is_coupon || !has_fee(std::slice::from_ref(body)) {
            let mut parts = divide_discount(clause, &of_item(&all), &coupons_now);
            let before = divide_discount(clause, &of_item(earlier), &coupons_before);
            parts.extend(before.into_iter().map(|share| FeeShare { amount: -share.amount, ..share }));
            if !parts.is_empty() {
                shares.extend(lines.into_iter().map(|id| (id, std::mem::take(&mut parts))));
            }
        }
    }
    shares
}

/// Divides a clause's discount among the fees in the `lines` of one item. A coupon takes its share of their first days,
/// and any more from their later days.
fn divide_discount(clause: &ClauseId, lines: &[Line], coupons: &[Coupon]) -> Vec<FeeShare> {
    let total: i128 = lines.iter().filter(|line| discount_clause(line) == Some(clause)).map(|line| line.amount.0).sum();
    let mut fees = Vec::from_iter(lines.iter().filter_map(FeeShare::of_line));
    // Credits for the fees of earlier cycles get no discount.
    let charges = fees.iter().filter(|fee| fee.amount > 0).map(|fee| (fee.subscription.clone(), fee.start));
    let charges = BTreeSet::from_iter(charges);
    fees.retain(|fee| charges.contains(&(fee.subscription.clone(), fee.start)));

    let (mut first, mut later) = (Vec::new(), Vec::new());
    for fee in fees {
        let Some(coupon) = coupons.iter().find(|coupon| coupon.id == clause.as_str() && coupon.is_for(&fee)) else {
            first.push(fee);
            continue;
        };
        let part = fee.time.part;
        first.extend(coupon.share_of(&fee));
        let rest = Period { from: part.from.max(coupon.covered.until), ..part };
        let (time, amount) = (FeeTime { part: rest, ..fee.time }, scaled(fee.amount, length(rest), length(part)));
        later.extend((rest.from < rest.until).then_some(FeeShare { time, amount, ..fee }));
    }

    let sum = |shares: &[FeeShare]| shares.iter().map(|share| share.amount).sum::<i128>();
    let on_first = if sum(&later) > 0 { total.max(-sum(&first)) } else { total };
    let divide = |(amount, shares): (i128, Vec<FeeShare>)| {
        let whole = sum(&shares);
        shares.into_iter().map(move |share| FeeShare { amount: scaled(amount, share.amount, whole), ..share })
    };
    let shares = [(on_first, first), (total - on_first, later)].into_iter().flat_map(divide);
    shares.filter(|share| share.amount != 0).collect()
}

/// A credit for some days of a coupon is a credit at the full price, less the coupon's part of those days.
fn credit_shares(body: &BillBody, coupons: &[Coupon]) -> FeeShares {
    let split = |line: &Line| {
        let credit = FeeShare::of_line(line)?;
        let coupons = Vec::from_iter(coupons.iter().filter(|coupon| coupon.is_for(&credit)));
        let days = length(credit.time.part);
        let paid_days = days - coupons.iter().map(|coupon| coupon.free_time(credit.time.part)).sum::<i128>();
        if paid_days <= 0 || paid_days == days {
            return None;
        }
        let full = FeeShare { amount: scaled(credit.amount, days, paid_days), ..credit };
        let returned = coupons.iter().filter_map(|coupon| coupon.share_of(&full));
        let returned = returned.map(|share| FeeShare { amount: -share.amount, ..share });
        Some((line.id, returned.chain([full.clone()]).collect()))
    };
    body.rated_lines().iter().filter_map(split).collect()
}

impl FeeShare {
    fn of_line(line: &Line) -> Option<FeeShare> {
        let Source::Fee { fee, subscription, of, .. } = &line.source else { return None };
        let (subscription, fee, time) = (subscription.clone(), fee.clone(), FeeTime::of_line(line)?);
        Some(FeeShare { subscription, fee, start: of.from, time, amount: line.amount.0 })
    }
}

impl Coupon {
    fn is_for(&self, fee: &FeeShare) -> bool {
        self.subscription == fee.subscription.as_str() && self.charged.until == fee.time.whole.until
    }

    fn overlap(&self, period: Period) -> Period {
        Period { from: period.from.max(self.covered.from), until: period.until.min(self.covered.until) }
    }

    /// The time at the full price that is worth as much as the coupon takes off a period.
    fn free_time(&self, period: Period) -> i128 {
        let whole = scaled(length(self.charged), self.share.0, Rate::ONE.0);
        scaled(whole, length(self.overlap(period)).max(0), length(self.covered))
    }

    /// The part that the coupon takes of a fee at the full price.
    fn share_of(&self, fee: &FeeShare) -> Option<FeeShare> {
        let time = FeeTime { part: self.overlap(fee.time.part), whole: self.covered };
        let amount = scaled(fee.amount, self.free_time(fee.time.part), length(fee.time.part));
        (amount != 0).then(|| FeeShare { time, amount, ..fee.clone() })
    }
}

/// The coupons whose months some bills have recorded.
fn coupons(bills: &[BillBody]) -> Vec<Coupon> {
    let lines = || bills.iter().filter(|bill| bill.refund.is_none()).flat_map(BillBody::rated_lines);
    let coupon = |(key, share): (_, Money)| {
        let ((subscription, id), rest) = (coupon_of(&key).filter(|_| !share.is_zero())?, key.period?);
        let charges = lines()
            .filter_map(FeeShare::of_line)
            .filter(|fee| fee.amount > 0 && fee.subscription.as_str() == subscription);
        let parts = charges.map(|charge| charge.time.part);
        let charged = parts.filter(|part| part.until == rest.until && part.from < rest.from).max()?;
        Some(Coupon {
            id,
            subscription,
            charged,
            covered: Period { until: rest.from, ..charged },
            share: Rate(share.0),
        })
    };
    drawn(bills, |_| true).into_iter().filter_map(coupon).collect()
}

/// The ids of a bill's discount lines by item and clause, except for items whose usage is on the bill.
fn discounts(body: &BillBody) -> BTreeMap<(u32, &ClauseId), Vec<u32>> {
    let usage = body.rated_lines().iter().filter(|line| line.kind() == LineKind::Usage);
    let (used, mut all) = (BTreeSet::from_iter(usage.map(|line| line.item)), BTreeMap::<_, Vec<u32>>::new());
    for line in body.rated_lines().iter().filter(|line| !used.contains(&line.item)) {
        if let Some(key) = line.item.zip(discount_clause(line)) {
            all.entry(key).or_default().push(line.id);
        }
    }
    all
}

fn discount_clause(line: &Line) -> Option<&ClauseId> {
    let Source::Clause { clause, .. } = &line.source else { return None };
    matches!(line.kind(), LineKind::Discount | LineKind::Surcharge).then_some(clause)
}

fn length(period: Period) -> i128 {
    i128::from(period.until.0) - i128::from(period.from.0)
}

/// Zero unless `whole` is positive.
fn scaled(amount: i128, part: i128, whole: i128) -> i128 {
    (whole > 0).then(|| multiply_divide(amount, part, whole, Rounding::HalfUp)).flatten().unwrap_or_default()
}
