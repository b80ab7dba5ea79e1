//! What comes back of an earlier bill comes back with the taxes of then and at the exchange rate of then
//! (docs/pricing/rules/proration-credits.md). Each is a balance beside that of the charge: what a million comes to.

use std::collections::BTreeMap;

use serde_json::json;

use super::balance::parts;
use super::clauses::tax::Taxes;
use super::currency::Exchange;
use super::draft::{Draft, has_stage, in_scope};
use super::exact::{Exact, Total as _, rounded, text as shown, whole};
use super::rounding::SCALE;
use super::series::{in_force, list, number, text};

const MILLION: i128 = 1_000_000;

/// The balance beside that of a charge.
fn beside(charge: &str, kind: &str, more: &str) -> String {
    let (_, of) = parts(charge);
    let whose = charge.splitn(3, '/').nth(2).expect("a charge is for a time");
    // A price and a subscription of one name are apart.
    let pool = if charge.starts_with("pool_paid/") { "%2Fpool" } else { "" };
    format!("{kind}/{of}%2F{more}{pool}/{whose}")
}

/// Whether any tax or exchange rate of a charge is among some balances.
pub fn has_terms(balances: &BTreeMap<String, Exact>, charge: &str) -> bool {
    ["tax_share", "exchange_rate"].iter().any(|kind| {
        let pattern = beside(charge, kind, "*");
        let (begins, ends) = pattern.split_once('*').expect("it was put in");
        balances.iter().any(|(name, own)| name.starts_with(begins) && name.ends_with(ends) && !own.is_zero())
    })
}

/// The taxes that a charge was paid with.
pub fn taxes_of(balances: &BTreeMap<String, Exact>, charge: &str) -> Vec<(String, String, Exact)> {
    let own = balances.iter().filter_map(|(name, of_a_million)| {
        let ("tax_share", of) = parts(name) else { return None };
        let ([_, clause, rate] | [_, clause, rate, _]) = of.split("%2F").collect::<Vec<_>>()[..] else {
            panic!("{name}")
        };
        let is_its = beside(charge, "tax_share", &format!("{clause}%2F{rate}")) == *name;
        is_its.then(|| (clause.to_owned(), rate.to_owned(), of_a_million / whole(MILLION)))
    });
    own.collect()
}

/// An amount that comes back, as much as today's rate needs to be worth what was paid.
pub fn worth(balances: &BTreeMap<String, Exact>, charge: &str, now: &Exchange, back: &Exact) -> Exact {
    let Some(then) = balances.get(&beside(charge, "exchange_rate", &now.to)) else { return back.clone() };
    let times = then / whole(MILLION) / &now.rate;
    // Beyond that one of the two is a typing error.
    if times >= whole(1_000) || times <= whole(1) / whole(1_000) {
        return back.clone();
    }
    rounded(&(back * times), SCALE)
}

/// Notes on what terms a charge of some items is paid: a tax that only some have counts by what they come to.
pub fn note_terms(draft: &mut Draft<'_>, items: &[usize], charge: &str, exchange: Option<&Exchange>) {
    let (contract, cycle) = (draft.contract, draft.cycle);
    for clause in list(contract, "clauses") {
        if clause["mechanism"] != "tax" || !in_force(clause, cycle) || !has_stage(draft, "tax") {
            continue;
        }
        let nets: Vec<Exact> = items.iter().map(|item| draft.net(*item).max(whole(0))).collect();
        let whole_base: Exact = nets.iter().total();
        for rate in list(clause, "rates") {
            let is_its = |item: usize| {
                let mut rates = list(clause, "rates").iter();
                rates.find(|own| in_scope(&own["scope"], &draft.items[item])) == Some(rate)
            };
            let taxed = items.iter().zip(&nets).filter(|(item, _)| is_its(**item));
            let part = match items {
                [_] => whole(taxed.count() as i128),
                _ if whole_base.is_zero() => continue,
                _ => taxed.map(|(_, net)| net).total() / &whole_base,
            };
            let of_a_million = rounded(&(number(&rate["percent"], "0") * whole(MILLION / 100) * part), SCALE);
            let more = format!("{}%2F{}", text(&clause["id"], ""), text(&rate["name"], ""));
            draft.post(&beside(charge, "tax_share", &more), of_a_million);
        }
    }
    if let Some(exchange) = exchange {
        draft.post(&beside(charge, "exchange_rate", &exchange.to), &exchange.rate * whole(MILLION));
    }
}

/// Gives back the taxes of what comes back: one line a payer, clause, rate and service.
pub fn return_taxes(draft: &mut Draft<'_>) {
    let mut bases: BTreeMap<[String; 5], (Exact, Exact)> = BTreeMap::new();
    for own in std::mem::take(&mut draft.returned) {
        for (clause, rate, share) in own.taxes {
            let key = [own.payer.clone(), clause, rate, shown(&share), own.service.clone()];
            bases.entry(key).or_insert_with(|| (whole(0), share)).0 += &own.amount;
        }
    }
    let mut taxes = Taxes::default();
    for ([payer, clause, rate, _, service], (base, share)) in bases {
        let tax = taxes.add(
            (draft.catalogue, (draft.exchange)(&payer)),
            format!("{payer} {clause} {rate}"),
            &share,
            (-base, Some(9)),
        );
        if !tax.is_zero() {
            draft.charge_tax(&json!({ "id": clause }), &payer, &service, tax);
        }
    }
}
