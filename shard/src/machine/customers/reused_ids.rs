//! Rejects a prepayment that takes over the id of a fee on an issued bill. The cycle's next bill would merge the
//! purchase with the reversal of that fee, and the journal would value the prepayment at their difference.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::ClauseId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::CycleId;
use reckoner_rating::invoicing::kind::Cause;
use reckoner_terms::contract::{Contract, Mechanism};

use crate::machine::state::RootRow;

/// Checks a version that governs from `effective`.
pub(in crate::machine) fn check_prepayment_ids(
    row: &RootRow,
    contract: &Contract,
    effective: CycleId,
    machine: u32,
) -> Result<(), Refusal> {
    let mut new_ids = prepayment_ids(contract);
    if !supports(machine, Feature::ReservedNames) || new_ids.is_empty() {
        return Ok(());
    }
    if let Some(replaced) = row.contract_at(effective).and_then(|version| version.compile().ok()) {
        let known = prepayment_ids(&replaced);
        new_ids.retain(|id| !known.contains(id));
    }

    let runs = row.cycles.off_cycle.iter().map(|bills| &bills.run).chain(&row.cycles.run);
    let rated = runs.filter(|run| run.cycle >= effective && run.cause.rates_cycle() && run.cause != Cause::TopUp);
    let closed = row.cycles.cut.iter().filter(|cut| cut.cycle >= effective).map(|cut| (&*cut.inputs, cut.cycle));
    let billed = closed.chain(rated.map(|run| (&run.inputs, run.cycle)));
    let billed_in = BTreeMap::from_iter(billed.filter_map(|(inputs, cycle)| Some((inputs.contract?, cycle))));
    for version in row.contracts.iter().take_while(|_| !new_ids.is_empty()) {
        let Some(cycle) = billed_in.get(&(version.version, version.hash)) else { continue };
        let reused = version.compile().into_iter().flat_map(|billed| billed.clauses).find(|clause| {
            matches!(clause.mechanism, Mechanism::Fee(_) | Mechanism::PercentFee(_) | Mechanism::CustomLine(_))
                && clause.is_in_force(*cycle)
                && new_ids.contains(&clause.id)
        });
        if let Some(fee) = reused {
            let detail = format!(
                "prepayment {} has the id of a fee of {cycle}, and that cycle already has a bill, so its next bill \
                 could not tell the two apart; give the prepayment a new `id`",
                fee.id
            );
            return Err(Refusal::new(Reason::InvalidDocument, detail));
        }
    }
    Ok(())
}

fn prepayment_ids(contract: &Contract) -> BTreeSet<&ClauseId> {
    let prepayments = contract.clauses.iter().filter(|clause| matches!(clause.mechanism, Mechanism::Prepayment(_)));
    prepayments.map(|clause| &clause.id).collect()
}
