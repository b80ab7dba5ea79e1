//! The checks of a call that need no rating: whether its records could be counted, are new and have a price, and
//! whether the customer may be served at all. They read the live state, which alone can look up record ids.

use std::sync::Arc;

use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, MINUTE, SECOND, Timestamp};
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::pricing::catalogue::{Catalogue, Meter, MeterError, counted_of};
use reckoner_core::pricing::document::Aggregation;
use reckoner_core::usage::counter::add;
use reckoner_core::usage::id_runs::{IdFindings, IdProbe, run_key, second_of};
use reckoner_core::usage::ids::{IdEntry, id_owner, producer_hash};
use reckoner_core::usage::series::{definition_of, dimensions_hash, series_hash};
use reckoner_ledger::day::Day;
use reckoner_ledger::payer::PackedPayer;

use super::call::{AuthorizationCall, Denial, ExpectedRecord, TIME_TOLERANCE};
use super::headroom::{Headroom, RatingBasis};
use super::holds::{HeldCounter, Hold};
use super::pending::PendingUsage;
use super::rater::OpenCycle;
use crate::machine::metering::counting::{check_start, is_late};
use crate::machine::metering::deduplication::sealing::IdSearch;
use crate::machine::metering::record::content_hash;
use crate::machine::metering::target::unknown_account;
use crate::machine::record::customer::Customer;
use crate::machine::state::{LiveSlot, State, governing, newest};

/// The shortest bucket of any meter.
pub(super) const BUCKET_LENGTH_MIN: i64 = 5 * MINUTE;

/// The calls of one customer after screening.
pub struct ScreenedRound {
    pub(super) slot: Slot,
    /// The customer's authorization number.
    pub(super) number: u64,
    pub(super) calls: Vec<Result<ScreenedCall, Refusal>>,
    /// The records whose ids could be on disk.
    pub search: IdSearch,
    /// The time of a record on the other side of midnight, where another plan's caps may apply.
    pub(super) other_day: Option<Timestamp>,
    /// `None` if the round can neither use nor make headroom.
    pub(super) basis: Option<RatingBasis>,
    /// The customer's headroom, if it is still valid.
    pub(super) headroom: Option<Arc<Headroom>>,
    /// It has room for all calls.
    pub(super) is_covered: bool,
}

pub(super) struct ScreenedCall {
    pub denial: Option<Denial>,
    pub records: Vec<ScreenedRecord>,
}

pub(super) struct ScreenedRecord {
    /// Its usage time.
    second: u32,
    pub key: [u64; 2],
    pub hold: Hold,
    pub earlier: Option<EarlierRecord>,
    /// Applies only if the record is new.
    pub refusal: Option<Refusal>,
}

/// A record with the same id.
#[derive(Clone, Copy)]
pub(super) struct EarlierRecord {
    pub hashes: (u32, u32),
    /// `None` if it is counted.
    pub expires: Option<Timestamp>,
    /// It is counted, and not known to have another time.
    pub may_have_settled: bool,
}

struct Screener<'s> {
    state: &'s State,
    live: &'s LiveSlot,
    customer: u32,
    now: Timestamp,
}

impl EarlierRecord {
    pub fn held(hold: &Hold) -> EarlierRecord {
        EarlierRecord { hashes: hold.hashes, expires: Some(hold.expires), may_have_settled: false }
    }

    fn counted(entry: IdEntry, may_have_settled: bool) -> EarlierRecord {
        EarlierRecord { hashes: (entry.series, entry.content), expires: None, may_have_settled }
    }
}

impl State {
    /// Screens some calls of one customer. Unless its `headroom` covers them, the round needs a view of the same state.
    pub fn screen(
        &self,
        root: &AccountId,
        (calls, headroom): (&[AuthorizationCall], Option<Arc<Headroom>>),
        now: Timestamp,
    ) -> Result<ScreenedRound, Refusal> {
        let (live, customer) = self.live_customer(root)?;
        let (screener, mut probes) = (Screener { state: self, live, customer, now }, Vec::new());
        let (held, wants_balances) =
            (PendingUsage::held(&live.data, customer, now), calls.iter().any(|call| call.wants_balances));
        let day_of = |time| Day::of(live.data.roots[customer].calendar().local(time));
        let mut times = calls.iter().flat_map(|call| &call.records).map(|record| record.start);
        let other_day = times.find(|time| (time.0 - now.0).abs() <= TIME_TOLERANCE && day_of(*time) != day_of(now));
        let calls = Vec::from_iter(calls.iter().map(|call| screener.call(call, &mut probes)));
        probes.sort_unstable();
        let search = IdSearch { probes, ..self.empty_search() };
        let number = live.data.holds.as_ref().map_or(0, |table| table.number(customer));

        let basis = (!wants_balances && other_day.is_none())
            .then(|| RatingBasis::of(self, &live.data.roots[customer], &held, now))
            .flatten();
        let headroom = headroom.filter(|headroom| basis.as_ref().is_some_and(|basis| headroom.is_valid(basis, now)));
        let records = calls.iter().flatten().flat_map(|call| &call.records);
        let new = records.filter(|record| record.earlier.is_none()).map(|record| &record.hold);
        let is_covered = headroom.as_ref().is_some_and(|headroom| headroom.covers(&live.data, &held.with(new)));
        Ok(ScreenedRound { slot: live.data.slot, number, calls, search, other_day, basis, headroom, is_covered })
    }
}

impl ScreenedRound {
    /// The cycles to decide with, if the customer's headroom has room for all calls.
    pub fn covered_cycles(&self) -> Option<&[OpenCycle]> {
        self.headroom.as_ref().filter(|_| self.is_covered)?.cycle().map(std::slice::from_ref)
    }

    /// Adds the result of its `search`.
    pub fn add_findings(&mut self, findings: &IdFindings) {
        for record in self.calls.iter_mut().flatten().flat_map(|call| &mut call.records) {
            let key = run_key(self.slot, record.key);
            let is_of_its_time = |second| [0, record.second].contains(&second);
            record.earlier = findings
                .find(key)
                .map(|id| EarlierRecord::counted(id.entry, is_of_its_time(id.second)))
                .or(record.earlier);
            if findings.unreadable.binary_search(&key).is_ok() {
                let detail = "a damaged file of record ids prevents the check for duplicates; use the current time";
                record.refusal = Some(Refusal::new(Reason::IdTooOld, detail));
            }
        }
    }
}

impl<'s> Screener<'s> {
    fn call(&self, call: &AuthorizationCall, probes: &mut Vec<IdProbe>) -> Result<ScreenedCall, Refusal> {
        let root = &self.live.data.roots[self.customer];
        let expires = Timestamp(self.now.0 + i64::from(call.ttl_seconds.unwrap_or_default()) * SECOND);
        let records = call.records.iter().map(|record| self.record(record, expires, probes));
        let records = records.collect::<Result<Vec<_>, _>>()?;
        if records.is_empty() {
            self.check_member(&call.account, self.now)?;
        }
        // An end without a date closes the last cycle before its end date.
        let times = call.records.iter().map(|record| record.start.min(Timestamp(self.now.0 + TIME_TOLERANCE)));
        let latest = times.fold(self.now, Timestamp::max);
        let has_ended = root.settings().end_reached(latest).is_some() || root.is_after_end(root.open());
        let denial = if has_ended { Some(Denial::Ended) } else { self.dunning_denial(call)? };
        Ok(ScreenedCall { denial, records })
    }

    fn record(
        &self,
        record: &ExpectedRecord,
        expires: Timestamp,
        probes: &mut Vec<IdProbe>,
    ) -> Result<ScreenedRecord, Refusal> {
        let (LiveSlot { data, deduplication_index: index, .. }, producer) = (self.live, record.producer.as_str());
        self.check_member(&record.account, record.start)?;
        if !index.recent.has_producer(producer) {
            data.deduplication.check_kind(data.deduplication.producer(index, producer), producer, true)?;
        }
        let cycle = data.roots[self.customer].calendar().cycle_at(record.start);
        let refusal = self.check_time(record, cycle).err();
        let meter = self.meter(record, cycle).map_err(|unknown| refusal.clone().unwrap_or(unknown))?;
        let hold = hold_for(record, meter, expires)?;

        let (key, recent, second) = (hold.key(self.customer), &data.deduplication.recent, second_of(record.start));
        let held = data.holds.as_ref().and_then(|table| table.get(&key, self.now));
        let earlier = held.map(EarlierRecord::held).or_else(|| {
            let counted = recent.find_with_time(&index.recent, key.1)?;
            Some(EarlierRecord::counted(counted.entry, counted.second == second))
        });
        let sealed = recent.sealed(&index.recent, id_owner(producer_hash(producer), self.customer));
        if earlier.is_none() && sealed.is_some() {
            probes.push(IdProbe { slot: data.slot, second, key: run_key(data.slot, key.1) });
        }
        Ok(ScreenedRecord { key: key.1, second, hold, earlier, refusal })
    }

    fn check_member(&self, account: &AccountId, at: Timestamp) -> Result<(), Refusal> {
        let root = &self.live.data.roots[self.customer];
        is_member(root, account, at).then_some(()).ok_or_else(|| unknown_account(account.as_str(), self.live.data.slot))
    }

    fn check_time(&self, ExpectedRecord { id, start, .. }: &ExpectedRecord, cycle: CycleId) -> Result<(), Refusal> {
        if (start.0 - self.now.0).abs() > TIME_TOLERANCE {
            let detail = format!(
                "event '{id}' is dated {start}, more than five minutes from the cluster's time, {}; authorize with the \
                 current time, and report past usage without authorization",
                self.now
            );
            return Err(Refusal::new(if *start < self.now { Reason::TooEarly } else { Reason::TooFarAhead }, detail));
        }
        if is_late(&self.live.data.roots[self.customer], cycle.ordinal(), *start, self.now.cycle().ordinal())? {
            let detail = format!("event '{id}' is dated in cycle {cycle}, which is closed; use the current time");
            return Err(Refusal::new(Reason::CycleClosed, detail));
        }
        check_start(&self.live.data.roots[self.customer], *start)
    }

    /// The customer's catalogue in a cycle, or else its newest one.
    fn catalogue(&self, cycle: Option<CycleId>) -> Result<&'s Catalogue, Refusal> {
        let (data, root) = (&self.live.data, &self.live.data.roots[self.customer]);
        let versions = &self.state.catalogues[&data.catalogues[usize::from(root.catalogue())]];
        let version = cycle.and_then(|cycle| governing(versions, root.name(), cycle));
        let compiled = version
            .or_else(|| newest(versions, root.name()))
            .and_then(|version| self.state.compiled.get(&version.hash));
        let missing = || Refusal::new(Reason::CatalogueChanging, "the catalogue is still being loaded; try again");
        compiled.map(Arc::as_ref).ok_or_else(missing)
    }

    /// A record may have the attributes of a later meter version, as when it is counted.
    fn meter(&self, record: &ExpectedRecord, cycle: CycleId) -> Result<&'s Meter, Refusal> {
        let (latest, current, usage) = (self.catalogue(None)?, self.catalogue(Some(cycle))?, &record.dimensions);
        let found =
            latest.meter_of(&usage.service, &usage.usage_type, &usage.operation, &usage.region, &usage.attributes);
        let found = found
            .and_then(|index| current.meter_by_id(latest.meter(index).id.as_str()).ok_or(MeterError::UnknownMeter));
        found.map(|index| current.meter(index)).map_err(|error| {
            let reason =
                if error == MeterError::UnknownMeter { Reason::UnknownMeter } else { Reason::UnknownAttribute };
            Refusal::new(reason, format!("event '{}' in cycle {cycle}: {error}", record.id))
        })
    }

    /// A level with `deny` also denies at all later levels.
    fn dunning_denial(&self, call: &AuthorizationCall) -> Result<Option<Denial>, Refusal> {
        let (data, policies) = (&self.live.data, &self.catalogue(Some(self.now.cycle()))?.terms);
        if !policies.iter().flat_map(|policy| &policy.steps).any(|level| level.deny) {
            return Ok(None);
        }
        let root = &data.roots[self.customer];
        let cycle = root.calendar().cycle_at(self.now);
        Ok(call.accounts().find_map(|account| {
            let payer = root.settings().payer_of(account, cycle).unwrap_or(account);
            let books = data.books.payer(&(self.customer, payer.clone())).map(PackedPayer::without_history)?;
            let mut denying = books.terms_of(policies).steps.iter().skip_while(|level| !level.deny);
            denying.find(|level| level.id == books.step()).map(|level| Denial::Dunning(level.id.clone()))
        }))
    }
}

pub(super) fn is_member(root: &Customer, account: &AccountId, at: Timestamp) -> bool {
    root.account(account).is_some_and(|account| account.is_member_at(at))
}

fn hold_for(record: &ExpectedRecord, meter: &Meter, expires: Timestamp) -> Result<Hold, Refusal> {
    let ExpectedRecord { quantity, amount, start, .. } = *record;
    let is_plain = !(meter.spreads || meter.keeps_records || meter.is_signed) && meter.scale == record.scale;
    let size = counted_of(meter.of_amount, meter.id.as_str(), quantity, amount)?;
    let value = match meter.aggregation {
        Aggregation::Sum if is_plain => size,
        Aggregation::Count if is_plain => power_of_ten(meter.scale),
        _ => {
            let detail = format!(
                "meter {} cannot be authorized, because it is not a `sum` or `count` meter, or is signed, spreads or \
                 keeps records; report its usage without authorization",
                meter.id
            );
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
    };
    if size <= 0 {
        let detail = format!("event '{}' is not above zero; authorize the highest quantity that you expect", record.id);
        return Err(Refusal::new(Reason::InvalidValue, detail));
    }

    let (rules, mut dimensions) = (meter.each_record.as_deref(), record.dimensions.clone());
    if !dimensions.attributes.iter().all(|(name, _)| meter.takes(name)) {
        Arc::make_mut(&mut dimensions).attributes.retain(|(name, _)| meter.takes(name));
    }
    let series = series_hash(record.account.as_str(), dimensions_hash(&definition_of(&dimensions))) as u32;
    let (time, size) =
        (Timestamp(start.0 - start.0 % BUCKET_LENGTH_MIN), rules.and_then(|rules| rules.bucket(size, None)));
    Ok(Hold {
        producer: record.producer.clone(),
        id: record.id.as_str().into(),
        counter: HeldCounter { account: record.account.clone(), meter: meter.id.clone(), time, size, dimensions },
        value: add(0, rules.map_or(value, |rules| rules.counted(value)), meter.ceiling)?,
        sizes: (quantity, amount),
        hashes: (series, content_hash((quantity, amount), (start, record.end), &[])),
        expires,
    })
}
