//! Finds the charges of a bill that a credit note for one line or one service applies to.

use std::collections::BTreeSet;

use reckoner_core::base::money::Money;
use reckoner_core::pricing::order::Stage;

use super::amounts::{ChargeKey, key_of};
use crate::body::bill::{BillBody, Line, Source};
use crate::invoicing::kind::Refund;

/// Services that an error names.
const SERVICES_LISTED: usize = 20;

/// Why a line or a service of a bill cannot be credited by itself.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LineError {
    #[error("the bill has no line {line}; its lines are numbered from 1 to {count}")]
    Missing { line: u32, count: usize },
    #[error("line {0} is a tax, a rounding or a credit for an earlier bill; choose a line of usage or a fee")]
    NoCharge(u32),
    #[error(
        "line {line} belongs to service '{service}', whose charges on this bill have different tax rates, so its own \
         tax is not known; credit an amount of the whole bill instead"
    )]
    MixedRates { line: u32, service: String },
    #[error("the bill has no charges for service '{service:.128}'; its services are {known}")]
    UnknownService { service: String, known: String },
}

/// Checks that a line names a charge that can be credited by itself.
///
/// # Errors
/// The reason why it does not.
pub fn check_line(bill: &BillBody, id: u32) -> Result<(), LineError> {
    chosen_charge(bill, id).map(drop)
}

/// Checks that a bill has charges of a service.
///
/// # Errors
/// It has none.
pub fn check_service(bill: &BillBody, service: &str) -> Result<(), LineError> {
    charges_of_service(bill, service).map(drop)
}

/// The charges that a credit note is limited to, if it is limited.
pub(crate) fn chosen_charges(bill: &BillBody, asked: &Refund) -> Result<Option<BTreeSet<ChargeKey>>, LineError> {
    match (asked.line, &asked.service) {
        (Some(line), _) => chosen_charge(bill, line).map(|key| Some([key].into())),
        (None, Some(service)) => charges_of_service(bill, service).map(Some),
        (None, None) => Ok(None),
    }
}

fn charges_of_service(bill: &BillBody, service: &str) -> Result<BTreeSet<ChargeKey>, LineError> {
    let charges =
        || bill.rated_lines().iter().filter(|line| line.stage != Stage::Tax).filter_map(|line| bill.item(line));
    let keys: BTreeSet<ChargeKey> = charges().filter(|item| item.series.service == service).map(key_of).collect();
    if keys.is_empty() {
        let known: BTreeSet<&str> = charges().map(|item| &*item.series.service).collect();
        let known = Vec::from_iter(known.into_iter().take(SERVICES_LISTED)).join(", ");
        return Err(LineError::UnknownService { service: service.to_owned(), known });
    }
    Ok(keys)
}

/// A charge is all lines of one item: its tiers, its discounts and its credits.
fn chosen_charge(bill: &BillBody, id: u32) -> Result<ChargeKey, LineError> {
    let line = bill.line(id).ok_or(LineError::Missing { line: id, count: bill.lines.len() })?;
    let is_proration_credit = is_proration_credit(bill);
    let is_charge = |line: &Line| line.stage != Stage::Tax && !is_proration_credit(line);
    let item = bill.item(line).filter(|_| is_charge(line) && id as usize <= bill.rated_lines().len());
    let item = item.ok_or(LineError::NoCharge(id))?;

    // One rate covers the whole service if its base is the sum of the lines before it.
    let is_of_service = |line: &&Line| bill.item(line).is_some_and(|own| own.series.service == item.series.service);
    let lines = || bill.rated_lines().iter().filter(is_of_service).filter(|line| !is_proration_credit(line));
    let net = lines().take_while(|line| is_charge(line)).fold(0i128, |sum, line| sum.saturating_add(line.amount.0));
    let is_in_prices = |line: &Line| {
        let next = bill.line(line.id + 1).filter(|next| next.stage == Stage::Tax && next.item == line.item);
        next.is_some_and(|next| matches!(next.source, Source::Clause { drawn: true, .. }))
    };
    let is_partial = |line: &Line| matches!(line.source, Source::Clause { base, .. } if base.0 != net);
    let has_other_charges = lines().any(|own| is_charge(own) && own.item != line.item);
    if has_other_charges && lines().any(|own| !is_charge(own) && !is_in_prices(own) && is_partial(own)) {
        return Err(LineError::MixedRates { line: id, service: item.series.service.clone() });
    }
    Ok(key_of(item))
}

/// Tells the lines that credit a fee of an earlier cycle, and their taxes. They are no part of the bill's own charges.
/// A further bill of a cycle does not keep the two apart, so it has none.
pub(crate) fn is_proration_credit(bill: &BillBody) -> impl Fn(&Line) -> bool {
    let fees = bill.lines.iter().filter(|line| matches!(line.source, Source::Fee { .. }) && bill.difference.is_none());
    let items: BTreeSet<u32> = fees.filter(|line| line.rate.is_none()).filter_map(|line| line.item).collect();
    let services: BTreeSet<&str> = items.iter().map(|item| &*bill.items[*item as usize].series.service).collect();
    move |line| match (&line.source, bill.item(line)) {
        (Source::Clause { base, .. }, Some(item)) if line.stage == Stage::Tax => {
            *base < Money::ZERO && services.contains(&*item.series.service)
        }
        _ => line.item.is_some_and(|item| items.contains(&item)),
    }
}
