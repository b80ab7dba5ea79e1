//! `subscriptions`: customers take plans, switch, pause and cancel them, and are told beforehand what that costs.

use clap::{Args, Subcommand};
use reckoner_core::base::id::AccountId;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{
    ListSubscriptionsReply, SubscriptionPhase, SubscriptionReply, SubscriptionRequest, SubscriptionSummary,
};
use reckoner_terms::document::ContractDocument;
use serde_json::{Value, json};

use crate::output::Out;
use crate::{Exit, Globals};

/// The verbs of `subscriptions`.
#[derive(Subcommand, Clone, Debug)]
pub enum SubscriptionsCommand {
    /// List a customer's subscriptions, with their status and renewal date
    List {
        /// Customer ID, which is the ID of the customer's root account
        #[arg(long, value_name = "ACCOUNT")]
        customer: AccountId,
        /// Print the subscriptions in the customer's newest contract version as YAML that you can copy into a contract
        /// file
        #[arg(long)]
        yaml: bool,
        /// List the past, current and future phases instead, each with its plan, seats and status
        #[arg(long, conflicts_with = "yaml")]
        phases: bool,
    },
    /// Subscribe a customer to a plan
    Start {
        /// Name of the plan
        plan: String,
        #[command(flatten)]
        common: Common,
        /// Number of seats. Defaults to 1
        #[arg(long, value_name = "NUMBER")]
        seats: Option<String>,
        /// Subscribe only this account instead of the whole customer
        #[arg(long, value_name = "ACCOUNT")]
        account: Option<String>,
        /// Date on which the free trial ends and charging starts. Overrides the plan's trial period
        #[arg(long, value_name = "DAY")]
        trial_until: Option<String>,
        /// Invoice one-time fees and fees in advance on the day they are due. Defaults to the catalogue's
        /// `sign_up.at_once`, or else true
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        at_once: Option<bool>,
        /// Start an add-on, which ends when the subscription with this ID ends. Give the add-on its own --id
        #[arg(long, value_name = "ID")]
        parent: Option<String>,
    },
    /// Change a subscription's plan, number of seats or trial
    Change {
        /// Name of the new plan
        #[arg(required_unless_present_any = ["seats", "trial_until"])]
        plan: Option<String>,
        #[command(flatten)]
        common: Common,
        /// New number of seats
        #[arg(long, value_name = "NUMBER")]
        seats: Option<String>,
        /// First paid day, or `now`. Starts a trial, or extends or shortens the running one
        #[arg(long, value_name = "DAY", conflicts_with = "settle")]
        trial_until: Option<String>,
        /// How to prorate the change. `time` charges each plan for the days it was active. `difference` charges the
        /// whole period at the new plan's price. `full` starts a new period, with no credit for the old plan. `next`
        /// delays the change until the next period. Defaults to `time` for an upgrade and `next` for a downgrade
        #[arg(long, value_name = "HOW", value_parser = ["time", "difference", "full", "next"])]
        settle: Option<String>,
    },
    /// Pause a subscription. The customer receives a proration credit for the rest of the prepaid period
    Pause(Common),
    /// Resume a paused subscription
    Resume(Common),
    /// Cancel a subscription after the plan's notice period
    Cancel {
        #[command(flatten)]
        common: Common,
        /// When to end the subscription. With `time`, it ends as soon as the plan's notice period is over. With `next`
        /// (the default), it also runs for the rest of the billing period that is in progress at that point
        #[arg(long, value_name = "HOW", value_parser = ["time", "next"])]
        settle: Option<String>,
    },
    /// Withdraw a cancellation that has not taken effect
    Reinstate(Common),
    /// End a subscription on a given day, ignoring the plan's notice period. The customer receives a proration credit
    /// for the unused time, but not for the upfront fee of a reservation that has begun
    End(Common),
}

/// What every change says.
#[derive(Args, Clone, Debug)]
pub struct Common {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: AccountId,
    /// ID of the subscription, if the customer has several
    #[arg(long, default_value = "main")]
    pub id: String,
    /// Date on which the change takes effect, in the customer's time zone, such as 2026-09-11. Defaults to today. A
    /// reservation also takes an hour, such as 2026-09-11T18:00:00+02:00, and defaults to the current one
    #[arg(long, value_name = "DAY")]
    pub from: Option<String>,
    /// Preview the cost without changing the subscription
    #[arg(long = "plan", id = "dry_run", visible_alias = "dry-run")]
    pub dry_run: bool,
    /// Make the change only if it costs exactly this amount, such as the amount that --plan showed
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true)]
    pub expect: Option<String>,
    /// Charge the amount due to the payer's card first, and make the change only if the payment succeeds
    #[arg(long)]
    pub after_payment: bool,
}

/// Runs a verb of `subscriptions`.
pub async fn run(command: SubscriptionsCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    use SubscriptionsCommand::{Cancel, Change, End, List, Pause, Reinstate, Resume, Start};
    let (client, text) = (globals.connect().await?, Option::<String>::unwrap_or_default);
    let plain = SubscriptionRequest::default();
    let (action, common, own) = match command {
        List { customer, yaml: true, .. } => return as_written(&client, &customer, out).await,
        List { customer, phases, .. } => return list(&client, &customer, phases, out).await,
        Start { plan, common, seats, account, trial_until, at_once, parent } => {
            let [seats, account, trial_until, parent] = [seats, account, trial_until, parent].map(text);
            ("start", common, SubscriptionRequest { plan, seats, account, trial_until, at_once, parent, ..plain })
        }
        Change { plan, common, seats, trial_until, settle } => {
            let [plan, seats, trial_until, settle] = [plan, seats, trial_until, settle].map(text);
            ("change", common, SubscriptionRequest { plan, seats, trial_until, settle, ..plain })
        }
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
    show(&client.change_subscription(request).await?, out);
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
        usage_due,
        subscription,
    } = reply;
    warnings.iter().for_each(|warning| out.warn(warning));
    if out.is_json() {
        return out.json(&json!({
            "verdict": verdict, "effective": effective, "due": due, "currency": currency, "cycle": cycle,
            "estimate_before": estimate_before, "estimate_after": estimate_after, "phases": rows(phases),
            "usage_due": usage_due, "subscription": subscription.as_ref().map(summary_json),
        }));
    }
    summary_table(subscription.as_slice(), out);
    if verdict == "same" {
        return out.line("the subscription is already in that state; nothing was changed");
    }
    let verdict = if verdict == "waiting" { "awaiting payment, then effective" } else { verdict };
    out.line(&format!("{verdict} from {effective} on, due {due} {currency}"));
    out.line(&format!("estimate of {cycle}: {estimate_before} before, {estimate_after} after"));
    if verdict == "planned" {
        out.next(&format!("to make the change, run the same command with --expect {due} instead of --plan"));
    }
}

async fn list(client: &Client, customer: &AccountId, as_phases: bool, out: &Out) -> Result<Exit, Error> {
    let ListSubscriptionsReply { phases, subscriptions } = client.list_subscriptions(customer).await?;
    if out.is_json() {
        let subscriptions = Vec::from_iter(subscriptions.iter().map(summary_json));
        out.json(&json!({ "customer": customer, "phases": rows(&phases), "subscriptions": subscriptions }));
    } else if phases.is_empty() && subscriptions.is_empty() {
        out.say(&format!("{customer} has no subscriptions"));
    } else if as_phases {
        out.table(&HEADER, &[4], phases.iter().map(cells).collect());
    } else {
        summary_table(&subscriptions, out);
    }
    Ok(Exit::Ok)
}

/// Each subscription is one line of JSON, which YAML reads too.
async fn as_written(client: &Client, customer: &AccountId, out: &Out) -> Result<Exit, Error> {
    let contract = client.recent_documents(customer).await?.contracts.pop();
    let contract = contract.map(|own| ContractDocument::from_json(&own.json)).transpose();
    let contract = contract
        .map_err(|error| Error::invalid(format!("cannot read the contract returned by the cluster: {error}")))?;
    out.line("subscriptions:");
    for own in contract.iter().flat_map(|own| &own.subscriptions) {
        let text = serde_json::to_string(own).expect("a document of strings is always JSON");
        out.line(&format!("  - {}", text.replace("T00:00:00Z\"", "\"")));
    }
    Ok(Exit::Ok)
}

const HEADER: [&str; 9] = ["id", "account", "plan", "version", "seats", "status", "from", "to", "timing"];

fn cells(phase: &SubscriptionPhase) -> Vec<String> {
    let SubscriptionPhase { id, account, plan, version, seats, status, from, to, timing } = phase.clone();
    vec![id, account, plan, version, seats, status, from, to, timing]
}

fn summary_table(summaries: &[SubscriptionSummary], out: &Out) {
    let row = |summary: &SubscriptionSummary| {
        let SubscriptionSummary { id, account, plan, seats, status, started_on, renews_on, ends_on, .. } =
            summary.clone();
        let amount = if renews_on.is_empty() {
            String::new()
        } else {
            format!("{} {}", summary.renewal_amount, summary.currency)
        };
        vec![id, account, plan, seats, status, started_on, renews_on, amount, ends_on]
    };
    let header = ["id", "account", "plan", "seats", "status", "started", "renews", "amount", "ends"];
    out.table(&header, &[3, 7], summaries.iter().map(row).collect());
    for SubscriptionSummary { id, parent, next_plan, next_seats, changes_on, .. } in summaries {
        if !parent.is_empty() {
            out.line(&format!("{id} is an add-on to {parent}"));
        }
        if !changes_on.is_empty() {
            out.line(&format!("{id} changes on {changes_on}: plan {next_plan}, seats {next_seats}"));
        }
    }
}

fn summary_json(summary: &SubscriptionSummary) -> Value {
    let fields = [
        ("id", &summary.id),
        ("account", &summary.account),
        ("plan", &summary.plan),
        ("seats", &summary.seats),
        ("status", &summary.status),
        ("started_on", &summary.started_on),
        ("trial_until", &summary.trial_until),
        ("period_start", &summary.period_start),
        ("renews_on", &summary.renews_on),
        ("renewal_amount", &summary.renewal_amount),
        ("currency", &summary.currency),
        ("ends_on", &summary.ends_on),
        ("next_plan", &summary.next_plan),
        ("next_seats", &summary.next_seats),
        ("changes_on", &summary.changes_on),
        ("parent", &summary.parent),
    ];
    fields.into_iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| (name, value.as_str())).collect()
}

fn rows(phases: &[SubscriptionPhase]) -> Vec<Value> {
    let row = |phase| HEADER.into_iter().zip(cells(phase)).filter(|(_, cell)| !cell.is_empty()).collect();
    phases.iter().map(row).collect()
}
