//! `payments`: money that comes and goes. What passes through the bank's files is in `bank`.

use std::path::PathBuf;

use clap::Subcommand;
use serde_json::json;

use super::bank::read_xml;
use super::payer_books::{PayerArguments, full_state, show_change, signed_amount};
use crate::cli::output::Out;
use crate::cli::{Exit, Globals};
use crate::client::Client;
use crate::error::Error;
use crate::proto::{
    ListPaymentsRequest, PayBackRequest, PayRequest, Payment, ReceiveRequest, ReconcileRequest, ReportPaymentRequest,
};

const STATES: [&str; 10] =
    ["planned", "dropped", "sending", "unknown", "unclear", "pending", "received", "paid", "refused", "returned"];

/// The verbs of `payments`.
#[derive(Subcommand, Clone, Debug)]
pub enum PaymentsCommand {
    /// List the payments of all customers
    List {
        /// Only those in this state
        #[arg(long, value_parser = STATES)]
        state: Option<String>,
        /// Only those of this bank file
        #[arg(long, value_name = "NAME")]
        file: Option<String>,
    },
    /// Collect open items now, whether they are due or not
    Pay {
        /// The items; by default all that are open, not contested and not under way
        #[arg(value_name = "ITEM")]
        items: Vec<String>,
        #[command(flatten)]
        whose: PayerArguments,
        /// Names this request, so that it is done once
        #[arg(long, value_name = "KEY")]
        reference: String,
    },
    /// Book money that has come by itself, such as cash or a cheque
    Receive {
        /// The items that it settles first
        #[arg(value_name = "ITEM")]
        items: Vec<String>,
        #[command(flatten)]
        whose: PayerArguments,
        /// How much has come
        #[arg(long)]
        amount: String,
        /// Names this money, so that it is booked once
        #[arg(long, value_name = "KEY")]
        reference: String,
        /// By default that of the payer's books
        #[arg(long, value_name = "CODE")]
        currency: Option<String>,
        /// It is a part of an entry of a bank statement, and not cash
        #[arg(long)]
        bank: bool,
    },
    /// Pay free money back the way it came
    PayBack {
        #[command(flatten)]
        whose: PayerArguments,
        /// Names this request, so that it is done once
        #[arg(long, value_name = "KEY")]
        reference: String,
        /// By default all that is free and can go back
        #[arg(long)]
        amount: Option<String>,
        /// By default that of the payer's books
        #[arg(long, value_name = "CODE")]
        currency: Option<String>,
        /// It was paid outside, and is only booked
        #[arg(long)]
        by_hand: bool,
        /// The same, from our bank account; place its entry of the statement with 'bank place --payment'
        #[arg(long)]
        bank: bool,
    },
    /// Say what became of a payment, where no provider or bank tells it
    Report {
        /// The id of the payment
        #[arg(value_name = "ID")]
        payment: String,
        #[command(flatten)]
        whose: PayerArguments,
        /// What became of it; lost means that it never happened, not_returned takes a return back, and disputed
        /// corrects the fee of its disputes
        #[arg(long, value_parser = ["received", "refused", "returned", "lost", "not_returned", "disputed"])]
        outcome: String,
        /// The bank's code of a refusal or a return, such as AM04
        #[arg(long)]
        code: Option<String>,
        /// What the provider charged for it
        #[arg(long, value_name = "AMOUNT")]
        fee: Option<String>,
    },
    /// After a restore, take in what was paid since; exit 2 where there are problems
    Reconcile {
        /// All SEPA files that were made since the backup
        #[arg(long, value_name = "FILE", num_args = 1..)]
        bank_file: Vec<PathBuf>,
        /// Afterwards let money move and webhooks go out again
        #[arg(long)]
        resume: bool,
        /// Resume although some payments could not be taken in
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
        PaymentsCommand::Receive { items, whose, amount, reference, currency, bank } => {
            let ((customer, payer), currency) = (whose.names(), text(currency));
            client.receive(ReceiveRequest { customer, payer, reference, amount, currency, items, bank }).await?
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
    reply.problems.iter().for_each(|problem| out.paragraph(&["not taken in"], problem));
    let state = if reply.held { "still wait" } else { "go out" };
    out.line(&format!("{} read, {} taken in; money and webhooks {state}", reply.read, reply.taken_in));

    match (reply.held, reply.problems.is_empty()) {
        (true, true) => out.next("the same with --resume, once it names all bank files since the backup"),
        (true, false) => out.next("mend what is named, or give the same with --resume --despite"),
        (false, _) => {}
    }
    Ok(if reply.problems.is_empty() { Exit::Ok } else { Exit::Differences })
}
