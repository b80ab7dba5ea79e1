//! One record on its way to a counter: its name, what its meter allows, and what it leaves beside a sum. Which counter
//! it is, is found in [`super::counting`].

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::pricing::aggregation::{LOWER_THE_BILL, check_correction, counted_of, why_no_corrections};
use reckoner_core::pricing::document::{Aggregation, LevelRecords};
use reckoner_core::usage::correction::RecordReference;
use reckoner_core::usage::counter::add;
use reckoner_core::usage::day_log::{self, SideCell, day_number};
use reckoner_core::usage::ids::RecordState;
use reckoner_core::usage::observation::{Join, Observation, addition_key};
use reckoner_core::usage::record::{check_sign, check_times};
use reckoner_core::usage::segment::{Definition, Reference, Segment, signed};
use xxhash_rust::xxh3::xxh3_64;

use super::corrections::Correction;
use super::target::Target;
use super::window::Window;
use crate::machine::state::{LiveSlot, MeterRow};

/// What names a record for its producer.
#[derive(Clone, Copy)]
pub(super) enum RecordName<'a> {
    Id(&'a [u8]),
    Number(&'a str, u64),
}

impl RecordName<'_> {
    /// As bytes whose order is that of the names: numbers with leading zeros.
    pub(in crate::machine) fn to_bytes(self) -> Box<[u8]> {
        match self {
            RecordName::Id(id) => id.into(),
            RecordName::Number(producer, number) => format!("{producer}/{number:020}").into_bytes().into(),
        }
    }
}

/// One record, decoded.
#[derive(Clone, Copy)]
pub(super) struct Record<'a> {
    pub name: RecordName<'a>,
    pub target: Target,
    /// How its series is named, where it may have no number yet.
    pub definition: Option<&'a Definition<'a>>,
    pub quantity: i128,
    pub start: Timestamp,
    /// Ordinal of the cycle that it starts in; one that no cycle has, where it starts beyond them all.
    pub cycle: u32,
    pub end: Option<Timestamp>,
    /// At 12 decimals.
    pub amount: Option<i128>,
    /// The reference to the record that it corrects; empty where it corrects none.
    pub corrected: &'a [u8],
    /// The known state of the corrected record.
    pub original: RecordState,
    /// It is the difference of a restated total, which may be negative.
    pub is_difference: bool,
}

impl<'a> Record<'a> {
    /// The record at a place of a segment.
    pub fn read(
        segment: &'a Segment<'a>,
        at: usize,
        name: RecordName<'a>,
        target: Target,
        corrected: &'a [u8],
        window: &mut Window,
    ) -> Record<'a> {
        let start = segment.start_of(segment.start.get(at) as u64);
        let definition = match segment.reference(segment.series.get(at) as u64) {
            Reference::Definition(index) => Some(&segment.definitions[index as usize]),
            Reference::Number(_) => None,
        };
        Record {
            name,
            target,
            definition,
            quantity: signed(segment.quantity.get(at)),
            start,
            cycle: window.ordinal_of(start),
            end: segment.end_of(start, segment.end.get(at) as u64),
            amount: segment.amount.get(at).checked_sub(1).map(signed),
            corrected,
            original: RecordState::Unknown,
            is_difference: false,
        }
    }

    /// Whose it is: of the hierarchy that has the account when it starts; one that is cut may begin before its account
    /// was anywhere, and is then of whoever has it at the end.
    ///
    /// # Errors
    /// UNKNOWN_ACCOUNT where nobody has it, UNKNOWN_METER where that one prices by another catalogue.
    pub fn owner(&self, live: &LiveSlot) -> Result<Target, Refusal> {
        let at_start = self.target.at(live, self.definition, self.start);
        let is_cut = || live.data.meters[usize::from(self.target.meter)].spreads;
        match self.end.filter(|end| *end > self.start && at_start.is_err() && is_cut()) {
            Some(end) => self.target.at(live, self.definition, Timestamp(end.0 - 1)).or(at_start),
            None => at_start,
        }
    }

    /// The same in a customer's local time and cycle.
    pub fn local(&self, calendar: &Calendar) -> Result<Record<'a>, Refusal> {
        if calendar.is_default() {
            return Ok(*self);
        }
        let (start, end) = (calendar.local(self.start), self.end.map(|end| calendar.local(end)));
        check_times(start, None)?;
        Ok(Record { start, end, cycle: calendar.cycle_of(start).ordinal(), ..*self })
    }

    pub fn corrects(&self) -> bool {
        !self.corrected.is_empty()
    }

    /// Whether it may take usage back.
    pub fn may_subtract(&self) -> bool {
        self.corrects() || self.is_difference
    }

    pub fn reference(&self, machine: u32) -> RecordReference<'a> {
        match supports(machine, Feature::RecordStates) {
            true => RecordReference::decode(self.corrected),
            false => RecordReference { id: self.corrected, ..RecordReference::default() },
        }
    }

    /// The change that it makes as a correction. Before machine version 4, a correction counts like any other record.
    pub fn correction(&self, meter: &MeterRow, machine: u32) -> Result<Option<Correction>, Refusal> {
        if !self.corrects() || !supports(machine, Feature::RecordStates) {
            return Ok(None);
        }
        let amount = self.amount.filter(|_| !meter.level.takes_shares());
        let sent = counted_of(meter.of_amount, meter.id.as_str(), self.quantity, amount)?;
        Correction::of(meter, sent, &self.reference(machine), self.original)
    }

    /// Hash of everything but its name and its series.
    pub fn content_hash(&self) -> u32 {
        content_hash((self.quantity, self.amount), (self.start, self.end), self.corrected)
    }
}

#[inline]
pub(in crate::machine) fn content_hash(
    (quantity, amount): (i128, Option<i128>),
    (start, end): (Timestamp, Option<Timestamp>),
    corrected: &[u8],
) -> u32 {
    let mut bytes = [0; 16 + 8 + 9 + 17];
    bytes[..16].copy_from_slice(&quantity.to_le_bytes());
    bytes[16..24].copy_from_slice(&start.0.to_le_bytes());
    if let Some(end) = end {
        bytes[24] = 1;
        bytes[25..33].copy_from_slice(&end.0.to_le_bytes());
    }
    if let Some(amount) = amount {
        bytes[33] = 1;
        bytes[34..50].copy_from_slice(&amount.to_le_bytes());
    }
    let hash = if corrected.is_empty() { xxh3_64(&bytes) } else { xxh3_64(&[&bytes, corrected].concat()) };
    hash as u32
}

/// What sign a record may have and whether it may correct another.
pub(super) fn check_kind(meter: &MeterRow, quantity: i128, corrects: bool) -> Result<(), Refusal> {
    check_correction(meter.aggregation, meter.keeps_records, meter.id.as_str(), corrects)?;
    let changes = meter.aggregation == Aggregation::TimeWeighted && meter.level.records == LevelRecords::Change;
    if quantity >= 0 || changes || meter.is_signed {
        return Ok(());
    }
    let Some(why) = why_no_corrections(meter.aggregation, meter.keeps_records, meter.id.as_str()) else {
        return check_sign(quantity, corrects);
    };
    let detail = format!("quantity is below zero, and {why}; send a quantity of zero or more, or {LOWER_THE_BILL}");
    Err(Refusal::new(Reason::NegativeQuantity, detail))
}

/// The rejection of a record whose id was counted with other content.
pub(super) fn id_reused(meter: &MeterRow) -> Refusal {
    let advice = match why_no_corrections(meter.aggregation, meter.keeps_records, meter.id.as_str()) {
        Some(_) => &format!("send further usage with a new id, or {LOWER_THE_BILL}"),
        None if meter.aggregation == Aggregation::Unique => {
            "send the new value with a new id; to cancel the old value, send it with another new id and set `corrects` \
             to the original id"
        }
        None => {
            "send the difference as a new record with a new id, and set `corrects` to the original id (for example, \
             send 2 to change 10 to 12)"
        }
    };
    let problem =
        "a record with this id but different content or another time was already counted and cannot be replaced";
    Refusal::new(Reason::IdReused, format!("{problem}; {advice}"))
}

/// A record's observation: its key, its entry, and the rule that merges it with others. `cycle` is the record's local
/// cycle, if the shard keeps days.
pub(super) fn note(
    meter: &MeterRow,
    record: &Record<'_>,
    counted: i128,
    cycle: Option<&Period>,
) -> Result<Option<(i128, Observation, Join)>, Refusal> {
    let bounded = || add(0, record.quantity, meter.ceiling);
    let start = i128::from(record.start.0);
    Ok(match meter.aggregation {
        // The records that end on one day compete for one key, and the latest wins.
        Aggregation::Latest => {
            let end = record.end.unwrap_or(record.start).0;
            Some((
                cycle.map_or(0, |cycle| day_number(cycle, Timestamp(end)).into()),
                Observation { value: bounded()?, end, id: record.name.to_bytes(), more: Vec::new() },
                Join::Latest,
            ))
        }

        // Levels are keyed by time: changes add up, and an absolute level replaces another.
        Aggregation::TimeWeighted if meter.level.records == LevelRecords::Change => {
            Some((start, Observation { value: bounded()?, ..Observation::default() }, Join::Add))
        }
        Aggregation::TimeWeighted if meter.level.takes_shares() => {
            let key = addition_key(record.start, record.amount)?;
            Some((key, Observation { value: bounded()?, ..Observation::default() }, Join::Add))
        }
        Aggregation::TimeWeighted => Some((
            start,
            Observation { value: bounded()?, id: record.name.to_bytes(), ..Observation::default() },
            Join::Latest,
        )),

        // Each distinct value counts its records, so that a correction can take one back.
        Aggregation::Unique => {
            let value = if record.corrects() { -1 } else { 1 };
            // The least of all numbers has no counterpart above zero.
            let what = add(0, record.quantity, i128::MAX)?.abs();
            let mut log = Vec::new();
            if let Some(cycle) = cycle {
                day_log::update(&mut log, day_number(cycle, record.start), |_| SideCell { value, records: 0 });
            }
            Some((what, Observation { value, id: log.into(), ..Observation::default() }, Join::Add))
        }

        // The others need only their counters, unless the meter keeps records.
        Aggregation::Sum if meter.keeps_records => Some((
            start,
            Observation { value: counted, id: record.name.to_bytes(), ..Observation::default() },
            Join::Collect,
        )),
        Aggregation::Sum | Aggregation::Count | Aggregation::Maximum | Aggregation::Percentile95 => None,
    })
}
