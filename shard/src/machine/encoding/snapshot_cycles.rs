//! A hierarchy's cycles <-> snapshot.

use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::Timestamp;
use reckoner_rating::invoicing::cycle::{
    BillingRun, Chain, CutCycle, Cycles, IssuedBill, Late, OffCycleBills, Phase, Unbillable,
};
use reckoner_rating::invoicing::schedule::ScheduleProgress;

use super::wire_carried::{carried_from_wire, carried_to_wire};
use super::wire_values::{
    account, balance_to_wire, balances_from_wire, cause_from_wire, cause_to_wire, cycle, hash, inputs_from_wire,
    inputs_to_wire, issued_from_wire, issued_to_wire, posting_from_wire, posting_to_wire, some_hash, text,
};
use super::{wire, wire_state};

pub(in crate::machine) fn cycles_to_wire(cycles: &Cycles) -> wire_state::Cycles {
    wire_state::Cycles {
        first: cycles.first.ordinal(),
        open: cycles.open.ordinal(),
        carried: cycles.carried.as_deref().map(carried_to_wire),
        chains: cycles.chains.iter().map(chain_to_wire).collect(),
        balances: cycles.balances.iter().map(balance_to_wire).collect(),
        ..bills_to_wire(cycles)
    }
}

pub(in crate::machine) fn chain_to_wire((payer, chain): (&AccountId, &Chain)) -> wire::Bill {
    wire::Bill { payer: payer.to_string(), number: chain.count, hash: chain.last.to_vec(), ..wire::Bill::default() }
}

/// The cutoffs and bill runs that are in memory, and what is due.
pub(in crate::machine) fn bills_to_wire(cycles: &Cycles) -> wire_state::Cycles {
    let cut = |cut: &CutCycle| {
        let (bills, archive) = match &cut.phase {
            Phase::Closing => (Vec::new(), Vec::new()),
            Phase::Issued { bills, archive } => (bills.iter().map(issued_to_wire).collect(), archive.to_vec()),
        };
        wire_state::CutCycle {
            cycle: cut.cycle.ordinal(),
            index: cut.index,
            at: cut.at.0,
            ended_grace: cut.ended_grace,
            inputs: Some(inputs_to_wire(&cut.inputs)),
            postings: cut.postings.iter().map(posting_to_wire).collect(),
            bills,
            archive,
            late_archives: cut.late_archives.iter().map(|hash| hash.to_vec()).collect(),
        }
    };
    wire_state::Cycles {
        is_recalled: cycles.is_recalled,
        cut: cycles.cut.iter().map(cut).collect(),
        run: cycles.run.as_ref().map(run_to_wire),
        off_cycle: cycles.off_cycle.iter().map(off_cycle_to_wire).collect(),
        late: cycles
            .late
            .iter()
            .map(|(cycle, late)| wire_state::LateUsage { cycle: cycle.ordinal(), records: late.records, due: late.due })
            .collect(),
        schedule: Some(wire_state::ScheduleProgress {
            day: cycles.schedule.day.into(),
            purchases_version: cycles.schedule.purchases.map(|(version, _)| version),
            purchases_day: cycles.schedule.purchases.map_or(0, |(_, day)| day),
            shortfall: cycles.schedule.shortfall.map(|cycle| cycle.ordinal()),
            events_until: cycles.schedule.events_until,
            reports_renewals: cycles.schedule.reports_renewals,
            expiries_until: cycles.schedule.expiries_until,
        }),
        unbillable: cycles
            .unbillable
            .iter()
            .map(|(cycle, own)| wire_state::Unbillable {
                cycle: cycle.ordinal(),
                reason: own.reason.clone(),
                retry_at: own.retry_at.0,
            })
            .collect(),
        ..wire_state::Cycles::default()
    }
}

fn run_to_wire(run: &BillingRun) -> wire_state::BillingRun {
    wire_state::BillingRun {
        cycle: run.cycle.ordinal(),
        index: run.index,
        at: run.at.0,
        interim: run.interim,
        credit_rules: run.credit_rules,
        inputs: Some(inputs_to_wire(&run.inputs)),
        cause: Some(cause_to_wire(&run.cause)),
        ..wire_state::BillingRun::default()
    }
}

fn off_cycle_to_wire(own_run: &OffCycleBills) -> wire_state::BillingRun {
    wire_state::BillingRun {
        bills: own_run.bills.iter().map(issued_to_wire).collect(),
        postings: own_run.postings.iter().map(posting_to_wire).collect(),
        archive: own_run.archive.map_or(Vec::new(), |hash| hash.to_vec()),
        ..run_to_wire(&own_run.run)
    }
}

fn run_from_wire(run: &wire_state::BillingRun) -> Result<BillingRun, String> {
    Ok(BillingRun {
        cycle: cycle(run.cycle)?,
        index: run.index,
        at: Timestamp(run.at),
        interim: run.interim,
        credit_rules: run.credit_rules,
        cause: cause_from_wire(run.cause.as_ref().ok_or("the cause of a billing run is missing")?)?,
        inputs: inputs_from_wire(run.inputs.as_ref())?,
    })
}

fn off_cycle_from_wire(own_run: &wire_state::BillingRun) -> Result<OffCycleBills, String> {
    Ok(OffCycleBills {
        run: run_from_wire(own_run)?,
        bills: own_run.bills.iter().map(issued_from_wire).collect::<Result<_, _>>()?,
        postings: own_run.postings.iter().map(posting_from_wire).collect::<Result<_, _>>()?,
        archive: some_hash(&own_run.archive)?,
    })
}

pub(in crate::machine) fn cycles_from_wire(cycles: &wire_state::Cycles) -> Result<Cycles, String> {
    let mut restored = Cycles::new(cycle(cycles.first)?);
    restored.open = cycle(cycles.open)?;
    restored.carried = cycles.carried.as_ref().map(carried_from_wire).transpose()?.map(Arc::new);
    restored.is_recalled = cycles.is_recalled;

    // Chains come first, so that bills can share their payers' names.
    for chain in &cycles.chains {
        restored.chains.insert(account(&chain.payer)?, Chain { count: chain.number, last: hash(&chain.hash)? });
    }
    for cut in &cycles.cut {
        let phase = match some_hash(&cut.archive)? {
            None => Phase::Closing,
            Some(archive) => {
                let issued = |bill| {
                    let bill = issued_from_wire(bill)?;
                    Ok::<_, String>(IssuedBill { payer: restored.shared_name(&bill.payer), ..bill })
                };
                let mut bills: Vec<_> = cut.bills.iter().map(issued).collect::<Result<_, _>>()?;
                bills.shrink_to_fit();
                Phase::Issued { bills, archive }
            }
        };
        restored.append(CutCycle {
            cycle: cycle(cut.cycle)?,
            index: cut.index,
            at: Timestamp(cut.at),
            ended_grace: cut.ended_grace,
            inputs: Arc::new(inputs_from_wire(cut.inputs.as_ref())?),
            postings: cut.postings.iter().map(posting_from_wire).collect::<Result<_, _>>()?,
            phase,
            late_archives: cut.late_archives.iter().map(|own| hash(own)).collect::<Result<_, _>>()?,
        });
    }

    restored.balances = balances_from_wire(&cycles.balances)?;
    restored.run = cycles.run.as_ref().map(run_from_wire).transpose()?;
    restored.off_cycle = cycles.off_cycle.iter().map(off_cycle_from_wire).collect::<Result<_, _>>()?;
    for late in &cycles.late {
        restored.late.insert(cycle(late.cycle)?, Late { records: late.records, due: late.due });
    }
    for own in &cycles.unbillable {
        let (reason, retry_at) = (own.reason.clone(), Timestamp(own.retry_at));
        restored.unbillable.insert(cycle(own.cycle)?, Unbillable { reason, retry_at });
    }
    if let Some(schedule) = &cycles.schedule {
        restored.schedule = ScheduleProgress {
            day: u8::try_from(schedule.day).map_err(text)?,
            purchases: schedule.purchases_version.map(|version| (version, schedule.purchases_day)),
            shortfall: schedule.shortfall.map(cycle).transpose()?,
            events_until: schedule.events_until,
            reports_renewals: schedule.reports_renewals,
            expiries_until: schedule.expiries_until,
        };
    }
    Ok(restored)
}
