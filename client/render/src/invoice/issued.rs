//! An issued bill together with what its documents say of its parties, its dates and its lines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::time::{DAY, Period, Timestamp};
use reckoner_core::base::wide::Rounding;
use reckoner_core::parties::party::{
    BillToDocument, EInvoiceProfile, InvoiceLayout, IssuerDocument, PAYMENT_DAYS_DEFAULT, ServiceDocument,
};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::{CatalogueDocument, TaxRounding};
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::shared_terms::SharedTerms;
use reckoner_ledger::cash::settlement::{Settlement, SettlementMethod};
use reckoner_ledger::fee_shares::FeeShares;
use reckoner_rating::adjustments::paid_terms::AT_RATE_OF_THEN;
use reckoner_rating::adjustments::refund::ALREADY_REFUNDED;
use reckoner_rating::adjustments::return_stage::GOES_BACK;
use reckoner_rating::body::bill::{BillBody, Line, LineKind, PricePart, Source, bill_number};
use reckoner_sdk::error::Error;
use reckoner_terms::balance::BalanceKind;
use reckoner_terms::clauses::currency::Exchange;
use reckoner_terms::document::tax::{TaxRateDocument, TaxTreatment};
use reckoner_terms::document::{ClauseDocument, ContractDocument};

use super::price_periods::PricePeriods;

/// What a version of a catalogue says for people.
#[derive(Debug, Default)]
pub struct Seller {
    /// Named after the catalogue where that has no issuer.
    pub issuer: IssuerDocument,
    services: BTreeMap<String, ServiceDocument>,
    /// Of SKUs and fees, by id.
    names: BTreeMap<String, String>,
    pub(super) tax_rounding: TaxRounding,
    pub(super) shared: Vec<SharedTerms>,
    price_periods: PricePeriods,
    /// Only a catalogue with plans is kept. It is compiled when an invoice of a subscriber is printed.
    with_plans: Option<(CatalogueDocument, OnceLock<Option<Catalogue>>)>,
}

/// Amounts that are owed for prepayments, by clause and currency.
pub type Liabilities = BTreeMap<(String, Currency), Money>;

/// A bill with its number.
#[derive(Debug)]
pub struct Invoice {
    pub number: String,
    /// anniversary, interim, correction, purchase, shortfall or refund.
    pub kind: String,
    pub issued_at: Timestamp,
    /// Of the body, in hexadecimal digits.
    pub hash: String,
    pub body: BillBody,
    pub calendar: Calendar,
    /// The versions that the body names.
    pub seller: Arc<Seller>,
    pub contract: Option<Arc<ContractDocument>>,
    /// Of a refund: the bill that it pays back of.
    pub refunds: Option<Box<Invoice>>,
    /// Only a bill that is read by itself has them, or one that [`super::fetch::InvoiceReader::find_amended`] has seen.
    pub amends: AmendedBills,
    /// The invoice numbers from the issuer's series, by bill id: of this bill and of those that it refers to.
    pub invoice_numbers: BTreeMap<String, String>,
    /// The profile that the bill was issued under, completed from the contract's `bill_to`.
    pub recipient: Option<BillToDocument>,
    /// It charges nobody, so it must not pass for an invoice.
    pub is_shadow: bool,
}

/// The facts that an invoice takes from the ledger and from earlier bills, such as those that it changes.
#[derive(Debug, Default)]
pub struct AmendedBills {
    /// Oldest first.
    pub all: Vec<String>,
    /// For forms that take one: the first that charged what it changes. A correction that only brings new usage has
    /// the bill of its cycle's close here.
    pub original: Option<String>,
    /// Their tax rates of 0, by service. The bill's own contract may not have them.
    pub zero_rates: BTreeMap<String, TaxRateDocument>,
    /// The rates of earlier bills whose taxes it takes back, by their texts. Only the tax reports read them.
    pub earlier_rates: BTreeMap<String, TaxRateDocument>,
    /// The recipient of the latest of them. Only the list of reverse-charge sales reads it.
    pub buyer: Option<BillToDocument>,
    /// The service periods on those of its own cycle, by service.
    pub periods: BTreeMap<String, Period>,
    /// The credit that they and the bill leave, in the currency of its lines. Only a compact invoice has it.
    pub remaining_credit: Option<Money>,
    /// How the bill is paid. Only [`super::fetch::InvoiceReader::one`] reads it from the ledger.
    pub settlement: Settlement,
    /// The creditor identifier in the cluster's bank files, if the bill is debited.
    pub creditor_id: Option<String>,
    /// The liabilities that it clears, of prepayments that are booked at their face amounts. Only journals read them.
    pub remainders: Liabilities,
    /// The days that its discounts cover of fees on earlier bills. Only the accounting reports read them.
    pub fee_shares: FeeShares,
}

impl Seller {
    pub fn of(catalogue: CatalogueDocument) -> Seller {
        let with_plans = (!catalogue.plans.is_empty()).then(|| (catalogue.clone(), OnceLock::new()));
        let unnamed = || IssuerDocument { name: catalogue.name.to_string(), ..IssuerDocument::default() };
        let skus = catalogue.skus.into_iter().map(|own| (own.id, own.name));
        let fees = catalogue.fees.into_iter().map(|own| (own.id, own.name));
        let of_plans = catalogue
            .plans
            .into_iter()
            .flat_map(|plan| plan.fees.into_iter().map(move |own| (format!("{}/{}", plan.name, own.id), own.name)));
        Seller {
            with_plans,
            shared: catalogue.shared,
            price_periods: PricePeriods::of(&catalogue.prices),
            tax_rounding: catalogue.rounding.tax.unwrap_or_default(),
            issuer: catalogue.issuer.map_or_else(unnamed, |own| *own),
            services: catalogue.services.into_iter().map(|own| (own.id.clone(), own)).collect(),
            names: skus.chain(fees).chain(of_plans).filter_map(|(id, name)| Some((id, name?))).collect(),
        }
    }

    pub fn shared_terms(&self) -> &[SharedTerms] {
        &self.shared
    }

    pub(crate) fn has_reservations(&self) -> bool {
        self.with_plans.iter().flat_map(|(document, _)| &document.plans).any(|plan| plan.reservation.is_some())
    }

    pub(crate) fn catalogue_with_plans(&self) -> Option<&Catalogue> {
        let (document, compiled) = self.with_plans.as_ref()?;
        compiled.get_or_init(|| Catalogue::read(document).ok()).as_ref()
    }

    /// What people call a service.
    pub fn service<'s>(&'s self, id: &'s str) -> &'s str {
        self.services.get(id).and_then(|own| own.name.as_deref()).unwrap_or(id)
    }

    /// The marketplace seller of a service. `None` for the issuer's own services.
    pub fn seller_of(&self, service: &str) -> Option<&AccountId> {
        self.services.get(service)?.seller.as_ref()
    }

    /// The display name of a SKU or a fee.
    pub(crate) fn product<'s>(&'s self, id: &'s str) -> &'s str {
        self.names.get(id).map_or(id, String::as_str)
    }

    /// The FOCUS category of a service.
    pub fn category(&self, id: &str) -> &str {
        self.services.get(id).and_then(|own| own.category.as_deref()).unwrap_or("Other")
    }
}

impl Invoice {
    /// The number to print for this bill or one that it refers to: its invoice number, or else its id.
    pub fn printed_number<'a>(&'a self, id: &'a str) -> &'a str {
        self.invoice_numbers.get(id).map_or(id, String::as_str)
    }

    /// The payer's details, from its profile and its entry in the contract.
    pub fn bill_to(&self) -> Option<&BillToDocument> {
        self.recipient.as_ref().or_else(|| BillToDocument::of(&self.contract.as_ref()?.bill_to, &self.body.payer))
    }

    /// Whether the payer gets e-invoices.
    pub fn is_e_invoice(&self) -> bool {
        !self.is_shadow && self.bill_to().and_then(|own| own.e_invoice).unwrap_or(self.seller.issuer.e_invoice)
    }

    /// The profile of the payer's e-invoices.
    pub fn e_invoice_profile(&self) -> EInvoiceProfile {
        let profile = self.bill_to().and_then(|entry| entry.e_invoice_profile).or(self.seller.issuer.e_invoice_profile);
        profile.filter(|_| self.is_e_invoice()).unwrap_or_default()
    }

    /// How the payer pays the part that is not prepaid.
    pub fn payment_method(&self) -> &SettlementMethod {
        if self.due_day().is_some() { &self.amends.settlement.method } else { &SettlementMethod::NothingDue }
    }

    /// The SEPA creditor identifier. The catalogue's comes first, because it never changes for this bill.
    pub(super) fn creditor_id(&self) -> Option<&str> {
        self.seller.issuer.creditor_id.as_deref().or(self.amends.creditor_id.as_deref())
    }

    pub(super) fn is_compact(&self) -> bool {
        self.seller.issuer.layout == InvoiceLayout::Compact
    }

    /// Whether the bill is printed as a credit note.
    pub fn is_credit_note(&self) -> bool {
        self.body.payable < Money::ZERO || (self.body.payable.is_zero() && self.body.is_void())
    }

    /// Whether a line takes a charge back. A void negates all lines, so its signs mean the opposite.
    pub(super) fn is_reversal(&self, line: &Line) -> bool {
        if self.body.is_void() { line.amount > Money::ZERO } else { line.amount < Money::ZERO }
    }

    /// The exchange rate of the bill, or of the bill that it credits.
    pub(crate) fn exchange(&self) -> Option<&Exchange> {
        self.body.exchange.as_ref().or_else(|| self.refunds.as_ref()?.exchange())
    }

    pub fn payer_name(&self) -> &str {
        self.bill_to().and_then(|own| own.name.as_deref()).unwrap_or(self.body.payer.as_str())
    }

    pub fn payment_days(&self) -> u32 {
        self.bill_to()
            .and_then(|own| own.payment_days)
            .or(self.seller.issuer.payment_days)
            .unwrap_or(PAYMENT_DAYS_DEFAULT)
    }

    /// The customer's own day on which it was issued, as local midnight.
    pub fn day(&self) -> Timestamp {
        Timestamp(self.calendar.local(self.issued_at).0.div_euclid(DAY) * DAY)
    }

    /// The day by which it is to be paid; `None` where nothing is.
    pub fn due_day(&self) -> Option<Timestamp> {
        if self.is_shadow {
            return None;
        }
        (self.body.payable > Money::ZERO).then(|| Timestamp(self.day().0 + i64::from(self.payment_days()) * DAY))
    }

    /// Its cycle, in instants.
    pub fn period(&self) -> Period {
        self.calendar.instants(self.body.cycle)
    }

    /// The local days on which a usage line's rate applied, if its price changes within the cycle.
    pub(super) fn rate_period(&self, line: &Line) -> Option<Period> {
        self.seller.price_periods.of_line(line, self.calendar.period(self.body.cycle))
    }

    /// The number of the bill that it pays back of.
    pub fn refunded(&self) -> Option<String> {
        self.body.refund.as_ref().map(|own| bill_number(&self.body.payer, own.number))
    }

    /// An amount of its lines in the currency of its payable, to 12 decimals.
    pub fn converted(&self, amount: Money) -> Result<Money, Error> {
        let converted = self.body.exchange.as_ref().map_or(Some(amount), |own| own.converted(amount));
        converted.ok_or_else(|| Error::invalid(format!("an amount of bill {} is too large to convert", self.number)))
    }

    /// Whether a line charges a prepayment, which later bills draw on.
    pub fn buys_prepayment(&self, line: &Line) -> bool {
        let Source::Clause { clause, .. } = &line.source else { return false };
        let mut keys = self.body.balances.iter().map(|own| &own.key);
        line.stage == Stage::Fees && keys.any(|key| key.kind == BalanceKind::Purchase && *key.of == *clause.as_str())
    }

    /// A word of the printed bill in the payer's language.
    pub fn word(&self, english: &'static str) -> &str {
        let words = self.bill_to().and_then(|own| self.seller.issuer.words.get(own.language.as_ref()?));
        words.and_then(|words| words.get(english)).map_or(english, String::as_str)
    }

    /// What a line is for, in a few words.
    pub fn describe(&self, line: &Line) -> String {
        let item = self.body.item(line);
        let sku = item.map_or("", |item| item.sku.as_str());
        let name = self.seller.product(sku);
        let with = |word| format!("{name}, {}", self.word(word));
        match &line.source {
            Source::FreeUnits { .. } | Source::FreePool { .. } => with("free"),
            Source::Price { tier, .. } if tier.index == 1 && tier.end.is_none() => name.to_owned(),
            Source::Price { tier, .. } => format!("{} {}", with("tier"), tier.index),
            Source::PricePart { part: PricePart::PerRecord, .. } => with("per record"),
            Source::PricePart { part: PricePart::YearToDate | PricePart::AsPaid, .. } => with("year to date"),
            Source::PricePart { part: PricePart::Minimum { .. }, .. } => with("minimum"),
            Source::PricePart { part: PricePart::Maximum { .. }, .. } => with("maximum"),
            Source::Fee { part, .. } if self.is_reversal(line) => format!("{} {}", with("unused"), days(part)),
            Source::Fee { part, .. } => format!("{name}, {}", days(part)),
            Source::Clause { text, .. } if line.kind() == LineKind::InPrices => {
                format!("{text}, {}", self.word("in prices"))
            }
            Source::Clause { clause, .. } if line.kind() == LineKind::Covered => {
                format!("{} {clause}", with("covered by"))
            }
            Source::Clause { clause, text, .. } if **text == *GOES_BACK => format!("{} {clause}", with("goes back to")),
            Source::Clause { text, .. } if **text == *ALREADY_REFUNDED => with("Already refunded"),
            Source::Clause { clause, text, .. }
                if line.kind() == LineKind::TrueUp
                    && **text == *clause.as_str()
                    && self.body.rules().settles_floors_together =>
            {
                format!("{text}, {}", self.word("minimum"))
            }
            Source::Clause { text, .. } => match item {
                Some(item) if item.meter.is_some() => format!("{name}: {text}"),
                Some(item) if line.stage == Stage::Tax => {
                    format!("{}: {text}", self.seller.service(&item.series.service))
                }
                _ => text.to_string(),
            },
            Source::Rounding => self.word("Rounding").to_owned(),
            Source::Refund { .. }
                if self.body.refund.is_none()
                    && item.is_some()
                    && line.amount < Money::ZERO
                    && self.body.credit_rules().has_open_items() =>
            {
                with("Credit note")
            }
            Source::Refund { .. } if self.body.refund.is_none() && item.is_some() => with("Already refunded"),
            Source::Refund { .. } if self.body.refund.is_none() => self.word("Already refunded").to_owned(),
            Source::Refund { .. } if item.is_some() => format!("{}: {name}", self.word("Refund")),
            Source::Refund { .. } => self.describe_refund(),
        }
    }

    /// The heading of a credit note's amount, with its reason.
    pub(super) fn describe_refund(&self) -> String {
        let reason = self.body.refund.as_ref().map(|own| &*own.reason).filter(|own| !own.is_empty());
        reason.map_or(self.word("Refund").to_owned(), |reason| format!("{}: {reason}", self.word("Refund")))
    }

    /// The tax rates in the terms that the bill names.
    pub(crate) fn tax_rates(&self) -> impl Iterator<Item = &TaxRateDocument> {
        let clauses = self.contract.iter().flat_map(|contract| &contract.clauses);
        clauses.flat_map(|clause| if let ClauseDocument::Tax(tax) = clause { &tax.rates[..] } else { &[] })
    }

    /// The contract's entry for a tax rate of 0, by its name on the bill.
    pub fn zero_rate(&self, name: &str) -> Option<&TaxRateDocument> {
        self.tax_rates()
            .chain(self.amends.zero_rates.values())
            .find(|rate| rate.percent.parse() == Ok(Rate::ZERO) && rate.text() == name)
    }

    /// The taxable amounts of automatic credits whose charges had a rate of 0, each with its service and the name of
    /// the rate. The bill has no tax line for them.
    pub(super) fn zero_rated_credits(&self) -> Vec<(&str, String, Money)> {
        let mut sums = BTreeMap::<&str, (i128, i128)>::new();
        for (line, item) in self
            .body
            .rated_lines()
            .iter()
            .take_while(|_| !self.amends.zero_rates.is_empty())
            .filter_map(|line| Some((line, self.body.item(line)?)))
        {
            let (untaxed, credits) = sums.entry(&item.series.service).or_default();
            match &line.source {
                Source::Clause { base, .. } if line.kind() == LineKind::Tax => *untaxed -= base.0,
                _ => *untaxed += line.amount.0,
            }
            let is_credit = line.rate.is_none() && matches!(line.stage, Stage::Usage | Stage::Shortfall)
                || matches!(&line.source, Source::Clause { text, .. } if **text == *GOES_BACK);
            *credits += if is_credit { line.amount.0.abs() } else { 0 };
        }
        let retaxed = self.retaxed_services();
        let credit = |(service, (untaxed, credits)): (_, (i128, i128))| {
            let base = Money(untaxed)
                .round(9, Rounding::HalfUp)
                .filter(|base| !base.is_zero() && (untaxed.abs() <= credits || retaxed.contains(service)))?;
            Some((service, self.amends.zero_rates.get(service)?.text().to_string(), base))
        };
        sums.into_iter().filter_map(credit).collect()
    }

    /// The services for which a further bill changes only the taxable amount. It gives an automatic credit the tax of a
    /// reissued charge.
    pub(super) fn retaxed_services(&self) -> BTreeSet<&str> {
        let (mut bases, mut charged) = (BTreeMap::<&str, i128>::new(), BTreeSet::new());
        for line in self
            .body
            .lines
            .iter()
            .take_while(|line| self.body.difference.is_some() && !matches!(line.source, Source::Refund { .. }))
        {
            let service = self.body.item(line).map_or("", |item| &item.series.service);
            match &line.source {
                Source::Clause { base, .. } if line.kind() == LineKind::Tax => {
                    *bases.entry(service).or_default() += base.0
                }
                _ if line.stage == Stage::Tax => *bases.entry(service).or_default() -= line.amount.0,
                _ => _ = charged.insert(service),
            }
        }
        bases
            .into_iter()
            .filter(|(service, base)| *base != 0 && !charged.contains(service))
            .map(|(service, _)| service)
            .collect()
    }

    /// The sentence that says why a tax rate of 0 applies.
    pub fn exemption_reason(&self, name: &str) -> Option<&str> {
        let rate = self.zero_rate(name)?;
        let usual = rate.treatment.map(|treatment| match treatment {
            TaxTreatment::ZeroRated => self.word("Zero-rated supply."),
            TaxTreatment::Exempt => self.word("Exempt from tax."),
            TaxTreatment::ReverseCharge => self.word("Reverse charge: the recipient is liable for the tax."),
            TaxTreatment::OutOfScope => self.word("Not subject to tax."),
        });
        rate.reason.as_deref().or(usual)
    }
}

/// What a line is to an accountant: a difference of exchange rates belongs to the fee that comes back.
pub fn kind_of(line: &Line) -> LineKind {
    match &line.source {
        Source::Clause { text, .. } if **text == *AT_RATE_OF_THEN => LineKind::Surcharge,
        _ => line.kind(),
    }
}

/// The last instant of a period, or its start if it is empty.
pub(super) fn last_instant(period: &Period) -> Timestamp {
    Timestamp((period.until.0 - 1).max(period.from.0))
}

/// The first and the last day of a time.
pub fn days(time: &Period) -> String {
    let (first, last) = (time.from.date(), last_instant(time).date());
    if first == last { first.to_string() } else { format!("{first} – {last}") }
}
