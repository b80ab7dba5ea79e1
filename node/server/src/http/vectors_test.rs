//! `client/vectors` as the node and the Rust client see them; the Python package reads the same file.

use reckoner_core::base::money::Quantity;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::Timestamp;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::error::{Error, reason_of};
use reckoner_sdk::trust::token::TokenText;
use serde_json::{Value, json};

use super::problem::Problem;

#[test]
fn rust_does_what_the_vectors_say() {
    let vectors: Value = serde_json::from_str(include_str!("../../../../client/vectors/clients.json")).unwrap();
    let check = |group: &str, expected: &str, read: &dyn Fn(&str) -> Option<String>| {
        for row in vectors[group].as_array().unwrap() {
            assert_eq!(json!(read(row["text"].as_str().unwrap())), row[expected], "{row}");
        }
    };
    check("decimals", "plain", &|text| Some(text.parse::<Quantity>().ok()?.to_string()));
    check("instants", "utc", &|text| Some(Timestamp::parse(text).ok()?.to_string()));
    check("tokens", "authority", &|text| Some(TokenText::parse(text)?.authority));

    for row in vectors["answers"].as_array().unwrap() {
        let status = ApiError::from(Refusal::new(reason_of(row["reason"].as_str().unwrap()).unwrap(), "")).status();
        assert_eq!(Error::from_status(&status).retryable(), row["again"], "{row}");
        assert_eq!(Problem::from(status).status.as_u16(), row["status"], "{row}");
    }
}
