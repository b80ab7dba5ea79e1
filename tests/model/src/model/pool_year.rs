//! Pools of prices that last a contract year (docs/pricing/rules/annual-tiers.md): every month goes on where the one
//! before it ended. So all of them come to what the year costs at once.

use std::collections::BTreeMap;

use serde_json::Value;

use super::balance::{of_months, of_payer, of_year};
use super::calendar::{Cycle, cycle_name, months};
use super::charge::{apply_tiers, give_free, hold_at, per_record, push};
use super::exact::{Exact, Total as _, exact, whole};
use super::ladder::{Slice, cost, ladder, tier_of, tiers_of};
use super::line::Line;
use super::pool::{ALWAYS, Pool, PricedUse, is_yearly, parts};
use super::pool_payments::{TakenBack, take};
use super::rounding::{is_by_line, payable_of};
use super::series::{Member, list, names, number, text};
use super::subscriptions::standing_for;
use super::year_bills::{LadderPart, YearTerms};

/// The contract year that a cycle is in.
pub struct Year<'a> {
    pub begins: Cycle,
    cycle: Cycle,
    /// The cycle is the year's last, or the contract's: what the year is short of is due.
    settles: bool,
    /// The cycle goes on, so nothing is short of a minimum yet.
    pub is_interim: bool,
    /// What the bills of earlier cycles posted.
    earlier: &'a BTreeMap<String, Exact>,
    year_terms: &'a [YearTerms<'a>],
    pub postings: BTreeMap<String, Exact>,
    /// On whose bills it is noted that a year is settled, also where nothing is charged.
    pub settled_on: Vec<String>,
    /// What earlier cycles were charged and have back now.
    pub taken_back: Vec<TakenBack>,
}

impl<'a> Year<'a> {
    /// Years count from the `starts` of the contract in force, without one from the hierarchy's `first` cycle.
    pub fn of(
        contract: Option<&Value>,
        first: Cycle,
        cycle: &str,
        earlier: &'a BTreeMap<String, Exact>,
        year_terms: &'a [YearTerms<'a>],
    ) -> Year<'a> {
        let starts =
            contract.map_or(first, |contract| months(text(&contract["starts"], text(&contract["effective"], ""))));
        let cycle = months(cycle);
        let since = (cycle - starts) % 12;
        let ends = contract.and_then(|contract| contract["until"].as_str()).map(months);
        let settles = since == 11 || ends == Some(cycle + 1);
        let (postings, settled_on, taken_back) = (BTreeMap::new(), Vec::new(), Vec::new());
        Year {
            begins: cycle - since,
            cycle,
            settles,
            is_interim: false,
            earlier,
            year_terms,
            postings,
            settled_on,
            taken_back,
        }
    }

    fn before(&self, balance: &str) -> Exact {
        self.earlier.get(balance).cloned().unwrap_or_default()
    }

    /// The balance of a pool; each payer has its own unless the price's pool is of all together.
    fn name(&self, price: &Value, of: &str, payer: &str) -> String {
        let name = of_year(&format!("pool_{of}"), text(&price["id"], ""), self.begins);
        if is_of_payer(price) { of_payer(&name, Some(payer)) } else { name }
    }

    /// The balance of what one cycle was charged of the pool's minimum.
    fn shortfall(&self, price: &Value, payer: &str, cycle: Cycle) -> String {
        let name = of_months("pool_shortfall", text(&price["id"], ""), cycle, self.begins + 12);
        if is_of_payer(price) { of_payer(&name, Some(payer)) } else { name }
    }

    /// What earlier cycles were charged for a pool, and who paid it, without what came back.
    fn billed_to_others(&self, price: &Value, payer: &str) -> BTreeMap<String, Exact> {
        let ends = format!("..{}-01", cycle_name(self.begins + 12));
        let is_its = |name: &&String| match name.split('/').collect::<Vec<_>>()[..] {
            ["pool_billed", of, period, own] => {
                price["id"] == of && period.ends_with(&ends) && (!is_of_payer(price) || own == payer)
            }
            _ => false,
        };
        let billed = self.earlier.iter().filter(|(name, charged)| is_its(name) && **charged > whole(0));
        billed.map(|(name, charged)| (name.clone(), charged.clone())).collect()
    }

    /// Takes back of what others were charged; answers how much that is.
    fn take_back(
        &mut self,
        billed: &mut BTreeMap<String, Exact>,
        amount: &Exact,
        what: (&Value, &'static str),
    ) -> Exact {
        let taken = take(billed, amount, what);
        let sum = taken.iter().map(|own| &own.amount).total();
        self.taken_back.extend(taken);
        sum
    }

    fn post(&mut self, price: &Value, of: &str, payer: &str, amount: Exact) {
        *self.postings.entry(self.name(price, of, payer)).or_insert_with(|| whole(0)) += amount;
    }
}

pub fn is_of_payer(price: &Value) -> bool {
    let keys = names(&price["pool"]["split_by"]);
    !keys.contains(&"customer") || keys.contains(&"payer")
}

/// Who stands for a pool that used nothing in a cycle: the payer's own account (of all payers together the root
/// account), under the first SKU of the price. A minimum may be due of a year that ends.
pub fn add_ends(
    catalogue: &Value,
    year: &Year<'_>,
    hierarchy: (&str, &[String]),
    member: &dyn Fn(&str) -> Member,
    used: &mut Vec<PricedUse>,
) {
    let (root, payers) = hierarchy;
    for price in list(catalogue, "prices").iter().filter(|price| is_yearly(price)) {
        let Some(sku) = list(catalogue, "skus").iter().find(|sku| sku["price"] == price["id"]) else { continue };
        let root = [root.to_owned()];
        for account in if is_of_payer(price) { payers } else { &root } {
            // Also where nothing was used: it is corrected where something comes late.
            if !year.settles || number(&price["minimum"], "0").is_zero() {
                continue;
            }
            // Each payer has its own pool, whoever pays for its account now.
            let known = member(account);
            let payer = if is_of_payer(price) { account.clone() } else { known.payer.clone() };
            let state = standing_for(catalogue, sku, account, Member { payer, ..known });
            let same = |own: &&mut PricedUse| {
                let is_own = own.member.payer == state.member.payer && own.group.is_none();
                is_own && own.series == state.series && own.sku["id"] == sku["id"]
            };
            match used.iter_mut().find(same) {
                Some(own) => own.subscribed = true,
                None => used.push(state),
            }
        }
    }
}

/// What a cycle adds to one pool.
pub fn charge_year(catalogue: &Value, pool: &mut Pool<'_>, price: &Value, year: &mut Year<'_>, lines: &mut Vec<Line>) {
    let payer = pool[0].member.payer.clone();
    let name = |of: &str| year.name(price, of, &payer);
    let (units_name, free_name, charge_name) = (name("units"), name("free"), name("charge"));
    let (minimum_name, held_name) = (name("minimum"), name("held"));
    let sequence = text(&price["attribution"], "prorata") == "sequence";
    let used: Exact = pool.iter().map(|used| &used.units).total();

    // The cycle has what the year comes to, less what the earlier ones were billed.
    let cost_name = name("cost");
    let stretches = year.stretches(price, [&units_name, &free_name], &used);
    let free = stretches.iter().map(|own| &own.free).total() - year.before(&free_name);
    let cost = stretches.iter().map(|own| &own.cost).total() - year.before(&cost_name);
    let given = free.clone().max(whole(0)).min(used.clone());
    give_free(pool, &given, sequence, "free", lines, &ALWAYS);

    // The ladder: what the cycle covers of it, and what the year costs beside that.
    let from = lines.len();
    let height = year.before(&units_name).max(whole(0));
    let slices = slices(price, &LadderPart { to: &height + &used - &given, from: height });
    let rest = &cost - slices.iter().map(|(.., amount)| amount).total();
    let (weights, standing) = shares(pool);
    if standing.is_none() {
        apply_tiers(pool, price, slices, sequence, lines, &ALWAYS);
    }
    share(pool, (&weights, standing), "year_to_date", rest.clone().max(whole(0)), lines);
    per_record(pool, price, lines);

    // What others cost less by now comes back to who paid it.
    let less = rest.min(whole(0));
    let here: Exact = lines[from..].iter().map(|line| &line.amount).total();
    let mut others_billed = year.billed_to_others(price, &payer);

    // A maximum holds for all bills of the year together.
    let least = number(&price["minimum"], "0");
    let others = year.before(&units_name) + year.before(&free_name);
    // What free pools took is not the year's.
    let is_used = others + &used > whole(0);
    let exact_charge = &here + &less;
    let charge = if is_by_line(catalogue) { payable_of(catalogue, &exact_charge) } else { exact_charge.clone() };
    let whole_year = held(catalogue, price, &stretches, year.before(&charge_name) + &charge);
    let costs = &whole_year - year.before(&held_name);
    let is_held = price["maximum"].is_string() && costs != charge;

    // What others were charged and is less by now comes back to who paid it; the rest is the cycle's own.
    let due = if costs != charge { &costs } else { &exact_charge };
    let back = (&here - due).min(-&less).max(whole(0));
    let back = year.take_back(&mut others_billed, &back, (price, "year_to_date"));
    let rest = due + back - &here;
    if is_held && here > whole(0) {
        hold_at(&(&here + rest), from, lines);
    } else {
        let origin = if is_held { "maximum" } else { "year_to_date" };
        share(pool, (&weights, standing), origin, rest, lines);
    }

    // A minimum is due when the year is settled; what later months of it use counts against what was missing then.
    let settles = year.settles;
    let least = if settles { least } else { year.before(&minimum_name) };
    let short = if is_used && !year.is_interim { (&least - whole_year).max(whole(0)) } else { whole(0) };
    let charged: Vec<(Cycle, Exact)> = (year.begins..year.begins + 12)
        .map(|cycle| (cycle, year.before(&year.shortfall(price, &payer, cycle))))
        .collect();
    let missing = short - charged.iter().map(|(_, amount)| amount).total();
    // What is too much by now comes back to who was charged it.
    others_billed.retain(|name, _| {
        let month = months(&name.split('/').nth(2).expect("a time")[..7]);
        charged.iter().any(|(cycle, amount)| *cycle == month && *amount > whole(0))
    });
    let back = year.take_back(&mut others_billed, &-&missing, (price, "minimum"));
    share(pool, (&weights, standing), "minimum", &missing + back, lines);
    year.post(price, "charge", &payer, charge);
    year.post(price, "held", &payer, costs);
    let name = year.shortfall(price, &payer, year.cycle);
    *year.postings.entry(name).or_insert_with(|| whole(0)) += missing;
    if settles {
        // Once for a year, also where it ended with a contract before and went on.
        let noted = year.before(&minimum_name);
        if least != noted {
            year.post(price, "minimum", &payer, least - noted);
            year.settled_on.push(pool[standing.unwrap_or(0)].member.payer.clone());
        }
    }
    year.post(price, "units", &payer, used - &free);
    year.post(price, "free", &payer, free);
    year.post(price, "cost", &payer, cost);
}

/// Months of a year under one price list.
struct Stretch<'a> {
    price: &'a Value,
    free: Exact,
    paid: Exact,
    cost: Exact,
}

impl Year<'_> {
    /// The year from its first month on, where the cycle brings `used` units in all.
    fn stretches<'s>(&'s self, price: &'s Value, counted: [&String; 2], used: &Exact) -> Vec<Stretch<'s>> {
        let others = || {
            self.year_terms.iter().filter_map(move |terms| {
                let own = list(terms.catalogue, "prices").iter().find(|own| own["id"] == price["id"])?;
                Some((own, counted.iter().filter_map(|name| terms.posted.get(*name)).total()))
            })
        };

        // A single fold is only told how far the year had come.
        let told = counted.iter().map(|name| self.before(name)).total();
        let own = used + told - others().map(|(_, units)| units).total();
        let mut all: Vec<Stretch<'_>> = Vec::new();
        for (price, used) in others().chain([(price, own)]).filter(|own| own.1 > whole(0)) {
            let left = number(&price["free_units"], "0") - all.iter().map(|own| &own.free).total();
            let free = left.clamp(whole(0), used.clone());
            all.push(Stretch { price, paid: used - &free, free, cost: whole(0) });
        }

        let (top, mut height) = (all.iter().map(|own| &own.paid).total(), whole(0));
        for own in &mut all {
            let before = cost_up_to(own.price, &height, &top);
            height += &own.paid;
            own.cost = cost_up_to(own.price, &height, &top) - before;
        }
        all
    }
}

/// The balances of a pool whose year has used so many units under one price.
pub fn balances_after(catalogue: &Value, price: &Value, used: Exact) -> [(&'static str, Exact); 5] {
    let free = number(&price["free_units"], "0").min(used.clone());
    let units = used - &free;
    let cost = cost_up_to(price, &units, &units);
    let charge = if is_by_line(catalogue) { payable_of(catalogue, &cost) } else { cost.clone() };
    let held = held(catalogue, price, &[], charge.clone());
    [("free", free), ("units", units), ("cost", cost), ("charge", charge), ("held", held)]
}

/// What a price charges for the first units of a year that has `top` in all.
fn cost_up_to(price: &Value, height: &Exact, top: &Exact) -> Exact {
    if height.is_zero() {
        return whole(0);
    }
    if price["model"] != "volume" {
        return ladder(price, height, None).iter().map(|(.., amount)| amount).total();
    }
    let (tiers, lower) = (tiers_of(price), text(&price["bound"], "upper") == "lower");
    cost(&tiers[tier_of(tiers.iter().map(|tier| tier["up_to"].as_str()), top, lower)], height)
}

/// What a year is charged of `rest`: each month up to the maximum of its own list. The last has what no ladder charged.
fn held(catalogue: &Value, price: &Value, stretches: &[Stretch<'_>], mut rest: Exact) -> Exact {
    let most = |price: &Value| price["maximum"].as_str().map(exact);
    let alike = stretches.chunk_by(|one, next| most(one.price) == most(next.price));
    let mut all: Vec<_> = alike.map(|own| (most(own[0].price), own.iter().map(|own| &own.cost).total())).collect();
    let last = all.pop().map_or(most(price), |(most, _)| most);
    for (_, cost) in &mut all {
        if is_by_line(catalogue) {
            *cost = payable_of(catalogue, cost);
        }
        rest -= &*cost;
    }
    all.into_iter().chain([(last, rest)]).fold(whole(0), |held, (most, cost)| match most {
        Some(most) => (&held + cost).min(most.max(held)),
        None => held + cost,
    })
}

/// By what an amount is divided over a pool: what is left to be paid, else what was used; else one stands for all.
fn shares(pool: &Pool<'_>) -> (Vec<Exact>, Option<usize>) {
    let left: Vec<Exact> = pool.iter().map(|used| used.units.clone()).collect();
    let brought: Vec<Exact> = pool.iter().map(|used| used.quantity.clone()).collect();
    match [left, brought].into_iter().find(|weights| weights.iter().any(|weight| !weight.is_zero())) {
        Some(weights) => (weights, None),
        None => (Vec::new(), Some(pool.iter().position(|used| used.subscribed).unwrap_or(0))),
    }
}

fn share(
    pool: &Pool<'_>,
    (weights, standing): (&[Exact], Option<usize>),
    origin: &str,
    amount: Exact,
    lines: &mut Vec<Line>,
) {
    match standing {
        Some(at) => push(lines, pool[at], origin, whole(0), amount),
        None => {
            for (used, part) in pool.iter().zip(parts(&amount, weights)) {
                push(lines, used, origin, whole(0), part);
            }
        }
    }
}

/// The slices of the part of a ladder that a cycle covers.
fn slices(price: &Value, part: &LadderPart) -> Vec<Slice> {
    let at = |height: &Exact| if height.is_zero() { Vec::new() } else { ladder(price, height, None) };
    let (tiers, lower) = (tiers_of(price), text(&price["bound"], "upper") == "lower");
    let top = tier_of(tiers.iter().map(|tier| tier["up_to"].as_str()), &part.to, lower);
    let units = &part.to - &part.from;
    match text(&price["model"], "per_unit") {
        _ if units.is_zero() => Vec::new(),
        "stairstep" | "package" | "volume" => {
            vec![(top, units, part.sum(|height| cost_up_to(price, height, &part.to)))]
        }
        _ => {
            let below = at(&part.from);
            let slice = |(tier, units, amount): Slice| match below.iter().find(|own| own.0 == tier) {
                Some((_, before, charged)) => (tier, units - before, amount - charged),
                None => (tier, units, amount),
            };
            at(&part.to).into_iter().map(slice).collect()
        }
    }
}
