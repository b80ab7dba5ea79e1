//! A bounded memo for what many plain bills have in common. It only saves time: a value is a function of its key, so
//! no bill depends on what was remembered.

use foldhash::fast::FixedState;
use hashbrown::HashMap;

/// Numbers in all keys of a memo. A value grows with its key, so these are some 3,500 layouts of 30 lines in 12 MB.
const KEY_NUMBERS_MAX: usize = 1 << 18;

/// Values of a memo, however short their keys are: a layout takes 2 kB at least.
const VALUES_MAX: usize = 4_096;

/// Values by lists of numbers. A full memo keeps what it has, since frequent keys come early.
#[derive(Default)]
pub(super) struct Memo<T> {
    /// Positions in `values`. Looked up, never iterated.
    positions: HashMap<Box<[u32]>, usize, FixedState>,
    values: Vec<T>,
    key_numbers: usize,
    /// Of the latest call; kept for their memory.
    key: Vec<u32>,
    latest: T,
}

impl<T: Clone> Memo<T> {
    /// The value of the key that `name` writes. Where it is unknown, `make` has to overwrite all of an earlier value.
    pub fn get(&mut self, name: impl FnOnce(&mut Vec<u32>), make: impl FnOnce(&mut T)) -> &T {
        self.key.clear();
        name(&mut self.key);
        if let Some(at) = self.positions.get(self.key.as_slice()) {
            return &self.values[*at];
        }

        make(&mut self.latest);
        if self.key_numbers + self.key.len() <= KEY_NUMBERS_MAX && self.values.len() < VALUES_MAX {
            self.key_numbers += self.key.len();
            self.values.push(self.latest.clone());
            self.positions.insert(self.key.as_slice().into(), self.values.len() - 1);
        }
        &self.latest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_memo_still_answers_and_grows_no_further() {
        let (mut memo, mut made) = (Memo::default(), Vec::new());
        for number in [1, 2, 3, 1, 4, 3, 2] {
            let make = |value: &mut u32| {
                made.push(number);
                *value = 10 * number;
            };
            assert_eq!(*memo.get(|key| key.resize(KEY_NUMBERS_MAX / 2, number), make), 10 * number);
        }
        assert_eq!(made, [1, 2, 3, 4, 3]);
    }
}
