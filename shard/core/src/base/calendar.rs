//! A customer's calendar: its time zone, and the day of the month on which its cycles begin
//! (docs/pricing/rules/time.md).
//!
//! Everything that is billed lives in *local time*: what the customer's clock shows, kept in a [`Timestamp`] as if it
//! were UTC. Records and stamps are translated where they come in, so a date in a document is the customer's day.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use serde::{Deserialize, Serialize};

use super::packed::{Pack as _, Unpacker};
use super::time::{CycleId, DAY, HOUR, MINUTE, Period, Timestamp, first_of};

/// Changes of a zone's clocks: two a year for centuries.
pub const ZONE_OFFSETS_MAX: usize = 1_000;

/// The offsets that are in use on earth.
const OFFSETS: std::ops::RangeInclusive<i64> = -12 * HOUR..=14 * HOUR;

/// Two changes of a clock lie at least so far apart, so that the hours which they repeat cannot overlap.
const CHANGES_APART_MIN: i64 = 3 * DAY;

/// The UTC offset of a time zone from a given time until the next entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ZoneOffsetDocument {
    /// The time at which the offset takes effect, such as `2026-03-29T01:00:00Z`.
    pub from: Timestamp,
    /// The offset from UTC, such as `+02:00` or `+05:30`. Positive offsets are east of UTC.
    pub offset: String,
}

/// Reads `Z` or `+05:30` as nanoseconds to the east of UTC.
pub fn read_offset(text: &str) -> Option<i64> {
    let (sign, hours, minutes) = match *text.as_bytes() {
        [b'Z'] => return Some(0),
        [sign @ (b'+' | b'-'), a, b, b':', c, d] => (if sign == b'+' { 1 } else { -1 }, [a, b], [c, d]),
        _ => return None,
    };
    let number = |digits: [u8; 2]| {
        digits.iter().try_fold(0, |sum, digit| digit.is_ascii_digit().then(|| sum * 10 + i64::from(digit - b'0')))
    };
    let (hours, minutes) = (number(hours)?, number(minutes).filter(|minutes| *minutes < 60)?);
    Some(sign * (hours * HOUR + minutes * MINUTE)).filter(|offset| OFFSETS.contains(offset))
}

/// The default is UTC with calendar months, and takes no memory of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Calendar(Option<Arc<Rules>>);

/// The default, for those who lend one.
pub static UTC: Calendar = Calendar(None);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Rules {
    day: u8,
    zone: Arc<Zone>,
}

#[derive(Debug, PartialEq, Eq)]
struct Zone {
    name: Option<String>,
    listed: Vec<ZoneOffsetDocument>,
    /// Never empty, oldest first. The first holds from ever on.
    offsets: Vec<(Timestamp, i64)>,
    /// The name and the listed offsets in a few hundred bytes. Empty without a name.
    packed: Arc<[u8]>,
}

/// The zones in use, by their packed form. A table takes several times the memory of a customer, so it is shared.
static ZONES: Mutex<BTreeMap<Arc<[u8]>, Weak<Zone>>> = Mutex::new(BTreeMap::new());

impl Zone {
    fn find(packed: &[u8]) -> Option<Arc<Zone>> {
        ZONES.lock().unwrap_or_else(PoisonError::into_inner).get(packed)?.upgrade()
    }

    fn shared(name: Option<&str>, listed: &[ZoneOffsetDocument], offsets: Vec<(Timestamp, i64)>) -> Arc<Zone> {
        let (mut packed, mut previous) = (Vec::new(), 0);
        name.inspect(|name| packed.bytes(name.as_bytes()));
        for (position, ZoneOffsetDocument { from, offset }) in listed.iter().enumerate() {
            let minutes = from.0 / MINUTE;
            packed.signed((minutes - std::mem::replace(&mut previous, minutes)).into());
            packed.signed((from.0 % MINUTE).into());
            // Summer and winter time alternate.
            let repeats = position >= 2 && listed[position - 2].offset == *offset;
            packed.bytes(if repeats { &[] } else { offset.as_bytes() });
        }
        Zone::find(&packed).unwrap_or_else(|| {
            let (name, listed) = (name.map(str::to_owned), listed.into());
            let zone = Arc::new(Zone { name, listed, offsets, packed: packed.into() });
            let mut zones = ZONES.lock().unwrap_or_else(PoisonError::into_inner);
            if zones.len().is_power_of_two() {
                zones.retain(|_, zone| zone.strong_count() > 0);
            }
            zones.insert(zone.packed.clone(), Arc::downgrade(&zone));
            zone
        })
    }
}

impl Calendar {
    /// `zone` is an offset, or a name whose offsets are `listed`.
    ///
    /// # Errors
    /// What is wrong, in words.
    pub fn new(day: Option<u8>, zone: Option<&str>, listed: &[ZoneOffsetDocument]) -> Result<Calendar, String> {
        let day = day.unwrap_or(1);
        if !(1..=31).contains(&day) {
            return Err(format!("no month has a day {day}"));
        }
        let offsets = match (zone, zone.and_then(read_offset), listed.len()) {
            (None, _, 0) if day == 1 => return Ok(Calendar::default()),
            (None, _, 0) => vec![(Timestamp::FIRST, 0)],
            (_, Some(offset), 0) => vec![(Timestamp::FIRST, offset)],
            (Some(name), None, 0) => return Err(format!("time zone '{name:.64}' is not recognised")),
            (Some(name), None, ..=ZONE_OFFSETS_MAX) if name.len() <= 64 => read_offsets(listed)?,
            _ => {
                return Err(format!(
                    "`offsets` can have at most {ZONE_OFFSETS_MAX} entries, and requires `zone` to be a time zone name \
                     of at most 64 bytes"
                ));
            }
        };
        Ok(Calendar(Some(Arc::new(Rules { day, zone: Zone::shared(zone, listed, offsets) }))))
    }

    /// The stored form of its time zone.
    pub fn packed_zone(&self) -> &[u8] {
        self.0.as_ref().map_or(&[], |rules| &rules.zone.packed)
    }

    pub fn from_packed_zone(day: u8, packed: &[u8]) -> Result<Calendar, String> {
        if packed.is_empty() {
            return Calendar::new(Some(day), None, &[]);
        }
        if let Some(zone) = Zone::find(packed).filter(|_| (1..=31).contains(&day)) {
            return Ok(Calendar(Some(Arc::new(Rules { day, zone }))));
        }
        let (mut rest, mut minutes, mut listed) = (Unpacker(packed), 0_i128, Vec::<ZoneOffsetDocument>::new());
        let name = rest.text()?;
        while !rest.is_empty() {
            minutes = minutes.saturating_add(rest.signed()?);
            let from = i64::try_from(minutes.saturating_mul(MINUTE.into()).saturating_add(rest.signed()?));
            let from = from.ok().map(Timestamp).filter(|at| is_bounded(*at)).ok_or("a time zone is damaged")?;
            let offset = match (rest.text()?, &listed[..]) {
                ("", [.., repeated, _]) => repeated.offset.clone(),
                (offset, _) => offset.to_owned(),
            };
            listed.push(ZoneOffsetDocument { from, offset });
        }
        Calendar::new(Some(day), Some(name), &listed)
    }

    /// The same zone with another billing day.
    pub fn with_day(&self, day: u8) -> Result<Calendar, String> {
        Calendar::from_packed_zone(day, self.packed_zone())
    }

    /// Whether its cycles are the months of UTC.
    pub fn is_default(&self) -> bool {
        self.0.is_none()
    }

    /// The day on which cycles begin, 1 to 31. A shorter month takes its last day.
    pub fn day(&self) -> u8 {
        self.0.as_ref().map_or(1, |rules| rules.day)
    }

    /// The zone as its document names it.
    pub fn zone(&self) -> Option<&str> {
        self.0.as_ref()?.zone.name.as_deref()
    }

    /// The offsets as its document lists them.
    pub fn listed(&self) -> &[ZoneOffsetDocument] {
        self.0.as_ref().map_or(&[], |rules| &rules.zone.listed)
    }

    /// Whether both tell the same time before an instant.
    pub fn agrees_until(&self, other: &Calendar, until: Timestamp) -> bool {
        let before = |own: &Calendar| own.listed().partition_point(|change| change.from < until);
        (self.day(), self.zone()) == (other.day(), other.zone())
            && self.listed()[..before(self)] == other.listed()[..before(other)]
    }

    /// The local time of an instant. It never runs backwards: an hour that comes twice passes once, at half speed.
    pub fn local(&self, at: Timestamp) -> Timestamp {
        let Some(rules) = self.0.as_ref().filter(|_| is_bounded(at)) else { return at };
        let next = rules.zone.offsets.partition_point(|(from, _)| *from <= at).max(1);
        for pair in rules.zone.offsets[next.saturating_sub(2)..].windows(2).take(2) {
            let ((_, before), (change, after)) = (pair[0], pair[1]);
            let begin = change.0 - (before - after);
            if (begin..change.0 + (before - after)).contains(&at.0) {
                return Timestamp(begin + before + (at.0 - begin) / 2);
            }
        }
        Timestamp(at.0 + rules.zone.offsets[next - 1].1)
    }

    /// The first instant at which the clock shows a local time, or has passed it.
    pub fn instant(&self, local: Timestamp) -> Timestamp {
        if self.is_default() || !is_bounded(local) {
            return local;
        }
        let guess = Timestamp(local.0 - (self.local(local).0 - local.0));
        if self.local(guess) == local && self.local(Timestamp(guess.0 - 1)) < local {
            return guess;
        }
        let (mut low, mut high) = (local.0 - DAY, local.0 + DAY);
        while low < high {
            let middle = low + (high - low) / 2;
            if self.local(Timestamp(middle)) < local { low = middle + 1 } else { high = middle }
        }
        Timestamp(low)
    }

    /// A time in a document as local time: a date is the customer's day, and anything else is an instant.
    pub fn written(&self, at: Timestamp) -> Timestamp {
        if at.0 % DAY == 0 { at } else { self.local(at) }
    }

    /// The local hour that holds a time in a document.
    pub fn written_hour(&self, at: Timestamp) -> Timestamp {
        Timestamp(self.written(at).0.div_euclid(HOUR) * HOUR)
    }

    /// A local time as a document has it: the inverse of [`Calendar::written`].
    pub fn to_written(&self, local: Timestamp) -> Timestamp {
        if local.0 % DAY == 0 { local } else { self.instant(local).unlike_a_date() }
    }

    /// The local time at which a cycle begins. It bears the name of the month in which it does.
    pub fn start(&self, cycle: CycleId) -> Timestamp {
        day_of_month(cycle.ordinal() as i32, self.day())
    }

    /// A cycle in local time.
    pub fn period(&self, cycle: CycleId) -> Period {
        let until = if cycle == CycleId::LAST { Timestamp::END } else { self.start(cycle.next()) };
        Period { from: self.start(cycle), until }
    }

    /// A cycle between its instants.
    pub fn instants(&self, cycle: CycleId) -> Period {
        let Period { from, until } = self.period(cycle);
        Period { from: self.instant(from), until: self.instant(until) }
    }

    /// The cycle that holds a local time.
    pub fn cycle_of(&self, local: Timestamp) -> CycleId {
        let month = local.cycle();
        if self.day() > 1 && local < self.start(month) { month.previous() } else { month }
    }

    /// The cycle that holds an instant.
    pub fn cycle_at(&self, at: Timestamp) -> CycleId {
        self.cycle_of(self.local(at))
    }
}

/// A day of a month that is counted from year 0, or that month's last. Years far beyond those that are kept are cut.
pub fn day_of_month(month: i32, day: u8) -> Timestamp {
    let month = month.clamp(1_800 * 12, 2_250 * 12);
    let first = |month: i32| first_of((month / 12) as i16, (month % 12 + 1) as u8).0;
    let at = first(month) + i64::from(day - 1) * DAY;
    Timestamp(if day <= 28 { at } else { at.min(first(month + 1) - DAY) })
}

/// False of the ends of periods that have none, which stay as they are.
fn is_bounded(at: Timestamp) -> bool {
    (Timestamp::FIRST.0 - 2 * DAY..=Timestamp::END.0 + 2 * DAY).contains(&at.0)
}

fn read_offsets(listed: &[ZoneOffsetDocument]) -> Result<Vec<(Timestamp, i64)>, String> {
    if let Some(pair) = listed[1..].windows(2).find(|pair| pair[1].from.0 - pair[0].from.0 < CHANGES_APART_MIN) {
        return Err(format!(
            "the time zone's UTC offset changes at {}, less than three days after the previous change at {}",
            pair[1].from, pair[0].from
        ));
    }
    if !listed.is_sorted_by_key(|own| own.from) {
        return Err("the offsets are not in chronological order".to_owned());
    }
    let read = |own: &ZoneOffsetDocument| {
        let offset =
            read_offset(&own.offset).ok_or_else(|| format!("'{:.20}' is not a valid UTC offset", own.offset))?;
        Ok((own.from, offset))
    };
    listed.iter().map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    fn berlin(day: u8) -> Calendar {
        let changes =
            [("2026-01-01", "+01:00"), ("2026-03-29T01:00:00Z", "+02:00"), ("2026-10-25T01:00:00Z", "+01:00")];
        let listed = changes.map(|(from, offset)| ZoneOffsetDocument { from: at(from), offset: offset.to_owned() });
        Calendar::new(Some(day), Some("Europe/Berlin"), &listed).unwrap()
    }

    #[test]
    fn local_time_never_runs_backwards() {
        let check = |instant: &str, local: &str| assert_eq!(berlin(1).local(at(instant)), at(local), "{instant}");
        check("2026-03-29T00:59:00Z", "2026-03-29T01:59:00Z");
        check("2026-03-29T01:00:00Z", "2026-03-29T03:00:00Z");
        check("2026-10-25T00:00:00Z", "2026-10-25T02:00:00Z");
        check("2026-10-25T00:50:00Z", "2026-10-25T02:25:00Z");
        check("2026-10-25T01:10:00Z", "2026-10-25T02:35:00Z");
        check("2026-10-25T02:00:00Z", "2026-10-25T03:00:00Z");
    }

    #[test]
    fn cycles_begin_on_their_day_or_on_the_last_of_a_shorter_month() {
        let check = |day: u8, cycle: &str, from: &str, until: &str| {
            let (calendar, cycle) = (berlin(day), cycle.parse().unwrap());
            assert_eq!(calendar.instants(cycle), Period { from: at(from), until: at(until) });
            assert_eq!(calendar.cycle_at(at(from)), cycle);
            assert_eq!(calendar.cycle_at(Timestamp(at(from).0 - 1)), cycle.previous());
        };
        check(1, "2026-03", "2026-02-28T23:00:00Z", "2026-03-31T22:00:00Z");
        check(31, "2026-01", "2026-01-30T23:00:00Z", "2026-02-27T23:00:00Z");
        check(31, "2026-02", "2026-02-27T23:00:00Z", "2026-03-30T22:00:00Z");
    }

    #[test]
    fn a_packed_zone_comes_back_after_its_last_use() {
        let changes =
            [("2026-01-01", "Z"), ("2026-03-29T01:00:01Z", "+01:00"), ("2026-10-25", "Z"), ("2027-03-01", "+00:00")];
        let listed = changes.map(|(from, offset)| ZoneOffsetDocument { from: at(from), offset: offset.to_owned() });
        let packed = Calendar::new(None, Some("Test/Packed"), &listed).unwrap().packed_zone().to_vec();
        assert!(Zone::find(&packed).is_none());
        let read = Calendar::from_packed_zone(9, &packed).unwrap();
        assert_eq!((read.day(), read.zone(), read.listed()), (9, Some("Test/Packed"), &listed[..]));
        assert!(Calendar::from_packed_zone(9, &packed[..packed.len() - 1]).is_err());
        assert!(read.with_day(32).is_err());
    }

    #[test]
    fn offsets_are_read() {
        assert_eq!(read_offset("+05:45"), Some(5 * HOUR + 45 * MINUTE));
        assert_eq!(read_offset("-03:30"), Some(-3 * HOUR - 30 * MINUTE));
        assert_eq!(["+5:30", "+15:00", "+01:60", "", "+0é:0"].map(read_offset), [None; 5]);
    }
}
