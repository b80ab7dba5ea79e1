//! The progress of the work that a customer's calendar causes.

use reckoner_core::base::time::CycleId;

/// What was done automatically so far, so that the next leader does nothing twice and leaves nothing out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScheduleProgress {
    /// Of the open cycle: the latest day whose interim bills were made; 0 before the first.
    pub day: u8,
    /// The last look for purchases: number of the contract version, and the day since 1970.
    pub purchases: Option<(u32, i64)>,
    /// The latest cycle that was searched for shortfalls.
    pub shortfall: Option<CycleId>,
    /// The day since 1970 up to which subscription events were raised, if more are to come.
    pub events_until: Option<i32>,
    /// A sign-up or a call has started a subscription, so renewals raise events even on terms that allow a bulk close.
    pub reports_renewals: bool,
    /// The day since 1970 up to which the expiry of credits and prepayments was reported.
    pub expiries_until: Option<i32>,
}
