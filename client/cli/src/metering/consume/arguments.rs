//! The arguments of `usage consume`. None of them is a secret, because arguments show in the list of processes.

use std::path::PathBuf;
use std::str::FromStr;

use clap::{ArgGroup, Args, ValueEnum, value_parser};
use reckoner_core::base::id::ProducerId;
use reckoner_core::base::time::Timestamp;

const SECURITY: &str = "Kafka security";
const RECOVERY: &str = "Recovery";

/// Arguments of `usage consume`.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("dead_letters").required(true))]
#[non_exhaustive]
pub struct ConsumeArguments {
    /// Addresses of one or more Kafka brokers as host:port, separated by commas
    #[arg(long, required = true, env = "RECKONER_KAFKA_BROKERS", value_delimiter = ',', value_name = "ADDR")]
    pub brokers: Vec<String>,
    /// Topic to read
    #[arg(long)]
    pub topic: String,
    /// Consumer group. Processes in the same group share the topic's partitions
    #[arg(long, default_value = "reckoner")]
    pub group: String,
    /// Write rejected records to this topic
    #[arg(long, group = "dead_letters", value_name = "TOPIC")]
    pub dead_letter_topic: Option<String>,
    /// Append rejected records to this file, as JSON Lines
    #[arg(long, group = "dead_letters", value_name = "FILE")]
    pub dead_letter_file: Option<PathBuf>,
    /// Producer name for JSON usage records. The producer of a CloudEvent is its source
    #[arg(long, default_value = "kafka", value_name = "NAME")]
    pub producer: ProducerId,
    /// Reject a CloudEvent whose data has a field that its meter does not declare
    #[arg(long)]
    pub strict: bool,
    /// Exit after the records that the topic has now. Exits with 1 if any record was rejected
    #[arg(long)]
    pub until_end: bool,
    /// Largest number of records to send between two commits
    #[arg(long, default_value_t = 10_000, value_parser = value_parser!(u32).range(1..=10_000), value_name = "N")]
    pub batch_records: u32,
    /// Time between two reports of counts and lag
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u64).range(1..=86_400), value_name = "SECONDS")]
    pub report_interval: u64,
    /// File of librdkafka properties, with one name=value per line
    #[arg(long, env = "RECKONER_KAFKA_CONFIG", value_name = "FILE")]
    pub kafka_config: Option<PathBuf>,

    /// Connect to the brokers with TLS. The other --tls options imply this one
    #[arg(long, help_heading = SECURITY)]
    pub tls: bool,
    /// PEM file of the certificate authorities to trust. Defaults to those of the system
    #[arg(long, value_name = "FILE", help_heading = SECURITY)]
    pub tls_ca: Option<PathBuf>,
    /// PEM file of the client certificate, for mutual TLS
    #[arg(long, requires = "tls_key", value_name = "FILE", help_heading = SECURITY)]
    pub tls_cert: Option<PathBuf>,
    /// PEM file of the client certificate's private key
    #[arg(long, requires = "tls_cert", value_name = "FILE", help_heading = SECURITY)]
    pub tls_key: Option<PathBuf>,
    /// Authenticate with this SASL mechanism
    #[arg(long, value_enum, ignore_case = true, requires = "sasl_username")]
    #[arg(value_name = "MECHANISM", help_heading = SECURITY)]
    pub sasl: Option<SaslMechanism>,
    /// SASL user name
    #[arg(long, requires = "sasl", value_name = "NAME", help_heading = SECURITY)]
    pub sasl_username: Option<String>,
    /// File that contains the SASL password. Alternatively, set RECKONER_KAFKA_PASSWORD
    #[arg(long, requires = "sasl", value_name = "FILE", help_heading = SECURITY)]
    pub sasl_password_file: Option<PathBuf>,

    /// After a restore of the cluster, read again from 'earliest' or from a time such as 2026-09-01T00:00:00Z. Applies
    /// only to offsets that were committed before the restore
    #[arg(long, value_name = "WHEN", help_heading = RECOVERY)]
    pub rewind_to: Option<RewindTarget>,
    /// If Kafka no longer has the records at a committed offset, start at the partition's oldest record
    #[arg(long, help_heading = RECOVERY)]
    pub accept_data_loss: bool,
}

/// How the consumer proves its SASL password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum SaslMechanism {
    Plain,
    #[value(name = "scram-sha-256")]
    ScramSha256,
    #[value(name = "scram-sha-512")]
    ScramSha512,
}

/// Where to read again after a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RewindTarget {
    /// The oldest record of each partition.
    Earliest,
    /// The first record whose Kafka timestamp is this time or later.
    Time(Timestamp),
}

impl FromStr for RewindTarget {
    type Err = String;

    fn from_str(text: &str) -> Result<RewindTarget, String> {
        if text == "earliest" {
            return Ok(RewindTarget::Earliest);
        }
        Timestamp::parse(text).map(RewindTarget::Time).map_err(|why| format!("expected 'earliest' or a time: {why}"))
    }
}
