//! Clauses that begin or end on a day (docs/pricing/rules/time.md).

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
            let message = format!(
                "clause {id} covers no day, because its start ({}) is not before its end ({})",
                day.date(),
                span.end().date()
            );
            self.problems.error(&path, message, "set `until` to a later day; the `until` day itself is not covered");
        }

        let help = match &clause.mechanism {
            Mechanism::Minimum(_) | Mechanism::Maximum(_) => {
                "set `effective` and `until` to billing cycles, such as 2026-09; to start or end the clause \
                 mid-cycle, set `prorate` and put the day in `from` or `to`"
            }
            Mechanism::Fee(_) => {
                "set `effective` and `until` to billing cycles, such as 2026-09; to charge a fee for part of a cycle, \
                 replace the clause with a subscription to a catalogue fee"
            }
            Mechanism::UsageCommitment(_)
            | Mechanism::Commitment(_)
            | Mechanism::CustomLine(_)
            | Mechanism::Currency(_) => "use a cycle such as 2026-09",
            Mechanism::Prepayment(own) if own.purchase.is_some() && from.is_some() => {
                "with `purchase: true`, set `effective` to a cycle such as 2026-09"
            }
            mechanism if mechanism.yearly().is_some() => "use a cycle such as 2026-09",
            _ => "",
        };
        if !help.is_empty() {
            self.problems.error(
                &path,
                format!(
                    "clause {id} starts or ends on a specific day, but this kind of clause requires a whole billing \
                     cycle"
                ),
                help,
            );
        } else if self.entries.grants.duration(id).is_none() {
            // A call chooses a day only if the meters keep days. A later meter must not make the contract invalid.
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
            let message = format!(
                "clause {id} starts or ends mid-cycle on {day}, but meter {} cannot split usage by day",
                meter.id
            );
            self.problems.error(
                path,
                message,
                "start and end the clause on whole cycles, such as 2026-09, or remove this meter's usage from \
                 `scope`; only a meter with daily totals, such as `aggregation: sum` with `bucket: day`, supports a \
                 mid-cycle date",
            );
        }
    }
}
