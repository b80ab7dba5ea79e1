//! Plain customers as protobuf messages, in the log, in snapshots and in pages of history, and the way between both
//! forms. What they mean is said at the domain types.

use std::collections::BTreeMap;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use prost::Message;
use reckoner_core::account::document::Close;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{CatalogueName, Currency, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::packed::{Pack, Unpacker, hash_bytes};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::parties::location::Location;
use reckoner_core::parties::residence::Residence;
use reckoner_core::usage::series::NONE;

use super::packed_row::{documents_from_wire, documents_to_wire};
use super::plain_extras;
use super::plain_root::{self, PlainRoot};
use crate::machine::command::{self, Command};
use crate::machine::encoding::wire::{self, BilledPlain, CutPlain, Profile};
use crate::machine::encoding::wire_plain_rows::{PlainCut, PlainExtras, PlainRoots, SharedTerms};
use crate::machine::encoding::wire_state;
use crate::machine::encoding::wire_values::{
    account, cycle, hash, inputs_from_wire, inputs_to_wire, money_from_wire, money_to_wire, posting_from_wire,
    posting_to_wire, sales_from_wire, sales_to_wire, slot, text,
};
use crate::machine::record::template::Template;
use crate::machine::state::AutomaticBills;

impl PlainExtras {
    pub(super) fn of(root: u32, extras: &plain_extras::PlainExtras) -> PlainExtras {
        let documents = extras.documents.as_deref().map(|own| documents_to_wire(own).encode_to_vec());
        let (carried, location) = (extras.carried.to_vec(), extras.location.code().to_owned());
        PlainExtras { root, carried, late: extras.late, late_due: extras.late_due, documents, location }
    }

    fn read(&self, until: CycleId) -> Result<Arc<plain_extras::PlainExtras>, String> {
        plain_extras::unpack_carried(&self.carried, until)?;
        let documents = self.documents.as_deref().map(wire_state::Root::decode).transpose().map_err(text)?;
        let documents = documents.as_ref().map(documents_from_wire).transpose()?.map(Arc::new);
        let (carried, late, late_due) = (self.carried.as_slice().into(), self.late, self.late_due);
        let location = Location::from_code(&self.location);
        Ok(Arc::new(plain_extras::PlainExtras { carried, late, late_due, documents, location }))
    }
}

impl CutPlain {
    pub(in crate::machine) fn of(slot: Slot, cycle: CycleId, manual: bool) -> CutPlain {
        CutPlain { slot: slot.0.into(), cycle: cycle.ordinal(), manual }
    }
}

impl wire::StoreCycle {
    pub(in crate::machine) fn of(slot: Slot, cycle: CycleId) -> wire::StoreCycle {
        wire::StoreCycle { slot: slot.0.into(), cycle: cycle.ordinal() }
    }
}

impl wire::BillDetails {
    fn of(at: u32, details: &command::BillDetails) -> wire::BillDetails {
        let correction = details.correction.as_ref().map(|own| wire::PlainCorrection {
            body: hash_bytes(&own.body).to_vec(),
            payable: money_to_wire(own.payable),
            currency: own.currency.to_string(),
            postings: own.postings.iter().map(posting_to_wire).collect(),
            inputs: Some(inputs_to_wire(&own.inputs)),
            not_before: own.not_before.0,
            sales: sales_to_wire(&own.sales),
        });
        let currency = details.currency.map(|own| own.to_string()).unwrap_or_default();
        let postings = details.postings.iter().map(posting_to_wire).collect();
        wire::BillDetails {
            at,
            currency,
            postings,
            correction: correction.map(Box::new),
            unpriced: details.unpriced,
            sales: sales_to_wire(&details.sales),
        }
    }

    fn read(&self) -> Result<command::BillDetails, String> {
        let postings = |all: &[wire::Posting]| all.iter().map(posting_from_wire).collect::<Result<Vec<_>, _>>();
        let correction = |own: &wire::PlainCorrection| {
            Ok::<_, String>(command::PlainCorrection {
                body: (!own.body.is_empty()).then(|| hash(&own.body)).transpose()?,
                payable: money_from_wire(&own.payable)?,
                currency: Currency::new(&own.currency).map_err(text)?,
                postings: postings(&own.postings)?,
                inputs: inputs_from_wire(own.inputs.as_ref())?,
                not_before: Timestamp(own.not_before),
                sales: sales_from_wire(&own.sales)?,
            })
        };
        Ok(command::BillDetails {
            currency: (!self.currency.is_empty()).then(|| Currency::new(&self.currency)).transpose().map_err(text)?,
            postings: postings(&self.postings)?,
            correction: self.correction.as_deref().map(correction).transpose()?,
            unpriced: self.unpriced,
            sales: sales_from_wire(&self.sales)?,
        })
    }
}

impl BilledPlain {
    pub(in crate::machine) fn of(slot: u16, cycle: u32, cut: u64, bills: &[command::PlainBill]) -> BilledPlain {
        let mut packed = Vec::with_capacity(48 * bills.len());
        for bill in bills {
            packed.number(bill.number);
            packed.bytes(hash_bytes(&bill.body));
            packed.signed(bill.payable.0);
            packed.bytes(hash_bytes(&bill.archive));
        }
        let details = (0..).zip(bills).filter_map(|(at, bill)| Some(wire::BillDetails::of(at, bill.details.as_ref()?)));
        BilledPlain { slot: slot.into(), cycle, cut, bills: packed, details: details.collect() }
    }

    pub(in crate::machine) fn command(self) -> Result<Command, String> {
        let (mut packed, mut bills) = (Unpacker(&self.bills), Vec::with_capacity(self.bills.len() / 36));
        while !packed.is_empty() {
            let (number, body, payable) = (packed.number()?, packed.hash()?, Money(packed.signed()?));
            bills.push(command::PlainBill { number, body, payable, archive: packed.hash()?, details: None });
        }
        for details in &self.details {
            let bill = bills.get_mut(details.at as usize).ok_or("details refer to a missing bill")?;
            bill.details = Some(Arc::new(details.read()?));
        }
        Ok(Command::BilledPlain { slot: slot(self.slot)?, cycle: cycle(self.cycle)?, cut: self.cut, bills })
    }
}

/// Packs plain customers. A profile or a cut goes into the terms beside the first customer that names it.
#[derive(Default)]
pub(super) struct RootPacker {
    /// Looked up, never iterated.
    profiles: HashMap<Hash, u32, FixedState>,
    cuts: BTreeMap<Arc<plain_root::PlainCut>, u32>,
    /// Of all profiles so far.
    pub contract_bytes: usize,
}

impl RootPacker {
    pub fn pack(&mut self, terms: &mut SharedTerms, plain: &PlainRoot, out: &mut Vec<u8>) {
        let (own, next) = (&plain.profile, self.profiles.len() as u32);
        let profile = *self.profiles.entry(own.hash).or_insert_with(|| {
            let contract: Option<Vec<u8>> = own.contract().map(|contract| contract.text().into());
            self.contract_bytes += contract.as_ref().map_or(0, Vec::len);
            let (catalogue, manual, stages) = (own.catalogue.to_string(), own.close == Close::Manual, own.stages());
            let wave = own.wave.as_ref().map(ToString::to_string);
            terms.profiles.push(Profile { catalogue, manual, grace_hours: own.grace.hours, contract, stages, wave });
            next
        });

        let cut = plain.cut.as_ref().map_or(0, |own| {
            self.cuts.get(own).copied().unwrap_or_else(|| {
                let plain_root::PlainCut { index, at, machine, catalogue_version, catalogue_hash, is_shadow } = **own;
                let catalogue_hash = catalogue_hash.to_vec();
                terms.cuts.push(PlainCut { index, at: at.0, machine, catalogue_version, catalogue_hash, is_shadow });
                self.cuts.insert(own.clone(), self.cuts.len() as u32 + 1);
                self.cuts.len() as u32
            })
        });

        out.bytes(plain.name.as_str().as_bytes());
        let closed = plain.until.ordinal() - plain.first.ordinal();
        let day_and_residence = plain.residence.code() << u8::BITS | u32::from(plain.day);
        for number in [profile, cut, plain.first.ordinal(), day_and_residence, closed, plain.bills] {
            out.number(number);
        }
        out.bytes(if plain.bills > 0 { &plain.last_bill } else { &[] });
    }
}

/// A packed customer, read.
pub(super) struct PackedRoot<'a> {
    pub name: &'a str,
    /// Positions in the terms.
    pub profile: usize,
    pub cut: Option<usize>,
    first: u32,
    /// The day is the lowest byte. Machine version 1 has no residence, so it writes only the day.
    day_and_residence: u32,
    /// Cycles that are issued.
    closed: u32,
    pub bills: u32,
    last_bill: Option<Hash>,
}

impl<'a> PackedRoot<'a> {
    pub(in crate::machine) fn read(packed: &mut Unpacker<'a>) -> Result<PackedRoot<'a>, &'static str> {
        Ok(PackedRoot {
            name: packed.text()?,
            profile: packed.number()?,
            cut: packed.number::<usize>()?.checked_sub(1),
            first: packed.number()?,
            day_and_residence: packed.number()?,
            closed: packed.number()?,
            bills: packed.number()?,
            last_bill: packed.hash()?,
        })
    }

    /// The customer without what its slot knows of it: its series, and the number of its catalogue.
    pub(super) fn unpack(
        &self,
        profile: Arc<plain_root::Profile>,
        cut: Option<Arc<plain_root::PlainCut>>,
    ) -> Result<PlainRoot, String> {
        let (first, until) = (cycle(self.first)?, cycle(self.first.saturating_add(self.closed))?);
        let (day, residence) =
            (self.day_and_residence as u8, Residence::from_code(self.day_and_residence >> u8::BITS)?);
        // Every month has 28 days, and the calendar costs more than all else here.
        if day == 0 || day > 28 && i64::from(day) > (first.end().0 - first.start().0) / DAY {
            return Err("a plain customer has an invalid start day".to_owned());
        }
        let (name, last_bill) = (account(self.name)?, self.last_bill.unwrap_or_default());
        let (bills, (catalogue, series, extras)) = (self.bills, Default::default());
        Ok(PlainRoot {
            name,
            profile,
            catalogue,
            first,
            day,
            residence,
            until,
            cut,
            bills,
            last_bill,
            series,
            newest: NONE,
            extras,
        })
    }
}

impl SharedTerms {
    pub(super) fn profile(&self, at: usize) -> Result<Arc<plain_root::Profile>, String> {
        let stored = self.profiles.get(at).ok_or("a plain customer's billing profile is missing")?;
        let (catalogue, close, grace, wave) = stored.terms()?;
        let read = |contract| Template::read(contract, stored.stages, AutomaticBills::default()).map_err(text);
        Ok(plain_root::Profile::new(catalogue, (close, grace, wave), stored.contract.as_deref().map(read).transpose()?))
    }

    pub(super) fn cut(&self, at: usize) -> Result<Arc<plain_root::PlainCut>, String> {
        let own = self.cuts.get(at).ok_or("a plain customer's cycle cutoff is missing")?;
        let PlainCut { index, machine, catalogue_version, is_shadow, .. } = *own;
        let (at, catalogue_hash) = (Timestamp(own.at), hash(&own.catalogue_hash)?);
        Ok(Arc::new(plain_root::PlainCut { index, at, machine, catalogue_version, catalogue_hash, is_shadow }))
    }
}

impl PlainRoots {
    /// The customers with their numbers, in order. `catalogues` are those of their slot.
    pub(super) fn read(&self, catalogues: &[CatalogueName]) -> Result<Vec<(u32, PlainRoot)>, String> {
        let mut profiles = Vec::new();
        for at in 0..self.terms.profiles.len() {
            let profile = self.terms.profile(at)?;
            let number = catalogues
                .iter()
                .position(|own| *own == profile.catalogue)
                .ok_or("a plain customer's catalogue is missing")?;
            profiles.push((number as u16, profile));
        }
        let cuts = (0..self.terms.cuts.len()).map(|at| self.terms.cut(at)).collect::<Result<Vec<_>, _>>()?;

        let (mut roots, mut extras) = (Vec::new(), self.extras.iter().peekable());
        for mut packed in self.roots.iter().map(|bytes| Unpacker(bytes)) {
            while !packed.is_empty() {
                let (number, own) = (packed.number()?, PackedRoot::read(&mut packed)?);
                let (catalogue, profile) =
                    profiles.get(own.profile).ok_or("a plain customer's billing profile is missing")?.clone();
                let cut = own
                    .cut
                    .map(|cut| cuts.get(cut).cloned().ok_or("a plain customer's cycle cutoff is missing"))
                    .transpose()?;
                let plain = own.unpack(profile, cut)?;
                let extras = extras.next_if(|own| own.root == number).map(|own| own.read(plain.until)).transpose()?;
                roots.push((number, PlainRoot { catalogue, extras, ..plain }));
            }
        }
        extras.next().map_or(Ok(roots), |_| Err("balances or documents refer to a missing customer".to_owned()))
    }
}
