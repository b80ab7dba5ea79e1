//! `payments`: money that comes and goes. What passes through the bank's files is in `bank`.

use std::path::PathBuf;

use clap::Subcommand;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{
    ListPaymentsRequest, PayBackRequest, PayRequest, Payment, ReceiveRequest, ReconcileRequest, ReportPaymentRequest,
};
use serde_json::json;

use super::bank::read_xml;
use super::payer_books::{PayerArguments, full_state, show_change, signed_amount};
use crate::output::Out;
use crate::{Exit, Globals};

const STATES: [&str; 10] =
    ["planned", "dropped", "sending", "unknown", "unclear", "pending", "received", "paid", "refused", "returned"];

/// The verbs of `payments`.
#[derive(Subcommand, Clone, Debug)]
pub enum PaymentsCommand {
    /// List the payments of all customers
    List {
        /// List only payments in this state
        #[arg(long, value_parser = STATES)]
        state: Option<String>,
        /// List only payments in this bank file
        #[arg(long, value_name = "NAME")]
        file: Option<String>,
    },
    /// Collect a payer's open items immediately, even if they are not yet due
    Pay {
        /// Bills or other ledger items to collect. Defaults to all open items that are not disputed and have no pending
        /// payment
        #[arg(value_name = "ITEM")]
        items: Vec<String>,
        #[command(flatten)]
        whose: PayerArguments,
        /// Idempotency key. Requests with the same reference are processed only once
        #[arg(long, value_name = "KEY")]
        reference: String,
    },
    /// Record a payment that was received outside Reckoner, such as cash or a cheque
    #[non_exhaustive]
    Receive {
        /// Bills or other ledger items to apply the money to first
        #[arg(value_name = "ITEM")]
        items: Vec<String>,
        #[command(flatten)]
        whose: PayerArguments,
        /// Amount received
        #[arg(long)]
        amount: String,
        /// Idempotency key. A payment with the same reference is recorded only once
        #[arg(long, value_name = "KEY")]
        reference: String,
        /// Currency of the amount. Defaults to the currency of the payer's receivables ledger
        #[arg(long, value_name = "CODE")]
        currency: Option<String>,
        /// Record the payment as a bank transfer instead of cash, for example to split one transfer between payers.
        /// Then match it to its statement entry with 'bank place --payment'
        #[arg(long)]
        bank: bool,
        /// Value date: the day on which the money arrived, such as 2026-12-30. Defaults to today
        #[arg(long, value_name = "DAY")]
        date: Option<String>,
    },
    /// Refund unapplied cash to the original payment method
    PayBack {
        #[command(flatten)]
        whose: PayerArguments,
        /// Idempotency key. Requests with the same reference are processed only once
        #[arg(long, value_name = "KEY")]
        reference: String,
        /// Amount to refund. Defaults to all unapplied cash that can be refunded
        #[arg(long)]
        amount: Option<String>,
        /// Currency of the amount. Defaults to the currency of the payer's receivables ledger
        #[arg(long, value_name = "CODE")]
        currency: Option<String>,
        /// Record a refund that was already paid outside Reckoner. No money is sent
        #[arg(long)]
        by_hand: bool,
        /// Record a refund that you already sent by bank transfer. Then match it to its statement entry with 'bank
        /// place --payment'
        #[arg(long)]
        bank: bool,
    },
    /// Record a payment's outcome manually, when neither the payment provider nor the bank reports it
    Report {
        /// ID of the payment
        #[arg(value_name = "ID")]
        payment: String,
        #[command(flatten)]
        whose: PayerArguments,
        /// Outcome of the payment. Use `refused` for a decline, and `lost` if the payment never took place. Use
        /// `not_returned` to undo a return that you reported by mistake, and `disputed` with --fee to correct the
        /// dispute fees
        #[arg(long, value_parser = ["received", "refused", "returned", "lost", "not_returned", "disputed"])]
        outcome: String,
        /// The bank's reason code for a decline or return, such as AM04
        #[arg(long)]
        code: Option<String>,
        /// Fee that the payment provider charged you for the payment
        #[arg(long, value_name = "AMOUNT")]
        fee: Option<String>,
    },
    /// After restoring a backup, recover the payments that were made since the backup was created. Exits with 2 if some
    /// payments cannot be recovered
    Reconcile {
        /// SEPA files to recover payments from. Pass every file that 'bank file' created after the backup was taken
        #[arg(long, value_name = "FILE", num_args = 1..)]
        bank_file: Vec<PathBuf>,
        /// Resume billing, payments, webhooks and emails after the reconciliation
        #[arg(long)]
        resume: bool,
        /// With --resume, resume even if some payments could not be recovered
        #[arg(long, requires = "resume")]
        despite: bool,
    },
}

/// Runs a verb of `payments`.
pub async fn run(command: PaymentsCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let (client, text) = (globals.connect().await?, Option::<String>::unwrap_or_default);
    let reply = match command {
        PaymentsCommand::List { state, file } => {
            let request = ListPaymentsRequest { state: text(state), file: text(file), ..Default::default() };
            return list(&client, request, out).await;
        }
        PaymentsCommand::Reconcile { bank_file, resume, despite } => {
            let bank_files = bank_file.iter().map(|file| read_xml(file)).collect::<Result<_, _>>()?;
            return reconcile(&client, ReconcileRequest { bank_files, resume, despite }, out).await;
        }
        PaymentsCommand::Pay { items, whose, reference } => {
            let (customer, payer) = whose.names();
            client.pay(PayRequest { customer, payer, reference, items }).await?
        }
        PaymentsCommand::Receive { items, whose, amount, reference, currency, bank, date } => {
            let ((customer, payer), currency, date) = (whose.names(), text(currency), text(date));
            client.receive(ReceiveRequest { customer, payer, reference, amount, currency, items, bank, date }).await?
        }
        PaymentsCommand::PayBack { whose, reference, amount, currency, by_hand, bank } => {
            let ((customer, payer), amount, currency) = (whose.names(), text(amount), text(currency));
            client.pay_back(PayBackRequest { customer, payer, reference, amount, currency, by_hand, bank }).await?
        }
        PaymentsCommand::Report { payment, whose, outcome, code, fee } => {
            let ((customer, payer), code, fee) = (whose.names(), text(code), text(fee));
            client.report_payment(ReportPaymentRequest { customer, payer, payment, outcome, code, fee }).await?
        }
    };
    show_change(reply, out);
    Ok(Exit::Ok)
}

async fn list(client: &Client, request: ListPaymentsRequest, out: &Out) -> Result<Exit, Error> {
    let payments = client.all_payments(request).await?;
    let row =
        |own: &Payment| vec![own.id.clone(), own.payer.clone(), own.day.clone(), signed_amount(own), full_state(own)];
    let header = ["payment", "payer", "day", "amount", "state"];
    match (out.is_json(), payments.is_empty()) {
        (true, _) => out.json(&json!({ "payments": payments })),
        (false, true) => out.say("no payments"),
        (false, false) => out.folded_table(&header, &[3], payments.iter().map(row).collect()),
    }
    Ok(Exit::Ok)
}

async fn reconcile(client: &Client, request: ReconcileRequest, out: &Out) -> Result<Exit, Error> {
    let reply = client.reconcile(request).await?;
    if out.is_json() {
        out.json(&reply);
    }
    reply.problems.iter().for_each(|problem| out.paragraph(&["not recovered"], problem));
    let state = if reply.held { "are still paused" } else { "are running" };
    out.line(&format!("{} read, {} recovered; payments and webhooks {state}", reply.read, reply.taken_in));

    match (reply.held, reply.problems.is_empty()) {
        (true, true) => out.next(
            "check that --bank-file lists every bank file created since the backup, then run the same command with \
             --resume",
        ),
        (true, false) => out.next(
            "fix the reported problems, or add --resume --despite to resume without the payments that were not \
             recovered",
        ),
        (false, _) => {}
    }
    Ok(if reply.problems.is_empty() { Exit::Ok } else { Exit::Differences })
}
