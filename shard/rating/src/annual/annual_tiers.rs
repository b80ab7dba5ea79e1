//! Pools of a price that last a contract year (docs/pricing/rules/annual-tiers.md): the ladder, the free units, the
//! minimum and the maximum go on from month to month, by balances that say what the earlier months have brought. So the
//! bills of a year come to what its usage costs, however late some of it came.

use std::collections::BTreeMap;

use reckoner_core::base::id::{AccountId, PriceId};
use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::time::{CycleId, Period, Timestamp};
use reckoner_core::pricing::catalogue::{Price, PriceIndex};
use reckoner_core::pricing::document::pool::PoolPeriod;
use reckoner_core::pricing::pool::SplitKey;
use reckoner_core::pricing::rate::Ladder;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::clauses::floor::Floor;
use reckoner_terms::clauses::year::{PoolYear, pool_balance};
use smallvec::smallvec;

use super::year_cost::{PricedUnits, YearCost};
use super::year_ladders::{YearLadders, changed_units, year_of_fold};
use crate::adjustments::returned::TakenBack;
use crate::adjustments::year_returns::EarlierCharges;
use crate::body::bill::{PricePart, Source};
use crate::input::{FoldError, FoldInput};
use crate::usage::attribute::{Parts, prorata};
use crate::usage::part::windows_of;
use crate::usage::rating_input::IdleSeries;
use crate::usage::usage_stage::{ChargeReason, Draw, Members, UsageStage, sum};

/// Whose pool of a price's is meant: a payer's, or that of all together.
pub(super) fn owner<'p>(price: &Price, payer: &'p AccountId) -> Option<&'p AccountId> {
    price.split_by.0.contains(&SplitKey::Payer).then_some(payer)
}

/// Series that stand for pools with a minimum in a year that ends with this cycle: what the year is short of it is due
/// where the cycle itself used nothing, and where the year did so far it is noted for usage that comes late.
pub(crate) fn year_pools<'a>(input: &FoldInput<'a>) -> Vec<IdleSeries<'a>> {
    let (catalogue, hierarchy, cycle) = (input.catalogue, input.hierarchy, input.cycle);
    if catalogue.yearly_prices().all(|price| price.minimum.is_zero()) || !year_of_fold(input).settles {
        return Vec::new();
    }
    // The first SKU of each price stands for it.
    let mut stand: BTreeMap<PriceIndex, _> = BTreeMap::new();
    let has_minimum = |price: &Price| price.period == PoolPeriod::ContractYear && !price.minimum.is_zero();
    for sku in catalogue.skus().iter().filter(|sku| has_minimum(catalogue.price(sku.price))) {
        stand.entry(sku.price).or_insert_with(|| catalogue.sku_by_id(sku.id.as_str()));
    }
    let mut idle_series = Vec::new();
    for (price, sku) in stand.into_iter().filter_map(|(price, sku)| Some((catalogue.price(price), sku?))) {
        let root = [hierarchy.root.clone()];
        let accounts = if owner(price, &hierarchy.root).is_some() { hierarchy.payers() } else { &root };
        for account in accounts {
            let Some(entry) = hierarchy.account(account) else { continue };
            let Some((meter, series)) = catalogue.series_of(sku, account) else { continue };
            // Whose pool it is pays for it, also where it pays for no account any more.
            let payer = if owner(price, account).is_some() { &entry.id } else { hierarchy.payer_at(entry, cycle) };
            let group = hierarchy.group_at(entry, cycle);
            idle_series.push(IdleSeries {
                at: None,
                series,
                sku,
                meter,
                payer,
                group,
                reason: ChargeReason::Subscribed,
            });
        }
    }
    idle_series
}

/// A pool that lasts a contract year.
pub(crate) struct YearPool<'a> {
    price: &'a Price,
    owner: Option<&'a AccountId>,
    year: PoolYear,
}

impl YearPool<'_> {
    fn balance(&self, of: BalanceKind) -> BalanceKey {
        pool_balance(&self.price.id, self.year.begins, of, self.owner)
    }

    /// The balance of what the year was short of its minimum by and one of its cycles was charged.
    fn shortfall(&self, cycle: CycleId) -> BalanceKey {
        let period = Some(Period { from: cycle.start(), until: self.year.ends() });
        BalanceKey { period, ..self.balance(BalanceKind::PoolShortfall) }
    }

    /// The year's cost, given the cycle's `own` parts. `None` on overflow.
    fn cost(&self, ladders: &YearLadders<'_>, own: &[PricedUnits<'_>]) -> Option<YearCost> {
        let counted = [BalanceKind::PoolUnits, BalanceKind::PoolFree].map(|kind| self.balance(kind));
        YearCost::of(&ladders.parts(&counted, own)?)
    }
}

/// Series over which amounts of a pool are divided, each with its weight.
type Shares = (Members, Parts);

impl<'a> UsageStage<'a> {
    /// The pool of some members; `None` where it is of the cycle.
    pub(crate) fn year_pool(&self, price: &'a Price, members: &Members) -> Option<YearPool<'a>> {
        let owner = owner(price, self.used[members[0]].payer);
        let is_yearly = price.period == PoolPeriod::ContractYear;
        is_yearly.then_some(YearPool { price, owner, year: self.context.year })
    }

    /// Charges what a cycle adds to a pool of the year.
    pub(crate) fn apply_annual_tiers(
        &mut self,
        year: &YearPool<'a>,
        pool: Option<u32>,
        members: &Members,
    ) -> Result<(), FoldError> {
        let (price, ladders) = (year.price, self.context.ladders);
        let overflow = || overflow(&price.id);
        let first = self.charges.len();
        let changes = price.ladders(&self.measure.cycle);
        let windows = if changes.len() > 1 { windows_of(&changes) } else { Vec::new() };
        let part = |(at, (_, ladder)): (usize, &(u32, &'a Ladder))| {
            Some(PricedUnits { price, ladder, units: sum(&self.amounts(members, windows.get(at)))? })
        };
        let parts: Vec<_> = changes.iter().enumerate().map(part).collect::<Option<_>>().ok_or_else(overflow)?;
        let used = sum(&self.amounts(members, None)).ok_or_else(overflow)?;

        let (paid, free) = (year.balance(BalanceKind::PoolUnits), year.balance(BalanceKind::PoolFree));
        let of_year = year.cost(&ladders, &parts).ok_or_else(overflow)?;
        let free_units = of_year.free - ladders.before(&free);

        // While corrections of earlier months are due, free units may be more than was used, or below zero.
        let shown = free_units.min(used).max(0);
        if windows.is_empty() {
            let source = Source::FreeUnits { price: price.id.clone() };
            self.give_free(Quantity(shown), price.attribution, source, pool, members, None)?;
        } else {
            self.give_free_in_order((price, Quantity(shown)), &windows, pool, members)?;
        }
        let shares = self.bearers(members);
        let cost = of_year.cost.checked_sub(ladders.before(&year.balance(BalanceKind::PoolCost)));
        let cost = Money(cost.ok_or_else(overflow)?);

        // The rest is the year's cost that the slices do not explain.
        let (mut begin, mut rest) = (Quantity(ladders.before(&paid).max(0)), cost);
        let whole = begin.checked_add(Quantity(used - shown)).ok_or_else(overflow)?;
        for (at, part) in parts.iter().enumerate() {
            let (window, weights) = (windows.get(at), self.amounts(members, windows.get(at)));
            let units = Quantity(sum(&weights).ok_or_else(overflow)?);
            let (bearers, weights) =
                if window.is_some() { (members, &weights[..]) } else { (&shares.0, &shares.1[..]) };
            for slice in part.ladder.charge_from(begin, units, whole).ok_or_else(overflow)? {
                rest = rest.checked_sub(slice.amount).ok_or_else(overflow)?;
                self.divide((price, part.ladder), &slice, pool, bearers, weights, window);
            }
            begin = begin.checked_add(units).ok_or_else(overflow)?;
        }
        self.order_by_days(price, first, members);
        self.share(price, PricePart::YearToDate, rest.0.max(0), pool, &shares);
        self.per_record(price, pool, members, None).ok_or_else(overflow)?;

        let less = Money((-rest.0).max(0));
        let (held, earlier) = self.hold_year(year, &of_year, pool, first, &shares, less)?;
        // While a cycle goes on no minimum is due, nor does what it was charged come back.
        if !self.context.interim {
            let is_used = ladders.before(&paid) + ladders.before(&free) + used > 0;
            self.settle_minimum(year, pool, &shares, is_used.then_some(held), earlier);
        }
        self.carry(&year.balance(BalanceKind::PoolUnits), used - free_units, &shares);
        self.carry(&year.balance(BalanceKind::PoolFree), free_units, &shares);
        self.carry(&year.balance(BalanceKind::PoolCost), cost.0, &shares);
        let begun = price.changes.iter().filter(|(from, _)| *from < self.measure.cycle.until);
        for (part, (from, _)) in Vec::from_iter(parts.iter().rev().zip(begun.rev())) {
            self.carry(&changed_units(&paid, *from), part.units, &shares);
        }
        Ok(())
    }

    /// Who has what is due of a pool: by what is left to be paid, else by what was used; without any usage it is
    /// whoever stands for it.
    fn bearers(&self, members: &Members) -> Shares {
        let weights = [self.amounts(members, None), self.brought(members, None)];
        let found = weights.into_iter().find(|weights| weights.iter().any(|weight| *weight != 0));
        found.map_or_else(|| (smallvec![self.home], smallvec![0]), |weights| (members.clone(), weights))
    }

    /// Takes back what earlier cycles cost less by now, and adds the line of a year's maximum that is passed. Answers
    /// what the year has come to under it, and what earlier cycles are left with.
    fn hold_year(
        &mut self,
        year: &YearPool<'a>,
        of_year: &YearCost,
        pool: Option<u32>,
        first: usize,
        shares: &Shares,
        less: Money,
    ) -> Result<(i128, EarlierCharges), FoldError> {
        let (price, ladders) = (year.price, self.context.ladders);
        let overflow = || overflow(&price.id);
        let here = self.charge_of(first).ok_or_else(overflow)?;
        let exact = here.checked_sub(less).ok_or_else(overflow)?;
        let charge = self.catalogue.rounding.of_line(exact).ok_or_else(overflow)?.0;
        let whole = ladders.before(&year.balance(BalanceKind::PoolCharge)).checked_add(charge);
        let held_of_year = whole.and_then(|whole| of_year.held(whole, price.maximum, &self.catalogue.rounding));
        let held_of_year = held_of_year.ok_or_else(overflow)?;
        let held = held_of_year - ladders.before(&year.balance(BalanceKind::PoolHeld));
        let passed = price.maximum.filter(|_| held != charge);

        // What earlier cycles were charged comes back as they paid it; the rest is this cycle's own.
        let due = if held != charge { held } else { exact.0 };
        let mut earlier = EarlierCharges(ladders.billed_before(&price.id, &year.year, year.owner));
        let back = (here.0 - due).clamp(0, less.0);
        let back = self.take_back(earlier.take(back, (price, PricePart::YearToDate)));
        let rest = due + back - here.0;
        match passed {
            Some(most) if here > Money::ZERO => {
                self.hold_at(price, most, (Money(here.0 + rest), here), pool, first);
            }
            Some(most) => self.share(price, PricePart::Maximum { most }, rest, pool, shares),
            None => self.share(price, PricePart::YearToDate, rest, pool, shares),
        }

        // A later price list of the year may bring a minimum or a maximum.
        self.carry(&year.balance(BalanceKind::PoolCharge), charge, shares);
        self.carry(&year.balance(BalanceKind::PoolHeld), held, shares);
        Ok((held_of_year, earlier))
    }

    /// The lines of a year's minimum that is not reached when it ends. Where the year goes on after that, usage counts
    /// against what it was short of, which comes back to who was charged it.
    fn settle_minimum(
        &mut self,
        year: &YearPool<'a>,
        pool: Option<u32>,
        shares: &Shares,
        held_of_year: Option<i128>,
        mut earlier: EarlierCharges,
    ) {
        let (price, ladders, settles) = (year.price, self.context.ladders, year.year.settles);
        let minimum = year.balance(BalanceKind::PoolMinimum);
        let least = if settles { price.minimum.0 } else { ladders.before(&minimum) };
        let short = held_of_year.map_or(0, |held| Floor::new(Money(least), Money(held)).true_up().0);
        let charged = year.year.cycles().map(|cycle| (cycle.start(), ladders.before(&year.shortfall(cycle))));
        let charged: BTreeMap<Timestamp, i128> = charged.collect();
        let missing = short - charged.values().sum::<i128>();

        let was_short = |from: &Timestamp| charged.get(from).is_some_and(|amount| *amount > 0);
        earlier.0.retain(|(key, _)| key.period.is_some_and(|period| was_short(&period.from)));
        let part = PricePart::Minimum { least: Money(least) };
        let back = self.take_back(earlier.take((-missing).max(0), (price, part)));
        self.share(price, part, missing + back, pool, shares);
        self.carry(&year.shortfall(self.context.cycle), missing, shares);
        if settles {
            // Once for a year, also where it ended with a contract before and went on.
            self.carry(&minimum, least - ladders.before(&minimum), &(smallvec![shares.0[0]], smallvec![0]));
        }
    }

    /// Notes what is taken back of earlier cycles' charges; answers how much that is.
    fn take_back(&mut self, taken: Vec<TakenBack<'a>>) -> i128 {
        let amount = taken.iter().map(|own| own.amount).sum();
        self.taken_back.extend(taken);
        amount
    }

    /// Divides a part of a price.
    fn share(&mut self, price: &Price, part: PricePart, amount: i128, pool: Option<u32>, (who, weights): &Shares) {
        let parts = who.iter().copied().zip(prorata(amount, weights));
        self.add_part(price, part, None, parts, pool);
    }

    /// Notes what payers add to a balance of a pool.
    fn carry(&mut self, balance: &BalanceKey, amount: i128, (who, weights): &Shares) {
        let mut by_payer: BTreeMap<&'a AccountId, i128> = BTreeMap::new();
        for (index, part) in who.iter().zip(prorata(amount, weights)) {
            *by_payer.entry(self.used[*index].payer).or_default() += part;
        }
        let before = Money(self.context.ladders.before(balance));
        for (payer, amount) in by_payer.into_iter().filter(|(_, amount)| *amount != 0) {
            self.draws.push(Draw { payer, balance: balance.clone(), before, amount: Money(amount) });
        }
    }
}

fn overflow(price: &PriceId) -> FoldError {
    FoldError::Overflow { what: format!("the amount under price {price}") }
}
