//! IBANs and SEPA creditor identifiers, and their check digits.

/// Checks the form and the check digits of ISO 13616.
pub fn check_iban(iban: &str) -> Result<(), String> {
    if !(15..=34).contains(&iban.len()) || !starts_like_iban(iban) {
        return Err("the IBAN is not in a valid format; write it like DE89 3704 0044 0532 0130 00".into());
    }
    match passes_mod_97(&[&iban[4..], &iban[..4]]) {
        true => Ok(()),
        false => Err("the check digits of the IBAN do not match the account number; check for a typing error".into()),
    }
}

/// An id is a country, two check digits, a business code of three characters that they skip, and a national id.
pub fn is_creditor_id(id: &str) -> bool {
    (8..=35).contains(&id.len()) && starts_like_iban(id) && passes_mod_97(&[&id[7..], &id[..4]])
}

/// The first IBAN with correct check digits in a line of text. It may be written in groups.
pub(crate) fn find_iban(text: &str) -> Option<String> {
    let words: Vec<&str> = text.split(|letter: char| !letter.is_ascii_alphanumeric()).collect();
    // The longest run comes first, because the start of an IBAN can have correct check digits by chance.
    let runs = (0..words.len()).flat_map(|first| (first..words.len()).rev().map(move |last| first..=last));
    let is_grouped = |run: &&[&str]| {
        let (last, groups) = (run[run.len() - 1], &run[..run.len() - 1]);
        let is_last_group = last.len() <= 4 && last.contains(|letter: char| letter.is_ascii_digit());
        groups.is_empty() || (is_last_group && groups.iter().all(|group| group.len() == 4))
    };
    runs.map(|run| &words[run]).filter(is_grouped).map(<[&str]>::concat).find(|iban| check_iban(iban).is_ok())
}

/// The check of ISO 7064 MOD 97-10, over the letters and digits of some parts.
pub(crate) fn passes_mod_97(parts: &[&str]) -> bool {
    let digits = parts.iter().flat_map(|part| part.chars()).filter_map(|letter| letter.to_digit(36));
    digits.fold(0, |rest, digit| (rest * if digit < 10 { 10 } else { 100 } + digit) % 97) == 1
}

/// Two capitals and two digits, followed by capitals and digits.
fn starts_like_iban(id: &str) -> bool {
    id.bytes().enumerate().all(|(index, byte)| match index {
        0 | 1 => byte.is_ascii_uppercase(),
        2 | 3 => byte.is_ascii_digit(),
        _ => byte.is_ascii_uppercase() || byte.is_ascii_digit(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_iban_is_found_among_other_words() {
        for (text, expected) in [
            ("By transfer to IE29 AIBK 9311 5212 3456 78 BIC AIBKIE2D", Some("IE29AIBK93115212345678")),
            ("IBAN:DE89370400440532013000.", Some("DE89370400440532013000")),
            ("DE89 3704 0044 0532 0130 01", None),
            ("Überweisung", None),
        ] {
            assert_eq!(find_iban(text).as_deref(), expected);
        }
    }
}
