//! Decides where to start reading a partition, from its committed offset and the records that Kafka still has.

use reckoner_sdk::error::Error;
use serde::{Deserialize, Serialize};

use super::api::restore_error;

/// What an offset is valid for. Kafka stores it as the offset's metadata, so both change in one commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetOwner {
    /// A restored cluster has another id, and lacks the usage that was counted after its backup.
    #[serde(rename = "reckoner_cluster")]
    pub cluster: String,
    /// Ids are recognised only under the same producer name.
    pub producer: String,
}

/// A partition as Kafka describes it.
#[derive(Clone, Debug)]
pub struct PartitionLog {
    pub partition: i32,
    /// The offset of the oldest record.
    pub first: i64,
    /// The offset after the last committed record.
    pub end: i64,
}

impl PartitionLog {
    /// Explains why reading cannot continue at `next`, if it cannot.
    pub fn gap(&self, next: i64) -> Option<String> {
        let PartitionLog { partition, first, end } = *self;
        if next < first {
            return Some(format!(
                "retention has passed the consumer's position: partition {partition} now starts at offset {first}, so \
                 offsets {next} to {} were deleted before they were committed",
                first - 1
            ));
        }
        (next > end).then(|| {
            format!(
                "partition {partition} ends at offset {end}, before the consumer's position {next}, so the topic was \
                 recreated or lost records"
            )
        })
    }
}

/// Stops the consumer at a [`PartitionLog::gap`].
pub fn gap_error(gap: &str) -> Error {
    Error::invalid(format!(
        "{gap}; send any missing usage from its source, then run the command once with --accept-data-loss to continue \
         at the oldest record"
    ))
}

/// What the operator has allowed for one partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct Recovery {
    /// The offset for `--rewind-to`.
    pub rewind_to: Option<i64>,
    pub accepts_loss: bool,
}

/// The offset to start at, and a warning if that is not simply where the group stopped.
pub fn start(
    log: &PartitionLog,
    committed: Option<(i64, &str)>,
    owner: &OffsetOwner,
    recovery: Recovery,
) -> Result<(i64, Option<String>), Error> {
    let PartitionLog { partition, first, .. } = *log;
    let Some((next, metadata)) = committed else {
        let warning =
            format!("partition {partition} has no committed offset, and Kafka has deleted offsets below {first}");
        return Ok((first, (first > 0).then_some(warning)));
    };

    // An offset without an owner was set with Kafka's tools, on purpose.
    let before = serde_json::from_str(metadata).unwrap_or_else(|_| owner.clone());
    if before.producer != owner.producer {
        return Err(Error::invalid(format!(
            "the group's offsets were committed with --producer {0}, and a record that is read again under the name {1} \
             would count twice; run the command with --producer {0}",
            before.producer, owner.producer
        )));
    }
    let is_restored = before.cluster != owner.cluster;
    if is_restored && recovery.rewind_to.is_none() {
        return Err(restore_error(&before.cluster, &owner.cluster));
    }

    match (log.gap(next), recovery.rewind_to.filter(|_| is_restored)) {
        (Some(gap), _) if recovery.accepts_loss => Ok((first, Some(format!("{gap}; continuing at offset {first}")))),
        (Some(gap), _) => Err(gap_error(&gap)),
        (None, Some(target)) => {
            let target = target.clamp(first, next);
            let mut warning = format!("rewinding partition {partition} from offset {next} to {target}");
            if target == first && first > 0 {
                warning += "; Kafka has deleted the records before it, so check that the backup includes them";
            }
            Ok((target, Some(warning)))
        }
        (None, None) => Ok((next, None)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_starts_where_nothing_is_lost() {
        let log = PartitionLog { partition: 3, first: 10, end: 20 };
        let owner = OffsetOwner { cluster: "new".to_owned(), producer: "kafka".to_owned() };
        let own = r#"{"reckoner_cluster":"new","producer":"kafka"}"#;
        let (restored, renamed) = (own.replace("new", "old"), own.replace("kafka", "web"));
        let (none, loss) = (Recovery::default(), Recovery { accepts_loss: true, rewind_to: None });
        let rewind = |offset| Recovery { accepts_loss: false, rewind_to: Some(offset) };

        for (committed, recovery, expected) in [
            (None, none, Ok(10)),
            (Some((10, own)), none, Ok(10)),
            (Some((20, own)), loss, Ok(20)),
            (Some((15, "")), none, Ok(15)),
            (Some((9, own)), none, Err("offsets 9 to 9 were deleted")),
            (Some((9, own)), loss, Ok(10)),
            (Some((21, own)), none, Err("the topic was recreated")),
            (Some((21, own)), loss, Ok(10)),
            (Some((15, &restored)), none, Err("the cluster was restored")),
            (Some((15, &restored)), loss, Err("the cluster was restored")),
            (Some((15, &restored)), rewind(12), Ok(12)),
            (Some((15, &restored)), rewind(18), Ok(15)),
            (Some((9, &restored)), rewind(10), Err("retention has passed")),
            (Some((15, own)), rewind(12), Ok(15)),
            (Some((15, &renamed)), none, Err("--producer web")),
        ] {
            let found = start(&log, committed, &owner, recovery).map(|(offset, _)| offset);
            match expected {
                Ok(offset) => assert_eq!(found.unwrap(), offset, "{committed:?} {recovery:?}"),
                Err(words) => assert!(found.unwrap_err().to_string().contains(words), "{committed:?} {recovery:?}"),
            }
        }
    }
}
