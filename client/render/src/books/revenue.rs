//! Divides the revenue of one bill among the months of its service periods.

use std::collections::BTreeMap;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, DAY, Period, Timestamp};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_ledger::revenue::{BREAKAGE_SERVICE, FeeTime};
use reckoner_rating::body::bill::Source;
use reckoner_rating::invoicing::kind::Kind;
use reckoner_sdk::error::Error;

use super::pieces::{Piece, fee_times, pieces, spread};
use crate::export::journal::{BillPostings, bill_postings};
use crate::export::prepayments::breakage;
use crate::invoice::issued::Invoice;
use crate::invoice::summary::{SumKind, voided_bill};

/// The average length of a month.
const MONTH: i64 = 365 * DAY / 12 + DAY / 48;

/// The part of a bill's income that one service earns in one month, in whole minor units.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevenueShare<'i> {
    /// Selects the income account.
    pub kind: SumKind,
    pub service: &'i str,
    pub month: CycleId,
    pub amount: Money,
    pub currency: Currency,
}

/// The shares of a bill. Those of each income account add up exactly to the bill's posting on it.
pub fn revenue_shares(invoice: &Invoice) -> Result<Vec<RevenueShare<'_>>, Error> {
    shares_of(invoice, &bill_postings(invoice)?)
}

pub(super) fn shares_of<'i>(invoice: &'i Invoice, postings: &BillPostings) -> Result<Vec<RevenueShare<'i>>, Error> {
    let (own_time, currency, voided) = (service_time(invoice), invoice.body.currency, voided_bill(invoice));
    let mut shares = voided.map(revenue_shares).transpose()?.unwrap_or_default();
    shares.iter_mut().for_each(|share| share.amount = -share.amount);
    let mut exact = BTreeMap::<(SumKind, CycleId, &str), i128>::new();
    let is_whole = voided.is_some() || is_within_one_month(invoice, postings, own_time);
    let pieces = if is_whole { Vec::new() } else { pieces(invoice) };
    for piece in pieces.into_iter().filter(|piece| is_income(&piece.kind)) {
        for (month, amount) in
            spread(invoice.converted(Money(piece.amount))?.0, piece.fee.map_or(own_time, |(_, time)| time))
        {
            *exact.entry((piece.kind.clone(), month, piece.service)).or_default() += amount;
        }
    }

    // Each month is rounded by itself, so that a proration credit cancels the later months of its fee to the cent.
    for ((kind, month, service), amount) in exact {
        let amount = Money(amount).round(currency.minor_unit() as i32, Rounding::HalfUp).unwrap_or_default();
        shares.push(RevenueShare { kind, service, month, amount, currency });
    }

    for ((_, currency), amount, month) in breakage(&invoice.body).filter(|_| voided.is_none()) {
        shares.push(RevenueShare { kind: SumKind::Breakage, service: BREAKAGE_SERVICE, month, amount, currency });
    }

    // An account's earliest share takes the rest: cents, and the difference to the purchase value of a prepayment.
    let mut rests: BTreeMap<(Currency, &SumKind), i128> = BTreeMap::new();
    let kinds = Vec::from_iter(shares.iter().map(|share| (share.kind.clone(), share.amount, share.currency)));
    kinds.iter().for_each(|(kind, amount, currency)| *rests.entry((*currency, kind)).or_default() -= amount.0);
    for (kind, amount, currency) in postings.sums.iter().filter(|(kind, ..)| is_income(kind)) {
        *rests.entry((*currency, kind)).or_default() -= amount.0;
    }
    for ((currency, kind), rest) in rests.into_iter().filter(|(_, rest)| *rest != 0) {
        match shares.iter_mut().find(|share| (share.currency, &share.kind) == (currency, kind)) {
            Some(share) => share.amount.0 += rest,
            None => {
                let mut services = invoice.body.items.iter().map(|item| item.series.service.as_str());
                let service = services.find(|service| matches!(kind, SumKind::Service(id) if id == service));
                let (service, month) = (service.unwrap_or_default(), own_time.part.from.cycle());
                shares.push(RevenueShare { kind: kind.clone(), service, month, amount: Money(rest), currency });
            }
        }
    }
    shares.retain(|share| !share.amount.is_zero());
    Ok(shares)
}

/// The bill's contribution to the monthly recurring revenue at the end of each month, by service and unrounded. It is
/// the monthly price of each fee that pays for the month's last day, after discounts and without tax.
pub fn recurring_revenue(invoice: &Invoice) -> Result<Vec<(&str, CycleId, Money)>, Error> {
    if let Some(voided) = voided_bill(invoice) {
        return Ok(recurring_revenue(voided)?
            .into_iter()
            .map(|(service, month, sum)| (service, month, -sum))
            .collect());
    }
    let mut all = Vec::new();
    if fee_times(invoice).next().is_none() {
        return Ok(all);
    }
    for piece in pieces(invoice) {
        all.extend(monthly_prices(invoice, &piece)?.into_iter().map(|(month, price)| (piece.service, month, price)));
    }
    Ok(all)
}

/// The part of [`recurring_revenue`] that one piece has.
pub(super) fn monthly_prices(invoice: &Invoice, piece: &Piece<'_>) -> Result<Vec<(CycleId, Money)>, Error> {
    let Some((_, time)) = piece.fee.filter(|_| piece.is_price) else { return Ok(Vec::new()) };
    let length = time.whole.until.0 - time.whole.from.0;
    let length = if length < 28 * DAY { length } else { (length + MONTH / 2) / MONTH * MONTH };
    let fee = time.whole_fee(invoice.converted(Money(piece.amount))?.0);
    let monthly = Money(multiply_divide(fee, MONTH.into(), length.into(), Rounding::HalfUp).unwrap_or_default());
    let months = time.monthly_shares(0).map(|(month, _)| month).filter(|month| month.end() <= time.part.until);
    Ok(months.map(|month| (month, monthly)).collect())
}

/// Whether each posting is a share as it stands, so that the lines need not be divided.
fn is_within_one_month(invoice: &Invoice, postings: &BillPostings, own_time: FeeTime) -> bool {
    let (month, lines) = (own_time.part.from.cycle().period(), &invoice.body.lines);
    let mut times = fee_times(invoice).chain([own_time]);
    times.all(|time| month.from <= time.part.from && time.part.until <= month.until)
        && lines.iter().all(|line| !matches!(line.source, Source::Refund { .. }))
        && postings.sums.iter().all(|(kind, ..)| !matches!(kind, SumKind::Credits | SumKind::Breakage))
}

pub(super) fn is_income(kind: &SumKind) -> bool {
    !matches!(kind, SumKind::Tax(..) | SumKind::Prepayment | SumKind::Prepaid)
}

/// The time of a bill's charges that have no period of their own: its cycle as far as that has passed, or the date of
/// a one-off invoice. A credit note has the time of its bill.
fn service_time(invoice: &Invoice) -> FeeTime {
    if let Some(credited) = &invoice.refunds {
        return service_time(credited);
    }
    let (cycle, day_end) = (invoice.calendar.period(invoice.body.cycle), Timestamp(invoice.day().0 + DAY));
    let period = match invoice.kind == Kind::OneOff.name() {
        true => Period { from: invoice.day(), until: day_end },
        false if cycle.contains(day_end) && cycle.from < day_end => Period { from: cycle.from, until: day_end },
        false => cycle,
    };
    FeeTime::of_period(period)
}
