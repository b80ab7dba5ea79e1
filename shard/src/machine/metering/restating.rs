//! Counts restated totals: a record replaces the total that its producer last stated for the same series and period.

use reckoner_core::base::money::print_scaled;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::catalogue::counted_of;
use reckoner_core::pricing::document::Aggregation;
use reckoner_core::usage::counter::add;
use reckoner_core::usage::ids::producer_hash;
use reckoner_core::usage::last_totals::{LAST_TOTALS_MAX, LastTotal, TotalKey};
use reckoner_core::usage::verdict::Verdict;

use super::ingest::SegmentCounter;
use super::record::{Record, RecordName};
use crate::machine::state::MeterRow;

/// Closed cycles whose totals can still be restated. One more is kept, because a cancelled close reopens a cycle.
pub(super) const CLOSED_CYCLES_RESTATED: u32 = 2;

/// Old totals that one record removes. This bounds the work of a batch, and still outpaces new totals.
const FORGOTTEN_PER_RECORD: usize = 16;

impl SegmentCounter<'_> {
    /// Gives each total of the segment its verdict. `as_of` is the time of the export that states them.
    pub(super) fn restate(&mut self, as_of: Timestamp) {
        let segment = self.segment;
        for (at, id) in segment.ids.iter().flat_map(|ids| ids.iter()).enumerate() {
            let verdict = self.target(at).and_then(|target| {
                let record = Record::read(segment, at, RecordName::Id(id), target, &[], self.window);
                self.restate_one(at, &record, as_of)
            });
            self.ranges.push(1, verdict.unwrap_or_else(Verdict::Refused));
        }
    }

    fn restate_one(&mut self, at: usize, record: &Record<'_>, as_of: Timestamp) -> Result<Verdict, Refusal> {
        let owner = record.owner(self.live)?;
        let data = &self.live.data;
        let (meter, customer) = (&data.meters[usize::from(owner.meter)], owner.root(data));
        check_meter(meter)?;
        let total = counted_of(meter.of_amount, meter.id.as_str(), record.quantity, record.amount)?;
        // A negative total is a credit. Like any correction, it cannot take the counter below zero.
        add(0, total, meter.ceiling)?;

        // A forgotten total would be counted again in full.
        let root = &data.roots[customer];
        let (cycle, oldest) = (record.local(root.calendar())?.cycle, root.open().ordinal() - CLOSED_CYCLES_RESTATED);
        if cycle < oldest && cycle >= root.first().ordinal() {
            return Err(too_old(record.start));
        }

        let (producer, series) = (producer_hash(self.segment.producer), owner.series_hash(data));
        let key = TotalKey { customer, cycle, producer, series, start: record.start };
        let mut stated = LastTotal { total, end: record.end.unwrap_or(record.start), as_of };
        let difference = match data.last_totals.get(&key) {
            None if data.last_totals.is_full() => return Err(no_room()),
            None => {
                let needed = (data.last_totals.count() + 1, LAST_TOTALS_MAX);
                self.catalogues.check_share(data, owner.meter, "restated totals", needed)?;
                total
            }
            Some(last) => {
                check_replaces(meter, &stated, &last)?;
                stated.as_of = as_of.max(last.as_of);
                if total == last.total {
                    self.live.data.last_totals.put(key, stated);
                    return Ok(Verdict::Duplicate);
                }
                total - last.total
            }
        };

        let is_difference = difference < 0;
        let change = match meter.of_amount {
            true => Record { quantity: 0, amount: Some(difference), is_difference, ..*record },
            false => Record { quantity: difference, amount: None, is_difference, ..*record },
        };
        let verdict = self.count(at, &change)?;
        let totals = &mut self.live.data.last_totals;
        totals.put(key, stated);
        totals.forget_before(customer, oldest - 1, FORGOTTEN_PER_RECORD);
        Ok(verdict)
    }
}

/// A difference has the right effect only if the meter does nothing but add.
fn check_meter(meter: &MeterRow) -> Result<(), Refusal> {
    if meter.aggregation == Aggregation::Sum && !meter.keeps_records && meter.each_record.is_none() {
        return Ok(());
    }
    let detail = format!(
        "meter {} cannot take restated totals, which need a `sum` meter without `keep_records` or `each_record`; send \
         individual records instead",
        meter.id
    );
    Err(Refusal::new(Reason::InvalidValue, detail))
}

fn check_replaces(meter: &MeterRow, stated: &LastTotal, last: &LastTotal) -> Result<(), Refusal> {
    if meter.spreads && stated.end != last.end {
        let detail = format!(
            "meter {} spreads usage over its period, so a restated total must keep its end, {}",
            meter.id, last.end
        );
        return Err(Refusal::new(Reason::InvalidValue, detail));
    }

    // Of two exports with the same time, the one with the higher total is taken to be the newer.
    if stated.total == last.total || (stated.as_of, stated.total) > (last.as_of, last.total) {
        return Ok(());
    }
    let [kept, sent] = [last.total, stated.total].map(|total| print_scaled(total, meter.scale));
    let detail = format!(
        "the total {sent} does not replace {kept}, because this export (as of {}) is not newer than the last one (as \
         of {}); push the newest export, or give this one a later `as_of` time",
        stated.as_of, last.as_of
    );
    Err(Refusal::new(Reason::VersionConflict, detail))
}

fn too_old(start: Timestamp) -> Refusal {
    let detail = format!(
        "the total for {start} cannot be restated, because it lies before the customer's {CLOSED_CYCLES_RESTATED} \
         newest closed cycles; remove the row, and send any difference as a correction"
    );
    Refusal::new(Reason::CycleClosed, detail)
}

fn no_room() -> Refusal {
    let detail = format!(
        "the customer's slot (data partition) has reached the limit of {LAST_TOTALS_MAX} restated totals; restate \
         longer periods, or send individual records"
    );
    Refusal::new(Reason::LimitReached, detail)
}
