//! The contract commitments of FOCUS 1.4: the running year of each clause `commitment`, and each prepayment.

use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::time::{CycleId, CycleOrDay, Timestamp, YEAR};
use reckoner_terms::document::{ClauseDocument, ContractDocument};

use super::table::ColumnType::{Decimal, Price, Text, Time};
use super::table::{Column, Row};
use crate::invoice::issued::Invoice;

pub const COLUMNS: &[Column] = &[
    ("BillingCurrency", Text),
    ("ContractCommitmentApplicability", Text),
    ("ContractCommitmentBenefitCategory", Text),
    ("ContractCommitmentCategory", Text),
    ("ContractCommitmentCost", Decimal),
    ("ContractCommitmentCreated", Time),
    ("ContractCommitmentDescription", Text),
    ("ContractCommitmentDiscountPercentage", Price),
    ("ContractCommitmentDurationType", Text),
    ("ContractCommitmentFulfillmentInterval", Text),
    ("ContractCommitmentId", Text),
    ("ContractCommitmentLastUpdated", Time),
    ("ContractCommitmentLifecycleStatus", Text),
    ("ContractCommitmentModel", Text),
    ("ContractCommitmentOfferCategory", Text),
    ("ContractCommitmentPaymentInterval", Text),
    ("ContractCommitmentPaymentModel", Text),
    ("ContractCommitmentPaymentUpfrontPercentage", Price),
    ("ContractCommitmentPeriodEnd", Time),
    ("ContractCommitmentPeriodStart", Time),
    ("ContractCommitmentQuantity", Decimal),
    ("ContractCommitmentType", Text),
    ("ContractCommitmentUnit", Text),
    ("ContractId", Text),
    ("ContractPeriodEnd", Time),
    ("ContractPeriodStart", Time),
    ("InvoiceIssuerName", Text),
    ("PricingCurrency", Text),
    ("PricingCurrencyContractCommitmentCost", Decimal),
    ("ServiceProviderName", Text),
];

/// What a clause commits to, from a cycle to one that no longer counts.
struct Terms<'c> {
    amount: &'c str,
    percent: &'c str,
    is_prepaid: bool,
    is_global: bool,
    first: CycleId,
    until: Option<CycleId>,
}

pub fn commitment_id(invoice: &Invoice, clause: &str) -> String {
    format!("{}/{clause}", invoice.body.root)
}

/// The ids of the clauses that commit in a bill's cycle, each with its row.
pub fn commitments(invoice: &Invoice) -> Vec<(&str, Row)> {
    let Some(contract) = invoice.contract.as_deref() else { return Vec::new() };
    let own = |clause| Some((clause, terms_of(contract, clause, invoice.body.cycle)?));
    contract
        .clauses
        .iter()
        .filter_map(own)
        .map(|(clause, terms)| (clause.id(), row(invoice, contract, clause, &terms)))
        .collect()
}

fn terms_of<'c>(contract: &ContractDocument, clause: &'c ClauseDocument, cycle: CycleId) -> Option<Terms<'c>> {
    let heading = clause.heading();
    let first = heading.effective.map_or(contract.effective, CycleOrDay::first);
    let until = heading.until.map(CycleOrDay::after).or(contract.until);
    let terms = match clause {
        ClauseDocument::Prepayment(own) => {
            let is_global = own.scope == Default::default() && own.exclude.is_empty();
            Terms { amount: &own.amount, percent: &own.percent, is_prepaid: true, is_global, first, until }
        }
        ClauseDocument::Commitment(own) => {
            let starts = own.starts.unwrap_or(first).ordinal();
            let year = cycle.ordinal().checked_sub(starts)? / YEAR;
            let [first, next] = [year, year + 1].map(|own| CycleId::from_ordinal(starts + own * YEAR));
            let (amount, until) = (own.years.get(year as usize)?, next.into_iter().chain(until).min());
            let is_global = own.scope == Default::default() && own.exclude.is_empty();
            let percent = own.percent_by_year.get(year as usize).unwrap_or(&own.percent);
            Terms { amount, percent, is_prepaid: false, is_global, first: first?, until }
        }
        _ => return None,
    };
    (first <= cycle && terms.until.is_none_or(|until| cycle < until)).then_some(terms)
}

fn row(invoice: &Invoice, contract: &ContractDocument, clause: &ClauseDocument, terms: &Terms<'_>) -> Row {
    let (mut row, body, issuer) = (Row::new(COLUMNS), &invoice.body, invoice.seller.issuer.name.as_str());
    row.set("ContractCommitmentId", commitment_id(invoice, clause.id())).set("ContractId", body.root.as_str());
    row.set("ContractCommitmentDescription", clause.heading().text.unwrap_or(clause.id()));
    row.set("InvoiceIssuerName", issuer).set("ServiceProviderName", issuer);

    // FOCUS needs an end, so what has none ends with the calendar.
    let instant = |cycle: Option<CycleId>| cycle.map_or(Timestamp::END, |own| invoice.calendar.instants(own).from);
    let (from, months) =
        (instant(Some(terms.first)), terms.until.unwrap_or(CycleId::LAST).ordinal() - terms.first.ordinal());
    row.set("ContractCommitmentPeriodStart", from).set("ContractCommitmentPeriodEnd", instant(terms.until));
    row.set("ContractPeriodStart", from.min(instant(contract.starts.or(Some(contract.effective)))));
    row.set("ContractPeriodEnd", instant(contract.until).max(instant(terms.until)));
    row.set("ContractCommitmentCreated", from)
        .set("ContractCommitmentLastUpdated", from.max(instant(Some(contract.effective))));
    row.set(
        "ContractCommitmentDurationType",
        if months == YEAR { "1 Year".to_owned() } else { format!("{months} Months") },
    );

    let (amount, share) =
        (terms.amount.parse::<Money>().ok(), terms.percent.parse::<Rate>().ok().map(|own| Rate(own.0 / 100)));
    row.set("BillingCurrency", body.currency.to_string()).set("PricingCurrency", body.priced_in().to_string());
    row.set("ContractCommitmentCost", amount.and_then(|own| invoice.converted(own).ok()));
    row.set("PricingCurrencyContractCommitmentCost", amount).set("ContractCommitmentDiscountPercentage", share);

    let either = |prepaid: &'static str, committed: &'static str| if terms.is_prepaid { prepaid } else { committed };
    let scope = if terms.is_global { r#"{"IsGlobalScope":true}"# } else { r#"{"IsComplexScope":true}"# };
    row.set("ContractCommitmentType", either("Prepayment", "Spend Commitment"))
        .set("ContractCommitmentApplicability", scope);
    row.set("ContractCommitmentPaymentModel", either("All Upfront", "No Upfront"));
    row.set("ContractCommitmentPaymentInterval", either("One-Time", "Monthly"));
    row.set("ContractCommitmentPaymentUpfrontPercentage", either("1", "0").parse::<Rate>().ok());
    row.set("ContractCommitmentFulfillmentInterval", "Full Period").set("ContractCommitmentModel", "Discontinuous");
    row.set("ContractCommitmentBenefitCategory", "Discount").set("ContractCommitmentCategory", "Spend");
    row.set("ContractCommitmentLifecycleStatus", "Active").set("ContractCommitmentOfferCategory", "Negotiated");
    row
}
