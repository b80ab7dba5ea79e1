//! Names and counts as people write them, shared by the server and the command line.

use crate::proto;

/// A role as people write it: `billing`.
pub fn role_name(role: proto::Role) -> String {
    role.as_str_name().trim_start_matches("ROLE_").to_ascii_lowercase()
}

/// `1 error`, `2 errors`.
pub fn count(number: usize, word: &str) -> String {
    if number == 1 { format!("1 {word}") } else { format!("{number} {word}s") }
}

/// The letters and digits of a name in lower case, so that `Tax ID` equals `tax_id`.
#[doc(hidden)]
pub fn letters(name: &str) -> impl Iterator<Item = char> {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase)
}

/// Whether two names differ only in case, spaces and punctuation.
pub fn is_alike(one: &str, other: &str) -> bool {
    one == other || (letters(one).eq(letters(other)) && letters(one).next().is_some())
}
