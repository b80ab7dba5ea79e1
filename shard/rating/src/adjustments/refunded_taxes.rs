//! The taxes that refunds have paid back, where they are not those of the fee that the refunds count for: after a
//! switch of plan or a new price, the fee before may have had others (docs/pricing/rules/credit-notes.md). When the fee
//! comes back, what is kept of it is kept with the taxes of the refunds, so that no tax is paid back twice.

use std::collections::BTreeMap;

use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::{Money, Rate, checked_sum};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_terms::balance::{BalanceKey, BalanceKind, escaped, unescaped};

use super::paid_terms::taxes_of;
use super::returned::PaidTax;
use crate::body::bill::{BalanceChange, BillBody};

type Balances = BTreeMap<BalanceKey, Money>;

/// A part of what refunds have paid back, before taxes, and the base of each tax that went back with it. Every step is
/// `None` on overflow.
#[derive(Default)]
pub(crate) struct RefundedTaxes {
    pub amount: Money,
    pub bases: BTreeMap<PaidTax, Money>,
}

impl RefundedTaxes {
    /// What some balances have noted beside one of refunds.
    pub fn read(all: [&Balances; 2], refunded: &BalanceKey) -> Option<RefundedTaxes> {
        let (first, mut known) = (BalanceKey::new(BalanceKind::RefundedBase, ""), RefundedTaxes::default());
        let noted = all.into_iter().flat_map(|own| own.range(&first..).take_while(|(key, _)| key.kind == first.kind));
        for (key, amount) in noted.filter(|(key, _)| (key.period, &key.payer) == (refunded.period, &refunded.payer)) {
            let sum = tax_named(&key.of).map_or(&mut known.amount, |tax| known.bases.entry(tax).or_default());
            *sum = sum.checked_add(*amount)?;
        }
        Some(known)
    }

    /// Those of a refund of a bill on which one fee of a plan takes the place of another. `noted` is what the refund
    /// counts for the new one.
    pub fn of_refund(billed: &BillBody, noted: &BalanceChange, posted: &Balances) -> Option<RefundedTaxes> {
        let plan_of = |own: &BalanceChange| Some(own.key.of.rsplit_once('/')?.0.to_owned());
        let fees = || billed.balances.iter().filter(|own| own.key.kind == BalanceKind::PaidAhead);
        let new = fees().filter(|own| own.change > Money::ZERO && own.key.refunded() == noted.key);
        let plans: Vec<String> = new.filter_map(plan_of).collect();

        let mut all = RefundedTaxes::default();
        let of_plans = || fees().filter(|own| plan_of(own).is_some_and(|plan| plans.contains(&plan)));
        if of_plans().any(|own| own.change < Money::ZERO) && checked_sum(of_plans().map(|own| own.change))?.0 > 0 {
            of_plans().try_for_each(|own| all.add(own.change, &taxes_of(posted, &own.key)))?;
        }
        all.share(noted.change.min(all.amount), all.amount)
    }

    pub fn add(&mut self, amount: Money, taxes: &[PaidTax]) -> Option<()> {
        self.amount = self.amount.checked_add(amount)?;
        for tax in taxes {
            let base = self.bases.entry(tax.clone()).or_default();
            *base = base.checked_add(amount)?;
        }
        Some(())
    }

    pub fn share(&self, part: Money, whole: Money) -> Option<RefundedTaxes> {
        let of = |own: Money| multiply_divide(own.0, part.0, whole.0.max(1), Rounding::HalfUp).map(Money);
        let bases = self.bases.iter().map(|(tax, base)| Some((tax.clone(), of(*base)?))).collect::<Option<_>>()?;
        Some(RefundedTaxes { amount: of(self.amount)?, bases })
    }

    /// As balances beside one of refunds.
    pub fn balances(&self, refunded: &BalanceKey) -> impl Iterator<Item = (BalanceKey, Money)> {
        let name = |tax: &PaidTax| format!("{}/{}/{}", escaped(tax.clause.as_str()), escaped(&tax.text), tax.share.0);
        let all = self.bases.iter().map(move |(tax, base)| (name(tax), *base)).chain([("*".to_owned(), self.amount)]);
        let key = |of: String| BalanceKey { kind: BalanceKind::RefundedBase, of: of.into(), ..refunded.clone() };
        all.filter(|(_, amount)| !amount.is_zero()).map(move |(of, amount)| (key(of), amount))
    }
}

fn tax_named(name: &str) -> Option<PaidTax> {
    let mut parts = name.split('/').map(unescaped);
    let (clause, text) = (ClauseId::new(&parts.next()?).ok()?, parts.next()?.into());
    Some(PaidTax { clause, text, share: Rate(parts.next()?.parse().ok()?) })
}
