//! Reads a bill's charges and taxes by service, at full precision and in the currency of its payable.

use std::collections::BTreeMap;

use reckoner_core::base::id::SkuId;
use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::base::time::Period;
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::scope::Subject;
use reckoner_core::usage::series::SeriesKey;
use reckoner_rating::adjustments::return_stage::GOES_BACK;
use reckoner_rating::body::bill::{BillBody, Line, LineKind, Source};
use reckoner_sdk::error::Error;
use reckoner_terms::contract::{Clause, Contract, Mechanism};

use crate::invoice::issued::Invoice;
use crate::invoice::labels::sum_name;
use crate::invoice::plan_periods::UsagePeriods;
use crate::invoice::shortfall;
use crate::invoice::summary::{Sum, SumKind};

/// The name and the rate of a tax.
pub type TaxKey = (String, Rate);

/// An invoice line before rounding.
#[derive(Clone, Debug, Default)]
pub struct Charge {
    /// The id of its line on the bill.
    pub position: u32,
    /// Empty for an adjustment.
    pub sku: String,
    pub name: String,
    pub details: String,
    pub period: Option<Period>,
    pub quantity: Option<Quantity>,
    pub unit: String,
    pub price: Option<Rate>,
    pub amount: i128,
    /// Sorted. These are the contract's rates until `tax_allocation` has checked them against the bill.
    pub taxes: Vec<TaxKey>,
    /// A discount, credit or drawdown on another charge. Equal adjustments share one invoice line.
    pub is_adjustment: bool,
    /// A proration credit, which has the tax rates of the original charge.
    pub is_proration_credit: bool,
    /// A fee of a subscription, or its proration credit.
    pub is_fee: bool,
    /// A payment from a credit or a prepayment, or its reversal.
    pub is_drawdown: bool,
}

/// The sum of a service's tax lines at one rate.
#[derive(Clone, Copy, Debug, Default)]
pub struct ServiceTax {
    pub base: i128,
    pub amount: i128,
}

/// The charges of one service. A bill records taxes by service, not by charge.
#[derive(Debug, Default)]
pub struct Service {
    pub name: String,
    /// The service period of its charges on earlier bills of the cycle, if it is known.
    pub earlier_period: Option<Period>,
    pub charges: Vec<Charge>,
    pub taxes: BTreeMap<TaxKey, ServiceTax>,
    /// The tax amounts that the prices include, by the name of the tax.
    pub included: BTreeMap<String, i128>,
}

pub fn by_service(invoice: &Invoice, sums: &[Sum]) -> Result<Vec<Service>, Error> {
    let body = &invoice.body;
    if !body.credit_rules().has_credit_lines() && (body.refund.is_some() || !body.already_refunded.is_zero()) {
        return Ok(vec![from_summary(invoice, sums)]);
    }

    let contract = invoice.contract.as_ref().and_then(|document| Contract::read(document).ok());
    let clauses = contract.as_ref().map(|contract| contract.clauses_of(Stage::Tax, body.cycle)).unwrap_or_default();
    let originals = invoice.refunds.as_ref().map(|bill| first_charges(&bill.body)).unwrap_or_default();
    let periods = UsagePeriods::of(invoice);
    let mut services: BTreeMap<&str, Service> = BTreeMap::new();
    for line in &body.lines {
        let id = body.item(line).map_or("", |item| &item.series.service);
        let (name, earlier_period) = (invoice.seller.service(id), invoice.amends.periods.get(id).copied());
        let new_service = || Service { name: name.to_owned(), earlier_period, ..Service::default() };
        let (service, amount) = (services.entry(id).or_insert_with(new_service), invoice.converted(line.amount)?.0);
        match (line.kind(), &line.source) {
            (LineKind::Rounding, _) => {}
            (LineKind::Refund, _) if amount == 0 || is_offset(body, line) => {}
            (LineKind::Tax, Source::Clause { text, base, .. }) => {
                let tax = service.taxes.entry((text.to_string(), line.rate.unwrap_or_default())).or_default();
                tax.base += invoice.converted(*base)?.0;
                tax.amount += amount;
            }
            (LineKind::InPrices, Source::Clause { text, .. }) => {
                *service.included.entry(text.to_string()).or_default() -= amount;
            }
            _ => {
                let taxes = contract_rates(invoice, &clauses, line);
                // The amount that a minimum carries over is also of the kind `Credit`.
                let is_drawdown =
                    matches!(line.kind(), LineKind::Credit | LineKind::Prepaid) && line.stage != Stage::Limits;
                service.charges.push(Charge {
                    amount,
                    taxes,
                    is_drawdown,
                    ..describe(invoice, line, &originals, &periods)
                });
            }
        }
    }
    for (id, name, base) in invoice.zero_rated_credits() {
        services.entry(id).or_default().taxes.entry((name, Rate::ZERO)).or_default().base += invoice.converted(base)?.0;
    }
    services.values_mut().for_each(|service| add_included_without_line(service, &clauses));
    Ok(services.into_values().collect())
}

/// A tax has no line if credits or prepayments pay for all charges. The prices include it nevertheless.
fn add_included_without_line(service: &mut Service, clauses: &[&Clause]) {
    let rates = clauses.iter().filter_map(|clause| match &clause.mechanism {
        Mechanism::Tax(tax) if tax.is_included => Some(&tax.rates),
        _ => None,
    });
    for rate in rates.flatten() {
        let key = (rate.text.to_string(), rate.share);
        let has_line = service.taxes.keys().any(|(name, _)| *name == key.0);
        if !has_line && service.charges.iter().any(|charge| charge.taxes.contains(&key)) {
            service.included.entry(key.0).or_default();
        }
    }
}

/// The part of a bill's `already_refunded` that its lines do not assign to charges and taxes. It is normally zero.
pub fn unassigned_refunds(invoice: &Invoice) -> Result<Money, Error> {
    let body = &invoice.body;
    if !body.credit_rules().has_credit_lines() {
        return Ok(Money::ZERO);
    }
    let offsets = body.lines.iter().filter(|line| is_offset(body, line)).map(|line| line.amount.0);
    Ok(Money(body.already_refunded.0 + invoice.converted(Money(offsets.sum()))?.0))
}

/// Whether a line only balances the lines by which a correction assigns `already_refunded` to charges.
fn is_offset(body: &BillBody, line: &Line) -> bool {
    body.refund.is_none() && line.item.is_none() && line.kind() == LineKind::Refund
}

/// Refunds of machine version 1 have only gross amounts, which the summary divides into net and tax.
fn from_summary(invoice: &Invoice, sums: &[Sum]) -> Service {
    let mut service = Service { name: invoice.word("Refund").to_owned(), ..Service::default() };
    for sum in sums.iter().filter(|sum| sum.kind != SumKind::Rounding) {
        if let SumKind::Tax(name, rate) = &sum.kind {
            service.taxes.insert((name.clone(), *rate), ServiceTax { base: sum.base.0, amount: sum.amount.0 });
        } else {
            service.charges.push(Charge { name: sum_name(invoice, sum), amount: sum.amount.0, ..Charge::default() });
        }
    }
    service
}

/// For each series and SKU of a bill, the source of its first charge and the days that its fees cover.
type Originals<'b> = BTreeMap<(SeriesKey, SkuId), (&'b Source, Option<Period>)>;

fn first_charges(body: &BillBody) -> Originals<'_> {
    let mut originals = Originals::new();
    for line in body.lines.iter().filter(|line| line.amount > Money::ZERO) {
        let Some(item) = body.item(line) else { continue };
        for key in [(item.series.clone(), item.sku.clone())].into_iter().chain(body.charge_of(line)) {
            let (_, period) = originals.entry(key).or_insert((&line.source, None));
            if let Source::Fee { part, .. } = line.source {
                *period = span(period.iter().copied().chain([part]));
            }
        }
    }
    originals
}

/// The shortest period that contains all of `periods`.
pub fn span(periods: impl Iterator<Item = Period>) -> Option<Period> {
    periods.reduce(|one, other| Period { from: one.from.min(other.from), until: one.until.max(other.until) })
}

/// A charge without its amount and taxes.
fn describe(invoice: &Invoice, line: &Line, originals: &Originals<'_>, periods: &UsagePeriods<'_>) -> Charge {
    let mut charge = Charge {
        position: line.id,
        name: invoice.describe(line),
        period: periods.of_line(line).or(Some(invoice.calendar.period(invoice.body.cycle))),
        quantity: line.quantity.filter(|_| !line.is_percentage()),
        price: line.rate,
        ..Charge::default()
    };
    let Some(item) = invoice.body.item(line) else { return charge };
    (charge.sku, charge.details, charge.unit) = (item.sku.to_string(), details(invoice, line), item.unit.to_string());

    if let Some((period, details)) = shortfall::details(invoice, line) {
        return Charge { period: period.or(charge.period), details, ..charge };
    }

    let product = invoice.seller.product(item.sku.as_str());
    match &line.source {
        Source::Fee { part, .. } => {
            (charge.name, charge.period, charge.is_fee) = (product.to_owned(), Some(*part), true);
            if invoice.is_reversal(line) {
                (charge.name, charge.is_proration_credit) = (format!("{product}, {}", invoice.word("unused")), true);
            }
        }
        Source::Refund { .. } if invoice.body.refund.is_some() => {
            let original = invoice.body.charge_of(line).and_then(|charge| originals.get(&charge));
            charge.period = original.and_then(|(_, period)| *period).or(charge.period);
            charge.name = match original {
                Some((Source::Clause { text, .. }, _)) if product == item.sku.as_str() => text.to_string(),
                _ => product.to_owned(),
            };
        }
        Source::Clause { text, .. } if line.stage == Stage::Usage || **text == *GOES_BACK => {
            (charge.period, charge.is_proration_credit) = (None, true);
        }
        Source::Clause { clause, text, .. } if line.stage != Stage::Fees && clause.as_str() != item.sku.as_str() => {
            let details = match (line.kind(), line.rate.filter(|_| line.is_percentage())) {
                (LineKind::Credit, _) => invoice.word("Credits").to_owned(),
                (LineKind::Prepaid, _) => invoice.word("Prepaid").to_owned(),
                (_, share) => share.map(|share| format!("{} %", share.percent())).unwrap_or_default(),
            };
            let name = match line.kind() {
                LineKind::Covered => format!("{} {clause}", invoice.word("covered by")),
                _ => text.to_string(),
            };
            return Charge { position: line.id, name, details, is_adjustment: true, ..Charge::default() };
        }
        _ if invoice.buys_prepayment(line) => charge.details = invoice.word("Prepayment").to_owned(),
        _ => {}
    }
    charge
}

/// The account and the dimensions that distinguish lines of one product.
fn details(invoice: &Invoice, line: &Line) -> String {
    let Some(series) = invoice.body.billed_series(line) else { return String::new() };
    let account = if series.account == invoice.body.payer { "" } else { series.account.as_str() };
    let attributes = series.attributes.iter().map(|(_, value)| value.as_str());
    let parts = [account, &series.operation, &series.region].into_iter().chain(attributes);
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ")
}

/// The rates that the contract's tax clauses give to a line. A bill does not record billing groups, so scopes that
/// name one do not match here.
fn contract_rates(invoice: &Invoice, clauses: &[&Clause], line: &Line) -> Vec<TaxKey> {
    let body = &invoice.body;
    let mut after_tax = body.stages.iter().skip_while(|stage| **stage != Stage::Tax);
    let is_taxed = line.kind() == LineKind::Refund || !after_tax.any(|stage| *stage == line.stage);
    let Some(item) = body.item(line).filter(|_| is_taxed) else { return Vec::new() };
    let subject = Subject {
        sku: item.sku.as_str(),
        dimensions: &item.series.dimensions,
        account: item.series.account.as_str(),
        group: "",
        payer: body.payer.as_str(),
        at: invoice.issued_at,
        has_seller: invoice.seller.seller_of(&item.series.service).is_some(),
    };
    let taxes = clauses.iter().filter_map(|clause| match &clause.mechanism {
        Mechanism::Tax(tax) if clause.is_about(&subject) => Some(tax),
        _ => None,
    });
    let rates = taxes.flat_map(|tax| tax.rates_of(&subject).map(|at| &tax.rates[at]));
    let mut keys: Vec<TaxKey> = rates.map(|rate| (rate.text.to_string(), rate.share)).collect();
    keys.sort();
    keys.dedup();
    keys
}
