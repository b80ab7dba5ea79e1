//! Text values of `unique` meters, such as `usr_8f3a`. A shard counts numbers, so the sender replaces a text by its
//! hash. Any other meter must still reject the text, but a row is parsed before its meter is known.

use reckoner_shard::base::money::{Excess, Quantity};
use reckoner_shard::base::refusal::Refusal;
use reckoner_shard::pricing::catalogue::Catalogue;
use reckoner_shard::pricing::document::Aggregation;

/// The most bits that fit a [`Quantity`] beside a leading one, which keeps hashes apart from ordinary numeric ids.
const HASH_BITS: u32 = 86;

/// A record whose quantity may be the hash of a text.
#[derive(Clone, Debug)]
pub struct MaybeText<T> {
    pub record: T,
    /// If the quantity was a text: the record's rejection, unless its meter is a `unique` meter.
    pub unless_unique: Option<Refusal>,
}

impl<T> MaybeText<T> {
    pub fn map<U>(self, change: impl FnOnce(T) -> U) -> MaybeText<U> {
        MaybeText { record: change(self.record), unless_unique: self.unless_unique }
    }

    /// The record, if its quantity was a number or `is_unique` says that its meter counts texts.
    pub fn resolve(self, is_unique: impl FnOnce(&T) -> bool) -> Result<T, Refusal> {
        self.unless_unique.filter(|_| !is_unique(&self.record)).map_or(Ok(self.record), Err)
    }
}

/// The quantity that a `unique` meter counts for a value: a number as it is, and the hash of any other text.
pub fn unique_value(text: &str) -> Quantity {
    Excess::parse(text).map_or_else(|_| hash_of(text), |(number, _)| Quantity(number))
}

/// Counters store this hash, so it must never change.
pub(crate) fn hash_of(text: &str) -> Quantity {
    let hash = blake3::hash(text.as_bytes());
    let bits = u128::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes")) >> (128 - HASH_BITS);
    Quantity((bits | (1 << HASH_BITS)) as i128 * Quantity::ONE.0)
}

/// Whether the meter of a service, usage type, operation and region is a `unique` meter. `None` if there is no meter.
pub fn is_unique(catalogue: &Catalogue, [service, usage_type, operation, region]: [&str; 4]) -> Option<bool> {
    let meter = catalogue.meter_of::<&str, &str>(service, usage_type, operation, region, &[]).ok()?;
    Some(catalogue.meter(meter).aggregation == Aggregation::Unique)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_keeps_its_hash_and_a_number_its_value() {
        // BLAKE3 of "abc" starts with 6437b3ac38465133ffb63b, of which the first 86 bits count.
        assert_eq!(unique_value("abc").to_string(), "107660159079075274622496142");
        assert_eq!(unique_value("042").to_string(), "42");
    }
}
