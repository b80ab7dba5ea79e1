//! Remembers recent results of a pure function for the whole process, within a limit on their size.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use reckoner_core::base::hash::Hash;

/// The size of the JSON behind one generation of results. Two generations are kept.
const GENERATION_BYTES: usize = 2 << 20;

/// A result takes about this much besides what its JSON accounts for.
const ENTRY_BYTES: usize = 256;

/// Results by a hash of all their inputs.
pub struct Memo<V>(Mutex<Generations<V>>);

struct Generations<V> {
    young: BTreeMap<Hash, (Arc<V>, usize)>,
    young_bytes: usize,
    old: BTreeMap<Hash, (Arc<V>, usize)>,
}

impl<V> Default for Memo<V> {
    fn default() -> Memo<V> {
        Memo::new()
    }
}

impl<V> Memo<V> {
    pub const fn new() -> Memo<V> {
        Memo(Mutex::new(Generations { young: BTreeMap::new(), young_bytes: 0, old: BTreeMap::new() }))
    }

    pub fn get(&self, key: &Hash) -> Option<Arc<V>> {
        let mut generations = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((value, _)) = generations.young.get(key) {
            return Some(value.clone());
        }
        let (value, bytes) = generations.old.remove(key)?;
        drop(generations);
        Some(self.insert(*key, value, bytes))
    }

    pub fn insert(&self, key: Hash, value: Arc<V>, bytes: usize) -> Arc<V> {
        let generations = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if generations.young_bytes > GENERATION_BYTES {
            (generations.old, generations.young_bytes) = (std::mem::take(&mut generations.young), 0);
        }
        generations.young_bytes += bytes + ENTRY_BYTES;
        generations.young.insert(key, (value.clone(), bytes));
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_stays_only_while_it_is_used() {
        let memo = Memo::new();
        for number in 0..=9 {
            memo.insert([number; 32], Arc::new(number), GENERATION_BYTES / 3);
            assert_eq!(memo.get(&[0; 32]).as_deref(), Some(&0));
        }
        assert_eq!([1, 9].map(|number| memo.get(&[number; 32]).is_some()), [false, true]);
    }
}
