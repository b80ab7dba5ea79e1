//! The effect of a record on its counter, and of a correction on its record (docs/pricing/rules/corrections.md).

use num_traits::Signed as _;
use serde_json::Value;

use super::exact::{Exact, exact, whole};
use super::ids::KnownRecord;
use super::measure::aggregation;
use super::record::Row;

#[derive(Clone, Debug)]
pub struct Effect {
    /// For a `unique` meter, the change in how often its value has come.
    pub value: Exact,
    /// The change in the number of records that a fee is due for.
    pub records: i64,
}

impl Effect {
    /// Of an ordinary record, or of a correction whose record is unknown.
    pub fn of(meter: &Value, row: &Row) -> Effect {
        let (quantity, corrects) = (exact(&row.quantity), row.corrects.is_some());
        let step = match aggregation(meter) {
            "count" if corrects => i64::from(quantity.is_positive()) - i64::from(quantity.is_negative()),
            "unique" if corrects => -1,
            "count" | "unique" => 1,
            _ => return Effect { value: quantity, records: (!corrects).into() },
        };
        Effect { value: whole(step.into()), records: step }
    }

    /// Of a correction of a known record, with the quantity that it leaves that record.
    pub fn on(original: &KnownRecord, meter: &Value, row: &Row) -> Result<(Effect, Option<Exact>), &'static str> {
        let (sent, before, kind) = (exact(&row.quantity), original.quantity.clone(), aggregation(meter));
        let is_other_value = kind == "unique" && before.as_ref().is_some_and(|value| value.abs() != sent.abs());
        if original.row.series != row.series || original.row.corrects.is_some() || is_other_value {
            return Err("INVALID_VALUE");
        }
        let counts_records = ["count", "unique"].contains(&kind);
        let after = match before.clone() {
            _ if !counts_records && sent.is_zero() => before.clone(),
            _ if !counts_records => Some(before.clone().unwrap_or_default() + &sent).filter(|sum| !sum.is_zero()),
            None if kind == "unique" || sent.is_negative() => return Err("CORRECTION_TOO_LARGE"),
            None => Some(sent.clone()).filter(|sent| !sent.is_zero()),
            Some(known) => Some(known).filter(|_| kind == "count" && !sent.is_negative()),
        };
        if after.as_ref().is_some_and(|sum| sum.is_negative()) {
            return Err("CORRECTION_TOO_LARGE");
        }
        let records = i64::from(after.is_some()) - i64::from(before.is_some());
        Ok((Effect { value: if counts_records { whole(records.into()) } else { sent }, records }, after))
    }
}
