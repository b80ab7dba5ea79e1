//! Arguments to a verb: `serve` here, everything else in the client's command line; and the exit codes of both.

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, CommandFactory as _, Parser, Subcommand};
use reckoner_cli::output::Out;
use reckoner_cli::{self as cli, Exit, Globals};
use reckoner_cluster::routing::identity_check::Fenced;
use reckoner_core::base::time::SECOND;
use reckoner_integrations::sandbox::{self, SandboxArguments};
use reckoner_node::doctor;
use reckoner_node::offline::{self, NodeCommand};
use reckoner_runtime::clock::{Clock as _, SystemClock};
use reckoner_runtime::config::{Config, Flags};
use reckoner_runtime::datadir::DataDirError;
use reckoner_runtime::host::memory;
use reckoner_runtime::logging;
use reckoner_sdk::task;
use reckoner_server::node::{Node, StartError};
use reckoner_server::start::joining::JoinError;
use rustix::fs::Mode;
use sd_notify::NotifyState;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const EXIT_FAILED: u8 = 1;

/// Between two words on what a start still waits for.
const READY_INTERVAL: Duration = Duration::from_secs(5);

/// Logs are for whoever runs the node: standard error, warnings and the node's own words unless RECKONER_LOG says more.
/// The log's engine warns of corruption after each kill, when all it cuts off is a write that nobody was answered;
/// damage is looked for before it opens (`raft/src/store/tail.rs`).
const LOG_DEFAULT: &str = "warn,reckoner_node=info,reckoner_server=info,reckoner_cluster=info,reckoner_integrations=info,\
     reckoner_runtime=info,reckoner_raft=info,openraft=error,raft_engine=error";

/// Meter usage, issue bills and collect payments with Reckoner, a usage-based billing engine.
#[derive(Parser)]
#[command(name = "reckoner", version, propagate_version = true)]
struct Arguments {
    #[command(flatten)]
    globals: Globals,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Run a demo that starts a three-node cluster, sends it real usage data, kills one node and verifies the bills.
    Demo {
        /// Keep the demo running until you press Ctrl-C, and serve the web console with sample customers, months of
        /// history and live usage
        #[arg(long)]
        stay: bool,
        /// Number of sample customers to create with --stay, from 10 to 1000
        #[arg(long, requires = "stay", default_value_t = 300, value_parser = clap::value_parser!(u32).range(10..=1_000))]
        customers: u32,
        /// Address of the web console, such as 127.0.0.1:7400. Defaults to a free port on 127.0.0.1
        #[arg(long, requires = "stay", value_name = "ADDR")]
        listen: Option<SocketAddr>,
    },
    /// Run a Reckoner server (node), either alone or as a member of a cluster.
    Serve(Serve),
    /// Inspect the settings of a node.
    #[command(subcommand)]
    Config(ConfigVerb),
    /// Restore a backup, or recover a cluster that has lost most of its nodes. These commands work directly on a data
    /// directory while the node is stopped
    #[command(subcommand)]
    Node(NodeCommand),
    /// Check that this machine is ready to run a node. Checks the settings, cluster secret, disk, memory and open-file
    /// limits, and the latency and clocks of the nodes listed in --join
    Doctor(Serve),
    /// Run a mock payment provider for testing, with its own transaction log and optional fault injection
    Sandbox(SandboxArguments),
    /// Print a shell completion script. For example: source <(reckoner completions bash)
    Completions {
        /// Shell to generate the script for
        shell: clap_complete::Shell,
    },
    /// Print the Reckoner version
    Version,
    #[command(flatten)]
    Client(cli::Command),
}

#[derive(Subcommand)]
enum ConfigVerb {
    /// Show the settings that `serve` would use with the same flags, settings file and environment
    Show {
        #[command(flatten)]
        serve: Serve,
        /// Show the source of each value: flag, environment (RECKONER_NODE_...), file or default
        #[arg(long)]
        origin: bool,
    },
}

#[derive(Args)]
struct Serve {
    /// Directory that stores all of the node's data. Created if it does not exist.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Address to listen on. Port 0 picks a free port. Defaults to 127.0.0.1:7400.
    #[arg(long, value_name = "ADDR")]
    listen: Option<String>,
    /// Address that other nodes and clients use to reach this node. Defaults to the listen address.
    #[arg(long, value_name = "ADDR")]
    advertise: Option<String>,
    /// Availability zone or rack of this node. A shard's replicas are placed in different zones.
    #[arg(long, value_name = "NAME")]
    zone: Option<String>,
    /// Size of this node relative to the others, from 1 to 1000. Twice the weight takes about twice the load. Defaults
    /// to 1.
    #[arg(long, value_name = "N")]
    weight: Option<u32>,
    /// Number of shards in a new cluster, from 1 to 256. Defaults to 8. Change it later with 'cluster shards scale'.
    #[arg(long, value_name = "N")]
    shards: Option<u32>,
    /// Settings file in TOML format.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Join a cluster through the nodes at these addresses. To form a new cluster, list its other nodes here, then run
    /// 'cluster init' once. A node joins only the first time it starts.
    #[arg(long, value_name = "SEED,...", value_delimiter = ',')]
    join: Vec<String>,
    /// Start a test node, whose clock 'cluster clock' can advance, with a built-in payment sandbox. The clock starts
    /// now, or at the given day or time. Needs a new data directory, which can never hold real bills.
    #[arg(long, value_name = "START", num_args = 0..=1, default_missing_value = "now")]
    test_clock: Option<String>,
}

impl Serve {
    /// The file, and what the command line says beside it.
    fn parts(self, globals: &Globals) -> (Option<PathBuf>, Flags) {
        let Serve { data_dir, listen, advertise, zone, weight, shards, config, join, test_clock } = self;
        let secret_file = globals.secret.clone();
        (config, Flags { data_dir, listen, advertise, zone, weight, shards, secret_file, join, test_clock })
    }
}

fn main() -> ExitCode {
    // Everything that this program writes can contain customer data.
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
    let arguments: Arguments = match cli::parse() {
        Ok(arguments) => arguments,
        Err(exit) => return exit.into(),
    };
    let runtime = match reckoner_runtime::workers::runtime() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("reckoner: cannot start the async runtime: {error}");
            return ExitCode::from(EXIT_FAILED);
        }
    };
    let code = match arguments.verb {
        Verb::Demo { stay, customers, listen } => runtime.block_on(demo(stay.then_some(customers), listen)),
        Verb::Serve(flags) => runtime.block_on(serve(flags, &arguments.globals)),
        Verb::Config(ConfigVerb::Show { serve, origin }) => show_config(serve, origin, &arguments.globals),
        Verb::Node(command) => offline::run(command, &arguments.globals).into(),
        Verb::Doctor(serve) => {
            let (file, flags) = serve.parts(&arguments.globals);
            runtime.block_on(doctor::run(file.as_deref(), flags, &Out::new(arguments.globals.output))).into()
        }
        Verb::Sandbox(sandbox) => runtime.block_on(run_sandbox(sandbox, &Out::new(arguments.globals.output))),
        Verb::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Arguments::command(), "reckoner", &mut script);
            Out::new(cli::output::Form::Table).line(&String::from_utf8_lossy(&script));
            ExitCode::SUCCESS
        }
        Verb::Version => show_version(&arguments.globals),
        Verb::Client(command) => runtime.block_on(cli::run(command, &arguments.globals)).into(),
    };
    runtime.shutdown_timeout(Duration::from_millis(500));
    code
}

async fn run_sandbox(arguments: SandboxArguments, out: &Out) -> ExitCode {
    match sandbox::start(arguments, Arc::new(|| SystemClock.now().0 / SECOND)).await {
        Ok(sandbox) => {
            let address = format!("http://{}", sandbox.address());
            out.say(&format!("the sandbox listens at {address}, where it also serves its instructions"));
            out.next(&format!("RECKONER_NODE_PAYMENT_PROVIDER={address} reckoner serve"));
            // Its book is on disk after each answer, so it may end in any way.
            std::future::pending().await
        }
        Err(why) => {
            out.error(&why);
            ExitCode::from(EXIT_FAILED)
        }
    }
}

fn show_version(globals: &Globals) -> ExitCode {
    let (out, version) = (Out::new(globals.output), env!("CARGO_PKG_VERSION"));
    if out.is_json() {
        out.json(&serde_json::json!({ "version": version }));
    } else {
        out.line(&format!("reckoner {version}"));
    }
    ExitCode::SUCCESS
}

async fn demo(town: Option<u32>, listen: Option<SocketAddr>) -> ExitCode {
    // The demo kills a node: what the others say about it is not for the screen, unless asked for.
    logging::start("off");
    let outcome = match town {
        Some(customers) => stay(customers, listen).await.map(|()| true),
        None => reckoner_node::demo::run().await,
    };
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(EXIT_FAILED),
        Err(error) => {
            eprintln!("reckoner: the demo failed: {error:#}");
            ExitCode::from(EXIT_FAILED)
        }
    }
}

async fn stay(customers: u32, listen: Option<SocketAddr>) -> anyhow::Result<()> {
    let mut signals = Signals::new()?;
    reckoner_node::demo::stay(listen, customers, signals.next()).await
}

async fn serve(flags: Serve, globals: &Globals) -> ExitCode {
    logging::start(LOG_DEFAULT);
    let (file, stated) = flags.parts(globals);
    match run(file, stated).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            logging::report_error(&error);
            let at_start = matches!(
                error.downcast_ref(),
                Some(
                    StartError::Fenced(_)
                        | StartError::Join(JoinError::Fenced(_))
                        | StartError::DataDir(DataDirError::Emptied { .. })
                )
            );
            let fenced = at_start || error.is::<Fenced>();
            if fenced { Exit::Fenced.into() } else { ExitCode::from(EXIT_FAILED) }
        }
    }
}

/// Why a node ended by itself.
fn ended(node: &Node, reason: String) -> anyhow::Error {
    if node.is_fenced() { Fenced(reason).into() } else { anyhow::anyhow!(reason) }
}

fn show_config(serve: Serve, origin: bool, globals: &Globals) -> ExitCode {
    let (file, flags) = serve.parts(globals);
    let out = Out::new(globals.output);
    let settings = match Config::origins(file.as_deref(), &flags) {
        Ok(settings) => settings,
        Err(error) => {
            out.error(&error);
            return ExitCode::from(EXIT_FAILED);
        }
    };
    if out.is_json() {
        out.json(&settings);
    } else {
        let rows = settings.into_iter().map(|setting| {
            let mut row = vec![setting.name, setting.value.to_string()];
            row.extend(origin.then(|| setting.origin.to_owned()));
            row
        });
        let header = if origin { &["setting", "value", "origin"][..] } else { &["setting", "value"][..] };
        out.table(header, &[], rows.collect());
    }
    ExitCode::SUCCESS
}

async fn run(file: Option<PathBuf>, flags: Flags) -> anyhow::Result<()> {
    let config = Config::load(file.as_deref(), flags)?;
    let secret = config.secret()?;
    // A node may wait for others for as long as they take; systemd must not end it meanwhile.
    let _ = sd_notify::notify(&[NotifyState::Ready, NotifyState::Status("waiting to join or initialise a cluster")]);
    let mut signals = Signals::new()?;
    let node = tokio::select! {
        node = Node::open(config, secret) => node?,
        // It waits for its cluster; nothing is there to be stopped.
        () = signals.next() => return Ok(()),
    };
    let (context, end) = (node.context(), CancellationToken::new());
    let _ended = end.clone().drop_guard();
    task::spawn(memory::watch(context.admission.clone(), context.config.memory_max_bytes, end));
    say(&format!("listening on {}", node.address()));
    if context.config.secret_file.is_none() {
        tracing::info!(
            "commands run by this operating system user have administrator access; to use curl, run: eval \
             \"$(reckoner env)\"; to open the web console, run: reckoner console"
        );
    }
    tokio::select! {
        () = until_ready(&node) => say(&format!("ready on {}", node.address())),
        () = signals.next() => {
            node.stop().await;
            return Ok(());
        }
        reason = node.failed() => return Err(ended(&node, reason)),
    }
    tokio::select! {
        () = signals.next() => {
            tracing::info!("stopping");
            node.stop().await;
            Ok(())
        }
        // What was not flushed must not be acknowledged: end at once, without the steps of a graceful stop.
        reason = node.failed() => Err(ended(&node, reason)),
    }
}

/// Returns once the node serves all that it should, and tells meanwhile what is missing. What is there is served
/// already.
async fn until_ready(node: &Node) {
    let begun = Instant::now();
    while let Err(error) = node.ready(READY_INTERVAL).await {
        let (open, waited) = (node.context().shards.all().len(), begun.elapsed().as_secs());
        match error {
            StartError::NotReady { what, .. } => tracing::info!(open, "not ready after {waited} s: {what}"),
            error => tracing::warn!(%error, "not ready after {waited} s"),
        }
    }
}

/// One line on standard output, and for systemd. Whoever listened may have gone, which is no reason to stop serving.
fn say(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
    let _ = sd_notify::notify(&[NotifyState::Status(line)]);
}

/// SIGTERM and Ctrl-C.
struct Signals {
    terminate: tokio::signal::unix::Signal,
    interrupt: tokio::signal::unix::Signal,
}

impl Signals {
    fn new() -> std::io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        Ok(Self { terminate: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())? })
    }

    async fn next(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => (),
            _ = self.interrupt.recv() => (),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    #[test]
    fn arguments_do_not_contradict_each_other() {
        super::Arguments::command().debug_assert();
    }
}
