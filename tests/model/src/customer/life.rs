//! One customer through more than a year: each month has usage and its bill; contracts of all mechanisms, price lists,
//! accounts and refunds follow each other. What lasts from bill to bill agrees with the reference model to the last
//! digit.

use std::collections::BTreeMap;

use rand::{Rng, SeedableRng, rngs::SmallRng};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::Timestamp;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::invoicing::kind::Cause;
use serde_json::{Value, json};

use crate::billing_run::InjectedBug;
use crate::differential::{DifferentialTest, cycle_id};
use crate::draw::words::{chance, one, quantity};
use crate::draw::{catalogue, contract, currency, fees, hierarchy, refine, usage};
use crate::model::balance;
use crate::model::calendar::{Cycle, cycle_name, cycle_of, hours_of, start_of};
use crate::model::exact::{Total as _, whole};
use crate::model::ledger::{SendMode, SentRecord};
use crate::model::record::Row;
use crate::model::series::{is_summed, list, number};

/// A contract year, and what comes after it.
const MONTHS: u32 = 14;
const FIRST: Cycle = 2026 * 12 + 8;
const HOUR: i64 = 3_600_000_000_000;
const ROOT: &str = "root";

struct Customer {
    rng: SmallRng,
    test: DifferentialTest,
    catalogue: Value,
    /// All records so far.
    sent: Vec<SentRecord>,
    /// Documents so far: each is a job of its own.
    documents: u32,
    /// The price list is newer than the contract.
    is_new: bool,
    /// The same prices have other rates and terms every third month.
    has_quarterly_rates: bool,
    /// A large credit pays for prices of contract years, so that what they give back returns to it.
    has_large_credit: bool,
}

/// Lives through all months with a bug or without, and says what it came across. Panics at the first difference.
pub fn live(seed: u64, bug: Option<&'static InjectedBug>) -> BTreeMap<String, u64> {
    life_of(seed, bug).met
}

/// All bills and refunds of such a customer.
pub fn bills_of(seed: u64) -> Vec<BillBody> {
    let test = life_of(seed, None);
    test.issued.into_values().flatten().chain(test.refunds.into_values()).collect()
}

fn life_of(seed: u64, bug: Option<&'static InjectedBug>) -> DifferentialTest {
    let mut customer = Customer::new(seed);
    customer.test.bug = bug;
    customer.agree(FIRST);
    for cycle in FIRST..FIRST + MONTHS {
        customer.month(cycle);
        customer.test.check_years(ROOT);
    }
    customer.test.check_again(ROOT);
    customer.test.machine.replay();
    customer.note_bills();
    customer.test
}

impl Customer {
    fn new(seed: u64) -> Customer {
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut test = DifferentialTest::new(start_of(FIRST) + HOUR, 1_000_000);
        let mut catalogue = catalogue::catalogue(&mut rng, &cycle_name(FIRST));
        catalogue["fees"] = fees::fees(&mut rng);
        // Every third customer has years wherever there can be any.
        let has_large_credit = seed % 16 == 9;
        let percent = if chance(&mut rng, 33) || has_large_credit { 100 } else { 20 };
        refine::pool_years(&mut rng, &mut catalogue, percent);
        if has_large_credit {
            lower_yearly_rates(&mut catalogue);
        }
        test.activate(&catalogue, FIRST);
        let hierarchy = hierarchy::hierarchy(&mut rng, ROOT, &cycle_name(FIRST));
        test.put_hierarchy(&hierarchy, FIRST, &catalogue, "create");
        Customer {
            rng,
            test,
            catalogue,
            sent: Vec::new(),
            documents: 0,
            is_new: false,
            has_quarterly_rates: seed % 4 == 3,
            has_large_credit,
        }
    }

    fn month(&mut self, cycle: Cycle) {
        // Documents for this month and the next.
        if chance(&mut self.rng, 35) {
            self.regroup(cycle);
        }
        if chance(&mut self.rng, 15) {
            self.agree(cycle + 1);
        }
        if chance(&mut self.rng, 8) {
            self.reprice(cycle + 1);
        } else if self.has_quarterly_rates && cycle.is_multiple_of(3) {
            catalogue::change_rates(&mut self.rng, &mut self.catalogue["prices"]);
            catalogue::change_yearly_terms(&mut self.rng, &mut self.catalogue["prices"]);
            self.activate(cycle + 1);
        }
        self.use_something(cycle);

        // A bill before the month ends, after which the contract may be another one.
        if chance(&mut self.rng, 20) {
            let at = self.rng.random_range(0..hours_of(cycle)) * HOUR;
            self.test.machine.stamp = self.test.machine.stamp.max(Timestamp(start_of(cycle) + at));
            self.test.issue(ROOT, cycle, Cause::Asked, |_| {});
            if chance(&mut self.rng, 25) {
                self.agree(cycle);
            }
            self.use_something(cycle);
        }
        self.test.close(ROOT);

        // What comes late has its bill at once or with what comes later, and any bill may be paid back.
        if chance(&mut self.rng, 25) {
            let late = self.rng.random_range(FIRST..=cycle);
            self.use_something(late);
            if chance(&mut self.rng, 80) {
                self.correct(late);
            }
        }
        if chance(&mut self.rng, 15) {
            let (paid, pick) = (self.rng.random_range(FIRST..=cycle), self.rng.random_range(0..100));
            let cents = self.rng.random_range(1..20_000);
            self.test.pay_back(ROOT, paid, pick, cents, |_| {});
            // Now and then it turns out that nothing was used at all.
            if chance(&mut self.rng, 40) {
                self.take_back(paid);
                self.correct(paid);
            }
        }
    }

    /// Corrects a month, and the later ones that the shard then wants corrected. Among them must be each that now
    /// begins at another height of a ladder.
    fn correct(&mut self, first: Cycle) {
        let ladders = |test: &DifferentialTest, cycle: Cycle| {
            let mut posted = test.ledger.roots[ROOT].posted.get(&cycle).cloned().unwrap_or_default();
            posted.retain(|name, _| ["units", "spend", "pool_units", "pool_free"].contains(&balance::parts(name).0));
            posted
        };
        let mut changed: Vec<String> = Vec::new();
        for cycle in first..self.test.ledger.roots[ROOT].open {
            let cycles = self.test.machine.state.view().cycles(&ROOT.parse().expect("a name")).expect("a known root");
            let is_due = cycles.late.get(&cycle_id(cycle)).is_some_and(|late| late.due);
            let before = ladders(&self.test, cycle);
            if changed.iter().any(|name| before.contains_key(name)) {
                assert!(is_due, "{} climbed from another height and is not corrected", cycle_name(cycle));
                self.test.meet("a later month corrected");
            }
            if is_due || cycle == first {
                self.test.issue(ROOT, cycle, Cause::Asked, |_| {});
                let now = ladders(&self.test, cycle);
                changed.extend(
                    before.keys().chain(now.keys()).filter(|name| before.get(*name) != now.get(*name)).cloned(),
                );
            }
        }
    }

    /// Accounts come and go, or change payer or group.
    fn regroup(&mut self, cycle: Cycle) {
        let known = &self.test.ledger.roots[ROOT].hierarchy;
        let Some((next, what)) = hierarchy::amended(&mut self.rng, known, cycle, self.documents) else { return };
        self.documents += 1;
        self.test.put_hierarchy(&next, FIRST, &self.catalogue, &format!("amend {}", self.documents));
        self.test.meet(what);
    }

    /// Another price list; its fees have other amounts.
    fn reprice(&mut self, effective: Cycle) {
        catalogue::reprice(&mut self.rng, &mut self.catalogue);
        fees::reprice(&mut self.rng, &mut self.catalogue);
        self.activate(effective);
    }

    fn activate(&mut self, effective: Cycle) {
        self.catalogue["effective"] = json!(cycle_name(effective));
        self.test.activate(&self.catalogue, effective);
        self.is_new = true;
    }

    /// A new contract, or the one before with other amounts.
    fn agree(&mut self, effective: Cycle) {
        let known = &self.test.ledger.roots[ROOT];
        if known.contracts.last().is_some_and(|(latest, _)| *latest > effective) {
            return;
        }
        let before = known.contracts.last().map(|(_, before)| before.clone());
        let rng = &mut self.rng;
        let mut next = match &before {
            Some(before) if !self.is_new && chance(rng, 60) => with_other_amounts(rng, before, effective),
            _ => another(rng, &known.hierarchy, effective, &self.catalogue),
        };
        let has_all_stages = next["stages"].is_null() && self.catalogue["stages"].is_null();
        let clauses = next["clauses"].as_array_mut().expect("a list");
        if self.has_large_credit && has_all_stages && clauses.iter().all(|clause| clause["id"] != "welcome") {
            clauses.push(json!({ "id": "welcome", "mechanism": "credit", "amount": "20000" }));
        }

        let drawn = fees::subscriptions(rng, &self.catalogue, &known.hierarchy, effective);
        next["subscriptions"] = fees::further(drawn, before.as_ref(), effective, self.documents);
        fees::end_some(rng, &mut next, effective);
        let is_billed = self.test.issued.contains_key(&(ROOT.to_owned(), effective));
        if multiplies_too_much(&next) || is_billed && before.is_some_and(|before| reuses_id_of_fee(&before, &next)) {
            return;
        }
        self.documents += 1;
        self.test.put_contract(&next, effective, &format!("agree {}", self.documents));
        let latest = self.test.ledger.roots[ROOT].contracts.last();
        self.is_new &= latest.is_none_or(|(_, latest)| *latest != next);
    }

    /// A few records of a month, most of few accounts and meters.
    fn use_something(&mut self, cycle: Cycle) {
        let rng = &mut self.rng;
        let accounts = usage::accounts(&self.test.ledger.roots[ROOT].hierarchy);
        let mut records = Vec::new();
        for _ in 0..rng.random_range(0..=8) {
            let meter = one(rng, list(&self.catalogue, "meters"));
            let account = one(rng, &accounts).clone();
            let series = usage::series(rng, meter, account);
            let start = start_of(cycle) + rng.random_range(0..hours_of(cycle)) * HOUR;
            let quantity = quantity(rng, usage::scale_of(meter));
            records.push(Row { series, quantity, start, end: start, corrects: None });
        }
        self.send(records);
    }

    /// Takes back all that was used in a month of meters that can be corrected.
    fn take_back(&mut self, cycle: Cycle) {
        let can_be_corrected = |row: &Row| {
            let mut meters = list(&self.catalogue, "meters").iter();
            meters.any(|meter| meter["usage_type"] == row.series.usage_type.as_str() && is_summed(meter))
        };
        let of_cycle = |row: &Row| cycle_of(row.start) == cycle && row.corrects.is_none() && can_be_corrected(row);
        let used = self.sent.iter().filter(|sent| of_cycle(&sent.row));
        let back = |SentRecord { id, row, .. }: &SentRecord| {
            let (quantity, corrects) = (format!("-{}", row.quantity), Some(id.clone()));
            Row { quantity, corrects, ..row.clone() }
        };
        self.send(used.map(back).collect());
    }

    fn send(&mut self, rows: Vec<Row>) {
        let from = self.sent.len();
        for row in rows {
            let number = self.sent.len() as u64 + 1;
            self.sent.push(SentRecord { number, id: format!("r-{number}"), row });
        }
        if from < self.sent.len() {
            self.test.push(ROOT, "meter", SendMode::ById, &self.sent[from..], false);
        }
    }

    /// What there was on bills: each kind of balance, other currencies, what refunds had paid back before.
    fn note_bills(&mut self) {
        let mut met = Vec::new();
        for body in self.test.issued.values().flatten() {
            met.extend(body.balances.iter().map(|own| balance::parts(&own.key.to_string()).0.to_owned()));
            met.extend(body.exchange.iter().map(|_| "another currency".to_owned()));
            met.extend((body.already_refunded > Money::ZERO).then(|| "refunded before".to_owned()));
        }
        met.iter().for_each(|what| self.test.meet(what));
    }
}

/// Gives every price of a contract year volume tiers that fall, so that later months make earlier ones cheaper.
fn lower_yearly_rates(catalogue: &mut Value) {
    let prices = catalogue["prices"].as_array_mut().into_iter().flatten();
    for price in prices.filter(|price| price["pool"]["period"] == "contract_year") {
        let tiers = json!([{ "up_to": "100", "rate": "3" }, { "up_to": "400", "rate": "1" }, { "rate": "0.2" }]);
        *price = json!({ "id": price["id"], "pool": price["pool"], "model": "volume", "tiers": tiers });
    }
}

/// The same contract, where some amounts are others.
fn with_other_amounts(rng: &mut SmallRng, before: &Value, effective: Cycle) -> Value {
    let mut next = before.clone();
    next["effective"] = json!(cycle_name(effective));
    next.as_object_mut().expect("an object").remove("until");
    for clause in next["clauses"].as_array_mut().into_iter().flatten() {
        clause.as_object_mut().expect("an object").retain(|field, _| field != "until" && field != "effective");
        if clause["amount"].is_string() && chance(rng, 40) {
            clause["amount"] = json!((rng.random_range(0..=80) * 5).to_string());
        }
        for steps in ["tiers", "bands"] {
            for step in clause.get_mut(steps).and_then(Value::as_array_mut).into_iter().flatten() {
                let field = if step["percent"].is_string() { "percent" } else { "rate" };
                if chance(rng, 40) {
                    step[field] = json!(format!("0.{}", rng.random_range(1..100)));
                }
            }
        }
    }
    next
}

/// Other clauses, some of which count by contract years.
fn another(rng: &mut SmallRng, hierarchy: &Value, effective: Cycle, catalogue: &Value) -> Value {
    let mut next = contract::deal(rng, hierarchy, effective, catalogue);
    refine::starts(rng, &mut next, effective);
    refine::of_stage(rng, &mut next);

    // Some tiers become annual, and some prepayments become purchases.
    let has_all = next["stages"].is_null() && catalogue["stages"].is_null();
    for clause in next["clauses"].as_array_mut().into_iter().flatten() {
        let climbs =
            clause["tiers"].is_array() && clause["mechanism"] == "private_rate" || clause["mechanism"] == "volume";
        if climbs && chance(rng, 50) {
            clause["period"] = json!("contract_year");
        }
        if clause["mechanism"] == "prepayment" && has_all && chance(rng, 50) {
            clause["purchase"] = json!(true);
        }
    }

    let clauses = next["clauses"].as_array_mut().expect("a list");
    // One that most customers with contract years have, so that amended steps meet late usage.
    if has_all && chance(rng, 40) {
        let steps = json!([{ "up_to": "50", "rate": "0.9" }, { "rate": "0.4" }]);
        let mut climbs = json!({ "id": "climbs", "mechanism": "private_rate", "tiers": steps, "may_raise": true });
        if chance(rng, 50) {
            let bands = json!([{ "up_to": "20", "percent": "5" }, { "percent": "30" }]);
            climbs = json!({ "id": "climbs", "mechanism": "volume", "model": "graduated", "bands": bands });
        }
        (climbs["period"], climbs["scope"]) = (json!("contract_year"), json!({}));
        climbs["starts"] = json!(cycle_name(effective));
        clauses.push(climbs);
    }

    // A tax that is another one in each version.
    if has_all && effective.is_multiple_of(2) {
        let percent = ["5", "10", "20"][effective as usize % 3];
        clauses.push(json!({ "id": "vat", "mechanism": "tax", "rates": [{ "name": "full", "percent": percent }] }));
    }

    // Some versions bill in other currencies.
    if chance(rng, 25) {
        let last = effective + rng.random_range(0..6);
        let clauses = currency::clauses(rng, &next, catalogue, hierarchy, last);
        next["clauses"].as_array_mut().expect("a list").extend(clauses);
    }
    next
}

/// A version is rejected if it gives a prepayment the id of a fee that its cycle has billed.
fn reuses_id_of_fee(before: &Value, next: &Value) -> bool {
    let is_fee =
        |clause: &&Value| ["fee", "percent_fee", "custom_line"].iter().any(|name| clause["mechanism"] == *name);
    let has_prepayment = |id: &Value| {
        list(next, "clauses").iter().any(|clause| clause["id"] == *id && clause["mechanism"] == "prepayment")
    };
    list(before, "clauses").iter().filter(is_fee).any(|fee| has_prepayment(&fee["id"]))
}

/// Whether overage, percent fees and taxes together may pass the limit of 15 times what was used.
fn multiplies_too_much(contract: &Value) -> bool {
    let added = |clause: &Value| {
        let rates = list(clause, "tiers").iter().chain(list(clause, "rates")).chain([clause]);
        let highest = rates.map(|own| number(&own["percent"], "0") / whole(100)).fold(whole(0), Ord::max);
        highest + number(&clause["overage_factor"], "1") - whole(1)
    };
    let factor = |mechanisms: &[&str]| {
        let clauses = list(contract, "clauses").iter();
        whole(1) + clauses.filter(|own| mechanisms.iter().any(|name| own["mechanism"] == *name)).map(added).total()
    };
    factor(&["usage_commitment"]) * factor(&["percent_fee", "custom_line"]) * factor(&["tax"]) > whole(15)
}
