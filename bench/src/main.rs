//! The bench's command line: choose a scenario, run it, print a table or JSON lines. Numbers are claims only as medians
//! of several runs on a quiet machine.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::{Parser, Subcommand, ValueEnum};
use reckoner_bench::scenario::{
    authorize, bill_run, closes, collect, events, failover, family, folds, ingest, month_end, overload,
    population_months, read, receivables, records, rejoin, reshard, roofline, rows, self_serve, sellers,
};
use reckoner_bench::workload::Shape;
use reckoner_bench::{nodes, report, server};
use reckoner_core::base::time::Timestamp;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Parser)]
#[command(name = "reckoner-bench", about = "Measures what Reckoner claims")]
struct Arguments {
    #[command(subcommand)]
    scenario: Scenario,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Form {
    Table,
    Json,
}

#[derive(Subcommand)]
enum Scenario {
    /// Records acknowledged a second, durable and counted once, through the client library
    Ingest {
        /// Cluster sizes to run, one after the other
        #[arg(long, value_delimiter = ',', default_value = "1,3")]
        nodes: Vec<u64>,
        /// Seconds of measured pushing
        #[arg(long, default_value_t = 10.0)]
        seconds: f64,
        /// Runs of each size
        #[arg(long, default_value_t = 1)]
        repeat: u32,
        #[arg(long, default_value_t = 2)]
        producers: u32,
        #[arg(long, default_value_t = 8)]
        shards: u32,
        /// Records of a full batch
        #[arg(long, default_value_t = 10_000)]
        batch: usize,
        /// 10,000 counters instead of 1,000,000
        #[arg(long)]
        small: bool,
        /// Records have random times within so many days
        #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..=30))]
        days: u32,
        /// Producers send their token without TLS
        #[arg(long)]
        plain: bool,
        /// Compares, in turns, with a cluster where so many further customers have books, terms raise signals, and a
        /// tenth of those who push are watched
        #[arg(long, value_name = "PAYERS")]
        books: Option<u32>,
        /// So many further customers have neither usage nor books; with --books, in the cluster without
        #[arg(long, value_name = "CUSTOMERS", default_value_t = 0)]
        idle: u32,
        #[arg(long, default_value_t = 1)]
        seed: u64,
        #[arg(short = 'o', long, value_enum, default_value = "table")]
        output: Form,
    },
    /// What this machine allows for the records of `ingest`, and the share of it that `ingest` reaches
    Roofline {
        /// Cluster sizes to run, one after the other
        #[arg(long, value_delimiter = ',', default_value = "1,3")]
        nodes: Vec<u64>,
        /// Seconds of each run
        #[arg(long, default_value_t = 10.0)]
        seconds: f64,
    },
    /// CPU time of the nodes per event with an id over HTTP, in batches or one by one
    Events(events::Options),
    /// Rows of JSON a second through POST /v1/usage, and what they cost the node
    Rows {
        /// Rows in all
        #[arg(long, default_value_t = 2_000_000)]
        rows: usize,
        /// Rows of one request
        #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u16).range(1..=10_000))]
        batch: u16,
    },
    /// Time of an estimate, for customers of different size under 20 clauses
    Read {
        /// Cluster sizes to run, one after the other
        #[arg(long, value_delimiter = ',', default_value = "1,3")]
        nodes: Vec<u64>,
        /// Linked accounts of the customers
        #[arg(long, value_delimiter = ',', default_value = "1,100,10000")]
        #[arg(value_parser = clap::value_parser!(u32).range(1..=100_000))]
        accounts: Vec<u32>,
        /// Seconds of asking for each hierarchy
        #[arg(long, default_value_t = 5.0)]
        seconds: f64,
        #[arg(short = 'o', long, value_enum, default_value = "table")]
        output: Form,
    },
    /// Time and memory of a bill by its size, up to a million series under 400 clauses, hourly pools and reservations
    Fold {
        /// Linked accounts, each with a hundred series
        #[arg(long, value_delimiter = ',', default_value = "10,100,1000,10000")]
        #[arg(value_parser = clap::value_parser!(u32).range(1..=20_000))]
        accounts: Vec<u32>,
        /// Accounts with one series each under pools that begin anew each hour; 0 for none
        #[arg(long, default_value_t = 10_000)]
        #[arg(value_parser = clap::value_parser!(u32).range(..=20_000))]
        hourly: u32,
        /// Accounts with a hundred series of 720 hours each, under 100 reservations; 0 for none
        #[arg(long, default_value_t = 100)]
        #[arg(value_parser = clap::value_parser!(u32).range(..=200))]
        reserved: u32,
        #[arg(short = 'o', long, value_enum, default_value = "table")]
        output: Form,
    },
    /// How long nothing is acknowledged after a leader was killed, or stopped in order
    Failover {
        /// Leaders to kill, one after the other
        #[arg(long, default_value_t = 30)]
        kills: u32,
        /// Leaders to stop in order, after that
        #[arg(long, default_value_t = 30)]
        stops: u32,
        #[arg(short = 'o', long, value_enum, default_value = "table")]
        output: Form,
    },
    /// How long a node takes to come back, and a new one to take a lost one's place
    Rejoin {
        /// Counters of the node that comes back
        #[arg(long, default_value_t = 1_000_000)]
        counters: u32,
        /// State that the new node is sent, in MiB, roughly
        #[arg(long, default_value_t = 1_024)]
        state_mib: u32,
        /// Let the new node compete with the others for the processor, instead of taking what they leave
        #[arg(long)]
        compete: bool,
        #[arg(short = 'o', long, value_enum, default_value = "table")]
        output: Form,
    },
    /// CPU time, memory and disk of months in the life of a customer base: closes, reports and an export
    Months(population_months::Options),
    /// Time from the automatic close to numbered invoices in the receivables, with a tenth of the accounts in families
    MonthEnd(month_end::Options),
    /// CPU time, log entries and memory of customers who sign up, change plans and top up over HTTP
    Selfserve(self_serve::Options),
    /// CPU time and latency of authorizations over HTTP, beside single events
    Authorize(authorize::Options),
    /// How long the end of a month takes: many small customers, a large one, and a small one beside it
    Close {
        /// Instead: so many plain customers are imported, used and closed, with what each step costs
        #[arg(long, value_parser = clap::value_parser!(u32).range(2..), conflicts_with_all = ["customers", "counters", "output"])]
        accounts: Option<u32>,
        /// Months of those
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=24), requires = "accounts")]
        months: u32,
        /// Seconds for which their node rests afterwards
        #[arg(long, default_value_t = 0, requires = "accounts")]
        idle: u64,
        /// Small customers that are closed at once
        #[arg(long, alias = "hierarchies", default_value_t = 20_000)]
        customers: u32,
        /// Counters of the large one
        #[arg(long, default_value_t = 1_000_000)]
        counters: u32,
        #[arg(short = 'o', long, value_enum, default_value = "table")]
        output: Form,
    },
    /// Very many payers with cards are due on one day, and one of three nodes is killed half way
    Collect {
        #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(2..))]
        payers: u32,
    },
    /// Times the receivables and revenue reports over all payers, and the import of one payer's bank transfers
    Receivables {
        #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(200..))]
        payers: u32,
    },
    /// Cost of writing the usage archive, and the share of its bytes that one customer's month reads
    Records(records::Options),
    /// CPU time of a bill run and of payments, with and without marketplace sellers
    Sellers(sellers::Options),
    /// One customer of very many accounts: applied in parts, changed by one, estimated and closed
    Family {
        #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(2..4_000_000))]
        accounts: u32,
    },
    /// What years of closed months cost: start of a node, open files, memory, and the joining of a new one
    Years {
        #[arg(long, default_value_t = 100_000)]
        customers: u32,
        #[arg(long, default_value_t = 60)]
        #[arg(value_parser = clap::value_parser!(u32).range(2..=240))]
        months: u32,
        #[arg(short = 'o', long, value_enum, default_value = "table")]
        output: Form,
    },
    /// How long records wait while slots go to more shards, and back
    Reshard {
        /// Counters of the cluster
        #[arg(long, default_value_t = 1_000_000)]
        counters: u32,
        /// Shards to grow to, from 8
        #[arg(long, default_value_t = 32)]
        shards: u32,
        #[arg(short = 'o', long, value_enum, default_value = "table")]
        output: Form,
    },
    /// Ten times the producers that a node can take: what it still takes, and how soon it is itself again
    Overload {
        #[arg(long, default_value_t = 1)]
        nodes: u64,
        /// Seconds of each phase
        #[arg(long, default_value_t = 10.0)]
        seconds: f64,
        /// Producers of the peak
        #[arg(long, default_value_t = 2)]
        producers: u32,
        #[arg(short = 'o', long, value_enum, default_value = "table")]
        output: Form,
    },
    /// A node in a process of its own; started by the bench itself
    #[command(name = nodes::NODE, hide = true)]
    Node {
        #[arg(long)]
        folder: PathBuf,
        #[arg(long)]
        listen: String,
        #[arg(long, value_delimiter = ',')]
        join: Vec<String>,
        #[arg(long)]
        provider: Option<String>,
    },
    /// The measured server; started by the bench itself
    #[command(name = server::SERVER, hide = true)]
    Server {
        #[arg(long)]
        nodes: u64,
        #[arg(long)]
        shards: u32,
        #[arg(long)]
        folder: PathBuf,
        #[arg(long)]
        now: Option<Timestamp>,
    },
}

fn main() -> Result<()> {
    reckoner_runtime::workers::runtime()?.block_on(start())
}

async fn start() -> Result<()> {
    match Arguments::parse().scenario {
        // The scenarios start these two as child processes.
        Scenario::Server { nodes, shards, folder, now } => server::serve(nodes, shards, &folder, now).await,
        Scenario::Node { folder, listen, join, provider } => nodes::serve(&folder, &listen, join, provider).await,

        // Each other verb runs one scenario and prints a table or JSON lines.
        Scenario::Failover { kills, stops, output } => {
            let run = failover::run(&failover::Options { kills, stops }).await?;
            match output {
                Form::Table => report::failover_table(&run),
                Form::Json => println!("{}", serde_json::to_string(&run)?),
            }
            Ok(())
        }
        Scenario::Fold { accounts, hourly, reserved, output } => {
            let runs = folds::run(&accounts, hourly, reserved)?;
            match output {
                Form::Table => report::fold_table(&runs),
                Form::Json => {
                    for run in &runs {
                        println!("{}", serde_json::to_string(run)?);
                    }
                }
            }
            Ok(())
        }
        Scenario::Overload { nodes, seconds, producers, output } => {
            let run = overload::run(&overload::Options { nodes, seconds, producers }).await?;
            match output {
                Form::Table => report::overload_table(&run),
                Form::Json => println!("{}", serde_json::to_string(&run)?),
            }
            Ok(())
        }
        Scenario::Rejoin { counters, state_mib, compete, output } => {
            let run = rejoin::run(&rejoin::Options { counters, state_mib, compete }).await?;
            match output {
                Form::Table => report::rejoin_table(&run),
                Form::Json => println!("{}", serde_json::to_string(&run)?),
            }
            Ok(())
        }
        Scenario::Close { accounts: Some(accounts), months, idle, .. } => {
            bill_run::run(accounts, months, std::time::Duration::from_secs(idle)).await
        }
        Scenario::Close { customers, counters, output, .. } => {
            let run = closes::close(customers, counters).await?;
            match output {
                Form::Table => report::close_table(&run),
                Form::Json => println!("{}", serde_json::to_string(&run)?),
            }
            Ok(())
        }
        Scenario::Months(options) => population_months::run(&options).await,
        Scenario::MonthEnd(options) => month_end::run(&options).await,
        Scenario::Selfserve(options) => self_serve::run(&options).await,
        Scenario::Authorize(options) => authorize::run(&options).await,
        Scenario::Records(options) => records::run(&options).await,
        Scenario::Sellers(options) => sellers::run(options).await,
        Scenario::Collect { payers } => collect::run(payers).await,
        Scenario::Receivables { payers } => receivables::run(payers).await,
        Scenario::Years { customers, months, output } => {
            let run = closes::years(customers, months).await?;
            match output {
                Form::Table => report::years_table(&run),
                Form::Json => println!("{}", serde_json::to_string(&run)?),
            }
            Ok(())
        }
        Scenario::Reshard { counters, shards, output } => {
            let run = reshard::run(&reshard::Options { counters, shards }).await?;
            match output {
                Form::Table => report::reshard_table(&run),
                Form::Json => println!("{}", serde_json::to_string(&run)?),
            }
            Ok(())
        }
        Scenario::Read { nodes, accounts, seconds, output } => {
            let mut runs = Vec::new();
            for nodes in nodes {
                runs.extend(read::run(&read::Options { nodes, accounts: accounts.clone(), seconds }).await?);
            }
            match output {
                Form::Table => report::read_table(&runs),
                Form::Json => {
                    for run in &runs {
                        println!("{}", serde_json::to_string(run)?);
                    }
                }
            }
            Ok(())
        }
        Scenario::Roofline { nodes, seconds } => {
            let options = ingest::Options {
                nodes: 1,
                shards: 8,
                seconds,
                producers: 2,
                batch_records: 10_000,
                age_max: Duration::from_millis(5),
                shape: Shape::w(),
                seed: 1,
                plain: true,
                books: None,
                idle: 0,
            };
            roofline::run(&options, &nodes).await
        }
        Scenario::Events(options) => events::run(&options).await,
        Scenario::Family { accounts } => family::run(accounts).await,
        Scenario::Rows { rows, batch } => rows::run(rows, batch.into()).await,
        Scenario::Ingest {
            nodes,
            seconds,
            repeat,
            producers,
            shards,
            batch,
            small,
            days,
            plain,
            books,
            idle,
            seed,
            output,
        } => {
            let shape = Shape { days, ..if small { Shape::small() } else { Shape::w() } };
            let age_max = Duration::from_millis(5);
            let options = ingest::Options {
                nodes: 1,
                shards,
                seconds,
                producers,
                batch_records: batch,
                age_max,
                shape,
                seed,
                plain,
                books,
                idle,
            };
            if books.is_some() {
                for nodes in nodes {
                    report::books_table(
                        &ingest::compare_books(&ingest::Options { nodes, ..options.clone() }, repeat).await?,
                    );
                }
                return Ok(());
            }
            let runs = ingest::run_all(&options, &nodes, repeat).await?;
            match output {
                Form::Table => report::table(&runs),
                Form::Json => {
                    for run in &runs {
                        println!("{}", serde_json::to_string(run)?);
                    }
                }
            }
            Ok(())
        }
    }
}
