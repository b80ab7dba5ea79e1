//! The calls that the cluster merges into its current documents.

use super::Client;
use super::calls::{calls, target_of};
use crate::error::Error;
use crate::proto;

calls! {
    changes:
    /// Applies documents of any kind. Set `job`, so that a retry applies nothing twice.
    submit = SUBMIT(SubmitRequest) -> JobReply;
    /// Runs every check of [`Client::submit`] without applying the documents.
    check_documents = CHECK(CheckRequest) -> CheckReply;
    /// Changes one price from a day or a billing cycle. Set `job`, so that a retry applies nothing twice.
    set_price = SET_PRICE(SetPriceRequest) -> JobReply;
}

impl Client {
    /// Finds the records of one shard that a push would reject, without counting any.
    pub async fn check_usage(&self, request: proto::CheckUsageRequest) -> Result<proto::CheckUsageReply, Error> {
        let target = target_of(request.records.first().map(|record| record.customer.as_str()));
        self.ask(target, proto::rpc::changes::CHECK_USAGE, request).await
    }
}
