//! Lets dated clauses share the progress of their cycle, so that restating a clause from any day changes no total.

use reckoner_core::base::ladder_span::LadderSpan;
use reckoner_core::base::money::Money;
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::document::fee::Prorate;
use reckoner_core::pricing::order::Stage;
use reckoner_terms::clauses::steps::Steps;
use reckoner_terms::clauses::succession::{Term, limit};
use reckoner_terms::contract::Clause;
use reckoner_terms::document::scope::TierModel;

use super::subjects::subject_of;
use crate::body::bill::{Line, Source};
use crate::draft::{Draft, Terms};
use crate::portion::{Portion, final_size};

/// The usage or spend of a dated clause's scope on the cycle's days before it and after it.
#[derive(Clone, Copy, Default)]
pub(super) struct OtherDays {
    before: i128,
    after: i128,
}

impl OtherDays {
    pub fn add(&mut self, is_before: bool, amount: i128) {
        let sum = if is_before { &mut self.before } else { &mut self.after };
        *sum = sum.saturating_add(amount);
    }

    /// The part of a ladder that the clause's `own` usage covers. The whole cycle chooses a volume tier.
    pub fn span(&self, steps: &Steps, own: i128) -> LadderSpan {
        let (from, after) = (self.before.max(0), if steps.model == TierModel::Volume { self.after } else { 0 });
        LadderSpan { from, to: from.saturating_add(own).saturating_add(after) }
    }
}

impl<'a> Terms<'a> {
    /// The clauses that share this cycle with one, itself included, in order of time. Empty if there are none.
    pub(super) fn succession(&self, clause: &Clause) -> Vec<Term<'a>> {
        let in_cycle = |term: &Term<'a, Span>| {
            Some(Term { clause: term.clause, position: term.position, time: term.time.part_of(&self.input.period())? })
        };
        let terms = Vec::from_iter(self.successions.with(clause).iter().filter_map(in_cycle));
        let is_shared = terms.len() > 1 && terms.iter().any(|term| std::ptr::eq(term.clause, clause));
        if is_shared { terms } else { Vec::new() }
    }

    /// The lines that the other clauses of a succession have added so far.
    pub(super) fn lines_of_succession<'d>(&self, clause: &Clause, draft: &'d Draft<'_>) -> Vec<(usize, &'d Line)> {
        let terms = self.succession(clause);
        let is_of_succession = |line: &&Line| matches!(&line.source, Source::Clause { clause, .. } if terms.iter().any(|term| term.clause.id == *clause));
        let lines = if terms.is_empty() { &[][..] } else { &draft.lines };
        let of_clauses = lines.iter().filter(|line| line.stage != Stage::Reservations);
        of_clauses.filter(is_of_succession).filter_map(|line| Some((line.item? as usize, line))).collect()
    }

    /// The items that a dated clause would apply to on other days of the cycle, and whether each lies before it.
    pub(super) fn items_of_other_days(&self, clause: &Clause, draft: &Draft<'_>) -> Vec<(usize, bool)> {
        let Some(days) = clause.days.first().filter(|_| self.input.rules.shares_progress) else { return Vec::new() };
        let side = |(item, series): (usize, &usize)| {
            let subject = subject_of(self.catalogue, &self.used[*series]);
            let counts = !days.contains(subject.at) && clause.is_about(&subject) && self.wins(clause, draft, item);
            (counts && draft.has_lines(item) && self.is_of_now(draft, item)).then_some((item, subject.at < days.from))
        };
        draft.items.iter().enumerate().filter_map(side).collect()
    }

    /// A clause's minimum or maximum in this cycle. The last clause of a succession to apply settles it for all.
    pub(crate) fn limit_of(&self, clause: &Clause) -> Option<Money> {
        let (terms, calendar) = (self.succession(clause), &self.hierarchy.calendar);
        let Some(last) = terms.iter().max_by_key(|term| term.position) else {
            return limit(clause).and_then(|(amount, prorating)| prorating.of(amount, self.cycle, calendar));
        };
        let portion = |term: &Term<'_>| {
            let (amount, prorating) = limit(term.clause)?;
            let (time, is_prorated) =
                (prorating.counted(calendar).part_of(&term.time)?, prorating.prorate != Prorate::None);
            Some(Portion { size: amount.0, time, period: self.input.period(), is_prorated })
        };
        std::ptr::eq(last.clause, clause).then(|| Money(final_size(terms.iter().filter_map(portion))))
    }
}
