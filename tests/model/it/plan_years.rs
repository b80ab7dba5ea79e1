//! Customers live through fourteen months on random plans, in their own time zones and cycles. Each change is a request
//! to the machine. Every bill must be what the model comes to day by day, and what the same rows in a contract come to.
//!
//! [`sample`] chooses the seeds.

use std::collections::{BTreeMap, BTreeSet};

use jiff::ToSpan as _;
use jiff::civil::{Date, date};
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use reckoner_bills::machine::{Machine, push_rows};
use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::usage::record::UsageRecord;
use reckoner_files::documents::zones::list_offsets;
use reckoner_model::draw::words::{chance, one};
use reckoner_model::journal::{Journal, PREPAYMENTS, RECEIVABLE, TAX};
use reckoner_model::model::exact::{self, Exact, Total as _, exact};
use reckoner_model::model::plans::{Day, Subscriber, counted, fees};
use reckoner_model::model::series::list;
use reckoner_model::sample;
use reckoner_rating::body::bill::{BillBody, Source};
use reckoner_rating::invoicing::kind::ALL_THAT_IS_OPEN;
use reckoner_shard::machine::customers::amendment::SubscriptionRequest;
use reckoner_shard::machine::simulate::{Simulation, simulate};
use reckoner_terms::changes::request::ChangeRequest;
use reckoner_terms::document::ContractDocument;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Customers of one run of the quick suite.
const CUSTOMERS: u64 = 60;

/// November 2027, so that a 29 February comes soon.
const FIRST: i32 = 2027 * 12 + 10;
const CYCLES: i32 = 14;
const PLANS: [&str; 3] = ["a", "b", "c"];
const LIST_RATE: &str = "0.10";

/// What the customers of one run must come across.
const MEETS: [&str; 6] = ["time", "difference", "full", "trial", "pause", "end"];

#[test]
fn a_year_on_plans_costs_what_its_days_cost() {
    let seeds = sample::seeds(CUSTOMERS);
    let met: BTreeSet<String> = seeds.flat_map(live).collect();
    assert!(
        MEETS.iter().all(|case| met.contains(*case)) || !sample::is_whole(CUSTOMERS),
        "only these were met: {met:?}"
    );
}

/// Bills one customer month by month, and answers what it met.
fn live(seed: u64) -> Vec<String> {
    let rng = &mut SmallRng::seed_from_u64(seed);
    let (catalogue, cycle_day) = (draw_catalogue(rng), *one(rng, &[1, 1, 1, 15, 29, 31]));
    let zone = *one(rng, &["UTC", "Asia/Kathmandu", "America/New_York", "Australia/Lord_Howe"]);
    let cycles = json!({ "first": cycle_id(FIRST), "close": "manual", "day": cycle_day, "zone": zone });
    let mut hierarchy: HierarchyDocument =
        read(&json!({ "kind": "Hierarchy", "customer": "acme", "catalogue": "api", "cycles": cycles }));
    list_offsets(&mut hierarchy);
    let mut model = Subscriber { plans: list(&catalogue, "plans"), cycle_day, used: BTreeMap::new() };
    let starts: Vec<Date> = (FIRST..=FIRST + CYCLES).map(|month| model.start(month)).collect();
    let known = draw_subscriptions(rng, &model, &starts);

    let (document, root): (CatalogueDocument, _) = (read(&catalogue), &hierarchy.root);
    let mut machine = Machine::new(instant(starts[0], 1, zone));
    machine.activate(&document);
    machine.put_hierarchy(&hierarchy, "hierarchy");
    request(&mut machine, &hierarchy, &SubscriptionRequest::Start(read(&without_changes(&known[0]))));

    let (mut billed, mut fees_before, mut asked, mut days) = (Vec::new(), Exact::ZERO, 0, Vec::new());
    let mut taxed = TaxedYear::new(seed);
    for (month, (subscription, bounds)) in (FIRST..).zip(known.iter().zip(starts.windows(2))) {
        for change in &list(subscription, "changes")[asked..] {
            request(&mut machine, &hierarchy, &SubscriptionRequest::Change("main".to_owned(), read(change)));
            asked += 1;
        }
        let (records, usage) = draw_usage(rng, &catalogue["meters"][0], bounds, zone);
        push_rows(&mut machine, root, &document, &records);
        if chance(rng, 20) {
            machine.restore();
        }

        days = model.days(subscription, bounds[1]);
        let (due, cycle) = (fees(&days, bounds[1]), cycle_id(month));
        let wanted = &due - &fees_before + model.usage(&days, bounds[1], &usage, &exact(LIST_RATE));
        let bills = machine.bills(root, cycle);
        let miss = total(&bills) - &wanted;
        assert!(
            (exact("-0.000000001")..exact("0.000000001")).contains(&miss),
            "seed {seed}, {cycle}: not {}\n{cycles}\n{subscription}\n{}\n{usage:?}\n{:#?}",
            exact::text(&exact::rounded(&wanted, 12)),
            catalogue["plans"],
            bills
                .iter()
                .flat_map(|bill| &bill.lines)
                .map(|line| format!("{} {:?}", line.amount, line.source))
                .collect::<Vec<_>>(),
        );

        let contract: ContractDocument = read(&json!({
            "kind": "Contract", "customer": "acme", "effective": cycle_id(FIRST), "subscriptions": [subscription],
        }));
        let (catalogue, contract, hierarchy, records) = (&document, Some(&contract), &hierarchy, &records);
        let simulation = Simulation { catalogue, contract, hierarchy, records, cycle, billed: &billed, interim: false };
        let simulated = simulate(&simulation).unwrap_or_else(|error| panic!("seed {seed}: {error}")).bodies;
        assert_eq!(total(&simulated), total(&bills), "seed {seed}, {cycle}: as rows of a contract");
        taxed.bill(&simulation, subscription);
        machine.close(root, cycle);
        billed.extend(bills);
        fees_before = due;
    }
    machine.replay();
    taxed.credit_everything();
    cases(&days, starts[CYCLES as usize])
}

/// The same year with tax, funders and credit notes, in the exported journal.
struct TaxedYear {
    seed: u64,
    rng: SmallRng,
    clauses: Vec<Value>,
    journal: Journal,
}

impl TaxedYear {
    fn new(seed: u64) -> TaxedYear {
        let mut rng = SmallRng::seed_from_u64(!seed);
        let rates = json!([{ "name": "Reduced", "percent": "7", "scope": { "service": "api" } }, { "name": "VAT", "percent": "19" }]);
        let exchange =
            json!([{ "effective": "2027-10-01", "rate": "0.96" }, { "effective": "2028-02-01", "rate": "0.85" }]);
        let mut clauses = vec![
            json!({ "id": "coupon", "mechanism": "fixed_discount", "amount": "50", "lasting": true }),
            json!({ "id": "promo", "mechanism": "credit", "amount": "70" }),
            json!({ "id": "wallet", "mechanism": "prepayment", "amount": "300", "purchase": true }),
            json!({ "id": "fx", "mechanism": "currency", "from": "USD", "to": "EUR", "rates": exchange }),
        ];
        clauses.retain(|_| chance(&mut rng, 40));
        clauses.push(json!({ "id": "vat", "mechanism": "tax", "included": chance(&mut rng, 30), "rates": rates }));
        TaxedYear { seed, rng, clauses, journal: Journal::default() }
    }

    fn bill(&mut self, untaxed: &Simulation<'_>, subscription: &Value) {
        let contract: ContractDocument = read(&json!({
            "kind": "Contract", "customer": "acme", "effective": cycle_id(FIRST), "subscriptions": [subscription],
            "clauses": self.clauses,
        }));
        let simulation = Simulation { contract: Some(&contract), billed: &self.journal.documents, ..*untaxed };
        let bills = simulate(&simulation).unwrap_or_else(|error| panic!("seed {}: {error:?}", self.seed)).bodies;
        self.journal.book(&bills);
        if !bills.is_empty() && chance(&mut self.rng, 30) {
            self.journal.credit(self.journal.documents.len() - 1, Money(self.rng.random_range(1..150) * Money::ONE.0));
        }
    }

    /// The customer gets back what it has paid, and no tax or prepayment remains.
    fn credit_everything(mut self) {
        for position in 0..self.journal.documents.len() {
            if self.journal.documents[position].refund.is_none() {
                self.journal.credit(position, ALL_THAT_IS_OPEN);
            }
        }

        // A bill rounds its proration credits together, and a credit note counts each of them by itself.
        let lines = self.journal.documents.iter().flat_map(|body| &body.lines);
        let credits = lines.filter(|line| matches!(line.source, Source::Fee { .. }) && line.rate.is_none()).count();
        for (account, cents) in [(RECEIVABLE, credits), (TAX, credits), (PREPAYMENTS, 0)] {
            let left = self.journal.largest_balance(account);
            assert!(left.0 <= cents as i128 * Money::ONE.0 / 100, "seed {}: {left} remain in {account}", self.seed);
        }
    }
}

fn request(machine: &mut Machine, hierarchy: &HierarchyDocument, request: &SubscriptionRequest) {
    let (view, change) = (machine.state.view(), ChangeRequest::Subscription(request.clone()));
    let proposal = view.propose(&hierarchy.root, (change, &[]), CycleId::FIRST, &machine.store);
    if let Some(command) = proposal.unwrap_or_else(|refusal| panic!("{request:?}: {refusal}")).command() {
        machine.done(command);
    }
}

fn draw_catalogue(rng: &mut SmallRng) -> Value {
    let each_record = json!({ "minimum": one(rng, &["1", "30"]), "step": one(rng, &["1", "6"]) });
    let (anchor, mut plans) = (*one(rng, &["start", "calendar"]), Vec::new());
    for name in PLANS {
        let anchor = if chance(rng, 80) { anchor } else { *one(rng, &["start", "calendar"]) };
        let (period, mut effective) = (*one(rng, &["month", "month", "month", "quarter", "year"]), date(2027, 10, 1));
        for _ in 0..rng.random_range(1..=3) {
            let mut plan = draw_plan(rng, period);
            (plan["name"], plan["anchor"], plan["effective"]) = (json!(name), json!(anchor), json!(effective));
            plans.push(plan);
            effective += rng.random_range(40..200).days();
        }
    }
    json!({
        "kind": "Catalogue", "name": "api", "currency": "USD", "effective": "2027-10", "plans": plans,
        "meters": [{ "id": "calls", "service": "api", "usage_type": "calls", "bucket": "day", "each_record": each_record }],
        "skus": [{ "id": "calls", "match": { "service": "api" }, "unit": "calls", "rate": LIST_RATE }],
    })
}

fn draw_plan(rng: &mut SmallRng, period: &str) -> Value {
    let some = |rng: &mut SmallRng, own: Value| if chance(rng, 60) { vec![own] } else { Vec::new() };
    let (due, amount) = (*one(rng, &["advance", "advance", "arrears"]), *one(rng, &["30", "100", "160"]));
    let mut fees = vec![json!({ "id": "base", "amount": amount, "period": period, "in": due })];
    let seat = json!({ "id": "seat", "amount": "7", "period": period, "in": due, "per_seat": true, "free_seats": "1" });
    fees.extend(some(rng, seat));
    fees.extend(some(rng, json!({ "id": "set-up", "amount": "49", "period": "once" })));

    let (units, per_seat, carry_over) = (*one(rng, &["100", "500"]), chance(rng, 50), rng.random_range(0..3));
    let allowance = json!({ "id": "calls", "units": units, "per_seat": per_seat, "carry_over": carry_over });
    let price = json!({ "id": "calls", "model": "per_unit", "rate": one(rng, &["0.08", "0.06", "0.15"]) });
    let discount =
        json!({ "id": "off", "percent": "25", "of": "usage", "months": one(rng, &[None, Some(1), Some(3)]) });
    json!({
        "kind": "Plan", "catalogue": "api", "for": one(rng, &["new", "renewal", "all"]), "fees": fees,
        "trial_days": one(rng, &[0, 0, 14, 45]), "notice_days": one(rng, &[0, 30]),
        "allowances": some(rng, allowance), "prices": some(rng, price), "discounts": some(rng, discount),
    })
}

/// A subscription as it is known at the end of each cycle. Nothing follows its cancellation.
fn draw_subscriptions(rng: &mut SmallRng, model: &Subscriber<'_>, starts: &[Date]) -> Vec<Value> {
    let (plan, from) = (*one(rng, &PLANS), starts[0] + one(rng, &[0, 0, 10, 27]).days());
    let with =
        |changes: &[Value]| json!({ "id": "main", "plan": plan, "seats": "2", "from": from, "changes": changes });
    let (mut changes, mut days) = (Vec::<Value>::new(), vec![from]);
    while changes.len() < 18 && changes.last().is_none_or(|last| last["status"] != "cancelled") {
        let before = days[changes.len()];
        let next_cycle = starts.iter().find(|start| **start > before).filter(|_| chance(rng, 15));
        let day = next_cycle.copied().unwrap_or(before + rng.random_range(1..45).days());
        let settle = *one(rng, &[None, None, Some("time"), Some("next"), Some("difference"), Some("full")]);
        let mut change = match rng.random_range(0..20) {
            0..9 => json!({ "plan": one(rng, &PLANS), "settle": settle }),
            9..14 => json!({ "seats": rng.random_range(1..9).to_string(), "settle": settle }),
            14..16 => json!({ "status": "paused" }),
            16..19 => json!({ "status": "active" }),
            _ => json!({ "status": "cancelled", "settle": one(rng, &["time", "next"]) }),
        };
        change["from"] = json!(day);
        changes.push(change);
        days.push(day);

        // A way to settle that the plans do not allow would be refused.
        let is_impossible = |own: &Day<'_>| own.date == day && own.settled.is_some() && own.settled != settle;
        if matches!(settle, Some("difference" | "full")) && model.days(&with(&changes), day).iter().any(is_impossible) {
            changes.last_mut().expect("just pushed")["settle"] = json!(null);
        }
    }
    starts[1..].iter().map(|until| with(&changes[..days[1..].partition_point(|day| day < until)])).collect()
}

/// The records of a cycle, many of them close to midnight, and what they count on each day.
fn draw_usage(
    rng: &mut SmallRng,
    meter: &Value,
    bounds: &[Date],
    zone: &str,
) -> (Vec<UsageRecord>, BTreeMap<Date, Exact>) {
    let (mut records, mut days) = (Vec::new(), BTreeMap::<Date, Exact>::new());
    for number in 0..rng.random_range(0..8) {
        let day = bounds[0] + rng.random_range(0..(bounds[1] - bounds[0]).get_days()).days();
        let (quantity, minute) = (rng.random_range(1..400), *one(rng, &[0, 720, 1_439]));
        *days.entry(day).or_default() += counted(meter, quantity);
        records.push(read(&json!({
            "id": format!("{day}-{number}"), "account": "acme", "service": "api", "usage_type": "calls",
            "quantity": quantity.to_string(), "start": instant(day, minute, zone),
        })));
    }
    (records, days)
}

fn cases(days: &[Day<'_>], until: Date) -> Vec<String> {
    let of = |day: &Day<'_>| {
        [day.settled, day.is_trial.then_some("trial"), day.is_paused.then_some("pause")]
            .map(|own| own.map(String::from))
    };
    let end = days.last().filter(|last| last.date < until).map(|_| "end".to_owned());
    days.iter().flat_map(of).flatten().chain(end).collect()
}

fn without_changes(subscription: &Value) -> Value {
    let mut own = subscription.clone();
    own["changes"] = json!([]);
    own
}

fn total(bills: &[BillBody]) -> Exact {
    bills.iter().map(|bill| exact(&bill.total.to_string())).total()
}

/// When the clocks of a zone show a minute of a day.
fn instant(day: Date, minute: i32, zone: &str) -> Timestamp {
    let shown = day.at((minute / 60) as i8, (minute % 60) as i8, 0, 0).in_tz(zone).expect("a known zone");
    Timestamp(shown.timestamp().as_nanosecond() as i64)
}

fn cycle_id(month: i32) -> CycleId {
    format!("{}-{:02}", month / 12, month % 12 + 1).parse().expect("a cycle")
}

fn read<D: DeserializeOwned>(value: &Value) -> D {
    serde_json::from_str(&value.to_string()).unwrap_or_else(|error| panic!("{error}: {value}"))
}
