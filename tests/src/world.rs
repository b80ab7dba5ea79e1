//! A run with whole nodes, as everybody who takes part in it sees it: its cluster, its hierarchies, and what was heard
//! so far. Who takes part: [`crate::participants::producers`], [`crate::participants::members`],
//! [`crate::final_checks`]; what runs them is [`crate::simulation`].

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::base::time::Timestamp;
use reckoner_sdk::client::{Client, ClientConfig};
use reckoner_sdk::error::Error;
use reckoner_sdk::trust::credentials::Credentials;
use serde_json::json;

use crate::cluster::{self, Machine, Settings};
use crate::oracle::{Name, Oracle};
use crate::report::Run;

/// The cycle that ends during the storm, and the next.
pub const CYCLE: &str = "2024-09";
/// See [`CYCLE`].
pub const NEXT: &str = "2024-10";

/// When it ends.
pub const CYCLE_END: &str = "2024-10-01T00:00:00Z";

/// Hierarchies; odd ones close by themselves, even ones when told.
pub const ROOTS: u64 = 5;

/// The name of a hierarchy's root.
pub fn root(number: u64) -> String {
    format!("root{number}")
}

/// Whether a hierarchy closes by itself.
pub fn is_automatic(root: u64) -> bool {
    root % 2 == 1
}

/// The document of a root's hierarchy: two accounts of its own, and perhaps one that comes or goes.
pub fn hierarchy(number: u64, other: Option<serde_json::Value>) -> serde_json::Value {
    let name = root(number);
    let own = ["a", "b"].map(|own| json!({ "id": format!("{name}-{own}") }));
    let accounts: Vec<_> = own.into_iter().chain(other).collect();
    let close = if is_automatic(number) { "automatic" } else { "manual" };
    json!({
        "kind": "Hierarchy", "customer": name, "catalogue": "simulated",
        "accounts": accounts,
        "cycles": { "first": CYCLE, "close": close, "grace": "0h" },
    })
}

/// Everything that is shared by clients and the final checks.
pub struct SharedWorld {
    /// What was heard and checked.
    pub run: Run,
    /// What was promised.
    pub oracle: Oracle,
    /// Records that have to be refused.
    pub bad: BTreeSet<Name>,
    /// The documents are applied: usage may come.
    pub open: bool,
    /// Replicas that each shard has in the end.
    pub replicas: u64,
    /// Whether shards come and go.
    pub layouts: bool,
    /// How often a running node was seen with a new certificate.
    pub renewals: u64,
    /// Runs of record ids that the shards had in the end.
    pub id_runs: u64,
}

/// A run, as its parts see it.
#[derive(Clone)]
pub struct World {
    /// Of the run.
    pub seed: u64,
    /// What all nodes have in common.
    pub settings: Settings,
    /// The founders' machines, and behind them those that may join.
    pub machines: Vec<Machine>,
    /// Length of the storm.
    pub length: Duration,
    /// What everybody adds to.
    pub shared: Arc<Mutex<SharedWorld>>,
}

impl World {
    /// Something was heard: part of the trace.
    pub fn heard(&self, what: &str) {
        self.shared.lock().run.heard(turmoil::sim_elapsed().unwrap_or_default(), what);
    }

    /// A promise was broken.
    pub fn violated(&self, what: impl Into<String>) {
        self.shared.lock().run.violated(what.into());
    }

    /// Keeps a complaint of the oracle.
    pub fn check(&self, checked: Result<(), String>) {
        if let Err(words) = checked {
            self.violated(words);
        }
    }

    /// An administrator's client of its own, by number.
    pub fn client(&self, number: u64) -> Client {
        self.client_with(number, Credentials::Secret(cluster::SECRET.clone()))
    }

    /// The same with other credentials.
    pub fn client_with(&self, number: u64, credentials: Credentials) -> Client {
        self.connect(number, credentials, 0)
    }

    /// An administrator's client that starts with the node at this position.
    pub(crate) fn client_from(&self, number: u64, first: usize) -> Client {
        self.connect(number, Credentials::Secret(cluster::SECRET.clone()), first)
    }

    fn connect(&self, number: u64, credentials: Credentials, first: usize) -> Client {
        let mut endpoints: Vec<String> = self.machines.iter().map(|machine| cluster::address(machine.number)).collect();
        endpoints.rotate_left(first);
        let config = ClientConfig {
            deadline: Duration::from_secs(10),
            attempt: Duration::from_secs(2),
            connector: Some(cluster::connector(&credentials)),
            seed: Some(self.seed ^ number << 40),
            credentials,
        };
        Client::lazy(&endpoints, config).expect("addresses of nodes are addresses")
    }

    /// Random numbers of its own, by number.
    pub fn random(&self, number: u64) -> SmallRng {
        SmallRng::seed_from_u64(self.seed.wrapping_mul(31) ^ number.wrapping_mul(0x9E37_79B9_7F4A_7C15))
    }

    /// Whether the storm goes on.
    pub fn stormy(&self) -> bool {
        turmoil::sim_elapsed().unwrap_or(self.length) < self.length
    }

    /// The time on a clock that is right.
    pub fn now(&self) -> Timestamp {
        Timestamp(self.settings.base.0 + turmoil::sim_elapsed().unwrap_or_default().as_nanos() as i64)
    }

    /// Waits until the documents are applied.
    pub async fn opened(&self) {
        while !self.shared.lock().open {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// All nodes run the same release, so no shard may ever serve under older rules.
    pub(crate) fn check_machine_versions(&self) {
        for shard in self.machines.iter().filter_map(Machine::context).flat_map(|context| context.shards.all()) {
            if shard.has_begun() && shard.machine_version() != MACHINE_VERSION {
                self.violated(format!("shard {} serves at machine version {}", shard.id(), shard.machine_version()));
            }
        }
    }

    /// Looks until something is so; false where it does not come to it.
    pub async fn comes_to(&self, mut is_so: impl AsyncFnMut() -> bool) -> bool {
        for _ in 0..100 {
            if is_so().await {
                return true;
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        false
    }

    /// Asks until there is an answer; everything is healed, so there has to be one.
    pub async fn insist<T, F: Future<Output = Result<T, Error>>>(
        &self,
        what: &str,
        mut ask: impl FnMut() -> F,
    ) -> Option<T> {
        for _ in 0..20 {
            match ask().await {
                Ok(answer) => return Some(answer),
                Err(error) if error.retryable() => self.heard(&format!("{what}: {error}")),
                Err(error) => {
                    self.violated(format!("{what}: {error}"));
                    return None;
                }
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        self.violated(format!("{what}: no answer although everything is healed"));
        None
    }
}
