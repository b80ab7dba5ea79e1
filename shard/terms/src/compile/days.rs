//! Clauses that begin or end on a day (docs/pricing/rules/time.md).

use reckoner_core::base::problem::DocumentPath;
use reckoner_core::base::time::{CycleOrDay, Timestamp};
use reckoner_core::pricing::active::Span;

use super::Compiler;
use crate::contract::{Clause, Mechanism};
use crate::document::Heading;

impl Compiler<'_> {
    /// The days of a clause; none where it goes by cycles alone.
    pub(crate) fn days(&mut self, heading: &Heading<'_>, clause: &Clause, path: &DocumentPath) -> Vec<Span> {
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
        }
        vec![span]
    }
}
