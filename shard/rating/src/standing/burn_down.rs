//! The progress of a commitment's running contract year, and a forecast of its end (docs/pricing/burn-down.md).

use std::collections::BTreeMap;

use reckoner_core::base::id::{ClauseId, Currency};
use reckoner_core::base::money::{Money, SCALE, checked_sum};
use reckoner_core::base::time::{CycleId, DAY, Period, Timestamp, YEAR};
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::clauses::commitment::{Commitment, Year, YearSpend};
use reckoner_terms::clauses::floor::Floor;
use reckoner_terms::contract::{Clause, Contract, Mechanism};

use crate::body::bill::{BillBody, drawn};
use crate::clauses::derived::overflow;
use crate::floors::unposted::older_true_ups;
use crate::input::{FoldError, FoldInput};

/// The figures of one commitment, in the currency of the catalogue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BurnDown {
    pub clause: ClauseId,
    /// The local days of the contract year, up to a known early end.
    pub period: Period,
    /// The cycles of the period that are not over, including the running one.
    pub cycles_left: u32,
    /// The year with the spend so far.
    pub floor: Floor,
    pub direct_spend: Money,
    /// Before its cap.
    pub marketplace_spend: Money,
    pub marketplace_cap: Money,
    /// The year with the spend that is expected by its end. `None` in the first of several cycles.
    pub forecast: Option<Floor>,
    /// The direct spend that each cycle left must reach to avoid a shortfall.
    pub monthly_needed: Money,
    /// The charge for the years that a known early end cuts off.
    pub remaining_years: Money,
}

/// The reason why a contract year stops.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stop {
    Anniversary,
    /// The clause, the contract or the customer ends.
    End,
    /// A renewal or a later contract version takes its place, so nothing is billed.
    Replacement,
}

/// The place of today in a contract year.
struct Progress {
    cycles_over: i128,
    /// The cycles after the running one.
    cycles_ahead: i128,
    /// The days of the running cycle that are not over, and all of its days.
    days: (i128, i128),
}

/// The burn-down of each commitment that has a contract year in the input's cycle.
///
/// `bills` are all bills of that cycle, issued and estimated. `later` are the contract versions that take effect after
/// it, oldest first.
pub fn burn_downs(
    input: &FoldInput<'_>,
    bills: &[BillBody],
    later: &[Contract],
    now: Timestamp,
) -> Result<Vec<BurnDown>, FoldError> {
    let Some(contract) = input.contract.filter(|contract| contract.is_in_force(input.cycle)) else {
        return Ok(Vec::new());
    };
    let (postings, mut all) = (drawn(bills, |cycle| cycle == input.cycle), Vec::new());
    for clause in contract.clauses.iter().filter(|clause| clause.is_in_force(input.cycle)) {
        let Mechanism::Commitment(commitment) = &clause.mechanism else { continue };
        let Some(year) = commitment.year_of(input.cycle) else { continue };
        let terms = last_terms(input, (contract, later), clause, (commitment, year));
        all.push(burn_down(input, &postings, &clause.id, terms, now).ok_or_else(|| overflow(clause))?);
    }
    Ok(all)
}

/// The terms under which a contract year is settled.
struct LastTerms<'a> {
    commitment: &'a Commitment,
    year: Year,
    cycle: CycleId,
    stop: Stop,
}

/// Follows a running contract year through the contract versions to its last cycle.
fn last_terms<'a>(
    input: &FoldInput<'_>,
    (running, later): (&'a Contract, &'a [Contract]),
    clause: &Clause,
    (commitment, year): (&'a Commitment, Year),
) -> LastTerms<'a> {
    let mut terms = LastTerms { commitment, year, cycle: input.cycle, stop: Stop::Replacement };
    for cycle in std::iter::successors(Some(input.cycle), |cycle| Some(cycle.next())).take(YEAR as usize) {
        let contract = later.iter().rfind(|version| version.effective <= cycle).unwrap_or(running);
        let same = contract.clauses.iter().find(|other| other.id == clause.id && other.is_in_force(cycle));
        let Some(Clause { mechanism: Mechanism::Commitment(commitment), until, .. }) = same else { break };
        let Some(year) = commitment.year_of(cycle).filter(|same| same.begins == year.begins) else { break };

        terms = LastTerms { commitment, year, cycle, stop: Stop::Replacement };
        let clause_ends = *until == Some(cycle.next()) && contract.renewal_of(&clause.id).is_none();
        if clause_ends || contract.until == Some(cycle.next()) || input.hierarchy.end_in(cycle).is_some() {
            return LastTerms { stop: Stop::End, ..terms };
        }
        if year.closes {
            return LastTerms { stop: Stop::Anniversary, ..terms };
        }
    }
    terms
}

/// `postings` are those of the running cycle. `None` on overflow.
fn burn_down(
    input: &FoldInput<'_>,
    postings: &BTreeMap<BalanceKey, Money>,
    clause: &ClauseId,
    LastTerms { commitment, year, cycle: last, stop }: LastTerms<'_>,
    now: Timestamp,
) -> Option<BurnDown> {
    let is_cut_short = stop == Stop::End && !year.closes;
    let year = if is_cut_short { commitment.cut_short(year, last)? } else { year };
    let mut before = YearSpend::posted(clause, year.begins, &input.balances);
    before.add(older_true_ups(clause, input.cycle, &input.balances), Money::ZERO);
    let mut running = YearSpend::posted(clause, year.begins, postings);
    if is_cut_short {
        // The estimate of the last cycle posts its own shortfall as spend.
        let period = Some(Period { from: year.begins.start(), until: last.end() });
        let shortfall = BalanceKey { period, ..BalanceKey::new(BalanceKind::Shortfall, clause.as_str()) };
        running.add(-postings.get(&shortfall).copied().unwrap_or_default(), Money::ZERO);
    }

    let carried_in = before.carried_in.checked_add(running.carried_in)?;
    let floor_at = |direct, marketplace| {
        let floor = commitment.floor(&year, &YearSpend { direct, marketplace, carried_in })?;
        Some(match stop {
            Stop::Anniversary => floor,
            Stop::End => Floor { rollover: Money::ZERO, ..floor },
            Stop::Replacement => Floor { rollover: Money(i128::MAX), ..floor },
        })
    };
    let direct_spend = before.direct.checked_add(running.direct)?;
    let marketplace_spend = before.marketplace.checked_add(running.marketplace)?;

    let progress = Progress::at(input, (year.begins, last), now);
    let marketplace = progress.forecast(before.marketplace, running.marketplace)?;
    let forecast = floor_at(progress.forecast(before.direct, running.direct)?, marketplace)?;
    let missing = floor_at(before.direct, marketplace)?.true_up();

    let open = |later: Year| {
        Money((later.amount.0 - YearSpend::posted(clause, later.begins, &input.balances).direct.0).max(0))
    };
    let cut_off = checked_sum(commitment.years_due_at_end(&year).filter(|_| stop == Stop::End).map(open))?;
    let calendar = &input.hierarchy.calendar;
    Some(BurnDown {
        clause: clause.clone(),
        period: Period { from: calendar.start(year.begins), until: calendar.period(last).until },
        cycles_left: progress.cycles_ahead as u32 + 1,
        floor: floor_at(direct_spend, marketplace_spend)?,
        direct_spend,
        marketplace_spend,
        marketplace_cap: commitment
            .marketplace
            .as_ref()
            .map_or(Some(Money::ZERO), |_| commitment.marketplace_cap(&year))?,
        forecast: (progress.cycles_over > 0 || progress.cycles_ahead == 0).then_some(forecast),
        monthly_needed: progress.per_cycle(missing, running.direct, input.catalogue.currency)?,
        remaining_years: Floor::new(cut_off, -forecast.carried_out().min(Money::ZERO)).true_up(),
    })
}

impl Progress {
    fn at(input: &FoldInput<'_>, (first, last): (CycleId, CycleId), now: Timestamp) -> Progress {
        let (cycle, period) = (input.cycle, input.period());
        let until = input.hierarchy.end_in(cycle).unwrap_or(period.until);
        let today = input.hierarchy.calendar.local(now).max(period.from).0.div_euclid(DAY);
        Progress {
            cycles_over: (cycle.ordinal() - first.ordinal()).into(),
            cycles_ahead: (last.ordinal() - cycle.ordinal()).into(),
            days: ((until.0.div_euclid(DAY) - today).max(0).into(), (period.length() / DAY).into()),
        }
    }

    /// The year's spend if it continues at the average of the cycles that are over. `None` on overflow.
    ///
    /// The running cycle is no part of the average, because its estimate has whole fees and minimums from the first
    /// day. For the same reason, its remaining days bring it no higher than the average.
    fn forecast(&self, before: Money, running: Money) -> Option<Money> {
        let so_far = before.checked_add(running)?;
        if self.cycles_over == 0 {
            return Some(so_far);
        }
        let share = |part, whole| multiply_divide(before.0.max(0), part, whole * self.cycles_over, Rounding::HalfUp);
        let rest_of_cycle = share(self.days.0, self.days.1)?.min(share(1, 1)?.checked_sub(running.0)?).max(0);
        checked_sum([so_far, Money(rest_of_cycle), Money(share(self.cycles_ahead, 1)?)])
    }

    /// The least spend per cycle that adds up to `missing`, rounded up. `None` on overflow.
    fn per_cycle(&self, missing: Money, running: Money, currency: Currency) -> Option<Money> {
        let step = power_of_ten(SCALE - currency.minor_unit());
        let divide =
            |amount: i128, cycles: i128| multiply_divide(amount, 1, cycles * step, Rounding::Up)?.checked_mul(step);
        if running >= missing {
            return Some(Money::ZERO);
        }
        let even = divide(missing.0, self.cycles_ahead + 1)?;
        // A running cycle that is above its share relieves the others.
        if running.0 > even { divide(missing.0 - running.0, self.cycles_ahead) } else { Some(even) }.map(Money)
    }
}

impl BurnDown {
    /// The shortfall that the forecast leads to.
    pub fn shortfall(&self) -> Option<Money> {
        self.forecast.map(|year| year.true_up())
    }
}
