//! The result of a comparison: totals by cause, findings, and a verdict for each customer.

use std::collections::{BTreeMap, HashMap};

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::base::wide::Rounding;
use reckoner_files::old_bill::layout::ChargeKind;
use reckoner_sdk::error::Error;
use serde::Serialize;

use super::causes::{Cause, Pair, PairKey, PayerBills};
use super::directory::Directory;
use super::ours::OurBills;
use super::theirs::{RowCheck, RowId, TheirBill};

/// A difference that somebody has to look at.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    pub cause: Cause,
    pub kind: ChargeKind,
    pub customer: String,
    pub payer: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub account: String,
    /// The SKU of usage, and otherwise the service.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub item: String,
    pub rows: u64,
    /// The file and the line of the first of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub row: Option<u64>,
    /// Their amount less ours.
    pub difference: Money,
    pub currency: Currency,
    pub message: String,
    /// The reason from the `--accept` file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct CauseTotal {
    pub rows: u64,
    pub difference: Money,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Totals {
    pub theirs: Money,
    pub ours: Money,
    pub difference: Money,
}

/// What the rows of one of their groups are compared with.
#[derive(Clone, Debug)]
pub struct GroupOutcome {
    pub currency: Currency,
    pub cause: Cause,
    /// The part of the difference that belongs to no single row.
    pub shared: Money,
    pub our_line: String,
    pub our_quantity: Quantity,
    pub our_amount: Money,
}

/// A pair of ours without any row.
pub struct LoneCharge {
    pub payer: String,
    pub key: (ChargeKind, String, String),
    pub outcome: GroupOutcome,
}

#[derive(Default)]
pub struct Comparison {
    pub totals: BTreeMap<Currency, (Totals, BTreeMap<Cause, CauseTotal>)>,
    pub customers: BTreeMap<(String, Currency), Totals>,
    pub findings: Vec<Finding>,
    /// By the position of their group.
    pub groups: BTreeMap<usize, GroupOutcome>,
    pub lone_charges: Vec<LoneCharge>,
    /// Our average rates for groups that differ and have rows without a rate.
    pub our_rates: HashMap<usize, Rate>,
}

/// Both sides, with the names of their files.
#[derive(Clone, Copy)]
pub struct Sides<'a> {
    pub theirs: &'a TheirBill,
    pub files: &'a [String],
    pub ours: &'a OurBills,
    pub directory: &'a Directory,
}

impl Sides<'_> {
    pub fn compare(&self) -> Result<Comparison, Error> {
        let mut payers: BTreeMap<(&str, Currency), Vec<usize>> =
            self.ours.payers.keys().map(|(payer, currency)| ((&**payer, *currency), Vec::new())).collect();
        let billed_in: HashMap<&str, Currency> = payers.keys().copied().collect();
        let listed = self.directory.catalogues.first().map(|own| own.currency);
        for (at, group) in self.theirs.groups.iter().enumerate() {
            let currency = group.key.currency.or(billed_in.get(&*group.key.payer).copied()).or(listed);
            let currency =
                currency.ok_or_else(|| Error::invalid("the rows have no currency; use --set currency=CODE"))?;
            payers.entry((&group.key.payer, currency)).or_default().push(at);
        }

        let mut comparison = Comparison::default();
        let (directory, mode) =
            (self.directory, self.directory.catalogues.first().map_or(Rounding::HalfUp, |prices| prices.rounding.mode));
        for (payer, groups) in &payers {
            let charges = self.ours.payers.get(&(payer.0.into(), payer.1)).map_or(&[][..], Vec::as_slice);
            let pairs = PayerBills { bill: self.theirs, groups, charges, directory, mode }.pairs();
            pairs.iter().for_each(|(key, pair)| self.add_pair(&mut comparison, *payer, key, pair));
        }
        self.count_rows(&mut comparison);
        comparison.findings.sort_by_key(|own| std::cmp::Reverse(own.difference.0.abs()));
        Ok(comparison)
    }

    fn add_pair(
        &self,
        comparison: &mut Comparison,
        (payer, currency): (&str, Currency),
        key: &PairKey<'_>,
        pair: &Pair,
    ) {
        let groups = || pair.groups.iter().map(|at| &self.theirs.groups[*at]);
        let customer = self.directory.membership(payer).map_or(payer, |own| own.customer.as_str());
        let arithmetic: i128 = groups().map(|own| own.arithmetic).sum();
        let (theirs, ours) = (Money(pair.theirs.exact + pair.theirs.rounding + arithmetic), pair.our_amount());
        let (totals, causes) = comparison.totals.entry(currency).or_default();
        for own in [totals, comparison.customers.entry((customer.to_owned(), currency)).or_default()] {
            (own.theirs.0, own.ours.0) = (own.theirs.0 + theirs.0, own.ours.0 + ours.0);
            own.difference = Money(own.theirs.0 - own.ours.0);
        }
        for (cause, amount) in pair
            .parts
            .iter()
            .copied()
            .chain([(Cause::Arithmetic, arithmetic)])
            .filter(|own| own.1 != 0 || own.0 > Cause::Arithmetic)
        {
            causes.entry(cause).or_default().difference.0 += amount;
        }

        let finding = |cause, (rows, first): (u64, Option<RowId>), difference, message| Finding {
            cause,
            kind: key.0,
            customer: customer.to_owned(),
            payer: payer.to_owned(),
            account: key.1.to_owned(),
            item: key.2.to_owned(),
            rows,
            file: first.map(|(file, _)| self.files[file].clone()),
            row: first.map(|(_, line)| line),
            difference: Money(difference),
            currency,
            message,
            accepted: None,
        };
        if let Some((row, by)) = groups().find_map(|own| own.first_wrong) {
            let side = if by > Money::ZERO { "above" } else { "below" };
            let message = format!("its amount is {} {side} quantity x rate", Money(by.0.abs()));
            comparison.findings.push(finding(
                Cause::Arithmetic,
                (groups().map(|own| own.wrong_rows).sum(), Some(row)),
                arithmetic,
                message,
            ));
        }
        let rows = (groups().map(|own| own.rows).sum(), groups().next().map(|own| own.first_row));
        for (cause, amount) in pair.parts.iter().filter(|own| own.0.is_finding()) {
            comparison.findings.push(finding(*cause, rows, *amount, message_of(*cause, (payer, key), pair, theirs)));
        }

        let our_line =
            pair.line.as_ref().map_or_else(String::new, |(bill, line)| format!("{bill} line {line}").trim().to_owned());
        let shared = Money(pair.theirs.exact - ours.0);
        let mut outcome = GroupOutcome {
            currency,
            cause: pair.cause(key),
            shared,
            our_line,
            our_quantity: Quantity(pair.ours.quantity),
            our_amount: ours,
        };
        if pair.groups.is_empty() && (!shared.is_zero() || outcome.cause.is_finding()) {
            let key = (key.0, key.1.to_owned(), key.2.to_owned());
            comparison.lone_charges.push(LoneCharge { payer: payer.to_owned(), key, outcome: outcome.clone() });
        }
        for at in &pair.groups {
            let needs_rate = self.theirs.groups[*at].lacks_rates && pair.parts.iter().any(|own| own.0 == Cause::Rate);
            comparison.our_rates.extend(pair.our_rate().filter(|_| needs_rate).map(|rate| (*at, rate)));
            comparison.groups.insert(*at, outcome.clone());
            outcome.shared = Money::ZERO;
        }
    }

    /// Each row counts once, under its most serious cause.
    fn count_rows(&self, comparison: &mut Comparison) {
        for series in &self.theirs.series {
            let main = &comparison.groups[&series.group];
            let causes = &mut comparison.totals.entry(main.currency).or_default().1;
            for (rows, reduction) in series.rows.iter().zip([None, series.reductions[0], series.reductions[1]]) {
                let groups = || reduction.map(|at| comparison.groups[&at].cause).into_iter().chain([main.cause]);
                let checks = [RowCheck::Exact, RowCheck::Rounding, RowCheck::Arithmetic].into_iter().zip(rows);
                for (check, count) in checks.filter(|(_, count)| **count > 0) {
                    causes.entry(Cause::of_row(check, groups())).or_default().rows += count;
                }
            }
        }
    }
}

fn message_of(
    cause: Cause,
    (payer, (kind, account, item)): (&str, &PairKey<'_>),
    pair: &Pair,
    theirs: Money,
) -> String {
    let (item, owner) = (
        if item.is_empty() { String::new() } else { format!(" of {item}") },
        if account.is_empty() { payer } else { account },
    );
    let (subject, ours) = (format!("{}{item} for {owner}", kind.name()), pair.our_amount());
    let [their_quantity, our_quantity] = [pair.theirs.quantity, pair.ours.quantity].map(Quantity);
    let with_quantity = |amount: Money, quantity: Quantity| {
        if quantity.is_zero() { amount.to_string() } else { format!("{amount} for a quantity of {quantity}") }
    };
    match cause {
        Cause::Quantity => format!("{subject}: their quantity is {their_quantity}, ours is {our_quantity}"),
        Cause::OnlyTheirs => format!("{subject}: only they have it, {}", with_quantity(theirs, their_quantity)),
        Cause::OnlyOurs => format!("{subject}: only we have it, {}", with_quantity(ours, our_quantity)),
        _ => format!(
            "{subject}: theirs is {}, ours is {}",
            with_quantity(theirs, their_quantity),
            with_quantity(ours, our_quantity)
        ),
    }
}
