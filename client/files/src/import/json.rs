//! What both readers need of JSON: objects in the order written, entries that are only counted, numbers with the digits
//! that stand in the file.

use std::fmt;
use std::marker::PhantomData;
use std::path::Path;

use reckoner_core::base::money::without_exponent;
use reckoner_sdk::error::Error;
use serde::de::{DeserializeOwned, IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::item::LIST_BYTES_MAX;
use crate::input::Input;
use crate::rows::json::json_fault;

/// An object in the order written; a key may stand in it twice, and the reader of the list says so.
#[derive(Debug)]
pub struct Pairs<T>(pub Vec<(String, T)>);

impl<T> Default for Pairs<T> {
    fn default() -> Pairs<T> {
        Pairs(Vec::new())
    }
}

impl<T> Pairs<T> {
    /// The first value of a key.
    pub fn get(&self, key: &str) -> Option<&T> {
        self.0.iter().find(|(own, _)| own == key).map(|(_, value)| value)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Pairs<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Entries<T>(PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for Entries<T> {
            type Value = Pairs<T>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }
            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Pairs<T>, A::Error> {
                let mut entries = Vec::new();
                while let Some(entry) = map.next_entry()? {
                    entries.push(entry);
                }
                Ok(Pairs(entries))
            }
        }
        deserializer.deserialize_map(Entries(PhantomData))
    }
}

/// How many entries an object has; they are read over.
#[derive(Clone, Copy, Debug, Default)]
pub struct Count(pub usize);

impl<'de> Deserialize<'de> for Count {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Entries;
        impl<'de> Visitor<'de> for Entries {
            type Value = Count;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }
            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Count, A::Error> {
                let mut count = 0;
                while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {
                    count += 1;
                }
                Ok(Count(count))
            }
        }
        deserializer.deserialize_map(Entries)
    }
}

/// Reads a file as it comes from disk, so that what is not wanted never takes memory.
pub fn read<T: DeserializeOwned>(path: &Path) -> Result<T, Error> {
    let input = Input::open(path)?;
    let size = input.length()?;
    if size >= LIST_BYTES_MAX {
        return Err(input.failed(&format!(
            "the file has {size} bytes, but must be smaller than {LIST_BYTES_MAX}; split it by region"
        )));
    }
    serde_json::from_reader(input.text()?).map_err(|error| {
        let advice = if error.is_data() { "; check that --from names the format of this file" } else { "" };
        Error::invalid(format!("{}:{}:{}: {}{advice}", input.name, error.line(), error.column(), json_fault(&error)))
    })
}

/// A number as a decimal without exponent, from how it stands in the file, with or without quotes. What is no number
/// comes back as it is, and whoever reads the decimal refuses it.
pub fn decimal(written: &str) -> String {
    without_exponent(written.trim().trim_matches('"')).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_keep_their_digits() {
        fn check(written: &str, expected: &str) {
            assert_eq!(decimal(written), expected, "{written}");
        }
        check("0.3097", "0.3097");
        check("\"0.0230000000\"", "0.0230000000");
        check("1e-05", "0.00001");
        check("1.5E-3", "0.0015");
        check("12.34e1", "123.4");
        check("12.34e+3", "12340");
        check("-2e-1", "-0.2");
        check("999999999999999", "999999999999999");
        // Nothing that a decimal's parser would take for a number.
        check("1e999", "1e999");
        check("e5", "e5");
        check("Inf", "Inf");
    }

    #[test]
    fn objects_keep_order_and_repeats() {
        let pairs: Pairs<u32> = serde_json::from_str(r#"{"b":1,"a":2,"b":3}"#).unwrap();
        assert_eq!(pairs.0, [("b".to_owned(), 1), ("a".to_owned(), 2), ("b".to_owned(), 3)]);
        assert_eq!(pairs.get("b"), Some(&1));
        let count: Count = serde_json::from_str(r#"{"b":{"x":[1]},"a":2}"#).unwrap();
        assert_eq!(count.0, 2);
    }
}
