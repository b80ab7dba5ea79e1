//! The log of a process: standard error, filtered by `RECKONER_LOG`.

use anstream::{AutoStream, ColorChoice};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

/// Begins to log what `RECKONER_LOG` asks for, else what `default` does. Both are levels, each for all or for one
/// module: `warn,reckoner_raft=debug`. Colours are used on a terminal, unless `NO_COLOR` is set.
pub fn start(default: &str) {
    let asked = std::env::var("RECKONER_LOG").ok().and_then(|asked| asked.parse::<Targets>().ok());
    let filter = asked.or_else(|| default.parse().ok()).unwrap_or_default();
    let colours = AutoStream::choice(&std::io::stderr()) != ColorChoice::Never;

    // Standard error may be gone: that must not end the process either.
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr).log_internal_errors(false);
    tracing_subscriber::registry().with(lines.with_ansi(colours)).with(filter).init();
}
