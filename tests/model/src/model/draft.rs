//! Bills in the making: what was used or is charged by a clause, the lines so far, and the few ways in which a clause
//! adds to them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::balance::paid_by;
use super::calendar::Cycle;
use super::charge::same_item;
use super::currency::Exchange;
use super::exact::{Exact, Total as _, divided, rounded, rounded_by, whole};
use super::line::{Line, ReturnedCharge};
use super::rounding::{SCALE, decimals, is_by_line, payable_of};
use super::series::{Member, Series, in_force, list, matches, names, number, text};
use super::tallies::Tallies;

/// A charge that a floor has added.
#[derive(Clone)]
pub struct TrueUp {
    pub item: usize,
    /// The clause that charged it, then those that have counted it.
    pub floors: Vec<Value>,
    pub units: Exact,
    /// The amount of a shortfall, and whether this cycle settles it.
    pub shortfall: Option<(Exact, bool)>,
}

/// By payer, series, SKU and, for a fee, the origin of its lines.
pub type CreditedCharges = BTreeMap<(String, Series, String, Option<String>), Exact>;

/// What lines belong to: usage of a series, or what a clause itself charges.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    pub member: Member,
    pub series: Series,
    pub sku: String,
    /// The billing group that it is due from, on its payer's account; `None`: from the account itself.
    pub group: Option<String>,
    /// What comes back of a charge that another cycle had.
    pub is_returned: bool,
    /// In the priced unit; zero for what a clause charges.
    pub quantity: Exact,
    /// What was counted of it by time: (minute of the cycle in which a bucket begins, quantity).
    pub lots: Vec<(i64, Exact)>,
    /// Usage, not what a clause charges.
    pub is_usage: bool,
}

impl Item {
    /// What a clause charges to an account, under a service.
    pub fn of_clause(clause: &Value, member: Member, account: &str, service: &str) -> Item {
        let id = text(&clause["id"], "").to_owned();
        let series = Series {
            account: account.to_owned(),
            service: service.to_owned(),
            usage_type: id.clone(),
            operation: String::new(),
            region: String::new(),
            attributes: Vec::new(),
        };
        let (quantity, lots) = (whole(0), Vec::new());
        let (group, is_returned) = (None, false);
        Item { member, series, sku: id, group, is_returned, quantity, lots, is_usage: false }
    }

    /// Whether a line belongs to it.
    pub fn has(&self, line: &Line) -> bool {
        let own = (&self.member.payer, &self.series, &self.sku, &self.group, self.is_returned);
        own == (&line.payer, &line.series, &line.sku, &line.group, line.is_returned)
    }
}

/// All bills of a hierarchy's cycle.
pub struct Draft<'a> {
    pub catalogue: &'a Value,
    pub contract: &'a Value,
    /// `2026-09`.
    pub cycle: &'a str,
    /// In the order of ties: account, SKU, the rest; what clauses charge after all usage.
    pub items: Vec<Item>,
    pub lines: Vec<Line>,
    pub true_ups: Vec<TrueUp>,
    pub tallies: Tallies,
    pub year_begins: Cycle,
    pub credited: &'a CreditedCharges,
    /// The last private rate that changed each item, with its clause.
    pub private_rates: BTreeMap<usize, (Value, Exact)>,
    /// What earlier bills used of lasting balances, and what these use.
    pub balances: &'a BTreeMap<String, Exact>,
    /// What bills of later cycles did before this correction.
    pub later: &'a BTreeMap<String, Exact>,
    /// What earlier bills of the cycle did.
    pub drawn: &'a BTreeMap<String, Exact>,
    pub postings: BTreeMap<String, Exact>,
    /// The items by which clauses charge what a year's usage costs more or less by now, each with what came back.
    pub to_date: Vec<(usize, Vec<usize>)>,
    /// Of those below zero: the weights of money (`None`) and of the funders that have not had their share.
    pub funding: Vec<(usize, BTreeMap<Option<String>, Exact>)>,
    /// What prepayments and lasting discounts drew for items: the item, the balance and the amount.
    pub settled: Vec<(usize, String, Exact)>,
    /// What comes back of earlier cycles' charges.
    pub returned: Vec<ReturnedCharge>,
    /// The payer and amount of each tax line.
    pub taxes: Vec<(String, Exact)>,
    /// What percentages of the bill make of items: each, the item that charges it, and the amount.
    pub percentages: Vec<(usize, usize, Exact)>,
    /// How the bills of payers are converted.
    pub exchange: &'a dyn Fn(&str) -> Option<Exchange>,
    /// What was left of each item when the stage began.
    pub began: Vec<Exact>,
    /// Whether a trigger is met, by its clause and the payer.
    pub triggers: BTreeMap<(String, String), bool>,
    /// Units of slices that waivers took, by the slice's place among the lines.
    pub waived: BTreeMap<usize, Exact>,
    pub member: &'a dyn Fn(&str) -> Member,
}

/// Whether a scope holds an item; every field may be one pattern or several, none holds all.
pub fn in_scope(scope: &Value, item: &Item) -> bool {
    let one_of = |patterns: &Value, value: &str| match patterns {
        Value::String(pattern) => matches(pattern, value),
        Value::Array(patterns) => patterns.iter().any(|pattern| matches(text(pattern, ""), value)),
        _ => true,
    };
    let series = &item.series;
    one_of(&scope["sku"], &item.sku)
        && one_of(&scope["service"], &series.service)
        && one_of(&scope["usage_type"], &series.usage_type)
        && one_of(&scope["operation"], &series.operation)
        && one_of(&scope["region"], &series.region)
        && one_of(&scope["account"], &series.account)
        && one_of(&scope["group"], &item.member.group)
        && one_of(&scope["payer"], &item.member.payer)
        && scope["attributes"]
            .as_object()
            .into_iter()
            .flatten()
            .all(|(name, patterns)| series.attributes.iter().any(|(own, value)| own == name && one_of(patterns, value)))
}

/// How narrow a scope is: a SKU, then what lines are by, then a service, then whose they are.
pub fn granularity(scope: &Value) -> [usize; 4] {
    let names = |field: &&str| !scope[*field].is_null();
    let by = ["usage_type", "operation", "region"].iter().filter(|field| names(field)).count();
    let attributes = scope["attributes"].as_object().map_or(0, |names| names.len());
    let whose = ["account", "group", "payer"].iter().filter(|field| names(field)).count();
    [names(&"sku").into(), by + attributes, names(&"service").into(), whose]
}

impl Draft<'_> {
    /// All payers with a bill.
    pub fn payers(&self) -> Vec<String> {
        let payers: BTreeSet<&String> = self.items.iter().map(|item| &item.member.payer).collect();
        payers.into_iter().cloned().collect()
    }

    /// Whose lines a clause takes together: each payer's own, or (`None`) everyone's.
    pub fn together(&self, clause: &Value, default: &str) -> Vec<Option<String>> {
        match text(&clause["per"], default) {
            "customer" => vec![None],
            _ => self.payers().into_iter().map(Some).collect(),
        }
    }

    /// The usage in a clause's scope, of one payer or of all, without what it excludes.
    pub fn chosen(&self, clause: &Value, payer: Option<&str>) -> Vec<usize> {
        let mut items = self.chosen_all(clause, payer);
        items.retain(|item| self.items[*item].is_usage);
        items
    }

    /// The same, and what clauses charged so far; in the order of ties.
    pub fn chosen_all(&self, clause: &Value, payer: Option<&str>) -> Vec<usize> {
        let excluded = |item: &Item| list(clause, "exclude").iter().any(|scope| in_scope(scope, item));
        let of_payer = |item: &Item| payer.is_none_or(|payer| item.member.payer == payer);
        let holds = |item: &Item| {
            of_payer(item) && in_scope(&clause["scope"], item) && !excluded(item) && self.wins(clause, item)
        };
        let mut items: Vec<usize> = (0..self.items.len()).filter(|at| holds(&self.items[*at])).collect();
        items.sort_by_key(|item| (self.items[*item].series.account.clone(), self.items[*item].sku.clone(), *item));
        items
    }

    /// Of one exclusive group's clauses only the most granular one that matches an item applies to it.
    fn wins(&self, clause: &Value, item: &Item) -> bool {
        let rivals = list(self.contract, "clauses").iter().filter(|other| {
            clause["exclusive_group"].is_string()
                && other["exclusive_group"] == clause["exclusive_group"]
                && in_force(other, self.cycle)
                && !self.is_unmet(other, &item.member.payer)
                && in_scope(&other["scope"], item)
                && !list(other, "exclude").iter().any(|scope| in_scope(scope, item))
        });
        let mut rivals = rivals.map(|other| granularity(&other["scope"]));
        rivals.all(|other| other <= granularity(&clause["scope"]))
    }

    pub fn is_unmet(&self, clause: &Value, payer: &str) -> bool {
        clause["trigger"].is_object()
            && self.triggers.get(&(text(&clause["id"], "").to_owned(), payer.to_owned())) == Some(&false)
    }

    /// The paid slices of an item, by their places among all lines.
    pub fn slices_of(&self, item: usize) -> Vec<usize> {
        let own = |line: &Line| self.items[item].has(line);
        let is_slice = |line: &Line| own(line) && line.origin.parse::<u32>().is_ok();
        (0..self.lines.len()).filter(|at| is_slice(&self.lines[*at])).collect()
    }

    /// Whether a clause of one of these mechanisms made a line.
    pub fn is_by(&self, line: &Line, mechanisms: &[&str]) -> bool {
        let clauses = list(self.contract, "clauses").iter();
        let mut clauses = clauses.filter(|own| mechanisms.contains(&text(&own["mechanism"], "")));
        clauses.any(|own| line.origin.strip_prefix("clause:") == own["id"].as_str())
    }

    /// What a slice costs: private rates changed it, a commitment on usage added to it.
    pub fn left_of(&self, slice: usize) -> Exact {
        self.changed_by(slice, &["private_rate", "usage_commitment"])
    }

    /// A slice with what clauses of some mechanisms changed of it.
    pub fn changed_by(&self, slice: usize, mechanisms: &[&str]) -> Exact {
        let is_price = |line: &&Line| self.is_by(line, mechanisms);
        let changes = self.lines.iter().filter(|line| line.of == Some(slice)).filter(is_price);
        let changes = changes.map(|line| &line.amount);
        self.capped(&self.lines[slice]) + changes.total()
    }

    /// A slice less its share of its price's maximum.
    fn capped(&self, slice: &Line) -> Exact {
        let of_item =
            || self.lines.iter().filter(|line| same_item(line, slice) && line.is_returned == slice.is_returned);
        let excess = -of_item().filter(|line| line.origin == "maximum").map(|line| &line.amount).total();
        let costs = of_item().filter(|line| line.origin == "per_record" || line.origin.parse::<u32>().is_ok());
        let cost: Exact = costs.map(|line| &line.amount).total();
        if excess <= whole(0) || cost <= whole(0) {
            return slice.amount.clone();
        }
        &slice.amount - rounded(&(&slice.amount * excess.min(cost.clone()) / cost), SCALE)
    }

    /// The lines of an item.
    pub fn lines_of(&self, item: usize) -> impl Iterator<Item = &Line> {
        let own = &self.items[item];
        self.lines.iter().filter(|line| own.has(line))
    }

    /// What earlier lines left of an item to be paid.
    pub fn net(&self, item: usize) -> Exact {
        self.lines_of(item).map(|line| &line.amount).total()
    }

    /// Adds a clause's line to an item; nothing is not shown.
    pub fn add(&mut self, clause: &Value, item: usize, of: Option<usize>, amount: Exact) {
        if amount.is_zero() {
            return;
        }
        let Item { member, series, sku, group, is_returned, .. } = self.items[item].clone();
        let (payer, origin, quantity) = (member.payer, format!("clause:{}", text(&clause["id"], "")), whole(0));
        let rate = whole(0);
        let ladder = None;
        self.lines.push(Line { payer, series, sku, group, is_returned, origin, of, ladder, rate, quantity, amount });
    }

    /// Takes an amount off several items, each its share by what is left of it, and no more than there is.
    pub fn take_off(&mut self, clause: &Value, items: &[usize], off: Exact) -> Exact {
        let nets: Vec<Exact> = items.iter().map(|item| self.net(*item)).collect();
        self.take_off_like(clause, items, &nets, off)
    }

    /// The same, shared like `nets`; what is not above zero has no share.
    pub fn take_off_like(&mut self, clause: &Value, items: &[usize], nets: &[Exact], off: Exact) -> Exact {
        let nets: Vec<Exact> = nets.iter().map(|net| net.clone().max(whole(0))).collect();
        let off = self.line_of(off).min(self.usable(nets.iter().total()));
        for (item, part) in items.iter().zip(self.divided(&-off.clone(), &nets)) {
            // Rounding in a band before may have taken more than its part.
            let part = part.max(-self.net(*item).max(whole(0)));
            self.add(clause, *item, None, part);
        }
        off
    }

    /// Divides an amount, in minor units where every line is rounded and the amount has no more decimals than they.
    pub fn divided(&self, amount: &Exact, weights: &[Exact]) -> Vec<Exact> {
        let minor = is_by_line(self.catalogue) && payable_of(self.catalogue, amount) == *amount;
        let scale = if minor { decimals(self.catalogue) } else { SCALE };
        divided(amount, weights, scale).unwrap_or_else(|| vec![whole(0); weights.len()])
    }

    /// What of a balance can be used: whole minor units where every line is rounded.
    pub fn usable(&self, left: Exact) -> Exact {
        let left = left.max(whole(0));
        if is_by_line(self.catalogue) { rounded_by(&left, decimals(self.catalogue), "down") } else { left }
    }

    /// What is taken off, as a line of the bill: rounded where every line is. What is rounded is the line, below zero.
    pub fn line_of(&self, off: Exact) -> Exact {
        if is_by_line(self.catalogue) { -payable_of(self.catalogue, &-off) } else { off }
    }

    /// What earlier bills used of a balance.
    pub fn used_before(&self, balance: &str) -> Exact {
        self.balances.get(balance).cloned().unwrap_or_else(|| whole(0))
    }

    /// What bills of later cycles did.
    pub fn used_later(&self, balance: &str) -> Exact {
        self.later.get(balance).cloned().unwrap_or_else(|| whole(0))
    }

    /// What all other bills used of a balance: gone for what can still be drawn.
    pub fn used_elsewhere(&self, balance: &str) -> Exact {
        self.used_before(balance) + self.used_later(balance)
    }

    /// What all bills and refunds so far used of a balance.
    pub fn posted_to(&self, balance: &str) -> Exact {
        self.used_elsewhere(balance) + self.drawn.get(balance).cloned().unwrap_or_else(|| whole(0))
    }

    /// A clause's amount, and what later cycles drew of a top-up.
    pub fn topped_up(&self, balance: &str, clause: &Value) -> Exact {
        let amount = number(&clause["amount"], "0");
        let top_up = self.used_later(&format!("later_amount/{balance}")) - &amount;
        amount + top_up.min(self.used_later(balance)).max(whole(0))
    }

    /// What of an amount can still be drawn: nothing that the cycle's own bills drew is taken back.
    pub fn left(&self, balance: &str, amount: Exact) -> Exact {
        // What came back to it later was not there yet.
        let left = amount - self.used_before(balance) - self.used_later(balance).max(whole(0));
        // What came back to a balance for a charge is not what was drawn of it.
        let back = -self.restored(balance);
        // Others may have used what does not come back after all.
        let comes_back = self.postings.get(balance).cloned().unwrap_or_else(|| whole(0)).min(whole(0));
        let back = back.max(comes_back);
        left.max(self.drawn.get(balance).cloned().unwrap_or_default() - back)
    }

    /// The amount that the cycle's earlier bills returned to a balance.
    pub fn restored(&self, balance: &str) -> Exact {
        let is_back = |name: &str| paid_by(name).is_some_and(|by| by == balance);
        let back = self.drawn.iter().filter(|(name, amount)| **amount < whole(0) && is_back(name));
        -back.map(|(_, amount)| amount).total()
    }

    /// Charges what is missing in a balance: more than the whole was drawn, since a correction gives less back to it
    /// than the cycle's earlier bills did, and later bills used that.
    pub fn charge_missing(&mut self, clause: &Value, balance: &str, amount: &Exact) {
        let Some(earlier) = self.drawn.get(balance).cloned() else { return };
        let own = self.postings.get(balance).cloned().unwrap_or_else(|| whole(0));
        let missing = self.used_elsewhere(balance) + &own - (self.usable(amount.clone()) - self.usable(-amount));
        let missing = missing.min(own - earlier);
        if missing <= whole(0) {
            return;
        }
        let bearer = self.bearer(clause);
        let charged = self.charge(clause, &bearer, missing);
        self.post(balance, -charged);
    }

    /// Notes that a balance was used.
    pub fn post(&mut self, balance: &str, amount: Exact) {
        *self.postings.entry(balance.to_owned()).or_insert_with(|| whole(0)) += amount;
    }

    /// The account that bears what no usage makes: the clause's, else the payer of the root account.
    pub fn bearer(&self, clause: &Value) -> String {
        let root = || (self.member)(text(&self.contract["customer"], "")).payer;
        clause["account"].as_str().or(clause["payer"].as_str()).map_or_else(root, str::to_owned)
    }

    /// Charges a percentage, of which fees have their part: `amount` is without what a minimum adds.
    pub fn charge_percentage(
        &mut self,
        clause: &Value,
        account: &str,
        (charged, amount): (Exact, Exact),
        base: &[(usize, Exact)],
    ) {
        if self.charge(clause, account, charged).is_zero() {
            return;
        }
        let id = text(&clause["id"], "");
        let is_it = |item: &Item| !item.is_usage && item.sku == id && item.series.account == account;
        let charge = self.items.iter().position(is_it).expect("it was charged just before");
        let whole_base: Exact = base.iter().map(|(_, own)| own).total();
        for (fee, own) in base.iter().filter(|(_, own)| !own.is_zero() && !whole_base.is_zero()) {
            let part = rounded(&(&amount * own / &whole_base), SCALE);
            self.percentages.push((*fee, charge, part));
        }
    }

    /// Charges an amount that is no usage: an item of the clause's own, on an account. Answers what was charged.
    pub fn charge(&mut self, clause: &Value, account: &str, amount: Exact) -> Exact {
        let service = text(&clause["service"], text(&clause["id"], "")).to_owned();
        self.charge_as(clause, account, &service, amount)
    }

    /// The same, shown under a service.
    pub fn charge_as(&mut self, clause: &Value, account: &str, service: &str, amount: Exact) -> Exact {
        let amount = if is_by_line(self.catalogue) { payable_of(self.catalogue, &amount) } else { amount };
        self.charge_exactly(clause, account, service, amount)
    }

    /// A tax is rounded already, in the currency of its bill.
    pub fn charge_tax(&mut self, clause: &Value, payer: &str, service: &str, amount: Exact) {
        self.taxes.push((payer.to_owned(), amount.clone()));
        self.charge_exactly(clause, payer, service, amount);
    }

    fn charge_exactly(&mut self, clause: &Value, account: &str, service: &str, amount: Exact) -> Exact {
        let item = Item::of_clause(clause, (self.member)(account), account, service);
        let at = self.items.iter().position(|own| *own == item).unwrap_or_else(|| {
            self.items.push(item);
            self.items.len() - 1
        });
        self.add(clause, at, None, amount.clone());
        amount
    }
}

/// The usual order of what contracts add to.
pub const STAGES: &[&str] = &[
    "private_rates",
    "usage_commitment",
    "usage_waiver",
    "attribute_percent",
    "service_percent",
    "volume",
    "credits_before",
    "cross_service_percent",
    "limits",
    "fees",
    "credits_after",
    "shortfall",
    "prepayment",
    "tax",
];

/// The stages from `limits` on keep their order, whatever a document states.
pub fn with_fixed_end(mut stages: Vec<&str>) -> Vec<&str> {
    let place = |stage: &str| STAGES.iter().skip_while(|known| **known != "limits").position(|known| *known == stage);
    stages.sort_by_key(|stage| (*stage == "rounding", place(stage)));
    stages
}

/// The stages of a bill, as the contract or the catalogue has them.
pub fn stages_of<'a>(draft: &Draft<'a>) -> Vec<&'a str> {
    let stated = [draft.contract, draft.catalogue].into_iter().find(|document| !document["stages"].is_null());
    stated.map_or(STAGES.to_vec(), |document| with_fixed_end(names(&document["stages"])))
}

pub fn has_stage(draft: &Draft<'_>, stage: &str) -> bool {
    stages_of(draft).contains(&stage)
}

/// The stage that a clause belongs to; of a commitment that of its percentage.
pub fn stage_of(clause: &Value) -> String {
    match text(&clause["mechanism"], "") {
        "private_rate" => "private_rates".to_owned(),
        "waiver" => "usage_waiver".to_owned(),
        "percent" | "fixed_discount" => format!("{}_percent", text(&clause["kind"], "cross_service")),
        "commitment" => "cross_service_percent".to_owned(),
        "credit" => format!("credits_{}", text(&clause["stage"], "before")),
        "minimum" | "maximum" => "limits".to_owned(),
        "percent_fee" | "fee" | "custom_line" => "fees".to_owned(),
        other => other.to_owned(),
    }
}
