//! Decides which rows are behind a bill.
//!
//! A payer's bills of one cycle take each series' rows in turn. A bill takes the rows that were counted before its
//! cutoff, unless a bill that it is the difference to has them. A void therefore frees rows for the bill that replaces
//! it. The cutoff is a time, so a gap in the archive does not shift rows to the wrong bill. Of the rows that were
//! counted in the cutoff's own microsecond, a bill takes as many as its items have records.

use std::collections::{BTreeMap, HashMap};

use reckoner_core::base::hash::Hash;
use reckoner_core::base::money::{Quantity, SCALE};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::catalogue::Meter;
use reckoner_core::pricing::document::record::SIZE;
use reckoner_core::usage::series::SeriesKey;
use reckoner_files::archive::Row;
use reckoner_rating::body::bill::{BillBody, CounterValue, Item, Source};
use reckoner_rating::invoicing::cycle::BillingRun;

use super::meters::Meters;
use super::totals::{Sum, Sums};

/// Up to when a bill has the rows of one kind.
#[derive(Clone, Copy)]
pub(super) struct Cutoff {
    pub on_time: Timestamp,
    pub late: Timestamp,
}

impl Cutoff {
    const NEVER: Timestamp = Timestamp(i64::MIN / 2);
    const ALWAYS: Timestamp = Timestamp(i64::MAX);

    /// The bill of a close has no run.
    pub fn of(run: Option<&BillingRun>) -> Cutoff {
        match run {
            Some(run) if run.interim => Cutoff { on_time: run.at, late: Cutoff::NEVER },
            Some(run) if run.cause.takes_late_usage() => Cutoff { on_time: Cutoff::ALWAYS, late: run.at },
            _ => Cutoff { on_time: Cutoff::ALWAYS, late: Cutoff::NEVER },
        }
    }
}

struct Bill {
    hash: Hash,
    /// The hashes of the bills that it is the difference to.
    earlier: Vec<Hash>,
    cutoff: Cutoff,
}

/// One bill's part of a series.
struct Share {
    /// An index into [`BillRows::bills`].
    bill: usize,
    billed: Sum,
    found: Sum,
}

struct Series {
    meter: String,
    account: String,
    /// Oldest first.
    shares: Vec<Share>,
}

/// The series of a bill or line, with the bills that have them. The bill itself is added last.
pub(super) struct BillRows {
    bills: Vec<Bill>,
    /// By [`key_of`].
    series: HashMap<String, Series>,
    /// For each bill, the position after the last row of its cutoff's microsecond that it has taken.
    pub tie_ends: BTreeMap<usize, u64>,
    /// `tie_ends` comes from an earlier scan of all rows, and this scan starts in the middle.
    is_resumed: bool,
    key: String,
}

impl BillRows {
    /// Selects the series of one line, or of all lines.
    pub fn new(body: &BillBody, line: Option<u32>, meters: &Meters) -> Result<BillRows, Refusal> {
        let items = match line {
            Some(line) => std::slice::from_ref(item_of(body, line, meters)?),
            None => &body.items[..],
        };
        let series = items.iter().filter_map(|item| {
            let meter = meter_of(item, meters)?;
            let (id, account) = (meter.id.to_string(), item.series.account.to_string());
            Some((key_of(&item.series, meter), Series { meter: id, account, shares: Vec::new() }))
        });
        let (bills, tie_ends, key) = Default::default();
        Ok(BillRows { bills, series: series.collect(), tie_ends, is_resumed: false, key })
    }

    /// Adds the payer's next bill of the cycle.
    pub fn push_bill(&mut self, body: &BillBody, hash: Hash, cutoff: Cutoff, meters: &Meters) {
        let bill = self.bills.len();
        let earlier = body.difference.as_ref().map(|difference| difference.earlier.clone()).unwrap_or_default();
        self.bills.push(Bill { hash, earlier, cutoff });

        for item in body.items.iter().filter(|item| item.counted.records > 0 || item.counted.value != 0) {
            let Some(series) =
                meter_of(item, meters).and_then(|meter| self.series.get_mut(&key_of(&item.series, meter)))
            else {
                continue;
            };
            if series.shares.last().is_none_or(|share| share.bill != bill) {
                // After a bill without a number of records, the next one counts some of its records again.
                let is_countable = series.shares.iter().all(|share| share.billed.records.is_some());
                let billed = Sum { records: is_countable.then_some(0), counted: Some(0) };
                series.shares.push(Share { bill, billed, found: Sum::default() });
            }
            series.shares.last_mut().expect("it was just pushed").billed.add(sum_of(&item.counted));
        }

        // The rows of a series include its unpriced part, such as the hours that no SKU matches.
        for usage in &body.unpriced {
            let meter = meters.get(usage.meter.as_str());
            let Some(series) = meter.and_then(|meter| self.series.get_mut(&key_of(&usage.series, meter))) else {
                continue;
            };
            // The first bill that prices a series takes all its rows, and only cancels what was unpriced.
            let is_cancellation = series.shares.len() == 1 && usage.counted.records == 0;
            if let Some(share) = series.shares.last_mut().filter(|share| share.bill == bill && !is_cancellation) {
                share.billed.add(sum_of(&usage.counted));
            }
        }
    }

    /// Prepares for a scan that starts in the middle.
    pub fn resume(&mut self, tie_ends: BTreeMap<usize, u64>) {
        (self.tie_ends, self.is_resumed) = (tie_ends, true);
    }

    /// Whether the row is behind the last bill. Must see all of the cycle's rows in position order.
    pub fn takes(&mut self, row: &Row<'_>, meters: &Meters) -> bool {
        let names = [row.account, row.service, row.usage_type, row.operation, row.region];
        write_key(&mut self.key, names, row.attributes.unwrap_or_default(), size_of(row, meters));
        let Some(series) = self.series.get_mut(&self.key) else { return false };

        let mut holder: Option<usize> = None;
        for share in &mut series.shares {
            let bill = &self.bills[share.bill];
            if holder.is_some_and(|holder| bill.earlier.contains(&self.bills[holder].hash)) {
                continue;
            }
            let cutoff = if row.late { bill.cutoff.late } else { bill.cutoff.on_time };
            let order = row.received.0.div_euclid(1_000).cmp(&cutoff.0.div_euclid(1_000));
            let takes_tie = || match self.is_resumed {
                true => self.tie_ends.get(&share.bill).is_some_and(|end| row.position < *end),
                false => share.lacks_rows(),
            };
            if order.is_lt() || order.is_eq() && takes_tie() {
                if order.is_eq() && !self.is_resumed {
                    self.tie_ends.insert(share.bill, row.position + 1);
                }
                share.found.add(Sum::of_row(row));
                holder = Some(share.bill);
            }
        }
        holder.is_some_and(|holder| holder + 1 == self.bills.len())
    }

    /// What the last bill has counted, in the series that `allows` by their meter and account. Call it after the scan.
    pub fn expected(&self, meters: &Meters, allows: impl Fn(&str, &str) -> bool) -> Sums {
        let mut sums = Sums::new();
        for series in self.series.values().filter(|series| allows(&series.meter, &series.account)) {
            let sum = sums.entry(series.meter.clone()).or_default();
            let Some(share) = series.shares.last().filter(|share| share.bill + 1 == self.bills.len()) else { continue };
            let is_signed = meters.get(&series.meter).is_some_and(|meter| meter.is_signed);
            sum.add(if is_signed { self.with_sign(series, share) } else { share.billed });
        }
        sums
    }

    /// The bills of a signed meter add up to the magnitude of its counter, so only the rows tell the sign.
    fn with_sign(&self, series: &Series, last: &Share) -> Sum {
        let (mut billed, mut found) = (Sum::default(), Sum::default());
        let signed = |billed: Sum, found: Sum| billed.counted?.checked_mul(if found.counted? < 0 { -1 } else { 1 });
        let is_subtracted = |share: &&Share| self.bills[last.bill].earlier.contains(&self.bills[share.bill].hash);
        for share in series.shares.iter().filter(is_subtracted) {
            billed.add(share.billed);
            found.add(share.found);
        }
        let before = signed(billed, found);
        billed.add(last.billed);
        found.add(last.found);
        let counted = signed(billed, found).zip(before).and_then(|(after, before)| after.checked_sub(before));
        Sum { counted, ..last.billed }
    }
}

impl Share {
    fn lacks_rows(&self) -> bool {
        match self.billed.records {
            Some(_) => self.found.records < self.billed.records,
            None => self.found.counted != self.billed.counted,
        }
    }
}

/// A difference that takes a series back, or moves it to another SKU, has a quantity and no number of records.
fn sum_of(counter: &CounterValue) -> Sum {
    let sum = Sum::of_counter(counter.records, counter.value, counter.scale);
    Sum { records: sum.records.filter(|records| *records > 0 || counter.value == 0), ..sum }
}

fn meter_of<'m>(item: &Item, meters: &'m Meters) -> Option<&'m Meter> {
    meters.get(item.meter.as_ref()?.as_str())
}

/// The usage that a line charges, or that its discount or tax applies to.
fn item_of<'b>(body: &'b BillBody, id: u32, meters: &Meters) -> Result<&'b Item, Refusal> {
    let line = body.line(id).ok_or_else(|| {
        let lines = body.lines.len();
        let detail = format!("the bill has no line {id} (it has {lines}); show the bill to see its line numbers");
        Refusal::new(Reason::NotFound, detail)
    })?;
    body.item(line).filter(|item| meter_of(item, meters).is_some()).ok_or_else(|| {
        let detail = format!(
            "line {id} is a {} line without metered usage, so it has no records; choose a usage line, or omit the line \
             for all records of the bill",
            line.kind().name().replace('_', "-")
        );
        Refusal::new(Reason::InvalidValue, detail)
    })
}

/// Says which part of its series' records a line charges.
pub(super) fn describe_line(body: &BillBody, id: u32, meters: &Meters) -> Option<String> {
    let (line, item) = (body.line(id)?, item_of(body, id, meters).ok()?);
    let is_charge = matches!(line.source, Source::FreeUnits { .. } | Source::FreePool { .. } | Source::Price { .. });
    let Some(quantity) = line.quantity.filter(|_| is_charge) else { return Some(format!("line {id} applies to them")) };
    let verb = if matches!(line.source, Source::Price { .. }) { "charges" } else { "has" };
    let free = if matches!(line.source, Source::Price { .. }) { "" } else { " free" };

    let (mut counted, mut priced) = (Sum::default(), 0_i128);
    for other in body.items.iter().filter(|other| other.series == item.series && other.meter == item.meter) {
        counted.add(sum_of(&other.counted));
        priced = priced.saturating_add(other.quantity.0);
    }
    Some(if counted.counted == Some(priced) && meter_of(item, meters)?.aggregation.rules().is_additive {
        format!("line {id} {verb} {quantity} of them{free}")
    } else {
        format!("they are billed as {} {}, of which line {id} {verb} {quantity}{free}", Quantity(priced), item.unit)
    })
}

/// Names a series of a bill as [`BillRows::takes`] names that of a row.
fn key_of(series: &SeriesKey, meter: &Meter) -> String {
    let is_size = |name: &str| name == SIZE && !meter.sizes().is_empty();
    let attributes = series.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let (size, attributes): (BTreeMap<_, _>, BTreeMap<_, _>) = attributes.partition(|(name, _)| is_size(name));
    let attributes = match attributes.is_empty() {
        true => String::new(),
        false => serde_json::to_string(&attributes).expect("texts are valid JSON"),
    };
    let names = [series.account.as_str(), &series.service, &series.usage_type, &series.operation, &series.region];
    let mut key = String::new();
    write_key(&mut key, names, &attributes, size.get(SIZE).copied());
    key
}

fn write_key(key: &mut String, names: [&str; 5], attributes: &str, size: Option<&str>) {
    key.clear();
    for part in names.into_iter().chain([attributes]).chain(size) {
        key.extend([part, "\0"]);
    }
}

/// A bill has a series for each size class, which follows from the quantity as it was sent.
fn size_of<'m>(row: &Row<'_>, meters: &'m Meters) -> Option<&'m str> {
    let meter = meters.get(row.meter)?;
    let rules = meter.each_record.as_ref()?;
    let sent = if meter.of_amount { row.amount } else { row.quantity };
    let sent = sent.map_or(i128::MAX, |sent| sent / 10_i128.pow(SCALE - meter.scale));
    rules.size_of(rules.bucket(sent, None)).map(|(size, _)| &**size)
}
