//! Plain customers as protobuf messages, in the log and in snapshots, and the way between both forms. What they mean is
//! said at the domain types.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message;

use super::command::{self, Command};
use super::plain_root::{self, Profiles};
use super::wire_values::{account, cycle, hash, slot, some_hash, text};
use crate::account::document::{Close, GRACE_HOURS_MAX, Grace};
use crate::base::hash::Hash;
use crate::base::id::CatalogueName;
use crate::base::time::{DAY, Timestamp};
use crate::contract::standard::StandardContract;
use crate::usage::series::NONE;

#[derive(Clone, PartialEq, Message)]
pub struct Profile {
    #[prost(string, tag = "1")]
    pub catalogue: String,
    #[prost(bool, tag = "2")]
    pub manual: bool,
    #[prost(uint32, tag = "3")]
    pub grace_hours: u32,
    #[prost(bytes = "vec", optional, tag = "4")]
    pub contract: Option<Vec<u8>>,
    /// In snapshots alone.
    #[prost(uint32, tag = "5")]
    pub stages: u32,
}

#[derive(Clone, PartialEq, Message)]
pub struct Enrol {
    #[prost(message, required, tag = "1")]
    pub profile: Profile,
    #[prost(uint32, tag = "2")]
    pub first: u32,
    #[prost(string, repeated, tag = "3")]
    pub names: Vec<String>,
    /// One for each name.
    #[prost(bytes = "vec", tag = "4")]
    pub days: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub struct CutPlain {
    #[prost(uint32, tag = "1")]
    pub slot: u32,
    #[prost(uint32, tag = "2")]
    pub cycle: u32,
    #[prost(bool, tag = "3")]
    pub manual: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct BilledPlain {
    #[prost(uint32, tag = "1")]
    pub slot: u32,
    #[prost(uint32, tag = "2")]
    pub cycle: u32,
    #[prost(uint64, tag = "3")]
    pub cut: u64,
    #[prost(uint32, repeated, tag = "4")]
    pub numbers: Vec<u32>,
    /// For each number the hash of its body, zeros for none, and that of its archive.
    #[prost(bytes = "vec", tag = "5")]
    pub hashes: Vec<u8>,
}

/// What a snapshot holds of the plain customers of a slot, or a part of that.
#[derive(Clone, PartialEq, Message)]
pub struct PlainRoots {
    #[prost(message, repeated, tag = "1")]
    pub profiles: Vec<Profile>,
    #[prost(message, repeated, tag = "2")]
    pub cuts: Vec<PlainCut>,
    #[prost(message, repeated, tag = "3")]
    pub roots: Vec<PlainRoot>,
    /// Cycle and number of its bills in turn.
    #[prost(uint64, repeated, tag = "4")]
    pub bills: Vec<u64>,
}

#[derive(Clone, PartialEq, Message)]
pub struct PlainCut {
    #[prost(uint64, tag = "1")]
    pub index: u64,
    #[prost(int64, tag = "2")]
    pub at: i64,
    #[prost(uint32, tag = "3")]
    pub machine: u32,
    #[prost(uint64, tag = "4")]
    pub catalogue_version: u64,
    #[prost(bytes = "vec", tag = "5")]
    pub catalogue_hash: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub struct PlainRoot {
    #[prost(uint32, tag = "1")]
    pub number: u32,
    #[prost(string, tag = "2")]
    pub name: String,
    /// Profiles and cuts are numbered from 0 in the order in which customers name them.
    #[prost(uint32, tag = "3")]
    pub profile: u32,
    #[prost(uint32, optional, tag = "4")]
    pub cut: Option<u32>,
    #[prost(uint32, tag = "5")]
    pub first: u32,
    #[prost(uint32, tag = "6")]
    pub day: u32,
    #[prost(uint32, tag = "7")]
    pub until: u32,
    #[prost(uint32, tag = "8")]
    pub bills: u32,
    /// Empty for zeros.
    #[prost(bytes = "vec", tag = "9")]
    pub last_bill: Vec<u8>,
    #[prost(bytes = "vec", tag = "10")]
    pub last_record: Vec<u8>,
}

impl Profile {
    fn terms(&self) -> Result<(CatalogueName, Close, Grace), String> {
        let hours = Some(self.grace_hours).filter(|hours| *hours <= GRACE_HOURS_MAX).ok_or("a grace is too long")?;
        let close = if self.manual { Close::Manual } else { Close::Automatic };
        Ok((CatalogueName::new(&self.catalogue).map_err(text)?, close, Grace { hours }))
    }
}

impl Enrol {
    pub(super) fn of(enrolment: &command::Enrolment) -> Enrol {
        let command::Enrolment { catalogue, close, grace, contract, first, customers } = enrolment;
        let (catalogue, manual, contract) = (catalogue.to_string(), *close == Close::Manual, contract.clone());
        let profile = Profile { catalogue, manual, grace_hours: grace.hours, contract, stages: 0 };
        let (names, days) = customers.iter().map(|(name, day)| (name.to_string(), *day)).unzip();
        Enrol { profile, first: first.ordinal(), names, days }
    }

    pub(super) fn command(self) -> Result<Command, String> {
        if self.names.len() != self.days.len() {
            return Err("an enrolment has not as many days as names".to_owned());
        }
        let ((catalogue, close, grace), first) = (self.profile.terms()?, cycle(self.first)?);
        let customers = self.names.iter().zip(self.days).map(|(name, day)| Ok((account(name)?, day)));
        let (customers, contract) = (customers.collect::<Result<_, String>>()?, self.profile.contract);
        Ok(Command::Enrol(command::Enrolment { catalogue, close, grace, contract, first, customers }))
    }
}

impl BilledPlain {
    pub(super) fn of(slot: u16, cycle: u32, cut: u64, bills: &[command::PlainBill]) -> BilledPlain {
        let hashes: Vec<Hash> = bills.iter().flat_map(|bill| [bill.body.unwrap_or_default(), bill.archive]).collect();
        let numbers = bills.iter().map(|bill| bill.number).collect();
        BilledPlain { slot: slot.into(), cycle, cut, numbers, hashes: hashes.into_flattened() }
    }

    pub(super) fn command(self) -> Result<Command, String> {
        if self.hashes.len() != self.numbers.len() * 64 {
            return Err("plain bills have not two hashes each".to_owned());
        }
        let hashes = self.hashes.as_chunks::<32>().0.as_chunks::<2>().0;
        let bill = |(number, [body, archive]): (u32, &[Hash; 2])| command::PlainBill {
            number,
            body: Some(*body).filter(|body| *body != [0; 32]),
            archive: *archive,
        };
        let bills = self.numbers.into_iter().zip(hashes).map(bill).collect();
        Ok(Command::BilledPlain { slot: slot(self.slot)?, cycle: cycle(self.cycle)?, cut: self.cut, bills })
    }
}

/// Writes the plain customers of one slot. A profile or a cut goes into the part of the first customer that names it.
#[derive(Default)]
pub(super) struct PlainWriter {
    profiles: BTreeMap<Hash, u32>,
    cuts: BTreeMap<Arc<plain_root::PlainCut>, u32>,
}

impl PlainWriter {
    pub fn add(&mut self, part: &mut PlainRoots, number: u32, plain: &plain_root::PlainRoot) {
        let (own, next) = (&plain.profile, self.profiles.len() as u32);
        let profile = *self.profiles.entry(own.hash).or_insert_with(|| {
            let contract = own.contract.as_ref().map(|contract| contract.text().into());
            let (catalogue, manual) = (own.catalogue.to_string(), own.close == Close::Manual);
            part.profiles.push(Profile {
                catalogue,
                manual,
                grace_hours: own.grace.hours,
                contract,
                stages: own.stages,
            });
            next
        });

        let next = self.cuts.len() as u32;
        let cut = plain.cut.as_ref().map(|own| {
            *self.cuts.entry(own.clone()).or_insert_with(|| {
                let plain_root::PlainCut { index, at, machine, catalogue_version, catalogue_hash } = **own;
                let catalogue_hash = catalogue_hash.to_vec();
                part.cuts.push(PlainCut { index, at: at.0, machine, catalogue_version, catalogue_hash });
                next
            })
        });

        let unless_zeros = |hash: &Hash| if *hash == [0; 32] { Vec::new() } else { hash.to_vec() };
        part.roots.push(PlainRoot {
            number,
            name: plain.name.to_string(),
            profile,
            cut,
            first: plain.first.ordinal(),
            day: plain.day.into(),
            until: plain.until.ordinal(),
            bills: plain.bills,
            last_bill: unless_zeros(&plain.last_bill),
            last_record: unless_zeros(&plain.last_record),
        });
    }
}

impl PlainRoots {
    /// The customers with their numbers, in order. `catalogues` are those of their slot.
    pub(super) fn read(
        &self,
        catalogues: &[CatalogueName],
        shared: &mut Profiles,
    ) -> Result<Vec<(u32, plain_root::PlainRoot)>, String> {
        let mut profiles = Vec::new();
        for own in &self.profiles {
            let (catalogue, close, grace) = own.terms()?;
            let number = catalogues.iter().position(|known| *known == catalogue).ok_or("a catalogue is missing")?;
            let contract = own.contract.as_deref().map(StandardContract::read).transpose().map_err(text)?;
            profiles.push((number as u16, shared.share(catalogue, (close, grace), contract, own.stages)));
        }
        let mut cuts = Vec::new();
        for PlainCut { index, at, machine, catalogue_version, catalogue_hash } in self.cuts.iter().cloned() {
            let (at, catalogue_hash) = (Timestamp(at), hash(&catalogue_hash)?);
            cuts.push(Arc::new(plain_root::PlainCut { index, at, machine, catalogue_version, catalogue_hash }));
        }

        let read = |own: &PlainRoot| {
            let (catalogue, profile) = profiles.get(own.profile as usize).ok_or("a profile is missing")?.clone();
            let cut = own.cut.map(|cut| cuts.get(cut as usize).cloned().ok_or("a cut is missing")).transpose()?;
            let (first, until) = (cycle(own.first)?, cycle(own.until)?);
            let days = (first.end().0 - first.start().0) / DAY;
            if until < first || !(1..=days).contains(&own.day.into()) {
                return Err("a plain customer's dates do not fit".to_owned());
            }
            let plain = plain_root::PlainRoot {
                name: account(&own.name)?,
                profile,
                catalogue,
                first,
                day: own.day as u8,
                until,
                cut,
                bills: own.bills,
                last_bill: some_hash(&own.last_bill)?.unwrap_or_default(),
                last_record: some_hash(&own.last_record)?.unwrap_or_default(),
                series: 0,
                newest: NONE,
            };
            Ok((own.number, plain))
        };
        self.roots.iter().map(read).collect()
    }
}
