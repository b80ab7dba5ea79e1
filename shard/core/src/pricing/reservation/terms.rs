//! The compiled reservation of a plan.

use super::document::ReservationCategory;
use crate::base::money::{Quantity, Rate};
use crate::pricing::scope::{Scope, Subject};

/// The `reservation` of one version of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReservationTerms {
    pub category: ReservationCategory,
    /// The budget of one seat, in money or in normalised units.
    pub per_hour: Quantity,
    pub priority: u32,
    /// Each rate is above zero.
    pub covers: Vec<(Scope, Rate)>,
}

impl ReservationTerms {
    /// The part of the budget that one unit of some usage takes. `None` if the usage is not covered.
    pub fn rate_of(&self, subject: &Subject<'_>) -> Option<Rate> {
        self.covers.iter().find(|(scope, _)| !subject.has_seller && scope.matches(subject)).map(|(_, rate)| *rate)
    }
}
