//! Collects a page of records and the totals while a scan runs, and remembers where the next page starts.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{ControlFlow, Range};

use reckoner_core::base::money::{SCALE, print_scaled};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_files::archive::{Cursor, Row, Scan};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::ArchivedRecord;
use reckoner_sdk::wire::usage::attributes;

use super::bill_rows::BillRows;
use super::fields::Filter;
use super::meters::Meters;
use super::totals::Totals;

/// What the first page has fixed for all later ones.
pub(super) struct PageToken {
    pub cursor: Cursor,
    /// Rows that were received later are left out.
    pub as_of: Timestamp,
    pub cycles: Vec<CycleId>,
    /// See [`BillRows::tie_ends`].
    pub tie_ends: BTreeMap<usize, u64>,
}

impl PageToken {
    pub fn parse(text: &str) -> Option<PageToken> {
        let [cursor, as_of, cycles, tie_ends] = Vec::from_iter(text.split('_')).try_into().ok()?;
        let tie_end = |pair: &str| {
            let (bill, end) = pair.split_once('-')?;
            Some((bill.parse().ok()?, end.parse().ok()?))
        };
        let cycles: Vec<CycleId> =
            cycles.split_terminator('.').map(|cycle| cycle.parse().ok()).collect::<Option<_>>()?;
        Some(PageToken {
            cursor: Cursor::parse(cursor)?,
            as_of: Timestamp(as_of.parse().ok()?),
            cycles: Some(cycles).filter(|cycles| cycles.is_sorted_by(|one, next| one < next))?,
            tie_ends: tie_ends.split_terminator('.').map(tie_end).collect::<Option<_>>()?,
        })
    }
}

impl fmt::Display for PageToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cycles = Vec::from_iter(self.cycles.iter().map(CycleId::to_string));
        let tie_ends = Vec::from_iter(self.tie_ends.iter().map(|(bill, end)| format!("{bill}-{end}")));
        write!(f, "{}_{}_{}_{}", self.cursor, self.as_of.0, cycles.join("."), tie_ends.join("."))
    }
}

/// The state of one call, which moves to a worker for each step of its scan.
pub(super) struct Page {
    pub meters: Meters,
    pub filter: Filter,
    pub starts: Range<Timestamp>,
    pub as_of: Timestamp,
    pub bill: Option<BillRows>,
    /// `None` if the scan ends with the page.
    pub totals: Option<Totals>,
    /// `None` if the rows are only grouped.
    size: Option<usize>,
    pub records: Vec<ArchivedRecord>,
    /// Set once the page is full.
    next: Option<Cursor>,
    /// A matching row did not fit.
    has_more: bool,
}

impl Page {
    pub fn new(
        meters: Meters,
        (filter, starts, as_of): (Filter, Range<Timestamp>, Timestamp),
        totals: Option<Totals>,
        size: Option<usize>,
    ) -> Page {
        let (bill, records, next, has_more) = Default::default();
        Page { meters, filter, starts, as_of, bill, totals, size, records, next, has_more }
    }

    pub fn next_token(&self, cycles: &[CycleId]) -> Option<PageToken> {
        let cursor = self.next.clone().filter(|_| self.has_more)?;
        let tie_ends = self.bill.as_ref().map(|bill| bill.tie_ends.clone()).unwrap_or_default();
        Some(PageToken { cursor, as_of: self.as_of, cycles: cycles.to_vec(), tie_ends })
    }

    /// Takes the rows that the scan has fetched. Breaks if no more are needed.
    pub fn fill(&mut self, scan: &mut Scan) -> Result<ControlFlow<()>, ApiError> {
        loop {
            let (mut result, mut is_full) = (Ok(()), false);
            let visit = |row: &Row<'_>| {
                // The cursor of a full page is at the row that follows it. That row is then visited again.
                is_full = self.next.is_none() && self.size == Some(self.records.len());
                if is_full {
                    return ControlFlow::Break(());
                }
                result = self.add(row);
                let is_done = self.totals.is_none() && self.has_more;
                if result.is_err() || is_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            };
            let flow = scan.visit(visit).map_err(read_error)?;
            result?;
            if !is_full {
                return Ok(flow);
            }
            self.next = Some(scan.cursor());
        }
    }

    fn add(&mut self, row: &Row<'_>) -> Result<(), ApiError> {
        let is_billed = self.bill.as_mut().is_none_or(|bill| bill.takes(row, &self.meters));
        if !is_billed || row.received > self.as_of || !self.starts.contains(&row.start) || !self.filter.allows(row) {
            return Ok(());
        }
        match self.size {
            Some(size) if self.records.len() < size => self.records.push(record_out(row, &self.meters)),
            Some(_) => self.has_more = true,
            None => (),
        }
        self.totals.as_mut().map_or(Ok(()), |totals| totals.add(row))
    }
}

fn record_out(row: &Row<'_>, meters: &Meters) -> ArchivedRecord {
    let decimal = |number: Option<i128>| number.map(|number| print_scaled(number, SCALE)).unwrap_or_default();
    let pairs: BTreeMap<String, String> =
        row.attributes.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default();
    let mut record = ArchivedRecord::default();
    [record.id, record.corrects] = [row.id, row.corrects].map(|id| id.unwrap_or_default().to_owned());
    [record.account, record.service, record.usage_type, record.operation, record.region] =
        [row.account, row.service, row.usage_type, row.operation, row.region].map(str::to_owned);
    [record.customer, record.producer, record.meter, record.aggregation] =
        [row.customer, row.producer, row.meter, meters.aggregation(row.meter)].map(str::to_owned);
    [record.quantity, record.amount, record.counted] = [row.quantity, row.amount, row.counted].map(decimal);
    (record.start_ns, record.end_ns, record.received_ns) = (row.start.0, row.end.map(|end| end.0), row.received.0);
    (record.sequence, record.position, record.cycle) = (row.sequence, row.position, row.cycle.to_string());
    (record.late, record.restated) = (row.late, row.restated);
    record.spreads = meters.get(row.meter).is_some_and(|meter| meter.spreads);
    (record.attributes, record.properties) = (attributes(pairs.iter()), row.properties.map(str::to_owned));
    record
}

/// A damaged file is no fault of the request.
pub(super) fn read_error(error: Error) -> ApiError {
    match error {
        Error::Invalid { message } => Refusal::new(Reason::PreconditionFailed, message).into(),
        other => ApiError::of_client(other),
    }
}
