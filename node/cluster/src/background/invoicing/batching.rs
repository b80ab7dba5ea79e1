//! Divides work into log entries.

/// How many of the first sizes it takes to have `wanted` together; all where they have less.
pub fn enough(sizes: impl Iterator<Item = usize>, wanted: usize) -> usize {
    sizes.scan(0, |sum, size| Some(std::mem::replace(sum, *sum + size))).take_while(|before| *before < wanted).count()
}
