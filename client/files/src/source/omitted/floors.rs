//! The omitted terms of minimums and commitments, and the order of stages that these need.

use std::collections::BTreeMap;

use reckoner_core::pricing::order::{Stage, replacement};
use reckoner_terms::document::ClauseDocument;
use reckoner_terms::document::commitment::OnEnd;
use reckoner_terms::document::scope::Per;

use super::notes::Notes;
use crate::source::stated_keys::Keys;

/// A new clause gets the defaults. One that the `previous` version has keeps its terms, which are added to `kept`.
pub(super) fn complete_floors(
    clauses: &mut [ClauseDocument],
    keys: &Keys<'_>,
    previous: &[ClauseDocument],
    kept: &mut Vec<String>,
) {
    use ClauseDocument::{Commitment, Minimum, PercentFee, UsageCommitment};
    let previous = BTreeMap::from_iter(previous.iter().map(|clause| (clause.id(), clause)));
    for clause in clauses {
        let (id, known) = (clause.id().to_owned(), previous.get(clause.id()).copied());
        let mut term = Term { id: &id, keys, kept };
        match clause {
            Minimum(minimum) => {
                let known = if let Some(Minimum(known)) = known { Some(known) } else { None };
                term.fill("counts_fees", &mut minimum.counts_fees, known.map(|known| known.counts_fees), true);
                let known = known.filter(|known| known.payer.is_some() == minimum.payer.is_some());
                let members = [&minimum.scope.payer, &minimum.scope.group, &minimum.scope.account];
                let names_owner = minimum.payer.is_some() || members.iter().any(|names| !names.is_empty());
                let per = if names_owner { Per::Payer } else { Per::Customer };
                term.fill("per", &mut minimum.per, known.map(|known| known.per), per);
                let is_of_each_payer = minimum.per == Per::Payer && minimum.payer.is_none();
                let known = known.filter(|known| known.per == minimum.per).map(|known| known.only_if_used);
                term.fill("only_if_used", &mut minimum.only_if_used, known, is_of_each_payer.then_some(false));
            }
            PercentFee(fee) if fee.minimum.is_some() => {
                let known = if let Some(PercentFee(known)) = known { Some(known) } else { None };
                let known = known.filter(|known| known.minimum.is_some()).map(|known| known.only_if_used);
                term.fill("only_if_used", &mut fee.only_if_used, known, Some(false));
            }
            UsageCommitment(commitment) if commitment.true_up => {
                let known = if let Some(UsageCommitment(known)) = known { Some(known) } else { None };
                let known = known.filter(|known| known.true_up).map(|known| known.discount_true_up);
                term.fill("discount_true_up", &mut commitment.discount_true_up, known, true);
            }
            Commitment(commitment) => {
                let known = if let Some(Commitment(known)) = known { Some(known) } else { None };
                term.fill("counts_fees", &mut commitment.counts_fees, known.map(|known| known.counts_fees), true);
                let known = known.filter(|known| known.prorate == commitment.prorate).map(|known| known.on_end);
                term.fill("on_end", &mut commitment.on_end, known, (!commitment.prorate).then_some(OnEnd::Term));
            }
            _ => (),
        }
    }
}

/// Fills in the terms of one clause.
struct Term<'t> {
    id: &'t str,
    keys: &'t Keys<'t>,
    kept: &'t mut Vec<String>,
}

impl Term<'_> {
    fn fill<T: Copy + PartialEq>(&mut self, key: &str, field: &mut T, known: Option<T>, default: T) {
        if self.keys.entry_omits("clauses", self.id, key) {
            *field = known.unwrap_or(default);
            self.kept.extend((*field != default).then(|| format!("`{key}` of clause {}", self.id)));
        }
    }
}

/// Rejects an order of stages that cannot be right, unless it only repeats the `stored` version of the same cycle.
pub(super) fn check_stages(subject: &str, stages: Option<&[Stage]>, stored: Option<&[Stage]>, notes: &mut Notes) {
    if let Some(replacement) = stages.filter(|_| stages != stored).and_then(replacement) {
        notes.missing.insert(format!(
            "{subject} orders `stages` so that a promise could be paid twice: minimums must follow fees, and \
             prepayments must follow shortfalls; set `stages: {replacement}`, or `stages: null`"
        ));
    }
}
