//! The room of a list, kept from one fold to the next.

/// Longer lists belong to large bills, and are freed.
pub(crate) const KEPT_MAX: usize = 512;

/// An empty list. Its values may borrow for another lifetime each time: `U` is `T` but for that.
pub(crate) struct Spare<T>(Vec<T>);

impl<T> Default for Spare<T> {
    fn default() -> Self {
        Spare(Vec::new())
    }
}

impl<T> Spare<T> {
    /// The list, with room for so many values.
    #[inline]
    pub fn take<U>(&mut self, room: usize) -> Vec<U> {
        let mut list = emptied(std::mem::take(&mut self.0));
        list.reserve_exact(room);
        list
    }

    #[inline]
    pub fn put<U>(&mut self, list: Vec<U>) {
        if list.capacity() <= KEPT_MAX {
            self.0 = emptied(list);
        }
    }
}

/// The standard library collects into the same allocation where the sizes match.
#[inline]
fn emptied<T, U>(mut list: Vec<T>) -> Vec<U> {
    const { assert!(size_of::<T>() == size_of::<U>()) };
    list.clear();
    list.into_iter().filter_map(|_| None).collect()
}
