//! Which numbers of one producer were counted in one slot, as ranges. A producer that sends in order has a single
//! range, however much it sends: refused records leave gaps, so that they can still count. Ids live in [`super::ids`].

use std::sync::Arc;

/// Ranges of one producer in one slot: 400 KB. Beyond, the older half of them becomes one range that is forgotten.
pub const RANGES_MAX: usize = 16_384;

/// Whether a record was counted before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NumberStatus {
    /// It was not.
    New,
    /// It was.
    Counted,
    /// It is too long ago to tell.
    Forgotten,
}

/// Numbers from `first` to `last` that came to a slot.
///
/// Between two numbers of a producer lie those that went to other slots. They are part of the range, for nobody sends
/// them here. An account that joins later may bring them all the same: they were refused while nobody knew it. So a
/// range says how many members the slot had when it came. Members are numbered as they join, and one with a higher
/// number was not there yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NumberRange {
    pub first: u64,
    pub last: u64,
    /// Members of the slot at the oldest part of the range.
    pub fewest: u32,
    /// The same at its newest part.
    pub most: u32,
}

impl NumberRange {
    /// Every number in it was counted, whoever's it is.
    fn exact(first: u64, last: u64) -> NumberRange {
        NumberRange { first, last, fewest: u32::MAX, most: u32::MAX }
    }

    /// Nobody knows any more which numbers in it were counted.
    fn forgotten(first: u64, last: u64) -> NumberRange {
        NumberRange { first, last, fewest: 0, most: u32::MAX }
    }

    fn is_exact(&self) -> bool {
        self.fewest == u32::MAX
    }

    fn is_forgotten(&self) -> bool {
        self.fewest == 0 && self.most == u32::MAX
    }

    fn is_alike(&self, other: &NumberRange) -> bool {
        (self.fewest, self.most) == (other.fewest, other.most)
    }

    /// Whether `next` goes on where this one ends, and says the same.
    fn joins(&self, next: &NumberRange) -> bool {
        self.last.checked_add(1) == Some(next.first) && self.is_alike(next)
    }
}

/// The numbers of one producer in one slot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Numbers {
    /// The highest range: the only one that a producer in order ever touches.
    latest: Option<NumberRange>,
    /// Those before it, ascending, neither touching nor overlapping where they say the same.
    earlier: Option<Arc<Vec<NumberRange>>>,
}

impl Numbers {
    /// The highest number that came; `None` before the first.
    pub fn last(&self) -> Option<u64> {
        self.latest.map(|range| range.last)
    }

    /// From where on a producer in order speaks for what it sends next, `first`, while the slot has so many members.
    /// `previous` is the number before it that it sent here, of which it knows what became. What lies between went
    /// elsewhere, and need not be told apart from what was counted, so that all is one range; unless somebody joined
    /// since, or what was sent last was refused.
    pub fn gap_before(&self, first: u64, previous: Option<u64>, members: u32) -> u64 {
        let goes_on = |latest: &NumberRange| {
            latest.last < first && latest.most == members && previous.is_some_and(|previous| previous <= latest.last)
        };
        self.latest.filter(goes_on).map_or(first, |latest| latest.last + 1)
    }

    /// All ranges, ascending.
    pub fn iter(&self) -> impl Iterator<Item = &NumberRange> {
        self.earlier.iter().flat_map(|earlier| earlier.iter()).chain(&self.latest)
    }

    /// How many ranges there are.
    pub fn len(&self) -> usize {
        self.earlier.as_ref().map_or(0, |earlier| earlier.len()) + usize::from(self.latest.is_some())
    }

    pub fn is_empty(&self) -> bool {
        self.latest.is_none()
    }

    fn range_of(&self, number: u64) -> Option<&NumberRange> {
        let latest = self.latest.as_ref()?;
        if number >= latest.first {
            return Some(latest).filter(|range| number <= range.last);
        }
        let earlier = self.earlier.as_ref()?;
        let after = earlier.partition_point(|range| range.first <= number);
        after.checked_sub(1).map(|at| &earlier[at]).filter(|range| number <= range.last)
    }

    /// Whether a record of `member` was counted under this number.
    pub fn seen(&self, number: u64, member: u32) -> NumberStatus {
        match self.range_of(number) {
            None => NumberStatus::New,
            Some(range) if member < range.fewest => NumberStatus::Counted,
            Some(range) if member >= range.most => NumberStatus::New,
            Some(_) => NumberStatus::Forgotten,
        }
    }

    /// The same of a record that came to another slot first, or may have: only a number that was counted by itself says
    /// anything.
    pub fn seen_by_itself(&self, number: u64) -> NumberStatus {
        match self.range_of(number) {
            Some(range) if range.is_exact() => NumberStatus::Counted,
            Some(range) if range.most == u32::MAX => NumberStatus::Forgotten,
            _ => NumberStatus::New,
        }
    }

    /// Everything from `first` to `last` that is for this slot was counted, while it had so many members.
    #[inline]
    pub fn cover(&mut self, first: u64, last: u64, members: u32) {
        let new = NumberRange { first, last, fewest: members, most: members };
        match &mut self.latest {
            Some(latest) if latest.joins(&new) => latest.last = last,
            Some(latest) if latest.last >= first => self.replace(new),
            _ => self.append(new),
        }
    }

    /// This one number was counted, whoever's it is.
    pub fn add(&mut self, number: u64) {
        let new = NumberRange::exact(number, number);
        match &mut self.latest {
            Some(latest) if latest.joins(&new) => latest.last = number,
            Some(latest) if latest.last >= number => self.replace(new),
            _ => self.append(new),
        }
    }

    fn append(&mut self, new: NumberRange) {
        if let Some(before) = self.latest.replace(new) {
            let earlier = Arc::make_mut(self.earlier.get_or_insert_default());
            earlier.push(before);
            if earlier.len() > RANGES_MAX {
                self.forget_older_half();
            }
        }
    }

    /// Puts a range in the place of what was known of its numbers. What was counted by itself stays so, and what was
    /// forgotten.
    fn replace(&mut self, new: NumberRange) {
        let mut ranges = self.earlier.take().map_or_else(Vec::new, Arc::unwrap_or_clone);
        ranges.extend(self.latest.take());

        // The new range, with those in it kept that say more or less, between what remains of those that it overlaps.
        let from = ranges.partition_point(|range| range.last < new.first);
        let until = ranges.partition_point(|range| range.first <= new.last);
        let mut parts: Vec<NumberRange> = Vec::new();
        let mut next = new.first;
        for old in &ranges[from..until] {
            if old.first < new.first {
                parts.push(NumberRange { last: new.first - 1, ..*old });
            }
            if (old.is_exact() || old.is_forgotten()) && !new.is_exact() {
                let (first, last) = (old.first.max(new.first), old.last.min(new.last));
                if next < first {
                    parts.push(NumberRange { first: next, last: first - 1, ..new });
                }
                parts.push(NumberRange { first, last, ..*old });
                next = last + 1;
            }
        }
        if next <= new.last {
            parts.push(NumberRange { first: next, ..new });
        }
        if let Some(old) = ranges[from..until].last().filter(|old| old.last > new.last) {
            parts.push(NumberRange { first: new.last + 1, ..*old });
        }

        // Neighbours that say the same become one.
        let (low, high) = (from.saturating_sub(1), (until + 1).min(ranges.len()));
        let mut joined: Vec<NumberRange> = Vec::with_capacity(parts.len() + 2);
        for part in ranges[low..from].iter().chain(&parts).chain(&ranges[until..high]) {
            match joined.last_mut() {
                Some(last) if last.joins(part) => last.last = part.last,
                _ => joined.push(*part),
            }
        }
        ranges.splice(low..high, joined);
        self.restore(ranges);
        if self.len() > RANGES_MAX {
            self.forget_older_half();
        }
    }

    /// Takes ranges as [`Numbers::iter`] gave them.
    pub fn restore(&mut self, mut ranges: Vec<NumberRange>) {
        self.latest = ranges.pop();
        self.earlier = Some(ranges).filter(|ranges| !ranges.is_empty()).map(Arc::new);
    }

    /// Makes one range of the older half, of which is known that it came, and no longer what of it.
    pub fn forget_older_half(&mut self) {
        let Some(earlier) = &mut self.earlier else { return };
        let earlier = Arc::make_mut(earlier);
        let half = earlier.len().div_ceil(2);
        let gone = NumberRange::forgotten(earlier[0].first, earlier[half - 1].last);
        earlier.splice(..half, [gone]);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_producer_in_order_has_one_range() {
        let mut numbers = Numbers::default();
        numbers.cover(1, 10, 5);
        numbers.cover(11, 500, 5);
        assert_eq!(numbers.len(), 1);
        assert_eq!(
            [0, 1, 500, 501].map(|number| numbers.seen(number, 4)),
            [NumberStatus::New, NumberStatus::Counted, NumberStatus::Counted, NumberStatus::New]
        );
        // An account that joined after them cannot have been counted under any of them.
        assert_eq!(numbers.seen(7, 5), NumberStatus::New);
        assert_eq!(numbers.seen_by_itself(7), NumberStatus::New);
    }

    #[test]
    fn refused_numbers_leave_gaps_that_fill() {
        let mut numbers = Numbers::default();
        numbers.cover(1, 4, 5);
        numbers.cover(6, 9, 5);
        assert_eq!((numbers.seen(5, 0), numbers.len()), (NumberStatus::New, 2));
        numbers.cover(5, 5, 5);
        assert_eq!((numbers.seen(5, 0), numbers.len()), (NumberStatus::Counted, 1));
    }

    #[test]
    fn the_oldest_ranges_are_forgotten_and_never_trusted() {
        let mut numbers = Numbers::default();
        for number in 0..=2 * RANGES_MAX as u64 {
            numbers.add(number * 2);
        }
        assert!(numbers.len() <= RANGES_MAX + 1, "{}", numbers.len());
        assert_eq!([0, 1, 2].map(|number| numbers.seen(number, 0)), [NumberStatus::Forgotten; 3]);
        let last = 4 * RANGES_MAX as u64;
        assert_eq!(
            [last - 2, last - 1, last].map(|number| numbers.seen(number, 0)),
            [NumberStatus::Counted, NumberStatus::New, NumberStatus::Counted]
        );
    }

    /// Ranges against a table with one row a number.
    #[test]
    fn ranges_say_what_a_table_of_numbers_says() {
        let mut random = 0x2545_f491_4f6c_dd1d_u64;
        let mut draw = |below: u64| {
            random ^= random << 13;
            random ^= random >> 7;
            random ^= random << 17;
            random % below
        };

        for _ in 0..300 {
            let mut numbers = Numbers::default();
            let mut table: BTreeMap<u64, u32> = BTreeMap::new();
            let mut members = 1;
            for _ in 0..40 {
                // The ranges and the table get the same random change.
                members += draw(3) as u32 / 2;
                let (first, length) = (draw(60), draw(12));
                if draw(3) == 0 {
                    numbers.add(first);
                    table.insert(first, u32::MAX);
                } else {
                    numbers.cover(first, first + length, members);
                    for number in first..=first + length {
                        let known = table.entry(number).or_insert(members);
                        *known = if *known == u32::MAX { u32::MAX } else { members };
                    }
                }

                // Both must give the same answer for every number and member.
                for number in 0..80 {
                    let known = table.get(&number).copied();
                    for member in 0..=members {
                        let expected = if known.is_some_and(|known| member < known) {
                            NumberStatus::Counted
                        } else {
                            NumberStatus::New
                        };
                        assert_eq!(numbers.seen(number, member), expected, "{number} of {member} in {numbers:?}");
                    }
                    let itself = if known == Some(u32::MAX) { NumberStatus::Counted } else { NumberStatus::New };
                    assert_eq!(numbers.seen_by_itself(number), itself, "{number} in {numbers:?}");
                }

                // The ranges stay sorted, disjoint and fully merged.
                let ranges: Vec<NumberRange> = numbers.iter().copied().collect();
                assert!(ranges.windows(2).all(|pair| pair[0].last < pair[1].first && !pair[0].joins(&pair[1])));
            }
        }
    }
}
