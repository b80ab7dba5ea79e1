//! Turns the usage rows of a bill into usage records, one for each series and, where hours count, for each start.

use std::collections::BTreeMap;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Quantity;
use reckoner_core::base::time::{CycleId, DAY, HOUR, Timestamp};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::document::{Aggregation, Bucket};
use reckoner_core::usage::record::UsageRecord;
use reckoner_files::old_bill::layout::Field;
use reckoner_files::old_bill::reader::BillRow;

use super::directory::UsageMatch;

/// The usage of one series in their rows.
pub struct SeriesUsage {
    found: UsageMatch,
    /// With the first row's start, and no quantity.
    record: UsageRecord,
    /// In the priced unit, by start.
    quantities: BTreeMap<Timestamp, i128>,
    is_month_sum: bool,
}

impl SeriesUsage {
    pub fn new(row: &BillRow<'_>, account: &str, found: UsageMatch, cycle: CycleId) -> Result<SeriesUsage, String> {
        let meter = found.catalogue.meter(found.meter);
        if meter.aggregation != Aggregation::Sum || meter.of_amount {
            return Err(format!(
                "meter {} does not add up quantities, so a row cannot be its usage; pass the usage records with --usage",
                meter.id
            ));
        }
        let record = UsageRecord {
            id: String::new(),
            account: AccountId::new(account).map_err(|error| error.to_string())?,
            service: meter.service.to_string(),
            usage_type: meter.usage_type.to_string(),
            operation: row.text(Field::Operation).to_owned(),
            region: row.text(Field::Region).to_owned(),
            quantity: Quantity::ZERO,
            start: row.start()?.unwrap_or(cycle.start()),
            end: None,
            attributes: found.attributes.clone(),
            amount: None,
            corrects: None,
            excess: Default::default(),
        };
        let is_month_sum = meter.bucket == Bucket::Month && !meter.keeps_records && meter.each_record.is_none();
        Ok(SeriesUsage { found, record, quantities: BTreeMap::new(), is_month_sum })
    }

    pub fn add(&mut self, row: &BillRow<'_>, quantity: Quantity) -> Result<(), String> {
        let day_of = |start: Timestamp| Timestamp(start.0.div_euclid(DAY) * DAY);
        let start = row.start()?.map(|start| if self.is_month_sum { day_of(start) } else { start });
        *self.quantities.entry(start.unwrap_or(self.record.start)).or_default() += quantity.0;
        Ok(())
    }

    /// The records in the meter's own unit.
    pub fn records(&self, cycle: CycleId) -> impl Iterator<Item = UsageRecord> {
        let UsageMatch { catalogue, meter, sku, .. } = &self.found;
        let convert = sku.map(|sku| catalogue.sku(sku).convert);
        let hours =
            if convert.is_some_and(|own| own.by_hours_of_cycle) { (cycle.end().0 - cycle.start().0) / HOUR } else { 1 };
        let factor = convert.map_or(Quantity::ONE, |own| own.divide).0.saturating_mul(hours.into());
        self.quantities.iter().map(move |(start, quantity)| {
            let quantity =
                multiply_divide(*quantity, factor, Quantity::ONE.0, Rounding::HalfUp).unwrap_or(i128::MAX / 2);
            let record = UsageRecord { quantity: Quantity(quantity), start: *start, ..self.record.clone() };
            record.rounded(catalogue.meter(*meter).scale, Rounding::HalfUp)
        })
    }
}
