//! What the texts of a SEPA file can hold. After a restore the text of a debit is all that says what it was for, so it
//! names each of its items by a word that no other item of the payer has.

use reckoner_core::base::id::AccountId;
use xxhash_rust::xxh3::xxh3_64;

use crate::ledger::ItemKey;

/// The SEPA rule books allow so many characters of unstructured remittance text.
pub const TEXT_MAX: usize = 140;

/// Characters of a name that a citation keeps, so that any item fits into a text.
const NAME_MAX: usize = 60;

/// Each lower-case letter on the left is written as the text on the right.
#[rustfmt::skip]
const TRANSLITERATIONS: &[(&str, &str)] = &[
    ("äæ", "ae"), ("öøœ", "oe"), ("ü", "ue"), ("ß", "ss"), ("þ", "th"), ("àáâãåāăą", "a"), ("çćĉċč", "c"),
    ("ðďđ", "d"), ("èéêëēĕėęě", "e"), ("ĝğġģ", "g"), ("ĥħ", "h"), ("ìíîïĩīĭįı", "i"), ("ĵ", "j"), ("ķ", "k"),
    ("ĺļľŀł", "l"), ("ñńņň", "n"), ("òóôõōŏő", "o"), ("ŕŗř", "r"), ("śŝşšș", "s"), ("ţťŧț", "t"), ("ùúûũūŭůűų", "u"),
    ("ŵ", "w"), ("ýÿŷ", "y"), ("źżž", "z"), ("&", "+"), ("€", "EUR"), ("_–—", "-"), ("\"`´‘’“”„", "'"), ("[{", "("),
    ("]}", ")"), (";", ","),
];

impl ItemKey {
    /// What the text of a debit calls it: its name, where SEPA can write that as one word. Another word must not
    /// look like a bill's number, which would be that of another payer.
    pub fn citation(&self, payer: &AccountId) -> String {
        let (name, prefix) = (self.name(payer), word(payer.as_str()));
        match self {
            ItemKey::Bill(_) if prefix == payer.as_str() => name,
            ItemKey::Bill(number) => format!("{prefix}/{number:04}"),
            _ if word(&name) == name && !name.starts_with(&format!("{prefix}/")) => name,
            _ => format!("{}.{:08x}", word(&name), xxh3_64(name.as_bytes()) as u32),
        }
    }
}

/// How many of some items, from the first on, the text of one debit can name; at least one of any.
pub(crate) fn fitting(items: &[ItemKey], payer: &AccountId) -> usize {
    let lengths = items.iter().scan(0, |length, item| {
        *length += item.citation(payer).len() + 1;
        Some(*length - 1)
    });
    lengths.take_while(|length| *length <= TEXT_MAX).count()
}

/// The payer's name as the citations of its bills write it, if that differs from the name.
pub fn respelling(payer: &str) -> Option<String> {
    Some(word(payer)).filter(|word| word != payer)
}

fn word(name: &str) -> String {
    let mut word = transliterate(name).split_whitespace().collect::<Vec<_>>().join("-");
    word.truncate(NAME_MAX);
    if word.is_empty() { "no".to_owned() } else { word }
}

/// Whether a file can show anything of a name.
pub fn has_letters(name: &str) -> bool {
    transliterate(name).bytes().any(|byte| byte.is_ascii_alphanumeric())
}

/// Replaces what is outside the SEPA set by similar letters, or else by a space.
pub fn transliterate(text: &str) -> String {
    let mut latin = String::new();
    for character in text.chars() {
        let lower = character.to_lowercase().next().unwrap_or(character);
        if lower.is_ascii_alphanumeric() || "/-?:().,'+ ".contains(lower) {
            latin.push(if character == lower { lower } else { lower.to_ascii_uppercase() });
        } else if let Some((_, similar)) = TRANSLITERATIONS.iter().find(|(letters, _)| letters.contains(lower)) {
            let (initial, rest) = similar.split_at(1);
            latin += &if character == lower { initial.into() } else { initial.to_ascii_uppercase() };
            latin += rest;
        } else if !('\u{300}'..='\u{36f}').contains(&character) {
            // A combining accent belongs to its letter and must not split the word.
            latin.push(' ');
        }
    }
    latin
}
