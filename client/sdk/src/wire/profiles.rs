//! Converts customer profiles between API messages and domain types.

use std::collections::BTreeMap;

use bytes::Bytes;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::parties::profile::{CustomerProfile, ProfileChange};

use crate::proto;
use crate::record_text::Value;

/// The largest encoded size of the rows of one import. They must fit one log entry.
pub const IMPORT_BYTES_MAX: usize = 4 << 20;

pub fn profile_out(customer: &AccountId, profile: CustomerProfile) -> proto::CustomerProfile {
    let CustomerProfile { name, email, address, country, tax_id, language, metadata, city, postal_code, state } =
        profile;
    let (customer, metadata, etag) = (customer.to_string(), metadata_out(&metadata), None);
    proto::CustomerProfile {
        customer,
        name,
        email,
        address,
        country,
        tax_id,
        language,
        metadata,
        etag,
        city,
        postal_code,
        state,
    }
}

pub fn profile_in(profile: proto::CustomerProfile) -> Result<CustomerProfile, Refusal> {
    let metadata = metadata_in(&profile.metadata)?;
    let proto::CustomerProfile { name, email, address, country, tax_id, language, city, postal_code, state, .. } =
        profile;
    Ok(CustomerProfile { name, email, address, country, tax_id, language, metadata, city, postal_code, state })
}

pub fn bill_profile_out(profile: CustomerProfile) -> proto::BillProfile {
    let CustomerProfile { name, address, country, tax_id, language, city, postal_code, state, .. } = profile;
    proto::BillProfile { name, address, country, tax_id, language, city, postal_code, state }
}

pub fn bill_profile_in(profile: proto::BillProfile) -> CustomerProfile {
    let proto::BillProfile { name, address, country, tax_id, language, city, postal_code, state } = profile;
    CustomerProfile { name, address, country, tax_id, language, city, postal_code, state, ..CustomerProfile::default() }
}

pub fn change_in(request: proto::UpdateProfileRequest) -> Result<ProfileChange, Refusal> {
    let metadata = metadata_in(&request.metadata)?;
    let proto::UpdateProfileRequest {
        name, email, address, country, tax_id, language, city, postal_code, state, ..
    } = request;
    Ok(ProfileChange { name, email, address, country, tax_id, language, metadata, city, postal_code, state })
}

/// The profile fields that a sign-up sets.
pub fn sign_up_fields(row: &proto::CreateCustomerRequest) -> Result<ProfileChange, Refusal> {
    let if_set = |text: &String| (!text.is_empty()).then(|| text.clone());
    let [name, email, country, tax_id, language] =
        [&row.name, &row.email, &row.country, &row.tax_id, &row.language].map(if_set);
    let [city, postal_code, state] = [&row.city, &row.postal_code, &row.state].map(if_set);
    let address = row.address.iter().filter(|line| !line.is_empty()).cloned().collect();
    let mut metadata = metadata_in(&row.metadata)?;
    metadata.retain(|_, value| !value.is_empty());
    Ok(ProfileChange { name, email, address, country, tax_id, language, metadata, city, postal_code, state })
}

/// The value of a `metadata` field.
pub fn metadata_out(metadata: &BTreeMap<String, String>) -> Bytes {
    serde_json::to_vec(metadata).expect("strings are JSON").into()
}

/// A number becomes its digits, and null becomes an empty string.
pub fn metadata_in(json: &[u8]) -> Result<BTreeMap<String, String>, Refusal> {
    if json.is_empty() {
        return Ok(BTreeMap::new());
    }
    let values: BTreeMap<String, Value<'_>> = serde_json::from_slice(json).map_err(|_| {
        let detail = r#"`metadata` is not valid; use a JSON object with string values, such as {"crm_id": "42"}"#;
        Refusal::new(Reason::InvalidValue, detail)
    })?;
    Ok(values.into_iter().map(|(key, value)| (key, value.0.into_owned())).collect())
}
