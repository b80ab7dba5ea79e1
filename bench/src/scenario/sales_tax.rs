//! A generated table of 40,000 ZIP codes with four taxes each, and addresses that are spread over it.

use std::collections::BTreeMap;

use anyhow::{Error, Result};
use clap::ValueEnum;
use reckoner_core::base::money::Rate;
use reckoner_core::pricing::postal::area::TaxArea;
use reckoner_core::pricing::postal::revision::{ImportedStates, revise};
use serde_json::json;

use super::population::FIRST;

const CODES: u32 = 40_000;

/// Each has 1,000 codes in 100 areas.
const STATES: &str = "AL AZ AR CA CO CT FL GA HI ID IL IN IA KS KY LA ME MD MA MI MN MS MO NE NV NJ NM NY NC ND OH OK \
                      PA RI SC SD TN TX UT VA";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum SalesTax {
    /// The same four rates for everybody
    Fixed,
    /// Four rates from a table of 40,000 ZIP codes in 4,000 areas
    Table,
}

impl SalesTax {
    /// The `TaxRates` document, to follow the catalogue in its file.
    pub fn document(self) -> Result<String> {
        let mut document = json!({ "kind": "TaxRates", "catalogue": "list", "effective": FIRST });
        if self == SalesTax::Fixed {
            let names = ["State tax", "County tax", "City tax", "District tax"];
            let rates = names.into_iter().zip(self.basis_points(0)).map(|(name, points)| {
                json!({ "name": name, "percent": share(points).percent(), "additional": name != names[0] })
            });
            document["rates"] = rates.collect();
        } else {
            let mut states = ImportedStates::new();
            for code in 0..CODES {
                let [state, county, city, district] = table_points(code).map(share);
                let shares = [state, county, city, district, Rate::ZERO];
                let areas: &mut BTreeMap<_, _> = states.entry(("US".to_owned(), state_of(code))).or_default();
                areas.insert(zip_code(code), TaxArea { name: format!("DISTRICT {}", area_of(code)), shares });
            }
            document["rates"] = json!([{ "name": "No tax", "percent": "0" }]);
            document["postal_rates"] = json!(revise(&[], None, &states).map_err(Error::msg)?);
        }
        Ok(format!("\n---\n{document}\n"))
    }

    /// A customer's four rates, in hundredths of a percent.
    pub fn basis_points(self, customer: u32) -> [i128; 4] {
        table_points(if self == SalesTax::Fixed { 0 } else { code_of(customer) })
    }
}

/// A customer's state, postal code and city.
pub fn location(customer: u32) -> [String; 3] {
    let code = code_of(customer);
    [state_of(code), zip_code(code), format!("Town {}", area_of(code))]
}

fn code_of(customer: u32) -> u32 {
    (u64::from(customer) * 7_919 % u64::from(CODES)) as u32
}

/// No two are consecutive, so the table has no ranges.
fn zip_code(code: u32) -> String {
    format!("{:05}", 1_000 + 2 * code)
}

fn state_of(code: u32) -> String {
    STATES.split(' ').nth(code as usize / 1_000).expect("there are 40 states").to_owned()
}

fn area_of(code: u32) -> u32 {
    code / 10
}

fn table_points(code: u32) -> [i128; 4] {
    let area = area_of(code);
    [400 + code / 1_000 % 12 * 25, 25 + area % 7 * 25, 50 + area % 11 * 25, 10 + area % 13 * 10].map(i128::from)
}

fn share(basis_points: i128) -> Rate {
    Rate(Rate::ONE.0 / 10_000 * basis_points)
}
