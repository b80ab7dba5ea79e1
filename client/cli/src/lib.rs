//! The command line's verbs, all but those that start a node. Each verb turns arguments into calls and answers into a
//! table or JSON; data goes to stdout, talk to stderr.
//!
//! The binary flattens [`Command`] beside its own verbs:
//! ```no_run
//! use clap::Parser;
//! use reckoner_cli::{self as cli, Globals};
//!
//! #[derive(Parser)]
//! #[command(name = "reckoner")]
//! struct Cli {
//!     #[command(flatten)]
//!     globals: Globals,
//!     #[command(subcommand)]
//!     verb: Verb,
//! }
//!
//! #[derive(clap::Subcommand)]
//! enum Verb {
//!     Serve,
//!     #[command(flatten)]
//!     Client(cli::Command),
//! }
//!
//! # async fn example() -> std::process::ExitCode {
//! match cli::parse::<Cli>() {
//!     Err(exit) => exit.into(),
//!     Ok(Cli { globals, verb: Verb::Client(command) }) => cli::run(command, &globals).await.into(),
//!     Ok(_) => std::process::ExitCode::SUCCESS,
//! }
//! # }
//! ```

pub mod admin;
mod books;
pub mod customers;
pub mod invoicing;
pub mod metering;
mod migration;
pub mod receivables;

mod advice;
mod compare;
mod connect;
mod convert;
mod next_step;
pub mod output;
mod replay;
mod table;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::{Args, Parser, Subcommand};
use futures::future::LocalBoxFuture;
use output::{Form, Out};
use reckoner_sdk::client::{Client, ClientConfig};
use reckoner_sdk::error::Error;
use reckoner_sdk::task;
use reckoner_sdk::trust::credentials::Credentials;
use reckoner_sdk::trust::secret::Secret;

/// What the process says when it ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Exit {
    /// Done.
    Ok = 0,
    /// Failed or refused.
    Failed = 1,
    /// Differences were found.
    Differences = 2,
    /// The cluster works, but not as it should.
    Degraded = 3,
    /// Nobody could be reached in time.
    Unavailable = 4,
    /// A node must not serve from its data directory any more.
    Fenced = 5,
    /// The command line makes no sense.
    Usage = 64,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit as u8)
    }
}

// Options that every verb understands. No doc comment: clap would print it as the program's description.
#[derive(Args, Clone, Debug)]
pub struct Globals {
    /// Addresses of one or more nodes as host:port, separated by commas. The client discovers the rest of the cluster
    /// from the first node that responds
    #[arg(long, global = true, env = "RECKONER_ENDPOINT", value_delimiter = ',', value_name = "ADDR")]
    #[arg(default_value = "127.0.0.1:7400", help_heading = "Global options")]
    pub endpoint: Vec<String>,
    /// Output format. JSON output contains decimal numbers as strings
    #[arg(short = 'o', long, global = true, value_enum, default_value_t = Form::Table, value_name = "FORM")]
    #[arg(help_heading = "Global options")]
    pub output: Form,
    /// Timeout for each API call, in seconds
    #[arg(long, global = true, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    #[arg(value_name = "SECONDS", help_heading = "Global options")]
    pub timeout: u64,
    /// File that contains the cluster secret. Defaults to ~/.config/reckoner/secret. To use an API token instead, set
    /// RECKONER_TOKEN
    #[arg(long, global = true, env = "RECKONER_SECRET_FILE", value_name = "FILE", help_heading = "Global options")]
    pub secret: Option<PathBuf>,
    /// Wins over files and the environment; for programs that embed the command line.
    #[arg(skip)]
    pub credentials: Option<Credentials>,
}

impl Globals {
    /// Connects to the cluster; tells within two seconds that there is none.
    pub async fn connect(&self) -> Result<Client, Error> {
        let client = self.client()?;
        connect::connect(&client).await?;
        Ok(client)
    }

    /// A client that has asked nobody yet, and tells what it waits for.
    pub fn client(&self) -> Result<Client, Error> {
        let deadline = Duration::from_secs(self.timeout);
        let client = Client::lazy(&self.endpoint, ClientConfig { deadline, ..self.credentials()?.into() })?;
        task::spawn(connect::tell_failure(client.clone(), deadline));
        Ok(client)
    }

    /// A token comes first, so that nobody acts with more rights than he meant to. It is no flag: those show in `ps`.
    fn credentials(&self) -> Result<Credentials, Error> {
        let set = |name| std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|own| !own.is_empty());
        let token = set("RECKONER_TOKEN").map(|token| token.trim_start_matches("Bearer ").to_owned());
        // A token is sent to the server, over plain HTTP too. The secret only signs the TLS handshake.
        if token.as_ref().is_some_and(|token| !token.contains(['.', '_']) || token.contains(char::is_whitespace)) {
            return Err(Error::invalid(
                "RECKONER_TOKEN contains no token, so nothing was sent; if it contains the cluster secret, unset it \
                 and pass the secret's file with --secret",
            ));
        }
        Ok(match (&self.credentials, token, set("RECKONER_CA")) {
            (Some(given), ..) => given.clone(),
            (None, Some(token), Some(file)) => Credentials::TokenAndAuthority(token, file.into()),
            (None, Some(token), None) => Credentials::Token(token),
            (None, None, _) => Credentials::Secret(self.read_secret()?),
        })
    }

    /// The secret that is named, or that of this user. A command may run before the node that it asks has made it.
    pub fn read_secret(&self) -> Result<Secret, Error> {
        self.secret.as_deref().map_or_else(Secret::of_this_user, Secret::read)
    }
}

// The verbs. No doc comment, as above.
#[derive(Subcommand, Clone, Debug)]
pub enum Command {
    /// Validate catalogues, plans, hierarchies and contracts, offline or against the cluster
    Validate(customers::validate::ValidateArguments),
    /// Apply catalogues, plans, hierarchies and contracts to the cluster. With a Partition document, also initialize
    /// the cluster and create its tokens, webhook endpoints and imported customers
    Apply(customers::partition::ApplyArguments),
    /// Show what applying files would change in the cluster. Exits with 2 if there are differences
    Diff(customers::documents::Files),
    /// Print the JSON Schema for a kind of document
    Schema(customers::schema::SchemaArguments),
    /// Send usage records, and show usage counters and costs
    #[command(subcommand)]
    Usage(metering::usage::UsageCommand),
    /// Keep every counted usage record as a row of a Parquet file, in a folder or an S3 bucket
    #[command(subcommand)]
    Archive(admin::archive::ArchiveCommand),
    /// Close billing cycles
    #[command(subcommand, alias = "cycle")]
    Cycles(invoicing::close::CyclesCommand),
    /// Estimate, issue, show and explain bills
    #[command(subcommand, aliases = ["bill", "invoices", "invoice"])]
    Bills(invoicing::bills::BillsCommand),
    /// Show the progress of annual spend commitments, and forecast their shortfalls
    #[command(subcommand, alias = "commitment")]
    Commitments(invoicing::commitments::CommitmentsCommand),
    /// Show the utilisation, coverage, amortised cost and saving of reserved capacity and savings plans
    #[command(alias = "reservation")]
    Reservations(invoicing::reservations::ReservationsArguments),
    /// List and look up invoice numbers, and resume numbering after a restore
    #[command(subcommand)]
    Numbers(invoicing::numbers::NumbersCommand),
    /// Export a billing cycle's bills as FOCUS (FinOps) datasets, CSV or Parquet tables, or an accounting journal
    Export(invoicing::export::ExportArguments),
    /// Sign up, find and manage customers
    #[command(subcommand, alias = "customer")]
    Customers(customers::group::CustomersCommand),
    /// List, import and move customers and their accounts
    #[command(subcommand, alias = "account")]
    Accounts(customers::accounts::AccountsCommand),
    /// Start, change, pause and cancel subscriptions to plans
    #[command(subcommand, alias = "subscription")]
    Subscriptions(customers::subscriptions::SubscriptionsCommand),
    /// Show payers' receivables, and manage collection policies, holds and write-offs
    #[command(subcommand, alias = "payer")]
    Payers(receivables::payer_books::PayersCommand),
    /// Add and remove payment methods: cards, direct debits and bank transfers
    #[command(subcommand, alias = "instrument")]
    Instruments(receivables::instruments::InstrumentsCommand),
    /// Collect, record and refund payments
    #[command(subcommand, alias = "payment")]
    Payments(receivables::payments::PaymentsCommand),
    /// Create SEPA files, and import and match bank statements
    #[command(subcommand)]
    Bank(receivables::bank::BankCommand),
    /// Report open invoices, ageing and revenue over all customers
    #[command(subcommand)]
    Receivables(receivables::reports::ReceivablesCommand),
    /// Close the books: earned revenue, tax, past receivables, statements of account and the journal for an ERP
    #[command(subcommand)]
    Books(books::BooksCommand),
    /// List the sales of marketplace sellers
    #[command(subcommand)]
    Sellers(receivables::sellers::SellersCommand),
    /// List and retry the emails to customers that could not be sent
    #[command(subcommand)]
    Mail(receivables::mail::MailCommand),
    /// List payment, webhook and billing exceptions that need manual action
    #[command(subcommand)]
    Work(receivables::work::WorkCommand),
    /// List events for bills, payments and payers
    #[command(subcommand, alias = "event")]
    Events(receivables::events::EventsCommand),
    /// Manage alerts for usage limits, budgets and cost spikes
    #[command(subcommand, alias = "signal")]
    Signals(receivables::signals::SignalsCommand),
    /// Manage the webhook endpoints that receive events
    #[command(subcommand, alias = "endpoint")]
    Endpoints(receivables::endpoints::EndpointsCommand),
    /// Export bills and payments as a double-entry accounting journal
    #[command(subcommand)]
    Journal(receivables::journal::JournalCommand),
    /// List, show and import catalogues
    #[command(subcommand, alias = "catalogues")]
    Catalogue(customers::catalogue::CatalogueCommand),
    /// Check cluster health, manage nodes and shards, and create backups
    #[command(subcommand)]
    Cluster(admin::cluster::ClusterCommand),
    /// Create, list, rotate and revoke API tokens
    #[command(subcommand, alias = "tokens")]
    Token(admin::access::TokenCommand),
    /// Export and verify the audit log
    #[command(subcommand)]
    Audit(admin::access::AuditCommand),
    /// Generate and print a new cluster secret. For example: reckoner secret > cluster.secret
    Secret,
    /// Print the cluster's CA certificate, for curl and other TLS clients
    Authority,
    /// Print shell commands that export the API URL and a token, for use with curl or Python. Run it as: eval
    /// "$(reckoner env)". Creates a 12-hour token unless `RECKONER_TOKEN` is set
    Env,
    /// Print a URL that signs you in to the web console. Creates a 12-hour token unless `RECKONER_TOKEN` is set
    Console,
    /// Compute bills from local catalogue, hierarchy and contract files without issuing them, using the same rating
    /// logic as the cluster. The usage comes from a file or from a real billing cycle
    Simulate(invoicing::simulate::Simulate),
    /// Compare another system's bill with Reckoner's, and give each row a cause. Exits with 2 if there are findings
    Compare(Box<migration::compare::CompareArguments>),
    /// Compare two outputs of 'cluster describe'. Exits with 2 if they differ
    Parity(migration::parity::ParityArguments),
    /// Load a backup or data directory of release db8d293 into a new cluster, and keep its bills as originals
    Convert(migration::convert::ConvertArguments),
}

/// Parses the process's arguments. A mistake is told and becomes exit code 64; help and version become 0.
pub fn parse<C: Parser>() -> Result<C, Exit> {
    parse_from(std::env::args_os())
}

/// The same for given arguments, the program's name first.
pub fn parse_from<C: Parser, T: Into<std::ffi::OsString> + Clone>(
    arguments: impl IntoIterator<Item = T>,
) -> Result<C, Exit> {
    C::try_parse_from(arguments).map_err(|error| {
        // A closed pipe is no reason to fail twice.
        let _ = error.print();
        match error.kind() {
            ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Exit::Ok,
            _ => Exit::Usage,
        }
    })
}

/// Runs a verb; failures are told on stderr.
pub async fn run(command: Command, globals: &Globals) -> Exit {
    boxed(command, globals).await
}

/// The body of an async function is compiled in each crate that polls it. A box keeps all commands in this crate.
#[inline(never)]
fn boxed(command: Command, globals: &Globals) -> LocalBoxFuture<'_, Exit> {
    Box::pin(dispatch(command, globals))
}

async fn dispatch(command: Command, globals: &Globals) -> Exit {
    let out = Out::new(globals.output);
    let is_status = matches!(command, Command::Cluster(admin::cluster::ClusterCommand::Status { .. }));
    let result = match command {
        Command::Validate(arguments) => customers::validate::run(&arguments, globals, &out).await,
        Command::Apply(arguments) => customers::partition::apply(&arguments, globals, &out).await,
        Command::Diff(files) => customers::diff::run(&files, globals, &out).await,
        Command::Schema(arguments) => customers::schema::run(&arguments, &out),
        Command::Usage(command) => metering::usage::run(command, globals, &out).await,
        Command::Archive(command) => admin::archive::run(command, globals, &out).await,
        Command::Numbers(command) => invoicing::numbers::run(command, globals, &out).await,
        Command::Cycles(command) => invoicing::close::run(command, globals, &out).await,
        Command::Bills(command) => invoicing::bills::run(command, globals, &out).await,
        Command::Commitments(command) => invoicing::commitments::run(command, globals, &out).await,
        Command::Reservations(arguments) => invoicing::reservations::run(arguments, globals, &out).await,
        Command::Export(arguments) => invoicing::export::run(&arguments, globals, &out).await,
        Command::Customers(command) => customers::group::run(command, globals, &out).await,
        Command::Accounts(command) => customers::accounts::run(command, globals, &out).await,
        Command::Subscriptions(command) => customers::subscriptions::run(command, globals, &out).await,
        Command::Payers(command) => receivables::payer_books::run(command, globals, &out).await,
        Command::Instruments(command) => receivables::instruments::run(command, globals, &out).await,
        Command::Payments(command) => receivables::payments::run(command, globals, &out).await,
        Command::Bank(command) => receivables::bank::run(command, globals, &out).await,
        Command::Receivables(command) => receivables::reports::run(command, globals, &out).await,
        Command::Mail(command) => receivables::mail::run(command, globals, &out).await,
        Command::Work(command) => receivables::work::run(command, globals, &out).await,
        Command::Books(command) => books::run(command, globals, &out).await,
        Command::Sellers(command) => receivables::sellers::run(command, globals, &out).await,
        Command::Events(command) => receivables::events::run(command, globals, &out).await,
        Command::Signals(command) => receivables::signals::run(command, globals, &out).await,
        Command::Endpoints(command) => receivables::endpoints::run(command, globals, &out).await,
        Command::Journal(command) => receivables::journal::run(command, globals, &out).await,
        Command::Catalogue(command) => customers::catalogue::run(command, globals, &out).await,
        Command::Cluster(command) => admin::cluster::run(command, globals, &out).await,
        Command::Token(command) => admin::access::token(command, globals, &out).await,
        Command::Audit(command) => admin::access::audit(command, globals, &out).await,
        Command::Secret => admin::access::secret(&out),
        Command::Authority => admin::access::authority(globals, &out).await,
        Command::Env => admin::access::env(globals, &out).await,
        Command::Console => admin::access::console(globals, &out).await,
        Command::Simulate(arguments) => invoicing::simulate::run(&arguments, globals, &out).await,
        Command::Compare(arguments) => migration::compare::run(&arguments, globals, &out).await,
        Command::Parity(arguments) => migration::parity::run(&arguments, &out),
        Command::Convert(arguments) => migration::convert::run(&arguments, globals, &out).await,
    };
    result.unwrap_or_else(|error| {
        out.error(&error);
        if let Error::Refused { next_step: Some(step), .. } = error {
            out.next(&next_step::commands([step]));
        }
        if error.outcome_unknown() && !is_status {
            out.say("if the command makes a change, that change may have been applied");
        }
        if error.retryable() && !is_status {
            out.next("if any node is reachable, run 'reckoner cluster status' to see what is unavailable");
        }
        match error {
            Error::Refused { .. } | Error::Invalid { .. } => Exit::Failed,
            Error::Unavailable { .. } => Exit::Unavailable,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Parser, Debug)]
    #[command(name = "reckoner")]
    struct Cli {
        #[command(flatten)]
        globals: Globals,
        #[command(subcommand)]
        command: Command,
    }

    #[test]
    fn every_next_step_names_a_command() {
        let commands =
            include_str!("next_step.rs").lines().filter_map(|line| line.split_once(" => \"")?.1.strip_suffix("\","));
        let commands = Vec::from_iter(commands);
        assert!(commands.len() > 20);
        for command in commands {
            let error =
                Cli::try_parse_from(format!("reckoner {command} --help").replace("MONTH", "2026-09").split(' '))
                    .unwrap_err();
            assert_eq!(error.kind(), clap::error::ErrorKind::DisplayHelp, "{command}: {error}");
        }
    }

    fn cli(line: &str) -> Result<Cli, Exit> {
        parse_from(line.split_whitespace())
    }

    #[test]
    fn every_verb_is_understood() {
        for line in [
            // These verbs take in documents, usage and price lists.
            "reckoner validate -f a.yaml b.yaml",
            "reckoner apply -f examples -o json",
            "reckoner usage push -f usage.jsonl",
            "reckoner usage push -f usage.csv --producer meter-7",
            "reckoner usage push -f - --format csv --column quantity=Menge --column account=Kunde --by-line",
            "reckoner usage get --customer acme --cycle 2024-09",
            "reckoner usage get --customer acme",
            "reckoner usage consume --brokers a:1,b:2 --topic usage --dead-letter-topic rejected",
            "reckoner usage consume --brokers a:1 --topic usage --dead-letter-file f --rewind-to 2026-09-01T00:00:00Z",
            "reckoner catalogue import --from oci -f prices.json --name oci --effective 2026-09",
            "reckoner catalogue import --from aws-offer -f a.json b.json --name aws --effective 2026-09 --currency USD \
             --after old.yaml --out aws.yaml --apply",
            "reckoner catalogue import --from azure -f 1.json 2.json --name azure --effective 2026-09",
            // These verbs help to prepare a change of documents.
            "reckoner diff -f examples/quickstart -o json",
            "reckoner schema Contract",
            "reckoner simulate --against 2024-09 --customer acme -f contract.yaml",
            // These verbs make and read bills.
            "reckoner bills export --customer acme --cycle 2024-09 --out acme.json",
            "reckoner bills export --customer acme --payer p --cycle 2024-09 --out acme.json",
            "reckoner bills verify acme.json -o json",
            "reckoner bills estimate --customer acme --cycle 2024-09",
            "reckoner bills estimate --customer acme --payer p --cycle 2024-09",
            "reckoner cycles close --customer acme --cycle 2024-09",
            "reckoner cycles close --all --cycle 2024-09",
            "reckoner bills show --customer acme --cycle 2024-09",
            "reckoner bills show --customer acme --cycle 2024-09 --by sku",
            "reckoner bills list --customer acme",
            "reckoner bills explain --customer acme --cycle 2024-09 --line 3",
            // These verbs lead from the bill to the money.
            "reckoner payer write-off acme-0001 acme-0002 --customer acme --payer p",
            "reckoner instruments add main --customer acme --debit DE02 --holder A --mandate m --signed 2026-09-01",
            "reckoner payments receive --customer acme --amount 5 --reference r acme-0001",
            "reckoner bank place e1 --customer acme acme-0001",
            "reckoner bank place e1 --other",
            "reckoner work list",
            "reckoner events list --customer acme --after 3 --type payment.* bill.issued",
            "reckoner signals watch w --customer acme --burst --floor 5",
            "reckoner endpoint put shop --url https://a.example --type bill.*",
            "reckoner journal export --from 2026-10-01 --until 2026-11-01 --as csv --by total",
            // The rest cover accounts, catalogues, the cluster and offline simulation.
            "reckoner accounts list",
            "reckoner accounts list --customer acme",
            "reckoner accounts show acme",
            "reckoner account show acme",
            "reckoner cluster node undrain 2 --dry-run",
            "reckoner cluster shard cancel --apply",
            "reckoner accounts move team-7 --to globex --at 2026-12-01 --plan",
            "reckoner catalogue list",
            "reckoner catalogue show aws-public",
            "reckoner cluster status --endpoint a:1,b:2",
            "reckoner cluster backup --to backups/monday -o json",
            "reckoner cluster backup verify backups/monday",
            "reckoner simulate -f c.yaml h.yaml --usage usage.jsonl --cycle 2024-09 --billed b.json --interim -o json",
        ] {
            assert!(cli(line).is_ok(), "{line}");
        }
    }

    #[test]
    fn mistakes_exit_with_64_and_help_with_0() {
        fn check(line: &str, expected: Exit) {
            assert_eq!(cli(line).err(), Some(expected), "{line}");
        }
        check("reckoner", Exit::Usage);
        check("reckoner frobnicate", Exit::Usage);
        check("reckoner validate", Exit::Usage);
        check("reckoner cycles close --customer acme", Exit::Usage);
        check("reckoner cycles close --cycle 2024-09", Exit::Usage);
        check("reckoner cycles close --all --customer acme --cycle 2024-09", Exit::Usage);
        check("reckoner bills estimate --customer acme --cycle 2024-13", Exit::Usage);
        check("reckoner usage get --customer acme -o xml", Exit::Usage);
        check("reckoner bills explain --customer acme --cycle 2024-09 --line 0", Exit::Usage);
        check("reckoner usage consume --brokers a:1 --topic usage", Exit::Usage);
        check("reckoner cluster backup", Exit::Usage);
        check("reckoner cluster backup --to a verify b", Exit::Usage);
        check("reckoner instruments add main --customer acme --debit DE02 --holder A", Exit::Usage);
        check("reckoner bank place e1 --other acme-0001", Exit::Usage);
        check("reckoner signals watch w --customer acme --budget 5 --floor 1", Exit::Usage);
        check("reckoner --help", Exit::Ok);
        check("reckoner bills estimate --help", Exit::Ok);
    }

    #[test]
    fn endpoints_are_a_list() {
        let parsed = cli("reckoner cluster status --endpoint a:1,b:2").unwrap();
        assert_eq!(parsed.globals.endpoint, ["a:1", "b:2"]);
    }
}
