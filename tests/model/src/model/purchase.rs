//! Bills out of the cycle (docs/pricing/rules/bills.md): what was bought by an instant, and the close without the
//! shortfalls that are bills of their own.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::clauses::prepayment::left_to_buy;
use super::clauses::tax;
use super::currency::exchange_of;
use super::draft::Item;
use super::exact::{Exact, whole};
use super::rounding::{is_by_line, payable_of};
use super::series::{Member, in_force, list, names, text};
use super::subscriptions::bought;

/// Exact total and payable of what each payer bought by an instant: fees billed at once, and what of prepayments no
/// bill has charged, with its taxes.
pub fn purchases(
    catalogue: &Value,
    contract: Option<&Value>,
    cycle: &str,
    balances: &BTreeMap<String, Exact>,
    member: &dyn Fn(&str) -> Member,
    until: i64,
) -> BTreeMap<String, (Exact, Exact)> {
    let Some(contract) = contract.filter(|contract| in_force(contract, cycle)) else { return BTreeMap::new() };
    let mut amounts = bought(catalogue, contract, cycle, member, until);
    let order = [contract, catalogue].into_iter().find(|document| !document["stages"].is_null());
    let on = order.is_none_or(|document| names(&document["stages"]).contains(&"shortfall"));
    let clauses = list(contract, "clauses").iter().filter(|clause| on && in_force(clause, cycle));
    let mut prepayments = Vec::new();
    for clause in clauses.filter(|clause| clause["purchase"] == true) {
        let (_, missing) = left_to_buy(clause, balances);
        let missing = if is_by_line(catalogue) { payable_of(catalogue, &missing) } else { missing };
        if missing > whole(0) {
            let root = || member(text(&contract["customer"], "")).payer;
            let payer = clause["payer"].as_str().map_or_else(root, str::to_owned);
            let service = text(&clause["service"], text(&clause["id"], ""));
            prepayments.push((Item::of_clause(clause, member(&payer), &payer, service), missing.clone()));
            amounts.push((payer, missing));
        }
    }

    let mut tax_lines = Vec::new();
    if order.is_none_or(|document| names(&document["stages"]).contains(&"tax")) {
        let taxes = list(contract, "clauses").iter().filter(|own| own["mechanism"] == "tax" && in_force(own, cycle));
        for clause in taxes {
            let charges = prepayments.iter().map(|(item, amount)| (item, amount.clone()));
            let own = tax::by_service(
                (catalogue, &|payer| exchange_of(contract, payer, cycle)),
                clause,
                charges,
                (&|_| None, &BTreeMap::new()),
            );
            tax_lines.extend(own.into_iter().map(|(payer, _, tax)| (payer, tax)));
        }
    }

    let mut bills: BTreeMap<String, (Exact, Exact)> = BTreeMap::new();
    for (payer, amount) in amounts.into_iter().chain(tax_lines.clone()) {
        bills.entry(payer).or_insert_with(|| (whole(0), whole(0))).0 += amount;
    }
    for (payer, (total, payable)) in &mut bills {
        let exchange = exchange_of(contract, payer, cycle);
        *payable = exchange
            .map_or_else(|| payable_of(catalogue, total), |own| own.with_taxes(catalogue, total, (payer, &tax_lines)));
    }
    bills
}

/// The contract as the close bills it: shortfalls with bills of their own wait. `None` where none has one.
pub fn at_close(contract: &Value) -> Option<Value> {
    let mut own = contract.clone();
    let mut waits = false;
    for clause in own["clauses"].as_array_mut()? {
        if clause["own_bill"] == true {
            clause["waits"] = json!(true);
            waits = true;
        }
    }
    waits.then_some(own)
}
