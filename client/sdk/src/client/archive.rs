//! The setting of the usage archive. These calls need the cluster secret.

use super::Client;
use super::calls::calls;
use crate::error::Error;
use crate::proto;

calls! {
    usage_archive:
    /// Returns the setting of the usage archive, its waiting rows and the progress of a copy.
    show_archive = SHOW(ShowArchiveRequest) -> ArchiveStatus;
    /// Starts to keep every counted record at a location. A copy from an earlier location goes on after the reply.
    set_archive = SET(SetArchiveRequest) -> ArchiveStatus;
    /// Stops keeping new records.
    stop_archive = STOP(StopArchiveRequest) -> ArchiveStatus;
}
