//! Moves a draft that starts later back to a simulated cycle, with all of its dates.

use reckoner_core::base::calendar::{Calendar, day_of_month};
use reckoner_core::base::time::{CycleId, CycleOrDay, DAY, Timestamp};
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::pricing::document::plan::{Audience, PlanDocument};
use reckoner_core::pricing::document::price::PriceDocument;
use reckoner_core::pricing::shared_terms::SharedTerms;
use reckoner_terms::document::{ClauseDocument, ContractDocument, SubscriptionDocument};

/// A proposed contract as if it had started by a cycle of the customer's `calendar`.
pub fn moved_contract(proposed: &ContractDocument, cycle: CycleId, calendar: &Calendar) -> ContractDocument {
    let mut contract = proposed.clone();
    let Some(shift) = Shift::new(proposed.effective, cycle, calendar) else { return contract };
    contract.effective = cycle;
    shift.cycles([&mut contract.until, &mut contract.starts]);

    // Calls have dated the grants, so they are history.
    let granted = &proposed.grants.clauses;
    contract.clauses.retain_mut(|clause| granted.iter().any(|id| id == clause.id()) || shift.clause(clause));
    contract.subscriptions.retain_mut(|subscription| shift.subscription(subscription));
    for group in &mut contract.pro_forma {
        group.lines.retain_mut(|line| shift.term(&mut line.effective, &mut line.until));
    }
    contract
}

/// A proposed catalogue as if it had started by a cycle, like its plans and shared terms that are not `stored` yet.
pub fn moved_catalogue(proposed: &CatalogueDocument, stored: &CatalogueDocument, cycle: CycleId) -> CatalogueDocument {
    let (mut catalogue, calendar) = (proposed.clone(), &Calendar::default());
    if let Some(shift) = Shift::new(proposed.effective, cycle, calendar) {
        catalogue.effective = cycle;
        shift.prices(&mut catalogue.prices);
    }
    let is_later = |plan: &PlanDocument| plan.effective.cycle() > cycle && !stored.plans.contains(plan);
    catalogue.plans = with_new_terms(&proposed.plans, is_later, cycle);

    let is_new = |terms: &SharedTerms| !stored.shared.contains(terms);
    let replaces = |terms: &SharedTerms, other: &SharedTerms| {
        terms.name == other.name && (cycle..terms.effective).contains(&other.effective) && is_new(terms)
    };
    catalogue.shared.retain(|other| !proposed.shared.iter().any(|terms| replaces(terms, other)));
    for terms in catalogue.shared.iter_mut().filter(|terms| is_new(terms)) {
        Shift::new(terms.effective, cycle, calendar).into_iter().for_each(|shift| shift.shared_terms(terms));
    }
    catalogue
}

/// Versions of plans, with the terms of a new version in all earlier ones, unless it spares their subscribers. A cycle
/// then shows what the new terms cost for good, without what the change itself settles once.
pub(crate) fn with_new_terms(
    plans: &[PlanDocument],
    is_new: impl Fn(&PlanDocument) -> bool,
    cycle: CycleId,
) -> Vec<PlanDocument> {
    let new = Vec::from_iter(plans.iter().filter(|plan| plan.audience != Audience::New && is_new(plan)));
    let renewed = |plan: &PlanDocument| {
        let later = new.iter().filter(|version| version.name == plan.name && version.effective >= plan.effective);
        let Some(terms) = later.max_by_key(|version| version.effective) else { return plan.clone() };
        let PlanDocument { fees, allowances, mut prices, discounts, trial, .. } = PlanDocument::clone(terms);
        if let Some(shift) = Shift::new(terms.effective.cycle(), cycle, &Calendar::default()) {
            shift.prices(&mut prices);
        }
        PlanDocument { fees, allowances, prices, discounts, trial, ..plan.clone() }
    };
    plans.iter().map(renewed).collect()
}

/// A move by whole months. Dates before the new start are history, and stay. Those between the two starts have passed
/// when the draft begins, so they become the new start. The order of dates never changes.
struct Shift {
    months: u32,
    start: CycleId,
    first_day: Timestamp,
}

impl Shift {
    /// `None` for a draft that has started by the cycle.
    fn new(effective: CycleId, start: CycleId, calendar: &Calendar) -> Option<Shift> {
        let months = effective.ordinal().saturating_sub(start.ordinal());
        (months > 0).then(|| Shift { months, start, first_day: calendar.start(start) })
    }

    fn cycle(&self, cycle: CycleId) -> CycleId {
        let moved = CycleId::from_ordinal(cycle.ordinal().saturating_sub(self.months)).unwrap_or(CycleId::FIRST);
        moved.max(self.start).min(cycle)
    }

    /// A day that its new month lacks becomes that month's last.
    fn time(&self, time: Timestamp) -> Timestamp {
        let month = time.cycle().ordinal().saturating_sub(self.months);
        let day = day_of_month(month as i32, time.date().day() as u8);
        Timestamp(day.0 + time.0.rem_euclid(DAY)).max(self.first_day).min(time)
    }

    fn cycles<const N: usize>(&self, cycles: [&mut Option<CycleId>; N]) {
        cycles.into_iter().flatten().for_each(|cycle| *cycle = self.cycle(*cycle));
    }

    fn times<const N: usize>(&self, times: [&mut Option<Timestamp>; N]) {
        times.into_iter().flatten().for_each(|time| *time = self.time(*time));
    }

    /// Moves the start and the end of a term. Returns false if it has no day left.
    fn term(&self, effective: &mut Option<CycleOrDay>, until: &mut Option<CycleOrDay>) -> bool {
        for date in [&mut *effective, &mut *until].into_iter().flatten() {
            *date = match *date {
                CycleOrDay::Cycle(cycle) => CycleOrDay::Cycle(self.cycle(cycle)),
                CycleOrDay::Day(day) if self.time(day) == self.first_day => CycleOrDay::Cycle(self.start),
                CycleOrDay::Day(day) => CycleOrDay::Day(self.time(day)),
            };
        }
        *until != effective.or(Some(CycleOrDay::Cycle(self.start)))
    }

    /// Returns false if the clause has no day left.
    fn clause(&self, clause: &mut ClauseDocument) -> bool {
        let span = |from: &mut Option<Timestamp>, to: &mut Option<Timestamp>| {
            self.times([from, to]);
            to.is_none_or(|to| to > from.unwrap_or(self.first_day).max(self.first_day))
        };
        let has_days = match clause {
            ClauseDocument::PercentFee(fee) => span(&mut fee.from, &mut fee.to),
            ClauseDocument::Minimum(limit) => span(&mut limit.from, &mut limit.to),
            ClauseDocument::Maximum(limit) => span(&mut limit.from, &mut limit.to),
            _ => true,
        };
        match clause {
            ClauseDocument::PrivateRate(terms) => self.cycles([&mut terms.starts]),
            ClauseDocument::UsageCommitment(terms) => self.cycles([&mut terms.starts]),
            ClauseDocument::Volume(terms) => self.cycles([&mut terms.starts]),
            ClauseDocument::Commitment(terms) => self.cycles([&mut terms.starts]),
            ClauseDocument::Currency(terms) => self.steps(&mut terms.rates, |rate| &mut rate.effective),
            _ => {}
        }
        let [effective, until] = clause.dates_mut();
        self.term(effective, until) && has_days
    }

    /// Returns false if the subscription has no day left.
    fn subscription(&self, subscription: &mut SubscriptionDocument) -> bool {
        subscription.from = self.time(subscription.from);
        self.times([&mut subscription.to, &mut subscription.trial_until, &mut subscription.version]);
        for change in &mut subscription.changes {
            change.from = self.time(change.from);
            self.times([&mut change.trial_until]);
        }
        subscription.to != Some(subscription.from)
    }

    fn prices(&self, prices: &mut [PriceDocument]) {
        prices.iter_mut().for_each(|price| self.steps(&mut price.changes, |change| &mut change.from));
    }

    /// Moves a list of dated values. Of those that fall on one day, the last stays.
    fn steps<T>(&self, steps: &mut Vec<T>, day: fn(&mut T) -> &mut Timestamp) {
        steps.iter_mut().map(day).for_each(|day| *day = self.time(*day));
        steps.reverse();
        steps.dedup_by_key(|step| *day(step));
        steps.reverse();
    }

    fn shared_terms(&self, terms: &mut SharedTerms) {
        terms.effective = self.start;

        // Clauses that cannot be read are reported when the catalogue is compiled.
        let Some(listed) = terms.fields.get_mut("clauses") else { return };
        let Ok(mut clauses) = serde_json::from_str::<Vec<ClauseDocument>>(&listed.to_string()) else { return };
        clauses.retain_mut(|clause| self.clause(clause));
        *listed = serde_json::to_value(clauses).expect("a clause serializes");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// The fields of a draft from July 2025, moved to February.
    fn moved(mut draft: Value) -> Value {
        (draft["kind"], draft["customer"], draft["effective"]) = (json!("Contract"), json!("acme"), json!("2025-07"));
        let draft = ContractDocument::from_json(draft.to_string().as_bytes()).unwrap();
        serde_json::to_value(moved_contract(&draft, "2025-02".parse().unwrap(), &Calendar::default())).unwrap()
    }

    #[test]
    fn later_dates_move_and_history_stays() {
        for (dates, expected) in [
            (["2025-07", "2026-07"], Some(["2025-02", "2026-02"])),
            (["2025-07-31", "2025-08-16"], Some(["2025-02-28", "2025-03-16"])),
            (["2024-11", "2025-09"], Some(["2024-11", "2025-04"])),
            (["2025-04-10", "2025-08"], Some(["2025-02", "2025-03"])),
            (["2025-01", "2025-05"], Some(["2025-01", "2025-02"])),
            (["2025-03", "2025-07"], None),
        ] {
            let clause =
                json!({ "id": "c", "mechanism": "credit", "amount": "1", "effective": dates[0], "until": dates[1] });
            let clause = &moved(json!({ "clauses": [clause] }))["clauses"][0];
            assert_eq!(clause["effective"].as_str().zip(clause["until"].as_str()).map(<[_; 2]>::from), expected);
        }
    }

    #[test]
    fn every_kind_of_date_moves() {
        let (cycle, day) = ("2025-09", "2025-09-10");
        let dated = |mut clause: Value| {
            (clause["id"], clause["effective"]) = (json!("c"), json!(cycle));
            clause
        };
        let clauses = [
            json!({ "mechanism": "private_rate", "scope": {}, "starts": cycle }),
            json!({ "mechanism": "usage_commitment", "starts": cycle }),
            json!({ "mechanism": "volume", "bands": [], "starts": cycle }),
            json!({ "mechanism": "commitment", "years": [], "starts": cycle }),
            json!({ "mechanism": "percent_fee", "from": day }),
            json!({ "mechanism": "minimum", "amount": "1", "to": day }),
            json!({ "mechanism": "maximum", "amount": "1", "from": day }),
            json!({ "mechanism": "currency", "from": "USD", "to": "EUR", "rates": [{ "effective": day, "rate": "1" }] }),
        ];
        let change = json!({ "from": day, "trial_until": day });
        let text = moved(json!({
            "until": cycle,
            "clauses": clauses.map(dated),
            "subscriptions": [{ "id": "s", "from": day, "to": "2025-09-20", "trial_until": day, "changes": [change] }],
            "pro_forma": [{ "group": "g", "account": "a", "lines": [{ "id": "l", "until": cycle }] }],
        }))
        .to_string();
        assert_eq!([text.matches("2025-09").count(), text.matches("2025-04").count()], [0, 23], "{text}");
    }
}
