//! The command line inside a test: words in, exit code out.

use clap::Parser;
use reckoner_cli::{Command, Exit, Globals, parse_from, run};
use reckoner_server::local;

#[derive(Parser, Debug)]
#[command(name = "reckoner")]
struct Cli {
    #[command(flatten)]
    globals: Globals,
    #[command(subcommand)]
    command: Command,
}

/// Runs a line of words without spaces against nodes at `endpoint`.
pub async fn reckoner(endpoint: &str, line: &str) -> Exit {
    let words = ["reckoner", "--endpoint", endpoint].into_iter().chain(line.split_whitespace());
    match parse_from::<Cli, &str>(words) {
        Ok(cli) => {
            run(cli.command, &Globals { credentials: Some(local::administrator().credentials), ..cli.globals }).await
        }
        Err(exit) => exit,
    }
}
