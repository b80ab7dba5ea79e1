//! Turns the months of a credit or a coupon into the dates of its clause.

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, CycleOrDay, DAY, Timestamp};
use reckoner_core::pricing::anchor::Anchor;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::plans::paid_months::PaidFees;
use reckoner_rating::plans::plan_terms::expand;
use reckoner_terms::changes::grant_request::{Benefit, ClauseGrant};
use reckoner_terms::changes::grants::DurationDocument;
use reckoner_terms::contract::Contract;
use reckoner_terms::document::ClauseDocument;
use reckoner_terms::holdings::entries::Holdings;
use reckoner_terms::holdings::split::SplitContract;

/// The `effective` and the `until` of a clause.
type Dates = (CycleId, CycleOrDay);

/// The facts about a customer that a grant's dates follow from.
pub(super) struct GrantDates<'a> {
    pub hierarchy: &'a Hierarchy,
    pub catalogue: &'a Catalogue,
    pub rules: Rules,
}

impl GrantDates<'_> {
    /// Dates the clause that a new `grant` has added to a contract. It starts in the cycle `from` at the earliest.
    pub fn place(&self, grant: &ClauseGrant, from: CycleId, split: &mut SplitContract) -> Result<(), Refusal> {
        let Some(months) = grant.months else { return Ok(()) };
        let (calendar, duration) =
            (&self.hierarchy.calendar, DurationDocument { clause: grant.id.clone(), from, months });
        let dates = if let Benefit::Credit(..) = grant.benefit {
            let today = grant.requested_at.map(|at| Timestamp(calendar.local(at).0.div_euclid(DAY) * DAY));
            let today = today.filter(|day| calendar.cycle_of(*day) == from);
            Some((from, self.end(today.unwrap_or(calendar.start(from)), months)))
        } else {
            let contract = self.expanded(split, from);
            let fees = contract.as_ref().map(|contract| PaidFees::of(contract, self.catalogue, calendar));
            if let Some(fees) = fees.as_ref().filter(|_| grant.effective.is_none()) {
                check_reaches_fee(fees, &duration)?;
            }
            fees.zip(split.holdings.granted(&grant.id))
                .and_then(|(fees, clause)| self.of_coupon(clause, &duration, &fees))
        };
        dates.into_iter().for_each(|dates| set_dates(&mut split.holdings, &grant.id, dates));
        split.holdings.grants.durations.push(duration);
        Ok(())
    }

    /// The new dates of the coupons whose first paid month a subscription change has moved. Cycles before `first` stay
    /// as they are, and so does a coupon that was ended or edited.
    pub fn moved_coupons(&self, [before, after]: [&SplitContract; 2], first: CycleId) -> Vec<(String, Dates)> {
        let waiting = before.holdings.grants.durations.iter().filter_map(|duration| {
            let clause = before
                .holdings
                .granted(&duration.clause)
                .filter(|clause| !matches!(clause, ClauseDocument::Credit(_)))?;
            let Some(CycleOrDay::Cycle(effective)) = clause.heading().effective else { return None };
            (effective >= first).then_some((duration, clause, (effective, clause.heading().until?)))
        });
        let waiting = Vec::from_iter(waiting);
        if waiting.is_empty() {
            return Vec::new();
        }
        let [Some(before), Some(after)] = [before, after].map(|split| self.expanded(split, first)) else {
            return Vec::new();
        };
        let [before, after] =
            [&before, &after].map(|terms| PaidFees::of(terms, self.catalogue, &self.hierarchy.calendar));
        let moved = waiting.into_iter().filter_map(|(duration, clause, dates)| {
            let is_untouched = self.of_coupon(clause, duration, &before).is_none_or(|placed| placed == dates)
                && dates.1.after().ordinal() >= dates.0.ordinal().saturating_add(duration.months);
            let moved = self.of_coupon(clause, duration, &after).filter(|moved| is_untouched && moved.0 >= first)?;
            Some((duration.clause.clone(), moved))
        });
        moved.collect()
    }

    /// A coupon waits for the first charge of a fee. `None` for a customer without fees.
    fn of_coupon(&self, clause: &ClauseDocument, duration: &DurationDocument, fees: &PaidFees<'_>) -> Option<Dates> {
        let (calendar, DurationDocument { from, months, .. }) = (&self.hierarchy.calendar, duration);
        let paid = fees.first_paid_day(*from)?;
        let mut first = calendar.cycle_of(paid);
        if !fees.runs_into(*from) {
            first = fees.next_charge(first).unwrap_or(first);
        }
        let ClauseDocument::FixedDiscount(discount) = clause else {
            return Some((first, self.end(paid.max(calendar.start(first)), *months)));
        };

        // An amount is for a whole cycle, so it skips a first one that is too short for it.
        let is_short = !fees.runs_into(*from) && fees.is_short_of(first, discount.amount.parse().ok()?);
        if is_short && fees.next_charge(first.next()) == Some(first.next()) {
            first = first.next();
        }
        Some((first, self.end(calendar.start(first), *months)))
    }

    /// The end of some months from a day.
    fn end(&self, day: Timestamp, months: u32) -> CycleOrDay {
        let calendar = &self.hierarchy.calendar;
        let end = Anchor::of_calendar(calendar).months_after(day, months).min(calendar.start(CycleId::LAST));
        let cycle = calendar.cycle_of(end);
        if calendar.start(cycle) == end { CycleOrDay::Cycle(cycle) } else { CycleOrDay::Day(end) }
    }

    /// `None` for invalid holdings, which the change is rejected for later.
    fn expanded(&self, split: &SplitContract, cycle: CycleId) -> Option<Contract> {
        let contract = split.terms(Default::default(), None).ok()?;
        let expanded = expand(&contract, self.catalogue, self.hierarchy, (cycle, self.rules));
        Some(expanded.map_or(contract, |(expanded, _)| expanded))
    }
}

pub(super) fn set_dates(holdings: &mut Holdings, id: &str, (first, end): Dates) {
    if let Some([effective, until]) = holdings.granted_mut(id).and_then(ClauseDocument::grant_dates_mut) {
        (*effective, *until) = (Some(CycleOrDay::Cycle(first)), Some(end));
    }
}

/// Rejects a coupon that would expire between two charges of the customer's fees.
fn check_reaches_fee(fees: &PaidFees<'_>, duration: &DurationDocument) -> Result<(), Refusal> {
    let DurationDocument { clause, from, months } = duration;
    let next = fees.next_charge(*from).filter(|_| fees.runs_into(*from));
    let Some(next) = next.filter(|next| next.ordinal() - from.ordinal() >= *months) else { return Ok(()) };
    let detail = format!(
        "coupon {clause} would take nothing off the customer's fees, because it ends before their next charge in \
         {next}; set `effective` to {next} to discount that charge or to {from} to discount only usage, or issue a \
         credit note for a fee that is already billed"
    );
    Err(Refusal::new(Reason::InvalidValue, detail))
}
