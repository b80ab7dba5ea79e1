//! The calls for usage records with properties.

use super::{Client, Target};
use crate::error::Error;
use crate::proto;
use crate::proto::rpc::usage::SETTINGS;

impl Client {
    /// Whether a usage archive is recording. Without one, the cluster drops the properties of records.
    pub async fn keeps_properties(&self) -> Result<bool, Error> {
        Ok(self.ask(Target::Any, SETTINGS, proto::UsageSettingsRequest {}).await?.keeps_properties)
    }
}
