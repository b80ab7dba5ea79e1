//! The names of lasting balances (docs/pricing/rules/credits.md): what is counted, of which clause, subscription or
//! price, for which time, and whose it is. Drawn names have no slashes.

use super::calendar::{Cycle, DAY, cycle_name, day, instant};

/// Of a clause or price, for good.
pub fn name(kind: &str, of: &str) -> String {
    format!("{kind}/{of}")
}

/// Of a contract year.
pub fn of_year(kind: &str, of: &str, begins: Cycle) -> String {
    of_months(kind, of, begins, begins + 12)
}

/// Of some cycles.
pub fn of_months(kind: &str, of: &str, from: Cycle, until: Cycle) -> String {
    format!("{kind}/{of}/{}-01..{}-01", cycle_name(from), cycle_name(until))
}

/// The same of one payer; of all together where there is none.
pub fn of_payer(name: &str, payer: Option<&str>) -> String {
    match payer.filter(|payer| !payer.is_empty()) {
        None => name.to_owned(),
        Some(payer) if name.contains("..") => format!("{name}/{payer}"),
        Some(payer) => format!("{name}/-/{payer}"),
    }
}

/// Of what a payer paid for a part of a fee's period.
pub fn paid_ahead(subscription: &str, (from, until): (i64, i64), payer: &str) -> String {
    let show = if from % DAY == 0 && until % DAY == 0 { day } else { instant };
    format!("paid_ahead/{subscription}/{}..{}/{payer}", show(from), show(until))
}

/// Of what a balance, `credit/promo` or `prepayment/2024`, paid of it.
pub fn drawn_ahead(subscription: &str, by: &str, period: (i64, i64), payer: &str) -> String {
    let ([kind, _], of) = funded_by(by);
    paid_ahead(&format!("{subscription}%2F{of}"), period, payer).replacen("paid_ahead", kind, 1)
}

/// Of what a balance paid for a pool in some cycles.
pub fn drawn_for_pool(price: &str, by: &str, (from, until): (Cycle, Cycle), payer: &str) -> String {
    let ([_, kind], of) = funded_by(by);
    let payer = by.split_once("/-/").map_or(payer, |(_, owner)| owner);
    format!("{}/{payer}", of_months(kind, &format!("{price}%2F{of}"), from, until))
}

/// The kinds of a funder's payments for a fee and for a pool, and its name in them.
fn funded_by(by: &str) -> ([&'static str; 2], String) {
    let (kind, of) = parts(by);
    let kinds = match kind {
        "credit" => ["credit_ahead", "pool_credited"],
        "discount" => ["discount_ahead", "pool_discounted"],
        _ => ["prepaid_ahead", "pool_prepaid"],
    };
    (kinds, if by.contains("/-/") { format!("{of}%2Fpayer") } else { of.to_owned() })
}

/// The subscription whose fee was paid in advance.
pub fn ahead(name: &str) -> Option<&str> {
    match parts(name) {
        ("paid_ahead", of) => Some(of),
        ("credit_ahead" | "prepaid_ahead" | "discount_ahead", of) => {
            of.split_once("%2F").map(|(subscription, _)| subscription)
        }
        _ => None,
    }
}

/// The price whose pool of a year was paid.
pub fn payment_of(name: &str) -> Option<&str> {
    match parts(name) {
        ("pool_paid", price) => Some(price),
        ("pool_credited" | "pool_prepaid" | "pool_discounted", of) => of.split_once("%2F").map(|(price, _)| price),
        _ => None,
    }
}

/// The balance that paid for something, where it was not paid in money.
pub fn paid_by(name: &str) -> Option<String> {
    let kind = match parts(name).0 {
        "credit_ahead" | "pool_credited" => "credit",
        "prepaid_ahead" | "pool_prepaid" => "prepayment",
        "discount_ahead" | "pool_discounted" => "discount",
        _ => return None,
    };
    let mut names = parts(name).1.split("%2F").skip(1);
    Some(of_payer(&self::name(kind, names.next()?), names.next().and(name.rsplit('/').next())))
}

/// The kind and what it is of.
pub fn parts(name: &str) -> (&str, &str) {
    let mut parts = name.split('/');
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}
