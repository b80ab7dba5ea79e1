//! The taxable amounts and the tax of one bill, and the day on which they count.

use std::collections::BTreeMap;
use std::str::FromStr;

use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::wide::Rounding;
use reckoner_core::pricing::order::Stage;
use reckoner_ledger::day::Day;
use reckoner_rating::body::bill::{Line, LineKind, Source};
use reckoner_rating::invoicing::kind::Kind;
use reckoner_rating::sales::is_proceeds;
use reckoner_sdk::error::Error;
use reckoner_terms::document::tax::TaxTreatment;

use crate::invoice::issued::Invoice;
use crate::invoice::summary::{SumKind, summary, voided_bill};

pub(super) const REVERSE_CHARGE: &str = "reverse_charge";

/// The rule for a bill's tax point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaxBasis {
    InvoiceDate,
    ServicePeriod,
}

/// One tax rate on one bill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaxAmount {
    /// The rate's text on the bill. Empty for charges without any rate.
    pub text: String,
    pub rate: Rate,
    pub base: Money,
    pub tax: Money,
}

/// A rate as its document describes it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaxName {
    pub jurisdiction: String,
    pub name: String,
    pub treatment: &'static str,
}

impl FromStr for TaxBasis {
    type Err = Error;

    fn from_str(text: &str) -> Result<TaxBasis, Error> {
        match text {
            "" | "invoice" => Ok(TaxBasis::InvoiceDate),
            "service" => Ok(TaxBasis::ServicePeriod),
            _ => Err(Error::invalid(format!("'{text:.40}' is not a tax basis; use invoice or service"))),
        }
    }
}

impl TaxBasis {
    /// An invoice in advance and a credit note count on their own date under either basis. A void counts like its bill
    /// and like the bill that replaces it.
    pub fn tax_point(self, invoice: &Invoice) -> Day {
        let (date, bill) = (Day::of(invoice.day()), voided_bill(invoice).unwrap_or(invoice));
        if self == TaxBasis::InvoiceDate || bill.body.refund.is_some() || bill.kind == Kind::OneOff.name() {
            return date;
        }
        date.min(Day::of(invoice.calendar.period(invoice.body.cycle).until).plus(-1))
    }
}

/// The tax rows of a bill's summary, and one more for its charges without any rate.
pub fn tax_amounts(invoice: &Invoice) -> Result<Vec<TaxAmount>, Error> {
    let rows = summary(invoice)?.into_iter().filter_map(|sum| match sum.kind {
        SumKind::Tax(text, rate) => Some(TaxAmount { text, rate, base: sum.base, tax: sum.amount }),
        _ => None,
    });
    let mut rows = Vec::from_iter(rows);
    let is_untaxed = |(service, lines): &(&str, ServiceLines)| {
        lines.tax_lines == 0
            && !invoice.amends.zero_rates.contains_key(*service)
            && (rows.is_empty() || !service.is_empty())
    };
    let untaxed = invoice
        .converted(Money(by_service(invoice).into_iter().filter(is_untaxed).map(|(_, lines)| lines.net).sum()))?;
    let base = untaxed.round(invoice.body.currency.minor_unit() as i32, Rounding::HalfUp).unwrap_or(untaxed);
    rows.extend((!base.is_zero()).then(|| TaxAmount { text: String::new(), rate: Rate::ZERO, base, tax: Money::ZERO }));
    Ok(rows)
}

/// Whether a bill may take back charges that had a rate of 0. It has no tax line for them, so only the earlier bills
/// can tell.
pub fn depends_on_earlier_bills(invoice: &Invoice) -> bool {
    let is_unclear = |lines: &ServiceLines| {
        lines.has_proration_credit && !lines.has_taxed_credit || lines.tax_lines > 0 && lines.tax_lines == lines.count
    };
    let bill = voided_bill(invoice).unwrap_or(invoice);
    (bill.body.difference.is_some() || bill.body.lines.iter().any(is_proration_credit))
        && by_service(bill).values().any(is_unclear)
}

fn is_proration_credit(line: &Line) -> bool {
    matches!(line.stage, Stage::Usage | Stage::Shortfall) && line.rate.is_none() && line.amount < Money::ZERO
}

#[derive(Default)]
struct ServiceLines {
    count: usize,
    tax_lines: usize,
    net: i128,
    has_proration_credit: bool,
    has_taxed_credit: bool,
}

fn by_service(invoice: &Invoice) -> BTreeMap<&str, ServiceLines> {
    let (body, mut all) = (&invoice.body, BTreeMap::<&str, ServiceLines>::new());
    let rated = body.rated_lines().len();
    for line in body.lines.iter().filter(|line| line.kind() != LineKind::Rounding && !is_proceeds(body, line)) {
        let lines = all.entry(body.item(line).map_or("", |item| &item.series.service)).or_default();
        lines.count += 1;
        match &line.source {
            Source::Clause { base, .. } if line.stage == Stage::Tax => {
                lines.tax_lines += 1;
                lines.has_taxed_credit |= *base < Money::ZERO && line.amount < Money::ZERO && line.id as usize <= rated;
            }
            _ => lines.net += line.amount.0,
        }
        lines.has_proration_credit |= is_proration_credit(line);
    }
    all
}

impl TaxAmount {
    /// Looks the rate up in the terms that the bill names, or in those of the earlier bills that have been read.
    pub fn known_name(&self, invoice: &Invoice) -> Option<TaxName> {
        let of_terms = match self.rate.is_zero() {
            true => invoice.zero_rate(&self.text),
            false => invoice.tax_rates().find(|rate| rate.text() == self.text),
        };
        let rate = of_terms.or_else(|| invoice.amends.earlier_rates.get(&self.text))?;
        let treatment = match rate.treatment.unwrap_or(TaxTreatment::ZeroRated) {
            _ if !self.rate.is_zero() => "standard",
            TaxTreatment::ZeroRated => "zero_rated",
            TaxTreatment::Exempt => "exempt",
            TaxTreatment::ReverseCharge => REVERSE_CHARGE,
            TaxTreatment::OutOfScope => "out_of_scope",
        };
        Some(TaxName {
            jurisdiction: rate.jurisdiction.clone().unwrap_or_default(),
            name: rate.name.clone(),
            treatment,
        })
    }

    /// The same, or else the whole text on the bill as its name.
    pub fn name(&self, invoice: &Invoice) -> TaxName {
        self.known_name(invoice).unwrap_or_else(|| {
            let treatment = match (self.text.is_empty(), self.rate.is_zero()) {
                (true, _) => "untaxed",
                (false, true) => "zero_rated",
                (false, false) => "standard",
            };
            TaxName { jurisdiction: String::new(), name: self.text.clone(), treatment }
        })
    }
}
