//! Allocates a credit note to the open charges of its bill, and notes its share of those that later bills can reverse.

use std::collections::BTreeSet;

use super::amounts::{Amounts, ByCharge, ChargeKey, MinorUnit, converted, divide, key_of, priced};
use super::open_amounts::{charges_of, is_proration_credit};
use super::{Balances, noted, open_balances};
use crate::base::money::Money;
use crate::base::wide::{Rounding, multiply_divide};
use crate::billing::body::bill::{BalanceChange, BillBody, Line, Source};
use crate::billing::invoicing::kind::Refund;
use crate::contract::balance::BalanceKey;
use crate::pricing::order::Stage;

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
pub(super) fn chosen_charges(bill: &BillBody, asked: &Refund) -> Result<Option<BTreeSet<ChargeKey>>, LineError> {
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

/// An amount of a bill that may still come back or pay for something, so that credit notes count against it.
struct Claim {
    /// The balance that notes them.
    refunded: BalanceKey,
    /// In the catalogue's currency, and converted.
    open: (Money, i128),
    charges: BTreeSet<ChargeKey>,
}

/// The open charges of a bill that is being credited.
pub(super) struct Allocation<'a> {
    billed: &'a BillBody,
    open: Amounts,
    /// Shortfalls, fees in advance, annual tiers and prepayments, in this order.
    claims: Vec<Claim>,
    unit: MinorUnit,
}

impl<'a> Allocation<'a> {
    /// `None` on overflow, as in all methods.
    pub fn new(billed: &'a BillBody, open: Amounts, posted: &Balances) -> Option<Allocation<'a>> {
        let claim = |(refunded, open): (BalanceKey, Money)| {
            let keys = billed.balances.iter().filter(|own| own.change.0 > 0).map(|own| &own.key);
            let keys = keys.filter(|key| **key != refunded && [key.refunded(), key.refunded_use()].contains(&refunded));
            let charges = keys.flat_map(|key| charges_of(billed, key)).collect();
            Some(Claim { refunded, open: (open, converted(billed, open)?), charges })
        };
        let claims = open_balances(billed, posted)?.into_iter().filter(|(_, open)| open.0 > 0);
        Some(Allocation {
            billed,
            open,
            claims: claims.map(claim).collect::<Option<_>>()?,
            unit: MinorUnit::of(billed),
        })
    }

    /// The open amount of some charges with their taxes.
    pub fn gross_of(&self, charges: &BTreeSet<ChargeKey>) -> Money {
        Money(self.unit.round(self.open_of(charges).values().sum()))
    }

    /// Takes an amount off some charges alike.
    pub fn take_from(&self, charges: &BTreeSet<ChargeKey>, amount: Money) -> Amounts {
        self.open.part(&divide(amount.0, &self.open_of(charges)), false, self.unit)
    }

    fn open_of(&self, charges: &BTreeSet<ChargeKey>) -> ByCharge {
        self.open.gross_by_charge().into_iter().filter(|(key, _)| charges.contains(key)).collect()
    }

    /// Takes an amount off the claims in their order, and the rest off all charges alike. With `is_rest` it is all that
    /// is left of the bill.
    pub fn take(&self, amount: Money, is_rest: bool) -> Option<Amounts> {
        let gross = self.open.gross_by_charge();
        let (mut left, mut shares, mut rest) = (gross.clone(), ByCharge::new(), amount.0);
        for claim in &self.claims {
            let own: ByCharge = claim.charges.iter().filter_map(|key| Some((key.clone(), *left.get(key)?))).collect();
            let net: i128 = own.keys().map(|key| self.open.net_of(key)).sum();
            let whole: i128 = own.keys().map(|key| gross[key]).sum();
            let most = multiply_divide(whole, claim.open.1.min(net), net.max(1), Rounding::HalfUp)?;
            let taken = rest.min(most).min(own.values().sum());
            for (key, share) in divide(taken, &own) {
                *left.entry(key.clone()).or_default() -= share;
                *shares.entry(key).or_default() += share;
            }
            rest -= taken;
        }

        // A payable that was rounded up is a little more than its charges.
        let weights = if left.values().any(|own| *own > 0) { &left } else { &gross };
        divide(rest, weights).into_iter().for_each(|(key, share)| *shares.entry(key).or_default() += share);
        Some(self.open.part(&shares, is_rest && self.has_only_charges(), self.unit))
    }

    /// Whether no service has a payout or a rebate that keeps a part of the other charges from being credited.
    fn has_only_charges(&self) -> bool {
        self.open.0.values().all(|service| !self.unit.is_reached_by(-service.gross()))
    }

    /// The postings of a credit note that takes these amounts. A percentage fee on a charge comes back with it, so the
    /// claims count the whole net amount, unless it is for `chosen` charges.
    pub fn postings(
        &self,
        taken: &Amounts,
        chosen: Option<&BTreeSet<ChargeKey>>,
        posted: &Balances,
    ) -> Option<Vec<BalanceChange>> {
        let net = priced(self.billed, taken.0.values().flat_map(|service| service.charges.values()).sum())?;
        let claims = self.claims.iter().filter(|claim| chosen.is_none_or(|own| !claim.charges.is_disjoint(own)));
        Some(noted(net, claims.map(|claim| (claim.refunded.clone(), claim.open.0)), posted))
    }
}
