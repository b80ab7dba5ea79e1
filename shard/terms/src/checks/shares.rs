//! What percentages charge together, overage, fees, lines by agreement and taxes of one line: a bill must have room for
//! it. A clause by itself is checked in `compile/charges.rs`.

use reckoner_core::base::money::Rate;
use reckoner_core::base::problem::DocumentPath;
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::scope::Scope;

use super::conflicts::in_force_together;
use crate::clauses::fee::Custom;
use crate::clauses::tax::TaxRate;
use crate::compile::Compiler;
use crate::contract::{Clause, Mechanism};

/// How many times what was used a bill may come to by percentages: lots of 10^25 units are 10^37 in steps of 10^-12,
/// while 128 bits hold 1.7 * 10^38.
const TIMES_MAX: i128 = 15;
/// Shares that are compared in pairs, each with each; more of them count as if all were of one line.
const PAIRED_MAX: usize = 1_000;

/// What a clause charges of the lines in a scope.
struct Share<'a> {
    clause: usize,
    scope: &'a Scope,
    share: Rate,
}

impl Compiler<'_> {
    /// Refuses percentages that could come to more than a bill can hold.
    pub(crate) fn check_shares(&mut self, clauses: &[Clause]) {
        // Collect the percentages that can raise a bill.
        let (mut overages, mut fees, mut taxes) = (Vec::new(), Vec::new(), Vec::new());
        for (index, clause) in clauses.iter().enumerate() {
            let own = |scope, share| Share { clause: index, scope, share };
            match &clause.mechanism {
                Mechanism::UsageCommitment(commitment) => overages.push(own(&clause.scope, commitment.added())),
                Mechanism::PercentFee(fee) => {
                    let highest = fee.tiers.steps.iter().map(|step| step.rate).max();
                    fees.extend(highest.map(|share| own(&clause.scope, share)));
                }
                Mechanism::CustomLine(line) => {
                    if let Custom::Share { share, .. } = line.how {
                        fees.push(own(&clause.scope, share.max(Rate::ZERO)));
                    }
                }
                Mechanism::Tax(tax) => {
                    let groups = tax.rates.chunk_by(|_, next| next.is_additional);
                    let sum = |group: &[TaxRate]| Rate(group.iter().map(|rate| rate.share.0).sum());
                    taxes.extend(groups.map(|group| own(&group[0].scope, sum(group))));
                }
                _ => {}
            }
        }

        // Fees are on overage too, and taxes on both.
        let kinds = [overages, fees, taxes];
        let times = |sum: &dyn Fn(&[Share<'_>]) -> Rate| {
            kinds.iter().fold(Rate::ONE.0, |times, shares| {
                let more = Rate::ONE.0.saturating_add(sum(shares).0);
                multiply_divide(times, more, Rate::ONE.0, Rounding::Up).unwrap_or(i128::MAX)
            })
        };

        // Nothing needs comparing if the limit holds even with all percentages on one line.
        let most = TIMES_MAX * Rate::ONE.0;
        if times(&|shares| together(&shares[..shares.len().min(1)], shares, |_, _| true)) <= most {
            return;
        }

        // Otherwise only overlapping percentages add up. Too many to compare in pairs all count as overlapping.
        let work = self.work;
        let meet = |one: &Share<'_>, other: &Share<'_>| {
            let few = kinds.iter().all(|shares| shares.len() <= PAIRED_MAX);
            !few || work.step()
                && in_force_together(&clauses[one.clause], &clauses[other.clause])
                && one.scope.can_overlap(other.scope, work)
        };
        let of_line = |shares: &[Share<'_>]| match shares.len() {
            ..=PAIRED_MAX => together(shares, shares, meet),
            _ => together(&shares[..1], shares, meet),
        };
        let is_checked = work.step();
        if is_checked && times(&of_line) > most && !work.is_over() {
            let message = format!(
                "the contract's surcharges are too high: together, its overage charges, percentage fees, custom lines \
                 and taxes could raise a bill above the limit of {TIMES_MAX} times its usage charges"
            );
            let help = "narrow each clause's `scope` so that fewer clauses apply to the same charge; if the \
                        percentages are alternatives, put them in one clause, as the `rates` of a tax or the `tiers` \
                        of a fee";
            self.problems.error(&DocumentPath::top().key("clauses"), message, help);
        }
    }
}

/// The highest sum of what clauses charge beside one of some shares: of each clause that meets it its highest.
fn together(of: &[Share<'_>], all: &[Share<'_>], meet: impl Fn(&Share<'_>, &Share<'_>) -> bool) -> Rate {
    let sum = |one: &Share<'_>| {
        let by_clause = all.chunk_by(|a, b| a.clause == b.clause);
        let highest =
            by_clause.filter_map(|own| own.iter().filter(|other| meet(one, other)).map(|own| own.share.0).max());
        // At most as many as there are clauses, each at most 9.
        Rate(highest.sum())
    };
    of.iter().map(sum).max().unwrap_or(Rate::ZERO)
}
