//! Cost and usage, invoice detail and billing periods of FOCUS 1.4. `charges.rs` says what a row is.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_shard::base::money::{Money, Quantity, RATE_SCALE, Rate};
use reckoner_shard::base::time::{Period, Timestamp};
use reckoner_shard::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_shard::billing::bill::{Item, Line, Source};
use reckoner_shard::billing::view::LineView;
use reckoner_shard::pricing::order::Stage;
use serde_json::{Map, json};

use super::charges::{Category, Charge};
use super::commitments::commitment_id;
use super::table::ColumnType::{Count, Decimal, Price, Text, Time};
use super::table::{Column, Row};
use crate::invoice::issued::Invoice;
use crate::invoice::summary::voided_bill;

pub const COST_AND_USAGE: &[Column] = &[
    ("BilledCost", Decimal),
    ("BillingAccountId", Text),
    ("BillingAccountName", Text),
    ("BillingAccountType", Text),
    ("BillingCurrency", Text),
    ("BillingPeriodEnd", Time),
    ("BillingPeriodStart", Time),
    ("ChargeCategory", Text),
    ("ChargeClass", Text),
    ("ChargeDescription", Text),
    ("ChargeFrequency", Text),
    ("ChargePeriodEnd", Time),
    ("ChargePeriodStart", Time),
    ("ConsumedQuantity", Decimal),
    ("ConsumedUnit", Text),
    ("ContractApplied", Text),
    ("ContractedCost", Decimal),
    ("ContractedUnitPrice", Price),
    ("EffectiveCost", Decimal),
    ("HostProviderName", Text),
    ("InvoiceDetailId", Text),
    ("InvoiceId", Text),
    ("InvoiceIssuerName", Text),
    ("ListCost", Decimal),
    ("ListUnitPrice", Price),
    ("PricingCategory", Text),
    ("PricingQuantity", Decimal),
    ("PricingUnit", Text),
    ("RegionId", Text),
    ("RegionName", Text),
    ("ResourceId", Text),
    ("ServiceCategory", Text),
    ("ServiceName", Text),
    ("ServiceProviderName", Text),
    ("ServiceSubcategory", Text),
    ("SkuId", Text),
    ("SkuMeter", Text),
    ("SkuPriceDetails", Text),
    ("SkuPriceId", Text),
    ("SubAccountId", Text),
    ("SubAccountName", Text),
    ("SubAccountType", Text),
    ("Tags", Text),
    ("x_Clauses", Text),
    ("x_Customer", Text),
    ("x_Line", Count),
    ("x_Operation", Text),
];

pub const INVOICE_DETAIL: &[Column] = &[
    ("BilledCost", Decimal),
    ("BillingAccountId", Text),
    ("BillingCurrency", Text),
    ("BillingPeriodEnd", Time),
    ("BillingPeriodStart", Time),
    ("ChargeCategory", Text),
    ("InvoiceDetailCreated", Time),
    ("InvoiceDetailDescription", Text),
    ("InvoiceDetailGrain", Text),
    ("InvoiceDetailId", Text),
    ("InvoiceDetailLastUpdated", Time),
    ("InvoiceId", Text),
    ("InvoiceIssueDate", Time),
    ("InvoiceIssueStatus", Text),
    ("InvoiceIssuerName", Text),
    ("PaymentDueDate", Time),
    ("PaymentTerms", Text),
    ("PurchaseOrderNumber", Text),
    ("ReferenceInvoiceId", Text),
];

pub const BILLING_PERIOD: &[Column] = &[
    ("BillingPeriodCreated", Time),
    ("BillingPeriodEnd", Time),
    ("BillingPeriodLastUpdated", Time),
    ("BillingPeriodStart", Time),
    ("BillingPeriodStatus", Text),
    ("InvoiceIssuerName", Text),
];

/// The unit of a charge that has no quantity of its own, and so counts one.
const UNITS: &str = "Units";

/// The billing periods of an export by their issuer, beginning and end, each with the time of its latest bill.
pub type BillingPeriods = BTreeMap<(String, Timestamp, Timestamp), Timestamp>;

/// A row for each charge. `commitments` are the clauses that the dataset of commitments has.
pub fn cost_and_usage(invoice: &Invoice, charges: &[Charge<'_>], commitments: &BTreeSet<&str>) -> Vec<Row> {
    let (body, issuer) = (&invoice.body, invoice.seller.issuer.name.as_str());
    let mut shared = of_bill(invoice, COST_AND_USAGE);
    shared.set("BillingAccountName", invoice.payer_name()).set("BillingAccountType", "Payer");
    shared.set("HostProviderName", issuer).set("x_Customer", body.root.as_str());
    shared.set(
        "ChargeClass",
        matches!(&*invoice.kind, "correction" | "refund" | "void" | "reissue").then_some("Correction"),
    );

    let row = |charge: &Charge<'_>| {
        let (mut row, service) = (shared.clone(), service_of(invoice, charge));
        let (category, time) = (invoice.seller.category(service), time_of(invoice, charge));
        row.set("BilledCost", charge.billed).set("EffectiveCost", charge.effective);
        row.set("ListCost", charge.list).set("ContractedCost", charge.contracted);
        row.set("ChargeCategory", format!("{:?}", charge.category)).set("ChargeFrequency", frequency_of(charge));
        row.set("ChargeDescription", charge.line.map_or_else(str::to_owned, |line| invoice.describe(line)));
        row.set("ChargePeriodStart", time.from).set("ChargePeriodEnd", time.until);
        row.set("ServiceProviderName", invoice.seller.seller_of(service).map_or(issuer, |seller| seller.as_str()));
        row.set("ServiceName", invoice.seller.service(service)).set("ServiceCategory", category);
        row.set("ServiceSubcategory", format!("Other ({category})"));
        row.set("InvoiceDetailId", detail_id(invoice, charge.category, service));
        row.set("ContractApplied", applied(invoice, charge, commitments));
        row.set("x_Clauses", charge.clauses.iter().map(|own| own.as_str()).collect::<Vec<_>>().join(","));
        row.set("x_Line", charge.line.ok().map(|line| u64::from(line.id)));
        if let Some((line, item)) = charge.line.ok().and_then(|line| Some((line, body.item(line)?))) {
            set_series(&mut row, item);
            if matches!(charge.category, Category::Usage | Category::Purchase) {
                set_price(&mut row, invoice, charge, (line, item));
            }
        }
        row
    };
    charges.iter().map(row).collect()
}

/// A row for each category and service of a bill.
pub fn invoice_detail(invoice: &Invoice, charges: &[Charge<'_>]) -> Vec<Row> {
    let mut sums: BTreeMap<(Category, &str), Money> = BTreeMap::new();
    for charge in charges {
        sums.entry((charge.category, service_of(invoice, charge))).or_default().0 += charge.billed.0;
    }

    let mut shared = of_bill(invoice, INVOICE_DETAIL);
    for column in ["InvoiceDetailCreated", "InvoiceDetailLastUpdated", "InvoiceIssueDate"] {
        shared.set(column, invoice.issued_at);
    }
    shared.set("InvoiceIssueStatus", "Issued").set("PaymentTerms", format!("Net {}", invoice.payment_days()));
    shared.set("PaymentDueDate", invoice.due_day().map(|day| invoice.calendar.instant(day)));
    shared.set("PurchaseOrderNumber", invoice.bill_to().and_then(|own| own.reference.clone()));
    let original = invoice.amends.original.as_deref().unwrap_or(&invoice.number);
    shared.set("ReferenceInvoiceId", invoice.printed_number(original));

    let row = |((category, service), amount): ((Category, &str), Money)| {
        let (mut row, name) = (shared.clone(), invoice.seller.service(service));
        row.set("BilledCost", amount).set("ChargeCategory", format!("{category:?}"));
        row.set("InvoiceDetailId", detail_id(invoice, category, service)).set("InvoiceDetailDescription", name);
        row.set("InvoiceDetailGrain", json!({ "ServiceName": name }).to_string());
        row
    };
    sums.into_iter().map(row).collect()
}

/// A row for each period. They are closed once no customer's cycle is open.
pub fn billing_periods(periods: BillingPeriods, is_closed: bool) -> Vec<Row> {
    let row = |((issuer, from, until), latest): ((String, Timestamp, Timestamp), Timestamp)| {
        let mut row = Row::new(BILLING_PERIOD);
        row.set("BillingPeriodStart", from).set("BillingPeriodEnd", until).set("InvoiceIssuerName", issuer);
        row.set("BillingPeriodCreated", from).set("BillingPeriodLastUpdated", latest.max(from));
        row.set("BillingPeriodStatus", if is_closed { "Closed" } else { "Open" });
        row
    };
    periods.into_iter().map(row).collect()
}

/// What both tables say of a bill.
fn of_bill(invoice: &Invoice, columns: &'static [Column]) -> Row {
    let (mut row, body, period) = (Row::new(columns), &invoice.body, invoice.period());
    row.set("BillingAccountId", body.payer.as_str()).set("BillingCurrency", body.currency.to_string());
    row.set("BillingPeriodStart", period.from).set("BillingPeriodEnd", period.until);
    row.set("InvoiceId", invoice.printed_number(&invoice.number));
    row.set("InvoiceIssuerName", &*invoice.seller.issuer.name);
    row
}

fn set_series(row: &mut Row, item: &Item) {
    let (series, account) = (&item.series, item.series.account.as_str());
    let tags: Map<_, _> = series.attributes.iter().map(|(name, value)| (name.clone(), json!(value))).collect();
    row.set("SubAccountId", account).set("SubAccountName", account).set("SubAccountType", "Account");
    row.set("RegionId", &*series.region).set("RegionName", &*series.region).set("x_Operation", &*series.operation);
    row.set("ResourceId", tags.get("resource").and_then(|own| own.as_str()));
    row.set("Tags", (!tags.is_empty()).then(|| json!(tags).to_string()));
}

/// FOCUS has a cost be its quantity times a price that is not below zero. So where packages, parts of periods or an
/// exchange make the line's own rate another one, the price follows from the cost.
fn set_price(row: &mut Row, invoice: &Invoice, charge: &Charge<'_>, (line, item): (&Line, &Item)) {
    // The charges of a void have the lines of the bill that it cancels.
    let sign = if voided_bill(invoice).is_some() { -1 } else { 1 };
    let counted = line.quantity.filter(|own| !own.is_zero()).map(|own| Quantity(sign * own.0));
    let unit = Some(&*item.unit).filter(|unit| counted.is_some() && !unit.is_empty()).unwrap_or(UNITS);
    let quantity = counted.unwrap_or(Quantity::ONE);
    let quantity = if charge.list.is_zero() { quantity } else { Quantity(quantity.0.abs() * charge.list.0.signum()) };
    let price = |cost: Money| {
        let stated = line.rate.filter(|rate| Money::of(quantity, *rate) == Some(cost));
        stated.or_else(|| multiply_divide(cost.0, power_of_ten(RATE_SCALE), quantity.0, Rounding::HalfUp).map(Rate))
    };
    row.set("PricingQuantity", quantity).set("PricingUnit", unit).set("PricingCategory", "Standard");
    row.set("ListUnitPrice", price(charge.list)).set("ContractedUnitPrice", price(charge.contracted));
    if charge.category == Category::Usage {
        row.set("ConsumedQuantity", counted.unwrap_or_default()).set("ConsumedUnit", unit);
    }

    let LineView { made_by, tier, .. } = LineView::new(&voided_bill(invoice).unwrap_or(invoice).body, line);
    let id = match (&line.source, tier) {
        (Source::Fee { fee, .. }, _) => fee.to_string(),
        (Source::FreeUnits { .. } | Source::FreePool { .. }, _) => format!("{}/free", made_by.name()),
        (_, Some(tier)) => format!("{}/{}", made_by.name(), tier.index),
        (_, None) => made_by.name(),
    };
    row.set("SkuId", item.sku.as_str()).set("SkuMeter", item.meter.as_ref().map(|own| own.as_str()));
    row.set("SkuPriceId", id);
    row.set("SkuPriceDetails", tier.map(|own| json!({ "x_TierBegin": own.begin, "x_TierEnd": own.end }).to_string()));
}

/// Which commitments a charge counts towards. Its cost keeps its digits, so the JSON is written by hand.
fn applied(invoice: &Invoice, charge: &Charge<'_>, commitments: &BTreeSet<&str>) -> Option<String> {
    let (contract, cost) = (json!(invoice.body.root), charge.effective);
    let element = |clause: &str| {
        let id = json!(commitment_id(invoice, clause));
        format!(r#"{{"ContractId":{contract},"ContractCommitmentId":{id},"ContractCommitmentAppliedCost":{cost}}}"#)
    };
    let clauses = charge.clauses.iter().map(|own| own.as_str()).filter(|own| commitments.contains(own));
    let elements: Vec<String> = clauses.map(element).collect();
    (!elements.is_empty()).then(|| format!(r#"{{"Elements":[{}]}}"#, elements.join(",")))
}

fn service_of<'i>(invoice: &'i Invoice, charge: &Charge<'_>) -> &'i str {
    let item = charge.line.ok().and_then(|line| invoice.body.item(line));
    item.map(|item| item.series.service.as_str()).filter(|own| !own.is_empty()).unwrap_or("Billing")
}

fn detail_id(invoice: &Invoice, category: Category, service: &str) -> String {
    format!("{}/{category:?}/{service}", invoice.printed_number(&invoice.number))
}

/// The days of a recurring fee, else the cycle.
fn time_of(invoice: &Invoice, charge: &Charge<'_>) -> Period {
    match charge.line.map(|line| &line.source) {
        Ok(Source::Fee { part, .. }) if part.from < part.until => {
            Period { from: invoice.calendar.instant(part.from), until: invoice.calendar.instant(part.until) }
        }
        _ => invoice.period(),
    }
}

fn frequency_of(charge: &Charge<'_>) -> &'static str {
    match (charge.category, charge.line.map(|line| (&line.source, line.stage))) {
        (Category::Usage, _) => "Usage-Based",
        (_, Ok((Source::Fee { of, .. }, _))) if of.from < of.until => "Recurring",
        (Category::Purchase, Ok((Source::Clause { .. }, Stage::Limits | Stage::UsageCommitment))) => "Recurring",
        _ => "One-Time",
    }
}
