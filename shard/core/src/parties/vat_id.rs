//! Tells VAT ids from other tax numbers by their format. Bills depend on the answer, so the formats of a released
//! machine version never change.

use iso_country::Country;

/// Each prefix with the forms of its number: `9` is a digit, `A` a letter, `X` either, and a small letter is itself.
const FORMATS: [(&str, &str); 31] = [
    ("AT", "u99999999"),
    ("BE", "999999999 9999999999"),
    ("BG", "999999999 9999999999"),
    ("CH", "e999999999 e999999999mwst e999999999tva e999999999iva e999999999vat"),
    ("CY", "99999999A"),
    ("CZ", "99999999 999999999 9999999999"),
    ("DE", "999999999"),
    ("DK", "99999999"),
    ("EE", "999999999"),
    ("EL", "999999999"),
    ("ES", "X9999999X"),
    ("FI", "99999999"),
    ("FR", "XX999999999"),
    ("GB", "999999999 999999999999 gd999 ha999"),
    ("HR", "99999999999"),
    ("HU", "99999999"),
    ("IE", "999999A 9X99999A 9999999AA"),
    ("IT", "99999999999"),
    ("LT", "999999999 999999999999"),
    ("LU", "99999999"),
    ("LV", "99999999999"),
    ("MT", "99999999"),
    ("NL", "999999999b99"),
    ("NO", "999999999 999999999mva"),
    ("PL", "9999999999"),
    ("PT", "999999999"),
    ("RO", "99 999 9999 99999 999999 9999999 99999999 999999999 9999999999"),
    ("SE", "999999999999"),
    ("SI", "99999999"),
    ("SK", "9999999999"),
    ("XI", "999999999 999999999999 gd999 ha999"),
];

/// A tax id without spaces, if it is a VAT id with its country prefix.
pub fn vat_id(tax_id: &str) -> Option<String> {
    let id = tax_id.split_whitespace().collect::<String>().to_ascii_uppercase();
    let (prefix, number) = id.split_at_checked(2)?;
    let is_vat_id = match formats_of(prefix) {
        Some(formats) => fits(formats, number),
        // An Italian tax code begins with six letters of a name.
        None => is_country(prefix) && number.chars().take_while(char::is_ascii_alphabetic).count() <= 1,
    };
    is_vat_id.then_some(id)
}

/// Whether a buyer's tax id shows it as registered for tax. In a country with VAT ids, other numbers do not.
pub fn is_registration(country: &str, tax_id: &str) -> bool {
    let Some(formats) = formats_of(country) else { return !tax_id.is_empty() };
    vat_id(tax_id).is_some() || fits(formats, tax_id)
}

/// EN 16931 adds `XI`, for Northern Ireland, to ISO 3166.
pub fn is_country(code: &str) -> bool {
    code == "XI" || code.parse::<Country>().is_ok_and(|country| country != Country::Unspecified)
}

/// Greece has its own prefix, and Monaco has French VAT ids.
fn formats_of(country: &str) -> Option<&'static str> {
    let prefix = match country {
        "GR" => "EL",
        "MC" => "FR",
        other => other,
    };
    FORMATS.iter().find(|(known, _)| *known == prefix).map(|(_, formats)| *formats)
}

/// Case, spaces and punctuation do not matter.
fn fits(formats: &str, number: &str) -> bool {
    let characters = || number.chars().filter(|character| character.is_alphanumeric());
    let matches = |(form, character): (char, char)| match form {
        '9' => character.is_ascii_digit(),
        'A' => character.is_ascii_alphabetic(),
        'X' => character.is_ascii_alphanumeric(),
        letter => character.eq_ignore_ascii_case(&letter),
    };
    formats
        .split(' ')
        .any(|format| format.len() == characters().count() && format.chars().zip(characters()).all(matches))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_format_of_a_vat_id_shows_a_registration() {
        for (country, tax_id, is_vat_id, is_registered) in [
            ("FR", "fr 40 303 265 045", true, true),
            ("FR", "40303265045", false, true),
            ("FR", "12345", false, false),
            ("FR", "FR12345", false, false),
            ("CH", "CHE-116.281.710 MWST", true, true),
            ("CH", "DE123456789", true, true),
            ("DE", "11/123/45678", false, false),
            ("GR", "EL123456789", true, true),
            ("NL", "NL123456789B01", true, true),
            ("IT", "RSSMRA85T10A562S", false, false),
            ("RS", "RS101134702", true, true),
            ("US", "12-3456789", false, true),
            ("US", "", false, false),
        ] {
            assert_eq!(
                (vat_id(tax_id).is_some(), is_registration(country, tax_id)),
                (is_vat_id, is_registered),
                "{tax_id}"
            );
        }
    }
}
