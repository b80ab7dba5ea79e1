//! The hours of a cycle, and a reservation's budget for each of them.

use ethnum::I256;
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::money::{Quantity, RATE_SCALE, SCALE};
use reckoner_core::base::time::{HOUR, Period, Timestamp};
use reckoner_core::base::wide::{Rounding, divide, power_of_ten};

use super::reservation::Reservation;

/// Hours of a cycle, counted from 0. The longest cycle has 744.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct HourSet([u64; 12]);

impl HourSet {
    pub fn contains(&self, hour: u16) -> bool {
        self.0[usize::from(hour / 64)] & 1 << (hour % 64) != 0
    }

    pub fn includes(&self, other: HourSet) -> bool {
        self.0.iter().zip(other.0).all(|(word, other)| other & !word == 0)
    }

    pub fn add(&mut self, other: HourSet) {
        self.0.iter_mut().zip(other.0).for_each(|(word, other)| *word |= other);
    }

    pub fn remove(&mut self, hour: u16) {
        self.0[usize::from(hour / 64)] &= !(1 << (hour % 64));
    }

    /// The hours that are in both sets, in order.
    pub fn shared_with(self, other: HourSet) -> impl Iterator<Item = u16> {
        (0..).zip(self.0.into_iter().zip(other.0)).flat_map(|(word, (one, other)): (u16, _)| {
            let rests = std::iter::successors(Some(one & other), |bits| Some(bits & bits.wrapping_sub(1)));
            rests.take_while(|bits| *bits != 0).map(move |bits| word * 64 + bits.trailing_zeros() as u16)
        })
    }
}

impl FromIterator<u16> for HourSet {
    fn from_iter<I: IntoIterator<Item = u16>>(hours: I) -> HourSet {
        let mut set = HourSet::default();
        hours.into_iter().for_each(|hour| set.0[usize::from(hour / 64)] |= 1 << (hour % 64));
        set
    }
}

/// The local hours of a cycle, each with its real length. A clock change doubles one hour, or skips it.
pub(super) struct Clock(Vec<(Period, i64)>);

impl Clock {
    pub fn new(calendar: &Calendar, cycle: &Period) -> Clock {
        let hour = |from| Period { from: Timestamp(from), until: Timestamp(from + HOUR) };
        let length = |hour: Period| calendar.instant(hour.until).0 - calendar.instant(hour.from).0;
        Clock((cycle.from.0..cycle.until.0).step_by(HOUR as usize).map(hour).map(|hour| (hour, length(hour))).collect())
    }

    /// For each hour, the real nanoseconds that a reservation runs in it before a local time.
    pub fn lengths(&self, reservation: &Reservation, until: Timestamp) -> impl Iterator<Item = i64> {
        self.0.iter().map(move |(hour, length)| {
            let overlap = |time: &Period| (time.until.min(hour.until).min(until).0 - time.from.max(hour.from).0).max(0);
            let local: i64 = reservation.times.iter().map(overlap).sum();
            (i128::from(local) * i128::from(*length) / i128::from(HOUR)) as i64
        })
    }
}

/// A budget with the 30 decimals of a quantity times a rate, so that covering usage rounds nothing.
pub(super) type ExactBudget = I256;

/// The budget of a reservation for some nanoseconds.
pub(super) fn budget(reservation: &Reservation, length: i64) -> ExactBudget {
    let hourly = I256::from(reservation.terms.per_hour.0) * I256::from(reservation.seats.0);
    let hourly = hourly * I256::from(power_of_ten(RATE_SCALE - SCALE));
    if length == HOUR { hourly } else { hourly * I256::from(length) / I256::from(HOUR) }
}

/// At most 10^18 an hour, which fits.
pub(super) fn rounded(budget: ExactBudget) -> Quantity {
    Quantity(divide(budget, I256::from(power_of_ten(RATE_SCALE)), Rounding::HalfUp).as_i128())
}
