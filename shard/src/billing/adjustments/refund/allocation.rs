//! Allocates a credit note to the open charges of its bill, and notes its share of those that later bills can reverse.

use std::collections::BTreeSet;

use super::amounts::{Amounts, ByCharge, ChargeKey, MinorUnit, converted, divide, key_of, priced};
use super::open_amounts::{charges_of, is_proration_credit};
use super::{Balances, noted, open_balances};
use crate::base::money::Money;
use crate::base::wide::{Rounding, multiply_divide};
use crate::billing::body::bill::{BalanceChange, BillBody, Line, Source};
use crate::contract::balance::BalanceKey;
use crate::pricing::order::Stage;

/// Why a line of a bill cannot be credited by itself.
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
}

/// Checks that a line names a charge that can be credited by itself.
///
/// # Errors
/// The reason why it does not.
pub fn check_line(bill: &BillBody, id: u32) -> Result<(), LineError> {
    chosen_charge(bill, id).map(drop)
}

/// A charge is all lines of one item: its tiers, its discounts and its credits.
pub(super) fn chosen_charge(bill: &BillBody, id: u32) -> Result<ChargeKey, LineError> {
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

    /// The open amount of one charge with its taxes.
    pub fn gross_of(&self, charge: &ChargeKey) -> Money {
        Money(self.unit.round(self.open.gross_by_charge().get(charge).copied().unwrap_or_default()))
    }

    /// Takes an amount off one charge.
    pub fn take_from(&self, charge: &ChargeKey, amount: Money) -> Amounts {
        self.open.part(&[(charge.clone(), amount.0)].into(), false, self.unit)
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
    /// claims count the whole net amount, unless it is for a `chosen` charge.
    pub fn postings(
        &self,
        taken: &Amounts,
        chosen: Option<&ChargeKey>,
        posted: &Balances,
    ) -> Option<Vec<BalanceChange>> {
        let net = priced(self.billed, taken.0.values().flat_map(|service| service.charges.values()).sum())?;
        let claims = self.claims.iter().filter(|claim| chosen.is_none_or(|key| claim.charges.contains(key)));
        Some(noted(net, claims.map(|claim| (claim.refunded.clone(), claim.open.0)), posted))
    }
}
