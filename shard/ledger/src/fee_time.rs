//! Spreads a fee over the months that it pays for.

use reckoner_core::base::time::{CycleId, Period};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_rating::body::bill::{Line, Source};

/// The weight of a whole month when a fee is spread.
const MONTH_WEIGHT: i128 = 1 << 40;

/// The time that a line of a recurring fee pays for, within the fee's billing period.
#[derive(Clone, Copy, Debug)]
pub struct FeeTime {
    pub part: Period,
    pub whole: Period,
}

impl FeeTime {
    pub fn of_period(period: Period) -> FeeTime {
        FeeTime { part: period, whole: period }
    }

    pub fn of_line(line: &Line) -> Option<FeeTime> {
        match line.source {
            Source::Fee { part, of, .. } if part.from < part.until => {
                Some(FeeTime { part, whole: Period { from: of.from.min(part.from), until: of.until.max(part.until) } })
            }
            _ => None,
        }
    }

    /// A prorated amount, scaled up to its billing period.
    pub fn whole_fee(self, amount: i128) -> i128 {
        let length = |period: Period| i128::from(period.until.0) - i128::from(period.from.0);
        multiply_divide(amount, length(self.whole), length(self.part), Rounding::HalfUp).unwrap_or_default()
    }

    /// Each whole month gets the same share of the whole fee, whatever its number of days. The credit for unused time
    /// therefore cancels the charge in each month that it covers.
    pub fn monthly_shares(self, amount: i128) -> impl Iterator<Item = (CycleId, i128)> {
        let (fee, all_weights) =
            (self.whole_fee(amount), month_weights(self.whole).map(|(_, weight)| weight).sum::<i128>());
        let share =
            move |weight| multiply_divide(fee, weight, all_weights.max(1), Rounding::HalfUp).unwrap_or_default();
        month_weights(self.part).map(move |(month, weight)| (month, share(weight)))
    }
}

/// The months that a period touches, each with the share of it that the period covers.
fn month_weights(period: Period) -> impl Iterator<Item = (CycleId, i128)> {
    let months =
        std::iter::successors(Some(period.from.cycle()), |month| Some(month.next()).filter(|next| next > month));
    months.take_while(move |month| month.start() < period.until).map(move |month| {
        let covered = period.until.min(month.end()).0 - period.from.max(month.start()).0;
        (month, i128::from(covered) * MONTH_WEIGHT / i128::from(month.end().0 - month.start().0))
    })
}
