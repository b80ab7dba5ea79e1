//! Random years, checked against rules that need no model of the prices. [`sample`] chooses the seeds.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use reckoner_core::base::money::Money;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_model::sample;
use reckoner_rating::body::bill::{BalanceChange, LineKind, Source};
use reckoner_render::invoice::itemized::model::ItemizedInvoice;
use reckoner_terms::balance::BalanceKind;
use reckoner_terms::changes::grant_request::Benefit;
use serde_json::{Value, json};

use crate::customer::Customer;
use crate::documents::{SERVICES, dollars, read, vat, wallet};

const CENT: i128 = Money::ONE.0 / 100;

struct Year {
    acme: Customer,
    random: SmallRng,
    /// Usage that can be taken back.
    records: Vec<(Timestamp, &'static str, i128)>,
    /// The number of the running subscription, and whether there is one.
    subscription: (u32, bool),
    is_tax_included: bool,
    /// The percentages that the tax can change to.
    tax_rates: [&'static str; 2],
    checked: usize,
    credited_services: BTreeSet<String>,
    /// The net amounts of each service: by cycle, unless later cycles can credit it.
    nets: BTreeMap<(String, Option<CycleId>), i128>,
    /// One cent for each credit note and each automatic credit.
    tolerance: i128,
}

impl Year {
    fn new(seed: u64, version: u32) -> Year {
        let partner = json!({ "id": "partner", "mechanism": "percent", "kind": "cross_service", "percent": "10" });
        let (mut random, mut clauses) = (SmallRng::seed_from_u64(seed), vec![vat("19")]);
        let is_tax_included = random.random_ratio(1, 6);
        clauses[0]["included"] = json!(is_tax_included);
        clauses.extend([partner, dollars(), wallet("400")].into_iter().filter(|_| random.random_ratio(1, 5)));
        let (acme, (records, subscription, checked, credited_services, nets)) =
            (Customer::new(version, &clauses), Default::default());
        let tax_rates = ["16", "21"];
        Year {
            tax_rates,
            acme,
            random,
            records,
            subscription,
            is_tax_included,
            checked,
            credited_services,
            nets,
            tolerance: CENT,
        }
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.random.random_range(0..choices.len())].clone()
    }

    /// Three months are busy, because features meet within a cycle. The others have an action now and then.
    fn play(&mut self, mut step: impl FnMut(&mut Year)) {
        let busy = [1, self.pick(&[2, 2, 3]), self.random.random_range(3..=12)];
        for month in 1..=12 {
            let count = if busy.contains(&month) { 9 } else { self.pick(&[0, 0, 1]) };
            for day in 0..count {
                self.acme.on(1 + day / 2 * 6);
                step(self);
                self.check();
            }
            self.acme.close();
            self.check();
        }
    }

    /// An action whose amounts are the same as in machine version 2.
    fn ordinary_step(&mut self) {
        match self.random.random_range(0..10) {
            0..3 => {
                let today = self.acme.machine.stamp;
                let day = self.pick(&[today, today, self.records.last().map_or(today, |record| record.0)]);
                let (service, units) = (self.pick(&SERVICES[..4]), self.random.random_range(2..1_500));
                self.records.push((day, service, units));
                self.acme.used(day, service, units);
            }
            3..5 if !self.records.is_empty() => {
                let (day, service, units) = self.records.swap_remove(self.random.random_range(0..self.records.len()));
                let units = units / self.pick(&[1, 2]);
                self.acme.used(day, service, -units);
            }
            5..7 => _ = self.acme.interim(),
            _ => {
                let (plan, seats) = (self.pick(&["month", "team", "odd", "large"]), self.pick(&["1", "2", "5"]));
                let (number, fields) = match self.subscription {
                    (number, false) => {
                        (number + 1, json!({ "plan": plan, "seats": seats, "at_once": self.pick(&[true, false]) }))
                    }
                    (number, true) => {
                        (number, self.pick(&[json!({ "plan": plan }), json!({ "seats": seats }), Value::Null]))
                    }
                };
                if self.acme.subscribe(&format!("s{number}"), fields.clone()) {
                    self.subscription = (number, !fields.is_null());
                }
            }
        }
    }

    fn step(&mut self) {
        let (bill, amount) = (self.recent_bill(), self.pick(&["20", "150"]));
        match (self.random.random_range(0..24), bill) {
            (0..5, Some(number)) => self.credit(number),
            (5..7, Some(number)) => {
                // A void also bills what is pending, such as a credit that a correction of another cycle has freed.
                let cycle = self.acme.documents[number - 1].cycle;
                let is_unchanged = cycle < self.acme.cycle()
                    && self.acme.estimate(cycle).iter().all(|bill| bill.rated_lines().is_empty());
                let change = self.acme.void(number, None);
                assert!(!is_unchanged || change.is_zero(), "a void changes the total by {change}");
            }
            (7, _) => _ = self.acme.grant(Benefit::Credit(amount.parse().unwrap(), Default::default()), None),
            (8, _) => {
                let benefit = self.pick(&[
                    Benefit::PercentOff("15".into()),
                    Benefit::PercentOff("100".into()),
                    Benefit::AmountOff(Money::ONE),
                ]);
                let months = self.pick(&[1, 3]);
                self.acme.grant(benefit, Some(months));
            }
            (9, _) => self.top_up(amount),
            (10, _) => {
                let rates = self.tax_rates;
                let mut tax = vat(self.pick(&rates));
                tax["included"] = json!(self.is_tax_included);
                let mut contract = self.acme.contract_with(tax);
                (contract["effective"], contract["starts"]) = (json!(self.acme.cycle()), json!("2025-01"));
                self.acme.machine.put_contract(&read(&contract), "");
            }
            (11, _) => self.correct_and_undo(),
            _ => self.ordinary_step(),
        }
    }

    fn recent_bill(&mut self) -> Option<usize> {
        let bills = self.acme.bills();
        (!bills.is_empty()).then(|| self.pick(&bills[bills.len().saturating_sub(4)..]))
    }

    fn credit(&mut self, number: usize) {
        let services = self.acme.documents[number - 1].items.iter().map(|item| Some(item.series.service.clone()));
        let service = self.pick(&Vec::from_iter(services.take(2).chain([None, None])));
        let amount = self.pick(&["9.99", "100", "1000000"]);
        self.acme.credit(number, amount, service.as_deref());
    }

    fn top_up(&mut self, text: &str) {
        let is_all_billed = self.pick(&[true, false]).then(|| self.acme.interim()).is_some();
        let (amount, before): (Money, _) = (text.parse().unwrap(), self.acme.balance());
        assert!(self.acme.top_up(text) >= amount, "a top-up is not invoiced in full");
        let missing = before.0 + amount.0 - self.acme.balance().0;
        assert!(
            !is_all_billed || missing.abs() <= self.tolerance + CENT,
            "a top-up pays {} of invoiced charges",
            Money(missing)
        );
    }

    /// Two corrections that cancel out change nothing.
    fn correct_and_undo(&mut self) {
        let Some(&(day, service, units)) =
            self.records.iter().rfind(|record| record.0.cycle() < self.acme.cycle() && record.1 != "falling")
        else {
            return;
        };
        let (total, is_settled) = (self.acme.total(), self.acme.estimate(day.cycle()).is_empty());
        let count = self.acme.documents.len();
        let change = self.acme.used(day, service, -units).used(day, service, units).total().0 - total.0;
        let is_alone = self.acme.documents[count..].iter().all(|body| body.cycle == day.cycle());
        // A freed amount can stay in its balance for later cycles: if the cycle has refilled that balance, or if a
        // credit note for the purchase has left a later top-up to pay for the usage.
        let postings = |first: usize| self.acme.documents[first..].iter().flat_map(|body| &body.balances);
        let of_cycle = self.acme.documents.iter().filter(|body| body.cycle == day.cycle());
        let refills = of_cycle
            .flat_map(|body| &body.balances)
            .any(|posting| posting.before.0 > 0 && posting.key.paid().is_some_and(|(_, funder)| funder.is_some()));
        let is_credited = postings(0).any(|posting| posting.key.kind == BalanceKind::LotRefunded);
        let draws = postings(count).filter(|posting| {
            matches!(posting.key.kind, BalanceKind::Credit | BalanceKind::Prepayment | BalanceKind::Forfeited)
        });
        let stays_in_balance = (refills || is_credited) && draws.map(|posting| posting.change.0).sum::<i128>() < 0;
        assert!(
            stays_in_balance || !(is_settled && is_alone) || change.abs() <= self.tolerance,
            "corrections leave {}",
            Money(change)
        );
    }

    fn check(&mut self) {
        for body in &self.acme.documents[std::mem::replace(&mut self.checked, self.acme.documents.len())..] {
            self.tolerance += CENT * i128::from(body.refund.is_some() && !body.is_void());
            for (line, item) in body.lines.iter().filter_map(|line| Some((line, body.item(line)?))) {
                let service = &item.series.service;
                match line.source {
                    Source::Refund { .. } if body.refund.is_some() || !body.credit_rules().has_open_items() => {
                        _ = self.credited_services.insert(service.clone())
                    }
                    Source::Refund { .. } => {
                        assert!(self.credited_services.contains(service), "a credit note moves to {service}")
                    }
                    Source::Fee { .. } | Source::PricePart { .. } if line.rate.is_none() => self.tolerance += CENT,
                    _ => {}
                }
                if !matches!(line.kind(), LineKind::Tax | LineKind::InPrices) {
                    let amount =
                        body.exchange.as_ref().map_or(line.amount, |exchange| exchange.converted(line.amount).unwrap());
                    *self
                        .nets
                        .entry((service.clone(), SERVICES[..3].contains(&&**service).then_some(body.cycle)))
                        .or_default() += amount.0;
                }
            }
            let itemized = ItemizedInvoice::of(&self.acme.invoice(body)).unwrap();
            assert!(
                itemized.rounding.0.abs() <= self.tolerance && itemized.settled.is_zero(),
                "the lines miss {}",
                itemized.rounding
            );
            for tax in &itemized.taxes {
                let error = tax.base.share(tax.rate).unwrap().0 - tax.amount.0;
                assert!(error.abs() <= self.tolerance + CENT, "a tax does not fit its base: {tax:?}");
            }
        }

        // A correction reaches the running cycle only with that cycle's next bill.
        if self.has_pending_credits() {
            return;
        }
        for (charge, net) in &self.nets {
            // Each converted line can be off in its twelfth decimal.
            assert!(*net >= -self.tolerance - 1_000, "{charge:?} gives back {} too much", Money(-net));
        }
        for (account, debit) in self.acme.accounts.iter().filter(|(account, _)| account.starts_with("Liabilities")) {
            assert!(*debit <= self.tolerance, "{account} gives back {} too much", Money(*debit));
        }
    }

    /// Whether a closed cycle has had a bill since the running cycle's first one.
    fn has_pending_credits(&self) -> bool {
        let mut since = self.acme.documents.iter().skip_while(|body| body.cycle < self.acme.cycle());
        since.any(|body| body.cycle < self.acme.cycle() && body.refund.is_none())
    }

    /// Crediting all that is open leaves no money and no tax.
    fn wind_up(&mut self) {
        for number in self.acme.bills() {
            self.acme.credit(number, "1000000", None);
        }
        let tolerance = self.tolerance + CENT;
        self.check();
        for (account, debit) in self.acme.accounts.iter().filter(|(account, _)| !account.starts_with("Income")) {
            assert!(debit.abs() <= tolerance, "{account} is left with {}", Money(*debit));
        }
    }
}

/// Runs every seed, and then names those that failed.
pub fn for_seeds(count: u64, test: fn(u64)) {
    let fails =
        |seed: &u64| std::panic::catch_unwind(|| test(*seed)).inspect_err(|_| println!("seed {seed} failed")).is_err();
    assert_eq!(Vec::from_iter(sample::seeds(count).filter(fails)), [0; 0], "these seeds failed");
}

fn play_whole_year(seed: u64) {
    let mut year = Year::new(seed, MACHINE_VERSION);
    year.play(Year::step);
    year.wind_up();
}

#[test]
fn nothing_comes_back_twice() {
    for_seeds(500, play_whole_year);
}

#[test]
fn the_rules_hold_with_a_tax_rate_of_zero() {
    for_seeds(150, |seed| {
        let mut year = Year { tax_rates: ["0", "21"], ..Year::new(seed, MACHINE_VERSION) };
        year.play(Year::step);
        year.wind_up();
    });
}

/// These seeds reach combinations that fewer than one year in a thousand has.
#[test]
fn the_rules_hold_in_rare_years() {
    for (seed, story) in [
        (879, "a void in a cycle whose top-ups came after its invoices"),
        (1455, "a void of a set-off that another bill has corrected"),
        (2665, "proration credits at two tax rates and two exchange rates"),
        (3903, "a void of a purchase that is credited in full"),
        (4185, "a void after an earlier cycle has drawn a refill"),
        (4813, "a void of a bill whose withheld credit note a later bill has released"),
        (6345, "a correction that moves a coupon onto a fee that is returned and credited"),
        (6511, "a plan switch with one seat credited in full and one in part"),
        (7011, "a correction that lowers the refill of a credited prepayment"),
        (7351, "a void of two credit notes, of which the second has the last cent"),
        (8048, "a credit note beside other charges' fractions of a cent"),
        (16024, "a top-up after two subscriptions to one fee were invoiced with different discounts"),
        (20856, "a void of a credited purchase after another cycle's refill"),
        (32218, "a void of a correction that a later one has undone, with a credit note that has moved"),
        (40277, "a top-up after a fee and its added seats were invoiced with different credits"),
        (41540, "a credit note for a bill whose rebate a correction has revoked, at another exchange rate"),
        (43284, "corrections that shift a prepayment while the proration credit's cycle is open"),
        (44166, "a top-up after an invoiced overdraft"),
        (47007, "a void of a correction that a later one has undone, with a withheld credit note"),
        (52861, "a credit note that moves to the successor of a fee credited in full"),
        (55684, "an undone correction, with a credit and a credit note that has moved"),
        (59716, "an undone correction of usage that a credited prepayment has paid"),
        (60514, "a credit that pays for two seats, one of which has a credit note"),
        (62539, "a void that drops a draw on a credited prepayment"),
        (97124, "an undone correction, with a credit note that has moved and is withheld"),
    ] {
        println!("{story}");
        play_whole_year(seed);
    }
}

#[test]
fn the_rules_hold_for_documents_from_before_an_upgrade() {
    for_seeds(200, |seed| {
        let (mut year, mut steps_before) = (Year::new(seed, 2), 4 + seed % 12);
        year.play(|year| {
            match (steps_before, year.acme.bills().first()) {
                (0, _) => return year.step(),
                (1, _) => year.acme.upgrade(MACHINE_VERSION),
                // Version 2 has the right limit only for a cycle with one bill.
                (2 | 3, Some(number))
                    if year
                        .acme
                        .documents
                        .iter()
                        .filter(|body| body.refund.is_none() && body.cycle == year.acme.documents[0].cycle)
                        .count()
                        == 1 =>
                {
                    year.credit(*number)
                }
                _ => year.ordinary_step(),
            }
            steps_before -= 1;
        });
        year.wind_up();
    });
}

#[test]
fn amounts_without_credit_notes_and_grants_are_those_of_version_2() {
    for_seeds(100, |seed| {
        let [old, new] = [2, MACHINE_VERSION].map(|version| {
            let mut year = Year::new(seed, version);
            year.play(Year::ordinary_step);
            // In version 2, a prepayment pays a new fee before the money that comes back of the old one does.
            let documents = &year.acme.documents;
            let has_wallet = documents.iter().flat_map(|body| &body.lines).any(|line| line.kind() == LineKind::Prepaid);
            let returns_money = |posting: &BalanceChange| {
                posting.before.0 > 0 && posting.change.0 < 0 && posting.key.paid().is_some_and(|(_, by)| by.is_none())
            };
            let mut totals = BTreeMap::<_, i128>::new();
            for body in documents.iter().take_while(|body| !(has_wallet && body.balances.iter().any(returns_money))) {
                *totals.entry(body.cycle).or_default() += body.payable.0;
            }
            totals
        });
        assert_eq!(old, new);
    });
}
