//! A customer's legal and contact details, their validation, and partial changes to them.

use std::collections::BTreeMap;

use prost::Message;

use super::location::{Location, check_state, is_zip_code, normalised};
use super::party::{BillToDocument, LINES_MAX, TEXT_BYTES_MAX};
use super::residence::Residence;
use super::vat_id::is_country;
use crate::base::refusal::{Reason, Refusal};
use crate::base::rules::Rules;

/// Every customer's profile stays in memory.
const PROFILE_BYTES_MAX: usize = 8 << 10;
const METADATA_KEYS_MAX: usize = 50;

/// A placeholder such as `n/a` must not select reverse charge. The shortest real tax ids have two digits.
const TAX_ID_DIGITS_MIN: usize = 2;

/// Kosovo has no ISO 3166 code, and this one is in common use.
const KOSOVO: &str = "XK";

pub const LOCATION_NEEDS_UPGRADE: &str =
    "`city`, `postal_code` and `state` need every node to run this release; finish the upgrade and try again";

/// An empty field is not set. This message is also the stored form.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct CustomerProfile {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub email: String,
    #[prost(string, repeated, tag = "3")]
    pub address: Vec<String>,
    #[prost(string, tag = "4")]
    pub country: String,
    #[prost(string, tag = "5")]
    pub tax_id: String,
    #[prost(string, tag = "6")]
    pub language: String,
    #[prost(btree_map = "string, string", tag = "7")]
    pub metadata: BTreeMap<String, String>,
    #[prost(string, tag = "8")]
    pub city: String,
    #[prost(string, tag = "9")]
    pub postal_code: String,
    #[prost(string, tag = "10")]
    pub state: String,
}

/// A partial update. An absent field keeps its value, and an empty string removes it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ProfileChange {
    #[prost(string, optional, tag = "1")]
    pub name: Option<String>,
    #[prost(string, optional, tag = "2")]
    pub email: Option<String>,
    /// Replaces the whole address, unless the list is empty.
    #[prost(string, repeated, tag = "3")]
    pub address: Vec<String>,
    #[prost(string, optional, tag = "4")]
    pub country: Option<String>,
    #[prost(string, optional, tag = "5")]
    pub tax_id: Option<String>,
    #[prost(string, optional, tag = "6")]
    pub language: Option<String>,
    #[prost(btree_map = "string, string", tag = "7")]
    pub metadata: BTreeMap<String, String>,
    #[prost(string, optional, tag = "8")]
    pub city: Option<String>,
    #[prost(string, optional, tag = "9")]
    pub postal_code: Option<String>,
    #[prost(string, optional, tag = "10")]
    pub state: Option<String>,
}

impl ProfileChange {
    /// Whether it has a field that came with machine version 3.
    pub fn has_location(&self) -> bool {
        self.city.is_some() || self.postal_code.is_some() || self.state.is_some()
    }
}

impl CustomerProfile {
    pub fn is_empty(&self) -> bool {
        *self == CustomerProfile::default()
    }

    /// The profile after a change. Values are trimmed, and blank address lines are dropped.
    ///
    /// # Errors
    /// INVALID_VALUE if the result is not a valid profile.
    pub fn changed(&self, change: &ProfileChange) -> Result<CustomerProfile, Refusal> {
        let text = |new: &Option<String>, old: &str| new.as_deref().map_or(old, str::trim).to_owned();
        let address = if change.address.is_empty() { &self.address } else { &change.address };
        let lines = address.iter().flat_map(|text| text.lines()).map(str::trim).filter(|line| !line.is_empty());
        let mut metadata = self.metadata.clone();
        metadata.extend(change.metadata.clone());
        metadata.retain(|_, value| !value.is_empty());

        let profile = CustomerProfile {
            name: text(&change.name, &self.name),
            email: text(&change.email, &self.email),
            address: lines.map(str::to_owned).collect(),
            country: text(&change.country, &self.country).to_ascii_uppercase(),
            tax_id: text(&change.tax_id, &self.tax_id),
            language: text(&change.language, &self.language),
            metadata,
            city: text(&change.city, &self.city),
            postal_code: text(&change.postal_code, &self.postal_code),
            state: text(&change.state, &self.state),
        };
        profile.check().map(|()| profile).map_err(|detail| Refusal::new(Reason::InvalidValue, detail))
    }

    pub fn residence(&self, rules: Rules) -> Residence {
        let has_place = [&self.state, &self.postal_code, &self.city].iter().any(|part| !part.is_empty());
        Residence::of(&self.country, &self.tax_id, rules).with_address(has_place || !self.address.is_empty(), rules)
    }

    pub fn location(&self) -> Location {
        Location::new(&self.state, &self.postal_code, &self.city)
    }

    /// Only the fields that invoices show.
    pub fn invoice_fields(self) -> CustomerProfile {
        CustomerProfile { email: String::new(), metadata: BTreeMap::new(), ..self }
    }

    /// The recipient of an invoice: the profile's fields where they are set, and otherwise the contract's. The
    /// address lines, city, postal code and state come together from one of the two.
    pub fn recipient(&self, of_contract: Option<&BillToDocument>) -> BillToDocument {
        let mut entry = of_contract.cloned().unwrap_or_default();
        let location =
            [&self.city, &self.postal_code, &self.state].map(|text| (!text.is_empty()).then(|| text.clone()));
        if !self.address.is_empty() || location.iter().any(Option::is_some) {
            entry.address.clone_from(&self.address);
            [entry.city, entry.postal_code, entry.state] = location;
        }
        let or = |value: &str, other| if value.is_empty() { other } else { Some(value.to_owned()) };
        BillToDocument {
            name: or(&self.name, entry.name),
            country: or(&self.country, entry.country),
            tax_id: or(&self.tax_id, entry.tax_id),
            language: or(&self.language, entry.language),
            ..entry
        }
    }

    fn check(&self) -> Result<(), String> {
        let CustomerProfile { name, email, address, country, tax_id, language, metadata, city, postal_code, state } =
            self;
        let mut texts = [("name", name), ("email", email), ("tax_id", tax_id), ("language", language)]
            .into_iter()
            .chain([("city", city), ("postal_code", postal_code), ("state", state)])
            .chain(address.iter().map(|line| ("address", line)))
            .chain(metadata.iter().flat_map(|(key, value)| [("metadata", key), ("metadata", value)]));
        if let Some((field, _)) = texts.find(|(_, text)| text.len() > TEXT_BYTES_MAX || text.contains(char::is_control))
        {
            return Err(format!(
                "`{field}` is too long or contains a control character; use a line of at most {TEXT_BYTES_MAX} bytes"
            ));
        }

        Err(if !email.is_empty() && !is_email(email) {
            format!("'{email:.80}' is not a valid value for `email`; use one address, such as billing@example.com")
        } else if !country.is_empty() && !is_country(country) && country != KOSOVO {
            format!("'{country:.40}' is not a valid value for `country`; use an ISO 3166 code, such as DE, GB or US")
        } else if !tax_id.is_empty() && tax_id.bytes().filter(u8::is_ascii_digit).count() < TAX_ID_DIGITS_MIN {
            format!("'{tax_id:.40}' is not a valid value for `tax_id`; leave it empty if the customer has none")
        } else if address.len() > LINES_MAX {
            format!("`address` has {} lines, but the limit is {LINES_MAX}; combine some lines", address.len())
        } else if metadata.len() > METADATA_KEYS_MAX {
            format!("`metadata` has {} keys, but the limit is {METADATA_KEYS_MAX}; remove some", metadata.len())
        } else if metadata.contains_key("") {
            "`metadata` has an empty key; give the value a name".to_owned()
        } else if self.encoded_len() > PROFILE_BYTES_MAX {
            format!("the profile exceeds the limit of {PROFILE_BYTES_MAX} bytes; shorten `metadata`")
        } else {
            return self.check_location();
        })
    }

    /// A location that no tax rate can match would leave the customer untaxed without notice.
    fn check_location(&self) -> Result<(), String> {
        let CustomerProfile { country, postal_code, state, .. } = self;
        if country.is_empty() && !(state.is_empty() && postal_code.is_empty()) {
            return Err("`state` and `postal_code` need a `country`; set it too, such as US".to_owned());
        }
        if country == "US" && !postal_code.is_empty() && !is_zip_code(&normalised(postal_code)) {
            return Err(format!(
                "'{postal_code:.40}' is not a valid value for `postal_code`; use a ZIP code with its leading zeros, \
                 such as 02134 or 02134-1001"
            ));
        }
        if state.is_empty() { Ok(()) } else { check_state(country, state) }
    }
}

/// Catches a value in the wrong field and a list of addresses. Only sending a message can prove an address.
fn is_email(text: &str) -> bool {
    let is_part = |part: &str| !part.is_empty() && !part.contains(['@', ' ', ',', ';', '<', '>']);
    text.split_once('@').is_some_and(|(user, domain)| is_part(user) && is_part(domain))
}
