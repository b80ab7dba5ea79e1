//! `payers`: what a payer owes and has paid, and what a person decides about it. The verbs that move its money are in
//! `payments`, and show the books as this file does.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use reckoner_core::base::id::AccountId;
use reckoner_core::parties::payment_terms::CLEAR;
use reckoner_files::customer_rows::ImportOptions;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{
    Balance, Hold, Instrument, Item, ItemsRequest, ListPayersRequest, Payer, PayerPartRequest, PayerReply, Payment,
    PutHoldRequest, SetPayerRequest,
};

use super::payers_import;
use crate::output::{Out, kind_label};
use crate::{Exit, Globals};

/// The latest payments that are shown although they have ended.
const RECENT_PAYMENTS: usize = 5;

/// The states in which a payment has ended.
const END_STATES: [&str; 5] = ["paid", "dropped", "received", "refused", "returned"];

/// The verbs of `payers`.
#[derive(Subcommand, Clone, Debug)]
pub enum PayersCommand {
    /// Show the balances, open items, payments and dunning level of a customer's payers
    Show {
        /// Customer ID, which is the ID of the customer's root account
        #[arg(long, value_name = "ACCOUNT")]
        customer: AccountId,
        /// Show only this payer
        #[arg(long, value_name = "ACCOUNT")]
        payer: Option<AccountId>,
        /// Include settled items and all payments
        #[arg(long)]
        all: bool,
    },
    /// Change a payer's collection policy, or manually advance the payer to the next dunning level
    Set {
        #[command(flatten)]
        whose: PayerArguments,
        /// Name of a collection policy in the payer's catalogue
        #[arg(long, value_name = "NAME", required_unless_present = "step")]
        terms: Option<String>,
        /// Dunning level to advance to. It must be the payer's next level
        #[arg(long, value_name = "NAME")]
        step: Option<String>,
    },
    /// Place a hold that pauses collection and dunning for a payer
    Hold {
        /// Name for the new hold. Pass the same name to 'payers release' to end the hold early
        name: String,
        #[command(flatten)]
        whose: PayerArguments,
        /// Reason for the hold
        #[arg(long, value_name = "TEXT")]
        reason: String,
        /// Date on which collection resumes, at most 90 days ahead
        #[arg(long, value_name = "DAY")]
        until: String,
    },
    /// Release a collection hold before its end date
    Release {
        /// Name of the hold to release
        name: String,
        #[command(flatten)]
        whose: PayerArguments,
    },
    /// Write off the unpaid amount of bills or other ledger items
    WriteOff(ItemArguments),
    /// Confirm that the payer still owes disputed bills or other ledger items, so that their collection resumes
    Uphold(ItemArguments),
    /// Migrate open items, unapplied cash and payment methods from another system
    Import {
        /// CSV, .xlsx or Parquet file with one opening balance or payment method per row. All rows use the columns
        /// `customer`, `payer` and `name`. An opening balance also uses `amount`, `currency` and `due`. A payment
        /// method uses `kind`, `token`, `iban`, `holder`, `mandate` and `signed`
        #[arg(short, long, value_name = "FILE")]
        file: PathBuf,
        #[command(flatten)]
        read: Box<ImportOptions>,
    },
}

/// Whose books a verb changes.
#[derive(Args, Clone, Debug)]
pub struct PayerArguments {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: AccountId,
    /// ID of the payer account. Defaults to the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    pub payer: Option<AccountId>,
}

/// Some items of a payer.
#[derive(Args, Clone, Debug)]
pub struct ItemArguments {
    /// Names of the ledger items, such as the bill ID acme-0007, or their invoice numbers
    #[arg(required = true, value_name = "ITEM")]
    items: Vec<String>,
    #[command(flatten)]
    whose: PayerArguments,
}

impl PayerArguments {
    /// Customer and payer as requests have them.
    pub fn names(self) -> (String, String) {
        (self.customer.to_string(), self.payer.map(|payer| payer.to_string()).unwrap_or_default())
    }

    /// The request for the instrument or hold of that name.
    pub fn part(self, name: String) -> PayerPartRequest {
        let (customer, payer) = self.names();
        PayerPartRequest { customer, payer, name }
    }
}

impl From<ItemArguments> for ItemsRequest {
    fn from(ItemArguments { items, whose }: ItemArguments) -> ItemsRequest {
        let (customer, payer) = whose.names();
        ItemsRequest { customer, payer, items }
    }
}

/// Runs a verb of `payers`.
pub async fn run(command: PayersCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let (client, text) = (globals.connect().await?, Option::<String>::unwrap_or_default);
    let reply = match command {
        PayersCommand::Import { file, read } => return payers_import::run(&file, &read, &client, out).await,
        PayersCommand::Show { customer, payer, all } => {
            let (customer, payer) = PayerArguments { customer, payer }.names();
            let request = ListPayersRequest { customer: customer.clone(), payer, freshness: None };
            let reply = client.list_payers(request).await?;
            match (out.is_json(), reply.payers.is_empty()) {
                (true, _) => out.json(&reply),
                (false, true) => out.say(&format!("{customer} has no receivables ledger entries")),
                (false, false) => show_books(reply.payers, all, out),
            }
            return Ok(Exit::Ok);
        }
        PayersCommand::Set { whose, terms, step } => {
            let (customer, payer) = whose.names();
            client.set_payer(SetPayerRequest { customer, payer, terms: text(terms), step: text(step) }).await?
        }
        PayersCommand::Hold { name, whose, reason, until } => {
            let (customer, payer) = whose.names();
            client.put_hold(PutHoldRequest { customer, payer, name, reason, until }).await?
        }
        PayersCommand::Release { name, whose } => client.remove_hold(whose.part(name)).await?,
        PayersCommand::WriteOff(items) => client.write_off(items.into()).await?,
        PayersCommand::Uphold(items) => client.uphold(items.into()).await?,
    };
    show_change(reply, out);
    Ok(Exit::Ok)
}

/// Tells whether a payer has changed, and its balances now.
pub fn show_change(reply: PayerReply, out: &Out) {
    if out.is_json() {
        return out.json(&reply);
    }
    let payer = reply.payer.unwrap_or_default();
    out.line(&format!("{}: {}", payer.payer, reply.verdict));
    balances(payer.balances, out);
    payments(payer.payments.iter().filter(|own| !END_STATES.contains(&own.state.as_str())), out);
}

fn payments<'p>(all: impl Iterator<Item = &'p Payment>, out: &Out) {
    let row =
        |own: &Payment| vec![own.id.clone(), own.day.clone(), signed_amount(own), full_state(own), covered_items(own)];
    section(&["payment", "day", "amount", "state", "applied to"], &[2], all.map(row), out);
}

/// The items of a payment, each by its invoice number if it has one.
fn covered_items(payment: &Payment) -> String {
    let number = |at: usize| payment.invoice_numbers.get(at).filter(|number| !number.is_empty());
    Vec::from_iter(payment.covers.iter().enumerate().map(|(at, name)| number(at).unwrap_or(name).as_str())).join(" ")
}

fn show_items(items: Vec<Item>, out: &Out) {
    let has_invoice_numbers = items.iter().any(|item| !item.invoice_number.is_empty());
    let row = |Item { name, kind, currency, amount, open, due, state, invoice_number, .. }| {
        let mut cells = vec![name, kind_label(&kind).to_owned(), format!("{amount} {currency}"), open, due, state];
        cells.extend(has_invoice_numbers.then_some(invoice_number));
        cells
    };
    let mut header = vec!["item", "kind", "amount", "open", "due", "state"];
    header.extend(has_invoice_numbers.then_some("invoice"));
    section(&header, &[2, 3], items.into_iter().map(row), out);
}

/// A payment's amount with its currency; money that goes is below zero.
pub fn signed_amount(payment: &Payment) -> String {
    format!("{}{} {}", if payment.direction == "out" { "-" } else { "" }, payment.amount, payment.currency)
}

/// A payment's state with the code of a refusal and the state of a dispute.
pub fn full_state(payment: &Payment) -> String {
    let why = if payment.code.is_empty() { &payment.class } else { &payment.code };
    let state = format!("{} {why}", payment.state).trim_end().to_owned();
    if payment.dispute.is_empty() { state } else { format!("{state}, dispute {}", payment.dispute) }
}

fn show_books(payers: Vec<Payer>, all: bool, out: &Out) {
    for (at, payer) in payers.into_iter().enumerate() {
        if at > 0 {
            out.line("");
        }
        out.line(&heading(&payer));
        balances(payer.balances, out);

        let items = payer.items.into_iter().filter(|item| all || !matches!(&*item.state, "settled" | "written_off"));
        show_items(items.collect(), out);

        let recent = if all { 0 } else { payer.payments.len().saturating_sub(RECENT_PAYMENTS) };
        let shown = payer.payments.iter().enumerate();
        payments(
            shown.filter(|(at, own)| *at >= recent || !END_STATES.contains(&own.state.as_str())).map(|own| own.1),
            out,
        );

        let row = |Instrument { name, kind, state, iban, holder, mandate, .. }| {
            vec![name, kind, state, iban, holder, mandate]
        };
        let instruments = payer.instruments.into_iter().map(row);
        section(&["payment method", "kind", "state", "iban", "holder", "mandate"], &[], instruments, out);

        let row = |Hold { name, by, reason, until }| vec![name, until, by, reason];
        section(&["hold", "until", "set by", "reason"], &[], payer.holds.into_iter().map(row), out);
    }
}

fn heading(Payer { payer, terms, step, next_step, next_step_on, .. }: &Payer) -> String {
    if terms.is_empty() {
        return format!("{payer}: no collection policy (terms), so nothing is collected automatically");
    }
    let level = if step == CLEAR { "not in dunning".to_owned() } else { format!("dunning level '{step}'") };
    let next = if next_step.is_empty() { String::new() } else { format!("; '{next_step}' follows on {next_step_on}") };
    format!("{payer}: collection policy '{terms}', {level}{next}")
}

fn balances(balances: Vec<Balance>, out: &Out) {
    let row = |Balance { currency, balance, overdue, free, reserved, next_payment_on }| {
        vec![currency, balance, overdue, free, reserved, next_payment_on]
    };
    section(
        &["currency", "balance", "overdue", "unapplied", "reserved", "next payment"],
        &[1, 2, 3, 4],
        balances.into_iter().map(row),
        out,
    );
}

/// A table after an empty line; nothing where it has no row.
fn section(header: &[&str], right: &[usize], rows: impl Iterator<Item = Vec<String>>, out: &Out) {
    let rows: Vec<Vec<String>> = rows.collect();
    if !rows.is_empty() {
        out.line("");
        out.folded_table(header, right, rows);
    }
}
