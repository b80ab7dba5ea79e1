//! What a clause's yearly ladder charges or gives back because spend of other cycles left it
//! (docs/pricing/rules/annual-tiers.md).
//! That difference is a part of what usage costs, so later percentages, ladders and commitments count it like usage.

use reckoner_core::base::money::{Money, Rate};
use reckoner_terms::contract::{Clause, Mechanism};
use reckoner_terms::document::scope::{Per, PercentBase};

use crate::clauses::derived::{DerivedLine, derived, overflow};
use crate::draft::{Draft, Terms};
use crate::input::FoldError;

/// The text of such a line.
pub const YEAR_TO_DATE: &str = "year to date";

impl<'a> Terms<'a> {
    /// Charges what other bills of a clause's year cost more by now, or less: each payer its own, or the root's.
    pub(crate) fn year_to_date(
        &self,
        clause: &Clause,
        per: Per,
        group: &[usize],
        exact: Money,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let amount = self.round(exact).ok_or_else(|| overflow(clause))?;
        if amount.is_zero() {
            return Ok(());
        }
        let own = group.first().filter(|_| per == Per::Payer).map(|index| drafts[*index].payer);
        let payer = own.unwrap_or_else(|| self.payer_of(None));
        let funding = match amount < Money::ZERO && self.input.rules.refills_funders {
            true => Some(self.funding_of_returns(clause, group, drafts).ok_or_else(|| overflow(clause))?),
            false => None,
        };
        let index = Draft::index_of(payer, drafts);
        let draft = &mut drafts[index];
        let line = derived(clause, DerivedLine { amount, text: Some(YEAR_TO_DATE.into()), ..DerivedLine::default() });
        let item = draft.charge(payer, clause.id.as_str(), &clause.id, line)?;

        // The charges that come back decide in whose scope the difference lies.
        let mut causes = self.usage_items(clause, draft);
        causes.retain(|item| !self.is_of_now(draft, *item));
        draft.year_to_date.insert(item, if causes.is_empty() { vec![item] } else { causes });
        draft.year_to_date_funding.extend(funding.map(|weights| (item, weights)));
        Ok(())
    }

    /// The items of such differences that a later clause counts.
    pub(crate) fn year_to_date_items(&self, clause: &Clause, draft: &Draft<'_>) -> Vec<usize> {
        let is_market =
            |item| matches!(&clause.mechanism, Mechanism::Commitment(own) if self.is_market(own, draft, item));
        let holds = |item: &usize| self.holds(clause, draft, *item) && !is_market(*item);
        draft.year_to_date.iter().filter(|(_, causes)| causes.iter().all(holds)).map(|(item, _)| *item).collect()
    }

    /// Adds a clause's share to each difference, whatever its sign. A discount's share is below zero.
    pub(crate) fn share_of_year_to_date(
        &self,
        clause: &Clause,
        (share, of): (Rate, PercentBase),
        draft: &mut Draft<'_>,
    ) -> Result<(), FoldError> {
        for item in self.year_to_date_items(clause, draft) {
            let counts = |stage| of == PercentBase::Remaining || stage != clause.stages()[0];
            let base = self.sum(draft, item, counts).ok_or_else(|| overflow(clause))?;
            let amount = base.share(share).and_then(|amount| self.round(amount)).ok_or_else(|| overflow(clause))?;

            // Discounts that add up take no more than there is.
            let net = draft.net[item];
            let amount = if base < Money::ZERO { amount.min(-net) } else { amount.max(-net) };
            if !amount.is_zero() {
                let rate = Some(Rate(share.0.abs()));
                draft.add(item, derived(clause, DerivedLine { base, rate, amount, ..DerivedLine::default() }))?;
            }
        }
        Ok(())
    }
}
