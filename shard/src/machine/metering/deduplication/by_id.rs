//! Counts the records of a segment that are identified by ids: recognises duplicates and remembers new ids.

use std::sync::Arc;

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{HOUR, Timestamp};
use reckoner_core::pricing::aggregation::why_no_corrections;
use reckoner_core::usage::id_runs::{second_of, time_of};
use reckoner_core::usage::ids::{IdEntry, IdOwner, RecentId, RecordState, hour_of, id_owner, key_of, producer_hash};
use reckoner_core::usage::inherited_ids::{body_hash, key_of_id};
use reckoner_core::usage::verdict::Verdict;

use super::id_store::{IdStore, too_old};
use super::read_ahead::RECORDS_AHEAD;
use crate::machine::metering::corrections::no_original;
use crate::machine::metering::early_attributes::series_hash_in_cycle;
use crate::machine::metering::ingest::SegmentCounter;
use crate::machine::metering::record::{Record, RecordName, id_reused};
use crate::machine::metering::target::Target;

impl SegmentCounter<'_> {
    /// Gives each record of the segment its verdict.
    pub(in crate::machine::metering) fn by_id(&mut self, store: &mut IdStore<'_>) {
        let segment = self.segment;
        let Some(ids) = segment.ids else { return };
        let producer = producer_hash(segment.producer);
        let mut corrects = segment.corrects.map(|texts| texts.iter());
        let releases_parts = self.live.data.holds.is_some() && supports(self.catalogues.machine, Feature::BindingHolds);
        let mut authorized = Vec::new();
        let mut ahead = ids.iter().enumerate().skip(RECORDS_AHEAD);
        for (at, id) in ids.iter().enumerate() {
            if let Some((Ok(later), id)) = ahead.next().map(|(at, id)| (self.target(at), id)) {
                self.live.deduplication_index.recent.touch(key_of(segment.producer, later.root(&self.live.data), id));
            }
            let corrected = corrects.as_mut().and_then(Iterator::next).unwrap_or(&[]);
            let verdict = self.target(at).and_then(|target| {
                let record = Record::read(segment, at, RecordName::Id(id), target, corrected, self.window);
                let target = record.owner(self.live)?;
                let (data, customer) = (&self.live.data, target.root(&self.live.data));
                let has_authorized =
                    releases_parts && data.holds.as_ref().is_some_and(|holds| holds.number(customer) > 0);
                let meter = has_authorized.then(|| data.meters[usize::from(target.meter)].id.clone());
                let verdict = self.count_once(store, (at, id), &record, target, id_owner(producer, customer))?;
                authorized.extend(meter.filter(|_| verdict != Verdict::Duplicate).map(|meter| (customer, id, meter)));
                Ok(verdict)
            });
            self.ranges.push(1, verdict.unwrap_or_else(Verdict::Refused));
        }
        // The other records of an event settle their own holds first.
        if let Some(holds) = self.live.data.holds.as_mut().filter(|_| !authorized.is_empty()) {
            Arc::make_mut(holds).release_other_parts(segment.producer, &authorized);
        }
    }

    fn count_once(
        &mut self,
        store: &mut IdStore<'_>,
        (at, id): (usize, &[u8]),
        record: &Record<'_>,
        target: Target,
        owner: IdOwner,
    ) -> Result<Verdict, Refusal> {
        // Machine version 1 dropped whole hours of ids.
        let (producer, data) = (self.segment.producer, &self.live.data);
        let known_from = data.deduplication.ids.known_from(owner);
        if hour_of(record.start) < known_from {
            return Err(too_old(producer, Timestamp(known_from.saturating_mul(HOUR)), record.start));
        }

        if !data.deduplication.inherited.producers.is_empty() && self.is_inherited((at, id), record, &target)? {
            return Ok(Verdict::Duplicate);
        }

        // A known id is a duplicate only if series and content match too.
        let customer = target.root(data);
        let (series, content) = (series_hash_in_cycle(data, record, &target) as u32, record.content_hash());
        let key = key_of(producer, customer, id);
        if let Some(known) = store.find(self.live, owner, key).map(|known| known.entry) {
            let is_sealed = || store.is_sealed(self.live, IdEntry { key, series, content });
            if (known.series, known.content) == (series, content)
                || supports(self.catalogues.machine, Feature::StrictRecordIds) && is_sealed()
            {
                return Ok(Verdict::Duplicate);
            }
            return Err(id_reused(&data.meters[usize::from(target.meter)]));
        }
        store.check_new(self.live, owner, (producer, key, record.start))?;

        // Only a counted record leaves its id behind.
        let state = match record.corrects() {
            _ if !supports(self.catalogues.machine, Feature::RecordStates) => RecordState::Unknown,
            true => RecordState::Correction,
            false if data.meters[usize::from(target.meter)].of_amount => {
                RecordState::Counted(record.amount.unwrap_or(0))
            }
            false => RecordState::Counted(record.quantity),
        };
        let is_simple = record.end.is_none() && record.amount.is_none();
        let verdict = match record.target.number {
            _ if record.corrects() => self.count_correction(store, (at, record), (customer, series))?,
            Some(number) if is_simple && self.count_plain(number, record.quantity, record.start) => {
                Verdict::Accepted { late: false }
            }
            _ => self.count(at, record)?,
        };
        store.insert(self.live, owner, (IdEntry { key, series, content }, state), record.start);
        if let Some(holds) = &mut self.live.data.holds {
            Arc::make_mut(holds).settle(&(customer, key), (record.quantity, record.amount), self.stamp, self.unheld);
        }
        Ok(verdict)
    }

    /// Counts a correction at the time of its record, and remembers what it makes of that record.
    fn count_correction(
        &mut self,
        store: &mut IdStore<'_>,
        (at, record): (usize, &Record<'_>),
        (customer, series): (u32, u32),
    ) -> Result<Verdict, Refusal> {
        let (machine, data) = (self.catalogues.machine, &self.live.data);
        let reference = record.reference(machine);
        let producer = reference.producer_or(self.segment.producer);
        let (owner, key) = (id_owner(producer_hash(producer), customer), key_of(producer, customer, reference.id));
        let meter = &data.meters[usize::from(record.target.meter)];
        let Some(original) = store.find(self.live, owner, key) else {
            let is_forgotten = store.check_new(self.live, owner, (producer, key, record.start)).is_err()
                || hour_of(record.start) < data.deduplication.ids.known_from(owner)
                || data.deduplication.inherited.producers.get(&producer_hash(producer)).is_some();
            let has_corrections = why_no_corrections(meter.aggregation, meter.keeps_records, "").is_none();
            if supports(machine, Feature::RecordStates) && has_corrections && reference.was.is_none() && !is_forgotten {
                return Err(no_original(&reference, producer));
            }
            return self.count(at, record);
        };
        if { original.entry }.series != series {
            let detail = format!(
                "the correction does not have the same account and dimensions as the original record '{}'; send the \
                 correction with the original record's account and dimensions",
                String::from_utf8_lossy(reference.id)
            );
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }

        // A spread correction needs its own period, since an id does not keep its record's end.
        let state = RecordState::unpack(original.state);
        let mut dated = Record { original: state, ..*record };
        if state != RecordState::Unknown && !meter.spreads && { original.second } != second_of(record.start) {
            let start = time_of(original.second);
            dated = Record { start, end: None, cycle: self.window.ordinal_of(start), ..dated };
        }
        let corrected = dated.correction(meter, machine)?.map_or(state, |correction| correction.state);
        let verdict = self.count(at, &dated)?;
        if corrected != state {
            store.update(self.live, owner, RecentId { state: corrected.pack(), ..original });
        }
        Ok(verdict)
    }

    /// Whether release `db8d293` counted the record before its data was converted.
    #[cold]
    fn is_inherited(&self, (at, id): (usize, &[u8]), record: &Record<'_>, target: &Target) -> Result<bool, Refusal> {
        let (producer, data) = (self.segment.producer, &self.live.data);
        let inherited = &data.deduplication.inherited;
        let Some(known_from) = inherited.producers.get(&producer_hash(producer)) else { return Ok(false) };
        if hour_of(record.start) < *known_from {
            return Err(too_old(producer, Timestamp(known_from.saturating_mul(HOUR)), record.start));
        }
        let Some(known) = inherited.ids.get(&key_of_id(producer, id)) else { return Ok(false) };
        let (series, sizes) =
            (series_hash_in_cycle(data, record, target), (record.quantity, self.segment.amount.get(at)));
        match *known == body_hash(series, sizes, (record.start, record.end), record.corrected) {
            true => Ok(true),
            false => Err(id_reused(&data.meters[usize::from(target.meter)])),
        }
    }
}
