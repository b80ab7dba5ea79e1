//! `cycles close`, `bills issue` and `bills refund`: what makes bills, and what came of it.

use std::time::Duration;

use clap::builder::ArgPredicate;
use clap::parser::ValueSource;
use clap::{ArgGroup, ArgMatches, Args, FromArgMatches, Subcommand};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_rating::invoicing::kind::ALL_THAT_IS_OPEN;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use serde::Serialize;
use tokio::time::{Instant, timeout};

use super::cycle_report::{self, SummaryArguments};
use super::summary::{SummaryRow, show_summaries, summary};
use super::unpriced;
use crate::output::{Out, count, shell_word};
use crate::{Exit, Globals};

/// `cycles ...`
#[derive(Subcommand, Clone, Debug)]
pub enum CyclesCommand {
    /// Close a billing cycle and issue its bills. Usage that arrives after the close is billed separately, as a
    /// correction
    Close(CloseArguments),
    /// Show a billing cycle's totals over all customers, with the largest customers and the largest changes
    Summary(SummaryArguments),
}

/// Arguments of `cycles close`.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("whose").required(true))]
pub struct CloseArguments {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT", group = "whose")]
    pub customer: Option<AccountId>,
    /// Close the cycle for all customers and wait until all bills are issued, or for --timeout seconds if you set that
    /// option. If interrupted, run the command again to resume
    #[arg(long, group = "whose")]
    pub all: bool,
    /// Billing cycle, such as 2024-09
    #[arg(long)]
    pub cycle: CycleId,
    /// Close nothing, but show what closing the cycle for all customers would bill and what needs attention first
    #[arg(long, conflicts_with = "customer")]
    pub dry_run: bool,
    #[command(flatten)]
    timeout: ExplicitTimeout,
}

/// Whether `--timeout` is on the command line. Its default suits one call, but not the close of all customers.
#[derive(Clone, Copy, Debug)]
struct ExplicitTimeout(bool);

impl FromArgMatches for ExplicitTimeout {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_known = matches.ids().any(|id| id == "timeout");
        Ok(ExplicitTimeout(is_known && matches.value_source("timeout") == Some(ValueSource::CommandLine)))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|parsed| *self = parsed)
    }
}

impl Args for ExplicitTimeout {
    fn augment_args(command: clap::Command) -> clap::Command {
        command
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        command
    }
}

/// Arguments of `bills issue`.
#[derive(Args, Clone, Debug)]
pub struct IssueArguments {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: AccountId,
    /// Billing cycle to bill, such as 2024-09. It can be the open cycle, or a closed cycle with late or newly priced
    /// usage
    #[arg(long)]
    pub cycle: CycleId,
    /// Release a held correction: 'same' if the cycle's credit notes were for the usage that it takes back, or
    /// 'separate' if both count
    #[arg(long, value_name = "ANSWER", value_parser = ["same", "separate"], hide_possible_values = true)]
    pub credit_notes: Option<String>,
}

/// [`ALL_THAT_IS_OPEN`] as text.
const WHOLE_CHARGE: &str = "1e25";

/// Arguments of `bills refund`.
#[derive(Args, Clone, Debug)]
pub struct RefundArguments {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: AccountId,
    /// Number of the bill to credit, such as acme-0001
    #[arg(long, value_name = "NUMBER")]
    pub bill: String,
    /// Amount to credit, with tax and in the bill's currency. It is capped at the part that has not been credited yet,
    /// and for a top-up at its unspent part. With --line or --service it defaults to all of that part
    #[arg(long, value_name = "DECIMAL", required = false, required_unless_present_any = ["line", "service"])]
    #[arg(default_value_if("service", ArgPredicate::IsPresent, WHOLE_CHARGE))]
    #[arg(default_value_if("line", ArgPredicate::IsPresent, WHOLE_CHARGE))]
    pub amount: Money,
    /// Credit only the charge of this line of the bill, with its other tiers, its discounts and its tax
    #[arg(long, value_name = "ID")]
    pub line: Option<u32>,
    /// Credit only the charges of this service, with their tax. It can be a seller's service or your own
    #[arg(long, value_name = "ID", conflicts_with = "line")]
    pub service: Option<String>,
    /// Human-readable reason for the credit note
    #[arg(long, value_name = "TEXT")]
    pub reason: String,
    /// Idempotency key. Repeating the command with the same reference does not credit the bill twice. Defaults to the
    /// text of --reason
    #[arg(long, value_name = "NAME", default_value = "")]
    pub reference: String,
}

#[derive(Serialize)]
struct RefundReport {
    customer: String,
    bill: String,
    state: String,
    /// The documents; none where nothing of the bill is left.
    bills: Vec<SummaryRow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    returned_to_prepayment: Option<String>,
}

#[derive(Serialize)]
struct CloseReport {
    customer: String,
    cycle: CycleId,
    state: String,
    bills: Vec<SummaryRow>,
    /// End of the grace that this close cut short.
    #[serde(skip_serializing_if = "Option::is_none")]
    ended_grace: Option<String>,
    unpriced_series: u32,
}

pub async fn run(command: CyclesCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    match command {
        CyclesCommand::Summary(arguments) => cycle_report::summary(&arguments, &client, out).await,
        CyclesCommand::Close(own) if own.dry_run => cycle_report::dry_run(own.cycle, &client, out).await,
        CyclesCommand::Close(CloseArguments { customer: Some(customer), cycle, .. }) => {
            close(&customer, cycle, &client, out).await
        }
        CyclesCommand::Close(CloseArguments { cycle, timeout: ExplicitTimeout(is_limited), .. }) => {
            let patience = if is_limited { Duration::from_secs(globals.timeout) } else { Duration::MAX };
            close_all(cycle, patience, &client, out).await
        }
    }
}

async fn close(customer: &AccountId, cycle: CycleId, client: &Client, out: &Out) -> Result<Exit, Error> {
    let reply = client.close(customer, cycle).await?;
    let ended_grace = reply.grace_until_ns.map(|ns| Timestamp(ns).to_string());
    if out.is_json() {
        let bills = reply.bills.iter().map(summary).collect();
        out.json(&CloseReport {
            customer: customer.to_string(),
            cycle,
            state: reply.state.clone(),
            bills,
            ended_grace,
            unpriced_series: reply.unpriced_series,
        });
    } else {
        if !reply.bills.is_empty() {
            show_summaries(&reply.bills, out);
        }
        if let Some(until) = ended_grace {
            out.say(&format!(
                "the cycle was closed before the end of its grace period ({until}); any further usage for {cycle} is \
                 billed separately, as a correction"
            ));
        }
    }
    if reply.unpriced_series > 0 {
        unpriced::warn(customer.as_str(), cycle, out);
    }
    if reply.state == "issued" && reply.bills.is_empty() {
        out.say(&format!(
            "{cycle} is closed; {customer} had no unbilled charges in this cycle, so no bill was issued for it"
        ));
        out.next(&format!("reckoner bills list --customer {}", shell_word(customer)));
        return Ok(Exit::Ok);
    }
    if reply.state == "issued" {
        out.next(&format!("reckoner bills show --customer {} --cycle {cycle}", shell_word(customer)));
        return Ok(Exit::Ok);
    }
    out.say(&format!("the billing cycle has the status {}; its bills are still being computed", reply.state));
    out.next("run the same command again to continue; completed work is not repeated");
    Ok(Exit::Unavailable)
}

pub async fn issue(arguments: &IssueArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    let IssueArguments { customer, cycle, credit_notes } = arguments;
    let reply = client.issue_with(customer, *cycle, credit_notes.as_deref().unwrap_or_default()).await?;
    if out.is_json() {
        let bills = reply.bills.iter().map(summary).collect();
        let (customer, state) = (customer.to_string(), reply.state.clone());
        out.json(&CloseReport {
            customer,
            cycle: *cycle,
            state,
            bills,
            ended_grace: None,
            unpriced_series: reply.unpriced_series,
        });
    } else if !reply.bills.is_empty() {
        show_summaries(&reply.bills, out);
    }
    if reply.unpriced_series > 0 {
        unpriced::warn(customer.as_str(), *cycle, out);
    }
    match (reply.state.as_str(), reply.bills.first()) {
        ("issued", Some(bill)) => {
            out.next(&format!(
                "reckoner bills explain --customer {} --cycle {cycle} --bill {}",
                shell_word(customer),
                shell_word(&bill.number)
            ));
            Ok(Exit::Ok)
        }
        ("issued", None) => {
            out.say(&format!(
                "{customer} has no unbilled charges for {cycle}; 'reckoner bills show' lists any usage that was not \
                 charged"
            ));
            Ok(Exit::Ok)
        }
        (state, _) => {
            out.say(&format!("the bills are still being computed (state: {state})"));
            out.next("run the same command again to continue; nothing is billed twice");
            Ok(Exit::Unavailable)
        }
    }
}

pub async fn refund(arguments: &RefundArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    let RefundArguments { customer, bill, amount, line, service, reason, reference } = arguments;
    let request = proto::RefundRequest {
        customer: customer.to_string(),
        number: bill.clone(),
        amount: amount.to_string(),
        reason: reason.clone(),
        reference: reference.clone(),
    };
    let reply = match (*line, service.clone()) {
        (None, None) => client.refund(customer, request).await?,
        (None, Some(service)) => {
            let proto::RefundRequest { customer, number, amount, reason, reference } = request;
            client
                .refund_service(proto::RefundServiceRequest { customer, number, service, amount, reason, reference })
                .await?
        }
        (Some(line), _) => {
            let proto::RefundRequest { customer: id, number, amount, reason, reference } = request;
            let request = proto::RefundLineRequest { customer: id, number, line, amount, reason, reference };
            client.refund_line(customer, request).await?
        }
    };
    let part = line.map(|line| format!("line {line}")).or(service.as_ref().map(|own| format!("service '{own}'")));
    let credited = part.as_ref().map_or(format!("bill {bill}"), |part| format!("{part} of bill {bill}"));
    if out.is_json() {
        let bills = reply.bills.iter().map(summary).collect();
        out.json(&RefundReport {
            customer: customer.to_string(),
            bill: bill.clone(),
            state: reply.state.clone(),
            bills,
            returned_to_prepayment: reply.returned_to_prepayment.clone(),
        });
    } else if !reply.bills.is_empty() {
        show_summaries(&reply.bills, out);
    }
    if let Some(returned) = reply.returned_to_prepayment.as_ref().filter(|_| reply.state == "issued") {
        out.say(&format!("{returned} of {credited} went back to the prepayment that had paid it"));
        return Ok(Exit::Ok);
    }
    match (reply.state.as_str(), reply.bills.first()) {
        ("issued", Some(made)) => {
            let (cycle, number) = (&made.cycle, &made.number);
            if let Some(paid) =
                made.payable.strip_prefix('-').filter(|paid| paid.parse() != Ok(*amount) && *amount != ALL_THAT_IS_OPEN)
            {
                out.warn(&format!(
                    "you requested {amount}, but only {paid} {} of the {} was left to credit",
                    made.currency,
                    if part.is_some() { "charge" } else { "bill" }
                ));
            }
            out.next(&format!(
                "reckoner bills explain --customer {} --cycle {cycle} --bill {}",
                shell_word(customer),
                shell_word(number)
            ));
            Ok(Exit::Ok)
        }
        ("issued", None) => {
            out.say(&format!("{credited} has no amount left to credit"));
            Ok(Exit::Failed)
        }
        _ => {
            out.say("the credit note is still being issued");
            out.next("run the same command again to continue; nothing is credited twice");
            Ok(Exit::Unavailable)
        }
    }
}

#[derive(Serialize)]
struct ClosedAll {
    cycle: CycleId,
    customers: u64,
    issued: u64,
    bills: u64,
    shadow_bills: u64,
    left: Vec<LeftRow>,
    done: bool,
    /// Absent if the cluster did not say.
    #[serde(skip_serializing_if = "Option::is_none")]
    unpriced_customers: Option<usize>,
}

#[derive(Serialize)]
struct LeftRow {
    #[serde(skip_serializing_if = "String::is_empty")]
    customer: String,
    customers: u64,
    reason: String,
    detail: String,
}

/// How often a bill run is taken up again without a new bill between.
const TRIES_MAX: u32 = 5;
const TRY_INTERVAL: Duration = Duration::from_secs(1);

/// Whether asking again cannot help: the call itself was refused.
fn is_final(status: &tonic::Status) -> bool {
    use tonic::Code;
    let refusals = [Code::InvalidArgument, Code::FailedPrecondition, Code::NotFound, Code::Unimplemented];
    refusals.contains(&status.code()) || matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied)
}

async fn close_all(cycle: CycleId, patience: Duration, client: &Client, out: &Out) -> Result<Exit, Error> {
    let begun = Instant::now();
    let mut progress = client.close_all(cycle).await?;
    let bar = out.progress(0, "customers");

    // A broken stream is reopened a limited number of times; any progress resets that count.
    let mut last = proto::CloseProgress::default();
    let mut broken = None;
    let mut tries = 0;
    while !last.done && broken.is_none() {
        let Ok(message) = timeout(patience.saturating_sub(begun.elapsed()), progress.message()).await else {
            broken = Some(Error::unavailable(format!(
                "the close did not finish within {} s; the bills that it has started are still being issued",
                patience.as_secs()
            )));
            break;
        };
        match message {
            Ok(Some(message)) => {
                bar.set_length(message.customers);
                bar.set_position(message.issued);
                tries = if message.issued > last.issued { 0 } else { tries };
                last = message;
            }
            Ok(None) => break,
            // The node that told it may be gone; another one goes on.
            Err(status) if tries < TRIES_MAX && !is_final(&status) => {
                tries += 1;
                tokio::time::sleep(TRY_INTERVAL).await;
                match client.close_all(cycle).await {
                    Ok(reopened) => progress = reopened,
                    Err(error) => broken = Some(error),
                }
            }
            Err(status) => broken = Some(Error::from_status(&status)),
        }
    }
    bar.finish_and_clear();

    // The last progress message is reported even if the stream broke.
    let left = last.left.iter().map(|left| {
        let (reason, detail) = match &left.refusal {
            Some(refusal) => (refusal.reason.clone(), refusal.detail.clone()),
            None => Default::default(),
        };
        LeftRow { customer: left.customer.clone(), customers: left.customers, reason, detail }
    });
    let left: Vec<LeftRow> = left.collect();
    // Whoever is left when a run breaks off was mostly just under way.
    for row in left.iter().filter(|_| broken.is_none()) {
        let who =
            if row.customer.is_empty() { count(row.customers as usize, "customer") } else { row.customer.clone() };
        out.warn(&format!("{who}: {}: {}", row.reason, row.detail));
    }
    let proto::CloseProgress { customers, issued, bills, shadow_bills, done, .. } = last;
    let unpriced_customers = if done { client.all_unpriced(Some(cycle)).await.ok().map(|all| all.len()) } else { None };
    if let Some(customers @ 1..) = unpriced_customers {
        unpriced::warn(&count(customers, "customer"), cycle, out);
    }
    if out.is_json() {
        out.json(&ClosedAll { cycle, customers, issued, bills, shadow_bills, left, done, unpriced_customers });
    } else if shadow_bills > 0 {
        let (real, shadow) = (count(bills as usize, "bill"), count(shadow_bills as usize, "shadow bill"));
        out.line(&format!("{cycle}: {issued} of {customers} customers closed, {real} issued, {shadow}"));
    } else {
        out.line(&format!("{cycle}: {issued} of {customers} customers issued, {bills} bills"));
    }

    // The command succeeds only if the bills of every hierarchy are issued.
    match broken {
        Some(error) => {
            out.next("run the same command again to resume where it stopped");
            Err(error)
        }
        None if issued == customers && done => Ok(Exit::Ok),
        None => {
            out.next("fix the problems reported above, then run the same command again");
            Ok(Exit::Failed)
        }
    }
}
