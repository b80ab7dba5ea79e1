//! What clauses are to each other: two that claim the same exclusive place, waivers that entitle to each other in a
//! ring, triggers that wait for each other. A clause by itself is checked in `compile.rs`.

use std::collections::BTreeMap;

use reckoner_core::base::problem::DocumentPath;
use reckoner_core::base::work::Work;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::scope::{Granularity, Scope};

use crate::clauses::percent::Threshold;
use crate::compile::Compiler;
use crate::contract::{Clause, Mechanism};

/// Triggered clauses that are looked at in pairs: beyond, only a warning is missing.
const TRIGGERED_MAX: usize = 64;

impl Compiler<'_> {
    pub(crate) fn check_conflicts(&mut self, clauses: &[Clause]) {
        let Some(catalogue) = self.catalogue else { return };
        self.check_exclusive(clauses, catalogue);

        // A ring of waivers is an error, because none of them can come first.
        let waivers: Vec<(usize, &Scope, &Scope)> = clauses
            .iter()
            .enumerate()
            .filter_map(|(index, clause)| match &clause.mechanism {
                Mechanism::Waiver(waiver) => Some((index, &waiver.source, &clause.scope)),
                _ => None,
            })
            .collect();
        if let Some(ring) = ring(&waivers, catalogue, self.work) {
            let names = names(clauses, &ring);
            self.problems.error(
                &DocumentPath::top().key("clauses").index(ring[0]),
                format!(
                    "waiver clauses {names} have a circular dependency: each clause discounts usage (`target`) that \
                     earns the discount of another clause (`source`)"
                ),
                "remove one of the waiver clauses, or narrow its `source` or `target` to break the circular \
                 dependency",
            );
        }

        // A ring of spend triggers only gets a warning, because the order of the clauses decides it.
        let triggered: Vec<(usize, &Scope, &Scope)> = clauses
            .iter()
            .enumerate()
            .filter_map(|(index, clause)| match &clause.mechanism {
                Mechanism::Percent(percent) => {
                    let trigger = percent.trigger.as_ref()?;
                    let by_spend = matches!(trigger.threshold, Threshold::Spend(_));
                    by_spend.then_some((index, &trigger.scope, &clause.scope))
                }
                _ => None,
            })
            .collect();
        let few = triggered.len() <= TRIGGERED_MAX;
        if let Some(ring) = few.then(|| ring(&triggered, catalogue, self.work)).flatten() {
            let names = names(clauses, &ring);
            self.problems.warning(
                &DocumentPath::top().key("clauses").index(ring[0]),
                format!(
                    "clauses {names} have spend triggers that depend on each other; the first discount lowers the \
                     spend, so a later clause may not reach its `trigger` threshold"
                ),
                "base each `trigger` on `quantity` instead of `spend`, because discounts do not lower quantities; or \
                 check that the clauses apply in the intended order",
            );
        }
    }

    /// In one exclusive group the narrower scope wins, so two that are equally narrow must not meet.
    fn check_exclusive(&mut self, clauses: &[Clause], catalogue: &Catalogue) {
        let mut groups: BTreeMap<(&str, Granularity), Vec<&Clause>> = BTreeMap::new();
        for (index, clause) in clauses.iter().enumerate() {
            let Some(group) = clause.exclusive_group.as_deref() else { continue };
            let rivals = groups.entry((group, clause.scope.granularity())).or_default();
            for other in rivals.iter().take_while(|_| self.work.step()) {
                if in_force_together(clause, other) && clause.scope.can_meet(&other.scope, catalogue, self.work) {
                    let (id, other) = (&clause.id, &other.id);
                    self.problems.error(
                        &DocumentPath::top().key("clauses").index(index).key("exclusive_group"),
                        format!(
                            "clauses {other} and {id} conflict in exclusive group {group}: both can match the same \
                             bill line, and neither `scope` is more specific than the other"
                        ),
                        "narrow the scope of one clause, or move it to another exclusive group",
                    );
                    break;
                }
            }
            rivals.push(clause);
        }
    }
}

pub(crate) fn in_force_together(one: &Clause, other: &Clause) -> bool {
    let ends_before = |one: &Clause, other: &Clause| one.times().1 <= other.times().0;
    !ends_before(one, other) && !ends_before(other, one)
}

/// The first ring among rows of (clause, what it reads, what it changes), where what one changes the next one reads.
fn ring(rows: &[(usize, &Scope, &Scope)], catalogue: &Catalogue, work: &Work) -> Option<Vec<usize>> {
    let feeds = |one: usize, other: usize| one != other && rows[one].2.can_meet(rows[other].1, catalogue, work);
    let followers = |one| (0..rows.len()).take_while(|_| work.step()).filter(move |other| feeds(one, *other)).collect();
    let next: Vec<Vec<usize>> = (0..rows.len()).map(followers).collect();
    // Depth first, without recursion: a path of (row, which of its followers comes next).
    let (mut done, mut is_on_path) = (vec![false; rows.len()], vec![false; rows.len()]);
    for start in 0..rows.len() {
        let mut path: Vec<(usize, usize)> = vec![(start, 0)];
        is_on_path[start] = true;
        while let Some((row, at)) = path.last_mut() {
            let Some(follower) = next[*row].get(*at).copied().filter(|_| !done[*row]) else {
                (done[*row], is_on_path[*row]) = (true, false);
                path.pop();
                continue;
            };
            *at += 1;
            if is_on_path[follower] {
                let from = path.iter().position(|(row, _)| *row == follower).unwrap_or_default();
                let mut ring: Vec<usize> = path[from..].iter().map(|(row, _)| rows[*row].0).collect();
                ring.sort_unstable();
                return Some(ring);
            }
            path.push((follower, 0));
            is_on_path[follower] = true;
        }
    }
    None
}

fn names(clauses: &[Clause], ring: &[usize]) -> String {
    let names: Vec<&str> = ring.iter().map(|index| clauses[*index].id.as_str()).collect();
    names.join(", ")
}
