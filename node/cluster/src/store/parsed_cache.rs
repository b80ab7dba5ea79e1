//! Caches values that are parsed from immutable bytes, such as contracts and bills, by the hash of their source.

use std::sync::Arc;

use quick_cache::Weighter;
use quick_cache::sync::Cache;
use reckoner_core::base::hash::Hash;

/// The estimated memory of one cache.
const BYTES_MAX: u64 = 64 << 20;

/// The weight of a key alone. It also limits the number of keys.
const ENTRY_BYTES: u64 = 1 << 10;

/// A parsed value takes about this many times the bytes of its source.
const EXPANSION: u64 = 6;

/// A value is kept when it is offered for the second time. A close or a report reads each customer once, and keeping
/// all of that would cost more than it saves.
pub struct ParsedCache<T>(Cache<Hash, Entry<T>, BySourceSize>);

/// The value and the length of its source, or `None` after the first offer.
type Entry<T> = Option<(Arc<T>, usize)>;

#[derive(Clone)]
struct BySourceSize;

impl<T> Weighter<Hash, Entry<T>> for BySourceSize {
    fn weight(&self, _: &Hash, entry: &Entry<T>) -> u64 {
        ENTRY_BYTES + entry.as_ref().map_or(0, |(_, bytes)| *bytes as u64 * EXPANSION)
    }
}

impl<T> Default for ParsedCache<T> {
    fn default() -> Self {
        ParsedCache(Cache::with_weighter((BYTES_MAX / ENTRY_BYTES) as usize, BYTES_MAX, BySourceSize))
    }
}

impl<T> ParsedCache<T> {
    pub(crate) fn get(&self, key: &Hash) -> Option<Arc<T>> {
        Some(self.0.get(key)??.0)
    }

    /// `entry` returns the value and the length of its source. It is called only if the key was offered before.
    pub(crate) fn offer(&self, key: Hash, entry: impl FnOnce() -> (Arc<T>, usize)) {
        self.0.insert(key, self.0.contains_key(&key).then(entry));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u32) -> Hash {
        *blake3::hash(&number.to_le_bytes()).as_bytes()
    }

    #[test]
    fn a_value_is_kept_from_its_second_offer() {
        let cache = ParsedCache::default();
        cache.offer(key(1), || unreachable!());
        assert_eq!(cache.get(&key(1)), None);
        cache.offer(key(1), || (Arc::new("bill"), 500));
        assert_eq!([1, 2].map(|number| cache.get(&key(number))), [Some(Arc::new("bill")), None]);
    }

    #[test]
    fn the_values_stay_within_the_limit() {
        let (cache, value) = (ParsedCache::default(), Arc::new(()));
        (0..20_000).for_each(|offer| cache.offer(key(offer / 2), || (value.clone(), 10_000)));
        // 64 MiB hold 1,099 entries of 61,024 bytes.
        assert!((500..=1_099).contains(&(Arc::strong_count(&value) - 1)));
    }
}
