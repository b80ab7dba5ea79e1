//! Drafts prices from the usage rows of another system's bill.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use reckoner_core::base::money::{Quantity, RATE_SCALE, Rate};
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_sdk::error::Error;

use super::item::{Item, List, Note, Origin, Pick, Spot, Tier, Treatment, only};
use crate::old_bill::layout::{BillFormat, BillOptions, ChargeKind, Field};
use crate::old_bill::reader::{BillFile, BillRow, RowEvent};

/// Unreadable rows of one file that get a note each.
const ROWS_NAMED_MAX: usize = 1_000;

/// An operation and a region. `None` stands for any.
type Scope<'u> = [Option<&'u str>; 2];

/// The rows of one service and usage type.
struct UsageRates {
    spot: Spot,
    unit: String,
    /// The quantities by operation, region and rate.
    quantities: BTreeMap<([String; 2], Rate), i128>,
    /// The quantity and the amount of the rows that state no rate.
    unrated: (i128, i128),
}

#[derive(Default)]
struct BillRates {
    usage: BTreeMap<(String, String), UsageRates>,
    currencies: BTreeSet<String>,
    /// The services of which a reservation covers any usage.
    reserved: BTreeSet<String>,
}

/// The same with options, which also let it read a table with mapped columns.
pub fn read_bills_with(files: &[PathBuf], pick: &Pick, options: &BillOptions) -> Result<List, Error> {
    let (mut rates, mut origins, mut notes) = (BillRates::default(), Vec::new(), Vec::new());
    for path in files {
        let file = BillFile::open(path, options)?;
        let (name, known, noted) = (&file.input.name, rates.usage.len(), notes.len());
        let offer = match file.layout.format {
            BillFormat::Cur => "CUR",
            BillFormat::Focus | BillFormat::OwnFocus => "FOCUS",
            BillFormat::Table => "table",
        };
        let needed = [Field::Service, Field::Quantity, Field::Currency];
        if let Some(field) =
            needed.into_iter().find(|field| offer == "table" && !file.layout.has(*field)).map(Field::name)
        {
            return Err(file.input.failed(&format!(
                "the file is neither a CUR nor FOCUS, and has no column `{field}`; name it with --column {field}=NAME, \
                 or use --set {field}=VALUE"
            )));
        }
        file.read((None, u64::MAX), &mut |event| {
            match event {
                RowEvent::Row(row) if row.kind == ChargeKind::Usage => rates.add(row, name, pick)?,
                RowEvent::Unreadable(line, why) if notes.len() < noted + ROWS_NAMED_MAX => {
                    notes.push(Note::refused(&Spot::new(name, format!("row {line}")), why));
                }
                _ => (),
            }
            Ok(())
        })?;
        let (offer, version) = (offer.to_owned(), "bill".to_owned());
        origins.push(Origin { file: name.clone(), offer, version, products: rates.usage.len() - known });
    }

    let currency = only(&rates.currencies.iter().map(String::as_str).collect())?;
    let items = rates.usage.iter().flat_map(|(names, own)| own.items(names, &mut notes)).collect();
    Ok(List { currency, origins, items, pools: Vec::new(), notes, hourly_services: rates.reserved })
}

impl BillRates {
    fn add(&mut self, row: &BillRow<'_>, file: &str, pick: &Pick) -> Result<(), String> {
        let currency = row.text(Field::Currency);
        if pick.currency.is_some_and(|wanted| wanted.as_str() != currency) {
            return Ok(());
        }
        let usage_type =
            [Field::UsageType, Field::Sku].map(|own| row.text(own)).into_iter().find(|own| !own.is_empty());
        let names =
            (row.text(Field::Service).to_owned(), usage_type.ok_or("the row has no usage type or SKU")?.to_owned());
        self.currencies.extend((!self.currencies.contains(currency)).then(|| currency.to_owned()));
        if row.is_covered() && !self.reserved.contains(&names.0) {
            self.reserved.insert(names.0.clone());
        }
        let own = self.usage.entry(names).or_insert_with(|| UsageRates {
            spot: Spot::new(file, format!("row {}", row.line)),
            unit: Some(row.text(Field::Unit)).filter(|unit| !unit.is_empty()).unwrap_or("units").to_owned(),
            quantities: BTreeMap::new(),
            unrated: (0, 0),
        });
        let (scope, quantity) = ([Field::Operation, Field::Region].map(|own| row.text(own).to_owned()), row.used()?.0);
        match row.rate {
            Some(rate) => *own.quantities.entry((scope, rate)).or_default() += quantity,
            None => own.unrated = (own.unrated.0 + quantity, own.unrated.1 + row.amount.0),
        }
        Ok(())
    }
}

impl UsageRates {
    /// The quantities by rate, for each operation or region or both. `None` if a row has no name to be told apart by.
    fn split(&self, by: [bool; 2]) -> Option<BTreeMap<Scope<'_>, BTreeMap<Rate, i128>>> {
        let mut parts: BTreeMap<Scope<'_>, BTreeMap<Rate, i128>> = BTreeMap::new();
        for ((names, rate), quantity) in &self.quantities {
            let scope = [0, 1].map(|at| by[at].then_some(names[at].as_str()));
            if scope.contains(&Some("")) {
                return None;
            }
            *parts.entry(scope).or_default().entry(*rate).or_default() += quantity;
        }
        Some(parts)
    }

    /// One SKU if all rows have the same rate, and otherwise as few as explain the rates.
    fn items(&self, (service, usage_type): &(String, String), notes: &mut Vec<Note>) -> Vec<Item> {
        let splits =
            [[false, false], [true, false], [false, true], [true, true]].into_iter().filter_map(|by| self.split(by));
        let mut parts =
            splits.min_by_key(|parts| parts.values().map(|rates| rates.len() - 1).sum::<usize>()).unwrap_or_default();
        if parts.is_empty() {
            let (quantity, amount) = self.unrated;
            let average =
                (quantity != 0).then(|| multiply_divide(amount, power_of_ten(RATE_SCALE), quantity, Rounding::HalfUp));
            parts.insert([None; 2], [(Rate(average.flatten().unwrap_or(0)), quantity)].into());
            let message = format!("no row of {service}/{usage_type} has a rate, so its average cost is used");
            notes.push(Note::new(Treatment::Taken, &self.spot, message));
        }

        let item = |([operation, region], rates): (Scope<'_>, BTreeMap<Rate, i128>)| {
            let sku =
                Vec::from_iter([service.as_str(), usage_type].into_iter().chain(operation).chain(region)).join("/");
            let tiers = ladder(rates);
            if tiers.len() > 1 {
                let message = format!(
                    "{sku} has {} rates, which became tiers that end at this bill's quantities; check the bounds",
                    tiers.len()
                );
                notes.push(Note::new(Treatment::Taken, &self.spot, message));
            }
            Item {
                spot: self.spot.clone(),
                sku,
                name: None,
                service: service.clone(),
                usage_type: usage_type.clone(),
                operation: operation.map(str::to_owned),
                region: region.map(str::to_owned),
                attributes: BTreeMap::new(),
                unit: self.unit.clone(),
                tiers,
            }
        };
        parts.into_iter().map(item).collect()
    }
}

/// Free units come first, and then the rates fall.
fn ladder(quantities: BTreeMap<Rate, i128>) -> Vec<Tier> {
    let mut rates = Vec::from_iter(quantities);
    if rates.iter().any(|(_, quantity)| *quantity > 0) {
        rates.retain(|(_, quantity)| *quantity > 0);
    } else {
        rates.drain(..rates.len() - 1);
    }
    rates.sort_by_key(|(rate, _)| (!rate.is_zero(), std::cmp::Reverse(*rate)));
    let (last, mut sum) = (rates.len() - 1, 0);
    let tier = |(at, (rate, quantity))| {
        sum += quantity;
        Tier { up_to: (at < last).then_some(Quantity(sum)), rate }
    };
    rates.into_iter().enumerate().map(tier).collect()
}
