//! The calls of the migration tools.

use reckoner_core::base::id::Slot;
use reckoner_core::placement::slot_of;

use super::calls::calls;
use super::{Client, Target};
use crate::error::Error;
use crate::proto::{self, rpc};

calls! {
    migration:
    /// Sets usage counters of an open cycle to those of an archive. Safe to repeat.
    load_counters = LOAD_COUNTERS(LoadCountersRequest) -> LoadReply at customer;
    /// Makes a customer's next bill ids follow those of another cluster. Safe to repeat.
    continue_bill_ids = CONTINUE_BILL_IDS(ContinueBillIdsRequest) -> LoadReply at customer;
    /// The version of a node, and its settings that change behaviour.
    describe = DESCRIBE(DescribeRequest) -> DescribeReply;
}

impl Client {
    /// Loads what a slot of release `db8d293` knew of its producers. Safe to repeat.
    pub async fn load_producers(&self, request: proto::LoadProducersRequest) -> Result<proto::LoadReply, Error> {
        self.ask(Target::Slot(Slot(request.slot as u16)), rpc::migration::LOAD_PRODUCERS, request).await
    }

    /// Whether a producer sent usage to the cluster of release `db8d293` that this one was converted from.
    pub async fn is_inherited(&self, producer: &str) -> Result<bool, Error> {
        let request = proto::ShowProducerRequest { producer: producer.to_owned() };
        Ok(self.ask(Target::Slot(slot_of(producer)), rpc::migration::SHOW_PRODUCER, request).await?.is_inherited)
    }
}
