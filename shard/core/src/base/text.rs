//! Comparisons of short names without a call into the C library. That call costs more than the comparison, and with
//! AVX-512 many times more for an empty `String`, whose address is not mapped.

use std::cmp::Ordering;

/// The length of a value with its first and last bytes. That is all of a value of up to 16 bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Ends {
    pub length: usize,
    pub words: (u64, u64),
}

impl Ends {
    #[inline(always)]
    pub fn of(value: &[u8]) -> Ends {
        let words = if let Some((first, last)) = value.first_chunk().zip(value.last_chunk()) {
            (u64::from_le_bytes(*first), u64::from_le_bytes(*last))
        } else if let Some((first, last)) = value.first_chunk().zip(value.last_chunk()) {
            (u32::from_le_bytes(*first).into(), u32::from_le_bytes(*last).into())
        } else if let Some((first, last)) = value.first_chunk().zip(value.last_chunk()) {
            (u16::from_le_bytes(*first).into(), u16::from_le_bytes(*last).into())
        } else {
            (value.first().copied().unwrap_or_default().into(), 0)
        };
        Ends { length: value.len(), words }
    }

    pub fn is_whole(self) -> bool {
        self.length <= 16
    }
}

/// The same as `==`.
#[inline(always)]
pub fn is_same_text(one: &str, other: &str) -> bool {
    let (one, other) = (one.as_bytes(), other.as_bytes());
    one.len() == other.len() && if one.len() <= 16 { Ends::of(one) == Ends::of(other) } else { one == other }
}

/// The same as `str::cmp`.
#[inline(always)]
pub fn compare_texts(one: &str, other: &str) -> Ordering {
    match one.as_bytes().first().cmp(&other.as_bytes().first()) {
        Ordering::Equal if !is_same_text(one, other) => one.cmp(other),
        order => order,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_of_any_byte_is_seen_at_every_length() {
        let mut texts: Vec<String> = (0..20).map(|length| "m".repeat(length)).collect();
        for (length, at) in (1..20).flat_map(|length| (0..length).map(move |at| (length, at))) {
            texts.extend(["a", "z"].map(|other| format!("{}{other}{}", "m".repeat(at), "m".repeat(length - at - 1))));
        }
        for (one, other) in texts.iter().flat_map(|one| texts.iter().map(move |other| (one, other))) {
            assert_eq!((is_same_text(one, other), compare_texts(one, other)), (one == other, one.cmp(other)));
        }
    }
}
