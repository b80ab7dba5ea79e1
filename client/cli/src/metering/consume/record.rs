//! A Kafka record, the id that it gets if it has none, and why it may be rejected.

use std::panic::{AssertUnwindSafe, catch_unwind};

use rdkafka::message::{BorrowedMessage, Headers as _, Message as _};

/// The header in which a dead letter keeps the id that was derived for it.
pub const ID_HEADER: &str = "reckoner-id";

/// An id has at most 128 bytes, and a topic's name may have 249.
const TOPIC_CHARACTERS_IN_ID: usize = 64;

/// A record as the topic has it.
#[derive(Clone, Debug, Default)]
pub struct Record {
    pub partition: i32,
    pub offset: i64,
    pub timestamp_ms: Option<i64>,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<(String, Option<Vec<u8>>)>,
}

/// A final rejection, by the cluster or because the record cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    pub reason: String,
    pub detail: String,
}

impl Record {
    pub fn copy_of(message: &BorrowedMessage<'_>) -> Record {
        let mut headers = Vec::new();
        if let Some(all) = message.headers() {
            // The library panics on a name that is not UTF-8. Such a header must not stop its partition for ever.
            let readable = (0..all.count()).filter_map(|at| catch_unwind(AssertUnwindSafe(|| all.get(at))).ok());
            headers.extend(readable.map(|header| (header.key.to_owned(), header.value.map(<[u8]>::to_vec))));
        }
        Record {
            partition: message.partition(),
            offset: message.offset(),
            timestamp_ms: message.timestamp().to_millis(),
            key: message.key().map(<[u8]>::to_vec),
            value: message.payload().map(<[u8]>::to_vec),
            headers,
        }
    }

    /// The memory that its contents take.
    pub fn bytes(&self) -> usize {
        let length = |part: &Option<Vec<u8>>| part.as_ref().map_or(0, Vec::len);
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + length(value)).sum();
        length(&self.key) + length(&self.value) + headers
    }

    /// The value of the last header with this name, as Kafka's own clients read it.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.headers.iter().rfind(|(own, _)| own.eq_ignore_ascii_case(name)).and_then(|(_, value)| value.as_deref())
    }

    /// The id of a record that has none of its own: its topic, partition and offset.
    ///
    /// A topic that is deleted and created again uses the same offsets for other records, so a hash of the timestamp
    /// and the value follows. The format must never change, or a record that is read again would count again.
    pub fn derived_id(&self, topic: &str) -> String {
        // A kill can write a dead letter twice. Both copies keep one id, so that they count once when they are read.
        if let Some(id) = self.header(ID_HEADER).and_then(|id| str::from_utf8(id).ok()).filter(|id| !id.is_empty()) {
            return id.to_owned();
        }
        let mut hash = blake3::Hasher::new();
        hash.update(topic.as_bytes()).update(&[0]).update(&self.timestamp_ms.unwrap_or(-1).to_be_bytes());
        let hash = hash.update(self.value.as_deref().unwrap_or_default()).finalize().to_hex();
        format!("{topic:.TOPIC_CHARACTERS_IN_ID$}:{}:{}:{}", self.partition, self.offset, &hash[..16])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record() -> Record {
        Record { partition: 2, offset: 7, timestamp_ms: Some(1), value: Some(b"{}".to_vec()), ..Record::default() }
    }

    #[test]
    fn the_format_of_a_derived_id_is_fixed() {
        let hash = blake3::hash(b"usage\0\0\0\0\0\0\0\0\x01{}").to_hex();
        assert_eq!(record().derived_id("usage"), format!("usage:2:7:{}", &hash[..16]));
    }

    #[test]
    fn a_recreated_topic_gives_other_ids_for_the_same_offsets() {
        let id = record().derived_id("usage");
        assert_ne!(Record { timestamp_ms: Some(2), ..record() }.derived_id("usage"), id);
        assert_ne!(Record { value: Some(b"{ }".to_vec()), ..record() }.derived_id("usage"), id);
    }

    #[test]
    fn long_topics_give_distinct_ids_within_the_limit() {
        let last = Record { partition: i32::MAX, offset: i64::MAX, ..record() };
        let [one, other] = ["a", "b"].map(|end| last.derived_id(&format!("{}{end}", "t".repeat(248))));
        assert!(one != other && one.len() <= reckoner_core::base::id::NAME_BYTES_MAX, "{one}");
    }
}
