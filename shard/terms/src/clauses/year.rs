//! Ladders of a contract that go on over its years: which cycles make one year, and the balance that says how far
//! earlier cycles of it have climbed; pools of a catalogue that last such a year have balances of the same kind. What
//! climbs, and what a step is worth, is up to `tiered_rate.rs` and `volume.rs`.

use reckoner_core::base::id::{AccountId, ClauseId, PriceId};
use reckoner_core::base::time::{CycleId, Period, Timestamp, YEAR};

use crate::balance::{BalanceKey, BalanceKind};
use crate::document::scope::Per;

/// Contract years of one clause: each is a balance that a hierarchy may have to keep.
pub const YEARS_MAX: u32 = 20;

/// A ladder that begins anew with each contract year.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Yearly {
    /// First cycle of the first contract year.
    pub starts: CycleId,
    pub of: AnnualMeasure,
}

/// What climbs a ladder. A balance of units has the decimals of an amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnnualMeasure {
    Units,
    Spend,
}

/// First cycle of the year that a cycle is in, where years count from `starts`; `None` before the first.
pub fn year_of(starts: CycleId, cycle: CycleId) -> Option<CycleId> {
    let since = cycle.ordinal().checked_sub(starts.ordinal())?;
    CycleId::from_ordinal(cycle.ordinal() - since % YEAR)
}

/// Whether a year that begins with a cycle ends with another.
pub fn ends_year(begins: CycleId, cycle: CycleId) -> bool {
    cycle.ordinal() - begins.ordinal() == YEAR - 1
}

/// The year that a cycle is in, for pools of prices that last one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PoolYear {
    /// Its first cycle.
    pub begins: CycleId,
    /// The cycle is its last, or the contract's, and is billed for good: what the year is short of is due.
    pub settles: bool,
}

impl PoolYear {
    /// The instant at which it ends.
    pub fn ends(&self) -> Timestamp {
        CycleId::from_ordinal(self.begins.ordinal() + YEAR).map_or(Timestamp::END, CycleId::start)
    }

    /// All its cycles.
    pub fn cycles(&self) -> impl Iterator<Item = CycleId> {
        let begins = self.begins.ordinal();
        (begins..begins + YEAR).filter_map(CycleId::from_ordinal)
    }
}

/// The balance of a price's pool of a contract year: of one payer, or of all together.
pub fn pool_balance(price: &PriceId, begins: CycleId, kind: BalanceKind, payer: Option<&AccountId>) -> BalanceKey {
    BalanceKey::new(kind, price.as_str()).in_year(begins).of_payer(payer)
}

/// The balance of what a cycle was charged for a price's pool of the year, of one payer.
pub fn billed_balance(price: &PriceId, cycle: CycleId, year: &PoolYear, payer: &AccountId) -> BalanceKey {
    let period = Some(Period { from: cycle.start(), until: year.ends() });
    BalanceKey { period, payer: Some(payer.clone()), ..BalanceKey::new(BalanceKind::PoolBilled, price.as_str()) }
}

impl Yearly {
    /// First cycle of the contract year that a cycle is in; `None` before the first year.
    pub fn begins(&self, cycle: CycleId) -> Option<CycleId> {
        year_of(self.starts, cycle)
    }

    /// First cycle after the last year; `None` beyond the calendar.
    pub fn end(&self) -> Option<CycleId> {
        CycleId::from_ordinal(self.starts.ordinal() + YEARS_MAX * YEAR)
    }

    /// The balance of what climbed in the contract year that begins with a cycle: of one payer, or of all together.
    pub fn balance(&self, clause: &ClauseId, begins: CycleId, payer: Option<&AccountId>) -> BalanceKey {
        let kind = match self.of {
            AnnualMeasure::Units => BalanceKind::Units,
            AnnualMeasure::Spend => BalanceKind::Spend,
        };
        BalanceKey::new(kind, clause.as_str()).in_year(begins).of_payer(payer)
    }

    /// All balances that a clause may use until a cycle.
    pub fn balances(
        &self,
        clause: &ClauseId,
        per: Per,
        payers: &[AccountId],
        until: Option<CycleId>,
    ) -> impl Iterator<Item = BalanceKey> {
        let years = (0..YEARS_MAX).filter_map(|year| CycleId::from_ordinal(self.starts.ordinal() + year * YEAR));
        let years = years.take_while(move |begins| until.is_none_or(|until| *begins < until));
        let shared = (per == Per::Customer).then_some(None);
        let own = payers.iter().filter(move |_| per == Per::Payer).map(Some);
        let owners = shared.into_iter().chain(own);
        years.flat_map(move |begins| owners.clone().map(move |payer| self.balance(clause, begins, payer)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_year_is_twelve_cycles() {
        fn check(cycle: &str, expected: Option<&str>) {
            let yearly = Yearly { starts: "2024-09".parse().unwrap(), of: AnnualMeasure::Units };
            let begins = yearly.begins(cycle.parse().unwrap());
            assert_eq!(begins.map(|begins| begins.to_string()).as_deref(), expected, "{cycle}");
        }
        check("2024-08", None);
        check("2024-09", Some("2024-09"));
        check("2025-08", Some("2024-09"));
        check("2025-09", Some("2025-09"));
        check("2030-01", Some("2029-09"));
    }
}
