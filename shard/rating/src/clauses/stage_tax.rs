//! Taxes: those that are added to what was charged, and those that prices have in them (docs/pricing/rules/tax.md).

use std::cmp::Ordering;
use std::ops::Range;

use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::text::compare_texts;
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::scope::Subject;
use reckoner_core::pricing::sellers::{MARKETPLACE, PROCEEDS};
use reckoner_terms::clauses::tax::Tax;
use reckoner_terms::contract::{Clause, Mechanism};
use smallvec::SmallVec;
use smol_str::SmolStr;

use super::charge_names::ChargeNames;
use super::derived::{DerivedLine, derived, overflow};
use super::tax_lines::TaxLines;
use crate::adjustments::paid_terms::exchange_of;
use crate::adjustments::returned::ReturnedCharge;
use crate::body::bill::{Line, Source};
use crate::draft::{Draft, Terms};
use crate::input::FoldError;
use crate::invoicing::purchase_rounding::{InvoicedPart, has_invoiced, take_invoiced};
use crate::usage::precision::{RELIABLE_DECIMALS, is_fraction, reliable_decimals};
use crate::usage::usage_stage::ChargeReason;

impl Terms<'_> {
    pub(crate) fn tax(
        &self,
        (clause, tax): (&Clause, &Tax),
        drafts: &mut [Draft<'_>],
        names: &mut ChargeNames,
    ) -> Result<(), FoldError> {
        let taxes = if tax.is_included { self.contract.clauses_of(Stage::Tax, self.cycle) } else { Vec::new() };
        let first = tax.rates.get(tax.group(0)).filter(|rates| rates.iter().all(|rate| rate.scope.is_everything()));
        let has_same_rates = !tax.is_included && first.is_some();
        let is_on_everything =
            has_same_rates && clause.scope.is_everything() && clause.exclude.is_empty() && clause.days.is_empty();
        let has_invoiced = has_invoiced(self.input);
        for draft in drafts.iter_mut() {
            let (own, payer): (&Draft<'_>, _) = (draft, draft.payer);
            let items = (0..own.net.len())
                .filter(|item| self.is_taxed(own, *item) && !self.is_exempt((clause, tax), own, *item));
            let mut bases = TaxBases::new();
            let added = if is_on_everything {
                let mut charges = items.map(|item| (self.service(own, item), own.net[item]));
                let added =
                    charges.try_for_each(|(service, amount)| add_to_base((0, service, None), amount, &mut bases));
                copy_bases(tax.group(0), &mut bases);
                added
            } else {
                let charges = items.map(|item| (self.subject(own, item), own.net[item]));
                add_tax_bases((clause, tax), &taxes, charges, &mut bases)
            };
            added.ok_or_else(|| overflow(clause))?;
            let exchange = exchange_of(self.input, payer);
            let mut lines = TaxLines::new(self.input, exchange.clone());
            let is_divided = |line: &Line| {
                matches!(line.source, Source::Fee { .. } | Source::Clause { .. })
                    && line.stage != Stage::Tax
                    && is_fraction(line.amount)
            };
            lines.decimals = reliable_decimals(self.input, self.used, draft)
                .or_else(|| draft.lines.iter().any(is_divided).then_some(RELIABLE_DECIMALS));
            for base in &bases {
                let (service, mut added) = (base.service.as_str(), Ok(()));
                let line = base.line((clause, tax));
                let invoiced = match has_invoiced
                    && (base.within.is_none() || self.input.rules.keeps_included_tax_rounding)
                {
                    true => take_invoiced(self.input, (draft, exchange.as_ref()), Some((service, &line)), base.amount),
                    false => Some(InvoicedPart::default()),
                };
                let add = |line: Line| {
                    let dimensions = || names.of(service, &clause.id);
                    let item = draft.charged_item((payer, service, &clause.id), line.stage, dimensions);
                    added = std::mem::replace(&mut added, Ok(())).and(draft.add(item, line));
                };
                let invoiced = invoiced.ok_or_else(|| overflow(clause))?;
                lines.add_rest(line, (base.within, invoiced), add).ok_or_else(|| overflow(clause))?;
                added?;
            }
        }
        Ok(())
    }

    #[inline]
    fn service<'d>(&'d self, draft: &'d Draft<'_>, item: usize) -> &'d str {
        match draft.items.get(item) {
            Some(index) => &self.used[*index].series.service,
            None => &draft.charges[item - draft.items.len()].series.service,
        }
    }

    /// A seller's proceeds are not our sale, so only a rate that names them taxes them.
    #[inline]
    fn is_exempt(&self, (clause, tax): (&Clause, &Tax), draft: &Draft<'_>, item: usize) -> bool {
        let Some(series) = draft.items.get(item).map(|index| &self.used[*index].series) else { return false };
        let is_named = |rate: usize| tax.rates[rate].scope.names_attribute() || clause.scope.names_attribute();
        series.usage_type == PROCEEDS
            && series.service == MARKETPLACE
            && self.input.rules.exempts_proceeds
            && !tax.rate_of(&self.subject(draft, item)).is_some_and(is_named)
    }

    /// Taxes are not taxed, and what comes back takes the taxes of then with it.
    #[inline]
    fn is_taxed(&self, draft: &Draft<'_>, item: usize) -> bool {
        let Some(charge) = item.checked_sub(draft.items.len()).map(|index| &draft.charges[index]) else {
            return self.used[draft.items[item]].reason != ChargeReason::Returned || self.input.without_history;
        };
        let is_it =
            |other: &ReturnedCharge<'_>| other.amount < Money::ZERO && *other.service == *charge.clause.as_str();
        let is_returned = || draft.net[item] < Money::ZERO || draft.returned.iter().any(is_it);
        charge.stage != Stage::Tax && !(charge.stage == Stage::Shortfall && is_returned())
    }
}

/// The sum of the charges that one line of a tax is computed on.
#[derive(Clone)]
pub(crate) struct TaxBase {
    /// The position of its rate in the clause.
    rate: usize,
    pub service: SmolStr,
    /// All the tax that is in it, where prices include this one.
    within: Option<Rate>,
    amount: Money,
}

/// Sorted by rate, service and included tax.
pub(crate) type TaxBases = SmallVec<[TaxBase; 8]>;

/// Adds up what one tax is due on. `taxes` are all that are in force. `None` on overflow.
pub(crate) fn add_tax_bases<'s>(
    (clause, tax): (&Clause, &Tax),
    taxes: &[&Clause],
    charges: impl Iterator<Item = (Subject<'s>, Money)>,
    bases: &mut TaxBases,
) -> Option<()> {
    for (subject, amount) in charges {
        if !clause.holds(&subject) {
            continue;
        }
        let within = tax.is_included.then(|| included(taxes, &subject));
        for rate in tax.rates_of(&subject) {
            add_to_base((rate, &subject.dimensions.service, within), amount, bases)?;
        }
    }
    Some(())
}

/// Gives the other rates of a group the bases of its first.
#[inline]
fn copy_bases(group: Range<usize>, bases: &mut TaxBases) {
    let count = bases.len();
    for rate in group.skip(1) {
        (0..count).for_each(|at| bases.push(TaxBase { rate, ..bases[at].clone() }));
    }
}

/// `None` on overflow.
#[inline(always)]
fn add_to_base(
    (rate, service, within): (usize, &str, Option<Rate>),
    amount: Money,
    bases: &mut TaxBases,
) -> Option<()> {
    let order = |own: &TaxBase| {
        let by_service = || compare_texts(&own.service, service);
        own.rate.cmp(&rate).then_with(by_service).then_with(|| own.within.cmp(&within))
    };

    // Charges mostly come in the order of their services.
    let position = match bases.last().map(order) {
        None | Some(Ordering::Less) => Err(bases.len()),
        Some(Ordering::Equal) => Ok(bases.len() - 1),
        Some(Ordering::Greater) => bases.binary_search_by(order),
    };
    match position {
        Ok(at) => bases[at].amount = bases[at].amount.checked_add(amount)?,
        Err(at) => bases.insert(at, TaxBase { rate, service: service.into(), within, amount }),
    }
    Some(())
}

impl TaxBase {
    /// Hands its lines to `take`. `None` on overflow.
    #[inline]
    pub fn lines(&self, (clause, tax): (&Clause, &Tax), lines: &mut TaxLines, take: impl FnMut(Line)) -> Option<()> {
        lines.add(self.line((clause, tax)), self.within, take)
    }

    /// Its line, without the amount.
    #[inline]
    fn line(&self, (clause, tax): (&Clause, &Tax)) -> Line {
        let (rate, text) = (Some(tax.rates[self.rate].share), Some(tax.rates[self.rate].text.clone()));
        derived(clause, DerivedLine { base: self.amount, rate, text, ..DerivedLine::default() })
    }
}

/// The rates of all taxes that a price has in it, added up.
fn included(taxes: &[&Clause], subject: &Subject<'_>) -> Rate {
    let share = |clause: &&Clause| match &clause.mechanism {
        Mechanism::Tax(tax) if tax.is_included && clause.holds(subject) => {
            Some(tax.rates_of(subject).map(|at| tax.rates[at].share.0).sum::<i128>())
        }
        _ => None,
    };
    Rate(taxes.iter().filter_map(share).sum())
}
