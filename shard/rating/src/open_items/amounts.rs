//! The charges and taxes of bills and credit notes, added up by service. A bill has one tax line for each service and
//! rate, so the service is the smallest unit whose tax is known.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::{ClauseId, SkuId};
use reckoner_core::base::money::{Money, Rate, SCALE};
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_core::pricing::order::Stage;
use reckoner_core::usage::series::SeriesKey;

use crate::adjustments::returned::PaidTax;
use crate::body::bill::{BillBody, CounterValue, Item, Line, Source};
use crate::usage::attribute::{in_steps, prorata, prorata_steps};

/// Larger lines are not allocated, so that no sum here can overflow: 10^18 units of a currency.
const AMOUNT_MAX: i128 = power_of_ten(18 + SCALE);

/// Names a charge across the documents of a cycle.
pub(crate) type ChargeKey = (SeriesKey, SkuId);

/// A number for each of some charges.
pub(crate) type ByCharge = BTreeMap<ChargeKey, i128>;

/// Names a tax line within a service.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TaxKey {
    pub clause: ClauseId,
    pub text: Arc<str>,
    /// This is the line that takes an included tax off again. It has no rate.
    pub is_in_prices: bool,
    pub rate: Option<Rate>,
}

impl TaxKey {
    pub fn of(tax: &PaidTax) -> TaxKey {
        let rate = Some(Rate(tax.share.0.abs()));
        TaxKey { clause: tax.clause.clone(), text: tax.text.clone(), is_in_prices: false, rate }
    }

    pub fn in_prices(&self) -> TaxKey {
        TaxKey { is_in_prices: true, rate: None, ..self.clone() }
    }
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) struct TaxAmount {
    pub base: i128,
    pub amount: i128,
}

/// The amounts of one service, in the currency of the payable.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct ServiceAmounts {
    /// After discounts, credits and prepayments, so this is the part that was paid in money.
    pub charges: ByCharge,
    /// In whole minor units.
    pub taxes: BTreeMap<TaxKey, TaxAmount>,
}

/// Amounts by service.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Amounts(pub BTreeMap<String, ServiceAmounts>);

/// The minor unit of a document's currency, to which credit notes are rounded.
#[derive(Clone, Copy)]
pub(crate) struct MinorUnit(pub i128);

impl MinorUnit {
    pub fn of(body: &BillBody) -> MinorUnit {
        MinorUnit(power_of_ten(SCALE - body.currency.minor_unit()))
    }

    /// A unit that divides `amount`: a catalogue may round payables to more decimals than their currency has.
    pub fn dividing(self, amount: i128) -> MinorUnit {
        if amount % self.0 == 0 { self } else { MinorUnit(self.0 / 10).dividing(amount) }
    }

    pub fn round(self, amount: i128) -> i128 {
        self.share(amount, 1, 1)
    }

    /// `amount * part / whole`, rounded. `part` is not much larger than `whole`.
    pub fn share(self, amount: i128, part: i128, whole: i128) -> i128 {
        let exact = multiply_divide(amount, part, whole, Rounding::HalfUp).unwrap_or(amount);
        multiply_divide(exact, 1, self.0, Rounding::HalfUp).map_or(exact, |units| units * self.0)
    }

    /// Removes the error that a conversion leaves in the last decimals.
    pub fn clean(self, amount: i128) -> i128 {
        MinorUnit((self.0 / 10_000).max(1)).round(amount)
    }

    pub fn round_up(self, amount: i128) -> i128 {
        -(-self.clean(amount)).div_euclid(self.0) * self.0
    }

    /// Whether a difference can come from rounding a net amount and its tax.
    pub fn is_rounding(self, difference: i128) -> bool {
        difference.abs() < 2 * self.0
    }

    /// Whether an amount rounds to a unit or more.
    pub fn is_reached_by(self, amount: i128) -> bool {
        amount * 2 >= self.0
    }
}

/// An amount of a body's lines in the currency of its payable. `None` if it is too large.
pub(crate) fn converted(body: &BillBody, amount: Money) -> Option<i128> {
    let amount = body.exchange.as_ref().map_or(Some(amount), |exchange| exchange.converted(amount))?;
    Some(amount.0).filter(|amount| amount.abs() < AMOUNT_MAX)
}

/// The inverse of [`converted`].
pub(crate) fn priced(body: &BillBody, amount: i128) -> Option<Money> {
    let rate = body.exchange.as_ref().map_or(Rate::ONE, |exchange| exchange.rate);
    multiply_divide(amount, Rate::ONE.0, rate.0, Rounding::HalfUp).map(Money)
}

pub(crate) fn key_of(item: &Item) -> ChargeKey {
    (item.series.clone(), item.sku.clone())
}

impl ServiceAmounts {
    pub fn net(&self) -> i128 {
        self.charges.values().sum()
    }

    /// With taxes.
    pub fn gross(&self) -> i128 {
        self.charges.values().sum::<i128>() + self.taxes.values().map(|tax| tax.amount).sum::<i128>()
    }

    /// Adds `other`, times a `sign` of 1 or -1.
    pub fn add(&mut self, other: &ServiceAmounts, sign: i128) {
        other.charges.iter().for_each(|(key, net)| *self.charges.entry(key.clone()).or_default() += sign * net);
        for (key, tax) in &other.taxes {
            let sum = self.taxes.entry(key.clone()).or_default();
            (sum.base, sum.amount) = (sum.base + sign * tax.base, sum.amount + sign * tax.amount);
        }
    }

    /// The gross amount divided among the charges above zero. Empty if it is not above zero itself.
    pub fn gross_by_charge(&self) -> ByCharge {
        let gross = self.gross();
        let (keys, nets): (Vec<_>, Vec<_>) =
            self.charges.iter().filter(|(_, net)| **net > 0 && gross > 0).map(|(key, net)| (key.clone(), *net)).unzip();
        keys.into_iter().zip(prorata(gross, &nets)).collect()
    }

    /// The part that is worth `gross`, with its net amount divided by `weights`. It has the same share of each tax, or
    /// all of it if it `is_rest`, so that no cent stays behind.
    pub fn part(&self, (gross, is_rest): (i128, bool), weights: &ByCharge, unit: MinorUnit) -> ServiceAmounts {
        let whole = self.gross();
        let is_rest = is_rest || !unit.is_reached_by(whole - gross);
        let share = |amount: i128| if is_rest { unit.round(amount) } else { unit.share(amount, gross, whole) };
        let of_tax = |tax: &TaxAmount| TaxAmount { base: share(tax.base), amount: share(tax.amount) };
        let taxes: BTreeMap<_, _> = self.taxes.iter().map(|(key, tax)| (key.clone(), of_tax(tax))).collect();

        let net = gross - taxes.values().map(|tax| tax.amount).sum::<i128>();
        let parts = prorata_steps(net, unit.dividing(net).0, &Vec::from_iter(weights.values().copied()));
        ServiceAmounts { charges: weights.keys().cloned().zip(parts).collect(), taxes }
    }
}

impl Amounts {
    /// Adds some lines of a body, times a `sign` of 1 or -1. `None` if one is too large.
    pub fn add_lines<'l>(&mut self, body: &BillBody, lines: impl Iterator<Item = &'l Line>, sign: i128) -> Option<()> {
        // An invoice rounds the sum of each rate, so each line adds to that what it adds on the invoice.
        let (unit, mut rates) = (MinorUnit::of(body), BTreeMap::<_, i128>::new());
        for (line, item) in lines.filter_map(|line| Some((line, body.item(line)?))) {
            let (service, amount) = (self.service(&item.series.service), sign * converted(body, line.amount)?);
            match &line.source {
                Source::Clause { clause, text, base, drawn, .. } if line.stage == Stage::Tax => {
                    let key =
                        TaxKey { clause: clause.clone(), text: text.clone(), is_in_prices: *drawn, rate: line.rate };
                    let (sum, of_rate) =
                        (service.taxes.entry(key).or_default(), rates.entry((text, line.rate)).or_default());
                    sum.base += sign * converted(body, *base)?;
                    sum.amount += unit.round(*of_rate + amount) - unit.round(*of_rate);
                    *of_rate += amount;
                }
                _ => *service.charges.entry(key_of(item)).or_default() += amount,
            }
        }
        Some(())
    }

    pub fn service(&mut self, name: &str) -> &mut ServiceAmounts {
        self.0.entry(name.to_owned()).or_default()
    }

    /// Adds `other`, times a `sign` of 1 or -1.
    pub fn add(&mut self, other: &Amounts, sign: i128) {
        other.0.iter().for_each(|(name, service)| self.service(name).add(service, sign));
    }

    pub fn gross(&self) -> i128 {
        self.0.values().map(ServiceAmounts::gross).sum()
    }

    pub fn nets(&self) -> impl Iterator<Item = (&ChargeKey, i128)> {
        self.0.values().flat_map(|service| &service.charges).map(|(key, net)| (key, *net))
    }

    pub fn add_net(&mut self, key: &ChargeKey, amount: i128) {
        *self.service(&key.0.service).charges.entry(key.clone()).or_default() += amount;
    }

    /// The amounts of a service, which are empty if it has none.
    pub fn of(&self, service: &str) -> &ServiceAmounts {
        static NONE: ServiceAmounts = ServiceAmounts { charges: BTreeMap::new(), taxes: BTreeMap::new() };
        self.0.get(service).unwrap_or(&NONE)
    }

    pub fn minus(&self, other: &Amounts) -> Amounts {
        let mut difference = self.clone();
        difference.add(other, -1);
        difference
    }

    /// Applies a function to every amount, and drops the zeros.
    pub fn map(mut self, function: impl Fn(i128) -> i128) -> Amounts {
        for service in self.0.values_mut() {
            let taxes = service.taxes.values_mut().flat_map(|tax| [&mut tax.base, &mut tax.amount]);
            service.charges.values_mut().chain(taxes).for_each(|amount| *amount = function(*amount));
            service.charges.retain(|_, net| *net != 0);
            service.taxes.retain(|_, tax| *tax != TaxAmount::default());
        }
        self.0.retain(|_, service| *service != ServiceAmounts::default());
        self
    }

    /// The net amount of a charge.
    pub fn net_of(&self, key: &ChargeKey) -> i128 {
        self.0.get(&key.0.service).and_then(|service| service.charges.get(key)).copied().unwrap_or_default()
    }

    pub fn gross_by_charge(&self) -> ByCharge {
        self.0.values().flat_map(ServiceAmounts::gross_by_charge).collect()
    }

    /// The part that takes these exact gross amounts of charges, rounded together. With `is_rest` it has all taxes of
    /// their services.
    pub fn part(&self, shares: &ByCharge, is_rest: bool, unit: MinorUnit) -> Amounts {
        let mut by_service: BTreeMap<&str, ByCharge> = BTreeMap::new();
        for (key, share) in shares.iter().filter(|(_, share)| **share > 0) {
            by_service.entry(&key.0.service).or_default().insert(key.clone(), *share);
        }
        let sums: Vec<i128> = by_service.values().map(|shares| shares.values().sum()).collect();
        let total = sums.iter().sum();

        let rounded = by_service.iter().zip(in_steps(total, unit.dividing(total).0, &sums));
        let parts = rounded
            .filter(|(_, gross)| *gross > 0)
            .map(|((name, shares), gross)| (name.to_string(), self.0[*name].part((gross, is_rest), shares, unit)));
        Amounts(parts.collect())
    }

    /// The part that is worth `gross` and takes the same share of every charge. Empty if no charge is above zero.
    pub fn prorated(&self, gross: i128, unit: MinorUnit) -> Amounts {
        self.part(&divide(gross, &self.gross_by_charge()), false, unit)
    }

    /// Appends these amounts, with their signs reversed, as lines that credit the payer's bill of that `number`. The
    /// charges come first, and then the taxes. `None` on overflow.
    pub fn append_as_credits(&self, body: &mut BillBody, number: u64) -> Option<()> {
        let mut positions: BTreeMap<ChargeKey, u32> = body.items.iter().map(key_of).zip(0..).collect();
        let mut append = |body: &mut BillBody, key: ChargeKey, line: Line| {
            let item = *positions.entry(key).or_insert_with_key(|(series, sku)| {
                let (series, sku, (unit, quantity)) = (series.clone(), sku.clone(), Default::default());
                body.items.push(Item { series, meter: None, sku, unit, counted: CounterValue::default(), quantity });
                body.items.len() as u32 - 1
            });
            body.lines.push(Line { id: body.lines.len() as u32 + 1, item: Some(item), ..line });
        };

        for (key, net) in self.0.values().flat_map(|service| &service.charges).filter(|(_, net)| **net != 0) {
            append(body, key.clone(), refund_line(number, priced(body, -net)?));
        }
        for (name, service) in &self.0 {
            for (key, tax) in service.taxes.iter().filter(|(_, tax)| tax.amount != 0 || tax.base != 0) {
                // A reader knows the lines of a credit by their first.
                if body.credit_lines().is_empty() {
                    append_unallocated(body, number, Money::ZERO);
                }
                let TaxKey { clause, text, is_in_prices: drawn, rate } = key.clone();
                let series = SeriesKey::new(body.payer.clone(), name, clause.as_str(), "", "", Vec::new());
                let (sku, base, amount) = (clause.clone().into(), priced(body, -tax.base)?, priced(body, -tax.amount)?);
                let source = Source::Clause { clause, text, base, tier: None, drawn };
                append(body, (series, sku), Line { stage: Stage::Tax, source, rate, ..refund_line(number, amount) });
            }
        }
        Some(())
    }
}

/// Appends a line that credits a bill without naming a charge.
pub(crate) fn append_unallocated(body: &mut BillBody, number: u64, amount: Money) {
    body.lines.push(Line { id: body.lines.len() as u32 + 1, ..refund_line(number, amount) });
}

fn refund_line(number: u64, amount: Money) -> Line {
    let (stage, source) = (Stage::Rounding, Source::Refund { number });
    Line { id: 0, stage, item: None, source, quantity: None, rate: None, amount, pool: None, slice: None }
}

/// Divides an amount in proportion to `weights`.
pub(crate) fn divide(amount: i128, weights: &ByCharge) -> ByCharge {
    weights.keys().cloned().zip(prorata(amount, &Vec::from_iter(weights.values().copied()))).collect()
}

/// Some net amounts with the tax lines that their reversal had. `None` on overflow.
pub(crate) fn with_taxes(billed: &BillBody, nets: &ByCharge, taxes: &[PaidTax]) -> Option<Amounts> {
    let (mut all, unit) = (Amounts::default(), MinorUnit::of(billed));
    nets.iter().for_each(|(key, net)| _ = all.service(&key.0.service).charges.insert(key.clone(), *net));
    let whole = Rate::ONE.0 + taxes.iter().map(|tax| (-tax.share.0).max(0)).sum::<i128>();
    for service in all.0.values_mut() {
        let net = service.gross();
        for tax @ PaidTax { share, .. } in taxes {
            let (rate, divisor) = (share.0.abs(), if share.0 < 0 { whole } else { Rate::ONE.0 });
            let amount = unit.round(multiply_divide(net, rate, divisor, Rounding::HalfUp)?);
            let base = multiply_divide(net, Rate::ONE.0, divisor, Rounding::HalfUp)?;
            let key = TaxKey::of(tax);
            if share.0 < 0 {
                service.taxes.insert(key.in_prices(), TaxAmount { base: net, amount: -amount });
            }
            service.taxes.insert(key, TaxAmount { base, amount });
        }
    }
    Some(all)
}

/// `amount * part / whole`, or `amount` itself if `whole` is not above zero.
pub(crate) fn scaled(amount: i128, part: i128, whole: i128) -> i128 {
    (whole > 0).then(|| multiply_divide(amount, part, whole, Rounding::HalfUp)).flatten().unwrap_or(amount)
}
