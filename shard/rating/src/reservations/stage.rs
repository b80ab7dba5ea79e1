//! The stage of reservations: which usage each can cover, who is served first, and the covered lines.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use ethnum::I256;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::reservation::document::ReservationCategory;
use reckoner_core::pricing::reservation::terms::ReservationTerms;
use reckoner_terms::subscriptions::sharing::Pass;

use super::hours::{self, Clock, ExactBudget};
use super::reservation::Reservation;
use super::sweep::{Benefit, Candidates, HourlyBudget, HourlyUsage, ReservedUsage, Slice};
use crate::body::bill::{Line, Source};
use crate::draft::{Draft, Terms};
use crate::input::FoldError;
use crate::open_items::amounts::scaled;
use crate::usage::buckets::{by_bucket, hours_at_rate};

/// The units that a reservation has covered of one slice.
struct Cover {
    slice: usize,
    rate: Rate,
    units: i128,
    budget: ExactBudget,
}

impl<'a> Terms<'a> {
    pub(crate) fn apply_reservations(&self, drafts: &mut Vec<Draft<'a>>) -> Result<(), FoldError> {
        let mut by_payer = BTreeMap::<&'a AccountId, Vec<&Reservation>>::new();
        for reservation in self.reservations {
            by_payer.entry(self.payer_of(Some(reservation.owner.account()))).or_default().push(reservation);
        }
        let clock = Clock::new(&self.hierarchy.calendar, &self.input.period());
        for (payer, mut reservations) in by_payer {
            reservations.sort_by_key(|reservation| (rank(reservation), reservation.whole_term.from, &reservation.id));
            let position = Draft::index_of(payer, drafts);
            let draft = &mut drafts[position];
            let overflow = || FoldError::Overflow { what: format!("the reserved usage of payer {payer}") };
            let mut reserved = self.reserved_usage(&reservations, draft, &clock).ok_or_else(overflow)?;

            let mut covers = Vec::new();
            for of_rank in reserved.benefits.chunk_by(|one, next| rank(&one.reservation) == rank(&next.reservation)) {
                covers.extend(self.cover(of_rank, &mut reserved.slices, draft, &clock));
            }
            for (benefit, covers) in reserved.benefits.iter_mut().zip(covers) {
                self.add_covered_lines(benefit, covers, &mut reserved.slices, draft)?;
            }
            draft.reserved = Some(Box::new(reserved));
        }
        Ok(())
    }

    /// The state before anything is covered. `None` on overflow.
    fn reserved_usage(&self, reservations: &[&Reservation], draft: &Draft<'_>, clock: &Clock) -> Option<ReservedUsage> {
        // All subscriptions to one version of a plan take the usage in the same order.
        let mut plans: Vec<&Arc<ReservationTerms>> = Vec::new();
        let positions = Vec::from_iter(reservations.iter().map(|reservation| {
            plans.iter().position(|terms| Arc::ptr_eq(terms, &reservation.terms)).unwrap_or_else(|| {
                plans.push(&reservation.terms);
                plans.len() - 1
            })
        }));
        let slices = self.reservable_slices(&plans, draft)?;
        let candidates = Vec::from_iter(plans.iter().map(|terms| self.candidates(terms, &slices, draft)));

        let benefit = |(reservation, plan): (&&Reservation, usize)| {
            let length = clock.lengths(reservation, self.input.local_until()).sum();
            Benefit {
                reservation: Reservation::clone(reservation),
                candidates: candidates[plan].clone(),
                budget: hours::rounded(hours::budget(reservation, length)),
                used: Quantity::ZERO,
                lines: Vec::new(),
                covered: Money::ZERO,
                cost: Money::ZERO,
            }
        };
        Some(ReservedUsage { benefits: reservations.iter().zip(positions).map(benefit).collect(), slices })
    }

    /// The paid usage that any of the plans matches. `None` on overflow.
    fn reservable_slices(&self, plans: &[&Arc<ReservationTerms>], draft: &Draft<'_>) -> Option<Vec<Slice>> {
        let private = draft.lines.iter().filter(|line| line.stage == Stage::PrivateRates);
        let private = BTreeMap::from_iter(private.filter_map(|line| line.slice.zip(line.rate)));
        let (cycle, mut slices) = (self.input.period(), Vec::new());
        for (item, series) in draft.items.iter().map(|index| &self.used[*index]).enumerate() {
            let subject = self.subject(draft, item);
            if plans.iter().all(|terms| terms.rate_of(&subject).is_none()) {
                continue;
            }
            // A stated order can put discounts before private rates. They have lowered every unit alike.
            let by_slice = [Stage::Usage, Stage::PrivateRates, Stage::UsageCommitment, Stage::UsageWaiver];
            let undiscounted = self.sum(draft, item, |stage| by_slice.contains(&stage))?;

            for (line, quantity) in draft.paid_slices(item) {
                let current = draft.current(line)?;
                let units = quantity.0 - draft.waived.get(&line.id).copied().unwrap_or(0);
                if units <= 0 || current <= Money::ZERO || undiscounted <= Money::ZERO {
                    continue;
                }
                // The quantity and the amount of a pool's share are rounded separately.
                let is_stated = |rate: &Rate| {
                    let slack = 2 * (self.step() + rate.0.abs() / Rate::ONE.0 + 1);
                    Money::of(quantity, *rate).is_some_and(|exact| (exact.0 - current.0).abs() <= slack)
                };
                let stated = private.get(&line.id).copied().or(line.rate).filter(is_stated);
                let has_rate = hours_at_rate(self.catalogue, series, line, &cycle);
                slices.push(Slice {
                    item,
                    line: line.id,
                    series: series.series.clone(),
                    sku: self.catalogue.sku(series.sku).id.clone(),
                    quantity,
                    cost: Money(scaled(current.0, draft.net[item].0, undiscounted.0)),
                    price: stated.unwrap_or_else(|| Rate(scaled(current.0, Rate::ONE.0, quantity.0))),
                    covered: Default::default(),
                    usage: HourlyUsage::new(&by_bucket((self.catalogue, self.counters), series, units, has_rate)),
                });
            }
        }
        Some(slices)
    }

    /// The sort is stable, and the slices are in the order of their accounts and series.
    fn candidates(&self, terms: &ReservationTerms, slices: &[Slice], draft: &Draft<'_>) -> Candidates {
        let is_spend = terms.category == ReservationCategory::Spend;
        let mut candidates = Vec::from_iter(
            slices
                .iter()
                .enumerate()
                .filter_map(|(position, slice)| Some((position, terms.rate_of(&self.subject(draft, slice.item))?))),
        );
        let cross = |rate: Rate, slice: usize| I256::from(rate.0) * I256::from(slices[slice].price.0);
        candidates.sort_by(|(one, its_rate), (other, other_rate)| {
            let by_saving = is_spend.then(|| cross(*its_rate, *other).cmp(&cross(*other_rate, *one)));
            by_saving.unwrap_or(Ordering::Equal).then(its_rate.cmp(other_rate))
        });
        candidates.into()
    }

    /// Lets the reservations of one rank cover usage, pass by pass.
    fn cover(&self, benefits: &[Benefit], slices: &mut [Slice], draft: &Draft<'_>, clock: &Clock) -> Vec<Vec<Cover>> {
        let mut budgets = Vec::from_iter(benefits.iter().map(|Benefit { reservation, .. }| {
            let by_hour = clock.lengths(reservation, Timestamp::END).map(|length| hours::budget(reservation, length));
            (HourlyBudget::new(by_hour.collect()), Vec::new())
        }));
        let sharing = &self.contract.sharing;
        for pass in sharing.mode.passes() {
            for (Benefit { reservation, candidates, .. }, (budget, covers)) in benefits.iter().zip(&mut budgets) {
                let owner = reservation.owner.account();
                let group = reservation.owner.group().or_else(|| self.hierarchy.group_of(owner, self.cycle));
                let shares_with = |account| !sharing.off.contains(owner) && !sharing.off.contains(account);
                for &(slice, rate) in candidates.iter() {
                    // Usage that is cheaper on demand comes last.
                    let is_dearer =
                        reservation.terms.category == ReservationCategory::Spend && rate > slices[slice].price;
                    if budget.is_spent() || is_dearer {
                        break;
                    }
                    let series = &self.used[draft.items[slices[slice].item]];
                    let account = &series.series.account;
                    let is_served = match pass {
                        Pass::Owner => account == owner,
                        Pass::Group => group.is_some() && series.group == group && shares_with(account),
                        Pass::Payer => shares_with(account),
                    };
                    if is_served && let (units @ 1.., budget) = budget.cover(&mut slices[slice].usage, rate) {
                        covers.push(Cover { slice, rate, units, budget });
                    }
                }
            }
        }
        budgets.into_iter().map(|(_, covers)| covers).collect()
    }

    /// Each line is a difference of running totals, so that covering all units takes off exactly their cost.
    fn add_covered_lines(
        &self,
        benefit: &mut Benefit,
        mut covers: Vec<Cover>,
        slices: &mut [Slice],
        draft: &mut Draft<'_>,
    ) -> Result<(), FoldError> {
        covers.sort_by_key(|cover| cover.slice);
        benefit.used = hours::rounded(covers.iter().map(|cover| cover.budget).sum());
        let (clause, text) = (&benefit.reservation.id, Arc::<str>::from(benefit.reservation.plan.as_str()));
        for Cover { slice, rate, units, budget } in covers {
            let Slice { item, line, quantity, cost, covered, .. } = &mut slices[slice];
            covered.0.0 += units;
            let total = self.round_off(Money(scaled(cost.0, covered.0.0, quantity.0))).unwrap_or(*cost);
            let total = if covered.0 == *quantity { *cost } else { total.min(*cost) };
            let amount = (total.0 - covered.1.0).min(draft.net[*item].0).max(0);
            (covered.1.0, benefit.covered.0) = (covered.1.0 + amount, benefit.covered.0 + amount);

            let (clause, text) = (clause.clone(), text.clone());
            let covered_line = Line {
                id: 0,
                stage: Stage::Reservations,
                item: None,
                source: Source::Clause { clause, text, base: Money::ZERO, tier: None, drawn: false },
                quantity: Some(Quantity(units)),
                rate: Some(rate),
                amount: Money(-amount),
                pool: None,
                slice: Some(*line),
            };
            draft.add(*item, covered_line)?;
            benefit.lines.push((draft.lines.len() as u32, hours::rounded(budget)));
        }
        Ok(())
    }
}

fn rank(reservation: &Reservation) -> (ReservationCategory, u32) {
    (reservation.terms.category, reservation.terms.priority)
}
