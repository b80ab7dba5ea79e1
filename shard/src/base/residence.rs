//! The part of a customer's profile that selects its tax rates.

use serde::{Deserialize, Serialize};

use super::rules::Rules;
use super::vat_id::is_registration;

/// The number of codes with two letters.
const COUNTRIES: u16 = 26 * 26;

/// A country, if one is known, and whether there is a tax id. It takes two bytes, so rating never reads a profile.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "ResidenceFields", into = "ResidenceFields")]
pub struct Residence(u16);

#[derive(Serialize, Deserialize)]
struct ResidenceFields {
    country: Option<String>,
    has_tax_id: bool,
}

impl Residence {
    /// A country that is not two capital letters counts as unknown.
    pub fn new(country: Option<&str>, has_tax_id: bool) -> Residence {
        let country = match country.map(str::as_bytes) {
            Some([first @ b'A'..=b'Z', second @ b'A'..=b'Z']) => {
                1 + u16::from(first - b'A') * 26 + u16::from(second - b'A')
            }
            _ => 0,
        };
        Residence(country << 1 | u16::from(has_tax_id))
    }

    /// The residence of a party with these fields, which may be empty.
    pub fn of(country: &str, tax_id: &str, rules: Rules) -> Residence {
        let has_tax_id = if rules.checks_vat_ids { is_registration(country, tax_id) } else { !tax_id.is_empty() };
        Residence::new(Some(country), has_tax_id)
    }

    pub fn country(self) -> Option<String> {
        let index = (self.0 >> 1).checked_sub(1)?;
        Some([index / 26, index % 26].into_iter().map(|letter| char::from(b'A' + letter as u8)).collect())
    }

    pub fn has_tax_id(self) -> bool {
        self.0 & 1 == 1
    }

    pub(crate) fn has_country(self) -> bool {
        self.0 >> 1 != 0
    }

    pub(crate) fn has_country_of(self, other: Residence) -> bool {
        self.0 >> 1 == other.0 >> 1
    }

    pub(crate) fn is_in(self, country: &str) -> bool {
        self.has_country_of(Residence::new(Some(country), false))
    }

    /// Takes the country and the tax id from `other` if it lacks them.
    pub(crate) fn or(self, other: Residence) -> Residence {
        Residence(if self.0 >> 1 == 0 { self.0 | other.0 } else { self.0 | (other.0 & 1) })
    }

    /// The stored form, which is 0 for the default.
    pub(crate) fn code(self) -> u32 {
        self.0.into()
    }

    pub(crate) fn from_code(code: u32) -> Result<Residence, &'static str> {
        let code = u16::try_from(code).ok().filter(|code| code >> 1 <= COUNTRIES);
        code.map(Residence).ok_or("a customer's country is invalid")
    }
}

impl From<ResidenceFields> for Residence {
    fn from(fields: ResidenceFields) -> Residence {
        Residence::new(fields.country.as_deref(), fields.has_tax_id)
    }
}

impl From<Residence> for ResidenceFields {
    fn from(residence: Residence) -> ResidenceFields {
        ResidenceFields { country: residence.country(), has_tax_id: residence.has_tax_id() }
    }
}
