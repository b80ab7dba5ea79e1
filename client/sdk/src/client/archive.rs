//! The usage archive: its setting, which needs the cluster secret, and its records.

use super::calls::calls;
use super::{Client, Target};
use crate::error::Error;
use crate::proto;
use crate::proto::rpc::usage::SETTINGS;

calls! {
    usage_archive:
    /// Returns the setting of the usage archive, its waiting rows and the progress of a copy.
    show_archive = SHOW(ShowArchiveRequest) -> ArchiveStatus;
    /// Starts to keep every counted record at a location. A copy from an earlier location goes on after the reply.
    set_archive = SET(SetArchiveRequest) -> ArchiveStatus;
    /// Stops keeping new records.
    stop_archive = STOP(StopArchiveRequest) -> ArchiveStatus;
}

calls! {
    records:
    /// Lists a page of a customer's counted records, or groups them.
    records = LIST(ListRecordsRequest) -> ListRecordsReply at customer;
}

impl Client {
    /// Whether a usage archive is recording. Without one, the cluster drops the properties of records.
    pub async fn keeps_properties(&self) -> Result<bool, Error> {
        Ok(self.ask(Target::Any, SETTINGS, proto::UsageSettingsRequest {}).await?.keeps_properties)
    }
}
