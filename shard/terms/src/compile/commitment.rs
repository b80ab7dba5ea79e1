//! Checks and compiles annual spend commitments and their early renewals.

use std::collections::BTreeSet;

use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::Rate;
use reckoner_core::base::problem::DocumentPath;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::compile::ladder::number;

use super::{AMOUNT_MAX, Compiler};
use crate::clauses::commitment::Commitment;
use crate::clauses::year::YEARS_MAX;
use crate::contract::{Clause, Mechanism};
use crate::document::commitment::{CommitmentDocument, OnEnd};

impl Compiler<'_> {
    pub(crate) fn commitment(
        &mut self,
        id: &str,
        own: &CommitmentDocument,
        effective: CycleId,
        path: &DocumentPath,
    ) -> Mechanism {
        let starts = own.starts.unwrap_or(effective);
        if starts > effective {
            let message = format!(
                "the first contract year of clause {id} starts in {starts}, after the clause takes effect in \
                 {effective}"
            );
            self.problems.error(
                &path.key("starts"),
                message,
                "set `starts` to the clause's first cycle, or to an earlier cycle",
            );
        }

        // Each contract year has its own committed amount.
        let years_place = path.key("years");
        if own.years.is_empty() || own.years.len() > YEARS_MAX as usize {
            let message = format!("clause {id} has {} years", own.years.len());
            self.problems.error(
                &years_place,
                message,
                format!("list the committed amount for each of 1 to {YEARS_MAX} contract years"),
            );
        }
        let mut years = Vec::with_capacity(own.years.len());
        for (index, text) in own.years.iter().enumerate() {
            years.push(number(text, "year", AMOUNT_MAX, &years_place.index(index), &mut self.problems));
        }

        // Marketplace spend counts towards the commitment only up to a share.
        let marketplace = own.marketplace.as_ref().map(|scope| self.scope(id, scope, &path.key("marketplace")));
        let marketplace_share = number(
            &own.marketplace_share,
            "marketplace_share",
            Rate::ONE,
            &path.key("marketplace_share"),
            &mut self.problems,
        );

        if own.prorate && own.on_end.is_some_and(|on_end| on_end != OnEnd::Elapsed) {
            let message = format!("clause {id} sets both `prorate` and another `on_end`");
            self.problems.error(&path.key("prorate"), message, "remove `prorate`, which means `on_end: elapsed`");
        }
        let rollover = own.rollover.as_ref();
        let rollover =
            rollover.map(|text| number(text, "rollover", Rate::ONE, &path.key("rollover"), &mut self.problems));
        let replaces = own.replaces.as_ref().map(|old| ClauseId::new(old));
        let replaces =
            replaces.and_then(|old| old.map_err(|error| self.problems.refuse(&path.key("replaces"), error)).ok());

        Mechanism::Commitment(Box::new(Commitment {
            shares: self.shares_by_year(id, own, path),
            base: own.base,
            on_end: own.on_end.unwrap_or(if own.prorate { OnEnd::Elapsed } else { OnEnd::Year }),
            starts,
            years,
            marketplace,
            marketplace_share,
            credits_reduce: own.credits_reduce,
            counts_fees: own.counts_fees,
            rollover: rollover.unwrap_or_default(),
            carries_surplus: own.carry_surplus,
            replaces,
            payer: own.payer.clone(),
            own_bill: own.own_bill,
        }))
    }

    fn shares_by_year(&mut self, id: &str, commitment: &CommitmentDocument, path: &DocumentPath) -> Vec<Rate> {
        let (share, years) = (self.share(&commitment.percent, &path.key("percent")), commitment.years.len());
        let (percents, path) = (&commitment.percent_by_year, path.key("percent_by_year"));
        if percents.is_empty() {
            return vec![share; years];
        }
        if !share.is_zero() {
            let message = format!("clause {id} has both `percent` and `percent_by_year`");
            self.problems.error(&path, message, "set only one of them");
        }
        if percents.len() != years {
            let message = format!("clause {id} has {} percentages for {years} years", percents.len());
            self.problems.error(&path, message, "list one percentage for each entry of `years`");
        }
        percents.iter().take(years).enumerate().map(|(year, text)| self.share(text, &path.index(year))).collect()
    }

    /// A renewal reads the terms of the commitment that it replaces in its first cycle, and in no later one.
    pub(crate) fn check_renewals(&mut self, clauses: &[Clause]) {
        let mut replaced = BTreeSet::new();
        for (index, clause) in clauses.iter().enumerate() {
            let Mechanism::Commitment(renewal) = &clause.mechanism else { continue };
            let (id, starts) = (&clause.id, renewal.starts);
            let Some(old) = renewal.replaces.as_ref().filter(|_| self.document.effective <= starts) else { continue };
            // A file can leave the old clause out. It is added from the previous version.
            let Some(old) = clauses.iter().find(|other| other.id == *old) else { continue };
            let (problem, help) = if old.id == *id || !matches!(old.mechanism, Mechanism::Commitment(_)) {
                ("that is no other commitment", "correct the id, or remove `replaces`".to_owned())
            } else if !replaced.insert(&old.id) {
                ("another clause replaces it too", "remove one `replaces`".to_owned())
            } else if clause.effective != starts {
                ("its own first year began earlier", "remove `starts`".to_owned())
            } else if old.until != Some(starts) {
                ("that commitment does not end when this one starts", format!("set `until: {starts}` in it"))
            } else {
                continue;
            };
            let path = DocumentPath::top().key("clauses").index(index).key("replaces");
            self.problems.error(&path, format!("clause {id} cannot replace {}, because {problem}", old.id), help);
        }
    }
}
