//! What a new version of a contract would do to what runs: cut a year short, lose a commitment, change what was billed.
//! Such a version is refused.

use serde_json::{Value, json};

use super::calendar::{Cycle, cycle_name, months, start_of, time_of};
use super::exact::{exact, whole};
use super::ledger::Root;
use super::pool::is_yearly;
use super::series::{in_force, list, text};
use super::subscriptions::{is_within_period, total_before};

impl Root {
    /// Whether a contract that comes into force with a cycle would cut a contract year short of a price whose minimum
    /// would then never be due.
    pub fn cuts_year(&self, contract: &Value, effective: Cycle) -> bool {
        let (_, catalogue) = self.catalogues.last().expect("a hierarchy has a catalogue");
        let least = |price: &Value| exact(text(&price["minimum"], "0")) > whole(0);
        if effective == self.first || !list(catalogue, "prices").iter().any(|price| is_yearly(price) && least(price)) {
            return false;
        }
        // A year by the contract that is in force in the last cycle before, without one by the first cycle of all.
        let last = effective - 1;
        let in_force = |own: &&Value| own["until"].as_str().is_none_or(|until| months(until) > last);
        let before = Root::governing(&self.contracts, last).filter(in_force);
        let starts = |own: &Value| months(text(&own["starts"], text(&own["effective"], "")));
        let since = (last - before.map_or(self.first, starts)) % 12;
        let ends = before.is_some_and(|own| own["until"].as_str().is_some_and(|until| months(until) == effective));
        let goes_on = (effective - starts(contract)) % 12 == since + 1;
        !(since == 11 || ends || goes_on)
    }

    /// Whether a contract that comes into force with a cycle would forget a commitment in the midst of a year, or begin
    /// another year of a clause that goes on.
    pub fn breaks_years(&self, contract: &Value, effective: Cycle) -> bool {
        if effective <= self.first {
            return false;
        }
        let (last, name) = (cycle_name(effective - 1), cycle_name(effective));
        let Some(before) = Root::governing(&self.contracts, effective - 1) else { return false };
        // Months since a clause's year began, where it counts by years.
        let since = |of: &Value, clause: &Value, cycle: Cycle| {
            let starts = [&clause["starts"], &clause["effective"], &of["effective"]];
            let starts = starts.into_iter().find_map(Value::as_str).map(months).expect("a contract begins");
            let since = cycle.checked_sub(starts)?;
            let counts = match text(&clause["mechanism"], "") {
                "commitment" => list(clause, "years").len() > since as usize / 12,
                _ => clause["period"] == "contract_year",
            };
            counts.then_some(since % 12)
        };
        if !in_force(before, &last) || !in_force(before, &name) {
            return false;
        }
        list(before, "clauses").iter().filter(|own| in_force(own, &last) && in_force(own, &name)).any(|clause| {
            let Some(ran) = since(before, clause, effective - 1).filter(|ran| *ran != 11) else { return false };
            let next = list(contract, "clauses").iter().find(|own| own["id"] == clause["id"] && in_force(own, &name));
            match next.and_then(|next| since(contract, next, effective)) {
                Some(goes_on) => goes_on != ran + 1,
                None => clause["mechanism"] == "commitment",
            }
        })
    }

    /// Whether a contract that comes into force with a cycle would change what its subscriptions were billed before, or
    /// lose one in the middle of a period.
    pub fn changes_billed(&self, contract: &Value, effective: Cycle) -> bool {
        if effective <= self.first {
            return false;
        }

        // The new subscriptions are compared with those in force in the cycle before.
        let (_, catalogue) = self.catalogues.last().expect("a hierarchy has a catalogue");
        let in_force = |own: &&Value| own["until"].as_str().is_none_or(|until| months(until) >= effective);
        let before = Root::governing(&self.contracts, effective - 1).filter(in_force);
        let earlier = before.map_or(&[][..], |before| list(before, "subscriptions"));
        let (start, next) = (start_of(effective), list(contract, "subscriptions"));
        let has_ended = before.is_some_and(|before| before["until"] == cycle_name(effective));
        let same = |one: &Value, other: &Value| one["id"] == other["id"];
        let quantity = |own: &Value| exact(text(&own["quantity"], "1"));
        let goes_on = |own: &Value| own["to"].as_str().is_none_or(|to| time_of(to) > start);

        // An edit must not change what a subscription cost in earlier cycles.
        let changes = |own: &Value| {
            let known = earlier.iter().find(|known| same(known, own));
            // What ends later is not known to have an end yet.
            let ended = |own: &Value| own["to"].as_str().map(time_of).filter(|to| *to < start);
            let is_once = list(catalogue, "fees").iter().any(|fee| fee["id"] == own["fee"] && fee["period"] == "once");
            let is_settled = has_ended
                && ended(own).is_none()
                && is_within_period(catalogue, &json!({"fee": own["fee"], "from": own["from"]}), start);
            let is_kept = !is_settled
                && known.is_some_and(|known| {
                    let is_same = known["fee"] == own["fee"] && quantity(known) == quantity(own);
                    known["from"] == own["from"] && ended(known) == ended(own) && (is_same || !is_once)
                });

            // Its terms must stay, and so must the dates of a subscription to a SKU.
            let terms = |own: &Value| {
                let holder = if own["account"].is_null() { &own["payer"] } else { &own["account"] };
                ([holder, &own["group"], &own["fee"], &own["sku"]].map(Value::clone), quantity(own))
            };
            if known.is_some_and(|known| terms(known) != terms(own)) || !own["sku"].is_null() && !is_kept {
                return true;
            }
            let member = |account: &str| self.member(account, effective);
            let cost = |contract: &Value, own: &Value| {
                total_before(catalogue, contract, own, &member, (self.first, effective))
            };
            let known = before.zip(known);
            !is_kept && cost(contract, own) != known.map_or_else(|| whole(0), |(before, known)| cost(before, known))
        };

        // A running subscription must keep its fee, start and quantity within a period.
        let breaks = |own: &Value| {
            let Some(known) = earlier.iter().find(|known| same(known, own)) else { return false };
            let differs =
                known["fee"] != own["fee"] || known["from"] != own["from"] || quantity(known) != quantity(own);
            let within = |own: &Value| is_within_period(catalogue, own, start);
            differs && goes_on(known) && (within(known) || within(own))
        };

        let begun = next.iter().filter(|own| time_of(text(&own["from"], "")) < start);
        let lost = earlier.iter().filter(|known| !next.iter().any(|own| same(known, own)));
        !has_ended && next.iter().any(breaks)
            || begun.into_iter().any(changes)
            || !has_ended && lost.into_iter().any(|known| is_within_period(catalogue, known, start))
    }
}
