//! Text values of `unique` meters, such as `usr_8f3a`. A shard counts numbers, so the sender replaces a text by its
//! hash. Any other meter must still reject the text, but a row is parsed before its meter is known.

use reckoner_core::base::money::{Excess, Quantity};
use reckoner_core::base::refusal::Refusal;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::Aggregation;

/// The most bits that fit a [`Quantity`] beside a leading one, which keeps hashes apart from ordinary numeric ids.
const HASH_BITS: u32 = 86;

/// A record whose quantity may be the hash of a text.
#[derive(Clone, Debug)]
pub struct MaybeText<T> {
    pub record: T,
    /// If the quantity was a text: the record's rejection, unless its meter is a `unique` meter.
    pub unless_unique: Option<Refusal>,
    /// If the quantity was a number in another form than plain digits, such as `007` or `5e1`: the value that a
    /// `unique` meter counts instead, once its customer's ids are exact.
    #[doc(hidden)]
    pub exact_id: Option<Quantity>,
}

impl<T> MaybeText<T> {
    pub fn map<U>(self, change: impl FnOnce(T) -> U) -> MaybeText<U> {
        MaybeText { record: change(self.record), unless_unique: self.unless_unique, exact_id: self.exact_id }
    }

    /// The record, if its quantity was a number or `is_unique` says that its meter counts texts.
    pub fn resolve(self, is_unique: impl FnOnce(&T) -> bool) -> Result<T, Refusal> {
        self.unless_unique.filter(|_| !is_unique(&self.record)).map_or(Ok(self.record), Err)
    }
}

/// The quantity that a `unique` meter counts for an id. Ids that are written differently have different quantities.
pub fn id_value(text: &str) -> Quantity {
    Excess::parse(text).map_or_else(|_| hash_of(text), |(number, _)| exact_id(text).unwrap_or(Quantity(number)))
}

/// [`id_value`] as releases before 0.3.0 compute it: any number counts as its value, so `007` equals `7`.
pub fn unique_value(text: &str) -> Quantity {
    Excess::parse(text).map_or_else(|_| hash_of(text), |(number, _)| Quantity(number))
}

/// Counters store this hash, so it must never change.
pub(crate) fn hash_of(text: &str) -> Quantity {
    let hash = blake3::hash(text.as_bytes());
    quantity_of_hash(u128::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes")))
}

/// [`MaybeText::exact_id`] of a valid number. Every decimal quantity passes here before its meter is known, so the hash
/// is a cheap one. It must never change either.
#[inline]
pub(crate) fn exact_id(number: &str) -> Option<Quantity> {
    // A correction may name its value with a minus sign.
    let (sign, id) = number.strip_prefix('-').filter(|id| *id != "0").map_or((1, number), |id| (-1, id));
    let is_plain = id.bytes().all(|byte| byte.is_ascii_digit()) && (id.len() == 1 || !id.starts_with('0'));
    (!is_plain).then(|| Quantity(sign * quantity_of_hash(xxhash_rust::xxh3::xxh3_128(id.as_bytes())).0))
}

fn quantity_of_hash(hash: u128) -> Quantity {
    Quantity((hash >> (128 - HASH_BITS) | 1 << HASH_BITS) as i128 * Quantity::ONE.0)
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

    #[test]
    fn ids_that_are_written_differently_differ() {
        let ids = [
            "7", "07", "007", "7.0", "7e0", "7E0", "+7", "50", "5e1", "5e000001", "0", "-0", "00", "0e5", "1.1", "1.10",
        ];
        let values = std::collections::BTreeSet::from(ids.map(id_value));
        assert_eq!(values.len(), ids.len());
        assert!(values.iter().all(|value| value.0 >= 0 && value.0 % Quantity::ONE.0 == 0));
        for id in ["7", "0", "abc", "-7"] {
            assert_eq!(id_value(id), unique_value(id), "{id}");
        }
        assert_eq!(id_value("-007").0, -id_value("007").0);
    }
}
