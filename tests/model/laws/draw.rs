//! Draws ordinary deals. Each optional field keeps its default at least half of the time.

use jiff::ToSpan as _;
use rand::Rng as _;
use rand::rngs::SmallRng;
use reckoner_model::draw::words::{chance, one};
use reckoner_model::model::series::list;
use serde_json::{Value, json};

use crate::deal::{Deal, MONTHS, SKUS, START, Usage, cycle, merged};

pub fn deal(rng: &mut SmallRng) -> Deal {
    let mut prices = Vec::from(SKUS.map(|sku| price(rng, sku)));
    let mut plans = Vec::from_iter(chance(rng, 50).then(|| plan(rng)));
    if chance(rng, 20) {
        let position = rng.random_range(0..SKUS.len());
        prices[position] = special_price(rng, SKUS[position]);
        if ["records", "prorate"].iter().any(|key| !prices[0][key].is_null()) {
            plans.iter_mut().for_each(|plan| plan["allowances"] = json!([]));
        }
        let of_plan = plans.first_mut().and_then(|plan| plan["prices"].get_mut(position));
        if let Some(price) = of_plan.filter(|_| prices[0]["reached_by"].is_null()) {
            *price = prices[0].clone();
        }
    }
    let subscription = plans.first().map(|_| {
        let seats = json!({ "from": START + rng.random_range(20..59).days(), "seats": "5" });
        let (from, changes) = (START + one(rng, &[0, 0, 9, 19]).days(), some(rng, seats));
        json!({ "id": "main", "plan": "basic", "seats": one(rng, &["1", "3"]), "from": from, "changes": changes })
    });
    let mut clauses = clauses(rng, if plans.is_empty() { 25 } else { 8 });
    // A change moves the fees of other plans between cycles, which alters the value of a term for a cycle.
    let is_monthly = |plan: &Value| plan["fees"][0]["period"] == "month" && plan["anchor"].is_null();
    for plan in plans.iter_mut().filter(|plan| !is_monthly(plan)) {
        clauses.retain(|clause| {
            matches!(clause["mechanism"].as_str(), Some("private_rate" | "waiver" | "usage_commitment"))
        });
        plan["discounts"].as_array_mut().expect("a list").retain(|discount| discount["amount"].is_null());
    }
    // The value of a private rate or a waiver depends on the days that bear a price's maximum.
    let mut all_prices = prices.iter().chain(plans.iter().flat_map(|plan| list(plan, "prices")));
    if all_prices.any(|price| price["maximum"].is_string()) {
        clauses.retain(|clause| !matches!(clause["mechanism"].as_str(), Some("private_rate" | "waiver")));
    }

    let accounts = if chance(rng, 50) { &["acme"][..] } else { &["acme", "lab"] };
    let usage = (0..rng.random_range(0..10 * MONTHS)).map(|_| Usage {
        account: one::<&str>(rng, accounts),
        sku: one::<&str>(rng, &["calls", "calls", "jobs"]),
        day: START + rng.random_range(0..MONTHS).months() + rng.random_range(0..28).days(),
        quantity: *one(rng, &[0, 1, 10, 10]) * rng.random_range(1..300),
    });
    let usage = usage.collect();
    if chance(rng, 20) {
        clauses.extend(wallet(rng));
    }
    let (delay, has_two_payers, is_shared) = (*one(rng, &[0, 0, 10, 24]), chance(rng, 25), chance(rng, 25));
    let can_be_covered = ["records", "prorate", "payout"].iter().all(|key| prices[1][key].is_null());
    let reservation = (can_be_covered && chance(rng, 50)).then(|| reservation(rng));
    Deal { prices, plans, subscription, reservation, clauses, usage, delay, has_two_payers, is_shared }
}

/// A plan for up to 600 jobs an hour, whose rate is below every price, and the subscription to it.
fn reservation(rng: &mut SmallRng) -> [Value; 2] {
    let upfront = json!({ "id": "upfront", "amount": "30", "period": "once", "per_seat": true });
    let daily = json!({ "id": "daily", "amount": "0.48", "period": "day", "per_seat": true });
    let (category, covers) = (one(rng, &["usage", "spend"]), json!([{ "sku": "jobs", "rate": "0.001" }]));
    let plan = json!({
        "kind": "Plan", "name": "reserved", "catalogue": "app", "effective": START, "months": one(rng, &[2, 12]),
        "fees": ([vec![daily], some(rng, upfront)].concat()),
        "reservation": { "category": category, "per_hour": "0.2", "covers": covers },
    });
    let subscription = json!({
        "id": "reserved", "plan": "reserved", "account": one(rng, &["acme", "lab"]), "seats": one(rng, &["1", "3"]),
        "from": START + one(rng, &[0, 9]).days(), "to": START + MONTHS.months(),
    });
    [plan, subscription]
}

/// A wallet as top-ups leave it. Each lot has one top-up.
fn wallet(rng: &mut SmallRng) -> Vec<Value> {
    let terms =
        json!({ "id": "prepaid", "mechanism": "prepayment", "amount": "0", "purchase": true, "usage_only": true });
    let lots = (0..rng.random_range(1..4)).map(|number| {
        let bought = START + rng.random_range(0..MONTHS).months();
        let expiry = bought + rng.random_range(1..3).months() + one(rng, &[0, 9, 19]).days();
        let id = format!("prepaid~{number}");
        merged(&terms, json!({ "id": id, "wallet": "prepaid", "effective": cycle(bought), "until": expiry }))
    });
    lots.chain([terms.clone()]).collect()
}

fn some(rng: &mut SmallRng, entry: Value) -> Vec<Value> {
    Vec::from_iter(chance(rng, 50).then_some(entry))
}

/// Adds each group of `optional` fields to a document with a chance in `percent`.
fn with(rng: &mut SmallRng, percent: u32, document: Value, optional: impl IntoIterator<Item = Value>) -> Value {
    optional.into_iter().filter(|_| chance(rng, percent)).fold(document, |document, fields| merged(&document, fields))
}

fn price(rng: &mut SmallRng, sku: &str) -> Value {
    let first = json!({ "up_to": one(rng, &["1000", "3000"]), "rate": "0.10" });
    let first = with(rng, 20, first, [json!({ "flat": "20" })]);
    let tiers = json!([first, { "rate": one(rng, &["0.04", "0.04", "0.12"]) }]);
    let capped = json!([{ "up_to": "2000", "rate": "0.10", "cap": "150" }, { "rate": "4", "block": "100" }]);
    let package = with(rng, 30, json!({ "size": "500" }), [json!({ "round": "down" })]);
    let models = [
        json!({ "model": "per_unit", "rate": "0.08" }),
        json!({ "model": "per_unit", "rate": "0.10" }),
        with(rng, 30, json!({ "model": "graduated", "tiers": tiers }), [json!({ "bound": "lower" })]),
        json!({ "model": "graduated", "tiers": capped }),
        json!({ "model": "graduated", "tiers": [{ "up_to": "1000", "flat": "30" }, { "rate": "0.05" }], "flat_when_zero": true }),
        json!({ "model": "volume", "tiers": tiers }),
        json!({ "model": "stairstep", "tiers": [{ "up_to": "2000", "flat": "100" }, { "flat": "300" }] }),
        json!({ "model": "package", "package": package, "rate": "40" }),
        json!({ "model": "percentage", "percent": "7" }),
        with(rng, 50, json!({ "model": "dynamic" }), [json!({ "multiplier": "0.12" })]),
    ];
    let limit = one(
        rng,
        &[json!({ "minimum": "300" }), json!({ "maximum": "350" }), json!({ "minimum": "100", "maximum": "400" })],
    )
    .clone();
    // The file reader writes the default of `prorate_limits` into a document.
    let limit =
        with(rng, 30, merged(&limit, json!({ "prorate_limits": "days" })), [json!({ "prorate_limits": "none" })]);
    let price = merged(one(rng, &models), json!({ "id": sku }));
    let price = with(rng, 35, price, [json!({ "free_units": "800" }), limit]);
    let rare = [
        json!({ "name": "Usage" }),
        json!({ "round_units": { "decimals": -2, "mode": "up" } }),
        json!({ "pool": { "split_by": ["account", "sku"] } }),
        json!({ "attribution": "sequence" }),
        json!({ "per_record": "0.25" }),
    ];
    with(rng, 12, price, rare)
}

/// Prices that cannot be combined with the usual options.
fn special_price(rng: &mut SmallRng, sku: &str) -> Value {
    let records = with(rng, 50, json!({ "minimum": "2", "maximum": "150" }), [json!({ "free": 1 })]);
    let by_jobs = json!([{ "meter": "jobs", "up_to": ["2000"] }]);
    let tiers = json!([{ "up_to": "1000", "rate": "0.10" }, { "rate": "0.04" }]);
    let change = json!({ "from": START + rng.random_range(1..80).days(), "rate": "0.07" });
    let prices = [
        json!({ "model": "per_unit", "rate": "0.10", "records": records }),
        json!({ "model": "per_unit", "rate": "0.10", "changes": [change] }),
        match sku {
            "calls" => {
                json!({ "model": "volume", "tiers": [{ "rate": "0.10" }, { "rate": "0.05" }], "reached_by": by_jobs })
            }
            _ => json!({ "model": "per_unit", "rate": "0.01", "payout": true }),
        },
        json!({ "model": "graduated", "tiers": tiers, "prorate": "ladder" }),
    ];
    merged(one(rng, &prices), json!({ "id": sku }))
}

fn plan(rng: &mut SmallRng) -> Value {
    let (period, factor) = *one(rng, &[("month", 1), ("month", 1), ("year", 12)]);
    let timing = with(rng, 50, json!({ "period": period }), [json!({ "in": "advance" })]);
    let fee = |id: &str, amount: u32| merged(&timing, json!({ "id": id, "amount": (amount * factor).to_string() }));
    let seat = with(rng, 30, merged(&fee("seat", 15), json!({ "per_seat": true })), [json!({ "free_seats": "1" })]);
    let base = with(rng, 20, fee("base", 90), [json!({ "name": "Base", "service": "platform", "unit": "months" })]);
    let tiers = json!([{ "up_to": "2", "amount": (20 * factor).to_string() }, { "amount": (10 * factor).to_string() }]);
    let tiered = json!({ "id": "seat", "per_seat": true, "model": one(rng, &["graduated", "volume"]), "tiers": tiers });
    let seat = if chance(rng, 25) { merged(&timing, tiered) } else { seat };
    let proration = [json!({ "prorate": "time" }), json!({ "prorate": "days", "days": 30 * factor })];
    let base = if chance(rng, 25) { merged(&base, one(rng, &proration).clone()) } else { base };
    let set_up = json!({ "id": "set-up", "amount": "50", "period": "once" });
    let fees = [vec![base], some(rng, seat), some(rng, set_up)].concat();

    let allowance = json!({ "id": "included", "skus": ["calls"], "units": one(rng, &["1000", "4000"]) });
    let options = [
        json!({ "per_seat": true }),
        json!({ "carry_over": 1 }),
        json!({ "prorate": "none" }),
        json!({ "period": "quarter" }),
        json!({ "shared": true }),
        json!({ "keep_included": true }),
    ];
    let (allowance, price) = (with(rng, 20, allowance, options), price(rng, "calls"));
    let discount = |rng: &mut SmallRng, discount: Value| {
        let options = [json!({ "months": 2 }), json!({ "of": one(rng, &["fees", "usage"]) })];
        let discount = with(rng, 35, discount, options);
        chance(rng, 30).then_some(discount)
    };
    let discounts = [
        json!({ "id": "offer", "percent": "20" }),
        json!({ "id": "loyal", "percent": "50" }),
        json!({ "id": "off", "amount": "25" }),
    ];
    let discounts = Vec::from_iter(discounts.into_iter().filter_map(|terms| discount(rng, terms)));

    let plan = json!({
        "kind": "Plan", "name": "basic", "catalogue": "app", "effective": START, "fees": fees,
        "allowances": some(rng, allowance), "prices": some(rng, price), "discounts": discounts,
    });
    let entitlements = json!({ "features": { "sso": true }, "caps": [{ "id": "budget", "spend": "100" }] });
    let plan = with(rng, 15, plan, [entitlements, json!({ "months": 2 })]);
    let trial = with(rng, 40, json!({ "trial_days": 14 }), [json!({ "trial": { "free_skus": ["calls"] } })]);
    with(
        rng,
        25,
        plan,
        [trial, json!({ "anchor": "start" }), json!({ "notice_days": 30 }), json!({ "for": "renewal" })],
    )
}

/// A clause with the defaults that the file reader writes into a floor.
pub fn floor(mechanism: &str, terms: Value) -> Value {
    let defaults = match mechanism {
        "minimum" => json!({ "per": "customer", "counts_fees": true }),
        "usage_commitment" => json!({ "discount_true_up": true }),
        "commitment" => json!({ "counts_fees": true, "on_end": "term" }),
        "percent_fee" => json!({ "only_if_used": false }),
        _ => json!({}),
    };
    merged(&merged(&defaults, json!({ "mechanism": mechanism })), terms)
}

fn clauses(rng: &mut SmallRng, percent: u32) -> Vec<Value> {
    let (calls, jobs) = (json!({ "service": "calls" }), json!({ "service": "jobs" }));
    let ladder =
        |key: &str, bound: &str, [first, second]: [&str; 2]| json!([{ "up_to": bound, key: first }, { key: second }]);
    let threshold = one(rng, &[json!({ "spend": "300" }), json!({ "quantity": "4000" })]).clone();
    let trigger =
        with(rng, 20, merged(&threshold, json!({ "scope": calls })), [json!({ "bound": "upper", "per": "customer" })]);
    let (trigger, group) = (json!({ "trigger": trigger }), json!({ "exclusive_group": "best" }));
    let (yearly, customer) = (json!({ "period": "contract_year" }), json!({ "per": "customer" }));
    let (scope, exclude) = (json!({ "scope": calls }), json!({ "exclude": [jobs] }));
    let fee_tiers = json!({ "tiers": ladder("percent", "400", ["10", "5"]) });

    let owner = json!({ "account": "lab", "sharing": false });
    let each = |only_if_used: bool| json!({ "per": "payer", "only_if_used": only_if_used });
    let owing = one(rng, &[json!({ "payer": "acme" }), each(false), each(true)]).clone();
    let second_year =
        json!({ "starts": "2025-03", "years": ["2000", "1500"], "percent": "0", "percent_by_year": ["5", "8"] });
    let top_up = json!({ "purchase": true, "auto_top_up": { "below": "10", "amount": "100" } });

    let kinds = [
        ("private_rate", json!({ "scope": jobs, "rate": "0.06" }), vec![json!({ "may_raise": true })]),
        (
            "private_rate",
            json!({ "scope": calls, "tiers": ladder("rate", "2500", ["0.08", "0.03"]) }),
            vec![yearly.clone(), customer.clone(), json!({ "model": "volume", "bound": "lower" })],
        ),
        (
            "usage_commitment",
            json!({ "amount": "500", "true_up": true }),
            vec![scope.clone(), json!({ "overage_factor": "1.2" }), json!({ "discount_true_up": false })],
        ),
        (
            "waiver",
            json!({ "source": jobs, "target": calls }),
            vec![json!({ "percent": "50" }), json!({ "source_units": "2", "target_units": "3" }), customer.clone()],
        ),
        (
            "percent",
            json!({ "kind": "service", "scope": calls, "percent": "20" }),
            vec![trigger.clone(), group.clone()],
        ),
        (
            "percent",
            json!({ "kind": "cross_service", "percent": "10" }),
            vec![trigger, group, exclude.clone(), json!({ "base": "stage" })],
        ),
        (
            "volume",
            json!({ "bands": ladder("percent", "450", ["2", "15"]) }),
            vec![yearly, json!({ "model": "graduated" }), scope.clone(), customer.clone(), json!({ "bound": "upper" })],
        ),
        (
            "volume",
            json!({ "scope": jobs, "measure": "quantity", "bands": ladder("percent", "2000", ["0", "10"]) }),
            vec![],
        ),
        (
            "fixed_discount",
            json!({ "amount": "60" }),
            vec![scope.clone(), json!({ "text": "Rebate" }), json!({ "lasting": true })],
        ),
        (
            "credit",
            json!({ "amount": "500" }),
            vec![scope.clone(), json!({ "stage": "after" }), json!({ "priority": 1 }), owner],
        ),
        (
            "prepayment",
            json!({ "amount": "900" }),
            vec![json!({ "purchase": true }), json!({ "percent": "10" }), top_up],
        ),
        (
            "minimum",
            json!({ "amount": "400" }),
            vec![scope.clone(), owing, json!({ "carry_over": true }), json!({ "counts_fees": false })],
        ),
        ("maximum", json!({ "amount": "700" }), vec![exclude, customer]),
        (
            "percent_fee",
            one(rng, &[json!({ "percent": "10" }), fee_tiers]).clone(),
            vec![json!({ "minimum": "70" }), json!({ "base": "list" }), json!({ "per": "account" }), scope],
        ),
        (
            "fee",
            json!({ "amount": "100" }),
            vec![json!({ "quantity": "2" }), json!({ "once": true }), json!({ "service": "support" })],
        ),
        ("custom_line", json!({ "percent": "3" }), vec![json!({ "itemised": true })]),
        (
            "usage_commitment",
            json!({ "scope": jobs, "quantity": "3000", "true_up": true, "true_up_rate": "0.05" }),
            vec![],
        ),
        (
            "commitment",
            json!({ "years": ["2000"], "percent": "5" }),
            vec![
                json!({ "credits_reduce": true }),
                json!({ "marketplace": jobs, "marketplace_share": "0.5" }),
                json!({ "own_bill": false, "prorate": true, "on_end": "elapsed" }),
                second_year,
                json!({ "rollover": "0.2", "carry_surplus": true }),
            ],
        ),
        ("tax", json!({ "rates": [{ "name": "VAT", "percent": "20" }] }), vec![json!({ "included": true })]),
        (
            "currency",
            json!({ "from": "USD", "to": "EUR", "rates": [{ "effective": START, "rate": "0.9" }] }),
            vec![json!({ "decimals": 0 })],
        ),
    ];
    let mut clauses = Vec::new();
    for (number, (mechanism, terms, options)) in kinds.into_iter().enumerate() {
        let clause = merged(&floor(mechanism, terms), json!({ "id": format!("{mechanism}-{number}") }));
        clauses.extend(chance(rng, percent).then(|| with(rng, 35, clause, options)));
    }
    clauses
}
