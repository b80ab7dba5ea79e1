//! How charges were paid of which a part may come back with a later bill: fees in advance, and pools of a contract
//! year. Balances remember what discounts left of them, in money and by each credit and prepayment, so that what comes
//! back is what was paid (docs/pricing/rules/charge-models.md). `return_stage.rs` gives it back.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::{AccountId, ClauseId, PriceId, SkuId};
use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::document::fee::Prorate;
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::{BalanceKey, BalanceKind, Tally};
use reckoner_terms::clauses::year::{PoolYear, billed_balance};

use super::funders::funder_balance;
use crate::body::bill::Source;
use crate::draft::{Draft, PercentageOfItem, Terms};
use crate::input::FoldInput;
use crate::usage::attribute::prorata;
use crate::usage::usage_stage::{ChargeReason, PricedSeries};

/// What is paid together.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PaidCharge<'a> {
    /// An item that stands for fees, or for what a clause charges.
    Item(usize),
    /// All that a price charges of pools of the year.
    Pool(&'a PriceId),
}

/// What a cycle charges of one period of a subscription's fee, less what it gives back of it.
#[derive(Default)]
struct ChargedPeriod {
    amount: i128,
    /// The latest charge that goes on after the cycle, and how many of the fee are still paid for at its end.
    part: Option<Period>,
    quantity: i128,
}

/// Amounts by the funder that paid them; `None`: in money.
type Payments = BTreeMap<Option<BalanceKey>, Money>;

/// Notes what was paid on a cycle's bills of which a part may come back.
pub(crate) struct PaymentNotes<'a> {
    pub input: &'a FoldInput<'a>,
    pub used: &'a [PricedSeries<'a>],
    pub year: PoolYear,
    /// Without a contract nothing but money pays.
    pub terms: Option<&'a Terms<'a>>,
}

impl<'a> PaymentNotes<'a> {
    /// Adds the notes to the balances of bills. `None` on overflow.
    pub fn add(&self, drafts: &mut [Draft<'_>]) -> Option<()> {
        for draft in drafts {
            let Some(first) = (0..draft.items.len()).find(|item| self.charge_of(draft, *item).is_some()) else {
                continue;
            };
            let mut charges: BTreeMap<PaidCharge<'a>, Vec<usize>> = BTreeMap::new();
            for item in first..draft.items.len() {
                if let Some(charge) = self.charge_of(draft, item) {
                    charges.entry(charge).or_default().push(item);
                }
            }

            let paid = self.payments(draft)?;
            for (charge, items) in charges {
                match charge {
                    PaidCharge::Item(item) => self.note_fees(draft, item, &paid[&charge])?,
                    PaidCharge::Pool(price) => self.note_pool(draft, price, &items, &paid[&charge])?,
                }
            }
        }
        Some(())
    }

    /// What a series was paid with, where something of it may come back.
    fn charge_of(&self, draft: &Draft<'_>, item: usize) -> Option<PaidCharge<'a>> {
        let used = &self.used[*draft.items.get(item)?];
        match used.reason {
            ChargeReason::Returned => None,
            ChargeReason::Fee => Some(PaidCharge::Item(item)),
            ChargeReason::Counted | ChargeReason::Subscribed | ChargeReason::Home => {
                used.yearly_price(self.input.catalogue).map(PaidCharge::Pool)
            }
        }
    }

    /// How these charges were paid, with what percentages of the bill made of them. `None` on overflow.
    fn payments(&self, draft: &Draft<'_>) -> Option<BTreeMap<PaidCharge<'a>, Payments>> {
        let percentages: BTreeSet<usize> = draft.percentages.iter().map(|own| own.charge).collect();
        let of = |item: usize| match percentages.contains(&item) {
            true => Some(PaidCharge::Item(item)),
            false => self.charge_of(draft, item),
        };
        let mut paid: BTreeMap<PaidCharge<'a>, Payments> = BTreeMap::new();
        for (item, net) in draft.net.iter().enumerate() {
            if let Some(charge) = of(item) {
                let own = paid.entry(charge).or_default().entry(None).or_default();
                *own = own.checked_add(*net)?;
            }
        }
        for line in &draft.lines {
            let Source::Clause { clause, drawn: true, .. } = &line.source else { continue };
            let Some(charge) = line.item.and_then(|item| of(item as usize)) else { continue };
            if let Some(balance) = self.funder(clause, line.stage, draft.payer) {
                let own = paid.entry(charge).or_default().entry(Some(balance)).or_default();
                *own = own.checked_sub(line.amount)?;
            }
        }

        // A percentage was paid as its whole charge was.
        for PercentageOfItem { item, charge, amount } in &draft.percentages {
            let ways = paid[&PaidCharge::Item(*charge)].clone();
            let weights: Vec<i128> = ways.values().map(|amount| amount.0).collect();
            let of_item = self.charge_of(draft, *item).and_then(|charge| paid.get_mut(&charge));
            let Some(of_item) = of_item else { continue };
            for (by, part) in ways.into_keys().zip(prorata(amount.0, &weights)) {
                let own = of_item.entry(by).or_default();
                *own = own.checked_add(Money(part))?;
            }
        }
        Some(paid)
    }

    /// The funder that a line of a clause draws on. Machine version 1 did not count lasting discounts.
    fn funder(&self, id: &ClauseId, stage: Stage, payer: &AccountId) -> Option<BalanceKey> {
        match stage {
            Stage::CreditsBefore | Stage::CreditsAfter => Some(BalanceKey::new(BalanceKind::Credit, id.as_str())),
            Stage::Prepayment => Some(BalanceKey::new(BalanceKind::Prepayment, id.as_str())),
            _ if !self.input.rules.refills_funders => None,
            _ => funder_balance(self.terms?.contract.clauses.iter().find(|clause| clause.id == *id)?, payer),
        }
    }

    /// Notes what was paid for an item's fees, for each part that goes on after the cycle. `None` on overflow.
    fn note_fees(&self, draft: &mut Draft<'_>, item: usize, payments: &Payments) -> Option<()> {
        let (catalogue, cycle) = (self.input.catalogue, self.input.period());
        // Any fee of a plan may come back, where another takes its place.
        let comes_back = |fee: &SkuId| catalogue.fee_by_id(fee.as_str()).is_none_or(|fee| fee.prorate != Prorate::None);
        let mut charged: BTreeMap<(&ClauseId, Timestamp), ChargedPeriod> = BTreeMap::new();
        for line in draft.charged(item) {
            if let Source::Fee { fee, subscription, of, part } = &line.source {
                let own = charged.entry((subscription, of.until)).or_default();
                own.amount += line.amount.0;
                if part.until == of.until && of.until > cycle.until && comes_back(fee) {
                    own.quantity += line.quantity.map_or(0, |quantity| quantity.0);
                    own.part = Some(*part).filter(|_| line.amount > Money::ZERO).or(own.part);
                }
            }
        }
        let weights: Vec<i128> = charged.values().map(|own| own.amount).collect();
        let parts = |amount: Money| {
            let parts = charged.iter().zip(prorata(amount.0, &weights));
            parts.filter_map(|(((subscription, _), own), part)| {
                Some((subscription.as_str(), own.part.filter(|_| own.quantity > 0)?, Money(part)))
            })
        };

        let mut noted = Vec::new();
        for (by, paid) in payments.iter().filter(|(_, paid)| **paid > Money::ZERO) {
            for (subscription, period, part) in parts(*paid) {
                noted.push((BalanceKey::paid_ahead(subscription, period, draft.payer, by.as_ref()), part));
            }
        }
        for (tally, amount) in tallies_of(draft, &[item])? {
            for (subscription, period, part) in parts(amount) {
                noted.push((BalanceKey::paid_ahead(subscription, period, draft.payer, None).tallied(&tally), part));
            }
        }
        noted.into_iter().try_for_each(|(key, part)| self.note(draft, &[item], key, part))
    }

    /// Notes what the cycle was charged for a price's pool of the year, and what was paid for that. `None` on overflow.
    fn note_pool(&self, draft: &mut Draft<'_>, price: &PriceId, items: &[usize], payments: &Payments) -> Option<()> {
        let charged = items.iter().flat_map(|item| draft.charged(*item)).map(|line| line.amount);
        let charged = checked_sum(charged)?;
        if charged <= Money::ZERO {
            return Some(());
        }
        let billed = billed_balance(price, self.input.cycle, &self.year, draft.payer);
        draft.draw(&billed, Money::ZERO, charged)?;
        let off = items.iter().map(|item| draft.sum(*item, |own| own.stage == Stage::PrivateRates));
        let off = checked_sum(off.collect::<Option<Vec<Money>>>()?)?;
        let repriced = BalanceKey { kind: BalanceKind::PoolRepriced, ..billed.clone() };
        // Who agreed to pay more than the list gains nothing where the list falls.
        draft.draw(&repriced, Money::ZERO, if off > Money::ZERO { charged } else { -off })?;
        let period = billed.period?;
        for (by, paid) in payments.iter().filter(|(_, paid)| **paid > Money::ZERO) {
            let key = BalanceKey::paid_for_pool(price.as_str(), period, draft.payer, by.as_ref());
            self.note(draft, items, key, *paid)?;
        }
        let charge = BalanceKey::paid_for_pool(price.as_str(), period, draft.payer, None);
        for (tally, amount) in tallies_of(draft, items)? {
            draft.draw(&charge.tallied(&tally), Money::ZERO, amount)?;
        }
        Some(())
    }

    fn note(&self, draft: &mut Draft<'_>, items: &[usize], key: BalanceKey, amount: Money) -> Option<()> {
        draft.draw(&key, Money::ZERO, amount)?;
        let is_money = key.paid().is_some_and(|(_, by)| by.is_none());
        match self.terms.filter(|_| is_money && !amount.is_zero()) {
            Some(terms) => terms.note_terms(draft, items, &key),
            None => Some(()),
        }
    }
}

impl Terms<'_> {
    /// Notes what of a percentage, charged on an item of its own, is for items of which a part may come back: each has
    /// its part by what it brought to the base. `None` on overflow.
    pub fn note_percentage(
        &self,
        draft: &mut Draft<'_>,
        charge: usize,
        amount: Money,
        (base, parts): (Money, &[(usize, Money)]),
    ) -> Option<()> {
        for (item, own) in parts {
            if self.may_come_back(draft, *item) && !base.is_zero() && !own.is_zero() {
                let amount = Money(multiply_divide(amount.0, own.0, base.0, Rounding::HalfUp)?);
                draft.percentages.push(PercentageOfItem { item: *item, charge, amount });
            }
        }
        Some(())
    }

    /// Notes what a clause of a contract year counts of an item, where that may come back. `None` on overflow.
    pub fn tally(
        &self,
        draft: &mut Draft<'_>,
        item: usize,
        (clause, kind): (&ClauseId, BalanceKind),
        amount: Money,
    ) -> Option<()> {
        if self.may_come_back(draft, item) {
            let sum = draft.tallies.entry(item).or_default().entry(Tally { clause: clause.clone(), kind }).or_default();
            *sum = sum.checked_add(amount)?;
        }
        Some(())
    }

    fn may_come_back(&self, draft: &Draft<'_>, item: usize) -> bool {
        let used = draft.items.get(item).map(|series| &self.used[*series]);
        used.is_some_and(|used| used.reason == ChargeReason::Fee || used.yearly_price(self.catalogue).is_some())
    }
}

/// The tallies of some items together, where they are above zero. `None` on overflow.
fn tallies_of(draft: &Draft<'_>, items: &[usize]) -> Option<BTreeMap<Tally, Money>> {
    let mut sums: BTreeMap<Tally, Money> = BTreeMap::new();
    for (tally, amount) in items.iter().filter_map(|item| draft.tallies.get(item)).flatten() {
        let sum = sums.entry(tally.clone()).or_default();
        *sum = sum.checked_add(*amount)?;
    }
    sums.retain(|_, sum| *sum > Money::ZERO);
    Some(sums)
}
