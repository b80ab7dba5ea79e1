//! Taxes: those that are added to what was charged, and those that prices have in them (BILLING.md decision 25).

use std::collections::BTreeMap;

use super::derived::{DerivedLine, derived, overflow};
use super::draft::{Draft, Terms};
use super::input::FoldError;
use super::paid_terms::tax_lines;
use super::returned::ReturnedCharge;
use super::usage_stage::ChargeReason;
use crate::base::money::{Money, Rate};
use crate::contract::scope::Subject;
use crate::contract::tax::Tax;
use crate::contract::terms::{Clause, Mechanism};
use crate::pricing::order::Stage;

impl Terms<'_> {
    pub(super) fn tax(&self, clause: &Clause, tax: &Tax, drafts: &mut [Draft<'_>]) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let taxes = if tax.is_included { self.contract.clauses_of(Stage::Tax, self.cycle) } else { Vec::new() };
        for draft in drafts.iter_mut() {
            // Add up what is taxed, by rate, service and all the tax that is in it.
            let mut bases: BTreeMap<(usize, &str, Rate), Money> = BTreeMap::new();
            let own: &Draft<'_> = draft;
            for item in (0..own.net.len()).filter(|item| self.is_taxed(own, *item)) {
                let subject = self.subject(own, item);
                if let Some(rate) = tax.rate_of(&subject).filter(|_| clause.holds(&subject)) {
                    let base =
                        bases.entry((rate, &subject.dimensions.service, included(&taxes, &subject))).or_default();
                    *base = base.checked_add(own.net[item]).ok_or_else(overflow)?;
                }
            }

            // Each sum is rounded once.
            let bases: Vec<_> = bases
                .into_iter()
                .map(|((rate, service, within), base)| (rate, service.to_owned(), within, base))
                .collect();
            let payer = draft.payer.clone();
            for (rate, service, within, base) in bases {
                let rate = &tax.rates[rate];
                let line = derived(
                    clause,
                    DerivedLine {
                        base,
                        rate: Some(rate.share),
                        text: Some(rate.text.clone()),
                        ..DerivedLine::default()
                    },
                );
                let within = Some(within).filter(|_| tax.is_included);
                for line in tax_lines(line, within, &self.catalogue.rounding).ok_or_else(overflow)? {
                    draft.charge(&payer, &service, &clause.id, line)?;
                }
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
