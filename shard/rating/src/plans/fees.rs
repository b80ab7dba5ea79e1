//! What is due without usage: the fees that a contract subscribes to, as lines of their own, and the series that stand
//! for a subscriber in a pool. How much of a fee is due lives in `pricing/fee.rs`. What was paid in advance comes back
//! by what was paid: that is noted in `payments.rs` and given back in `return_stage.rs`.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::account::tree::Account;
use reckoner_core::base::id::{AccountId, GroupName};
use reckoner_core::base::money::{Money, RATE_SCALE, Rate, SCALE};
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::catalogue::{MeterIndex, SkuIndex};
use reckoner_core::pricing::document::fee::{FeePeriod, Prorate};
use reckoner_core::pricing::fee::FeePart;
use reckoner_core::usage::series::SeriesKey;
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::contract::Contract;
use reckoner_terms::subscriptions::subscription::{ScheduledFee, Subscriber, Subscription};

use super::subscribed_fee::{SubscribedFee, Taker};
use crate::adjustments::refund::successor;
use crate::adjustments::returned::{EarlierPayment, ReturnedPart};
use crate::adjustments::tallies::Tallies;
use crate::body::bill::Source;
use crate::clauses::coupon_months::coupon_shares;
use crate::input::{FoldError, FoldInput};
use crate::usage::rating_input::IdleSeries;
use crate::usage::usage_stage::{ChargePart, ChargeReason, PricedSeries};

/// Who a subscriber is in this cycle. `None` where the hierarchy does not have it.
fn taker<'a>(input: &FoldInput<'a>, subscription: &'a Subscription) -> Option<Taker<'a>> {
    let entry = input.hierarchy.account(subscription.who.account())?;
    let payer = input.hierarchy.payer_at(entry, input.cycle);
    let group = match &subscription.who {
        Subscriber::Account(_) => input.hierarchy.group_at(entry, input.cycle),
        Subscriber::Group(_, group) => Some(group),
    };
    Some(Taker { entry, payer, group })
}

/// What of a fee is due of a subscription in this cycle. `None` on overflow.
fn due(
    input: &FoldInput<'_>,
    contract: &Contract,
    subscription: &Subscription,
    own: &ScheduledFee,
    entry: &Account,
) -> Option<Vec<FeePart>> {
    let holder = subscription.holder(input.catalogue, input.hierarchy).unwrap_or(entry);
    let mut spans = contract.spans_in(subscription, holder, input.hierarchy, input.cycle);
    if own.fee.period == FeePeriod::Once {
        spans.truncate(1);
    }
    let mut parts = Vec::new();
    let (cycle, by, is_last) = (input.period(), input.local_until(), input.is_last_cycle(Some(contract)));
    let coupons = coupon_shares(&input.balances, &subscription.id);
    for span in spans {
        let schedule = subscription.schedule(own, span);
        let mut of_span = own.fee.due_after_coupons(&cycle, own.quantity, (&schedule, &coupons), by, is_last)?;
        for part in of_span.iter_mut().filter(|part| was_billed_elsewhere(input, subscription, span, part)) {
            part.returned = None;
        }
        parts.extend(of_span.into_iter().filter(|part| part.returned.is_some() || !part.amount.is_zero()));
    }
    Some(parts)
}

/// Whether a proration credit is for a charge before the customer's first cycle. No bill here shows what was paid, so
/// the credit is a negative charge at the current price.
fn was_billed_elsewhere(input: &FoldInput<'_>, subscription: &Subscription, span: Span, part: &FeePart) -> bool {
    let is_of_period = |key: &BalanceKey| key.period.is_some_and(|period| period.until == part.of.until);
    part.returned.is_some()
        && input.rules.credits_fees_before_first_cycle
        && span.from.max(part.of.from) < input.hierarchy.calendar.start(input.hierarchy.first)
        && !BalanceKey::all_paid_ahead(&input.balances, subscription.id.as_str()).any(|(key, _)| is_of_period(key))
}

/// The days on which the clauses that a fee meets change.
struct ClauseDays {
    cycle: Period,
    /// Within the cycle, in order.
    bounds: Vec<Timestamp>,
}

impl ClauseDays {
    fn of(input: &FoldInput<'_>, contract: &Contract) -> ClauseDays {
        let spans = contract.clauses.iter().filter(|own| own.meets_fees_on_a_day()).flat_map(|own| &own.days);
        let (cycle, bounds) = (input.period(), spans.flat_map(|span| [span.from, span.end()]));
        ClauseDays { cycle, bounds: Vec::from_iter(bounds.filter(|at| cycle.contains(*at)).collect::<BTreeSet<_>>()) }
    }

    /// The time that stands for the first day of the cycle for which a period is charged. What comes back of that
    /// charge in the same cycle stays with it.
    fn time_of(&self, part: &FeePart, all: &[FeePart]) -> Timestamp {
        let charge =
            all.iter().rfind(|own| own.of == part.of && own.amount > Money::ZERO && own.part.from <= part.part.from);
        let first = charge.unwrap_or(part).part.from;
        self.bounds.iter().copied().rfind(|bound| *bound <= first).unwrap_or(self.cycle.from)
    }
}

/// Who paid how much for a period that a part comes back of. Who left and came again paid for each time: the latest
/// counts.
fn paid_for<'a>(
    input: &FoldInput<'a>,
    subscription: &Subscription,
    part: &FeePart,
    taker: &Taker<'a>,
) -> Vec<(EarlierPayment<'a>, Money)> {
    let began = |key: &BalanceKey| {
        let period = key.period.filter(|period| period.until == part.of.until && period.from <= part.part.from)?;
        Some(period.from)
    };
    let all = || BalanceKey::all_paid_ahead(&input.balances, subscription.id.as_str());
    let own = || all().filter(|(_, paid)| **paid > Money::ZERO);
    let latest = own().filter_map(|(key, _)| began(key)).max();
    let payer = |key: &BalanceKey| Some(&input.hierarchy.account(key.payer.as_ref()?)?.id);
    let own = own().filter(|(key, _)| latest.is_some() && began(key) == latest);
    let paid = |(key, amount): (&BalanceKey, &Money)| {
        let (payer, by) = (payer(key).unwrap_or(taker.payer), key.paid().and_then(|(_, by)| by));
        (EarlierPayment { payer, balance: key.clone(), by }, *amount)
    };
    own.map(paid).collect()
}

/// A series for each account and fee, and each account and SKU, that is subscribed to in the cycle.
pub(crate) fn idle_series<'a>(input: &FoldInput<'a>, contract: &'a Contract) -> Vec<IdleSeries<'a>> {
    let (catalogue, calendar, cycle) = (input.catalogue, &input.hierarchy.calendar, input.period());
    let mut idle_series: Vec<IdleSeries<'a>> = Vec::new();
    let (mut known, days) = (BTreeSet::new(), ClauseDays::of(input, contract));
    // Where a SKU's series are is looked for once.
    let mut indexes: BTreeMap<SkuIndex, Option<(MeterIndex, SeriesKey)>> = BTreeMap::new();
    for subscription in &contract.subscriptions {
        let Some(taker) = taker(input, subscription) else { continue };
        let account = &taker.entry.id;

        let (sku, reason, parts, times) = if let Some(own) = subscription.fee(catalogue, calendar) {
            let parts = due(input, contract, subscription, &own, taker.entry).unwrap_or_default();
            let times: Vec<Timestamp> = parts.iter().map(|part| days.time_of(part, &parts)).collect();
            (own.fee.sku, ChargeReason::Fee, parts, times)
        } else {
            let spans = contract.spans_in(subscription, taker.entry, input.hierarchy, input.cycle);
            let last = spans.iter().rev().find_map(|span| span.part_of(&cycle));
            let Some((sku, last)) = subscription.sku(catalogue).zip(last) else { continue };
            (sku, ChargeReason::Subscribed, Vec::new(), vec![Timestamp(last.until.0 - 1)])
        };
        let Some(&last) = times.last() else { continue };
        let Some((meter, index)) = indexes.entry(sku).or_insert_with(|| catalogue.series_of(sku, account)) else {
            continue;
        };

        // What comes back stands apart, so that no discount looks at it a second time.
        let back = parts.iter().filter(|part| part.returned.is_some());
        let back = back.flat_map(|part| match input.without_history {
            true => vec![taker.payer],
            false => {
                paid_for(input, subscription, part, &taker).into_iter().map(|(payment, _)| payment.payer).collect()
            }
        });
        let back = back.map(|payer| (ChargeReason::Returned, payer, last));

        // Several subscriptions to the same item share one series.
        for (reason, payer, at) in times.iter().map(|at| (reason, taker.payer, *at)).chain(back) {
            if known.insert((reason, sku, account, taker.group, payer, time_of(reason, at))) {
                let series = SeriesKey { account: account.clone(), dimensions: index.dimensions.clone() };
                idle_series.push(IdleSeries {
                    series,
                    sku,
                    meter: *meter,
                    payer,
                    group: taker.group,
                    reason,
                    at: Some(at),
                });
            }
        }
    }
    idle_series
}

/// When the series of prices whose limits are prorated are subscribed to, by their places.
pub(crate) fn spans(
    input: &FoldInput<'_>,
    contract: &Contract,
    used: &[PricedSeries<'_>],
) -> BTreeMap<usize, Vec<Span>> {
    let catalogue = input.catalogue;
    let prorates = |sku: SkuIndex| catalogue.price(catalogue.sku(sku).price).prorate_limits != Prorate::None;
    let mut known: BTreeMap<(SkuIndex, &AccountId, Option<&GroupName>), Vec<Span>> = BTreeMap::new();
    for subscription in &contract.subscriptions {
        let Some(sku) = subscription.sku(catalogue).filter(|sku| prorates(*sku)) else { continue };
        let Some(taker) = taker(input, subscription) else { continue };
        let spans = contract.spans_in(subscription, taker.entry, input.hierarchy, input.cycle);
        known.entry((sku, &taker.entry.id, taker.group)).or_default().extend(spans);
    }
    let subscribed = used.iter().enumerate().filter(|(_, used)| used.reason == ChargeReason::Subscribed);
    let spans = |used: &PricedSeries<'_>| known.get(&(used.sku, &used.series.account, used.group)).cloned();
    subscribed.filter_map(|(index, used)| Some((index, spans(used)?))).collect()
}

/// What fees make of a cycle.
#[derive(Default)]
pub(crate) struct Fees<'a> {
    /// Their lines, for the series that stand for them.
    pub charges: Vec<ChargePart>,
    /// What comes back of what was paid in advance.
    pub returned: Vec<ReturnedPart<'a>>,
    /// The quantity of each proration credit that is for only some of a fee's seats, by its series and its source.
    pub returned_seats: BTreeMap<(usize, Source), i128>,
}

/// The fees that are due in the cycle, and what comes back of what was paid in advance.
pub(crate) fn fees<'a>(
    input: &FoldInput<'a>,
    contract: &'a Contract,
    used: &[PricedSeries<'_>],
    tallies: &mut Tallies<'a>,
) -> Result<Fees<'a>, FoldError> {
    let stand = |used: &&PricedSeries<'_>| matches!(used.reason, ChargeReason::Fee | ChargeReason::Returned);
    let key = |used: &PricedSeries<'_>| {
        (
            used.reason,
            used.sku,
            used.series.account.clone(),
            used.group.cloned(),
            used.payer.clone(),
            time_of(used.reason, used.at),
        )
    };
    let series = used.iter().enumerate().filter(|(_, used)| stand(used)).map(|(index, used)| (key(used), index));
    let mut stage =
        FeeStage { input, tallies, series: series.collect(), given_back: BTreeMap::new(), fees: Fees::default() };
    let days = ClauseDays::of(input, contract);
    let overflow = |own: &Subscription| FoldError::Overflow { what: format!("the fee of subscription {}", own.id) };
    let mut all = Vec::new();
    for subscription in &contract.subscriptions {
        let fee = subscription.fee(input.catalogue, &input.hierarchy.calendar);
        let (Some(fee), Some(taker)) = (fee, taker(input, subscription)) else { continue };
        let parts = due(input, contract, subscription, &fee, taker.entry).ok_or_else(|| overflow(subscription))?;
        all.push(SubscribedFee { subscription, id: fee.id, fee: fee.fee, quantity: fee.quantity, taker, parts });
    }

    for of_plan in all.chunk_by(|one, next| one.plan().is_some() && one.plan() == next.plan()) {
        for own in of_plan {
            for part in &own.parts {
                let at = days.time_of(part, &own.parts);
                stage.add(own, part, at, of_plan).ok_or_else(|| overflow(own.subscription))?;
            }
        }
    }
    Ok(stage.fees)
}

/// Why a series stands for a fee, whose it is, and when.
type FeeSeries = (ChargeReason, SkuIndex, AccountId, Option<GroupName>, AccountId, Option<Timestamp>);

/// Charges of a fee that meet other clauses stand on series of their own.
fn time_of(reason: ChargeReason, at: Timestamp) -> Option<Timestamp> {
    (reason == ChargeReason::Fee).then_some(at)
}

/// Makes the parts of fees charges of the series that stand for them. Every step is `None` on overflow.
struct FeeStage<'s, 'a> {
    input: &'s FoldInput<'a>,
    /// Places among those used.
    series: BTreeMap<FeeSeries, usize>,
    /// What has come back of each payment in this cycle so far.
    given_back: BTreeMap<BalanceKey, Money>,
    fees: Fees<'a>,
    tallies: &'s mut Tallies<'a>,
}

impl<'a> FeeStage<'_, 'a> {
    fn add(
        &mut self,
        own: &SubscribedFee<'a>,
        part: &FeePart,
        at: Timestamp,
        of_plan: &[SubscribedFee<'a>],
    ) -> Option<()> {
        let (fee, subscription) = (own.id.clone(), own.subscription.id.clone());
        let source = Source::Fee { fee, subscription: subscription.clone(), of: part.of, part: part.part };
        let rounding = &self.input.catalogue.rounding;
        let unused = match &part.returned {
            Some(unused) if !self.input.without_history => unused,
            returned => {
                let reason = if returned.is_some() { ChargeReason::Returned } else { ChargeReason::Fee };
                let amount = rounding.of_line(part.amount)?;
                if let Some(item) = self.series_of(own, reason, own.taker.payer, at).filter(|_| !amount.is_zero()) {
                    // At most 10^21 in steps of 10^-12.
                    let rate = Some(Rate(own.fee.amount.0 * power_of_ten(RATE_SCALE - SCALE)));
                    let quantity = Some(if part.amount < Money::ZERO { -part.quantity.0 } else { part.quantity.0 });
                    self.fees.charges.push(ChargePart { item, source, quantity, rate, amount: amount.0, pool: None });
                }
                return Some(());
            }
        };

        // A share of what was paid, at whatever rate that was.
        let (mut charges, mut items) = (BTreeMap::new(), BTreeSet::new());
        for (payment, paid) in paid_for(self.input, own.subscription, part, &own.taker) {
            let given = self.given_back.entry(payment.balance.clone()).or_default();
            let amount = -rounding.of_line(-unused.of(paid.checked_sub(*given)?.max(Money::ZERO))?)?;
            *given = given.checked_add(amount)?;
            let item = self.series_of(own, ChargeReason::Returned, payment.payer, at);
            let (source, of) = (source.clone(), subscription.clone());
            items.extend(item);
            if !amount.is_zero() {
                let BalanceKey { period, payer, .. } = &payment.balance;
                charges.insert(BalanceKey::paid_ahead(of.as_str(), (*period)?, payer.as_ref()?, None), payment.payer);
            }
            let successor = own.plan().and_then(|_| successor(self.input, of_plan, part, (payment.payer, amount)));
            let plan = own.plan().filter(|_| self.input.rules.has_open_items());
            self.fees.returned.push(ReturnedPart { item, source, of, plan, payment, amount, successor });
        }
        if part.quantity < own.quantity && self.input.rules.has_open_items() {
            for item in items {
                *self.fees.returned_seats.entry((item, source.clone())).or_default() -= part.quantity.0;
            }
        }
        charges.iter().try_for_each(|(charge, payer)| self.tallies.take_back(charge, payer, |tally| unused.of(tally)))
    }

    fn series_of(
        &self,
        own: &SubscribedFee<'_>,
        reason: ChargeReason,
        payer: &AccountId,
        at: Timestamp,
    ) -> Option<usize> {
        let (account, group) = (own.taker.entry.id.clone(), own.taker.group.cloned());
        self.series.get(&(reason, own.fee.sku, account, group, payer.clone(), time_of(reason, at))).copied()
    }
}
