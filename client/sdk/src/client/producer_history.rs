//! The calls that read what producers have sent.

use futures::TryStreamExt as _;
use reckoner_core::base::id::ProducerId;
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::SLOTS;

use super::calls::target_of;
use super::{Client, Target};
use crate::error::Error;
use crate::proto::{self, rpc};

#[doc(hidden)]
impl Client {
    /// Whether the cluster answers the calls below. It does not until every node is newer than release 0.3.0.
    pub async fn has_producer_history(&self) -> Result<bool, Error> {
        Ok(self.ask(Target::Any, rpc::usage::SETTINGS, proto::UsageSettingsRequest {}).await?.has_producer_history)
    }

    /// Whether each record is counted. All their customers must be in one shard.
    pub async fn find_ids(&self, producer: &ProducerId, records: Vec<proto::RecordKey>) -> Result<Vec<bool>, Error> {
        let target = target_of(records.first().map(|record| record.customer.as_str()));
        let request = proto::FindIdsRequest { producer: producer.to_string(), records };
        Ok(self.ask(target, rpc::usage::FIND_IDS, request).await?.is_counted)
    }

    /// The restated totals of a producer in the cycles that overlap a period.
    pub async fn restated_series(
        &self,
        producer: &ProducerId,
        (first, last): (Timestamp, Timestamp),
    ) -> Result<Vec<proto::RestatedSeries>, Error> {
        let (producer, first_ns, last_ns) = (producer.to_string(), first.0, last.0);
        let request = move |slots| proto::TotalsPartRequest { producer: producer.clone(), first_ns, last_ns, slots };
        let parts = self.parts(rpc::reports::TOTALS_PART, 0..SLOTS, request, |part| part.slots);
        parts.map_ok(|part| part.series).try_concat().await
    }

    /// The hashes of the producers of files that were counted by line number. They can repeat.
    pub async fn file_producers(&self) -> Result<Vec<u64>, Error> {
        let request = |slots| proto::FilesPartRequest { slots };
        let parts = self.parts(rpc::reports::FILES_PART, 0..SLOTS, request, |part| part.slots);
        parts.map_ok(|part| part.producers).try_concat().await
    }
}
