//! The calls for usage records with properties.

use super::{Client, Target};
use crate::error::Error;
use crate::proto;
use crate::proto::rpc::usage::{PUSH_ROWS_V2, SETTINGS};

impl Client {
    /// [`Client::push_rows`] for rows with properties; see [`crate::wire::usage::row_with_properties`].
    pub async fn push_rows_v2(&self, request: proto::PushRowsRequestV2) -> Result<proto::PushRowsReply, Error> {
        if let Some(released) = request.released() {
            return self.push_rows(released).await;
        }
        self.ask(Target::Any, PUSH_ROWS_V2, request).await.map_err(|error| match error.is_unimplemented() {
            true => Error::invalid("`properties` need every node to run this release; finish the upgrade first"),
            false => error,
        })
    }

    /// Whether a usage archive is recording. Without one, the cluster drops the properties of records.
    pub async fn keeps_properties(&self) -> Result<bool, Error> {
        match self.ask(Target::Any, SETTINGS, proto::UsageSettingsRequest {}).await {
            Err(error) if error.is_unimplemented() => Ok(false),
            reply => Ok(reply?.keeps_properties),
        }
    }
}
