//! The commands that enrol, cut and bill many customers at once, to and from their messages.

use reckoner_core::account::document::{Close, GRACE_HOURS_MAX, Grace};
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::{AccountId, CatalogueName, Slot, WaveName};
use reckoner_core::base::packed::{Pack, Unpacker};
use reckoner_core::base::time::CycleId;

use super::wire::{self, Enrol, Profile};
use super::wire_values::{
    account, bill_from_wire, bill_to_wire, cycle, money_from_wire, money_to_wire, posting_from_wire, posting_to_wire,
    sales_from_wire, sales_to_wire, slot, some_hash, text,
};
use crate::machine::command::{self, BilledRoot, Command};
use crate::machine::pages::parts::{PartWriter, Parts};

impl Profile {
    pub(in crate::machine) fn terms(&self) -> Result<(CatalogueName, Close, Grace, Option<WaveName>), String> {
        let hours =
            Some(self.grace_hours).filter(|hours| *hours <= GRACE_HOURS_MAX).ok_or("a grace period is too long")?;
        let close = if self.manual { Close::Manual } else { Close::Automatic };
        let wave = self.wave.as_deref().map(WaveName::new).transpose().map_err(text)?;
        Ok((CatalogueName::new(&self.catalogue).map_err(text)?, close, Grace { hours }, wave))
    }
}

impl Enrol {
    pub(in crate::machine) fn of(enrolment: &command::Enrolment) -> Enrol {
        let command::Enrolment { catalogue, close, grace, contract, first, customers, .. } = enrolment;
        let (catalogue, manual, contract) = (catalogue.to_string(), *close == Close::Manual, contract.clone());
        let wave = enrolment.wave.as_ref().map(ToString::to_string);
        let profile = Profile { catalogue, manual, grace_hours: grace.hours, contract, stages: 0, wave };
        let (names, days) = customers.iter().map(|(name, day)| (name.to_string(), *day)).unzip();
        let (profiles, is_start_implied) = (enrolment.profiles.clone(), enrolment.is_start_implied);
        let (zone, dates) = (enrolment.zone.packed_zone().to_vec(), enrolment.dates.clone());
        Enrol { profile, first: first.ordinal(), names, days, profiles, is_start_implied, zone, dates }
    }

    pub(in crate::machine) fn command(self) -> Result<Command, String> {
        if self.names.len() != self.days.len() {
            return Err("a customer import has different numbers of names and start days".to_owned());
        }
        let ((catalogue, close, grace, wave), first) = (self.profile.terms()?, cycle(self.first)?);
        let customers = self.names.iter().zip(self.days).map(|(name, day)| Ok((account(name)?, day)));
        let (customers, contract) = (customers.collect::<Result<_, String>>()?, self.profile.contract);
        Ok(Command::Enrol(command::Enrolment {
            catalogue,
            close,
            grace,
            contract,
            first,
            customers,
            profiles: self.profiles,
            is_start_implied: self.is_start_implied,
            wave,
            zone: Calendar::from_packed_zone(1, &self.zone)?,
            dates: self.dates,
        }))
    }
}

impl wire::CutDue {
    pub(super) fn of(customers: &[(AccountId, CycleId)], manual: bool) -> wire::CutDue {
        let mut cuts = Vec::new();
        for (name, cycle) in customers {
            cuts.bytes(name.as_str().as_bytes());
            cuts.number(cycle.ordinal());
        }
        wire::CutDue { cuts, manual }
    }

    pub(super) fn command(self) -> Result<Command, String> {
        let (mut packed, mut cuts) = (Unpacker(&self.cuts), Vec::new());
        while !packed.is_empty() {
            cuts.push((account(packed.text()?)?, cycle(packed.number()?)?));
        }
        Ok(Command::CutDue { cuts, manual: self.manual })
    }
}

impl wire::BilledRoots {
    pub(super) fn of(slot: Slot, roots: &[BilledRoot]) -> wire::BilledRoots {
        let mut parts = PartWriter::default();
        let roots = roots.iter().map(|billed| root_to_wire(billed, &mut parts)).collect();
        wire::BilledRoots { slot: slot.0.into(), roots, parts: parts.finish() }
    }

    pub(super) fn command(self) -> Result<Command, String> {
        let parts = Parts::read(&self.parts)?;
        let roots = self.roots.iter().map(|billed| root_from_wire(billed, &parts)).collect::<Result<_, _>>()?;
        Ok(Command::Billed { slot: slot(self.slot)?, roots })
    }
}

fn root_to_wire(billed: &BilledRoot, parts: &mut PartWriter) -> wire::BilledRoot {
    let mut bodies = Vec::new();
    billed.bodies.iter().for_each(|body| parts.add_body(body, &mut bodies));
    wire::BilledRoot {
        root: billed.root.to_string(),
        cycle: billed.cycle.ordinal(),
        bills: billed.bills.iter().map(bill_to_wire).collect(),
        postings: billed.postings.iter().map(posting_to_wire).collect(),
        run: billed.run.unwrap_or(0),
        archive: billed.archive.map_or(Vec::new(), |hash| hash.to_vec()),
        failure: billed.failure.clone(),
        payables: billed.payables.iter().copied().map(money_to_wire).collect(),
        sales: sales_to_wire(&billed.sales),
        unpriced: billed.unpriced,
        taxed_at_zero: billed.taxed_at_zero.clone(),
        bodies,
    }
}

fn root_from_wire(billed: &wire::BilledRoot, parts: &Parts<'_>) -> Result<BilledRoot, String> {
    let mut packed = Unpacker(&billed.bodies);
    let bodies =
        std::iter::from_fn(|| (!packed.is_empty()).then(|| parts.body(&mut packed))).collect::<Result<_, _>>()?;
    Ok(BilledRoot {
        root: account(&billed.root)?,
        cycle: cycle(billed.cycle)?,
        bills: billed.bills.iter().map(bill_from_wire).collect::<Result<_, _>>()?,
        postings: billed.postings.iter().map(posting_from_wire).collect::<Result<_, _>>()?,
        run: Some(billed.run).filter(|index| *index > 0),
        archive: some_hash(&billed.archive)?,
        failure: billed.failure.clone(),
        payables: billed.payables.iter().map(|bytes| money_from_wire(bytes)).collect::<Result<_, _>>()?,
        sales: sales_from_wire(&billed.sales)?,
        unpriced: billed.unpriced,
        taxed_at_zero: billed.taxed_at_zero.clone(),
        bodies,
    })
}
