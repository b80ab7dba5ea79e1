//! A bill as a table: its lines, or what it comes to by SKU, account or service. Amounts are exact, with at least the
//! decimals of their currency; each table sums to what is to be paid.

use clap::ValueEnum;
use reckoner_core::base::hash::hex;
use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::Timestamp;
use reckoner_rating::body::bill::{BillBody, bill_number};
use reckoner_rating::body::shortfall_line::ShortfallLine;
use reckoner_rating::body::view::{BalanceView, BillView, LineView, MadeBy, SumsView};
use reckoner_render::wire::SHADOW;
use reckoner_sdk::proto;
use reckoner_terms::balance::BalanceKind;
use serde::Serialize;

use crate::output::{Out, kind_label};

/// What the rows of a bill's table are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum By {
    /// One row per bill line, with its rate and the price or clause that produced it
    #[default]
    Line,
    /// One row per SKU, with its quantity
    Sku,
    /// One row per account
    Account,
    /// One row per service
    Service,
}

/// What stands around a body.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Envelope {
    /// Empty before it is issued.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub number: String,
    /// From the issuer's series. Empty if the bill has none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub invoice_number: String,
    /// estimate, closed, issued or simulated.
    pub status: String,
    /// Of an issued bill: anniversary, interim, correction, purchase, shortfall or refund; of an estimate only
    /// shortfall.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issued_at: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub previous_hash: String,
    /// These three are as in [`proto::Bill`].
    #[serde(skip_serializing_if = "String::is_empty")]
    pub due: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub payment_status: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub unpaid: String,
    /// Of a credit note: the invoice number of the bill that it credits.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub credited_invoice_number: String,
    /// Of an estimate: its cycle is in shadow.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub shadow: bool,
}

impl Envelope {
    /// Of a bill that nobody issued.
    pub fn simulated() -> Envelope {
        Envelope { status: "simulated".to_owned(), ..Envelope::default() }
    }

    pub fn of(bill: &proto::Bill) -> Envelope {
        Envelope {
            number: bill.number.clone(),
            invoice_number: bill.invoice_number.clone(),
            status: bill.status.clone(),
            kind: bill.kind.clone(),
            issued_at: bill.issued_at_ns.map(|ns| Timestamp(ns).to_string()),
            previous_hash: hex(&bill.previous_hash),
            due: bill.due.clone(),
            payment_status: bill.payment_status.clone(),
            unpaid: bill.unpaid.clone(),
            credited_invoice_number: bill.credited_invoice_number.clone(),
            shadow: bill.shadow,
        }
    }
}

/// A bill in one sentence.
pub fn headline(body: &BillBody, envelope: &Envelope) -> String {
    let number = match (envelope.kind.as_str(), envelope.number.as_str()) {
        (_, "") => String::new(),
        ("" | "anniversary", number) => format!(" {number}"),
        (kind, number) => format!(" {} {number}", kind_label(kind)),
    };
    let number = with_invoice_number(number, &envelope.invoice_number);
    if let Some(refund) = &body.refund {
        return format!(
            "{}{number}: credit note for {} {} against bill {} of billing cycle {} (reason: {})",
            envelope.status,
            (-body.payable).digits(body.currency),
            body.currency,
            with_invoice_number(bill_number(&body.payer, refund.number), &envelope.credited_invoice_number),
            body.cycle,
            refund.reason
        );
    }
    let issued = envelope.issued_at.as_ref().map(|at| format!(", issued {at}")).unwrap_or_default();
    let (status, payer, currency) = (&envelope.status, &body.payer, body.currency);
    let payable = body.payable.digits(currency);
    let owes = if status == SHADOW { "would owe" } else { "owes" };
    format!("{status}{number}: {payer} {owes} {payable} {currency} for {} (customer {}){issued}", body.cycle, body.root)
}

fn with_invoice_number(id: String, invoice_number: &str) -> String {
    if invoice_number.is_empty() { id } else { format!("{id} (no. {invoice_number})") }
}

/// Prints one bill as a table.
pub fn show_bill(body: &BillBody, envelope: &Envelope, by: By, out: &Out) {
    let view = BillView::new(body);
    // Lines and total are in the currency of the price list.
    let currency = view.exchange.as_ref().map_or(view.currency, |exchange| exchange.from);
    let payable = &view.payable;

    match &body.pro_forma {
        Some(group) => out.line(&format!(
            "{}, pro forma: billing group {group} totals {payable} {} for {} (customer {}); for information only, \
             nothing is owed",
            envelope.status, view.currency, view.cycle, view.customer
        )),
        None => out.line(&headline(body, envelope)),
    }
    if !envelope.due.is_empty() {
        let unpaid = format!(", {} {} unpaid", envelope.unpaid, body.currency);
        let status = match envelope.payment_status.as_str() {
            "" | "untracked" => String::new(),
            settled @ ("paid" | "credited") => format!(": {settled}"),
            other => format!(": {}{unpaid}", other.replace('_', " ")),
        };
        out.line(&format!("due {}{status}", envelope.due));
    }

    // The table groups the charges as the caller chose; unpriced usage follows in every grouping.
    match by {
        By::Line => {
            let rows = view.lines.iter().map(|line| line_cells(line, currency));
            out.table(&LINE_HEADER, &LINE_NUMBERS, rows.collect());
            let notes = view.lines.iter().filter_map(|line| Some((line.id, line.arithmetic(currency)?)));
            notes.for_each(|(id, arithmetic)| out.line(&format!("line {id}: {arithmetic}")));
        }
        By::Sku => {
            let header = ["sku", "quantity", "unit", "amount"];
            out.table(&header, &[1, 3], skus(&view, currency));
        }
        By::Account => {
            let sums = view.subtotals.accounts.iter().map(|(account, sums)| (account.to_string(), sums));
            sums_table("account", sums.collect(), &view, currency, out);
        }
        By::Service => {
            let sums = view.subtotals.services.iter().map(|(service, sums)| (service.clone(), sums));
            sums_table("service", sums.collect(), &view, currency, out);
        }
    }
    for (line, shortfall) in body.lines.iter().filter_map(|line| Some((line.id, ShortfallLine::of(body, line)?))) {
        let cycles = shortfall.cycles.map(|(first, last)| format!(", {first} to {last}")).unwrap_or_default();
        out.line(&format!("line {line}{cycles}: {}", shortfall.text(body.priced_in())));
    }
    for unpriced in &view.unpriced {
        let attributes =
            String::from_iter(unpriced.used.attributes.iter().map(|(name, value)| format!(" {name}={value}")));
        out.line(&format!(
            "unpriced ({}): {} {} {} {}{attributes}, quantity {}",
            unpriced.reason,
            unpriced.account,
            unpriced.used.service,
            unpriced.used.usage_type,
            unpriced.used.region,
            unpriced.quantity
        ));
    }

    // What bills remember for later ones, how charges were paid and taxed, is in JSON alone.
    let is_shown =
        |balance: &&BalanceView| balance.name.kind == BalanceKind::PoolUnits || !balance.name.is_of_catalogue();
    if body.difference.is_some() && body.lines.is_empty() && !body.balances.is_empty() {
        out.line("no charges changed; this bill only records changes to balances, such as credits used");
    }
    for balance in view.balances.iter().filter(is_shown) {
        let (before, change) = (balance.before.digits(currency), balance.change.digits(currency));
        out.line(&format!("balance {}: {before} used before, {change} by this bill", balance.name));
    }

    // The footer leads from the total to the payable amount, and mentions earlier refunds.
    let total = view.total.digits(currency);
    match &view.exchange {
        Some(exchange) => out.line(&format!(
            "total {total} {}, converted at the exchange rate {} (in effect since {}, clause {}) to {}, payable \
             {payable} {}",
            exchange.from,
            exchange.rate,
            exchange.since.date(),
            exchange.clause,
            exchange.total.digits(view.currency),
            view.currency
        )),
        None if body.total == body.charged() => {
            out.line(&format!("total {total}, payable {payable} {}", view.currency))
        }
        None => out.line(&format!("total before rounding {total}, payable {payable} {}", view.currency)),
    }
    if !view.already_refunded.is_zero() {
        let (refunded, what) = match view.already_refunded {
            refunded if refunded > Money::ZERO => (refunded, "credits"),
            refunded => (-refunded, "charges"),
        };
        let refunded = refunded.digits(view.currency);
        out.line(&format!(
            "credit notes have already credited {refunded} {} of the amount that this bill {what}",
            view.currency
        ));
    }
    out.line("");
}

const LINE_HEADER: [&str; 8] = ["line", "account", "sku", "quantity", "unit", "rate", "amount", "source"];
const LINE_NUMBERS: [usize; 4] = [0, 3, 5, 6];

fn line_cells(line: &LineView, currency: Currency) -> Vec<String> {
    let text = |value: Option<String>| value.unwrap_or_default();
    let made_by = match (line.kind, made_by(line)) {
        ("usage" | "rounding", by) => by,
        (kind, by) => format!("{}: {by}", kind.replace('_', "-")),
    };
    vec![
        line.id.to_string(),
        text(line.account.as_ref().map(ToString::to_string)),
        text(line.sku.as_ref().map(ToString::to_string)),
        text(line.quantity.map(|quantity| quantity.to_string())),
        text(line.unit.clone()),
        text(line.rate.map(|rate| rate.to_string()).or(line.percent.as_ref().map(|percent| format!("{percent}%")))),
        line.amount.digits(currency),
        made_by,
    ]
}

/// What lines come to that belong to no SKU and no account: rounding, or what a refund pays back.
fn others(view: &BillView) -> Vec<(&'static str, Money)> {
    let is_other = |line: &&LineView| line.account.is_none();
    view.lines.iter().filter(is_other).map(|line| (line.kind, line.amount)).collect()
}

fn skus(view: &BillView, currency: Currency) -> Vec<Vec<String>> {
    let rows = view.subtotals.skus.iter().map(|(sku, own)| {
        vec![sku.to_string(), own.quantity.to_string(), own.unit.clone(), own.sums.net.digits(currency)]
    });
    let others = others(view).into_iter();
    rows.chain(
        others.map(|(kind, amount)| vec![kind.to_owned(), String::new(), String::new(), amount.digits(currency)]),
    )
    .collect()
}

/// Discounts and charges have their columns where there are any.
fn sums_table(name: &str, sums: Vec<(String, &SumsView)>, view: &BillView, currency: Currency, out: &Out) {
    let is_plain = sums.iter().all(|(_, own)| own.discounts.is_zero() && own.charges.is_zero());
    let header = if is_plain { vec![name, "amount"] } else { vec![name, "usage", "discounts", "charges", "amount"] };
    let rows = sums.into_iter().map(|(what, own)| {
        let parts = [own.usage, own.discounts, own.charges, own.net];
        let parts = if is_plain { &parts[3..] } else { &parts[..] };
        std::iter::once(what).chain(parts.iter().map(|amount| amount.digits(currency))).collect::<Vec<_>>()
    });
    let others = others(view).into_iter().map(|(kind, amount)| {
        let mut row = vec![String::new(); header.len()];
        kind.clone_into(&mut row[0]);
        row[header.len() - 1] = amount.digits(currency);
        row
    });
    let numbers: Vec<usize> = (1..header.len()).collect();
    out.table(&header, &numbers, rows.chain(others).collect());
}

fn made_by(line: &LineView) -> String {
    match &line.made_by {
        MadeBy::FreeUnits { price } => format!("{price}, free units"),
        MadeBy::FreePool { pool } => format!("free pool {pool}"),
        MadeBy::Price { price, .. } => match &line.tier {
            Some(tier) if tier.index > 1 || tier.end.is_some() => format!("{price}, tier {}", tier.index),
            _ => price.to_string(),
        },
        MadeBy::PerRecord { price } => format!("{price}, per record"),
        MadeBy::YearToDate { price } => format!("{price}, year to date"),
        MadeBy::AsPaid { price } => format!("{price}, as it was paid"),
        MadeBy::Minimum { price, .. } => format!("{price}, minimum"),
        MadeBy::Maximum { price, .. } => format!("{price}, maximum"),
        MadeBy::Fee { subscription, from, to, .. } if from == to => subscription.to_string(),
        MadeBy::Fee { subscription, from, to, .. } => format!("{subscription}, {} to {}", from.date(), to.date()),
        MadeBy::Clause { text, .. } => match &line.tier {
            Some(tier) if tier.index > 1 || tier.end.is_some() => format!("{text}, tier {}", tier.index),
            _ => text.clone(),
        },
        MadeBy::Rounding => "rounding".to_owned(),
        MadeBy::Refund { number: 0 } => "of an earlier bill".to_owned(),
        MadeBy::Refund { number } => format!("of bill {number}"),
    }
}
