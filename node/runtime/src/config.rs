//! The node's settings: defaults, then a file, then the environment, then flags; one `check` over the result.
//! What a setting does is decided where it is used; nothing here opens or binds anything.

pub mod identity;
pub(crate) mod placement;

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use config::Source as _;
use reckoner_files::input::Input;
use reckoner_files::source::finding::Source;
use reckoner_files::yaml::invisible::find_in_toml;
use reckoner_sdk::trust::secret::Secret;
use serde::{Deserialize, Serialize};

use crate::admission;

/// Where a node listens unless told otherwise: this machine only.
pub const LISTEN: &str = "127.0.0.1:7400";

/// Shards of a new cluster unless told otherwise (8 keep two cores busy; 256 idle groups cost more than they give).
pub const SHARDS: u32 = 8;
/// More groups than this cost more in heartbeats than they give.
pub const SHARDS_MAX: u32 = 256;

/// The environment's prefix: `RECKONER_NODE_LISTEN=127.0.0.1:7500`.
pub const ENVIRONMENT_PREFIX: &str = "RECKONER_NODE";

/// A founding member of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    /// 1 or more; never used again after its disk was lost.
    pub id: u64,
    /// Where other nodes and clients reach it, such as `10.0.0.3:7400`.
    pub address: String,
}

impl Member {
    /// Identifies a list of founders. Up to release 0.3.0, this was also their cluster's id.
    pub fn fingerprint(founders: &[Member]) -> [u8; 16] {
        let (mut founders, mut hasher) = (Vec::from_iter(founders), blake3::Hasher::new());
        founders.sort_by_key(|member| member.id);
        for member in founders {
            hasher.update(&member.id.to_be_bytes()).update(member.address.as_bytes()).update(&[0]);
        }
        *hasher.finalize().as_bytes().first_chunk().expect("16 of 32 bytes")
    }
}

/// All settings of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Where everything durable lives.
    pub data_dir: PathBuf,
    /// Address to listen on; port 0 takes a free one.
    pub listen: String,
    /// Address that others are told; by default the one listened on.
    pub advertise: Option<String>,
    /// The failure domain of this node, such as `eu-central-1a`; empty for none.
    pub zone: String,
    /// This node's size relative to the others.
    pub weight: u32,
    /// Number of shards of a new cluster, fixed at its first start.
    pub shards: Option<u32>,
    /// File with the cluster's secret; by default that of this user, which is made where it is missing.
    pub secret_file: Option<PathBuf>,
    /// A chain of certificates, PEM, for callers that trust no authority of ours; it is read again every minute.
    pub tls_cert_file: Option<PathBuf>,
    /// Its key, PEM.
    pub tls_key_file: Option<PathBuf>,
    /// Whether callers on this machine must speak TLS too.
    pub tls_always: bool,
    /// The identity provider whose JWTs are taken, as their claim `iss` names it.
    pub jwt_issuer: Option<String>,
    /// What their claim `aud` must name.
    pub jwt_audience: Option<String>,
    /// Its public keys as a JWK set: a file, or an `https://` address; by default those of its discovery document.
    pub jwt_keys: Option<String>,
    /// The claim that holds roles.
    pub jwt_roles_claim: String,
    /// The claim that holds the customers which a caller is held to; absent: callers are held to none.
    pub jwt_customers_claim: Option<String>,
    /// A JWT is rejected if it expires more than so many minutes from now, since it cannot be revoked.
    pub jwt_lifetime_max_minutes: u32,
    /// The console's client ID at the identity provider. It turns single sign-on on.
    pub oidc_client_id: Option<String>,
    /// File with that client's secret; absent for a public client.
    pub oidc_client_secret_file: Option<PathBuf>,
    /// The scopes that a sign-in asks for, separated by spaces.
    pub oidc_scopes: String,
    /// This node's id among `members`; 1 when alone.
    pub node_id: Option<u64>,
    /// The founding members of a new cluster, alike on every one of them; empty: this node alone.
    pub members: Vec<Member>,
    /// Nodes of a cluster to join, or that wait for one to be founded; asked once, at the first start. Empty: this node
    /// founds a cluster of its own.
    pub join: Vec<String>,
    /// Names beside its addresses under which clients and browsers call the node, such as that of a proxy:
    /// `billing.example.com`, `*.example.com`, or `*` for any. Calls under other names are refused, since any page can
    /// let its name lead here.
    pub hosts: Vec<String>,
    /// What the console calls this cluster, such as `production`.
    pub console_name: String,
    /// The colour of the console's bar, such as `#b3261e`, so that nobody takes one cluster for another.
    pub console_colour: String,
    /// The address of whoever charges cards, such as `reckoner sandbox`; the same on every node.
    pub payment_provider: Option<String>,
    /// File with the key that it gets as a bearer token.
    pub payment_provider_key_file: Option<PathBuf>,
    /// Whether that provider has the two calls for hosted pages, as the sandbox does.
    pub payment_provider_pages: bool,
    /// File with a Stripe secret key, which makes Stripe the payment provider.
    pub stripe_key_file: Option<PathBuf>,
    /// Another address for Stripe's API, for tests.
    pub stripe_url: Option<String>,
    /// How often Stripe's events are read, seconds.
    pub stripe_poll_seconds: u32,
    /// The server that takes emails to customers, such as `smtp://mail.example.com:587`.
    pub smtp_server: Option<String>,
    /// The login at that server, and the file with its password.
    pub smtp_user: Option<String>,
    pub smtp_password_file: Option<PathBuf>,
    /// Whether `smtp://` goes without STARTTLS to another machine too.
    pub smtp_plaintext: bool,
    /// Connections of this node to that server, at most.
    pub smtp_connections: u32,
    /// The sender of emails, such as `Example Cloud <billing@example.com>`.
    pub mail_from: Option<String>,
    /// Folder with templates that replace the built-in ones.
    pub mail_templates: Option<PathBuf>,
    /// The address at which customers reach the cluster. With it, emails link to the customer's page.
    pub public_url: Option<String>,
    /// Private networks to which webhooks may go, also without TLS, such as `10.1.0.0/16`.
    pub webhook_networks: Vec<String>,
    /// The folder or `s3://bucket/prefix` to which the cluster backs itself up; the same on every node.
    pub backup_to: Option<String>,
    /// Minutes between two backups.
    pub backup_interval_minutes: u32,
    /// Days after which a backup is deleted, unless it is the newest; 0: never.
    pub backup_retention_days: u32,
    /// File with the key that encrypts those backups.
    pub backup_key_file: Option<PathBuf>,
    /// Records on their way at once; see [`admission::RECORDS_MAX`].
    pub records_in_flight_max: u32,
    /// Bytes on their way at once; see [`admission::BYTES_MAX`].
    pub bytes_in_flight_max: usize,
    /// Memory of the process beyond which usage is refused with a delay, bytes; 0: 85 % of the machine's or its control
    /// group's.
    pub memory_max_bytes: u64,
    /// Bytes of the data directory's disk that stay free: with less, usage and documents are refused with a delay; 0: a
    /// tenth of the disk, 1 GiB at most. It is never less than 32 MiB.
    pub disk_free_min_bytes: u64,
    /// Memory for the ids of producers without sequences, over all shards of the node, bytes.
    pub ids_bytes_max: u64,
    /// Days for which record ids that have moved from memory to disk are kept.
    pub ids_retention_days: u32,
    /// Days for which entries of the audit log are kept; 0 keeps them forever.
    pub audit_retention_days: u32,
    /// How long followers wait before an election, at least, milliseconds, after a leader was silent for twice that;
    /// heartbeats come three times as often. The same on every node. By default a leader may be silent for 2.5 s.
    pub election_timeout_ms: Option<u64>,
    /// How often a leader looks for cycles that are due, milliseconds.
    pub cycle_interval_ms: u64,
    /// How often the replicas of each shard are compared, milliseconds; 0: only when an operator asks.
    pub check_interval_ms: u64,
    /// A graceful stop ends after this, whatever is left, milliseconds.
    pub stop_timeout_ms: u64,
    /// Makes this a test node, whose clock a call can advance. The clock starts `now`, or at a day or a time.
    pub test_clock: Option<String>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            data_dir: PathBuf::from("reckoner-data"),
            listen: LISTEN.to_owned(),
            advertise: None,
            zone: String::new(),
            weight: 1,
            shards: None,
            secret_file: None,
            tls_cert_file: None,
            tls_key_file: None,
            tls_always: false,
            jwt_issuer: None,
            jwt_audience: None,
            jwt_keys: None,
            jwt_roles_claim: "roles".to_owned(),
            jwt_customers_claim: None,
            jwt_lifetime_max_minutes: 90,
            oidc_client_id: None,
            oidc_client_secret_file: None,
            oidc_scopes: "openid profile email".to_owned(),
            node_id: None,
            members: Vec::new(),
            join: Vec::new(),
            hosts: Vec::new(),
            console_name: String::new(),
            console_colour: "#2456d6".to_owned(),
            payment_provider: None,
            payment_provider_key_file: None,
            payment_provider_pages: false,
            stripe_key_file: None,
            stripe_url: None,
            stripe_poll_seconds: 300,
            smtp_server: None,
            smtp_user: None,
            smtp_password_file: None,
            smtp_plaintext: false,
            smtp_connections: 3,
            mail_from: None,
            mail_templates: None,
            public_url: None,
            webhook_networks: Vec::new(),
            backup_to: None,
            backup_interval_minutes: 60,
            backup_retention_days: 30,
            backup_key_file: None,
            records_in_flight_max: admission::RECORDS_MAX,
            bytes_in_flight_max: admission::BYTES_MAX,
            memory_max_bytes: 0,
            disk_free_min_bytes: 0,
            ids_bytes_max: 1 << 30,
            ids_retention_days: 35,
            audit_retention_days: 2_555,
            election_timeout_ms: None,
            cycle_interval_ms: 1_000,
            check_interval_ms: 600_000,
            stop_timeout_ms: 10_000,
            test_clock: None,
        }
    }
}

/// What the command line says; what is absent leaves the file's or the environment's word.
#[derive(Clone, Debug, Default)]
pub struct Flags {
    pub data_dir: Option<PathBuf>,
    pub listen: Option<String>,
    pub advertise: Option<String>,
    pub shards: Option<u32>,
    pub secret_file: Option<PathBuf>,
    pub zone: Option<String>,
    pub weight: Option<u32>,
    pub join: Vec<String>,
    pub test_clock: Option<String>,
}

/// A setting that cannot be: one line that names what to change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{setting}: {message}")]
pub struct BadSetting {
    pub setting: &'static str,
    pub message: String,
}

/// A setting as the node would use it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Setting {
    pub name: String,
    pub value: serde_json::Value,
    /// flag, environment, file or default: the first of them that has it.
    pub origin: &'static str,
}

/// The library would replace bytes that are not UTF-8, so the file is decoded here.
fn file_source(file: &Path) -> Result<config::File<config::FileSourceString, config::FileFormat>, BadSetting> {
    // A name without its extension has always been accepted.
    let with_extension = Some(file.with_added_extension("toml")).filter(|own| !file.exists() && own.is_file());
    let text = Input::open(with_extension.as_deref().unwrap_or(file)).and_then(|input| input.to_text());
    let text = text.map_err(|error| bad("--config", error.to_string()))?;
    let source = config::File::from_str(&text, config::FileFormat::Toml);
    let invisible = || find_in_toml(&Arc::new(Source { name: file.display().to_string(), text }));
    match source.collect().is_err().then(invisible).flatten() {
        Some(finding) => Err(bad("--config", finding.to_string())),
        None => Ok(source),
    }
}

fn environment() -> config::Environment {
    // A list is written with commas: RECKONER_NODE_JOIN=a:7400,b:7400.
    config::Environment::with_prefix(ENVIRONMENT_PREFIX)
        .try_parsing(true)
        .list_separator(",")
        .with_list_parse_key("join")
        .with_list_parse_key("hosts")
        .with_list_parse_key("webhook_networks")
}

fn unreadable(error: config::ConfigError) -> BadSetting {
    bad("--config", format!("{error}; run 'reckoner config show' to list the settings"))
}

fn bad(setting: &'static str, message: impl Into<String>) -> BadSetting {
    BadSetting { setting, message: message.into() }
}

impl Config {
    /// Reads defaults, `file`, the environment and `flags`, in this order, and checks the result.
    pub fn load(file: Option<&Path>, flags: Flags) -> Result<Config, BadSetting> {
        let mut sources = config::Config::builder();
        if let Some(file) = file {
            sources = sources.add_source(file_source(file)?);
        }
        let read = sources.add_source(environment()).build().and_then(|read| read.collect());
        let settings = read.map_err(unreadable)?;
        let mut config: Config = config::Value::new(None, settings).try_deserialize().map_err(unreadable)?;
        config.data_dir = flags.data_dir.unwrap_or(config.data_dir);
        config.listen = flags.listen.unwrap_or(config.listen);
        config.advertise = flags.advertise.or(config.advertise);
        config.zone = flags.zone.unwrap_or(config.zone);
        config.weight = flags.weight.unwrap_or(config.weight);
        config.shards = flags.shards.or(config.shards);
        config.secret_file = flags.secret_file.or(config.secret_file);
        config.test_clock = flags.test_clock.or(config.test_clock);
        if !flags.join.is_empty() {
            config.join = flags.join;
        }
        config.check()?;
        Ok(config)
    }

    /// Every setting with where its value comes from, by name.
    pub fn origins(file: Option<&Path>, flags: &Flags) -> Result<Vec<Setting>, BadSetting> {
        let config = Config::load(file, flags.clone())?;
        let in_file =
            file.map(|file| file_source(file)?.collect().map_err(unreadable)).transpose()?.unwrap_or_default();
        let in_environment = environment().collect().map_err(unreadable)?;
        let by_flag = [
            ("data_dir", flags.data_dir.is_some()),
            ("listen", flags.listen.is_some()),
            ("advertise", flags.advertise.is_some()),
            ("zone", flags.zone.is_some()),
            ("weight", flags.weight.is_some()),
            ("shards", flags.shards.is_some()),
            ("secret_file", flags.secret_file.is_some()),
            ("join", !flags.join.is_empty()),
            ("test_clock", flags.test_clock.is_some()),
        ];
        let values = serde_json::to_value(&config).map_err(|error| bad("--config", error.to_string()))?;
        let settings = values.as_object().into_iter().flatten().map(|(name, value)| {
            let origin = if by_flag.contains(&(name.as_str(), true)) {
                "flag"
            } else if in_environment.contains_key(name) {
                "environment"
            } else if in_file.contains_key(name) {
                "file"
            } else {
                "default"
            };
            Setting { name: name.clone(), value: value.clone(), origin }
        });
        Ok(settings.collect())
    }

    /// What `webhook_networks` names.
    pub fn networks_of_webhooks(&self) -> Result<Vec<ipnet::IpNet>, BadSetting> {
        let wrong = |text: &str| {
            bad("webhook_networks", format!("'{text}' is not a valid network; use CIDR notation, such as 10.1.0.0/16"))
        };
        self.webhook_networks.iter().map(|text| text.parse().map_err(|_| wrong(text))).collect()
    }

    /// Checks every setting by itself and against the others.
    pub fn check(&self) -> Result<(), BadSetting> {
        let address = self.listen_address()?;

        // Each of these settings must be valid by itself.
        if let Some(shards) = self.shards
            && !(1..=SHARDS_MAX).contains(&shards)
        {
            return Err(bad("--shards", format!("{shards} is not between 1 and {SHARDS_MAX}")));
        }
        if self.data_dir.as_os_str().is_empty() {
            return Err(bad("--data-dir", "the path is empty; specify a directory"));
        }
        let is_colour = |digits: &str| digits.len() == 6 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        if !self.console_colour.strip_prefix('#').is_some_and(is_colour) {
            return Err(bad(
                "console_colour",
                "the value is not a valid colour; use # and six hexadecimal digits, such as #b3261e",
            ));
        }
        placement::check(&self.zone, self.weight).map_err(|(setting, message)| bad(setting, message))?;
        self.networks_of_webhooks()?;
        self.check_collection()?;
        let positive = [
            ("records_in_flight_max", u64::from(self.records_in_flight_max)),
            ("bytes_in_flight_max", self.bytes_in_flight_max as u64),
            ("ids_bytes_max", self.ids_bytes_max),
            ("ids_retention_days", u64::from(self.ids_retention_days)),
            ("jwt_lifetime_max_minutes", u64::from(self.jwt_lifetime_max_minutes)),
            ("cycle_interval_ms", self.cycle_interval_ms),
            ("stop_timeout_ms", self.stop_timeout_ms),
            ("stripe_poll_seconds", u64::from(self.stripe_poll_seconds)),
            ("backup_interval_minutes", u64::from(self.backup_interval_minutes)),
            ("smtp_connections", u64::from(self.smtp_connections)),
        ];
        for (setting, value) in positive {
            if value == 0 {
                return Err(bad(setting, "this setting cannot be 0; set it to a positive number"));
            }
        }
        if let Some(election_ms) = self.election_timeout_ms
            && !(50..=60_000).contains(&election_ms)
        {
            let message = format!("{election_ms} is not between 50 and 60000");
            return Err(bad("election_timeout_ms", message));
        }

        // The settings for joining and founding a cluster depend on each other.
        self.check_join(address)?;
        self.check_members()?;
        self.check_access(address)
    }

    fn check_collection(&self) -> Result<(), BadSetting> {
        if self.stripe_key_file.is_some() && self.payment_provider.is_some() {
            return Err(bad(
                "stripe_key_file",
                "a cluster has one payment provider; remove this setting or `payment_provider`",
            ));
        }
        if self.smtp_user.is_some() != self.smtp_password_file.is_some() {
            return Err(bad(
                "smtp_user",
                "`smtp_user` must be used together with `smtp_password_file`; set both or neither",
            ));
        }
        let is_address = |url: &String| {
            (url.starts_with("https://") || url.starts_with("http://")) && !url.contains([' ', '?', '#'])
        };
        if !self.public_url.iter().all(is_address) {
            return Err(bad(
                "public_url",
                "the value is not a valid address; write it like https://billing.example.com",
            ));
        }
        Ok(())
    }

    fn check_access(&self, address: SocketAddr) -> Result<(), BadSetting> {
        // Each machine would make a secret of its own, and the nodes would never trust each other.
        let has_peers = !self.join.is_empty() || self.members.len() > 1;
        if has_peers && !address.ip().is_loopback() && self.secret_file.is_none() {
            let message =
                "nodes on different machines must share the same secret; create one with 'reckoner secret > FILE'";
            return Err(bad("--secret", message));
        }
        if self.tls_cert_file.is_some() != self.tls_key_file.is_some() {
            return Err(bad(
                "tls_cert_file",
                "`tls_cert_file` must be used together with `tls_key_file`; set both or neither",
            ));
        }
        self.check_identity_provider()
    }

    /// The cluster's secret.
    pub fn secret(&self) -> Result<Secret, BadSetting> {
        let secret = self.secret_file.as_deref().map_or_else(Secret::of_this_user, Secret::read);
        secret.map_err(|error| bad("--secret", error.to_string()))
    }

    fn check_join(&self, address: SocketAddr) -> Result<(), BadSetting> {
        if self.join.is_empty() {
            return Ok(());
        }
        if !self.members.is_empty() || self.node_id.is_some() {
            let message = "--join cannot be combined with the `members` or `node_id` setting, because a joining node \
                gets its id from the cluster; remove either --join or those settings";
            return Err(bad("--join", message));
        }
        if let Some(seed) = self.join.iter().find(|seed| !seed.contains(':')) {
            return Err(bad("--join", format!("'{seed}' is not a valid address; use host:port, such as {LISTEN}")));
        }
        if address.ip().is_unspecified() && self.advertise.is_none() {
            let message = format!(
                "other nodes cannot connect to {address}; specify an address at which they can reach this node, such \
                 as 10.0.0.3:7400"
            );
            return Err(bad("--advertise", message));
        }
        Ok(())
    }

    fn check_members(&self) -> Result<(), BadSetting> {
        if self.members.is_empty() {
            return match self.node_id {
                None | Some(1) => Ok(()),
                Some(id) => Err(bad(
                    "node_id",
                    format!(
                        "the configured node id is {id}, but the `members` setting is empty; list the cluster's \
                         initial nodes in `members`"
                    ),
                )),
            };
        }
        let id = self.node_id.ok_or_else(|| {
            bad(
                "node_id",
                "a node id is required when `members` is set; set `node_id` to the id that this node has in `members`",
            )
        })?;
        if !self.members.iter().any(|member| member.id == id) {
            return Err(bad(
                "node_id",
                format!("node id {id} is not listed in the `members` setting; use one of the ids listed there"),
            ));
        }
        for (at, member) in self.members.iter().enumerate() {
            if member.id == 0 {
                return Err(bad("members", "0 is not a valid node id; ids start at 1"));
            }
            if member.address.is_empty() {
                return Err(bad("members", format!("member {} has no address", member.id)));
            }
            let duplicate = self.members[..at].iter().find(|m| m.id == member.id || m.address == member.address);
            if let Some(duplicate) = duplicate {
                let message = format!(
                    "two members have the same id or address: node {} at {} and node {} at {}; give each member a \
                     unique id and address",
                    duplicate.id, duplicate.address, member.id, member.address
                );
                return Err(bad("members", message));
            }
        }
        Ok(())
    }

    /// The address to bind.
    pub fn listen_address(&self) -> Result<SocketAddr, BadSetting> {
        let words = |why: String| bad("--listen", format!("'{}' {why}; use host:port, such as {LISTEN}", self.listen));
        let mut found =
            self.listen.to_socket_addrs().map_err(|error| words(format!("is not a valid address ({error})")))?;
        found.next().ok_or_else(|| words("does not resolve to an address".to_owned()))
    }

    /// The founding members with their addresses, given the address that this node really has.
    pub fn founders(&self, own_address: &str) -> Vec<Member> {
        if self.members.is_empty() {
            return vec![Member { id: self.own_id(), address: own_address.to_owned() }];
        }
        self.members.clone()
    }

    /// This node's id.
    pub fn own_id(&self) -> u64 {
        self.node_id.unwrap_or(1)
    }

    /// The address that others are told, given the one that was bound.
    pub fn advertised(&self, bound: SocketAddr) -> String {
        if let Some(advertise) = &self.advertise {
            return advertise.clone();
        }
        if let Some(own) = self.members.iter().find(|member| Some(member.id) == self.node_id) {
            return own.address.clone();
        }
        // "Everywhere" is no address to call; on this machine loopback is.
        match bound.ip() {
            IpAddr::V4(ip) if ip.is_unspecified() => format!("127.0.0.1:{}", bound.port()),
            IpAddr::V6(ip) if ip.is_unspecified() => format!("[::1]:{}", bound.port()),
            _ => bound.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(change: impl Fn(&mut Config), expected: Option<&str>) {
        let mut config = Config::default();
        change(&mut config);
        assert_eq!(config.check().err().map(|bad| bad.setting), expected, "{:?}", config.check());
    }

    fn member(id: u64, address: &str) -> Member {
        Member { id, address: address.to_owned() }
    }

    #[test]
    fn settings_are_checked() {
        check(|_| (), None);

        // The listen address needs a host; nodes on several machines need a secret.
        check(|c| c.listen = "127.0.0.1:0".into(), None);
        check(|c| c.listen = "0.0.0.0:7400".into(), None);
        check(|c| (c.listen, c.join) = ("10.0.0.1:7400".into(), vec!["a:1".into()]), Some("--secret"));
        check(|c| c.jwt_issuer = Some("i".into()), Some("jwt_issuer"));
        check(|c| c.listen = "7400".into(), Some("--listen"));

        check(|c| c.shards = Some(0), Some("--shards"));
        check(|c| c.shards = Some(257), Some("--shards"));
        check(|c| c.data_dir = PathBuf::new(), Some("--data-dir"));

        // A founder's id must be among the members, and their addresses must differ.
        check(|c| c.node_id = Some(2), Some("node_id"));
        check(|c| c.members = vec![member(1, "a:1")], Some("node_id"));
        check(
            |c| {
                c.node_id = Some(2);
                c.members = vec![member(1, "a:1"), member(2, "a:1")];
            },
            Some("members"),
        );
        check(
            |c| {
                c.node_id = Some(2);
                c.members = vec![member(1, "a:1"), member(2, "a:2")];
            },
            None,
        );

        check(|c| c.election_timeout_ms = Some(1), Some("election_timeout_ms"));

        // A joining node needs seeds with ports, no id of its own, and an address that others can reach.
        check(|c| c.join = vec!["a:1".into()], None);
        check(|c| c.join = vec!["a".into()], Some("--join"));
        check(
            |c| {
                c.node_id = Some(1);
                c.join = vec!["a:1".into()];
            },
            Some("--join"),
        );
        check(
            |c| {
                c.listen = "0.0.0.0:7400".into();
                c.join = vec!["a:1".into()];
            },
            Some("--advertise"),
        );
    }

    #[test]
    fn a_no_break_space_is_named_with_its_position() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "# a\u{a0}comment\nshards =\u{a0}4\n").unwrap();
        let message = Config::load(Some(file.path()), Flags::default()).unwrap_err().message;
        assert!(message.contains(":2:9") && message.contains("no-break space"), "{message}");
    }

    #[test]
    fn a_file_is_read_and_flags_win() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("node.toml");
        std::fs::write(
            &file,
            "listen = \"127.0.0.1:7500\"\nshards = 4\nnode_id = 2\n[[members]]\nid = 2\naddress = \"h:1\"\n",
        )
        .unwrap();
        let flags = Flags { shards: Some(2), ..Flags::default() };
        let config = Config::load(Some(&file), flags).unwrap();
        assert_eq!((config.listen.as_str(), config.shards), ("127.0.0.1:7500", Some(2)));
        assert_eq!(config.members, vec![member(2, "h:1")]);
        let origins = Config::origins(Some(&file), &Flags { shards: Some(2), ..Flags::default() }).unwrap();
        let origin = |name: &str| {
            let setting = origins.iter().find(|setting| setting.name == name).unwrap();
            (setting.value.to_string(), setting.origin)
        };
        assert_eq!(origin("shards"), ("2".to_owned(), "flag"));
        assert_eq!(origin("listen"), ("\"127.0.0.1:7500\"".to_owned(), "file"));
        assert_eq!(origin("stop_timeout_ms"), ("10000".to_owned(), "default"));
        std::fs::write(&file, "listne = \"127.0.0.1:7500\"\n").unwrap();
        let error = Config::load(Some(&file), Flags::default()).unwrap_err();
        assert!(error.to_string().contains("listne"), "{error}");
    }
}
