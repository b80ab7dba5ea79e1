//! Turns the arguments and the properties file into the settings of the Kafka consumer and the dead-letter producer.

use std::path::Path;

use rdkafka::ClientConfig;
use rdkafka::error::KafkaError;
use reckoner_sdk::error::Error;

use super::arguments::{ConsumeArguments, SaslMechanism};

/// The environment variable with the SASL password.
pub const PASSWORD_VARIABLE: &str = "RECKONER_KAFKA_PASSWORD";

/// Counting each record once depends on these. With `auto.offset.reset` at `error`, no record is skipped in silence.
const CONSUMER_RULES: [(&str, &str); 6] = [
    ("enable.auto.commit", "false"),
    ("enable.auto.offset.store", "false"),
    ("enable.partition.eof", "true"),
    ("auto.offset.reset", "error"),
    ("isolation.level", "read_committed"),
    ("allow.auto.create.topics", "false"),
];

/// A dead letter must be on all in-sync replicas before the offset of its record is committed.
const PRODUCER_RULES: [(&str, &str); 3] =
    [("acks", "all"), ("delivery.report.only.error", "false"), ("allow.auto.create.topics", "false")];

/// Properties that have a flag, and other names or means for the rules above.
const RESERVED: [&str; 6] = [
    "bootstrap.servers",
    "metadata.broker.list",
    "group.id",
    "auto.commit.enable",
    "request.required.acks",
    "transactional.id",
];

/// The properties file may change these.
const DEFAULTS: [(&str, &str); 4] = [
    ("client.id", "reckoner"),
    ("check.crcs", "true"),
    ("socket.keepalive.enable", "true"),
    // The library waits this long whenever its buffer is full, by default for a second.
    ("fetch.queue.backoff.ms", "50"),
];

/// The broker decides how large a dead letter may be; the library's own limit would be 1 MB.
const DEAD_LETTER_BYTES_MAX: &str = "100000000";

/// The settings of both Kafka clients. They hold secrets, so they have no `Debug`.
pub struct Settings {
    pub consumer: ClientConfig,
    pub producer: ClientConfig,
}

impl Settings {
    /// A flag wins over the properties file. `password` is the value of [`PASSWORD_VARIABLE`].
    pub fn new(arguments: &ConsumeArguments, password: Option<String>) -> Result<Settings, Error> {
        let mut common = ClientConfig::new();
        set_all(&mut common, &DEFAULTS);
        if let Some(path) = &arguments.kafka_config {
            let text = read(path)?;
            let properties = properties(&text).map_err(|why| Error::invalid(format!("{}: {why}", path.display())))?;
            set_all(&mut common, &properties);
        }
        common.set("bootstrap.servers", arguments.brokers.join(","));
        set_security(&mut common, arguments, password)?;

        let (mut consumer, mut producer) = (common.clone(), common);
        set_all(consumer.set("group.id", &arguments.group), &CONSUMER_RULES);
        set_all(&mut producer, &PRODUCER_RULES);
        if producer.get("message.max.bytes").is_none() {
            producer.set("message.max.bytes", DEAD_LETTER_BYTES_MAX);
        }
        Ok(Settings { consumer, producer })
    }
}

/// Explains why a client could not be created. The library's own text would include the property's value.
pub fn creation_error(error: KafkaError) -> Error {
    Error::invalid(match error {
        KafkaError::ClientConfig(_, why, name, _) => format!("the Kafka property {name} is not valid: {why}"),
        KafkaError::ClientCreation(why) => format!("the Kafka settings are not valid: {why}"),
        other => format!("the Kafka settings are not valid: {other}"),
    })
}

fn set_all(config: &mut ClientConfig, properties: &[(&str, &str)]) {
    for (name, value) in properties {
        config.set(*name, *value);
    }
}

fn set_security(
    config: &mut ClientConfig,
    arguments: &ConsumeArguments,
    password: Option<String>,
) -> Result<(), Error> {
    let protocol = config.get("security.protocol").unwrap_or("plaintext").to_ascii_lowercase();
    if !["plaintext", "ssl", "sasl_plaintext", "sasl_ssl"].contains(&protocol.as_str()) {
        return Err(Error::invalid("security.protocol must be plaintext, ssl, sasl_plaintext or sasl_ssl"));
    }
    let files = [
        ("ssl.ca.location", &arguments.tls_ca),
        ("ssl.certificate.location", &arguments.tls_cert),
        ("ssl.key.location", &arguments.tls_key),
    ];
    let has_tls = arguments.tls || files.iter().any(|(_, file)| file.is_some()) || protocol.ends_with("ssl");
    let has_sasl = arguments.sasl.is_some() || protocol.starts_with("sasl");
    let protocol = match (has_sasl, has_tls) {
        (false, false) => "plaintext",
        (false, true) => "ssl",
        (true, false) => "sasl_plaintext",
        (true, true) => "sasl_ssl",
    };
    config.set("security.protocol", protocol);

    for (name, file) in files {
        if let Some(file) = file {
            config.set(name, file.to_string_lossy());
        }
    }
    // A package brings its own OpenSSL, which does not know where this system keeps its authorities.
    if has_tls && config.get("ssl.ca.location").is_none() && config.get("ssl.ca.pem").is_none() {
        config.set("ssl.ca.location", "probe");
    }

    let from_file = arguments.sasl_password_file.as_deref().map(read).transpose()?;
    let from_file = from_file.map(|text| text.trim_end_matches(['\r', '\n']).to_owned());
    if let Some(password) = from_file.or(password).filter(|password| has_sasl && !password.is_empty()) {
        config.set("sasl.password", password);
    }
    let (Some(mechanism), Some(user)) = (arguments.sasl, &arguments.sasl_username) else { return Ok(()) };
    if config.get("sasl.password").is_none() {
        let next = format!("set {PASSWORD_VARIABLE}, or name a file with --sasl-password-file");
        return Err(Error::invalid(format!("--sasl needs a password; {next}")));
    }
    let mechanism = match mechanism {
        SaslMechanism::Plain => "PLAIN",
        SaslMechanism::ScramSha256 => "SCRAM-SHA-256",
        SaslMechanism::ScramSha512 => "SCRAM-SHA-512",
    };
    config.remove("sasl.mechanism").set("sasl.mechanisms", mechanism).set("sasl.username", user);
    Ok(())
}

fn read(path: &Path) -> Result<String, Error> {
    reckoner_files::input::Input::open(path)?.to_text()
}

/// An error never quotes its line, which may hold a secret.
fn properties(text: &str) -> Result<Vec<(&str, &str)>, String> {
    let mut properties = Vec::new();
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (name, value) = line.split_once('=').ok_or_else(|| format!("line {number}: expected name=value"))?;
        let name = name.trim_end();

        // The library also takes a topic's properties with this prefix.
        let bare = name.strip_prefix("topic.").unwrap_or(name);
        let mut rules = CONSUMER_RULES.iter().chain(&PRODUCER_RULES);
        if RESERVED.contains(&bare) || rules.any(|(own, _)| *own == bare) {
            return Err(format!("line {number}: 'usage consume' controls {name} itself; remove the line"));
        }
        properties.push((name, value.trim_start()));
    }
    Ok(properties)
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use rdkafka::consumer::BaseConsumer;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        arguments: ConsumeArguments,
    }

    fn settings(flags: &str, file: &str, password: Option<&str>) -> Result<Settings, String> {
        let properties = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&properties, file).unwrap();
        let path = properties.path().display();
        let line = format!("x --brokers 127.0.0.1:1 --topic t --dead-letter-topic d --kafka-config {path} {flags}");
        let arguments = Line::parse_from(line.split_whitespace()).arguments;
        Settings::new(&arguments, password.map(str::to_owned)).map_err(|error| error.to_string())
    }

    #[test]
    fn flags_add_to_the_security_of_the_file() {
        let sasl = "--sasl scram-sha-512 --sasl-username u";
        for (flags, file, expected) in [
            ("", "", "plaintext"),
            ("--tls", "", "ssl"),
            ("--tls-ca ca.pem", "", "ssl"),
            (sasl, "", "sasl_plaintext"),
            (sasl, "security.protocol = SSL", "sasl_ssl"),
            ("--tls", "# comment\nsecurity.protocol=SASL_PLAINTEXT", "sasl_ssl"),
        ] {
            let Settings { consumer, producer } = settings(flags, file, Some("pw")).unwrap();
            assert_eq!(consumer.get("isolation.level"), Some("read_committed"));
            for config in [consumer, producer] {
                assert_eq!(config.get("security.protocol"), Some(expected), "{flags} {file}");
                assert_eq!(config.get("sasl.password"), expected.starts_with("sasl").then_some("pw"));
            }
        }
        assert!(settings(sasl, "", None).err().unwrap().contains(PASSWORD_VARIABLE));
        assert!(settings("", "security.protocol=tls", None).is_err(), "a misspelling must not mean plain text");
    }

    #[test]
    fn the_file_cannot_weaken_a_guarantee() {
        for line in ["isolation.level=read_uncommitted", "enable.auto.commit=true", "topic.auto.offset.reset=end"] {
            assert!(settings("", line, None).err().unwrap().contains("line 1: 'usage consume' controls"), "{line}");
        }
    }

    #[test]
    fn an_error_shows_no_secret() {
        let unreadable = settings("", "\nsasl.password hunter2", None).err().unwrap();
        assert!(unreadable.ends_with("line 2: expected name=value"), "{unreadable}");
        let misspelt = settings("", "sasl.pasword=hunter2", None).unwrap().consumer.create::<BaseConsumer>();
        let message = creation_error(misspelt.err().unwrap()).to_string();
        assert!(message.contains("sasl.pasword") && !message.contains("hunter2"), "{message}");
    }
}
