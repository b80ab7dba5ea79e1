//! One pass over their bill. It checks the arithmetic of each row, and adds the rows up by group.

use std::collections::{BTreeSet, HashMap};

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, Quantity, RATE_SCALE, Rate, SCALE};
use reckoner_core::base::time::CycleId;
use reckoner_core::base::wide::{Rounding, power_of_ten};
use reckoner_files::old_bill::layout::{ChargeKind, Field};
use reckoner_files::old_bill::reader::{BillFile, BillRow, NEGLIGIBLE, RowEvent};
use reckoner_sdk::error::Error;

use super::directory::Directory;
use super::usage::SeriesUsage;

/// Rows from which the file's decimals are first guessed. A wrong guess costs a second pass.
const SAMPLED_ROWS: u64 = 2_000;

/// Unreadable rows that are named one by one.
const ROWS_NAMED_MAX: usize = 1_000;

/// The fields that all rows of a series share.
const SERIES_FIELDS: [Field; 8] = [
    Field::Payer,
    Field::Account,
    Field::Service,
    Field::UsageType,
    Field::Operation,
    Field::Region,
    Field::Sku,
    Field::Currency,
];

/// A row by the position of its file and its line.
pub type RowId = (usize, u64);

/// How a row's amount relates to its own quantity and rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowCheck {
    Exact,
    Rounding,
    Arithmetic,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct GroupKey {
    /// `None` if the file does not say.
    pub currency: Option<Currency>,
    pub payer: Box<str>,
    pub kind: ChargeKind,
    /// Empty, except for usage and covered usage.
    pub account: Box<str>,
    /// The SKU of usage and covered usage, and otherwise the service.
    pub item: Box<str>,
}

/// Rows that are compared with our lines together. `exact`, `rounding` and `arithmetic` add up to their amounts.
pub struct TheirGroup {
    pub key: GroupKey,
    pub first_row: RowId,
    pub rows: u64,
    pub quantity: i128,
    /// Quantity times rate, or the amount of a row without a rate.
    pub exact: i128,
    pub rounding: i128,
    pub arithmetic: i128,
    pub wrong_rows: u64,
    /// The first row whose arithmetic is wrong, and by how much.
    pub first_wrong: Option<(RowId, Money)>,
    pub lacks_rates: bool,
    /// Its SKU converts or weighs what is counted, so a stated quantity may have been rounded.
    pub is_converted: bool,
}

/// Rows with the same names.
pub struct TheirSeries {
    pub group: usize,
    /// For reductions that are discounts, and for those that are covered usage. Made when a row has one.
    pub reductions: [Option<usize>; 2],
    /// By [`RowCheck`]: the rows without a reduction, and those with each of both.
    pub rows: [[u64; 3]; 3],
    service: Box<str>,
    pub usage: Option<SeriesUsage>,
}

/// The rows that are not compared.
#[derive(Clone, Copy, Debug, Default, serde::Serialize)]
pub struct LeftOutRows {
    pub filtered: u64,
    pub other_cycles: u64,
    pub other_customers: u64,
}

#[derive(Default)]
pub struct TheirBill {
    pub groups: Vec<TheirGroup>,
    pub series: Vec<TheirSeries>,
    /// The most decimals that an amount has, and a quantity.
    pub decimals: u32,
    pub quantity_decimals: u32,
    pub left_out: LeftOutRows,
    /// The accounts of the rows of other customers.
    pub other_accounts: BTreeSet<String>,
    /// The fewest decimals under which a row was taken for rounded.
    excused_at: Option<u32>,
}

/// A row with its place in the comparison.
pub struct CheckedRow<'r> {
    pub file: usize,
    pub row: &'r BillRow<'r>,
    pub group: usize,
    pub reduction_group: Option<usize>,
    pub check: RowCheck,
    /// Its amount less quantity times rate.
    pub difference: Money,
}

/// What a pass reads.
#[derive(Clone, Copy)]
pub struct Pass<'a> {
    pub files: &'a [BillFile],
    pub cycle: CycleId,
    pub directory: &'a Directory,
    /// Whether the rows are also the usage that is rated.
    pub collects_usage: bool,
    /// Our average rates by group, for rows that state none.
    pub our_rates: &'a HashMap<usize, Rate>,
    /// Is told how many more bytes were read.
    pub progress: &'a dyn Fn(u64),
}

struct PassState<'a> {
    pass: Pass<'a>,
    bill: TheirBill,
    mode: Rounding,
    groups: HashMap<GroupKey, usize>,
    /// `None` for the rows of another customer.
    series: hashbrown::HashMap<Box<[u8]>, Option<usize>>,
    name: Vec<u8>,
}

impl Pass<'_> {
    /// Reads all files. An unreadable row is an error, because nobody could tell what it would have changed.
    pub fn read(self) -> Result<TheirBill, Error> {
        let minor_unit = self.directory.catalogues.first().map_or(2, |own| own.currency.minor_unit());
        let sample = Pass { progress: &|_| (), ..self }.run(minor_unit, SAMPLED_ROWS, &mut |_| ());
        let bill = self.run(sample.map_or(minor_unit, |own| own.decimals), u64::MAX, &mut |_| ())?;
        match bill.excused_at.is_some_and(|decimals| decimals < bill.decimals) {
            true => self.again(&bill, &mut |_| ()),
            false => Ok(bill),
        }
    }

    /// Reads the files once more. Groups get the same positions.
    pub fn again(self, before: &TheirBill, each: &mut dyn FnMut(CheckedRow<'_>)) -> Result<TheirBill, Error> {
        self.run(before.decimals, u64::MAX, each)
    }

    fn run(self, decimals: u32, most: u64, each: &mut dyn FnMut(CheckedRow<'_>)) -> Result<TheirBill, Error> {
        let mode = self.directory.catalogues.first().map_or(Rounding::HalfUp, |own| own.rounding.mode);
        let (bill, (groups, series, name)) = (TheirBill { decimals, ..TheirBill::default() }, Default::default());
        let mut state = PassState { pass: self, bill, mode, groups, series, name };
        let (mut unreadable, mut count) = (String::new(), 0);
        for (at, file) in self.files.iter().enumerate() {
            file.read((Some(self.cycle), most), &mut |event| {
                match event {
                    RowEvent::Row(row) => state.add(at, row)?.into_iter().for_each(&mut *each),
                    RowEvent::Filtered => state.bill.left_out.filtered += 1,
                    RowEvent::OtherCycle => state.bill.left_out.other_cycles += 1,
                    RowEvent::Progress(bytes) => (self.progress)(bytes),
                    RowEvent::Unreadable(line, why) => {
                        count += 1;
                        unreadable.extend(
                            (count <= ROWS_NAMED_MAX).then(|| format!("\n  {}: row {line}: {why}", file.input.name)),
                        );
                    }
                }
                Ok(())
            })?;
        }
        match count {
            0 => Ok(state.bill),
            _ => Err(Error::invalid(format!(
                "nothing was compared, because rows cannot be read ({count} in all):{unreadable}"
            ))),
        }
    }
}

impl PassState<'_> {
    fn add<'r>(&mut self, file: usize, row: &'r BillRow<'r>) -> Result<Option<CheckedRow<'r>>, String> {
        let Some(at) = self.series_of(file, row)? else {
            self.bill.left_out.other_customers += 1;
            return Ok(None);
        };
        let (id, group, used) = ((file, row.line), self.bill.series[at].group, row.used()?);
        if let Some(usage) = &mut self.bill.series[at].usage {
            usage.add(row, used)?;
        }
        raise_decimals(&mut self.bill.decimals, row.amount.0);
        raise_decimals(&mut self.bill.quantity_decimals, used.0);

        let (check, difference) = self.check(row, group)?;
        let own = &mut self.bill.groups[group];
        (own.rows, own.quantity, own.exact) =
            (own.rows + 1, own.quantity + used.0, own.exact + row.amount.0 - difference.0);
        own.lacks_rates |= row.rate.is_none();
        if check == RowCheck::Arithmetic {
            (own.arithmetic, own.wrong_rows) = (own.arithmetic + difference.0, own.wrong_rows + 1);
            own.first_wrong.get_or_insert((id, difference));
        } else {
            own.rounding += difference.0;
        }

        let reduction_group = row.reduction.map(|reduction| self.add_reduction(at, id, reduction));
        let class = row.reduction.map_or(0, |(kind, _)| 1 + usize::from(kind == ChargeKind::Covered));
        self.bill.series[at].rows[class][check as usize] += 1;
        Ok(Some(CheckedRow { file, row, group, reduction_group, check, difference }))
    }

    /// The tolerance is for each row, so that a cent cannot hide in a large file.
    fn check(&mut self, row: &BillRow<'_>, group: usize) -> Result<(RowCheck, Money), String> {
        let rate = row.rate.or_else(|| self.pass.our_rates.get(&group).copied());
        let Some((quantity, rate)) = row.quantity.zip(rate) else { return Ok((RowCheck::Exact, Money::ZERO)) };
        let exact = Money::of(quantity, rate).filter(|own| own.0.abs() < power_of_ten(SCALE + 17));
        let exact = exact.ok_or("quantity times rate is too large for any bill; check the columns")?;
        let difference = Money(row.amount.0 - exact.0);
        Ok(if difference.is_zero() {
            (RowCheck::Exact, difference)
        } else if difference.0.abs() < NEGLIGIBLE + quantity.0.abs() / power_of_ten(RATE_SCALE) {
            (RowCheck::Rounding, difference)
        } else if exact.round(self.bill.decimals as i32, self.mode) == Some(row.amount) {
            self.bill.excused_at.get_or_insert(self.bill.decimals);
            (RowCheck::Rounding, difference)
        } else if row.rate.is_some() {
            (RowCheck::Arithmetic, difference)
        } else {
            (RowCheck::Exact, Money::ZERO)
        })
    }

    fn add_reduction(&mut self, series: usize, row: RowId, (kind, amount): (ChargeKind, Money)) -> usize {
        let (own, is_covered) = (&self.bill.series[series], kind == ChargeKind::Covered);
        let group = own.reductions[usize::from(is_covered)];
        let group = group.unwrap_or_else(|| {
            let own = &self.bill.series[series];
            let key = GroupKey { kind, ..self.bill.groups[own.group].key.clone() };
            let key = if is_covered { key } else { GroupKey { account: "".into(), item: own.service.clone(), ..key } };
            self.group_of(key, row)
        });
        self.bill.series[series].reductions[usize::from(is_covered)] = Some(group);
        let own = &mut self.bill.groups[group];
        (own.rows, own.exact) = (own.rows + 1, own.exact + amount.0);
        group
    }

    fn series_of(&mut self, file: usize, row: &BillRow<'_>) -> Result<Option<usize>, String> {
        self.name.clear();
        self.name.push(row.kind as u8);
        let own_fields = [Field::Meter, Field::Tags].into_iter().filter(|_| self.pass.directory.detail.is_own_export);
        let texts = SERIES_FIELDS.into_iter().chain(own_fields).map(|own| row.text(own));
        for text in texts.chain(row.attributes().flat_map(|(name, value)| [name, value])) {
            self.name.extend_from_slice(text.as_bytes());
            self.name.push(0xff);
        }
        if let Some(known) = self.series.get(self.name.as_slice()) {
            return Ok(*known);
        }
        let series = self.new_series(file, row)?;
        self.series.insert(self.name.as_slice().into(), series);
        Ok(series)
    }

    fn new_series(&mut self, file: usize, row: &BillRow<'_>) -> Result<Option<usize>, String> {
        let directory = self.pass.directory;
        let Some(payer) = directory.payer_of(row) else {
            let names = [Field::Payer, Field::Account].map(|own| row.text(own));
            self.bill.other_accounts.extend(names.into_iter().find(|own| !own.is_empty()).map(str::to_owned));
            return Ok(None);
        };
        let currency = Some(row.text(Field::Currency)).filter(|code| !code.is_empty());
        let currency = currency
            .map(|code| Currency::new(&code.to_ascii_uppercase()))
            .transpose()
            .map_err(|error| error.to_string())?;
        let (service, is_usage) =
            (directory.service_of(row), matches!(row.kind, ChargeKind::Usage | ChargeKind::Covered));
        let account = Some(row.text(Field::Account)).filter(|own| !own.is_empty()).unwrap_or(payer);
        let found = is_usage.then(|| directory.match_usage(row, payer)).flatten();
        let (owner, item) = match is_usage {
            true => (account.into(), directory.item_of_row(row, found.as_ref()).into()),
            false => ("".into(), service.into()),
        };
        let group = self.group_of(
            GroupKey { currency, payer: payer.into(), kind: row.kind, account: owner, item },
            (file, row.line),
        );
        self.bill.groups[group].is_converted |= found.as_ref().is_some_and(|own| {
            let convert = own.sku.map(|sku| own.catalogue.sku(sku).convert);
            own.catalogue.meter(own.meter).aggregation == reckoner_core::pricing::document::Aggregation::TimeWeighted
                || convert.is_some_and(|own| own.divide != Quantity::ONE || own.by_hours_of_cycle)
        });

        // In our own export, only the rows of tiers and free units have a quantity that was used.
        let price = row.text(Field::UsageType).rsplit('/').next().unwrap_or_default();
        let is_used = !directory.detail.is_own_export || price == "free" || price.parse::<u32>().is_ok();
        let found = found.filter(|_| self.pass.collects_usage && row.kind == ChargeKind::Usage && is_used);
        let usage = found.map(|found| SeriesUsage::new(row, account, found, self.pass.cycle)).transpose()?;
        self.bill.series.push(TheirSeries {
            group,
            reductions: [None; 2],
            rows: Default::default(),
            service: service.into(),
            usage,
        });
        Ok(Some(self.bill.series.len() - 1))
    }

    fn group_of(&mut self, key: GroupKey, first_row: RowId) -> usize {
        *self.groups.entry(key).or_insert_with_key(|key| {
            let ((rows, wrong_rows), [quantity, exact, rounding, arithmetic]) = Default::default();
            let (key, first_wrong, lacks_rates, is_converted) = (key.clone(), None, false, false);
            self.bill.groups.push(TheirGroup {
                key,
                first_row,
                rows,
                quantity,
                exact,
                rounding,
                arithmetic,
                wrong_rows,
                first_wrong,
                lacks_rates,
                is_converted,
            });
            self.bill.groups.len() - 1
        })
    }
}

/// Raises `decimals` to those of a number, without its trailing zeros.
fn raise_decimals(decimals: &mut u32, number: i128) {
    while *decimals < SCALE && number % power_of_ten(SCALE - *decimals) != 0 {
        *decimals += 1;
    }
}
