//! The revenue report: each slot's stored totals, plus the bills that were issued since.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use reckoner_cluster::background::receivables::revenue::RevenueReader;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::time::CycleId;
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_ledger::revenue::{RevenueRow, RevenueSums};
use reckoner_rating::usage::attribute::in_steps;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{
    CurrencyRevenue, MonthRevenue, RevenuePartReply, RevenuePartRequest, RevenueReport, RevenueRequest, ServiceRevenue,
};
use tokio::time::Instant;

use super::slots::{LEDGER_PART_CUSTOMERS, SlotScan, amount};
use crate::api::receivables::books_wire::optional;

/// Months of a report, by default and at most.
const MONTHS: (u32, u32) = (12, 120);

/// A part ends with the slot that takes it past this, since bills that are not added up yet take long to read.
const PART_TIME: Duration = Duration::from_secs(2);

pub fn months_in(request: &RevenueRequest, now: CycleId) -> Result<RangeInclusive<CycleId>, ApiError> {
    let until = optional("until", &request.until)?.unwrap_or(now);
    let default = || CycleId::from_ordinal(until.ordinal().saturating_sub(MONTHS.0 - 1)).unwrap_or(CycleId::FIRST);
    let from = optional("from", &request.from)?.unwrap_or_else(default);
    if from > until || until.ordinal() - from.ordinal() >= MONTHS.1 {
        return Err(ApiError::invalid(format!(
            "the months from {from} to {until} are not a valid range; choose 1 to {} months",
            MONTHS.1
        )));
    }
    Ok(from..=until)
}

pub async fn part(context: &Arc<Context>, request: RevenuePartRequest) -> Result<RevenuePartReply, ApiError> {
    let (scan, begun) = (SlotScan::begin(context, request.slots, LEDGER_PART_CUSTOMERS).await?, Instant::now());
    let months = months_in(&request.revenue.unwrap_or_default(), scan.now.cycle())?;
    let mut reply = RevenuePartReply { slots: scan.slot_count(), ..RevenuePartReply::default() };
    let (mut reader, mut sums, mut stored) =
        (RevenueReader::new(context, scan.view()), RevenueSums::default(), Vec::new());
    for data in scan.slots() {
        let recent = reader.read(data).await.map_err(ApiError::unavailable)?;
        recent.sums.rows().filter(|row| months.contains(&row.month)).for_each(|row| sums.add_row(&row));
        reply.unreadable_bills += recent.unreadable_bills;
        stored.push(data.books.revenue.clone());
        if begun.elapsed() > PART_TIME {
            reply.slots = u32::from(data.slot.0) + 1 - request.slots.unwrap_or_default().first;
            break;
        }
    }

    let add_stored = move |_: &SlotScan| {
        let rows = stored.iter().flat_map(|totals| totals.rows());
        rows.filter(|row| months.contains(&row.month)).for_each(|row| sums.add_row(&row));
        Vec::from_iter(sums.rows())
    };
    let exact = |row: &RevenueRow| ServiceRevenue {
        service: row.service.to_string(),
        revenue: row.revenue.to_string(),
        recurring: row.recurring.to_string(),
    };
    let month = |rows: &[RevenueRow]| MonthRevenue {
        month: rows[0].month.to_string(),
        services: rows.iter().map(exact).collect(),
        ..MonthRevenue::default()
    };
    for rows in scan.on_worker(add_stored).await?.chunk_by(|one, next| one.currency == next.currency) {
        let months = rows.chunk_by(|one, next| one.month == next.month).map(month).collect();
        reply.currencies.push(CurrencyRevenue { currency: rows[0].currency.to_string(), months });
    }
    Ok(reply)
}

pub fn join(parts: Vec<RevenuePartReply>, until: CycleId) -> RevenueReport {
    let mut sums = RevenueSums::default();
    let mut report =
        RevenueReport { unreadable_bills: parts.iter().map(|own| own.unreadable_bills).sum(), ..Default::default() };
    for CurrencyRevenue { currency, months } in parts.into_iter().flat_map(|own| own.currencies) {
        for MonthRevenue { month, services, .. } in months {
            let (Ok(currency), Ok(month)) = (currency.parse(), month.parse()) else { continue };
            for own in services {
                let (revenue, recurring) = (amount(&own.revenue), amount(&own.recurring));
                sums.add_row(&RevenueRow { month, currency, service: own.service.into(), revenue, recurring });
            }
        }
    }
    for rows in Vec::from_iter(sums.rows()).chunk_by(|one, next| one.currency == next.currency) {
        let (currency, months) =
            (rows[0].currency, (rows[0].month.ordinal()..=until.ordinal()).filter_map(CycleId::from_ordinal));
        let months =
            months.map(|month| rounded_month(currency, month, rows.iter().filter(|row| row.month == month).collect()));
        report.currencies.push(CurrencyRevenue { currency: currency.to_string(), months: months.collect() });
    }
    report
}

/// The month's totals are rounded, and its services so that they add up to them.
fn rounded_month(currency: Currency, month: CycleId, rows: Vec<&RevenueRow>) -> MonthRevenue {
    let step = power_of_ten(SCALE - currency.minor_unit());
    let rounded = |field: fn(&RevenueRow) -> Money| {
        let exact: Vec<i128> = rows.iter().map(|row| field(row).0).collect();
        let total = multiply_divide(exact.iter().sum(), 1, step, Rounding::HalfUp).unwrap_or_default() * step;
        (total, if exact.is_empty() { exact } else { in_steps(total, step, &exact) })
    };
    let ((revenue, of_services), (recurring, recurring_of_services)) =
        (rounded(|row| row.revenue), rounded(|row| row.recurring));
    let digits = |sum| Money(sum).digits(currency);
    let services =
        rows.iter().zip(of_services.into_iter().zip(recurring_of_services)).filter(|(_, sums)| *sums != (0, 0));
    let services = services.map(|(row, sums)| ServiceRevenue {
        service: row.service.to_string(),
        revenue: digits(sums.0),
        recurring: digits(sums.1),
    });
    MonthRevenue {
        month: month.to_string(),
        revenue: digits(revenue),
        recurring: digits(recurring),
        services: services.collect(),
    }
}
