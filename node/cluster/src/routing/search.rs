//! Matches customers against a search query, ignoring case and accents.

use reckoner_core::base::id::AccountId;
use reckoner_core::parties::profile::CustomerProfile;

/// The words that a customer's details must all contain.
pub struct SearchQuery(Vec<String>);

impl SearchQuery {
    pub fn new(text: &str) -> SearchQuery {
        SearchQuery(text.split_whitespace().map(search_form).collect())
    }

    pub fn matches(&self, customer: &AccountId, profile: &CustomerProfile) -> bool {
        let tax_id = profile.tax_id.replace(' ', "");
        let text = search_form(&[customer.as_str(), &profile.name, &profile.email, &tax_id].join(" "));
        self.0.iter().all(|word| text.contains(word))
    }
}

/// Transliterates to lower-case ASCII. Unlike removing combining marks, that also covers `ß`, `ø` and `ł`.
fn search_form(text: &str) -> String {
    let lower = text.to_lowercase();
    if lower.is_ascii() {
        return lower;
    }
    let mut form = String::with_capacity(lower.len());
    for letter in lower.chars() {
        match deunicode::deunicode_char(letter) {
            Some(ascii) => form.push_str(ascii),
            None => form.push(letter),
        }
    }
    form.make_ascii_lowercase();
    form
}
