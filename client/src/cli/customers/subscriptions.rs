//! `subscriptions`: customers take plans, switch, pause and cancel them, and are told beforehand what that costs.

use clap::{Args, Subcommand};
use reckoner_shard::base::id::AccountId;
use reckoner_shard::contract::document::ContractDocument;
use serde_json::{Value, json};

use crate::cli::output::Out;
use crate::cli::{Exit, Globals};
use crate::client::Client;
use crate::error::Error;
use crate::proto::{SubscriptionPhase, SubscriptionReply, SubscriptionRequest};

/// The verbs of `subscriptions`.
#[derive(Subcommand, Clone, Debug)]
pub enum SubscriptionsCommand {
    /// Show which plan a customer has when
    List {
        /// The customer: the root account of its hierarchy
        #[arg(long, value_name = "ACCOUNT")]
        customer: AccountId,
        /// Print the subscriptions as the newest contract has them, for its file
        #[arg(long)]
        yaml: bool,
    },
    /// Subscribe to a plan
    Start {
        /// The plan
        plan: String,
        #[command(flatten)]
        common: Common,
        /// Seats; by default 1
        #[arg(long, value_name = "NUMBER")]
        seats: Option<String>,
        /// Only this account subscribes, not the whole customer
        #[arg(long, value_name = "ACCOUNT")]
        account: Option<String>,
        /// The first paid day, in place of the plan's trial
        #[arg(long, value_name = "DAY")]
        trial_until: Option<String>,
        /// Bill what is due once or in advance on its day
        #[arg(long)]
        at_once: bool,
    },
    /// Switch to another plan, or to another number of seats
    Change {
        /// The new plan
        #[arg(required_unless_present = "seats")]
        plan: Option<String>,
        #[command(flatten)]
        common: Common,
        /// The new number of seats
        #[arg(long, value_name = "NUMBER")]
        seats: Option<String>,
        /// By default time on the way up, and next on the way down
        #[arg(long, value_name = "HOW", value_parser = ["time", "difference", "full", "next"])]
        settle: Option<String>,
    },
    /// Pause; what was paid for the rest of the period comes back
    Pause(Common),
    /// End a pause
    Resume(Common),
    /// Cancel with the plan's notice
    Cancel {
        #[command(flatten)]
        common: Common,
        /// next, the default: to the end of a period; time: as soon as the notice has run
        #[arg(long, value_name = "HOW", value_parser = ["time", "next"])]
        settle: Option<String>,
    },
    /// Withdraw a cancellation that has not taken effect
    Reinstate(Common),
    /// End on the day, without notice; the unused part comes back
    End(Common),
}

/// What every change says.
#[derive(Args, Clone, Debug)]
pub struct Common {
    /// The customer: the root account of its hierarchy
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: AccountId,
    /// The subscription, where a customer has several
    #[arg(long, default_value = "main")]
    pub id: String,
    /// The customer's day, like 2026-09-11; by default today
    #[arg(long, value_name = "DAY")]
    pub from: Option<String>,
    /// Only tell what it would cost
    #[arg(long = "plan", id = "dry_run", visible_alias = "dry-run")]
    pub dry_run: bool,
    /// Refuse unless this is what is due
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true)]
    pub expect: Option<String>,
    /// Charge the card what is due first, and change nothing unless that works
    #[arg(long)]
    pub after_payment: bool,
}

/// Runs a verb of `subscriptions`.
pub async fn run(command: SubscriptionsCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    use SubscriptionsCommand::{Cancel, Change, End, List, Pause, Reinstate, Resume, Start};
    let (client, text) = (globals.connect().await?, Option::<String>::unwrap_or_default);
    let plain = SubscriptionRequest::default();
    let (action, common, own) = match command {
        List { customer, yaml: true } => return as_written(&client, &customer, out).await,
        List { customer, yaml: false } => return list(&client, &customer, out).await,
        Start { plan, common, seats, account, trial_until, at_once } => {
            let (seats, account, trial_until) = (text(seats), text(account), text(trial_until));
            ("start", common, SubscriptionRequest { plan, seats, account, trial_until, at_once, ..plain })
        }
        Change { plan, common, seats, settle } => (
            "change",
            common,
            SubscriptionRequest { plan: text(plan), seats: text(seats), settle: text(settle), ..plain },
        ),
        Pause(common) => ("pause", common, plain),
        Resume(common) => ("resume", common, plain),
        Cancel { common, settle } => ("cancel", common, SubscriptionRequest { settle: text(settle), ..plain }),
        Reinstate(common) => ("reinstate", common, plain),
        End(common) => ("end", common, plain),
    };
    let Common { customer, id, from, dry_run, expect, after_payment } = common;
    let (action, from, expect) = (action.to_owned(), text(from), text(expect));
    let request =
        SubscriptionRequest { customer: customer.to_string(), id, action, from, expect, dry_run, after_payment, ..own };
    show(&client.change_subscription(&customer, request).await?, out);
    Ok(Exit::Ok)
}

fn show(reply: &SubscriptionReply, out: &Out) {
    let SubscriptionReply {
        verdict,
        effective,
        due,
        currency,
        cycle,
        estimate_before,
        estimate_after,
        phases,
        warnings,
    } = reply;
    warnings.iter().for_each(|warning| out.warn(warning));
    if out.is_json() {
        return out.json(&json!({
            "verdict": verdict, "effective": effective, "due": due, "currency": currency, "cycle": cycle,
            "estimate_before": estimate_before, "estimate_after": estimate_after, "phases": rows(phases),
        }));
    }
    table(phases, out);
    if verdict == "same" {
        return out.line("it is so already; nothing was changed");
    }
    let verdict = if verdict == "waiting" { "waits for its payment, and then holds" } else { verdict };
    out.line(&format!("{verdict} from {effective} on, due {due} {currency}"));
    out.line(&format!("estimate of {cycle}: {estimate_before} before, {estimate_after} after"));
    if verdict == "planned" {
        out.next(&format!("the same with --expect {due} in place of --plan"));
    }
}

async fn list(client: &Client, customer: &AccountId, out: &Out) -> Result<Exit, Error> {
    let phases = client.subscriptions(customer).await?;
    match (out.is_json(), phases.is_empty()) {
        (true, _) => out.json(&json!({ "customer": customer, "phases": rows(&phases) })),
        (false, true) => out.say(&format!("{customer} has no plan")),
        (false, false) => table(&phases, out),
    }
    Ok(Exit::Ok)
}

/// Each subscription is one line of JSON, which YAML reads too.
async fn as_written(client: &Client, customer: &AccountId, out: &Out) -> Result<Exit, Error> {
    let contract = client.documents(customer, None).await?.contracts.pop();
    let contract = contract.map(|own| ContractDocument::from_json(&own.json)).transpose();
    let contract =
        contract.map_err(|error| Error::invalid(format!("the cluster's contract cannot be read: {error}")))?;
    out.line("subscriptions:");
    for own in contract.iter().flat_map(|own| &own.subscriptions) {
        let text = serde_json::to_string(own).expect("a document of strings is always JSON");
        out.line(&format!("  - {}", text.replace("T00:00:00Z\"", "\"")));
    }
    Ok(Exit::Ok)
}

const HEADER: [&str; 8] = ["id", "account", "plan", "version", "seats", "status", "from", "to"];

fn cells(phase: &SubscriptionPhase) -> Vec<String> {
    let SubscriptionPhase { id, account, plan, version, seats, status, from, to } = phase.clone();
    vec![id, account, plan, version, seats, status, from, to]
}

fn table(phases: &[SubscriptionPhase], out: &Out) {
    out.table(&HEADER, &[4], phases.iter().map(cells).collect());
}

fn rows(phases: &[SubscriptionPhase]) -> Vec<Value> {
    let row = |phase| HEADER.into_iter().zip(cells(phase)).filter(|(_, cell)| !cell.is_empty()).collect();
    phases.iter().map(row).collect()
}
