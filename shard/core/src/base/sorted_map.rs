//! An ordered map whose copies share what neither has changed: a copy costs one pointer, and a write beside a copy
//! copies the entries around it alone. So a table can grow while views of it are read.

use std::sync::Arc;

/// Entries of a full chunk: few enough to be copied at a write, many enough that the list of chunks stays short.
const CHUNK_MAX: usize = 128;

/// A chunk grows by so many entries. Doubling would leave a third of all memory unused.
const SPARE_MAX: usize = 8;

/// Entries in order of their keys, shared by the copies that have not changed them.
type Chunk<K, V> = Arc<Vec<(K, V)>>;

/// Entries in order of their keys, in chunks of which none is empty.
#[derive(Debug, PartialEq, Eq)]
pub struct SortedMap<K, V> {
    chunks: Arc<Vec<Chunk<K, V>>>,
}

impl<K, V> Clone for SortedMap<K, V> {
    fn clone(&self) -> Self {
        Self { chunks: self.chunks.clone() }
    }
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self { chunks: Arc::default() }
    }
}

impl<K: Ord + Clone, V: Clone> SortedMap<K, V> {
    pub fn len(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.len()).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        let (chunk, Ok(index)) = self.find(key) else { return None };
        Some(&self.chunks[chunk][index].1)
    }

    /// The entries in order of their keys.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.chunks.iter().flat_map(|chunk| chunk.iter()).map(|(key, value)| (key, value))
    }

    /// The entries after a key, which need not be there, in order of their keys.
    pub fn after(&self, key: &K) -> impl Iterator<Item = (&K, &V)> {
        let (at, index) = self.find(key);
        let first = index.map_or_else(|index| index, |index| index + 1);
        let entries = self.chunks[at.min(self.chunks.len())..].iter().flat_map(|chunk| chunk.iter()).skip(first);
        entries.map(|(key, value)| (key, value))
    }

    /// The entries from the first on of whose key `is_before` is false. It must be true of all keys before that one.
    pub fn from(&self, is_before: impl Fn(&K) -> bool) -> impl Iterator<Item = (&K, &V)> {
        let at = self.chunks.partition_point(|chunk| chunk.last().is_some_and(|(key, _)| is_before(key)));
        let first = self.chunks.get(at).map_or(0, |chunk| chunk.partition_point(|(key, _)| is_before(key)));
        self.chunks[at..].iter().flat_map(|chunk| chunk.iter()).skip(first).map(|(key, value)| (key, value))
    }

    /// Puts a value under a key, in place of the one that was there.
    pub fn insert(&mut self, key: K, value: V) {
        let (at, index) = self.find(&key);
        let chunks = Arc::make_mut(&mut self.chunks);
        if chunks.is_empty() {
            chunks.push(Arc::default());
        }
        let chunk = Arc::make_mut(&mut chunks[at]);
        match index {
            Ok(index) => chunk[index].1 = value,
            Err(index) => {
                if chunk.len() == chunk.capacity() {
                    chunk.reserve_exact(SPARE_MAX.min(chunk.len() + 1));
                }
                chunk.insert(index, (key, value));
            }
        }
        if chunk.len() > CHUNK_MAX {
            // Keys that come in order leave full chunks behind.
            let is_last = matches!(index, Err(index) if index == CHUNK_MAX);
            let rest = chunk.split_off(if is_last { CHUNK_MAX } else { CHUNK_MAX / 2 });
            chunk.shrink_to_fit();
            chunks.insert(at + 1, Arc::new(rest));
        }
    }

    /// Removes what is under a key.
    pub fn remove(&mut self, key: &K) {
        let (at, Ok(index)) = self.find(key) else { return };
        let chunks = Arc::make_mut(&mut self.chunks);
        if chunks[at].len() == 1 {
            chunks.remove(at);
        } else {
            let chunk = Arc::make_mut(&mut chunks[at]);
            chunk.remove(index);
            if chunk.capacity() > chunk.len() + 2 * SPARE_MAX {
                chunk.shrink_to_fit();
            }
        }
    }

    /// The chunk that a key belongs to, and its place there or where it would be.
    fn find(&self, key: &K) -> (usize, Result<usize, usize>) {
        // Keys often come in order, and each comparison may wait for memory.
        if let Some(last) = self.chunks.last().filter(|last| last.last().is_some_and(|(own, _)| own < key)) {
            return (self.chunks.len() - 1, Err(last.len()));
        }
        let at = self.chunks.partition_point(|chunk| chunk[0].0 <= *key).saturating_sub(1);
        let chunk = self.chunks.get(at).map_or(&[][..], |chunk| chunk.as_slice());
        (at, chunk.binary_search_by(|(own, _)| own.cmp(key)))
    }
}

impl<K: Ord + Clone, V: Clone> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = SortedMap::default();
        entries.into_iter().for_each(|(key, value)| map.insert(key, value));
        map
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn it_is_what_a_tree_is_and_copies_stay_as_they_were() {
        let (mut map, mut tree) = (SortedMap::default(), BTreeMap::new());
        let mut copies = Vec::new();
        let mut drawn: u64 = 7;
        for step in 0..20_000_u64 {
            drawn = drawn.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let key = (drawn >> 33) % 3_000;
            if drawn >> 62 == 0 {
                map.remove(&key);
                tree.remove(&key);
            } else {
                map.insert(key, step);
                tree.insert(key, step);
            }
            assert_eq!(map.get(&(key + 1)), tree.get(&(key + 1)));
            if step % 2_000 == 0 {
                copies.push((map.clone(), tree.clone()));
            }
        }
        copies.push((map, tree));
        for (map, tree) in copies {
            assert_eq!((map.len(), map.is_empty()), (tree.len(), tree.is_empty()));
            assert!(map.iter().eq(tree.iter()));
            for key in (0..3_000).step_by(100) {
                assert!(map.after(&key).eq(tree.range(key + 1..)), "after {key}");
            }
        }
    }

    #[test]
    fn keys_in_order_fill_their_chunks() {
        let map: SortedMap<usize, ()> = (0..10 * CHUNK_MAX).map(|key| (key, ())).collect();
        assert_eq!(map.chunks.len(), 10);
    }
}
