//! Azure's retail prices, JSON, as their public service answers them page by page: a row for each meter and tier, which
//! says where the tier begins. A meter is a SKU whose usage type is its id, as usage details name it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use reckoner_shard::base::money::{Quantity, Rate};
use reckoner_shard::base::time::Timestamp;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::item::{Item, List, Note, Origin, Pick, Spot, Treatment, only};
use super::json::{decimal, read};
use super::ladder::{Range, tiers};
use crate::error::Error;
use crate::files::input::Input;

/// The type of rows that on-demand prices have.
const CONSUMPTION: &str = "Consumption";
/// What the list is called among the sources of a catalogue.
const OFFER: &str = "azure-retail-prices";

#[derive(Deserialize)]
struct Page {
    #[serde(rename = "Items")]
    items: Vec<Row>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Row {
    currency_code: String,
    /// Numbers as they are written: a price must not pass through binary floating point.
    tier_minimum_units: Box<RawValue>,
    retail_price: Box<RawValue>,
    #[serde(default)]
    effective_start_date: Option<Timestamp>,
    #[serde(default)]
    effective_end_date: Option<Timestamp>,
    meter_id: String,
    meter_name: String,
    product_name: String,
    service_name: String,
    unit_of_measure: String,
    #[serde(rename = "type")]
    kind: String,
}

/// The rows of one meter.
struct Meter {
    spot: Spot,
    name: String,
    service: String,
    unit: String,
    /// The rate of each tier, by where it begins.
    rates: BTreeMap<Quantity, Rate>,
    /// Why it has no price.
    trouble: Option<String>,
}

/// Reads the pages of a price list.
pub fn read_lists(files: &[PathBuf], pick: &Pick) -> Result<List, Error> {
    let mut pages = Vec::with_capacity(files.len());
    for path in files {
        let version = Input::open(path)?.digest()?.to_hex()[..16].to_owned();
        pages.push((path.display().to_string(), version, read::<Page>(path)?));
    }
    let currency = match pick.currency {
        Some(currency) => currency,
        None => only(&pages.iter().flat_map(|(.., page)| &page.items).map(|row| row.currency_code.as_str()).collect())?,
    };
    let mut list = List { currency, origins: Vec::new(), items: Vec::new(), pools: Vec::new(), notes: Vec::new() };

    // The tiers of a meter may stand on several pages.
    let at = pick.effective.start();
    let mut meters: BTreeMap<String, Meter> = BTreeMap::new();
    for (file, version, page) in pages {
        let products = page.items.iter().map(|row| &row.meter_id).collect::<BTreeSet<_>>().len();
        list.origins.push(Origin { file: file.clone(), offer: OFFER.to_owned(), version, products });
        let mut others: BTreeMap<String, usize> = BTreeMap::new();
        for (index, row) in page.items.into_iter().enumerate() {
            let is_in_force = row.effective_start_date.is_none_or(|start| start <= at)
                && row.effective_end_date.is_none_or(|end| at < end);
            if row.kind != CONSUMPTION {
                *others.entry(row.kind).or_default() += 1;
            } else if is_in_force && row.currency_code == currency.as_str() {
                add(&mut meters, row, Spot::new(&file, format!("Items[{index}]")));
            }
        }
        let spot = Spot::new(&file, "Items");
        let left_out = others.into_iter().map(|(kind, count)| format!("{count} rows of type {kind}"));
        list.notes.extend(left_out.map(|message| Note::new(Treatment::LeftOut, &spot, message)));
    }
    for (id, meter) in meters {
        add_item(id, meter, &mut list);
    }
    Ok(list)
}

/// A row joins the others of its meter. Products that share a meter repeat its prices.
fn add(meters: &mut BTreeMap<String, Meter>, row: Row, spot: Spot) {
    let meter = meters.entry(row.meter_id).or_insert_with(|| Meter {
        spot,
        name: format!("{}, {}", row.product_name, row.meter_name),
        service: row.service_name,
        unit: row.unit_of_measure.clone(),
        rates: BTreeMap::new(),
        trouble: None,
    });
    let begin = decimal(row.tier_minimum_units.get()).parse::<Quantity>();
    let rate = decimal(row.retail_price.get()).parse::<Rate>();
    let trouble = match (begin, rate) {
        _ if meter.unit != row.unit_of_measure => {
            Some(format!("its rows use different units, {} and {}", meter.unit, row.unit_of_measure))
        }
        (Err(bad), _) => Some(format!("tierMinimumUnits: {bad}")),
        (_, Err(bad)) => Some(format!("retailPrice: {bad}")),
        (Ok(begin), Ok(rate)) => match meter.rates.insert(begin, rate) {
            Some(other) if other != rate => {
                Some(format!("the price tier that starts at quantity {begin} has two prices, {other} and {rate}"))
            }
            _ => None,
        },
    };
    meter.trouble = meter.trouble.take().or(trouble);
}

fn add_item(id: String, meter: Meter, list: &mut List) {
    let Meter { spot, name, service, unit, rates, trouble } = meter;
    let ends = rates.keys().skip(1).copied().map(Some).chain([None]);
    let ranges = rates.iter().zip(ends).map(|((begin, rate), end)| Range { begin: *begin, end, rate: *rate }).collect();
    let tiers = match trouble.map_or_else(|| tiers(ranges), Err) {
        Ok((tiers, _)) => tiers,
        Err(why) => return list.notes.push(Note::refused(&spot, format!("meter {id} ({name}): {why}"))),
    };
    list.items.push(Item {
        spot,
        sku: id.clone(),
        name: Some(name),
        service,
        usage_type: id,
        operation: None,
        region: None,
        attributes: BTreeMap::new(),
        unit,
        tiers,
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(meter: &str, more: &str) -> String {
        let (rest, given) = (
            r#""currencyCode":"USD","tierMinimumUnits":0.0,"retailPrice":0.02,"effectiveStartDate":"2026-01-01T00:00:00Z",
            "productName":"Blob Storage","serviceName":"Storage","unitOfMeasure":"1 GB/Month","type":"Consumption""#,
            more,
        );
        // What is given stands in place of what is usual.
        let usual = rest.split(",\n").flat_map(|part| part.split(',')).map(str::trim);
        let key = |field: &str| field.split(':').next().unwrap_or_default().to_owned();
        let own: Vec<&str> = given.split(',').filter(|field| !field.is_empty()).collect();
        let kept = usual.filter(|field| !own.iter().any(|given| key(given) == key(field)));
        let fields: Vec<&str> = kept.chain(own.iter().copied()).collect();
        format!(
            r#"{{"meterId":"{meter}","meterName":"Hot LRS Data Stored","armRegionName":"westeurope",{}}}"#,
            fields.join(",")
        )
    }

    #[test]
    fn rows_of_a_meter_become_a_ladder() {
        let rows = [
            row("m-1", r#""tierMinimumUnits":51200.0,"retailPrice":0.019"#),
            row("m-1", ""),
            row("m-1", ""),
            row("m-1", r#""type":"Reservation","retailPrice":100.0"#),
            row("m-1", r#""retailPrice":9.0,"effectiveStartDate":"2027-01-01T00:00:00Z""#),
            row("m-2", r#""retailPrice":3.5e-7"#),
            row("m-3", ""),
            row("m-3", r#""retailPrice":0.03"#),
            row("m-4", r#""tierMinimumUnits":5.0"#),
        ];

        // The rows are spread over pages, so that one meter spans two files.
        let folder = tempfile::tempdir().unwrap();
        let pages = rows.chunks(4).enumerate().map(|(number, rows)| {
            let path = folder.path().join(format!("{number}.json"));
            let text =
                format!(r#"{{"BillingCurrency":"USD","Items":[{}],"NextPageLink":null,"Count":4}}"#, rows.join(","));
            std::fs::write(&path, text).unwrap();
            path
        });
        let pick = Pick { currency: None, effective: "2026-09".parse().unwrap() };
        let list = read_lists(&pages.collect::<Vec<_>>(), &pick).unwrap();

        // Repeated rows, reservations and future prices add no tier.
        let items: Vec<String> = list
            .items
            .iter()
            .map(|item| {
                let tiers = item.tiers.iter().map(|tier| format!("{}@{}", tier.up_to.unwrap_or_default(), tier.rate));
                format!("{} {}", item.sku, tiers.collect::<Vec<_>>().join(" "))
            })
            .collect();
        assert_eq!(items, ["m-1 51200@0.02 0@0.019", "m-2 0@0.00000035"]);

        // A meter is refused if its prices conflict or its first tier begins above zero.
        let refused: Vec<&str> = list
            .notes
            .iter()
            .filter(|note| note.what == Treatment::Refused)
            .map(|note| note.message.as_str())
            .collect();
        assert!(
            refused.len() == 2
                && refused[0].contains("two prices, 0.02 and 0.03")
                && refused[1].contains("begins at quantity 5"),
            "{refused:?}"
        );
    }
}
