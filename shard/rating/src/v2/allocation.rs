//! Allocates a credit note to the open charges of its bill, and notes its share of those that later bills can reverse.

use std::collections::BTreeSet;

use reckoner_core::base::money::Money;
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_terms::balance::BalanceKey;

use super::charges::{Balances, open_balances};
use super::open_amounts::charges_of;
use crate::body::bill::{BalanceChange, BillBody};
use crate::open_items::amounts::{Amounts, ByCharge, ChargeKey, MinorUnit, converted, divide, priced};
use crate::open_items::purchases::noted;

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
