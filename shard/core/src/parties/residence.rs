//! The part of a customer's profile that selects its tax rates.

use serde::{Deserialize, Serialize};

use super::vat_id::is_registration;
use crate::base::rules::Rules;

/// The number of codes with two letters.
const COUNTRIES: u16 = 26 * 26;
/// Takes the country's place for an address that names none.
const MISSING_COUNTRY: u16 = COUNTRIES + 1;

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

    /// Tells an address without a country from no address at all.
    pub fn with_address(self, has_address: bool, rules: Rules) -> Residence {
        let is_incomplete = has_address && rules.holds_undecided_taxes && !self.has_country();
        if is_incomplete { Residence(MISSING_COUNTRY << 1 | self.0 & 1) } else { self }
    }

    /// Whether there is an address, but no country.
    pub fn lacks_country(self) -> bool {
        self.0 >> 1 == MISSING_COUNTRY
    }

    /// The part that selects rates, which a bill records.
    pub fn recorded(self) -> Residence {
        if self.lacks_country() { Residence(self.0 & 1) } else { self }
    }

    pub fn country(self) -> Option<String> {
        let index = (self.recorded().0 >> 1).checked_sub(1)?;
        Some([index / 26, index % 26].into_iter().map(|letter| char::from(b'A' + letter as u8)).collect())
    }

    pub fn has_tax_id(self) -> bool {
        self.0 & 1 == 1
    }

    pub fn has_country(self) -> bool {
        self.recorded().0 >> 1 != 0
    }

    pub fn has_country_of(self, other: Residence) -> bool {
        self.recorded().0 >> 1 == other.recorded().0 >> 1
    }

    pub fn is_in(self, country: &str) -> bool {
        self.has_country_of(Residence::new(Some(country), false))
    }

    /// Takes the country and the tax id from `other` if it lacks them.
    pub fn or(self, other: Residence) -> Residence {
        let keeps_country = self.has_country() || other.0 >> 1 == 0;
        Residence(if keeps_country { self.0 | (other.0 & 1) } else { other.0 | (self.0 & 1) })
    }

    /// The stored form, which is 0 for the default.
    pub fn code(self) -> u32 {
        self.0.into()
    }

    pub fn from_code(code: u32) -> Result<Residence, &'static str> {
        let code = u16::try_from(code).ok().filter(|code| code >> 1 <= MISSING_COUNTRY);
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
