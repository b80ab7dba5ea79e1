//! `work`: everything about payments and events that only a person can do.

use clap::Subcommand;
use reckoner_core::base::next_step::NextStep;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::Task;
use serde_json::json;

use crate::next_step::commands;
use crate::output::Out;
use crate::{Exit, Globals};

/// The verbs of `work`.
#[derive(Subcommand, Clone, Debug)]
pub enum WorkCommand {
    /// List the exceptions that need manual action, and how to resolve each one
    List,
}

/// Runs a verb of `work`.
pub async fn run(WorkCommand::List: WorkCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let tasks = globals.connect().await?.all_work().await?;
    if out.is_json() {
        out.json(&json!({ "tasks": tasks }));
    }
    if tasks.is_empty() {
        out.line("no exceptions need manual action");
    }
    for Task { kind, customer, payer, subject, detail, invoice_number, next_steps } in &tasks {
        let commands = commands(next_steps.iter().filter_map(|name| NextStep::named(name)));
        let detail = &if commands.is_empty() { detail.clone() } else { format!("{detail}. Use {commands}") };
        out.paragraph(&[kind, customer, if payer == customer { "" } else { payer }, subject, invoice_number], detail);
    }
    Ok(Exit::Ok)
}
