//! Taxes: each item by the first rate whose scope holds it; one line a payer, rate and service, at the minor unit.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::model::currency::Exchange;
use crate::model::draft::{Draft, Item, in_scope};
use crate::model::exact::{Exact, rounded, rounded_by, text as shown, whole};
use crate::model::line::Line;
use crate::model::rounding::{SCALE, invoiced, payable_of, reliable_decimals};
use crate::model::series::{list, number, text};

/// How the bill of a payer is converted.
type ExchangeOf<'a> = &'a dyn Fn(&str) -> Option<Exchange>;

/// The reliable decimals of a payer's amounts, if they have fractions.
type DecimalsOf<'a> = &'a dyn Fn(&str) -> Option<i32>;

pub fn apply(draft: &mut Draft<'_>, clause: &Value) {
    let is_of = |mechanism: &str, item: &Item| {
        let mut clauses = list(draft.contract, "clauses").iter();
        !item.is_usage && clauses.any(|own| own["mechanism"] == mechanism && own["id"] == item.sku)
    };
    let is_taxed = |(item, own): &(usize, &Item)| {
        // What comes back has the taxes of then.
        let grows = draft.returned.iter().any(|other| other.amount < whole(0) && other.service == own.sku);
        let is_returned = own.is_returned || is_of("commitment", own) && (draft.net(*item) < whole(0) || grows);
        !is_returned && !is_of("tax", own)
    };
    let charges = draft.items.iter().enumerate().filter(is_taxed).map(|(item, own)| (own, draft.net(item)));
    let is_divided = |line: &&Line| {
        let is_derived = line.origin.starts_with("fee:") || line.origin.starts_with("clause:");
        is_derived && !draft.is_by(line, &["tax"]) && rounded(&line.amount, 10) != line.amount
    };
    let decimals = |payer: &str| {
        let lines = || draft.lines.iter().filter(|line| line.payer == payer);
        reliable_decimals(draft.catalogue, lines()).or(lines().find(is_divided).map(|_| 9))
    };
    for (payer, service, tax) in
        by_service((draft.catalogue, draft.exchange), clause, charges, (&decimals, draft.drawn))
    {
        draft.charge_tax(clause, &payer, &service, tax);
    }
}

/// Payer, service and amount of each tax on some charges. An invoiced prepayment keeps its tax.
pub fn by_service<'i>(
    (catalogue, exchange): (&Value, ExchangeOf<'_>),
    clause: &Value,
    charges: impl Iterator<Item = (&'i Item, Exact)>,
    (decimals, drawn): (DecimalsOf<'_>, &BTreeMap<String, Exact>),
) -> Vec<(String, String, Exact)> {
    let (rates, mut bases) = (list(clause, "rates"), BTreeMap::<(String, usize, String), Exact>::new());
    for (own, amount) in charges {
        let Some(rate) = rates.iter().position(|rate| in_scope(&rate["scope"], own)) else { continue };
        *bases.entry((own.member.payer.clone(), rate, own.series.service.clone())).or_insert_with(|| whole(0)) +=
            amount;
    }
    let mut taxes = Taxes::default();
    let tax = |((payer, rate, service), base): ((String, usize, String), Exact)| {
        let (name, share) = (text(&rates[rate]["name"], ""), number(&rates[rate]["percent"], "0") / whole(100));
        let name_of_line = format!("{payer} {} {} {service}", text(&clause["id"], ""), shown(&share));
        let [invoiced, paid] = invoiced(drawn, &name_of_line, &base);
        let tax = paid
            + taxes.add(
                (catalogue, exchange(&payer)),
                format!("{payer} {name}"),
                &share,
                (base - invoiced, decimals(&payer)),
            );
        (payer, service, tax)
    };
    bases.into_iter().map(tax).collect()
}

/// The bases of each rate so far.
#[derive(Default)]
pub struct Taxes(BTreeMap<(String, Exact), Exact>);

impl Taxes {
    /// The tax on one more service, in the currency of the price list. It is rounded in that of the bill. If a rate is
    /// rounded once, this is by how much its tax grows.
    pub fn add(
        &mut self,
        (catalogue, exchange): (&Value, Option<Exchange>),
        name: String,
        share: &Exact,
        (base, decimals): (Exact, Option<i32>),
    ) -> Exact {
        // The last digits of a fraction must not decide a tie.
        let precise = |base: &Exact, tax: Exact| match decimals {
            Some(kept) if kept < 9 || rounded(base, 10) != *base => rounded(&tax, kept),
            _ => tax,
        };
        let tax = |base: &Exact| match &exchange {
            Some(own) => {
                let mode = text(&catalogue["rounding"]["mode"], "half_up");
                let converted =
                    rounded_by(&precise(base, rounded(&(base * &own.rate), SCALE) * share), own.decimals, mode);
                rounded(&(converted / &own.rate), SCALE)
            }
            None => payable_of(catalogue, &precise(base, base * share)),
        };
        if catalogue["rounding"]["tax"] != "per_rate" {
            return tax(&base);
        }
        let sum = self.0.entry((name, share.clone())).or_insert_with(|| whole(0));
        let before = tax(sum);
        *sum += base;
        tax(sum) - before
    }
}
