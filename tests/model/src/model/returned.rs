//! What comes back of charges that other bills had (docs/pricing/rules/proration-credits.md): fees that were paid in
//! advance, and what pools of a contract year took back. It comes back as it was paid.

use std::collections::BTreeMap;

use serde_json::Value;

use super::balance::{paid_by, parts};
use super::currency::Exchange;
use super::exact::{Exact, Total as _, rounded_by, whole};
use super::line::{Line, ReturnedCharge};
use super::paid_terms::{taxes_of, worth};
use super::refunds::{self, Others};
use super::rounding::{decimals, is_by_line, payable_of};
use super::series::{Series, in_force, list};

/// A part of a payment that comes back.
pub struct ReturnedPart {
    pub payer: String,
    /// The item that it stands on, and what its line is called.
    pub series: Series,
    pub sku: String,
    pub group: Option<String>,
    pub origin: String,
    /// The subscription or the price.
    pub of: String,
    /// The balance of what was paid.
    pub balance: String,
    pub amount: Exact,
}

/// What is given back of a balance, and on whose bill.
pub struct GivenBack {
    pub payer: String,
    pub balance: String,
    pub amount: Exact,
}

/// What a cycle gives back.
#[derive(Default)]
pub struct ReturnedCharges {
    pub lines: Vec<Line>,
    pub given_back: Vec<GivenBack>,
    pub in_money: Vec<ReturnedCharge>,
    /// Who gets what comes back, where it is not the payer, and at what worth: no clause looks at these lines.
    pub settled: Vec<Line>,
}

/// An amount as a line has it.
pub fn shown(catalogue: &Value, amount: Exact) -> Exact {
    if is_by_line(catalogue) { payable_of(catalogue, &amount) } else { amount }
}

impl ReturnedPart {
    /// A line of the item that it stands on.
    fn line(&self, origin: String, amount: Exact) -> Line {
        Line {
            payer: self.payer.clone(),
            series: self.series.clone(),
            sku: self.sku.clone(),
            group: self.group.clone(),
            is_returned: true,
            origin,
            of: None,
            ladder: None,
            rate: whole(0),
            quantity: whole(0),
            amount,
        }
    }
}

/// Gives parts of payments back: to balances what these paid, in money the rest, less what refunds paid back before.
pub fn give_back(
    catalogue: &Value,
    parts: &[ReturnedPart],
    others: Others<'_>,
    exchange: &dyn Fn(&str) -> Option<Exchange>,
) -> ReturnedCharges {
    // All that comes back of one payment is counted together.
    let mut sums: BTreeMap<String, (Exact, Exact)> = BTreeMap::new();
    for (at, part) in parts.iter().enumerate().filter(|(_, part)| paid_by(&part.balance).is_none()) {
        let sum = sums.entry(refunds::refunded(&part.balance)).or_insert_with(|| (whole(0), whole(0)));
        sum.0 += &part.amount;
        if parts[..at].iter().all(|earlier| earlier.balance != part.balance) {
            sum.1 -= refunds::of(others.own, &part.balance);
        }
    }
    let mut all_kept: BTreeMap<String, Exact> = BTreeMap::new();
    for (refunds, (back, given)) in sums {
        let credited = (refunds::of(others.earlier, &refunds) + refunds::of(others.later, &refunds)).max(whole(0));
        let kept = shown(catalogue, refunds::kept_of(others, &refunds, &back, &given).min(credited));
        all_kept.insert(refunds, kept);
    }

    let mut returned = ReturnedCharges::default();
    for part in parts.iter().filter(|part| !part.amount.is_zero()) {
        let back = part.amount.clone();
        let mut ends: Vec<(String, Exact)> = Vec::new();
        let mut give = |balance: &str, amount: &Exact| {
            let (payer, balance, amount) = (part.payer.clone(), balance.to_owned(), amount.clone());
            returned.given_back.push(GivenBack { payer, balance, amount });
        };
        give(&part.balance, &back);
        // A credit or a prepayment gets back what it paid.
        if let Some(by) = paid_by(&part.balance) {
            let (_, clause) = self::parts(&by);
            ends.push((clause.to_owned(), back.clone()));
            give(&by, &back);
        } else {
            let refunds = refunds::refunded(&part.balance);
            let left = all_kept.get_mut(&refunds).expect("counted above");
            let kept = left.clone().min(back.clone());
            *left -= &kept;
            give(&refunds, &kept);
            ends.push((part.of.clone(), kept.clone()));
            let mut rest = &back - kept;
            let terms = others.earlier;
            if let Some(now) = exchange(&part.payer) {
                let more = shown(catalogue, &rest - worth(terms, &part.balance, &now, &rest));
                ends.push((now.clause, more.clone()));
                rest -= more;
            }
            let (payer, service, taxes) =
                (part.payer.clone(), part.series.service.clone(), taxes_of(terms, &part.balance));
            returned.in_money.push(ReturnedCharge { payer, service, amount: rest, taxes });
        }
        returned.lines.push(part.line(part.origin.clone(), -back));
        let ends = ends.into_iter().filter(|(_, amount)| !amount.is_zero());
        returned.settled.extend(ends.map(|(clause, amount)| part.line(format!("clause:{clause}"), amount)));
    }
    returned
}

/// Charges what was drawn beyond a whole balance whose clause is not in force, as far as the cycle now gives less back
/// to it than its earlier bills did.
pub fn charge_deficit(
    (catalogue, contract): (&Value, Option<&Value>),
    others: Others<'_>,
    postings: &mut BTreeMap<String, Exact>,
    cycle: &str,
) -> Vec<Line> {
    let sum = |name: &str, of: &[&BTreeMap<String, Exact>]| of.iter().filter_map(|own| own.get(name)).total();
    let mut deficits = BTreeMap::new();
    for (balance, gave) in others.own.iter().filter(|(_, posted)| **posted < whole(0)) {
        let Some(amount) = others.later.get(&format!("later_amount/{balance}")) else { continue };
        let (kind, id) = parts(balance);
        let mut clauses = contract.iter().flat_map(|contract| list(contract, "clauses"));
        if clauses.any(|own| own["id"] == id && own["mechanism"] == kind && in_force(own, cycle)) {
            continue;
        }

        let refunded = sum(&format!("refunded/{id}"), &[others.earlier, others.later, others.own]);
        let amount = if kind == "prepayment" { (amount - refunded).max(whole(0)) } else { amount.clone() };
        let amount = if is_by_line(catalogue) { rounded_by(&amount, decimals(catalogue), "down") } else { amount };
        let beyond = sum(balance, &[others.earlier, others.later, postings]) - amount;
        let deficit = shown(catalogue, beyond.min(sum(balance, &[postings]) - gave));
        let returns =
            others.own.iter().filter(|(name, own)| **own < whole(0) && paid_by(name).as_ref() == Some(balance));
        let payer = returns.filter_map(|(name, _)| name.rsplit('/').next()).min();
        if let Some(payer) = payer.filter(|_| deficit > whole(0)) {
            deficits.insert(balance.clone(), (payer.to_owned(), deficit));
        }
    }
    adjust(deficits, postings)
}

/// For each balance a payer is charged an amount, which goes into it.
fn adjust(amounts: BTreeMap<String, (String, Exact)>, postings: &mut BTreeMap<String, Exact>) -> Vec<Line> {
    let line = |(balance, (payer, amount)): (String, (String, Exact))| {
        let id = parts(&balance).1.to_owned();
        *postings.entry(balance).or_default() -= &amount;
        let (operation, region, attributes) = Default::default();
        let series = Series {
            account: payer.clone(),
            service: id.clone(),
            usage_type: id.clone(),
            operation,
            region,
            attributes,
        };
        let (origin, (rate, quantity)) = (format!("clause:{id}"), Default::default());
        Line {
            payer,
            series,
            sku: id,
            group: None,
            is_returned: false,
            origin,
            of: None,
            ladder: None,
            rate,
            quantity,
            amount,
        }
    };
    amounts.into_iter().map(line).collect()
}
