//! Completes the fields of a row: sets fixed values, and rewrites numbers and times in their standard form.

use std::borrow::Cow;

use reckoner_core::base::money::Quantity;
use reckoner_core::base::refusal::Refusal;
use reckoner_sdk::properties;
use reckoner_sdk::record_text::{RecordTexts, RecordView};
use reckoner_sdk::text_value::{MaybeText, id_value};

use super::options::{QuantityColumn, ReadOptions};
use crate::columns::ColumnName;
use crate::mapping::FieldMapping;
use crate::table::cells::PROPERTIES;
use crate::table::numbers::DecimalMark;
use crate::table::times::TimeReader;

/// The result of applying one mapping to a row.
#[derive(Debug)]
pub enum RowOutcome<T> {
    Record(T),
    /// The row reports no usage.
    Empty,
    /// The id is empty if it could not be read.
    Invalid {
        id: String,
        why: String,
    },
}

impl<T> RowOutcome<T> {
    pub(crate) fn unreadable(why: impl Into<String>) -> RowOutcome<T> {
        RowOutcome::Invalid { id: String::new(), why: why.into() }
    }
}

impl<T> RowOutcome<Result<T, String>> {
    pub(crate) fn flatten(self) -> Result<T, String> {
        match self {
            RowOutcome::Record(record) => record,
            RowOutcome::Empty => Err("quantity is missing".to_owned()),
            RowOutcome::Invalid { why, .. } => Err(why),
        }
    }
}

/// The fields of a row in their standard form.
#[derive(Clone, Debug)]
pub struct RowTexts<'r> {
    pub fields: RecordTexts<'r>,
    /// The quantity as it was written, if that is not its standard form, such as `+7` or `1,200`.
    written_quantity: Option<&'r str>,
}

impl<'r> RowTexts<'r> {
    /// The parsed row, or its verdict. A `unique` meter counts its quantity as it was written.
    #[inline]
    pub fn view(self) -> Result<MaybeText<RecordView<'r>>, Refusal> {
        let mut row = self.fields.view_with_text(None)?;
        if let Some(id) = self.written_quantity {
            // A correction may name its value with a minus sign.
            row.exact_id = Some(id.strip_prefix('-').map_or_else(|| id_value(id), |id| Quantity(-id_value(id).0)));
        }
        Ok(row)
    }
}

/// Rewrites the text of `quantity` or `amount`, whose name is the first argument.
pub(crate) type NumberReader<'n> = &'n dyn for<'t> Fn(&str, &'t str) -> Result<Cow<'t, str>, String>;

/// Makes one record of a row. Each `--quantity` option has a mapper of its own.
#[derive(Clone, Debug)]
pub struct RowMapper {
    pub(crate) mapping: FieldMapping,
    pub(crate) mark: Option<DecimalMark>,
    times: TimeReader,
    /// The usage type of `--quantity`. It is appended to ids, so that the records of one row differ.
    usage_type: Option<String>,
    /// Whether a row with nothing but its times is [`RowOutcome::Empty`] rather than an invalid record.
    pub(crate) skips_idle_rows: bool,
    /// Whether a JSON id with white space around it is invalid. A table's cells lose that white space.
    pub(crate) rejects_padded_ids: bool,
    is_archived: bool,
}

impl RowMapper {
    /// One mapper for each record that a row can make.
    pub fn all(options: &ReadOptions) -> Vec<RowMapper> {
        if options.quantities.is_empty() {
            return vec![RowMapper::new(options, None)];
        }
        options.quantities.iter().map(|quantity| RowMapper::new(options, Some(quantity))).collect()
    }

    pub(super) fn new(options: &ReadOptions, quantity: Option<&QuantityColumn>) -> RowMapper {
        let ReadOptions { columns, fixed, decimal_comma, table, .. } = options.clone();
        let mut mapping = FieldMapping { columns, fixed, decimal_comma };
        if let Some(QuantityColumn { usage_type, column }) = quantity.cloned() {
            mapping.columns.push(ColumnName { field: "quantity".to_owned(), column });
            mapping.fixed.push(ColumnName { field: "usage_type".to_owned(), column: usage_type });
        }
        RowMapper {
            mapping,
            mark: DecimalMark::chosen(decimal_comma, table.decimal_point),
            times: TimeReader::new(table.time_format, table.zone),
            usage_type: quantity.map(|own| own.usage_type.clone()),
            skips_idle_rows: false,
            rejects_padded_ids: false,
            is_archived: table.is_archived,
        }
    }

    /// Whether a column `properties` is read although no option names it.
    pub(crate) fn finds_properties(&self) -> bool {
        let FieldMapping { columns, fixed, .. } = &self.mapping;
        self.is_archived && columns.iter().chain(fixed).all(|option| option.field != PROPERTIES)
    }

    /// Hands the fields of a row to `take` as records have them.
    #[inline(always)]
    pub(crate) fn complete<T>(
        &self,
        written: RecordTexts<'_>,
        number: NumberReader<'_>,
        take: impl FnOnce(RowTexts<'_>) -> T,
    ) -> RowOutcome<T> {
        if written.quantity.is_empty() && self.has_no_usage(&written) {
            return RowOutcome::Empty;
        }
        let mut written: RecordTexts<'_> = written;
        self.mapping.fixed.iter().for_each(|own| written.set(&own.field, &own.column));

        // Most rows need no rewriting.
        let is_whole = written.amount.is_empty() && written.quantity.bytes().all(|byte| byte.is_ascii_digit());
        let has_properties = !written.properties.is_empty() || self.is_archived && written.quantity.starts_with('0');
        if is_whole
            && !has_properties
            && self.usage_type.is_none()
            && self.times.keeps(written.start)
            && self.times.keeps(written.end)
        {
            return RowOutcome::Record(take(RowTexts { fields: written, written_quantity: None }));
        }
        let (id, corrects) = (self.id_of(written.id), self.id_of(written.corrects));
        match self.values(&written, number) {
            Ok([quantity, amount, start, end, properties]) => RowOutcome::Record(take(RowTexts {
                written_quantity: Some(written.quantity).filter(|text| *text != quantity),
                fields: RecordTexts {
                    id: &id,
                    corrects: &corrects,
                    quantity: &quantity,
                    amount: &amount,
                    start: &start,
                    end: &end,
                    properties: &properties,
                    ..written
                },
            })),
            Err(why) => RowOutcome::Invalid { id: id.into_owned(), why },
        }
    }

    /// Exports have a row for each day, even for a day without usage.
    fn has_no_usage(&self, written: &RecordTexts<'_>) -> bool {
        let RecordTexts { id, account, service, usage_type, operation, region, amount, corrects, .. } = *written;
        let is_idle =
            [id, account, service, usage_type, operation, region, amount, corrects].iter().all(|own| own.is_empty())
                && written.attributes.is_empty()
                && !written.start.is_empty();
        self.usage_type.is_some() || (self.skips_idle_rows && is_idle && self.mapping.fixed("quantity").is_none())
    }

    fn id_of<'t>(&self, id: &'t str) -> Cow<'t, str> {
        match &self.usage_type {
            Some(usage_type) if !id.is_empty() => format!("{id}/{usage_type}").into(),
            _ => id.into(),
        }
    }

    fn values<'t>(&self, written: &RecordTexts<'t>, number: NumberReader<'_>) -> Result<[Cow<'t, str>; 5], String> {
        let number = |field: &str, text: &'t str| match text.is_empty() || self.mapping.fixed(field).is_some() {
            true => Ok(Cow::Borrowed(text)),
            false => number(field, text).map_err(|why| format!("{field}: {why}")),
        };
        let time = |field: &str, text: &'t str| self.times.read(text).map_err(|why| format!("{field}: {why}"));
        let (quantity, amount) = (number("quantity", written.quantity)?, number("amount", written.amount)?);
        let properties = properties::of_row(written.properties, &quantity, self.is_archived);
        let properties = properties.map_err(|refusal| refusal.detail)?;
        Ok([quantity, amount, time("start", written.start)?, time("end", written.end)?, properties])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::source::Source;
    use crate::usage::table_rows;

    #[test]
    fn a_rewritten_number_keeps_its_value_and_has_the_id_of_its_text() {
        let numbers = [("+7", "7"), ("+007", "7"), ("1 200", "1200"), (".5", "0.5"), ("007", "7")];
        let rows = numbers.map(|(text, _)| format!("a,s,u,{text},2026-09-04\n")).concat();
        let table = Source::of_bytes(format!("account,service,usage_type,quantity,start\n{rows}").into());
        let mut found = Vec::new();
        table_rows(&table, &ReadOptions::default(), numbers.len(), &mut |_, row| {
            found.extend(row.map(|row| (row.record.values.quantity.to_string(), row.exact_id)));
        })
        .unwrap();
        assert_eq!(found, numbers.map(|(text, value)| (value.to_owned(), Some(id_value(text)))));
    }
}
