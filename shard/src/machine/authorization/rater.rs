//! Rates one open cycle several times, with different pending usage, and reads balances, caps and quotes off the bills.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::catalogue::SkuIndex;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::fold::{ExpandedTerms, FoldDetails};
use reckoner_rating::fold_memory::FoldMemory;
use reckoner_rating::input::{Counter, FoldError, FoldInput};
use reckoner_rating::invoicing::difference::after;
use reckoner_rating::plans::grants::Grant;
use reckoner_rating::plans::plan_terms::User;
use reckoner_rating::standing::cap_totals::{CapTotal, FeeTotals, cap_totals};
use reckoner_rating::standing::entitlements::{CurrentCap, CurrentEntitlements};
use reckoner_rating::standing::merging::{merge_accounts, tolerance};
use reckoner_rating::standing::wallets::Wallets;
use reckoner_rating::usage::days::counters_before;
use reckoner_terms::contract::{Clause, Contract, Mechanism};

use crate::machine::invoicing::fold_source::{FoldCounter, FoldSource};

/// Merging fewer counters than this saves nothing.
pub const MERGED_COUNTERS_MIN: usize = 256;

/// A cycle's source with its holds and its earlier bills.
pub type OpenCycle = (FoldSource, Vec<BillBody>);

pub struct Rater<'a> {
    /// Without its counters.
    pub(super) input: FoldInput<'a>,
    pub(super) counters: Vec<Counter<'a>>,
    pub(super) merged: Option<Vec<Counter<'a>>>,
    pub(super) now: Timestamp,
    terms: OnceCell<ExpandedTerms<'a>>,
    pub entitlements: CurrentEntitlements<'a>,
}

/// A cycle as it would close without further usage.
pub struct CycleStanding {
    pub bills: Vec<BillBody>,
    pub wallets: Wallets,
    grants_left: Vec<Quantity>,
    pub(super) caps: Vec<CapTotal>,
}

/// The remainder of a plan's allowance or of a cap.
pub struct Remainder<'r, T> {
    pub id: &'r str,
    /// Empty for a contract's cap.
    pub subscription: &'r str,
    pub granted: T,
    pub left: T,
}

impl<'a> Rater<'a> {
    /// `documents` include those that the source lists as earlier bills.
    pub fn of(source: &'a FoldSource, documents: &[BillBody], now: Timestamp) -> Rater<'a> {
        let mut input = after(source.input(), documents);
        if input.drawn.is_empty() {
            input.drawn.clone_from(&source.drawn);
        }
        Rater::new(input, now)
    }

    pub fn new(mut input: FoldInput<'a>, now: Timestamp) -> Rater<'a> {
        let entitlements =
            CurrentEntitlements::at((input.contract, input.catalogue, input.hierarchy), input.cycle, now);
        let (terms, counters) = (OnceCell::new(), std::mem::take(&mut input.counters));
        Rater { input, counters, merged: None, now, terms, entitlements }
    }

    /// Merges accounts if there are at least `min` counters. Amounts can then be off in their last digits.
    pub fn merging(mut self, min: usize) -> Rater<'a> {
        if self.counters.len() >= min && self.entitlements.caps.iter().all(|current| current.day.is_none()) {
            self.merged = merge_accounts(&self.input, self.counters.iter().copied(), &self.entitlements.caps);
        }
        self
    }

    pub fn input(&self) -> &FoldInput<'a> {
        &self.input
    }

    pub fn user(&self, account: &AccountId) -> Option<User<'a>> {
        User::of(self.input.hierarchy, account, self.input.cycle)
    }

    /// The standing with some further usage.
    pub fn standing(&self, pending: &[FoldCounter]) -> Result<CycleStanding, FoldError> {
        let rate = |counters: &[Counter<'a>]| {
            let counters = counters.iter().copied().chain(pending.iter().map(FoldCounter::borrowed)).collect();
            let input = FoldInput { counters, ..self.input.clone() };
            let mut standing = self.rate_with_caps(&input)?;
            self.narrow_to_days(&input, &mut standing.caps)?;
            Ok(standing)
        };
        let is_decisive = |standing: &CycleStanding| {
            let mut caps = self.entitlements.caps.iter().zip(&standing.caps);
            let tolerance = tolerance(self.counters.len()).0;
            self.used_up_credits(standing).is_empty()
                && caps.all(|(current, total)| {
                    total.amount.is_zero() || (total.amount.0 - current.cap.limit.0).abs() > tolerance
                })
        };
        self.merged
            .as_ref()
            .and_then(|merged| rate(merged).ok())
            .filter(is_decisive)
            .map_or_else(|| rate(&self.counters), Ok)
    }

    /// A standing in which every cap has its total for the whole cycle.
    fn rate_with_caps(&self, input: &FoldInput<'_>) -> Result<CycleStanding, FoldError> {
        let standing = self.rate(input)?;
        let bills = (&standing.bills[..], self.displaced_funds(&standing)?);
        let caps = cap_totals((input, &self.terms().plans, self.now), &self.entitlements.caps, bills);
        Ok(CycleStanding { caps, ..standing })
    }

    /// Gives each daily cap the amount that its day adds to the days before it.
    fn narrow_to_days(&self, input: &FoldInput<'_>, totals: &mut [CapTotal]) -> Result<(), FoldError> {
        let days = self.entitlements.caps.iter().map(|current| current.day);
        let mut until = BTreeMap::new();
        for midnight in BTreeSet::from_iter(days.clone().flatten().flat_map(|day| [day.from, day.until])) {
            let rate = |counters| self.rate_with_caps(&FoldInput { counters, ..self.input.clone() });
            let earlier = counters_before(input, midnight).map(rate).transpose()?;
            until.insert(midnight, earlier.map_or_else(|| totals.to_vec(), |standing| standing.caps));
        }
        for (at, day) in days.enumerate().filter_map(|(at, day)| Some((at, day?))) {
            totals[at].amount = Money((until[&day.until][at].amount.0 - until[&day.from][at].amount.0).max(0));
        }
        Ok(())
    }

    /// Whether some further usage exceeds no cap, and less of it cannot either.
    pub(super) fn is_safely_within_caps(&self, pending: &[FoldCounter]) -> bool {
        let is_safe =
            |(current, total): (&CurrentCap<'_>, &CapTotal)| total.is_guaranteed && total.amount <= current.cap.limit;
        let caps = &self.entitlements.caps;
        caps.is_empty() || self.standing(pending).is_ok_and(|standing| caps.iter().zip(&standing.caps).all(is_safe))
    }

    /// The balances after an interim bill now. Renewals and minimums that are not due yet do not count.
    pub fn current_wallets(&self) -> Result<Wallets, FoldError> {
        Ok(self.rate(&self.interim_input(&self.counters))?.wallets)
    }

    /// The balances that alerts and automatic top-ups watch. Charges that are not due yet count only under an
    /// `unfunded` cap, which stops usage when the close would leave nothing.
    pub fn watched_wallets(&self) -> Result<Wallets, FoldError> {
        if !self.entitlements.has_unfunded_cap() {
            return self.current_wallets();
        }
        Ok(self.rate(&self.closing_input())?.wallets)
    }

    /// The credits and prepayments of the cycle.
    pub fn funds(&self) -> impl Iterator<Item = (&'a Clause, Money)> {
        let clauses = self.input.contract.into_iter().flat_map(|contract| &contract.clauses);
        let funds = clauses.filter_map(|clause| match &clause.mechanism {
            Mechanism::Credit(credit) => Some((clause, credit.amount)),
            Mechanism::Prepayment(prepayment) => Some((clause, prepayment.amount)),
            _ => None,
        });
        funds.filter(|(clause, _)| clause.is_active(self.input.cycle, &self.input.hierarchy.calendar))
    }

    /// The caps that apply to an account, or all. Each comes with whether it limits only unfunded charges.
    pub fn caps(
        &self,
        standing: &CycleStanding,
        user: Option<User<'_>>,
    ) -> impl Iterator<Item = (Remainder<'a, Money>, bool)> {
        let caps = self.entitlements.caps.iter().zip(&standing.caps);
        caps.filter(move |(current, _)| user.is_none_or(|user| current.applies_to(user))).map(|(current, total)| {
            let (cap, subscription) = (current.cap, current.subscription.map_or("", |plan| plan.name()));
            let left = Money((cap.limit.0 - total.amount.0).max(0));
            (Remainder { id: cap.id.as_str(), subscription, granted: cap.limit, left }, cap.is_unfunded)
        })
    }

    /// The allowances that an account can use for a SKU, or all, with the units that were carried over. In the running
    /// cycle, only those that can be used now. Each comes with one of its SKUs.
    pub fn allowances(
        &self,
        standing: &CycleStanding,
        user: Option<User<'_>>,
        sku: Option<SkuIndex>,
    ) -> impl Iterator<Item = (Remainder<'_, Quantity>, SkuIndex)> {
        let plans = self.input.contract.into_iter().flat_map(|contract| contract.plans());
        let plans = BTreeMap::from_iter(plans.map(|(subscription, _)| (&subscription.id, subscription)));
        let is_open = |grant: &Grant| {
            grant.is_shared || user.is_none_or(|user| user.is_covered_by(&plans[&grant.subscription].who))
        };
        let now = self.input.hierarchy.calendar.local(self.now);
        let is_running = self.input.period().contains(now);

        let mut sums = BTreeMap::new();
        for (grant, left) in
            self.terms().plans.grants.iter().zip(&standing.grants_left).filter(|(grant, _)| is_open(grant))
        {
            let usable = grant.usable.iter().filter(|(time, _)| !is_running || time.contains(now));
            let Some(unit) = usable.flat_map(|(_, skus)| skus).find(|usable| sku.is_none_or(|sku| sku == **usable))
            else {
                continue;
            };
            let name = if is_running { grant.until(Timestamp(now.0 + 1)).0 } else { &grant.name };
            let (id, subscription) = (name.as_str(), plans[&grant.subscription].name());
            let empty = Remainder { id, subscription, granted: Quantity::ZERO, left: Quantity::ZERO };
            let (sum, _) = sums.entry((&grant.subscription, name)).or_insert((empty, *unit));
            (sum.granted.0, sum.left.0) =
                (sum.granted.0.saturating_add(grant.units.0), sum.left.0.saturating_add(left.0));
        }
        sums.into_values()
    }

    pub(super) fn closing_input(&self) -> FoldInput<'a> {
        FoldInput { counters: self.counters.clone(), ..self.input.clone() }
    }

    /// Its input without usage, and its contract with the plans expanded, if it has any.
    pub(super) fn into_expanded(self) -> (FoldInput<'a>, Option<Contract>) {
        let terms = self.terms.into_inner().unwrap_or_else(|| ExpandedTerms::of(&self.input));
        (self.input, terms.expanded)
    }

    pub(super) fn interim_input(&self, counters: &[Counter<'a>]) -> FoldInput<'a> {
        FoldInput { counters: counters.to_vec(), interim: true, until: self.now, ..self.input.clone() }
    }

    /// A standing without the totals of its caps.
    pub(super) fn rate(&self, input: &FoldInput<'_>) -> Result<CycleStanding, FoldError> {
        let (bills, FoldDetails { grants_left, .. }) = self.terms().fold(input, &mut FoldMemory::default())?;
        Ok(CycleStanding { wallets: Wallets::after(input, &bills), bills, grants_left, caps: Vec::new() })
    }

    fn terms(&self) -> &ExpandedTerms<'a> {
        self.terms.get_or_init(|| ExpandedTerms::of(&self.input))
    }

    /// The money that usage has taken from fees, which happens when a balance runs out. A bill divides a balance by
    /// the size of its charges, but caps must put fees first, or less usage could be denied where more is allowed.
    fn displaced_funds(&self, standing: &CycleStanding) -> Result<Money, FoldError> {
        // Rounding can leave a fraction of a balance unused.
        let runs_out = || self.funds().any(|(clause, _)| standing.wallets.left(clause) < Some(Money::ONE));
        if !(self.entitlements.has_unfunded_cap() && runs_out()) {
            return Ok(Money::ZERO);
        }
        let fees = FeeTotals::of(&standing.bills);
        if fees.unfunded == 0 {
            return Ok(Money::ZERO);
        }
        let without_usage = FeeTotals::of(&self.rate(&self.input)?.bills);
        Ok(Money((without_usage.funded - fees.funded).clamp(0, fees.unfunded)))
    }

    /// The credits that run out in this cycle.
    pub(super) fn used_up_credits(&self, standing: &CycleStanding) -> Vec<&'a Clause> {
        let credits =
            self.funds().map(|(clause, _)| clause).filter(|clause| matches!(clause.mechanism, Mechanism::Credit(_)));
        let lines = || standing.bills.iter().flat_map(|bill| &bill.balances);
        let is_drawn = |credit: &Clause| lines().any(|posting| credit.amount_of(&posting.key).is_some());
        credits.filter(|credit| is_drawn(credit) && standing.wallets.left(credit) == Some(Money::ZERO)).collect()
    }
}
