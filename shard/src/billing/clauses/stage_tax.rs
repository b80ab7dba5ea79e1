//! Taxes: those that are added to what was charged, and those that prices have in them (BILLING.md decision 25).

use smallvec::SmallVec;
use smol_str::SmolStr;

use super::derived::{DerivedLine, derived, overflow};
use crate::base::money::{Money, Rate};
use crate::billing::adjustments::paid_terms::tax_lines;
use crate::billing::adjustments::returned::ReturnedCharge;
use crate::billing::body::bill::Line;
use crate::billing::draft::{Draft, Terms};
use crate::billing::input::FoldError;
use crate::billing::rating::usage_stage::ChargeReason;
use crate::contract::scope::Subject;
use crate::contract::tax::Tax;
use crate::contract::terms::{Clause, Mechanism};
use crate::pricing::order::Stage;
use crate::pricing::rounding::RoundingRule;

impl Terms<'_> {
    pub(in crate::billing) fn tax(
        &self,
        clause: &Clause,
        tax: &Tax,
        drafts: &mut [Draft<'_>],
    ) -> Result<(), FoldError> {
        let taxes = if tax.is_included { self.contract.clauses_of(Stage::Tax, self.cycle) } else { Vec::new() };
        for draft in drafts.iter_mut() {
            let (own, payer): (&Draft<'_>, _) = (draft, draft.payer.clone());
            let items = (0..own.net.len()).filter(|item| self.is_taxed(own, *item));
            let charges = items.map(|item| (self.subject(own, item), own.net[item]));
            let lines = tax_by_service((clause, tax), &taxes, charges, &self.catalogue.rounding);
            for (service, line) in lines.ok_or_else(|| overflow(clause))? {
                draft.charge(&payer, &service, &clause.id, line)?;
            }
        }
        Ok(())
    }

    /// Taxes are not taxed, and what comes back takes the taxes of then with it.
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

/// The lines of one tax on some charges, each with its service. `taxes` are all that are in force. `None` on overflow.
pub(in crate::billing) fn tax_by_service<'s>(
    (clause, tax): (&Clause, &Tax),
    taxes: &[&Clause],
    charges: impl Iterator<Item = (Subject<'s>, Money)>,
    rounding: &RoundingRule,
) -> Option<Vec<(SmolStr, Line)>> {
    // Add up what is taxed, by rate, service and all the tax that is in it.
    let mut bases = SmallVec::<[((usize, &str, Option<Rate>), Money); 8]>::new();
    for (subject, amount) in charges {
        if let Some(rate) = tax.rate_of(&subject).filter(|_| clause.holds(&subject)) {
            let key = (rate, &*subject.dimensions.service, tax.is_included.then(|| included(taxes, &subject)));
            match bases.binary_search_by(|(own, _)| own.cmp(&key)) {
                Ok(at) => bases[at].1 = bases[at].1.checked_add(amount)?,
                Err(at) => bases.insert(at, (key, amount)),
            }
        }
    }

    // Each sum is rounded once.
    let mut lines = Vec::with_capacity(bases.len());
    for ((rate, service, within), base) in bases {
        let (rate, text) = (Some(tax.rates[rate].share), Some(tax.rates[rate].text.clone()));
        let line = derived(clause, DerivedLine { base, rate, text, ..DerivedLine::default() });
        tax_lines(line, within, rounding, |line| lines.push((service.into(), line)))?;
    }
    Some(lines)
}

/// The rates of all taxes that a price has in it, added up.
fn included(taxes: &[&Clause], subject: &Subject<'_>) -> Rate {
    let share = |clause: &&Clause| match &clause.mechanism {
        Mechanism::Tax(tax) if tax.is_included && clause.holds(subject) => {
            Some(tax.rates[tax.rate_of(subject)?].share.0)
        }
        _ => None,
    };
    Rate(taxes.iter().filter_map(share).sum())
}
