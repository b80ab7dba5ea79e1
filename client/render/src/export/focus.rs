//! Cost and usage, invoice detail and billing periods of FOCUS 1.4. `charges.rs` says what a row is.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use reckoner_core::base::money::{Money, Quantity, RATE_SCALE, Rate};
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::reservation::document::ReservationCategory;
use reckoner_rating::body::bill::{Item, Line, Source, Tier};
use reckoner_rating::body::view::LineView;
use serde_json::{Map, json};

use super::charges::{Category, Charge, Commitment, CommitmentStatus};
use super::commitments::commitment_id;
use super::table::ColumnType::{Count, Decimal, Price, Text, Time};
use super::table::{Column, Row};
use super::values::{RowSink, Value, set};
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
    ("CommitmentDiscountCategory", Text),
    ("CommitmentDiscountId", Text),
    ("CommitmentDiscountName", Text),
    ("CommitmentDiscountQuantity", Decimal),
    ("CommitmentDiscountStatus", Text),
    ("CommitmentDiscountType", Text),
    ("CommitmentDiscountUnit", Text),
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

/// The texts of a row that its bill does not have ready. Each row reuses their memory.
#[derive(Default)]
struct ChargeTexts {
    subcategory: String,
    detail_id: String,
    clauses: String,
    tags: String,
    price_id: String,
    price_details: String,
}

/// A row for each charge. `commitments` are the clauses that the dataset of commitments has.
pub(super) fn cost_and_usage(
    invoice: &Invoice,
    charges: &[Charge<'_>],
    commitments: &BTreeSet<&str>,
    sink: RowSink<'_>,
) {
    let (body, issuer, period) = (&invoice.body, invoice.seller.issuer.name.as_str(), invoice.period());
    let (currency, number) = (body.currency.to_string(), invoice.printed_number(&invoice.number));
    let priced_in = body.priced_in().to_string();
    let is_correction = matches!(&*invoice.kind, "correction" | "refund" | "void" | "reissue");
    let (mut shared, mut texts) = ([Value::Null; COST_AND_USAGE.len()], ChargeTexts::default());
    set!(shared in COST_AND_USAGE:
        "BillingAccountId" = body.payer.as_str(), "BillingAccountName" = invoice.payer_name(),
        "BillingAccountType" = "Payer", "BillingCurrency" = currency.as_str(),
        "BillingPeriodStart" = period.from, "BillingPeriodEnd" = period.until,
        "InvoiceId" = number, "InvoiceIssuerName" = issuer, "HostProviderName" = issuer,
        "ChargeClass" = is_correction.then_some("Correction"), "x_Customer" = body.root.as_str(),
    );

    for charge in charges {
        let (mut row, service) = (shared, service_of(invoice, charge));
        let (category, time) = (invoice.seller.category(service), fee_days(invoice, charge).unwrap_or(period));
        let series = charge.line.ok().and_then(|line| Some((line, body.item(line)?)));
        let priced = series.filter(|_| matches!(charge.category, Category::Usage | Category::Purchase));
        texts.describe(number, charge, (service, category), series.map(|(_, item)| item));
        texts.describe_price(invoice, priced.map(|(line, _)| line));
        let description = match (charge.covered_by, series) {
            (Some(line), _) => invoice.describe(line),
            (None, Some((line, item))) if line.stage == Stage::Reservations => {
                invoice.seller.product(item.sku.as_str()).to_owned()
            }
            _ => charge.line.map_or_else(str::to_owned, |line| invoice.describe(line)),
        };
        let applied = applied(invoice, charge, commitments);
        set!(row in COST_AND_USAGE:
            "BilledCost" = charge.billed, "EffectiveCost" = charge.effective,
            "ListCost" = charge.list, "ContractedCost" = charge.contracted,
            "ChargeCategory" = charge.category.name(), "ChargeFrequency" = frequency_of(charge),
            "ChargeDescription" = description.as_str(), "ChargePeriodStart" = time.from, "ChargePeriodEnd" = time.until,
            "ServiceProviderName" = invoice.seller.seller_of(service).map_or(issuer, |seller| seller.as_str()),
            "ServiceName" = invoice.seller.service(service), "ServiceCategory" = category,
            "ServiceSubcategory" = texts.subcategory.as_str(), "InvoiceDetailId" = texts.detail_id.as_str(),
            "SkuPriceId" = texts.price_id.as_str(), "SkuPriceDetails" = texts.price_details.as_str(),
            "Tags" = texts.tags.as_str(), "ContractApplied" = applied.as_deref(),
            "x_Clauses" = texts.clauses.as_str(), "x_Line" = charge.covered_by.or(charge.line.ok()).map(|line| u64::from(line.id)),
        );
        series.into_iter().for_each(|(_, item)| set_series(&mut row, item));
        priced.into_iter().for_each(|priced| set_price(&mut row, charge, priced));
        charge.commitment.iter().for_each(|commitment| set_commitment(&mut row, commitment, &priced_in));
        sink(&row);
    }
}

impl ChargeTexts {
    fn describe(&mut self, number: &str, charge: &Charge<'_>, (service, category): (&str, &str), item: Option<&Item>) {
        overwrite(&mut self.subcategory, ["Other (", category, ")"]);
        overwrite(&mut self.detail_id, detail_id(number, charge.category, service));
        overwrite(&mut self.clauses, charge.clauses.iter().flat_map(|clause| [",", clause.as_str()]).skip(1));
        self.tags.clear();
        if let Some(attributes) = item.map(|item| &item.series.attributes).filter(|attributes| !attributes.is_empty()) {
            let tags: Map<_, _> = attributes.iter().map(|(name, value)| (name.clone(), json!(value))).collect();
            self.tags = serde_json::Value::from(tags).to_string();
        }
    }

    fn describe_price(&mut self, invoice: &Invoice, line: Option<&Line>) {
        self.price_id.clear();
        self.price_details.clear();
        let Some(line) = line else { return };
        let (name, tier) = match &line.source {
            Source::Fee { fee, .. } => return self.price_id.push_str(fee.as_str()),
            Source::FreeUnits { price } | Source::FreePool { pool: price } => {
                return self.price_id.extend([price.as_str(), "/free"]);
            }
            Source::Price { price, tier, .. } => (Cow::from(price.as_str()), Some(*tier)),
            _ => {
                let view = LineView::new(&voided_bill(invoice).unwrap_or(invoice).body, line);
                (view.made_by.name().into(), view.tier)
            }
        };
        self.price_id.push_str(&name);
        if let Some(Tier { index, begin, end }) = tier {
            _ = write!(self.price_id, "/{index}");
            _ = match end {
                Some(end) => write!(self.price_details, r#"{{"x_TierBegin":"{begin}","x_TierEnd":"{end}"}}"#),
                None => write!(self.price_details, r#"{{"x_TierBegin":"{begin}","x_TierEnd":null}}"#),
            };
        }
    }
}

fn overwrite<'a>(text: &mut String, parts: impl IntoIterator<Item = &'a str>) {
    text.clear();
    text.extend(parts);
}

/// A row for each category and service of a bill.
pub(super) fn invoice_detail(invoice: &Invoice, charges: &[Charge<'_>], sink: RowSink<'_>) {
    let mut sums: BTreeMap<(Category, &str), Money> = BTreeMap::new();
    for charge in charges {
        sums.entry((charge.category, service_of(invoice, charge))).or_default().0 += charge.billed.0;
    }

    let (body, period, issued) = (&invoice.body, invoice.period(), invoice.issued_at);
    let (currency, number) = (body.currency.to_string(), invoice.printed_number(&invoice.number));
    let terms = format!("Net {}", invoice.payment_days());
    let original = invoice.amends.original.as_deref().unwrap_or(&invoice.number);
    let (mut shared, mut id) = ([Value::Null; INVOICE_DETAIL.len()], String::new());
    set!(shared in INVOICE_DETAIL:
        "BillingAccountId" = body.payer.as_str(), "BillingCurrency" = currency.as_str(),
        "BillingPeriodStart" = period.from, "BillingPeriodEnd" = period.until,
        "InvoiceId" = number, "InvoiceIssuerName" = invoice.seller.issuer.name.as_str(),
        "InvoiceDetailCreated" = issued, "InvoiceDetailLastUpdated" = issued, "InvoiceIssueDate" = issued,
        "InvoiceIssueStatus" = "Issued", "PaymentTerms" = terms.as_str(),
        "PaymentDueDate" = invoice.due_day().map(|day| invoice.calendar.instant(day)),
        "PurchaseOrderNumber" = invoice.bill_to().and_then(|recipient| recipient.reference.as_deref()),
        "ReferenceInvoiceId" = invoice.printed_number(original),
    );

    for ((category, service), amount) in sums {
        let (mut row, name) = (shared, invoice.seller.service(service));
        let grain = ["{\"ServiceName\":", &serde_json::to_string(name).expect("a text is JSON"), "}"].concat();
        overwrite(&mut id, detail_id(number, category, service));
        set!(row in INVOICE_DETAIL:
            "BilledCost" = amount, "ChargeCategory" = category.name(), "InvoiceDetailId" = id.as_str(),
            "InvoiceDetailDescription" = name, "InvoiceDetailGrain" = grain.as_str(),
        );
        sink(&row);
    }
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

fn set_series<'a>(row: &mut [Value<'a>], item: &'a Item) {
    let (series, account) = (&item.series, item.series.account.as_str());
    let resource = series.attributes.iter().find(|(name, _)| name == "resource");
    set!(row in COST_AND_USAGE:
        "SubAccountId" = account, "SubAccountName" = account, "SubAccountType" = "Account",
        "RegionId" = &*series.region, "RegionName" = &*series.region, "x_Operation" = &*series.operation,
        "ResourceId" = resource.map(|(_, value)| value.as_str()),
    );
}

/// FOCUS has a cost be its quantity times a price that is not below zero. So where packages, parts of periods or an
/// exchange make the line's own rate another one, the price follows from the cost.
fn set_price<'a>(row: &mut [Value<'a>], charge: &Charge<'_>, (line, item): (&Line, &'a Item)) {
    let counted = charge.quantity.filter(|quantity| !quantity.is_zero());
    let unit = Some(&*item.unit).filter(|unit| counted.is_some() && !unit.is_empty()).unwrap_or(UNITS);
    let quantity = counted.unwrap_or(Quantity::ONE);
    let quantity = if charge.list.is_zero() { quantity } else { Quantity(quantity.0.abs() * charge.list.0.signum()) };
    let price = |cost: Money| {
        let stated = line.rate.filter(|rate| Money::of(quantity, *rate) == Some(cost));
        stated.or_else(|| multiply_divide(cost.0, power_of_ten(RATE_SCALE), quantity.0, Rounding::HalfUp).map(Rate))
    };
    let list_price = price(charge.list);
    set!(row in COST_AND_USAGE:
        "PricingQuantity" = quantity, "PricingUnit" = unit, "PricingCategory" = "Standard", "ListUnitPrice" = list_price,
        "ContractedUnitPrice" = if charge.contracted == charge.list { list_price } else { price(charge.contracted) },
        "SkuId" = item.sku.as_str(), "SkuMeter" = item.meter.as_ref().map(|meter| meter.as_str()),
    );
    if charge.category == Category::Usage {
        set!(row in COST_AND_USAGE: "ConsumedQuantity" = counted.unwrap_or_default(), "ConsumedUnit" = unit);
    }
}

fn set_commitment<'a>(row: &mut [Value<'a>], commitment: &'a Commitment<'_>, currency: &'a str) {
    let Commitment { id, plan, category, owner, status, quantity, .. } = commitment;
    let (category, kind, unit) = match category {
        ReservationCategory::Spend => ("Spend", "Savings Plan", currency),
        ReservationCategory::Usage => ("Usage", "Reserved Capacity", UNITS),
    };
    set!(row in COST_AND_USAGE:
        "CommitmentDiscountId" = id.as_str(),
        "CommitmentDiscountName" = *plan,
        "CommitmentDiscountCategory" = category,
        "CommitmentDiscountType" = kind,
        "CommitmentDiscountQuantity" = *quantity,
        "CommitmentDiscountUnit" = quantity.map(|_| unit),
    );
    if *status != Some(CommitmentStatus::Used) {
        set!(row in COST_AND_USAGE: "ResourceId" = id.as_str());
    }
    match status {
        None => (),
        Some(CommitmentStatus::Used) => {
            set!(row in COST_AND_USAGE: "CommitmentDiscountStatus" = "Used", "PricingCategory" = "Committed");
        }
        Some(CommitmentStatus::Unused) => set!(row in COST_AND_USAGE:
            "CommitmentDiscountStatus" = "Unused",
            "PricingCategory" = "Committed",
            "PricingQuantity" = *quantity,
            "PricingUnit" = unit,
            "ListUnitPrice" = Rate::ZERO,
            "ContractedUnitPrice" = Rate::ZERO,
            "SkuId" = *plan,
            "SkuPriceId" = *plan,
            "SubAccountId" = owner.as_str(),
            "SubAccountName" = owner.as_str(),
            "SubAccountType" = "Account",
        ),
    }
}

/// Which commitments a charge counts towards. Its cost keeps its digits, so the JSON is written by hand.
fn applied(invoice: &Invoice, charge: &Charge<'_>, commitments: &BTreeSet<&str>) -> Option<String> {
    let element = |clause: &str| {
        let (contract, id, cost) = (json!(invoice.body.root), json!(commitment_id(invoice, clause)), charge.effective);
        format!(r#"{{"ContractId":{contract},"ContractCommitmentId":{id},"ContractCommitmentAppliedCost":{cost}}}"#)
    };
    let clauses = charge.clauses.iter().map(|own| own.as_str()).filter(|own| commitments.contains(own));
    let elements: Vec<String> = clauses.map(element).collect();
    (!elements.is_empty()).then(|| format!(r#"{{"Elements":[{}]}}"#, elements.join(",")))
}

fn service_of<'i>(invoice: &'i Invoice, charge: &Charge<'i>) -> &'i str {
    let item = charge.line.ok().and_then(|line| invoice.body.item(line));
    let service =
        item.map(|item| item.series.service.as_str()).or(charge.commitment.as_ref().map(|terms| terms.service));
    service.filter(|service| !service.is_empty()).unwrap_or("Billing")
}

fn detail_id<'a>(invoice_number: &'a str, category: Category, service: &'a str) -> [&'a str; 5] {
    [invoice_number, "/", category.name(), "/", service]
}

/// The days that a recurring fee is charged for.
fn fee_days(invoice: &Invoice, charge: &Charge<'_>) -> Option<Period> {
    let Source::Fee { part, .. } = &charge.line.ok()?.source else { return None };
    let instant = |day| invoice.calendar.instant(day);
    (part.from < part.until).then(|| Period { from: instant(part.from), until: instant(part.until) })
}

fn frequency_of(charge: &Charge<'_>) -> &'static str {
    let is_upfront = charge.commitment.as_ref().is_some_and(|commitment| commitment.is_upfront);
    match (charge.category, charge.line.map(|line| (&line.source, line.stage))) {
        (Category::Usage, _) => "Usage-Based",
        (_, Ok((Source::Fee { of, .. }, _))) if of.from < of.until && !is_upfront => "Recurring",
        (Category::Purchase, Ok((Source::Clause { .. }, Stage::Limits | Stage::UsageCommitment))) => "Recurring",
        _ => "One-Time",
    }
}
