//! The state, postal code and city that select a customer's tax rates, in the form in which they are compared.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::residence::Residence;
use crate::base::rules::Rules;

/// Each entry is a postal abbreviation followed by the name in its compared form.
const US_STATES: &str = "ALALABAMA AKALASKA AZARIZONA ARARKANSAS CACALIFORNIA COCOLORADO CTCONNECTICUT DEDELAWARE \
    DCDISTRICTOFCOLUMBIA FLFLORIDA GAGEORGIA HIHAWAII IDIDAHO ILILLINOIS ININDIANA IAIOWA KSKANSAS KYKENTUCKY \
    LALOUISIANA MEMAINE MDMARYLAND MAMASSACHUSETTS MIMICHIGAN MNMINNESOTA MSMISSISSIPPI MOMISSOURI MTMONTANA \
    NENEBRASKA NVNEVADA NHNEWHAMPSHIRE NJNEWJERSEY NMNEWMEXICO NYNEWYORK NCNORTHCAROLINA NDNORTHDAKOTA OHOHIO \
    OKOKLAHOMA OROREGON PAPENNSYLVANIA RIRHODEISLAND SCSOUTHCAROLINA SDSOUTHDAKOTA TNTENNESSEE TXTEXAS UTUTAH \
    VTVERMONT VAVIRGINIA WAWASHINGTON WVWESTVIRGINIA WIWISCONSIN WYWYOMING ASAMERICANSAMOA GUGUAM \
    MPNORTHERNMARIANAISLANDS PRPUERTORICO VIVIRGINISLANDS FMMICRONESIA MHMARSHALLISLANDS PWPALAU \
    AAARMEDFORCESAMERICAS AEARMEDFORCESEUROPE APARMEDFORCESPACIFIC";
const CANADIAN_PROVINCES: &str = "ABALBERTA BCBRITISHCOLUMBIA MBMANITOBA NBNEWBRUNSWICK NLNEWFOUNDLANDANDLABRADOR \
    NSNOVASCOTIA NTNORTHWESTTERRITORIES NUNUNAVUT ONONTARIO PEPRINCEEDWARDISLAND QCQUEBEC QCQUÉBEC SKSASKATCHEWAN \
    YTYUKON";

/// Digits of a ZIP code, and of one with its four-digit extension.
pub const ZIP_DIGITS: [usize; 2] = [5, 9];

/// A normalised state, postal code and city. Bills record it, so the normalisation can never change for a released
/// machine version. An empty one allocates nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "LocationFields", into = "LocationFields")]
pub struct Location(Option<Arc<SmolStr>>);

#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct LocationFields {
    state: String,
    postal_code: String,
    city: String,
}

/// Everything about a customer that selects its tax rates.
#[derive(Clone, Copy)]
pub struct TaxAddress<'a> {
    pub residence: Residence,
    pub location: &'a Location,
    /// They decide how a contract's `bill_to` is read.
    pub rules: Rules,
}

/// The part that an address lacks to decide its tax rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressGap {
    Country,
    State,
    PostalCode,
    City,
}

impl AddressGap {
    pub fn word(self) -> &'static str {
        match self {
            AddressGap::Country => "country",
            AddressGap::State => "state",
            AddressGap::PostalCode => "postal code",
            AddressGap::City => "city",
        }
    }

    /// Says what the tax rate depends on, and why the address does not give it.
    pub fn reason(self) -> String {
        let derived = if self == AddressGap::State { " and no postal code decides" } else { "" };
        format!("depends on its {}, which its address lacks{derived}", self.word())
    }
}

impl<'a> TaxAddress<'a> {
    /// The state, or an empty text if the address has none that its country knows.
    pub fn known_state(self) -> &'a str {
        let [state, ..] = self.location.parts();
        let is_unknown = state.len() > 2 && check_state(&self.residence.country().unwrap_or_default(), state).is_err();
        if is_unknown { "" } else { state }
    }
}

impl Location {
    pub const NONE: &Location = &Location(None);

    /// An empty text is not set.
    pub fn new(state: &str, postal_code: &str, city: &str) -> Location {
        let parts = [state_code(state), normalised(postal_code), normalised(city)];
        Location(parts.iter().any(|part| !part.is_empty()).then(|| Arc::new(parts.join("|").into())))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// The state, the postal code and the city.
    pub fn parts(&self) -> [&str; 3] {
        let mut parts = self.code().split('|');
        [(); 3].map(|()| parts.next().unwrap_or_default())
    }

    /// Whether it has every part that the `other` has.
    pub fn completes(&self, other: &Location) -> bool {
        self.parts().into_iter().zip(other.parts()).all(|(part, known)| known.is_empty() || part == known)
    }

    /// The stored form, which is empty for the default.
    pub fn code(&self) -> &str {
        self.0.as_deref().map_or("", SmolStr::as_str)
    }

    pub fn from_code(code: &str) -> Location {
        Location((!code.is_empty()).then(|| Arc::new(code.into())))
    }
}

/// A name or a postal code in capitals, without spaces and punctuation.
pub fn normalised(text: &str) -> String {
    let is_kept = |letter: &char| letter.is_ascii_alphanumeric() || !(letter.is_ascii() || letter.is_whitespace());
    text.chars().filter(is_kept).flat_map(char::to_uppercase).collect()
}

/// `CA` for `ca`, `US-CA` and `California`. States of other countries than the US and Canada are only normalised.
pub fn state_code(text: &str) -> String {
    let code = text.trim().split_once('-').filter(|(country, code)| country.len() == 2 && code.len() <= 3);
    let state = normalised(code.map_or(text, |(_, code)| code));
    if state.len() <= 2 {
        return state;
    }
    let mut known = US_STATES.split(' ').chain(CANADIAN_PROVINCES.split(' '));
    known.find(|entry| entry[2..] == state).map_or(state, |entry| entry[..2].to_owned())
}

/// Rejects a state that is unknown in the US or in Canada. It would match no tax rate.
pub fn check_state(country: &str, state: &str) -> Result<(), String> {
    let (known, example) = match country {
        "US" => (US_STATES, "NY"),
        "CA" => (CANADIAN_PROVINCES, "ON"),
        _ => return Ok(()),
    };
    let code = state_code(state);
    if known.split(' ').any(|entry| entry[..2] == code) {
        return Ok(());
    }
    Err(format!("'{state:.40}' is not a state or province of {country}; use its abbreviation, such as {example}"))
}

/// Whether a normalised postal code is a ZIP code, with or without its extension.
pub fn is_zip_code(code: &str) -> bool {
    ZIP_DIGITS.contains(&code.len()) && code.bytes().all(|byte| byte.is_ascii_digit())
}

/// The forms under which a normalised postal code is looked up, longest first. ZIP+4 also counts as its ZIP code.
pub fn postal_forms(residence: Residence, code: &str) -> impl Iterator<Item = &str> {
    let has_extension = code.len() == ZIP_DIGITS[1] && residence.is_in("US") && is_zip_code(code);
    [Some(code).filter(|code| !code.is_empty()), has_extension.then(|| &code[..ZIP_DIGITS[0]])].into_iter().flatten()
}

impl From<LocationFields> for Location {
    fn from(fields: LocationFields) -> Location {
        Location::new(&fields.state, &fields.postal_code, &fields.city)
    }
}

impl From<Location> for LocationFields {
    fn from(location: Location) -> LocationFields {
        let [state, postal_code, city] = location.parts().map(str::to_owned);
        LocationFields { state, postal_code, city }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_place_are_equal() {
        let location = Location::new("MO", "631011234", "STLOUIS");
        for (state, postal_code, city) in [("mo", "63101-1234", "St. Louis"), ("US-MO", " 63101 1234", "st louis")] {
            assert_eq!(Location::new(state, postal_code, city), location);
        }
        assert_eq!(["new york", "Québec", "Baden-Württemberg"].map(state_code), ["NY", "QC", "BADENWÜRTTEMBERG"]);
        assert_eq!(serde_json::from_value::<Location>(serde_json::json!(location)).unwrap(), location);
        assert!(Location::new(" ", "-", "").is_empty());
    }
}
