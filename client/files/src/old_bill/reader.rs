//! Reads the rows of a bill as a stream. A row with a reduction folded in is split into its list cost and the rest.

use std::path::Path;

use jiff::tz::TimeZone;
use reckoner_core::base::money::{Money, Quantity, RATE_SCALE, Rate, SCALE, without_exponent};
use reckoner_core::base::time::{CycleId, HOUR, Timestamp};
use reckoner_core::base::wide::power_of_ten;
use reckoner_sdk::error::Error;

use super::layout::{BillFormat, BillOptions, ChargeKind, Field, Layout, Origin, is_heading};
use crate::input::{Input, OpenInput};
use crate::table::cells::{Role, cell, check_intact, may_be_damaged};
use crate::table::numbers::{DecimalMark, read_number};
use crate::table::reader::{ExpectedHeader, RowFault, TableReader};
use crate::table::times::TimeReader;

/// An amount that is less than this off is taken for rounding: 0.0000001.
pub const NEGLIGIBLE: i128 = power_of_ten(SCALE - 7);

/// Digits before the decimal point. Sums over any number of rows then fit 128 bits.
const WHOLE_DIGITS_MAX: usize = 16;

/// A billing period that begins at midnight east of Greenwich begins in the month before in UTC.
const EASTMOST_OFFSET: i64 = 14 * HOUR;

/// Rows between two reports of progress.
const PROGRESS_ROWS: u64 = 4_096;

pub struct BillFile {
    pub input: Input,
    pub layout: Layout,
    options: BillOptions,
}

/// One row. Its texts are read on demand, since most of them are only needed for the first row of a series.
pub struct BillRow<'r> {
    cells: RowCells<'r>,
    pub line: u64,
    pub kind: ChargeKind,
    pub quantity: Option<Quantity>,
    pub rate: Option<Rate>,
    /// Before the reduction.
    pub amount: Money,
    /// The kind and the amount of a reduction that the row has folded in.
    pub reduction: Option<(ChargeKind, Money)>,
}

#[derive(Clone, Copy)]
struct RowCells<'r> {
    file: &'r BillFile,
    reader: &'r TableReader,
    times: &'r TimeReader,
}

/// What became of a row.
pub enum RowEvent<'r> {
    Row(&'r BillRow<'r>),
    /// `--where` leaves it out.
    Filtered,
    OtherCycle,
    Unreadable(u64, String),
    /// So many more bytes of the file were read.
    Progress(u64),
}

/// The latest text of a column with its meaning. Neighbouring rows mostly have the same.
struct LatestValue<T>(Option<(String, T)>);

impl<T: Copy> LatestValue<T> {
    fn of(&mut self, text: &str, read: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
        match &self.0 {
            Some((known, value)) if known == text => Ok(*value),
            _ => Ok(self.0.insert((text.to_owned(), read()?)).1),
        }
    }
}

impl BillFile {
    pub fn open(path: &Path, options: &BillOptions) -> Result<BillFile, Error> {
        BillFile::of(OpenInput::new(path)?.read_table(&options.table)?, options).map_err(|(_, error)| error)
    }

    /// Gives the input back if it is not a bill.
    pub fn of(input: Input, options: &BillOptions) -> Result<BillFile, (Box<Input>, Error)> {
        match table_of(&input, options).and_then(|reader| Layout::of(reader.header(), options)) {
            Ok(layout) => Ok(BillFile { input, layout, options: options.clone() }),
            Err(why) => {
                let error = input.failed(&why);
                Err((Box::new(input), error))
            }
        }
    }

    /// Reads up to `most` rows, and only those of `cycle` if one is given. `take` may reject a row with a reason.
    pub fn read(
        &self,
        (cycle, most): (Option<CycleId>, u64),
        take: &mut dyn FnMut(RowEvent<'_>) -> Result<(), String>,
    ) -> Result<(), Error> {
        let mut reader = table_of(&self.input, &self.options).map_err(|why| self.input.failed(&why))?;
        // Both standards prescribe UTC, and real files often omit the `Z`.
        let standard_zone = (self.layout.format != BillFormat::Table).then_some(TimeZone::UTC);
        let table = &self.options.table;
        let times = TimeReader::new(table.time_format.clone(), table.zone.clone().or(standard_zone));
        let (mut kinds, mut cycles, mut reported) = (LatestValue(None), LatestValue(None), 0);

        for count in 1..=most {
            let Some(row) = reader.next_row().map_err(|error| self.input.failed(&error))? else { break };
            let cells = RowCells { file: self, reader: &reader, times: &times };
            let mut read = || match &row.fault {
                Some(RowFault::RepeatedHeader) => Ok(()),
                Some(fault) => Err(fault.message().to_owned()),
                None if self.layout.filters.iter().any(|(at, value)| cell(reader.cells(), *at) != value) => {
                    take(RowEvent::Filtered)
                }
                None if cycle.is_some() && cells.cycle(&mut cycles)?.is_some_and(|own| Some(own) != cycle) => {
                    take(RowEvent::OtherCycle)
                }
                None => take(RowEvent::Row(&cells.row(row.line, &mut kinds)?)),
            };
            if let Err(why) = read() {
                _ = take(RowEvent::Unreadable(row.line, why));
            }
            if count % PROGRESS_ROWS == 0 {
                _ = take(RowEvent::Progress(
                    reader.bytes_read() - std::mem::replace(&mut reported, reader.bytes_read()),
                ));
            }
        }
        Ok(())
    }
}

fn table_of(input: &Input, options: &BillOptions) -> Result<TableReader, String> {
    let expected = ExpectedHeader { is_known: &|heading| is_heading(heading, options), enough: 4 };
    TableReader::new(&input.source(), options.table.separator, &expected)
}

impl<'r> RowCells<'r> {
    fn value(&self, origin: &'r Origin) -> &'r str {
        match origin {
            Origin::Absent => "",
            Origin::Constant(text) => text,
            // Databases write these for a missing value.
            Origin::Column(at) => {
                Some(cell(self.reader.cells(), *at)).filter(|own| !matches!(*own, "NULL" | "\\N")).unwrap_or("")
            }
        }
    }

    fn text(&self, field: Field) -> &'r str {
        self.value(self.file.layout.origin(field))
    }

    fn time(&self, field: Field) -> Result<Option<Timestamp>, String> {
        let text = self.text(field);
        let read = || match text.parse::<CycleId>() {
            Ok(month) => Ok(month.start()),
            Err(_) => self.times.read(text)?.parse::<Timestamp>().map_err(|error| error.to_string()),
        };
        (!text.is_empty()).then(read).transpose().map_err(|why| format!("{}: {why}", field.name()))
    }

    /// The row's billing period, or else the month in which its usage starts.
    fn cycle(&self, latest: &mut LatestValue<Option<CycleId>>) -> Result<Option<CycleId>, String> {
        let has_period = self.file.layout.has(Field::Period);
        let (field, shift) = if has_period { (Field::Period, EASTMOST_OFFSET) } else { (Field::Start, 0) };
        latest.of(self.text(field), || {
            let Some(at) = self.time(field)? else { return Ok(None) };
            at.check_range(field.name()).map_err(|error| error.to_string())?;
            Ok(Some(Timestamp(at.0 + shift).min(Timestamp(Timestamp::END.0 - 1)).cycle()))
        })
    }

    fn number(&self, field: Field, scale: u32) -> Result<Option<i128>, String> {
        let (text, options) = (self.text(field), &self.file.options);
        let is_typed = matches!(self.file.layout.origin(field), Origin::Column(at) if self.reader.is_typed_number(*at));
        let is_standard = self.file.layout.format != BillFormat::Table && !options.decimal_comma || is_typed;
        if let Some(number) = scaled(text, scale).or_else(|| scaled_down(text, scale)).filter(|_| is_standard) {
            return Ok(Some(number));
        }
        if text.is_empty() {
            return Ok(None);
        }
        let mark = DecimalMark::chosen(options.decimal_comma, options.table.decimal_point);
        let suggests_comma = || {
            let column = |field| if let Origin::Column(at) = self.file.layout.origin(field) { Some(*at) } else { None };
            let numbers = [Field::Quantity, Field::Rate, Field::Amount].into_iter().filter_map(column);
            self.reader.suggests_decimal_comma(&Vec::from_iter(numbers))
        };
        let plain = read_number(text, if is_typed { Some(DecimalMark::Point) } else { mark }, suggests_comma);
        let plain = plain.map_err(|why| format!("{}: {why}", field.name()))?;
        scaled(&without_exponent(&plain), scale).map(Some).ok_or_else(|| {
            let name = field.name();
            format!(
                "{name}: '{text:.40}' is not a number with up to {WHOLE_DIGITS_MAX} digits before the decimal point"
            )
        })
    }

    /// Rejects a cell of a workbook or a Parquet file whose type does not fit its field.
    fn check_types(&self) -> Result<(), String> {
        use Field::{
            Account, Amount, Currency, Kind, ListAmount, ListRate, Operation, Payer, Period, Region, Service, Sku,
            Start, UsageType,
        };
        let layout = &self.file.layout;
        let roles: [(Role, &[Field]); 4] = [
            (Role::Text, &[Kind, Payer, Account, Service, UsageType, Operation, Region, Sku, Currency]),
            (Role::Time, &[Start, Period]),
            (Role::Rate, &[Field::Rate, ListRate]),
            (Role::Quantity, &[Field::Quantity, Amount, ListAmount]),
        ];
        let fields = roles
            .iter()
            .flat_map(|(role, fields)| fields.iter().map(|field| (field.name(), layout.origin(*field), *role)));
        let attributes = layout.attributes.iter().map(|(name, origin)| (name.as_str(), origin, Role::Text));
        fields.chain(attributes).try_for_each(|(name, origin, role)| match origin {
            Origin::Column(at) => self.reader.checked_cell(name, *at, role).map(drop),
            _ => Ok(()),
        })
    }

    fn row(self, line: u64, kinds: &mut LatestValue<(ChargeKind, bool)>) -> Result<BillRow<'r>, String> {
        use Field::{Account, Amount, ListAmount, ListRate, Payer, UsageType};
        if may_be_damaged(self.reader.cells()) {
            let fields = [Payer, Account, UsageType, Field::Sku, Field::Quantity, Amount].into_iter();
            let is_number = |field| matches!(field, Field::Quantity | Amount);
            fields.into_iter().try_for_each(|own| check_intact(own.name(), self.text(own), is_number(own)))?;
        }
        if self.reader.is_converted() {
            self.check_types()?;
        }
        if self.text(Payer).is_empty() && self.text(Account).is_empty() {
            return Err("the row names no account or payer; if it is a total, remove it".to_owned());
        }
        let (text, format) = (self.text(Field::Kind), self.file.layout.format);
        let (mut kind, is_reserved) = kinds.of(text, || {
            let kind =
                if self.file.layout.has(Field::Kind) { ChargeKind::named(text) } else { Some(ChargeKind::Usage) };
            let unknown =
                || format!("kind: '{text:.40}' is not known; use usage, covered, fee, discount, credit or tax");
            Ok((kind.ok_or_else(unknown)?, text.eq_ignore_ascii_case("DiscountedUsage")))
        })?;
        if kind == ChargeKind::Discount && self.text(Field::Description) == "Rounding" {
            kind = ChargeKind::Rounding;
        }
        // Idle hours of a reservation are no usage. Its fees have paid for them.
        let is_idle = kind == ChargeKind::Usage && self.text(Field::CommitmentStatus) == "Unused";
        kind = if is_idle { ChargeKind::Fee } else { kind };

        let billed =
            self.number(Amount, SCALE)?.ok_or("amount: the cell is empty; write 0 for a row without a cost")?;
        let may_be_reduced =
            matches!(kind, ChargeKind::Usage | ChargeKind::Fee) && (format != BillFormat::Cur || is_reserved);
        let list = if may_be_reduced && !is_idle { self.number(ListAmount, SCALE)? } else { None };
        let amount =
            list.filter(|list| format == BillFormat::OwnFocus || (list - billed).abs() >= NEGLIGIBLE).unwrap_or(billed);
        let is_covered = is_reserved || self.text(Field::PricingCategory) == "Committed";
        let reduced_by = if is_covered { ChargeKind::Covered } else { ChargeKind::Discount };
        let (quantity, rate) = match kind {
            ChargeKind::Usage => {
                let rate = if list.is_some() && (amount != billed || self.file.layout.has(ListRate)) {
                    ListRate
                } else {
                    Field::Rate
                };
                (self.number(Field::Quantity, SCALE)?.map(Quantity), self.number(rate, RATE_SCALE)?.map(Rate))
            }
            _ => (None, None),
        };
        let reduction = (amount != billed).then_some((reduced_by, Money(billed - amount)));
        Ok(BillRow { cells: self, line, kind, quantity, rate, amount: Money(amount), reduction })
    }
}

impl<'r> BillRow<'r> {
    pub fn layout(&self) -> &'r Layout {
        &self.cells.file.layout
    }

    /// Empty if the file lacks the column.
    pub fn text(&self, field: Field) -> &'r str {
        self.cells.text(field)
    }

    /// Whether a reservation or a savings plan covers it.
    pub fn is_covered(&self) -> bool {
        self.reduction.is_some_and(|(kind, _)| kind == ChargeKind::Covered)
            || self.text(Field::Kind).eq_ignore_ascii_case("SavingsPlanCoveredUsage")
    }

    /// Sorted by name, without empty values.
    pub fn attributes(&self) -> impl Iterator<Item = (&'r str, &'r str)> {
        let all = self.layout().attributes.iter().map(|(name, origin)| (name.as_str(), self.cells.value(origin)));
        all.filter(|(_, value)| !value.is_empty())
    }

    pub fn start(&self) -> Result<Option<Timestamp>, String> {
        self.cells.time(Field::Start)
    }

    /// The quantity that was used. Our own export states 1 as the priced quantity of a charge that has none.
    pub fn used(&self) -> Result<Quantity, String> {
        match self.layout().format {
            BillFormat::OwnFocus => Ok(Quantity(self.cells.number(Field::Consumed, SCALE)?.unwrap_or(0))),
            _ => Ok(self.quantity.unwrap_or_default()),
        }
    }
}

/// A plain decimal at a scale. Further decimals are rounded half up, since they are the noise of floating point.
fn scaled(text: &str, scale: u32) -> Option<i128> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let (whole, decimals) = digits.split_once('.').unwrap_or((digits, ""));
    let (kept, rest) = decimals.as_bytes().split_at(decimals.len().min(scale as usize));
    let read = |part: &[u8]| {
        part.iter().try_fold(0_u64, |sum, digit| digit.is_ascii_digit().then(|| sum * 10 + u64::from(digit - b'0')))
    };
    if !(1..=WHOLE_DIGITS_MAX).contains(&whole.len()) || !rest.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let number = i128::from(read(whole.as_bytes())?) * power_of_ten(scale)
        + i128::from(read(kept)?) * power_of_ten(scale - kept.len() as u32)
        + i128::from(rest.first().is_some_and(|digit| *digit >= b'5'));
    Some(if digits.len() < text.len() { -number } else { number })
}

/// The same with a negative exponent, as most small amounts of a Cost and Usage Report have.
fn scaled_down(text: &str, scale: u32) -> Option<i128> {
    let at = text.bytes().rposition(|byte| byte.eq_ignore_ascii_case(&b'e'))?;
    let exponent = text[at + 1..].strip_prefix('-').filter(|digits| !digits.starts_with('+'))?;
    scaled(&text[..at], scale.checked_sub(exponent.parse().ok()?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_are_exact_up_to_their_scale() {
        for (text, number) in
            [("12", Some(12_000)), ("-0.5", Some(-500)), ("0.0104999", Some(10)), ("0.0095", Some(10))]
        {
            assert_eq!(scaled(text, 3), number, "{text}");
        }
        for text in ["", "-", ".5", "1e3", "1,5", "0.123x", "12345678901234567"] {
            assert_eq!(scaled(text, 3), None, "{text}");
        }
        for (text, number) in
            [("1.25E-2", Some(13)), ("-7e-03", Some(-7)), ("1E-4", None), ("1E2", None), ("1E-+2", None)]
        {
            assert_eq!(scaled_down(text, 3), number, "{text}");
        }
    }
}
