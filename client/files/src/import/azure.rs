//! Azure's retail prices, JSON, as their public service answers them page by page: a row for each meter and tier, which
//! says where the tier begins. A meter is a SKU whose usage type is its id, as usage details name it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use reckoner_core::base::money::{Quantity, Rate};
use reckoner_core::base::time::Timestamp;
use reckoner_sdk::error::Error;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::item::{Item, List, Note, Origin, Pick, Spot, Treatment, only};
use super::json::{decimal, read};
use super::ladder::{Range, tiers};
use crate::input::Input;

/// The type of rows that on-demand prices have.
const CONSUMPTION: &str = "Consumption";
/// What the list is called among the sources of a catalogue.
const OFFER: &str = "azure-retail-prices";

#[derive(Deserialize)]
struct Page {
    #[serde(rename = "Items")]
    items: Vec<Row>,
    #[serde(rename = "NextPageLink", default)]
    next: Option<String>,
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
    let mut list = List::new(currency);
    list.notes.extend(missing_pages(pages.iter().map(|(file, _, page)| (file.as_str(), page))));

    // The tiers of a meter may stand on several pages.
    let at = pick.effective.start();
    let mut meters: BTreeMap<String, Meter> = BTreeMap::new();
    let mut not_in_force = BTreeMap::new();
    for (file, version, page) in pages {
        let products = page.items.iter().map(|row| &row.meter_id).collect::<BTreeSet<_>>().len();
        list.origins.push(Origin { file: file.clone(), offer: OFFER.to_owned(), version, products });
        let mut others: BTreeMap<String, usize> = BTreeMap::new();
        for (index, row) in page.items.into_iter().enumerate() {
            let is_in_force = row.effective_start_date.is_none_or(|start| start <= at)
                && row.effective_end_date.is_none_or(|end| at < end);
            let spot = Spot::new(&file, format!("Items[{index}]"));
            if row.kind != CONSUMPTION {
                *others.entry(format!("of type {}", row.kind)).or_default() += 1;
            } else if row.currency_code != currency.as_str() {
                *others.entry(format!("in {}", row.currency_code)).or_default() += 1;
            } else if is_in_force {
                add(&mut meters, row, spot);
            } else {
                not_in_force.entry(row.meter_id.clone()).or_insert((spot, row));
            }
        }
        let spot = Spot::new(&file, "Items");
        let left_out = others.into_iter().map(|(kind, count)| format!("{count} rows {kind}"));
        list.notes.extend(left_out.map(|message| Note::new(Treatment::LeftOut, &spot, message)));
    }
    for (id, (spot, row)) in not_in_force {
        let when = match row.effective_start_date.filter(|start| at < *start) {
            Some(start) => format!("begins later, on {}", start.date()),
            None => format!("ended on {}", row.effective_end_date.unwrap_or_default().date()),
        };
        let effect = if meters.contains_key(&id) {
            "its other prices are imported"
        } else {
            "it has no price in this catalogue"
        };
        let message =
            format!("meter {id} ({}, {}) has a price that {when}; {effect}", row.product_name, row.meter_name);
        list.notes.push(Note::new(Treatment::LeftOut, &spot, message));
    }
    for (id, meter) in meters {
        add_item(id, meter, &mut list);
    }
    Ok(list)
}

/// Finds gaps in the chain of pages. A page does not say where it begins, but its link says where the next one does,
/// and only the last page of a query has no link. A gap is rejected: a meter's higher tiers may be in it.
fn missing_pages<'p>(pages: impl Iterator<Item = (&'p str, &'p Page)>) -> Vec<Note> {
    let (mut queries, mut last_pages) = (BTreeMap::<&str, BTreeMap<usize, (&str, usize)>>::new(), 0);
    for (file, page) in pages {
        let Some(link) = page.next.as_deref().filter(|link| !link.is_empty()) else {
            last_pages += 1;
            continue;
        };
        let (query, rest) = link.split_once("skip=").unwrap_or((link, ""));
        let end = rest.split('&').next().and_then(|skip| skip.parse().ok()).unwrap_or(0);
        queries.entry(query).or_default().insert(end, (file, page.items.len()));
    }

    let mut notes = Vec::new();
    let lacks_last = last_pages < queries.len();
    for pages in queries.values() {
        let mut before = 0;
        for (end, (file, rows)) in pages {
            if end - before > step_of(pages).max(*rows) {
                let message =
                    format!("pages are missing before this one, from $skip={before}; download them and pass all pages");
                notes.push(Note::refused(&Spot::new(file, "NextPageLink"), message));
            }
            before = *end;
        }
        if let Some((_, (file, _))) = pages.last_key_value().filter(|_| lacks_last) {
            let message = "the next page is missing, so meters or their higher tiers may be too; follow NextPageLink until \
                           it is null, and pass all pages";
            notes.push(Note::refused(&Spot::new(file, "NextPageLink"), message));
        }
    }
    notes
}

/// The rows of a full page: the smallest distance between two links, but at most the 1,000 that the service sends.
fn step_of<T>(pages: &BTreeMap<usize, T>) -> usize {
    let starts = [0].into_iter().chain(pages.keys().copied());
    pages.keys().zip(starts).map(|(end, start)| end - start).min().unwrap_or(0).min(1_000)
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

    /// The notes for pages that each have one row and, except the last, a link with this `$skip`.
    fn notes_of(pages: &[(Option<usize>, &str)]) -> Vec<String> {
        let folder = tempfile::tempdir().unwrap();
        let write = |(at, (skip, more)): (usize, &(Option<usize>, &str))| {
            let link = serde_json::json!(skip.map(|skip| format!("https://prices.example/api?$skip={skip}")));
            let path = folder.path().join(format!("{at}.json"));
            std::fs::write(&path, format!(r#"{{"Items":[{}],"NextPageLink":{link}}}"#, row(&format!("m-{at}"), more)))
                .unwrap();
            path
        };
        let pick = Pick { currency: None, effective: "2026-09".parse().unwrap() };
        let list = read_lists(&pages.iter().enumerate().map(write).collect::<Vec<_>>(), &pick).unwrap();
        list.notes.into_iter().map(|note| note.message).collect()
    }

    #[test]
    fn missing_pages_and_later_prices_are_reported() {
        assert_eq!(notes_of(&[(None, ""), (Some(2_000), ""), (Some(1_000), "")]), [""; 0]);
        for (pages, part) in [
            (&[(Some(1_000), "")][..], "the next page is missing"),
            (&[(Some(1_000), ""), (Some(3_000), ""), (None, "")], "from $skip=1000"),
            (&[(Some(2_000), ""), (None, "")], "from $skip=0"),
            (
                &[(None, r#""effectiveStartDate":"2026-10-01T00:00:00Z""#)],
                "begins later, on 2026-10-01; it has no price",
            ),
            (&[(None, r#""effectiveEndDate":"2026-08-01T00:00:00Z""#)], "ended on 2026-08-01"),
        ] {
            assert!(matches!(&notes_of(pages)[..], [note] if note.contains(part)), "{part}");
        }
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
