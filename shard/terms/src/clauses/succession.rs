//! Clauses that succeed each other: one begins when another of the same kind and scope ends.

use std::collections::BTreeMap;

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::pricing::active::{Prorating, Span};

use crate::contract::{Clause, Contract, Mechanism};

/// The successions of a contract, each in order of time and with at least two clauses.
#[derive(Default)]
pub struct Successions<'a>(Vec<Vec<Term<'a, Span>>>);

/// A clause with its days, in local time.
#[derive(Clone, Copy)]
pub struct Term<'a, T = Period> {
    pub clause: &'a Clause,
    /// In the contract. The clauses of a succession apply in this order.
    pub position: usize,
    pub time: T,
}

impl<'a> Successions<'a> {
    pub fn of(contract: &'a Contract, calendar: &Calendar) -> Successions<'a> {
        let can_succeed = |clause: &Clause| clause.plan_fees.is_none() && is_same_kind(clause, clause);
        let has_end = |clause: &Clause| {
            clause.until.is_some()
                || !clause.days.is_empty()
                || limit(clause).is_some_and(|(_, of)| of.span.to.is_some())
        };
        if !contract.clauses.iter().any(|clause| has_end(clause) && can_succeed(clause)) {
            return Successions::default();
        }
        let clauses = contract.clauses.iter().enumerate().filter(|(_, clause)| can_succeed(clause));
        let term = |(position, clause)| Some(Term { clause, position, time: days(clause, calendar)? });
        let mut terms = Vec::from_iter(clauses.filter_map(term));
        terms.sort_by_key(|term| term.time.from);

        let (mut successions, mut by_end) =
            (Vec::<Vec<Term<'a, Span>>>::new(), BTreeMap::<Timestamp, Vec<usize>>::new());
        for term in terms {
            let ending = by_end.entry(term.time.from).or_default();
            let continued = ending.iter().position(|known| is_same_kind(successions[*known][0].clause, term.clause));
            let succession = continued.map_or(successions.len(), |position| ending.remove(position));
            successions.resize_with(successions.len().max(succession + 1), Vec::new);
            successions[succession].push(term);
            by_end.entry(term.time.end()).or_default().push(succession);
        }
        successions.retain(|terms| terms.len() > 1);
        Successions(successions)
    }

    /// The succession that a clause belongs to. Empty if there is none.
    pub fn with(&self, clause: &Clause) -> &[Term<'a, Span>] {
        let has_it = |terms: &&Vec<Term<'a, Span>>| terms.iter().any(|term| std::ptr::eq(term.clause, clause));
        self.0.iter().find(has_it).map_or(&[], Vec::as_slice)
    }

    /// The clauses that one succeeds, directly or not.
    pub fn before(&self, clause: &Clause) -> impl Iterator<Item = &'a Clause> {
        self.with(clause).iter().map(|term| term.clause).take_while(move |known| !std::ptr::eq(*known, clause))
    }
}

/// Whether two clauses count the same usage in the same way. Clauses without progress are of no kind.
fn is_same_kind(one: &Clause, other: &Clause) -> bool {
    use Mechanism::*;
    let is_same_measure = match (&one.mechanism, &other.mechanism) {
        (TieredRate(one), TieredRate(other)) => one.per == other.per,
        (Volume(one), Volume(other)) => (one.per, one.measure) == (other.per, other.measure),
        (UsageCommitment(one), UsageCommitment(other)) => one.measure == other.measure,
        (Percent(one), Percent(other)) => one.stage == other.stage,
        (Waiver(one), Waiver(other)) => {
            (one.per, &one.source) == (other.per, &other.source) && !one.hourly && !other.hourly
        }
        (FixedDiscount(one), FixedDiscount(other)) => {
            (one.per, one.stage) == (other.per, other.stage) && !one.lasting && !other.lasting
        }
        (PercentFee(one), PercentFee(other)) => (one.per, &one.account) == (other.per, &other.account),
        (Minimum(one), Minimum(other)) | (Maximum(one), Maximum(other)) => {
            (one.per, &one.payer) == (other.per, &other.payer)
        }
        _ => false,
    };
    is_same_measure && (&one.scope, &one.exclude) == (&other.scope, &other.exclude)
}

/// The minimum or maximum of a clause.
pub fn limit(clause: &Clause) -> Option<(Money, Prorating)> {
    match &clause.mechanism {
        Mechanism::Minimum(limit) | Mechanism::Maximum(limit) => Some((limit.amount, limit.prorating)),
        Mechanism::PercentFee(fee) => Some((fee.minimum, fee.prorating)),
        _ => None,
    }
}

fn days(clause: &Clause, calendar: &Calendar) -> Option<Span> {
    let cycles = Span { from: calendar.start(clause.effective), to: clause.until.map(|until| calendar.start(until)) };
    match &clause.mechanism {
        Mechanism::Minimum(limit) | Mechanism::Maximum(limit) => cycles.and(&limit.prorating.counted(calendar)),
        _ => cycles.and(clause.days.first().unwrap_or(&Span::ALWAYS)),
    }
}
