//! Compares the covered lines of random families with a model that goes through each hour in exact numbers.

use std::collections::BTreeMap;

use num_traits::Signed as _;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use rand::{Rng as _, SeedableRng as _};
use reckoner_model::draw::words::{chance, decimal, one};
use reckoner_model::model::exact::{Exact, Total as _, exact, ten_to, whole};
use reckoner_model::sample;
use reckoner_rating::body::bill::{BillBody, LineKind};
use serde_json::json;

use super::family::{ACCOUNTS, Family, Reservation, Usage, covered_units, sum_of, twelfths};

const FAMILIES: u64 = 2_000;
const SKUS: [&str; 3] = ["large", "medium", "small"];
/// The usage and the terms lie in these hours, which span a midnight.
const HOURS: std::ops::Range<i64> = 20..28;

/// The units of one tier that an account uses in an hour.
struct Slice {
    account: &'static str,
    sku: &'static str,
    price: Exact,
    left: Exact,
}

fn draw(rng: &mut SmallRng) -> Family {
    let price = |rng: &mut SmallRng| match *one(rng, &["1", "2", "4"]) {
        rate if chance(rng, 70) => json!({ "model": "per_unit", "rate": rate }),
        rate => {
            let first = json!({ "up_to": "7", "rate": one(rng, &["0", "5"]) });
            json!({ "model": "graduated", "tiers": [first, { "rate": rate }] })
        }
    };
    let account = |rng: &mut SmallRng| one(rng, &ACCOUNTS).0;
    let prices = SKUS.map(|sku| (sku, price(rng))).to_vec();

    let reservations = Vec::from_iter((0..rng.random_range(1..6)).map(|number| {
        let skus = Vec::from_iter(SKUS.into_iter().filter(|sku| *sku == "small" || chance(rng, 60)));
        let covers = Vec::from_iter(skus.into_iter().map(|sku| (sku, *one(rng, &["0.5", "0.7", "1", "1.4", "3"]))));
        let from = if chance(rng, 60) { 0 } else { rng.random_range(HOURS) };
        Reservation {
            owner: account(rng),
            category: one::<&str>(rng, &["usage", "spend"]),
            priority: rng.random_range(0..2),
            seats: rng.random_range(1..4),
            from,
            to: chance(rng, 30).then(|| rng.random_range(from.max(HOURS.start) + 1..=HOURS.end)),
            ..Reservation::spend(&format!("r{number}"), one::<&str>(rng, &["1", "2.5", "7"]), &covers)
        }
    }));
    let usage = Vec::from_iter((0..rng.random_range(0..60)).map(|_| Usage {
        account: account(rng),
        sku: one::<&str>(rng, &SKUS),
        hour: rng.random_range(HOURS),
        quantity: decimal(rng, 9, 2),
    }));
    let rate = json!({ "id": "rate", "mechanism": "private_rate", "scope": { "sku": "small" }, "rate": "0.8" });
    Family {
        prices,
        reservations,
        usage,
        mode: Some(one::<&str>(rng, &["open", "prioritized", "restricted"])),
        off: Vec::from_iter(chance(rng, 40).then(|| account(rng))),
        clauses: Vec::from_iter(chance(rng, 30).then_some(rate)),
        offsets: Vec::new(),
    }
}

/// Spreads the paid usage lines of the bills without reservations over their hours.
fn slices_in(hour: i64, family: &Family, plain: &[BillBody]) -> Vec<Slice> {
    let mut slices = Vec::new();
    for bill in plain {
        for line in bill.lines.iter().filter(|line| line.kind() == LineKind::Usage && line.amount.0 > 0) {
            let item = bill.item(line).unwrap();
            let of_item =
                |usage: &&Usage| usage.account == item.series.account.as_str() && usage.sku == item.sku.as_str();
            let usage = Vec::from_iter(family.usage.iter().filter(of_item));
            let in_hour = usage.iter().filter(|usage| usage.hour == hour).map(|usage| exact(&usage.quantity)).total();
            let share = in_hour / usage.iter().map(|usage| exact(&usage.quantity)).total();

            let (account, sku, list) = (usage[0].account, usage[0].sku, exact(&line.rate.unwrap().to_string()));
            let price = if sku == "small" && !family.clauses.is_empty() { list.min(exact("0.8")) } else { list };
            slices.push(Slice { account, sku, price, left: twelfths(line.quantity.unwrap().0) * share });
        }
    }
    slices
}

fn serves(pass: &str, owner: &str, account: &str, family: &Family) -> bool {
    let [giver, taker] = [owner, account].map(|id| ACCOUNTS.into_iter().find(|known| known.0 == id).unwrap());
    let shares = giver.1 == taker.1 && !family.off.contains(&owner) && !family.off.contains(&account);
    match pass {
        "owner" => owner == account,
        "group" => family.mode != Some("open") && shares && giver.2.is_some() && giver.2 == taker.2,
        _ => family.mode != Some("restricted") && shares,
    }
}

/// The covered units by reservation, account and SKU, and their on-demand cost.
fn model(family: &Family) -> (BTreeMap<[String; 3], Exact>, Exact) {
    let (plain, mut covered, mut cost) = (family.with([]).bills(), BTreeMap::<_, Exact>::new(), Exact::ZERO);
    for hour in HOURS {
        let mut slices = slices_in(hour, family, &plain);
        let is_running = |reserved: &&Reservation| reserved.from <= hour && reserved.to.is_none_or(|to| hour < to);
        let mut running = Vec::from_iter(
            family
                .reservations
                .iter()
                .filter(is_running)
                .map(|reserved| (reserved, exact(&reserved.per_hour) * whole(reserved.seats.into()))),
        );
        running.sort_by_key(|(reserved, _)| (reserved.from, &reserved.id));

        let ranks = [("usage", 0), ("usage", 1), ("spend", 0), ("spend", 1)];
        for (rank, pass) in ranks.into_iter().flat_map(|rank| ["owner", "group", "all"].map(|pass| (rank, pass))) {
            for (reserved, budget) in running.iter_mut().filter(|(one, _)| (one.category, one.priority) == rank) {
                let is_spend = reserved.category == "spend";
                let mut candidates = Vec::from_iter(slices.iter_mut().filter_map(|slice| {
                    let rate = exact(reserved.covers.iter().find(|(sku, _)| *sku == slice.sku)?.1);
                    let saves = !is_spend || rate <= slice.price;
                    (saves && serves(pass, reserved.owner, slice.account, family)).then_some((slice, rate))
                }));
                candidates.sort_by_key(|(slice, rate)| {
                    (is_spend.then(|| rate / &slice.price), rate.clone(), slice.account, slice.sku)
                });
                for (slice, rate) in candidates {
                    let units = slice.left.clone().min(&*budget / &rate);
                    slice.left -= &units;
                    *budget -= &units * rate;
                    cost += &units * &slice.price;
                    *covered.entry([reserved.id.clone(), slice.account.into(), slice.sku.into()]).or_default() += units;
                }
            }
        }
    }
    (covered, cost)
}

/// The model rounds nothing. It covers no unit twice and exceeds no budget, so neither does a bill that equals it.
#[test]
fn covered_lines_equal_the_hourly_model() {
    let (mut with_cover, is_near) = (0, |one: &Exact, other: &Exact| (one - other).abs() < ten_to(-8));
    for seed in sample::seeds(FAMILIES) {
        let family = draw(&mut SmallRng::seed_from_u64(seed));
        let (bills, (expected, cost)) = (family.bills(), model(&family));
        let found = covered_units(&bills);
        for key in expected.keys().chain(found.keys()) {
            let [found, expected] = [&found, &expected].map(|units| units.get(key).cloned().unwrap_or_default());
            assert!(is_near(&found, &expected), "seed {seed}, {key:?}: {found} and not {expected}\n{family:?}");
        }
        assert!(is_near(&-sum_of(&bills, &[LineKind::Covered]), &cost), "seed {seed}");

        let hours = |reserved: &Reservation| {
            i128::from((reserved.to.unwrap_or(720) - reserved.from) * i64::from(reserved.seats))
        };
        let fees = family.reservations.iter().map(|reserved| exact(&reserved.hourly_fee) * whole(hours(reserved)));
        assert!(is_near(&sum_of(&bills, &[LineKind::Fee]), &fees.total()), "seed {seed}");
        with_cover += usize::from(!found.is_empty());
    }
    assert!(with_cover >= sample::seeds(FAMILIES).count() / 2, "only {with_cover} families have covered usage");
}

#[test]
fn late_usage_in_any_order_adds_up_to_the_bill_of_usage_on_time() {
    for seed in sample::seeds(FAMILIES) {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let mut family = draw(rng);
        let on_time = family.bills();
        family.usage.shuffle(rng);

        let mut billed = Vec::new();
        for part in 1..=3 {
            let so_far = Family { usage: family.usage[..family.usage.len() * part / 3].to_vec(), ..family.clone() };
            billed.extend(so_far.bills_after("2026-09", &billed).unwrap());
        }
        assert_eq!(covered_units(&billed), covered_units(&on_time), "seed {seed}");
        for kind in [LineKind::Usage, LineKind::Covered, LineKind::Fee, LineKind::Discount] {
            assert_eq!(sum_of(&billed, &[kind]), sum_of(&on_time, &[kind]), "seed {seed}, {kind:?}");
        }
    }
}
