//! A spend commitment by contract year: the year of a cycle, the spend that counts, and the terms that move amounts
//! between years (docs/pricing/rules/commitments.md).

use std::collections::BTreeMap;

use reckoner_core::base::id::{AccountId, ClauseId};
use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::time::{CycleId, YEAR};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::scope::Scope;

use super::floor::Floor;
use crate::balance::{BalanceKey, BalanceKind};
use crate::document::commitment::OnEnd;
use crate::document::scope::PercentBase;

/// A percentage over services bound to a spend commitment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commitment {
    /// The discount of each year, from 0 to 1.
    pub shares: Vec<Rate>,
    pub base: PercentBase,
    pub on_end: OnEnd,
    /// First cycle of the first contract year.
    pub starts: CycleId,
    /// The committed amount of each year.
    pub years: Vec<Money>,
    pub marketplace: Option<Scope>,
    /// 0 to 1, of the year's amount.
    pub marketplace_share: Rate,
    pub credits_reduce: bool,
    pub counts_fees: bool,
    /// The share of a year's amount that can move into the next year.
    pub rollover: Rate,
    pub carries_surplus: bool,
    /// The commitment whose unspent year this one takes over.
    pub replaces: Option<ClauseId>,
    /// Whose bill has the shortfall.
    pub payer: Option<AccountId>,
    /// The shortfall is a bill of its own.
    pub own_bill: bool,
}

/// A contract year that a cycle is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Year {
    /// Its first cycle.
    pub begins: CycleId,
    pub amount: Money,
    /// Its discount.
    pub share: Rate,
    /// The cycle is its last.
    pub closes: bool,
}

/// The spend of a contract year, and the amount that was carried into it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct YearSpend {
    pub direct: Money,
    /// Before its cap.
    pub marketplace: Money,
    pub carried_in: Money,
}

impl YearSpend {
    /// The amounts that some `balances` have for the year that `begins` with a cycle.
    pub fn posted(clause: &ClauseId, begins: CycleId, balances: &BTreeMap<BalanceKey, Money>) -> YearSpend {
        let [direct, marketplace, carried_in] =
            [BalanceKind::Retired, BalanceKind::Marketplace, BalanceKind::CarriedOver].map(|kind| {
                balances.get(&BalanceKey::new(kind, clause.as_str()).in_year(begins)).copied().unwrap_or_default()
            });
        YearSpend { direct, marketplace, carried_in }
    }

    pub fn add(&mut self, direct: Money, marketplace: Money) {
        self.direct = Money(self.direct.0.saturating_add(direct.0));
        self.marketplace = Money(self.marketplace.0.saturating_add(marketplace.0));
    }
}

/// The balance of the amount that is carried into the year that `begins` with a cycle.
pub fn carried_into(clause: &ClauseId, begins: CycleId) -> BalanceKey {
    BalanceKey::new(BalanceKind::CarriedOver, clause.as_str()).in_year(begins)
}

impl Commitment {
    /// The contract year of a cycle, where anything is committed in it.
    pub fn year_of(&self, cycle: CycleId) -> Option<Year> {
        let since = cycle.ordinal().checked_sub(self.starts.ordinal())?;
        let number = (since / YEAR) as usize;
        let (amount, share) = (*self.years.get(number)?, *self.shares.get(number)?);
        let begins = CycleId::from_ordinal(cycle.ordinal() - since % YEAR)?;
        Some(Year { begins, amount, share, closes: since % YEAR == YEAR - 1 })
    }

    fn year_after(&self, year: &Year) -> Option<Year> {
        self.year_of(CycleId::from_ordinal(year.begins.ordinal() + YEAR)?)
    }

    /// The later years that are due if the commitment ends in or with a `year`.
    pub fn years_due_at_end(&self, year: &Year) -> impl Iterator<Item = Year> {
        std::iter::successors(self.year_after(year).filter(|_| self.on_end == OnEnd::Term), |year| {
            self.year_after(year)
        })
    }

    /// Whether its terms move amounts between years.
    pub fn carries(&self) -> bool {
        !self.rollover.is_zero() || self.carries_surplus || self.replaces.is_some()
    }

    /// A year that ends with `cycle`, before its time.
    pub fn cut_short(&self, year: Year, cycle: CycleId) -> Option<Year> {
        let cycles = i128::from(cycle.ordinal() - year.begins.ordinal() + 1);
        let part = |amount: Money| multiply_divide(amount.0, cycles, i128::from(YEAR), Rounding::HalfUp).map(Money);
        let amount = if self.on_end == OnEnd::Elapsed { part(year.amount)? } else { year.amount };
        Some(Year { amount, closes: true, ..year })
    }

    /// The most marketplace spend that counts in a year. `None` on overflow.
    pub fn marketplace_cap(&self, year: &Year) -> Option<Money> {
        year.amount.share(self.marketplace_share)
    }

    /// `None` on overflow.
    pub fn counted(&self, year: &Year, spend: &YearSpend) -> Option<Money> {
        spend.direct.checked_add(spend.marketplace.min(self.marketplace_cap(year)?).max(Money::ZERO))
    }

    /// A year as a floor. The last year carries nothing out. `None` on overflow.
    pub fn floor(&self, year: &Year, spend: &YearSpend) -> Option<Floor> {
        let has_next = self.year_after(year).is_some();
        Some(Floor {
            target: year.amount,
            carried_in: spend.carried_in,
            counted: self.counted(year, spend)?,
            rollover: if has_next { year.amount.share(self.rollover)? } else { Money::ZERO },
            carries_surplus: has_next && self.carries_surplus,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commitment() -> Commitment {
        Commitment {
            shares: vec![Rate::ZERO; 2],
            base: PercentBase::Remaining,
            on_end: OnEnd::Year,
            starts: "2024-09".parse().unwrap(),
            years: vec!["1000".parse().unwrap(), "2000".parse().unwrap()],
            marketplace: None,
            marketplace_share: "0.25".parse().unwrap(),
            credits_reduce: false,
            counts_fees: true,
            rollover: Rate::ZERO,
            carries_surplus: false,
            replaces: None,
            payer: None,
            own_bill: false,
        }
    }

    #[test]
    fn years_of_twelve_cycles() {
        fn check(cycle: &str, expected: Option<(&str, &str, bool)>) {
            let year = commitment().year_of(cycle.parse().unwrap());
            let found = year.map(|year| (year.begins.to_string(), year.amount.to_string(), year.closes));
            let expected = expected.map(|(begins, amount, closes)| (begins.to_owned(), amount.to_owned(), closes));
            assert_eq!(found, expected, "{cycle}");
        }
        check("2024-08", None);
        check("2024-09", Some(("2024-09", "1000", false)));
        check("2025-08", Some(("2024-09", "1000", true)));
        check("2025-09", Some(("2025-09", "2000", false)));
        check("2026-08", Some(("2025-09", "2000", true)));
        check("2026-09", None);
    }

    #[test]
    fn a_year_may_end_early() {
        fn check(prorate: bool, cycle: &str, expected: &str) {
            let commitment = Commitment { on_end: if prorate { OnEnd::Elapsed } else { OnEnd::Year }, ..commitment() };
            let cycle = cycle.parse().unwrap();
            let year = commitment.cut_short(commitment.year_of(cycle).unwrap(), cycle).unwrap();
            assert_eq!((year.amount.to_string().as_str(), year.closes), (expected, true), "{cycle}");
        }
        check(false, "2024-11", "1000");
        check(true, "2024-11", "250");
        check(true, "2025-08", "1000");
        // 2000 x 7 / 12.
        check(true, "2026-03", "1166.666666666667");
    }

    #[test]
    fn the_marketplace_counts_up_to_its_share() {
        fn check(retired: &str, marketplace: &str, expected: &str) {
            let commitment = commitment();
            let year = commitment.year_of("2025-08".parse().unwrap()).unwrap();
            let (direct, spent) = (retired.parse().unwrap(), marketplace.parse().unwrap());
            let floor = commitment.floor(&year, &YearSpend { direct, marketplace: spent, carried_in: Money::ZERO });
            assert_eq!(floor.unwrap().true_up().to_string(), expected, "{retired} {marketplace}");
        }
        check("600", "0", "400");
        check("600", "200", "200");
        // A quarter of 1,000.
        check("600", "300", "150");
        check("1000.01", "0", "0");
    }
}
