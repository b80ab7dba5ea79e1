//! Our bills as charges that can be grouped like their rows. The charges are those of the FOCUS export.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::{Money, Rate, SCALE};
use reckoner_core::base::wide::power_of_ten;
use reckoner_files::old_bill::layout::ChargeKind;
use reckoner_rating::body::bill::{BillBody, Source};
use reckoner_render::export::charges::{Category, Charge, charges};
use reckoner_render::invoice::issued::Invoice;
use reckoner_sdk::error::Error;

use super::directory::Directory;

/// One line with the discounts on it.
pub struct OurCharge {
    pub kind: ChargeKind,
    pub account: AccountId,
    /// As [`super::theirs::GroupKey::item`].
    pub item: Box<str>,
    pub service: Box<str>,
    pub quantity: i128,
    pub rate: Option<Rate>,
    /// `exact` and `rounding` add up to its amount at list prices.
    pub exact: i128,
    pub rounding: i128,
    /// What private rates take off, what other discounts do, and what a prepayment pays.
    pub reductions: [i128; 3],
    /// The plan of the reservation that covers it. Its whole amount is then taken off as covered usage.
    pub covered_by: Option<Arc<str>>,
    /// The bill's id, if it has one, and the line.
    pub line: (Arc<str>, u32),
}

/// The charges by payer and currency.
#[derive(Default)]
pub struct OurBills {
    pub payers: BTreeMap<(Box<str>, Currency), Vec<OurCharge>>,
    pub bills: usize,
}

impl OurBills {
    /// Adds a bill that is not issued.
    pub fn add_body(&mut self, body: BillBody, directory: &Directory) -> Result<(), Error> {
        let invoice = Invoice {
            number: String::new(),
            kind: String::new(),
            issued_at: body.cycle.end(),
            hash: String::new(),
            body,
            calendar: Default::default(),
            seller: Arc::default(),
            contract: None,
            refunds: None,
            amends: Default::default(),
            invoice_numbers: BTreeMap::new(),
            recipient: None,
            is_shadow: false,
        };
        self.add(&invoice, directory)
    }

    pub fn add(&mut self, invoice: &Invoice, directory: &Directory) -> Result<(), Error> {
        let (body, bill) = (&invoice.body, Arc::<str>::from(invoice.number.as_str()));
        let all = self.payers.entry((body.payer.as_str().into(), body.currency)).or_default();
        let mut counted_items = BTreeSet::new();
        for charge in charges(invoice)? {
            let (line, kind) = (charge.line.ok(), kind_of(&charge));
            let item = line.and_then(|line| body.item(line));
            let service: Box<str> = item.map_or("", |own| &own.series.service).into();
            let usage = item.filter(|_| kind == ChargeKind::Usage);
            let quantity = match line.zip(usage) {
                // The export has a row for each tier, and another system has the series' quantity.
                Some(_) if directory.detail.is_own_export => charge.quantity.unwrap_or_default().0,
                Some((line, item)) if counted_items.insert(line.item) => item.quantity.0,
                _ => 0,
            };
            let rounding = if kind == ChargeKind::Usage { rounding_of(&charge, body) } else { 0 };
            let prepaid = if charge.effective.is_zero() && charge.list == charge.billed {
                0
            } else {
                charge.billed.0 - charge.effective.0
            };
            let private = charge.contracted.0 - charge.list.0;
            let covered_by = charge.covered_by.and_then(|line| match &line.source {
                Source::Clause { text: plan, .. } => Some(plan.clone()),
                _ => None,
            });
            all.push(OurCharge {
                kind,
                account: usage
                    .filter(|_| directory.detail.has_accounts)
                    .map_or(&body.payer, |own| &own.series.account)
                    .clone(),
                item: usage.map_or_else(|| service.clone(), |own| directory.item_of_bill(own).into()),
                service,
                quantity,
                rate: line.and_then(|own| own.rate),
                exact: charge.list.0 - rounding,
                rounding,
                reductions: match covered_by {
                    Some(_) => [0; 3],
                    None => [private, charge.billed.0 - charge.list.0 - private - prepaid, prepaid],
                },
                covered_by,
                line: (bill.clone(), line.map_or(0, |own| own.id)),
            });
        }
        self.bills += 1;
        Ok(())
    }
}

fn kind_of(charge: &Charge<'_>) -> ChargeKind {
    match charge.category {
        Category::Usage => ChargeKind::Usage,
        Category::Purchase => ChargeKind::Fee,
        Category::Credit => ChargeKind::Credit,
        Category::Tax => ChargeKind::Tax,
        Category::Adjustment if charge.line == Err("Rounding") => ChargeKind::Rounding,
        Category::Adjustment => ChargeKind::Discount,
    }
}

/// How far a catalogue that rounds each line has moved an amount from quantity times rate.
fn rounding_of(charge: &Charge<'_>, body: &BillBody) -> i128 {
    let exact =
        charge.line.ok().filter(|_| body.exchange.is_none()).and_then(|line| Money::of(charge.quantity?, line.rate?));
    let minor_unit = power_of_ten(SCALE - body.currency.minor_unit());
    exact.map(|exact| charge.list.0 - exact.0).filter(|rest| rest.abs() < minor_unit).unwrap_or(0)
}
