//! `mail`: the emails to customers that could not be sent.

use clap::{Args, Subcommand};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CollectionSettingsRequest, FailedMail, MailRequest};
use serde_json::json;

use crate::output::{Out, count};
use crate::{Exit, Globals};

const CALLS_AT_ONCE: usize = 16;

/// The verbs of `mail`.
#[derive(Subcommand, Clone, Debug)]
pub enum MailCommand {
    /// List the emails that could not be sent, with the reason
    List,
    /// Send emails again, to each customer's current address. This also works for an email that was delivered
    Retry(MailArguments),
    /// Remove emails from the list without sending them
    Dismiss(MailArguments),
}

/// Arguments of `mail retry` and `mail dismiss`.
#[derive(Args, Clone, Debug)]
pub struct MailArguments {
    /// IDs of the events that the emails are about, as 'mail list' and 'events list' show them
    #[arg(value_name = "EVENT", required_unless_present = "all")]
    events: Vec<String>,
    /// Take all emails in the list
    #[arg(long, conflicts_with = "events")]
    all: bool,
}

/// Runs a verb of `mail`.
pub async fn run(command: MailCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = &globals.connect().await?;
    let (MailArguments { mut events, all }, is_retry) = match command {
        MailCommand::List => return list(client, out).await,
        MailCommand::Retry(arguments) => (arguments, true),
        MailCommand::Dismiss(arguments) => (arguments, false),
    };
    if all {
        events = client.all_failed_mail().await?.failures.into_iter().map(|own| own.event).collect();
    }
    let change = |event| async move {
        let request = MailRequest { event };
        if is_retry { client.retry_mail(request).await } else { client.dismiss_mail(request).await }
    };
    let replies: Vec<_> = stream::iter(events).map(change).buffer_unordered(CALLS_AT_ONCE).try_collect().await?;
    let changed = replies.iter().filter(|own| own.verdict == "changed").count();
    if out.is_json() {
        out.json(&json!({ "changed": changed }));
    }
    out.line(&format!("{} {}", count(changed, "email"), if is_retry { "queued" } else { "dismissed" }));
    Ok(Exit::Ok)
}

async fn list(client: &Client, out: &Out) -> Result<Exit, Error> {
    let reply = client.all_failed_mail().await?;
    if out.is_json() {
        out.json(&json!({ "failures": reply.failures, "server_problem": reply.server_problem }));
    }
    if !client.collection_settings(CollectionSettingsRequest {}).await?.mail {
        out.warn("no email is sent, because the setting `smtp_server` is empty");
    }
    if !reply.server_problem.is_empty() {
        out.warn(&format!(
            "the SMTP server accepts no email: {}; the emails are kept and retried",
            reply.server_problem
        ));
    } else if reply.failures.is_empty() {
        out.line("no email has failed");
    }
    for FailedMail { event, customer, text, reason, retry_at_ns, invoice_numbers, .. } in &reply.failures {
        let next = retry_at_ns.map(|at| format!("next attempt at {}", Timestamp(at - at % SECOND)));
        out.paragraph(
            &[event, customer, &invoice_numbers.join(" "), &next.unwrap_or_default()],
            &format!("{text}: {reason}"),
        );
    }
    if let Some(waiting) = reply.failures.iter().find(|own| own.retry_at_ns.is_none()) {
        out.next(&format!("fix the cause, then: reckoner mail retry {}", waiting.event));
    }
    Ok(Exit::Ok)
}
