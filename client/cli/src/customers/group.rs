//! The `customers` command group.

use clap::Subcommand;
use reckoner_sdk::error::Error;

use super::{accounts_import, accounts_move, allowance, grants, offboarding, profiles};
use crate::output::Out;
use crate::{Exit, Globals};

/// `customers ...`
#[derive(Subcommand, Clone, Debug)]
pub enum CustomersCommand {
    #[command(flatten)]
    Profile(Box<profiles::ProfileCommand>),
    #[command(flatten)]
    Grant(grants::GrantCommand),
    #[command(flatten)]
    Allowance(allowance::AllowanceCommand),
    #[command(flatten)]
    Offboarding(offboarding::OffboardingCommand),
    /// Create customers in bulk from a CSV or JSON Lines file
    Import(accounts_import::CustomerImportArguments),
    /// Move an account to another customer, like 'accounts move'
    Move(accounts_move::MoveArguments),
}

/// Runs `customers ...`.
pub async fn run(command: CustomersCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    match command {
        CustomersCommand::Profile(command) => profiles::run(*command, globals, out).await,
        CustomersCommand::Grant(command) => grants::run(command, globals, out).await,
        CustomersCommand::Allowance(command) => allowance::run(command, globals, out).await,
        CustomersCommand::Offboarding(command) => offboarding::run(command, globals, out).await,
        CustomersCommand::Import(arguments) => accounts_import::run(&arguments, globals, out).await,
        CustomersCommand::Move(arguments) => accounts_move::run(&arguments, globals, out).await,
    }
}
