//! Stores rejected records in a topic or a file. A write returns only when they are durable.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::future::join_all;
use rdkafka::client::DefaultClientContext;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{FutureProducer, FutureRecord};
use rdkafka::util::AsyncRuntime;
use reckoner_sdk::error::Error;
use serde_json::{Map, Value, json};

use super::arguments::ConsumeArguments;
use super::delivery::Backoff;
use super::record::{ID_HEADER, Record, Rejection};
use super::settings::{Settings, creation_error};
use crate::output::Out;

/// The prefix of the headers that a dead letter gains.
const HEADER_PREFIX: &str = "reckoner-";

/// A rejected record.
pub struct DeadLetter<'a> {
    pub topic: &'a str,
    pub record: &'a Record,
    /// The record's id, if it could be read.
    pub id: Option<&'a str>,
    pub rejection: Rejection,
}

/// Where dead letters go.
pub enum DeadLetterStore {
    File(PathBuf),
    Topic(String, TopicWriter),
}

type TopicWriter = FutureProducer<DefaultClientContext, TokioTimer>;

/// The timer with which the producer waits for room in its queue.
pub struct TokioTimer;

impl AsyncRuntime for TokioTimer {
    type Delay = tokio::time::Sleep;

    fn spawn<T: Future<Output = ()> + Send + 'static>(task: T) {
        reckoner_sdk::task::spawn(task);
    }

    fn delay_for(duration: Duration) -> Self::Delay {
        tokio::time::sleep(duration)
    }
}

impl DeadLetterStore {
    /// Fails now, rather than at the first rejection, if the file cannot be written.
    pub fn open(arguments: &ConsumeArguments, settings: &Settings, timeout: Duration) -> Result<Self, Error> {
        match (&arguments.dead_letter_file, &arguments.dead_letter_topic) {
            (Some(path), _) => append(path, "").map(|()| DeadLetterStore::File(path.clone())),
            (None, Some(topic)) if *topic != arguments.topic => {
                let mut config = settings.producer.clone();
                config.remove("delivery.timeout.ms").set("message.timeout.ms", timeout.as_millis().to_string());
                Ok(DeadLetterStore::Topic(topic.clone(), config.create().map_err(creation_error)?))
            }
            (None, _) => Err(Error::invalid("--dead-letter-topic must be another topic than --topic")),
        }
    }

    pub async fn write(&self, letters: &[DeadLetter<'_>], patience: Option<Duration>, out: &Out) -> Result<(), Error> {
        let (topic, writer) = match self {
            _ if letters.is_empty() => return Ok(()),
            DeadLetterStore::File(path) => return append(path, &letters.iter().map(line).collect::<String>()),
            DeadLetterStore::Topic(topic, writer) => (topic, writer),
        };
        let results = join_all(letters.iter().map(|letter| produce(writer, topic, letter, true))).await;

        // The broker fails all records of a batch together, so each failed letter is tried alone.
        for (letter, _) in letters.iter().zip(results).filter(|(_, result)| result.is_err()) {
            let (mut backoff, mut is_whole) = (Backoff::new(patience, out), true);
            while let Err(error) = produce(writer, topic, letter, is_whole).await {
                use RDKafkaErrorCode::*;
                let why = format!("cannot write to the dead-letter topic {topic}: {error}");
                match error.rdkafka_error_code() {
                    Some(MessageSizeTooLarge | MessageBatchTooLarge) if is_whole => {
                        let Record { partition, offset, .. } = letter.record;
                        out.warn(&format!(
                            "offset {offset} of partition {partition} is too large for the topic {topic}, so its dead \
                             letter has only its position and reason"
                        ));
                        is_whole = false;
                    }
                    Some(MessageTimedOut | QueueFull | NotEnoughReplicas | NotEnoughReplicasAfterAppend) => {
                        backoff.after(Error::unavailable(why)).await?;
                    }
                    _ => return Err(Error::invalid(format!("{why}; check the topic and the permission to write it"))),
                }
            }
        }
        Ok(())
    }
}

/// Writes the record as it was, so that the dead-letter topic can be consumed after the cause is fixed.
async fn produce(writer: &TopicWriter, topic: &str, letter: &DeadLetter<'_>, is_whole: bool) -> Result<(), KafkaError> {
    let DeadLetter { record, rejection, .. } = letter;
    let mut headers = OwnedHeaders::new();
    for (key, value) in record.headers.iter().filter(|(name, _)| is_whole && !name.starts_with(HEADER_PREFIX)) {
        headers = headers.insert(Header { key, value: value.as_ref() });
    }
    let (partition, offset) = (record.partition.to_string(), record.offset.to_string());
    let detail = format!("{:.1000}", rejection.detail);
    for (key, value) in [
        ("reckoner-reason", Some(rejection.reason.as_str())),
        ("reckoner-detail", Some(&detail)),
        ("reckoner-topic", Some(letter.topic)),
        ("reckoner-partition", Some(&partition)),
        ("reckoner-offset", Some(&offset)),
        (ID_HEADER, letter.id.filter(|_| is_whole)),
        ("reckoner-omitted", (!is_whole).then_some("true")),
    ] {
        if value.is_some() {
            headers = headers.insert(Header { key, value });
        }
    }

    let mut message = FutureRecord::<[u8], [u8]>::to(topic).headers(headers);
    message.key = record.key.as_deref().filter(|_| is_whole);
    // An empty value, unlike a tombstone, is rejected again if the dead-letter topic is consumed.
    message.payload = if is_whole { record.value.as_deref() } else { Some(&[]) };
    writer.send(message, Duration::ZERO).await.map(drop).map_err(|(error, _)| error)
}

/// A dead letter as a line of JSON.
fn line(letter: &DeadLetter<'_>) -> String {
    let DeadLetter { topic, record, id, rejection } = letter;
    let mut line = json!({
        "topic": topic,
        "partition": record.partition,
        "offset": record.offset,
        "timestamp_ms": record.timestamp_ms,
        "id": id,
        "reason": rejection.reason,
        "detail": rejection.detail,
    });
    let header = |(name, value): &(String, Option<Vec<u8>>)| {
        let mut header = Value::Object(Map::from_iter([("name".to_owned(), name.as_str().into())]));
        set_bytes(&mut header, "value", value.as_deref());
        header
    };
    line["headers"] = record.headers.iter().map(header).collect();
    set_bytes(&mut line, "key", record.key.as_deref());
    set_bytes(&mut line, "value", record.value.as_deref());
    format!("{line}\n")
}

/// Sets the field `name` to text, or `name_base64` to bytes that are not UTF-8.
fn set_bytes(object: &mut Value, name: &str, bytes: Option<&[u8]>) {
    match bytes.map(str::from_utf8).transpose() {
        Ok(text) => object[name] = text.into(),
        Err(_) => object[format!("{name}_base64")] = STANDARD.encode(bytes.unwrap_or_default()).into(),
    }
}

/// Opens the file for each write, so that it can be rotated by renaming it.
fn append(path: &Path, lines: &str) -> Result<(), Error> {
    let write = || -> io::Result<()> {
        let mut file = OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)?;
        file.lock()?;

        // A kill can leave half a line. Its record was not committed, and is written again on a line of its own.
        let (length, mut last) = (file.metadata()?.len(), [b'\n']);
        if length > 0 {
            file.read_exact_at(&mut last, length - 1)?;
        }
        if last != [b'\n'] {
            file.write_all(b"\n")?;
        }
        file.write_all(lines.as_bytes())?;
        file.sync_all()?;

        // A new file is durable only with its directory.
        path.canonicalize()?.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
    };
    write().map_err(|error| Error::invalid(format!("cannot write the dead-letter file {}: {error}", path.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_a_line_does_not_spoil_the_next() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "{\"a\":1}\n{\"b\"").unwrap();
        append(file.path(), "{\"b\":2}\n").unwrap();
        append(file.path(), "").unwrap();
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "{\"a\":1}\n{\"b\"\n{\"b\":2}\n");
    }
}
