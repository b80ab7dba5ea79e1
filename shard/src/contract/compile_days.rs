//! Clauses that begin or end on a day (BILLING.md decision 22).

use super::compile::Compiler;
use super::document::Heading;
use super::terms::{Clause, Mechanism};
use crate::base::problem::DocumentPath;
use crate::base::time::{CycleOrDay, Timestamp};
use crate::pricing::active::Span;

impl Compiler<'_> {
    /// The days of a clause; none where it goes by cycles alone.
    pub(super) fn days(&mut self, heading: &Heading<'_>, clause: &Clause, path: &DocumentPath) -> Vec<Span> {
        let (from, to) = (heading.effective.and_then(CycleOrDay::day), heading.until.and_then(CycleOrDay::day));
        let Some(day) = from.or(to) else { return Vec::new() };
        let (id, path) = (heading.id, path.key(if from.is_some() { "effective" } else { "until" }));
        let span = Span { from: from.unwrap_or(Timestamp(i64::MIN)), to };
        if span.end() <= span.from {
            let message = format!("clause {id} begins on {} and ends before {}", day.date(), span.end().date());
            self.problems.error(&path, message, "until names the first day that no longer counts");
        }

        let help = match &clause.mechanism {
            Mechanism::Minimum(_) | Mechanism::Maximum(_) => "write cycles, like 2026-09, and from or to with prorate",
            Mechanism::Fee(_) => "write cycles, like 2026-09, or subscribe to a fee of the catalogue",
            Mechanism::UsageCommitment(_)
            | Mechanism::Commitment(_)
            | Mechanism::CustomLine(_)
            | Mechanism::Currency(_) => "write cycles, like 2026-09",
            Mechanism::Prepayment(own) if own.purchase.is_some() && from.is_some() => "let it begin with a cycle",
            mechanism if mechanism.yearly().is_some() => "write cycles, like 2026-09",
            _ => "",
        };
        if !help.is_empty() {
            self.problems.error(&path, format!("clause {id} holds for whole cycles, and names a day"), help);
        } else {
            [from, to].into_iter().flatten().for_each(|day| self.check_meters(clause, day, &path));
        }
        vec![span]
    }

    /// Usage can be divided on a day within a cycle only where its meter keeps days.
    fn check_meters(&mut self, clause: &Clause, day: Timestamp, path: &DocumentPath) {
        let Some((catalogue, hierarchy)) = self.catalogue.zip(self.hierarchy) else { return };
        if hierarchy.calendar.start(hierarchy.calendar.cycle_of(day)) == day {
            return;
        }
        let coarse = clause.scope.reach(catalogue, self.work).find(|(meter, sku)| {
            let is_left_out = || clause.exclude.iter().any(|scope| scope.can_match(meter, sku, self.work));
            !meter.tells_days() && catalogue.sku_by_id(sku.id.as_str()).is_some() && !is_left_out()
        });
        if let Some((meter, _)) = coarse {
            let (id, day) = (&clause.id, day.date());
            let message = format!("clause {id} begins or ends on {day}, which meter {} does not tell apart", meter.id);
            self.problems.error(path, message, "use a sum with bucket: day, narrow the scope, or write a cycle");
        }
    }
}
